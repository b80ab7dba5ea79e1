//! A case at many times its size: every account with copies that used the same. A fold has to take time in proportion,
//! whatever mechanisms a case has.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::case::Case;
use crate::model::series::{list, text};

impl Case {
    /// The case with `times` as many accounts.
    pub fn grown(&self, times: usize) -> Case {
        let mut grown = self.clone();
        let copy = |id: &str, copy: usize| format!("{id}-copy-{copy}");

        let counted = self.counters.iter().map(|own| &own.series);
        let recorded = self.records.iter().chain(&self.spread).map(|own| &own.series);
        let accounts: BTreeSet<&str> = counted.chain(recorded).map(|series| series.account.as_str()).collect();
        let amended = grown.amended.as_mut().map(|(hierarchy, _)| hierarchy);
        for hierarchy in std::iter::once(&mut grown.hierarchy).chain(amended) {
            let mut rows = list(hierarchy, "accounts").to_vec();
            for account in &accounts {
                let row = row_of(hierarchy, account);
                rows.extend((1..times).map(|number| {
                    let mut row = row.clone();
                    row["id"] = json!(copy(account, number));
                    row
                }));
            }
            hierarchy["accounts"] = Value::Array(rows);
        }

        for number in 1..times {
            let counters = self.counters.iter().cloned().map(|mut own| {
                own.series.account = copy(&own.series.account, number);
                own
            });
            grown.counters.extend(counters);
            for (into, records) in [(&mut grown.records, &self.records), (&mut grown.spread, &self.spread)] {
                into.extend(records.iter().cloned().map(|mut own| {
                    own.series.account = copy(&own.series.account, number);
                    if !own.id.is_empty() {
                        own.id = copy(&own.id, number);
                    }
                    own
                }));
            }
        }
        grown
    }
}

/// An account's row in a hierarchy; a payer without one pays for its copies.
fn row_of(hierarchy: &Value, account: &str) -> Value {
    let known = list(hierarchy, "accounts").iter().find(|row| row["id"] == account);
    let is_payer = list(hierarchy, "payers").iter().any(|payer| text(payer, "") == account);
    match known {
        Some(row) => row.clone(),
        None if is_payer => json!({ "payer": account }),
        None => json!({}),
    }
}
