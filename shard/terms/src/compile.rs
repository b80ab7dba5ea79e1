//! From a contract's document to a contract: every clause checked by itself and against a catalogue. Discounts are in
//! `compile/discounts.rs`, charges and balances in `compile/charges.rs`, what clauses are to each other in
//! `conflicts.rs`.

pub mod charges;
pub(crate) mod commitment;
pub mod currency;
pub(crate) mod days;
pub(crate) mod discounts;
pub(crate) mod grants;
pub(crate) mod sellers;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::{BadNumber, Money, RATE_SCALE, Rate, SCALE, parse_scaled};
use reckoner_core::base::problem::{DocumentPath, Problem, Problems};
use reckoner_core::base::rules::Rules;
use reckoner_core::base::spelling::SpellChecker;
use reckoner_core::base::time::{CycleId, CycleOrDay};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::base::work_counts::CONTRACT_COMPILATIONS;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::compile::ladder::number;
use reckoner_core::pricing::limits::CLAUSES_MAX;
use reckoner_core::pricing::order::check_order;
use reckoner_core::pricing::scope::Scope;

use crate::changes::grants::GrantsDocument;
use crate::checks::known_names::KnownNames;
use crate::clauses::agreement::AgreementDocument;
use crate::clauses::year::{AnnualMeasure, YEARS_MAX, Yearly};
use crate::contract::{Clause, Contract, Mechanism};
use crate::document::scope::LadderPeriod;
use crate::document::{ClauseDocument, ContractDocument, CreditKey, SubscriptionDocument};
use crate::shared::basis::TermsBasis;
use crate::shared::merge::TermsSource;

/// Highest amount in a contract: 10^15 currency units, the most that one lot can cost. All clauses together stay below
/// 10^19 units, 10^31 in steps of 10^-12.
pub(crate) const AMOUNT_MAX: Money = Money(power_of_ten(15 + SCALE));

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
        let contract = Contract::without_hash(document, catalogue, hierarchy, work)?;
        Ok(Contract { hash: *blake3::hash(&document.canonical()).as_bytes(), ..contract })
    }

    /// The same for a caller that knows the hash, or needs none.
    pub fn without_hash(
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

    /// The same without its hash.
    pub fn read_terms(document: &ContractDocument) -> Result<Contract, Vec<Problem>> {
        Contract::without_hash(document, None, None, &Work::trusting(0))
    }
}

impl ContractDocument {
    /// Everything that is wrong or doubtful in this document: by itself, and where they are at hand, beside the
    /// catalogue and the hierarchy that it is for.
    pub fn check(&self, catalogue: Option<&Catalogue>, hierarchy: Option<&Hierarchy>) -> Vec<Problem> {
        self.check_for(Residence::default(), catalogue, hierarchy)
    }

    /// The same with the tax rates that apply to a customer's country and tax id.
    pub fn check_for(
        &self,
        residence: Residence,
        catalogue: Option<&Catalogue>,
        hierarchy: Option<&Hierarchy>,
    ) -> Vec<Problem> {
        let work = Work::checking(CHECK_STEPS_MAX);
        let (mut contract, mut problems) = compile(self, catalogue, hierarchy, &work);
        if let Some(own) = &contract {
            problems.extend(crate::checks::ineffective::check(self, own, catalogue, &problems));
        }
        let merged =
            contract.as_ref().and(catalogue).and_then(|catalogue| self.with_shared_terms(catalogue, residence));
        if let Some(merged) = &merged {
            let (whole, found) = compile(merged, catalogue, hierarchy, &work);
            problems.extend(found.into_iter().filter(Problem::is_error).map(|own| Problem { path: Vec::new(), ..own }));
            contract = whole;
        }

        let document = merged.as_ref().unwrap_or(self);
        // This is no part of `compile`, so that a missing address never blocks a cancellation or a close.
        problems.extend(
            contract.iter().flat_map(|own| crate::checks::e_invoice::check((document, own), catalogue, hierarchy)),
        );
        problems
    }

    /// The contract with the shared terms of its first cycle under a catalogue version, if there are any.
    fn with_shared_terms(&self, catalogue: &Catalogue, residence: Residence) -> Option<ContractDocument> {
        let (first, shared, basis) =
            (self.effective, &catalogue.shared, &TermsBasis { residence, ..TermsBasis::default() });
        let cycle = first.max(catalogue.effective);
        let source =
            TermsSource { customer: &self.root, first, cycle, own: Some(self), shared, basis, rules: Rules::NEWEST };
        source.merge().ok()?.map(|(document, _)| document)
    }
}

/// Hashes the document only if pro forma terms need that.
pub fn compile(
    document: &ContractDocument,
    catalogue: Option<&Catalogue>,
    hierarchy: Option<&Hierarchy>,
    work: &Work,
) -> (Option<Contract>, Vec<Problem>) {
    CONTRACT_COMPILATIONS.add();
    let mut compiler = Compiler::new(document, catalogue, hierarchy, work);
    let contract = compiler.run();
    compiler.finish(contract, document.clauses.len())
}

/// The parts of a contract that belong to one customer. They come from its document or from its holdings.
#[derive(Clone, Copy)]
pub(crate) struct Entries<'a> {
    pub root: &'a AccountId,
    pub subscriptions: &'a [SubscriptionDocument],
    pub grants: &'a GrantsDocument,
    pub agreements: &'a [AgreementDocument],
}

pub(crate) struct Compiler<'a> {
    pub(crate) document: &'a ContractDocument,
    pub(crate) entries: Entries<'a>,
    pub(crate) catalogue: Option<&'a Catalogue>,
    pub(crate) hierarchy: Option<&'a Hierarchy>,
    known: OnceCell<KnownNames<'a>>,
    pub(crate) spelling: SpellChecker,
    /// Every loop over pairs counts its steps here and ends where no more may be done.
    pub(crate) work: &'a Work,
    pub(crate) problems: Problems,
}

impl<'a> Compiler<'a> {
    pub(crate) fn new(
        document: &'a ContractDocument,
        catalogue: Option<&'a Catalogue>,
        hierarchy: Option<&'a Hierarchy>,
        work: &'a Work,
    ) -> Self {
        // Only the author of a document needs warnings and advice.
        let spelling = if work.trusts() { SpellChecker::silent() } else { SpellChecker::default() };
        let ContractDocument { root, subscriptions, grants, agreements, .. } = document;
        Compiler {
            document,
            entries: Entries { root, subscriptions, grants, agreements },
            catalogue,
            hierarchy,
            known: OnceCell::new(),
            spelling,
            work,
            problems: Problems::default(),
        }
    }

    /// The names that scopes can match, unless nobody reads warnings. The first call lists the whole catalogue.
    pub(crate) fn known(&self) -> Option<&KnownNames<'a>> {
        let list = || KnownNames::new(self.document, self.catalogue, self.hierarchy);
        (!self.work.trusts()).then(|| self.known.get_or_init(list))
    }

    /// The problems, and the `contract` of so many clauses if none of them is an error.
    pub(crate) fn finish(mut self, contract: Option<Contract>, clauses: usize) -> (Option<Contract>, Vec<Problem>) {
        if !self.work.trusts() && self.work.is_over() {
            let what = format!("this contract of {clauses} clauses");
            let help = "in the clauses' scopes, replace * patterns with exact names or list fewer patterns; or merge \
                        clauses that have the same effect";
            self.work.check_limit(&what, help, &mut self.problems);
        }
        (contract.filter(|_| !self.problems.has_errors()), self.problems.into_vec())
    }

    pub(crate) fn check_clause_count(&mut self, count: usize) {
        if count > CLAUSES_MAX {
            self.problems.error(
                &DocumentPath::top().key("clauses"),
                format!("the contract has {count} clauses, but the limit is {CLAUSES_MAX}"),
                "merge clauses that have the same rate into one clause with a wider scope",
            );
        }
    }

    fn run(&mut self) -> Option<Contract> {
        let (document, top) = (self.document, DocumentPath::top());
        self.check_span(document.effective, document.until, "the contract", &top.key("until"));
        if let Some(starts) = document.starts.filter(|starts| *starts > document.effective) {
            let message = format!(
                "the first contract year starts in {starts}, after the contract takes effect in {}",
                document.effective
            );
            self.problems.error(
                &top.key("starts"),
                message,
                "set `starts` to the same cycle as `effective`, or to an earlier cycle",
            );
        }
        if let Some(stages) = &document.stages {
            check_order(stages, &top.key("stages"), &mut self.problems);
        }
        let credit_order = self.credit_order(&top.key("credit_order"));
        let invoiced = self.grant_history();
        self.check_clause_count(document.clauses.len());

        // Compile every clause, also after an error, so that the author sees all problems at once.
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        let mut clauses = Vec::with_capacity(document.clauses.len());
        for (index, clause) in document.clauses.iter().enumerate() {
            let path = top.key("clauses").index(index);
            if let Some(first) = seen.get(clause.id()) {
                self.problems.error(
                    &path.key("id"),
                    format!("clause {} is declared twice, first at clauses[{first}]", clause.id()),
                    "give each clause a unique id",
                );
            }
            seen.entry(clause.id()).or_insert(index);
            clauses.push(self.clause(clause, &path));
        }
        BillToDocument::check_all(&document.bill_to, &top.key("bill_to"), &mut self.problems);
        self.check_accounts();
        self.check_grants(document.clauses.iter());
        self.check_extends(&top.key("extends"));
        self.warn_of_unused();

        // The checks between clauses need every clause compiled.
        let clauses: Vec<Clause> = clauses.into_iter().collect::<Option<_>>()?;
        self.check_conflicts(&clauses);
        self.check_renewals(&clauses);
        self.check_currencies(&clauses);
        self.check_shares(&clauses);
        let agreements = self.agreements(&clauses);
        let hash =
            if document.pro_forma.is_empty() { [0; 32] } else { *blake3::hash(&document.canonical()).as_bytes() };
        Some(Contract {
            root: document.root.clone(),
            name: document.name.as_deref().map(Arc::from),
            effective: document.effective,
            until: document.until,
            starts: Some(document.starts.unwrap_or(document.effective)),
            stages: document.stages.clone(),
            credit_order,
            invoiced,
            entitlements: self.entitlements(&clauses),
            clauses,
            subscriptions: self.subscriptions().into_iter().collect::<Option<_>>()?,
            sharing: document.sharing.clone().unwrap_or_default(),
            agreements,
            pro_forma: self.pro_forma(hash)?,
            hash,
            basis: TermsBasis::default(),
            address_gaps: Default::default(),
        })
    }

    fn check_extends(&mut self, path: &DocumentPath) {
        let (document, Some(catalogue)) = (self.document, self.catalogue) else { return };
        let Some(name) = document.extends.as_deref() else { return };
        // A standard contract learns its first cycle from each customer.
        let is_template = document.effective == CycleId::FIRST;
        match catalogue.shared.iter().find(|own| own.name.as_deref() == Some(name)) {
            None => {
                let names = catalogue.shared.iter().filter_map(|own| own.name.as_deref());
                let help = self.spelling.help(name, names, "apply the shared contract first, or with this contract");
                let message = format!("catalogue '{}' has no shared contract '{name:.128}'", catalogue.name);
                self.problems.error(path, message, help);
            }
            Some(first) if document.effective < first.effective && !is_template => {
                let message = format!("{first} has no version for {}", document.effective);
                self.problems.error(path, message, format!("start in {} or later", first.effective));
            }
            Some(_) => (),
        }
    }

    fn credit_order(&mut self, path: &DocumentPath) -> Vec<CreditKey> {
        let Some(order) = &self.document.credit_order else {
            return vec![CreditKey::Priority, CreditKey::Expiry, CreditKey::Services, CreditKey::Age];
        };
        for (index, key) in order.iter().enumerate() {
            if order[..index].contains(key) {
                self.problems.error(
                    &path.index(index),
                    "`credit_order` lists the same sort key twice",
                    "remove the duplicate",
                );
                // There are only four.
                break;
            }
        }
        order.clone()
    }

    pub(crate) fn check_span(
        &mut self,
        from: CycleId,
        until: Option<CycleId>,
        what: impl Display,
        path: &DocumentPath,
    ) {
        if let Some(until) = until.filter(|until| *until <= from) {
            self.problems.error(
                path,
                format!("{what} covers no billing cycle, because `until` ({until}) is not after `effective` ({from})"),
                "set `until` to a later cycle; the `until` cycle itself is not covered",
            );
        }
    }

    pub(crate) fn clause(&mut self, document: &ClauseDocument, path: &DocumentPath) -> Option<Clause> {
        let heading = document.heading();
        let id = heading.id;
        let read_id = ClauseId::new(id).map_err(|error| self.problems.refuse(&path.key("id"), error)).ok();
        let (effective, until) = (
            heading.effective.map_or(self.document.effective, CycleOrDay::first),
            heading.until.map(CycleOrDay::after).or(self.document.until),
        );
        self.check_span(effective, until, format_args!("clause {id}"), &path.key("until"));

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
        let mut clause = Clause {
            text,
            id: read_id?,
            effective,
            until,
            days: Vec::new(),
            plan_fees: None,
            scope,
            exclude,
            exclusive_group,
            mechanism,
        };
        clause.days = self.days(&heading, &clause, path);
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
                    "clause {id} exceeds the limit of {YEARS_MAX} contract years: `until` is {until}, but must be \
                     {end} or earlier"
                ),
                "set an earlier `until`; to continue the same terms after that cycle, add a new clause in a later \
                 contract version",
            );
        }
        Some(until.map_or(end, |until| until.min(end)))
    }

    /// The years of a ladder that goes on over them.
    pub(crate) fn yearly(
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
                let message = format!("clause {id} sets `starts`, which applies only with `period: contract_year`");
                self.problems.error(&path, message, "set `period: contract_year`, or remove `starts`");
            } else if starts > effective {
                let message = format!(
                    "the first contract year of clause {id} starts in {starts}, after the clause takes effect in \
                     {effective}"
                );
                self.problems.error(&path, message, "set `starts` to the clause's first cycle, or to an earlier cycle");
            }
        }
        (period == LadderPeriod::ContractYear).then(|| Yearly { starts: starts.unwrap_or(effective), of })
    }

    fn check_stages(&mut self, clause: &Clause, path: &DocumentPath) {
        let (stages, whose) = match &self.document.stages {
            Some(stages) => (Some(stages), "contract"),
            None => (self.catalogue.map(|catalogue| &catalogue.stages), "catalogue"),
        };
        let missing = |own: &&reckoner_core::pricing::order::Stage| stages.is_some_and(|stages| !stages.contains(own));
        for stage in clause.stages().iter().filter(missing) {
            let (id, stage) = (&clause.id, stage.name());
            self.problems.error(
                path,
                format!("clause {id} requires stage `{stage}`, which is missing from the {whose}'s `stages` list"),
                "add the stage to `stages` in the contract, or remove the clause",
            );
        }
    }

    /// Percent to a share of one: at most 16 decimals are kept.
    pub(crate) fn share(&mut self, text: &str, path: &DocumentPath) -> Rate {
        let share = self.signed_share(text, path);
        if share < Rate::ZERO {
            let help = "use a value from 0 to 100; write a discount as a positive number";
            self.problems.error(path, format!("percent {text} is below zero"), help);
            return Rate::ZERO;
        }
        share
    }

    /// The same from -100 on.
    pub(crate) fn signed_share(&mut self, text: &str, path: &DocumentPath) -> Rate {
        let read: Result<i128, BadNumber> = parse_scaled(text, RATE_SCALE - 2);
        match read {
            Err(error) => self.problems.refuse(path, error),
            Ok(share) if share > Rate::ONE.0 => {
                let help = "use a value from 0 to 100, such as 12.5 for 12.5 percent";
                self.problems.error(path, format!("percent {text} is above 100"), help);
            }
            Ok(share) if share < -Rate::ONE.0 => {
                self.problems.error(path, format!("percent {text} is below -100"), "use a value from -100 to 100");
            }
            Ok(share) => return Rate(share),
        }
        Rate::ZERO
    }

    pub(crate) fn amount(&mut self, text: &str, field: &'static str, path: &DocumentPath) -> Money {
        number(text, field, AMOUNT_MAX, &path.key(field), &mut self.problems)
    }
}

#[cfg(test)]
#[path = "terms_test.rs"]
mod tests;
