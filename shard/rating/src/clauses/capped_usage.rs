//! Spreads a price's maximum over the usage lines that it caps.

use reckoner_core::base::money::Money;

use crate::body::bill::{Line, PricePart, Source};
use crate::draft::Draft;
use crate::open_items::amounts::scaled;

impl Draft<'_> {
    /// Lowers the cost that clauses see of each capped line. A private rate or a waiver would otherwise take off an
    /// amount that the maximum has already taken off, and more usage would cost less.
    pub(crate) fn spread_maximums(&mut self) {
        let is_cap = |line: &&Line| matches!(line.source, Source::PricePart { part: PricePart::Maximum { .. }, .. });
        let is_cost = |line: &&Line| {
            matches!(line.source, Source::Price { .. } | Source::PricePart { part: PricePart::PerRecord, .. })
        };
        let sum = |lines: &mut dyn Iterator<Item = &Line>| lines.fold(0, |sum, line| line.amount.0.saturating_add(sum));
        let mut changes = Vec::new();
        for item in 0..self.items.len() {
            let excess = -sum(&mut self.charged(item).filter(is_cap));
            if excess > 0 {
                let cost = sum(&mut self.charged(item).filter(is_cost));
                let change = |line: &Line| (line.id, Money(-scaled(line.amount.0, excess.min(cost), cost)));
                changes.extend(self.paid_slices(item).filter(|_| cost > 0).map(|(line, _)| change(line)));
            }
        }
        self.repriced.extend(changes);
    }
}
