//! Requests that come again after years, entries that were placed wrongly, and money that must not take a wrong way.

use super::action::PayerAction;
use super::journal::RECEIVABLE;
use super::payment::NoticeKind::{self, Received, Refused, Returned};
use super::payment::RefusalClass::{Objected, Soft};
use super::payment::{Dispute, Payment, PaymentState, Route};
use super::test_payer::{TestPayer, card, debit, euro, money};
use crate::base::payment_terms::FreeMoney;
use crate::base::refusal::{Reason, Refusal};

const CLEARING: &str = "Assets:Clearing:Bank";
const CHARGES: &str = "Expenses:PaymentCharges";

/// A payer whose payment of a bill of 80 has left, on 20 January.
fn paying(instrument: &PayerAction) -> TestPayer {
    let mut own = TestPayer::on("2026-01-01");
    own.act(instrument).unwrap();
    own.bill("80", "2026-01-20");
    own.go("2026-01-20");
    own.send();
    own
}

fn transfer(own: &mut TestPayer, entry: &str, amount: &str) {
    own.act(&PayerAction::Transfer { entry: entry.into(), amount: (money(amount), euro()), items: vec![] }).unwrap();
}

fn place(own: &mut TestPayer, entry: &str, amount: &str, at: usize) {
    let (id, entry, amount) = (own.payer.payments[at].id, entry.into(), (money(amount), euro()));
    own.act(&PayerAction::BankNotice { id, entry, amount, code: "".into(), fee: money("0") }).unwrap();
}

fn undo(own: &mut TestPayer, entry: &str) -> Result<(), Refusal> {
    own.act(&PayerAction::UndoEntry { entry: entry.into() })
}

#[test]
fn a_request_that_comes_again_after_years_books_nothing() {
    let opening =
        |name: &str, amount| PayerAction::Opening { name: name.into(), amount: (money(amount), None), due: None };
    let (amount, by_hand) = ((money("80"), None), Some(Route::Hand));
    let requests = [
        opening("old-1", "100"),
        opening("old-credit", "-30"),
        PayerAction::Receive { reference: "cheque".into(), route: Route::Hand, amount, items: vec![] },
        PayerAction::PayBack { reference: "rest".into(), amount: None, currency: None, by_hand },
    ];
    let mut own = TestPayer::on("2026-01-01");
    requests.iter().chain(&requests).for_each(|request| own.act(request).unwrap());
    own.go("2030-01-01");
    assert!(own.payer.payments.is_empty() && own.payer.ledger.items().is_empty());
    own.transfer("5", &[]);
    for request in &requests {
        assert_eq!(own.act(request).unwrap_err().reason, Reason::VersionConflict, "{request:?}");
    }
    assert_eq!(own.open(), "free 5");
}

#[test]
fn a_claim_of_the_thirteenth_month_and_a_long_dispute_find_their_payment() {
    let mut own = paying(&debit());
    own.tell(0, Received, "0");
    own.go("2027-03-30");
    own.tell(0, Returned(Objected), "0");
    assert_eq!(own.open(), "0001 80 contested");

    for first in [Dispute::Asked, Dispute::Taken] {
        let mut own = paying(&card("tok"));
        own.tell(0, NoticeKind::Dispute(first), "0");
        own.go("2029-01-01");
        own.look();
        assert_eq!(own.tasks(), ["dispute"]);
        (0..2).for_each(|_| own.tell(0, NoticeKind::Dispute(Dispute::Won), "0"));
        assert_eq!((own.open().as_str(), own.tasks().len()), ("", 0));
    }
}

#[test]
fn a_short_transfer_that_is_gone_leaves_the_whole_bill_open() {
    let mut own = TestPayer::on("2026-01-01");
    own.bill("80", "2026-01-20");
    transfer(&mut own, "a", "79.50");
    assert_eq!((own.open().as_str(), own.account(CHARGES).as_str()), ("", "0.5"));
    own.go("2026-06-01");
    own.tell(0, Returned(Soft), "0");
    assert_eq!((own.open().as_str(), own.account(CHARGES).as_str()), ("0001 80", "0"));

    // Either a statement shows the return, or the entry was not this payer's.
    assert_eq!(own.tasks(), ["unclear_payment"]);
    place(&mut own, "b", "-79.50", 0);
    assert_eq!((own.tasks().len(), undo(&mut own, "a").unwrap_err().reason), (0, Reason::InUse));
    undo(&mut own, "b").unwrap();
    assert_eq!(own.tasks(), ["unclear_payment"], "the person's word stands");
    (0..2).for_each(|_| undo(&mut own, "a").unwrap());
    assert_eq!([own.open(), own.account(CHARGES), own.account(CLEARING)], ["0001 80", "0", "0"]);
    assert!(own.tasks().is_empty());

    // It was this payer's after all, and the next return is a mistake.
    transfer(&mut own, "a", "79.50");
    place(&mut own, "b", "-79.50", 1);
    undo(&mut own, "b").unwrap();
    assert_eq!([own.open(), own.account(CHARGES)], ["", "0.5"]);
}

#[test]
fn a_payment_of_a_file_waits_again_when_its_entry_is_undone() {
    for (amount, charges) in [("80", "0"), ("-83", "3")] {
        let mut own = paying(&debit());
        place(&mut own, "wrong", amount, 0);
        assert_eq!(own.account(CHARGES), charges);
        undo(&mut own, "wrong").unwrap();
        assert_eq!([own.open(), own.account(CHARGES), own.account(CLEARING)], ["0001 80", "0", "0"]);
        assert_eq!(own.payer.under_way().len(), 1);
        place(&mut own, "right", "80", 0);
        assert_eq!([own.open(), own.account(CLEARING)], ["", "80"]);
    }
}

#[test]
fn a_payback_keeps_its_money_when_its_entry_is_undone() {
    for amount in ["-30", "30"] {
        for (end, open, balance) in
            [(Received, "", "0"), (Refused(Soft), "free 30", "-30"), (Returned(Soft), "free 30", "-30")]
        {
            let mut own = paying(&debit());
            own.tell(0, Received, "0");
            own.refund("30", 1);
            own.pay_back("r", None).unwrap();
            own.send();
            place(&mut own, "wrong", amount, 1);
            undo(&mut own, "wrong").unwrap();
            assert_eq!((own.payer.payments[1].state, own.payer.spare(euro())), (PaymentState::Pending, money("0")));
            own.tell(1, end, "0");
            assert_eq!([own.open(), own.account(RECEIVABLE)], [open, balance], "{amount} {end:?}");
        }
    }
}

#[test]
fn what_was_paid_too_much_goes_back_its_own_way() {
    let mut own = paying(&card("tok"));
    own.terms[0].credit = FreeMoney::PayBack;
    own.tell(0, Received, "0");
    own.transfer("50", &[]);
    own.look();
    assert!(own.pay_back("r", None).is_err() && own.last() == 1 && own.tasks() == ["payback"]);

    // A refund is of what the card has paid.
    own.refund("20", 1);
    own.look();
    own.act(&debit()).unwrap();
    own.look();
    let back: Vec<_> = own.payer.payments[2..].iter().map(|own| (own.route, own.amount)).collect();
    assert_eq!(back, [(Route::Provider, money("20")), (Route::Bank, money("50"))]);
}

#[test]
fn a_payback_whose_refund_a_restore_has_lost_is_not_collected() {
    let [mut old, mut restored] = [0, 1].map(|_| paying(&card("tok")));
    old.tell(0, Received, "0");
    old.refund("30", 1);
    old.pay_back("r", None).unwrap();

    restored.terms[0].credit = FreeMoney::PayBack;
    restored.tell(0, Received, "0");
    let payment = Box::new(Payment { is_taken_in: true, ..old.payer.payments[1].clone() });
    restored.act(&PayerAction::TakeIn { payment, covers: vec![] }).unwrap();
    restored.tell(1, Received, "0");
    restored.go("2026-03-01");
    assert_eq!((restored.last(), restored.tasks(), restored.payer.step()), (1, vec!["reconcile"], "clear"));
    restored.refund("30", 1);
    restored.go("2026-04-01");
    assert_eq!((restored.last(), restored.tasks().len(), restored.open().as_str()), (1, 0, ""));
}
