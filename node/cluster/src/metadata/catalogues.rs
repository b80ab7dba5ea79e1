//! Numbers the versions of catalogues in the cluster's metadata.

use reckoner_core::base::hash::hex;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_shard::machine::customers::etags;

use super::command::{CatalogueRow, Outcome, Register};
use super::state::{CATALOGUE_VERSIONS_MAX, MetaState, unchanged};

impl MetaState {
    /// Names the version that was registered last, whatever its first cycle.
    pub fn catalogue_etag(&self, name: &str) -> String {
        let last = self.catalogues().iter().rfind(|row| row.name == name);
        last.map_or_else(|| etags::ABSENT.to_owned(), |row| format!("{}-{:.16}", row.version, hex(&row.hash)))
    }

    pub(crate) fn withdrawn_catalogues(&self) -> &[CatalogueRow] {
        &self.tables.withdrawn
    }

    /// Whether a running job has the document.
    pub(crate) fn is_being_applied(&self, hash: &[u8]) -> bool {
        let running = self.jobs().iter().filter(|job| !job.ended());
        running.flat_map(|job| &job.documents).any(|document| document.hash == hash)
    }

    pub(super) fn register(&mut self, register: &Register) -> Result<Outcome, Refusal> {
        let versions = self.tables.catalogues.iter().filter(|row| row.name == register.name);
        let (count, newest) = (versions.clone().count(), versions.last());
        let known = match register.version {
            0 => self.catalogue(&register.name),
            number => self.catalogues().iter().find(|row| row.name == register.name && row.version == number),
        };
        if let Some(known) = known.filter(|known| known.hash == register.hash) {
            return Ok(Outcome { version: known.version, ..unchanged() });
        }
        if count >= CATALOGUE_VERSIONS_MAX {
            let detail = format!(
                "catalogue {} has {count} versions, and the limit is {CATALOGUE_VERSIONS_MAX}; create a catalogue \
                 with a new name",
                register.name
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let version = newest.map_or(1, |newest| newest.version + 1);
        if ![0, version].contains(&register.version) {
            return Err(etags::mismatch(&format!("catalogue '{}'", register.name)));
        }
        // The version before is needed again if this one is withdrawn.
        let is_replaced = |row: &&mut CatalogueRow| row.name == register.name && row.effective == register.effective;
        self.tables.catalogues.iter_mut().filter(is_replaced).rev().skip(1).for_each(|row| row.price_changes.clear());
        self.tables.catalogues.push(CatalogueRow {
            name: register.name.clone(),
            version,
            hash: register.hash.clone(),
            effective: register.effective,
            price_changes: register.price_changes.clone(),
        });
        self.tables.catalogues.sort_by(|a, b| (&a.name, a.version).cmp(&(&b.name, b.version)));
        Ok(Outcome { version, ..Outcome::default() })
    }

    pub(super) fn withdraw(&mut self, row: CatalogueRow) -> Outcome {
        if !self.catalogues().contains(&row) || self.is_being_applied(&row.hash) {
            return unchanged();
        }
        self.tables.catalogues.retain(|known| *known != row);
        self.tables.withdrawn.push(row);
        Outcome::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_version_gets_only_the_number_that_it_was_checked_for() {
        let mut state = MetaState::default();
        let mut register = |hash: &'static str, version| {
            let outcome = state.register(&Register {
                name: "shop".into(),
                hash: hash.into(),
                effective: 1,
                version,
                ..Register::default()
            });
            outcome.map(|outcome| (outcome.version, outcome.unchanged)).map_err(|refusal| refusal.reason)
        };
        assert_eq!(register("first", 1), Ok((1, false)));
        assert_eq!(register("price", 2), Ok((2, false)));
        assert_eq!(register("tax", 2), Err(Reason::PreconditionFailed));
        assert_eq!(register("price and tax", 3), Ok((3, false)));
        assert_eq!(register("price", 2), Ok((2, true)), "a repeated step changes nothing");
        assert_eq!(register("other", 5), Err(Reason::PreconditionFailed));

        let (etag, last) = (state.catalogue_etag("shop"), state.catalogues()[2].clone());
        assert!(!state.withdraw(last.clone()).unchanged && state.withdraw(last).unchanged);
        assert_eq!(state.catalogue("shop").unwrap().version, 2);
        assert_ne!(state.catalogue_etag("shop"), etag);
        assert_eq!(MetaState::decode(&state.encode()).unwrap(), state);
    }
}
