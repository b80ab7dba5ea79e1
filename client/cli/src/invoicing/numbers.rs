//! `numbers list`, `show` and `resume`: the issuer's series of invoice numbers.

use clap::Subcommand;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;

use super::bill_table::By;
use super::bills::show_bills;
use crate::output::Out;
use crate::{Exit, Globals};

/// `numbers ...`
#[derive(Subcommand, Clone, Debug)]
pub enum NumbersCommand {
    /// List the series of invoice numbers, and the numbers that have no bill
    List,
    /// Show the bill that has an invoice number, whichever customer it belongs to
    Show {
        /// Invoice number, such as 2026-0413
        number: String,
    },
    /// Resume numbering after a restore or a recovery
    Resume {
        /// Last invoice number that was issued, such as 2026-0420. Repeat the option for each series
        #[arg(long, value_name = "NUMBER")]
        last: Vec<String>,
        /// Confirm that the series without --last have issued no number since the backup
        #[arg(long)]
        others_unchanged: bool,
    },
}

/// Runs `numbers ...`.
pub async fn run(command: NumbersCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        NumbersCommand::List => show_series(&client.list_number_series(proto::ListNumberSeriesRequest {}).await?, out),
        NumbersCommand::Resume { last, others_unchanged } => {
            show_series(&client.resume_numbering(proto::ResumeNumberingRequest { last, others_unchanged }).await?, out);
        }
        NumbersCommand::Show { number } => {
            let proto::FindNumberReply { customer, cycle, number, .. } =
                client.find_number(proto::FindNumberRequest { invoice_number: number }).await?;
            let form = proto::BillForm::Canonical.into();
            let request = proto::ShowBillsRequest { customer, cycle, number, form, ..Default::default() };
            show_bills(&client.bills(request).await?.bills, By::Line, out)?;
        }
    }
    Ok(Exit::Ok)
}

fn show_series(reply: &proto::NumberSeriesReply, out: &Out) {
    if out.is_json() {
        return out.json(reply);
    }
    if reply.series.is_empty() {
        out.line("no bill has an invoice number yet; a catalogue defines the series in `issuer.numbering`");
    } else {
        let row = |own: &proto::NumberSeries| {
            vec![own.pattern.clone(), own.first.clone(), own.next.clone(), own.bills.to_string()]
        };
        out.table(&["series", "first", "next", "bills"], &[3], reply.series.iter().map(row).collect());
    }
    for proto::NumberGap { first, last, count } in reply.series.iter().flat_map(|own| &own.gaps) {
        out.line(&match count {
            1 => format!("without a bill: {first}"),
            _ => format!("without a bill: {first} to {last} ({count} numbers)"),
        });
    }
    if reply.paused {
        out.line("numbering is paused after a restore or a recovery, so bills that need a number wait");
        out.next("reckoner numbers resume --last NUMBER");
    }
}
