//! The fields of a usage record as a file has them, in JSON or CSV, and what they make.

use std::borrow::Cow;

use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{BadNumber, Excess, Money, Quantity};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::usage::record::{RecordValues, UsageRecord, check_dimensions, check_ids, check_times};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::text_value::{MaybeText, exact_id, hash_of};

/// The length of `2026-09-04`. Every valid instant is longer.
const DATE_BYTES: usize = 10;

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
    /// A JSON object for the usage archive. It is no part of the parsed record.
    pub properties: &'r str,
}

/// A text, or a number with the digits that were written: none of them passes through binary floating point. `null` is
/// an absent field, as many programs write it.
#[derive(Default)]
pub struct Value<'a>(pub Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Value<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Value<'a>, D::Error> {
        Value::of_raw(<&'de RawValue>::deserialize(deserializer)?).map_err(serde::de::Error::custom)
    }
}

impl<'a> Value<'a> {
    /// Reads a JSON string, number or `null`.
    pub fn of_raw(raw: &'a RawValue) -> Result<Value<'a>, String> {
        let raw = raw.get();
        Ok(Value(match raw.as_bytes()[0] {
            b'"' if !raw.as_bytes().contains(&b'\\') => Cow::Borrowed(&raw[1..raw.len() - 1]),
            b'"' => Cow::Owned(serde_json::from_str(raw).map_err(|error| error.to_string())?),
            b'-' | b'0'..=b'9' => Cow::Borrowed(raw),
            b'n' => Cow::Borrowed(""),
            _ => return Err(format!("expected a string or a number, not {raw:.20}")),
        }))
    }
}

/// A record whose numbers and times are parsed, and whose texts are borrowed.
#[derive(Clone, Debug)]
pub struct RecordView<'r> {
    pub id: &'r str,
    pub account: AccountId,
    pub service: &'r str,
    pub usage_type: &'r str,
    pub operation: &'r str,
    pub region: &'r str,
    /// Strictly sorted by name.
    pub attributes: Vec<(&'r str, &'r str)>,
    pub values: RecordValues,
    pub corrects: Option<&'r str>,
    pub days: BareDays,
}

/// Which times of a record were dates without a time. They are midnight UTC until the customer's calendar is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BareDays {
    pub start: bool,
    pub end: bool,
}

impl BareDays {
    pub fn any(self) -> bool {
        self.start || self.end
    }

    /// Moves the days to midnight in a customer's calendar.
    pub fn place(self, calendar: &Calendar, values: &mut RecordValues) -> Result<(), Refusal> {
        let moved = |at: Timestamp, is_day: bool| if is_day { calendar.instant(at) } else { at };
        (values.start, values.end) = (moved(values.start, self.start), values.end.map(|end| moved(end, self.end)));
        if self.any() { check_times(values.start, values.end) } else { Ok(()) }
    }
}

impl<'r> RecordView<'r> {
    pub fn of(record: &'r UsageRecord) -> RecordView<'r> {
        RecordView {
            id: &record.id,
            account: record.account.clone(),
            service: &record.service,
            usage_type: &record.usage_type,
            operation: &record.operation,
            region: &record.region,
            attributes: record.attributes.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect(),
            values: record.values(),
            corrects: record.corrects.as_deref(),
            days: BareDays::default(),
        }
    }

    /// See [`UsageRecord::check`].
    pub fn check(&self) -> Result<(), Refusal> {
        check_ids(self.id, self.corrects)?;
        check_dimensions(self.service, self.usage_type, self.operation, self.region, &self.attributes)?;
        check_times(self.values.start, self.values.end)
    }

    /// A copy that owns its texts.
    pub fn to_record(&self) -> UsageRecord {
        let RecordValues { quantity, start, end, amount, excess } = self.values;
        UsageRecord {
            id: self.id.to_owned(),
            account: self.account.clone(),
            service: self.service.to_owned(),
            usage_type: self.usage_type.to_owned(),
            operation: self.operation.to_owned(),
            region: self.region.to_owned(),
            attributes: self.attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            corrects: self.corrects.map(str::to_owned),
            quantity,
            start,
            end,
            amount,
            excess,
        }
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
            "properties" => &mut self.properties,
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
        let view = self.view_or_refusal(None)?;
        view.check().map(|()| view.to_record())
    }

    /// The record, or which field is wrong.
    pub fn record(self) -> Result<UsageRecord, String> {
        self.view().map(|view| view.to_record())
    }

    /// The parsed record, or which field is wrong.
    pub fn view(self) -> Result<RecordView<'r>, String> {
        self.view_or_refusal(None).map_err(|refusal| refusal.detail)
    }

    /// The parsed record, or its verdict. A caller that has parsed the usage time already passes it as `start`.
    pub fn view_or_refusal(self, start: Option<Timestamp>) -> Result<RecordView<'r>, Refusal> {
        self.view_with_text(start)?.resolve(|_| false)
    }

    /// The same as [`RecordTexts::view_or_refusal`], but the quantity may be a text.
    pub fn view_with_text(self, start: Option<Timestamp>) -> Result<MaybeText<RecordView<'r>>, Refusal> {
        let MaybeText { record: quantity, unless_unique, exact_id } = quantity_or_text(self.quantity);
        let record = self.parse(start, quantity).map_err(|why| Refusal::new(Reason::InvalidValue, why))?;
        Ok(MaybeText { record, unless_unique, exact_id })
    }

    fn parse(self, start: Option<Timestamp>, (quantity, excess): (i128, Excess)) -> Result<RecordView<'r>, String> {
        let RecordTexts { id, operation, region, mut attributes, .. } = self;
        let some = |value: &'r str| (!value.is_empty()).then_some(value);
        let needed = |name: &str, value: &'r str| some(value).ok_or_else(|| format!("{name} is missing"));
        let number = |name: &str, value: &str| Excess::parse(value).map_err(|bad| format!("{name}: {bad}"));
        let time = |name: &str, value: &str| {
            midnight_of(value).map_or_else(|| value.parse::<Timestamp>().map_err(|bad| format!("{name}: {bad}")), Ok)
        };

        let account = AccountId::new(needed("account", self.account)?).map_err(|bad| format!("account: {bad}"))?;
        let (service, usage_type) = (needed("service", self.service)?, needed("usage_type", self.usage_type)?);
        needed("quantity", self.quantity)?;
        let start = start.map_or_else(|| time("start", needed("start", self.start)?), Ok)?;
        let end = some(self.end).map(|value| time("end", value)).transpose()?;
        let amount = some(self.amount).map(|value| number("amount", value)).transpose()?;
        let (amount, excess) = (amount.map(|(value, _)| Money(value)), [excess, amount.unwrap_or_default().1]);

        // The last of two attributes with the same name wins.
        if attributes.len() > 1 {
            attributes.reverse();
            attributes.sort_by_key(|(name, _)| *name);
            attributes.dedup_by_key(|(name, _)| *name);
        }
        let (values, corrects) =
            (RecordValues { quantity: Quantity(quantity), start, end, amount, excess }, some(self.corrects));
        let days = BareDays { start: self.start.len() == DATE_BYTES, end: self.end.len() == DATE_BYTES };
        Ok(RecordView { id, account, service, usage_type, operation, region, attributes, values, corrects, days })
    }
}

/// Reads `2026-09-04` several times faster than the general parser. `None` for every other text, valid or not.
#[inline]
fn midnight_of(text: &str) -> Option<Timestamp> {
    let &[a, b, c, d, b'-', e, f, b'-', g, h] = text.as_bytes() else { return None };
    let number = |digits: &[u8]| {
        digits.iter().try_fold(0, |sum, digit| digit.is_ascii_digit().then(|| sum * 10 + i16::from(digit - b'0')))
    };
    let month = CycleId::new(number(&[a, b, c, d])?, number(&[e, f])? as u8)?;
    let at = Timestamp(month.start().0 + i64::from(number(&[g, h])? - 1) * DAY);
    month.period().contains(at).then_some(at)
}

/// Parses a quantity. Anything but a number is replaced by its hash.
#[inline]
pub(crate) fn quantity_or_text(text: &str) -> MaybeText<(i128, Excess)> {
    match Excess::parse(text) {
        Ok(record) => MaybeText { record, unless_unique: None, exact_id: exact_id(text) },
        Err(bad) => MaybeText {
            record: (hash_of(text).0, Excess::default()),
            unless_unique: Some(Refusal::new(reason_of(&bad), format!("quantity: {bad}"))),
            exact_id: None,
        },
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
