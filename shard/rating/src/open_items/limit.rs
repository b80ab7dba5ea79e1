//! The limit: places credit notes on the charges of their cycle, so that none gives back more than was billed for it.
//!
//! A note stays with the charges on its own lines. If one of them is too small, the excess follows a fee to its
//! successor, and then goes to the note's other lines of the same seller. The rest is withheld.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::pricing::catalogue::Catalogue;

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, scaled};
use super::credits::{Credits, Note};
use super::fee_key::{FeeName, item_key};
use super::ledger::OpenItems;

/// The net amounts that credit notes can still take. A service or a cycle has less than its charges if some are
/// negative, and because each charge is rounded up.
pub(super) struct Limit {
    charges: ByCharge,
    services: BTreeMap<String, i128>,
    total: i128,
}

impl Limit {
    /// The limit of a cycle that a bill changes from `before` to `after`, when its credit notes were `applied`. The
    /// catalogue rounds payables to `step`.
    pub fn new((before, after): (&OpenItems, &OpenItems), applied: &Amounts, (unit, step): (MinorUnit, i128)) -> Limit {
        let rounded_up = step.max(before.charges.rounding);
        // Only the decrease of a charge is withheld. An amount that an older release overpaid is never billed back.
        let room = |[before, after, applied]: [i128; 3], rounded: i128| match unit.clean(before - after) {
            ..=0 => rounded.max(applied),
            _ if unit.is_rounding((applied - before - rounded_up).max(0)) => rounded,
            decrease => rounded.max(applied - unit.round(decrease)),
        };
        let all = [&before.creditable, &after.creditable, applied];
        let of_charge = |(key, _): (&ChargeKey, _)| {
            let nets = all.map(|amounts| amounts.net_of(key));
            (key.clone(), room(nets, unit.round_up(nets[1])))
        };
        let of_sum = |nets: [i128; 3]| room(nets, unit.round(nets[1]));
        let of_service = |name: &String| (name.clone(), of_sum(all.map(|amounts| amounts.of(name).net())));
        Limit {
            charges: after.creditable.nets().chain(applied.nets()).map(of_charge).collect(),
            services: after.creditable.0.keys().chain(applied.0.keys()).map(of_service).collect(),
            total: of_sum([before.total().0, after.total().0, applied.nets().map(|(_, net)| net).sum()]),
        }
    }

    /// Takes as much of `wanted` as is open, and returns that amount.
    fn take(&mut self, key: &ChargeKey, wanted: i128) -> i128 {
        let Some((charge, service)) = self.charges.get_mut(key).zip(self.services.get_mut(&key.0.service)) else {
            return 0;
        };
        let amount = wanted.min(*charge).min(*service).min(self.total).max(0);
        (*charge, *service, self.total) = (*charge - amount, *service - amount, self.total - amount);
        amount
    }

    /// The net amounts of each note.
    pub fn place(self, credits: &Credits, items: &OpenItems, catalogue: &Catalogue, unit: MinorUnit) -> Vec<Amounts> {
        let (funded, purchases) = (items.charges.funded.clone(), items.charges.purchases());
        let mut placement =
            Placement { limit: self, items, catalogue, in_full: &credits.in_full, funded, purchases, unit };
        let (mut placed, mut excesses) = (vec![Amounts::default(); credits.notes.len()], Vec::new());
        for (position, note) in credits.notes.iter().enumerate() {
            for (key, net) in note.amounts.nets() {
                excesses.push((position, key, net - placement.put(key, net, &mut placed[position])));
            }
        }

        let mut rests = BTreeMap::<_, i128>::new();
        for (position, key, excess) in excesses.into_iter().filter(|(.., excess)| *excess > 0) {
            *rests.entry((position, &key.0.service)).or_default() +=
                placement.follow_fee(key, excess, &mut placed[position]);
        }
        for ((position, service), rest) in rests {
            placement.spread(&credits.notes[position], service, rest, &mut placed[position]);
        }
        placed
    }
}

struct Placement<'a> {
    limit: Limit,
    items: &'a OpenItems,
    catalogue: &'a Catalogue,
    in_full: &'a BTreeSet<ChargeKey>,
    funded: ByCharge,
    purchases: BTreeSet<&'a ChargeKey>,
    unit: MinorUnit,
}

impl Placement<'_> {
    fn put(&mut self, key: &ChargeKey, wanted: i128, placed: &mut Amounts) -> i128 {
        let amount = self.limit.take(key, wanted);
        if amount > 0 {
            placed.add_net(key, amount);
        }
        amount
    }

    /// Returns the excess that is left.
    fn follow_fee(&mut self, key: &ChargeKey, mut excess: i128, placed: &mut Amounts) -> i128 {
        let (Some(old), fees) = (FeeName::of(key), &self.items.charges.fees) else { return excess };

        // A credit or a prepayment skips the credited amount, but counts for all subscriptions to the fee alike.
        for other in fees.get(&item_key(key)).into_iter().flat_map(ByCharge::keys) {
            let funded = self.funded.get(key).copied().unwrap_or_default();
            let amount = self.put(other, excess.min(self.unit.round(funded)), placed);
            self.funded.insert(key.clone(), funded - amount);
            excess -= amount;
        }

        let may_leave_plan = !self.in_full.contains(key);
        for other in fees.values().flat_map(ByCharge::keys) {
            let follows =
                FeeName::of(other).is_some_and(|fee| fee.succeeds(old) && (may_leave_plan || fee.has_plan_of(old)));
            if follows && self.has_seller_of(other, &key.0.service) {
                excess -= self.put(other, excess, placed);
            }
        }
        excess
    }

    /// Puts the excess of one service on the note's other lines, at the same gross amount.
    fn spread(&mut self, note: &Note, service: &str, mut excess: i128, placed: &mut Amounts) {
        let (mut keys, from) = (Vec::from_iter(note.billed.keys()), note.amounts.of(service));
        keys.retain(|key| self.has_seller_of(key, service) && !self.purchases.contains(key));
        keys.sort_by_key(|key| key.0.service != service);
        for key in keys {
            let to = note.amounts.of(&key.0.service);
            let wanted = match from.taxes.keys().eq(to.taxes.keys()) {
                true => excess,
                false => self.unit.round(scaled(scaled(excess, from.gross(), from.net()), to.net(), to.gross())),
            };
            let amount = self.put(key, wanted.min(note.billed[key] - placed.net_of(key)), placed);
            excess -= self.unit.round(scaled(excess, amount, wanted));
        }
    }

    fn has_seller_of(&self, key: &ChargeKey, service: &str) -> bool {
        self.catalogue.seller_of(&key.0.service) == self.catalogue.seller_of(service)
    }
}
