//! The remittance text of a SEPA order, such as `RE-0017 Ref: acme-0003`. The invoice numbers are for the account
//! holder. The ledger items are for the reconciliation after a restore, when a reissued bill has another number.

use reckoner_ledger::bank::sepa::TEXT_MAX;

/// Separates the invoice numbers from the ledger items.
const SEPARATOR: &str = " Ref: ";

/// Writes `prefix`, as many invoice numbers as fit, and all cited items. Empty numbers are left out.
pub fn write(prefix: &str, invoice_numbers: &[String], cited: &[String]) -> String {
    let (items, mut numbers) = (cited.join(" "), Vec::new());
    let mut length = prefix.len() + SEPARATOR.len() + items.len() - 1;
    for number in invoice_numbers.iter().filter(|number| !number.is_empty()) {
        length += number.len() + 1;
        numbers.extend((length <= TEXT_MAX).then_some(number.as_str()));
    }
    let separator = if numbers.is_empty() { "" } else { SEPARATOR };
    format!("{prefix}{}{separator}{items}", numbers.join(" "))
}

/// The ledger items that the text of a debit cites.
pub fn cited_items(text: &str) -> impl Iterator<Item = &str> {
    text.split_once(SEPARATOR).map_or(text, |(_, items)| items).split(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invoice_numbers_never_displace_an_item() {
        for count in 1..=14_usize {
            let cited = Vec::from_iter((1..=count).map(|position| format!("acme-{position:04}")));
            let numbers = Vec::from_iter((1..=count).map(|position| format!("RE-{position:04}")));
            let text = write("", &numbers, &cited);
            assert_eq!(Vec::from_iter(cited_items(&text)), cited);

            // An item takes 10 characters and a number 8, each with its space. The separator takes 4 more.
            assert_eq!(text.matches("RE-").count(), count.min(136_usize.saturating_sub(10 * count) / 8), "{text}");
            assert!(text.len() <= TEXT_MAX);
        }
    }

    #[test]
    fn items_without_invoice_numbers_stand_alone() {
        let cited = ["old-7", "acme-0001"].map(String::from);
        assert_eq!(write("", &[], &cited), "old-7 acme-0001");
        assert_eq!(write("payout ", &["", "RE-1"].map(String::from), &cited), "payout RE-1 Ref: old-7 acme-0001");
    }
}
