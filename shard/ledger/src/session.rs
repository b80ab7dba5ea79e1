//! One change of a payer's books. It works on a copy, so a refusal moves nothing. However the change came about,
//! [`Session::finish`] then matches free money, drops what may no longer leave, lets the step fall and tells what is
//! different: no action can forget one of these.

use std::collections::BTreeSet;
use std::mem::replace;

use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, MACHINE_VERSION, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::parties::payment_terms::PaymentTerms;

use crate::cash::payment::{Direction, Payment, PaymentState, Route};
use crate::cash::reference::Reference;
use crate::day::Day;
use crate::ledger::{Item, ItemKey, MEMORY_DAYS, PaymentId, Reversal, total};
use crate::notify::event::{EventKind, PaymentSummary};
use crate::payer::Payer;
use crate::storage::page::{PageId, StoredPayments};

/// No amount in the books reaches this, 10^20 of a currency, so that no sum of a payer overflows.
pub const AMOUNT_LIMIT: Money = Money(100_000_000_000_000_000_000 * Money::ONE.0);

/// An instant, as a payer's calendar has it.
#[derive(Clone, Copy, Debug)]
pub struct PayerClock {
    pub now: Timestamp,
    /// What the payer's time is ahead of UTC, in nanoseconds.
    pub shift: i64,
}

/// Everything around a payer that a change depends on.
#[derive(Clone, Copy)]
pub struct Surroundings<'a> {
    pub name: &'a AccountId,
    /// Its slot, and the number of its customer there.
    pub home: (Slot, u32),
    /// All terms of its catalogue, and that one's currency.
    pub terms: &'a [PaymentTerms],
    pub currency: Currency,
    pub clock: PayerClock,
    pub cluster: u128,
}

/// A bill as the books see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BookedBill {
    pub number: u64,
    pub cycle: CycleId,
    /// Below zero it is a credit document.
    pub payable: Money,
    pub currency: Currency,
    pub day: Day,
    pub due: Day,
    /// What it takes back, also where it charges more than that.
    pub reverses: Option<Reversal>,
}

/// A change that is under way.
pub struct Session<'a> {
    pub(crate) around: Surroundings<'a>,
    /// The machine version whose rules apply.
    pub(crate) machine: u32,
    pub(crate) today: Day,
    /// The day on which the money of this change really moved.
    pub(crate) value_date: Option<Day>,
    pub(crate) payer: Payer,
    pub(crate) events: Vec<EventKind>,
    /// The items that were owed when events last told of them: what was open, and what was written off.
    told: Vec<(ItemKey, Money, Money)>,
}

impl PayerClock {
    pub fn today(self) -> Day {
        Day::of(Timestamp(self.now.0.saturating_add(self.shift)))
    }

    pub(crate) fn in_a_day(self) -> Timestamp {
        Timestamp(self.now.0.saturating_add(DAY))
    }

    /// The instant at which a day of the payer begins. A change of summer time moves it by an hour at most.
    pub fn start_of(self, day: Day) -> Timestamp {
        Timestamp(day.start().0.saturating_sub(self.shift))
    }
}

pub(crate) fn invalid(detail: impl Into<String>) -> Refusal {
    Refusal::new(Reason::InvalidValue, detail)
}

impl<'a> Session<'a> {
    pub fn new(payer: Payer, around: Surroundings<'a>) -> Session<'a> {
        let owed = payer.ledger.items().iter().filter(|item| item.key.is_owed());
        let told = owed.map(|item| (item.key.clone(), item.rest, item.written_off)).collect();
        let (machine, today) = (MACHINE_VERSION, around.clock.today());
        Session { machine, today, value_date: None, around, payer, events: Vec::new(), told }
    }

    pub fn with_machine(self, machine: u32) -> Session<'a> {
        Session { machine, ..self }
    }

    /// The books as the change has left them so far.
    pub fn payer(&self) -> &Payer {
        &self.payer
    }

    pub(crate) fn terms(&self) -> &'a PaymentTerms {
        self.payer.terms_of(self.around.terms)
    }

    /// Books a bill, or below zero a credit document.
    pub fn book(&mut self, bill: BookedBill) {
        let BookedBill { number, cycle, payable, currency, day, due, .. } = bill;
        let item = |key, amount, due| Item { cycle: Some(cycle), ..Item::new(key, (amount, currency), day, due) };
        let reverses = match &bill.reverses {
            Some(Reversal::Cycles(earlier)) => Some(Reversal::Cycles(self.payer.note_set_off(cycle, earlier))),
            other => other.clone(),
        };
        if payable > Money::ZERO {
            self.add_owed(item(ItemKey::Bill(number), payable, due));
            self.carry_forward(currency, due);
        } else if payable < Money::ZERO {
            self.payer.ledger.add(Item { reverses, ..item(ItemKey::Credit(number), -payable, day) });
        }
        self.note_unbooked_bills();
        match bill.reverses {
            _ if payable >= Money::ZERO => self.use_advances(&bill),
            Some(Reversal::Bill(credited)) => self.note_credited(credited),
            _ => (),
        }
    }

    fn note_unbooked_bills(&mut self) {
        if supports(self.machine, Feature::UniversalLedger) {
            self.payer.extension.unbooked_bills = self.payer.count_unbooked_bills();
        }
    }

    /// Remembers a bill that its credit notes close without any payment, so that it never counts as paid.
    fn note_credited(&mut self, number: u64) {
        let (items, key) = (self.payer.ledger.items(), ItemKey::Bill(number));
        let Some(bill) = self.payer.ledger.get(&key) else { return };
        let notes = items.iter().filter(|item| item.reverses == Some(Reversal::Bill(number)));
        let has_payment = items.iter().flat_map(|item| &item.matches).any(|(paid, ..)| *paid == key);
        let is_credited = !has_payment && total(notes.map(|note| note.amount)) >= bill.amount;
        let credited = &mut self.payer.extension.credited_bills;
        if let Err(at) = credited.binary_search(&number)
            && is_credited
            && supports(self.machine, Feature::UniversalLedger)
        {
            credited.insert(at, number);
        }
    }

    pub(crate) fn add_owed(&mut self, item: Item) {
        let Err(at) = self.told.binary_search_by(|own| own.0.cmp(&item.key)) else { return };
        let key = item.key.clone();
        self.told.insert(at, (key.clone(), item.rest, Money::ZERO));
        self.payer.ledger.add(item);
        self.catch_up(&key);
    }

    /// Ends the change; answers the books as they are now, and what is to be told.
    pub fn finish(mut self) -> (Payer, Vec<EventKind>) {
        self.match_money();
        self.fall();
        self.forget();

        self.payer.queued = self.payer.queues(self.around.terms, self.around.clock, self.machine);
        (self.payer, self.events)
    }

    /// The same, and then what is old leaves for a page.
    pub fn finish_storing(mut self, page: PageId) -> ((Payer, Vec<EventKind>), Option<StoredPayments>) {
        self.note_unbooked_bills();
        let (Surroundings { terms, clock, .. }, machine, (mut payer, events)) =
            (self.around, self.machine, self.finish());
        let stored = payer.store(page, terms, clock.today());
        if stored.is_some() {
            payer.queued = payer.queues(terms, clock, machine);
        }
        ((payer, events), stored)
    }

    /// Lets free money settle what is open, and drops what may no longer leave. The order matters: a payback that is
    /// dropped frees money, and money that is matched may leave a collection without a reason.
    pub(crate) fn match_money(&mut self) {
        self.end_advances();
        self.end_checkout();
        self.drop_stale_paybacks();
        for currency in self.payer.ledger.currencies() {
            self.settle(currency);
        }
        self.tell_items();

        // A purchase and its payment end together, whichever of them ends first.
        self.drop_purchase();
        self.drop_stale_collections();
        self.drop_purchase();
    }

    /// Drops the planned payments that would not be planned now, the newest first. So whatever leaves is exactly what
    /// was planned.
    pub(crate) fn drop_planned(&mut self, direction: Direction, may_leave: impl Fn(&Self, &Payment) -> bool) {
        for at in (0..self.payer.payments.len()).rev() {
            let payment = &self.payer.payments[at];
            if payment.state == PaymentState::Planned && payment.direction == direction && !may_leave(self, payment) {
                self.set_state(at, PaymentState::Dropped);
            }
        }
    }

    /// Takes stored payments back in. They stay for some days, since whatever needed them may come again.
    pub(crate) fn recall(&mut self, pages: &[PageId], stored: &StoredPayments) {
        if !pages.is_empty() && self.payer.pages == pages {
            self.payer.recall(stored.clone());
            self.payer.recalled_on = Some(self.today);
        }
    }

    /// Adds a payment with the next id of the payer, and answers its position.
    pub(crate) fn add_payment(&mut self, direction: Direction, amount: (Money, Currency), day: Day) -> usize {
        let Surroundings { name, home, cluster, clock, .. } = self.around;
        self.payer.payment_count = self.payer.payment_count.wrapping_add(1);
        let id = PaymentId::new(home, cluster, name, self.payer.payment_count);
        self.payer.payments.push(Payment { changed_at: clock.now, ..Payment::new(id, direction, amount, day) });
        self.payer.payments.len() - 1
    }

    /// Adds a payment that has happened outside. Its id follows from its reference, so it is the same when it is booked
    /// again after a restore. Only an entry that was undone has several.
    pub(crate) fn add_booking(
        &mut self,
        direction: Direction,
        amount: (Money, Currency),
        by: (Route, &Reference),
    ) -> usize {
        let (Surroundings { name, home, .. }, (route, reference)) = (self.around, by);
        let earlier = self.payer.payments.iter().filter(|own| own.reference.as_ref() == Some(reference)).count();
        let at = self.add_payment(direction, amount, self.today);
        let payment = &mut self.payer.payments[at];
        payment.id = PaymentId::new(home, reference.hash().into(), name, earlier as u32);
        (payment.route, payment.reference) = (route, Some(reference.clone()));
        at
    }

    /// Takes a payment to a state. Receivers are not told of the moments in which a provider is being asked.
    pub(crate) fn set_state(&mut self, at: usize, state: PaymentState) {
        let payment = &mut self.payer.payments[at];
        (payment.state, payment.changed_at) = (state, self.around.clock.now);
        if !matches!(state, PaymentState::Sending | PaymentState::Unknown(_)) {
            self.events.push(EventKind::Payment(PaymentSummary::of(payment)));
        }
    }

    /// Books money that has come, and lets it settle the items that the payer names, or else the exact ones.
    pub(crate) fn take_money(&mut self, id: PaymentId, amount: (Money, Currency), named: &[ItemKey]) {
        let key = ItemKey::Payment(id);
        self.payer.ledger.add(Item::new(key.clone(), amount, self.today, self.today));
        let is_for_purchase =
            self.payer.is_advance(id) || self.payer.purchase.as_ref().is_some_and(|own| own.payment == Some(id));
        let first = if named.is_empty() && !is_for_purchase { self.exact(amount) } else { named.to_vec() };
        for undoes in [false, true] {
            self.payer.ledger.apply(&key, &first, amount.0, undoes);
        }
    }

    /// The one open item of that very amount, or else all that is due where it comes to that together.
    fn exact(&self, (amount, currency): (Money, Currency)) -> Vec<ItemKey> {
        let open = || self.payer.ledger.open(currency).filter(|item| !item.is_contested && self.terms().exact);
        let same: Vec<&Item> = open().filter(|item| item.rest == amount).collect();
        let due: Vec<&Item> = open().filter(|item| item.due <= self.today).collect();
        let found = match () {
            () if same.len() == 1 => same,
            () if total(due.iter().map(|item| item.rest)) == amount => due,
            () => Vec::new(),
        };
        found.into_iter().map(|item| item.key.clone()).collect()
    }

    /// Lets spare money settle what is open, the oldest due day first, and then undo write-offs. Items for which money
    /// has been asked already come last.
    pub(crate) fn settle(&mut self, currency: Currency) {
        let mut spare = self.payer.spare(currency);
        if spare.is_zero() {
            return;
        }

        // Money that is entered again after a restore has gone back already, so it can do nothing else.
        let gone = self.payer.ledger.open(currency).filter(|item| self.payer.lacks_credit(item));
        let gone: Vec<ItemKey> = gone.map(|item| item.key.clone()).collect();
        let sources = self.payer.sources(currency).filter(|_| !gone.is_empty());
        for source in sources.map(|item| item.key.clone()).collect::<Vec<ItemKey>>() {
            spare.0 -= self.payer.ledger.apply(&source, &gone, spare, false).0;
        }

        // A credit closes its own bills next, even if they are contested, written off or opened again later. So does
        // one that had gone back and has returned.
        let returned = self.payer.returned_paybacks(currency);
        let ledger = &mut self.payer.ledger;
        let credits = ledger.items().iter().filter(|item| item.currency == currency && !item.rest.is_zero());
        let credits = credits.filter(|item| matches!(item.key, ItemKey::Credit(_)));
        for (key, bills) in
            credits.map(|item| (item.key.clone(), ledger.bills_of(item))).chain(returned).collect::<Vec<_>>()
        {
            for undoes in [false, true] {
                spare.0 -= ledger.apply(&key, &bills, spare, undoes).0;
            }
        }

        let has_left = self.payer.covered_by(PaymentState::has_left);
        let sorted = |mut items: Vec<&Item>| {
            items.sort_by_key(|item| (has_left.binary_search(&item.key).is_ok(), item.due));
            items.into_iter().map(|item| item.key.clone()).collect::<Vec<ItemKey>>()
        };
        let (payer, all) = (&self.payer, self.payer.ledger.items().iter().filter(|item| item.currency == currency));
        let sources = sorted(payer.sources(currency).collect());
        let open = payer.ledger.open(currency).filter(|item| !item.is_contested);
        let (open, written_off) =
            (sorted(open.collect()), sorted(all.filter(|item| !item.written_off.is_zero()).collect()));

        for (owed, undoes) in [(open, false), (written_off, true)] {
            let mut owed = &owed[..];
            for source in &sources {
                spare.0 -= self.payer.ledger.apply(source, owed, spare, undoes).0;
                let is_done = |item: &Item| if undoes { item.written_off.is_zero() } else { item.rest.is_zero() };
                owed = &owed[owed.iter().take_while(|key| self.payer.ledger.get(key).is_some_and(is_done)).count()..];
            }
        }
        self.make_up_shortfalls(&sources, (spare, currency));
    }

    /// Tells of every item that was written off, settled or opened since it was last told of.
    fn tell_items(&mut self) {
        for (key, rest, written_off) in &mut self.told {
            let item = self.payer.ledger.get(key).expect("an item that is owed leaves only after it was told of");
            let (rest, written_off) = (replace(rest, item.rest), replace(written_off, item.written_off));
            let (currency, amount) = (item.currency, Money(item.written_off.0 - written_off.0));
            if !amount.is_zero() {
                self.events.push(EventKind::WriteOff { item: key.clone(), amount, currency, is_charge: false });
            }
            match (rest.is_zero(), item.rest.is_zero()) {
                _ if matches!(key, ItemKey::Payback(_)) && item.rest.is_zero() => (),
                (false, true) => {
                    let is_written_off = !item.written_off.is_zero();
                    self.events.push(EventKind::BillSettled { item: key.clone(), is_written_off });
                }
                (true, false) => {
                    self.events.push(EventKind::BillOpened { item: key.clone(), open: item.rest, currency })
                }
                (false, false) if rest != item.rest => {
                    self.events.push(EventKind::BillChanged { item: key.clone(), open: item.rest, currency })
                }
                _ => (),
            }
        }
    }

    /// Forgets holds that have ended, and payments and items that nothing can change any more.
    fn forget(&mut self) {
        let (today, before) = (self.today, self.today.plus(-MEMORY_DAYS));
        let ended = self.payer.holds.extract_if(.., |hold| hold.until <= today);
        self.events.extend(ended.map(|hold| EventKind::Hold { name: hold.name, until: None }));

        let Payer { ledger, payments, pages, .. } = &mut self.payer;
        pages.retain(|page| page.ends_on() > today);
        let is_over =
            |own: &Payment| Day::of(own.changed_at) < before && own.has_ended() && ledger.free_of(own.id).is_zero();
        if payments.iter().any(is_over) {
            // A payment and its paybacks leave together: a payback needs its source, and what went back of a payment
            // counts for as long as more could.
            let source = |own: &Payment| own.of.unwrap_or(own.id);
            let staying: BTreeSet<PaymentId> = payments.iter().filter(|own| !is_over(own)).map(source).collect();
            payments.retain(|own| staying.contains(&source(own)));
        }
        ledger.forget(before, payments.iter().map(|own| own.id));
    }
}
