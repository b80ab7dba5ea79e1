//! Records recognised by id. The model remembers every id, as a shard does until ids expire (docs/inside/ingest.md).

use std::collections::BTreeMap;

use super::exact::Exact;
use super::record::Row;

/// Whose an id is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    pub slot: u16,
    pub producer: String,
    /// The place of the hierarchy among those of its slot.
    pub customer: u32,
}

/// A record as it was sent, and as its corrections have left it.
#[derive(Clone, Debug)]
pub struct KnownRecord {
    pub row: Row,
    /// `None` while it is retracted.
    pub quantity: Option<Exact>,
}

/// All ids of a shard.
#[derive(Clone, Debug, Default)]
pub struct Ids(BTreeMap<(Owner, String), KnownRecord>);

impl Ids {
    pub fn get(&self, owner: &Owner, id: &str) -> Option<&KnownRecord> {
        self.0.get(&(owner.clone(), id.to_owned()))
    }

    pub fn remember(&mut self, owner: Owner, id: &str, record: KnownRecord) {
        self.0.insert((owner, id.to_owned()), record);
    }
}
