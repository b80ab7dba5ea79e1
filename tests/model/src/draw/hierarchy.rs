//! Random hierarchies.

use rand::Rng;
use rand::rngs::SmallRng;
use serde_json::{Value, json};

use super::words::{GROUPS, chance, one};
use crate::model::calendar::{Cycle, cycle_name, hours_of, instant, start_of, time_of};
use crate::model::series::{list, text};

/// A hierarchy of 1 to 3 payers and up to 6 linked accounts; some are members for a part of the time only.
pub fn hierarchy(rng: &mut SmallRng, root: &str, first: &str) -> Value {
    let payers: Vec<String> = match rng.random_range(0..3) {
        0 => vec![root.to_owned()],
        1 => vec![root.to_owned(), format!("{root}-pay")],
        _ => vec![format!("{root}-pay"), format!("{root}-pay2")],
    };
    let mut accounts: Vec<Value> = (0..rng.random_range(0..=6))
        .map(|index| {
            let mut account = json!({ "id": format!("{root}-{index}") });
            if chance(rng, 60) {
                account["payer"] = json!(one(rng, &payers));
            }
            if chance(rng, 50) {
                account["group"] = json!(*one(rng, GROUPS));
            }
            if chance(rng, 20) {
                account["from"] = json!(format!("{first}-05"));
            }
            if chance(rng, 20) {
                account["until"] = json!(format!("{first}-25T12:00:00Z"));
            }
            account
        })
        .collect();
    if chance(rng, 15) {
        // Root and payers may have rows too.
        accounts.push(json!({ "id": one(rng, &payers), "group": *one(rng, GROUPS) }));
    }
    json!({
        "kind": "Hierarchy", "customer": root, "catalogue": "random", "payers": payers, "groups": GROUPS, "accounts": accounts,
        "cycles": { "first": first, "close": "manual", "grace": "2d" },
    })
}

/// The same with one account that joins, leaves, comes back, or changes payer or group, and which of these it is.
/// Nothing may be used of `cycle` yet, since who used something stays for it.
pub fn amended(rng: &mut SmallRng, hierarchy: &Value, cycle: Cycle, version: u32) -> Option<(Value, &'static str)> {
    let mut next = hierarchy.clone();
    let payers = list(hierarchy, "payers").to_vec();
    let rows = next["accounts"].as_array_mut().expect("a list");
    // What a row said of an earlier change.
    rows.iter_mut().for_each(|row| drop(row.as_object_mut().expect("an object").remove("since")));
    let at = start_of(cycle) + rng.random_range(0..hours_of(cycle)) * 3_600_000_000_000;
    let until = |row: &Value| row["until"].as_str().map(time_of);

    if rows.is_empty() || chance(rng, 20) {
        let mut new = json!({ "id": format!("{}-new{version}", text(&hierarchy["customer"], "")) });
        if chance(rng, 60) {
            new["from"] = json!(instant(at));
        }
        new["payer"] = one(rng, &payers).clone();
        rows.push(new);
        return Some((next, "joins"));
    }
    let chosen = one(rng, rows).clone();
    let is_payer = payers.contains(&chosen["id"]);
    let mut own: Vec<&mut Value> = rows.iter_mut().filter(|row| row["id"] == chosen["id"]).collect();
    let last = own.len() - 1;
    let what = match rng.random_range(0..4) {
        0 | 1 if is_payer => return None,
        0 | 1 => match until(own[last]) {
            Some(until) if until <= at => {
                let mut back = own[last].clone();
                back.as_object_mut().expect("an object").remove("until");
                back["from"] = json!(instant(at));
                rows.push(back);
                "comes back"
            }
            None if own[last]["from"].as_str().is_none_or(|from| time_of(from) < at) => {
                own[last]["until"] = json!(instant(at));
                "leaves"
            }
            _ => return None,
        },
        2 if !is_payer => {
            // Now and then with all others.
            let (payer, everyone) = (one(rng, &payers).clone(), chance(rng, 50));
            let of_others = |row: &&mut Value| !payers.contains(&row["id"]) && (everyone || row["id"] == chosen["id"]);
            rows.iter_mut().filter(of_others).for_each(|row| row["payer"] = payer.clone());
            "changes payer"
        }
        _ => {
            let group = *one(rng, GROUPS);
            own.iter_mut().for_each(|row| row["group"] = json!(group));
            "changes group"
        }
    };
    // From this cycle on, or from the next.
    if what.starts_with("changes") && chance(rng, 30) {
        let rows = next["accounts"].as_array_mut().into_iter().flatten();
        rows.filter(|row| row["id"] == chosen["id"]).for_each(|row| row["since"] = json!(cycle_name(cycle + 1)));
    }
    Some((next, what))
}
