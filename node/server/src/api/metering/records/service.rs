//! Answers `Records.List`: chooses the cycles and the bill, scans the archive, and builds the reply.

use std::ops::Range;
use std::sync::Arc;

use reckoner_cluster::background::archive;
use reckoner_cluster::peers::history;
use reckoner_cluster::replica::billing;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_files::archive::{Archive, Scan, Selection};
use reckoner_rating::body::bill::{BillBody, bill_number};
use reckoner_rating::invoicing::cycle::Status as CycleStatus;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::rpc::records::Records;
use reckoner_sdk::proto::{ListRecordsReply, ListRecordsRequest, RecordsAvailability, RecordsAvailabilityRequest};
use reckoner_shard::machine::query::{Resolution, UsageLine, View};
use tonic::{Request, Response, Status};

use super::bill_rows::{BillRows, Cutoff, describe_line};
use super::causes::{Gaps, causes};
use super::fields::{Filter, group_names};
use super::links::{self, Quotas};
use super::meters::Meters;
use super::page::{Page, PageToken, read_error};
use super::totals::{Sum, Sums, Totals, sentence};
use crate::access::caller;
use crate::api::invoicing::issued::{self, IssuedBillRow};
use crate::api::metering::counters::with_lines;
use crate::api::wire;

const ALL_TIMES: Range<Timestamp> = Timestamp(i64::MIN)..Timestamp(i64::MAX);

pub struct RecordsService {
    context: Arc<Context>,
    quotas: Quotas,
}

impl RecordsService {
    pub fn new(context: Arc<Context>) -> RecordsService {
        RecordsService { context, quotas: Quotas::default() }
    }
}

impl Records for RecordsService {
    async fn list(&self, request: Request<ListRecordsRequest>) -> Result<Response<ListRecordsReply>, Status> {
        let (caller, request) = caller::split(request)?;
        if !links::is_link(&caller) {
            return Ok(Response::new(Box::pin(list(&self.context, request, None)).await?));
        }
        links::check(&self.context, &caller)?;
        Ok(Response::new(Box::pin(list(&self.context, request, Some(&self.quotas))).await.map_err(links::redact)?))
    }

    async fn availability(
        &self,
        request: Request<RecordsAvailabilityRequest>,
    ) -> Result<Response<RecordsAvailability>, Status> {
        let (caller, _) = caller::split(request)?;
        let obstacle = match links::is_link(&caller) {
            true => links::check(&self.context, &caller).err(),
            false => archive::open(&self.context).err(),
        };
        let reply = RecordsAvailability {
            available: obstacle.is_none(),
            reason: obstacle.map(|error| error.words().1).unwrap_or_default(),
        };
        Ok(Response::new(reply))
    }
}

/// One call, with the state of its customer from before the archive was read.
struct Query<'a> {
    context: &'a Arc<Context>,
    request: ListRecordsRequest,
    root: AccountId,
    view: Arc<View>,
    hierarchy: Arc<Hierarchy>,
    /// The caller is a customer's link.
    is_link: bool,
}

/// The bill that a request names.
struct NamedBill {
    issued: IssuedBillRow,
    body: Arc<BillBody>,
}

async fn list(
    context: &Arc<Context>,
    request: ListRecordsRequest,
    link_quotas: Option<&Quotas>,
) -> Result<ListRecordsReply, ApiError> {
    let (root, filter, by) = (wire::account_in(&request.customer)?, Filter::of(&request)?, group_names(&request)?);
    let token = match request.page_token.as_str() {
        "" => None,
        text => Some(PageToken::parse(text).filter(|_| by.is_empty()).ok_or_else(|| wire::no_token(text))?),
    };
    let view = wire::read_of(context, &root, None).await?.1.view;

    // A call that is redirected to the shard's leader counts only there.
    let quota = link_quotas.map(|quotas| quotas.take(root.as_str())).transpose()?;
    let _turn = match &quota {
        Some(quota) => Some(quota.turn.lock().await),
        None => None,
    };
    let is_link = quota.is_some();
    let query = Query { context, hierarchy: view.hierarchy(&root)?, request, root, view, is_link };
    let (starts, bill, slot) = (query.starts()?, query.bill().await?, slot_of(query.root.as_str()));

    // Later pages end at the first page's time, so their rows are in the files.
    let mut reply = ListRecordsReply::default();
    if token.is_none() {
        reply.warnings = archive::publish_waiting(context, slot).await?;
    }
    if is_link && !reply.warnings.is_empty() {
        reply.warnings = vec![links::INCOMPLETE.to_owned()];
    }
    let archive = archive::open(context)?;
    let cycles = match (&token, &bill) {
        (Some(token), _) => token.cycles.clone(),
        (None, Some(bill)) => vec![bill.issued.cycle],
        (None, None) => query.cycles(&archive, &starts).await?,
    };
    let of_bill = bill.as_ref().map(|bill| bill.body.catalogue.hash);
    let meters = Meters::load(context, (&query.view, &query.hierarchy), of_bill, &cycles).await?;
    query.check_names(&meters)?;

    // A bill counts its rows from the first on, so its scan cannot skip any by their start.
    let mut selection = Selection::new(query.root.as_str(), slot, cycles.clone());
    selection.starts = if bill.is_some() { ALL_TIMES } else { starts.clone() };
    let has_totals = token.is_none() && (!query.request.skip_totals || bill.is_some() || !by.is_empty());
    let size = by.is_empty().then(|| wire::page_rows(query.request.page_size));
    let totals = has_totals.then(|| Totals::grouped_by(by));
    let mut page = Page::new(meters, (filter, starts, query.view.stamp), totals, size);
    if let Some(bill) = &bill {
        page = query.with_bill_rows(page, bill).await?;
    }
    if let Some(token) = token {
        (selection.cursor, page.as_of) = (token.cursor, token.as_of);
        page.bill.iter_mut().for_each(|rows| rows.resume(token.tie_ends.clone()));
    }
    let scan = archive.scan(selection).await.map_err(read_error)?;
    let (mut page, scan) = run(context, page, scan).await?;

    if !is_link {
        (reply.bytes_read, reply.bytes_stored) = (scan.bytes_read(), scan.bytes_stored());
    }
    reply.cycles = cycles.iter().map(CycleId::to_string).collect();
    reply.next_page_token = page.next_token(&cycles).map(|token| token.to_string()).unwrap_or_default();
    reply.records = std::mem::take(&mut page.records);
    query.add_totals(&mut reply, &page, bill.as_ref(), &cycles).await?;
    Ok(reply)
}

/// Waits for the store here, and decodes on a worker.
async fn run(context: &Context, mut page: Page, mut scan: Scan) -> Result<(Page, Scan), ApiError> {
    while scan.fetch().await.map_err(read_error)? {
        let flow;
        (flow, page, scan) = on_worker(context, move || (page.fill(&mut scan), page, scan)).await?;
        if flow?.is_break() {
            break;
        }
    }
    Ok((page, scan))
}

async fn on_worker<T: Send + 'static>(
    context: &Context,
    job: impl FnOnce() -> T + Send + 'static,
) -> Result<T, ApiError> {
    workers::run(context.workers.as_ref(), job).await.map_err(|lost| ApiError::unavailable(lost.to_string()))
}

impl Query<'_> {
    fn starts(&self) -> Result<Range<Timestamp>, ApiError> {
        let (request, calendar) = (&self.request, &self.hierarchy.calendar);
        let from = time_in("from", &request.from, calendar)?.unwrap_or(ALL_TIMES.start);
        let to = time_in("to", &request.to, calendar)?.unwrap_or(ALL_TIMES.end);
        if to <= from {
            return Err(ApiError::invalid("`to` must be after `from`; for one day, set `to` to the next day"));
        }
        Ok(from..to)
    }

    /// The cycles to search for a request without a bill.
    async fn cycles(&self, archive: &Archive, starts: &Range<Timestamp>) -> Result<Vec<CycleId>, ApiError> {
        if let Some(cycle) = wire::cycle_in(&self.request.cycle)? {
            return Ok(vec![cycle]);
        }
        if *starts == ALL_TIMES && self.request.id.is_empty() {
            let current = billing::current_cycle(&self.view, &self.root, caller::now(self.context))?;
            let oldest = self.view.cycles(&self.root)?.open.min(current);
            return Ok((oldest.ordinal()..=current.ordinal()).filter_map(CycleId::from_ordinal).collect());
        }
        let overlaps = |cycle: &CycleId| {
            let period = self.hierarchy.calendar.instants(*cycle);
            period.from < starts.end && starts.start < period.until
        };
        Ok(archive.cycles().await.map_err(read_error)?.into_iter().filter(overlaps).collect())
    }

    /// A mistyped meter would look like usage that was never sent.
    fn check_names(&self, meters: &Meters) -> Result<(), Refusal> {
        let (meter, catalogue) = (&self.request.meter, &self.hierarchy.catalogue);
        if !meter.is_empty() && meters.get(meter).is_none() {
            let detail =
                format!("catalogue {catalogue} has no meter '{meter:.128}'; group by `meter` to list those in use");
            return Err(Refusal::new(Reason::NotFound, detail));
        }
        Ok(())
    }

    async fn bill(&self) -> Result<Option<NamedBill>, ApiError> {
        let request = &self.request;
        if request.bill.is_empty() {
            return request.line.map_or(Ok(None), |_| Err(ApiError::invalid("`line` needs a `bill`")));
        }
        let issued = issued::by_number(self.context, &self.view, &self.root, &request.bill).await?;
        let name = issued::name_of(&issued.envelope);
        if wire::cycle_in(&request.cycle)?.is_some_and(|cycle| cycle != issued.cycle) {
            return Err(ApiError::invalid(format!("bill {name} is of cycle {}; omit `cycle`", issued.cycle)));
        }
        let body = issued::body_of(self.context, &self.root, &issued).await?;
        if let Some(credited) = body.refund.as_ref().map(|refund| bill_number(&body.payer, refund.number)) {
            let detail = format!("{name} is a credit note, so it has no records; see those of bill {credited}");
            return Err(Refusal::new(Reason::InvalidValue, detail).into());
        }
        Ok(Some(NamedBill { issued, body: Arc::new(body) }))
    }

    /// Reads the payer's bills of the cycle up to this one, one at a time.
    async fn with_bill_rows(&self, mut page: Page, bill: &NamedBill) -> Result<Page, ApiError> {
        let (context, cycle, envelope) = (self.context, bill.issued.cycle, &bill.issued.envelope);
        let mut bills = issued::of_cycle(context, &self.view, &self.root, cycle).await?;
        bills.retain(|earlier| {
            let has_usage = !matches!(earlier.kind, Kind::Purchase | Kind::Refund | Kind::Void | Kind::OneOff);
            let is_subtracted = bill.body.difference.is_some() && earlier.envelope.number < envelope.number;
            earlier.envelope.payer == envelope.payer && has_usage && is_subtracted
        });
        bills.sort_by_key(|earlier| earlier.envelope.number);

        let cycles = history::cycles_with(context, &self.view, &self.root, cycle).await?.cycles;
        let (body, line) = (bill.body.clone(), self.request.line);
        let mut rows;
        (rows, page) = on_worker(context, move || (BillRows::new(&body, line, &page.meters), page)).await?;
        for issued in bills.iter().chain([&bill.issued]) {
            let body = match issued.envelope.number == envelope.number {
                true => bill.body.clone(),
                false => Arc::new(issued::body_of(context, &self.root, issued).await?),
            };
            let run = cycles.bill(cycle, issued.envelope.key()).and_then(|(run, _)| run);
            let (hash, cutoff, mut next) = (issued.envelope.body_hash, Cutoff::of(run), rows?);
            let push = move || {
                next.push_bill(&body, hash, cutoff, &page.meters);
                (Ok(next), page)
            };
            (rows, page) = on_worker(context, push).await?;
        }
        page.bill = Some(rows?);
        Ok(page)
    }

    async fn add_totals(
        &self,
        reply: &mut ListRecordsReply,
        page: &Page,
        bill: Option<&NamedBill>,
        cycles: &[CycleId],
    ) -> Result<(), ApiError> {
        let Some(totals) = &page.totals else { return Ok(()) };
        let allows = |meter: &str, account: &str| page.filter.allows_series(meter, account);
        let expected = match &page.bill {
            _ if !page.filter.keeps_counters_whole() || page.starts != ALL_TIMES => None,
            Some(rows) => Some(("bill", rows.expected(&page.meters, allows))),
            None => Some(("counters", self.counters(cycles).await?)),
        };
        (reply.by, reply.groups) = (totals.by.clone(), totals.groups(&page.meters));
        reply.totals = totals.compare(expected.as_ref().map(|(_, sums)| sums), &page.meters);
        reply.compared_with = expected.as_ref().map_or("", |(source, _)| source).to_owned();
        reply.differs = reply.totals.iter().any(|total| total.differs);

        let line = bill.zip(self.request.line).filter(|_| expected.is_some());
        let line = line.and_then(|(bill, line)| describe_line(&bill.body, line, &page.meters));
        for total in &reply.totals {
            let meter = if reply.totals.len() > 1 { format!("{}: ", total.meter) } else { String::new() };
            let line = line.as_ref().map(|line| format!("; {line}")).unwrap_or_default();
            reply.summary.push(format!("{meter}{}{line}", sentence(total, bill.is_some())));
        }
        if reply.totals.is_empty() {
            let is_whole_bill = bill.is_some()
                && expected.is_some()
                && self.request.meter.is_empty()
                && self.request.account.is_empty();
            reply.summary.push(if is_whole_bill { "the bill charges no usage" } else { "no records match" }.to_owned());
        }

        reply.warnings.extend(causes(&reply.totals, &page.meters, &self.gaps(cycles), self.is_link));
        if let Some(bill) = bill.filter(|bill| bill.issued.is_voided) {
            let name = issued::name_of(&bill.issued.envelope);
            reply.warnings.push(format!("bill {name} is voided, so the bill that replaces it has these records too"));
        }
        Ok(())
    }

    /// What the counters of these cycles have, on time or late.
    async fn counters(&self, cycles: &[CycleId]) -> Result<Sums, ApiError> {
        let mut sums = Sums::new();
        for cycle in cycles {
            if self.view.cycle_status(&self.root, *cycle)? == CycleStatus::Never {
                continue;
            }
            let filter = Filter::of(&self.request)?;
            let add = move |lines: Vec<UsageLine>| {
                let is_wanted =
                    |line: &&UsageLine| filter.allows_series(line.meter.as_str(), line.series.account.as_str());
                for line in lines.iter().filter(is_wanted).filter(|line| line.records + line.late_records > 0) {
                    let sum = sums.entry(line.meter.to_string()).or_default();
                    sum.add(Sum::of_counter(line.records, line.value, line.scale));
                    sum.add(Sum::of_counter(line.late_records, line.late_value, line.scale));
                }
                sums
            };
            sums = with_lines(self.context, &self.view, self.root.clone(), (*cycle, Resolution::Buckets), add).await?;
        }
        Ok(sums)
    }

    fn gaps(&self, cycles: &[CycleId]) -> Gaps {
        let state = self.context.meta.state();
        let (setting, current) = (state.usage_archive(), caller::now(self.context).cycle().ordinal());
        let has_expired =
            |months: &u32| *months > 0 && cycles.iter().any(|cycle| cycle.ordinal().saturating_add(*months) < current);
        Gaps {
            is_recording: setting.is_some_and(|setting| setting.is_recording),
            expired_after: setting.map(|setting| setting.keep_months).filter(has_expired),
        }
    }
}

/// A date means its first instant in the customer's time zone. The archive has microseconds.
fn time_in(name: &str, text: &str, calendar: &Calendar) -> Result<Option<Timestamp>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let time: Timestamp = text.parse().map_err(|why| ApiError::invalid(format!("`{name}`: {why}")))?;
    let time = if text.len() <= "2026-09-01".len() { calendar.instant(time) } else { time };
    Ok(Some(Timestamp(time.0 - time.0.rem_euclid(1_000))))
}
