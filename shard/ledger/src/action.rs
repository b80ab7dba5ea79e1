//! What can be asked of the books, as data in the log. Each is safe to repeat. Variants are only ever appended.

use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::sales::ListingKey;
use serde::{Deserialize, Serialize};

use crate::bank::bank_entry::{BankEntry, Placement, UndoStep};
use crate::cash::checkout::NewCheckout;
use crate::cash::instrument::Means;
use crate::cash::payment::{Direction, Notice, Payment, Route};
use crate::cash::reference::Reference;
use crate::day::Day;
use crate::ledger::PaymentId;
use crate::notify::event::ExpiryEvent;
use crate::notify::feed::LaneProgress;
use crate::notify::mail::MailFailure;
use crate::notify::watch::{Measurement, WatchRule};
use crate::payer::{Hold, Purchase};
use crate::revenue::RevenueRow;
use crate::sales::totals::TotalAction;
use crate::storage::page::{PageId, StoredPayments};

/// A change of one slot's books.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BooksCommand {
    pub slot: Slot,
    /// The id of the cluster that proposes it, from which new payments get theirs.
    pub cluster: u128,
    pub action: SlotAction,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SlotAction {
    /// Does what follows from the time, for some of the payers that are due, and stores the feed's tail if it is full.
    Look,
    Payer {
        root: AccountId,
        payer: AccountId,
        action: PayerAction,
    },
    /// The same for the payer that has this payment, or else the one whose instrument a `TakeIn` names.
    OfPayment {
        id: PaymentId,
        action: PayerAction,
    },
    /// Puts payments that were planned before an instant into a bank file, `most` of them at most.
    File {
        name: Box<str>,
        direction: Direction,
        planned_before: Timestamp,
        most: u32,
    },
    /// Records an entry of a statement, in the slot of its id. It is refused where that id is of a statement that has
    /// no entry in common with its own, as those of `apart`.
    RecordEntry {
        entry: BankEntry,
        apart: Vec<u64>,
    },
    /// Decides where an entry goes, and is `Changed` while its money is still to be booked there. `None` takes back a
    /// decision that could not be carried out.
    PlaceEntry {
        id: Box<str>,
        placement: Option<Placement>,
        by_hand: bool,
    },
    /// The entry's money has been booked where it was placed.
    FinishEntry {
        id: Box<str>,
    },
    /// What an endpoint has made of the events behind `after`. `endpoints`: the ids of all that exist, in order.
    Deliver {
        endpoint: u64,
        after: u64,
        progress: LaneProgress,
        endpoints: Vec<u64>,
    },
    /// An endpoint gets the events from this number on again.
    Replay {
        endpoint: u64,
        from: u64,
    },
    /// Tells the feed that the cluster was restored at this instant.
    Restored {
        at: Timestamp,
    },
    /// Puts a watch, or removes it.
    Watch {
        root: AccountId,
        name: Box<str>,
        rule: Option<WatchRule>,
    },
    /// What the leader has seen of a watch.
    Observe {
        root: AccountId,
        name: Box<str>,
        reading: Measurement,
    },
    /// Takes a step in undoing the placement of an entry, where it still has that one.
    UndoEntry {
        id: Box<str>,
        placement: Placement,
        step: UndoStep,
    },
    /// Is refused where `OfPayment` would be, and changes nothing. So a sum is booked for all its payers or none.
    DryRun {
        id: PaymentId,
        action: PayerAction,
    },
    /// Counts 1 where this statement has recorded the entry, and 0 where another has. It changes nothing.
    FindEntry {
        id: Box<str>,
        statement: u64,
    },
    /// An import has found no place for the entry, and leaves it to a person.
    LeaveEntry {
        id: Box<str>,
    },
    /// Removes a cycle's unpriced usage from the exception queue.
    DismissUnpriced {
        root: AccountId,
        cycle: CycleId,
    },
    /// Records that the email for an event has failed or is to be sent again. `None` removes that record.
    Mail {
        number: u64,
        failure: Option<MailFailure>,
    },
    /// Adds the revenue of the bills that the feed lists after `after` and up to `until`, unless it is added already.
    AddRevenue {
        after: u64,
        until: u64,
        rows: Vec<RevenueRow>,
    },
    /// A step in carrying a listing's collected total to its seller.
    Total {
        listing: ListingKey,
        action: TotalAction,
    },
    /// Raises the events of a customer's subscriptions up to today.
    SubscriptionEvents {
        root: AccountId,
    },
    /// Raises the events for a customer's credits and prepayments of the days `after` one and up to another.
    Expiries {
        root: AccountId,
        after: Option<Day>,
        until: Day,
        events: Vec<ExpiryEvent>,
    },
}

/// An amount above zero; without a currency it is in the payer's.
pub type Amount = (Money, Option<Currency>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PayerAction {
    Set {
        terms: Option<Box<str>>,
        step: Option<Box<str>>,
    },
    PutInstrument {
        name: Box<str>,
        means: Means,
    },
    RemoveInstrument {
        name: Box<str>,
    },
    PutHold(Hold),
    RemoveHold {
        name: Box<str>,
    },
    /// Collects these items now, or all.
    Pay {
        reference: Reference,
        items: Vec<String>,
    },
    Receive {
        reference: Reference,
        route: Route,
        amount: Amount,
        items: Vec<String>,
    },
    /// Without an amount, all that can go back. With a route it has gone that way already, and is only booked.
    PayBack {
        reference: Reference,
        amount: Option<Money>,
        currency: Option<Currency>,
        by_hand: Option<Route>,
    },
    WriteOff {
        items: Vec<String>,
    },
    Uphold {
        items: Vec<String>,
    },
    /// Its amount may be below zero.
    Opening {
        name: Box<str>,
        amount: Amount,
        due: Option<Day>,
    },
    /// From this entry on the payment may leave. Only whoever is answered `Changed` sends it.
    Begin {
        id: PaymentId,
    },
    /// A notice that does not fit the payment's state changes nothing; a person is told so.
    Report {
        id: PaymentId,
        notice: Notice,
        by_hand: bool,
    },
    /// An entry of a statement names the payment. `amount` is signed, and includes the fee.
    BankNotice {
        id: PaymentId,
        entry: Box<str>,
        amount: (Money, Currency),
        /// Its code, where the bank or a person says that it may be a return. Anybody can cite a payment's id.
        return_code: Option<Box<str>>,
        fee: Money,
    },
    /// A payment has left that these books may not know, since they come from a backup. `covers` are names of items,
    /// or of a debit their citations.
    TakeIn {
        payment: Box<Payment>,
        covers: Vec<String>,
    },
    /// Charges the card, and changes a subscription once that has worked.
    Buy(Box<Purchase>),
    /// An entry of a statement is the payer's money.
    Transfer {
        entry: Box<str>,
        amount: (Money, Currency),
        items: Vec<String>,
    },
    /// Brings back what these pages have of the payer, where they are still its pages.
    Recall {
        pages: Vec<PageId>,
        stored: StoredPayments,
    },
    /// The payments that an entry of a statement shows are as if it had not come.
    UndoEntry {
        entry: Box<str>,
    },
    /// A return was reported by mistake.
    UndoReturn {
        id: PaymentId,
    },
    /// `Begin` for a payment that the provider has prepared under an id of its own.
    BeginPrepared {
        id: PaymentId,
        provider_id: Box<str>,
    },
    /// A provider's notice of a dispute, with the payment's total disputed amount.
    ReportDispute {
        id: PaymentId,
        notice: Notice,
        amount: Money,
    },
    /// A provider's notice of a refund that was made with its own tools. `refund` is the provider's id for it.
    ReportRefund {
        of: PaymentId,
        refund: Box<str>,
        amount: Money,
        notice: Notice,
    },
    /// The payer has saved a card on the provider's hosted page.
    SaveCard {
        name: Box<str>,
        token: Box<str>,
    },
    /// Several `Transfer`s. Either all are booked or none is.
    Transfers(Vec<BankTransfer>),
    /// An action with its value date: the day on which the money really moved.
    Dated(Day, Box<PayerAction>),
    /// Records the hosted page on which the payer can pay, in place of the one that was `closed` at the provider.
    Checkout {
        closed: Option<Box<str>>,
        new: Option<NewCheckout>,
    },
}

impl PayerAction {
    /// The day that the feed keeps with the action's events. For an opening balance, that is its due date.
    pub fn value_date(&self) -> Option<Day> {
        match self {
            PayerAction::Dated(day, _) => Some(*day),
            PayerAction::Opening { due, .. } => *due,
            _ => None,
        }
    }
}

/// An entry of a statement that is a payer's money, with the items that it cites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankTransfer {
    pub entry: Box<str>,
    pub amount: (Money, Currency),
    pub items: Vec<String>,
}

impl BooksCommand {
    pub fn encode(&self) -> Vec<u8> {
        postcard::to_allocvec(self).expect("a vector takes any number of bytes")
    }

    /// The error says what is wrong with the bytes.
    pub fn decode(bytes: &[u8]) -> Result<BooksCommand, String> {
        postcard::from_bytes(bytes).map_err(|error| format!("a ledger command cannot be decoded: {error}"))
    }

    /// The hierarchy that it names.
    pub fn root(&self) -> Option<&AccountId> {
        match &self.action {
            SlotAction::Payer { root, .. }
            | SlotAction::Watch { root, .. }
            | SlotAction::Observe { root, .. }
            | SlotAction::SubscriptionEvents { root }
            | SlotAction::Expiries { root, .. }
            | SlotAction::DismissUnpriced { root, .. } => Some(root),
            SlotAction::Total { listing, action: TotalAction::Count { .. } } => Some(&listing.seller),
            _ => None,
        }
    }
}
