//! Everything that is ever replicated, and everything that comes back: commands, outcomes, verdicts, effects. All are
//! plain data; their bytes live in [`super::encoding::codec`], what they do in [`super::apply`].

use std::sync::Arc;

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{
    AccountId, CatalogueName, Currency, GroupName, MeterId, ProducerId, ShardId, Slot, WaveName,
};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::parties::profile::ProfileChange;
use reckoner_core::placement::SlotRange;
use reckoner_core::pricing::versions::waves::WaveChange;
use reckoner_core::usage::id_runs::IdFindings;
use reckoner_core::usage::verdict::BatchVerdict;
use reckoner_ledger::action::BooksCommand;
use reckoner_ledger::notify::event::EventKind;
use reckoner_rating::invoicing::cycle::{BillHash, Inputs, Posting};
use reckoner_rating::invoicing::kind::Cause;
use reckoner_rating::sales::Sale;
use reckoner_terms::changes::request::{CustomerChange, GrantSummary};

use super::authorization::change::HoldChange;
use super::numbering::register::Reservations;
use super::offboarding::request::OffboardingRequest;
use super::records::ArchiveCommand;
use super::takeover::request::Takeover;

pub use reckoner_core::usage::verdict::Verdict;

/// Commands of one entry that a leader proposes: what one step of a job may carry at once without holding up usage
/// behind it.
pub const COMMANDS_MAX: usize = 4_096;
/// Cutoffs of one entry.
pub const CUTS_MAX: usize = 2_048;
/// Bytes of one document inside a command: it must fit one message between peers.
pub const DOCUMENT_BYTES_MAX: usize = 32 << 20;

/// A change of the state besides usage. Each is safe to repeat: the same content gives the same answer and changes
/// nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// The first command of a shard: who it is, which slots it owns under which map epoch, and how many bytes of ids it
    /// keeps.
    Genesis { shard: ShardId, slots: Vec<SlotRange>, epoch: u64, ids_bytes_max: u64 },
    /// In the producer's home slot, `slot_of(producer)`. Without `epoch`: draws the next epoch and answers it with the
    /// file progress recorded so far; with `file` as well, the claim must equal that progress (the opener computed it
    /// over its own first lines), else PRODUCER_MISMATCH. With the current `epoch`: records `file` as the new progress.
    OpenProducer { slot: Slot, producer: ProducerId, epoch: Option<u64>, file: Option<FileProgress> },
    /// Tells a shard the latest epoch of a producer, as its home drew it: older writers are fenced from this entry on.
    /// Nothing is counted of an epoch that the shard was not told of.
    FenceProducer { producer: ProducerId, epoch: u64 },
    /// Creates or amends a hierarchy, in its root's slot. `document`: canonical JSON of a `HierarchyDocument`. A `job`
    /// that was done before is not done again.
    PutHierarchy { document: Vec<u8>, job: String },
    /// Sets all times of one account with one root, in the account's own slot; none removes them.
    PutDirectory { account: AccountId, root: AccountId, periods: Vec<Period> },
    /// A new version of the root's contract. `document`: canonical JSON of a `ContractDocument`.
    PutContract { document: Vec<u8>, job: String },
    /// The same, only while the newest version has this hash: what a caller was told about the change then holds.
    /// The feed gets `event` with the change.
    AmendContract { document: Vec<u8>, replaces: Hash, event: Option<Box<EventKind>> },
    /// As `PutContract`, for a version that may change closed cycles. Each of them gets a correction. From machine
    /// version 4 on.
    BackdateContract { document: Vec<u8>, job: String },
    /// Creates customers of one account, in any slots of the shard.
    Enrol(Enrolment),
    /// Changes some fields of a customer's profile.
    UpdateProfile { root: AccountId, change: Box<ProfileChange> },
    /// Ends, deletes or erases a customer.
    Offboard(OffboardingRequest),
    /// Loads state that another cluster or an earlier release has built up.
    TakeOver(Box<Takeover>),
    /// Asks whether a catalogue version could come into force; `stages`: those that it offers, as a set. Where it can,
    /// nothing that would change that happens until it does, until the same is no longer held, or for a day.
    HoldCatalogue {
        name: CatalogueName,
        hash: Hash,
        effective: CycleId,
        stages: u32,
        not_for: Arc<[AccountId]>,
        /// The meters that the version changes. They must have no usage from `effective` on.
        changed_meters: Vec<MeterId>,
        waves: Box<WaveChange>,
        /// The version changes nothing before this day. From machine version 3 on.
        changes_from: Option<Timestamp>,
        holds: bool,
    },
    /// A catalogue version governs cycles from `effective` on. Its compiled form is handed in beside the entry.
    ActivateCatalogue { name: CatalogueName, version: u64, hash: Hash, effective: CycleId },
    /// Cuts a cycle of each customer, in any slots of the shard. From this entry's index on, usage for it is late.
    /// `manual`: asked for by hand, so grace may be cut short. From machine version 4 on.
    CutDue { cuts: Vec<(AccountId, CycleId)>, manual: bool },
    /// As `CutDue`, for one customer. Machine version 4 rejects it, and the four commands after `Billed`.
    Cut { root: AccountId, cycle: CycleId, manual: bool },
    /// From this entry on what is known of the cycle is being billed outside its close, or what its cause takes of it.
    StartBillingRun { root: AccountId, cycle: CycleId, cause: Cause },
    /// A majority agrees on the bills of these cut cycles and billing runs and keeps them with their counters. Each
    /// bill gets its number, its time and the hash of the payer's bill before; a cut cycle leaves memory.
    Billed { slot: Slot, roots: Vec<BilledRoot> },
    /// As `Cut`, for the plain customers of a slot whose oldest open cycle it is.
    CutPlain { slot: Slot, cycle: CycleId, manual: bool },
    /// As `Billed`, for the plain customers that entry `cut` has cut; their cycle goes into pages of history.
    BilledPlain { slot: Slot, cycle: CycleId, cut: u64, bills: Vec<PlainBill> },
    /// Makes imported customers of the slot plain again before this cycle is cut for them.
    Compact { slot: Slot, cycle: CycleId },
    /// Moves an old cycle of the slot's hierarchies out of memory, into a page of history.
    StoreCycle { slot: Slot, cycle: CycleId },
    /// Brings a hierarchy's newest stored cycle back, for a correction or a refund. `stored` is from its page.
    RecallCycle { root: AccountId, cycle: CycleId, stored: StoredCycle },
    /// The slots leave under a move: from this entry on nothing in them changes, and whoever wants to is told
    /// SLOT_MOVING.
    FreezeSlots { id: u64, slots: SlotRange },
    /// The chunk at place `at` of what frozen slots hold, in the shard that they go to.
    ImportSlots { id: u64, slots: SlotRange, at: u32, chunk: Vec<u8> },
    /// All chunks have come; refused unless they are what the manifest says and can be taken in.
    VerifySlots { id: u64, slots: SlotRange, manifest: MigrationManifest },
    /// The move is decided: since map epoch `epoch` the slots are this shard's, or they are another's. Sent to both.
    FinishMigration { id: u64, slots: SlotRange, epoch: Option<u64> },
    /// One step of an account's transfer from one hierarchy to another. All steps name the same transfer.
    TransferAccount { step: TransferStep, transfer: AccountTransfer },
    /// The levels of an account that left a hierarchy at that instant end there, and begin in the one that has it now.
    HandOverLevels { account: AccountId, root: AccountId, at: Timestamp },
    /// What a slot made of levels for other hierarchies has come there, or is nothing that they count.
    ForgetLevelRecords { slot: Slot, numbers: Vec<u64> },
    /// Changes the books of a slot: its payers, bank entries, watches or lanes.
    Books(Box<BooksCommand>),
    /// Moves the shard's time to the entry's stamp.
    Tick,
    /// Fixes this entry's index for a comparison of all replicas.
    Digest,
    /// From this entry on the machine behaves as this version says. Proposed once every replica supports it.
    UpgradeStateMachine { version: u32 },
    /// Drops the runs of record ids that were sealed before this time and hold only usage from before it.
    ExpireIds { before: Timestamp },
    /// Gives slots the invoice numbers that the metadata group has reserved for their agreed bills.
    GrantNumbers(Reservations),
    /// Executes `PutHierarchy`, `PutContract`, `BackdateContract` or `UpdateProfile` only if the customer has one of
    /// the comma-separated [ETags](super::etags). From machine version 3 on.
    IfMatch { root: AccountId, etags: String, command: Box<Command> },
    /// Changes a subscription or a grant. It replaces `AmendContract` from machine version 3 on.
    ChangeCustomer(Box<CustomerChange>),
    /// Executes a call's command. If that changes the customer, its slot's audit log gets `record`, the members of a
    /// JSON object. From machine version 3 on.
    Audited { root: AccountId, record: String, command: Box<Command> },
    /// Creates a customer from a hierarchy without other accounts, together with its directory entry. `job` identifies
    /// a repetition. From machine version 3 on.
    CreateCustomer { document: Vec<u8>, job: String },
    /// Stores or releases the holds of authorized usage. From machine version 3 on.
    ChangeHolds(Box<HoldChange>),
    /// Configures the usage archive, or advances its outbox. From machine version 3 on.
    Archive(ArchiveCommand),
}

impl Command {
    /// The cutoff of one customer's cycle, as a machine version takes it.
    pub fn cut(machine: u32, root: AccountId, cycle: CycleId, manual: bool) -> Command {
        match supports(machine, Feature::OneClose) {
            true => Command::CutDue { cuts: vec![(root, cycle)], manual },
            false => Command::Cut { root, cycle, manual },
        }
    }

    /// The command with a condition, unless `etags` is empty.
    pub fn if_match(self, root: &AccountId, etags: &str) -> Command {
        match etags {
            "" => self,
            _ => Command::IfMatch { root: root.clone(), etags: etags.to_owned(), command: Box::new(self) },
        }
    }

    /// The command without its condition and its audit record.
    pub fn unconditional(&self) -> &Command {
        if let Command::IfMatch { command, .. } | Command::Audited { command, .. } = self { command } else { self }
    }
}

/// What the leader adds to a batch of usage, since machine version 2.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsageNotes {
    pub findings: IdFindings,
    /// The segments to count, by position in the batch, ascending. Empty means all.
    pub only: Vec<u32>,
    /// The sender has no use for series numbers, so the verdict leaves them out.
    pub is_brief: bool,
}

impl UsageNotes {
    /// Whether the segment at this position is to be counted.
    pub fn includes(&self, segment: u32) -> bool {
        self.only.is_empty() || self.only.binary_search(&segment).is_ok()
    }
}

/// Customers of one account each, who begin in the same month on the same terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Enrolment {
    pub catalogue: CatalogueName,
    pub close: Close,
    pub grace: Grace,
    /// JSON of a [`reckoner_terms::standard::StandardContract`].
    pub contract: Option<Vec<u8>>,
    pub first: CycleId,
    /// Each with the day of that cycle on which it begins, from 1.
    pub customers: Vec<(AccountId, u8)>,
    /// Empty, or the profile fields of each customer. From machine version 2 on.
    pub profiles: Vec<ProfileChange>,
    /// The caller gave no start date, so an existing customer matches with any. From machine version 2 on.
    pub is_start_implied: bool,
    /// From machine version 2 on.
    pub wave: Option<WaveName>,
    /// The customers' time zone. From machine version 3 on.
    pub zone: Calendar,
    /// Empty, or the dates of each customer. From machine version 3 on.
    pub dates: Vec<SignUpDates>,
}

/// The billing day and the trial of one new customer.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct SignUpDates {
    /// Absent for the first of the month.
    #[prost(uint32, optional, tag = "1")]
    pub billing_day: Option<u32>,
    /// The first paid day of the subscription `main`, in days since 1970.
    #[prost(uint32, optional, tag = "2")]
    pub trial_until: Option<u32>,
    /// An existing customer must match only the settings that the caller has named, because defaults can change.
    #[prost(bool, tag = "3")]
    pub names_zone: bool,
    #[prost(bool, tag = "4")]
    pub names_day: bool,
    #[prost(bool, tag = "5")]
    pub names_at_once: bool,
}

/// One customer's stored cycle.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredCycle {
    /// For [`super::invoicing::history::read_record`].
    pub record: Vec<u8>,
    /// The archive and the body that the record names, where nothing but its page holds them.
    pub contents: Vec<Vec<u8>>,
}

/// What the fold of one plain customer came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainBill {
    /// Of the customer in its slot.
    pub number: u32,
    /// `None`: nothing is billed.
    pub body: Option<Hash>,
    pub payable: Money,
    /// `None`: neither body nor archive is stored, for a reader makes both from the page of history.
    pub archive: Option<Hash>,
    /// From machine version 2 on.
    pub details: Option<Arc<BillDetails>>,
}

impl PlainBill {
    /// `None`: the catalogue's.
    pub fn currency(&self) -> Option<Currency> {
        self.details.as_ref()?.currency
    }

    pub fn postings(&self) -> &[Posting] {
        self.details.as_ref().map_or(&[], |details| &details.postings)
    }

    pub fn sales(&self) -> &[Sale] {
        self.details.as_ref().map_or(&[], |details| &details.sales)
    }

    pub fn correction(&self) -> Option<&PlainCorrection> {
        self.details.as_ref()?.correction.as_ref()
    }

    /// The same bill without a correction. A billing run then makes that.
    pub fn without_correction(&self) -> PlainBill {
        let details = BillDetails { correction: None, ..self.details.as_deref().cloned().unwrap_or_default() };
        PlainBill { details: (details != BillDetails::default()).then(|| Arc::new(details)), ..self.clone() }
    }
}

/// The parts of a [`PlainBill`] that most bills lack.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BillDetails {
    /// Set if it is not the catalogue's.
    pub currency: Option<Currency>,
    pub postings: Vec<Posting>,
    pub correction: Option<PlainCorrection>,
    /// The number of series without a charge.
    pub unpriced: u32,
    pub sales: Vec<Sale>,
}

/// The correction of the cycle before for its late usage. It is issued right after the bill of the close.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainCorrection {
    /// `None`: the late usage changes nothing. A body is always stored.
    pub body: Option<Hash>,
    pub payable: Money,
    pub currency: Currency,
    pub postings: Vec<Posting>,
    /// Of the corrected cycle.
    pub inputs: Inputs,
    /// The bills of a cycle are issued one after the other, even if the clock stands still.
    pub not_before: Timestamp,
    pub sales: Vec<Sale>,
}

/// An account that goes from one hierarchy to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccountTransfer {
    pub account: AccountId,
    pub from: AccountId,
    pub to: AccountId,
    /// Usage from this instant on is the new hierarchy's.
    pub at: Timestamp,
    /// There; without it the root's, or the first payer's.
    pub payer: Option<AccountId>,
    pub group: Option<GroupName>,
    /// Whose steps these are: a step that was done before is not done again.
    pub job: String,
}

/// The steps, in their order. `End`, `Settle` and `Cancel` are in the slot of `from`, `Begin` in that of `to`, `Learn`
/// in the account's own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferStep {
    /// Its membership ends; usage from then on is refused MOVING.
    End,
    /// Its membership begins. What is refused once stays refused.
    Begin,
    /// The directory knows.
    Learn,
    /// Usage from then on is no longer asked to wait: it belongs elsewhere.
    Settle,
    /// In place of the others after `End`, where `Begin` was refused: all is as it was.
    Cancel,
}

/// What slots that come hold, and what the shard that they left knew beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrationManifest {
    /// blake3 of all chunks in order.
    pub hash: Hash,
    /// The shard's time when they were frozen.
    pub stamp: Timestamp,
    /// All versions of the catalogues that their hierarchies use, by name and in order; the shard that they go to must
    /// have the same.
    pub catalogues: Vec<(CatalogueName, Vec<CatalogueVersion>)>,
}

/// A catalogue version that is in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogueVersion {
    pub version: u64,
    pub hash: Hash,
    pub effective: CycleId,
    /// Customers that stay on the version before, in order.
    pub not_for: Arc<[AccountId]>,
}

impl CatalogueVersion {
    /// Whether it may govern a customer's cycles.
    pub fn is_for(&self, root: &AccountId) -> bool {
        self.not_for.binary_search(root).is_err()
    }
}

/// How much of a file its producer has pushed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileProgress {
    pub lines: u64,
    /// blake3 of the first `lines` lines, each with its line feed.
    pub digest: Hash,
}

/// What the fold of a cut cycle or a billing run of one hierarchy came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BilledRoot {
    pub root: AccountId,
    pub cycle: CycleId,
    /// One a (payer, currency), sorted by both. The credit notes of a void come before them.
    pub bills: Vec<BillHash>,
    /// What each of them asks for, in the same order.
    pub payables: Vec<Money>,
    /// The positions of those that ask for nothing but change a tax. From machine version 4 on.
    pub taxed_at_zero: Vec<u32>,
    /// The sales of marketplace sellers, each with the position of its bill, in order. From machine version 2 on.
    pub sales: Vec<(u32, Sale)>,
    /// What the bills take from or add to lasting balances of the contract.
    pub postings: Vec<Posting>,
    /// Where they are not the bills of the cycle's close: the entry of the billing run.
    pub run: Option<u64>,
    /// Hash of the counters that they were made of, which are kept beside them. A refund has none, and neither has a
    /// close that goes into a page.
    pub archive: Option<Hash>,
    /// The bodies of a close that goes into a page, one for each bill. From machine version 4 on.
    pub bodies: Vec<Vec<u8>>,
    /// The number of series without a charge, if a closed cycle was rated. From machine version 2 on.
    pub unpriced: Option<u32>,
    /// Why there are none and can be none: then all else is empty, and the cut or the billing run is taken back.
    pub failure: Option<String>,
}

/// What a whole entry came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Usage(BatchVerdict),
    /// One a command, in order.
    Commands(Vec<CommandOutcome>),
}

/// What one command came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    Done(Done),
    Refused(Refusal),
}

/// What a command answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Done {
    /// The same was done before.
    Unchanged,
    Changed,
    Producer {
        epoch: u64,
        file: Option<FileProgress>,
    },
    /// Also of a billing run. `ended_grace`: the cut came before the stated grace was over.
    Cut {
        index: u64,
        at: Timestamp,
        ended_grace: bool,
    },
    /// Of several cutoffs, the rejected ones by position. A `CutDue` of one customer has the outcome of a `Cut`.
    Cuts(Vec<(u32, Refusal)>),
    /// Customers by their positions in the command, in order. Those in neither list were created.
    Enrolled {
        same: Vec<u32>,
        refused: Vec<(u32, Refusal)>,
    },
    /// So many things were changed.
    Count(u32),
    /// A purchase did not have to wait: its money was there, and its change is made.
    Bought,
    /// A top-up was added to this prepayment.
    ToppedUp(Box<GrantSummary>),
    /// A round of authorizations is stored. Lists the records that could not be counted, by position.
    Authorized(Vec<(u32, Refusal)>),
}

/// What every replica has to do beside the state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Fold the cut cycle or the billing run from a view and report its hashes.
    CycleCut { slot: Slot, root: AccountId, cycle: CycleId },
    /// Bills of the cycle have their numbers: what was remembered of their fold is no longer needed.
    CycleBilled { root: AccountId, cycle: CycleId },
    /// Bills of the cycle cannot be made, and it was taken back that they should be.
    CycleUnbillable { root: AccountId, cycle: CycleId, reason: String },
    /// Fold the plain customers of the slot from a view, and report their hashes.
    PlainCut { slot: Slot },
    /// Their bills have numbers: what was remembered of their fold is no longer needed.
    PlainBilled { slot: Slot },
    /// A page of history, an archive, a run of ids or a block of records has left memory. It must be on disk before the
    /// next snapshot.
    ContentMade { slot: Slot, cycle: CycleId, hash: Hash, bytes: Vec<u8> },
    /// Slots have come as a whole: what their bills and archives are must be at hand before they are settled.
    SlotsVerified { id: u64 },
    /// An account went elsewhere: its levels are to follow.
    AccountLeft,
    /// A caller has changed the books: a payment or a webhook may be due at once.
    BooksChanged,
    /// Other writers may push now: see [`super::metering::producers::epochs`].
    ProducerFenced,
    /// The catalogue version is in use: keep its blob.
    CatalogueActivated { name: CatalogueName, version: u64, hash: Hash },
    /// Freeze here, hash, report.
    Digest { index: u64 },
    /// The entry of a top-up has issued its invoice.
    TopUpInvoiced,
}

/// A part of an entry that panicked and was undone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndonePart {
    /// The hierarchies that are halted since; none where the part is of none.
    pub roots: Vec<AccountId>,
    /// What the panic said. It is for people and no part of the state.
    pub panic: String,
}

/// Why an entry cannot be applied; nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// Fetch the blob and apply the same entry again.
    #[error("the catalogue with hash {} is missing on this node; fetch it from a peer to continue", hex(.hash))]
    BlobMissing { hash: Hash },
    /// From here on the log means what this code does not know: the replica must stop rather than guess.
    #[error(
        "log entry {index} upgrades the state machine to version {version}, but this binary supports only versions up \
         to {known}; start the node with a newer binary"
    )]
    NewerMachine { index: u64, version: u32, known: u32 },
    /// The log is not one that this code wrote: the replica must stop.
    #[error("log entry {index} cannot be read: {why}; this replica must stop")]
    BadEntry { index: u64, why: String },
}
