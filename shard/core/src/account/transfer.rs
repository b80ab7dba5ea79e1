//! An account that goes from one hierarchy to another at a date: what that changes in the tree of each. How both agree
//! is the machine's matter.

use serde::{Deserialize, Serialize};

use super::directory::belongs_to;
use super::tree::{Account, Hierarchy, NO_GROUP, Term, Terms};
use crate::base::id::{AccountId, GroupName};
use crate::base::next_step::NextStep;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::{CycleId, Period, Timestamp};

/// Membership that never ends has this end.
const OPEN: Timestamp = Timestamp(i64::MAX);
const ALWAYS: Period = Period { from: Timestamp(i64::MIN), until: OPEN };

/// An account's transfer from one hierarchy to another, as a job of the cluster carries it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccountTransferDocument {
    pub account: AccountId,
    /// Roots of the hierarchies.
    pub from: AccountId,
    pub to: AccountId,
    /// Usage from this instant on is the new hierarchy's.
    pub at: Timestamp,
    /// Who pays there; the root, or the first payer, where it is left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<GroupName>,
}

impl Hierarchy {
    /// Ends the membership of an account at `at`. `free_from`: first instant from which on nothing of it was counted.
    ///
    /// # Errors
    /// UNKNOWN_ACCOUNT; VERSION_CONFLICT where it is root or payer, or does not belong here from before `at` on without
    /// an end; EFFECTIVE_TOO_EARLY, with the earliest possible instant, where usage from `at` on may be counted.
    pub fn let_go(&mut self, id: &AccountId, at: Timestamp, free_from: Option<Timestamp>) -> Result<(), Refusal> {
        let root = &self.root;
        if id == root || self.payers.contains(id) {
            let detail =
                format!("account '{id}' is the root account or a payer of '{root}', so it cannot leave that hierarchy");
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        let index = self.index_of(id)?;
        let mut periods = self.accounts[index].periods().map_or_else(|| vec![ALWAYS], <[Period]>::to_vec);
        let Some(last) = periods.last_mut().filter(|last| last.until == OPEN && last.from < at) else {
            let detail = format!(
                "account '{id}' cannot leave '{root}' at {at}, because the account has not joined that \
                 customer before then, or already has a leaving date (`until`)"
            );
            return Err(Refusal::new(Reason::VersionConflict, format!("{detail}; check the account's memberships"))
                .with_next_step(NextStep::ShowAccount));
        };
        if let Some(free_from) = free_from.filter(|free_from| at < *free_from) {
            let detail = format!(
                "account '{id}' may have recorded or authorized usage in '{root}' at or after {at}, so it cannot leave at \
                 that time; the earliest possible date is {free_from}"
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }
        last.until = at;
        self.accounts[index].periods = Some(periods.into());
        Ok(())
    }

    /// The inverse of [`Hierarchy::let_go`]; nothing where no membership ends at `at`.
    pub fn take_back(&mut self, id: &AccountId, at: Timestamp) {
        let Ok(index) = self.index_of(id) else { return };
        let Some(periods) = &mut self.accounts[index].periods else { return };
        if let Some(last) = periods.last_mut().filter(|last| last.until == at) {
            last.until = OPEN;
        }
        if **periods == [ALWAYS] {
            self.accounts[index].periods = None;
        }
    }

    /// Begins the membership of an account at `at`, without an end. Without `payer` it is the root's, or the first
    /// payer's. `open`: the oldest cycle that is not cut.
    ///
    /// # Errors
    /// VERSION_CONFLICT where it belongs here from `at` on already; EFFECTIVE_TOO_EARLY, with the earliest possible
    /// instant; INVALID_DOCUMENT where there is no such payer or group.
    pub fn take_in(
        &mut self,
        id: &AccountId,
        at: Timestamp,
        payer: Option<&AccountId>,
        group: Option<&GroupName>,
        open: CycleId,
    ) -> Result<(), Refusal> {
        let root = &self.root;
        self.check_before_end("the move", self.calendar.local(at))?;
        let since = self.calendar.cycle_at(at);
        if since < self.first {
            let detail = format!(
                "an account cannot join '{root}' before that customer's first billing cycle, {}; the earliest possible \
                 date is {}",
                self.first,
                self.calendar.instants(self.first).from
            );
            return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
        }

        // The payer and the group must exist in this hierarchy.
        let named = payer.unwrap_or_else(|| if self.payers.contains(root) { root } else { &self.payers[0] });
        let missing = |what: &str, name: &str| {
            let detail =
                format!("'{root}' has no {what} '{name}'; add the {what} to the hierarchy first, or choose another");
            Refusal::new(Reason::InvalidDocument, detail)
        };
        let payer =
            self.payers.iter().position(|known| known == named).ok_or_else(|| missing("payer", named.as_str()))?;
        let group = match group {
            None => NO_GROUP,
            Some(name) => {
                let known = self.groups.iter().position(|known| known == name);
                known.ok_or_else(|| missing("group", name.as_str()))? as u16
            }
        };
        let term = Term { since, payer: payer as u16, group };
        let begun = Period { from: at, until: OPEN };

        // A new account has no history to conflict with.
        let index = match self.accounts.binary_search_by(|account| account.id.cmp(id)) {
            Err(index) => {
                let (periods, terms) = (Some([begun].into()), Terms::One(term));
                let account = Account { id: id.clone(), periods, terms, is_added_by_call: false };
                self.accounts.insert(index, account);
                return Ok(());
            }
            Ok(index) => index,
        };

        // A returning account must have ended its last membership.
        let account = &self.accounts[index];
        let mut periods = account.periods().map_or_else(|| vec![ALWAYS], <[Period]>::to_vec);
        if let Some(last) = periods.last().filter(|last| at < last.until) {
            let detail = format!("account '{id}' already {} from {} to {}", belongs_to(root), last.from, last.until);
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        // Another payer or group must not rewrite a cut cycle or precede the latest term.
        let latest = *account.terms.as_slice().last().expect("an account has a term");
        if (latest.payer, latest.group) != (term.payer, term.group) {
            let earliest = open.max(latest.since);
            if since < earliest {
                let detail = format!(
                    "the payer or group of account '{id}' cannot change as early as {since}; the earliest possible \
                     date is {}",
                    self.calendar.instants(earliest).from
                );
                return Err(Refusal::new(Reason::EffectiveTooEarly, detail));
            }
            let mut terms = account.terms.as_slice().to_vec();
            terms.retain(|term| term.since != since);
            terms.push(term);
            self.accounts[index].terms = Terms::Many(terms.into());
        }

        periods.push(begun);
        self.accounts[index].periods = Some(periods.into());
        Ok(())
    }

    fn index_of(&self, id: &AccountId) -> Result<usize, Refusal> {
        let found = self.accounts.binary_search_by(|account| account.id.cmp(id));
        found.map_err(|_| {
            let detail = format!("hierarchy '{}' has no account '{id}'", self.root);
            Refusal::new(Reason::UnknownAccount, detail)
        })
    }
}
