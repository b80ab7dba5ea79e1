//! Pairs their groups with our charges, one payer at a time, and divides each pair's difference among causes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::money::{Money, RATE_SCALE, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};
use reckoner_files::old_bill::layout::ChargeKind;
use reckoner_files::old_bill::reader::NEGLIGIBLE;
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::ours::OurCharge;
use super::theirs::{RowCheck, TheirBill};

/// The most by which the rounding of many rows may move a group that has no rates to check: 0.001.
const GROUP_ROUNDING_MAX: i128 = power_of_ten(SCALE - 3);

/// AWS lists data transfer under the product that caused it, but its credits and taxes under this one.
const DATA_TRANSFER: &str = "AWSDataTransfer";

/// Why two bills differ. Those from `Arithmetic` on are findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Cause {
    Equal,
    Rounding,
    Allocation,
    Arithmetic,
    Quantity,
    Rate,
    Amount,
    OnlyTheirs,
    OnlyOurs,
}

impl Cause {
    pub fn name(self) -> &'static str {
        ["equal", "rounding", "allocation", "arithmetic", "quantity", "rate", "amount", "only_theirs", "only_ours"]
            [self as usize]
    }

    pub fn is_finding(self) -> bool {
        self >= Cause::Arithmetic
    }

    /// The cause of a row: its own wrong arithmetic, or else the most serious one of its groups.
    pub fn of_row(check: RowCheck, groups: impl Iterator<Item = Cause>) -> Cause {
        match check {
            RowCheck::Arithmetic => Cause::Arithmetic,
            RowCheck::Rounding => groups.fold(Cause::Rounding, Cause::max),
            RowCheck::Exact => groups.fold(Cause::Equal, Cause::max),
        }
    }
}

/// The sums of one side of a pair.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sums {
    pub quantity: i128,
    pub exact: i128,
    pub rounding: i128,
}

impl Sums {
    fn add(&mut self, more: Sums) {
        self.quantity += more.quantity;
        self.exact += more.exact;
        self.rounding += more.rounding;
    }

    fn amount(&self) -> i128 {
        self.exact + self.rounding
    }
}

/// A kind, an account and an item, as in [`super::theirs::GroupKey`].
pub type PairKey<'a> = (ChargeKind, &'a str, &'a str);

/// Their rows and our charges for the same thing.
#[derive(Debug, Default)]
pub struct Pair {
    /// Positions in their bill's groups.
    pub groups: Vec<usize>,
    pub theirs: Sums,
    pub ours: Sums,
    /// Our first line.
    pub line: Option<(Arc<str>, u32)>,
    /// Their amount less ours, apart from the arithmetic of their rows. A finding may have the amount zero.
    pub parts: Vec<(Cause, i128)>,
}

impl Pair {
    /// The cause that its rows share. Rounding belongs to single rows, unless no row explains it.
    pub fn cause(&self, key: &PairKey<'_>) -> Cause {
        let is_shared =
            |(cause, amount): &&(Cause, i128)| *cause != Cause::Rounding || key.0 != ChargeKind::Usage && *amount != 0;
        let mut shared = self.parts.iter().filter(is_shared).map(|(cause, _)| *cause);
        shared.clone().find(|cause| cause.is_finding()).or_else(|| shared.next_back()).unwrap_or(Cause::Equal)
    }

    pub fn our_amount(&self) -> Money {
        Money(self.ours.amount())
    }

    pub fn our_rate(&self) -> Option<Rate> {
        let Sums { quantity, exact, .. } = self.ours;
        (quantity != 0).then(|| multiply_divide(exact, power_of_ten(RATE_SCALE), quantity, Rounding::HalfUp))?.map(Rate)
    }
}

/// One payer's part of both bills.
#[derive(Clone, Copy)]
pub struct PayerBills<'a> {
    pub bill: &'a TheirBill,
    pub groups: &'a [usize],
    pub charges: &'a [OurCharge],
    pub directory: &'a Directory,
    pub mode: Rounding,
}

impl<'a> PayerBills<'a> {
    /// Their rows may be net of private rates, or of all discounts, without saying so. The reading with the fewest
    /// findings is taken.
    pub fn pairs(&self) -> BTreeMap<PairKey<'a>, Pair> {
        let findings = |pairs: &BTreeMap<_, Pair>| {
            pairs.values().flat_map(|own| &own.parts).filter(|own| own.0.is_finding()).count()
        };
        let mut best = self.pairs_net_of(0);
        for net_of in 1..=2 {
            if findings(&best) > 0 && self.charges.iter().any(|own| own.reductions[net_of - 1] != 0) {
                best = std::cmp::min_by_key(best, self.pairs_net_of(net_of), findings);
            }
        }
        best
    }

    /// `net_of` says how many of our kinds of reduction stay in the charge that they reduce.
    fn pairs_net_of(&self, net_of: usize) -> BTreeMap<PairKey<'a>, Pair> {
        let theirs = self.groups.iter().map(|at| (*at, &self.bill.groups[*at]));
        let has_rounding = theirs.clone().any(|(_, own)| own.key.kind == ChargeKind::Rounding);
        let prepaid_as = if self.directory.detail.is_own_export { ChargeKind::Discount } else { ChargeKind::Credit };
        let mut ours = Vec::with_capacity(self.charges.len());
        for own in self.charges.iter().filter(|own| has_rounding || own.kind != ChargeKind::Rounding) {
            let account = if own.kind == ChargeKind::Usage { own.account.as_str() } else { "" };
            let exact = own.exact + own.reductions[..net_of].iter().sum::<i128>();
            ours.push((
                (own.kind, account, &*own.item),
                Sums { quantity: own.quantity, exact, rounding: own.rounding },
                own,
            ));
            if own.covered_by.is_some() {
                let sums = Sums { exact: -own.exact - own.rounding, ..Sums::default() };
                ours.push(((ChargeKind::Covered, account, &*own.item), sums, own));
            }
            let apart =
                [ChargeKind::Discount, ChargeKind::Discount, prepaid_as].into_iter().zip(own.reductions).skip(net_of);
            for (kind, exact) in apart.filter(|(_, amount)| *amount != 0) {
                ours.push(((kind, "", &*own.service), Sums { exact, ..Sums::default() }, own));
            }
        }

        // A kind is compared by service only if both sides always name one.
        let keys = theirs.clone().map(|(_, own)| (own.key.kind, &*own.key.account, &*own.key.item));
        let unnamed =
            keys.clone().chain(ours.iter().map(|own| own.0)).filter(|key| key.1.is_empty() && key.2.is_empty());
        let unnamed: BTreeSet<ChargeKind> = unnamed.map(|key| key.0).collect();
        let merged = |key: PairKey<'a>| if unnamed.contains(&key.0) { (key.0, "", "") } else { key };

        let mut pairs: BTreeMap<PairKey<'a>, Pair> = BTreeMap::new();
        for (key, (at, own)) in keys.zip(theirs) {
            let pair = pairs.entry(merged(key)).or_default();
            pair.theirs.add(Sums { quantity: own.quantity, exact: own.exact, rounding: own.rounding });
            pair.groups.push(at);
        }
        for (key, sums, own) in ours {
            let pair = pairs.entry(merged(key)).or_default();
            pair.ours.add(sums);
            pair.line.get_or_insert_with(|| own.line.clone());
        }
        pairs.iter_mut().for_each(|(key, pair)| pair.parts = self.parts(key.0, pair));
        for kind in [ChargeKind::Discount, ChargeKind::Credit, ChargeKind::Tax] {
            self.join_relisted(kind, &mut pairs);
        }
        self.find_allocations(&mut pairs);
        self.find_reserved_allocations(&mut pairs);
        pairs
    }

    /// Their bill may list a credit, discount or tax under another service than the usage that it applies to. The
    /// services that differ are then compared as one.
    fn join_relisted(&self, kind: ChargeKind, pairs: &mut BTreeMap<PairKey<'a>, Pair>) {
        let differs = |key: &PairKey<'_>, pair: &Pair| key.0 == kind && pair.cause(key).is_finding();
        let differing = || pairs.iter().filter(|(key, pair)| differs(key, pair));
        let is_relisted = |service: &str| {
            let is_charged = |charge: &OurCharge| charge.kind == ChargeKind::Usage && *charge.service == *service;
            service.replace(' ', "") == DATA_TRANSFER || !self.charges.iter().any(is_charged)
        };
        let has_relisted = differing().any(|(key, pair)| !pair.groups.is_empty() && is_relisted(key.2));
        if !has_relisted || differing().count() < 2 || differing().all(|(_, pair)| pair.line.is_none()) {
            return;
        }
        let mut joined = Pair::default();
        for (_, pair) in pairs.extract_if(.., |key, pair| differs(key, pair)) {
            joined.groups.extend(pair.groups);
            joined.theirs.add(pair.theirs);
            joined.ours.add(pair.ours);
            joined.line = joined.line.or(pair.line);
        }
        joined.groups.sort_unstable();
        joined.parts = self.parts(kind, &joined);
        pairs.insert((kind, "", ""), joined);
    }

    fn parts(&self, kind: ChargeKind, pair: &Pair) -> Vec<(Cause, i128)> {
        let (Pair { theirs, ours, .. }, groups) = (pair, pair.groups.iter().map(|at| &self.bill.groups[*at]));
        let (rows, difference) =
            (groups.clone().map(|own| i128::from(own.rows)).sum::<i128>(), theirs.amount() - ours.amount());
        let has_quantities = kind == ChargeKind::Usage && self.directory.detail.has_quantities;
        let more = if has_quantities { theirs.quantity - ours.quantity } else { 0 };
        let only = match (pair.groups.is_empty(), pair.line.is_none()) {
            (true, _) => Some(Cause::OnlyOurs),
            (_, true) => Some(Cause::OnlyTheirs),
            _ => None,
        };

        if !has_quantities || only.is_some() {
            let half_steps = self.rounding_of(rows);
            let is_rounded = difference.abs() < NEGLIGIBLE.max(if only.is_some() { 0 } else { half_steps })
                || Money(ours.amount()).round(self.bill.decimals as i32, self.mode) == Some(Money(theirs.amount()));
            let cause = if more == 0 && is_rounded { Cause::Rounding } else { only.unwrap_or(Cause::Amount) };
            return vec![(cause, difference)];
        }

        let of_quantity =
            (ours.quantity != 0).then(|| multiply_divide(more, ours.exact, ours.quantity, Rounding::HalfUp));
        let of_quantity = of_quantity.flatten().filter(|own| own.abs() < power_of_ten(SCALE + 20)).unwrap_or(0);
        let is_rounded = more == 0
            || groups.clone().any(|own| own.is_converted)
                && more.abs() <= rows * power_of_ten(SCALE - self.bill.quantity_decimals) / 2;
        let of_rate = theirs.exact - ours.exact - of_quantity;
        // Each row's product is rounded at the twelfth decimal.
        let has_same_rate = of_rate.abs() < NEGLIGIBLE + rows || is_rounded && difference == 0;
        let mut parts = Vec::from_iter((!is_rounded).then_some((Cause::Quantity, of_quantity)));
        parts.extend((!has_same_rate).then_some((Cause::Rate, of_rate)));
        parts.insert(0, (Cause::Rounding, difference - parts.iter().map(|(_, amount)| amount).sum::<i128>()));
        parts
    }

    /// The most that the rounding of some of their rows explains.
    fn rounding_of(&self, rows: i128) -> i128 {
        (rows * power_of_ten(SCALE - self.bill.decimals) / 2).min(GROUP_ROUNDING_MAX)
    }

    /// A reservation may cover other accounts or sizes than ours do, for the same total. Plans that can cover the same
    /// SKU count as one.
    fn find_reserved_allocations(&self, pairs: &mut BTreeMap<PairKey<'a>, Pair>) {
        let mut families: Vec<BTreeSet<String>> = Vec::new();
        for plan in BTreeSet::from_iter(self.charges.iter().filter_map(|charge| charge.covered_by.as_ref())) {
            let mut items = self.directory.items_covered_by(plan);
            let covered = self.charges.iter().filter(|charge| charge.covered_by.as_ref() == Some(plan));
            items.extend(covered.map(|charge| charge.item.to_string()));
            let related = Vec::from_iter(families.extract_if(.., |family| !family.is_disjoint(&items)));
            families.push(related.into_iter().flatten().chain(items).collect());
        }
        for family in families {
            let of_family = pairs.iter_mut().filter(|(key, _)| key.0 == ChargeKind::Covered && family.contains(key.2));
            let of_family = Vec::from_iter(of_family.map(|(_, pair)| pair));
            let difference: i128 = of_family.iter().map(|pair| pair.theirs.amount() - pair.ours.amount()).sum();
            let rows = of_family.iter().flat_map(|pair| &pair.groups).map(|at| i128::from(self.bill.groups[*at].rows));
            if difference.abs() < NEGLIGIBLE.max(self.rounding_of(rows.sum())) {
                let parts = of_family.into_iter().flat_map(|pair| &mut pair.parts);
                parts.filter(|(cause, _)| cause.is_finding()).for_each(|(cause, _)| *cause = Cause::Allocation);
            }
        }
    }

    /// The tiers of a SKU may fall on other accounts than ours. A SKU with a single rate has no such excuse.
    fn find_allocations(&self, pairs: &mut BTreeMap<PairKey<'a>, Pair>) {
        let mut sums: BTreeMap<&str, i128> = BTreeMap::new();
        for (key, pair) in pairs.iter() {
            pair.parts
                .iter()
                .filter(|own| own.0 == Cause::Rate)
                .for_each(|own| *sums.entry(key.2).or_default() += own.1);
        }
        let mut rates: BTreeMap<&str, BTreeSet<Rate>> = BTreeMap::new();
        for own in self.charges.iter().filter(|own| own.kind == ChargeKind::Usage && sums.contains_key(&*own.item)) {
            rates.entry(&own.item).or_default().insert(own.rate.unwrap_or_default());
        }
        sums.retain(|item, sum| sum.abs() < NEGLIGIBLE && rates.get(item).is_some_and(|own| own.len() > 1));
        for (_, pair) in pairs.iter_mut().filter(|(key, _)| sums.contains_key(key.2)) {
            pair.parts.iter_mut().filter(|own| own.0 == Cause::Rate).for_each(|own| own.0 = Cause::Allocation);
        }
    }
}
