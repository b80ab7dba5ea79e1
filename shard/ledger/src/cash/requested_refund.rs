//! Refunds unapplied cash at a person's request.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};

use super::payment::{Direction, Dispute, PaymentState, Route};
use super::reference::Reference;
use crate::by_hand::{room, same_or_conflict, taken};
use crate::ledger::{ITEMS_MAX, total};
use crate::session::{Session, invalid};

impl Session<'_> {
    pub(crate) fn pay_back(
        &mut self,
        reference: &Reference,
        wanted: Option<Money>,
        currency: Option<Currency>,
        by_hand: Option<Route>,
    ) -> Result<(), Refusal> {
        let known = self.with_reference(reference)?;
        if let Some(first) = known.first() {
            let is_same =
                first.direction == Direction::Out && first.instrument.is_none().then_some(first.route) == by_hand;
            let is_same = is_same && currency.is_none_or(|own| own == first.currency);
            let (gone, currency) = (total(known.iter().map(|own| own.amount)), first.currency);
            if is_same && known.iter().all(|own| own.is_just_taken_in(self.today)) {
                return self.finish_payback(reference, wanted, (gone, currency));
            }
            return same_or_conflict(is_same && wanted.is_none_or(|own| own == gone), taken(reference, first));
        }

        if let Some(day) = self.payer.held_until(self.today).filter(|_| by_hand.is_none()) {
            let detail =
                format!("cash refunds to payer '{}' are on hold until {day}; release the hold first", self.around.name);
            return Err(Refusal::new(Reason::InUse, detail));
        }
        (!matches!(reference, Reference::Entry(_))).then(|| self.use_reference(reference)).transpose()?;
        let currency = self.currency_in(currency)?;
        let spare = self.payer.spare(currency);
        let most = if by_hand.is_some() { spare } else { self.may_be_sent(currency) };
        let amount = wanted.map_or(Ok((most, currency)), |own| self.amount_in((own, Some(currency))))?;
        if amount.0.is_zero() || amount.0 > most {
            return Err(self.too_much_back(most, currency));
        }
        let Some(route) = by_hand else {
            self.plan_paybacks(amount, Some(reference));
            return Ok(());
        };
        room(self.payer.payments.len(), ITEMS_MAX, "payments in its ledger", "wait until old payments expire")?;
        let at = self.add_booking(Direction::Out, amount, (route, reference));
        self.arrive(at);
        Ok(())
    }

    /// A restore forgets those parts of a payback that had not left yet. They are planned when it is asked for again.
    fn finish_payback(
        &mut self,
        reference: &Reference,
        wanted: Option<Money>,
        (gone, currency): (Money, Currency),
    ) -> Result<(), Refusal> {
        let is_held = self.payer.held_until(self.today).is_some();
        let most = if is_held { Money::ZERO } else { self.may_be_sent(currency) };
        let wanted = wanted.map(|own| self.amount_in((own, Some(currency)))).transpose()?;
        let rest = wanted.map_or(most, |(own, _)| Money(own.0 - gone.0));
        if rest < Money::ZERO || rest > most {
            let (gone, most) = (gone.in_currency(currency), most.in_currency(currency));
            let detail = format!(
                "{gone} was already refunded under reference '{reference}' before the cluster was restored from a \
                 backup; at most {most} more can be refunded under that reference"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        self.plan_paybacks((rest, currency), Some(reference));
        Ok(())
    }

    /// Says why no more than `most` can go back, and what would help.
    fn too_much_back(&self, most: Money, currency: Currency) -> Refusal {
        let Self { payer, around, .. } = self;
        let (spare, most) = (payer.spare(currency).in_currency(currency), most.in_currency(currency));
        if spare == most {
            let is_planned = payer.last_payback(currency).is_some_and(|own| own.state == PaymentState::Planned);
            let next = match payer.advances.iter().map(|own| own.until).max() {
                Some(day) => format!(
                    "the rest of the unapplied cash is reserved for a bill that was paid in advance, until {day} at \
                     the latest"
                ),
                None if is_planned => {
                    "to cancel a cash refund that has not been sent yet, put the payer on hold".to_owned()
                }
                None => "no more can be refunded".to_owned(),
            };
            return invalid(format!(
                "payer '{}' has {spare} of unapplied cash available for a refund; {next}",
                around.name
            ));
        }
        let next = match () {
            () if payer.payments.iter().any(|own| own.dispute == Some(Dispute::Asked)) => {
                "wait for the open dispute to end, because the dispute may reverse the payment that you want to refund"
            }
            () if payer.account_for(currency).is_some() => {
                "refund the rest outside Reckoner and record it as refunded by hand"
            }
            () => {
                "add a bank account for the payer, or refund the rest outside Reckoner and record it as refunded by \
                 hand"
            }
        };
        invalid(format!(
            "the payer has {spare} of unapplied cash, but only {most} can be refunded to the original payment method; \
             {next}"
        ))
        .with_next_step(NextStep::RefundCash)
    }
}
