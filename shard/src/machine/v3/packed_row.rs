//! A customer's row in a snapshot. Machine version 3 compresses the row of an idle customer.

use std::sync::Arc;

use lz4_flex::block::{compress_prepend_size_with_dict, decompress_with_dict, uncompressed_size};
use prost::Message;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::parties::location::Location;
use reckoner_core::parties::residence::Residence;
use reckoner_core::usage::series::NONE;
use reckoner_rating::invoicing::cycle::Cycles;
use reckoner_terms::changes::past_grants::PastGrants;

use super::derived_hashes;
use super::plain_extras::OwnDocuments;
use crate::machine::encoding::snapshot_cycles::{cycles_from_wire, cycles_to_wire};
use crate::machine::encoding::snapshot_root::{
    address_from_wire, address_to_wire, contract_from_wire, contract_to_wire, hierarchy_from_wire, hierarchy_to_wire,
    jobs_from_wire,
};
use crate::machine::encoding::wire_state;
use crate::machine::encoding::wire_values::{cycle, hash, text};
use crate::machine::record::root_row::RootRow;

/// A larger customer is not compressed.
const ACCOUNTS_MAX: usize = 100;
const BYTES_MAX: usize = 256 << 10;

/// LZ4 cannot compress more than this.
const RATIO_MAX: usize = 255;

/// Text that most customers have. It is part of the snapshot format.
const DICTIONARY: &[u8] = include_bytes!("packed_row.dictionary");

pub(super) fn can_be_packed(row: &RootRow) -> bool {
    let cycles = &row.cycles;
    (1..=ACCOUNTS_MAX).contains(&row.hierarchy.accounts().len())
        && row.estimated_bytes() <= BYTES_MAX
        && row.halted.is_none()
        && cycles.unbillable.is_empty()
        && cycles.closing().is_none()
        && cycles.run.is_none()
        && !row.owes_shortfall()
}

/// Replaces `packed` with the fields that it holds.
pub(super) fn unpack(root: &mut wire_state::Root) -> Result<(), String> {
    let packed = std::mem::take(&mut root.packed);
    if !packed.is_empty() {
        root.merge(&decompress(&packed)?[..]).map_err(text)?;
        derived_hashes::restore(root);
    }
    Ok(())
}

pub(super) fn compress(row: &RootRow) -> Vec<u8> {
    let mut fields = row_to_wire(row);
    derived_hashes::omit(&mut fields);
    compress_prepend_size_with_dict(&fields.encode_to_vec(), DICTIONARY)
}

fn decompress(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let (size, block) = uncompressed_size(bytes).map_err(text)?;
    decompress_with_dict(block, size.min(block.len() * RATIO_MAX), DICTIONARY).map_err(text)
}

/// All fields but the hierarchy.
pub(super) fn row_to_wire(row: &RootRow) -> wire_state::Root {
    wire_state::Root {
        document: row.document.to_vec(),
        catalogue: row.catalogue.into(),
        contracts: row.contracts.iter().map(contract_to_wire).collect(),
        cycles: Some(cycles_to_wire(&row.cycles)),
        jobs: row.jobs.iter().map(|job| job.to_vec()).collect(),
        halted: row.halted,
        plain_cycles: row.plain_until.ordinal() - row.hierarchy.first.ordinal(),
        is_imported: row.is_imported,
        past_grants: row.past_grants.as_bytes().to_vec(),
        residence: row.residence.code(),
        location: row.location.code().to_owned(),
        earlier_addresses: row.earlier_addresses.iter().map(address_to_wire).collect(),
        ..wire_state::Root::default()
    }
}

pub(super) fn row_from_wire(root: &wire_state::Root, hierarchy: Arc<Hierarchy>) -> Result<RootRow, String> {
    let OwnDocuments { document, jobs, contracts, past_grants, .. } = documents_from_wire(root)?;
    let cycles = cycles_from_wire(root.cycles.as_ref().ok_or("a customer's billing cycles are missing")?)?;
    let cycles = Arc::new(Cycles { calendar: hierarchy.calendar.clone(), ends_on: hierarchy.ends_on, ..cycles });
    Ok(RootRow {
        plain_until: cycle(hierarchy.first.ordinal().saturating_add(root.plain_cycles))?,
        hierarchy,
        document,
        catalogue: root.catalogue as u16,
        contracts: Arc::new(contracts),
        cycles,
        jobs,
        is_imported: root.is_imported,
        past_grants,
        start_day: 1,
        residence: Residence::from_code(root.residence)?,
        location: Location::from_code(&root.location),
        earlier_addresses: root.earlier_addresses.iter().map(address_from_wire).collect::<Result<_, _>>()?,
        series: 0,
        newest: NONE,
        halted: root.halted,
    })
}

/// The documents of a plain customer have the form of a root without cycles.
pub(super) fn documents_to_wire(documents: &OwnDocuments) -> wire_state::Root {
    wire_state::Root {
        hierarchy: documents.hierarchy.as_ref().map(|hierarchy| hierarchy_to_wire(hierarchy.parts())),
        document: documents.document.to_vec(),
        contracts: documents.contracts.iter().map(contract_to_wire).collect(),
        jobs: documents.jobs.iter().map(|job| job.to_vec()).collect(),
        past_grants: documents.past_grants.as_bytes().to_vec(),
        ..wire_state::Root::default()
    }
}

pub(super) fn documents_from_wire(root: &wire_state::Root) -> Result<OwnDocuments, String> {
    Ok(OwnDocuments {
        hierarchy: root.hierarchy.as_ref().map(hierarchy_from_wire).transpose()?.map(Arc::new),
        document: hash(&root.document)?,
        jobs: jobs_from_wire(&root.jobs)?,
        contracts: root.contracts.iter().map(contract_from_wire).collect::<Result<_, _>>()?,
        past_grants: PastGrants::from_bytes(&root.past_grants)?,
    })
}
