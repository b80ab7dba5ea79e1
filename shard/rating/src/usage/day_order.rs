//! Gives the earlier days of a series its free units and its first tiers, so that a dated clause meets the right ones.

use std::collections::BTreeMap;

use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::document::pool::{Attribution, PoolPeriod};

use super::attribute::{prorata, take_in_sequence};
use super::usage_stage::{ChargePart, Members, UsageStage};

impl UsageStage<'_> {
    /// Redistributes a pool's charges from `first` on. A series keeps its share of each tier, however it is cut into
    /// days. Returns whether any charge moved.
    #[inline]
    pub(crate) fn order_by_days(&mut self, price: &Price, first: usize, members: &Members) -> bool {
        let is_cut = members.windows(2).any(|pair| self.used[pair[0]].time != self.used[pair[1]].time)
            && self.context.rules.shares_progress
            && price.attribution == Attribution::Prorata
            && !price.prorates
            && matches!(price.period, PoolPeriod::Cycle | PoolPeriod::ContractYear);
        if is_cut {
            self.deal_by_days(first, members);
        }
        is_cut
    }

    fn deal_by_days(&mut self, first: usize, members: &Members) {
        let identity = |index: &usize| (self.used[*index].sku, self.used[*index].series);
        let series = Vec::from_iter(members.chunk_by(|one, next| identity(one) == identity(next)));
        let mut positions = BTreeMap::new();
        for (position, parts) in series.iter().enumerate().filter(|(_, parts)| parts.len() > 1) {
            positions.extend(parts.iter().map(|index| (*index, position)));
        }

        // Charges are in the order of the ladder, so each series' slices are too.
        let (mut slices, mut units) = (vec![Vec::<ChargePart>::new(); series.len()], BTreeMap::<usize, i128>::new());
        for charge in self.charges.split_off(first) {
            let quantity = charge.quantity.filter(|quantity| *quantity > 0);
            let Some((position, quantity)) = positions.get(&charge.item).zip(quantity) else {
                self.charges.push(charge);
                continue;
            };
            *units.entry(charge.item).or_default() += quantity;
            match slices[*position].last_mut().filter(|last| (&last.source, last.rate) == (&charge.source, charge.rate))
            {
                Some(last) => {
                    (last.quantity, last.amount) =
                        (last.quantity.map(|sum| sum + quantity), last.amount + charge.amount)
                }
                None => slices[*position].push(charge),
            }
        }

        for (parts, slices) in series.into_iter().zip(slices) {
            let mut room = Vec::from_iter(parts.iter().map(|index| units.get(index).copied().unwrap_or_default()));
            for slice in slices {
                let quantities = take_in_sequence(&mut room, slice.quantity.unwrap_or_default());
                let shares = parts.iter().zip(&quantities).zip(prorata(slice.amount, &quantities));
                for ((item, quantity), amount) in shares.filter(|((_, quantity), _)| **quantity != 0) {
                    self.charges.push(ChargePart { item: *item, quantity: Some(*quantity), amount, ..slice.clone() });
                }
            }
        }
    }
}
