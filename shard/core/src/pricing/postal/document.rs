//! The postal tables of a `TaxRates` document, and the lookup of a customer's taxes in them.

use std::fmt;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use super::area::key_of;
use super::index::{PostalTax, StateIndex};
use crate::base::problem::{DocumentPath, Problems};
use crate::parties::location::{AddressGap, TaxAddress, is_zip_code, postal_forms};

/// The text of all areas of one version. 40,000 postal codes take about a quarter of it.
pub const POSTAL_RATES_BYTES_MAX: usize = 2 << 20;
const STATES_MAX: usize = 500;

/// Tax rates by postal code. `catalogue import-tax` writes them from a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PostalRatesDocument {
    /// If true, states and postal codes that this version does not list keep the rates of the previous version.
    /// Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub changes_only: bool,
    /// One table for each state in which you collect tax, up to 500 tables and 2 MiB.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) states: Vec<StateRatesDocument>,
    #[serde(skip)]
    index: LazyIndex,
}

impl PostalRatesDocument {
    /// A version that keeps all rates of the previous one.
    pub fn unchanged() -> PostalRatesDocument {
        PostalRatesDocument { changes_only: true, states: Vec::new(), index: LazyIndex::default() }
    }
}

/// The tax rates of one state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct StateRatesDocument {
    /// The country, as an ISO 3166 code.
    pub country: String,
    /// The state, such as `CA`.
    pub state: String,
    /// The rate for customers in this state whose postal code is missing or not listed, from 0 to 100.
    pub percent: String,
    /// One line for each area, with its name, its percentages and its postal codes, separated by vertical bars. The
    /// percentages are a list such as `state 6, county 0.25`, which can also have `city`, `district` and `local`. The
    /// word `removed` in their place drops codes of an earlier version. The codes are a list such as
    /// `90001..90008 90010`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub areas: Vec<String>,
}

/// Why a version cannot be used: the positions of the state and of the area, and the message.
type VersionFault = (usize, Option<usize>, String);

/// Built by the first lookup, and sorted by state. It follows from the other fields, so it takes no part in equality.
#[derive(Clone, Default)]
struct LazyIndex(OnceLock<Result<Arc<[StateIndex]>, VersionFault>>);

impl PartialEq for LazyIndex {
    fn eq(&self, _: &LazyIndex) -> bool {
        true
    }
}

impl Eq for LazyIndex {}

impl fmt::Debug for LazyIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

impl PostalRatesDocument {
    pub(super) fn new(changes_only: bool, states: Vec<StateRatesDocument>) -> PostalRatesDocument {
        PostalRatesDocument { changes_only, states, index: LazyIndex::default() }
    }

    pub fn check(&self, path: &DocumentPath, problems: &mut Problems) {
        let bytes: usize = self.states.iter().flat_map(|table| &table.areas).map(String::len).sum();
        if bytes > POSTAL_RATES_BYTES_MAX || self.states.len() > STATES_MAX {
            let message = format!("the postal rates exceed {POSTAL_RATES_BYTES_MAX} bytes or {STATES_MAX} states");
            return problems.error(path, message, "keep only the states in which you collect tax");
        }
        if let Err((state, area, why)) = self.index() {
            let path = path.key("states").index(*state);
            problems.refuse(&area.map_or_else(|| path.clone(), |area| path.key("areas").index(area)), why);
        }
    }

    fn index(&self) -> &Result<Arc<[StateIndex]>, VersionFault> {
        self.index.0.get_or_init(|| {
            let mut states: Vec<StateIndex> = Vec::with_capacity(self.states.len());
            for (at, table) in self.states.iter().enumerate() {
                let index = StateIndex::new([&table.country, &table.state, &table.percent], &table.areas)
                    .map_err(|(area, why)| (at, area, why))?;
                if states.iter().any(|other| (other.country, &other.state) == (index.country, &index.state)) {
                    return Err((at, None, format!("state {} is listed twice; merge its tables", index.state)));
                }
                states.push(index);
            }
            states.sort_by(|one, other| one.state.cmp(&other.state));
            Ok(states.into())
        })
    }
}

/// The indexes of a version and of those that it builds on, newest first.
pub struct PostalLookup(Vec<Arc<[StateIndex]>>);

impl PostalLookup {
    pub fn new<'a>(versions: impl Iterator<Item = &'a PostalRatesDocument>) -> Result<PostalLookup, String> {
        let unreadable = |(.., why): VersionFault| format!("the postal rates cannot be read: {why}");
        versions.map(|version| version.index().clone().map_err(unreadable)).collect::<Result<_, _>>().map(PostalLookup)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The taxes of an address. They are empty if no table covers it.
    pub fn taxes(&self, address: TaxAddress<'_>) -> &[PostalTax] {
        let [state, code, _] = address.location.parts();
        if let Some(table) = self.tables(address, state).next() {
            return self.listed(address, state, code).unwrap_or(&table.fallback);
        }

        // Without a usable state, the postal code decides.
        let listing = address.known_state().is_empty().then(|| self.listings(address).next()).flatten();
        listing.map_or(&[], |(_, taxes)| taxes)
    }

    /// The state of an address that names none, if its postal code is listed in exactly one.
    pub fn state_of(&self, address: TaxAddress<'_>) -> Option<&str> {
        let mut states = self.listings(address).map(|(state, _)| state);
        states.next().filter(|first| states.all(|state| state == *first))
    }

    /// The part that an address lacks to find its taxes, or to show that no table covers it.
    pub fn gap(&self, address: TaxAddress<'_>) -> Option<AddressGap> {
        let (state, [_, code, _]) = (address.known_state(), address.location.parts());
        if !state.is_empty() {
            let needs_code = code.is_empty() && self.tables(address, state).any(|table| table.has_local_rates);
            return needs_code.then_some(AddressGap::PostalCode);
        }
        if self.state_of(address).is_some() {
            return None;
        }

        // The first three digits of a ZIP code name a postal district. A code is outside a state whose table has no
        // code of its district.
        let district = Some(code).filter(|code| address.residence.is_in("US") && is_zip_code(code)).and_then(|code| {
            let [first, last] = ["00", "99"].map(|rest| key_of(&format!("{}{rest}", &code[..3])));
            Some([first?, last?])
        });
        let may_cover = |table: &StateIndex| district.is_none_or(|keys| table.has_code_within(keys));
        let is_doubtful = self.listings(address).next().is_some() || self.of_country(address).any(may_cover);
        is_doubtful.then_some(AddressGap::State)
    }

    fn of_country(&self, address: TaxAddress<'_>) -> impl Iterator<Item = &StateIndex> {
        let tables = self.0.iter().flat_map(|states| states.iter());
        tables.filter(move |table| table.country.has_country_of(address.residence))
    }

    /// The states that list an address's postal code, with its taxes there. A state can come more than once.
    fn listings(&self, address: TaxAddress<'_>) -> impl Iterator<Item = (&str, &[PostalTax])> {
        let [_, code, _] = address.location.parts();
        postal_forms(address.residence, code).filter_map(key_of).flat_map(move |key| {
            let tables = self.of_country(address).filter(move |table| table.taxes(key).is_some());
            tables.filter_map(move |table| Some((&*table.state, self.listed(address, &table.state, code)?)))
        })
    }

    /// A state's tables, newest first.
    fn tables<'a>(&'a self, address: TaxAddress<'_>, state: &str) -> impl Iterator<Item = &'a StateIndex> {
        self.0.iter().filter_map(move |states| {
            let from = states.partition_point(|table| *table.state < *state);
            let mut named = states[from..].iter().take_while(|table| table.state == state);
            named.find(|table| table.country.has_country_of(address.residence))
        })
    }

    fn listed(&self, address: TaxAddress<'_>, state: &str, code: &str) -> Option<&[PostalTax]> {
        let newest = |key| self.tables(address, state).find_map(|table| table.taxes(key));
        postal_forms(address.residence, code).filter_map(key_of).filter_map(newest).find(|taxes| !taxes.is_empty())
    }
}
