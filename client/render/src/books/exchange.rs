//! Converts the postings of a journal to one currency.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_ledger::day::Day;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::JournalRate;

use crate::invoice::issued::Invoice;

/// An older rate is more likely a forgotten month than a choice.
const RATE_DAYS_MAX: i32 = 35;

/// The journal's currency, with the value of each other currency from a day on.
pub(super) struct Conversion {
    pub currency: Currency,
    rates: BTreeMap<(Currency, Day), Rate>,
}

/// The facts that select the exchange rate of an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RateSource {
    day: Day,
    /// A bill that was priced in the journal's currency is converted back at its own rate, like its tax.
    of_bill: Option<(Currency, Currency, Rate)>,
}

impl RateSource {
    pub fn of_day(day: Day) -> RateSource {
        RateSource { day, of_bill: None }
    }

    /// A credit note has the rate of the bill that it reverses.
    pub fn of_bill(invoice: &Invoice) -> RateSource {
        if let Some(reversed) = &invoice.refunds {
            return RateSource::of_bill(reversed);
        }
        let of_bill = invoice.exchange().map(|exchange| (exchange.from, exchange.to, exchange.rate));
        RateSource { day: Day::of(invoice.day()), of_bill }
    }
}

impl Conversion {
    pub fn new(currency: Currency, rows: &[JournalRate]) -> Result<Conversion, Error> {
        let mut rates = BTreeMap::new();
        for JournalRate { day, currency, rate, .. } in rows {
            let invalid = |why: &dyn std::fmt::Display| {
                Error::invalid(format!("the exchange rate of {currency:.20} on {day:.20} is not valid: {why}"))
            };
            let key = (currency.parse().map_err(|why| invalid(&why))?, day.parse().map_err(|why| invalid(&why))?);
            let rate: Rate = rate.parse().map_err(|why| invalid(&why))?;
            if rate <= Rate::ZERO {
                return Err(invalid(&"it must be above zero"));
            }
            if rates.insert(key, rate).is_some_and(|other| other != rate) {
                return Err(invalid(&"the day has two different rates; remove one"));
            }
        }
        Ok(Conversion { currency, rates })
    }

    pub fn convert(&self, (amount, from): (Money, Currency), source: RateSource) -> Result<Money, Error> {
        if from == self.currency || amount.is_zero() {
            return Ok(amount);
        }
        let exact = match source.of_bill {
            Some((priced_in, to, rate)) if (priced_in, to) == (self.currency, from) => unconverted(amount, rate),
            _ => amount.share(self.rate(from, source.day)?),
        };
        exact.and_then(|exact| rounded(exact, self.currency)).ok_or_else(|| {
            Error::invalid(format!("{} is too large to convert; check the rate", amount.in_currency(from)))
        })
    }

    fn rate(&self, from: Currency, day: Day) -> Result<Rate, Error> {
        let found = self.rates.range((from, day.plus(-RATE_DAYS_MAX))..=(from, day)).next_back();
        found.map(|(_, rate)| *rate).ok_or_else(|| {
            Error::invalid(format!(
                "there is no exchange rate from {from} to {} for {day} or the {RATE_DAYS_MAX} days before; add one \
                 with --rates, or export each currency by itself with --only-currency",
                self.currency
            ))
        })
    }
}

/// An amount of a bill in the currency of its catalogue. `None` on overflow.
pub(super) fn converted_back(bill: &Invoice, amount: Money) -> Option<Money> {
    let Some(exchange) = bill.exchange() else { return Some(amount) };
    rounded(unconverted(amount, exchange.rate)?, exchange.from)
}

fn unconverted(amount: Money, rate: Rate) -> Option<Money> {
    multiply_divide(amount.0, Rate::ONE.0, rate.0, Rounding::HalfUp).map(Money)
}

fn rounded(amount: Money, currency: Currency) -> Option<Money> {
    amount.round(currency.minor_unit() as i32, Rounding::HalfUp)
}
