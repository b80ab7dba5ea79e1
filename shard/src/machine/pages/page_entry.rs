//! An entry of a slot's list of pages.

use std::ops::Range;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;

use crate::machine::encoding::wire_records::PageId;
use crate::machine::encoding::wire_values::{cycle, hash};

/// The range of a page that may hold any customer, as all pages before machine version 4 do.
pub(in crate::machine) const ANY_CUSTOMERS: Range<u32> = 0..u32::MAX;

/// A page, or an index of pages.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::machine) struct PageEntry {
    pub cycle: CycleId,
    pub hash: Hash,
    /// It holds no customer with a number outside this range.
    pub customers: Range<u32>,
}

impl PageEntry {
    pub fn to_wire(&self) -> PageId {
        let Range { start, end } = if self.customers == ANY_CUSTOMERS { 0..0 } else { self.customers.clone() };
        PageId { cycle: self.cycle.ordinal(), hash: self.hash.to_vec(), first_customer: start, end_customer: end }
    }

    pub fn from_wire(page: &PageId) -> Result<PageEntry, String> {
        let customers = if page.end_customer == 0 { ANY_CUSTOMERS } else { page.first_customer..page.end_customer };
        Ok(PageEntry { cycle: cycle(page.cycle)?, hash: hash(&page.hash)?, customers })
    }
}
