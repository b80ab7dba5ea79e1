//! A change of a subscription that waits for its money. The card is charged first, and the entry that reports the
//! payment also makes the change. So no bill has to be credited where the card is refused.

use super::event::EventKind;
use super::ledger::ItemKey;
use super::payer::{Advance, AdvancePurpose, Payer, Purchase, WaitingPurchase};
use super::payment::{Direction, Payment, PaymentState, Route};
use super::reference::Reference;
use super::session::{BookedBill, Session, invalid};
use crate::base::calendar::Calendar;
use crate::base::refusal::{Reason, Refusal};

/// A purchase's bill comes at once, or else with the close of its cycle, for which this leaves a month.
const ADVANCE_DAYS: i32 = 62;

impl Purchase {
    /// The event that tells that it has come to nothing.
    pub fn dropped(&self) -> EventKind {
        let Purchase { id, from, due, currency, .. } = self.clone();
        EventKind::Subscription { id, action: "dropped".into(), from, due, currency }
    }

    pub fn event(&self) -> EventKind {
        let Purchase { id, action, from, due, currency, .. } = self.clone();
        EventKind::Subscription { id, action, from, due, currency }
    }
}

impl Session<'_> {
    pub(super) fn buy(&mut self, purchase: &Purchase) -> Result<(), Refusal> {
        let (name, today) = (self.around.name, self.today);
        match &self.payer.purchase {
            Some(known) if known.purchase.contract == purchase.contract => return Ok(()),
            Some(known) => {
                let detail =
                    format!("a change of subscription {} waits for its payment; wait for that", known.purchase.id);
                return Err(Refusal::new(Reason::InUse, detail));
            }
            None => (),
        }
        let amount = self.amount_in((purchase.due, Some(purchase.currency)))?;
        let card = self.payer.collector(amount.1, today).filter(|own| Route::of(&own.means) == Route::Provider);
        let card = card.ok_or_else(|| invalid(format!("the first instrument of '{name}' is no card; add one")))?;
        let instrument = (card.name.clone(), card.means.clone());
        self.check_may_try(card)?;

        let at = self.add_payment(Direction::In, amount, today);
        let payment = &mut self.payer.payments[at];
        (payment.route, payment.instrument) = (Route::Provider, Some(instrument));
        payment.reference = Some(Reference::Subscription(purchase.id.clone()));
        let waiting =
            WaitingPurchase { purchase: purchase.clone(), payment: payment.id, until: self.around.clock.in_a_day() };
        self.payer.purchase = Some(Box::new(waiting));
        self.set_state(at, PaymentState::Planned);
        Ok(())
    }

    /// Drops a purchase whose payment has failed or is late. Money that comes for it after all is the payer's.
    pub(super) fn drop_purchase(&mut self) {
        let payer = &mut self.payer;
        let state = payer.purchase.as_ref().and_then(|own| payer.payment(own.payment)).map(|own| own.state);
        let may_come = state.is_some_and(|state| state.is_under_way() || state == PaymentState::Received);
        let dropped = payer.purchase.take_if(|own| !may_come || own.until <= self.around.clock.now);
        self.events.extend(dropped.map(|own| own.purchase.dropped()));
    }

    /// Takes a purchase out that has been paid, so that the machine makes its change. Its money waits for its bill.
    pub fn take_paid_purchase(&mut self, calendar: &Calendar) -> Option<WaitingPurchase> {
        self.use_free_payment();
        self.drop_purchase();
        let payment = self.payer.payment(self.payer.purchase.as_ref()?.payment)?;
        let is_paid = payment.state == PaymentState::Received;
        let paid = *self.payer.purchase.take_if(|_| is_paid)?;
        let purpose = AdvancePurpose::Purchase(calendar.cycle_of(paid.purchase.from.start()));
        self.payer.advances.push(Advance { payment: paid.payment, purpose, until: self.today.plus(ADVANCE_DAYS) });
        Some(paid)
    }

    /// A purchase takes the money of its lost self, or else of one payment that has enough to spare. The new payment is
    /// then dropped before it leaves.
    fn use_free_payment(&mut self) {
        let payer = &self.payer;
        let new = payer.purchase.as_ref().and_then(|own| payer.payment(own.payment));
        let Some(new) = new.filter(|own| own.state == PaymentState::Planned) else { return };
        let lost = payer.lost_purchases().map(|own| own.0).filter(|old| old.reference == new.reference);
        let has_spare = payer.spare(new.currency) >= new.amount;
        let spare = payer.payments.iter().filter(|old| has_spare && old.has_ended() && !payer.is_advance(old.id));
        let is_enough = |old: &&Payment| {
            (old.direction, old.currency) == (Direction::In, new.currency) && payer.ledger.free_of(old.id) >= new.amount
        };
        let Some(old) = lost.chain(spare).find(is_enough).map(|old| old.id) else { return };
        self.payer.advances.retain(|own| own.payment != old);
        self.payer.purchase.iter_mut().for_each(|own| own.payment = old);
    }

    /// The change of a paid purchase could not be made, so its money is free.
    pub fn release_advance(&mut self, paid: &WaitingPurchase) {
        self.payer.advances.retain(|own| own.payment != paid.payment);
    }

    /// Lets the advances settle a bill that has their purchases. What it does not need of them is free.
    pub(super) fn use_advances(&mut self, bill: &BookedBill) {
        let Payer { advances, ledger, .. } = &mut self.payer;
        let is_billed = |own: &mut Advance| {
            let item = ledger.get(&ItemKey::Payment(own.payment)).filter(|item| item.currency == bill.currency);
            item.is_some_and(|item| match own.purpose {
                AdvancePurpose::Purchase(cycle) => cycle == bill.cycle,
                AdvancePurpose::LostPurchase => item.rest == bill.payable,
                AdvancePurpose::LostItems => false,
            })
        };
        for own in advances.extract_if(.., is_billed).collect::<Vec<Advance>>() {
            ledger.apply(&ItemKey::Payment(own.payment), &[ItemKey::Bill(bill.number)], bill.payable, false);
        }
    }

    /// Ends the advances whose bill has not come, or whose money has gone.
    pub(super) fn end_advances(&mut self) {
        let Payer { advances, ledger, .. } = &mut self.payer;
        advances.retain(|own| own.until > self.today && !ledger.free_of(own.payment).is_zero());
    }
}
