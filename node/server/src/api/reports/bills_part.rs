//! The issued bills and the usage of some slots, for exports.

use std::sync::Arc;

use prost::Message as _;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::bill_number;
use reckoner_rating::body::codec;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_render::wire::SHADOW;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::proto::{Bill, BillsPartReply, BillsPartRequest, CustomerBills};
use reckoner_shard::machine::pages::issued_month::{IssuedMonth, MonthPages, ReaderMemory};
use reckoner_shard::machine::record::customer::Customer;
use reckoner_shard::machine::state::Blobs;

use super::slots::SlotScan;
use crate::access::caller::Caller;
use crate::api::invoicing::issued;
use crate::api::metering::counters;
use crate::api::wire;

/// Customers of one part: some 6 MB of small bills.
const PART_CUSTOMERS: usize = 2_000;

/// A customer with more series is read by itself, since its bills may have hundreds of megabytes.
const SERIES_MAX: u32 = 2_000;

/// After so many bytes, a part lists its remaining customers without their bills.
const PART_BYTES_MAX: usize = 64 << 20;

pub async fn read(
    context: &Arc<Context>,
    caller: Caller,
    request: BillsPartRequest,
) -> Result<BillsPartReply, ApiError> {
    let cycle = wire::cycle_named(&request.cycle)?;
    let scan = SlotScan::begin(context, request.slots, PART_CUSTOMERS).await?;
    let customers = scan.on_worker(move |scan| customers_of(scan, &caller, cycle, &request)).await?;
    Ok(BillsPartReply { slots: scan.slot_count(), customers })
}

fn customers_of(scan: &SlotScan, caller: &Caller, cycle: CycleId, request: &BillsPartRequest) -> Vec<CustomerBills> {
    let (mut customers, mut memory, mut bytes) = (Vec::new(), ReaderMemory::default(), 0);
    for data in scan.slots() {
        let mut roots: Vec<&Customer> = data.roots.iter().filter(|root| caller.may_see(root.name().as_str())).collect();
        if roots.is_empty() {
            continue;
        }
        roots.sort_unstable_by(|one, other| one.name().as_str().cmp(other.name().as_str()));
        let contents = |id: &_| scan.content(id);
        let pages = MonthPages::read(data, cycle, &contents);
        let month = pages.by_customer();
        for root in roots {
            let state = scan.state(root, cycle);
            if state == CycleState::Absent {
                continue;
            }
            let is_small = root.series() <= SERIES_MAX && bytes <= PART_BYTES_MAX;
            let bills = is_small.then(|| bills_of(scan, &month, (root, request.with_shadow), &mut memory)).flatten();
            let own = bills.unwrap_or(CustomerBills { is_omitted: true, ..CustomerBills::default() });
            let documents = own.contracts.iter().chain([&own.hierarchy]);
            bytes += own.bills.iter().map(|bill| &bill.body).chain(documents).map(|own| own.len()).sum::<usize>();

            let source = (scan.view(), scan.context.catalogues.as_ref() as &dyn Blobs);
            let usage = (request.with_usage && is_small).then(|| counters::with_pages(source, &month, root)).flatten();
            bytes += usage.iter().flatten().map(|own| own.encoded_len()).sum::<usize>();
            customers.push(CustomerBills {
                has_usage: usage.is_some(),
                usage: usage.unwrap_or_default(),
                customer: root.name().to_string(),
                wave: root.wave().map(ToString::to_string).unwrap_or_default(),
                is_closed: state == CycleState::Issued,
                ..own
            });
        }
    }
    customers
}

/// `None` where this node cannot read them at once.
fn bills_of(
    scan: &SlotScan,
    month: &IssuedMonth<'_>,
    (root, with_shadow): (&Customer, bool),
    memory: &mut ReaderMemory,
) -> Option<CustomerBills> {
    let mut own = CustomerBills::default();
    for bill in month.bills(root)?.into_iter().filter(|bill| with_shadow || !bill.is_shadow) {
        let body = month.bytes(&bill, scan.context.catalogues.as_ref(), memory)?;
        let recipient = match bill.kind {
            Kind::Void | Kind::Refund | Kind::Correction => codec::decode(&body)
                .map(|body| scan.view().taxed_recipient(&body, issued::recipient_number(&body, bill.number)))
                .ok()?,
            _ => bill.number,
        };
        own.bills.push(Bill {
            body: body.into(),
            profile: issued::profile_of(scan.view(), root.name(), &bill.payer, recipient),
            body_hash: bill.body_hash.to_vec().into(),
            number: bill_number(&bill.payer, bill.number),
            invoice_number: bill.invoice_number.as_deref().unwrap_or_default().to_owned(),
            status: if bill.is_shadow { SHADOW } else { "issued" }.to_owned(),
            kind: bill.kind.name().to_owned(),
            issued_at_ns: Some(bill.issued_at.0),
            ..Bill::default()
        });
    }
    if !own.bills.is_empty() {
        let contracts = month.contracts(root)?;
        own.contracts = contracts.iter().map(|version| version.json().into_owned().into()).collect();
    }
    if !own.bills.is_empty() && !root.calendar().is_default() || with_shadow && !root.settings().is_single() {
        own.hierarchy = root.hierarchy().document(Some(month.cycle())).canonical().into();
    }
    Some(own)
}
