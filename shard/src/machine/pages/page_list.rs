//! The pages that a slot names. With many billing days and time zones, most pages hold one customer. The list of an
//! old month is therefore moved into an index page, so that the month costs the slot one hash.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use prost::Message;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;

use super::page_entry::{ANY_CUSTOMERS, PageEntry};
use crate::machine::command::Effect;
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::invoicing::contents::emit;
use crate::machine::state::SlotData;

/// Yields the pages of a cycle, newest first. Where a customer has a record in several, the newest counts. The caller
/// passes each page that it has read to [`PageSearch::expand`].
pub struct PageSearch {
    waiting: Vec<PageEntry>,
    customers: Option<BTreeSet<u32>>,
}

impl PageSearch {
    /// If the page is an index, the pages that it lists come next.
    pub fn expand(&mut self, page: &impl AsRef<HistoryPage>) {
        self.waiting.extend(page.as_ref().index.iter().filter_map(|listed| PageEntry::from_wire(listed).ok()));
    }
}

impl AsRef<HistoryPage> for HistoryPage {
    fn as_ref(&self) -> &HistoryPage {
        self
    }
}

impl Iterator for PageSearch {
    type Item = Hash;

    fn next(&mut self) -> Option<Hash> {
        let may_hold = |page: &PageEntry| match &self.customers {
            Some(numbers) => numbers.range(page.customers.start..).next().is_some_and(|n| page.customers.contains(n)),
            None => true,
        };
        std::iter::from_fn(|| self.waiting.pop()).find(may_hold).map(|page| page.hash)
    }
}

impl SlotData {
    /// The pages of a cycle: all, or those that may hold any of some customers.
    pub fn search_pages(&self, cycle: CycleId, customers: Option<&[&AccountId]>) -> PageSearch {
        let waiting = self.pages.iter().filter(|page| page.cycle == cycle).cloned().collect();
        let customers = customers.and_then(|names| names.iter().map(|name| self.roots.number_of(name)).collect());
        PageSearch { waiting, customers }
    }

    /// Makes a page the slot's newest of a cycle, and returns its hash.
    pub(in crate::machine) fn add_page(
        &mut self,
        (cycle, customers): (CycleId, Range<u32>),
        page: &HistoryPage,
        effects: &mut Vec<Effect>,
    ) -> Hash {
        let hash = emit(self.slot, cycle, page.encode_to_vec(), effects);
        let pages = Arc::make_mut(&mut self.pages);
        pages.retain(|page| (page.cycle, page.hash) != (cycle, hash));
        pages.insert(pages.partition_point(|page| page.cycle <= cycle), PageEntry { cycle, hash, customers });
        hash
    }

    /// Leaves one entry for each month before `until`.
    pub(in crate::machine) fn index_pages(&mut self, until: CycleId, effects: &mut Vec<Effect>) {
        let months = self.pages.chunk_by(|one, next| one.cycle == next.cycle);
        let crowded = months.filter(|pages| pages.len() > 1).map(|pages| pages[0].cycle);
        for cycle in Vec::from_iter(crowded.take_while(|cycle| *cycle < until)) {
            let listed = Arc::make_mut(&mut self.pages).extract_if(.., |page| page.cycle == cycle);
            let index = HistoryPage { index: listed.map(|page| page.to_wire()).collect(), ..Default::default() };
            self.add_page((cycle, ANY_CUSTOMERS), &index, effects);
        }
    }
}
