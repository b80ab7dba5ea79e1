//! Which items a plain bill has, in which order, and which clauses meet them. That follows from a customer's terms and
//! from what it has used, and not from how much, so many bills share one list. Amounts are in `plain_bill.rs`.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::scope::Subject;

use super::memo::Memo;
use super::plain_codec::PartId;
use super::plain_terms::{DayTerms, ItemId, PriceList, Step};

/// An item with its sum at the meter's scale and its records.
pub type ItemCounter = (ItemId, (i128, u64));

/// A series or a fee.
#[derive(Clone, Copy)]
pub(super) struct ListedItem {
    pub id: ItemId,
    /// Its position among the counters; `None` of a fee.
    pub counter: Option<u32>,
    /// The time at which it meets clauses.
    at: Timestamp,
    /// The units of its allowance, and the source of their line.
    pub allowance: Option<(Quantity, PartId)>,
}

/// The items of a bill, by SKU and dimensions.
#[derive(Clone, Default)]
pub(super) struct ItemList {
    is_plain: bool,
    pub items: Vec<ListedItem>,
    /// By step and then by item: whether the step takes a percentage off the item.
    discounted: Vec<bool>,
}

/// The lists that a writer has made.
#[derive(Default)]
pub(super) struct ItemLists(Memo<ItemList>);

impl ItemLists {
    /// The list of a customer whose `counters` are not zero. `None` where series share a ladder or an allowance, or
    /// where the price of a plan is not plain.
    pub fn of(
        &mut self,
        prices: &mut PriceList,
        day: &DayTerms,
        name: &AccountId,
        counters: &[ItemCounter],
    ) -> Option<&ItemList> {
        let key = |key: &mut Vec<u32>| {
            let name = name.as_str();
            key.push(day.number);
            key.extend(day.member_scopes.iter().map(|scope| u32::from(scope.matches_member(name, "", name))));
            key.extend(counters.iter().map(|(id, _)| id.0));
        };
        let list = self.0.get(key, |list| list.is_plain = list.fill(prices, day, name, counters).is_some());
        list.is_plain.then_some(list)
    }
}

impl ItemList {
    /// By item: whether a step of the terms takes a percentage off it.
    pub fn discounted_by(&self, step: usize) -> &[bool] {
        &self.discounted[step * self.items.len()..][..self.items.len()]
    }

    fn fill(
        &mut self,
        prices: &mut PriceList,
        day: &DayTerms,
        name: &AccountId,
        counters: &[ItemCounter],
    ) -> Option<()> {
        let ItemList { items, discounted, .. } = self;
        items.clear();
        discounted.clear();

        for (counter, (id, _)) in (0..).zip(counters) {
            let id = day.forms.get(&prices[*id].sku).map_or(Some(*id), |form| prices.in_plan(*id, *form))?;
            let (own, mut others) = (&prices[id], items.iter().map(|other| &prices[other.id]));
            let allowance = day.allowances.get(&own.sku).copied();
            if others.any(|other| other.pool == own.pool || other.sku == own.sku && allowance.is_some()) {
                return None;
            }
            items.push(ListedItem { id, counter: Some(counter), at: day.at, allowance });
        }
        for fee in &day.fees {
            if items.iter().all(|other| other.id != fee.item) {
                let at = fee.part.from.max(prices.cycle.start());
                items.push(ListedItem { id: fee.item, counter: None, at, allowance: None });
            }
        }

        let key = |item: &ListedItem| (&prices.catalogue.sku(prices[item.id].sku).id, &prices[item.id].dimensions);
        let order = |item: &ListedItem| prices[item.id].order;
        items.sort_by(|one, other| order(one).cmp(&order(other)).then_with(|| key(one).cmp(&key(other))));

        for step in &day.steps {
            discounted.extend(items.iter().map(|item| match step {
                Step::Percent { clause, fees, .. } => {
                    fees.contains(&item.id) || clause.holds(&item.subject(prices, name))
                }
                Step::Tax { .. } => false,
            }));
        }
        Some(())
    }
}

impl ListedItem {
    pub fn subject<'a>(&self, prices: &'a PriceList, name: &'a AccountId) -> Subject<'a> {
        let (own, name) = (&prices[self.id], name.as_str());
        let sku = prices.catalogue.sku(own.sku).id.as_str();
        Subject {
            sku,
            dimensions: &own.dimensions,
            account: name,
            group: "",
            payer: name,
            at: self.at,
            has_seller: false,
        }
    }
}
