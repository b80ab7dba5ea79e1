//! Account -> root, for the accounts whose own slot is here. It is a hint for routing and the guard against one account
//! in two hierarchies at once; the truth about membership is in the root's slot.

use crate::base::id::AccountId;
use crate::base::refusal::{Reason, Refusal};
use crate::base::sorted_map::SortedMap;
use crate::base::time::{Period, Timestamp};

/// Times of one account in the directory: as many as a hierarchy allows it, over a few hierarchies.
pub const ENTRIES_PER_ACCOUNT_MAX: usize = 256;

/// All time.
pub const ALWAYS: Period = Period { from: Timestamp(i64::MIN), until: Timestamp(i64::MAX) };

/// One time of one account with one root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub root: AccountId,
    pub period: Period,
}

/// What stands before the name of an account's owner in any text.
const BELONGS_TO: &str = "belongs to '";

/// How a refusal names the owner of an account. No refusal names one otherwise, so [`hide_owners`] finds them all.
pub fn belongs_to(owner: &AccountId) -> String {
    format!("{BELONGS_TO}{owner}'")
}

/// A refusal's text without the owners that its reader may not know.
pub fn hide_owners(detail: &str, may_know: impl Fn(&str) -> bool) -> String {
    let mut parts = detail.split(BELONGS_TO);
    let mut told = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_once('\'').filter(|(owner, _)| !may_know(owner)) {
            Some((_, rest)) => told.extend(["belongs to another customer", rest]),
            None => told.extend([BELONGS_TO, part]),
        }
    }
    told
}

/// The directory of one slot. A copy costs next to nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    accounts: SortedMap<AccountId, Memberships>,
}

/// Nearly every account has one membership, which is stored without an allocation.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Memberships {
    One(Membership),
    Many(Box<[Membership]>),
}

impl Memberships {
    fn new(entries: &[Membership]) -> Memberships {
        if let [only] = entries { Memberships::One(only.clone()) } else { Memberships::Many(entries.into()) }
    }

    fn as_slice(&self) -> &[Membership] {
        match self {
            Memberships::One(only) => std::slice::from_ref(only),
            Memberships::Many(entries) => entries,
        }
    }
}

impl Directory {
    /// Every time of an account, in order.
    pub fn memberships(&self, account: &AccountId) -> &[Membership] {
        self.accounts.get(account).map_or(&[], Memberships::as_slice)
    }

    /// In order of account, for snapshots.
    pub fn iter(&self) -> impl Iterator<Item = (&AccountId, &[Membership])> {
        self.accounts.iter().map(|(account, entries)| (account, entries.as_slice()))
    }

    /// Sets the account's times with one root; an empty list removes them. True where something changed. Refused where
    /// another hierarchy has the account at the same time.
    pub fn put(&mut self, account: &AccountId, root: &AccountId, periods: &[Period]) -> Result<bool, Refusal> {
        let old = self.memberships(account);
        for period in periods {
            if period.from >= period.until {
                let detail = format!(
                    "account '{account}' has an empty membership period in hierarchy '{root}'; set `until` to a later \
                     time than `from`"
                );
                return Err(Refusal::new(Reason::InvalidDocument, detail));
            }
            let other = old.iter().find(|entry| entry.root != *root && entry.period.overlaps(period));
            if let Some(other) = other {
                let detail = format!(
                    "account '{account}' already {} during part of the requested period, so it cannot join '{root}'; \
                     end the existing membership first",
                    belongs_to(&other.root)
                );
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
        }
        let mut entries: Vec<Membership> = old.iter().filter(|entry| entry.root != *root).cloned().collect();
        entries.extend(periods.iter().map(|period| Membership { root: root.clone(), period: *period }));
        entries.sort_by_key(|entry| entry.period);
        if entries.len() > ENTRIES_PER_ACCOUNT_MAX {
            let detail = format!(
                "account '{account}' would have more than {ENTRIES_PER_ACCOUNT_MAX} membership periods \
                 (times during which it belongs to a customer); merge some periods"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let changed = entries.as_slice() != old;
        if entries.is_empty() {
            self.accounts.remove(account);
        } else if changed {
            self.accounts.insert(account.clone(), Memberships::new(&entries));
        }
        Ok(changed)
    }

    /// From `at` on the account belongs to `to` and no longer to `from`. True where something changed.
    pub fn transfer(
        &mut self,
        account: &AccountId,
        from: &AccountId,
        to: &AccountId,
        at: Timestamp,
    ) -> Result<bool, Refusal> {
        let of = |root: &AccountId| {
            let own = self.memberships(account).iter().filter(|entry| entry.root == *root);
            own.map(|entry| entry.period).collect::<Vec<Period>>()
        };
        let (mut left, mut joined) = (of(from), of(to));
        left.retain(|period| period.from < at);
        left.iter_mut().for_each(|period| period.until = period.until.min(at));
        if !joined.iter().any(|period| period.contains(at)) {
            joined.push(Period { from: at, until: Timestamp(i64::MAX) });
        }
        let before = self.memberships(account).to_vec();
        self.put(account, from, &left)?;
        if let Err(refusal) = self.put(account, to, &joined) {
            match before.is_empty() {
                true => self.accounts.remove(account),
                false => self.accounts.insert(account.clone(), Memberships::new(&before)),
            }
            return Err(refusal);
        }
        Ok(self.memberships(account) != before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_belongs_to_one_root_at_a_time() {
        let id = |name: &str| AccountId::new(name).unwrap();
        let period = |from: i64, until: i64| Period { from: Timestamp(from), until: Timestamp(until) };
        let mut directory = Directory::default();
        let mut check = |root: &str, periods: &[Period], expected: Result<bool, Reason>| {
            let result = directory.put(&id("a"), &id(root), periods).map_err(|refusal| refusal.reason);
            assert_eq!(result, expected, "{root} {periods:?}");
        };
        check("r", &[period(0, 10)], Ok(true));
        check("r", &[period(0, 10)], Ok(false));
        check("s", &[period(9, 20)], Err(Reason::VersionConflict));
        check("s", &[period(10, 20)], Ok(true));
        check("s", &[period(12, 12)], Err(Reason::InvalidDocument));
        check("r", &[], Ok(true));
        check("s", &[period(9, 20), period(30, 40)], Ok(true));
        let all = directory.memberships(&id("a"));
        let at = |at: i64| all.iter().find(|own| own.period.contains(Timestamp(at))).map(|own| own.root.as_str());
        assert_eq!([at(8), at(9), at(19), at(20), at(30)], [None, Some("s"), Some("s"), None, Some("s")]);
    }
}
