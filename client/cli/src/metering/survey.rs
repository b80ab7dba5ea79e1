//! Reads a usage file once before anything is sent. It finds out whether the records have ids and, if they have
//! none, whether all lines are valid. Its memory does not grow with the file.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::usage::UsageReader;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::record_text::RecordTexts;
use reckoner_sdk::text_value::MaybeText;
use tokio::time::Instant;

use super::problems::{PROBLEMS_LISTED, Problems, UNREADABLE};
use super::push_arguments::PushArguments;

/// Lines without an id that are named; more are counted.
const LINES_NAMED: usize = 5;

/// How the records of a file are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownBy {
    Id,
    /// By ids that are derived from the records' fields.
    Content,
    Line,
    /// By series and period, as restated totals.
    Period,
}

/// What a pass over a file found.
#[derive(Debug)]
pub struct Survey {
    pub known_by: KnownBy,
    pub records: u64,
    /// Lines that have to be repaired before the first is sent, because a repair can change what identifies the other
    /// lines. Empty where records are known by their ids.
    pub problems: Problems,
    /// Why the file could not be read to its end, in the same case.
    pub stopped: Option<Error>,
    /// Reading stopped at a last line that may still be being written.
    pub is_cut_off: bool,
    pub has_unterminated_record: bool,
    /// Notes on the skipped parts of the file.
    pub notes: Vec<String>,
}

enum Line {
    WithId,
    /// With the reason and detail of its problem, if it has one.
    WithoutId(Option<(String, String)>),
    /// Without an id and with a text as its quantity. Any meter but a `unique` one gives this rejection.
    WithText(Box<UsageRecord>, Refusal),
}

/// Looks through a file. An error if only some of its records have ids, or if the mapping does not fit it.
pub async fn survey(
    client: &Client,
    mut reader: UsageReader,
    file: &str,
    arguments: &PushArguments,
) -> Result<Survey, Error> {
    let (mut with, mut without, mut named) = (0_u64, 0_u64, Vec::new());
    let (mut problems, mut stopped, since) = (Problems::new(PROBLEMS_LISTED), None, Instant::now());

    while let Some(row) =
        reader.read(|written| Ok(if arguments.restate { Line::WithId } else { Line::new(written, arguments.by_line) }))
    {
        let row = match row {
            Ok(row) => row,
            Err(error) => {
                stopped = Some(error);
                break;
            }
        };
        let problem = match row.record {
            Ok(Line::WithId) => {
                // A read error is reported when the records are sent.
                with += 1 + reader.skip_rows_with_ids().unwrap_or(0);
                continue;
            }
            Err(why) => {
                problems.add(row.line, UNREADABLE, &why);
                continue;
            }
            Ok(Line::WithoutId(problem)) => problem,
            Ok(Line::WithText(record, refusal)) => client
                .text_refusal(&record, refusal, since)
                .await?
                .map(|own| (if lacks_meter(&own) { own.reason.code() } else { UNREADABLE.to_owned() }, own.detail)),
        };
        without += 1;
        if named.len() < LINES_NAMED {
            named.push(row.line.to_string());
        }
        if let Some((reason, detail)) = problem {
            problems.add(row.line, &reason, &detail);
        }
    }

    reader.check_mapping()?;

    let records = with + without;
    let known_by = match (with, without) {
        _ if arguments.restate => KnownBy::Period,
        (0, 0) if arguments.by_line => KnownBy::Line,
        (_, 0) => KnownBy::Id,
        (0, _) => KnownBy::Line,
        _ => {
            let more = if without > named.len() as u64 { ", ..." } else { "" };
            return Err(Error::invalid(format!(
                "{}: {without} of {records} records have no ID (line {}{more}); give every record an ID, or \
                 deduplicate by line number with --by-line; nothing was sent",
                file,
                named.join(", ")
            )));
        }
    };
    // Other files report their problems when they are read again.
    if known_by != KnownBy::Line {
        (problems, stopped) = (Problems::new(0), None);
    }
    let (is_cut_off, has_unterminated_record) = (reader.is_cut_off(), reader.has_unterminated_record());
    Ok(Survey { known_by, records, problems, stopped, is_cut_off, has_unterminated_record, notes: reader.notes() })
}

/// Whether a text was rejected because its meter was not found. The line itself may be valid.
pub(super) fn lacks_meter(refusal: &Refusal) -> bool {
    matches!(refusal.reason, Reason::UnknownAccount | Reason::UnknownMeter)
}

impl Line {
    fn new(written: RecordTexts<'_>, by_line: bool) -> Line {
        if !by_line && !written.id.is_empty() {
            return Line::WithId;
        }
        let MaybeText { record, unless_unique, .. } = match written.view_with_text(None) {
            Ok(row) => row,
            Err(refusal) => return Line::WithoutId(Some((UNREADABLE.to_owned(), refusal.detail))),
        };
        match (record.check(), unless_unique) {
            (Ok(()), Some(refusal)) => Line::WithText(Box::new(record.to_record()), refusal),
            (checked, _) => Line::WithoutId(checked.err().map(|refusal| (refusal.reason.code(), refusal.detail))),
        }
    }
}
