//! Most customers are one account and differ only in their names, so those with equal settings share one hierarchy.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use reckoner_core::account::document::Close;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use xxhash_rust::xxh3::Xxh3;

/// The name in a shared hierarchy, which must not keep the name of a deleted customer in memory.
const PLACEHOLDER: &str = "customer";

/// The shared hierarchies by a hash of their common settings. Rarer settings are compared after the lookup.
static SHARED: Mutex<BTreeMap<u64, Weak<Hierarchy>>> = Mutex::new(BTreeMap::new());

/// The hierarchy that a record keeps. `previous` is the one that it had, which saves the lookup if nothing changed.
pub(super) fn share(hierarchy: &Arc<Hierarchy>, previous: Option<Arc<Hierarchy>>) -> Arc<Hierarchy> {
    if !hierarchy.is_single() {
        return hierarchy.clone();
    }
    let mut hierarchy = Hierarchy::clone(hierarchy);
    hierarchy.rename_single(&AccountId::new(PLACEHOLDER).expect("the placeholder is a valid name"));
    previous.filter(|previous| **previous == hierarchy).unwrap_or_else(|| look_up(hierarchy))
}

/// The inverse of [`share`].
pub(super) fn named(shared: &Arc<Hierarchy>, name: &AccountId) -> Arc<Hierarchy> {
    let mut hierarchy = shared.clone();
    if hierarchy.root != *name {
        Arc::make_mut(&mut hierarchy).rename_single(name);
    }
    hierarchy
}

fn look_up(hierarchy: Hierarchy) -> Arc<Hierarchy> {
    let mut hash = Xxh3::new();
    hash.update(hierarchy.calendar.packed_zone());
    hash.update(&[hierarchy.calendar.day(), u8::from(hierarchy.close == Close::Manual)]);
    hash.update(&hierarchy.first.ordinal().to_le_bytes());
    hash.update(&hierarchy.grace.hours.to_le_bytes());
    hash.update(&hierarchy.ends_on.map_or(0, |day| day.0).to_le_bytes());
    hash.update(hierarchy.catalogue.as_str().as_bytes());
    hash.update(hierarchy.wave.as_ref().map_or("", |wave| wave.as_str()).as_bytes());

    let (key, mut all) = (hash.digest(), SHARED.lock().unwrap_or_else(PoisonError::into_inner));
    if let Some(known) = all.get(&key).and_then(Weak::upgrade).filter(|known| **known == hierarchy) {
        return known;
    }
    let shared = Arc::new(hierarchy);
    if all.insert(key, Arc::downgrade(&shared)).is_none() && all.len().is_power_of_two() {
        all.retain(|_, known| known.strong_count() > 0);
    }
    shared
}

#[cfg(test)]
mod tests {
    use reckoner_core::account::document::{Grace, HierarchyDocument};

    use super::*;

    /// Each test has its own catalogue, because tests share the table.
    fn single(name: &str, catalogue: &str, hours: u32) -> Arc<Hierarchy> {
        let (name, catalogue, first) = (name.parse().unwrap(), catalogue.parse().unwrap(), "2026-01".parse().unwrap());
        Arc::new(Hierarchy::single(&name, &catalogue, first, Close::Automatic, Grace { hours }))
    }

    #[test]
    fn single_accounts_share_a_hierarchy_only_if_all_settings_are_equal() {
        let originals = [("ada", 24), ("bob", 24), (PLACEHOLDER, 24), ("cy", 48)];
        let originals = originals.map(|(name, hours)| single(name, "sharing", hours));
        let shared = originals.each_ref().map(|original| share(original, None));
        assert_eq!(shared.each_ref().map(|other| Arc::ptr_eq(other, &shared[0])), [true, true, true, false]);
        for (kept, original) in shared.iter().zip(&originals) {
            assert_eq!(named(kept, &original.root), *original);
            assert_eq!(share(original, Some(shared[3].clone())), *kept);
        }
    }

    #[test]
    fn a_family_keeps_its_names() {
        let mut document = serde_json::to_value(single("ada", "family", 24).document(None)).unwrap();
        document["accounts"] = serde_json::json!([{ "id": "bob" }]);
        let family = Arc::new(Hierarchy::create(&serde_json::from_value::<HierarchyDocument>(document).unwrap()));
        assert_eq!((family.accounts().len(), share(&family, None)), (2, family));
    }
}
