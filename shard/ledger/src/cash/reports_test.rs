//! People, providers and banks tell different things of one payment, in any order.

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;

use super::instrument::InstrumentState;
use super::payment::Dispute::{Asked, Lost, Taken, Won};
use super::payment::NoticeKind::{self, Dispute, Received, Refused, Returned};
use super::payment::RefusalClass::{self, Hard, Soft};
use super::payment::{Notice, PaymentState};
use crate::action::PayerAction;
use crate::tests::test_payer::{TestPayer, card, debit, money, paying};

const CHARGES: &str = "Expenses:PaymentCharges";

fn report_return(own: &mut TestPayer, code: &str) -> Result<(), Refusal> {
    let notice = Notice { code: code.into(), ..Notice::of(Returned(RefusalClass::of_bank_code(code))) };
    own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: true })
}

#[test]
fn notices_come_to_the_same_books_in_every_order() {
    let returned = [(Received, "1"), (Returned(Soft), "3")];
    let disputed = [(Received, "1"), (Dispute(Asked), "2"), (Dispute(Taken), "15"), (Dispute(Won), "0")];
    let disputed_twice = [(Dispute(Taken), "15"), (Dispute(Won), "0"), (Dispute(Taken), "20"), (Dispute(Won), "0")];
    let steps = |all: &[_]| all.iter().map(|step| (Dispute(*step), "0")).collect::<Vec<_>>();
    let stories: [(&[(NoticeKind, &str)], _); 7] = [
        (&returned, ("0001 80", "4", None)),
        (&disputed, ("", "18", Some(Won))),
        (&disputed_twice, ("", "35", Some(Won))),
        (&steps(&[Taken, Won, Asked]), ("", "0", Some(Asked))),
        (&steps(&[Taken, Asked]), ("0001 80 contested", "0", Some(Taken))),
        (&steps(&[Taken, Won, Asked, Lost]), ("0001 80 contested", "0", Some(Lost))),
        (&steps(&[Asked, Won, Taken]), ("0001 80 contested", "0", Some(Taken))),
    ];
    for (story, expected) in stories {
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
            let dispute = own.payer.payments[0].dispute;
            assert_eq!((&*own.open(), &*own.account(CHARGES), dispute), expected, "{:?}", order.collect::<Vec<_>>());
        }
    }
}

#[test]
fn an_old_step_that_is_repeated_does_not_revive_one_without_a_time() {
    let mut own = paying(&card("tok"));
    for (step, at) in [(Taken, 1), (Won, 0), (Taken, 3), (Taken, 1)] {
        let notice = Notice { at: Timestamp(at), ..Notice::of(Dispute(step)) };
        own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: false }).unwrap();
    }
    assert_eq!(own.open(), "0001 80 contested");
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
        own.show(0, "80", None);
        report_return(&mut own, reported).unwrap();
        own.show(0, "-80", Some(shown));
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
fn a_dispute_that_is_won_does_not_undo_a_return() {
    let mut own = paying(&card("tok"));
    [Received, Returned(Soft), Dispute(Taken), Dispute(Won)].into_iter().for_each(|notice| own.tell(0, notice, "0"));
    assert_eq!(own.payer.payments[0].state, PaymentState::Returned);
}

#[test]
fn a_chargeback_has_one_fee_whoever_tells_it_and_a_person_may_correct_that() {
    let mut own = paying(&card("tok"));
    own.tell(0, Received, "1");
    own.report(0, Returned(Soft), Some("12"));
    own.tell(0, Dispute(Taken), "15");
    assert_eq!(own.account(CHARGES), "16");
    own.report(0, Returned(Soft), Some("10"));
    assert_eq!(own.account(CHARGES), "11");

    own.tell(0, Dispute(Won), "2");
    own.report(0, Dispute(Taken), Some("0"));
    own.tell(0, Dispute(Taken), "15");
    assert_eq!((&*own.account(CHARGES), &*own.open()), ("1", ""));

    // A return that is reported after the dispute's end is a person's word like any other.
    own.report(0, Returned(Soft), None);
    own.act(&PayerAction::UndoReturn { id: own.payer.payments[0].id }).unwrap();
    assert_eq!(own.open(), "");
}

#[test]
fn a_second_chargeback_has_its_own_fee_after_a_person_has_told_the_first() {
    let mut own = paying(&card("tok"));
    own.tell(0, Received, "0");
    own.report(0, Returned(Soft), Some("15"));
    for (at, step, fee) in [(1, Taken, "15"), (2, Won, "0"), (3, Taken, "20")] {
        let notice = Notice { fee: Some(money(fee)), at: Timestamp(at), ..Notice::of(Dispute(step)) };
        own.act(&PayerAction::Report { id: own.payer.payments[0].id, notice, by_hand: false }).unwrap();
    }
    assert_eq!(own.account(CHARGES), "35");
}
