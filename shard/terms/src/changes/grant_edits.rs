//! Ends grants, and keeps a contract's list of grants short however many calls have added to it.

use std::collections::BTreeMap;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, CycleOrDay};

use super::grants::TopUpDocument;
use super::past_grants::GrantKey;
use crate::holdings::entries::Holdings;

/// The newest top-ups keep entries of their own.
const RECENT_TOP_UPS: usize = 8;

/// A proration credit can refill a credit for as long as a yearly fee runs.
const EXPIRED_CYCLES_KEPT: u32 = 13;

impl Holdings {
    /// Ends a credit or a coupon before a cycle, and removes one that would have no cycle left. Returns its key, or
    /// `None` if there is no such grant. The contract starts in the cycle `first`.
    pub fn end_grant(
        &mut self,
        id: &str,
        (first, end): (CycleId, CycleId),
        calendar: &Calendar,
    ) -> Result<Option<GrantKey>, Refusal> {
        let Some(key) = self.granted(id).map(GrantKey::of_clause) else { return Ok(None) };
        let Some([effective, until]) = self.granted_mut(id).and_then(|clause| clause.grant_dates_mut()) else {
            let detail = format!("{id} is a prepayment; to undo a top-up, issue a credit note for its bill");
            return Err(Refusal::new(Reason::InvalidValue, detail));
        };
        if end <= effective.map_or(first, CycleOrDay::first) {
            self.remove_grant(id);
        } else if until
            .is_none_or(|until| end < until.after() && until.day().is_none_or(|day| calendar.start(end) < day))
        {
            *until = Some(CycleOrDay::Cycle(end));
        }
        Ok(Some(key))
    }

    /// Drops details that no cycle from `open` on depends on. Returns the keys of the grants concerned.
    pub fn shorten_grants(&mut self, open: CycleId) -> Vec<GrantKey> {
        self.grants.invoiced.retain(|entry| entry.cycle >= open);
        let is_old = |until: CycleOrDay| until.after().ordinal() + EXPIRED_CYCLES_KEPT <= open.ordinal();
        let expired = self.clauses.iter().filter(|clause| clause.heading().until.is_some_and(is_old));
        let mut expired = Vec::from_iter(expired.cloned());
        expired.retain_mut(|clause| clause.grant_dates_mut().is_some());
        expired.iter().for_each(|clause| self.remove_grant(clause.id()));

        let mut keys = self.merge_top_ups(open);
        keys.extend(expired.iter().map(GrantKey::of_clause));
        keys
    }

    /// Adds older top-ups to the previous entry of their prepayment, which leaves every sum as it is.
    fn merge_top_ups(&mut self, open: CycleId) -> Vec<GrantKey> {
        let (older, mut keys) = (self.grants.top_ups.len().saturating_sub(RECENT_TOP_UPS), Vec::new());
        if older <= RECENT_TOP_UPS {
            return keys;
        }
        let (mut merged, mut positions) = (Vec::<TopUpDocument>::new(), BTreeMap::new());
        let amount = |top_up: &TopUpDocument| top_up.amount.parse::<Money>().unwrap_or_default();
        for (position, top_up) in std::mem::take(&mut self.grants.top_ups).into_iter().enumerate() {
            let is_needed = position >= older
                || top_up.automatic >= Some(open)
                || self.grants.invoiced.iter().any(|entry| entry.top_up.as_ref() == Some(&top_up.id));
            match positions.get(&top_up.prepayment).filter(|_| !is_needed).and_then(|at: &usize| merged.get_mut(*at)) {
                Some(previous) => {
                    let single = [&*previous, &top_up].into_iter().filter(|entry| entry.count.is_none());
                    let wallet = self.wallet_of(&top_up.prepayment);
                    keys.extend(single.map(|entry| GrantKey::of_top_up(&entry.id, wallet, amount(entry))));
                    previous.amount = Money(amount(previous).0.saturating_add(amount(&top_up).0)).to_string();
                    previous.count = Some(previous.count.unwrap_or(1).saturating_add(top_up.count.unwrap_or(1)));
                }
                None => {
                    positions.insert(top_up.prepayment.clone(), merged.len());
                    merged.push(top_up);
                }
            }
        }
        self.grants.top_ups = merged;
        keys
    }
}
