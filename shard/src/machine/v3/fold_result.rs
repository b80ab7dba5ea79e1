//! The result of folding a slot's plain customers, and the limits on who is closed that way.

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_rating::invoicing::cycle::Posting;
use reckoner_rating::sales::{ListingKey, Sale};

use crate::machine::command::PlainBill;

/// A customer with more series is closed by itself, so that it holds up nobody else.
pub(super) const PLAIN_SERIES_MAX: u32 = 1_024;

/// Bytes of one customer's postings and sales in the entry that issues a whole cut. With more it is closed by itself.
pub(super) const POSTING_BYTES_MAX: usize = 3_000;

/// Under machine version 1: which bills of the plain writer are compared with those of the general fold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DoubleFold {
    /// One in a thousand by name and cycle, the same on every replica. After a difference: all of the slot.
    Drawn,
    All,
}

/// The bills of a cut's plain customers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlainFold {
    /// In the order of the customers. Those that are left out are closed by themselves.
    pub bills: Vec<PlainBill>,
    /// Bodies and archives of the cut cycle, to be stored under their hashes.
    pub contents: Vec<(Hash, Vec<u8>)>,
    /// Bodies of corrections, which belong to the cycle before.
    pub corrections: Vec<(Hash, Vec<u8>)>,
    /// Under machine version 1: how many bills were made both ways.
    pub compared: u64,
    /// Under machine version 1: customers for whom the two ways differ, which is a defect of the program. They have the
    /// general fold's bill.
    pub differences: Vec<AccountId>,
}

/// About how many bytes postings take in a log entry, rather more.
pub(super) fn posting_bytes(postings: &[Posting]) -> usize {
    let names = |own: &Posting| own.balance.of.len() + own.balance.payer.as_ref().map_or(0, |own| own.as_str().len());
    postings.iter().map(|own| 64 + names(own)).sum()
}

/// The same for sales.
pub(super) fn sale_bytes(sales: &[Sale]) -> usize {
    let names = |own: &ListingKey| own.seller.as_str().len() + own.service.len() + own.offer.len();
    sales.iter().map(|own| 48 + names(&own.listing)).sum()
}
