//! Money goes back by a way that is still open, and what becomes of it when its source comes back too.

use reckoner_core::base::refusal::Reason;
use reckoner_core::parties::payment_terms::FreeMoney;

use super::instrument::{BankAccount, Means};
use super::payment::{Dispute, NoticeKind, PaymentState};
use crate::action::PayerAction;
use crate::ledger::Reversal;
use crate::payer::Hold;
use crate::session::BookedBill;
use crate::tests::test_payer::{TestPayer, card, day, debit, euro, money, paying};

const OTHER_IBAN: &str = "FR1420041010050500013M02606";

fn account(name: &str, iban: &str) -> PayerAction {
    let account = BankAccount { iban: iban.into(), holder: "Acme".into(), mandate: None, address: None };
    PayerAction::PutInstrument { name: name.into(), means: Means::Account(Box::new(account)) }
}

fn last_iban(own: &TestPayer) -> &str {
    match &own.payer.payments[own.last()].instrument {
        Some((_, Means::Account(account))) => &account.iban,
        other => panic!("it goes by {other:?}"),
    }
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
    own.show(0, "80", None);
    own.refund("40", 1);
    own.pay_back("first", None).unwrap();
    own.send();
    own.show(1, "40", Some("AC04"));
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
        own.show(0, "80", None);
        own.pay_back("back", None).unwrap();
        own.send();
        order.into_iter().for_each(|(at, amount, code)| own.show(at, amount, code));
        own.go("2026-03-01");
        assert_eq!((own.tasks(), own.last()), (vec!["contested"; 2], 1), "{order:?}");

        own.act(&PayerAction::UndoEntry { entry: "e0-80".into() }).unwrap();
        assert_eq!(own.open(), "", "{order:?}");
    }
}

#[test]
fn an_account_is_taken_for_what_a_bank_file_can_do_with_it() {
    for (iban, expected) in [
        (OTHER_IBAN, [true; 2]),
        ("CH9300762011623852957", [true, false]),
        ("BR1800360305000010009795493C1", [false; 2]),
    ] {
        let is_taken = |mandate| {
            let account = BankAccount { iban: iban.into(), holder: "Acme".into(), mandate, address: None };
            Means::Account(Box::new(account)).check(day("2026-01-01")).is_ok()
        };
        assert_eq!([None, Some(("M-1".into(), day("2026-01-01")))].map(is_taken), expected, "{iban}");
    }
}

#[test]
fn a_refund_that_has_come_back_closes_its_bill_again() {
    for order in [[(0, "-80", "MD06"), (1, "80", "MS03")], [(1, "80", "MS03"), (0, "-80", "MD06")]] {
        let mut own = paying(&debit());
        own.show(0, "80", None);
        own.refund("80", 1);
        own.pay_back("back", None).unwrap();
        own.send();
        own.show(1, "-80", None);
        order.into_iter().for_each(|(at, amount, code)| own.show(at, amount, Some(code)));
        assert_eq!((&*own.open(), own.tasks().len()), ("", 0), "{order:?}");
    }
}

#[test]
fn a_payback_that_has_not_left_pays_a_bill_before_that_is_collected_or_leads_to_a_step() {
    for instrument in [account("plain", OTHER_IBAN), debit()] {
        let mut own = TestPayer::on("2026-01-01");
        own.terms[0].credit = FreeMoney::PayBack;
        own.act(&instrument).unwrap();
        own.transfer("200", &[]);
        own.go("2026-01-02");
        own.bill("50", "2026-01-20");
        own.go("2026-03-01");
        let planned = own.payer.payments.iter().filter(|own| own.state == PaymentState::Planned);
        assert_eq!(planned.map(|own| own.amount.to_string()).collect::<Vec<_>>(), ["150"]);
        assert_eq!((&*own.open(), own.steps().len()), ("free 150", 0));
    }
}

#[test]
fn a_credit_closes_the_bill_whose_fee_has_gone_on() {
    // Two switches of plan set off the fee before them, and cost so much more. Then 70 come back.
    for (more, open) in
        [("0", "0001 10 contested"), ("-2", "0001 6 contested"), ("3", "0001 10 contested, 0002 3, 0003 3")]
    {
        let mut own = paying(&card("tok"));
        own.tell(0, NoticeKind::Dispute(Dispute::Lost), "0");
        for (number, day, payable) in [(2, "2026-02-01", more), (3, "2026-03-01", more), (4, "2026-04-01", "-70")] {
            let reverses = Some(Reversal::Cycles([own.now.cycle()].into()));
            own.go(day);
            let (cycle, day, payable) = (own.now.cycle(), own.today(), money(payable));
            own.issue(BookedBill { number, cycle, payable, currency: euro(), day, due: day.plus(99), reverses });
        }
        assert_eq!(own.open(), open);
    }
}
