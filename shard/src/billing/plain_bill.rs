//! The plain writer: the bill of a customer with one account on simple terms, some twenty times faster than
//! [`super::fold::fold`] and `encode` make the same bytes. It has no rule of its own. Ladders, fees, shares and
//! rounding are the general fold's functions; it only leaves out what one account never needs.
//!
//! Which terms it takes is in `plain_terms.rs`, its items are in `plain_items.rs`, and its bytes in `plain_codec.rs`.
//! Pages of history keep such a bill as its counters, so what this writes for a version of the machine must never
//! change.

use std::sync::Arc;

use ethnum::I256;

use super::attribute::prorata;
use super::bill::{ContractVersion, Source};
use super::plain_codec::{PartId, PlainItem, PlainLine, Summary};
pub use super::plain_items::ItemCounter;
use super::plain_items::{ItemLists, ListedItem};
use super::plain_terms::{DayTerms, PriceList, Step};
pub use super::plain_terms::{ItemId, PlainTerms};
use crate::base::hash::Hash;
use crate::base::id::AccountId;
use crate::base::money::{Money, Quantity, Rate, SCALE, checked_sum};
use crate::base::time::{CycleId, HOUR, Timestamp};
use crate::base::wide::{Rounding, divide, power_of_ten, product};
use crate::contract::terms::{Clause, Contract, Mechanism};
use crate::pricing::catalogue::{Catalogue, Convert};
use crate::pricing::order::Stage;
use crate::pricing::rate::Slice;
use crate::usage::series::Dimensions;

/// What sets one customer's bill apart from the others on its terms.
pub struct PlainCustomer<'a> {
    pub name: &'a AccountId,
    /// From when on it subscribes.
    pub since: Timestamp,
    /// Of its own contract.
    pub contract_hash: Hash,
    /// Of each item that has records.
    pub counters: &'a [ItemCounter],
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
    lists: ItemLists,
    /// Of the current bill; kept for their memory.
    counters: Vec<ItemCounter>,
    draft: PlainDraft,
}

/// The current bill.
#[derive(Default)]
struct PlainDraft {
    /// Those of its list, then those of taxes.
    items: Vec<PlainItem>,
    /// What the lines of each listed item come to so far.
    nets: Vec<Money>,
    lines: Vec<PlainLine>,
    /// What a percentage is taken off; kept for its memory.
    bases: Vec<i128>,
}

impl PlainWriter {
    /// `None` where no bill of that catalogue is plain.
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> Option<PlainWriter> {
        let mut prices = PriceList::new(catalogue, cycle)?;
        let rounding = prices.codec.source(&Source::Rounding, None);
        let hours = i128::from((cycle.end().0 - cycle.start().0) / HOUR);
        let (lists, counters, draft) = Default::default();
        Some(PlainWriter { prices, machine, hours, rounding, lists, counters, draft })
    }

    /// How many items it has prepared. Its memory grows with them.
    pub fn prepared(&self) -> usize {
        self.prices.prepared()
    }

    /// Prepares what a meter counts; `None` where its price is not plain. The answer never changes.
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
        let PlainWriter { prices, counters, draft, .. } = self;
        counters.clear();
        counters.extend(customer.counters.iter().filter(|(_, (value, _))| *value != 0));
        if counters.iter().any(|(_, (value, _))| *value < 0) {
            return None;
        }

        // Customers who have used the same things share a list, whichever they have used first.
        counters.sort_unstable_by_key(|(id, _)| *id);
        let day = terms.of_day(prices, customer.since)?;
        let list = self.lists.of(prices, day, customer.name, counters)?;
        if list.items.is_empty() {
            return Some(PlainBody { bytes: None, payable: Money::ZERO });
        }

        // Stage by stage, as the general fold goes.
        draft.clear();
        for item in &list.items {
            match item.counter {
                Some(at) => draft.charge_usage(prices, item, counters[at as usize].1, self.hours)?,
                None => draft.charge_fees(prices, item, day)?,
            }
        }
        for (at, step) in day.steps.iter_mut().enumerate() {
            match *step {
                Step::Percent { stage, share, source, .. } => {
                    draft.take_off(list.discounted_by(at), stage, share, source)?
                }
                Step::Tax { .. } => draft.tax(prices, &list.items, customer.name, step)?,
            }
        }
        let total = checked_sum(draft.lines.iter().map(|line| line.amount))?;
        let payable = prices.catalogue.rounding.round(total)?;
        if payable != total {
            let (stage, source, amount) = (Stage::Rounding, self.rounding, payable.checked_sub(total)?);
            draft.lines.push(PlainLine { stage, item: None, source, base: None, quantity: None, amount });
        }
        Some(PlainBody { bytes: Some(self.encode(terms, customer, (total, payable))), payable })
    }

    fn encode(&mut self, terms: &PlainTerms, customer: &PlainCustomer<'_>, (total, payable): (Money, Money)) -> &[u8] {
        #[cfg(test)]
        injected_bug::meet(&mut self.draft.lines);
        let PriceList { catalogue, cycle, codec, .. } = &mut self.prices;
        let version = |own: &Contract| ContractVersion { effective: own.effective, hash: customer.contract_hash };
        let (contract, stages, machine) = (terms.contract.as_ref().map(version), &terms.stages, self.machine);
        let summary = Summary { catalogue, cycle: *cycle, machine, contract, stages, total, payable };
        codec.write(customer.name.as_str(), &self.draft.items, &self.draft.lines, &summary)
    }
}

/// Every step is `None` on overflow.
impl PlainDraft {
    fn clear(&mut self) {
        self.items.clear();
        self.nets.clear();
        self.lines.clear();
    }

    /// Adds an item with the lines of its fees.
    fn charge_fees(&mut self, prices: &PriceList, item: &ListedItem, day: &DayTerms) -> Option<()> {
        self.begin(PlainItem::uncounted(prices[item.id].names));
        let mut fees = day.fees.iter().filter(|fee| fee.item == item.id);
        fees.try_for_each(|fee| self.charge(fee.source, fee.quantity, fee.amount))
    }

    /// Adds an item with the lines of its price. `hours` are those of the cycle.
    fn charge_usage(&mut self, prices: &PriceList, item: &ListedItem, counted: (i128, u64), hours: i128) -> Option<()> {
        let own = &prices[item.id];
        let sku = prices.catalogue.sku(own.sku);
        let price = prices.catalogue.price(sku.price);
        let mut left = converted(counted.0, own.scale, sku.convert, hours)?;
        self.begin(PlainItem { names: own.names, counted, quantity: left });

        if let Some((units, source)) = item.allowance.filter(|_| !left.is_zero()) {
            self.charge(source, left.min(units), Money::ZERO)?;
            left = left.checked_sub(left.min(units))?;
        }
        let free = price.free_units.min(left);
        if !free.is_zero() {
            self.charge(own.free, free, Money::ZERO)?;
        }
        let charge = |slice: Slice| self.charge(own.tiers[slice.tier], slice.quantity, slice.amount);
        price.ladder.for_each_slice(left.checked_sub(free)?, charge)
    }

    fn begin(&mut self, item: PlainItem) {
        self.items.push(item);
        self.nets.push(Money::ZERO);
    }

    /// Adds a line to the newest item.
    #[inline(always)]
    fn charge(&mut self, source: PartId, quantity: Quantity, amount: Money) -> Option<()> {
        let (stage, at, quantity) = (Stage::Usage, self.nets.len() - 1, Some(quantity));
        self.nets[at] = self.nets[at].checked_add(amount)?;
        self.lines.push(PlainLine { stage, item: Some(at as u32), source, base: None, quantity, amount });
        Some(())
    }

    /// Takes a share off some items together, and divides it over them.
    fn take_off(&mut self, discounted: &[bool], stage: Stage, share: Rate, source: PartId) -> Option<()> {
        let owes = |at: usize, net: Money| discounted[at] && net > Money::ZERO;
        self.bases.clear();
        self.bases.extend(self.nets.iter().enumerate().filter(|(at, net)| owes(*at, **net)).map(|(_, net)| net.0));
        let whole = checked_sum(self.bases.iter().copied().map(Money))?;

        let parts = prorata(whole.share(share)?.min(whole).0, &self.bases);
        for ((at, net), part) in self.nets.iter_mut().enumerate().filter(|(at, net)| owes(*at, **net)).zip(parts) {
            let (item, base, amount) = (Some(at as u32), Some(*net), -Money(part).min(*net));
            if !amount.is_zero() {
                *net = net.checked_add(amount)?;
                self.lines.push(PlainLine { stage, item, source, base, quantity: None, amount });
            }
        }
        Some(())
    }

    /// Adds a line for each rate and service, rounded once.
    fn tax(&mut self, prices: &mut PriceList, listed: &[ListedItem], name: &AccountId, step: &mut Step) -> Option<()> {
        let Step::Tax { clause: Clause { id, mechanism: Mechanism::Tax(tax), .. }, sources, items } = step else {
            return None;
        };
        let taxed = |(item, net): (&ListedItem, &Money)| {
            Some((tax.rate_of(&item.subject(prices, name))?, prices[item.id].dimensions.clone(), *net))
        };
        let mut taxed: Vec<(usize, Arc<Dimensions>, Money)> = listed.iter().zip(&self.nets).filter_map(taxed).collect();
        taxed.sort_by(|one, other| (one.0, &one.1.service).cmp(&(other.0, &other.1.service)));

        for some in taxed.chunk_by(|one, next| (one.0, &one.1.service) == (next.0, &next.1.service)) {
            let (rate, service, base) = (some[0].0, &some[0].1.service, checked_sum(some.iter().map(|own| own.2))?);
            let amount = prices.catalogue.rounding.share(base, tax.rates[rate].share)?;
            if amount.is_zero() {
                continue;
            }
            let names = items.of(service, id, name, &mut prices.codec);
            let at = self.items.iter().position(|own| own.names == names).unwrap_or_else(|| {
                self.items.push(PlainItem::uncounted(names));
                self.items.len() - 1
            });
            let (item, source) = (Some(at as u32), sources[rate]);
            self.lines.push(PlainLine { stage: Stage::Tax, item, source, base: Some(base), quantity: None, amount });
        }
        Some(())
    }
}

/// A counter in the priced unit (BILLING.md decision 6). `None` on overflow.
fn converted(value: i128, scale: u32, convert: Convert, hours: i128) -> Option<Quantity> {
    if convert.divide == Quantity::ONE && !convert.by_hours_of_cycle {
        return product(value, power_of_ten(SCALE - scale)).map(Quantity);
    }
    let divisor = I256::from(convert.divide.0) * I256::from(if convert.by_hours_of_cycle { hours } else { 1 });
    let scaled = I256::from(value) * I256::from(power_of_ten(2 * SCALE - scale));
    i128::try_from(divide(scaled, divisor, Rounding::HalfUp)).ok().map(Quantity)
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
