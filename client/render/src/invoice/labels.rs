//! The texts that all formats of an invoice share, in the payer's language.

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::Period;
use reckoner_core::base::wide::Rounding;
use reckoner_core::pricing::document::TaxRounding;
use reckoner_terms::clauses::currency::Exchange;

use super::issued::{Invoice, days};
use super::summary::{Sum, SumKind};

/// Digits of the hash at the foot of each page: enough to tell bills apart.
const HASH_DIGITS: usize = 16;

/// The address block of the seller or the buyer.
pub struct PartyBlock<'i> {
    pub role: &'i str,
    pub name: &'i str,
    pub lines: Vec<String>,
}

pub fn title(invoice: &Invoice) -> &str {
    if invoice.is_shadow {
        return "Shadow bill, not an invoice";
    }
    invoice.word(if invoice.is_credit_note() { "Credit note" } else { "Invoice" })
}

pub fn payable_word(invoice: &Invoice) -> &str {
    if invoice.is_shadow {
        return invoice.word("Total");
    }
    invoice.word(if invoice.is_credit_note() { "Amount credited" } else { "Amount due" })
}

pub fn footer(invoice: &Invoice) -> String {
    format!("{} · {:.HASH_DIGITS$}", invoice.printed_number(&invoice.number), invoice.hash)
}

/// The seller and the buyer.
pub fn parties(invoice: &Invoice) -> [PartyBlock<'_>; 2] {
    let lines = |address: &[String], place: [&Option<String>; 4], [tax_id, register]: [&Option<String>; 2]| {
        let tax_id = tax_id.as_ref().map(|id| format!("{} {id}", invoice.word("Tax id")));
        let place = place_lines(place.map(|part| part.as_deref().unwrap_or_default()));
        address.iter().chain(&place).chain(&tax_id).chain(register).cloned().collect::<Vec<String>>()
    };
    let issuer = &invoice.seller.issuer;
    let place = [&issuer.city, &issuer.postal_code, &issuer.state, &issuer.country];
    let mut from = lines(&issuer.address, place, [&issuer.tax_id, &issuer.register]);
    let contact = issuer.contact.iter().flat_map(|contact| [&contact.name, &contact.phone, &contact.email]);
    from.extend(contact.flatten().cloned());
    let to = invoice.bill_to().map(|buyer| {
        lines(&buyer.address, [&buyer.city, &buyer.postal_code, &buyer.state, &buyer.country], [&buyer.tax_id, &None])
    });
    [
        PartyBlock { role: invoice.word("From"), name: &issuer.name, lines: from },
        PartyBlock { role: invoice.word("To"), name: invoice.payer_name(), lines: to.unwrap_or_default() },
    ]
}

/// The lines of an address below the street, in the order that is usual in the country. Empty parts are left out.
pub(crate) fn place_lines([city, postal_code, state, country]: [&str; 4]) -> Vec<String> {
    let join = |parts: &[&str], separator: &str| {
        Vec::from_iter(parts.iter().copied().filter(|part| !part.is_empty())).join(separator)
    };
    let lines = match country {
        "US" | "IN" | "JP" | "CN" | "KR" | "TW" => vec![join(&[&join(&[city, state], ", "), postal_code], " ")],
        "AU" | "CA" | "NZ" | "SG" | "ID" | "TH" | "LV" => vec![join(&[city, state, postal_code], " ")],
        "GB" | "XI" | "IE" | "MT" | "ZA" => vec![city.to_owned(), state.to_owned(), postal_code.to_owned()],
        "BR" => vec![join(&[city, state], " - "), postal_code.to_owned()],
        "IT" | "MX" => vec![join(&[postal_code, city, state], " ")],
        _ => vec![join(&[postal_code, city], " "), state.to_owned()],
    };
    lines.into_iter().chain([country.to_owned()]).filter(|line| !line.is_empty()).collect()
}

/// The number, dates and references, each with its label.
pub fn facts<'i>(invoice: &'i Invoice, period: &Period) -> Vec<(&'i str, String)> {
    let rows = [
        ("Number", Some(invoice.printed_number(&invoice.number).to_owned())),
        ("Date", Some(invoice.day().date().to_string())),
        ("Period", Some(days(period))),
        ("Due", invoice.due_day().map(|day| day.date().to_string())),
        ("Reference", invoice.bill_to().and_then(|own| own.reference.clone())),
        ("Corrects", Some(corrected_numbers(invoice).join(", ")).filter(|numbers| !numbers.is_empty())),
    ];
    rows.into_iter().filter_map(|(word, value)| Some((invoice.word(word), value?))).collect()
}

/// The printed numbers of the earlier bills that this one adjusts.
pub fn corrected_numbers(invoice: &Invoice) -> Vec<&str> {
    invoice.amends.all.iter().map(|id| invoice.printed_number(id)).collect()
}

pub fn sum_name(invoice: &Invoice, sum: &Sum) -> String {
    let word = |english| invoice.word(english).to_owned();
    match &sum.kind {
        SumKind::Service(id) => invoice.seller.service(id).to_owned(),
        SumKind::Tax(name, rate) => tax_name(invoice, name, *rate, sum.base),
        SumKind::Refund => invoice.describe_refund(),
        SumKind::Prepayment => word("Prepayment"),
        SumKind::Credits => word("Credits"),
        SumKind::Prepaid | SumKind::Breakage => word("Prepaid"),
        SumKind::AlreadyRefunded => word("Already refunded"),
        SumKind::Rounding => word("Rounding"),
    }
}

pub fn tax_name(invoice: &Invoice, name: &str, rate: Rate, base: Money) -> String {
    format!("{name}, {} % {} {}", rate.percent(), invoice.word("of"), money(invoice, base))
}

/// Explains a tax that differs from its taxable amount times its rate. `taxes` holds base, rate and amount.
pub fn tax_rounding_note(invoice: &Invoice, mut taxes: impl Iterator<Item = (Money, Rate, Money)>) -> Option<&str> {
    let body = &invoice.body;
    let round = |tax: Money| tax.round(body.currency.minor_unit() as i32, Rounding::HalfUp);
    let is_off = taxes.any(|(base, rate, amount)| base.share(rate).and_then(round) != Some(amount));
    let is_further = body.difference.as_ref().is_some_and(|own| !own.earlier.is_empty());
    let note = match (invoice.seller.tax_rounding, is_further) {
        (TaxRounding::PerService, false) => "Taxes are rounded for each service.",
        (TaxRounding::PerService, true) => "Taxes are rounded for each service, over all bills of the period.",
        (TaxRounding::PerRate, _) => "Taxes are rounded for each rate, over all bills of the period.",
    };
    (is_off && body.refund.is_none()).then(|| invoice.word(note))
}

/// The reason for a credit note.
pub fn reason(invoice: &Invoice) -> Option<String> {
    let refund = invoice.body.refund.as_ref().filter(|refund| !refund.reason.is_empty())?;
    Some(format!("{}: {}", invoice.word("Reason"), refund.reason))
}

pub fn exchange_rate(invoice: &Invoice, exchange: &Exchange) -> String {
    format!("{}: 1 {} = {} {}", invoice.word("Exchange rate"), exchange.from, exchange.rate, exchange.to)
}

fn remaining_credit(invoice: &Invoice) -> Option<String> {
    let (left, currency) = (invoice.amends.remaining_credit?, invoice.body.priced_in());
    Some(format!("{}: {currency} {}", invoice.word("Credit remaining"), grouped(&left.digits(currency))))
}

/// The remaining credit, the reason for a credit note, the payer's notes and the exchange rate.
pub fn notes(invoice: &Invoice) -> Vec<String> {
    let of_payer = invoice.bill_to().into_iter().flat_map(|own| own.notes.iter().cloned());
    let exchange = invoice.exchange().map(|exchange| exchange_rate(invoice, exchange));
    remaining_credit(invoice).into_iter().chain(reason(invoice)).chain(of_payer).chain(exchange).collect()
}

/// An amount in the currency of the payable.
pub fn money(invoice: &Invoice, amount: Money) -> String {
    grouped(&amount.digits(invoice.body.currency))
}

/// A decimal with spaces that do not break between its thousands: no language reads those as a decimal sign.
pub fn grouped(decimal: &str) -> String {
    let (first, end) = (usize::from(decimal.starts_with('-')), decimal.find('.').unwrap_or(decimal.len()));
    let mut text = decimal.to_owned();
    (first + 1..end).rev().filter(|at| (end - at) % 3 == 0).for_each(|at| text.insert(at, '\u{a0}'));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_has_the_order_of_its_country() {
        for (place, expected) in [
            (["Berlin", "10115", "", "DE"], "10115 Berlin / DE"),
            (["Austin", "78701", "TX", "US"], "Austin, TX 78701 / US"),
            (["", "78701", "TX", "US"], "TX 78701 / US"),
            (["Ottawa", "K1A 0B1", "ON", "CA"], "Ottawa ON K1A 0B1 / CA"),
            (["London", "SW1A 1AA", "", "GB"], "London / SW1A 1AA / GB"),
            (["Roma", "00144", "RM", "IT"], "00144 Roma RM / IT"),
            (["", "", "", ""], ""),
        ] {
            assert_eq!(place_lines(place).join(" / "), expected);
        }
    }
}
