//! Pro forma bills: a billing group's usage, climbed and priced by itself under terms of its own, beside the real bills
//! and never in their totals (docs/pricing/rules/consolidated-billing.md). It is the same fold, over a hierarchy that
//! has only the group.

use reckoner_core::base::id::GroupName;
use reckoner_terms::contract::ProForma;

use crate::body::bill::BillBody;
use crate::fold::fold;
use crate::input::{Counter, FoldError, FoldInput};

/// The pro forma bills of all billing groups that the contract prices, in its order; a group without usage and lines
/// has none.
pub fn pro_forma(input: &FoldInput<'_>) -> Result<Vec<BillBody>, FoldError> {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let groups = contract.map_or(&[][..], |contract| &contract.pro_forma);
    let mut bodies = Vec::new();
    for own in groups {
        bodies.extend(of_group(input, own)?);
    }
    Ok(bodies)
}

/// The terms of one group; `None` where the contract in force does not price it.
pub fn terms_of<'a>(input: &FoldInput<'a>, group: &GroupName) -> Option<&'a ProForma> {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle))?;
    contract.pro_forma.iter().find(|own| own.group == *group)
}

/// One group's bill. Whoever is in the group when the cycle ends was in it for the whole cycle, which is what a
/// hierarchy says of a cycle anyway (docs/pricing/rules/consolidated-billing.md).
pub fn of_group(input: &FoldInput<'_>, own: &ProForma) -> Result<Option<BillBody>, FoldError> {
    let hierarchy = input.hierarchy.of_group(&own.group, &own.account, input.cycle);
    let is_member = |counter: &&Counter<'_>| {
        let entry = input.hierarchy.account(&counter.series.account);
        entry.and_then(|entry| input.hierarchy.group_at(entry, input.cycle)) == Some(&own.group)
    };
    let input = FoldInput {
        hierarchy: &hierarchy,
        contract: Some(&own.terms),
        counters: input.counters.iter().filter(is_member).copied().collect(),
        balances: Default::default(),
        settled: Default::default(),
        drawn: Default::default(),
        credited: Default::default(),
        drawn_later: Default::default(),
        year_terms: &[],
        overdrafts: Default::default(),
        ..*input
    };
    let body = fold(&input)?.pop();
    Ok(body.map(|body| BillBody { pro_forma: Some(own.group.clone()), ..body }))
}
