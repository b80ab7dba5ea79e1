//! Creates a customer with one account from its hierarchy document, in one step.

use reckoner_core::account::directory::ALWAYS;
use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;

use crate::machine::command::{DOCUMENT_BYTES_MAX, Done};
use crate::machine::customers::hierarchies::{is_done, read_document, refuse_problems};
use crate::machine::state::State;

impl State {
    pub(in crate::machine) fn create_customer(
        &mut self,
        bytes: &[u8],
        job: &str,
        generation: u32,
    ) -> Result<Done, Refusal> {
        let document: HierarchyDocument = read_document(bytes, DOCUMENT_BYTES_MAX)?;
        refuse_problems(document.check())?;
        if !document.has_only_root() {
            return Err(Refusal::new(Reason::InvalidDocument, "the hierarchy has other accounts; apply it as a job"));
        }
        let (root, slot) = (&document.root, slot_of(document.root.as_str()));
        let is_account = !self.memberships(root)?.is_empty();
        let roots = self.slots[usize::from(slot.0)].as_ref().map(|live| &live.data.roots);
        let customer = roots.and_then(|roots| roots.get(roots.number_of(root)?));
        if customer.is_some_and(|customer| is_done(&customer.row().jobs, job)) {
            return Ok(Done::Unchanged);
        }
        if is_account || customer.is_some() {
            let detail = format!("account '{root}' already exists; apply the hierarchy as a job");
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }

        self.check_catalogue(&document)?;
        self.create_hierarchy(&document, bytes, job, generation)?;
        self.put_directory(root, root, &[ALWAYS], generation).expect("the name was free");
        Ok(Done::Changed)
    }
}
