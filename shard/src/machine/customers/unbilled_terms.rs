//! Rejects a contract version with terms that no bill would follow. These checks came with machine version 2.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::{APPLY_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::Bucket;
use reckoner_terms::contract::{Contract, Mechanism};
use reckoner_terms::subscriptions::subscription::{SubscribedItem, Subscription};

use super::amendment::CatalogueOf;
use super::versions::{cost_before, governing_before};
use crate::machine::state::RootRow;

/// Checks a version that governs from `effective` against the cycles before it and against their meters.
pub(super) fn check_unbilled_terms(
    row: &RootRow,
    contract: &Contract,
    effective: CycleId,
    catalogue_of: CatalogueOf<'_>,
) -> Result<(), Refusal> {
    let Some(newest) = catalogue_of(CycleId::LAST) else { return Ok(()) };
    let problem = backdated_subscription(row, contract, effective, &newest)
        .or_else(|| clause_before_its_bucket(contract, effective, (&newest, catalogue_of)));
    problem.map_or(Ok(()), |detail| Err(Refusal::new(Reason::InvalidDocument, detail)))
}

/// A subscription that began under an earlier version keeps its subscriber, its fee or SKU, and its quantity. The dates
/// of a fee subscription are compared by their cost in `versions.rs`.
fn backdated_subscription(
    row: &RootRow,
    contract: &Contract,
    effective: CycleId,
    catalogue: &Catalogue,
) -> Option<String> {
    let start = row.hierarchy.calendar.start(effective);
    let has_begun = |own: &&Subscription| own.span.from < start && !matches!(own.what, SubscribedItem::Plan(_));
    let mut begun = contract.subscriptions.iter().filter(has_begun).peekable();
    begun.peek().filter(|_| effective > row.cycles.first)?;

    let (before, day) = (governing_before(row, effective), start.date());
    let known: BTreeMap<_, _> = before.iter().flat_map(|own| &own.subscriptions).map(|own| (&own.id, own)).collect();
    let past = |own: &Subscription| (own.span.from, own.span.to.filter(|to| *to < start));

    // An earlier release may have accepted the version that this one replaces. That must not block other changes.
    let replaced =
        row.contract_at(effective).filter(|own| own.effective == effective).and_then(|own| own.compile().ok());
    let accepted: BTreeMap<_, _> =
        replaced.iter().flat_map(|own| &own.subscriptions).map(|own| (&own.id, own)).collect();
    begun.filter(|own| accepted.get(&own.id) != Some(own)).find_map(|own| {
        let (id, known) = (&own.id, known.get(&own.id).copied());
        let why = || format!("because cycles before {effective} are closed or use another contract version");
        if let Some(known) = known.filter(|known| (&known.what, &known.who) != (&own.what, &own.who)) {
            let [was, is] =
                [(before.as_ref()?, known), (contract, own)].map(|own| cost_before(row, own, catalogue, effective));
            return Some(format!(
                "subscription {id} cannot change its fee, SKU, quantity or subscriber as of {}, {}; keep its old terms \
                 and end it by {day} with `to`, and start a subscription with a new `id` on that day. Bill any \
                 difference with a `custom_line` clause. At current prices, backdating would change the fees by {}",
                own.span.from.date(),
                why(),
                Money(is.0.saturating_sub(was.0))
            ));
        }
        let is_moved = matches!(own.what, SubscribedItem::Sku(_)) && known.map(past) != Some(past(own));
        is_moved.then(|| {
            format!("subscription {id} cannot be backdated, {}; start or end the subscription on {day} or later", why())
        })
    })
}

/// A contract is compiled against the newest catalogue, whose meters may be finer than those of its first cycles.
fn clause_before_its_bucket(
    contract: &Contract,
    effective: CycleId,
    (newest, catalogue_of): (&Catalogue, CatalogueOf<'_>),
) -> Option<String> {
    catalogue_of(effective).filter(|first| first.hash != newest.hash)?.meter_with_other_bucket(newest)?;
    let work = Work::trusting(APPLY_STEPS_MAX);
    contract.clauses.iter().find_map(|clause| {
        let Mechanism::Waiver(waiver) = &clause.mechanism else { return None };
        let cycle = waiver.hourly.then_some(clause.effective.max(effective))?;
        let catalogue = catalogue_of(cycle)?;
        let mut reached = [&clause.scope, &waiver.source].into_iter().flat_map(|scope| scope.reach(&catalogue, &work));
        let (meter, _) = reached.find(|(meter, sku)| {
            meter.bucket < Bucket::Hour
                && newest.version_of(&meter.id).is_some_and(|later| later.bucket >= Bucket::Hour)
                && !clause.exclude.iter().any(|scope| scope.can_match(meter, sku, &work))
        })?;
        Some(format!(
            "clause {} splits usage by hour in {cycle}, but meter {} gets its finer `bucket` only later; start the \
             clause in {} or later, or let it apply to whole cycles",
            clause.id, meter.id, newest.effective
        ))
    })
}
