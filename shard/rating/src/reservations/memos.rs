//! The figures that bills record about a reservation. No amount depends on them.

use std::collections::BTreeMap;

use reckoner_core::base::id::{ClauseId, Currency};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{CycleId, Period};
use reckoner_terms::balance::{BalanceKey, unescaped};

use crate::body::bill::BillBody;

const SUBJECT: &str = "reservation";

/// The figures that one bill adds to a reservation's cycle. The budget and the cost come with the close.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CycleMemo {
    pub budget: Quantity,
    pub used: Quantity,
    /// The amortised cost, in the currency of the payable.
    pub cost: Money,
}

impl CycleMemo {
    pub(super) fn postings(self, id: &ClauseId, cycle: CycleId) -> [(BalanceKey, Money); 3] {
        let key =
            |field| BalanceKey { period: Some(cycle.period()), ..BalanceKey::memo((SUBJECT, field), &[id.as_str()]) };
        [(key("budget"), Money(self.budget.0)), (key("used"), Money(self.used.0)), (key("cost"), self.cost)]
    }

    /// The memos of a bill, by subscription.
    pub fn of(body: &BillBody) -> BTreeMap<String, CycleMemo> {
        let mut memos = BTreeMap::<_, CycleMemo>::new();
        for posting in body.balances.iter().filter(|posting| posting.key.is_memo(SUBJECT)) {
            let [_, _, field, id] = Vec::from_iter(posting.key.of.split('/'))[..] else { continue };
            let memo = memos.entry(unescaped(id)).or_default();
            match field {
                "budget" => memo.budget = Quantity(posting.change.0),
                "used" => memo.used = Quantity(posting.change.0),
                _ => memo.cost = posting.change,
            }
        }
        memos
    }
}

/// The keys of the running totals over a term: the net upfront fee, its amortised part, and the hours of that part.
pub(super) fn term_keys(id: &ClauseId, term: Period, currency: Currency) -> [BalanceKey; 3] {
    let names = [id.as_str(), &currency.to_string()];
    ["upfront", "amortised", "hours"]
        .map(|field| BalanceKey { period: Some(term), ..BalanceKey::memo((SUBJECT, field), &names) })
}
