//! State: the tables of one shard, by slot, and nothing that could be computed from them except look-ups. What changes
//! them lives in [`super::apply`] and the files that it calls.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::authorization::holds::{HoldTable, UnheldRecords};
pub use super::command::CatalogueVersion;
use super::command::{FileProgress, Halt, UndonePart};
pub use super::customers::contract_version::{AutomaticBills, ContractVersion};
use super::customers::profiles::table::ProfileTable;
use super::encoding::wire_state;
use super::invoicing::cycle_terms::CycleTerms;
use super::invoicing::timetable::Timetable;
pub use super::metering::meter_row::MeterRow;
pub(super) use super::metering::meter_row::join_of;
use super::metering::producers::epochs::Epochs;
use super::moves::level_outbox::LevelOutbox;
use super::moves::migration_table::SlotMigrations;
use super::moves::transfer_table::Transfers;
use super::numbering::register::NumberRegister;
use super::pages::page_entry::PageEntry;
use super::record::customer::{Customer, OpenSince};
pub use super::record::root_row::{RootRow, governing, newest};
use reckoner_core::account::directory::{ALWAYS, Directory, Membership};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, MeterId, ProducerId, ShardId, Slot};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{FIRST_MACHINE, Feature, MACHINE_VERSION, supports};
use reckoner_core::base::sorted_map::SortedMap;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::counter::Counters;
use reckoner_core::usage::deduplication::{Deduplication, DeduplicationIndex};
use reckoner_core::usage::id_runs::IdRuns;
use reckoner_core::usage::id_shares::IdShares;
use reckoner_core::usage::last_totals::LastTotals;
use reckoner_core::usage::recent_ids::QueueSizes;
use reckoner_core::usage::series::{SeriesIndex, SeriesTable};
use reckoner_ledger::storage::slot_books::SlotBooks;
use reckoner_terms::contract::Contract;

use super::record::roots::Roots;
use super::records::Outbox;
use super::slot_table::SlotTable;
use super::v3::cohort_state::{Cohorts, Promotion};

/// Catalogues of one shard: one a seller and currency.
pub const CATALOGUES_MAX: usize = 1_000;
/// Versions of one catalogue: more than twenty years of one a week.
pub const CATALOGUE_VERSIONS_MAX: usize = 1_200;
/// Versions of one contract, without those that calls have made.
pub const CONTRACT_VERSIONS_MAX: usize = 1_200;
/// Bytes of one contract's document: every fold reads it.
pub const CONTRACT_BYTES_MAX: usize = 1 << 20;
/// Producers whose home is one slot.
pub const HOMES_PER_SLOT_MAX: usize = 1 << 20;
/// Jobs of one hierarchy that are remembered as done: far more than are ever sent again.
pub const JOBS_MAX: usize = 64;

/// Compiled blobs, handed in beside the entry that names them.
pub trait Blobs {
    /// The compiled catalogue of that hash, where its blob is here.
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>>;

    /// What [`ContractVersion::compile`] answers; a node may remember it.
    fn contract(&self, version: &ContractVersion) -> Result<Arc<Contract>, Refusal> {
        version.compile().map(Arc::new)
    }

    /// Compiles a customer's terms. A node may cache the result under their key.
    fn terms(&self, terms: &CycleTerms<'_>) -> Result<Option<Arc<Contract>>, Refusal> {
        terms.compile(|version| self.contract(version))
    }
}

/// Who a shard is, told once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub slots: Vec<SlotRange>,
    /// Epoch of the shard map under which it owns them.
    pub epoch: u64,
    /// Memory for ids, at [`reckoner_core::usage::ids::ID_BYTES`] each.
    pub ids_bytes_max: u64,
}

/// A producer at home.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Home {
    /// Latest epoch drawn.
    pub epoch: u64,
    pub file: Option<FileProgress>,
    /// Day since 1970 on which it was last opened or its epoch asked for.
    pub day: i64,
}

/// Everything of one slot that outlives a restart.
#[derive(Debug)]
pub struct SlotData {
    pub slot: Slot,
    pub series: SeriesTable,
    /// By meter number.
    pub meters: Arc<Vec<MeterRow>>,
    /// By catalogue number.
    pub catalogues: Arc<Vec<CatalogueName>>,
    pub roots: Roots,
    pub(super) customer_profiles: ProfileTable,
    pub counters: Counters,
    /// What was counted, so that it counts once.
    pub deduplication: Deduplication,
    pub(super) last_totals: LastTotals,
    /// The ordinal of the first cycle in which `unique` meters compare ids as written; 0 if they always have.
    pub(super) exact_ids_since: u32,
    /// `None` if all its usage has days.
    pub(super) undated_usage: Option<UndatedUsage>,
    /// How many rows it has given to the usage archive, which is the position of its next row.
    pub(super) archive_rows: u64,
    /// `None` until usage is authorized.
    pub(super) holds: Option<Arc<HoldTable>>,
    pub homes: SortedMap<ProducerId, Home>,
    /// Without unlisted customers, who are their own roots: see [`SlotData::memberships`].
    pub(super) directory: Directory,
    /// `None`: no account ever moved.
    pub(super) transfers: Option<Arc<Transfers>>,
    /// `None`: no level ever went along with an account.
    pub(super) level_records: Option<Arc<LevelOutbox>>,
    /// What billing runs froze of hierarchies' counters, by root number, until its bills are agreed on.
    pub(super) frozen: Arc<BTreeMap<u32, FrozenCounters>>,
    /// Pages of history, by cycle and then oldest first ([`super::invoicing::history`]).
    pub(super) pages: Arc<Vec<PageEntry>>,
    /// How many bills the close of each cycle has issued. Before machine version 4, only to plain customers.
    pub(super) closing_bills: Arc<BTreeMap<CycleId, u64>>,
    /// The shadow bills among them, from machine version 3 on.
    pub(super) shadow_bills: Arc<BTreeMap<CycleId, u64>>,
    /// What its payers owe and have paid, and its events.
    pub books: Arc<SlotBooks>,
    /// Its reserved and used invoice numbers.
    pub numbers: Arc<NumberRegister>,
    /// Of a frozen copy, once it was asked for. Not part of the state proper.
    pub(super) hash: OnceLock<Hash>,
}

/// Counters as they were at the entry of a billing run.
#[derive(Clone, Debug)]
pub(super) enum FrozenCounters {
    /// In a frozen copy of the whole slot, which costs nothing until the slot is written to.
    Slot(Arc<SlotData>),
    /// As a snapshot told them.
    Packed(Arc<Vec<wire_state::ArchivedSeries>>),
}

impl SlotData {
    pub(super) fn new(slot: Slot, generation: u32) -> SlotData {
        SlotData {
            slot,
            series: SeriesTable { generation, ..SeriesTable::default() },
            meters: Arc::default(),
            catalogues: Arc::default(),
            roots: Roots::default(),
            customer_profiles: ProfileTable::default(),
            counters: Counters::default(),
            deduplication: Deduplication::default(),
            last_totals: LastTotals::default(),
            exact_ids_since: 0,
            undated_usage: None,
            archive_rows: 0,
            holds: None,
            homes: SortedMap::default(),
            directory: Directory::default(),
            transfers: None,
            level_records: None,
            frozen: Arc::default(),
            pages: Arc::default(),
            closing_bills: Arc::default(),
            shadow_bills: Arc::default(),
            books: Arc::default(),
            numbers: Arc::default(),
            hash: OnceLock::new(),
        }
    }

    /// The number of a root; UNKNOWN_CUSTOMER where it is not here.
    pub fn root_number(&self, root: &AccountId) -> Result<u32, Refusal> {
        self.roots.number_of(root).ok_or_else(|| unknown_root(root))
    }

    /// Every time of an account whose own slot this is, in order.
    pub fn memberships(&self, account: &AccountId) -> Vec<Membership> {
        match self.unlisted(account).is_some() {
            true => vec![Membership { root: account.clone(), period: ALWAYS }],
            false => self.directory.memberships(account).to_vec(),
        }
    }

    /// The number of the customer that has this name without a directory entry.
    pub(super) fn unlisted(&self, account: &AccountId) -> Option<u32> {
        self.roots.number_of(account).filter(|number| self.roots[*number].is_unlisted())
    }

    /// Gives an unlisted customer its directory entry.
    pub(super) fn list(&mut self, number: u32) {
        let name = self.roots[number].name();
        self.directory.put(name, name, &[ALWAYS]).expect("nobody else has an unlisted customer's account");
        self.roots.set_unlisted(number, false);
    }

    /// Whether a customer's personal data has been erased.
    pub fn is_erased(&self, number: u32) -> bool {
        self.customer_profiles.get(number).is_erased
    }

    /// What is known of accounts that moved.
    pub(super) fn transfers(&self) -> &Transfers {
        self.transfers.as_deref().unwrap_or(Transfers::NONE)
    }

    /// What waits of levels that went along with accounts.
    pub(super) fn level_records(&self) -> &LevelOutbox {
        self.level_records.as_deref().unwrap_or(LevelOutbox::NONE)
    }

    pub(super) fn transfers_mut(&mut self) -> &mut Transfers {
        Arc::make_mut(self.transfers.get_or_insert_default())
    }

    /// A frozen copy that stays as it is now.
    fn freeze(&mut self) -> SlotData {
        let tables = (self.series.freeze(), self.roots.freeze(), self.counters.freeze(), self.deduplication.freeze());
        self.copy_with(tables)
    }

    /// A copy with these tables, which shares the memory of all others.
    pub(super) fn copy_with(&self, tables: (SeriesTable, Roots, Counters, Deduplication)) -> SlotData {
        let (series, roots, counters, deduplication) = tables;
        SlotData {
            slot: self.slot,
            series,
            meters: self.meters.clone(),
            catalogues: self.catalogues.clone(),
            roots,
            customer_profiles: self.customer_profiles.clone(),
            counters,
            deduplication,
            last_totals: self.last_totals.clone(),
            exact_ids_since: self.exact_ids_since,
            undated_usage: self.undated_usage,
            archive_rows: self.archive_rows,
            holds: self.holds.clone(),
            homes: self.homes.clone(),
            directory: self.directory.clone(),
            transfers: self.transfers.clone(),
            level_records: self.level_records.clone(),
            frozen: self.frozen.clone(),
            pages: self.pages.clone(),
            closing_bills: self.closing_bills.clone(),
            shadow_bills: self.shadow_bills.clone(),
            books: self.books.clone(),
            numbers: self.numbers.clone(),
            hash: OnceLock::new(),
        }
    }
}

/// WRONG_SHARD where a slot is not owned, SLOT_MOVING where it is leaving.
pub(super) fn check_owned<'a>(
    shard: ShardId,
    identity: Option<&'a Identity>,
    migrations: &SlotMigrations,
    slot: Slot,
) -> Result<&'a Identity, Refusal> {
    let wrong = |detail: String| Err(Refusal::new(Reason::WrongShard, detail));
    let Some(identity) = identity else {
        return wrong(format!("shard {shard} is still being set up and serves no customers yet; try again"));
    };
    if !identity.slots.iter().any(|range| range.contains(slot)) {
        return wrong(format!("slot {slot} is not in shard {shard}; refresh the shard map"));
    }
    if !migrations.leaving.is_empty() && migrations.leaving.contains_key(&slot.0) {
        let detail = format!("slot {slot} is being moved out of shard {shard}; try again in a moment");
        return Err(Refusal::new(Reason::SlotMoving, detail));
    }
    Ok(identity)
}

/// The refusal of a name that is no customer's.
pub fn unknown_root(root: &AccountId) -> Refusal {
    let detail = format!(
        "there is no customer '{root}'; specify the root account of an existing hierarchy, or apply the hierarchy first"
    );
    Refusal::new(Reason::UnknownCustomer, detail)
}

/// The usage that a slot counted before machine version 4.
#[derive(Clone, Copy, Debug)]
pub(super) struct UndatedUsage {
    /// The time of the upgrade.
    pub until: Timestamp,
    /// The slot's number of customers at that time.
    pub customers: u32,
}

/// A slot with its look-ups.
#[derive(Debug)]
pub(super) struct LiveSlot {
    pub data: SlotData,
    pub series_index: SeriesIndex,
    pub deduplication_index: DeduplicationIndex,
    /// By root number: what every record is compared with.
    pub opens: Vec<OpenSince>,
    /// When something may be due for its hierarchies.
    pub due: Timetable,
    /// How often it was written to since this replica has it.
    pub writes: u64,
    /// The latest copy, while nothing was written since.
    frozen: Option<Arc<SlotData>>,
}

impl LiveSlot {
    pub fn new(data: SlotData) -> LiveSlot {
        LiveSlot::with_index(data.series.build_index(), data)
    }

    pub fn with_index(series_index: SeriesIndex, data: SlotData) -> LiveSlot {
        let deduplication_index = DeduplicationIndex::build(&data.deduplication);
        let opens = (0..data.roots.len() as u32).map(|number| data.roots[number].open_since()).collect();
        let due = Timetable::new(&data.roots);
        LiveSlot { data, series_index, deduplication_index, opens, due, writes: 0, frozen: None }
    }

    /// Must come before any write, so that no copy is handed out that is older than the slot.
    pub fn thaw(&mut self) {
        self.frozen = None;
        self.due.is_written = true;
        self.writes += 1;
    }

    /// A customer to be changed by the current command.
    pub fn row_mut(&mut self, number: u32) -> &mut RootRow {
        self.data.leave_cohort(number);
        self.data.roots.row_mut(number)
    }

    /// Adds a new customer, and returns its number.
    pub fn push_customer(&mut self, customer: Customer) -> u32 {
        self.opens.push(customer.open_since());
        let number = self.data.roots.push(customer);
        self.due.update(&self.data.roots, number);
        number
    }

    /// Ends a command: encodes the customers that it has edited.
    pub fn finish_edits(&mut self) {
        if self.data.roots.has_edits() {
            self.frozen = None;
        }
        while let Some(number) = self.data.roots.finish_next_edit() {
            self.opens[number as usize] = self.data.roots[number].open_since();
            self.due.update(&self.data.roots, number);
        }
    }

    /// Notes a record that came after its cycle's cut.
    pub fn note_late(&mut self, number: u32, cycle: CycleId, machine: u32) {
        let stays_in_cohort = self.data.roots.keeps_cohort_when_late(number, cycle, machine);
        let row = if stays_in_cohort { self.data.roots.row_mut(number) } else { self.row_mut(number) };
        Arc::make_mut(&mut row.cycles).note_late(cycle);
    }

    /// Whether nothing was written since that copy was made.
    pub fn is_still(&self, copy: &Arc<SlotData>) -> bool {
        self.frozen.as_ref().is_some_and(|frozen| Arc::ptr_eq(frozen, copy))
    }

    pub fn freeze(&mut self) -> Arc<SlotData> {
        self.frozen.get_or_insert_with(|| Arc::new(self.data.freeze())).clone()
    }
}

/// One shard.
#[derive(Debug)]
pub struct State {
    pub(super) shard: ShardId,
    pub(super) identity: Option<Identity>,
    /// Latest entry applied.
    pub(super) index: u64,
    /// The shard's time: the largest stamp so far.
    pub(super) stamp: Timestamp,
    pub(super) catalogues: Arc<BTreeMap<CatalogueName, Vec<CatalogueVersion>>>,
    /// Versions that are about to come into force, by hash.
    pub(super) pending: Arc<BTreeMap<Hash, PendingCatalogue>>,
    /// By hash; what `catalogues` names and was handed in. Not part of the state proper.
    pub(super) compiled: BTreeMap<Hash, Arc<Catalogue>>,
    /// Everything in `catalogues` is in `compiled`: only a snapshot takes that away.
    pub(super) is_loaded: bool,
    /// Version of the machine that it follows.
    pub(super) machine: u32,
    /// The newest version that may be raised to. Not part of the state proper.
    pub(super) supports: u32,
    /// An offline simulation pays nobody, so it takes a seller's proceeds as usage. Not part of the state proper.
    pub(super) is_simulation: bool,
    /// Counts the ids of machine version 1.
    pub(super) id_memory: IdShares,
    pub(super) queue_sizes: QueueSizes,
    pub(super) id_runs: Arc<IdRuns>,
    pub(super) outbox: Arc<Outbox>,
    pub(super) epochs: Epochs,
    /// What of the slots is on its way from or to other shards.
    pub(super) migrations: Arc<SlotMigrations>,
    /// While an entry is applied part by part: what was undone. Not part of the state proper.
    pub(super) undone: Option<Vec<UndonePart>>,
    /// A fault that a test injects: after a part of an entry that makes this true the machine panics.
    #[cfg(test)]
    pub(super) fault: Option<fn(&State) -> bool>,
    /// Slot and root number with which the next look at what is due begins. Not part of the state proper.
    pub(super) due_from: (u16, u32),
    /// The slot with which the next search for due cutoffs begins. Not part of the state proper.
    pub(super) cuts_from: u16,
    /// How many more idle customers the checks for due work may take up. Not part of the state proper.
    pub(super) due_budget: Option<usize>,
    /// For the metrics. Not part of the state proper.
    pub(super) unheld: UnheldRecords,
    /// Set only while a command of machine version 3 or earlier is applied.
    pub(super) promoted: Option<Promotion>,
    pub(super) slots: SlotTable<LiveSlot>,
}

impl State {
    /// An empty shard, which waits for its genesis.
    pub fn new(shard: ShardId) -> State {
        State {
            shard,
            identity: None,
            index: 0,
            stamp: Timestamp(0),
            catalogues: Arc::default(),
            pending: Arc::default(),
            compiled: BTreeMap::new(),
            is_loaded: false,
            machine: FIRST_MACHINE,
            supports: MACHINE_VERSION,
            is_simulation: false,
            id_memory: IdShares::default(),
            queue_sizes: QueueSizes::default(),
            id_runs: Arc::default(),
            outbox: Arc::default(),
            epochs: Epochs::default(),
            migrations: Arc::default(),
            undone: None,
            #[cfg(test)]
            fault: None,
            due_from: (0, 0),
            cuts_from: 0,
            due_budget: None,
            unheld: UnheldRecords::default(),
            promoted: None,
            slots: SlotTable::new(),
        }
    }

    /// The same with other versions of the machine up to `newest` than [`MACHINE_VERSION`], as a test pretends.
    pub fn supporting(mut self, newest: u32) -> State {
        self.supports = newest;
        self
    }

    /// Version of the machine that it follows.
    pub fn machine(&self) -> u32 {
        self.machine
    }

    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// Latest entry applied; 0 before the first.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// The shard's time: the largest stamp of any entry.
    pub fn stamp(&self) -> Timestamp {
        self.stamp
    }

    /// The customers that an account has belonged to, in order.
    ///
    /// # Errors
    /// WRONG_SHARD or SLOT_MOVING if the account's own slot is not served here.
    pub fn memberships(&self, account: &AccountId) -> Result<Vec<Membership>, Refusal> {
        let slot = slot_of(account.as_str());
        self.check_owned(slot)?;
        Ok(self.slots[usize::from(slot.0)].as_ref().map(|live| live.data.memberships(account)).unwrap_or_default())
    }

    /// A customer's catalogue and the newest version that applies to the customer.
    pub fn newest_catalogue(&self, root: &AccountId) -> Option<(&CatalogueName, &CatalogueVersion)> {
        let data = &self.slots[usize::from(slot_of(root.as_str()).0)].as_ref()?.data;
        let name = data.catalogues.get(usize::from(data.roots[data.roots.number_of(root)?].catalogue()))?;
        Some((name, newest(self.catalogues.get(name)?, root)?))
    }

    /// A customer's time zone and billing day, unless it is unknown or is billed by calendar month in UTC.
    ///
    /// # Errors
    /// WRONG_SHARD or SLOT_MOVING if the customer's slot is not served here.
    pub fn own_calendar(&self, root: &AccountId) -> Result<Option<&Calendar>, Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        let data = self.slots[usize::from(slot.0)].as_ref().map(|live| &live.data);
        let data = data.filter(|data| data.roots.standings().with_calendar > 0);
        let calendar = data.and_then(|data| Some(data.roots[data.roots.number_of(root)?].calendar()));
        Ok(calendar.filter(|own| !own.is_default()))
    }

    /// WRONG_SHARD where the slot is not owned here, SLOT_MOVING where it is leaving.
    pub(super) fn check_owned(&self, slot: Slot) -> Result<&Identity, Refusal> {
        check_owned(self.shard, self.identity.as_ref(), &self.migrations, slot)
    }

    /// The slot to be written to, made where it is owned and not there yet.
    pub(super) fn slot_mut(&mut self, slot: Slot, generation: u32) -> Result<&mut LiveSlot, Refusal> {
        self.check_owned(slot)?;
        let entry = self.slots.get_mut(usize::from(slot.0));
        let entry = entry.expect("an owned slot is one of all slots");
        let live = entry.get_or_insert_with(|| {
            let roots = Roots::new(Cohorts::under(self.machine));
            Box::new(LiveSlot::new(SlotData { roots, ..SlotData::new(slot, generation.max(1)) }))
        });
        live.thaw();
        Ok(live)
    }

    /// The slot and number of a root that is to change, which is decoded by then; refused where it is halted.
    pub(super) fn root_mut(&mut self, root: &AccountId) -> Result<(&mut LiveSlot, u32), Refusal> {
        let slot = slot_of(root.as_str());
        self.check_owned(slot)?;
        let live = self.slots[usize::from(slot.0)].as_mut().ok_or_else(|| unknown_root(root))?;
        let number = live.data.root_number(root)?;
        live.data.roots[number].check_not_halted()?;
        live.thaw();
        let marks_imports = supports(self.machine, Feature::GeneralClose);
        if let Some(promotion) = live.data.promote(number, marks_imports) {
            self.promoted = Some(promotion);
        }
        let row = live.row_mut(number);
        row.is_imported |= marks_imports && row.lacks_import_mark();
        Ok((live, number))
    }

    /// Compiled versions of everything that is in use, so that applying never has to stop half way.
    pub fn load(&mut self, blobs: &dyn Blobs) -> Result<(), Halt> {
        if self.is_loaded {
            return Ok(());
        }
        for hash in self.catalogues.values().flatten().map(|version| version.hash) {
            if let std::collections::btree_map::Entry::Vacant(entry) = self.compiled.entry(hash) {
                entry.insert(blobs.catalogue(&hash).ok_or(Halt::BlobMissing { hash })?);
            }
        }
        self.is_loaded = true;
        Ok(())
    }

    /// Forgets compiled blobs that no version in use names.
    pub(super) fn forget_unused_blobs(&mut self) {
        let is_used = |hash: &Hash| self.catalogues.values().flatten().any(|version| version.hash == *hash);
        self.compiled.retain(|hash, _| is_used(hash));
    }
}

/// A catalogue version that is about to come into force.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingCatalogue {
    pub name: CatalogueName,
    pub effective: CycleId,
    /// From then on it is forgotten.
    pub until: Timestamp,
    /// The meters that it changes. Their usage from `effective` on waits. From machine version 3 on.
    pub(super) changed_meters: Vec<MeterId>,
}
