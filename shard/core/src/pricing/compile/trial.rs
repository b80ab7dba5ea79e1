//! Compiles a plan's trial terms into a variant of the plan, which rating uses for the days of the trial. Free usage
//! gets a price of its own, so it uses up no tier or free unit of the paid days.

use std::collections::BTreeSet;

use super::{Compiler, Lists, PAIR_STEPS};
use crate::base::id::PriceId;
use crate::base::money::Rate;
use crate::base::problem::DocumentPath;
use crate::pricing::catalogue::{Allowance, Plan, Price, PriceIndex, Sku, SkuIndex};
use crate::pricing::document::fee::{FeePeriod, Prorate};
use crate::pricing::document::plan::{AllowanceDocument, TrialDocument};
use crate::pricing::limits::PLAN_PARTS_MAX;

impl Compiler<'_> {
    pub(in crate::pricing) fn trial(
        &mut self,
        plan: &Plan,
        document: &TrialDocument,
        path: &DocumentPath,
        lists: &mut Lists<'_>,
    ) -> Option<Box<Plan>> {
        let owner = format!("the trial of plan {}", plan.name);
        if document.free_skus.is_empty() && document.allowances.is_empty() {
            self.problems.error(path, format!("{owner} has no terms"), "set `free_skus` or `allowances`");
        }
        if plan.trial_days == 0 {
            let message = format!("{owner} applies only to subscriptions that set `trial_until`");
            self.problems.warning(path, message, "set `trial_days` to give every new subscriber a trial");
        }
        let allowances = self.trial_allowances(plan, document, &path.key("allowances"), lists);
        let limited: BTreeSet<SkuIndex> = allowances.iter().flat_map(|own| own.skus.iter().copied()).collect();
        let help = r#"list the ids of SKUs, or use ["*"] for all usage"#;
        let free = &self.matching_skus(&document.free_skus, (&owner, help), &path.key("free_skus"), lists)? - &limited;
        let covered = &free | &limited;

        // The plan's allowances for the covered SKUs start with the first paid day.
        let mut trial = Plan { hash: *blake3::hash(&plan.hash).as_bytes(), ..plan.clone() };
        trial.allowances.iter_mut().for_each(|own| own.skus.retain(|sku| !covered.contains(sku)));
        trial.allowances.retain(|own| !own.skus.is_empty());
        trial.allowances.extend(allowances);

        if !free.is_empty() && self.work.steps(PAIR_STEPS * free.len()) {
            let id = self.read(PriceId::new(&format!("{}/free-trial", plan.name)), path)?;
            let price = *trial.free_price.insert(PriceIndex(lists.prices.len() as u32));
            lists.prices.push(Price::per_unit(id, Rate::ZERO));
            for listed in free {
                trial.skus.insert(listed, SkuIndex(lists.skus.len() as u32));
                lists.skus.push(Sku { price, pools: Vec::new(), ..lists.skus[listed.0 as usize].clone() });
            }
        }
        Some(Box::new(trial))
    }

    /// The paid plan has no allowances with these ids, so their units cannot be used after the trial.
    fn trial_allowances(
        &mut self,
        plan: &Plan,
        document: &TrialDocument,
        path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Vec<Allowance> {
        if document.allowances.len() > PLAN_PARTS_MAX {
            let message = format!("the trial of plan {} has more than {PLAN_PARTS_MAX} allowances", plan.name);
            self.problems.error(path, message, "cover several SKUs with one allowance");
        }
        let mut all: Vec<Allowance> = Vec::new();
        for (index, own) in document.allowances.iter().enumerate().take(PLAN_PARTS_MAX) {
            let (id, path) = (format!("trial-{}", own.id), path.index(index));
            if all.iter().chain(&plan.allowances).any(|other| *other.id == id) {
                let message = format!("plan {} has two allowances that bills would identify as {id}", plan.name);
                self.problems.error(&path.key("id"), message, "give this allowance another id");
            }
            let once = AllowanceDocument {
                id,
                units: own.units.clone(),
                skus: if own.skus.is_empty() { vec![own.id.clone()] } else { own.skus.clone() },
                period: FeePeriod::Once,
                per_seat: own.per_seat,
                prorate: Prorate::Days,
                keep_included: false,
                carry_over: 0,
                shared: false,
            };
            all.extend(self.allowance(&plan.name, &once, &plan.skus, &path, lists));
        }
        all
    }
}
