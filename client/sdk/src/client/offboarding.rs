//! The calls that end, delete and erase a customer.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    offboarding:
    /// Ends a customer on a day, and waits for the final bills if that day has come. Safe to repeat.
    end_customer = END(EndCustomerRequest) -> EndCustomerReply at customer;
    /// Deletes a customer that has no usage, bills or payments. Safe to repeat.
    delete_customer = DELETE(DeleteCustomerRequest) -> RemovalReply at customer;
    /// Erases the personal data of a customer that has ended, and lists the data that remains. Safe to repeat.
    erase_customer = ERASE(EraseCustomerRequest) -> RemovalReply at customer;
}
