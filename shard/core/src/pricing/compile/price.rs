//! From a price's document to a price: its ladder and those that follow, what holds for each record, what it cannot
//! have together. What prices, SKUs and meters must agree on is checked in `consistency.rs`.

use std::sync::Arc;

use super::ladder::units;
use super::{Compiler, ladder, unnamed};
use crate::base::id::PriceId;
use crate::base::money::{Money, Quantity, Rate, SCALE};
use crate::base::problem::DocumentPath;
use crate::base::time::{DAY, Timestamp};
use crate::base::wide::power_of_ten;
use crate::pricing::catalogue::{Price, RecordRule};
use crate::pricing::document::fee::Prorate;
use crate::pricing::document::pool::PoolPeriod;
use crate::pricing::document::price::{Model, PriceDocument, PriceProrate, RecordsDocument, TierDocument};
use crate::pricing::limits::{CAP_MAX, CHANGES_MAX, MINIMUM_MAX, PER_RECORD_MAX};
use crate::pricing::pool::{SplitBy, SplitKey};
use crate::pricing::rate::Ladder;

impl Compiler<'_> {
    /// One price without the SKUs that name it.
    pub(in crate::pricing) fn price(&mut self, price: &PriceDocument, path: &DocumentPath) -> Price {
        let id = self.read(PriceId::new(&price.id), &path.key("id"));
        let ladder = ladder::compile(price, path, &mut self.problems);

        // Free units, rounding and the pool decide what quantity reaches the tiers.
        let free_units = price
            .free_units
            .as_ref()
            .map_or(Quantity::ZERO, |text| units(text, "free_units", &path.key("free_units"), &mut self.problems));
        if let Some(round) = &price.round_units
            && !(-12..=12).contains(&round.decimals)
        {
            self.problems.error(
                &path.key("round_units").key("decimals"),
                format!("units cannot be rounded to {} decimals", round.decimals),
                "use a value from -12 to 12",
            );
        }
        if let Some(round) = &price.round_units {
            self.check_rounded(price, &ladder, round.decimals.clamp(-12, 12), &path.key("round_units"));
        }
        let split_by = match &price.pool {
            None => SplitBy::payer_and_sku(),
            Some(pool) => SplitBy::compile(&pool.split_by, &path.key("pool").key("split_by"), &mut self.problems),
        };

        // A price may add charges and limits beside its tiers.
        let problems = &mut self.problems;
        let mut money = |text: &Option<String>, field: &str, max: Money| {
            text.as_ref().map(|text| ladder::number(text, field, max, &path.key(field), problems))
        };
        let per_record = money(&price.per_record, "per_record", PER_RECORD_MAX).unwrap_or_default();
        let minimum = money(&price.minimum, "minimum", MINIMUM_MAX).unwrap_or_default();
        let maximum = money(&price.maximum, "maximum", CAP_MAX);
        if let Some(maximum) = maximum.filter(|maximum| *maximum < minimum) {
            let message =
                format!("price {} has a maximum of {maximum}, which is below its minimum of {minimum}", price.id);
            self.problems.error(&path.key("maximum"), message, "raise the maximum, or lower the minimum");
        }
        self.prorate_limits(price, path);
        let records = price.records.as_ref().map(|records| self.records(price, records, &path.key("records")));
        if price.flat_when_zero && price.tiers.first().is_none_or(|tier| tier.flat.is_none()) {
            self.problems.error(
                &path.key("flat_when_zero"),
                format!("price {} sets `flat_when_zero`, but has no flat fee in its first tier", price.id),
                "set `flat` on the first tier, or set a `minimum` on the price and subscribe the customer to its SKU",
            );
        }

        // Proration, yearly pools and dated changes each exclude some other options.
        self.prorate(price, path);
        self.year(price, &split_by, path);
        let changes = self.changes(price, path);

        Price {
            ladder,
            free_units,
            round_units: price.round_units.as_ref().map(|round| (round.decimals.clamp(-12, 12), round.mode)),
            split_by,
            period: price.pool.as_ref().map_or(PoolPeriod::Cycle, |pool| pool.period),
            attribution: price.attribution,
            per_record,
            minimum,
            maximum,
            prorate_limits: price.prorate_limits,
            flat_when_zero: price.flat_when_zero,
            changes,
            prorates: price.prorate == PriceProrate::Ladder,
            records,
            pays_out: price.payout,
            name: price.name.as_deref().map(Arc::from),
            ..Price::per_unit(id.unwrap_or_else(unnamed), Rate::ZERO)
        }
    }

    /// What rounding adds to one pool must not be more than a full lot costs: there may be as many pools as hours.
    fn check_rounded(&mut self, price: &PriceDocument, ladder: &Ladder, decimals: i32, path: &DocumentPath) {
        let step = Quantity(power_of_ten(SCALE.saturating_add_signed(-decimals)));
        let is_dear = |rate: Rate| Money::of(step, rate).is_none_or(|cost| cost > CAP_MAX);
        if ladder.tiers.iter().any(|tier| is_dear(tier.rate)) {
            let message = format!(
                "price {} rounds quantities to multiples of {step} units, but that many units cost more than the \
                 supported maximum of {CAP_MAX}",
                price.id
            );
            self.problems.error(&path.key("decimals"), message, "raise `round_units.decimals`, or lower the rate");
        }
    }

    /// The ladders that follow a price's first.
    fn changes(&mut self, price: &PriceDocument, path: &DocumentPath) -> Vec<(Timestamp, Ladder)> {
        let (id, path) = (&price.id, path.key("changes"));
        if price.changes.is_empty() {
            return Vec::new();
        }

        if price.changes.len() > CHANGES_MAX {
            let message =
                format!("price {id} has {} entries in `changes`, but the limit is {CHANGES_MAX}", price.changes.len());
            self.problems.error(&path, message, "move the later entries of `changes` to a new catalogue version");
        }

        // Only a plain price of units can change within a cycle.
        if matches!(price.model, Model::Percentage | Model::GraduatedPercentage | Model::Dynamic) {
            let message = format!(
                "price {id} has a percentage or dynamic `model`, which does not support scheduled price changes \
                 (`changes`)"
            );
            self.problems.error(
                &path,
                message,
                "remove `changes` and set the new price in a new catalogue version, or use a unit-based `model` such \
                 as `per_unit`",
            );
            return Vec::new();
        }
        let has = [("prorate", price.prorate != PriceProrate::None), ("reached_by", !price.reached_by.is_empty())];
        for (what, _) in has.iter().filter(|(_, has)| *has) {
            let message = format!("price {id} cannot combine `changes` with `{what}`");
            self.problems.error(
                &path,
                message,
                format!("remove `{what}`, or change the price in a new catalogue version"),
            );
        }

        // Changes take effect at midnight UTC, oldest first.
        let mut changes: Vec<(Timestamp, Ladder)> = Vec::with_capacity(price.changes.len().min(CHANGES_MAX));
        // Of the price all but what each change has itself.
        let (rate, tiers, left) = (None, Vec::new(), Vec::new());
        let common = PriceDocument { rate, tiers, changes: left, reached_by: Vec::new(), ..price.clone() };
        for (index, change) in price.changes.iter().enumerate().take(CHANGES_MAX) {
            let path = path.index(index);
            let from = change.from;
            if from.0 % DAY != 0 {
                let message = format!("price {id} changes at {from}, which is not the start of a day");
                self.problems.error(&path.key("from"), message, "use a date without a time, such as 2026-09-16");
            }
            if let Some((before, _)) = changes.last().filter(|(before, _)| *before >= from) {
                let message = format!(
                    "the `changes` of price {id} are out of order: the change on {} must be later than the previous \
                     change on {}",
                    from.date(),
                    before.date()
                );
                self.problems.error(&path.key("from"), message, "sort the changes, oldest first");
            }
            let own = PriceDocument { rate: change.rate.clone(), tiers: change.tiers.clone(), ..common.clone() };
            changes.push((from, ladder::compile(&own, &path, &mut self.problems)));
        }
        changes
    }

    /// What a pool that lasts a contract year cannot have: what is carried from cycle to cycle is a few numbers a
    /// payer.
    fn year(&mut self, price: &PriceDocument, split_by: &SplitBy, path: &DocumentPath) {
        if price.pool.as_ref().is_none_or(|pool| pool.period != PoolPeriod::ContractYear) {
            return;
        }
        let (id, path) = (&price.id, path.key("pool").key("period"));
        for key in split_by.0.iter().filter(|key| !matches!(key, SplitKey::Payer | SplitKey::Customer)) {
            let message =
                format!("price {id} has `period: contract_year`, so its `pool.split_by` cannot include `{key}`");
            self.problems.error(
                &path,
                message,
                "use only `payer` or `customer` in `split_by`; to count each SKU's usage separately, give each SKU a \
                 separate price",
            );
        }
        let has = [
            ("flat_when_zero", price.flat_when_zero),
            ("round_units", price.round_units.is_some()),
            ("reached_by", !price.reached_by.is_empty()),
            ("payout", price.payout),
        ];
        for (what, _) in has.iter().filter(|(_, has)| *has) {
            let message = format!("price {id} cannot combine `period: contract_year` with `{what}`");
            self.problems.error(&path, message, format!("remove `{what}`, or use `period: cycle`"));
        }
        let is_plain = |tier: &TierDocument| tier.flat.is_none() && tier.block.is_none() && tier.cap.is_none();
        let ladders = || price.changes.iter().map(|change| &change.tiers).chain([&price.tiers]);
        if price.model == Model::Volume && !ladders().flatten().all(is_plain) {
            let message = format!(
                "price {id} has `model: volume` and `period: contract_year`, so its tiers cannot set `flat`, `block` \
                 or `cap`"
            );
            self.problems.error(
                &path,
                message,
                "give the tiers only a `rate`, or set the price's `model` to `graduated` or `stairstep`",
            );
        }
        let flat = |tier: &TierDocument| tier.flat.as_ref().and_then(|flat| flat.parse::<Money>().ok());
        let rise = ladders().all(|tiers| tiers.iter().map(|tier| flat(tier).unwrap_or_default()).is_sorted());
        if price.model == Model::Stairstep && !rise {
            let message = format!(
                "price {id} has `model: stairstep` and `period: contract_year`, so its flat fees cannot decrease from \
                 one tier to the next"
            );
            self.problems.error(
                &path,
                message,
                "make each tier's `flat` fee at least as high as the previous tier's, because moving up a tier bills \
                 the difference",
            );
        }
    }

    /// What limits that follow a subscription ask for.
    fn prorate_limits(&mut self, price: &PriceDocument, path: &DocumentPath) {
        if price.prorate_limits == Prorate::None {
            return;
        }
        let (id, path) = (&price.id, path.key("prorate_limits"));
        if price.minimum.is_none() && price.maximum.is_none() {
            let message = format!("price {id} sets `prorate_limits`, but has no `minimum` or `maximum` to prorate");
            self.problems.error(&path, message, "set `minimum` or `maximum`, or remove `prorate_limits`");
        }
        if price.pool.as_ref().is_some_and(|pool| pool.period != PoolPeriod::Cycle) {
            let message = format!("price {id} sets `prorate_limits`, which requires `pool.period` to be `cycle`");
            self.problems.error(&path, message, "remove `prorate_limits`, or use `period: cycle`");
        }
    }

    /// What a ladder that a level walks cannot have.
    fn prorate(&mut self, price: &PriceDocument, path: &DocumentPath) {
        if price.prorate == PriceProrate::None {
            return;
        }
        let (id, path) = (&price.id, path.key("prorate"));
        if price.model != Model::Graduated {
            let message = format!("price {id} sets `prorate: ladder`, which requires graduated tiers");
            self.problems.error(&path, message, "use `model: graduated`, or remove `prorate`");
        }
        let is_whole = price.pool.as_ref().is_none_or(|pool| pool.period == PoolPeriod::Cycle);
        let has = [
            ("block", price.tiers.iter().any(|tier| tier.block.is_some())),
            ("cap", price.tiers.iter().any(|tier| tier.cap.is_some())),
            ("free_units", price.free_units.is_some()),
            ("round_units", price.round_units.is_some()),
            ("pool.period", !is_whole),
        ];
        for (what, _) in has.iter().filter(|(_, has)| *has) {
            let message = format!("price {id} cannot combine `prorate: ladder` with `{what}`");
            self.problems.error(
                &path,
                message,
                format!("remove `{what}`; to offer free units, use a tier with a rate of 0"),
            );
        }
    }

    fn records(&mut self, price: &PriceDocument, records: &RecordsDocument, path: &DocumentPath) -> RecordRule {
        let problems = &mut self.problems;
        let free_amount = records.free_amount.as_ref();
        let free_amount = free_amount.map(|text| units(text, "free_amount", &path.key("free_amount"), problems));
        let mut money = |text: &Option<String>, field: &str, max: Money| {
            text.as_ref().map(|text| ladder::number(text, field, max, &path.key(field), problems))
        };
        let minimum = money(&records.minimum, "minimum", PER_RECORD_MAX).unwrap_or_default();
        let maximum = money(&records.maximum, "maximum", CAP_MAX);
        if let Some(maximum) = maximum.filter(|maximum| *maximum < minimum) {
            let message = format!(
                "price {} has a per-record maximum of {maximum}, which is below its per-record minimum of {minimum}",
                price.id
            );
            self.problems.error(&path.key("maximum"), message, "raise the maximum, or lower the minimum");
        }
        let is_whole = price.pool.as_ref().is_none_or(|pool| pool.period == PoolPeriod::Cycle);
        if price.free_units.is_some() || price.round_units.is_some() || !is_whole || price.flat_when_zero {
            self.problems.error(
                path,
                format!(
                    "price {} cannot combine per-record rules (`records`) with `free_units`, `round_units`, \
                     `pool.period` or `flat_when_zero`",
                    price.id
                ),
                "remove `records` from the price, or remove the fields that conflict with it; to offer free usage \
                 with `records`, set `records.free` or `records.free_amount`",
            );
        }
        RecordRule { free: records.free, free_amount, minimum, maximum }
    }
}
