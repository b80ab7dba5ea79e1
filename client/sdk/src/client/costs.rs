//! The calls that report a customer's costs.

use super::Client;
use super::calls::calls;
use crate::error::Error;
use crate::proto;

calls! {
    costs:
    /// Divides a billing cycle's usage charges by day and by dimension.
    costs = QUERY(QueryCostsRequest) -> QueryCostsReply at customer;
}

calls! {
    reservations:
    /// The utilisation, coverage, amortised cost and saving of a customer's reservations in one cycle.
    list_reservations = LIST(ListReservationsRequest) -> ListReservationsReply at customer;
}

calls! {
    analysis:
    /// Splits the difference between two billing cycles into its causes.
    variance = VARIANCE(VarianceRequest) -> VarianceReply at customer;
    /// The amounts that a customer's discounts, credits and reservations have saved it.
    savings = SAVINGS(SavingsRequest) -> SavingsReply at customer;
}
