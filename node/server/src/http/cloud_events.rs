//! Reads the CloudEvents of a request, as the HTTP binding of CloudEvents 1.0 defines them.

use std::borrow::Cow;

use axum::http::HeaderMap;
use axum::http::request::Parts;
use percent_encoding::percent_decode;
use reckoner_cluster::routing::rows;
use reckoner_intake::cloud_events::{Data, Event, batched, structured};
use reckoner_runtime::error::ApiError;

use super::body::{self, JSON, header_of};
use super::problem::Problem;

const STRUCTURED: &str = "application/cloudevents+json";
const BATCH: &str = "application/cloudevents-batch+json";

/// Every content type of the structured and batched modes begins like this.
const CLOUD_EVENTS: &str = "application/cloudevents";

/// The events of a request, or why each is invalid. The content type alone decides the mode, except that plain JSON
/// without a `ce-specversion` header is also taken as an event or a batch.
pub(super) fn read<'t>(parts: &Parts, text: &'t str) -> Result<Vec<Result<Event<'t>, String>>, Problem> {
    let content_type = header_of(&parts.headers, "content-type").trim_start();
    let names_format = content_type.get(..CLOUD_EVENTS.len()).is_some_and(|own| own.eq_ignore_ascii_case(CLOUD_EVENTS));

    // Some SDKs send binary events without a content type. A foreign web page cannot send the header.
    if !names_format && parts.headers.contains_key("ce-specversion") {
        let data = serde_json::from_str(if text.trim().is_empty() { "null" } else { text });
        let data =
            data.map_err(|error| ApiError::invalid(format!("the request body is not a valid JSON object: {error}")))?;
        return Ok(vec![binary(&parts.headers, data)]);
    }
    let (kind, text) = (body::media_type(parts, &[STRUCTURED, BATCH, JSON])?, text.trim_start());
    if kind == STRUCTURED || (kind == JSON && !text.starts_with('[')) {
        return Ok(vec![Ok(structured(text).map_err(ApiError::invalid)?)]);
    }
    let events = batched(text).ok_or_else(|| {
        let why = serde_json::from_str::<Vec<serde::de::IgnoredAny>>(text).err().map(|error| error.to_string());
        ApiError::invalid(format!("the request body is not a valid JSON array: {}", why.unwrap_or_default()))
    })?;
    rows::check_count(events.len())?;
    Ok(events)
}

fn binary<'t>(headers: &HeaderMap, data: Option<Data<'t>>) -> Result<Event<'t>, String> {
    let attribute = |name: &str| {
        let mut values = headers.get_all(name).iter();
        let Some(first) = values.next() else { return Ok(Cow::Borrowed("")) };
        if values.any(|other| other != first) {
            return Err(format!("the header {name} appears twice with different values; send it only once"));
        }
        let not_utf8 = || format!("the header {name} is not UTF-8; percent-encode the UTF-8 bytes of its value");
        decode_header(first.as_bytes()).map(Cow::Owned).ok_or_else(not_utf8)
    };
    Ok(Event {
        specversion: attribute("ce-specversion")?,
        id: attribute("ce-id")?,
        source: attribute("ce-source")?,
        meter: attribute("ce-type")?,
        subject: attribute("ce-subject")?,
        time: attribute("ce-time")?,
        data,
        data_base64: None,
    })
}

/// Unquotes a quoted string, then percent-decodes once (section 3.1.3.2). `None` if the result is not UTF-8.
fn decode_header(value: &[u8]) -> Option<String> {
    let unquoted = unquote(value);
    percent_decode(unquoted.as_deref().unwrap_or(value)).decode_utf8().ok().map(Cow::into_owned)
}

/// The content of a quoted string (RFC 7230, section 3.2.6), if the whole value is one.
fn unquote(value: &[u8]) -> Option<Vec<u8>> {
    let (mut bytes, mut content) = (value.strip_prefix(b"\"")?.iter(), Vec::new());
    loop {
        match bytes.next()? {
            b'"' => return bytes.next().is_none().then_some(content),
            b'\\' => content.push(*bytes.next()?),
            byte => content.push(*byte),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The id of each event, `invalid`, or the status of the request.
    fn ids(headers: &[(&str, &[u8])], body: &str) -> String {
        let request =
            headers.iter().fold(axum::http::Request::builder(), |own, (name, value)| own.header(*name, *value));
        match read(&request.body(()).unwrap().into_parts().0, body) {
            Ok(events) => {
                events.iter().map(|own| own.as_ref().map_or("invalid", |own| &own.id)).collect::<Vec<_>>().join(" ")
            }
            Err(problem) => problem.status.as_u16().to_string(),
        }
    }

    #[test]
    fn the_content_type_decides_the_mode() {
        for (content_type, body, expected) in [
            ("application/cloudevents+json", r#"{"id":"body"}"#, "body"),
            ("Application/CloudEvents+JSON; charset=utf-8", r#"{"id":"body"}"#, "body"),
            ("application/cloudevents-batch+json", r#"[{"id":"a"},{"id":"b"}]"#, "a b"),
            ("application/cloudevents+avro", r#"{"id":"body"}"#, "415"),
            ("application/json", r#"{"id":"body"}"#, "header"),
            ("text/plain", "", "header"),
        ] {
            let headers = [("content-type", content_type.as_bytes()), ("ce-specversion", b"1.0"), ("ce-id", b"header")];
            assert_eq!(ids(&headers, body), expected, "{content_type}");
        }
    }

    #[test]
    fn header_values_are_unquoted_and_decoded_once() {
        for (value, expected) in [
            (&b"m%C3%BCller"[..], "müller"),
            (b"m%c3%bcller", "müller"),
            ("müller".as_bytes(), "müller"),
            (br#""a \"b\" %25""#, r#"a "b" %"#),
            (b"%22a%22", r#""a""#),
            (b"%2541", "%41"),
            (br#""a" "b""#, r#""a" "b""#),
            (b"m%FCller", "invalid"),
            (b"m\xFCller", "invalid"),
            (b"%C0%A0", "invalid"),
        ] {
            assert_eq!(ids(&[("ce-specversion", b"1.0"), ("ce-id", value)], ""), expected);
        }
        assert_eq!(ids(&[("ce-specversion", b"1.0"), ("ce-id", b"a"), ("ce-id", b"b")], ""), "invalid");
    }

    #[test]
    fn an_invalid_event_does_not_affect_its_batch() {
        for (body, expected) in [
            (" [ ] ", ""),
            (
                r#"[ {"id":"a"} , {"id":7}, 1,null,["x"],"y",{"id":"\ud800"},{"data":[]},{"id":"b"} ]"#,
                "a invalid invalid invalid invalid invalid invalid invalid b",
            ),
            (r#"[{"id":"a"},]"#, "400"),
            (r#"[{"id":"a"} {"id":"b"}]"#, "400"),
            (r#"[{"id":"a"}] x"#, "400"),
            (r#"[{"id":"a"}"#, "400"),
            (r#"{"id":"a"}"#, "400"),
        ] {
            assert_eq!(ids(&[("content-type", BATCH.as_bytes())], body), expected, "{body}");
        }
    }
}
