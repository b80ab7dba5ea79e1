//! Reads the true-ups that bills of release 0.3.0 charged in a commitment's running year.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::CycleId;
use reckoner_rating::floors::unposted::settled_years;
use reckoner_shard::machine::invoicing::fold_source::FoldSource;
use reckoner_shard::machine::invoicing::history::{HistoryPage, read_record};
use reckoner_shard::machine::query::View;

use super::stored_bills::{FoldUnavailable, body, content, decode};
use crate::peers::history::CyclesWith;
use crate::peers::resources::Resources;

/// Adds them to a source that settles such a year, or that `forecasts` its end. Blocks on the disk.
pub(super) fn count(
    resources: &Resources,
    view: &View,
    fold: &mut FoldSource,
    forecasts: bool,
) -> Result<(), FoldUnavailable> {
    let FoldSource { hierarchy, cycle, catalogue, contract: Some(rated), balances, machine, .. } = fold else {
        return Ok(());
    };
    let root = &hierarchy.root;
    let years = settled_years(&rated.contract, *cycle, forecasts || hierarchy.end_in(*cycle).is_some());
    for year in years.into_iter().filter(|_| Rules::of(*machine).settles_floors_together) {
        let first = year.begins.max(view.cycles(root).map_err(FoldUnavailable::Refused)?.first);
        for earlier in (first.ordinal()..cycle.ordinal()).filter_map(CycleId::from_ordinal) {
            let CyclesWith { cycles, in_page } = cycles_with(resources, view, root, earlier)?;
            if cycles.find(earlier).is_none_or(|cut| Rules::of(cut.inputs.machine).settles_floors_together) {
                break;
            }
            for (_, bill) in cycles.rated_documents(earlier) {
                let bill = match in_page.get(&bill.body_hash) {
                    Some(bytes) => decode(bytes)?,
                    None => body(resources, view, root, earlier, bill.body_hash)?,
                };
                year.count(&bill, catalogue, balances);
            }
        }
    }
    Ok(())
}

/// The same as [`crate::peers::history::cycles_with`], from this node's disk.
fn cycles_with(
    resources: &Resources,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<CyclesWith, FoldUnavailable> {
    let cycles = view.cycles(root).map_err(FoldUnavailable::Refused)?;
    if !cycles.is_stored(cycle) {
        return Ok(CyclesWith { cycles, in_page: BTreeMap::new() });
    }
    let (mut correction, mut search) = (None, view.search_pages(root, cycle).map_err(FoldUnavailable::Refused)?);
    while let Some(hash) = search.next() {
        let page =
            HistoryPage::read(&content(resources, view, root, cycle, hash)?).map_err(FoldUnavailable::Refused)?;
        search.expand(&page);
        if page.corrects(root) {
            correction = Some(page);
        } else if let Some(stored) =
            page.corrected_cycle_of(root, correction.as_ref(), resources.catalogues.as_ref())?
        {
            let cycles = Arc::new(read_record(&stored.record).map_err(FoldUnavailable::Refused)?);
            return Ok(CyclesWith { cycles, in_page: stored.contents_by_hash() });
        }
    }
    let detail = format!("billing cycle {cycle} of customer '{root}' was not found in the archive");
    Err(FoldUnavailable::Refused(Refusal::new(Reason::NotFound, detail)))
}
