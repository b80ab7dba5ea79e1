//! What comes back on a bill of charges that others had: the words that the steps of a fold share. `year_returns.rs`
//! and `fees.rs` say what comes back, `return_stage.rs` gives it back, on what terms is up to `paid_terms.rs`.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::pricing::catalogue::Price;
use reckoner_terms::balance::BalanceKey;

use crate::body::bill::{PricePart, Source};

/// What somebody paid for something of which a part comes back.
pub struct EarlierPayment<'a> {
    pub payer: &'a AccountId,
    pub balance: BalanceKey,
    /// The credit or the prepayment that paid it; `None`: it was paid in money.
    pub by: Option<BalanceKey>,
}

/// A part of such a payment that comes back.
pub struct ReturnedPart<'a> {
    /// The series that stands for it, by its place among those used, and the line that takes it off.
    pub item: Option<usize>,
    pub source: Source,
    /// The subscription or the price, as the lines beside it name it.
    pub of: ClauseId,
    /// The plan subscription whose other fees the money pays first.
    pub(crate) plan: Option<&'a str>,
    pub payment: EarlierPayment<'a>,
    /// Above zero, as a line has it.
    pub amount: Money,
    pub successor: Option<Successor>,
}

/// A fee that takes the place of one that comes back. The service goes on, so a refund of it stays with the customer,
/// and counts when the new fee comes back.
pub struct Successor {
    /// The balance of what refunds have paid back of the new fee.
    pub refunded: BalanceKey,
    /// How much of what comes back is charged again; at most all of it.
    pub amount: Money,
}

/// A tax that a charge was paid with.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PaidTax {
    pub clause: ClauseId,
    /// Name and jurisdiction.
    pub text: Arc<str>,
    pub share: Rate,
}

/// What comes back on a bill of something that was paid with taxes.
#[derive(Clone, Debug)]
pub struct ReturnedCharge<'a> {
    pub payer: &'a AccountId,
    pub service: Box<str>,
    /// Without taxes; below zero where a shortfall grows, or a refund has paid these taxes back.
    pub amount: Money,
    pub taxes: Vec<PaidTax>,
    /// The plan subscription whose other fees it pays first.
    pub(crate) plan: Option<&'a str>,
    /// The payment that it credits, and `amount` with an exchange difference that is not rounded.
    pub(crate) payment: Option<(BalanceKey, Money)>,
}

/// What is taken back of what one cycle was charged.
#[derive(Clone, Debug)]
pub struct TakenBack<'a> {
    pub price: &'a Price,
    pub part: PricePart,
    /// The balance of what the cycle was charged.
    pub billed: BalanceKey,
    /// What that came to before, above zero, and what of it is taken back.
    pub charged: i128,
    pub amount: i128,
}
