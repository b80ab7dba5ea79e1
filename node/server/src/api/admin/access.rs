//! The access service: tokens and the audit log. Nobody gives, sees or ends what may do more than he may himself.

use std::sync::Arc;

use reckoner_cluster::background::receivables::provider_book::change_tables;
use reckoner_cluster::metadata::access_rows::{AddToken, Change, TokenIds, TokenRow};
use reckoner_cluster::metadata::commerce::CommerceChange;
use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, HOUR, Timestamp};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::access::Access;
use reckoner_sdk::proto::{
    AuditReply, CreateLinkRequest, CreateTokenRequest, CustomerAuditReply, Grant, Link, ListAccountsRequest,
    ListTokensRequest, NewToken, ReadAuditRequest, ReadCustomerAuditRequest, RevokeLinksRequest, RevokeTokenRequest,
    Role, RotateTokenRequest, Token, TokensReply, WhoAmIReply, WhoAmIRequest,
};
use reckoner_sdk::trust::secret::Secret;
use reckoner_sdk::trust::token::TokenText;
use tonic::{Request, Response, Status};

use crate::access::caller::{self, Caller};
use crate::access::{audit, grant};
use crate::api::wire;

/// How long a person's token lasts. A producer's has no end by default: one that stops is lost money.
const LIFETIME_NS: i64 = 90 * DAY;

/// A shorter seed could be guessed.
const SEED_BYTES_MIN: usize = 32;

const NAME_BYTES_MAX: usize = 64;

/// How long a customer's link works, by default and at most.
const LINK_DAYS: (u32, u32) = (7, 90);

/// Links at once: half of all tokens, and few of them for one customer, so that others still get theirs.
const LINKS_MAX: usize = 5_000;
const CUSTOMER_LINKS_MAX: usize = 20;

/// The service of access.
pub struct AccessService(pub Arc<Context>);

impl AccessService {
    /// The tokens that have not ended and whose grants are wanted, by name.
    pub(in crate::api) async fn live(&self, is_wanted: impl Fn(&Grant) -> bool) -> Result<Vec<Token>, ApiError> {
        calls::latest_map(&self.0).await?;
        let (state, now) = (self.0.meta.state(), caller::token_time(&self.0).0);
        let live =
            state.access().tokens().map(|row| &row.token).filter(|own| own.expires_at_ns.is_none_or(|end| now < end));
        let mut tokens: Vec<Token> = live.filter(|own| own.grant.as_ref().is_some_and(&is_wanted)).cloned().collect();
        tokens.sort_by(|one, other| (&one.name, one.created_at_ns).cmp(&(&other.name, other.created_at_ns)));
        Ok(tokens)
    }

    /// Those within the caller's own grant.
    async fn visible(&self, caller: &Caller) -> Result<Vec<Token>, ApiError> {
        self.live(|own| grant::excess(caller.grant(), own).is_none()).await
    }

    /// All links, for a caller that may make and end them.
    async fn links(&self, caller: &Caller) -> Result<Vec<Token>, ApiError> {
        if !caller.grant().documents.is_empty() {
            return Err(ApiError::forbidden(format!(
                "{} is restricted to certain document kinds, so it cannot manage customer links (links to customers' \
                 billing pages)",
                caller.name()
            )));
        }
        self.live(is_link).await
    }

    /// Revokes a customer's links, and returns them.
    pub(in crate::api) async fn revoke_links_of(
        &self,
        caller: &Caller,
        customer: &str,
    ) -> Result<Vec<Token>, ApiError> {
        let mut tokens = self.links(caller).await?;
        tokens.retain(|link| is_for(link, customer));
        // A short-lived link can be dated just after the previous revocation.
        let previous = self.0.meta.state().commerce().links_revoked.get(customer).copied();
        let at = caller::now(&self.0).max(previous.map_or(Timestamp::FIRST, |at| Timestamp(at.0 + 1)));
        let revoke = CommerceChange::RevokeMailLinks(wire::account_in(customer)?.to_string(), at);
        change_tables(&self.0, &revoke).await?;
        audit::change(&self.0, Change::Revoke(TokenIds { ids: tokens.iter().map(|own| own.id.clone()).collect() }))
            .await?;
        Ok(tokens)
    }

    /// Makes a token of this name and grant that lasts so many nanoseconds. With an overlap it succeeds others.
    async fn add(
        &self,
        caller: &Caller,
        (name, grant): (String, Grant),
        seed: &str,
        lifetime: Option<i64>,
        overlap: Option<i64>,
    ) -> Result<Response<NewToken>, Status> {
        let seed = if seed.len() < SEED_BYTES_MIN { Secret::draw() } else { seed.to_owned() };
        let (text, now) = (TokenText::of_seed(&seed, &self.0.secret.fingerprint()), caller::token_time(&self.0).0);
        let token = Token {
            id: text.id.clone(),
            name,
            grant: Some(grant),
            created_at_ns: Some(now),
            created_by: caller.name(),
            expires_at_ns: lifetime.map(|lifetime| now.saturating_add(lifetime)),
            allow: Vec::new(),
        };
        let row = TokenRow { token: token.clone(), hash: text.hash().to_vec().into() };
        let others_end_ns = overlap.map(|overlap| now.saturating_add(overlap));
        audit::change(&self.0, Change::AddToken(Box::new(AddToken { row, others_end_ns }))).await?;
        Ok(Response::new(NewToken { text: text.reveal(), token: Some(token) }))
    }
}

impl Access for AccessService {
    async fn who_am_i(&self, request: Request<WhoAmIRequest>) -> Result<Response<WhoAmIReply>, Status> {
        let (caller, _) = caller::split(request)?;
        Ok(Response::new(WhoAmIReply {
            token: Some(caller.token().clone()),
            authority: self.0.secret.authority_pem(),
            console_name: self.0.config.console_name.clone(),
            console_colour: self.0.config.console_colour.clone(),
            demo_node: self.0.demo_node.get().map_or(0, |(node, _)| *node),
        }))
    }

    async fn create_link(&self, request: Request<CreateLinkRequest>) -> Result<Response<Link>, Status> {
        let (caller, CreateLinkRequest { customer, days, seed }) = caller::split(request)?;
        if days > LINK_DAYS.1 {
            return Err(ApiError::invalid(format!(
                "a customer link can be valid for at most {} days, but {days} were requested",
                LINK_DAYS.1
            ))
            .into());
        }
        check_linkable(&self.0, &customer).await?;
        let links = self.links(&caller).await?;
        let own = links.iter().filter(|link| is_for(link, &customer)).count();
        if links.len() >= LINKS_MAX || own >= CUSTOMER_LINKS_MAX {
            let most = format!("{LINKS_MAX} in total and {CUSTOMER_LINKS_MAX} per customer");
            let detail = format!(
                "customer '{customer}' has {own} active links, and the limit is {most}; create a short-lived link with \
                 `POST /v1/customers/{{customer}}/sessions`, or revoke some links"
            );
            return Err(ApiError::from(Refusal::new(Reason::LimitReached, detail)).into());
        }

        // The same seed makes the same name, so a call that is repeated makes no second link.
        let seed = if seed.len() < SEED_BYTES_MIN { Secret::draw() } else { seed };
        let name = format!("link-{}", TokenText::of_seed(&seed, &self.0.secret.fingerprint()).id);
        let (roles, customers) = (vec![Role::Customer.into()], vec![customer]);
        let grant = Grant { roles, customers, calls_per_second: caller::LINK_CALLS_PER_SECOND, ..Grant::default() };
        let lifetime = i64::from(if days == 0 { LINK_DAYS.0 } else { days }) * DAY;
        let NewToken { text, token } =
            self.add(&caller, (name, grant), &seed, Some(lifetime), None).await?.into_inner();
        Ok(Response::new(Link { path: format!("/c/#{text}"), token }))
    }

    async fn revoke_links(&self, request: Request<RevokeLinksRequest>) -> Result<Response<TokensReply>, Status> {
        let (caller, RevokeLinksRequest { customer }) = caller::split(request)?;
        let tokens = self.revoke_links_of(&caller, &customer).await?;
        Ok(Response::new(TokensReply { tokens }))
    }

    async fn create_token(&self, request: Request<CreateTokenRequest>) -> Result<Response<NewToken>, Status> {
        let (caller, CreateTokenRequest { name, grant, lifetime, seed }) = caller::split(request)?;
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.@".contains(&byte));
        if !is_plain || !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.starts_with('.') {
            let message = format!(
                "a token name must have 1 to {NAME_BYTES_MAX} characters (letters, digits and -_.@) and must not start \
                 with a dot"
            );
            return Err(ApiError::invalid(message).into());
        }
        let grant = grant.unwrap_or_default();
        grant::check(&grant).map_err(ApiError::invalid)?;
        if let Some(what) = grant::excess(caller.grant(), &grant) {
            return Err(ApiError::forbidden(format!(
                "{} cannot create a token with more access than it has itself; restrict the new token's `{what}` to \
                 what the calling token allows",
                caller.name()
            ))
            .into());
        }
        let lifetime = match lifetime.as_str() {
            "never" => None,
            "" => Some(LIFETIME_NS).filter(|_| grant.roles().any(|role| role != Role::Producer)),
            stated => Some(duration_in(stated)?),
        };
        self.add(&caller, (name, grant), &seed, lifetime, None).await
    }

    async fn rotate_token(&self, request: Request<RotateTokenRequest>) -> Result<Response<NewToken>, Status> {
        let (caller, RotateTokenRequest { name, overlap, seed }) = caller::split(request)?;
        let overlap = if overlap.is_empty() { DAY } else { duration_in(&overlap)? };
        let newest = self.visible(&caller).await?.into_iter().rfind(|token| token.name == name);
        let old = newest.ok_or_else(|| unknown_token(&name))?;
        if old.grant.as_ref().is_some_and(is_link) {
            return Err(
                ApiError::invalid("a customer link cannot be rotated; create a new link and revoke this one").into()
            );
        }
        let lifetime = old.expires_at_ns.zip(old.created_at_ns).map(|(end, begin)| end - begin);
        self.add(&caller, (name, old.grant.unwrap_or_default()), &seed, lifetime, Some(overlap)).await
    }

    async fn revoke_token(&self, request: Request<RevokeTokenRequest>) -> Result<Response<TokensReply>, Status> {
        let (caller, RevokeTokenRequest { name }) = caller::split(request)?;
        let mut tokens = self.visible(&caller).await?;
        tokens.retain(|token| token.name == name || token.id == name);
        if tokens.is_empty() {
            return Err(unknown_token(&name).into());
        }
        let ids = tokens.iter().map(|token| token.id.clone()).collect();
        audit::change(&self.0, Change::Revoke(TokenIds { ids })).await?;
        Ok(Response::new(TokensReply { tokens }))
    }

    async fn list_tokens(&self, request: Request<ListTokensRequest>) -> Result<Response<TokensReply>, Status> {
        Ok(Response::new(TokensReply { tokens: self.visible(&caller::split(request)?.0).await? }))
    }

    async fn read_customer_audit(
        &self,
        request: Request<ReadCustomerAuditRequest>,
    ) -> Result<Response<CustomerAuditReply>, Status> {
        Ok(Response::new(super::customer_audit::list(&self.0, request.into_inner()).await?))
    }

    async fn read_audit(&self, request: Request<ReadAuditRequest>) -> Result<Response<AuditReply>, Status> {
        Ok(Response::new(super::audit_log::list(&self.0, request.into_inner()).await?))
    }
}

/// Rejects a link for a customer that does not exist, or that a token cannot name.
pub(in crate::api) async fn check_linkable(context: &Context, customer: &str) -> Result<(), ApiError> {
    if customer.contains('*') {
        return Err(ApiError::invalid(
            "cannot create a link for a customer whose name contains *, because tokens treat * as a wildcard",
        ));
    }
    let known =
        ListAccountsRequest { customer: wire::account_in(customer)?.to_string(), page_size: 1, ..Default::default() };
    context.client.list_accounts(known).await.map(drop).map_err(ApiError::of_client)
}

fn is_for(link: &Token, customer: &str) -> bool {
    link.grant.as_ref().is_some_and(|own| own.customers.iter().any(|name| name == customer))
}

pub(in crate::api) fn is_link(grant: &Grant) -> bool {
    grant.roles().any(|role| role == Role::Customer)
}

fn unknown_token(name: &str) -> ApiError {
    Refusal::new(
        Reason::NotFound,
        format!("there is no active token '{name:.NAME_BYTES_MAX$}'; list the tokens to find the name"),
    )
    .into()
}

/// `90d`, `12h`, `15m` or `30s` in nanoseconds; a hundred years at most.
fn duration_in(text: &str) -> Result<i64, ApiError> {
    let units = [('d', DAY), ('h', HOUR), ('m', HOUR / 60), ('s', HOUR / 3_600)];
    let read =
        |(letter, unit): (char, i64)| i64::from(text.strip_suffix(letter)?.parse::<u32>().ok()?).checked_mul(unit);
    let duration = units.into_iter().find_map(read).filter(|duration| *duration <= 36_500 * DAY);
    duration.ok_or_else(|| {
        ApiError::invalid(format!("'{text}' is not a valid duration; use a value such as 90d, 12h or 15m"))
    })
}
