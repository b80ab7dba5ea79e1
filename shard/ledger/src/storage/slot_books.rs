//! The books of one slot: its payers in order of who needs them next, the open bills of plain customers that have no
//! books of their own yet, its feed, watches and bank entries. Copies share what neither has changed.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::packed::{Pack, Unpacker};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use serde::{Deserialize, Serialize};

use super::page::PageId;
use super::payer_table::{PayerKey, PayerTable};
use crate::bank::bank_entry::{BankEntry, EntryStage, Placement, UndoStep};
use crate::day::Day;
use crate::ledger::MEMORY_DAYS;
use crate::notify::audit::AuditChain;
use crate::notify::event::{Event, EventKind, SaleChange};
use crate::notify::feed::{Feed, FeedEntry};
use crate::notify::mail::FailedMail;
use crate::notify::watch::{Watch, WatchRule};
use crate::payer::{PackedPayer, Payer, Queue, QueueTimes};
use crate::revenue::RevenueTotals;
use crate::sales::payer_sales::PayerSales;
use crate::sales::totals::{SalesRow, SlotSales};
use crate::session::{AMOUNT_LIMIT, BookedBill, invalid};

/// Rows of one part of a snapshot.
const PART_ROWS: usize = 1_024;

/// The books of one slot.
#[derive(Clone, Debug, Default)]
pub struct SlotBooks {
    payers: PayerTable,
    /// Follows from what each payer says of its queues.
    queues: SortedMap<(Queue, Timestamp, PayerKey), ()>,
    /// The earliest time in each queue. A leader asks every slot several times a second, and mostly reads no further.
    earliest: QueueTimes,
    /// Oldest first.
    pub plain: Arc<Vec<PlainItems>>,
    /// The pages that have the payments which have left memory.
    pub pages: SortedMap<PageId, Hash>,
    pub feed: Feed,
    /// By the number of their customer.
    pub watches: SortedMap<u32, Arc<Vec<Watch>>>,
    /// How many of these are limits, which are looked at more often. It follows from them.
    pub limits: usize,
    entries: SortedMap<Box<str>, BankEntry>,
    /// Stands for the versions of terms by which the payers were queued.
    pub terms_mark: u64,
    /// While payers are being queued anew by other terms: the last one that was.
    pub reviewed: Option<PayerKey>,
    /// The number of series without a charge, by the number of their customer and their closed cycle.
    pub unpriced: SortedMap<(u32, CycleId), u32>,
    pub failed_mail: FailedMail,
    pub revenue: RevenueTotals,
    pub sales: SlotSales,
    pub audit: AuditChain,
}

/// Bills of one entry, of plain customers without books of their own: 16 bytes each. A customer that gets books takes
/// its bills out of all of these; so a bill here is open unless its customer has books.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlainItems {
    pub cycle: CycleId,
    pub currency: Currency,
    pub day: Day,
    pub due: Day,
    /// From then on a step may be due for them, and they get books. `None`: their terms have no steps.
    pub look_at: Option<Timestamp>,
    /// The number of the customer, that of the bill, and its payable in minor units; by customer.
    pub bills: Arc<Vec<(u32, u32, i64)>>,
}

/// A part of a snapshot.
#[derive(Serialize, Deserialize)]
enum BooksPart {
    Head {
        feed: Feed,
        terms_mark: u64,
        reviewed: Option<PayerKey>,
    },
    /// Packed rows follow it: the number of the customer, the name, the books.
    Payers,
    Plain(PlainItems),
    Watches(Vec<(u32, Arc<Vec<Watch>>)>),
    Entries(Vec<BankEntry>),
    Pages(Vec<(PageId, Hash)>),
    Unpriced(Vec<((u32, CycleId), u32)>),
    FailedMail(FailedMail),
    Revenue(RevenueTotals),
    Sales(Vec<SalesRow>),
    Audit(AuditChain),
}

impl PlainItems {
    /// A payable in minor units of so many decimals, where it is above zero and fits.
    pub fn minor(payable: Money, decimals: u32) -> Option<i64> {
        let step = power_of_ten(SCALE - decimals);
        i64::try_from(payable.0 / step).ok().filter(|minor| *minor > 0 && payable.0 % step == 0)
    }

    /// The value of one minor unit.
    pub fn minor_unit(&self) -> Money {
        Money(power_of_ten(SCALE - self.currency.minor_unit()))
    }

    fn bill_of(&self, root: u32) -> Option<BookedBill> {
        let (_, number, minor) = self.bills[self.bills.binary_search_by_key(&root, |bill| bill.0).ok()?];
        let (currency, day, due) = (self.currency, self.day, self.due);
        let payable = Money(i128::from(minor) * self.minor_unit().0);
        Some(BookedBill { number: number.into(), cycle: self.cycle, payable, currency, day, due, reverses: None })
    }
}

impl SlotBooks {
    pub fn payer(&self, key: &PayerKey) -> Option<PackedPayer<'_>> {
        self.payers.get(key)
    }

    /// Those behind a key, or all; in order.
    pub fn payers(&self, after: Option<&PayerKey>) -> impl Iterator<Item = (&PayerKey, PackedPayer<'_>)> {
        self.payers.from(move |key| after.is_some_and(|after| key <= after))
    }

    /// Those of one customer, by name.
    pub fn payers_of(&self, root: u32) -> impl Iterator<Item = (&PayerKey, PackedPayer<'_>)> {
        self.payers.from(move |key| key.0 < root).take_while(move |(key, _)| key.0 == root)
    }

    /// The bills of a customer without books of its own.
    pub fn plain_bills_of(&self, root: u32) -> impl Iterator<Item = BookedBill> {
        self.plain.iter().filter_map(move |items| items.bill_of(root))
    }

    /// The payers that stand in a queue by an instant, those that have waited longest first.
    pub fn queued(&self, queue: Queue, now: Timestamp) -> impl Iterator<Item = &PayerKey> {
        let has_any = self.earliest[queue as usize].is_some_and(|at| at <= now);
        let all = has_any.then(|| self.queue(queue)).into_iter().flatten();
        all.take_while(move |(at, _)| *at <= now).map(|(_, key)| key)
    }

    fn queue(&self, queue: Queue) -> impl Iterator<Item = (Timestamp, &PayerKey)> {
        let from = self.queues.from(move |key| key.0 < queue).map(|(key, ())| key);
        from.take_while(move |key| key.0 == queue).map(|key| (key.1, &key.2))
    }

    pub fn put_payer(&mut self, key: PayerKey, payer: PackedPayer<'_>) {
        let before = self.payers.get(&key).map(PackedPayer::queued).unwrap_or_default();
        let times = Queue::ALL.into_iter().zip(before).zip(payer.queued());
        for ((queue, before), now) in times.filter(|((_, before), now)| before != now) {
            before.into_iter().for_each(|at| self.queues.remove(&(queue, at, key.clone())));
            now.into_iter().for_each(|at| self.queues.insert((queue, at, key.clone()), ()));
            let earliest = self.queue(queue).next().map(|(at, _)| at);
            self.earliest[queue as usize] = earliest;
        }
        self.payers.insert(key, payer);
    }

    /// Removes the payers and alert rules of a deleted customer.
    pub fn remove_customer(&mut self, root: u32) {
        for key in Vec::from_iter(self.payers_of(root).map(|(key, _)| key.clone())) {
            // An empty payer leaves all queues.
            self.put_payer(key.clone(), Payer::default().pack().as_packed());
            self.payers.remove(&key);
            self.sales.put_payer(&key, &PayerSales::default());
        }
        self.put_watches(root, Vec::new());
    }

    /// The pages of its feed, its audit log and its payments, each with the cycle under which it is kept.
    pub fn contents(&self) -> impl Iterator<Item = (CycleId, Hash)> {
        let of_payments = self.pages.iter().map(|(page, hash)| (page.0.start().cycle(), *hash));
        self.feed.pages.iter().chain(&*self.audit.pages).map(|page| (page.at.cycle(), page.hash)).chain(of_payments)
    }

    /// The id that the next page of a day gets.
    pub fn next_page(&self, day: Day) -> PageId {
        PageId(day, self.pages.from(|page| page.0 < day).count() as u32)
    }

    /// Names a new page, and forgets those that have ended in the calendar of every payer.
    pub fn add_page(&mut self, id: PageId, hash: Hash) {
        let ended = self.pages.iter().map(|(page, _)| *page).take_while(|page| page.ends_on().plus(1) < id.0);
        ended.collect::<Vec<PageId>>().iter().for_each(|page| self.pages.remove(page));
        self.pages.insert(id, hash);
    }

    /// Gives a customer these watches in place of its own.
    pub fn put_watches(&mut self, root: u32, mut watches: Vec<Watch>) {
        let limits = |all: &[Watch]| all.iter().filter(|own| matches!(own.rule, WatchRule::Limit { .. })).count();
        self.limits = self.limits + limits(&watches) - self.watches.get(&root).map_or(0, |own| limits(own));
        watches.sort_by(|one, other| one.name.cmp(&other.name));
        if watches.is_empty() { self.watches.remove(&root) } else { self.watches.insert(root, Arc::new(watches)) }
    }

    /// Whether any payer or bill is here whose queues depend on terms.
    pub fn has_payers(&self) -> bool {
        !self.payers.is_empty() || !self.plain.is_empty()
    }

    pub fn tell(&mut self, at: Timestamp, customer: Option<&AccountId>, payer: Option<&AccountId>, kind: EventKind) {
        self.feed.push(&FeedEntry::Event(Event { at, customer: customer.cloned(), payer: payer.cloned(), kind }));
    }

    /// Stores a payer's sales, and adds their changes to the feed and to the sellers' totals.
    pub fn put_sales(
        &mut self,
        (customer, key): (&AccountId, &PayerKey),
        sales: &PayerSales,
        changes: Vec<SaleChange>,
        at: Timestamp,
    ) {
        self.sales.put_payer(key, sales);
        for own in changes {
            self.sales.add(&own.listing, own.change, self.feed.last + 1);
            self.tell(at, Some(customer), Some(&key.1), EventKind::Sale(own));
        }
    }

    /// Whether the restore at an instant is still to be noted here.
    pub fn lacks_restore(&self, at: Timestamp) -> bool {
        self.feed.lacks_restore(at) || self.feed.last == 0 && self.sales.has_incoming()
    }

    /// Notes a restore. Returns false if it is noted already.
    pub fn note_restore(&mut self, at: Timestamp, now: Timestamp) -> bool {
        let Some(from) = self.feed.note_restore(at, now) else { return false };
        self.tell(now, None, None, EventKind::FeedRestored { from });
        self.sales.note_restore(self.feed.last);
        true
    }

    pub fn entry(&self, id: &str) -> Result<&BankEntry, Refusal> {
        let missing = || {
            Refusal::new(
                Reason::NotFound,
                format!("there is no bank entry '{id:.40}'; the exception queue lists the unmatched ones"),
            )
            .with_next_step(NextStep::ListExceptions)
        };
        self.entries.get(&id.into()).ok_or_else(missing)
    }

    /// The entries whose money is not booked for anybody.
    pub fn unplaced(&self) -> impl Iterator<Item = &BankEntry> {
        self.entries.iter().map(|(_, entry)| entry).filter(|entry| entry.stage != EntryStage::Finished)
    }

    /// Records an entry; false where it is known. One that is too old to be known again is refused, and so is one whose
    /// id an entry of the statements `apart` has, or one of another amount.
    pub fn record_entry(&mut self, entry: &BankEntry, apart: &[u64], now: Timestamp) -> Result<bool, Refusal> {
        let (BankEntry { id, day, amount, currency, text, .. }, today) = (entry.clone(), Day::of(now));
        let oldest = today.plus(-MEMORY_DAYS);
        if let Some(known) = self.entries.get(&id) {
            return match (apart.contains(&known.statement), known.amount == amount) {
                (true, _) => Err(Refusal::new(
                    Reason::InUse,
                    format!("bank entry {id} was already imported from a different statement"),
                )),
                (_, false) => Err(Refusal::new(
                    Reason::VersionConflict,
                    format!("bank entry {id} was already imported with a different amount"),
                )),
                _ => Ok(false),
            };
        }
        if day < oldest || day > today.plus(1) || amount.0.saturating_abs() >= AMOUNT_LIMIT.0 {
            return Err(invalid(format!(
                "the bank entry dated {day} has a date or amount that is out of range; import only statements dated \
                 from {oldest} to today"
            )));
        }
        if self.entries.len().is_multiple_of(PART_ROWS / 16) {
            let is_kept = |own: &BankEntry| own.day >= oldest || own.stage != EntryStage::Finished;
            let kept = self.entries.iter().filter(|(_, own)| is_kept(own));
            self.entries = kept.map(|(id, own)| (id.clone(), own.clone())).collect();
        }
        self.entries.insert(id.clone(), BankEntry { placement: None, stage: EntryStage::Importing, ..entry.clone() });
        self.tell(now, None, None, EventKind::BankEntry { id, day, amount, currency, text });
        Ok(true)
    }

    /// Decides where an entry goes; false where there is nothing to book after that.
    pub fn place_entry(&mut self, id: &str, placement: Option<&Placement>, by_hand: bool) -> Result<bool, Refusal> {
        let entry = self.entry(id)?;
        let refuse = |step, what: &str| {
            Err(Refusal::new(Reason::InUse, format!("bank entry {id} {what}")).with_next_step(Some(step)))
        };
        match (&entry.placement, entry.stage) {
            (_, EntryStage::Undoing) => {
                return refuse(
                    NextStep::UndoBankMatch,
                    "is only partly unmatched, because an earlier undo did not finish; undo the match again",
                );
            }
            (_, EntryStage::Undone) if !by_hand => {
                return refuse(
                    NextStep::MatchBankEntry,
                    "was unmatched by hand, so it is not matched automatically; match it by hand",
                );
            }
            (known, stage) if known.as_ref() == placement => {
                return Ok(placement.is_some() && stage != EntryStage::Finished);
            }
            (Some(known), EntryStage::Finished) => {
                return refuse(
                    NextStep::UndoBankMatch,
                    &format!("is already matched to {known}; if that match is wrong, undo it first"),
                );
            }
            (Some(known), _) if placement.is_some() => {
                return refuse(
                    NextStep::MatchBankEntry,
                    &format!(
                        "is only partly matched to {known}; repeat the same \
                     match to finish it, then undo it if it is wrong"
                    ),
                );
            }
            _ => self.entries.insert(id.into(), BankEntry { placement: placement.cloned(), ..entry.clone() }),
        }
        Ok(true)
    }

    /// Ends the import of an entry without booking it; false where that has ended.
    pub fn leave_entry(&mut self, id: &str) -> Result<bool, Refusal> {
        let entry = self.entry(id)?;
        let is_importing = entry.stage == EntryStage::Importing;
        if is_importing {
            self.entries.insert(id.into(), BankEntry { stage: EntryStage::Open, ..entry.clone() });
        }
        Ok(is_importing)
    }

    /// Notes that an entry's money is booked; false where it was.
    pub fn finish_entry(&mut self, id: &str, now: Timestamp) -> Result<bool, Refusal> {
        let entry = self.entry(id)?.clone();
        if entry.placement.is_none() || matches!(entry.stage, EntryStage::Finished | EntryStage::Undoing) {
            return Ok(false);
        }
        self.tell_placement(&entry, false, now);
        self.entries.insert(id.into(), BankEntry { stage: EntryStage::Finished, ..entry });
        Ok(true)
    }

    /// Takes a step in undoing a placement; false where the entry is past it.
    pub fn undo_entry(&mut self, id: &str, of: &Placement, step: UndoStep, now: Timestamp) -> Result<bool, Refusal> {
        let mut entry = self.entry(id)?.clone();
        match (step, entry.stage) {
            _ if entry.placement.as_ref() != Some(of) => return Ok(false),
            (UndoStep::Begin, EntryStage::Importing | EntryStage::Open | EntryStage::Undone) => {
                let detail = format!(
                    "bank entry {id} is only partly matched to {of}; repeat the same match to finish it before you \
                     undo it"
                );
                return Err(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::MatchBankEntry));
            }

            // Its payers may have forgotten what they would have to take back.
            (UndoStep::Begin, EntryStage::Finished) if entry.day.plus(MEMORY_DAYS - 2) < Day::of(now) => {
                return Err(invalid(format!(
                    "bank entry {id} dated {} is too old to be unmatched; book a reversing transaction instead",
                    entry.day
                )));
            }
            (UndoStep::Begin, _) => entry.stage = EntryStage::Undoing,
            (UndoStep::Abort, EntryStage::Undoing) => entry.stage = EntryStage::Finished,
            (UndoStep::End, EntryStage::Undoing) => {
                self.tell_placement(&entry, true, now);
                (entry.placement, entry.stage) = (None, EntryStage::Undone);
            }
            _ => return Ok(false),
        }
        self.entries.insert(id.into(), entry);
        Ok(true)
    }

    /// Money that is no payer's enters the journal by this event, and leaves it the same way.
    fn tell_placement(&mut self, entry: &BankEntry, is_undone: bool, now: Timestamp) {
        if let Some(own @ (Placement::Provider | Placement::Other)) = &entry.placement {
            let (BankEntry { id, amount, currency, .. }, is_providers) = (entry.clone(), *own == Placement::Provider);
            self.tell(now, None, None, EventKind::BankEntryPlaced { id, amount, currency, is_providers, is_undone });
        }
    }

    /// Writes them in parts of bounded size. Equal books write equal bytes, and empty ones none.
    pub fn write(&self, sink: &mut dyn FnMut(Vec<u8>)) {
        fn in_parts<T>(mut rows: impl Iterator<Item = T>, mut put: impl FnMut(Vec<T>)) {
            let parts = std::iter::repeat_with(|| rows.by_ref().take(PART_ROWS).collect::<Vec<T>>());
            parts.take_while(|part| !part.is_empty()).for_each(&mut put);
        }
        let encode = |part: BooksPart| postcard::to_allocvec(&part).expect("a vector takes any number of bytes");
        in_parts(self.payers(None), |rows| {
            let mut part = encode(BooksPart::Payers);
            part.reserve(rows.iter().map(|(key, own)| key.1.as_str().len() + own.bytes.len() + 8).sum());
            for ((root, name), payer) in rows {
                part.number(*root);
                part.bytes(name.as_str().as_bytes());
                part.bytes(payer.bytes);
            }
            sink(part);
        });

        let mut put = |part| sink(encode(part));
        if self.feed != Feed::default() || self.terms_mark != 0 {
            let (feed, terms_mark, reviewed) = (self.feed.clone(), self.terms_mark, self.reviewed.clone());
            put(BooksPart::Head { feed, terms_mark, reviewed });
        }
        self.plain.iter().for_each(|items| put(BooksPart::Plain(items.clone())));
        in_parts(self.watches.iter().map(|(root, own)| (*root, own.clone())), |own| put(BooksPart::Watches(own)));
        in_parts(self.entries.iter().map(|(_, own)| own.clone()), |own| put(BooksPart::Entries(own)));
        in_parts(self.pages.iter().map(|(id, hash)| (*id, *hash)), |own| put(BooksPart::Pages(own)));
        in_parts(self.unpriced.iter().map(|(key, series)| (*key, *series)), |own| put(BooksPart::Unpriced(own)));
        in_parts(self.sales.rows(), |own| put(BooksPart::Sales(own)));
        if self.audit.last > 0 {
            put(BooksPart::Audit(self.audit.clone()));
        }
        if !self.failed_mail.all().is_empty() {
            put(BooksPart::FailedMail(self.failed_mail.clone()));
        }
        if self.revenue.read_to > 0 {
            put(BooksPart::Revenue(self.revenue.clone()));
        }
    }

    /// Reads such parts, of a slot with so many customers.
    pub fn read(parts: &[Vec<u8>], roots: usize) -> Result<SlotBooks, String> {
        let mut books = SlotBooks::default();
        for part in parts {
            let (part, rows) = postcard::take_from_bytes(part)
                .map_err(|error| format!("the slot's receivables data cannot be decoded: {error}"))?;
            match part {
                BooksPart::Head { feed, terms_mark, reviewed } => {
                    (books.feed, books.terms_mark, books.reviewed) = (feed, terms_mark, reviewed);
                }
                BooksPart::Payers => books.read_payers(Unpacker(rows))?,
                BooksPart::Plain(items) => Arc::make_mut(&mut books.plain).push(items),
                BooksPart::Watches(all) => {
                    all.into_iter().for_each(|(root, own)| books.put_watches(root, own.to_vec()))
                }
                BooksPart::Entries(all) => all.into_iter().for_each(|own| books.entries.insert(own.id.clone(), own)),
                BooksPart::Pages(all) => all.into_iter().for_each(|(id, hash)| books.pages.insert(id, hash)),
                BooksPart::Unpriced(all) => all.into_iter().for_each(|(key, own)| books.unpriced.insert(key, own)),
                BooksPart::FailedMail(own) => books.failed_mail = own,
                BooksPart::Audit(chain) => books.audit = chain,
                BooksPart::Revenue(own) => books.revenue = own,
                BooksPart::Sales(rows) => rows.into_iter().try_for_each(|row| books.sales.read_row(row))?,
            }
        }
        let plain = books.plain.iter().flat_map(|items| items.bills.iter().map(|bill| bill.0));
        let named = books.payers(None).map(|(key, _)| key.0).chain(books.watches.iter().map(|(root, _)| *root));
        let are_known =
            named.chain(plain).chain(books.unpriced.iter().map(|(key, _)| key.0)).all(|root| (root as usize) < roots);
        match are_known {
            true => Ok(books),
            false => Err("the slot's receivables data refers to a missing customer".to_owned()),
        }
    }

    fn read_payers(&mut self, mut rows: Unpacker<'_>) -> Result<(), String> {
        while !rows.is_empty() {
            let (root, name) = (rows.number()?, AccountId::new(rows.text()?).map_err(|why| why.to_string())?);
            let payer = PackedPayer::read(rows.bytes()?)
                .map_err(|error| format!("the ledger of payer '{name}' cannot be decoded: {error}"))?;
            self.put_payer((root, name), payer);
        }
        Ok(())
    }
}
