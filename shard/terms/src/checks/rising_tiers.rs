//! Rejects the clauses that an annual volume price cannot honour when its rate rises and it charges earlier months
//! again. Only new documents are checked, so that a stored contract can still be amended.

use reckoner_core::base::problem::{DocumentPath, Problem, Problems};
use reckoner_core::base::work::{CHECK_STEPS_MAX, Work};
use reckoner_core::pricing::catalogue::{Catalogue, Price};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::pricing::document::price::Model;

use crate::clauses::year::year_of;
use crate::contract::{Clause, Contract, Mechanism};
use crate::document::ContractDocument;

pub fn check(document: &ContractDocument, catalogue: &Catalogue) -> Vec<Problem> {
    let (mut problems, work) = (Problems::default(), Work::checking(CHECK_STEPS_MAX));
    let contract = catalogue.yearly_prices().any(is_rising).then(|| Contract::read(document).ok()).flatten();
    let Some(contract) = contract else { return Vec::new() };
    for (index, clause) in contract.clauses.iter().enumerate() {
        let Some(ignored) = ignored_part(clause, &contract) else { continue };
        let skus = clause
            .scope
            .reach(catalogue, &work)
            .filter(|(meter, sku)| !clause.exclude.iter().any(|scope| scope.can_match(meter, sku, &work)));
        if let Some(price) = skus.map(|(_, sku)| catalogue.price(sku.price)).find(|price| is_rising(price)) {
            problems.error(
                &DocumentPath::top().key("clauses").index(index),
                format!(
                    "clause {} covers the annual volume price {}, whose higher rate would reprice earlier months \
                     without regard to {ignored}",
                    clause.id, price.id
                ),
                "give the price `model: graduated`, or leave its SKUs out of the clause's `scope`",
            );
        }
    }
    problems.into_vec()
}

/// Names the effect of a clause that a surcharge for earlier months would ignore.
fn ignored_part(clause: &Clause, contract: &Contract) -> Option<&'static str> {
    let is_mid_year = |cycle| {
        let begins = contract.starts.and_then(|starts| year_of(starts, cycle));
        cycle > contract.effective && contract.is_in_force(cycle) && begins != Some(cycle)
    };
    let is_dated = !clause.days.is_empty() || is_mid_year(clause.effective) || clause.until.is_some_and(is_mid_year);
    match clause.mechanism {
        Mechanism::Minimum(_) => Some("their true-ups"),
        Mechanism::Maximum(_) => Some("their maximum"),
        Mechanism::Waiver(_) => Some("their waived usage"),
        Mechanism::PrivateRate(_) | Mechanism::TieredRate(_) if is_dated => Some("the dates of the private rate"),
        _ => None,
    }
}

fn is_rising(price: &Price) -> bool {
    let rises = price.ladder.tiers.windows(2).any(|tiers| tiers[1].rate > tiers[0].rate);
    price.period == PoolPeriod::ContractYear && price.ladder.model == Model::Volume && rises
}
