//! `compare`: reads another system's bill, gets our bills of the same cycle, and explains each difference.

use std::collections::HashMap;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::documents::{expand, read_files, read_list};
use reckoner_files::input::{Input, OpenInput};
use reckoner_files::old_bill::layout::{BillFormat, BillOptions};
use reckoner_files::old_bill::reader::BillFile;
use reckoner_files::rows::options::ReadOptions;
use reckoner_sdk::error::Error;

use super::compare_report::Report;
use crate::compare::accepted::{AcceptEntry, accept};
use crate::compare::cluster::{self, CustomerChoice};
use crate::compare::directory::{Detail, Directory};
use crate::compare::ours::OurBills;
use crate::compare::rating::CycleDocuments;
use crate::compare::report::Sides;
use crate::compare::rows_out;
use crate::compare::theirs::{Pass, TheirBill};
use crate::invoicing::printed::read_billed;
use crate::metering::problems::Problems;
use crate::metering::usage_file::UsageFile;
use crate::output::Out;
use crate::{Exit, Globals};

/// Arguments of `compare`.
#[derive(Args, Clone, Debug)]
pub struct CompareArguments {
    /// The other system's bill: an AWS Cost and Usage Report (1 or 2.0), FOCUS, or any table mapped with --column. It
    /// can be CSV, gzip, .xlsx or Parquet. Pass all files of a bill that has several
    #[arg(long, required = true, num_args = 1.., value_name = "FILE")]
    theirs: Vec<PathBuf>,
    /// Billing cycle to compare, such as 2024-09. Rows of other cycles are counted and left out
    #[arg(long)]
    cycle: CycleId,
    /// Rate the usage offline with the catalogue, hierarchies and contracts in these files or directories. Defaults to
    /// the cluster's bills, including shadow bills and estimates
    #[arg(short = 'f', long = "file", num_args = 1.., value_name = "PATH")]
    files: Vec<PathBuf>,
    /// Usage to rate offline: usage records as for 'simulate', or a bill whose usage rows are taken. Defaults to the
    /// usage rows of --theirs
    #[arg(long, num_args = 1.., value_name = "FILE", requires = "files")]
    usage: Vec<PathBuf>,
    /// Earlier bills, as printed by 'bills show -o json' or 'simulate -o json'. They show how much of each credit or
    /// other balance is already used
    #[arg(long, value_name = "BILL.json", requires = "files")]
    billed: Vec<PathBuf>,
    /// Compare only this customer of the cluster
    #[arg(long, value_name = "ACCOUNT", conflicts_with = "files")]
    customer: Option<AccountId>,
    /// Compare only the cluster's customers in this migration wave
    #[arg(long, value_name = "NAME", conflicts_with = "files")]
    wave: Option<String>,
    /// Write every row with its cause and our line to this CSV file
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Show the totals by cause, or a verdict for each customer
    #[arg(long, value_enum, default_value_t = ReportView::Cause)]
    by: ReportView,
    /// YAML list of known findings, each with `cause`, `amount` and `reason`. They no longer cause exit code 2
    #[arg(long, value_name = "FILE")]
    accept: Option<PathBuf>,
    #[command(flatten)]
    read: BillOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ReportView {
    Cause,
    Customer,
}

/// One run of the command.
struct Run<'a> {
    arguments: &'a CompareArguments,
    theirs: Vec<BillFile>,
    out: &'a Out,
}

/// Runs `compare`. Exits with 2 if there is a finding that is not accepted.
pub async fn run(arguments: &CompareArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let accepted: Vec<AcceptEntry> = arguments.accept.as_deref().map(read_list).transpose()?.unwrap_or_default();
    let theirs = arguments.theirs.iter().map(|path| BillFile::open(path, &arguments.read));
    let run = Run { arguments, theirs: theirs.collect::<Result<_, _>>()?, out };
    let mut directory = Directory::new(run.detail_of(&run.theirs)?);

    let (bill, ours) = if arguments.files.is_empty() {
        let choice = CustomerChoice { customer: arguments.customer.as_ref(), wave: arguments.wave.as_deref() };
        let client = globals.connect().await?;
        let ours = cluster::fetch(&client, arguments.cycle, choice, &mut directory).await?;
        let bill = run.pass(&run.theirs, &directory, |pass| pass.read())?;
        if arguments.wave.is_some() {
            let others = Vec::from_iter(bill.other_accounts.iter().map(String::as_str));
            let unknown = cluster::unknown_accounts(&client, &others).await?;
            let warning = |name: &&str| {
                format!("their bill has '{}', which is in no wave because the cluster lacks it", name.escape_debug())
            };
            run.warn(&Vec::from_iter(unknown.iter().map(warning)));
        }
        (bill, ours)
    } else {
        run.rate_offline(&mut directory)?
    };
    run.report(bill, &ours, &directory, &accepted)
}

impl Run<'_> {
    fn detail_of(&self, files: &[BillFile]) -> Result<Detail, Error> {
        let detail = Detail::of(&files[0].layout);
        for (at, file) in files.iter().enumerate() {
            file.input.notes.iter().for_each(|note| self.out.warn(note));
            if Detail::of(&file.layout) != detail {
                let first = &files[0].input.name;
                return Err(file
                    .input
                    .failed(&format!("its columns differ from those of {first}; compare it separately")));
            }
            if files[..at].iter().any(|own| own.input.name == file.input.name) {
                return Err(file.input.failed(&"the file is named twice; name it once"));
            }
        }
        Ok(detail)
    }

    /// Reads files under a progress bar.
    fn pass<T>(
        &self,
        files: &[BillFile],
        directory: &Directory,
        read: impl FnOnce(Pass<'_>) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let bar = self.out.progress(files.iter().map(|own| own.input.length()).sum::<Result<_, _>>()?, "bytes");
        let (cycle, our_rates) = (self.arguments.cycle, &HashMap::new());
        let result =
            read(Pass { files, cycle, directory, collects_usage: false, our_rates, progress: &|bytes| bar.inc(bytes) });
        bar.finish_and_clear();
        result
    }

    fn rate_offline(&self, directory: &mut Directory) -> Result<(TheirBill, OurBills), Error> {
        let CompareArguments { cycle, files, usage, billed, .. } = self.arguments;
        let (documents, findings) = read_files(&expand(files)?)?;
        self.out.findings(&findings);
        if findings.iter().any(|finding| finding.is_error()) {
            return Err(Error::invalid("the files above have errors; nothing was compared"));
        }
        let billed = billed.iter().map(|path| read_billed(path)).collect::<Result<Vec<_>, _>>()?.concat();
        let mut chosen = CycleDocuments::choose(&documents, *cycle, directory)?;
        let bill =
            self.pass(&self.theirs, directory, |pass| Pass { collects_usage: usage.is_empty(), ..pass }.read())?;

        let (usage_bills, usage_files) = self.open_usage()?;
        let mut other = TheirBill::default();
        if !usage_bills.is_empty() {
            let mut own = Directory::new(self.detail_of(&usage_bills)?);
            CycleDocuments::choose(&documents, *cycle, &mut own)?;
            other = self.pass(&usage_bills, &own, |pass| Pass { collects_usage: true, ..pass }.read())?;
        }
        let mut records = self.read_records(&usage_files, &chosen, directory)?;
        chosen.derive_hierarchies(&[&bill, &other], &records, directory)?;

        let series = bill.series.iter().chain(&other.series).filter_map(|own| own.usage.as_ref());
        records.extend(series.flat_map(|own| own.records(*cycle)));
        let (ours, warnings) = chosen.rate((records, usage_files.is_empty()), &billed, directory)?;
        self.warn(&warnings);
        Ok((bill, ours))
    }

    /// Divides the files of `--usage` into bills and files of usage records.
    fn open_usage(&self) -> Result<(Vec<BillFile>, Vec<Input>), Error> {
        let (options, mut bills, mut files) = (&self.arguments.read, Vec::new(), Vec::new());
        for path in &self.arguments.usage {
            // Usage records can have an `amount` too, so a table is a bill only if the mapping fits it.
            match BillFile::of(OpenInput::new(path)?.read_table(&options.table)?, options) {
                Ok(file) if file.layout.format != BillFormat::Table || !options.columns.is_empty() => bills.push(file),
                Ok(file) => files.push(file.input),
                Err((input, _)) => files.push(*input),
            }
        }
        if !bills.is_empty() && !files.is_empty() {
            return Err(Error::invalid("--usage names both bills and files of usage records; pass only one kind"));
        }
        Ok((bills, files))
    }

    fn read_records(
        &self,
        files: &[Input],
        chosen: &CycleDocuments<'_>,
        directory: &Directory,
    ) -> Result<Vec<UsageRecord>, Error> {
        let calendars = chosen.hierarchies.iter().filter_map(|own| Some((&own.root, own.cycles.calendar().ok()?)));
        let (calendars, utc) = (calendars.collect::<HashMap<_, _>>(), Calendar::default());
        let calendar_of = |account: &AccountId| {
            directory.membership(account.as_str()).and_then(|own| calendars.get(&own.customer)).unwrap_or(&utc)
        };
        let mut records = Vec::new();
        for input in files {
            let next_step = Some("usage records need the standard columns, times in RFC 3339 and numbers like 1234.5");
            let (file, mut unreadable) =
                (UsageFile { input, format: None, options: &ReadOptions::default(), next_step }, Problems::new(0));
            records.extend(file.read(&chosen.catalogues, &calendar_of, &mut unreadable, self.out)?.1);
            if unreadable.count() > 0 {
                unreadable.tell(self.out);
                return Err(input.failed(&"the lines above cannot be read; nothing was compared"));
            }
        }
        Ok(records)
    }

    fn report(
        &self,
        mut bill: TheirBill,
        ours: &OurBills,
        directory: &Directory,
        accepted: &[AcceptEntry],
    ) -> Result<Exit, Error> {
        let (left_out, cycle) = (bill.left_out, self.arguments.cycle);
        if bill.groups.is_empty() && left_out.other_customers == 0 {
            return Err(Error::invalid(format!(
                "their bill has no row of {cycle} ({} rows of other cycles, {} rows left out by --where); check the \
                 file and these options",
                left_out.other_cycles, left_out.filtered
            )));
        }
        let files = &Vec::from_iter(self.theirs.iter().map(|own| own.input.name.clone()));
        let mut comparison = Sides { theirs: &bill, files, ours, directory }.compare()?;
        let our_rates = &std::mem::take(&mut comparison.our_rates);
        if !our_rates.is_empty() {
            bill = self.pass(&self.theirs, directory, |pass| Pass { our_rates, ..pass }.again(&bill, &mut |_| ()))?;
            comparison = Sides { theirs: &bill, files, ours, directory }.compare()?;
        }
        if let Some(path) = &self.arguments.out {
            self.pass(&self.theirs, directory, |pass| {
                rows_out::write(path, Pass { our_rates, ..pass }, &bill, &comparison)
            })?;
        }

        self.warn(&accept(accepted, &mut comparison.findings));
        let report = Report::new(cycle, &comparison, left_out);
        report.show(self.arguments.by == ReportView::Customer, self.out);
        Ok(if report.equal { Exit::Ok } else { Exit::Differences })
    }

    fn warn(&self, warnings: &[String]) {
        const SHOWN_MAX: usize = 20;
        warnings.iter().take(SHOWN_MAX).for_each(|warning| self.out.warn(warning));
        if warnings.len() > SHOWN_MAX {
            self.out.warn(&format!("and {} more warnings", warnings.len() - SHOWN_MAX));
        }
    }
}
