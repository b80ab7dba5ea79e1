//! Divides the lines of a bill into pieces that each pay for one span of time.

use std::collections::BTreeMap;

use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_ledger::revenue::FeeTime;
use reckoner_rating::body::bill::{Line, LineKind, Source};
use reckoner_rating::sales::is_proceeds;

use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, sum_of};

/// One billing period of one subscription's fee: the subscription, the fee and the start of the period.
pub(super) type FeePeriod<'i> = (&'i str, &'i str, Timestamp);

/// An unrounded amount, in the currency of the bill's lines, with the time that it pays for.
#[derive(Clone)]
pub(super) struct Piece<'i> {
    pub kind: SumKind,
    pub service: &'i str,
    pub amount: i128,
    /// `None`: the bill's own service period.
    pub fee: Option<(FeePeriod<'i>, FeeTime)>,
    /// It is a part of the net price, unlike a credit or a credit note.
    pub is_price: bool,
}

/// The times of the fees that a bill charges, credits or discounts.
pub(super) fn fee_times(invoice: &Invoice) -> impl Iterator<Item = FeeTime> {
    let discounted = invoice.amends.fee_shares.values().flatten().map(|share| share.time);
    invoice.body.lines.iter().filter_map(FeeTime::of_line).chain(discounted)
}

/// The first month takes what the others leave, since a fee is prorated by days but earned in equal months.
pub(super) fn spread(amount: i128, time: FeeTime) -> Vec<(CycleId, i128)> {
    let first = time.part.from.cycle();
    if time.part.until <= first.end() {
        return vec![(first, amount)];
    }
    let mut months = Vec::from_iter(time.monthly_shares(amount).skip(1));
    months.push((first, amount - months.iter().map(|(_, share)| share).sum::<i128>()));
    months
}

/// A discount or a credit has the time of the fees that it reduces, and a credit note that of the charges that it
/// credits. Taxes and the sales of marketplace sellers are left out.
pub(super) fn pieces(invoice: &Invoice) -> Vec<Piece<'_>> {
    let (body, rated) = (&invoice.body, invoice.body.rated_lines().len());
    let mut fees = BTreeMap::<Option<u32>, Vec<Piece<'_>>>::new();
    for line in body.lines.iter().filter(|line| FeeTime::of_line(line).is_some()) {
        fees.entry(line.item).or_default().push(piece_of(invoice, line, false));
    }

    let mut all: Vec<Piece<'_>> = Vec::with_capacity(body.lines.len());
    for line in body.lines.iter().filter(|line| !matches!(line.kind(), LineKind::Tax | LineKind::Rounding)) {
        let piece = piece_of(invoice, line, line.id as usize > rated);
        if invoice.seller.seller_of(piece.service).is_some() || is_proceeds(body, line) {
            continue;
        }
        if let Some(shares) = invoice.amends.fee_shares.get(&line.id) {
            all.extend(shares.iter().map(|share| {
                let period = (share.subscription.as_str(), share.fee.as_str(), share.start);
                Piece { amount: share.amount, fee: Some((period, share.time)), ..piece.clone() }
            }));
            continue;
        }
        match &line.source {
            Source::Refund { .. } => all.extend(credit_pieces(invoice, line, piece)),
            Source::Clause { base, .. } if line.kind() == LineKind::InPrices => {
                let is_credit = |kind: &SumKind| matches!(kind, SumKind::Refund | SumKind::AlreadyRefunded);
                let is_taxed = |other: &&Piece<'_>| {
                    other.service == piece.service && is_credit(&other.kind) == is_credit(&piece.kind)
                };
                let taxed = Vec::from_iter(all.iter().filter(is_taxed).cloned());
                all.extend(follow(piece, base.0, &taxed));
            }
            Source::Clause { base, .. } if fees.contains_key(&line.item) => {
                all.extend(follow(piece, base.0, &fees[&line.item]));
            }
            _ => all.push(piece),
        }
    }
    all
}

fn piece_of<'i>(invoice: &'i Invoice, line: &'i Line, is_credit: bool) -> Piece<'i> {
    let period = match &line.source {
        Source::Fee { fee, subscription, of, .. } => Some((subscription.as_str(), fee.as_str(), of.from)),
        _ => None,
    };
    Piece {
        kind: sum_of(invoice, line, is_credit),
        service: invoice.body.item(line).map_or("", |item| &item.series.service),
        amount: line.amount.0,
        fee: period.zip(FeeTime::of_line(line)),
        is_price: !is_credit && !matches!(line.kind(), LineKind::Refund | LineKind::Credit | LineKind::Prepaid),
    }
}

/// The pieces of a line that credits a charge. Older credit notes name an item and not one of its fees, or no item.
fn credit_pieces<'i>(invoice: &'i Invoice, line: &Line, piece: Piece<'i>) -> Vec<Piece<'i>> {
    let bill = invoice.refunds.as_deref().unwrap_or(invoice);
    let Some(item) = invoice.body.item(line) else {
        let mut charges = invoice.refunds.as_deref().map(pieces).unwrap_or_default();
        charges.retain(|charge| matches!(charge.kind, SumKind::Service(_)));
        return follow(piece, 1, &charges);
    };
    let of_sku =
        || bill.body.lines.iter().filter(|other| bill.body.item(other).is_some_and(|charged| charged.sku == item.sku));
    if of_sku().any(|other| bill.buys_prepayment(other)) {
        return vec![Piece { kind: SumKind::Prepayment, ..piece }];
    }
    let (charge, mut fees) = (invoice.body.charge_of(line), Vec::from_iter(of_sku()));
    fees.retain(|fee| FeeTime::of_line(fee).is_some());
    if fees.iter().any(|fee| bill.body.charge_of(fee) == charge) {
        fees.retain(|fee| bill.body.charge_of(fee) == charge);
    }
    let fees = Vec::from_iter(fees.into_iter().map(|fee| piece_of(bill, fee, false)));
    follow(piece, fees.iter().map(|fee| fee.amount).sum(), &fees)
}

/// Divides a piece like the `others` that it was computed from. If they do not add up to its `base`, it was computed
/// only from the charges or only from the credits among them.
fn follow<'i>(piece: Piece<'i>, base: i128, others: &[Piece<'i>]) -> Vec<Piece<'i>> {
    let sum_of = |pieces: &[&Piece<'_>]| pieces.iter().map(|other| other.amount).sum::<i128>();
    let mut sources = Vec::from_iter(others);
    if sum_of(&sources) != base && sources.iter().any(|other| other.amount.signum() == base.signum()) {
        sources.retain(|other| other.amount.signum() == base.signum());
    }
    let sum = sum_of(&sources);
    if sum == 0 {
        return vec![piece];
    }
    let part = |other: &Piece<'i>| Piece {
        kind: piece.kind.clone(),
        service: other.service,
        amount: multiply_divide(piece.amount * sum.signum(), other.amount, sum.abs(), Rounding::HalfUp)
            .unwrap_or_default(),
        fee: other.fee,
        is_price: piece.is_price && other.is_price,
    };
    sources.into_iter().map(part).collect()
}
