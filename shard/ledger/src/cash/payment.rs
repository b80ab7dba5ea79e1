//! Money that comes or goes, and what others tell of it. How a notice changes a payment is in `notices.rs`.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::time::{DAY, HOUR, MINUTE, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use serde::{Deserialize, Serialize};

use super::instrument::Means;
use super::reference::Reference;
use crate::day::Day;
use crate::ledger::{ItemKey, PaymentId};

/// Payments of one payer that are planned or have no final answer.
pub const UNDER_WAY_MAX: usize = 100;

/// Notes of one payment: enough for seven disputes. Beyond them a fee counts only where its notice is news.
pub(super) const NOTES_MAX: usize = 32;

/// After each silence the provider is asked again so much later: at once, soon, and then daily for a week.
const ASK_AFTER: [i64; 11] = [0, MINUTE, 5 * MINUTE, HOUR, DAY, DAY, DAY, DAY, DAY, DAY, DAY];

/// An instrument's name, and what it was when a payment was planned.
pub type InstrumentCopy = (Box<str>, Means);

/// One payment. Another try is another payment, with another id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Payment {
    pub id: PaymentId,
    pub direction: Direction,
    pub route: Route,
    /// Above zero.
    pub amount: Money,
    pub currency: Currency,
    pub state: PaymentState,
    pub day: Day,
    /// When its state last changed.
    pub changed_at: Timestamp,
    pub instrument: Option<InstrumentCopy>,
    /// In order. No other payment that is under way has one of them.
    pub covers: Vec<ItemKey>,
    /// Of money that goes: the payment that it pays back of.
    pub of: Option<PaymentId>,
    /// One that the terms planned has none.
    pub reference: Option<Reference>,
    /// The bank file that has it.
    pub file: Option<Box<str>>,
    /// The entries of statements that show it and its return.
    pub entries: Vec<EntryLink>,
    /// Of a transfer: what it lacked of an item, which was taken as a bank charge.
    pub shortfall: Option<(ItemKey, Money)>,
    /// Why it was refused or returned, with the provider's or the bank's code.
    pub failure: Option<(RefusalClass, Box<str>)>,
    pub dispute: Option<Dispute>,
    /// The provider's time of the last step of its dispute.
    pub disputed_at: Timestamp,
    /// What the provider and people have told of it. What statements have told is in its entries.
    pub notes: Vec<OutcomeNote>,
    /// It was made by the cluster that this one was restored from, or on the provider's hosted page.
    pub is_taken_in: bool,
    /// The provider's own id for it, such as that of a Stripe PaymentIntent.
    pub provider_id: Option<Box<str>>,
    /// The disputed amount, if the provider has stated one. From machine version 3 on, it can exceed `amount`.
    pub disputed: Option<Money>,
}

/// An outcome that was told of a payment, however often and in whatever order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutcomeNote {
    pub outcome: NoticeKind,
    /// Of a dispute, whose steps may come again: the provider's time. Else zero.
    pub at: Timestamp,
    /// What is booked for this outcome; `None` until somebody states it.
    pub fee: Option<Money>,
    /// The provider has told it. Otherwise it is a person's word, which the provider overrules.
    pub is_confirmed: bool,
}

/// An entry of a statement that shows a payment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryLink {
    pub id: Box<str>,
    pub is_return: bool,
    /// Where the payment would stand without it.
    pub before: PaymentState,
    /// What it has added to the charges.
    pub fee: Money,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    In,
    Out,
}

/// Who carries a payment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Route {
    Provider,
    Bank,
    Hand,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PaymentState {
    Planned,
    /// It never left.
    Dropped,
    Sending,
    /// The provider was silent so many times. It is asked about the payment, and never sent it again.
    Unknown(u8),
    /// Asking did not help.
    Unclear,
    Pending,
    /// Of money that goes: paid.
    Received,
    Refused,
    Returned,
}

/// What follows from a refusal. Providers and banks have codes; the books know classes alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalClass {
    /// The same instrument is tried on the next retry day.
    Soft,
    /// The instrument is dead, and the next one is tried at once.
    Hard,
    /// The items are contested until a person decides.
    Objected,
    /// The instrument is not tried before a day that the provider states.
    Limit,
    /// It never arrived and never will, so another follows at once.
    Lost,
    /// The amount is below the provider's minimum charge. The items are collected with the payer's next bill.
    Minimum,
    /// The cause is on the merchant's side, such as its account at the provider. The items are tried daily.
    Merchant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Dispute {
    Asked,
    Taken,
    Won,
    Lost,
}

/// What somebody tells of a payment. Notices may come twice and in any order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub outcome: NoticeKind,
    pub code: Box<str>,
    /// The provider's fee, if it states one. Only a stage of a dispute can return a fee, as an amount below zero.
    pub fee: Option<Money>,
    /// Of a limit: when it ends.
    pub until: Option<Timestamp>,
    /// When it happened, by the provider's book; zero where that is not known.
    pub at: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NoticeKind {
    /// No answer came that can be trusted.
    Silent,
    Accepted,
    Received,
    Refused(RefusalClass),
    Returned(RefusalClass),
    Dispute(Dispute),
}

/// Says why nobody can have charged that fee for a payment. A dispute may cost more than a small payment was, so the
/// limit is ten times the payment, or 10,000 of the currency's minor unit where that is more.
pub fn check_fee(fee: Money, (amount, currency): (Money, Currency)) -> Result<(), String> {
    let minor = power_of_ten(SCALE - currency.minor_unit());
    let most = Money(amount.0.saturating_mul(10).max(10_000 * minor));
    if (Money::ZERO..=most).contains(&fee) && fee.0 % minor == 0 {
        return Ok(());
    }
    Err(format!(
        "{fee} is not a valid fee for this payment; a fee must be between 0 and {}, in whole minor units of the \
         currency, such as cents",
        most.in_currency(currency)
    ))
}

impl Notice {
    pub fn of(outcome: NoticeKind) -> Notice {
        Notice { outcome, code: "".into(), fee: None, until: None, at: Timestamp(0) }
    }

    /// Its code as the books keep it.
    pub(super) fn clean_code(&self) -> Box<str> {
        self.code.chars().filter(|own| !own.is_control()).take(35).collect()
    }
}

impl NoticeKind {
    pub(crate) fn is_return(self) -> bool {
        matches!(self, NoticeKind::Returned(_))
    }

    /// Whether both tell the same, for whatever reasons.
    pub(super) fn is_like(self, other: NoticeKind) -> bool {
        use NoticeKind::{Refused, Returned};
        self == other || matches!((self, other), (Refused(_), Refused(_)) | (Returned(_), Returned(_)))
    }
}

impl Direction {
    pub fn word(self) -> &'static str {
        ["in", "out"][self as usize]
    }
}

impl Route {
    pub fn word(self) -> &'static str {
        ["provider", "bank", "hand"][self as usize]
    }

    pub fn of(means: &Means) -> Route {
        if matches!(means, Means::Card { .. }) { Route::Provider } else { Route::Bank }
    }
}

impl Dispute {
    pub fn word(self) -> &'static str {
        ["asked", "taken", "won", "lost"][self as usize]
    }
}

impl RefusalClass {
    pub fn word(self) -> &'static str {
        ["soft", "hard", "objected", "limit", "lost", "minimum", "merchant"][self as usize]
    }

    /// Whether the attempt says nothing about the card, because its issuer did not judge it.
    pub fn is_before_issuer(self) -> bool {
        matches!(self, RefusalClass::Lost | RefusalClass::Minimum | RefusalClass::Merchant)
    }

    /// The class of a reason code of ISO 20022, as the SEPA rulebook uses them.
    pub fn of_bank_code(code: &str) -> RefusalClass {
        match code {
            "MD01" | "MD06" | "MS02" | "SL01" => RefusalClass::Objected,
            "AC01" | "AC04" | "AC06" | "AC13" | "AG01" | "MD02" | "MD07" | "RC01" => RefusalClass::Hard,
            _ => RefusalClass::Soft,
        }
    }
}

impl PaymentState {
    /// All that [`PaymentState::word_of`] answers.
    pub const WORDS: [&str; 10] =
        ["planned", "dropped", "sending", "unknown", "unclear", "pending", "received", "paid", "refused", "returned"];

    pub fn word(self) -> &'static str {
        match self {
            PaymentState::Planned => "planned",
            PaymentState::Dropped => "dropped",
            PaymentState::Sending => "sending",
            PaymentState::Unknown(_) => "unknown",
            PaymentState::Unclear => "unclear",
            PaymentState::Pending => "pending",
            PaymentState::Received => "received",
            PaymentState::Refused => "refused",
            PaymentState::Returned => "returned",
        }
    }

    /// Money that goes is paid where money that comes is received.
    pub fn word_of(self, direction: Direction) -> &'static str {
        if (self, direction) == (PaymentState::Received, Direction::Out) { "paid" } else { self.word() }
    }

    /// It may have left, and has no final answer.
    pub fn has_left(self) -> bool {
        use PaymentState::*;
        matches!(self, Sending | Unknown(_) | Unclear | Pending)
    }

    pub fn is_under_way(self) -> bool {
        self == PaymentState::Planned || self.has_left()
    }

    /// The state after one more silence of the provider.
    pub(super) fn after_silence(self) -> Option<PaymentState> {
        match self {
            PaymentState::Sending => Some(PaymentState::Unknown(0)),
            PaymentState::Unknown(asked) if usize::from(asked) + 1 < ASK_AFTER.len() => {
                Some(PaymentState::Unknown(asked + 1))
            }
            PaymentState::Unknown(_) => Some(PaymentState::Unclear),
            _ => None,
        }
    }
}

impl Payment {
    /// One that is planned, and has nothing but an amount yet.
    pub fn new(id: PaymentId, direction: Direction, (amount, currency): (Money, Currency), day: Day) -> Payment {
        let (instrument, covers, of, reference, file, entries, failure, dispute, is_taken_in) = Default::default();
        let (route, state, changed_at) = (Route::Hand, PaymentState::Planned, day.start());
        Payment {
            id,
            direction,
            route,
            amount,
            currency,
            state,
            day,
            changed_at,
            instrument,
            covers,
            of,
            reference,
            file,
            entries,
            shortfall: None,
            failure,
            dispute,
            disputed_at: Timestamp(0),
            notes: Vec::new(),
            is_taken_in,
            provider_id: None,
            disputed: None,
        }
    }

    /// From when on the provider is to be called about it: to send it where it is planned, else to ask. Whoever finds
    /// it in `Sending` has not sent it, for a leader leaves out those whose calls it has open.
    pub fn errand_at(&self) -> Option<Timestamp> {
        let wait = match self.state {
            PaymentState::Planned | PaymentState::Sending => 0,
            PaymentState::Unknown(asked) => *ASK_AFTER.get(usize::from(asked))?,
            _ => return None,
        };
        (self.route == Route::Provider).then_some(Timestamp(self.changed_at.0.saturating_add(wait)))
    }

    /// The entry that shows it, or the one that shows its return.
    pub fn entry(&self, is_return: bool) -> Option<&EntryLink> {
        self.entries.iter().find(|own| own.is_return == is_return)
    }

    /// Whether the provider has told an outcome of some kind.
    pub(super) fn is_confirmed(&self, is_meant: impl Fn(NoticeKind) -> bool) -> bool {
        self.notes.iter().any(|own| own.is_confirmed && is_meant(own.outcome))
    }

    /// The account that it has found closed. Where the bank only objects to the mandate, the account is there.
    pub(super) fn closed_account(&self) -> Option<&Means> {
        let is_closed = matches!(&self.failure, Some((RefusalClass::Hard, code)) if !code.starts_with("MD"));
        self.instrument.as_ref().map(|(_, means)| means).filter(|_| is_closed && self.route == Route::Bank)
    }

    /// Whether what became of it also holds for an instrument: under all names, and of a closed account all mandates.
    pub(super) fn speaks_for(&self, means: &Means) -> bool {
        self.instrument.as_ref().is_some_and(|own| own.1 == *means)
            || self.closed_account().is_some_and(|own| own.is_of_same_account(means))
    }

    /// Whether a statement has shown it, and only a person's word says that it came back.
    pub fn has_unshown_return(&self) -> bool {
        self.state == PaymentState::Returned && self.entry(false).is_some() && self.entry(true).is_none()
    }

    /// Whether a person has booked it as a movement on our account, and no statement shows that.
    pub fn is_unshown(&self) -> bool {
        let is_by_hand = self.route == Route::Bank && self.instrument.is_none();
        is_by_hand && self.state == PaymentState::Received && self.entries.is_empty()
    }

    /// Whether it was nothing but an entry, which has been undone. It never was the payer's, and nothing revives it.
    pub fn is_undone(&self) -> bool {
        // A cash refund is recorded first, and then linked to its entry.
        let is_new_refund = (self.direction, self.state) == (Direction::Out, PaymentState::Received);
        matches!(self.reference, Some(Reference::Entry(_))) && self.entries.is_empty() && !is_new_refund
    }

    /// Whether it has come, and the payer has taken it back.
    pub(super) fn is_objected(&self) -> bool {
        self.state == PaymentState::Returned && matches!(self.failure, Some((RefusalClass::Objected, _)))
    }

    /// Whether nobody waits for news of it.
    pub fn has_ended(&self) -> bool {
        let is_disputed = matches!(self.dispute, Some(Dispute::Asked | Dispute::Taken));
        !self.state.is_under_way() && !is_disputed && !self.has_unshown_return() && !self.is_unshown()
    }

    /// Whether it is a cash refund that was made with the provider's own tools.
    pub fn is_provider_refund(&self) -> bool {
        self.direction == Direction::Out && self.provider_id.is_some() && self.instrument.is_none()
    }

    /// The part of a received payment that the provider has taken back for a partial dispute.
    pub fn withheld(&self) -> Money {
        let applies = self.state == PaymentState::Received && self.is_charged_back();
        self.disputed_part().filter(|_| applies).unwrap_or_default()
    }

    /// The disputed amount, if it is less than the whole payment.
    pub(crate) fn disputed_part(&self) -> Option<Money> {
        self.disputed.filter(|part| *part < self.amount)
    }

    /// The amount that the provider has taken for disputes beyond the payment itself.
    pub(crate) fn dispute_excess(&self) -> Money {
        let taken = self.disputed.filter(|_| self.is_charged_back()).unwrap_or_default();
        Money((taken.0 - self.amount.0).max(0))
    }

    pub fn waits_for_file(&self) -> bool {
        self.route == Route::Bank && self.state == PaymentState::Planned
    }

    pub fn uses(&self, name: &str, means: &Means) -> bool {
        self.instrument.as_ref().is_some_and(|own| *own.0 == *name && own.1 == *means)
    }
}
