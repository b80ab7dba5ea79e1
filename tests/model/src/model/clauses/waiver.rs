//! Units used of one thing make units of another cheaper (docs/pricing/rules/discounts.md).

use std::collections::BTreeMap;

use serde_json::Value;

use crate::model::draft::{Draft, in_scope};
use crate::model::exact::{Exact, Total as _, rounded, whole};
use crate::model::pool::parts;
use crate::model::rounding::SCALE;
use crate::model::series::number;

/// A part of a paid slice that was used in one bucket.
struct Lot {
    account: String,
    item: usize,
    slice: usize,
    /// Of the cycle, in which the bucket begins.
    minute: i64,
    /// What is left to be waived.
    units: Exact,
    /// What the bucket held of the slice.
    size: Exact,
    /// What a unit of the slice costs after private rates.
    price: Exact,
}

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.together(clause, "payer") {
        let of_payer = |item: &usize| payer.as_ref().is_none_or(|payer| draft.items[*item].member.payer == *payer);
        let items: Vec<usize> = (0..draft.items.len()).filter(of_payer).collect();

        // By hour, where each hour's source meets the same hour's target, else all together.
        let hourly = clause["period"] == "hour";
        let mut periods: BTreeMap<i64, BTreeMap<String, Exact>> = BTreeMap::new();
        for item in items.iter().map(|item| &draft.items[*item]).filter(|item| in_scope(&clause["source"], item)) {
            let sizes: Vec<Exact> = item.lots.iter().map(|(_, size)| size.clone()).collect();
            let by_hour = item.lots.iter().map(|(minute, _)| minute / 60).zip(parts(&item.quantity, &sizes)).collect();
            for (hour, units) in if hourly { by_hour } else { vec![(0, item.quantity.clone())] } {
                let of_hour = periods.entry(hour).or_default();
                *of_hour.entry(item.series.account.clone()).or_insert_with(|| whole(0)) += units;
            }
        }

        // The target's units are waived in order of price, the most expensive first.
        let is_target = |item: &usize| in_scope(&clause["target"], &draft.items[*item]) && draft.net(*item) > whole(0);
        let targets: Vec<usize> = items.iter().copied().filter(is_target).collect();
        let prices = prices_of(draft, &targets);
        let mut lots: Vec<Lot> = targets.iter().flat_map(|item| lots_of(draft, *item, &prices)).collect();
        let mut taken: BTreeMap<(usize, usize), Exact> = BTreeMap::new();
        let mut give = |lot: &mut Lot, open: &mut Exact| {
            let part = lot.units.clone().min(open.clone());
            lot.units -= &part;
            *open -= &part;
            *taken.entry((lot.item, lot.slice)).or_insert_with(|| whole(0)) += part;
        };
        let order =
            |lot: &Lot| (-lot.price.clone(), lot.minute, -lot.size.clone(), lot.account.clone(), lot.item, lot.slice);

        // Each account uses its entitlement itself first; the remainder goes to the others.
        for (hour, entitled) in periods {
            let of_period = |lot: &&mut Lot| !hourly || lot.minute / 60 == hour;
            lots.sort_by_key(order);
            let mut rest = whole(0);
            for (account, source) in entitled {
                let units = source * number(&clause["target_units"], "1") / number(&clause["source_units"], "1");
                let mut open = rounded(&units, SCALE);
                let own = lots.iter_mut().filter(of_period).filter(|lot| lot.account == account);
                own.for_each(|lot| give(lot, &mut open));
                rest += open;
            }
            lots.sort_by_key(|lot| (-lot.price.clone(), lot.account.clone(), order(lot)));
            lots.iter_mut().filter(of_period).for_each(|lot| give(lot, &mut rest));
        }

        taken.retain(|_, units| !units.is_zero());
        for payer in draft.payers() {
            let own = taken.iter().filter(|((item, _), _)| draft.items[*item].member.payer == payer);
            let own: Vec<_> = own.map(|((item, slice), units)| (*item, *slice, units.clone())).collect();
            take_off(draft, clause, &prices, own);
        }
    }
}

/// By slice: the first of the slices that cost the same, and what a unit of them costs.
type Prices = BTreeMap<usize, (usize, Exact)>;

/// The shares of one tier of a ladder have one price, unless a clause has repriced them.
fn prices_of(draft: &Draft<'_>, items: &[usize]) -> Prices {
    let slices: Vec<usize> = items.iter().flat_map(|item| draft.slices_of(*item)).collect();
    let tier = |slice: usize| {
        let line = &draft.lines[slice];
        (draft.left_of(slice) == line.amount).then_some((line.ladder, &line.origin, &line.rate))
    };
    let price = |slice: &usize| {
        let is_alike = |other: &&usize| *other == slice || tier(*slice).is_some() && tier(**other) == tier(*slice);
        let alike = || slices.iter().filter(is_alike);
        let units = alike().map(|own| &draft.lines[*own].quantity).total();
        let price = if units.is_zero() { units } else { alike().map(|own| draft.left_of(*own)).total() / units };
        (*slice, (*alike().next().expect("it is like itself"), price))
    };
    slices.iter().map(price).collect()
}

/// What a payer's waived units cost is rounded once, and then divided. No part exceeds its item's net amount.
fn take_off(draft: &mut Draft<'_>, clause: &Value, prices: &Prices, mut taken: Vec<(usize, usize, Exact)>) {
    taken.sort_by_key(|(item, slice, _)| {
        (draft.items[*item].series.account.clone(), draft.items[*item].sku.clone(), *item, *slice)
    });
    let mut costs: BTreeMap<usize, Exact> = BTreeMap::new();
    for (_, slice, units) in &taken {
        let (first, price) = &prices[slice];
        *costs.entry(*first).or_default() += units * price;
    }
    let cost = costs.values().map(|cost| rounded(cost, SCALE)).total();
    let off = draft.line_of(rounded(&(cost * number(&clause["percent"], "100") / whole(100)), SCALE));

    let base = |(_, slice, units): &(usize, usize, Exact)| {
        rounded(&(draft.left_of(*slice) * units / &draft.lines[*slice].quantity), SCALE)
    };
    let mut bases: Vec<Exact> = taken.iter().map(base).collect();
    if bases.iter().total().is_zero() {
        bases.fill(whole(1));
    }
    for ((item, slice, units), part) in taken.into_iter().zip(draft.divided(&off, &bases)) {
        *draft.waived.entry(slice).or_default() += units;
        let part = part.min(draft.net(item));
        draft.add(clause, item, Some(slice), -part);
    }
}

/// The lots of an item's paid slices, without what an earlier waiver took.
fn lots_of(draft: &Draft<'_>, item: usize, prices: &Prices) -> Vec<Lot> {
    let own = &draft.items[item];
    let mut lots = Vec::new();
    for slice in draft.slices_of(item) {
        let line = &draft.lines[slice];
        let units = &line.quantity - draft.waived.get(&slice).cloned().unwrap_or_else(|| whole(0));
        // What nothing is left to pay of is passed over.
        let (_, price) = &prices[&slice];
        if units <= whole(0) || *price <= whole(0) {
            continue;
        }
        let sizes: Vec<Exact> = own.lots.iter().map(|(_, size)| size.clone()).collect();
        for ((minute, _), units) in own.lots.iter().zip(parts(&units, &sizes)) {
            let (account, size, price) = (own.series.account.clone(), units.clone(), price.clone());
            lots.push(Lot { account, item, slice, minute: *minute, units, size, price });
        }
    }
    lots
}
