//! Callers that an identity provider vouches for. A JWT cannot be revoked, so a setting limits its lifetime.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use reckoner_sdk::proto::{Grant, Token};
use reckoner_sdk::task;
use reckoner_sdk::trust::credentials::Tls;
use reckoner_sdk::wording::role_name;
use reckoner_shard::base::time::Timestamp;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::grant::{ROLES, check_size};
use crate::base::config::Config;
use crate::base::error::ApiError;

/// Never `none`, and never one with a shared key: the provider's public key would pass for that.
const ALGORITHMS: [Algorithm; 3] = [Algorithm::RS256, Algorithm::ES256, Algorithm::EdDSA];

/// Seconds by which the provider's clock may be ahead.
const LEEWAY: i64 = 60;

/// Keys are read again after the first where a JWT names an unknown one, and after the second anyway.
const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(60);
const KEYS_INTERVAL: Duration = Duration::from_secs(600);

const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const KEYS_BYTES_MAX: usize = 1 << 20;

/// The provider's keys as they were last read.
#[derive(Default)]
pub struct Provider {
    keys: parking_lot::Mutex<Arc<Vec<Jwk>>>,
    /// When they were asked for; held while that is under way.
    asked: Mutex<Option<Instant>>,
}

impl Provider {
    /// What a JWT stands for.
    pub async fn verify(&self, config: &Config, jwt: &str, now: Timestamp) -> Result<Token, ApiError> {
        let refused = |why: String| ApiError::unauthenticated(format!("the JWT was rejected: {why}"));
        let (Some(issuer), Some(audience), Some(source)) = (&config.jwt_issuer, &config.jwt_audience, &config.jwt_keys)
        else {
            return Err(ApiError::unauthenticated("this is not a Reckoner token; Reckoner tokens start with rk_"));
        };
        let header = jsonwebtoken::decode_header(jwt).map_err(|error| refused(error.to_string()))?;
        if !ALGORITHMS.contains(&header.alg) {
            return Err(refused(format!(
                "its signature algorithm {:?} is not supported; use RS256, ES256 or EdDSA",
                header.alg
            )));
        }
        let key = self.key(source, header.kid.as_deref()).await;
        let key =
            key.ok_or_else(|| refused("the JWT's signing key is not in the identity provider's key set".to_owned()))?;

        // Times are checked below, by the cluster's clock.
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[issuer]);
        validation.set_audience(&[audience]);
        validation.set_required_spec_claims(&["iss", "aud", "sub"]);
        validation.validate_exp = false;
        let claims =
            jsonwebtoken::decode::<Value>(jwt, &key, &validation).map_err(|error| refused(error.to_string()))?;
        token_of(config, &claims.claims, now).map_err(refused)
    }

    async fn key(&self, source: &str, id: Option<&str>) -> Option<DecodingKey> {
        let find = || {
            let keys = self.keys.lock().clone();
            let key = keys.iter().find(|key| key.common.key_id.as_deref() == id || (id.is_none() && keys.len() == 1));
            DecodingKey::from_jwk(key?).ok()
        };
        // Whoever has a known key does not wait for a slow provider behind somebody else.
        let (mut asked, interval) = match (find(), self.asked.try_lock()) {
            (Some(key), Err(_)) => return Some(key),
            (Some(_), Ok(asked)) => (asked, KEYS_INTERVAL),
            (None, Ok(asked)) => (asked, UNKNOWN_KEY_INTERVAL),
            (None, Err(_)) => (self.asked.lock().await, UNKNOWN_KEY_INTERVAL),
        };
        if asked.is_none_or(|asked| asked.elapsed() >= interval) {
            *asked = Some(Instant::now());
            match timeout(FETCH_TIMEOUT, read_keys(source)).await.unwrap_or_else(|late| Err(late.into())) {
                Ok(keys) => *self.keys.lock() = Arc::new(keys),
                Err(error) => tracing::warn!(source, %error, "cannot read the identity provider's signing keys"),
            }
        }
        find()
    }
}

fn token_of(config: &Config, claims: &Value, now: Timestamp) -> Result<Token, String> {
    let (now, seconds) = (now.0 / 1_000_000_000, |name: &str| claims[name].as_f64().map(|seconds| seconds as i64));
    let end = seconds("exp").ok_or("it has no expiry time (`exp`)")?;
    if end <= now {
        return Err(format!("it expired at {end} (Unix time), and the current time is {now}; get a new JWT"));
    }
    let minutes = config.jwt_lifetime_max_minutes;
    if end > now + i64::from(minutes) * 60 + LEEWAY {
        return Err(format!(
            "it expires in {} minutes, but the maximum lifetime is {minutes} minutes; issue JWTs with a shorter \
             lifetime, or raise the node setting `jwt_lifetime_max_minutes`",
            (end - now) / 60
        ));
    }
    if !claims["nbf"].is_null() && seconds("nbf").is_none_or(|begin| begin > now + LEEWAY) {
        return Err("it is not valid yet".to_owned());
    }

    let words = |claim: &str| -> Vec<String> {
        let items = claims[claim].as_array().map_or(std::slice::from_ref(&claims[claim]), Vec::as_slice);
        items.iter().filter_map(Value::as_str).map(str::to_owned).collect()
    };
    let named = words(&config.jwt_roles_claim);
    let roles = ROLES.into_iter().filter(|role| named.contains(&role_name(*role))).map(|role| role as i32).collect();
    let customers = config.jwt_customers_claim.as_deref().map(words);
    // Users may choose the names of their organisations, so only a star alone is a pattern; an empty list is none.
    let customers = match customers.as_deref() {
        None => Vec::new(),
        Some([all]) if all == "*" => Vec::new(),
        Some(own) if own.is_empty() || own.iter().any(|name| name.contains('*')) => {
            return Err(
                "the JWT's `customers` claim must be a list of customer IDs without wildcards, or a single * for all \
                 customers"
                    .to_owned(),
            );
        }
        Some(own) => own.to_vec(),
    };
    let grant = Grant { roles, customers, ..Grant::default() };
    check_size(&grant)?;

    let subject = claims["sub"]
        .as_str()
        .filter(|subject| subject.len() <= 255)
        .ok_or("the JWT's subject (`sub`) must be a string of at most 255 bytes")?;
    let (id, expires_at_ns) = (format!("jwt:{subject}"), Some(end.saturating_mul(1_000_000_000)));
    Ok(Token { id, name: subject.to_owned(), grant: Some(grant), expires_at_ns, ..Token::default() })
}

/// Keys of a kind that is not known here do not spoil the others.
async fn read_keys(source: &str) -> anyhow::Result<Vec<Jwk>> {
    let bytes = if source.starts_with("https://") { fetch(source).await? } else { std::fs::read(source)?.into() };
    let set: Value = serde_json::from_slice(&bytes)?;
    let keys = set["keys"].as_array().ok_or_else(|| anyhow::anyhow!("the content is not a JWK set"))?;
    Ok(keys.iter().filter_map(|key| serde_json::from_value(key.clone()).ok()).collect())
}

async fn fetch(address: &str) -> anyhow::Result<Bytes> {
    let uri: http::Uri = address.parse()?;
    let (host, authority) = uri.host().zip(uri.authority()).ok_or_else(|| anyhow::anyhow!("the URL has no host"))?;
    let stream = Tls::public()?.connect(&format!("{host}:{}", uri.port_u16().unwrap_or(443))).await?;
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    task::spawn(async move { drop(timeout(FETCH_TIMEOUT, connection).await) });
    let request = http::Request::get(uri.path_and_query().map_or("/", |path| path.as_str()));
    let response = sender.send_request(request.header("host", authority.as_str()).body(Empty::<Bytes>::new())?).await?;
    anyhow::ensure!(response.status().is_success(), "the server returned {}", response.status());
    let body = Limited::new(response.into_body(), KEYS_BYTES_MAX).collect().await;
    Ok(body.map_err(anyhow::Error::from_boxed)?.to_bytes())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn claims_give_no_more_than_they_say() {
        let config = Config { jwt_customers_claim: Some("org".into()), ..Config::default() };
        let check = |change: Value, expected: Option<(&[i32], &[&str])>| {
            let mut claims = json!({ "sub": "anna", "exp": 1_600, "roles": ["reader", "staff"], "org": "acme" });
            claims.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
            let grant = token_of(&config, &claims, Timestamp(1_000_000_000_000)).ok().and_then(|token| token.grant);
            let expected =
                expected.map(|(roles, own)| (roles.to_vec(), own.iter().map(|own| own.to_string()).collect()));
            assert_eq!(grant.map(|grant| (grant.roles, grant.customers)), expected, "{change}");
        };
        check(json!({}), Some((&[2], &["acme"])));
        check(json!({ "org": "*", "roles": "billing" }), Some((&[3], &[])));
        check(json!({ "roles": null }), Some((&[], &["acme"])));
        for bad in [json!({ "org": null }), json!({ "org": [] }), json!({ "org": "a*" }), json!({ "nbf": "9" })] {
            check(bad, None);
        }
        for bad in [json!({ "exp": 1_000 }), json!({ "exp": 6_461 }), json!({ "exp": "1600" }), json!({ "nbf": 1_061 })]
        {
            check(bad, None);
        }
    }

    #[test]
    fn the_longest_lifetime_is_a_setting() {
        let is_accepted = |config: &Config, minutes: i64| {
            token_of(config, &json!({ "sub": "anna", "exp": minutes * 60 }), Timestamp(0)).is_ok()
        };
        assert_eq!([90, 92].map(|minutes| is_accepted(&Config::default(), minutes)), [true, false]);
        let short = Config { jwt_lifetime_max_minutes: 10, ..Config::default() };
        assert_eq!([10, 12].map(|minutes| is_accepted(&short, minutes)), [true, false]);
    }
}
