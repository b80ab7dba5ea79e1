//! Rejects a monthly minimum over an annual volume price whose rate rises. The surcharge for earlier months would
//! ignore their true-ups. Only new documents are checked, so that a stored contract can still be amended.

use super::document::ContractDocument;
use super::terms::{Contract, Mechanism};
use crate::base::problem::{DocumentPath, Problem, Problems};
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::pricing::catalogue::{Catalogue, Price};
use crate::pricing::document_pool::PoolPeriod;
use crate::pricing::document_price::Model;

pub fn check(document: &ContractDocument, catalogue: &Catalogue) -> Vec<Problem> {
    let (mut problems, work) = (Problems::default(), Work::checking(CHECK_STEPS_MAX));
    let contract = catalogue.yearly_prices().any(is_rising).then(|| Contract::read(document).ok()).flatten();
    let clauses = contract.iter().flat_map(|contract| &contract.clauses).enumerate();
    for (index, clause) in clauses.filter(|(_, clause)| matches!(clause.mechanism, Mechanism::Minimum(_))) {
        let skus = clause
            .scope
            .reach(catalogue, &work)
            .filter(|(meter, sku)| !clause.exclude.iter().any(|scope| scope.can_match(meter, sku, &work)));
        if let Some(price) = skus.map(|(_, sku)| catalogue.price(sku.price)).find(|price| is_rising(price)) {
            problems.error(
                &DocumentPath::top().key("clauses").index(index),
                format!(
                    "minimum {} covers the annual volume price {}, whose higher rate would be charged on top of the \
                     true-ups of earlier months",
                    clause.id, price.id
                ),
                "give the price `model: graduated`, or leave its SKUs out of the clause's `scope`",
            );
        }
    }
    problems.into_vec()
}

fn is_rising(price: &Price) -> bool {
    let rises = price.ladder.tiers.windows(2).any(|tiers| tiers[1].rate > tiers[0].rate);
    price.period == PoolPeriod::ContractYear && price.ladder.model == Model::Volume && rises
}
