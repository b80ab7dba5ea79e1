//! The amounts that were already invoiced when a top-up or a coupon was granted. Each further bill rates its cycle
//! again, so without them a grant would rewrite the cycle's earlier invoices.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, SkuId};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::series::SeriesKey;

use super::grants::{GrantsDocument, InvoicedDocument, InvoicedFee};

/// The charges that a settled amount belongs to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SettledCharge {
    Fee(InvoicedFee),
    Item(SeriesKey, SkuId),
    /// Without its fees.
    Service(String),
}

/// Amounts of a cycle's charges that were settled in money, by payer and in the catalogue's currency.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettledAmounts(pub BTreeMap<AccountId, BTreeMap<SettledCharge, Money>>);

/// The invoices of one cycle before a grant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EarlierInvoices {
    /// For a top-up, its amount together with all later top-ups of the prepayment.
    pub topped_up_since: Money,
    pub invoiced: SettledAmounts,
    pub credited: SettledAmounts,
}

/// The facts that were recorded with the grants of a contract.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrantHistory {
    /// The invoices before them, by cycle and clause, oldest first.
    invoices: BTreeMap<CycleId, BTreeMap<String, Vec<EarlierInvoices>>>,
    months: BTreeMap<String, u32>,
}

impl GrantHistory {
    /// `amount` reads an amount of the entry at a position.
    pub(crate) fn compile(
        grants: &GrantsDocument,
        mut amount: impl FnMut(usize, &'static str, &str) -> Money,
    ) -> GrantHistory {
        let (mut history, mut sums, mut since) = (GrantHistory::default(), BTreeMap::new(), BTreeMap::new());
        for top_up in grants.top_ups.iter().rev().take_while(|_| !grants.invoiced.is_empty()) {
            let sum: &mut Money = sums.entry(&top_up.prepayment).or_default();
            sum.0 = sum.0.saturating_add(top_up.amount.parse::<Money>().unwrap_or_default().0);
            since.insert(&top_up.id, *sum);
        }
        for (position, entry) in grants.invoiced.iter().enumerate() {
            let topped_up_since = entry.top_up.as_ref().and_then(|id| since.get(id)).copied().unwrap_or_default();
            let all = history.invoices.entry(entry.cycle).or_default().entry(entry.clause.clone()).or_default();
            let at = all.binary_search_by(|known| topped_up_since.cmp(&known.topped_up_since)).unwrap_or_else(|at| {
                all.insert(at, EarlierInvoices { topped_up_since, ..EarlierInvoices::default() });
                at
            });
            let charge =
                entry.fee.clone().map_or_else(|| SettledCharge::Service(entry.service.clone()), SettledCharge::Fee);
            if let Some(credited) = &entry.credited {
                all[at].credited.insert(&entry.payer, charge.clone(), amount(position, "credited", credited));
            }
            all[at].invoiced.insert(&entry.payer, charge, amount(position, "amount", &entry.amount));
        }
        history.months = grants.durations.iter().map(|duration| (duration.clause.clone(), duration.months)).collect();
        history
    }

    /// The months of a grant, if they were recorded.
    pub fn months(&self, clause: &str) -> Option<u32> {
        self.months.get(clause).copied()
    }

    pub fn of(&self, clause: &str, cycle: CycleId) -> &[EarlierInvoices] {
        self.invoices.get(&cycle).and_then(|clauses| clauses.get(clause)).map_or(&[], Vec::as_slice)
    }
}

impl SettledAmounts {
    pub fn insert(&mut self, payer: &AccountId, charge: SettledCharge, amount: Money) {
        self.0.entry(payer.clone()).or_default().insert(charge, amount);
    }

    /// The amounts of a payer's fees, each with its plan subscription.
    pub fn plan_fees<'s>(&'s self, payer: &AccountId) -> impl Iterator<Item = (&'s str, i128)> + use<'s> {
        self.0.get(payer).into_iter().flatten().filter_map(|(charge, amount)| match charge {
            SettledCharge::Fee(fee) => Some((plan_subscription(&fee.subscription), amount.0)),
            _ => None,
        })
    }
}

/// The fees of a plan are numbered within their subscription.
pub fn plan_subscription(id: &str) -> &str {
    id.rsplit_once('/').map_or(id, |(plan, _)| plan)
}

impl GrantsDocument {
    /// Records what was `invoiced` before a new grant. Entries for cycles before `open` are dropped, because older
    /// contract versions govern those.
    pub fn record_invoiced(
        &mut self,
        (clause, top_up): (&str, Option<&str>),
        invoiced: &[InvoicedDocument],
        open: CycleId,
    ) {
        self.invoiced.retain(|entry| entry.cycle >= open);
        for of_cycle in invoiced.chunk_by(|one, next| one.cycle == next.cycle) {
            let named = |top_up: Option<&str>| {
                let (clause, top_up) = (clause.to_owned(), top_up.map(str::to_owned));
                of_cycle.iter().map(move |entry| InvoicedDocument {
                    clause: clause.clone(),
                    top_up: top_up.clone(),
                    ..entry.clone()
                })
            };
            let known =
                || self.invoiced.iter().filter(|entry| entry.clause == clause && entry.cycle == of_cycle[0].cycle);
            let latest = known().next_back().and_then(|entry| entry.top_up.as_deref());
            if !known().filter(|entry| entry.top_up.as_deref() == latest).cloned().eq(named(latest)) {
                self.invoiced.extend(named(top_up));
            }
        }
    }
}
