//! Finds clauses whose scope matches only charges that the clause never looks at. Stored contracts may have such
//! clauses and must still compile, so only a document that is being applied or validated is checked.

use reckoner_core::base::problem::{DocumentPath, PathPart, Problem, Problems};
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::order::{Stage, with_fixed_end};
use reckoner_core::pricing::scope::Scope;

use super::known_names::charged_service;
use crate::clauses::fee::Custom;
use crate::clauses::percent::Threshold;
use crate::contract::{Clause, Contract, Mechanism};
use crate::document::ContractDocument;
use crate::document::clause::Measure;

/// The charges that one scope of a clause is compared with. Each kind includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ChargeKind {
    Usage,
    Fees,
    EarlierClauses,
}

/// The further problems of a contract that has compiled with these `warnings`.
pub(crate) fn check(
    document: &ContractDocument,
    contract: &Contract,
    catalogue: Option<&Catalogue>,
    warnings: &[Problem],
) -> Vec<Problem> {
    let (mut problems, work) = (Problems::default(), Work::trusting(CHECK_STEPS_MAX));
    for (index, written) in document.clauses.iter().enumerate() {
        let Some(clause) = contract.clauses.iter().find(|own| own.id.as_str() == written.id()) else { continue };
        let path = DocumentPath::top().key("clauses").index(index);
        warn_if_over(clause, contract, &path, &mut problems);
        let Some(catalogue) = catalogue else { continue };
        for (field, scope, kind) in scopes_of(clause) {
            let is_effective = kind > ChargeKind::Usage && scope.is_everything()
                || matches_catalogue(scope, kind, catalogue, &work)
                || (kind == ChargeKind::EarlierClauses
                    || clause.is_floor() && field == "scope" && kind == ChargeKind::Fees)
                    && matches_earlier_clause(clause, (document, contract), catalogue, &work);
            if !is_effective && !work.is_over() {
                let (charges, help) = explanation(kind);
                let message = format!("the `{field}` of clause {} counts only {charges}, but matches none", clause.id);

                // A scope with an unknown name may be meant for a product or a region that comes later.
                let place = [PathPart::Key("clauses".into()), PathPart::Index(index), PathPart::Key(field.into())];
                if warnings.iter().any(|own| own.path.starts_with(&place)) {
                    problems.warning(&path.key(field), message, help);
                } else {
                    problems.error(&path.key(field), message, help);
                }
            }
        }
    }
    problems.into_vec()
}

/// A version often repeats expired clauses, so this is no error. A clause with a balance may still get refunds.
fn warn_if_over(clause: &Clause, contract: &Contract, path: &DocumentPath, problems: &mut Problems) {
    let has_balance = matches!(clause.mechanism, Mechanism::Credit(_) | Mechanism::Prepayment(_));
    if !has_balance
        && contract.renewal_of(&clause.id).is_none()
        && clause.until.is_some_and(|until| until <= contract.effective)
    {
        let message = format!(
            "clause {} has no effect in this version, because it ends before {}",
            clause.id, contract.effective
        );
        let help = "remove the clause or give it later dates; to change an issued bill, void it";
        problems.warning(&path.key("until"), message, help);
    }
}

fn scopes_of(clause: &Clause) -> Vec<(&'static str, &Scope, ChargeKind)> {
    use ChargeKind::{EarlierClauses, Fees, Usage};
    let own = |kind| ("scope", &clause.scope, kind);
    match &clause.mechanism {
        Mechanism::PrivateRate(_) | Mechanism::TieredRate(_) | Mechanism::UsageCommitment(_) => vec![own(Usage)],
        Mechanism::Waiver(waiver) => vec![("source", &waiver.source, Usage), ("target", &clause.scope, Usage)],
        Mechanism::Volume(volume) if volume.measure == Measure::Quantity => vec![own(Usage)],
        Mechanism::Percent(percent) => {
            let trigger = percent.trigger.iter().map(|trigger| {
                let is_quantity = matches!(trigger.threshold, Threshold::Quantity(_));
                ("trigger", &trigger.scope, if is_quantity { Usage } else { Fees })
            });
            trigger.chain([own(Fees)]).collect()
        }
        Mechanism::Commitment(commitment) => {
            commitment.marketplace.iter().map(|scope| ("marketplace", scope, Fees)).chain([own(Fees)]).collect()
        }
        Mechanism::CustomLine(line) if matches!(line.how, Custom::Flat(_)) => Vec::new(),
        Mechanism::Volume(_)
        | Mechanism::FixedDiscount(_)
        | Mechanism::PercentFee(_)
        | Mechanism::CustomLine(_)
        | Mechanism::Minimum(_)
        | Mechanism::Maximum(_) => vec![own(Fees)],
        Mechanism::Credit(_) | Mechanism::Prepayment(_) => vec![own(EarlierClauses)],
        Mechanism::Fee(_) | Mechanism::Tax(_) | Mechanism::Currency(_) => Vec::new(),
    }
}

/// Like the charge of a clause, a fee has no operation, region or attributes.
fn matches_catalogue(scope: &Scope, kind: ChargeKind, catalogue: &Catalogue, work: &Work) -> bool {
    scope.reach(catalogue, work).any(|(meter, sku)| {
        catalogue.sku_by_id(sku.id.as_str()).is_some()
            || kind >= ChargeKind::Fees && scope.can_match_charge(&meter.service, sku.id.as_str(), work)
    })
}

fn matches_earlier_clause(
    clause: &Clause,
    (document, contract): (&ContractDocument, &Contract),
    catalogue: &Catalogue,
    work: &Work,
) -> bool {
    let stages = with_fixed_end(contract.stages.as_ref().unwrap_or(&catalogue.stages));
    let position = |stage| stages.iter().position(|own| Some(own) == stage);
    let matching = document.clauses.iter().filter(|other| {
        charged_service(other).is_some_and(|service| clause.scope.can_match_charge(service, other.id(), work))
    });
    let mut matching = matching.filter_map(|other| contract.clauses.iter().find(|own| own.id.as_str() == other.id()));
    matching.any(|other| match other.mechanism {
        Mechanism::Prepayment(_) => false,
        _ if clause.is_floor() => other.stages() == [Stage::Fees] || other.is_floor() && other.id != clause.id,
        _ => position(other.stages().last()) < position(clause.stages().first()),
    })
}

fn explanation(kind: ChargeKind) -> (&'static str, &'static str) {
    match kind {
        ChargeKind::Usage => (
            "metered usage",
            "select SKUs that have a meter. To discount a fee, use a `percent` or `fixed_discount` clause; to include \
             free units with a fee, use a plan with a `per_seat` allowance",
        ),
        ChargeKind::Fees => (
            "usage and subscription fees",
            "select SKUs or fees of the catalogue, and no `operation` or `region` for a fee; to change the charge of \
             another clause, edit that clause",
        ),
        ChargeKind::EarlierClauses => {
            ("charges of earlier stages", "select SKUs or fees of the catalogue, or a charge of an earlier stage")
        }
    }
}
