//! The gate itself: it finds out who calls, and admits a call by the rule that the contract gives it. gRPC and HTTP
//! both come here, and whatever has no rule is refused. Rare steps are boxed, so that every call's future stays small.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::HeaderMap;
use parking_lot::Mutex;
use prost::Message as _;
use prost_reflect::DynamicMessage;
use reckoner_cluster::metadata::access::TOKENS_MAX;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::{AWAITS_UPGRADE, Context};
use reckoner_core::base::time::Timestamp;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::mail_link::{self, MailLink};
use reckoner_runtime::net::Peer;
use reckoner_runtime::session_link::{self, SessionLink};
use reckoner_runtime::tls::Proof;
use reckoner_sdk::proto::{Grant, Reach, Role, Token};
use reckoner_sdk::trust::credentials::MISTYPED;
use reckoner_sdk::trust::token::{PREFIX, TokenText};
use reckoner_sdk::wording::role_name;
use tokio::time::{Instant, timeout};
use tonic::metadata::MetadataMap;

use super::audit::{self, NOBODY, RefusalLog};
use super::caller::{self, AUDIT_RECORD_KEY, AuditRecord, Caller, CallerAccount, CallerKind, ON_BEHALF_KEY};
use super::grant::{ROLES, allows_address};
use super::jwt::Provider;
use super::rates::Rate;
use super::results::ResultRecorder;
use crate::schema::calls::Call;

/// Unknown tokens that are looked into, a second and address. Known ones never wait for this.
const GUESSES_PER_SECOND: u32 = 10;

/// Addresses whose guesses are counted; beyond, all are forgotten.
const GUESSERS_MAX: usize = 10_000;

/// How long a node asks for the latest tokens before it says that it cannot tell.
const LATEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The calls of a token that is restricted to services. Others would show it the buyers and prices of other sellers.
const OPEN_TO_SELLERS: [&str; 4] = ["Usage.PushRows", "Usage.OpenProducer", "Access.WhoAmI", "Cluster.Routes"];

/// The calls with which an operator finds out why a node with the data of an old release does not serve.
const OPEN_BEFORE_UPGRADE: [&str; 2] = ["Cluster.Routes", "Cluster.Status"];

/// One for each node.
pub struct Gate {
    pub context: Arc<Context>,
    of_secret: Arc<CallerAccount>,
    /// By the id of the token, which stands for one grant for ever.
    accounts: Mutex<BTreeMap<String, Arc<CallerAccount>>>,
    /// By customer.
    session_changes: Mutex<BTreeMap<String, Arc<Rate>>>,
    guesses: Mutex<BTreeMap<IpAddr, Rate>>,
    pub(super) provider: Provider,
    refusals: RefusalLog,
}

impl Gate {
    pub fn new(context: Arc<Context>) -> Gate {
        let (accounts, session_changes, guesses, provider, refusals) = Default::default();
        Gate { context, of_secret: CallerAccount::of_secret(), accounts, session_changes, guesses, provider, refusals }
    }

    /// Finds out who makes a call, and checks that a call of that kind is open to it at all. No body has been read.
    pub async fn enter(&self, peer: &Peer, headers: &HeaderMap, call: &Call) -> Result<Caller, ApiError> {
        let caller = self.identify(peer, headers, &call.name).await?;
        self.noting(&caller, call, check_rule(&caller, call))?;
        if self.context.awaits_upgrade() && !OPEN_BEFORE_UPGRADE.contains(&call.name.as_str()) {
            return Err(ApiError::unavailable(AWAITS_UPGRADE));
        }
        Ok(caller)
    }

    /// Finds out who is there, and counts that against its rate. `what` names the attempt in the audit log.
    pub async fn identify(&self, peer: &Peer, headers: &HeaderMap, what: &str) -> Result<Caller, ApiError> {
        let caller = self.authenticate(peer, headers).await;
        let caller = caller.inspect_err(|error| self.refuse_stranger(peer.address, what, error))?;
        let checked = caller.check_valid(&self.context).and_then(|()| check_network(&caller));
        checked.inspect_err(|error| self.refusals.note(&self.context, caller.name(), caller.from, what, error))?;
        peer.end_probation();

        caller.account.calls.take(1).map_err(|wait| {
            let (name, rate) = (caller.name(), caller.account.calls.most);
            ApiError::rate_limited(format!("{name} is limited to {rate} requests per second; try again later"), wait)
        })?;
        Ok(caller)
    }

    /// Whether [`Gate::admit`] has anything to do, for which the request must be read.
    pub fn reads_request(caller: &Caller, call: &Call) -> bool {
        let rule = call.rule.as_ref().filter(|_| caller.kind != CallerKind::Node);
        rule.is_some_and(|rule| rule.audited || (caller.is_confined() && rule.reach() == Reach::NamedCustomer))
    }

    /// Admits one request; `encoded` is its bytes, where it came as such. Answers the number of its entry in the audit
    /// log, if it has one, for [`Gate::leave`].
    pub async fn admit(
        &self,
        caller: &Caller,
        call: &Call,
        request: &DynamicMessage,
        encoded: Option<&[u8]>,
    ) -> Result<Option<u64>, ApiError> {
        match self.check_request(caller, call, request).await? {
            true => Box::pin(audit::begin(&self.context, caller, &call.name, request, encoded)).await.map(Some),
            false => Ok(None),
        }
    }

    /// [`Gate::admit`], except that the record of a change to a customer travels with the `caller` to the shard.
    pub(crate) async fn admit_call(
        &self,
        caller: &mut Caller,
        call: &'static Call,
        request: &DynamicMessage,
        encoded: Option<&[u8]>,
    ) -> Result<ResultRecorder, ApiError> {
        if !audit::is_recorded_by_shard(&call.name) {
            let entry = self.admit(caller, call, request, encoded).await?;
            return Ok(ResultRecorder::new(&self.context, caller, call, entry));
        }
        if self.check_request(caller, call, request).await? {
            caller.audit_record = Some(AuditRecord::new(audit::record_of(caller, &call.name, request, encoded)));
        }
        Ok(ResultRecorder::new(&self.context, caller, call, None))
    }

    /// Returns whether the request needs an audit record.
    async fn check_request(&self, caller: &Caller, call: &Call, request: &DynamicMessage) -> Result<bool, ApiError> {
        self.noting(caller, call, check_rule(caller, call))?;
        let Some(rule) = call.rule.as_ref().filter(|_| caller.kind != CallerKind::Node) else { return Ok(false) };
        if rule.reach() == Reach::NamedCustomer {
            let customer = request.get_field_by_name("customer");
            let customer = customer.as_ref().and_then(|customer| customer.as_str()).unwrap_or_default();
            self.noting(caller, call, caller.check_customer(customer).map_err(ApiError::from))?;
        }
        let is_plan = request.get_field_by_name("plan").is_some_and(|plan| plan.as_bool() == Some(true));
        if !rule.audited || is_plan {
            return Ok(false);
        }

        caller.take_change()?;

        // A node that does not hear the cluster may not know of a revocation. It takes usage and reads, and no change.
        if matches!(caller.kind, CallerKind::Token | CallerKind::MailLink) {
            self.learn_latest().await?;
            self.noting(caller, call, caller.check_valid(&self.context))?;
        }
        Ok(true)
    }

    /// Writes the result of an admitted request, where it has an entry: `ok` or a reason.
    pub async fn leave(&self, entry: Option<u64>, result: &str) {
        if let Some(entry) = entry {
            Box::pin(audit::end(&self.context, entry, result)).await;
        }
    }

    /// Counts a call for the metrics, and writes down what a service forbade beyond the rule.
    pub fn count(&self, call: &str, caller: Option<&Caller>, result: &str, begun: Instant) {
        let who = caller.map_or(NOBODY, |caller| match caller.kind {
            CallerKind::Node => "node",
            CallerKind::Secret => "secret",
            CallerKind::Token | CallerKind::Jwt | CallerKind::MailLink => "token",
        });
        self.context.counts.calls.with_label_values(&[call, result, who]).inc();
        self.context.counts.call_seconds.with_label_values(&[call]).observe(begun.elapsed().as_secs_f64());
        if let Some(caller) = caller.filter(|caller| result == "FORBIDDEN" && caller.kind != CallerKind::Node) {
            let error = ApiError::forbidden("the request goes beyond the grant");
            self.refusals.note(&self.context, caller.name(), caller.from, call, &error);
        }
    }

    /// Writes down that somebody unknown was turned away.
    pub fn refuse_stranger(&self, from: IpAddr, what: &str, error: &ApiError) {
        if let ApiError::Denied { .. } = error {
            self.refusals.note(&self.context, NOBODY.to_owned(), from, what, error);
        }
    }

    fn noting(&self, caller: &Caller, call: &Call, checked: Result<(), ApiError>) -> Result<(), ApiError> {
        checked.inspect_err(|error| self.refusals.note(&self.context, caller.name(), caller.from, &call.name, error))
    }

    async fn authenticate(&self, peer: &Peer, headers: &HeaderMap) -> Result<Caller, ApiError> {
        let (kind, account) = match (peer.proof, bearer(headers)?) {
            (Proof::Node, _) => (CallerKind::Node, on_behalf(headers)?.unwrap_or_else(|| self.of_secret.clone())),
            (_, Some(text)) if text.starts_with(mail_link::PREFIX) => {
                (CallerKind::MailLink, self.account_of_link(text, peer.address)?)
            }
            (_, Some(text)) if text.starts_with(session_link::PREFIX) => {
                (CallerKind::MailLink, self.account_of_session(text, peer.address)?)
            }
            (_, Some(text)) if text.starts_with(PREFIX) => {
                (CallerKind::Token, self.account_of(text, peer.address).await?)
            }
            (_, Some(jwt)) => {
                let token =
                    Box::pin(self.provider.verify(&self.context.config, jwt, caller::token_time(&self.context))).await;
                (
                    CallerKind::Jwt,
                    CallerAccount::new(token.map_err(|error| self.guess(peer.address).err().unwrap_or(error))?),
                )
            }
            (Proof::Secret, None) => (CallerKind::Secret, self.of_secret.clone()),
            (Proof::None, None) => {
                let next = "send the header 'authorization: Bearer TOKEN'; an administrator can create a token";
                return Err(ApiError::unauthenticated(format!("the request has no token; {next}")));
            }
        };
        let record = (kind == CallerKind::Node).then(|| binary_header(headers, AUDIT_RECORD_KEY)).flatten();
        let audit_record = record.map(|bytes| AuditRecord::new(String::from_utf8_lossy(&bytes).into()));
        Ok(Caller {
            kind,
            from: peer.address,
            account,
            if_match: String::new(),
            audit_record,
            has_generated_key: false,
        })
    }

    fn account_of_link(&self, text: &str, from: IpAddr) -> Result<Arc<CallerAccount>, ApiError> {
        let Some(MailLink { customer, issued_at }) = MailLink::of_token(text, &self.context.secret) else {
            self.guess(from)?;
            return Err(ApiError::unauthenticated("the link is not valid; open it again from the email"));
        };
        let id = format!("mail-{:.16}", blake3::hash(text.as_bytes()).to_hex());
        let lifetime = [issued_at, Timestamp(issued_at.0 + mail_link::LIFETIME)];
        let token = Token { name: "link-in-email".to_owned(), ..link_token(&id, customer, lifetime) };
        Ok(self.cached_account(id, || CallerAccount::new(token)))
    }

    fn account_of_session(&self, text: &str, from: IpAddr) -> Result<Arc<CallerAccount>, ApiError> {
        let Some(link) = SessionLink::of_token(text, &self.context.secret) else {
            self.guess(from)?;
            return Err(ApiError::unauthenticated("the link is not valid; open the billing page again"));
        };
        let SessionLink { customer, allow, creator, issued_at, expires_at } = link;
        let changes = {
            let mut all = self.session_changes.lock();
            if all.len() > 2 * TOKENS_MAX {
                all.clear();
            }
            all.entry(customer.clone()).or_insert_with(CallerAccount::session_changes).clone()
        };
        let id = format!("session-{:.32}", blake3::hash(text.as_bytes()).to_hex());
        let name = format!("link-from-{creator}");
        let token = Token { name, allow, ..link_token(&id, customer, [issued_at, expires_at]) };
        Ok(self.cached_account(id, || CallerAccount::with_changes(token, changes)))
    }

    fn cached_account(&self, id: String, new: impl FnOnce() -> Arc<CallerAccount>) -> Arc<CallerAccount> {
        let mut accounts = self.accounts.lock();
        if accounts.len() > 2 * TOKENS_MAX {
            accounts.clear();
        }
        accounts.entry(id).or_insert_with(new).clone()
    }

    async fn account_of(&self, text: &str, from: IpAddr) -> Result<Arc<CallerAccount>, ApiError> {
        let text = TokenText::parse(text).ok_or_else(|| ApiError::unauthenticated(MISTYPED))?;
        let find = || {
            // blake3 compares its hashes in constant time.
            let state = self.context.meta.state();
            state.access().token(&text.id).filter(|row| blake3::Hash::from(text.hash()) == row.hash[..]).cloned()
        };
        // It may have been made a moment ago, on another node.
        let mut row = find();
        if row.is_none() {
            self.guess(from)?;
            self.learn_latest().await?;
            row = find();
        }
        let unknown =
            || format!("token {} is not recognised: it was revoked, has expired, or is from another cluster", text.id);
        let row = row.ok_or_else(|| ApiError::unauthenticated(unknown()))?;

        let mut accounts = self.accounts.lock();
        if accounts.len() > 2 * TOKENS_MAX {
            accounts.clear();
        }
        let account = accounts.entry(text.id).or_insert_with(|| CallerAccount::new(row.token.clone()));
        // A rotation sets an end; a token that was made again of the same seed may have another grant.
        if account.token != row.token {
            *account = CallerAccount::new(row.token.clone());
        }
        Ok(account.clone())
    }

    pub(super) fn guess(&self, from: IpAddr) -> Result<(), ApiError> {
        let mut guesses = self.guesses.lock();
        if guesses.len() >= GUESSERS_MAX {
            guesses.clear();
        }
        let taken = guesses.entry(from).or_insert_with(|| Rate::new(GUESSES_PER_SECOND)).take(1);
        taken.map_err(|wait| {
            ApiError::rate_limited(format!("too many requests with unrecognised tokens from {from}"), wait)
        })
    }

    async fn learn_latest(&self) -> Result<(), ApiError> {
        let is_current = timeout(LATEST_TIMEOUT, Box::pin(calls::latest_map(&self.context)))
            .await
            .is_ok_and(|latest| latest.is_ok());
        let node = self.context.node;
        let unsure = || format!("node {node} cannot reach its cluster to check whether the token is valid; try again");
        is_current.then_some(()).ok_or_else(|| ApiError::access_unsure(unsure()))
    }
}

/// The token that stands for a signed link to a customer's page.
fn link_token(id: &str, customer: String, [from, until]: [Timestamp; 2]) -> Token {
    let (roles, customers) = (vec![Role::Customer.into()], vec![customer]);
    Token {
        id: id.to_owned(),
        grant: Some(Grant { roles, customers, calls_per_second: caller::LINK_CALLS_PER_SECOND, ..Grant::default() }),
        created_at_ns: Some(from.0),
        expires_at_ns: Some(until.0),
        ..Token::default()
    }
}

fn check_rule(caller: &Caller, call: &Call) -> Result<(), ApiError> {
    let forbidden =
        |why: String| Err(ApiError::forbidden(format!("{} may not call {}: {why}", caller.name(), call.name)));
    let Some(rule) = &call.rule else { return forbidden("the API defines no access rule for this call".to_owned()) };
    if matches!(caller.kind, CallerKind::Node | CallerKind::Secret) {
        return Ok(());
    }
    if !rule.roles.iter().any(|role| caller.grant().roles.contains(role)) {
        let roles: Vec<String> = rule.roles().filter(|role| ROLES.contains(role)).map(role_name).collect();
        let needed =
            if roles.is_empty() { "the cluster's secret".into() } else { format!("the role {}", roles.join(" or ")) };
        return forbidden(format!("the call requires {needed}"));
    }
    let kinds = &caller.grant().documents;
    if !kinds.is_empty() && rule.issues_bills {
        return forbidden(format!(
            "the token is restricted to documents of kind {}, so it cannot issue bills",
            kinds.join(", ")
        ));
    }
    if !kinds.is_empty() && rule.moves_money {
        return forbidden(format!(
            "the token is restricted to documents of kind {}, so it cannot move money",
            kinds.join(", ")
        ));
    }
    if caller.is_sellers() && !OPEN_TO_SELLERS.contains(&call.name.as_str()) {
        let next = "send usage to /v1/events, /v1/usage or /v1/aws-marketplace";
        return forbidden(format!("the token is restricted to specific services; {next}"));
    }
    if caller.is_confined() && rule.reach() == Reach::AllCustomers {
        let next = if call.name.starts_with("Usage.") { "; send usage to /v1/events or /v1/usage" } else { "" };
        return forbidden(format!(
            "this API call requires access to all customers, but the token is restricted to specific customers{next}"
        ));
    }
    Ok(())
}

fn check_network(caller: &Caller) -> Result<(), ApiError> {
    let elsewhere =
        || ApiError::forbidden(format!("{} may not be used from the IP address {}", caller.name(), caller.from));
    allows_address(caller.grant(), caller.from).then_some(()).ok_or_else(elsewhere)
}

fn bearer(headers: &HeaderMap) -> Result<Option<&str>, ApiError> {
    let Some(header) = headers.get(http::header::AUTHORIZATION) else { return Ok(None) };
    match header.to_str().ok().and_then(|header| header.split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok(Some(token.trim())),
        _ => Err(ApiError::unauthenticated("the header 'authorization' must be 'Bearer TOKEN'")),
    }
}

/// Whose call a node passes on, if anybody's.
fn on_behalf(headers: &HeaderMap) -> Result<Option<Arc<CallerAccount>>, ApiError> {
    if !headers.contains_key(ON_BEHALF_KEY) {
        return Ok(None);
    }
    let token = binary_header(headers, ON_BEHALF_KEY).and_then(|bytes| Token::decode(bytes).ok());
    Ok(Some(CallerAccount::new(
        token.ok_or_else(|| ApiError::invalid("the caller identity forwarded by another node cannot be decoded"))?,
    )))
}

fn binary_header(headers: &HeaderMap, key: &str) -> Option<bytes::Bytes> {
    headers.get(key)?;
    MetadataMap::from_headers(headers.clone()).get_bin(key)?.to_bytes().ok()
}
