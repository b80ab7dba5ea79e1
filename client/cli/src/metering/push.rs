//! `usage push`: checks a file and its mapping, and then sends its records. They are identified by their ids, by their
//! content or their lines if they have no ids, or by their series and period with `--restate`.

use std::ops::RangeInclusive;
use std::time::Duration;

use hashbrown::HashSet;
use reckoner_core::base::id::ProducerId;
use reckoner_core::usage::ids::producer_hash;
use reckoner_files::input::{FolderFile, Input, OpenInput};
use reckoner_files::rows::options::ReadOptions;
pub use reckoner_files::usage::PRODUCER;
use reckoner_files::usage::UsageReader;
use reckoner_intake::calendars::Calendars;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;

use super::checked_records::CheckedRecords;
use super::file_marks::{FileLines, OpenProducer, content_producer, mapping_key};
use super::problems::{LINE_CHANGED, PROBLEMS_LISTED, Problems};
use super::push_arguments::PushArguments;
use super::push_report::PushOutcome;
use super::row_ids::{FileRows, ROWS_PRODUCER};
use super::sending::{FileSender, Identity};
use super::survey::{KnownBy, Survey, survey as survey_file};
use super::{dry_run, restate};
use crate::convert::producers::{DONE_MARKER, MARKER, file_marker};
use crate::output::Out;
use crate::{Exit, Globals};

/// The latency of single rows does not matter for a file, so its batches may take this long to fill.
const BATCH_AGE_MAX: Duration = Duration::from_millis(250);
/// Rows that are compared with the catalogue before a mapping is used.
const ROWS_SAMPLED: usize = 100;
/// Lines with problems whose place in a folder is named.
const LINES_LOCATED: usize = 10;

/// A producer, and the options of its pass over a file unless it only keeps a mark.
type Pass = (OpenProducer, Option<ReadOptions>);

/// A file, or a file of a folder, under the producers that are named after its bytes.
struct Part<'p> {
    file: Option<&'p FolderFile>,
    passes: Vec<Pass>,
    /// The last of its lines that are identified by number; 0 if none is.
    last_numbered: u64,
}

impl Part<'_> {
    /// The lines of the whole input that are identified by number. Line 1 of a folder's file is its header.
    fn numbered_lines(&self) -> RangeInclusive<u64> {
        self.file.map_or(1..=self.last_numbered, |file| file.rows_before + 2..=file.rows_before + file.rows + 1)
    }
}

/// One run of the command.
struct Push<'p> {
    client: &'p Client,
    input: &'p Input,
    arguments: &'p PushArguments,
    options: &'p ReadOptions,
    out: &'p Out,
}

/// Pushes a file and waits for all verdicts. Exit 1 where a line was not accepted or the file is cut off.
pub async fn push(arguments: &PushArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    // A missing cluster is reported before the command waits for a stream.
    let (opened, mut options) = (OpenInput::new(&arguments.file)?, arguments.read_options());
    let client = globals.connect().await?;
    options.table.is_archived = client.keeps_properties().await?;
    let input = opened.read_table(&options.table)?;
    input.notes.iter().for_each(|note| out.warn(note));
    let mut push = Push { client: &client, input: &input, arguments, options: &options, out };

    let mut survey = survey_file(&client, push.reader(&options)?, &input.name, arguments).await?;
    let inherited = push.inherited_producer(survey.known_by).await?;
    let by_line = PushArguments { by_line: true, ..arguments.clone() };
    if inherited.is_some() && survey.known_by == KnownBy::Id {
        push.arguments = &by_line;
        survey = survey_file(&client, push.reader(&options)?, &input.name, &by_line).await?;
    }
    survey.notes.iter().for_each(|note| out.say(note));
    push.check_ignored_columns().await?;
    if arguments.dry_run {
        return dry_run::run(&input.name, push.checked_records()?, arguments.restate, out).await;
    }

    let is_numbered = arguments.by_line || arguments.producer.is_some() || inherited.is_some();
    if survey.known_by == KnownBy::Line && !is_numbered && client.has_producer_history().await? {
        survey.known_by = KnownBy::Content;
    }
    let lines = FileLines { input: &input, has_unterminated_record: survey.has_unterminated_record };
    let producer = match (inherited.as_ref().or(arguments.producer.as_ref()), survey.known_by) {
        (Some(name), _) => name.clone(),
        (None, KnownBy::Line) => lines.producer()?,
        (None, KnownBy::Content) => producer_named(ROWS_PRODUCER)?,
        (None, KnownBy::Id | KnownBy::Period) => producer_named(PRODUCER)?,
    };
    let give_up_after = Duration::from_secs(globals.timeout);
    let settings = BatchSettings { give_up_after, age_max: BATCH_AGE_MAX, ..BatchSettings::default() };
    let mut outcome = PushOutcome::new(producer, survey.known_by);

    // A file without ids is sent only as a whole, unless it is named and may still be growing.
    let Survey { known_by, records, problems, stopped, is_cut_off, .. } = survey;
    if problems.count() > 0 || (stopped.is_some() && !(is_cut_off && arguments.producer.is_some())) {
        outcome.records = records.saturating_sub(problems.count());
        outcome.withhold(problems, stopped);
        push.locate(&outcome.problems);
        return Ok(outcome.report(&input.name, None, out));
    }

    let bar = out.progress(records, "records");
    let (calendars, is_archived) = (Calendars::default(), options.table.is_archived);
    let mut sender = FileSender { client: &client, settings: settings.clone(), bar, calendars, is_archived };
    let sent = match known_by {
        KnownBy::Id => {
            sender.send(push.reader(&options)?, (outcome.producer.clone(), Identity::OwnIds), &mut outcome).await
        }
        KnownBy::Period => {
            let producer =
                OpenProducer::of_totals(&client, outcome.producer.clone(), &options, push.reader(&options)?).await?;
            let records = push.checked_records()?;
            restate::send(&client, producer, (records, is_archived), arguments, settings, &mut outcome).await
        }
        KnownBy::Content => push.send_by_content(&mut sender, &lines, &mut outcome).await,
        KnownBy::Line => {
            push.explain_lines(inherited.is_some());
            let parts = push.open_parts(&lines, (outcome.producer.clone(), &|_| true), &mut outcome).await?;
            push.send_parts(&mut sender, parts, &mut outcome).await
        }
    };
    sender.bar.finish_and_clear();
    push.locate(&outcome.problems);
    let exit = outcome.report(&input.name, sent.as_ref().err(), out);
    sent.map(|()| exit)
}

fn producer_named(name: &str) -> Result<ProducerId, Error> {
    ProducerId::new(name).map_err(|bad| Error::invalid(bad.to_string()))
}

impl<'p> Push<'p> {
    fn reader(&self, options: &ReadOptions) -> Result<UsageReader, Error> {
        let reader = UsageReader::with_options(self.input, self.arguments.format, options)?;
        Ok(if self.arguments.by_line || self.arguments.restate { reader } else { reader.deduplicated_by_id() })
    }

    /// Says in which files of a folder the lines with problems are. Line 1 is the header.
    fn locate(&self, problems: &Problems) {
        for line in problems.first_lines().into_iter().take(LINES_LOCATED) {
            if let Some(file) = self.input.files().iter().find(|file| line <= file.rows_before + file.rows + 1) {
                self.out.say(&format!("line {line} is row {} of {}", line - 1 - file.rows_before, file.name));
            }
        }
    }

    fn checked_records(&self) -> Result<CheckedRecords<'p>, Error> {
        Ok(CheckedRecords::new(self.client, self.reader(self.options)?, Problems::new(PROBLEMS_LISTED)))
    }

    /// Release `db8d293` identified the records of every file by line, even if they had ids. Returns the producer under
    /// which it counted this file, if the cluster was converted from that release.
    async fn inherited_producer(&self, known_by: KnownBy) -> Result<Option<ProducerId>, Error> {
        if !self.client.is_inherited(MARKER).await? {
            return Ok(None);
        }
        if !self.client.is_inherited(DONE_MARKER).await? {
            return Err(Error::invalid(
                "the cluster is only partly converted, so usage could count twice; finish 'reckoner convert' first",
            ));
        }
        if known_by == KnownBy::Period {
            return Ok(None);
        }
        let by_content = || FileLines { input: self.input, has_unterminated_record: false }.producer();
        let name = self.arguments.producer.clone().map_or_else(by_content, Ok)?;
        Ok(self.client.is_inherited(&file_marker(name.as_str())).await?.then_some(name))
    }

    /// Stops at an ignored column that a meter needs. With `--column` it only warns, as other columns are expected.
    async fn check_ignored_columns(&self) -> Result<(), Error> {
        let mut records = self.checked_records()?;
        let ignored = records.reader.left_out().to_vec();
        if ignored.is_empty() {
            return Ok(());
        }
        let mut sample = records.next(ROWS_SAMPLED).await?.unwrap_or_default();
        sample.dedup_by_key(|(_, record, _)| record.account.clone());
        for (_, record, _) in sample {
            match self.client.forgotten_attribute(&ignored, (&record.account, record.start), &|_| true).await? {
                Some(why) if self.options.columns.is_empty() => {
                    return Err(Error::invalid(format!("{}: {why}; nothing was sent", self.input.name)));
                }
                Some(why) => {
                    self.out.warn(&why);
                    break;
                }
                None => (),
            }
        }
        Ok(())
    }

    /// Whether any of the first records has a customer and a meter. If none has, the mapping is likely to be corrected.
    async fn is_countable(&self, options: &ReadOptions) -> Result<bool, Error> {
        let mut records = CheckedRecords::new(self.client, self.reader(options)?, Problems::new(0));
        for (_, record, _) in records.next(ROWS_SAMPLED).await?.unwrap_or_default() {
            if records.assign(&record).await?.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn explain_lines(&self, is_inherited: bool) {
        let why = if self.arguments.by_line || is_inherited { "" } else { "the records have no IDs, so " };
        self.out.say(&match &self.arguments.producer {
            Some(name) => format!(
                "{why}duplicates are detected by line number; you can append lines to this file and push it again as \
                 producer {name}, but do not edit its existing lines"
            ),
            None => format!(
                "{why}duplicates are detected by line number within this exact file. If you edit the file and push it \
                 again, all its records are counted again; for a file that you only append to, use --producer NAME, \
                 and for an export that you download again, use --restate"
            ),
        });
    }

    /// Lines that were pushed by number, as release 0.3.0 pushed all, keep their numbers. The others get derived ids.
    async fn send_by_content(
        &self,
        sender: &mut FileSender<'_>,
        lines: &FileLines<'_>,
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        let numbered: HashSet<u64> = self.client.file_producers().await?.into_iter().collect();
        let is_numbered = |name: &ProducerId| {
            let mut passes = self.options.quantities.iter().map(|quantity| format!("{name}/{}", quantity.usage_type));
            numbered.contains(&producer_hash(name.as_str()))
                || passes.any(|name| numbered.contains(&producer_hash(&name)))
        };
        let (whole, producer) = (lines.producer()?, outcome.producer.clone());
        let mut parts = self.open_parts(lines, (whole.clone(), &is_numbered), outcome).await?;
        let may_have_grown = !numbered.is_empty() && self.input.files().is_empty() && !is_numbered(&whole);
        if may_have_grown && let Some((name, last_numbered)) = lines.pushed_beginning(&is_numbered)? {
            parts.push(Part {
                file: None,
                passes: self.open_producers(lines, (name, true), outcome).await?,
                last_numbered,
            });
        }
        (outcome.producer, outcome.epoch) = (producer.clone(), None);

        let numbered_parts = Vec::from_iter(parts.iter().filter(|part| part.last_numbered > 0));
        let ranges = Vec::from_iter(numbered_parts.iter().map(|part| part.numbered_lines()));
        let has_id = |line| {
            let range = ranges.get(ranges.partition_point(|range| *range.end() < line));
            range.is_none_or(|range| !range.contains(&line))
        };
        let mut records = self.checked_records()?;
        let mut rows = FileRows::read(&mut records, producer.clone(), &has_id).await?;
        if records.problems.count() > 0 || records.stopped.is_some() {
            outcome.withhold(records.problems, records.stopped);
            return Ok(());
        }
        rows.line_producers = numbered_parts.iter().map(|part| part.passes[0].0.name.clone()).collect();
        let source = blake3::keyed_hash(&mapping_key(self.options).unwrap_or_default(), whole.as_str().as_bytes());
        let counted = rows.check(&self.input.name, source, self.arguments.partial).await?;

        self.send_parts(sender, parts, outcome).await?;
        sender.send(self.reader(self.options)?, (producer, Identity::DerivedIds(&rows.ids)), outcome).await?;
        rows.store_marks(source, counted, outcome.problems.count() > 0).await
    }

    /// Opens the producers of the input, which is called `whole`. Each file of an unnamed folder has its own, so that
    /// it is recognised however the folder grows.
    async fn open_parts(
        &self,
        lines: &FileLines<'_>,
        (whole, is_numbered): (ProducerId, &(dyn Fn(&ProducerId) -> bool + Sync)),
        outcome: &mut PushOutcome,
    ) -> Result<Vec<Part<'p>>, Error> {
        let mut files = vec![(None, whole)];
        if self.arguments.producer.is_none() && !self.input.files().is_empty() {
            files.clear();
            for file in self.input.files().iter().filter(|file| file.rows > 0) {
                files.push((Some(file), content_producer(file.digest)?));
            }
        }
        let mut parts = Vec::new();
        for (file, name) in files {
            let last_numbered = if is_numbered(&name) { u64::MAX } else { 0 };
            outcome.producer = name.clone();
            parts.push(Part {
                file,
                passes: self.open_producers(lines, (name, last_numbered > 0), outcome).await?,
                last_numbered,
            });
        }
        Ok(parts)
    }

    /// Stores the marks of all parts, and sends the lines that are identified by number.
    async fn send_parts(
        &self,
        sender: &mut FileSender<'_>,
        parts: Vec<Part<'_>>,
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        for Part { file, passes, last_numbered: last } in parts {
            let rows = file.filter(|_| last > 0).map(|file| self.input.rows_of(file)).transpose()?;
            let push = Push { input: rows.as_ref().unwrap_or(self.input), ..*self };
            outcome.problems.lines_before = file.map_or(0, |file| file.rows_before);
            for (producer, options) in passes {
                producer.store_mark(self.client).await?;
                if let Some(options) = options.filter(|_| last > 0) {
                    let identity = Identity::Lines { epoch: producer.epoch, last };
                    sender.send(push.reader(&options)?, (producer.name, identity), outcome).await?;
                }
            }
        }
        outcome.problems.lines_before = 0;
        Ok(())
    }

    /// One producer for each pass over the file. A line number identifies only one record of a producer, so each
    /// `--quantity` has a producer of its own.
    async fn open_producers(
        &self,
        lines: &FileLines<'_>,
        (name, by_line): (ProducerId, bool),
        outcome: &mut PushOutcome,
    ) -> Result<Vec<Pass>, Error> {
        // The main producer is marked too, so that the file is not counted both with and without `--quantity`.
        let mut passes = match self.options.quantities.is_empty() {
            true => vec![(name.clone(), mapping_key(self.options), Some(self.options.clone()))],
            false => vec![(name.clone(), Some(blake3::hash(b"quantities").into()), None)],
        };
        for quantity in &self.options.quantities {
            let mut options = self.options.clone();
            options.quantities = vec![quantity.clone()];
            passes.push((
                producer_named(&format!("{name}/{}", quantity.usage_type))?,
                mapping_key(&options),
                Some(options),
            ));
        }

        let mut opened = Vec::new();
        for (name, key, options) in passes {
            let is_bound = self.is_countable(options.as_ref().unwrap_or(self.options)).await?;
            let producer = match self.arguments.producer.is_some() {
                true => lines.open_named(self.client, name, key, is_bound).await?,
                false => lines.open_unnamed(self.client, name, key, (is_bound, by_line)).await?,
            };
            opened.push((producer, options));
        }
        let main = &opened[0].0;
        outcome.epoch = Some(main.epoch);
        if let Some((line, text)) = &main.grown {
            let end = &text[text.floor_char_boundary(text.len().saturating_sub(60))..];
            let detail = format!(
                "the line ended with '{end}' when it was pushed, and has grown since; if it was counted then, it is not \
                 counted again, so send the difference in a separate file"
            );
            outcome.problems.add(*line, LINE_CHANGED, &detail);
        }
        Ok(opened)
    }
}
