//! Hashes a hierarchy's content, so that a change can name the version that it was made from.

use xxhash_rust::xxh3::Xxh3;

use super::tree::Hierarchy;

impl Hierarchy {
    /// Log entries contain this value, so it must not change within a machine version.
    pub fn etag(&self) -> String {
        let mut hasher = Xxh3::new();
        let mut add = |bytes: &[u8]| {
            hasher.update(&(bytes.len() as u32).to_le_bytes());
            hasher.update(bytes);
        };
        add(&self.with_accounts(Vec::new()).document(None).canonical());
        for account in &self.accounts {
            add(account.id.as_str().as_bytes());
            for term in account.terms.as_slice() {
                add(&term.since.ordinal().to_le_bytes());
                add(self.payer_at(account, term.since).as_str().as_bytes());
                add(self.group_at(account, term.since).map_or("", |group| group.as_str()).as_bytes());
            }
            for period in account.periods().unwrap_or_default() {
                add(&period.from.0.to_le_bytes());
                add(&period.until.0.to_le_bytes());
            }
        }
        format!("{:016x}", hasher.digest())
    }
}
