//! The node's part of the console's OpenID Connect sign-in. The browser keeps the state, the nonce and the PKCE
//! verifier, and then sends the ID token like any JWT. A node keeps nothing, so each step may reach another node.

use std::net::IpAddr;

use reckoner_integrations::oidc::{Discovery, unavailable};
use reckoner_runtime::config::Config;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::wording::role_name;
use serde::{Deserialize, Serialize};

use super::check::Gate;
use super::grant::ROLES;
use super::{caller, jwt};

/// Names a failed sign-in in the audit log.
const CALL: &str = "Console.SignIn";

/// The proof that a browser exchanges for an ID token.
#[derive(Deserialize)]
#[serde(tag = "grant_type", rename_all = "snake_case")]
pub(crate) enum TokenRequest {
    AuthorizationCode { code: String, code_verifier: String, redirect_uri: String, nonce: String },
    RefreshToken { refresh_token: String },
}

#[derive(Serialize)]
pub(crate) struct TokenReply {
    id_token: String,
    refresh_token: Option<String>,
    /// In seconds from now, because the browser's clock may be wrong.
    expires_in: i64,
}

impl TokenRequest {
    fn form(&self) -> Vec<(&str, &str)> {
        match self {
            TokenRequest::AuthorizationCode { code, code_verifier, redirect_uri, .. } => vec![
                ("grant_type", "authorization_code"),
                ("code", code.as_str()),
                ("code_verifier", code_verifier.as_str()),
                ("redirect_uri", redirect_uri.as_str()),
            ],
            TokenRequest::RefreshToken { refresh_token } => {
                vec![("grant_type", "refresh_token"), ("refresh_token", refresh_token.as_str())]
            }
        }
    }
}

impl Gate {
    /// Asks the provider each time, so that the console can explain an outage before the browser leaves it.
    pub(crate) async fn authorization_endpoint(&self, from: IpAddr) -> Result<String, ApiError> {
        let (issuer, _) = client_of(&self.context.config)?;
        self.guess(from)?;
        let discovery = Discovery::read(issuer).await.map_err(unavailable)?;
        discovery.authorization_endpoint().map(str::to_owned).map_err(unavailable)
    }

    /// Completes or renews a sign-in. It counts as a guess, because a stranger can make the node call the provider.
    pub(crate) async fn sign_in(&self, from: IpAddr, request: &TokenRequest) -> Result<TokenReply, ApiError> {
        self.guess(from)?;
        self.exchange(request).await.inspect_err(|error| self.refuse_stranger(from, CALL, error))
    }

    async fn exchange(&self, request: &TokenRequest) -> Result<TokenReply, ApiError> {
        let config: &Config = &self.context.config;
        let (issuer, client) = client_of(config)?;
        let secret = config.oidc_client_secret().map_err(|error| {
            tracing::error!(%error, "cannot read the console's client secret");
            ApiError::unavailable(
                "the node cannot read `oidc_client_secret_file`; ask an administrator to check its log",
            )
        })?;
        let discovery = Discovery::read(issuer).await.map_err(unavailable)?;
        let tokens = discovery.exchange(client, secret.as_deref(), &request.form()).await?;

        let claims = self.provider.claims(config, &tokens.id_token).await?;
        let has_nonce = match request {
            TokenRequest::AuthorizationCode { nonce, .. } => claims["nonce"].as_str() == Some(nonce.as_str()),
            TokenRequest::RefreshToken { .. } => true,
        };
        if !has_nonce || !jwt::is_for_console(config, &claims) {
            return Err(ApiError::unauthenticated("the ID token belongs to another sign-in; sign in again"));
        }
        let now = caller::token_time(&self.context);
        let token = jwt::token_of(config, &claims, now).map_err(jwt::rejection)?;
        if token.grant.as_ref().is_none_or(|grant| grant.roles.is_empty()) {
            return Err(ApiError::forbidden(format!(
                "the account {} has no Reckoner role; ask an administrator of your identity provider to add one of {} \
                 to the `{}` claim of your ID token",
                token.name,
                ROLES.map(role_name).join(", "),
                config.jwt_roles_claim
            )));
        }
        let expires_in = token.expires_at_ns.map_or(0, |end| (end - now.0) / 1_000_000_000);
        Ok(TokenReply { id_token: tokens.id_token, refresh_token: tokens.refresh_token, expires_in })
    }
}

/// The issuer and the client ID.
fn client_of(config: &Config) -> Result<(&str, &str), ApiError> {
    config.jwt_issuer.as_deref().zip(config.oidc_client_id.as_deref()).ok_or_else(|| {
        ApiError::invalid(
            "single sign-on is not set up on this node; set `jwt_issuer` and `oidc_client_id` on every node",
        )
    })
}
