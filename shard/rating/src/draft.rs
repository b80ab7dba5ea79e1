//! Bills in the making, and what the stages of a contract share: which lines a clause is handed, how an amount is
//! divided over them. What each mechanism makes of it lives in `stage.rs` and the files beside it.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::base::text::is_same_text;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::RoundingAt;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_core::pricing::scope::{Granularity, Scope, Subject};
use reckoner_core::usage::series::{Dimensions, SeriesKey};
use reckoner_terms::balance::{BalanceKey, BalanceKind, Tally};
use reckoner_terms::clauses::succession::Successions;
use reckoner_terms::contract::{Clause, Contract};
use reckoner_terms::document::scope::Per;
use smallvec::SmallVec;

use crate::adjustments::returned::ReturnedCharge;
use crate::adjustments::tallies::ReturnedTally;
use crate::body::bill::{BalanceChange, Line, Source};
use crate::clauses::derived::{DerivedLine, derived};
use crate::clauses::subjects::subject_of;
use crate::floors::true_up::TrueUp;
use crate::input::{Counter, FoldError, FoldInput, LINES_MAX};
use crate::reservations::reservation::Reservation;
use crate::reservations::sweep::ReservedUsage;
use crate::usage::attribute::{prorata, prorata_steps};
use crate::usage::usage_stage::{ChargeReason, PricedSeries};

/// Searching this many charges is faster than an index of them.
const CHARGES_SEARCHED_MAX: usize = 16;

/// A bill in the making. Its items are its series, then what clauses charge.
pub struct Draft<'a> {
    pub payer: &'a AccountId,
    /// Its series, as indexes into all of the hierarchy's; the place in this list is the item's index in the bill.
    pub items: Vec<usize>,
    /// What clauses charge: the items after the series.
    pub charges: Vec<Charge>,
    /// The places of those beyond the first [`CHARGES_SEARCHED_MAX`], by who bears them, service and clause.
    charge_places: BTreeMap<(AccountId, Box<str>, ClauseId), usize>,
    pub lines: Vec<Line>,
    /// The payer has usage without a price, which its bill names.
    pub has_unpriced: bool,
    /// Of each item: what earlier stages left to be paid.
    pub net: Vec<Money>,
    pub(crate) by_item: Vec<ItemLines>,
    /// Of usage lines, by their ids: what private rates changed of their amounts, and what commitments on usage added.
    pub(crate) repriced: BTreeMap<u32, Money>,
    overage: BTreeMap<u32, Money>,
    /// Of usage lines, by their ids: the units that waivers took.
    pub waived: BTreeMap<u32, i128>,
    /// Set from the stage of reservations on, if the payer has any.
    pub(crate) reserved: Option<Box<ReservedUsage>>,
    /// What it adds to balances.
    pub balances: BTreeMap<BalanceKey, BalanceChange>,
    /// What comes back of earlier cycles' charges, whose taxes come back with it.
    pub returned: Vec<ReturnedCharge<'a>>,
    /// What clauses have charged as percentages of what may come back.
    pub percentages: Vec<PercentageOfItem>,
    /// What clauses of a contract year count of items that may come back, by item.
    pub tallies: BTreeMap<usize, BTreeMap<Tally, Money>>,
    /// What they had counted of the charges that come back now.
    pub returned_tallies: Vec<ReturnedTally<'a>>,
    /// The items of `year to date` lines of clauses, each with the items that a later clause must hold to count it.
    pub year_to_date: BTreeMap<usize, Vec<usize>>,
    /// Of those items below zero: the weights of money (`None`) and of the funders that still await their share.
    pub(crate) year_to_date_funding: Vec<(usize, BTreeMap<Option<BalanceKey>, Money>)>,
    /// The charges of floors, by item.
    pub(crate) true_ups: BTreeMap<usize, TrueUp<'a>>,
    /// Whether each trigger that has been evaluated is met.
    pub(crate) triggers: BTreeMap<&'a ClauseId, bool>,
    /// Replaces [`Terms::narrowest`], by item, for the exclusive groups that an unmet trigger has left.
    pub(crate) narrowest: BTreeMap<&'a Arc<str>, Vec<Granularity>>,
}

/// The lines of one item so far.
#[derive(Default)]
pub(crate) struct ItemLines {
    /// Their sums by stage. A clause looks at these and never at all lines before it, so that a fold grows with series
    /// x clauses.
    sums: SmallVec<[StageSum; 1]>,
    /// The ids of those that its price or its fees charged.
    charged: SmallVec<[u32; 4]>,
}

/// What a percentage of the bill, charged on an item of its own, comes to for one other item.
#[derive(Clone, Copy, Debug)]
pub struct PercentageOfItem {
    /// That item, and the clause's own.
    pub item: usize,
    pub charge: usize,
    pub amount: Money,
}

/// What one stage made of an item.
#[derive(Clone, Copy, Debug)]
pub struct StageSum {
    pub stage: Stage,
    /// Taken from a balance.
    pub drawn: bool,
    pub amount: Money,
}

/// Something that a clause charges.
pub struct Charge {
    /// Who bears it, its service, and the clause as usage type.
    pub series: SeriesKey,
    pub clause: ClauseId,
    pub stage: Stage,
}

impl<'a> Draft<'a> {
    pub fn new(payer: &'a AccountId) -> Draft<'a> {
        Draft {
            payer,
            items: Vec::new(),
            charges: Vec::new(),
            charge_places: BTreeMap::new(),
            lines: Vec::new(),
            has_unpriced: false,
            net: Vec::new(),
            by_item: Vec::new(),
            repriced: BTreeMap::new(),
            overage: BTreeMap::new(),
            waived: BTreeMap::new(),
            reserved: None,
            balances: BTreeMap::new(),
            returned: Vec::new(),
            percentages: Vec::new(),
            tallies: BTreeMap::new(),
            returned_tallies: Vec::new(),
            year_to_date: BTreeMap::new(),
            year_to_date_funding: Vec::new(),
            true_ups: BTreeMap::new(),
            triggers: BTreeMap::new(),
            narrowest: BTreeMap::new(),
        }
    }

    /// The place of a payer's draft, made where the payer has none.
    pub fn index_of(payer: &'a AccountId, drafts: &mut Vec<Draft<'a>>) -> usize {
        match drafts.binary_search_by(|draft| draft.payer.cmp(payer)) {
            Ok(index) => index,
            Err(index) => {
                drafts.insert(index, Draft::new(payer));
                index
            }
        }
    }

    /// The place of a draft for a note that any bill can carry: nobody needs a bill that charges nothing. Where there
    /// is none, the payer gets one.
    pub fn any(payer: &'a AccountId, drafts: &mut Vec<Draft<'a>>) -> usize {
        drafts.iter().position(|draft| !draft.is_empty()).unwrap_or_else(|| Draft::index_of(payer, drafts))
    }

    /// Whether a bill of it would say nothing.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
            && self.charges.is_empty()
            && self.balances.is_empty()
            && self.returned.is_empty()
            && !self.has_unpriced
    }

    /// Begins the item of a series, an index into all of the hierarchy's; answers its place.
    pub fn begin(&mut self, series: usize) -> usize {
        self.items.push(series);
        self.begin_item();
        self.items.len() - 1
    }

    fn begin_item(&mut self) {
        self.net.push(Money::ZERO);
        self.by_item.push(ItemLines::default());
    }

    /// Adds a line to an item; its id is filled in here.
    pub fn add(&mut self, item: usize, line: Line) -> Result<(), FoldError> {
        self.add_with(item, || line)
    }

    /// The same for a line that is made in its place, which saves copying it twice.
    #[inline(always)]
    pub fn add_with(&mut self, item: usize, line: impl FnOnce() -> Line) -> Result<(), FoldError> {
        if self.lines.len() >= LINES_MAX {
            return Err(FoldError::TooManyLines { payer: self.payer.clone() });
        }
        self.lines.extend(std::iter::once_with(line));
        self.count_last(item)
            .ok_or_else(|| FoldError::Overflow { what: format!("the net amount of payer {}", self.payer) })
    }

    /// Numbers the last line, and adds it to the sums of its item. `None` on overflow.
    #[inline(never)]
    fn count_last(&mut self, item: usize) -> Option<()> {
        let (id, line, ItemLines { sums, charged }) =
            (self.lines.len() as u32, self.lines.last_mut()?, &mut self.by_item[item]);
        (line.id, line.item) = (id, Some(item as u32));
        if matches!(line.source, Source::Price { .. } | Source::PricePart { .. } | Source::Fee { .. }) {
            charged.push(id);
        }

        self.net[item] = self.net[item].checked_add(line.amount)?;
        let drawn = matches!(line.source, Source::Clause { drawn: true, .. });
        let first = StageSum { stage: line.stage, drawn, amount: line.amount };
        match sums.iter().position(|own| (own.stage, own.drawn) == (line.stage, drawn)) {
            Some(at) => sums[at].amount = sums[at].amount.checked_add(line.amount)?,
            None if sums.is_empty() => *sums = SmallVec::from_buf([first]),
            None => {
                // Most items have few stages, and a large bill has millions of items.
                sums.reserve_exact(1);
                sums.push(first);
            }
        }
        let changes = match line.stage {
            Stage::PrivateRates => Some(&mut self.repriced),
            Stage::UsageCommitment => Some(&mut self.overage),
            _ => None,
        };
        if let Some((changes, slice)) = changes.zip(line.slice) {
            let change = changes.entry(slice).or_default();
            *change = change.checked_add(line.amount)?;
        }
        Some(())
    }

    /// What some stages came to on an item. `None` on overflow.
    pub fn sum(&self, item: usize, of: impl Fn(&StageSum) -> bool) -> Option<Money> {
        checked_sum(self.by_item[item].sums.iter().filter(|own| of(own)).map(|own| own.amount))
    }

    /// What comes back of a clause's tallies of one kind.
    pub fn returned_of(&self, clause: &ClauseId, kind: BalanceKind) -> impl Iterator<Item = &ReturnedTally<'a>> {
        self.returned_tallies.iter().filter(move |own| own.tally.kind == kind && own.tally.clause == *clause)
    }

    /// Whether an item has any line.
    pub fn has_lines(&self, item: usize) -> bool {
        !self.by_item[item].sums.is_empty()
    }

    /// The lines that the price or the fees of an item charged.
    pub fn charged(&self, item: usize) -> impl Iterator<Item = &Line> {
        self.by_item[item].charged.iter().map(|id| &self.lines[*id as usize - 1])
    }

    /// Adds a line of a charge, which becomes an item with its first line; answers that item.
    pub fn charge(
        &mut self,
        account: &AccountId,
        service: &str,
        clause: &ClauseId,
        line: Line,
    ) -> Result<usize, FoldError> {
        let dimensions = || SeriesKey::new(account.clone(), service, clause.as_str(), "", "", Vec::new()).dimensions;
        let item = self.charged_item((account, service, clause), line.stage, dimensions);
        self.add(item, line)?;
        Ok(item)
    }

    /// The item of a charge, which is begun if it is new.
    pub(crate) fn charged_item(
        &mut self,
        (account, service, clause): (&AccountId, &str, &ClauseId),
        stage: Stage,
        dimensions: impl FnOnce() -> Arc<Dimensions>,
    ) -> usize {
        let is_it = |own: &Charge| {
            is_same_text(&own.series.service, service) && own.clause == *clause && own.series.account == *account
        };
        let index = match self.charges.iter().take(CHARGES_SEARCHED_MAX).position(is_it) {
            Some(index) => index,
            None if self.charges.len() < CHARGES_SEARCHED_MAX => self.charges.len(),
            None => {
                let key = (account.clone(), service.into(), clause.clone());
                *self.charge_places.entry(key).or_insert(self.charges.len())
            }
        };
        if index == self.charges.len() {
            let series = SeriesKey { account: account.clone(), dimensions: dimensions() };
            self.charges.push(Charge { series, clause: clause.clone(), stage });
        }
        if self.items.len() + index == self.net.len() {
            self.begin_item();
        }
        self.items.len() + index
    }

    /// Takes something from a balance. `None` on overflow.
    pub fn draw(&mut self, key: &BalanceKey, before: Money, amount: Money) -> Option<()> {
        if amount.is_zero() {
            return Some(());
        }
        let none = || BalanceChange { key: key.clone(), before, change: Money::ZERO };
        let balance = self.balances.entry(key.clone()).or_insert_with(none);
        balance.change = balance.change.checked_add(amount)?;
        Some(())
    }

    /// What earlier clauses left of one usage line: its amount, the private rates derived from it and what a commitment
    /// on usage adds to it. `None` on overflow.
    pub fn current(&self, usage: &Line) -> Option<Money> {
        self.priced(usage)?.checked_add(self.overage.get(&usage.id).copied().unwrap_or_default())
    }

    /// What one usage line costs at its price, public or private. `None` on overflow.
    pub fn priced(&self, usage: &Line) -> Option<Money> {
        usage.amount.checked_add(self.repriced.get(&usage.id).copied().unwrap_or_default())
    }

    /// The units and the cost that reservations have covered of a usage line.
    pub(crate) fn covered(&self, line: u32) -> (Quantity, Money) {
        self.reserved.as_ref().map(|reserved| reserved.covered(line)).unwrap_or_default()
    }

    /// The usage lines of an item that a price charged, with their quantities. What it pays out is none of them.
    pub fn paid_slices(&self, item: usize) -> impl Iterator<Item = (&Line, Quantity)> {
        self.charged(item).filter_map(|line| match (&line.source, line.quantity) {
            (Source::Price { .. }, Some(quantity)) if line.amount >= Money::ZERO => Some((line, quantity)),
            _ => None,
        })
    }
}

/// The sum that some drafts post to a balance so far. `None` on overflow.
pub(crate) fn change_of(balance: &BalanceKey, drafts: &[Draft<'_>]) -> Option<Money> {
    checked_sum(drafts.iter().filter_map(|draft| Some(draft.balances.get(balance)?.change)))
}

/// An item of a draft, both by their places.
pub type ItemIndex = (usize, usize);

/// What all drafts of a hierarchy share.
pub struct Terms<'a> {
    pub hierarchy: &'a Hierarchy,
    pub catalogue: &'a Catalogue,
    pub contract: &'a Contract,
    pub cycle: CycleId,
    /// The order used.
    pub stages: &'a [Stage],
    pub used: &'a [PricedSeries<'a>],
    /// By exclusive group: how narrow the narrowest clause is that holds for each series.
    pub narrowest: BTreeMap<&'a Arc<str>, Vec<Granularity>>,
    pub successions: Successions<'a>,
    pub(crate) reservations: &'a [Reservation],
    pub counters: &'a [Counter<'a>],
    /// Priced quantity of each series.
    pub quantities: &'a [i128],
    /// What was used of the contract's balances when the cycle began.
    pub balances: &'a BTreeMap<BalanceKey, Money>,
    /// What bills of later cycles drew of them.
    pub drawn_later: &'a BTreeMap<BalanceKey, Money>,
    /// What earlier bills of the cycle drew.
    pub drawn: &'a BTreeMap<BalanceKey, Money>,
    pub input: &'a FoldInput<'a>,
    /// Minima and shortfalls wait for the bill that closes the cycle.
    pub interim: bool,
    /// Those that are a bill of their own are in it.
    pub own_shortfalls: bool,
}

impl<'a> Terms<'a> {
    #[inline]
    pub fn subject<'d>(&'d self, draft: &'d Draft<'_>, item: usize) -> Subject<'d> {
        match draft.items.get(item) {
            Some(index) => subject_of(self.catalogue, &self.used[*index]),
            None => self.subject_of_charge(draft, &draft.charges[item - draft.items.len()]),
        }
    }

    fn subject_of_charge<'d>(&'d self, draft: &'d Draft<'_>, charge: &'d Charge) -> Subject<'d> {
        let group = self.hierarchy.group_of(&charge.series.account, self.cycle);
        Subject {
            sku: charge.clause.as_str(),
            dimensions: &charge.series.dimensions,
            account: charge.series.account.as_str(),
            group: group.map_or("", |group| group.as_str()),
            payer: draft.payer.as_str(),
            at: Timestamp(self.input.period().until.0 - 1),
            has_seller: self.catalogue.seller_of(&charge.series.service).is_some(),
        }
    }

    pub fn account<'d>(&'d self, draft: &'d Draft<'_>, item: usize) -> &'d AccountId {
        match draft.items.get(item) {
            Some(index) => &self.used[*index].series.account,
            None => &draft.charges[item - draft.items.len()].series.account,
        }
    }

    pub fn is_in(&self, scope: &Scope, draft: &Draft<'_>, item: usize) -> bool {
        scope.matches(&self.subject(draft, item))
    }

    /// Whether a clause applies to an item: in its scope, and nothing narrower of its exclusive group is.
    pub fn holds(&self, clause: &Clause, draft: &Draft<'_>, item: usize) -> bool {
        clause.holds(&self.subject(draft, item)) && self.wins(clause, draft, item)
    }

    /// Whether nothing narrower of a clause's exclusive group applies to an item.
    pub(crate) fn wins(&self, clause: &Clause, draft: &Draft<'_>, item: usize) -> bool {
        let Some(group) = &clause.exclusive_group else { return true };
        let own = clause.scope.granularity();
        if let Some(narrowest) = draft.narrowest.get(group).and_then(|by_item| by_item.get(item)) {
            return *narrowest <= own;
        }
        match (draft.items.get(item), self.narrowest.get(group)) {
            (Some(series), Some(narrowest)) => narrowest[*series] <= own,
            _ => self.contract.narrowest(group, self.cycle, &self.subject(draft, item), |_| true) <= own,
        }
    }

    /// The series of a draft with lines that a clause applies to.
    pub fn usage_items(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<usize> {
        let has_lines = |item: &usize| draft.has_lines(*item);
        (0..draft.items.len()).filter(has_lines).filter(|item| self.holds(clause, draft, *item)).collect()
    }

    /// The same without what comes back of earlier charges: that was charged with its percentages then.
    pub fn items_of_now(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<usize> {
        let is_here = |item: &usize| self.is_of_now(draft, *item) || self.input.without_history;
        self.usage_items(clause, draft).into_iter().filter(is_here).collect()
    }

    /// Whether an item is no part of an earlier charge that comes back.
    pub fn is_of_now(&self, draft: &Draft<'_>, item: usize) -> bool {
        self.used[draft.items[item]].reason != ChargeReason::Returned
    }

    /// The series that a clause applies to, and what clauses charged in stages before its own.
    pub fn all_items(&self, clause: &Clause, draft: &Draft<'_>) -> Vec<usize> {
        (0..draft.net.len()).filter(|item| self.holds(clause, draft, *item)).collect()
    }

    /// The drafts whose lines count together.
    pub fn together(&self, per: Per, drafts: &[Draft<'_>]) -> Vec<Vec<usize>> {
        match per {
            Per::Payer => (0..drafts.len()).map(|draft| vec![draft]).collect(),
            Per::Customer => vec![(0..drafts.len()).collect()],
        }
    }

    /// The items of drafts that `choose` takes and of which something is left to pay, in the order of ties.
    pub fn owing(
        &self,
        drafts: &[Draft<'_>],
        group: &[usize],
        choose: impl Fn(&Draft<'_>) -> Vec<usize>,
    ) -> Vec<ItemIndex> {
        let mut indexes = Vec::new();
        for index in group {
            let draft = &drafts[*index];
            let items = choose(draft).into_iter().filter(|item| draft.net[*item] > Money::ZERO);
            indexes.extend(items.map(|item| (*index, item)));
        }
        let has_charges = |index: &usize| !drafts[*index].charges.is_empty();
        if group.len() > 1 || group.iter().any(has_charges) {
            let account = |(draft, item): &ItemIndex| self.account(&drafts[*draft], *item);
            let sku = |(draft, item): &ItemIndex| self.subject(&drafts[*draft], *item).sku;
            indexes.sort_by(|one, other| {
                account(one).cmp(account(other)).then_with(|| sku(one).cmp(sku(other))).then(one.cmp(other))
            });
        }
        indexes
    }

    /// The rule where every derived amount is rounded.
    pub fn line_rule(&self) -> Option<RoundingRule> {
        Some(self.catalogue.rounding).filter(|rule| rule.at == RoundingAt::Line)
    }

    /// The smallest part of a derived amount.
    pub fn step(&self) -> i128 {
        self.line_rule().map_or(1, |rule| rule.step())
    }

    /// An amount as a derived charge is rounded. `None` on overflow.
    pub fn round(&self, amount: Money) -> Option<Money> {
        self.catalogue.rounding.of_line(amount)
    }

    /// What is taken off, above zero, as its line is rounded: the line's own sign is below zero, and modes that look at
    /// the sign (ceil, floor) mean the line's. `None` on overflow.
    pub fn round_off(&self, off: Money) -> Option<Money> {
        self.round(-off).map(|line| -line)
    }

    /// An amount that something is drawn of: never more than that.
    pub fn round_down(&self, amount: Money) -> Money {
        Money(amount.0 - amount.0 % self.step())
    }

    /// Divides an amount; where lines are rounded in whole steps, if it is made of such.
    pub fn divided(&self, amount: Money, weights: &[i128]) -> Vec<i128> {
        let step = self.step();
        if step > 1 && amount.0 % step == 0 {
            prorata_steps(amount.0, step, weights)
        } else {
            prorata(amount.0, weights)
        }
    }

    /// A line that changes what is `left` of an item: rounded as every derived line, and no more off than there is.
    /// `None` on overflow.
    pub fn line_of(&self, exact: Money, left: Money) -> Option<Money> {
        self.round(exact).map(|amount| amount.max(-left))
    }

    /// The amounts of one derived charge, rounded together where lines are rounded. `None` on overflow.
    pub fn rounded(&self, exact: &[Money]) -> Option<Vec<Money>> {
        let total = checked_sum(exact.iter().copied())?;
        match self.line_rule() {
            Some(rule) if !total.is_zero() => {
                let weights: Vec<i128> = exact.iter().map(|amount| amount.0).collect();
                let parts = prorata_steps(rule.round(total)?.0, rule.step(), &weights);
                Some(parts.into_iter().map(Money).collect())
            }
            _ => Some(exact.to_vec()),
        }
    }

    /// Takes an amount, above zero and no more than they owe, off items pro rata to what they owe; `drawn` where it
    /// comes from a balance. Answers the part of each.
    pub fn take_off(
        &self,
        clause: &Clause,
        drawn: bool,
        amount: Money,
        indexes: &[ItemIndex],
        drafts: &mut [Draft<'_>],
    ) -> Result<Vec<Money>, FoldError> {
        let nets: Vec<i128> = indexes.iter().map(|(draft, item)| drafts[*draft].net[*item].0).collect();
        take_parts(clause, drawn, self.divided(amount, &nets), indexes, drafts)
    }

    /// What the clauses before this one took off an item in its stage.
    pub fn taken(&self, clause: &Clause, draft: &Draft<'_>, item: usize) -> Money {
        let own = draft.sum(item, |own| own.stage == clause.stages()[0]);
        -own.expect("parts of what the item's net was are no larger than that")
    }

    /// Who pays for an account; the payer of the root where it is not named or not known.
    pub fn payer_of(&self, account: Option<&AccountId>) -> &'a AccountId {
        let hierarchy: &'a Hierarchy = self.hierarchy;
        let known = account.and_then(|account| hierarchy.payer_of(account, self.cycle));
        let payer = known.or_else(|| hierarchy.payer_of(&hierarchy.root, self.cycle));
        payer.or(hierarchy.payers().first()).unwrap_or(&hierarchy.root)
    }
}

/// Takes the given parts off some items, and returns them.
pub(crate) fn take_parts(
    clause: &Clause,
    drawn: bool,
    parts: Vec<i128>,
    indexes: &[ItemIndex],
    drafts: &mut [Draft<'_>],
) -> Result<Vec<Money>, FoldError> {
    let parts: Vec<Money> = parts.into_iter().map(Money).collect();
    for ((draft, item), part) in indexes.iter().zip(&parts).filter(|(_, part)| !part.is_zero()) {
        let draft = &mut drafts[*draft];
        let base = draft.net[*item];
        draft.add(*item, derived(clause, DerivedLine { base, drawn, amount: -*part, ..DerivedLine::default() }))?;
    }
    Ok(parts)
}
