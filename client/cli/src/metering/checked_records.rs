//! Reads the records of a usage file as a cluster would count them, without sending any.

use reckoner_core::base::id::{AccountId, MeterId};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::document::{Aggregation, LevelRecords};
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::rows::mapper::RowTexts;
use reckoner_files::usage::{Row, UsageReader};
use reckoner_intake::calendars::Calendars;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::text_value::MaybeText;
use tokio::time::Instant;

use super::problems::{Problems, UNREADABLE};

/// Rows whose accounts are looked up together.
pub(super) const WINDOW: usize = 8_192;

/// How a record would be counted.
pub(super) struct Assignment {
    pub customer: AccountId,
    pub meter: MeterId,
    pub scale: u32,
    /// After the meter's rounding.
    pub quantity: Quantity,
    pub cycle: CycleId,
    pub is_unpriced: bool,
    /// The record replaces an earlier reading of the same time, instead of adding to it.
    pub is_reading: bool,
}

/// The valid records of a file. Invalid lines are collected in `problems`.
pub(super) struct CheckedRecords<'c> {
    pub client: &'c Client,
    pub reader: UsageReader,
    calendars: Calendars,
    since: Instant,
    pub problems: Problems,
    /// Why the file could not be read to its end.
    pub stopped: Option<Error>,
}

impl<'c> CheckedRecords<'c> {
    pub fn new(client: &'c Client, reader: UsageReader, problems: Problems) -> CheckedRecords<'c> {
        CheckedRecords {
            client,
            reader,
            calendars: Calendars::default(),
            since: Instant::now(),
            problems,
            stopped: None,
        }
    }

    /// The records among the next `rows` rows, with their lines and properties. `None` at the end of the file.
    pub async fn next(&mut self, rows: usize) -> Result<Option<Vec<(u64, UsageRecord, String)>>, Error> {
        let parse = |written: RowTexts<'_>| {
            let properties = written.fields.properties.to_owned();
            let row = written.view().map_err(|refusal| refusal.detail)?;
            Ok((row.record.days, properties, row.map(|view| view.to_record())))
        };
        let (mut window, mut count) = (Vec::new(), 0);
        while count < rows {
            match self.reader.read_texts(parse) {
                Some(Ok(Row { line, record: Ok((days, properties, row)) })) => {
                    window.push((line, days, properties, row))
                }
                Some(Ok(Row { line, record: Err(why) })) => self.problems.add(line, UNREADABLE, &why),
                Some(Err(error)) => self.stopped = Some(error),
                None => break,
            }
            count += 1;
        }
        let accounts = window.iter().map(|(.., row)| &row.record.account);
        self.calendars.load(self.client, accounts, self.since, &|_| true).await?;

        let mut records = Vec::with_capacity(window.len());
        for (line, days, properties, MaybeText { mut record, unless_unique, exact_id }) in window {
            let mut refusal = self.calendars.place_record(&mut record, days).and(record.check()).err();
            if let (None, Some(own)) = (&refusal, unless_unique) {
                refusal = self.client.text_refusal(&record, own, self.since).await?;
            }
            if let (None, Some(id)) = (&refusal, exact_id) {
                self.client.use_exact_id(&mut record, id, self.since).await?;
            }
            match refusal {
                Some(refusal) => self.problems.add(line, &refusal.reason.code(), &refusal.detail),
                None => records.push((line, record, properties)),
            }
        }
        Ok((count > 0).then_some(records))
    }

    /// The customer that has the record's account at its start.
    pub async fn customer(&self, record: &UsageRecord) -> Result<Option<AccountId>, Error> {
        let members = self.client.members(&record.account, record.start, self.since).await?;
        Ok(members.iter().find(|member| member.holds(record.start)).map(|member| member.root.clone()))
    }

    /// The checks that need the record's customer and catalogue.
    pub async fn assign(&self, record: &UsageRecord) -> Result<Result<Assignment, Refusal>, Error> {
        let members = self.client.members(&record.account, record.start, self.since).await?;
        let member = members.iter().find(|member| member.holds(record.start));
        let Some((customer, hash)) = member.and_then(|member| Some((member.root.clone(), member.catalogue?))) else {
            let detail = format!("account '{}' has no customer at that time; create the account first", record.account);
            return Ok(Err(Refusal::new(Reason::UnknownAccount, detail)));
        };
        let (catalogue, series) = (self.client.catalogue(&hash).await?, record.series());
        let UsageRecord { service, usage_type, operation, region, .. } = record;
        let index = match catalogue.meter_of(service, usage_type, operation, region, &series.attributes) {
            Ok(index) => index,
            Err(error) => {
                let has_meter = catalogue.meter_of::<&str, &str>(service, usage_type, operation, region, &[]).is_ok();
                let reason = if has_meter { Reason::UnknownAttribute } else { Reason::UnknownMeter };
                return Ok(Err(Refusal::new(
                    reason,
                    format!("service '{service}', usage type '{usage_type}': {error}"),
                )));
            }
        };
        let (meter, mut values) = (catalogue.meter(index), record.values());
        Ok(values.fit(meter.scale, meter.round).map(|_| Assignment {
            customer,
            scale: meter.scale,
            meter: meter.id.clone(),
            quantity: values.quantity,
            cycle: self.calendars.at(&record.account, record.start).cycle_at(record.start),
            is_unpriced: catalogue.lacks_price(index, &series.dimensions),
            is_reading: match meter.aggregation {
                Aggregation::TimeWeighted => meter.level.records != LevelRecords::Change && !meter.level.takes_shares(),
                aggregation => aggregation == Aggregation::Latest,
            },
        }))
    }
}
