//! Keeps an order of stages that an earlier release accepted from changing an amount unnoticed.

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::pricing::order::{DEFAULT_ORDER, replacement};

use crate::body::bill::BillBody;
use crate::fold::fold;
use crate::input::{FoldError, FoldInput};

/// Holds the close of a stored contract whose own order of stages would give another total than the supported one.
pub fn check_stated_order(input: FoldInput<'_>) -> Result<(), FoldError> {
    let contract = input.contract.filter(|contract| contract.is_in_force(input.cycle));
    let of_catalogue = Some(&input.catalogue.stages).filter(|stages| stages[..] != DEFAULT_ORDER);
    let stated = contract.and_then(|contract| contract.stages.as_ref().or(of_catalogue));
    let Some(replacement) =
        stated.filter(|_| input.rules.settles_floors_together).and_then(|stages| replacement(stages))
    else {
        return Ok(());
    };
    let rules = Rules { settles_floors_together: false, ..input.rules };
    let total = |bills: &[BillBody]| {
        Money(bills.iter().fold(0, |sum, bill| bill.total.0.saturating_add(sum))).in_currency(input.catalogue.currency)
    };
    let (stated, supported) = (total(&fold(&FoldInput { rules, ..input.clone() })?), total(&fold(&input)?));
    if stated == supported { Ok(()) } else { Err(FoldError::StageOrder { stated, supported, replacement }) }
}
