//! Checks requests for credit notes, voids and one-off invoices, and recognises those that are repeated.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::power_of_ten;
use reckoner_terms::holdings::split::has_hash;

use super::cycle::{BillingRun, Cycles, Inputs, IssuedBill};
use super::kind::{Cause, Kind, OneOff, REFUND_TEXT_MAX, Refund, Void};
use crate::body::bill::bill_number;

impl Cycles {
    /// The run that an earlier copy of a request has started.
    ///
    /// # Errors
    /// An earlier request had the same key, but other contents.
    pub fn repeated(&self, cycle: CycleId, cause: &Cause) -> Result<Option<BillingRun>, Refusal> {
        match cause {
            Cause::Refund(refund) => self.refunded(cycle, refund),
            Cause::Void(void) => self.voided(void),
            Cause::OneOff(one_off) => self.invoiced(one_off),
            _ => Ok(None),
        }
    }

    /// The refund of that reference, where it was made before.
    fn refunded(&self, cycle: CycleId, refund: &Refund) -> Result<Option<BillingRun>, Refusal> {
        let of_bill = |own: &Refund| (&own.payer, own.number) == (&refund.payer, refund.number);
        for own_run in self.off_cycle.iter().filter(|own_run| own_run.run.cycle == cycle) {
            match &own_run.run.cause {
                Cause::Refund(own) if of_bill(own) && own.reference == refund.reference => {
                    if *own == (Refund { unspent: own.unspent.clone(), ..refund.clone() }) {
                        return Ok(Some(own_run.run.clone()));
                    }
                    let detail = format!(
                        "this bill already has a credit note with reference '{}', for the amount {} and the reason \
                         '{}'; use a different reference",
                        own.reference, own.amount, own.reason
                    );
                    return Err(Refusal::new(Reason::VersionConflict, detail));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    fn voided(&self, void: &Void) -> Result<Option<BillingRun>, Refusal> {
        let found = self.runs().find_map(|run| match &run.cause {
            Cause::Void(own) if own.cancels((&void.payer, void.number)) => Some((run, own)),
            _ => None,
        });
        let Some((run, known)) = found else { return Ok(None) };
        let is_used = |json: &Vec<u8>| run.inputs.contract.is_some_and(|(_, hash)| has_hash(json, &hash));
        if (&known.reason, known.latest_catalogue) == (&void.reason, void.latest_catalogue)
            && void.contract.as_ref().is_none_or(is_used)
        {
            return Ok(Some(run.clone()));
        }
        let detail = format!(
            "{} was already voided; to change it again, void the bill that replaced it",
            bill_number(&void.payer, void.number)
        );
        Err(Refusal::new(Reason::VersionConflict, detail))
    }

    fn invoiced(&self, one_off: &OneOff) -> Result<Option<BillingRun>, Refusal> {
        let found = self.runs().find_map(|run| match &run.cause {
            Cause::OneOff(own) if (&own.payer, &own.reference) == (&one_off.payer, &one_off.reference) => {
                Some((run, own))
            }
            _ => None,
        });
        let is_voided = |run: &BillingRun| {
            let mut bills = self.off_cycle.iter().filter(|own| own.run == *run).flat_map(|own| &own.bills);
            bills.any(|bill| self.voided_bills(run.cycle).contains(&bill.key()))
        };
        if found.is_some_and(|(run, known)| known.digest != one_off.digest || is_voided(run)) {
            let detail = format!(
                "payer '{}' already has a one-off invoice with reference '{}' that has other lines or was voided; use \
                 a different reference",
                one_off.payer, one_off.reference
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        Ok(found.map(|(run, _)| run.clone()))
    }

    /// The finished runs in memory, and the one in progress.
    fn runs(&self) -> impl Iterator<Item = &BillingRun> {
        self.off_cycle.iter().map(|own| &own.run).chain(&self.run)
    }

    pub(super) fn check_refund(&self, cycle: CycleId, refund: &Refund) -> Result<(), Refusal> {
        let (_, bill) = self.creditable(cycle, (&refund.payer, refund.number))?;
        if self.is_shadow(cycle) == Some(true) {
            let detail = format!(
                "{} is a shadow bill, which has charged nobody and cannot be refunded; issue the credit note in the \
                 system that billed {cycle}",
                bill_number(&bill.payer, bill.number)
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        check_amount(refund.amount, bill.currency)?;
        check_text("reason", &refund.reason)?;
        check_text("reference", &refund.reference)
    }

    /// Checks a request for a void, and fills in what its run will issue. `has_other_tax` says whether the taxes or the
    /// currency of earlier inputs differ from the corrected ones.
    pub fn complete_void(
        &self,
        cycle: CycleId,
        (void, machine): (&Void, u32),
        has_other_tax: &mut dyn FnMut(&Inputs) -> bool,
    ) -> Result<Void, Refusal> {
        let (run, bill) = self.creditable(cycle, (&void.payer, void.number))?;
        check_text("reason", &void.reason)?;
        let (notes, related): (Vec<_>, Vec<_>) = self
            .related_documents(cycle, (run, bill))
            .into_iter()
            .partition(|(run, other)| other.kind(*run) == Kind::Refund);
        if let Some((_, refund)) = notes.first().filter(|_| !Rules::of(machine).has_open_items()) {
            let detail = format!(
                "{} cannot be voided, because credit note {} has already reversed charges of {cycle}; credit the rest \
                 by another credit note, and bill the right amount by a one-off invoice",
                bill_number(&bill.payer, bill.number),
                bill_number(&refund.payer, refund.number)
            );
            return Err(Refusal::new(Reason::InvalidValue, detail).with_next_step(NextStep::CreditBill));
        }

        // A new bill that charged the difference to bills with other taxes would not be a valid tax invoice.
        let mut cancelled = [vec![(run, bill)], related].concat();
        let is_outdated = |(run, own): &(Option<&BillingRun>, &IssuedBill)| match run {
            Some(run) if matches!(&run.cause, Cause::Void(other) if other.payer != own.payer) => true,
            Some(run) => has_other_tax(&run.inputs),
            None => self.find(cycle).is_some_and(|cut| has_other_tax(&cut.inputs)),
        };
        if !cancelled.iter().any(is_outdated) {
            cancelled.truncate(1);
        }
        let numbers = Vec::from_iter(cancelled.iter().map(|(_, bill)| Some(bill.number)));
        cancelled.extend(notes.into_iter().filter(|(run, note)| numbers.contains(&note.reverses(*run))));
        cancelled.sort_by_key(|(_, own)| own.number);

        let replacement = match bill.kind(run) {
            Kind::OneOff => None,
            _ if cycle < self.open => Some(Kind::Reissue),
            _ if cancelled.iter().any(|(run, own)| own.kind(*run) == Kind::Interim) => Some(Kind::Interim),
            kind => Some(kind),
        };
        if replacement.is_none() && void.contract.is_some() {
            let detail = "a one-off invoice is not reissued; void it without a contract, apply the contract, and then \
                          create a new invoice";
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        let credit_note = self.chains.get(&void.payer).map_or(0, |chain| chain.count) + 1;
        Ok(Void {
            cancelled: cancelled.iter().map(|(_, own)| own.number).collect(),
            credit_note,
            replacement,
            ..void.clone()
        })
    }

    /// A bill that a credit note can refer to.
    fn creditable(
        &self,
        cycle: CycleId,
        key @ (payer, number): (&AccountId, u64),
    ) -> Result<(Option<&BillingRun>, &IssuedBill), Refusal> {
        let Some((run, bill)) = self.bill(cycle, key) else {
            let detail =
                format!("cannot issue a credit note: payer '{payer}' has no bill number {number} in cycle {cycle}");
            return Err(Refusal::new(Reason::NotFound, detail));
        };
        if bill.kind(run) == Kind::Void || self.voided_bills(cycle).contains(&key) {
            let what = if bill.kind(run) == Kind::Void { "is a credit note" } else { "was voided" };
            let detail =
                format!("{} {what}, so it cannot be credited; specify the reissued bill", bill_number(payer, number));
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        Ok((run, bill))
    }
}

fn check_text(what: &str, text: &str) -> Result<(), Refusal> {
    if text.is_empty() || text.len() > REFUND_TEXT_MAX {
        let detail =
            format!("the {what} of a credit note has {} bytes, but must have 1 to {REFUND_TEXT_MAX}", text.len());
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    Ok(())
}

/// A refund is above zero and whole in the minor unit.
fn check_amount(amount: Money, currency: Currency) -> Result<(), Refusal> {
    let decimals = currency.minor_unit();
    if amount <= Money::ZERO || amount.0 % power_of_ten(SCALE - decimals) != 0 {
        let detail = format!(
            "{amount} {currency} is not a valid amount for a credit note; use an amount above zero with at most \
             {decimals} decimal places"
        );
        return Err(Refusal::new(Reason::InvalidValue, detail));
    }
    Ok(())
}
