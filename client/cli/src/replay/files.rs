//! The directory that `accounts export` writes.
//!
//! ```text
//! customer.json        the documents, and where the customer stands; written last
//! cycles/2026-09.json  the `bills export` file of each closed cycle
//! catalogue/0001.yaml  each version of the customer's catalogue
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_files::bundle::Bundle;
use reckoner_sdk::error::Error;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::document::ContractDocument;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

pub const FORMAT: u32 = 1;

/// `customer.json`
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CustomerFile {
    pub format: u32,
    /// The id of the source cluster.
    pub cluster: String,
    pub customer: AccountId,
    /// The oldest cycle that is not closed.
    pub open: CycleId,
    /// Whether the source bills that cycle in shadow.
    pub is_open_shadow: bool,
    /// As of that cycle.
    pub hierarchy: Box<RawValue>,
    /// All versions, oldest first, each with the first cycle that it governs.
    pub contracts: Vec<(CycleId, Box<RawValue>)>,
    pub profile: Profile,
    /// What the open cycle starts with.
    pub balances: BTreeMap<BalanceKey, Money>,
    /// The number at the end of the id of each payer's last bill, up to the last cycle with a real one.
    pub bill_counts: BTreeMap<String, u32>,
}

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Profile {
    pub name: String,
    pub email: String,
    pub address: Vec<String>,
    pub country: String,
    pub tax_id: String,
    pub language: String,
    pub metadata: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub city: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub postal_code: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub state: String,
}

#[derive(Clone, Copy)]
pub struct ExportFolder<'a>(pub &'a Path);

impl ExportFolder<'_> {
    pub fn customer_path(self) -> PathBuf {
        self.0.join("customer.json")
    }

    pub fn cycle_path(self, cycle: CycleId) -> PathBuf {
        self.0.join(format!("cycles/{cycle}.json"))
    }

    pub fn catalogue_path(self, version: u32) -> PathBuf {
        self.0.join(format!("catalogue/{version:04}.yaml"))
    }

    pub fn write(path: &Path, text: &[u8]) -> Result<(), Error> {
        let written = std::fs::create_dir_all(path.parent().unwrap_or(path))
            .and_then(|()| std::fs::write(path, [text, b"\n"].concat()));
        written.map_err(|error| Error::invalid(format!("cannot write {}: {error}", path.display())))
    }

    pub fn read_customer(self) -> Result<CustomerFile, Error> {
        let path = self.customer_path();
        let failed = |why: String| {
            Error::invalid(format!("{}: {why}; pass a directory written by 'accounts export'", path.display()))
        };
        let text = std::fs::read(&path).map_err(|error| failed(error.to_string()))?;
        let file: CustomerFile = serde_json::from_slice(&text).map_err(|error| failed(error.to_string()))?;
        match file.format {
            FORMAT => Ok(file),
            other => Err(failed(format!("the file has format {other}, but this version reads format {FORMAT}"))),
        }
    }

    /// Reads a cycle, and checks that its bills follow from its counters.
    pub fn read_cycle(self, customer: &AccountId, cycle: CycleId) -> Result<Bundle, Error> {
        let path = self.cycle_path(cycle);
        let bundle = Bundle::read(&path)?;
        let is_whole = bundle.customer == *customer && bundle.cycle == cycle && bundle.payer.is_none();
        if !is_whole || !bundle.verify()?.iter().all(|verdict| verdict.equal) {
            let path = path.display();
            return Err(Error::invalid(format!(
                "{path} does not verify as the bills of '{customer}' for {cycle}; export the customer again"
            )));
        }
        Ok(bundle)
    }
}

impl CustomerFile {
    pub fn hierarchy(&self) -> Result<HierarchyDocument, Error> {
        HierarchyDocument::from_json(self.hierarchy.get().as_bytes()).map_err(damaged)
    }

    /// The version that governs a cycle, and those that follow it.
    pub fn contracts_from(&self, cycle: CycleId) -> Result<Vec<(CycleId, ContractDocument)>, Error> {
        let versions: BTreeMap<CycleId, &RawValue> =
            self.contracts.iter().map(|(from, own)| (cycle.max(*from), &**own)).collect();
        let read = |(from, own): (CycleId, &RawValue)| {
            Ok((from, ContractDocument::from_json(own.get().as_bytes()).map_err(damaged)?))
        };
        versions.into_iter().map(read).collect()
    }
}

fn damaged(error: serde_json::Error) -> Error {
    Error::invalid(format!("a document in customer.json cannot be read: {error}; export the customer again"))
}
