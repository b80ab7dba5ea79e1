//! Amounts as Stripe writes them: integers in a unit that is not always the currency's minor unit.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::wide::{Rounding, power_of_ten};
use reckoner_ledger::cash::rounding::card_amount;

/// Stripe lists UGX here too, but its table of special cases says that UGX and ISK take two decimals.
const ZERO_DECIMALS: [&str; 15] =
    ["BIF", "CLP", "DJF", "GNF", "JPY", "KMF", "KRW", "MGA", "PYG", "RWF", "VND", "VUV", "XAF", "XOF", "XPF"];

/// The value of Stripe's unit, in steps of [`Money`].
fn unit_of(currency: Currency) -> i128 {
    let decimals = if ZERO_DECIMALS.contains(&currency.as_str()) { 0 } else { currency.minor_unit().max(2) };
    power_of_ten(SCALE - decimals)
}

/// Rounds down as the ledger does. `None` if nothing is left to charge.
pub fn to_stripe(amount: &str, currency: &str) -> Option<i128> {
    let currency = currency.parse().ok()?;
    Some(card_amount(amount.parse().ok()?, currency).0 / unit_of(currency)).filter(|units| *units > 0)
}

/// A decimal with the currency's decimal places. `currency` may be in lower case.
pub fn from_stripe(units: i64, currency: &str) -> Option<String> {
    let currency: Currency = currency.to_ascii_uppercase().parse().ok()?;
    let amount = Money(i128::from(units) * unit_of(currency)).round(currency.minor_unit() as i32, Rounding::HalfUp)?;
    Some(amount.digits(currency))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_currency_has_the_unit_that_stripe_documents() {
        for (amount, currency, units) in [
            ("10.99", "USD", 1_099),
            ("500", "JPY", 500),
            ("5", "ISK", 500),
            ("5", "UGX", 500),
            ("10.45", "HUF", 1_045),
            ("800.45", "TWD", 80_045),
            ("5.120", "KWD", 5_120),
            ("7.00", "MGA", 7),
        ] {
            assert_eq!(to_stripe(amount, currency), Some(units.into()), "{currency}");
            assert_eq!(from_stripe(units, &currency.to_lowercase()).as_deref(), Some(amount));
        }
    }

    #[test]
    fn an_amount_that_stripe_cannot_move_is_rounded_down() {
        for currency in ["BHD", "JOD", "KWD", "OMR", "TND"] {
            let units = ["5.124", "5.129", "0.009"].map(|amount| to_stripe(amount, currency));
            assert_eq!(units, [Some(5_120), Some(5_120), None], "{currency}");
        }
        assert_eq!([to_stripe("7.80", "MGA"), to_stripe("0.80", "MGA")], [Some(7), None]);
    }
}
