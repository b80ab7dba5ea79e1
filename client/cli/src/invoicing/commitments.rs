//! `commitments`: the burn-down of annual spend commitments, for one customer or for all.

use clap::Subcommand;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_render::export::table::defused;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    CommitmentBurnDown, CommitmentFailure, ListAllCommitmentsReply, ListAllCommitmentsRequest, ListCommitmentsRequest,
};
use serde_json::json;

use crate::output::Out;
use crate::receivables::reports::print_csv;
use crate::{Exit, Globals};

/// The most that the cluster returns at once.
const PAGE_COMMITMENTS: u32 = 10_000;

const CSV_HEADER: &str = "customer,clause,currency,from,until,months_left,committed,carried_in,direct_spend,\
    marketplace_spend,marketplace_cap,counted,remaining,forecast,forecast_carried_out,forecast_shortfall,\
    monthly_needed,remaining_years";

/// The verbs of `commitments`.
#[derive(Subcommand, Clone, Debug)]
pub enum CommitmentsCommand {
    /// List the commitments in their running contract year, largest forecast shortfall first
    List {
        /// Show results for this customer only
        #[arg(long, value_name = "ACCOUNT")]
        customer: Option<AccountId>,
        /// Number of commitments to list. Defaults to 100, or to all with --csv
        #[arg(long, value_name = "COUNT", conflicts_with = "customer")]
        #[arg(value_parser = clap::value_parser!(u32).range(1..))]
        limit: Option<u32>,
        /// Print CSV
        #[arg(long)]
        csv: bool,
    },
}

/// Runs a verb of `commitments`.
pub async fn run(command: CommitmentsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let CommitmentsCommand::List { customer, limit, csv } = command;
    let client = globals.connect().await?;
    let ListAllCommitmentsReply { commitments, total, failures, .. } = match customer {
        Some(customer) => {
            let request = ListCommitmentsRequest { customer: customer.to_string() };
            let commitments = client.list_commitments(request).await?.commitments;
            ListAllCommitmentsReply { total: commitments.len() as u64, commitments, ..Default::default() }
        }
        None => first_of_all(&client, limit.unwrap_or(if csv { u32::MAX } else { 100 })).await?,
    };

    if csv {
        let header = CSV_HEADER.split(',').map(str::to_owned).collect();
        print_csv(std::iter::once(header).chain(commitments.into_iter().map(csv_row)))?;
    } else if out.is_json() {
        out.json(&json!({ "commitments": commitments, "total": total, "failures": failures }));
    } else {
        show(&commitments, total, out);
    }
    for CommitmentFailure { customer, problem } in &failures {
        out.warn(&format!("the commitments of {customer} are missing: {problem}"));
    }
    Ok(if failures.is_empty() { Exit::Ok } else { Exit::Degraded })
}

async fn first_of_all(client: &Client, limit: u32) -> Result<ListAllCommitmentsReply, Error> {
    let mut all = ListAllCommitmentsReply::default();
    loop {
        let page_size = (limit - all.commitments.len() as u32).min(PAGE_COMMITMENTS);
        let request = ListAllCommitmentsRequest { page_size, page_token: all.next_page_token };
        let mut page = client.list_all_commitments(request).await?;
        page.commitments.splice(..0, all.commitments);
        if page.next_page_token.is_empty() || page.commitments.len() >= limit as usize {
            return Ok(page);
        }
        all = page;
    }
}

fn show(commitments: &[CommitmentBurnDown], total: u64, out: &Out) {
    if commitments.is_empty() {
        return out.line("no running commitments");
    }
    let header = [
        "customer",
        "clause",
        "until",
        "months",
        "committed",
        "counted",
        "remaining",
        "forecast",
        "shortfall",
        "needed/month",
        "",
    ];
    let cells = |row: &CommitmentBurnDown| {
        let months = row.months_left.to_string();
        let cells = [
            &row.customer,
            &row.clause,
            &row.until,
            &months,
            &row.committed,
            &row.counted,
            &row.remaining,
            &row.forecast,
            &row.forecast_shortfall,
            &row.monthly_needed,
            &row.currency,
        ];
        cells.map(|cell| if cell.is_empty() { "-".to_owned() } else { cell.clone() }).into()
    };
    out.table(&header, &[3, 4, 5, 6, 7, 8, 9], commitments.iter().map(cells).collect());

    for row in commitments {
        let notes = [
            (&row.carried_in, "is carried into this year"),
            (&row.forecast_carried_out, "is forecast to be carried out of this year"),
            (&row.remaining_years, "for the remaining years is also due at its early end"),
        ];
        for (amount, note) in notes.iter().filter(|(amount, _)| amount.parse().is_ok_and(|sum: Money| !sum.is_zero())) {
            let amount =
                amount.strip_prefix('-').map_or(amount.to_string(), |surplus| format!("a surplus of {surplus}"));
            out.line(&format!("{} {}: {amount} {} {note}", row.customer, row.clause, row.currency));
        }
    }
    if commitments.iter().any(|row| row.forecast.is_empty()) {
        out.say("a contract year has a forecast from its second month on");
    }
    if total > commitments.len() as u64 {
        out.say(&format!(
            "these are the first {} of {total} commitments; for more, use --limit or --csv",
            commitments.len()
        ));
    }
}

fn csv_row(row: CommitmentBurnDown) -> Vec<String> {
    vec![
        defused(&row.customer),
        defused(&row.clause),
        row.currency,
        row.from,
        row.until,
        row.months_left.to_string(),
        row.committed,
        row.carried_in,
        row.direct_spend,
        row.marketplace_spend,
        row.marketplace_cap,
        row.counted,
        row.remaining,
        row.forecast,
        row.forecast_carried_out,
        row.forecast_shortfall,
        row.monthly_needed,
        row.remaining_years,
    ]
}
