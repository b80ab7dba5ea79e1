//! What a look plans, which steps it takes, and when it leaves a bill to a person.

use super::payment::NoticeKind::{Received, Refused};
use super::payment::PaymentState::{Dropped, Planned};
use super::payment::RefusalClass::{self, Hard};
use crate::action::PayerAction;
use crate::tests::test_payer::{TestPayer, card, day, debit, euro, money, paying};

#[test]
fn tries_without_an_end_become_work() {
    let mut own = paying(&card("tok"));
    (own.terms[0].steps, own.terms[0].retry) = (Vec::new(), Vec::new());
    for (next, is_work) in [("2026-01-21", false), ("2026-02-18", false), ("2026-02-19", true)] {
        own.tell(own.last(), Refused(RefusalClass::Limit), "0");
        own.go(next);
        own.send();
        assert_eq!(own.tasks().contains(&"uncollected"), is_work, "{next}");
    }
}

#[test]
fn no_step_comes_while_a_debit_waits_for_its_notice() {
    let mut own = TestPayer::on("2026-01-05");
    own.act(&debit()).unwrap();
    own.bill("80", "2026-01-06");
    own.go("2026-01-19");
    own.send();
    assert!(own.steps().is_empty());
    own.tell(0, Refused(Hard), "0");
    own.go("2026-01-19");
    assert_eq!(own.steps(), ["01-19 reminded"]);
}

#[test]
fn one_look_drops_a_payback_and_collects_what_its_money_leaves_open() {
    let mut own = TestPayer::on("2026-01-01");
    [card("tok"), debit()].iter().for_each(|instrument| own.act(instrument).unwrap());
    own.transfer("30", &[]);
    own.pay_back("back", None).unwrap();
    own.bill("80", "2026-01-20");
    own.act(&PayerAction::Pay { reference: "early".into(), items: Vec::new() }).unwrap();
    assert_eq!((own.payer.spare(euro()), own.payer.reserved(euro())), (money("0"), money("30")));

    own.now = day("2026-01-21").start();
    own.look();
    let payments: Vec<_> = own.payer.payments[1..].iter().map(|own| (own.amount, own.state)).collect();
    assert_eq!(payments, [(money("30"), Dropped), (money("80"), Dropped), (money("50"), Planned)]);
}

#[test]
fn a_bill_that_is_due_without_any_terms_is_work_if_a_card_could_pay_it() {
    let mut own = TestPayer::on("2026-01-01");
    own.terms.clear();
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-01-20");
    for (today, tasks) in [("2026-01-19", &[][..]), ("2026-01-20", &["terms"])] {
        own.go(today);
        assert_eq!(own.tasks(), tasks, "{today}");
    }
}

#[test]
fn a_card_gets_no_more_tries_at_once_than_it_may_refuse() {
    for (answer, rounds) in [(Received, [10, 10, 5]), (Refused(RefusalClass::Soft), [10, 0, 0])] {
        let mut own = TestPayer::on("2026-01-20");
        own.terms[0].bundle = false;
        (0..25).for_each(|_| own.bill("5", "2026-01-01"));
        own.act(&card("tok")).unwrap();
        for expected in rounds {
            let before = own.payer.payments.len();
            own.go("2026-01-20");
            assert_eq!(own.payer.payments.len() - before, expected, "{answer:?}");
            assert_eq!(own.steps().is_empty(), expected > 0, "a bill that waits for its turn raises no step");

            let on_request = PayerAction::Pay { reference: "now".into(), items: Vec::new() };
            assert!(own.act(&on_request).is_err());
            own.send();
            (before..before + expected).for_each(|at| own.tell(at, answer, "0"));
        }
    }
}
