//! Records recognised by id within a stated room: when it is full, whoever has most, as one producer and one customer,
//! forgets its oldest hour first (docs/inside/ingest.md).

use std::collections::BTreeMap;

use reckoner_shard::usage::ids::{IdOwner, id_owner, producer_hash};

use super::record::Row;

const HOUR: i64 = 3_600_000_000_000;

/// Whose an id is.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Owner {
    pub slot: u16,
    pub producer: String,
    /// The place of the hierarchy among those of its slot.
    pub customer: u32,
}

impl Owner {
    /// Who gives way first where several have as much.
    fn rank(&self) -> (u16, IdOwner) {
        (self.slot, id_owner(producer_hash(&self.producer), self.customer))
    }
}

/// All ids of a shard.
#[derive(Clone, Debug)]
pub struct Ids {
    /// How many are kept.
    pub room: usize,
    seen: BTreeMap<(Owner, String), Row>,
    /// Usage before this hour is too old to be told apart from a repeat.
    known_from: BTreeMap<Owner, i64>,
}

pub fn hour_of(start: i64) -> i64 {
    start.div_euclid(HOUR)
}

impl Ids {
    pub fn new(room: usize) -> Ids {
        Ids { room, seen: BTreeMap::new(), known_from: BTreeMap::new() }
    }

    /// Who has most.
    fn largest(&self) -> Option<Owner> {
        let mut shares: BTreeMap<&Owner, usize> = BTreeMap::new();
        self.seen.keys().for_each(|(owner, _)| *shares.entry(owner).or_default() += 1);
        shares.into_iter().max_by_key(|(owner, count)| (*count, owner.rank())).map(|(owner, _)| owner.clone())
    }

    fn hours_of<'a>(&'a self, owner: &'a Owner) -> impl Iterator<Item = i64> + 'a {
        self.seen.iter().filter(move |((own, _), _)| own == owner).map(|(_, row)| hour_of(row.start))
    }

    /// Whether records could be kept: not where they fill more than all, or go on with the only hour of who has most.
    pub fn have_room_for<'a>(&self, slot: u16, producer: &str, rows: impl Iterator<Item = &'a Row> + Clone) -> bool {
        let count = rows.clone().count();
        if self.seen.len() + count <= self.room {
            return true;
        }
        let own = self.largest().filter(|own| own.slot == slot && own.producer == producer);
        let (first, last) = match &own {
            Some(own) => (self.hours_of(own).min(), self.hours_of(own).max()),
            None => (None, Some(i64::MIN)),
        };
        count <= self.room && (first != last || rows.into_iter().any(|row| Some(hour_of(row.start)) != last))
    }

    pub fn is_too_old(&self, owner: &Owner, row: &Row) -> bool {
        self.known_from.get(owner).is_some_and(|from| hour_of(row.start) < *from)
    }

    pub fn get(&self, owner: &Owner, id: &str) -> Option<&Row> {
        self.seen.get(&(owner.clone(), id.to_owned()))
    }

    pub fn remember(&mut self, owner: Owner, id: &str, row: Row) {
        self.seen.insert((owner, id.to_owned()), row);
    }

    /// Forgets until the rest has room.
    pub fn trim(&mut self) {
        while self.seen.len() > self.room {
            let owner = self.largest().expect("more than none");
            let oldest = self.hours_of(&owner).min().expect("it has some");
            self.seen.retain(|(own, _), row| *own != owner || hour_of(row.start) != oldest);
            let from = self.known_from.entry(owner).or_insert(i64::MIN);
            *from = (*from).max(oldest + 1);
        }
    }
}
