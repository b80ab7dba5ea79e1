//! Claim: `ingest` reaches so much of what this machine allows. The roofline is the least that any server must do for
//! workload W: take a batch from loopback, check its sum, make it durable on a majority, add each record to an exact
//! counter, and answer. It has no names, elections, recovery or snapshots, and its producers send prepared batches.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::mpsc;
use std::thread::{Scope, scope};
use std::time::Instant;

use anyhow::{Result, ensure};
use parking_lot::Mutex;

use super::ingest::{self, Options};
use crate::process;
use crate::workload::draws;

/// A record: 16 bytes of id, the counter's number and the quantity.
const RECORD_BYTES: usize = 32;

/// Batches that a producer prepares and then repeats: more than a cache holds.
const BATCHES: usize = 128;

/// A disk takes whole blocks from aligned memory without a copy.
const BLOCK: usize = 4_096;

/// Batches of a log's file, which is written in a circle.
const LOG_BATCHES: usize = 512;

/// Runs the roofline and then `ingest`, for each size of cluster, and prints a line each.
pub async fn run(options: &Options, sizes: &[u64]) -> Result<()> {
    println!("{} · records a second, and processor seconds a million with the producers'", process::machine());
    println!("{:<6} {:>11} {:>7} {:>11} {:>7} {:>6}", "nodes", "roofline", "CPU s", "ingest", "CPU s", "share");
    for &nodes in sizes {
        let options = Options { nodes, ..options.clone() };
        let (limit, cost) = tokio::task::block_in_place(|| roofline(&options))?;
        let run = ingest::run(&options).await?;
        let (rate, own) =
            (run.records_per_second, run.server_cpu_seconds_per_million + run.client_cpu_seconds_per_million);
        println!("{nodes:<6} {limit:>11.0} {cost:>7.3} {rate:>11.0} {own:>7.3} {:>4.0} %", 100.0 * rate / limit);
    }
    Ok(())
}

/// Records a second, and processor seconds for a million.
fn roofline(options: &Options) -> Result<(f64, f64)> {
    let (folder, records) = (tempfile::tempdir()?, options.batch_records);
    let bytes = (records * RECORD_BYTES + 4).next_multiple_of(BLOCK);
    let counters = || Mutex::new(vec![0_i128; options.shape.counters() as usize]);
    let replicas: Vec<Mutex<Vec<i128>>> = (0..options.nodes).map(|_| counters()).collect();
    let prepared: Vec<_> = (0..options.producers).map(|producer| prepare(options, producer, bytes)).collect();

    let cpu = || process::cpu_seconds(std::process::id()).unwrap_or(0.0);
    let (sent, seconds, cost) = scope(|threads| {
        // Each producer has a connection and a log of its own on every replica.
        let mut leaders = Vec::new();
        for producer in 0..options.producers {
            let start = |at: usize, followers| {
                let log = open_log(&folder.path().join(format!("{producer}-{at}")), bytes)?;
                serve(threads, Replica { counters: &replicas[at], log, records, bytes }, followers)
            };
            let followers = (1..replicas.len()).map(|at| start(at, Vec::new())).collect::<io::Result<_>>()?;
            leaders.push(start(0, followers)?);
        }

        let (begun, before) = (Instant::now(), cpu());
        let producers = leaders.into_iter().zip(&prepared);
        let producers: Vec<_> =
            producers.map(|(leader, own)| threads.spawn(move || produce(leader, own, options.seconds))).collect();
        let sent = producers.into_iter().map(|own| own.join().expect("a producer does not panic"));
        io::Result::Ok((sent.collect::<io::Result<Vec<_>>>()?, begun.elapsed().as_secs_f64(), cpu() - before))
    })?;

    let quantity: i128 = sent.iter().map(|(_, quantity)| quantity).sum();
    ensure!(replicas.iter().all(|own| own.lock().iter().sum::<i128>() == quantity), "a replica has miscounted");
    let records = (sent.iter().map(|(batches, _)| batches).sum::<usize>() * records) as f64;
    Ok((records / seconds, cost * 1e6 / records))
}

/// A producer's batches, each with the sum of its quantities.
fn prepare(options: &Options, producer: u32, bytes: usize) -> Vec<(Vec<u8>, i128)> {
    let all = draws(&options.shape, options.seed + u64::from(producer), BATCHES * options.batch_records);
    let batches = all.chunks(options.batch_records).map(|some| {
        let fields =
            (0..).zip(some).flat_map(|(id, own)| [producer.into(), id, own.counter.into(), own.quantity as u64]);
        let mut batch: Vec<u8> = fields.flat_map(u64::to_le_bytes).collect();
        batch.resize(bytes - 4, 0);
        batch.extend(crc32c::crc32c(&batch).to_le_bytes());
        (batch, some.iter().map(|own| i128::from(own.quantity)).sum())
    });
    batches.collect()
}

/// Sends one batch after the other; how many were answered, and their quantity.
fn produce(leader: SocketAddr, batches: &[(Vec<u8>, i128)], seconds: f64) -> io::Result<(usize, i128)> {
    let (mut stream, begun, mut sent) = (connect(leader)?, Instant::now(), (0, 0));
    for (batch, quantity) in batches.iter().cycle().take_while(|_| begun.elapsed().as_secs_f64() < seconds) {
        stream.write_all(batch)?;
        stream.read_exact(&mut [0])?;
        sent = (sent.0 + 1, sent.1 + quantity);
    }
    Ok(sent)
}

struct Replica<'a> {
    counters: &'a Mutex<Vec<i128>>,
    log: File,
    /// Of a batch.
    records: usize,
    bytes: usize,
}

/// Serves one connection until it is closed.
fn serve<'s>(threads: &'s Scope<'s, '_>, replica: Replica<'s>, followers: Vec<SocketAddr>) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let (confirm, confirmed) = mpsc::channel();
    let followers = followers.into_iter().map(connect).collect::<io::Result<Vec<TcpStream>>>()?;
    for follower in &followers {
        let (mut answers, confirm) = (follower.try_clone()?, confirm.clone());
        threads.spawn(move || {
            (0..).take_while(|_| answers.read_exact(&mut [0]).is_ok()).for_each(|number| _ = confirm.send(number));
        });
    }
    threads.spawn(move || {
        // The connection's end is the only error that leaves the sums right, and those are checked.
        let _ = listener.accept().and_then(|(stream, _)| replica.answer(stream, &followers, &confirmed));
        followers.iter().for_each(|follower| _ = follower.shutdown(std::net::Shutdown::Write));
    });
    Ok(address)
}

impl Replica<'_> {
    fn answer(
        &self,
        mut stream: TcpStream,
        followers: &[TcpStream],
        confirmed: &mpsc::Receiver<usize>,
    ) -> io::Result<()> {
        stream.set_nodelay(true)?;
        let mut memory = vec![0; self.bytes + BLOCK];
        let aligned = memory.as_ptr().align_offset(BLOCK);
        let batch = &mut memory[aligned..][..self.bytes];
        for number in 0.. {
            stream.read_exact(batch)?;
            let (body, sum) = batch.split_last_chunk::<4>().expect("a batch ends with its checksum");
            if crc32c::crc32c(body).to_le_bytes() != *sum {
                return Err(io::ErrorKind::InvalidData.into());
            }
            followers.iter().try_for_each(|mut follower| follower.write_all(batch))?;

            // The records are counted while the disk works.
            scope(|threads| {
                threads.spawn(|| self.count(body));
                self.log.write_all_at(batch, (number % LOG_BATCHES * self.bytes) as u64)?;
                self.log.sync_data()
            })?;
            if !followers.is_empty() {
                confirmed.iter().find(|own| *own == number).ok_or(io::ErrorKind::BrokenPipe)?;
            }
            stream.write_all(&[1])?;
        }
        Ok(())
    }

    fn count(&self, batch: &[u8]) {
        let mut counters = self.counters.lock();
        for [.., counter, quantity] in &batch.as_chunks::<8>().0.as_chunks::<4>().0[..self.records] {
            counters[u64::from_le_bytes(*counter) as usize] += i128::from(u64::from_le_bytes(*quantity));
        }
    }
}

/// A file whose blocks exist, so that a flush writes no metadata; past the system's cache where the disk allows it.
fn open_log(path: &Path, bytes: usize) -> io::Result<File> {
    let mut file = File::create(path)?;
    file.write_all(&vec![1; LOG_BATCHES * bytes])?;
    file.sync_all()?;
    Ok(File::options().write(true).custom_flags(libc::O_DIRECT).open(path).unwrap_or(file))
}

fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    Ok(stream)
}
