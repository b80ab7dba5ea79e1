//! What would silently do nothing is told, with the name that was probably meant.

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::problem::Problem;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::{Value, json};

use crate::contract::Contract;
use crate::document::ContractDocument;

fn catalogue() -> Catalogue {
    let document = json!({
        "kind": "Catalogue", "name": "public", "currency": "USD", "effective": "2026-01",
        "meters": [
            {"id": "storage", "service": "AmazonS3", "usage_type": "Storage", "attributes": ["class"]},
            {"id": "box", "service": "AmazonEC2", "usage_type": "Box", "region": "us-*"},
            {"id": "unpriced", "service": "AmazonSQS", "usage_type": "Requests"},
        ],
        "skus": [
            {"id": "storage", "match": {"service": "AmazonS3", "region": "eu-west-1"}, "unit": "GB-Mo", "rate": "0.02"},
            {"id": "box", "match": {"service": "AmazonEC2"}, "unit": "Hrs", "rate": "0.096"},
        ],
        "fees": [{"id": "seat", "amount": "10", "period": "month"}],
    });
    Catalogue::compile(&serde_json::from_value(document).unwrap()).unwrap()
}

/// `acme` pays for itself, `a` and `b`, `globex` for itself and `c`; `b` and `c` are in group `research`.
fn hierarchy() -> Hierarchy {
    let document: HierarchyDocument = serde_json::from_value(json!({
        "kind": "Hierarchy", "customer": "acme", "catalogue": "public", "payers": ["acme", "globex"],
        "groups": ["research", "spare"],
        "accounts": [{"id": "a"}, {"id": "b", "group": "research"},
            {"id": "c", "payer": "globex", "group": "research"}],
        "cycles": {"first": "2026-01"},
    }))
    .unwrap();
    assert_eq!(document.check(), []);
    Hierarchy::create(&document)
}

/// Each problem as it is told, errors marked.
fn check_contract(rest: Value, expected: &[&str]) {
    let mut document = json!({"kind": "Contract", "customer": "acme", "effective": "2026-01"});
    document.as_object_mut().unwrap().extend(rest.as_object().unwrap().clone());
    let document: ContractDocument = serde_json::from_value(document).unwrap();
    let told = |problem: &Problem| format!("{}{problem}", if problem.is_error() { "error: " } else { "" });
    let found: Vec<String> = document.check(Some(&catalogue()), Some(&hierarchy())).iter().map(told).collect();
    assert_eq!(found, expected);
    // Nothing is known where neither is at hand.
    let alone = document.check(None, None);
    assert!(alone.iter().all(|problem| !problem.message.contains("does not")), "{alone:?}");
}

fn check_scope(scope: Value, expected: &[&str]) {
    let clause = json!({"id": "c", "mechanism": "percent", "kind": "cross_service", "percent": "5", "scope": scope});
    check_contract(json!({"clauses": [clause]}), expected);
}

#[test]
fn names_in_scopes_that_nothing_has_are_told() {
    check_scope(json!({"service": ["AmazonS3", "AmazonEC2"], "region": ["eu-west-1", "us-east-1"]}), &[]);
    check_scope(json!({"sku": ["storage", "seat"], "account": ["a", "b*"], "payer": "acme"}), &[]);
    check_scope(
        json!({"service": ["AmazonS3", "AmazonCE2"], "region": ["eu-west-1", "eu-west-*", "mars"]}),
        &[
            "clauses[0].scope.service[1]: clause c refers to service 'AmazonCE2', which does not match anything in \
             catalogue public; did you mean 'AmazonEC2'?",
            "clauses[0].scope.region[2]: clause c refers to region 'mars', which does not match anything in \
             catalogue public; correct the name in the scope, or use * as a wildcard",
        ],
    );
    check_scope(
        json!({"attributes": {"clas": "cold"}}),
        &["error: clauses[0].scope.attributes.clas: clause c can never match: catalogue public has no priced usage \
           in this scope; did you mean 'class'?"],
    );
    // A meter without a price brings no lines.
    check_scope(
        json!({"service": "AmazonSQS"}),
        &["error: clauses[0].scope.service: clause c can never match: catalogue public has no priced usage in this \
           scope; correct the name in the scope, or use * as a wildcard"],
    );
}

#[test]
fn exclusions_that_exclude_nothing_are_told_as_such() {
    let clause = json!({"id": "c", "mechanism": "percent", "kind": "cross_service", "percent": "5",
        "exclude": [{"sku": "storage"}, {"service": "AmazonRDS"}]});
    check_contract(
        json!({"clauses": [clause]}),
        &["error: clauses[0].exclude[1].service: an exclusion of clause c can never match: catalogue public has no \
           priced usage in this scope; correct the name in the scope, or use * as a wildcard"],
    );
}

#[test]
fn members_that_nobody_is_are_told_and_may_join_later() {
    check_scope(
        json!({"account": ["a", "team-*"], "payer": ["globx"]}),
        &[
            "clauses[0].scope.account[1]: clause c refers to account 'team-*', which does not match anything in \
             hierarchy 'acme'; correct the name in the scope, or add the account, billing group or payer to the \
             hierarchy; until then, the name matches no charges",
            "clauses[0].scope.payer: clause c refers to payer 'globx', which does not match anything in hierarchy \
             'acme'; did you mean 'globex'?",
        ],
    );
    // Declared, and nobody is in it.
    check_scope(
        json!({"group": "spare"}),
        &["clauses[0].scope.group: clause c refers to group 'spare', which does not match anything in hierarchy \
           'acme'; correct the name in the scope, or add the account, billing group or payer to the hierarchy; until \
           then, the name matches no charges"],
    );
    check_scope(json!({"group": "research", "payer": "globex"}), &[]);
    check_scope(
        json!({"account": "b", "payer": "globex"}),
        &["clauses[0].scope: clause c matches no account in hierarchy 'acme', because no account has that \
             combination of `account`, `group` and `payer`; check each account's billing group and payer"],
    );
}

#[test]
fn owners_and_subscribers_have_to_be_there() {
    let euro = json!({"id": "euro", "mechanism": "currency", "from": "USD", "to": "EUR", "payer": "c",
        "rates": [{"effective": "2026-01-01", "rate": "0.9"}]});
    let fee = json!({"id": "fee", "mechanism": "fee", "amount": "5", "account": "nobody"});
    check_contract(
        json!({"clauses": [euro, fee], "subscriptions": [
            {"id": "s", "account": "d", "fee": "saet", "from": "2026-01-01"},
            {"id": "t", "payer": "acme", "group": "reserach", "fee": "seat", "from": "2026-01-01"},
        ]}),
        &[
            "clauses[0].payer: clause euro: account 'c' is not a payer, because its charges are billed to 'globex'; \
             use 'globex' as the payer",
            "error: clauses[1].account: clause fee: account 'nobody' does not belong to hierarchy 'acme'; add the \
             account to the hierarchy first, or use one of the hierarchy's accounts",
            "error: subscriptions[0].account: subscription s: account 'd' does not belong to hierarchy 'acme'; add \
             the account to the hierarchy first, or use one of the hierarchy's accounts",
            "subscriptions[1].group: subscription t refers to billing group 'reserach', which does not exist in \
             hierarchy 'acme'; did you mean 'research'?",
            "error: subscriptions[0].fee: subscription s refers to fee 'saet', which does not exist in catalogue \
             public; did you mean 'seat'?",
        ],
    );
    check_contract(
        json!({"pro_forma": [{"group": "researhc", "account": "e"}]}),
        &[
            "error: pro_forma[0].group: hierarchy 'acme' has no billing group 'researhc'; did you mean 'research'?",
            "error: pro_forma[0].account: group researhc: account 'e' does not belong to hierarchy 'acme'; add the \
             account to the hierarchy first, or use one of the hierarchy's accounts",
        ],
    );
}

#[test]
fn clauses_whose_turn_never_comes_are_told() {
    let rate = |id: &str, sku: &str, group: &str| {
        let scope = json!({"sku": sku});
        json!({"id": id, "mechanism": "private_rate", "rate": "0.01", "scope": scope, "exclusive_group": group})
    };
    let late = json!({"id": "late", "mechanism": "fee", "amount": "5", "effective": "2027-01", "until": "2027-02"});
    let vat = json!({"id": "vat", "mechanism": "tax", "rates": [
        {"name": "VAT", "percent": "19"}, {"name": "reduced", "percent": "7", "scope": {"sku": "box"}}]});
    check_contract(
        json!({"until": "2027-01", "clauses": [rate("one", "storage", "rates"), rate("two", "box", "raets"), late, vat],
            "subscriptions": [{"id": "s", "account": "a", "fee": "seat", "from": "2027-01-01"}]}),
        &[
            "clauses[2].effective: clause late never applies, because it starts (2027-01) after the contract ends; \
             start it earlier, or remove it",
            "subscriptions[0].from: subscription s never applies, because it starts (2027-01-01T00:00:00Z) after the \
             contract ends; start it earlier, or remove it",
            "clauses[3].rates[1]: tax rate reduced of clause vat never applies, because the earlier rate VAT matches \
             every charge and only the first matching rate is used; move the tax rate that has no `scope` to the end \
             of `rates`",
            "clauses[1].exclusive_group: clause two is the only clause in exclusive group raets, so the group has no \
             effect; did you mean 'rates'?",
            "clauses[0].exclusive_group: clause one is the only clause in exclusive group rates, so the group has no \
             effect; did you mean 'raets'?",
        ],
    );
}

#[test]
fn a_scope_must_match_charges_that_its_clause_looks_at() {
    // The field that is rejected, for a clause beside a `fee` clause with the id `support`.
    let rejected = |fields: &str, scope: &str| {
        let text = format!(
            r#"{{"kind":"Contract","customer":"acme","effective":"2026-01","clauses":[{{"id":"c",{}}},
                {{"id":"support","mechanism":"fee","amount":"5"}}]}}"#,
            fields.replace('@', scope)
        );
        let document: ContractDocument = serde_json::from_str(&text).unwrap();
        Contract::compile(&document, Some(&catalogue())).expect("a stored contract must still compile");
        let mut errors = document.check(Some(&catalogue()), None).into_iter().filter(Problem::is_error);
        errors.next().map(|problem| problem.message.split('`').nth(1).unwrap().to_owned())
    };
    let scopes = [r#"{"sku":"box"}"#, r#"{"sku":"seat"}"#, r#"{"sku":"support"}"#];
    let waiver = r#""mechanism":"waiver","source_units":"1","target_units":"2""#;
    let percent = r#""mechanism":"percent","kind":"cross_service","percent":"5""#;
    let volume = r#""mechanism":"volume","bands":[{"up_to":"2","percent":"0"},{"percent":"5"}],"scope":@"#;
    for (fields, field, accepted) in [
        (&*format!(r#"{waiver},"source":@,"target":{{"sku":"storage"}}"#), "source", 1),
        (&format!(r#"{waiver},"target":@,"source":{{"sku":"storage"}}"#), "target", 1),
        (r#""mechanism":"private_rate","rate":"0.01","scope":@"#, "scope", 1),
        (&format!(r#"{volume},"measure":"quantity""#), "scope", 1),
        (&format!(r#"{volume},"measure":"spend""#), "scope", 2),
        (&format!(r#"{percent},"trigger":{{"scope":@,"quantity":"3"}}"#), "trigger", 1),
        (&format!(r#"{percent},"trigger":{{"scope":@,"spend":"3"}}"#), "trigger", 2),
        (&format!(r#"{percent},"scope":@"#), "scope", 2),
        (r#""mechanism":"maximum","amount":"9","scope":@"#, "scope", 2),
        (r#""mechanism":"minimum","amount":"9","scope":@"#, "scope", 3),
        (r#""mechanism":"prepayment","amount":"9","scope":@"#, "scope", 3),
        (r#""mechanism":"credit","stage":"before","amount":"9","scope":@"#, "scope", 2),
        (r#""mechanism":"credit","stage":"after","amount":"9","scope":@"#, "scope", 3),
    ] {
        for (index, scope) in scopes.iter().enumerate() {
            assert_eq!(rejected(fields, scope).as_deref(), (index >= accepted).then_some(field), "{fields} {scope}");
        }
    }
    assert!(rejected(&format!(r#"{percent},"scope":@"#), r#"{"sku":"seat","region":"eu-west-1"}"#).is_some());
    assert_eq!(rejected(&format!(r#"{percent},"scope":@"#), r#"{"region":"not-launched"}"#), None);
}

#[test]
fn a_clause_that_ends_before_its_version_gets_a_warning() {
    check_contract(
        json!({"clauses": [{"id": "c", "mechanism": "fee", "amount": "5", "effective": "2025-12", "until": "2026-01"}]}),
        &[
            "clauses[0].until: clause c has no effect in this version, because it ends before 2026-01; remove the clause \
           or give it later dates; to change an issued bill, void it",
        ],
    );
}
