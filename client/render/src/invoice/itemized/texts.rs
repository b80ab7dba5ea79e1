//! The texts of an itemized invoice, which the PDF and the compact HTML page share.

use reckoner_core::base::money::{Money, Quantity, Rate, SCALE};
use reckoner_core::base::wide::{Rounding, multiply_divide, power_of_ten};

use super::model::{InvoiceLine, ItemizedInvoice, TaxSubtotal};
use crate::invoice::issued::{Invoice, days};
use crate::invoice::labels::{self, grouped};

/// The compact layout shows more decimals of a quantity only if the amount depends on them.
const QUANTITY_DECIMALS: u32 = 3;

/// A line's quantity and unit price.
#[derive(Default)]
pub struct UnitTexts {
    pub quantity: String,
    pub unit: String,
    pub price: String,
    /// The units that the price is for, if it is not for one `unit`.
    pub price_unit: String,
}

/// `None` for a lump sum.
pub fn units(invoice: &Invoice, line: &InvoiceLine) -> Option<UnitTexts> {
    let (quantity, price) = line.units?;
    let times = if line.unit.starts_with(|letter: char| letter.is_ascii_digit()) { "× " } else { "" };
    let mut texts = UnitTexts {
        quantity: grouped(&quantity.to_string()),
        unit: format!("{times}{}", line.unit),
        price: unit_price(invoice, price),
        price_unit: String::new(),
    };
    if !invoice.is_compact() {
        return Some(texts);
    }

    let single = |(zeros, unit)| Some((Quantity(quantity.0.checked_mul(power_of_ten(zeros))?), unit));
    if let Some((count, unit)) = multiple_of(&line.unit).and_then(single) {
        let whole = shortest(count, 0, |_| true);
        (texts.quantity, texts.unit) = (grouped(&whole.to_string()), unit.to_owned());
        texts.price_unit = format!("/ {}", line.unit);
    } else {
        let minor_unit = invoice.body.currency.minor_unit() as i32;
        let cost = |quantity| Money::of(quantity, price)?.round(minor_unit, Rounding::HalfUp);
        let rounded = shortest(quantity, QUANTITY_DECIMALS, |rounded| cost(rounded) == cost(quantity));
        texts.quantity = grouped(&rounded.to_string());
    }
    Some(texts)
}

/// A quantity with as few decimals as are `enough`, but at least `decimals`. It is never rounded to zero.
fn shortest(quantity: Quantity, decimals: u32, enough: impl Fn(Quantity) -> bool) -> Quantity {
    let round = |step| Some(Quantity(multiply_divide(quantity.0, 1, step, Rounding::HalfUp)?.checked_mul(step)?));
    let mut candidates = (decimals..SCALE).filter_map(|decimals| round(power_of_ten(SCALE - decimals)));
    candidates.find(|rounded| !rounded.is_zero() && enough(*rounded)).unwrap_or(quantity)
}

/// Reads a unit such as `1M tokens` as a power of ten and the single unit. Other numbers can be part of a name, as in
/// `4K videos`.
fn multiple_of(unit: &str) -> Option<(u32, &str)> {
    let (number, rest) = unit.split_at(unit.find(|letter: char| !letter.is_ascii_digit() && letter != ',')?);
    let zeros = number.strip_prefix('1')?.replace(',', "");
    let prefixes = [(3, "K "), (3, "k "), (3, " thousand "), (6, "M "), (6, " million "), (9, "B "), (9, " billion ")];
    let (more, single) =
        prefixes.into_iter().chain([(0, " ")]).find_map(|(zeros, prefix)| Some((zeros, rest.strip_prefix(prefix)?)))?;
    let power = zeros.len() as u32 + more;
    (zeros.bytes().all(|digit| digit == b'0') && (1..=SCALE).contains(&power)).then_some((power, single))
}

/// A price with at least the decimals of the currency.
fn unit_price(invoice: &Invoice, price: Rate) -> String {
    let digits = price.to_string();
    digits.parse().map_or_else(|_| grouped(&digits), |amount| labels::money(invoice, amount))
}

/// A line's service period and dimensions.
pub fn details(line: &InvoiceLine) -> String {
    // The left-to-right mark keeps the dates in order beside details in a right-to-left script.
    match (line.period.as_ref().map(days), &line.details) {
        (None, details) => details.clone(),
        (Some(days), details) if details.is_empty() => days,
        (Some(days), details) if details.is_ascii() => format!("{days} · {details}"),
        (Some(days), details) => format!("{days} · \u{200e}{details}"),
    }
}

/// The percentage of each of a line's taxes. A tax has its name only if the percentage does not identify it.
pub fn tax_rates<'i>(itemized: &'i ItemizedInvoice, line: &InvoiceLine) -> Vec<(String, Option<&'i str>)> {
    let text = |tax: &'i TaxSubtotal| {
        let is_ambiguous = itemized.taxes.iter().any(|other| other.rate == tax.rate && other.name != tax.name);
        (format!("{} %", tax.rate.percent()), is_ambiguous.then_some(tax.name.as_str()))
    };
    line.taxes.iter().map(|index| text(&itemized.taxes[*index])).collect()
}

/// The rows between the lines and the payable.
pub fn sums(invoice: &Invoice, itemized: &ItemizedInvoice) -> Vec<(String, Money)> {
    let taxes = itemized.taxes.iter().map(|tax| (labels::tax_name(invoice, &tax.name, tax.rate, tax.base), tax.amount));
    let mut sums: Vec<(String, Money)> = taxes.collect();
    for (word, amount) in [("Already refunded", -itemized.settled), ("Rounding", itemized.rounding)] {
        sums.extend((!amount.is_zero()).then(|| (invoice.word(word).to_owned(), amount)));
    }
    if !sums.is_empty() {
        sums.insert(0, (invoice.word("Subtotal").to_owned(), itemized.net));
    }
    sums
}

/// The notes below the payable, and the note on the rounding of taxes.
pub fn notes<'i>(invoice: &'i Invoice, itemized: &ItemizedInvoice) -> (Vec<String>, Option<&'i str>) {
    let zero_rates = itemized.taxes.iter().filter(|tax| tax.rate.is_zero());
    let reasons = zero_rates.filter_map(|tax| Some(format!("{}: {}", tax.name, invoice.exemption_reason(&tax.name)?)));
    let domestic_tax = itemized
        .domestic_tax
        .map(|(currency, tax)| format!("{}: {currency} {}", invoice.word("Tax"), grouped(&tax.digits(currency))));
    let taxes = itemized.taxes.iter().map(|tax| (tax.base, tax.rate, tax.amount));
    (reasons.chain(labels::notes(invoice)).chain(domestic_tax).collect(), labels::tax_rounding_note(invoice, taxes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_power_of_ten_is_a_multiple() {
        for (unit, expected) in [
            ("1M tokens", Some((6, "tokens"))),
            ("10k requests", Some((4, "requests"))),
            ("1,000 API calls", Some((3, "API calls"))),
            ("1 million tokens", Some((6, "tokens"))),
            ("100 GB", Some((2, "GB"))),
            ("1 hour", None),
            ("15 minutes", None),
            ("4K videos", None),
            ("1080p minutes", None),
            ("10GbE ports", None),
            ("1000", None),
            ("tokens", None),
        ] {
            assert_eq!(multiple_of(unit), expected, "{unit}");
        }
    }
}
