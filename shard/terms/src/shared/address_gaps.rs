//! The payers of a contract whose addresses cannot decide their tax rates.

use reckoner_core::base::id::AccountId;
use reckoner_core::parties::location::AddressGap;

/// The default stands for addresses that all decide their rates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AddressGaps {
    pub customer: Option<AddressGap>,
    /// The payers that are taxed by an address of their own. It may be empty if no address has a gap.
    pub payers: Vec<(AccountId, Option<AddressGap>)>,
}

impl AddressGaps {
    pub fn is_empty(&self) -> bool {
        self.customer.is_none() && self.payers.iter().all(|(_, gap)| gap.is_none())
    }

    /// Says which part a payer's address lacks, and where to add it. `None` if it decides the rate.
    pub fn describe(&self, customer: &AccountId, payer: &AccountId) -> Option<String> {
        let Some((_, gap)) = self.payers.iter().find(|(listed, _)| listed == payer) else {
            let (reason, part) = self.customer.map(|gap| (gap.reason(), gap.word()))?;
            return Some(format!(
                "the tax rate of customer '{customer}' {reason}; put the {part} into its own field of the address"
            ));
        };
        let (reason, part) = gap.map(|gap| (gap.reason(), gap.word()))?;
        Some(format!("the tax rate of payer '{payer}' {reason}; add the {part} to its `bill_to` in the contract"))
    }
}
