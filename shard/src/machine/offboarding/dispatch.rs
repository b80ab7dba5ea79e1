//! Applies an offboarding request, after the checks that all its actions share.

use super::request::{OffboardingAction, OffboardingRequest};
use super::{deletion, end};
use crate::base::refusal::{Reason, Refusal};
use crate::base::rules::{Feature, supports};
use crate::base::time::{DAY, Timestamp};
use crate::machine::command::{Done, Effect};
use crate::machine::state::{State, unknown_root};
use crate::placement::slot_of;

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
        let (slot, now) = (slot_of(root.as_str()), self.stamp);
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

        match action {
            OffboardingAction::EndOn(day) => {
                end::set_end(live, number, Some(Timestamp(i64::from(day.0).saturating_mul(DAY))), now)
            }
            OffboardingAction::EndNow => end::end_now(live, number, now),
            OffboardingAction::WithdrawEnd => end::set_end(live, number, None, now),
            OffboardingAction::Delete => {
                deletion::delete(live, number).inspect(|_| _ = self.erase_profile(slot, number))
            }
            OffboardingAction::Erase => self.erase(slot, number, effects),
        }
    }
}
