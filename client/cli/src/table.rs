//! Lays tables out for a terminal. Texts are wrapped, and a number always stays in one piece.

use comfy_table::{CellAlignment, ColumnConstraint, ContentArrangement, Table, Width, presets};

/// A space on each side of a cell.
const PADDING: usize = 2;

/// A longer word without digits may be cut.
const WORD_MAX: usize = 10;

/// Rows under a header; the columns in `right` hold numbers and align right. Without a width nothing has to fit.
pub fn layout(header: &[&str], right: &[usize], rows: &[Vec<String>], width: Option<usize>) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(header.iter().map(|name| name.to_uppercase())).add_rows(rows);
    if let Some(width) = width {
        table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width.try_into().unwrap_or(u16::MAX));
    }
    for (index, column) in table.column_iter_mut().enumerate() {
        let cells = rows.iter().filter_map(|row| Some(row.get(index)?.as_str())).chain(header.get(index).copied());
        let least = cells.flat_map(str::split_whitespace).map(unbroken_length).max().unwrap_or(0) + PADDING;
        column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(least.try_into().unwrap_or(u16::MAX))));
        if right.contains(&index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.trim_fmt()
}

fn unbroken_length(word: &str) -> usize {
    let length = word.chars().count();
    if word.contains(|letter: char| letter.is_ascii_digit()) { length } else { length.min(WORD_MAX) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_stays_in_one_piece_at_every_width() {
        let rows = [
            ["1", "acme-data", "21.428571428571", "0.492857142857", "storage, tier 1 above 0 up to 10240"],
            ["12", "123456789012", "-5", "1740.80", "an-agreement-without-any-space-in-it"],
        ];
        let rows = rows.map(|row| row.map(str::to_owned).to_vec());
        let layout = |width| layout(&["line", "account", "quantity", "amount", "by"], &[0, 2, 3], &rows, width);
        for width in 24..200 {
            let text = layout(Some(width));
            for number in ["21.428571428571", "0.492857142857", "123456789012", "1740.80", "10240"] {
                assert!(text.contains(number), "{number} at {width}:\n{text}");
            }
            // The unbroken words take 4 + 12 + 15 + 14 + 10 columns, and their padding 10.
            assert!(text.lines().all(|line| line.len() <= width.max(65)), "at {width}:\n{text}");
        }
        assert_eq!(layout(None).lines().count(), 3);
    }
}
