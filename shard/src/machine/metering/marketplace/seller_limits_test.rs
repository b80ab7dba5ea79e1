//! Tests that usage can neither pay a seller nor crowd out the operator.

use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use reckoner_core::usage::series::{SERIES_PER_ACCOUNT_MAX, SeriesKey};
use serde_json::json;

use super::seller_limits::Catalogues;
use crate::machine::command::Command;
use crate::machine::state::State;
use crate::machine::tests::support::test_shard::*;

const IN_ORDER: HeadMode = HeadMode::Sequenced { epoch: 1, previous: None };

/// The operator has service `s`, and two sellers have `db` and `cdn`.
fn market(machine: u32) -> TestShard {
    let mut catalogue = document("2024-01", "0.01", &[]);
    let meters = catalogue["meters"].as_array_mut().unwrap();
    meters.extend(["db", "cdn"].map(|id| json!({"id": id, "service": id, "usage_type": "bytes", "scale": 0})));
    let earnings = |id| json!({"id": id, "service": "marketplace", "usage_type": id, "scale": 0, "signed": true});
    meters.extend(["proceeds", "commission", "listings"].map(earnings));
    catalogue["services"] = json!([{"id": "db", "seller": "dbco"}, {"id": "cdn", "seller": "cdnco"}]);
    catalogue["terms"] = json!([{"name": "standard"}]);
    let mut shard = TestShard::under(machine, 1 << 20);
    shard.activate(Catalogue::compile(&serde_json::from_value(catalogue).unwrap()).unwrap(), 2).unwrap();
    shard.put("acme", "").unwrap();
    shard
}

fn record(number: u64, service: &str, usage_type: &str, operation: &str) -> Row {
    let key = SeriesKey::new(account("acme"), service, usage_type, operation, "", Vec::new());
    Row { key, ..rows("acme", number, &[1]).remove(0) }
}

#[test]
fn records_cannot_write_earnings_even_into_an_existing_counter() {
    let mut shard = market(2);
    let records = |first| {
        Vec::from_iter(
            (first..)
                .zip(["proceeds", "commission", "listings"])
                .map(|(number, kind)| record(number, "marketplace", kind, "")),
        )
    };
    assert_eq!(shard.send("acme", "p", IN_ORDER, &records(1)), "3 accepted");
    shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
    for (producer, mode) in [("p", IN_ORDER), ("ids", HeadMode::ById)] {
        assert_eq!(
            shard.send("acme", producer, mode, &records(4)).replace("1 UNKNOWN_METER, ", "no "),
            "no no 1 accepted"
        );
    }
    assert_eq!(shard.value("acme", "2024-09", &records(1)[0].key).0, 1);
}

#[test]
fn a_seller_fills_only_its_own_limit_of_series() {
    let (mut shard, max) = (market(2), u64::from(SERIES_PER_ACCOUNT_MAX));
    let flood = Vec::from_iter((1..=max).map(|number| record(number, "db", "bytes", &number.to_string())));
    for batch in flood.chunks(10_000) {
        assert_eq!(shard.send("acme", "p", IN_ORDER, batch), "10000 accepted");
    }
    let new_series = |shard: &mut TestShard, first: u64| {
        let records = (first..)
            .zip(["db", "cdn", "s"])
            .map(|(number, service)| record(max + number, service, "bytes", &format!("x{first}")));
        shard.send("acme", "p", IN_ORDER, &Vec::from_iter(records))
    };
    assert_eq!(new_series(&mut shard, 1), "3 SERIES_LIMIT");
    shard.ok(Command::UpgradeStateMachine { version: MACHINE_VERSION });
    assert_eq!(new_series(&mut shard, 4), "1 SERIES_LIMIT, 2 accepted");

    let mut parts = Vec::new();
    shard.state.view().write(&mut |section, bytes| parts.push((section, bytes.to_vec())));
    shard.state = State::restore(parts).unwrap();
    assert_eq!(new_series(&mut shard, 7), "1 SERIES_LIMIT, 2 accepted", "a snapshot gives the same limits");

    // The limits of a slot are too large to fill here.
    let (state, view) = (&shard.state, shard.state.slots.iter().flatten().next().unwrap());
    let catalogues = Catalogues { versions: &state.catalogues, compiled: &state.compiled, machine: MACHINE_VERSION };
    let has_room = |id: &str, needed| {
        let meter = view.data.meters.iter().position(|meter| meter.id.as_str() == id).unwrap();
        catalogues.check_share(&view.data, meter as u16, "series", (needed, 100)).is_ok()
    };
    assert_eq!([has_room("db", 50), has_room("db", 51), has_room("bytes", 100)], [true, false, true]);
}
