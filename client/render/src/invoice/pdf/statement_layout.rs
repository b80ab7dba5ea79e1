//! Arranges a statement of account on pages: the parties, and for each currency a table with its closing balance.

use reckoner_core::parties::party::{BillToDocument, IssuerDocument};
use reckoner_sdk::proto::{AccountStatement, StatementLine};

use super::canvas::{Canvas, Cell, Column, LEFT, PADDING, RIGHT, Style, height};
use super::layout::{BODY, GAP, LABEL, LIGHT_RULE, PARTY_WIDTH, QUIET, STRONG, TITLE, TITLE_WIDTH, TOTAL};
use super::logo::Logo;
use crate::invoice::labels::{grouped, place_lines};

const HEADING: &str = "Statement of account";
const FACT_LABEL_WIDTH: f32 = 56.0;
const DATE_WIDTH: f32 = 52.0;
const DESCRIPTION_WIDTH: f32 = 84.0;

/// The narrowest and the widest that the amount and balance columns get. The reference takes the rest.
const NUMBER_WIDTHS: (f32, f32) = (60.0, 92.0);

pub fn pages(statement: &AccountStatement, issuer: &IssuerDocument, recipient: &BillToDocument) -> Canvas {
    let mut canvas = Canvas::new(issuer.logo.as_deref().and_then(Logo::render));
    heading(&mut canvas, statement, recipient);
    parties(&mut canvas, issuer, recipient, &statement.payer);
    for lines in statement.rows.chunk_by(|one, next| one.currency == next.currency) {
        canvas.y -= 1.5 * GAP;
        table(&mut canvas, lines);
    }
    if statement.rows.is_empty() {
        let note = [(BODY, "There are no transactions and no balance in this period.")];
        let row = [canvas.cell(Column::Left(LEFT, RIGHT), &note)];
        canvas.y -= 1.5 * GAP;
        canvas.row(&row);
    }
    footers(&mut canvas, &caption(statement));
    canvas
}

/// Identifies the statement in the footer and in the file's metadata.
pub fn caption(statement: &AccountStatement) -> String {
    format!("{HEADING} · {} · {}", statement.payer, period(statement))
}

fn period(statement: &AccountStatement) -> String {
    format!("{} – {}", statement.from, statement.to)
}

fn heading(canvas: &mut Canvas, statement: &AccountStatement, recipient: &BillToDocument) {
    let (edge, right) = (LEFT + FACT_LABEL_WIDTH, LEFT + TITLE_WIDTH);
    let title = canvas.cell(Column::Left(LEFT, right), &[(TITLE, HEADING)]);
    canvas.y -= GAP / 2.0;
    canvas.row(&[title]);
    canvas.y -= GAP;

    let reference = recipient.reference.clone().map(|reference| ("Reference", reference));
    let facts = [("Account", statement.payer.clone()), ("Period", period(statement))];
    for (label, value) in facts.into_iter().chain(reference) {
        let label = canvas.cell(Column::Left(LEFT, edge), &[(Style { grey: QUIET.grey, ..BODY }, label)]);
        let value = canvas.cell(Column::Left(edge, right), &[(BODY, value)]);
        canvas.row(&[label, value]);
    }
    canvas.y -= 1.5 * GAP;
}

fn parties(canvas: &mut Canvas, from: &IssuerDocument, to: &BillToDocument, payer: &str) {
    let mut sender =
        address(&from.address, [&from.city, &from.postal_code, &from.state, &from.country], from.tax_id.as_deref());
    sender.extend(from.register.clone());
    let recipient = address(&to.address, [&to.city, &to.postal_code, &to.state, &to.country], to.tax_id.as_deref());
    let blocks = [
        (LEFT, "From", from.name.as_str(), sender),
        (RIGHT - PARTY_WIDTH, "To", to.name.as_deref().unwrap_or(payer), recipient),
    ];
    let row = blocks.map(|(left, role, name, lines)| {
        let mut paragraphs = vec![(LABEL, role), (STRONG, name)];
        paragraphs.extend(lines.iter().map(|line| (BODY, line.as_str())));
        canvas.cell(Column::Left(left, left + PARTY_WIDTH), &paragraphs)
    });
    canvas.row(&row);
}

fn address(street: &[String], place: [&Option<String>; 4], tax_id: Option<&str>) -> Vec<String> {
    let place = place_lines(place.map(|part| part.as_deref().unwrap_or_default()));
    street.iter().cloned().chain(place).chain(tax_id.map(|id| format!("Tax id {id}"))).collect()
}

/// The lines of one currency. The closing balance stays on one page with the line above it.
fn table(canvas: &mut Canvas, lines: &[StatementLine]) {
    let (columns, currency) = (columns(canvas, lines), &lines[0].currency);
    let cells = |canvas: &mut Canvas, style: Style, texts: [&str; 6]| -> Vec<Cell> {
        columns.iter().zip(texts).map(|(column, text)| canvas.cell(*column, &[(style, text)])).collect()
    };
    let (amount, balance) = (format!("Amount, {currency}"), format!("Balance, {currency}"));
    let head = cells(canvas, LABEL, ["Date", "Description", "Reference", "Due", &amount, &balance]);
    let (closing, lines): (Vec<_>, Vec<_>) = lines.iter().partition(|line| line.kind == "closing_balance");
    let closing = closing.first().map(|line| closing_row(canvas, line));

    let padded = |row: &[Cell]| height(row) + 2.0 * PADDING;
    for (index, line) in lines.iter().enumerate() {
        let (description, amount, balance) = (description(&line.kind), grouped(&line.amount), grouped(&line.balance));
        let row = cells(canvas, BODY, [&line.date, &description, &line.reference, &line.due, &amount, &balance]);
        let above = if index == 0 { padded(&head) } else { 0.0 };
        let below = closing.as_deref().filter(|_| index + 1 == lines.len()).map_or(0.0, padded);
        if canvas.reserve(above + padded(&row) + below) || index == 0 {
            canvas.table_row(&head);
            canvas.rule(LEFT, BODY.grey);
        }
        canvas.table_row(&row);
        canvas.rule(LEFT, LIGHT_RULE);
    }
    if let Some(row) = closing {
        canvas.rule(LEFT, BODY.grey);
        canvas.table_row(&row);
    }
}

/// The date, description, reference, due date, amount and balance.
fn columns(canvas: &mut Canvas, lines: &[StatementLine]) -> [Column; 6] {
    let numbers = lines.iter().flat_map(|line| [&line.amount, &line.balance]);
    let longest = numbers.max_by_key(|number| number.len()).map(|number| grouped(number)).unwrap_or_default();
    let (width, gap) = ((canvas.measure(BODY, &longest) + PADDING).clamp(NUMBER_WIDTHS.0, NUMBER_WIDTHS.1), GAP / 2.0);

    let (description, amount) = (LEFT + DATE_WIDTH + gap, RIGHT - 2.0 * width - gap);
    let (reference, due) = (description + DESCRIPTION_WIDTH + gap, amount - gap - DATE_WIDTH);
    [
        Column::Left(LEFT, description - gap),
        Column::Left(description, reference - gap),
        Column::Left(reference, due - gap),
        Column::Left(due, amount - gap),
        Column::Right(amount, amount + width),
        Column::Right(RIGHT - width, RIGHT),
    ]
}

fn closing_row(canvas: &mut Canvas, line: &StatementLine) -> Vec<Cell> {
    let label = match (line.balance.starts_with('-'), line.balance.contains(|digit| matches!(digit, '1'..='9'))) {
        (_, false) => "Closing balance",
        (true, _) => "Closing balance, in your favour",
        (false, _) => "Closing balance, amount due",
    };
    let amount = format!("{} {}", line.currency, grouped(&line.balance));
    let (left, edge) = (LEFT + DATE_WIDTH, RIGHT - canvas.measure(TOTAL, &amount) - GAP);
    vec![
        canvas.cell(Column::Left(LEFT, left), &[(BODY, &line.date)]),
        canvas.cell(Column::Left(left + GAP / 2.0, edge), &[(TOTAL, label)]),
        canvas.cell(Column::Right(edge, RIGHT), &[(TOTAL, amount)]),
    ]
}

/// `credit_note` becomes `Credit note`.
fn description(kind: &str) -> String {
    let mut words = kind.replace('_', " ");
    if let Some(initial) = words.get_mut(..1) {
        initial.make_ascii_uppercase();
    }
    words
}

fn footers(canvas: &mut Canvas, caption: &str) {
    let (count, edge) = (canvas.pages.len(), RIGHT - 5.0 * GAP);
    for page in 0..count {
        let name = canvas.cell(Column::Left(LEFT, edge), &[(QUIET, caption)]);
        let number = canvas.cell(Column::Right(edge, RIGHT), &[(QUIET, format!("{} / {count}", page + 1))]);
        canvas.footer(page, &[name, number]);
    }
}
