//! Books prepayments at the value of their purchase. A bill's lines have a prepayment's face amount, at the bill's own
//! exchange rate and with any tax in its price. Its postings say by how much the liability changes. The difference
//! belongs to the income of the services on those lines.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_rating::usage::attribute::prorata;
use reckoner_sdk::error::Error;
use reckoner_terms::balance::BalanceKind;

use crate::invoice::issued::Invoice;
use crate::invoice::summary::SumKind;

/// The credits of a transaction. Those in the currency of the bill add up to its payable, and all others to zero.
pub type Credits = BTreeMap<(Currency, SumKind), Money>;

/// The prepayments whose change of liability is known for a document. All others are booked at their face amounts.
pub fn valued_prepayments(invoice: &Invoice) -> BTreeSet<String> {
    let posted = invoice.body.balances.iter().filter_map(|own| Some(own.key.valued()?.0));
    posted.chain(charged_instead(&invoice.body).map(str::to_owned)).collect()
}

/// The prepayments that were already spent when a correction drew on them, so that it charges the whole draw to the
/// payer. Their liability does not change.
fn charged_instead(body: &BillBody) -> impl Iterator<Item = &str> {
    let charges = body.lines.iter().filter(|line| line.stage == Stage::Prepayment && line.rate.is_none());
    let clauses = charges.filter_map(|line| match &line.source {
        Source::Clause { clause, drawn: false, .. } => Some(clause.as_str()),
        _ => None,
    });
    clauses.filter(|clause| {
        let mut keys = body.balances.iter().map(|own| &own.key).filter(|key| *key.of == **clause);
        !keys.any(|key| matches!(key.kind, BalanceKind::Prepayment | BalanceKind::Purchase))
    })
}

/// Replaces the face amounts of valued prepayments with their values.
pub fn revalue(invoice: &Invoice, credits: &mut Credits) -> Result<(), Error> {
    let (body, valued) = (&invoice.body, valued_prepayments(invoice));
    if valued.is_empty() {
        return Ok(());
    }
    let (values, expired) = (values(invoice), Vec::from_iter(breakage(&invoice.body)));
    for kind in [SumKind::Prepayment, SumKind::Prepaid] {
        let mut by_clause: BTreeMap<&str, Vec<&Line>> = BTreeMap::new();
        for line in &body.lines {
            let is_of_kind =
                if kind == SumKind::Prepaid { line.kind() == LineKind::Prepaid } else { invoice.buys_prepayment(line) };
            if let (true, Source::Clause { clause, .. }) = (is_of_kind, &line.source) {
                by_clause.entry(clause.as_str()).or_default().push(line);
            }
        }

        // The summary has rounded all prepayments together. The last valued one takes the remaining cents.
        let mut rest = credits.get(&(body.currency, kind.clone())).copied().unwrap_or_default();
        let mut faces = BTreeMap::new();
        for (clause, lines) in &by_clause {
            let face = invoice.converted(Money(lines.iter().map(|line| line.amount.0).sum()))?;
            let face = face.round(body.currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(face);
            rest.0 -= face.0;
            faces.extend(valued.contains(*clause).then_some(((*clause, body.currency), face)));
        }
        if let Some(last) = faces.values_mut().next_back() {
            last.0 += rest.0;
        }

        let mut differences = faces;
        for (_, (clause, currency), value) in values.iter().filter(|(own, ..)| *own == kind) {
            differences.entry((clause, *currency)).or_default().0 -= value.0;
        }
        for ((clause, currency), value, _) in expired.iter().filter(|_| kind == SumKind::Prepaid) {
            differences.entry((clause, *currency)).or_default().0 -= value.0;
            credits.entry((*currency, SumKind::Prepaid)).or_default().0 -= value.0;
            credits.entry((*currency, SumKind::Breakage)).or_default().0 += value.0;
        }
        for ((clause, currency), difference) in differences {
            credits.entry((currency, kind.clone())).or_default().0 -= difference.0;
            let lines = by_clause.get(clause).map_or(&[][..], Vec::as_slice);
            for (income, part) in by_service(invoice, lines, (difference, currency)) {
                credits.entry((currency, income)).or_default().0 += part;
            }
        }
    }
    Ok(())
}

/// Adds the debits that move the remainders of used-up prepayments to the income of the services that they paid for.
pub fn clear_remainders(invoice: &Invoice, debits: &mut Vec<(SumKind, Money, Currency)>) {
    for ((id, currency), rest) in &invoice.amends.remainders {
        let is_of_clause =
            |line: &&Line| matches!(&line.source, Source::Clause { clause, .. } if clause.as_str() == id);
        let mut lines = Vec::from_iter(invoice.body.lines.iter().filter(is_of_clause));
        if lines.iter().any(|line| line.kind() == LineKind::Prepaid) {
            lines.retain(|line| line.kind() == LineKind::Prepaid);
        }
        for (kind, amount) in
            by_service(invoice, &lines, (-*rest, *currency)).into_iter().chain([(SumKind::Prepaid, rest.0)])
        {
            match debits.iter_mut().find(|debit| (&debit.0, debit.2) == (&kind, *currency)) {
                Some(debit) => debit.1.0 += amount,
                None => debits.push((kind, Money(amount), *currency)),
            }
        }
        debits.retain(|(_, amount, _)| !amount.is_zero());
    }
}

/// The changes of each liability, by clause and currency: those from purchases, and all others.
pub fn values(invoice: &Invoice) -> Vec<(SumKind, (String, Currency), Money)> {
    let mut values = Vec::new();
    for own in &invoice.body.balances {
        match (own.key.kind, own.key.valued()) {
            (BalanceKind::Liability, Some(of)) => values.push((SumKind::Prepaid, of, own.change)),
            (BalanceKind::LotValue, Some(of)) => {
                values.extend([(SumKind::Prepayment, of.clone(), own.change), (SumKind::Prepaid, of, -own.change)]);
            }
            _ => (),
        }
    }
    values
}

/// The changes of the breakage by clause and currency, each with the month of its prepayment's last day.
pub fn breakage(body: &BillBody) -> impl Iterator<Item = ((String, Currency), Money, CycleId)> {
    body.balances.iter().filter(|posting| posting.key.kind == BalanceKind::Breakage).filter_map(|posting| {
        Some((posting.key.valued()?, posting.change, Timestamp(posting.key.period?.from.0 - 1).cycle()))
    })
}

/// Divides an amount among the services of some lines, in whole minor units. A credit note has no such lines.
pub fn by_service(invoice: &Invoice, lines: &[&Line], (amount, currency): (Money, Currency)) -> Vec<(SumKind, i128)> {
    // Draws and returns can nearly cancel out, so only the larger side has a share.
    let sign = lines.iter().map(|line| line.amount.0).sum::<i128>().signum();
    let mut weights: BTreeMap<SumKind, i128> = BTreeMap::new();
    for line in lines.iter().filter(|line| line.amount.0.signum() != -sign) {
        let service = invoice.body.item(line).map(|item| item.series.service.clone()).unwrap_or_default();
        *weights.entry(SumKind::Service(service)).or_default() += line.amount.0.abs();
    }
    if weights.is_empty() {
        return vec![(SumKind::Refund, amount.0)];
    }
    let step = power_of_ten(SCALE - currency.minor_unit());
    let parts = prorata(amount.0 / step, &Vec::from_iter(weights.values().copied()));
    weights.into_keys().zip(parts.into_iter().map(|steps| steps * step)).collect()
}
