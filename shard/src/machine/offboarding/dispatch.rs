//! Applies an offboarding request, after the checks that all its actions share.

use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{DAY, Timestamp};
use reckoner_core::placement::slot_of;

use super::request::{OffboardingAction, OffboardingRequest};
use super::{deletion, end};
use crate::machine::command::{Done, Effect};
use crate::machine::state::{SlotData, State, unknown_root};

impl State {
    pub(in crate::machine) fn offboard(
        &mut self,
        OffboardingRequest { root, action }: &OffboardingRequest,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        if !supports(self.machine, Feature::Profiles) {
            let detail = "this request needs every node to run this release; finish the upgrade first";
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        let (slot, now, machine) = (slot_of(root.as_str()), self.stamp, self.machine);
        self.check_owned(slot)?;
        let live = self.slots[usize::from(slot.0)].as_mut().ok_or_else(|| unknown_root(root))?;
        if *action == OffboardingAction::Delete && !live.data.deleted_accounts(root).is_empty() {
            return Ok(Done::Unchanged);
        }
        let number = live.data.root_number(root)?;
        live.data.roots[number].check_not_halted()?;
        if live.data.roots[number].is_busy() {
            let detail = format!("bills of customer '{root}' are being computed; try again after they are issued");
            return Err(Refusal::new(Reason::CloseOldestFirst, detail));
        }

        let is_complete = supports(machine, Feature::CompleteOffboarding);
        if is_complete && matches!(action, OffboardingAction::Delete | OffboardingAction::Erase) {
            check_nothing_to_bill(&live.data, number, now)?;
        }

        match action {
            OffboardingAction::EndOn(day) => {
                end::set_end(live, number, Some(Timestamp(i64::from(day.0).saturating_mul(DAY))), now)
            }
            OffboardingAction::EndNow => end::end_now(live, number, (now, machine)),
            OffboardingAction::WithdrawEnd => end::set_end(live, number, None, now),
            OffboardingAction::Delete => deletion::delete(live, number, is_complete.then_some(now))
                .inspect(|_| _ = self.erase_profile(slot, number)),
            OffboardingAction::Erase => self.erase(slot, number, effects),
        }
    }
}

/// Rejects the removal of a customer whose authorized, unpriced or unbillable usage may still be charged.
fn check_nothing_to_bill(data: &SlotData, number: u32, now: Timestamp) -> Result<(), Refusal> {
    let root = &data.roots[number];
    let held = data.holds.iter().flat_map(|holds| holds.of_customer(number, now)).map(|hold| hold.expires).max();
    let unpriced = data.unpriced_cycles().find(|(customer, ..)| *customer == root.name());
    let (obstacle, next_step) = match (held, unpriced, root.cycles().unbillable.keys().next()) {
        (Some(expires), ..) => (format!("authorized usage; settle or release it, or wait until {expires}"), None),
        (_, Some((_, cycle, _)), _) => {
            (format!("unpriced usage in {cycle}; bill or dismiss it"), Some(NextStep::ListUnpriced))
        }
        (.., Some(cycle)) => (
            format!("charges in {cycle} that cannot be computed; correct its documents, and issue its bills"),
            Some(NextStep::IssueBills),
        ),
        _ => return Ok(()),
    };
    Err(Refusal::new(Reason::InUse, format!("customer '{}' cannot be removed, because it has {obstacle}", root.name()))
        .with_next_step(next_step))
}
