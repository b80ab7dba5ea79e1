//! Shared contracts and tax rates, for plain and individually stored customers. The fee is 30 a month.

use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::Rules;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::shared::check::check_catalogue;
use serde_json::{Value, json};

use super::support::test_node::*;
use super::support::test_shard::*;
use crate::machine::command::Command;

fn starter(effective: &str, clauses: &str) -> Value {
    let clauses: Value = serde_json::from_str(&format!("[{clauses}]")).unwrap();
    json!({"kind": "SharedContract", "name": "starter", "catalogue": "c", "effective": effective, "clauses": clauses})
}

fn tax_rates(effective: &str, home: &str) -> Value {
    json!({"kind": "TaxRates", "catalogue": "c", "effective": effective, "rates": [
        {"name": "RC", "countries": ["FR"], "has_tax_id": true, "percent": "0", "treatment": "reverse_charge"},
        {"name": "TVA", "countries": ["FR"], "percent": "20"},
        {"name": "VAT", "percent": home},
    ]})
}

impl TestNode {
    pub(super) fn share(&mut self, effective: &str, version: u64, shared: Value) -> Result<(), Reason> {
        let catalogue = prices_with(effective, "0.02", shared);
        assert_eq!(check_catalogue(&catalogue), []);
        self.shard.activate(catalogue, version).map(drop)
    }

    fn import(&mut self, name: &str, contract: Option<&str>) {
        self.shard.ok(Command::Enrol(enrolment(&[(name, 1)], contract)));
    }

    fn move_to(&mut self, name: &str, country: &str, has_tax_id: bool) {
        let live = self.shard.state.slot_mut(slot(), 1).unwrap();
        let number = live.data.root_number(&account(name)).unwrap();
        live.set_tax_address(number, (Residence::new(Some(country), has_tax_id), Default::default()), Rules::NEWEST);
    }

    pub(super) fn owed(&mut self, names: &[String], month: &str) -> Vec<String> {
        names.iter().map(|name| self.payables(name, month).join(" + ")).collect()
    }
}

#[test]
fn one_version_changes_the_tax_of_all_imported_customers() {
    let (mut node, names) = (TestNode::new(), neighbours(5));
    let (vat, rest) = (|percent| TAX.replace("20", percent), format!(r#","name":"starter"{FEE}"#));
    names[..4].iter().for_each(|name| node.import(name, Some(&standard(&vat("22"), &rest))));
    node.apply_documents(&names[4], 1, Some(&standard(&vat("22"), &rest)));

    // One customer gets a discount, one its own rate, and one no tax at all.
    for (name, clauses) in names[1..].iter().zip([format!("{},{DISCOUNT}", vat("22")), vat("5"), String::new()]) {
        node.change_contract(name, cycle("2024-09"), &standard(&clauses, &rest)).unwrap();
    }
    node.share("2024-09", 3, json!([starter("2024-10", &vat("24"))])).unwrap();
    node.close("2024-09");
    node.push((&names[0], "daily"), cycle("2024-09"), 100, 0);
    node.close("2024-10");
    node.restart();

    // 30 and late usage of 10 at 22%, 27 at 22%, 30 at 5%. A written contract of the same name does not follow.
    assert_eq!(node.owed(&names, "2024-09"), ["36.6 + 12.2", "32.94", "31.5", "30", "36.6"]);
    assert_eq!(node.owed(&names, "2024-10"), ["37.2", "33.48", "31.5", "30", "36.6"]);
}

#[test]
fn a_shared_contract_gives_rows_and_documents_the_same_bills() {
    let (names, contract) = (neighbours(2), standard("", &format!(r#","extends":"starter"{FEE}"#)));
    let (credit, expired) = (CREDIT.replace('3', "40"), DISCOUNT.replace('}', r#","until":"2024-08"}"#));
    let shared = json!([
        starter("2024-02", &format!("{credit},{expired}")),
        starter("2024-10", &format!("{credit},{DISCOUNT}")),
        starter("2024-11", &format!("{MINIMUM},{}", EUROS.replace("2024-01", "2024-11"))),
    ]);
    let [rows, documents] = [true, false].map(|is_row| {
        let mut node = TestNode::new();
        node.share("2024-02", 3, shared.clone()).unwrap();
        for name in &names {
            if is_row { node.import(name, Some(&contract)) } else { node.apply_documents(name, 1, Some(&contract)) }
        }
        // The credit of 40 pays 30, and then 10 before the discount: 20 less 10%. The minimum of 100 is 90 euros.
        [("2024-09", "0"), ("2024-10", "18"), ("2024-11", "90")].map(|(month, amount)| {
            node.close(month);
            assert_eq!(node.owed(&names, month), [amount; 2]);
            node.read_month(cycle(month))
        })
    });
    assert_eq!(rows, documents);
}

#[test]
fn tax_rates_follow_the_residence_at_the_cutoff() {
    let (mut node, names) = (TestNode::new(), neighbours(7));
    node.share("2024-09", 3, json!([tax_rates("2024-09", "22"), tax_rates("2024-10", "24")])).unwrap();
    names[..3].iter().for_each(|name| node.import(name, None));
    node.import(&names[3], Some(&standard(&TAX.replace("20", "5"), "")));
    node.import(&names[4], Some(&standard("", r#","bill_to":[{"country":"FR"}]"#)));
    node.import(&names[5], Some(&standard(DISCOUNT, r#","until":"2024-10""#)));
    node.apply_documents(&names[6], 1, None);
    for (at, has_tax_id) in [(0, false), (1, true), (3, true), (6, false)] {
        node.move_to(&names[at], "FR", has_tax_id);
    }

    // Each record costs 10. One customer moves during the close, and two after it.
    names.iter().for_each(|name| drop(node.push((name, "daily"), cycle("2024-09"), 100, 0)));
    node.shard.stamp = cycle("2024-09").end();
    node.cut_all(cycle("2024-09"));
    node.move_to(&names[1], "FR", false);
    node.restart();
    node.settle();
    for name in [&names[0], &names[6]] {
        node.move_to(name, "EE", true);
        node.push((name, "daily"), cycle("2024-09"), 100, 1);
    }
    names.iter().for_each(|name| drop(node.push((name, "daily"), cycle("2024-10"), 100, 2)));
    node.close("2024-10");

    assert_eq!(node.owed(&names, "2024-09"), ["12 + 12", "10", "12.2", "10.5", "12", "10.98", "12 + 12"]);
    assert_eq!(node.owed(&names, "2024-10"), ["12.4", "12", "12.4", "10.5", "12", "12.4", "12.4"]);
}

#[test]
fn versions_that_would_be_ignored_are_rejected() {
    let mut node = TestNode::new();
    node.share("2024-09", 3, json!([starter("2024-10", TAX)])).unwrap();
    for shared in [json!([]), json!([starter("2024-10", "")]), json!([starter("2024-11", "")])] {
        assert_eq!(node.share("2024-11", 4, shared), Err(Reason::VersionConflict));
    }
    for name in ["starter", "other"] {
        let contract = standard("", &format!(r#","extends":"{name}""#));
        let done = node.shard.command(Command::Enrol(enrolment(&[("c0", 1)], Some(&contract))));
        assert_eq!(done, Err(Reason::InvalidDocument), "{name}");
    }

    let rates = |old: &str, new: &str| tax_rates("2024-09", "22").to_string().replace(old, new).parse().unwrap();
    for (terms, part) in [
        (rates("FR", "UK"), "not a country code"),
        (rates(r#""has_tax_id":true,"#, ""), "'TVA' never applies"),
        (rates(r#""VAT""#, r#""VAT","has_tax_id":false"#), "would have no tax rate"),
        (rates("22", "122"), "above 100"),
        (starter("2024-09", &CREDIT.replace("credit", "prepayment")), "cannot be shared"),
        (starter("2024-09", &MINIMUM.replace("$customer", "acme")), "acme"),
        (starter("2024-09", &TAX.replace(r#""VAT""#, r#""VAT","countries":["FR"]"#)), "cannot use `countries`"),
    ] {
        let problems = check_catalogue(&prices_with("2024-09", "0.02", Value::Array(vec![terms])));
        assert!(problems.iter().any(|own| own.is_error() && own.message.contains(part)), "{part}: {problems:?}");
    }
}

#[test]
fn a_rehearsal_rejects_a_shared_version_that_conflicts_with_own_clauses() {
    let exclusive = |id: &str| DISCOUNT.replace(r#""d""#, &format!(r#""{id}","exclusive_group":"deals""#));
    let extending = |clauses: &str| standard(clauses, &format!(r#","extends":"starter"{FEE}"#));
    let names = neighbours(4);
    let mut node = TestNode::new();
    node.share("2024-09", 3, json!([starter("2024-09", "")])).unwrap();
    node.import(&names[0], Some(&extending(&exclusive("negotiated"))));
    node.apply_documents(&names[1], 1, Some(&extending(&exclusive("negotiated"))));
    node.apply_documents(&names[2], 1, Some(&extending("")));
    node.apply_documents(&names[3], 1, Some(&standard(&exclusive("negotiated"), FEE)));
    node.restart();

    let mut rehearse = |clauses: &str| {
        let catalogue = prices_with("2024-09", "0.02", json!([starter("2024-09", ""), starter("2024-11", clauses)]));
        let Catalogue { name, hash, effective, .. } = catalogue.clone();
        node.shard.blobs.0.insert(hash, catalogue.into());
        let command = Command::ActivateCatalogue { name, version: 4, hash, effective };
        node.shard.state.view().rehearse(&[command], node.shard.stamp, &node.shard.blobs).map(|(_, why)| why.detail)
    };
    let detail = rehearse(&exclusive("promotion")).unwrap();
    let listed = format!("these customers: {}, {}. For '{0}' in 2024-11: clauses promotion and", names[0], names[1]);
    assert!(detail.contains(&listed), "{detail}");

    // A customer's clause replaces the shared one with the same id.
    assert_eq!([rehearse(&exclusive("negotiated")), rehearse(DISCOUNT)], [None, None]);
}

#[test]
fn only_a_closed_cycle_blocks_a_version() {
    let mut node = TestNode::new();
    node.import("c0", Some(&standard("", FEE)));
    node.share("2024-08", 3, json!([tax_rates("2024-08", "22")])).unwrap();
    node.close("2024-09");
    assert_eq!(node.payables("c0", "2024-09"), ["36.6"]);
    assert_eq!(node.share("2024-08", 4, json!([tax_rates("2024-08", "24")])), Err(Reason::EffectiveTooEarly));
}
