//! `export`: the bills of a cycle as files in a folder, with a manifest of their hashes and sums. What the files hold
//! lives in [`reckoner_render::export`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use clap::{Args, ValueEnum};
use futures::stream;
use futures::{StreamExt as _, TryStreamExt as _};
use indicatif::ProgressBar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::placement::SLOTS;
use reckoner_render::export::by_slot::read_slots;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::files::{ExportedFiles, Layout, ManifestFile, OpenFiles};
use reckoner_render::export::partitions::Partitions;
use reckoner_render::export::run::{CustomerExports, Selection, read_customers};
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_sdk::error::Error;
use reckoner_sdk::task::{self, Offload};
use serde::Serialize;

use crate::output::{Out, count};
use crate::{Exit, Globals};

const MANIFEST: &str = "manifest.json";

/// Each partition that is being written holds up to about 200 MB.
const PARTITIONS_AT_ONCE_MAX: usize = 8;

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
    /// Split each dataset into this many files, which are written in parallel. If interrupted, run the command again to
    /// resume
    #[arg(long, value_name = "COUNT", conflicts_with = "customer")]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=i64::from(SLOTS)))]
    pub partitions: Option<u16>,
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

/// Runs `export`. The manifest appears once the export is complete; without partitions, so does the folder.
pub async fn run(arguments: &ExportArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (target, cycle, datasets) = (&arguments.out, arguments.cycle, arguments.datasets()?);
    let failed = cannot_write(target);
    let layout = Layout { folder: target.clone(), datasets, is_parquet: arguments.format == TableFormat::Parquet };
    let is_resumed = arguments.partitions.is_some() && Partitions::are_unfinished_in(&layout);
    if !is_resumed && target.exists() && fs::read_dir(target).map_err(failed)?.next().is_some() {
        return Err(Error::invalid(format!("{} is not empty; specify a new or empty directory", target.display())));
    }
    let reader = InvoiceReader::new(globals.connect().await?, Offload::in_place());
    let selection = Selection { cycle, customer: arguments.customer.clone(), datasets: layout.datasets.clone() };
    let bar = if selection.customer.is_some() { ProgressBar::hidden() } else { out.progress(SLOTS.into(), "slots") };

    let manifest = if let Some(count) = arguments.partitions {
        let partitions = Arc::new(Partitions::open(layout, cycle, count).map_err(failed)?);
        let exported = write_partitions(Arc::new(reader), &selection, &partitions, &bar).await;
        let exported = exported.inspect_err(|_| out.next("run the same command again to resume where it stopped"))?;
        let manifest = Manifest::write(cycle, exported, target)?;
        partitions.close().map_err(failed)?;
        manifest
    } else {
        let parent = target.parent().filter(|own| !own.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let scratch = fs::create_dir_all(parent).and_then(|()| tempfile::tempdir_in(parent)).map_err(failed)?;
        let layout = Layout { folder: scratch.path().join("export"), ..layout };
        let files = layout.create(&layout.datasets, None).map_err(failed)?;
        let files = fill(files, all_customers(reader, selection, &bar).await?, target).await?;
        let manifest = Manifest::write(cycle, files.finish().map_err(failed)?, &layout.folder)?;
        fs::rename(&layout.folder, target).map_err(failed)?;
        manifest
    };
    bar.finish_and_clear();
    report(&manifest, target, out);
    Ok(Exit::Ok)
}

async fn all_customers(
    reader: InvoiceReader,
    selection: Selection,
    bar: &ProgressBar,
) -> Result<CustomerExports, Error> {
    if selection.customer.is_some() {
        return Ok(read_customers(reader, selection, |_| true));
    }
    let bar = bar.clone();
    read_slots(Arc::new(reader), selection, 0..SLOTS, move |slots| bar.inc(slots.into())).await
}

async fn fill(mut files: OpenFiles, mut customers: CustomerExports, target: &Path) -> Result<OpenFiles, Error> {
    while let Some(customer) = customers.try_next().await? {
        files.add(customer)?.map_err(cannot_write(target))?;
    }
    Ok(files)
}

/// Writes the partitions that are still missing, as many at once as the machine has processors.
async fn write_partitions(
    reader: Arc<InvoiceReader>,
    selection: &Selection,
    partitions: &Arc<Partitions>,
    bar: &ProgressBar,
) -> Result<ExportedFiles, Error> {
    let write = |number: u16| {
        let (reader, selection, partitions, bar) = (reader.clone(), selection.clone(), partitions.clone(), bar.clone());
        task::spawn(async move {
            let (slots, target) = (partitions.slots(number), &partitions.layout.folder);
            if let Some(exported) = partitions.finished(number) {
                bar.inc(slots.len() as u64);
                return Ok(exported);
            }
            let customers = read_slots(reader, selection, slots, move |slots| bar.inc(slots.into())).await?;
            let files = fill(partitions.create(number).map_err(cannot_write(target))?, customers, target).await?;
            partitions.finish(number, files).map_err(cannot_write(target))
        })
    };

    // Neighbouring slots share a shard. In this order, the partitions that run at once are spread over the shards.
    let mut numbers: Vec<u16> = (0..partitions.count).collect();
    numbers.sort_by_key(|number| number.reverse_bits());
    let at_once = std::thread::available_parallelism().map_or(1, usize::from).min(PARTITIONS_AT_ONCE_MAX);
    let ended = stream::iter(numbers).map(write).buffer_unordered(at_once);
    let written = ended.map(|own| own.map_err(|error| Error::invalid(format!("a partition failed: {error}")))?);
    partitions.join(written.try_collect().await?).map_err(cannot_write(&partitions.layout.folder))
}

fn cannot_write(folder: &Path) -> impl Fn(io::Error) -> Error + Copy {
    move |error| Error::invalid(format!("cannot write {}: {error}", folder.display()))
}

impl Manifest {
    fn write(cycle: CycleId, ExportedFiles { totals, files }: ExportedFiles, folder: &Path) -> Result<Manifest, Error> {
        if totals.customers == 0 {
            return Err(Error::invalid(format!(
                "no customer has billing cycle {cycle}; see 'reckoner customers list'"
            )));
        }
        let payable = totals.payable.iter().map(|(currency, sum)| (currency.to_string(), sum.digits(*currency)));
        let (customers, open_customers, bills) = (totals.customers, totals.open, totals.bills);
        let manifest = Manifest { cycle, customers, open_customers, bills, payable: payable.collect(), files };
        let text = serde_json::to_string_pretty(&manifest).expect("strings and numbers are always JSON") + "\n";
        fs::write(folder.join(MANIFEST), text).map_err(cannot_write(folder))?;
        Ok(manifest)
    }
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
        if self.partitions.is_some() && datasets[0].columns().is_none() {
            return Err(Error::invalid("a journal is one file, so it cannot be split; omit --partitions"));
        }
        Ok(datasets)
    }
}
