//! Omits the hashes of a packed customer that can be computed from its other fields. They do not compress, and would be
//! a quarter of its size. A hash is omitted only if it equals the computed one, so nothing is ever lost.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_rating::invoicing::envelope::Envelope;

use crate::machine::encoding::{wire, wire_state};

/// Gets a hash field and its computed value, and returns the field's true value.
type Visitor = fn(&mut Vec<u8>, Hash) -> Hash;

pub(in crate::machine) fn omit(root: &mut wire_state::Root) {
    visit(root, |field, computed| {
        let stored = value_of(field);
        if stored == computed {
            field.clear();
        }
        stored
    });
}

pub(in crate::machine) fn restore(root: &mut wire_state::Root) {
    visit(root, |field, computed| {
        if field.is_empty() {
            field.extend_from_slice(&computed);
        }
        value_of(field)
    });
}

/// A field of the wrong length stays as it is, and is rejected when the row is read.
fn value_of(field: &[u8]) -> Hash {
    field.try_into().unwrap_or_default()
}

fn visit(root: &mut wire_state::Root, visitor: Visitor) {
    let hash_of = |contract: &mut wire_state::Contract| {
        let computed = blake3::hash(&contract.document).into();
        (contract.version, visitor(&mut contract.hash, computed))
    };
    let contracts: BTreeMap<u32, Hash> = root.contracts.iter_mut().map(hash_of).collect();
    let Some(cycles) = &mut root.cycles else { return };

    let closes = cycles.cut.iter_mut().map(|cut| (&mut cut.inputs, &mut cut.bills));
    let runs = cycles.off_cycle.iter_mut().map(|run| (&mut run.inputs, &mut run.bills));
    let mut bills: Vec<&mut wire::Bill> = Vec::new();
    for (inputs, issued) in closes.chain(runs) {
        if let Some(inputs) = inputs
            && let Some(hash) = contracts.get(&inputs.contract_version)
        {
            visitor(&mut inputs.contract_hash, *hash);
        }
        bills.extend(issued);
    }

    // Each bill names the hash of its payer's previous bill, and the payer's chain names the newest.
    bills.sort_by_key(|bill| bill.number);
    let mut newest: BTreeMap<&str, Hash> = BTreeMap::new();
    for wire::Bill { payer, currency, body_hash, number, issued_at, previous, hash, .. } in bills {
        let last = newest.entry(payer).or_default();
        let previous = &visitor(previous, *last);
        let envelope = Envelope { payer, currency, body_hash, number: *number, issued_at: *issued_at, previous };
        *last = visitor(hash, envelope.hash());
    }
    for chain in &mut cycles.chains {
        visitor(&mut chain.hash, newest.get(chain.payer.as_str()).copied().unwrap_or_default());
    }
}
