//! The free text of a statement entry: lines that a bank has broken, and ids that it states only there.

use reckoner_ledger::ledger::PaymentId;

use super::pain;

/// The line lengths of the formats that banks convert from. A shorter line was ended by its writer.
const LINE_LENGTHS: [usize; 3] = [27, 35, 65];

/// The lines of a text that are looked at, and the characters of each.
const LINES_MAX: usize = 40;
const CHARACTERS_MAX: usize = 500;

/// The readings of a text in which its lines were cut inside a word: one in which full lines run on, and one for each
/// line length at whose multiples the text has a space.
pub fn unbroken<'t>(pieces: impl Iterator<Item = &'t str>) -> Vec<String> {
    let lines: Vec<Vec<char>> =
        pieces.flat_map(str::lines).take(LINES_MAX).map(|line| line.chars().take(CHARACTERS_MAX).collect()).collect();
    let is_full = |line: &Vec<char>| line.len() >= LINE_LENGTHS[0];
    if let [line] = &lines[..] {
        let is_break = |length: usize, at: usize| (at + 1).is_multiple_of(length + 1) && line[at] == ' ';
        let without_breaks = |length| (0..line.len()).filter(|at| !is_break(length, *at)).map(|at| line[at]).collect();
        return LINE_LENGTHS.into_iter().filter(|length| line.get(*length) == Some(&' ')).map(without_breaks).collect();
    }
    let run_on = || lines.iter().flat_map(|line| line.iter().copied().chain((!is_full(line)).then_some(' '))).collect();
    lines.iter().any(is_full).then(run_on).into_iter().collect()
}

/// The one payment id that follows the code word `EREF`, and the words that have the form of a batch id.
pub fn ids_in<'t>(texts: impl Iterator<Item = &'t str>) -> (Option<String>, Vec<String>) {
    let (mut payments, mut batches) = (Vec::new(), Vec::new());
    for text in texts {
        let words: Vec<&str> = text
            .split(|own: char| !own.is_ascii_alphanumeric() && own != '-')
            .filter(|word| !word.is_empty())
            .collect();
        payments
            .extend(words.windows(2).filter(|two| two[0] == "EREF").filter_map(|two| two[1].parse::<PaymentId>().ok()));
        batches.extend(words.into_iter().filter(|word| pain::batch_of(word).is_some()).take(3).map(str::to_owned));
    }
    payments.dedup();
    batches.dedup();
    (payments.pop().filter(|_| payments.is_empty()).map(|id| id.to_string()), batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_full_lines_run_on() {
        let whole = "Payment of September, bill acme-0001, with thanks";
        for (pieces, expected) in [
            (vec![&whole[..35], &whole[35..]], Some(whole)),
            (vec![&whole[..27], &whole[27..]], Some(whole)),
            (vec!["Payment of September, bill acme-000\n1, with thanks"], Some(whole)),
            (vec!["Payment of September, bill acme-000 1, with thanks"], Some(whole)),
            (vec!["acme-0001", "2 thanks"], None),
            (vec![whole], None),
        ] {
            let readings = unbroken(pieces.iter().copied());
            assert_eq!(
                readings.iter().map(|own| own.trim()).collect::<Vec<_>>(),
                Vec::from_iter(expected),
                "{pieces:?}"
            );
        }
    }
}
