//! Clears the liability of a prepayment whose purchase value no bill records, because machine version 1 sold it or
//! bills used it before its sale. Each bill books such a prepayment at its face amount and at its own exchange rate.
//! The document that uses it up moves the remainder to income, which takes the customer's earlier bills.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::wide::Rounding;
use reckoner_rating::body::bill::BalanceChange;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::ShowBillsRequest;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::balance::BalanceKind::{self, Forfeited, Prepayment, Purchase, Refunded, RefundedUse};
use reckoner_terms::contract::{Contract, Mechanism};

use super::journal::bill_postings;
use super::prepayments::valued_prepayments;
use crate::invoice::fetch::InvoiceReader;
use crate::invoice::issued::{Invoice, Liabilities};
use crate::invoice::summary::{SumKind, voided_bill};

/// Reads the bills of each customer with such a prepayment once.
#[derive(Default)]
pub struct RemainderReader(BTreeMap<AccountId, BTreeMap<String, Liabilities>>);

impl RemainderReader {
    /// Tells a bill the remainders that it clears.
    pub async fn complete(&mut self, reader: &InvoiceReader, invoice: &mut Invoice) -> Result<(), Error> {
        if !may_clear(invoice) {
            return Ok(());
        }
        let customer = &invoice.body.root;
        if !self.0.get(customer).is_some_and(|known| known.contains_key(&invoice.number)) {
            let documents = match documents_of(reader, customer).await {
                // A lost bill must not stop the journals of all later months.
                Err(error) if error.reason() == Some(Reason::BillLost) => Vec::new(),
                documents => documents?,
            };
            self.0.insert(customer.clone(), reader.offload.run(move || remainders(&documents)).await?);
        }
        invoice.amends.remainders = self.0[customer].get(&invoice.number).cloned().unwrap_or_default();
        Ok(())
    }
}

/// All bills and credit notes that the journal has of a customer, in the order of their issue.
async fn documents_of(reader: &InvoiceReader, customer: &AccountId) -> Result<Vec<Invoice>, Error> {
    let listed = reader.client.list_bills(customer, None, None).await?;
    let mut documents = Vec::new();
    for cycle in BTreeSet::from_iter(listed.into_iter().map(|bill| bill.cycle)) {
        documents.extend(reader.all(customer, ShowBillsRequest { cycle, ..Default::default() }).await?);
    }
    documents.retain(|document| !document.is_shadow);
    let order = |bill: &Invoice| (bill.issued_at, bill.body.payer.clone(), bill.number.len(), bill.number.clone());
    documents.sort_by_cached_key(order);
    Ok(documents)
}

/// The liabilities that each of a customer's documents clears, by its id. They must be in the order of their issue.
pub fn remainders(documents: &[Invoice]) -> Result<BTreeMap<String, Liabilities>, Error> {
    let (mut totals, mut owed) = (BTreeMap::<&BalanceKey, i128>::new(), Liabilities::new());
    let mut all = BTreeMap::<String, Liabilities>::new();
    for document in documents {
        for posting in &document.body.balances {
            *totals.entry(&posting.key).or_default() += posting.change.0;
        }
        let voided = voided_bill(document).and_then(|voided| all.get(&voided.number));
        let mut cleared = negated(voided.cloned().unwrap_or_default());
        for (key, change) in liability_changes(document)?.into_iter().chain(negated(cleared.clone())) {
            owed.entry(key).or_default().0 += change.0;
        }

        let is_used_up = |clause: &&str| {
            let total = |kind| totals.get(&BalanceKey::new(kind, clause)).copied();
            let of = |kind| total(kind).unwrap_or_default();
            total(Purchase).map(|sold| sold - of(Refunded)) == Some(of(RefundedUse).max(of(Prepayment) + of(Forfeited)))
        };
        for clause in at_face_value(document).into_iter().filter(is_used_up).filter(|_| may_clear(document)) {
            for (key, rest) in owed.extract_if(.., |(id, _), _| id == clause) {
                cleared.entry(key).or_default().0 += rest.0;
            }
        }
        cleared.retain(|_, rest| !rest.is_zero());
        all.insert(document.number.clone(), cleared);
    }
    Ok(all)
}

/// The prepayments that a document books at their face amounts.
pub(crate) fn at_face_value(invoice: &Invoice) -> BTreeSet<&str> {
    let mut clauses = BTreeSet::from_iter(prepayment_postings(invoice).map(|posting| &*posting.key.of));
    if !clauses.is_empty() {
        let valued = valued_prepayments(invoice);
        clauses.retain(|clause| !valued.contains(*clause));
    }
    clauses
}

/// Whether a document may use up such a prepayment. Most of them were paid outside Reckoner, and have nothing to clear.
pub(crate) fn may_clear(invoice: &Invoice) -> bool {
    let clauses = at_face_value(invoice);
    let contract =
        invoice.contract.as_ref().filter(|_| !clauses.is_empty()).and_then(|terms| Contract::read(terms).ok());
    let is_outside_draw = |posting: &BalanceChange| {
        let clause =
            contract.iter().flat_map(|terms| &terms.clauses).find(|clause| *clause.id.as_str() == *posting.key.of);
        let Some(Mechanism::Prepayment(terms)) = clause.map(|clause| &clause.mechanism) else { return false };
        posting.key.kind == Prepayment
            && terms.purchase.is_none()
            && posting.before.0 + posting.change.0 < terms.amount.0
    };
    prepayment_postings(invoice).any(|posting| clauses.contains(&*posting.key.of) && !is_outside_draw(posting))
}

fn prepayment_postings(invoice: &Invoice) -> impl Iterator<Item = &BalanceChange> {
    let postings = invoice.body.balances.iter().filter(|posting| posting.key.period.is_none());
    postings.filter(|posting| matches!(posting.key.kind, Prepayment | Purchase | Refunded | RefundedUse))
}

/// The amounts by which a document raises each liability, before it clears any.
fn liability_changes(invoice: &Invoice) -> Result<Liabilities, Error> {
    if let Some(voided) = voided_bill(invoice) {
        return liability_changes(voided).map(negated);
    }
    let (body, mut changes) = (&invoice.body, Liabilities::new());
    for posting in body.balances.iter().filter(|posting| posting.key.kind == BalanceKind::Liability) {
        changes.extend(posting.key.valued().map(|key| (key, posting.change)));
    }
    let mut clauses = at_face_value(invoice);
    let Some(last) = clauses.pop_last() else { return Ok(changes) };
    for clause in clauses {
        let postings = prepayment_postings(invoice).filter(|posting| *posting.key.of == *clause);
        let face = postings.map(|posting| match posting.key.kind {
            Purchase => posting.change.0,
            RefundedUse => 0,
            _ => -posting.change.0,
        });
        let face = invoice.refunds.as_deref().unwrap_or(invoice).converted(Money(face.sum()))?;
        let face = face.round(body.currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(face);
        changes.insert((clause.to_owned(), body.currency), face);
    }

    // The journal rounds all prepayments together, so the last one has the rest of its postings.
    let is_own = |currency: &Currency| *currency == body.currency;
    let sums = bill_postings(invoice)?.sums;
    let booked = sums
        .iter()
        .filter(|(kind, _, currency)| matches!(kind, SumKind::Prepayment | SumKind::Prepaid) && is_own(currency));
    let others = changes.iter().filter(|((_, currency), _)| is_own(currency));
    let rest = -booked.map(|(_, debit, _)| debit.0).sum::<i128>() - others.map(|(_, change)| change.0).sum::<i128>();
    changes.insert((last.to_owned(), body.currency), Money(rest));
    Ok(changes)
}

fn negated(mut amounts: Liabilities) -> Liabilities {
    amounts.values_mut().for_each(|amount| *amount = -*amount);
    amounts
}
