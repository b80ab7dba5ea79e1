//! Reads the fees of a catalogue and of its plans. How much of one is due lives in `fee.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Compiler;
use super::ladder::number;
use crate::base::id::{MeterId, PriceId, SkuId, check_name};
use crate::base::money::{Money, Quantity, Rate};
use crate::pricing::catalogue::{
    Convert, Fee, Lookup, Meter, MeterIndex, Price, PriceIndex, SeriesPattern, Sku, SkuIndex,
};
use crate::pricing::document::fee::{FeeDocument, FeeDue, FeePeriod, Prorate};
use crate::pricing::document::{Aggregation, Bucket, LevelDocument};
use crate::pricing::limits::FEE_MAX;
use crate::pricing::selector::Pattern;

impl Compiler<'_> {
    /// Reads the fees. Each stands among the meters, SKUs and prices behind all that the document declares, so that
    /// what is said of SKUs can be said of it; no record reaches it.
    pub(in crate::pricing) fn fees(
        &mut self,
        meters: &mut Vec<Meter>,
        skus: &mut Vec<Sku>,
        prices: &mut Vec<Price>,
        declared: &Lookup<SkuIndex>,
    ) -> (Vec<Fee>, BTreeMap<Arc<str>, u32>) {
        let (mut fees, mut ids, mut seen) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (index, fee) in self.document.fees.iter().enumerate() {
            let path = self.top.key("fees").index(index);
            self.unique("fee", "fees", &fee.id, index, &mut seen);
            if let Some(SkuIndex(sku)) = declared.get(fee.id.as_str()) {
                let message = format!("fee {} has the same id as a SKU (skus[{sku}])", fee.id);
                self.problems.error(
                    &path.key("id"),
                    message,
                    "give the fee an `id` that no SKU has, because bills list fees and SKUs in the same column",
                );
            }
            if fee.per_seat || fee.free_seats.is_some() || fee.model.is_some() || !fee.tiers.is_empty() {
                let message = format!(
                    "fee {} sets `per_seat`, `free_seats`, `model` or `tiers`, which only a plan's fees support",
                    fee.id
                );
                self.problems.error(
                    &path,
                    message,
                    "move the fee to a plan, or remove these fields and set a `quantity` on the subscription",
                );
            }
            let Some(own) = self.add_fee(fee, &path, meters, skus, prices) else { continue };
            ids.entry(fee.id.as_str().into()).or_insert(fees.len() as u32);
            fees.push(own);
        }
        (fees, ids)
    }

    /// Reads a fee, and adds its meter, its SKU and a price of nothing.
    pub(in crate::pricing) fn add_fee(
        &mut self,
        fee: &FeeDocument,
        path: &crate::base::problem::DocumentPath,
        meters: &mut Vec<Meter>,
        skus: &mut Vec<Sku>,
        prices: &mut Vec<Price>,
    ) -> Option<Fee> {
        let (fee, meter, sku) = self.fee(fee, path, meters.len(), skus.len())?;
        let id = PriceId::new(sku.id.as_str()).unwrap_or_else(|_| super::unnamed());
        skus.push(Sku { price: PriceIndex(prices.len() as u32), ..sku });
        prices.push(Price::per_unit(id, Rate::ZERO));
        meters.push(meter);
        Some(fee)
    }

    fn fee(
        &mut self,
        fee: &FeeDocument,
        path: &crate::base::problem::DocumentPath,
        meter: usize,
        sku: usize,
    ) -> Option<(Fee, Meter, Sku)> {
        let id = self.read(SkuId::new(&fee.id), &path.key("id"))?;
        self.read(check_name("service", &fee.service), &path.key("service"))?;
        self.read(check_name("unit", &fee.unit), &path.key("unit"))?;
        if fee.amount.is_empty() && fee.tiers.is_empty() {
            self.problems.error(
                path,
                format!("fee {} has no `amount`", fee.id),
                "set `amount` to its price for one period",
            );
        }
        let amount = match fee.amount.as_str() {
            "" => Money::ZERO,
            text => number(text, "amount", FEE_MAX, &path.key("amount"), &mut self.problems),
        };

        // The options for proration must fit the period.
        if fee.period == FeePeriod::Once && (fee.due != FeeDue::Arrears || fee.prorate != Prorate::Days) {
            let message = format!("fee {} is a one-time fee, so it cannot be charged in advance or prorated", fee.id);
            self.problems.error(
                path,
                message,
                "remove the fields `in` and `prorate` from the fee, or use a recurring `period`",
            );
        }
        if fee.period == FeePeriod::Day
            && (fee.due != FeeDue::Arrears || fee.prorate == Prorate::None || fee.days.is_some())
        {
            let message = format!(
                "fee {} is a daily fee, so it is always charged in arrears for the days that it was active",
                fee.id
            );
            self.problems.error(path, message, "remove the fields `in`, `prorate` and `days`");
        }
        if let Some(days) = fee.days
            && (!(1..=366).contains(&days) || fee.prorate != Prorate::Days || fee.period == FeePeriod::Once)
        {
            let message = format!("fee {} cannot be prorated over a fixed period of {days} days", fee.id);
            self.problems.error(
                &path.key("days"),
                message,
                "set the fee's `days` to a value from 1 to 366, and use it only on a recurring fee with `prorate: \
                 days`",
            );
        }

        // The fee gets a meter and a SKU of its own, so that bills and scopes treat it like usage.
        let (service, usage_type): (Arc<str>, Arc<str>) = (fee.service.as_str().into(), fee.id.as_str().into());
        let own = Fee {
            sku: SkuIndex(sku as u32),
            meter: MeterIndex(meter as u32),
            amount,
            period: fee.period,
            due: fee.due,
            prorate: fee.prorate,
            days: fee.days,
        };
        let meter = Meter {
            id: self.read(MeterId::new(&fee.id), &path.key("id"))?,
            service: service.clone(),
            usage_type: usage_type.clone(),
            operation: Pattern::Any,
            region: Pattern::Any,
            aggregation: Aggregation::Sum,
            scale: 0,
            bucket: Bucket::Month,
            level: LevelDocument::default(),
            of_amount: false,
            keeps_records: false,
            spreads: false,
            each_record: None,
            is_signed: false,
            round: None,
            is_archived: false,
            attributes: Vec::new(),
            // Nothing is ever counted.
            ceiling: 0,
            chooses_tiers: false,
            names_hours: false,
            price_days: Vec::new(),
            is_rated_by_day: false,
            skus: vec![own.sku],
            skus_by_region: Lookup::default(),
            skus_of_any_region: Vec::new(),
        };
        let sku = Sku {
            id,
            name: fee.name.as_deref().map(Arc::from),
            matches: SeriesPattern {
                hours: None,
                service: Pattern::Exact(service),
                usage_type: Pattern::Exact(usage_type),
                operation: Pattern::Any,
                region: Pattern::Any,
                attributes: BTreeMap::new(),
            },
            unit: fee.unit.as_str().into(),
            convert: Convert { divide: Quantity::ONE, by_hours_of_cycle: false },
            price: PriceIndex(0),
            pools: Vec::new(),
        };
        Some((own, meter, sku))
    }
}
