//! Parses the `if-match` header.

use axum::http::{HeaderMap, header};
use reckoner_runtime::error::ApiError;

const BYTES_MAX: usize = 1_024;

/// The ETags without quotes, separated by commas; empty without the header.
///
/// Quotes are optional, because the field `etag` of a response has none. A proxy that compresses a response marks its
/// ETag as weak, so that mark is ignored.
pub(super) fn parse(headers: &HeaderMap) -> Result<String, ApiError> {
    let values = headers.get_all(header::IF_MATCH).iter().map(|value| value.to_str().unwrap_or_default());
    let etags =
        values.flat_map(|value| value.split(',')).map(|etag| etag.trim().trim_start_matches("W/").trim_matches('"'));
    let etags = Vec::from_iter(etags);
    let list = etags.join(",");
    if etags.contains(&"") || etags.contains(&"*") && etags.len() > 1 || list.len() > BYTES_MAX {
        return Err(ApiError::invalid("`if-match` must be `*` or the `etag` header of an earlier response"));
    }
    Ok(list)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_condition_is_never_taken_for_none() {
        let parsed = |values: &[&str]| {
            parse(&values.iter().map(|value| (header::IF_MATCH, value.parse().unwrap())).collect()).ok()
        };
        assert_eq!(parsed(&[]).as_deref(), Some(""));
        assert_eq!(parsed(&[r#""1-a", W/"2-b""#, "3-c"]).as_deref(), Some("1-a,2-b,3-c"));
        assert_eq!(parsed(&["*"]).as_deref(), Some("*"));
        for wrong in ["", r#""""#, "a,", "*, a", "é", &"a".repeat(2_000)] {
            assert_eq!(parsed(&[wrong]), None, "{wrong}");
        }
    }
}
