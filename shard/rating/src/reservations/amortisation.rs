//! Spreads the net fees of a reservation over its hours, and over the usage that it has covered.
//!
//! A cycle amortises what all cycles together should have amortised, less what the others have. The costs of a term
//! therefore add up to its fees exactly, even if it ends early or a correction changes the upfront fee after its end.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{HOUR, Period, Timestamp};
use reckoner_terms::changes::invoiced::plan_subscription;
use reckoner_terms::clauses::currency::Exchange;

use super::memos::{CycleMemo, term_keys};
use super::reservation::Reservation;
use super::sweep::Benefit;
use crate::adjustments::paid_terms::exchange_of;
use crate::body::bill::{LineKind, Source};
use crate::draft::{Draft, Terms};
use crate::open_items::amounts::scaled;
use crate::usage::attribute::prorata;

/// The fees of one reservation in a cycle, after discounts.
#[derive(Clone, Copy, Default)]
struct NetFees {
    upfront: Money,
    recurring: Money,
}

impl Terms<'_> {
    /// Gives each covered line its amortised cost as its base, and posts the memos. `None` on overflow.
    pub(crate) fn amortise(&self, draft: &mut Draft<'_>) -> Option<()> {
        let Some(mut reserved) = draft.reserved.take() else { return Some(()) };
        let exchange = exchange_of(self.input, draft.payer);
        let all_fees = net_fees(draft, &reserved.benefits, exchange.as_ref())?;
        for (benefit, fees) in reserved.benefits.iter_mut().zip(all_fees) {
            let upfront = self.amortise_upfront(&benefit.reservation, fees.upfront, exchange.as_ref(), draft)?;
            let cost = fees.recurring.checked_add(upfront)?;
            benefit.cost =
                exchange.as_ref().map_or(cost, |exchange| Money(scaled(cost.0, Rate::ONE.0, exchange.rate.0)));

            let weights = Vec::from_iter(benefit.lines.iter().map(|(_, budget)| budget.0));
            let of_usage =
                if benefit.budget.is_zero() { 0 } else { scaled(benefit.cost.0, benefit.used.0, benefit.budget.0) };
            for ((line, _), part) in benefit.lines.iter().zip(prorata(of_usage, &weights)) {
                if let Source::Clause { base, .. } = &mut draft.lines[*line as usize - 1].source {
                    *base = Money(part);
                }
            }

            let so_far = CycleMemo { used: benefit.used, ..CycleMemo::default() };
            let memo = if self.interim { so_far } else { CycleMemo { budget: benefit.budget, cost, ..so_far } };
            for (key, amount) in memo.postings(&benefit.reservation.id, self.cycle) {
                draft.draw(&key, Money::ZERO, amount)?;
            }
        }
        draft.reserved = Some(reserved);
        Some(())
    }

    /// This cycle's part of the upfront fee, of which the cycle has `charged` some itself. `None` on overflow.
    fn amortise_upfront(
        &self,
        reservation: &Reservation,
        charged: Money,
        exchange: Option<&Exchange>,
        draft: &mut Draft<'_>,
    ) -> Option<Money> {
        let (Reservation { whole_term, term, upfront, .. }, cycle) = (reservation, self.input.period());
        let Some(until) = whole_term.to.filter(|_| !upfront.is_empty()) else { return Some(Money::ZERO) };
        let whole = Period { from: whole_term.from, until };
        let keys = term_keys(&reservation.id, whole, exchange.map_or(self.catalogue.currency, |exchange| exchange.to));
        let before = keys.each_ref().map(|key| self.used_of(key).0);
        let later = keys.each_ref().map(|key| self.used_later(key).0);

        // The last cycle of a term that ends early amortises the hours that are left.
        let hours = |until: Timestamp| scaled(Money::ONE.0, (until.0 - whole.from.0).max(0).into(), HOUR.into());
        let all_hours = hours(whole.until);
        let hours_until = |time: Timestamp| if time < term.end() { hours(time) } else { all_hours };
        // Without any earlier bill here, another system has charged the list price and amortised its past hours.
        let mut postings = [0; 3];
        if before[2] == 0 && term.from < cycle.from {
            if reservation.times.is_empty() {
                return Some(Money::ZERO);
            }
            let list = converted(Money(upfront.iter().map(|(_, price)| price.0).sum()), exchange)?.0;
            postings = [list, scaled(list, hours_until(cycle.from), all_hours), hours_until(cycle.from)];
        }

        let opening = postings[1];
        postings[0] += charged.0;
        postings[2] = (hours_until(cycle.until.min(self.input.local_until())) - before[2]).max(0);
        let [fee, _, hours] = [0, 1, 2].map(|total| before[total] + postings[total] + later[total]);
        postings[1] = scaled(fee, hours.min(all_hours), all_hours) - before[1] - later[1];
        for total in (0..3).filter(|_| !self.interim) {
            draft.draw(&keys[total], Money(before[total]), Money(postings[total]))?;
        }
        Some(Money(postings[1] - opening))
    }
}

/// In the currency of the payable, for each of the `benefits`. `None` on overflow.
fn net_fees(draft: &Draft<'_>, benefits: &[Benefit], exchange: Option<&Exchange>) -> Option<Vec<NetFees>> {
    let positions = benefits.iter().enumerate().map(|(position, benefit)| (benefit.reservation.id.as_str(), position));
    let positions = BTreeMap::from_iter(positions);

    // All subscriptions of an account to one fee share an item, and so its discounts.
    let mut items = BTreeMap::<Option<u32>, (Vec<(usize, bool)>, Vec<i128>, Money)>::new();
    for line in &draft.lines {
        if let Source::Fee { fee, subscription, .. } = &line.source
            && let Some(&position) = positions.get(plan_subscription(subscription.as_str()))
        {
            let (fees, weights, _) = items.entry(line.item).or_default();
            fees.push((position, benefits[position].reservation.upfront.iter().any(|(sku, _)| sku == fee)));
            weights.push(line.amount.0);
        }
        if let Some((.., net)) = items.get_mut(&line.item)
            && matches!(line.kind(), LineKind::Fee | LineKind::Discount | LineKind::Surcharge)
        {
            *net = net.checked_add(converted(line.amount, exchange)?)?;
        }
    }

    let mut all = vec![NetFees::default(); benefits.len()];
    for (fees, weights, net) in items.into_values() {
        for ((position, is_upfront), part) in fees.into_iter().zip(prorata(net.0, &weights)) {
            let NetFees { upfront, recurring } = &mut all[position];
            if is_upfront { upfront } else { recurring }.0 += part;
        }
    }
    Some(all)
}

fn converted(amount: Money, exchange: Option<&Exchange>) -> Option<Money> {
    exchange.map_or(Some(amount), |exchange| exchange.converted(amount))
}
