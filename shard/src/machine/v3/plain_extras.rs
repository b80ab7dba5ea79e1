//! The data that only some plain customers have: balances, late usage, a location, and documents of their own. A
//! customer without any of it pays one pointer.

use std::collections::VecDeque;
use std::sync::Arc;

use prost::Message as _;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::Location;
use reckoner_rating::invoicing::cycle::CarryForward;
use reckoner_rating::invoicing::history::CLOSING_RECORD;
use reckoner_terms::changes::past_grants::PastGrants;

use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::encoding::wire_carried::{self, carried_from_wire, carried_to_wire};

/// Exists from machine version 2 on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlainExtras {
    /// The balances that later cycles need, as `pack_carried` writes it. A map of one balance would take 1 kB.
    pub carried: Box<[u8]>,
    /// Records that came late for the newest cycle that is cut or issued.
    pub late: u64,
    /// While a cycle is cut: the same of the cycle before, which is corrected with this close.
    pub late_due: u64,
    pub documents: Option<Arc<OwnDocuments>>,
    /// As in `RootRow`. It does not change while a cycle is cut.
    pub location: Location,
}

/// The documents of a customer, as far as its profile does not provide them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnDocuments {
    /// `None`: it has one account. It always has one payer and the default calendar.
    pub hierarchy: Option<Arc<Hierarchy>>,
    /// As in `RootRow`.
    pub document: Hash,
    pub jobs: Arc<VecDeque<[u8; 16]>>,
    /// The versions after the standard contract, or all if the profile has none.
    pub contracts: Vec<ContractVersion>,
    pub past_grants: PastGrants,
}

/// Leaves out the cycle and the usual record hash, so that most customers have no bytes at all.
pub(super) fn pack_carried(carried: &CarryForward) -> Box<[u8]> {
    let mut wire = wire_carried::CarryForward { until: 0, ..carried_to_wire(carried) };
    if carried.latest == CLOSING_RECORD {
        wire.latest.clear();
    }
    wire.encode_to_vec().into()
}

pub(in crate::machine) fn unpack_carried(bytes: &[u8], until: CycleId) -> Result<CarryForward, String> {
    if bytes.is_empty() {
        return Ok(CarryForward { latest: CLOSING_RECORD, ..CarryForward::nothing(until) });
    }
    let mut wire = wire_carried::CarryForward::decode(bytes).map_err(|error| error.to_string())?;
    wire.until = until.ordinal();
    if wire.latest.is_empty() {
        wire.latest = CLOSING_RECORD.to_vec();
    }
    carried_from_wire(&wire)
}
