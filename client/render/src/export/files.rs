//! The files of an export: one for each dataset, or one for each dataset and partition.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use reckoner_core::base::hash::hex;
use reckoner_sdk::error::Error;
use serde::{Deserialize, Serialize};

use super::csv_file::CsvFile;
use super::dataset::Dataset;
use super::parquet::ParquetFile;
use super::run::{CustomerExport, Piece, Totals};
use super::table::csv_header;
use super::values::Value;

const BUFFER_BYTES: usize = 1 << 16;

/// Where the files go, and in which format.
#[derive(Clone, Debug)]
pub struct Layout {
    pub folder: PathBuf,
    /// The first is the main one.
    pub datasets: Vec<Dataset>,
    pub is_parquet: bool,
}

/// A finished file, as the manifest lists it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ManifestFile {
    pub name: String,
    /// Absent of a journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    pub sha256: String,
}

/// Finished files with their totals.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ExportedFiles {
    pub totals: Totals,
    pub files: Vec<ManifestFile>,
}

/// The files that are being written.
pub struct OpenFiles {
    folder: PathBuf,
    datasets: Vec<Dataset>,
    outputs: BTreeMap<Dataset, Output>,
    pub totals: Totals,
}

struct Output {
    name: String,
    rows: Option<u64>,
    sink: Sink,
}

enum Sink {
    Text(BufWriter<File>),
    Csv(Box<CsvFile<File>>),
    Parquet(Box<ParquetFile>),
}

impl Layout {
    /// Creates the files of some of its datasets, for the whole export or for one partition.
    pub fn create(&self, datasets: &[Dataset], partition: Option<u16>) -> io::Result<OpenFiles> {
        let create = |own: &Dataset| Ok((*own, Output::create(self, *own, self.name(*own, partition))?));
        let outputs = datasets.iter().map(create).collect::<io::Result<_>>()?;
        Ok(OpenFiles { folder: self.folder.clone(), datasets: datasets.to_vec(), outputs, totals: Totals::default() })
    }

    /// Readers of Parquet take a folder for one table, so all datasets but the main one get folders of their own.
    fn name(&self, dataset: Dataset, partition: Option<u16>) -> String {
        let stem = dataset.name().replace('-', "_");
        match partition {
            Some(number) => format!("{stem}/part-{number:04}.{}", if self.is_parquet { "parquet" } else { "csv" }),
            None if !self.is_parquet => dataset.file_name(),
            None if dataset == self.datasets[0] => format!("{stem}.parquet"),
            None => format!("{stem}/{stem}.parquet"),
        }
    }
}

impl OpenFiles {
    /// The outer error is about the customer's bills, and the inner one about the files.
    pub fn add(&mut self, customer: CustomerExport) -> Result<io::Result<()>, Error> {
        let mut written = Ok(());
        let mut push = |dataset: Dataset, row: &[Value<'_>]| {
            if let Some(output) = self.outputs.get_mut(&dataset).filter(|_| written.is_ok()) {
                written = output.push(row.iter().copied());
            }
        };
        let chunk = customer.render(&self.datasets, Some(&mut push))?;
        self.totals.add(&chunk.totals);
        let add = |(dataset, piece)| self.outputs.get_mut(&dataset).map_or(Ok(()), |output| output.add(piece));
        Ok(written.and_then(|()| chunk.pieces.into_iter().try_for_each(add)))
    }

    /// Writes what depends on the totals, and flushes the files to disk.
    pub fn finish(self) -> io::Result<ExportedFiles> {
        let OpenFiles { folder, outputs, totals, .. } = self;
        let finish = |(dataset, own): (Dataset, Output)| own.finish(totals.last_piece(dataset), &folder).transpose();
        Ok(ExportedFiles { files: outputs.into_iter().filter_map(finish).collect::<io::Result<_>>()?, totals })
    }
}

impl Output {
    fn create(layout: &Layout, dataset: Dataset, name: String) -> io::Result<Output> {
        let (path, columns) = (layout.folder.join(&name), dataset.columns());
        fs::create_dir_all(path.parent().unwrap_or(&layout.folder))?;
        let mut file = File::create(path)?;
        let sink = match columns {
            Some(columns) if layout.is_parquet => Sink::Parquet(Box::new(ParquetFile::new(file, columns)?)),
            Some(columns) => {
                file.write_all(&csv_header(columns))?;
                Sink::Csv(Box::new(CsvFile::new(file, BUFFER_BYTES)))
            }
            None => Sink::Text(BufWriter::with_capacity(BUFFER_BYTES, file)),
        };
        Ok(Output { name, rows: columns.map(|_| 0), sink })
    }

    fn add(&mut self, piece: Piece) -> io::Result<()> {
        match (&mut self.sink, piece) {
            (_, Piece::Rows(rows)) => rows.iter().try_for_each(|row| self.push(Value::of_row(row))),
            (Sink::Text(file), Piece::Text(text)) => file.write_all(text.as_bytes()),
            (_, Piece::Text(_)) => unreachable!("a journal is never a table"),
        }
    }

    fn push<'a>(&mut self, row: impl Iterator<Item = Value<'a>>) -> io::Result<()> {
        self.rows = self.rows.map(|count| count + 1);
        match &mut self.sink {
            Sink::Parquet(file) => Ok(file.push(row)?),
            Sink::Csv(file) => file.push(row),
            Sink::Text(_) => unreachable!("a journal has no rows"),
        }
    }

    /// FOCUS takes a dataset without rows for a mistake, so a table that has none leaves no file.
    fn finish(mut self, last: Option<Piece>, folder: &Path) -> io::Result<Option<ManifestFile>> {
        last.map_or(Ok(()), |piece| self.add(piece))?;
        match self.sink {
            Sink::Text(mut file) => file.flush()?,
            Sink::Csv(mut file) => file.writer.flush()?,
            Sink::Parquet(file) => file.finish()?,
        }
        let path = folder.join(&self.name);
        if self.rows == Some(0) {
            return fs::remove_file(path).map(|()| None);
        }
        File::options().append(true).open(&path)?.sync_all()?;
        Ok(Some(ManifestFile { sha256: sha256(&path)?, name: self.name, rows: self.rows }))
    }
}

fn sha256(path: &Path) -> io::Result<String> {
    let (mut file, mut digest, mut buffer) =
        (File::open(path)?, ring::digest::Context::new(&ring::digest::SHA256), vec![0; 1 << 16]);
    loop {
        match io::Read::read(&mut file, &mut buffer)? {
            0 => return Ok(hex(digest.finish().as_ref())),
            length => digest.update(&buffer[..length]),
        }
    }
}
