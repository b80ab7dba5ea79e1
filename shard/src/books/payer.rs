//! One payer's books, and what can be read off them. Only a [`super::session::Session`] changes them.

use serde::{Deserialize, Serialize};

use super::day::Day;
use super::instrument::Instrument;
use super::ledger::{Item, ItemKey, Ledger, PaymentId, total};
use super::payment::{Direction, Payment, PaymentState};
use crate::base::hash::Hash;
use crate::base::id::Currency;
use crate::base::money::Money;
use crate::base::payment_terms::{CLEAR, PaymentTerms};
use crate::base::time::Timestamp;

/// Holds of one payer.
pub const HOLDS_MAX: usize = 100;
/// A hold that nobody renews ends after so many days at the latest.
pub const HOLD_DAYS_MAX: i32 = 90;

/// One payer's books.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payer {
    /// `None`: the first of its catalogue.
    pub terms: Option<Box<str>>,
    pub ledger: Ledger,
    /// Oldest first.
    pub payments: Vec<Payment>,
    /// In the order in which they are tried.
    pub instruments: Vec<Instrument>,
    pub holds: Vec<Hold>,
    /// The steps that it has risen by, each with the day on which it was told. The last is where it stands.
    pub steps: Vec<(Box<str>, Day)>,
    pub purchase: Option<Box<WaitingPurchase>>,
    /// Payments that it ever had, so that no id comes twice.
    pub payment_count: u32,
    /// When instruments were last added, five at most. Removing one leaves its time here.
    pub additions: Vec<Timestamp>,
    /// From when on it stands in each [`Queue`].
    pub queued: [Option<Timestamp>; 4],
}

/// Who has to come to a payer. A slot keeps its payers in order of these times, so that nobody walks all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Queue {
    /// The machine: something follows from the time.
    Look,
    /// The leader, who calls the provider.
    Errand,
    /// The next bank file.
    BankFile,
    /// A person.
    Work,
}

/// A pause of collection and steps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub name: Box<str>,
    pub by: Box<str>,
    pub reason: Box<str>,
    /// The first day on which it no longer holds.
    pub until: Day,
}

/// A change of a subscription, and what it costs at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purchase {
    pub id: Box<str>,
    pub action: Box<str>,
    pub from: Day,
    pub due: Money,
    pub currency: Currency,
    /// The contract with the change in it, and the hash of the version that it was made from.
    pub contract: Vec<u8>,
    pub replaces: Hash,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingPurchase {
    pub purchase: Purchase,
    pub payment: PaymentId,
    /// Then it is dropped.
    pub until: Timestamp,
}

impl Queue {
    pub const ALL: [Queue; 4] = [Queue::Look, Queue::Errand, Queue::BankFile, Queue::Work];
}

impl Payer {
    /// Its terms among those of its catalogue. Where they are gone, nothing happens by itself: others might charge it.
    pub fn terms_of<'t>(&self, all: &'t [PaymentTerms]) -> &'t PaymentTerms {
        all.iter().find(|own| self.terms.as_deref().is_none_or(|name| own.name == name)).unwrap_or(PaymentTerms::NONE)
    }

    pub fn step(&self) -> &str {
        self.steps.last().map_or(CLEAR, |(id, _)| id)
    }

    pub fn payment(&self, id: PaymentId) -> Option<&Payment> {
        self.payments.iter().rfind(|own| own.id == id)
    }

    /// The first day on which no hold is in force any more; `None` without one.
    pub fn held_until(&self, today: Day) -> Option<Day> {
        self.holds.iter().map(|hold| hold.until).max().filter(|until| *until > today)
    }

    /// The items of payments that are planned or have left, in order.
    pub fn under_way(&self) -> Vec<ItemKey> {
        self.covered_by(PaymentState::is_under_way)
    }

    pub(super) fn covered_by(&self, is_meant: impl Fn(PaymentState) -> bool) -> Vec<ItemKey> {
        let payments = self.payments.iter().filter(|own| is_meant(own.state));
        let mut keys: Vec<ItemKey> = payments.flat_map(|own| own.covers.iter().cloned()).collect();
        keys.sort();
        keys
    }

    /// Free money that is on its way back to the payer, and so settles nothing.
    pub fn promised(&self, currency: Currency) -> Money {
        let is_promise = |own: &&Payment| own.direction == Direction::Out && own.state.is_under_way();
        total(self.payments.iter().filter(is_promise).filter(|own| own.currency == currency).map(|own| own.amount))
    }

    /// Free money that is not promised back.
    pub fn spare(&self, currency: Currency) -> Money {
        Money((self.ledger.free(currency).0 - self.promised(currency).0).max(0))
    }

    pub fn overdue(&self, currency: Currency, today: Day) -> Money {
        total(self.ledger.open(currency).filter(|item| item.is_overdue(today)).map(|item| item.rest))
    }

    /// What people call the state of an item. `under_way` is what [`Payer::under_way`] answers.
    pub fn state_of(item: &Item, under_way: &[ItemKey], today: Day) -> &'static str {
        match () {
            () if item.rest.is_zero() && item.written_off.is_zero() => "settled",
            () if item.rest.is_zero() => "written_off",
            () if !item.key.is_owed() => "free",
            () if item.is_contested => "contested",
            () if under_way.binary_search(&item.key).is_ok() => "under_way",
            () if item.is_overdue(today) => "overdue",
            () => "open",
        }
    }

    /// A million payers keep no room that they do not use.
    pub(super) fn shrink(&mut self) {
        self.ledger.shrink();
        self.payments.shrink_to_fit();
        self.instruments.shrink_to_fit();
        self.additions.shrink_to_fit();
    }
}
