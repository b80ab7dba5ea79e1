//! Repeats an HTTP request with an idempotency key on every node.

use std::time::Duration;

use reckoner_sdk::trust::credentials::Credentials;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::terms::{ENTERPRISE, Terms};
use crate::cluster;
use crate::world::World;

/// Adds the cycle's account again, with the cycle as its key. Returns the whole response, or nothing if none came.
async fn add_account(node: u64, customer: &str, terms: &Terms) -> String {
    let (address, body) = (cluster::address(node), json!({ "id": terms.name("team") }).to_string());
    let request = format!(
        "POST /v1/customers/{customer}/accounts HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\
         idempotency-key: {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        terms.cycle,
        body.len()
    );
    let mut response = Vec::new();
    let exchange = async {
        let tls = Credentials::Secret(cluster::SECRET.clone()).tls().ok().flatten().expect("a secret has its TLS");
        let mut stream = tls.secure(cluster::connect(&address).await?, &address).await?;
        stream.write_all(request.as_bytes()).await?;
        stream.flush().await?;
        stream.read_to_end(&mut response).await
    };
    drop(timeout(Duration::from_secs(2), exchange).await);
    String::from_utf8_lossy(&response).into_owned()
}

/// Sends the request to all nodes at once. Faults may keep any of them from answering.
pub async fn send(world: &World, terms: &Terms) {
    futures::future::join_all(world.machines.iter().map(|machine| add_account(machine.number, ENTERPRISE, terms)))
        .await;
}

/// After the faults, some node has stored a reply, and another request with the same key is rejected.
pub async fn check(world: &World, terms: &Terms) -> turmoil::Result {
    let is_remembered = async || {
        for machine in &world.machines {
            if add_account(machine.number, ENTERPRISE, terms).await.contains("idempotent-replayed: true") {
                return add_account(machine.number, "ghost", terms).await.contains("ID_REUSED");
            }
        }
        false
    };
    match world.comes_to(is_remembered).await {
        true => Ok(()),
        false => Err(format!("the idempotency key of {} is not remembered", terms.cycle).into()),
    }
}
