//! Random bills of random customers as papers: whatever a bill holds, its charges in FOCUS, its first page and its
//! transaction come to its payable, to the last digit. The console's tests let programs of others read the files.
//!
//! [`sample`] chooses how many; `RECKONER_FOCUS=DIR` keeps their datasets for a validator.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use reckoner_core::base::money::Money;
use reckoner_core::parties::party::InvoiceLayout;
use reckoner_model::customer::life::bills_of;
use reckoner_model::sample;
use reckoner_rating::adjustments::refund::{check_line, refund_under};
use reckoner_rating::body::bill::{BillBody, LineKind, drawn};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::invoicing::kind::Refund;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::run::{Piece, Totals, render};
use reckoner_render::export::table::{Cell, Row, csv_header};
use reckoner_render::invoice::html;
use reckoner_render::invoice::issued::{Invoice, Seller, kind_of};
use reckoner_render::invoice::itemized::model::ItemizedInvoice;
use reckoner_render::invoice::summary::{SumKind, summary};

const BILLS: u64 = 1_000;

#[test]
fn every_paper_comes_to_the_payable() {
    let count = sample::seeds(BILLS).count();
    let (folder, datasets) =
        (std::env::var("RECKONER_FOCUS").ok(), [Dataset::CostAndUsage, Dataset::InvoiceDetail, Dataset::Hledger]);
    let mut seller = Seller::default();
    seller.issuer.name = "Example".to_owned();
    let mut compact = Seller::default();
    compact.issuer.layout = InvoiceLayout::Compact;
    let compact = Arc::new(compact);
    let (seller, mut files, mut totals, mut met) = (Arc::new(seller), BTreeMap::new(), Totals::default(), Vec::new());

    for (number, (body, refunded)) in (0..).flat_map(with_refunded).take(count).enumerate() {
        met.extend(body.lines.iter().map(|line| line.kind()).filter(|kind| !met.contains(kind)).collect::<Vec<_>>());
        let refunds = refunded.map(|own| Box::new(invoice_of(number, own, &seller)));
        let invoice = Invoice { refunds, ..invoice_of(number, body, &seller) };
        check_first_page(&invoice);
        check_invoice_lines(&invoice);
        let chunk = render(std::slice::from_ref(&invoice), &datasets).unwrap();
        totals.add(&chunk.totals);
        for (dataset, piece) in chunk.pieces {
            check_piece(&invoice, dataset, &piece);
            if folder.is_some() {
                files.entry(dataset).or_insert_with(Vec::new).extend(piece.into_bytes());
            }
        }
        check_compact_layout(invoice, &compact);
    }

    use LineKind::{Credit, Discount, Fee, Prepaid, Shortfall, Tax, TrueUp};
    assert!(
        !sample::is_whole(BILLS)
            || [Credit, Discount, Fee, Prepaid, LineKind::Refund, Shortfall, Tax, TrueUp]
                .iter()
                .all(|kind| met.contains(kind))
    );
    for dataset in datasets.into_iter().chain([Dataset::BillingPeriod]) {
        let Some(folder) = &folder else { break };
        let last = totals.last_piece(dataset).map(Piece::into_bytes);
        let parts = [dataset.columns().map(csv_header), files.remove(&dataset), last];
        std::fs::write(Path::new(folder).join(dataset.file_name()), parts.map(Option::unwrap_or_default).concat())
            .unwrap();
    }
}

#[test]
fn the_credit_notes_of_a_whole_bill_clear_its_receivable_and_every_tax_account() {
    let seller = Arc::new(Seller::default());
    let is_taxed = |own: &BillBody| own.lines.iter().any(|line| line.kind() == LineKind::Tax && line.amount.0 > 0);
    let bills = (0..).flat_map(bills_of).filter(|own| has_only_charges(own) && is_taxed(own) && own.payable.0 > 0);
    for bill in bills.take(40) {
        let unit = 10_i128.pow(12 - bill.currency.minor_unit());
        let (payer, amount) = (bill.payer.clone(), Money((bill.payable.0 / unit / 7 + 1) * unit));
        let asked = Refund {
            payer,
            number: 1,
            amount,
            reason: String::new(),
            reference: String::new(),
            line: None,
            service: None,
            unspent: Vec::new(),
        };

        // The first credit note is for one line, if the bill has one that can be credited by itself.
        let (mut documents, mut line) =
            (vec![bill.clone()], (1..=bill.lines.len() as u32).find(|id| check_line(&bill, *id).is_ok()));
        loop {
            let next = refund_under(
                bill.machine,
                &bill,
                &documents[1..],
                &drawn(&documents, |_| true),
                &Refund { line, ..asked.clone() },
            )
            .unwrap();
            match (next, line.take()) {
                (Some(note), _) => documents.push(note),
                (None, Some(_)) => (),
                (None, None) => break,
            }
        }

        let mut accounts: BTreeMap<String, i128> = BTreeMap::new();
        for body in &documents {
            let refunds = body.refund.is_some().then(|| Box::new(invoice_of(1, bill.clone(), &seller)));
            let invoice = Invoice { refunds, ..invoice_of(2, body.clone(), &seller) };
            let (_, Piece::Text(text)) = render(&[invoice], &[Dataset::Hledger]).unwrap().pieces.remove(0) else {
                panic!()
            };
            for mut words in text.trim_end().lines().skip(1).map(str::split_whitespace) {
                let sum = accounts.entry(words.next().unwrap().to_owned()).or_default();
                *sum += words.next().unwrap().parse::<Money>().unwrap().0;
            }
        }
        accounts.retain(|name, sum| *sum != 0 && (name.starts_with("Liabilities:Tax") || name.starts_with("Assets")));
        assert_eq!(accounts, BTreeMap::new(), "{documents:#?}");
    }
}

/// A credit note reverses only what was paid in money, and neither payouts nor credits for earlier bills.
fn has_only_charges(body: &BillBody) -> bool {
    let mut services: BTreeMap<&str, (i128, bool)> = BTreeMap::new();
    for (line, item) in body.lines.iter().filter_map(|line| Some((line, body.item(line)?))) {
        let (net, is_taxed) = services.entry(&item.series.service).or_default();
        match line.kind() {
            LineKind::Tax => *is_taxed |= !line.amount.is_zero(),
            _ => *net += line.amount.0,
        }
    }
    let is_charge = |(net, is_taxed): &(i128, bool)| *net > 0 || *net == 0 && !is_taxed;
    let is_first = body.refund.is_none() && body.difference.is_none();
    is_first && services.values().all(is_charge) && !body.lines.iter().any(|line| body.is_on_earlier_terms(line))
}

#[test]
fn the_printed_lines_lead_to_the_payable_past_what_was_refunded() {
    let is_plain = |own: &BillBody| own.refund.is_none() && own.already_refunded.is_zero();
    let mut body = (0..).flat_map(bills_of).find(is_plain).unwrap();
    let last_amounts = |body: &BillBody| {
        let page = html::page(&invoice_of(1, body.clone(), &Arc::default())).unwrap();
        let after_total = page.rsplit_once("class=\"total\"").unwrap().1.split("<td class=\"number\">").skip(2);
        after_total.map(|cell| cell.split('<').next().unwrap().parse().unwrap()).collect::<Vec<Money>>()
    };
    assert_eq!(last_amounts(&body), []);
    (body.already_refunded, body.payable) = ("92".parse().unwrap(), "-28".parse().unwrap());
    assert_eq!(last_amounts(&body), [body.already_refunded, body.payable]);
}

/// The bills of a customer, a refund beside the bill that it pays back of.
fn with_refunded(seed: u64) -> Vec<(BillBody, Option<BillBody>)> {
    let all = bills_of(seed);
    let refunded = |own: &BillBody| {
        let hash = own.refund.as_ref()?.body;
        all.iter().find(|bill| body_hash(&encode(bill)) == hash).cloned()
    };
    all.iter().map(|own| (own.clone(), refunded(own))).collect()
}

fn invoice_of(number: usize, body: BillBody, seller: &Arc<Seller>) -> Invoice {
    let kind = if body.refund.is_some() { "refund" } else { "anniversary" }.to_owned();
    let (number, issued_at, seller) = (format!("bill-{number}"), body.cycle.end(), seller.clone());
    Invoice {
        number,
        kind,
        issued_at,
        hash: "0".repeat(64),
        body,
        calendar: Default::default(),
        seller,
        contract: None,
        refunds: None,
        amends: Default::default(),
        invoice_numbers: Default::default(),
        recipient: None,
        is_shadow: false,
    }
}

fn check_first_page(invoice: &Invoice) {
    let (sums, body) = (summary(invoice).unwrap(), &invoice.body);
    assert_eq!(sums.iter().map(|own| own.amount.0).sum::<i128>(), body.payable.0, "{}", invoice.number);

    // Rounding must not hide a mistake: a sum loses half a minor unit at most, and the payable what its own rule says.
    let unit = 10_i128.pow(12 - body.currency.minor_unit());
    let own_rounding = (body.charged().0 - invoice.converted(body.total).unwrap().0).abs();
    let rounding = sums.iter().find(|own| own.kind == SumKind::Rounding).map_or(0, |own| own.amount.0.abs());
    assert!(rounding <= own_rounding + sums.len() as i128 * unit / 2, "{}: {sums:?}", invoice.number);
    assert_eq!(html::page(invoice).unwrap().matches("<td class=\"quiet\">").count(), body.lines.len());
}

/// The lines of the PDF and the e-invoices are rounded, and agree with the summary that the journal posts.
fn check_invoice_lines(invoice: &Invoice) {
    let (itemized, sums) = (ItemizedInvoice::of(invoice).unwrap(), summary(invoice).unwrap());
    let unit = 10_i128.pow(12 - invoice.body.currency.minor_unit());
    let sign = if invoice.body.payable < Money::ZERO { -1 } else { 1 };
    let net = sums.iter().filter(|sum| !sum.is_tax() && sum.kind != SumKind::Rounding).map(|sum| sum.amount.0);
    let lines: i128 = itemized.lines.iter().map(|line| line.amount.0).sum();
    assert_eq!(lines - itemized.settled.0, sign * net.sum::<i128>(), "{itemized:#?} {sums:#?}");

    for line in &itemized.lines {
        let cost = line.units.map_or(line.amount, |(quantity, price)| Money::of(quantity, price).unwrap());
        assert!(line.amount.0 % unit == 0 && (cost.0 - line.amount.0).abs() < unit, "{line:?}");
    }
    for sum in sums.iter().filter(|sum| sum.is_tax()) {
        let tax = itemized.taxes.iter().find(|tax| sum.kind == SumKind::Tax(tax.name.clone(), tax.rate)).unwrap();
        assert_eq!(tax.amount.0, sign * sum.amount.0);
        assert!((tax.base.0 - sign * sum.base.0).abs() <= 2 * unit, "{itemized:#?} {sums:#?}");
    }
}

/// The compact layout has the same totals, and at most one line of credits for each set of tax rates.
fn check_compact_layout(invoice: Invoice, compact: &Arc<Seller>) {
    let detailed = ItemizedInvoice::of(&invoice).unwrap();
    let invoice = Invoice { seller: compact.clone(), ..invoice };
    check_invoice_lines(&invoice);
    let merged = ItemizedInvoice::of(&invoice).unwrap();
    let totals = |itemized: &ItemizedInvoice| (itemized.net, itemized.tax, itemized.rounding, itemized.payable);
    assert_eq!((totals(&merged), &merged.taxes), (totals(&detailed), &detailed.taxes), "{merged:#?}");

    let mut credits = merged.lines.iter().filter(|line| line.name == "Credits applied");
    let mut taxes = BTreeSet::new();
    assert!(credits.all(|line| taxes.insert(&line.taxes)), "{merged:#?}");
    assert_eq!(html::page(&invoice).unwrap().matches("<tr><td>").count(), merged.lines.len());
}

fn check_piece(invoice: &Invoice, dataset: Dataset, piece: &Piece) {
    let (body, number) = (&invoice.body, &invoice.number);
    let rows = match piece {
        Piece::Rows(rows) => rows,
        Piece::Text(text) => {
            let amount = |line: &str| line.split_whitespace().nth(1).unwrap().parse::<Money>().unwrap().0;
            let postings: Vec<i128> = text.trim_end().lines().skip(1).map(amount).collect();
            return assert_eq!((postings[0], postings.iter().sum()), (body.payable.0, 0), "{text}");
        }
    };
    let sum = |column: &str, is_wanted: &dyn Fn(&Row) -> bool| {
        let amount = |row: &Row| if let Some(Cell::Decimal(own)) = row.get(column) { own.0 } else { panic!("{row:?}") };
        rows.iter().filter(|row| is_wanted(row)).map(amount).sum::<i128>()
    };
    assert_eq!(sum("BilledCost", &|_| true), body.payable.0, "{dataset:?} of {number}");

    assert!(
        rows.iter().flat_map(|row| &row.cells).all(|cell| !matches!(cell, Cell::Price(own) if own.0 < 0)),
        "{number}"
    );

    // Discounts make no charge larger, also where a part of it comes back on the same bill.
    let is_raised = body.difference.is_some() || body.lines.iter().any(|line| kind_of(line) == LineKind::Surcharge);
    for row in rows.iter().filter(|_| dataset == Dataset::CostAndUsage && !is_raised) {
        let size = |column| if let Some(Cell::Decimal(own)) = row.get(column) { own.0.abs() } else { 0 };
        assert!(size("EffectiveCost") <= size("ListCost"), "{number}: {row:?}");
    }

    // The rows that lines have made come to the lines, without help from the row of rounding.
    if dataset == Dataset::CostAndUsage && body.exchange.is_none() {
        let of_kind =
            |kind| body.lines.iter().filter(|line| line.kind() == kind).map(|line| line.amount.0).sum::<i128>();
        let is = |category: &'static str| move |row: &Row| row.get("ChargeCategory") == Some(&category.into());
        assert_eq!(sum("BilledCost", &|row| row.get("x_Line") != Some(&Cell::Null)), body.total.0, "{number}");
        assert_eq!(sum("ListCost", &is("Usage")), of_kind(LineKind::Usage), "{number}");
        assert_eq!(sum("BilledCost", &is("Tax")), of_kind(LineKind::Tax), "{number}");
    }
}
