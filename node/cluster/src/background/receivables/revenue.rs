//! Reads the revenue of the bills that a slot's stored totals do not include yet, and adds it to them in the
//! background. `reckoner_ledger::revenue` has the rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::content::ContentId;
use reckoner_ledger::action::SlotAction;
use reckoner_ledger::fee_shares::{FeeShares, credited_cycles, fee_shares, has_dated_discount};
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_ledger::revenue::RevenueSums;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec;
use reckoner_runtime::workers;
use reckoner_shard::machine::pages::issued_month::{MonthPages, ReaderMemory};
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::state::{Blobs as _, SlotData};

use crate::peers::contents;
use crate::peers::feed::{self, EventFilter};
use crate::peers::history::{self, CyclesWith};
use crate::replica::shard::Shard;
use crate::routing::books;
use crate::routing::context::Context;
use crate::store::bills::BillStore as _;

/// Slots whose totals share a log entry.
const ENTRY_SLOTS: usize = 32;

/// The customer, the payer and the number of a bill.
type BillKey = (AccountId, AccountId, u64);

/// The bills of a slot since its stored totals.
#[derive(Default)]
pub struct RecentRevenue {
    pub sums: RevenueSums,
    pub bills: u64,
    /// They are missing from the sums.
    pub unreadable_bills: u64,
}

/// Reads slots one after the other, and keeps the terms that it has prepared for the next one.
pub struct RevenueReader<'a> {
    context: &'a Arc<Context>,
    view: &'a View,
    memory: ReaderMemory,
}

impl RecentRevenue {
    /// `None` if this node lacks the bill's catalogue, which names the sellers.
    fn add(&mut self, context: &Context, body: &BillBody, shares: &FeeShares) -> Option<()> {
        let catalogue = context.catalogues.catalogue(&body.catalogue.hash)?;
        self.sums.add_bill_with(body, shares, &|service| catalogue.seller_of(service).is_some());
        Some(())
    }
}

impl<'a> RevenueReader<'a> {
    pub fn new(context: &'a Arc<Context>, view: &'a View) -> RevenueReader<'a> {
        RevenueReader { context, view, memory: ReaderMemory::default() }
    }

    /// # Errors
    /// The slot's event feed cannot be read.
    pub async fn read(&mut self, data: &Arc<SlotData>) -> Result<RecentRevenue, String> {
        let bills = recent_bills(self.context, data).await?;
        if bills.is_empty() {
            return Ok(RecentRevenue::default());
        }
        let (context, own, mut memory) = (self.context.clone(), data.clone(), std::mem::take(&mut self.memory));
        let read = move || (in_bulk(&context, &own, bills, &mut memory), memory);
        let (mut recent, others);
        ((recent, others), self.memory) =
            workers::run(self.context.workers.as_ref(), read).await.map_err(|lost| lost.to_string())?;
        for (cycle, bill) in others {
            let read = self.by_itself(data, cycle, &bill).await;
            let added = read.and_then(|(body, shares)| recent.add(self.context, &body, &shares));
            recent.unreadable_bills += u64::from(added.is_none());
        }
        Ok(recent)
    }

    /// A bill, with the shares that the earlier bills of its fees give its lines.
    async fn by_itself(&mut self, data: &SlotData, cycle: CycleId, bill: &BillKey) -> Option<(BillBody, FeeShares)> {
        let body = self.documents(data, (cycle, bill), |number| number == bill.2).await?.pop()?;
        let mut earlier = Vec::new();
        if has_dated_discount(&body) {
            earlier = self.documents(data, (cycle, bill), |number| number < bill.2).await?;
        }
        // The loss of an old bill must not keep later ones out of the totals.
        for cycle in credited_cycles(&body) {
            earlier.extend(self.documents(data, (cycle, bill), |_| true).await.unwrap_or_default());
        }
        let shares = fee_shares(&body, &earlier);
        Some((body, shares))
    }

    /// Some of the documents that a bill's payer has in a cycle. Fetches from other nodes what is missing on this one.
    async fn documents(
        &mut self,
        data: &SlotData,
        (cycle, (root, payer, _)): (CycleId, &BillKey),
        is_wanted: impl Fn(u64) -> bool,
    ) -> Option<Vec<BillBody>> {
        let CyclesWith { cycles, mut in_page } =
            history::cycles_with(self.context, self.view, root, cycle).await.ok()?;
        let bills = cycles.bills_of(cycle).chain(cycles.refunds_of(cycle)).map(|(_, bill)| bill);
        let wanted = bills.filter(|bill| bill.payer == *payer && is_wanted(bill.number));
        let hashes = Vec::from_iter(wanted.map(|bill| bill.body_hash));
        let mut bodies = Vec::new();
        for hash in hashes {
            let bytes = match in_page.remove(&hash) {
                Some(bytes) => bytes.into(),
                None => contents::read(self.context, ContentId { cycle, slot: data.slot, hash }).await.ok()?,
            };
            bodies.push(workers::run(self.context.workers.as_ref(), move || codec::decode(&bytes).ok()).await.ok()??);
        }
        Some(bodies)
    }
}

async fn recent_bills(context: &Arc<Context>, data: &SlotData) -> Result<BTreeMap<CycleId, Vec<BillKey>>, String> {
    let (feed, types, mut after) = (&data.books.feed, ["bill.issued".to_owned()], data.books.revenue.read_to);
    let mut bills: BTreeMap<CycleId, Vec<BillKey>> = BTreeMap::new();
    while after < feed.last {
        let filter = EventFilter { since: Timestamp::FIRST, types: &types, customer: "" };
        let run = feed::read(context, (data.slot, feed), after, filter).await?;
        for (_, event) in run.events {
            if let Event {
                customer: Some(root),
                payer: Some(payer),
                kind: EventKind::BillIssued { number, cycle, .. },
                ..
            } = event
            {
                bills.entry(cycle).or_default().push((root, payer, number));
            }
        }
        after = run.read_to;
    }
    Ok(bills)
}

/// The sums of the bills that this node's disk has and that need no earlier ones, and the other bills.
fn in_bulk(
    context: &Context,
    data: &SlotData,
    bills: BTreeMap<CycleId, Vec<BillKey>>,
    memory: &mut ReaderMemory,
) -> (RecentRevenue, Vec<(CycleId, BillKey)>) {
    let (mut recent, mut others) = (RecentRevenue::default(), Vec::new());
    let content = |id: &ContentId| context.bills.get(id).ok().flatten().map(Vec::from);
    for (cycle, bills) in bills {
        recent.bills += bills.len() as u64;
        let customers = Vec::from_iter(bills.iter().map(|bill| &bill.0));
        let pages = MonthPages::read_for(data, cycle, Some(&customers), &content);
        let (month, mut listings) = (pages.by_customer(), BTreeMap::new());
        for bill in bills {
            let mut body = || {
                let number = data.roots.number_of(&bill.0)?;
                let listed = listings.entry(number).or_insert_with(|| month.bills(&data.roots[number])).as_ref()?;
                let listed = listed.iter().find(|own| (&own.payer, own.number) == (&bill.1, bill.2))?;
                month.body(listed, context.catalogues.as_ref(), memory)
            };
            let stands_alone = |body: &BillBody| !has_dated_discount(body) && credited_cycles(body).is_empty();
            if body().filter(stands_alone).and_then(|body| recent.add(context, &body, &FeeShares::new())).is_none() {
                others.push((cycle, bill));
            }
        }
    }
    (recent, others)
}

/// Brings the totals of a shard's slots up to date. It does nothing during a close, which needs the processor more.
pub async fn store_totals(context: Arc<Context>, shard: Shard) -> Result<bool, String> {
    let _turn = context.backfill_turns.acquire().await;
    let behind = shard.inspect(|state| state.slots_with_new_events()).await.map_err(|error| error.to_string())?;
    let mut memory = ReaderMemory::default();
    for slots in behind.chunks(ENTRY_SLOTS) {
        let view = shard.view_of_slots(slots.to_vec()).await.map_err(|error| error.to_string())?.view;
        let (mut reader, mut commands) = (RevenueReader { context: &context, view: &view, memory }, Vec::new());
        let mut added = 0;
        for data in slots.iter().filter_map(|slot| view.slot(*slot)) {
            // A report names what cannot be read. The next round tries it again.
            let Ok(RecentRevenue { sums, bills, unreadable_bills: 0 }) = reader.read(data).await else { continue };
            added += bills;
            let (after, until, rows) = (data.books.revenue.read_to, data.books.feed.last, sums.rows().collect());
            commands.push(books::command(&context, (data.slot, SlotAction::AddRevenue { after, until, rows })));
        }
        memory = reader.memory;
        if !commands.is_empty() {
            shard.command(&commands).await.map_err(|error| error.to_string())?;
            context.counts.revenue_bills.inc_by(added);
        }
    }
    Ok(false)
}
