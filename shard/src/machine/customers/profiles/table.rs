//! Stores a slot's customer profiles with the earlier versions that issued bills use. A version records the customer's
//! bill count, so issuing a bill neither reads nor writes this table.

use std::sync::Arc;

use prost::Message;
use reckoner_core::base::packed::{Pack as _, Unpacker};
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::parties::profile::CustomerProfile;

/// A snapshot part ends after this many bytes.
const PART_BYTES: usize = 512 << 10;

/// All versions of one customer's profile.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProfileHistory {
    #[prost(message, required, tag = "1")]
    pub current: CustomerProfile,
    /// `current` applies to the bills after this many.
    #[prost(uint64, tag = "2")]
    pub after: u64,
    /// Oldest first, with invoice fields only. At least one bill was issued under each.
    #[prost(message, repeated, tag = "3")]
    pub earlier: Vec<ProfileVersion>,
    /// The customer was erased, so `current` stays empty. From machine version 3 on.
    #[prost(bool, tag = "4")]
    pub(crate) is_erased: bool,
    /// The ordinal of the cycle in which the tax address last changed. From machine version 4 on.
    #[prost(uint32, tag = "5")]
    pub(in crate::machine::customers) moved_in: u32,
}

#[derive(Clone, PartialEq, Eq, Message)]
pub struct ProfileVersion {
    #[prost(message, required, tag = "1")]
    pub profile: CustomerProfile,
    /// It applies to the bills after this many.
    #[prost(uint64, tag = "2")]
    pub after: u64,
}

impl ProfileHistory {
    /// The invoice fields for the customer's bill with this number, if it has any. Bills count from 1.
    pub fn of_bill(&self, number: u64) -> Option<CustomerProfile> {
        let profile = match number > self.after {
            true => &self.current,
            false => &self.earlier.iter().rfind(|version| number > version.after)?.profile,
        };
        Some(profile.clone().invoice_fields()).filter(|fields| !fields.is_empty())
    }

    /// Replaces the profile of a customer that has `bills` bills.
    pub(in crate::machine::customers) fn set(&mut self, profile: CustomerProfile, bills: u64) {
        let old = std::mem::replace(&mut self.current, profile).invoice_fields();
        if bills > self.after && old != self.current.clone().invoice_fields() {
            if !(old.is_empty() && self.earlier.is_empty()) {
                self.earlier.push(ProfileVersion { profile: old, after: self.after });
            }
            self.after = bills;
        }
    }
}

/// Encoded histories by customer number. Decoded, a profile would take several times the memory.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct ProfileTable(SortedMap<u32, Arc<[u8]>>);

impl ProfileTable {
    pub fn get(&self, number: u32) -> ProfileHistory {
        let bytes = self.0.get(&number).map_or(&[][..], |bytes| bytes);
        ProfileHistory::decode(bytes).expect("it was encoded here, or checked when it was restored")
    }

    /// The numbers of the customers that have a profile.
    pub(in crate::machine::customers) fn numbers(&self) -> Vec<u32> {
        self.0.iter().map(|(number, _)| *number).collect()
    }

    pub(in crate::machine::customers) fn put(&mut self, number: u32, history: &ProfileHistory) {
        match history.current.is_empty() && history.earlier.is_empty() && !history.is_erased {
            true => self.0.remove(&number),
            false => self.0.insert(number, history.encode_to_vec().into()),
        }
    }

    /// Writes the table as parts of a snapshot.
    pub fn write(&self, put: &mut dyn FnMut(Vec<u8>)) {
        let mut part = Vec::new();
        for (number, history) in self.0.iter() {
            part.number(*number);
            part.bytes(history);
            if part.len() >= PART_BYTES {
                put(std::mem::take(&mut part));
            }
        }
        if !part.is_empty() {
            put(part);
        }
    }

    pub fn read(parts: &[Vec<u8>], customers: usize) -> Result<ProfileTable, String> {
        let mut table = ProfileTable::default();
        for mut part in parts.iter().map(|bytes| Unpacker(bytes)) {
            while !part.is_empty() {
                let (number, history): (u32, _) = (part.number()?, part.bytes()?);
                if number as usize >= customers || ProfileHistory::decode(history).is_err() {
                    return Err("a profile cannot be read, or refers to a missing customer".to_owned());
                }
                table.0.insert(number, history.into());
            }
        }
        Ok(table)
    }
}
