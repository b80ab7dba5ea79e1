//! Deletes a customer without usage, bills or payments. A tombstone keeps its number, so counters, ledger keys and
//! payment ids can never refer to a later customer with the same name.

use std::collections::BTreeSet;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_ledger::payer::Payer;
use reckoner_rating::invoicing::cycle::Cycles;

use crate::machine::command::Done;
use crate::machine::customers::hierarchies::set_checked;
use crate::machine::query::View;
use crate::machine::record::root_row::NO_DOCUMENT;
use crate::machine::state::{LiveSlot, SlotData};

/// Answers the number of payment methods that were removed. The tombstone keeps the time `at` as its end.
pub(super) fn delete(live: &mut LiveSlot, number: u32, at: Option<Timestamp>) -> Result<Done, Refusal> {
    let payers: Vec<Payer> = live.data.books.payers_of(number).map(|(_, payer)| payer.unpack()).collect();
    check_unused(&live.data, number, &payers)?;

    live.thaw();
    let row = live.row_mut(number);
    let (name, newest) = (row.hierarchy.root.clone(), row.newest);
    // The tombstone's first cycle is the earliest in which its name can be used again.
    let reusable_from = row.cycles.carried.as_ref().map_or(CycleId::FIRST, |carried| carried.until);
    let (mut hierarchy, mut cycles) = (row.hierarchy.tombstone(), Cycles::new(reusable_from));
    (hierarchy.ends_on, cycles.ends_on) = (at, at);
    (row.hierarchy, row.cycles) = (Arc::new(hierarchy), Arc::new(cycles));
    (row.document, row.contracts, row.jobs) = (NO_DOCUMENT, Arc::default(), Arc::default());
    (row.residence, row.location, row.earlier_addresses, row.past_grants) = Default::default();
    live.data.roots.free_name(number);
    live.data.roots.set_unlisted(number, false);

    live.data.directory.put(&name, &name, &[]).expect("an entry can always be removed");
    for member in Vec::from_iter(live.data.series.members_from(newest)) {
        set_checked(live, member, true);
    }
    live.data.books_mut().remove_customer(number);
    Ok(Done::Count(payers.iter().map(|payer| payer.instruments.len() as u32).sum()))
}

fn check_unused(data: &SlotData, number: u32, payers: &[Payer]) -> Result<(), Refusal> {
    let root = &data.roots[number];
    let has_money =
        |payer: &Payer| payer.payment_count > 0 || !payer.ledger.items().is_empty() || !payer.used_names.is_empty();
    let has_moves =
        data.transfers().iter().any(|own| own.root != own.other && [&own.root, &own.other].contains(&root.name()));
    let obstacles = [
        (!root.cycles().chains.is_empty(), "bills"),
        (root.series() > 0, "usage"),
        (payers.iter().any(has_money), "payments or an opening balance"),
        (has_moves, "an account that recently moved between customers"),
    ];
    let Some((_, obstacle)) = obstacles.into_iter().find(|(applies, _)| *applies) else { return Ok(()) };
    let detail = format!(
        "customer '{}' cannot be deleted, because it has {obstacle}; end it, and then erase its personal data",
        root.name()
    );
    Err(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::EndCustomer))
}

impl SlotData {
    /// The accounts of deleted customers with this name. Empty while a customer has the name.
    pub fn deleted_accounts(&self, name: &AccountId) -> BTreeSet<&AccountId> {
        if self.roots.number_of(name).is_some() {
            return BTreeSet::new();
        }
        let tombstones = self.roots.tombstones().filter(|row| row.hierarchy.root == *name);
        let members = tombstones.flat_map(|row| self.series.members_from(row.newest));
        members.map(|member| &self.series.members[member as usize].account).collect()
    }
}

impl View {
    /// Earlier events under this name belong to a deleted customer.
    pub fn name_free_since(&self, name: &AccountId) -> Timestamp {
        let tombstones = self.slot_of_root(name).into_iter().flat_map(|data| data.roots.tombstones());
        let deleted =
            tombstones.filter(|row| row.hierarchy.root == *name).filter_map(|row| row.hierarchy.ends_on).max();
        deleted.map_or(Timestamp::FIRST, |at| Timestamp(at.0 + 1))
    }
}

impl LiveSlot {
    /// Archive pages find customers by name, so a new customer cannot share an archived cycle with a deleted one.
    pub(in crate::machine) fn check_reusable(&self, name: &AccountId, first: CycleId) -> Result<(), Refusal> {
        let SlotData { series, roots, .. } = &self.data;
        let members = series.namesakes(series.member_of(&self.series_index, name.as_str()));
        let owners = members.map(|member| &roots[series.members[member as usize].root]);
        let earliest = owners.filter(|root| root.name() == name).map(|root| root.first()).max();
        let Some(earliest) = earliest.filter(|earliest| first < *earliest) else { return Ok(()) };
        let detail = format!(
            "a deleted customer named '{name}' has archived cycles before {earliest}; start the new customer in \
             {earliest} or later, or choose a different name"
        );
        Err(Refusal::new(Reason::EffectiveTooEarly, detail))
    }
}
