//! ETags name the version of a customer's documents or profile that a change was made from.
//!
//! A customer's ETag has the form `HIERARCHY-CONTRACT`. A change of the hierarchy may name the first part alone, so
//! that a simultaneous grant does not conflict with it. A partial hierarchy may instead name the ETag of an
//! excerpt with only its own accounts.

use prost::Message as _;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::parties::profile::CustomerProfile;
use reckoner_core::placement::slot_of;
use xxhash_rust::xxh3::xxh3_64;

use super::amendment::NO_CONTRACT;
use super::hierarchies::is_done;
use crate::machine::command::Command;
use crate::machine::query::View;
use crate::machine::state::{RootRow, SlotData, State};

/// The ETag of a customer or catalogue that does not exist.
pub const ABSENT: &str = "none";

/// Whether a comma-separated list has the `current` ETag. `*` matches everything that exists.
pub fn matches(etags: &str, current: &str) -> bool {
    etags.split(',').any(|etag| etag == current || etag == "*" && current != ABSENT)
}

/// The part of a customer's ETag that covers its hierarchy.
pub fn hierarchy_part(etag: &str) -> &str {
    etag.split('-').next().unwrap_or(etag)
}

pub fn of_profile(profile: &CustomerProfile) -> String {
    format!("{:016x}", xxh3_64(&profile.encode_to_vec()))
}

/// The rejection of a change that was made from another version of `subject`.
pub fn mismatch(subject: &str) -> Refusal {
    let detail = format!("{subject} has changed since it was read; read it again, and repeat your change");
    Refusal::new(Reason::PreconditionFailed, detail)
}

fn of_customer(row: &RootRow) -> String {
    let contract = row.contracts.last().map_or(NO_CONTRACT, |version| version.hash);
    format!("{}-{}", row.hierarchy.etag(), hex(&contract[..8]))
}

impl View {
    /// The ETag of a customer's hierarchy and contract.
    pub fn etag(&self, root: &AccountId) -> Result<String, Refusal> {
        Ok(of_customer(&self.root(root)?.row()))
    }

    /// Checks the condition of a command, if it has one.
    pub fn check_if_match(&self, command: &Command) -> Result<(), Refusal> {
        let Command::IfMatch { root, etags, command } = command else { return Ok(()) };
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        check(self.slot(slot).map(|data| &**data), root, etags, command)
    }
}

impl State {
    pub(in crate::machine) fn check_if_match(
        &self,
        root: &AccountId,
        etags: &str,
        command: &Command,
    ) -> Result<(), Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        check(self.slots[usize::from(slot.0)].as_ref().map(|live| &live.data), root, etags, command)
    }
}

/// A command that has already been executed passes, because it is repeated if its reply is lost.
fn check(data: Option<&SlotData>, root: &AccountId, etags: &str, command: &Command) -> Result<(), Refusal> {
    let customer = data.and_then(|data| Some((data, data.roots.number_of(root)?)));
    let is_met = match command {
        Command::PutHierarchy { job, .. }
        | Command::PutContract { job, .. }
        | Command::BackdateContract { job, .. } => match customer {
            None => matches(etags, ABSENT),
            Some((data, number)) => {
                let row = data.roots[number].row();
                is_done(&row.jobs, job) || matches_hierarchy(&row, etags, command) || matches(etags, &of_customer(&row))
            }
        },
        Command::UpdateProfile { change, .. } => customer.is_some_and(|(data, number)| {
            let profile = data.customer_profiles.get(number).current;
            matches(etags, &of_profile(&profile)) || profile.changed(change).is_ok_and(|changed| changed == profile)
        }),
        _ => return Err(Refusal::new(Reason::Malformed, "this command cannot have a condition")),
    };
    if is_met { Ok(()) } else { Err(mismatch(&format!("customer '{root}'"))) }
}

fn matches_hierarchy(row: &RootRow, etags: &str, command: &Command) -> bool {
    let Command::PutHierarchy { document, .. } = command else { return false };
    let part = HierarchyDocument::from_json(document).ok().filter(|document| document.partial);
    let excerpt = part.and_then(|part| row.hierarchy.excerpt(&part).ok());
    excerpt.iter().chain([&*row.hierarchy]).any(|hierarchy| matches(etags, &hierarchy.etag()))
}
