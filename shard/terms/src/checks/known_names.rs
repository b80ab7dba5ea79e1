//! All names that the scopes of a contract can find: those of its catalogue, of what its clauses charge, and of its
//! hierarchy. What becomes of a name that is not among them is told in `unused_terms.rs`.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::work::Work;
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::selector::{Pattern, can_match_together};

use crate::document::{ClauseDocument, ContractDocument};

/// Steps of looking for names by patterns in one document, some 200 milliseconds; what is left after them is not told.
const STEPS_MAX: u64 = 20_000_000;

/// Names that one field of a scope can find.
#[derive(Default)]
pub(crate) struct Names<'a> {
    pub exact: BTreeSet<&'a str>,
    /// Where catalogues leave names open, by their texts.
    patterns: BTreeMap<&'a str, &'a Pattern>,
}

impl<'a> Names<'a> {
    fn add(&mut self, pattern: &'a Pattern) {
        match pattern {
            Pattern::Exact(name) => drop(self.exact.insert(name)),
            Pattern::Any | Pattern::Glob(_) => drop(self.patterns.insert(pattern.as_str(), pattern)),
        }
    }

    /// Whether one of them can match. True also where `work` is over.
    pub fn has(&self, pattern: &Pattern, work: &Work) -> bool {
        let mut open = self.patterns.values().take_while(|own| work.steps(own.steps()));
        let found = match pattern {
            Pattern::Any => true,
            Pattern::Exact(name) => self.exact.contains(&**name) || open.any(|own| own.matches(name)),
            Pattern::Glob(_) => {
                let mut exact = self.exact.iter().take_while(|_| work.steps(pattern.steps()));
                open.any(|own| can_match_together(&[own, pattern])) || exact.any(|name| pattern.matches(name))
            }
        };
        found || work.is_over()
    }
}

/// All names that scopes can find, by the field that finds them. A field that is missing is not known.
pub(crate) struct KnownNames<'a> {
    pub fields: BTreeMap<&'static str, Names<'a>>,
    /// Values by attribute.
    pub attributes: Option<BTreeMap<&'a str, Names<'a>>>,
    /// What may still be done to look for them.
    pub work: Work,
}

impl<'a> KnownNames<'a> {
    pub fn new(
        document: &'a ContractDocument,
        catalogue: Option<&'a Catalogue>,
        hierarchy: Option<&'a Hierarchy>,
    ) -> KnownNames<'a> {
        let mut known = KnownNames { fields: BTreeMap::new(), attributes: None, work: Work::trusting(STEPS_MAX) };
        if let Some(catalogue) = catalogue {
            known.add_catalogue(catalogue);
            known.add_charges(document);
        }
        if let Some(hierarchy) = hierarchy {
            known.add_hierarchy(document, hierarchy);
        }
        known
    }

    fn add_catalogue(&mut self, catalogue: &'a Catalogue) {
        let [mut skus, mut services, mut usage_types, mut operations, mut regions] = [(); 5].map(|()| Names::default());
        let mut attributes: BTreeMap<&str, Names<'_>> = BTreeMap::new();
        // What a meter and its SKU both leave open is as narrow as the SKU says.
        let narrower = |sku: &'a Pattern, meter: &'a Pattern| if *sku == Pattern::Any { meter } else { sku };

        for (index, meter) in catalogue.meters_and_fees().iter().enumerate() {
            for sku in catalogue.skus_of(MeterIndex(index as u32)).iter().map(|sku| catalogue.sku(*sku)) {
                skus.exact.insert(sku.id.as_str());
                services.exact.insert(&meter.service);
                usage_types.exact.insert(&meter.usage_type);
                // Fees, which come after all meters, are nowhere.
                if index >= catalogue.meters().len() {
                    continue;
                }
                operations.add(narrower(&sku.matches.operation, &meter.operation));
                regions.add(narrower(&sku.matches.region, &meter.region));
                for name in &meter.attributes {
                    let value = sku.matches.attributes.get(name).unwrap_or(&Pattern::Any);
                    attributes.entry(name).or_default().add(value);
                }
            }
        }
        self.attributes = Some(attributes);
        self.fields.extend([
            ("sku", skus),
            ("service", services),
            ("usage_type", usage_types),
            ("operation", operations),
            ("region", regions),
        ]);
    }

    /// What a clause itself charges has names too.
    fn add_charges(&mut self, document: &'a ContractDocument) {
        for clause in &document.clauses {
            let Some(service) = charged_service(clause) else { continue };
            for (field, name) in [("service", service), ("sku", clause.id()), ("usage_type", clause.id())] {
                self.fields.entry(field).or_default().exact.insert(name);
            }
        }
    }

    fn add_hierarchy(&mut self, document: &'a ContractDocument, hierarchy: &'a Hierarchy) {
        let [mut accounts, mut payers, mut groups] = [(); 3].map(|()| Names::default());
        for account in hierarchy.accounts() {
            accounts.exact.insert(account.id.as_str());
            groups.exact.extend(hierarchy.group_at(account, document.effective).map(|group| group.as_str()));
        }
        payers.exact.extend(hierarchy.payers().iter().map(AccountId::as_str));
        // On its pro forma bill a group has a payer of its own.
        payers.exact.extend(document.pro_forma.iter().map(|own| own.account.as_str()));
        self.fields.extend([("account", accounts), ("payer", payers), ("group", groups)]);
    }
}

/// The service under which a clause's own charges are.
pub(crate) fn charged_service(clause: &ClauseDocument) -> Option<&str> {
    let service = match clause {
        ClauseDocument::PercentFee(own) => &own.service,
        ClauseDocument::Fee(own) => &own.service,
        ClauseDocument::CustomLine(own) => &own.service,
        ClauseDocument::Minimum(own) => &own.service,
        ClauseDocument::Prepayment(own) if own.purchase => &own.service,
        ClauseDocument::Commitment(_) | ClauseDocument::UsageCommitment(_) => &None,
        _ => return None,
    };
    Some(service.as_deref().unwrap_or(clause.id()))
}
