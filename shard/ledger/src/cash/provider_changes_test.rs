//! Partial disputes, refunds at the provider, saved cards and the minimum charge. `TestPayer` checks after every change
//! that the ledger equals the journal, and that the stored form reads back.

use reckoner_core::base::time::Timestamp;

use super::payment::Dispute::{Asked, Lost, Taken, Won};
use super::payment::{Dispute, Notice, NoticeKind, PaymentState, RefusalClass};
use crate::action::{BankTransfer, PayerAction};
use crate::session::Session;
use crate::tests::test_payer::*;

const CLEARING: &str = "Assets:Clearing:Provider";

/// A payer whose bill of 80 is paid by card.
fn paid() -> TestPayer {
    let mut own = paying(&card("visa"));
    own.tell(0, NoticeKind::Received, "0");
    own
}

fn dispute(own: &mut TestPayer, (stage, at, amount): (Dispute, i64, Option<&str>)) {
    let (id, notice) =
        (own.payer.payments[0].id, Notice { at: Timestamp(at), ..Notice::of(NoticeKind::Dispute(stage)) });
    own.act(&match amount {
        Some(amount) => PayerAction::ReportDispute { id, notice, amount: money(amount) },
        None => PayerAction::Report { id, notice, by_hand: false },
    })
    .unwrap();
}

fn refund(own: &TestPayer, refund: &str, amount: &str, outcome: NoticeKind) -> PayerAction {
    let (of, notice) = (own.payer.payments[0].id, Notice::of(outcome));
    PayerAction::ReportRefund { of, refund: refund.into(), amount: money(amount), notice }
}

#[test]
fn a_partial_dispute_ends_the_same_in_any_order_and_when_repeated() {
    let taken = (Taken, 2, Some("20"));
    // The provider keeps 80 less the part that is withheld.
    for (stages, open, kept) in [
        ([(Asked, 1, Some("20")), taken, taken], "0001 20 contested", "60"),
        ([(Asked, 1, None), taken, (Won, 3, None)], "", "80"),
        ([(Asked, 1, None), taken, (Lost, 3, None)], "0001 20 contested", "60"),
        ([taken, (Taken, 3, Some("50")), (Lost, 4, Some("30"))], "0001 30 contested", "50"),
        ([taken, (Taken, 3, Some("81.50")), (Lost, 4, Some("81.50"))], "0001 80 contested", "-1.5"),
        ([(Asked, 1, Some("160")), (Taken, 2, Some("160")), (Won, 3, None)], "", "80"),
        // The issuer gives in after the dispute was lost.
        ([taken, (Lost, 3, Some("20")), (Won, 4, Some("20"))], "", "80"),
        ([(Taken, 2, Some("90")), (Lost, 3, Some("90")), (Won, 4, Some("90"))], "", "80"),
        ([(Taken, 2, None), (Lost, 3, None), (Won, 4, None)], "", "80"),
        ([(Lost, 2, None), (Won, 3, None), (Lost, 4, None)], "0001 80 contested", "0"),
        ([(Taken, 1, Some("80")), (Lost, 2, Some("20")), (Lost, 2, Some("20"))], "0001 20 contested", "60"),
    ] {
        for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
            let mut own = paid();
            order.iter().chain(&order).for_each(|at| dispute(&mut own, stages[*at]));
            assert_eq!((&*own.open(), &*own.account(CLEARING)), (open, kept), "{stages:?} {order:?}");
        }
    }
}

#[test]
fn a_refund_at_the_provider_is_not_collected_after_a_dispute() {
    for (end, balance) in [((Won, 2, Some("80")), "30"), ((Lost, 2, Some("50")), "80")] {
        let mut books = paid();
        books.act(&refund(&books, "re_1", "30", NoticeKind::Received)).unwrap();
        dispute(&mut books, (Taken, 1, Some("80")));
        dispute(&mut books, end);
        books.go("2026-06-01");
        assert_eq!((books.payer.payments.len(), &*books.account("Assets:Receivable")), (2, balance), "{end:?}");
    }
}

#[test]
fn a_late_win_undoes_a_write_off_or_becomes_unapplied_cash() {
    for (is_written_off, open) in [(true, ""), (false, "free 80")] {
        let mut books = paid();
        dispute(&mut books, (Lost, 1, Some("80")));
        match is_written_off {
            true => books.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap(),
            false => books.transfer("80", &["acme-0001"]),
        }
        dispute(&mut books, (Won, 2, Some("80")));
        assert_eq!((&*books.open(), &*books.account("Expenses:BadDebt"), &*books.account(CLEARING)), (open, "0", "80"));
    }
}

#[test]
fn machine_version_2_knows_no_late_win_and_no_excess() {
    let mut books = paid();
    let id = books.payer.payments[0].id;
    let report = |session: &mut Session<'_>| {
        session.machine = 2;
        [(Lost, 1), (Won, 2)].into_iter().try_for_each(|(stage, at)| {
            let notice = Notice { at: Timestamp(at), ..Notice::of(NoticeKind::Dispute(stage)) };
            session.act(&PayerAction::ReportDispute { id, notice, amount: money("90") })
        })
    };
    books.change(report).unwrap();
    assert_eq!((&*books.open(), &*books.account(CLEARING)), ("0001 80 contested", "0"));
}

#[test]
fn a_dispute_returns_its_fee_once_and_never_more_than_was_paid() {
    for (returned, left) in [("-15", "0"), ("-10", "5"), ("-16", "15")] {
        let mut books = paid();
        books.tell(0, NoticeKind::Dispute(Taken), "15");
        (0..2).for_each(|_| books.tell(0, NoticeKind::Dispute(Won), returned));
        assert_eq!(books.account("Expenses:PaymentCharges"), left);
    }
}

#[test]
fn a_return_after_a_partial_dispute_takes_the_payment_once() {
    let mut own = paid();
    dispute(&mut own, (Lost, 1, Some("20")));
    assert_eq!(own.tasks(), ["contested"]);
    own.tell(0, NoticeKind::Returned(RefusalClass::Soft), "0");
    assert_eq!((&*own.open(), &*own.account(CLEARING)), ("0001 80 contested", "0"));
}

#[test]
fn a_refund_at_the_provider_is_not_collected_again_and_a_credit_note_settles_it() {
    let mut own = paid();
    for _ in 0..2 {
        own.act(&refund(&own, "re_1", "30", NoticeKind::Received)).unwrap();
    }
    own.go("2026-03-20");
    assert_eq!((own.payer.payments.len(), own.tasks(), own.steps()), (2, vec!["provider_refund"], vec![]));
    // 80 - 30 = 50 are left.
    assert!(
        own.act(&refund(&own, "re_2", "50.01", NoticeKind::Received)).unwrap_err().detail.contains("only 50.00 EUR")
    );
    own.refund("30", 1);
    assert_eq!((&*own.open(), &*own.account(CLEARING), own.tasks()), ("", "50", vec![]));
}

#[test]
fn a_failed_refund_changes_nothing_in_either_order() {
    let failure = NoticeKind::Returned(RefusalClass::Soft);
    for outcomes in [[NoticeKind::Received, failure], [failure, NoticeKind::Received]] {
        let mut own = paid();
        outcomes.into_iter().for_each(|outcome| own.act(&refund(&own, "re_1", "80", outcome)).unwrap());
        assert_eq!((&*own.open(), &*own.account(CLEARING), own.tasks()), ("", "80", vec![]));
    }
}

#[test]
fn a_bill_below_the_minimum_is_collected_with_the_next_one() {
    let mut own = TestPayer::on("2026-01-01");
    own.terms[0].ignore_below = money("0");
    own.act(&card("visa")).unwrap();
    own.bill("0.30", "2026-01-02");
    own.go("2026-01-02");
    own.send();
    own.tell(0, NoticeKind::Refused(RefusalClass::Minimum), "0");
    own.go("2026-02-01");
    own.bill("10", "2026-02-15");
    own.go("2026-02-15");
    let amounts: Vec<String> = own.payer.payments.iter().map(|own| own.amount.to_string()).collect();
    assert_eq!(
        (amounts.join(" "), own.steps(), own.payer.instruments[0].state.word()),
        ("0.3 10.3".to_owned(), vec![], "new")
    );
}

#[test]
fn a_bill_below_the_minimum_joins_one_other_bill_even_without_bundles() {
    let mut books = TestPayer::on("2026-01-01");
    books.terms[0].bundle = false;
    books.act(&card("visa")).unwrap();
    books.bill("0.30", "2026-01-02");
    books.go("2026-01-02");
    books.send();
    books.tell(0, NoticeKind::Refused(RefusalClass::Minimum), "0");
    ["10", "20"].into_iter().for_each(|amount| books.bill(amount, "2026-02-15"));
    books.go("2026-02-15");
    let amounts: Vec<String> = books.payer.payments.iter().map(|payment| payment.amount.to_string()).collect();
    assert_eq!(amounts, ["0.3", "10.3", "20"]);
}

#[test]
fn a_saved_card_replaces_the_others_once() {
    let mut own = TestPayer::on("2026-01-01");
    let names = |own: &TestPayer| own.payer.instruments.iter().map(|own| own.name.to_string()).collect::<Vec<_>>();
    let save = PayerAction::SaveCard { name: "visa-4242".into(), token: "pm_1".into() };
    [debit(), card("old"), save.clone()].iter().for_each(|action| own.act(action).unwrap());
    assert_eq!(names(&own), ["visa-4242", "giro"]);
    [PayerAction::RemoveInstrument { name: "visa-4242".into() }, save]
        .iter()
        .for_each(|action| own.act(action).unwrap());
    assert_eq!(names(&own), ["giro"]);
}

#[test]
fn a_prepared_payment_keeps_the_providers_id_in_the_archive() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&card("visa")).unwrap();
    own.bill("80", "2026-01-02");
    own.go("2026-01-02");
    own.act(&PayerAction::BeginPrepared { id: own.payer.payments[0].id, provider_id: "pi_1".into() }).unwrap();
    own.tell(0, NoticeKind::Received, "0");
    own.go("2026-04-01");
    own.act(&card("other")).unwrap();
    assert!(own.in_memory.payments.is_empty());
    dispute(&mut own, (Asked, 1, None));
    let payment = &own.in_memory.payments[0];
    assert_eq!((payment.provider_id.as_deref(), payment.state), (Some("pi_1"), PaymentState::Received));
}

#[test]
fn transfers_in_one_batch_settle_what_they_settle_one_by_one() {
    // Exact, short by the tolerance of 1, too much, a part, and the first one again.
    let transfers =
        [("a", "10", 1), ("b", "19", 2), ("c", "35", 3), ("d", "7", 4), ("a", "10", 1)].map(|(entry, amount, bill)| {
            BankTransfer {
                entry: entry.into(),
                amount: (money(amount), euro()),
                items: vec![format!("acme-000{bill}")],
            }
        });
    let singles =
        transfers.clone().map(|BankTransfer { entry, amount, items }| PayerAction::Transfer { entry, amount, items });
    for actions in [singles.to_vec(), vec![PayerAction::Transfers(transfers.into())]] {
        let mut own = TestPayer::on("2026-01-01");
        ["10", "20", "30", "40"].into_iter().for_each(|amount| own.bill(amount, "2026-01-20"));
        actions.iter().for_each(|action| own.act(action).unwrap());
        // 100 billed - 71 paid - 1 tolerated.
        assert_eq!((&*own.open(), &*own.account("Expenses:PaymentCharges")), ("0004 28", "1"));
    }
}
