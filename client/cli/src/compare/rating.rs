//! Rates usage under documents from files, one customer at a time, as `simulate` does.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::document::{AccountDocument, Close, Grace, HierarchyDocument};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::record::UsageRecord;
use reckoner_files::documents::{Document, SourceDocument};
use reckoner_rating::body::bill::BillBody;
use reckoner_sdk::error::Error;
use reckoner_shard::machine::simulate::{Simulation, simulate};
use reckoner_terms::document::ContractDocument;

use super::directory::Directory;
use super::ours::OurBills;
use super::theirs::TheirBill;

/// The documents that govern a cycle.
pub struct CycleDocuments<'d> {
    cycle: CycleId,
    /// In the order of the directory's catalogues.
    pub catalogues: Vec<&'d CatalogueDocument>,
    pub hierarchies: Vec<HierarchyDocument>,
    contracts: BTreeMap<&'d AccountId, &'d ContractDocument>,
}

impl<'d> CycleDocuments<'d> {
    /// Chooses the newest versions that are in effect, and enters them into the directory.
    pub fn choose(documents: &'d [SourceDocument], cycle: CycleId, directory: &mut Directory) -> Result<Self, Error> {
        let (mut catalogues, mut hierarchies, mut contracts) = (Vec::new(), Vec::new(), Vec::new());
        for placed in documents {
            match &placed.document {
                Document::Catalogue(own) if own.effective <= cycle => catalogues.push(&**own),
                Document::Hierarchy(own) if own.cycles.first <= cycle => {
                    hierarchies.push(HierarchyDocument::clone(own))
                }
                Document::Contract(own) if own.effective <= cycle => contracts.push(&**own),
                _ => (),
            }
        }
        catalogues.sort_by_key(|own| own.effective);
        contracts.sort_by_key(|own| own.effective);
        let catalogues =
            Vec::from_iter(BTreeMap::from_iter(catalogues.into_iter().map(|own| (&own.name, own))).into_values());
        let mut contracts: BTreeMap<_, _> = contracts.into_iter().map(|own| (&own.root, own)).collect();
        contracts.retain(|_, own| own.until.is_none_or(|until| cycle < until));
        if catalogues.is_empty() || hierarchies.is_empty() && catalogues.len() > 1 {
            return Err(Error::invalid(format!(
                "the files have {} catalogues that are in effect in {cycle}; pass one, or pass hierarchies that choose among them",
                catalogues.len()
            )));
        }

        catalogues.iter().try_for_each(|own| directory.add_catalogue(own).map(drop))?;
        let chosen = CycleDocuments { cycle, catalogues, hierarchies, contracts };
        for hierarchy in &chosen.hierarchies {
            directory.add_hierarchy(hierarchy, cycle, chosen.catalogue_of(hierarchy)?);
        }
        Ok(chosen)
    }

    fn catalogue_of(&self, hierarchy: &HierarchyDocument) -> Result<usize, Error> {
        let (name, cycle) = (&hierarchy.catalogue, self.cycle);
        let missing =
            || Error::invalid(format!("the files have no version of catalogue '{name}' for {cycle}; pass it with -f"));
        self.catalogues.iter().position(|own| own.name == *name).ok_or_else(missing)
    }

    /// Without any hierarchy in the files, each payer of the bills is a customer with the accounts of its rows. An
    /// account that only the records have is a customer of its own.
    pub fn derive_hierarchies(
        &mut self,
        bills: &[&TheirBill],
        records: &[UsageRecord],
        directory: &mut Directory,
    ) -> Result<(), Error> {
        if !self.hierarchies.is_empty() {
            return Ok(());
        }
        let mut payers: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        let keys = bills.iter().flat_map(|bill| &bill.groups).map(|own| &own.key);
        keys.clone().for_each(|key| _ = payers.entry(&key.payer).or_default().insert(&key.account));
        let accounts: BTreeSet<&str> = keys.map(|key| &*key.account).collect();
        for record in records.iter().filter(|own| !accounts.contains(own.account.as_str())) {
            payers.entry(record.account.as_str()).or_default();
        }
        let id = |name: &str| AccountId::new(name).map_err(|error| Error::invalid(error.to_string()));
        for (payer, accounts) in payers {
            let (root, name) = (id(payer)?, &self.catalogues[0].name);
            let first = self.contracts.get(&root).map_or(self.cycle, |own| own.effective);
            let mut document = Hierarchy::single(&root, name, first, Close::Manual, Grace::default()).document(None);
            for account in accounts.into_iter().filter(|own| !own.is_empty() && *own != payer) {
                document.accounts.push(AccountDocument::new(id(account)?));
            }
            directory.add_hierarchy(&document, self.cycle, 0);
            self.hierarchies.push(document);
        }
        Ok(())
    }

    /// Our bills, and a warning for each kind of usage that was not rated. `is_of_cycle` says that all records belong
    /// to the cycle, whatever their time. `billed` are earlier bills.
    pub fn rate(
        &self,
        (records, is_of_cycle): (Vec<UsageRecord>, bool),
        billed: &[BillBody],
        directory: &Directory,
    ) -> Result<(OurBills, Vec<String>), Error> {
        let (mut usage, mut warnings) = (BTreeMap::<&AccountId, Vec<UsageRecord>>::new(), BTreeSet::new());
        for record in records {
            match directory.membership(record.account.as_str()) {
                Some(own) => usage.entry(&own.customer).or_default().push(record),
                None => {
                    _ = warnings
                        .insert(format!("account '{}' is in no hierarchy, so its usage is not rated", record.account))
                }
            }
        }

        let (cycle, mut ours) = (self.cycle, OurBills::default());
        for hierarchy in &self.hierarchies {
            let (customer, mut records) = (&hierarchy.root, usage.remove(&hierarchy.root).unwrap_or_default());
            let period = hierarchy.cycles.calendar().unwrap_or_default().instants(cycle);
            for record in records.iter_mut().filter(|_| is_of_cycle) {
                record.start = record.start.clamp(period.from, Timestamp(period.until.0 - 1));
            }
            let billed: Vec<BillBody> = billed.iter().filter(|own| own.root == *customer).cloned().collect();
            let (catalogue, contract) =
                (self.catalogues[self.catalogue_of(hierarchy)?], self.contracts.get(customer).copied());
            let rated = simulate(&Simulation {
                catalogue,
                contract,
                hierarchy,
                records: &records,
                cycle,
                billed: &billed,
                interim: false,
            });
            let rated = rated.map_err(|error| {
                Error::invalid(format!("customer '{customer}': {error}; check its documents with 'simulate'"))
            })?;
            warnings.extend(rated.rows.refused.iter().map(|(at, refusal)| {
                format!("usage of account '{}' is not rated: {}", records[*at].account, refusal.detail)
            }));
            for body in billed.into_iter().filter(|own| own.cycle == cycle).chain(rated.bodies) {
                ours.add_body(body, directory)?;
            }
        }
        Ok((ours, Vec::from_iter(warnings)))
    }
}
