//! `accounts move`: an account goes from one hierarchy to another at a date.

use std::time::Duration;

use clap::{ArgGroup, Args};
use reckoner_core::account::transfer::AccountTransferDocument;
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::time::Timestamp;
use reckoner_core::placement::slot_of;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

use super::documents::wait;
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Arguments of `accounts move`.
#[derive(Args, Clone, Debug)]
#[command(group = ArgGroup::new("mode").required(true))]
pub struct MoveArguments {
    /// ID of the account to move. It cannot be a root account or a payer
    pub account: AccountId,
    /// Customer to move the account to
    #[arg(long, value_name = "CUSTOMER")]
    pub to: AccountId,
    /// Time from which the account's usage belongs to the new customer, such as 2026-12-01 or 2026-12-01T00:00:00Z
    #[arg(long, value_name = "TIME")]
    pub at: Timestamp,
    /// Account of the new customer that pays for the moved account. Defaults to the root account if it is a payer, and
    /// otherwise to the customer's first payer
    #[arg(long, value_name = "ACCOUNT")]
    pub payer: Option<AccountId>,
    /// Billing group of the new customer that the moved account joins
    #[arg(long, value_name = "GROUP")]
    pub group: Option<GroupName>,
    /// Check the move without applying it. Exits with 2 if the account would move, and with 1 if it cannot
    #[arg(long, group = "mode", visible_alias = "dry-run")]
    pub plan: bool,
    /// Move the account and wait until the move has finished
    #[arg(long, group = "mode")]
    pub apply: bool,
}

/// What `accounts move -o json` prints.
#[derive(Serialize)]
struct MoveReport {
    account: String,
    from: String,
    to: String,
    at: String,
    from_shard: u32,
    to_shard: u32,
    applied: bool,
}

/// Runs `accounts move`.
pub async fn run(arguments: &MoveArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let (account, to, at) = (&arguments.account, &arguments.to, arguments.at);

    // The directory knows the account's hierarchy at the time of the transfer.
    let known = client.resolve(vec![account.to_string()], true).await?;
    let memberships = known.accounts.first().map_or(&[][..], |known| known.memberships.as_slice());
    let holds = |own: &&proto::Membership| own.from_ns <= at.0 && own.until_ns.is_none_or(|until| at.0 < until);
    let Some(from) = memberships.iter().find(holds).map(|own| own.customer.clone()) else {
        let message = format!(
            "account '{account}' does not belong to any customer at the time of the move ({at}); see 'reckoner \
             accounts show {account}'"
        );
        return Err(Error::invalid(message));
    };

    // With nothing to change, the command only reports.
    let shards = (client.shard_of(slot_of(&from)).await?.0, client.shard_of(slot_of(to.as_str())).await?.0);
    let mut moved = MoveReport {
        account: account.to_string(),
        from: from.clone(),
        to: to.to_string(),
        at: at.to_string(),
        from_shard: shards.0,
        to_shard: shards.1,
        applied: false,
    };
    if from == to.as_str() {
        show(&moved, out);
        out.say("the account already belongs to that customer; nothing to change");
        return Ok(Exit::Ok);
    }

    // The transfer runs as an apply job of one document.
    let from = AccountId::new(&from).map_err(|error| Error::invalid(error.to_string()))?;
    let transfer = AccountTransferDocument {
        account: account.clone(),
        from,
        to: to.clone(),
        at,
        payer: arguments.payer.clone(),
        group: arguments.group.clone(),
    };
    let json = serde_json::to_vec(&transfer).map_err(|error| Error::invalid(error.to_string()))?;
    let source = format!("move of {account}");
    let document = proto::Document { kind: "AccountMove".to_owned(), json: json.into(), source, ..Default::default() };
    if arguments.plan {
        client.check_documents(proto::CheckRequest { documents: vec![document], retroactive: false }).await?;
        show(&moved, out);
        out.say("nothing was changed; use --apply to move the account");
        return Ok(Exit::Differences);
    }
    let job = client.apply(&uuid::Uuid::now_v7().to_string(), vec![document]).await?.job;

    // The job continues in the cluster even if the wait times out.
    let reply = wait(&client, &job, Duration::from_secs(globals.timeout)).await?;
    let refusal = reply.steps.iter().find_map(|step| step.refusal.as_ref());
    if let Some(refusal) = refusal {
        return Err(Error::refused(refusal.reason.clone(), refusal.detail.clone()));
    }
    moved.applied = reply.state == "done";
    show(&moved, out);
    if !moved.applied {
        out.say(&format!(
            "the move continues in the background as job {job}; until the job finishes, usage of account '{account}' \
             dated {at} or later is held back"
        ));
        return Ok(Exit::Unavailable);
    }
    Ok(Exit::Ok)
}

fn show(moved: &MoveReport, out: &Out) {
    if out.is_json() {
        return out.json(moved);
    }
    let row = vec![
        moved.account.clone(),
        moved.from.clone(),
        moved.from_shard.to_string(),
        moved.to.clone(),
        moved.to_shard.to_string(),
        moved.at.clone(),
    ];
    out.table(&["account", "from", "shard", "to", "shard", "at"], &[2, 4], vec![row]);
    if !moved.applied {
        return;
    }
    out.say(&format!("usage from {} onwards is billed to customer '{}'", moved.at, moved.to));
    out.next(&format!("reckoner accounts show {}", shell_word(&moved.account)));
}
