//! Rows of simple callers: taken by any node, packed and routed by the client library inside it, so that there is one
//! path for usage and one place for retries.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;
use reckoner_client::batch::batcher::Batcher;
use reckoner_client::batch::gather::BatchSettings;
use reckoner_client::batch::records::AnsweredRecords;
use reckoner_client::proto::Position;
use reckoner_shard::base::id::{AccountId, ProducerId};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::machine::command::Verdict;
use reckoner_shard::usage::record::UsageRecord;
use reckoner_shard::usage::segment::BATCH_RECORDS_MAX;

use super::context::Context;
use crate::base::error::ApiError;
use crate::base::refused_records::OF_BATCH_MAX;

const ACCEPTED: Verdict = Verdict::Accepted { late: false };

/// A record, or why what was sent is none.
pub struct Row {
    /// Of a producer with an epoch.
    pub sequence: u64,
    pub record: Result<UsageRecord, Refusal>,
}

/// What the batcher has answered. Most records are accepted on time; only the others are noted one by one.
#[derive(Default)]
struct Answers {
    records: usize,
    by_number: HashMap<u64, Verdict>,
    by_id: HashMap<String, Verdict>,
}

/// What became of a row before anything was answered.
enum Dispatch<'r> {
    Pushed,
    /// It is the same as an earlier row of the call.
    Repeat(&'r str),
    Refused(Refusal),
}

/// A call has few enough rows.
pub fn check_count(rows: usize) -> Result<(), Refusal> {
    let detail = || format!("the request has more than {BATCH_RECORDS_MAX} rows; split it into smaller requests");
    (rows <= BATCH_RECORDS_MAX).then_some(()).ok_or_else(|| Refusal::new(Reason::BatchTooLarge, detail()))
}

/// Pushes the rows of one producer. Answers a verdict for each, in order, and one position a shard.
pub async fn push(
    context: &Arc<Context>,
    producer: &str,
    epoch: Option<u64>,
    rows: &[Row],
) -> Result<(Vec<Verdict>, Vec<Position>), ApiError> {
    let (name, mut noted) = (producer, 0);
    let producer = ProducerId::new(producer).map_err(|error| ApiError::invalid(error.to_string()))?;
    let answers: Arc<Mutex<Answers>> = Arc::default();
    let told = answers.clone();
    let sink = move |answered: AnsweredRecords<'_>| told.lock().note(&answered);

    // With an epoch the shards detect duplicates by number, without one by id.
    let client = context.client.clone();
    let batcher = match epoch {
        Some(epoch) => {
            check_numbers(rows)?;
            // A caller whose call timed out may send later rows first.
            let resume_after = rows.first().map(|row| row.sequence.saturating_sub(1));
            let config = BatchSettings { resume_after, unordered: true, ..BatchSettings::default() };
            Batcher::sequenced(client, producer, epoch, config, sink).await
        }
        None => Batcher::by_id(client, producer, BatchSettings::default(), sink).await,
    };
    let batcher = batcher.map_err(ApiError::of_client)?;

    // All accounts are looked up together, and the flush waits for every verdict.
    let accounts: HashSet<&AccountId> = rows.iter().flat_map(|row| &row.record).map(|record| &record.account).collect();
    let mut accounts: Vec<AccountId> = accounts.into_iter().cloned().collect();
    accounts.sort_unstable(); // the same rows make the same calls, which a simulation relies on
    batcher.look_up(&accounts).await.map_err(ApiError::of_client)?;
    let dispatches = send(&batcher, epoch.is_some(), rows).await?;
    batcher.flush().await.map_err(ApiError::of_client)?;

    let answers = answers.lock();
    if answers.records != dispatches.iter().filter(|own| matches!(own, Dispatch::Pushed)).count() {
        return Err(ApiError::Unknown {
            message: "some rows did not get an ingest result; send the rows again".to_owned(),
        });
    }
    let verdicts = rows.iter().zip(dispatches).map(|(row, dispatch)| {
        // Shards count the verdicts that they give; these two kinds are given here.
        let is_own = matches!(dispatch, Dispatch::Refused(_));
        let verdict = answers.verdict(row, epoch.is_some(), dispatch);
        if is_own || matches!(&verdict, Verdict::Refused(refusal) if refusal.reason == Reason::QuantityTooFine) {
            context.counts.add_verdicts(&verdict, 1);
            if let (Verdict::Refused(refusal), true) = (&verdict, noted < OF_BATCH_MAX) {
                let id = row.record.as_ref().map_or("", |record| &record.id);
                context.refusals.note(context.clock.now(), name, (id, 1), refusal);
                noted += 1;
            }
        }
        verdict
    });
    Ok((verdicts.collect(), batcher.positions()))
}

impl Answers {
    fn note(&mut self, answered: &AnsweredRecords<'_>) {
        self.records += answered.numbers().count().max(answered.ids().count());
        if *answered.verdict != ACCEPTED {
            self.by_number.extend(answered.numbers().map(|number| (number, answered.verdict.clone())));
            self.by_id.extend(answered.ids().map(|id| (id.to_owned(), answered.verdict.clone())));
        }
    }

    fn verdict(&self, row: &Row, is_sequenced: bool, dispatch: Dispatch<'_>) -> Verdict {
        let noted = match (dispatch, &row.record) {
            (Dispatch::Refused(refusal), _) => return Verdict::Refused(refusal),
            (Dispatch::Repeat(id), _) => match self.by_id.get(id) {
                refused @ Some(Verdict::Refused(_)) => refused,
                _ => return Verdict::Duplicate,
            },
            (Dispatch::Pushed, Ok(record)) if !is_sequenced => self.by_id.get(&record.id),
            (Dispatch::Pushed, _) => self.by_number.get(&row.sequence),
        };
        noted.cloned().unwrap_or(ACCEPTED)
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

/// Hands every row to the batcher that can be told from the others.
async fn send<'r>(batcher: &Batcher, is_sequenced: bool, rows: &'r [Row]) -> Result<Vec<Dispatch<'r>>, ApiError> {
    let mut dispatches = Vec::with_capacity(rows.len());
    let mut seen: HashMap<&str, &UsageRecord> = HashMap::with_capacity(rows.len());
    for row in rows {
        let dispatch = match &row.record {
            Err(refusal) => Dispatch::Refused(refusal.clone()),
            Ok(_) if is_sequenced => Dispatch::Pushed,
            Ok(record) if record.id.is_empty() => {
                let detail = "the row has no `id`, and the request has no producer session number (`epoch`); give the \
                    row an `id`, or open the producer to get an `epoch` and give each row a sequence number";
                Dispatch::Refused(Refusal::new(Reason::InvalidValue, detail))
            }
            // The same id twice in one call: one verdict could not serve two bodies.
            Ok(record) => match seen.entry(&record.id) {
                Entry::Occupied(first) if *first.get() == record => Dispatch::Repeat(&record.id),
                Entry::Occupied(_) => {
                    let detail = format!(
                        "id '{}' is used for two different records in this request; give each record a unique id",
                        record.id
                    );
                    Dispatch::Refused(Refusal::new(Reason::IdReused, detail))
                }
                Entry::Vacant(free) => {
                    free.insert(record);
                    Dispatch::Pushed
                }
            },
        };
        if let (Dispatch::Pushed, Ok(record)) = (&dispatch, &row.record) {
            batcher.push_record(is_sequenced.then_some(row.sequence), record).await.map_err(ApiError::of_client)?;
        }
        dispatches.push(dispatch);
    }
    Ok(dispatches)
}
