//! The hierarchy of a customer that is one account, made without a document.

use super::document::{Close, Grace, Interim};
use super::tree::{Account, Hierarchy, NO_GROUP, Term, Terms};
use crate::base::calendar::Calendar;
use crate::base::id::{AccountId, CatalogueName, WaveName};
use crate::base::time::CycleId;

impl Hierarchy {
    /// What [`Hierarchy::create`] makes of a document that names no account, payer or group.
    pub fn single(
        root: &AccountId,
        catalogue: &CatalogueName,
        first: CycleId,
        close: Close,
        grace: Grace,
    ) -> Hierarchy {
        let terms = Terms::One(Term { since: first, payer: 0, group: NO_GROUP });
        Hierarchy {
            root: root.clone(),
            catalogue: catalogue.clone(),
            currency: None,
            first,
            close,
            grace,
            interim: Interim::default(),
            calendar: Calendar::default(),
            ends_on: None,
            wave: None,
            live_from: None,
            payers: vec![root.clone()],
            groups: Vec::new(),
            accounts: vec![Account { id: root.clone(), periods: None, terms, is_added_by_call: false }],
        }
    }

    /// The same hierarchy in a migration wave.
    pub fn in_wave(self, wave: Option<WaveName>) -> Hierarchy {
        Hierarchy { wave, ..self }
    }

    /// Whether the root is its only account and the only payer that it ever had.
    pub fn is_single(&self) -> bool {
        self.payers == std::slice::from_ref(&self.root) && matches!(&self.accounts[..], [only] if only.id == self.root)
    }

    /// Whether it is a [`Hierarchy::single`] account, in a wave or in none.
    pub fn is_bare(&self) -> bool {
        let Hierarchy { root, catalogue, first, close, grace, wave, .. } = self;
        *self == Hierarchy::single(root, catalogue, *first, *close, *grace).in_wave(wave.clone())
    }

    /// Gives the hierarchy of a single account to another customer.
    pub fn rename_single(&mut self, root: &AccountId) {
        (self.root, self.payers[0], self.accounts[0].id) = (root.clone(), root.clone(), root.clone());
    }
}
