//! The result of the first stage for one series and one source.

use reckoner_core::base::money::Rate;

use crate::body::bill::Source;

/// A part of a series' charge: what becomes a usage line.
#[derive(Clone, Debug)]
pub struct ChargePart {
    /// Index of the series.
    pub item: usize,
    pub source: Source,
    /// `None` where it is an amount and nothing else.
    pub quantity: Option<i128>,
    pub rate: Option<Rate>,
    pub amount: i128,
    /// Index of the shared pool.
    pub pool: Option<u32>,
}
