//! Currencies of bills, from a document: each clause by itself, and what two of them say of the same payer.

use reckoner_core::base::money::{RATE_SCALE, Rate};
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::compile::ladder::rate;

use super::Compiler;
use crate::clauses::currency::{DatedRate, Invoicing};
use crate::contract::{Clause, Mechanism};
use crate::document::ANY_CUSTOMER;
use crate::document::clause::CurrencyDocument;

/// Dated rates of one clause: a rate a day for over two years.
const RATES_MAX: usize = 1_000;
/// Highest exchange rate: the widest known pair is below 10^6. Up to 10^18 units a bill's total converts as it is.
const EXCHANGE_MAX: Rate = Rate(power_of_ten(7 + RATE_SCALE));
/// Decimals of a payable: a rate's unit and the step of the coarsest are one divisor of 10^36, which fits 128 bits.
const DECIMALS: std::ops::RangeInclusive<i32> = -6..=12;

impl Compiler<'_> {
    pub(crate) fn currency(&mut self, own: &CurrencyDocument, effective: CycleId, path: &DocumentPath) -> Mechanism {
        let id = &own.id;

        // The clause must convert from the catalogue's currency into another.
        if let Some(catalogue) = self.catalogue.filter(|catalogue| catalogue.currency != own.from) {
            let message = format!(
                "clause {id} converts from {}, but catalogue {} is in {}",
                own.from, catalogue.name, catalogue.currency
            );
            self.problems.error(&path.key("from"), message, format!("set `from: {}`", catalogue.currency));
        }
        if own.from == own.to {
            let message = format!("clause {id} converts {} to itself", own.from);
            self.problems.error(
                &path.key("to"),
                message,
                "remove the currency clause; bills use the catalogue's currency by default",
            );
        }

        // Rates must be positive and listed by date.
        let rates_place = path.key("rates");
        if own.rates.is_empty() || own.rates.len() > RATES_MAX {
            let message = format!("clause {id} has {} rates", own.rates.len());
            let help =
                format!("list 1 to {RATES_MAX} exchange rates, such as {{effective: {effective}-01, rate: \"0.92\"}}");
            self.problems.error(&rates_place, message, help);
        }
        let mut rates: Vec<DatedRate> = Vec::with_capacity(own.rates.len());
        for (index, row) in own.rates.iter().enumerate() {
            let path = rates_place.index(index);
            let value = rate(&row.rate, &path.key("rate"), &mut self.problems);
            if value.is_zero() || value > EXCHANGE_MAX {
                let message = format!("clause {id} has an invalid exchange rate of {}", row.rate);
                let help = format!(
                    "set `rate` to the value of one {} in {}; the rate must be above zero and at most {EXCHANGE_MAX}",
                    own.from, own.to
                );
                self.problems.error(&path.key("rate"), message, help);
            }
            if rates.last().is_some_and(|last| last.since >= row.effective) {
                let message = format!(
                    "the exchange rate dated {} is out of order: its date must be later than the date of the previous \
                     rate",
                    row.effective
                );
                self.problems.error(
                    &path.key("effective"),
                    message,
                    "list the rates oldest first, with one rate per date",
                );
            }
            rates.push(DatedRate { since: row.effective, rate: value });
        }

        // The first cycle needs a rate by its end. A standard contract learns that cycle from each row.
        let first = effective.max(self.document.effective);
        let is_open = first == CycleId::FIRST && self.document.root.as_str() == ANY_CUSTOMER;
        if let Some(row) = own.rates.first().filter(|row| row.effective >= first.end() && !is_open) {
            self.problems.error(
                &rates_place.index(0).key("effective"),
                format!(
                    "clause {id} has no exchange rate from {} to {} for cycle {first}, because its earliest rate does \
                     not take effect until {}",
                    own.from, own.to, row.effective
                ),
                format!("add a rate that takes effect before cycle {first} ends, or start the clause later"),
            );
        }

        let decimals = own.decimals.unwrap_or(own.to.minor_unit() as i32);
        if !DECIMALS.contains(&decimals) {
            let message = format!("cannot round to {decimals} decimals, because the allowed range is -6 to 12");
            self.problems.error(
                &path.key("decimals"),
                message,
                "set `decimals` to a value from -6 to 12, or remove `decimals` to round to the currency's minor unit, \
                 such as cents",
            );
        }

        // An empty list was reported above; a placeholder lets the other checks go on.
        if rates.is_empty() {
            rates.push(DatedRate { since: Timestamp(i64::MIN), rate: Rate::ONE });
        }
        let (from, to, payer) = (own.from, own.to, own.payer.clone());
        Mechanism::Currency(Box::new(Invoicing {
            from,
            to,
            payer,
            rates,
            decimals: decimals.clamp(*DECIMALS.start(), *DECIMALS.end()),
        }))
    }

    /// A payer's bill of a cycle has one currency.
    pub(crate) fn check_currencies(&mut self, clauses: &[Clause]) {
        let currencies: Vec<(usize, &Clause, &Invoicing)> = clauses
            .iter()
            .enumerate()
            .filter_map(|(index, clause)| match &clause.mechanism {
                Mechanism::Currency(own) => Some((index, clause, &**own)),
                _ => None,
            })
            .collect();
        for (at, (index, clause, own)) in currencies.iter().enumerate() {
            let rival = currencies[..at].iter().take_while(|_| self.work.step()).find(|(_, other, rival)| {
                rival.payer == own.payer && crate::checks::conflicts::in_force_together(clause, other)
            });
            if let Some((_, rival, _)) = rival {
                let whom = own.payer.as_ref().map_or("every payer".to_owned(), |payer| format!("payer '{payer}'"));
                self.problems.error(
                    &DocumentPath::top().key("clauses").index(*index),
                    format!(
                        "clauses {} and {} both set the billing currency of {whom} for the same cycle",
                        rival.id, clause.id
                    ),
                    "remove one of the two currency clauses, or set `until` so that one ends before the other starts",
                );
            }
        }
    }
}
