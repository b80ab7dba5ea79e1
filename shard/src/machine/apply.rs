//! `State::apply`: one entry into the state. A switchboard: each arm calls into the file that knows.

use reckoner_core::base::id::{AccountId, ShardId};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::placement::SLOTS;
use serde::Deserialize;

use super::command::{Command, CommandOutcome, Done, Effect, Halt, Outcome, TransferStep, UsageNotes};
use super::customers::catalogue_holds::Requirements;
use super::customers::catalogues::needed_blob;
use super::encoding::codec::{Entry, decode_entry, encode_outcome};
use super::state::{Blobs, CatalogueVersion, Identity, LiveSlot, State};

/// What an entry came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryResult {
    /// An encoded [`Outcome`]: the reply to whoever proposed the entry.
    pub outcome: Vec<u8>,
    /// What every replica has to do now.
    pub effects: Vec<Effect>,
}

impl State {
    /// Applies the entry at `index`. On [`Halt`] nothing has changed: a missing blob is fetched and the entry applied
    /// again; anything else stops the replica.
    pub fn apply(&mut self, index: u64, entry: &[u8], blobs: &dyn Blobs) -> Result<EntryResult, Halt> {
        self.apply_decoded(index, &decode_entry(entry).map_err(|why| Halt::BadEntry { index, why })?, blobs)
    }

    /// The same for a caller that has read the entry already.
    pub fn apply_decoded(&mut self, index: u64, entry: &Entry<'_>, blobs: &dyn Blobs) -> Result<EntryResult, Halt> {
        // Everything that can halt comes before the first change to the replicated state.
        if self.index != 0 && index <= self.index {
            return Err(Halt::BadEntry {
                index,
                why: format!("the entry is out of order, because entry {} has already been applied", self.index),
            });
        }
        self.check_supported(index, entry)?;
        self.load(blobs)?;
        if let Entry::Commands { commands, .. } = entry {
            for hash in commands.iter().filter_map(needed_blob) {
                let blob = blobs.catalogue(&hash).ok_or(Halt::BlobMissing { hash })?;
                self.compiled.insert(hash, blob);
            }
        }

        // The entry counts as applied from here on. The shard's time never goes back.
        self.index = index;
        let before = self.stamp;
        self.stamp = self.stamp.max(entry.stamp());
        self.forget_idle_producers(before);

        let mut effects = Vec::new();
        let outcome = match *entry {
            Entry::Usage { batch, .. } => Outcome::Usage(self.ingest(batch, &UsageNotes::default(), &mut effects)),
            Entry::NotedUsage { batch, ref notes, .. } => Outcome::Usage(self.ingest(batch, notes, &mut effects)),
            Entry::Commands { generation, ref commands, .. } => {
                let one = |command| {
                    let done = self.command_as_part(command, generation, &mut effects);
                    let done = done.or_else(|refusal| self.bill_singly((command, refusal), generation, &mut effects));
                    done.map_or_else(CommandOutcome::Refused, CommandOutcome::Done)
                };
                let outcomes = commands.iter().map(one).collect();
                if commands.iter().any(|command| needed_blob(command).is_some()) {
                    self.forget_unused_blobs();
                }
                Outcome::Commands(outcomes)
            }
        };
        self.slots.take_borrowed(LiveSlot::finish_edits);
        Ok(EntryResult { outcome: encode_outcome(&outcome), effects })
    }

    /// A refused command leaves no effects behind.
    fn command_as_part(
        &mut self,
        command: &Command,
        generation: u32,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        let before = effects.len();
        let work = |state: &mut State| {
            let done = state.command(command, generation, effects);
            state.keep_plain();
            state.slots.take_borrowed(LiveSlot::finish_edits);
            done
        };
        let is_batch = matches!(command, Command::Billed { roots, .. } if roots.len() > 1);
        let roots = |state: &State| match is_batch && supports(state.machine, Feature::OneClose) {
            true => Vec::new(),
            false => roots_of_command(command),
        };
        self.part(roots, work).inspect_err(|_| effects.truncate(before))
    }

    /// Nobody knows whose bill has broken a batch off. If they are billed one by one, only that customer is halted.
    fn bill_singly(
        &mut self,
        (command, refusal): (&Command, Refusal),
        generation: u32,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        match *command {
            _ if refusal.reason != Reason::HierarchyHalted => Err(refusal),
            Command::BilledPlain { slot, cycle, cut, .. } => {
                self.command_as_part(&Command::BilledPlain { slot, cycle, cut, bills: Vec::new() }, generation, effects)
            }
            Command::Billed { slot, ref roots } if roots.len() > 1 && supports(self.machine, Feature::OneClose) => {
                let alone = roots.iter().map(|billed| Command::Billed { slot, roots: vec![billed.clone()] });
                let outcomes = Vec::from_iter(alone.map(|command| self.command_as_part(&command, generation, effects)));
                outcomes.into_iter().find(Result::is_ok).unwrap_or(Err(refusal))
            }
            _ => Err(refusal),
        }
    }

    fn command(&mut self, command: &Command, generation: u32, effects: &mut Vec<Effect>) -> Result<Done, Refusal> {
        match command {
            Command::Genesis { shard, slots, epoch, ids_bytes_max } => {
                let identity = Identity { slots: slots.clone(), epoch: *epoch, ids_bytes_max: *ids_bytes_max };
                self.genesis(*shard, identity)
            }

            // Epochs decide which instance of a producer may send.
            Command::OpenProducer { slot, producer, epoch, file } => {
                self.open_producer(*slot, producer, *epoch, *file, generation)
            }
            Command::FenceProducer { producer, epoch } => {
                effects.push(Effect::ProducerFenced);
                Ok(self.fence_producer(producer, *epoch))
            }
            Command::ChangeHolds(change) => self.change_holds(change, effects),

            // Documents say who is billed and at what prices.
            Command::CreateCustomer { document, job } => self.create_customer(document, job, generation),
            Command::PutHierarchy { document, job } => self
                .with_subscription_events(roots_of_command(command).first(), |state| {
                    state.put_hierarchy(document, job, generation)
                }),
            Command::PutDirectory { account, root, periods } => self.put_directory(account, root, periods, generation),
            Command::PutContract { document, job } => self
                .with_subscription_events(roots_of_command(command).first(), |state| {
                    state.put_contract(document, job, None)
                }),
            Command::BackdateContract { document, job } => self
                .with_subscription_events(roots_of_command(command).first(), |state| {
                    state.backdate_contract(document, job)
                }),
            Command::AmendContract { document, replaces, event } => {
                let done = self.put_contract(document, "", Some(replaces))?;
                if let Some(event) = event.as_deref().filter(|_| done != Done::Unchanged) {
                    roots_of_command(command).iter().for_each(|root| self.tell(root, event.clone()));
                }
                Ok(done)
            }
            Command::ChangeCustomer(change) => self.change_customer(change, effects),
            Command::Audited { root, record, command } => {
                let done = self.command(command, generation, effects)?;
                self.record_call(root, record, &done, effects);
                Ok(done)
            }
            Command::Offboard(request) => {
                self.with_subscription_events(Some(&request.root), |state| state.offboard(request, effects))
            }
            Command::TakeOver(request) => self.take_over(request, generation),
            Command::Enrol(enrolment) => self.enrol(enrolment, generation),
            Command::UpdateProfile { root, change } => self.update_profile(root, change),
            Command::IfMatch { root, etags, command } => {
                self.check_if_match(root, etags, command)?;
                self.command(command, generation, effects)
            }
            Command::ActivateCatalogue { name, version, hash, effective } => {
                let compiled = self.compiled.get(hash).expect("an entry's blobs are handed in beside it");
                let (version, not_for) = (*version, compiled.not_for.clone());
                let version = CatalogueVersion { version, hash: *hash, effective: *effective, not_for };
                self.reschedule();
                self.activate_catalogue(name, version, effects)
            }
            Command::HoldCatalogue {
                name,
                hash,
                effective,
                stages,
                not_for,
                changed_meters,
                waves,
                changes_from,
                holds: true,
            } => {
                let (hash, effective, not_for) = (*hash, *effective, not_for.clone());
                // Its number follows once everybody can have it.
                let version = CatalogueVersion { version: u64::MAX, hash, effective, not_for };
                let (stages, waves) = (*stages, *waves.clone());
                let changes_from = changes_from.filter(|_| supports(self.machine, Feature::DatedPrices));
                self.hold_catalogue(
                    name,
                    version,
                    &Requirements { effective, stages, waves, changes_from },
                    changed_meters,
                )
            }
            Command::HoldCatalogue { hash, .. } => Ok(self.release_catalogue(hash)),

            // These commands close, bill and store cycles.
            Command::Cut { .. }
            | Command::CutPlain { .. }
            | Command::BilledPlain { .. }
            | Command::Compact { .. }
            | Command::StoreCycle { .. }
                if supports(self.machine, Feature::OneClose) =>
            {
                Err(Refusal::new(Reason::ResourceExhausted, "the shard has just been upgraded; try again"))
            }
            Command::CutDue { .. } if !supports(self.machine, Feature::OneClose) => {
                Err(Refusal::new(Reason::ResourceExhausted, "the shard is being upgraded; try again"))
            }
            Command::CutDue { cuts, manual } => self.cut_due(cuts, *manual, effects),
            Command::Cut { root, cycle, manual } => self.cut(root, *cycle, *manual, effects),
            Command::StartBillingRun { root, cycle, cause } => self.start_run(root, *cycle, cause, effects),
            Command::Billed { slot, roots } => self.billed(*slot, roots, generation, effects),
            Command::CutPlain { slot, cycle, manual } => self.cut_plain(*slot, *cycle, *manual, effects),
            Command::BilledPlain { slot, cycle, cut, bills } => {
                self.billed_plain(*slot, (*cycle, *cut), bills, generation, effects)
            }
            Command::GrantNumbers(granted) => Ok(self.grant_numbers(granted)),
            Command::Compact { slot, cycle } => self.compact(*slot, *cycle, effects),
            Command::StoreCycle { slot, cycle } => self.store_cycle(*slot, *cycle, effects),
            Command::RecallCycle { root, cycle, stored } => self.recall_cycle(root, *cycle, stored, effects),
            Command::Books(command) => self.change_books(command, generation, effects),

            // Slots migrate between shards, and accounts transfer between hierarchies.
            Command::FreezeSlots { id, slots } => self.freeze_slots(*id, *slots),
            Command::ImportSlots { id, slots, at, chunk } => self.import_slots(*id, *slots, *at, chunk),
            Command::VerifySlots { id, slots, manifest } => self.verify_slots(*id, *slots, manifest, effects),
            Command::FinishMigration { id, slots, epoch } => self.finish_migration(*id, *slots, *epoch),
            Command::TransferAccount { step, transfer } => {
                effects.extend((*step == TransferStep::Settle).then_some(Effect::AccountLeft));
                self.transfer_account(*step, transfer, generation)
            }
            Command::HandOverLevels { account, root, at } => self.hand_over_levels(account, root, *at),
            Command::ForgetLevelRecords { slot, numbers } => self.forget_level_records(*slot, numbers, generation),

            // The rest maintain the state machine itself.
            Command::ExpireIds { before } => Ok(self.expire_ids(*before)),
            Command::Archive(command) => self.change_archive(command, effects),
            Command::Tick => Ok(Done::Changed),
            Command::UpgradeStateMachine { version } => Ok(self.upgrade(*version)),
            Command::Digest => {
                effects.push(Effect::Digest { index: self.index });
                Ok(Done::Changed)
            }
        }
    }

    /// Nothing of an entry is done that begins what this code does not know.
    fn check_supported(&self, index: u64, entry: &Entry<'_>) -> Result<(), Halt> {
        let Entry::Commands { commands, .. } = entry else { return Ok(()) };
        let known = self.supports;
        let newer = commands.iter().find_map(|command| match command {
            Command::UpgradeStateMachine { version } if *version > known => Some(*version),
            _ => None,
        });
        newer.map_or(Ok(()), |version| Err(Halt::NewerMachine { index, version, known }))
    }

    /// Versions only rise.
    pub(super) fn upgrade(&mut self, version: u32) -> Done {
        if version <= self.machine {
            return Done::Unchanged;
        }
        if !supports(self.machine, Feature::ExactIds) && supports(version, Feature::ExactIds) {
            self.schedule_exact_ids();
        }
        let checked_vat_ids = Rules::of(self.machine).checks_vat_ids;
        self.machine = version;
        if !checked_vat_ids && Rules::of(version).checks_vat_ids {
            self.check_stored_addresses();
        }
        self.slots.take_borrowed(LiveSlot::finish_edits);
        self.slots.iter_mut().flatten().for_each(|live| live.upgrade(version, self.stamp));
        self.recount_ids();
        self.resume_halted();
        Done::Changed
    }

    /// Tells the shard who it is, once.
    fn genesis(&mut self, shard: ShardId, identity: Identity) -> Result<Done, Refusal> {
        if self.identity.as_ref() == Some(&identity) && shard == self.shard {
            return Ok(Done::Unchanged);
        }
        if shard != self.shard || self.identity.is_some() {
            let detail = format!(
                "cannot initialise shard {}: it is already initialised, or the command names a different shard",
                self.shard
            );
            return Err(Refusal::new(Reason::VersionConflict, detail));
        }
        if identity.slots.iter().any(|range| range.first > range.last || range.last >= SLOTS) {
            let detail = format!("a slot range is empty or goes past the last slot, {}", SLOTS - 1);
            return Err(Refusal::new(Reason::InvalidValue, detail));
        }
        self.identity = Some(identity);
        Ok(Done::Changed)
    }
}

/// The field that says whose document it is.
#[derive(Deserialize)]
struct DocumentOwner {
    customer: AccountId,
}

/// The hierarchies that a command is of.
pub(super) fn roots_of_command(command: &Command) -> Vec<AccountId> {
    match command {
        Command::PutHierarchy { document, .. }
        | Command::CreateCustomer { document, .. }
        | Command::PutContract { document, .. }
        | Command::BackdateContract { document, .. }
        | Command::AmendContract { document, .. } => {
            serde_json::from_slice::<DocumentOwner>(document).map(|named| named.customer).into_iter().collect()
        }
        Command::Cut { root, .. }
        | Command::IfMatch { root, .. }
        | Command::UpdateProfile { root, .. }
        | Command::RecallCycle { root, .. }
        | Command::StartBillingRun { root, .. }
        | Command::HandOverLevels { root, .. } => {
            vec![root.clone()]
        }
        Command::ChangeCustomer(change) => vec![change.root.clone()],
        Command::ChangeHolds(change) => vec![change.root.clone()],
        Command::Audited { command, .. } => roots_of_command(command),
        Command::Offboard(request) => vec![request.root.clone()],
        Command::TakeOver(request) => request.root().cloned().into_iter().collect(),
        Command::Books(command) => command.root().cloned().into_iter().collect(),
        Command::Billed { roots, .. } => roots.iter().map(|billed| billed.root.clone()).collect(),
        Command::TransferAccount { step, transfer } => match step {
            TransferStep::End | TransferStep::Settle | TransferStep::Cancel => vec![transfer.from.clone()],
            TransferStep::Begin => vec![transfer.to.clone()],
            TransferStep::Learn => Vec::new(),
        },
        Command::Genesis { .. }
        | Command::OpenProducer { .. }
        | Command::FenceProducer { .. }
        | Command::PutDirectory { .. }
        | Command::ActivateCatalogue { .. }
        | Command::HoldCatalogue { .. }
        | Command::Enrol(_)
        | Command::CutDue { .. }
        | Command::CutPlain { .. }
        | Command::BilledPlain { .. }
        | Command::GrantNumbers(_)
        | Command::Compact { .. }
        | Command::StoreCycle { .. }
        | Command::FreezeSlots { .. }
        | Command::ImportSlots { .. }
        | Command::VerifySlots { .. }
        | Command::FinishMigration { .. }
        | Command::ForgetLevelRecords { .. }
        | Command::ExpireIds { .. }
        | Command::Archive(_)
        | Command::Tick
        | Command::Digest
        | Command::UpgradeStateMachine { .. } => Vec::new(),
    }
}
