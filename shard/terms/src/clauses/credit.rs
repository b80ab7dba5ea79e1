//! Fixed amounts off, those with a balance, and the order in which credits are used (docs/pricing/rules/credits.md).
//! Which charges they meet is the caller's.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use foldhash::fast::FixedState;
use hashbrown::HashMap;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::pricing::order::Stage;

use crate::document::scope::Per;

/// An amount off a scope, pro rata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedDiscount {
    pub stage: Stage,
    /// Off each cycle, or in all.
    pub amount: Money,
    /// What one bill leaves is kept for the next.
    pub lasting: bool,
    pub per: Per,
}

/// An amount with a balance, used up charge by charge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credit {
    pub stage: Stage,
    /// In all.
    pub amount: Money,
    pub owner: Option<AccountId>,
    /// Whether others than the owner may use it.
    pub sharing: bool,
    /// Lower first.
    pub priority: u32,
}

/// A charge that a credit may meet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eligible<'a> {
    pub account: &'a AccountId,
    pub service: &'a str,
    /// Above zero.
    pub net: Money,
}

impl Credit {
    /// The order in which charges are met, as indexes: the owner's, then those of the account with the highest net;
    /// within an account the largest service, within a service the largest charge. It costs what is taken of it: a
    /// small credit among many charges looks for the first few. `None` on overflow.
    pub fn order(&self, eligible: &[Eligible<'_>]) -> Option<impl Iterator<Item = usize>> {
        // Looked up, never iterated.
        let mut accounts: HashMap<&AccountId, Money, FixedState> = HashMap::default();
        let mut services: HashMap<(&AccountId, &str), Money, FixedState> = HashMap::default();
        for own in eligible {
            let account = accounts.entry(own.account).or_default();
            *account = account.checked_add(own.net)?;
            let service = services.entry((own.account, own.service)).or_default();
            *service = service.checked_add(own.net)?;
        }
        let mut rest = BinaryHeap::with_capacity(eligible.len());
        for (index, Eligible { account, service, net }) in eligible.iter().enumerate() {
            let is_other = self.owner.as_ref() != Some(account);
            let by_account = (is_other, Reverse(accounts[account]), account);
            rest.push(Reverse((by_account, Reverse(services[&(*account, *service)]), service, Reverse(net), index)));
        }
        Some(std::iter::from_fn(move || rest.pop().map(|Reverse((.., index))| index)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn owner_then_spend_then_service_then_charge() {
        fn check(owner: Option<&str>, rows: &[(&str, &str, &str)], expected: &[usize]) {
            let accounts: Vec<AccountId> = rows.iter().map(|row| AccountId::new(row.0).unwrap()).collect();
            let eligible: Vec<Eligible<'_>> = rows
                .iter()
                .zip(&accounts)
                .map(|((_, service, net), account)| Eligible { account, service, net: net.parse().unwrap() })
                .collect();
            let owner = owner.map(|id| AccountId::new(id).unwrap());
            let credit = Credit { stage: Stage::CreditsBefore, amount: Money::ONE, owner, sharing: true, priority: 0 };
            assert!(credit.order(&eligible).unwrap().eq(expected.iter().copied()), "{rows:?}");
        }
        // Jorge: EC2 100 before S3 50.
        check(None, &[("jorge", "ec2", "100"), ("jorge", "s3", "50")], &[0, 1]);
        check(None, &[("a", "s", "3"), ("b", "s", "9")], &[1, 0]);
        check(Some("a"), &[("a", "s", "3"), ("b", "s", "9")], &[0, 1]);
        check(None, &[("b", "s", "9"), ("a", "s", "9")], &[1, 0]);
        // The service's sum counts before the single charge.
        check(None, &[("a", "x", "5"), ("a", "y", "4"), ("a", "y", "3")], &[1, 2, 0]);
        check(None, &[("a", "y", "5"), ("a", "x", "5"), ("a", "x", "0.000000000001")], &[1, 2, 0]);
    }
}
