//! Bills as transactions of double entry, for hledger and beancount. A bill is booked on its date with the sums of its
//! first page, so each transaction balances.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::wide::Rounding;
use reckoner_sdk::error::Error;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::dataset::Dataset;
use super::prepayments::{Credits, clear_remainders, revalue, valued_prepayments};
use super::sellers::take_sales;
use crate::invoice::issued::Invoice;
use crate::invoice::summary::{SumKind, summary, voided_bill};

const RECEIVABLE: &str = "Assets:Receivable";

/// The transaction of a bill in one of the two dialects. Its accounts are added to those that are `used`.
pub fn transaction(invoice: &Invoice, dialect: Dataset, used: &mut BTreeSet<String>) -> Result<String, Error> {
    let (body, day) = (&invoice.body, invoice.day().date());
    let number = invoice.printed_number(&invoice.number);
    let (payer, what) = (body.payer.as_str(), format!("{number} {} {}", invoice.kind, body.cycle));
    let mut text = match dialect {
        Dataset::Beancount => format!("{day} * {} {}\n", quoted(payer), quoted(&what)),
        // A semicolon would begin a comment, a bar ends the payee, and a bracket first begins a code.
        _ => format!("{day} * () {} | {}\n", payer.replace([';', '|'], "_"), what.replace(';', "_")),
    };

    let receivable = (RECEIVABLE.to_owned(), body.payable, body.currency);
    let BillPostings { sums, of_sellers, is_first_machine } = bill_postings(invoice)?;
    let sums =
        sums.into_iter().map(|(kind, amount, currency)| (account_name(&kind, is_first_machine), amount, currency));
    let of_sellers = of_sellers.into_iter().map(|(account, amount, currency)| (account.to_owned(), amount, currency));
    for (account, amount, currency) in std::iter::once(receivable).chain(sums).chain(of_sellers) {
        text += &posting_line(&account, amount, currency);
        used.insert(account);
    }
    Ok(text + "\n")
}

/// The postings that stand against a bill's receivable. A debit is positive.
pub(crate) struct BillPostings {
    /// Income by service, taxes and prepayments. A prepayment keeps the currency of its purchase.
    pub sums: Vec<(SumKind, Money, Currency)>,
    pub of_sellers: Vec<(&'static str, Money, Currency)>,
    /// Its accounts have the names of machine version 1.
    pub is_first_machine: bool,
}

pub(crate) fn bill_postings(invoice: &Invoice) -> Result<BillPostings, Error> {
    let mut postings = postings_of_lines(invoice)?;
    clear_remainders(invoice, &mut postings.sums);
    Ok(postings)
}

fn postings_of_lines(invoice: &Invoice) -> Result<BillPostings, Error> {
    if let Some(voided) = voided_bill(invoice) {
        let mut postings = postings_of_lines(voided)?;
        let amounts = postings.sums.iter_mut().map(|sum| &mut sum.1);
        amounts.chain(postings.of_sellers.iter_mut().map(|sum| &mut sum.1)).for_each(|amount| *amount = -*amount);
        return Ok(postings);
    }
    let mut sums: BTreeMap<SumKind, Money> = summary(invoice)?.into_iter().map(|own| (own.kind, own.amount)).collect();

    // What a refund takes of a prepayment was never income. Its purchase has charged a tax that is in the price to its
    // service, which gets that back.
    for (service, amount) in refunded_prepayments(invoice)? {
        let refund = sums.entry(SumKind::Refund).or_default();
        let net = amount.min(-*refund);
        refund.0 += net.0;
        sums.entry(SumKind::Prepayment).or_default().0 -= amount.0;
        sums.entry(SumKind::Service(service)).or_default().0 += amount.0 - net.0;
    }
    let of_sellers = take_sales(invoice, &mut sums)?;
    let mut credits: Credits = sums.into_iter().map(|(kind, amount)| ((invoice.body.currency, kind), amount)).collect();
    revalue(invoice, &mut credits)?;

    let sums = credits.into_iter().filter(|(_, amount)| !amount.is_zero());
    let sums = sums.map(|((currency, kind), amount)| (kind, -amount, currency)).collect();
    Ok(BillPostings { sums, of_sellers, is_first_machine: !invoice.body.rules().posts_liabilities })
}

/// What a refund pays back of each prepayment that was not used yet, with the service of its purchase. Prepayments
/// whose value the refund posts are left out.
fn refunded_prepayments(refund: &Invoice) -> Result<Vec<(String, Money)>, Error> {
    let Some(billed) = &refund.refunds else { return Ok(Vec::new()) };
    let (decimals, mut all) = (refund.body.currency.minor_unit() as i32, Vec::new());
    let purchases = billed.body.lines.iter().filter(|line| billed.buys_prepayment(line));
    let valued = valued_prepayments(refund);
    for item in purchases.filter_map(|line| billed.body.item(line)).filter(|item| !valued.contains(item.sku.as_str())) {
        let unused = BalanceKey::new(BalanceKind::Purchase, item.sku.as_str()).refunded();
        if let Some(own) = refund.body.balances.iter().find(|own| own.key == unused) {
            let amount = billed.converted(own.change)?.round(decimals, Rounding::HalfUp);
            all.extend(amount.map(|amount| (item.series.service.clone(), amount)));
        }
    }
    Ok(all)
}

/// A posting, which both dialects write alike.
fn posting_line(account: &str, amount: Money, currency: Currency) -> String {
    format!("  {account:<44}  {:>18}\n", amount.in_currency(currency))
}

/// The lines that declare accounts. Neither dialect cares where they stand. Beancount lets an account be opened only
/// once, so its plugin does that, and the files of several months can be joined.
pub fn declarations(dialect: Dataset, used: &BTreeSet<String>) -> String {
    match dialect {
        Dataset::Beancount => "plugin \"beancount.plugins.auto_accounts\"\n".to_owned(),
        _ => used.iter().map(|account| format!("account {account}\n")).collect(),
    }
}

pub(crate) fn account_name(kind: &SumKind, is_first_machine: bool) -> String {
    let component = if is_first_machine { ascii_component } else { component };
    match kind {
        SumKind::Service(id) => format!("Income:Sales:{}", component(id)),
        SumKind::Tax(name, share) => format!("Liabilities:Tax:{}", component(&format!("{name} {}", share.percent()))),
        SumKind::Prepayment | SumKind::Prepaid => "Liabilities:Prepayments".to_owned(),
        SumKind::Credits => "Income:Credits".to_owned(),
        SumKind::Breakage => "Income:Breakage".to_owned(),
        SumKind::Refund | SumKind::AlreadyRefunded => "Income:Refunds".to_owned(),
        SumKind::Rounding => "Income:Rounding".to_owned(),
    }
}

/// A name as beancount takes it in an account: letters of any script, digits and dashes, with a capital or a digit
/// first. A script without capitals gets `X-` before it.
fn component(name: &str) -> String {
    // Marks and symbols beyond ASCII tell names apart too, and both dialects take them.
    let is_gap = |own: char| own.is_whitespace() || own.is_control() || own.is_ascii() && !own.is_ascii_alphanumeric();
    let text = name.split(is_gap).filter(|own| !own.is_empty()).collect::<Vec<_>>().join("-");
    let mut letters = text.chars();
    match letters.next() {
        None => "Other".to_owned(),
        Some(first) if first.is_ascii_digit() || first.to_uppercase().all(char::is_uppercase) => {
            first.to_uppercase().chain(letters).collect()
        }
        Some(_) => format!("X-{text}"),
    }
}

/// The same for bills of machine version 1, whose accounts have only the ASCII letters of a name.
fn ascii_component(name: &str) -> String {
    let words: Vec<&str> = name.split(|own: char| !own.is_ascii_alphanumeric()).filter(|own| !own.is_empty()).collect();
    let text = if words.is_empty() { "Other".to_owned() } else { words.join("-") };
    text[..1].to_ascii_uppercase() + &text[1..]
}

/// A string of beancount.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_makes_an_account() {
        assert_eq!(
            ["storage", "VAT (FR) 5.5", "日本", "a:b  c"].map(ascii_component),
            ["Storage", "VAT-FR-5-5", "Other", "A-b-c"]
        );
    }

    #[test]
    fn names_in_any_script_keep_their_own_accounts() {
        assert_eq!(
            ["VAT (FR) 5.5", "検索", "保存", "поиск\u{a0}файлов", "übertragung", "खोज", "::"].map(component),
            ["VAT-FR-5-5", "X-検索", "X-保存", "Поиск-файлов", "Übertragung", "X-खोज", "Other"]
        );
    }
}
