//! Changes and reads customer profiles. A plain customer stays plain when its profile changes.

pub mod cycle_address;
pub(super) mod recipients;
pub(in crate::machine) mod table;
pub(super) mod tax_address;

use std::collections::BTreeSet;

use reckoner_core::base::id::{AccountId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::parties::location::TaxAddress;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::profile::{CustomerProfile, LOCATION_NEEDS_UPGRADE, ProfileChange};
use reckoner_core::placement::slot_of;
pub use table::{ProfileHistory, ProfileVersion};

use self::tax_address::is_same_place;
use crate::machine::command::Done;
use crate::machine::query::View;
use crate::machine::state::{SlotData, State, unknown_root};

/// Earlier versions of one profile. Every change decodes all of them.
const PROFILE_VERSIONS_MAX: usize = 1_200;

impl State {
    /// Merges a change into the stored profile, so that concurrent changes to different fields all take effect.
    pub(in crate::machine) fn update_profile(
        &mut self,
        root: &AccountId,
        change: &ProfileChange,
    ) -> Result<Done, Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        self.check_has_profiles()?;
        self.check_has_locations(std::slice::from_ref(change))?;
        let data = &self.slots[usize::from(slot.0)].as_ref().ok_or_else(|| unknown_root(root))?.data;
        let number = data.root_number(root)?;
        data.roots[number].check_not_halted()?;

        let history = data.customer_profiles.get(number);
        if history.earlier.len() >= PROFILE_VERSIONS_MAX {
            let detail = format!(
                "the bills of customer '{root}' use {PROFILE_VERSIONS_MAX} versions of its profile, which is the \
                 limit; create a new customer for the new details"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        let profile = history.current.changed(change)?;
        if history.is_erased && !profile.is_empty() {
            let detail = format!(
                "customer '{root}' was erased, so its profile cannot be filled again; stop updating this customer, or \
                 create a new one"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        // A stored address that lacks a part does not keep the customer from changing its other details.
        let (rules, before, customer) = (Rules::of(self.machine), &history.current, &data.roots[number]);
        let place = |of: &CustomerProfile| (of.residence(rules), of.location(), of.address.clone());
        let check = (place(before) != place(&profile))
            .then(|| self.address_check((customer, &data.catalogues[usize::from(customer.catalogue())])))
            .flatten();
        check.iter().try_for_each(|check| check.check(root, &profile))?;
        let was_decided = check.is_none_or(|check| check.check(root, before).is_ok());
        Ok(if self.put_profile((slot, number), profile, was_decided) { Done::Changed } else { Done::Unchanged })
    }

    /// Sets the profile for a customer's next bills, with the tax rates that follow from it. Cycles that have ended
    /// keep the earlier address if that `was_decided`, which means that it could decide the tax rate.
    pub(super) fn put_profile(
        &mut self,
        (slot, number): (Slot, u32),
        profile: CustomerProfile,
        was_decided: bool,
    ) -> bool {
        let rules = Rules::of(self.machine);
        let (residence, location) = (profile.residence(rules), profile.location());
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer exists");
        let mut history = live.data.customer_profiles.get(number);
        if history.current == profile {
            return false;
        }
        live.thaw();

        let root = &live.data.roots[number];
        let (mut bills, cycle) = (root.bill_count(), root.calendar().cycle_at(self.stamp));
        let before =
            TaxAddress { residence: history.current.residence(rules), location: &history.current.location(), rules };
        let has_moved = rules.fixes_tax_addresses && !is_same_place(before, residence, &location);
        if has_moved
            && was_decided
            && before.residence.country().is_some()
            && history.moved_in < cycle.ordinal()
            && root.open() < cycle
        {
            live.keep_tax_address(number, cycle);
            // The bill of an ended cycle shows the address that it is taxed for.
            bills = bills.max(history.after + 1);
        }
        history.moved_in = if has_moved { cycle.ordinal() } else { history.moved_in };
        history.set(profile, bills);
        live.data.customer_profiles.put(number, &history);
        live.set_tax_address(number, (residence, location), rules);
        true
    }

    /// Returns whether the profile changed.
    fn clear_profile(&mut self, slot: Slot, number: u32) -> bool {
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer exists");
        let mut history = live.data.customer_profiles.get(number);
        if history.current.is_empty() {
            return false;
        }
        history.set(CustomerProfile::default(), live.data.roots[number].bill_count());
        live.thaw();
        live.data.customer_profiles.put(number, &history);
        true
    }

    /// Stops counting the stored tax ids that are no VAT ids, and marks the addresses without a country, in the cycles
    /// that have not fixed their address.
    pub(in crate::machine) fn check_stored_addresses(&mut self) {
        let rules = Rules::of(self.machine);
        for live in self.slots.iter_mut().flatten() {
            for number in live.data.customer_profiles.numbers() {
                let profile = live.data.customer_profiles.get(number).current;
                let residence = profile.residence(rules);
                if !profile.tax_id.is_empty() && !residence.has_tax_id() || residence.lacks_country() {
                    live.thaw();
                    live.set_tax_address(number, (residence, profile.location()), rules);
                }
            }
        }
    }

    /// Keeps only the invoice fields of the versions that bills use. Returns whether the profile changed.
    pub(in crate::machine) fn erase_profile(&mut self, slot: Slot, number: u32) -> bool {
        let is_changed = self.clear_profile(slot, number);

        // A void still needs a location, so the one that the last bill shows stays.
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer exists");
        let root = &live.data.roots[number];
        let billed = live.data.customer_profiles.get(number).of_bill(root.bill_count()).unwrap_or_default().location();
        let residence = Some(root.row()).filter(|row| is_changed && row.location != billed).map(|row| row.residence);
        if let Some(residence) = residence {
            live.set_tax_address(number, (residence, billed), Rules::of(self.machine));
        }
        is_changed
    }

    /// Keeps the profile of an erased customer empty. Returns whether the customer was not marked before.
    pub(in crate::machine) fn mark_erased(&mut self, slot: Slot, number: u32) -> bool {
        let live = self.slots[usize::from(slot.0)].as_mut().expect("the customer exists");
        let history = live.data.customer_profiles.get(number);
        if !supports(self.machine, Feature::Locations) || history.is_erased {
            return false;
        }
        live.thaw();
        live.data.customer_profiles.put(number, &ProfileHistory { is_erased: true, ..history });
        true
    }

    pub(super) fn check_has_locations(&self, changes: &[ProfileChange]) -> Result<(), Refusal> {
        if !supports(self.machine, Feature::Locations) && changes.iter().any(ProfileChange::has_location) {
            return Err(Refusal::new(Reason::ResourceExhausted, LOCATION_NEEDS_UPGRADE));
        }
        Ok(())
    }

    /// The rejection is retryable, because a node proposes profiles only when the shard is about to be upgraded.
    pub(super) fn check_has_profiles(&self) -> Result<(), Refusal> {
        if !supports(self.machine, Feature::Profiles) {
            let detail = "sign-ups and profiles are available when the cluster has finished its upgrade; try again";
            return Err(Refusal::new(Reason::ResourceExhausted, detail));
        }
        Ok(())
    }
}

impl SlotData {
    fn listed_profile(&self, number: u32) -> CustomerProfile {
        let (mut profile, root) = (self.customer_profiles.get(number).current, &self.roots[number]);
        let may_have_name = profile.name.is_empty() && root.may_have_bill_to();
        let contract = may_have_name.then(|| root.row().contracts.last().cloned()).flatten();
        if let Some(contract) = contract {
            let entries = contract.bill_to();
            let entry = BillToDocument::of(&entries, root.name());
            profile.name = entry.and_then(|entry| entry.name.clone()).unwrap_or_default();
        }
        profile
    }
}

impl View {
    /// The current profile, which is empty if none was set.
    pub fn profile(&self, root: &AccountId) -> Result<CustomerProfile, Refusal> {
        Ok(self.profile_history(root)?.current)
    }

    pub fn profile_history(&self, root: &AccountId) -> Result<ProfileHistory, Refusal> {
        let data = self.slot_of_root(root)?;
        Ok(data.customer_profiles.get(data.root_number(root)?))
    }

    /// The profile for lists and search. A missing name comes from the `bill_to` of the customer's own contract.
    pub fn listed_profile(&self, root: &AccountId) -> Result<CustomerProfile, Refusal> {
        let data = self.slot_of_root(root)?;
        Ok(data.listed_profile(data.root_number(root)?))
    }

    /// The name of a payer for lists. Another payer than the customer has it in the latest contract's `bill_to`.
    pub fn listed_name(&self, root: &AccountId, payer: &str) -> String {
        if payer == root.as_str() {
            return self.listed_profile(root).unwrap_or_default().name;
        }
        let latest = self.contracts(root).ok().and_then(|versions| versions.last().cloned());
        let entries = latest.map(|version| version.bill_to()).unwrap_or_default();
        let entry = payer.parse().ok().and_then(|payer| BillToDocument::of(&entries, &payer));
        entry.and_then(|entry| entry.name.clone()).unwrap_or_default()
    }

    /// The first `most` customers after an id whose [listed profile](View::listed_profile) matches.
    pub fn roots_matching(
        &self,
        after: Option<&AccountId>,
        most: usize,
        matches: &dyn Fn(&AccountId, &CustomerProfile) -> bool,
    ) -> BTreeSet<&AccountId> {
        let mut found = BTreeSet::new();
        for data in self.slots.values() {
            for (root, number) in data.roots.by_name().from(|root| Some(root) <= after) {
                if found.len() >= most && found.last().is_none_or(|last| root > *last) {
                    break;
                }
                if matches(root, &data.listed_profile(*number)) && found.insert(root) && found.len() > most {
                    found.pop_last();
                }
            }
        }
        found
    }
}
