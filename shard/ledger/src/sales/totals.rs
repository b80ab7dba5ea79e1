//! Collected sales on their way from the buyers' slots to the sellers' slots. Totals travel, not amounts, and each has
//! a rising number. A message that is lost, repeated or delayed therefore does no harm.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::sales::ListingKey;
use serde::{Deserialize, Serialize};

use super::payer_sales::PayerSales;
use crate::storage::payer_table::PayerKey;

/// All that the buyers of one slot have paid for a listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Total {
    pub amount: Money,
    /// The number of its last change in the feed of the buyers' slot.
    pub number: u64,
}

/// A change of a slot's totals.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TotalAction {
    /// In the seller's slot: counts the difference to the last total from the same slot, unless that one is newer.
    Count { from: Slot, total: Total },
    /// In the buyers' slot: the total with this number is counted, or waits for this reason.
    Acknowledge { number: u64, obstacle: Option<Box<str>> },
    /// In the buyers' slot, after the restore at this instant: sends a total of zero if the restore has lost it.
    Resend { restored_at: Timestamp },
    /// In the seller's slot: that slot has been asked to resend.
    Confirm { from: Slot },
}

/// The sales of a slot's buyers, and the totals that the slot sends and receives.
#[derive(Clone, Debug, Default)]
pub struct SlotSales {
    /// Packed, because they stay in memory for as long as a payment can come back.
    payers: SortedMap<PayerKey, Arc<[u8]>>,
    outgoing: SortedMap<ListingKey, Total>,
    /// The outgoing totals that are not acknowledged, each with the reason if it was rejected.
    pending: SortedMap<ListingKey, Option<Box<str>>>,
    /// They outlast a deleted seller, so that a new customer with its name is not paid again.
    incoming: SortedMap<(Slot, ListingKey), Total>,
    /// After a restore: the incoming totals whose slots may have lost them.
    unconfirmed: SortedMap<(Slot, ListingKey), ()>,
}

/// A row of a snapshot.
#[derive(Serialize, Deserialize)]
pub(crate) enum SalesRow {
    Payer(PayerKey, Arc<[u8]>),
    Outgoing(ListingKey, Total),
    Pending(ListingKey, Option<Box<str>>),
    Incoming((Slot, ListingKey), Total),
    Unconfirmed((Slot, ListingKey)),
}

impl SlotSales {
    pub fn of_payer(&self, key: &PayerKey) -> PayerSales {
        let unpack =
            |bytes: &Arc<[u8]>| postcard::from_bytes(bytes).expect("they were packed here, or checked when read");
        self.payers.get(key).map(unpack).unwrap_or_default()
    }

    /// Whether any sale to this slot's buyers was a seller's.
    pub fn has_seller(&self, seller: &AccountId) -> bool {
        self.outgoing.from(|own| own.seller < *seller).next().is_some_and(|(own, _)| own.seller == *seller)
    }

    /// What this slot's buyers have paid, by listing.
    pub fn outgoing(&self) -> impl Iterator<Item = (&ListingKey, &Total)> {
        self.outgoing.iter()
    }

    /// The totals to send, each with the reason why it was last rejected.
    pub fn pending(&self) -> impl Iterator<Item = (&ListingKey, Total, Option<&str>)> {
        self.pending.iter().filter_map(|(own, obstacle)| Some((own, *self.outgoing.get(own)?, obstacle.as_deref())))
    }

    pub fn unconfirmed(&self) -> impl Iterator<Item = &(Slot, ListingKey)> {
        self.unconfirmed.iter().map(|(key, ())| key)
    }

    pub(crate) fn has_incoming(&self) -> bool {
        !self.incoming.is_empty()
    }

    pub(crate) fn put_payer(&mut self, key: &PayerKey, sales: &PayerSales) {
        if sales.is_empty() {
            return self.payers.remove(key);
        }
        self.payers
            .insert(key.clone(), postcard::to_allocvec(sales).expect("a vector takes any number of bytes").into());
    }

    /// Adds a change that has this number in the feed. A total that was never above zero is not sent.
    pub fn add(&mut self, listing: &ListingKey, change: Money, number: u64) {
        let known = self.outgoing.get(listing).copied();
        if known.is_none() || !change.is_zero() {
            let amount = Money(known.unwrap_or_default().amount.0.saturating_add(change.0));
            self.outgoing.insert(listing.clone(), Total { amount, number });
        }
        if !change.is_zero() {
            self.send(listing);
        }
    }

    pub fn acknowledge(&mut self, listing: &ListingKey, number: u64, obstacle: Option<&str>) -> bool {
        let is_current = self.outgoing.get(listing).is_some_and(|own| own.number == number);
        match self.pending.get(listing).map(Option::as_deref) {
            Some(_) if is_current && obstacle.is_none() => self.pending.remove(listing),
            Some(known) if known != obstacle => self.pending.insert(listing.clone(), obstacle.map(Box::from)),
            _ => return false,
        }
        true
    }

    /// What a total adds to the seller's counters. `None` if it is no newer than the last one.
    pub fn difference(&self, key: &(Slot, ListingKey), total: Total) -> Option<Money> {
        let known = self.incoming.get(key).copied().unwrap_or_default();
        (total.number > known.number).then(|| Money(total.amount.0.saturating_sub(known.amount.0)))
    }

    pub fn receive(&mut self, key: (Slot, ListingKey), total: Total) {
        self.incoming.insert(key, total);
    }

    /// The shards of a backup are copied at different moments, so either side may be ahead. Every total is sent again
    /// under `number`, which is above all numbers from before the restore.
    pub fn note_restore(&mut self, number: u64) {
        self.outgoing = self.outgoing.iter().map(|(own, total)| (own.clone(), Total { number, ..*total })).collect();
        self.pending = self.outgoing.iter().map(|(own, _)| (own.clone(), None)).collect();
        self.unconfirmed = self.incoming.iter().map(|(key, _)| (key.clone(), ())).collect();
    }

    pub fn resend(&mut self, listing: &ListingKey, number: u64) {
        self.add(listing, Money::ZERO, number);
        self.send(listing);
    }

    pub fn confirm(&mut self, key: &(Slot, ListingKey)) {
        self.unconfirmed.remove(key);
    }

    fn send(&mut self, listing: &ListingKey) {
        if self.pending.get(listing).is_none() {
            self.pending.insert(listing.clone(), None);
        }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = SalesRow> {
        (self.payers.iter().map(|(key, own)| SalesRow::Payer(key.clone(), own.clone())))
            .chain(self.outgoing.iter().map(|(key, own)| SalesRow::Outgoing(key.clone(), *own)))
            .chain(self.pending.iter().map(|(key, own)| SalesRow::Pending(key.clone(), own.clone())))
            .chain(self.incoming.iter().map(|(key, own)| SalesRow::Incoming(key.clone(), *own)))
            .chain(self.unconfirmed.iter().map(|(key, ())| SalesRow::Unconfirmed(key.clone())))
    }

    pub(crate) fn read_row(&mut self, row: SalesRow) -> Result<(), String> {
        match row {
            SalesRow::Payer(key, bytes) => {
                postcard::from_bytes::<PayerSales>(&bytes)
                    .map_err(|error| format!("the sales to payer '{}' cannot be decoded: {error}", key.1))?;
                self.payers.insert(key, bytes);
            }
            SalesRow::Outgoing(key, total) => self.outgoing.insert(key, total),
            SalesRow::Pending(key, obstacle) => self.pending.insert(key, obstacle),
            SalesRow::Incoming(key, total) => self.incoming.insert(key, total),
            SalesRow::Unconfirmed(key) => self.unconfirmed.insert(key, ()),
        }
        Ok(())
    }
}
