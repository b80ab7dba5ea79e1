//! The text of a token: `rk_ID_SECRET_AUTHORITY_CHECK`, all hexadecimal. It names the cluster's authority, so whoever
//! has a token can tell the cluster from an impostor without being handed a certificate. The check tells a typing error
//! from a revocation. What a token may do is in the cluster's tables.

use reckoner_core::base::hash::{Hash, hex};

/// What every token begins with; scanners for leaked secrets look for it.
pub const PREFIX: &str = "rk_";

/// The parts of a token.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenText {
    /// 12 digits.
    pub id: String,
    /// 64 digits.
    secret: String,
    /// The fingerprint of the cluster's authority, 32 digits.
    pub authority: String,
}

impl TokenText {
    /// The token that follows from a seed, which nobody may be able to guess.
    pub fn of_seed(seed: &str, authority: &str) -> TokenText {
        let id = hex(&blake3::derive_key("reckoner token id", seed.as_bytes())[..6]);
        let secret = hex(&blake3::derive_key("reckoner token secret", seed.as_bytes()));
        TokenText { id, secret, authority: authority.to_owned() }
    }

    /// Reads a token; `None` where a character of it is wrong.
    pub fn parse(text: &str) -> Option<TokenText> {
        let (body, check) = text.rsplit_once('_')?;
        let mut parts = body.strip_prefix(PREFIX)?.split('_').map(str::to_owned);
        let token = TokenText { id: parts.next()?, secret: parts.next()?, authority: parts.next()? };
        let has_lengths = (token.id.len(), token.secret.len(), token.authority.len()) == (12, 64, 32);
        let is_formed =
            has_lengths && parts.next().is_none() && token.id.bytes().all(|digit| digit.is_ascii_hexdigit());
        (is_formed && check == check_of(body)).then_some(token)
    }

    /// The whole text, with the secret part.
    pub fn reveal(&self) -> String {
        let body = format!("{PREFIX}{}_{}_{}", self.id, self.secret, self.authority);
        format!("{body}_{}", check_of(&body))
    }

    /// What the cluster keeps. It needs no salt: nobody guesses 256 bits.
    pub fn hash(&self) -> Hash {
        *blake3::hash(self.secret.as_bytes()).as_bytes()
    }
}

fn check_of(body: &str) -> String {
    hex(&sha256(body.as_bytes())[..4])
}

/// SHA-256, for all that other languages check with their standard libraries.
pub fn sha256(bytes: &[u8]) -> Hash {
    ring::digest::digest(&ring::digest::SHA256, bytes).as_ref().try_into().expect("SHA-256 has 32 bytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_typing_error_is_noticed() {
        let text = TokenText::of_seed("seed", &"a".repeat(32)).reveal();
        assert_eq!(TokenText::parse(&text).map(|token| token.reveal()), Some(text.clone()));
        for at in 0..text.len() {
            let other = if &text[at..=at] == "0" { "1" } else { "0" };
            assert!(TokenText::parse(&format!("{}{other}{}", &text[..at], &text[at + 1..])).is_none(), "{at}");
            assert!(TokenText::parse(&text[..at]).is_none(), "{at}");
        }
    }
}
