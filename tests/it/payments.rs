//! The provider's book against ours: no payment happens twice and none is forgotten, whoever dies and whatever is lost,
//! and a restored backup moves no money before it is reconciled. `RECKONER_PAYERS` and `RECKONER_KILLS` make it long.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use reckoner_core::base::id::ShardId;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{DAY, HOUR, MINUTE};
use reckoner_integrations::bank::pain::{self, BankOrder, Creditor, FileKind};
use reckoner_integrations::provider::{Answer, Outcome};
use reckoner_integrations::sandbox::{Faults, Sandbox};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{ListEventsRequest, ListPaymentsRequest, PayBackRequest, PayRequest, ReconcileRequest};
use reckoner_tests::push::document;
use reckoner_tests::shop::{Shop, eventually};
use serde_json::json;

fn setting(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |count| count.parse().expect("a number"))
}

async fn count(client: &Client, state: &str) -> anyhow::Result<usize> {
    Ok(client.all_payments(ListPaymentsRequest { state: state.to_owned(), ..Default::default() }).await?.len())
}

/// Waits until so many customers have paid, and advances the clock in steps while all others wait for their next void.
/// An order in flight would miss its deadline at each step, and the node would then slow down as if for an overload.
async fn resolve_unknown_payments(shop: &Shop, payers: usize, step: i64) -> anyhow::Result<()> {
    eventually("an outcome for every payment", async || {
        let payments = shop.client.all_payments(ListPaymentsRequest::default()).await?;
        let [received, unknown] =
            ["received", "unknown"].map(|state| payments.iter().filter(|own| own.state == state).count());
        if unknown > 0 && received + unknown >= payers {
            shop.clock.pass(step);
        }
        Ok((received >= payers).then_some(()))
    })
    .await
}

/// Waits until each of so many customers has paid its one bill, and compares both books.
async fn check_paid_once(client: &Client, sandbox: &Sandbox, payers: usize) -> anyhow::Result<()> {
    eventually("every payment", async || Ok((count(client, "received").await? >= payers).then_some(()))).await?;
    let ours = client.all_payments(ListPaymentsRequest::default()).await?;
    let received = ours.iter().filter(|own| own.state == "received");
    let received: BTreeMap<_, _> =
        received.map(|own| (own.id.clone(), (own.customer.clone(), own.amount.clone()))).collect();
    let theirs = sandbox.payments();
    assert!(theirs.iter().all(|own| own.sends == 1 && own.paid <= 1), "an id was sent twice");
    let paid = theirs
        .into_iter()
        .filter(|own| own.paid == 1)
        .map(|own| (own.order.id, (own.order.customer, own.order.amount)));
    assert_eq!(paid.collect::<BTreeMap<_, _>>(), received);

    let mut bills: Vec<_> = (0..payers).map(|at| (format!("c{at}"), format!("{}.00", 10 + at))).collect();
    let mut payments: Vec<_> = received.into_values().collect();
    bills.sort();
    payments.sort();
    assert_eq!(payments, bills);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_bill_is_paid_once_while_leaders_die() -> anyhow::Result<()> {
    let (payers, kills) = (setting("RECKONER_PAYERS", 120), setting("RECKONER_KILLS", 4));
    let mut shop = Shop::open(3, payers, json!({})).await?;
    shop.bill(payers).await?;
    shop.add_cards(0..payers, "tok").await?;
    shop.sandbox.set_faults(Faults { delay_answers: 30, delay_ms: 40, ..Faults::default() });

    // Each death comes a little later after some payments were asked for, so it meets them at all their steps.
    for (turn, some) in (0..payers).collect::<Vec<_>>().chunks(payers.div_ceil(kills)).enumerate() {
        let leader =
            shop.cluster.wait_leader(ShardId(1 + turn as u32 % 2), Duration::from_secs(30)).await.expect("a leader");
        let pay = |at: &usize| PayRequest { customer: format!("c{at}"), reference: "now".into(), ..Default::default() };
        let (client, requests) = (shop.client.clone(), some.iter().map(pay).collect::<Vec<_>>());
        let asking = tokio::spawn(async move { try_join_all(requests.into_iter().map(|own| client.pay(own))).await });
        tokio::time::sleep(Duration::from_millis(20 + turn as u64 * 17 % 80)).await;
        shop.cluster.kill(leader).await;
        asking.await??;
        shop.cluster.restart(leader).await?;
    }

    // What was lost on its way is collected on the due day.
    shop.clock.go("2026-10-17");
    check_paid_once(&shop.client, &shop.sandbox, payers).await?;
    eprintln!("{} payments were begun by a leader that never sent them", count(&shop.client, "refused").await?);
    assert_eq!((shop.account("Assets:Receivable").await?.as_str(), shop.work().await?), ("0", Vec::new()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_bill_is_paid_once_while_answers_are_lost_doubled_and_shuffled() -> anyhow::Result<()> {
    let payers = setting("RECKONER_PAYERS", 120);
    let shop = Shop::open(1, payers, json!({})).await?;
    shop.bill(payers).await?;
    shop.add_cards(0..payers, "tok").await?;
    let faults = Faults { lose_requests: 10, lose_answers: 20, double_notices: 10, shuffle: 30, ..Faults::default() };
    shop.sandbox.set_faults(Faults { forget_keys_seconds: Some(0), ..faults });
    shop.clock.go("2026-10-17");
    resolve_unknown_payments(&shop, payers, 20 * MINUTE).await?;
    check_paid_once(&shop.client, &shop.sandbox, payers).await?;
    assert!(count(&shop.client, "refused").await? > 0, "no request was lost");

    // A dispute comes by the book alone, and costs its fee once.
    let id = shop.payer("c0").await?.payments.pop().expect("a payment").id;
    for (outcome, fee, state, work) in
        [(Outcome::DisputeTaken, Some("15"), "contested", 1), (Outcome::DisputeWon, None, "settled", 0)]
    {
        shop.sandbox
            .add_event(&id, Answer { fee: fee.map(Into::into), ..Answer::of(outcome) })
            .map_err(anyhow::Error::msg)?;
        eventually(state, async || {
            Ok(shop.payer("c0").await?.items.iter().any(|own| own.kind == "bill" && own.state == state).then_some(()))
        })
        .await?;
        assert_eq!(shop.work().await?.len(), work);
    }
    assert_eq!(shop.account("Expenses:PaymentCharges").await?, "15");

    // A fee that cannot be one is a person's work, and the return is booked without it.
    let id = shop.payer("c2").await?.payments.pop().expect("a payment").id;
    let answer = Answer { fee: Some("999999999".into()), ..Answer::of(Outcome::Returned) };
    shop.sandbox.add_event(&id, answer).map_err(anyhow::Error::msg)?;
    eventually("work", async || Ok((shop.work().await? == ["reconcile"]).then_some(()))).await?;
    assert_eq!(shop.account("Expenses:PaymentCharges").await?, "15");
    shop.run("payments receive --customer c2 --amount 12 --reference cash").await?;

    // A refund goes back to the card that paid.
    shop.sandbox.set_faults(Faults::default());
    shop.run("bills refund --customer c1 --bill c1-0001 --amount 4 --reason outage --reference r").await?;
    shop.run("payments pay-back --customer c1 --reference r").await?;
    eventually("the payback", async || Ok(shop.events("payback.paid").await?.pop())).await?;
    assert_eq!(
        shop.sandbox.payments().iter().filter(|own| own.order.of.is_some() && own.order.amount == "4.00").count(),
        1
    );
    assert_eq!(shop.account("Assets:Receivable").await?, "0");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_provider_that_is_away_is_asked_and_then_left_to_a_person() -> anyhow::Result<()> {
    let shop = Shop::open(1, 3, json!({})).await?;
    shop.bill(3).await?;
    shop.add_cards(0..2, "tok").await?;
    let away = Faults { down: true, forget_keys_seconds: Some(3_600), ..Faults::default() };
    shop.sandbox.set_faults(away.clone());
    shop.clock.go("2026-10-17");
    eventually("doubt", async || Ok((count(&shop.client, "unknown").await? == 2).then_some(()))).await?;
    shop.clock.pass(13 * HOUR);
    shop.sandbox.set_faults(Faults { down: false, ..away.clone() });
    resolve_unknown_payments(&shop, 2, MINUTE).await?;
    assert_eq!(count(&shop.client, "received").await?, 2);

    shop.sandbox.set_faults(away);
    shop.add_cards(2..3, "tok").await?;
    eventually("work", async || {
        shop.clock.pass(DAY / 4);
        Ok((shop.work().await? == ["unclear_payment"]).then_some(()))
    })
    .await?;
    let payer = shop.payer("c2").await?;
    assert_eq!((payer.payments.len(), payer.step.as_str()), (1, "clear"));
    shop.sandbox.set_faults(Faults::default());
    shop.run(&format!("payments report {} --customer c2 --outcome lost", payer.payments[0].id)).await?;
    check_paid_once(&shop.client, &shop.sandbox, 3).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn books_are_read_from_a_snapshot_that_no_entry_follows() -> anyhow::Result<()> {
    let mut shop = Shop::open(1, 1, json!({})).await?;
    shop.add_cards(0..1, "tok").await?;
    let shard = shop.cluster.node(1).and_then(|node| node.context().shards.get(ShardId(1))).expect("it has a replica");
    shard.group().snapshot_now().await?;
    drop(shard);
    shop.cluster.kill(1).await;
    shop.cluster.restart(1).await?;
    shop.cluster.ready(Duration::from_secs(60)).await?;
    assert_eq!(shop.payer("c0").await?.instruments.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_order_that_hangs_holds_up_no_other() -> anyhow::Result<()> {
    let shop = Shop::open(1, 6, json!({})).await?;
    shop.bill(6).await?;
    shop.add_cards(0..6, "tok").await?;
    shop.sandbox.set_faults(Faults { delay_answers: 100, delay_ms: 60_000, ..Faults::default() });

    // Some of six customers share a shard, and a call is given up after 20 seconds.
    for at in 0..6 {
        shop.run(&format!("payments pay --customer c{at} --reference now")).await?;
        eventually("its order", async || Ok((shop.sandbox.paid() > at).then_some(()))).await?;
    }
    assert_eq!(count(&shop.client, "sending").await?, 6, "all six calls are open at the same time");
    assert!(shop.sandbox.payments().iter().all(|own| own.sends == 1));
    Ok(())
}

/// A bank file with one debit of the customer who has that payment.
fn unknown_debit(other: &str) -> anyhow::Result<String> {
    let (id, day) = (format!("{}00000000", &other[..19]), "2026-10-19".parse()?);
    let [name, iban, holder] = ["Shop", "DE02120300000000202051", "Acme"].map(String::from);
    let creditor = Creditor { name, iban: iban.clone(), bic: String::new(), id: "DE98ZZZ09999999999".into() };
    let (mandate, text) = (Some(("M-1".into(), day)), "c0-0001".into());
    let order = BankOrder {
        request: None,
        id,
        amount: Money::ONE.0,
        day,
        holder,
        iban,
        mandate,
        text,
        address: None,
        amendment: Default::default(),
    };
    Ok(pain::write("old", FileKind::Debits, "2026-10-15T00:00:00Z".parse()?, &creditor, &[order]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_backup_moves_no_money_before_it_is_reconciled() -> anyhow::Result<()> {
    let mut shop = Shop::open(1, 101, json!({})).await?;
    shop.bill(101).await?;
    shop.add_cards(0..100, "tok").await?;
    shop.back_up().await?;
    shop.clock.go("2026-10-17");
    check_paid_once(&shop.client, &shop.sandbox, 100).await?;
    shop.restore().await?;

    // It believes that all 100 are due, and one more customer brings a card.
    shop.add_cards(100..101, "tok").await?;
    eventually("plans", async || Ok((count(&shop.client, "planned").await? == 101).then_some(()))).await?;
    tokio::time::sleep(Duration::from_millis(300)).await;
    assert_eq!((shop.sandbox.payments().len(), shop.work().await?), (100, vec!["reconcile".to_owned()]));
    let looked = shop.client.reconcile(ReconcileRequest::default()).await?;
    assert_eq!((looked.taken_in, looked.held, looked.problems.len()), (100, true, 0));
    let payback = PayBackRequest { customer: "c0".into(), reference: "r".into(), ..Default::default() };
    assert!(shop.client.pay_back(payback).await.is_err_and(|why| why.to_string().contains("resumed payments")));

    // A file with a debit from an account that nobody has here stops a later call too.
    let bank_files = vec![unknown_debit(&shop.payer("c0").await?.payments[0].id)?];
    assert!(!shop.client.reconcile(ReconcileRequest { bank_files, ..Default::default() }).await?.problems.is_empty());
    let resume = ReconcileRequest { resume: true, ..Default::default() };
    assert!(shop.client.reconcile(resume.clone()).await?.held);
    assert_eq!(shop.work().await?, ["reconcile"; 2]);
    let resumed = shop.client.reconcile(ReconcileRequest { despite: true, ..resume }).await?;
    assert_eq!((resumed.taken_in, resumed.held), (0, false));
    check_paid_once(&shop.client, &shop.sandbox, 101).await?;
    assert!(shop.work().await?.is_empty());

    // A reader that is far ahead of the backup hears of the restore first, and then of the payment again.
    let request = ListEventsRequest { customer: "c0".into(), after: 1_000_000, ..Default::default() };
    let types: Vec<String> = shop.client.all_events(request).await?.into_iter().map(|own| own.r#type).collect();
    assert!(types[0] == "feed.restored" && types.contains(&"payment.received".to_owned()), "{types:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_payment_that_was_passed_over_is_taken_in_once_its_customer_is_there() -> anyhow::Result<()> {
    let mut shop = Shop::open(1, 1, json!({})).await?;
    let customer = shop.file("late.csv", "customer,since\nlate,2026-09-01\n")?;
    let books = "customer,name,amount,due,kind,token\nlate,old-1,25.00,2026-09-15,,\nlate,visa,,,card,tok\n";
    let create = format!("accounts import {customer} --catalogue shop --close manual");
    let import = format!("payers import -f {}", shop.file("books.csv", books)?);
    shop.back_up().await?;
    shop.run(&create).await?;
    shop.run(&import).await?;
    eventually("the payment", async || Ok(shop.events("bill.settled").await?.pop())).await?;

    shop.restore().await?;
    let resumed = shop.client.reconcile(ReconcileRequest { resume: true, despite: true, ..Default::default() }).await?;
    assert_eq!((resumed.problems.len(), resumed.held), (1, false));

    shop.run(&create).await?;
    assert!(shop.client.reconcile(ReconcileRequest::default()).await?.problems.is_empty());
    shop.run(&import).await?;
    let late = shop.payer("late").await?;
    assert_eq!((late.payments.len(), &*late.balances[0].balance, shop.sandbox.payments().len()), (1, "0.00", 1));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payments_that_have_left_memory_are_listed_returned_and_paid_back() -> anyhow::Result<()> {
    let mut shop = Shop::open(3, 4, json!({ "credit": "pay_back" })).await?;
    shop.bill(4).await?;
    shop.add_cards(0..3, "tok").await?;
    shop.run("payments receive --customer c3 --amount 13 --reference cash").await?;
    shop.clock.go("2026-10-17");
    eventually("the payments", async || Ok((count(&shop.client, "received").await? == 4).then_some(()))).await?;
    let before = shop.payer("c0").await?;

    // A notice that is read later would bring its payment back for some days, and this clock stands.
    let last = shop.sandbox.payments().len() as u64;
    let read = || shop.cluster.running().map(|node| node.context().meta.state().commerce().book_read).max();
    eventually("the provider's notices", async || Ok((read() >= Some(last)).then_some(()))).await?;

    // After 55 days, and on a node that was started since.
    shop.clock.go("2026-12-11");
    for customer in ["c0", "c1", "c2", "c3"] {
        eventually("a page", async || Ok((shop.payments_in_memory(customer).await? == 0).then_some(()))).await?;
    }
    for node in 1..=3 {
        shop.cluster.stop_node(node).await;
        shop.cluster.restart(node).await?;
    }
    assert_eq!((shop.payer("c0").await?, count(&shop.client, "received").await?), (before.clone(), 4));
    let open = async |customer: &str| {
        let items = async || Ok(shop.payer(customer).await?.items.into_iter().find(|own| own.state == "contested"));
        eventually("an open bill", items).await.map(|own| (own.name, own.open))
    };
    shop.sandbox.add_event(&before.payments[0].id, Answer::of(Outcome::DisputeTaken)).map_err(anyhow::Error::msg)?;
    assert_eq!(open("c0").await?, ("c0-0001".to_owned(), "10.00".to_owned()));

    // A reference is still known, and a refund finds the card that paid.
    shop.run("payments receive --customer c3 --amount 13 --reference cash").await?;
    assert_eq!(shop.payer("c3").await?.payments.len(), 1);
    shop.run("bills refund --customer c1 --bill c1-0001 --amount 4 --reason outage --reference r").await?;
    eventually("the payback", async || Ok(shop.events("payback.paid").await?.pop())).await?;

    // After twelve months.
    shop.clock.go("2027-10-17");
    eventually("a page", async || Ok((shop.payments_in_memory("c2").await? == 0).then_some(()))).await?;
    let id = shop.payer("c2").await?.payments.remove(0).id;
    shop.sandbox.add_event(&id, Answer::of(Outcome::DisputeTaken)).map_err(anyhow::Error::msg)?;
    assert_eq!(open("c2").await?, ("c2-0001".to_owned(), "12.00".to_owned()));
    assert_eq!(shop.account("Assets:Receivable").await?, "22");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_change_gives_back_pays_one_that_follows_at_once() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.add_cards(0..1, "tok").await?;
    shop.run("subscriptions start --customer c0 pro --at-once --after-payment").await?;
    eventually("the bill", async || Ok(shop.events("bill.settled").await?.pop())).await?;
    shop.run("subscriptions pause --customer c0").await?;
    shop.run("subscriptions resume --customer c0 --after-payment").await?;
    assert_eq!(shop.payer("c0").await?.payments.len(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_two_customers_number_bills_under_one_name() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    let apply = async |customer: &str, rest: &str| {
        let cycles = "cycles: { first: 2026-09, close: manual }";
        let document = format!("{{ kind: Hierarchy, customer: {customer}, catalogue: shop, {cycles}, {rest} }}");
        shop.run(&format!("apply -f {}", shop.file("tree.yaml", &document)?)).await
    };
    apply("m", "payers: [m, sub], accounts: [{ id: sub }, { id: x }]").await?;
    apply("m", "accounts: [{ id: sub, until: 2026-11-01 }, { id: x, until: 2026-11-01 }]").await?;
    let accounts = "accounts: [{ id: sub, from: 2026-11-01 }, { id: x, from: 2026-11-01 }]";
    assert!(apply("o", &format!("payers: [o, sub], {accounts}")).await.is_err());
    apply("o", &format!("payers: [o, x], {accounts}")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purchase_waits_for_its_payment() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({ "credit": "pay_back" })).await?;
    shop.add_cards(0..1, "tok").await?;
    shop.add_cards(1..2, "tok_no_funds").await?;
    for customer in ["c0", "c1"] {
        shop.run(&format!("subscriptions start --customer {customer} pro --at-once --after-payment")).await?;
    }

    // From the 20th on, 11 of 30 days of 30.00 are left.
    eventually("the bill", async || Ok(shop.events("bill.settled").await?.pop())).await?;
    let told = eventually("both ends", async || {
        Ok(Some(shop.events("subscription.changed").await?).filter(|all| all.len() == 2))
    })
    .await?;
    let told: BTreeMap<_, _> = told.iter().map(|own| (own.customer.as_str(), own.text.contains("dropped"))).collect();
    assert_eq!(told, [("c0", false), ("c1", true)].into());
    let paid: Vec<_> =
        shop.sandbox.payments().into_iter().filter(|own| own.paid > 0).map(|own| own.order.amount).collect();
    assert_eq!((paid, shop.events("bill.issued").await?.len()), (vec!["11.00".to_owned()], 1));
    assert_eq!(shop.account("Assets:Receivable").await?, "0");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_journal_follows_a_prepayment_to_its_end() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    let contract = |(customer, is_included): (&str, bool)| {
        let clauses = json!([
            { "id": "advance", "mechanism": "prepayment", "amount": "120", "purchase": true },
            { "id": "vat", "mechanism": "tax", "included": is_included,
              "rates": [{ "name": "VAT", "percent": "20", "scope": { "service": "advance" } }] },
        ]);
        document(
            "Contract",
            json!({ "kind": "Contract", "customer": customer, "effective": "2026-09", "clauses": clauses }),
        )
    };
    shop.client.apply("advances", [("c0", false), ("c1", true)].map(contract).into()).await?;
    eventually("both purchases", async || Ok((shop.events("bill.issued").await?.len() == 2).then_some(()))).await?;
    assert_eq!(shop.account("Assets:Receivable").await?, "264");

    // One customer uses 10 and gets the other 110 back, with their tax of 22. The other gets all back at once.
    shop.run("bills refund --customer c1 --bill c1-0001 --amount 120 --reason leaves").await?;
    shop.bill(1).await?;
    shop.run("bills refund --customer c0 --bill c0-0001 --amount 132 --reason leaves").await?;

    let path = shop.file("journal.csv", "")?;
    shop.run(&format!("journal export --from 2026-09-01 --until 2026-11-01 --as csv --out {path}")).await?;
    let (journal, mut accounts) = (std::fs::read_to_string(path)?, BTreeMap::<&str, Money>::new());
    for row in journal.lines().skip(1).map(|row| row.split(',').collect::<Vec<_>>()) {
        accounts.entry(row[4]).or_default().0 += row[5].parse::<Money>()?.0;
    }
    let left = accounts.iter().filter(|(_, sum)| !sum.is_zero()).map(|(account, sum)| format!("{account} {sum}"));
    assert_eq!(left.collect::<Vec<_>>(), ["Assets:Receivable 12", "Income:Sales:Api -10", "Liabilities:Tax:VAT-20 -2"]);
    Ok(())
}
