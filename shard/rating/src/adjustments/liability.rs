//! Values purchased prepayments for the journal, from machine version 2 on.
//!
//! The purchases of one cycle are a lot. Its value is its price without tax, in the currency of its bill. Draws use the
//! oldest lot first, and the liability is the value of the amount that can still be spent. Each document posts its
//! change of the liability, so that reaches exactly zero when the prepayment is used up or refunded. After its
//! expiry, that value is breakage instead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKind::{
    self, Breakage, Expiry, Forfeited, Liability, LotAmount, LotRefunded, LotValue, Prepayment, Purchase, Refunded,
    RefundedUse,
};
use reckoner_terms::balance::{BalanceKey, escaped};
use reckoner_terms::clauses::currency::Exchange;

use super::expiry::recorded;
use crate::body::bill::{BalanceChange, BillBody, Line, LineKind, Source};
use crate::input::{FoldError, FoldInput};
use crate::invoicing::cycle::post;

type Balances = BTreeMap<BalanceKey, Money>;

/// Gives the bills of one run their postings to lots and liabilities, in place of any that they have. The bills must
/// be final: differences, if the cycle has earlier ones. They replace the `voided` documents.
pub(crate) fn with_liabilities(
    input: &FoldInput<'_>,
    mut bills: Vec<BillBody>,
    voided: &[BillBody],
) -> Result<Vec<BillBody>, FoldError> {
    let is_relevant =
        |own: &BalanceChange| matches!(own.key.kind, Prepayment | Purchase | Expiry) || own.key.is_valuation();
    if bills.iter().chain(voided).flat_map(|bill| &bill.balances).any(is_relevant) {
        bills.iter_mut().for_each(|bill| bill.balances.retain(|own| !own.key.is_valuation()));
        let overflow = || FoldError::Overflow { what: "the value of a prepayment".to_owned() };
        post_liabilities(&mut bills, &input.balances, &[&input.drawn, &input.drawn_later], voided)
            .ok_or_else(overflow)?;
    }
    Ok(bills)
}

/// Adds the postings to documents that are issued together. They state the balances `before` as their start, and
/// `others` has everything else that was posted. `None` on overflow.
pub(crate) fn post_liabilities(
    documents: &mut [BillBody],
    before: &Balances,
    others: &[&Balances],
    voided: &[BillBody],
) -> Option<()> {
    let current = documents.iter().chain(voided).filter(|body| body.rules().posts_liabilities);
    let clauses: BTreeSet<Arc<str>> = current.flat_map(changed_prepayments).cloned().collect();
    let mut posted = Balances::new();
    for (key, amount) in others.iter().copied().chain([before]).flatten().filter(|(key, _)| is_lasting(key)) {
        post(&mut posted, key, *amount);
    }
    clauses.iter().try_for_each(|clause| Valuation { clause, before, posted: &mut posted }.add_to(documents, voided))
}

/// The prepayments that a document sells, draws on, refunds or lets expire.
fn changed_prepayments(body: &BillBody) -> impl Iterator<Item = &Arc<str>> {
    let keys = body.balances.iter().map(|own| &own.key).filter(|key| is_lasting(key));
    keys.filter(|key| matches!(key.kind, Prepayment | Purchase | Refunded | RefundedUse | Expiry)).map(|key| &key.of)
}

/// Other balances with a period belong to fees and contract years.
fn is_lasting(key: &BalanceKey) -> bool {
    key.period.is_none() || matches!(key.kind, Expiry | Breakage)
}

/// The valuation of one prepayment. Its methods return `None` on overflow.
struct Valuation<'a> {
    clause: &'a str,
    before: &'a Balances,
    /// The balances after the documents that were handled so far.
    posted: &'a mut Balances,
}

impl Valuation<'_> {
    fn add_to(&mut self, documents: &mut [BillBody], voided: &[BillBody]) -> Option<()> {
        // A prepayment has no known value if it was paid outside Reckoner, or sold or used before it had lots.
        let mut of_voided = voided.iter().flat_map(|body| &body.balances).filter_map(|posting| posting.key.valued());
        let is_valued = self.balances_of(LotAmount).chain(self.balances_of(Liability)).next().is_some()
            || of_voided.any(|(clause, _)| clause == self.clause);
        let is_new = self.total(Purchase).is_zero() && self.total(Prepayment).is_zero();
        if !(is_valued || is_new && documents.iter().any(|body| self.change(body, Purchase) > Money::ZERO)) {
            return Some(());
        }

        // One payer can draw on a lot that another one buys in the same run.
        documents.iter_mut().try_for_each(|body| self.post_lot(body))?;
        for body in documents {
            let changes = |body: &BillBody| changed_prepayments(body).any(|clause| **clause == *self.clause);
            // A cancellation negates its bill's posting, which a credit note may have outdated since.
            let (is_changed, is_replacement) =
                (changes(body), voided.iter().any(|old| old.payer == body.payer && changes(old)));
            if is_changed || is_replacement && !self.liability_changes()?.is_empty() {
                self.count(body, Prepayment);
                self.post_liability(body)?;
            }
        }
        Some(())
    }

    /// Posts the purchase or the refund of a document to the lot of its cycle.
    fn post_lot(&mut self, body: &mut BillBody) -> Option<()> {
        let [bought, refunded, ..] = [Purchase, Refunded, RefundedUse, Forfeited].map(|kind| self.count(body, kind));
        let expiries =
            body.balances.iter().filter(|posting| posting.key.kind == Expiry && *posting.key.of == *self.clause);
        expiries.for_each(|posting| post(self.posted, &posting.key, posting.change));
        let value = if bought.is_zero() { Money::ZERO } else { purchase_value(body, self.clause)? };
        let liability = self.liability(body.currency);
        let lot = |kind| BalanceKey::new(kind, &format!("{}/{}", liability.of, body.cycle));
        let changes =
            [(lot(LotAmount), bought), (lot(LotValue), value), (lot(LotRefunded), refunded), (liability, value)];
        changes
            .into_iter()
            .filter(|(_, change)| !change.is_zero())
            .try_for_each(|(key, change)| self.post(body, key, change))
    }

    /// Brings the liability to the value of the unspent lots. The posting in the document's own currency is made even
    /// if it is zero, because it tells the journal that the prepayment is valued.
    fn post_liability(&mut self, body: &mut BillBody) -> Option<()> {
        let mut changes = self.liability_changes()?;
        changes.entry(self.liability(body.currency)).or_default();
        changes.into_iter().try_for_each(|(key, change)| self.post(body, key, change))
    }

    fn liability_changes(&self) -> Option<Balances> {
        let mut changes = self.unspent_value()?;
        if let Some((expiry, _)) = recorded(self.posted, self.clause) {
            let breakage = |(key, value)| (BalanceKey { kind: Breakage, period: expiry.period, ..key }, value);
            changes = changes.into_iter().map(breakage).collect();
        }
        let posted = self.balances_of(Liability).chain(self.balances_of(Breakage));
        posted.for_each(|(key, amount)| post(&mut changes, key, -*amount));
        changes.retain(|_, change| !change.is_zero());
        Some(changes)
    }

    /// The value of the amount that can still be spent, by liability.
    fn unspent_value(&self) -> Option<Balances> {
        let mut lots: Vec<_> = self.balances_of(LotAmount).filter(|(_, amount)| **amount > Money::ZERO).collect();
        lots.sort_by_key(|(key, _)| key.of.rsplit('/').next());
        let used = self.total(Prepayment).checked_add(self.total(Forfeited))?.max(self.total(RefundedUse));
        let mut unspent = self.total(Purchase).checked_sub(self.total(Refunded))?.checked_sub(used)?;

        // The unspent amount lies in the newest lots. An overdraft has the terms of the newest one.
        let mut values = Balances::new();
        for (key, amount) in lots.into_iter().rev() {
            let of_lot = |kind| self.posted.get(&BalanceKey::new(kind, &key.of)).copied().unwrap_or_default();
            let (part, (_, currency)) = (unspent.min(amount.checked_sub(of_lot(LotRefunded))?), key.valued()?);
            unspent = unspent.checked_sub(part)?;
            let value = Money(multiply_divide(of_lot(LotValue).0, part.0, amount.0, Rounding::HalfUp)?);
            post(&mut values, &self.liability(currency), value.round(currency.minor_unit() as i32, Rounding::HalfUp)?);
        }
        Some(values)
    }

    fn post(&mut self, body: &mut BillBody, key: BalanceKey, change: Money) -> Option<()> {
        post(self.posted, &key, change);
        if let Some(known) = body.balances.iter_mut().find(|own| own.key == key) {
            known.change = known.change.checked_add(change)?;
        } else {
            let at = body.balances.iter().position(|own| own.key > key).unwrap_or(body.balances.len());
            let before = self.before.get(&key).copied().unwrap_or_default();
            body.balances.insert(at, BalanceChange { key, before, change });
        }
        Some(())
    }

    /// Adds a document's change of one of the prepayment's balances to the total, and returns the change.
    fn count(&mut self, body: &BillBody, kind: BalanceKind) -> Money {
        let change = self.change(body, kind);
        post(self.posted, &BalanceKey::new(kind, self.clause), change);
        change
    }

    fn change(&self, body: &BillBody, kind: BalanceKind) -> Money {
        let key = BalanceKey::new(kind, self.clause);
        body.balances.iter().find(|own| own.key == key).map_or(Money::ZERO, |own| own.change)
    }

    fn total(&self, kind: BalanceKind) -> Money {
        self.posted.get(&BalanceKey::new(kind, self.clause)).copied().unwrap_or_default()
    }

    fn liability(&self, currency: Currency) -> BalanceKey {
        BalanceKey::new(Liability, &format!("{}/{currency}", escaped(self.clause)))
    }

    /// The prepayment's lots or liabilities that are not zero.
    fn balances_of(&self, kind: BalanceKind) -> impl Iterator<Item = (&BalanceKey, &Money)> {
        let prefix = format!("{}/", escaped(self.clause));
        let all = self.posted.range(BalanceKey::new(kind, &prefix)..);
        all.take_while(move |(key, _)| key.kind == kind && key.of.starts_with(&prefix))
            .filter(|(_, own)| !own.is_zero())
    }
}

/// The price of a prepayment on a bill, less its share of the tax in its service's prices, in the bill's currency.
fn purchase_value(bill: &BillBody, id: &str) -> Option<Money> {
    let is_purchase = |line: &Line| {
        line.stage == Stage::Fees && matches!(&line.source, Source::Clause { clause, .. } if clause.as_str() == id)
    };
    let service = |line: &Line| bill.item(line).map(|item| &item.series.service);
    let lines = || bill.rated_lines().iter();
    let own_service = lines().find(|line| is_purchase(line)).and_then(service);
    let sum =
        |is_wanted: &dyn Fn(&Line) -> bool| checked_sum(lines().filter(|line| is_wanted(line)).map(|line| line.amount));

    let price = sum(&is_purchase)?;
    let charges = sum(&|line| service(line) == own_service && line.stage != Stage::Tax)?;
    let included = sum(&|line| service(line) == own_service && line.kind() == LineKind::InPrices)?;
    let included =
        if charges.is_zero() { 0 } else { multiply_divide(included.0, price.0, charges.0, Rounding::HalfUp)? };
    let net = price.checked_add(Money(included))?;
    match &bill.exchange {
        Some(exchange) => {
            Exchange { decimals: bill.currency.minor_unit() as i32, ..exchange.clone() }.payable(net, Rounding::HalfUp)
        }
        None => net.round(bill.currency.minor_unit() as i32, Rounding::HalfUp),
    }
}
