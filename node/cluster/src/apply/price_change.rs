//! Writes one new price into every catalogue version that applies from its date.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::price::{Model, PriceChange};
use reckoner_files::source::catalogue_history::CatalogueHistory;

/// The versions list the change in `price_changes` if it `is_recorded`, which a node of 0.3.0 would not store.
pub fn apply(change: &PriceChange, history: &mut CatalogueHistory, is_recorded: bool) -> Result<(), Refusal> {
    let edited = |change: &PriceChange, version: &CatalogueDocument| edited(change, version, is_recorded);
    let rates_at = |version: &CatalogueDocument, cycle: CycleId| {
        let model = version.price_of(&change.id).map_or(Model::PerUnit, |price| price.model);
        Some((model, version.rates_at(&change.id, cycle.start())?))
    };
    let (day, cycle) = (change.change.from, change.change.from.cycle());
    // The caller reports a catalogue that does not exist.
    let Some(first) = history.versions.keys().next() else { return Ok(()) };
    let too_early =
        || Refusal::new(Reason::EffectiveTooEarly, format!("the catalogue starts in {first}; choose a later date"));
    let base = history.at(cycle).ok_or_else(too_early)?.clone();
    let by_cycle = PriceChange { is_by_cycle: true, ..change.clone() };
    let mut version = edited(&by_cycle, &base)?;
    if change.is_by_cycle {
        version.effective = cycle;
        // Such a version would record nothing, so a later change of an earlier cycle would override it.
        let (new, before) = (rates_at(&version, cycle), history.at(cycle.previous()));
        if rates_at(&base, cycle) == new && before.is_some_and(|before| rates_at(before, cycle) == new) {
            let detail = format!(
                "{} already has this price before {cycle}; to end a temporary price, set the temporary price first",
                change.id
            );
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
    } else {
        version = match edited(change, &base) {
            Ok(version) => version,
            Err(_) if day == cycle.start() && history.usage.is_some_and(|usage| usage.latest_billing_day == 1) => {
                return apply(&by_cycle, history, is_recorded);
            }
            Err(Refusal { reason, detail, .. }) => {
                let next = if day == cycle.start() { cycle } else { cycle.next() };
                let detail = format!("{detail}. To start the price with a billing cycle, set `from` to {next}");
                return Err(Refusal::new(reason, detail));
            }
        };
        // For customers with a later billing day, the date is in the cycle before.
        if let Some(Ok(earlier)) = history.at(cycle.previous()).map(|earlier| edited(change, earlier)) {
            history.versions.insert(earlier.effective, earlier);
        }
    }

    // A scheduled version follows unless it, or a later dated change, sets another price.
    for later in history.versions.range_mut(cycle.next()..).map(|(_, later)| later) {
        let start = later.effective;
        let old = rates_at(&base, start);
        if rates_at(later, start) != old || rates_at(&version, start) == old {
            break;
        }
        *later = edited(change, later)?;
    }
    history.versions.insert(version.effective, version);
    Ok(())
}

/// A valid copy of a version with the new price.
fn edited(change: &PriceChange, version: &CatalogueDocument, is_recorded: bool) -> Result<CatalogueDocument, Refusal> {
    let mut version = version.clone();
    if is_recorded {
        change.record_in(&mut version)?
    } else {
        change.write_into(&mut version)?
    }
    match Catalogue::compile(&version).err().into_iter().flatten().find(|problem| problem.is_error()) {
        Some(problem) => Err(Refusal::new(Reason::InvalidValue, problem.message)),
        None => Ok(version),
    }
}
