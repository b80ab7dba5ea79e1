//! Requests to Stripe's API: form encoding, the pinned version, rate limits and errors.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, DATE};
use http::{HeaderValue, Request, Response, StatusCode};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::Instant;

use crate::https::Outbound;
use crate::pacer::{Pacer, retry_after};
use crate::provider::{PATIENCE, RATE_LIMIT_PATIENCE, bearer_header, check_id, checked_url, slow_down};

/// Without it, responses would have the shape of the account's default version.
const VERSION: &str = "2026-12-16.endive";

/// Stripe allows 25 requests a second on an endpoint by default.
const FIRST_RATE: f64 = 20.0;

/// The parameters of a request, with Stripe's bracket notation in their names.
#[derive(Clone, Default)]
pub struct Form(Vec<(String, String)>);

/// Why a request has no result.
pub enum Failure {
    /// Stripe has not carried it out. Holds the `error` object.
    Rejection(Value),
    /// Stripe has not carried it out, because of the key or the account.
    Denial(String),
    /// It may or may not have had its effect.
    Unknown(String),
}

/// A part of a list, newest first.
pub struct ListPart {
    pub objects: Vec<Value>,
    pub has_more: bool,
    /// Stripe's time when it returned the first page, in Unix seconds.
    pub now: i64,
}

/// The connection to one Stripe account.
pub struct Api {
    base_url: String,
    authorization: HeaderValue,
    outbound: Outbound,
    /// By method and path, since each endpoint has its own limit.
    pacers: Mutex<BTreeMap<(bool, &'static str), Arc<Pacer>>>,
}

impl Form {
    pub fn with(mut self, name: impl Into<String>, value: impl ToString) -> Form {
        self.0.push((name.into(), value.to_string()));
        self
    }

    /// Leaves an empty value out, which Stripe would take as a request to unset the field.
    pub fn with_text(self, name: impl Into<String>, value: &str) -> Form {
        if value.is_empty() { self } else { self.with(name, value) }
    }

    pub fn expanding(self, path: &str) -> Form {
        self.with("expand[]", path)
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> String {
        match failure {
            Failure::Rejection(error) => {
                format!("Stripe rejected the request: {:.300}", error["message"].as_str().unwrap_or_default())
            }
            Failure::Denial(why) | Failure::Unknown(why) => why,
        }
    }
}

impl Api {
    pub fn new(base_url: &str, key: &str) -> Result<Api, String> {
        let (base_url, authorization) = (checked_url(base_url)?, bearer_header(key)?);
        Ok(Api { base_url, authorization, outbound: Outbound::trusted(), pacers: Mutex::default() })
    }

    /// `id` replaces `{id}` in the path.
    pub async fn get(&self, path: &'static str, id: &str, form: &Form) -> Result<Value, Failure> {
        Ok(self.call((false, path), id, form, None).await?.0)
    }

    pub async fn post(&self, path: &'static str, id: &str, form: &Form) -> Result<Value, Failure> {
        Ok(self.call((true, path), id, form, None).await?.0)
    }

    /// Stripe carries out one request for each key, for 24 hours.
    pub async fn post_once(&self, path: &'static str, form: &Form, key: &str) -> Result<Value, Failure> {
        Ok(self.call((true, path), "", form, Some(key)).await?.0)
    }

    /// Reads at most so many pages of 100 objects.
    pub async fn list(&self, path: &'static str, form: &Form, pages: usize) -> Result<ListPart, String> {
        let mut part = ListPart { objects: Vec::new(), has_more: true, now: 0 };
        for page in 0..pages {
            let last = part.objects.last().and_then(|own| own["id"].as_str()).unwrap_or_default();
            let form = form.clone().with("limit", 100).with_text("starting_after", last);
            let (mut list, now) = self.call((false, path), "", &form, None).await?;
            let Value::Array(objects) = list["data"].take() else {
                return Err(format!("Stripe's {path} is not a list"));
            };
            part.has_more = list["has_more"] == true && !objects.is_empty();
            part.objects.extend(objects);
            if page == 0 {
                part.now = now.ok_or("Stripe's response has no valid Date header")?;
            }
            if !part.has_more {
                break;
            }
        }
        Ok(part)
    }

    /// Repeats a request for as long as it gets status 429, which Stripe sends before it does anything.
    async fn call(
        &self,
        (is_post, path): (bool, &'static str),
        id: &str,
        form: &Form,
        key: Option<&str>,
    ) -> Result<(Value, Option<i64>), Failure> {
        if path.contains("{id}") {
            check_id(id).map_err(Failure::Unknown)?;
        }
        let url = format!("{}/v1/{}", self.base_url, path.replace("{id}", id));
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(&form.0).finish();
        let new_pacer = || Arc::new(Pacer::new(Some(FIRST_RATE)));
        let (pacer, begun) =
            (self.pacers.lock().entry((is_post, path)).or_insert_with(new_pacer).clone(), Instant::now());
        loop {
            let turn = pacer.turn().await;
            let request =
                self.request(is_post, (&url, &form), key).map_err(|error| Failure::Unknown(error.to_string()))?;
            let response = self.outbound.call(request, PATIENCE).await.map_err(Failure::Unknown)?;
            match response.status() {
                StatusCode::TOO_MANY_REQUESTS if begun.elapsed() < RATE_LIMIT_PATIENCE => {
                    // A lock on one object says nothing about the rate.
                    if !body_of(&response).is_ok_and(|body| body["error"]["code"] == "lock_timeout") {
                        slow_down(&pacer, turn, retry_after(response.headers()));
                    }
                    continue;
                }
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => _ = pacer.rejected(turn, None),
                _ => pacer.accepted(),
            }
            return result_of(&response);
        }
    }

    fn request(&self, is_post: bool, (url, form): (&str, &str), key: Option<&str>) -> http::Result<Request<Bytes>> {
        let (mut head, body) = match is_post {
            true => {
                let head = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
                (head.header(CONTENT_LENGTH, form.len()), Bytes::from(form.to_owned()))
            }
            false => (Request::get(format!("{url}?{form}")), Bytes::new()),
        };
        if let Some(key) = key {
            head = head.header("idempotency-key", key);
        }
        head.header(AUTHORIZATION, &self.authorization).header("stripe-version", VERSION).body(body)
    }
}

fn body_of(response: &Response<Bytes>) -> Result<Value, Failure> {
    let malformed = |_| Failure::Unknown(format!("Stripe returned {} without valid JSON", response.status()));
    serde_json::from_slice(response.body()).map_err(malformed)
}

fn result_of(response: &Response<Bytes>) -> Result<(Value, Option<i64>), Failure> {
    let mut body = body_of(response)?;
    match response.status().as_u16() {
        200 => {
            let date = response.headers().get(DATE).and_then(|value| value.to_str().ok());
            let now = date.and_then(|text| jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok());
            Ok((body, now.map(jiff::Timestamp::as_second)))
        }
        // With another request under the same key, the first one may have succeeded.
        400 | 402 | 404 if body["error"].is_object() && body["error"]["type"] != "idempotency_error" => {
            Err(Failure::Rejection(body["error"].take()))
        }
        // Stripe's own message would repeat part of the key.
        401 | 403 => Err(Failure::Denial(format!(
            "Stripe returned {}; check the key in the settings, and its permissions if it is a restricted key",
            response.status()
        ))),
        _ => Err(Failure::Unknown(format!("Stripe returned {}", response.status()))),
    }
}
