//! Prints a payer's statement of account.

use reckoner_core::parties::party::{BillToDocument, IssuerDocument};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::AccountStatement;

use super::pdf::{file, statement_layout};

/// The statement as a PDF/A-3 file, with a table for each currency.
///
/// # Errors
/// A font cannot be embedded.
pub fn pdf(
    statement: &AccountStatement,
    issuer: &IssuerDocument,
    recipient: &BillToDocument,
) -> Result<Vec<u8>, Error> {
    let canvas = statement_layout::pages(statement, issuer, recipient);
    file::write_titled(canvas, &statement_layout::caption(statement), &issuer.name)
}

#[cfg(test)]
#[path = "../../../../tests/support/skip.rs"]
mod skip;

#[cfg(test)]
mod tests {
    use reckoner_sdk::proto::StatementLine;
    use serde_json::json;

    use super::*;

    fn line(currency: &str, kind: &str, [reference, due, amount, balance]: [&str; 4]) -> StatementLine {
        let mut line = StatementLine::default();
        (line.currency, line.date, line.kind) = (currency.into(), "2026-10-05".into(), kind.into());
        (line.reference, line.due) = (reference.into(), due.into());
        (line.amount, line.balance) = (amount.into(), balance.into());
        line
    }

    /// The text of each page as poppler reads it, with single spaces. `None` without poppler.
    fn printed(rows: Vec<StatementLine>) -> Option<Vec<String>> {
        let mut statement = AccountStatement::default();
        (statement.customer, statement.payer, statement.rows) = ("acme".into(), "acme-us".into(), rows);
        (statement.from, statement.to) = ("2026-10-01".into(), "2026-12-31".into());
        let issuer = json!({ "name": "Example GmbH", "postal_code": "20457", "city": "Hamburg", "country": "DE" });
        let recipient = json!({
            "name": "Zoë (US) <Inc>", "city": "Austin", "state": "TX", "postal_code": "78701", "country": "US",
        });
        let (issuer, recipient) = (serde_json::from_value(issuer).unwrap(), serde_json::from_value(recipient).unwrap());

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, pdf(&statement, &issuer, &recipient).unwrap()).unwrap();
        let output = skip::program("pdftotext")?.arg("-layout").arg(file.path()).arg("-").output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        Some(text.split_terminator('\u{c}').map(|page| Vec::from_iter(page.split_whitespace()).join(" ")).collect())
    }

    #[test]
    fn a_long_statement_has_every_line_and_a_closing_balance_for_each_currency() {
        // 1,000 + 100 × 12 = 2,200.
        let mut rows = vec![line("EUR", "opening_balance", ["", "", "", "1000.00"])];
        for count in 1..=100 {
            let (number, balance) = (format!("RE-{count:04}"), format!("{}.00", 1_000 + 12 * count));
            rows.push(line("EUR", "invoice", [&number, "2026-11-04", "12.00", &balance]));
        }
        rows.extend([
            line("EUR", "closing_balance", ["", "", "", "2200.00"]),
            line("JPY", "opening_balance", ["", "", "", "0"]),
            line("JPY", "payment", ["", "", "-500", "-500"]),
            line("JPY", "closing_balance", ["", "", "", "-500"]),
        ]);

        let Some(pages) = printed(rows) else { return };
        assert!(pages.len() > 2);
        for part in ["2026-10-01 – 2026-12-31", "Example GmbH", "20457 Hamburg", "Zoë (US) <Inc>", "Austin, TX 78701"]
        {
            assert!(pages[0].contains(part), "{part}: {}", pages[0]);
        }
        for (index, page) in pages.iter().enumerate() {
            assert!(page.contains("Date Description Reference Due Amount"), "{page}");
            assert!(page.replace(" / ", "/").ends_with(&format!(" {}/{}", index + 1, pages.len())), "{page}");
        }
        let text = pages.join(" ");
        assert_eq!(text.matches("Invoice RE-").count(), 100);
        for part in [
            "2026-10-05 Invoice RE-0100 2026-11-04 12.00 2 200.00",
            "Closing balance, amount due EUR 2 200.00",
            "Payment -500 -500",
            "Closing balance, in your favour JPY -500",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn a_statement_without_lines_says_so() {
        let Some(pages) = printed(Vec::new()) else { return };
        let [page] = &pages[..] else { panic!("it has one page") };
        assert!(page.contains("There are no transactions and no balance in this period."), "{page}");
    }
}
