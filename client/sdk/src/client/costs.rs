//! The call that reports a customer's costs.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    costs:
    /// Divides a billing cycle's usage charges by day and by dimension.
    costs = QUERY(QueryCostsRequest) -> QueryCostsReply at customer;
}
