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

/// The reply to a request that had an idempotency key.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ReplyRow {
    /// A hash of the caller and the key.
    #[prost(fixed64, tag = "1")]
    pub key_high: u64,
    #[prost(fixed64, tag = "2")]
    pub key_low: u64,
    #[prost(int64, tag = "3")]
    pub at_ns: i64,
    /// A nonce and the encrypted reply.
    #[prost(bytes = "bytes", tag = "4")]
    pub sealed: Bytes,
}

/// Tokens and audit log in a snapshot or a backup.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccessTables {
    /// By id.
    #[prost(message, repeated, tag = "1")]
    pub tokens: Vec<TokenRow>,
    /// The lines of the audit log that are in no sealed page, oldest first.
    #[prost(string, repeated, tag = "2")]
    pub audit: Vec<String>,
    /// Number of the newest of them.
    #[prost(uint64, tag = "3")]
    pub entries: u64,
    /// When the latest backup was completed.
    #[prost(int64, optional, tag = "4")]
    pub backup_ns: Option<i64>,
    /// Oldest first. A backup has none, since it may lack the changes that they confirm.
    #[prost(message, repeated, tag = "5")]
    pub replies: Vec<ReplyRow>,
    /// The sealed pages of the audit log, oldest first. Since machine version 3.
    #[prost(message, repeated, tag = "6")]
    pub audit_pages: Vec<AuditPageRow>,
    /// Whether [`Change::RetainAudit`] was applied.
    #[prost(bool, tag = "7")]
    pub is_audit_retained: bool,
}

/// A sealed page of the audit log. Its lines are in the bill store, each with a line feed.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AuditPageRow {
    /// The number of its first entry.
    #[prost(uint64, tag = "1")]
    pub first: u64,
    /// Included.
    #[prost(uint64, tag = "2")]
    pub last: u64,
    /// The latest time of its entries.
    #[prost(int64, tag = "3")]
    pub newest_ns: i64,
    /// BLAKE3 of its bytes.
    #[prost(bytes = "bytes", tag = "4")]
    pub hash: Bytes,
}

/// Drops the sealed pages of the audit log whose retention has ended.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ExpireAudit {
    /// The last entry of the last page to drop.
    #[prost(uint64, tag = "1")]
    pub through: u64,
    #[prost(int64, tag = "2")]
    pub at_ns: i64,
    #[prost(uint32, tag = "3")]
    pub retention_days: u32,
}

/// A change of these tables.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct AccessChange {
    #[prost(oneof = "Change", tags = "1, 2, 3, 4, 5, 6, 7, 8")]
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
    /// Since machine version 3.
    #[prost(message, tag = "5")]
    StoreReply(ReplyRow),
    /// Stops dropping the oldest entries of the audit log by count. Since machine version 3.
    #[prost(message, tag = "6")]
    RetainAudit(()),
    /// Replaces lines of the audit log with a page that a majority of the voters has stored. Since machine version 3.
    #[prost(message, tag = "7")]
    SealAudit(AuditPageRow),
    /// Since machine version 3.
    #[prost(message, tag = "8")]
    ExpireAudit(ExpireAudit),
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
