//! Payouts to marketplace sellers. A payout is a cash refund without a source payment, and it takes only the money of
//! credit documents. Money that came in goes back the way that it came, in `payback.rs`.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::parties::payment_terms::{FreeMoney, PaymentTerms};

use super::instrument::{InstrumentState, Means};
use super::payment::{Direction, InstrumentCopy, Payment, PaymentState, Route};
use super::reference::Reference;
use crate::ledger::{Item, ItemKey, total};
use crate::payer::Payer;
use crate::session::Session;

/// The statements that the text of a transfer has room for.
const STATEMENTS_NAMED: usize = 3;

impl Payment {
    pub fn is_payout(&self) -> bool {
        self.direction == Direction::Out && self.of.is_none() && self.instrument.is_some()
    }
}

impl Payer {
    /// The first payment method that can receive a currency.
    pub(crate) fn payout_method(&self, currency: Currency) -> Option<InstrumentCopy> {
        let fits = |means: &Means| Route::of(means) == Route::Provider || currency.as_str() == "EUR";
        let first = self.instruments.iter().find(|own| own.state != InstrumentState::Dead && fits(&own.means))?;
        Some((first.name.clone(), first.means.clone()))
    }

    /// The amount that the terms pay out, given a payment method.
    pub(crate) fn payable_out(&self, terms: &PaymentTerms, currency: Currency) -> Money {
        if terms.credit != FreeMoney::PayOut {
            return Money::ZERO;
        }
        let under_way = self.payments.iter().filter(|own| own.is_payout() && own.state.is_under_way());
        let promised = total(under_way.filter(|own| own.currency == currency).map(|own| own.amount));
        Money((self.unapplied_credit(currency).0 - promised.0).max(0)).min(self.spare(currency))
    }

    /// The amount that can be paid out now.
    pub(crate) fn may_pay_out(&self, terms: &PaymentTerms, currency: Currency) -> Money {
        let amount = self.payable_out(terms, currency);
        let can_leave = || self.room_for_payments() > 0 && self.payout_method(currency).is_some();
        if amount.is_zero() || can_leave() { amount } else { Money::ZERO }
    }

    /// Whether a planned payout would still be planned.
    pub(super) fn covers_payout(&self, payout: &Payment, terms: &PaymentTerms) -> bool {
        terms.credit == FreeMoney::PayOut
            && self.payout_method(payout.currency) == payout.instrument
            && payout.amount <= self.unapplied_credit(payout.currency)
    }

    /// Of credit documents, and of payouts that have come back.
    fn unapplied_credit(&self, currency: Currency) -> Money {
        let is_credit = |item: &&Item| match item.key {
            ItemKey::Payment(id) => self.payment(id).is_some_and(Payment::is_payout),
            ref key => matches!(key, ItemKey::Credit(_)),
        };
        total(self.sources(currency).filter(is_credit).map(|item| item.rest))
    }
}

impl Session<'_> {
    /// Plans a payout of at most an amount, and returns the rest of that amount.
    pub(super) fn plan_payout(&mut self, (most, currency): (Money, Currency), by: Option<&Reference>) -> Money {
        let amount = self.payer.may_pay_out(self.terms(), currency).min(most);
        let Some(instrument) = self.payer.payout_method(currency).filter(|_| !amount.is_zero()) else { return most };
        let credits =
            self.payer.sources(currency).map(|item| &item.key).filter(|key| matches!(key, ItemKey::Credit(_)));
        let mut covers: Vec<ItemKey> = credits.take(STATEMENTS_NAMED).cloned().collect();
        covers.sort();
        let at = self.add_payment(Direction::Out, (amount, currency), self.today);
        let payment = &mut self.payer.payments[at];
        (payment.route, payment.instrument, payment.reference) =
            (Route::of(&instrument.1), Some(instrument), by.cloned());
        payment.covers = covers;
        self.set_state(at, PaymentState::Planned);
        Money(most.0 - amount.0)
    }

    /// The most that a request can send to the payer: a payout, and cash refunds of the rest.
    pub(crate) fn may_be_sent(&self, currency: Currency) -> Money {
        let (payer, payout) = (&self.payer, self.payer.may_pay_out(self.terms(), currency));
        let refunds = payer.may_go_back(currency, payer.room_for_payments() - usize::from(!payout.is_zero()));
        Money(payout.0 + refunds.0).min(payer.spare(currency))
    }
}
