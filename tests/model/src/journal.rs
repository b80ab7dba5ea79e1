//! The exported journal of one customer, read back from its text, and the invariants that reversals must keep in it.
//! The reference model has no part in these checks, because it cannot see what an export makes of a bill.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_rating::adjustments::refund::refund_under;
use reckoner_rating::body::bill::{BillBody, LineKind, Source};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::cycle::post;
use reckoner_rating::invoicing::kind::Refund;
use reckoner_render::books::revenue::revenue_shares;
use reckoner_render::books::tax::tax_amounts;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::run::{Piece, render};
use reckoner_render::invoice::issued::Invoice;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

pub const RECEIVABLE: &str = "Assets:Receivable";
pub const TAX: &str = "Liabilities:Tax";
pub const PREPAYMENTS: &str = "Liabilities:Prepayments";

/// Debits by account and currency.
type Postings = BTreeMap<(String, String), i128>;

#[derive(Default)]
pub struct Journal {
    /// Bills and credit notes, oldest first.
    pub documents: Vec<BillBody>,
    transactions: Vec<Postings>,
    balances: BTreeMap<BalanceKey, Money>,
    /// A prepayment has paid more than bills have sold of it, so the journal lacks a payment.
    has_outside_payment: bool,
}

impl Journal {
    /// Books documents that were issued together, and checks the invariants.
    pub fn book(&mut self, documents: &[BillBody]) {
        for body in documents {
            let credited = body.refund.as_ref().and_then(|note| {
                self.documents.iter().find(|bill| bill.cycle == body.cycle && body_hash(&encode(bill)) == note.body)
            });
            self.transactions.push(transaction(&invoice(body, credited)));
            self.documents.push(body.clone());
            body.balances.iter().for_each(|own| post(&mut self.balances, &own.key, own.change));
            self.check_credit_notes(body);
        }
        self.check_prepayments();
    }

    /// Issues and books a credit note for the document at a position, if anything of it is open.
    pub fn credit(&mut self, position: usize, amount: Money) {
        let (bill, (reason, reference)) = (&self.documents[position], Default::default());
        let others = self.of_cycle(bill).filter(|at| *at != position).map(|at| self.documents[at].clone());
        let asked = Refund {
            payer: bill.payer.clone(),
            number: position as u64 + 1,
            amount,
            reason,
            reference,
            line: None,
            service: None,
            unspent: Vec::new(),
        };
        self.book(
            refund_under(bill.machine, bill, &Vec::from_iter(others), &self.balances, &asked).unwrap().as_slice(),
        );
    }

    /// The debit balance of all accounts whose names begin with `prefix`, as "-5 EUR, 3 USD". Empty if it is zero.
    pub fn balance(&self, prefix: &str) -> String {
        let sums = by_currency(&self.sums(0..self.documents.len(), prefix));
        Vec::from_iter(sums.iter().map(|(currency, sum)| format!("{} {currency}", Money(*sum)))).join(", ")
    }

    /// The largest balance, debit or credit, of an account whose name begins with `prefix`.
    pub fn largest_balance(&self, prefix: &str) -> Money {
        Money(self.sums(0..self.documents.len(), prefix).into_values().map(i128::abs).max().unwrap_or_default())
    }

    /// The sums that are not zero, of some transactions and accounts.
    fn sums(&self, positions: impl Iterator<Item = usize>, prefix: &str) -> Postings {
        let mut sums = Postings::new();
        for (key, amount) in
            positions.flat_map(|at| &self.transactions[at]).filter(|(key, _)| key.0.starts_with(prefix))
        {
            *sums.entry(key.clone()).or_default() += amount;
        }
        sums.retain(|_, sum| *sum != 0);
        sums
    }

    /// The positions of all documents with the payer and the cycle of this one.
    fn of_cycle(&self, body: &BillBody) -> impl Iterator<Item = usize> {
        (0..self.documents.len())
            .filter(|at| (self.documents[*at].cycle, &self.documents[*at].payer) == (body.cycle, &body.payer))
    }

    /// Credit notes return only money, no more than their cycle has charged, and each tax exactly once.
    fn check_credit_notes(&self, latest: &BillBody) {
        let documents = || self.of_cycle(latest).map(|at| &self.documents[at]);
        let notes = || self.of_cycle(latest).filter(|at| self.documents[*at].refund.is_some());
        if notes().next().is_none() {
            return;
        }
        let story = || {
            format!(
                "{} {}: {:#?}",
                latest.payer,
                latest.cycle,
                Vec::from_iter(self.of_cycle(latest).map(|at| &self.transactions[at]))
            )
        };
        assert!(self.sums(notes(), "Income:Credits").is_empty(), "a credit is paid out to {}", story());
        if !has_only_charges(documents()) {
            return;
        }

        let [receivable, taxes] = [RECEIVABLE, TAX].map(|prefix| self.sums(self.of_cycle(latest), prefix));
        assert!(receivable.values().all(|sum| *sum > 0), "more is credited than was charged to {}", story());
        assert!(taxes.values().all(|sum| *sum < 0), "a tax is reversed twice for {}", story());
        assert!(!receivable.is_empty() || taxes.is_empty(), "a tax outlasts its charges for {}", story());
    }

    /// The liability is zero once all prepayments are used up or refunded, and never an asset.
    fn check_prepayments(&mut self) {
        use BalanceKind::{Forfeited, Prepayment, Purchase, Refunded, RefundedUse};
        let mut is_spent = true;
        for key in self.balances.keys().take_while(|key| key.kind <= Purchase).filter(|key| key.kind >= Prepayment) {
            let of = |kind| self.balances.get(&BalanceKey::new(kind, &key.of)).map_or(0, |own| own.0);
            let unspent = of(Purchase) - of(Refunded) - of(RefundedUse).max(of(Prepayment) + of(Forfeited));
            self.has_outside_payment |= unspent < 0;
            is_spent &= unspent == 0;
        }
        let owed = self.sums(0..self.documents.len(), PREPAYMENTS);
        let is_right = owed.values().all(|sum| *sum < 0 && !is_spent);
        assert!(is_right || self.has_outside_payment, "prepayments leave {owed:?}: {:#?}", self.transactions);
    }
}

/// Whether the bills of a cycle have no payout, no credit for an earlier cycle, and no tax on a charge that a later
/// stage has paid. Any of these can leave a tax without a receivable.
fn has_only_charges<'a>(documents: impl Iterator<Item = &'a BillBody>) -> bool {
    let (mut items, mut services) = (BTreeMap::<_, i128>::new(), BTreeMap::<_, (i128, i128)>::new());
    for (body, line) in documents.flat_map(|body| body.rated_lines().iter().map(move |line| (body, line))) {
        let Some(item) = body.item(line) else { continue };
        if matches!(line.source, Source::Fee { .. }) && line.rate.is_none() {
            return false;
        }
        *items.entry((&item.series, &item.sku, line.rate.filter(|_| line.kind() == LineKind::Tax))).or_default() +=
            line.amount.0;
        let (net, tax) = services.entry(&item.series.service).or_default();
        *(if line.kind() == LineKind::Tax { tax } else { net }) += line.amount.0;
    }
    items.values().all(|sum| *sum >= 0) && services.values().all(|(net, tax)| *net > 0 || *tax == 0)
}

/// A document with the bill that it credits or voids.
pub fn invoice(body: &BillBody, credited: Option<&BillBody>) -> Invoice {
    Invoice {
        number: body.payer.to_string(),
        kind: if body.refund.is_some() { "refund" } else { "anniversary" }.to_owned(),
        issued_at: body.cycle.end(),
        hash: String::new(),
        body: body.clone(),
        calendar: Default::default(),
        seller: Default::default(),
        contract: None,
        refunds: credited.map(|bill| Box::new(invoice(bill, None))),
        amends: Default::default(),
        invoice_numbers: Default::default(),
        recipient: None,
        is_shadow: false,
    }
}

/// The postings of a document's transaction, which must balance in each currency.
pub fn transaction(invoice: &Invoice) -> Postings {
    let mut chunk = render(std::slice::from_ref(invoice), &[Dataset::Hledger]).expect("every bill can be exported");
    let (_, Piece::Text(text)) = chunk.pieces.remove(0) else { panic!("a journal is text") };
    let mut postings = Postings::new();
    for line in text.trim_end().lines().skip(1) {
        let [account, amount, currency] = line.split_whitespace().collect::<Vec<_>>()[..] else { panic!("{line}") };
        *postings.entry((account.to_owned(), currency.to_owned())).or_default() +=
            amount.parse::<Money>().expect("an amount").0;
    }
    assert!(by_currency(&postings).is_empty(), "the transaction does not balance: {text}");
    check_reports(invoice, &postings);
    postings
}

/// The revenue schedule and the tax report have exactly the income and the tax of the journal.
fn check_reports(invoice: &Invoice, postings: &Postings) {
    let mut rests = postings.clone();
    rests.retain(|(account, _), _| account.starts_with("Income"));
    for share in revenue_shares(invoice).expect("every bill has a schedule") {
        *rests.entry((String::new(), share.currency.to_string())).or_default() += share.amount.0;
    }
    assert!(by_currency(&rests).is_empty(), "the schedule differs from {postings:?}");

    let reported: i128 = tax_amounts(invoice).expect("every bill has tax rows").iter().map(|row| row.tax.0).sum();
    let booked: i128 = postings.iter().filter(|(key, _)| key.0.starts_with(TAX)).map(|(_, amount)| amount).sum();
    assert_eq!(reported, -booked, "the tax report differs from {postings:?}");
}

fn by_currency(postings: &Postings) -> BTreeMap<String, i128> {
    let mut sums = BTreeMap::new();
    postings.iter().for_each(|((_, currency), amount)| *sums.entry(currency.clone()).or_default() += amount);
    sums.retain(|_, sum| *sum != 0);
    sums
}
