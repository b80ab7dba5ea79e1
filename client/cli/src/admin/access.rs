//! `token ...`, `audit ...`, and what hands credentials to other programs: `secret`, `authority`, `env`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::os::fd::AsFd as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use reckoner_core::base::time::Timestamp;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateTokenRequest, Grant, NewToken, Token};
use reckoner_sdk::trust::secret::Secret;
pub use reckoner_sdk::wording::role_name;
use serde_json::{Value, json};

use crate::output::{Out, count, shell_word};
use crate::{Exit, Globals};

/// `token ...`
#[derive(Subcommand, Clone, Debug)]
pub enum TokenCommand {
    /// Create an API token. The token is printed only once
    Create(CreateArguments),
    /// Create a link to the self-service page where a customer views their bills and usage
    Link {
        /// Customer ID, which is the ID of the customer's root account
        #[arg(long, value_name = "ACCOUNT")]
        customer: String,
        /// Number of days until the link expires, at most 90
        #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=90))]
        days: u32,
    },
    /// List API tokens, without their secrets
    List,
    /// Replace a token with a new one that has the same name and permissions. The old token remains valid for the time
    /// set by --overlap
    Rotate {
        /// Name of the token to replace
        name: String,
        /// How long the old token remains valid
        #[arg(long, default_value = "24h", value_name = "TIME")]
        overlap: String,
    },
    /// Revoke a token immediately on all nodes, and close any streaming calls that use it
    Revoke {
        /// Name or ID of the token to revoke
        name: String,
    },
    /// Show the identity and permissions of your current credentials
    Whoami,
}

/// Arguments of `token create`. Lists take commas.
#[derive(Args, Clone, Debug)]
pub struct CreateArguments {
    /// Name of the token, which identifies the caller in the audit log
    name: String,
    /// Roles to grant to the token, separated by commas
    #[arg(long, required = true, value_enum, value_delimiter = ',')]
    role: Vec<RoleName>,
    /// Restrict the token to these customers. A trailing * matches any text, as in 'acme-*'
    #[arg(long, value_delimiter = ',')]
    customer: Vec<String>,
    /// Restrict the token to sending usage under these producer names. A trailing * matches any text
    #[arg(long, value_delimiter = ',')]
    producer: Vec<String>,
    /// Restrict the token to sending usage rows and events for these services, for a marketplace seller. Requires
    /// `--role producer` alone
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    service: Vec<String>,
    /// Allow the token to apply only these kinds of document: `Catalogue`, `Hierarchy`, `Contract` or `AccountMove`
    #[arg(long, value_delimiter = ',', value_name = "KIND")]
    document: Vec<String>,
    /// Restrict the token to requests from these networks, such as 10.0.0.0/8
    #[arg(long, value_delimiter = ',')]
    network: Vec<String>,
    /// Maximum number of API calls per second, enforced separately on each node
    #[arg(long, value_name = "N")]
    calls_per_second: Option<u32>,
    /// Maximum number of usage records per second, enforced separately on each node
    #[arg(long, value_name = "N")]
    records_per_second: Option<u32>,
    /// How long the token is valid, such as `30d` or `12h`. Use `never` for a token that does not expire. Defaults to
    /// `90d`, or to `never` if the token has only the `producer` role
    #[arg(long, value_name = "TIME")]
    lifetime: Option<String>,
}

/// The roles, with the numbers of the contract.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum RoleName {
    Producer = 1,
    Reader,
    Billing,
    Operator,
    Auditor,
    Grant,
}

/// `audit ...`
#[derive(Subcommand, Clone, Debug)]
pub enum AuditCommand {
    /// Export the retained audit log entries, one JSON object per line
    Export {
        /// Export only entries after this entry number, so that you can append them to an earlier export
        #[arg(long, default_value_t = 0, value_name = "N")]
        after: u64,
        /// Export the records of sign-ups, subscription changes, grants and top-ups from this day or time on. Defaults
        /// to the time of entry N
        #[arg(long, value_name = "TIME")]
        since: Option<Timestamp>,
    },
    /// Check an exported audit log for changed or removed lines, without contacting the cluster
    Verify {
        /// File written by 'audit export', or - for standard input
        file: PathBuf,
        /// Head hash that an earlier 'audit export' printed, which is the hash of that export's last line. Also checks
        /// that the file contains that line, or continues directly after it
        #[arg(long, value_name = "HASH")]
        from: Option<String>,
    },
}

/// Runs `token ...`.
pub async fn token(command: TokenCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    match command {
        TokenCommand::Create(arguments) => show_new(client.create_token(request(arguments)).await?, out),
        TokenCommand::Rotate { name, overlap } => show_new(client.rotate_token(&name, &overlap).await?, out),
        TokenCommand::Link { customer, days } => {
            let link = client.create_link(customer, days).await?;
            let (url, token) = (address_of(&client).await + &link.path, link.token.unwrap_or_default());
            match out.is_json() {
                true => out.json(&json!({ "url": url, "token": token_json(&token) })),
                false => out.line(&url),
            }
            out.next(&format!(
                "send the link to the customer; to revoke it before it expires, run: reckoner token revoke {}",
                shell_word(&token.name)
            ));
        }
        TokenCommand::List => show(&client.list_tokens().await?, out),
        TokenCommand::Whoami => show(client.who_am_i().await?.token.as_slice(), out),
        TokenCommand::Revoke { name } => {
            let revoked = client.revoke_token(&name).await?;
            if revoked.is_empty() {
                return Err(Error::invalid(format!("token '{name}' does not exist; see 'reckoner token list'")));
            }
            show(&revoked, out);
            out.say(&format!("{} revoked", count(revoked.len(), "token")));
        }
    }
    Ok(Exit::Ok)
}

fn request(arguments: CreateArguments) -> CreateTokenRequest {
    let grant = Grant {
        roles: arguments.role.into_iter().map(|role| role as i32).collect(),
        customers: arguments.customer,
        producers: arguments.producer,
        services: arguments.service,
        documents: arguments.document,
        networks: arguments.network,
        calls_per_second: arguments.calls_per_second.unwrap_or(0),
        records_per_second: arguments.records_per_second.unwrap_or(0),
    };
    let lifetime = arguments.lifetime.unwrap_or_default();
    CreateTokenRequest { name: arguments.name, grant: Some(grant), lifetime, seed: String::new() }
}

fn show_new(NewToken { text, token }: NewToken, out: &Out) {
    let token = token.unwrap_or_default();
    if out.is_json() {
        return out.json(&json!({ "text": text, "token": token_json(&token) }));
    }
    out.line(&text);
    let end =
        token.expires_at_ns.map_or("it never expires".to_owned(), |at| format!("it expires at {}", Timestamp(at)));
    out.say(&format!("token {} is shown only once; {end}", token.name));
    out.next("set RECKONER_TOKEN to this token in the client that will use it");
}

/// A grant in a form that can be compared: its lists are sorted, and empty fields are left out.
pub(crate) fn comparable_grant(name: &str, grant: &Grant) -> Value {
    let sorted = |list: &[String]| json!(list.iter().collect::<BTreeSet<_>>());
    let fields = [
        ("roles", sorted(&Vec::from_iter(grant.roles().map(role_name)))),
        ("customers", sorted(&grant.customers)),
        ("producers", sorted(&grant.producers)),
        ("services", sorted(&grant.services)),
        ("documents", sorted(&grant.documents)),
        ("networks", sorted(&grant.networks)),
        ("calls_per_second", json!(grant.calls_per_second)),
        ("records_per_second", json!(grant.records_per_second)),
    ];
    let fields = fields.into_iter().filter(|(_, value)| *value != json!([]) && *value != json!(0));
    Value::Object([("id", json!(name))].into_iter().chain(fields).map(|(key, value)| (key.to_owned(), value)).collect())
}

/// The grants of the tokens that have not expired, by name. A rotated token counts once.
pub(crate) async fn valid_grants(client: &Client) -> Result<BTreeMap<String, Grant>, Error> {
    let now = jiff::Timestamp::now().as_nanosecond();
    let valid =
        client.list_tokens().await?.into_iter().filter(|own| own.expires_at_ns.is_none_or(|at| i128::from(at) > now));
    Ok(valid.map(|own| (own.name, own.grant.unwrap_or_default())).collect())
}

fn token_json(token: &Token) -> Value {
    let (grant, time) = (token.grant.clone().unwrap_or_default(), |at: Option<i64>| at.map(Timestamp));
    json!({
        "id": token.id,
        "name": token.name,
        "grant": {
            "roles": grant.roles().map(role_name).collect::<Vec<_>>(),
            "customers": grant.customers,
            "producers": grant.producers,
            "services": grant.services,
            "documents": grant.documents,
            "networks": grant.networks,
            "calls_per_second": grant.calls_per_second,
            "records_per_second": grant.records_per_second,
        },
        "created_at": time(token.created_at_ns),
        "created_by": token.created_by,
        "expires_at": time(token.expires_at_ns),
    })
}

fn show(tokens: &[Token], out: &Out) {
    if out.is_json() {
        return out.json(&json!({ "tokens": tokens.iter().map(token_json).collect::<Vec<_>>() }));
    }
    let row = |token: &Token| {
        let grant = token.grant.clone().unwrap_or_default();
        let roles: Vec<String> = grant.roles().map(role_name).collect();
        let rates = [(grant.calls_per_second, "calls"), (grant.records_per_second, "records")];
        let rates = rates.iter().filter(|(rate, _)| *rate > 0).map(|(rate, what)| format!("{rate} {what}/s")).collect();
        let only = [grant.customers, grant.producers, grant.services, grant.documents, grant.networks, rates].concat();
        let end = token.expires_at_ns.map_or("never".to_owned(), |at| Timestamp(at).date().to_string());
        vec![token.name.clone(), token.id.clone(), roles.join(" "), only.join(" "), end]
    };
    out.table(&["name", "id", "roles", "limited to", "expires"], &[], tokens.iter().map(row).collect());
}

/// Runs `audit ...`.
pub async fn audit(command: AuditCommand, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    match command {
        AuditCommand::Export { after, since } => super::audit_export::run((after, since), globals, out).await,
        AuditCommand::Verify { file, from } => super::audit_verify::run(&file, from.as_deref(), out),
    }
}

/// Runs `secret`. A file that the shell made for it is closed to others first.
pub fn secret(out: &Out) -> Result<Exit, Error> {
    let failed = |error: std::io::Error| Error::invalid(format!("cannot write the secret: {error}"));
    let mut file = std::fs::File::from(std::io::stdout().as_fd().try_clone_to_owned().map_err(failed)?);
    if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
        file.set_permissions(std::fs::Permissions::from_mode(0o600)).map_err(failed)?;
    }
    writeln!(file, "{}", Secret::draw()).map_err(failed)?;
    out.next("copy the secret to each machine, and start each node with --secret FILE");
    Ok(Exit::Ok)
}

/// Runs `authority`.
pub async fn authority(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let pem = globals.connect().await?.who_am_i().await?.authority;
    if out.is_json() {
        out.json(&json!({ "authority": pem }));
    }
    out.line(pem.trim_end());
    Ok(Exit::Ok)
}

/// Runs `console`.
pub async fn console(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let url = format!("{}/#token={}", address_of(&client).await, own_token(&client, "console").await?);
    match out.is_json() {
        true => out.json(&json!({ "url": url })),
        false => out.line(&url),
    }
    out.next("open the URL in a browser; do not share it, because it grants all of your permissions");
    Ok(Exit::Ok)
}

/// The caller's token. The secret itself never leaves its file: its holder gets a token that can be revoked.
async fn own_token(client: &Client, purpose: &str) -> Result<String, Error> {
    if let Some(token) = client.config().credentials.token() {
        return Ok(token.to_owned());
    }
    let grant = client.who_am_i().await?.token.and_then(|token| token.grant);
    let name = format!("{purpose}-{:08x}", rand::random::<u32>());
    Ok(client.create_token(CreateTokenRequest { name, grant, lifetime: "12h".into(), seed: String::new() }).await?.text)
}

/// Of a node that answers, without a path. Only loopback is plain.
async fn address_of(client: &Client) -> String {
    let address = crate::connect::answering(client).await;
    let is_here = address.parse::<std::net::SocketAddr>().is_ok_and(|address| address.ip().is_loopback());
    format!("{}://{address}", if is_here { "http" } else { "https" })
}

/// Runs `env`.
pub async fn env(globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = globals.connect().await?;
    let (token, url) = (own_token(&client, "env").await?, address_of(&client).await);
    let header = format!("authorization: Bearer {token}");
    if out.is_json() {
        out.json(&json!({ "url": url, "auth": header }));
    }
    let quoted = |value: &str| format!("'{}'", value.replace('\'', r"'\''"));
    out.line(&format!("export RECKONER_URL={}\nexport RECKONER_AUTH={}", quoted(&url), quoted(&header)));
    if url.starts_with("https") {
        out.next("reckoner authority > ca.pem; export CURL_CA_BUNDLE=$PWD/ca.pem");
    }
    Ok(Exit::Ok)
}
