//! Keeps the rounding of invoiced prepayments, from machine version 3 on.
//!
//! The invoice of a prepayment or a top-up rounds its net amount and each tax by itself. Where that changes an amount,
//! it posts the exact and the rounded one. The cycle's later bills round only the rest, and post the same again, so
//! neither a close nor a void bills the cent between the two. Functions return `None` on overflow.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind, ROUNDING};
use reckoner_terms::clauses::currency::Exchange;

use crate::body::bill::{BalanceChange, BillBody, Line, Source};
use crate::draft::Draft;
use crate::input::FoldInput;
use crate::open_items::balances::amount_of;

/// The part of a purchase, a tax base or a net total that invoices have rounded, and the result.
#[derive(Clone, Copy, Default)]
pub(crate) struct InvoicedPart {
    pub exact: Money,
    pub rounded: Money,
}

/// The two balances of the net total, or of one `line` of a service. A new tax rate or exchange rate has others, so its
/// amounts are rounded again.
fn keys(
    input: &FoldInput<'_>,
    (payer, exchange): (&AccountId, Option<&Exchange>),
    line: Option<(&str, &Line)>,
) -> Option<[BalanceKey; 2]> {
    let mut names = vec![exchange.map_or_else(String::new, |exchange| format!("{} {}", exchange.rate, exchange.to))];
    if let Some((service, line)) = line {
        let Source::Clause { clause, text, .. } = &line.source else { return None };
        names.extend([
            clause.to_string(),
            line.rate.unwrap_or_default().to_string(),
            service.to_owned(),
            text.to_string(),
        ]);
    }
    let (names, period) = (Vec::from_iter(names.iter().map(String::as_str)), Some(input.cycle.period()));
    let key = |field| BalanceKey { period, ..BalanceKey::memo((ROUNDING, field), &names).of_payer(Some(payer)) };
    Some(["exact", "rounded"].map(key))
}

/// Adds the postings to an `invoice`, if it sells nothing but prepayments.
pub(super) fn post_rounding(input: &FoldInput<'_>, invoice: &mut BillBody) -> Option<()> {
    let of_stage = |stage| invoice.lines.iter().filter(move |line| line.stage == stage);
    if !input.rules.invoices_top_ups_singly || of_stage(Stage::Usage).next().is_some() {
        return Some(());
    }
    let (terms, mut postings) = ((&invoice.payer, invoice.exchange.as_ref()), BTreeMap::new());
    let converted = |amount: Money| terms.1.map_or(Some(amount), |exchange| exchange.converted(amount));

    // A catalogue that rounds each line has rounded the purchase itself.
    for line in of_stage(Stage::Fees) {
        let item = invoice.item(line)?;
        let purchase = BalanceKey::new(BalanceKind::Purchase, item.sku.as_str());
        let posting = invoice.balances.iter().find(|posting| posting.key == purchase && posting.change != line.amount);
        if let Some(posting) = posting {
            let keys = keys(input, (terms.0, None), Some((&item.series.service, line)))?;
            postings.extend(keys.into_iter().zip([posting.change, line.amount]));
        }
    }

    // An included tax changes no payable. The line that takes it off again has the gross amount as its base.
    let offset_of = |line: &Line| of_stage(Stage::Tax).find(|other| other.item == line.item && other.rate.is_none());
    for line in of_stage(Stage::Tax).filter(|line| line.rate.is_some() && input.rules.keeps_included_tax_rounding) {
        if let Some(Source::Clause { base: gross, .. }) = offset_of(line).map(|offset| &offset.source) {
            let keys = keys(input, terms, Some((&invoice.item(line)?.series.service, line)))?;
            postings.extend(keys.into_iter().zip([*gross, line.amount]));
        }
    }
    let mut taxes = Money::ZERO;
    for line in of_stage(Stage::Tax).filter(|line| offset_of(line).is_none()) {
        let Source::Clause { base, .. } = line.source else { continue };
        let payable = terms.1.map_or(Some(line.amount), |exchange| exchange.payable(line.amount, Default::default()));
        taxes = taxes.checked_add(payable?)?;
        if base.share(line.rate?)? != line.amount {
            let keys = keys(input, terms, Some((&invoice.item(line)?.series.service, line)))?;
            postings.extend(keys.into_iter().zip([base, line.amount]));
        }
    }
    let (exact, rounded) =
        (checked_sum(of_stage(Stage::Fees).map(|line| line.amount))?, invoice.payable.checked_sub(taxes)?);
    if converted(exact) != Some(rounded) {
        postings.extend(keys(input, terms, None)?.into_iter().zip([exact, rounded]));
    }

    let changes = postings.into_iter().filter(|(_, change)| !change.is_zero());
    invoice.balances.extend(changes.map(|(key, change)| BalanceChange { key, before: Money::ZERO, change }));
    invoice.balances.sort_by(|one, other| one.key.cmp(&other.key));
    Some(())
}

/// Whether a cycle has such postings. Nearly all have none, so this comes before any other work.
#[inline]
pub(crate) fn has_invoiced(input: &FoldInput<'_>) -> bool {
    input.drawn.keys().any(BalanceKey::is_rounding)
}

/// The invoiced part of a purchase or a tax `line`, or else of the net total. Zero if less is `charged`.
pub(crate) fn take_invoiced(
    input: &FoldInput<'_>,
    (draft, exchange): (&mut Draft<'_>, Option<&Exchange>),
    line: Option<(&str, &Line)>,
    charged: Money,
) -> Option<InvoicedPart> {
    let keys = keys(input, (draft.payer, exchange), line)?;
    let [exact, rounded] = keys.each_ref().map(|key| amount_of(&input.drawn, key));
    if exact <= Money::ZERO || exact > charged {
        return Some(InvoicedPart::default());
    }
    keys.iter().zip([exact, rounded]).try_for_each(|(key, amount)| draft.draw(key, Money::ZERO, amount))?;
    Some(InvoicedPart { exact, rounded })
}

/// The sum of the `lines` that sell a draft's prepayments.
pub(crate) fn purchased(draft: &Draft<'_>, lines: &[Line]) -> Option<Money> {
    let is_purchase = |line: &&Line| match &line.source {
        Source::Clause { clause, .. } if line.stage == Stage::Fees => {
            draft.balances.contains_key(&BalanceKey::new(BalanceKind::Purchase, clause.as_str()))
        }
        _ => false,
    };
    checked_sum(lines.iter().filter(is_purchase).map(|line| line.amount))
}
