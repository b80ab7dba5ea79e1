//! Converts a customer's row to and from its stored form: a head of fixed size, and a protobuf body with the rest. The
//! body is empty for an imported customer without balances.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_rating::invoicing::cycle::{CarryForward, Chain, Cycles};
use reckoner_rating::invoicing::history::CLOSING_RECORD;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::changes::past_grants::PastGrants;

use super::root_row::{NO_DOCUMENT, RootRow};
use super::shared_hierarchy::{named, share};
use super::template::Template;
use crate::machine::customers::contract_version::ContractVersion;
use crate::machine::encoding::snapshot_cycles::{bills_to_wire, chain_to_wire, cycles_from_wire};
use crate::machine::encoding::snapshot_root::{
    address_from_wire, address_to_wire, contract_from_parts, contract_to_wire, jobs_from_wire,
};
use crate::machine::encoding::wire_carried::{self, carried_from_wire, carried_to_wire};
use crate::machine::encoding::wire_values::{balance_to_wire, some_hash, text};
use crate::machine::encoding::{wire, wire_state};

/// A customer's row without its name.
#[derive(Clone, Debug)]
pub(super) struct StoredRow {
    /// Shared by single accounts, so its names may be placeholders.
    pub hierarchy: Arc<Hierarchy>,
    /// Gives the first contract version.
    pub template: Option<Arc<Template>>,
    /// `None` if it is empty.
    pub body: Option<Arc<[u8]>>,
    /// The chain of the bills whose payer is the customer's root account.
    pub bills: u32,
    pub last_bill: Hash,
    pub series: u32,
    pub newest: u32,
    pub catalogue: u16,
    pub first: CycleId,
    pub oldest_in_memory: CycleId,
    pub open: CycleId,
    pub plain_until: CycleId,
    pub residence: Residence,
    pub start_day: u8,
    pub is_imported: bool,
    pub has_carried: bool,
}

#[derive(Clone, PartialEq, Message)]
struct Body {
    #[prost(bytes = "vec", tag = "1")]
    document: Vec<u8>,
    #[prost(bytes = "vec", repeated, tag = "2")]
    jobs: Vec<Vec<u8>>,
    /// The versions after the template's. Holdings on the base of the previous version have no `document`.
    #[prost(message, repeated, tag = "3")]
    versions: Vec<wire_state::Contract>,
    /// Without the fields of the head, and without `carried`.
    #[prost(message, optional, boxed, tag = "4")]
    cycles: Option<Box<wire_state::Cycles>>,
    /// Without `until`, and without `latest` if that is [`CLOSING_RECORD`].
    #[prost(message, optional, tag = "5")]
    carried: Option<wire_carried::CarryForward>,
    /// False if the balances are those that were carried forward.
    #[prost(bool, tag = "6")]
    has_balances: bool,
    #[prost(uint64, optional, tag = "7")]
    halted: Option<u64>,
    #[prost(string, tag = "8")]
    location: String,
    #[prost(message, repeated, tag = "9")]
    earlier_addresses: Vec<wire::EarlierAddress>,
    #[prost(bytes = "vec", tag = "10")]
    past_grants: Vec<u8>,
}

impl StoredRow {
    /// `previous` is the hierarchy that the customer's record had.
    pub fn encode(row: &RootRow, previous: Option<Arc<Hierarchy>>) -> StoredRow {
        let (cycles, template) = (&*row.cycles, row.contracts.first().and_then(ContractVersion::template).cloned());
        let chain = cycles.chains.get(&row.hierarchy.root).filter(|chain| chain.count > 0);
        let chain = chain.and_then(|chain| Some((u32::try_from(chain.count).ok()?, chain.last)));
        let has_balances = !cycles.balances.iter().eq(carried_balances(cycles.carried.as_deref()));
        let body = Body {
            document: if row.document == NO_DOCUMENT { Vec::new() } else { row.document.to_vec() },
            jobs: row.jobs.iter().map(|job| job.to_vec()).collect(),
            versions: versions_to_wire(&row.contracts, usize::from(template.is_some())),
            cycles: remaining_cycles(cycles, chain.map(|_| &row.hierarchy.root), has_balances),
            carried: cycles.carried.as_deref().and_then(remaining_carried),
            has_balances,
            halted: row.halted,
            location: row.location.code().to_owned(),
            earlier_addresses: row.earlier_addresses.iter().map(address_to_wire).collect(),
            past_grants: row.past_grants.as_bytes().to_vec(),
        };
        let (bills, last_bill) = chain.unwrap_or_default();
        StoredRow {
            hierarchy: share(&row.hierarchy, previous),
            template,
            body: Some(body.encode_to_vec()).filter(|bytes| !bytes.is_empty()).map(Arc::from),
            bills,
            last_bill,
            series: row.series,
            newest: row.newest,
            catalogue: row.catalogue,
            first: cycles.first,
            oldest_in_memory: cycles.oldest_in_memory(),
            open: cycles.open,
            plain_until: row.plain_until,
            residence: row.residence,
            start_day: row.start_day,
            is_imported: row.is_imported,
            has_carried: cycles.carried.is_some(),
        }
    }

    pub fn decode(&self, name: &AccountId) -> Result<RootRow, String> {
        let mut body = Body::decode(self.body.as_deref().unwrap_or_default()).map_err(text)?;
        let hierarchy = named(&self.hierarchy, name);
        let mut contracts = Vec::with_capacity(body.versions.len() + 1);
        contracts.extend(self.template.as_ref().map(|template| template.version(name, self.first, self.start_day)));
        for version in &body.versions {
            let previous = contracts.last().filter(|_| version.document.is_empty());
            contracts.push(contract_from_parts(version, previous.and_then(ContractVersion::base))?);
        }
        Ok(RootRow {
            cycles: Arc::new(self.decode_cycles(name, &mut body)?),
            hierarchy,
            document: some_hash(&body.document)?.unwrap_or(NO_DOCUMENT),
            catalogue: self.catalogue,
            contracts: Arc::new(contracts),
            jobs: jobs_from_wire(&body.jobs)?,
            series: self.series,
            newest: self.newest,
            halted: body.halted,
            plain_until: self.plain_until,
            is_imported: self.is_imported,
            start_day: self.start_day,
            residence: self.residence,
            location: Location::from_code(&body.location),
            earlier_addresses: body.earlier_addresses.iter().map(address_from_wire).collect::<Result<_, _>>()?,
            past_grants: PastGrants::from_bytes(&body.past_grants)?,
        })
    }

    /// The cycles alone, which is cheaper than the whole row.
    pub fn cycles(&self, name: &AccountId) -> Result<Cycles, String> {
        self.decode_cycles(name, &mut Body::decode(self.body.as_deref().unwrap_or_default()).map_err(text)?)
    }

    /// The cycles as far as the head has them.
    pub fn schedule(&self) -> Cycles {
        let (calendar, ends_on) = (self.hierarchy.calendar.clone(), self.hierarchy.ends_on);
        Cycles { calendar, ends_on, open: self.open, ..Cycles::new(self.first) }
    }

    fn decode_cycles(&self, name: &AccountId, body: &mut Body) -> Result<Cycles, String> {
        let mut cycles = self.schedule();
        if let Some(mut rest) = body.cycles.take() {
            (rest.first, rest.open) = (self.first.ordinal(), self.open.ordinal());
            cycles = Cycles { calendar: cycles.calendar, ends_on: cycles.ends_on, ..cycles_from_wire(&rest)? };
        }
        if self.has_carried {
            let mut carried = body.carried.take().unwrap_or_default();
            carried.until = self.oldest_in_memory.ordinal();
            if carried.latest.is_empty() {
                carried.latest = CLOSING_RECORD.to_vec();
            }
            cycles.carried = Some(Arc::new(carried_from_wire(&carried)?));
        }
        if !body.has_balances {
            let balances = carried_balances(cycles.carried.as_deref()).map(|(key, amount)| (key.clone(), *amount));
            cycles.balances = BTreeMap::from_iter(balances);
        }
        if self.bills > 0 {
            cycles.chains.insert(name.clone(), Chain { count: self.bills.into(), last: self.last_bill });
        }
        Ok(cycles)
    }
}

fn carried_balances(carried: Option<&CarryForward>) -> impl Iterator<Item = (&BalanceKey, &Money)> {
    carried.into_iter().flat_map(|carried| &carried.balances).filter(|(_, amount)| !amount.is_zero())
}

/// The head has the chain of the payer `in_head`.
fn remaining_cycles(
    cycles: &Cycles,
    in_head: Option<&AccountId>,
    has_balances: bool,
) -> Option<Box<wire_state::Cycles>> {
    let mut rest = bills_to_wire(cycles);
    rest.chains = cycles.chains.iter().filter(|(payer, _)| Some(*payer) != in_head).map(chain_to_wire).collect();
    rest.balances.extend(cycles.balances.iter().filter(|_| has_balances).map(balance_to_wire));
    rest.schedule.take_if(|schedule| *schedule == Default::default());
    (rest != Default::default()).then(|| Box::new(rest))
}

fn remaining_carried(carried: &CarryForward) -> Option<wire_carried::CarryForward> {
    let mut rest = wire_carried::CarryForward { until: 0, ..carried_to_wire(carried) };
    if carried.latest == CLOSING_RECORD {
        rest.latest.clear();
    }
    Some(rest).filter(|rest| *rest != Default::default())
}

fn versions_to_wire(versions: &[ContractVersion], skipped: usize) -> Vec<wire_state::Contract> {
    let to_wire = |(position, version): (usize, &ContractVersion)| {
        let mut wire = contract_to_wire(version);
        let previous = position.checked_sub(1).filter(|_| !wire.holdings.is_empty());
        if previous.and_then(|previous| versions[previous].base()).is_some_and(|base| Some(base) == version.base()) {
            wire.document = Vec::new();
        }
        wire
    };
    versions.iter().enumerate().skip(skipped).map(to_wire).collect()
}
