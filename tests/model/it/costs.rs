//! The daily costs of random customers add up to their bills and their counters, whatever the prices and the terms.

use std::collections::BTreeMap;

use reckoner_model::fold::case::Case;
use reckoner_model::sample;
use reckoner_rating::body::bill::{BillBody, LineKind, PricePart, Source};
use reckoner_rating::costs::daily_costs;
use reckoner_rating::fold::fold;
use reckoner_rating::input::FoldInput;

const CASES: u64 = 2_000;

#[test]
fn daily_costs_add_up_to_the_usage_lines_of_each_series() {
    let has_days = |seed: &u64| Case::draw(*seed).folded(|input| Ok(check(input, *seed))).unwrap();
    let (with_days, cases) = (sample::seeds(CASES).filter(has_days).count(), sample::seeds(CASES).count());
    assert!(with_days > cases / 4, "only {with_days} of {cases} cases have a cost on some day");
}

/// Returns whether any cost has a day.
fn check(input: &FoldInput<'_>, seed: u64) -> bool {
    let (bills, costs) = (fold(input).unwrap(), daily_costs(input, None).unwrap());
    assert_eq!(daily_costs(input, Some(&bills)).unwrap(), costs, "seed {seed}");

    let mut unallocated = BTreeMap::<_, i128>::new();
    for bill in &bills {
        for line in bill.lines.iter().filter(|line| line.kind() == LineKind::Usage) {
            let item = bill.item(line).unwrap();
            *unallocated.entry((&item.series, Some(&item.sku))).or_default() += line.amount.0;
        }
    }
    for (key, cost) in &costs {
        *unallocated.entry((&key.series, key.sku.as_ref())).or_default() -= cost.subtotal.0;
        assert!(key.day.is_none_or(|day| input.period().contains(day)), "seed {seed}: {key:?}");

        // Usage with daily totals has a day, unless a minimum or another cycle caused its charge.
        let meter = input.catalogue.meter(input.catalogue.meter_by_id(key.meter.as_str()).unwrap());
        assert!(key.day.is_some() || !meter.has_daily_sums() || has_undated_line(&bills), "seed {seed}: {key:?}");
    }
    assert!(unallocated.values().all(|rest| *rest == 0), "seed {seed}: {unallocated:?}");

    let is_additive = |meter| input.catalogue.meter(meter).aggregation.rules().is_additive;
    let counted = input.counters.iter().filter(|counter| is_additive(counter.meter)).map(|counter| counter.value);
    assert_eq!(costs.values().map(|cost| cost.quantity).sum::<i128>(), counted.sum::<i128>(), "seed {seed}");

    // Issued bills take precedence over the rating.
    let without_bills = daily_costs(input, Some(&[])).unwrap();
    assert_eq!(without_bills.values().map(|cost| cost.subtotal.0 + cost.discount.0).sum::<i128>(), 0, "seed {seed}");
    costs.iter().any(|(key, cost)| key.day.is_some() && !cost.subtotal.is_zero())
}

fn has_undated_line(bills: &[BillBody]) -> bool {
    let mut lines = bills.iter().flat_map(|bill| bill.lines.iter().map(move |line| (bill.item(line), line)));
    lines.any(|(item, line)| match &line.source {
        Source::PricePart { part, .. } => !matches!(part, PricePart::PerRecord | PricePart::Maximum { .. }),
        Source::Price { .. } => item.is_some_and(|item| item.counted.records == 0),
        _ => false,
    })
}
