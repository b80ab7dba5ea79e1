//! Converts a Parquet file, or all files of a folder, to one CSV table. Columns are matched by name.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use parquet::file::metadata::{ParquetMetaData, ParquetMetaDataReader};
use parquet::record::Field;

use super::columns::{Column, columns_of, values_of};
use super::pages::{DAMAGED, for_each_row};
use super::{folder, properties, writer_schema};
use crate::table::cells::{CONFLICT, PROPERTIES, Tag};
use crate::table::csv_spool::{Cell, CsvSpool, format_line};
use crate::table::options::TableOptions;
use crate::table::source::Source;
use crate::table::spool::{COLUMNS_MAX, Spool};

/// A map with more keys in a table stays one column, which cannot be read.
const MAP_KEYS_MAX: usize = 256;
/// The same for a longer key, so that the header stays short.
const KEY_BYTES_MAX: usize = 256;

/// The rows of a folder's table that come from one file.
#[derive(Clone, Debug)]
pub struct FolderFile {
    /// The path below the folder.
    pub name: String,
    /// The number of rows in the files before it.
    pub rows_before: u64,
    pub rows: u64,
    /// Identifies the rows and their partition. Without a partition, it is the digest that the file has on its own.
    pub digest: blake3::Hash,
    header_bytes: u64,
    bytes: Range<u64>,
}

impl FolderFile {
    /// The folder's header and the rows of this file.
    pub(crate) fn text(&self, folder: &Source) -> Result<Source, String> {
        let mut spool = Spool::like(folder)?;
        spool.append(&folder.take(self.header_bytes))?;
        spool.append(&folder.take(self.bytes.end).skip(self.bytes.start))?;
        let mut text = spool.finish()?;
        text.is_converted = true;
        Ok(text)
    }
}

pub(in crate::table) fn to_csv(source: &Source, options: &TableOptions) -> Result<Source, String> {
    guarded(|| {
        let (file, mut header) = (ParquetFile::open(source.clone(), &[], options)?, Header::default());
        header.add(&file)?;
        let mut table = TableWriter::new(source, source.length(), header, &file)?;
        table.add(&file, "")?;
        table.csv.finish()
    })
}

/// The table of a folder, and the part that each file has in it.
pub(crate) fn folder_to_csv(path: &Path, options: &TableOptions) -> Result<(Source, Vec<FolderFile>), String> {
    let files = folder::data_files(path)?;
    let with_file = |file: &folder::DataFile, read: &mut dyn FnMut(&ParquetFile) -> Result<(), String>| {
        let open = || {
            let source = File::open(&file.path).and_then(Source::of_file).map_err(|error| error.to_string())?;
            if source.beginning(4).map_err(|error| error.to_string())? != b"PAR1" {
                return Err("this is not a Parquet file; move it out of the folder, or read it on its own".to_owned());
            }
            read(&ParquetFile::open(source, &file.partitions, options)?)
        };
        guarded(open).map_err(|why| format!("{}: {why}", file.name))
    };

    // Files are opened one at a time, because a folder can have more than a process may open.
    let (mut header, mut packed, mut first) = (Header::default(), 0, None);
    for file in &files {
        with_file(file, &mut |file| {
            packed += file.source.length();
            first.get_or_insert_with(|| file.clone());
            header.add(file)
        })?;
    }
    let first = first.expect("a folder has at least one file");
    let mut table = TableWriter::new(&first.source, packed, header, &first)?;
    files.iter().try_for_each(|entry| with_file(entry, &mut |file| table.add(file, &entry.name)))?;
    Ok((table.csv.finish()?, table.files))
}

/// The library panics at some damage.
fn guarded<T>(read: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| Err(DAMAGED.to_owned()))
}

#[derive(Clone)]
struct ParquetFile {
    source: Source,
    file: Arc<File>,
    metadata: ParquetMetaData,
    columns: Arc<[Column]>,
    /// Only those that the file does not store as columns.
    partitions: Vec<(String, String)>,
    /// The position of a struct or map that is also written as JSON.
    properties: Option<usize>,
}

impl ParquetFile {
    fn open(source: Source, partitions: &[(String, String)], options: &TableOptions) -> Result<ParquetFile, String> {
        // A file may take far more memory than a node can give to a request.
        let file = source.file().ok_or("Parquet is not accepted over HTTP; send CSV, or use 'reckoner usage push'")?;
        let file = Arc::new(file.try_clone().map_err(|error| error.to_string())?);
        let metadata = ParquetMetaDataReader::new().parse_and_finish(&*file).map_err(|_| DAMAGED)?;
        let writer = writer_schema::read(metadata.file_metadata()).ok_or(
            "the Arrow or Spark schema in the Parquet file is damaged, so its types are unknown; export it again",
        )?;
        let columns: Arc<[Column]> = columns_of(metadata.file_metadata().schema(), &writer).into();
        let is_stored = |key: &str| columns.iter().any(|column| column.name.eq_ignore_ascii_case(key));
        let partitions = partitions.iter().filter(|(key, _)| !is_stored(key)).cloned().collect();
        let properties = properties::position_in(metadata.file_metadata().schema()).filter(|_| options.is_archived);
        Ok(ParquetFile { source, file, metadata, columns, partitions, properties })
    }

    /// Calls `take` with one value for each column, and with the row's properties.
    fn for_each_row(
        &self,
        mut take: impl FnMut(&[&Field], Option<&Field>) -> Result<(), String>,
    ) -> Result<(), String> {
        for_each_row(&self.source, &self.file, &self.metadata, &mut |row| {
            let mut values = Vec::with_capacity(self.columns.len());
            values_of(self.metadata.file_metadata().schema(), Some(row), &mut values);
            take(&values, self.properties.and_then(|at| row.get_column_iter().nth(at)).map(|(_, value)| value))
        })
    }

    /// The header of the file's identity text.
    fn stored_header(&self) -> Vec<Cell<'_>> {
        let names = self.columns.iter().map(|column| &column.stored_name);
        names.chain(self.partitions.iter().map(|(key, _)| key)).map(Cell::text).collect()
    }
}

/// The entries of a map, each with the text of its key.
fn entries<'v>(column: &Column, map: &'v Field) -> impl Iterator<Item = (Cell<'v>, &'v Field)> {
    let entries = if let Field::MapInternal(map) = map { map.entries() } else { &[] };
    entries.iter().filter_map(|(key, value)| Some((column.keys.as_ref()?.stored_cell(key)?, value)))
}

/// The columns of all files, in the order in which they first appear.
#[derive(Default)]
struct Header {
    names: Vec<String>,
    /// The keys of each map. `None` if they cannot all become columns.
    maps: HashMap<String, Option<BTreeSet<String>>>,
    /// The names that are not maps in some file.
    plain: BTreeSet<String>,
}

impl Header {
    fn add(&mut self, file: &ParquetFile) -> Result<(), String> {
        let columns = file.columns.iter().map(|column| (&column.name, column.keys.is_some()));
        let properties = file.properties.map(|_| PROPERTIES.to_owned());
        let others = file.partitions.iter().map(|(key, _)| key).chain(&properties);
        for (name, is_map) in columns.chain(others.map(|name| (name, false))) {
            if !self.maps.contains_key(name) && !self.plain.contains(name) {
                self.names.push(name.clone());
            }
            match is_map {
                true => _ = self.maps.entry(name.clone()).or_insert_with(|| Some(BTreeSet::new())),
                false => _ = self.plain.insert(name.clone()),
            }
        }
        if file.columns.iter().all(|column| column.keys.is_none()) {
            return Ok(());
        }
        file.for_each_row(|values, _| {
            for (column, value) in file.columns.iter().zip(values).filter(|(column, _)| column.keys.is_some()) {
                let keys = self.maps.get_mut(&column.name).expect("every map was added above");
                for (key, _) in entries(column, value) {
                    let key = key.text.trim();
                    if let Some(known) = keys.as_mut().filter(|known| !known.contains(key)) {
                        known.insert(key.to_owned());
                        keys.take_if(|known| known.len() > MAP_KEYS_MAX || key.len() > KEY_BYTES_MAX);
                    }
                }
            }
            Ok(())
        })
    }

    /// The headings, and the maps whose keys are among them. Keys come last, because most of their cells are empty.
    fn finish(mut self) -> (Vec<String>, BTreeSet<String>) {
        let (mut room, mut key_headings, mut expanded) =
            (COLUMNS_MAX.saturating_sub(self.names.len()), Vec::new(), BTreeSet::new());
        for name in &self.names {
            if let Some(keys) = self.maps.remove(name).flatten().filter(|keys| keys.len() <= room) {
                room -= keys.len();
                let headings = keys.iter().map(|key| format!("{name}.{key}"));
                key_headings.extend(headings.filter(|heading| !self.plain.contains(heading)));
                expanded.insert(name.clone());
            }
        }
        self.names.retain(|name| self.plain.contains(name) || !expanded.contains(name));
        self.names.append(&mut key_headings);
        (self.names, expanded)
    }
}

struct TableWriter<'s> {
    csv: CsvSpool<'s>,
    positions: HashMap<String, usize>,
    /// The maps whose keys are columns.
    expanded: BTreeSet<String>,
    header_bytes: u64,
    files: Vec<FolderFile>,
    /// How many files have had each digest.
    copies: HashMap<blake3::Hash, u64>,
}

impl<'s> TableWriter<'s> {
    fn new(origin: &'s Source, packed: u64, header: Header, first: &ParquetFile) -> Result<TableWriter<'s>, String> {
        let (mut csv, (names, expanded)) = (CsvSpool::new(origin, packed)?, header.finish());
        let headings: Vec<Cell<'_>> = names.iter().map(Cell::text).collect();
        csv.row(headings.iter().enumerate(), first.stored_header().iter().enumerate())?;
        let (positions, header_bytes) = (names.into_iter().zip(0..).collect(), csv.length());
        Ok(TableWriter { csv, positions, expanded, header_bytes, files: Vec::new(), copies: HashMap::new() })
    }

    fn add(&mut self, file: &ParquetFile, name: &str) -> Result<(), String> {
        let (mut hasher, mut header) = (blake3::Hasher::new(), String::new());
        format_line(&mut header, file.stored_header().iter().enumerate())?;
        hasher.update(header.as_bytes());

        let (start, mut rows) = (self.csv.length(), 0);
        file.for_each_row(|values, properties| {
            self.add_row(file, values, properties)?;
            hasher.update(self.csv.identity_line.as_bytes());
            rows += 1;
            Ok(())
        })?;

        // Two files of a folder can have the same rows, and both count.
        let copies = self.copies.entry(hasher.finalize()).or_default();
        if *copies > 0 {
            hasher.update(&copies.to_le_bytes());
        }
        *copies += 1;
        let rows_before = self.files.last().map_or(0, |last| last.rows_before + last.rows);
        let (digest, header_bytes, bytes) = (hasher.finalize(), self.header_bytes, start..self.csv.length());
        self.files.push(FolderFile { name: name.to_owned(), rows_before, rows, digest, header_bytes, bytes });
        Ok(())
    }

    fn add_row(&mut self, file: &ParquetFile, values: &[&Field], properties: Option<&Field>) -> Result<(), String> {
        let position =
            |name: &str| self.positions.get(name).copied().ok_or("the file changed while it was read; try again");
        let (mut cells, mut stored) = (Vec::with_capacity(values.len()), Vec::with_capacity(values.len()));
        for (at, (column, value)) in file.columns.iter().zip(values).enumerate() {
            let Some(stored_cell) = column.values.stored_cell(value) else { continue };
            if column.keys.is_none() {
                cells.extend(Some(position(&column.name)?).zip(column.values.cell(value, &stored_cell)));
            } else if self.expanded.contains(&column.name) {
                for (key, value) in entries(column, value) {
                    let cell = column.values.stored_cell(value).and_then(|stored| column.values.cell(value, &stored));
                    let cell = cell.map(|cell| cell.tagged(Tag::MapValue));
                    cells.extend(Some(position(&format!("{}.{}", column.name, key.text.trim()))?).zip(cell));
                }
            } else if properties.is_none() || column.name != PROPERTIES {
                cells.push((position(&column.name)?, Cell::unsupported("MAP with too many keys")));
            }
            stored.push((at, stored_cell));
        }
        for (at, (key, value)) in (file.columns.len()..).zip(&file.partitions) {
            cells.push((position(key)?, Cell::text(value)));
            stored.push((at, Cell::text(value)));
        }
        if let Some(properties) = properties {
            cells.push((position(PROPERTIES)?, Cell::text(properties::json_of(properties))));
        }

        cells.sort_by_key(|(at, _)| *at);
        cells.dedup_by(|(at, cell), (earlier_at, earlier)| {
            if at == earlier_at && cell != earlier {
                *earlier = Cell::text(CONFLICT);
            }
            at == earlier_at
        });
        self.csv.row(cells.iter().map(|(at, cell)| (*at, cell)), stored.iter().map(|(at, cell)| (*at, cell)))
    }
}
