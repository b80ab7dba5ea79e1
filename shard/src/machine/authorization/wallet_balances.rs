//! Groups the balances of a cycle by wallet, as reads show them.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::standing::wallets::Wallets;
use reckoner_terms::contract::Mechanism;

use super::rater::Rater;

/// A credit, or a prepayment with its lots.
#[derive(Debug)]
pub struct WalletBalance<'a> {
    pub id: &'a str,
    pub is_credit: bool,
    /// By expiry. Those that have expired in this cycle have nothing left.
    pub lots: Vec<LotBalance<'a>>,
}

/// One clause of a wallet.
#[derive(Debug)]
pub struct LotBalance<'a> {
    pub id: &'a str,
    /// The first local day on which it pays for nothing.
    pub expires: Option<Timestamp>,
    pub granted: Money,
    /// The amount that can be spent now.
    pub left: Money,
    pub left_at_close: Money,
}

impl WalletBalance<'_> {
    pub fn sum(&self, amount: impl Fn(&LotBalance<'_>) -> Money) -> Money {
        Money(self.lots.iter().map(|lot| amount(lot).0).sum())
    }
}

impl<'a> Rater<'a> {
    /// The wallets of the cycle, given the `unspent` amounts of each of [`Rater::funds`] now and at the close.
    pub fn wallets(&self, unspent: impl IntoIterator<Item = [Money; 2]>) -> Vec<WalletBalance<'a>> {
        let (calendar, period) = (&self.input.hierarchy.calendar, self.input.period());
        let now = calendar.local(self.now).clamp(period.from, Timestamp(period.until.0 - 1));
        let (mut wallets, mut positions) = (Vec::new(), BTreeMap::new());
        for ((clause, granted), [left, left_at_close]) in self.funds().zip(unspent) {
            let (id, is_credit) = (clause.wallet(), matches!(clause.mechanism, Mechanism::Credit(_)));
            let position = *positions.entry((id, is_credit)).or_insert_with(|| {
                wallets.push(WalletBalance { id, is_credit, lots: Vec::new() });
                wallets.len() - 1
            });
            let expires = clause.end(calendar);
            wallets[position].lots.push(LotBalance {
                id: clause.id.as_str(),
                expires,
                granted,
                left: if clause.days.iter().all(|days| days.contains(now)) { left } else { Money::ZERO },
                left_at_close: if expires.is_none_or(|end| end >= period.until) { left_at_close } else { Money::ZERO },
            });
        }
        wallets.iter_mut().for_each(|wallet| wallet.lots.sort_by_key(|lot| (lot.expires.is_none(), lot.expires)));
        wallets
    }

    /// The same from the postings now and at the close.
    pub fn wallets_of(&self, postings: [&Wallets; 2]) -> Vec<WalletBalance<'a>> {
        self.wallets(self.funds().map(|(clause, _)| postings.map(|wallets| wallets.left(clause).unwrap_or_default())))
    }
}
