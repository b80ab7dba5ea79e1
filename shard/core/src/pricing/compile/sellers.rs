//! Checks the sellers of a catalogue, and finds the owner of each plan.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Compiler, Lists};
use crate::base::id::AccountId;
use crate::base::problem::DocumentPath;
use crate::pricing::catalogue::{Meter, Plan, SkuIndex};

impl Compiler<'_> {
    pub(in crate::pricing) fn check_sellers(&mut self, meters: &[Meter]) {
        if self.sellers.by_service.is_empty() {
            return;
        }
        if self.document.terms.is_empty() {
            self.problems.error(
                &self.top.key("services"),
                "the catalogue has sellers but no collection policy, so nothing would collect from buyers",
                "add a policy, such as `terms: [{ name: standard }]`",
            );
        }
        let used: BTreeSet<&str> = meters.iter().map(|meter| &*meter.service).collect();
        for (index, own) in self.document.services.iter().enumerate() {
            if own.seller.is_some() && !used.contains(own.id.as_str()) {
                let message = format!("service '{:.40}' has a seller, but no meter or fee", own.id);
                let help = self.spelling.help(&own.id, used.iter().copied(), "set `service` on its meters and fees");
                self.problems.warning(&self.top.key("services").index(index).key("id"), message, help);
            }
        }
    }

    /// The seller of a plan's first fee or price.
    pub(in crate::pricing) fn plan_seller(&self, fee: Option<&str>, sku: Option<SkuIndex>) -> Option<AccountId> {
        let service = fee.or_else(|| self.sellers.services_of(sku?).next().map(|own| &**own))?;
        self.sellers.by_service.get(service).cloned()
    }

    /// The services of a seller's plan. A plan has one owner, who funds its prices, allowances and discounts.
    pub(in crate::pricing) fn plan_services(
        &mut self,
        plan: &Plan,
        path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Vec<Arc<str>> {
        let skus = std::iter::once(plan).chain(plan.trial.as_deref()).flat_map(|own| {
            own.skus.keys().chain(own.allowances.iter().flat_map(|allowance| &allowance.skus)).copied()
        });
        let fees = plan.fees.iter().map(|own| &lists.meters[own.fee.meter.0 as usize].service);
        let services: BTreeSet<&Arc<str>> = skus.flat_map(|sku| self.sellers.services_of(sku)).chain(fees).collect();
        let seller_of = |service: &Arc<str>| self.sellers.by_service.get(service);
        let Some(sold) = services.iter().find(|service| seller_of(service).is_some()) else { return Vec::new() };
        if let Some(other) = services.iter().find(|service| seller_of(service) != seller_of(sold)) {
            self.problems.error(
                path,
                format!("plan {} covers the services '{sold}' and '{other}', which have different sellers", plan.name),
                "use one plan for each seller, and set `service` on each fee of a seller's plan",
            );
        }
        services.into_iter().cloned().collect()
    }
}
