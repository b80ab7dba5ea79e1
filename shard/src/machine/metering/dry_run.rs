//! Counts records in a throwaway copy of their slots, to find those that a push would reject.

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::ids::RecordState;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::segment::Definition;
use reckoner_core::usage::series::definition_of;

use super::counting::count;
use super::marketplace::seller_limits::Catalogues;
use super::record::{Record, RecordName};
use super::target::{Target, unknown_account};
use super::window::Window;
use crate::machine::query::View;
use crate::machine::state::{Blobs, State};

impl View {
    /// The rejected records by position. Each record comes with its customer's slot and its meter's scale.
    ///
    /// Ids are not looked up, so a correction may already be counted. It is therefore never reported as too large.
    pub fn rehearse_usage(
        &self,
        records: &[(Slot, u8, UsageRecord)],
        now: Timestamp,
        blobs: &dyn Blobs,
    ) -> Result<Vec<(usize, Refusal)>, Refusal> {
        records.iter().try_for_each(|(slot, ..)| self.check_owned(*slot))?;
        let mut state = self.scratch_copy(&records.iter().map(|(slot, ..)| *slot).collect());
        state.load(blobs).map_err(|halt| Refusal::new(Reason::CatalogueChanging, halt.to_string()))?;
        let mut window = Window::new(now.max(self.stamp), self.machine);
        let results = records.iter().map(|(slot, scale, record)| state.count_one(*slot, *scale, record, &mut window));
        let rejected = results.enumerate().filter_map(|(position, result)| Some((position, result.err()?)));
        Ok(rejected.filter(|(_, refusal)| refusal.reason != Reason::CorrectionTooLarge).collect())
    }
}

impl State {
    fn count_one(&mut self, slot: Slot, scale: u8, sent: &UsageRecord, window: &mut Window) -> Result<(), Refusal> {
        let (account, series) = (sent.account.as_str(), sent.series());
        let live = self.slots[usize::from(slot.0)].as_mut().ok_or_else(|| unknown_account(account, slot))?;
        let catalogues = Catalogues { versions: &self.catalogues, compiled: &self.compiled, machine: self.machine };
        let definition = Definition { scale, account, ..definition_of(&series.dimensions) };
        let record = Record {
            name: RecordName::Id(sent.id.as_bytes()),
            target: Target::of_definition(live, &catalogues, &definition)?,
            definition: Some(&definition),
            quantity: sent.scaled(scale.into())?,
            start: sent.start,
            cycle: window.ordinal_of(sent.start),
            end: sent.end,
            amount: sent.amount.map(|amount| amount.0),
            corrected: sent.corrects.as_deref().unwrap_or_default().as_bytes(),
            original: RecordState::Counted(sent.scaled(scale.into())?.saturating_abs()),
            is_difference: false,
        };
        catalogues.check_not_earnings(&live.data, record.target.meter)?;
        count(live, &record, window, &catalogues, None).map(drop)
    }
}
