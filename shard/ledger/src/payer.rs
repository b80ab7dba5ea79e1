//! One payer's books, and what can be read off them. Only a [`crate::session::Session`] changes them.

use postcard::ser_flavors::Size;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::payment_terms::{CLEAR, PaymentTerms};
use serde::{Deserialize, Serialize};

use crate::cash::instrument::Instrument;
use crate::cash::payment::{Direction, Payment, PaymentState};
use crate::day::Day;
use crate::ledger::{Item, ItemKey, Ledger, PaymentId, total};
use crate::storage::page::PageId;

/// Holds of one payer.
pub const HOLDS_MAX: usize = 100;
/// A hold that nobody renews ends after so many days at the latest.
pub const HOLD_DAYS_MAX: i32 = 90;

/// Set-offs that a payer remembers: a switch of plan in every month of three years.
const SET_OFFS_MAX: usize = 36;

/// One payer's books.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Payer {
    /// From when on it stands in each [`Queue`]. This and the pages are read without unpacking the rest.
    pub queued: QueueTimes,
    /// Those that have its payments which have left memory, oldest first.
    pub pages: Vec<PageId>,
    /// When those last came back.
    pub recalled_on: Option<Day>,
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
    /// Oldest first.
    pub advances: Vec<Advance>,
    /// Payments that it ever had, so that no id comes twice.
    pub payment_count: u32,
    /// When instruments were last added, five at most. Removing one leaves its time here.
    pub additions: Vec<Timestamp>,
    /// Hashes of the names under which people have booked money, in order. They outlast what they name, so that a
    /// request that is repeated after years books nothing.
    pub used_names: Vec<u64>,
    /// A cycle, and an earlier one of whose charges its bill has set something off. Oldest first.
    pub set_offs: Vec<(CycleId, CycleId)>,
    #[serde(skip)]
    pub extension: PayerExtension,
}

/// The fields of machine version 4. They follow a packed payer, unless they have their defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayerExtension {
    /// The number of bills that were issued before the first one in the ledger, once that is known.
    pub unbooked_bills: Option<u64>,
    /// The bills that credit notes have closed without any payment, in order.
    pub credited_bills: Vec<u64>,
    pub checkout: Option<OpenCheckout>,
}

/// The one hosted page on which a payer can pay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenCheckout {
    /// The provider's id for the page.
    pub id: Box<str>,
    /// The id that its payment will have.
    pub payment: PaymentId,
    pub expires_at: Timestamp,
}

/// A payer's books between two changes, as [`Payer::pack`] has written them. Equal books have equal bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedPayer<'a> {
    pub bytes: &'a [u8],
    /// The offset after the ledger and the payments, which may be long. It is not stored.
    pub(crate) history_end: u32,
}

/// A [`PackedPayer`] that owns its bytes.
pub struct PackedPayerBuf {
    bytes: Vec<u8>,
    history_end: u32,
}

/// A time for each of [`Queue::ALL`].
pub type QueueTimes = [Option<Timestamp>; 6];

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
    /// The leader, who brings its stored payments back.
    Recall,
    /// A bank statement, whose transfers may name the unpaid bills that it was taken over with.
    Opening,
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

/// A subscription change or a top-up, and what it costs at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purchase {
    pub id: Box<str>,
    pub action: Box<str>,
    pub from: Day,
    pub due: Money,
    pub currency: Currency,
    /// The JSON of the change. Before machine version 3, it is the changed contract, and `replaces` is the hash of the
    /// version that it was made from.
    pub contract: Vec<u8>,
    pub replaces: Hash,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitingPurchase {
    pub purchase: Purchase,
    /// `None`: spare money pays it.
    pub payment: Option<PaymentId>,
    /// Then it is dropped.
    pub until: Timestamp,
}

/// Money that waits for what it has paid. It is spent on nothing else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Advance {
    /// `None`: so much of the free money, wherever that has come from.
    pub payment: Option<PaymentId>,
    pub amount: Money,
    pub currency: Currency,
    pub purpose: AdvancePurpose,
    /// On this day it becomes ordinary free money, should that not come.
    pub until: Day,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AdvancePurpose {
    /// A purchase, which is on the next bill of this cycle.
    Purchase(CycleId),
    /// A purchase that a restore has lost.
    LostPurchase,
    /// Those of the payment's items that a restore has lost.
    LostItems,
}

impl Queue {
    pub const ALL: [Queue; 6] =
        [Queue::Look, Queue::Errand, Queue::BankFile, Queue::Work, Queue::Recall, Queue::Opening];
}

impl PackedPayerBuf {
    pub fn as_packed(&self) -> PackedPayer<'_> {
        PackedPayer { bytes: &self.bytes, history_end: self.history_end }
    }
}

impl<'a> PackedPayer<'a> {
    /// Checks the bytes of a snapshot.
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, postcard::Error> {
        let (payer, length) = Self::decode(bytes)?;
        Ok(PackedPayer { bytes, history_end: payer.history_end(length) })
    }

    pub fn unpack(self) -> Payer {
        Self::decode(self.bytes).expect("bytes were packed here, or checked when their snapshot was read").0
    }

    /// Only the payer's terms, instruments, holds, steps and waiting purchase. Its history does not add to the time.
    pub fn without_history(self) -> Payer {
        let head = postcard::from_bytes::<(QueueTimes, Vec<PageId>, Option<Day>, _)>(self.bytes);
        let terms = head.expect("a payer begins with these fields").3;
        let (instruments, holds, steps, purchase) =
            postcard::from_bytes(&self.bytes[self.history_end as usize..]).expect("these fields follow the payments");
        Payer { terms, instruments, holds, steps, purchase, ..Payer::default() }
    }

    /// The payer, and the length of its fields without the instrument positions and the extension.
    fn decode(bytes: &[u8]) -> Result<(Payer, usize), postcard::Error> {
        let (mut payer, rest): (Payer, _) = postcard::take_from_bytes(bytes)?;
        let length = bytes.len() - rest.len();
        let (positions, rest): (Vec<Option<u8>>, _) = postcard::take_from_bytes(rest)?;
        if !rest.is_empty() {
            payer.extension = postcard::from_bytes(rest)?;
        }
        for (payment, at) in payer.payments.iter_mut().zip(positions) {
            let Some(at) = at else { continue };
            let own = payer.instruments.get(usize::from(at)).ok_or(postcard::Error::DeserializeBadEncoding)?;
            payment.instrument = Some((own.name.clone(), own.means.clone()));
        }
        Ok((payer, length))
    }

    pub(crate) fn queued(self) -> QueueTimes {
        postcard::from_bytes(self.bytes).expect("a payer begins with these times")
    }

    pub fn pages(self) -> Vec<PageId> {
        postcard::from_bytes::<(QueueTimes, _)>(self.bytes).expect("a payer's pages follow its times").1
    }

    /// Decodes only as far as the ledger, which is several times faster than [`PackedPayer::unpack`].
    pub fn ledger(self) -> Ledger {
        type LeadingFields<'a> = (QueueTimes, Vec<PageId>, Option<Day>, Option<&'a str>, Ledger);
        postcard::from_bytes::<LeadingFields<'_>>(self.bytes).expect("a payer begins with these fields").4
    }

    /// Whether it has a payment in memory. The id's bytes are looked for first, since a customer may have many payers.
    pub fn has_payment(self, id: PaymentId) -> bool {
        self.bytes.windows(id.bytes().len()).any(|bytes| bytes == id.bytes()) && self.unpack().payment(id).is_some()
    }
}

impl Payer {
    /// A payment whose instrument the payer still has is packed with that one's position in place of a copy.
    pub fn pack(mut self) -> PackedPayerBuf {
        let take_copy = |payment: &mut Payment| {
            let at = self.instruments.iter().position(|own| payment.uses(&own.name, &own.means))?;
            payment.instrument = None;
            Some(u8::try_from(at).expect("a payer has few instruments"))
        };
        let positions: Vec<Option<u8>> = self.payments.iter_mut().map(take_copy).collect();
        let bytes = postcard::to_allocvec(&self).expect("a vector takes any number of bytes");
        let history_end = self.history_end(bytes.len());
        let bytes = match self.extension == PayerExtension::default() {
            true => postcard::to_extend(&positions, bytes),
            false => postcard::to_extend(&(positions, &self.extension), bytes),
        };
        PackedPayerBuf { bytes: bytes.expect("a vector takes any number of bytes"), history_end }
    }

    /// The offset after the payments, if all fields together take `length` bytes.
    fn history_end(&self, length: usize) -> u32 {
        let Payer { instruments, holds, steps, purchase, advances, payment_count, additions, used_names, .. } = self;
        let rest =
            (instruments, holds, steps, purchase, advances, payment_count, additions, used_names, &self.set_offs);
        let size: usize = postcard::serialize_with_flavor(&rest, Size::default()).expect("counting cannot fail");
        u32::try_from(length - size).expect("a payer is smaller than 4 GiB")
    }

    /// The books as the payer is shown them. A write-off is our own note and forgives nothing, so its bill is open.
    pub fn without_write_offs(mut self) -> Payer {
        for item in self.ledger.items_mut().iter_mut().filter(|item| !item.written_off.is_zero()) {
            (item.rest, item.written_off, item.next_try) = (item.unpaid(), Money::ZERO, None);
        }
        self
    }

    /// Its terms among those of its catalogue. Where they are gone, nothing happens by itself: others might charge it.
    pub fn terms_of<'t>(&self, all: &'t [PaymentTerms]) -> &'t PaymentTerms {
        all.iter().find(|own| self.terms.as_deref().is_none_or(|name| own.name == name)).unwrap_or(PaymentTerms::NONE)
    }

    /// Adds to the used names; false where it is among them.
    pub(crate) fn note_name(&mut self, hash: u64) -> bool {
        self.used_names.binary_search(&hash).map_err(|at| self.used_names.insert(at, hash)).is_err()
    }

    /// Notes that a cycle gives back what earlier ones have charged. Answers these, and those that they had set off: a
    /// fee that has taken the place of another was paid, for the most part, with the bill of that one.
    pub(crate) fn note_set_off(&mut self, cycle: CycleId, earlier: &[CycleId]) -> Box<[CycleId]> {
        let all = self.cycles_behind(earlier);

        self.set_offs.extend(earlier.iter().map(|own| (cycle, *own)));
        self.set_offs.sort_unstable();
        self.set_offs.dedup();
        self.set_offs.drain(..self.set_offs.len().saturating_sub(SET_OFFS_MAX));
        all.into()
    }

    /// Some cycles, and those whose charges they have set off.
    pub(crate) fn cycles_behind(&self, cycles: &[CycleId]) -> Vec<CycleId> {
        let mut all = cycles.to_vec();
        for (later, before) in self.set_offs.iter().rev() {
            if all.contains(later) && !all.contains(before) {
                all.push(*before);
            }
        }
        all
    }

    /// The bills that it was taken over with, and has not paid.
    pub fn unpaid_openings(&self) -> impl Iterator<Item = &Item> {
        self.ledger.items().iter().filter(|item| matches!(item.key, ItemKey::Opening(_)) && !item.unpaid().is_zero())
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

    pub(crate) fn covered_by(&self, is_meant: impl Fn(PaymentState) -> bool) -> Vec<ItemKey> {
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

    /// The items whose money is free, but for payments that are advances.
    pub(crate) fn sources(&self, currency: Currency) -> impl Iterator<Item = &Item> {
        let is_advance = |item: &Item| matches!(item.key, ItemKey::Payment(id) if self.is_advance(id));
        let free = self.ledger.items().iter().filter(|item| !item.key.is_owed() && !item.rest.is_zero());
        free.filter(move |item| item.currency == currency && !is_advance(item))
    }

    pub(crate) fn is_advance(&self, payment: PaymentId) -> bool {
        self.advances.iter().any(|own| own.payment == Some(payment))
    }

    /// Free money that is no advance, and is not promised back.
    pub fn spare(&self, currency: Currency) -> Money {
        let advances = self.advances.iter().filter(|own| own.payment.is_none() && own.currency == currency);
        let bound = total(advances.map(|own| own.amount).chain([self.promised(currency)]));
        Money((total(self.sources(currency).map(|item| item.rest)).0 - bound.0).max(0))
    }

    /// The rest of the money that settles nothing yet.
    pub fn reserved(&self, currency: Currency) -> Money {
        Money(self.ledger.free(currency).0 - self.spare(currency).0)
    }

    /// Whether an item is a cash refund that waits for its credit: a restore has lost that, or the refund was made at
    /// the provider.
    pub(crate) fn lacks_credit(&self, item: &Item) -> bool {
        let is_foreign = |id| self.payment(id).is_some_and(|own| own.is_taken_in || own.is_provider_refund());
        item.is_contested && matches!(item.key, ItemKey::Payback(id) if is_foreign(id))
    }

    pub fn overdue(&self, currency: Currency, today: Day) -> Money {
        total(self.ledger.open(currency).filter(|item| item.is_overdue(today)).map(|item| item.rest))
    }

    /// Says what people call the state of each item. Money is reserved where none of it can be spent.
    pub fn item_states(&self, today: Day) -> impl Fn(&Item) -> &'static str {
        let (under_way, mut with_spare) = (self.under_way(), self.ledger.currencies());
        with_spare.retain(|currency| !self.spare(*currency).is_zero());
        move |item| match () {
            () if item.rest.is_zero() && item.written_off.is_zero() => "settled",
            () if item.rest.is_zero() => "written_off",
            () if matches!(item.key, ItemKey::Payment(id) if self.is_advance(id)) => "reserved",
            () if !item.key.is_owed() && !with_spare.contains(&item.currency) => "reserved",
            () if !item.key.is_owed() => "free",
            () if item.is_contested => "contested",
            () if under_way.binary_search(&item.key).is_ok() => "under_way",
            () if item.is_overdue(today) => "overdue",
            () => "open",
        }
    }
}
