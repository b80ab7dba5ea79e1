//! Takes the business through its cycles, and checks the result after the storm.

use std::time::Duration;

use super::billing::BillingClerk;
use super::changes;
use super::keyed_calls;
use super::terms::Terms;
use super::wallet::{Wallet, spend_and_refund};
use crate::world::World;

/// The name of its machine.
pub const NAME: &str = "business";

/// They have ended before the run begins.
const CYCLES: [&str; 3] = ["2024-06", "2024-07", "2024-08"];

/// The number of its random numbers and of its first client.
const NUMBER: u64 = 90;

pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    world.check(run(&world).await.map_err(|error| format!("business: {error}")));
    Ok(())
}

async fn run(world: &World) -> turmoil::Result {
    let (client, mut random) = (world.client(NUMBER), world.random(NUMBER));
    let mut billing = BillingClerk::new(client.clone(), world.random(NUMBER + 1));
    let mut history: Vec<Terms> = Vec::new();
    changes::set_up(&client, CYCLES[0].parse()?).await?;
    let mut wallet = Wallet::open(&client, CYCLES[0].parse()?).await?;
    spend_and_refund(world, &mut random).await?;
    for cycle in CYCLES {
        wallet.top_up(world, &mut random).await?;
        let terms = Terms::draw(cycle.parse()?, history.last(), &mut random);
        changes::make_at_once(world, &terms, &mut random).await?;
        changes::check_in_force(&client, &terms).await?;
        keyed_calls::send(world, &terms).await;
        billing.live_through(&terms, history.last(), cycle == CYCLES[2]).await?;
        world.heard(&format!("the business has closed {cycle}"));
        history.push(terms);
    }

    while world.stormy() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    changes::check_no_trace(world, &client).await?;
    keyed_calls::check(world, &history[0]).await?;
    wallet.check(&client).await?;
    billing.check_bills(world).await
}
