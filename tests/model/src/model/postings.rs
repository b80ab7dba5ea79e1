//! What bills leave to later ones: postings to balances, and how the first bill of a cycle was converted.

use std::collections::BTreeMap;

use super::balance::{of_year, parts};
use super::calendar::{Cycle, cycle_name, months};
use super::currency::exchange_of;
use super::exact::{Exact, Total as _, rounded, whole};
use super::ledger::Root;
use super::paid_terms::taxes_of;
use super::refunds::{of, refunded};
use super::rounding::SCALE;
use super::series::in_force;
use super::series::{list, number};
use super::year_bills::YearTerms;

/// What bills charge, as far as refunds have to know it.
#[derive(Default)]
pub struct Charges {
    /// What was paid in advance and what was charged as a shortfall, by balance.
    pub returnable: BTreeMap<String, Exact>,
}

/// A bill that is refunded.
pub struct RefundedBill {
    pub cycle: Cycle,
    /// All bills that its payer has of the cycle.
    pub all: Charges,
    /// What earlier refunds of the cycle have paid back of what may come back.
    pub before: BTreeMap<String, Exact>,
    /// What it charged of prepayments, by balance.
    pub bought: BTreeMap<String, Exact>,
    /// The exchange rate from the price list's currency to its own; 1 where they are the same.
    pub rate: Exact,
    /// Of its currency.
    pub decimals: i32,
}

impl Root {
    /// Notes what a cycle's bills use of balances; what they used by earlier bills of the cycle is in it.
    pub fn post(&mut self, cycle: Cycle, postings: BTreeMap<String, Exact>) {
        self.posted.insert(cycle, postings);
    }

    /// What bills of some cycles used of balances.
    pub(super) fn used(&self, cycles: impl std::ops::RangeBounds<Cycle> + Clone) -> BTreeMap<String, Exact> {
        let mut used: BTreeMap<String, Exact> = BTreeMap::new();
        let all = self.posted.range(cycles.clone()).chain(self.refunds.range(cycles));
        for (name, amount) in all.flat_map(|(_, posted)| posted) {
            *used.entry(name.clone()).or_insert_with(|| whole(0)) += amount;
        }
        used
    }

    /// The documents of the cycles within a year before one, oldest first, with what their bills posted.
    pub(super) fn year_terms(&self, cycle: Cycle) -> Vec<YearTerms<'_>> {
        let mut all: Vec<YearTerms<'_>> = Vec::new();
        for other in cycle - 11..cycle {
            let Some(posted) = self.posted.get(&other) else { continue };
            let catalogue = Root::governing(&self.catalogues, other).expect("a cycle with bills has a price list");
            if all.last().is_none_or(|last| !std::ptr::eq(last.catalogue, catalogue)) {
                all.push(YearTerms { catalogue, posted: BTreeMap::new() });
            }
            let sums = &mut all.last_mut().expect("there is one").posted;
            posted.iter().for_each(|(name, amount)| *sums.entry(name.clone()).or_insert_with(|| whole(0)) += amount);
        }
        all
    }

    /// What bills of later cycles used of balances. A commitment that ended within its year was settled by what had
    /// been retired until then: what goes on with the year is no matter to it.
    pub(super) fn used_later(&self, cycle: Cycle) -> BTreeMap<String, Exact> {
        let mut used = self.used(cycle + 1..);
        // The earliest end comes last and counts.
        for name in self.used(cycle..).keys().rev().filter(|name| name.starts_with("committed/")) {
            let parts: Vec<&str> = name.split('/').collect();
            let (begins, ends) = (months(&parts[2][..7]), months(&parts[2][12..19]));
            for kind in ["retired", "marketplace"] {
                let name = of_year(kind, parts[1], begins);
                let until_then = self.used(cycle + 1..ends.max(cycle + 1)).remove(&name);
                used.insert(name, until_then.unwrap_or_else(|| whole(0)));
            }
        }

        // Each cycle that drew of a balance has to keep within the amount that it knew; what came after it need not.
        for (later, posted) in self.posted.range(cycle + 1..) {
            let clauses = Root::governing(&self.contracts, *later).map_or(&[][..], |own| list(own, "clauses"));
            for (name, _) in posted.iter().filter(|(_, drawn)| **drawn > whole(0)) {
                let (kind, id) = parts(name);
                let mechanism = if kind == "discount" { "fixed_discount" } else { kind };
                if let Some(clause) = clauses.iter().find(|own| own["id"] == id && own["mechanism"] == mechanism) {
                    let after = self.posted.range(later + 1..).filter_map(|(_, posted)| posted.get(name));
                    let amount = after.fold(number(&clause["amount"], "0"), |sum, own| sum + own);
                    let least = used.entry(format!("later_amount/{name}")).or_insert(amount.clone());
                    *least = amount.min(least.clone());
                }
            }
        }

        // A balance that the cycle gave back to has at least the amount that its clause last had.
        for (name, _) in self.posted.get(&cycle).into_iter().flatten().filter(|(_, drawn)| **drawn < whole(0)) {
            let (kind, id) = parts(name);
            let versions = self.contracts.iter().rev().filter(|(from, _)| *from <= cycle);
            let mut clauses = versions.flat_map(|(_, contract)| list(contract, "clauses"));
            let mechanism = if kind == "discount" { "fixed_discount" } else { kind };
            if let Some(clause) = clauses.find(|own| own["id"] == id && own["mechanism"] == mechanism) {
                let most = used.entry(format!("later_amount/{name}")).or_default();
                *most = number(&clause["amount"], "0").max(most.clone());
            }
        }
        used
    }

    /// A payer was billed for a cycle: later bills of it are converted as this one was.
    pub fn settle_exchange(&mut self, cycle: Cycle, payer: &str) {
        let name = cycle_name(cycle);
        let exchange = match Root::governing(&self.contracts, cycle) {
            Some(contract) if in_force(contract, &name) => exchange_of(contract, payer, &name),
            _ => None,
        };
        self.exchanged.entry(cycle).or_default().entry(payer.to_owned()).or_insert(exchange);
    }
}

impl Root {
    /// What of all that a payer was billed for a cycle bills of others gave back by themselves, in money.
    pub fn given_back(&self, bill: &RefundedBill) -> Exact {
        let all = self.used(..);
        let (mut sum, mut taxes) = (whole(0), whole(0));
        let mut all_kept: BTreeMap<String, Exact> = BTreeMap::new();
        for (name, charged) in bill.all.returnable.iter().filter(|(_, charged)| **charged > whole(0)) {
            let back = charged - of(&all, name).min(charged.clone()).max(whole(0));
            let refunds = refunded(name);
            let kept = (of(&bill.before, &refunds) - of(&all, &refunds)).max(whole(0));
            let kept = all_kept.entry(refunds).or_insert(kept);
            let in_money = (&back - &*kept).max(whole(0));
            *kept -= back - &in_money;
            let shares = taxes_of(&all, name).into_iter().map(|(.., share)| share);
            // A tax that is included in the price is noted below zero, and adds nothing.
            let added = shares.filter(|share| *share > whole(0));
            taxes +=
                added.map(|share| rounded(&(rounded(&(&in_money * &bill.rate), SCALE) * share), bill.decimals)).total();
            sum += rounded(&(in_money * &bill.rate), SCALE);
        }
        rounded(&(sum + taxes), bill.decimals)
    }

    /// Notes a refund with these net amounts by SKU. `claims` are its postings for what may come back by itself; none
    /// may exceed what is still paid.
    pub fn refund(
        &mut self,
        bill: &RefundedBill,
        nets: &BTreeMap<String, Exact>,
        claims: BTreeMap<String, Exact>,
    ) -> BTreeMap<String, Exact> {
        let (all, mut noted) = (self.used(..), claims);
        for (name, amount) in &noted {
            let paid = bill.all.returnable.iter().find(|(paid, _)| refunded(paid) == *name).map(|(_, paid)| paid);
            assert!(
                paid.is_some_and(|paid| rounded(&(amount - paid), 6) <= whole(0)),
                "{name} is credited with {amount} of {paid:?}"
            );
        }

        // Then purchases of prepayments: what they could still pay for, and what they have paid for.
        for (name, charged) in &bill.bought {
            let (_, clause) = name.split_once('/').expect("a balance has a kind");
            let [drawn, unused, used] = ["prepayment", "refunded", "refunded_use"].map(|of| format!("{of}/{clause}"));
            let [bought, drawn, unused_then, used_then] = [name, &drawn, &unused, &used].map(|name| of(&all, name));
            let whole_of = (&bought - &unused_then - &used_then).min(charged.clone()).max(whole(0));
            let part = whole_of.min(rounded(&(of(nets, clause) / &bill.rate), SCALE).max(whole(0)));
            let drawn = drawn + of(&all, &format!("forfeited/{clause}"));
            let could_pay = (bought - unused_then - drawn.max(used_then)).max(whole(0));
            let of_unused = could_pay.min(part.clone());
            noted.extend(
                [(unused, of_unused.clone()), (used, part - of_unused)].into_iter().filter(|(_, own)| !own.is_zero()),
            );
        }

        // The cycle remembers the refund, so that nothing comes back twice.
        let known = self.refunds.entry(bill.cycle).or_default();
        noted.iter().for_each(|(name, part)| *known.entry(name.clone()).or_insert_with(|| whole(0)) += part);
        noted
    }
}
