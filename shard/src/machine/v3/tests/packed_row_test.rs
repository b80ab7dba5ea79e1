//! The compressed rows of machine version 3.

use prost::Message as _;
use reckoner_core::base::hash::hex;

use crate::machine::encoding::wire_state;
use crate::machine::record::customer_test::after_a_month;
use crate::machine::state::RootRow;
use crate::machine::tests::support::test_shard::account;
use crate::machine::v3::derived_hashes;
use crate::machine::v3::packed_row::{compress, row_to_wire};

fn row_after_a_month() -> RootRow {
    after_a_month(3).shard.state.view().root(&account("acme")).unwrap().row().into_owned()
}

#[test]
fn only_hashes_that_can_be_computed_are_omitted() {
    let sound = row_to_wire(&row_after_a_month());
    let omitted_bytes = |original: &wire_state::Root| {
        let mut root = original.clone();
        derived_hashes::omit(&mut root);
        let bytes = original.encoded_len() - root.encoded_len();
        derived_hashes::restore(&mut root);
        assert_eq!(root, *original);
        bytes
    };

    // Each contract has one hash and each bill two. The chain has one, and so has each run of bills.
    let cycles = sound.cycles.as_ref().unwrap();
    let runs = cycles.cut.iter().map(|cut| cut.bills.len()).chain(cycles.off_cycle.iter().map(|run| run.bills.len()));
    let hashes = sound.contracts.len() + 1 + runs.map(|bills| 1 + 2 * bills).sum::<usize>();
    assert!(omitted_bytes(&sound) >= hashes * 34);

    let damages: [fn(&mut wire_state::Root); 4] = [
        |root| root.contracts[0].hash[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().cut[0].bills[0].previous[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().off_cycle[0].bills[0].hash[0] ^= 1,
        |root| root.cycles.as_mut().unwrap().chains[0].hash.truncate(5),
    ];
    for damage in damages {
        let mut root = sound.clone();
        damage(&mut root);
        assert!(omitted_bytes(&root) < omitted_bytes(&sound));
    }
}

/// Replicas compare these bytes, so they never change for a released machine version.
#[test]
fn the_packed_bytes_are_pinned() {
    let bytes = compress(&row_after_a_month());
    assert_eq!((bytes.len(), &hex(blake3::hash(&bytes).as_bytes())[..16]), (716, "c7cafafb1e5cf052"));
}
