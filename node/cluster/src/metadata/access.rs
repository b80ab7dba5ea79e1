//! Tokens and the audit log in the meta group's state. Pure; who may change them is decided in `gate`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::content::ContentId;

use super::access_log::AuditLog;
use super::access_rows::{AccessTables, AddToken, AuditPageRow, Change, TokenRow};
use super::stored_replies::StoredReplies;

/// Tokens at once: every node holds them all, and a change copies their index.
pub const TOKENS_MAX: usize = 10_000;

/// Of these, tokens that are held to some customers.
const CONFINED_MAX: usize = 9_000;

/// Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccessState {
    /// By id.
    tokens: Arc<BTreeMap<String, Arc<TokenRow>>>,
    log: AuditLog,
    backup_ns: Option<i64>,
    replies: StoredReplies,
}

impl AccessState {
    pub fn of_tables(tables: AccessTables) -> AccessState {
        let log = AuditLog::of_tables(&tables);
        let tokens = tables.tokens.into_iter().map(|row| (row.token.id.clone(), Arc::new(row)));
        let (tokens, replies) = (Arc::new(tokens.collect()), StoredReplies::of_rows(&tables.replies));
        AccessState { tokens, log, backup_ns: tables.backup_ns, replies }
    }

    /// The tables, with the open lines and the sealed pages of the audit log after that number.
    pub fn tables(&self, after: u64) -> AccessTables {
        AccessTables {
            tokens: self.tokens().map(|row| TokenRow::clone(row)).collect(),
            audit: self.audit(after).1.map(str::to_owned).collect(),
            entries: self.log.entries(),
            backup_ns: self.backup_ns,
            replies: Vec::new(),
            audit_pages: self.log.pages_after(after).to_vec(),
            is_audit_retained: self.log.is_retained(),
        }
    }

    /// The sealed pages of the audit log, oldest first. With `tables(0)`, they are the whole log.
    pub fn contents(&self) -> Vec<ContentId> {
        self.log.pages_after(0).iter().map(AuditPageRow::content).collect()
    }

    pub fn log(&self) -> &AuditLog {
        &self.log
    }

    /// Everything, with the stored replies.
    pub(super) fn snapshot(&self) -> AccessTables {
        AccessTables { replies: self.replies.rows().cloned().collect(), ..self.tables(0) }
    }

    pub fn replies(&self) -> &StoredReplies {
        &self.replies
    }

    pub fn token(&self, id: &str) -> Option<&Arc<TokenRow>> {
        self.tokens.get(id)
    }

    /// By id.
    pub fn tokens(&self) -> impl Iterator<Item = &Arc<TokenRow>> {
        self.tokens.values()
    }

    /// Number of the newest entry of the audit log; they count from 1.
    pub fn entries(&self) -> u64 {
        self.log.entries()
    }

    /// The lines after that number that are in no sealed page, and the number of the first of them.
    pub fn audit(&self, after: u64) -> (u64, impl Iterator<Item = &str>) {
        self.log.open_after(after)
    }

    /// When the latest backup was completed, in nanoseconds since 1970.
    pub fn backup_ns(&self) -> Option<i64> {
        self.backup_ns
    }

    /// Applies a change.
    pub fn apply(&mut self, change: Change) -> Result<(), Refusal> {
        match change {
            Change::AddToken(add) => return self.add_token(*add),
            Change::Revoke(revoked) => Arc::make_mut(&mut self.tokens).retain(|id, _| !revoked.ids.contains(id)),
            Change::Audit(members) => self.log.append(&members),
            Change::Backup(at) => self.backup_ns = Some(at),
            Change::StoreReply(row) => self.replies.add(row),
            Change::RetainAudit(()) => self.log.retain(),
            Change::SealAudit(page) => return self.log.seal(page),
            Change::ExpireAudit(expiry) => self.log.expire(expiry),
        }
        Ok(())
    }

    fn add_token(&mut self, AddToken { row, others_end_ns }: AddToken) -> Result<(), Refusal> {
        let (name, now) = (&row.token.name, row.token.created_at_ns.unwrap_or(0));
        let is_live = |own: &TokenRow| own.token.expires_at_ns.is_none_or(|end| now < end);
        let known = self.token(&row.token.id);
        if known.is_some_and(|known| known.hash == row.hash && known.token.name == *name) {
            return Ok(());
        }
        let is_taken = self.tokens().any(|own| own.token.name == *name && is_live(own));
        if known.is_some() || (is_taken && others_end_ns.is_none()) {
            let detail =
                format!("a token named '{name}' already exists; choose another name, or rotate the existing token");
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        if others_end_ns.is_some() && !is_taken {
            return Err(Refusal::new(Reason::NotFound, format!("token '{name}' no longer exists; create a new token")));
        }
        if self.tokens().filter(|own| is_live(own)).count() >= TOKENS_MAX {
            let detail = format!("the cluster has reached its limit of {TOKENS_MAX} tokens; revoke some, or use JWTs");
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        // Customers that make their own tokens must not lock administrators out.
        let is_confined = |own: &TokenRow| own.token.grant.as_ref().is_some_and(|grant| !grant.customers.is_empty());
        let confined = || self.tokens().filter(|own| is_live(own) && is_confined(own)).count();
        if is_confined(&row) && confined() >= CONFINED_MAX {
            let detail = format!(
                "the cluster has reached its limit of {CONFINED_MAX} tokens restricted to customers; revoke some, or \
                 use JWTs"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }

        let tokens = Arc::make_mut(&mut self.tokens);
        tokens.retain(|_, own| is_live(own));
        for older in tokens.values_mut().filter(|own| own.token.name == *name) {
            let end = &mut Arc::make_mut(older).token.expires_at_ns;
            *end = end.iter().copied().chain(others_end_ns).min();
        }
        tokens.insert(row.token.id.clone(), Arc::new(row));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use reckoner_sdk::proto::Token;

    use super::*;

    fn add(id: &str, name: &str, now: i64, others_end_ns: Option<i64>) -> Change {
        let token = Token { id: id.into(), name: name.into(), created_at_ns: Some(now), ..Token::default() };
        Change::AddToken(Box::new(AddToken { row: TokenRow { token, hash: id.to_owned().into() }, others_end_ns }))
    }

    #[test]
    fn a_name_has_one_token_but_while_it_is_rotated() {
        let mut state = AccessState::default();
        let mut check = |change, expected: Result<&[(&str, Option<i64>)], Reason>| {
            let applied = state.apply(change).map_err(|refusal| refusal.reason);
            let ends: Vec<_> = state.tokens().map(|row| (row.token.id.as_str(), row.token.expires_at_ns)).collect();
            assert_eq!(applied.map(|()| &ends[..]), expected);
        };
        check(add("a", "web", 1, None), Ok(&[("a", None)]));
        check(add("a", "web", 2, None), Ok(&[("a", None)]));
        check(add("b", "web", 2, None), Err(Reason::VersionConflict));
        check(add("b", "shop", 2, Some(9)), Err(Reason::NotFound));
        check(add("b", "web", 2, Some(9)), Ok(&[("a", Some(9)), ("b", None)]));
        check(add("c", "web", 3, Some(20)), Ok(&[("a", Some(9)), ("b", Some(20)), ("c", None)]));
        check(add("d", "shop", 9, None), Ok(&[("b", Some(20)), ("c", None), ("d", None)]));
    }
}
