//! Streams one customer's rows in position order, reading only footers and the row groups that can match.
//!
//! Positions rise through the files that one shard wrote for one cycle. A scan merges these *runs* of files, and holds
//! a few row groups of each in memory.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::ops::{ControlFlow, Range};

use futures::future::try_join_all;
use parquet::file::metadata::RowGroupMetaData;
use reckoner_core::base::id::Slot;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_sdk::error::Error;

use super::name::FileName;
use super::read::{ColumnValues, FilePart, GroupRows, Row, bounds, may_hold, time_of};
use super::schema::Column;
use super::store::Archive;

/// The footers or row groups of one run that are read at once.
const READS_MAX: usize = 16;

/// The rows that a scan visits.
#[derive(Clone, Debug)]
pub struct Selection {
    pub customer: String,
    pub slot: Slot,
    pub cycles: Vec<CycleId>,
    /// Bounds of the rows' `start`.
    pub starts: Range<Timestamp>,
    pub cursor: Cursor,
}

impl Selection {
    /// All rows of a customer in these cycles.
    pub fn new(customer: &str, slot: Slot, cycles: Vec<CycleId>) -> Selection {
        let starts = Timestamp(i64::MIN)..Timestamp(i64::MAX);
        Selection { customer: customer.to_owned(), slot, cycles, starts, cursor: Cursor::default() }
    }

    fn may_match(&self, group: &RowGroupMetaData) -> bool {
        let (earliest, latest) = bounds(group, Column::Start);
        may_hold(group, &self.customer)
            && time_of(earliest) < self.starts.end
            && time_of(latest) >= self.starts.start
            && bounds(group, Column::Position).1 as u64 >= self.cursor.position
    }
}

/// Where a scan continues. Its text is safe in a URL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The lowest position to visit.
    position: u64,
    /// For each run, the first file that can have such rows. It saves reading the footers of earlier files.
    files: BTreeMap<u32, u64>,
}

impl Cursor {
    pub fn parse(text: &str) -> Option<Cursor> {
        let mut parts = text.split('.');
        let file = |part: &str| {
            let (run, number) = part.split_once('-')?;
            Some((u32::from_str_radix(run, 16).ok()?, number.parse().ok()?))
        };
        Some(Cursor { position: parts.next()?.parse().ok()?, files: parts.map(file).collect::<Option<_>>()? })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.position)?;
        self.files.iter().try_for_each(|(run, number)| write!(f, ".{run:x}-{number}"))
    }
}

/// Call [`Scan::fetch`] and [`Scan::visit`] in turn until the first returns false.
pub struct Scan {
    archive: Archive,
    selection: Selection,
    runs: Vec<Run>,
    bytes_stored: u64,
}

/// A row group that can have selected rows.
struct Group {
    file: FileName,
    e_tag: Option<String>,
    metadata: RowGroupMetaData,
}

/// Each queue is filled from the one above it.
struct Run {
    key: u32,
    files: VecDeque<FileName>,
    groups: VecDeque<Group>,
    parts: VecDeque<(Group, FilePart)>,
    /// The customer's rows in one group of `file`, which are visited from `next` on.
    rows: GroupRows,
    file: FileName,
    next: usize,
    bytes_read: u64,
}

impl Archive {
    /// Lists the files that can have selected rows.
    pub async fn scan(&self, selection: Selection) -> Result<Scan, Error> {
        let files = try_join_all(selection.cycles.iter().map(|cycle| self.list(*cycle))).await?.concat();
        let names: Vec<_> =
            files.iter().map(|(name, _)| *name).filter(|name| name.slots.contains(selection.slot)).collect();
        let runs = names.chunk_by(|one, next| run_of(one) == run_of(next));
        let runs = runs.map(|files| Run::new(files, &selection.cursor)).collect();
        Ok(Scan { archive: self.clone(), selection, runs, bytes_stored: files.iter().map(|(_, bytes)| bytes).sum() })
    }
}

fn run_of(name: &FileName) -> (CycleId, u128, u32) {
    (name.cycle, name.cluster, name.shard.0)
}

impl Scan {
    /// Reads the next row groups from the store. Returns false if every row has been visited.
    pub async fn fetch(&mut self) -> Result<bool, Error> {
        try_join_all(self.runs.iter_mut().map(|run| run.fetch(&self.archive, &self.selection))).await?;
        Ok(self.runs.iter().any(|run| run.position().is_some() || !run.parts.is_empty()))
    }

    /// Decodes and visits rows until more must be fetched, or until `visit` breaks. The row at which it breaks is the
    /// first of the next call.
    ///
    /// # Errors
    /// A file is damaged.
    pub fn visit(&mut self, mut visit: impl FnMut(&Row<'_>) -> ControlFlow<()>) -> Result<ControlFlow<()>, Error> {
        loop {
            for run in &mut self.runs {
                run.decode(&self.archive, &self.selection.customer)?;
                if run.position().is_none() && !(run.groups.is_empty() && run.files.is_empty()) {
                    return Ok(ControlFlow::Continue(()));
                }
            }
            let unfinished = self.runs.iter_mut().filter(|run| run.position().is_some());
            let Some(run) = unfinished.min_by_key(|run| run.position()) else { return Ok(ControlFlow::Continue(())) };
            let (row, cursor) = (run.rows.row(run.file.cycle, run.next), &mut self.selection.cursor);
            if row.position >= cursor.position {
                if self.selection.starts.contains(&row.start) && visit(&row).is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                cursor.position = row.position + 1;
            }
            run.next += 1;
        }
    }

    /// A scan from this cursor visits the rows that this one has not.
    pub fn cursor(&self) -> Cursor {
        let files = self.runs.iter().map(|run| (run.key, run.file.number)).collect();
        Cursor { position: self.selection.cursor.position, files }
    }

    pub fn bytes_read(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes_read).sum()
    }

    /// The size of all files of the selected cycles.
    pub fn bytes_stored(&self) -> u64 {
        self.bytes_stored
    }
}

impl Run {
    fn new(files: &[FileName], cursor: &Cursor) -> Run {
        let (cycle, cluster, shard) = run_of(&files[0]);
        let hash = blake3::hash(format!("{cycle}-{cluster}-{shard}").as_bytes());
        let key = u32::from_le_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"));
        let number = cursor.files.get(&key).copied().unwrap_or_default();
        Run {
            key,
            files: files.iter().copied().filter(|file| file.number >= number).collect(),
            groups: VecDeque::new(),
            parts: VecDeque::new(),
            rows: GroupRows::default(),
            file: FileName { number, ..files[0] },
            next: 0,
            bytes_read: 0,
        }
    }

    /// The position of the next decoded row.
    fn position(&self) -> Option<u64> {
        (self.next < self.rows.len()).then(|| self.rows.position(self.next))
    }

    async fn fetch(&mut self, archive: &Archive, selection: &Selection) -> Result<(), Error> {
        if !self.parts.is_empty() {
            return Ok(());
        }
        while self.groups.is_empty() && !self.files.is_empty() {
            let files: Vec<_> = self.files.drain(..READS_MAX.min(self.files.len())).collect();
            let footers = try_join_all(files.iter().map(|file| archive.footer(file))).await?;
            for (file, footer) in files.into_iter().zip(footers) {
                self.bytes_read += footer.bytes_read;
                let matching = footer.metadata.row_groups().iter().filter(|group| selection.may_match(group));
                self.groups.extend(matching.map(|group| Group {
                    file,
                    e_tag: footer.e_tag.clone(),
                    metadata: group.clone(),
                }));
            }
        }
        let groups: Vec<_> = self.groups.drain(..READS_MAX.min(self.groups.len())).collect();
        let parts =
            try_join_all(groups.iter().map(|group| archive.part(&group.file, &group.e_tag, group.range()))).await?;
        self.bytes_read += parts.iter().map(|part| part.bytes.len() as u64).sum::<u64>();
        self.parts.extend(groups.into_iter().zip(parts));
        Ok(())
    }

    /// Decodes fetched groups until there is a row to visit.
    fn decode(&mut self, archive: &Archive, customer: &str) -> Result<(), Error> {
        while self.position().is_none()
            && let Some((Group { file, metadata, .. }, part)) = self.parts.pop_front()
        {
            let rows = ColumnValues::customers(&part, &metadata)
                .and_then(|customers| GroupRows::read(&part, &metadata, customers.rows_of(customer)));
            (self.rows, self.file, self.next) = (rows.map_err(|error| archive.damaged(&file, &error))?, file, 0);
        }
        Ok(())
    }
}

impl Group {
    /// The bytes of its columns, which are adjacent.
    fn range(&self) -> Range<u64> {
        let start = self.metadata.column(0).byte_range().0;
        let (last, length) = self.metadata.column(Column::Properties as usize).byte_range();
        start..last + length
    }
}
