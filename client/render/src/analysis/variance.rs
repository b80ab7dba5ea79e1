//! Splits the difference between two billing cycles into its causes (docs/bills/changes.md).

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_rating::body::bill::{BillBody, Line, LineKind, Source};

/// The bills of one cycle.
#[derive(Default)]
pub struct CycleBills {
    /// The issued bills and credit notes that are in force, and the estimate of the rest.
    pub valid: Vec<BillBody>,
    /// Voided bills, and the credit notes that cancel them.
    pub cancelled: Vec<BillBody>,
}

/// The difference between two cycles in one currency.
#[derive(Debug, PartialEq, Eq)]
pub struct Variance {
    pub currency: Currency,
    pub before: Money,
    pub after: Money,
    /// At the currency's minor unit. They add up to `after` minus `before`.
    pub parts: Vec<VariancePart>,
}

#[derive(Debug, PartialEq, Eq)]
pub struct VariancePart {
    pub cause: Cause,
    /// The SKU, the fee, the clause or the reservation. Empty for a cause of the whole bill.
    pub subject: String,
    pub amount: Money,
}

/// In the order of the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    Quantity,
    Price,
    NewProduct,
    EndedProduct,
    ProrationCredit,
    Clause(LineKind),
    CreditNote,
    ExchangeRate,
    Rounding,
}

impl Cause {
    pub fn name(self) -> &'static str {
        match self {
            Cause::Quantity => "quantity",
            Cause::Price => "price",
            Cause::NewProduct => "new",
            Cause::EndedProduct => "ended",
            Cause::ProrationCredit => "proration_credit",
            Cause::Clause(kind) => kind.name(),
            Cause::CreditNote => "credit_note",
            Cause::ExchangeRate => "exchange_rate",
            Cause::Rounding => "rounding",
        }
    }
}

/// The sums of one cycle in one currency.
#[derive(Default)]
struct CycleSums<'b> {
    /// By SKU or fee. This and `others` are in the catalogue's currency.
    products: BTreeMap<&'b str, ProductSums>,
    others: BTreeMap<(Cause, &'b str), i128>,
    /// The exchange rate of its first bill.
    rate: Option<Rate>,
    /// The sum of `products` and `others`, with each bill at its own rate.
    converted: i128,
    credit_notes: i128,
    payable: i128,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct ProductSums {
    quantity: i128,
    amount: i128,
}

/// One for each currency in which either cycle has a bill.
pub fn variances(before: &CycleBills, after: &CycleBills) -> Vec<Variance> {
    let all = [before, after].into_iter().flat_map(|bills| bills.valid.iter().chain(&bills.cancelled));
    let currencies = BTreeSet::from_iter(all.map(|bill| bill.currency));
    let in_currency = |currency| variance(currency, CycleSums::of(before, currency), CycleSums::of(after, currency));
    currencies.into_iter().map(in_currency).collect()
}

fn variance(currency: Currency, before: CycleSums<'_>, after: CycleSums<'_>) -> Variance {
    let mut exact = after.others;
    before.others.into_iter().for_each(|(key, amount)| *exact.entry(key).or_default() -= amount);
    for product in BTreeSet::from_iter(before.products.keys().chain(after.products.keys())) {
        let [old, new] = [&before.products, &after.products].map(|sums| sums.get(product).copied().unwrap_or_default());
        exact.extend(of_product(old, new).map(|(cause, amount)| ((cause, *product), amount)));
    }

    // All other causes are valued at the earlier exchange rate.
    let rate = before.rate.or(after.rate).unwrap_or(Rate::ONE);
    exact.values_mut().for_each(|amount| *amount = scaled(*amount, rate.0, Rate::ONE.0));
    let of_exchange = after.converted - before.converted - exact.values().sum::<i128>();
    exact.insert((Cause::ExchangeRate, ""), of_exchange);
    exact.insert((Cause::CreditNote, ""), after.credit_notes - before.credit_notes);

    exact.values_mut().for_each(|amount| *amount = rounded(*amount, currency).0);
    let of_rounding = after.payable - before.payable - exact.values().sum::<i128>();
    exact.insert((Cause::Rounding, ""), of_rounding);

    let part = |((cause, subject), amount): ((_, &str), _)| VariancePart {
        cause,
        subject: subject.to_owned(),
        amount: Money(amount),
    };
    let mut parts = Vec::from_iter(exact.into_iter().filter(|(_, amount)| *amount != 0).map(part));
    parts.sort_by_key(|part| (part.cause, std::cmp::Reverse(part.amount.0.abs())));
    Variance { currency, before: Money(before.payable), after: Money(after.payable), parts }
}

/// Further units count at the earlier cycle's average price, and the rest of the difference is due to the price.
fn of_product(old: ProductSums, new: ProductSums) -> [(Cause, i128); 2] {
    let (difference, absent) = (new.amount - old.amount, ProductSums::default());
    let first = match () {
        () if old == absent => (Cause::NewProduct, difference),
        () if new == absent => (Cause::EndedProduct, difference),
        () if old.quantity > 0 => (Cause::Quantity, scaled(new.quantity - old.quantity, old.amount, old.quantity)),
        () if new.quantity != old.quantity => (Cause::Quantity, difference),
        () => (Cause::Quantity, 0),
    };
    [first, (Cause::Price, difference - first.1)]
}

impl<'b> CycleSums<'b> {
    fn of(bills: &'b CycleBills, currency: Currency) -> CycleSums<'b> {
        let mut sums = CycleSums::default();
        for bill in bills.cancelled.iter().filter(|bill| bill.currency == currency) {
            sums.payable += bill.payable.0;
            sums.credit_notes += bill.payable.0;
        }
        for bill in bills.valid.iter().filter(|bill| bill.currency == currency) {
            sums.payable += bill.payable.0;
            if bill.refund.is_some() {
                sums.credit_notes += bill.payable.0;
                continue;
            }
            let lines = bill.rated_lines().iter().filter(|line| line.kind() != LineKind::Rounding);
            lines.clone().for_each(|line| sums.add(bill, line));
            sums.converted += converted(bill, lines.map(|line| line.amount.0).sum());
            sums.credit_notes += bill.already_refunded.0;
            sums.rate = sums.rate.or(bill.exchange.as_ref().map(|exchange| exchange.rate));
        }
        sums
    }

    fn add(&mut self, bill: &'b BillBody, line: &'b Line) {
        let sku = bill.item(line).map_or("", |item| item.sku.as_str());
        let quantity = match (&line.source, line.rate) {
            (Source::Clause { clause, .. }, _) => {
                let kind = if line.kind() == LineKind::InPrices { LineKind::Tax } else { line.kind() };
                return *self.others.entry((Cause::Clause(kind), clause.as_str())).or_default() += line.amount.0;
            }
            (Source::Fee { .. }, None) if bill.is_on_earlier_terms(line) && line.amount < Money::ZERO => {
                return *self.others.entry((Cause::ProrationCredit, sku)).or_default() += line.amount.0;
            }
            // A fee's quantity is its seats times the periods that it charges.
            (Source::Fee { .. }, Some(rate)) if rate.0 > 0 => scaled(line.amount.0, Rate::ONE.0, rate.0),
            (Source::PricePart { .. }, _) => 0,
            _ => line.quantity.unwrap_or(Quantity::ZERO).0,
        };
        let product = self.products.entry(sku).or_default();
        (product.quantity, product.amount) = (product.quantity + quantity, product.amount + line.amount.0);
    }
}

/// An amount of a bill's lines in the currency of its payable.
pub(super) fn converted(bill: &BillBody, amount: i128) -> i128 {
    bill.exchange.as_ref().map_or(amount, |exchange| scaled(amount, exchange.rate.0, Rate::ONE.0))
}

pub(super) fn rounded(amount: i128, currency: Currency) -> Money {
    Money(amount).round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or(Money(amount))
}

/// Zero on overflow, which leaves the amount to the part that takes the rest.
fn scaled(amount: i128, times: i128, divisor: i128) -> i128 {
    multiply_divide(amount, times, divisor, Rounding::HalfUp).unwrap_or(0)
}
