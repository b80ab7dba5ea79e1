//! Computing bills: from a view of a shard to bodies. What a fold needs beside the view, the catalogue, counters that
//! have left memory and earlier bills of the cycle, is fetched first where this node lacks it. Estimates, thresholds
//! and what is issued all go this way; what a replica folds in the background is in [`super::folds`].

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::annual::year_terms::YearTerms;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec;
use reckoner_rating::input::FoldError;
use reckoner_rating::invoicing::cycle::{Cycles, Status, post};
use reckoner_rating::invoicing::kind::{Cause, Kind};
use reckoner_rating::sales::Sale;
use reckoner_runtime::workers;
use reckoner_shard::machine::authorization::pending::PendingUsage;
use reckoner_shard::machine::invoicing::billing_runs::UsageSelection;
use reckoner_shard::machine::invoicing::fold_source::{ExpectedPostings, FoldSource, RunDocuments};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::Blobs;

use super::older_true_ups;
use super::stored_bills::{FoldUnavailable, body, cached_body, content};
use crate::peers::resources::Resources;
use crate::peers::{blobs, contents, history};

/// What of a cycle is to be folded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FoldScope {
    /// Cut cycles and billing runs.
    Due,
    /// What is known now.
    Now,
    /// The same, with only the earlier bills that a quote depends on.
    Quote,
    /// The same for a `Rater`, which usually needs no earlier bill.
    Balances,
    /// The same as `Now`, with all that the end of a running contract year would count.
    Forecast,
}

/// Everything that the bills of a cycle are computed from.
#[derive(Clone)]
pub struct Source {
    pub fold: FoldSource,
    /// The bills that the cycle has so far, and their refunds.
    pub earlier: Vec<BillBody>,
    /// Set for a bill run.
    pub cause: Option<Cause>,
    /// The bills that the run voids.
    pub voided: Vec<BillBody>,
}

impl Source {
    /// The [size](workers::for_size) of rating it.
    pub fn size(&self) -> usize {
        let FoldSource { hierarchy, catalogue, contract, counters, .. } = &self.fold;
        let terms =
            contract.as_ref().map_or(0, |rated| rated.contract.clauses.len() + rated.contract.subscriptions.len());
        let usage: usize = counters.iter().map(|counter| 1 + counter.observations.len()).sum();
        let lines: usize = self.earlier.iter().map(|bill| bill.lines.len()).sum();
        catalogue.skus().len() + (hierarchy.accounts().len() + usage) * (1 + terms) + lines
    }

    /// The bills that are due: the one function behind estimates and everything that is issued.
    ///
    /// # Errors
    /// The fold's.
    pub fn bills(&self) -> Result<Vec<BillBody>, String> {
        self.fold.bills(&self.earlier).map_err(|error| error.to_string())
    }

    /// The documents of the close or the bill run.
    ///
    /// # Errors
    /// They cannot be computed.
    pub fn documents(&self) -> Result<RunDocuments, String> {
        self.fold.documents(self.cause.as_ref(), &self.earlier, &self.voided)
    }

    /// The bills that would come next: of the close, and where the contract has it so, of what a year is short of.
    ///
    /// # Errors
    /// The fold's.
    pub fn estimates(mut self) -> Result<Vec<(Kind, BillBody)>, String> {
        let bodies = self.bills()?;
        let mut estimates: Vec<(Kind, BillBody)> = bodies.into_iter().map(|body| (self.fold.kind, body)).collect();
        let bills_shortfalls = self.fold.contract.as_ref().is_some_and(|own| own.contract.bills_shortfalls());
        if self.fold.kind == Kind::Anniversary && bills_shortfalls {
            self.fold.kind = Kind::Shortfall;
            self.earlier.extend(estimates.iter().map(|(_, body)| body.clone()));
            estimates.extend(self.bills()?.into_iter().map(|body| (Kind::Shortfall, body)));
        }
        Ok(estimates)
    }
}

/// The cycle in which usage counts `now`, or the last cycle of a customer that has left.
pub fn current_cycle(view: &View, root: &AccountId, now: Timestamp) -> Result<CycleId, Refusal> {
    let cycles = view.cycles(root)?;
    let current = cycles.calendar.cycle_at(now).max(cycles.open);
    Ok(cycles.last().map_or(current, |last| last.min(current)))
}

/// Whether a cycle's issued bills are all that it charges. A closed cycle is rated again only for late or unpriced
/// usage; a credit that became free does not reopen it.
pub fn is_final(view: &View, root: &AccountId, cycle: CycleId) -> Result<bool, Refusal> {
    let cycles = view.cycles(root)?;
    let may_have_more = cycles.late.contains_key(&cycle) || view.unpriced_series(root, cycle) > 0;
    Ok(cycles.status(cycle, view.stamp) == Status::Issued && !may_have_more && !view.is_busy(root).unwrap_or(false))
}

/// The source of a cycle's bills, once everything that it needs is here. What is known now looks at balances as they
/// will be: after the bills of the cycles before, which are not closed yet, and of what came late for those that are.
pub async fn source(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
    wanted: FoldScope,
) -> Result<Source, Refusal> {
    let mut source = source_alone(resources, view, root, cycle, wanted).await?;
    if wanted != FoldScope::Due && source.fold.looks_at_balances() {
        source.fold.expect(&expected(resources, view, root, cycle).await?);
    }
    Ok(source)
}

/// What the bills that are made before those of a cycle will post, with the cycles that they are of.
pub async fn expected(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Vec<ExpectedPostings>, Refusal> {
    expected_with(resources, view, root, cycle, &UnbilledUsage::default()).await
}

/// Usage of earlier cycles that needs its share of the balances, although no bill for it is due first.
#[derive(Default)]
pub(crate) struct UnbilledUsage {
    pub held: PendingUsage,
    /// All late usage counts, even if its correction comes after the cycle's own bill.
    pub has_late: bool,
}

pub(crate) async fn expected_with(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
    outstanding: &UnbilledUsage,
) -> Result<Vec<ExpectedPostings>, Refusal> {
    let (mut expected, cycles) = (Vec::<ExpectedPostings>::new(), view.cycles(root)?);
    let mut queue = VecDeque::from(cycles.pending_before(cycle));
    let late = cycles.late.keys().copied().filter(|_| outstanding.has_late);
    for earlier in late.chain(outstanding.held.times().map(|time| cycles.calendar.cycle_at(time))) {
        if earlier < cycle && !queue.contains(&earlier) {
            queue.push_back(earlier);
        }
    }
    let Some(oldest) = queue.iter().min().copied() else { return Ok(expected) };
    let view = &history::recalled(resources, view, root, |carried| carried.until > oldest).await?;
    while let Some(earlier) = queue.pop_front() {
        let mut source = source_alone(resources, view, root, earlier, FoldScope::Now).await?;
        if !source.fold.looks_at_balances() {
            continue;
        }
        // A cycle that comes twice is folded anew as a whole.
        expected.retain(|own| own.terms.first != earlier);
        source.fold.expect(&expected);
        source.fold.counters.extend(outstanding.held.counters(&source.fold));
        if outstanding.has_late {
            source.fold.counters.extend(view.late_while_closing(&source.fold)?);
        }
        let (version, catalogue) = (source.fold.version.version, source.fold.catalogue.clone());
        let bills =
            workers::run(workers::for_size(resources.workers.as_ref(), source.size()), move || source.estimates())
                .await;
        let bills = bills.map_err(|lost| lost.to_string()).and_then(|bills| bills);
        let bills = bills.map_err(|why| Refusal::new(Reason::InvalidDocument, why))?;
        let postings = postings(&bills.into_iter().map(|(_, body)| body).collect::<Vec<_>>());

        // Corrections that follow from this one come next.
        for dependent in view.cycles(root)?.dependents(earlier, &postings).into_iter().rev() {
            queue.retain(|own| *own != dependent);
            queue.push_front(dependent);
        }
        let mut terms = YearTerms { first: earlier, catalogue, brought: Default::default() };
        postings.iter().for_each(|own| post(&mut terms.brought, &own.balance, own.amount));
        expected.push(ExpectedPostings { version, terms });
    }
    expected.retain(|own| own.terms.first != cycle);
    Ok(expected)
}

pub async fn source_alone(
    resources: &Arc<Resources>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
    wanted: FoldScope,
) -> Result<Source, Refusal> {
    let view = history::recalled(resources, view, root, |carried| carried.until > cycle).await?;
    let lines = cached_lines(resources, &*view.cycles(root)?, cycle, wanted);
    let size = lines.map_or(usize::MAX, |lines| lines + view.change_size(root) + view.stored_values(root));
    let workers = workers::for_size(resources.workers.as_ref(), size);
    loop {
        let (asked, here, root) = (view.clone(), resources.clone(), root.clone());
        let gathered =
            workers::run(workers, move || gather((&here, here.catalogues.as_ref()), &asked, &root, cycle, wanted));
        let missing = match gathered.await {
            Ok(Ok(source)) => return Ok(source),
            Ok(Err(missing)) => missing,
            Err(lost) => return Err(Refusal::new(Reason::ResourceExhausted, lost.to_string())),
        };
        Box::pin(supply(resources, missing)).await?;
    }
}

/// About how many lines the earlier bills have that a source needs. `None` if it has to read the disk.
fn cached_lines(resources: &Resources, cycles: &Cycles, cycle: CycleId, wanted: FoldScope) -> Option<usize> {
    let lines = |hash: &Hash| Some(resources.parsed_bills.get(hash)?.lines.len());
    match wanted {
        _ if cycle < cycles.open => None,
        FoldScope::Due | FoldScope::Forecast => None,
        FoldScope::Now => cycles.rated_documents(cycle).map(|(_, bill)| lines(&bill.body_hash)).sum(),
        FoldScope::Balances if cycles.recorded_draws(cycle).is_some() => Some(0),
        FoldScope::Balances | FoldScope::Quote => {
            cycles.balance_documents(cycle).map(|(_, bill)| lines(&bill.body_hash)).sum()
        }
    }
}

/// The documents of a customer's open cycles that balances depend on. `None` while a run is adding to them.
pub async fn open_documents(
    resources: &Arc<Resources>,
    view: &View,
    root: &AccountId,
) -> Result<Option<Vec<BillBody>>, Refusal> {
    let cycles = view.cycles(root)?;
    if cycles.run.as_ref().is_some_and(|run| run.cycle >= cycles.open) {
        return Ok(None);
    }
    let (slot, mut ids) = (slot_of(root.as_str()), Vec::new());
    for cycle in cycles.counting(view.stamp).filter(|cycle| cycles.off_cycle_of(*cycle).next().is_some()) {
        ids.extend(cycles.balance_documents(cycle).map(|(_, bill)| ContentId { cycle, slot, hash: bill.body_hash }));
    }
    let mut documents = Vec::new();
    for id in ids {
        let bytes = contents::read(resources, id).await.map_err(|why| Refusal::new(Reason::ResourceExhausted, why))?;
        documents
            .push(codec::decode(&bytes).map_err(|error| Refusal::new(Reason::InvalidDocument, error.to_string()))?);
    }
    Ok(Some(documents))
}

/// Fetches what a source lacks.
///
/// # Errors
/// There will be no source, or nobody who answers has it now.
pub async fn supply(resources: &Arc<Resources>, missing: FoldUnavailable) -> Result<(), Refusal> {
    let supplied = match missing {
        FoldUnavailable::Refused(refusal) => return Err(refusal),
        FoldUnavailable::Catalogue(hash) => blobs::catalogue(resources, &hash).await,
        FoldUnavailable::Content(id) => contents::read(resources, id).await.map(drop),
    };
    supplied.map_err(|why| Refusal::new(Reason::ResourceExhausted, why))
}

/// Gathers a source from this node alone. Blocks on its disk.
pub fn gather(
    (resources, blobs): (&Resources, &dyn Blobs),
    view: &View,
    root: &AccountId,
    cycle: CycleId,
    wanted: FoldScope,
) -> Result<Source, FoldUnavailable> {
    let joined = |hashes: Vec<Hash>| {
        let parts = hashes.into_iter().map(|hash| content(resources, view, root, cycle, hash));
        parts.collect::<Result<Vec<Bytes>, _>>().map(|parts| parts.concat())
    };
    let archive = view.archives_of(root, cycle).map(joined).transpose()?;
    let cause = (wanted == FoldScope::Due).then(|| view.run_of(root, cycle)).flatten().map(|run| run.cause);
    let what = match (cause.is_some(), archive.as_deref()) {
        (true, archive) => UsageSelection::AtRun(archive),
        (false, Some(archive)) => UsageSelection::WithLate(archive),
        (false, None) => UsageSelection::OnTime,
    };
    let mut fold = view.fold_source_for(root, cycle, blobs, what)?;
    let cycles = || view.cycles(root).map_err(FoldUnavailable::Refused);
    match wanted {
        FoldScope::Balances | FoldScope::Quote if fold.earlier.is_empty() => {}
        FoldScope::Balances => fold.narrow_to_balances(&*cycles()?),
        FoldScope::Quote => fold.earlier = cycles()?.balance_documents(cycle).map(|(_, bill)| bill.content()).collect(),
        _ => older_true_ups::count(resources, view, &mut fold, wanted == FoldScope::Forecast)?,
    }
    // A new bill names the earlier ones, so they must be intact on disk.
    let read = if wanted == FoldScope::Due { body } else { cached_body };
    let earlier = fold.earlier.iter().map(|bill| read(resources, view, root, cycle, bill.body_hash));
    let voided = cause.as_ref().and_then(|_| view.cycles(root).ok()).map(|own| own.bills_being_voided());
    let voided =
        voided.into_iter().flatten().map(|hash| body(resources, view, root, cycle, hash)).collect::<Result<_, _>>()?;
    Ok(Source { earlier: earlier.collect::<Result<_, _>>()?, fold, cause, voided })
}

/// The credit note of the running refund, or `None` if nothing is left to credit. A retry cannot cure the inner error.
pub fn refunded(
    resources: &Resources,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Result<Option<BillBody>, FoldError>, FoldUnavailable> {
    let cycles = view.cycles(root).map_err(FoldUnavailable::Refused)?;
    let found = match cycles.run.as_ref().map(|run| (&run.cause, run.inputs.machine)) {
        Some((Cause::Refund(asked), machine)) => cycles.refund_of(cycle, asked).map(|bills| (asked, machine, bills)),
        _ => None,
    };
    let Some((asked, machine, (billed, earlier))) = found else {
        let detail = format!("no bill of '{root}' for {cycle} is being refunded");
        return Err(FoldUnavailable::Refused(Refusal::new(Reason::NotFound, detail)));
    };
    let earlier =
        earlier.into_iter().map(|hash| body(resources, view, root, cycle, hash)).collect::<Result<Vec<_>, _>>()?;
    Ok(refund_under(machine, &body(resources, view, root, cycle, billed)?, &earlier, &cycles.posted(), asked))
}

/// The sales of marketplace sellers on some documents, each with the position of its document.
pub fn sales(resources: &Resources, view: &View, bodies: &[BillBody]) -> Result<Vec<(u32, Sale)>, FoldUnavailable> {
    let mut sales = Vec::new();
    for (at, own) in (0..).zip(bodies) {
        let hash = own.catalogue.hash;
        let catalogue = resources.catalogues.catalogue(&hash).ok_or(FoldUnavailable::Catalogue(hash))?;
        // A credit note has the exchange rate of its bill, which a void issues in the same run.
        let mut credited = own.refund.clone().filter(|_| catalogue.has_sellers() && own.currency != catalogue.currency);
        let mut exchange = None;
        while let Some(refund) = credited {
            let new = bodies.iter().find(|bill| codec::body_hash(&codec::encode(bill)) == refund.body).cloned();
            let bill = new.map_or_else(|| body(resources, view, &own.root, own.cycle, refund.body), Ok)?;
            (credited, exchange) = (bill.refund, bill.exchange);
        }
        sales.extend(view.sales_of(own, &catalogue, exchange.as_ref()).into_iter().map(|sale| (at, sale)));
    }
    Ok(sales)
}
