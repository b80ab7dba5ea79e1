//! After a restore, payments are taken in before or after people enter again what was lost.

use super::action::PayerAction;
use super::instrument::InstrumentState;
use super::payment::NoticeKind::{self, Dispute, Received, Refused, Returned};
use super::payment::RefusalClass::{Hard, Objected, Soft};
use super::payment::{self, Payment};
use super::test_payer::{TestPayer, card, day, money, names, paying};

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
