//! `sellers`: what a marketplace seller has sold. Its statements are its bills, and its payouts are its payments.

use std::collections::BTreeMap;

use clap::Subcommand;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ListSalesRequest, Sale};
use serde_json::json;

use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `sellers`.
#[derive(Subcommand, Clone, Debug)]
pub enum SellersCommand {
    /// List a seller's sales by bill, with the part that buyers have paid
    Sales {
        /// The seller's customer ID
        #[arg(value_name = "SELLER")]
        seller: AccountId,
        /// Include only sales that were billed or changed on this day or later, in UTC
        #[arg(long, value_name = "DAY")]
        from: Option<String>,
        /// End date in UTC. This day is not included
        #[arg(long, value_name = "DAY")]
        until: Option<String>,
    },
}

/// Runs a verb of `sellers`.
pub async fn run(command: SellersCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let SellersCommand::Sales { seller, from, until } = command;
    let (customer, from, until) = (seller.to_string(), from.unwrap_or_default(), until.unwrap_or_default());
    let request = ListSalesRequest { customer, from, until, page_token: String::new() };
    let sales = globals.connect().await?.all_sales(request).await?;
    if out.is_json() {
        out.json(&json!({ "sales": sales }));
    } else if sales.is_empty() {
        out.say(&format!("no sales of '{seller}' were billed or changed on these days"));
    } else {
        let has_invoice_numbers = sales.iter().any(|sale| !sale.invoice_number.is_empty());
        let row = |Sale { buyer, bill, service, offer, sale, collected, change, currency, invoice_number, .. }| {
            let mut cells = vec![buyer, bill, service, offer, sale, collected, change, currency];
            cells.extend(has_invoice_numbers.then_some(invoice_number));
            cells
        };
        let totals = totals(&sales);
        let mut headings = vec!["buyer", "bill", "service", "offer", "sale", "collected", "change", "currency"];
        headings.extend(has_invoice_numbers.then_some("invoice"));
        out.table(&headings, &[4, 5, 6], sales.into_iter().chain(totals).map(row).collect());
    }
    Ok(Exit::Ok)
}

/// One row for each currency.
fn totals(sales: &[Sale]) -> Vec<Sale> {
    let mut sums: BTreeMap<Currency, [Money; 3]> = BTreeMap::new();
    for own in sales {
        let Ok(currency) = own.currency.parse() else { continue };
        for (sum, amount) in sums.entry(currency).or_default().iter_mut().zip([&own.sale, &own.collected, &own.change])
        {
            sum.0 = sum.0.saturating_add(amount.parse::<Money>().unwrap_or_default().0);
        }
    }
    let row = |(currency, sums): (Currency, [Money; 3])| {
        let [sale, collected, change] = sums.map(|sum| sum.digits(currency));
        Sale { buyer: "total".to_owned(), sale, collected, change, currency: currency.to_string(), ..Sale::default() }
    };
    sums.into_iter().map(row).collect()
}
