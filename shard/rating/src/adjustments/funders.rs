//! Funders: the credits, prepayments and lasting discounts that pay for charges instead of money. The reversal of a
//! charge returns each funder's share to its balance.

use reckoner_core::base::id::AccountId;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::contract::{Clause, Mechanism};
use reckoner_terms::document::scope::Per;

/// The text of a line that refills a funder.
pub const GOES_BACK: &str = "goes back to it";

/// The balance from which a clause pays a payer's charges, if the clause is a funder.
pub(crate) fn funder_balance(clause: &Clause, payer: &AccountId) -> Option<BalanceKey> {
    let key = |kind| BalanceKey::new(kind, clause.id.as_str());
    match &clause.mechanism {
        Mechanism::Credit(_) => Some(key(BalanceKind::Credit)),
        Mechanism::Prepayment(_) => Some(key(BalanceKind::Prepayment)),
        Mechanism::FixedDiscount(fixed) if fixed.lasting => {
            Some(key(BalanceKind::Discount).of_payer((fixed.per == Per::Payer).then_some(payer)))
        }
        _ => None,
    }
}

/// The stage of a line that refills a funder. It depends only on the balance, because the clause may have ended.
pub(crate) fn refill_stage(funder: &BalanceKey) -> Stage {
    match funder.kind {
        BalanceKind::Credit => Stage::CreditsAfter,
        BalanceKind::Discount => Stage::CrossServicePercent,
        _ => Stage::Prepayment,
    }
}
