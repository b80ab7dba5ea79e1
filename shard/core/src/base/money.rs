//! Exact amounts: money, quantities and rates as scaled integers, read from and printed as decimal strings. `Decimal`
//! only parses here; all arithmetic is checked and in integers (see [`super::wide`] for products and rounding).

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use ethnum::I256;
use rust_decimal::Decimal;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::id::Currency;
use super::wide::{Rounding, divide, multiply_divide, power_of_ten};

/// Decimals of [`Money`] and [`Quantity`].
pub const SCALE: u32 = 12;
/// Decimals of [`Rate`].
pub const RATE_SCALE: u32 = 18;

/// Why a string is not an exact number of the wanted kind.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadNumber {
    #[error("'{value}' is not a decimal number; write it like 0.5, without separators or units")]
    Form { value: String },
    #[error("{value} has {decimals} decimals, but at most {scale} are supported; round it")]
    TooFine { value: String, decimals: u32, scale: u32 },
    #[error("{value} is too large; use at most 28 digits, with at most 26 before the decimal point")]
    TooLarge { value: String },
}

/// Largest power of ten that a number may be written with, either way: far beyond the digits that are kept.
const EXPONENT_MAX: u32 = 99;

/// The same number without its power of ten, digit by digit: `3.5e-7` is `0.00000035`. What has none, and what is no
/// number, comes back as it is.
pub fn without_exponent(value: &str) -> Cow<'_, str> {
    let Some((mantissa, power)) = value.split_once(['e', 'E']) else { return Cow::Borrowed(value) };
    let power = power.strip_prefix('+').unwrap_or(power).parse::<i32>().ok();
    let power = power.filter(|power| power.unsigned_abs() <= EXPONENT_MAX);
    let (sign, digits) = mantissa.strip_prefix('-').map_or(("", mantissa), |digits| ("-", digits));
    let (whole, part) = digits.split_once('.').unwrap_or((digits, ""));
    let is_number = !whole.is_empty() && whole.bytes().chain(part.bytes()).all(|byte| byte.is_ascii_digit());
    let (Some(power), true) = (power, is_number && !digits.ends_with('.')) else { return Cow::Borrowed(value) };

    // The point moves; zeros fill what it leaves behind.
    let digits = format!("{whole}{part}");
    let point = whole.len() as i32 + power;
    let length = digits.len() as i32;
    Cow::Owned(if point <= 0 {
        format!("{sign}0.{}{digits}", "0".repeat(point.unsigned_abs() as usize))
    } else if point >= length {
        format!("{sign}{digits}{}", "0".repeat((point - length) as usize))
    } else {
        let (whole, part) = digits.split_at(point as usize);
        format!("{sign}{whole}.{part}")
    })
}

/// Reads a decimal string as an integer at `scale`, exactly: no rounding, at most 28 digits.
pub fn parse_scaled(value: &str, scale: u32) -> Result<i128, BadNumber> {
    // Most quantities are whole numbers, and 18 digits at 18 decimals cannot overflow.
    if (1..=18).contains(&value.len()) && scale <= 18 && value.bytes().all(|byte| byte.is_ascii_digit()) {
        let whole = value.bytes().fold(0, |whole, digit| whole * 10 + u64::from(digit - b'0'));
        return Ok(i128::from(whole) * power_of_ten(scale));
    }
    let form = || BadNumber::Form { value: value.chars().take(64).collect() };
    let plain = without_exponent(value);
    let digits = plain.strip_prefix('-').unwrap_or(&plain);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let is_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if whole.is_empty() || !is_digits(whole) || !is_digits(fraction) || digits.ends_with('.') {
        return Err(form());
    }
    // Zeros at the end carry no value: 2.000000000000000 is fine at any scale.
    let fraction = fraction.trim_end_matches('0');
    if fraction.len() > scale as usize {
        return Err(BadNumber::TooFine { value: value.to_owned(), decimals: fraction.len() as u32, scale });
    }
    let too_large = || BadNumber::TooLarge { value: value.chars().take(64).collect() };
    let kept = if fraction.is_empty() { whole.to_owned() } else { format!("{whole}.{fraction}") };
    let number = Decimal::from_str_exact(&kept).map_err(|_| too_large())?;
    let scaled = number.mantissa().checked_mul(power_of_ten(scale - number.scale())).ok_or_else(too_large)?;
    Ok(if value.starts_with('-') { -scaled } else { scaled })
}

/// What a number has beyond the 12 decimals that are kept, as far as any rounding needs to know: nothing (0), or less
/// than half a step (1), half (2) or more (3), with the number's sign.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Excess(i8);

impl Excess {
    /// Reads a decimal string of any length as an integer at [`SCALE`], cut towards zero, and what was cut.
    pub fn parse(value: &str) -> Result<(i128, Excess), BadNumber> {
        match parse_scaled(value, SCALE) {
            Err(BadNumber::TooFine { .. }) => (),
            exact => return exact.map(|value| (value, Excess(0))),
        }
        let plain = without_exponent(value);
        let (kept, rest) = plain.split_at(plain.find('.').unwrap_or(0) + 1 + SCALE as usize);
        let quarters = 2 + rest.trim_end_matches('0').cmp("5") as i8;
        Ok((parse_scaled(kept, SCALE)?, Excess(if value.starts_with('-') { -quarters } else { quarters })))
    }

    pub fn is_none(self) -> bool {
        self.0 == 0
    }

    /// The number that it is the excess of, rounded to 0 to 12 decimals and still at [`SCALE`].
    pub fn round(self, value: i128, decimals: u32, mode: Rounding) -> i128 {
        let step = I256::from(power_of_ten(SCALE.saturating_sub(decimals)));
        let steps = divide(I256::from(value) * 4 + I256::from(self.0), step * 4, mode);
        i128::try_from(steps * step).unwrap_or(value)
    }

    /// A text that every rounding takes as it takes the number that was read.
    pub fn print(self, value: i128) -> String {
        if self.is_none() {
            return print_scaled(value, SCALE);
        }
        let (sign, size, unit) = (if self.0 < 0 { "-" } else { "" }, value.unsigned_abs(), Money::ONE.0 as u128);
        format!("{sign}{}.{:012}{}", size / unit, size % unit, 4 * self.0.abs() - 3)
    }
}

/// Prints an integer at `scale` as the shortest exact decimal string: `-0.05`, `12`, `6720`.
pub fn print_scaled(value: i128, scale: u32) -> String {
    let (digits, scale) = (value.unsigned_abs().to_string(), scale as usize);
    let (whole, fraction) = digits.split_at(digits.len().saturating_sub(scale));
    let (significant, mut text) = (fraction.trim_end_matches('0'), String::with_capacity(digits.len().max(scale) + 3));
    text.push_str(if value < 0 { "-" } else { "" });
    text.push_str(if whole.is_empty() { "0" } else { whole });
    if !significant.is_empty() {
        text.push('.');
        text.extend(std::iter::repeat_n('0', scale - fraction.len()));
        text.push_str(significant);
    }
    text
}

macro_rules! scaled {
    ($(#[$doc:meta])* $name:ident, $scale:expr) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub i128);

        impl $name {
            pub const ZERO: $name = $name(0);
            /// One whole unit.
            pub const ONE: $name = $name(power_of_ten($scale));

            pub fn checked_add(self, other: Self) -> Option<Self> {
                self.0.checked_add(other.0).map(Self)
            }

            pub fn checked_sub(self, other: Self) -> Option<Self> {
                self.0.checked_sub(other.0).map(Self)
            }

            pub fn is_zero(self) -> bool {
                self.0 == 0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&print_scaled(self.0, $scale))
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }

        impl FromStr for $name {
            type Err = BadNumber;
            fn from_str(value: &str) -> Result<Self, BadNumber> {
                parse_scaled(value, $scale).map(Self)
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                if serializer.is_human_readable() { serializer.collect_str(self) } else { self.0.serialize(serializer) }
            }
        }

        /// In a document only from a string: a bare YAML or JSON number would pass through binary floating point.
        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                if !deserializer.is_human_readable() {
                    return i128::deserialize(deserializer).map(Self);
                }
                let value = String::deserialize(deserializer)?;
                value.parse().map_err(serde::de::Error::custom)
            }
        }
    };
}

scaled!(
    /// An amount of one currency, in steps of 10^-12 of its unit.
    Money,
    SCALE
);
scaled!(
    /// A quantity in the unit that is priced, in steps of 10^-12.
    Quantity,
    SCALE
);
scaled!(
    /// A price per unit, or a share (0.12 is 12 percent), in steps of 10^-18.
    Rate,
    RATE_SCALE
);

crate::base::schema::written_as!(Money, "amount", {"type": "string", "pattern": "^-?[0-9]+(\\.[0-9]+)?$"});

impl Money {
    /// `quantity * rate`, exact in 256 bits and rounded half up once to 12 decimals. `None` on overflow, which limits
    /// at push and apply keep out of every fold.
    #[inline]
    pub fn of(quantity: Quantity, rate: Rate) -> Option<Money> {
        // Whole units at a rate of up to 12 decimals need no rounding, and so no slow division of 128 bits.
        const UNIT: u64 = power_of_ten(SCALE) as u64;
        const STEP: u64 = power_of_ten(RATE_SCALE - SCALE) as u64;
        if let (Ok(quantity), Ok(rate)) = (u64::try_from(quantity.0), u64::try_from(rate.0))
            && quantity.is_multiple_of(UNIT)
            && rate.is_multiple_of(STEP)
        {
            return Some(Money(i128::from(quantity / UNIT) * i128::from(rate / STEP)));
        }
        multiply_divide(quantity.0, rate.0, power_of_ten(RATE_SCALE), Rounding::HalfUp).map(Money)
    }

    /// `self * share`, rounded half up once to 12 decimals.
    pub fn share(self, share: Rate) -> Option<Money> {
        multiply_divide(self.0, share.0, power_of_ten(RATE_SCALE), Rounding::HalfUp).map(Money)
    }

    /// The amount with at least the decimals of a currency: `26.60`. Digits beyond them are never hidden.
    pub fn digits(self, currency: Currency) -> String {
        let (mut text, decimals) = (print_scaled(self.0, SCALE), currency.minor_unit() as usize);
        let present = text.find('.').map(|point| text.len() - point - 1);
        text.extend((present.is_none() && decimals > 0).then_some('.'));
        text.extend(std::iter::repeat_n('0', decimals.saturating_sub(present.unwrap_or_default())));
        text
    }

    /// The same with the currency's code: `26.60 USD`.
    pub fn in_currency(self, currency: Currency) -> String {
        format!("{} {currency}", self.digits(currency))
    }

    /// Rounded to `decimals` (0 to 12, or below zero for tens and hundreds: -12 at the least).
    pub fn round(self, decimals: i32, mode: Rounding) -> Option<Money> {
        let step = power_of_ten(SCALE.checked_add_signed(-decimals)?);
        super::wide::product(multiply_divide(self.0, 1, step, mode)?, step).map(Money)
    }
}

impl Rate {
    /// A share of one as percent, as documents write it: 0.125 is `12.5`.
    pub fn percent(self) -> String {
        print_scaled(self.0, RATE_SCALE - 2)
    }
}

impl std::ops::Neg for Money {
    type Output = Money;
    fn neg(self) -> Money {
        Money(-self.0)
    }
}

/// Sums amounts; `None` on overflow.
pub fn checked_sum(amounts: impl IntoIterator<Item = Money>) -> Option<Money> {
    amounts.into_iter().try_fold(Money::ZERO, Money::checked_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn money_has_the_decimals_of_its_currency() {
        fn check(amount: &str, currency: &str, expected: &str) {
            assert_eq!(amount.parse::<Money>().unwrap().digits(Currency::new(currency).unwrap()), expected);
        }
        check("26.6", "USD", "26.60");
        check("-3", "EUR", "-3.00");
        check("0.492857142857", "USD", "0.492857142857");
        check("100", "JPY", "100");
        check("1.5", "KWD", "1.500");
    }

    #[test]
    fn numbers_are_read_exactly_or_refused() {
        fn check(value: &str, expected: Result<&str, ()>) {
            let read = value.parse::<Money>().map(|money| money.to_string());
            assert_eq!(read.as_deref().map_err(|_| ()), expected, "{value}");
        }
        check("12.50", Ok("12.5"));
        check("-0.000000000001", Ok("-0.000000000001"));
        check("2.000000000000000", Ok("2"));
        check("0.1234567890123", Err(()));
        check("-0", Ok("0"));
        check("3.5e-7", Ok("0.00000035"));
        check("-12.50E+3", Ok("-12500"));
        check("1.234e2", Ok("123.4"));
        check("1e-13", Err(()));
        for bad in [
            "",
            "-",
            ".",
            "1.",
            ".5",
            "1e",
            "e3",
            "1.e3",
            "1e3.5",
            "1e99",
            "1e999",
            "1_000",
            "+1",
            "1,5",
            "NaN",
            " 1",
            "0x1",
            "99999999999999999999999999999999",
        ] {
            check(bad, Err(()));
        }
    }

    #[test]
    fn products_round_once_half_up() {
        fn check(quantity: &str, rate: &str, expected: &str) {
            let amount = Money::of(quantity.parse().unwrap(), rate.parse().unwrap()).unwrap();
            assert_eq!(amount.to_string(), expected);
        }
        check("10240", "0.17", "1740.8");
        check("0.000000000001", "0.5", "0.000000000001");
        check("0.000000000001", "0.4", "0");
        check("-0.000000000001", "0.5", "-0.000000000001");
    }

    #[test]
    fn amounts_round_to_the_minor_unit() {
        fn check(amount: &str, decimals: i32, expected: &str) {
            let money: Money = amount.parse().unwrap();
            assert_eq!(money.round(decimals, Rounding::HalfUp).unwrap().to_string(), expected);
        }
        check("2671.78957", 2, "2671.79");
        check("0.005", 2, "0.01");
        check("-0.005", 2, "-0.01");
        check("149", -2, "100");
        check("150", -2, "200");
        check("12.345", 12, "12.345");
    }
}
