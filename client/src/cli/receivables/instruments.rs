//! `instruments`: how a payer pays. `payers show` lists them.

use clap::{ArgGroup, Args, Subcommand};

use super::payer_books::{PayerArguments, show_change};
use crate::cli::output::Out;
use crate::cli::{Exit, Globals};
use crate::error::Error;
use crate::proto::PutInstrumentRequest;

/// The verbs of `instruments`.
#[derive(Subcommand, Clone, Debug)]
pub enum InstrumentsCommand {
    /// Add a way to pay; they are tried in the order in which they were added
    Add(InstrumentArguments),
    /// Remove a way to pay; payments that have left with it go on
    Remove {
        /// The name of the instrument
        name: String,
        #[command(flatten)]
        whose: PayerArguments,
    },
}

/// Arguments of `instruments add`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("kind").required(true).args(["card", "debit", "transfer"]))]
pub struct InstrumentArguments {
    /// A name for the instrument
    name: String,
    #[command(flatten)]
    whose: PayerArguments,
    /// A card, by the provider's token and never by its number
    #[arg(long, value_name = "TOKEN")]
    card: Option<String>,
    /// SEPA direct debit from this account
    #[arg(long, value_name = "IBAN", requires_all = ["holder", "mandate", "signed"])]
    debit: Option<String>,
    /// The payer sends money by itself; what goes back goes to this account
    #[arg(long, value_name = "IBAN", requires = "holder")]
    transfer: Option<String>,
    /// Whose account it is
    #[arg(long, value_name = "NAME", conflicts_with = "card")]
    holder: Option<String>,
    /// The id of the debit's mandate
    #[arg(long, value_name = "ID", conflicts_with_all = ["card", "transfer"])]
    mandate: Option<String>,
    /// The day on which the mandate was signed
    #[arg(long, value_name = "DAY", conflicts_with_all = ["card", "transfer"])]
    signed: Option<String>,
}

/// Runs a verb of `instruments`.
pub async fn run(command: InstrumentsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let reply = match command {
        InstrumentsCommand::Add(arguments) => client.put_instrument(request(arguments)).await?,
        InstrumentsCommand::Remove { name, whose } => client.remove_instrument(whose.part(name)).await?,
    };
    show_change(reply, out);
    Ok(Exit::Ok)
}

fn request(arguments: InstrumentArguments) -> PutInstrumentRequest {
    let InstrumentArguments { name, whose, card, debit, transfer, holder, mandate, signed } = arguments;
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
