//! The hierarchy of a packed customer. Most customers are one account and differ only in their names, so those with the
//! same settings share one copy. That saves over 300 bytes for each.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};

use xxhash_rust::xxh3::Xxh3;

use super::document::Close;
use super::tree::Hierarchy;
use crate::base::id::AccountId;

/// The name in a shared hierarchy, which must not keep the name of a deleted customer in memory.
const PLACEHOLDER: &str = "customer";

/// The shared hierarchies by a hash of their common settings. Rarer settings are compared after the lookup.
static TEMPLATES: Mutex<BTreeMap<u64, Weak<Hierarchy>>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Debug)]
pub(crate) struct PackedHierarchy {
    pub name: AccountId,
    /// The customer's hierarchy, except that a single account has the placeholder as its name.
    pub template: Arc<Hierarchy>,
    /// Filled by the first reader of a single account, until the customer is packed again.
    named: OnceLock<Arc<Hierarchy>>,
}

impl PackedHierarchy {
    pub fn new(hierarchy: &Hierarchy) -> PackedHierarchy {
        // A copy has no spare capacity.
        let copy = hierarchy.clone();
        let template = if copy.is_single() { share(copy) } else { Arc::new(copy) };
        PackedHierarchy { name: hierarchy.root.clone(), template, named: OnceLock::new() }
    }

    /// The hierarchy for a scan, which keeps no memory.
    pub fn peek(&self) -> Arc<Hierarchy> {
        if self.template.root == self.name {
            return self.template.clone();
        }
        self.named.get().cloned().unwrap_or_else(|| {
            let mut hierarchy = Hierarchy::clone(&self.template);
            hierarchy.rename_single(&self.name);
            Arc::new(hierarchy)
        })
    }

    /// The hierarchy, kept for further readers. `on_keep` is called if that takes memory.
    pub fn get(&self, on_keep: impl FnOnce()) -> &Arc<Hierarchy> {
        if self.template.root == self.name {
            return &self.template;
        }
        self.named.get_or_init(|| {
            on_keep();
            self.peek()
        })
    }

    /// Frees what [`PackedHierarchy::get`] has kept.
    pub fn release(&mut self) {
        self.named.take();
    }
}

fn share(mut hierarchy: Hierarchy) -> Arc<Hierarchy> {
    hierarchy.rename_single(&AccountId::new(PLACEHOLDER).expect("the placeholder is a valid name"));
    let mut hash = Xxh3::new();
    hash.update(hierarchy.calendar.packed_zone());
    hash.update(&[hierarchy.calendar.day(), u8::from(hierarchy.close == Close::Manual)]);
    hash.update(&hierarchy.first.ordinal().to_le_bytes());
    hash.update(&hierarchy.ends_on.map_or(0, |day| day.0).to_le_bytes());
    hash.update(hierarchy.catalogue.as_str().as_bytes());
    hash.update(hierarchy.wave.as_ref().map_or("", |wave| wave.as_str()).as_bytes());

    let (key, mut templates) = (hash.digest(), TEMPLATES.lock().unwrap_or_else(PoisonError::into_inner));
    if let Some(known) = templates.get(&key).and_then(Weak::upgrade).filter(|known| **known == hierarchy) {
        return known;
    }
    let template = Arc::new(hierarchy);
    if templates.insert(key, Arc::downgrade(&template)).is_none() && templates.len().is_power_of_two() {
        templates.retain(|_, known| known.strong_count() > 0);
    }
    template
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::account::document::{Grace, HierarchyDocument};

    /// Each test has its own catalogue, because tests share the table of templates.
    fn single(name: &str, catalogue: &str, hours: u32) -> Hierarchy {
        let (name, catalogue, first) = (name.parse().unwrap(), catalogue.parse().unwrap(), "2026-01".parse().unwrap());
        Hierarchy::single(&name, &catalogue, first, Close::Automatic, Grace { hours })
    }

    #[test]
    fn single_accounts_share_a_template_only_if_all_settings_are_equal() {
        let originals = [("ada", 24), ("bob", 24), (PLACEHOLDER, 24), ("cy", 48)];
        let originals = originals.map(|(name, hours)| single(name, "sharing", hours));
        let packed = originals.each_ref().map(PackedHierarchy::new);
        let shares = packed.each_ref().map(|other| Arc::ptr_eq(&other.template, &packed[0].template));
        assert_eq!(shares, [true, true, true, false]);
        for (packed, original) in packed.iter().zip(&originals) {
            assert_eq!((&*packed.peek(), &**packed.get(|| ())), (original, original));
        }
    }

    #[test]
    fn only_the_first_reader_takes_memory_until_it_is_released() {
        let keeps = |packed: &PackedHierarchy| {
            let mut is_kept = false;
            packed.get(|| is_kept = true);
            is_kept
        };
        let mut packed = PackedHierarchy::new(&single("ada", "keeping", 24));
        packed.peek();
        assert_eq!([keeps(&packed), keeps(&packed)], [true, false]);
        packed.release();
        assert!(keeps(&packed));
    }

    #[test]
    fn a_family_keeps_its_names() {
        let mut document = serde_json::to_value(single("ada", "family", 24).document(None)).unwrap();
        document["accounts"] = serde_json::json!([{ "id": "bob" }]);
        let family = Hierarchy::create(&serde_json::from_value::<HierarchyDocument>(document).unwrap());
        assert_eq!((family.accounts().len(), &*PackedHierarchy::new(&family).template), (2, &family));
    }
}
