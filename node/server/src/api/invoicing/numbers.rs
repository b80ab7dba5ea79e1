//! The numbers service: lists the series of invoice numbers, finds a bill, and resumes numbering after a restore.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::background::moves::rebalancer;
use reckoner_cluster::metadata::command::Command;
use reckoner_cluster::metadata::numbering::{ResumeNumbering, SeriesRow};
use reckoner_cluster::peers::{blobs, calls};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::numbers;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::parties::numbering::{COUNTER_MAX, NumberPattern, NumberSeriesDocument};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::{CounterRange, NumberedBill, SeriesUse};
use reckoner_sdk::proto::rpc::numbers::Numbers;
use reckoner_sdk::proto::{
    FindNumberReply, FindNumberRequest, ListNumberSeriesRequest, NumberGap, NumberSeries, NumberSeriesReply,
    ResumeNumberingRequest,
};
use reckoner_shard::machine::state::Blobs as _;
use tonic::{Request, Response, Status};

use crate::access::caller;

/// The service of invoice numbers.
pub struct NumbersService(pub Arc<Context>);

impl Numbers for NumbersService {
    async fn list_series(&self, _: Request<ListNumberSeriesRequest>) -> Result<Response<NumberSeriesReply>, Status> {
        Ok(Response::new(Survey::take(&self.0).await?.reply()))
    }

    async fn find(&self, request: Request<FindNumberRequest>) -> Result<Response<FindNumberReply>, Status> {
        Ok(Response::new(find(&self.0, request.into_inner().invoice_number).await?))
    }

    async fn resume(&self, request: Request<ResumeNumberingRequest>) -> Result<Response<NumberSeriesReply>, Status> {
        resume(&self.0, request.into_inner()).await?;
        Ok(Response::new(Survey::take(&self.0).await?.reply()))
    }
}

/// The series as the metadata and the shards know them.
struct Survey {
    is_paused: bool,
    series: Vec<SeriesRow>,
    used: Vec<SeriesUse>,
}

impl Survey {
    async fn take(context: &Arc<Context>) -> Result<Survey, ApiError> {
        calls::latest_map(context).await?;
        let state = context.meta.state();
        let (mut series, used) = (state.numbering().series().to_vec(), numbers::used(context).await?);

        // In a backup, the shards can be ahead of the metadata.
        for SeriesUse { pattern, ranges } in &used {
            let Some((lowest, highest)) = ranges.first().zip(ranges.last()) else { continue };
            let row = SeriesRow::find_or_add(&mut series, pattern, lowest.first);
            (row.first, row.next) = (row.first.min(lowest.first), row.next.max(highest.end));
        }
        Ok(Survey { is_paused: state.is_numbering_paused(), series, used })
    }

    /// The counters of a series that have bills, in ascending order.
    fn used_of(&self, row: &SeriesRow) -> Vec<&CounterRange> {
        let mut ranges: Vec<_> =
            self.used.iter().filter(|own| row.counts(&own.pattern)).flat_map(|own| &own.ranges).collect();
        ranges.sort_by_key(|own| own.first);
        ranges
    }

    fn reply(&self) -> NumberSeriesReply {
        let series = self.series.iter().map(|row| {
            let (pattern, used) = (NumberPattern::of(&row.pattern), self.used_of(row));
            let starts = [row.first].into_iter().chain(used.iter().map(|own| own.end));
            let gaps =
                starts.zip(used.iter().map(|own| own.first).chain([row.next])).filter(|(first, end)| first < end);
            let gap = |(first, end)| NumberGap {
                first: pattern.number(first),
                last: pattern.number(end - 1),
                count: end - first,
            };
            NumberSeries {
                pattern: row.pattern.clone(),
                first: pattern.number(row.first),
                next: pattern.number(row.next),
                bills: used.iter().map(|own| own.end - own.first).sum(),
                gaps: gaps.map(gap).collect(),
            }
        });
        NumberSeriesReply { paused: self.is_paused, series: series.collect() }
    }
}

async fn find(context: &Arc<Context>, wanted: String) -> Result<FindNumberReply, ApiError> {
    let detail = match numbers::find(context, vec![wanted.clone()]).await?.pop() {
        Some(NumberedBill { invoice_number, customer, payer, id, cycle, .. }) if !customer.is_empty() => {
            return Ok(FindNumberReply { invoice_number, number: id, customer, payer, cycle });
        }
        Some(_) => format!("the bill with invoice number '{wanted}' is lost on every node; restore its bill files"),
        None => format!("no bill has the invoice number '{wanted:.60}'; check the series and their gaps"),
    };
    Err(Refusal::new(Reason::NotFound, detail).with_next_step(NextStep::ListNumbers).into())
}

async fn resume(context: &Arc<Context>, request: ResumeNumberingRequest) -> Result<(), ApiError> {
    let (survey, declared) = (Survey::take(context).await?, declared_series(context).await?);
    if declared.is_empty() {
        return Err(ApiError::invalid("no catalogue has `issuer.numbering`; apply the catalogue first"));
    }

    // A series may have started after the backup, and around New Year also in a neighbouring year.
    let (mut series, year) = (survey.series.clone(), caller::now(context).cycle().year());
    add_unstarted(&mut series, &declared, year);
    let mut unstated: BTreeSet<usize> = (0..series.len()).collect();
    [year - 1, year + 1].into_iter().for_each(|year| add_unstarted(&mut series, &declared, year));

    // Bills get later numbers as soon as numbering resumes, and a repeat of that request must still succeed.
    let may_be_repeated = !survey.is_paused && context.meta.state().numbering().was_ever_resumed();
    for number in &request.last {
        let (at, counter) = series_of(&series, number)?;
        let row = &mut series[at];
        if counter + 1 < row.first {
            return Err(ApiError::invalid(format!(
                "{number} is not the last number issued, because its series starts at {}; check the number, or set \
                 `others_unchanged` if the series has issued none",
                NumberPattern::of(&row.pattern).number(row.first)
            )));
        }
        if let Some(highest) = survey.used_of(row).last().filter(|range| !may_be_repeated && range.end > counter + 1) {
            return Err(ApiError::invalid(format!(
                "{number} is not the last number issued, because a bill has {}; state that number or a later one",
                NumberPattern::of(&row.pattern).number(highest.end - 1)
            )));
        }
        row.next = row.next.max(counter + 1);
        unstated.remove(&at);
    }
    if let Some(&at) = unstated.first().filter(|_| survey.is_paused && !request.others_unchanged) {
        return Err(ApiError::invalid(format!(
            "the last number of the series {} is missing; state it in `last`, or set `others_unchanged` if the \
             series has issued no number since the backup",
            series[at].pattern
        )));
    }

    series.retain(|row| row.next > row.first);
    rebalancer::propose(context, Command::ResumeNumbering(ResumeNumbering { series })).await.map(drop)
}

/// Whether numbering is paused in a cluster that uses it.
pub fn is_blocking(context: &Context) -> bool {
    let state = context.meta.state();
    let mut catalogues =
        state.catalogues().iter().filter_map(|row| context.catalogues.catalogue(row.hash[..].try_into().ok()?));
    state.is_numbering_paused()
        && (!state.numbering().series().is_empty() || catalogues.any(|own| own.numbering.is_some()))
}

/// The series of all catalogue versions, oldest first, each with its catalogue's name.
async fn declared_series(context: &Arc<Context>) -> Result<Vec<(String, NumberSeriesDocument)>, ApiError> {
    let (state, mut declared) = (context.meta.state(), Vec::new());
    for row in state.catalogues() {
        let Ok(hash) = row.hash[..].try_into() else { continue };
        if context.catalogues.catalogue(&hash).is_none() {
            blobs::catalogue(context, &hash).await.map_err(ApiError::unavailable)?;
        }
        let catalogue = context.catalogues.catalogue(&hash);
        let series = catalogue.iter().flat_map(|own| &own.numbering).flat_map(|own| own.series());
        declared.extend(series.map(|own| (row.name.clone(), own.clone())));
    }
    Ok(declared)
}

/// Adds the declared series of a year that have no row, each at the highest `first` of its catalogues.
fn add_unstarted(series: &mut Vec<SeriesRow>, declared: &[(String, NumberSeriesDocument)], year: i16) {
    let newest: BTreeMap<_, _> =
        declared.iter().map(|(name, own)| ((name, own.pattern_in(year)), own.first_in(year))).collect();
    let by_first: BTreeSet<_> = newest.into_iter().map(|((_, pattern), first)| (first, pattern)).collect();
    for (first, pattern) in by_first.into_iter().rev() {
        SeriesRow::find_or_add(series, &pattern, first);
    }
}

/// The position of a number's series, and its counter. If several patterns fit, the one with the most fixed text wins.
fn series_of(series: &[SeriesRow], number: &str) -> Result<(usize, u64), ApiError> {
    let counters = series.iter().map(|row| NumberPattern::of(&row.pattern).counter(number)).enumerate();
    let fitting = counters.filter_map(|(at, counter)| Some((at, counter.filter(|own| *own <= COUNTER_MAX)?)));
    fitting.min_by_key(|(_, counter)| *counter).ok_or_else(|| {
        let patterns: Vec<&str> = series.iter().map(|row| row.pattern.as_str()).collect();
        ApiError::invalid(format!(
            "'{number:.60}' fits none of the series {}; check the number, or apply its catalogue first",
            patterns.join(", ")
        ))
    })
}
