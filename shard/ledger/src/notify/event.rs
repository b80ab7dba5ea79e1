//! What happened, as the feed keeps it. Events are kept as long as bills, in postcard, so a variant can be appended
//! but cannot gain a field. Their texts are in `event_text.rs`, their postings in `journal.rs`.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::sales::ListingKey;
use serde::{Deserialize, Serialize};

use crate::cash::instrument::InstrumentState;
use crate::cash::payment::{Direction, Dispute, Payment, PaymentState, RefusalClass, Route};
use crate::day::Day;
use crate::ledger::{ItemKey, PaymentId};

/// One event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at: Timestamp,
    pub customer: Option<AccountId>,
    pub payer: Option<AccountId>,
    pub kind: EventKind,
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// `due` is `None` where the bill is not booked.
    BillIssued {
        number: u64,
        cycle: CycleId,
        kind: Box<str>,
        payable: Money,
        currency: Currency,
        due: Option<Day>,
    },
    /// Nothing of an item is open any more.
    BillSettled {
        item: ItemKey,
        is_written_off: bool,
    },
    /// An item that was settled is open again.
    BillOpened {
        item: ItemKey,
        open: Money,
        currency: Currency,
    },
    /// Below zero a write-off is undone. `is_charge`: a transfer was short by what a bank kept.
    WriteOff {
        item: ItemKey,
        amount: Money,
        currency: Currency,
        is_charge: bool,
    },
    /// Below zero it is free money.
    Opening {
        name: Box<str>,
        amount: Money,
        currency: Currency,
    },
    /// A payment has come to its state.
    Payment(PaymentSummary),
    /// A payment's dispute has come to its state.
    Dispute(PaymentSummary, Dispute),
    /// What a provider or a bank charged us for a payment.
    Fee {
        payment: PaymentId,
        route: Route,
        amount: Money,
        currency: Currency,
    },
    /// Without a state it was removed.
    Instrument {
        name: Box<str>,
        state: Option<InstrumentState>,
    },
    Step {
        step: Box<str>,
        before: Box<str>,
        overdue: Vec<(Money, Currency)>,
        next: Option<(Box<str>, Day)>,
    },
    /// Without a day it was released.
    Hold {
        name: Box<str>,
        until: Option<Day>,
    },
    Subscription {
        id: Box<str>,
        action: Box<str>,
        from: Day,
        due: Money,
        currency: Currency,
    },
    Signal(Signal),
    /// Money came to our bank account, or below zero left it.
    BankEntry {
        id: Box<str>,
        day: Day,
        amount: Money,
        currency: Currency,
        text: Box<str>,
    },
    /// An entry of the bank is no payer's.
    BankEntryPlaced {
        id: Box<str>,
        amount: Money,
        currency: Currency,
        is_providers: bool,
        /// A person has taken that back.
        is_undone: bool,
    },
    /// The cluster was restored or recovered: numbers from this one on may have meant other events before.
    FeedRestored {
        from: u64,
    },
    /// A closed cycle has this many usage series without a charge.
    UsageUnpriced {
        cycle: CycleId,
        series: u32,
    },
    /// The provider has taken back part of a payment for a dispute. Below zero, it has given that part back.
    Withheld {
        payment: PaymentId,
        amount: Money,
        currency: Currency,
    },
    /// A marketplace seller's sale on a bill has changed, or its collected part has.
    Sale(SaleChange),
    /// A customer has signed up. Imports raise no event.
    SignUp,
    /// A call has changed a credit, a coupon or a prepayment. `id` is that of the top-up, or else of the clause.
    Grant {
        id: Box<str>,
        action: Box<str>,
        amount: Option<(Money, Currency)>,
    },
    /// It replaces `Subscription` from machine version 3 on, except for a purchase that is dropped.
    PlanSubscription(Box<SubscriptionEvent>),
    /// The open amount of an item has changed, and it stays open. Raised from machine version 3 on.
    BillChanged {
        item: ItemKey,
        open: Money,
        currency: Currency,
    },
    /// A bank entry shows a payment that was recorded before. The amount is the entry's, or its opposite if the match
    /// is undone. Raised from machine version 4 on.
    Banked {
        payment: PaymentId,
        route: Route,
        amount: Money,
        currency: Currency,
    },
    /// Raised from machine version 4 on.
    Expiry(Box<ExpiryEvent>),
}

/// An unspent credit or prepayment has expired, or is about to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiryEvent {
    pub id: Box<str>,
    /// The prepayment that it is a lot of, or else its own id.
    pub wallet: Box<str>,
    pub expires_on: Day,
    pub is_warning: bool,
    /// Usage that arrives later can still lower it.
    pub amount: Money,
    pub currency: Currency,
}

/// A plan subscription has started, renewed, changed or ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SubscriptionEvent {
    pub id: Box<str>,
    pub transition: Transition,
    pub from: Day,
    /// This and the following fields describe the subscription when the event is raised.
    pub plan: Box<str>,
    pub seats: Quantity,
    pub status: Box<str>,
    pub account: AccountId,
    pub parent: Option<Box<str>>,
    pub renews_on: Option<Day>,
    pub ends_on: Option<Day>,
    /// The plan and the seats of a scheduled switch.
    pub next: Option<(Box<str>, Quantity)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Transition {
    Start,
    Renewal,
    End,
    /// A call, with its action and its price.
    Request(Box<str>, Money, Currency),
    /// A trial has given way to the first paid period.
    TrialEnd,
    /// Another plan, number of seats or status has taken effect, by a schedule or by a document.
    Update,
}

/// A sale whose amount or collected part has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SaleChange {
    /// The position of the bill among those of its payer.
    pub number: u64,
    pub listing: ListingKey,
    pub sale: Money,
    pub collected: Money,
    /// Of the collected part.
    pub change: Money,
}

/// What events say of a payment: nothing of its card or its account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaymentSummary {
    pub id: PaymentId,
    pub direction: Direction,
    pub route: Route,
    pub amount: Money,
    pub currency: Currency,
    pub state: PaymentState,
    pub day: Day,
    pub instrument: Option<Box<str>>,
    pub covers: Vec<ItemKey>,
    pub of: Option<PaymentId>,
    pub failure: Option<(RefusalClass, Box<str>)>,
}

/// Something in live usage that a person may want to know.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signal {
    /// first_use, limit, budget, low_balance, shortfall, newcomer, burst or card_testing.
    pub detector: Box<str>,
    /// One sentence that explains it.
    pub text: Box<str>,
    /// Its values by name.
    pub facts: Vec<(Box<str>, Box<str>)>,
}

impl Signal {
    pub fn new(detector: &str, text: String, facts: &[(&str, &dyn std::fmt::Display)]) -> Signal {
        let facts = facts.iter().map(|(name, value)| ((*name).into(), value.to_string().into())).collect();
        Signal { detector: detector.into(), text: text.into(), facts }
    }
}

impl PaymentSummary {
    pub fn of(payment: &Payment) -> PaymentSummary {
        let Payment { id, direction, route, amount, currency, state, day, of, .. } = *payment;
        let instrument = payment.instrument.as_ref().map(|(name, _)| name.clone());
        let (covers, failure) = (payment.covers.clone(), payment.failure.clone());
        PaymentSummary { id, direction, route, amount, currency, state, day, instrument, covers, of, failure }
    }
}
