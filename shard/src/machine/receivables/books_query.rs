//! What the books of a shard need from its leader now, and what readers ask of them. Nothing here changes anything.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::cash::payment::{Direction, Payment, PaymentState};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{PaymentId, total};
use reckoner_ledger::notify::feed::Feed;
use reckoner_ledger::notify::watch::{NEWCOMER, Watch, WatchRule};
use reckoner_ledger::payer::{PackedPayer, Payer, Queue};
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_ledger::storage::slot_books::SlotBooks;
use reckoner_rating::body::bill::BillBody;

use super::bookkeeping::{Bookkeeper, check_payer, payment_days_in};
use super::sellers::TotalsDue;
use crate::machine::query::View;
use crate::machine::state::{Blobs, SlotData, State};

/// With so many customers waiting for their bills, background work yields to the close.
const LARGE_CLOSE: u32 = 256;

/// Payers that a leader is told to recall at once.
const RECALLS_MAX: usize = 256;

/// What a leader has to do for the books.
#[derive(Debug, Default)]
pub struct BooksDue {
    /// Slots for which a look has something to do.
    pub looks: Vec<Slot>,
    /// Slots whose feeds have not told of the last restore.
    pub restores: Vec<Slot>,
    pub errands: Vec<Errand>,
    /// Payers whose stored payments are to come back, those of one slot together.
    pub recalls: Vec<(Slot, PayerKey)>,
    /// Lanes with events to deliver: the slot, the endpoint, and the feed as it is now.
    pub lanes: Vec<(Slot, u64, Feed)>,
    pub watched: Vec<WatchedSlot>,
    /// Slots with failed emails that are to be tried again.
    pub mail_retries: Vec<Slot>,
    pub totals: TotalsDue,
}

/// A payment that is to be sent to the provider, or asked about.
#[derive(Clone, Debug)]
pub struct Errand {
    pub customer: AccountId,
    pub payer: AccountId,
    pub payment: Payment,
    /// Of a cash refund: the provider's id for the payment that it refunds.
    pub source_provider_id: Option<Box<str>>,
}

/// A slot in which something is watched.
#[derive(Clone, Copy, Debug)]
pub struct WatchedSlot {
    pub slot: Slot,
    /// Another whenever the slot was written to, on this replica.
    pub writes: u64,
    pub has_limits: bool,
}

/// What a leader wants to know of the books.
#[derive(Clone, Debug, Default)]
pub struct BooksQuestion {
    /// So many errands at most.
    pub errands: usize,
    /// Payments whose errands are being run already.
    pub running: BTreeSet<PaymentId>,
    /// When the cluster was last restored.
    pub restored_at: Option<Timestamp>,
    /// Each with its id, the time of its last change, and how many of its lanes are wanted.
    pub endpoints: Vec<(u64, Timestamp, usize)>,
    /// Lanes that are being served already.
    pub busy: Vec<(Slot, u64)>,
    /// The slot with which the search begins, so that none waits behind others for ever.
    pub first: u16,
    /// Whether the sellers' totals are wanted, and if so, whether those that were rejected are too.
    pub totals: Option<bool>,
}

/// A payer's books with what is needed to read them.
#[derive(Clone, Debug)]
pub struct PayerBooks {
    pub customer: AccountId,
    pub name: AccountId,
    pub payer: Payer,
    /// The version whose terms hold.
    pub catalogue: Arc<Catalogue>,
    pub today: Day,
}

/// A customer of which something is watched.
#[derive(Clone, Debug)]
pub struct WatchedCustomer {
    pub root: AccountId,
    pub watches: Vec<Watch>,
    /// While it is young: what a cycle may cost it.
    pub may_owe: Option<Money>,
}

impl State {
    /// What is due at a time. Slots that leave are left to their next owner.
    pub fn books_due(&self, now: Timestamp, asked: &BooksQuestion) -> BooksDue {
        let keeper =
            Bookkeeper { catalogues: &self.catalogues, blobs: &self.compiled, now, cluster: 0, machine: self.machine };
        let has_newcomers = self.compiled.values().flat_map(|own| &own.terms).any(|own| own.newcomer.is_some());
        let (later, earlier) = self.slots.split_at(usize::from(asked.first) % self.slots.len());
        let (mut due, mut endpoints) = (BooksDue::default(), asked.endpoints.clone());
        for live in earlier.iter().chain(later).flatten() {
            let (data, slot, books) = (&live.data, live.data.slot, &live.data.books);
            if self.migrations.leaving.contains_key(&slot.0) {
                continue;
            }
            due.looks.extend(keeper.is_look_due(data).then_some(slot));
            let is_untold = asked.restored_at.is_some_and(|at| books.lacks_restore(at));
            due.restores.extend(is_untold.then_some(slot));

            let recalls = books.queued(Queue::Recall, now).filter(|key| data.roots[key.0].check_not_halted().is_ok());
            due.recalls.extend(recalls.take(RECALLS_MAX - due.recalls.len()).map(|key| (slot, key.clone())));

            let payers = books.queued(Queue::Errand, now).filter(|key| data.roots[key.0].check_not_halted().is_ok());
            let errands = payers.flat_map(|key| {
                let payer = books.payer(key).map(PackedPayer::unpack).unwrap_or_default();
                let is_due =
                    |own: &&Payment| own.errand_at().is_some_and(|at| at <= now) && !asked.running.contains(&own.id);
                let errand = |own: &Payment| Errand {
                    customer: data.roots[key.0].name().clone(),
                    payer: key.1.clone(),
                    payment: own.clone(),
                    source_provider_id: own.of.and_then(|id| payer.payment(id)?.provider_id.clone()),
                };
                payer.payments.iter().filter(is_due).map(errand).collect::<Vec<Errand>>()
            });
            due.errands.extend(errands.take(asked.errands - due.errands.len()));
            asked.totals.into_iter().for_each(|with_rejected| due.totals.add(data, with_rejected));
            due.mail_retries.extend(books.failed_mail.is_due(now).then_some(slot));

            for (id, changed_at, room) in &mut endpoints {
                if *room > 0
                    && !is_untold
                    && books.feed.is_due(*id, *changed_at, now)
                    && !asked.busy.contains(&(slot, *id))
                {
                    *room -= 1;
                    due.lanes.push((slot, *id, books.feed.clone()));
                }
            }

            if has_newcomers || !books.watches.is_empty() {
                due.watched.push(WatchedSlot { slot, writes: live.writes, has_limits: books.limits > 0 });
            }
        }
        due
    }

    /// The books of all slots. Unlike a view, this does not make the next usage copy its counters.
    pub fn books_of_slots(&self) -> Vec<Arc<SlotBooks>> {
        self.slots.iter().flatten().map(|live| live.data.books.clone()).collect()
    }

    /// The slots whose revenue totals are behind their feeds. None during a large close.
    pub fn slots_with_new_events(&self) -> Vec<Slot> {
        let all = || self.slots.iter().flatten().map(|live| &live.data);
        let is_closing = all().map(|data| data.roots.standings().closing).sum::<u32>() >= LARGE_CLOSE;
        all()
            .filter(|data| !is_closing && data.books.revenue.read_to < data.books.feed.last)
            .map(|data| data.slot)
            .collect()
    }

    /// The same slots as they are now, without those that have left.
    pub fn watched_again(&self, slots: &[WatchedSlot]) -> Vec<WatchedSlot> {
        let staying = slots.iter().filter(|own| !self.migrations.leaving.contains_key(&own.slot.0));
        let again = |own: &WatchedSlot| {
            Some(WatchedSlot { writes: self.slots[usize::from(own.slot.0)].as_ref()?.writes, ..*own })
        };
        staying.filter_map(again).collect()
    }
}

impl View {
    /// The books of one payer of a customer, or of all that have any or pay for the customer itself.
    pub fn payers(
        &self,
        root: &AccountId,
        payer: Option<&AccountId>,
        (blobs, now): (&dyn Blobs, Timestamp),
    ) -> Result<Vec<PayerBooks>, Refusal> {
        let data = self.slot_of_root(root)?;
        let number = data.root_number(root)?;
        let mut keys: Vec<PayerKey> = match payer {
            Some(payer) => vec![(number, payer.clone())],
            None => data.books.payers_of(number).map(|(key, _)| key.clone()).collect(),
        };
        keys.iter().try_for_each(|key| check_payer(data, key))?;
        let own = (number, root.clone());
        if payer.is_none()
            && let (Err(at), Ok(())) = (keys.binary_search(&own), check_payer(data, &own))
        {
            keys.insert(at, own);
        }
        keys.iter().map(|key| self.payer_books(data, key, (blobs, now))).collect()
    }

    /// The books of a payer of a slot.
    pub fn payer_books(
        &self,
        data: &SlotData,
        key: &PayerKey,
        (blobs, now): (&dyn Blobs, Timestamp),
    ) -> Result<PayerBooks, Refusal> {
        let keeper = Bookkeeper {
            catalogues: &self.catalogues,
            blobs,
            now: now.max(self.stamp),
            cluster: 0,
            machine: self.machine,
        };
        let missing =
            || Refusal::new(Reason::ResourceExhausted, "this node has not received the catalogue yet; try again");
        let (root, catalogue) = (&data.roots[key.0], keeper.catalogue(data, key.0).ok_or_else(missing)?);
        let known = data.books.payer(key).map(PackedPayer::unpack);
        let payer = known.unwrap_or_else(|| keeper.session(data, key, &catalogue).finish().0);
        let (customer, today) = (root.name().clone(), keeper.clock(root).today());
        Ok(PayerBooks { customer, name: key.1.clone(), payer, catalogue, today })
    }

    /// The due date that an issued bill prints. `None` if this node lacks its catalogue.
    pub fn due_day(&self, body: &BillBody, issued_at: Timestamp, blobs: &dyn Blobs) -> Option<Day> {
        let (contracts, hash) = (self.contracts(&body.root).ok()?, body.contract.as_ref().map(|own| own.hash));
        // An archived amendment has the payment terms of the one that replaced it.
        let amended = || contracts.iter().rfind(|version| version.is_amendment && version.effective <= body.cycle);
        let own = contracts
            .iter()
            .find(|own| Some(own.hash) == hash)
            .or_else(amended)
            .and_then(|own| payment_days_in(own, &body.payer));
        let days = own.or_else(|| Some(blobs.catalogue(&body.catalogue.hash)?.payment_days))?;
        Some(Day::of(self.root(&body.root).ok()?.calendar().local(issued_at)).plus(days as i32))
    }

    /// The watches of a customer, by name.
    pub fn watches(&self, root: &AccountId) -> Result<Vec<Watch>, Refusal> {
        let data = self.slot_of_root(root)?;
        Ok(data.books.watches.get(&data.root_number(root)?).map(|own| own.to_vec()).unwrap_or_default())
    }

    /// The customers of a slot that have watches; with `blobs` also those that their terms watch as newcomers.
    pub fn watched(&self, slot: Slot, blobs: Option<&dyn Blobs>, now: Timestamp) -> Vec<WatchedCustomer> {
        let Some(data) = self.slot(slot) else { return Vec::new() };
        let may_owe = |number: u32| {
            let keeper =
                Bookkeeper { catalogues: &self.catalogues, blobs: blobs?, now, cluster: 0, machine: self.machine };
            let rule = keeper.catalogue(data, number)?.terms.first()?.newcomer?;
            let is_young = now.0.saturating_sub(data.roots[number].since().0) < i64::from(rule.within.0) * DAY;
            let payments = data.books.payers_of(number).flat_map(|(_, payer)| payer.unpack().payments);
            let paid = payments.filter(|own| (own.direction, own.state) == (Direction::In, PaymentState::Received));
            is_young.then(|| Money(rule.may_owe.0.saturating_add(total(paid.map(|own| own.amount)).0)))
        };

        // Most customers are too old for any version of the terms.
        let versions = data.catalogues.iter().filter_map(|name| self.catalogues.get(name)).flatten();
        let longest =
            versions.filter_map(|own| Some(blobs?.catalogue(&own.hash)?.terms.first()?.newcomer?.within.0)).max();
        let may_be_young = |days: u16| {
            let since = Timestamp(now.0.saturating_sub(i64::from(days) * DAY));
            (0..data.roots.len() as u32)
                .filter(move |number| !data.roots[*number].is_deleted() && data.roots[*number].since() > since)
        };
        let with_watches = data.books.watches.iter().map(|(number, _)| *number);
        let numbers: BTreeSet<u32> = with_watches.chain(longest.into_iter().flat_map(may_be_young)).collect();
        let watched = |number: u32| {
            let mut watches = data.books.watches.get(&number).map(|own| own.to_vec()).unwrap_or_default();
            let may_owe = may_owe(number);
            if may_owe.is_some() && !watches.iter().any(|own| &*own.name == NEWCOMER) {
                watches.push(Watch::new(NEWCOMER, WatchRule::Newcomer));
            }
            let root = || data.roots[number].name().clone();
            (!watches.is_empty()).then(|| WatchedCustomer { root: root(), watches, may_owe })
        };
        numbers.into_iter().filter_map(watched).collect()
    }
}
