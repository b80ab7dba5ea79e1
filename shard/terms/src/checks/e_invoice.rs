//! Checks that a contract has the buyer details and tax rates that its payers' e-invoices need.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Rate;
use reckoner_core::base::problem::{DocumentPath, Problem, Problems};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::parties::e_invoice::{buyer_gaps, seller_gaps};
use reckoner_core::parties::e_invoice_profile::ProfileRules;
use reckoner_core::parties::party::{BillToDocument, IssuerDocument};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::compile::e_invoice::{check_decimals, check_stages};
use reckoner_core::pricing::scope::{Scope, Subject};
use reckoner_core::usage::series::SeriesKey;

use crate::clauses::tax::Tax;
use crate::contract::{Clause, Contract, Mechanism};
use crate::document::tax::{TaxRateDocument, TaxTreatment};
use crate::document::{ClauseDocument, ContractDocument};

const OPT_OUT: &str = "or set `e_invoice: false` in the payer's `bill_to`";

/// The cost of matching a scope, in the steps of [`Work`].
const SCOPE_STEPS: usize = 20;

/// A tax clause with its rates as written.
type TaxClause<'c> = (&'c Clause, &'c Tax, &'c [TaxRateDocument]);

struct Checker<'c> {
    document: &'c ContractDocument,
    contract: &'c Contract,
    /// `None` if the catalogue is unknown or issues no e-invoices.
    issuer: Option<&'c IssuerDocument>,
    taxes: Vec<TaxClause<'c>>,
    work: Work,
    problems: Problems,
}

pub(crate) fn check(
    (document, contract): (&ContractDocument, &Contract),
    catalogue: Option<&Catalogue>,
    hierarchy: Option<&Hierarchy>,
) -> Vec<Problem> {
    let issuer = catalogue.and_then(|catalogue| catalogue.e_invoice_issuer.as_deref());
    let (path, mut problems) = (DocumentPath::top().key("bill_to"), Problems::default());
    match document.bill_to.iter().position(asks_for_e_invoices) {
        None if issuer.is_none() => return Vec::new(),
        Some(index) if issuer.is_none() && catalogue.is_some() => problems.error(
            &path.index(index).key("e_invoice"),
            "the payer is to get e-invoices, but the catalogue's issuer does not issue them",
            "set `e_invoice: true` in the catalogue's `issuer`",
        ),
        _ => {}
    }

    let taxes = contract.clauses.iter().zip(&document.clauses).filter_map(|(clause, written)| {
        match (&clause.mechanism, written) {
            (Mechanism::Tax(tax), ClauseDocument::Tax(written)) => Some((clause, tax, &written.rates[..])),
            _ => None,
        }
    });
    let (taxes, work) = (taxes.collect(), Work::checking(CHECK_STEPS_MAX));
    let mut checker = Checker { document, contract, issuer, taxes, work, problems };
    checker.check_payers(hierarchy, &path);
    checker.work.check_limit("the tax rates of this contract", "use fewer tax clauses", &mut checker.problems);

    // Payers that share an entry share its problems.
    let (mut problems, mut seen) = (checker.problems.into_vec(), BTreeSet::new());
    problems.retain(|problem| seen.insert(problem.to_string()));
    problems
}

fn asks_for_e_invoices(entry: &BillToDocument) -> bool {
    entry.e_invoice.unwrap_or(entry.e_invoice_profile.is_some())
}

impl<'c> Checker<'c> {
    fn check_payers(&mut self, hierarchy: Option<&Hierarchy>, path: &DocumentPath) {
        let document = self.document;
        let entries: BTreeMap<_, usize> = document.bill_to.iter().map(|entry| entry.payer.as_ref()).zip(0..).collect();
        let mut payers: BTreeSet<&AccountId> = entries.keys().flatten().copied().collect();
        match hierarchy {
            Some(hierarchy) => payers.extend(hierarchy.payers()),
            None => payers.extend((payers.is_empty() || entries.contains_key(&None)).then_some(&document.root)),
        }

        for payer in payers {
            match entries.get(&Some(payer)).or(entries.get(&None)).map(|index| (*index, &document.bill_to[*index])) {
                Some((index, entry))
                    if entry.e_invoice.unwrap_or(self.issuer.is_some() || asks_for_e_invoices(entry)) =>
                {
                    self.check_payer(payer, entry, &path.index(index));
                }
                None if self.issuer.is_some() => self.problems.error(
                    path,
                    format!("for e-invoices, `bill_to` must hold the name, address and country of payer '{payer}'"),
                    format!("set `name`, `address` and `country` there or in the customer's profile, {OPT_OUT}"),
                ),
                _ => {}
            }
        }
    }

    fn check_payer(&mut self, payer: &AccountId, entry: &BillToDocument, path: &DocumentPath) {
        let (contract, clauses) = (self.contract, DocumentPath::top().key("clauses"));
        let steps =
            contract.clauses.len() + self.taxes.iter().map(|(.., rates)| rates.len() * SCOPE_STEPS).sum::<usize>();
        if !self.work.steps(steps) {
            return;
        }

        // The rates can change only where a tax clause starts or ends.
        let changes = self.taxes.iter().flat_map(|(clause, ..)| [Some(clause.effective), clause.until]).flatten();
        let cycles: BTreeSet<CycleId> = changes.chain([contract.effective]).collect();
        let mut rates = Vec::new();
        for cycle in cycles.into_iter().filter(|cycle| contract.is_in_force(*cycle) && self.work.steps(steps)) {
            match self.rates_of(payer, cycle) {
                Ok(found) => rates.extend(found),
                Err((fault, help)) => {
                    let message = format!("for e-invoices, {fault} (payer '{payer}', from {cycle})");
                    self.problems.error(&clauses, message, format!("{help}, {OPT_OUT}"));
                }
            }
        }

        let has = |treatment| rates.iter().any(|rate| rate.treatment == Some(treatment));
        let of_seller =
            self.issuer.map(|issuer| seller_gaps(issuer, has(TaxTreatment::OutOfScope))).unwrap_or_default();
        for gap in buyer_gaps(entry, has(TaxTreatment::ReverseCharge)).into_iter().chain(of_seller) {
            let or_profile = if gap.party == "bill_to" { " or in the customer's profile" } else { "" };
            let help = format!("set `{}` in `{}`{or_profile}, {OPT_OUT}", gap.field, gap.party);
            self.problems.error(path, format!("for e-invoices, {gap}"), help);
        }
        self.check_profile(entry, path);
        self.check_zero_rate_names(&clauses);
        check_stages(contract.stages.as_deref(), &mut self.problems);
        for (index, clause) in contract.clauses.iter().enumerate() {
            if let Mechanism::Currency(own) = &clause.mechanism
                && own.payer.as_ref().is_none_or(|own| own == payer)
            {
                check_decimals(own.to, own.decimals, &clauses.index(index), &mut self.problems);
            }
        }
    }

    fn check_profile(&mut self, entry: &BillToDocument, path: &DocumentPath) {
        let Some(profile) = entry.e_invoice_profile.or(self.issuer.and_then(|issuer| issuer.e_invoice_profile)) else {
            return;
        };
        let rules = ProfileRules::new(profile, self.issuer, Some(entry));
        let of_seller = self.issuer.map(|issuer| rules.seller_gaps(issuer)).unwrap_or_default();
        for gap in rules.buyer_gaps(entry).into_iter().chain(of_seller) {
            let (field, party) = (gap.field, gap.party);
            let help = format!("set `{field}` in `{party}`, or `e_invoice_profile: en16931` in the payer's `bill_to`");
            self.problems.error(path, format!("for {} e-invoices, {gap}", profile.title()), help);
        }
    }

    /// The rates that a payer's charges can have in a cycle. The error is a fault and its remedy.
    fn rates_of(
        &self,
        payer: &AccountId,
        cycle: CycleId,
    ) -> Result<Vec<&'c TaxRateDocument>, (&'static str, &'static str)> {
        // Only a scope that takes all of the payer's charges matches a charge without any names.
        let (series, payer) = (SeriesKey::new(payer.clone(), "", "", "", "", Vec::new()), payer.as_str());
        let any = Subject {
            sku: "",
            dimensions: &series.dimensions,
            account: "",
            group: "",
            payer,
            at: Timestamp::FIRST,
            has_seller: false,
        };
        let can_match = |scope: &Scope| scope.matches_payer(payer);
        let mut clauses = self.taxes.iter().filter(|(clause, tax, _)| {
            let is_excluded = clause.exclude.iter().any(|scope| scope.matches(&any));
            let has_rate = tax.rates.iter().any(|rate| can_match(&rate.scope));
            clause.is_in_force(cycle) && can_match(&clause.scope) && has_rate && !is_excluded
        });

        let Some((clause, tax, written)) = clauses.next() else {
            let help = "apply `TaxRates` to the catalogue or add a clause with `mechanism: tax`, with a rate of 0 and \
                        a `treatment` if no tax is due";
            return Err(("every charge needs a tax rate (BT-151), but no tax clause applies", help));
        };
        if tax.rates.iter().any(|rate| rate.is_additional && can_match(&rate.scope)) {
            return Err(("a charge can have only one tax, but `additional` rates apply", "use one combined rate"));
        }
        if clauses.next().is_some() {
            return Err((
                "a charge can have only one tax, but several tax clauses apply",
                "merge them into one clause",
            ));
        }
        let covers_all = clause.scope.matches(&any) && !clause.exclude.iter().any(can_match);
        let Some(last) = tax.rate_of(&any).filter(|_| covers_all) else {
            let help = "put scopes on the rates instead of the clause, and end with a rate that has no `scope`";
            return Err(("every charge needs a tax rate (BT-151), but the tax clause covers only some", help));
        };

        let reachable = tax.rates[..=last].iter().zip(*written).filter(|(rate, _)| can_match(&rate.scope));
        let rates: Vec<&TaxRateDocument> = reachable.map(|(_, written)| written).collect();
        let out_of_scope = rates.iter().filter(|rate| rate.treatment == Some(TaxTreatment::OutOfScope)).count();
        if (1..rates.len()).contains(&out_of_scope) {
            return Err((
                "`out_of_scope` cannot be combined with other tax rates (BR-O-11)",
                "use another `treatment`",
            ));
        }
        Ok(rates)
    }

    /// A bill records a rate by its name, so the name must determine the treatment.
    fn check_zero_rate_names(&mut self, path: &DocumentPath) {
        let (rates, mut treatments) = (self.taxes.iter().flat_map(|(.., rates)| *rates), BTreeMap::new());
        for rate in rates.filter(|rate| rate.percent.parse() == Ok(Rate::ZERO)) {
            let treatment = rate.treatment.unwrap_or(TaxTreatment::ZeroRated);
            if *treatments.entry(rate.text()).or_insert(treatment) != treatment {
                let message =
                    format!("for e-invoices, the rates named '{}' must have the same `treatment`", rate.text());
                self.problems.error(path, message, "give each treatment its own `name`");
            }
        }
    }
}
