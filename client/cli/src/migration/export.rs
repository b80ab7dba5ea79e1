//! `accounts export`: writes everything that `accounts replay` needs to rebuild a customer.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::Args;
use reckoner_core::base::id::{AccountId, CatalogueName};
use reckoner_render::wire::SHADOW;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CustomerProfile, ShowProfileRequest};
use reckoner_sdk::wire::profiles::metadata_in;
use serde_json::json;
use serde_json::value::RawValue;

use crate::customers::counterparts::found;
use crate::invoicing::verify::fetch;
use crate::output::{Out, count, shell_word};
use crate::replay::files::{CustomerFile, ExportFolder, FORMAT, Profile};
use crate::replay::state::{CustomerState, unreadable};
use crate::{Exit, Globals};

/// Arguments of `accounts export`.
#[derive(Args, Clone, Debug)]
pub struct CustomerExportArguments {
    /// Customer ID, which is the ID of the customer's root account
    #[arg(long, value_name = "ACCOUNT")]
    customer: AccountId,
    /// Directory to write to. It can hold an earlier export of the same customer
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
}

/// Runs `accounts export`.
pub async fn run(arguments: &CustomerExportArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let (client, customer, folder) = (&globals.connect().await?, &arguments.customer, ExportFolder(&arguments.out));
    let state = CustomerState { client, customer };
    let latest = state.hierarchy(None).await?;
    if latest.cycles.ends_on.is_some() {
        return Err(Error::invalid(format!(
            "customer '{customer}' has an end date, so it cannot be moved; let it end here"
        )));
    }
    if folder.customer_path().exists() && folder.read_customer()?.customer != *customer {
        return Err(Error::invalid(format!(
            "{} holds another customer; name a new directory",
            arguments.out.display()
        )));
    }
    let file = customer_file(state).await?;
    if file.hierarchy()? != latest {
        out.warn(&format!("payers or groups change after {}; apply that change in the other cluster too", file.open));
    }

    let cycles = std::iter::successors(Some(latest.cycles.first), |own| Some(own.next()));
    let cycles = Vec::from_iter(cycles.take_while(|own| *own < file.open));
    for cycle in &cycles {
        let bundle = fetch(client, customer, None, *cycle, true).await?;
        ExportFolder::write(&folder.cycle_path(*cycle), bundle.text().as_bytes())?;
    }
    write_catalogue(client, &latest.catalogue, folder).await?;
    ExportFolder::write(&folder.customer_path(), &serde_json::to_vec_pretty(&file).map_err(unreadable)?)?;

    let name = arguments.out.display().to_string();
    if out.is_json() {
        out.json(&json!({ "customer": customer, "out": name, "cycles": cycles, "open": file.open }));
    }
    out.line(&format!(
        "{name}: customer {customer} with {}; {} is open",
        count(cycles.len(), "closed cycle"),
        file.open
    ));
    out.next(&format!("in the other cluster: reckoner accounts replay {} --wave NAME", shell_word(name)));
    Ok(Exit::Ok)
}

async fn customer_file(state: CustomerState<'_>) -> Result<CustomerFile, Error> {
    let CustomerState { client, customer } = state;
    let open =
        state.open_cycle().await?.ok_or_else(|| Error::invalid(format!("customer '{customer}' does not exist")))?;
    let hierarchy = state.hierarchy(Some(open)).await?;
    let raw = |json: &[u8]| serde_json::from_slice::<Box<RawValue>>(json).map_err(unreadable);
    let contracts = client.recent_documents(customer).await?.contracts;
    let contracts = contracts.iter().map(|own| Ok((own.effective.parse().map_err(unreadable)?, raw(&own.json)?)));

    let mut bill_counts: BTreeMap<String, u32> = BTreeMap::new();
    let bills = client.list_bills(customer, None, None).await?;
    let last_real = bills.iter().filter(|own| own.status != SHADOW).map(|own| own.cycle.clone()).max();
    for bill in bills.into_iter().filter(|own| last_real.as_ref().is_some_and(|last| own.cycle <= *last)) {
        let number = bill.number.rsplit_once('-').and_then(|(_, number)| number.parse().ok()).unwrap_or(0);
        bill_counts.entry(bill.payer).and_modify(|count| *count = number.max(*count)).or_insert(number);
    }
    let profile =
        found(client.show_profile(ShowProfileRequest { customer: customer.to_string(), freshness: None }).await)?;
    let CustomerProfile {
        name,
        email,
        address,
        country,
        tax_id,
        language,
        metadata,
        city,
        postal_code,
        state: region,
        ..
    } = profile.unwrap_or_default();
    Ok(CustomerFile {
        format: FORMAT,
        cluster: client.refresh_routes().await?.cluster,
        customer: customer.clone(),
        open,
        is_open_shadow: state.is_shadow(&hierarchy, open).await?,
        hierarchy: raw(&hierarchy.canonical())?,
        contracts: contracts.collect::<Result<_, Error>>()?,
        profile: Profile {
            name,
            email,
            address,
            country,
            tax_id,
            language,
            metadata: metadata_in(&metadata)?,
            city,
            postal_code,
            state: region,
        },
        balances: state.balances(open).await?,
        bill_counts,
    })
}

async fn write_catalogue(client: &Client, name: &CatalogueName, folder: ExportFolder<'_>) -> Result<(), Error> {
    for version in client.list_catalogues(Some(name.as_str())).await?.versions.into_iter().filter_map(|row| row.version)
    {
        let json = client.show_catalogue(name.as_str(), Some(version.version)).await?.json;
        ExportFolder::write(&folder.catalogue_path(version.version), &json)?;
    }
    Ok(())
}
