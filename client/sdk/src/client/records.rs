//! The call that reads a customer's records from the usage archive.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    records:
    /// Lists a page of a customer's counted records, or groups them.
    records = LIST(ListRecordsRequest) -> ListRecordsReply at customer;
}
