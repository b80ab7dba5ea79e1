//! Finds the taxes that belong to a part of a service's charges.

use super::amounts::{ByCharge, MinorUnit, ServiceAmounts, TaxAmount, TaxKey};

impl ServiceAmounts {
    /// Some of its net amounts with their taxes. A `known` part of the same size keeps its taxes if they still fit, so
    /// that neither cents nor rates change without a reason. Otherwise the part has its share of each tax.
    pub(super) fn taxed(&self, charges: ByCharge, known: &[&ServiceAmounts], unit: MinorUnit) -> ServiceAmounts {
        let net: i128 = charges.values().sum();
        let is_all = |part: &ServiceAmounts| !unit.is_reached_by((part.net() - net).abs());
        let mut known = known.iter().copied();
        let source = match self.net() - net {
            _ if net == 0 => return ServiceAmounts { charges, ..ServiceAmounts::default() },
            rest if rest.abs() < unit.0 => self,
            // An older release has credited more than was charged.
            rest if rest < 0 && !unit.is_rounding(rest) => known.find(|part| part.net() > 0).unwrap_or(self),
            _ => known.find(|part| is_all(part) && self.contains_taxes(part, unit)).unwrap_or(self),
        };
        let share = |amount| match (source.net() - net).abs() < unit.0 || source.net() == 0 {
            true => unit.round(amount),
            false => unit.share(amount, net * source.net().signum(), source.net().abs()),
        };
        let part = |(key, tax): (&TaxKey, &TaxAmount)| {
            (key.clone(), TaxAmount { base: share(tax.base), amount: share(tax.amount) })
        };
        ServiceAmounts { charges, taxes: source.taxes.iter().map(part).collect() }
    }

    /// Whether each taxable amount, less that of `part`, lies between zero and the net amount that is left.
    fn contains_taxes(&self, part: &ServiceAmounts, unit: MinorUnit) -> bool {
        let (tolerance, rest) = (3 * unit.0, self.net() - part.net());
        self.taxes.keys().chain(part.taxes.keys()).all(|key| {
            let [whole, part] = [self, part].map(|amounts| amounts.taxes.get(key).copied().unwrap_or_default());
            (-tolerance..=rest + tolerance).contains(&(whole.base - part.base))
                && part.amount.abs() <= whole.amount.abs()
        })
    }
}
