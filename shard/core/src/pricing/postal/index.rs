//! The searchable form of the postal tables of one version.

use std::sync::Arc;

use super::area::{AreaLine, LEVELS, TaxArea, key_of, read_percent};
use crate::base::money::Rate;
use crate::parties::location::{check_state, state_code};
use crate::parties::residence::Residence;
use crate::parties::vat_id::is_country;

/// The name on a bill of the state's rate, for a customer whose postal code is missing or not in the table.
const FALLBACK_NAME: &str = "State tax, postal code not listed";

/// Ranges of one block.
const BLOCK: usize = 8;

/// One tax that a customer pays.
pub struct PostalTax {
    pub name: &'static str,
    pub jurisdiction: Arc<str>,
    /// The name with the jurisdiction, as on a bill.
    pub text: Arc<str>,
    pub share: Rate,
}

/// The table of one state.
pub(crate) struct StateIndex {
    pub country: Residence,
    pub state: String,
    pub fallback: [PostalTax; 1],
    /// Some area pays other taxes than the state's rate alone.
    pub has_local_rates: bool,
    /// Sorted and disjoint.
    ranges: Vec<CodeRange>,
    /// The last code of each block of ranges. It is small enough to stay in the processor's cache during a close.
    block_ends: Vec<u64>,
    /// The taxes of each area. Removed codes have none.
    areas: Vec<Box<[PostalTax]>>,
}

struct CodeRange {
    first: u64,
    last: u64,
    area: usize,
}

/// Why a table cannot be used, with the position of the area that is at fault.
pub type TableFault = (Option<usize>, String);

impl PostalTax {
    fn new(name: &'static str, jurisdiction: &Arc<str>, share: Rate) -> PostalTax {
        PostalTax { name, jurisdiction: jurisdiction.clone(), text: format!("{name} ({jurisdiction})").into(), share }
    }
}

impl StateIndex {
    pub fn new([country, state, percent]: [&str; 3], lines: &[String]) -> Result<StateIndex, TableFault> {
        if !is_country(country) {
            return Err((None, format!("'{country:.40}' is not a country code; use an ISO 3166 code such as US")));
        }
        check_state(country, state).map_err(|why| (None, why))?;
        let (state, share) = (state_code(state), read_percent(percent).map_err(|why| (None, why))?);
        if !(1..=40).contains(&state.len()) {
            return Err((None, "the state is empty or too long; use its abbreviation".to_owned()));
        }

        let jurisdiction: Arc<str> = format!("{country}-{state}").into();
        let (mut ranges, mut areas) = (Vec::new(), Vec::<Box<[PostalTax]>>::with_capacity(lines.len()));
        for (area, line) in lines.iter().enumerate() {
            let line = AreaLine::read(line).map_err(|why| (Some(area), why))?;
            let keys = line.ranges.iter().filter_map(|[first, last]| key_of(first).zip(key_of(last)));
            ranges.extend(keys.map(|(first, last)| CodeRange { first, last, area }));
            areas.push(line.area.map(|rates| taxes_of(&rates, &jurisdiction)).unwrap_or_default());
        }
        ranges.sort_by_key(|range| range.first);
        if let Some([one, other]) = ranges.windows(2).find(|pair| pair[0].last >= pair[1].first) {
            let why = format!("a postal code of this area is also in areas[{}]; list each code once", one.area);
            return Err((Some(other.area), why));
        }
        let fallback = [PostalTax::new(FALLBACK_NAME, &jurisdiction, share)];
        let block_ends = ranges.chunks(BLOCK).map(|block| block[block.len() - 1].last).collect();
        let has_local_rates = areas.iter().any(|taxes| taxes.len() > 1 || taxes.iter().any(|tax| tax.share != share));
        let country = Residence::new(Some(country), false);
        Ok(StateIndex { country, state, fallback, has_local_rates, ranges, block_ends, areas })
    }

    /// Whether it lists any code between two keys.
    pub fn has_code_within(&self, [first, last]: [u64; 2]) -> bool {
        let next = self.ranges.get(self.ranges.partition_point(|range| range.last < first));
        next.is_some_and(|range| range.first <= last)
    }

    /// The taxes of a code by its key. They are empty if this version removes the code.
    pub fn taxes(&self, key: u64) -> Option<&[PostalTax]> {
        let block = self.ranges.get(self.block_ends.partition_point(|last| *last < key) * BLOCK..)?;
        let range = block.iter().find(|range| range.last >= key)?;
        (range.first <= key).then(|| &*self.areas[range.area])
    }
}

/// A rate of 0 gets no row, unless the area has no tax at all.
fn taxes_of(area: &TaxArea, state: &Arc<str>) -> Box<[PostalTax]> {
    let local: Arc<str> = format!("{state} {}", area.name).trim_end().into();
    let is_untaxed = area.shares.iter().all(|share| share.is_zero());
    let levels = LEVELS.iter().zip(area.shares).enumerate();
    levels
        .filter(|(level, (_, share))| !share.is_zero() || *level == 0 && is_untaxed)
        .map(|(level, ((_, name), share))| PostalTax::new(name, if level == 0 { state } else { &local }, share))
        .collect()
}
