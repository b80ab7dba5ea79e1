//! Customers that come as rows: each has a verdict of its own.

use std::sync::Arc;

use reckoner_core::account::directory::belongs_to;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal, refusal_of};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::work::Work;
use reckoner_core::parties::profile::{CustomerProfile, ProfileChange};
use reckoner_core::placement::slot_of;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ANY_CUSTOMER;
use reckoner_terms::holdings::memo::Memo;
use reckoner_terms::standard::StandardContract;

use super::amendment::check_offered;
use super::contract_version::{AutomaticBills, ContractVersion};
use super::hierarchies::{add_member, catalogue_number, check_member_room, check_root_room};
use super::profiles::tax_address::AddressCheck;
use super::sign_up_start::Start;
use super::versions::check_balances;
use crate::machine::command::{Done, Enrolment};
use crate::machine::metering::undated_usage::check_days;
use crate::machine::record::customer::Customer;
use crate::machine::record::root_row::RootRow;
use crate::machine::record::template::Template;
use crate::machine::state::{State, newest};

pub use super::sign_up_start::MAIN_SUBSCRIPTION;

const NEEDS_UPGRADE: &str = "a sign-up with `zone`, `day`, `at_once` or `trial_until` needs every node to run this \
                                 release; finish the upgrade and try again";

/// Customers of one entry: some 30 milliseconds, behind which usage waits.
pub const ENROLLED_MAX: usize = 10_000;

/// Enrolments of one entry: each checks its contract.
pub const ENROLMENTS_MAX: usize = 32;

/// Steps of that check, some 5 milliseconds. Whoever proposes it has checked all of it.
const CHECK_STEPS_MAX: u64 = 500_000;

/// Standard contracts that have passed their check, by everything that the check reads.
static CHECKED: Memo<Contract> = Memo::new();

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
        let template = self.template_of(enrolment)?;
        let addresses = enrolment.profiles.first().and_then(|_| {
            let anybody = Customer::decoded(new_row(&anybody(), enrolment, template.as_ref(), 1), true);
            self.address_check((&anybody, &enrolment.catalogue))
        });
        let (mut same, mut refused) = (Vec::new(), Vec::new());
        for (at, (name, _)) in (0..).zip(&enrolment.customers) {
            let is_new = Start::of(enrolment, at as usize).and_then(|start| {
                let new = NewCustomer { name, enrolment, template: template.as_ref(), start };
                self.enrol_one(&new, (enrolment.profiles.get(at as usize), addresses.as_ref()), generation)
            });
            match is_new {
                Ok(true) => (),
                Ok(false) => same.push(at),
                Err(refusal) => refused.push((at, refusal)),
            }
        }
        Ok(Done::Enrolled { same, refused })
    }

    /// Checks the terms as it would check the documents of one customer.
    fn template_of(&self, enrolment: &Enrolment) -> Result<Option<Arc<Template>>, Refusal> {
        let (Enrolment { catalogue, first, .. }, anybody) = (enrolment, anybody());
        let row = new_row(&anybody, enrolment, None, 1);
        self.check_catalogue(&row.hierarchy.document(None))?;
        let Some(text) = &enrolment.contract else { return Ok(None) };

        let standard = StandardContract::shared(text)?;
        let version = self.catalogues.get(catalogue).and_then(|versions| newest(versions, &anybody));
        let compiled = version.and_then(|version| self.compiled.get(&version.hash)).map(Arc::as_ref);
        let contract = checked(&standard, compiled, &row.hierarchy)?;
        let catalogue_of = |cycle| self.catalogue_of(catalogue, &anybody, cycle);
        if !supports(self.machine, Feature::DayLogs) {
            let version = Template::share(&standard, 0, AutomaticBills::default()).version(&anybody, *first, 1);
            check_days(&version.document()?, (&catalogue_of, &row.hierarchy.calendar), (self.machine, None))?;
        }
        contract.plans().try_for_each(|(_, plan)| check_offered(&plan.plan, *first, &catalogue_of))?;
        check_balances(&row, row.hierarchy.payers(), Some(&contract))?;
        Ok(Some(Template::share(&standard, contract.needed_stages(), AutomaticBills::of(&contract))))
    }

    /// Whether the customer is new.
    fn enrol_one(
        &mut self,
        new: &NewCustomer<'_>,
        (fields, addresses): (Option<&ProfileChange>, Option<&AddressCheck>),
        generation: u32,
    ) -> Result<bool, Refusal> {
        let NewCustomer { name, enrolment, template, ref start } = *new;
        let (slot, mut row) = (slot_of(name.as_str()), new_row(name, enrolment, template, start.day(enrolment.first)));
        self.check_owned(slot)?;
        let profile = fields.map(|fields| CustomerProfile::default().changed(fields)).transpose()?;
        if let Some(live) = &self.slots[usize::from(slot.0)] {
            // Every root is a member, and those are found by hash: far fewer names are read than in a sorted map.
            let is_member = live.data.series.member_of(&live.series_index, name.as_str()).is_some();
            if let Some(number) = is_member.then(|| live.data.roots.number_of(name)).flatten() {
                let known = &live.data.roots[number];
                if start.is_implied {
                    check_not_ending(known)?;
                }
                check_same(known, new, self.machine)?;
                let check = |fields| check_same_profile(name, &live.data.customer_profiles.get(number).current, fields);
                return fields.map_or(Ok(()), check).map(|()| false);
            }
            if let Some(other) = live.data.directory.memberships(name).first() {
                let detail =
                    format!("account '{name}' {}; choose a different name for the customer", belongs_to(&other.root));
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            if is_member {
                live.check_reusable(name, enrolment.first)?;
            }
            check_root_room(live)?;
            check_member_room(live, live.data.roots.len() as u32, &row.hierarchy)?;
        }
        start.check_trial()?;
        addresses.zip(profile.as_ref()).map_or(Ok(()), |(addresses, profile)| addresses.check(name, profile))?;

        // Nothing is refused from here on.
        start.write_to(&mut row);
        let is_plain = start.is_plain() && row.has_plain_terms();
        if !is_plain && supports(self.machine, Feature::CustomerChanges) {
            row.skip_subscription_events(self.stamp);
        }
        let live = self.slot_mut(slot, generation)?;
        row.catalogue = catalogue_number(live, &enrolment.catalogue);
        let number = live.push_customer(Customer::new(row, true));
        live.data.admit_to_cohort(number, is_plain);
        add_member(live, number, name, false);
        if let Some(profile) = profile {
            self.put_profile((slot, number), profile, true);
        }
        Ok(true)
    }
}

/// One customer of an enrolment.
struct NewCustomer<'e> {
    name: &'e AccountId,
    enrolment: &'e Enrolment,
    template: Option<&'e Arc<Template>>,
    start: Start,
}

fn anybody() -> AccountId {
    AccountId::new(ANY_CUSTOMER).expect("it is a name")
}

fn new_row(name: &AccountId, enrolment: &Enrolment, template: Option<&Arc<Template>>, start_day: u8) -> RootRow {
    let Enrolment { catalogue, first, close, grace, wave, .. } = enrolment;
    let hierarchy = Hierarchy::single(name, catalogue, *first, *close, *grace).in_wave(wave.clone());
    let contracts = Arc::new(Vec::from_iter(template.map(|template| template.version(name, *first, start_day))));
    RootRow { contracts, start_day, ..RootRow::new(hierarchy) }
}

/// Compiles a standard contract for the placeholder, who has `hierarchy`.
fn checked(
    standard: &Arc<StandardContract>,
    catalogue: Option<&Catalogue>,
    hierarchy: &Hierarchy,
) -> Result<Arc<Contract>, Refusal> {
    let mut hasher = blake3::Hasher::new();
    hasher.update(&standard.hash).update(&catalogue.map_or(Hash::default(), |catalogue| catalogue.hash));
    let key = hasher.update(&hierarchy.document(None).canonical()).finalize().into();
    if let Some(known) = CHECKED.get(&key) {
        return Ok(known);
    }
    let document = Template::share(standard, 0, AutomaticBills::default()).version(&hierarchy.root, hierarchy.first, 1);
    let work = Work::trusting(CHECK_STEPS_MAX);
    let contract = Contract::without_hash(&document.document()?, catalogue, Some(hierarchy), &work);
    Ok(CHECKED.insert(key, Arc::new(contract.map_err(|problems| refusal_of(&problems))?), standard.text().len()))
}

/// A sign-up that would start today is not a repetition if the customer has left: nothing would bill its return.
fn check_not_ending(known: &Customer) -> Result<(), Refusal> {
    let Some(day) = known.settings().ends_on else { return Ok(()) };
    let detail = format!(
        "customer '{}' already exists and has the end date {}; withdraw that date before the final bill, or sign the \
         customer up under a new id",
        known.name(),
        day.date()
    );
    Err(Refusal::new(Reason::VersionConflict, detail))
}

/// The day of the month on which a customer's first contract starts, if that is a standard contract.
fn start_day(known: &Customer) -> Option<u8> {
    let row = known.row();
    StandardContract::of_filled(row.contracts.first()?.whole()?, known.name(), known.first()).map(|(_, day)| day)
}

/// Fields that the sign-up omits may have been set since.
fn check_same_profile(name: &AccountId, known: &CustomerProfile, fields: &ProfileChange) -> Result<(), Refusal> {
    if known.changed(fields).is_ok_and(|profile| profile == *known) {
        return Ok(());
    }
    let detail =
        format!("customer '{name}' already exists with a different profile; choose another id, or update the profile");
    Err(Refusal::new(Reason::VersionConflict, detail).with_next_step(NextStep::UpdateProfile))
}

/// A customer that is there is the same one where all that the row says is so, with its first contract.
fn check_same(known: &Customer, new: &NewCustomer<'_>, machine: u32) -> Result<(), Refusal> {
    let (NewCustomer { name, enrolment, template, start }, row) = (new, known.row());
    let contract = |first, day| template.map(|template| template.version(name, first, day));
    let (first, has_contract) = if supports(machine, Feature::CustomerChanges) {
        let first = start.first_cycle(&row);
        (first, start.has_contract(&row, contract(first, 1).as_ref()))
    } else {
        let (first, day) = match start.is_implied {
            true => (known.first(), start_day(known).unwrap_or(1)),
            false => (enrolment.first, start.day(enrolment.first)),
        };
        let hash = |version: &ContractVersion| version.hash;
        (first, row.contracts.first().map(hash) == contract(first, day).as_ref().map(hash))
    };
    let hierarchy = &row.hierarchy;
    let difference = if hierarchy.catalogue != enrolment.catalogue {
        format!("catalogue '{}'", hierarchy.catalogue)
    } else if !start.has_calendar(&hierarchy.calendar) {
        format!("billing day {} in {}", hierarchy.calendar.day(), hierarchy.calendar.zone().unwrap_or("UTC"))
    } else if hierarchy.first != first {
        format!("the first cycle {}", hierarchy.first)
    } else if !has_contract {
        "a different contract or start date".to_owned()
    } else if (hierarchy.close, hierarchy.grace) != (enrolment.close, enrolment.grace) {
        "a different close mode or grace period".to_owned()
    } else if enrolment.wave.is_some() && hierarchy.wave != enrolment.wave {
        hierarchy.wave.as_ref().map_or_else(|| "no wave".to_owned(), |wave| format!("the wave '{wave}'"))
    } else {
        return Ok(());
    };
    let advice = match supports(machine, Feature::Profiles) {
        false => "an import cannot change an existing customer, so apply a document instead",
        true => "choose another id, or change the customer's subscriptions or documents",
    };
    let detail = format!("customer '{name}' already exists with {difference}; {advice}");
    Err(Refusal::new(Reason::VersionConflict, detail))
}
