//! A change of some accounts of a hierarchy, at a cost that follows their number and not that of all. The accounts that
//! a partial document names are taken out as a small hierarchy, amended by the rules of [`super::tree`], and put back.

use super::document::{ACCOUNTS_PER_ROOT_MAX, HierarchyDocument};
use super::tree::{Account, Hierarchy};
use crate::base::id::AccountId;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::CycleId;

/// The answer to a partial document whose customer is not there.
pub fn nobody_to_change(document: &HierarchyDocument) -> Refusal {
    let detail = format!(
        "there is no customer '{}' to update; to create the customer, apply the document without `partial: true`",
        document.root
    );
    Refusal::new(Reason::UnknownCustomer, detail)
}

impl Hierarchy {
    /// The same with only those accounts that a partial document has rows for.
    ///
    /// # Errors
    /// VERSION_CONFLICT where it names other payers, for that concerns accounts without a row; LIMIT_REACHED.
    pub fn excerpt(&self, document: &HierarchyDocument) -> Result<Hierarchy, Refusal> {
        let pays = |id: &&AccountId| self.payer_of(id, CycleId::LAST) == Some(id);
        let (mut payers, mut named) = (Vec::from_iter(self.payers.iter().filter(pays).cloned()), document.payers());
        payers.sort();
        named.sort();
        if payers != named {
            let detail = format!(
                "a document with `partial: true` cannot change the payers of '{}', which are {:.200}; list exactly \
                 these in `payers`, or apply the complete hierarchy",
                self.root,
                format!("{payers:?}")
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        let mut ids: Vec<&AccountId> = document.accounts.iter().map(|row| &row.id).collect();
        ids.sort();
        ids.dedup();
        let accounts: Vec<Account> = ids.iter().filter_map(|id| self.account(id).cloned()).collect();
        if self.accounts.len() + ids.len() - accounts.len() > ACCOUNTS_PER_ROOT_MAX {
            let detail = format!(
                "customer '{}' would have more than {ACCOUNTS_PER_ROOT_MAX} accounts; split the hierarchy",
                self.root
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        Ok(self.with_accounts(accounts))
    }

    pub(super) fn with_accounts(&self, accounts: Vec<Account>) -> Hierarchy {
        Hierarchy {
            root: self.root.clone(),
            catalogue: self.catalogue.clone(),
            interim: self.interim.clone(),
            calendar: self.calendar.clone(),
            wave: self.wave.clone(),
            payers: self.payers.clone(),
            groups: self.groups.clone(),
            accounts,
            ..*self
        }
    }

    /// Marks an account as added by a call, unless a file has listed it `before`.
    pub fn mark_added(&mut self, id: &AccountId, before: &Hierarchy) {
        if let Ok(at) = self.accounts.binary_search_by(|account| account.id.cmp(id)) {
            self.accounts[at].is_added_by_call |= before.account(id).is_none_or(|known| known.is_added_by_call);
        }
    }

    /// Takes an amended excerpt back. Nothing is copied but the accounts behind the first new one, which move up.
    pub fn merge(&mut self, excerpt: Hierarchy) {
        let mut all = std::mem::take(&mut self.accounts);
        *self = excerpt;
        let mut new = Vec::new();
        for account in std::mem::take(&mut self.accounts) {
            match all.binary_search_by(|own| own.id.cmp(&account.id)) {
                Ok(at) => all[at] = account,
                Err(at) => new.push((at, account)),
            }
        }

        // The new ones are a gap that moves down from the end, and each stays behind at its place.
        let mut end = all.len();
        all.extend(new.iter().map(|(_, account)| account.clone()));
        for (before, (at, account)) in new.into_iter().enumerate().rev() {
            (at..end).rev().for_each(|from| all.swap(from, from + before + 1));
            (all[at + before], end) = (account, at);
        }
        self.accounts = all;
    }
}
