//! Requests that come again after years, entries that were placed wrongly, and money that must not take a wrong way.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::payment_terms::FreeMoney;

use super::test_payer::{TestPayer, card, debit, euro, money, names, paying};
use crate::action::PayerAction;
use crate::cash::instrument::{InstrumentState, Means};
use crate::cash::payment::NoticeKind::{self, Received, Refused, Returned};
use crate::cash::payment::RefusalClass::{Hard, Lost, Objected, Soft};
use crate::cash::payment::{Dispute, Notice, Payment, PaymentState, Route};
use crate::cash::reference::Reference;
use crate::journal::RECEIVABLE;
use crate::ledger::Reversal;
use crate::session::BookedBill;

const CLEARING: &str = "Assets:Clearing:Bank";
const CHARGES: &str = "Expenses:PaymentCharges";

fn transfer(own: &mut TestPayer, entry: &str, amount: &str) {
    own.act(&PayerAction::Transfer { entry: entry.into(), amount: (money(amount), euro()), items: vec![] }).unwrap();
}

fn place(own: &mut TestPayer, entry: &str, amount: &str, at: usize) {
    own.act(&entry_of(&own.payer.payments[at], entry, amount, Some(""))).unwrap();
}

fn entry_of(payment: &Payment, entry: &str, amount: &str, return_code: Option<&str>) -> PayerAction {
    let (id, entry, amount) = (payment.id, entry.into(), (money(amount), euro()));
    PayerAction::BankNotice { id, entry, amount, return_code: return_code.map(Into::into), fee: money("0") }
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

#[test]
fn a_payback_that_a_restore_has_taken_in_from_a_file_keeps_its_reference() {
    let [mut old, mut restored] = [0, 1].map(|_| paying(&debit()));
    for own in [&mut old, &mut restored] {
        own.tell(0, Received, "0");
        own.refund("50", 1);
    }
    old.pay_back("ticket", Some("20")).unwrap();
    let reference = Some(Reference::Hashed(Reference::from("ticket").hash()));
    let payment = Box::new(Payment { is_taken_in: true, reference, ..old.payer.payments[1].clone() });
    restored.act(&PayerAction::TakeIn { payment, covers: vec![] }).unwrap();
    restored.pay_back("ticket", Some("20")).unwrap();
    assert_eq!((restored.last(), restored.payer.spare(euro())), (1, money("30")));
}

#[test]
fn an_objection_outlasts_money_that_comes_and_goes() {
    for amount in ["80", "79.50", "40", "100"] {
        let mut own = paying(&card("tok"));
        own.tell(0, NoticeKind::Dispute(Dispute::Lost), "0");
        let items = vec!["acme-0001".to_owned()];
        own.act(&PayerAction::Transfer { entry: "a".into(), amount: (money(amount), euro()), items }).unwrap();
        undo(&mut own, "a").unwrap();
        own.go("2026-03-01");
        assert_eq!((own.open().as_str(), own.last(), own.tasks()), ("0001 80 contested", 1, vec!["contested"]));
    }
}

#[test]
fn a_return_that_was_reported_by_mistake_is_taken_back_with_all_that_followed() {
    for class in [Soft, Hard, Objected] {
        let mut own = paying(&debit());
        place(&mut own, "a", "80", 0);
        own.report(0, Returned(class), None);
        own.go("2026-01-24");
        let not_returned = PayerAction::UndoReturn { id: own.payer.payments[0].id };
        (0..2).for_each(|_| own.act(&not_returned).unwrap());
        assert_eq!([own.open(), own.account(CHARGES), own.account(CLEARING)], ["", "0", "80"]);
        assert!(own.tasks().is_empty() && own.payer.under_way().is_empty());
        assert_eq!(own.payer.instruments[0].state, InstrumentState::Good);

        // A statement's return and its charge go with their entry alone.
        place(&mut own, "b", "-83", 0);
        assert!(own.act(&not_returned).is_err());
        let notice = Notice { fee: Some(money("0")), ..Notice::of(Returned(Soft)) };
        assert!(own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: true }).is_err());
        undo(&mut own, "b").unwrap();
        assert_eq!([own.open(), own.account(CHARGES)], ["", "0"]);
    }
}

#[test]
fn a_dispute_that_was_won_may_begin_again_in_whatever_order_that_is_told() {
    use Dispute::{Lost, Taken, Won};
    for (end, open) in [(Lost, "0001 80 contested"), (Won, "")] {
        for order in 0..4_usize.pow(4) {
            let mut own = paying(&card("tok"));
            for at in (0..4).map(|digit| (order >> (2 * digit)) & 3).chain(0..4) {
                let outcome = NoticeKind::Dispute([Taken, Won, Taken, end][at]);
                let notice = Notice { at: Timestamp(1 + at as i64), ..Notice::of(outcome) };
                own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: false }).unwrap();
            }
            assert_eq!(own.open(), open, "{order}");
        }
    }
}

#[test]
fn a_credit_closes_the_bill_that_it_is_about() {
    let mut own = paying(&card("tok"));
    own.terms[0].credit = FreeMoney::PayBack;
    own.tell(0, NoticeKind::Dispute(Dispute::Lost), "0");
    let january = own.now.cycle();
    own.go("2026-02-01");
    own.bill("60", "2026-03-01");
    let (day, payable) = (own.today(), money("-30"));
    let correction = BookedBill { number: 9, cycle: january, payable, currency: euro(), day, due: day, reverses: None };
    own.issue(correction.clone());
    assert_eq!(own.open(), "0001 50 contested, 0002 60");

    let (cycle, reverses) = (own.now.cycle(), Some(Reversal::Cycles([january].into())));
    own.issue(BookedBill { number: 10, cycle, payable: money("-5"), reverses, ..correction });
    assert_eq!(own.open(), "0001 45 contested, 0002 60");

    own.act(&PayerAction::WriteOff { items: vec!["acme-0001".into()] }).unwrap();
    own.refund("20", 1);
    assert_eq!([own.open(), own.account("Expenses:BadDebt")], ["0002 60", "25"]);
}

#[test]
fn what_a_person_books_for_the_bank_is_work_until_a_statement_shows_it() {
    let mut own = TestPayer::on("2026-01-01");
    own.bill("80", "2026-01-20");
    own.transfer("80", &[]);
    for (today, count) in [("2026-01-10", 0), ("2026-01-11", 1), ("2029-01-01", 1)] {
        own.go(today);
        own.look();
        assert_eq!(own.tasks().len(), count);
    }
    place(&mut own, "a", "80", 0);
    assert!(own.tasks().is_empty());
}

#[test]
fn nothing_revives_a_transfer_that_was_undone() {
    for was_reported in [false, true] {
        let mut own = TestPayer::on("2026-01-01");
        own.bill("80", "2026-01-20");
        transfer(&mut own, "a", "80");
        if was_reported {
            own.report(0, Returned(Soft), None);
        }
        undo(&mut own, "a").unwrap();
        let payment = own.payer.payments[0].clone();
        let (id, notice) = (payment.id, Notice::of(Received));
        for action in [
            PayerAction::UndoReturn { id },
            PayerAction::Report { id, notice, by_hand: true },
            entry_of(&payment, "a", "80", Some("")),
            entry_of(&payment, "b", "-80", Some("")),
        ] {
            assert_eq!(own.act(&action).unwrap_err().reason, Reason::VersionConflict, "{action:?}");
        }
        assert_eq!([own.open(), own.account(CLEARING)], ["0001 80", "0"]);
    }
}

#[test]
fn no_person_takes_back_a_return_that_the_provider_has_told() {
    for was_reported in [false, true] {
        let mut own = paying(&card("tok"));
        own.tell(0, Received, "0");
        if was_reported {
            own.report(0, Returned(Soft), None);
        }
        own.tell(0, Returned(Soft), "0");
        assert!(own.act(&PayerAction::UndoReturn { id: own.payer.payments[0].id }).is_err());
        assert_eq!(own.open(), "0001 80");
    }
}

#[test]
fn an_objection_outlasts_the_mistaken_one_of_another_payment() {
    let mut own = paying(&card("tok"));
    own.tell(0, NoticeKind::Dispute(Dispute::Lost), "0");
    own.transfer("30", &["acme-0001"]);
    own.report(1, Returned(Objected), None);
    own.act(&PayerAction::UndoReturn { id: own.payer.payments[1].id }).unwrap();
    assert_eq!(own.open(), "0001 50 contested");
}

#[test]
fn a_cent_that_cites_a_payback_is_not_its_return() {
    let mut own = paying(&debit());
    own.tell(0, Received, "0");
    own.refund("80", 1);
    own.pay_back("r", None).unwrap();
    own.send();
    place(&mut own, "a", "-80", 1);
    assert!(own.act(&entry_of(&own.payer.payments[1], "b", "0.01", None)).is_err());
    own.act(&entry_of(&own.payer.payments[1], "c", "77", Some("AC04"))).unwrap();
    assert_eq!([own.open(), own.account(CHARGES)], ["free 80", "3"]);
}

#[test]
fn a_refund_goes_back_the_way_that_its_bill_was_paid() {
    let mut own = TestPayer::on("2026-01-01");
    own.bill("120", "2026-01-20");
    transfer(&mut own, "a", "120");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-01-20");
    own.go("2026-01-20");
    own.send();
    own.tell(1, Received, "0");
    own.go("2026-06-01");
    own.refund("50", 1);
    assert!(own.pay_back("r", None).is_err(), "the payer's account is not known");
    own.act(&debit()).unwrap();
    own.pay_back("r", None).unwrap();
    let Payment { route, amount, of, .. } = own.payer.payments[2];
    assert_eq!((route, amount, of), (Route::Bank, money("50"), Some(own.payer.payments[0].id)));
}

#[test]
fn money_that_follows_a_short_transfer_undoes_its_charge() {
    for (later, open, charges) in [("0.40", "", "0.6"), ("1", "", "0"), ("5", "free 4", "0")] {
        let mut own = TestPayer::on("2026-01-01");
        own.bill("120", "2026-01-20");
        transfer(&mut own, "a", "119");
        transfer(&mut own, "b", later);
        assert_eq!([own.open(), own.account(CHARGES)], [open, charges]);
        undo(&mut own, "a").unwrap();
        undo(&mut own, "b").unwrap();
        assert_eq!([own.open(), own.account(CHARGES)], ["0001 120", "0"]);
    }

    let mut own = TestPayer::on("2026-01-01");
    own.bill("120", "2026-01-20");
    transfer(&mut own, "a", "119");
    own.refund("120", 1);
    assert_eq!([own.open(), own.account(CHARGES)], ["free 119", "0"]);
}

#[test]
fn a_transfer_that_may_be_booked_twice_is_work_at_once_and_does_not_go_back() {
    let mut own = TestPayer::on("2026-01-01");
    own.terms[0].credit = FreeMoney::PayBack;
    own.act(&debit()).unwrap();
    own.bill("80", "2026-02-20");
    own.transfer("80", &[]);
    transfer(&mut own, "a", "80");
    own.go("2026-01-03");
    assert_eq!((own.last(), own.tasks()), (1, vec!["unclear_payment"]));
    undo(&mut own, "a").unwrap();
    place(&mut own, "a", "80", 0);
    assert_eq!((own.open().as_str(), own.tasks().len()), ("", 0));
}

#[test]
fn a_charge_goes_with_any_part_of_the_money_that_nearly_paid_its_bill() {
    for (entry, open) in [("a", "0001 51"), ("b", "0001 50")] {
        let mut own = TestPayer::on("2026-01-01");
        own.bill("100", "2026-01-20");
        transfer(&mut own, "a", "50");
        transfer(&mut own, "b", "49");
        own.go("2026-06-01");
        undo(&mut own, entry).unwrap();
        assert_eq!([own.open(), own.account(CHARGES)], [open, "0"]);
    }
}

#[test]
fn no_payback_is_asked_for_while_a_bill_is_contested() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-01-01");
    own.look();
    own.send();
    own.tell(0, Received, "0");
    own.refund("30", 1);
    own.pay_back("r", None).unwrap();
    own.send();
    own.tell(1, Returned(Hard), "0");
    assert_eq!(own.tasks(), ["payback"]);

    own.tell(0, Returned(Objected), "0");
    assert_eq!(own.tasks(), ["contested"]);
    own.act(&PayerAction::Uphold { items: vec!["acme-0001".to_owned()] }).unwrap();
    assert_eq!(own.open(), "0001 50");
}

#[test]
fn an_early_payment_on_request_is_followed_at_once_until_no_card_is_left() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&card("one")).unwrap();
    own.act(&card("two")).unwrap();
    own.bill("80", "2026-01-31");
    own.act(&PayerAction::Pay { reference: "now".into(), items: Vec::new() }).unwrap();
    for (at, (class, name)) in [(Lost, "one"), (Hard, "one"), (Hard, "two")].into_iter().enumerate() {
        own.go("2026-01-01");
        own.send();
        assert_eq!(own.payer.payments[at].instrument.as_ref().map(|(name, _)| &**name), Some(name));
        own.tell(at, Refused(class), "0");
    }

    // The request has ended, so a later card waits for the due day.
    own.act(&card("three")).unwrap();
    own.go("2026-01-30");
    assert_eq!(own.last(), 2);
    own.go("2026-01-31");
    assert_eq!(own.last(), 3);
}

#[test]
fn a_transfer_may_cite_the_credit_that_it_takes_off_and_a_receipt_keeps_its_items() {
    let mut own = TestPayer::on("2026-01-01");
    own.bill("80", "2026-01-10");
    own.bill("100", "2026-01-20");
    own.refund("20", 2);
    let items = names(&["acme-0002", "acme-0003"]);
    own.act(&PayerAction::Transfer { entry: "a".into(), amount: (money("80"), euro()), items }).unwrap();
    assert_eq!(own.open(), "0001 80");

    let mut receive = |item| {
        let (reference, amount) = ("cash".into(), (money("10"), None));
        own.act(&PayerAction::Receive { reference, route: Route::Bank, amount, items: names(&[item]) }).is_ok()
    };
    assert_eq!(["acme-0001", "acme-0001", "acme-0002"].map(&mut receive), [true, true, false]);
}

#[test]
fn a_payment_and_its_paybacks_are_forgotten_together() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&debit()).unwrap();
    own.bill("80", "2026-01-20");
    transfer(&mut own, "a", "80");
    own.refund("80", 1);
    own.pay_back("first", Some("30")).unwrap();
    own.send();
    own.tell(1, Received, "0");

    // Nobody makes the bank file of the second payback for two years.
    own.pay_back("second", None).unwrap();
    own.go("2028-01-01");
    own.bill("1", "2028-03-01");
    own.look();
    let states: Vec<PaymentState> = own.payer.payments.iter().map(|own| own.state).collect();
    assert_eq!(states, [PaymentState::Received, PaymentState::Received, PaymentState::Planned]);

    transfer(&mut own, "b", "1");
    own.send();
    own.tell(2, Received, "0");
    own.go("2030-01-01");
    assert_eq!((own.open(), own.payer.payments.len()), (String::new(), 0));
}

#[test]
fn a_dead_card_is_dead_under_every_name() {
    let named =
        |name: &str| PayerAction::PutInstrument { name: name.into(), means: Means::Card { token: "one".into() } };
    let mut own = paying(&named("first"));
    own.act(&named("second")).unwrap();
    own.tell(0, Refused(Hard), "0");
    own.go("2026-02-20");
    assert_eq!(own.last(), 0);
    assert_eq!(own.act(&named("third")).unwrap_err().reason, Reason::InUse);

    // The provider may have given the token a new card.
    for name in ["first", "second"] {
        own.act(&PayerAction::RemoveInstrument { name: name.into() }).unwrap();
    }
    own.act(&named("third")).unwrap();
    own.go("2026-02-20");
    assert_eq!(own.last(), 1);
}

#[test]
fn a_second_payback_is_dropped_when_the_first_has_arrived_after_all() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&debit()).unwrap();
    transfer(&mut own, "a", "80");
    own.pay_back("first", None).unwrap();
    own.send();
    own.tell(1, Refused(Soft), "0");
    own.pay_back("second", None).unwrap();

    // Other money is free by now, so only what went back of the first transfer speaks against the second payback.
    transfer(&mut own, "b", "100");
    own.tell(1, Received, "0");
    assert_eq!(own.payer.payments[2].state, PaymentState::Dropped);
    assert_eq!(own.payer.spare(euro()), money("100"));
}
