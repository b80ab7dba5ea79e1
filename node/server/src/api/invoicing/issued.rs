//! Bodies and envelopes of bills as the services hand them out: estimates folded now, issued bills from this node's
//! disk.

use std::sync::Arc;

use reckoner_cluster::peers::history::CyclesWith;
use reckoner_cluster::peers::{contents, history};
use reckoner_cluster::replica::actor::Read;
use reckoner_cluster::replica::billing::{self, FoldScope, Source};
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::{BillMention, InvoiceNumbers};
use reckoner_core::base::id::{AccountId, GroupName};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::content::ContentId;
use reckoner_core::placement::slot_of;
use reckoner_rating::body::bill::{BillBody, bill_number};
use reckoner_rating::body::codec::{self, CodecError};
use reckoner_rating::body::overview::Overview;
use reckoner_rating::invoicing::cycle::IssuedBill;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::pro_forma::{of_group, terms_of};
use reckoner_render::wire as out;
use reckoner_render::wire::SHADOW;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::workers;
use reckoner_sdk::proto::{Bill, BillForm, BillProfile, BillSummary};
use reckoner_sdk::wire::profiles::bill_profile_out;
use reckoner_shard::machine::query::View;

/// A bill that has its number.
pub struct IssuedBillRow {
    pub cycle: CycleId,
    pub kind: Kind,
    /// The entry of its billing run; `None` where the close made it.
    pub run: Option<u64>,
    pub envelope: IssuedBill,
    pub is_voided: bool,
    pub is_shadow: bool,
    /// Its body, where that came with it from a page of history.
    body: Option<bytes::Bytes>,
}

impl IssuedBillRow {
    fn status(&self) -> &'static str {
        match self {
            IssuedBillRow { is_shadow: true, .. } => SHADOW,
            IssuedBillRow { is_voided: true, .. } => "voided",
            _ => "issued",
        }
    }
}

/// The number of a bill as people write it: the payer and a count.
pub fn number_of(bill: &IssuedBill) -> String {
    bill_number(&bill.payer, bill.number)
}

/// A bill in a message: its ID, and its invoice number if it has one.
pub fn name_of(bill: &IssuedBill) -> String {
    let id = number_of(bill);
    match &bill.invoice_number {
        Some(number) => format!("{id} (no. {number})"),
        None => id,
    }
}

/// The issued bills of a cycle: those before its close first, those after it last, its refunds behind them, then by
/// payer and currency.
pub async fn of_cycle(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    cycle: CycleId,
) -> Result<Vec<IssuedBillRow>, Refusal> {
    let CyclesWith { cycles, mut in_page } = history::cycles_with(context, view, root, cycle).await?;
    let (voided, is_shadow) = (cycles.voided_bills(cycle), cycles.is_shadow(cycle) == Some(true));
    let issued = cycles.bills_of(cycle).chain(cycles.refunds_of(cycle)).map(|(run, bill)| {
        let (kind, is_voided) = (bill.kind(run), voided.contains(&bill.key()));
        let body = in_page.remove(&bill.body_hash).map(Into::into);
        IssuedBillRow { cycle, kind, run: run.map(|run| run.index), envelope: bill.clone(), is_voided, is_shadow, body }
    });
    Ok(issued.collect())
}

/// Whether a cycle has shadow bills, or would get them now.
pub async fn is_shadow(context: &Arc<Context>, view: &View, root: &AccountId, cycle: CycleId) -> Result<bool, Refusal> {
    match history::cycles_with(context, view, root, cycle).await?.cycles.is_shadow(cycle) {
        Some(is_settled_in_shadow) => Ok(is_settled_in_shadow),
        None => view.is_shadow(root, cycle, context.catalogues.as_ref()),
    }
}

/// The cycles of a hierarchy that may have bills, newest first.
pub fn cycles_of(view: &View, root: &AccountId) -> Result<Vec<CycleId>, Refusal> {
    let cycles = view.cycles(root)?;
    // What is bought in the running cycle may be billed before the one before is closed.
    let last = cycles.off_cycle.iter().map(|own| own.run.cycle.ordinal()).fold(cycles.open.ordinal() + 1, u32::max);
    Ok((cycles.first.ordinal()..=last).rev().filter_map(CycleId::from_ordinal).collect())
}

/// The id of the customer's bill with this invoice number. Any other name is returned as it is.
pub async fn id_of(context: &Arc<Context>, view: &View, root: &AccountId, name: String) -> Result<String, Refusal> {
    Ok(by_invoice_number(context, view, root, &name).await?.map_or(name, |bill| number_of(&bill.envelope)))
}

/// A name that is also the id of one of the customer's bills means that bill, so it finds none here.
async fn by_invoice_number(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    name: &str,
) -> Result<Option<IssuedBillRow>, Refusal> {
    let Some(cycle) = view.slot(slot_of(root.as_str())).and_then(|data| data.numbers.cycle_of(name)) else {
        return Ok(None);
    };
    let cycles = view.cycles(root)?;
    let id = name.rsplit_once('-').and_then(|(payer, position)| AccountId::new(payer).ok().zip(position.parse().ok()));
    let is_id = id.is_some_and(|(payer, position)| {
        bill_number(&payer, position) == name && cycles.chains.get(&payer).is_some_and(|own| position <= own.count)
    });
    if is_id {
        return Ok(None);
    }
    let bills = of_cycle(context, view, root, cycle).await?;
    Ok(bills.into_iter().find(|bill| bill.envelope.invoice_number.as_deref() == Some(name)))
}

/// The bill with this id or invoice number. A month that cannot be read hides no bill of another.
pub async fn by_number(
    context: &Arc<Context>,
    view: &View,
    root: &AccountId,
    number: &str,
) -> Result<IssuedBillRow, Refusal> {
    if let Some(bill) = by_invoice_number(context, view, root, number).await? {
        return Ok(bill);
    }
    let mut refusal = Refusal::new(
        Reason::NotFound,
        format!("customer '{root}' has no bill {number}; list the customer's bills to find the number"),
    );
    for cycle in cycles_of(view, root)? {
        match of_cycle(context, view, root, cycle).await {
            Ok(bills) => {
                if let Some(bill) = bills.into_iter().find(|bill| number_of(&bill.envelope) == number) {
                    return Ok(bill);
                }
            }
            Err(unreadable) => refusal = unreadable,
        }
    }
    Err(refusal)
}

/// A page of a list of bills, and the token of the next one, which is empty behind the last. A token is the number of
/// the last bill before its page, so that bills that are issued meanwhile move no page. `None` where no bill has it.
pub fn page<'a>(all: &'a [IssuedBillRow], token: &str, rows: usize) -> Option<(&'a [IssuedBillRow], String)> {
    let first = match token {
        "" => 0,
        _ => 1 + all.iter().position(|bill| number_of(&bill.envelope) == token)?,
    };
    let (page, rest) = all[first..].split_at(rows.min(all.len() - first));
    let last = page.last().filter(|_| !rest.is_empty());
    Some((page, last.map_or_else(String::new, |bill| number_of(&bill.envelope))))
}

/// The pro forma bill of a billing group as of now.
pub async fn pro_forma(
    context: &Arc<Context>,
    read: &Read,
    root: &AccountId,
    group: &GroupName,
    cycle: Option<CycleId>,
) -> Result<Vec<BillBody>, ApiError> {
    let source = source_of(context, read, root, cycle).await?;
    let (cycle, group) = (source.fold.cycle, group.clone());
    let name = group.clone();
    let folded = workers::run(context.workers.as_ref(), move || {
        let input = source.fold.input();
        terms_of(&input, &name).map(|terms| of_group(&input, terms))
    });
    let folded = folded.await.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    let Some(body) = folded else {
        let detail = format!(
            "the contract of '{root}' has no pro forma pricing for billing group '{group}' in {cycle}; add the group \
             under `pro_forma` in the contract"
        );
        return Err(Refusal::new(Reason::NotFound, detail).into());
    };
    let body = body.map_err(|error| ApiError::Broken { message: error.to_string() })?;
    Ok(body.into_iter().collect())
}

/// The bodies that would be issued next, with their kinds, of one payer or of all.
pub async fn estimate(
    context: &Arc<Context>,
    read: &Read,
    root: &AccountId,
    payer: &str,
    cycle: Option<CycleId>,
) -> Result<Vec<(Kind, BillBody)>, ApiError> {
    if let Some(cycle) = cycle
        && billing::is_final(&read.view, root, cycle)?
    {
        return Ok(Vec::new());
    }

    let source = source_of(context, read, root, cycle).await?;
    let folded =
        workers::run(workers::for_size(context.workers.as_ref(), source.size()), move || source.estimates()).await;
    let folded = folded.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    let bodies = folded.map_err(|message| ApiError::Broken { message })?;
    Ok(bodies.into_iter().filter(|(_, body)| payer.is_empty() || body.payer.as_str() == payer).collect())
}

/// What the bills of a cycle are folded from; without one, of the oldest that still counts.
async fn source_of(
    context: &Arc<Context>,
    read: &Read,
    root: &AccountId,
    cycle: Option<CycleId>,
) -> Result<Source, ApiError> {
    let cycle = match cycle {
        Some(cycle) => cycle,
        None => read.view.cycles(root)?.default_cycle(),
    };
    Ok(billing::source(context, &read.view, root, cycle, FoldScope::Now).await?)
}

/// The body of an issued bill of a hierarchy.
pub async fn body_of(context: &Arc<Context>, root: &AccountId, bill: &IssuedBillRow) -> Result<BillBody, ApiError> {
    let lost = || contents::lost(&format!("bill {}", name_of(&bill.envelope)), bill.cycle);
    decode(context, bill, bytes_of(context, root, bill).await?.ok_or_else(lost)?, codec::decode).await
}

/// `None` if the bill is lost on every node.
async fn bytes_of(
    context: &Arc<Context>,
    root: &AccountId,
    bill: &IssuedBillRow,
) -> Result<Option<bytes::Bytes>, ApiError> {
    if bill.body.is_some() {
        return Ok(bill.body.clone());
    }
    let id = ContentId { cycle: bill.cycle, slot: slot_of(root.as_str()), hash: bill.envelope.body_hash };
    let unavailable = |why| ApiError::unavailable(format!("bill {}: {why}", name_of(&bill.envelope)));
    contents::read_unless_lost(context, id).await.map_err(unavailable)
}

/// Reads the bytes of an issued bill. A large one takes seconds, which the runtime's threads do not have.
async fn decode<T: Send + 'static>(
    context: &Arc<Context>,
    bill: &IssuedBillRow,
    bytes: bytes::Bytes,
    read: fn(&[u8]) -> Result<T, CodecError>,
) -> Result<T, ApiError> {
    let number = name_of(&bill.envelope);
    let found = workers::run(context.workers.as_ref(), move || read(&bytes)).await;
    let found = found.map_err(|lost| ApiError::unavailable(lost.to_string()))?;
    found.map_err(|error| ApiError::Broken { message: format!("bill {number}: {error}") })
}

/// The number of the bill whose recipient a bill has. A void's credit note has that of the voided bill.
pub fn recipient_number(body: &BillBody, number: u64) -> u64 {
    body.refund.as_ref().filter(|_| body.is_void()).map_or(number, |voided| voided.number)
}

/// The profile that a payer's bill was issued under. Only the customer's root account has one.
pub fn profile_of(view: &View, root: &AccountId, payer: &AccountId, number: u64) -> Option<BillProfile> {
    view.profile_history(root).ok().filter(|_| payer == root)?.of_bill(number).map(bill_profile_out)
}

/// A bill with its envelope and the profile that it was issued under.
pub fn issued_with_profile(view: &View, body: &BillBody, bill: &IssuedBillRow, form: BillForm) -> Bill {
    let number = view.taxed_recipient(body, recipient_number(body, bill.envelope.number));
    let profile = profile_of(view, &body.root, &body.payer, number);
    Bill { profile, ..issued_out(body, bill, form) }
}

/// The invoice number of the bill that a credit note credits. Empty for other bills, and if that bill has none.
pub async fn credited_number(context: &Context, view: &View, body: &BillBody) -> Result<String, ApiError> {
    let Some(refund) = &body.refund else { return Ok(String::new()) };
    let (customer, id) = (body.root.as_str(), bill_number(&body.payer, refund.number));
    let bill = BillMention::of(customer, body.payer.as_str(), &id).map(|bill| bill.in_cycle(body.cycle));
    let numbers = InvoiceNumbers::read(context, view, Vec::from_iter(bill)).await.map_err(ApiError::unavailable)?;
    Ok(numbers.get(customer, &id))
}

/// A bill with its envelope.
pub fn issued_out(body: &BillBody, bill: &IssuedBillRow, form: BillForm) -> Bill {
    let envelope = &bill.envelope;
    let first = envelope.previous == [0; 32];
    Bill {
        number: number_of(envelope),
        invoice_number: envelope.invoice_number.as_deref().unwrap_or_default().to_owned(),
        status: bill.status().to_owned(),
        kind: bill.kind.name().to_owned(),
        issued_at_ns: Some(envelope.issued_at.0),
        previous_hash: if first { bytes::Bytes::new() } else { envelope.previous.to_vec().into() },
        ..out::bill(body, form)
    }
}

/// A bill without an envelope. Its kind is told where it is not the bill that goes without saying.
pub fn estimate_out(kind: Kind, body: &BillBody, form: BillForm) -> Bill {
    let kind = if matches!(kind, Kind::Shortfall | Kind::Correction) { kind.name().to_owned() } else { String::new() };
    Bill { status: "estimate".to_owned(), kind, ..out::bill(body, form) }
}

/// An issued bill in one row.
pub async fn summary(context: &Arc<Context>, root: &AccountId, bill: &IssuedBillRow) -> Result<BillSummary, ApiError> {
    let (status, payable, lines) = match bytes_of(context, root, bill).await? {
        Some(bytes) => {
            let Overview { payable, lines } = decode(context, bill, bytes, Overview::read).await?;
            (bill.status(), payable.digits(bill.envelope.currency), lines)
        }
        None => ("lost", String::new(), 0),
    };
    Ok(BillSummary {
        number: number_of(&bill.envelope),
        invoice_number: bill.envelope.invoice_number.as_deref().unwrap_or_default().to_owned(),
        customer: root.to_string(),
        payer: bill.envelope.payer.to_string(),
        currency: bill.envelope.currency.to_string(),
        cycle: bill.cycle.to_string(),
        kind: bill.kind.name().to_owned(),
        status: status.to_owned(),
        payable,
        lines,
        body_hash: bill.envelope.body_hash.to_vec().into(),
        issued_at_ns: Some(bill.envelope.issued_at.0),
        ..BillSummary::default()
    })
}

/// The row that stands for a cycle whose list of bills is lost on every node; `None` where it may be read later.
pub async fn lost_cycle(
    context: &Arc<Context>,
    view: &Arc<View>,
    root: &AccountId,
    cycle: CycleId,
) -> Option<BillSummary> {
    let named = contents::named_or_lost(context, view, cycle).await.ok()?;
    named.lost_pages.iter().any(|page| page.slot == slot_of(root.as_str())).then(|| BillSummary {
        customer: root.to_string(),
        cycle: cycle.to_string(),
        status: "lost".to_owned(),
        ..BillSummary::default()
    })
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::id::Currency;
    use reckoner_core::base::time::Timestamp;

    use super::*;

    fn bill(number: u64) -> IssuedBillRow {
        let envelope = IssuedBill {
            payer: AccountId::new("acme").unwrap(),
            currency: Currency::new("USD").unwrap(),
            body_hash: [0; 32],
            number,
            issued_at: Timestamp(0),
            previous: [0; 32],
            hash: [0; 32],
            invoice_number: None,
        };
        IssuedBillRow {
            cycle: "2024-09".parse().unwrap(),
            kind: Kind::Anniversary,
            run: None,
            envelope,
            is_voided: false,
            is_shadow: false,
            body: None,
        }
    }

    #[test]
    fn pages_stay_where_they_are_while_bills_are_issued() {
        let numbers = |all: &[IssuedBillRow], token: &str| {
            let (page, next) = page(all, token, 2)?;
            Some((page.iter().map(|bill| bill.envelope.number).collect::<Vec<_>>(), next))
        };
        // Newest first.
        let mut all: Vec<IssuedBillRow> = (1..=4).rev().map(bill).collect();
        let (first, token) = numbers(&all, "").unwrap();
        assert_eq!((first, token.as_str()), (vec![4, 3], "acme-0003"));
        all.insert(0, bill(5));
        assert_eq!(numbers(&all, &token), Some((vec![2, 1], String::new())));
        assert_eq!(numbers(&all, "acme-0009"), None);
        assert_eq!(numbers(&[], ""), Some((vec![], String::new())));
    }
}
