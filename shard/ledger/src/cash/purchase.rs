//! A subscription change or a top-up that waits for its payment. Unless spare money pays it, the card is charged first,
//! and the entry that reports the payment also makes the change. A declined card therefore needs no credit note.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_terms::changes::request::CustomerChange;

use super::instrument::Instrument;
use super::payment::{Direction, Payment, PaymentState, Route};
use super::reference::Reference;
use crate::day::Day;
use crate::ledger::{ItemKey, PaymentId};
use crate::notify::event::EventKind;
use crate::payer::{Advance, AdvancePurpose, Payer, Purchase, WaitingPurchase};
use crate::session::{BookedBill, Session, invalid};

/// A purchase's bill comes at once, or else with the close of its cycle, for which this leaves a month.
const ADVANCE_DAYS: i32 = 62;

impl Purchase {
    /// The `action` of a top-up.
    pub const TOP_UP: &str = "top_up";

    /// `None` for a purchase from before machine version 3, which holds a whole contract.
    pub fn change(&self) -> Option<CustomerChange> {
        CustomerChange::from_json(&self.contract).ok()
    }

    /// Whether both buy the same, although they may have been priced at different times.
    fn is_same(&self, other: &Purchase) -> bool {
        let changes = self.change().zip(other.change());
        changes.map_or(self.contract == other.contract, |(one, other)| one.request == other.request)
    }

    /// The id of a plan subscription has no slash, so it never equals that of a top-up.
    fn reference(&self) -> Reference {
        let prefix = if *self.action == *Purchase::TOP_UP { "top-up/" } else { "" };
        Reference::Subscription(format!("{prefix}{}", self.id).into())
    }

    /// The event that tells that it has come to nothing.
    pub fn dropped(&self) -> EventKind {
        let Purchase { id, from, due, currency, .. } = self.clone();
        if *self.action == *Purchase::TOP_UP {
            return EventKind::Grant { id, action: "dropped".into(), amount: None };
        }
        EventKind::Subscription { id, action: "dropped".into(), from, due, currency }
    }

    pub fn event(&self) -> EventKind {
        let Purchase { id, action, from, due, currency, .. } = self.clone();
        EventKind::Subscription { id, action, from, due, currency }
    }
}

impl Session<'_> {
    pub(crate) fn buy(&mut self, purchase: &Purchase) -> Result<(), Refusal> {
        match &self.payer.purchase {
            Some(known) if known.purchase.is_same(purchase) => return Ok(()),
            Some(known) => {
                let Purchase { id, action, .. } = &known.purchase;
                let kind = if **action == *Purchase::TOP_UP { "top-up" } else { "a change to subscription" };
                let detail =
                    format!("{kind} {id} is still waiting for its payment; try again after that payment finishes");
                return Err(Refusal::new(Reason::InUse, detail));
            }
            None => (),
        }
        let amount = self.amount_in((purchase.due, Some(purchase.currency)))?;
        let reference = purchase.reference();
        let payment = match self.take_lost_payment(&reference, amount) {
            None if self.payer.spare(amount.1) < amount.0 => Some(self.charge_card(reference, amount)?),
            lost => lost,
        };
        let until = self.around.clock.in_a_day();
        self.payer.purchase = Some(Box::new(WaitingPurchase { purchase: purchase.clone(), payment, until }));
        Ok(())
    }

    /// Whether a purchase that nobody has asked for can begin now, which it cannot while another one waits. A card
    /// that has declined it gets one try a day.
    pub fn may_buy_automatically(mut self, purchase: &Purchase) -> Result<bool, Refusal> {
        if self.payer.purchase.is_some() {
            return Ok(false);
        }
        let (card, reference) = (self.payer.collector(purchase.currency, self.today), Some(purchase.reference()));
        let was_tried = |payment: &Payment| {
            (payment.day, &payment.reference) == (self.today, &reference)
                && payment.instrument.as_ref().map(|(_, means)| means) == card.map(|card| &card.means)
                // A payment that was recovered after a restore is waiting for this purchase.
                && self.payer.lost_purchases().all(|(lost, _)| lost.id != payment.id)
        };
        if self.payer.payments.iter().any(was_tried) {
            let name = self.around.name;
            return Err(invalid(format!(
                "the card of payer '{name}' failed today and is tried again tomorrow; add another card"
            )));
        }
        self.buy(purchase).map(|()| true)
    }

    fn charge_card(&mut self, reference: Reference, amount: (Money, Currency)) -> Result<PaymentId, Refusal> {
        let (name, today) = (self.around.name, self.today);
        let card = self.payer.collector(amount.1, today).filter(|own| Route::of(&own.means) == Route::Provider);
        let card = card.ok_or_else(|| {
            invalid(format!(
                "this purchase is paid in advance by card, but payer '{name}' has no working card as its first payment \
                 method; add a card"
            ))
        })?;
        let instrument = (card.name.clone(), card.means.clone());
        self.check_may_try(card)?;

        let at = self.add_payment(Direction::In, amount, today);
        let payment = &mut self.payer.payments[at];
        (payment.route, payment.instrument, payment.reference) = (Route::Provider, Some(instrument), Some(reference));
        self.set_state(at, PaymentState::Planned);
        Ok(self.payer.payments[at].id)
    }

    /// Drops a purchase whose payment has failed or is late. Money that comes for it after all is the payer's.
    pub(crate) fn drop_purchase(&mut self) {
        let Some(waiting) = &self.payer.purchase else { return };
        let may_come = self.payer.payment_of(waiting).is_some_and(|own| own.state.is_under_way());
        if !(may_come || self.payer.has_paid(waiting)) || waiting.until <= self.around.clock.now {
            self.events.extend(self.payer.purchase.take().map(|own| own.purchase.dropped()));
        }
    }

    /// Takes a purchase out that has been paid, so that the machine makes its change. Its money waits for its bill.
    pub fn take_paid_purchase(&mut self, calendar: &Calendar) -> Option<WaitingPurchase> {
        self.replace_planned_payment();
        self.drop_purchase();
        let is_paid = self.payer.has_paid(self.payer.purchase.as_ref()?);
        let paid = *self.payer.purchase.take_if(|_| is_paid)?;

        let Purchase { from, due: amount, currency, .. } = paid.purchase;
        let (purpose, until) =
            (AdvancePurpose::Purchase(calendar.cycle_of(from.start())), self.today.plus(ADVANCE_DAYS));
        self.payer.advances.push(Advance { payment: paid.payment, amount, currency, purpose, until });
        Some(paid)
    }

    /// A purchase that was made again before its old payment was taken in takes that, and the new one is dropped.
    fn replace_planned_payment(&mut self) {
        let new = self.payer.purchase.as_ref().and_then(|own| self.payer.payment_of(own));
        let Some(new) = new.filter(|own| own.state == PaymentState::Planned).cloned() else { return };
        if let Some(old) = new.reference.and_then(|own| self.take_lost_payment(&own, (new.amount, new.currency))) {
            self.payer.purchase.iter_mut().for_each(|own| own.payment = Some(old));
        }
    }

    /// The change of the purchase that was just paid could not be made, so its money is free.
    pub fn release_advance(&mut self, paid: &WaitingPurchase) {
        self.payer.advances.pop_if(|own| own.payment == paid.payment);
    }

    /// Frees the money of a cycle's paid purchases.
    pub fn release_advances(&mut self, cycle: CycleId) {
        self.payer.advances.retain(|advance| advance.purpose != AdvancePurpose::Purchase(cycle));
    }

    /// Lets the advances settle a bill that has their purchases. What it does not need of them is free.
    pub(crate) fn use_advances(&mut self, bill: &BookedBill) {
        let is_billed = |own: &mut Advance| match own.purpose {
            _ if own.currency != bill.currency => false,
            AdvancePurpose::Purchase(cycle) => cycle == bill.cycle,
            AdvancePurpose::LostPurchase => own.amount == bill.payable,
            AdvancePurpose::LostItems => false,
        };
        let key = ItemKey::Bill(bill.number);
        for advance in self.payer.advances.extract_if(.., is_billed).collect::<Vec<Advance>>() {
            match advance.payment.and_then(|id| self.position(id).ok()) {
                Some(at) => self.give_bill(at, &key),
                None => self.pay_from_spare(&key, (advance.amount, advance.currency)),
            }
        }
    }

    /// Makes a bill the one that a payment is for, whatever has become of that meanwhile.
    fn give_bill(&mut self, at: usize, key: &ItemKey) {
        let Payer { payments, ledger, .. } = &mut self.payer;
        let payment = &mut payments[at];
        if payment.state == PaymentState::Received {
            ledger.apply(&ItemKey::Payment(payment.id), std::slice::from_ref(key), payment.amount, false);
            self.take_rounding_shortfall(at);
        } else if let Some(item) = ledger.get_mut(key).filter(|item| item.is_open()) {
            item.is_contested |= payment.is_objected();
            payment.covers = vec![key.clone()];
        }
    }

    fn pay_from_spare(&mut self, key: &ItemKey, (amount, currency): (Money, Currency)) {
        let mut left = amount.min(self.payer.spare(currency));
        for source in self.payer.sources(currency).map(|item| item.key.clone()).collect::<Vec<ItemKey>>() {
            left.0 -= self.payer.ledger.apply(&source, std::slice::from_ref(key), left, false).0;
        }
    }

    /// Ends the advances whose bill has not come, or whose money has gone. An objection waits for the bill too.
    pub(crate) fn end_advances(&mut self) {
        let mut advances = std::mem::take(&mut self.payer.advances);
        let is_open = |own: &Payment| own.state.has_left() || own.is_objected();
        let stands = |id| !self.payer.ledger.free_of(id).is_zero() || self.payer.payment(id).is_some_and(is_open);
        advances.retain(|own| own.until > self.today && own.payment.is_none_or(stands));
        self.payer.advances = advances;
    }
}

impl Payer {
    /// Whether a bill would be charged to a card. A card that has stopped working counts, unless a mandate replaces it.
    pub fn pays_by_card(&self, currency: Currency, today: Day) -> bool {
        let is_card = |instrument: &Instrument| Route::of(&instrument.means) == Route::Provider;
        self.collector(currency, today).map_or_else(|| self.instruments.iter().any(is_card), is_card)
    }

    fn payment_of(&self, waiting: &WaitingPurchase) -> Option<&Payment> {
        self.payment(waiting.payment?)
    }

    /// What the payer has objected to before a restore had paid the purchase then, and its bill will be contested.
    fn has_paid(&self, waiting: &WaitingPurchase) -> bool {
        let has_come = |own: &Payment| own.state == PaymentState::Received || (own.is_taken_in && own.is_objected());
        waiting.payment.is_none() || self.payment_of(waiting).is_some_and(has_come)
    }
}
