//! The calls about the issuer's invoice numbers.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    numbers:
    /// Lists the series of invoice numbers, with the numbers that have no bill.
    list_number_series = LIST_SERIES(ListNumberSeriesRequest) -> NumberSeriesReply;
    /// Finds the bill with an invoice number, among all customers.
    find_number = FIND(FindNumberRequest) -> FindNumberReply;
    /// Resumes numbering after a restore or a recovery. Safe to repeat.
    resume_numbering = RESUME(ResumeNumberingRequest) -> NumberSeriesReply;
}
