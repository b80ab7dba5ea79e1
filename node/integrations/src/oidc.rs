//! Calls to an OpenID Connect provider: its discovery document, its signing keys and its token endpoint.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, header};
use reckoner_runtime::config::identity::is_safe_url;
use reckoner_runtime::error::ApiError;
use serde::Deserialize;
use serde_json::Value;

use crate::https::Outbound;

const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of a discovery document that is used.
#[derive(Deserialize)]
pub struct Discovery {
    issuer: String,
    pub jwks_uri: String,
    /// A provider that only issues JWTs to programs may have neither endpoint.
    authorization_endpoint: Option<String>,
    token_endpoint: Option<String>,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
}

/// The tokens of a sign-in. The access token is meant for other services, and is dropped.
#[derive(Deserialize)]
pub struct Tokens {
    pub id_token: String,
    pub refresh_token: Option<String>,
}

impl Discovery {
    pub async fn read(issuer: &str) -> Result<Discovery, String> {
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        Discovery::parse(&get(&url).await?, issuer)
    }

    fn parse(document: &[u8], issuer: &str) -> Result<Discovery, String> {
        let discovery: Discovery = serde_json::from_slice(document)
            .map_err(|error| format!("its discovery document is not valid: {error}"))?;
        if discovery.issuer != issuer {
            return Err(format!("its issuer is {}, but the node setting `jwt_issuer` is {issuer}", discovery.issuer));
        }
        let urls =
            [Some(&discovery.jwks_uri), discovery.authorization_endpoint.as_ref(), discovery.token_endpoint.as_ref()];
        if let Some(url) = urls.into_iter().flatten().find(|url| !is_safe_url(url, issuer)) {
            return Err(format!("its discovery document names {url}, which is not an https URL"));
        }
        Ok(discovery)
    }

    pub fn authorization_endpoint(&self) -> Result<&str, String> {
        self.authorization_endpoint.as_deref().ok_or_else(|| "it has no authorization endpoint".to_owned())
    }

    /// Exchanges a grant, given as the fields of its form, for tokens.
    pub async fn exchange(
        &self,
        client: &str,
        secret: Option<&str>,
        grant: &[(&str, &str)],
    ) -> Result<Tokens, ApiError> {
        let request = self.token_request(client, secret, grant).map_err(unavailable)?;
        let response = Outbound::trusted().call(request, CALL_TIMEOUT).await.map_err(unavailable)?;
        tokens_of(response.status(), response.body())
    }

    fn token_request(
        &self,
        client: &str,
        secret: Option<&str>,
        grant: &[(&str, &str)],
    ) -> Result<Request<Bytes>, String> {
        let endpoint = self.token_endpoint.as_deref().ok_or("it has no token endpoint")?;
        let mut request = Request::post(endpoint)
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        let mut fields = grant.to_vec();

        // Basic authentication is the standard's default. Some providers reject it beside a `client_id` field.
        let methods = &self.token_endpoint_auth_methods_supported;
        let has_basic = methods.is_empty() || methods.iter().any(|method| method == "client_secret_basic");
        match secret {
            Some(secret) if has_basic => {
                let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
                let credentials = STANDARD.encode(format!("{}:{}", encode(client), encode(secret)));
                request = request.header(header::AUTHORIZATION, format!("Basic {credentials}"));
            }
            Some(secret) => fields.extend([("client_id", client), ("client_secret", secret)]),
            None => fields.push(("client_id", client)),
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        request.body(Bytes::from(form)).map_err(|error| error.to_string())
    }
}

fn tokens_of(status: http::StatusCode, body: &[u8]) -> Result<Tokens, ApiError> {
    if status.is_success() {
        return serde_json::from_slice(body).map_err(|_| unavailable("its response has no ID token".to_owned()));
    }
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    let description = answer["error_description"].as_str().unwrap_or("no reason was given");
    Err(match answer["error"].as_str() {
        Some("invalid_grant") => ApiError::unauthenticated(format!(
            "the sign-in has expired or was already used ({description:.200}); sign in again"
        )),
        Some(code) if status.is_client_error() && status != http::StatusCode::TOO_MANY_REQUESTS => {
            ApiError::unauthenticated(format!(
                "the identity provider rejected the console ({code:.50}: {description:.200}); ask an administrator to \
                 check the node settings `oidc_client_id` and `oidc_client_secret_file`"
            ))
        }
        _ => unavailable(format!("its token endpoint returned {status}")),
    })
}

/// Reads a public document of the provider.
pub async fn get(url: &str) -> Result<Bytes, String> {
    let request = Request::get(url).body(Bytes::new()).map_err(|error| format!("{url} is not a valid URL: {error}"))?;
    let response = Outbound::trusted().call(request, CALL_TIMEOUT).await?;
    if !response.status().is_success() {
        return Err(format!("{url} returned {}", response.status()));
    }
    Ok(response.into_body())
}

/// The error for a provider that cannot be reached, or whose answer cannot be used.
pub fn unavailable(why: String) -> ApiError {
    ApiError::unavailable(format!("the identity provider is not available: {why}; try again, or sign in with a token"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ISSUER: &str = "https://idp.example/";

    fn discovery(field: &str, value: Value) -> Result<Discovery, String> {
        let mut document =
            json!({ "issuer": ISSUER, "jwks_uri": "https://idp.example/k", "token_endpoint": "https://idp.example/t" });
        document[field] = value;
        Discovery::parse(document.to_string().as_bytes(), ISSUER)
    }

    #[test]
    fn a_discovery_document_must_match_its_issuer_and_use_https() {
        assert!(discovery("issuer", json!(ISSUER)).is_ok());
        assert!(discovery("issuer", json!("https://idp.example")).is_err_and(|why| why.contains("jwt_issuer")));
        for field in ["jwks_uri", "authorization_endpoint", "token_endpoint"] {
            assert!(discovery(field, json!("http://idp.example/a")).is_err_and(|why| why.contains("https")), "{field}");
        }
    }

    #[test]
    fn the_client_authenticates_in_one_way() {
        let check = |methods: Value, secret: Option<&str>, basic: Option<&str>, form: &str| {
            let provider = discovery("token_endpoint_auth_methods_supported", methods).unwrap();
            let request = provider.token_request("c", secret, &[("code", "a b")]).unwrap();
            assert_eq!(request.headers().get(header::AUTHORIZATION).map(|value| value.to_str().unwrap()), basic);
            assert_eq!(String::from_utf8_lossy(request.body()), form);
        };
        check(json!([]), None, None, "code=a+b&client_id=c");
        check(json!([]), Some("s:"), Some("Basic YzpzJTNB"), "code=a+b");
        check(json!(["client_secret_post"]), Some("s:"), None, "code=a+b&client_id=c&client_secret=s%3A");
    }

    #[test]
    fn a_failed_exchange_says_what_to_do() {
        for (status, body, reason, advice) in [
            (400, r#"{"error":"invalid_grant"}"#, "UNAUTHENTICATED", "sign in again"),
            (401, r#"{"error":"invalid_client"}"#, "UNAUTHENTICATED", "oidc_client_secret_file"),
            (429, r#"{"error":"slow_down"}"#, "UNAVAILABLE", "try again"),
            (502, "<html>", "UNAVAILABLE", "502"),
            (200, r#"{"access_token":"a"}"#, "UNAVAILABLE", "no ID token"),
        ] {
            let Err(error) = tokens_of(http::StatusCode::from_u16(status).unwrap(), body.as_bytes()) else {
                panic!("{body} was accepted");
            };
            let (code, message) = error.words();
            assert!(code == reason && message.contains(advice), "{code}: {message}");
        }
    }
}
