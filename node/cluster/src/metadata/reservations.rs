//! Applies the commands for invoice numbers to the metadata, and pauses them after a restore or a recovery.

use std::sync::Arc;

use reckoner_core::base::refusal::Refusal;
use reckoner_shard::machine::numbering::register::Reservations;

use super::command::Outcome;
use super::numbering::{NumberingState, ResumeNumbering};
use super::state::MetaState;

impl MetaState {
    /// The series of invoice numbers.
    pub fn numbering(&self) -> &NumberingState {
        &self.numbering
    }

    /// The pause covers all series, because a series may have started after the backup.
    pub fn is_numbering_paused(&self) -> bool {
        !self.tables.former.is_empty() && !self.numbering.was_resumed_in(&self.tables.cluster)
    }

    pub(super) fn reserve_numbers(&mut self, requests: Reservations) -> Result<Outcome, Refusal> {
        let is_paused = self.is_numbering_paused();
        let granted = Arc::make_mut(&mut self.numbering).reserve(requests, is_paused)?;
        Ok(Outcome { numbers: Some(granted), ..Outcome::default() })
    }

    pub(super) fn resume_numbering(&mut self, resume: &ResumeNumbering) -> Result<Outcome, Refusal> {
        let is_paused = self.is_numbering_paused();
        Arc::make_mut(&mut self.numbering).resume(resume, &self.tables.cluster, is_paused)?;
        Ok(Outcome { unchanged: !is_paused, ..Outcome::default() })
    }
}

#[cfg(test)]
mod tests {
    use reckoner_shard::machine::numbering::register::{NumberRange, Reservation};

    use super::super::command::{Command, NodeRow, Recover, encode};
    use super::super::numbering::SeriesRow;
    use super::super::state::founding;
    use super::*;

    /// The first counter and the count that a request is granted.
    fn reserve(state: &mut MetaState, (slot, sequence): (u32, u64), pattern: &str, count: u64) -> Option<(u64, u64)> {
        let ranges = vec![NumberRange { pattern: pattern.to_owned(), first: 413, count }];
        let requests = Reservations { cluster: Vec::new(), slots: vec![Reservation { slot, sequence, ranges }] };
        let outcome = state.apply(&encode(Command::ReserveNumbers(requests))).unwrap();
        *state = MetaState::decode(&state.encode()).unwrap();
        outcome.numbers?.slots.pop().map(|own| (own.ranges[0].first, own.ranges[0].count))
    }

    #[test]
    fn a_key_reserves_once_and_the_state_stays_small() {
        let state = &mut MetaState::default();
        assert_eq!(reserve(state, (1, 0), "A{n}", 3), Some((413, 3)));
        assert_eq!(reserve(state, (2, 0), "A{n:04}", 1), Some((416, 1)), "padding makes no other series");
        assert_eq!(reserve(state, (1, 0), "A{n}", 5), Some((413, 3)), "a new leader has a larger batch");
        assert_eq!(reserve(state, (1, 1), "A{n}", 2), Some((417, 2)));
        assert_eq!(reserve(state, (1, 0), "A{n}", 3), None, "a former leader's request arrives late");
        let size = state.encode().len();
        (2..100).for_each(|key| assert_eq!(reserve(state, (1, key), "A{n}", 1), Some((417 + key, 1))));
        assert_eq!(state.encode().len(), size);
    }

    #[test]
    fn each_recovery_pauses_numbering_until_the_last_number_is_stated() {
        let state = &mut MetaState::default();
        state.apply(&encode(founding(7, vec![NodeRow { id: 1, ..NodeRow::default() }], 1))).unwrap();
        assert_eq!(reserve(state, (1, 0), "A{n}", 3), Some((413, 3)));
        let resume = |next| ResumeNumbering { series: vec![SeriesRow { pattern: "A{n}".into(), first: 413, next }] };
        for (id, stated, expected) in [(8, 420, 420), (9, 414, 421)] {
            state.recover(Recover { cluster: vec![id; 16].into(), node: 1, at: 0, waits: true }).unwrap();
            assert_eq!((reserve(state, (1, 0), "A{n}", 1), reserve(state, (2, 0), "B{n}", 1)), (None, None));
            assert!(!state.resume_numbering(&resume(stated)).unwrap().unchanged);
            assert_eq!(reserve(state, (1, 0), "A{n}", 1), Some((expected, 1)));
            assert!(state.resume_numbering(&resume(stated)).unwrap().unchanged);
            assert!(state.resume_numbering(&resume(500)).is_err());
        }
    }
}
