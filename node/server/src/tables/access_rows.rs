//! Tokens and the audit log as the meta group stores and replicates them. What a command does is in [`super::access`].

use bytes::Bytes;
use reckoner_sdk::proto::Token;

/// A token.
#[derive(Clone, PartialEq, prost::Message)]
pub struct TokenRow {
    #[prost(message, required, tag = "1")]
    pub token: Token,
    /// BLAKE3 of its secret part.
    #[prost(bytes = "bytes", tag = "2")]
    pub hash: Bytes,
}

impl Eq for TokenRow {}

/// Tokens and audit log in a snapshot or a backup.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccessTables {
    /// By id.
    #[prost(message, repeated, tag = "1")]
    pub tokens: Vec<TokenRow>,
    /// The newest lines of the audit log, oldest first.
    #[prost(string, repeated, tag = "2")]
    pub audit: Vec<String>,
    /// Number of the newest of them.
    #[prost(uint64, tag = "3")]
    pub entries: u64,
    /// When the latest backup was completed.
    #[prost(int64, optional, tag = "4")]
    pub backup_ns: Option<i64>,
}

/// A change of these tables.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccessChange {
    #[prost(oneof = "Change", tags = "1, 2, 3, 4")]
    pub change: Option<Change>,
}

/// Which one.
#[derive(Clone, PartialEq, Eq, prost::Oneof)]
pub enum Change {
    #[prost(message, boxed, tag = "1")]
    AddToken(Box<AddToken>),
    /// Ends the tokens of these ids.
    #[prost(message, tag = "2")]
    Revoke(TokenIds),
    /// Appends an entry to the audit log: the members of a JSON object, without its braces.
    #[prost(string, tag = "3")]
    Audit(String),
    /// A backup was completed at this instant.
    #[prost(int64, tag = "4")]
    Backup(i64),
}

/// Adds a token, and forgets those that had ended when it was made.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AddToken {
    #[prost(message, required, tag = "1")]
    pub row: TokenRow,
    /// Of a rotation: when the other tokens of this name end. Absent: there may be none.
    #[prost(int64, optional, tag = "2")]
    pub others_end_ns: Option<i64>,
}

/// Some tokens.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TokenIds {
    #[prost(string, repeated, tag = "1")]
    pub ids: Vec<String>,
}
