//! What a later version of a catalogue must keep: counters and subscriptions outlive versions.

use std::collections::{BTreeMap, BTreeSet};

use super::meters::DECLARE_ANOTHER;
use crate::base::hash::Hash;
use crate::base::problem::{DocumentPath, Problem, Problems};
use crate::base::time::{CycleId, HOUR, Timestamp};
use crate::pricing::catalogue::{Catalogue, Meter, meter_scale};
use crate::pricing::compile::record::each_record_of;
use crate::pricing::document::fee::FeeDue;
use crate::pricing::document::record::SIZE;
use crate::pricing::document::{CatalogueDocument, CountedOf, MeterDocument, Spread};

/// A version of a plan: its name, its first day and its hash.
pub type PlanVersion<'p> = (&'p str, Timestamp, Hash);

impl Catalogue {
    /// Why the plans of a version that is effective from a cycle on cannot follow these. Bills of earlier cycles have
    /// built on what began before it, so that must stay as it is.
    pub fn plans_conflict(&self, next: &BTreeSet<PlanVersion<'_>>, effective: CycleId) -> Option<String> {
        let (own, start) = (self.plan_versions(), effective.start());
        let names: BTreeSet<&str> = next.iter().map(|(name, ..)| *name).collect();
        if let Some((name, ..)) = own.iter().find(|(name, ..)| !names.contains(name)) {
            return Some(format!(
                "plan {name} is missing from this version; keep the plan, because customers may be subscribed to it"
            ));
        }
        let is_past = |(name, from, _): &&PlanVersion<'_>| *from < start && !self.plan(name).is_empty();
        let (name, from, _) = own.symmetric_difference(next).find(is_past)?;
        Some(format!(
            "plan {name} cannot be changed as of {}, because this catalogue version applies only from cycle \
             {effective}; keep the plan's earlier versions unchanged, and add a plan version whose `effective` date is \
             {} or later",
            from.date(),
            start.date()
        ))
    }

    /// Why `next` cannot replace this version, as far as plans and shared terms are concerned. Their history must match
    /// either this version or the one that applies to the `previous` cycle, which may have just been changed.
    pub fn history_conflict(&self, next: &Catalogue, previous: Option<&Catalogue>) -> Option<String> {
        let conflict = |before: &Catalogue, from: CycleId| {
            let of_plans = before.plans_conflict(&next.plan_versions(), from);
            of_plans.or_else(|| crate::pricing::shared_terms::conflict(&before.shared, &next.shared, from))
        };
        let follows_previous = previous.is_some_and(|previous| conflict(previous, next.effective).is_none());
        conflict(self, if follows_previous { CycleId::FIRST } else { next.effective })
    }

    /// The versions of plans that have begun by a time, and that a later catalogue changes or drops. They may have been
    /// invoiced already, also in a cycle that is not closed.
    pub fn check_begun_plans(&self, next: &Catalogue, now: Timestamp) -> Vec<Problem> {
        let (mut problems, kept) = (Problems::default(), next.plan_versions());
        // Days begin up to 14 hours earlier in the east.
        let has_begun = |from: &Timestamp| from.0 - 14 * HOUR <= now.0;
        for (name, from, _) in self.plan_versions().difference(&kept).filter(|(_, from, _)| has_begun(from)) {
            let message =
                format!("plan {name} has been in force since {}, so that version cannot be changed", from.date());
            let help = "add a version of the plan with a later `effective` date, and choose which subscribers get it \
                        by setting `for` to `new`, `renewal` or `all`";
            problems.error(&DocumentPath::top().key("plans"), message, help);
        }
        problems.into_vec()
    }

    pub fn plan_versions(&self) -> BTreeSet<PlanVersion<'_>> {
        self.plans().map(|plan| (plan.name.as_str(), plan.effective, plan.hash)).collect()
    }

    /// Finds the changes to currency, meters, fees and plans that a later version must not make.
    pub fn check_successor(&self, next: &CatalogueDocument) -> Vec<Problem> {
        let mut problems = Problems::default();
        let top = DocumentPath::top();
        if next.currency != self.currency {
            problems.error(
                &top.key("currency"),
                format!("the catalogue's currency is {} and cannot be changed to {}", self.currency, next.currency),
                "create a separate catalogue for the other currency",
            );
        }

        // All customers must have the same meters, whichever version prices them.
        let is_new = |meter: &&MeterDocument| self.meter_by_id(&meter.id).is_none();
        if let Some(meter) = next.meters.iter().find(is_new).filter(|_| !next.not_for.is_empty()) {
            problems.error(
                &top.key("not_for"),
                format!(
                    "a catalogue version that excludes customers (`not_for`) cannot add meter {}, because all \
                     customers must have the same meters",
                    meter.id
                ),
                "remove the meter from this version, and add it in a version without `not_for`, from a cycle that no \
                 customer has closed",
            );
        }

        // Counters outlive versions, so a meter can only be refined.
        let mut left: BTreeMap<&str, &Meter> = self.meters().iter().map(|meter| (meter.id.as_str(), meter)).collect();
        for (index, after) in next.meters.iter().enumerate() {
            let Some(before) = left.remove(after.id.as_str()) else { continue };
            let path = top.key("meters").index(index);
            let mut attributes = after.attributes.clone();
            let each_record = each_record_of(after, &DocumentPath::top(), &mut Problems::default());
            attributes.extend(each_record.iter().filter(|own| !own.sizes.is_empty()).map(|_| SIZE.to_owned()));
            attributes.sort();
            if before.each_record != each_record {
                let message = format!("this version changes the `each_record` rules of meter {}", before.id);
                problems.error(&path.key("each_record"), message, DECLARE_ANOTHER);
            }
            let scale = meter_scale(after);
            let fields = [
                ("service", before.service.to_string(), after.service.clone()),
                ("usage_type", before.usage_type.to_string(), after.usage_type.clone()),
                ("operation", before.operation.to_string(), after.operation.clone()),
                ("region", before.region.to_string(), after.region.clone()),
                ("aggregation", word(&before.aggregation), word(&after.aggregation)),
                ("scale", before.scale.to_string(), scale.to_string()),
                ("bucket", word(&before.bucket), word(&after.bucket)),
                ("level", words(&before.level), words(&after.level)),
                ("of", before.of_amount.to_string(), (after.of == Some(CountedOf::Amount)).to_string()),
                ("keep_records", before.keeps_records.to_string(), after.keep_records.to_string()),
                ("spread", before.spreads.to_string(), (after.spread == Spread::Time).to_string()),
                ("signed", before.is_signed.to_string(), after.signed.to_string()),
                ("attributes", before.attributes.join(", "), attributes.join(", ")),
            ];
            for (field, was, is) in fields {
                let is_refinement = field == "bucket" && before.may_have_bucket(after.bucket)
                    || field == "attributes" && before.may_have_attributes(&attributes);
                let help = if is_refinement {
                    "all customers must have the same meters, so change the meter in a version without `not_for`, \
                     from a cycle that no customer has closed"
                } else if field == "attributes" && before.level.carry {
                    "a gauge with `carry: true` keeps its attributes; keep this meter and add one with another `id` \
                     and `usage_type`"
                } else {
                    DECLARE_ANOTHER
                };
                if was != is && !(is_refinement && next.not_for.is_empty()) {
                    problems.error(
                        &path.key(field),
                        format!(
                            "meter {} has `{field}` set to '{was}', but this version changes it to '{is}'",
                            before.id
                        ),
                        help,
                    );
                }
            }
        }
        for id in left.keys() {
            problems.error(
                &top.key("meters"),
                format!("meter {id} is missing from this version"),
                "keep the meter, because its usage may still be billed; to stop charging for it, remove only its SKUs. \
                 To give it an attribute or a finer `bucket`, change it under the same `id`",
            );
        }

        // Contracts may subscribe to any fee, so each must keep its schedule.
        for id in self.fee_ids() {
            let same = |fee: &crate::pricing::document::fee::FeeDocument| {
                self.fee_by_id(id).is_some_and(|own| (own.period, own.due) == (fee.period, fee.due))
            };
            if !next.fees.iter().filter(|fee| fee.id == id).any(same) {
                problems.error(
                    &top.key("fees"),
                    format!("fee {id} is missing from this version, or its `period` or `in` field has changed"),
                    "keep the fee with the same `period` and `in` fields, because contracts may subscribe to it; to \
                     stop charging the fee, set its `amount` to 0",
                );
            }
        }
        self.check_same_sellers(next, &mut problems);
        let plans =
            next.plans.iter().map(|own| (&*own.name, own.effective, *blake3::hash(&own.canonical()).as_bytes()));
        if let Some(why) = self.plans_conflict(&plans.collect(), next.effective) {
            problems.refuse(&top.key("plans"), why);
        }
        if let Some(why) = crate::pricing::shared_terms::conflict(&self.shared, &next.shared, next.effective) {
            problems.refuse(&top.key("shared"), why);
        }
        problems.into_vec()
    }

    /// The proration credit for a fee in advance would be deducted from the new seller, who never earned the fee.
    fn check_same_sellers(&self, next: &CatalogueDocument, problems: &mut Problems) {
        if next.effective <= self.effective {
            return;
        }
        let of_plans = self.plans().flat_map(|plan| &plan.fees).map(|part| &part.fee);
        let fees = self.fee_ids().filter_map(|id| self.fee_by_id(id)).chain(of_plans);
        let in_advance = fees.filter(|fee| fee.due == FeeDue::Advance);
        for service in BTreeSet::from_iter(in_advance.map(|fee| &*self.meter(fee.meter).service)) {
            let seller = next.services.iter().find(|later| later.id == service).and_then(|later| later.seller.as_ref());
            if seller != self.seller_of(service) {
                problems.error(
                    &DocumentPath::top().key("services"),
                    format!("service {service} has a fee in advance, so this version cannot change its `seller`"),
                    "keep its seller, and add a service with another `id` for the new one",
                );
            }
        }
    }
}

/// A field of fields as documents spell it, on one line.
fn words(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("words serialize").replace('"', "")
}

/// A field's value as documents spell it.
fn word(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_string(value).expect("a word serializes");
    text.trim_matches('"').to_owned()
}
