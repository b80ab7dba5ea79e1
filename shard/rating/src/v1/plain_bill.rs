//! The plain writer of machine version 1: the bill of a customer with one account on simple terms, in the same bytes as
//! [`crate::fold::fold`] and `encode` make. It has no rule of its own. Ladders, fees, shares and rounding are
//! the general fold's functions; it only leaves out what one account never needs.
//!
//! Which terms it takes is in `plain_terms.rs`, its items are in `plain_items.rs`, and its bytes in `plain_codec.rs`.
//! Pages of history keep such a bill as its counters, so what this writes for a version of the machine must never
//! change.

use std::sync::Arc;

use ethnum::I256;

pub use super::plain_codec::PlainBytes;
use super::plain_codec::{PartId, PlainContent, PlainLine};
pub use super::plain_items::ItemCounter;
use super::plain_items::{ItemLists, ListedItem};
use super::plain_terms::{DayTerms, PriceList, Step};
pub use super::plain_terms::{ItemId, PlainTerms};
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity, Rate, SCALE, checked_sum};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_core::base::wide::{Rounding, divide, power_of_ten, product};
use reckoner_core::pricing::catalogue::{Catalogue, Convert};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::rate::Slice;
use reckoner_core::usage::series::Dimensions;
use reckoner_terms::contract::{Clause, Contract, Mechanism};

use crate::body::bill::{ContractVersion, Source};
use crate::body::wire::Figures;
use crate::usage::attribute::Prorata;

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
#[derive(Clone, Copy)]
pub struct PlainBody<'a> {
    /// `None`: nothing is billed.
    pub bytes: Option<PlainBytes<'a>>,
    pub payable: Money,
}

/// Writes the bills of one catalogue version and cycle.
pub struct PlainWriter {
    prices: PriceList,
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
    items: Vec<PartId>,
    /// What the lines of each item come to so far, before taxes.
    nets: Vec<Money>,
    lines: Vec<PlainLine>,
    figures: Figures,
    /// Of all lines so far.
    total: Money,
    /// What a percentage is taken off, and how it is divided; kept for their memory.
    bases: Vec<i128>,
    prorata: Prorata,
}

impl PlainWriter {
    /// `None` where no bill of that catalogue is plain, and under the rules of any later machine version.
    pub fn new(catalogue: Arc<Catalogue>, cycle: CycleId, machine: u32) -> Option<PlainWriter> {
        if supports(machine, Feature::GeneralClose) || catalogue.tax_rounding != Default::default() {
            return None;
        }
        let mut prices = PriceList::new(catalogue, cycle, machine)?;
        let rounding = prices.codec.source(&Source::Rounding, None);
        let hours = i128::from((cycle.end().0 - cycle.start().0) / HOUR);
        let (lists, counters, draft) = Default::default();
        Some(PlainWriter { prices, hours, rounding, lists, counters, draft })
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
        let total = draft.total;
        let payable = prices.catalogue.rounding.round(total)?;
        if payable != total {
            let line = PlainLine { stage: Stage::Rounding, item: None, source: self.rounding };
            draft.add(line, None, None, payable.checked_sub(total)?)?;
        }

        let version = |own: &Contract| ContractVersion { hash: customer.contract_hash, ..ContractVersion::of(own) };
        let (contract, stages, customer) =
            (terms.contract.as_ref().map(version), &terms.stages, customer.name.as_str());
        let PlainDraft { items, lines, figures, .. } = draft;
        let content = PlainContent { customer, contract, stages, items, lines, figures, total, payable };
        Some(PlainBody { bytes: Some(prices.codec.write(&content)), payable })
    }
}

/// Every step is `None` on overflow.
impl PlainDraft {
    fn clear(&mut self) {
        self.items.clear();
        self.nets.clear();
        self.lines.clear();
        self.figures.items.clear();
        self.figures.lines.clear();
        self.total = Money::ZERO;
    }

    /// Adds an item with the lines of its fees.
    fn charge_fees(&mut self, prices: &PriceList, item: &ListedItem, day: &DayTerms) -> Option<()> {
        self.begin(prices[item.id].names, (0, 0), Quantity::ZERO);
        let mut fees = day.fees.iter().filter(|fee| fee.item == item.id);
        fees.try_for_each(|fee| self.charge(fee.source, fee.quantity, fee.amount))
    }

    /// Adds an item with the lines of its price. `hours` are those of the cycle.
    fn charge_usage(&mut self, prices: &PriceList, item: &ListedItem, counted: (i128, u64), hours: i128) -> Option<()> {
        let own = &prices[item.id];
        let sku = prices.catalogue.sku(own.sku);
        let price = prices.catalogue.price(sku.price);
        let mut left = converted(counted.0, own.scale, sku.convert, hours)?;
        self.begin(own.names, counted, left);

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

    #[inline(always)]
    fn begin(&mut self, names: PartId, counted: (i128, u64), quantity: Quantity) {
        self.items.push(names);
        self.figures.item(counted, quantity);
        self.nets.push(Money::ZERO);
    }

    #[inline(always)]
    fn add(&mut self, line: PlainLine, base: Option<Money>, quantity: Option<Quantity>, amount: Money) -> Option<()> {
        self.total = self.total.checked_add(amount)?;
        self.lines.push(line);
        self.figures.line(base, quantity, amount);
        Some(())
    }

    /// Adds a line to the newest item.
    #[inline(always)]
    fn charge(&mut self, source: PartId, quantity: Quantity, amount: Money) -> Option<()> {
        let at = self.nets.len() - 1;
        self.nets[at] = self.nets[at].checked_add(amount)?;
        self.add(PlainLine { stage: Stage::Usage, item: Some(at as u32), source }, None, Some(quantity), amount)
    }

    /// Takes a share off some items together, and divides it over them.
    fn take_off(&mut self, discounted: &[bool], stage: Stage, share: Rate, source: PartId) -> Option<()> {
        let owes = |at: usize, net: Money| discounted[at] && net > Money::ZERO;
        self.bases.clear();
        self.bases.extend((0..discounted.len()).filter(|at| owes(*at, self.nets[*at])).map(|at| self.nets[at].0));
        let whole = checked_sum(self.bases.iter().copied().map(Money))?;
        self.prorata.divide(whole.share(share)?.min(whole).0, &self.bases);

        let mut next = 0;
        for at in 0..discounted.len() {
            let net = self.nets[at];
            if !owes(at, net) {
                continue;
            }
            let amount = -Money(self.prorata.parts[next]).min(net);
            next += 1;
            if !amount.is_zero() {
                self.nets[at] = net.checked_add(amount)?;
                self.add(PlainLine { stage, item: Some(at as u32), source }, Some(net), None, amount)?;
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
            let at = self.items.iter().position(|own| *own == names).unwrap_or_else(|| {
                self.begin(names, (0, 0), Quantity::ZERO);
                self.items.len() - 1
            });
            let line = PlainLine { stage: Stage::Tax, item: Some(at as u32), source: sources[rate] };
            self.add(line, Some(base), None, amount)?;
        }
        Some(())
    }
}

/// A counter in the priced unit (docs/pricing/rules/tiers-and-pools.md). `None` on overflow.
fn converted(value: i128, scale: u32, convert: Convert, hours: i128) -> Option<Quantity> {
    if convert.divide == Quantity::ONE && !convert.by_hours_of_cycle {
        return product(value, power_of_ten(SCALE - scale)).map(Quantity);
    }
    let divisor = I256::from(convert.divide.0) * I256::from(if convert.by_hours_of_cycle { hours } else { 1 });
    let scaled = I256::from(value) * I256::from(power_of_ten(2 * SCALE - scale));
    i128::try_from(divide(scaled, divisor, Rounding::HalfUp)).ok().map(Quantity)
}
