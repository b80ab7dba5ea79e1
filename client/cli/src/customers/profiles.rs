//! `customers create`, `show`, `update` and `list`.

use clap::{Args, Subcommand};
use reckoner_core::account::document::Grace;
use reckoner_core::base::id::AccountId;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    CreateCustomerRequest, CustomerProfile, ProfileReply, ShowProfileRequest, UpdateProfileRequest,
};
use reckoner_sdk::wire::profiles::{metadata_in, metadata_out};
use serde_json::{Value, json};

use super::accounts;
use super::counterparts::found;
use crate::output::Out;
use crate::{Exit, Globals};

#[derive(Subcommand, Clone, Debug)]
pub enum ProfileCommand {
    /// Sign a customer up with its profile and plan
    Create(Box<CreateArguments>),
    /// Show a customer's profile, catalogue and billing cycles
    Show {
        /// ID of the customer
        customer: AccountId,
    },
    /// Change a customer's profile, starting with its next bill. An empty value removes a field
    Update(Box<ProfileArguments>),
    /// List or search customers
    List {
        /// List only the customers whose ID, name, e-mail address or tax ID contain these words, ignoring case and
        /// accents
        #[arg(long, value_name = "TEXT", conflicts_with = "customer")]
        search: Option<String>,
        #[command(flatten)]
        accounts: accounts::ListArguments,
    },
}

#[derive(Args, Clone, Debug)]
pub struct ProfileArguments {
    /// ID of the customer
    customer: AccountId,
    /// Legal name
    #[arg(long)]
    name: Option<String>,
    /// E-mail address
    #[arg(long)]
    email: Option<String>,
    /// One line of the postal address. Repeat it for each line
    #[arg(long, value_name = "LINE")]
    address: Vec<String>,
    /// City
    #[arg(long)]
    city: Option<String>,
    /// Postal code, such as 94105 or 94105-1804
    #[arg(long, value_name = "CODE")]
    postal_code: Option<String>,
    /// State or province, such as CA
    #[arg(long)]
    state: Option<String>,
    /// Country as an ISO 3166 code, such as DE
    #[arg(long, value_name = "CODE")]
    country: Option<String>,
    /// Tax ID, such as a VAT number
    #[arg(long, value_name = "ID")]
    tax_id: Option<String>,
    /// Language of invoices, such as de
    #[arg(long, value_name = "CODE")]
    language: Option<String>,
    /// Your own data about the customer. Can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_and_value)]
    metadata: Vec<(String, String)>,
}

#[derive(Args, Clone, Debug)]
pub struct CreateArguments {
    #[command(flatten)]
    profile: ProfileArguments,
    /// Plan to subscribe to. The subscription has the ID 'main'
    #[arg(long, value_name = "NAME")]
    plan: Option<String>,
    /// Number of seats of the plan. Defaults to 1
    #[arg(long, value_name = "NUMBER", requires = "plan")]
    seats: Option<String>,
    /// Migration wave, which the catalogue must list. The customer gets shadow bills until the wave is live
    #[arg(long, value_name = "NAME")]
    wave: Option<String>,
    /// Name of a shared contract
    #[arg(long, value_name = "NAME")]
    contract: Option<String>,
    /// Catalogue that prices the customer's usage. Defaults to the only catalogue, or to the only one with the plan
    #[arg(long, value_name = "NAME")]
    catalogue: Option<String>,
    /// Start date, such as 2026-09-18. Defaults to today in the customer's time zone
    #[arg(long, value_name = "DAY")]
    since: Option<String>,
    /// Time zone, such as Asia/Tokyo or +05:30. Defaults to the catalogue's `sign_up.zone`, or else UTC
    #[arg(long, allow_hyphen_values = true)]
    zone: Option<String>,
    /// Day of the month on which billing cycles start: 1 to 31, `start` for the start date, or `first_charge` for the
    /// day after the trial. Defaults to the catalogue's `sign_up.day`, else `first_charge` for a plan with
    /// `anchor: start`, else 1
    #[arg(long)]
    day: Option<String>,
    /// Invoice the plan's fees in advance on the day they are due. Defaults to the catalogue's `sign_up.at_once`, or
    /// else true
    #[arg(long, value_name = "BOOL", requires = "plan")]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    at_once: Option<bool>,
    /// First paid day after a free trial. Overrides the plan's `trial_days`
    #[arg(long, value_name = "DAY", requires = "plan")]
    trial_until: Option<String>,
    /// Whether billing cycles close automatically after the grace period, or manually with 'cycles close'
    #[arg(long, value_parser = ["automatic", "manual"], default_value = "automatic")]
    close: String,
    /// Grace period: how long after a billing cycle ends its usage is still accepted as on time
    #[arg(long, default_value_t)]
    grace: Grace,
}

fn key_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("use KEY=VALUE, such as crm_id=42")?;
    Ok((key.to_owned(), value.to_owned()))
}

pub async fn run(command: ProfileCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let reply = match command {
        ProfileCommand::Create(arguments) => globals.connect().await?.create_customer(sign_up(*arguments)).await?,
        ProfileCommand::Update(arguments) => globals.connect().await?.update_profile(change(*arguments)).await?,
        ProfileCommand::Show { customer } => return show(&customer, globals, out).await,
        ProfileCommand::List { search, accounts } => return accounts::list(&accounts, search, globals, out).await,
    };

    let ProfileReply { verdict, profile, warnings } = reply;
    let profile = profile.unwrap_or_default();
    warnings.iter().for_each(|warning| out.warn(warning));
    if out.is_json() {
        out.json(&json!({ "verdict": verdict, "profile": profile_json(&profile), "warnings": warnings }));
    } else {
        out.line(&format!("customer {} {}", profile.customer, if verdict == "same" { "unchanged" } else { &verdict }));
    }
    Ok(Exit::Ok)
}

fn change(arguments: ProfileArguments) -> UpdateProfileRequest {
    let ProfileArguments {
        customer,
        name,
        email,
        address,
        country,
        tax_id,
        language,
        metadata,
        city,
        postal_code,
        state,
    } = arguments;
    let (customer, metadata) = (customer.to_string(), metadata_out(&metadata.into_iter().collect()));
    UpdateProfileRequest {
        customer,
        name,
        email,
        address,
        country,
        tax_id,
        language,
        metadata,
        city,
        postal_code,
        state,
    }
}

fn sign_up(arguments: CreateArguments) -> CreateCustomerRequest {
    let profile = change(arguments.profile);
    CreateCustomerRequest {
        customer: profile.customer,
        name: profile.name.unwrap_or_default(),
        email: profile.email.unwrap_or_default(),
        address: profile.address,
        country: profile.country.unwrap_or_default(),
        tax_id: profile.tax_id.unwrap_or_default(),
        language: profile.language.unwrap_or_default(),
        metadata: profile.metadata,
        plan: arguments.plan.unwrap_or_default(),
        seats: arguments.seats.unwrap_or_default(),
        contract: arguments.contract.unwrap_or_default(),
        wave: arguments.wave.unwrap_or_default(),
        catalogue: arguments.catalogue.unwrap_or_default(),
        since: arguments.since.unwrap_or_default(),
        close: arguments.close,
        grace: arguments.grace.to_string(),
        zone: arguments.zone.unwrap_or_default(),
        day: arguments.day.unwrap_or_default(),
        trial_until: arguments.trial_until.unwrap_or_default(),
        city: profile.city.unwrap_or_default(),
        postal_code: profile.postal_code.unwrap_or_default(),
        state: profile.state.unwrap_or_default(),
        at_once: arguments.at_once,
    }
}

/// Adds the profile to the output of `accounts show`. An account that is not a customer has none.
async fn show(customer: &AccountId, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let request = ShowProfileRequest { customer: customer.to_string(), freshness: None };
    let profile = found(client.show_profile(request).await)?;
    let rows = profile.iter().flat_map(profile_rows).collect::<Vec<_>>();
    if !out.is_json() && !rows.is_empty() {
        out.table(&["field", "value"], &[], rows);
        out.line("");
    }
    accounts::show(&client, customer, profile.as_ref().map(profile_json), out).await
}

fn profile_rows(profile: &CustomerProfile) -> Vec<Vec<String>> {
    let CustomerProfile { name, email, address, city, postal_code, state, country, tax_id, language, metadata, .. } =
        profile;
    let address = &address.join(", ");
    let fields = ["name", "email", "address", "city", "postal_code", "state", "country", "tax_id", "language"];
    let values = [name, email, address, city, postal_code, state, country, tax_id, language];
    let fields = fields.into_iter().zip(values).filter(|(_, value)| !value.is_empty());
    let metadata =
        metadata_in(metadata).into_iter().flatten().map(|(key, value)| vec![format!("metadata.{key}"), value]);
    fields.map(|(field, value)| vec![field.to_owned(), value.clone()]).chain(metadata).collect()
}

fn profile_json(profile: &CustomerProfile) -> Value {
    let CustomerProfile { customer, name, email, address, country, tax_id, language, metadata, .. } = profile;
    json!({
        "customer": customer, "name": name, "email": email, "address": address, "country": country, "tax_id": tax_id,
        "language": language, "metadata": metadata_in(metadata).unwrap_or_default(),
        "city": profile.city, "postal_code": profile.postal_code, "state": profile.state,
    })
}
