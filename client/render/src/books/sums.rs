//! Sums by key, the form in which the parts of most reports are sent and added up.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::BooksSum;

/// `N` amounts for each key. A count is an amount of whole units.
pub(super) struct Sums<K, const N: usize>(pub BTreeMap<K, [i128; N]>);

impl<K, const N: usize> Default for Sums<K, N> {
    fn default() -> Self {
        Sums(BTreeMap::new())
    }
}

impl<K: Ord, const N: usize> Sums<K, N> {
    pub fn add(&mut self, key: K, amounts: [i128; N]) {
        let sums = self.0.entry(key).or_insert([0; N]);
        sums.iter_mut().zip(amounts).for_each(|(sum, amount)| *sum = sum.saturating_add(amount));
    }

    /// Adds to one of a key's amounts.
    pub fn add_at(&mut self, key: K, position: usize, amount: i128) {
        self.add(key, std::array::from_fn(|at| if at == position { amount } else { 0 }));
    }

    pub fn into_rows(self, texts: impl Fn(K) -> Vec<String>) -> Vec<BooksSum> {
        let row = |(key, sums): (K, [i128; N])| BooksSum {
            key: texts(key),
            amounts: sums.map(|sum| Money(sum).to_string()).into(),
        };
        self.0.into_iter().map(row).collect()
    }
}

impl<const KEYS: usize, const N: usize> Sums<[String; KEYS], N> {
    pub fn add_rows(&mut self, rows: Vec<BooksSum>) -> Result<(), Error> {
        for BooksSum { key, amounts } in rows {
            let amounts = amounts.iter().map(|amount| parsed(amount).map(|sum: Money| sum.0));
            let amounts = amounts.collect::<Result<Vec<i128>, Error>>()?.try_into().map_err(|_| unreadable())?;
            self.add(key.try_into().map_err(|_| unreadable())?, amounts);
        }
        Ok(())
    }
}

/// A value that a node has written into a part.
pub(super) fn parsed<T: std::str::FromStr>(text: &str) -> Result<T, Error> {
    text.parse().map_err(|_| unreadable())
}

pub(super) fn count(sum: i128) -> u64 {
    (sum / Money::ONE.0) as u64
}

fn unreadable() -> Error {
    Error::invalid("a node has sent a part of the report that this version cannot read; use a newer client")
}
