//! The protobuf messages of holdings. Bills name a hash of these bytes, so a released value never changes its encoding.
//! Times are in nanoseconds, and cycles are ordinals.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(super) struct Holdings {
    #[prost(string, tag = "1")]
    pub root: String,
    #[prost(message, repeated, tag = "2")]
    pub subscriptions: Vec<Subscription>,
    #[prost(message, repeated, tag = "3")]
    pub clauses: Vec<Clause>,
    #[prost(uint32, repeated, tag = "4")]
    pub positions: Vec<u32>,
    #[prost(string, repeated, tag = "5")]
    pub granted: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    pub durations: Vec<Duration>,
    #[prost(message, repeated, tag = "7")]
    pub top_ups: Vec<TopUp>,
    #[prost(message, repeated, tag = "8")]
    pub invoiced: Vec<InvoicedAmount>,
    #[prost(string, repeated, tag = "9")]
    pub accepted_offers: Vec<String>,
    #[prost(message, repeated, tag = "10")]
    pub agreements: Vec<Agreement>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Subscription {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, optional, tag = "2")]
    pub account: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub payer: Option<String>,
    #[prost(string, optional, tag = "4")]
    pub group: Option<String>,
    #[prost(string, optional, tag = "5")]
    pub plan: Option<String>,
    #[prost(string, optional, tag = "6")]
    pub fee: Option<String>,
    #[prost(string, optional, tag = "7")]
    pub sku: Option<String>,
    #[prost(string, optional, tag = "8")]
    pub quantity: Option<String>,
    #[prost(string, optional, tag = "9")]
    pub seats: Option<String>,
    #[prost(sfixed64, tag = "10")]
    pub from: i64,
    #[prost(string, optional, tag = "11")]
    pub parent: Option<String>,
    #[prost(sfixed64, optional, tag = "12")]
    pub to: Option<i64>,
    #[prost(bool, tag = "13")]
    pub at_once: bool,
    #[prost(sfixed64, optional, tag = "14")]
    pub trial_until: Option<i64>,
    #[prost(message, repeated, tag = "15")]
    pub changes: Vec<Change>,
    #[prost(string, optional, tag = "16")]
    pub restarts: Option<String>,
    #[prost(bool, tag = "17")]
    pub by_plan_month: bool,
    #[prost(sfixed64, optional, tag = "18")]
    pub version: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Change {
    #[prost(sfixed64, tag = "1")]
    pub from: i64,
    #[prost(string, optional, tag = "2")]
    pub plan: Option<String>,
    #[prost(string, optional, tag = "3")]
    pub seats: Option<String>,
    #[prost(uint32, optional, tag = "4")]
    pub status: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub settle: Option<u32>,
    #[prost(sfixed64, optional, tag = "6")]
    pub trial_until: Option<i64>,
    #[prost(bool, tag = "7")]
    pub at_period_end: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Clause {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, optional, tag = "2")]
    pub text: Option<String>,
    #[prost(message, optional, tag = "3")]
    pub effective: Option<Bound>,
    #[prost(message, optional, tag = "4")]
    pub until: Option<Bound>,
    #[prost(uint32, tag = "5")]
    pub kind: u32,
    /// The amount or the percentage. For a clause that a file has rewritten, its JSON.
    #[prost(string, tag = "6")]
    pub value: String,
    #[prost(string, repeated, tag = "7")]
    pub services: Vec<String>,
    #[prost(message, optional, tag = "8")]
    pub rule: Option<Rule>,
    #[prost(bool, tag = "9")]
    pub usage_only: bool,
    #[prost(string, optional, tag = "10")]
    pub wallet: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Bound {
    #[prost(uint32, tag = "1")]
    pub cycle: u32,
    #[prost(sfixed64, optional, tag = "2")]
    pub day: Option<i64>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Rule {
    #[prost(string, tag = "1")]
    pub below: String,
    #[prost(string, tag = "2")]
    pub amount: String,
    #[prost(uint32, optional, tag = "3")]
    pub limit: Option<u32>,
    #[prost(bool, tag = "4")]
    pub after_payment: bool,
    #[prost(string, optional, tag = "5")]
    pub expires_after: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Duration {
    #[prost(string, tag = "1")]
    pub clause: String,
    #[prost(uint32, tag = "2")]
    pub from: u32,
    #[prost(uint32, tag = "3")]
    pub months: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TopUp {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, tag = "2")]
    pub prepayment: String,
    #[prost(string, tag = "3")]
    pub amount: String,
    #[prost(uint32, optional, tag = "4")]
    pub automatic: Option<u32>,
    #[prost(uint32, optional, tag = "5")]
    pub count: Option<u32>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct InvoicedAmount {
    #[prost(string, tag = "1")]
    pub clause: String,
    #[prost(string, optional, tag = "2")]
    pub top_up: Option<String>,
    #[prost(uint32, tag = "3")]
    pub cycle: u32,
    #[prost(string, tag = "4")]
    pub payer: String,
    #[prost(string, tag = "5")]
    pub service: String,
    #[prost(message, optional, tag = "6")]
    pub fee: Option<Fee>,
    #[prost(string, tag = "7")]
    pub amount: String,
    #[prost(string, optional, tag = "8")]
    pub credited: Option<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Fee {
    #[prost(string, tag = "1")]
    pub id: String,
    #[prost(string, tag = "2")]
    pub subscription: String,
    #[prost(string, tag = "3")]
    pub from: String,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Agreement {
    #[prost(string, tag = "1")]
    pub service: String,
    #[prost(string, optional, tag = "2")]
    pub offer: Option<String>,
}
