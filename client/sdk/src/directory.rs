//! Who belongs to whom, as last learnt: account and usage time to root and slot, and the compiled catalogues that give
//! quantities their scale. All of it is a hint: the machine decides, and its refusals say when to ask again.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashMap;
use parking_lot::Mutex;
use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::Catalogue;
use tokio::time::Instant;

/// Accounts of one question; what a node answers within a few milliseconds.
pub const RESOLVE_ACCOUNTS_MAX: usize = 1_000;
/// Accounts kept; beyond, all are forgotten and asked for again as needed (about 200 bytes each).
pub(crate) const CACHED_ACCOUNTS_MAX: usize = 1_000_000;
/// How long an answer holds: accounts move, and whoever hears of it only months later has sent too much to the wrong
/// place.
pub const HOME_RETENTION: Duration = Duration::from_secs(3_600);
/// How often a node is asked again that knows a hierarchy and not yet its catalogue: two seconds in all.
pub(crate) const LAGGING_TRIES: u32 = 20;
pub(crate) const LAGGING_PAUSE: Duration = Duration::from_millis(100);
/// Scale of a definition whose meter is not known: the machine refuses its records, whatever their scale.
pub(crate) const SCALE_UNKNOWN: u8 = 12;

/// A time in a hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub root: AccountId,
    pub slot: Slot,
    /// From this instant on.
    pub from: Timestamp,
    /// Up to, not including; `None`: for ever.
    pub until: Option<Timestamp>,
    /// Newest catalogue version that governs the root; `None` where none is active yet.
    pub catalogue: Option<[u8; 32]>,
}

impl Member {
    /// Whether an instant is within.
    pub fn holds(&self, at: Timestamp) -> bool {
        self.from <= at && self.until.is_none_or(|until| at < until)
    }
}

/// Where records of a series go, and for which usage times that is so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Home {
    pub slot: Slot,
    /// Decimals of the meter, 0 to 12.
    pub scale: u8,
    pub from: Timestamp,
    /// Up to, not including.
    pub until: Option<Timestamp>,
}

impl Home {
    /// Whether an instant is within.
    pub fn holds(&self, at: Timestamp) -> bool {
        self.from <= at && self.until.is_none_or(|until| at < until)
    }

    /// Valid for one instant alone: the account or the meter may be known by the next.
    pub fn is_momentary(&self) -> bool {
        self.until.is_some_and(|until| until.0 == self.from.0.saturating_add(1))
    }
}

#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct CachedAccount {
    pub members: Arc<[Member]>,
    /// Before the question.
    pub(crate) asked: Instant,
    /// The account's own slot answered, as it was then.
    pub(crate) is_fresh: bool,
}

/// The caches of one client.
#[derive(Debug, Default)]
pub struct Directory {
    pub(crate) accounts: Mutex<HashMap<AccountId, CachedAccount>>,
    pub(crate) catalogues: Mutex<HashMap<[u8; 32], Arc<Catalogue>>>,
    /// The answers of `Client::exact_ids_from` by customer, and when they were asked for.
    pub(crate) exact_ids_from: Mutex<HashMap<AccountId, (Timestamp, Instant)>>,
}

impl Directory {
    /// Forgets what is known of an account.
    pub fn forget(&self, account: &AccountId) {
        self.accounts.lock().remove(account);
    }

    /// Whether an account belongs somewhere at that time, as last learnt, however long ago; true where that is
    /// forgotten.
    pub(crate) fn has_home(&self, account: &AccountId, at: Timestamp) -> bool {
        let accounts = self.accounts.lock();
        accounts.get(account).is_none_or(|cached| cached.members.iter().any(|member| member.holds(at)))
    }

    #[doc(hidden)]
    pub fn cached(&self, account: &AccountId) -> Option<CachedAccount> {
        self.accounts.lock().get(account).filter(|cached| cached.asked.elapsed() < HOME_RETENTION).cloned()
    }

    pub(crate) fn keep(&self, account: AccountId, members: Arc<[Member]>, asked: Instant, is_fresh: bool) {
        let mut accounts = self.accounts.lock();
        if accounts.len() >= CACHED_ACCOUNTS_MAX {
            accounts.clear();
        }
        accounts.insert(account, CachedAccount { members, asked, is_fresh });
    }
}
