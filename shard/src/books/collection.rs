//! What follows from the time: payments are planned, and steps rise. Nothing is scheduled, so nothing goes stale: each
//! answer is computed from the books as they are.

use super::day::Day;
use super::event::EventKind;
use super::instrument::{Instrument, InstrumentState, Means};
use super::ledger::{Item, ItemKey, PaymentId, total};
use super::payer::Payer;
use super::payment::{Direction, Dispute, InstrumentCopy, Payment, PaymentState, RefusalClass, Route, UNDER_WAY_MAX};
use super::reference::Reference;
use super::session::Session;
use crate::base::id::Currency;
use crate::base::money::Money;
use crate::base::payment_terms::{CollectionStep, FreeMoney, PaymentTerms};

/// Items of one payment, so that its events stay below 20 kB.
pub(super) const COVERS_MAX: usize = 100;

/// Refusals of one instrument that card schemes allow in so many days: Mastercard's of a day, Visa's of a month. A
/// payment that was lost counts for the day alone, so that a provider that loses everything gets no flood.
const REFUSAL_CAPS: [(usize, i32, bool); 2] = [(10, 1, true), (20, 30, false)];

/// An item with the day on which a payment for it is planned, and the day on which that is collected.
pub(super) struct Collection<'p> {
    pub item: &'p Item,
    pub plan_on: Day,
    pub day: Day,
}

impl Payer {
    /// The first instrument that can collect in a currency. One that was refused last time comes after the others.
    pub(super) fn collector(&self, currency: Currency, today: Day) -> Option<&Instrument> {
        let usable = self.instruments.iter().filter(|own| own.can_collect(currency, today));
        usable.min_by_key(|own| (own.not_before > today, own.state == InstrumentState::Weak))
    }

    /// The first day from today on on which an instrument may be tried.
    pub(super) fn allowed_on(&self, instrument: &Instrument, today: Day) -> Day {
        let after_cap = |(most, days, counts_lost): (usize, i32, bool)| {
            let counts = |class: RefusalClass| counts_lost || class != RefusalClass::Lost;
            let refused = self.payments.iter().rev().filter(|own| {
                own.state == PaymentState::Refused
                    && own.instrument.as_ref().is_some_and(|(_, means)| *means == instrument.means)
                    && own.failure.as_ref().is_some_and(|(class, _)| counts(*class))
            });
            refused.map(|own| own.day.plus(days)).nth(most - 1)
        };
        REFUSAL_CAPS.into_iter().filter_map(after_cap).fold(today.max(instrument.not_before), Ord::max)
    }

    /// What the terms will collect in a currency if nothing else happens.
    pub(super) fn collections(&self, terms: &PaymentTerms, currency: Currency, today: Day) -> Vec<Collection<'_>> {
        let Some(instrument) = self.collector(currency, today).filter(|_| terms.collect) else { return Vec::new() };
        let earliest = self.allowed_on(instrument, today).max(self.held_until(today).unwrap_or(today));
        let under_way = self.under_way();
        let items = self.ledger.open(currency).filter(|own| !own.is_contested);
        let items = items.filter(|own| under_way.binary_search(&own.key).is_err());
        let collection = |item| {
            let day = collection_day(item, item.next_try?.max(earliest), &instrument.means, terms, today);

            // A debit is planned early enough for a bank file of any banking day to take it.
            let is_debit = Route::of(&instrument.means) == Route::Bank;
            let plan_on = if is_debit { day.banking_before().banking_before().max(earliest) } else { day };
            Some(Collection { item, plan_on, day })
        };
        items.filter_map(collection).collect()
    }

    /// The day on which money is next collected in a currency.
    pub fn next_payment_on(&self, terms: &PaymentTerms, currency: Currency, today: Day) -> Option<Day> {
        let is_next = |own: &&Payment| own.direction == Direction::In && own.currency == currency;
        let planned = self.payments.iter().filter(is_next).filter(|own| own.state.is_under_way()).map(|own| own.day);
        planned.chain(self.collections(terms, currency, today).iter().map(|own| own.day)).min()
    }

    /// The step that follows, and its day. Items that are under way lead to none.
    pub fn next_step<'t>(&self, terms: &'t PaymentTerms, today: Day) -> Option<(&'t CollectionStep, Day)> {
        let step = terms.steps.get(self.steps.len())?;
        let after_last = self.steps.last().map(|(_, told)| told.plus(step.least.0));
        let day = self.reached_on(step, terms, &self.under_way())?;
        Some((step, [after_last, self.held_until(today)].into_iter().flatten().fold(day, Ord::max)))
    }

    /// The first day on which an item is as old as a step asks, and enough is overdue in its currency.
    fn reached_on(&self, step: &CollectionStep, terms: &PaymentTerms, ignored: &[ItemKey]) -> Option<Day> {
        let in_currency = |currency| {
            let items = self.ledger.open(currency).filter(|own| !own.is_contested);
            let items = items.filter(|own| ignored.binary_search(&own.key).is_err());
            let mut items: Vec<(Day, Money)> = items.map(|own| (own.due, own.rest)).collect();
            items.sort_unstable();
            let mut overdue = 0;
            let (enough, _) = items.iter().find(|(_, rest)| {
                overdue += rest.0;
                overdue >= terms.ignore_below.0
            })?;
            Some(items[0].0.plus(step.after.0).max(enough.plus(1)))
        };
        self.ledger.currencies().into_iter().filter_map(in_currency).min()
    }

    /// The paybacks that count against their sources: those under way, and those that have arrived.
    fn paybacks(&self) -> impl Iterator<Item = &Payment> {
        let has_gone = |own: &&Payment| own.state.is_under_way() || own.state == PaymentState::Received;
        self.payments.iter().filter(|own| own.of.is_some()).filter(has_gone)
    }

    fn paid_back_of(&self, source: PaymentId) -> Money {
        total(self.paybacks().filter(|own| own.of == Some(source)).map(|own| own.amount))
    }

    /// How much of each payment can still go back, and how: those with free money first, then those whose bills a free
    /// credit is about, then the newest.
    fn returnable(&self, currency: Currency) -> Vec<(&Payment, Money, InstrumentCopy)> {
        let way_back = self.ways_back(currency);
        let gone: Vec<&Payment> = self.paybacks().collect();

        let received = self.payments.iter().rev().filter(|own| own.state == PaymentState::Received);
        let received = received.filter(|own| own.direction == Direction::In && own.currency == currency);
        let received = received.filter(|own| own.dispute != Some(Dispute::Asked) && !self.is_advance(own.id));
        let rest = |payment: &Payment| {
            let gone = total(gone.iter().filter(|own| own.of == Some(payment.id)).map(|own| own.amount));
            Some(Money(payment.amount.0 - gone.0)).filter(|rest| rest.0 > 0)
        };
        let all = received.filter_map(|own| Some((own, rest(own)?, way_back(own)?)));
        let mut all: Vec<_> = all.collect();
        let mut credited: Vec<ItemKey> = self.free_credits(currency).flat_map(|(_, bills)| bills).collect();
        credited.sort();
        let order = |id| (self.ledger.free_of(id).is_zero(), self.ledger.paid_by(id, &credited).is_zero());
        all.sort_by_cached_key(|(own, ..)| order(own.id));
        all
    }

    /// What is free of each credit document, and the bills that it is about, in order.
    fn free_credits(&self, currency: Currency) -> impl Iterator<Item = (Money, Vec<ItemKey>)> {
        let credits = self.ledger.items().iter().filter(|item| matches!(item.key, ItemKey::Credit(_)));
        let free = credits.filter(move |item| item.currency == currency && !item.rest.is_zero());
        free.map(|item| (item.rest, self.ledger.bills_of(item)))
    }

    /// Says how a payment's money goes back: the way it came, or else to the payer's account.
    fn ways_back(&self, currency: Currency) -> impl Fn(&Payment) -> Option<InstrumentCopy> {
        // Whoever adds a closed account again says that it is open.
        let alive = || self.instruments.iter().filter(|own| own.state != InstrumentState::Dead);
        let closed = self.payments.iter().filter_map(Payment::closed_account);
        let closed: Vec<&Means> = closed.filter(|own| !alive().any(|new| new.means.is_of_same_account(own))).collect();
        let account = self.account_for(currency).map(|own| (own.name.clone(), own.means.clone()));
        move |source| {
            let is_open = |own: &InstrumentCopy| !closed.iter().any(|closed| closed.is_of_same_account(&own.1));
            source.instrument.clone().filter(is_open).or_else(|| account.clone())
        }
    }

    /// Where money goes back that came by no instrument, or from an account that is closed.
    pub(super) fn account_for(&self, currency: Currency) -> Option<&Instrument> {
        let is_account = |own: &&Instrument| Route::of(&own.means) == Route::Bank && own.state != InstrumentState::Dead;
        self.instruments.iter().find(is_account).filter(|_| currency.as_str() == "EUR")
    }

    /// The spare money that can go back in so many payments. What a payment has brought too much, or has paid of a
    /// bill that is credited, goes its own way or none: a transfer that left by a card would launder money.
    pub(super) fn may_go_back(&self, currency: Currency, payments: usize) -> Money {
        let way_back = self.ways_back(currency);
        let has_no_way = |own: &&Payment| own.dispute == Some(Dispute::Asked) || way_back(own).is_none();
        let received = self.payments.iter().filter(|own| own.direction == Direction::In && own.currency == currency);
        let received = received.filter(|own| !self.is_advance(own.id));
        let (without_way, with_way): (Vec<&Payment>, Vec<&Payment>) = received.partition(has_no_way);
        let of_credit = |(free, bills): (Money, Vec<ItemKey>)| {
            let paid = |by: &[&Payment]| total(by.iter().map(|own| self.ledger.paid_by(own.id, &bills)));
            Money((free.0 - paid(&with_way).0).max(0)).min(paid(&without_way))
        };
        let too_much = without_way.iter().map(|own| self.ledger.free_of(own.id));
        let stranded = total(too_much.chain(self.free_credits(currency).map(of_credit)));
        let ways = total(self.returnable(currency).iter().take(payments).map(|own| own.1));
        Money((self.spare(currency).0 - stranded.0).max(0)).min(ways)
    }

    pub(super) fn last_payback(&self, currency: Currency) -> Option<&Payment> {
        self.payments.iter().rfind(|own| own.direction == Direction::Out && own.currency == currency)
    }

    /// Whether the last money that should go back in a currency did not arrive.
    pub(super) fn has_failed_payback(&self, currency: Currency) -> bool {
        self.last_payback(currency).is_some_and(|own| own.failure.is_some())
    }

    /// What the terms pay back now by themselves. After a failure that is left to a person.
    pub(super) fn payback_due(&self, terms: &PaymentTerms, currency: Currency, today: Day) -> Money {
        let is_due = terms.credit == FreeMoney::PayBack
            && self.pages.is_empty()
            && self.held_until(today).is_none()
            && self.for_lost_items().next().is_none()
            && !self.payments.iter().any(|own| self.may_be_booked_twice(own));
        match is_due && !self.has_failed_payback(currency) {
            true => self.may_go_back(currency, usize::MAX),
            false => Money::ZERO,
        }
    }

    /// Payments whose money is free because a restore has lost what they were for.
    pub(super) fn for_lost_items(&self) -> impl Iterator<Item = (&Payment, &ItemKey)> {
        let taken_in = self.payments.iter().filter(|own| own.is_taken_in && !self.ledger.free_of(own.id).is_zero());
        taken_in.filter_map(|own| Some((own, own.covers.iter().find(|key| self.ledger.get(key).is_none())?)))
    }

    pub(super) fn room_for_payments(&self) -> usize {
        UNDER_WAY_MAX.saturating_sub(self.payments.iter().filter(|own| own.state.is_under_way()).count())
    }
}

/// The day on which an item can be collected, from `wanted` on. A debit needs its notice, a banking day, and its file
/// at the bank a banking day before.
pub(super) fn collection_day(item: &Item, wanted: Day, means: &Means, terms: &PaymentTerms, today: Day) -> Day {
    match means {
        Means::Card { .. } => wanted,
        Means::Account(_) => wanted.max(item.booked.plus(terms.notice.0)).max(today.banking().plus(1)).banking(),
    }
}

/// What a payment asks of an item. Only one on request, which has a reference, takes what was written off.
fn asked_for(reference: Option<&Reference>) -> fn(&Item) -> Money {
    if reference.is_some() { Item::unpaid } else { |item| item.rest }
}

impl Session<'_> {
    /// Does what has come due.
    pub fn look(&mut self) {
        let (terms, today) = (self.terms(), self.today);
        self.end_advances();
        for currency in self.payer.ledger.currencies() {
            self.settle(currency);
            let due = self.payer.collections(terms, currency, today).into_iter().filter(|own| own.plan_on <= today);
            let mut due: Vec<(Day, ItemKey)> = due.map(|own| (own.day, own.item.key.clone())).collect();
            due.sort();
            let size = if terms.bundle { COVERS_MAX } else { 1 };
            let payments = due.chunk_by(|one, next| one.0 == next.0).flat_map(|of_day| of_day.chunks(size));
            for items in payments.take(self.payer.room_for_payments()) {
                self.plan_collection(currency, items[0].0, items.iter().map(|own| own.1.clone()).collect(), None);
            }
            self.plan_paybacks((self.payer.payback_due(terms, currency, today), currency), None);
        }

        self.fall();
        if self.payer.next_step(terms, today).is_some_and(|(step, day)| day <= today && !step.by_hand) {
            self.rise();
        }
    }

    /// Plans a payment of what is open of some items, which are in order.
    pub(super) fn plan_collection(
        &mut self,
        currency: Currency,
        day: Day,
        covers: Vec<ItemKey>,
        by: Option<&Reference>,
    ) {
        let Some(instrument) = self.payer.collector(currency, self.today) else { return };
        let (route, instrument) = (Route::of(&instrument.means), (instrument.name.clone(), instrument.means.clone()));
        let amount = total(covers.iter().filter_map(|key| self.payer.ledger.get(key)).map(asked_for(by)));
        let at = self.add_payment(Direction::In, (amount, currency), day);
        let payment = &mut self.payer.payments[at];
        (payment.route, payment.instrument) = (route, Some(instrument));
        (payment.covers, payment.reference) = (covers, by.cloned());
        self.set_state(at, PaymentState::Planned);
    }

    /// Plans that an amount goes back, in as many payments as it came by.
    pub(super) fn plan_paybacks(&mut self, (mut amount, currency): (Money, Currency), by: Option<&Reference>) {
        if amount.is_zero() {
            return;
        }
        let payer = &self.payer;
        let unpromised = |id| {
            let promised = payer.payments.iter().filter(|own| own.of == Some(id) && own.state.is_under_way());
            Money((payer.ledger.free_of(id).0 - total(promised.map(|own| own.amount)).0).max(0))
        };
        let sources = payer.returnable(currency).into_iter().take(payer.room_for_payments());
        let mut parts: Vec<_> = sources.map(|(own, rest, means)| (own.id, Money::ZERO, rest, means)).collect();

        // Each payment takes its own free money back first, and then what refunds have freed.
        for is_own in [true, false] {
            for (of, part, rest, _) in &mut parts {
                let more = Money(rest.0 - part.0).min(if is_own { unpromised(*of).min(amount) } else { amount });
                (part.0, amount.0) = (part.0 + more.0, amount.0 - more.0);
            }
        }
        for (of, part, _, instrument) in parts.into_iter().filter(|own| !own.1.is_zero()) {
            let at = self.add_payment(Direction::Out, (part, currency), self.today);
            let payment = &mut self.payer.payments[at];
            (payment.route, payment.instrument) = (Route::of(&instrument.1), Some(instrument));
            (payment.of, payment.reference) = (Some(of), by.cloned());
            self.set_state(at, PaymentState::Planned);
        }
    }

    /// Drops planned payments that would not be planned now. So whatever leaves is exactly what was planned.
    pub(super) fn drop_stale(&mut self, direction: Direction) {
        for at in (0..self.payer.payments.len()).rev() {
            let payment = &self.payer.payments[at];
            if payment.state == PaymentState::Planned && payment.direction == direction && !self.may_leave(payment) {
                self.set_state(at, PaymentState::Dropped);
            }
        }
    }

    fn may_leave(&self, payment: &Payment) -> bool {
        let (payer, currency) = (&self.payer, payment.currency);
        let is_automatic = payment.reference.is_none();
        if (is_automatic || payment.direction == Direction::Out) && payer.held_until(self.today).is_some() {
            return false;
        }
        if payment.direction == Direction::Out {
            let source = payment.of.and_then(|id| payer.payment(id));
            let is_there = |own: &Payment| own.state == PaymentState::Received && own.dispute != Some(Dispute::Asked);

            // A payback that counted as refused may have arrived after all.
            let is_enough = |own: &Payment| payer.paid_back_of(own.id) <= own.amount;
            let has_way = |own: &Payment| payer.ways_back(currency)(own) == payment.instrument;
            return source.is_some_and(|own| is_there(own) && is_enough(own) && has_way(own))
                && payer.promised(currency) <= total(payer.sources(currency).map(|item| item.rest))
                && payer.ledger.open(currency).all(|item| {
                    !matches!(item.key, ItemKey::Bill(_)) || item.booked >= payment.day || item.is_contested
                });
        }

        let has_left = payer.covered_by(PaymentState::has_left);
        let items = payment.covers.iter().filter(|key| has_left.binary_search(key).is_err());
        let items = items.filter_map(|key| payer.ledger.get(key)).filter(|item| !item.is_contested);
        let is_usable = |own: &Instrument| payment.uses(&own.name, &own.means) && own.can_collect(currency, self.today);
        let is_purchase = payer.purchase.as_ref().is_some_and(|own| own.payment == payment.id);
        (is_purchase || total(items.map(asked_for(payment.reference.as_ref()))) == payment.amount)
            && payer.instruments.iter().any(is_usable)
            && (self.terms().collect || !is_automatic)
    }

    /// Takes the payer to the next step of its terms.
    pub(super) fn rise(&mut self) {
        let before = self.payer.step().into();
        let step = &self.terms().steps[self.payer.steps.len()];
        self.payer.steps.push((step.id.as_str().into(), self.today));
        self.tell_step(before);
    }

    /// Lets the step fall to the one that the oldest overdue item asks for. A payment that is only under way lowers
    /// none, or each retry would begin the steps anew.
    pub(super) fn fall(&mut self) {
        let (terms, payer) = (self.terms(), &self.payer);

        // Writing off what a payer was given up for must not give it its service back.
        let is_given_up = terms.steps.last().is_some_and(|last| last.by_hand && last.id == payer.step());
        if is_given_up && payer.ledger.items().iter().any(|item| !item.written_off.is_zero()) {
            return;
        }
        let stands = |((id, _), step): &(&(Box<str>, Day), &CollectionStep)| {
            **id == step.id && payer.reached_on(step, terms, &[]).is_some_and(|day| day <= self.today)
        };
        let standing = payer.steps.iter().zip(&terms.steps).take_while(stands).count();
        if standing < payer.steps.len() {
            let before = payer.step().into();
            self.payer.steps.truncate(standing);
            self.tell_step(before);
        }
    }

    fn tell_step(&mut self, before: Box<str>) {
        let (payer, today) = (&self.payer, self.today);
        let overdue = payer.ledger.currencies().into_iter().map(|own| (payer.overdue(own, today), own));
        let overdue = overdue.filter(|(amount, _)| !amount.is_zero()).collect();
        let next = payer.next_step(self.terms(), today).map(|(step, day)| (step.id.as_str().into(), day));
        self.events.push(EventKind::Step { step: payer.step().into(), before, overdue, next });
    }
}
