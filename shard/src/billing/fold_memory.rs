//! The memory that one fold leaves to the next. A bulk close makes millions of small bills, and allocating their parts
//! anew takes each of them through memory that is not in the processor's cache. No bill depends on what is kept here.

use std::hash::BuildHasher as _;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use super::body::bill::{BillBody, Item, Line, SharedPool};
use super::rating::charge_part::ChargePart;
use crate::base::id::ClauseId;
use crate::base::text::{Ends, is_same_text};
use crate::usage::series::Dimensions;

/// Dimensions of charges that are kept: about 1 MB.
const CHARGE_NAMES_MAX: usize = 4_096;

/// Longer lists belong to large bills, and are freed.
const KEPT_MAX: usize = 512;

/// The parts of an item that it shares with its series and its SKU.
pub(super) type SharedParts = (Arc<Dimensions>, Arc<str>);

/// Starts empty. It serves one fold at a time; its locks only keep the public types that refer to it `Sync`.
#[derive(Default)]
pub struct FoldMemory {
    /// Of the items that clauses charge, such as a tax on one service. Only looked up.
    charge_names: Mutex<HashTable<Arc<Dimensions>>>,
    pub(super) charges: Spare<ChargePart>,
    pub(super) lines: Spare<Line>,
    pub(super) items: Spare<Item>,
    /// Of the items of the bill before. Counting a reference is slow where other threads count the same one.
    pub(super) shared: Spare<SharedParts>,
    /// With room for their keys and slices.
    pools: Mutex<Vec<SharedPool>>,
}

/// A list that is kept between folds.
pub(super) struct Spare<T>(Mutex<Vec<T>>);

impl<T> Default for Spare<T> {
    fn default() -> Self {
        Spare(Mutex::default())
    }
}

impl<T> Spare<T> {
    /// The list as it was left, with room for so many more.
    pub fn take(&self, room: usize) -> Vec<T> {
        let mut list = std::mem::take(&mut *lock(&self.0));
        list.reserve_exact(room);
        list
    }

    /// Keeps the room of a list.
    pub fn put(&self, mut list: Vec<T>) {
        if list.capacity() <= KEPT_MAX {
            list.clear();
            self.keep(list);
        }
    }

    /// Keeps a list with its values.
    pub fn keep(&self, list: Vec<T>) {
        *lock(&self.0) = list;
    }
}

/// A fold that panics leaves nothing here that another could not use.
fn lock<T>(kept: &Mutex<T>) -> MutexGuard<'_, T> {
    kept.lock().unwrap_or_else(PoisonError::into_inner)
}

impl FoldMemory {
    /// Takes the memory of a body that is no longer needed.
    pub fn recycle(&self, body: &mut BillBody) {
        if body.lines.len().max(body.items.len()) > KEPT_MAX {
            return;
        }
        let mut shared = self.shared.take(0);
        shared.clear();
        shared.extend(body.items.drain(..).rev().map(|item| (item.series.dimensions, item.unit)));
        self.shared.keep(shared);
        self.items.put(std::mem::take(&mut body.items));
        self.lines.put(std::mem::take(&mut body.lines));

        let mut pools = lock(&self.pools);
        if pools.len() < KEPT_MAX {
            pools.append(&mut body.pools);
        }
    }

    /// A pool of an earlier bill, to be overwritten.
    pub(super) fn spare_pool(&self) -> Option<SharedPool> {
        lock(&self.pools).pop()
    }

    /// The dimensions of a clause's charge: the service, with the clause as usage type.
    pub(super) fn charge_name(&self, service: &str, clause: &ClauseId) -> Arc<Dimensions> {
        let (mut known, clause) = (lock(&self.charge_names), clause.as_str());
        let hash = |service: &str, clause: &str| {
            let [service, clause] = [service, clause].map(|text| Ends::of(text.as_bytes()).words);
            FixedState::default().hash_one((service.0 ^ clause.1.rotate_left(32), service.1 ^ clause.0))
        };
        let is_it =
            |own: &Arc<Dimensions>| is_same_text(&own.service, service) && is_same_text(&own.usage_type, clause);
        if let Some(dimensions) = known.find(hash(service, clause), is_it) {
            return dimensions.clone();
        }

        if known.len() >= CHARGE_NAMES_MAX {
            known.clear();
        }
        let (operation, region, attributes) = Default::default();
        let new = Dimensions { service: service.into(), usage_type: clause.into(), operation, region, attributes };
        let hash_of = |own: &Arc<Dimensions>| hash(&own.service, &own.usage_type);
        known.insert_unique(hash(service, clause), Arc::new(new), hash_of).get().clone()
    }
}

/// Another reference to `wanted`, which is `spare` if that is one.
#[inline]
pub(super) fn share<T: ?Sized>(wanted: &Arc<T>, spare: Option<Arc<T>>) -> Arc<T> {
    spare.filter(|spare| Arc::ptr_eq(spare, wanted)).unwrap_or_else(|| wanted.clone())
}
