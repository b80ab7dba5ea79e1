//! Who makes a call, as the gate found out; services ask it what the caller may see.

use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::HeaderMap;
use futures::StreamExt as _;
use reckoner_cluster::peers::clock_sync;
use reckoner_cluster::routing::context::Context;
use reckoner_core::account::directory::hide_owners;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_rating::sales::{COMMISSION, MARKETPLACE, PROCEEDS};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{Grant, Role, Token};
use reckoner_shard::machine::command::Command;
use tokio::sync::Semaphore;
use tonic::codegen::BoxStream;
use tonic::{Request, Status};

use super::grant::{ROLES, allows};
use super::if_match;
use super::rates::Rate;

/// The header in which a node passes on whose call it makes.
pub const ON_BEHALF_KEY: &str = "reckoner-caller-bin";

/// The header in which it passes on the call's audit record.
pub(crate) const AUDIT_RECORD_KEY: &str = "reckoner-audit-bin";

/// Topics that one token watches on a node: a quarter of all.
pub const CALLER_WATCHES_MAX: usize = 128;

/// Changes that a customer's link asks for in an hour and on one node. Each is written to the audit log, which a
/// customer must not flood.
const CUSTOMER_CHANGES_MAX: u32 = 20;

/// The same for all short-lived links of one customer together, because each visit brings a new one.
const SESSION_CHANGES_MAX: u32 = 60;

const HOUR: Duration = Duration::from_secs(3_600);

/// Calls a second of one link to a customer's page.
pub const LINK_CALLS_PER_SECOND: u32 = 30;

/// How a caller proved who it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerKind {
    /// A node. Where it calls for somebody else, its own gate has checked and recorded the call.
    Node,
    /// An administrator with the cluster's secret.
    Secret,
    Token,
    Jwt,
    /// A customer with a signed link: one from an email, or a short-lived one.
    MailLink,
}

/// Cheap to clone.
#[derive(Clone, Debug)]
pub struct Caller {
    pub kind: CallerKind,
    pub from: IpAddr,
    pub(super) account: Arc<CallerAccount>,
    /// The ETags of the request's `if-match` header, without quotes and separated by commas.
    pub(super) if_match: String,
    /// The audit record of the call, if the customer's shard has to write it.
    pub(super) audit_record: Option<Arc<AuditRecord>>,
    /// The request came without an idempotency key, and this node has given it a random one.
    pub(crate) has_generated_key: bool,
}

/// An audit record that the gate has left to the call's handler.
#[derive(Debug)]
pub(super) struct AuditRecord {
    members: String,
    /// Its number in the metadata group's audit log, once it was written there instead.
    pub entry: OnceLock<u64>,
}

impl AuditRecord {
    pub fn new(members: String) -> Arc<AuditRecord> {
        Arc::new(AuditRecord { members, entry: OnceLock::new() })
    }
}

/// What all calls of one token share on this node.
#[derive(Debug)]
pub(super) struct CallerAccount {
    pub token: Token,
    pub grant: Grant,
    pub calls: Rate,
    pub records: Rate,
    changes: Arc<Rate>,
    watches: Arc<Semaphore>,
}

impl CallerAccount {
    pub fn new(token: Token) -> Arc<CallerAccount> {
        let is_customer = token.grant.as_ref().is_some_and(|grant| grant.roles.contains(&Role::Customer.into()));
        let changes = Rate::within(HOUR, if is_customer { CUSTOMER_CHANGES_MAX } else { 0 });
        CallerAccount::with_changes(token, Arc::new(changes))
    }

    /// The limit on changes that a customer's short-lived links share.
    pub fn session_changes() -> Arc<Rate> {
        Arc::new(Rate::within(HOUR, SESSION_CHANGES_MAX))
    }

    pub fn with_changes(token: Token, changes: Arc<Rate>) -> Arc<CallerAccount> {
        let grant = token.grant.clone().unwrap_or_default();
        let (calls, records) = (Rate::new(grant.calls_per_second), Rate::new(grant.records_per_second));
        Arc::new(CallerAccount {
            token,
            grant,
            calls,
            records,
            changes,
            watches: Arc::new(Semaphore::new(CALLER_WATCHES_MAX)),
        })
    }

    /// Of whoever holds the secret.
    pub fn of_secret() -> Arc<CallerAccount> {
        let grant = Grant { roles: ROLES.map(|role| role as i32).into(), ..Grant::default() };
        CallerAccount::new(Token { name: "the cluster's secret".to_owned(), grant: Some(grant), ..Token::default() })
    }
}

/// The caller and the message of a request that has passed the gate.
pub fn split<T>(request: Request<T>) -> Result<(Caller, T), ApiError> {
    let (_, mut extensions, message) = request.into_parts();
    Ok((
        extensions.remove().ok_or_else(|| ApiError::unauthenticated("the request has not been authenticated"))?,
        message,
    ))
}

/// The same for a call that accepts `if-match`.
pub(crate) fn split_conditional<T>(request: Request<T>) -> Result<(Caller, T), ApiError> {
    let headers = request.metadata().clone().into_headers();
    let (caller, message) = split(request)?;
    Ok((caller.with_if_match(&headers)?, message))
}

/// The time by which tokens end: one wrong clock must not end them all on its node.
pub fn now(context: &Context) -> Timestamp {
    clock_sync::read(context, &context.voters()).map_or_else(|| context.clock.now(), |reading| reading.now)
}

/// The time by which stored tokens and JWTs expire. A test clock does not move it, so a test keeps its credentials.
pub fn token_time(context: &Context) -> Timestamp {
    context.real_time(now(context))
}

impl Caller {
    /// The caller with the condition in a request's headers.
    pub(crate) fn with_if_match(&self, headers: &HeaderMap) -> Result<Caller, ApiError> {
        Ok(Caller { if_match: if_match::parse(headers)?, ..self.clone() })
    }

    /// Empty if the request has no condition.
    pub(crate) fn if_match(&self) -> &str {
        &self.if_match
    }

    /// The call's audit record, unless the metadata group has it.
    pub(crate) fn audit_record(&self) -> Option<&str> {
        self.audit_record.as_ref().filter(|record| record.entry.get().is_none()).map(|record| record.members.as_str())
    }

    /// The number under which the metadata group has that record.
    pub(super) fn audit_entry(&self) -> Option<u64> {
        self.audit_record.as_ref()?.entry.get().copied()
    }

    /// The call's command for a customer, with its audit record unless the gate has written that.
    pub(crate) fn audited(&self, root: &AccountId, command: Command) -> Command {
        match self.audit_record() {
            Some(record) => Command::Audited { root: root.clone(), record: record.to_owned(), command: command.into() },
            None => command,
        }
    }

    /// A job's id in the cluster metadata. Its steps name customers, so a caller that is restricted to some has ids of
    /// its own and finds no other's job.
    pub(crate) fn job_id(&self, id: String) -> String {
        match self.is_confined() {
            true => format!("{}/{id}", hex(&blake3::hash(self.token().id.as_bytes()).as_bytes()[..12])),
            false => id,
        }
    }

    /// The caller as a service sees it when a node passes its admitted call on.
    pub(crate) fn forwarded(&self) -> Caller {
        Caller { kind: CallerKind::Node, account: CallerAccount::new(self.token().clone()), ..self.clone() }
    }

    /// Emails carry a link to the customer's page, so a token that may not create links must not direct them.
    pub(crate) fn check_may_send_links(&self, context: &Context, action: &str) -> Result<(), ApiError> {
        let sends_mail = context.mailer.is_some() || context.meta.state().commerce().mail_since.is_some();
        if self.grant().documents.is_empty() || !sends_mail || context.config.public_url.is_none() {
            return Ok(());
        }
        Err(ApiError::forbidden(format!(
            "{} is restricted to certain document kinds, so it cannot {action}, because emails contain a link to the \
             customer's billing page; use a token without that restriction",
            self.name()
        )))
    }

    /// Its token, or what stands for one.
    pub fn token(&self) -> &Token {
        &self.account.token
    }

    pub fn grant(&self) -> &Grant {
        &self.account.grant
    }

    /// As the audit log and refusals name it.
    pub fn name(&self) -> String {
        let Token { id, name, .. } = self.token();
        match id.as_str() {
            "" => name.clone(),
            _ if id.strip_prefix("jwt:") == Some(name.as_str()) => format!("JWT of {name}"),
            _ if id.starts_with("jwt:") => format!("user {name} ({id})"),
            _ => format!("token {name} ({id})"),
        }
    }

    /// Whether it is held to some customers.
    pub fn is_confined(&self) -> bool {
        !self.grant().customers.is_empty()
    }

    /// Whether it is held to some services, as a marketplace seller is.
    pub fn is_sellers(&self) -> bool {
        !self.grant().services.is_empty()
    }

    /// Checks the service and the usage type of a record.
    pub fn check_service(&self, service: &str, usage_type: &str) -> Result<(), Refusal> {
        let own = &self.grant().services;
        let detail = if !allows(own, service) {
            format!("{} may send usage only for service {}, not for '{service}'", self.name(), own.join(", "))
        } else if (self.is_confined() || self.is_sellers())
            && service == MARKETPLACE
            && [PROCEEDS, COMMISSION].contains(&usage_type)
        {
            // A seller could otherwise write its own payout.
            format!("a restricted token may not send a seller's {usage_type}; Reckoner counts them when buyers pay")
        } else {
            return Ok(());
        };
        Err(Refusal::new(Reason::UnknownMeter, detail))
    }

    /// Producers are shared by all services, so a seller's numbered rows and restated totals need its own.
    pub fn check_own_producers(&self) -> Result<(), ApiError> {
        if self.is_sellers() && self.grant().producers.is_empty() {
            return Err(ApiError::forbidden(
                "this token is restricted to specific services, so it can send only records with an `id`; for sequence \
                 numbers and restated totals, use a token that is also restricted to specific producers",
            ));
        }
        Ok(())
    }

    pub fn may_see(&self, customer: &str) -> bool {
        allows(&self.grant().customers, customer)
    }

    /// Whether another's customer exists is none of the caller's business, so the answer is the same either way.
    pub fn check_customer(&self, customer: &str) -> Result<(), Refusal> {
        let unknown =
            || Refusal::new(Reason::UnknownCustomer, format!("there is no customer '{customer}' for this token"));
        self.may_see(customer).then_some(()).ok_or_else(unknown)
    }

    pub fn check_producer(&self, producer: &str) -> Result<(), ApiError> {
        let (name, own) = (|| self.name(), &self.grant().producers);
        let other = || {
            ApiError::forbidden(format!(
                "{} may send usage only as producer {}, not as '{producer}'",
                name(),
                own.join(", ")
            ))
        };
        allows(own, producer).then_some(()).ok_or_else(other)
    }

    /// A producer's epochs and numbers are shared by all customers, so a caller that is held to some needs its own.
    pub fn check_numbering(&self) -> Result<(), ApiError> {
        self.check_own_producers()?;
        let next = "give each usage record an `id` instead of a sequence number, or use a token that is also \
            restricted to specific producers";
        let shared = || {
            ApiError::forbidden(format!(
                "this token is restricted to specific customers, so it cannot send records with sequence numbers (one \
                 producer's sequence covers all customers); {next}"
            ))
        };
        (!self.is_confined() || !self.grant().producers.is_empty()).then_some(()).ok_or_else(shared)
    }

    /// A refusal's text without the names of other customers.
    pub fn hide_others(&self, detail: &str) -> String {
        hide_owners(detail, |owner| self.may_see(owner))
    }

    /// Room for the topics of its streams on this node.
    pub fn watches(&self) -> &Arc<Semaphore> {
        &self.account.watches
    }

    /// Counts records against the caller's rate.
    pub fn take_records(&self, records: u32) -> Result<(), ApiError> {
        self.account.records.take(records).map_err(|wait| {
            let (name, rate) = (self.name(), self.account.records.most);
            ApiError::rate_limited(
                format!("{name} is limited to {rate} records per second; send these records again later"),
                wait,
            )
        })
    }

    /// Counts a call that goes into the audit log.
    pub(super) fn take_change(&self) -> Result<(), ApiError> {
        let most = self.account.changes.most;
        let why =
            || format!("a link to a customer's billing page is limited to {most} changes per hour; try again later");
        self.account.changes.take(1).map_err(|wait| ApiError::rate_limited(why(), wait))
    }

    /// Whether its token has not ended and is not revoked, as far as this node knows.
    pub fn check_valid(&self, context: &Context) -> Result<(), ApiError> {
        let ended = |how: &str| Err(ApiError::unauthenticated(format!("{} {how}; get a new token", self.name())));
        let end = match self.kind {
            CallerKind::Node | CallerKind::Secret => None,
            CallerKind::Jwt => self.token().expires_at_ns,
            CallerKind::MailLink => {
                let revoked = context.meta.state().commerce().links_revoked.get(&self.grant().customers[0]).copied();
                if revoked.is_some_and(|at| self.token().created_at_ns <= Some(at.0)) {
                    return ended("was revoked");
                }
                self.token().expires_at_ns
            }
            CallerKind::Token => match context.meta.state().access().token(&self.token().id) {
                Some(row) => row.token.expires_at_ns,
                None => return ended("was revoked"),
            },
        };
        let clock = if matches!(self.kind, CallerKind::MailLink) { now } else { token_time };
        match end.filter(|end| clock(context).0 >= *end) {
            Some(end) => ended(&format!("expired at {}", Timestamp(end))),
            None => Ok(()),
        }
    }

    /// The same stream, which ends with an error once the token has.
    pub fn while_valid<T: Send + 'static>(self, context: &Arc<Context>, stream: BoxStream<T>) -> BoxStream<T> {
        let context = context.clone();
        stream.map(move |item| self.check_valid(&context).map_err(Status::from).and(item)).boxed()
    }
}
