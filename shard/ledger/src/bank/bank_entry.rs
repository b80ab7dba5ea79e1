//! Entries of our bank statements. Each is recorded in the slot of its own id before anything else happens with it, and
//! the first decision on where it goes stands until a person undoes it. So it is booked once, however often and
//! whenever it is imported.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use serde::{Deserialize, Serialize};

use crate::day::Day;
use crate::ledger::PaymentId;

/// One movement on our account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankEntry {
    pub id: Box<str>,
    /// Stands for the statement that has shown it first.
    pub statement: u64,
    pub day: Day,
    /// Below zero it left the account.
    pub amount: Money,
    pub currency: Currency,
    pub text: Box<str>,
    /// Of a return: why.
    pub code: Box<str>,
    /// What the bank has charged within the amount.
    pub fee: Money,
    pub placement: Option<Placement>,
    pub stage: EntryStage,
}

/// How far an entry's money has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EntryStage {
    /// Its import has not ended. Importing it again goes on with it.
    Importing,
    /// It waits for a person, or is being booked where a person or a later import has placed it.
    Open,
    /// It has been booked where it was placed.
    Finished,
    /// It is being taken back from there.
    Undoing,
    /// Like `Open`, but only a person places it: an import would repeat the mistake.
    Undone,
}

/// A placement is undone in the entry's slot, then in the books of its payers, and then in the slot again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UndoStep {
    Begin,
    End,
    /// The payers have refused, and nothing has changed.
    Abort,
}

/// Where an entry's money goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Placement {
    Payer {
        root: AccountId,
        payer: AccountId,
    },
    /// In order.
    Payments(Vec<PaymentId>),
    /// All payments of a bank file and a day.
    Batch(Box<str>, Day),
    /// The provider pays out what it has collected.
    Provider,
    Other,
}

impl std::fmt::Display for Placement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Placement::Payer { payer, .. } => write!(f, "payer {payer}"),
            Placement::Payments(ids) if ids.len() == 1 => write!(f, "payment {}", ids[0]),
            Placement::Payments(ids) => write!(f, "{} payments", ids.len()),
            Placement::Batch(file, day) => write!(f, "file {file}, {day}"),
            Placement::Provider => f.write_str("the provider"),
            Placement::Other => f.write_str("no payer"),
        }
    }
}
