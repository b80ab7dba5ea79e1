//! The printed bill: one HTML file without scripts that asks for nothing else. The first page has the parties and the
//! sums with the currency's decimals; the lines follow with all their digits. The compact layout has one table
//! instead.

use maud::{DOCTYPE, Markup, PreEscaped, html};
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::Period;
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{Line, Source};
use reckoner_rating::body::shortfall_line::discounted_true_up;
use reckoner_rating::body::view::LineView;
use reckoner_sdk::error::Error;

use super::issued::{Invoice, days};
use super::itemized::model::ItemizedInvoice;
use super::labels::{self, PartyBlock, grouped, payable_word};
use super::net_summary::net_summary;
use super::plan_periods::UsagePeriods;
use super::summary::{Sum, SumKind};
use super::{compact_html, payment, shortfall};

const STYLE: &str = include_str!("print.css");

/// Wherever the file is opened, it runs and fetches nothing.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

/// The whole file.
pub fn page(invoice: &Invoice) -> Result<String, Error> {
    let (issuer, bill_to) = (&invoice.seller.issuer, invoice.bill_to().cloned().unwrap_or_default());
    let title = labels::title(invoice);
    let language = bill_to.language.as_deref().filter(|own| issuer.words.contains_key(*own)).unwrap_or("en");
    let foot = css_text(&labels::footer(invoice));
    let compact = invoice.is_compact().then(|| ItemizedInvoice::of(invoice)).transpose()?;
    let period = compact.as_ref().map_or(invoice.calendar.period(invoice.body.cycle), |itemized| itemized.period);
    let payment = payment::section(invoice);

    let page = html! {
        (DOCTYPE)
        html lang=(language) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="content-security-policy" content=(POLICY);
                link rel="icon" href="data:,";
                title { (title) " " (invoice.printed_number(&invoice.number)) }
                style { (PreEscaped(STYLE.replace("var(--foot)", &foot))) }
            }
            body { main {
                header {
                    h1 { (title) }
                    @if let Some(logo) = &issuer.logo { img src=(logo) alt=(issuer.name); }
                }
                .parties {
                    @for block in &labels::parties(invoice) { (party(block)) }
                    (dates(invoice, &period))
                }
                @if let Some(itemized) = &compact {
                    (compact_html::section(invoice, itemized))
                } @else {
                    (sums(invoice, &net_summary(invoice)?))
                    @if !bill_to.notes.is_empty() { section { @for note in &bill_to.notes { p { (note) } } } }
                }
                @if !payment.is_empty() {
                    section {
                        h2 { (invoice.word("Payment")) }
                        @for line in &payment { p { (line) } }
                    }
                }
                @if compact.is_none() { (lines(invoice)) }
            } }
        }
    };
    Ok(page.into_string())
}

fn party(party: &PartyBlock<'_>) -> Markup {
    html! {
        section {
            h2 { (party.role) }
            p { strong { (party.name) } }
            @for line in &party.lines { p { (line) } }
        }
    }
}

fn dates(invoice: &Invoice, period: &Period) -> Markup {
    let facts = labels::facts(invoice, period);
    html! { dl { @for (word, value) in facts { dt { (word) } dd { (value) } } } }
}

fn sums(invoice: &Invoice, all: &[Sum]) -> Markup {
    let (body, word) = (&invoice.body, |word| invoice.word(word));
    let money = |amount: Money| labels::money(invoice, amount);
    let row = |sum: &Sum| {
        let name = labels::sum_name(invoice, sum);
        html! { tr { th scope="row" { (name) } td.number { (money(sum.amount)) } } }
    };

    // Only taxes make a subtotal worth its row.
    let (net, rest) = all.split_at(all.iter().position(Sum::is_tax).unwrap_or(all.len()));
    let subtotal = (!rest.is_empty()).then(|| Money(net.iter().map(|own| own.amount.0).sum()));
    let taxes = all.iter().filter_map(|sum| match sum.kind {
        SumKind::Tax(_, rate) => Some((sum.base, rate, sum.amount)),
        _ => None,
    });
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
            @if let Some(reason) = labels::reason(invoice).filter(|_| body.is_void()) { p { (reason) } }
            @if let Some(note) = labels::tax_rounding_note(invoice, taxes) { p.quiet { (note) } }
            @if let Some(own) = &body.exchange { p.quiet { (labels::exchange_rate(invoice, own)) } }
        }
    }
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
                    @let periods = UsagePeriods::of(invoice);
                    @for line in &body.lines { (row(invoice, line, &periods)) }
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

fn row(invoice: &Invoice, line: &Line, periods: &UsagePeriods<'_>) -> Markup {
    let item = invoice.body.item(line);
    let series = item.iter().flat_map(|item| {
        let values =
            item.series.attributes.iter().filter(|(name, _)| !name.starts_with("fee:")).map(|(_, value)| value);
        [&item.series.operation, &item.series.region].into_iter().chain(values)
    });
    let mut series: Vec<String> = series.filter(|own| !own.is_empty()).cloned().collect();

    // The amount of an agreed rate is what the quantity costs by it, less what it cost before.
    if let (Stage::PrivateRates, Source::Clause { base, .. }) = (line.stage, &line.source) {
        series.push(format!("{} − {base}", Money(base.0 + line.amount.0)));
    }
    series.extend(periods.of_line(line).as_ref().map(days));
    series.extend(LineView::new(&invoice.body, line).arithmetic(invoice.body.priced_in()));
    if let Some((period, arithmetic)) = shortfall::details(invoice, line) {
        series.extend(period.as_ref().map(days).into_iter().chain([arithmetic]));
    }
    let name = match discounted_true_up(&invoice.body, line) {
        Some(commitment) => format!("{commitment}: {}", invoice.describe(line)),
        None => invoice.describe(line),
    };
    html! {
        tr {
            td.quiet { (line.id) }
            td.text.account { @if let Some(item) = item { (item.series.account) } }
            td.text { (name) @if !series.is_empty() { " " span.quiet { (series.join(", ")) } } }
            td.number { @if let Some((quantity, item)) = line.quantity.zip(item) {
                (grouped(&quantity.to_string())) " "
                span.quiet { @if item.unit.starts_with(|own: char| own.is_ascii_digit()) { "× " } (item.unit) }
            } }
            td.number { @if let Some(rate) = line.rate.filter(|_| line.stage != Stage::Reservations) {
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
