//! Standard Webhooks: the signature, one attempt at a delivery, and the schedule of retries. Which event is next, and
//! when an endpoint is given up, is decided elsewhere.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER, USER_AGENT};
use jiff::fmt::rfc2822::DateTimeParser;
use ring::hmac;

use crate::https::Outbound;

/// The standard recommends 15 to 30 seconds.
const PATIENCE: Duration = Duration::from_secs(15);

const HOUR: u64 = 3_600;

/// The standard's schedule in seconds, but for its last step, which is `DELAY_MAX` and repeats.
const SCHEDULE: [u64; 8] = [5, 300, 1_800, 2 * HOUR, 5 * HOUR, 10 * HOUR, 14 * HOUR, 20 * HOUR];
const DELAY_MAX: u64 = 24 * HOUR;

/// What became of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    Accepted,
    /// The receiver answered 410 and wants no more events.
    Gone,
    /// The receiver answered with a 4xx that waiting is unlikely to heal.
    Rejected(u16),
    /// Anything else happened, a redirect included. `retry_after` is at most 24 hours, and may be zero.
    Failed {
        why: String,
        retry_after: Option<Duration>,
    },
}

/// A key as the receiver's library takes it.
pub fn secret_text(key: &[u8; 32]) -> String {
    format!("whsec_{}", STANDARD.encode(key))
}

/// Posts an event once. It is signed with every key, so that a receiver can change its secret without a gap.
pub async fn deliver(
    outbound: &Outbound,
    url: &str,
    keys: &[[u8; 32]],
    id: &str,
    now_seconds: i64,
    body: Bytes,
) -> Delivery {
    let failed = |why: String| Delivery::Failed { why, retry_after: None };
    if keys.is_empty() {
        return failed("the endpoint has no signing key".to_owned());
    }

    let signatures: Vec<String> = keys.iter().map(|key| signature(key, id, now_seconds, &body)).collect();
    let request = http::Request::post(url)
        .header(CONTENT_TYPE, "application/json")
        .header(USER_AGENT, "reckoner")
        .header("webhook-id", id)
        .header("webhook-timestamp", now_seconds)
        .header("webhook-signature", signatures.join(" "))
        .body(body);
    match request {
        Ok(request) => outbound.call(request, PATIENCE).await.map_or_else(failed, |own| classify(&own, now_seconds)),
        Err(error) => failed(format!("cannot build the request: {error}")),
    }
}

/// The wait after so many failures in a row, counted from 1, made longer by up to 10 percent.
pub fn retry_delay(failures: u32, jitter_percent: u32) -> Duration {
    let seconds = SCHEDULE.get(failures.saturating_sub(1) as usize).copied().unwrap_or(DELAY_MAX);
    Duration::from_secs(seconds) * (100 + jitter_percent.min(10)) / 100
}

fn signature(key: &[u8; 32], id: &str, seconds: i64, body: &[u8]) -> String {
    let mut context = hmac::Context::with_key(&hmac::Key::new(hmac::HMAC_SHA256, key));
    context.update(format!("{id}.{seconds}.").as_bytes());
    context.update(body);
    format!("v1,{}", STANDARD.encode(context.sign()))
}

fn classify(response: &http::Response<Bytes>, now_seconds: i64) -> Delivery {
    match response.status().as_u16() {
        200..300 => Delivery::Accepted,
        410 => Delivery::Gone,
        status @ 400..500 if !matches!(status, 408 | 409 | 425 | 429) => Delivery::Rejected(status),
        status => {
            let hint = if response.status().is_redirection() { "; redirects are not followed" } else { "" };
            let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
            let retry_after = header.and_then(|text| parse_retry_after(text, now_seconds));
            Delivery::Failed { why: format!("the receiver answered {status}{hint}"), retry_after }
        }
    }
}

/// The header holds either seconds or a date.
fn parse_retry_after(text: &str, now_seconds: i64) -> Option<Duration> {
    let seconds = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().unwrap_or(DELAY_MAX)
    } else {
        let date = DateTimeParser::new().parse_timestamp(text).ok()?;
        u64::try_from(date.as_second().saturating_sub(now_seconds)).unwrap_or(0)
    };
    Some(Duration::from_secs(seconds.min(DELAY_MAX)))
}

#[cfg(test)]
mod tests {
    use super::super::https::tests::{answering, loopback};
    use super::*;

    const NOW: i64 = 1_792_834_200;
    const BODY: &str = concat!(
        r#"{"type":"payment.received","timestamp":"2026-10-24T09:30:00Z","data":{"root":"acme","payer":"acme","#,
        r#""version":5,"payment":"p7k","amount":"150.00","currency":"EUR"}}"#
    );

    async fn attempt(head: &str, keys: &[[u8; 32]]) -> (Delivery, String) {
        let (url, server) = answering(format!("HTTP/1.1 {head}\r\n\r\n")).await;
        (deliver(&loopback(), &url, keys, "evt_17_1_5", NOW, BODY.into()).await, server.await.unwrap())
    }

    #[tokio::test]
    async fn the_signature_is_that_of_the_official_library() {
        let key = std::array::from_fn(|at| at as u8);
        assert_eq!(secret_text(&key), "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=");
        let (delivery, request) = attempt("204 No Content", &[key, [7; 32]]).await;
        assert_eq!(delivery, Delivery::Accepted);
        assert!(request.contains("webhook-signature: v1,ACtjhyFpzj9YMKIrnmB+49CF0ipL8yQCEJ3AofDzNpQ= v1,"));
        assert!(request.contains("webhook-id: evt_17_1_5\r\nwebhook-timestamp: 1792834200\r\n"));
        assert!(request.ends_with(BODY));
    }

    #[tokio::test]
    async fn answers_are_told_apart() {
        assert_eq!(attempt("410 Gone", &[[0; 32]]).await.0, Delivery::Gone);
        assert_eq!(attempt("400 Bad", &[[0; 32]]).await.0, Delivery::Rejected(400));
        for (head, seconds) in [
            ("307 Elsewhere\r\nlocation: /other", None),
            ("408 Late\r\nretry-after: soon", None),
            ("429 Many\r\nretry-after: 7", Some(7)),
            ("503 Away\r\nretry-after: 99999999999999999999999", Some(DELAY_MAX)),
            ("503 Away\r\nretry-after: Sat, 24 Oct 2026 09:31:00 GMT", Some(60)),
            ("503 Away\r\nretry-after: Sat, 24 Oct 2026 09:00:00 GMT", Some(0)),
        ] {
            let Delivery::Failed { retry_after, .. } = attempt(head, &[[0; 32]]).await.0 else { panic!("{head}") };
            assert_eq!(retry_after, seconds.map(Duration::from_secs), "{head}");
        }
    }

    #[test]
    fn the_schedule_is_the_standards() {
        assert_eq!((1..=9).map(|failures| retry_delay(failures, 0).as_secs()).sum::<u64>(), 75 * HOUR + 35 * 60 + 5);
        assert_eq!(retry_delay(0, u32::MAX), Duration::from_millis(5_500));
        assert_eq!(retry_delay(u32::MAX, 0).as_secs(), DELAY_MAX);
    }
}
