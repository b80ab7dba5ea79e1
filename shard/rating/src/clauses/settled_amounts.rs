//! Keeps credits, prepayments and coupons off the amounts that were already settled in money: those that a credit note
//! has returned, those that were invoiced before a grant, and those that a plan's proration credit pays.

use std::collections::BTreeMap;

use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::wide::power_of_ten;
use reckoner_terms::changes::grants::InvoicedFee;
use reckoner_terms::changes::invoiced::{SettledAmounts, SettledCharge, plan_subscription};
use reckoner_terms::contract::{Clause, Mechanism};

use crate::body::bill::Source;
use crate::draft::{Draft, ItemIndex, Terms};
use crate::open_items::amounts::scaled;
use crate::usage::attribute::prorata;

/// The money that was paid for the fees of each plan subscription, without tax.
type PlanPayments<'p> = BTreeMap<&'p str, i128>;

/// The most that a clause may take off each of some items. Items without a ceiling are left out.
#[derive(Default)]
pub(super) struct Ceilings {
    amounts: BTreeMap<ItemIndex, i128>,
    /// Credit notes are rounded, so a smaller excess must not change a bill.
    tolerance: i128,
}

/// A fee of an item, with the part of its price that money has settled.
struct SettledFee {
    item: usize,
    name: InvoicedFee,
    price: i128,
    /// The amount that invoices or credit notes record for it.
    recorded: i128,
    kept: i128,
}

impl Ceilings {
    pub fn limit(&self, index: &ItemIndex, part: i128) -> i128 {
        self.amounts.get(index).copied().filter(|most| part - most >= self.tolerance).unwrap_or(part)
    }
}

impl Terms<'_> {
    /// The ceilings of a clause on the items that it applies to. It skips the credited amounts and those `invoiced`.
    pub(super) fn ceilings(
        &self,
        clause: &Clause,
        (indexes, drafts): (&[ItemIndex], &[Draft<'_>]),
        invoiced: Option<&SettledAmounts>,
    ) -> Ceilings {
        let (mut ceilings, nothing) = (Ceilings::default(), SettledAmounts::default());
        let invoiced = invoiced.unwrap_or(&nothing);
        for (position, draft) in drafts.iter().enumerate() {
            let paid = self.paid_for_plans(clause, draft, invoiced);
            for (settled, paid) in [(invoiced, paid), (&self.input.credited, PlanPayments::new())] {
                if paid.is_empty() && !settled.0.contains_key(draft.payer) {
                    continue;
                }
                ceilings.tolerance = 2 * self.minor_unit();
                let items = indexes.iter().filter(|index| index.0 == position).map(|index| index.1);
                for (item, most) in self.unsettled(clause, draft, items, (settled, paid)) {
                    let ceiling = ceilings.amounts.entry((position, item)).or_insert(most);
                    *ceiling = most.min(*ceiling);
                }
            }
        }
        ceilings
    }

    /// The money that was paid for a plan stays with it when the plan changes. Otherwise a balance would pay the whole
    /// new fee, and the proration credit would turn that balance into a refund.
    fn paid_for_plans<'p>(&self, clause: &Clause, draft: &Draft<'p>, invoiced: &'p SettledAmounts) -> PlanPayments<'p> {
        let mut paid = PlanPayments::new();
        if matches!(clause.mechanism, Mechanism::FixedDiscount(_)) {
            return paid;
        }
        for (plan, amount) in invoiced.plan_fees(draft.payer) {
            *paid.entry(plan).or_default() += amount;
        }
        for (plan, amount) in self.input.credited.plan_fees(draft.payer) {
            paid.get_mut(plan).into_iter().for_each(|paid| *paid -= amount);
        }

        // The invoiced fees include those that a proration credit has paid, so the two do not add up.
        let mut returned = PlanPayments::new();
        for (plan, amount) in draft.returned.iter().filter_map(|charge| Some((charge.plan?, charge.amount.0))) {
            *returned.entry(plan).or_default() += amount;
        }
        for (plan, amount) in returned {
            paid.entry(plan).and_modify(|paid| *paid = amount.max(*paid)).or_insert(amount);
        }
        paid
    }

    /// Divides an amount by the `nets` of some items. An item at its ceiling passes the rest to the others.
    pub(super) fn divided_within(
        &self,
        amount: Money,
        (indexes, nets): (&[ItemIndex], &[i128]),
        ceilings: &Ceilings,
    ) -> Vec<i128> {
        let mut parts = self.divided(amount, nets);
        if ceilings.amounts.is_empty() {
            return parts;
        }
        let (mut free, mut rest) = (Vec::from_iter(0..nets.len()), amount.0);
        loop {
            let full = Vec::from_iter(free.extract_if(.., |at| ceilings.limit(&indexes[*at], parts[*at]) < parts[*at]));
            if full.is_empty() {
                return parts;
            }
            for at in full {
                parts[at] = ceilings.limit(&indexes[at], parts[at]);
                rest -= parts[at];
            }
            let weights = Vec::from_iter(free.iter().map(|at| nets[*at]));
            let shares = self.divided(Money(rest.min(weights.iter().sum())), &weights);
            free.iter().zip(shares).for_each(|(at, share)| parts[*at] = share);
        }
    }

    /// Lowers the `bases` of a percent coupon to its months, and to what credit notes had left before its grant.
    pub(super) fn limit_coupon(&self, clause: &Clause, draft: &Draft<'_>, bases: &mut [(usize, Money)]) {
        if let Some(coupon) = self.coupon_months(clause) {
            for (item, base) in bases.iter_mut() {
                let (covered, price) = coupon.list_prices(draft, *item);
                base.0 = scaled(base.0, covered, price);
            }
        }
        if let Some(earlier) = self.contract.invoiced.of(clause.id.as_str(), self.cycle).first() {
            let items = bases.iter().map(|(item, _)| *item);
            let uncredited = self.unsettled(clause, draft, items, (&earlier.credited, PlanPayments::new()));
            for (item, base) in bases {
                base.0 = base.0.min(uncredited.get(item).copied().unwrap_or(base.0));
            }
        }
    }

    /// The part of each of some items that lies above its `settled` amount, if it has one. The rest of the money that
    /// was `paid` for a plan settles its other fees.
    fn unsettled(
        &self,
        clause: &Clause,
        draft: &Draft<'_>,
        items: impl Iterator<Item = usize>,
        (settled, paid): (&SettledAmounts, PlanPayments<'_>),
    ) -> BTreeMap<usize, i128> {
        let nothing = BTreeMap::new();
        let settled = settled.0.get(draft.payer).unwrap_or(&nothing);
        if settled.is_empty() && paid.is_empty() {
            return BTreeMap::new();
        }
        let amount = |charge: &SettledCharge, item| {
            Some(self.before_later_discounts(clause, draft, item, settled.get(charge)?.0))
        };
        let (mut unsettled, mut groups) = (BTreeMap::new(), BTreeMap::<&SettledCharge, (i128, Vec<usize>)>::new());
        let mut applies = vec![false; draft.net.len()];
        items.for_each(|item| applies[item] = true);
        let mut fees = Vec::new();
        for (item, net) in draft.net.iter().enumerate().filter(|(_, net)| **net > Money::ZERO) {
            let before = fees.len();
            for (name, price) in fees_of(draft, item) {
                let recorded = amount(&SettledCharge::Fee(name.clone()), item).unwrap_or_default().max(0);
                fees.push(SettledFee { item, name, price, recorded, kept: recorded.min(price).max(0) });
            }
            if fees.len() == before
                && let Some((charge, _)) =
                    self.names_of(draft, item).iter().find_map(|name| settled.get_key_value(name))
            {
                let (sum, members) =
                    groups.entry(charge).or_insert_with(|| (-amount(charge, item).unwrap_or_default(), Vec::new()));
                *sum += net.0;
                members.extend(applies[item].then_some(item));
            }
        }
        if self.input.rules.shares_settled_fees {
            share_among_items(draft, &mut fees);
        }
        self.settle_plans(clause, draft, paid, &mut fees);
        for fee in fees.iter().filter(|fee| fee.kept > 0 && applies[fee.item]) {
            *unsettled.entry(fee.item).or_insert(draft.net[fee.item].0) -= fee.kept;
        }
        for (sum, members) in groups.into_values() {
            let nets = Vec::from_iter(members.iter().map(|item| draft.net[*item].0));
            unsettled.extend(members.into_iter().zip(prorata(sum, &nets)));
        }
        // A charge that is credited in full can have a fraction of a cent left.
        for (item, most) in &mut unsettled {
            let is_rounding = *most < self.minor_unit() && 2 * *most < draft.net[*item].0;
            *most = if is_rounding { 0 } else { self.round_down(Money(*most)).0 };
        }
        unsettled
    }

    /// Spreads the money that a plan's invoiced fees no longer need over its other fees, in the order of the bill.
    fn settle_plans(&self, clause: &Clause, draft: &Draft<'_>, mut paid: PlanPayments<'_>, fees: &mut [SettledFee]) {
        let gross = |item, amount| self.before_later_discounts(clause, draft, item, amount);
        let net = |item, amount| scaled(amount, Money::ONE.0, gross(item, Money::ONE.0));
        for fee in fees.iter() {
            let Some(rest) = paid.get_mut(plan_subscription(&fee.name.subscription)) else { continue };
            *rest -= net(fee.item, fee.kept);
        }
        for fee in fees {
            let Some(rest) = paid.get_mut(plan_subscription(&fee.name.subscription)) else { continue };
            let part = gross(fee.item, *rest).min(fee.price - fee.kept).max(0);
            fee.kept += part;
            *rest -= net(fee.item, part);
        }
    }

    fn minor_unit(&self) -> i128 {
        power_of_ten(SCALE - self.catalogue.currency.minor_unit())
    }

    fn names_of(&self, draft: &Draft<'_>, item: usize) -> [SettledCharge; 2] {
        let (series, sku) = match draft.items.get(item).map(|index| &self.used[*index]) {
            Some(used) => (used.series, self.catalogue.sku(used.sku).id.clone()),
            None => {
                let charge = &draft.charges[item - draft.items.len()];
                (&charge.series, charge.clause.clone().into())
            }
        };
        [SettledCharge::Item(series.clone(), sku), SettledCharge::Service(series.service.clone())]
    }

    /// A settled amount is net of all discounts, but a clause sees the charge before those of later stages.
    fn before_later_discounts(&self, clause: &Clause, draft: &Draft<'_>, item: usize, amount: i128) -> i128 {
        let stages =
            self.stages.iter().skip_while(|stage| **stage != clause.stages()[0]).filter(|_| item < draft.items.len());
        let later = stages
            .flat_map(|stage| self.contract.clauses_of(*stage, self.cycle))
            .skip_while(|other| other.id != clause.id)
            .skip(1);
        // A coupon that was granted after an invoice leaves the credited amounts alone itself.
        let applies = |other: &Clause| {
            self.holds(other, draft, item) && self.contract.invoiced.of(other.id.as_str(), self.cycle).is_empty()
        };
        later.fold(amount, |amount, other| match &other.mechanism {
            Mechanism::Percent(percent) if percent.trigger.is_none() && applies(other) => {
                let (covered, price) =
                    self.coupon_months(other).map_or((1, 1), |coupon| coupon.list_prices(draft, item));
                scaled(amount, Rate::ONE.0, Rate::ONE.0 - scaled(percent.share.0, covered, price))
            }
            _ => amount,
        })
    }
}

/// The fees of an item, each with its share of the item's price before credits and prepayments.
fn fees_of(draft: &Draft<'_>, item: usize) -> Vec<(InvoicedFee, i128)> {
    let mut prices = BTreeMap::<_, i128>::new();
    for line in draft.charged(item) {
        if let Source::Fee { fee, subscription, of, .. } = &line.source {
            let name = InvoicedFee {
                id: fee.to_string(),
                subscription: subscription.to_string(),
                from: of.from.date().to_string(),
            };
            *prices.entry(name).or_default() += line.amount.0;
        }
    }
    let (list, price) = (prices.values().sum(), draft.sum(item, |stage| !stage.drawn).unwrap_or_default());
    prices.into_iter().map(|(fee, part)| (fee, scaled(price.0, part, list))).collect()
}

/// An invoice divides the discounts and credits of a fee among its subscriptions by their list prices. If they are
/// separate items here, one can have less than its recorded amount, and the excess belongs to the others.
fn share_among_items(draft: &Draft<'_>, fees: &mut [SettledFee]) {
    let mut by_id = BTreeMap::<String, Vec<&mut SettledFee>>::new();
    for fee in fees.iter_mut().filter(|fee| fee.recorded > 0) {
        by_id.entry(fee.name.id.clone()).or_default().push(fee);
    }
    for mut fees in by_id.into_values().filter(|fees| fees.iter().any(|fee| fee.item != fees[0].item)) {
        let mut room = BTreeMap::from_iter(fees.iter().map(|fee| (fee.item, draft.net[fee.item].0)));
        let mut take = |fee: &SettledFee, wanted: i128| {
            let room = room.entry(fee.item).or_default();
            let part = wanted.min(*room).max(0);
            *room -= part;
            part
        };
        let mut excess = 0;
        for fee in &mut fees {
            fee.kept = take(fee, fee.kept);
            excess += fee.recorded - fee.kept;
        }
        for fee in fees {
            let part = take(fee, excess.min(fee.price - fee.kept));
            (fee.kept, excess) = (fee.kept + part, excess - part);
        }
    }
}
