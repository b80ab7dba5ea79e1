//! The shards of a backup are copied at different moments. Whichever side is behind, a restore leaves a seller with
//! exactly what its buyers' ledgers have collected. The sellers' other tests are in `tests/finance`, except for gRPC.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_files::backup::layout::{MANIFEST, Manifest, image_name};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{CreateTokenRequest, GetUsageRequest, Grant, PushRowsRequest, Role, UsageRow};
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_tests::participants::marketplace::{catalogues, import_of};
use reckoner_tests::shop::{Shop, eventually};
use serde_json::json;

const BUYERS: usize = 8;

/// Bills a sale of 100.00, and receives a part of it.
async fn sell(shop: &Shop, buyer: usize, paid: usize) -> anyhow::Result<()> {
    shop.run(&format!("bills create --customer b{buyer} --reference one --line Database 1 100 --service db")).await?;
    shop.run(&format!("payments receive --customer b{buyer} --amount {paid} --reference r{paid}")).await
}

async fn await_proceeds(shop: &Shop, amount: usize) -> anyhow::Result<()> {
    let request = GetUsageRequest { customer: "dbco".into(), cycle: "2026-09".into(), ..Default::default() };
    let expected: Money = amount.to_string().parse()?;
    eventually(&format!("proceeds of {amount}"), async || {
        let counters = shop.client.usage(request.clone()).await?.counters;
        let amounts: Vec<Money> = counters.iter().map(|own| own.quantity.parse()).collect::<Result<_, _>>()?;
        Ok((amounts == [expected; 2]).then_some(()))
    })
    .await
}

/// Replaces one shard of a backup by its state in an earlier backup.
fn set_back(backup: &Path, earlier: &Path, shard: u32) -> anyhow::Result<()> {
    let (mut manifest, old, name) = (Manifest::read(backup)?, Manifest::read(earlier)?, image_name(shard));
    let at = manifest.shards.iter().position(|own| own.shard == shard).context("a shard")?;
    manifest.shards[at] = old.shards[at].clone();
    *manifest.files.iter_mut().find(|own| own.name == name).context("an image")? =
        old.files.into_iter().find(|own| own.name == name).context("an image")?;
    std::fs::copy(earlier.join(&name), backup.join(&name))?;
    Ok(std::fs::write(backup.join(MANIFEST), manifest.text())?)
}

async fn open_market() -> anyhow::Result<Shop> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.client.apply("market", catalogues("2026-09")).await?;
    assert_eq!(shop.client.job("market", Duration::from_secs(90)).await?.state, "done");
    shop.client.import(import_of("vendors", "2026-09", ["dbco".to_owned()])).await?;
    shop.client.import(import_of("market", "2026-09", (0..BUYERS).map(|own| format!("b{own}")))).await?;
    Ok(shop)
}

async fn restore_with_one_shard_behind(is_seller_behind: bool) -> anyhow::Result<()> {
    let mut shop = open_market().await?;

    // Even buyers have paid 10 at the earlier backup, and odd ones have no bill yet. Then each pays 30 more.
    for buyer in (0..BUYERS).step_by(2) {
        sell(&shop, buyer, 10).await?;
    }
    await_proceeds(&shop, 10 * BUYERS / 2).await?;
    shop.back_up().await?;
    let (backup, earlier) = (shop.folder.path().join("backup"), shop.folder.path().join("earlier"));
    std::fs::rename(&backup, &earlier)?;
    for buyer in 0..BUYERS {
        sell(&shop, buyer, 30).await?;
    }
    await_proceeds(&shop, 35 * BUYERS).await?;
    shop.back_up().await?;

    let of_seller = shop.client.shard_of(slot_of("dbco")).await?;
    let behind = if is_seller_behind { of_seller } else { ShardId(3 - of_seller.0) };
    let (mut expected, mut kinds_behind) = (35 * BUYERS, [false; 2]);
    for buyer in 0..BUYERS {
        if shop.client.shard_of(slot_of(&format!("b{buyer}"))).await? == behind {
            expected -= 30;
            kinds_behind[buyer % 2] = true;
        }
    }
    assert!(kinds_behind == [true; 2] && expected > 5 * BUYERS, "the buyers must lie on both shards");
    set_back(&backup, &earlier, behind.0)?;
    shop.restore().await?;
    await_proceeds(&shop, expected).await?;

    sell(&shop, 0, 7).await?;
    await_proceeds(&shop, expected + 7).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seller_that_is_behind_in_a_backup_catches_up() -> anyhow::Result<()> {
    restore_with_one_shard_behind(true).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seller_gives_back_what_its_buyers_have_lost_in_a_backup() -> anyhow::Result<()> {
    restore_with_one_shard_behind(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sellers_token_pushes_only_its_own_rows() -> anyhow::Result<()> {
    let shop = open_market().await?;
    let grant = Some(Grant { roles: vec![Role::Producer.into()], services: vec!["db".into()], ..Grant::default() });
    let token = shop.client.create_token(CreateTokenRequest { name: "db".into(), grant, ..Default::default() }).await?;
    let seller = Client::lazy(&shop.cluster.endpoints(), Credentials::Token(token.text).into())?;

    let start_ns = "2026-09-10".parse::<Timestamp>()?.0;
    let row = |service: &str| UsageRow {
        id: service.into(),
        account: "b0".into(),
        service: service.into(),
        usage_type: "units".into(),
        quantity: "5".into(),
        start_ns,
        ..UsageRow::default()
    };
    let rows = ["db", "cdn", "api"].map(row).into();
    let reply = seller.push_rows(PushRowsRequest { producer: "meter".into(), epoch: None, rows }).await?;
    let rejected = reply.verdicts.iter().filter(|own| format!("{own:?}").contains("only for service db"));
    assert_eq!(rejected.map(|own| own.count).sum::<u32>(), 2, "{reply:?}");

    let request = GetUsageRequest { customer: "b0".into(), cycle: "2026-09".into(), ..Default::default() };
    let counters = shop.client.usage(request).await?.counters;
    assert_eq!(counters.iter().map(|own| (&*own.service, &*own.quantity)).collect::<Vec<_>>(), [("db", "5")]);
    Ok(())
}
