//! `usage backfill --out`: writes a backfill's records as a usage file.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use reckoner_core::base::time::Timestamp;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Hierarchy, UsageRow};
use serde_json::{Map, Value};
use tempfile::NamedTempFile;

use super::plan::{Mode, Planner, Report};
use super::sending::Repair;
use crate::Exit;
use crate::output::{Out, shell_word};

const FIELDS: [&str; 11] =
    ["id", "account", "service", "usage_type", "operation", "region", "quantity", "start", "end", "amount", "corrects"];

/// The file appears only when it is complete.
pub(super) async fn write(
    client: &Client,
    planner: &impl Planner,
    customers: &[Hierarchy],
    path: &Path,
    out: &Out,
) -> Result<Exit, Error> {
    let failed = |error: io::Error| Error::invalid(format!("cannot write {}: {error}", path.display()));
    let is_csv = match path.extension().and_then(|extension| extension.to_str()) {
        Some("csv") => true,
        Some("tsv" | "xlsx" | "parquet") => {
            return Err(Error::invalid("--out writes CSV or JSON Lines; end the file's name with .csv or .jsonl"));
        }
        _ => false,
    };
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = BufWriter::new(NamedTempFile::new_in(folder).map_err(failed)?);

    // The header needs the attributes of all customers.
    let mut attributes = BTreeSet::new();
    if is_csv {
        for customer in customers {
            let records = planner.plan(client, customer).await?.records;
            attributes.extend(records.into_iter().flat_map(|record| record.attributes).map(|pair| pair.name));
        }
        let columns = attributes.iter().map(|name| format!("attributes.{name}"));
        write_csv(&mut file, std::iter::once(FIELDS.map(str::to_owned).into_iter().chain(columns))).map_err(failed)?;
    }

    let mut report = Report::new(Repair::Backfill, Mode::File);
    for customer in customers {
        let plan = planner.plan(client, customer).await?;
        let written = match is_csv {
            true => write_csv(&mut file, plan.records.iter().map(|record| cells(record, &attributes))),
            false => plan.records.iter().try_for_each(|record| writeln!(file, "{}", json_line(record))),
        };
        written.map_err(failed)?;
        report.add(customer, plan);
    }
    let file = file.into_inner().map_err(|error| failed(error.into_error()))?;
    file.persist(path).map_err(|error| failed(error.error))?;

    let exit = report.print(out);
    out.next(&format!("reckoner simulate -f DOCUMENTS --usage {} --cycle CYCLE", shell_word(path.display())));
    Ok(exit)
}

fn write_csv(file: &mut impl Write, rows: impl Iterator<Item = impl Iterator<Item = String>>) -> io::Result<()> {
    let mut writer = csv::Writer::from_writer(file);
    for row in rows {
        writer.write_record(row)?;
    }
    writer.flush()
}

/// In the order of [`FIELDS`].
fn texts(record: &UsageRow) -> [String; 11] {
    let time = |nanoseconds: i64| Timestamp(nanoseconds).to_string();
    let UsageRow { id, account, service, usage_type, operation, region, quantity, amount, corrects, .. } =
        record.clone();
    let [end, amount, corrects] = [record.end_ns.map(time), amount, corrects].map(Option::unwrap_or_default);
    [id, account, service, usage_type, operation, region, quantity, time(record.start_ns), end, amount, corrects]
}

fn cells(record: &UsageRow, attributes: &BTreeSet<String>) -> impl Iterator<Item = String> {
    let value = |name: &String| record.attributes.iter().find(|pair| pair.name == *name).map(|pair| pair.value.clone());
    texts(record).into_iter().chain(attributes.iter().map(value).map(Option::unwrap_or_default))
}

fn json_line(record: &UsageRow) -> Value {
    let fields = FIELDS.into_iter().zip(texts(record)).filter(|(_, text)| !text.is_empty());
    let mut line = Map::from_iter(fields.map(|(name, text)| (name.to_owned(), text.into())));
    if !record.attributes.is_empty() {
        line.insert("attributes".to_owned(), record.attributes.iter().map(|pair| (&pair.name, &*pair.value)).collect());
    }
    line.into()
}
