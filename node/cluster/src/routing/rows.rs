//! Rows that own their texts, taken by any node. The client library inside the node packs and routes numbered rows.
//! Rows with ids go through [`super::usage::intake`].

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::BATCH_RECORDS_MAX;
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::rows::RowList;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::refused_records::OF_BATCH_MAX;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::properties::of_row;
use reckoner_sdk::proto::{Position, UsageRow};
use reckoner_sdk::record_text::RecordView;
use reckoner_sdk::text_value::MaybeText;
use reckoner_sdk::wire::usage::record_with_text;
use tokio::time::Instant;

use super::context::Context;
use super::usage::intake::{Access, Intake};

const ACCEPTED: Verdict = Verdict::Accepted { late: false };

/// A record, or why what was sent is none.
pub struct Row {
    /// Of a producer with an epoch.
    pub sequence: u64,
    pub record: Result<UsageRecord, Refusal>,
    /// See [`MaybeText::unless_unique`].
    pub unless_unique: Option<Refusal>,
    /// See [`MaybeText::exact_id`].
    pub exact_id: Option<Quantity>,
    /// Checked, and empty unless an archive keeps them.
    pub properties: String,
}

impl Row {
    pub fn new(sequence: u64, row: Result<MaybeText<UsageRecord>, Refusal>) -> Row {
        let properties = String::new();
        match row {
            Ok(MaybeText { record, unless_unique, exact_id }) => {
                Row { sequence, record: Ok(record), unless_unique, exact_id, properties }
            }
            Err(refusal) => Row { sequence, record: Err(refusal), unless_unique: None, exact_id: None, properties },
        }
    }

    /// A row with an id that this node has made.
    pub fn of_record(record: UsageRecord, properties: String) -> Row {
        Row { sequence: 0, record: Ok(record), unless_unique: None, exact_id: None, properties }
    }

    /// A row of a gRPC request.
    pub fn of_wire(row: UsageRow, is_archived: bool) -> Row {
        match of_row(&row.properties, &row.quantity, is_archived) {
            Ok(properties) => {
                let properties = if is_archived { properties.into_owned() } else { String::new() };
                Row { properties, ..Row::new(row.sequence, record_with_text(&row)) }
            }
            Err(refusal) => Row::new(row.sequence, Err(refusal)),
        }
    }
}

/// What the batcher has answered. Most records are accepted on time; only the others are noted one by one.
#[derive(Default)]
struct Answers {
    records: usize,
    by_number: HashMap<u64, Verdict>,
}

/// A call has few enough rows.
pub fn check_count(rows: usize) -> Result<(), Refusal> {
    let detail = || format!("the request has more than {BATCH_RECORDS_MAX} rows; split it into smaller requests");
    (rows <= BATCH_RECORDS_MAX).then_some(()).ok_or_else(|| Refusal::new(Reason::BatchTooLarge, detail()))
}

/// Rejects the rows whose quantity is a text that no `unique` meter counts, and gives such meters their exact ids.
/// Numbered rows need this before [`push`].
pub async fn check_texts(context: &Context, rows: &mut [Row]) -> Result<(), ApiError> {
    let texts =
        rows.iter().filter(|row| row.unless_unique.is_some() || row.exact_id.is_some()).flat_map(|row| &row.record);
    let (accounts, since) = (Vec::from_iter(texts.map(|record| record.account.clone())), Instant::now());
    context.client.prefetch(&accounts, since).await.map_err(ApiError::of_client)?;
    for row in rows {
        if let (Ok(record), Some(id)) = (&mut row.record, row.exact_id.take()) {
            context.client.use_exact_id(record, id, since).await.map_err(ApiError::of_client)?;
        }
        let (Ok(record), Some(refusal)) = (&row.record, row.unless_unique.take()) else { continue };
        if let Some(refusal) = context.client.text_refusal(record, refusal, since).await.map_err(ApiError::of_client)? {
            row.record = Err(refusal);
        }
    }
    Ok(())
}

/// Pushes the rows of one producer. Answers a verdict for each, in order, and one position a shard.
pub async fn push(
    context: &Arc<Context>,
    producer: &str,
    epoch: Option<u64>,
    rows: &[Row],
) -> Result<(Vec<Verdict>, Vec<Position>), ApiError> {
    let producer = producer_in(producer)?;
    let Some(epoch) = epoch else {
        let (mut rows, buffer) = list_of(rows).of(producer);
        let access = Access { customers: None, producers: &|_| true, services: None };
        return Intake::prepare(context, &mut rows, buffer, access)
            .await?
            .count()
            .await
            .map(|own| (own.verdicts, own.positions));
    };
    check_numbers(rows)?;
    let answers: Arc<Mutex<Answers>> = Arc::default();
    let told = answers.clone();
    let sink = move |answered: AnsweredRecords<'_>| told.lock().note(&answered);

    // A caller whose call timed out may send later rows first.
    let resume_after = rows.first().map(|row| row.sequence.saturating_sub(1));
    let config = BatchSettings { resume_after, unordered: true, ..BatchSettings::default() };
    let batcher = Batcher::sequenced(context.client.clone(), producer.clone(), epoch, config, sink).await;
    let batcher = batcher.map_err(ApiError::of_client)?;

    // All accounts are looked up together, and the flush waits for every verdict.
    let records = || rows.iter().filter_map(|row| Some((row.sequence, row.record.as_ref().ok()?)));
    let accounts: BTreeSet<&AccountId> = records().map(|(_, record)| &record.account).collect();
    batcher.look_up(&accounts.into_iter().cloned().collect::<Vec<_>>()).await.map_err(ApiError::of_client)?;
    for row in rows {
        if let Ok(record) = &row.record {
            let pushed = batcher.push_record_with_properties(Some(row.sequence), record, &row.properties).await;
            pushed.map_err(ApiError::of_client)?;
        }
    }
    batcher.flush().await.map_err(ApiError::of_client)?;

    let (answers, mut noted) = (answers.lock(), 0);
    if answers.records != records().count() {
        return Err(ApiError::Unknown {
            message: "some rows did not get an ingest result; send the rows again".to_owned(),
        });
    }
    let verdicts = rows.iter().map(|row| {
        let verdict = match &row.record {
            Ok(_) => answers.by_number.get(&row.sequence).cloned().unwrap_or(ACCEPTED),
            Err(refusal) => Verdict::Refused(refusal.clone()),
        };
        // Shards count the verdicts that they give; these two kinds are given here.
        if let Verdict::Refused(refusal) = &verdict
            && (row.record.is_err() || refusal.reason == Reason::QuantityTooFine)
        {
            context.counts.add_verdicts(&verdict, 1);
            if noted < OF_BATCH_MAX {
                context.refusals.note(context.clock.now(), producer.as_str(), ("", 1), refusal);
                noted += 1;
            }
        }
        verdict
    });
    Ok((verdicts.collect(), batcher.positions()))
}

/// The name of a producer, checked.
pub fn producer_in(name: &str) -> Result<ProducerId, ApiError> {
    ProducerId::new(name).map_err(|error| ApiError::invalid(error.to_string()))
}

/// Rows as the intake reads them.
pub fn list_of(rows: &[Row]) -> RowList {
    let mut list = RowList::default();
    for Row { record, unless_unique, exact_id, properties, .. } in rows {
        let view =
            |own| MaybeText { record: RecordView::of(own), unless_unique: unless_unique.clone(), exact_id: *exact_id };
        list.push(
            record.as_ref().map_or("", |own| &own.id),
            record.as_ref().map(view).map_err(Clone::clone),
            properties,
        );
    }
    list
}

impl Answers {
    fn note(&mut self, answered: &AnsweredRecords<'_>) {
        self.records += answered.numbers().count();
        if *answered.verdict != ACCEPTED {
            self.by_number.extend(answered.numbers().map(|number| (number, answered.verdict.clone())));
        }
    }
}

/// Numbers must rise before any row is sent.
fn check_numbers(rows: &[Row]) -> Result<(), ApiError> {
    if rows.first().is_some_and(|row| row.sequence == 0) {
        return Err(ApiError::invalid("row 0 has sequence 0; sequence numbers start at 1"));
    }
    let Some(at) = rows.windows(2).position(|pair| pair[1].sequence <= pair[0].sequence) else { return Ok(()) };
    let (one, next) = (rows[at].sequence, rows[at + 1].sequence);
    Err(ApiError::invalid(format!(
        "row {} has sequence number {next}, but the previous row has {one}; sequence numbers must increase within a \
         request",
        at + 1
    )))
}
