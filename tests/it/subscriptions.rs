//! What a change of a subscription costs, on a running node: the preview, the refusal of another amount and the bill
//! agree (docs/pricing/rules/plans.md).

use std::sync::Arc;
use std::time::Duration;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_runtime::clock::ManualClock;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{AllowanceRequest, BillForm, RefundRequest, SubscriptionRequest};
use reckoner_sdk::task::Offload;
use reckoner_server::local::{LocalCluster, LocalConfig};
use reckoner_tests::push::document;
use serde_json::{Value, json};

/// Who starts how on 1 September, what it asks for then, what the last request costs, and what September comes to.
/// Plan `a` costs 100 a month in advance, `b` 160, and `seats` 10 a seat. On the 11th, 20 of 30 days are left.
const CASES: [(&str, &str, &[&str], &str, &str); 11] = [
    ("time", "plan=a", &["change 11 plan=b"], "40.00", "140.00"),
    ("difference", "plan=a", &["change 11 plan=b settle=difference"], "60.00", "160.00"),
    ("full", "plan=a", &["change 11 plan=b settle=full"], "160.00", "260.00"),
    ("next", "plan=a", &["change 11 plan=b settle=next"], "0.00", "100.00"),
    ("down", "plan=b", &["change 11 plan=a"], "0.00", "160.00"),
    ("seats", "plan=seats seats=2", &["change 11 seats=5"], "20.00", "40.00"),
    // The first change cost 40 and never lasted: 5 seats for 20 days are 33.33, in place of 106.67.
    ("twice", "plan=a", &["change 11 plan=b", "change 11 plan=seats seats=5 settle=time"], "-73.33", "66.67"),
    // The month is rounded as a whole: the pause had left 33.33 of it.
    ("pause", "plan=a", &["pause 11", "resume 21"], "33.34", "66.67"),
    ("cancel", "plan=a", &["cancel 11"], "0.00", "100.00"),
    ("end", "plan=a", &["end 11"], "-66.67", "33.33"),
    // 12 of 30 days are paid, of which 6 are on 5 seats more.
    ("trial", "plan=seats seats=10 trial_until=2026-09-19", &["change 25 seats=15"], "10.00", "50.00"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_costs_what_its_preview_said() -> anyhow::Result<()> {
    let clock = Arc::new(ManualClock::at("2026-09-26T12:00:00Z".parse()?));
    let config = LocalConfig { nodes: 1, shards: 2, clock: Some(clock), ..LocalConfig::default() };
    let cluster = LocalCluster::start(config).await?;
    let client = cluster.client();
    set_up(&client).await?;

    for (customer, start, lines, due, month) in CASES {
        let root = AccountId::new(customer)?;
        let ask = async |request| client.change_subscription(request).await;
        let (last, earlier) = lines.split_last().expect("a request");
        for line in [&*format!("start 01 {start}")].iter().chain(earlier) {
            ask(request(customer, line)).await?;
        }

        let (before, wanted) = (estimate(&client, &root).await?, request(customer, last));
        let planned = ask(SubscriptionRequest { dry_run: true, ..wanted.clone() }).await?;
        assert_eq!((&*planned.due, &*planned.estimate_after), (due, month), "{customer}");
        let other = ask(SubscriptionRequest { expect: "0.01".to_owned(), ..wanted.clone() }).await;
        assert_eq!(other.err().and_then(|error| error.reason()), Some(Reason::VersionConflict), "{customer}");
        assert_eq!(estimate(&client, &root).await?, before, "{customer}: a preview and a refusal move nothing");

        let expected = SubscriptionRequest { expect: due.to_owned(), ..wanted };
        assert_eq!(ask(expected.clone()).await?.verdict, "changed", "{customer}");
        assert_eq!(ask(expected).await?.verdict, "same", "{customer}: a request may be repeated");
        assert_eq!(estimate(&client, &root).await?, month.parse()?, "{customer}");
    }

    // The 140.00 of the first customer are billed, and 130.00 refunded. An end on the 21st would give 53.33 back.
    let (root, cycle) = (AccountId::new("time")?, "2026-09".parse()?);
    let (customer, number) = (root.to_string(), client.issue(&root, cycle).await?.bills.remove(0).number);
    let refund =
        RefundRequest { customer, number, amount: "130".into(), reason: "outage".into(), ..Default::default() };
    client.refund(&root, refund).await?;
    assert_eq!(client.change_subscription(request("time", "end 21")).await?.due, "-10.00");
    assert_eq!(estimate(&client, &root).await?, "-10".parse()?);

    // A credit note names the bill that has charged the days which it gives back, and that bill names none.
    let credit_note = client.issue(&root, cycle).await?.bills.pop().expect("a bill").number;
    let reader = InvoiceReader::new(client.clone(), Offload::in_place());
    assert_eq!(
        (&*credit_note, reader.one(&root, &credit_note).await?.amends.all),
        ("time-0003", vec!["time-0001".into()])
    );
    assert!(reader.one(&root, "time-0001").await?.amends.all.is_empty());

    // 2 seats for 10 days and 5 for 20 are 4 for the month, and each brings 100 calls.
    let (root, customer) = (AccountId::new("seats")?, "seats".to_owned());
    let left = client.allowance(&root, AllowanceRequest { customer, ..Default::default() }).await?;
    assert_eq!(left.allowances.iter().map(|row| row.left.as_deref()).collect::<Vec<_>>(), [Some("400")]);
    Ok(())
}

async fn set_up(client: &Client) -> anyhow::Result<()> {
    let plan = |name: &str, amount: &str, anchor: &str| {
        let per_seat = name == "seats";
        json!({
            "kind": "Plan", "name": name, "catalogue": "api", "effective": "2026-09-01", "anchor": anchor,
            "fees": [{ "id": "base", "amount": amount, "period": "month", "in": "advance", "per_seat": per_seat }],
            "allowances": [{ "id": "calls", "units": "100", "per_seat": per_seat }],
        })
    };
    let catalogue = json!({
        "kind": "Catalogue", "name": "api", "currency": "USD", "effective": "2026-09",
        "meters": [{ "id": "calls", "service": "api", "usage_type": "calls" }],
        "skus": [{ "id": "calls", "match": { "service": "api" }, "unit": "calls", "rate": "0.10" }],
        "plans": [plan("a", "100", "start"), plan("b", "160", "start"), plan("seats", "10", "calendar")],
        // An automatic purchase bill would race with the bills that the test issues.
        "sign_up": { "at_once": false },
    });
    let cycles: Value = json!({ "first": "2026-09", "close": "manual" });
    let hierarchy =
        |customer| json!({ "kind": "Hierarchy", "customer": customer, "catalogue": "api", "cycles": cycles });
    let customers = CASES.map(|(customer, ..)| document("Hierarchy", hierarchy(customer)));
    client.apply("set-up", [document("Catalogue", catalogue)].into_iter().chain(customers).collect()).await?;
    let job = client.job("set-up", Duration::from_secs(30)).await?;
    anyhow::ensure!(job.state == "done", "{job:?}");
    Ok(())
}

/// Reads an action, a day of September, and fields.
fn request(customer: &str, line: &str) -> SubscriptionRequest {
    let words: Vec<&str> = line.split(' ').collect();
    let field = |name| words.iter().find_map(|word| word.strip_prefix(name)).unwrap_or_default().to_owned();
    SubscriptionRequest {
        customer: customer.to_owned(),
        id: "main".to_owned(),
        action: words[0].to_owned(),
        from: format!("2026-09-{}", words[1]),
        plan: field("plan="),
        seats: field("seats="),
        settle: field("settle="),
        trial_until: field("trial_until="),
        ..Default::default()
    }
}

async fn estimate(client: &Client, root: &AccountId) -> anyhow::Result<Money> {
    let reply = client.estimate(root, None, Some("2026-09".parse()?), BillForm::Detail).await?;
    Ok(reply.bills[0].detail.clone().unwrap_or_default().payable.parse()?)
}
