//! Holds the bills of a payer whose address cannot decide its tax rate.

use reckoner_terms::contract::Contract;

use crate::body::bill::BillBody;
use crate::input::FoldError;

/// A bill without any amount has no tax to guess, so a customer on a free plan needs no full address.
pub fn check_tax_addresses(contract: Option<&Contract>, bills: &[BillBody]) -> Result<(), FoldError> {
    let Some(gaps) = contract.map(|contract| &contract.address_gaps).filter(|gaps| !gaps.is_empty()) else {
        return Ok(());
    };
    let mut charging = bills.iter().filter(|bill| bill.lines.iter().any(|line| !line.amount.is_zero()));
    charging
        .find_map(|bill| gaps.describe(&bill.root, &bill.payer))
        .map_or(Ok(()), |why| Err(FoldError::UndecidedTax(why)))
}
