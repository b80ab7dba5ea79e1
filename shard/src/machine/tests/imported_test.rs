//! Everyday events in the life of an imported customer. Amounts are by hand arithmetic.

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::Command;

/// Customer `c0`, from 1 September 2024 on.
fn imported(clauses: &str, rest: &str) -> TestNode {
    let mut node = TestNode::new();
    node.shard.ok(Command::Enrol(enrolment(&[("c0", 1)], Some(&standard(clauses, rest)))));
    node
}

#[test]
fn a_credit_another_currency_and_a_plan_store_nothing_but_rows() {
    // 110 bytes cost (110 - 10) x 0.02 = 2. The plan costs 100 and (110 - 60) x 0.1 = 5, plus a fifth in tax.
    for (clauses, rest, meter, expected) in [
        (CREDIT, "", "bytes", ["0", "1", "2"]),
        (EUROS, "", "bytes", ["1.8", "1.8", "1.8"]),
        (TAX, PLAN, "daily", ["126", "126", "126"]),
    ] {
        let (mut node, months) = (imported(clauses, rest), ["2024-09", "2024-10", "2024-11"]);
        for (number, month) in (0..).zip(months) {
            node.push(("c0", meter), cycle(month), 110, number * 2);
            node.close(month);
            node.restart();
            assert_eq!((node.plain(), node.contents.len()), (1, 0), "{clauses} in {month}");
        }
        assert_eq!(months.map(|month| node.payables("c0", month).concat()), expected, "{clauses}");
    }
}

#[test]
fn late_usage_is_corrected_with_the_next_close() {
    let mut node = imported(CREDIT, "");
    node.push(("c0", "bytes"), cycle("2024-09"), 60, 1);
    node.close("2024-09");
    assert_eq!(node.push(("c0", "bytes"), cycle("2024-09"), 50, 2), "1 late");
    node.push(("c0", "bytes"), cycle("2024-10"), 85, 3);
    node.restart();
    node.close("2024-10");

    // Of the credit of 3, September draws 1 and October 1.50. The late 50 bytes cost 1, of which 0.50 is left to pay.
    assert_eq!([node.payables("c0", "2024-09"), node.payables("c0", "2024-10")].concat(), ["0", "0.5", "0"]);
    assert_eq!(node.contents.len(), 2, "only the correction has a body and counters beside the pages");
    assert!(node.shard.state.view().cycles(&account("c0")).unwrap().late.is_empty());
}

#[test]
fn a_correction_counts_on_the_credit_that_the_correction_before_has_drawn() {
    let mut node = imported(CREDIT, "");
    node.close("2024-09");
    node.push(("c0", "bytes"), cycle("2024-09"), 100, 1);
    node.close("2024-10");
    node.push(("c0", "bytes"), cycle("2024-10"), 100, 2);

    // Each month costs 90 x 0.02 = 1.80, so the credit of 3 leaves 0.60 to pay.
    node.close("2024-11");
    assert_eq!([node.payables("c0", "2024-09"), node.payables("c0", "2024-10")].concat(), ["0", "0.6"]);
}

#[test]
fn a_forecast_carries_balances_through_the_cycles_that_are_still_open() {
    let mut node = imported(CREDIT, "");
    node.push(("c0", "bytes"), cycle("2024-09"), 100, 1);
    node.push(("c0", "bytes"), cycle("2024-10"), 100, 2);
    let forecast = node.forecast(cycle("2024-10")).remove(&account("c0")).unwrap();
    assert_eq!(forecast.iter().map(|body| body.payable.to_string()).collect::<Vec<_>>(), ["0", "0.6"]);
}

#[test]
fn a_change_reaches_the_following_closes() {
    type Change = fn(&mut TestNode);
    let refund: Change = |node| node.refund("c0", cycle("2024-09"), "4").unwrap();
    let contract: Change = |node| node.change_contract("c0", cycle("2024-10"), &standard(DISCOUNT, FEE)).unwrap();
    let linked: Change = |node| drop(node.shard.put("c0", r#","accounts":[{"id":"linked"}]"#).unwrap());
    for (change, september, later) in
        [(refund, &["30", "-4"][..], "30"), (contract, &["30"], "27"), (linked, &["30"], "30")]
    {
        let mut node = imported("", FEE);
        node.close("2024-09");
        change(&mut node);
        for month in ["2024-10", "2024-11"] {
            node.close(month);
            node.restart();
            assert_eq!(node.payables("c0", month).concat(), later);
        }
        assert_eq!(node.payables("c0", "2024-09"), september);
    }
}
