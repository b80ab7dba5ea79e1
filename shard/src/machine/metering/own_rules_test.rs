//! Numbered records of a known series take a short path. It must step aside for a customer with a calendar of its own,
//! and for a meter that looks at each record.

use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::segment_writer::HeadMode;
use serde_json::json;

use crate::machine::command::Command;
use crate::machine::tests::support::test_shard::*;

#[test]
fn records_count_in_the_cycles_of_their_customer() {
    let mut shard = TestShard::new();
    let cycles = json!({"first": "2024-09", "close": "manual", "zone": "+09:00"});
    let document = json!({"kind": "Hierarchy", "customer": "acme", "catalogue": "c", "cycles": cycles});
    shard.ok(Command::PutHierarchy { document: document.to_string().into(), job: String::new() });

    let mut all = rows("acme", 1, &[1, 2, 4, 8, 16]);
    all[3..].iter_mut().for_each(|row| row.start = time("2024-09-30T15:00:00Z"));
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: None }, &all), "5 accepted");
    assert_eq!(["2024-09", "2024-10"].map(|cycle| shard.value("acme", cycle, &all[0].key).0), [7, 24]);
}

#[test]
fn each_record_is_rounded_up_by_itself() {
    let (mut shard, mut document) = (TestShard::new(), document("2024-09", "0.01", &["seconds"]));
    document["meters"][5]["each_record"] = json!({"step": "6"});
    shard.put("acme", "").unwrap();
    shard.activate(Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap(), 2).unwrap();

    let mut all = rows("acme", 1, &[61, 61, 61, 1]);
    all.iter_mut().for_each(|row| row.key = key("acme", "seconds"));
    assert_eq!(shard.send("acme", "p", HeadMode::Sequenced { epoch: 1, previous: None }, &all), "4 accepted");
    assert_eq!(shard.value("acme", "2024-09", &all[0].key).0, 3 * 66 + 6);
}
