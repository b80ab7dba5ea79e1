//! Rates a customer's cycles for the burn-down of its commitments, and for the charges of an early end.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, ClauseId, Currency};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::cycle::Status;
use reckoner_rating::standing::burn_down::{BurnDown, burn_downs};
use reckoner_rating::standing::early_end::{EndCharge, end_charges};
use reckoner_runtime::workers;
use reckoner_shard::machine::invoicing::fold_source::ExpectedPostings;
use reckoner_shard::machine::query::View;

use super::billing::{self, FoldScope, Source, UnbilledUsage};
use super::older_true_ups;
use super::stored_bills::FoldUnavailable;
use crate::peers::resources::Resources;

/// The burn-down of each commitment in its running contract year. `None` if the customer has none.
pub async fn burn_down(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    now: Timestamp,
) -> Result<Option<(Currency, Vec<BurnDown>)>, Refusal> {
    let cycle = billing::current_cycle(view, root, now)?;
    if view.cycles(root)?.has_ended() || !view.is_committed_in(root, cycle)? {
        return Ok(None);
    }
    let mut source = source_of(resources, (view, root), cycle).await?;
    source.fold.expect(&unbilled_before(resources, (view, root), cycle).await?);

    let (view, root) = (view.clone(), root.clone());
    rate(resources, source, move |source| {
        let later = view.later_contracts(&root, cycle).map_err(|refusal| refusal.detail)?;
        let bills = [estimates(&source)?, source.earlier].concat();
        let all = burn_downs(&source.fold.input(), &bills, &later, now).map_err(|error| error.to_string())?;
        Ok(Some((source.fold.catalogue.currency, all)))
    })
    .await
}

/// The charges that the commitments add if the customer's `last` cycle stops before the day `ends_on`, and no more
/// usage arrives.
pub async fn early_end(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    (last, ends_on): (CycleId, Timestamp),
) -> Result<(Currency, BTreeMap<ClauseId, EndCharge>), Refusal> {
    let mut cycle = view.cycles(root)?.open.min(last);
    let mut expected = unbilled_before(resources, (view, root), cycle).await?;
    loop {
        let mut source = source_of(resources, (view, root), cycle).await?;
        source.fold.expect(&expected);
        // An end that is already scheduled gives way to the new one.
        Arc::make_mut(&mut source.fold.hierarchy).ends_on = None;
        if cycle == last {
            return rate(resources, source, move |mut source| {
                let continuing = estimates(&source)?;
                Arc::make_mut(&mut source.fold.hierarchy).ends_on = Some(ends_on);
                Ok((source.fold.catalogue.currency, end_charges(&estimates(&source)?, &continuing)))
            })
            .await;
        }
        expected.push(rate(resources, source, |source| Ok(source.fold.expected_postings(&estimates(&source)?))).await?);
        cycle = cycle.next();
    }
}

/// The postings of the open cycles before `cycle`, and of all late usage.
async fn unbilled_before(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    cycle: CycleId,
) -> Result<Vec<ExpectedPostings>, Refusal> {
    billing::expected_with(resources, view, root, cycle, &UnbilledUsage { has_late: true, ..Default::default() }).await
}

/// The source of a cycle, which may lie in the future.
async fn source_of(
    resources: &Arc<Resources>,
    (view, root): (&Arc<View>, &AccountId),
    cycle: CycleId,
) -> Result<Source, Refusal> {
    if !matches!(view.cycle_status(root, cycle)?, Status::Ahead | Status::Never) {
        return billing::source_alone(resources, view, root, cycle, FoldScope::Forecast).await;
    }
    loop {
        let (view, root, here) = (view.clone(), root.clone(), resources.clone());
        let gather = move || -> Result<_, FoldUnavailable> {
            let mut fold = view.future_source(&root, cycle, here.catalogues.as_ref())?;
            older_true_ups::count(&here, &view, &mut fold, true)?;
            Ok(fold)
        };
        match workers::run(resources.workers.as_ref(), gather).await.map_err(exhausted)? {
            Ok(fold) => return Ok(Source { fold, earlier: Vec::new(), cause: None, voided: Vec::new() }),
            Err(missing) => Box::pin(billing::supply(resources, missing)).await?,
        }
    }
}

fn estimates(source: &Source) -> Result<Vec<BillBody>, String> {
    Ok(source.clone().estimates()?.into_iter().map(|(_, bill)| bill).collect())
}

async fn rate<T: Send + 'static>(
    resources: &Resources,
    source: Source,
    job: impl FnOnce(Source) -> Result<T, String> + Send + 'static,
) -> Result<T, Refusal> {
    let workers = workers::for_size(resources.workers.as_ref(), source.size());
    let result = workers::run(workers, move || job(source)).await.map_err(exhausted)?;
    result.map_err(|why| Refusal::new(Reason::Unbillable, why))
}

fn exhausted(lost: workers::JobLost) -> Refusal {
    Refusal::new(Reason::ResourceExhausted, lost.to_string())
}
