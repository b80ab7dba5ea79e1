//! `bills estimate`, `show`, `list` and `explain`; what makes bills, and what proves them, have files of their own.

use clap::{Args, Subcommand};
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::explain::{Explanation, explain};
use reckoner_render::wire::body_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

pub use super::bill_row::BillRow;
use super::bill_table::{By, Envelope, headline, show_bill};
use super::payer::check_payer;
use super::summary::{SummaryRow, show_summaries, summary};
use super::{analysis, close, invoice, on_demand, unpriced, verify};
use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// `bills ...`
#[derive(Subcommand, Clone, Debug)]
pub enum BillsCommand {
    /// Estimate the bill that will be issued if no more usage arrives
    Estimate(EstimateArguments),
    /// Issue a bill for unbilled usage: an interim bill if the billing cycle is open, or a correction for late or newly
    /// priced usage if it is closed
    Issue(close::IssueArguments),
    /// Issue a credit note against a bill, up to the amount that has not been credited yet
    Refund(close::RefundArguments),
    /// Cancel a bill with a full credit note, and issue it again under corrected documents. Shows only a preview unless
    /// you pass --confirm
    Void(on_demand::VoidArguments),
    /// Issue a one-off invoice with free lines
    Create(on_demand::CreateArguments),
    /// List the closed billing cycles that have usage without a charge, and bill or dismiss that usage
    Unpriced(unpriced::UnpricedArguments),
    /// Show issued bills with their lines
    Show(ShowArguments),
    /// List a customer's bills
    List(ListArguments),
    /// Explain a bill or one of its lines by tracing it to prices, contract clauses and usage counters
    Explain(ExplainArguments),
    /// Split the difference between two billing cycles into quantity, price, new and ended products, and clauses
    Variance(analysis::VarianceArguments),
    /// Show the amount that each discount, credit and reservation has saved a customer
    Savings(analysis::SavingsArguments),
    /// Write a bill as an invoice, in a single HTML or PDF file
    Print(invoice::PrintArguments),
    /// Export a billing cycle's bills, with the usage and prices they were computed from, to one file that 'bills
    /// verify' can check
    Export(verify::ExportArguments),
    /// Recompute the bills in a file written by 'bills export', without contacting the cluster. Exits with 2 if the
    /// results differ from the exported bills
    Verify(verify::VerifyArguments),
}

/// Whose bill of which cycle.
#[derive(Args, Clone, Debug)]
pub struct Which {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// Show only this payer's bill
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<AccountId>,
    /// Billing cycle, such as 2024-09
    #[arg(long)]
    pub cycle: CycleId,
}

impl Which {
    /// The same arguments for the next command.
    fn arguments(&self) -> String {
        whose(&self.customer, self.payer.as_ref(), &self.cycle)
    }
}

/// Arguments that name bills as the user did: a payer that was chosen stays chosen.
fn whose(customer: &AccountId, payer: Option<&AccountId>, cycle: &dyn std::fmt::Display) -> String {
    let payer = payer.map(|payer| format!(" --payer {}", shell_word(payer))).unwrap_or_default();
    format!("--customer {}{payer} --cycle {cycle}", shell_word(customer))
}

/// Arguments of `bills show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArguments {
    #[command(flatten)]
    pub which: Which,
    /// How to group the charges in the table
    #[arg(long, value_enum, default_value_t = By::Line)]
    pub by: By,
}

/// Arguments of `bills estimate`.
#[derive(Args, Clone, Debug)]
pub struct EstimateArguments {
    #[command(flatten)]
    pub shown: ShowArguments,
    /// Show the pro forma bill of this billing group (a set of accounts) instead of the payable bills. A pro forma bill
    /// is for information only
    #[arg(long, value_name = "GROUP", conflicts_with = "payer")]
    pub pro_forma: Option<GroupName>,
}

/// Arguments of `bills list`.
#[derive(Args, Clone, Debug)]
pub struct ListArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: AccountId,
    /// List only this payer's bills
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<AccountId>,
    /// List only the bills of this billing cycle, such as 2024-09
    #[arg(long)]
    pub cycle: Option<CycleId>,
}

/// Arguments of `bills explain`.
#[derive(Args, Clone, Debug)]
pub struct ExplainArguments {
    #[command(flatten)]
    pub which: Which,
    /// Number of the bill to explain. Defaults to the bill issued when the cycle closed, or to the latest bill if there
    /// is no such bill
    #[arg(long, value_name = "NUMBER")]
    pub bill: Option<String>,
    /// Number of the line to explain in detail. By default, every line is summarized in one sentence
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
    pub line: Option<u32>,
}

/// Runs `bills ...`.
pub async fn run(command: BillsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    // All but one of them ask the cluster.
    let client = async || globals.connect().await;
    match command {
        BillsCommand::Estimate(arguments) => estimate(&arguments, &client().await?, out).await,
        BillsCommand::Issue(arguments) => close::issue(&arguments, &client().await?, out).await,
        BillsCommand::Refund(arguments) => close::refund(&arguments, &client().await?, out).await,
        BillsCommand::Void(arguments) => on_demand::void(&arguments, &client().await?, out).await,
        BillsCommand::Create(arguments) => on_demand::create(&arguments, &client().await?, out).await,
        BillsCommand::Unpriced(arguments) => unpriced::run(&arguments, &client().await?, out).await,
        BillsCommand::Show(arguments) => show(&arguments, &client().await?, out).await,
        BillsCommand::List(arguments) => list(&arguments, &client().await?, out).await,
        BillsCommand::Explain(arguments) => explain_bill(&arguments, &client().await?, out).await,
        BillsCommand::Variance(arguments) => analysis::variance(arguments, &client().await?, out).await,
        BillsCommand::Savings(arguments) => analysis::savings(arguments, &client().await?, out).await,
        BillsCommand::Print(arguments) => invoice::run(&arguments, &client().await?, out).await,
        BillsCommand::Export(arguments) => verify::export(&arguments, &client().await?, out).await,
        BillsCommand::Verify(arguments) => verify::verify(&arguments, out),
    }
}

#[derive(Serialize)]
struct Bills {
    bills: Vec<BillRow>,
}

async fn estimate(arguments: &EstimateArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let (which, by, form) = (&arguments.shown.which, arguments.shown.by, proto::BillForm::Canonical);
    if let Some(group) = &arguments.pro_forma {
        let reply = client.pro_forma(&which.customer, group, Some(which.cycle), form).await?;
        show_bills(&reply.bills, by, out)?;
        if reply.bills.is_empty() {
            out.say(&format!(
                "the pro forma bill of billing group {group} for cycle {} is empty because no usage was recorded",
                which.cycle
            ));
        }
        return Ok(Exit::Ok);
    }
    let reply = client.estimate(&which.customer, which.payer.as_ref(), Some(which.cycle), form).await?;
    if let (Some(payer), true) = (&which.payer, reply.bills.is_empty()) {
        check_payer(client, &which.customer, payer).await?;
    }
    show_bills(&reply.bills, by, out)?;
    if out.is_json() {
        return Ok(Exit::Ok);
    }

    if reply.bills.iter().any(|bill| bill.shadow) {
        out.line(&format!("{} is in shadow for this customer, so its bill will charge nobody", which.cycle));
    }

    // An estimate leaves out what the cycle's bills have charged already, so people are told of those.
    let (customer, cycle) = (&which.customer, which.cycle);
    let issued = client.list_bills(customer, which.payer.as_ref(), Some(cycle)).await?;
    let verb = if issued.iter().any(|bill| bill.kind == "anniversary") { "bills issue" } else { "cycles close" };
    match (reply.bills.is_empty(), issued.is_empty()) {
        (true, true) => {
            out.say(&format!("nothing is owed for {cycle} because there is no unbilled usage"));
            out.next("reckoner usage push -f usage.jsonl");
        }
        (true, false) => {
            out.say(&format!("nothing is due for {cycle} beyond the {} already issued", count(issued.len(), "bill")));
            out.next(&format!("reckoner bills list {}", which.arguments()));
        }
        (false, is_first) => {
            if !is_first {
                out.say(&format!(
                    "this estimate is in addition to the {} already issued for {cycle}",
                    count(issued.len(), "bill")
                ));
            }
            out.next(&format!(
                "reckoner bills explain {} --line 1\n      or: reckoner {verb} {}",
                which.arguments(),
                whose(customer, None, &cycle)
            ));
        }
    }
    Ok(Exit::Ok)
}

async fn show(arguments: &ShowArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let (which, by) = (&arguments.which, arguments.by);
    let request = proto::ShowBillsRequest {
        customer: which.customer.to_string(),
        payer: which.payer.as_ref().map(ToString::to_string).unwrap_or_default(),
        cycle: which.cycle.to_string(),
        number: String::new(),
        form: proto::BillForm::Canonical.into(),
        freshness: None,
    };
    let reply = client.bills(request).await?;
    if let (Some(payer), true) = (&which.payer, reply.bills.is_empty()) {
        check_payer(client, &which.customer, payer).await?;
    }
    show_bills(&reply.bills, by, out)?;
    if reply.bills.is_empty() {
        let whose = which.payer.as_ref().unwrap_or(&which.customer);
        out.say(&format!("{whose} has no issued bill for {}", which.cycle));
        out.next(&format!("reckoner bills estimate {}", which.arguments()));
    } else {
        out.next(&format!("reckoner bills explain {} --line 1", which.arguments()));
    }
    Ok(Exit::Ok)
}

pub(super) fn show_bills(bills: &[proto::Bill], by: By, out: &Out) -> Result<(), Error> {
    let bodies: Result<Vec<(BillBody, Envelope)>, Error> =
        bills.iter().map(|bill| Ok((body_of(bill)?, Envelope::of(bill)))).collect();
    let bodies = bodies?;
    if out.is_json() {
        out.json(&Bills {
            bills: bodies.iter().map(|(body, envelope)| BillRow::new(body, envelope.clone())).collect(),
        });
    } else {
        for (body, envelope) in &bodies {
            show_bill(body, envelope, by, out);
        }
    }
    Ok(())
}

async fn list(arguments: &ListArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    let bills = client.list_bills(&arguments.customer, arguments.payer.as_ref(), arguments.cycle).await?;
    if let (Some(payer), true) = (&arguments.payer, bills.is_empty()) {
        check_payer(client, &arguments.customer, payer).await?;
    }
    let exit = if bills.iter().any(|bill| bill.status == "lost") { Exit::Degraded } else { Exit::Ok };
    if out.is_json() {
        let bills: Vec<SummaryRow> = bills.iter().map(summary).collect();
        out.json(&serde_json::json!({ "bills": bills }));
        return Ok(exit);
    }
    let customer = &arguments.customer;
    match bills.first() {
        None => {
            out.say(&format!("{customer} has no bills yet"));
            out.next(&format!(
                "reckoner accounts list\n      then: reckoner cycles close {}",
                whose(customer, None, &"CYCLE")
            ));
        }
        Some(first) => {
            show_summaries(&bills, out);
            out.next(&format!("reckoner bills show {}", whose(customer, arguments.payer.as_ref(), &first.cycle)));
        }
    }
    Ok(exit)
}

#[derive(Serialize)]
struct ExplainReport {
    #[serde(flatten)]
    envelope: Envelope,
    customer: AccountId,
    payer: AccountId,
    cycle: CycleId,
    explanations: Vec<Explanation>,
    entries: Vec<EntryRow>,
}

#[derive(Serialize)]
struct EntryRow {
    kind: String,
    id: String,
    version: String,
    entry: serde_json::Value,
}

async fn explain_bill(arguments: &ExplainArguments, client: &Client, out: &Out) -> Result<Exit, Error> {
    // The node returns the bill with the catalogue and contract entries behind its lines.
    let which = &arguments.which;
    let request = proto::ExplainRequest {
        customer: which.customer.to_string(),
        payer: which.payer.as_ref().map(ToString::to_string).unwrap_or_default(),
        cycle: which.cycle.to_string(),
        line: arguments.line,
        form: proto::BillForm::Canonical.into(),
        freshness: None,
        number: arguments.bill.clone().unwrap_or_default(),
    };
    let reply = client.explain(request).await?;
    let bill = reply.bill.ok_or_else(|| {
        Error::invalid("the node's response contains no bill; use a client of the same version as the node")
    })?;
    let body = body_of(&bill)?;

    // The client derives the explanations from the bill's body alone.
    let ids: Vec<u32> = match arguments.line {
        Some(line) => vec![line],
        None => body.lines.iter().map(|line| line.id).collect(),
    };
    let explanations: Option<Vec<Explanation>> = ids.iter().map(|id| explain(&body, *id)).collect();
    let explanations = explanations.ok_or_else(|| {
        Error::invalid(format!(
            "the bill has lines 1 to {}, so line {} does not exist",
            body.lines.len(),
            ids.first().unwrap_or(&0)
        ))
    })?;

    let entries = reply.entries.into_iter().map(|entry| EntryRow {
        kind: entry.kind,
        id: entry.id,
        version: entry.version.map(|version| format!("{} {}", version.name, version.version)).unwrap_or_default(),
        entry: serde_json::from_str(&entry.json).unwrap_or(serde_json::Value::String(entry.json)),
    });
    let entries: Vec<EntryRow> = entries.collect();

    if out.is_json() {
        let envelope = Envelope::of(&bill);
        out.json(&ExplainReport {
            envelope,
            customer: body.root,
            payer: body.payer,
            cycle: body.cycle,
            explanations,
            entries,
        });
        return Ok(Exit::Ok);
    }

    out.line(&headline(&body, &Envelope::of(&bill)));
    for explanation in &explanations {
        out.line(&explanation.to_string());
    }
    for entry in &entries {
        out.line(&format!("{} {} ({}): {}", entry.kind, entry.id, entry.version, entry.entry));
    }
    if arguments.line.is_none() {
        let number = arguments.bill.as_ref().map(|number| format!(" --bill {number}")).unwrap_or_default();
        out.next(&format!("reckoner bills explain {}{number} --line 1", which.arguments()));
    }
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use reckoner_shard::machine::simulate::{Simulation, simulate};

    use super::*;
    use crate::invoicing::printed::read_billed;

    fn body() -> BillBody {
        let catalogue = r#"{"kind":"Catalogue","name":"demo","currency":"USD","effective":"2024-09",
            "meters":[{"id":"calls","service":"api","usage_type":"calls"}],
            "skus":[{"id":"calls","match":{"service":"api"},"unit":"calls","rate":"0.01"}]}"#;
        let hierarchy = r#"{"kind":"Hierarchy","customer":"acme","catalogue":"demo",
            "cycles":{"first":"2024-09","close":"manual"}}"#;
        let record =
            r#"{"account":"acme","service":"api","usage_type":"calls","quantity":"150.5","start":"2024-09-18"}"#;
        let simulation = Simulation {
            catalogue: &serde_json::from_str(catalogue).unwrap(),
            contract: None,
            hierarchy: &serde_json::from_str(hierarchy).unwrap(),
            records: &[serde_json::from_str(record).unwrap()],
            cycle: "2024-09".parse().unwrap(),
            billed: &[],
            interim: false,
        };
        simulate(&simulation).unwrap().bodies.remove(0)
    }

    #[test]
    fn the_next_command_is_for_the_same_payer() {
        let (customer, payer) = (AccountId::new("acme").unwrap(), AccountId::new("p").unwrap());
        assert_eq!(whose(&customer, Some(&payer), &"2024-09"), "--customer acme --payer p --cycle 2024-09");
        assert_eq!(whose(&customer, None, &"2024-09"), "--customer acme --cycle 2024-09");
    }

    #[test]
    fn a_printed_bill_is_read_back_exactly() {
        let body = body();
        let folder = tempfile::tempdir().unwrap();
        let check = |text: String| {
            let path = folder.path().join("bill.json");
            std::fs::write(&path, text).unwrap();
            assert_eq!(read_billed(&path).unwrap(), std::slice::from_ref(&body));
        };
        check(serde_json::to_string(&Bills { bills: vec![BillRow::simulated(&body)] }).unwrap());
        check(serde_json::to_string(&BillRow::simulated(&body)).unwrap());
        let path = folder.path().join("other.json");
        std::fs::write(&path, "{}").unwrap();
        assert!(read_billed(&path).unwrap_err().to_string().contains("simulate -o json"));
    }

    #[test]
    fn a_bill_has_the_same_fields_on_the_wire() {
        let body = body();
        // 150.5 calls at 0.01 are 1.505, which rounds half up to 1.51 with a line of 0.005.
        let detail = reckoner_render::wire::detail(&body);
        assert_eq!((detail.total.as_str(), detail.payable.as_str()), ("1.505", "1.51"));
        let amounts: Vec<&str> = detail.lines.iter().map(|line| line.amount.as_str()).collect();
        assert_eq!(amounts, ["1.505", "0.005"]);
        assert_eq!((detail.lines[0].quantity.as_deref(), detail.lines[0].unit.as_str()), (Some("150.5"), "calls"));
        let canonical = reckoner_render::wire::bill(&body, proto::BillForm::Canonical);
        assert_eq!(body_of(&canonical).unwrap(), body);
        let forged = proto::Bill { body_hash: vec![0; 32].into(), ..canonical };
        assert!(body_of(&forged).is_err());
    }
}
