//! Amounts, days and texts as bank files write them.

/// One unit of a currency, in steps.
pub(super) const UNIT: i128 = 1_000_000_000_000;

/// The largest amount that is read. Millions of them add up without overflow.
const AMOUNT_MAX: i128 = 1_000_000_000_000_000 * UNIT;

/// ISO 20022 allows no more decimals in an amount.
const DECIMALS_MAX: usize = 5;

/// Reads an amount without a minus sign, such as `120.00` or `.5`.
pub(super) fn read_amount(text: &str) -> Result<i128, String> {
    let refusal = |why: &str| format!("the amount `{}` {why}", cut(text, 40));
    let unsigned = text.strip_prefix('+').unwrap_or(text);
    let (whole, decimals) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let digits = || whole.bytes().chain(decimals.bytes());
    if digits().next().is_none() || !digits().all(|digit| digit.is_ascii_digit()) {
        return Err(refusal("is not a number such as 120.00"));
    }

    // Zeros at the end are no decimals, as in XML Schema.
    let decimals = decimals.trim_end_matches('0');
    if decimals.len() > DECIMALS_MAX {
        return Err(refusal(&format!("has more than {DECIMALS_MAX} decimal places")));
    }
    let steps = format!("{whole}{decimals:0<12}").parse::<i128>().ok();
    steps.filter(|steps| *steps <= AMOUNT_MAX).ok_or_else(|| refusal("is above 10^15"))
}

/// Writes an amount exactly, with at least two decimals.
pub(super) fn amount_text(amount: i128) -> String {
    let (steps, unit) = (amount.unsigned_abs(), UNIT.unsigned_abs());
    let decimals = format!("{:012}", steps % unit);
    format!("{}{}.{:0<2}", if amount < 0 { "-" } else { "" }, steps / unit, decimals.trim_end_matches('0'))
}

/// Reads the day of `2026-10-19`, whatever time or offset follows it: the bank's own day counts.
pub(super) fn read_day(text: &str) -> Result<jiff::civil::Date, String> {
    cut(text, 10).parse().map_err(|_| format!("`{}` is not a date such as 2026-10-19", cut(text, 40)))
}

/// The longest beginning of `text` that has at most `bytes` bytes.
pub(super) fn cut(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_exact_and_bounded() {
        let limit = "1000000000000000.00";
        for (text, written) in [("120", "120.00"), (".5", "0.50"), ("+0.0000100", "0.00001"), (limit, limit)] {
            assert_eq!(read_amount(text).map(amount_text).as_deref(), Ok(written));
        }
        for text in ["", ".", "-1", "1,00", "1e3", "1.2.3", "0.000001", "1000000000000000.01", &"9".repeat(99)] {
            assert!(read_amount(text).is_err(), "{text}");
        }
    }
}
