//! Finds the credit that a compact invoice states as remaining. It follows from the invoice's contract version and
//! from documents that were issued before, so it never changes.

use std::collections::BTreeSet;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::Rounding;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::standing::wallets::Wallets;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{Bill, BillForm, ShowBillsRequest};
use reckoner_sdk::task::Offload;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use super::issued::Invoice;
use crate::wire::body_of;

/// The balance of the credits and prepayments after an invoice, without the bills of later cycles. `None` if the
/// invoice states none.
pub async fn read(client: &Client, offload: &Offload, invoice: &Invoice) -> Result<Option<Money>, Error> {
    // Other bills leave out the usage so far, so a balance on them would be too high.
    let has_usage = matches!(
        Kind::named(&invoice.kind),
        Some(Kind::Anniversary | Kind::Interim | Kind::Correction | Kind::Reissue)
    );
    let document = invoice.contract.as_ref().filter(|_| has_usage && invoice.is_compact());
    let Some(contract) = document.and_then(|document| Contract::read(document).ok()) else { return Ok(None) };
    let funds = Vec::from_iter(contract.clauses.iter().filter(|clause| is_usable(invoice, &contract, clause)));
    if funds.is_empty() {
        return Ok(None);
    }
    let Some(documents) = documents_until(client, offload, invoice).await? else { return Ok(None) };

    let (body, wallets) = (&invoice.body, Wallets::of_documents(&documents));
    let draws_on =
        |bill: &BillBody, fund: &Clause| bill.balances.iter().any(|draw| fund.amount_of(&draw.key).is_some());
    let is_for_payer = |fund: &&Clause| match &fund.mechanism {
        Mechanism::Credit(credit) if credit.owner.as_ref().is_some_and(|owner| *owner != body.payer) => {
            documents.iter().any(|bill| bill.payer == body.payer && draws_on(bill, fund))
        }
        _ => true,
    };
    let left = Money(
        funds.iter().copied().filter(is_for_payer).filter_map(|fund| wallets.left(fund)).map(|left| left.0).sum(),
    );
    let is_stated = !left.is_zero() || funds.iter().any(|fund| draws_on(body, fund));
    Ok(left.round(body.priced_in().minor_unit() as i32, Rounding::HalfUp).filter(|_| is_stated))
}

/// Whether a clause is a credit or a prepayment that can pay for the next bill.
fn is_usable(invoice: &Invoice, contract: &Contract, clause: &Clause) -> bool {
    let cycle = invoice.body.cycle;
    let next = if invoice.body.until.is_some() { cycle } else { cycle.next() };
    matches!(clause.mechanism, Mechanism::Credit(_) | Mechanism::Prepayment(_))
        && contract.is_in_force(next)
        && [cycle, next].into_iter().all(|cycle| clause.is_active(cycle, &invoice.calendar))
}

/// The customer's documents up to an invoice and its cycle. `None` if one of them is lost.
async fn documents_until(
    client: &Client,
    offload: &Offload,
    invoice: &Invoice,
) -> Result<Option<Vec<BillBody>>, Error> {
    let mut cycles = BTreeSet::new();
    for summary in client.list_bills(&invoice.body.root, None, None).await? {
        let Some(cycle) = summary.cycle.parse::<CycleId>().ok().filter(|cycle| *cycle <= invoice.body.cycle) else {
            continue;
        };
        if summary.status == "lost" {
            return Ok(None);
        }
        cycles.insert(cycle);
    }

    let mut documents = Vec::new();
    for cycle in cycles {
        let (customer, cycle, form) = (invoice.body.root.to_string(), cycle.to_string(), BillForm::Canonical.into());
        let mut bills = client.bills(ShowBillsRequest { customer, cycle, form, ..Default::default() }).await?.bills;
        bills.retain(|bill| !is_issued_later(bill, invoice));
        // Only the postings are needed, and a bill can have millions of lines.
        let postings = |bill: &Bill| Ok(BillBody { items: Vec::new(), lines: Vec::new(), ..body_of(bill)? });
        documents.extend(offload.run(move || bills.iter().map(postings).collect::<Result<Vec<_>, Error>>()).await?);
    }
    Ok(Some(documents))
}

/// A payer's bills are numbered in the order of issue, which also separates those with the same timestamp.
fn is_issued_later(bill: &Bill, invoice: &Invoice) -> bool {
    let position = |id: &str| id.strip_prefix(invoice.body.payer.as_str())?.strip_prefix('-')?.parse::<u64>().ok();
    match position(&bill.number) {
        Some(other) => Some(other) > position(&invoice.number),
        None => bill.issued_at_ns > Some(invoice.issued_at.0),
    }
}
