//! The token of a short-lived link to a customer's page. It is signed instead of stored, so that an application can
//! create one for each visit.

use reckoner_sdk::trust::secret::Secret;
use reckoner_shard::base::time::Timestamp;
use serde::{Deserialize, Serialize};

use super::mail_link::{sign, verify};

pub(crate) const PREFIX: &str = "rk_session_";

/// Selects the signing key, so that no other kind of token passes as this one.
const PURPOSE: &str = "customer sessions";

/// Access to one customer's page, with the changes that it allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SessionLink {
    pub customer: String,
    pub allow: Vec<String>,
    /// The id of the token that created the link, for the audit log.
    pub creator: String,
    pub issued_at: Timestamp,
    pub expires_at: Timestamp,
}

impl SessionLink {
    pub fn token(&self, secret: &Secret) -> String {
        let content = serde_json::to_string(self).expect("a struct of strings serializes");
        format!("{PREFIX}{}", sign(secret, PURPOSE, &content))
    }

    /// `None` unless this cluster has signed the token.
    pub fn of_token(token: &str, secret: &Secret) -> Option<SessionLink> {
        serde_json::from_str(&verify(secret, PURPOSE, token.strip_prefix(PREFIX)?)?).ok()
    }
}
