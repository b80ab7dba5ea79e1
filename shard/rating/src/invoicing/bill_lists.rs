//! Lists the documents of a cycle. Voided bills and one-off invoices are listed like any other, but rating and credit
//! notes must not count them as part of what the cycle has charged.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::cycle::{BillingRun, Cycles, IssuedBill, OffCycleBills, Phase, post};
use super::kind::{Cause, Kind, Refund};

/// A document with the run that issued it. The bills of a close have no run.
type ListedBill<'a> = (Option<&'a BillingRun>, &'a IssuedBill);

impl IssuedBill {
    /// The payer and the position among its bills.
    pub fn key(&self) -> (&AccountId, u64) {
        (&self.payer, self.number)
    }

    /// Its kind, given the run that issued it. A void issues credit notes, a new bill, and corrections for any other
    /// payers whom the corrected documents affect.
    pub fn kind(&self, run: Option<&BillingRun>) -> Kind {
        match run.map(|run| &run.cause) {
            Some(Cause::Void(void)) if self.payer != void.payer => Kind::Correction,
            Some(Cause::Void(void)) if void.cancelled_by(self.number).is_some() => Kind::Void,
            Some(Cause::Void(void)) if self.number > void.new_bill() => Kind::Refund,
            _ => run.map_or(Kind::Anniversary, BillingRun::kind),
        }
    }

    /// The position of the document that it credits or cancels.
    pub fn reverses(&self, run: Option<&BillingRun>) -> Option<u64> {
        match (&run?.cause, self.kind(run)) {
            (Cause::Refund(refund), _) => Some(refund.number),
            (Cause::Void(void), Kind::Void) => void.cancelled_by(self.number),
            (Cause::Void(void), Kind::Refund) => Some(void.new_bill()),
            _ => None,
        }
    }
}

impl Cycles {
    /// The number of bills that the close of a cycle in memory has issued.
    pub fn closing_bills(&self, cycle: CycleId) -> usize {
        self.find(cycle).map_or(0, |cut| if let Phase::Issued { bills, .. } = &cut.phase { bills.len() } else { 0 })
    }

    /// The bills that a cycle has so far without its refunds, oldest first, with what made them: no billing run means
    /// its close.
    pub fn bills_of(&self, cycle: CycleId) -> impl Iterator<Item = (Option<&BillingRun>, &IssuedBill)> {
        let off_cycle = move |interim: bool| {
            let off_cycle = self.off_cycle_of(cycle).filter(move |own_run| own_run.run.interim == interim);
            off_cycle.flat_map(with_run).filter(|(run, bill)| bill.kind(*run) != Kind::Refund)
        };
        let closed = match self.find(cycle).map(|cut| &cut.phase) {
            Some(Phase::Issued { bills, .. }) => bills.as_slice(),
            Some(Phase::Closing) | None => &[],
        };
        off_cycle(true).chain(closed.iter().map(|bill| (None, bill))).chain(off_cycle(false))
    }

    /// The refunds of a cycle's bills, oldest first.
    pub fn refunds_of(&self, cycle: CycleId) -> impl Iterator<Item = (Option<&BillingRun>, &IssuedBill)> {
        self.off_cycle_of(cycle).flat_map(with_run).filter(|(run, bill)| bill.kind(*run) == Kind::Refund)
    }

    pub fn off_cycle_of(&self, cycle: CycleId) -> impl Iterator<Item = &OffCycleBills> {
        self.off_cycle.iter().filter(move |own_run| own_run.run.cycle == cycle)
    }

    /// Whether a cycle in memory has shadow bills. `None` until its cutoff or its first bill settles that.
    pub fn is_shadow(&self, cycle: CycleId) -> Option<bool> {
        let first_bill = || Some(&self.off_cycle_of(cycle).find(|own| !own.bills.is_empty())?.run.inputs);
        self.find(cycle).map(|cut| &*cut.inputs).or_else(first_bill).map(|inputs| inputs.is_shadow)
    }

    /// A bill of a cycle that is not a refund.
    pub fn bill(&self, cycle: CycleId, key: (&AccountId, u64)) -> Option<ListedBill<'_>> {
        self.bills_of(cycle).find(|(_, bill)| bill.key() == key)
    }

    /// The body hashes of the bills that the run in progress voids, oldest first.
    pub fn bills_being_voided(&self) -> Vec<Hash> {
        let Some(BillingRun { cycle, cause: Cause::Void(void), .. }) = &self.run else { return Vec::new() };
        let documents = self.bills_of(*cycle).chain(self.refunds_of(*cycle)).map(|(_, bill)| bill);
        let mut voided = Vec::from_iter(documents.filter(|bill| void.cancels(bill.key())));
        voided.sort_by_key(|bill| bill.number);
        voided.into_iter().map(|bill| bill.body_hash).collect()
    }

    /// The keys of a cycle's bills that were voided.
    pub fn voided_bills(&self, cycle: CycleId) -> BTreeSet<(&AccountId, u64)> {
        let voids = self.off_cycle_of(cycle).filter_map(|own| match &own.run.cause {
            Cause::Void(void) => Some(void.cancelled.iter().map(|number| (&void.payer, *number))),
            _ => None,
        });
        voids.flatten().collect()
    }

    /// The bills that add up to a cycle's rated charges, oldest first, and then their refunds.
    pub fn rated_documents(&self, cycle: CycleId) -> impl Iterator<Item = ListedBill<'_>> {
        let mut excluded = self.voided_bills(cycle);
        for own in self.off_cycle_of(cycle) {
            match &own.run.cause {
                Cause::Void(void) => excluded.extend(own.bills.iter().take(void.cancelled.len()).map(IssuedBill::key)),
                Cause::Refund(refund) if !excluded.contains(&(&refund.payer, refund.number)) => {}
                Cause::Refund(_) | Cause::OneOff(_) => excluded.extend(own.bills.iter().map(IssuedBill::key)),
                _ => {}
            }
        }
        self.bills_of(cycle).chain(self.refunds_of(cycle)).filter(move |(_, bill)| !excluded.contains(&bill.key()))
    }

    /// The rated documents that balances and quotes depend on. The invoices of top-ups matter only for their exchange
    /// rate, which each payer's first bill has, and for credit notes.
    pub fn balance_documents(&self, cycle: CycleId) -> impl Iterator<Item = ListedBill<'_>> {
        let mut later = self.off_cycle.iter().filter(|bills| bills.run.cycle >= cycle);
        let (has_notes, mut payers) = (later.any(|bills| matches!(bills.run.cause, Cause::Refund(_))), BTreeSet::new());
        self.rated_documents(cycle).filter(move |(run, bill)| {
            let is_first = payers.insert(&bill.payer);
            has_notes || is_first || run.is_none_or(|run| run.cause != Cause::TopUp)
        })
    }

    /// The summed postings of an open cycle's bills. `None` if its balances also depend on their lines: after a credit
    /// note, or if a bill may have invoiced what an earlier one overdrew.
    pub fn recorded_draws(&self, cycle: CycleId) -> Option<BTreeMap<BalanceKey, Money>> {
        let mut later = self.off_cycle.iter().filter(|bills| bills.run.cycle >= cycle);
        if cycle < self.open || later.any(|bills| matches!(bills.run.cause, Cause::Refund(_) | Cause::Void(_))) {
            return None;
        }
        let (mut drawn, mut is_funded) = (BTreeMap::new(), false);
        for bills in self.off_cycle_of(cycle).filter(|bills| !matches!(bills.run.cause, Cause::OneOff(_))) {
            let has = |kind: BalanceKind| bills.postings.iter().any(|posting| posting.balance.kind == kind);
            if has(BalanceKind::Refunded) || is_funded && bills.run.cause != Cause::TopUp {
                return None;
            }
            is_funded |= has(BalanceKind::Credit) || has(BalanceKind::Prepayment);
            bills.postings.iter().for_each(|posting| post(&mut drawn, &posting.balance, posting.amount));
        }
        Some(drawn)
    }

    /// The other documents that limit a credit for a bill: the refunds of a one-off invoice, or else all rated bills
    /// and refunds that its payer has in the cycle.
    pub(super) fn related_documents(&self, cycle: CycleId, (run, bill): ListedBill<'_>) -> Vec<ListedBill<'_>> {
        if bill.kind(run) != Kind::OneOff {
            let is_other = |(_, own): &ListedBill<'_>| own.payer == bill.payer && own.number != bill.number;
            return self.rated_documents(cycle).filter(is_other).collect();
        }
        let credits_it =
            |run: &BillingRun| matches!(&run.cause, Cause::Refund(own) if (&own.payer, own.number) == bill.key());
        self.refunds_of(cycle).filter(|(run, _)| run.is_some_and(credits_it)).collect()
    }

    /// The hashes of the bill that is refunded, and of the other documents that limit the refund.
    pub fn refund_of(&self, cycle: CycleId, refund: &Refund) -> Option<(Hash, Vec<Hash>)> {
        let billed = self.bill(cycle, (&refund.payer, refund.number))?;
        Some((
            billed.1.body_hash,
            self.related_documents(cycle, billed).iter().map(|(_, bill)| bill.body_hash).collect(),
        ))
    }
}

fn with_run(own_run: &OffCycleBills) -> impl Iterator<Item = ListedBill<'_>> {
    own_run.bills.iter().map(|bill| (Some(&own_run.run), bill))
}
