//! The preview of a subscription change agrees with the bills that follow it.

use reckoner_core::base::money::Money;
use serde_json::{Value, json};

use crate::documents::{dollars, vat};
use crate::stories::{ALL, check, subscriber};

#[test]
fn a_preview_counts_a_credit_note_that_follows_its_fee() {
    // From 1 February, `large` costs 668 and `year` gives back 334.
    let mut acme = subscriber("year", &[]);
    acme.credit(1, "50", None);
    acme.close();
    let quote = acme.quote("main", json!({ "plan": "large" })).unwrap();
    check([quote.due, quote.estimates[0], quote.estimates[1]], ["334", "0", "334"]);
}

#[test]
fn a_preview_after_a_credit_note_is_what_is_billed() {
    let changes = [json!({ "plan": "large" }), json!({ "plan": "pro" }), json!({ "seats": "3" }), Value::Null];
    let pairs = changes.iter().flat_map(|first| [(first, json!({ "plan": "odd" })), (first, Value::Null)]);
    for (first, second) in pairs {
        for clauses in [vec![], vec![vat("19")], vec![vat("19"), dollars()]] {
            for (note, is_next_cycle) in [("50", false), ("50", true), ("360", false), (ALL, false), (ALL, true)] {
                let mut acme = subscriber("year", &clauses);
                acme.credit(1, note, None);
                is_next_cycle.then(|| acme.close());
                let mut estimate = None;
                for (day, change) in [(4, first), (20, &second)] {
                    let Some(quote) = acme.on(day).quote("main", change.clone()) else { continue };
                    let (before, [old, new]) = (acme.total(), quote.estimates);
                    acme.subscribe("main", change.clone());
                    assert_eq!([quote.due, Money(new.0 - old.0)], [Money(acme.total().0 - before.0); 2], "{change}");
                    estimate = Some(new);
                }
                let cycle = acme.cycle();
                acme.close();
                let bills = acme.documents.iter().filter(|body| body.cycle == cycle && body.refund.is_none());
                assert_eq!(estimate, Some(Money(bills.map(|bill| bill.payable.0).sum())));
            }
        }
    }
}
