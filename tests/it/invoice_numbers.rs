//! All bills of an issuer share one series of numbers, either name finds a bill, and a restore reuses no number.

use std::time::Duration;

use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_sdk::proto::{BillSummary, FindNumberRequest, ListNumberSeriesRequest};
use reckoner_sdk::task::Offload;
use reckoner_tests::push::document;
use reckoner_tests::shop::{Shop, eventually};
use serde_json::{Value, json};

use crate::bank::statement;

/// Applies a catalogue in which each call but the first costs 1.00.
async fn apply_numbering(shop: &Shop, name: &str, numbering: Value) -> anyhow::Result<()> {
    let catalogue = json!({
        "kind": "Catalogue", "name": name, "currency": "EUR", "effective": "2026-09", "terms": [{ "name": "standard" }],
        "issuer": { "name": "Shop", "numbering": numbering },
        "meters": [{ "id": "calls", "service": "api", "usage_type": "calls" }],
        "skus": [{ "id": "calls", "match": { "service": "api" }, "unit": "calls", "price": "calls" }],
        "prices": [{ "id": "calls", "model": "per_unit", "rate": "1", "free_units": "1" }],
    });
    shop.client.apply(name, vec![document("Catalogue", catalogue)]).await?;
    let job = shop.client.job(name, Duration::from_secs(60)).await?;
    anyhow::ensure!(job.state == "done", "{job:?}");
    Ok(())
}

/// Imports customers, each with so many calls in September.
async fn import(shop: &Shop, catalogue: &str, customers: &[(&str, usize)]) -> anyhow::Result<()> {
    let rows: String = customers.iter().map(|(name, _)| format!("{name},2026-09-01\n")).collect();
    let file = shop.file(&format!("{catalogue}.csv"), &format!("customer,since\n{rows}"))?;
    shop.run(&format!("accounts import {file} --catalogue {catalogue} --close manual")).await?;
    shop.count(customers.iter().map(|(name, calls)| ((*name).to_owned(), "eu", *calls))).await
}

async fn bills(shop: &Shop, customer: &str) -> anyhow::Result<Vec<BillSummary>> {
    Ok(shop.client.list_bills(&customer.parse()?, None, None).await?)
}

async fn close(shop: &Shop, customer: &str) -> anyhow::Result<String> {
    Ok(shop.client.close(&customer.parse()?, "2026-09".parse()?).await?.bills.remove(0).invoice_number)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_series_continues_from_the_old_system_and_across_a_restore() -> anyhow::Result<()> {
    let mut shop = Shop::open(1, 1, json!({})).await?;
    apply_numbering(&shop, "eu", json!({ "invoices": { "pattern": "2026-{n:04}", "first": 413 } })).await?;
    import(&shop, "eu", &[("acme", 10), ("globex", 20), ("initech", 30), ("hooli", 40)]).await?;
    shop.count([("c0".to_owned(), "eu", 5)]).await?;
    shop.clock.go("2026-10-03");
    for (customer, number) in [("acme", "2026-0413"), ("globex", "2026-0414"), ("initech", "2026-0415")] {
        assert_eq!(close(&shop, customer).await?, number);
    }
    shop.run("bills refund --customer globex --bill 2026-0414 --amount 5 --reason outage").await?;
    let reader = InvoiceReader::new(shop.client.clone(), Offload::in_place());
    for name in ["2026-0416", "globex-0002"] {
        let note = reader.one(&"globex".parse()?, name).await?;
        assert_eq!([note.printed_number(&note.number), note.printed_number("globex-0001")], ["2026-0416", "2026-0414"]);
    }
    assert!(reader.one(&"acme".parse()?, "2026-0414").await.is_err(), "it is another customer's bill");

    // 2026-0417 is issued after the backup. Only bills without a number go on after the restore.
    shop.back_up().await?;
    assert_eq!(close(&shop, "hooli").await?, "2026-0417");
    shop.restore().await?;
    let mut progress = shop.client.close_all("2026-09".parse()?).await?;
    assert!(format!("{:?}", progress.message().await?).contains("resume numbering"));
    assert_eq!(eventually("a bill", async || Ok(bills(&shop, "c0").await?.pop())).await?.invoice_number, "");
    assert!(shop.work().await?.contains(&"numbering".to_owned()));
    for wrong in ["", "--last 2026-0415", "--last X-1"] {
        assert!(shop.run(&format!("numbers resume {wrong}")).await.is_err(), "{wrong}");
    }
    assert_eq!(bills(&shop, "hooli").await?, []);

    shop.run("numbers resume --last 2026-0417").await?;
    assert_eq!(close(&shop, "hooli").await?, "2026-0418");
    shop.run("numbers resume --last 2026-0417").await?;
    assert!(shop.run("numbers resume --last 2026-0500").await.is_err());
    let gaps = json!([{ "first": "2026-0417", "last": "2026-0417", "count": 1 }]);
    let series =
        json!({ "pattern": "2026-{n:04}", "first": "2026-0413", "next": "2026-0419", "bills": 5, "gaps": gaps });
    let listed = shop.client.list_number_series(ListNumberSeriesRequest {}).await?;
    assert_eq!(json!(listed), json!({ "paused": false, "series": [series] }));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catalogues_share_a_series_and_transfers_cite_its_numbers() -> anyhow::Result<()> {
    let shop = Shop::open(3, 1, json!({})).await?;
    let numbering = json!({ "invoices": { "pattern": "{year}-{n:04}" }, "credit_notes": { "pattern": "CN/{n}" } });
    apply_numbering(&shop, "eu", numbering).await?;
    apply_numbering(&shop, "us", json!({ "invoices": { "pattern": "2026-{n:04}", "first": 413 } })).await?;
    import(&shop, "eu", &[("a", 11), ("b", 21), ("free", 1)]).await?;
    import(&shop, "us", &[("c", 31), ("d", 41)]).await?;
    shop.clock.go("2026-10-03");
    assert_eq!(close(&shop, "a").await?, "2026-0413");
    shop.run("cycles close --all --cycle 2026-09").await?;

    let mut numbers = Vec::new();
    for customer in ["a", "b", "c", "d"] {
        let invoice_number = bills(&shop, customer).await?.remove(0).invoice_number;
        numbers.push(invoice_number.clone());
        assert_eq!(
            shop.client.find_number(FindNumberRequest { invoice_number }).await?.number,
            format!("{customer}-0001")
        );
    }
    let [a, b, c, d] = [0, 1, 2, 3].map(|at| numbers[at].clone());
    numbers.sort();
    assert_eq!(numbers, ["2026-0413", "2026-0414", "2026-0415", "2026-0416"]);
    assert_eq!(bills(&shop, "free").await?[0].invoice_number, "");
    shop.run(&format!("bills refund --customer b --bill {b} --amount 5 --reason outage")).await?;
    assert_eq!(Vec::from_iter(bills(&shop, "b").await?.into_iter().map(|own| own.invoice_number)), [&b, "CN/1"]);

    let transfers = [
        ("A", 400, format!("RECHNUNG {}, DANKE", a.replace('-', " "))),
        ("B", 1_500, format!("{b} b-0001")),
        ("C", 3_000, c.replace('-', "")),
        // The first may be a date, since the amount is not the bill's. The others cite two payers.
        ("D", 100, d.replace('-', "")),
        ("E", 200, format!("{d} {a}")),
        ("F", 300, format!("{d} a-0001")),
    ]
    .map(|(id, cents, text)| (id, cents, format!("<TxDtls><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls>")));
    let entries = transfers.each_ref().map(|(id, cents, text)| (*id, *cents, text.as_str()));
    shop.client.import_statement(statement(("03", 0), &entries, 0)).await?;
    // 10 - 4, 20 - 5 - 15, 30 - 30, and 40.
    for (customer, balance) in [("a", "6.00"), ("b", "0.00"), ("c", "0.00"), ("d", "40.00")] {
        assert_eq!(shop.payer(customer).await?.balances[0].balance, balance, "{customer}");
    }
    let request = reckoner_sdk::proto::ItemsRequest { customer: "d".into(), items: vec![d], ..Default::default() };
    shop.client.write_off(request).await?;
    assert_eq!(shop.payer("d").await?.balances[0].balance, "0.00");
    Ok(())
}
