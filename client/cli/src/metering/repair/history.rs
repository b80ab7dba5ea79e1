//! What has happened to selected rows since they were counted: their corrections and retractions.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use reckoner_core::base::money::Quantity;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Hierarchy};

use super::selection::{keep, scan_meter};
use super::sending::Repair;
use crate::output::printable;

/// The selected rows of one customer, and the rows that can be related to them. Rows are known by their positions.
pub(super) struct History {
    /// Without retractions.
    pub rows: BTreeMap<u64, ArchivedRecord>,
    pub selected: BTreeSet<u64>,
    /// The position of each retraction, by that of the row that it retracts.
    pub retractions: HashMap<u64, u64>,
    /// The rows that a correction can refer to. Several fit equally well if producers use the same ids.
    originals: BTreeMap<u64, Vec<u64>>,
}

impl History {
    /// A correction can have any time and properties, so this reads all rows of the selected meters.
    pub async fn load(client: &Client, customer: &Hierarchy, selected: Vec<ArchivedRecord>) -> Result<History, Error> {
        let meters = BTreeSet::from_iter(selected.iter().map(|row| row.meter.as_str()));
        let positions = HashSet::<u64>::from_iter(selected.iter().map(|row| row.position));
        let names = HashSet::<String>::from_iter(selected.iter().flat_map(|row| [name_of(row), row.corrects.clone()]));
        let (mut related, mut retractions) = (Vec::new(), HashMap::new());
        for meter in meters {
            let visit = |row: ArchivedRecord| {
                if let Some(retracted) = Repair::Retract.source_of(&row) {
                    retractions.insert(retracted, row.position);
                    return Ok(());
                }
                let is_related = !row.corrects.is_empty() || names.contains(&name_of(&row));
                if is_related && !positions.contains(&row.position) { keep(&mut related, row) } else { Ok(()) }
            };
            scan_meter(client, (customer, meter), visit).await?;
        }
        Ok(History::new(selected, related, retractions))
    }

    pub fn new(
        mut selected: Vec<ArchivedRecord>,
        related: Vec<ArchivedRecord>,
        retractions: HashMap<u64, u64>,
    ) -> History {
        selected.retain(|row| Repair::Retract.source_of(row).is_none());
        let positions = selected.iter().map(|row| row.position).collect();
        let rows = BTreeMap::from_iter(selected.into_iter().chain(related).map(|row| (row.position, row)));

        let corrections = || rows.values().filter(|row| !row.corrects.is_empty());
        let mut by_name =
            HashMap::<&str, Vec<&ArchivedRecord>>::from_iter(corrections().map(|row| (&*row.corrects, vec![])));
        for row in rows.values() {
            by_name.get_mut(&*name_of(row)).into_iter().for_each(|namesakes| namesakes.push(row));
        }
        let originals = corrections().map(|row| (row.position, best_fits(row, &by_name[&*row.corrects]))).collect();
        History { rows, selected: positions, retractions, originals }
    }

    /// The selected rows with their corrections, and the corrections of those.
    pub fn with_corrections(&self) -> Result<BTreeSet<u64>, Error> {
        let mut all = self.selected.clone();
        // A correction that adds usage can arrive before its original, so one pass is not enough.
        loop {
            let before = all.len();
            for (correction, originals) in &self.originals {
                if !originals.is_empty() && originals.iter().all(|original| all.contains(original)) {
                    all.insert(*correction);
                }
            }
            if all.len() == before {
                break;
            }
        }
        let is_unclear = |(correction, originals): &(&u64, &Vec<u64>)| {
            let is_settled = all.contains(*correction) || self.retractions.contains_key(*correction);
            !is_settled && originals.iter().any(|original| all.contains(original))
        };
        let Some((correction, _)) = self.originals.iter().find(is_unclear) else { return Ok(all) };
        let row = &self.rows[correction];
        Err(Error::invalid(format!(
            "{} corrects '{}', but several records have that ID and only some of them are selected; retract the \
             correction first with --id and --producer, and send it again if it belongs to another record",
            describe(row),
            printable(&row.corrects)
        )))
    }

    /// For each record with corrections that are not retracted, what it counts together with them.
    pub fn corrected_quantities(&self) -> Result<HashMap<u64, Quantity>, Error> {
        let mut quantities = HashMap::new();
        for position in self.originals.keys().filter(|position| !self.retractions.contains_key(position)) {
            let (correction, origin) = (&self.rows[position], self.origin(*position));
            if origin.corrects.is_empty() {
                let quantity: &mut Quantity =
                    quantities.entry(origin.position).or_insert(parsed(origin, &origin.counted)?);
                quantity.0 = quantity.0.saturating_add(parsed::<Quantity>(correction, &correction.counted)?.0);
            }
        }
        Ok(quantities)
    }

    /// The first record in a row's chain of corrections.
    pub fn origin(&self, position: u64) -> &ArchivedRecord {
        let chain = std::iter::successors(Some(position), |row| self.originals.get(row)?.first().copied());
        // Corrections can name each other in a circle.
        &self.rows[&chain.take(self.originals.len() + 1).last().unwrap_or(position)]
    }
}

/// Ids are unique only for one producer, but a correction may come from another.
fn best_fits(correction: &ArchivedRecord, namesakes: &[&ArchivedRecord]) -> Vec<u64> {
    let fit = |row: &ArchivedRecord| {
        let is_same_series = (&row.operation, &row.region, &row.attributes)
            == (&correction.operation, &correction.region, &correction.attributes);
        (row.producer == correction.producer, is_same_series, row.start_ns == correction.start_ns)
    };
    let candidates = namesakes.iter().filter(|row| {
        row.position != correction.position && row.meter == correction.meter && row.account == correction.account
    });
    let best = candidates.clone().map(|row| fit(row)).max();
    candidates.filter(|row| Some(fit(row)) == best).map(|row| row.position).collect()
}

/// The id or sequence number, as a correction names it.
pub(super) fn name_of(row: &ArchivedRecord) -> String {
    row.sequence.map_or_else(|| row.id.clone(), |number| number.to_string())
}

pub(super) fn describe(row: &ArchivedRecord) -> String {
    printable(&format!("record '{}' of customer '{}' from producer '{}'", name_of(row), row.customer, row.producer))
}

/// Parses a field of a row.
pub(super) fn parsed<T: std::str::FromStr>(row: &ArchivedRecord, text: &str) -> Result<T, Error> {
    text.parse()
        .map_err(|_| Error::invalid(format!("{} has '{text}' in the archive, which is not usable", describe(row))))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row is `PRODUCER ID` or `PRODUCER ID CORRECTS`, and its index is its position.
    fn reached(rows: &[&str], selected: &[u64]) -> Result<Vec<u64>, Error> {
        let rows = (0..).zip(rows).map(|(position, text)| {
            let (mut row, mut words) = (ArchivedRecord::default(), text.split(' ').map(str::to_owned));
            [row.producer, row.id, row.corrects] = [(); 3].map(|()| words.next().unwrap_or_default());
            row.position = position;
            row
        });
        let (selected, related) = rows.partition(|row| selected.contains(&row.position));
        History::new(selected, related, HashMap::new()).with_corrections().map(Vec::from_iter)
    }

    #[test]
    fn corrections_follow_their_originals() {
        let cases: [(&[&str], &[u64], &[u64]); 7] = [
            (&["web a", "web b", "web fix a", "web again fix"], &[0], &[0, 2, 3]),
            (&["web a", "web fix a"], &[1], &[1]),
            (&["web again fix", "web fix a", "web a"], &[2], &[0, 1, 2]),
            (&["web a", "desk fix a"], &[0], &[0, 1]),
            (&["web a", "app a", "app fix a"], &[0], &[0]),
            (&["web a", "app a", "desk fix a"], &[0, 1], &[0, 1, 2]),
            (&["web a b", "web b a"], &[0], &[0, 1]),
        ];
        for (rows, selected, expected) in cases {
            assert_eq!(reached(rows, selected).unwrap(), expected, "{rows:?}");
        }
    }

    #[test]
    fn a_correction_with_two_possible_originals_is_named() {
        let error = reached(&["web a", "app a", "desk fix a"], &[0]).unwrap_err().to_string();
        assert!(error.starts_with("record 'fix'"), "{error}");
    }
}
