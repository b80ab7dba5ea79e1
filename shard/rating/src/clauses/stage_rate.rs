//! Private rates by tier: which lines climb a pool of the contract's own, and the lines that come of it.

use std::collections::BTreeMap;

use reckoner_core::base::ladder_span::LadderSpan;
use reckoner_core::base::money::{Money, Quantity, Rate, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::steps::{Run, Steps};
use reckoner_terms::clauses::tiered_rate::TieredRate;
use reckoner_terms::clauses::year::{AnnualMeasure, Yearly};
use reckoner_terms::contract::Clause;
use reckoner_terms::document::scope::{Per, TierModel};

use super::derived::{DerivedLine, derived, overflow, tier_of};
use super::shared_cycle::OtherDays;
use crate::adjustments::commission::reversed_sales;
use crate::body::bill::Source;
use crate::draft::{Draft, ItemIndex, Terms};
use crate::floors::missing_units::is_price_true_up;
use crate::input::FoldError;
use crate::usage::attribute::prorata;

/// A paid usage line in a contract's pool.
pub(super) struct PaidSlice {
    pub position: ItemIndex,
    pub line: u32,
    /// Of the public ladder.
    pub rate: Option<Rate>,
    pub quantity: Quantity,
    pub current: Money,
    /// What of it no tier has taken yet: units, or an amount where the pool's tiers are over such.
    pub left: i128,
    /// The same by run.
    pub parts: Vec<(usize, i128)>,
}

/// What the lines of one public rate have of a run: the place of each, its units, and what they cost so far.
type Cut = Vec<(usize, i128, Money)>;

/// A public ladder: slices by tier, each with its lines, as indexes.
pub(crate) type Ladder = BTreeMap<u32, Vec<usize>>;

/// A clause's ladder of a contract year. Cycles climb it in the order of the calendar: where a correction changes what
/// one brought, the later ones are corrected too (`Cycles::dependents`).
pub(super) struct AnnualProgress {
    balance: BalanceKey,
    /// What earlier cycles brought.
    before: i128,
    /// The parts of that which are still in the balances of the clauses that this one succeeds.
    inherited: Vec<(BalanceKey, Money)>,
    /// The draft that moves them.
    first_draft: usize,
    /// Spend or a seller's sales of other cycles that come back, by the places of drafts.
    returned: Vec<(usize, i128)>,
    /// What the clause's steps had made of that spend. It comes back with it, so the ladder must not count it again.
    returned_steps: Money,
}

impl AnnualProgress {
    /// What a cycle covers that brings `whole` in all: an amount, or units in its decimals. It begins lower by what
    /// comes back of other cycles.
    pub(crate) fn span(&self, whole: i128) -> LadderSpan {
        let begin = self.before.saturating_sub(self.returned()).max(0);
        LadderSpan { from: begin, to: begin.saturating_add(whole) }
    }

    fn returned(&self) -> i128 {
        self.returned.iter().fold(0, |sum, (_, own)| own.saturating_add(sum))
    }

    /// What the year comes to beside what the cycle shows of it: spend that comes back leaves the top of the ladder,
    /// and not the steps that it was paid at. Of steps by volume each cycle keeps its own. `None` on overflow.
    pub(crate) fn unseen(&self, steps: &Steps, whole: i128, shown: &[(usize, i128)]) -> Option<Money> {
        if steps.model == TierModel::Volume {
            return Some(Money::ZERO);
        }
        let end = self.before.checked_add(whole)?.checked_sub(self.returned())?;
        steps.unseen(&LadderSpan { from: self.before, to: end }, shown)?.checked_add(self.returned_steps)
    }

    /// Adds what drafts bring, by their places. `None` on overflow.
    pub(crate) fn post(
        &self,
        brought: impl IntoIterator<Item = (usize, i128)>,
        drafts: &mut [Draft<'_>],
    ) -> Option<()> {
        let (mut before, mut sum) = (Money(self.before), Money(self.before));
        self.inherited.iter().for_each(|(_, amount)| before.0 -= amount.0);
        for (balance, amount) in &self.inherited {
            drafts[self.first_draft].draw(balance, *amount, -*amount)?;
            drafts[self.first_draft].draw(&self.balance, before, *amount)?;
        }
        let mut by_draft: BTreeMap<usize, i128> = BTreeMap::new();
        for (draft, amount) in brought.into_iter().chain(self.returned.iter().map(|(draft, own)| (*draft, -own))) {
            sum = sum.checked_add(Money(amount))?;
            *by_draft.entry(draft).or_default() += amount;
        }
        for (draft, amount) in by_draft {
            drafts[draft].draw(&self.balance, before, Money(amount))?;
        }
        Some(())
    }
}

/// A pool cut at a clause's own tiers.
pub(crate) struct Cuts {
    pub runs: Vec<Run>,
    /// What the cycle adds to the clause's year beside them, at the rates of its tiers.
    pub unseen: Money,
}

/// Cuts the lines of a pool at a clause's own tiers, which go on where earlier bills ended, and notes in each line
/// what it has of which run. `None` on overflow.
pub(super) fn cut(
    tiers: &Steps,
    (progress, other_days): (Option<AnnualProgress>, OtherDays),
    paid: &mut [PaidSlice],
    ladders: &[Ladder],
    drafts: &mut [Draft<'_>],
) -> Option<Cuts> {
    let size = |slice: &Vec<usize>| slice.iter().map(|line| paid[*line].left).sum::<i128>();
    let sizes: Vec<Vec<i128>> = ladders.iter().map(|ladder| ladder.values().map(size).collect()).collect();
    let whole = sizes.iter().flatten().sum();
    let span = progress.as_ref().map_or_else(|| other_days.span(tiers, whole), |progress| progress.span(whole));
    if let Some(progress) = &progress {
        progress.post(paid.iter().map(|paid| (paid.position.0, paid.left)), drafts)?;
    }

    let slices: Vec<Vec<&Vec<usize>>> = ladders.iter().map(|ladder| ladder.values().collect()).collect();
    let runs = tiers.runs(&span, &sizes);
    for (index, run) in runs.iter().enumerate() {
        let members = slices[run.ladder][run.slice];
        let weights: Vec<i128> = members.iter().map(|line| paid[*line].left).collect();
        for (line, part) in members.iter().zip(prorata(run.units, &weights)).filter(|(_, part)| *part != 0) {
            paid[*line].left -= part;
            paid[*line].parts.push((index, part));
        }
    }
    let shown: Vec<(usize, i128)> = runs.iter().map(|run| (run.tier, run.units)).collect();
    let unseen = match progress {
        Some(progress) => progress.unseen(tiers, whole, &shown)?,
        None => Money::ZERO,
    };
    Some(Cuts { unseen, runs })
}

impl<'a> Terms<'a> {
    /// The ladder of a clause's contract year, of one payer or of all; `None` where it is of the cycle.
    pub(super) fn progress(
        &self,
        clause: &Clause,
        yearly: Option<&Yearly>,
        per: Per,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) -> Option<AnnualProgress> {
        let (yearly, first) = (yearly?, group.first()?);
        let own = Some(drafts[*first].payer).filter(|_| per == Per::Payer);
        let begins = yearly.begins(self.cycle)?;
        let balance = yearly.balance(&clause.id, begins, own);
        let inherited = self.successions.before(clause).map(|earlier| yearly.balance(&earlier.id, begins, own));
        let inherited = inherited.map(|balance| (balance.clone(), self.used_of(&balance)));
        let inherited = Vec::from_iter(inherited.filter(|(_, amount)| !amount.is_zero()));
        let before = inherited.iter().fold(self.used_of(&balance).0, |sum, (_, amount)| sum.saturating_add(amount.0));

        // What was counted in another year leaves this one as it is.
        let year = balance.period.filter(|_| balance.kind == BalanceKind::Spend);
        let returned_of = |position: usize, kind| {
            let all = drafts[position].returned_of(&clause.id, kind);
            let of_year =
                all.filter(|own| year.zip(own.balance.period).is_some_and(|(year, own)| year.contains(own.from)));
            of_year.fold(0i128, |sum, own| sum.saturating_add(own.amount.0))
        };

        // Earlier ladders have changed how much comes back; commitments on usage do not look at each other.
        let changed = |draft: &Draft<'_>| {
            let counts = |stage| stage != Stage::UsageCommitment || stage != clause.stages()[0];
            let items = self.year_to_date_items(clause, draft).into_iter().filter(|_| year.is_some());
            items.filter_map(|item| self.sum(draft, item, counts)).fold(0i128, |sum, own| sum.saturating_add(own.0))
        };
        let returned =
            |position: usize| returned_of(position, BalanceKind::Spend).saturating_sub(changed(&drafts[position]));
        let returned = group.iter().map(|position| (*position, returned(*position))).collect();
        let of_steps = group.iter().map(|position| returned_of(*position, BalanceKind::YearToDate));
        let returned_steps = Money(of_steps.fold(0, i128::saturating_add));
        Some(AnnualProgress { before, inherited, first_draft: *first, balance, returned, returned_steps })
    }

    /// Notes amounts of items as tallies of a clause, where its ladder is one of spend over a contract year.
    pub(super) fn tally_ladder(
        &self,
        clause: &Clause,
        kind: BalanceKind,
        amounts: impl IntoIterator<Item = (ItemIndex, Money)>,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        if clause.mechanism.yearly().is_some_and(|yearly| yearly.of == AnnualMeasure::Spend) {
            for ((draft, item), amount) in amounts {
                self.tally(&mut drafts[draft], item, (&clause.id, kind), amount).ok_or_else(|| overflow(clause))?;
            }
        }
        Ok(())
    }

    pub(super) fn tiered_rate(
        &self,
        clause: &Clause,
        rate: &TieredRate,
        drafts: &mut [Draft<'a>],
    ) -> Result<(), FoldError> {
        for group in self.together(rate.per, drafts) {
            let (mut paid, ladders) = self.paid(clause, &group, drafts)?;
            let mut progress = self.progress(clause, rate.yearly.as_ref(), rate.per, &group, drafts);
            if let Some(progress) = &mut progress {
                self.leave_out_reversed_sales(clause, progress, &group, drafts);
            }
            let mut other_days = OtherDays::default();
            for draft in group.iter().map(|position| &drafts[*position]) {
                for (item, is_before) in self.items_of_other_days(clause, draft) {
                    self.slices_with_missing_units(draft, item)
                        .for_each(|(_, quantity)| other_days.add(is_before, quantity.0));
                }
            }
            let cut = cut(&rate.tiers, (progress, other_days), &mut paid, &ladders, drafts);
            let Cuts { runs, .. } = cut.ok_or_else(|| overflow(clause))?;
            self.price(clause, rate, &runs, paid, drafts)?;
        }
        Ok(())
    }

    /// Sales that a seller's cycle reverses no longer count towards the year's tiers.
    fn leave_out_reversed_sales(
        &self,
        clause: &Clause,
        progress: &mut AnnualProgress,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) {
        let Some(year) = progress.balance.period else { return };
        for (position, draft) in group.iter().map(|position| (*position, &drafts[*position])) {
            for (item, index) in draft.items.iter().enumerate() {
                let sales = reversed_sales(draft, &self.used[*index], year);
                if sales > 0 && self.holds(clause, draft, item) {
                    progress.returned.push((position, sales.min(progress.before - progress.returned()).max(0)));
                }
            }
        }
    }

    /// The paid lines of a pool, and the public ladders that they are on, in the order of their first lines.
    pub(super) fn paid(
        &self,
        clause: &Clause,
        group: &[usize],
        drafts: &[Draft<'_>],
    ) -> Result<(Vec<PaidSlice>, Vec<Ladder>), FoldError> {
        let (mut paid, mut ladders) = (Vec::new(), Vec::<Ladder>::new());
        let (mut known, is_private_rate) = (BTreeMap::new(), clause.stages().contains(&Stage::PrivateRates));
        for position in group {
            let draft = &drafts[*position];
            for item in self.usage_items(clause, draft) {
                for (line, quantity) in self.slices_with_missing_units(draft, item) {
                    let (price, tier) = match &line.source {
                        Source::Price { price, tier, .. } => (price, tier.index),
                        Source::PricePart { price, .. } if is_private_rate => (price, u32::MAX),
                        _ => continue,
                    };
                    // A ladder that nobody shares is the item's own.
                    let alone = if line.pool.is_none() { Some((*position, item)) } else { None };
                    let ladder = *known.entry((price, line.pool, alone)).or_insert_with(|| {
                        ladders.push(Ladder::new());
                        ladders.len() - 1
                    });
                    ladders[ladder].entry(tier).or_default().push(paid.len());
                    let current = draft.current(line).ok_or_else(|| overflow(clause))?;
                    let quantity = Quantity(quantity.0 - draft.covered(line.id).0.0);
                    let (position, left, rate) = ((*position, item), quantity.0, line.rate);
                    paid.push(PaidSlice { position, line: line.id, rate, quantity, current, left, parts: Vec::new() });
                }
            }
        }
        Ok((paid, ladders))
    }

    /// Compares each run with what it costs so far, all that its lines have of it together, and divides the difference.
    fn price(
        &self,
        clause: &Clause,
        rate: &TieredRate,
        runs: &[Run],
        paid: Vec<PaidSlice>,
        drafts: &mut [Draft<'_>],
    ) -> Result<(), FoldError> {
        let overflow = || overflow(clause);
        let mut cuts: BTreeMap<(usize, Option<Rate>), Cut> = BTreeMap::new();
        for (at, paid) in paid.iter().enumerate() {
            if paid.parts.is_empty() {
                // A flat part without units: at a rate a unit it is nothing.
                cuts.insert((runs.len() + at, None), vec![(at, 0, paid.current)]);
                continue;
            }
            let weights: Vec<i128> = paid.parts.iter().map(|(_, units)| *units).collect();
            for ((run, units), base) in paid.parts.iter().zip(prorata(paid.current.0, &weights)) {
                cuts.entry((*run, paid.rate)).or_default().push((at, *units, Money(base)));
            }
        }

        let mut changes: Vec<(&PaidSlice, Money, DerivedLine)> = Vec::new();
        for ((run, _), cut) in cuts {
            let tier = runs.get(run).map_or(0, |run| run.tier);
            let step = rate.tiers.steps[tier];
            let base = checked_sum(cut.iter().map(|(.., base)| *base)).ok_or_else(overflow)?;
            let units =
                cut.iter().try_fold(0i128, |sum, (_, units, _)| sum.checked_add(*units)).ok_or_else(overflow)?;
            let contracted = match Money::of(Quantity(units), step.rate) {
                Some(contracted) if rate.may_raise || contracted < base => contracted,
                // Too large to say means dearer than anything public.
                None if rate.may_raise => return Err(overflow()),
                _ => base,
            };
            let change = contracted.checked_sub(base).and_then(|change| self.round(change)).ok_or_else(overflow)?;
            let weight = |(_, units, base): &(usize, i128, Money)| if change < Money::ZERO { base.0 } else { *units };
            let weights: Vec<i128> = cut.iter().map(weight).collect();
            for ((at, units, base), change) in cut.into_iter().zip(self.divided(change, &weights)) {
                let line = DerivedLine {
                    base,
                    quantity: Some(Quantity(units)),
                    rate: Some(step.rate),
                    tier: Some(tier_of(&rate.tiers, tier)),
                    slice: Some(paid[at].line),
                    ..DerivedLine::default()
                };
                changes.push((&paid[at], Money(change), line));
            }
        }
        // What is raised first can be taken off then.
        changes.sort_by_key(|(paid, change, line)| {
            (paid.position, *change < Money::ZERO, paid.line, line.tier.map(|tier| tier.index))
        });
        for (PaidSlice { position: (draft, item), line: slice, .. }, change, line) in changes {
            let (draft, item) = (&mut drafts[*draft], *item);
            let amount = change.max(-draft.net[item].max(Money::ZERO));
            if amount < Money::ZERO || !amount.is_zero() && !is_price_true_up(&draft.lines[*slice as usize - 1]) {
                draft.add(item, derived(clause, DerivedLine { amount, ..line }))?;
            }
        }
        Ok(())
    }
}
