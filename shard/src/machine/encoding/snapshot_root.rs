//! Converts a customer's hierarchy, contracts and addresses to and from their snapshot messages.

use std::collections::VecDeque;
use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace, Interim};
use reckoner_core::account::parts::{AccountParts, Parts, TermParts};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::calendar::{Calendar, ZoneOffsetDocument};
use reckoner_core::base::id::{CatalogueName, Currency, GroupName};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_terms::holdings::base::BaseContract;

use super::wire_values::{
    account, cycle, hash, money_from_wire, money_to_wire, period_from_wire, period_to_wire, text,
};
use super::{wire, wire_state};
use crate::machine::customers::contract_version::{AutomaticBills, Content, ContractVersion, SplitContent};
use crate::machine::record::root_row::EarlierAddress;

pub(in crate::machine) fn address_to_wire(
    EarlierAddress { until, residence, location }: &EarlierAddress,
) -> wire::EarlierAddress {
    wire::EarlierAddress { until: until.ordinal(), residence: residence.code(), location: location.code().to_owned() }
}

pub(in crate::machine) fn address_from_wire(address: &wire::EarlierAddress) -> Result<EarlierAddress, &'static str> {
    Ok(EarlierAddress {
        until: CycleId::from_ordinal(address.until).ok_or("an earlier address has an invalid cycle")?,
        residence: Residence::from_code(address.residence)?,
        location: Location::from_code(&address.location),
    })
}

pub(in crate::machine) fn contract_to_wire(contract: &ContractVersion) -> wire_state::Contract {
    let overrides = contract.split_content().and_then(|split| split.overrides.clone());
    wire_state::Contract {
        version: contract.version,
        hash: contract.hash.to_vec(),
        effective: contract.effective.ordinal(),
        until: contract.until.map(|until| until.ordinal()),
        document: contract.base_json().to_vec(),
        holdings: contract.split_content().map(|split| split.holdings.to_vec()).unwrap_or_default(),
        has_overrides: overrides.is_some(),
        overrides: overrides.unwrap_or_default(),
        stages: contract.stages,
        is_amendment: contract.is_amendment,
        amends_until: contract.amends_until.map(|until| until.ordinal()),
        automatic: contract.automatic.to_wire(),
    }
}

pub(in crate::machine) fn contract_from_wire(contract: &wire_state::Contract) -> Result<ContractVersion, String> {
    let version = contract_from_parts(contract, None)?;
    version.check_holdings().map(|()| version)
}

/// The same without a check of the holdings. A `base` takes the place of the stored one.
pub(in crate::machine) fn contract_from_parts(
    contract: &wire_state::Contract,
    base: Option<Arc<BaseContract>>,
) -> Result<ContractVersion, String> {
    let content = if contract.holdings.is_empty() {
        Content::Whole(contract.document.as_slice().into())
    } else {
        let base = base.map_or_else(|| BaseContract::read(&contract.document), Ok).map_err(text)?;
        let overrides = contract.has_overrides.then(|| contract.overrides.clone());
        Content::Split(Arc::new(SplitContent::encoded(base, &contract.holdings, overrides)))
    };
    Ok(ContractVersion {
        version: contract.version,
        hash: hash(&contract.hash)?,
        effective: cycle(contract.effective)?,
        until: contract.until.map(cycle).transpose()?,
        content,
        stages: contract.stages,
        is_amendment: contract.is_amendment,
        amends_until: contract.amends_until.map(cycle).transpose()?,
        automatic: AutomaticBills::from_wire(contract.automatic),
    })
}

pub(in crate::machine) fn jobs_from_wire(jobs: &[Vec<u8>]) -> Result<Arc<VecDeque<[u8; 16]>>, String> {
    let jobs = jobs.iter().map(|job| job.as_slice().try_into().map_err(|_| "a job key is not 16 bytes long"));
    Ok(Arc::new(jobs.collect::<Result<_, _>>()?))
}

pub(in crate::machine) fn hierarchy_to_wire(parts: Parts) -> wire_state::Hierarchy {
    let terms = |terms: &[TermParts]| {
        let term = |term: &TermParts| {
            [term.since.ordinal(), term.payer.into(), term.group.map_or(0, |group| u32::from(group) + 1)]
        };
        terms.iter().flat_map(term).collect()
    };
    wire_state::Hierarchy {
        root: parts.root.to_string(),
        catalogue: parts.catalogue.to_string(),
        currency: parts.currency.map_or(String::new(), |currency| currency.to_string()),
        first: parts.first.ordinal(),
        manual: parts.close == Close::Manual,
        grace_hours: parts.grace.hours,
        calendar: calendar_to_wire(&parts.calendar),
        ends_on: parts.ends_on.map(|day| day.0),
        wave: parts.wave.as_ref().map(ToString::to_string),
        live_from: parts.live_from.map(|cycle| cycle.ordinal()),
        payers: parts.payers.iter().map(ToString::to_string).collect(),
        groups: parts.groups.iter().map(ToString::to_string).collect(),
        interim_days: parts.interim.days.iter().map(|day| u32::from(*day)).collect(),
        interim_spend: parts.interim.spend.map_or(Vec::new(), money_to_wire),
        accounts: parts
            .accounts
            .iter()
            .map(|account| wire_state::Account {
                id: account.id.to_string(),
                bounded: account.periods.is_some(),
                periods: account.periods.iter().flatten().map(period_to_wire).collect(),
                terms: terms(&account.terms),
                is_added_by_call: account.is_added_by_call,
            })
            .collect(),
    }
}

impl wire_state::Hierarchy {
    /// For tools that read an image outside a node.
    pub fn to_tree(&self) -> Result<Hierarchy, String> {
        hierarchy_from_wire(self)
    }
}

pub(in crate::machine) fn hierarchy_from_wire(hierarchy: &wire_state::Hierarchy) -> Result<Hierarchy, String> {
    let term = |term: &[u32]| {
        let group = term[2].checked_sub(1).map(u16::try_from).transpose().map_err(text)?;
        Ok::<_, String>(TermParts { since: cycle(term[0])?, payer: u16::try_from(term[1]).map_err(text)?, group })
    };
    let member = |member: &wire_state::Account| {
        Ok::<_, String>(AccountParts {
            id: account(&member.id)?,
            periods: member.bounded.then(|| member.periods.iter().map(period_from_wire).collect()),
            terms: member.terms.chunks_exact(3).map(term).collect::<Result<_, _>>()?,
            is_added_by_call: member.is_added_by_call,
        })
    };
    let currency = Some(hierarchy.currency.as_str()).filter(|code| !code.is_empty());
    let groups = hierarchy.groups.iter().map(|group| GroupName::new(group).map_err(text));
    let parts = Parts {
        root: account(&hierarchy.root)?,
        catalogue: CatalogueName::new(&hierarchy.catalogue).map_err(text)?,
        currency: currency.map(Currency::new).transpose().map_err(text)?,
        first: cycle(hierarchy.first)?,
        close: if hierarchy.manual { Close::Manual } else { Close::Automatic },
        grace: Grace { hours: hierarchy.grace_hours },
        calendar: calendar_from_wire(&hierarchy.calendar)?,
        ends_on: hierarchy.ends_on.map(Timestamp),
        wave: hierarchy.wave.as_deref().map(str::parse).transpose().map_err(text)?,
        live_from: hierarchy.live_from.map(cycle).transpose()?,
        interim: Interim {
            days: hierarchy
                .interim_days
                .iter()
                .map(|day| u8::try_from(*day).map_err(text))
                .collect::<Result<_, _>>()?,
            spend: Some(&hierarchy.interim_spend)
                .filter(|bytes| !bytes.is_empty())
                .map(|bytes| money_from_wire(bytes))
                .transpose()?,
        },
        payers: hierarchy.payers.iter().map(|payer| account(payer)).collect::<Result<_, _>>()?,
        groups: groups.collect::<Result<_, _>>()?,
        accounts: hierarchy.accounts.iter().map(member).collect::<Result<_, _>>()?,
    };
    Hierarchy::from_parts(parts)
        .ok_or_else(|| "a hierarchy's accounts do not match its payers and billing groups".to_owned())
}

fn calendar_to_wire(calendar: &Calendar) -> Vec<u8> {
    let json = || serde_json::to_vec(&(calendar.day(), calendar.zone(), calendar.listed())).expect("these serialize");
    if calendar.is_default() { Vec::new() } else { json() }
}

fn calendar_from_wire(json: &[u8]) -> Result<Calendar, String> {
    if json.is_empty() {
        return Ok(Calendar::default());
    }
    let (day, zone, listed): (u8, Option<String>, Vec<ZoneOffsetDocument>) =
        serde_json::from_slice(json).map_err(text)?;
    Calendar::new(Some(day), zone.as_deref(), &listed)
}
