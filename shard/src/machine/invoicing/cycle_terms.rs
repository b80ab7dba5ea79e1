//! The inputs of a customer's compiled terms in one cycle, with a key under which a node may cache the result.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::contract::Contract;
use serde_json::Value;

use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::customers::profiles::cycle_address::CycleAddress;
use crate::machine::record::root_row::RootRow;

/// A customer's contract version and the shared terms of its catalogue, before they are merged.
#[derive(Clone, Copy)]
pub struct CycleTerms<'a> {
    pub(in crate::machine) row: &'a RootRow,
    pub(in crate::machine) cycle: CycleId,
    pub(in crate::machine) version: Option<&'a ContractVersion>,
    pub(in crate::machine) address: &'a CycleAddress,
    pub(in crate::machine) catalogue: &'a Catalogue,
}

impl CycleTerms<'_> {
    /// `unmerged` compiles a contract that has no shared terms. Returns `None` for a customer with neither.
    pub fn compile(
        &self,
        unmerged: impl FnOnce(&ContractVersion) -> Result<Arc<Contract>, Refusal>,
    ) -> Result<Option<Arc<Contract>>, Refusal> {
        match self.row.merged_contract(self.cycle, (self.version, self.address), self.catalogue)? {
            Some(merged) => Ok(Some(Arc::new(merged))),
            None => self.version.map(unmerged).transpose(),
        }
    }

    /// A hash of everything that [`CycleTerms::compile`] reads.
    pub fn key(&self) -> Hash {
        let CycleTerms { row, cycle, version, address, catalogue } = *self;
        let mut hasher = blake3::Hasher::new();
        for version in [version, row.imported_contract()] {
            let (hash, is_amendment) = version.map(|version| (version.hash, version.is_amendment)).unwrap_or_default();
            hasher.update(&hash).update(&[is_amendment.into()]);
        }
        for number in [cycle.ordinal(), row.hierarchy.first.ordinal(), address.residence.code(), address.rules.machine]
        {
            hasher.update(&number.to_le_bytes());
        }
        hasher.update(address.location.code().as_bytes()).update(&[0]);
        hasher.update(&BillToDocument::list_to_wire(&address.bill_to));
        *hasher.update(&catalogue.hash).update(row.hierarchy.root.as_str().as_bytes()).finalize().as_bytes()
    }

    /// Roughly the most JSON that it is compiled from: the contract, one shared contract and one list of tax rates.
    pub fn source_bytes(&self) -> usize {
        let shared = self.catalogue.shared.iter().map(|terms| terms.fields.values().map(json_bytes).sum::<usize>());
        self.version.map_or(0, ContractVersion::bytes) + 2 * shared.max().unwrap_or(0)
    }
}

fn json_bytes(value: &Value) -> usize {
    const MEMBER_BYTES: usize = 12;
    MEMBER_BYTES
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(json_bytes).sum(),
            Value::Object(members) => members.values().map(json_bytes).sum(),
            _ => 0,
        }
}
