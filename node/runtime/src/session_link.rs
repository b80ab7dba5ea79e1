//! The token of a short-lived link to a customer's page. It is signed instead of stored, so that an application can
//! create one for each visit.

use reckoner_core::base::time::Timestamp;
use reckoner_sdk::trust::secret::Secret;
use serde::{Deserialize, Serialize};

use crate::mail_link::{sign, verify};

pub const PREFIX: &str = "rk_session_";

/// Selects the signing key, so that no other kind of token passes as this one.
const PURPOSE: &str = "customer sessions";

/// Access to one customer's page, with the changes that it allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionLink {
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

    /// `None` unless this cluster has signed the token. A retired secret does not count, because a link allows changes.
    pub fn of_token(token: &str, secret: &Secret) -> Option<SessionLink> {
        serde_json::from_str(&verify(&secret.derive_active(PURPOSE), token.strip_prefix(PREFIX)?)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_ends_with_the_retirement_of_its_secret() {
        let (old, new) = ("a".repeat(64), "b".repeat(64));
        let (customer, creator) = ("acme".to_owned(), "web".to_owned());
        let link =
            SessionLink { customer, allow: Vec::new(), creator, issued_at: Timestamp(1), expires_at: Timestamp(2) };
        let token = link.token(&Secret::new(&old));
        let read = |mark: &str| SessionLink::of_token(&token, &Secret::parse(&format!("{mark} {old}\n{new}")).unwrap());
        assert_eq!(read("previous"), Some(link));
        assert_eq!(read("retired"), None);
    }
}
