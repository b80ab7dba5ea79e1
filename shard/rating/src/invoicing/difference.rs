//! A further bill of a cycle that has bills already: the fold over all usage known now, less what the earlier bills
//! booked, line by line (docs/pricing/rules/bills.md). The rounding line is taken the same way, so that a cycle's bills
//! sum to the one bill that would have been made at once. What refunds have paid back already is not paid back again.

use std::collections::BTreeMap;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, ClauseId, MeterId, SkuId};
use reckoner_core::base::money::{Money, Quantity, Rate, checked_sum};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::order::Stage;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::clauses::currency::Exchange;

use crate::adjustments::liability::with_liabilities;
use crate::adjustments::refund::limit_bills;
use crate::body::bill::{
    BalanceChange, BillBody, CatalogueVersion, ContractVersion, CounterValue, Difference, Item, Line, Source, Tier,
    UnpricedReason, UnpricedUsage, drawn,
};
use crate::body::codec::{body_hash, encode};
use crate::clauses::deficit::invoiced_overdrafts;
use crate::input::{FoldError, FoldInput};
use crate::open_items::invoiced::credited_amounts;

/// What makes lines of several bills the same charge.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Charge<'a> {
    /// The item's position among those of all the bills.
    item: Option<usize>,
    stage: Stage,
    rate: Option<Rate>,
    source: ChargeSource<'a>,
    /// Of a private rate or a waiver: the slice that it changes.
    slice: Option<&'a Tier>,
}

/// A source without its base, which is one of the things that differ.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum ChargeSource<'a> {
    Whole(&'a Source),
    Clause(&'a ClauseId, &'a str, Option<&'a Tier>, bool),
}

/// One charge over all bills.
struct ChargeSum<'a> {
    /// The first line that has it.
    line: &'a Line,
    item: Option<usize>,
    /// The position of the charge whose slice it changes.
    slice: Option<usize>,
    numbers: Numbers,
}

/// Searching this many keys is faster than hashing one.
const SEARCHED_MAX: usize = 40;

/// Numbers keys in order of first use.
struct Positions<K> {
    first: Vec<K>,
    /// Only looked up.
    others: HashMap<K, usize, FixedState>,
}

impl<K: Eq + std::hash::Hash> Positions<K> {
    fn with_room(keys: usize) -> Positions<K> {
        let others = HashMap::with_capacity_and_hasher(keys.saturating_sub(SEARCHED_MAX), FixedState::default());
        Positions { first: Vec::with_capacity(keys.min(SEARCHED_MAX)), others }
    }

    /// Bills of one cycle are much alike, so the caller has a good `guess`.
    fn of(&mut self, key: K, guess: usize) -> usize {
        if self.first.get(guess) == Some(&key) {
            return guess;
        }
        let next = self.first.len() + self.others.len();
        match self.first.iter().position(|own| *own == key) {
            Some(at) => return at,
            None if next < SEARCHED_MAX => self.first.push(key),
            None => return *self.others.entry(key).or_insert(next),
        }
        next
    }
}

/// The items and charges of a bill less those of earlier bills, in order of first use.
struct Sums<'a> {
    /// Each with the first bill's item that has it.
    items: Vec<(&'a Item, CounterValue, Quantity)>,
    item_positions: Positions<(&'a SkuId, &'a SeriesKey)>,
    charges: Vec<ChargeSum<'a>>,
    charge_positions: Positions<Charge<'a>>,
}

impl<'a> Sums<'a> {
    fn with_room_for(body: &BillBody) -> Sums<'a> {
        let (items, lines) = (body.items.len(), body.lines.len());
        Sums {
            items: Vec::with_capacity(items),
            item_positions: Positions::with_room(items),
            charges: Vec::with_capacity(lines),
            charge_positions: Positions::with_room(lines),
        }
    }

    /// Adds or subtracts a bill. `None` on overflow.
    fn apply(&mut self, body: &'a BillBody, add: bool) -> Option<()> {
        let mut items = Vec::with_capacity(body.items.len());
        for item in &body.items {
            let at = self.item_positions.of((&item.sku, &item.series), items.len());
            if at == self.items.len() {
                self.items.push((item, CounterValue { value: 0, records: 0, ..item.counted }, Quantity::ZERO));
            }
            let (_, counted, quantity) = &mut self.items[at];
            apply_item((counted, quantity), item, add)?;
            items.push(at);
        }

        let mut charges = Vec::with_capacity(body.lines.len());
        for line in body.rated_lines() {
            let item = line.item.map(|item| items[item as usize]);
            let at = self.charge_positions.of(charge(body, line, item), charges.len());
            if at == self.charges.len() {
                self.charges.push(ChargeSum { line, item, slice: None, numbers: Numbers::default() });
            }
            apply(&mut self.charges[at].numbers, line, add)?;
            charges.push(at);
        }
        for (slice, at) in body.lines.iter().zip(&charges).filter_map(|(line, at)| Some((line.slice?, *at))) {
            self.charges[at].slice.get_or_insert(charges[slice as usize - 1]);
        }
        Some(())
    }

    /// The charges that changed as lines, with their items. Lines, items and slices get new numbers.
    fn into_lines(self, stages: &[Stage], rules: Rules) -> (Vec<Item>, Vec<Line>) {
        // Stable: within a stage the new bill's order, then what only earlier bills had.
        let has_changed = |at: &usize| {
            let ChargeSum { line, numbers: sum, .. } = &self.charges[*at];
            let has_tax_base = line.stage == Stage::Tax && !sum.base.is_zero() && rules.itemizes_taxes;
            !sum.amount.is_zero() || has_tax_base || sum.quantity.is_some_and(|quantity| !quantity.is_zero())
        };
        let mut order: Vec<usize> = (0..self.charges.len()).filter(has_changed).collect();
        let place = |stage: Stage| stages.iter().position(|own| *own == stage).unwrap_or(usize::MAX);
        order.sort_by_key(|at| place(self.charges[*at].line.stage));

        let mut used: Vec<usize> = order.iter().filter_map(|at| self.charges[*at].item).collect();
        used.sort_by_key(|at| {
            let Item { series, sku, .. } = self.items[*at].0;
            (&series.account, sku, &series.dimensions)
        });
        used.dedup();
        let (mut indexes, mut ids) = (vec![0; self.items.len()], vec![None; self.charges.len()]);
        used.iter().zip(0..).for_each(|(at, index)| indexes[*at] = index);
        order.iter().zip(1..).for_each(|(at, id)| ids[*at] = Some(id));

        let line = |(at, id): (&usize, u32)| {
            let ChargeSum { line, item, slice, numbers } = &self.charges[*at];
            let mut source = line.source.clone();
            if let Source::Clause { base, .. } = &mut source {
                *base = numbers.base;
            }
            let (item, slice) = (item.map(|at| indexes[at]), slice.and_then(|at| ids[at]).filter(|slice| *slice < id));
            let (stage, quantity, rate, amount) = (line.stage, numbers.quantity, line.rate, numbers.amount);
            Line { id, stage, item, source, quantity, rate, amount, pool: None, slice }
        };
        let item = |at: &usize| {
            let (item, counted, quantity) = self.items[*at];
            Item { counted, quantity, ..item.clone() }
        };
        (used.iter().map(item).collect(), order.iter().zip(1..).map(line).collect())
    }
}

/// A charge's numbers, those of earlier bills taken off.
#[derive(Clone, Copy, Default)]
struct Numbers {
    base: Money,
    quantity: Option<Quantity>,
    amount: Money,
}

type BillsByPayer<'a> = BTreeMap<&'a AccountId, Vec<&'a BillBody>>;

/// The bills of a cycle that has bills already, by payer: what the fold over everything known adds to them. A payer
/// whose bills do not change has one without lines. `earlier`: the cycle's bills so far, its refunds too.
pub fn further(input: &FoldInput<'_>, bodies: Vec<BillBody>, earlier: &[BillBody]) -> Result<Vec<BillBody>, FoldError> {
    further_with_hashes(input, bodies, (earlier, &hash_of))
}

/// Answers the hash of an earlier bill's body.
type HashOf<'a> = &'a dyn Fn(&BillBody) -> Hash;

pub(super) fn hash_of(body: &BillBody) -> Hash {
    body_hash(&encode(body))
}

/// The same as [`further`], for a caller who knows the hashes of the earlier bills.
pub fn further_with_hashes(
    input: &FoldInput<'_>,
    bodies: Vec<BillBody>,
    (earlier, hash_of): (&[BillBody], HashOf<'_>),
) -> Result<Vec<BillBody>, FoldError> {
    let mut bills = differences(input, bodies, (earlier, hash_of))?;
    limit_bills(input, (&mut bills, &[]), (earlier, &[]), input.rules)?;
    with_liabilities(input, bills, &[])
}

/// The same before credit notes are applied.
pub(super) fn differences(
    input: &FoldInput<'_>,
    bodies: Vec<BillBody>,
    (earlier, hash_of): (&[BillBody], HashOf<'_>),
) -> Result<Vec<BillBody>, FoldError> {
    if earlier.is_empty() && bodies.is_sorted_by(|one, next| one.payer < next.payer) {
        return Ok(bodies);
    }
    let mut bills = BillsByPayer::new();
    earlier
        .iter()
        .filter(|body| body.refund.is_none())
        .for_each(|bill| bills.entry(&bill.payer).or_default().push(bill));

    // Usage that was billed and then taken back altogether leaves no bill, but what was booked has to be taken back.
    let mut now = bodies;
    now.sort_by(|one, other| one.payer.cmp(&other.payer));
    let is_gone = |payer: &AccountId| now.binary_search_by(|body| body.payer.cmp(payer)).is_err();
    let gone = bills.iter().filter(|(payer, _)| is_gone(payer)).map(|(_, billed)| nothing_left(billed[0], input));
    now.extend(Vec::from_iter(gone));
    now.sort_by(|one, other| one.payer.cmp(&other.payer));

    let add = |body: BillBody| {
        let Some(billed) = bills.get(&body.payer) else { return Ok(body) };
        let mut further = subtract(&body, (billed, hash_of), input.interim)?;
        // Of a balance that only earlier bills name, they may say what it was before a correction of an older cycle.
        for own in &mut further.balances {
            own.before = input.balances.get(&own.key).copied().unwrap_or_default();
        }
        Ok(further)
    };
    now.into_iter().map(add).collect()
}

/// Whether a body is issued: a difference that changes nothing is not. A balance for later bills is never lost,
/// also where nothing is charged, unless it only says how an earlier bill has rounded.
pub fn is_issued(body: &BillBody) -> bool {
    body.difference.is_none()
        || !body.lines.is_empty()
        || body.balances.iter().any(|posting| !posting.key.is_rounding() && !posting.key.is_explanation())
}

/// The same input, with what earlier bills of its cycle settled and drew; `billed` may have those of other cycles too.
pub fn after<'a>(input: FoldInput<'a>, billed: &[BillBody]) -> FoldInput<'a> {
    if billed.is_empty() && input.settled.is_empty() && input.drawn.is_empty() {
        return input;
    }
    let cycle = input.cycle;
    let (settled, drawn) = (settled(billed, cycle), drawn(billed, |own| own == cycle));
    let of_cycle = billed.iter().filter(|body| body.cycle == cycle && input.rules.has_open_items());
    let (credited, overdrafts) = (credited_amounts(of_cycle.clone(), input.rules), invoiced_overdrafts(of_cycle));
    FoldInput { settled, drawn, credited, overdrafts, ..input }
}

/// How the first bills of a cycle were converted, by payer: later ones are converted alike.
fn settled(billed: &[BillBody], cycle: CycleId) -> BTreeMap<AccountId, Option<Exchange>> {
    let of_cycle = billed.iter().rev().filter(|billed| billed.cycle == cycle && billed.refund.is_none());
    of_cycle.map(|billed| (billed.payer.clone(), billed.exchange.clone())).collect()
}

/// The bill of a payer that nothing is left to be billed to.
fn nothing_left(billed: &BillBody, input: &FoldInput<'_>) -> BillBody {
    let catalogue = input.catalogue;
    let contract = input.contract.filter(|contract| contract.is_in_force(billed.cycle));
    BillBody {
        root: billed.root.clone(),
        payer: billed.payer.clone(),
        pro_forma: None,
        currency: billed.currency,
        exchange: billed.exchange.clone(),
        cycle: billed.cycle,
        until: input.interim.then_some(input.until),
        catalogue: CatalogueVersion {
            name: catalogue.name.clone(),
            effective: catalogue.effective,
            hash: catalogue.hash,
        },
        contract: contract.map(ContractVersion::of),
        machine: input.rules.machine,
        stages: input.stages(contract).into_vec(),
        difference: None,
        refund: None,
        balances: Vec::new(),
        items: Vec::new(),
        pools: Vec::new(),
        lines: Vec::new(),
        unpriced: Vec::new(),
        total: Money::ZERO,
        already_refunded: Money::ZERO,
        payable: Money::ZERO,
    }
}

/// What `now`, the fold over everything known, adds to the earlier bills of the same payer and cycle, oldest first.
/// Charges that did not change have no line. Shared pools are those of the whole cycle and are left out.
pub fn difference(now: &BillBody, earlier: &[&BillBody], interim: bool) -> Result<BillBody, FoldError> {
    subtract(now, (earlier, &hash_of), interim)
}

fn subtract(
    now: &BillBody,
    (earlier, hash_of): (&[&BillBody], HashOf<'_>),
    interim: bool,
) -> Result<BillBody, FoldError> {
    let overflow = || FoldError::Overflow { what: format!("the difference for payer {}", now.payer) };

    // Subtract the earlier bills from the new one, charge by charge and item by item.
    let (mut sums, mut total, mut payable) = (Sums::with_room_for(now), now.total, now.payable);
    sums.apply(now, true).ok_or_else(overflow)?;
    for body in earlier {
        sums.apply(body, false).ok_or_else(overflow)?;
        total = total.checked_sub(body.total).ok_or_else(overflow)?;
        payable = payable.checked_sub(body.charged()).ok_or_else(overflow)?;
        if body.exchange != now.exchange || body.currency != now.currency {
            return Err(FoldError::OtherCurrency { payer: now.payer.clone() });
        }
    }
    let (mut items, mut lines) = sums.into_lines(&now.stages, now.rules());
    if now.rules().invoices_top_ups_singly && payable.is_zero() && only_rounds_purchases(&lines, earlier) {
        (items, lines, total) = Default::default();
    }

    // A balance moves only by what the earlier bills have not posted.
    let mut balances: BTreeMap<_, _> = now.balances.iter().map(|own| (&own.key, own.clone())).collect();
    for own in earlier.iter().flat_map(|body| &body.balances) {
        let balance = balances.entry(&own.key).or_insert_with(|| BalanceChange { change: Money::ZERO, ..own.clone() });
        balance.change = balance.change.checked_sub(own.change).ok_or_else(overflow)?;
    }
    let balances = balances.into_values().filter(|balance| !balance.change.is_zero()).collect();

    let unpriced = unpriced(now, earlier).ok_or_else(overflow)?;
    let body = BillBody {
        difference: Some(Difference {
            interim,
            earlier: earlier.iter().map(|body| hash_of(body)).collect(),
            ..Difference::default()
        }),
        items,
        pools: Vec::new(),
        lines,
        unpriced,
        balances,
        total,
        payable,
        root: now.root.clone(),
        payer: now.payer.clone(),
        pro_forma: now.pro_forma.clone(),
        exchange: now.exchange.clone(),
        catalogue: now.catalogue.clone(),
        contract: now.contract.clone(),
        stages: now.stages.clone(),
        refund: now.refund.clone(),
        ..*now
    };

    let whole = checked_sum(body.lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
    let due = if body.exchange.is_some() { total } else { payable };
    assert!(whole == due, "all lines of a difference sum to its payable, or to what is converted");
    Ok(body)
}

/// Whether a difference has nothing but taxes on amounts that have not changed. The invoice of a prepayment rounds its
/// own included tax, and rounding that again with the rest of the cycle is no reason for a bill of zero.
fn only_rounds_purchases(lines: &[Line], earlier: &[&BillBody]) -> bool {
    let is_rounding = |line: &Line| match &line.source {
        // The taxable amount of an included tax falls as the tax rises.
        Source::Clause { base, .. } if line.stage == Stage::Tax => base.is_zero() || *base == -line.amount,
        source => *source == Source::Rounding,
    };
    let mut postings = earlier.iter().flat_map(|body| &body.balances);
    lines.iter().all(is_rounding)
        && lines.iter().any(|line| line.stage == Stage::Tax)
        && postings.any(|posting| posting.key.kind == BalanceKind::Purchase)
}

/// What was counted without a charge since earlier bills told of it. `None` on overflow.
fn unpriced(now: &BillBody, earlier: &[&BillBody]) -> Option<Vec<UnpricedUsage>> {
    let mut sums: BTreeMap<(SeriesKey, MeterId, UnpricedReason), UnpricedUsage> = BTreeMap::new();
    for (index, own) in std::iter::once(now)
        .chain(earlier.iter().copied())
        .enumerate()
        .flat_map(|(at, body)| body.unpriced.iter().map(move |own| (at, own)))
    {
        let key = (own.series.clone(), own.meter.clone(), own.reason);
        let zero = UnpricedUsage { counted: CounterValue { value: 0, records: 0, ..own.counted }, ..own.clone() };
        let counted = &mut sums.entry(key).or_insert(zero).counted;
        if index == 0 {
            counted.value = counted.value.checked_add(own.counted.value)?;
            counted.records = counted.records.checked_add(own.counted.records)?;
        } else {
            counted.value = counted.value.checked_sub(own.counted.value)?;
            counted.records = counted.records.saturating_sub(own.counted.records);
        }
    }
    Some(sums.into_values().filter(|own| own.counted.value != 0 || own.counted.records != 0).collect())
}

fn charge<'a>(body: &'a BillBody, line: &'a Line, item: Option<usize>) -> Charge<'a> {
    let source = match &line.source {
        Source::Clause { clause, text, tier, drawn, .. } => ChargeSource::Clause(clause, text, tier.as_ref(), *drawn),
        other => ChargeSource::Whole(other),
    };
    let slice = match line.slice.and_then(|slice| body.line(slice)).map(|line| &line.source) {
        Some(Source::Price { tier, .. }) => Some(tier),
        _ => None,
    };
    Charge { stage: line.stage, item, source, rate: line.rate, slice }
}

fn apply(sum: &mut Numbers, line: &Line, add: bool) -> Option<()> {
    let money = |sum: Money, own: Money| if add { sum.checked_add(own) } else { sum.checked_sub(own) };
    sum.amount = money(sum.amount, line.amount)?;
    if let Source::Clause { base, .. } = line.source {
        sum.base = money(sum.base, base)?;
    }
    if let Some(own) = line.quantity {
        let before = sum.quantity.unwrap_or_default();
        sum.quantity = Some(if add { before.checked_add(own)? } else { before.checked_sub(own)? });
    }
    Some(())
}

fn apply_item((counted, quantity): (&mut CounterValue, &mut Quantity), item: &Item, add: bool) -> Option<()> {
    let own = &item.counted;
    if add {
        counted.value = counted.value.checked_add(own.value)?;
        counted.records = counted.records.checked_add(own.records)?;
        *quantity = quantity.checked_add(item.quantity)?;
    } else {
        counted.value = counted.value.checked_sub(own.value)?;
        // Records are never taken back; a series that another SKU prices now brings none.
        counted.records = counted.records.saturating_sub(own.records);
        *quantity = quantity.checked_sub(item.quantity)?;
    }
    Some(())
}
