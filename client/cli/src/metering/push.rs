//! `usage push`: checks a file and its mapping, and then sends its records. They are identified by their ids, by their
//! lines if they have no ids, or by their series and period with `--restate`.

use std::time::Duration;

use reckoner_files::input::{Input, OpenInput};
use reckoner_files::rows::options::ReadOptions;
pub use reckoner_files::usage::PRODUCER;
use reckoner_files::usage::UsageReader;
use reckoner_intake::calendars::Calendars;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_shard::base::id::ProducerId;

use super::checked_records::CheckedRecords;
use super::file_marks::{FileLines, OpenProducer, content_producer, mapping_key};
use super::problems::{LINE_CHANGED, PROBLEMS_LISTED, Problems};
use super::push_arguments::PushArguments;
use super::push_report::PushOutcome;
use super::sending::FileSender;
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

    let lines = FileLines { input: &input, has_unterminated_record: survey.has_unterminated_record };
    let producer = match (inherited.as_ref().or(arguments.producer.as_ref()), survey.known_by) {
        (Some(name), _) => name.clone(),
        (None, KnownBy::Line) => lines.producer()?,
        (None, KnownBy::Id | KnownBy::Period) => producer_named(PRODUCER)?,
    };
    let give_up_after = Duration::from_secs(globals.timeout);
    let settings = BatchSettings { give_up_after, age_max: BATCH_AGE_MAX, ..BatchSettings::default() };
    let mut outcome = PushOutcome::new(producer, survey.known_by);

    // The good lines of a file without ids would count again in the repaired file. A named file may still be growing.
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
        KnownBy::Id => sender.send(push.reader(&options)?, (outcome.producer.clone(), None), &mut outcome).await,
        KnownBy::Period => {
            let producer =
                OpenProducer::of_totals(&client, outcome.producer.clone(), &options, push.reader(&options)?).await?;
            let records = push.checked_records()?;
            restate::send(&client, producer, (records, is_archived), arguments.as_of, settings, &mut outcome).await
        }
        KnownBy::Line if arguments.producer.is_none() && !input.files().is_empty() => {
            let passes = push.open_file_producers(&lines, &mut outcome).await?;
            push.send_files(&mut sender, passes, &mut outcome).await
        }
        KnownBy::Line => {
            push.explain_lines(inherited.is_some());
            let passes = push.open_producers(&lines, outcome.producer.clone(), &mut outcome).await?;
            push.send_lines(&mut sender, passes, &mut outcome).await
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

    /// Opens the producers of each file of a folder, so that a file counts once however the folder grows.
    async fn open_file_producers(
        &self,
        lines: &FileLines<'_>,
        outcome: &mut PushOutcome,
    ) -> Result<Vec<Vec<Pass>>, Error> {
        self.out.say(
            "duplicates are detected by the content of each file, so you can add files to the folder and push it again. \
             If files are rewritten with other rows, all their records are counted again; for such an export, use \
             --restate",
        );
        let mut passes = Vec::new();
        for file in self.input.files() {
            outcome.producer = content_producer(file.digest)?;
            passes.push(self.open_producers(lines, outcome.producer.clone(), outcome).await?);
        }
        Ok(passes)
    }

    async fn send_files(
        &self,
        sender: &mut FileSender<'_>,
        passes: Vec<Vec<Pass>>,
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        for (file, passes) in self.input.files().iter().zip(passes).filter(|(file, _)| file.rows > 0) {
            outcome.problems.lines_before = file.rows_before;
            Push { input: &self.input.rows_of(file)?, ..*self }.send_lines(sender, passes, outcome).await?;
        }
        Ok(())
    }

    /// One producer for each pass over the file. A line number identifies only one record of a producer, so each
    /// `--quantity` has a producer of its own.
    async fn open_producers(
        &self,
        lines: &FileLines<'_>,
        name: ProducerId,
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
                false => lines.open_unnamed(self.client, name, key, is_bound).await?,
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

    async fn send_lines(
        &self,
        sender: &mut FileSender<'_>,
        passes: Vec<Pass>,
        outcome: &mut PushOutcome,
    ) -> Result<(), Error> {
        for (producer, options) in passes {
            producer.store_mark(self.client).await?;
            if let Some(options) = options {
                sender.send(self.reader(&options)?, (producer.name, Some(producer.epoch)), outcome).await?;
            }
        }
        Ok(())
    }
}
