//! From the documents of a catalogue's plans to plans. A plan's price is a second form of its SKU, under the same id,
//! so the checks of `consistency.rs` hold for it and every clause that names the SKU finds it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::ladder::{number, share_up_to, units};
use super::{Compiler, Lists, PAIR_STEPS};
use crate::base::id::{ClauseId, PriceId};
use crate::base::money::{Quantity, Rate};
use crate::base::problem::DocumentPath;
use crate::base::time::DAY;
use crate::pricing::catalogue::{
    Allowance, Discount, DiscountSize, Fee, Plan, PlanFee, Price, PriceIndex, Sku, SkuIndex,
};
use crate::pricing::document::fee::{FeeDocument, FeePeriod, Prorate};
use crate::pricing::document::plan::{AllowanceDocument, DiscountDocument, PlanDocument};
use crate::pricing::document::pool::PoolPeriod;
use crate::pricing::document::price::PriceDocument;
use crate::pricing::entitlements::cap::Entitlements;
use crate::pricing::limits::{CAP_MAX, FEE_QUANTITY_MAX, PLAN_DAYS_MAX, PLAN_PARTS_MAX, PLAN_PERIODS_MAX, PLANS_MAX};
use crate::pricing::order::Stage;
use crate::pricing::seat_tiers;
use crate::pricing::selector::Pattern;

/// The form that each of a plan's SKUs has under it.
type PlanSkus = BTreeMap<SkuIndex, SkuIndex>;

impl Compiler<'_> {
    /// Adds the prices of all plans with their SKUs. These stand among their meters' SKUs until they are checked.
    pub(in crate::pricing) fn plan_prices(&mut self, lists: &mut Lists<'_>) -> Vec<PlanSkus> {
        // Versions that state a price alike share it, so that its ladder and its limits go on from one to the next.
        let (mut all, mut known) = (Vec::new(), BTreeMap::new());
        for (index, plan) in self.document.plans.iter().enumerate().take(PLANS_MAX) {
            let mut own = PlanSkus::new();
            for (number, price) in plan.prices.iter().enumerate().take(PLAN_PARTS_MAX) {
                let path = self.top.key("plans").index(index).key("prices").index(number);
                let key = (&plan.name, serde_json::to_vec(price).expect("a document of strings serializes"));
                let compiled = known.entry(key).or_insert_with(|| self.plan_price(plan, price, &path, lists));
                let Some((listed, form)) = *compiled else { continue };
                if own.insert(listed, form).is_some() {
                    let message = format!("plan {} has two prices for SKU {}", plan.name, price.id);
                    self.problems.error(&path.key("id"), message, "remove one of the two prices");
                }
            }
            all.push(own);
        }
        all
    }

    fn plan_price(
        &mut self,
        plan: &PlanDocument,
        price: &PriceDocument,
        path: &DocumentPath,
        lists: &mut Lists<'_>,
    ) -> Option<(SkuIndex, SkuIndex)> {
        let Some(listed) = lists.ids.get(price.id.as_str()).copied() else {
            let message =
                format!("plan {} has a price for SKU '{}', which is not in the catalogue", plan.name, price.id);
            let known = self.document.skus.iter().map(|sku| sku.id.as_str());
            let help =
                self.spelling.help(&price.id, known, "set the price's `id` to the id of the SKU that it applies to");
            self.problems.error(&path.key("id"), message, help);
            return None;
        };
        let is_yearly = price.pool.as_ref().is_some_and(|pool| pool.period == PoolPeriod::ContractYear);
        if is_yearly || !price.reached_by.is_empty() {
            let message = format!(
                "a price in plan {} uses `period: contract_year` or `reached_by`, but only catalogue prices support \
                 these settings",
                plan.name
            );
            self.problems.error(
                path,
                message,
                "move the price from the plan to the catalogue's `prices`, or give the plan yearly free units with \
                 an allowance that has `period: year`",
            );
        }
        self.work.steps(PAIR_STEPS + lists.meters.len()).then_some(())?;

        let form = SkuIndex(lists.skus.len() as u32);
        self.plan_paths.push((lists.prices.len(), lists.skus.len(), path.clone()));
        let sku = Sku { price: PriceIndex(lists.prices.len() as u32), ..lists.skus[listed.0 as usize].clone() };
        lists.skus.push(sku);
        let named = PriceDocument { id: format!("{}/{}", plan.name, price.id), ..price.clone() };
        lists.prices.push(self.price(&named, path));
        lists.meters.iter_mut().filter(|meter| meter.skus.contains(&listed)).for_each(|meter| meter.skus.push(form));
        Some((listed, form))
    }

    /// Reads the rest of all plans. The versions of each are in order of time.
    pub(in crate::pricing) fn plans(
        &mut self,
        skus: Vec<PlanSkus>,
        lists: &mut Lists<'_>,
    ) -> BTreeMap<Box<str>, Vec<Plan>> {
        let (document, top) = (self.document, self.top.key("plans"));
        if document.plans.len() > PLANS_MAX {
            let message =
                format!("the catalogue has {} plan versions, but the limit is {PLANS_MAX}", document.plans.len());
            self.problems.error(&top, message, "use a separate catalogue for new customers");
        }

        let mut plans: BTreeMap<Box<str>, Vec<Plan>> = BTreeMap::new();
        for (index, (own, skus)) in document.plans.iter().zip(skus).enumerate() {
            let path = top.index(index);
            self.check_plan(own, &path);
            self.plan_owner = self.plan_seller(own.fees.first().map(|fee| &*fee.service), skus.keys().next().copied());
            let Some(mut plan) = self.plan(own, skus, &path, lists) else { continue };
            plan.trial = own.trial.as_ref().and_then(|trial| self.trial(&plan, trial, &path.key("trial"), lists));
            plan.services = self.plan_services(&plan, &path, lists);
            let versions = plans.entry(own.name.as_str().into()).or_default();
            if versions.first().is_some_and(|other| other.reservation.is_some() != plan.reservation.is_some()) {
                let message = format!("only some versions of plan {} have a `reservation`", plan.name);
                self.problems.error(&path, message, "give the reservation a plan with another name");
            }
            match versions.binary_search_by_key(&plan.effective, |version| version.effective) {
                Err(at) => versions.insert(at, plan),
                Ok(_) => {
                    let message =
                        format!("plan {} has two versions that take effect on {}", own.name, own.effective.date());
                    self.problems.error(
                        &path.key("effective"),
                        message,
                        "remove one version of the plan, or give it a later `effective` date",
                    );
                }
            }
        }
        plans
    }

    /// What can be said of a plan's own fields.
    fn check_plan(&mut self, plan: &PlanDocument, path: &DocumentPath) {
        let name = &plan.name;
        if plan.catalogue != self.document.name {
            let message = format!(
                "plan {name} refers to catalogue {}, but is listed in catalogue {}",
                plan.catalogue, self.document.name
            );
            self.problems.error(&path.key("catalogue"), message, "correct the plan's `catalogue` field");
        }
        if name.contains(['/', '*']) {
            self.problems.error(
                &path.key("name"),
                format!("the name of plan {name} contains `/` or `*`"),
                "choose a name without these characters",
            );
        }
        if plan.effective.0 % DAY != 0 {
            let message = format!("plan {name} takes effect at {}, which is not the start of a day", plan.effective);
            self.problems.error(&path.key("effective"), message, "use a date without a time, such as 2026-09-01");
        }
        self.count(plan.trial_days, (0, PLAN_DAYS_MAX), "trial_days", path);
        self.count(plan.notice_days, (0, PLAN_DAYS_MAX), "notice_days", path);
        self.count(plan.months.unwrap_or(1), (1, PLAN_PERIODS_MAX), "months", path);

        // Bills name each part by its id.
        let lists: [(&str, Vec<&String>); 4] = [
            ("fees", plan.fees.iter().map(|own| &own.id).collect()),
            ("allowances", plan.allowances.iter().map(|own| &own.id).collect()),
            ("discounts", plan.discounts.iter().map(|own| &own.id).collect()),
            ("prices", Vec::new()),
        ];
        for (list, ids) in lists {
            let count = if list == "prices" { plan.prices.len() } else { ids.len() };
            if count > PLAN_PARTS_MAX {
                let message = format!("plan {name} has {count} {list}, but the limit is {PLAN_PARTS_MAX}");
                self.problems.error(
                    &path.key(list),
                    message,
                    "split the plan into several plans, and subscribe customers to all of them",
                );
            }
            let mut seen = BTreeSet::new();
            if let Some(index) = ids.iter().position(|id| !seen.insert(id)) {
                let message = format!("plan {name} has two {list} with the id {}", ids[index]);
                self.problems.error(&path.key(list).index(index).key("id"), message, "give each entry a unique id");
            }
        }
        let is_off = self.document.stages.as_ref().is_some_and(|own| !own.contains(&Stage::CrossServicePercent));
        if is_off && !plan.discounts.is_empty() {
            let message = format!(
                "plan {name} has discounts, but the catalogue's `stages` list omits the billing stage that applies \
                 discounts"
            );
            self.problems.error(&path.key("discounts"), message, "add `cross_service_percent` to `stages`");
        }
    }

    fn count(&mut self, value: u32, (least, most): (u32, u32), field: &str, path: &DocumentPath) {
        if !(least..=most).contains(&value) {
            self.problems.error(
                &path.key(field),
                format!("`{field}` is {value}, which is out of range"),
                format!("use a value from {least} to {most}"),
            );
        }
    }

    fn plan(
        &mut self,
        plan: &PlanDocument,
        skus: PlanSkus,
        path: &DocumentPath,
        lists: &mut Lists<'_>,
    ) -> Option<Plan> {
        let name = self.read(PriceId::new(&plan.name), &path.key("name"))?;
        let (mut fees, mut allowances, mut discounts) = (Vec::<PlanFee>::new(), Vec::new(), Vec::new());
        for (index, own) in plan.fees.iter().enumerate().take(PLAN_PARTS_MAX) {
            fees.extend(self.plan_fee(&name, own, &path.key("fees").index(index), lists).unwrap_or_default());
        }
        for (index, own) in plan.allowances.iter().enumerate().take(PLAN_PARTS_MAX) {
            allowances.extend(self.allowance(&name, own, &skus, &path.key("allowances").index(index), lists));
        }
        for (index, own) in plan.discounts.iter().enumerate().take(PLAN_PARTS_MAX) {
            discounts.extend(self.discount(&name, own, &path.key("discounts").index(index)));
        }
        for charge in fees.iter_mut().filter(|charge| plan.reservation.is_some() && charge.fee.period == FeePeriod::Day)
        {
            charge.fee.prorate = Prorate::Time;
        }
        let recurring = fees.iter().map(|own: &PlanFee| own.fee.period).filter(|period| *period != FeePeriod::Once);
        Some(Plan {
            name,
            effective: plan.effective,
            audience: plan.audience,
            anchor: plan.anchor,
            period: recurring.max().unwrap_or(FeePeriod::Month),
            trial_days: plan.trial_days.min(PLAN_DAYS_MAX),
            notice_days: plan.notice_days.min(PLAN_DAYS_MAX),
            months: plan.months,
            fees,
            allowances,
            entitlements: self.entitlements(plan, &skus, path, lists),
            reservation: self.reservation(plan, path, lists),
            skus,
            discounts,
            services: Vec::new(),
            trial: None,
            free_price: None,
            hash: *blake3::hash(&plan.canonical()).as_bytes(),
        })
    }

    fn entitlements(
        &mut self,
        plan: &PlanDocument,
        forms: &PlanSkus,
        path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Option<Arc<Entitlements>> {
        let entitlements = Entitlements::compile(&plan.features, &plan.caps, (path, self.work), &mut self.problems)?;
        if self.work.trusts() || self.problems.has_errors() {
            return Some(entitlements);
        }
        for (index, (cap, written)) in entitlements.caps.iter().zip(&plan.caps).enumerate() {
            let (path, help) = (path.key("caps").index(index), "name SKUs of the catalogue");
            self.matching_skus(
                &written.scope.sku.0,
                (&format!("cap {}", cap.id), help),
                &path.key("scope").key("sku"),
                lists,
            );
            let listed = (0..self.document.skus.len() as u32).map(SkuIndex);
            let skus = listed.map(|sku| &lists.skus[forms.get(&sku).unwrap_or(&sku).0 as usize]);
            cap.check_prices(
                skus.map(|sku| (sku, &lists.prices[sku.price.0 as usize])),
                (&path, self.work),
                &mut self.problems,
            );
        }
        Some(entitlements)
    }

    /// The fee, or one fee for each of its tiers.
    fn plan_fee(
        &mut self,
        plan: &PriceId,
        own: &FeeDocument,
        path: &DocumentPath,
        lists: &mut Lists<'_>,
    ) -> Option<Vec<PlanFee>> {
        let free_seats = own.free_seats.as_ref().map_or(Quantity::ZERO, |text| {
            number(text, "free_seats", FEE_QUANTITY_MAX, &path.key("free_seats"), &mut self.problems)
        });
        if own.free_seats.is_some() && !own.per_seat {
            let message = format!("fee {} has `free_seats`, but is not charged per seat", own.id);
            self.problems.error(&path.key("free_seats"), message, "set `per_seat: true`, or remove `free_seats`");
        }
        let unit = if own.per_seat && own.unit == "fee" { "seat".to_owned() } else { own.unit.clone() };
        let named = FeeDocument { id: format!("{plan}/{}", own.id), unit, ..own.clone() };
        if lists.ids.contains_key(named.id.as_str()) {
            let message = format!("fee {} has the same id as a SKU", named.id);
            self.problems.error(
                &path.key("id"),
                message,
                "give the fee an `id` that no SKU has, because bills list fees and SKUs in the same column",
            );
        }
        let fee = self.add_fee(&named, path, lists.meters, lists.skus, lists.prices)?;
        let sku = lists.skus[fee.sku.0 as usize].id.clone();
        let whole = PlanFee {
            id: own.id.as_str().into(),
            sku,
            fee,
            free_seats: own.per_seat.then_some(free_seats),
            tier: None,
        };
        let tiers = seat_tiers::compile(own, path, &mut self.problems);
        if tiers.is_empty() {
            return Some(vec![whole]);
        }

        // No fee's id has a line break, so a tier cannot be mistaken for another fee.
        let of_tier = |(index, (tier, amount))| PlanFee {
            id: if index == 0 { whole.id.clone() } else { format!("{}\n{index}", own.id).into() },
            fee: Fee { amount, ..whole.fee.clone() },
            tier: Some(tier),
            ..whole.clone()
        };
        Some(tiers.into_iter().enumerate().map(of_tier).collect())
    }

    pub(in crate::pricing) fn allowance(
        &mut self,
        plan: &PriceId,
        own: &AllowanceDocument,
        forms: &PlanSkus,
        path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Option<Allowance> {
        let id = &own.id;
        let units = units(&own.units, "units", &path.key("units"), &mut self.problems);
        self.count(own.carry_over, (0, PLAN_PERIODS_MAX), "carry_over", path);
        if own.period == FeePeriod::Once && (own.carry_over > 0 || own.prorate != Prorate::Days) {
            let message = format!("allowance {id} is granted once, so it cannot be prorated or carried over");
            self.problems.error(
                path,
                message,
                "remove `prorate` and `carry_over`; to make the allowance expire, give the plan a fixed term with \
                 `months`",
            );
        }

        // Every pattern must name a SKU whose price knows free units.
        let (texts, field) =
            if own.skus.is_empty() { (std::slice::from_ref(id), "id") } else { (&own.skus[..], "skus") };
        let help = "set `skus` to the ids of the SKUs that the allowance covers";
        let skus = self.matching_skus(texts, (&format!("allowance {id}"), help), &path.key(field), lists)?;
        let members = || skus.iter().map(|sku| &lists.skus[forms.get(sku).unwrap_or(sku).0 as usize]);
        let is_unfit = |price: &Price| price.records.is_some() || price.prorates || price.is_signed;
        if let Some(sku) = members().find(|sku| is_unfit(&lists.prices[sku.price.0 as usize])) {
            let message = format!(
                "an allowance cannot cover SKU {}, because the SKU's price sets `records` or `prorate`, or its meter \
                 has `signed: true`",
                sku.id
            );
            self.problems.error(&path.key(field), message, "remove the SKU from the allowance");
        }
        self.one_unit(&format!("allowance {id}"), members(), &path.key(field));

        Some(Allowance {
            name: self.read(PriceId::new(&format!("{plan}/{id}")), &path.key("id"))?,
            id: id.as_str().into(),
            units,
            skus,
            period: own.period,
            per_seat: own.per_seat,
            is_prorated: own.prorate != Prorate::None && own.period != FeePeriod::Once,
            keep_included: own.keep_included,
            carry_over: own.carry_over.min(PLAN_PERIODS_MAX),
            shared: own.shared,
        })
    }

    /// The declared SKUs that match any of some patterns. A pattern without a match is an error in `owner`.
    pub(in crate::pricing) fn matching_skus(
        &mut self,
        texts: &[String],
        (owner, help): (&str, &str),
        path: &DocumentPath,
        lists: &Lists<'_>,
    ) -> Option<BTreeSet<SkuIndex>> {
        let mut skus = BTreeSet::new();
        let declared = &lists.skus[..self.document.skus.len()];
        for text in texts {
            let pattern = self.read(Pattern::new("sku", text), path)?;
            let all = (0..).zip(declared).take_while(|_| self.work.steps(pattern.steps()));
            let is_open = |sku| pattern.exact().is_some() || self.sellers.is_owned_by(sku, self.plan_owner.as_ref());
            let all = all.filter(|(index, _)| is_open(SkuIndex(*index)));
            let found: Vec<u32> = all.filter(|(_, sku)| pattern.matches(sku.id.as_str())).map(|own| own.0).collect();
            if found.is_empty() && !self.work.is_over() {
                let help = self.spelling.help(text, declared.iter().map(|sku| sku.id.as_str()), help);
                self.problems.error(path, format!("'{text}' in {owner} matches no SKU"), help);
            }
            skus.extend(found.into_iter().map(SkuIndex));
        }
        Some(skus)
    }

    fn discount(&mut self, plan: &PriceId, own: &DiscountDocument, path: &DocumentPath) -> Option<Discount> {
        let id = self.read(ClauseId::new(&format!("{plan}/{}", own.id)), &path.key("id"))?;
        self.count(own.months.unwrap_or(1), (1, PLAN_PERIODS_MAX), "months", path);
        let size = match (&own.percent, &own.amount) {
            (Some(text), None) => {
                DiscountSize::Share(share_up_to(text, Rate::ONE, &path.key("percent"), &mut self.problems))
            }
            (None, Some(text)) => {
                DiscountSize::Amount(number(text, "amount", CAP_MAX, &path.key("amount"), &mut self.problems))
            }
            _ => {
                self.problems.error(
                    path,
                    format!("discount {id} requires either `percent` or `amount`"),
                    "set exactly one of the two",
                );
                return None;
            }
        };
        Some(Discount { id, size, of: own.of, months: own.months })
    }
}
