//! The counters of the invoice number series, and each slot's latest reservation. Its size does not depend on the
//! number of bills, and copies of the metadata share it.

use std::sync::Arc;

use prost::Message as _;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::parties::numbering::NumberPattern;
use reckoner_shard::machine::numbering::register::{Reservation, Reservations};

/// Why no numbers are reserved after a restore or a recovery.
pub const PAUSED: &str = "invoice numbering is paused, because the cluster was restored or recovered and may not know \
                          all numbers that were issued; resume numbering, and state the last number";

/// Begins the reason why bills wait if the metadata group does not take their reservation.
pub const UNRESERVED: &str = "invoice numbers cannot be reserved";

/// A series that has started.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct SeriesRow {
    /// A [`NumberPattern`].
    #[prost(string, tag = "1")]
    pub pattern: String,
    #[prost(uint64, tag = "2")]
    pub first: u64,
    /// The lowest counter that was never reserved.
    #[prost(uint64, tag = "3")]
    pub next: u64,
}

/// Ends the pause after a restore. The series continue at these counters, unless they are further already.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct ResumeNumbering {
    #[prost(message, repeated, tag = "1")]
    pub series: Vec<SeriesRow>,
}

/// The stored form of [`NumberingState`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
struct NumberingTables {
    #[prost(message, repeated, tag = "1")]
    series: Vec<SeriesRow>,
    #[prost(message, repeated, tag = "2")]
    latest: Vec<Reservation>,
    #[prost(bytes = "vec", tag = "3")]
    resumed_in: Vec<u8>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NumberingState {
    series: Vec<SeriesRow>,
    /// By slot. A slot asks under a new key only after it has received its previous reservation.
    latest: SortedMap<u32, Arc<Reservation>>,
    /// The id that the cluster had when an operator last resumed numbering.
    resumed_in: Vec<u8>,
}

impl SeriesRow {
    /// Whether a pattern takes its numbers from this series.
    pub fn counts(&self, pattern: &str) -> bool {
        self.pattern == pattern || NumberPattern::of(&self.pattern).series() == NumberPattern::of(pattern).series()
    }

    /// The row of a pattern. A missing one is added, and starts at `first`.
    pub fn find_or_add<'r>(rows: &'r mut Vec<SeriesRow>, pattern: &str, first: u64) -> &'r mut SeriesRow {
        match rows.iter().rposition(|row| row.counts(pattern)) {
            Some(at) => &mut rows[at],
            None => rows.push_mut(SeriesRow { pattern: pattern.to_owned(), first, next: first }),
        }
    }
}

impl NumberingState {
    /// # Errors
    /// The bytes are not from [`NumberingState::encode`].
    pub fn decode(bytes: &[u8]) -> Result<NumberingState, String> {
        let NumberingTables { series, latest, resumed_in } = NumberingTables::decode(bytes)
            .map_err(|error| format!("the invoice number metadata cannot be read: {error}"))?;
        let latest = latest.into_iter().map(|own| (own.slot, Arc::new(own))).collect();
        Ok(NumberingState { series, latest, resumed_in })
    }

    /// Empty for a cluster that has never numbered a bill.
    pub fn encode(&self) -> Vec<u8> {
        let latest = self.latest.iter().map(|(_, own)| Reservation::clone(own)).collect();
        NumberingTables { series: self.series.clone(), latest, resumed_in: self.resumed_in.clone() }.encode_to_vec()
    }

    /// In the order in which they started.
    pub fn series(&self) -> &[SeriesRow] {
        &self.series
    }

    pub fn was_ever_resumed(&self) -> bool {
        !self.resumed_in.is_empty()
    }

    pub(super) fn was_resumed_in(&self, cluster: &[u8]) -> bool {
        self.resumed_in == cluster
    }

    /// Reserves numbers. A repeated key gets its first answer whatever it asks for, and an outdated key gets none.
    pub(super) fn reserve(&mut self, mut requests: Reservations, is_paused: bool) -> Result<Reservations, Refusal> {
        if is_paused {
            return Err(Refusal::new(Reason::VersionConflict, PAUSED).with_next_step(NextStep::ResumeNumbering));
        }
        requests.slots.retain_mut(|request| {
            if let Some(latest) = self.latest.get(&request.slot).filter(|own| own.sequence >= request.sequence) {
                request.ranges.clone_from(&latest.ranges);
                return latest.sequence == request.sequence;
            }
            for range in &mut request.ranges {
                let series = SeriesRow::find_or_add(&mut self.series, &range.pattern, range.first);
                (range.first, series.next) = (series.next, series.next.saturating_add(range.count));
            }
            self.latest.insert(request.slot, Arc::new(request.clone()));
            true
        });
        Ok(requests)
    }

    /// Counters only rise, so the command is safe to repeat.
    pub(super) fn resume(&mut self, resume: &ResumeNumbering, cluster: &[u8], is_paused: bool) -> Result<(), Refusal> {
        if !is_paused {
            let is_reached =
                |own: &SeriesRow| self.series.iter().any(|row| row.counts(&own.pattern) && row.next >= own.next);
            let detail = "invoice numbering is not paused, and skipping numbers would leave a gap; check where each \
                 series stands";
            return resume
                .series
                .iter()
                .all(is_reached)
                .then_some(())
                .ok_or_else(|| Refusal::new(Reason::VersionConflict, detail).with_next_step(NextStep::ListNumbers));
        }
        for SeriesRow { pattern, first, next } in &resume.series {
            let series = SeriesRow::find_or_add(&mut self.series, pattern, *first);
            series.next = series.next.max(*next);
        }
        // Under the new cluster id, every slot counts its reservations from zero again.
        (self.latest, self.resumed_in) = (SortedMap::default(), cluster.to_vec());
        Ok(())
    }
}
