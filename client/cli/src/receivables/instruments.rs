//! `instruments`: how a payer pays. `payers show` lists them.

use clap::{ArgGroup, Args, Subcommand};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::PutInstrumentRequest;

use super::add_instrument::put;
use super::payer_books::{PayerArguments, show_change};
use crate::output::Out;
use crate::{Exit, Globals};

/// The verbs of `instruments`.
#[derive(Subcommand, Clone, Debug)]
pub enum InstrumentsCommand {
    /// Add a payment method to a payer. Payment methods are tried in the order in which they were added
    Add(InstrumentArguments),
    /// Remove a payment method. Payments that were already submitted with it are not cancelled
    Remove {
        /// Name of the payment method to remove
        name: String,
        #[command(flatten)]
        whose: PayerArguments,
    },
}

/// Arguments of `instruments add`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("kind").required(true).args(["card", "debit", "transfer"]))]
pub struct InstrumentArguments {
    /// Name for the new payment method
    name: String,
    #[command(flatten)]
    whose: PayerArguments,
    /// Add a card, identified by the payment provider's token. Never pass a card number
    #[arg(long, value_name = "TOKEN")]
    card: Option<String>,
    /// Collect by SEPA direct debit from the account with this IBAN
    #[arg(long, value_name = "IBAN", requires_all = ["holder", "mandate", "signed"])]
    debit: Option<String>,
    /// Let the payer pay by bank transfer. Cash refunds go to the account with this IBAN
    #[arg(long, value_name = "IBAN", requires = "holder")]
    transfer: Option<String>,
    /// Name of the bank account holder
    #[arg(long, value_name = "NAME", conflicts_with = "card")]
    holder: Option<String>,
    /// ID of the direct debit mandate
    #[arg(long, value_name = "ID", conflicts_with_all = ["card", "transfer"])]
    mandate: Option<String>,
    /// Date on which the mandate was signed, such as 2026-10-17
    #[arg(long, value_name = "DAY", conflicts_with_all = ["card", "transfer"])]
    signed: Option<String>,
    #[command(flatten)]
    address: Box<AddressArguments>,
}

/// The account holder's address, for a direct debit.
#[derive(Args, Clone, Debug)]
struct AddressArguments {
    /// Street and house number of the account holder
    #[arg(long, requires = "town")]
    street: Option<String>,
    /// Postcode of the account holder
    #[arg(long, requires = "town")]
    postcode: Option<String>,
    /// Town of the account holder. A direct debit needs the address if your bank or the payer's bank is outside the
    /// European Economic Area
    #[arg(long, requires = "country", conflicts_with_all = ["card", "transfer"])]
    town: Option<String>,
    /// Country of the account holder, such as CH
    #[arg(long, value_name = "CODE", requires = "town")]
    country: Option<String>,
}

/// Runs a verb of `instruments`.
pub async fn run(command: InstrumentsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = match command {
        InstrumentsCommand::Add(arguments) => {
            let AddressArguments { street, postcode, town, country } = *arguments.address.clone();
            put(&client, request(arguments), [street, postcode, town, country].map(Option::unwrap_or_default)).await?
        }
        InstrumentsCommand::Remove { name, whose } => client.remove_instrument(whose.part(name)).await?,
    };
    show_change(reply, out);
    Ok(Exit::Ok)
}

fn request(arguments: InstrumentArguments) -> PutInstrumentRequest {
    let InstrumentArguments { name, whose, card, debit, transfer, holder, mandate, signed, address: _ } = arguments;
    let kind = match (&card, &debit) {
        (Some(_), _) => "card",
        (_, Some(_)) => "debit",
        _ => "transfer",
    };
    let (customer, payer) = whose.names();
    let [token, iban, holder, mandate, signed] =
        [card, debit.or(transfer), holder, mandate, signed].map(Option::unwrap_or_default);
    PutInstrumentRequest { customer, payer, name, kind: kind.to_owned(), token, iban, holder, mandate, signed }
}
