//! Callers that an identity provider vouches for. A JWT cannot be revoked, so a setting limits its lifetime.

use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use reckoner_core::base::time::Timestamp;
use reckoner_integrations::oidc::{self, Discovery};
use reckoner_runtime::config::Config;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{Grant, Token};
use reckoner_sdk::wording::role_name;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::grant::{ROLES, check_size};

/// Never `none`, and never one with a shared key: the provider's public key would pass for that.
const ALGORITHMS: [Algorithm; 3] = [Algorithm::RS256, Algorithm::ES256, Algorithm::EdDSA];

/// Seconds by which the provider's clock may be ahead.
const LEEWAY: i64 = 60;

/// How soon keys are read again: if a JWT names an unknown one, in any case, and if the node has none.
const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(60);
const KEYS_INTERVAL: Duration = Duration::from_secs(600);
const NO_KEYS_INTERVAL: Duration = Duration::from_secs(10);

const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// The claims that may name a person, best first.
const NAME_CLAIMS: [&str; 3] = ["email", "preferred_username", "name"];
const NAME_BYTES_MAX: usize = 255;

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
        token_of(config, &self.claims(config, jwt).await?, now).map_err(rejection)
    }

    /// The claims of a JWT whose signature, issuer and audience are valid.
    pub(super) async fn claims(&self, config: &Config, jwt: &str) -> Result<Value, ApiError> {
        let Some(issuer) = &config.jwt_issuer else {
            return Err(ApiError::unauthenticated("this is not a Reckoner token; Reckoner tokens start with rk_"));
        };
        let header = jsonwebtoken::decode_header(jwt).map_err(|error| rejection(error.to_string()))?;
        if !ALGORITHMS.contains(&header.alg) {
            return Err(rejection(format!(
                "its signature algorithm {:?} is not supported; use RS256, ES256 or EdDSA",
                header.alg
            )));
        }
        let key = self.key(issuer, config.jwt_keys.as_deref(), header.kid.as_deref()).await.ok_or_else(|| {
            let why = if self.keys.lock().is_empty() {
                "the node cannot read the identity provider's signing keys; try again, or check the node's log"
            } else {
                "the JWT's signing key is not in the identity provider's key set"
            };
            rejection(why.to_owned())
        })?;

        // Times are checked below, by the cluster's clock.
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[issuer]);
        let audiences: Vec<&String> = config.jwt_audience.iter().chain(&config.oidc_client_id).collect();
        validation.set_audience(&audiences);
        validation.set_required_spec_claims(&["iss", "aud", "sub"]);
        validation.validate_exp = false;
        let decoded = jsonwebtoken::decode::<Value>(jwt, &key, &validation);
        let claims = decoded.map_err(|error| rejection(error.to_string()))?.claims;
        if !has_audience(&claims, config.jwt_audience.as_deref()) && !is_for_console(config, &claims) {
            return Err(rejection("it was issued to another client (`azp`)".to_owned()));
        }
        Ok(claims)
    }

    async fn key(&self, issuer: &str, source: Option<&str>, id: Option<&str>) -> Option<DecodingKey> {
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
        // Nobody can sign in without keys, so a failed first read is soon repeated.
        let interval = if self.keys.lock().is_empty() { NO_KEYS_INTERVAL } else { interval };
        if asked.is_none_or(|asked| asked.elapsed() >= interval) {
            *asked = Some(Instant::now());
            match timeout(FETCH_TIMEOUT, read_keys(issuer, source)).await.unwrap_or_else(|late| Err(late.into())) {
                Ok(keys) => *self.keys.lock() = Arc::new(keys),
                Err(error) => {
                    let source = source.unwrap_or(issuer);
                    tracing::warn!(source, %error, "cannot read the identity provider's signing keys");
                }
            }
        }
        find()
    }
}

pub(super) fn rejection(why: String) -> ApiError {
    ApiError::unauthenticated(format!("the JWT was rejected: {why}"))
}

/// The strings of a claim that is a string or a list.
fn strings(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

fn has_audience(claims: &Value, audience: Option<&str>) -> bool {
    strings(&claims["aud"]).any(|named| Some(named) == audience)
}

/// Whether a JWT was issued to the console. Some providers also list it as an audience of other clients' tokens.
pub(super) fn is_for_console(config: &Config, claims: &Value) -> bool {
    let client = config.oidc_client_id.as_deref();
    has_audience(claims, client) && (claims["azp"].is_null() || claims["azp"].as_str() == client)
}

pub(super) fn token_of(config: &Config, claims: &Value, now: Timestamp) -> Result<Token, String> {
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

    let words = |claim: &str| -> Vec<String> { strings(&claims[claim]).map(str::to_owned).collect() };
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
        .filter(|subject| subject.len() <= NAME_BYTES_MAX)
        .ok_or("the JWT's subject (`sub`) must be a string of at most 255 bytes")?;
    let (id, expires_at_ns) = (format!("jwt:{subject}"), Some(end.saturating_mul(1_000_000_000)));

    // A person's subject is usually an opaque ID.
    let mut names = NAME_CLAIMS.into_iter().filter_map(|claim| claims[claim].as_str());
    let person = names.find(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
    let name = person.filter(|_| is_for_console(config, claims)).unwrap_or(subject);
    Ok(Token { id, name: name.to_owned(), grant: Some(grant), expires_at_ns, ..Token::default() })
}

/// Keys of a kind that is not known here do not spoil the others.
async fn read_keys(issuer: &str, source: Option<&str>) -> anyhow::Result<Vec<Jwk>> {
    let bytes = match source {
        Some(url) if url.starts_with("https://") => oidc::get(url).await.map_err(anyhow::Error::msg)?,
        Some(file) => bytes::Bytes::from(std::fs::read(file)?),
        None => {
            let discovery = Discovery::read(issuer).await.map_err(anyhow::Error::msg)?;
            oidc::get(&discovery.jwks_uri).await.map_err(anyhow::Error::msg)?
        }
    };
    let set: Value = serde_json::from_slice(&bytes)?;
    let keys = set["keys"].as_array().ok_or_else(|| anyhow::anyhow!("the content is not a JWK set"))?;
    Ok(keys.iter().filter_map(|key| serde_json::from_value(key.clone()).ok()).collect())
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
    fn only_the_consoles_tokens_name_a_person() {
        let config = Config { oidc_client_id: Some("console".into()), ..Config::default() };
        for (mut claims, expected) in [
            (json!({ "aud": "console", "email": "anna@example.com", "name": "Anna" }), "anna@example.com"),
            (json!({ "aud": ["api", "console"], "azp": "console", "email": "", "name": "Anna" }), "Anna"),
            (json!({ "aud": "console" }), "u1"),
            (json!({ "aud": "console", "azp": "wiki", "name": "Anna" }), "u1"),
            (json!({ "aud": "api", "name": "Anna" }), "u1"),
        ] {
            claims["sub"] = json!("u1");
            claims["exp"] = json!(60);
            let token = token_of(&config, &claims, Timestamp(0)).unwrap();
            assert_eq!((token.id.as_str(), token.name.as_str()), ("jwt:u1", expected), "{claims}");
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
