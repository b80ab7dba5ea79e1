//! The table and the notes of the HTML page in the compact layout. They are the same as in the PDF.

use maud::{Markup, html};

use super::issued::Invoice;
use super::itemized::model::ItemizedInvoice;
use super::itemized::texts;
use super::labels;

pub fn section(invoice: &Invoice, itemized: &ItemizedInvoice) -> Markup {
    let (currency, word) = (invoice.body.currency, |word| invoice.word(word));
    let has_taxes = itemized.lines.iter().any(|line| !line.taxes.is_empty());
    let label_columns = if has_taxes { 4 } else { 3 };
    let (notes, rounding_note) = texts::notes(invoice, itemized);
    html! {
        section tabindex="0" style="overflow-x: auto" {
            table {
                thead { tr {
                    th scope="col" { (word("Description")) }
                    @for name in ["Quantity", "Rate"] { th.number scope="col" { (word(name)) } }
                    @if has_taxes { th.number scope="col" { (word("Tax")) } }
                    th.number scope="col" { (word("Amount")) ", " (currency) }
                } }
                tbody {
                    @for line in &itemized.lines {
                        @let units = texts::units(invoice, line).unwrap_or_default();
                        tr {
                            td { (cell(&line.name, &texts::details(line))) }
                            td.number { (cell(&units.quantity, &units.unit)) }
                            td.number { (cell(&units.price, &units.price_unit)) }
                            @if has_taxes { td.number {
                                @for (rate, name) in texts::tax_rates(itemized, line) {
                                    (cell(&rate, name.unwrap_or_default()))
                                }
                            } }
                            td.number { (labels::money(invoice, line.amount)) }
                        }
                    }
                    @for (position, (name, amount)) in texts::sums(invoice, itemized).into_iter().enumerate() {
                        tr.subtotal[position == 0] {
                            th scope="row" colspan=(label_columns) { (name) }
                            td.number { (labels::money(invoice, amount)) }
                        }
                    }
                    tr.total {
                        th scope="row" colspan=(label_columns) { (labels::payable_word(invoice)) }
                        td.number { (currency) " " (labels::money(invoice, itemized.payable)) }
                    }
                }
            }
        }
        @if !notes.is_empty() || rounding_note.is_some() {
            section {
                @for note in &notes { p { (note) } }
                @if let Some(note) = rounding_note { p.quiet { (note) } }
            }
        }
    }
}

fn cell(text: &str, below: &str) -> Markup {
    html! {
        @if !text.is_empty() { p { (text) } }
        @if !below.is_empty() { p.quiet { small { (below) } } }
    }
}
