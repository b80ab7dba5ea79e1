//! Payments that the cluster has made before it was restored. What they were for, and the instruments that they used,
//! may be entered again only after they are taken in. The books end the same in either order.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};

use super::instrument::Means;
use super::payment::{Direction, Payment, PaymentState, RefusalClass, Route};
use super::reference::Reference;
use crate::day::Day;
use crate::ledger::{ItemKey, MEMORY_DAYS, PaymentId};
use crate::payer::{Advance, AdvancePurpose, Payer};
use crate::session::{AMOUNT_LIMIT, Session, invalid};

/// So long people have to enter again what a restore has lost.
const LOST_DAYS: i32 = 14;

impl Payment {
    /// Whether people may still be entering again what was lost with it.
    pub(crate) fn is_just_taken_in(&self, today: Day) -> bool {
        self.is_taken_in && today < Day::of(self.changed_at).plus(LOST_DAYS)
    }
}

impl Payer {
    /// The items of a payment that a restore has lost.
    pub(super) fn lost_items_of<'p>(&'p self, payment: &'p Payment) -> impl Iterator<Item = &'p ItemKey> {
        payment.covers.iter().filter(|key| payment.is_taken_in && self.ledger.get(key).is_none())
    }

    /// Payments whose money is free because a restore has lost what they were for.
    pub(crate) fn for_lost_items(&self) -> impl Iterator<Item = (&Payment, &ItemKey)> {
        let lost = self.payments.iter().filter_map(|own| Some((own, self.lost_items_of(own).next()?)));
        lost.filter(|(own, _)| !self.ledger.free_of(own.id).is_zero())
    }

    /// The payments whose purchases a restore has lost, each with the day on which its money becomes free.
    pub(crate) fn lost_purchases(&self) -> impl Iterator<Item = (&Payment, Day)> {
        let lost = self.advances.iter().filter(|own| own.purpose == AdvancePurpose::LostPurchase);
        lost.filter_map(|own| Some((self.payment(own.payment?)?, own.until)))
    }

    /// Whether a payment that was just taken in has found a card or an account dead.
    pub(crate) fn was_found_dead(&self, means: &Means, today: Day) -> bool {
        self.payments
            .iter()
            .rfind(|own| own.direction == Direction::In && own.speaks_for(means))
            .is_some_and(|own| own.is_just_taken_in(today) && matches!(own.failure, Some((RefusalClass::Hard, _))))
    }
}

impl Session<'_> {
    /// Takes in a payment that has left without these books knowing, where it says that it may be such a one.
    pub(crate) fn take_in(&mut self, payment: &Payment, covers: &[String]) -> Result<(), Refusal> {
        let state = if payment.route == Route::Bank { PaymentState::Pending } else { PaymentState::Unknown(0) };
        if let Ok(at) = self.position(payment.id) {
            let is_unsent = matches!(self.payer.payments[at].state, PaymentState::Planned | PaymentState::Dropped);
            let rounded = self.rounded(self.payer.payments[at].amount, payment.currency);
            let known = &mut self.payer.payments[at];
            if is_unsent && known.route == Route::Provider && rounded == payment.amount {
                known.amount = rounded;
            }
            if (known.direction, known.amount, known.currency) != (payment.direction, payment.amount, payment.currency)
            {
                return Err(invalid(format!(
                    "the ledger already has this payment with a different amount or direction; the ledger's amount is \
                     {}",
                    known.amount.in_currency(known.currency)
                )));
            }
            if known.provider_id.is_none() {
                known.provider_id.clone_from(&payment.provider_id);
            }
            if is_unsent {
                (known.file, known.day) = (payment.file.clone(), payment.day);
                self.set_state(at, state);
            }
            return Ok(());
        }

        if !payment.is_taken_in || payment.id.home().0 != self.around.home.0 {
            let detail = format!(
                "the payer's ledger has no such payment, or the payment ended more than {MEMORY_DAYS} days ago"
            );
            return Err(Refusal::new(Reason::NotFound, detail));
        }
        self.amount_in((payment.amount, Some(payment.currency)))?;
        let mut covers: Vec<ItemKey> = covers.iter().map(|name| self.item_cited(name, payment.route)).collect();
        covers.sort();
        covers.dedup();
        let mut payment = Payment { covers, ..payment.clone() };

        // A bank file knows an instrument by its account alone.
        if let Some((name, means @ Means::Account(_))) = &mut payment.instrument
            && let Some(known) = self.payer.instruments.iter().find(|own| own.means.is_of_same_account(means))
        {
            (*name, *means) = (known.name.clone(), known.means.clone());
        }
        if let Some(reference) = payment.reference.as_ref().filter(|_| payment.direction == Direction::Out) {
            self.payer.note_name(reference.hash());
        }
        if payment.covers.is_empty() && matches!(payment.reference, Some(Reference::Subscription(_))) {
            self.reserve(&payment, AdvancePurpose::LostPurchase);
        }
        self.payer.payments.push(payment);
        self.set_state(self.payer.payments.len() - 1, state);
        Ok(())
    }

    /// The item that an order has named. One that is lost keeps the order's name for it until it is entered again.
    fn item_cited(&self, name: &str, route: Route) -> ItemKey {
        let owed = self.payer.ledger.items().iter().filter(|item| route == Route::Bank && item.key.is_owed());
        let cited = owed.map(|item| &item.key).find(|key| key.citation(self.around.name) == name);
        cited.cloned().unwrap_or_else(|| ItemKey::owed(name, self.around.name))
    }

    /// Lets the money of a payment that has just come wait for those of its items that are lost.
    pub(super) fn reserve_for_lost_items(&mut self, payment: &Payment) {
        if self.payer.lost_items_of(payment).next().is_some() {
            self.reserve(payment, AdvancePurpose::LostItems);
        }
    }

    fn reserve(&mut self, &Payment { id, amount, currency, .. }: &Payment, purpose: AdvancePurpose) {
        let until = self.today.plus(LOST_DAYS);
        self.payer.advances.push(Advance { payment: Some(id), amount, currency, purpose, until });
    }

    /// Hands the payment of a lost purchase to that purchase, once the provider has told what became of it.
    pub(super) fn take_lost_payment(
        &mut self,
        name: &Reference,
        (amount, currency): (Money, Currency),
    ) -> Option<PaymentId> {
        let is_told =
            |own: &Payment| matches!(own.state, PaymentState::Pending | PaymentState::Received) || own.is_objected();
        let is_meant = |own: &&Payment| own.reference.as_ref() == Some(name) && own.currency == currency;
        let lost = self.payer.lost_purchases().map(|own| own.0).filter(is_meant);
        let amount = self.rounded(amount, currency);
        let id = lost.filter(|own| own.amount >= amount && is_told(own)).min_by_key(|own| own.amount)?.id;
        self.payer.advances.retain(|own| own.payment != Some(id));
        Some(id)
    }

    /// Gives an item that is entered again what became of its payments meanwhile: their money, or their failure.
    pub(crate) fn catch_up(&mut self, key: &ItemKey) {
        for debit in self.payer.payments.iter_mut().filter(|own| own.is_taken_in && own.route == Route::Bank) {
            let cited = ItemKey::Opening(key.citation(self.around.name).into());
            debit.covers.iter_mut().filter(|own| **own == cited).for_each(|own| *own = key.clone());
            debit.covers.sort();
        }

        let meant = self.payer.payments.iter().filter(|own| own.is_taken_in && own.covers.contains(key));
        for payment in meant.cloned().collect::<Vec<Payment>>() {
            let key = std::slice::from_ref(key);
            match payment.failure {
                Some((class, _)) => self.follow_failure_of_items(key, class),
                None => drop(self.payer.ledger.apply(&ItemKey::Payment(payment.id), key, AMOUNT_LIMIT, false)),
            }
            if self.payer.lost_items_of(&payment).next().is_none() {
                self.payer.advances.retain(|own| own.payment != Some(payment.id));
            }
        }
    }
}
