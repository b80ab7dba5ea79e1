//! Checks a contract's caps against its clauses, its catalogue and its hierarchy.

use std::sync::Arc;

use reckoner_core::base::problem::DocumentPath;
use reckoner_core::pricing::document::scope::ScopeDocument;
use reckoner_core::pricing::entitlements::cap::{Cap, Entitlements};
use reckoner_core::pricing::entitlements::document::CapScopeDocument;
use reckoner_core::pricing::pool::SplitKey;

use crate::clauses::steps::Steps;
use crate::compile::Compiler;
use crate::contract::{Clause, Mechanism};
use crate::document::scope::TierModel;

impl Clause {
    /// Whether it lets more usage lower the total of a cap that applies at this `level` of the hierarchy.
    pub fn can_lower(&self, cap: &Cap, level: &SplitKey) -> bool {
        let is_partial = *level != SplitKey::Customer || !cap.skus.is_empty();
        let reprices = |tiers: &Steps| tiers.steps.len() > 1 && (is_partial || tiers.model == TierModel::Volume);
        match &self.mechanism {
            Mechanism::Waiver(_) => true,
            Mechanism::Percent(percent) => percent.trigger.is_some(),
            Mechanism::Volume(volume) => reprices(&volume.bands),
            Mechanism::TieredRate(rate) => reprices(&rate.tiers),
            Mechanism::Maximum(_) => is_partial,
            // A credit pays the largest charges first.
            Mechanism::Credit(credit) => is_partial && cap.is_unfunded && credit.sharing,
            _ => false,
        }
    }
}

impl Compiler<'_> {
    pub(crate) fn entitlements(&mut self, clauses: &[Clause]) -> Option<Arc<Entitlements>> {
        let (document, top) = (self.document, DocumentPath::top());
        let entitlements =
            Entitlements::compile(&document.features, &document.caps, (&top, self.work), &mut self.problems)?;
        if self.work.trusts() || self.problems.has_errors() {
            return Some(entitlements);
        }
        for (index, (cap, written)) in entitlements.caps.iter().zip(&document.caps).enumerate() {
            let (path, CapScopeDocument { sku, account, group, payer }) =
                (top.key("caps").index(index), written.scope.clone());
            let scope = ScopeDocument { sku, account, group, payer, ..ScopeDocument::default() };
            self.scope_of(format_args!("cap {}", cap.id), &scope, &path.key("scope"));

            if let Some(clause) = clauses.iter().find(|clause| clause.can_lower(cap, &cap.level())) {
                cap.warn(&format!("clause {}", clause.id), &path, &mut self.problems);
            } else if let Some(catalogue) = self.catalogue {
                let plans = document.subscriptions.iter().filter_map(|subscription| subscription.plan.as_ref());
                let of_plans = plans.filter_map(|name| catalogue.plan(name).last()).flat_map(|plan| plan.skus.values());
                let listed = catalogue.skus().iter().filter_map(|sku| catalogue.sku_by_id(sku.id.as_str()));
                let skus = listed.chain(of_plans.copied()).map(|index| catalogue.sku(index));
                cap.check_prices(
                    skus.map(|sku| (sku, catalogue.price(sku.price))),
                    (&path, self.work),
                    &mut self.problems,
                );
            }
        }
        Some(entitlements)
    }
}
