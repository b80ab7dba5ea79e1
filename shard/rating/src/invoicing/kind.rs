//! The kinds of bills (docs/pricing/rules/bills.md): what makes a bill, and what of a fold is on it. How runs come to
//! be lives in `billing_run.rs`; how lines are chosen, in `choose.rs` and `refund.rs`.

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_terms::clauses::currency::PAYABLE_MAX;

/// What a bill is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Of its cycle's close.
    Anniversary,
    /// Of what was used so far, before the close.
    Interim,
    /// Of what came late, after it.
    Correction,
    /// Of what was bought: fees billed at once, prepayments.
    Purchase,
    /// Of what a contract year is short of.
    Shortfall,
    /// Pays back of another bill.
    Refund,
    /// The credit note that cancels another bill in full.
    Void,
    /// Replaces a voided bill of a closed cycle.
    Reissue,
    /// Has free lines, and is no part of its cycle's rating.
    OneOff,
}

impl Kind {
    /// The name on the wire and in files.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Anniversary => "anniversary",
            Kind::Interim => "interim",
            Kind::Correction => "correction",
            Kind::Purchase => "purchase",
            Kind::Shortfall => "shortfall",
            Kind::Refund => "refund",
            Kind::Void => "void",
            Kind::Reissue => "reissue",
            Kind::OneOff => "one_off",
        }
    }

    /// The kind of that name.
    pub fn named(name: &str) -> Option<Kind> {
        let all = [Kind::Anniversary, Kind::Interim, Kind::Correction, Kind::Purchase, Kind::Shortfall, Kind::Refund];
        all.into_iter().chain([Kind::Void, Kind::Reissue, Kind::OneOff]).find(|kind| kind.name() == name)
    }

    /// Made while the cycle counts: minima and shortfalls wait.
    pub fn is_early(self) -> bool {
        matches!(self, Kind::Interim | Kind::Purchase)
    }

    /// Has what a contract year is short of, also where that is a bill of its own.
    pub fn has_shortfalls(self) -> bool {
        matches!(self, Kind::Correction | Kind::Shortfall | Kind::Reissue)
    }
}

/// Why bills are made outside a close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// By hand: all of a cycle that counts, what came late of one that is archived.
    Asked,
    /// A cycle was closed since usage came late.
    Late,
    /// This day of the cycle has begun.
    Day(u8),
    /// So much is not billed yet of a payer, as the leader saw it; only such payers have a bill.
    Spend(Money),
    /// Something may have been bought.
    Purchases,
    /// A contract year may have ended short.
    Shortfall,
    Refund(Refund),
    /// From machine version 2 on.
    Void(Void),
    /// From machine version 2 on.
    OneOff(OneOff),
    /// Invoices a top-up and nothing else. From machine version 3 on.
    TopUp,
    /// As [`Cause::Asked`], with the answer that a held bill waits for. From machine version 4 on.
    Decided(CreditedUsage),
}

/// Whether a cycle's credit notes were for the usage that a correction takes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CreditedUsage {
    /// The correction returns only what the credit notes have not returned.
    Same,
    /// Both count, up to the whole charge.
    Separate,
}

impl Cause {
    /// The kind of the bills that it makes, of a cycle that counts or of one that does not.
    pub fn kind(&self, interim: bool) -> Kind {
        match self {
            Cause::Purchases | Cause::TopUp => Kind::Purchase,
            Cause::Shortfall => Kind::Shortfall,
            Cause::Refund(_) => Kind::Refund,
            Cause::Void(void) => void.replacement.unwrap_or(Kind::Void),
            Cause::OneOff(_) => Kind::OneOff,
            Cause::Asked | Cause::Decided(_) | Cause::Late | Cause::Day(_) | Cause::Spend(_) if interim => {
                Kind::Interim
            }
            Cause::Asked | Cause::Decided(_) | Cause::Late | Cause::Day(_) | Cause::Spend(_) => Kind::Correction,
        }
    }

    /// Whether its run rates the cycle's usage and fees.
    pub fn rates_cycle(&self) -> bool {
        !matches!(self, Cause::Refund(_) | Cause::OneOff(_) | Cause::Void(Void { replacement: None, .. }))
    }

    /// Whether its run bills the late usage of a closed cycle.
    pub fn takes_late_usage(&self) -> bool {
        matches!(self, Cause::Asked | Cause::Decided(_) | Cause::Late | Cause::Void(Void { replacement: Some(_), .. }))
    }
}

/// A request to cancel a bill and to bill its charges again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Void {
    pub payer: AccountId,
    /// The position of the bill among those of its payer.
    pub number: u64,
    pub reason: String,
    /// Canonical JSON of a corrected contract. It moves to the customer's contract versions when the run starts.
    pub contract: Option<Vec<u8>>,
    /// Rates a closed cycle with the newest catalogue version instead of its own.
    pub latest_catalogue: bool,
    /// The positions of all bills and credit notes that are cancelled, ascending. Set when the run starts.
    pub cancelled: Vec<u64>,
    /// The position of the first credit note. There is one for each cancelled bill. Set when the run starts.
    pub credit_note: u64,
    /// The kind of the new bill. Set when the run starts; a one-off invoice has no replacement.
    pub replacement: Option<Kind>,
}

impl Void {
    /// A request that changes no document.
    pub fn new(payer: AccountId, number: u64, reason: String) -> Void {
        Void {
            payer,
            number,
            reason,
            contract: None,
            latest_catalogue: false,
            cancelled: Vec::new(),
            credit_note: 0,
            replacement: None,
        }
    }

    /// Whether the run cancels a bill, given by its payer and position.
    pub fn cancels(&self, (payer, number): (&AccountId, u64)) -> bool {
        *payer == self.payer && self.cancelled.binary_search(&number).is_ok()
    }

    /// The position of the bill that replaces the cancelled ones. The reissued credit notes follow it.
    pub fn new_bill(&self) -> u64 {
        self.credit_note + self.cancelled.len() as u64
    }

    /// The bill that the payer's document at a position cancels, if that is one of the run's credit notes.
    pub fn cancelled_by(&self, number: u64) -> Option<u64> {
        self.cancelled.get(usize::try_from(number.checked_sub(self.credit_note)?).ok()?).copied()
    }
}

/// A request for an invoice with free lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneOff {
    pub payer: AccountId,
    /// The idempotency key.
    pub reference: String,
    /// Emptied once the invoice is issued, because its body has them.
    pub lines: Vec<OneOffLine>,
    /// The hash of the lines, which tells a repeated request from another with the same reference.
    pub digest: Hash,
}

/// One charge of a one-off invoice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OneOffLine {
    pub description: String,
    pub quantity: Quantity,
    /// In the catalogue's currency. A discount has a negative price.
    pub unit_price: Rate,
    /// Chooses the revenue account and the contract's tax rate.
    pub service: String,
    /// A share from 0 to 1 that replaces the contract's taxes.
    pub tax: Option<Rate>,
}

/// What is to be paid back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refund {
    /// Of whose bill.
    pub payer: AccountId,
    /// The bill's number.
    pub number: u64,
    /// Above zero, in the bill's currency; what the bill does not leave is not paid back.
    pub amount: Money,
    /// For people.
    pub reason: String,
    /// Names the refund among those of the bill, so that asking again pays nothing twice.
    pub reference: String,
    /// The line of the bill whose charge alone is credited. From machine version 2 on.
    pub line: Option<u32>,
    /// The service whose charges alone are credited, unless a line is named. From machine version 2 on.
    pub service: Option<String>,
    /// The most that comes back of each of these prepayments. The node counts the usage that no bill has yet, so a
    /// repeated request can have other amounts. From machine version 4 on.
    pub unspent: Vec<(ClauseId, Money)>,
}

/// The amount of a refund that asks for everything: 10^25, the largest payable.
pub const ALL_THAT_IS_OPEN: Money = PAYABLE_MAX;

/// Bytes of a reason and of a reference: a sentence, not a letter.
pub const REFUND_TEXT_MAX: usize = 500;
