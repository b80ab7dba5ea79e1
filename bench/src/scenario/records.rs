//! Measures the cost of writing the usage archive, and the share of its bytes that one customer's month reads.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use reckoner_core::base::id::ShardId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_core::usage::archive_rows::{ArchiveRecord, ArchiveRow, ArchiveRows};
use reckoner_files::archive::{Archive, FileName, Row, Selection, encode};
use reckoner_files::backup::repository::Location;

#[derive(Clone, Debug, Args)]
pub struct Options {
    /// Rows of the month, all in one shard
    #[arg(long, default_value_t = 50_000_000, value_parser = clap::value_parser!(u64).range(1..))]
    rows: u64,
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..))]
    customers: u32,
    /// Rows of one file
    #[arg(long, default_value_t = 300_000, value_parser = clap::value_parser!(u32).range(1..))]
    file_rows: u32,
    /// Keeps the files in this new folder, instead of a temporary one
    #[arg(long)]
    folder: Option<PathBuf>,
}

/// Makes events with an id and five properties, for customers of equal size.
struct Generator {
    random: SmallRng,
    customers: Vec<String>,
    /// The next position of each slot.
    positions: Vec<u64>,
    /// The rows of each customer so far.
    counts: Vec<u64>,
    time: Timestamp,
    step: i64,
}

impl Generator {
    /// The id and the properties of an event.
    fn texts(&mut self) -> (String, String) {
        let random = &mut self.random;
        let properties = format!(
            r#"{{"user":"user-{}","build":{},"path":"/v1/chat","status":200,"latency_ms":{}}}"#,
            random.random_range(0..10_000),
            random.random_range(40..44),
            random.random_range(20..3_000)
        );
        (format!("{:032x}", random.random::<u128>()), properties)
    }

    /// Encodes the next rows, and returns the file with the time that encoding took.
    fn file(&mut self, cycle: CycleId, rows: u64) -> (Vec<u8>, Duration) {
        let (texts, mut file) = (Vec::from_iter((0..rows).map(|_| self.texts())), ArchiveRows::default());
        for (id, properties) in &texts {
            let index = self.random.random_range(0..self.customers.len());
            let (customer, quantity) = (self.customers[index].as_str(), self.random.random_range(1..5_000));
            let (slot, record) = (slot_of(customer), file.records.len() as u32);
            let position = self.positions[usize::from(slot.0)];
            file.rows.push(ArchiveRow { record, customer, position, cycle, late: false, counted: quantity });
            file.records.push(ArchiveRecord {
                slot,
                received: self.time,
                producer: "gateway",
                id: id.as_bytes(),
                sequence: None,
                account: customer,
                service: "llm",
                usage_type: "tokens",
                operation: "chat",
                region: "eu",
                attributes: vec![("model", ["small", "large"][self.random.random_range(0..2)])],
                meter: "tokens",
                scale: 0,
                quantity,
                start: self.time,
                end: None,
                amount: None,
                corrects: &[],
                properties: properties.as_bytes(),
                is_restated: false,
            });
            self.positions[usize::from(slot.0)] += 1;
            self.counts[index] += 1;
            self.time.0 += self.step;
        }
        let started = Instant::now();
        let (_, bytes) = encode(&file).remove(0);
        let took = started.elapsed();
        (bytes.into(), took)
    }
}

pub async fn run(options: &Options) -> Result<()> {
    let temporary = tempfile::tempdir()?;
    let folder = options.folder.clone().unwrap_or_else(|| temporary.path().join("archive"));
    std::fs::create_dir(&folder)?;
    let archive = Archive::connect(&Location::Folder(folder))?;

    let cycle: CycleId = "2026-09".parse()?;
    let mut generator = Generator {
        random: SmallRng::seed_from_u64(1),
        customers: (0..options.customers).map(|number| format!("customer-{number}")).collect(),
        positions: vec![0; usize::from(SLOTS)],
        counts: vec![0; options.customers as usize],
        time: cycle.start(),
        step: (cycle.end().0 - cycle.start().0) / options.rows as i64,
    };
    let (mut left, mut number, mut encoding) = (options.rows, 0, Duration::ZERO);
    while left > 0 {
        let rows = left.min(options.file_rows.into());
        let (file, took) = generator.file(cycle, rows);
        (left, number, encoding) = (left - rows, number + 1, encoding + took);
        let name =
            FileName { cycle, cluster: 1, shard: ShardId(1), number, slots: SlotRange { first: 0, last: SLOTS - 1 } };
        archive.create(&name, file.into()).await?;
    }

    let (index, started) = (generator.customers.len() / 2, Instant::now());
    let (customer, mut rows) = (&generator.customers[index], 0);
    let mut scan = archive.scan(Selection::new(customer, slot_of(customer), vec![cycle])).await?;
    while scan.fetch().await? {
        let count = |_: &Row<'_>| {
            rows += 1;
            ControlFlow::Continue(())
        };
        _ = scan.visit(count)?;
    }
    ensure!(rows == generator.counts[index], "the scan found {rows} of {} rows", generator.counts[index]);

    let (read, stored, all) = (scan.bytes_read() as f64, scan.bytes_stored() as f64, options.rows as f64);
    let micros = encoding.as_secs_f64() * 1e6 / all;
    println!("{} rows in {number} files: {:.1} bytes and {micros:.2} µs of encoding a row", options.rows, stored / all);
    println!(
        "one of {} customers: {rows} rows in {:.2} s, reading {:.1} of {:.1} MB ({:.2} %)",
        options.customers,
        started.elapsed().as_secs_f64(),
        read / 1e6,
        stored / 1e6,
        100.0 * read / stored
    );
    Ok(())
}
