//! The calls for the burn-down of commitments.

use std::ops::Range;

use super::calls::calls;
use super::{Client, ReportParts};
use crate::error::Error;
use crate::proto::{self, rpc};

calls! {
    commitments:
    /// A customer's commitments in their running contract year, largest forecast shortfall first.
    list_commitments = LIST(ListCommitmentsRequest) -> ListCommitmentsReply at customer;
    /// A page of the commitments of all customers, in the same order.
    list_all_commitments = LIST_ALL(ListAllCommitmentsRequest) -> ListAllCommitmentsReply;
}

impl Client {
    /// The first commitments of some slots.
    pub fn commitments_parts(
        &self,
        list: proto::ListAllCommitmentsRequest,
        slots: Range<u16>,
    ) -> ReportParts<proto::CommitmentsPartReply> {
        let request = move |slots| proto::CommitmentsPartRequest { list: Some(list.clone()), slots };
        self.parts(rpc::commitments::PART, slots, request, |part| part.slots)
    }
}
