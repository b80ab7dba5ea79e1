//! `reservations`: the utilisation, coverage, amortised cost and saving of a customer's reservations.

use clap::Args;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ListReservationsReply, ListReservationsRequest, ReservationSummary};
use serde_json::json;

use crate::output::Out;
use crate::{Exit, Globals};

const HEADER: [&str; 11] =
    ["id", "plan", "account", "to", "budget", "used", "utilisation", "covered", "coverage", "amortised", "saving"];

/// Arguments of `reservations`.
#[derive(Args, Clone, Debug)]
pub struct ReservationsArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Billing cycle, such as 2026-09. Defaults to the current cycle, up to the end of the current hour
    #[arg(long)]
    pub cycle: Option<CycleId>,
}

pub async fn run(arguments: ReservationsArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (customer, cycle) = (arguments.customer.to_string(), arguments.cycle.map(|cycle| cycle.to_string()));
    let request = ListReservationsRequest { customer, cycle: cycle.unwrap_or_default() };
    let ListReservationsReply { cycle, currency, reservations, covered, coverage, amortised_cost, saving } =
        globals.connect().await?.list_reservations(request).await?;
    if out.is_json() {
        out.json(&json!({
            "cycle": cycle, "currency": currency, "reservations": reservations, "covered": covered,
            "coverage": coverage, "amortised_cost": amortised_cost, "saving": saving,
        }));
    } else if reservations.is_empty() {
        out.line(&format!("{} has no reservations in {cycle}", arguments.customer));
    } else {
        out.table(&HEADER, &[4, 5, 6, 7, 8, 9, 10], reservations.into_iter().map(cells).collect());
        out.line(&format!(
            "{cycle}: covered {covered} {currency}, coverage {}, amortised cost {amortised_cost}, saving {saving}",
            percent(coverage)
        ));
    }
    Ok(Exit::Ok)
}

fn cells(row: ReservationSummary) -> Vec<String> {
    let ReservationSummary { id, plan, account, to, budget, used, covered, amortised_cost, saving, .. } = row;
    let (utilisation, coverage) = (percent(row.utilisation), percent(row.coverage));
    vec![id, plan, account, to, budget, used, utilisation, covered, coverage, amortised_cost, saving]
}

fn percent(number: String) -> String {
    if number.is_empty() { "-".to_owned() } else { number + "%" }
}
