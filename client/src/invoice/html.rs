//! The printed bill: one HTML file without scripts that asks for nothing else. The first page has the parties and the
//! sums with the currency's decimals; the lines follow with all their digits.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use reckoner_shard::base::id::Currency;
use reckoner_shard::base::money::{Money, Rate};
use reckoner_shard::base::wide::Rounding;
use reckoner_shard::billing::bill::{Line, Source};
use reckoner_shard::pricing::document::TaxRounding;
use reckoner_shard::pricing::order::Stage;

use super::issued::{Invoice, days};
use super::summary::{Sum, SumKind, summary};
use crate::error::Error;

const STYLE: &str = include_str!("print.css");

/// Wherever the file is opened, it runs and fetches nothing.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// Digits of the hash at the foot of each page: enough to tell bills apart.
const HASH_DIGITS: usize = 16;

/// The whole file.
pub fn page(invoice: &Invoice) -> Result<String, Error> {
    let (issuer, bill_to) = (&invoice.seller.issuer, invoice.bill_to().cloned().unwrap_or_default());
    let title = invoice.word(if invoice.body.payable < Money::ZERO { "Credit note" } else { "Invoice" });
    let language = bill_to.language.as_deref().filter(|own| issuer.words.contains_key(*own)).unwrap_or("en");
    let foot = css_text(&format!("{} · {:.HASH_DIGITS$}", invoice.number, invoice.hash));
    let ids = [&issuer.country, &issuer.tax_id, &issuer.register];
    let from = party(invoice, "From", &issuer.name, &issuer.address, ids);
    let to = party(invoice, "To", invoice.payer_name(), &bill_to.address, [&bill_to.country, &bill_to.tax_id, &None]);

    let page = html! {
        (DOCTYPE)
        html lang=(language) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="content-security-policy" content=(POLICY);
                link rel="icon" href="data:,";
                title { (title) " " (invoice.number) }
                style { (PreEscaped(STYLE.replace("var(--foot)", &foot))) }
            }
            body { main {
                header {
                    h1 { (title) }
                    @if let Some(logo) = &issuer.logo { img src=(logo) alt=(issuer.name); }
                }
                .parties {
                    (from) (to)
                    (dates(invoice, bill_to.reference.clone()))
                }
                (sums(invoice, &summary(invoice)?))
                @if !bill_to.notes.is_empty() { section { @for note in &bill_to.notes { p { (note) } } } }
                @if invoice.due_day().is_some() && !issuer.payment.is_empty() {
                    section {
                        h2 { (invoice.word("Payment")) }
                        @for line in &issuer.payment { p { (line) } }
                    }
                }
                (lines(invoice))
            } }
        }
    };
    Ok(page.into_string())
}

fn party(
    invoice: &Invoice,
    role: &'static str,
    name: &str,
    address: &[String],
    [country, tax_id, register]: [&Option<String>; 3],
) -> Markup {
    html! {
        section {
            h2 { (invoice.word(role)) }
            p { strong { (name) } }
            @for line in address.iter().chain(country) { p { (line) } }
            @if let Some(id) = tax_id { p { (invoice.word("Tax id")) " " (id) } }
            @if let Some(entry) = register { p { (entry) } }
        }
    }
}

fn dates(invoice: &Invoice, reference: Option<String>) -> Markup {
    let rows = [
        ("Number", Some(invoice.number.clone())),
        ("Date", Some(invoice.day().date().to_string())),
        ("Period", Some(days(&invoice.calendar.period(invoice.body.cycle)))),
        ("Due", invoice.due_day().map(|day| day.date().to_string())),
        ("Reference", reference),
        ("Corrects", Some(invoice.amends.all.join(", ")).filter(|numbers| !numbers.is_empty())),
    ];
    let stated = rows.into_iter().filter_map(|(word, value)| Some((invoice.word(word), value?)));
    html! { dl { @for (word, value) in stated { dt { (word) } dd { (value) } } } }
}

fn sums(invoice: &Invoice, all: &[Sum]) -> Markup {
    let (body, word) = (&invoice.body, |word| invoice.word(word));
    let money = |amount: Money| grouped(&amount.digits(body.currency));
    let row = |sum: &Sum| {
        let name = match &sum.kind {
            SumKind::Service(id) => invoice.seller.service(id).to_owned(),
            SumKind::Tax(name, share) => format!("{name}, {} % {} {}", share.percent(), word("of"), money(sum.base)),
            SumKind::Refund => invoice.describe_refund(),
            SumKind::Prepayment => word("Prepayment").to_owned(),
            SumKind::Credits => word("Credits").to_owned(),
            SumKind::Prepaid => word("Prepaid").to_owned(),
            SumKind::AlreadyRefunded => word("Already refunded").to_owned(),
            SumKind::Rounding => word("Rounding").to_owned(),
        };
        html! { tr { th scope="row" { (name) } td.number { (money(sum.amount)) } } }
    };

    // Only taxes make a subtotal worth its row.
    let (net, rest) = all.split_at(all.iter().position(Sum::is_tax).unwrap_or(all.len()));
    let subtotal = (!rest.is_empty()).then(|| Money(net.iter().map(|own| own.amount.0).sum()));
    let is_off = |sum: &Sum| match sum.kind {
        SumKind::Tax(_, share) if body.refund.is_none() => {
            sum.base.share(share).and_then(|own| own.round(body.currency.minor_unit() as i32, Rounding::HalfUp))
                != Some(sum.amount)
        }
        _ => false,
    };
    let is_further = body.difference.as_ref().is_some_and(|own| !own.earlier.is_empty());
    let rounding = match (invoice.seller.tax_rounding, is_further) {
        (TaxRounding::PerService, false) => "Taxes are rounded for each service.",
        (TaxRounding::PerService, true) => "Taxes are rounded for each service, over all bills of the period.",
        (TaxRounding::PerRate, _) => "Taxes are rounded for each rate, over all bills of the period.",
    };
    let reasons = all.iter().filter_map(|sum| match &sum.kind {
        SumKind::Tax(name, Rate::ZERO) => Some((name, invoice.exemption_reason(name)?)),
        _ => None,
    });
    let total = payable_word(invoice);
    html! {
        section {
            table {
                thead { tr { th scope="col" { (word("Summary")) } th.number scope="col" { (body.currency) } } }
                tbody {
                    @for sum in net { (row(sum)) }
                    @if let Some(sum) = subtotal {
                        tr.subtotal { th scope="row" { (word("Subtotal")) } td.number { (money(sum)) } }
                    }
                    @for sum in rest { (row(sum)) }
                    tr.total { th scope="row" { (total) } td.number { (body.currency) " " (money(body.payable)) } }
                }
            }
            @for (name, reason) in reasons { p { (name) ": " (reason) } }
            @if all.iter().any(is_off) { p.quiet { (word(rounding)) } }
            @if let Some(own) = &body.exchange {
                p.quiet { (word("Exchange rate")) ": 1 " (own.from) " = " (own.rate) " " (own.to) }
            }
        }
    }
}

fn payable_word(invoice: &Invoice) -> &str {
    invoice.word(if invoice.body.payable < Money::ZERO { "Amount credited" } else { "Amount due" })
}

fn lines(invoice: &Invoice) -> Markup {
    let (body, word) = (&invoice.body, |word| invoice.word(word));
    let total = Money(body.lines.iter().map(|line| line.amount.0).sum());

    // What refunds have paid back before is no line, and lies between the lines' total and the payable.
    let to_payable = [(word("Already refunded"), body.already_refunded), (payable_word(invoice), body.payable)];
    html! {
        section #lines tabindex="0" {
            h2 { (word("Lines")) }
            table {
                thead { tr {
                    th scope="col" { "#" }
                    @for name in ["Account", "Description"] { th scope="col" { (word(name)) } }
                    @for name in ["Quantity", "Rate"] { th.number scope="col" { (word(name)) } }
                    th.number scope="col" { (word("Amount")) ", " (body.priced_in()) }
                } }
                tbody {
                    @for line in &body.lines { (row(invoice, line)) }
                    tr.total {
                        th scope="row" colspan="5" { (word("Total")) }
                        td.number { (exact(total, body.priced_in())) }
                    }
                    @for (name, amount) in to_payable.into_iter().filter(|_| !body.already_refunded.is_zero()) {
                        tr {
                            th scope="row" colspan="5" { (name) ", " (body.currency) }
                            td.number { (exact(amount, body.currency)) }
                        }
                    }
                }
            }
        }
    }
}

fn row(invoice: &Invoice, line: &Line) -> Markup {
    let item = invoice.body.item(line);
    let series = item.iter().flat_map(|item| {
        let values = item.series.attributes.iter().map(|(_, value)| value);
        [&item.series.operation, &item.series.region].into_iter().chain(values)
    });
    let mut series: Vec<String> = series.filter(|own| !own.is_empty()).cloned().collect();

    // The amount of an agreed rate is what the quantity costs by it, less what it cost before.
    if let (Stage::PrivateRates, Source::Clause { base, .. }) = (line.stage, &line.source) {
        series.push(format!("{} − {base}", Money(base.0 + line.amount.0)));
    }
    html! {
        tr {
            td.quiet { (line.id) }
            td.text.account { @if let Some(item) = item { (item.series.account) } }
            td.text { (invoice.describe(line)) @if !series.is_empty() { " " span.quiet { (series.join(", ")) } } }
            td.number { @if let Some((quantity, item)) = line.quantity.zip(item) {
                (grouped(&quantity.to_string())) " "
                span.quiet { @if item.unit.starts_with(|own: char| own.is_ascii_digit()) { "× " } (item.unit) }
            } }
            td.number { @if let Some(rate) = line.rate {
                @if line.is_percentage() { (rate.percent()) " %" } @else { (rate) }
            } }
            td.number { (exact(line.amount, invoice.body.priced_in())) }
        }
    }
}

/// All digits of an amount. Those beyond the currency's stand back, so that the points stand under each other.
fn exact(amount: Money, currency: Currency) -> Markup {
    let (digits, decimals) = (amount.digits(currency), currency.minor_unit() as usize);
    let end = digits.find('.').map_or(digits.len(), |point| point + decimals + usize::from(decimals > 0));
    html! { (grouped(&digits[..end])) span.fine { (digits[end..]) } }
}

/// A decimal with spaces that do not break between its thousands: no language reads those as a decimal sign.
fn grouped(decimal: &str) -> String {
    let (first, end) = (usize::from(decimal.starts_with('-')), decimal.find('.').unwrap_or(decimal.len()));
    let mut text = decimal.to_owned();
    (first + 1..end).rev().filter(|at| (end - at) % 3 == 0).for_each(|at| text.insert(at, '\u{a0}'));
    text
}

/// A string of CSS in which no letter of a name can end the string or its element.
fn css_text(text: &str) -> String {
    let escaped =
        |own: char| if own.is_ascii_alphanumeric() { own.to_string() } else { format!("\\{:06x} ", u32::from(own)) };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_stand_apart() {
        let shown = ["0.50", "-100", "-1000.12345", "1234567"].map(|own| grouped(own).replace('\u{a0}', "_"));
        assert_eq!(shown, ["0.50", "-100", "-1_000.12345", "1_234_567"]);
    }

    #[test]
    fn a_name_cannot_leave_its_string() {
        assert_eq!(css_text("a\"</"), r#""a\000022 \00003c \00002f ""#);
    }
}
