//! Reads a long PDF invoice back with poppler.

use reckoner_core::base::money::Money;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::print::{Format, print};
use reckoner_sdk::task::Offload;
use reckoner_tests::shop::Shop;
use reckoner_tests::skip;
use serde_json::json;

use super::e_invoices::{CATALOGUE, VAT, customer};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_printed_lines_of_all_pages_add_up() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    let documents = CATALOGUE.replace("Searches", "Поиск\u{50000}") + &customer("acme", VAT);
    let records = (0..45).map(|index| format!("u{index},acme,api,calls,region-{index},1,2026-09-05\n"));
    let usage = format!("id,account,service,usage_type,region,quantity,start\n{}", String::from_iter(records));
    shop.run(&format!("apply -f {}", shop.file("store.yaml", &documents)?)).await?;
    shop.run(&format!("usage push -f {}", shop.file("usage.csv", &usage)?)).await?;
    shop.bill(1).await?;

    let reader = InvoiceReader::new(shop.client.clone(), Offload::in_place());
    let mut invoice = reader.one(&"acme".parse()?, "acme-0001").await?;
    invoice.invoice_numbers.insert("acme-0001".to_owned(), "2026/17".to_owned());
    for format in [Format::Html, Format::Ubl, Format::Cii] {
        let text = String::from_utf8(print(&invoice, format)?.bytes)?;
        assert!(text.contains(">2026/17<") && !text.contains("acme-0001"), "{text}");
    }
    let (pdf, path) = (print(&invoice, Format::Pdf)?, shop.folder.path().join("invoice.pdf"));
    assert!(pdf.bytes == print(&invoice, Format::FacturX)?.bytes);
    assert!(matches!(&pdf.warnings[..], [warning] if warning.contains("no installed font")));

    std::fs::write(&path, pdf.bytes)?;
    let Some(mut pdftotext) = skip::program("pdftotext") else { return Ok(()) };
    let output = pdftotext.arg("-layout").arg(&path).arg("-").output()?;
    let text = String::from_utf8(output.stdout)?;
    let pages: Vec<String> = text.split_terminator('\x0c').map(|page| page.replace([' ', '\n'], "")).collect();
    assert_eq!(pages.len(), 3);
    for (page, number) in pages.iter().zip(1..) {
        assert!(page.contains("DescriptionQuantityRateTaxAmount,EUR"), "{page}");
        assert!(page.ends_with(&format!("2026/17·{:.16}{number}/3", invoice.hash)), "{page}");
    }
    assert!(text.contains("Αιγαίο ΑΕ") && text.contains("2026-09-01 – 2026-09-30 · region-44"), "{text}");

    // 45 × 0.0333 = 1.4985, with a tax of 0.2847. Lines that were rounded separately would come to 1.35.
    let lines = text.lines().filter(|line| line.contains("Поиск[U+50000]"));
    let amounts = lines.map(|line| line.rsplit(' ').next().unwrap().parse::<Money>().unwrap().0);
    assert_eq!(Money(amounts.sum()), "1.50".parse()?);
    assert!(pages[2].contains("Subtotal1.50VAT,19%of1.500.28AmountdueEUR1.78"), "{text}");
    Ok(())
}
