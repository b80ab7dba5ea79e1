//! Billing groups that are priced by rates of their own, beside the real bills
//! (docs/pricing/rules/consolidated-billing.md): their rules and lines as terms that a fold can apply. Which usage is a
//! group's, and its bill, lives in `shard/rating/src/pro_forma.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{ClauseId, GroupName};
use reckoner_core::base::money::{RATE_SCALE, Rate, parse_scaled};
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::CycleOrDay;
use reckoner_core::pricing::limits::CLAUSES_MAX;
use reckoner_core::pricing::order::Stage;

use super::percent::Percent;
use crate::checks::conflicts::in_force_together;
use crate::compile::Compiler;
use crate::contract::{Clause, Contract, Mechanism, ProForma};
use crate::document::clause::CustomLineDocument;
use crate::document::scope::PercentBase;
use crate::document::{ProFormaDocument, ProFormaRuleDocument};

/// Billing groups with terms of their own in one contract; each is a bill to compute.
const GROUPS_MAX: usize = 1_000;
/// Highest markup: all lots of a hierarchy, 10^25 units at most, still fit 128 bits elevenfold.
const MARKUP_MAX: Rate = Rate(10 * Rate::ONE.0);
/// What a pro forma bill goes through: rules on the public charges, lines by agreement, rounding.
const STAGES: [Stage; 4] = [Stage::Usage, Stage::AttributePercent, Stage::Fees, Stage::Rounding];

impl Compiler<'_> {
    /// The terms of billing groups, under the name, times and hash of the contract that holds them.
    pub(crate) fn pro_forma(&mut self, hash: [u8; 32]) -> Option<Vec<ProForma>> {
        let document = self.document;
        let top = DocumentPath::top().key("pro_forma");
        if document.pro_forma.len() > GROUPS_MAX {
            let message =
                format!("`pro_forma` lists {} billing groups, but the limit is {GROUPS_MAX}", document.pro_forma.len());
            self.problems.error(&top, message, "split the hierarchy into several customers");
        }
        let mut groups: BTreeMap<&GroupName, usize> = BTreeMap::new();
        let mut made = Vec::with_capacity(document.pro_forma.len());
        for (index, own) in document.pro_forma.iter().enumerate() {
            let path = top.index(index);
            if let Some(first) = groups.insert(&own.group, index) {
                let message = format!("billing group {} is listed twice, first at pro_forma[{first}]", own.group);
                self.problems.error(
                    &path.key("group"),
                    message,
                    "put all of the billing group's `rules` and `lines` in one `pro_forma` entry",
                );
            }
            made.push(self.group(own, hash, &path));
        }
        made.into_iter().collect()
    }

    fn group(&mut self, own: &ProFormaDocument, hash: [u8; 32], path: &DocumentPath) -> Option<ProForma> {
        let count = own.rules.len() + own.lines.len();
        if count > CLAUSES_MAX {
            let message =
                format!("the billing group has {count} pro forma rules and lines, but the limit is {CLAUSES_MAX}");
            self.problems.error(
                path,
                message,
                "merge rules that have the same percentage into one rule with a wider scope",
            );
        }

        // Rules and lines both become clauses, so their ids must differ.
        let mut seen: BTreeMap<String, ()> = BTreeMap::new();
        let mut unique = |compiler: &mut Self, id: &str, path: &DocumentPath| {
            if seen.insert(id.to_owned(), ()).is_some() {
                let message = format!("id {id} is used twice in billing group {}", own.group);
                compiler.problems.error(&path.key("id"), message, "give each rule and line a unique id");
            }
        };
        let mut clauses = Vec::with_capacity(count);
        for (index, rule) in own.rules.iter().enumerate() {
            let path = path.key("rules").index(index);
            unique(self, &rule.id, &path);
            clauses.push(self.rule(rule, &path));
        }
        let rules = clauses.len();
        for (index, line) in own.lines.iter().enumerate() {
            let path = path.key("lines").index(index);
            unique(self, &line.id, &path);
            clauses.push(self.line(line, &path));
        }
        let clauses: Vec<Clause> = clauses.into_iter().collect::<Option<_>>()?;
        self.check_rules(&own.group, &clauses[..rules], &path.key("rules"));

        // The group is priced by a contract of its own, with the dates of the real one.
        Some(ProForma {
            group: own.group.clone(),
            account: own.account.clone(),
            terms: Contract {
                root: self.document.root.clone(),
                name: None,
                effective: self.document.effective,
                until: self.document.until,
                starts: None,
                stages: Some(STAGES.to_vec()),
                credit_order: Vec::new(),
                invoiced: Default::default(),
                entitlements: None,
                clauses,
                subscriptions: Vec::new(),
                sharing: Default::default(),
                agreements: super::agreement::Agreements::of(&self.document.agreements),
                pro_forma: Vec::new(),
                hash,
                basis: Default::default(),
                address_gaps: Default::default(),
            },
        })
    }

    fn rule(&mut self, own: &ProFormaRuleDocument, path: &DocumentPath) -> Option<Clause> {
        let id = ClauseId::new(&own.id).map_err(|error| self.problems.refuse(&path.key("id"), error)).ok();
        let share = match (&own.markup, &own.discount) {
            (Some(text), None) => Rate(-self.markup(text, &path.key("markup")).0),
            (None, Some(text)) => self.share(text, &path.key("discount")),
            (markup, _) => {
                let what =
                    if markup.is_some() { "both `markup` and `discount`" } else { "neither `markup` nor `discount`" };
                self.problems.error(
                    path,
                    format!("rule {} has {what}", own.id),
                    "set exactly one of them, as a percentage",
                );
                Rate::ZERO
            }
        };
        let scope = self.scope(&own.id, &own.scope, &path.key("scope"));
        Some(Clause {
            text: own.text.as_deref().unwrap_or(&own.id).into(),
            id: id?,
            effective: self.document.effective,
            until: self.document.until,
            scope,
            days: Vec::new(),
            plan_fees: None,
            exclude: Vec::new(),
            exclusive_group: Some(Arc::from("rules")),
            mechanism: Mechanism::Percent(Box::new(Percent {
                stage: Stage::AttributePercent,
                share,
                base: PercentBase::Remaining,
                trigger: None,
            })),
        })
    }

    /// A percentage to add, as a share of one.
    fn markup(&mut self, text: &str, path: &DocumentPath) -> Rate {
        match parse_scaled(text, RATE_SCALE - 2) {
            Err(error) => self.problems.refuse(path, error),
            Ok(share) if !(0..=MARKUP_MAX.0).contains(&share) => {
                let help = "`markup` is a percentage, so write 10 to add 10 percent to the list price; to lower the \
                            price, use `discount`";
                self.problems.error(path, format!("markup {text} is outside the range 0 to 1000"), help);
            }
            Ok(share) => return Rate(share),
        }
        Rate::ZERO
    }

    fn line(&mut self, own: &CustomLineDocument, path: &DocumentPath) -> Option<Clause> {
        let id = ClauseId::new(&own.id).map_err(|error| self.problems.refuse(&path.key("id"), error)).ok();
        let effective = own.effective.map_or(self.document.effective, CycleOrDay::first);
        let until = own.until.map(CycleOrDay::after).or(self.document.until);
        if own.effective.into_iter().chain(own.until).any(|own| own.day().is_some()) {
            self.problems.error(
                path,
                format!(
                    "pro forma line {} starts or ends on a day, but only whole billing cycles are supported",
                    own.id
                ),
                "use a cycle such as 2026-09",
            );
        }
        self.check_span(effective, until, format_args!("line {}", own.id), &path.key("until"));
        let scope = self.scope(&own.id, &own.scope, &path.key("scope"));
        let exclude = self.exclude(&own.id, &own.exclude, path);
        let mechanism = self.custom_line(&own.id, own, path);
        let text = own.text.as_deref().unwrap_or(&own.id).into();
        Some(Clause {
            text,
            id: id?,
            effective,
            until,
            days: Vec::new(),
            plan_fees: None,
            scope,
            exclude,
            exclusive_group: None,
            mechanism,
        })
    }

    /// The most granular rule wins, so that two that are equally granular must not meet.
    fn check_rules(&mut self, group: &GroupName, rules: &[Clause], path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        for (index, rule) in rules.iter().enumerate() {
            let rival = rules[..index].iter().take_while(|_| self.work.step()).find(|other| {
                other.scope.granularity() == rule.scope.granularity()
                    && in_force_together(rule, other)
                    && rule.scope.can_meet(&other.scope, catalogue, self.work)
            });
            if let Some(rival) = rival {
                self.problems.error(
                    &path.index(index).key("scope"),
                    format!(
                        "rules {} and {} of billing group {group} overlap: both can match the same bill line, and \
                         neither `scope` is more specific than the other",
                        rival.id, rule.id
                    ),
                    "make one rule's `scope` more specific than the other's, or change the scopes so that they do not \
                     overlap",
                );
            }
        }
    }
}
