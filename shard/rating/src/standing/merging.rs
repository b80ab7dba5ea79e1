//! Adds up the counters of accounts that the terms treat alike, so that a large hierarchy rates like a small one.
//!
//! A bill divides shared amounts among accounts in steps of 10^-12, so the sums of a merged bill can differ from it in
//! their last digits. Terms under which such a difference could grow are not merged. Callers rate every account if an
//! amount is within [`tolerance`] of a limit or of a rounding boundary.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use reckoner_core::account::tree::Account;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::catalogue::{MeterIndex, SkuIndex};
use reckoner_core::pricing::document::pool::{Attribution, PoolPeriod};
use reckoner_core::pricing::document::{Aggregation, RoundingAt, TaxRounding};
use reckoner_core::pricing::order::{DEFAULT_ORDER, Stage, order_under};
use reckoner_core::pricing::pool::{SplitBy, SplitKey};
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_core::pricing::scope::Scope;
use reckoner_core::pricing::selector::Pattern;
use reckoner_core::usage::counter::SideCell;
use reckoner_terms::clauses::steps::Steps;
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::clause::FeePer;
use reckoner_terms::document::scope::{PercentBase, TierModel};

use super::entitlements::CurrentCap;
use crate::body::bill::{BillBody, Source};
use crate::input::{Counter, FoldInput};

/// Only looked up, never iterated.
type Lookup<K, V> = HashMap<K, V, FixedState>;

/// A thousand steps for each counter. One division is off by less than one step for each.
pub fn tolerance(counters: usize) -> Money {
    Money(counters as i128 * 1_000)
}

/// The merged counters, each under one of its accounts. `None` if the terms need every account.
pub fn merge_accounts<'a>(
    input: &FoldInput<'_>,
    counters: impl Iterator<Item = Counter<'a>>,
    caps: &[CurrentCap<'_>],
) -> Option<Vec<Counter<'a>>> {
    let is_invoiced = |clause: &Clause| {
        input.contract.is_some_and(|contract| !contract.invoiced.of(clause.id.as_str(), input.cycle).is_empty())
    };
    let mut plans = input.contract.into_iter().flat_map(|contract| contract.plans());
    let can_merge = input.catalogue.rounding.at == RoundingAt::Total
        && !plans.any(|(_, plan)| input.catalogue.is_reservation(&plan.plan))
        && input.credited.0.is_empty()
        && input.settled.values().all(Option::is_none)
        && clauses(input).all(|clause| is_mergeable(clause) && !is_invoiced(clause));
    let classes = can_merge.then(|| account_classes(input, caps))??;

    let (accounts, mut position) = (input.hierarchy.accounts(), 0);
    let (mut by_address, mut by_value) = (Lookup::default(), Lookup::default());
    let (mut meters, mut positions, mut merged) = (BTreeMap::new(), Lookup::default(), Vec::<Counter<'a>>::new());

    // The day logs of several accounts cannot be borrowed as one, so they are divided if the contract may need days.
    let has_dates = input.contract.is_some_and(|contract| contract.plans().next().is_some())
        || clauses(input).any(|clause| !clause.days.is_empty());
    let divide = |month: Counter<'a>| {
        let is_divided = has_dates && month.observations.is_empty() && !month.days.is_empty();
        let day = move |(bucket, SideCell { value, records })| Counter { bucket, value, records, days: &[], ..month };
        is_divided.then(|| month.by_day().map(day)).into_iter().flatten().chain((!is_divided).then_some(month))
    };
    for counter in counters.flat_map(divide) {
        // Counters mostly come in the order of the accounts, and share their dimensions in memory.
        let (account, dimensions) = (&counter.series.account, &counter.series.dimensions);
        let nearby = (position..accounts.len()).take(2).find(|at| accounts[*at].id == *account);
        position = nearby.or_else(|| accounts.binary_search_by(|entry| entry.id.cmp(account)).ok())?;
        let kind = *by_address.entry(Arc::as_ptr(dimensions)).or_insert_with(|| {
            let next = by_value.len();
            let is_pooled = *meters.entry(counter.meter).or_insert_with(|| is_pooled(input, counter.meter));
            is_pooled.then(|| *by_value.entry(dimensions).or_insert(next))
        });

        let next = merged.len();
        let at = kind.map_or(next, |kind| *positions.entry((classes[position], kind, counter.bucket)).or_insert(next));
        match merged.get_mut(at) {
            _ if kind.is_some() && (counter.value < 0 || has_dates && !counter.days.is_empty()) => return None,
            Some(sum) => {
                (sum.value, sum.records) =
                    (sum.value.checked_add(counter.value)?, sum.records.checked_add(counter.records)?)
            }
            // Pooled prices do not look at the records that corrections have cancelled.
            None if kind.is_some() => merged.push(Counter { observations: &[], days: &[], ..counter }),
            None => merged.push(counter),
        }
    }
    Some(merged)
}

/// Whether it makes no difference which accounts a credit pays before it runs out.
pub fn is_order_irrelevant(input: &FoldInput<'_>, credit: &Clause) -> bool {
    let stages = input.stages(input.contract);
    let later = stages.iter().skip_while(|stage| !credit.stages().contains(stage));
    let is_later =
        |clause: &&Clause| clause.id != credit.id && later.clone().any(|stage| clause.stages().contains(stage));
    let is_uniform = |clause: &Clause| {
        let has_one_base = match &clause.mechanism {
            Mechanism::Tax(_) => input.catalogue.tax_rounding == TaxRounding::PerRate,
            Mechanism::Credit(credit) => credit.sharing,
            Mechanism::Prepayment(_) | Mechanism::Fee(_) => true,
            // A later credit can also pay the charges of clauses, which percentages leave out.
            Mechanism::Percent(_) | Mechanism::Commitment(_) => {
                credit.stages() == [Stage::CreditsBefore] && stages == order_under(input.rules, &DEFAULT_ORDER)
            }
            _ => false,
        };
        has_one_base
            && clause.days.is_empty()
            && clause.exclusive_group.is_none()
            && scopes(clause).all(Scope::is_everything)
    };
    input.hierarchy.payers().len() == 1
        && input.contract.is_none_or(|contract| contract.subscriptions.is_empty())
        && clauses(input).filter(is_later).all(is_uniform)
}

/// Whether an amount rounds to the same value if it is off by the tolerance.
pub fn rounds_alike(amount: Money, rule: &RoundingRule, tolerance: Money) -> bool {
    rule.round(Money(amount.0 - tolerance.0)) == rule.round(Money(amount.0 + tolerance.0))
}

/// The same for the total and all taxes of a bill.
pub fn bill_rounds_alike(bill: &BillBody, rule: &RoundingRule, tolerance: Money) -> bool {
    let (mut amounts, mut by_rate) = (vec![bill.total], BTreeMap::<_, Money>::new());
    for line in bill.lines.iter().filter(|line| line.stage == Stage::Tax) {
        let Source::Clause { clause, text, base, .. } = &line.source else { continue };
        let Some(rate) = line.rate.filter(|rate| !rate.is_zero()) else { continue };
        let Some(tax) = base.share(rate) else { return false };
        by_rate.entry((clause, text, rate)).or_default().0 += tax.0;
        amounts.push(tax);
    }
    amounts.into_iter().chain(by_rate.into_values()).all(|amount| rounds_alike(amount, rule, tolerance))
}

fn clauses<'a>(input: &FoldInput<'a>) -> impl Iterator<Item = &'a Clause> {
    input.contract.into_iter().flat_map(|contract| &contract.clauses).filter(|clause| clause.is_in_force(input.cycle))
}

fn scopes(clause: &Clause) -> impl Iterator<Item = &Scope> {
    let (rates, marketplace) = match &clause.mechanism {
        Mechanism::Tax(tax) => (&tax.rates[..], None),
        Mechanism::Commitment(commitment) => (&[][..], commitment.marketplace.as_ref()),
        _ => (&[][..], None),
    };
    [&clause.scope].into_iter().chain(&clause.exclude).chain(rates.iter().map(|rate| &rate.scope)).chain(marketplace)
}

/// Whether a clause works on sums over accounts, and has no threshold at which its amount jumps.
fn is_mergeable(clause: &Clause) -> bool {
    let is_graduated = |tiers: &Steps| tiers.steps.len() == 1 || tiers.model == TierModel::Graduated;
    match &clause.mechanism {
        Mechanism::Percent(percent) => percent.trigger.is_none() && percent.base == PercentBase::Remaining,
        Mechanism::Commitment(commitment) => commitment.base == PercentBase::Remaining,
        Mechanism::Volume(volume) => volume.yearly.is_none() && is_graduated(&volume.bands),
        Mechanism::PercentFee(fee) => fee.per == FeePer::Payer && is_graduated(&fee.tiers),
        Mechanism::Tax(tax) => !tax.is_included,
        Mechanism::PrivateRate(_)
        | Mechanism::FixedDiscount(_)
        | Mechanism::Credit(_)
        | Mechanism::Prepayment(_)
        | Mechanism::Fee(_)
        | Mechanism::CustomLine(_)
        | Mechanism::Minimum(_)
        | Mechanism::Maximum(_) => true,
        Mechanism::TieredRate(_) | Mechanism::UsageCommitment(_) | Mechanism::Waiver(_) | Mechanism::Currency(_) => {
            false
        }
    }
}

/// Whether all prices of a meter charge a sum over accounts, and divide the charge pro rata.
fn is_pooled(input: &FoldInput<'_>, index: MeterIndex) -> bool {
    let (catalogue, meter) = (input.catalogue, input.catalogue.meter(index));
    let has_plans = input.contract.is_some_and(|contract| contract.plans().next().is_some());
    let is_shared =
        |split_by: &SplitBy, share| share == Attribution::Prorata && !split_by.0.contains(&SplitKey::Account);
    let is_sku_pooled = |sku: &SkuIndex| {
        let (sku, price) = (catalogue.sku(*sku), catalogue.price(catalogue.sku(*sku).price));
        is_shared(&price.split_by, price.attribution)
            && sku.pools.iter().map(|pool| catalogue.pool(*pool)).all(|pool| is_shared(&pool.split_by, pool.share))
            && price.period == PoolPeriod::Cycle
            && price.changes.is_empty()
            && !price.charges_zero()
            && (price.is_continuous() || sku.pools.is_empty() && !has_plans)
    };
    let listed = catalogue.skus_of(index);
    let plans = catalogue.plans().filter(|_| has_plans);
    let of_plans = plans.flat_map(|plan| &plan.skus).filter(|(sku, _)| listed.contains(sku)).map(|(_, form)| form);
    matches!(meter.aggregation, Aggregation::Sum | Aggregation::Count)
        && !(meter.is_signed || meter.keeps_records || meter.chooses_tiers || meter.is_rated_by_day)
        && meter.price_days.is_empty()
        && listed.iter().chain(of_plans).all(is_sku_pooled)
}

/// A number for each account of the hierarchy, which is equal for those that no term tells apart.
fn account_classes(input: &FoldInput<'_>, caps: &[CurrentCap<'_>]) -> Option<Vec<usize>> {
    let FoldInput { hierarchy, cycle, .. } = *input;
    let patterns = clauses(input).flat_map(scopes).flat_map(Scope::accounts);
    let patterns = patterns.chain(caps.iter().flat_map(|current| &current.cap.accounts));
    let (names, globs): (BTreeMap<&str, &Pattern>, _) =
        patterns.map(|pattern| (pattern.as_str(), pattern)).partition(|(_, pattern)| pattern.exact().is_some());
    let globs = Vec::from_iter(globs.into_values());

    let subscribers = input.contract.iter().flat_map(|contract| &contract.subscriptions);
    let owners = clauses(input).filter_map(|clause| match &clause.mechanism {
        Mechanism::Credit(credit) => credit.owner.as_ref(),
        _ => None,
    });
    let named = subscribers.map(|subscription| subscription.who.account()).chain(owners).chain(hierarchy.payers());
    let named = BTreeSet::from_iter(named.map(|account| account.as_str()).chain(names.into_keys()));

    let mut classes = Lookup::default();
    let class_of = |(position, account): (usize, &Account)| {
        let name = account.id.as_str();
        let matches = globs.iter().fold(0_u128, |bits, glob| bits << 1 | u128::from(glob.matches(name)));
        let key = (hierarchy.payer_at(account, cycle), hierarchy.group_at(account, cycle), matches);
        if named.contains(name) { position } else { *classes.entry(key).or_insert(position) }
    };
    (globs.len() <= u128::BITS as usize).then(|| hierarchy.accounts().iter().enumerate().map(class_of).collect())
}
