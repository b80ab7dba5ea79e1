//! Adds up the bill lines that count towards each cap.

use super::entitlements::CurrentCap;
use crate::base::id::ClauseId;
use crate::base::money::Money;
use crate::base::time::Timestamp;
use crate::billing::body::bill::{BillBody, LineKind, Source};
use crate::billing::input::FoldInput;
use crate::billing::plans::plan_terms::{PlanTerms, User};
use crate::contract::terms::Clause;
use crate::pricing::catalogue::Price;
use crate::pricing::order::Stage;
use crate::pricing::pool::SplitKey;

#[derive(Clone, Copy, Debug)]
pub(crate) struct CapTotal {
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

/// The total of each cap in the `bills` of an input. `used_up` are the credits that run out on these bills.
pub(crate) fn cap_totals(
    (input, plans, now): (&FoldInput<'_>, &PlanTerms, Timestamp),
    caps: &[CurrentCap<'_>],
    (bills, used_up): (&[BillBody], &[&Clause]),
) -> Vec<CapTotal> {
    if caps.is_empty() {
        return Vec::new();
    }
    let FoldInput { hierarchy, catalogue, cycle, .. } = *input;
    let period = input.period();
    let time = hierarchy.calendar.local(now).clamp(period.from, Timestamp(period.until.0 - 1));
    let (mut charges, mut has_unpaid_fees) = (Vec::new(), false);
    for (item, sums) in bills.iter().flat_map(|bill| bill.items.iter().zip(item_sums(bill))) {
        has_unpaid_fees |= !sums.is_usage && sums.net > 0;
        if sums.is_usage
            && let Some(user) = User::of(hierarchy, &item.series.account, cycle)
            && let Some(sku) = catalogue.sku_by_id(item.sku.as_str())
        {
            let price = catalogue.price(catalogue.sku(plans.sku_at(user, sku, time)).price);
            charges.push(UsageCharge { user, sku: item.sku.as_str(), price, sums });
        }
    }
    charges.sort_by_key(|charge| charge.user.account.as_str());

    // A credit pays the largest charge first, so less usage can move it to a fee that it has begun to pay.
    let credit_can_move = has_unpaid_fees && used_up.iter().any(|credit| pays_fees(&credit.id, bills));
    let clauses = input.contract.iter().flat_map(|contract| &contract.clauses);
    let total = |current: &CurrentCap<'_>| {
        let (cap, level, mut amount) = (current.cap, current.level(hierarchy), 0);
        let mut is_guaranteed = !(cap.is_unfunded && credit_can_move
            || clauses.clone().any(|clause| clause.is_in_force(cycle) && clause.can_lower(cap, &level)));
        for charge in candidates(current, input, &charges) {
            if current.applies_to(charge.user) && cap.matches_sku(charge.sku) {
                let ItemSums { spend, funded, .. } = charge.sums;
                amount += if cap.is_unfunded { spend - funded.min(spend.max(0)) } else { spend };
                is_guaranteed = is_guaranteed && !cap.can_fall_under(charge.price, &level);
            }
        }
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
            LineKind::Usage | LineKind::Discount | LineKind::Surcharge => sums.spend += line.amount.0,
            LineKind::Credit | LineKind::Prepaid => sums.funded -= line.amount.0,
            _ => {}
        }
    }
    items
}

fn pays_fees(credit: &ClauseId, bills: &[BillBody]) -> bool {
    bills.iter().any(|bill| {
        let paid =
            bill.lines.iter().filter(|line| matches!(&line.source, Source::Clause { clause, .. } if clause == credit));
        let sums = item_sums(bill);
        paid.filter_map(|line| line.item).any(|item| !sums[item as usize].is_usage)
    })
}
