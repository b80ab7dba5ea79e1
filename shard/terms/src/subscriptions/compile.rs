//! From a contract document's subscriptions to those that count: who, what and when, checked against a catalogue.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use reckoner_core::base::id::{AccountId, ClauseId, SkuId};
use reckoner_core::base::money::Quantity;
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::compile::ladder::number;
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::limits::{FEE_QUANTITY_MAX, SUBSCRIPTIONS_MAX};
use reckoner_core::pricing::pool::SplitKey;

use super::subscription::{SubscribedItem, Subscriber, Subscription};
use crate::compile::{Compiler, Entries};
use crate::document::{ANY_CUSTOMER, ContractDocument, SubscriptionDocument};

/// A subscription depends on no other terms of its contract than the other subscriptions.
static NO_TERMS: LazyLock<ContractDocument> = LazyLock::new(|| {
    ContractDocument::empty(&AccountId::new(ANY_CUSTOMER).expect("it is a name"), CycleId::FIRST, CycleId::FIRST)
});

impl SubscriptionDocument {
    /// Compiles one of a customer's `subscriptions` without a catalogue. `None` if it is invalid.
    pub(crate) fn read(&self, root: &AccountId, subscriptions: &[SubscriptionDocument]) -> Option<Subscription> {
        let work = Work::trusting(0);
        let mut compiler = Compiler::new(&NO_TERMS, None, None, &work);
        compiler.entries = Entries { root, subscriptions, ..compiler.entries };
        compiler.subscription(self, &DocumentPath::top()).filter(|_| !compiler.problems.has_errors())
    }
}

impl Compiler<'_> {
    pub(crate) fn subscriptions(&mut self) -> Vec<Option<Subscription>> {
        let written = self.entries.subscriptions;
        let top = DocumentPath::top().key("subscriptions");
        if written.len() > SUBSCRIPTIONS_MAX {
            let message =
                format!("the contract has {} subscriptions, but the limit is {SUBSCRIPTIONS_MAX}", written.len());
            self.problems.error(
                &top,
                message,
                "combine the subscriptions of each payer or billing group into one subscription with a `quantity`",
            );
        }
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        let mut subscriptions = Vec::with_capacity(written.len());
        for (index, subscription) in written.iter().enumerate() {
            let path = top.index(index);
            if let Some(first) = seen.insert(&subscription.id, index) {
                let message =
                    format!("subscription {} is declared twice, first at subscriptions[{first}]", subscription.id);
                self.problems.error(&path.key("id"), message, "give each subscription a unique id");
            }
            subscriptions.push(self.subscription(subscription, &path));
        }
        subscriptions
    }

    pub(crate) fn subscription(
        &mut self,
        document: &SubscriptionDocument,
        path: &DocumentPath,
    ) -> Option<Subscription> {
        let own = &document.id;
        let id = ClauseId::new(own).map_err(|error| self.problems.refuse(&path.key("id"), error)).ok();

        // The subscriber is one account, or one group of a payer.
        let who = match (&document.account, &document.payer, &document.group) {
            (Some(account), None, None) | (None, Some(account), None) => Some(Subscriber::Account(account.clone())),
            (None, None, None) => Some(Subscriber::Account(self.entries.root.clone())),
            (None, Some(payer), Some(group)) => Some(Subscriber::Group(payer.clone(), group.clone())),
            _ => {
                self.problems.error(
                    path,
                    format!("subscription {own} does not identify a single subscriber"),
                    "to name the subscriber, set either `account` alone, `payer` alone, or both `group` and `payer`",
                );
                None
            }
        };

        // A reservation that ends with its start is withdrawn. Only the catalogue tells which plan is one.
        if document.plan.is_none() || document.to != Some(document.from) {
            self.check_start_before_end(document, path);
        }

        // The subscription takes a plan, a quantity of a fee or one SKU.
        let quantity = document.quantity.as_ref().map_or(Quantity::ONE, |text| {
            number(text, "quantity", FEE_QUANTITY_MAX, &path.key("quantity"), &mut self.problems)
        });
        if document.plan.is_none() {
            self.check_no_plan(document, path);
        }
        let what = match (&document.plan, &document.fee, &document.sku) {
            (Some(plan), None, None) => {
                Some(SubscribedItem::Plan(Box::new(self.subscribed_plan(document, plan, path))))
            }
            (None, Some(fee), None) => self.subscribed_fee(own, fee, quantity, path),
            (None, None, Some(sku)) => {
                if document.quantity.is_some() {
                    let message =
                        format!("subscription {own} sets a quantity for SKU {sku}, but only a fee can have a quantity");
                    self.problems.error(&path.key("quantity"), message, "remove `quantity`");
                }
                self.subscribed_sku(own, sku, path)
            }
            _ => {
                let message = format!("subscription {own} must name exactly one plan, fee or SKU");
                self.problems.error(path, message, "set one of `plan`, `fee` and `sku`");
                None
            }
        };

        let at_once = document.at_once;
        if at_once && document.sku.is_some() {
            self.problems.error(
                &path.key("at_once"),
                format!("subscription {} sets `at_once`, which applies only to a fee or a plan", document.id),
                "remove `at_once`; a subscription to a SKU is always charged on the regular bill for the cycle",
            );
        }
        let span = Span { from: document.from, to: document.to };
        Some(Subscription { id: id?, who: who?, what: what?, span, at_once })
    }

    pub(super) fn check_start_before_end(&mut self, document: &SubscriptionDocument, path: &DocumentPath) {
        if let Some(to) = document.to.filter(|to| *to <= document.from) {
            let message = format!(
                "subscription {} would never be active, because its start ({}) is not before its end ({to})",
                document.id, document.from
            );
            self.problems.error(&path.key("to"), message, "set `to` to the day after the last active day");
        }
    }

    fn subscribed_fee(
        &mut self,
        own: &str,
        fee: &str,
        quantity: Quantity,
        path: &DocumentPath,
    ) -> Option<SubscribedItem> {
        let path = path.key("fee");
        if let Some(catalogue) = self.catalogue.filter(|catalogue| catalogue.fee_by_id(fee).is_none()) {
            let message = format!(
                "subscription {own} refers to fee '{fee}', which does not exist in catalogue {}",
                catalogue.name
            );
            let help = "add the fee to `fees` in the catalogue, or correct the name";
            self.problems.error(&path, message, self.spelling.help(fee, catalogue.fee_ids(), help));
        }
        let id = SkuId::new(fee).map_err(|error| self.problems.refuse(&path, error)).ok();
        Some(SubscribedItem::Fee(id?, quantity))
    }

    fn subscribed_sku(&mut self, own: &str, sku: &str, path: &DocumentPath) -> Option<SubscribedItem> {
        let path = path.key("sku");
        if let Some(catalogue) = self.catalogue {
            self.check_sku(own, sku, catalogue, &path);
        }
        let id = SkuId::new(sku).map_err(|error| self.problems.refuse(&path, error)).ok();
        Some(SubscribedItem::Sku(id?))
    }

    /// A SKU can be subscribed to where its price charges for nothing, and it is plain which pool is meant.
    fn check_sku(&mut self, own: &str, id: &str, catalogue: &Catalogue, path: &DocumentPath) {
        let Some(sku) = catalogue.sku_by_id(id).map(|index| catalogue.sku(index)) else {
            let message = format!(
                "subscription {own} refers to SKU '{id}', which does not exist in catalogue {}",
                catalogue.name
            );
            let known = catalogue.skus().iter().map(|sku| sku.id.as_str());
            return self.problems.error(path, message, self.spelling.help(id, known, "correct the name"));
        };

        // The subscription must affect the price, and the pool must last exactly one cycle.
        let price = catalogue.price(sku.price);
        let prorates = price.prorate_limits != Prorate::None;
        if price.minimum.is_zero() && !price.flat_when_zero && !prorates {
            self.problems.error(
                path,
                format!(
                    "subscription {own} to SKU {id} has no effect, because price {} sets none of `minimum`, \
                     `flat_when_zero` and `prorate_limits`",
                    price.id
                ),
                "set `minimum`, `flat_when_zero` or `prorate_limits` on the SKU's price, or subscribe to a catalogue \
                 `fee` instead of the SKU",
            );
        }
        if price.period != PoolPeriod::Cycle {
            self.problems.error(
                path,
                format!(
                    "subscription {own} cannot use SKU {id}, because the SKU's price adds up usage over a period other \
                     than the billing cycle"
                ),
                "set `period: cycle` in the `pool` of the SKU's price, or subscribe to a catalogue `fee` instead of \
                 the SKU",
            );
        }

        // Without usage, only the SKU and the subscriber can identify the pool.
        for key in &price.split_by.0 {
            let is_plain = match key {
                SplitKey::Region => sku.matches.region.exact().is_some(),
                SplitKey::Service => sku.matches.service.exact().is_some(),
                SplitKey::Attribute(name) => {
                    sku.matches.attributes.get(name).is_some_and(|pattern| pattern.exact().is_some())
                }
                SplitKey::Customer | SplitKey::Payer | SplitKey::Group | SplitKey::Account | SplitKey::Sku => true,
            };
            if !is_plain {
                self.problems.error(
                    path,
                    format!(
                        "subscription {own} is ambiguous: the price of SKU {id} is computed separately for each {key}, \
                         and the SKU can match more than one {key}"
                    ),
                    format!(
                        "use a SKU that matches exactly one {key}, or subscribe to a catalogue `fee` instead of the \
                         SKU"
                    ),
                );
            }
        }
    }
}
