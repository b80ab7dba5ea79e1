//! From a contract's document to a contract: every clause checked by itself and against a catalogue. Discounts are
//! here, what charges and what has a balance in `compile_charges.rs`, what clauses are to each other in `conflicts.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::document::{ClauseDocument, ContractDocument, CreditKey};
use super::document_clause::{
    Measure, PercentDocument, PercentKind, PrivateRateDocument, VolumeDocument, WaiverDocument, WaiverPeriod,
};
use super::document_scope::{BandDocument, LadderPeriod, TierModel, TriggerDocument};
use super::known_names::KnownNames;
use super::percent::{Percent, Threshold, Trigger};
use super::private_rate::PrivateRate;
use super::scope::Scope;
use super::steps::{Step, Steps};
use super::terms::{Clause, Contract, Mechanism};
use super::tiered_rate::TieredRate;
use super::volume::Volume;
use super::waiver::Waiver;
use super::year::{AnnualMeasure, YEARS_MAX, Yearly};
use crate::account::tree::Hierarchy;
use crate::base::id::ClauseId;
use crate::base::money::{BadNumber, Money, Quantity, RATE_SCALE, Rate, SCALE, parse_scaled};
use crate::base::problem::{DocumentPath, Problem, Problems};
use crate::base::spelling::SpellChecker;
use crate::base::time::CycleId;
use crate::base::wide::power_of_ten;
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::pricing::catalogue::{Catalogue, Meter, Sku};
use crate::pricing::compile_ladder::{number, rate, units};
use crate::pricing::document::Bucket;
use crate::pricing::limits::{BOUND_MAX, CLAUSES_MAX, TIERS_MAX};
use crate::pricing::order::check_order;

/// Highest amount in a contract: 10^15 currency units, the most that one lot can cost. All clauses together stay below
/// 10^19 units, 10^31 in steps of 10^-12.
pub(super) const AMOUNT_MAX: Money = Money(power_of_ten(15 + SCALE));

impl Contract {
    /// Checks a document, against a catalogue where there is one, and makes it ready for use; the same with and without
    /// a catalogue. All problems are told.
    pub fn compile(document: &ContractDocument, catalogue: Option<&Catalogue>) -> Result<Contract, Vec<Problem>> {
        Contract::compile_within(document, catalogue, None, &Work::checking(CHECK_STEPS_MAX))
    }

    /// The same, also against the hierarchy where it is at hand, with as much work as is stated.
    pub fn compile_within(
        document: &ContractDocument,
        catalogue: Option<&Catalogue>,
        hierarchy: Option<&Hierarchy>,
        work: &Work,
    ) -> Result<Contract, Vec<Problem>> {
        let (contract, problems) = compile(document, catalogue, hierarchy, work);
        contract.ok_or(problems)
    }

    /// Makes a stored document ready for use. Its clauses were checked against each other when it came in.
    pub fn read(document: &ContractDocument) -> Result<Contract, Vec<Problem>> {
        Contract::compile_within(document, None, None, &Work::trusting(0))
    }
}

impl ContractDocument {
    /// Everything that is wrong or doubtful in this document: by itself, and where they are at hand, beside the
    /// catalogue and the hierarchy that it is for.
    pub fn check(&self, catalogue: Option<&Catalogue>, hierarchy: Option<&Hierarchy>) -> Vec<Problem> {
        compile(self, catalogue, hierarchy, &Work::checking(CHECK_STEPS_MAX)).1
    }
}

fn compile(
    document: &ContractDocument,
    catalogue: Option<&Catalogue>,
    hierarchy: Option<&Hierarchy>,
    work: &Work,
) -> (Option<Contract>, Vec<Problem>) {
    // Warnings and advice are for whoever writes a document, not for the shard that takes it.
    let (known, spelling) = match work.trusts() {
        true => (None, SpellChecker::silent()),
        false => (Some(KnownNames::new(document, catalogue, hierarchy)), SpellChecker::default()),
    };
    let problems = Problems::default();
    let mut compiler = Compiler { document, catalogue, hierarchy, known, spelling, work, problems };
    let contract = compiler.run();
    let what = format!("this contract of {} clauses", document.clauses.len());
    let help = "write names in place of patterns with *, shorten lists of them, or merge clauses that do the same";
    work.check_limit(&what, help, &mut compiler.problems);
    let good = !compiler.problems.has_errors();
    (contract.filter(|_| good), compiler.problems.into_vec())
}

pub(super) struct Compiler<'a> {
    pub(super) document: &'a ContractDocument,
    pub(super) catalogue: Option<&'a Catalogue>,
    pub(super) hierarchy: Option<&'a Hierarchy>,
    /// What names in scopes can find; `None` where nobody is warned.
    pub(super) known: Option<KnownNames<'a>>,
    pub(super) spelling: SpellChecker,
    /// Every loop over pairs counts its steps here and ends where no more may be done.
    pub(super) work: &'a Work,
    pub(super) problems: Problems,
}

impl Compiler<'_> {
    fn run(&mut self) -> Option<Contract> {
        let (document, top) = (self.document, DocumentPath::top());
        self.check_span(document.effective, document.until, "the contract", &top.key("until"));
        if let Some(starts) = document.starts.filter(|starts| *starts > document.effective) {
            let message =
                format!("the contract counts years from {starts}, but is effective from {}", document.effective);
            self.problems.error(&top.key("starts"), message, "let it begin with its first year, or in one");
        }
        if let Some(stages) = &document.stages {
            check_order(stages, &top.key("stages"), &mut self.problems);
        }
        let credit_order = self.credit_order(&top.key("credit_order"));
        if document.clauses.len() > CLAUSES_MAX {
            let message = format!("{} clauses, at most {CLAUSES_MAX}", document.clauses.len());
            self.problems.error(&top.key("clauses"), message, "merge those of one rate with a wider scope");
        }

        // Compile every clause, also after an error, so that the author sees all problems at once.
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        let mut clauses = Vec::with_capacity(document.clauses.len());
        for (index, clause) in document.clauses.iter().enumerate() {
            let path = top.key("clauses").index(index);
            if let Some(first) = seen.get(clause.id()) {
                self.problems.error(
                    &path.key("id"),
                    format!("clause {} is declared twice, first at clauses[{first}]", clause.id()),
                    "give each its own id",
                );
            }
            seen.entry(clause.id()).or_insert(index);
            clauses.push(self.clause(clause, &path));
        }
        self.check_accounts();
        self.warn_of_unused();

        // The checks between clauses need every clause compiled.
        let clauses: Vec<Clause> = clauses.into_iter().collect::<Option<_>>()?;
        self.check_conflicts(&clauses);
        self.check_currencies(&clauses);
        self.check_shares(&clauses);
        let hash = *blake3::hash(&document.canonical()).as_bytes();
        Some(Contract {
            root: document.root.clone(),
            name: document.name.as_deref().map(Arc::from),
            effective: document.effective,
            until: document.until,
            starts: Some(document.starts.unwrap_or(document.effective)),
            stages: document.stages.clone(),
            credit_order,
            clauses,
            subscriptions: self.subscriptions().into_iter().collect::<Option<_>>()?,
            pro_forma: self.pro_forma(hash)?,
            hash,
        })
    }

    fn credit_order(&mut self, path: &DocumentPath) -> Vec<CreditKey> {
        let Some(order) = &self.document.credit_order else {
            return vec![CreditKey::Priority, CreditKey::Expiry, CreditKey::Services, CreditKey::Age];
        };
        for (index, key) in order.iter().enumerate() {
            if order[..index].contains(key) {
                self.problems.error(&path.index(index), "a key of the order is listed twice", "list each once");
                // There are only four.
                break;
            }
        }
        order.clone()
    }

    pub(super) fn check_span(&mut self, from: CycleId, until: Option<CycleId>, what: &str, path: &DocumentPath) {
        if let Some(until) = until.filter(|until| *until <= from) {
            self.problems.error(
                path,
                format!("{what} is effective from {from} and ends before {until}: it governs no cycle"),
                "until names the first cycle that is no longer governed",
            );
        }
    }

    fn clause(&mut self, document: &ClauseDocument, path: &DocumentPath) -> Option<Clause> {
        let heading = document.heading();
        let id = heading.id;
        let read_id = ClauseId::new(id).map_err(|error| self.problems.refuse(&path.key("id"), error)).ok();
        let (effective, until) =
            (heading.effective.unwrap_or(self.document.effective), heading.until.or(self.document.until));
        self.check_span(effective, until, &format!("clause {id}"), &path.key("until"));

        // The scope is compiled first, because several mechanisms are checked against it.
        let (scope, excluded, group) = match document {
            ClauseDocument::PrivateRate(own) => (Some(&own.scope), &[][..], &own.exclusive_group),
            ClauseDocument::UsageCommitment(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Percent(own) => (Some(&own.scope), &own.exclude[..], &own.exclusive_group),
            ClauseDocument::Waiver(own) => (Some(&own.target), &[][..], &None),
            ClauseDocument::Volume(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::FixedDiscount(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Credit(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Commitment(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Prepayment(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::PercentFee(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Minimum(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Maximum(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::CustomLine(own) => (Some(&own.scope), &own.exclude[..], &None),
            ClauseDocument::Fee(_) | ClauseDocument::Tax(_) | ClauseDocument::Currency(_) => (None, &[][..], &None),
        };
        let field = if matches!(document, ClauseDocument::Waiver(_)) { "target" } else { "scope" };
        let scope = scope.map_or_else(Scope::default, |scope| self.scope(id, scope, &path.key(field)));
        let exclude = self.exclude(id, excluded, path);

        let mechanism = match document {
            ClauseDocument::PrivateRate(own) => self.private_rate(id, own, &scope, effective, path),
            ClauseDocument::UsageCommitment(own) => self.usage_commitment(id, own, &scope, effective, path),
            ClauseDocument::Percent(own) => self.percent(id, own, &scope, path),
            ClauseDocument::Waiver(own) => self.waiver(id, own, &scope, path),
            ClauseDocument::Volume(own) => self.volume(id, own, &scope, effective, path),
            ClauseDocument::FixedDiscount(own) => self.fixed_discount(id, own, &scope, path),
            ClauseDocument::Credit(own) => self.credit(id, own, path),
            ClauseDocument::Commitment(own) => self.commitment(id, own, effective, path),
            ClauseDocument::Prepayment(own) => self.prepayment(id, own, path),
            ClauseDocument::PercentFee(own) => self.percent_fee(id, own, (effective, until), path),
            ClauseDocument::Fee(own) => self.fee(own, path),
            ClauseDocument::CustomLine(own) => self.custom_line(id, own, path),
            ClauseDocument::Minimum(own) => self.minimum(own, (effective, until), path),
            ClauseDocument::Maximum(own) => self.maximum(own, (effective, until), path),
            ClauseDocument::Tax(own) => self.tax(id, own, path),
            ClauseDocument::Currency(own) => self.currency(own, effective, path),
        };
        let until = self.last_year(id, &mechanism, until, path);
        let (text, exclusive_group) = (heading.text.unwrap_or(id).into(), group.as_deref().map(Arc::from));
        let clause = Clause { text, id: read_id?, effective, until, scope, exclude, exclusive_group, mechanism };
        self.check_stages(&clause, path);
        Some(clause)
    }

    /// A ladder by contract year ends with its last year.
    fn last_year(
        &mut self,
        id: &str,
        mechanism: &Mechanism,
        until: Option<CycleId>,
        path: &DocumentPath,
    ) -> Option<CycleId> {
        let Some(end) = mechanism.yearly().and_then(|yearly| yearly.end()) else { return until };
        if let Some(until) = until.filter(|until| *until > end) {
            self.problems.error(
                &path.key("until"),
                format!(
                    "clause {id} has more than {YEARS_MAX} contract years: the last ends before {end}, not {until}"
                ),
                "end it by then; a later version of the contract may begin years of its own",
            );
        }
        Some(until.map_or(end, |until| until.min(end)))
    }

    /// The years of a ladder that goes on over them.
    pub(super) fn yearly(
        &mut self,
        id: &str,
        period: LadderPeriod,
        starts: Option<CycleId>,
        of: AnnualMeasure,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Option<Yearly> {
        if let Some(starts) = starts {
            let path = path.key("starts");
            if period == LadderPeriod::Cycle {
                let message = format!("clause {id} says where its years start, but its ladder is of the cycle");
                self.problems.error(&path, message, "state period: contract_year, or drop starts");
            } else if starts > effective {
                let message = format!("clause {id} counts years from {starts}, but is effective from {effective} on");
                self.problems.error(&path, message, "let the clause begin with its first contract year");
            }
        }
        (period == LadderPeriod::ContractYear).then(|| Yearly { starts: starts.unwrap_or(effective), of })
    }

    fn check_stages(&mut self, clause: &Clause, path: &DocumentPath) {
        let (stages, whose) = match &self.document.stages {
            Some(stages) => (Some(stages), "contract"),
            None => (self.catalogue.map(|catalogue| &catalogue.stages), "catalogue"),
        };
        let missing = |own: &&crate::pricing::order::Stage| stages.is_some_and(|stages| !stages.contains(own));
        for stage in clause.stages().iter().filter(missing) {
            let (id, stage) = (&clause.id, stage.name());
            self.problems.error(
                path,
                format!("clause {id} belongs to stage {stage}, which the {whose}'s stages leave out"),
                "add the stage to the contract's stages, or drop the clause",
            );
        }
    }

    /// Percent to a share of one: at most 16 decimals are kept.
    pub(super) fn share(&mut self, text: &str, path: &DocumentPath) -> Rate {
        let share = self.signed_share(text, path);
        if share < Rate::ZERO {
            let help = "a discount takes off; write 0 to 100";
            self.problems.error(path, format!("percent {text} is below zero"), help);
            return Rate::ZERO;
        }
        share
    }

    /// The same from -100 on.
    pub(super) fn signed_share(&mut self, text: &str, path: &DocumentPath) -> Rate {
        let read: Result<i128, BadNumber> = parse_scaled(text, RATE_SCALE - 2);
        match read {
            Err(error) => self.problems.refuse(path, error),
            Ok(share) if share > Rate::ONE.0 => {
                let help = "write 0 to 100, as 12.5 for 12.5 percent";
                self.problems.error(path, format!("percent {text} is above 100"), help);
            }
            Ok(share) if share < -Rate::ONE.0 => {
                self.problems.error(path, format!("percent {text} is below -100"), "write -100 to 100");
            }
            Ok(share) => return Rate(share),
        }
        Rate::ZERO
    }

    pub(super) fn amount(&mut self, text: &str, field: &'static str, path: &DocumentPath) -> Money {
        number(text, field, AMOUNT_MAX, &path.key(field), &mut self.problems)
    }

    fn private_rate(
        &mut self,
        id: &str,
        own: &PrivateRateDocument,
        scope: &Scope,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        let may_raise = own.may_raise;
        match (&own.rate, own.tiers.is_empty()) {
            (Some(text), true) => {
                for (field, given) in [
                    ("model", own.model.is_some()),
                    ("bound", own.bound.is_some()),
                    ("per", own.per.is_some()),
                    ("period", own.period.is_some()),
                    ("starts", own.starts.is_some()),
                ] {
                    if given {
                        let message = format!("clause {id} has one rate, which has no {field}");
                        self.problems.error(&path.key(field), message, format!("drop {field}, or list tiers"));
                    }
                }
                let path = path.key("rate");
                let rate = rate(text, &path, &mut self.problems);
                self.check_ceilings(id, rate, may_raise, scope, &path);
                Mechanism::PrivateRate(PrivateRate { rate, may_raise })
            }

            // Tiers add up quantities, so the whole scope must have one unit.
            (None, false) => {
                let (place_of_clause, path) = (path, path.key("tiers"));
                self.one_unit(id, scope, &path);
                let mut rows = Vec::with_capacity(own.tiers.len());
                for (index, tier) in own.tiers.iter().enumerate() {
                    let path = path.index(index);
                    let end = tier.up_to.as_ref();
                    let end = end.map(|text| units(text, "up_to", &path.key("up_to"), &mut self.problems).0);
                    rows.push((end, rate(&tier.rate, &path.key("rate"), &mut self.problems)));
                }
                let steps = self.steps(id, "tier", rows, &path);
                let highest = steps.iter().map(|step| step.rate).max().unwrap_or_default();
                self.check_ceilings(id, highest, may_raise, scope, &path);
                let (model, bound) = (own.model.unwrap_or(TierModel::Graduated), own.bound.unwrap_or_default());
                let (tiers, period) = (Steps { model, bound, steps }, own.period.unwrap_or_default());
                let yearly = self.yearly(id, period, own.starts, AnnualMeasure::Units, effective, place_of_clause);
                Mechanism::TieredRate(TieredRate { tiers, per: own.per.unwrap_or_default(), yearly, may_raise })
            }
            (rate, _) => {
                let what = if rate.is_some() { "both rate and tiers" } else { "neither rate nor tiers" };
                self.problems.error(path, format!("clause {id} has {what}"), "state one of them");
                Mechanism::PrivateRate(PrivateRate { rate: Rate::ZERO, may_raise })
            }
        }
    }

    /// Tiers or bands from the ends and rates of their rows.
    pub(super) fn steps(
        &mut self,
        id: &str,
        what: &str,
        rows: Vec<(Option<i128>, Rate)>,
        path: &DocumentPath,
    ) -> Vec<Step> {
        let count = rows.len();
        if count == 0 || count > TIERS_MAX {
            let help = format!("list 1 to {TIERS_MAX}, lowest first; the last without up_to");
            self.problems.error(path, format!("clause {id} has {count} {what}s"), help);
            return Steps::one(Rate::ZERO).steps;
        }

        // Each step begins where the one before ends, and only the last is open.
        let (mut begin, mut steps) = (0, Vec::with_capacity(count));
        for (index, (end, rate)) in rows.into_iter().enumerate() {
            let (last, path) = (index + 1 == count, path.index(index).key("up_to"));
            match end {
                Some(_) if last => self.problems.error(
                    &path,
                    format!("the last {what} of clause {id} ends: what lies beyond would have none"),
                    format!("drop up_to from the last {what}"),
                ),
                None if !last => self.problems.error(
                    &path,
                    format!("{what} {} of clause {id} has no up_to, but more follow", index + 1),
                    format!("state where it ends; only the last {what} is open"),
                ),
                Some(end) if end <= begin => {
                    let (end, begin) = (Quantity(end), Quantity(begin));
                    self.problems.error(
                        &path,
                        format!("{what} {} of clause {id} ends at {end}, not above {begin} where it begins", index + 1),
                        format!("sort the {what}s, lowest first; each begins where the one before ends"),
                    );
                }
                _ => {}
            }
            let end = if last { None } else { Some(end.unwrap_or(begin)) };
            steps.push(Step { begin, end, rate });
            begin = end.unwrap_or(begin);
        }
        steps
    }

    /// Bands of percentages over amounts or quantities.
    pub(super) fn bands(
        &mut self,
        id: &str,
        what: &str,
        bands: &[BandDocument],
        max: i128,
        path: &DocumentPath,
    ) -> Vec<Step> {
        let mut rows = Vec::with_capacity(bands.len());
        for (index, band) in bands.iter().enumerate() {
            let path = path.index(index);
            let end = band.up_to.as_ref();
            let end = end.map(|text| number(text, "up_to", Quantity(max), &path.key("up_to"), &mut self.problems).0);
            rows.push((end, self.share(&band.percent, &path.key("percent"))));
        }
        self.steps(id, what, rows, path)
    }

    fn percent(&mut self, id: &str, own: &PercentDocument, scope: &Scope, path: &DocumentPath) -> Mechanism {
        self.check_kind(id, own.kind, scope, path);
        let trigger = own.trigger.as_ref().map(|trigger| self.trigger(id, trigger, &path.key("trigger")));
        let share = self.share(&own.percent, &path.key("percent"));
        Mechanism::Percent(Box::new(Percent { stage: own.kind.stage(), share, base: own.base, trigger }))
    }

    fn waiver(&mut self, id: &str, own: &WaiverDocument, target: &Scope, path: &DocumentPath) -> Mechanism {
        let source = self.scope(id, &own.source, &path.key("source"));
        self.one_unit(id, &source, &path.key("source"));
        self.one_unit(id, target, &path.key("target"));
        if let Some(catalogue) = self.catalogue
            && source.can_meet(target, catalogue, self.work)
        {
            self.problems.error(
                &path.key("target"),
                format!("clause {id} waives itself: the same usage can be its source and its target"),
                "narrow the scopes until nothing is in both",
            );
        }
        let mut positive = |text: &str, field: &'static str| {
            let path = path.key(field);
            let read = units(text, field, &path, &mut self.problems);
            if read.is_zero() && !self.problems.has_errors() {
                self.problems.error(&path, format!("clause {id} has {field} of zero"), "write more than zero");
            }
            read.max(Quantity(1))
        };
        let source_units = positive(&own.source_units, "source_units");
        let target_units = positive(&own.target_units, "target_units");
        let share = self.share(&own.percent, &path.key("percent"));
        let hourly = own.period == WaiverPeriod::Hour;
        if hourly {
            self.keeps_hours(id, &source, &path.key("source"));
            self.keeps_hours(id, target, &path.key("target"));
        }
        Mechanism::Waiver(Box::new(Waiver { source, source_units, target_units, share, per: own.per, hourly }))
    }

    fn volume(
        &mut self,
        id: &str,
        own: &VolumeDocument,
        scope: &Scope,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        let max = match own.measure {
            Measure::Spend => AMOUNT_MAX.0,
            Measure::Quantity => {
                self.one_unit(id, scope, &path.key("scope"));
                BOUND_MAX.0
            }
        };
        let steps = self.bands(id, "band", &own.bands, max, &path.key("bands"));
        let bands = Steps { model: own.model, bound: own.bound, steps };
        let of = match own.measure {
            Measure::Spend => AnnualMeasure::Spend,
            Measure::Quantity => AnnualMeasure::Units,
        };
        let yearly = self.yearly(id, own.period, own.starts, of, effective, path);
        Mechanism::Volume(Volume { measure: own.measure, bands, per: own.per, yearly })
    }

    pub(super) fn check_kind(&mut self, id: &str, kind: PercentKind, scope: &Scope, path: &DocumentPath) {
        let (wrong, what, help) = match kind {
            PercentKind::Attribute => {
                let help =
                    "name sku, usage_type, operation, region or attributes, or use kind: service or cross_service";
                (!scope.names_attribute(), "attribute", help)
            }
            PercentKind::Service => (!scope.names_service(), "service", "name the service, or use kind: cross_service"),
            PercentKind::CrossService => return,
        };
        if wrong {
            self.problems.error(&path.key("scope"), format!("clause {id} is of kind {what} and names none"), help);
        }
    }

    fn trigger(&mut self, id: &str, document: &TriggerDocument, path: &DocumentPath) -> Trigger {
        let scope = self.scope(id, &document.scope, &path.key("scope"));
        let threshold = match (&document.spend, &document.quantity) {
            (Some(text), None) => Threshold::Spend(self.amount(text, "spend", path)),
            (None, Some(text)) => {
                self.one_unit(id, &scope, &path.key("quantity"));
                Threshold::Quantity(units(text, "quantity", &path.key("quantity"), &mut self.problems))
            }
            (spend, _) => {
                let what = if spend.is_some() { "both spend and quantity" } else { "neither spend nor quantity" };
                self.problems.error(path, format!("the trigger of clause {id} has {what}"), "state one of them");
                Threshold::Quantity(Quantity::ZERO)
            }
        };
        Trigger { scope, threshold, bound: document.bound, per: document.per }
    }

    /// What is used hour by hour must be counted so.
    fn keeps_hours(&mut self, id: &str, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        let is_coarse = |meter: &Meter| {
            let sums = meter.aggregation.rules().is_additive;
            !sums || !matches!(meter.bucket, Bucket::Hour | Bucket::FiveMinutes)
        };
        if let Some((meter, _)) = scope.reach(catalogue, self.work).find(|(meter, _)| is_coarse(meter)) {
            self.problems.error(
                path,
                format!("clause {id} is used hour by hour, but meter {} does not count a sum by the hour", meter.id),
                "let the meter keep hours, narrow the scope, or drop period",
            );
        }
    }

    /// A quantity over several units has no meaning.
    pub(super) fn one_unit(&mut self, id: &str, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue else { return };
        let reach = scope.reach(catalogue, self.work);
        let units: BTreeMap<&str, &str> = reach.map(|(_, sku)| (&*sku.unit, sku.id.as_str())).collect();
        if units.len() > 1 {
            let listed: Vec<String> = units.iter().map(|(unit, sku)| format!("{unit} ({sku})")).collect();
            self.problems.error(
                path,
                format!("clause {id} adds up different units here: {}", listed.join(", ")),
                "narrow the scope to one unit",
            );
        }
    }

    /// A rate that may raise can cost more than any public one, so a full counter must still fit.
    fn check_ceilings(&mut self, id: &str, private: Rate, may_raise: bool, scope: &Scope, path: &DocumentPath) {
        let Some(catalogue) = self.catalogue.filter(|_| may_raise) else { return };
        let over = |(meter, sku): &(&Meter, &Sku)| meter.ceiling_at(&sku.convert, private) < meter.ceiling;
        if let Some((meter, sku)) = scope.reach(catalogue, self.work).find(over) {
            self.problems.error(
                path,
                format!(
                    "clause {id} may raise sku {} to {private}: a full counter of meter {} would then cost more than a bill holds",
                    sku.id, meter.id
                ),
                "lower the rate, or drop may_raise",
            );
        }
    }
}

#[cfg(test)]
#[path = "terms_test.rs"]
mod tests;
