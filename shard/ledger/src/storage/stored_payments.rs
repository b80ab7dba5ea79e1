//! A payer's old payments leave memory with the items that they settled, and lie in pages beside the bills. Whatever
//! depends on them is refused until the leader has brought them back through the log, so the books decide as if
//! nothing had ever left.

use std::collections::BTreeMap;

use reckoner_core::parties::payment_terms::PaymentTerms;

use super::page::{PageId, RECENT_DAYS, StoredPayments};
use crate::action::PayerAction;
use crate::cash::payment::Payment;
use crate::day::Day;
use crate::ledger::{Item, ItemKey};
use crate::payer::Payer;

/// Payments leave on every eighth day alone, so that the payers of a slot share pages.
const STORING_EVERY: i32 = 8;

impl Payer {
    /// Whether an action could come out otherwise with the payments that have left memory.
    pub fn needs_pages(&self, action: &PayerAction) -> bool {
        use PayerAction::*;
        !self.pages.is_empty()
            && match action {
                Set { .. } | PutInstrument { .. } | RemoveInstrument { .. } | PutHold(_) | RemoveHold { .. } => false,
                Begin { .. } | BeginPrepared { .. } | Recall { .. } | SaveCard { .. } | Checkout { .. } => false,
                ReportDispute { id, .. } | ReportRefund { of: id, .. } => self.payment(*id).is_none(),
                Report { id, .. } | BankNotice { id, .. } | UndoReturn { id } => self.payment(*id).is_none(),
                TakeIn { payment, .. } => self.payment(payment.id).is_none(),
                Dated(_, action) => self.needs_pages(action),
                Pay { .. } | Receive { .. } | Transfer { .. } | PayBack { .. } | Buy(_) => true,
                Transfers(_) | WriteOff { .. } | Uphold { .. } | Opening { .. } | UndoEntry { .. } => true,
            }
    }

    /// Free money may go back the way that any payment came, so a payer that has some needs them all.
    pub(crate) fn has_free_money(&self) -> bool {
        self.ledger.items().iter().any(|item| !item.key.is_owed() && !item.rest.is_zero())
    }

    /// Takes in what all its pages have of it.
    pub fn recall(&mut self, stored: StoredPayments) {
        self.pages.clear();
        self.payments.splice(..0, stored.payments);
        stored.items.into_iter().for_each(|item| self.ledger.add(item));
    }

    /// Takes out what may leave today, for a page. `None` where nothing may.
    pub(crate) fn store(&mut self, page: PageId, terms: &[PaymentTerms], today: Day) -> Option<StoredPayments> {
        let (payments, items) = self.storable(terms, today)?;
        self.pages.push(page);
        Some(StoredPayments { payments: self.payments.drain(..payments).collect(), items: self.ledger.remove(&items) })
    }

    /// The next day on which something may leave, if nothing else happens.
    pub(crate) fn stores_on(&self, terms: &[PaymentTerms], today: Day) -> Option<Day> {
        if self.storable(terms, today).is_some() {
            return Some(today);
        }
        let ended = self.payments.iter().filter(|own| own.has_ended()).map(|own| Day::of(own.changed_at));
        let settled = self.ledger.items().iter().filter(|item| item.is_settled()).map(|item| item.booked);
        let days = ended.chain(settled).map(|day| self.leaves_on(day, terms));
        days.filter(|day| *day > today).min().filter(|_| !self.has_free_money())
    }

    /// The first day on which something that last changed on a day may leave.
    fn leaves_on(&self, changed: Day, terms: &[PaymentTerms]) -> Day {
        // What a newcomer may owe follows from all that it has paid.
        let as_newcomer = terms.first().and_then(|own| own.newcomer).map_or(0, |rule| i32::from(rule.within.0) + 1);
        let day = changed.plus(RECENT_DAYS.max(as_newcomer));
        let day = self.recalled_on.map_or(day, |recalled| day.max(recalled.plus(2)));
        day.plus((-day.0).rem_euclid(STORING_EVERY))
    }

    /// How many of the oldest payments may leave, and which items, in order.
    fn storable(&self, terms: &[PaymentTerms], today: Day) -> Option<(usize, Vec<ItemKey>)> {
        let is_old = |day| self.leaves_on(day, terms) <= today;
        let may_leave = |item: &&Item| item.is_settled() && is_old(item.booked);
        let is_over = |own: &&Payment| own.has_ended() && is_old(Day::of(own.changed_at)) && !self.is_advance(own.id);
        let mut count = self.payments.iter().take_while(is_over).count();
        if (count == 0 && !self.ledger.items().iter().any(|item| may_leave(&item))) || self.has_free_money() {
            return None;
        }

        // A payment stays where it names an item that stays, and with it stay all later ones and what they name.
        let mut named_by: BTreeMap<ItemKey, (usize, usize)> = BTreeMap::new();
        for (at, key) in
            self.payments.iter().enumerate().flat_map(|(at, own)| self.keys_of(own).map(move |key| (at, key)))
        {
            named_by.entry(key).or_insert((at, at)).1 = at;
        }
        let staying = self.ledger.items().iter().filter(|item| !may_leave(item));
        count = staying.filter_map(|item| named_by.get(&item.key)).fold(count, |count, (first, _)| count.min(*first));
        for (at, payment) in self.payments.iter().enumerate().rev() {
            if at >= count {
                count = self.keys_of(payment).fold(count, |count, key| count.min(named_by[&key].0));
            }
        }

        let items = self.ledger.items().iter().filter(may_leave).map(|item| &item.key);
        let items: Vec<ItemKey> =
            items.filter(|key| named_by.get(key).is_none_or(|own| own.1 < count)).cloned().collect();
        (count > 0 || !items.is_empty()).then_some((count, items))
    }

    /// The items that a notice about a payment reads or changes.
    fn keys_of(&self, payment: &Payment) -> impl Iterator<Item = ItemKey> {
        let own = [ItemKey::Payment(payment.id), ItemKey::Payback(payment.id)];
        let matches = self.ledger.get(&own[0]).into_iter().flat_map(|item| &item.matches).map(|own| own.0.clone());
        own.into_iter().chain(payment.of.map(ItemKey::Payment)).chain(payment.covers.iter().cloned()).chain(matches)
    }
}
