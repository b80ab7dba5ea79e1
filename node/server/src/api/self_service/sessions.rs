//! Creates short-lived links to a customer's page.

use std::net::SocketAddr;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::{MINUTE, Timestamp};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::session_link::SessionLink;
use reckoner_sdk::proto::{CreateSessionRequest, CustomerSession};

use super::permission::Permission;
use crate::access::caller::{self, Caller};
use crate::api::admin::access::check_linkable;
use crate::api::metering::records::links;

const MINUTES_DEFAULT: u32 = 60;
const MINUTES_MAX: u32 = 24 * 60;

pub(super) async fn create(
    context: &Context,
    caller: &Caller,
    request: CreateSessionRequest,
) -> Result<CustomerSession, ApiError> {
    let CreateSessionRequest { customer, allow, minutes, .. } = request;
    if minutes > MINUTES_MAX {
        return Err(ApiError::invalid(format!("`minutes` is {minutes}, but the limit is {MINUTES_MAX}")));
    }
    let known = Vec::from_iter(Permission::ALL.map(Permission::name).into_iter().chain([links::PERMISSION]));
    if let Some(name) = allow.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(ApiError::invalid(format!(
            "'{name:.40}' is not a valid value for `allow`; use {}",
            known.join(", ")
        )));
    }
    check_linkable(context, &customer).await?;

    // The node that revoked the earlier links may have a faster clock.
    let revoked = context.meta.state().commerce().links_revoked.get(&customer).copied();
    let issued_at = caller::now(context).max(revoked.map_or(Timestamp::FIRST, |at| Timestamp(at.0 + 1)));
    let minutes = if minutes == 0 { MINUTES_DEFAULT } else { minutes };
    let link = SessionLink {
        customer,
        allow: known.into_iter().filter(|name| allow.iter().any(|asked| asked == name)).map(str::to_owned).collect(),
        creator: Some(caller.token().id.clone()).filter(|id| !id.is_empty()).unwrap_or_else(|| "secret".to_owned()),
        issued_at,
        expires_at: Timestamp(issued_at.0 + i64::from(minutes) * MINUTE),
    };
    let mut session = CustomerSession::default();
    session.path = format!("/c/#{}", link.token(&context.secret));
    session.url = format!("{}{}", base_url(context), session.path);
    session.expires_at_ns = link.expires_at.0;
    Ok(session)
}

/// A node serves plain HTTP only to its own machine.
fn base_url(context: &Context) -> String {
    if let Some(url) = &context.config.public_url {
        return url.trim_end_matches('/').to_owned();
    }
    let address = &context.address;
    let is_local = address.starts_with("localhost:")
        || address.parse::<SocketAddr>().is_ok_and(|socket| socket.ip().is_loopback());
    format!("{}://{address}", if is_local { "http" } else { "https" })
}
