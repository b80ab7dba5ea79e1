//! Assigns rows to bills where only their numbers of records can tell them apart, as under a clock that stands still.

use std::sync::Arc;

use reckoner_core::base::id::{AccountId, Currency, MeterId, SkuId};
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::{CycleId, SECOND, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::usage::series::SeriesKey;
use reckoner_files::archive::Row;
use reckoner_rating::body::bill::{BillBody, CatalogueVersion, CounterValue, Difference, Item};

use super::bill_rows::{BillRows, Cutoff};
use super::meters::Meters;

fn cycle() -> CycleId {
    CycleId::new(2026, 9).unwrap()
}

fn at(second: i64) -> Timestamp {
    Timestamp(cycle().start().0 + second * SECOND)
}

pub(super) fn row(position: u64, second: i64, quantity: i128) -> Row<'static> {
    let quantity = Some(quantity * Quantity::ONE.0);
    Row {
        cycle: cycle(),
        id: Some("a"),
        account: "lumen",
        service: "llm",
        usage_type: "tokens",
        operation: "",
        region: "",
        quantity,
        start: at(0),
        end: None,
        attributes: None,
        amount: None,
        corrects: None,
        customer: "lumen",
        producer: "gateway",
        sequence: None,
        meter: "tokens",
        received: at(second),
        late: false,
        position,
        counted: quantity,
        restated: false,
        properties: None,
    }
}

fn meters() -> Meters {
    let document = br#"{"kind": "Catalogue", "name": "list", "effective": "2026-01", "currency": "USD",
        "meters": [{"id": "tokens", "service": "llm", "usage_type": "tokens"}],
        "skus": [{"id": "tokens", "match": {"usage_type": "tokens"}, "unit": "tokens", "rate": "1"}]}"#;
    Meters(vec![Arc::new(Catalogue::compile(&CatalogueDocument::from_json(document).unwrap()).unwrap())])
}

/// A bill's quantity and number of records, the indexes of the bills that it subtracts, and the second of its cutoff.
type BillCase = (i128, u64, &'static [u8], i64);

fn body((value, records, earlier, _): BillCase, catalogue: &Catalogue) -> BillBody {
    let root = AccountId::new("lumen").unwrap();
    let item = Item {
        series: SeriesKey::new(root.clone(), "llm", "tokens", "", "", Vec::new()),
        meter: Some(MeterId::new("tokens").unwrap()),
        sku: SkuId::new("tokens").unwrap(),
        unit: "tokens".into(),
        counted: CounterValue { value, scale: 0, records },
        quantity: Quantity(value * Quantity::ONE.0),
    };
    BillBody {
        payer: root.clone(),
        root,
        pro_forma: None,
        currency: Currency::new("USD").unwrap(),
        exchange: None,
        cycle: cycle(),
        until: None,
        catalogue: CatalogueVersion { name: catalogue.name.clone(), effective: cycle(), hash: catalogue.hash },
        contract: None,
        machine: 3,
        stages: Vec::new(),
        difference: Some(Difference {
            earlier: earlier.iter().map(|bill| [*bill; 32]).collect(),
            ..Difference::default()
        }),
        refund: None,
        items: vec![item],
        pools: Vec::new(),
        lines: Vec::new(),
        unpriced: Vec::new(),
        balances: Vec::new(),
        total: Money::ZERO,
        already_refunded: Money::ZERO,
        payable: Money::ZERO,
    }
}

/// The positions of each bill's rows. Rows are given by their second and their quantity.
fn positions(bills: &[BillCase], rows: &[(i64, i128)]) -> Vec<Vec<u64>> {
    let (meters, rows) = (meters(), Vec::from_iter(rows.iter().zip(0..).map(|(case, at)| row(at, case.0, case.1))));
    let rows_of = |last: usize| {
        let mut selected = BillRows::new(&body(bills[last], &meters.0[0]), None, &meters).unwrap();
        for (index, bill) in bills[..=last].iter().enumerate() {
            let cutoff = Cutoff { on_time: at(bill.3), late: at(bill.3) };
            selected.push_bill(&body(*bill, &meters.0[0]), [index as u8; 32], cutoff, &meters);
        }
        selected
    };
    let of_bill = |last: usize| {
        let mut first_page = rows_of(last);
        let taken = Vec::from_iter(rows.iter().filter(|row| first_page.takes(row, &meters)).map(|row| row.position));
        // A later page can start at any row.
        for row in &rows {
            let mut later_page = rows_of(last);
            later_page.resume(first_page.tie_ends.clone());
            assert_eq!(later_page.takes(row, &meters), taken.contains(&row.position));
        }
        taken
    };
    (0..bills.len()).map(of_bill).collect()
}

#[test]
fn each_bill_takes_the_next_rows() {
    // The third bill replaces the first, and takes one more row.
    let bills: [BillCase; 3] = [(30, 2, &[], 0), (40, 1, &[0], 0), (110, 3, &[1], 0)];
    let rows = [(0, 10), (0, 20), (0, 40), (0, 80), (0, 160)];
    assert_eq!(positions(&bills, &rows), [vec![0, 1], vec![2], vec![0, 1, 3]]);
}

#[test]
fn a_bill_that_takes_all_usage_back_has_the_corrections() {
    // The second bill has no number of records, so the third counts 4 - 1.
    let bills: [BillCase; 3] = [(10, 1, &[], 0), (-10, 0, &[0], 0), (5, 3, &[0, 1], 0)];
    assert_eq!(positions(&bills, &[(0, 10), (0, -4), (0, -6), (0, 5), (0, 7)]), [vec![0], vec![1, 2], vec![3]]);
}

#[test]
fn missing_rows_do_not_shift_later_ones_to_an_earlier_bill() {
    let bills: [BillCase; 2] = [(30, 2, &[], 5), (40, 1, &[0], 9)];
    assert_eq!(positions(&bills, &[(4, 20), (6, 40), (10, 80)]), [vec![0], vec![1]]);
}
