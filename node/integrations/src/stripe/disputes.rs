//! Presents the disputes of one payment as entries of the transaction log.
//!
//! Stripe does not date a change of status, so the stages get the seconds after their dispute's creation. Each reading
//! gives a stage the same time, which keeps its fee from being booked twice. Each movement of funds moves the closing
//! stage further out, so that a late win comes after the loss.

use serde_json::Value;

use super::amounts::from_stripe;
use super::objects::{entry, fee_of, number, text};
use crate::provider::{Answer, BookEntry, Order, Outcome};

/// One second each for a balance transaction, and for a loss and a win after it.
const TRANSACTION_SECONDS: i64 = 3;

/// Disputes that were created closer together get this distance, so that their stages do not mix.
const DISPUTE_SECONDS: i64 = 30;

/// `disputes` and the entries are oldest first.
pub fn dispute_entries(disputes: &[Value], order: &Order) -> Vec<BookEntry> {
    let withheld: i64 = disputes.iter().map(withheld).sum();
    let stage = |outcome, dispute: &Value| {
        let units = if withheld > 0 { withheld } else { number(&dispute["amount"]) };
        Answer { amount: from_stripe(units, &order.currency), ..Answer::of(outcome) }
    };

    let (mut entries, mut start, mut movements) = (Vec::new(), i64::MIN, 0);
    for dispute in disputes {
        start = number(&dispute["created"]).max(start + DISPUTE_SECONDS);
        entries.push(entry(order, start, stage(Outcome::DisputeAsked, dispute)));
        let first = withdrawal(dispute);
        let mut all: Vec<&Value> = transactions(dispute).iter().collect();
        all.sort_by_key(|transaction| (Some(*transaction) != first, number(&transaction["created"])));
        for (position, transaction) in (0..).zip(all) {
            // A further or a returned fee needs a stage that moves no other money.
            let is_withdrawal = number(&transaction["amount"]) < 0;
            let outcome = if is_withdrawal { Outcome::DisputeTaken } else { Outcome::DisputeAsked };
            if is_withdrawal || number(&transaction["fee"]) != 0 {
                let fee = fee_of(transaction, first.unwrap_or(transaction), dispute);
                let at = start + TRANSACTION_SECONDS * position + 1;
                entries.push(entry(order, at, Answer { fee, ..stage(outcome, dispute) }));
            }
            movements += 1;
        }
    }

    let is_closed =
        |dispute: &Value| matches!(text(&dispute["status"]), "won" | "lost" | "warning_closed" | "prevented");
    if let Some(newest) = disputes.last().filter(|_| disputes.iter().all(is_closed)) {
        let end = start + TRANSACTION_SECONDS * (movements - 1).max(0);
        let (outcome, at) = match () {
            () if withheld > 0 => (Outcome::DisputeLost, end + 2),
            // A closed inquiry can still become a chargeback.
            () if movements == 0 && newest["status"] != "won" => (Outcome::DisputeWon, start),
            () => (Outcome::DisputeWon, end + 3),
        };
        entries.push(entry(order, at, stage(outcome, newest)));
    }
    entries
}

/// The part of a dispute's amount that Stripe keeps. The status does not tell, because a dispute that is won in part
/// counts as lost.
fn withheld(dispute: &Value) -> i64 {
    let (amount, status) = (number(&dispute["amount"]), text(&dispute["status"]));
    let moved = |transaction: &&Value| number(&transaction["amount"]);
    let created = |transaction: &&Value| number(&transaction["created"]);
    let Some(taken) = transactions(dispute).iter().filter(|transaction| moved(transaction) < 0).max_by_key(created)
    else {
        return if status == "lost" { amount } else { 0 };
    };
    let since = transactions(dispute).iter().filter(|transaction| created(transaction) >= created(&taken));
    let returned: i64 = since.map(|transaction| moved(&transaction).max(0)).sum();

    // The funds of a win can be listed later, or be converted at a new rate.
    if status == "won" && (returned == 0 || taken["currency"] != dispute["currency"]) {
        return 0;
    }
    let (taken, kept) = (i128::from(-moved(&taken)), i128::from((-moved(&taken) - returned).max(0)));
    ((i128::from(amount) * kept + taken / 2) / taken) as i64
}

fn transactions(dispute: &Value) -> &[Value] {
    dispute["balance_transactions"].as_array().map_or(&[], Vec::as_slice)
}

/// The first balance transaction that has taken the disputed funds.
fn withdrawal(dispute: &Value) -> Option<&Value> {
    let withdrawals = transactions(dispute).iter().filter(|transaction| number(&transaction["amount"]) < 0);
    withdrawals.min_by_key(|transaction| number(&transaction["created"]))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::objects::order_of;
    use super::*;

    /// The stages of a dispute of 120.00 EUR that was created at second 100, and is settled in dollars at 1.25.
    fn stages(status: &str, transactions: &[(i64, i64)]) -> String {
        let metadata = json!({"reckoner_payment": "p1", "reckoner_customer": "acme", "reckoner_payer": "acme"});
        let order = order_of(&json!({"amount": 12_000, "currency": "eur", "metadata": metadata})).unwrap();
        let transaction =
            |(created, (amount, fee))| json!({"created": created, "amount": amount, "fee": fee, "currency": "usd"});
        let newest_first = Vec::from_iter(transactions.iter().copied().enumerate().rev().map(transaction));
        let dispute = json!({"created": 100, "amount": 12_000, "currency": "eur", "status": status, "balance_transactions": newest_first});
        let describe = |BookEntry { at, answer, .. }| {
            format!("{at} {:?} {}", answer.outcome, answer.fee.unwrap_or_default()).trim().replace("Dispute", "")
        };
        dispute_entries(&[dispute], &order).into_iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn the_withheld_amount_follows_the_funds() {
        for (status, currency, amounts, expected) in [
            ("lost", "eur", &[-12_000, 3_000][..], 9_000),
            ("lost", "usd", &[-15_000, 3_750], 9_000),
            ("lost", "usd", &[-15_000, 15_000, -15_300], 12_000),
            ("lost", "eur", &[], 12_000),
            ("won", "eur", &[-12_000, 3_000], 9_000),
            ("won", "usd", &[-15_000, 14_900], 0),
            ("under_review", "eur", &[-12_000, 12_000], 0),
            ("warning_needs_response", "eur", &[], 0),
        ] {
            let transaction = |(created, amount)| json!({"created": created, "amount": amount, "currency": currency});
            let all = Vec::from_iter(amounts.iter().enumerate().map(transaction));
            let dispute = json!({"amount": 12_000, "currency": "eur", "status": status, "balance_transactions": all});
            assert_eq!(withheld(&dispute), expected, "{dispute}");
        }
    }

    #[test]
    fn a_later_state_has_a_later_time_and_each_fee_keeps_its_time() {
        // A fee of 15.00 USD is 15.00 / 1.25 = 12.00 EUR.
        let (taken, returned) = ((-15_000, 1_500), (15_000, -1_500));
        assert_eq!(stages("warning_closed", &[]), "100 Asked, 100 Won");
        assert_eq!(stages("lost", &[taken]), "100 Asked, 101 Taken 12.00, 102 Lost");
        assert_eq!(stages("won", &[taken]), "100 Asked, 101 Taken 12.00, 103 Won");
        assert_eq!(stages("won", &[taken, (15_000, 0)]), "100 Asked, 101 Taken 12.00, 106 Won");
        assert_eq!(stages("won", &[taken, returned]), "100 Asked, 101 Taken 12.00, 104 Asked -12.00, 106 Won");
        assert_eq!(
            stages("lost", &[taken, returned, taken]),
            "100 Asked, 101 Taken 12.00, 104 Asked -12.00, 107 Taken 12.00, 108 Lost"
        );
    }
}
