//! Rows that borrow their texts, so that an export can write a bill's lines to a file without copying them first.

use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::time::Timestamp;

/// The value of one cell.
#[derive(Clone, Copy)]
pub(super) enum Value<'a> {
    Null,
    Text(&'a str),
    Decimal(Money),
    Price(Rate),
    Time(Timestamp),
    Count(u64),
}

/// Takes a row with one value for each column.
pub(super) type RowSink<'s> = &'s mut dyn FnMut(&[Value<'_>]);

/// Sets values of a row by the names of their columns, which are looked up during compilation.
macro_rules! set {
    ($row:ident in $columns:ident: $($name:literal = $value:expr),+ $(,)?) => {{
        $($row[const { $crate::export::values::position($columns, $name) }] = $value.into();)+
    }};
}
pub(super) use set;

pub(super) const fn position<T>(columns: &[(&str, T)], name: &str) -> usize {
    let mut at = 0;
    while !columns[at].0.eq_ignore_ascii_case(name) {
        at += 1;
    }
    at
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        if text.is_empty() { Value::Null } else { Value::Text(text) }
    }
}

impl From<Money> for Value<'_> {
    fn from(amount: Money) -> Self {
        Value::Decimal(amount)
    }
}

impl From<Quantity> for Value<'_> {
    fn from(quantity: Quantity) -> Self {
        Value::Decimal(Money(quantity.0))
    }
}

impl From<Rate> for Value<'_> {
    fn from(rate: Rate) -> Self {
        Value::Price(rate)
    }
}

impl From<Timestamp> for Value<'_> {
    fn from(at: Timestamp) -> Self {
        Value::Time(at)
    }
}

impl From<u64> for Value<'_> {
    fn from(count: u64) -> Self {
        Value::Count(count)
    }
}

impl<'a, T: Into<Value<'a>>> From<Option<T>> for Value<'a> {
    fn from(value: Option<T>) -> Self {
        value.map_or(Value::Null, Into::into)
    }
}
