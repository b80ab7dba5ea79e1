//! Feeds buffered records to a batcher. It remembers the series of each account and set of dimensions, and leaves every
//! unusual record to [`Batcher::push_record`].

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::HashMap;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Quantity;
use reckoner_core::pricing::document::Aggregation;
use reckoner_core::usage::series::{Dimensions, SeriesKey};
use tokio::time::Instant;

use super::batcher::Batcher;
use super::buffer::{BufferedRecord, RecordBuffer};
use super::records::{OptionalFields, Series};
use crate::client::Client;
use crate::directory::Member;
use crate::error::Error;

/// Serves one batcher and one buffer.
pub struct Feeder<'a> {
    client: &'a Client,
    batcher: &'a Batcher,
    accounts: Vec<KnownAccount>,
    positions: HashMap<AccountId, u32>,
    /// The position of the latest record's account, since files often list an account's records together.
    latest: usize,
    /// The scale of each set of dimensions under a catalogue; `None` if no meter counts it.
    scales: HashMap<([u8; 32], u32), Option<u8>>,
    /// By the number of a set of dimensions: the latest catalogue whose meter for them is known not to be `unique`.
    not_unique_under: Vec<Option<[u8; 32]>>,
    /// The kinds of usage that the newest catalogue of their customer has no price for.
    pub unpriced: BTreeSet<Arc<Dimensions>>,
}

/// An account under the customer that had it at the time of its first record.
struct KnownAccount {
    id: AccountId,
    member: Member,
    /// By the number of their dimensions, ascending.
    series: Vec<(u32, Series)>,
}

impl<'a> Feeder<'a> {
    pub fn new(client: &'a Client, batcher: &'a Batcher) -> Feeder<'a> {
        let (accounts, positions, scales, not_unique_under, unpriced) = Default::default();
        Feeder { client, batcher, accounts, positions, latest: 0, scales, not_unique_under, unpriced }
    }

    /// As [`Batcher::push_record`]. Look the accounts up first, with [`Batcher::look_up`].
    pub async fn push(
        &mut self,
        number: Option<u64>,
        buffer: &RecordBuffer,
        record: &BufferedRecord,
    ) -> Result<(), Error> {
        let (id, corrects, values) = (buffer.id(record), buffer.corrects(record), &record.values);
        let properties = buffer.properties(record.properties);
        let series = self.series_of(buffer, record).await?.filter(|_| number.is_some() || !id.is_empty());
        let Some((series, Ok(quantity))) = series.map(|series| (series, values.scaled(series.scale()))) else {
            return Box::pin(self.batcher.push_record_with_properties(number, &buffer.to_record(record), properties))
                .await;
        };
        let extra = OptionalFields::of(values.end, values.amount, corrects, properties);
        self.batcher.push_prepared((number, id), series, quantity, values.start, extra.as_ref()).await
    }

    /// As [`Client::use_exact_id`], but quick for the decimal quantities of other meters.
    #[doc(hidden)]
    pub async fn use_exact_id(
        &mut self,
        buffer: &RecordBuffer,
        record: &mut BufferedRecord,
        (id, since): (Quantity, Instant),
    ) -> Result<(), Error> {
        let member = self.position_of(record).map(|position| &self.accounts[position].member);
        if let Some(hash) =
            member.filter(|member| member.holds(record.values.start)).and_then(|member| member.catalogue)
        {
            let number = record.dimensions as usize;
            self.not_unique_under.resize(self.not_unique_under.len().max(number + 1), None);
            if self.not_unique_under[number] == Some(hash) {
                return Ok(());
            }
            let catalogue = Box::pin(self.client.catalogue(&hash)).await?;
            let Dimensions { service, usage_type, operation, region, .. } = &**buffer.dimensions(record);
            let meter = catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]);
            if meter.is_ok_and(|meter| catalogue.meter(meter).aggregation != Aggregation::Unique) {
                self.not_unique_under[number] = Some(hash);
                return Ok(());
            }
        }
        let mut owned = buffer.to_record(record);
        Box::pin(self.client.use_exact_id(&mut owned, id, since)).await?;
        record.values = owned.values();
        Ok(())
    }

    /// `None` if the account or the meter is not known, as far as the client's caches say.
    async fn series_of(&mut self, buffer: &RecordBuffer, record: &BufferedRecord) -> Result<Option<Series>, Error> {
        let Some(position) = self.position_of(record) else { return Ok(None) };
        let KnownAccount { member, series: known, .. } = &mut self.accounts[position];
        let Some(hash) = member.catalogue.filter(|_| member.holds(record.values.start)) else { return Ok(None) };
        let place = match known.binary_search_by_key(&record.dimensions, |(dimensions, _)| *dimensions) {
            Ok(at) => return Ok(Some(known[at].1)),
            Err(place) => place,
        };

        let dimensions = buffer.dimensions(record);
        let scale = match self.scales.get(&(hash, record.dimensions)) {
            Some(scale) => *scale,
            None => {
                let (catalogue, own) = (Box::pin(self.client.catalogue(&hash)).await?, dimensions);
                let meter =
                    catalogue.meter_of::<&str, &str>(&own.service, &own.usage_type, &own.operation, &own.region, &[]);
                if meter.as_ref().is_ok_and(|meter| catalogue.lacks_price(*meter, own)) {
                    self.unpriced.insert(own.clone());
                }
                let scale = meter.ok().and_then(|meter| u8::try_from(catalogue.meter(meter).scale).ok());
                *self.scales.entry((hash, record.dimensions)).or_insert(scale)
            }
        };
        let Some(scale) = scale else { return Ok(None) };
        let name = SeriesKey { account: record.account.clone(), dimensions: dimensions.clone() };
        let series = self.batcher.define(&name, member.slot, scale);
        known.insert(place, (record.dimensions, series));
        Ok(Some(series))
    }

    fn position_of(&mut self, record: &BufferedRecord) -> Option<usize> {
        if self.accounts.get(self.latest).is_some_and(|latest| latest.id == record.account) {
            return Some(self.latest);
        }
        self.latest = match self.positions.get(&record.account) {
            Some(position) => *position as usize,
            None => {
                let cached = self.client.directory().cached(&record.account)?;
                let is_usable = |member: &&Member| member.holds(record.values.start) && member.catalogue.is_some();
                let member = cached.members.iter().find(is_usable)?.clone();
                self.positions.insert(record.account.clone(), self.accounts.len() as u32);
                // Most accounts use about as many series as the one before.
                let series = Vec::with_capacity(self.accounts.last().map_or(0, |own| own.series.len().min(16)));
                self.accounts.push(KnownAccount { id: record.account.clone(), member, series });
                self.accounts.len() - 1
            }
        };
        Some(self.latest)
    }
}
