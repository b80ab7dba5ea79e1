//! A change of a subscription that waits for its money is paid once, and that money keeps to its purpose.

use reckoner_core::base::calendar::Calendar;
use reckoner_core::parties::payment_terms::FreeMoney;

use super::payment::Dispute::{Lost, Taken, Won};
use super::payment::NoticeKind::{self, Dispute, Received};
use super::payment::{Notice, Payment, PaymentState};
use crate::action::PayerAction;
use crate::ledger::PaymentId;
use crate::payer::Purchase;
use crate::session::{BookedBill, Session};
use crate::tests::test_payer::{TestPayer, card, euro, money, names};

fn act_as_machine(own: &mut TestPayer, action: &PayerAction) {
    own.change(|session| session.act(action).map(|()| _ = session.take_paid_purchase(&Calendar::default()))).unwrap();
}

fn tell(own: &mut TestPayer, id: PaymentId, notices: &[NoticeKind]) {
    for outcome in notices {
        act_as_machine(own, &PayerAction::Report { id, notice: Notice::of(*outcome), by_hand: false });
    }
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
    for (is_written_off, open) in [(false, "0001 40, 0002 40, 0003 40"), (true, "0002 40, 0003 40")] {
        let mut own = having_bought(is_written_off);
        own.go("2026-12-20");
        for (number, cycle) in [(2, "2026-11"), (3, "2027-01"), (4, "2026-12")] {
            let (cycle, day, due) = (cycle.parse().unwrap(), own.today(), own.today());
            own.issue(BookedBill { number, cycle, payable: money("40"), currency: euro(), day, due, reverses: None });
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

    // What the provider has told when the purchase is made again, what it tells later, and what is open then.
    let rows: [(&[NoticeKind], &[NoticeKind], _); 4] = [
        (&[Received], &[], ""),
        (&[NoticeKind::Accepted], &[Received], ""),
        (&[Received, Dispute(Taken)], &[], "0001 40 contested"),
        (&[Received, Dispute(Taken)], &[Dispute(Won)], ""),
    ];
    for ((before, after, open), is_repeated_first) in rows.into_iter().flat_map(|row| [(row, false), (row, true)]) {
        let mut own = TestPayer::on("2026-12-10");
        own.act(&card("tok")).unwrap();
        (own.payer.payment_count, own.in_memory.payment_count) = (7, 7);
        if is_repeated_first {
            buy(&mut own);
        }
        let payment = Box::new(Payment { is_taken_in: true, notes: Vec::new(), ..paid.clone() });
        act_as_machine(&mut own, &PayerAction::TakeIn { payment, covers: Vec::new() });
        tell(&mut own, paid.id, before);
        if !is_repeated_first {
            assert!(own.tasks().contains(&"reconcile"));
            buy(&mut own);
        }

        tell(&mut own, paid.id, after);
        own.bill("40", "2026-12-10");
        own.go("2026-12-12");
        assert_eq!((&*own.open(), &own.payer.purchase, own.payer.advances.len()), (open, &None, 0), "{before:?}");
        assert!(own.payer.payments.iter().all(|new| new.id == paid.id || new.state == PaymentState::Dropped));
    }
}

#[test]
fn a_purchase_whose_money_is_charged_back_before_its_bill_is_contested() {
    for (end, open) in [(Lost, "0002 350 contested"), (Won, "0002 310")] {
        let mut own = having_bought(true);
        let id = own.payer.payments[0].id;
        tell(&mut own, id, &[Dispute(Taken)]);
        own.bill("350", "2026-12-10");
        tell(&mut own, id, &[Dispute(end)]);
        assert_eq!(own.open(), open);
    }
}

#[test]
fn a_purchase_takes_what_it_costs_of_spare_money_before_the_card() {
    let mut own = TestPayer::on("2026-12-10");
    own.transfer("30", &[]);
    own.refund("70", 9);
    buy(&mut own);
    assert_eq!((own.payer.spare(euro()), own.last(), &own.payer.purchase), (money("60"), 0, &None));

    let opening = PayerAction::Opening { name: "old".into(), amount: (money("100"), None), due: None };
    own.act(&opening).unwrap();
    own.bill("40", "2026-12-20");
    assert_eq!(own.open(), "old 40");

    own.act(&card("tok")).unwrap();
    buy(&mut own);
    assert_eq!(own.payer.payments[1].state, PaymentState::Planned);
}

#[test]
fn the_bill_of_a_change_that_overtakes_a_purchase_waits_for_that_money() {
    let mut own = TestPayer::on("2026-12-10");
    own.act(&card("tok")).unwrap();
    buy(&mut own);
    own.send();
    own.bill("40", "2026-12-10");
    own.go("2026-12-10");
    assert_eq!(own.last(), 0);

    // The machine finds the contract changed, and lets the money go.
    let report = PayerAction::Report { id: own.payer.payments[0].id, notice: Notice::of(Received), by_hand: false };
    let overtaken = |session: &mut Session<'_>| {
        session.act(&report)?;
        let paid = session.take_paid_purchase(&Calendar::default()).unwrap();
        session.release_advance(&paid);
        Ok(())
    };
    own.change(overtaken).unwrap();
    own.go("2026-12-20");
    assert_eq!((&*own.open(), own.last()), ("", 0));
}

#[test]
fn the_look_that_drops_a_purchase_collects_what_has_waited_for_it() {
    let mut own = TestPayer::on("2026-12-10");
    own.act(&card("tok")).unwrap();
    buy(&mut own);
    own.bill("25", "2026-12-10");
    own.now = own.today().plus(1).start();
    own.look();
    let payments: Vec<_> = own.payer.payments.iter().map(|own| (own.amount, own.state)).collect();
    assert_eq!(payments, [(money("40"), PaymentState::Dropped), (money("25"), PaymentState::Planned)]);
}

#[test]
fn money_that_waits_for_its_bill_is_reserved_and_not_free() {
    let mut own = having_bought(false);
    own.transfer("45", &[]);
    let (payer, items) = (&own.payer, own.payer.ledger.items());
    let mut states: Vec<_> = items.iter().map(payer.item_states(own.today())).collect();
    states.sort_unstable();
    assert_eq!(states, ["free", "reserved", "settled"]);
    assert_eq!((payer.spare(euro()), payer.reserved(euro())), (money("5"), money("40")));
}
