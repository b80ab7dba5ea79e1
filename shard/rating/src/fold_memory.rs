//! The memory that one fold leaves to the next. A bulk close makes millions of small bills, and allocating their parts
//! anew takes each of them through memory that is not in the processor's cache. No bill depends on what is kept here.

use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;
use reckoner_core::usage::series::Dimensions;

use crate::body::bill::{BillBody, Item, Line, SharedPool};
use crate::clauses::charge_names::ChargeNames;
use crate::draft::{Charge, Draft, ItemLines};
use crate::input::Counter;
use crate::spare::{KEPT_MAX, Spare};
use crate::usage::usage_stage::{PricedSeries, StageMemory};

/// The parts of an item that it shares with its series and its SKU.
pub(crate) type SharedParts = (Arc<Dimensions>, Arc<str>);

/// Starts empty, and serves one fold at a time.
#[derive(Default)]
pub struct FoldMemory {
    /// For the fold's sorted copy of its input.
    pub(crate) counters: Spare<Counter<'static>>,
    pub(crate) used: Spare<PricedSeries<'static>>,
    pub(crate) rating: StageMemory,
    pub(crate) drafts: Spare<Draft<'static>>,
    draft: DraftMemory,
    pub(crate) charge_names: ChargeNames,
    pub(crate) items: Spare<Item>,
    /// Of the items of the bill before. Counting a reference is slow where other threads count the same one.
    pub(crate) shared: Vec<SharedParts>,
    pub(crate) pools: Spare<SharedPool>,
    pub(crate) stages: Spare<Stage>,
    pub(crate) bodies: Spare<BillBody>,
}

/// The lists of one draft.
#[derive(Default)]
struct DraftMemory {
    items: Spare<usize>,
    charges: Spare<Charge>,
    lines: Spare<Line>,
    net: Spare<Money>,
    by_item: Spare<ItemLines>,
}

impl FoldMemory {
    /// A draft with room for this many series and usage lines, and for what clauses add to a small bill.
    #[inline]
    pub(crate) fn new_draft<'a>(&mut self, payer: &'a AccountId, (series, lines): (usize, usize)) -> Draft<'a> {
        let (more, spare, mut draft) = (series.min(16) + 1, &mut self.draft, Draft::new(payer));
        (draft.items, draft.charges) = (spare.items.take(series), spare.charges.take(0));
        (draft.net, draft.by_item) = (spare.net.take(series + more), spare.by_item.take(series + more));
        draft.lines = spare.lines.take(lines + more);
        draft
    }

    /// Takes the memory of drafts that have become bodies.
    pub(crate) fn recycle_drafts(&mut self, mut drafts: Vec<Draft<'_>>) {
        if let Some(draft) = drafts.first_mut() {
            self.draft.items.put(std::mem::take(&mut draft.items));
            self.draft.charges.put(std::mem::take(&mut draft.charges));
            self.draft.net.put(std::mem::take(&mut draft.net));
            self.draft.by_item.put(std::mem::take(&mut draft.by_item));
        }
        self.drafts.put(drafts);
    }

    /// Takes the memory of bodies that are no longer needed.
    pub fn recycle(&mut self, mut bodies: Vec<BillBody>) {
        if let Some(body) = bodies.first_mut().filter(|own| own.lines.len().max(own.items.len()) <= KEPT_MAX) {
            self.shared.clear();
            self.shared.extend(body.items.drain(..).rev().map(|item| (item.series.dimensions, item.unit)));
            self.items.put(std::mem::take(&mut body.items));
            self.draft.lines.put(std::mem::take(&mut body.lines));
            self.stages.put(std::mem::take(&mut body.stages));
            if self.rating.old_pools.len() < KEPT_MAX {
                self.rating.old_pools.append(&mut body.pools);
            }
            self.pools.put(std::mem::take(&mut body.pools));
        }
        self.bodies.put(bodies);
    }
}

/// Another reference to `wanted`, which is `spare` if that is one.
#[inline]
pub(crate) fn share<T: ?Sized>(wanted: &Arc<T>, spare: Option<Arc<T>>) -> Arc<T> {
    spare.filter(|spare| Arc::ptr_eq(spare, wanted)).unwrap_or_else(|| wanted.clone())
}
