//! What surrounds the JSON: bodies with their type, size and compression, parameters, and positions in headers.

use std::io::{Read as _, Write as _};

use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::Position;

use super::problem::Problem;

pub const JSON: &str = "application/json";
pub const JSON_LINES: &str = "application/x-ndjson";
pub const CSV: &str = "text/csv";
pub const TSV: &str = "text/tab-separated-values";
pub const XLSX: &str = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet";

/// A smaller answer is not worth compressing.
const COMPRESS_FROM: usize = 1_024;

/// A header as text; empty where it is absent or no text.
pub fn header_of<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| std::str::from_utf8(value.as_bytes()).ok()).unwrap_or_default()
}

/// The names and values of the query.
pub fn parameters(parts: &Parts) -> Vec<(String, String)> {
    form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes()).into_owned().collect()
}

/// Which of these types the body has. What a browser sends for a foreign page without asking is never among them.
pub fn media_type(parts: &Parts, types: &[&'static str]) -> Result<&'static str, Problem> {
    let own = header_of(&parts.headers, "content-type").split(';').next().unwrap_or_default().trim();
    let found = types.iter().find(|known| known.eq_ignore_ascii_case(own)).copied();
    found.ok_or_else(|| {
        Problem::unknown_type(format!("content-type '{own}' is not supported; send {}", types.join(" or ")))
    })
}

/// The body as text, of at most so many bytes once it is unpacked.
pub async fn read(parts: &Parts, body: Body, bytes_max: usize) -> Result<String, Problem> {
    let mut text = String::from_utf8(read_bytes(parts, body, bytes_max).await?)
        .map_err(|error| ApiError::invalid(format!("the request body is not valid UTF-8: {error}")))?;
    if text.starts_with('\u{feff}') {
        text.remove(0);
    }
    Ok(text)
}

/// The `charset` parameter of the content type.
pub fn charset(parts: &Parts) -> Option<&str> {
    let mut parameters = header_of(&parts.headers, "content-type").split(';').filter_map(|own| own.split_once('='));
    parameters
        .find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))
        .map(|(_, value)| value.trim_matches(['"', ' ']))
}

/// The body, of at most so many bytes once it is unpacked.
pub async fn read_bytes(parts: &Parts, body: Body, bytes_max: usize) -> Result<Vec<u8>, Problem> {
    let too_large = || {
        Refusal::new(
            Reason::BatchTooLarge,
            format!("the request body is larger than {bytes_max} bytes; split it into smaller requests"),
        )
    };
    let packed = match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => collected.to_bytes(),
        Err(error) if error.is::<LengthLimitError>() => return Err(too_large().into()),
        Err(_) => {
            let detail = "the upload was interrupted, and nothing was stored; send the same request again";
            return Err(Problem::new(StatusCode::BAD_REQUEST, "INCOMPLETE_BODY", detail));
        }
    };
    let bytes: Vec<u8> = match header_of(&parts.headers, "content-encoding") {
        "" | "identity" => packed.into(),
        "gzip" => {
            let mut bytes = Vec::new();
            let read = MultiGzDecoder::new(&packed[..]).take(bytes_max as u64 + 1).read_to_end(&mut bytes);
            read.map_err(|error| ApiError::invalid(format!("the request body is not valid gzip: {error}")))?;
            bytes
        }
        other => {
            return Err(Problem::unknown_type(format!(
                "content-encoding '{other}' is not supported; use gzip or no encoding"
            )));
        }
    };
    if bytes.len() > bytes_max {
        return Err(too_large().into());
    }
    Ok(bytes)
}

/// An answer with its positions, compressed where the caller takes that.
pub fn respond(
    parts: &Parts,
    status: StatusCode,
    kind: &'static str,
    bytes: Vec<u8>,
    positions: &[Position],
) -> Response {
    let accepted = header_of(&parts.headers, "accept-encoding").split(',').map(|own| own.replace(' ', ""));
    let is_gzip = |coding: String| coding == "gzip" || (coding.starts_with("gzip;") && coding != "gzip;q=0");
    let packed = (bytes.len() >= COMPRESS_FROM && accepted.into_iter().any(is_gzip)).then(|| gzip(&bytes)).flatten();
    let is_packed = packed.is_some();
    let mut response = Response::new(Body::from(packed.unwrap_or(bytes)));
    *response.status_mut() = status;

    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if is_packed {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    if status == StatusCode::SERVICE_UNAVAILABLE {
        headers.insert(header::RETRY_AFTER, 1.into());
    }
    let text = |own: &Position| format!("{}.{}.{}.{}", own.shard, own.term, own.index, own.slot_epoch);
    if !positions.is_empty() {
        let all = positions.iter().map(text).collect::<Vec<_>>().join(",");
        headers.insert("reckoner-position", all.parse().expect("digits are a header's value"));
    }
    response
}

/// The positions in `reckoner-at-least`; `None` where one is none.
pub fn at_least(parts: &Parts) -> Option<Vec<Position>> {
    let position = |text: &str| {
        let numbers: Vec<u64> = text.trim().split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
        let [shard, term, index, slot_epoch] = numbers[..] else { return None };
        Some(Position { shard: shard.try_into().ok()?, term, index, slot_epoch })
    };
    header_of(&parts.headers, "reckoner-at-least").split_terminator(',').map(position).collect()
}

fn gzip(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).ok()
}
