//! The payments of a voided bill move to the bill that replaces it.

use super::payment::PaymentState;
use crate::ledger::Reversal;
use crate::notify::event::EventKind;
use crate::session::{BookedBill, Session};
use crate::tests::test_payer::{TestPayer, debit, euro, money, paying};

/// Voids the latest bill, which has the amount `old`.
fn void(own: &mut TestPayer, old: &str, new: &str) {
    let (voided, cycle, day, currency) = (own.bills, own.now.cycle(), own.today(), euro());
    let bill = |number, payable, reverses| BookedBill { number, cycle, payable, currency, day, due: day, reverses };
    let [note, new] = [bill(voided + 1, -money(old), Some(Reversal::Bill(voided))), bill(voided + 2, money(new), None)];
    own.bills += 2;
    let book = |session: &mut Session<'_>| {
        for &BookedBill { number, payable, .. } in [&note, &new] {
            session.events.push(EventKind::BillIssued {
                number,
                cycle,
                kind: "".into(),
                payable,
                currency,
                due: Some(day),
            });
        }
        session.book_void(vec![note.clone()], Some(new.clone()));
        Ok(())
    };
    own.change(book).unwrap();
}

#[test]
fn a_payment_settles_the_new_bill_before_an_older_one() {
    for (paid, new, open) in [("100", "100", "0001 50"), ("40", "90", "0001 50, 0004 50"), ("100", "90", "0001 40")] {
        let mut own = TestPayer::on("2026-01-10");
        own.bill("50", "2026-01-01");
        own.bill("100", "2026-01-20");
        own.transfer(paid, &["acme-0002"]);
        void(&mut own, "100", new);
        assert_eq!(own.open(), open);
    }
}

#[test]
fn a_pending_debit_is_not_collected_twice() {
    let mut own = paying(&debit());
    void(&mut own, "80", "80");
    own.go("2026-02-20");
    assert_eq!(own.payer.payments.iter().map(|own| own.state).collect::<Vec<_>>(), [PaymentState::Pending]);
    own.show(0, "80", None);
    assert_eq!(own.open(), "");
}

#[test]
fn a_returned_debit_reopens_the_new_bill() {
    let mut own = paying(&debit());
    own.show(0, "80", None);
    void(&mut own, "80", "70");
    assert_eq!(own.open(), "free 10");
    own.show(0, "-80", Some("AM04"));
    assert_eq!(own.open(), "0003 70");
}
