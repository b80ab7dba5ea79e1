//! Records that a slot refused because their account is elsewhere: it may have moved since it was looked up. The
//! directory is asked once more, and what it places elsewhere goes there as rerouted, recognised by number and not by
//! that slot's mark.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::Timestamp;
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::usage::series::SeriesKey;
use reckoner_core::usage::verdict::Verdict;
use tokio::time::Instant;

use super::Driver;
use crate::batch::gather::{BatcherShared, Message, Open};
use crate::batch::records::{AnsweredRecords, Body, PendingRecord, Records, ReroutedRecord, Run, Series};
use crate::directory::Home;
use crate::task;

/// Between two questions to a directory that cannot be reached.
const ASK_AGAIN: Duration = Duration::from_millis(200);

impl Driver {
    /// Keeps refused records whose account the directory had placed in this slot; false where the refusal stands.
    pub(super) fn may_have_moved(&mut self, run: &Run, records: &[PendingRecord], verdict: &Verdict) -> bool {
        let Verdict::Refused(refusal) = verdict else { return false };
        let directory = self.shared.client.directory();
        let is_placed = |record: &PendingRecord| {
            let (key, _) = self.numbers.name(record.series);
            directory.has_home(&key.account, Timestamp(record.start))
        };
        if refusal.reason != Reason::UnknownAccount || !records.iter().all(is_placed) {
            return false;
        }
        for record in records {
            let (key, scale) = self.numbers.name(record.series).clone();
            let id = if self.shared.epoch.is_none() { run.body.ids.get(record.number) } else { &[] };
            let id = String::from_utf8_lossy(id).into_owned();
            let extra = record.has_extra.then(|| run.body.extras.get(&record.number).cloned()).flatten();
            let (record, slot, refusal) = (*record, run.slot, refusal.clone());
            self.to_reroute.push(ReroutedRecord { record, key, scale, id, extra, slot, refusal });
        }
        true
    }

    /// Has the homes of what went astray looked up, beside this task.
    pub(super) fn look_up(&mut self) {
        if !self.to_reroute.is_empty() {
            task::spawn(find(self.shared.clone(), std::mem::take(&mut self.to_reroute)));
        }
    }

    /// The refusal stands.
    pub(super) fn give_up(&mut self, to_reroute: &ReroutedRecord) {
        let records = match self.shared.epoch {
            Some(_) => Records::Number(to_reroute.record.number),
            None => Records::Id(&to_reroute.id),
        };
        let verdict = Verdict::Refused(to_reroute.refusal.clone());
        self.shared.count(&verdict, 1);
        self.sink.answered(AnsweredRecords { verdict: &verdict, records });
        self.shared.acknowledge(1);
    }
}

/// Asks the directory, and hands each record back with its new home or its refusal.
async fn find(shared: Arc<BatcherShared>, to_reroute: Vec<ReroutedRecord>) {
    // One lookup covers all accounts. It is retried until it succeeds or the batcher fails.
    let mut accounts: Vec<AccountId> = to_reroute.iter().map(|own| own.key.account.clone()).collect();
    accounts.sort_unstable();
    accounts.dedup();
    let since = Instant::now();
    while let Err(error) = shared.client.learn_anew(&accounts).await {
        tracing::debug!(%error, "the directory could not be asked");
        if shared.failed.get().is_some() {
            return;
        }
        tokio::time::sleep(ASK_AGAIN).await;
    }

    // Each record gets a series in its new slot; a record without a home is reported as lost.
    let mut body = Body::default();
    let mut homes: HashMap<(SeriesKey, Slot), Series> = HashMap::new();
    for own in to_reroute {
        let home = home_of(&shared, &own, since).await;
        let Some(driver) = shared.driver.upgrade() else { return };
        let Some((home, quantity)) = home else {
            let _ = driver.send(Message::Lost(Box::new(own)));
            continue;
        };

        let series = *homes.entry((own.key.clone(), home.slot)).or_insert_with(|| {
            let mut open = shared.open.lock();
            let known = open.series_at(&own.key, &home);
            let series = known.unwrap_or_else(|| open.define(own.key.clone(), home.slot, home.scale));
            follow_home(&mut open, &own, home, series);
            series
        });

        let number = if shared.epoch.is_none() { body.ids.push(&own.id) } else { own.record.number };
        if let Some(extra) = own.extra {
            body.extras.insert(number, extra);
        }
        body.records.push(PendingRecord { quantity, number, series: series.index, slot: series.slot, ..own.record });
    }

    // The driver gets the rerouted records in the order of their numbers.
    body.records.sort_by_key(|record| record.number);
    if let (false, Some(driver)) = (body.records.is_empty(), shared.driver.upgrade()) {
        let _ = driver.send(Message::Found(body));
    }
}

/// Another home than the one that refused the record, and its quantity at the scale there.
async fn home_of(shared: &BatcherShared, own: &ReroutedRecord, since: Instant) -> Option<(Home, i128)> {
    let at = Timestamp(own.record.start);
    if !shared.client.directory().has_home(&own.key.account, at) {
        return None;
    }
    let home = loop {
        match shared.client.home(&own.key, at, since).await {
            Ok(home) => break home,
            Err(error) if error.retryable() && shared.failed.get().is_none() => tokio::time::sleep(ASK_AGAIN).await,
            Err(_) => return None,
        }
    };
    let home = Some(home).filter(|home| home.slot != own.slot)?;
    let quantity = match home.scale.checked_sub(own.scale) {
        Some(finer) => own.record.quantity.checked_mul(power_of_ten(finer.into()))?,
        None => {
            let unit = power_of_ten(u32::from(own.scale - home.scale));
            Some(own.record.quantity / unit).filter(|_| own.record.quantity % unit == 0)?
        }
    };
    Some((home, quantity))
}

/// What is pushed from now on goes to the new home, also under the old handle.
fn follow_home(open: &mut Open, own: &ReroutedRecord, home: Home, series: Series) {
    if own.scale == home.scale {
        open.moved.insert(own.record.series, (home.from, series));
    }
    let at = Timestamp(own.record.start);
    let known = open.names.entry(own.key.clone()).or_default();
    for old in known.iter_mut().filter(|old| old.series.slot == own.slot.0 && old.home.holds(at)) {
        old.home.until = Some(home.from.max(old.home.from));
    }
    known.retain(|old| old.home.until.is_none_or(|until| old.home.from < until));
    open.name(&own.key, home, series);
}
