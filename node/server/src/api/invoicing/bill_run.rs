//! The close of a cycle for all customers, as one call with progress. It only cuts and looks; the cycle clocks make the
//! bills. It keeps nothing that matters, so another node goes on where it stopped. Customers are counted by slot, and
//! only those that are cut next are listed. A shard of machine version 3 lists its exceptions, and cuts the rest by
//! slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use reckoner_cluster::background::invoicing::batching::enough;
use reckoner_cluster::background::invoicing::cycle_clock::{PLAIN_AHEAD, PLAIN_SLOTS_MAX, compactions, cut_commands};
use reckoner_cluster::metadata::numbering::PAUSED;
use reckoner_cluster::peers::contents;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::lost_bills;
use reckoner_cluster::routing::roster::{self, CycleStage, Part, RosterQuery};
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::slot_of;
use reckoner_runtime::error::{ApiError, refusal_out};
use reckoner_runtime::internal::{LostBillsReply, PlainSlot};
use reckoner_sdk::proto::{CloseLeft, CloseProgress};
use reckoner_sdk::task;
use reckoner_shard::machine::command::{CUTS_MAX, Command, CommandOutcome, Done};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;

use super::numbers;

/// How often a bill run says how far it is.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

/// How long the exceptions are not listed again for each of them: about ten times what its row costs. The time that a
/// list took is no measure, for it may have waited for a leader.
const REST_A_ROW: Duration = Duration::from_micros(10);

/// The same while plain customers are left: no list can end the run before those are billed.
const EARLY_REST_A_ROW: Duration = Duration::from_micros(250);

/// Customers that wait for their bills in a cluster of few shards: enough work until the next round. Each takes some
/// kilobytes, and more would only leave the processor's cache before their turn.
const CLOSING_MAX: usize = 16_384;

/// Cuts of one entry under machine version 3.
const SINGLE_CUTS_MAX: usize = 256;

/// Each round of cutoffs lists all exceptions, so a large shard has larger rounds.
const ROUNDS_MAX: usize = 16;

/// A bill run that a full disk or paused numbering holds up for so long ends with that word.
const HINDERED_MAX: Duration = Duration::from_secs(10);

/// Hierarchies that are named as left; more would hide the numbers.
const LEFT_MAX: usize = 100;

/// Closes a cycle of every hierarchy that had begun by then; a message at the start, while it runs, and at the end.
pub fn start(context: Arc<Context>, cycle: CycleId) -> ReceiverStream<Result<CloseProgress, ApiError>> {
    let (tell, told) = mpsc::channel(4);
    task::spawn(async move {
        let mut run = BillRun { context, cycle, refusals: Refusals::default(), refused_once: BTreeSet::new() };
        if let Err(error) = run.run(&tell).await {
            // The caller may have gone; the run can be repeated.
            let _ = tell.send(Err(error)).await;
        }
    });
    ReceiverStream::new(told)
}

struct BillRun {
    context: Arc<Context>,
    cycle: CycleId,
    refusals: Refusals,
    /// A cut can be refused because of another bill that is issued a moment later. Only a second refusal is final.
    refused_once: BTreeSet<AccountId>,
}

/// Cuts that were refused for good.
#[derive(Default)]
struct Refusals {
    roots: BTreeMap<AccountId, Refusal>,
    /// Of plain customers, who are refused for the date alone and so all alike.
    plain: Option<Refusal>,
}

impl BillRun {
    async fn run(&mut self, tell: &mpsc::Sender<Result<CloseProgress, ApiError>>) -> Result<(), ApiError> {
        let (mut issued, mut issued_at, mut first) = (0, Instant::now(), None);
        let (mut exceptions, mut rest) = (CloseProgress::default(), REST_A_ROW);
        let mut listed_at: Option<Instant> = None;
        loop {
            // Every look counts plain customers. Exceptions are listed while any of them is left, and once at the end.
            let begun = Instant::now();
            let rows = u32::try_from(exceptions.customers).unwrap_or(u32::MAX);
            let lists = listed_at.is_none_or(|at| !exceptions.done && at + rest * rows <= begun);
            let listed_open = u32::try_from(self.window() + self.refusals.roots.len()).unwrap_or(u32::MAX);
            let (cycle, counts_only) = (Some(self.cycle), !lists);
            let asked = RosterQuery { cycle, counts_plain: true, listed_open, counts_only, ..Default::default() };
            let parts = roster::all(&self.context, &asked, |_| Freshness::Linearizable).await?;
            // From machine version 4 on, the counts leave out other customers each time.
            if !lists && parts.iter().any(has_one_close) {
                listed_at = None;
                continue;
            }
            let hindered = self.context.disks.hinders_bills(self.context.node, &self.context.voters());
            let hindered = hindered.or_else(|| numbers::is_blocking(&self.context).then(|| PAUSED.to_owned()));
            if lists {
                exceptions = self.of_exceptions(&parts, hindered.as_deref());
                listed_at = Some(begun).filter(|_| !parts.iter().any(has_one_close));
            }
            let plain = self.of_plain(&parts, hindered.as_deref());
            rest = if plain.done { REST_A_ROW } else { EARLY_REST_A_ROW };
            let mut progress = sum(plain, &exceptions);
            if progress.done && !lists {
                listed_at = None;
                continue;
            }
            if progress.issued > issued {
                (issued, issued_at) = (progress.issued, Instant::now());
            }

            // The rate is that of this call, which may have found a part of the work done.
            let (since, before) = *first.get_or_insert((begun, progress.issued));
            let milliseconds = since.elapsed().as_millis().max(1) as u64;
            let gained = progress.issued.saturating_sub(before);
            progress.customers_per_second = gained * 1_000 / milliseconds;
            let left = if progress.done { 0 } else { progress.customers - progress.issued };
            progress.seconds_left = (left * milliseconds).checked_div(gained * 1_000);

            let is_over = progress.done || hindered.is_some() && issued_at.elapsed() > HINDERED_MAX;
            // Only bills from before this call can be lost, so a first close spends no time on the search.
            if is_over && before > 0 {
                self.deduct_lost(&mut progress).await?;
            }
            if tell.send(Ok(progress)).await.is_err() || is_over {
                return Ok(());
            }

            // Customers who become plain again do so before any slot is cut, so that each slot is cut once.
            if try_join_all(parts.iter().map(|part| self.compact(part))).await?.contains(&true) {
                listed_at = None;
                continue;
            }
            for refusals in try_join_all(parts.iter().map(|part| self.cut(part))).await? {
                let again = refusals.roots.into_iter().filter(|(root, _)| !self.refused_once.insert(root.clone()));
                self.refusals.roots.extend(again);
                self.refusals.plain = self.refusals.plain.take().or(refusals.plain);
            }
            sleep(PROGRESS_INTERVAL).await;
        }
    }

    /// The customers of a shard that may wait for their bills at once.
    fn window(&self) -> usize {
        let shards = self.context.meta.map().map_or(1, |map| map.shards().len().max(1));
        (CLOSING_MAX / shards).max(CUTS_MAX)
    }

    /// Moves the customers whose bills are lost from `issued` to `left`.
    async fn deduct_lost(&self, progress: &mut CloseProgress) -> Result<(), ApiError> {
        let LostBillsReply { customers, named } = lost_bills::of_all(&self.context, self.cycle).await?;
        progress.issued = progress.issued.saturating_sub(customers);
        let refusal = Some(refusal_out(&contents::lost(&format!("a bill for {}", self.cycle), self.cycle)));
        let unnamed = (String::new(), customers - named.len() as u64);
        let rows = [unnamed].into_iter().chain(named.into_iter().map(|customer| (customer, 1)));
        let left = rows.map(|(customer, customers)| CloseLeft { customer, customers, refusal: refusal.clone() });
        progress.left.splice(..0, left.filter(|row| row.customers > 0));
        progress.left.truncate(LEFT_MAX);
        Ok(())
    }

    /// Counted customers that are left are told by their number.
    fn of_plain(&self, parts: &[Part], hindered: Option<&str>) -> CloseProgress {
        let mut progress = CloseProgress::default();
        let sum = |count: fn(&PlainSlot) -> u64| parts.iter().flat_map(|part| &part.plain).map(count).sum::<u64>();
        let (open, cut, behind) = (sum(|own| own.open.into()), sum(|own| own.cut.into()), sum(|own| own.behind.into()));
        (progress.issued, progress.shadow_bills) = (sum(|slot| slot.issued.into()), sum(|slot| slot.shadow_bills));
        progress.bills = sum(|slot| slot.bills) - progress.shadow_bills;
        let running = sum(|slot| slot.running.into());
        progress.customers = open + cut + behind + running + progress.issued;
        progress.done = cut == 0 && (open == 0 || self.refusals.plain.is_some());
        let older = format!("a cycle before {} is not closed; close that cycle first", self.cycle);
        for (customers, why) in [
            (open + cut, self.refusals.plain.clone().unwrap_or_else(|| waits("further customers", hindered))),
            (behind, Refusal::new(Reason::CloseOldestFirst, older)),
            (
                running,
                Refusal::new(
                    Reason::CycleRunning,
                    format!("cycle {} has not ended; close it after it ends", self.cycle),
                ),
            ),
        ] {
            let left = CloseLeft { customer: String::new(), customers, refusal: Some(refusal_out(&why)) };
            progress.left.extend((customers > 0).then_some(left));
        }
        progress
    }

    /// Listed customers that are left are told by their names.
    fn of_exceptions(&self, parts: &[Part], hindered: Option<&str>) -> CloseProgress {
        let mut progress = CloseProgress { done: true, ..CloseProgress::default() };
        for row in parts.iter().flat_map(|part| &part.rows).filter(|row| row.standing != CycleStage::None) {
            progress.customers += 1;
            if let CycleStage::Issued(bills) = row.standing {
                progress.issued += 1;
                *if row.is_shadow { &mut progress.shadow_bills } else { &mut progress.bills } += bills;
                continue;
            }
            let refused = self.refusals.roots.get(&row.root);
            progress.done &= refused.is_some();
            if progress.left.len() < LEFT_MAX {
                let why = refusal_out(&refused.cloned().unwrap_or_else(|| waits(&format!("'{}'", row.root), hindered)));
                progress.left.push(CloseLeft { customer: row.root.to_string(), customers: 1, refusal: Some(why) });
            }
        }
        progress
    }

    /// Makes the imported exceptions of a shard plain again. Answers whether there were any.
    async fn compact(&self, part: &Part) -> Result<bool, ApiError> {
        let rows = part.rows.iter().filter(|row| row.can_compact);
        let mut is_changed = false;
        for commands in compactions(rows.map(|row| (slot_of(row.root.as_str()), self.cycle))) {
            let (outcomes, _) = shard_client::execute(&self.context, part.shard, &commands).await?;
            is_changed |= outcomes.contains(&CommandOutcome::Done(Done::Changed));
        }
        Ok(is_changed)
    }

    /// Cuts the exceptions of a shard, and as many of its slots as keep it busy.
    async fn cut(&self, part: &Part) -> Result<Refusals, ApiError> {
        let mut refusals = Refusals { plain: self.cut_plain(part).await?, ..Refusals::default() };
        let open = part.rows.iter().filter(|row| row.standing == CycleStage::Open).map(|row| &row.root);
        let open: Vec<AccountId> = open.filter(|root| !self.refusals.roots.contains_key(*root)).cloned().collect();

        // A customer is decoded from its cutoff until its bills are issued.
        let counted = part.plain.iter().filter(|_| has_one_close(part)).map(|slot| slot.cut as usize).sum::<usize>();
        let waiting = counted + part.rows.iter().filter(|row| row.standing == CycleStage::Cut).count();
        let (window, batch) = match has_one_close(part) {
            true => (self.window(), CUTS_MAX),
            false => ((PLAIN_AHEAD as usize).max(part.rows.len() / ROUNDS_MAX), SINGLE_CUTS_MAX),
        };
        let room = window.saturating_sub(waiting).min(open.len());
        for roots in open[..room].chunks(batch) {
            refusals.roots.extend(self.cut_roots(part, roots).await?);
        }
        Ok(refusals)
    }

    async fn cut_plain(&self, part: &Part) -> Result<Option<Refusal>, ApiError> {
        let room = PLAIN_AHEAD.saturating_sub(part.plain.iter().map(|own| own.cut).sum());
        let open = part.plain.iter().filter(|slot| slot.open > 0 && slot.cut == 0 && !has_one_close(part));
        let slots = enough(open.clone().map(|own| own.open as usize), room as usize).min(PLAIN_SLOTS_MAX);
        let cut = |own: &PlainSlot| Command::CutPlain { slot: Slot(own.slot as u16), cycle: self.cycle, manual: true };
        let commands: Vec<Command> = open.take(slots).map(cut).collect();
        if commands.is_empty() {
            return Ok(None);
        }

        // What a retry heals is tried again with the next look, and so is a slot that waits for other bills.
        let (outcomes, _) = shard_client::execute(&self.context, part.shard, &commands).await?;
        let is_final = |refusal: &Refusal| !refusal.reason.heals() && refusal.reason != Reason::CloseOldestFirst;
        Ok(outcomes.into_iter().filter_map(refusal_of).find(is_final))
    }

    /// Answers those that are refused for good.
    async fn cut_roots(&self, part: &Part, roots: &[AccountId]) -> Result<Vec<(AccountId, Refusal)>, ApiError> {
        let (shard, cuts) = (part.shard, roots.iter().map(|root| (root.clone(), self.cycle)));
        let commands = cut_commands(part.machine, cuts.collect(), true);
        let (outcomes, position) = shard_client::execute(&self.context, shard, &commands).await?;
        let refused = (0..).zip(outcomes).flat_map(|(at, outcome)| match outcome {
            CommandOutcome::Done(Done::Cuts(refused)) => refused,
            outcome => Vec::from_iter(refusal_of(outcome).map(|refusal| (at, refusal))),
        });
        let refused = refused.filter_map(|(at, refusal)| Some((roots.get(at as usize)?.clone(), refusal)));
        let mut refused: Vec<(AccountId, Refusal)> = refused.filter(|(_, own)| !own.reason.heals()).collect();
        if refused.is_empty() {
            return Ok(refused);
        }

        // A hierarchy whose other bills are on their way is tried again with the next look.
        let asked = RosterQuery { roots: roots.to_vec(), ..RosterQuery::default() };
        let now = roster::of(&self.context, shard, &asked, Freshness::AtLeast(position.index)).await?;
        let busy: BTreeSet<&AccountId> = now.rows.iter().filter(|row| row.is_busy).map(|row| &row.root).collect();
        refused.retain(|(root, _)| !busy.contains(root));
        Ok(refused)
    }
}

fn has_one_close(part: &Part) -> bool {
    supports(part.machine, Feature::OneClose)
}

fn sum(plain: CloseProgress, exceptions: &CloseProgress) -> CloseProgress {
    CloseProgress {
        customers: plain.customers + exceptions.customers,
        issued: plain.issued + exceptions.issued,
        bills: plain.bills + exceptions.bills,
        shadow_bills: plain.shadow_bills + exceptions.shadow_bills,
        done: plain.done && exceptions.done,
        left: plain.left.into_iter().chain(exceptions.left.iter().cloned()).take(LEFT_MAX).collect(),
        ..plain
    }
}

fn waits(whose: &str, hindered: Option<&str>) -> Refusal {
    let state = hindered.map_or_else(|| "are being computed".to_owned(), |why| format!("are delayed: {why}"));
    Refusal::new(Reason::CycleNotOpen, format!("the bills of {whose} {state}"))
}

fn refusal_of(outcome: CommandOutcome) -> Option<Refusal> {
    if let CommandOutcome::Refused(refusal) = outcome { Some(refusal) } else { None }
}
