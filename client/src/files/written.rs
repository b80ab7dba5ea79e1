//! The fields of a usage record as a file has them, in JSON or CSV, and what they make.

use std::borrow::Cow;

use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::money::{BadNumber, Excess, Money, Quantity};
use reckoner_shard::base::refusal::{Reason, Refusal};
use reckoner_shard::base::time::Timestamp;
use reckoner_shard::usage::record::UsageRecord;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

/// The fields of a record as they were written; empty where they are absent.
#[derive(Clone, Debug, Default)]
pub struct RecordTexts<'r> {
    pub id: &'r str,
    pub account: &'r str,
    pub service: &'r str,
    pub usage_type: &'r str,
    pub operation: &'r str,
    pub region: &'r str,
    pub quantity: &'r str,
    pub start: &'r str,
    pub end: &'r str,
    pub amount: &'r str,
    pub corrects: &'r str,
    pub attributes: Vec<(&'r str, &'r str)>,
}

/// A text, or a number with the digits that were written: none of them passes through binary floating point. `null` is
/// an absent field, as many programs write it.
#[derive(Default)]
pub struct Value<'a>(pub Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Value<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value<'a>, D::Error> {
        let raw = <&'de RawValue>::deserialize(deserializer)?.get();
        let text = match raw.as_bytes()[0] {
            b'"' if !raw.contains('\\') => Cow::Borrowed(&raw[1..raw.len() - 1]),
            b'"' => Cow::Owned(serde_json::from_str(raw).map_err(serde::de::Error::custom)?),
            b'-' | b'0'..=b'9' => Cow::Borrowed(raw),
            b'n' => Cow::Borrowed(""),
            _ => {
                let found: String = raw.chars().take(20).collect();
                return Err(serde::de::Error::custom(format!("expected a string or a number, not {found}")));
            }
        };
        Ok(Value(text))
    }
}

impl<'r> RecordTexts<'r> {
    /// Gives a field another text; `attributes.NAME` is an attribute.
    pub fn set(&mut self, field: &'r str, text: &'r str) {
        let own = match field {
            "id" => &mut self.id,
            "account" => &mut self.account,
            "service" => &mut self.service,
            "usage_type" => &mut self.usage_type,
            "operation" => &mut self.operation,
            "region" => &mut self.region,
            "quantity" => &mut self.quantity,
            "start" => &mut self.start,
            "end" => &mut self.end,
            "amount" => &mut self.amount,
            "corrects" => &mut self.corrects,
            attribute => {
                let name = attribute.split_once('.').map_or(attribute, |(_, name)| name);
                self.attributes.retain(|(own, _)| *own != name);
                return self.attributes.extend((!text.is_empty()).then_some((name, text)));
            }
        };
        *own = text;
    }

    /// The record after all checks that need no catalogue, or its verdict.
    pub fn checked(self) -> Result<UsageRecord, Refusal> {
        let quantity = self.quantity;
        let reason = || Excess::parse(quantity).map_or_else(|bad| reason_of(&bad), |_| Reason::InvalidValue);
        let record = self.record().map_err(|why| Refusal::new(reason(), why))?;
        record.check().map(|()| record)
    }

    /// The record, or which field is wrong.
    pub fn record(self) -> Result<UsageRecord, String> {
        fn needed<'v>(name: &str, value: &'v str) -> Result<&'v str, String> {
            if value.is_empty() { Err(format!("{name} is missing")) } else { Ok(value) }
        }
        fn read<T: std::str::FromStr<Err: std::fmt::Display>>(name: &str, value: &str) -> Result<T, String> {
            value.parse().map_err(|bad: T::Err| format!("{name}: {bad}"))
        }
        let some = |value: &str| (!value.is_empty()).then(|| value.to_owned());
        let account = needed("account", self.account)?;
        let number = |name: &str, value: &str| Excess::parse(value).map_err(|bad| format!("{name}: {bad}"));
        let (quantity, amount) =
            (needed("quantity", self.quantity).and_then(|own| number("quantity", own)), some(self.amount));
        let amount = amount.map(|value| number("amount", &value)).transpose();
        Ok(UsageRecord {
            id: self.id.to_owned(),
            account: AccountId::new(account).map_err(|bad| format!("account: {bad}"))?,
            service: needed("service", self.service)?.to_owned(),
            usage_type: needed("usage_type", self.usage_type)?.to_owned(),
            operation: self.operation.to_owned(),
            region: self.region.to_owned(),
            quantity: Quantity(quantity.clone()?.0),
            start: read::<Timestamp>("start", needed("start", self.start)?)?,
            end: some(self.end).map(|value| read("end", &value)).transpose()?,
            attributes: self.attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            amount: amount.clone()?.map(|(value, _)| Money(value)),
            excess: [quantity?.1, amount?.unwrap_or_default().1],
            corrects: some(self.corrects),
        })
    }
}

/// Why a record with such a quantity is refused. Digits that no meter keeps tell a caller about its floats.
pub fn reason_of(quantity: &BadNumber) -> Reason {
    match quantity {
        BadNumber::Form { .. } => Reason::InvalidValue,
        BadNumber::TooFine { .. } => Reason::QuantityTooFine,
        BadNumber::TooLarge { .. } => Reason::QuantityTooLarge,
    }
}
