//! Customers that come as rows: each has a verdict of its own, and becomes a plain customer if it can.

use std::sync::Arc;

use super::amendment::check_offered;
use super::contract_version::AutomaticBills;
use super::hierarchies::{add_member, catalogue_number, check_member_room, check_root_room};
use super::roots::Root;
use super::sign_up_start::Start;
use super::tax_address::AddressCheck;
use super::versions::check_balances;
use crate::account::directory::belongs_to;
use crate::account::tree::Hierarchy;
use crate::base::id::AccountId;
use crate::base::profile::{CustomerProfile, ProfileChange};
use crate::base::refusal::{Reason, Refusal, refusal_of};
use crate::base::rules::{Feature, supports};
use crate::base::work::Work;
use crate::contract::document::{ANY_CUSTOMER, ContractDocument};
use crate::contract::standard::StandardContract;
use crate::contract::terms::Contract;
use crate::machine::command::{Done, Enrolment};
use crate::machine::plain::plain_root::{PlainRoot, Profile};
use crate::machine::state::{State, newest};
use crate::placement::slot_of;
use crate::usage::series::NONE;

pub use super::sign_up_start::MAIN_SUBSCRIPTION;
pub use super::timing_warnings::sign_up_warning;

#[doc(hidden)]
const NEEDS_UPGRADE: &str = "a sign-up with `zone`, `day`, `at_once` or `trial_until` needs every node to run this \
                                 release; finish the upgrade and try again";

/// Customers of one entry: some 30 milliseconds, behind which usage waits.
pub const ENROLLED_MAX: usize = 10_000;

/// Enrolments of one entry: each checks its contract.
pub const ENROLMENTS_MAX: usize = 32;

/// Steps of that check, some 5 milliseconds. Whoever proposes it has checked all of it.
const CHECK_STEPS_MAX: u64 = 500_000;

impl State {
    /// Refused as a whole where the terms are wrong; else each customer is created, is there already, or is refused.
    pub(in crate::machine) fn enrol(&mut self, enrolment: &Enrolment, generation: u32) -> Result<Done, Refusal> {
        if enrolment.is_start_implied || !enrolment.profiles.is_empty() {
            self.check_has_profiles()?;
            self.check_has_locations(&enrolment.profiles)?;
        }
        let has_dates = !enrolment.zone.is_default() || !enrolment.dates.is_empty();
        if has_dates && !supports(self.machine, Feature::CustomerChanges) {
            return Err(Refusal::new(Reason::ResourceExhausted, NEEDS_UPGRADE));
        }
        let (profile, automatic) = self.profile_of(enrolment)?;
        let anybody = AccountId::new(ANY_CUSTOMER).expect("it is a name");
        let addresses = enrolment.profiles.first().and_then(|_| {
            self.address_check((&Root::Plain(new_customer(&anybody, &profile, enrolment, 1)), &enrolment.catalogue))
        });
        let (mut same, mut refused) = (Vec::new(), Vec::new());
        for (at, (name, day)) in (0..).zip(&enrolment.customers) {
            let is_new = Start::of(enrolment, at as usize).and_then(|start| {
                let new = new_customer(name, &profile, enrolment, if start.is_plain() { *day } else { 1 });
                self.enrol_one(
                    new,
                    (enrolment.profiles.get(at as usize), addresses.as_ref()),
                    &start,
                    automatic,
                    generation,
                )
            });
            match is_new {
                Ok(true) => (),
                Ok(false) => same.push(at),
                Err(refusal) => refused.push((at, refusal)),
            }
        }
        Ok(Done::Enrolled { same, refused })
    }

    /// Checks the terms as it would check the documents of one customer, and answers which bills they make unasked.
    fn profile_of(&mut self, enrolment: &Enrolment) -> Result<(Arc<Profile>, AutomaticBills), Refusal> {
        let Enrolment { catalogue, first, close, grace, wave, .. } = enrolment;
        let terms = || (*close, *grace, wave.clone());
        let anybody = AccountId::new(ANY_CUSTOMER).expect("it is a name");
        let hierarchy = Hierarchy::single(&anybody, catalogue, *first, *close, *grace).in_wave(wave.clone());
        self.check_catalogue(&hierarchy.document(None))?;
        let Some(text) = &enrolment.contract else {
            return Ok((self.profiles.share(catalogue.clone(), terms(), None, 0), AutomaticBills::default()));
        };

        let standard = StandardContract::read(text)?;
        let filled = standard.filled(&anybody, first.start());
        let document = ContractDocument::from_json(&filled).map_err(|error| {
            Refusal::new(
                Reason::InvalidDocument,
                format!("the standard contract is invalid after its placeholders are filled in: {error}"),
            )
        })?;
        let version = self.catalogues.get(catalogue).and_then(|versions| newest(versions, &anybody));
        let compiled = version.and_then(|version| self.compiled.get(&version.hash)).map(Arc::as_ref);
        let contract =
            Contract::compile_within(&document, compiled, Some(&hierarchy), &Work::trusting(CHECK_STEPS_MAX));
        let contract = contract.map_err(|problems| refusal_of(&problems))?;
        let catalogue_of = |cycle| self.catalogue_of(catalogue, &anybody, cycle);
        contract.plans().try_for_each(|(_, own)| check_offered(&own.plan, *first, &catalogue_of))?;

        let without = self.profiles.share(catalogue.clone(), terms(), None, 0);
        check_balances(&new_customer(&anybody, &without, enrolment, 1).row(), hierarchy.payers(), Some(&contract))?;
        let profile = self.profiles.share(catalogue.clone(), terms(), Some(standard), contract.needed_stages());
        Ok((profile, AutomaticBills::of(&contract)))
    }

    /// Whether the customer is new.
    fn enrol_one(
        &mut self,
        mut new: PlainRoot,
        (fields, addresses): (Option<&ProfileChange>, Option<&AddressCheck>),
        start: &Start,
        automatic: AutomaticBills,
        generation: u32,
    ) -> Result<bool, Refusal> {
        let (name, slot) = (new.name.clone(), slot_of(new.name.as_str()));
        self.check_owned(slot)?;
        let profile = fields.map(|fields| CustomerProfile::default().changed(fields)).transpose()?;
        if let Some(live) = &self.slots[usize::from(slot.0)] {
            // Every root is a member, and those are found by hash: far fewer names are read than in a sorted map.
            let is_member = live.data.series.member_of(&live.series_index, name.as_str()).is_some();
            if let Some(number) = is_member.then(|| live.data.roots.number_of(&name)).flatten() {
                let known = &live.data.roots[number];
                if start.is_implied {
                    check_not_ending(known)?;
                }
                check_same(known, new, start, self.machine)?;
                let check =
                    |fields| check_same_profile(&name, &live.data.customer_profiles.get(number).current, fields);
                return fields.map_or(Ok(()), check).map(|()| false);
            }
            if let Some(other) = live.data.directory.memberships(&name).first() {
                let detail =
                    format!("account '{name}' {}; choose a different name for the customer", belongs_to(&other.root));
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            if is_member {
                live.check_reusable(&name, new.first)?;
            }
            check_root_room(live)?;
            check_member_room(live, live.data.roots.len() as u32, &new.hierarchy())?;
        }
        start.check_trial()?;
        addresses.zip(profile.as_ref()).map_or(Ok(()), |(addresses, profile)| addresses.check(&name, profile))?;

        // Nothing is refused from here on.
        let (now, raises_events) = (self.stamp, supports(self.machine, Feature::CustomerChanges));
        let live = self.slot_mut(slot, generation)?;
        new.catalogue = catalogue_number(live, &new.profile.catalogue);
        live.opens.push(new.first.ordinal());
        let number = live.data.roots.push(Root::Plain(new));
        add_member(live, number, &name, false);

        // Bills outside a close are nothing that plain customers have.
        if automatic != AutomaticBills::default() {
            Arc::make_mut(&mut live.row_mut(number).contracts)[0].automatic = automatic;
        }
        if !start.is_plain() {
            start.write_to(live.row_mut(number));
            live.opens[number as usize] = live.data.roots[number].open_ordinal();
        }
        if raises_events && live.data.roots[number].plain().is_none() {
            live.row_mut(number).skip_subscription_events(now);
        }
        if let Some(profile) = profile {
            self.put_profile((slot, number), profile, true);
        }
        Ok(true)
    }
}

fn new_customer(name: &AccountId, profile: &Arc<Profile>, enrolment: &Enrolment, day: u8) -> PlainRoot {
    PlainRoot {
        name: name.clone(),
        profile: profile.clone(),
        catalogue: 0,
        first: enrolment.first,
        day,
        residence: Default::default(),
        until: enrolment.first,
        cut: None,
        bills: 0,
        last_bill: [0; 32],
        series: 0,
        newest: NONE,
        extras: None,
    }
}

/// A sign-up that would start today is not a repetition if the customer has left: nothing would bill its return.
fn check_not_ending(known: &Root) -> Result<(), Refusal> {
    let Some(day) = known.own_hierarchy().and_then(|own| own.ends_on) else { return Ok(()) };
    let detail = format!(
        "customer '{}' already exists and has the end date {}; withdraw that date before the final bill, or sign the \
         customer up under a new id",
        known.name(),
        day.date()
    );
    Err(Refusal::new(Reason::VersionConflict, detail))
}

/// The day of the month on which a customer's first contract starts, if that is a standard contract.
fn start_day(known: &Root) -> Option<u8> {
    let row = known.row();
    StandardContract::of_filled(row.contracts.first()?.whole()?, known.name(), known.first()).map(|(_, day)| day)
}

/// Fields that the sign-up omits may have been set since.
fn check_same_profile(name: &AccountId, known: &CustomerProfile, fields: &ProfileChange) -> Result<(), Refusal> {
    if known.changed(fields).is_ok_and(|profile| profile == *known) {
        return Ok(());
    }
    let detail = format!(
        "customer '{name}' already exists with a different profile; choose another id, or change the profile with \
         'customers update'"
    );
    Err(Refusal::new(Reason::VersionConflict, detail))
}

/// A customer that is there is the same one where all that the row says is so, with its first contract.
fn check_same(known: &Root, mut new: PlainRoot, start: &Start, machine: u32) -> Result<(), Refusal> {
    let row = known.row();
    let has_contract = if supports(machine, Feature::CustomerChanges) {
        (new.first, new.day) = (start.first_cycle(&row), 1);
        start.has_contract(&row, new.contract().as_ref())
    } else {
        if start.is_implied {
            (new.first, new.day) = (known.first(), start_day(known).unwrap_or(1));
        }
        row.contracts.first().map(|version| version.hash) == new.contract().map(|version| version.hash)
    };
    let (hierarchy, profile) = (&row.hierarchy, &new.profile);
    let difference = if hierarchy.catalogue != profile.catalogue {
        format!("catalogue '{}'", hierarchy.catalogue)
    } else if !start.has_calendar(&hierarchy.calendar) {
        format!("billing day {} in {}", hierarchy.calendar.day(), hierarchy.calendar.zone().unwrap_or("UTC"))
    } else if hierarchy.first != new.first {
        format!("the first cycle {}", hierarchy.first)
    } else if !has_contract {
        "a different contract or start date".to_owned()
    } else if (hierarchy.close, hierarchy.grace) != (profile.close, profile.grace) {
        "a different close mode or grace period".to_owned()
    } else if profile.wave.is_some() && hierarchy.wave != profile.wave {
        hierarchy.wave.as_ref().map_or_else(|| "no wave".to_owned(), |wave| format!("the wave '{wave}'"))
    } else {
        return Ok(());
    };
    let advice = match supports(machine, Feature::Profiles) {
        false => "an import cannot change an existing customer, so apply a document instead",
        true => "choose another id, or change the customer with 'subscriptions' or by applying a document",
    };
    let detail = format!("customer '{}' already exists with {difference}; {advice}", new.name);
    Err(Refusal::new(Reason::VersionConflict, detail))
}
