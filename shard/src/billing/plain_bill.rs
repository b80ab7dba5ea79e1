//! The plain writer: the bill of a customer with one account on simple terms, some twenty times faster than
//! [`super::fold::fold`] and `encode` make the same bytes. It has no rule of its own. Ladders, fees, shares and
//! rounding are the general fold's functions; it only leaves out what one account never needs.
//!
//! Which terms it takes is in `plain_terms.rs`, its bytes in `plain_codec.rs`. Pages of history keep such a bill as its
//! counters, so what this writes for a version of the machine must never change.

use std::sync::Arc;

use ethnum::I256;

use super::attribute::prorata;
use super::bill::{ContractVersion, Source};
use super::plain_codec::{ItemNames, PartId, PlainLine, Summary};
use super::plain_terms::{DayTerms, PriceList, Step};
pub use super::plain_terms::{ItemId, PlainTerms};
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::money::{Money, Quantity, Rate, SCALE, checked_sum};
use crate::base::time::{CycleId, HOUR, Timestamp};
use crate::base::wide::{Rounding, divide, power_of_ten};
use crate::contract::scope::Subject;
use crate::contract::terms::{Clause, Contract, Mechanism};
use crate::pricing::catalogue::{Catalogue, Convert};
use crate::pricing::order::Stage;
use crate::usage::series::Dimensions;

/// What sets one customer's bill apart from the others on its terms.
pub struct PlainCustomer<'a> {
    pub name: &'a AccountId,
    /// From when on it subscribes.
    pub since: Timestamp,
    /// Of its own contract.
    pub contract_hash: Hash,
    /// The sum at the meter's scale and the records of each item that has any.
    pub counters: &'a [(ItemId, (i128, u64))],
}

/// A body that was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlainBody<'a> {
    /// `None`: nothing is billed.
    pub bytes: Option<&'a [u8]>,
    pub payable: Money,
}

/// Writes the bills of one catalogue version and cycle.
pub struct PlainWriter {
    prices: PriceList,
    machine: u32,
    /// Of the cycle.
    hours: i128,
    rounding: PartId,
    /// Of the current bill; kept for their memory.
    items: Vec<Item>,
    taxes: Vec<ItemNames>,
    lines: Vec<PlainLine>,
}

/// A series or a fee of the current bill.
struct Item {
    id: ItemId,
    counted: (i128, u64),
    /// The time at which it meets clauses.
    at: Timestamp,
    quantity: Quantity,
    /// What its lines come to so far.
    net: Money,
}

impl PlainWriter {
    /// `None` where no bill of that catalogue is plain.
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> Option<PlainWriter> {
        let mut prices = PriceList::new(catalogue, cycle)?;
        let rounding = prices.codec.source(&Source::Rounding, None);
        let hours = i128::from((cycle.end().0 - cycle.start().0) / HOUR);
        Some(PlainWriter { prices, machine, hours, rounding, items: Vec::new(), taxes: Vec::new(), lines: Vec::new() })
    }

    /// Prepares what a meter counts; `None` where its price is not plain. Ask once and keep the answer.
    pub fn item(&mut self, meter: &str, dimensions: &Arc<Dimensions>) -> Option<ItemId> {
        self.prices.usage(meter, dimensions)
    }

    /// Prepares a standard contract as any one of its customers has it; `None` where it is not plain.
    pub fn terms(&mut self, contract: Option<Contract>) -> Option<PlainTerms> {
        PlainTerms::new(&self.prices, contract)
    }

    /// `None` where the bill is not plain after all: usage is below zero, series share a ladder, a fee may come back,
    /// or an amount overflows.
    pub fn write(&mut self, terms: &mut PlainTerms, customer: &PlainCustomer<'_>) -> Option<PlainBody<'_>> {
        let day = terms.of_day(&mut self.prices, customer.since)?;
        self.list_items(customer, day)?;
        if self.items.is_empty() {
            return Some(PlainBody { bytes: None, payable: Money::ZERO });
        }

        // Stage by stage, as the general fold goes.
        self.lines.clear();
        self.taxes.clear();
        (0..self.items.len()).try_for_each(|item| self.charge(item, day))?;
        for step in &mut day.steps {
            match step {
                Step::Percent { clause, share, source, fees } => {
                    self.take_off(customer.name, (clause, fees), *share, *source)?
                }
                Step::Tax { .. } => self.tax(customer.name, step)?,
            }
        }
        let total = checked_sum(self.lines.iter().map(|line| line.amount))?;
        let payable = self.prices.catalogue.rounding.round(total)?;
        if payable != total {
            let (stage, source, amount) = (Stage::Rounding, self.rounding, payable.checked_sub(total)?);
            self.lines.push(PlainLine { stage, item: None, source, base: None, quantity: None, amount });
        }
        Some(PlainBody { bytes: Some(self.encode(terms, customer, (total, payable))), payable })
    }

    /// Lists what was used or is subscribed to, by SKU and dimensions.
    fn list_items(&mut self, customer: &PlainCustomer<'_>, day: &DayTerms) -> Option<()> {
        let (items, prices) = (&mut self.items, &mut self.prices);
        let new = |id, counted, at| Item { id, counted, at, quantity: Quantity::ZERO, net: Money::ZERO };
        items.clear();
        // Series come newest first, and the other way round they are mostly in order already.
        for (id, counted) in customer.counters.iter().rev().filter(|(_, (value, _))| *value != 0) {
            let id = day.forms.get(&prices[*id].sku).map_or(Some(*id), |form| prices.in_plan(*id, *form))?;
            let shares_allowance =
                |other: &Item| prices[other.id].sku == prices[id].sku && day.allowances.contains_key(&prices[id].sku);
            if counted.0 < 0
                || items.iter().any(|other| prices[other.id].pool == prices[id].pool || shares_allowance(other))
            {
                return None;
            }
            items.push(new(id, *counted, day.at));
        }
        for fee in &day.fees {
            if items.iter().all(|other| other.id != fee.item) {
                items.push(new(fee.item, (0, 0), fee.part.from.max(prices.cycle.start())));
            }
        }
        let key = |item: &Item| (&prices.catalogue.sku(prices[item.id].sku).id, &prices[item.id].dimensions);
        let order = |item: &Item| prices[item.id].order;
        items.sort_by(|one, other| order(one).cmp(&order(other)).then_with(|| key(one).cmp(&key(other))));
        Some(())
    }

    /// Adds the lines of an item's price, or of its fees.
    fn charge(&mut self, at: usize, day: &DayTerms) -> Option<()> {
        let (item, lines, catalogue) = (&mut self.items[at], &mut self.lines, &self.prices.catalogue);
        let own = &self.prices[item.id];
        let mut add = |source, quantity, amount| {
            let (stage, quantity) = (Stage::Usage, Some(quantity));
            lines.push(PlainLine { stage, item: Some(at as u32), source, base: None, quantity, amount });
            item.net.checked_add(amount).map(|net| item.net = net)
        };
        if own.pool.is_none() {
            let mut fees = day.fees.iter().filter(|fee| fee.item == item.id);
            return fees.try_for_each(|fee| add(fee.source, fee.quantity, fee.amount));
        }

        let sku = catalogue.sku(own.sku);
        let price = catalogue.price(sku.price);
        item.quantity = converted(item.counted.0, own.names.scale, sku.convert, self.hours)?;
        let mut left = item.quantity;
        if let Some((units, source)) = day.allowances.get(&own.sku).filter(|_| !left.is_zero()) {
            add(*source, left.min(*units), Money::ZERO)?;
            left = left.checked_sub(left.min(*units))?;
        }
        let free = price.free_units.min(left);
        if !free.is_zero() {
            add(own.free, free, Money::ZERO)?;
        }
        let slices = price.ladder.charge(left.checked_sub(free)?)?;
        let mut slices = slices.into_iter().filter(|slice| !slice.quantity.is_zero() || !slice.amount.is_zero());
        slices.try_for_each(|slice| add(own.tiers[slice.tier], slice.quantity, slice.amount))
    }

    /// Takes a share off all items in a clause's scope together, and divides it over them.
    fn take_off(
        &mut self,
        name: &AccountId,
        (clause, fees): (&Clause, &[ItemId]),
        share: Rate,
        source: PartId,
    ) -> Option<()> {
        let holds = |item: &Item| fees.contains(&item.id) || clause.holds(&subject(&self.prices, item, name));
        let owes = |item: &Item| item.net > Money::ZERO && holds(item);
        let mut places = Vec::with_capacity(self.items.len());
        places.extend((0..self.items.len()).filter(|at| owes(&self.items[*at])));
        let bases: Vec<i128> = places.iter().map(|at| self.items[*at].net.0).collect();
        let whole = checked_sum(bases.iter().copied().map(Money))?;
        for (at, part) in places.into_iter().zip(prorata(whole.share(share)?.min(whole).0, &bases)) {
            let (base, stage) = (self.items[at].net, clause.stages()[0]);
            let amount = -Money(part).min(base);
            if !amount.is_zero() {
                self.items[at].net = base.checked_add(amount)?;
                let (item, base) = (Some(at as u32), Some(base));
                self.lines.push(PlainLine { stage, item, source, base, quantity: None, amount });
            }
        }
        Some(())
    }

    /// Adds a line for each rate and service, rounded once.
    fn tax(&mut self, name: &AccountId, step: &mut Step) -> Option<()> {
        let Step::Tax { clause: Clause { id, mechanism: Mechanism::Tax(tax), .. }, sources, items } = step else {
            return None;
        };
        let taxed = |item: &Item| {
            let rate = tax.rate_of(&subject(&self.prices, item, name))?;
            Some((rate, self.prices[item.id].dimensions.clone(), item.net))
        };
        let mut taxed: Vec<(usize, Arc<Dimensions>, Money)> = self.items.iter().filter_map(taxed).collect();
        taxed.sort_by(|one, other| (one.0, &one.1.service).cmp(&(other.0, &other.1.service)));

        for some in taxed.chunk_by(|one, next| (one.0, &one.1.service) == (next.0, &next.1.service)) {
            let (rate, service, base) = (some[0].0, &some[0].1.service, checked_sum(some.iter().map(|own| own.2))?);
            let amount = self.prices.catalogue.rounding.share(base, tax.rates[rate].share)?;
            if amount.is_zero() {
                continue;
            }
            let names = items.of(service, id, name, &mut self.prices.codec);
            let at = self.taxes.iter().position(|own| own.dimensions == names.dimensions).unwrap_or_else(|| {
                self.taxes.push(names);
                self.taxes.len() - 1
            });
            let (item, source) = (Some((self.items.len() + at) as u32), sources[rate]);
            self.lines.push(PlainLine { stage: Stage::Tax, item, source, base: Some(base), quantity: None, amount });
        }
        Some(())
    }

    fn encode(&mut self, terms: &PlainTerms, customer: &PlainCustomer<'_>, (total, payable): (Money, Money)) -> &[u8] {
        #[cfg(test)]
        injected_bug::meet(&mut self.lines);
        self.prices.codec.begin(customer.name.as_str());
        for item in &self.items {
            let names = self.prices[item.id].names;
            self.prices.codec.item(&names, item.counted, item.quantity);
        }
        let PriceList { catalogue, cycle, codec, .. } = &mut self.prices;
        self.taxes.iter().for_each(|names| codec.item(names, (0, 0), Quantity::ZERO));
        self.lines.iter().for_each(|line| codec.line(line));

        let version = |own: &Contract| ContractVersion { effective: own.effective, hash: customer.contract_hash };
        let (contract, stages, machine) = (terms.contract.as_ref().map(version), &terms.stages, self.machine);
        codec.finish(&Summary { catalogue, cycle: *cycle, machine, contract, stages, total, payable })
    }
}

/// A counter in the priced unit (BILLING.md decision 6). `None` on overflow.
fn converted(value: i128, scale: u32, convert: Convert, hours: i128) -> Option<Quantity> {
    if convert.divide == Quantity::ONE && !convert.by_hours_of_cycle {
        return value.checked_mul(power_of_ten(SCALE - scale)).map(Quantity);
    }
    let divisor = I256::from(convert.divide.0) * I256::from(if convert.by_hours_of_cycle { hours } else { 1 });
    let scaled = I256::from(value) * I256::from(power_of_ten(2 * SCALE - scale));
    i128::try_from(divide(scaled, divisor, Rounding::HalfUp)).ok().map(Quantity)
}

fn subject<'a>(prices: &'a PriceList, item: &Item, name: &'a AccountId) -> Subject<'a> {
    let own = &prices[item.id];
    let sku = prices.catalogue.sku(own.sku).id.as_str();
    Subject { sku, dimensions: &own.dimensions, account: name.as_str(), group: "", payer: name.as_str(), at: item.at }
}

/// A bug that a test injects: the first line of a bill is off by the least amount.
#[cfg(test)]
pub mod injected_bug {
    use std::cell::Cell;

    thread_local!(pub static IS_ON: Cell<bool> = const { Cell::new(false) });

    pub(super) fn meet(lines: &mut [super::PlainLine]) {
        lines.iter_mut().take(IS_ON.get().into()).for_each(|line| line.amount.0 += 1);
    }
}
