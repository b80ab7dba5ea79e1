//! Hierarchies over several documents: who belongs to them, who pays, and what stays as it was counted.

use super::*;

fn document(rest: &str) -> HierarchyDocument {
    let text =
        format!(r#"{{"kind":"Hierarchy","customer":"acme","catalogue":"aws","cycles":{{"first":"2024-09"}}{rest}}}"#);
    serde_json::from_str(&text).unwrap()
}

fn account(name: &str) -> AccountId {
    AccountId::new(name).unwrap()
}

fn cycle(name: &str) -> CycleId {
    name.parse().unwrap()
}

#[test]
fn payers_and_groups_hold_from_a_cycle_on() {
    let first =
        document(r#","payers":["acme","b"],"groups":["g"],"accounts":[{"id":"x"},{"id":"y","payer":"b","group":"g"}]"#);
    let hierarchy = Hierarchy::create(&first);
    let names: Vec<&str> = hierarchy.accounts().iter().map(|account| account.id.as_str()).collect();
    assert_eq!(names, ["acme", "b", "x", "y"]);
    let second = document(
        r#","payers":["acme","b"],"groups":["g"],"accounts":[{"id":"x","payer":"b","group":"g"},{"id":"y","payer":"b"}]"#,
    );
    let counted =
        CountedUsage { open: cycle("2024-09"), running: cycle("2024-10"), invoiced: None, free_from: &|_| None };
    let next = hierarchy.amend(&second, &counted).unwrap();
    let check = |id: &str, at: &str, payer: &str, group: Option<&str>| {
        assert_eq!(next.payer_of(&account(id), cycle(at)).unwrap().as_str(), payer, "{id} {at}");
        assert_eq!(next.group_of(&account(id), cycle(at)).map(GroupName::as_str), group, "{id} {at}");
    };
    check("acme", "2024-09", "acme", None);
    check("b", "2024-09", "b", None);
    check("x", "2024-09", "acme", None);
    check("x", "2024-10", "b", Some("g"));
    check("y", "2024-09", "b", Some("g"));
    check("y", "2024-11", "b", None);
    assert_eq!(next.payer_of(&account("stranger"), cycle("2024-09")), None);
    assert_eq!(next.amend(&second, &counted).unwrap(), next);
    assert_eq!(Hierarchy::from_parts(next.parts()), Some(next));
}

#[test]
fn an_invoiced_cycle_keeps_its_payers() {
    let with = |row: &str| document(&format!(r#","payers":["acme","b"],"accounts":[{{"id":"x"{row}}}]"#));
    let (hierarchy, october) = (Hierarchy::create(&with("")), cycle("2024-10"));
    let counted = CountedUsage { open: october, running: october, invoiced: Some(october), free_from: &|_| None };
    let next = hierarchy.amend(&with(r#","payer":"b""#), &counted).unwrap();
    let payers = [october, october.next()].map(|cycle| next.payer_of(&account("x"), cycle).unwrap().as_str());
    assert_eq!(payers, ["acme", "b"]);
    let dated = hierarchy.amend(&with(r#","payer":"b","since":"2024-10""#), &counted);
    assert_eq!(dated.unwrap_err().reason, Reason::EffectiveTooEarly);
}

#[test]
fn payers_are_bounded_over_a_hierarchys_life() {
    let counted =
        CountedUsage { open: cycle("2024-09"), running: cycle("2024-10"), invoiced: None, free_from: &|_| None };
    let of = |part: usize| {
        let payers: Vec<String> = (0..10_000).map(|number| format!(r#""p{}""#, part * 10_000 + number)).collect();
        document(&format!(r#","payers":[{}]"#, payers.join(",")))
    };
    let mut hierarchy = Hierarchy::create(&of(0));
    for part in 1..6 {
        hierarchy = hierarchy.amend(&of(part), &counted).unwrap();
    }
    assert_eq!(hierarchy.payer_of(&account("p59999"), cycle("2024-10")), Some(&account("p59999")));
    assert_eq!(hierarchy.amend(&of(6), &counted).unwrap_err().reason, Reason::LimitReached);
}

#[test]
fn a_tree_is_a_document_again() {
    fn check(rest: &str, expected: &str) {
        let tree = Hierarchy::create(&document(rest));
        let again = tree.document(None);
        assert_eq!(again, document(expected), "{rest}");
        assert!(again.check().is_empty());
        assert_eq!(Hierarchy::create(&again).accounts().len(), tree.accounts().len());
        assert_eq!(Hierarchy::create(&again).document(None), again);
    }
    check("", "");
    check(r#","payers":["acme"],"groups":["unused"],"accounts":[{"id":"acme"}]"#, "");
    check(r#","accounts":[{"id":"b"},{"id":"a","payer":"acme"}]"#, r#","accounts":[{"id":"a"},{"id":"b"}]"#);
    check(
        r#","payers":["p","acme"],"groups":["g"],"accounts":[{"id":"a","payer":"p","group":"g"},{"id":"p","group":"g"}]"#,
        r#","payers":["acme","p"],"groups":["g"],"accounts":[{"id":"a","payer":"p","group":"g"},{"id":"p","group":"g"}]"#,
    );
    let periods = r#","payers":["p"],"accounts":[{"id":"a","until":"2024-10-01"},{"id":"a","from":"2024-11-01"}]"#;
    check(periods, periods);
    let first = Hierarchy::create(&document(r#","payers":["acme","p"],"accounts":[{"id":"a","payer":"p"}]"#));
    let counted =
        CountedUsage { open: cycle("2024-09"), running: cycle("2024-10"), invoiced: None, free_from: &|_| None };
    let next = first.amend(&document(r#","accounts":[{"id":"a"},{"id":"p"}]"#), &counted).unwrap();
    assert_eq!(next.document(Some(cycle("2024-09"))), first.document(None), "as of the cycle before");
    assert_eq!(next.document(None), document(r#","accounts":[{"id":"a"},{"id":"p"}]"#));
}

#[test]
fn a_second_document_keeps_what_was_counted() {
    fn check(first: &str, second: &str, expected: Result<(), Reason>) {
        let hierarchy = Hierarchy::create(&document(first));
        let free_from = |id: &AccountId| (id.as_str() == "used").then(|| "2024-10-01".parse().unwrap());
        let counted =
            CountedUsage { open: cycle("2024-09"), running: cycle("2024-09"), invoiced: None, free_from: &free_from };
        let result = hierarchy.amend(&document(second), &counted).map(|_| ());
        assert_eq!(result.map_err(|refusal| refusal.reason), expected, "{first} {second}");
    }
    let with = |row: &str| format!(r#","accounts":[{{"id":{row}}}]"#);
    check(&with(r#""used""#), "", Err(Reason::VersionConflict));
    check(&with(r#""idle""#), "", Ok(()));
    check("", &with(r#""new""#), Ok(()));
    check(&with(r#""used""#), &with(r#""used","until":"2024-09-20""#), Err(Reason::EffectiveTooEarly));
    check(&with(r#""used""#), &with(r#""used","until":"2024-10-01""#), Ok(()));
    check(&with(r#""used""#), &with(r#""used","from":"2024-09-01""#), Err(Reason::EffectiveTooEarly));
    check(&with(r#""used","from":"2024-09-05""#), &with(r#""used","from":"2024-09-01""#), Ok(()));
    check(&with(r#""idle""#), &with(r#""idle","until":"2024-09-20""#), Ok(()));
    check("", r#","currency":"EUR""#, Err(Reason::VersionConflict));
    check(r#","groups":["g"]"#, r#","groups":["g","h"]"#, Ok(()));
    check(
        r#","groups":["g"],"accounts":[{"id":"used"}]"#,
        r#","groups":["g"],"accounts":[{"id":"used","group":"g","since":"2024-08"}]"#,
        Err(Reason::EffectiveTooEarly),
    );
}
