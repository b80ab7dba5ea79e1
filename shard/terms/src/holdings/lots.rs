//! Wallets: a prepayment together with the lots that top-ups have added to it. A lot is a clause with the terms of that
//! prepayment and an expiry of its own.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};
use reckoner_core::pricing::lifetime::Lifetime;
use reckoner_core::pricing::sign_up::SignUpDocument;

use super::call_clause::{CallClause, CallKind};
use super::entries::Holdings;
use super::split::SplitContract;
use crate::balance::{BalanceKey, BalanceKind};
use crate::changes::past_grants::GrantKey;
use crate::document::ClauseDocument;
use crate::document::clause::PrepaymentDocument;
use crate::shared::document::TAX_RATES_CLAUSE;

/// The id of the prepayment that a first top-up opens, unless the request names one.
const DEFAULT_PREPAYMENT: &str = "prepaid";

/// The facts that decide which clause gets a top-up.
#[derive(Clone, Copy)]
pub struct WalletRules<'a> {
    pub defaults: &'a SignUpDocument,
    /// The ids of the customer's shared clauses.
    pub shared: &'a BTreeSet<String>,
    pub cycle: CycleId,
    /// The customer's day. `None` under a machine version without lots.
    pub today: Option<Timestamp>,
}

impl WalletRules<'_> {
    /// The prepayment that a request means. A new one is opened only if none is in force, so a typo cannot open a
    /// second.
    pub fn choose(&self, named: Option<&str>, contract: &SplitContract) -> Result<String, Refusal> {
        let (terms, current) = (&contract.base.document, self.cycle);
        let has_expired =
            |until: CycleOrDay| until.day().zip(self.today).is_some_and(|(expiry, today)| expiry <= today);
        let is_usable = |prepayment: &&PrepaymentDocument| {
            prepayment.wallet.is_none()
                && prepayment.effective.map_or(terms.effective, CycleOrDay::first) <= current
                && prepayment.until.map(CycleOrDay::after).or(terms.until).is_none_or(|until| current < until)
                && !prepayment.until.is_some_and(has_expired)
        };
        let usable = Vec::from_iter(contract.prepayments().filter(is_usable).map(|wallet| wallet.id.as_str()));
        let new = named.unwrap_or(DEFAULT_PREPAYMENT);
        let detail = match (named, &usable[..]) {
            (None, [only]) => return Ok((*only).to_owned()),
            (Some(id), _) if usable.contains(&id) => return Ok(id.to_owned()),
            (_, []) if !has_clause(contract, self.shared, new) => return Ok(new.to_owned()),
            (_, []) => {
                format!("clause {new} is not a prepayment that applies in {current}; set `prepayment` to a new id")
            }
            _ => format!("set `prepayment` to one of the customer's prepayments: {:.400}", usable.join(", ")),
        };
        Err(Refusal::new(Reason::InvalidValue, detail))
    }

    /// Grants an empty prepayment, unless the customer has it.
    pub fn open(&self, id: &str, contract: &mut SplitContract) {
        if !has_clause(contract, self.shared, id) {
            let (services, usage_only) = (self.defaults.prepaid_services.clone(), self.today.is_some());
            let kind = CallKind::Prepayment { services, rule: None, usage_only, wallet: None };
            let (id, effective) = (id.to_owned(), Some(CycleOrDay::Cycle(self.cycle)));
            contract.holdings.grant(CallClause { id, text: None, effective, until: None, kind }.into_clause());
        }
    }

    /// The id of the clause that a top-up of a `wallet` raises: one with its terms, or else a new lot.
    pub fn lot(&self, wallet: &str, lifetime: Option<&str>, contract: &mut SplitContract) -> Result<String, Refusal> {
        let terms = contract.prepayments().find(|prepayment| prepayment.id == wallet);
        let Some((terms, today)) = terms.zip(self.today) else { return Ok(wallet.to_owned()) };
        let default = contract.holdings.granted(wallet).and(self.defaults.prepaid_expires_after.as_deref());
        let lifetime = lifetime.or(default).map_or(Ok(Lifetime::Never), str::parse);
        let invalid = |why| Refusal::new(Reason::InvalidValue, format!("{why}; {}", Lifetime::HELP));
        let expiry = lifetime.map_err(invalid)?.end(today).map(CycleOrDay::Day);
        if expiry.is_none() && terms.purchase {
            return Ok(wallet.to_owned());
        }

        let name = || Some(wallet.to_owned());
        let mut lot = PrepaymentDocument {
            text: terms.text.clone().or_else(name),
            service: terms.service.clone().or_else(name),
            wallet: name(),
            until: expiry.or(terms.until),
            amount: "0".to_owned(),
            purchase: true,
            auto_top_up: None,
            ..terms.clone()
        };
        for known in contract.prepayments().filter(|known| (&known.wallet, known.until) == (&lot.wallet, lot.until)) {
            if *known == (PrepaymentDocument { id: known.id.clone(), effective: known.effective, ..lot.clone() }) {
                return Ok(known.id.clone());
            }
        }

        let stem = lot.until.map_or_else(|| format!("{wallet}~top-ups"), |until| format!("{wallet}~{until}"));
        let mut ids = std::iter::once(stem.clone()).chain((2..).map(|number| format!("{stem}~{number}")));
        let id = ids.find(|id| !has_clause(contract, self.shared, id)).expect("the numbers do not end");
        (lot.id, lot.effective) = (id.clone(), Some(CycleOrDay::Cycle(self.cycle)));
        contract.holdings.grant(ClauseDocument::Prepayment(lot));
        Ok(id)
    }
}

impl SplitContract {
    pub fn prepayments(&self) -> impl Iterator<Item = &PrepaymentDocument> {
        self.clauses().filter_map(as_prepayment)
    }
}

impl Holdings {
    /// The wallet of a lot, or else the id itself.
    pub fn wallet_of<'h>(&'h self, id: &'h str) -> &'h str {
        self.granted(id).and_then(as_prepayment).and_then(|lot| lot.wallet.as_deref()).unwrap_or(id)
    }

    /// Drops the lots whose expiry a close before the `open` cycle has booked. Returns the keys of their top-ups.
    pub fn drop_expired_lots(
        &mut self,
        (open, calendar): (CycleId, &Calendar),
        balances: &BTreeMap<BalanceKey, Money>,
    ) -> Vec<GrantKey> {
        let has = |kind, id: &str| {
            let next = balances.range(BalanceKey::new(kind, id)..).next();
            next.is_some_and(|(key, _)| key.kind == kind && *key.of == *id)
        };
        let is_finished = |lot: &&PrepaymentDocument| {
            lot.until.and_then(CycleOrDay::day).is_some_and(|expiry| expiry <= calendar.start(open))
                && (has(BalanceKind::Expiry, &lot.id) || !has(BalanceKind::Purchase, &lot.id))
        };
        let finished = self.clauses.iter().filter_map(as_prepayment).filter(is_finished);
        let wallets = BTreeMap::from_iter(finished.filter_map(|lot| Some((lot.id.clone(), lot.wallet.clone()?))));
        wallets.keys().for_each(|id| self.remove_grant(id));

        let top_ups = self.grants.top_ups.extract_if(.., |top_up| wallets.contains_key(&top_up.prepayment));
        Vec::from_iter(top_ups.filter(|top_up| top_up.count.is_none()).map(|top_up| {
            GrantKey::of_top_up(&top_up.id, &wallets[&top_up.prepayment], top_up.amount.parse().unwrap_or_default())
        }))
    }
}

/// The clause of the catalogue's tax rates always counts, because a grant with its id would switch later rates off.
pub fn has_clause(contract: &SplitContract, shared: &BTreeSet<String>, id: &str) -> bool {
    id == TAX_RATES_CLAUSE || shared.contains(id) || contract.clauses().any(|clause| clause.id() == id)
}

fn as_prepayment(clause: &ClauseDocument) -> Option<&PrepaymentDocument> {
    if let ClauseDocument::Prepayment(prepayment) = clause { Some(prepayment) } else { None }
}
