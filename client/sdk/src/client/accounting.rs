//! The calls for the books: locks, statements of account, and the parts of the accounting reports.

use std::ops::Range;

use super::calls::{calls, target_of};
use super::{Client, ReportParts};
use crate::error::Error;
use crate::proto::{self, rpc};

calls! {
    accounting:
    /// The locks of the books, oldest first.
    period_locks = GET_LOCKS(GetLocksRequest) -> PeriodLocks;
    /// Locks a month that has ended, and all earlier months. Idempotent.
    lock_month = LOCK_MONTH(LockMonthRequest) -> PeriodLocks;
    /// A payer's opening balance, transactions and closing balance for a period.
    account_statement = GET_ACCOUNT_STATEMENT(AccountStatementRequest) -> AccountStatement at customer;
}

impl Client {
    /// A statement of account as a PDF.
    pub async fn print_account_statement(&self, request: proto::AccountStatementRequest) -> Result<Vec<u8>, Error> {
        let target = target_of(Some(&request.customer));
        let (mut parts, mut file) =
            (self.ask_for_stream(target, rpc::accounting::PRINT_ACCOUNT_STATEMENT, request).await?, Vec::new());
        while let Some(part) = parts.message().await.map_err(|status| Error::unavailable(status.message()))? {
            file.extend_from_slice(&part.bytes);
        }
        Ok(file)
    }

    /// The parts of an accounting report for some slots.
    #[doc(hidden)]
    pub fn books_parts(
        &self,
        report: proto::BooksPartRequest,
        slots: Range<u16>,
    ) -> ReportParts<proto::BooksPartReply> {
        let request = move |slots| {
            let mut request = report.clone();
            request.slots = slots;
            request
        };
        self.parts(rpc::accounting::BOOKS_PART, slots, request, |part| part.slots)
    }
}
