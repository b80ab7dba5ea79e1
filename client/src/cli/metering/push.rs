//! `usage push`: records of a file as those of a producer, known by their ids, or by their lines where they have none.
//! Reading lines is `files::usage`'s matter, sending them `batch`'s, what can be said before the first is sent
//! `survey`'s.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use parking_lot::Mutex;
use reckoner_shard::base::id::ProducerId;
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::machine::command::Verdict;
use reckoner_shard::usage::record::UsageRecord;
use serde::Serialize;
use tokio::time::Instant;

use super::problems::{PROBLEMS_LISTED, Problem, Problems, UNREADABLE};
use super::push_arguments::PushArguments;
use super::survey::{KnownBy, Survey, lacks_meter, survey};
use crate::batch::batcher::Batcher;
use crate::batch::buffer::{BufferedRecord, RecordBuffer};
use crate::batch::feeder::Feeder;
use crate::batch::gather::{BatchSettings, Totals};
use crate::batch::records::AnsweredRecords;
use crate::cli::output::Out;
use crate::cli::{Exit, Globals};
use crate::client::Client;
use crate::error::Error;
use crate::files::input::{Input, OpenInput};
use crate::files::usage::{Row, UsageReader};
use crate::files::written::RecordTexts;
use crate::intake::text_value::MaybeText;
use crate::intake::unpriced::{UNPRICED_LISTED, UnpricedKind};
use crate::proto;

/// Whose records those are that nobody names a producer for: the same for all files, so that a record is known in each.
pub const PRODUCER: &str = "usage-push";
/// Rows whose accounts are looked up together.
const WINDOW: usize = 8_192;
/// The latency of single rows does not matter for a file, so its batches may take this long to fill.
const BATCH_AGE_MAX: Duration = Duration::from_millis(250);

/// What `usage push -o json` prints.
#[derive(Serialize)]
struct PushReport {
    file: String,
    producer: String,
    /// id or line.
    known_by: &'static str,
    /// Absent where records are known by their ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    epoch: Option<u64>,
    /// Records that were read.
    records: u64,
    accepted: u64,
    late: u64,
    duplicate: u64,
    refused: u64,
    /// Lines that are no records.
    unreadable: u64,
    /// By line; at most 10,000.
    problems: Vec<Problem>,
    /// The first few kinds of usage that no SKU matches.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unpriced: Vec<UnpricedKind>,
    /// Why the file was not read to its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    stopped: Option<String>,
}

/// What a push learns of lines while it goes on.
struct LineEvent {
    problems: Problems,
    /// Lines of records that have no verdict yet, by id.
    lines: Lines,
}

impl LineEvent {
    fn answered(&mut self, answered: AnsweredRecords<'_>) {
        let refusal = match answered.verdict {
            Verdict::Refused(refusal) => Some((refusal.reason.code(), &refusal.detail)),
            _ => None,
        };
        for id in answered.ids() {
            let line = self.lines.take(id);
            if let (Some((reason, detail)), Some(line)) = (&refusal, line) {
                self.problems.add(line, reason, detail);
            }
        }
        if let Some((reason, detail)) = &refusal {
            answered.numbers().for_each(|line| self.problems.add(line, reason, detail));
        }
    }
}

/// The lines of records that are under way. Records with the same id get their verdicts in the order of their lines.
#[derive(Default)]
struct Lines {
    first: HashMap<Box<str>, u64>,
    /// Few ids are under way twice.
    more: HashMap<Box<str>, VecDeque<u64>>,
}

impl Lines {
    fn add(&mut self, id: &str, line: u64) {
        if self.first.contains_key(id) {
            self.more.entry(id.into()).or_default().push_back(line);
        } else {
            self.first.insert(id.into(), line);
        }
    }

    fn take(&mut self, id: &str) -> Option<u64> {
        let Some(next) = self.more.get_mut(id).and_then(VecDeque::pop_front) else {
            self.more.remove(id);
            return self.first.remove(id);
        };
        self.first.get_mut(id).map(|line| std::mem::replace(line, next))
    }
}

/// Who sends the records, and how they are known.
struct Sender {
    producer: ProducerId,
    known_by: KnownBy,
    /// By line: what the producer was opened with.
    epoch: Option<u64>,
}

/// Pushes a file and waits for all verdicts. Exit 1 where a line was not accepted or the file is cut off.
pub async fn push(arguments: &PushArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    // That there is no cluster is told before a stream is waited for.
    let opened = OpenInput::new(&arguments.file)?;
    let client = globals.connect().await?;
    let input = opened.read()?;
    let reader = UsageReader::new(&input, arguments.format, arguments.mapping())?;
    if !reader.left_out().is_empty() {
        out.say(&format!("ignoring columns that are not mapped to a field: {}", reader.left_out().join(", ")));
    }
    drop(reader);

    let survey = survey(&client, &input, arguments).await?;
    let producer = producer(&input, arguments, survey.known_by)?;
    // A named file may still be growing: what of its last line is there waits for the rest.
    if survey.problems.count() > 0 || survey.stopped.is_some() && arguments.producer.is_none() {
        return Ok(send_nothing(&input, producer, survey, out));
    }
    let epoch = match survey.known_by {
        KnownBy::Id => None,
        KnownBy::Line => Some(open(&client, &input, arguments, &producer, out).await?),
    };
    let sender = Sender { producer, known_by: survey.known_by, epoch };

    let told = Arc::new(Mutex::new(LineEvent { problems: Problems::new(PROBLEMS_LISTED), lines: Lines::default() }));
    let bar = out.progress(survey.records, "records");
    let sink = {
        let (told, bar) = (told.clone(), bar.clone());
        move |answered: AnsweredRecords<'_>| {
            bar.inc(answered.count());
            told.lock().answered(answered);
        }
    };
    let give_up_after = Duration::from_secs(globals.timeout);
    let batching = BatchSettings { give_up_after, age_max: BATCH_AGE_MAX, ..BatchSettings::default() };
    let own = client.clone();
    let batcher = match sender.epoch {
        Some(epoch) => Batcher::sequenced(own, sender.producer.clone(), epoch, batching, sink).await?,
        None => Batcher::by_id(own, sender.producer.clone(), batching, sink).await?,
    };

    if let (Some(epoch), Some(_)) = (sender.epoch, &arguments.producer) {
        record_progress(&client, &input, &sender.producer, epoch).await?;
    }
    let reader = UsageReader::new(&input, arguments.format, arguments.mapping())?;
    let mut read = Feed::default();
    let fed = feed(&client, &batcher, reader, sender.epoch.is_some(), &told, &mut read).await;
    // What came before a cut-off end, or before a failure, is answered before that is told.
    let flushed = batcher.flush().await.map(drop);
    bar.finish_and_clear();

    let problems = std::mem::replace(&mut told.lock().problems, Problems::new(0));
    let broken = fed.and(flushed).err();
    let exit = report(&input, &sender, &read, batcher.totals(), problems, broken.as_ref(), out);
    broken.map_or(Ok(exit), Err)
}

/// The producer that the records are sent as.
fn producer(input: &Input, arguments: &PushArguments, known_by: KnownBy) -> Result<ProducerId, Error> {
    let name = match (&arguments.producer, known_by) {
        (Some(name), _) => return Ok(name.clone()),
        (None, KnownBy::Id) => PRODUCER.to_owned(),
        (None, KnownBy::Line) => format!("file-{}", &input.digest()?.to_hex()[..32]),
    };
    ProducerId::new(&name).map_err(|bad| Error::invalid(bad.to_string()))
}

/// Tells what has to be repaired in a file that is known by its lines: had its good lines counted, they would count
/// again in the repaired file.
fn send_nothing(input: &Input, producer: ProducerId, survey: Survey, out: &Out) -> Exit {
    let unreadable = survey.problems.count();
    let read = Feed {
        records: survey.records.saturating_sub(unreadable),
        unreadable,
        stopped: survey.stopped,
        unpriced: Vec::new(),
    };
    let sender = Sender { producer, known_by: survey.known_by, epoch: None };
    report(input, &sender, &read, Totals::default(), survey.problems, None, out)
}

/// Opens the producer of records that are known by their lines; answers its epoch.
async fn open(
    client: &Client,
    input: &Input,
    arguments: &PushArguments,
    producer: &ProducerId,
    out: &Out,
) -> Result<u64, Error> {
    let why = if arguments.by_line { "" } else { "the records have no IDs, so " };
    if arguments.producer.is_some() {
        out.say(&format!(
            "{why}duplicates are detected by line number; you can append lines to this file and push it again as \
             producer {producer}, but do not edit its existing lines"
        ));
        return open_named(client, input, producer).await;
    }
    out.say(&format!(
        "{why}duplicates are detected by line number within this exact file. If you edit the file and push it again, \
         all its records are counted again; for a file that you only append to, use --producer NAME"
    ));
    Ok(client.open_producer(producer, None, None).await?.epoch)
}

/// Opens a producer under its name, if the file begins as it did before.
async fn open_named(client: &Client, input: &Input, name: &ProducerId) -> Result<u64, Error> {
    let opened = client.open_producer(name, None, None).await?;
    if let Some(before) = &opened.file {
        let mismatch = |why: String| {
            let detail = format!(
                "{} is not the file that producer '{name}' pushed earlier: {why}; append the new lines to the original \
                 file and push that file. Using another producer name would count all its lines again",
                input.name
            );
            Error::from(Refusal::new(Reason::ProducerMismatch, detail))
        };
        match input.progress(Some(before.lines))? {
            None => return Err(mismatch(format!("the file has fewer than the {} lines already pushed", before.lines))),
            Some((_, digest)) if digest[..] != before.digest[..] => {
                return Err(mismatch(format!("the first {} lines have changed", before.lines)));
            }
            Some(_) => {}
        }
    }
    Ok(opened.epoch)
}

/// What was read.
#[derive(Default)]
struct Feed {
    records: u64,
    unreadable: u64,
    stopped: Option<Error>,
    unpriced: Vec<UnpricedKind>,
}

/// A row that is a record. One that fails its checks goes to the batcher too, which reports it as rejected.
type CheckedRow = MaybeText<Result<BufferedRecord, Box<UsageRecord>>>;

fn check_row(buffer: &mut RecordBuffer, written: RecordTexts<'_>) -> Result<CheckedRow, String> {
    let row = written.view_with_text(None).map_err(|refusal| refusal.detail)?;
    Ok(row.map(|view| buffer.add(&view).map_err(|_| Box::new(view.to_record()))))
}

async fn feed(
    client: &Client,
    batcher: &Batcher,
    mut reader: UsageReader,
    is_by_line: bool,
    told: &Mutex<LineEvent>,
    feed: &mut Feed,
) -> Result<(), Error> {
    let (mut buffer, mut feeder) = (RecordBuffer::default(), Feeder::new(client, batcher));
    let mut window: Vec<Row<CheckedRow>> = Vec::with_capacity(WINDOW);
    loop {
        buffer.clear_ids();
        while window.len() < WINDOW && feed.stopped.is_none() {
            match reader.read(|written| check_row(&mut buffer, written)) {
                Some(Ok(row)) => window.push(row),
                Some(Err(error)) => feed.stopped = Some(error),
                None => break,
            }
        }
        if window.is_empty() {
            feed.unpriced = feeder.unpriced.iter().take(UNPRICED_LISTED).map(|own| (**own).clone().into()).collect();
            return Ok(());
        }
        let valid = window.iter().filter_map(|row| row.record.as_ref().ok()?.record.as_ref().ok());
        let mut accounts: Vec<_> = valid.map(|record| record.account.clone()).collect();
        accounts.dedup();
        let since = Instant::now();
        batcher.look_up(&accounts).await?;

        for Row { line, record } in window.drain(..) {
            let refusal = match &record {
                Ok(MaybeText { record: Ok(own), unless_unique: Some(refusal) }) => {
                    Box::pin(client.text_refusal(&buffer.to_record(own), refusal.clone(), since)).await?
                }
                _ => None,
            };
            let unreadable = refusal.as_ref().filter(|own| !lacks_meter(own));
            let record = match unreadable.map_or(record, |own| Err(own.detail.clone())) {
                Ok(row) => row.record,
                Err(why) => {
                    feed.unreadable += 1;
                    told.lock().problems.add(line, UNREADABLE, &why);
                    continue;
                }
            };
            feed.records += 1;
            if !is_by_line {
                told.lock().lines.add(record.as_ref().map_or_else(|own| &*own.id, |own| buffer.id(own)), line);
            }
            match (record, refusal) {
                (Ok(record), Some(refusal)) => {
                    batcher.refuse(is_by_line.then_some(line), buffer.id(&record), refusal)?
                }
                (Ok(record), None) => feeder.push(is_by_line.then_some(line), &buffer, &record).await?,
                (Err(record), _) => batcher.push_record(is_by_line.then_some(line), &record).await?,
            }
        }
    }
}

/// Remembers which lines the producer has, before the first is sent: a push that breaks off goes on with the same file
/// or not at all. A last line without its end is left for the next time.
async fn record_progress(client: &Client, input: &Input, producer: &ProducerId, epoch: u64) -> Result<(), Error> {
    if let Some((lines, digest)) = input.progress(None)?.filter(|(lines, _)| *lines > 0) {
        let file = proto::FileMark { lines, digest: bytes::Bytes::copy_from_slice(&digest) };
        client.open_producer(producer, Some(epoch), Some(file)).await?;
    }
    Ok(())
}

fn report(
    input: &Input,
    sender: &Sender,
    read: &Feed,
    totals: Totals,
    problems: Problems,
    broken: Option<&Error>,
    out: &Out,
) -> Exit {
    problems.tell(out);
    if let Some(error) = &read.stopped {
        out.error(error);
    }
    let Feed { records, unreadable, stopped, unpriced } = read;
    for usage in unpriced {
        out.warn(&format!("unpriced usage: no SKU matches {usage}; add a SKU to the catalogue, or it is not charged"));
    }
    let is_good = problems.count() == 0 && stopped.is_none();
    let is_forgotten = problems.has(&Reason::IdTooOld.code());

    // The totals are printed even if the push stopped early.
    if out.is_json() {
        out.json(&PushReport {
            file: input.name.clone(),
            producer: sender.producer.to_string(),
            known_by: if sender.known_by == KnownBy::Line { "line" } else { "id" },
            epoch: sender.epoch,
            records: *records,
            accepted: totals.accepted,
            late: totals.late,
            duplicate: totals.duplicate,
            refused: totals.refused,
            unreadable: *unreadable,
            problems: problems.into_list(),
            unpriced: unpriced.clone(),
            stopped: broken.or(stopped.as_ref()).map(ToString::to_string),
        });
    } else {
        let row = [*records, totals.accepted, totals.late, totals.duplicate, totals.refused, *unreadable];
        let header = ["records", "accepted", "late", "duplicate", "refused", "unreadable"];
        out.table(&header, &[0, 1, 2, 3, 4, 5], vec![row.iter().map(u64::to_string).collect()]);
    }

    // The last lines tell the user what the totals mean and what to do next.
    if *records > 0 && totals.duplicate == *records {
        out.say(&format!("all {records} records are duplicates that were already counted; nothing changed"));
    }
    if let Some(advice) = advice(sender, read, totals, broken, is_forgotten) {
        out.say(advice);
    }
    if !is_good {
        return Exit::Failed;
    }
    if broken.is_none() {
        out.next("reckoner accounts list   (then 'reckoner bills estimate --customer ACCOUNT --cycle CYCLE')");
    }
    Exit::Ok
}

/// What can be done with the file now so that each record counts once.
fn advice(
    sender: &Sender,
    read: &Feed,
    totals: Totals,
    broken: Option<&Error>,
    is_forgotten: bool,
) -> Option<&'static str> {
    if sender.known_by == KnownBy::Line && sender.epoch.is_none() {
        return Some("nothing was sent; fix the reported lines and push the file again");
    }
    if broken.and_then(Error::reason) == Some(Reason::ProducerKind) {
        return Some("push the file with a different --producer name");
    }
    if broken.is_some() {
        return Some(
            "the push was interrupted; push the same file again without editing it. Records that were already counted \
             are skipped",
        );
    }
    if sender.known_by == KnownBy::Line && totals.refused > 0 {
        return Some(
            "do not edit this file. If the rejected lines are correct, fix the cause with 'reckoner apply' and push \
             the same file again; records that were already counted are skipped. If the lines are wrong, copy only \
             those lines to a new file, correct them, and push the new file without reusing the --producer name",
        );
    }
    if is_forgotten {
        return Some(
            "ID_TOO_OLD: these records are too old for the cluster to check whether they were already counted. If they \
             were not counted, copy them to a separate file and push it once with --by-line",
        );
    }
    read.stopped
        .is_some()
        .then_some("the records before the truncated line were processed; push the file again when it is complete")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_one_id_come_back_in_order_and_are_forgotten() {
        let mut lines = Lines::default();
        for (id, line) in [("a", 1), ("b", 2), ("a", 3), ("a", 4)] {
            lines.add(id, line);
        }
        let taken: Vec<_> = ["a", "a", "b", "a", "a"].map(|id| lines.take(id)).to_vec();
        assert_eq!(taken, [Some(1), Some(3), Some(2), Some(4), None]);
        assert!(lines.first.is_empty() && lines.more.is_empty());
    }
}
