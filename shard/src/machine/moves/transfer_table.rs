//! What a slot knows of accounts that left its hierarchies for others, or came to them from elsewhere. The steps are in
//! `transfers.rs`.

use std::collections::BTreeMap;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{DAY, Timestamp};

use crate::machine::encoding::wire_moves;
use crate::machine::encoding::wire_values::{account, text};

/// Accounts that moved, of one slot: each costs about 200 bytes for ever.
pub const TRANSFERS_PER_SLOT_MAX: usize = 1 << 18;
/// How long it is remembered which usage is recognised by its own number: far longer than anyone sends again.
const ARRIVAL_RETENTION: i64 = 400 * DAY;

/// Where an account stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::machine) enum TransferState {
    /// Its membership here has ended, and begins elsewhere in a moment: usage waits.
    Leaving,
    /// It is elsewhere.
    Left,
    /// It was elsewhere for some time.
    Returned,
    /// It came from another slot. Usage from `at` to `until` may have been refused there and sent again as rerouted, or
    /// may come again by a producer that does not know of it any more, whatever the mark of this slot says: each record
    /// is recognised by itself.
    Arrived { until: Timestamp },
}

/// One account of one hierarchy here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::machine) struct Transfer {
    pub account: AccountId,
    /// The hierarchy here, and the other one.
    pub root: AccountId,
    pub other: AccountId,
    pub at: Timestamp,
    pub job: [u8; 16],
    pub state: TransferState,
    /// Whether the other hierarchy still has to be told the account's levels: from `at` on they are its to count.
    pub owes_levels: bool,
}

/// The transfers of one slot, by account.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::machine) struct Transfers {
    rows: BTreeMap<Box<str>, Vec<Transfer>>,
    count: usize,
    leaving: usize,
    /// The end of the latest time of an account that arrived.
    arrived_until: Timestamp,
    /// How many owe their levels, by when they left.
    owing: BTreeMap<Timestamp, usize>,
}

impl Transfers {
    pub const NONE: &'static Transfers = &Transfers {
        rows: BTreeMap::new(),
        count: 0,
        leaving: 0,
        arrived_until: Timestamp(i64::MIN),
        owing: BTreeMap::new(),
    };

    /// How many are remembered.
    pub fn len(&self) -> usize {
        self.count
    }

    /// Whether no more fit.
    pub fn is_full(&self) -> bool {
        self.count >= TRANSFERS_PER_SLOT_MAX
    }

    /// Whether usage of any account waits.
    pub fn some_leave(&self) -> bool {
        self.leaving > 0
    }

    /// Whether usage of any account from an instant on is recognised by itself.
    pub fn some_arrived(&self, from: Timestamp) -> bool {
        from < self.arrived_until
    }

    /// In order of account, then of coming.
    pub fn iter(&self) -> impl Iterator<Item = &Transfer> {
        self.rows.values().flatten()
    }

    /// How an account left a hierarchy here.
    pub fn get(&self, account: &str, root: &AccountId) -> Option<&Transfer> {
        self.of(account).iter().find(|own| own.is_departure(root))
    }

    fn of(&self, account: &str) -> &[Transfer] {
        self.rows.get(account).map_or(&[], Vec::as_slice)
    }

    /// Whether usage of an account that ends after `end` waits.
    pub fn waits(&self, account: &str, end: Timestamp) -> Option<&Transfer> {
        self.of(account).iter().find(|own| own.state == TransferState::Leaving && end >= own.at)
    }

    /// Whether usage of an account at that instant is recognised by itself.
    pub fn is_by_itself(&self, account: &str, at: Timestamp) -> bool {
        let arrived =
            |own: &Transfer| matches!(own.state, TransferState::Arrived { until } if own.at <= at && at < until);
        self.of(account).iter().any(arrived)
    }

    /// Takes a transfer; a departure takes the place of an earlier one of the account from that hierarchy.
    ///
    /// # Errors
    /// LIMIT_REACHED beyond [`TRANSFERS_PER_SLOT_MAX`].
    pub fn put(&mut self, transfer: Transfer) -> Result<(), Refusal> {
        if transfer.is_departure(&transfer.root) {
            self.remove(transfer.account.as_str(), &transfer.root);
        }
        if self.is_full() {
            return Err(too_many());
        }
        self.tally(&transfer, 1);
        self.rows.entry(transfer.account.as_str().into()).or_default().push(transfer);
        Ok(())
    }

    /// Takes arrivals, all or none.
    ///
    /// # Errors
    /// LIMIT_REACHED beyond [`TRANSFERS_PER_SLOT_MAX`].
    pub fn put_all(&mut self, arrivals: Vec<Transfer>, stamp: Timestamp) -> Result<(), Refusal> {
        if self.count + arrivals.len() > TRANSFERS_PER_SLOT_MAX {
            self.prune(stamp);
        }
        if self.count + arrivals.len() > TRANSFERS_PER_SLOT_MAX {
            return Err(too_many());
        }
        arrivals.into_iter().try_for_each(|arrival| self.put(arrival))
    }

    /// Forgets how an account left a hierarchy.
    pub fn remove(&mut self, account: &str, root: &AccountId) -> Option<Transfer> {
        self.take(account, |own| own.is_departure(root))
    }

    /// The account is here again: files may name it, and late records of before still go after it.
    pub fn take_back(&mut self, account: &str, root: &AccountId) {
        let left = self.remove(account, root).filter(|own| own.state == TransferState::Left);
        if let Some(left) = left {
            self.tally(&left, 1);
            self.rows.entry(account.into()).or_default().push(Transfer { state: TransferState::Returned, ..left });
        }
    }

    /// Accounts that left before `now` and whose levels were not handed over yet.
    pub fn owing(&self, now: Timestamp) -> impl Iterator<Item = &Transfer> {
        // Hardly ever any: then nobody is looked at.
        let is_due = self.owing.first_key_value().is_some_and(|(from, _)| *from <= now);
        let all = is_due.then(|| self.iter()).into_iter().flatten();
        all.filter(move |own| own.owes_levels_now() && own.at <= now)
    }

    /// The departure of an account from a hierarchy here at that instant.
    pub fn departure_at(&self, account: &str, root: &AccountId, at: Timestamp) -> Option<&Transfer> {
        self.of(account).iter().find(|own| own.has_left() && own.root == *root && own.at == at)
    }

    /// The levels of an account that left at that instant were handed over.
    pub fn settle_levels(&mut self, account: &str, root: &AccountId, at: Timestamp) {
        let own = self.rows.get_mut(account).into_iter().flatten();
        let mut settled = 0;
        for own in own.filter(|own| own.owes_levels_now() && own.root == *root && own.at == at) {
            own.owes_levels = false;
            settled += 1;
        }
        self.owe(at, -settled);
    }

    /// So many more, or fewer, who left at that instant owe their levels.
    fn owe(&mut self, at: Timestamp, by: isize) {
        let count = self.owing.entry(at).or_default();
        *count = count.wrapping_add_signed(by);
        if *count == 0 {
            self.owing.remove(&at);
        }
    }

    fn take(&mut self, account: &str, wanted: impl Fn(&Transfer) -> bool) -> Option<Transfer> {
        let own = self.rows.get_mut(account)?;
        let gone = own.remove(own.iter().position(wanted)?);
        if own.is_empty() {
            self.rows.remove(account);
        }
        self.tally(&gone, -1);
        let until = |own: &Transfer| if let TransferState::Arrived { until } = own.state { Some(until) } else { None };
        self.arrived_until = self.iter().filter_map(until).max().unwrap_or_default();
        Some(gone)
    }

    /// Forgets arrivals that nobody sends usage of again.
    pub fn prune(&mut self, stamp: Timestamp) {
        let is_old = |own: &&Transfer| matches!(own.state, TransferState::Arrived { until } if until.0.saturating_add(ARRIVAL_RETENTION) < stamp.0);
        if !self.iter().any(|own| is_old(&own)) {
            return;
        }
        let rows = std::mem::take(self).rows;
        for own in rows.into_values().flatten().filter(|own| !is_old(&own)) {
            self.tally(&own, 1);
            self.rows.entry(own.account.as_str().into()).or_default().push(own);
        }
    }

    fn tally(&mut self, transfer: &Transfer, by: isize) {
        self.count = self.count.wrapping_add_signed(by);
        match transfer.state {
            TransferState::Leaving => self.leaving = self.leaving.wrapping_add_signed(by),
            TransferState::Arrived { until } => self.arrived_until = self.arrived_until.max(until),
            TransferState::Left | TransferState::Returned => {}
        }
        if transfer.owes_levels_now() {
            self.owe(transfer.at, by);
        }
    }

    /// A document must not bring back what moved away.
    ///
    /// # Errors
    /// MOVING while an account of the hierarchy is on its way; VERSION_CONFLICT where the hierarchy names one that
    /// left.
    pub fn check(&self, hierarchy: &Hierarchy) -> Result<(), Refusal> {
        for own in self.iter().filter(|own| own.root == hierarchy.root) {
            if own.state == TransferState::Leaving {
                let detail = format!(
                    "account '{}' is being moved to customer '{}'; try again in a moment",
                    own.account, own.other
                );
                return Err(Refusal::new(Reason::Moving, detail));
            }
            let stays = || {
                let periods = hierarchy.account(&own.account).map(|account| account.periods());
                periods.is_some_and(|periods| {
                    periods.is_none_or(|own_periods| own_periods.iter().any(|one| one.until > own.at))
                })
            };
            if own.state == TransferState::Left && stays() {
                let detail = format!(
                    "account '{}' was moved to customer '{}' at {}; set `until: {}` on the account in this hierarchy, \
                     or remove the account",
                    own.account, own.other, own.at, own.at
                );
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
        }
        Ok(())
    }

    pub fn from_wire(rows: &[wire_moves::Transfer]) -> Result<Transfers, String> {
        let mut transfers = Transfers::default();
        for row in rows {
            let state = match row.state {
                0 => TransferState::Leaving,
                1 => TransferState::Left,
                2 => TransferState::Arrived { until: Timestamp(row.until) },
                3 => TransferState::Returned,
                state => return Err(format!("a moved account has the unknown state {state}")),
            };
            let transfer = Transfer {
                account: account(&row.account)?,
                root: account(&row.root)?,
                other: account(&row.other)?,
                at: Timestamp(row.at),
                job: row.job.as_slice().try_into().map_err(|_| "a job key is not 16 bytes long")?,
                state,
                owes_levels: row.owes_levels,
            };
            transfers.put(transfer).map_err(text)?;
        }
        Ok(transfers)
    }
}

/// Too many accounts of one slot moved.
pub(super) fn too_many() -> Refusal {
    let detail =
        format!("the customer's slot (data partition) has reached the limit of {TRANSFERS_PER_SLOT_MAX} account moves");
    Refusal::new(Reason::LimitReached, detail)
}

impl Transfer {
    fn is_departure(&self, root: &AccountId) -> bool {
        self.root == *root && matches!(self.state, TransferState::Leaving | TransferState::Left)
    }

    fn has_left(&self) -> bool {
        matches!(self.state, TransferState::Left | TransferState::Returned)
    }

    fn owes_levels_now(&self) -> bool {
        self.owes_levels && self.has_left()
    }

    pub fn to_wire(&self) -> wire_moves::Transfer {
        let (state, until) = match self.state {
            TransferState::Leaving => (0, 0),
            TransferState::Left => (1, 0),
            TransferState::Arrived { until } => (2, until.0),
            TransferState::Returned => (3, 0),
        };
        wire_moves::Transfer {
            account: self.account.to_string(),
            root: self.root.to_string(),
            other: self.other.to_string(),
            at: self.at.0,
            job: self.job.to_vec(),
            state,
            until,
            owes_levels: self.owes_levels,
        }
    }
}
