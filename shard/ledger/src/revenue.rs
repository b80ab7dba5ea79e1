//! Revenue by month and service: the share of one bill, and a slot's stored totals.
//!
//! Reading a bill again costs about as much as closing it, so a report over all customers cannot read them all. The
//! leader adds up each bill once, some time after it is issued. A report reads only the bills since then.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::fee_shares::FeeShares;
pub use crate::fee_time::FeeTime;
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::packed::in_one_piece;
use reckoner_core::base::time::{CycleId, Period};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::order::Stage;
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};
use reckoner_rating::sales::is_proceeds;
use reckoner_rating::usage::attribute::prorata;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

/// The service under which reports list the revenue from expired prepayments.
pub const BREAKAGE_SERVICE: &str = "breakage";

/// One service's unrounded amounts in one month and currency.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevenueRow {
    pub month: CycleId,
    pub currency: Currency,
    /// Empty for amounts that belong to no service.
    pub service: Box<str>,
    /// Billed for this month's cycle, without tax and without prepayments that are not used yet.
    pub revenue: Money,
    /// The share of subscription fees that pays for this month.
    pub recurring: Money,
}

/// Rows that are being added up: revenue and recurring revenue.
#[derive(Clone, Debug, Default)]
pub struct RevenueSums(BTreeMap<(Currency, CycleId), BTreeMap<Box<str>, [i128; 2]>>);

/// The revenue of a slot's bills.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevenueTotals {
    /// The number of the last event whose bill is included.
    pub read_to: u64,
    /// Encoded one after the other, which takes a third of the memory.
    #[serde(serialize_with = "in_one_piece")]
    rows: Arc<Vec<u8>>,
}

impl RevenueTotals {
    pub fn rows(&self) -> impl Iterator<Item = RevenueRow> {
        let mut rest = &self.rows[..];
        std::iter::from_fn(move || {
            let row;
            (row, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(row)
        })
    }

    /// Adds the rows of the events after `after` and up to `until`. Returns false if the totals do not end at `after`.
    pub fn add(&mut self, (after, until): (u64, u64), rows: &[RevenueRow]) -> bool {
        if after != self.read_to || until <= after {
            return false;
        }
        self.read_to = until;
        if !rows.is_empty() {
            let mut sums = RevenueSums::default();
            self.rows().chain(rows.iter().cloned()).for_each(|row| sums.add_row(&row));
            let append = |bytes, row| postcard::to_extend(&row, bytes).expect("a vector takes any number of bytes");
            self.rows = Arc::new(sums.rows().fold(Vec::new(), append).as_slice().to_vec());
        }
        true
    }
}

impl RevenueSums {
    /// By currency, month and service. Rows of zeros are left out.
    pub fn rows(&self) -> impl Iterator<Item = RevenueRow> {
        self.0.iter().flat_map(|(&(currency, month), services)| {
            services.iter().filter(|(_, sums)| **sums != [0, 0]).map(move |(service, sums)| {
                let (service, [revenue, recurring]) = (service.clone(), sums.map(Money));
                RevenueRow { month, currency, service, revenue, recurring }
            })
        })
    }

    pub fn add_row(&mut self, row: &RevenueRow) {
        self.add((row.currency, row.month), &row.service, [row.revenue.0, row.recurring.0]);
    }

    /// Adds an issued bill or credit note. Its revenue is its amount payable without taxes, less the prepayments that
    /// it sells, plus those that it uses. The part that no line explains, such as rounding, belongs to no service.
    /// The sales and the proceeds of marketplace sellers are no revenue.
    pub fn add_bill(&mut self, body: &BillBody, has_seller: &dyn Fn(&str) -> bool) {
        self.add_bill_with(body, &FeeShares::new(), has_seller);
    }

    /// The same for a bill with lines that belong to other days of a fee than they show.
    pub fn add_bill_with(&mut self, body: &BillBody, shares: &FeeShares, has_seller: &dyn Fn(&str) -> bool) {
        let converted = |amount| match &body.exchange {
            Some(exchange) => exchange.converted(Money(amount)).unwrap_or_default().0,
            None => amount,
        };
        let (key, mut rest) = ((body.currency, body.cycle), body.payable.0);
        let service_of = |line: &Line| body.item(line).map_or("", |item| item.series.service.as_str());
        for lines in body.lines.chunk_by(|one, next| service_of(one) == service_of(next)) {
            let lines_without_rounding = || lines.iter().filter(|line| line.kind() != LineKind::Rounding);
            let all: i128 = lines_without_rounding().map(|line| line.amount.0).sum();
            let revenue: i128 = lines_without_rounding()
                .filter(|line| is_revenue(body, line) && !has_seller(service_of(line)) && !is_proceeds(body, line))
                .map(|line| line.amount.0)
                .sum();
            rest -= converted(all);
            self.add(key, service_of(&lines[0]), [converted(revenue), 0]);
        }
        self.add(key, "", [rest, 0]);

        self.add_prepayments(body, &converted);

        // A tax in the prices has one line for a whole service, so each of its charges bears a part.
        let mut included: BTreeMap<&str, (i128, i128)> = BTreeMap::new();
        for line in body.rated_lines().iter().filter(|line| line.kind() == LineKind::InPrices) {
            included.entry(service_of(line)).or_default().0 += line.amount.0;
        }
        for line in body.rated_lines().iter().filter(|line| line.stage != Stage::Tax) {
            included.get_mut(service_of(line)).into_iter().for_each(|(_, gross)| *gross += line.amount.0);
        }
        let without_tax = |line: &Line, amount: i128| {
            let share = |&(tax, gross): &(i128, i128)| {
                multiply_divide(amount, tax * gross.signum(), gross.abs().max(1), Rounding::HalfUp)
            };
            amount + included.get(service_of(line)).and_then(share).unwrap_or_default()
        };

        // A fee's discounts are spread like the fee.
        let mut periods: BTreeMap<Option<u32>, FeeTime> = BTreeMap::new();
        let joined =
            |all: Period, own: Period| Period { from: all.from.min(own.from), until: all.until.max(own.until) };
        for (item, own) in body.lines.iter().filter_map(|line| Some((line.item, FeeTime::of_line(line)?))) {
            let all = periods.entry(item).or_insert(own);
            *all = FeeTime { part: joined(all.part, own.part), whole: joined(all.whole, own.whole) };
        }
        for line in body.lines.iter().filter(|line| !has_seller(service_of(line))) {
            let period = match line.kind() {
                LineKind::Discount | LineKind::Surcharge => periods.get(&line.item).copied(),
                _ => FeeTime::of_line(line),
            };
            let parts = shares.get(&line.id);
            let whole = period.filter(|_| parts.is_none()).map(|period| (period, line.amount.0));
            for (period, amount) in parts.into_iter().flatten().map(|part| (part.time, part.amount)).chain(whole) {
                for (month, share) in period.monthly_shares(converted(without_tax(line, amount))) {
                    self.add((body.currency, month), service_of(line), [0, share]);
                }
            }
        }
    }

    /// Counts prepayments at their purchase value, as the journal does. Lines have face amounts, which include any
    /// tax in the price. A credit note for an unused prepayment takes back no revenue.
    fn add_prepayments(&mut self, body: &BillBody, converted: &dyn Fn(i128) -> i128) {
        let key = (body.currency, body.cycle);
        let value = |kind, clause: &str| {
            let postings = body.balances.iter().filter(|posting| posting.key.kind == kind);
            let of_clause = postings.filter(|posting| {
                posting.key.valued().is_some_and(|(id, currency)| id == clause && currency == body.currency)
            });
            of_clause.map(|posting| posting.change.0).reduce(|sum, change| sum + change)
        };
        for posting in body.balances.iter().filter(|posting| posting.key.kind == BalanceKind::Breakage) {
            let currency = posting.key.valued().map_or(body.currency, |(_, currency)| currency);
            self.add((currency, body.cycle), BREAKAGE_SERVICE, [posting.change.0, 0]);
        }
        let expired = |clause: &str| value(BalanceKind::Breakage, clause).unwrap_or_default();
        if body.refund.is_some() && body.rated_lines().is_empty() {
            for item in &body.items {
                let unused = BalanceKey::new(BalanceKind::Purchase, item.sku.as_str()).refunded();
                let face =
                    body.balances.iter().find(|posting| posting.key == unused).map_or(0, |posting| posting.change.0);
                let amount = value(BalanceKind::Liability, item.sku.as_str()).map_or(face, |change| -change);
                self.add(key, &item.series.service, [amount - expired(item.sku.as_str()), 0]);
            }
            return;
        }

        let liabilities = body.balances.iter().filter(|posting| posting.key.kind == BalanceKind::Liability);
        if liabilities
            .clone()
            .any(|posting| posting.key.valued().is_some_and(|(_, currency)| currency != body.currency))
        {
            return;
        }
        for (posting, (id, _)) in liabilities.filter_map(|posting| Some((posting, posting.key.valued()?))) {
            let sold = value(BalanceKind::LotValue, &id).unwrap_or_default();
            for (kind, value) in [(LineKind::Fee, sold), (LineKind::Prepaid, posting.change.0 + expired(&id) - sold)] {
                let is_of_clause = |line: &&Line| {
                    line.kind() == kind
                        && matches!(&line.source, Source::Clause { clause, .. } if clause.as_str() == id)
                };
                let lines = Vec::from_iter(body.lines.iter().filter(is_of_clause));
                let difference = converted(lines.iter().map(|line| line.amount.0).sum()) - value;
                if lines.is_empty() && difference != 0 {
                    self.add(key, &id, [difference, 0]);
                }
                for (line, part) in
                    lines.iter().zip(prorata(difference, &Vec::from_iter(lines.iter().map(|line| line.amount.0.abs()))))
                {
                    self.add(key, body.item(line).map_or("", |item| &item.series.service), [part, 0]);
                }
            }
        }
    }

    fn add(&mut self, key: (Currency, CycleId), service: &str, amounts: [i128; 2]) {
        if amounts == [0, 0] {
            return;
        }
        let services = self.0.entry(key).or_default();
        match services.get_mut(service) {
            Some(sums) => *sums = [sums[0].saturating_add(amounts[0]), sums[1].saturating_add(amounts[1])],
            None => drop(services.insert(service.into(), amounts)),
        }
    }
}

fn is_revenue(body: &BillBody, line: &Line) -> bool {
    let sells_prepayment = |clause: &str| {
        line.stage == Stage::Fees
            && body.balances.iter().any(|own| own.key.kind == BalanceKind::Purchase && *own.key.of == *clause)
    };
    !matches!(line.kind(), LineKind::Tax | LineKind::Prepaid)
        && !matches!(&line.source, Source::Clause { clause, .. } if sells_prepayment(clause.as_str()))
}
