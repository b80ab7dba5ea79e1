//! Every format of an invoice states how the ledger will have it paid.

use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::print::{Format, print};
use reckoner_sdk::task::Offload;
use reckoner_tests::shop::Shop;
use serde_json::json;

use super::e_invoices::{CATALOGUE, VAT, check_officially, customer};

const MANDATE: &str = "--debit IE29AIBK93115212345678 --holder Amt --mandate M-1 --signed 2026-09-01";
const ACCOUNT: &str = "DE89370400440532013000";

/// Each customer is a German authority that gets XRechnung. Its 3,000 searches cost 99.90 + 18.98 VAT = 118.88. The
/// bills are issued on 3 October and are due on Monday, 2 November.
async fn issue_bills(catalogue: &str) -> anyhow::Result<Shop> {
    let shop = Shop::open(1, 1, json!({})).await?;
    let terms = "terms: [{ name: standard }, { name: manual, collect: false }]\nmeters:";
    let mut documents = catalogue.replace("meters:", terms);
    let mut usage = "id,account,service,usage_type,quantity,start\n".to_owned();
    for id in ["debit", "card", "manual", "gains", "loses", "cash", "part"] {
        let buyer = customer(id, VAT).replace("GR, tax_id: EL123456789", "DE, e_invoice_profile: xrechnung");
        documents += &buyer.replace("PO-1", "991-33333TEST-33");
        usage += &format!("{id},{id},api,calls,3000,2026-09-05\n");
    }
    shop.run(&format!("apply -f {}", shop.file("store.yaml", &documents)?)).await?;
    shop.run(&format!("usage push -f {}", shop.file("usage.csv", &usage)?)).await?;

    for id in ["debit", "manual", "loses", "part"] {
        shop.run(&format!("instruments add giro --customer {id} {MANDATE}")).await?;
    }
    shop.run("instruments add visa --customer card --card tok_visa").await?;
    shop.run("payers set --customer manual --terms manual").await?;
    shop.run("payments receive --customer cash --reference early --amount 200").await?;
    shop.run("payments receive --customer part --reference early --amount 18.88").await?;
    shop.bill(1).await?;
    Ok(shop)
}

async fn printed(shop: &Shop, customer: &str, format: Format) -> anyhow::Result<String> {
    let reader = InvoiceReader::new(shop.client.clone(), Offload::in_place());
    let invoice = reader.one(&customer.parse()?, &format!("{customer}-0001")).await?;
    Ok(String::from_utf8(print(&invoice, format)?.bytes)?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_invoice_that_nothing_collects_asks_for_a_transfer() -> anyhow::Result<()> {
    let shop = issue_bills(CATALOGUE).await?;
    shop.run(&format!("instruments add giro --customer gains {MANDATE}")).await?;
    shop.run("instruments remove giro --customer loses").await?;

    let by_transfer = "<p>By transfer to DE89 3704 0044 0532 0130 00</p>";
    let by_debit = "<p>Amount: EUR 118.88</p><p>Collection date: 2026-11-02</p><p>Bank account: IE...5678</p>\
                    <p>Mandate reference: M-1</p><p>Creditor identifier: DE98ZZZ09999999999</p>";
    for (customer, expected) in [
        ("debit", by_debit),
        ("gains", by_debit),
        ("manual", by_transfer),
        ("loses", by_transfer),
        ("card", "charged to your card"),
        ("cash", "<p>Already paid: EUR 118.88</p><p>Left to pay: EUR 0.00</p>"),
        ("part", "<p>Amount: EUR 100.00</p>"),
    ] {
        let page = printed(&shop, customer, Format::Html).await?;
        assert!(page.contains(expected) && page.contains(by_transfer) == (expected == by_transfer), "{page}");
    }

    // A payment as announced changes nothing, and a credit note asks for none.
    let before = printed(&shop, "manual", Format::Xml).await?;
    shop.run("payments receive --customer manual --reference late --amount 118.88 --bank").await?;
    assert_eq!(printed(&shop, "manual", Format::XRechnung).await?, before);
    shop.run("bills refund --customer cash --bill cash-0001 --amount 11.90 --reason outage").await?;
    shop.run("payments receive --customer loses --reference cash --amount 118.88").await?;

    let transfer = json!({ "means": "30", "iban": ACCOUNT, "mandate": "", "creditor": "", "payable": "118.88" });
    let debit = json!({
        "means": "59", "iban": "", "mandate": "M-1", "debited": "IE...5678", "creditor": "DE98ZZZ09999999999",
        "xrechnung means": "59", "peppol addresses": "DE123456789; 991-33333TEST-33",
    });
    let expected = [
        ("debit-0001", debit.clone()),
        ("gains-0001", debit),
        ("manual-0001", transfer),
        ("loses-0001", json!({ "means": "", "prepaid": "118.88", "payable": "0.00" })),
        ("card-0001", json!({ "means": "48", "peppol means": "68", "xrechnung means": "68", "iban": "" })),
        ("cash-0001", json!({ "means": "", "peppol means": "1", "prepaid": "118.88", "payable": "0.00" })),
        ("cash-0002", json!({ "type": "381", "means": "", "iban": "", "payable": "11.90" })),
        ("part-0001", json!({ "means": "59", "prepaid": "18.88", "payable": "100.00" })),
    ];
    check_officially(&shop, "payments", &expected).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bank_file_supplies_the_creditor_identifier() -> anyhow::Result<()> {
    let shop = issue_bills(&CATALOGUE.replace("creditor_id:", "#")).await?;
    assert!(printed(&shop, "debit", Format::Ubl).await?.contains("<cbc:PaymentMeansCode>59<"));
    let error = printed(&shop, "debit", Format::XRechnung).await.unwrap_err().to_string();
    assert!(error.contains("`creditor_id`"), "{error}");

    shop.run("payments pay --customer debit --reference now").await?;
    let creditor = format!("--creditor Store --iban {ACCOUNT} --creditor-id DE98ZZZ09999999999");
    shop.run(&format!("bank file first --out {} {creditor}", shop.folder.path().join("first.xml").display())).await?;
    assert!(printed(&shop, "debit", Format::XRechnung).await?.contains("\"SEPA\">DE98ZZZ09999999999<"));
    Ok(())
}
