//! What follows from the time: payments are planned, and steps rise. Nothing is scheduled, so nothing goes stale: each
//! answer is computed from the books as they are. Money that goes back is in `payback.rs`.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::parties::payment_terms::{CollectionStep, PaymentTerms};

use super::instrument::{Instrument, InstrumentState, Means};
use super::payment::{Direction, Payment, PaymentState, RefusalClass, Route, UNDER_WAY_MAX};
use super::reference::Reference;
use crate::bank::sepa;
use crate::day::Day;
use crate::ledger::{Item, ItemKey, total};
use crate::notify::event::EventKind;
use crate::payer::Payer;
use crate::session::Session;

/// Items of one payment, so that its events stay below 20 kB.
pub(crate) const COVERS_MAX: usize = 100;

/// Refusals of one instrument that card schemes allow in so many days: Mastercard's of a day, Visa's of a month. A
/// payment that was lost counts for the day alone, so that a provider that loses everything gets no flood.
const REFUSAL_CAPS: [(usize, i32, bool); 2] = [(10, 1, true), (20, 30, false)];

/// An item with the day on which a payment for it is planned, and the day on which that is collected.
pub(crate) struct Collection<'p> {
    pub item: &'p Item,
    pub plan_on: Day,
    pub day: Day,
}

impl Payment {
    fn is_charging_card(&self) -> bool {
        (self.direction, self.route) == (Direction::In, Route::Provider) && self.state.is_under_way()
    }
}

impl Payer {
    /// The first instrument that can collect in a currency. One that was refused last time comes after the others.
    pub(crate) fn collector(&self, currency: Currency, today: Day) -> Option<&Instrument> {
        let usable = self.instruments.iter().filter(|own| own.can_collect(currency, today));
        usable.min_by_key(|own| (own.not_before > today, own.state == InstrumentState::Weak))
    }

    /// The first day from today on on which an instrument may be tried. A card's payments that are under way count as
    /// refused, since each of them may still be.
    pub(crate) fn allowed_on(&self, instrument: &Instrument, today: Day) -> Day {
        let after_cap = |(most, days, counts_lost): (usize, i32, bool)| {
            let counts = |own: &&Payment| match (own.state, &own.failure) {
                (PaymentState::Refused, Some((class, _))) => counts_lost || !class.is_before_issuer(),
                _ => own.is_charging_card(),
            };
            let is_its = |own: &&Payment| own.instrument.as_ref().is_some_and(|(_, means)| *means == instrument.means);
            let tries = self.payments.iter().rev().filter(counts).filter(is_its);
            tries.map(|own| if own.state == PaymentState::Planned { today } else { own.day }.plus(days)).nth(most - 1)
        };
        REFUSAL_CAPS.into_iter().filter_map(after_cap).fold(today.max(instrument.not_before), Ord::max)
    }

    /// What the terms will collect in a currency if nothing else happens.
    pub(crate) fn collections(&self, terms: &PaymentTerms, currency: Currency, today: Day) -> Vec<Collection<'_>> {
        let Some(instrument) = self.collector(currency, today).filter(|_| terms.collect) else { return Vec::new() };
        let earliest = self.allowed_on(instrument, today).max(self.held_until(today).unwrap_or(today));

        // The money of a purchase that is overtaken becomes free, and then pays what would be collected now. So does
        // the payment of an open checkout.
        let waits = self.purchase.is_some() || self.extension.checkout.is_some();
        let earliest = earliest.max(today.plus(i32::from(waits)));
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

    /// The step that follows, and its day. Items that are under way, or only wait for their payment, lead to none.
    pub fn next_step<'t>(&self, terms: &'t PaymentTerms, today: Day) -> Option<(&'t CollectionStep, Day)> {
        let step = terms.steps.get(self.steps.len())?;
        let after_last = self.steps.last().map(|(_, told)| told.plus(step.least.0));
        let mut ignored = self.under_way();
        ignored.extend(self.waiting_for_notice(terms, today));
        ignored.extend(self.waiting_for_turn(terms, today));
        ignored.extend(self.below_minimum());
        ignored.extend(self.merchant_failures().into_iter().map(|(item, _)| item.key.clone()));
        ignored.sort();
        let day = self.reached_on(step, terms, &ignored)?;
        Some((step, [after_last, self.held_until(today)].into_iter().flatten().fold(day, Ord::max)))
    }

    /// The items that are due before a debit may take them, while nothing but that keeps it from them.
    fn waiting_for_notice(&self, terms: &PaymentTerms, today: Day) -> Vec<ItemKey> {
        let noticed = |item: &Item| item.booked.plus(terms.notice.0);
        let waits = |own: &Collection<'_>| own.item.due < noticed(own.item) && own.day == noticed(own.item).banking();
        let is_debited =
            |own: &Currency| self.collector(*own, today).is_some_and(|by| Route::of(&by.means) == Route::Bank);
        let currencies = self.ledger.currencies().into_iter().filter(is_debited);
        currencies
            .flat_map(|own| self.collections(terms, own, today))
            .filter(waits)
            .map(|own| own.item.key.clone())
            .collect()
    }

    /// The items that a card takes next, once the payments that use up its tries have ended.
    fn waiting_for_turn(&self, terms: &PaymentTerms, today: Day) -> Vec<ItemKey> {
        if !self.payments.iter().any(Payment::is_charging_card) {
            return Vec::new();
        }
        let is_busy = |own: &Currency| self.collector(*own, today).is_some_and(|by| self.allowed_on(by, today) > today);
        let currencies = self.ledger.currencies().into_iter().filter(is_busy);
        let items = currencies.flat_map(|own| self.collections(terms, own, today)).map(|own| own.item);
        items.filter(|item| item.next_try.is_some_and(|day| day <= today)).map(|item| item.key.clone()).collect()
    }

    /// The open items whose last payment was below the provider's minimum charge. They wait for the next bill.
    pub(crate) fn below_minimum(&self) -> Vec<ItemKey> {
        let is_too_small = |own: &Payment| matches!(own.failure, Some((RefusalClass::Minimum, _)));
        if !self.payments.iter().any(is_too_small) {
            return Vec::new();
        }
        let last_payment = |item: &Item| self.payments.iter().rfind(|own| own.covers.contains(&item.key));
        let waits = |item: &&Item| item.is_open() && last_payment(item).is_some_and(is_too_small);
        self.ledger.items().iter().filter(waits).map(|item| item.key.clone()).collect()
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

    pub(crate) fn room_for_payments(&self) -> usize {
        UNDER_WAY_MAX.saturating_sub(self.payments.iter().filter(|own| own.state.is_under_way()).count())
    }
}

/// The day on which an item can be collected, from `wanted` on. A debit needs its notice, a banking day, and its file
/// at the bank a banking day before.
pub(crate) fn collection_day(item: &Item, wanted: Day, means: &Means, terms: &PaymentTerms, today: Day) -> Day {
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
        self.match_money();
        for currency in self.payer.ledger.currencies() {
            let due = self.payer.collections(terms, currency, today).into_iter().filter(|own| own.plan_on <= today);
            let mut due: Vec<(Day, ItemKey)> = due.map(|own| (own.day, own.item.key.clone())).collect();
            due.sort();
            let mut payments = Vec::new();
            for of_day in due.chunk_by(|one, next| one.0 == next.0) {
                let items = of_day.iter().map(|own| own.1.clone()).collect();
                let bundles = if terms.bundle {
                    self.bundles(currency, items, COVERS_MAX)
                } else {
                    self.singles(currency, items)
                };
                payments.extend(bundles.into_iter().map(|covers| (of_day[0].0, covers)));
            }
            for (day, covers) in payments.into_iter().take(self.payer.room_for_payments()) {
                if self.payer.collector(currency, today).is_some_and(|by| self.payer.allowed_on(by, today) > today) {
                    break;
                }
                self.plan_collection(currency, day, covers, None);
            }
            self.plan_paybacks((self.payer.payback_due(terms, currency, today), currency), None);
        }

        self.fall();
        if self.payer.next_step(terms, today).is_some_and(|(step, day)| day <= today && !step.by_hand) {
            self.rise();
        }
    }

    /// Moves the items below the minimum charge to a new bill's due date, so that one payment collects them all.
    pub(crate) fn carry_forward(&mut self, currency: Currency, due: Day) {
        for key in self.payer.below_minimum() {
            if let Some(item) = self.payer.ledger.get_mut(&key).filter(|item| item.currency == currency) {
                (item.due, item.next_try) = (due, Some(due));
            }
        }
    }

    /// Divides items among payments of `most` at most. A debit takes no more than its text can name.
    pub(crate) fn bundles(&self, currency: Currency, items: Vec<ItemKey>, most: usize) -> Vec<Vec<ItemKey>> {
        let collector = self.payer.collector(currency, self.today);
        let is_debit = collector.is_some_and(|own| Route::of(&own.means) == Route::Bank);
        let (mut rest, mut bundles) = (&items[..], Vec::new());
        while !rest.is_empty() {
            let size = if is_debit { sepa::fitting(rest, self.around.name) } else { rest.len() }.clamp(1, most);
            bundles.push(rest[..size].to_vec());
            rest = &rest[size..];
        }
        bundles
    }

    /// Gives each item its own payment. Items below the minimum charge join the first of the others.
    fn singles(&self, currency: Currency, items: Vec<ItemKey>) -> Vec<Vec<ItemKey>> {
        let too_small =
            if supports(self.machine, Feature::ProviderRules) { self.payer.below_minimum() } else { Vec::new() };
        let (mut first, mut others): (Vec<_>, Vec<_>) = items.into_iter().partition(|key| too_small.contains(key));
        first.extend(others.drain(..others.len().min(1)));
        first.sort();
        [self.bundles(currency, first, COVERS_MAX), self.bundles(currency, others, 1)].concat()
    }

    /// Plans a payment of what is open of some items, which are in order.
    pub(crate) fn plan_collection(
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

    pub(crate) fn drop_stale_collections(&mut self) {
        self.drop_planned(Direction::In, Self::may_be_collected);
    }

    fn may_be_collected(&self, payment: &Payment) -> bool {
        let (payer, currency) = (&self.payer, payment.currency);
        let is_automatic = payment.reference.is_none();
        if is_automatic && (payer.held_until(self.today).is_some() || !self.terms().collect) {
            return false;
        }

        let has_left = payer.covered_by(PaymentState::has_left);
        let items = payment.covers.iter().filter(|key| has_left.binary_search(key).is_err());
        let items = items.filter_map(|key| payer.ledger.get(key)).filter(|item| !item.is_contested);
        let is_usable = |own: &Instrument| payment.uses(&own.name, &own.means) && own.can_collect(currency, self.today);
        let is_purchase = payer.purchase.as_ref().is_some_and(|own| own.payment == Some(payment.id));
        (is_purchase || total(items.map(asked_for(payment.reference.as_ref()))) == payment.amount)
            && payer.instruments.iter().any(is_usable)
    }

    /// Takes the payer to the next step of its terms.
    pub(crate) fn rise(&mut self) {
        let before = self.payer.step().into();
        let step = &self.terms().steps[self.payer.steps.len()];
        self.payer.steps.push((step.id.as_str().into(), self.today));
        self.tell_step(before);
    }

    /// Lets the step fall to the one that the oldest overdue item asks for. A payment that is only under way lowers
    /// none, or each retry would begin the steps anew.
    pub(crate) fn fall(&mut self) {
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
