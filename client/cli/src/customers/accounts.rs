//! `accounts list`, `accounts show`; `accounts import` and `accounts move` have files of their own.

use clap::{Args, Subcommand};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use serde::Serialize;

use super::{accounts_add, accounts_import, accounts_move};
use crate::migration::{export, replay};
use crate::output::{Out, shell_word};
use crate::{Exit, Globals};

/// Rows of one answer.
const PAGE: u32 = 5_000;

/// `accounts ...`
#[derive(Subcommand, Clone, Debug)]
pub enum AccountsCommand {
    /// List all customers, or the accounts of one customer
    List(ListArguments),
    /// Show which customers an account has belonged to over time, with its payer and billing cycles
    Show(ShowArguments),
    /// Create single-account customers in bulk from a CSV or JSON Lines file
    Import(accounts_import::CustomerImportArguments),
    /// Move an account to another customer's hierarchy from a given date
    Move(accounts_move::MoveArguments),
    /// Add an account to a customer
    Add(accounts_add::AddArguments),
    /// Write a customer's documents and all its closed cycles to a directory, to move it to another cluster
    Export(export::CustomerExportArguments),
    /// Rebuild an exported customer in this cluster by billing its closed cycles in shadow. Exits with 2 if its totals
    /// or balances differ from the source's
    Replay(replay::ReplayArguments),
}

/// Arguments of `accounts list`.
#[derive(Args, Clone, Debug)]
pub struct ListArguments {
    /// List the accounts of this customer
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: Option<AccountId>,
}

/// Arguments of `accounts show`.
#[derive(Args, Clone, Debug)]
pub struct ShowArguments {
    /// ID of the account to show
    pub account: AccountId,
}

/// Runs `accounts ...`.
pub async fn run(command: AccountsCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        AccountsCommand::List(arguments) => list(&arguments, None, globals, out).await,
        AccountsCommand::Show(arguments) => show(&globals.connect().await?, &arguments.account, None, out).await,
        AccountsCommand::Import(arguments) => accounts_import::run(&arguments, globals, out).await,
        AccountsCommand::Add(arguments) => accounts_add::run(arguments, globals, out).await,
        AccountsCommand::Export(arguments) => export::run(&arguments, globals, out).await,
        AccountsCommand::Replay(arguments) => replay::run(&arguments, globals, out).await,
        AccountsCommand::Move(arguments) => accounts_move::run(&arguments, globals, out).await,
    }
}

#[derive(Serialize)]
struct HierarchyRow {
    customer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    email: String,
    catalogue: String,
    currency: String,
    payers: u32,
    accounts: u64,
    slot: u32,
    shard: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    contract: Option<String>,
    cycles: Vec<CycleRow>,
    #[serde(skip_serializing_if = "String::is_empty")]
    ends_on: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    wave: String,
}

#[derive(Serialize)]
struct CycleRow {
    cycle: String,
    state: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    grace_until: Option<String>,
}

#[derive(Serialize)]
struct AccountRow {
    account: String,
    customer: String,
    payer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    group: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    from: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
}

#[derive(Default, Serialize)]
struct AccountsReport {
    #[serde(skip_serializing_if = "Option::is_none")]
    profile: Option<serde_json::Value>,
    customers: Vec<HierarchyRow>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    accounts: Vec<AccountRow>,
}

fn hierarchy_row(hierarchy: &proto::Hierarchy) -> HierarchyRow {
    let cycles = hierarchy.cycles.iter().map(|cycle| CycleRow {
        cycle: cycle.cycle.clone(),
        state: cycle.state.clone(),
        grace_until: cycle.grace_until_ns.map(instant),
    });
    HierarchyRow {
        customer: hierarchy.customer.clone(),
        name: hierarchy.name.clone(),
        ends_on: hierarchy.ends_on.clone(),
        wave: hierarchy.wave.clone(),
        email: hierarchy.email.clone(),
        catalogue: hierarchy.catalogue.clone(),
        currency: hierarchy.currency.clone(),
        payers: hierarchy.payers,
        accounts: hierarchy.accounts,
        slot: hierarchy.slot,
        shard: hierarchy.shard,
        contract: hierarchy.contract.as_ref().map(|contract| format!("version {}", contract.version)),
        cycles: cycles.collect(),
    }
}

fn account_row(customer: &str, account: &proto::Account) -> AccountRow {
    AccountRow {
        account: account.id.clone(),
        customer: customer.to_owned(),
        payer: account.payer.clone(),
        group: account.group.clone(),
        from: account.from_ns.map(instant),
        until: account.until_ns.map(instant),
    }
}

fn instant(ns: i64) -> String {
    Timestamp(ns).to_string()
}

pub(super) async fn list(
    arguments: &ListArguments,
    search: Option<String>,
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let customer = arguments.customer.as_ref().map(ToString::to_string).unwrap_or_default();
    let mut listed = AccountsReport::default();
    let mut request = proto::ListAccountsRequest {
        customer: customer.clone(),
        page_size: PAGE,
        page_token: String::new(),
        freshness: None,
    };
    loop {
        let reply = match search.clone() {
            Some(query) => {
                let page_token = request.page_token.clone();
                client.search_customers(proto::SearchCustomersRequest { query, page_size: PAGE, page_token }).await?
            }
            None => client.list_accounts(request.clone()).await?,
        };
        // With a root named, each page repeats the one hierarchy.
        if customer.is_empty() || listed.customers.is_empty() {
            listed.customers.extend(reply.customers.iter().map(hierarchy_row));
        }
        listed.accounts.extend(reply.accounts.iter().map(|account| account_row(&customer, account)));
        if reply.next_page_token.is_empty() {
            break;
        }
        request.page_token = reply.next_page_token;
    }

    // Programs get all of it; people get a table and the next step.
    if out.is_json() {
        out.json(&listed);
        return Ok(Exit::Ok);
    }
    if search.is_some() && listed.customers.is_empty() {
        out.say("no customers match the search");
    } else if customer.is_empty() {
        if listed.customers.is_empty() {
            out.say("there are no customers yet");
            out.next("reckoner apply -f catalogue.yaml hierarchy.yaml");
            return Ok(Exit::Ok);
        }
        let first = listed.customers[0].customer.clone();
        show_hierarchies(listed.customers, out);
        out.next(&format!("reckoner accounts list --customer {}", shell_word(first)));
    } else {
        show_accounts(listed.accounts, out);
        out.next(&format!("reckoner usage get --customer {}", shell_word(customer)));
    }
    Ok(Exit::Ok)
}

fn show_hierarchies(customers: Vec<HierarchyRow>, out: &Out) {
    let has_names = customers.iter().any(|row| !row.name.is_empty());
    let has_waves = customers.iter().any(|row| !row.wave.is_empty());
    let rows = customers.into_iter().map(|row| {
        let end = (!row.ends_on.is_empty()).then(|| format!("end date {}", row.ends_on));
        let cycles =
            Vec::from_iter(row.cycles.iter().map(|cycle| format!("{} {}", cycle.cycle, cycle.state)).chain(end));
        let mut cells = vec![
            row.customer,
            row.catalogue,
            row.currency,
            row.payers.to_string(),
            row.accounts.to_string(),
            row.shard.to_string(),
            row.contract.unwrap_or_default(),
            cycles.join(", "),
        ];
        cells.extend(has_waves.then_some(row.wave));
        cells.extend(has_names.then_some(row.name));
        cells
    });
    let mut header = vec!["customer", "catalogue", "currency", "payers", "accounts", "shard", "contract", "cycles"];
    header.extend(has_waves.then_some("wave"));
    header.extend(has_names.then_some("name"));
    out.table(&header, &[3, 4, 5], rows.collect());
}

fn show_accounts(accounts: Vec<AccountRow>, out: &Out) {
    let rows = accounts.into_iter().map(|row| {
        let open = "-".to_owned();
        vec![
            row.account,
            row.customer,
            row.payer,
            row.group,
            row.from.unwrap_or_else(|| open.clone()),
            row.until.unwrap_or(open),
        ]
    });
    out.table(&["account", "customer", "payer", "group", "from", "until"], &[], rows.collect());
}

/// `profile` is added to the JSON output.
pub(super) async fn show(
    client: &Client,
    account: &AccountId,
    profile: Option<serde_json::Value>,
    out: &Out,
) -> Result<Exit, Error> {
    let reply = client.show_account(account).await?;
    let mut listed = AccountsReport { profile, ..AccountsReport::default() };
    for membership in &reply.memberships {
        let Some(hierarchy) = &membership.hierarchy else { continue };
        if !listed.customers.iter().any(|row| row.customer == hierarchy.customer) {
            listed.customers.push(hierarchy_row(hierarchy));
        }
        if let Some(account) = &membership.account {
            listed.accounts.push(account_row(&hierarchy.customer, account));
        }
    }
    if out.is_json() {
        out.json(&listed);
        return Ok(Exit::Ok);
    }
    let customer = listed.customers.first().map(|row| row.customer.clone());
    show_accounts(listed.accounts, out);
    out.line("");
    show_hierarchies(listed.customers, out);
    if let Some(customer) = customer {
        out.next(&format!("reckoner usage get --customer {} --account {}", shell_word(customer), shell_word(account)));
    }
    Ok(Exit::Ok)
}
