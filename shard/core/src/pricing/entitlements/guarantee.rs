//! Finds the prices under which less usage can cost more. A hold that is settled for less could then exceed a cap.

use super::cap::Cap;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::work::Work;
use crate::pricing::catalogue::{Price, Sku};
use crate::pricing::document::price::Model;
use crate::pricing::pool::SplitKey;
use crate::pricing::rate::Ladder;

impl Cap {
    /// The smallest part of a hierarchy that its scope selects by.
    pub fn level(&self) -> SplitKey {
        let levels =
            [(&self.accounts, SplitKey::Account), (&self.groups, SplitKey::Group), (&self.payers, SplitKey::Payer)];
        levels.into_iter().find(|(patterns, _)| !patterns.is_empty()).map_or(SplitKey::Customer, |(_, level)| level)
    }

    /// Whether more usage can lower the cap's charges under a price, if the cap applies at that `level`.
    pub fn can_fall_under(&self, price: &Price, level: &SplitKey) -> bool {
        let has_whole_pools = price.split_by.0.iter().any(|key| (level..=&SplitKey::Account).contains(&key))
            && (self.skus.is_empty() || price.split_by.by_sku());
        price.can_fall() || !has_whole_pools && !price.is_proportional()
    }

    /// Warns if the price of one of the `skus` breaks the cap's guarantee.
    pub fn check_prices<'c>(
        &self,
        skus: impl Iterator<Item = (&'c Sku, &'c Price)>,
        (path, work): (&DocumentPath, &Work),
        problems: &mut Problems,
    ) {
        let (level, skus) = (self.level(), skus.take_while(|_| work.steps(1 + self.skus.len())));
        let mut prices = skus.filter(|(sku, _)| self.matches_sku(sku.id.as_str())).map(|(_, price)| price);
        if let Some(price) = prices.find(|price| self.can_fall_under(price, &level)) {
            self.warn(&format!("price {}", price.id), path, problems);
        }
    }

    pub fn warn(&self, cause: &str, path: &DocumentPath, problems: &mut Problems) {
        let message =
            format!("cap {} is not guaranteed, because more usage can lower its total under {cause}", self.id);
        let help = "a hold that is released or settled for less can exceed the cap; use graduated tiers and cap whole \
                    pools, or authorize with `count=true`";
        problems.warning(path, message, help);
    }
}

impl Price {
    pub(crate) fn all_ladders(&self) -> impl Iterator<Item = &Ladder> {
        std::iter::once(&self.ladder).chain(self.changes.iter().map(|(_, ladder)| ladder))
    }

    fn can_fall(&self) -> bool {
        let reprices = |ladder: &Ladder| {
            let mut bounds = ladder.tiers.iter().filter_map(|tier| tier.end);
            matches!(ladder.model, Model::Volume | Model::Stairstep)
                && bounds.any(|bound| ladder.cost(bound.0 + 1) < ladder.cost((bound.0 - 1).max(0)))
        };
        self.pays_out || !self.reached_by.is_empty() || self.all_ladders().any(reprices)
    }

    /// Whether each paid unit costs the same, whoever else is in its pool.
    fn is_proportional(&self) -> bool {
        self.is_continuous()
            && self.all_ladders().all(|ladder| matches!(&ladder.tiers[..], [tier] if tier.cap.is_none()))
            && self.minimum.is_zero()
            && self.maximum.is_none()
    }

    /// Whether a tiny change of the quantity changes the charge only by a tiny amount.
    pub fn is_continuous(&self) -> bool {
        let has_no_steps = |ladder: &Ladder| {
            !matches!(ladder.model, Model::Volume | Model::Stairstep | Model::Package)
                && ladder.tiers.iter().all(|tier| tier.flat.is_zero() && tier.block.is_none())
        };
        self.round_units.is_none() && self.all_ladders().all(has_no_steps)
    }
}
