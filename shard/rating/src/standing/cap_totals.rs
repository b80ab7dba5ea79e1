//! Adds up the bill lines that count towards each cap.

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::catalogue::Price;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_terms::contract::Mechanism;

use super::entitlements::CurrentCap;
use crate::body::bill::{BillBody, LineKind};
use crate::input::FoldInput;
use crate::plans::plan_terms::{PlanTerms, User};

#[derive(Clone, Copy, Debug)]
pub struct CapTotal {
    pub amount: Money,
    /// Less usage cannot raise the amount.
    pub is_guaranteed: bool,
}

/// The usage charges of one bill item.
struct UsageCharge<'a> {
    user: User<'a>,
    sku: &'a str,
    /// The price of further usage.
    price: &'a Price,
    sums: ItemSums,
}

#[derive(Clone, Copy, Default)]
struct ItemSums {
    is_usage: bool,
    /// After discounts.
    spend: i128,
    /// The part that credits and prepayments pay.
    funded: i128,
    /// All lines but tax and purchases.
    net: i128,
}

/// The charges of some bills that are not for usage.
#[derive(Default)]
pub struct FeeTotals {
    /// The part that credits and prepayments pay.
    pub funded: i128,
    pub unfunded: i128,
}

impl FeeTotals {
    pub fn of(bills: &[BillBody]) -> FeeTotals {
        let fees = bills.iter().flat_map(item_sums).filter(|sums| !sums.is_usage);
        fees.fold(FeeTotals::default(), |totals, sums| FeeTotals {
            funded: totals.funded + sums.funded,
            unfunded: totals.unfunded + sums.net.max(0),
        })
    }
}

/// The total of each cap in the `bills` of an input. `displaced` is the money that they spend on usage although it is
/// needed for fees. It does not count as funding.
pub fn cap_totals(
    (input, plans, now): (&FoldInput<'_>, &PlanTerms, Timestamp),
    caps: &[CurrentCap<'_>],
    (bills, displaced): (&[BillBody], Money),
) -> Vec<CapTotal> {
    if caps.is_empty() {
        return Vec::new();
    }
    let FoldInput { hierarchy, catalogue, cycle, .. } = *input;
    let period = input.period();
    let time = hierarchy.calendar.local(now).clamp(period.from, Timestamp(period.until.0 - 1));
    let mut charges = Vec::new();
    for (item, sums) in bills.iter().flat_map(|bill| bill.items.iter().zip(item_sums(bill))) {
        if sums.is_usage
            && let Some(user) = User::of(hierarchy, &item.series.account, cycle)
            && let Some(sku) = catalogue.sku_by_id(item.sku.as_str())
        {
            let price = catalogue.price(catalogue.sku(plans.sku_at(user, sku, time)).price);
            charges.push(UsageCharge { user, sku: item.sku.as_str(), price, sums });
        }
    }
    charges.sort_by_key(|charge| charge.user.account.as_str());

    // A credit pays the largest charge first, so less usage can move it to a fee that is a percentage of usage.
    let clauses = input.contract.iter().flat_map(|contract| &contract.clauses);
    let clauses = clauses.filter(|clause| clause.is_in_force(cycle));
    let credit_can_move = clauses.clone().any(|clause| matches!(clause.mechanism, Mechanism::Credit(_)))
        && clauses.clone().any(|clause| matches!(clause.mechanism, Mechanism::PercentFee(_)));
    let total = |current: &CurrentCap<'_>| {
        let (cap, level, mut spend, mut funded) = (current.cap, current.level(hierarchy), 0, 0);
        let mut is_guaranteed =
            !(cap.is_unfunded && credit_can_move || clauses.clone().any(|clause| clause.can_lower(cap, &level)));
        for charge in candidates(current, input, &charges) {
            if current.applies_to(charge.user) && cap.matches_sku(charge.sku) {
                spend += charge.sums.spend;
                funded += charge.sums.funded.min(charge.sums.spend.max(0));
                is_guaranteed = is_guaranteed && !cap.can_fall_under(charge.price, &level);
            }
        }
        let amount = if cap.is_unfunded { spend - funded + displaced.0.min(funded.max(0)) } else { spend };
        CapTotal { amount: Money(amount), is_guaranteed }
    };
    caps.iter().map(total).collect()
}

/// Skips other accounts' charges for a cap on one account, since each account can have such a cap.
fn candidates<'c>(
    current: &CurrentCap<'_>,
    input: &FoldInput<'_>,
    charges: &'c [UsageCharge<'c>],
) -> &'c [UsageCharge<'c>] {
    let account = match (&current.cap.accounts[..], current.subscription) {
        ([pattern], _) if pattern.exact().is_some() => pattern.as_str(),
        (_, Some(subscription)) if current.subscriber_level(input.hierarchy) == SplitKey::Account => {
            subscription.who.account().as_str()
        }
        _ => return charges,
    };
    let rest = &charges[charges.partition_point(|charge| charge.user.account.as_str() < account)..];
    &rest[..rest.partition_point(|charge| charge.user.account.as_str() == account)]
}

fn item_sums(bill: &BillBody) -> Vec<ItemSums> {
    let mut items = vec![ItemSums::default(); bill.items.len()];
    for line in bill.lines.iter().filter(|line| !matches!(line.stage, Stage::Tax | Stage::Shortfall)) {
        let Some(item) = line.item else { continue };
        let (sums, kind) = (&mut items[item as usize], line.kind());
        sums.is_usage |= kind == LineKind::Usage;
        sums.net += line.amount.0;
        match kind {
            LineKind::Usage | LineKind::Covered | LineKind::Discount | LineKind::Surcharge => {
                sums.spend += line.amount.0
            }
            LineKind::Credit | LineKind::Prepaid => sums.funded -= line.amount.0,
            _ => {}
        }
    }
    items
}
