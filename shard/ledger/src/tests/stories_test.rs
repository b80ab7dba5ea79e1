//! Examples of the rules in docs/payments/rules.md. Every expected amount and day was worked out by hand.

use NoticeKind::{Received, Refused, Returned, Silent};
use RefusalClass::{Hard, Lost, Objected, Soft};
use reckoner_core::base::refusal::Reason;
use reckoner_core::parties::payment_terms::{FreeMoney, PaymentTerms};

use super::test_payer::{TestPayer, card, day, debit, euro, money, names};
use crate::action::PayerAction;
use crate::cash::payment::{Dispute, NoticeKind, Payment, PaymentState, RefusalClass};
use crate::ledger::{ItemKey, PaymentId};
use crate::payer::Hold;

#[test]
fn money_settles_what_is_named_then_the_exact_amount_then_the_oldest() {
    for (amount, named, open) in [
        ("150", &[][..], "0002 50, 0003 50"),
        ("150", &["acme-0002"], "0001 50, 0003 50"),
        ("80", &[], "0001 120, 0003 50"),
        ("260", &[], "free 10"),
        ("119", &["acme-0001"], "0002 80, 0003 50"),
        ("118.99", &["acme-0001"], "0001 1.01, 0002 80, 0003 50"),
    ] {
        let mut own = TestPayer::on("2026-08-01");
        [("120", "2026-09-01"), ("80", "2026-10-01"), ("50", "2026-11-01")]
            .iter()
            .for_each(|bill| own.bill(bill.0, bill.1));
        own.go("2026-10-10");
        own.transfer(amount, named);
        assert_eq!(own.open(), open, "{amount} {named:?}");
        assert_eq!(own.account("Expenses:PaymentCharges"), if amount == "119" { "1" } else { "0" });
    }
}

#[test]
fn half_a_year_of_one_payer() {
    let mut own = TestPayer::on("2026-10-03");
    let check = |own: &TestPayer, open: &str, balance: &str| {
        assert_eq!(
            (own.open().as_str(), own.account("Assets:Receivable").as_str()),
            (open, balance),
            "{}",
            own.today()
        );
    };
    let collect = |own: &mut TestPayer, planned: &str, on: &str| {
        own.go(planned);
        own.send();
        assert_eq!(own.payer.payments[own.last()].day, day(on));
        own.go(on);
        own.tell(own.last(), Received, "0");
        own.last()
    };
    own.act(&debit()).unwrap();
    own.bill("120", "2026-10-17");
    check(&own, "0001 120", "120");
    let first = collect(&mut own, "2026-10-15", "2026-10-19");
    check(&own, "", "0");
    own.go("2026-10-21");
    own.tell(first, Returned(Soft), "3");
    check(&own, "0001 120", "120");
    own.go("2026-10-24");
    let (amount, items) = ((money("150"), euro()), names(&["acme-0001"]));
    own.act(&PayerAction::Transfer { entry: "a".into(), amount, items }).unwrap();
    check(&own, "free 30", "-30");

    own.go("2026-11-03");
    own.bill("80", "2026-11-17");
    check(&own, "0002 50", "50");
    let second = collect(&mut own, "2026-11-13", "2026-11-17");
    check(&own, "", "0");
    own.go("2026-12-03");
    own.bill("50", "2026-12-17");
    check(&own, "0003 50", "50");
    own.go("2026-12-10");
    own.refund("60", 2);
    check(&own, "free 10", "-10");
    own.go("2026-12-11");
    own.pay_back("back", None).unwrap();
    own.send();
    own.tell(own.last(), Received, "0");
    check(&own, "", "0");

    own.go("2027-01-05");
    own.tell(second, Returned(Objected), "0");
    check(&own, "0002 50 contested", "50");
    own.go("2027-05-01");
    assert_eq!(own.tasks(), ["contested"]);
    own.act(&PayerAction::WriteOff { items: names(&["acme-0002"]) }).unwrap();
    check(&own, "", "0");

    // 120 - 120 - 3 + 150 + 50 - 10 - 50 have gone through the bank, for sales of 120 + 80 + 50 - 60.
    let accounts = ["Assets:Clearing:Bank", "Income:Sales", "Expenses:BadDebt", "Expenses:PaymentCharges"];
    assert_eq!(accounts.map(|name| own.account(name)), ["137", "-190", "50", "3"]);
    assert_eq!(own.payer.payments.len(), 4, "the retry never came to be");
}

#[test]
fn a_debit_waits_for_its_notice_and_a_banking_day() {
    for (issued, due, collected) in
        [("2026-12-18", "2027-01-01", "2027-01-04"), ("2026-10-05", "2026-10-06", "2026-10-19")]
    {
        let mut own = TestPayer::on(issued);
        own.act(&debit()).unwrap();
        own.bill("10", due);
        assert_eq!(own.payer.next_payment_on(&own.terms[0], "EUR".parse().unwrap(), own.today()), Some(day(collected)));
    }
}

#[test]
fn a_refund_moves_no_more_money_than_was_paid() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&debit()).unwrap();
    own.bill("120", "2026-12-01");
    own.refund("20", 1);
    assert_eq!(own.pay_back("a", None).unwrap_err().reason, Reason::InvalidValue);
    own.transfer("70", &[]);
    own.refund("40", 1);
    assert_eq!(own.open(), "free 10");
    assert!(own.pay_back("a", Some("10.01")).is_err());
    (0..2).for_each(|_| own.pay_back("a", Some("10")).unwrap());
    assert_eq!(own.pay_back("a", Some("5")).unwrap_err().reason, Reason::VersionConflict);
    assert_eq!(own.payer.promised("EUR".parse().unwrap()), money("10"));

    // A refund of what was written off undoes that, and frees nothing.
    let mut own = TestPayer::on("2026-10-01");
    own.bill("120", "2026-12-01");
    own.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap();
    own.refund("120", 1);
    assert_eq!((own.open(), own.account("Expenses:BadDebt")), (String::new(), "0".to_owned()));
}

#[test]
fn a_payment_comes_back_after_a_year_and_is_forgotten_later() {
    for back in ["2026-03-11", "2027-01-15"] {
        let mut own = TestPayer::on("2026-01-01");
        own.act(&card("tok")).unwrap();
        for month in 1..=2 {
            own.bill("80", &format!("2026-{month:02}-15"));
            own.go(&format!("2026-{month:02}-15"));
            own.send();
            own.tell(own.last(), Received, "0");
        }
        own.go(back);
        own.tell(0, Returned(Objected), "0");
        assert_eq!(own.open(), "0001 80 contested");
        own.go("2029-01-01");
        assert_eq!((own.payer.payments.len(), own.payer.ledger.items().len()), (0, 1));
    }
}

#[test]
fn steps_rise_one_at_a_time_and_fall_with_the_money() {
    let mut own = TestPayer::on("2026-09-01");
    own.bill("120", "2026-10-01");
    own.bill("80", "2026-10-20");
    own.go("2026-11-03");
    own.transfer("120", &[]);
    own.go("2026-11-30");
    let steps =
        ["10-05 reminded", "10-17 warned", "10-31 restricted", "11-03 reminded", "11-05 warned", "11-19 restricted"];
    assert_eq!(own.steps(), steps);

    // All nodes are off from 2 October to 10 December.
    let mut own = TestPayer::on("2026-09-01");
    own.bill("120", "2026-10-01");
    own.now = day("2026-12-10").start();
    own.go("2027-02-05");
    assert_eq!(own.steps(), ["12-10 reminded", "12-17 warned", "12-24 restricted", "01-07 suspended"]);
    let give_up = PayerAction::Set { terms: None, step: Some("given_up".into()) };
    assert!(own.act(&give_up).is_err() && own.tasks().is_empty());
    own.go("2027-02-06");
    assert_eq!(own.tasks(), ["step"]);
    own.act(&give_up).unwrap();

    own.refund("120", 1);
    assert_eq!((own.payer.step(), own.tasks().len()), ("clear", 0), "in the change that books the credit");
}

#[test]
fn little_leads_to_no_step_and_a_hold_to_one_at_its_end() {
    let mut own = TestPayer::on("2026-09-01");
    own.bill("4.99", "2026-09-01");
    own.go("2026-10-01");
    own.bill("100", "2026-10-01");
    own.act(&PayerAction::PutHold(Hold {
        name: "h".into(),
        by: "a".into(),
        reason: "b".into(),
        until: day("2026-12-01"),
    }))
    .unwrap();
    own.act(&card("tok")).unwrap();
    own.go("2026-11-30");
    assert!(own.steps().is_empty() && own.payer.payments.is_empty());
    own.go("2026-12-01");
    own.send();
    own.tell(0, Refused(Soft), "0");
    own.go("2026-12-07");
    assert_eq!(own.steps(), ["12-01 reminded"]);
}

#[test]
fn refusals_lead_where_their_class_says() {
    let mut own = TestPayer::on("2026-10-01");
    ["stolen", "poor"].iter().for_each(|token| own.act(&card(token)).unwrap());
    own.bill("80", "2026-10-01");
    let mut tries = Vec::new();
    for days in 0..60 {
        own.until(day("2026-10-01").plus(days));
        while own.payer.payments.last().is_some_and(|last| last.state == PaymentState::Planned) {
            own.send();
            let name = own.payer.payments[own.last()].instrument.clone().unwrap().0;
            own.tell(own.last(), Refused([Hard, Lost].get(tries.len()).copied().unwrap_or(Soft)), "0");
            tries.push(format!("{days} {name}"));
            own.until(own.today());
        }
    }
    assert_eq!(tries, ["0 stolen", "0 poor", "0 poor", "3 poor", "15 poor", "29 poor", "44 poor"]);
    assert_eq!(own.steps(), ["10-05 reminded", "10-17 warned", "10-31 restricted", "11-15 suspended"]);
    own.act(&card("new")).unwrap();
    own.until(own.today());
    own.send();
    own.tell(own.last(), Received, "0");
    assert_eq!(own.payer.step(), "clear");
}

#[test]
fn a_payment_without_an_answer_keeps_its_items_until_somebody_knows() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    while let Some(at) = own.payer.payments[0].errand_at() {
        own.now = at;
        own.tell(0, Silent, "0");
    }
    assert_eq!((own.today(), own.tasks()), (day("2026-10-08"), vec!["unclear_payment"]));
    own.go("2027-01-01");
    assert!(own.act(&PayerAction::Pay { reference: "r".into(), items: Vec::new() }).is_err());
    assert_eq!((own.payer.payments.len(), own.steps().len()), (1, 0));
}

#[test]
fn notices_count_by_their_rank_in_any_order() {
    let [taken, won] = [Dispute::Taken, Dispute::Won].map(NoticeKind::Dispute);
    for (notices, open, fees) in [
        (&[Received, Refused(Soft), Received][..], "", "0"),
        (&[taken, Received, taken], "0001 80 contested", "15"),
        (&[Received, taken, won, taken, Received, won], "", "15"),
        (&[won, taken], "", "15"),
        (&[Refused(Lost), Received], "", "0"),
    ] {
        let mut own = TestPayer::on("2026-10-01");
        own.act(&card("tok")).unwrap();
        own.bill("80", "2026-10-01");
        own.go("2026-10-01");
        own.send();
        notices.iter().for_each(|notice| own.tell(0, *notice, if *notice == taken { "15" } else { "0" }));
        assert_eq!((own.open().as_str(), own.account("Expenses:PaymentCharges").as_str()), (open, fees), "{notices:?}");
    }
}

#[test]
fn cards_are_not_tried_without_end() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2027-10-01");
    let mut refusals = Vec::new();
    for days in 0..31 {
        own.until(day("2026-10-01").plus(days));
        while own.act(&PayerAction::Pay { reference: (*refusals.len().to_string()).into(), items: Vec::new() }).is_ok()
        {
            own.send();
            own.tell(own.last(), Refused(Soft), "0");
            refusals.push(days);
        }
    }
    assert_eq!(refusals, [[0; 10], [1; 10], [30; 10]].concat());

    for count in 2..=7 {
        own.act(&card(&format!("tok{count}"))).unwrap();
    }
    assert_eq!(own.events.iter().filter(|event| event.type_name() == "signal.raised").count(), 1);
    assert!(own.act(&card("4242 4242 4242 4242")).is_err());
}

#[test]
fn a_new_card_is_tried_before_one_that_was_refused() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("poor")).unwrap();
    own.bill("80", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    own.tell(0, Refused(Soft), "0");
    own.act(&card("new")).unwrap();
    own.go("2026-10-01");
    assert_eq!(&*own.payer.payments[1].instrument.as_ref().unwrap().0, "new");
}

#[test]
fn money_for_a_bill_that_a_restore_has_lost_waits_for_it() {
    let [mut old, mut restored] = ["2026-10-01", "2026-10-09"].map(TestPayer::on);
    old.act(&card("tok")).unwrap();
    old.bill("80", "2026-10-01");
    old.go("2026-10-01");
    restored.terms[0].credit = FreeMoney::PayBack;
    let payment = Box::new(Payment { is_taken_in: true, ..old.payer.payments[0].clone() });
    restored.act(&PayerAction::TakeIn { payment, covers: names(&["acme-0001"]) }).unwrap();
    restored.tell(0, Received, "0");
    restored.go("2026-10-20");
    assert_eq!((restored.open().as_str(), restored.tasks(), restored.last()), ("free 80", vec!["reconcile"], 0));
    restored.bill("80", "2026-11-01");
    assert!(restored.open().is_empty() && restored.tasks().is_empty());
}

#[test]
fn a_payer_whose_terms_are_gone_is_not_charged_by_others() {
    let mut own = TestPayer::on("2026-10-01");
    own.terms.push(PaymentTerms { name: "invoice".into(), collect: false, ..own.terms[0].clone() });
    own.act(&PayerAction::Set { terms: Some("invoice".into()), step: None }).unwrap();
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-10-01");
    own.terms.pop();
    own.look();
    assert_eq!((own.payer.payments.len(), own.tasks()), (0, vec!["terms"]));
}

#[test]
fn a_payer_that_was_given_up_stays_so_until_it_pays_what_was_written_off() {
    let mut own = TestPayer::on("2026-01-01");
    own.bill("80", "2026-01-01");
    own.go("2026-06-01");
    own.act(&PayerAction::Set { terms: None, step: Some("given_up".into()) }).unwrap();
    own.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap();
    assert_eq!((own.payer.step(), own.tasks().len()), ("given_up", 0));
    own.bill("30", "2026-07-01");
    own.transfer("80", &["acme-0001"]);
    assert_eq!((own.payer.step(), own.open().as_str()), ("clear", "0002 30"));
}

#[test]
fn a_bill_that_is_refunded_and_then_disputed_leaves_nothing_free() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("120", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    own.tell(0, Received, "0");
    own.refund("120", 1);
    own.tell(0, NoticeKind::Dispute(Dispute::Taken), "0");
    own.bill("50", "2026-11-01");
    assert_eq!(own.open(), "0003 50", "the refund is number 2");
}

#[test]
fn a_debit_is_one_entry_of_the_bank_and_a_provider_cannot_change_an_order() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&debit()).unwrap();
    own.bill("120", "2026-10-01");
    own.go("2026-10-15");
    own.send();
    let payment = own.payer.payments[0].clone();
    for (entry, amount, is_booked) in
        [("a", "120", true), ("a", "120", true), ("b", "120", false), ("c", "-123", true), ("d", "-120", false)]
    {
        let (id, amount, return_code) = (payment.id, (money(amount), payment.currency), Some("".into()));
        let notice = PayerAction::BankNotice { id, entry: entry.into(), amount, return_code, fee: money("0") };
        assert_eq!(own.act(&notice).is_ok(), is_booked, "{entry}");
    }
    assert_eq!((own.open().as_str(), own.account("Expenses:PaymentCharges").as_str()), ("0001 120", "3"));

    let other = PaymentId::new(payment.id.home(), 9, &"acme".parse().unwrap(), 1);
    for told in [Payment { amount: money("1"), ..payment.clone() }, Payment { id: other, ..payment }] {
        assert!(own.act(&PayerAction::TakeIn { payment: Box::new(told), covers: Vec::new() }).is_err());
    }
}

#[test]
fn a_fee_that_nobody_can_have_charged_keeps_no_payment_out_and_is_not_booked() {
    for (bill, fee, booked) in
        [("1", "100", "100"), ("1", "100.01", "0"), ("80", "800", "800"), ("80", "-1", "0"), ("80", "0.295", "0")]
    {
        let mut own = TestPayer::on("2026-10-01");
        own.act(&card("tok")).unwrap();
        own.bill(bill, "2026-10-01");
        own.go("2026-10-01");
        own.send();
        own.tell(0, Received, fee);
        assert_eq!((own.open().as_str(), own.account("Expenses:PaymentCharges").as_str()), ("", booked), "{fee}");
    }
}

#[test]
fn a_bill_that_was_written_off_is_open_for_its_payer_and_is_paid_on_request() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-12-01");
    let pay = |reference: &str| PayerAction::Pay { reference: reference.into(), items: names(&["acme-0001"]) };
    own.act(&pay("before")).unwrap();
    own.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap();
    own.go("2027-01-01");
    assert_eq!(own.payer.payments.iter().map(|own| own.state).collect::<Vec<_>>(), [PaymentState::Dropped]);
    assert_eq!(own.payer.clone().without_write_offs().ledger.balance(euro()), money("80"));

    // Only money undoes the write-off, a try does not.
    for (reference, outcome, bad_debt) in [("first", Refused(Soft), "80"), ("second", Received, "0")] {
        own.act(&pay(reference)).unwrap();
        own.send();
        own.tell(own.last(), outcome, "0");
        assert_eq!((own.open().as_str(), own.account("Expenses:BadDebt").as_str()), ("", bad_debt));
    }
    assert_eq!(own.account("Assets:Clearing:Provider"), "80");
}

#[test]
fn a_bill_without_another_try_or_a_step_is_work() {
    for (last, back) in [(Returned(Soft), "2026-12-01"), (Returned(Hard), "2026-10-02")] {
        let mut own = TestPayer::on("2026-10-01");
        own.terms[0].steps.clear();
        own.act(&card("tok")).unwrap();
        own.bill("80", "2026-10-01");
        own.go("2026-10-01");
        own.send();
        own.tell(0, Refused(Soft), "0");
        assert!(own.tasks().is_empty(), "a retry follows");
        own.act(&PayerAction::Pay { reference: "r".into(), items: Vec::new() }).unwrap();
        own.send();
        own.go(back);
        own.tell(1, last, "0");
        assert_eq!(own.tasks(), ["uncollected"]);
        own.act(&card("new")).unwrap();
        assert!(own.tasks().is_empty());
    }
}

#[test]
fn a_payer_at_rest_takes_few_bytes() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&card("tok_00000000000000000001")).unwrap();
    for month in 1..=12 {
        own.bill("80", &format!("2026-{month:02}-15"));
        own.go(&format!("2026-{month:02}-15"));
        own.send();
        own.tell(own.last(), Received, "0");

        // Two months' bills and payments of 190 bytes, and the ids of the pages.
        let bytes = postcard::to_allocvec(&own.in_memory).unwrap().len();
        assert!(bytes <= 100 + 2 * 190 + 5 * month, "{bytes} bytes after {month} months");
    }
}

/// Check 9 of the specification.
#[test]
fn a_debit_that_has_left_memory_opens_its_own_bill_when_it_comes_back() {
    let mut own = TestPayer::on("2026-01-01");
    own.act(&debit()).unwrap();
    for month in 1..=12 {
        own.go(&format!("2026-{month:02}-01"));
        own.bill(&format!("{}", 100 + month), &format!("2026-{month:02}-15"));
        own.go(&format!("2026-{month:02}-16"));
        own.send();
        own.tell(own.last(), Received, "0");
    }

    // November's debit is 55 days old, January's nearly a year; each finds the other out of memory again.
    for (today, month, open) in
        [("2027-01-10", 11, "0011 111 contested"), ("2027-01-20", 1, "0001 101 contested, 0011 111 contested")]
    {
        own.go(today);
        own.look();
        let id = own.payer.payments[month - 1].id;
        assert!(
            own.in_memory.payment(id).is_none() && own.in_memory.ledger.get(&ItemKey::Bill(month as u64)).is_none()
        );
        own.tell(month - 1, Returned(Objected), "0");
        assert_eq!(own.open(), open);
    }
}

#[test]
fn a_fee_is_corrected_by_hand_and_a_provider_may_repeat_itself() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("80", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    own.tell(0, Received, "3");
    own.tell(0, Received, "9");
    for (fee, charges) in [(None, "3"), (Some("2"), "2"), (Some("2"), "2"), (Some("0"), "0"), (Some("5"), "5")] {
        own.report(0, Received, fee);
        assert_eq!(own.account("Expenses:PaymentCharges"), charges);
    }
}

#[test]
fn money_that_undid_a_write_off_and_comes_back_leaves_it_written_off() {
    let mut own = TestPayer::on("2026-10-01");
    own.act(&card("tok")).unwrap();
    own.bill("120", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    own.tell(0, Returned(Objected), "0");
    own.act(&PayerAction::WriteOff { items: names(&["acme-0001"]) }).unwrap();
    own.transfer("45", &[]);
    assert_eq!(own.account("Expenses:BadDebt"), "75");
    own.tell(1, Returned(Soft), "0");
    own.go("2027-01-01");
    assert_eq!((own.open().as_str(), own.account("Expenses:BadDebt").as_str(), own.last()), ("", "120", 1));
}

#[test]
fn a_debit_that_no_bank_takes_is_in_no_file() {
    for (amount, state) in [("999999999.99", PaymentState::Pending), ("1000000000", PaymentState::Refused)] {
        let mut own = TestPayer::on("2026-10-01");
        own.act(&debit()).unwrap();
        own.bill(amount, "2026-10-01");
        own.go("2026-10-15");
        own.send();
        assert_eq!(own.payer.payments[0].state, state);
    }
}

/// A payer may take 350 bytes, of which its row, its place in a queue and its share of the feed take 120.
#[test]
fn a_payer_with_a_bill_a_card_and_a_payment_is_packed_small() {
    let mut own = TestPayer::on("2026-10-01");
    let means = crate::cash::instrument::Means::Card { token: "tok_00000000000000004711".into() };
    own.act(&PayerAction::PutInstrument { name: "card".into(), means }).unwrap();
    own.bill("80", "2026-10-01");
    own.go("2026-10-01");
    own.send();
    let under_way = own.in_memory.clone().pack().as_packed().bytes.len();
    own.tell(0, Received, "0");
    let paid = own.in_memory.clone().pack().as_packed().bytes.len();
    assert!(under_way <= 200 && paid <= 230, "{under_way} bytes under way, {paid} when paid");
}
