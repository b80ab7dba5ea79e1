//! The payment provider protocol, and its client for adapters. Only a rate-limited request is repeated here, because
//! only the ledger knows whether any other order may be sent again.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::{BoxFuture, ready};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize};
use tokio::time::Instant;

use crate::addresses::{Target, is_this_machine};
use crate::https::Outbound;
use crate::pacer::{Pacer, Turn, retry_after};

/// Entries in one answer of `Provider::book`, at most.
pub const BOOK_PAGE_MAX: usize = 1_000;

/// A call may begin 60 s after its `Begin` and is unknown after 90 s; this leaves 10 s for the report.
pub(crate) const PATIENCE: Duration = Duration::from_secs(20);

/// A request that only meets rate limits for this long counts as unanswered.
pub(crate) const RATE_LIMIT_PATIENCE: Duration = Duration::from_secs(3_600);

/// The decline code of a payment that the cardholder has to authenticate, as with 3-D Secure.
pub const AUTHENTICATION_REQUIRED: &str = "authentication_required";

/// One payment that a provider is asked to make.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Order {
    /// The idempotency key: letters, digits, hyphens and underscores.
    pub id: String,
    pub customer: String,
    pub payer: String,
    pub direction: Direction,
    /// A decimal such as `120.00`.
    pub amount: String,
    pub currency: String,
    /// The name of the instrument.
    pub instrument: String,
    pub token: String,
    /// For money out: the payment that it pays back.
    pub of: Option<String>,
    /// The numbers of the bills that it pays.
    #[serde(default)]
    pub covers: Vec<String>,
    /// What the caller who asked for it named it, so that a restored cluster knows that request again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The provider must not begin the payment after this Unix second.
    pub deadline: i64,
    /// The provider's ids for this payment and for the payment `of`, from [`Provider::prepare`].
    #[serde(skip)]
    pub provider_id: Option<String>,
    #[serde(skip)]
    pub source_provider_id: Option<String>,
    /// The payer has made it on the provider's hosted page, so the ledger first hears of it from the provider.
    #[serde(rename = "hosted", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_hosted: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    In,
    Out,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The payment is pending.
    Accepted,
    /// The money has moved, in either direction.
    Received,
    Refused,
    Returned,
    DisputeAsked,
    DisputeTaken,
    DisputeWon,
    DisputeLost,
    /// Some or all of the payment was refunded with the provider's own tools.
    Refunded,
    /// Such a refund has failed, and its money has come back.
    RefundFailed,
}

/// The provider maps its codes to these; the engine knows only classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RefusalClass {
    /// The same instrument may work on another day.
    Soft,
    /// The instrument is dead.
    Hard,
    /// The payer contests the payment.
    Objected,
    /// There were too many tries; `until` says when the next is allowed.
    Limit,
    /// The payment has not happened and never will.
    Lost,
    /// The amount is below the provider's minimum charge.
    Minimum,
    /// The cause is on the merchant's side, such as an account that cannot charge yet.
    Merchant,
}

/// What a provider says about a payment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    pub outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub class: Option<RefusalClass>,
    /// The provider's own code, such as `51` or `AM04`.
    #[serde(default, deserialize_with = "code_in", skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// What the provider charges for this, in the order's currency.
    #[serde(default, deserialize_with = "text_in", skip_serializing_if = "Option::is_none")]
    pub fee: Option<String>,
    /// The Unix second at which a limit ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<i64>,
    /// The payment's total disputed amount, or the amount of a refund.
    #[serde(default, deserialize_with = "text_in", skip_serializing_if = "Option::is_none")]
    pub amount: Option<String>,
    /// The provider's id for a refund.
    #[serde(default, deserialize_with = "text_in", skip_serializing_if = "Option::is_none")]
    pub refund: Option<String>,
}

impl Answer {
    pub fn of(outcome: Outcome) -> Answer {
        Answer { outcome, class: None, code: String::new(), fee: None, until: None, amount: None, refund: None }
    }

    pub fn refused(class: RefusalClass, code: &str) -> Answer {
        Answer { class: Some(class), code: code.to_owned(), ..Answer::of(Outcome::Refused) }
    }
}

/// One notice in a provider's book. The same notice may come again under a later number, with its first `at`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BookEntry {
    /// Numbers begin at 1.
    pub number: u64,
    /// The Unix second at which it happened.
    pub at: i64,
    pub order: Order,
    pub answer: Answer,
}

/// Some entries of a provider's book.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BookPage {
    pub entries: Vec<BookEntry>,
    /// What is wrong with the others. They must not keep those behind them out.
    pub unreadable: Vec<String>,
    /// The number of the last of either kind; `None` where there is none.
    pub last: Option<u64>,
    /// The provider has nothing newer. An empty page says the same.
    pub is_end: bool,
    /// Oldest first.
    pub cards: Vec<SavedCard>,
    /// Entries that another cluster may have caused. They count only if the ledger already has their payment.
    pub unattributed: Vec<BookEntry>,
    /// Why an object of the provider's could not be read, by its id. [`Provider::read_again`] takes these ids.
    pub unread: BTreeMap<String, String>,
}

impl BookPage {
    /// Adds the contents of another page, but not its position.
    pub fn append(&mut self, other: BookPage) {
        self.entries.extend(other.entries);
        self.unreadable.extend(other.unreadable);
        self.cards.extend(other.cards);
        self.unattributed.extend(other.unattributed);
        self.unread.extend(other.unread);
    }
}

/// A card that a payer has saved on the provider's hosted page.
#[derive(Clone, Debug, PartialEq)]
pub struct SavedCard {
    pub customer: String,
    pub payer: String,
    /// Such as `visa-4242`.
    pub name: String,
    pub token: String,
}

/// The result of [`Provider::prepare`].
#[derive(Clone, Debug, PartialEq)]
pub enum Preparation {
    /// The order can be sent, under this id of the provider's if it has one.
    Ready(Option<String>),
    Refusal(Answer),
}

/// A request for a hosted page on which a payer saves a card.
#[derive(Clone, Debug, Default)]
pub struct CheckoutRequest {
    pub customer: String,
    pub payer: String,
    /// From the customer's profile. Both may be empty.
    pub name: String,
    pub email: String,
    pub currency: String,
    /// The tokens of the payer's cards.
    pub tokens: Vec<String>,
    pub return_url: String,
    /// The Unix second at which the page stops working.
    pub expires_at: i64,
    /// The payment to make on the page, and its description.
    pub payment: Option<(Order, String)>,
}

/// The body of an adapter's `POST /checkouts`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct AdapterCheckout {
    pub customer: String,
    pub payer: String,
    pub name: String,
    pub email: String,
    pub currency: String,
    pub return_url: String,
    pub expires_at: i64,
    pub order: Option<Order>,
    pub description: String,
}

/// The response to it.
#[derive(Serialize, Deserialize)]
pub(crate) struct AdapterPage {
    pub id: String,
    pub url: String,
}

/// A provider's own pages, which keep card numbers away from Reckoner.
pub trait HostedPages: Send + Sync {
    /// Returns the page's id and URL.
    fn create_checkout<'a>(&'a self, request: &'a CheckoutRequest) -> BoxFuture<'a, Result<(String, String), String>>;

    /// The card and the payment of a page. Both lists are empty until the payer has finished.
    fn read_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<BookPage, String>>;

    /// After `Ok`, the page takes no payment any more. It may have taken one before.
    fn expire_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<(), String>>;
}

/// An `Err` means that no answer came that can be trusted: the call may or may not have had its effect.
pub trait Provider: Send + Sync {
    /// Asks for a payment. Providers forget keys, so an order without an answer is voided instead of sent again.
    fn send<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Answer, String>>;

    /// Ends the doubt about a payment, atomically and for ever. One that has happened gives its first final answer, or
    /// `Accepted` while it is pending. Any other is refused as `Lost`, and so is a later `send` of its id.
    fn void<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Answer, String>>;

    /// At most `BOOK_PAGE_MAX` entries after that number, in order. Only an empty page says that there are no more.
    fn book(&self, after: u64) -> BoxFuture<'_, Result<BookPage, String>>;

    /// The present state of objects that an earlier page has listed as unread.
    fn read_again<'a>(&'a self, _ids: &'a [String]) -> BoxFuture<'a, BookPage> {
        Box::pin(ready(BookPage::default()))
    }

    /// Whether [`Provider::prepare`] gives payments ids.
    fn has_own_ids(&self) -> bool {
        false
    }

    /// Runs before a payment is begun, and may run several times. It must not move money.
    fn prepare<'a>(&'a self, _order: &'a Order) -> BoxFuture<'a, Result<Preparation, String>> {
        Box::pin(ready(Ok(Preparation::Ready(None))))
    }

    /// [`Provider::void`] for a provider that needs more than the payment's id.
    fn resolve<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Answer, String>> {
        self.void(&order.id)
    }

    /// How long to wait at the end of the book, if the provider limits reads.
    fn poll_interval(&self) -> Option<Duration> {
        None
    }

    /// Says why a text cannot be a card's token.
    fn check_token(&self, _token: &str) -> Result<(), String> {
        Ok(())
    }

    fn hosted_pages(&self) -> Option<&dyn HostedPages> {
        None
    }
}

/// A provider behind `POST /payments`, `POST /payments/{id}/void` and `GET /book?after=N`.
pub struct HttpProvider {
    /// It has no slash at its end.
    base_url: String,
    authorization: Option<HeaderValue>,
    outbound: Outbound,
    pacer: Pacer,
    has_hosted_pages: bool,
}

impl HttpProvider {
    pub fn new(base_url: &str, bearer: Option<String>) -> Result<HttpProvider, String> {
        let (base_url, authorization) = (checked_url(base_url)?, bearer.as_deref().map(bearer_header).transpose()?);
        let outbound = Outbound::trusted();
        Ok(HttpProvider { base_url, authorization, outbound, pacer: Pacer::new(None), has_hosted_pages: false })
    }

    /// Says whether the adapter also has the calls under `/checkouts`.
    pub fn with_hosted_pages(self, has_hosted_pages: bool) -> HttpProvider {
        HttpProvider { has_hosted_pages, ..self }
    }

    /// Reads entries of the transaction log with numbers above `after`.
    async fn read_entries(&self, path: &str, after: u64) -> Result<BookPage, String> {
        let request = Request::get(format!("{}{path}", self.base_url));
        let entries: Vec<serde_json::Value> = json_of(&self.call(request, Bytes::new()).await?)?;
        let mut page = BookPage::default();
        for entry in entries.into_iter().take(BOOK_PAGE_MAX) {
            // A cursor that follows numbers out of order would skip entries.
            let number = entry["number"].as_u64().filter(|number| *number > page.last.unwrap_or(after));
            let number = number.ok_or_else(|| {
                format!(
                    "the payment provider's records after number {after} are out of order; \
                    each record in its transaction log must have a higher `number` than the previous one"
                )
            })?;
            page.last = Some(number);
            match serde_json::from_value(entry) {
                Ok(entry) => self.add_entry(&mut page, entry),
                Err(error) => page
                    .unreadable
                    .push(format!("entry {number} of the provider's transaction log: {:.200}", error.to_string())),
            }
        }
        Ok(page)
    }

    /// An order that was received on a hosted page also saves its card. With the amount 0, it does nothing else.
    fn add_entry(&self, page: &mut BookPage, mut entry: BookEntry) {
        entry.order.is_hosted &= self.has_hosted_pages;
        let Order { customer, payer, instrument: name, token, amount, is_hosted, .. } = entry.order.clone();
        if is_hosted && entry.answer.outcome == Outcome::Received {
            page.cards.push(SavedCard { customer, payer, name, token });
        }
        if !is_hosted || amount != "0" {
            page.entries.push(entry);
        }
    }

    async fn call(&self, mut request: http::request::Builder, body: Bytes) -> Result<Response<Bytes>, String> {
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        let request = request.body(body).map_err(|error| format!("cannot build the request: {error}"))?;
        self.outbound.call(request, PATIENCE).await
    }

    /// Repeats a request for as long as it gets status 429. `request` is told how many seconds it has waited.
    async fn ask(&self, request: impl Fn(i64) -> (http::request::Builder, Bytes)) -> Result<(Answer, Turn), String> {
        let begun = Instant::now();
        loop {
            let turn = self.pacer.turn().await;
            let (head, body) = request(begun.elapsed().as_secs() as i64);
            let response = self.call(head, body).await?;
            let (is_limited, pause) =
                (response.status() == StatusCode::TOO_MANY_REQUESTS, retry_after(response.headers()));
            if is_limited || (response.status() == StatusCode::SERVICE_UNAVAILABLE && pause.is_some()) {
                slow_down(&self.pacer, turn, pause);
            }
            if !is_limited || begun.elapsed() > RATE_LIMIT_PATIENCE {
                return Ok((json_of(&response)?, turn));
            }
        }
    }
}

/// The address of a provider's API, without a slash at its end.
pub(crate) fn checked_url(base_url: &str) -> Result<String, String> {
    let Target { is_tls, host, .. } = Target::parse(base_url)?;
    if !is_tls && !is_this_machine(&host) {
        return Err(format!(
            "unencrypted http requests to the payment provider {host} are not allowed, because they would expose \
             tokens; use https"
        ));
    }
    if base_url.contains(['?', '#']) {
        return Err(
            "the payment provider's URL must not have a query or fragment, because paths are appended to it".to_owned()
        );
    }
    Ok(base_url.trim_end_matches('/').to_owned())
}

pub(crate) fn bearer_header(token: &str) -> Result<HeaderValue, String> {
    let mut value = HeaderValue::try_from(format!("Bearer {}", token.trim())).map_err(
        |_| "the payment provider's bearer token contains control characters; put the token on a single line",
    )?;
    value.set_sensitive(true);
    Ok(value)
}

pub(crate) fn slow_down(pacer: &Pacer, turn: Turn, pause: Option<Duration>) {
    if pacer.rejected(turn, pause) {
        tracing::info!("the payment provider is limiting requests; sending them more slowly");
    }
}

fn json_of<T: DeserializeOwned>(response: &Response<Bytes>) -> Result<T, String> {
    if response.status() != StatusCode::OK {
        return Err(format!("the payment provider returned {}", response.status()));
    }
    serde_json::from_slice(response.body())
        .map_err(|error| format!("the payment provider's response is malformed: {error}"))
}

impl Provider for HttpProvider {
    fn send<'a>(&'a self, order: &'a Order) -> BoxFuture<'a, Result<Answer, String>> {
        Box::pin(async move {
            check_id(&order.id)?;
            let request = |waited: i64| {
                let body = serde_json::to_vec(&Order { deadline: order.deadline + waited, ..order.clone() });
                let request = Request::post(format!("{}/payments", self.base_url))
                    .header(CONTENT_TYPE, "application/json")
                    .header("idempotency-key", &order.id);
                (request, body.expect("an order has only texts and numbers").into())
            };
            let (answer, turn) = self.ask(request).await?;

            // An adapter whose queue is too long turns orders away like this. Another attempt follows at once.
            match answer.class {
                Some(RefusalClass::Lost) => slow_down(&self.pacer, turn, None),
                _ => self.pacer.accepted(),
            }
            Ok(answer)
        })
    }

    fn void<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<Answer, String>> {
        Box::pin(async move {
            check_id(id)?;
            // Some proxies refuse a POST that states no length.
            let request = || Request::post(format!("{}/payments/{id}/void", self.base_url)).header("content-length", 0);
            let (answer, _) = self.ask(|_| (request(), Bytes::new())).await?;
            self.pacer.accepted();
            Ok(answer)
        })
    }

    fn book(&self, after: u64) -> BoxFuture<'_, Result<BookPage, String>> {
        Box::pin(async move { self.read_entries(&format!("/book?after={after}"), after).await })
    }

    fn hosted_pages(&self) -> Option<&dyn HostedPages> {
        self.has_hosted_pages.then_some(self)
    }
}

impl HostedPages for HttpProvider {
    fn create_checkout<'a>(&'a self, request: &'a CheckoutRequest) -> BoxFuture<'a, Result<(String, String), String>> {
        Box::pin(async move {
            let CheckoutRequest { customer, payer, name, email, currency, return_url, expires_at, payment, .. } =
                request.clone();
            let (order, description) = payment.map(|(order, text)| (Some(order), text)).unwrap_or_default();
            let body =
                AdapterCheckout { customer, payer, name, email, currency, return_url, expires_at, order, description };
            let body = serde_json::to_vec(&body).expect("a checkout has only texts and numbers");
            let head = Request::post(format!("{}/checkouts", self.base_url)).header(CONTENT_TYPE, "application/json");
            let AdapterPage { id, url } = json_of(&self.call(head, body.into()).await?)?;
            Ok((id, url))
        })
    }

    fn read_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<BookPage, String>> {
        Box::pin(async move {
            check_id(id)?;
            self.read_entries(&format!("/checkouts/{id}"), 0).await
        })
    }

    fn expire_checkout<'a>(&'a self, id: &'a str) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            check_id(id)?;
            let head = Request::post(format!("{}/checkouts/{id}/expire", self.base_url)).header("content-length", 0);
            json_of::<IgnoredAny>(&self.call(head, Bytes::new()).await?).map(drop)
        })
    }
}

/// Reads any value as text, so that a code or a fee in the wrong form does not hide the outcome beside it.
fn text_in<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    let value = Option::<serde_json::Value>::deserialize(from)?;
    Ok(value.map(|own| own.as_str().map_or_else(|| own.to_string(), str::to_owned)))
}

fn code_in<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    text_in(from).map(Option::unwrap_or_default)
}

/// An id stands in a path as it is. One that could not be voided must not be sent either.
pub(crate) fn check_id(id: &str) -> Result<(), String> {
    let is_plain = id.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_');
    if is_plain && (1..=255).contains(&id.len()) {
        return Ok(());
    }
    Err("the payment ID is not valid in a URL path; use 1 to 255 letters, digits, hyphens and underscores".to_owned())
}

#[cfg(test)]
mod tests {
    use super::super::https::tests::answering;
    use super::*;

    #[test]
    fn plain_http_stays_on_this_machine() {
        for url in ["http://127.0.0.1:7480", "http://localhost/", "http://[::1]:1", "https://pay.example/v1/"] {
            assert!(HttpProvider::new(url, None).is_ok(), "{url}");
        }
        for url in ["http://10.0.0.1", "http://localhost.example", "https://pay.example?a", "pay.example"] {
            assert!(HttpProvider::new(url, None).is_err(), "{url}");
        }
    }

    #[test]
    fn a_code_and_a_fee_may_be_numbers_or_null() {
        let read = |rest: &str| serde_json::from_str::<Answer>(&format!(r#"{{"outcome":"received",{rest}}}"#)).unwrap();
        let expected = Answer { code: "51".into(), fee: Some("0.35".into()), ..Answer::of(Outcome::Received) };
        assert_eq!(read(r#""code":51,"fee":0.35"#), expected);
        assert_eq!(read(r#""code":null,"fee":null"#), Answer::of(Outcome::Received));
    }

    #[tokio::test]
    async fn only_a_whole_answer_with_200_is_trusted() {
        let good = r#"{"outcome":"received"}"#;
        for (status, body, is_trusted) in [(200, good, true), (202, good, false), (200, "{}", false)] {
            let answer = format!("HTTP/1.1 {status} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            let (url, server) = answering(answer).await;
            let provider = HttpProvider::new(&format!("{url}/v1/"), Some("key".into())).unwrap();
            assert!(provider.void("../p1").await.is_err());
            assert_eq!(provider.void("p1").await.ok(), is_trusted.then(|| Answer::of(Outcome::Received)));
            let request = server.await.unwrap();
            assert!(request.starts_with("POST /v1/payments/p1/void ") && request.contains("Bearer key\r\n"));
        }
    }
}
