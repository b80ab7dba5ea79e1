//! Profiles, shared terms, grants, meter versions and end dates survive resharding on three nodes.

use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_sdk::proto::SearchCustomersRequest;
use reckoner_sdk::task::Offload;
use reckoner_tests::shop::Shop;
use serde_json::json;

const DOCUMENTS: &str = "
kind: Catalogue
name: eu
currency: EUR
effective: 2026-09
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: 1 }]
---
kind: TaxRates
catalogue: eu
effective: 2026-09
rates: [{ name: TVA, countries: [FR], percent: 20 }, { name: VAT, percent: 22 }]
---
kind: SharedContract
name: starter
catalogue: eu
effective: 2026-09
clauses: [{ id: launch, mechanism: percent, kind: cross_service, percent: 10 }]
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn customer_data_moves_with_its_slot() -> anyhow::Result<()> {
    let (shop, names) = (Shop::open(3, 1, json!({})).await?, ["moving", "credited", "leaving", "unused"]);
    shop.run(&format!("apply -f {}", shop.file("september.yaml", DOCUMENTS)?)).await?;
    for name in names {
        let terms = "--catalogue eu --contract starter --close manual";
        shop.run(&format!("customers create {name} --name Café-{name} --country FR {terms}")).await?;
    }
    let calls = || names[..3].iter().map(|name| ((*name).to_owned(), "eu", 100));
    shop.count(calls()).await?;
    shop.run("customers credit credited --id welcome --amount 150").await?;
    shop.run("customers delete unused").await?;
    let october =
        DOCUMENTS.replace("2026-09", "2026-10").replace("22", "24").replace("calls }]", "calls, bucket: day }]");
    shop.run(&format!("apply -f {}", shop.file("october.yaml", &october)?)).await?;

    shop.clock.go("2026-10-03");
    shop.run("cycles close --all --cycle 2026-09").await?;
    shop.run("customers update moving --name Kohvik --country EE").await?;
    shop.run("customers end leaving --on 2026-10-11").await?;
    shop.count(calls()).await?;
    shop.run("cluster shards scale 3 --apply --watch").await?;
    shop.clock.go("2026-11-03");
    shop.run("cycles close --all --cycle 2026-10").await?;

    // 100 less 10% is 90, with 20% or 24% of tax. The credit leaves nothing, and then 50 less 10%.
    let reader = InvoiceReader::new(shop.client.clone(), Offload::in_place());
    for (customer, number, recipient, payable) in [
        ("moving", 1, "Café-moving", "108"),
        ("moving", 2, "Kohvik", "111.6"),
        ("credited", 1, "Café-credited", "0"),
        ("credited", 2, "Café-credited", "54"),
        ("leaving", 2, "Café-leaving", "108"),
    ] {
        let invoice = reader.one(&customer.parse()?, &format!("{customer}-{number:04}")).await?;
        assert_eq!((invoice.payer_name(), &*invoice.body.payable.to_string()), (recipient, payable));
        let file = shop.folder.path().join(&invoice.number).display().to_string();
        shop.run(&format!("bills export --customer {customer} --cycle {} --out {file}", invoice.body.cycle)).await?;
        shop.run(&format!("bills verify {file}")).await?;
    }

    let search = |page_token| SearchCustomersRequest { query: "CAFE".into(), page_size: 1, page_token };
    let first = shop.client.search_customers(search(String::new())).await?;
    let second = shop.client.search_customers(search(first.next_page_token)).await?;
    let found = first.customers.iter().chain(&second.customers).map(|own| (&*own.customer, &*own.ends_on));
    assert_eq!(Vec::from_iter(found), [("credited", ""), ("leaving", "2026-10-11")]);
    assert_eq!(second.next_page_token, "");
    Ok(())
}
