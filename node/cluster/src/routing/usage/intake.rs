//! Counts the records with ids of one request: finds each record's customer and meter, sends it to its shard, and
//! retries what can be retried.
//!
//! Routes and catalogues come from a cache. A record is never rejected, rounded or stripped of an attribute on the
//! word of the cache alone.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::{AccountId, ProducerId, ShardId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::series::Dimensions;
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::packing::{ACCEPTED, RoutedRecord, Share};
use reckoner_intake::records::{RecordBody, RecordHead, Records};
use reckoner_intake::unpriced::UNPRICED_LISTED;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::refused_records::OF_BATCH_MAX;
use reckoner_sdk::batch::buffer::{BufferedRecord, RecordBuffer};
use reckoner_sdk::positions::Positions;
use reckoner_sdk::proto::Position;
use tokio::time::{Instant, sleep};

use super::route_cache::Route;
use super::{dispatch, properties, routes};
use crate::peers::calls;
use crate::routing::context::Context;
use crate::routing::shard_client;

/// How long a request waits for a leader, a slot move or an account move.
const PATIENCE: Duration = Duration::from_secs(30);

/// Between two attempts.
const RETRY: Duration = Duration::from_millis(50);

type ServiceCheck<'a> = dyn Fn(&str, &str) -> Result<(), Refusal> + Sync + 'a;

/// What the sender of a request may do.
#[derive(Clone, Copy)]
pub struct Access<'a> {
    /// The customers of a sender who is restricted to some.
    pub customers: Option<&'a (dyn Fn(&str) -> bool + Sync)>,
    pub producers: &'a (dyn Fn(&str) -> bool + Sync),
    /// Checks the service and the usage type of a restricted sender's record.
    pub services: Option<&'a ServiceCheck<'a>>,
}

/// One request on its way.
pub struct Intake<'a> {
    context: &'a Arc<Context>,
    records: &'a mut dyn Records,
    access: Access<'a>,
    buffer: Arc<RecordBuffer>,
    /// The meter that each set of dimensions had when it was last looked up, and in which catalogue.
    meters: Vec<Option<(Arc<Catalogue>, MeterIndex)>>,
    ready: Vec<RoutedRecord>,
    verdicts: Vec<Verdict>,
    /// Records that this node has rejected. Shards report their own rejections to the metrics.
    rejected: Vec<u32>,
    unpriced: Vec<Dimensions>,
    /// The time from which each customer's `unique` meters compare ids as written. `None` until it is looked up.
    exact_ids_from: BTreeMap<AccountId, Option<Timestamp>>,
    deadline: Instant,
    is_by_service: bool,
}

/// The result of a request.
pub struct IntakeResult {
    pub verdicts: Vec<Verdict>,
    pub positions: Vec<Position>,
    /// The first few kinds of usage that have no price.
    pub unpriced: Vec<Dimensions>,
}

/// A routed record, and the catalogue if a newer version of it could change the record. `None` if the record has to
/// wait for [`Intake::look_up_exact_ids`].
type RouteResult = Result<Option<(RoutedRecord, Option<Arc<Catalogue>>)>, Refusal>;

/// The slot, scale and dimensions with which a record was sent.
type Address = (Slot, u32, u32);

fn address_of(routed: &RoutedRecord) -> Address {
    (routed.slot, routed.scale, routed.record.dimensions)
}

impl<'a> Intake<'a> {
    /// Routes the records. `buffer` holds the texts of those that have been read already. Nothing is counted yet.
    pub async fn prepare(
        context: &'a Arc<Context>,
        records: &'a mut dyn Records,
        buffer: RecordBuffer,
        access: Access<'a>,
    ) -> Result<Intake<'a>, ApiError> {
        let (count, deadline) = (records.count(), Instant::now() + PATIENCE);
        let (meters, ready, rejected, unpriced) = Default::default();
        let (buffer, verdicts) = (Arc::new(buffer), vec![ACCEPTED; count]);
        let mut intake = Intake {
            context,
            records,
            access,
            buffer,
            meters,
            ready,
            verdicts,
            rejected,
            unpriced,
            exact_ids_from: BTreeMap::new(),
            deadline,
            is_by_service: false,
        };
        intake.route((0..count as u32).collect(), false).await?;
        Ok(intake)
    }

    /// The producers of the records that will be sent, sorted.
    pub fn producers(&self) -> Vec<&str> {
        let runs = self.ready.chunk_by(|one, next| one.producer == next.producer);
        let mut producers: Vec<&str> = runs.map(|run| run[0].producer.as_str()).collect();
        producers.sort_unstable();
        producers.dedup();
        producers
    }

    /// The routed records instead of counting them, or the first rejection.
    pub fn all_or_nothing(self) -> Result<Share, Refusal> {
        for (at, verdict) in self.verdicts.into_iter().enumerate() {
            if let Verdict::Refused(Refusal { reason, detail, .. }) = verdict {
                return Err(Refusal::new(reason, format!("event at index {at}: {detail}")));
            }
        }
        Ok(Share { buffer: self.buffer, records: self.ready })
    }

    /// Sends each record under a producer that belongs to its service.
    pub fn by_service(mut self) -> Intake<'a> {
        self.is_by_service = true;
        for own in &mut self.ready {
            own.producer = producer_of_service(&self.buffer.dimensions(&own.record).service, &own.producer);
        }
        self
    }

    /// Counts the records. Returns a verdict for each, and one log position for each shard.
    pub async fn count(mut self) -> Result<IntakeResult, ApiError> {
        let mut positions = Positions::default();
        while !self.ready.is_empty() {
            let (again, misrouted) = self.send(&mut positions).await?;

            // A shard's rejection stands unless a fresh lookup sends the record elsewhere.
            self.route(misrouted.keys().copied().collect(), true).await?;
            self.ready.retain(|own| misrouted[&own.at] != address_of(own));
            if !again.is_empty() && self.pause().await {
                self.route(again, false).await?;
                self.ready.sort_by_key(|own| own.at);
            }
        }
        self.report_rejections();
        Ok(IntakeResult { verdicts: self.verdicts, positions: positions.to_vec(), unpriced: self.unpriced })
    }

    /// Sends what is ready. Returns the records to send again, and those that may have been sent to the wrong place.
    async fn send(&mut self, positions: &mut Positions) -> Result<(Vec<u32>, BTreeMap<u32, Address>), ApiError> {
        let map = shard_client::map(self.context)?;
        let sent: Vec<(u32, ShardId, Address)> =
            self.ready.iter().map(|record| (record.at, map.shard_of(record.slot), address_of(record))).collect();
        let mut sizes: BTreeMap<ShardId, usize> = BTreeMap::new();
        sent.iter().for_each(|(_, shard, _)| *sizes.entry(*shard).or_default() += 1);
        let mut by_shard: Vec<_> = sizes.into_iter().map(|(shard, size)| (shard, Vec::with_capacity(size))).collect();
        for (record, (at, shard, _)) in std::mem::take(&mut self.ready).into_iter().zip(&sent) {
            self.verdicts[*at as usize] = ACCEPTED;
            let place = by_shard.partition_point(|(own, _)| own < shard);
            by_shard[place].1.push(record);
        }
        let shards: Vec<ShardId> = by_shard.iter().map(|(shard, _)| *shard).collect();
        let share = |(shard, records)| (shard, Share { buffer: self.buffer.clone(), records });
        let replies = dispatch::send(self.context, by_shard.into_iter().map(share).collect()).await;

        let (mut again, mut misrouted) = (Vec::new(), BTreeMap::new());
        for (shard, reply) in shards.into_iter().zip(replies) {
            let (exceptions, position) = match reply {
                Ok(reply) => reply,
                Err(error) => {
                    // This verdict is final only if the time for retries runs out.
                    let retry = Verdict::Refused(Refusal::new(Reason::ResourceExhausted, self.retryable(error)?));
                    for (at, ..) in sent.iter().filter(|(_, own, _)| *own == shard) {
                        self.verdicts[*at as usize] = retry.clone();
                        again.push(*at);
                    }
                    continue;
                }
            };
            positions.raise(position);
            for (at, verdict) in exceptions {
                match &verdict {
                    Verdict::Refused(refusal) if refusal.reason.heals() => again.push(at),
                    Verdict::Refused(refusal)
                        if depends_on_route(refusal) || refusal.reason == Reason::InvalidValue =>
                    {
                        misrouted.insert(at, sent[sent.partition_point(|own| own.0 < at)].2);
                    }
                    _ => (),
                }
                self.verdicts[at as usize] = verdict;
            }
        }
        again.sort_unstable();
        Ok((again, misrouted))
    }

    /// Makes the records at these positions ready, in order, or rejects them.
    async fn route(&mut self, mut positions: Vec<u32>, fresh: bool) -> Result<(), ApiError> {
        // A cached route would let a former owner send usage for an account that has moved.
        let mut fresh = fresh || self.access.customers.is_some();
        self.ready.reserve(positions.len());
        while !positions.is_empty() {
            let routes = self.look_up(&mut positions, fresh).await?;
            let (mut doubtful, mut provisional, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
            let is_recording = properties::are_kept(self.context);
            self.records.keep_properties(is_recording);

            // A newer catalogue can take the meter of an event with oversized properties out of the archive.
            let is_doubtful =
                |refusal: &Refusal| depends_on_route(refusal) || is_recording && refusal.reason == Reason::InvalidValue;
            let mut buffer = std::mem::take(Arc::make_mut(&mut self.buffer));
            for (at, route) in positions.into_iter().zip(routes) {
                match self.route_one(at, route.as_deref(), &mut buffer) {
                    Ok(Some((record, Some(catalogue)))) if !fresh => provisional.push((record, catalogue)),
                    Ok(Some((record, _))) => self.ready.push(record),
                    Ok(None) => waiting.push(at),
                    Err(refusal) if !fresh && is_doubtful(&refusal) => doubtful.push(at),
                    Err(refusal) => self.reject(at, refusal),
                }
            }
            *Arc::make_mut(&mut self.buffer) = buffer;
            self.confirm(provisional, is_recording, &mut doubtful).await;
            if !waiting.is_empty() {
                self.look_up_exact_ids().await?;
            }
            fresh |= !doubtful.is_empty();
            positions = [doubtful, waiting].concat();
        }
        if !self.ready.is_sorted_by_key(|own| own.at) {
            self.ready.sort_by_key(|own| own.at);
        }
        Ok(())
    }

    async fn look_up_exact_ids(&mut self) -> Result<(), ApiError> {
        let customers = Vec::from_iter(self.exact_ids_from.keys().cloned());
        let found = loop {
            match self.context.client.exact_ids_from(&customers, Instant::now()).await {
                Ok(found) => break found,
                Err(error) => self.retryable(ApiError::of_client(error))?,
            };
            sleep(RETRY).await;
        };
        self.exact_ids_from = customers.into_iter().zip(found.into_iter().map(Some)).collect();
        Ok(())
    }

    /// Accepts the records that were read under the newest catalogue and archive setting. One question to the metadata
    /// group covers them all.
    async fn confirm(
        &mut self,
        provisional: Vec<(RoutedRecord, Arc<Catalogue>)>,
        is_recording: bool,
        doubtful: &mut Vec<u32>,
    ) {
        let is_current = !provisional.is_empty() && calls::latest_map(self.context).await.is_ok();
        let is_current = is_current && is_recording == properties::are_kept(self.context);
        let mut newest = BTreeMap::new();
        for (record, catalogue) in provisional {
            let is_newest = || is_current && routes::is_newest(self.context, &catalogue);
            match *newest.entry(catalogue.hash).or_insert_with(is_newest) {
                true => self.ready.push(record),
                false => doubtful.push(record.at),
            }
        }
    }

    /// Rejects the records that have no head, and returns the routes of the others.
    async fn look_up(&mut self, positions: &mut Vec<u32>, fresh: bool) -> Result<Vec<Option<Arc<Route>>>, ApiError> {
        let mut accounts = Vec::with_capacity(positions.len());
        positions.retain(|at| match self.records.head(*at as usize) {
            Ok(head) => {
                accounts.push(head.account);
                true
            }
            Err(refusal) => {
                self.verdicts[*at as usize] = Verdict::Refused(refusal);
                self.rejected.push(*at);
                false
            }
        });
        loop {
            let error = match routes::look_up(self.context, &accounts, fresh).await {
                Ok(routes) => return Ok(routes),
                Err(error) => error,
            };
            self.retryable(error)?;
            sleep(RETRY).await;
        }
    }

    fn route_one(&mut self, at: u32, route: Option<&Route>, buffer: &mut RecordBuffer) -> RouteResult {
        let RecordHead { producer, account, start, end } = self.records.head(at as usize)?;
        let is_visible = |customer: &str| self.access.customers.is_none_or(|may_see| may_see(customer));
        let all = || route.into_iter().flat_map(Route::destinations);

        // A record that is spread over time may begin before its account does.
        let holding = |time| all().find(|own| own.period.contains(time));
        let destination = holding(start).or_else(|| holding(Timestamp(end.filter(|end| *end > start)?.0 - 1)));
        let destination = destination.filter(|own| is_visible(own.customer.as_str()));
        let destination = destination.ok_or_else(|| unknown_account(account, start))?;
        let catalogue = destination.catalogue.as_ref().ok_or_else(|| {
            let detail = "the customer's catalogue has not reached this node yet; send the record again";
            Refusal::new(Reason::CatalogueChanging, detail)
        })?;

        let producer = producer.clone();
        let RecordBody { mut record, meter: named, is_partial, exact_id } =
            self.records.body(at as usize, catalogue, buffer).map_err(|refusal| match refusal.reason {
                // The usual text lists the meters of other sellers.
                Reason::UnknownMeter if self.access.services.is_some() => {
                    Refusal::new(Reason::UnknownMeter, "unknown meter; set the event's `type` to a meter's id")
                }
                _ => refusal,
            })?;
        if let (Some(may_see), Some(until)) = (self.access.customers, record.values.end) {
            let time = Period { from: start, until };
            if all().any(|own| own.period.overlaps(&time) && !may_see(own.customer.as_str())) {
                return Err(unknown_account(record.account.as_str(), start));
            }
        }

        let usage = buffer.dimensions(&record);
        self.access.services.map_or(Ok(()), |check| check(&usage.service, &usage.usage_type))?;
        let producer = if self.is_by_service { producer_of_service(&usage.service, &producer) } else { producer };
        let meter = catalogue.meter(self.meter_of(catalogue, buffer, &record, named)?);
        if let Some(id) = exact_id.filter(|_| meter.aggregation == Aggregation::Unique) {
            let Some(from) = *self.exact_ids_from.entry(destination.customer.clone()).or_default() else {
                return Ok(None);
            };
            if start >= from {
                (record.values.quantity, record.values.excess[0]) = (id, Default::default());
            }
        }
        let (quantity, is_rounded) = record.values.fit(meter.scale, meter.round)?;
        let routed = RoutedRecord { at, slot: destination.slot, scale: meter.scale, quantity, producer, record };
        Ok(Some((routed, (is_partial || is_rounded).then(|| catalogue.clone()))))
    }

    /// The meter that counts a record. It must be the one that the sender has named, if any.
    fn meter_of(
        &mut self,
        catalogue: &Arc<Catalogue>,
        buffer: &RecordBuffer,
        record: &BufferedRecord,
        named: Option<MeterIndex>,
    ) -> Result<MeterIndex, Refusal> {
        let at = record.dimensions as usize;
        self.meters.resize(self.meters.len().max(at + 1), None);
        let usage @ Dimensions { service, usage_type, operation, region, .. } = &**buffer.dimensions(record);
        let found = match &self.meters[at] {
            Some((known, meter)) if Arc::ptr_eq(known, catalogue) => Ok(*meter),
            // Attributes do not choose the meter. The shard rejects those that the meter lacks.
            _ => catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]).inspect(|meter| {
                self.meters[at] = Some((catalogue.clone(), *meter));
                let has_room = self.unpriced.len() < UNPRICED_LISTED && !self.unpriced.contains(usage);
                if has_room && routes::is_unpriced(self.context, catalogue, *meter, usage) {
                    self.unpriced.push(usage.clone());
                }
            }),
        };
        let detail = match (found, named) {
            (Ok(found), named) if named.is_none_or(|named| named == found) => return Ok(found),
            (Err(error), None) => {
                let what = format!("service '{service}', usage type '{usage_type}'");
                format!("{what}, operation '{operation}', region '{region}': {error}")
            }
            // Another meter of the same service may be the one for this operation or region.
            (_, named) => {
                let meter = catalogue.meter(named.expect("a meter was named"));
                format!(
                    "meter {} counts only operation '{}' in region '{}'; set `operation` and `region` in the event's \
                     `data` to match",
                    meter.id,
                    meter.operation.as_str(),
                    meter.region.as_str()
                )
            }
        };
        Err(Refusal::new(Reason::UnknownMeter, detail))
    }

    fn reject(&mut self, at: u32, refusal: Refusal) {
        let verdict = std::mem::replace(&mut self.verdicts[at as usize], Verdict::Refused(refusal));
        self.rejected.extend((verdict == ACCEPTED).then_some(at));
    }

    /// Adds this node's rejections to the metrics, and the first of them to the list that `usage refusals` shows.
    fn report_rejections(&mut self) {
        self.rejected.sort_unstable();
        let mut room = OF_BATCH_MAX;
        for at in self.rejected.iter().map(|at| *at as usize) {
            self.context.counts.add_verdicts(&self.verdicts[at], 1);
            let (producer, id) = self.records.label(at);
            let producer = producer.filter(|producer| room > 0 && (self.access.producers)(producer));
            if let (Verdict::Refused(refusal), Some(producer)) = (&self.verdicts[at], producer) {
                self.context.refusals.note(self.context.clock.now(), producer, (id, 1), refusal);
                room -= 1;
            }
        }
    }

    /// The error's message if there is time to try again, or else the error.
    fn retryable(&self, error: ApiError) -> Result<String, ApiError> {
        let is_final = match &error {
            ApiError::Refused(refusal) => !refusal.reason.heals(),
            ApiError::Invalid { .. } | ApiError::Denied { .. } => true,
            _ => false,
        };
        if is_final || !self.has_time() { Err(error) } else { Ok(error.words().1) }
    }

    fn has_time(&self) -> bool {
        Instant::now() + RETRY < self.deadline && !self.context.stopping.is_cancelled()
    }

    /// Waits before the next attempt. False if there is no time for one.
    async fn pause(&self) -> bool {
        let has_time = self.has_time();
        if has_time {
            sleep(RETRY).await;
        }
        has_time
    }
}

/// The length of the service keeps two pairs of names apart. A name that would be too long is replaced by its hash.
fn producer_of_service(service: &str, producer: &ProducerId) -> ProducerId {
    let name = format!("service/{}/{service}/{producer}", service.len());
    let hashed = || ProducerId::new(&format!("service/{}", blake3::hash(name.as_bytes()).to_hex()));
    ProducerId::new(&name).or_else(|_| hashed()).expect("a hash is a name")
}

/// Whether a newer route or catalogue could change the rejection.
fn depends_on_route(refusal: &Refusal) -> bool {
    use Reason::{CatalogueChanging, QuantityTooFine, UnknownAccount, UnknownAttribute, UnknownMeter};
    matches!(refusal.reason, UnknownAccount | UnknownMeter | UnknownAttribute | QuantityTooFine | CatalogueChanging)
}

/// What a caller is told of an account that is nobody's, or somebody else's.
pub fn unknown_account(account: &str, at: Timestamp) -> Refusal {
    Refusal::new(
        Reason::UnknownAccount,
        format!("account '{account}' does not belong to any known customer at {at}; create the account first"),
    )
}
