//! Finds the days of a cycle that a usage line is for, if the customer's plans or the line's price change within it.

use std::collections::BTreeSet;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{GroupName, PriceId};
use reckoner_core::base::time::{DAY, HOUR, Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, Price};
use reckoner_rating::body::bill::{Line, PricePart, Source};
use reckoner_rating::plans::plan_terms::{PlanTerms, User, expand};
use reckoner_terms::contract::Contract;
use serde_json::json;

use super::issued::Invoice;
use super::itemized::span;

/// The service periods of one bill's usage lines.
pub(super) struct UsagePeriods<'i> {
    invoice: &'i Invoice,
    cycle: Period,
    plans: Option<Plans<'i>>,
}

struct Plans<'i> {
    catalogue: &'i Catalogue,
    terms: PlanTerms,
    /// The billing groups that subscribe. A bill does not record which group an account is in.
    groups: BTreeSet<GroupName>,
}

impl<'i> UsagePeriods<'i> {
    pub fn of(invoice: &'i Invoice) -> UsagePeriods<'i> {
        UsagePeriods { invoice, cycle: invoice.calendar.period(invoice.body.cycle), plans: Plans::of(invoice) }
    }

    /// The local days from the first to the last on which the line's price applied. `None` for the whole cycle.
    pub fn of_line(&self, line: &Line) -> Option<Period> {
        let under_plans = self.plans.as_ref().and_then(|plans| self.under_plans(plans, line));
        under_plans.or_else(|| self.invoice.rate_period(line)).filter(|period| *period != self.cycle)
    }

    fn under_plans(&self, Plans { catalogue, terms, groups }: &Plans<'_>, line: &Line) -> Option<Period> {
        let (body, item) = (&self.invoice.body, self.invoice.body.item(line)?);
        // On an old bill, the last plan prices all usage of a meter without daily totals.
        let meter = catalogue.meter_by_id(item.meter.as_ref()?.as_str())?;
        let sku =
            catalogue.sku_by_id(item.sku.as_str()).filter(|_| catalogue.meter(meter).splits_by_day(body.rules()))?;

        let id: &PriceId = match &line.source {
            Source::FreePool { pool } => {
                return span(terms.grants.iter().flat_map(|grant| grant.times_under(pool, sku)));
            }
            Source::PricePart { part: PricePart::YearToDate | PricePart::AsPaid, .. } => return None,
            Source::Price { price, .. } | Source::FreeUnits { price } | Source::PricePart { price, .. } => price,
            _ => return None,
        };
        [None].into_iter().chain(groups.iter().map(Some)).find_map(|group| {
            let user = User { account: &item.series.account, group, payer: &body.payer, root: &body.root };
            let starts = (self.cycle.from.0..self.cycle.until.0).step_by(DAY as usize).map(Timestamp);
            let days = starts.filter(|day| {
                let price = catalogue.price(catalogue.sku(terms.sku_at(user, sku, *day)).price);
                price.id == *id && self.has_rate(price, line, *day)
            });
            span(days.map(|from| Period { from, until: Timestamp(from.0 + DAY) }))
        })
    }

    /// All versions of a plan give a price the same id, so only the rate tells their lines apart.
    fn has_rate(&self, price: &Price, line: &Line, day: Timestamp) -> bool {
        let Source::Price { tier, .. } = &line.source else { return true };
        let has_begun = |(hour, _): &(u32, _)| self.cycle.from.0 + i64::from(*hour) * HOUR <= day.0;
        let ladder = price.ladders(&self.cycle).into_iter().rfind(has_begun);
        let step = ladder.and_then(|(_, ladder)| ladder.tiers.get(tier.index as usize - 1));
        step.is_some_and(|step| line.rate.is_none_or(|rate| rate == step.rate))
    }
}

impl<'i> Plans<'i> {
    /// `None` without plans, and for the bills of older machine versions, whose reprints must not change.
    fn of(invoice: &'i Invoice) -> Option<Plans<'i>> {
        let body = &invoice.body;
        let contract = Contract::read(invoice.contract.as_ref().filter(|_| body.rules().prints_details)?).ok()?;
        let subscribers = Vec::from_iter(contract.plans().map(|(subscription, _)| &subscription.who));
        let catalogue = subscribers.first().and_then(|_| invoice.seller.catalogue_with_plans())?;

        // Plans need the hierarchy only for its calendar and its subscribers.
        let accounts = subscribers.iter().map(|who| who.account()).filter(|account| **account != body.root);
        let accounts = Vec::from_iter(BTreeSet::from_iter(accounts).into_iter().map(|id| json!({ "id": id })));
        let document = json!({
            "kind": "Hierarchy", "customer": body.root, "catalogue": body.catalogue.name, "accounts": accounts,
            "cycles": { "first": body.cycle },
        });
        let mut hierarchy = Hierarchy::create(&serde_json::from_str(&document.to_string()).ok()?);
        hierarchy.calendar = invoice.calendar.clone();

        let (_, terms) = expand(&contract, catalogue, &hierarchy, (body.cycle, body.rules()))?;
        Some(Plans { catalogue, terms, groups: subscribers.iter().filter_map(|who| who.group().cloned()).collect() })
    }
}
