//! Writes a requested credit, coupon or top-up into a customer's holdings. A repeated request changes nothing.

use std::collections::BTreeSet;

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use serde::{Deserialize, Serialize};

use super::grants::{AutoTopUpDocument, TopUpDocument};
use super::past_grants::{GrantKey, PastGrants};
use crate::document::ClauseDocument;
use crate::document::clause::CreditStage;
use crate::holdings::call_clause::{CallClause, CallKind};
use crate::holdings::entries::Holdings;
use crate::holdings::lots::{WalletRules, has_clause};
use crate::holdings::split::SplitContract;

/// A change to the grants of a customer. A `prepayment` of `None` stands for the customer's only prepayment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum GrantRequest {
    Clause(ClauseGrant),
    TopUp {
        id: String,
        prepayment: Option<String>,
        amount: Money,
        is_automatic: bool,
        /// A [`Lifetime`](reckoner_core::pricing::lifetime::Lifetime). Defaults to that of the catalogue.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        expires_after: Option<String>,
    },
    AutoTopUp {
        prepayment: Option<String>,
        rule: Option<AutoTopUpDocument>,
    },
}

/// A credit or a coupon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClauseGrant {
    pub id: String,
    pub text: Option<String>,
    pub benefit: Benefit,
    /// The earliest cycle in which it starts. Defaults to the current cycle.
    pub effective: Option<CycleId>,
    /// `None` is forever.
    pub months: Option<u32>,
    /// A credit's months run from this day, if it lies in the first cycle.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requested_at: Option<Timestamp>,
}

/// The reduction that a credit or a coupon gives.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Benefit {
    Credit(Money, CreditStage),
    PercentOff(String),
    AmountOff(Money),
}

impl GrantRequest {
    /// Whether the grant records what was invoiced before it.
    pub fn needs_invoices(&self) -> bool {
        match self {
            GrantRequest::Clause(grant) => !matches!(grant.benefit, Benefit::Credit(..)),
            GrantRequest::TopUp { .. } => true,
            GrantRequest::AutoTopUp { .. } => false,
        }
    }

    /// Whether it sets a lifetime, which needs machine version 4.
    pub fn has_lifetime(&self) -> bool {
        matches!(
            self,
            GrantRequest::TopUp { expires_after: Some(_), .. }
                | GrantRequest::AutoTopUp { rule: Some(AutoTopUpDocument { expires_after: Some(_), .. }), .. }
        )
    }

    /// Changes the holdings, and returns the id of the clause concerned.
    pub fn add_to(
        &self,
        contract: &mut SplitContract,
        past: &PastGrants,
        rules: WalletRules<'_>,
    ) -> Result<String, Refusal> {
        let (shared, current) = (rules.shared, rules.cycle);
        match self {
            GrantRequest::Clause(grant) if past.has_clause(&grant.id) => {
                let is_same = past.compare(GrantKey::of_clause(&grant.clause(current)?)) == Some(true);
                if is_same { Ok(grant.id.clone()) } else { Err(other_terms(&grant.id)) }
            }
            GrantRequest::TopUp { id, prepayment, amount, .. } if past.has_top_up(id) => {
                let wallets = contract.prepayments().map(|known| known.wallet.as_ref().unwrap_or(&known.id));
                let mut named = wallets.map(|wallet| prepayment.as_ref().unwrap_or(wallet));
                let is_same = |name: &&String| past.compare(GrantKey::of_top_up(id, name, *amount)) == Some(true);
                named.find(is_same).cloned().ok_or_else(|| other_terms(id))
            }
            GrantRequest::Clause(grant) => grant.add_to(contract, shared, current).map(|()| grant.id.clone()),
            GrantRequest::TopUp { id, prepayment, amount, is_automatic, expires_after } => {
                if let Some(known) = contract.holdings.grants.top_ups.iter().find(|top_up| top_up.id == *id) {
                    let is_same = known.amount.parse().ok() == Some(*amount)
                        && prepayment
                            .as_ref()
                            .is_none_or(|named| named == contract.holdings.wallet_of(&known.prepayment));
                    return if is_same { Ok(known.prepayment.clone()) } else { Err(other_terms(id)) };
                }
                let wallet = rules.choose(prepayment.as_deref(), contract)?;
                rules.open(&wallet, contract);
                let prepayment = rules.lot(&wallet, expires_after.as_deref(), contract)?;
                contract.holdings.grants.top_ups.push(TopUpDocument {
                    id: id.clone(),
                    prepayment: prepayment.clone(),
                    amount: amount.to_string(),
                    automatic: is_automatic.then_some(current),
                    count: None,
                });
                Ok(prepayment)
            }
            GrantRequest::AutoTopUp { prepayment, rule } => {
                let id = rules.choose(prepayment.as_deref(), contract)?;
                if rule.is_none() && !has_clause(contract, shared, &id) {
                    let detail = "the customer has no prepayment, so there are no automatic top-ups to stop";
                    return Err(Refusal::new(Reason::NotFound, detail));
                }
                rules.open(&id, contract);
                set_rule(&mut contract.holdings, &id, rule.clone())?;
                Ok(id)
            }
        }
    }

    /// Gives a `scheduled` contract version the change that [`GrantRequest::add_to`] has made to clause `id` of the
    /// version `before` it. Returns false if the clause does not reach that version.
    pub fn carry_to(&self, scheduled: &mut SplitContract, (before, id): (&Holdings, &str)) -> Result<bool, Refusal> {
        let known = scheduled.clauses().find(|clause| clause.id() == id);
        let is_prepayment = known.map(|known| matches!(known, ClauseDocument::Prepayment(_)));
        let wallet = before.granted(before.wallet_of(id)).filter(|wallet| wallet.id() != id);
        let wallet = wallet.filter(|wallet| scheduled.clauses().all(|clause| clause.id() != wallet.id()));
        let scheduled = &mut scheduled.holdings;
        wallet.into_iter().for_each(|wallet| scheduled.grant(wallet.clone()));
        match (before.granted(id), is_prepayment) {
            (Some(granted), None) => {
                scheduled.grant(granted.clone());
                scheduled.grants.durations.extend(before.grants.duration(id).cloned());
            }
            (_, Some(true)) if !matches!(self, GrantRequest::Clause(_)) => {}
            (Some(_), Some(_)) => return Err(other_terms(id)),
            (None, _) => return Ok(false),
        }
        match self {
            GrantRequest::TopUp { .. } => scheduled.grants.top_ups.extend(before.grants.top_ups.last().cloned()),
            GrantRequest::AutoTopUp { rule, .. } if scheduled.granted(id).is_some() => {
                set_rule(scheduled, id, rule.clone())?
            }
            _ => {}
        }
        Ok(true)
    }
}

impl ClauseGrant {
    fn add_to(&self, contract: &mut SplitContract, shared: &BTreeSet<String>, current: CycleId) -> Result<(), Refusal> {
        // A request that is repeated in a later cycle still means the cycle of its first attempt.
        let known = contract.holdings.granted(&self.id);
        let first = known.and_then(|own| own.heading().effective).map(CycleOrDay::first);
        let clause = self.clause(self.effective.or(first).unwrap_or(current))?;
        let is_repeated = |known: &ClauseDocument| match contract.holdings.grants.duration(&self.id) {
            Some(duration) => {
                GrantKey::of_clause(known) == GrantKey::of_clause(&clause)
                    && self.months == Some(duration.months)
                    && [None, Some(duration.from), first].contains(&self.effective)
            }
            None => *known == clause,
        };
        match known {
            Some(known) if is_repeated(known) => {}
            None if !has_clause(contract, shared, &self.id) => contract.holdings.grant(clause),
            _ => return Err(other_terms(&self.id)),
        }
        Ok(())
    }

    fn clause(&self, effective: CycleId) -> Result<ClauseDocument, Refusal> {
        let end = |months: u32| {
            let until = effective.ordinal().checked_add(months).and_then(CycleId::from_ordinal);
            until.filter(|_| months > 0).ok_or_else(|| {
                let detail = format!("a grant cannot last {months} months; set `months` to a number such as 3");
                Refusal::new(Reason::InvalidValue, detail)
            })
        };
        let kind = match &self.benefit {
            Benefit::Credit(amount, stage) => CallKind::Credit { amount: amount.to_string(), stage: *stage },
            Benefit::PercentOff(percent) => CallKind::PercentOff(percent.clone()),
            Benefit::AmountOff(amount) => CallKind::AmountOff(amount.to_string()),
        };
        let until = self.months.map(end).transpose()?.map(CycleOrDay::Cycle);
        let (id, text, effective) = (self.id.clone(), self.text.clone(), Some(CycleOrDay::Cycle(effective)));
        Ok(CallClause { id, text, effective, until, kind }.into_clause())
    }
}

/// A prepayment that a file defines takes its rule from that file, which would undo a call when it is applied again.
fn set_rule(holdings: &mut Holdings, id: &str, rule: Option<AutoTopUpDocument>) -> Result<(), Refusal> {
    let Some(ClauseDocument::Prepayment(prepayment)) = holdings.granted_mut(id) else {
        let detail =
            format!("prepayment {id} is defined in a contract document; set or remove its `auto_top_up` there");
        return Err(Refusal::new(Reason::InvalidValue, detail));
    };
    prepayment.auto_top_up = rule;
    Ok(())
}

fn other_terms(id: &str) -> Refusal {
    let detail = format!("the customer's contract already has {id}, with other terms; use a different id");
    Refusal::new(Reason::VersionConflict, detail)
}
