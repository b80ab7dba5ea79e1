//! `catalogue set-price`: changes one price from a date, without editing the catalogue.

use std::time::Duration;

use clap::{ArgGroup, Args};
use reckoner_core::base::id::CatalogueName;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{PriceTier, SetPriceRequest};

use super::documents::{ApplyReport, wait};
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Arguments of `catalogue set-price`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("price").required(true))]
pub struct SetPriceArguments {
    /// Name of the catalogue
    name: CatalogueName,
    /// ID of the SKU, or of a price that several SKUs share
    sku: String,
    /// First day of the new price, such as 2026-09-16, or its first billing cycle, such as 2026-10
    #[arg(long, value_name = "DATE")]
    from: String,
    /// New rate, for a price without tiers
    #[arg(long, group = "price")]
    rate: Option<String>,
    /// New tier, as UP_TO:RATE or UP_TO:RATE:FLAT. Repeat it in ascending order, and leave UP_TO empty in the last tier
    #[arg(long = "tier", group = "price", value_name = "TIER", value_parser = parse_tier)]
    tiers: Vec<PriceTier>,
    /// Check the change and show its warnings without applying it
    #[arg(long)]
    dry_run: bool,
}

fn parse_tier(text: &str) -> Result<PriceTier, &'static str> {
    let (up_to, amounts) = text.split_once(':').ok_or("write a tier as 1000:0.50, and the last one as :0.40")?;
    let (rate, flat) = amounts.split_once(':').unwrap_or((amounts, ""));
    Ok(PriceTier { up_to: up_to.to_owned(), rate: rate.to_owned(), flat: flat.to_owned() })
}

pub(super) async fn run(arguments: SetPriceArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let SetPriceArguments { name, sku, from, rate, tiers, dry_run } = arguments;
    let summary = format!("the price of {sku} {} from {from}", if dry_run { "would change" } else { "changes" });
    let (job, rate) = (uuid::Uuid::now_v7().to_string(), rate.unwrap_or_default());
    let request = SetPriceRequest { name: name.to_string(), sku, from, rate, tiers, dry_run, job, wait_ms: 1_000 };
    let client = globals.connect().await?;
    let mut reply = client.set_price(request).await?;
    if reply.state == "running" {
        reply = wait(&client, &reply.job, Duration::from_secs(globals.timeout)).await?;
    }

    let report = ApplyReport::new(reply.job.clone(), &reply, &[]);
    if !dry_run && !report.is_done() {
        report.show(out);
        return Ok(report.ended(globals, out));
    }
    report.warn(out);
    if out.is_json() {
        out.json(&report);
    }
    out.line(&summary);
    if !dry_run {
        out.next(&format!(
            "if you keep the catalogue in a file, update it from 'reckoner catalogue show {}'",
            shell_word(name)
        ));
    }
    Ok(Exit::Ok)
}
