//! Tables that fit a terminal: texts give way, word by word, and a number always stands in one piece. What does not fit
//! side by side is written one after the other.

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};

/// Space beside the content of a column, and where room is short.
const PADDINGS: [usize; 2] = [2, 1];
/// A longer word without digits may be cut.
const WORD_MAX: usize = 10;

/// Rows under a header; the columns in `right` hold numbers and align right. Without a width nothing has to fit.
pub fn layout(header: &[&str], right: &[usize], rows: &[Vec<String>], width: Option<usize>) -> String {
    let header: Vec<String> = header.iter().map(|name| name.to_uppercase()).collect();
    let cells = |column: usize| rows.iter().filter_map(move |row| row.get(column)).chain(header.get(column));
    let natural: Vec<usize> =
        (0..header.len()).map(|column| cells(column).map(|cell| length(cell)).max().unwrap_or(0)).collect();
    let Some(width) = width.filter(|width| taken(&natural, PADDINGS[0]) > *width) else {
        return draw(&header, right, rows, PADDINGS[0]);
    };

    // No column gets narrower than its numbers and words.
    let least = |column: usize| {
        let is_number = right.contains(&column);
        let longest = |cell: &String| pieces(cell).map(|piece| unbroken(piece, is_number)).max().unwrap_or(0);
        cells(column).map(longest).max().unwrap_or(0)
    };
    let mut widths: Vec<usize> = (0..header.len()).map(least).collect();
    let Some(padding) = PADDINGS.into_iter().find(|padding| taken(&widths, *padding) <= width) else {
        return rows.iter().map(|row| sentence(&header, row, width)).collect::<Vec<_>>().join("\n");
    };

    // What is left goes to whoever lacks most.
    for _ in taken(&widths, padding)..width {
        let Some(column) = (0..widths.len()).max_by_key(|column| natural[*column] - widths[*column]) else { break };
        widths[column] = natural[column].min(widths[column] + 1);
    }
    let fold =
        |row: &[String]| -> Vec<String> { row.iter().zip(&widths).map(|(cell, width)| wrap(cell, *width)).collect() };
    let rows: Vec<Vec<String>> = rows.iter().map(|row| fold(row)).collect();
    draw(&fold(&header), right, &rows, padding)
}

fn draw(header: &[String], right: &[usize], rows: &[Vec<String>], padding: usize) -> String {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
    table.set_header(header).add_rows(rows);
    for (index, column) in table.column_iter_mut().enumerate() {
        column.set_padding((1, padding as u16 - 1));
        if right.contains(&index) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    let lines: Vec<String> = table.lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}

fn length(text: &str) -> usize {
    text.chars().count()
}

/// What columns of these widths take together.
fn taken(widths: &[usize], padding: usize) -> usize {
    widths.iter().map(|width| width + padding).sum()
}

/// Where a text may be broken: behind its words, and behind the hyphens of those without digits.
fn pieces(text: &str) -> impl Iterator<Item = &str> {
    text.split_inclusive(' ').flat_map(|word| {
        let breaks: &[char] = if word.contains(|letter: char| letter.is_ascii_digit()) { &[] } else { &['-'] };
        word.split_inclusive(breaks)
    })
}

/// How much of a piece has to stand together.
fn unbroken(piece: &str, is_number: bool) -> usize {
    let (length, has_digits) = (length(piece.trim_end()), piece.contains(|letter: char| letter.is_ascii_digit()));
    if is_number || has_digits { length } else { length.min(WORD_MAX) }
}

/// A text in lines of a width: its pieces stay whole where they fit.
pub fn wrap(text: &str, width: usize) -> String {
    let (mut lines, mut line) = (Vec::new(), String::new());
    for piece in pieces(text) {
        if !line.is_empty() && length(&line) + length(piece.trim_end()) > width {
            lines.push(std::mem::take(&mut line));
        }
        line.push_str(piece);
        while length(line.trim_end()) > width {
            let at = line.char_indices().nth(width.max(1)).map_or(line.len(), |(at, _)| at);
            let rest = line.split_off(at);
            lines.push(std::mem::replace(&mut line, rest));
        }
    }
    lines.push(line);
    lines.iter().map(|line| line.trim_end()).collect::<Vec<_>>().join("\n")
}

/// `LINE 3, ACCOUNT acme, ...`: a row by itself, broken between its cells only.
fn sentence(header: &[String], row: &[String], width: usize) -> String {
    let (mut text, mut used) = (String::new(), 0);
    let cells = header.iter().zip(row).filter(|(_, cell)| !cell.is_empty());
    for (name, cell) in cells {
        let own = if name.is_empty() { cell.clone() } else { format!("{name} {cell}") };
        if used > 0 && used + 2 + length(&own) >= width {
            text.push_str(",\n    ");
            used = 4;
        } else if used > 0 {
            text.push_str(", ");
            used += 2;
        }
        used += length(&own);
        text.push_str(&own);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: [&str; 5] = ["line", "account", "quantity", "amount", "by"];
    const NUMBERS: [usize; 3] = [0, 2, 3];

    fn rows() -> Vec<Vec<String>> {
        let row = |cells: [&str; 5]| cells.map(str::to_owned).to_vec();
        vec![
            row(["1", "acme-data", "21.428571428571", "0.492857142857", "storage, tier 1 above 0 up to 10240"]),
            row(["12", "123456789012", "-5", "1740.80", "an-agreement-without-any-space-in-it"]),
        ]
    }

    #[test]
    fn a_number_stands_in_one_piece_at_every_width() {
        let numbers = ["21.428571428571", "0.492857142857", "123456789012", "1740.80", "10240"];
        for width in 24..200 {
            let text = layout(&HEADER, &NUMBERS, &rows(), Some(width));
            for number in numbers {
                assert!(text.contains(number), "{number} at {width}:\n{text}");
            }
            let longest = text.lines().map(length).max().unwrap();
            assert!(longest <= width.max(43), "{longest} at {width}:\n{text}");
        }
    }

    #[test]
    fn texts_give_way_first_and_then_the_table() {
        let expected = " LINE  ACCOUNT              QUANTITY          AMOUNT  BY
    1  acme-data     21.428571428571  0.492857142857  storage, tier 1
                                                      above 0 up to
                                                      10240
   12  123456789012               -5         1740.80  an-agreement-
                                                      without-any-
                                                      space-in-it";
        assert_eq!(layout(&HEADER, &NUMBERS, &rows(), Some(70)), expected);
        let expected = "\
LINE 1, ACCOUNT acme-data,
    QUANTITY 21.428571428571,
    AMOUNT 0.492857142857,
    BY storage, tier 1 above 0 up to 10240
LINE 12, ACCOUNT 123456789012,
    QUANTITY -5, AMOUNT 1740.80,
    BY an-agreement-without-any-space-in-it";
        assert_eq!(layout(&HEADER, &NUMBERS, &rows(), Some(34)), expected);
        assert_eq!(layout(&HEADER, &NUMBERS, &rows(), None).lines().count(), 3);
    }
}
