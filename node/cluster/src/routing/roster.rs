//! Every hierarchy of the cluster, shard by shard, from this node's replicas or from nodes that have others: for lists,
//! for bill runs, and for what a client has to know of a root.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use reckoner_core::account::tree::Hierarchy as Tree;
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, CatalogueName, ShardId, Slot};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_intake::calendars::{calendar_in, calendar_out};
use reckoner_raft::machine::Position;
use reckoner_rating::invoicing::cycle::{Cycles, Phase, Status as CycleStatus};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{PlainSlot, RootRow, RootsPart, RootsRequest, SlotSpan};
use reckoner_runtime::workers;
use reckoner_sdk::proto::{CustomerCalendar, Cycle, Hierarchy, Version};
use reckoner_shard::machine::invoicing::close_progress::StageCounts;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::record::standings::CloseStage;
use reckoner_shard::machine::state::{Blobs as _, CatalogueVersion, State, newest};
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::search::SearchQuery;
use super::shard_client::{self, Freshness};
use crate::peers::history;

/// How long slots on their way may keep a list waiting, and between two attempts.
const PATIENCE: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(50);

/// Customers of a stage that a count lists as examples.
const EXAMPLES_MAX: u32 = 100;

/// What is asked of each hierarchy.
#[derive(Clone, Debug, Default)]
pub struct RosterQuery {
    /// These alone; none: all.
    pub roots: Vec<AccountId>,
    /// Of all, so many in the order of their names.
    pub page: Option<Page>,
    /// Where this cycle stands.
    pub cycle: Option<CycleId>,
    /// The hierarchy and its newest catalogue, not only the name.
    pub details: bool,
    /// Customers are counted by slot, except for those with rows. Those are `listed_open` customers that can be cut,
    /// and a few of each other stage that has no bills. Before machine version 4 they are the exceptions.
    pub counts_plain: bool,
    pub listed_open: u32,
    /// Nobody has a row.
    pub counts_only: bool,
}

/// A part of a long list, the same however it changes meanwhile.
#[derive(Clone, Debug)]
pub struct Page {
    /// Begins behind this name.
    pub after: Option<AccountId>,
    /// Hierarchies of it, at most.
    pub most: usize,
    /// Only customers that match this query, unless it is empty.
    pub search: String,
}

/// Where a cycle of a hierarchy stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CycleStage {
    /// The hierarchy begins later, or no cycle was asked for.
    None,
    /// It still counts.
    Open,
    /// It is cut, and its bills are not issued.
    Cut,
    /// It has so many bills.
    Issued(u64),
}

/// One hierarchy.
#[derive(Clone, Debug)]
pub struct Row {
    pub root: AccountId,
    pub standing: CycleStage,
    /// The bills in `standing` are shadow bills.
    pub is_shadow: bool,
    /// Bills of it are on their way, or counters out of memory. Not told where plain customers are counted.
    pub is_busy: bool,
    /// It becomes a plain customer again before the cycle is cut. Only told where plain customers are counted.
    pub can_compact: bool,
    /// Details are boxed, for a bill run lists a hundred thousand rows without them.
    pub hierarchy: Option<Box<Hierarchy>>,
    /// The newest version of its catalogue in its shard.
    pub catalogue: Option<Box<Version>>,
    /// The default without details.
    pub calendar: Calendar,
    /// See [`State::exact_ids_from`]. `None` without details.
    pub(crate) exact_ids_from: Option<Timestamp>,
}

/// The hierarchies of one shard.
#[derive(Clone, Debug)]
pub struct Part {
    pub shard: ShardId,
    pub position: Position,
    pub rows: Vec<Row>,
    /// Where the cycle stands for the counted customers of each slot.
    pub plain: Vec<PlainSlot>,
    pub machine: u32,
    /// The last name of a page that is full: what comes after it was not looked at.
    pub until: Option<AccountId>,
    staying: Vec<SlotRange>,
    leaving: Vec<u16>,
}

/// All shards, which together hold each slot once: of slots on their way only where they are newest.
pub async fn all(
    context: &Arc<Context>,
    asked: &RosterQuery,
    freshness: impl Fn(ShardId) -> Freshness,
) -> Result<Vec<Part>, ApiError> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let founding = || ApiError::unavailable("the cluster is still being initialised; try again");
        let map = context.meta.map().ok_or_else(founding)?;
        let mut parts = Vec::new();
        for shard in map.shards() {
            parts.push(of(context, shard, asked, freshness(shard)).await?);
        }
        if hold_each_slot_once(&mut parts) {
            return Ok(parts);
        }
        if Instant::now() + RETRY >= deadline {
            return Err(ApiError::unavailable("slots are moving between shards; try again"));
        }
        sleep(RETRY).await;
    }
}

/// Takes out hierarchies whose slots have arrived elsewhere; false where a slot is nowhere.
fn hold_each_slot_once(parts: &mut [Part]) -> bool {
    let mut is_held = [false; SLOTS as usize];
    let staying = parts.iter().flat_map(|part| &part.staying).flat_map(|range| range.first..=range.last);
    staying.for_each(|slot| is_held[usize::from(slot)] = true);
    let is_staying = is_held;
    for Part { rows, plain, leaving, .. } in parts.iter_mut().filter(|part| !part.leaving.is_empty()) {
        let has_left = |slot: u16| leaving.contains(&slot) && is_staying[usize::from(slot)];
        rows.retain(|row| !has_left(slot_of(row.root.as_str()).0));
        plain.retain(|own| !has_left(own.slot as u16));
        leaving.iter().for_each(|slot| is_held[usize::from(*slot)] = true);
    }
    !is_held.contains(&false)
}

/// The hierarchies of one shard, from whoever has a replica of it.
pub async fn of(
    context: &Arc<Context>,
    shard: ShardId,
    asked: &RosterQuery,
    freshness: Freshness,
) -> Result<Part, ApiError> {
    if context.shards.get(shard).is_some() {
        return here(context, shard, asked, freshness).await;
    }
    let request = RootsRequest {
        shard: shard.0,
        roots: asked.roots.iter().map(ToString::to_string).collect(),
        cycle: asked.cycle.map_or(0, |cycle| cycle.ordinal()),
        details: asked.details,
        counts_plain: asked.counts_plain,
        listed_open: asked.listed_open,
        counts_only: asked.counts_only,
        at_least: match freshness {
            Freshness::Linearizable => None,
            Freshness::AtLeast(index) => Some(index),
        },
        search: asked.page.as_ref().map(|page| page.search.clone()).unwrap_or_default(),
        most: asked.page.as_ref().map_or(0, |page| u32::try_from(page.most).unwrap_or(u32::MAX)),
        after: asked.page.iter().find_map(|page| page.after.as_ref()).map_or_else(String::new, ToString::to_string),
    };
    let part = shard_client::ask_holder(context, shard, internal::ROOTS, request);
    part_in(shard, part.await?, asked)
}

/// The hierarchies of a shard that has a replica here.
pub async fn here(
    context: &Arc<Context>,
    shard: ShardId,
    asked: &RosterQuery,
    freshness: Freshness,
) -> Result<Part, ApiError> {
    let read = shard_client::read(context, shard, None, freshness).await?;
    let (position, view, query, own) = (read.position, read.view.clone(), asked.clone(), context.clone());
    let rows = workers::run(context.workers.as_ref(), move || part(&own, shard, position, &view, &query));
    let mut part = rows.await.map_err(|lost| ApiError::unavailable(lost.to_string()))??;

    // How many bills a stored cycle has stands in its pages.
    let Some(cycle) = asked.cycle else { return Ok(part) };
    let (mut slot, mut closes) = (None, BTreeMap::new());
    for row in part.rows.iter_mut().filter(|row| row.standing == CycleStage::Issued(0)) {
        let customer = read.view.root(&row.root)?;
        if cycle >= customer.oldest_in_memory() || asked.counts_plain && customer.was_plain(cycle) {
            continue;
        }
        let home = slot_of(row.root.as_str());
        if let Some(data) = read.view.slot(home).filter(|_| slot.replace(home) != Some(home)) {
            closes = match history::closes(context, data, cycle).await {
                // A lost archive must not stop the close of other customers.
                Err(refusal) if refusal.reason == Reason::BillLost => BTreeMap::new(),
                closes => closes?,
            };
        }
        if let Some((bills, is_shadow)) = closes.get(row.root.as_str()) {
            (row.standing, row.is_shadow) = (CycleStage::Issued(*bills), *is_shadow);
        }
    }
    Ok(part)
}

/// Where a cycle stands. Of one that is stored the bills are not counted.
fn stage_of(root: &Customer, cycle: CycleId) -> CycleStage {
    if root.closing() == Some(cycle) {
        CycleStage::Cut
    } else if (root.first()..root.open()).contains(&cycle) {
        CycleStage::Issued(if cycle < root.oldest_in_memory() { 0 } else { root.cycles().closing_bills(cycle) as u64 })
    } else if cycle < root.first() || root.is_after_end(cycle) {
        CycleStage::None
    } else {
        CycleStage::Open
    }
}

fn part(
    context: &Context,
    shard: ShardId,
    position: Position,
    view: &View,
    asked: &RosterQuery,
) -> Result<Part, ApiError> {
    let owned: Vec<SlotRange> = view.identity.iter().flat_map(|identity| identity.slots.clone()).collect();
    let (mut staying, mut leaving) = (owned.clone(), Vec::new());
    for slot in owned.iter().flat_map(|range| range.first..=range.last) {
        if view.check_owned(Slot(slot)).is_err() {
            leaving.push(slot);
            staying = SlotRange { first: slot, last: slot }.taken_from(&staying);
        }
    }
    let find = |name: &AccountId| view.root(name).ok();
    let counted = asked.cycle.filter(|_| asked.counts_plain);
    let (plain, uncounted) =
        counted.map(|cycle| count(view, (cycle, view.stamp.max(context.clock.now())), asked)).unwrap_or_default();
    let roots: Vec<&Customer> = match &asked.page {
        _ if asked.counts_only => Vec::new(),
        _ if !asked.roots.is_empty() => asked.roots.iter().filter_map(find).collect(),
        Some(page) if !page.search.is_empty() => {
            let query = SearchQuery::new(&page.search);
            let found = view.roots_matching(page.after.as_ref(), page.most, &|id, profile| query.matches(id, profile));
            found.into_iter().filter_map(find).collect()
        }
        Some(page) => view.roots_after(page.after.as_ref(), page.most).into_iter().filter_map(find).collect(),
        None if asked.counts_plain => uncounted,
        None => view.roots().filter_map(|(_, name)| find(name)).collect(),
    };
    let rows: Vec<Row> =
        roots.into_iter().map(|root| row(context, shard, view, root, asked)).collect::<Result<_, _>>()?;
    Ok(Part { shard, position, until: end_of_page(&rows, asked), rows, plain, machine: view.machine, staying, leaving })
}

/// The counts of each slot, and the customers that they leave out.
fn count<'v>(
    view: &'v View,
    (cycle, now): (CycleId, Timestamp),
    asked: &RosterQuery,
) -> (Vec<PlainSlot>, Vec<&'v Customer>) {
    use CloseStage::{Behind, Cut, Issued, Open, Running};
    let (mut slots, mut uncounted, mut wanted) = (Vec::new(), Vec::new(), StageCounts::default());
    [Behind, Running, Cut].into_iter().for_each(|stage| wanted[stage] = EXAMPLES_MAX);
    wanted[Open] = asked.listed_open;
    for data in view.slots.values() {
        let counts = if supports(view.machine, Feature::OneClose) {
            let mut counts = data.stage_counts(cycle, now);
            uncounted.extend(data.take_customers((cycle, now), &mut counts, &mut wanted));
            counts
        } else {
            let all = data.roots.numbered().take_while(|_| !asked.counts_only);
            let exceptions = all.filter(|(number, _)| !data.roots.is_in_cohort(*number)).map(|(_, customer)| customer);
            uncounted.extend(exceptions.filter(|customer| !customer.is_after_end(cycle)));
            data.plain_stage_counts(cycle)
        };
        let [open, cut, behind, running, issued] = [Open, Cut, Behind, Running, Issued].map(|stage| counts[stage]);
        let (bills, shadow_bills) = data.closing_bills(cycle);
        if counts != StageCounts::default() || bills > 0 {
            slots.push(PlainSlot { slot: data.slot.0.into(), open, cut, behind, running, issued, bills, shadow_bills });
        }
    }
    (slots, uncounted)
}

fn end_of_page(rows: &[Row], asked: &RosterQuery) -> Option<AccountId> {
    let is_full = asked.page.as_ref().is_some_and(|page| rows.len() >= page.most);
    rows.last().filter(|_| is_full).map(|row| row.root.clone())
}

fn row(context: &Context, shard: ShardId, view: &View, own: &Customer, asked: &RosterQuery) -> Result<Row, ApiError> {
    let root = own.name().clone();
    let standing = asked.cycle.map_or(CycleStage::None, |cycle| match stage_of(own, cycle) {
        // Its slot has counted the bill, also where the cycle was recalled since.
        CycleStage::Issued(_) if asked.counts_plain && own.was_plain(cycle) => CycleStage::Issued(0),
        stage => stage,
    });
    let (hierarchy, catalogue) = match asked.details {
        true => (Some(Box::new(hierarchy(context, view, &root, shard)?)), newest_catalogue(view, &root).map(Box::new)),
        false => (None, None),
    };
    let can_compact = asked.cycle.filter(|_| asked.counts_plain).zip(view.slot(slot_of(root.as_str()))).is_some_and(
        |(cycle, data)| data.roots.number_of(&root).is_some_and(|number| data.can_compact(number, cycle, view.machine)),
    );
    let calendar = if asked.details { own.calendar().clone() } else { Calendar::default() };
    let is_busy = !asked.counts_plain && own.is_busy();
    let exact_ids_from = asked.details.then(|| view.exact_ids_from(&root));
    let is_shadow = matches!(standing, CycleStage::Issued(1..))
        && asked.cycle.is_some_and(|cycle| own.cycles().is_shadow(cycle) == Some(true));
    Ok(Row { standing, is_shadow, is_busy, can_compact, hierarchy, catalogue, calendar, exact_ids_from, root })
}

/// The newest version of its catalogue that is a root's.
fn newest_catalogue(view: &View, root: &AccountId) -> Option<Version> {
    let hierarchy = view.hierarchy(root).ok()?;
    Some(version_out(&hierarchy.catalogue, newest(view.catalogues.get(&hierarchy.catalogue)?, root)?))
}

fn version_out(name: &CatalogueName, version: &CatalogueVersion) -> Version {
    let (number, hash) = (u32::try_from(version.version).unwrap_or(u32::MAX), version.hash.to_vec().into());
    Version { name: name.to_string(), version: number, hash }
}

/// The newest catalogue version that each root's shard has activated; absent for a root that is nowhere.
pub async fn newest_catalogues(
    context: &Arc<Context>,
    roots: BTreeSet<AccountId>,
    fresh: bool,
) -> Result<BTreeMap<AccountId, Version>, ApiError> {
    let map = shard_client::map(context)?;
    let mut by_shard: BTreeMap<ShardId, Vec<AccountId>> = BTreeMap::new();
    for root in roots {
        by_shard.entry(map.shard_of(slot_of(root.as_str()))).or_default().push(root);
    }
    let mut newest = Vec::new();
    for (id, roots) in by_shard {
        let Some(shard) = context.shards.get(id) else {
            let asked = RosterQuery { roots, details: true, ..RosterQuery::default() };
            let part =
                of(context, id, &asked, if fresh { Freshness::Linearizable } else { Freshness::AtLeast(0) }).await?;
            newest.extend(part.rows.into_iter().filter_map(|row| Some((row.root, *row.catalogue?))));
            continue;
        };
        if fresh {
            shard_client::read_index(context, &shard).await?;
        }
        for roots in roots.chunks(shard_client::INSPECTED_MAX).map(<[AccountId]>::to_vec) {
            let find = move |state: &State| -> Vec<_> {
                let version = |root: &AccountId| state.newest_catalogue(root).map(|(name, own)| version_out(name, own));
                roots.into_iter().filter_map(|root| version(&root).map(|version| (root, version))).collect()
            };
            newest.extend(shard.inspect(find).await.map_err(|error| ApiError::of_group(error, id.0, 0))?);
        }
    }
    Ok(newest.into_iter().collect())
}

/// A hierarchy in short.
pub fn hierarchy(context: &Context, view: &View, root: &AccountId, shard: ShardId) -> Result<Hierarchy, ApiError> {
    let tree = view.hierarchy(root)?;
    let cycles = view.cycles(root)?;
    let now = view.stamp.max(context.clock.now());
    let newest = view.catalogues.get(&tree.catalogue).and_then(|versions| newest(versions, root));
    let compiled = newest.and_then(|version| context.catalogues.catalogue(&version.hash));
    let currency = tree.currency.or(compiled.map(|catalogue| catalogue.currency));
    let contract = view.contracts(root)?;
    let in_force = contract
        .iter()
        .rev()
        .find(|version| version.effective <= cycles.open && version.until.is_none_or(|until| cycles.open < until));
    let profile = view.listed_profile(root)?;
    Ok(Hierarchy {
        customer: root.to_string(),
        name: profile.name,
        email: profile.email,
        catalogue: tree.catalogue.to_string(),
        currency: currency.map_or_else(String::new, |currency| currency.to_string()),
        payers: tree.payers().len() as u32,
        accounts: tree.accounts().len() as u64,
        slot: u32::from(slot_of(root.as_str()).0),
        shard: shard.0,
        contract: in_force.map(|version| Version {
            name: root.to_string(),
            version: version.version,
            hash: version.hash.to_vec().into(),
        }),
        ends_on: tree.ends_on.map(|day| day.date().to_string()).unwrap_or_default(),
        wave: tree.wave.as_ref().map(ToString::to_string).unwrap_or_default(),
        first_cycle: cycles.first.to_string(),
        cycles: cycles_out(&tree, &cycles, now),
    })
}

/// Cycles that are not yet issued, and the last that is; oldest first.
fn cycles_out(tree: &Tree, cycles: &Cycles, now: Timestamp) -> Vec<Cycle> {
    let cut = cycles.cut.last().map(|cut| Cycle {
        cycle: cut.cycle.to_string(),
        state: phase_word(&cut.phase).to_owned(),
        cut_index: Some(cut.index),
        grace_until_ns: None,
    });
    let stored = cycles.carried.as_ref().map(|carried| carried.until.previous().to_string());
    let cut = cut.or(stored.map(|cycle| Cycle { cycle, state: "issued".to_owned(), ..Cycle::default() }));
    let open = cycles.counting(now).filter_map(|cycle| {
        let state = match cycles.status(cycle, now) {
            CycleStatus::Open if cycle == cycles.open || cycles.calendar.instants(cycle).from <= now => "open",
            CycleStatus::Grace => "grace",
            _ => return None,
        };
        let due = cycles.due_at(tree.close, tree.grace).filter(|_| cycle == cycles.open);
        Some(Cycle {
            cycle: cycle.to_string(),
            state: state.to_owned(),
            cut_index: None,
            grace_until_ns: due.map(|due| due.0),
        })
    });
    cut.into_iter().chain(open).collect()
}

/// A part as it travels between nodes.
pub fn part_out(part: Part) -> RootsPart {
    let span = |range: &SlotRange| SlotSpan { first: range.first.into(), last: range.last.into() };
    let row = |row: Row| RootRow {
        root: row.root.to_string(),
        standing: match row.standing {
            CycleStage::None => 0,
            CycleStage::Open => 1,
            CycleStage::Cut => 2,
            CycleStage::Issued(bills) => bills + 3,
        },
        is_shadow: row.is_shadow,
        is_busy: row.is_busy,
        can_compact: row.can_compact,
        hierarchy: row.hierarchy.map_or_else(bytes::Bytes::new, |own| own.encode_to_vec().into()),
        catalogue: row.catalogue.map_or_else(bytes::Bytes::new, |own| own.encode_to_vec().into()),
        exact_ids_from_ns: row.exact_ids_from.map(|from| from.0),
        calendar: match row.calendar.is_default() {
            true => bytes::Bytes::new(),
            false => calendar_out(&row.calendar, Vec::new()).encode_to_vec().into(),
        },
    };
    RootsPart {
        index: part.position.index,
        term: part.position.term,
        staying: part.staying.iter().map(span).collect(),
        leaving: part.leaving.iter().map(|slot| u32::from(*slot)).collect(),
        rows: part.rows.into_iter().map(row).collect(),
        plain: part.plain,
        machine: part.machine,
    }
}

fn part_in(shard: ShardId, part: RootsPart, asked: &RosterQuery) -> Result<Part, ApiError> {
    let unreadable = |why: String| ApiError::unavailable(format!("another node's response cannot be read: {why}"));
    let slot = |slot: u32| {
        u16::try_from(slot)
            .ok()
            .filter(|own| *own < SLOTS)
            .ok_or_else(|| unreadable(format!("there is no slot {slot}")))
    };
    let row = |row: RootRow| {
        let some = |bytes: bytes::Bytes| Some(bytes).filter(|bytes| !bytes.is_empty());
        let hierarchy = some(row.hierarchy).map(Box::<Hierarchy>::decode).transpose();
        let catalogue = some(row.catalogue).map(Box::<Version>::decode).transpose();
        let calendar = some(row.calendar).map(CustomerCalendar::decode).transpose().map_err(|error| error.to_string());
        let calendar = calendar.and_then(|wire| wire.as_ref().map(calendar_in).transpose());
        Ok::<_, ApiError>(Row {
            calendar: calendar.map_err(unreadable)?.unwrap_or_default(),
            exact_ids_from: row.exact_ids_from_ns.map(Timestamp),
            root: AccountId::new(&row.root).map_err(|error| unreadable(error.to_string()))?,
            standing: match row.standing {
                0 => CycleStage::None,
                1 => CycleStage::Open,
                2 => CycleStage::Cut,
                more => CycleStage::Issued(more - 3),
            },
            is_shadow: row.is_shadow,
            is_busy: row.is_busy,
            can_compact: row.can_compact,
            hierarchy: hierarchy.map_err(|error| unreadable(error.to_string()))?,
            catalogue: catalogue.map_err(|error| unreadable(error.to_string()))?,
        })
    };
    let span = |span: &SlotSpan| Ok::<_, ApiError>(SlotRange { first: slot(span.first)?, last: slot(span.last)? });
    let rows: Vec<Row> = part.rows.into_iter().map(row).collect::<Result<_, _>>()?;
    Ok(Part {
        shard,
        position: Position { index: part.index, term: part.term },
        until: end_of_page(&rows, asked),
        rows,
        plain: part.plain,
        machine: part.machine,
        staying: part.staying.iter().map(span).collect::<Result<_, _>>()?,
        leaving: part.leaving.into_iter().map(slot).collect::<Result<_, _>>()?,
    })
}

/// What a cut cycle's state is called.
pub fn phase_word(phase: &Phase) -> &'static str {
    match phase {
        Phase::Closing => "closing",
        Phase::Issued { .. } => "issued",
    }
}
