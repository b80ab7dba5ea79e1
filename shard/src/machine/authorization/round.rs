//! Decides the waiting calls of one customer. It rates them all at once, and one by one only if that exceeds a cap.

use std::collections::BTreeMap;

use reckoner_core::base::id::Slot;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::document::record::with_size;
use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::input::FoldError;
use reckoner_rating::standing::entitlements::{CurrentCap, CurrentEntitlements};
use reckoner_terms::clauses::agreement::Agreements;

use super::call::{AuthorizationCall, Denial, ExpectedRecord};
use super::change::{HoldAction, HoldChange};
use super::headroom::Headroom;
use super::holds::Hold;
use super::pending::PendingUsage;
use super::rater::{CycleStanding, MERGED_COUNTERS_MIN, OpenCycle, Rater};
use super::screening::{EarlierRecord, ScreenedCall, ScreenedRecord, ScreenedRound};
use crate::machine::invoicing::fold_source::{FoldCounter, FoldSource};

/// Other accounts' usage can move this much of a shared amount to a cap, because shares are rounded.
const SHARE_ROUNDING: Money = Money(1_000);

/// Lists the balances that a call reports.
pub type BalanceLister<'l, B> = &'l dyn Fn(&Rater<'_>, &CycleStanding, &AuthorizationCall) -> B;

#[derive(Debug, Default)]
pub struct Decision<B> {
    pub denial: Option<Denial>,
    /// All its records were held or counted before.
    pub is_duplicate: bool,
    pub is_guaranteed: bool,
    /// When the first of its holds expires.
    pub expires: Option<Timestamp>,
    pub balances: B,
}

pub struct RoundResult<B> {
    /// One for each call. They are valid only once the `change` is applied.
    pub decisions: Vec<Result<Decision<B>, Refusal>>,
    pub change: Option<HoldChange>,
    /// The calls that depend on each record that the change counts.
    pub counted: Vec<Vec<usize>>,
    /// For the customer's next rounds, whether or not the change is applied.
    pub headroom: Option<Headroom>,
}

struct Round<'a> {
    cycles: &'a [OpenCycle],
    raters: Vec<Rater<'a>>,
    /// As [`ScreenedRound::other_day`].
    other_day: Option<Timestamp>,
    /// The position of the running cycle.
    current: usize,
}

/// The calls that were allowed so far.
#[derive(Default)]
struct Approvals<'c> {
    usage: PendingUsage,
    /// For each cycle, with that usage. Empty until it is needed.
    standings: Vec<CycleStanding>,
    ids: BTreeMap<[u64; 2], EarlierRecord>,
    holds: Vec<&'c Hold>,
    counted: BTreeMap<[u64; 2], (&'c ExpectedRecord, Vec<usize>)>,
    /// The usage that a cap has denied since the last approval. Callers at a cap mostly ask for the same.
    denied: Vec<(PendingUsage, Denial)>,
}

/// `cycles` are those that the screening has as covered, or else the customer's authorizing cycles in order.
pub fn decide<B: Default + Clone>(
    (calls, screening): (&[AuthorizationCall], &ScreenedRound),
    (cycles, now): (&[OpenCycle], Timestamp),
    list: BalanceLister<'_, B>,
) -> Result<RoundResult<B>, Refusal> {
    let other_day = screening.other_day;
    let raters = cycles.iter().map(|(source, earlier)| rater_of(source, earlier, (now, other_day))).collect();
    let current = cycles.iter().rposition(|(source, _)| source.cycle <= source.hierarchy.calendar.cycle_at(now));
    let round = Round { cycles, raters, other_day, current: current.unwrap_or_default() };

    let (mut decisions, mut approvals) = round.approve(calls, screening, false);
    let headroom = match (&screening.basis, cycles) {
        (Some(basis), [(source, _)]) if !screening.is_covered => {
            Headroom::reserve((basis, screening.headroom.as_deref()), (source, &round.raters[0]), &approvals.usage)
        }
        _ => None,
    };
    let has_room = screening.is_covered || headroom.as_ref().is_some_and(|headroom| headroom.cycle().is_some());
    let checks_caps = !has_room && round.raters.iter().any(|rater| !rater.entitlements.caps.is_empty());
    if checks_caps && !round.fits(&mut approvals) {
        (decisions, approvals) = round.approve(calls, screening, true);
    }
    if approvals.standings.is_empty() && (checks_caps || calls.iter().any(|call| call.wants_balances)) {
        approvals.standings = round.rate(&approvals.usage)?;
    }

    // Dry runs come last and do not affect each other.
    let mut listed = BTreeMap::new();
    for (position, (call, screened)) in calls.iter().zip(&screening.calls).enumerate() {
        let mut dry_run = None;
        if let (true, Ok(screened)) = (call.is_dry_run, screened) {
            let trial = Approvals { usage: approvals.usage.clone(), ids: approvals.ids.clone(), ..Default::default() };
            decisions[position] =
                round.approve_one((position, call, screened), dry_run.insert(trial), !screening.is_covered);
        }
        let tried = dry_run.as_ref().filter(|trial| !trial.standings.is_empty());
        let (Ok(decision), standings) = (&mut decisions[position], &tried.unwrap_or(&approvals).standings) else {
            continue;
        };
        decision.is_guaranteed = round
            .caps(standings)
            .all(|(at, cap, index)| standings[at].caps[index].is_guaranteed || !round.applies(at, cap, call));
        decision.expires = decision.expires.filter(|_| !call.is_dry_run);
        if let Some(standing) = standings.get(round.current).filter(|_| call.wants_balances) {
            let balances = || list(&round.raters[round.current], standing, call);
            let is_shared = calls.len() > 1 && tried.is_none();
            decision.balances =
                if is_shared { listed.entry(&call.account).or_insert_with(balances).clone() } else { balances() };
        }
    }

    let (records, counted): (Vec<_>, Vec<_>) = approvals.counted.into_values().unzip();
    let change = (!approvals.holds.is_empty() || !records.is_empty()).then(|| HoldChange {
        root: calls[0].customer.clone(),
        action: HoldAction::Authorize {
            number: Some(screening.number),
            holds: approvals.holds.into_iter().cloned().collect(),
            usage: batch_of(screening.slot, &records),
            searched: screening.search.runs.newest,
        },
    });
    Ok(RoundResult { decisions, change, counted, headroom })
}

fn rater_of<'a>(
    source: &'a FoldSource,
    earlier: &[BillBody],
    (now, other_day): (Timestamp, Option<Timestamp>),
) -> Rater<'a> {
    let mut rater = Rater::of(source, earlier, now);
    if let Some(time) = other_day {
        let terms = (rater.input.contract, rater.input.catalogue, rater.input.hierarchy);
        rater.entitlements.add_caps(CurrentEntitlements::at(terms, source.cycle, time));
    }
    rater.merging(MERGED_COUNTERS_MIN)
}

impl<'a> Round<'a> {
    fn approve<'c, B: Default>(
        &self,
        calls: &'c [AuthorizationCall],
        screening: &'c ScreenedRound,
        checks_caps: bool,
    ) -> (Vec<Result<Decision<B>, Refusal>>, Approvals<'c>) {
        let mut approvals = Approvals::default();
        let decisions =
            calls.iter().zip(&screening.calls).enumerate().map(|(position, (call, screened))| match screened {
                Ok(_) if call.is_dry_run => Ok(Decision::default()),
                Ok(screened) => self.approve_one((position, call, screened), &mut approvals, checks_caps),
                Err(refusal) => Err(refusal.clone()),
            });
        (decisions.collect(), approvals)
    }

    fn approve_one<'c, B: Default>(
        &self,
        (position, call, screened): (usize, &'c AuthorizationCall, &'c ScreenedCall),
        approvals: &mut Approvals<'c>,
        checks_caps: bool,
    ) -> Result<Decision<B>, Refusal> {
        let (counts, mut new) = (call.ttl_seconds.is_none(), Vec::new());
        for record in &screened.records {
            match approvals.earlier(record) {
                Some(earlier) => check_same(record, earlier, counts)?,
                None => new.push(record),
            }
        }

        // A repeated call gets its first answer, whatever has changed since, until its holds are settled.
        let is_duplicate = new.is_empty() && !call.records.is_empty();
        let is_counted = |record| approvals.earlier(record).is_some_and(|earlier| earlier.expires.is_none());
        if !is_duplicate || !counts && screened.records.iter().any(is_counted) {
            let mut denial = self.check_terms(call, screened, &new)?;
            let holds = new.iter().map(|record| &record.hold);
            if denial.is_none() && checks_caps && !new.is_empty() {
                denial = self.check_caps(call, holds.clone(), approvals)?;
            }
            if denial.is_some() {
                return Ok(Decision { denial, ..Decision::default() });
            }
            approvals.usage = std::mem::take(&mut approvals.usage).with(holds);
        }

        for (sent, record) in call.records.iter().zip(&screened.records) {
            let (earlier, hashes) = (approvals.earlier(record), record.hold.hashes);
            if counts && record.earlier.is_none_or(|earlier| earlier.expires.is_some()) {
                approvals.counted.entry(record.key).or_insert((sent, Vec::new())).1.push(position);
                approvals.ids.insert(record.key, EarlierRecord { hashes, expires: None, may_have_settled: false });
            } else if earlier.is_none() {
                approvals.holds.push(&record.hold);
                approvals.ids.insert(record.key, EarlierRecord::held(&record.hold));
            }
        }
        let expires = screened.records.iter().filter_map(|record| approvals.earlier(record)?.expires).min();
        Ok(Decision { is_duplicate, expires, ..Decision::default() })
    }

    /// Everything but caps.
    fn check_terms(
        &self,
        call: &AuthorizationCall,
        screened: &ScreenedCall,
        new: &[&ScreenedRecord],
    ) -> Result<Option<Denial>, Refusal> {
        if screened.denial.is_some() {
            return Ok(screened.denial.clone());
        }
        new.iter().find_map(|record| record.refusal.clone()).map_or(Ok(()), Err)?;
        let Some(rater) = self.raters.get(self.current) else {
            let detail = "the customer's current cycle is not open yet; close its earlier cycles first";
            return Err(Refusal::new(Reason::CycleNotOpen, detail));
        };
        let lacks = |account, feature: &str| {
            let has_started = rater.input.hierarchy.calendar.cycle_at(rater.now) >= rater.input.hierarchy.first;
            !has_started
                || rater.entitlements.features(rater.user(account)).get(feature).is_none_or(|value| value.rank() == 0)
        };
        let lacking = call.feature.as_ref().and_then(|feature| call.accounts().find(|account| lacks(account, feature)));
        let unpriced = new.iter().find(|record| !self.cycles.iter().any(|(source, _)| has_price(source, &record.hold)));
        Ok(lacking
            .cloned()
            .map(Denial::Feature)
            .or(unpriced.map(|record| Denial::Unpriced(record.hold.id.to_string()))))
    }

    /// Whether the approved calls together raise no cap above its limit.
    fn fits(&self, approvals: &mut Approvals<'_>) -> bool {
        let Ok(standings) = self.rate(&approvals.usage) else { return false };
        approvals.standings = standings;
        let mut exceeded = self.exceeded(&approvals.standings).peekable();
        exceeded.peek().is_none()
            || self.rate(&PendingUsage::default()).is_ok_and(|before| {
                exceeded
                    .all(|(at, _, index)| approvals.standings[at].caps[index].amount <= before[at].caps[index].amount)
            })
    }

    /// Updates the standings if the holds fit.
    fn check_caps<'h>(
        &self,
        call: &AuthorizationCall,
        holds: impl Iterator<Item = &'h Hold>,
        approvals: &mut Approvals<'_>,
    ) -> Result<Option<Denial>, Refusal> {
        let usage = approvals.usage.clone().with(holds);
        if let Some((_, denial)) = approvals.denied.iter().find(|(denied, _)| *denied == usage) {
            return Ok(Some(denial.clone()));
        }
        let standings = self.rate(&usage)?;
        if approvals.standings.is_empty() && self.exceeded(&standings).next().is_some() {
            approvals.standings = self.rate(&approvals.usage)?;
        }
        let raised = self.exceeded(&standings).filter(|(at, cap, index)| {
            let increase = standings[*at].caps[*index].amount.0 - approvals.standings[*at].caps[*index].amount.0;
            increase > if self.applies(*at, cap, call) { 0 } else { SHARE_ROUNDING.0 }
        });
        // The caller has to wait for the cap that starts again last.
        let denial = raised.min_by_key(|(_, current, _)| current.day.is_some()).map(|(at, current, _)| {
            let FoldSource { hierarchy, cycle, .. } = &self.cycles[at].0;
            Denial::Cap(current.cap.id.clone(), current.resets(hierarchy, *cycle))
        });
        match &denial {
            Some(denial) => approvals.denied.push((usage, denial.clone())),
            None => (approvals.standings, approvals.denied) = (standings, Vec::new()),
        }
        Ok(denial)
    }

    /// The standing of each cycle. A later one starts with the balances that the one before leaves.
    fn rate(&self, usage: &PendingUsage) -> Result<Vec<CycleStanding>, Refusal> {
        let standing = |at: usize| {
            let ((source, earlier), rater) = (&self.cycles[at], &self.raters[at]);
            let Some((previous, billed)) = self.cycles[..at].last().filter(|_| source.looks_at_balances()) else {
                return rater.standing(&usage.counters(source));
            };
            let (mut before, mut source) = (previous.clone(), source.clone());
            before.counters.extend(usage.counters(previous));
            source.expect(&[before.expected_postings(&before.bills(billed)?)]);
            rater_of(&source, earlier, (rater.now, self.other_day)).standing(&usage.counters(&source))
        };
        let standings = (0..self.cycles.len()).map(standing).collect::<Result<_, FoldError>>();
        standings.map_err(|error| Refusal::new(Reason::Unbillable, error.to_string()))
    }

    /// Each rated cap, between the positions of its cycle and of its total.
    fn caps(&self, standings: &[CycleStanding]) -> impl Iterator<Item = (usize, &CurrentCap<'a>, usize)> + use<'a, '_> {
        let raters = self.raters[..standings.len()].iter().enumerate();
        raters.flat_map(|(at, rater)| rater.entitlements.caps.iter().zip(0..).map(move |(cap, index)| (at, cap, index)))
    }

    fn exceeded(&self, standings: &[CycleStanding]) -> impl Iterator<Item = (usize, &CurrentCap<'a>, usize)> {
        self.caps(standings).filter(|(at, current, index)| standings[*at].caps[*index].amount > current.cap.limit)
    }

    fn applies(&self, at: usize, cap: &CurrentCap<'_>, call: &AuthorizationCall) -> bool {
        call.accounts().filter_map(|account| self.raters[at].user(account)).any(|user| cap.applies_to(user))
    }
}

impl Approvals<'_> {
    fn earlier(&self, record: &ScreenedRecord) -> Option<EarlierRecord> {
        self.ids.get(&record.key).copied().or(record.earlier)
    }
}

/// A hold may have been settled with another quantity. Everything else must repeat the earlier content.
fn check_same(record: &ScreenedRecord, earlier: EarlierRecord, counts: bool) -> Result<(), Refusal> {
    let (Hold { id, hashes, .. }, is_held) = (&record.hold, earlier.expires.is_some());
    if *hashes == earlier.hashes || hashes.0 == earlier.hashes.0 && earlier.may_have_settled && !counts {
        return Ok(());
    }
    let (state, advice) = match is_held {
        true => ("held", "repeat it with the same time and quantity, settle it as ordinary usage, or release it first"),
        false => ("counted", "use a new id for new usage"),
    };
    Err(Refusal::new(Reason::IdReused, format!("event '{id}' is already {state} with different content; {advice}")))
}

/// Whether the hold is in the source's cycle and a bill would charge for it.
fn has_price(source: &FoldSource, hold: &Hold) -> bool {
    let Some(FoldCounter { series, meter, bucket, .. }) = hold.counter.in_source(source, (0, 0)) else { return false };
    let (catalogue, rules) = (&source.catalogue, source.catalogue.meter(meter));
    let size = rules.each_record.as_ref().and_then(|each| each.size_of(bucket));
    let series = size.map(|(size, _)| with_size(&series, size)).unwrap_or(series);
    let has_sku =
        match rules.names_hours {
            true => catalogue.skus_by_hours(meter, &series.operation, &series.region, &series.attributes).iter().any(
                |sku| catalogue.sku(*sku).matches.hours.as_ref().is_none_or(|hours| hours.contains(hold.counter.time)),
            ),
            false => catalogue.sku_of(meter, &series.operation, &series.region, &series.attributes).is_some(),
        };
    has_sku
        && source.contract.as_ref().map_or(Agreements::NONE, |rated| &rated.contract.agreements).allow(catalogue, meter)
}

fn batch_of(slot: Slot, records: &[&ExpectedRecord]) -> Vec<u8> {
    if records.is_empty() {
        return Vec::new();
    }
    let mut writer = Writer::new();
    for record in records {
        let ExpectedRecord { quantity, start, end, amount, .. } = **record;
        writer.segment(&Head { slot, generation: 0, producer: record.producer.as_str(), mode: HeadMode::ById });
        let series = writer.define_parts(record.account.as_str(), &record.dimensions, record.scale);
        writer.push(&PackedRecord {
            series,
            number: 0,
            id: record.id.as_bytes(),
            quantity,
            start,
            end,
            amount,
            corrects: &[],
        });
        writer.set_properties(record.properties.as_bytes());
    }
    writer.finish()
}
