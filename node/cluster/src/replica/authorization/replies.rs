//! Writes decisions, balances and caps as the API reports them.

use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::catalogue::SkuIndex;
use reckoner_rating::plans::plan_terms::User;
use reckoner_sdk::proto::{AllowanceRow, AuthorizeReply, Lot};
use reckoner_shard::machine::authorization::call::{AuthorizationCall, Denial};
use reckoner_shard::machine::authorization::rater::{CycleStanding, Rater, Remainder};
use reckoner_shard::machine::authorization::round::Decision;
use reckoner_shard::machine::authorization::wallet_balances::WalletBalance;

pub fn reply(call: &AuthorizationCall, decision: Decision<Vec<AllowanceRow>>) -> AuthorizeReply {
    // A caller who may not read balances sees these texts too, so they have no amounts.
    let explained = decision.denial.as_ref().map(|denial| match denial {
        Denial::Cap(cap, None) => ("cap", format!("the usage would exceed cap {cap}")),
        Denial::Cap(cap, Some(resets)) => {
            ("cap", format!("the usage would exceed cap {cap}, which starts again at {resets}"))
        }
        Denial::Feature(account) => {
            let feature = call.feature.as_deref().unwrap_or_default();
            ("feature", format!("no running plan or contract gives account '{account}' the feature '{feature}'"))
        }
        Denial::Unpriced(id) => ("unpriced", format!("the usage of event '{id}' has no price for this customer")),
        Denial::Dunning(level) => ("dunning", format!("the payer is at dunning level {level}")),
        Denial::Ended => ("ended", format!("customer '{}' has ended", call.customer)),
    });
    let mut reply = AuthorizeReply::default();
    (reply.reason, reply.detail) = explained.map(|(reason, detail)| (reason.to_owned(), detail)).unzip();
    if let Some(Denial::Cap(cap, resets)) = &decision.denial {
        (reply.cap, reply.resets_ns) = (Some(cap.to_string()), resets.map(|time| time.0));
    }
    (reply.allowed, reply.expires_ns) = (decision.denial.is_none(), decision.expires.map(|time| time.0));
    (reply.duplicate, reply.guaranteed, reply.left) =
        (decision.is_duplicate, decision.is_guaranteed, decision.balances);
    reply
}

/// Everything that is left for the account of a call.
pub fn left(rater: &Rater<'_>, standing: &CycleStanding, call: &AuthorizationCall) -> Vec<AllowanceRow> {
    let user = rater.user(&call.account);
    let wallets = rater.wallets_of([&standing.wallets; 2]);
    let funds = wallets.iter().map(|wallet| AllowanceRow { left_at_close: None, ..wallet_row(rater, wallet) });
    let allowances = rater.allowances(standing, user, None).map(|allowance| allowance_row(rater, allowance));
    funds.chain(allowances).chain(cap_rows(rater, standing, user)).collect()
}

/// A credit or a prepayment, with its balances now and at the close.
pub fn wallet_row(rater: &Rater<'_>, wallet: &WalletBalance<'_>) -> AllowanceRow {
    let currency = rater.input().catalogue.currency;
    let lots = wallet.lots.iter().filter(|lot| lot.left > Money::ZERO).map(|lot| {
        let mut row = Lot::default();
        (row.id, row.granted, row.left) = (lot.id.into(), lot.granted.digits(currency), lot.left.digits(currency));
        row.expires_on = lot.expires.map(|day| day.date().to_string());
        row
    });
    AllowanceRow {
        kind: if wallet.is_credit { "credit" } else { "prepayment" }.into(),
        id: wallet.id.into(),
        unit: currency.to_string(),
        granted: wallet.sum(|lot| lot.granted).digits(currency),
        left: Some(wallet.sum(|lot| lot.left).digits(currency)),
        left_at_close: Some(wallet.sum(|lot| lot.left_at_close).digits(currency)),
        subscription: String::new(),
        lots: lots.collect(),
    }
}

pub fn allowance_row(rater: &Rater<'_>, (allowance, sku): (Remainder<'_, Quantity>, SkuIndex)) -> AllowanceRow {
    row("allowance", &rater.input().catalogue.sku(sku).unit, allowance, |units| units.to_string())
}

pub fn cap_rows(rater: &Rater<'_>, standing: &CycleStanding, user: Option<User<'_>>) -> Vec<AllowanceRow> {
    let currency = rater.input().catalogue.currency;
    Vec::from_iter(rater.caps(standing, user).map(|(cap, is_unfunded)| {
        let kind = if is_unfunded { "unfunded_cap" } else { "spend_cap" };
        row(kind, currency.as_str(), cap, |amount| amount.digits(currency))
    }))
}

fn row<T>(kind: &str, unit: &str, remainder: Remainder<'_, T>, print: impl Fn(T) -> String) -> AllowanceRow {
    AllowanceRow {
        kind: kind.into(),
        id: remainder.id.into(),
        unit: unit.into(),
        granted: print(remainder.granted),
        left: Some(print(remainder.left)),
        subscription: remainder.subscription.into(),
        left_at_close: None,
        lots: Vec::new(),
    }
}
