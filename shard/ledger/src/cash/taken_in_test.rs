//! After a restore, payments are taken in before or after people enter again what was lost.

use super::instrument::InstrumentState;
use super::payment::NoticeKind::{self, Dispute, Received, Refused, Returned};
use super::payment::RefusalClass::{Hard, Objected, Soft};
use super::payment::{self, Payment};
use crate::action::PayerAction;
use crate::bank::sepa::{TEXT_MAX, transliterate};
use crate::tests::test_payer::{TestPayer, card, day, debit, money, names, paying};

/// Books that have bill 1 of 80, and lose a card, an item of 500, and the payment of some items with its notices.
fn restored(covers: &[&str], amount: &str, notices: &[NoticeKind], is_taken_in_first: bool) -> TestPayer {
    let lost = paying(&card("tok")).payer.payments.remove(0);
    let payment = Box::new(Payment { is_taken_in: true, amount: money(amount), ..lost });
    let mut own = TestPayer::on("2026-01-20");
    (own.payer.payment_count, own.in_memory.payment_count) = (7, 7);
    own.bill("80", "2026-03-01");

    for takes_in in [is_taken_in_first, !is_taken_in_first] {
        if takes_in {
            own.act(&PayerAction::TakeIn { payment: payment.clone(), covers: names(covers) }).unwrap();
            notices.iter().for_each(|notice| own.tell(0, *notice, "0"));
        } else {
            let due = Some(day("2026-01-20"));
            own.act(&PayerAction::Opening { name: "old".into(), amount: (money("500"), None), due }).unwrap();
            own.act(&card("tok")).unwrap();
        }
    }
    own
}

#[test]
fn the_books_end_the_same_whatever_is_entered_first() {
    use InstrumentState::Dead;
    let (taken, won) = (Dispute(payment::Dispute::Taken), Dispute(payment::Dispute::Won));
    let rows: [(&[&str], _, &[NoticeKind], _); 7] = [
        (&["old"], "500", &[Received], "0001 80"),
        (&["old"], "500", &[Received, taken], "old 500 contested, 0001 80"),
        (&["old"], "500", &[Received, taken, won], "0001 80"),
        (&["old"], "500", &[Received, Returned(Soft)], "old 500, 0001 80"),
        (&["old"], "500", &[Refused(Hard)], "old 500, 0001 80"),
        (&["old", "acme-0001"], "580", &[Received], ""),
        (&["old", "acme-0001"], "580", &[Received, Returned(Objected)], "old 500 contested, 0001 80 contested"),
    ];
    for ((covers, amount, notices, open), is_first) in rows.into_iter().flat_map(|row| [(row, false), (row, true)]) {
        let own = restored(covers, amount, notices, is_first);
        assert_eq!((&*own.open(), own.payer.advances.len()), (open, 0), "{notices:?} {is_first}");
        assert_eq!(own.payer.instruments[0].state == Dead, notices == [Refused(Hard)], "{notices:?} {is_first}");
    }
}

#[test]
fn money_waits_two_weeks_for_an_item_that_nobody_enters_again() {
    let mut own = restored(&["other"], "30", &[Received], true);
    own.act(&PayerAction::RemoveInstrument { name: "tok".into() }).unwrap();
    own.go("2026-02-02");
    assert_eq!((&*own.open(), own.tasks()), ("old 500, 0001 80, free 30", vec!["reconcile"]));
    own.go("2026-02-03");
    assert_eq!(own.open(), "old 470, 0001 80");
}

#[test]
fn what_is_booked_again_has_its_old_id_in_any_order() {
    let ids = |references: [&str; 2]| {
        let mut own = TestPayer::on("2026-01-20");
        for reference in references {
            let (reference, amount) = (reference.into(), (money("1"), None));
            own.act(&PayerAction::Receive { reference, route: payment::Route::Hand, amount, items: vec![] }).unwrap();
        }
        [0, 1].map(|at| own.payer.payments[at].id)
    };
    let ([a, b], again) = (ids(["a", "b"]), ids(["b", "a"]));
    assert!(a != b && again == [b, a]);
}

#[test]
fn no_debit_is_made_again_whatever_its_items_are_called() {
    let long = "ü".repeat(64);
    let old = ["RE 17", "RE_17", "RE-17", "acme-eu/0001", "株式", &long, "old-invoice-0001", "old-invoice-0002"];
    for (name, is_taken_in_first) in ["acme_eu", "Acme Corp", "株式", &long].into_iter().zip([true, false].repeat(2))
    {
        let start = || {
            let mut own = TestPayer::on("2026-01-05");
            own.name = name.parse().unwrap();
            own.act(&debit()).unwrap();
            own
        };
        let enter = |own: &mut TestPayer| {
            (0..12).for_each(|_| own.bill("10", "2026-01-06"));
            for name in old {
                own.act(&PayerAction::Opening { name: name.into(), amount: (money("7"), None), due: None }).unwrap();
            }
        };
        let (mut lost, mut own) = (start(), start());
        enter(&mut lost);
        lost.go("2026-01-19");

        // The file has nothing but the texts.
        (own.payer.payment_count, own.in_memory.payment_count) = (99, 99);
        (!is_taken_in_first).then(|| enter(&mut own));
        for payment in &lost.payer.payments {
            let text = payment.covers.iter().map(|key| key.citation(&lost.name)).collect::<Vec<_>>().join(" ");
            assert!(text.len() <= TEXT_MAX && transliterate(&text) == text, "{text}");
            let payment = Box::new(Payment { is_taken_in: true, covers: Vec::new(), ..payment.clone() });
            own.act(&PayerAction::TakeIn { payment, covers: text.split(' ').map(str::to_owned).collect() }).unwrap();
        }
        is_taken_in_first.then(|| enter(&mut own));
        own.go("2026-01-22");
        let covers = |own: &TestPayer| own.payer.payments.iter().map(|own| own.covers.clone()).collect::<Vec<_>>();
        assert_eq!((covers(&own), covers(&own).concat().len()), (covers(&lost), 20), "{name}");
    }
}

#[test]
fn a_payback_that_is_asked_for_again_plans_the_part_that_had_not_left() {
    let start = || {
        let mut own = paying(&card("tok"));
        own.tell(0, Received, "0");
        own.act(&debit()).unwrap();
        own.transfer("50", &[]);
        own.refund("80", 1);
        own
    };
    for amount in [None, Some("130")] {
        let (mut lost, mut own) = (start(), start());
        lost.pay_back("back", amount).unwrap();
        let to_card = lost.payer.payments.iter().rfind(|own| own.amount == money("80")).unwrap();
        let payment = Box::new(Payment { is_taken_in: true, ..to_card.clone() });
        (own.payer.payment_count, own.in_memory.payment_count) = (9, 9);
        own.act(&PayerAction::TakeIn { payment, covers: Vec::new() }).unwrap();

        assert!(own.pay_back("back", Some("131")).is_err());
        (0..2).for_each(|_| own.pay_back("back", amount).unwrap());
        let back: Vec<_> = own.payer.payments[2..].iter().map(|own| own.amount).collect();
        assert_eq!(back, [money("80"), money("50")], "{amount:?}");
    }
}

#[test]
fn a_refund_that_is_entered_again_settles_its_payback_before_any_bill() {
    let start = || {
        let mut own = paying(&card("tok"));
        own.tell(0, Received, "0");
        own
    };
    let mut lost = start();
    lost.refund("50", 1);
    lost.pay_back("back", None).unwrap();
    let payment = Box::new(Payment { is_taken_in: true, ..lost.payer.payments[1].clone() });

    let rows = [
        (Received, "0002 30"),
        (Returned(Soft), "0001 80, 0002 30"),
        (Returned(Objected), "0001 80 contested, 0002 30"),
    ];
    for (notice, open) in rows {
        let mut own = start();
        own.act(&PayerAction::TakeIn { payment: payment.clone(), covers: Vec::new() }).unwrap();
        own.tell(1, Received, "0");
        own.tell(0, notice, "0");
        own.bill("30", "2026-01-20");
        own.refund("50", 1);
        assert_eq!(own.open(), open);
        assert!(!own.tasks().contains(&"reconcile"));
    }
}
