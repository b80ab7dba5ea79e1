//! `usage push --restate`: the rows of an export replace the totals that earlier exports stated.

use std::collections::BTreeSet;

use reckoner_core::base::time::{SECOND, Timestamp};
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::moved_totals;
use reckoner_intake::totals::TotalList;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;

use super::checked_records::{CheckedRecords, WINDOW};
use super::file_marks::OpenProducer;
use super::push_arguments::PushArguments;
use super::push_report::PushOutcome;

/// Sends nothing unless every line is readable, because a total without one of its rows would be too low.
pub(super) async fn send(
    client: &Client,
    producer: OpenProducer,
    (mut records, is_archived): (CheckedRecords<'_>, bool),
    arguments: &PushArguments,
    settings: BatchSettings,
    outcome: &mut PushOutcome,
) -> Result<(), Error> {
    let (mut list, mut rows) = (TotalList::default(), Vec::new());
    while let Some(window) = records.next(WINDOW).await? {
        for (line, record, properties) in window {
            let properties = if is_archived { properties } else { String::new() };
            rows.push((line, list.add_with_properties(record, properties)?));
        }
    }
    outcome.records = rows.len() as u64;
    if records.problems.count() > 0 || records.stopped.is_some() {
        outcome.withhold(records.problems, records.stopped);
        return Ok(());
    }

    let now = Timestamp(jiff::Timestamp::now().as_second() * SECOND);
    let as_of = list.as_of(arguments.as_of, now)?;
    if !arguments.partial {
        moved_totals::check(client, (&outcome.producer, as_of), list.totals(), &|_| true).await?;
    }
    let (verdicts, _) = list.send(client, outcome.producer.clone(), as_of, settings).await?;
    if verdicts.iter().any(|verdict| !matches!(verdict, Verdict::Refused(_))) {
        producer.store_mark(client).await?;
    }
    for (line, at) in rows {
        match &verdicts[at] {
            Verdict::Accepted { late: false } => outcome.totals.accepted += 1,
            Verdict::Accepted { late: true } => outcome.totals.late += 1,
            Verdict::Duplicate => outcome.totals.duplicate += 1,
            Verdict::Refused(refusal) => {
                outcome.totals.refused += 1;
                outcome.problems.add(line, &refusal.reason.code(), &refusal.detail);
            }
        }
    }
    let mut seen = BTreeSet::new();
    for total in list.totals() {
        let dimensions = total.series().dimensions;
        if seen.insert(dimensions.clone()) && records.assign(total).await?.is_ok_and(|own| own.is_unpriced) {
            outcome.unpriced.insert(dimensions);
        }
    }
    Ok(())
}
