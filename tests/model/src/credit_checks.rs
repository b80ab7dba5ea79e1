//! Checks the limit on credit notes from the documents of a cycle, and tells the model which charges are credited.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{BillBody, Line, Source};
use reckoner_terms::balance::BalanceKind;

use crate::compare::series_of;
use crate::differential::DifferentialTest;
use crate::model::calendar::Cycle;
use crate::model::draft::CreditedCharges;
use crate::model::exact::{Exact, Total as _, exact, rounded, ten_to, whole};
use crate::model::refunds::refunded;

impl DifferentialTest {
    fn documents_of(&self, root: &str, cycle: Cycle) -> Vec<&BillBody> {
        self.issued[&(root.to_owned(), cycle)].iter().chain(self.refunds_of(root, cycle)).collect()
    }

    /// After some new bills, no service has given back more than it has charged. A bill withholds nothing unless it
    /// lowers something.
    pub(crate) fn check_paid(&self, root: &str, cycle: Cycle, bills: &[BillBody]) {
        for bill in bills {
            let (mut documents, mut services) = (self.documents_of(root, cycle), BTreeMap::<_, [Exact; 2]>::new());
            documents.retain(|body| body.payer == bill.payer);
            for body in &documents {
                for (line, item) in body
                    .lines
                    .iter()
                    .filter(|line| line.stage != Stage::Tax)
                    .filter_map(|line| Some((line, body.item(line)?)))
                {
                    services.entry(&item.series.service).or_default()[usize::from(is_credit(line))] +=
                        money(line.amount) * rate(body);
                }
            }
            let tolerance = tolerance(&documents);
            for (service, [charged, credited]) in services.into_iter().filter(|_| !has_automatic_credits(&documents)) {
                assert!(
                    -credited <= charged.max(whole(0)) + &tolerance,
                    "{service} of {} gives back too much: {documents:?}",
                    bill.payer
                );
            }
            let may_withhold = documents.iter().any(|body| body.refund.is_some());
            let lowers = bill.rated_lines().iter().any(|line| line.amount < Money::ZERO);
            assert!(
                bill.already_refunded.is_zero()
                    || may_withhold && (lowers || money(bill.already_refunded) <= tolerance),
                "{bill:?}"
            );
        }
    }

    /// The model rates by the credited charges, and by the postings with which `new` bills have moved credit notes.
    pub(crate) fn note_credited(&mut self, root: &str, cycle: Cycle, new: &[BillBody]) {
        let documents = self.documents_of(root, cycle);
        let [mut issued, mut moved, mut before_withholding] = <[CreditedCharges; 3]>::default();
        for body in &documents {
            let is_withheld = |payer: &str| body.already_refunded > Money::ZERO && body.payer.as_str() == payer;
            for (key, gain) in moved.iter().filter(|((payer, .., fee), _)| is_withheld(payer) && fee.is_none()) {
                let most = before_withholding.entry(key.clone()).or_default();
                *most = gain.max(most).clone();
            }
            for (line, item) in
                body.lines.iter().filter(|line| is_credit(line)).filter_map(|line| Some((line, body.item(line)?)))
            {
                let fee = item
                    .series
                    .attributes
                    .iter()
                    .find(|(name, _)| name == "fee:subscription")
                    .map(|(_, id)| format!("fee:{id}"));
                let key = (
                    body.payer.to_string(),
                    series_of(&body.billed_series(line).expect("it has an item")),
                    item.sku.to_string(),
                    fee,
                );
                let sums = if body.refund.is_some() { &mut issued } else { &mut moved };
                *sums.entry(key).or_default() -= rounded(&(money(line.amount) * rate(body)), 6);
            }
        }
        let mut gains = BTreeMap::<_, Exact>::new();
        for ((payer, series, sku, _), amount) in &moved {
            *gains.entry((payer, series, sku)).or_default() += amount.clone().max(whole(0));
        }
        for (key @ (payer, series, sku, _), amount) in &moved {
            let gain = gains.entry((payer, series, sku)).or_default();
            let change = amount.clone().max(-&*gain);
            *gain += change.clone().min(whole(0));
            let withheld = before_withholding.get(key).filter(|gain| **gain > change);
            *issued.entry(key.clone()).or_default() += withheld.cloned().unwrap_or(change);
        }
        for ((payer, ..), amount) in &mut issued {
            *amount = rounded(
                &(&*amount
                    / rate(documents.iter().find(|bill| bill.payer.as_str() == payer).expect("a note has a bill"))),
                12,
            );
        }

        let of_notes = documents
            .iter()
            .filter(|body| body.refund.is_some())
            .flat_map(|body| &body.balances)
            .map(|posting| posting.key.to_string());
        let payments = documents
            .iter()
            .flat_map(|body| &body.balances)
            .filter(|posting| posting.key.charged_in() == Some(documents[0].cycle));
        let claims = Vec::from_iter(
            payments
                .filter(|posting| posting.change.0 > 0)
                .map(|posting| refunded(&posting.key.to_string()))
                .chain(of_notes),
        );
        let known = self.ledger.roots.get_mut(root).expect("a known root");
        for posting in
            new.iter().flat_map(|bill| &bill.balances).filter(|posting| posting.key.kind == BalanceKind::Refunded)
        {
            if claims.contains(&posting.key.to_string()) {
                *known.refunds.entry(cycle).or_default().entry(posting.key.to_string()).or_default() +=
                    money(posting.change);
            }
        }
        known.credited.insert(cycle, issued);
    }
}

/// A credit note has the amount that was `asked`, up to what its cycle has left after other cycles have `given_back`
/// some. The bill's own limit is the same if it is the only one.
pub(crate) fn check_credited_amount(
    (billed, others): (&BillBody, &[BillBody]),
    asked: &Exact,
    given_back: &Exact,
    credited: &Exact,
) {
    let documents = Vec::from_iter(others.iter().chain([billed]));
    let most = (documents.iter().map(|body| money(body.payable)).total() - given_back).clamp(whole(0), asked.clone());
    let has_payouts =
        documents.iter().flat_map(|body| &body.lines).any(|line| line.rate.is_some_and(|rate| rate.0 < 0));
    let error = if given_back.is_zero() && !has_payouts { whole(0) } else { tolerance(&documents) };
    assert!(credited <= asked);
    if others.iter().all(|body| body.refund.is_some()) {
        assert!(credited + &error >= most, "{credited} are credited of {most}: {documents:?}");
    }
    if !has_automatic_credits(&documents) && !has_payouts {
        assert!(credited - error <= most, "{credited} are credited of {most}: {documents:?}");
    }
}

/// Such credits belong to other cycles, so the payables understate the charges.
fn has_automatic_credits(documents: &[&BillBody]) -> bool {
    let mut sums = BTreeMap::<_, i128>::new();
    documents
        .iter()
        .flat_map(|body| &body.balances)
        .for_each(|posting| *sums.entry(&posting.key).or_default() += posting.change.0);
    sums.iter().any(|(key, sum)| key.charged_in().is_some() && *sum < 0)
}

/// A minor unit for each document, and the rounding of the payables.
fn tolerance(documents: &[&BillBody]) -> Exact {
    let rounding = documents.iter().map(|body| money(body.charged()) - money(body.total) * rate(body));
    ten_to(-(documents[0].currency.minor_unit() as i32)) * whole(2 + documents.len() as i128)
        + rounding.map(|amount| (-&amount).max(amount)).total()
}

fn is_credit(line: &Line) -> bool {
    matches!(line.source, Source::Refund { .. })
}

fn money(amount: Money) -> Exact {
    exact(&amount.to_string())
}

fn rate(body: &BillBody) -> Exact {
    body.exchange.as_ref().map_or(whole(1), |exchange| exact(&exchange.rate.to_string()))
}
