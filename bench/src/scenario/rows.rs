//! Claim: one core of a node takes so many JSON rows with ids through `POST /v1/usage`, durable and counted once.
//! One node, the small workload, a producer's token; bodies are made before the time runs.

use std::time::Instant;

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use reckoner_sdk::client::Client;
use reckoner_server::local;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::ingest::{producer_token, set_up};
use crate::process;
use crate::server::Server;
use crate::workload::{Draw, Shape, draws};

/// Requests under way at once: enough to keep two cores busy while one waits for the disk.
const CALLERS: usize = 4;

/// Pushes so many rows in requests of `batch`, and prints one line.
pub async fn run(rows: usize, batch: usize) -> Result<()> {
    let (folder, shape) = (tempfile::tempdir()?, Shape::small());
    let server = Server::start(1, 8, folder.path())?;
    let client = Client::connect(&server.endpoints, local::administrator()).await?;
    set_up(&client, &shape).await?;
    let token = producer_token(&client).await?;
    let all: Vec<String> = draws(&shape, 1, rows).iter().enumerate().map(|(id, draw)| row(&shape, id, draw)).collect();
    let requests: Vec<String> = all.chunks(batch).map(|rows| request(&token, rows)).collect();

    let cpu = || process::cpu_seconds(server.pid()).unwrap_or(0.0);
    let (before, begun) = (cpu(), Instant::now());
    try_join_all((0..CALLERS).map(|own| send(&server.endpoints[0], requests.iter().skip(own).step_by(CALLERS))))
        .await?;
    let (seconds, cpu) = (begun.elapsed().as_secs_f64(), cpu() - before);

    let counted: u64 = client.status().await?.shards.iter().map(|shard| shard.records).sum();
    ensure!(counted == rows as u64, "{rows} rows were sent and {counted} are counted");
    let (rate, of_core) = (rows as f64 / seconds, rows as f64 / cpu);
    println!(
        "{rows} rows in requests of {batch}: {rate:.0} a second, {of_core:.0} a second of the node's processor time"
    );
    server.stop()
}

fn row(shape: &Shape, id: usize, draw: &Draw) -> String {
    let (account, meter) = shape.split(draw.counter);
    let (account, usage_type, quantity) = (shape.account_name(account), shape.usage_type(meter), draw.quantity);
    format!(
        r#"{{"id":"r-{id}","account":"{account}","service":"bench","usage_type":"{usage_type}","quantity":{quantity},"start":"2024-09-18T22:00:00Z"}}"#
    )
}

fn request(token: &str, rows: &[String]) -> String {
    let body = format!(r#"{{"producer":"bench","rows":[{}]}}"#, rows.join(","));
    let headers =
        format!("authorization: Bearer {token}\r\ncontent-type: application/json\r\ncontent-length: {}", body.len());
    format!(
        "POST /v1/usage?verdicts=problems HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n{headers}\r\n\r\n{body}"
    )
}

async fn send(address: &str, requests: impl Iterator<Item = &String>) -> Result<()> {
    for request in requests {
        let (mut stream, mut answer) = (TcpStream::connect(address).await?, String::new());
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut answer).await?;
        ensure!(answer.starts_with("HTTP/1.1 200"), "the node answers {answer:.500}");
    }
    Ok(())
}
