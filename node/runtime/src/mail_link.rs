//! The token in an email's link to the customer's page. It is signed instead of stored, because a cluster cannot store
//! a token for every email.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use reckoner_core::base::time::{DAY, SECOND, Timestamp};
use reckoner_sdk::trust::secret::Secret;

pub const PREFIX: &str = "rk_link_";

const PURPOSE: &str = "links in emails";

/// A link outlasts the usual 30 days to pay.
pub const LIFETIME: i64 = 60 * DAY;

/// Access to one customer's page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MailLink {
    pub customer: String,
    /// Only whole seconds count.
    pub issued_at: Timestamp,
}

impl MailLink {
    /// The signature, and then the time and the customer.
    pub fn token(&self, secret: &Secret) -> String {
        let content = format!("{} {}", self.issued_at.0 / SECOND, self.customer);
        format!("{PREFIX}{}", sign(secret, PURPOSE, &content))
    }

    /// `None` unless this cluster has signed the token. A retired secret counts, because sent mail cannot be replaced.
    pub fn of_token(token: &str, secret: &Secret) -> Option<MailLink> {
        let content = verify(&secret.derive_all(PURPOSE), token.strip_prefix(PREFIX)?)?;
        let (second, customer) = content.split_once(' ')?;
        Some(MailLink { customer: customer.to_owned(), issued_at: Timestamp(second.parse::<i64>().ok()? * SECOND) })
    }
}

/// The signature and the content, in a form that fits a URL.
pub(crate) fn sign(secret: &Secret, purpose: &str, content: &str) -> String {
    let signature = blake3::keyed_hash(&secret.derive(purpose), content.as_bytes());
    URL_SAFE_NO_PAD.encode([signature.as_bytes(), content.as_bytes()].concat())
}

/// The content of a text that [`sign`] has made with one of these keys.
pub(crate) fn verify(keys: &[[u8; 32]], text: &str) -> Option<String> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
    let (signature, content) = bytes.split_at_checked(blake3::OUT_LEN)?;
    // blake3 compares its hashes in constant time.
    let is_signed = keys.iter().any(|key| blake3::keyed_hash(key, content) == *signature);
    str::from_utf8(content).ok().filter(|_| is_signed).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_outlives_the_retirement_of_its_secret() {
        let (old, new) = ("a".repeat(64), "b".repeat(64));
        let link = MailLink { customer: "acme".to_owned(), issued_at: Timestamp(SECOND) };
        let secret = Secret::parse(&format!("retired {old}\n{new}")).unwrap();
        assert_eq!(link.token(&secret), link.token(&Secret::new(&new)));
        assert_eq!(MailLink::of_token(&link.token(&Secret::new(&old)), &secret), Some(link));
    }

    #[test]
    fn only_an_unchanged_token_of_this_cluster_is_accepted() {
        let (secret, link) =
            (Secret::new(&"a".repeat(64)), MailLink { customer: "Big Corp".to_owned(), issued_at: Timestamp(SECOND) });
        let token = link.token(&secret);
        assert_eq!(MailLink::of_token(&token, &secret), Some(link));
        assert_eq!(MailLink::of_token(&token, &Secret::new(&"b".repeat(64))), None);
        for at in 0..token.len() {
            let other = if &token[at..=at] == "A" { "Q" } else { "A" };
            assert_eq!(MailLink::of_token(&format!("{}{other}{}", &token[..at], &token[at + 1..]), &secret), None);
            assert_eq!(MailLink::of_token(&token[..at], &secret), None);
        }
    }
}
