//! The last stage of a fold: each payer's draft becomes the body of a bill, with its amount payable.

use std::sync::Arc;

use reckoner_core::base::money::{Money, Quantity, checked_sum};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::contract::Contract;
use smallvec::{SmallVec, smallvec};

use crate::adjustments::paid_terms::exchange_of;
use crate::adjustments::return_rounding::ReturnRounding;
use crate::body::bill::{
    BillBody, CatalogueVersion, ContractVersion, CounterValue, Item, Line, SharedPool, Source, UnpricedUsage,
};
use crate::clauses::tax_lines::{converted_payable, without_error};
use crate::draft::{Charge, Draft};
use crate::fold_memory::{FoldMemory, SharedParts, share};
use crate::input::{FoldError, FoldInput};
use crate::invoicing::purchase_rounding::{InvoicedPart, has_invoiced, purchased, take_invoiced};
use crate::usage::precision::reliable_decimals;
use crate::usage::usage_stage::PricedSeries;

/// The inputs that all bills of a hierarchy share.
pub(crate) struct BillBuilder<'a> {
    input: &'a FoldInput<'a>,
    contract: Option<&'a Contract>,
    stages: &'a [Stage],
    used: &'a [PricedSeries<'a>],
    quantities: &'a [i128],
    pools: &'a mut [SharedPool],
    /// The number of each pool on the bill that is being built, if that has it.
    numbers: SmallVec<[Option<u32>; 8]>,
    memory: &'a mut FoldMemory,
}

impl<'a> BillBuilder<'a> {
    pub fn new(
        input: &'a FoldInput<'a>,
        (contract, stages): (Option<&'a Contract>, &'a [Stage]),
        (used, quantities, pools): (&'a [PricedSeries<'a>], &'a [i128], &'a mut [SharedPool]),
        memory: &'a mut FoldMemory,
    ) -> BillBuilder<'a> {
        let numbers = smallvec![None; pools.len()];
        BillBuilder { input, contract, stages, used, quantities, pools, numbers, memory }
    }

    /// The draft is used up.
    pub fn body(
        &mut self,
        unpriced: Vec<UnpricedUsage>,
        draft: &mut Draft<'_>,
        is_last: bool,
    ) -> Result<BillBody, FoldError> {
        let FoldInput { hierarchy, cycle, catalogue, .. } = *self.input;
        let decimals =
            reliable_decimals(self.input, self.used, draft).map(|kept| kept.max(catalogue.rounding.decimals));
        let (payer, mut lines) = (draft.payer, std::mem::take(&mut draft.lines));
        let overflow = || FoldError::Overflow { what: format!("the bill of payer {payer}") };

        // The exact total becomes the payable by conversion or by rounding.
        let total = checked_sum(lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
        let by_item = checked_sum(draft.net.iter().copied()).ok_or_else(overflow)?;
        assert!(total == by_item, "lines and items sum to the same total");
        let exchange = exchange_of(self.input, payer);
        let exact = decimals.map_or(Some(total), |decimals| without_error(total, &lines, decimals));
        let payable = exact.and_then(|exact| self.payable(draft, exchange.as_ref(), (exact, &lines)));
        let payable = payable.ok_or_else(overflow)?;
        if exchange.is_none() {
            round_to(payable, total, &mut lines).ok_or_else(overflow)?;
        }
        let whole = checked_sum(lines.iter().map(|line| line.amount)).ok_or_else(overflow)?;
        let due = if exchange.is_some() { total } else { payable };
        assert!(whole == due, "all lines sum to the payable, or to what is converted");

        let pools = self.pools_of(&mut lines, is_last);
        let items = self.items_of(draft);
        let mut stages = self.memory.stages.take(self.stages.len());
        stages.extend_from_slice(self.stages);
        let balances = match draft.balances.is_empty() {
            true => Vec::new(),
            false => std::mem::take(&mut draft.balances).into_values().collect(),
        };
        Ok(BillBody {
            root: hierarchy.root.clone(),
            payer: payer.clone(),
            pro_forma: None,
            currency: exchange.as_ref().map_or(catalogue.currency, |exchange| exchange.to),
            exchange,
            cycle,
            until: self.input.interim.then_some(self.input.until),
            catalogue: CatalogueVersion {
                name: catalogue.name.clone(),
                effective: catalogue.effective,
                hash: catalogue.hash,
            },
            contract: self.contract.map(ContractVersion::of),
            machine: self.input.rules.machine,
            stages,
            difference: None,
            refund: None,
            items,
            pools,
            lines,
            unpriced,
            balances,
            total,
            already_refunded: Money::ZERO,
            payable,
        })
    }

    /// Converts or rounds the `exact` total. `None` on overflow.
    #[inline]
    fn payable(
        &self,
        draft: &mut Draft<'_>,
        exchange: Option<&Exchange>,
        (exact, lines): (Money, &[Line]),
    ) -> Option<Money> {
        let invoiced = match has_invoiced(self.input) {
            true => purchased(draft, lines).and_then(|sum| take_invoiced(self.input, (draft, exchange), None, sum))?,
            false => InvoicedPart::default(),
        };
        let exact = exact.checked_sub(invoiced.exact)?;
        let payable = match exchange {
            Some(exchange) => converted_payable(self.input, exchange, (exact, lines))?,
            None => self.input.catalogue.rounding.round(exact)?,
        };
        if let Some(rounding) = ReturnRounding::new(self.input, exchange).filter(|_| !draft.returned.is_empty()) {
            let taxes = checked_sum(lines.iter().filter(|line| line.stage == Stage::Tax).map(|line| line.amount))?;
            rounding.post_net(draft, (exact, taxes), payable)?;
        }
        draft.returned.clear();
        payable.checked_add(invoiced.rounded)
    }

    /// The pools of a bill's own lines, numbered in order of first use. The last bill takes them without a copy.
    fn pools_of(&mut self, lines: &mut [Line], is_last: bool) -> Vec<SharedPool> {
        if self.pools.is_empty() {
            return Vec::new();
        }
        let mut listed = SmallVec::<[usize; 8]>::new();
        for index in lines.iter_mut().filter_map(|line| line.pool.as_mut()) {
            let at = *index as usize;
            *index = *self.numbers[at].get_or_insert_with(|| {
                listed.push(at);
                listed.len() as u32 - 1
            });
        }
        let mut pools = self.memory.pools.take(listed.len());
        let own = |at: &usize| {
            self.numbers[*at] = None;
            let pool = &mut self.pools[*at];
            if !is_last {
                return pool.clone();
            }
            let (keys, slices) = (std::mem::take(&mut pool.keys), std::mem::take(&mut pool.slices));
            SharedPool { id: pool.id.clone(), keys, quantity: pool.quantity, slices }
        };
        pools.extend(listed.iter().map(own));
        pools
    }

    fn items_of(&mut self, draft: &mut Draft<'_>) -> Vec<Item> {
        let (mut items, mut spare) = (self.memory.items.take(draft.net.len()), std::mem::take(&mut self.memory.shared));
        items.extend(draft.items.iter().map(|index| self.item(*index, spare.pop())));
        let no_unit = |(_, unit): SharedParts| Some(unit).filter(|unit| unit.is_empty());
        items.extend(draft.charges.drain(..).map(|charge| charged_item(charge, spare.pop().and_then(no_unit))));
        self.memory.shared = spare;
        items
    }

    #[inline]
    fn item(&self, index: usize, spare: Option<SharedParts>) -> Item {
        let (used, (dimensions, unit)) = (&self.used[index], spare.unzip());
        let (meter, sku) = (self.input.catalogue.meter(used.measured.meter), self.input.catalogue.sku(used.sku));
        let (account, dimensions) = (used.series.account.clone(), share(&used.series.dimensions, dimensions));
        Item {
            series: SeriesKey { account, dimensions },
            meter: Some(meter.id.clone()),
            sku: sku.id.clone(),
            unit: share(&sku.unit, unit),
            counted: CounterValue { value: used.measured.shown, scale: meter.scale, records: used.records },
            quantity: Quantity(self.quantities[index]),
        }
    }
}

/// The item for a charge that a clause makes.
pub(crate) fn item_of(charge: Charge) -> Item {
    charged_item(charge, None)
}

/// `no_unit` is an empty text, if the caller has one to spare.
#[inline]
fn charged_item(charge: Charge, no_unit: Option<Arc<str>>) -> Item {
    Item {
        series: charge.series,
        meter: None,
        sku: charge.clause.into(),
        unit: no_unit.unwrap_or_default(),
        counted: CounterValue::default(),
        quantity: Quantity::ZERO,
    }
}

/// The last stage: from the exact total to the payable, by a line of its own where they differ.
pub(crate) fn round(total: Money, rule: &RoundingRule, lines: &mut Vec<Line>) -> Option<Money> {
    round_to(rule.round(total)?, total, lines)
}

fn round_to(payable: Money, total: Money, lines: &mut Vec<Line>) -> Option<Money> {
    let amount = payable.checked_sub(total)?;
    if !amount.is_zero() {
        lines.push(Line {
            id: lines.len() as u32 + 1,
            stage: Stage::Rounding,
            item: None,
            source: Source::Rounding,
            quantity: None,
            rate: None,
            amount,
            pool: None,
            slice: None,
        });
    }
    Some(payable)
}
