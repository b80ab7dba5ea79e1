//! People, providers and banks tell different things of one payment, in any order; and money keeps to its purpose.

use super::action::PayerAction;
use super::instrument::{BankAccount, InstrumentState, Means};
use super::payer::{Hold, Purchase};
use super::payment::Dispute::{Asked, Taken, Won};
use super::payment::NoticeKind::{self, Dispute, Received, Refused, Returned};
use super::payment::RefusalClass::{self, Hard, Soft};
use super::payment::{Notice, Payment, PaymentState};
use super::session::BookedBill;
use super::test_payer::{TestPayer, card, day, debit, euro, money, names, paying};
use crate::base::calendar::Calendar;
use crate::base::money::Money;
use crate::base::payment_terms::FreeMoney;
use crate::base::refusal::{Reason, Refusal};
use crate::base::time::Timestamp;

const CHARGES: &str = "Expenses:PaymentCharges";
const OTHER_IBAN: &str = "FR1420041010050500013M02606";

fn account(name: &str, iban: &str) -> PayerAction {
    let account = BankAccount { iban: iban.into(), holder: "Acme".into(), mandate: None };
    PayerAction::PutInstrument { name: name.into(), means: Means::Account(Box::new(account)) }
}

fn show(own: &mut TestPayer, at: usize, amount: &str, code: Option<&str>) {
    let (id, entry, amount) = (own.payer.payments[at].id, format!("e{at}{amount}").into(), (money(amount), euro()));
    let return_code = code.map(Into::into);
    own.act(&PayerAction::BankNotice { id, entry, amount, return_code, fee: Money::ZERO }).unwrap();
}

fn report_return(own: &mut TestPayer, code: &str) -> Result<(), Refusal> {
    let notice = Notice { code: code.into(), ..Notice::of(Returned(RefusalClass::of_bank_code(code))) };
    own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: true })
}

fn last_iban(own: &TestPayer) -> &str {
    match &own.payer.payments[own.last()].instrument {
        Some((_, Means::Account(account))) => &account.iban,
        other => panic!("it goes by {other:?}"),
    }
}

#[test]
fn notices_come_to_the_same_books_in_every_order() {
    let returned = [(Received, "1"), (Returned(Soft), "3")];
    let disputed = [(Received, "1"), (Dispute(Asked), "2"), (Dispute(Taken), "15"), (Dispute(Won), "0")];
    let disputed_twice = [(Dispute(Taken), "15"), (Dispute(Won), "0"), (Dispute(Taken), "20"), (Dispute(Won), "0")];
    let stories: [(&[(NoticeKind, &str)], _); 3] =
        [(&returned, ("0001 80", "4")), (&disputed, ("", "18")), (&disputed_twice, ("", "35"))];
    for (story, (open, fees)) in stories {
        let count = story.len();
        let orders =
            (0..count.pow(count as u32)).map(|all| (0..count).map(move |at| all / count.pow(at as u32) % count));
        for order in orders.filter(|order| (0..count).all(|at| order.clone().any(|own| own == at))) {
            let mut own = paying(&card("tok"));
            for at in order.clone().chain(order.clone()) {
                let (outcome, fee) = story[at];
                let notice = Notice { fee: Some(money(fee)), at: Timestamp(1 + at as i64), ..Notice::of(outcome) };
                own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: false }).unwrap();
            }
            assert_eq!((&*own.open(), &*own.account(CHARGES)), (open, fees), "{:?}", order.collect::<Vec<_>>());
        }
    }
}

#[test]
fn the_provider_states_a_fee_once_and_a_person_has_the_last_word_on_it() {
    let mut own = paying(&card("tok"));
    let notice = Notice::of(Received);
    own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: false }).unwrap();
    own.tell(0, Received, "2");
    own.report(0, Returned(Soft), Some("9"));
    own.tell(0, Returned(Soft), "3");
    assert_eq!(own.account(CHARGES), "5");

    own.report(0, Returned(Soft), Some("4"));
    own.tell(0, Returned(Soft), "3");
    assert_eq!(own.account(CHARGES), "6");
}

#[test]
fn the_providers_refusal_overrules_a_person_and_not_its_own_receipt() {
    let mut own = paying(&card("tok"));
    own.tell(0, NoticeKind::Accepted, "0");
    own.report(0, Received, Some("2"));
    own.tell(0, Refused(Hard), "0");
    assert_eq!((&*own.open(), own.payer.payments[0].state), ("0001 80", PaymentState::Refused));
    assert_eq!([own.account(CHARGES), own.account("Assets:Clearing:Provider")], ["0", "0"]);
    assert_eq!(own.payer.instruments[0].state, InstrumentState::Dead);

    let mut own = paying(&card("tok"));
    own.tell(0, Received, "0");
    own.tell(0, Refused(Hard), "0");
    assert_eq!(own.open(), "");
}

#[test]
fn the_reason_of_a_statement_or_the_provider_takes_the_place_of_a_persons() {
    use InstrumentState::{Dead, Weak};
    for (reported, shown, open, state) in [
        ("", "MD06", "0001 80 contested", Weak),
        ("AM04", "AC04", "0001 80", Dead),
        ("MD06", "AM04", "0001 80", Weak),
        ("AC04", "AM04", "0001 80", Weak),
        ("AC04", "", "0001 80", Dead),
    ] {
        let mut own = paying(&debit());
        show(&mut own, 0, "80", None);
        report_return(&mut own, reported).unwrap();
        show(&mut own, 0, "-80", Some(shown));
        assert_eq!((&*own.open(), own.payer.instruments[0].state), (open, state), "{reported} {shown}");
    }

    // A person corrects a person, and not the provider.
    let mut own = paying(&card("tok"));
    own.tell(0, Received, "0");
    for (code, open) in [("MD06", "0001 80 contested"), ("AM04", "0001 80")] {
        report_return(&mut own, code).unwrap();
        assert_eq!(own.open(), open);
    }
    own.tell(0, Dispute(Taken), "0");
    assert_eq!(report_return(&mut own, "AM04").unwrap_err().reason, Reason::VersionConflict);
    own.go("2026-03-01");
    assert_eq!((&*own.open(), own.last()), ("0001 80 contested", 0));
}

#[test]
fn a_payback_that_has_not_left_ends_with_its_account_or_by_a_hold_and_is_not_forgotten() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&debit()).unwrap();
    own.transfer("500", &[]);
    own.pay_back("first", None).unwrap();
    own.act(&PayerAction::RemoveInstrument { name: "giro".into() }).unwrap();
    assert_eq!(own.payer.payments[1].state, PaymentState::Dropped);
    assert!(own.tasks().contains(&"payback"));

    own.act(&account("giro", OTHER_IBAN)).unwrap();
    own.pay_back("second", None).unwrap();
    assert_eq!((last_iban(&own), own.tasks().contains(&"payback")), (OTHER_IBAN, false));

    let hold = Hold { name: "fraud".into(), by: "me".into(), reason: "a call".into(), until: day("2026-01-05") };
    own.act(&PayerAction::PutHold(hold)).unwrap();
    assert_eq!((own.payer.payments[2].state, own.tasks().contains(&"payback")), (PaymentState::Dropped, false));
    assert_eq!(own.pay_back("third", None).unwrap_err().reason, Reason::InUse);
    own.go("2026-01-05");
    assert!(own.tasks().contains(&"payback"));
}

#[test]
fn no_payback_goes_to_a_closed_account_under_any_name() {
    let mut own = paying(&debit());
    own.act(&account("plain", "DE89370400440532013000")).unwrap();
    show(&mut own, 0, "80", None);
    own.refund("40", 1);
    own.pay_back("first", None).unwrap();
    own.send();
    show(&mut own, 1, "40", Some("AC04"));
    assert!(own.pay_back("second", None).is_err());

    own.act(&PayerAction::RemoveInstrument { name: "giro".into() }).unwrap();
    own.act(&account("new", OTHER_IBAN)).unwrap();
    own.pay_back("second", None).unwrap();
    assert_eq!(last_iban(&own), OTHER_IBAN);
}

#[test]
fn what_went_back_of_an_objected_debit_is_contested_whichever_entry_comes_first() {
    for order in [[(0, "-80", Some("MD06")), (1, "-30", None)], [(1, "-30", None), (0, "-80", Some("MD06"))]] {
        let mut own = paying(&debit());
        own.refund("30", 1);
        show(&mut own, 0, "80", None);
        own.pay_back("back", None).unwrap();
        own.send();
        order.into_iter().for_each(|(at, amount, code)| show(&mut own, at, amount, code));
        own.go("2026-03-01");
        assert_eq!((own.tasks(), own.last()), (vec!["contested"; 2], 1), "{order:?}");

        own.act(&PayerAction::UndoEntry { entry: "e0-80".into() }).unwrap();
        assert_eq!(own.open(), "", "{order:?}");
    }
}

fn act_as_machine(own: &mut TestPayer, action: &PayerAction) {
    own.change(|session| session.act(action).map(|()| _ = session.take_paid_purchase(&Calendar::default()))).unwrap();
}

fn buy(own: &mut TestPayer) {
    let (id, action, from, due) = ("s".into(), "start".into(), own.today(), money("40"));
    let purchase = Purchase { id, action, from, due, currency: euro(), contract: vec![], replaces: [0; 32] };
    act_as_machine(own, &PayerAction::Buy(purchase.into()));
}

/// A payer that owes 40 from October, and has paid for a purchase of 40 on 10 December.
fn having_bought(is_written_off: bool) -> TestPayer {
    let mut own = TestPayer::on("2026-10-31");
    (own.terms[0].credit, own.terms[0].collect) = (FreeMoney::PayBack, false);
    own.act(&card("tok")).unwrap();
    own.bill("40", "2026-11-14");
    own.go("2026-12-10");
    if is_written_off {
        own.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap();
    }
    buy(&mut own);
    own.send();
    let report = PayerAction::Report { id: own.payer.payments[0].id, notice: Notice::of(Received), by_hand: false };
    act_as_machine(&mut own, &report);
    own
}

#[test]
fn the_money_of_a_purchase_waits_for_its_own_bill() {
    for (is_written_off, open) in [(false, "0001 40, 0002 40"), (true, "0002 40")] {
        let mut own = having_bought(is_written_off);
        own.go("2026-12-20");
        for (number, cycle) in [(2, "2026-11"), (3, "2026-12")] {
            let (cycle, day, due) = (cycle.parse().unwrap(), own.today(), own.today());
            own.issue(BookedBill { number, cycle, payable: money("40"), currency: euro(), day, due, refunds: None });
        }
        assert_eq!((&*own.open(), own.last()), (open, 0));
    }

    // 62 days after 10 December it is free like any other.
    let mut own = having_bought(false);
    own.go("2027-02-09");
    assert_eq!(own.open(), "0001 40, free 40");
    own.go("2027-02-10");
    assert_eq!(own.open(), "");
}

#[test]
fn a_purchase_that_a_restore_has_lost_is_work_and_is_not_paid_again() {
    let paid = having_bought(false).payer.payments.remove(0);
    for is_repeated_first in [false, true] {
        let mut own = TestPayer::on("2026-12-10");
        own.act(&card("tok")).unwrap();
        own.payer.payment_count = 7;
        own.in_memory.payment_count = 7;
        if is_repeated_first {
            buy(&mut own);
        }
        let payment = Box::new(Payment { is_taken_in: true, notes: Vec::new(), ..paid.clone() });
        act_as_machine(&mut own, &PayerAction::TakeIn { payment, covers: Vec::new() });
        act_as_machine(&mut own, &PayerAction::Report { id: paid.id, notice: Notice::of(Received), by_hand: false });
        if !is_repeated_first {
            assert_eq!(own.tasks(), ["reconcile"]);
            buy(&mut own);
        }

        own.bill("40", "2026-12-10");
        own.go("2026-12-11");
        assert_eq!((&*own.open(), own.tasks().len(), &own.payer.purchase), ("", 0, &None));
        assert!(own.payer.payments.iter().all(|new| new.id == paid.id || new.state == PaymentState::Dropped));
    }
}
