//! Converts holdings to their stored bytes and back.

use std::fmt::Display;
use std::str::FromStr;

use prost::Message;
use reckoner_core::base::time::{CycleId, CycleOrDay, Timestamp};

use super::call_clause::{CallClause, CallKind};
use super::entries::Holdings;
use super::wire;
use crate::changes::grants::{
    AutoTopUpDocument, DurationDocument, GrantsDocument, InvoicedDocument, InvoicedFee, TopUpDocument,
};
use crate::clauses::agreement::AgreementDocument;
use crate::document::clause::CreditStage;
use crate::document::{ChangeDocument, ClauseDocument, Settle, SubscriptionDocument, SubscriptionStatus};

/// A value is stored as its position in its list.
const STATUSES: [SubscriptionStatus; 4] = [
    SubscriptionStatus::Active,
    SubscriptionStatus::Paused,
    SubscriptionStatus::Cancelled,
    SubscriptionStatus::Reinstated,
];
const SETTLEMENTS: [Settle; 4] = [Settle::Time, Settle::Difference, Settle::Full, Settle::Next];

/// The kinds of clause.
const REWRITTEN: u32 = 0;
const CREDIT_BEFORE: u32 = 1;
const CREDIT_AFTER: u32 = 2;
const PERCENT_OFF: u32 = 3;
const AMOUNT_OFF: u32 = 4;
const PREPAYMENT: u32 = 5;

impl Holdings {
    pub fn encode(&self) -> Vec<u8> {
        let GrantsDocument { clauses: granted, durations, top_ups, invoiced, agreements: accepted_offers } =
            self.grants.clone();
        let duration =
            |DurationDocument { clause, from, months }| wire::Duration { clause, from: from.ordinal(), months };
        let top_up = |TopUpDocument { id, prepayment, amount, automatic, count }| wire::TopUp {
            id,
            prepayment,
            amount,
            automatic: automatic.map(CycleId::ordinal),
            count,
        };
        let agreement = |AgreementDocument { service, offer }| wire::Agreement { service, offer };
        let message = wire::Holdings {
            root: self.root.to_string(),
            subscriptions: self.subscriptions.iter().cloned().map(subscription_to_wire).collect(),
            clauses: self.clauses.iter().map(clause_to_wire).collect(),
            positions: self.positions.clone(),
            granted,
            durations: durations.into_iter().map(duration).collect(),
            top_ups: top_ups.into_iter().map(top_up).collect(),
            invoiced: invoiced.into_iter().map(invoiced_to_wire).collect(),
            accepted_offers,
            agreements: self.agreements.iter().cloned().map(agreement).collect(),
        };
        message.encode_to_vec()
    }

    pub fn decode(bytes: &[u8]) -> Result<Holdings, String> {
        let message = wire::Holdings::decode(bytes).map_err(|error| error.to_string())?;
        let duration =
            |wire::Duration { clause, from, months }| Ok(DurationDocument { clause, from: cycle(from)?, months });
        let top_up = |wire::TopUp { id, prepayment, amount, automatic, count }| {
            Ok(TopUpDocument { id, prepayment, amount, automatic: automatic.map(cycle).transpose()?, count })
        };
        let agreement = |wire::Agreement { service, offer }| AgreementDocument { service, offer };
        if !message.positions.is_sorted() {
            return Err("the positions of granted clauses are out of order".to_owned());
        }
        Ok(Holdings {
            root: name(message.root)?,
            subscriptions: all(message.subscriptions, subscription_from_wire)?,
            clauses: all(message.clauses, clause_from_wire)?,
            positions: message.positions,
            grants: GrantsDocument {
                clauses: message.granted,
                durations: all(message.durations, duration)?,
                top_ups: all(message.top_ups, top_up)?,
                invoiced: all(message.invoiced, invoiced_from_wire)?,
                agreements: message.accepted_offers,
            },
            agreements: message.agreements.into_iter().map(agreement).collect(),
        })
    }
}

fn subscription_to_wire(subscription: SubscriptionDocument) -> wire::Subscription {
    let SubscriptionDocument {
        id,
        account,
        payer,
        group,
        plan,
        fee,
        sku,
        quantity,
        seats,
        from,
        parent,
        to,
        at_once,
        by_plan_month,
        trial_until,
        changes,
        restarts,
        version,
    } = subscription;
    let change = |ChangeDocument { from, plan, seats, status, settle, trial_until, at_period_end }| wire::Change {
        from: from.0,
        plan,
        seats,
        status: status.map(|status| position(&STATUSES, status)),
        settle: settle.map(|settle| position(&SETTLEMENTS, settle)),
        trial_until: trial_until.map(|day| day.0),
        at_period_end,
    };
    wire::Subscription {
        id,
        account: account.map(|account| account.to_string()),
        payer: payer.map(|payer| payer.to_string()),
        group: group.map(|group| group.to_string()),
        plan,
        fee,
        sku,
        quantity,
        seats,
        from: from.0,
        parent,
        to: to.map(|day| day.0),
        at_once,
        by_plan_month,
        trial_until: trial_until.map(|day| day.0),
        changes: changes.into_iter().map(change).collect(),
        restarts,
        version: version.map(|day| day.0),
    }
}

fn subscription_from_wire(message: wire::Subscription) -> Result<SubscriptionDocument, String> {
    let change = |wire::Change { from, plan, seats, status, settle, trial_until, at_period_end }| {
        Ok(ChangeDocument {
            from: Timestamp(from),
            plan,
            seats,
            status: status.map(|status| listed(&STATUSES, status)).transpose()?,
            settle: settle.map(|settle| listed(&SETTLEMENTS, settle)).transpose()?,
            trial_until: trial_until.map(Timestamp),
            at_period_end,
        })
    };
    Ok(SubscriptionDocument {
        id: message.id,
        account: message.account.map(name).transpose()?,
        payer: message.payer.map(name).transpose()?,
        group: message.group.map(name).transpose()?,
        plan: message.plan,
        fee: message.fee,
        sku: message.sku,
        quantity: message.quantity,
        seats: message.seats,
        from: Timestamp(message.from),
        parent: message.parent,
        to: message.to.map(Timestamp),
        at_once: message.at_once,
        by_plan_month: message.by_plan_month,
        trial_until: message.trial_until.map(Timestamp),
        changes: all(message.changes, change)?,
        restarts: message.restarts,
        version: message.version.map(Timestamp),
    })
}

fn clause_to_wire(clause: &ClauseDocument) -> wire::Clause {
    let Some(CallClause { id, text, effective, until, kind }) = CallClause::of(clause) else {
        let value = serde_json::to_string(clause).expect("a clause serializes");
        return wire::Clause { kind: REWRITTEN, value, ..Default::default() };
    };
    let bound = |bound| match bound {
        CycleOrDay::Cycle(cycle) => wire::Bound { cycle: cycle.ordinal(), day: None },
        CycleOrDay::Day(day) => wire::Bound { cycle: 0, day: Some(day.0) },
    };
    let heading =
        wire::Clause { id, text, effective: effective.map(bound), until: until.map(bound), ..Default::default() };
    let (kind, value) = match kind {
        CallKind::Credit { amount, stage: CreditStage::Before } => (CREDIT_BEFORE, amount),
        CallKind::Credit { amount, stage: CreditStage::After } => (CREDIT_AFTER, amount),
        CallKind::PercentOff(percent) => (PERCENT_OFF, percent),
        CallKind::AmountOff(amount) => (AMOUNT_OFF, amount),
        CallKind::Prepayment { services, rule, usage_only, wallet } => {
            let rule = rule.map(|AutoTopUpDocument { below, amount, limit, after_payment, expires_after }| {
                wire::Rule { below, amount, limit, after_payment, expires_after }
            });
            return wire::Clause { kind: PREPAYMENT, services, rule, usage_only, wallet, ..heading };
        }
    };
    wire::Clause { kind, value, ..heading }
}

fn clause_from_wire(message: wire::Clause) -> Result<ClauseDocument, String> {
    let wire::Clause { id, text, effective, until, kind, value, services, rule, usage_only, wallet } = message;
    let rule = rule.map(|wire::Rule { below, amount, limit, after_payment, expires_after }| AutoTopUpDocument {
        below,
        amount,
        limit,
        after_payment,
        expires_after,
    });
    let kind = match kind {
        REWRITTEN => return serde_json::from_str(&value).map_err(|error| error.to_string()),
        CREDIT_BEFORE => CallKind::Credit { amount: value, stage: CreditStage::Before },
        CREDIT_AFTER => CallKind::Credit { amount: value, stage: CreditStage::After },
        PERCENT_OFF => CallKind::PercentOff(value),
        AMOUNT_OFF => CallKind::AmountOff(value),
        PREPAYMENT => CallKind::Prepayment { services, rule, usage_only, wallet },
        other => return Err(format!("a granted clause has the unknown kind {other}")),
    };
    let bound = |bound: wire::Bound| match bound.day {
        Some(day) => Ok(CycleOrDay::Day(Timestamp(day))),
        None => cycle(bound.cycle).map(CycleOrDay::Cycle),
    };
    let (effective, until) = (effective.map(bound).transpose()?, until.map(bound).transpose()?);
    Ok(CallClause { id, text, effective, until, kind }.into_clause())
}

fn invoiced_to_wire(entry: InvoicedDocument) -> wire::InvoicedAmount {
    let InvoicedDocument { clause, top_up, cycle, payer, service, fee, amount, credited } = entry;
    let fee = fee.map(|InvoicedFee { id, subscription, from }| wire::Fee { id, subscription, from });
    wire::InvoicedAmount {
        clause,
        top_up,
        cycle: cycle.ordinal(),
        payer: payer.to_string(),
        service,
        fee,
        amount,
        credited,
    }
}

fn invoiced_from_wire(message: wire::InvoicedAmount) -> Result<InvoicedDocument, String> {
    let wire::InvoicedAmount { clause, top_up, cycle: ordinal, payer, service, fee, amount, credited } = message;
    let fee = fee.map(|wire::Fee { id, subscription, from }| InvoicedFee { id, subscription, from });
    Ok(InvoicedDocument { clause, top_up, cycle: cycle(ordinal)?, payer: name(payer)?, service, fee, amount, credited })
}

fn all<M, T>(messages: Vec<M>, read: impl Fn(M) -> Result<T, String>) -> Result<Vec<T>, String> {
    messages.into_iter().map(read).collect()
}

fn name<T: FromStr<Err: Display>>(text: String) -> Result<T, String> {
    text.parse().map_err(|error: T::Err| error.to_string())
}

fn cycle(ordinal: u32) -> Result<CycleId, String> {
    CycleId::from_ordinal(ordinal).ok_or_else(|| format!("{ordinal} is not the number of a cycle"))
}

fn position<T: PartialEq>(list: &[T], value: T) -> u32 {
    list.iter().position(|listed| *listed == value).expect("the list has every value") as u32
}

fn listed<T: Copy>(list: &[T], position: u32) -> Result<T, String> {
    list.get(position as usize).copied().ok_or_else(|| format!("a subscription change has the unknown code {position}"))
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::hash::hex;
    use serde_json::json;

    use super::*;
    use crate::document::ContractDocument;
    use crate::holdings::split::SplitContract;

    /// It has every field, every kind of granted clause, and a grant before a clause of the file.
    fn contract() -> ContractDocument {
        let rule = json!({"below": "5", "amount": "20", "limit": 3, "after_payment": true});
        let change = |status, settle| json!({"from": "2024-10-02", "status": status, "settle": settle});
        let document = json!({"kind": "Contract", "customer": "acme", "effective": "2024-09",
            "clauses": [
                {"id": "a", "mechanism": "credit", "amount": "5", "priority": 2},
                {"id": "deal", "mechanism": "percent", "kind": "cross_service", "percent": "5"},
                {"id": "b", "mechanism": "credit", "amount": "10", "text": "Welcome", "until": "2024-12-15"},
                {"id": "c", "mechanism": "credit", "amount": "10", "stage": "after", "effective": "2024-10"},
                {"id": "d", "mechanism": "percent", "kind": "cross_service", "percent": "15"},
                {"id": "e", "mechanism": "fixed_discount", "amount": "1.50"},
                {"id": "f", "mechanism": "prepayment", "amount": "0", "purchase": true, "auto_top_up": rule,
                 "scope": {"service": ["api", "files"]}},
            ],
            "subscriptions": [
                {"id": "main~2", "account": "lab", "plan": "pro", "seats": "2", "from": "2024-09-03",
                 "to": "2025-01-01", "at_once": true, "trial_until": "2024-09-10", "restarts": "main", "changes": [
                    {"from": "2024-10-01", "plan": "max", "seats": "3", "trial_until": "2024-10-02", "at_period_end": true},
                    change("active", "time"), change("paused", "difference"), change("cancelled", "full"),
                    change("reinstated", "next"),
                ]},
                {"id": "other", "payer": "acme", "group": "team", "fee": "support", "sku": "calls", "quantity": "4",
                 "from": "2024-09-03T12:00:00Z", "parent": "main~2"},
            ],
            "agreements": [{"service": "maps", "offer": "private"}, {"service": "mail"}],
            "grants": {
                "clauses": ["b", "a", "c", "d", "e", "f"], "agreements": ["mail"],
                "durations": [{"clause": "d", "from": "2024-09", "months": 3}],
                "top_ups": [{"id": "t", "prepayment": "f", "amount": "20", "automatic": "2024-09", "count": 2}],
                "invoiced": [{"clause": "f", "top_up": "t", "cycle": "2024-09", "payer": "acme", "service": "plans",
                    "fee": {"id": "pro/base", "subscription": "main/1", "from": "2024-09-03"}, "amount": "9",
                    "credited": "1"}],
            },
        });
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn stored_holdings_give_the_same_contract_and_hash() {
        let split = SplitContract::of(contract());
        let read = SplitContract { holdings: Holdings::decode(&split.holdings.encode()).unwrap(), ..split };
        assert_eq!(read.view(), contract());
        assert_eq!(&hex(&read.hash())[..16], "7d76f4f64d6428c3", "bills name this hash");
    }

    #[test]
    fn only_a_rewritten_grant_is_stored_as_json() {
        let kinds =
            SplitContract::of(contract()).holdings.clauses.into_iter().map(|clause| clause_to_wire(&clause).kind);
        assert_eq!(
            Vec::from_iter(kinds),
            [REWRITTEN, CREDIT_BEFORE, CREDIT_AFTER, PERCENT_OFF, AMOUNT_OFF, PREPAYMENT]
        );
    }

    #[test]
    fn a_removed_grant_leaves_the_holdings_of_a_contract_without_it() {
        let mut split = SplitContract::of(contract());
        split.holdings.remove_grant("a");
        assert_eq!(SplitContract::of(split.view()), split);
    }
}
