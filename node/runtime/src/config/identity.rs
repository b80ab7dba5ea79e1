//! The settings of the identity provider: which of them belong together, and which URLs are safe to call.

use std::net::IpAddr;

use reckoner_sdk::trust::secret::read_private;

use super::{BadSetting, Config};

impl Config {
    pub(crate) fn check_identity_provider(&self) -> Result<(), BadSetting> {
        let bad = |setting: &'static str, message: &str| Err(BadSetting { setting, message: message.to_owned() });
        if self.oidc_client_secret_file.is_some() && self.oidc_client_id.is_none() {
            return bad("oidc_client_secret_file", "a client secret belongs to a client; set `oidc_client_id` too");
        }
        if self.oidc_client_id.as_deref() == Some("") {
            return bad("oidc_client_id", "the value is empty; copy the client ID from your identity provider");
        }
        if !self.oidc_scopes.split(' ').any(|scope| scope == "openid") {
            return bad("oidc_scopes", "a sign-in needs the scope openid; list it, and separate scopes with spaces");
        }
        if self.jwt_keys.as_ref().is_some_and(|keys| keys.starts_with("http://")) {
            return bad(
                "jwt_keys",
                "signing keys fetched over unencrypted http could be altered in transit; use an https URL or a file \
                 path",
            );
        }

        let has_audience = self.jwt_audience.is_some() || self.oidc_client_id.is_some();
        let needs_discovery = self.jwt_keys.is_none() || self.oidc_client_id.is_some();
        match &self.jwt_issuer {
            None if has_audience || self.jwt_keys.is_some() => bad(
                "jwt_issuer",
                "`jwt_audience`, `jwt_keys` and `oidc_client_id` need an identity provider; set its issuer URL",
            ),
            Some(_) if !has_audience => bad(
                "jwt_issuer",
                "no JWT would be accepted; set `oidc_client_id` for the console, `jwt_audience` for programs, or both",
            ),
            Some(issuer) if needs_discovery && (!is_safe_url(issuer, issuer) || issuer.contains(['?', '#'])) => bad(
                "jwt_issuer",
                "the provider's discovery document is read from this URL; write it like https://login.example.com \
                 (http is allowed only for a loopback address)",
            ),
            _ => Ok(()),
        }
    }

    /// Reads the console's client secret. Each sign-in reads it again, so a new secret needs no restart.
    pub fn oidc_client_secret(&self) -> Result<Option<String>, BadSetting> {
        let secret = self.oidc_client_secret_file.as_deref().map(read_private).transpose();
        secret.map_err(|error| BadSetting { setting: "oidc_client_secret_file", message: error.to_string() })
    }
}

/// Whether `url` uses https, or both it and the issuer use http on this machine.
pub fn is_safe_url(url: &str, issuer: &str) -> bool {
    let host = |url: &str, scheme: &str| {
        let uri = url.parse::<http::Uri>().ok().filter(|uri| uri.scheme_str() == Some(scheme))?;
        uri.host().map(|host| host.trim_matches(['[', ']']).to_owned())
    };
    let is_loopback = |url: &str| {
        host(url, "http")
            .is_some_and(|host| host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback()))
    };
    host(url, "https").is_some() || (is_loopback(url) && is_loopback(issuer))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn settings_belong_together() {
        let check = |settings: Value, expected: Option<&str>| {
            let config: Config = serde_json::from_value(settings.clone()).unwrap();
            assert_eq!(config.check_identity_provider().err().map(|bad| bad.setting), expected, "{settings}");
        };
        check(json!({ "jwt_issuer": "idp", "jwt_audience": "a", "jwt_keys": "keys.json" }), None);
        check(json!({ "jwt_issuer": "https://idp.example/", "jwt_audience": "a" }), None);
        check(json!({ "jwt_issuer": "http://127.0.0.1:8080/realms/a", "oidc_client_id": "c" }), None);

        check(json!({ "oidc_client_id": "c" }), Some("jwt_issuer"));
        check(json!({ "jwt_issuer": "https://idp.example" }), Some("jwt_issuer"));
        check(json!({ "jwt_issuer": "idp", "jwt_audience": "a" }), Some("jwt_issuer"));
        check(json!({ "jwt_issuer": "idp", "jwt_keys": "keys.json", "oidc_client_id": "c" }), Some("jwt_issuer"));
        check(json!({ "jwt_issuer": "http://idp.example", "oidc_client_id": "c" }), Some("jwt_issuer"));
        check(json!({ "oidc_client_id": "" }), Some("oidc_client_id"));
        check(json!({ "oidc_client_secret_file": "secret" }), Some("oidc_client_secret_file"));
        check(json!({ "oidc_scopes": "openid,email" }), Some("oidc_scopes"));
    }

    #[test]
    fn plain_http_stays_on_this_machine() {
        for (url, issuer, expected) in [
            ("https://keys.example/a", "https://idp.example", true),
            ("http://localhost:1/a", "http://[::1]:1", true),
            ("http://127.0.0.1:1/a", "https://idp.example", false),
            ("http://localhost.example/a", "http://localhost", false),
            ("javascript:alert(1)", "http://localhost", false),
            ("/a", "https://idp.example", false),
        ] {
            assert_eq!(is_safe_url(url, issuer), expected, "{url}");
        }
    }
}
