//! One payment page at a time, and no other collection beside it.

use reckoner_core::base::id::Slot;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{HOUR, Timestamp};

use super::checkout::NewCheckout;
use crate::action::PayerAction;
use crate::ledger::{ItemKey, PaymentId};
use crate::payer::OpenCheckout;
use crate::tests::test_payer::{TestPayer, card, euro, money};

fn owing() -> TestPayer {
    let mut acme = TestPayer::on("2026-01-01");
    acme.bill("80", "2026-01-01");
    acme
}

fn open_page(acme: &mut TestPayer, id: &str, closed: Option<&str>) -> Result<(), Reason> {
    let payment = PaymentId::new((Slot(7), 3), 9, &acme.name, 0);
    let page = OpenCheckout { id: id.into(), payment, expires_at: Timestamp(acme.now.0 + HOUR) };
    let new = Some(NewCheckout { page, items: vec![ItemKey::Bill(1)], amount: (money("80"), euro()) });
    acme.act(&PayerAction::Checkout { closed: closed.map(Into::into), new }).map_err(|refusal| refusal.reason)
}

#[test]
fn a_page_replaces_only_the_one_that_was_closed() {
    let mut acme = owing();
    assert_eq!(open_page(&mut acme, "a", None), Ok(()));
    assert_eq!(open_page(&mut acme, "a", None), Ok(()));
    assert_eq!(open_page(&mut acme, "b", None), Err(Reason::InUse));
    assert_eq!(open_page(&mut acme, "b", Some("a")), Ok(()));
    assert_eq!(open_page(&mut acme, "c", Some("a")), Err(Reason::InUse));
}

#[test]
fn a_page_is_rejected_if_its_bill_was_paid_meanwhile() {
    let mut in_part = owing();
    in_part.transfer("30", &[]);
    assert_eq!(open_page(&mut in_part, "a", None), Err(Reason::InUse));

    let mut by_card = owing();
    by_card.act(&card("tok")).unwrap();
    by_card.go("2026-01-01");
    by_card.send();
    assert_eq!(open_page(&mut by_card, "a", None), Err(Reason::InUse));
}

#[test]
fn collection_waits_until_the_page_has_expired() {
    let mut acme = owing();
    open_page(&mut acme, "a", None).unwrap();
    acme.act(&card("tok")).unwrap();
    acme.go("2026-01-01");
    assert!(acme.payer.payments.is_empty());
    acme.go("2026-01-02");
    assert_eq!((acme.payer.payments.len(), &acme.payer.extension.checkout), (1, &None));
}
