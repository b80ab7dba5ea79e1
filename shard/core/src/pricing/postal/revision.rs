//! Turns imported rates into a version of the postal tables. A later version holds only what has changed, so that a
//! catalogue has room for years of monthly updates.

use std::collections::BTreeMap;

use super::area::{AreaLine, TaxArea, read_percent, write_line};
use super::document::{PostalRatesDocument, StateRatesDocument};
use crate::base::money::Rate;
use crate::parties::location::state_code;

/// Areas by normalised postal code.
pub type StateAreas = BTreeMap<String, TaxArea>;

/// Complete tables by country and state code.
pub type ImportedStates = BTreeMap<(String, String), StateAreas>;

/// The version in which the imported states have exactly the imported rates, and all other states keep theirs.
/// `earlier` are the versions in force before its cycle, newest first. `replaced` is the one that starts in its cycle.
pub fn revise(
    earlier: &[&PostalRatesDocument],
    replaced: Option<&PostalRatesDocument>,
    imported: &ImportedStates,
) -> Result<PostalRatesDocument, String> {
    let changes_only = !earlier.is_empty() && replaced.is_none_or(|version| version.changes_only);
    let kept = replaced.iter().flat_map(|version| &version.states);
    let mut states: BTreeMap<_, _> = kept.map(|table| (key_of(table), table.clone())).collect();

    for (key, areas) in imported {
        let tables = earlier.iter().filter(|_| changes_only).flat_map(|version| &version.states);
        let tables: Vec<&StateRatesDocument> = tables.filter(|table| key_of(table) == *key).collect();
        let (lines, share) = (changed_lines(&areas_in(&tables)?, areas), usual_state_share(areas));
        if lines.is_empty() && tables.first().is_some_and(|newest| read_percent(&newest.percent) == Ok(share)) {
            states.remove(key);
            continue;
        }
        let (country, state) = key.clone();
        states.insert(key.clone(), StateRatesDocument { country, state, percent: share.percent(), areas: lines });
    }
    Ok(PostalRatesDocument::new(changes_only, states.into_values().collect()))
}

fn key_of(table: &StateRatesDocument) -> (String, String) {
    (table.country.clone(), state_code(&table.state))
}

/// The codes that a state's tables give together. The tables are newest first.
fn areas_in(tables: &[&StateRatesDocument]) -> Result<StateAreas, String> {
    let mut areas = StateAreas::new();
    for line in tables.iter().rev().flat_map(|table| &table.areas) {
        let line = AreaLine::read(line)?;
        for code in line.codes() {
            match &line.area {
                Some(area) => areas.insert(code, area.clone()),
                None => areas.remove(&code),
            };
        }
    }
    Ok(areas)
}

fn changed_lines(before: &StateAreas, after: &StateAreas) -> Vec<String> {
    let mut codes: BTreeMap<Option<&TaxArea>, Vec<&str>> = BTreeMap::new();
    for (code, area) in after.iter().filter(|(code, area)| before.get(*code) != Some(*area)) {
        codes.entry(Some(area)).or_default().push(code);
    }
    for code in before.keys().filter(|code| !after.contains_key(*code)) {
        codes.entry(None).or_default().push(code);
    }
    codes.iter().map(|(area, codes)| write_line(*area, codes)).collect()
}

/// The state rate that most codes have. Some states reduce it in special zones.
fn usual_state_share(areas: &StateAreas) -> Rate {
    let mut counts: BTreeMap<Rate, usize> = BTreeMap::new();
    areas.values().for_each(|area| *counts.entry(area.shares[0]).or_default() += 1);
    counts.into_iter().max_by_key(|(_, count)| *count).map_or(Rate::ZERO, |(share, _)| share)
}
