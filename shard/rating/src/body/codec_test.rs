//! What the encoding of bills is made of.

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::series::SeriesKey;

use super::*;
use crate::body::bill::{CounterValue, RemovedUsage, Source};
use crate::body::wire::{Figures, narrow, stage_number, stage_of, wide};

#[test]
fn integers_of_any_size_and_sign_come_back() {
    for value in [0, 1, -1, 63, -64, i128::from(u64::MAX), -i128::from(u64::MAX) - 1, i128::MAX, i128::MIN] {
        assert_eq!(narrow(&wide(value)), value);
    }
}

#[test]
fn stages_have_numbers_of_their_own() {
    for stage in reckoner_core::pricing::order::DEFAULT_ORDER {
        assert_eq!(stage_of(stage_number(stage)), Some(stage));
    }
    assert_eq!(stage_of(0), None);
}

/// A bill of `acme` with one item of 2.5 units in 3 records, and one line that has them for free.
fn small_body() -> wire::Body {
    let mut figures = Figures::default();
    figures.item((2_500, 3), "2.5".parse().unwrap());
    figures.line(None, Some("2.5".parse().unwrap()), Money::ZERO);
    let cycle = "2024-09".parse::<CycleId>().unwrap().ordinal();
    wire::Body {
        format: BODY_FORMAT,
        strings: ["USD", "prices", "s3", "storage", "", "gb"].map(str::to_owned).into(),
        currency: 1,
        cycle,
        catalogue: wire::Version { name: 2, effective: cycle, hash: vec![7; 32] },
        dimensions: vec![wire::Dimensions { service: 3, usage_type: 4, operation: 5, region: 5, attributes: vec![] }],
        items: vec![wire::Item { account: 0, dimensions: 0, meter: Some(4), sku: 4, unit: 6, scale: 3 }],
        sources: vec![wire::Source { kind: 1, id: 4, ..Default::default() }],
        lines: vec![wire::Line { stage: 3, item: Some(0), has_quantity: true, ..Default::default() }],
        root: "acme".to_owned(),
        item_figures: figures.items,
        line_figures: figures.lines,
        ..Default::default()
    }
}

#[test]
fn figures_find_their_items_and_lines() {
    let bytes = small_body().encode_to_vec();
    let body = decode(&bytes).unwrap();
    let (item, line) = (&body.items[0], &body.lines[0]);
    assert_eq!([&body.root, &body.payer, &item.series.account].map(|own| own.as_str()), ["acme"; 3]);
    assert_eq!(item.counted, CounterValue { value: 2_500, scale: 3, records: 3 });
    assert_eq!((item.quantity.to_string(), line.quantity), ("2.5".to_owned(), Some(item.quantity)));
    assert_eq!(encode(&body), bytes);
}

#[test]
fn a_body_with_a_figure_too_few_or_too_many_is_malformed() {
    let changes: [fn(&mut wire::Body); 5] = [
        |body| body.item_figures.push(0),
        |body| body.line_figures.push(0),
        |body| _ = body.item_figures.pop(),
        |body| _ = body.line_figures.pop(),
        |body| body.lines[0].has_quantity = false,
    ];
    for (at, change) in changes.into_iter().enumerate() {
        let mut body = small_body();
        change(&mut body);
        assert!(matches!(decode(&body.encode_to_vec()), Err(CodecError::Malformed(_))), "change {at}");
    }
}

/// The encoder does not use the messages, so each of their fields is compared here.
#[test]
fn the_encoder_writes_every_field_as_the_messages_do() {
    use reckoner_core::pricing::pool::SplitKey;
    use reckoner_core::usage::series::SeriesKey;

    use crate::body::bill::{
        BalanceChange, ContractVersion, Difference, Line, PoolSlice, PricePart, RefundedBill, SharedPool, Source, Tier,
        UnpricedReason, UnpricedUsage,
    };

    fn of<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
        text.parse().unwrap()
    }
    let mut body = decode(&small_body().encode_to_vec()).unwrap();
    let (large, tier) = (Money(i128::MIN / 3), Tier { index: 2, begin: of("5"), end: Some(of("9")) });
    let series = SeriesKey::new(of("lab"), "s3", "", "put", "eu", vec![("class".into(), "x".repeat(128))]);
    let (period, line) = (body.cycle.period(), body.lines[0].clone());
    let sources = [
        Source::Price { price: of("p"), tier, package: Some(of("10")) },
        Source::PricePart { price: of("p"), part: PricePart::Minimum { least: large } },
        Source::Fee { fee: of("fee"), subscription: of("main"), of: period, part: period },
        Source::Clause { clause: of("vat"), text: "VAT".into(), base: large, tier: Some(tier), drawn: true },
        Source::Refund { number: 300 },
    ];
    for (id, source) in (2..).zip(sources) {
        body.lines.push(Line { id, source, rate: Some(of("0")), pool: Some(0), slice: Some(1), ..line.clone() });
    }
    let slices = vec![PoolSlice { tier, quantity: of("4"), rate: of("0.1"), amount: large }; 4];
    let keys = vec![(SplitKey::Customer, "acme".into()), (SplitKey::Attribute("class".into()), "y".into())];
    body.pools.push(SharedPool { id: of("p"), keys, quantity: of("9"), slices });
    body.items[0].series = series.clone();
    let (meter, counted, reason) = (of("m"), body.items[0].counted, UnpricedReason::NoSku);
    body.unpriced.push(UnpricedUsage { series, meter, counted, reason });
    body.balances.push(BalanceChange { key: of("credit/promo"), before: Money::ZERO, change: large });
    let (reason, reference) = ("why".into(), "r".into());
    body.refund = Some(RefundedBill {
        number: 1,
        body: [1; 32],
        asked: large,
        left: large,
        reason,
        reference,
        unspent: vec![("prepaid".parse().unwrap(), large)],
    });
    body.difference = Some(Difference {
        interim: true,
        earlier: vec![[2; 32]],
        credit_rules: Some(3),
        absorbs_credits: true,
        removed_usage: vec![RemovedUsage { counter: 7, quantity: 40 }],
    });
    let basis = serde_json::from_str(
        r#"{"residence":{"country":"ZW","has_tax_id":true},"location":{"city":"Harare"},"overrides":["d"]}"#,
    )
    .unwrap();
    body.contract = Some(ContractVersion { effective: body.cycle, hash: [3; 32], basis });
    body.stages = reckoner_core::pricing::order::DEFAULT_ORDER.into();
    (body.payer, body.pro_forma, body.until) = (of("payer"), Some(of("group")), Some(period.from));
    (body.machine, body.already_refunded, body.total) = (2, large, large);

    let mut encoder = Encoder::default();
    let bytes = encoder.encode(&body).to_vec();
    assert_eq!(wire::Body::decode(&bytes[..]).unwrap().encode_to_vec(), bytes);
    assert_eq!(decode(&bytes).unwrap(), body);

    // From the third time on the layout is a kept one. Some customers are named like a service or a SKU.
    for (round, root) in (0..).zip(["acme", "other", "s3", "storage", "acme"].repeat(4)) {
        (body.root, body.lines[1].amount) = (of(root), Money(round << 50));
        body.pools[0].keys[0].1 = root.to_owned();
        assert_eq!(encoder.encode(&body), encode(&body), "{root} in round {round}");
        assert_eq!(decode(encoder.encode(&body)).unwrap(), body);
    }
    let small = small_body().encode_to_vec();
    assert_eq!(encoder.encode(&decode(&small).unwrap()), small, "nothing is left of the bill before");
}

/// An encoder remembers names and sources from bill to bill. Here they return in other roles and other orders.
#[test]
fn a_used_encoder_writes_the_same_bytes_as_a_new_one() {
    let (first, mut encoder) = (decode(&small_body().encode_to_vec()).unwrap(), Encoder::default());
    let names =
        ["acme", "s3", "storage", "gb", "a name of more than sixteen bytes", "a name of MORE than sixteen bytes"];
    let name = |number: usize| names[number % names.len()];
    for number in 0..9_000 {
        let mut body = first.clone();
        body.root = name(number).parse().unwrap();
        let (mut item, mut line) = (body.items[0].clone(), body.lines[0].clone());
        (item.sku, item.unit) = (name(number / 6).parse().unwrap(), name(number / 36).into());
        item.meter = (number % 5 > 0).then(|| name(number / 7).parse().unwrap());
        if number % 4 > 0 {
            let attributes = vec![(format!("key {number}"), name(number / 2).to_owned())];
            item.series = SeriesKey::new(body.root.clone(), name(number / 3), "", "", "", attributes);
        }
        let (clause, text) = (name(number / 5).parse().unwrap(), name(number / 11).into());
        line.source = Source::Clause { clause, text, base: Money(number as i128), tier: None, drawn: number % 13 == 0 };
        (line.id, line.rate) = (2, (number % 3 > 0).then_some(Rate((number as i128 % 2) << 64)));
        body.items.insert(number % 2, item);
        body.lines.push(line);

        let bytes = encoder.encode(&body).to_vec();
        assert_eq!(bytes, encode(&body));
        assert_eq!(wire::Body::decode(&bytes[..]).unwrap().encode_to_vec(), bytes);
        assert_eq!(decode(&bytes).unwrap(), body);
    }
}

/// The encoder sets the taxes of a customer with a location apart from the layout. Here they repeat, equal an earlier
/// source, and have the text of a SKU or of the customer's name.
#[test]
fn a_location_changes_no_other_byte_of_a_bill() {
    use reckoner_core::pricing::order::Stage;

    use crate::body::bill::{ContractVersion, Line};

    let (first, mut encoder) = (decode(&small_body().encode_to_vec()).unwrap(), Encoder::default());
    let texts = ["State tax", "County tax", "City tax", "storage", "acme"];
    for number in 0..3_125 {
        let mut body = first.clone();
        for (place, stage) in (0..).zip([Stage::Usage, Stage::Tax, Stage::Tax, Stage::Usage, Stage::Tax]) {
            let (clause, text) = ("tax".parse().unwrap(), texts[number / 5_usize.pow(place) % 5].into());
            let source = Source::Clause { clause, text, base: Money::ONE, tier: None, drawn: false };
            body.lines.push(Line { id: place + 2, stage, source, ..first.lines[0].clone() });
        }
        let [located, elsewhere] = [r#"{"location":{"city":"Reno"}}"#, "{}"].map(|basis| {
            let basis = serde_json::from_str(basis).unwrap();
            BillBody { contract: Some(ContractVersion { effective: body.cycle, hash: [3; 32], basis }), ..body.clone() }
        });

        let mut message = wire::Body::decode(encoder.encode(&located)).unwrap();
        assert_eq!(std::mem::take(&mut message.location), "||RENO");
        assert_eq!(message.encode_to_vec(), encode(&elsewhere), "bill {number}");
    }
}
