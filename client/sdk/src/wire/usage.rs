//! Rows of usage and their verdicts.

use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::money::{Excess, Money, Quantity};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::usage::correction::RecordReference;
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::verdict::Verdict;

use super::refusals::refusal;
use crate::proto;
use crate::record_text::quantity_or_text;
use crate::text_value::MaybeText;

/// A record as a row of strings; `sequence` is 0 for a producer by id.
pub fn row(record: &UsageRecord, sequence: u64) -> proto::UsageRow {
    let reference = record.corrects.as_deref().map(|text| RecordReference::decode(text.as_bytes()));
    proto::UsageRow {
        id: record.id.clone(),
        sequence,
        account: record.account.to_string(),
        service: record.service.clone(),
        usage_type: record.usage_type.clone(),
        operation: record.operation.clone(),
        region: record.region.clone(),
        quantity: record.excess[0].print(record.quantity.0),
        start_ns: record.start.0,
        end_ns: record.end.map(|end| end.0),
        attributes: attributes(record.attributes.iter()),
        amount: record.amount.map(|amount| record.excess[1].print(amount.0)),
        corrects: reference.map(|reference| String::from_utf8_lossy(reference.id).into_owned()),
        properties: String::new(),
        was: reference.and_then(|reference| reference.was).map(|was| was.to_string()),
        corrects_producer: reference.map_or("", |reference| reference.producer).to_owned(),
        bucket_records: reference.and_then(|reference| reference.bucket_records),
    }
}

/// The same with properties for the usage archive: a JSON object, or an empty text.
pub fn row_with_properties(record: &UsageRecord, sequence: u64, properties: &str) -> proto::UsageRow {
    proto::UsageRow { properties: properties.to_owned(), ..row(record, sequence) }
}

/// A row of strings as a record; refused where a name or number is none.
pub fn record(row: &proto::UsageRow) -> Result<UsageRecord, Refusal> {
    record_with_text(row)?.resolve(|_| false)
}

/// The same as [`record`], but the quantity may be a text.
pub fn record_with_text(row: &proto::UsageRow) -> Result<MaybeText<UsageRecord>, Refusal> {
    let invalid = |what: &str, why: String| Refusal::new(Reason::InvalidValue, format!("{what}: {why}"));
    let mut attributes = std::collections::BTreeMap::new();
    for attribute in &row.attributes {
        if attributes.insert(attribute.name.clone(), attribute.value.clone()).is_some() {
            return Err(invalid("attributes", format!("'{}' appears twice; specify it only once", attribute.name)));
        }
    }
    if row.quantity.is_empty() {
        return Err(Refusal::new(Reason::InvalidValue, "quantity is missing"));
    }
    let MaybeText { record: (quantity, excess), unless_unique, exact_id } = quantity_or_text(&row.quantity);
    let amount =
        row.amount.as_deref().map(Excess::parse).transpose().map_err(|bad| invalid("amount", bad.to_string()))?;
    let was =
        row.was.as_deref().map(str::parse::<Quantity>).transpose().map_err(|bad| invalid("was", bad.to_string()))?;
    let details =
        RecordReference { id: &[], producer: &row.corrects_producer, was, bucket_records: row.bucket_records };
    if details.has_details() && row.corrects.is_none() {
        return Err(invalid(
            "corrects",
            "it is missing, but the record has `was` or another field of a correction".into(),
        ));
    }
    if !details.producer.is_empty() {
        ProducerId::new(details.producer).map_err(|bad| invalid("corrects_producer", bad.to_string()))?;
    }
    let record = UsageRecord {
        id: row.id.clone(),
        account: AccountId::new(&row.account).map_err(|bad| invalid("account", bad.to_string()))?,
        service: row.service.clone(),
        usage_type: row.usage_type.clone(),
        operation: row.operation.clone(),
        region: row.region.clone(),
        quantity: Quantity(quantity),
        start: Timestamp(row.start_ns),
        end: row.end_ns.map(Timestamp),
        attributes,
        amount: amount.map(|(amount, _)| Money(amount)),
        excess: [excess, amount.unwrap_or_default().1],
        corrects: row.corrects.as_deref().map(|id| RecordReference { id: id.as_bytes(), ..details }.encode()),
    };
    record.check()?;
    Ok(MaybeText { record, unless_unique, exact_id })
}

/// Name and value pairs as the contract carries them.
pub fn attributes<'a>(pairs: impl Iterator<Item = (&'a String, &'a String)>) -> Vec<proto::Attribute> {
    pairs.map(|(name, value)| proto::Attribute { name: name.clone(), value: value.clone() }).collect()
}

/// Verdicts of rows in order, neighbours with the same verdict together.
#[derive(Debug, Default)]
pub struct RowVerdicts {
    rows: Vec<proto::RowVerdict>,
    next: u32,
}

impl RowVerdicts {
    /// The verdict of the next row.
    pub fn push(&mut self, verdict: &Verdict) {
        let (kind, why) = match verdict {
            Verdict::Accepted { late: false } => (proto::VerdictKind::Accepted, None),
            Verdict::Accepted { late: true } => (proto::VerdictKind::Late, None),
            Verdict::Duplicate => (proto::VerdictKind::Duplicate, None),
            Verdict::Refused(why) if why.reason.heals() => (proto::VerdictKind::Retry, Some(refusal(why))),
            Verdict::Refused(why) => (proto::VerdictKind::Refused, Some(refusal(why))),
        };
        let first = self.next;
        self.next += 1;
        if let Some(last) = self.rows.last_mut()
            && last.kind == i32::from(kind)
            && last.refusal == why
        {
            last.count += 1;
            return;
        }
        self.rows.push(proto::RowVerdict { first, count: 1, kind: kind.into(), refusal: why });
    }

    /// All of them.
    pub fn finish(self) -> Vec<proto::RowVerdict> {
        self.rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example() -> UsageRecord {
        serde_json::from_str(
            r#"{"id":"r-1","account":"a","service":"s","usage_type":"u","region":"eu","quantity":"1.50",
                "start":"2024-09-18T22:00:00Z","end":"2024-09-18T23:00:00Z","attributes":{"k":"v"},"amount":"0.10",
                "corrects":"r-0"}"#,
        )
        .unwrap()
    }

    #[test]
    fn a_row_reads_as_it_was_written() {
        let record = example();
        assert_eq!(super::record(&row(&record, 7)).unwrap(), record);
        assert_eq!(row(&record, 7).sequence, 7);
    }

    #[test]
    fn bad_rows_are_refused() {
        fn check(change: impl Fn(&mut proto::UsageRow), part: &str) {
            let mut row = row(&example(), 0);
            change(&mut row);
            let refusal = record(&row).unwrap_err();
            assert!(refusal.reason == Reason::InvalidValue && refusal.detail.contains(part), "{refusal}");
        }
        check(|row| row.account.clear(), "account");
        check(|row| row.quantity = "1_000".into(), "quantity");
        check(|row| row.amount = Some("x".into()), "amount");
        check(|row| row.service.clear(), "service");
        check(|row| row.attributes.push(row.attributes[0].clone()), "appears twice");
        check(|row| row.end_ns = Some(0), "before its `start`");
    }

    #[test]
    fn neighbours_share_a_verdict() {
        let mut verdicts = RowVerdicts::default();
        let refused = |reason| Verdict::Refused(Refusal::new(reason, "why"));
        verdicts.push(&Verdict::Accepted { late: false });
        verdicts.push(&Verdict::Accepted { late: false });
        verdicts.push(&refused(Reason::UnknownMeter));
        verdicts.push(&refused(Reason::Moving));
        verdicts.push(&Verdict::Duplicate);
        let seen: Vec<(u32, u32, i32)> = verdicts.finish().iter().map(|v| (v.first, v.count, v.kind)).collect();
        assert_eq!(seen, [(0, 2, 1), (2, 1, 4), (3, 1, 5), (4, 1, 3)]);
    }
}
