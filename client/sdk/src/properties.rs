//! Checks and builds the properties of a usage record: a JSON object that the usage archive keeps as it was written.
//!
//! One value that a query engine cannot parse fails every query over its file. Engines accept a repeated name, so it
//! is kept. They reject half of a surrogate pair, which a program writes when it truncates a text. It becomes U+FFFD,
//! because a rejection would lose the usage.

use std::borrow::Cow;

use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::usage::segment::{Batch, PROPERTIES_BYTES_MAX};
use serde::de::IgnoredAny;

/// The length of `\ud83d`.
const ESCAPE_BYTES: usize = 6;

/// The properties to store for the text of a `properties` field. Empty for no text, `null` and `{}`.
pub fn checked(json: &str) -> Result<Cow<'_, str>, Refusal> {
    let json = json.trim_ascii();
    if matches!(json, "" | "null" | "{}") {
        return Ok(Cow::Borrowed(""));
    }
    check_object(json)?;
    of_valid_object(json)
}

/// The same for a row. The log has only the hash of a `unique` meter's text, so that text becomes a property too.
pub fn of_row<'j>(json: &'j str, quantity: &str, is_archived: bool) -> Result<Cow<'j, str>, Refusal> {
    let properties = checked(json)?;
    if !is_archived || is_plain_number(quantity) {
        return Ok(properties);
    }
    let members = properties.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')).unwrap_or_default();
    let separator = if members.trim_ascii().is_empty() { "" } else { "," };
    let all = format!("{{{members}{separator}\"quantity\":{}}}", serde_json::Value::from(quantity));
    check_size(all.len()).map(|()| all.into())
}

/// [`checked`] for a text that is known to be a JSON object.
pub fn of_valid_object(json: &str) -> Result<Cow<'_, str>, Refusal> {
    check_size(json.len())?;
    let (mut repaired, mut from) = (Cow::Borrowed(json), 0);
    while let Some(at) = lone_surrogate(json, from) {
        from = at + ESCAPE_BYTES;
        repaired.to_mut().replace_range(at..from, "\\ufffd");
    }
    Ok(repaired)
}

/// Checks the properties of a batch that a client has packed.
pub fn check_batch(batch: &Batch<'_>) -> Result<(), Refusal> {
    let all = batch.segments.iter().flat_map(|segment| segment.properties.clone().into_iter().flatten());
    let is_valid = |json: &str| check_object(json).is_ok() && lone_surrogate(json, 0).is_none();
    if all.filter(|bytes| !bytes.is_empty()).all(|bytes| str::from_utf8(bytes).is_ok_and(is_valid)) {
        return Ok(());
    }
    let detail = "the batch cannot be read: a record's properties are not a JSON object in valid Unicode; check the \
                  program that encoded the batch";
    Err(Refusal::new(Reason::Malformed, detail))
}

fn check_object(json: &str) -> Result<(), Refusal> {
    let fault = match json.starts_with('{').then(|| serde_json::from_str::<IgnoredAny>(json)) {
        Some(Ok(_)) => return Ok(()),
        Some(Err(error)) => format!("this is not valid JSON ({error})"),
        None => format!("'{}' is not a JSON object", format!("{json:.40}").replace(char::is_control, " ")),
    };
    Err(Refusal::new(Reason::InvalidValue, format!("properties: {fault}; write them like {{\"user\":\"ann\"}}")))
}

fn check_size(bytes: usize) -> Result<(), Refusal> {
    if bytes <= PROPERTIES_BYTES_MAX {
        return Ok(());
    }
    let detail = format!(
        "properties: they have {bytes} bytes as JSON, but the limit is {PROPERTIES_BYTES_MAX}; remove or shorten the \
         largest values, and send the record again"
    );
    Err(Refusal::new(Reason::InvalidValue, detail))
}

/// Whether a quantity is written like `-12.5`, and not like the ids `usr_1`, `007` or `5e1`.
fn is_plain_number(quantity: &str) -> bool {
    match quantity.strip_prefix('-').unwrap_or(quantity).as_bytes() {
        [b'0', b'0'..=b'9', ..] => false,
        digits => {
            let mut parts = digits.splitn(2, |byte| *byte == b'.');
            parts.all(|part| part.iter().all(u8::is_ascii_digit))
        }
    }
}

/// The position of the next escape in valid JSON that is half of a surrogate pair without the other half.
fn lone_surrogate(json: &str, mut from: usize) -> Option<usize> {
    let unit = |at: usize| u16::from_str_radix(json.get(at..at + ESCAPE_BYTES)?.strip_prefix("\\u")?, 16).ok();
    loop {
        let at = from + json[from..].find('\\')?;
        from = match unit(at) {
            Some(0xd800..0xdc00) if matches!(unit(at + ESCAPE_BYTES), Some(0xdc00..0xe000)) => at + 2 * ESCAPE_BYTES,
            Some(0xd800..0xe000) => return Some(at),
            _ => at + 2,
        };
    }
}

#[cfg(test)]
mod tests {
    use reckoner_core::base::id::Slot;
    use reckoner_core::base::time::Timestamp;
    use reckoner_core::usage::segment::Reference;
    use reckoner_core::usage::segment_writer::{Head, HeadMode, PackedRecord, Writer};

    use super::*;

    #[test]
    fn an_object_is_kept_as_it_was_written() {
        for json in [r#"{"a": [1.50, {"b":1e999}],"a":null}"#, r#"{"é":"\ud83d\uDE00 \\ud800 \n"}"#] {
            assert_eq!(checked(json).unwrap(), json);
        }
        for none in ["", " null ", "{}"] {
            assert_eq!(checked(none).unwrap(), "");
        }
        for invalid in ["[]", "7", "\"{}\"", "red", "{a:1}", "{\"a\":1,}", "{} {}", "{\"a\":\"\n\"}", "{\"a\":NaN}"] {
            assert!(checked(invalid).unwrap_err().detail.starts_with("properties: "), "{invalid}");
        }
    }

    #[test]
    fn every_sequence_of_escapes_becomes_valid_unicode() {
        let pieces: [(&str, &[u16]); 5] =
            [(r"\ud83d", &[0xd83d]), (r"\uDE00", &[0xde00]), (r"\\", &[0x5c]), (r"\u0041", &[0x41]), ("é", &[0xe9])];
        for number in 0..5_usize.pow(4) {
            let chosen = [1, 5, 25, 125].map(|place| pieces[number / place % 5]);
            let json = format!("{{\"a\":\"{}\"}}", chosen.map(|(text, _)| text).concat());
            let parsed: serde_json::Value = serde_json::from_str(&checked(&json).unwrap()).unwrap();
            assert_eq!(parsed["a"], String::from_utf16_lossy(&chosen.map(|(_, units)| units).concat()), "{json}");
        }
    }

    #[test]
    fn the_limit_is_in_bytes() {
        let of_size = |bytes: usize| format!("{{\"a\":\"é{}\"}}", "x".repeat(bytes - 10));
        assert_eq!(checked(&of_size(4_096)).unwrap().len(), 4_096);
        assert!(checked(&of_size(4_097)).unwrap_err().detail.contains("4097 bytes as JSON, but the limit is 4096"));
    }

    #[test]
    fn a_row_keeps_a_quantity_that_may_be_hashed() {
        for (json, quantity, expected) in [
            ("", "12.5", ""),
            ("", "-0.5", ""),
            ("", "007", r#"{"quantity":"007"}"#),
            ("", "10.0.0.1", r#"{"quantity":"10.0.0.1"}"#),
            ("{ }", "a\"b", r#"{ "quantity":"a\"b"}"#),
            (r#"{"a":{}}"#, "usr_1", r#"{"a":{},"quantity":"usr_1"}"#),
        ] {
            assert_eq!(of_row(json, quantity, true).unwrap(), expected);
        }
        assert_eq!(of_row("", "usr_1", false).unwrap(), "");
    }

    /// A batch with a segment for each list of properties.
    fn batch_of(segments: &[&[&[u8]]]) -> Vec<u8> {
        let mut writer = Writer::new();
        for (slot, records) in (0..).zip(segments) {
            writer.segment(&Head { slot: Slot(slot), generation: 1, producer: "p", mode: HeadMode::ById });
            for properties in *records {
                let (series, start, end, amount) = (Reference::Number(3), Timestamp(5), None, None);
                writer.push(&PackedRecord {
                    series,
                    number: 0,
                    id: b"a",
                    quantity: 7,
                    start,
                    end,
                    amount,
                    corrects: b"b",
                });
                writer.set_properties(properties);
            }
        }
        writer.finish()
    }

    #[test]
    fn a_packed_batch_has_only_valid_objects() {
        let check = |properties: &[u8]| check_batch(&Batch::read(&batch_of(&[&[b""], &[b"", properties]])).unwrap());
        assert_eq!(check(br#"{"a":"\ud83d\ude00"}"#), Ok(()));
        for invalid in [&b"[]"[..], b"{", b"{\"a\":\"\xff\"}", br#"{"\ud800":1}"#, b" "] {
            assert_eq!(check(invalid).unwrap_err().reason, Reason::Malformed);
        }
    }

    #[test]
    fn a_batch_without_its_properties_equals_one_that_never_had_any() {
        let plain = batch_of(&[&[b""], &[b"", b""], &[b""]]);
        for number in 0..16 {
            let [a, b, c, d] = [1, 2, 4, 8].map(|bit| if number & bit == 0 { &b""[..] } else { br#"{"a":1}"# });
            assert_eq!(Batch::without_properties(&batch_of(&[&[a], &[b, c], &[d]])).unwrap(), plain);
        }
    }
}
