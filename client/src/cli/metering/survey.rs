//! Reads a usage file once before anything is sent. It finds out whether the records have ids and, if they are
//! identified by line number, whether all lines are valid. Its memory does not grow with the file.

use super::problems::{PROBLEMS_LISTED, Problems, UNREADABLE};
use super::push_arguments::PushArguments;
use crate::error::Error;
use crate::files::input::Input;
use crate::files::usage::UsageReader;
use crate::files::written::RecordTexts;

/// Lines without an id that are named; more are counted.
const LINES_NAMED: usize = 5;

/// How the records of a file are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownBy {
    Id,
    Line,
}

/// What a pass over a file found.
#[derive(Debug)]
pub struct Survey {
    pub known_by: KnownBy,
    pub records: u64,
    /// Lines that have to be repaired before the first is sent: a repaired file is a new one, which would count again
    /// as a whole. Empty where records are known by their ids.
    pub problems: Problems,
    /// Why the file could not be read to its end, in the same case.
    pub stopped: Option<Error>,
}

enum Line {
    WithId,
    /// With the reason and detail of its problem, if it has one.
    WithoutId(Option<(String, String)>),
}

/// Looks through a file. An error where only some of its records have ids.
pub fn survey(input: &Input, arguments: &PushArguments) -> Result<Survey, Error> {
    let mut reader = UsageReader::new(input, arguments.format, arguments.mapping())?;
    let (mut with, mut without, mut named) = (0_u64, 0_u64, Vec::new());
    let (mut problems, mut stopped) = (Problems::new(PROBLEMS_LISTED), None);

    while let Some(row) = reader.read(|written| Ok(Line::new(written, arguments.by_line))) {
        let row = match row {
            Ok(row) => row,
            Err(error) => {
                stopped = Some(error);
                break;
            }
        };
        match row.record {
            Ok(Line::WithId) => with += 1,
            Ok(Line::WithoutId(problem)) => {
                without += 1;
                if named.len() < LINES_NAMED {
                    named.push(row.line.to_string());
                }
                if let Some((reason, detail)) = problem {
                    problems.add(row.line, &reason, &detail);
                }
            }
            Err(why) => problems.add(row.line, UNREADABLE, &why),
        }
    }

    let records = with + without;
    match (with, without) {
        (0, 0) if arguments.by_line => {}
        // Problems are told when the file is sent: the good lines count once, also in the repaired file.
        (_, 0) => return Ok(Survey { known_by: KnownBy::Id, records, problems: Problems::new(0), stopped: None }),
        (0, _) => {}
        _ => {
            let more = if without > named.len() as u64 { ", ..." } else { "" };
            return Err(Error::invalid(format!(
                "{}: {without} of {records} records have no ID (line {}{more}); give every record an ID, or \
                 deduplicate by line number with --by-line; nothing was sent",
                input.name,
                named.join(", ")
            )));
        }
    }
    Ok(Survey { known_by: KnownBy::Line, records, problems, stopped })
}

impl Line {
    fn new(written: RecordTexts<'_>, by_line: bool) -> Line {
        if !by_line && !written.id.is_empty() {
            return Line::WithId;
        }
        Line::WithoutId(match written.view() {
            Ok(view) => view.check().err().map(|refusal| (refusal.reason.code(), refusal.detail)),
            Err(why) => Some((UNREADABLE.to_owned(), why)),
        })
    }
}
