//! The cycle clock: a loop beside each shard that works only on its leader. It gives a new shard its genesis, sees
//! which cycles are due, and proposes the next step of each: cut, then billed. Every step is a small entry and harmless
//! when repeated, so the next leader simply goes on. It also begins the comparisons of replicas that are due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::SlotAction;
use reckoner_raft::error::Error;
use reckoner_rating::invoicing::kind::Cause;
use reckoner_runtime::test_clock::TimedLoop;
use reckoner_sdk::task;
use reckoner_shard::machine::command::{BilledRoot, CUTS_MAX, Command, CommandOutcome, Done};
use reckoner_shard::machine::invoicing::due::DueStep;
use reckoner_shard::machine::v3::plain_close::PlainDue;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::agreement::{Agreement, PlainOutcome};
use super::batching::enough;
use super::numbering::BillBatch;
use super::{expiries, recalls, restore_wait, thresholds, top_ups};
use crate::background::admin::versions::Versions;
use crate::background::moves::levels;
use crate::background::reconciler::{Reconcile, Wake};
use crate::replica::actor::DueQuestion;
use crate::replica::bills_due::{BillsDue, DueBills};
use crate::replica::folds::{FoldOutcome, FoldTask};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;

/// Customers of a shard that are cut and wait for their bills, about: enough to keep the processors busy between
/// two looks. A cut keeps a frozen copy of its slot until it is folded, so a month is not cut all at once.
pub const PLAIN_AHEAD: u32 = 16_384;

/// Slots of one entry with such cuts: usage waits behind it.
pub const PLAIN_SLOTS_MAX: usize = 512;

/// Slots join an entry until it makes so many customers plain again.
const COMPACT_ENTRY_CUSTOMERS: usize = 128;

/// Slots join an entry until it has so many bills and postings of plain customers.
const PLAIN_ENTRY_BILLS: usize = 2_048;

/// How soon to look again while folds run at peers. Those of this replica wake the clock when they end.
const FOLD_INTERVAL: Duration = Duration::from_millis(20);

/// A step that keeps failing, as it does without a majority, is logged once in this time.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Steps of one look.
const STEPS_MAX: usize = 3 * CUTS_MAX;

/// A sweep lists all bills that are due, in case this leader has missed the end of a fold. The next one waits so long
/// for each fold that still ran, and so six seconds at most.
const REST_A_FOLD: Duration = Duration::from_millis(1);

/// Pages of history that one entry makes: usage waits behind it.
const PAGES_MAX: usize = 32;

/// Bytes of bills in one entry, about: usage waits behind an entry, so it stays small. One hierarchy's bills are never
/// divided.
const ENTRY_BYTES: usize = 256 << 10;

/// Bodies share their layouts, so they take about this fraction of their length.
const BODY_SHARE: usize = 8;

pub struct CycleClock {
    context: Arc<Context>,
    shard: Shard,
    versions: Versions,
    due: BillsDue,
    /// Before this, looks pass over the bills whose folds still run.
    sweep_at: Instant,
    warned_at: Option<Instant>,
    /// Hierarchies whose bills are folded here, and not yet by a majority.
    without_majority: Vec<AccountId>,
    /// Makes automatic top-ups and threshold bills, and returns the customers for which that failed.
    thresholds: Option<JoinHandle<Vec<AccountId>>>,
    /// Carries levels to where their accounts went.
    levels: Option<JoinHandle<()>>,
    /// Brings stored cycles back that have to be corrected.
    recalls: Option<JoinHandle<()>>,
}

impl Reconcile for CycleClock {
    type Arguments = (Arc<Context>, Shard);

    fn begin((context, shard): Self::Arguments) -> (Self, Wake) {
        let wake = Wake { asked: shard.wake().clone(), tables: None };
        let due = BillsDue::new(shard.waiting_bills().clone());
        let (sweep_at, (versions, without_majority, thresholds, levels, recalls)) =
            (Instant::now(), Default::default());
        (
            Self {
                context,
                shard,
                versions,
                due,
                sweep_at,
                warned_at: None,
                without_majority,
                thresholds,
                levels,
                recalls,
            },
            wake,
        )
    }

    async fn look(&mut self) -> Duration {
        let interval = Duration::from_millis(self.context.config.cycle_interval_ms);
        let round = self.context.test_clock.as_ref().map(|clock| (clock.round(), self.has_tasks()));
        let result = self.take_steps().await;
        if let Some((clock, (round, had_tasks))) = self.context.test_clock.as_ref().zip(round) {
            let is_idle = matches!(result, Ok(LookResult::Nothing)) && self.shard.leads();
            clock.report(round, (self.shard.id(), TimedLoop::Billing), is_idle && !had_tasks && !self.has_tasks());
        }
        match result {
            Ok(LookResult::Nothing) => interval,
            Ok(LookResult::Waiting) => FOLD_INTERVAL.min(interval),
            Ok(LookResult::Done) => Duration::ZERO,
            Err(error) => {
                // Without a leader nothing is proposed; anything else is told.
                match &error {
                    Error::NotLeader { .. } => {
                        tracing::debug!(
                            shard = %self.shard.id(), %error,
                            "work on a billing cycle is postponed until the shard has a leader"
                        )
                    }
                    _ if self.warned_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) => (),
                    _ => {
                        self.warned_at = Some(Instant::now());
                        tracing::warn!(shard = %self.shard.id(), %error, "a billing cycle step failed; retrying");
                    }
                }
                FOLD_INTERVAL.min(interval)
            }
        }
    }
}

/// What a look found, by how soon the next is due.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum LookResult {
    Nothing,
    /// Something comes soon that wakes nobody here.
    Waiting,
    /// Steps were taken; there may be more.
    Done,
}

impl CycleClock {
    /// Whether work that an earlier check started is unfinished.
    fn has_tasks(&self) -> bool {
        let mut tasks = [&self.levels, &self.recalls].into_iter().flatten();
        tasks.any(|task| !task.is_finished())
            || self.thresholds.as_ref().is_some_and(|task| !task.is_finished())
            || self.shard.waiting_bills().load().tasks > 0
    }

    async fn take_steps(&mut self) -> Result<LookResult, Error> {
        if !self.shard.has_begun() && self.shard.view(Some(Slot(0))).await?.view.identity.is_some() {
            self.shard.note_begun();
        }
        self.context.raters.release_idle();
        if !self.shard.leads() {
            self.due.forget();
            self.shard.folds().take_ended();
        }
        match (self.shard.leads(), self.shard.has_begun()) {
            // An election or the leader's first entry comes soon.
            (false, false) => return Ok(LookResult::Waiting),
            (false, true) => return Ok(LookResult::Nothing),
            (true, false) => return self.genesis().await,
            (true, true) if !self.shard.is_served() => return self.upgrade_old_shard().await,
            (true, true) => (),
        }
        // The others are asked within moments.
        let Some(time) = self.shard.reading_closely().await else { return Ok(LookResult::Waiting) };

        // Not by stamps: one that a wrong clock made stays ahead, and must not end a cycle.
        let is_waiting = restore_wait::is_waiting(&self.context);
        let failed = match self.thresholds.take_if(|task| task.is_finished()) {
            Some(task) => task.await.unwrap_or_default(),
            None => Vec::new(),
        };
        let with_thresholds = !is_waiting && self.thresholds.is_none();
        let (is_sweep, mut again) = (self.sweep_at <= Instant::now(), self.shard.folds().take_ended());
        again.append(&mut self.without_majority);
        let question = DueQuestion { now: time.now, max: STEPS_MAX, again, is_sweep, with_thresholds, failed };
        let mut found = self.shard.due(question).await?;
        let is_full = found.due.len() >= STEPS_MAX;
        let follows_time = time.is_trusted && !is_waiting;
        if is_waiting {
            restore_wait::drop_renewals(&self.shard, &mut found.due, time.now).await?;
        }
        if !follows_time {
            // What follows from the time alone waits until a majority of clocks agrees what time it is, and until the
            // operator has resumed a restored cluster.
            found.due.retain(|due| {
                let by_date = matches!(due.step, DueStep::BillingRun(Cause::Day(_) | Cause::Shortfall));
                !by_date
                    && !matches!(
                        due.step,
                        DueStep::Cut | DueStep::Compact | DueStep::SubscriptionEvents | DueStep::Expiries
                    )
            });
            found.plain.retain(|due| due.cut.is_some());
        }
        let (ended_levels, level_records) = found.levels;
        if !level_records.is_empty() && self.levels.as_ref().is_none_or(JoinHandle::is_finished) {
            let (context, shard) = (self.context.clone(), self.shard.clone());
            self.levels = Some(task::spawn(levels::carry(context, shard, level_records)));
        }
        if !found.thresholds.is_empty() || !found.top_ups.is_empty() {
            let (context, shard) = (self.context.clone(), self.shard.clone());
            self.thresholds = Some(task::spawn(async move {
                let mut failed = top_ups::buy_all(&context, &shard, found.top_ups).await;
                failed.extend(thresholds::start_run(context, shard, found.thresholds).await);
                failed
            }));
        }

        let mut commands: Vec<Command> = Vec::new();
        commands.extend(self.versions.raise(&self.context, &self.shard, found.machine).await);
        commands.extend(self.shard.checks().is_due().then_some(Command::Digest));
        if follows_time {
            commands.extend(ended_levels);
            let retention = i64::from(self.context.config.ids_retention_days).saturating_mul(DAY);
            let before = Timestamp(time.now.0.saturating_sub(retention));
            commands
                .extend(found.ids_retained_from.filter(|from| *from < before).map(|_| Command::ExpireIds { before }));
        }
        let (mut tasks, mut to_store, mut to_recall) = (Vec::new(), BTreeSet::new(), Vec::new());
        let (mut to_cut, mut to_compact, mut expiring) = (Vec::new(), Vec::new(), Vec::new());
        for due in found.due {
            let (root, cycle) = (due.root, due.cycle);
            match due.step {
                DueStep::Cut => to_cut.push((root, cycle)),
                DueStep::Compact => to_compact.push((due.slot, cycle)),
                DueStep::BillingRun(cause) => commands.push(Command::StartBillingRun { root, cycle, cause }),
                DueStep::Bill { run } => tasks.push(FoldTask { root, cycle, run }),
                DueStep::Store => drop(to_store.insert((due.slot, cycle))),
                DueStep::Recall => to_recall.push(root),
                DueStep::Expiries => expiring.push(root),
                DueStep::SubscriptionEvents => {
                    commands.push(books::command(&self.context, (due.slot, SlotAction::SubscriptionEvents { root })))
                }
            }
        }
        commands.extend(expiries::commands(&self.context, &self.shard, &expiring, time.now).await);
        // The rest is still due at the next check.
        to_cut.truncate(CUTS_MAX);
        commands.truncate(CUTS_MAX / 2);
        commands.extend(cut_commands(found.machine, to_cut, false));
        commands.extend(to_store.into_iter().take(PAGES_MAX).map(|(slot, cycle)| Command::StoreCycle { slot, cycle }));
        if !to_recall.is_empty() && self.recalls.as_ref().is_none_or(JoinHandle::is_finished) {
            self.recalls = Some(task::spawn(recalls::recall_due(self.context.clone(), self.shard.clone(), to_recall)));
        }

        let (plain, to_cut): (Vec<PlainDue>, Vec<PlainDue>) =
            found.plain.into_iter().partition(|due| due.cut.is_some());
        // Customers who become plain again do so before any slot is cut, so that each slot is cut once.
        let compaction = compactions(to_compact.into_iter()).into_iter().next();
        commands.extend(compaction.unwrap_or_else(|| plain_cuts(&plain, &to_cut)));

        let of_plain = plain.iter().filter_map(|due| Some(DueBills::Plain(due.slot, due.cycle, due.cut?)));
        self.due.seen(&tasks.iter().cloned().map(DueBills::Hierarchy).chain(of_plain).collect(), is_sweep && !is_full);

        let is_done = !commands.is_empty() && self.propose(commands).await?;
        let folded = self.folded(&tasks).await?;
        if is_sweep {
            self.sweep_at = Instant::now() + REST_A_FOLD * (tasks.len() - folded.len()) as u32;
        }
        let of_steps = match (is_done, is_full && !tasks.is_empty()) {
            (true, _) => LookResult::Done,
            (false, true) => LookResult::Waiting,
            // Refused steps would be refused again at once.
            (false, false) => LookResult::Nothing,
        };
        Ok(of_steps.max(self.bill(&folded, self.folded_plain(&plain).await?, found.may_need_numbers).await?))
    }

    /// Proposes commands; whether any was done.
    async fn propose(&self, commands: Vec<Command>) -> Result<bool, Error> {
        Ok(self.propose_each(commands).await?.contains(&true))
    }

    /// Proposes commands, and returns for each whether it was done.
    async fn propose_each(&self, commands: Vec<Command>) -> Result<Vec<bool>, Error> {
        let (outcomes, _) = self.shard.command(&commands).await?;
        let mut are_done = Vec::new();
        for (command, outcome) in commands.iter().zip(&outcomes) {
            let (refusal, is_done) = match (command, outcome) {
                (_, CommandOutcome::Refused(refusal)) => (Some(refusal), false),
                (Command::CutDue { cuts, .. }, CommandOutcome::Done(Done::Cuts(refused))) => {
                    (refused.first().map(|(_, refusal)| refusal), refused.len() < cuts.len())
                }
                _ => (None, true),
            };
            are_done.push(is_done);
            if let Some(refusal) = refusal {
                let name = format!("{command:?}").chars().take(COMMAND_WORDS).collect::<String>();
                tracing::warn!(
                    shard = %self.shard.id(), command = name, %refusal,
                    "a billing cycle step was rejected"
                );
            }
        }
        Ok(are_done)
    }

    /// A shard of a release before 0.3.0 takes no other step until it is upgraded.
    async fn upgrade_old_shard(&self) -> Result<LookResult, Error> {
        match self.versions.raise(&self.context, &self.shard, self.shard.machine_version()).await {
            Some(upgrade) => self.propose(vec![upgrade]).await.map(|_| LookResult::Done),
            None => Ok(LookResult::Waiting),
        }
    }

    async fn genesis(&self) -> Result<LookResult, Error> {
        let Some(map) = self.context.meta.map() else { return Ok(LookResult::Waiting) };
        let shards = map.shards().len().max(1) as u64;
        let slots = map.slots_of(self.shard.id());
        let Some(version) = self.versions.first(&self.context, !slots.is_empty()).await else {
            return Ok(LookResult::Waiting);
        };
        let genesis = Command::Genesis {
            shard: self.shard.id(),
            slots,
            epoch: map.epoch,
            ids_bytes_max: self.context.config.ids_bytes_max / shards,
        };
        self.shard.command(&[genesis, Command::UpgradeStateMachine { version }]).await?;
        Ok(LookResult::Done)
    }

    /// Proposes those of this leader's bills that a majority of voters agrees on.
    async fn bill(
        &mut self,
        folded: &[Arc<FoldOutcome>],
        mut plain: Vec<PlainOutcome>,
        may_need_numbers: bool,
    ) -> Result<LookResult, Error> {
        let tasks = folded.len() + plain.len();
        let asked: Vec<&FoldOutcome> = folded.iter().map(Arc::as_ref).collect();
        let agreement = Agreement::ask(&self.context, &self.shard, &asked, &plain).await;
        let (agreed, others): (Vec<_>, Vec<_>) =
            folded.iter().partition(|own| agreement.is_reached(&DueBills::Hierarchy(own.task())));
        self.without_majority = others.iter().map(|own| own.billed.root.clone()).collect();
        plain.retain(|own| agreement.is_reached(&own.task()));
        plain
            .iter_mut()
            .filter(|own| !agreement.covers_corrections(&own.task()))
            .for_each(PlainOutcome::drop_corrections);
        let is_all_agreed = agreed.len() + plain.len() == tasks;

        let mut batch = BillBatch { roots: agreed.into_iter().cloned().collect(), plain, ..BillBatch::default() };
        if may_need_numbers {
            batch = batch.with_numbers(&self.context, &self.shard).await?;
        }
        let BillBatch { mut roots, mut plain, mut preparation, obstacle } = batch;

        if !plain.is_empty() || roots.iter().any(|outcome| outcome.billed.run.is_none()) {
            *self.context.backups.closed_at.lock() = Some(Instant::now());
        }

        // Each entry takes what a majority agrees on, of hierarchies or of slots.
        let mut is_done = false;
        // A slot's bills of one entry become one page.
        roots.sort_by_cached_key(|outcome| slot_of(outcome.billed.root.as_str()));
        for part in entries(roots.iter()) {
            is_done |= self
                .record(preparation.take(), billed_by_slot(&part), part.iter().map(|own| own.bills.len()).sum())
                .await?;
            for BilledRoot { root, cycle, run, .. } in part {
                self.due.billed(&DueBills::Hierarchy(FoldTask { root: root.clone(), cycle: *cycle, run: *run }));
            }
        }
        while !plain.is_empty() {
            let slots = enough(plain.iter().map(PlainOutcome::size), PLAIN_ENTRY_BILLS);
            let tasks: Vec<DueBills> = plain[..slots].iter().map(PlainOutcome::task).collect();
            let bills = plain[..slots].iter().map(PlainOutcome::bill_count).sum();
            is_done |= self
                .record(preparation.take(), plain.drain(..slots).map(PlainOutcome::command).collect(), bills)
                .await?;
            tasks.iter().for_each(|task| self.due.billed(task));
        }
        if let Some(command) = preparation {
            is_done |= self.propose(vec![command]).await?;
        }

        let folds = self.shard.folds();
        let hindered = self.context.disks.hinders_bills(self.context.node, &self.shard.voters());
        self.due.show(self.shard.id(), |task| {
            let failure = if let DueBills::Hierarchy(task) = task { folds.result(task).flatten() } else { None };
            let why = obstacle.clone().or(agreement.doubt(task)).or(failure.and_then(Result::err)).or(hindered.clone());
            why.unwrap_or_else(|| "this node is still computing the bills".to_owned())
        });

        // A pause of numbering can last for days, so it is not polled as often as a fold.
        let is_idle = tasks == 0 || is_all_agreed && obstacle.is_some();
        let otherwise = if is_idle { LookResult::Nothing } else { LookResult::Waiting };
        Ok(if is_done { LookResult::Done } else { otherwise })
    }

    /// Proposes commands that issue so many bills, in one entry with their preparation; whether they were taken.
    async fn record(&self, preparation: Option<Command>, commands: Vec<Command>, bills: usize) -> Result<bool, Error> {
        let from = usize::from(preparation.is_some());
        let is_taken = self
            .propose_each(preparation.into_iter().chain(commands).collect())
            .await?
            .into_iter()
            .skip(from)
            .any(|is_done| is_done);
        self.context.counts.bills.inc_by(if is_taken { bills as u64 } else { 0 });
        Ok(is_taken)
    }

    /// What is folded here of some tasks. What is not folded yet is begun.
    async fn folded(&self, tasks: &[FoldTask]) -> Result<Vec<Arc<FoldOutcome>>, Error> {
        let folds = self.shard.folds();
        let results: Vec<_> = tasks.iter().map(|task| folds.result(task)).collect();
        if results.iter().any(Option::is_none) {
            let slots = tasks.iter().map(|task| slot_of(task.root.as_str())).collect();
            folds
                .begin(&self.shard.view_of_slots(slots).await?.view, tasks.iter().map(|task| (&task.root, task.cycle)));
        }
        Ok(results.into_iter().filter_map(|result| result??.ok()).collect())
    }

    /// The same for the cuts of plain customers.
    async fn folded_plain(&self, cuts: &[PlainDue]) -> Result<Vec<PlainOutcome>, Error> {
        let folds = self.shard.plain_folds();
        let result = |due: &PlainDue| folds.result(due.slot, due.cut?);
        if cuts.iter().all(|due| matches!(result(due), Some(None))) {
            return Ok(Vec::new());
        }
        let view = self.shard.view_of_slots(cuts.iter().map(|due| due.slot).collect()).await?.view;
        folds.begin(&view, cuts.iter().map(|due| due.slot));
        let outcome = |due: &PlainDue| {
            let (bills, data) = (result(due)??, view.slot(due.slot)?);
            let mut bills = bills.to_vec();
            bills.retain(|bill| data.is_plain_cut(bill.number));
            let (cycle, cut) = data.roots.plain_cut().filter(|(_, cut)| due.cut == Some(*cut))?;
            Some(PlainOutcome { slot: due.slot, cycle, cut, bills })
        };
        Ok(cuts.iter().filter_map(outcome).collect())
    }
}

/// The commands that cut some customers' cycles under a machine version.
pub fn cut_commands(machine: u32, cuts: Vec<(AccountId, CycleId)>, manual: bool) -> Vec<Command> {
    match supports(machine, Feature::OneClose) {
        true => Vec::from_iter((!cuts.is_empty()).then_some(Command::CutDue { cuts, manual })),
        false => cuts.into_iter().map(|(root, cycle)| Command::Cut { root, cycle, manual }).collect(),
    }
}

/// The cuts that keep [`PLAIN_AHEAD`] customers waiting for their bills.
fn plain_cuts(waiting: &[PlainDue], due: &[PlainDue]) -> Vec<Command> {
    let room = PLAIN_AHEAD.saturating_sub(waiting.iter().map(|own| own.customers).sum());
    let slots = enough(due.iter().map(|own| own.customers as usize), room as usize).min(PLAIN_SLOTS_MAX);
    due[..slots].iter().map(|own| Command::CutPlain { slot: own.slot, cycle: own.cycle, manual: false }).collect()
}

/// The entries that make exceptions plain again, given the slot and the open cycle of each.
pub fn compactions(customers: impl Iterator<Item = (Slot, CycleId)>) -> Vec<Vec<Command>> {
    let mut counts: BTreeMap<(Slot, CycleId), usize> = BTreeMap::new();
    customers.for_each(|own| *counts.entry(own).or_default() += 1);
    let (mut entries, counts) = (Vec::new(), Vec::from_iter(counts));
    let mut rest = &counts[..];
    while let Some(some) = rest.split_off(..enough(rest.iter().map(|own| own.1), COMPACT_ENTRY_CUSTOMERS))
        && !some.is_empty()
    {
        entries.push(some.iter().map(|&((slot, cycle), _)| Command::Compact { slot, cycle }).collect());
    }
    entries
}

/// Characters of a command in a log line: one may carry thousands of bills.
const COMMAND_WORDS: usize = 300;

/// Cuts bills into entries.
fn entries<'a>(folded: impl Iterator<Item = &'a Arc<FoldOutcome>>) -> Vec<Vec<&'a BilledRoot>> {
    let mut entries: Vec<Vec<&BilledRoot>> = Vec::new();
    let mut bytes = ENTRY_BYTES;
    for own in folded {
        let size = size_of(&own.billed);
        if bytes + size > ENTRY_BYTES {
            entries.push(Vec::new());
            bytes = 0;
        }
        bytes += size;
        entries.last_mut().expect("one was pushed before the first").push(&own.billed);
    }
    entries
}

/// Bytes of a hierarchy's bills in an entry, about.
fn size_of(billed: &BilledRoot) -> usize {
    let bills: usize = billed.bills.iter().map(|bill| bill.payer.as_str().len() + 68).sum();
    let postings: usize = billed.postings.iter().map(|posting| posting.balance.of.len() + 64).sum();
    billed.root.as_str().len() + 64 + bills + postings + billed.bodies.iter().map(Vec::len).sum::<usize>() / BODY_SHARE
}

/// A command for each slot.
fn billed_by_slot(billed: &[&BilledRoot]) -> Vec<Command> {
    let mut by_slot: BTreeMap<Slot, Vec<BilledRoot>> = BTreeMap::new();
    for own in billed {
        by_slot.entry(slot_of(own.root.as_str())).or_default().push(BilledRoot::clone(own));
    }
    by_slot.into_iter().map(|(slot, roots)| Command::Billed { slot, roots }).collect()
}

#[cfg(test)]
mod tests {
    use reckoner_rating::invoicing::cycle::BillHash;

    use super::*;

    #[test]
    fn an_entry_has_many_small_hierarchies_or_one_large() {
        let folded = |bills: usize| {
            let bill = |at| BillHash {
                payer: format!("payer-{at}").parse().unwrap(),
                currency: "USD".parse().unwrap(),
                body_hash: [0; 32],
            };
            let (root, cycle) = ("acme".parse().unwrap(), "2024-09".parse().unwrap());
            let bills = (0..bills).map(bill).collect();
            let billed = BilledRoot {
                root,
                cycle,
                bills,
                payables: Vec::new(),
                sales: Vec::new(),
                postings: Vec::new(),
                run: None,
                archive: None,
                unpriced: None,
                taxed_at_zero: Vec::new(),
                bodies: Vec::new(),
                failure: None,
            };
            Arc::new(FoldOutcome { billed, digest: [0; 32], lacks_input: false })
        };
        let all = [vec![folded(60_000)], (0..1_000).map(|_| folded(1)).collect(), vec![folded(60_000)]].concat();
        let entries = entries(all.iter());
        assert_eq!((entries[0].len(), entries.last().unwrap().len()), (1, 1));
        assert!(entries.len() < 6 && entries.iter().map(Vec::len).sum::<usize>() == all.len());
    }
}
