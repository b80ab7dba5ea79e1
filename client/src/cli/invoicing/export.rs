//! `export`: the bills of a cycle as files in a folder, with a manifest of their hashes and sums. What the files hold
//! lives in [`crate::export`].

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write as _};
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use futures::TryStreamExt as _;
use reckoner_shard::base::hash::hex;
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::time::CycleId;
use serde::Serialize;

use crate::cli::output::{Out, count};
use crate::cli::{Exit, Globals};
use crate::error::Error;
use crate::export::dataset::Dataset;
use crate::export::parquet::ParquetFile;
use crate::export::run::{Piece, Selection, Totals, export};
use crate::export::table::csv_header;
use crate::invoice::fetch::InvoiceReader;
use crate::task::Offload;

const MANIFEST: &str = "manifest.json";

/// Arguments of `export`.
#[derive(Args, Clone, Debug)]
pub struct ExportArguments {
    /// Data to export
    #[arg(value_enum)]
    pub contents: Contents,
    /// Billing cycle to export, such as 2026-09
    #[arg(long)]
    pub cycle: CycleId,
    /// Export only this customer
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: Option<AccountId>,
    /// Directory to write the files to. It must be new or empty
    #[arg(long, value_name = "DIR")]
    pub out: PathBuf,
    /// File format of the exported tables. Does not apply to `hledger` and `beancount` journals
    #[arg(long, value_enum, default_value_t = TableFormat::Csv)]
    pub format: TableFormat,
}

/// What an export holds.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Contents {
    /// The four cost and billing datasets of FOCUS 1.4
    Focus,
    /// One row per usage counter
    Usage,
    /// One row per bill
    Bills,
    /// One row per bill line
    Lines,
    /// An accounting journal for hledger
    Hledger,
    /// An accounting journal for beancount
    Beancount,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TableFormat {
    Csv,
    Parquet,
}

/// `manifest.json`, and what `-o json` prints.
#[derive(Serialize)]
struct Manifest {
    cycle: CycleId,
    customers: u64,
    /// Of them, those whose cycle is not closed.
    open_customers: u64,
    bills: u64,
    /// By currency.
    payable: BTreeMap<String, String>,
    files: Vec<ManifestFile>,
}

#[derive(Serialize)]
struct ManifestFile {
    name: String,
    /// Absent of a journal.
    #[serde(skip_serializing_if = "Option::is_none")]
    rows: Option<u64>,
    sha256: String,
}

/// A file that is being written.
struct Output {
    name: String,
    rows: Option<u64>,
    sink: Sink,
}

enum Sink {
    Text(BufWriter<File>),
    Parquet(Box<ParquetFile>),
}

/// Runs `export`. The folder appears once it is whole.
pub async fn run(arguments: &ExportArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (target, cycle, datasets) = (&arguments.out, arguments.cycle, arguments.datasets()?);
    let failed = |error: io::Error| Error::invalid(format!("cannot write {}: {error}", target.display()));
    if target.exists() && fs::read_dir(target).map_err(failed)?.next().is_some() {
        return Err(Error::invalid(format!("{} is not empty; specify a new or empty directory", target.display())));
    }
    let reader = InvoiceReader::new(globals.connect().await?, Offload::in_place());
    let parent = target.parent().filter(|own| !own.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let scratch = fs::create_dir_all(parent).and_then(|()| tempfile::tempdir_in(parent)).map_err(failed)?;
    let folder = scratch.path().join("export");

    // Each customer adds to all files.
    let open = |dataset: &Dataset| Ok((*dataset, Output::create(&folder, *dataset, arguments.format, datasets[0])?));
    let mut outputs = datasets.iter().map(open).collect::<io::Result<BTreeMap<_, _>>>().map_err(failed)?;
    let selection = Selection { cycle, customer: arguments.customer.clone(), datasets };
    let (mut chunks, mut totals) = (export(reader, selection, |_| true), Totals::default());
    while let Some(chunk) = chunks.try_next().await? {
        totals.add(&chunk.totals);
        for (dataset, piece) in chunk.pieces {
            outputs.get_mut(&dataset).map_or(Ok(()), |own| own.add(piece)).map_err(failed)?;
        }
    }
    if totals.customers == 0 {
        return Err(Error::invalid(format!("no customer has billing cycle {cycle}; see 'reckoner customers list'")));
    }

    let finish = |(dataset, own): (Dataset, Output)| own.finish(totals.last_piece(dataset), &folder);
    let files = outputs.into_iter().map(finish).collect::<io::Result<Vec<_>>>().map_err(failed)?;
    let payable = totals.payable.iter().map(|(currency, sum)| (currency.to_string(), sum.digits(*currency))).collect();
    let (customers, open_customers, bills) = (totals.customers, totals.open, totals.bills);
    let manifest =
        Manifest { cycle, customers, open_customers, bills, payable, files: files.into_iter().flatten().collect() };
    let text = serde_json::to_string_pretty(&manifest).expect("strings and numbers are always JSON") + "\n";
    fs::write(folder.join(MANIFEST), text).and_then(|()| fs::rename(&folder, target)).map_err(failed)?;
    report(&manifest, target, out);
    Ok(Exit::Ok)
}

fn report(manifest: &Manifest, folder: &Path, out: &Out) {
    if out.is_json() {
        out.json(manifest);
    } else {
        let row = |own: &ManifestFile| {
            vec![
                folder.join(&own.name).display().to_string(),
                own.rows.map(|rows| rows.to_string()).unwrap_or_default(),
            ]
        };
        out.table(&["file", "rows"], &[1], manifest.files.iter().map(row).collect());
        let sums: String = manifest.payable.iter().map(|(currency, sum)| format!(", {sum} {currency}")).collect();
        out.line(&format!("{} of {}{sums}", count(manifest.bills as usize, "bill"), manifest.cycle));
    }
    if manifest.open_customers > 0 {
        let open = count(manifest.open_customers as usize, "customer");
        out.warn(&format!(
            "billing cycle {} is not yet closed for {open}; export the cycle again after it closes",
            manifest.cycle
        ));
    }
}

impl ExportArguments {
    fn datasets(&self) -> Result<Vec<Dataset>, Error> {
        let datasets = match self.contents {
            Contents::Focus => Dataset::FOCUS.to_vec(),
            Contents::Usage => vec![Dataset::Usage],
            Contents::Bills => vec![Dataset::Bills],
            Contents::Lines => vec![Dataset::Lines],
            Contents::Hledger => vec![Dataset::Hledger],
            Contents::Beancount => vec![Dataset::Beancount],
        };
        if self.format == TableFormat::Parquet && datasets[0].columns().is_none() {
            return Err(Error::invalid("a journal cannot be written as Parquet; omit --format"));
        }
        Ok(datasets)
    }
}

impl Output {
    /// Readers of Parquet take a folder for one table, so all datasets but the `main` one get folders of their own.
    fn create(folder: &Path, dataset: Dataset, format: TableFormat, main: Dataset) -> io::Result<Output> {
        let (stem, columns) = (dataset.name().replace('-', "_"), dataset.columns());
        let name = match format {
            TableFormat::Csv => dataset.file_name(),
            TableFormat::Parquet if dataset == main => format!("{stem}.parquet"),
            TableFormat::Parquet => format!("{stem}/{stem}.parquet"),
        };
        let path = folder.join(&name);
        fs::create_dir_all(path.parent().unwrap_or(folder))?;
        let mut file = File::create(path)?;
        let sink = match columns {
            Some(columns) if format == TableFormat::Parquet => {
                Sink::Parquet(Box::new(ParquetFile::new(file, columns)?))
            }
            _ => {
                file.write_all(&columns.map(csv_header).unwrap_or_default())?;
                Sink::Text(BufWriter::new(file))
            }
        };
        Ok(Output { name, rows: columns.map(|_| 0), sink })
    }

    fn add(&mut self, piece: Piece) -> io::Result<()> {
        if let (Piece::Rows(rows), Some(count)) = (&piece, &mut self.rows) {
            *count += rows.len() as u64;
        }
        match (&mut self.sink, piece) {
            (Sink::Parquet(file), Piece::Rows(rows)) => Ok(file.add(rows)?),
            (Sink::Parquet(_), Piece::Text(_)) => unreachable!("a journal is never Parquet"),
            (Sink::Text(file), piece) => file.write_all(&piece.into_bytes()),
        }
    }

    /// FOCUS takes a dataset without rows for a mistake, so a table that has none leaves no file.
    fn finish(mut self, last: Option<Piece>, folder: &Path) -> io::Result<Option<ManifestFile>> {
        last.map_or(Ok(()), |piece| self.add(piece))?;
        match self.sink {
            Sink::Text(mut file) => file.flush()?,
            Sink::Parquet(file) => file.finish()?,
        }
        let path = folder.join(&self.name);
        if self.rows == Some(0) {
            return fs::remove_file(path).map(|()| None);
        }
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
