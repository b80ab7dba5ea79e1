//! Free money that goes back to the payer: how much may, of which payments, and by which way. One function,
//! [`Payer::way_back`], says whether a payment's money can go back, both when that is planned and until it leaves.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::parties::payment_terms::{FreeMoney, PaymentTerms};

use super::instrument::{Instrument, InstrumentState, Means};
use super::payment::{Direction, Dispute, InstrumentCopy, Payment, PaymentState, Route};
use super::reference::Reference;
use crate::day::Day;
use crate::ledger::{Item, ItemKey, PaymentId, total};
use crate::payer::Payer;
use crate::session::Session;

impl Payer {
    /// What has gone back of each payment, or is on its way.
    fn paid_back(&self) -> BTreeMap<PaymentId, Money> {
        let mut sums = BTreeMap::<PaymentId, Money>::new();
        let gone = self.payments.iter().filter(|own| own.state.is_under_way() || own.state == PaymentState::Received);
        for (source, amount) in gone.filter_map(|own| Some((own.of?, own.amount))) {
            sums.entry(source).or_default().0 += amount.0;
        }
        sums
    }

    /// How much of each payment can still go back, and how: those with free money first, then those whose bills a free
    /// credit is about, then the newest.
    fn returnable(&self, currency: Currency) -> Vec<(&Payment, Money, InstrumentCopy)> {
        let (way_back, paid_back) = (self.way_back(currency), self.paid_back());
        let rest = |own: &Payment| Money(own.amount.0 - paid_back.get(&own.id).map_or(0, |gone| gone.0));
        let all = self.payments.iter().rev().filter_map(|own| Some((own, rest(own), way_back(own)?)));
        let mut all: Vec<_> = all.filter(|(_, rest, _)| *rest > Money::ZERO).collect();

        let mut credited: Vec<ItemKey> = self.free_credits(currency).flat_map(|(_, bills)| bills).collect();
        credited.sort();
        let order = |id| (self.ledger.free_of(id).is_zero(), self.ledger.paid_by(id, &credited).is_zero());
        all.sort_by_cached_key(|(own, ..)| order(own.id));
        all
    }

    /// The free money of each payback that has come back, and the items that it was taken from.
    pub(crate) fn returned_paybacks(&self, currency: Currency) -> Vec<(ItemKey, Vec<ItemKey>)> {
        let returned = self.payments.iter().filter(|own| own.direction == Direction::Out && own.currency == currency);
        let items = |own: &Payment| {
            let bills = own.of.and_then(|id| self.payment(id)).into_iter().flat_map(|source| source.covers.clone());
            (ItemKey::Payment(own.id), [ItemKey::Payback(own.id)].into_iter().chain(bills).collect())
        };
        returned.filter(|own| !self.ledger.free_of(own.id).is_zero()).map(items).collect()
    }

    /// What is free of each credit document, and the bills that it is about, in order.
    fn free_credits(&self, currency: Currency) -> impl Iterator<Item = (Money, Vec<ItemKey>)> {
        let credits = self.ledger.items().iter().filter(|item| matches!(item.key, ItemKey::Credit(_)));
        let free = credits.filter(move |item| item.currency == currency && !item.rest.is_zero());
        free.map(|item| (item.rest, self.ledger.bills_of(item)))
    }

    /// Says how a payment's money can go back: the way it came, or else to the payer's account. There is no way for
    /// money that has not come, is disputed, or waits for the bill of a purchase.
    fn way_back(&self, currency: Currency) -> impl Fn(&Payment) -> Option<InstrumentCopy> {
        // Whoever adds a closed account again says that it is open.
        let alive = || self.instruments.iter().filter(|own| own.state != InstrumentState::Dead);
        let closed = self.payments.iter().filter_map(Payment::closed_account);
        let closed: Vec<&Means> = closed.filter(|own| !alive().any(|new| new.means.is_of_same_account(own))).collect();
        let account = self.account_for(currency).map(|own| (own.name.clone(), own.means.clone()));
        move |source| {
            let is_open = |own: &InstrumentCopy| !closed.iter().any(|closed| closed.is_of_same_account(&own.1));
            let is_there = (source.direction, source.state) == (Direction::In, PaymentState::Received)
                && source.currency == currency
                && source.dispute != Some(Dispute::Asked)
                && source.withheld().is_zero()
                && !self.is_advance(source.id);
            is_there.then(|| source.instrument.clone().filter(is_open).or_else(|| account.clone())).flatten()
        }
    }

    /// Where money goes back that came by no instrument, or from an account that is closed.
    pub(crate) fn account_for(&self, currency: Currency) -> Option<&Instrument> {
        let is_account = |own: &&Instrument| Route::of(&own.means) == Route::Bank && own.state != InstrumentState::Dead;
        self.instruments.iter().find(is_account).filter(|_| currency.as_str() == "EUR")
    }

    /// The spare money that can go back in so many payments. What a payment has brought too much, or has paid of a
    /// bill that is credited, goes its own way or none: a transfer that left by a card would launder money.
    pub(crate) fn may_go_back(&self, currency: Currency, payments: usize) -> Money {
        let way_back = self.way_back(currency);
        let received = self.payments.iter().filter(|own| own.direction == Direction::In && own.currency == currency);
        let received = received.filter(|own| !self.is_advance(own.id));
        let (without_way, with_way): (Vec<&Payment>, Vec<&Payment>) = received.partition(|own| way_back(own).is_none());
        let of_credit = |(free, bills): (Money, Vec<ItemKey>)| {
            let paid = |by: &[&Payment]| total(by.iter().map(|own| self.ledger.paid_by(own.id, &bills)));
            Money((free.0 - paid(&with_way).0).max(0)).min(paid(&without_way))
        };
        let too_much = without_way.iter().map(|own| self.ledger.free_of(own.id));
        let stranded = total(too_much.chain(self.free_credits(currency).map(of_credit)));
        let ways = total(self.returnable(currency).iter().take(payments).map(|own| own.1));
        Money((self.spare(currency).0 - stranded.0).max(0)).min(ways)
    }

    pub(crate) fn last_payback(&self, currency: Currency) -> Option<&Payment> {
        self.payments
            .iter()
            .rfind(|own| own.direction == Direction::Out && own.currency == currency && !own.is_undone())
    }

    /// Whether the last money that should go back in a currency did not arrive.
    pub(crate) fn has_failed_payback(&self, currency: Currency) -> bool {
        self.last_payback(currency).is_some_and(|own| own.failure.is_some())
    }

    /// What the terms pay back now by themselves. After a failure that is left to a person.
    pub(crate) fn payback_due(&self, terms: &PaymentTerms, currency: Currency, today: Day) -> Money {
        let is_due = terms.credit != FreeMoney::NextBill
            && self.pages.is_empty()
            && self.held_until(today).is_none()
            && self.for_lost_items().next().is_none()
            && !self.payments.iter().any(|own| self.may_be_booked_twice(own));
        match is_due && !self.has_failed_payback(currency) {
            true if terms.credit == FreeMoney::PayOut => self.may_pay_out(terms, currency),
            true => self.may_go_back(currency, usize::MAX),
            false => Money::ZERO,
        }
    }
}

impl Session<'_> {
    /// Plans that an amount goes back, in as many payments as it came by. Terms that pay out do that first.
    pub(crate) fn plan_paybacks(&mut self, (amount, currency): (Money, Currency), by: Option<&Reference>) {
        let mut amount = self.plan_payout((amount, currency), by);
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

    pub(crate) fn drop_stale_paybacks(&mut self) {
        let (payer, terms, today) = (&self.payer, self.terms(), self.today);
        if !payer.payments.iter().any(|own| (own.direction, own.state) == (Direction::Out, PaymentState::Planned)) {
            return;
        }

        // A bill that is about to be collected takes the money first.
        let mut collected = payer.ledger.currencies();
        collected.retain(|currency| payer.collections(terms, *currency, today).iter().any(|own| own.plan_on <= today));
        self.drop_planned(Direction::Out, |own, back| {
            !collected.contains(&back.currency) && own.may_be_paid_back(back)
        });
    }

    /// Whether a planned payback would still be planned. A bill takes the money first if it is older or overdue.
    fn may_be_paid_back(&self, payback: &Payment) -> bool {
        let (payer, currency) = (&self.payer, payback.currency);
        let is_covered = match payback.of.and_then(|id| payer.payment(id)) {
            // A payback that counted as refused may have arrived after all.
            Some(source) => {
                payer.paid_back()[&source.id] <= source.amount && payer.way_back(currency)(source) == payback.instrument
            }
            None => payback.is_payout() && payer.covers_payout(payback, self.terms()),
        };
        let is_first = |item: &Item| {
            let is_older_bill = matches!(item.key, ItemKey::Bill(_)) && item.booked < payback.day;
            is_older_bill || item.is_overdue(self.today)
        };

        is_covered
            && payer.held_until(self.today).is_none()
            && payer.promised(currency) <= total(payer.sources(currency).map(|item| item.rest))
            && !payer.ledger.open(currency).any(|item| !item.is_contested && is_first(item))
    }
}
