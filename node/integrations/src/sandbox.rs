//! The server of `reckoner sandbox`: a stand-in payment provider that fails on request. It moves no real money and asks
//! nobody for a name, so it listens on this machine alone. What becomes of an order is decided in `sandbox_book.rs`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderValue, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use crate::provider::{AdapterCheckout, AdapterPage, Answer, Order, check_id};
use crate::sandbox_book::{Book, BookFile};
pub use crate::sandbox_book::{Faults, SandboxPayment};
use crate::sandbox_page::{self, Checkouts};

/// An order over a payer's 10,000 open items fits into this.
const REQUEST_BYTES_MAX: usize = 2 << 20;

/// A page of the book ends once it is this long, so that it stays below the 8 MB that `Outbound` reads.
const PAGE_BYTES: usize = 4 << 20;

/// A process that is out of files does not spin on its listener.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// The start of the path of a hosted page.
const PAGES: &str = "/pay/";

const HELP: &str = r#"This is Reckoner's sandbox, a payment provider that moves no real money.

POST /payments              create a payment from an order
POST /payments/ID/void      return the payment's outcome, or cancel it permanently if it has not been made
GET  /book?after=N          list up to 1,000 payment notifications after number N
POST /checkouts             create a hosted page, on which a tester saves a card or pays
GET  /checkouts/ID          list the notification of that page, once it is completed
POST /checkouts/ID/expire   close that page

GET  /payments              list all payments, each with order, sends, paid and outcome
POST /payments/ID/events    add a notification, such as {"outcome": "returned", "class": "soft", "fee": "3.00"};
                            other outcomes are dispute_asked, dispute_taken, dispute_won, dispute_lost, refunded and
                            refund_failed, each with an optional "amount"
PUT  /faults                set the simulated faults for the first three routes, such as {"lose_answers": 20}
GET  /faults                show the simulated faults

Test tokens: tok_no_funds (soft decline), tok_stolen (hard decline), tok_objects (disputed by the payer),
tok_limit (too many attempts), tok_authenticate (needs 3-D Secure), tok_minimum (declined below 0.50),
tok_slow (succeeds after 2 s). A payment with any other token succeeds immediately.
"#;

#[derive(clap::Args, Clone, Debug)]
pub struct SandboxArguments {
    /// Loopback address to listen on
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7480")]
    pub listen: SocketAddr,
    /// File in which the sandbox stores its payments
    #[arg(long, value_name = "FILE", default_value = "sandbox-book.jsonl")]
    pub book: PathBuf,
    #[command(flatten)]
    pub faults: Faults,
}

/// A running sandbox. It stops when it is dropped.
pub struct Sandbox {
    address: SocketAddr,
    state: Arc<SandboxState>,
    server: JoinHandle<()>,
}

/// Reads the book and begins to listen. `now` gives Unix seconds.
pub async fn start(arguments: SandboxArguments, now: Arc<dyn Fn() -> i64 + Send + Sync>) -> Result<Sandbox, String> {
    let SandboxArguments { listen, book: path, faults } = arguments;
    if !listen.ip().is_loopback() {
        return Err(format!(
            "the sandbox has no authentication, so it cannot listen on the non-loopback address {listen}; use 127.0.0.1"
        ));
    }

    // The book comes first: once its lock is free, a stopped sandbox has also closed its port.
    let (file, mut book) = BookFile::open(&path).await?;
    book.set_faults(faults);
    let failed = |error| format!("the sandbox cannot listen on {listen}: {error}; choose another port with --listen");
    let listener = TcpListener::bind(listen).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;

    let state = Arc::new(SandboxState { book: Mutex::new(book), file, now, address, checkouts: Mutex::default() });
    Ok(Sandbox { address, server: tokio::spawn(serve(state.clone(), listener)), state })
}

impl Sandbox {
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn set_faults(&self, faults: Faults) {
        self.state.with_book(|book, _| book.set_faults(faults));
    }

    /// The same as `GET /payments`.
    pub fn payments(&self) -> Vec<SandboxPayment> {
        self.state.with_book(|book, _| book.payments()).0
    }

    /// How often money has moved.
    pub fn paid(&self) -> u64 {
        self.state.with_book(|book, _| book.paid()).0
    }

    /// The same as `POST /payments/{id}/events`. The notice is on disk before any caller can read it.
    pub fn add_event(&self, id: &str, answer: Answer) -> Result<(), String> {
        self.state.with_book(|book, now| book.add_event(id, answer, now)).0
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.server.abort();
    }
}

/// Either JSON, or a status and a sentence.
type Reply = Result<Vec<u8>, (StatusCode, String)>;

struct SandboxState {
    book: Mutex<Book>,
    file: BookFile,
    now: Arc<dyn Fn() -> i64 + Send + Sync>,
    address: SocketAddr,
    checkouts: Mutex<Checkouts>,
}

impl SandboxState {
    /// Does one step on the book. Its records are queued under the lock, so the file has them in the book's order.
    fn with_book<T>(&self, step: impl FnOnce(&mut Book, i64) -> T) -> (T, oneshot::Receiver<()>) {
        let mut book = self.book.lock();
        let now = (self.now)();
        book.advance(now);
        (step(&mut book, now), self.file.append(book.take_unwritten()))
    }

    /// Answers when all that the step has seen is on disk, so that a crash takes no answer back.
    async fn durably(&self, step: impl FnOnce(&mut Book, i64) -> Reply) -> Reply {
        let (reply, synced) = self.with_book(step);
        let broken = "the sandbox cannot write its payments file; check the log, then restart the sandbox";
        synced.await.map_err(|_| (StatusCode::INTERNAL_SERVER_ERROR, broken.to_owned()))?;
        reply
    }

    /// The same for a call of the provider's protocol, which faults may strike.
    async fn with_faults(&self, step: impl FnOnce(&mut Book, i64) -> Reply) -> Reply {
        let mut delay = None;
        let faulty_step = |book: &mut Book, now| {
            let (faults, lost) = (
                book.faults().clone(),
                (StatusCode::BAD_GATEWAY, "simulated fault: the request or response was lost".to_owned()),
            );
            if faults.down {
                return Err((StatusCode::SERVICE_UNAVAILABLE, "simulated fault: the provider is down".to_owned()));
            }
            if book.strikes(faults.lose_requests) {
                return Err(lost);
            }
            let reply = step(book, now);
            if book.strikes(faults.lose_answers) {
                return Err(lost);
            }
            delay = book.strikes(faults.delay_answers).then_some(Duration::from_millis(faults.delay_ms));
            reply
        };

        let reply = self.durably(faulty_step).await;
        if let Some(delay) = delay {
            sleep(delay).await;
        }
        reply
    }

    async fn respond(&self, request: Request<Incoming>) -> Response<Full<Bytes>> {
        let response = match request.uri().path() {
            "/" => Ok(response_of(StatusCode::OK, "text/plain", HELP.into())),
            path if path.starts_with(PAGES) => self.hosted_page(request).await,
            _ => self.route(request).await.map(|json| response_of(StatusCode::OK, "application/json", json)),
        };
        response.unwrap_or_else(|(status, sentence)| response_of(status, "text/plain", format!("{sentence}\n").into()))
    }

    /// Shows the page of a checkout, or takes the test card that its form has sent.
    async fn hosted_page(&self, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, (StatusCode, String)> {
        let (head, body) = request.into_parts();
        let id = &head.uri.path()[PAGES.len()..];
        let checkout = self.checkouts.lock().get(id, (self.now)()).cloned();
        let checkout =
            checkout.ok_or((StatusCode::NOT_FOUND, "this checkout has expired; start another".to_owned()))?;
        let page = |status, is_declined| {
            Ok(response_of(status, "text/html; charset=utf-8", sandbox_page::html(&checkout, is_declined).into()))
        };
        if head.method != "POST" {
            return page(StatusCode::OK, false);
        }

        let form = Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(malformed)?.to_bytes();
        let token = form_urlencoded::parse(&form).find(|(name, _)| name == "token");
        let order = token.and_then(|(_, token)| sandbox_page::order_of(id, &checkout, &token));
        let order = order.ok_or_else(|| malformed("`token` must be tok_visa, tok_no_funds or tok_stolen"))?;
        let (location, mut is_received) = (HeaderValue::try_from(&checkout.return_url).map_err(malformed)?, false);
        let check_out = |book: &mut Book, now| {
            // The page may have been closed while its form was being read.
            is_received = self.checkouts.lock().get(id, now).is_some() && book.check_out(order, now);
            Ok(Vec::new())
        };
        self.durably(check_out).await?;
        if !is_received {
            return page(StatusCode::PAYMENT_REQUIRED, true);
        }
        let mut response = response_of(StatusCode::SEE_OTHER, "text/plain", Vec::new());
        response.headers_mut().insert(LOCATION, location);
        Ok(response)
    }

    async fn route(&self, request: Request<Incoming>) -> Reply {
        let (head, body) = request.into_parts();
        let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(malformed)?.to_bytes();
        let path: Vec<&str> = head.uri.path().split('/').skip(1).collect();

        match (head.method.as_str(), path.as_slice()) {
            ("POST", ["payments"]) => {
                let order: Order = parse(&body)?;
                check_id(&order.id).map_err(malformed)?;
                if head.headers.get("idempotency-key").is_some_and(|key| *key != order.id) {
                    return Err(malformed("the idempotency key must equal the `id` of the payment order"));
                }
                self.with_faults(|book, now| json(&book.send(order, now))).await
            }
            ("POST", ["payments", id, "void"]) => {
                check_id(id).map_err(malformed)?;
                self.with_faults(|book, _| json(&book.void(id))).await
            }
            ("GET", ["book"]) => {
                let after = head.uri.query().unwrap_or("").split('&').find_map(|pair| pair.strip_prefix("after="));
                let after = after.map_or(Ok(0), str::parse).map_err(malformed)?;
                self.with_faults(|book, _| page(book, after)).await
            }
            ("POST", ["checkouts"]) => {
                let checkout: AdapterCheckout = parse(&body)?;
                checkout.order.iter().try_for_each(|order| check_id(&order.id)).map_err(malformed)?;
                if !["http://", "https://"].iter().any(|scheme| checkout.return_url.starts_with(scheme)) {
                    return Err(malformed("`return_url` must be an http or https URL"));
                }
                let id = self.checkouts.lock().create(checkout, (self.now)());
                json(&AdapterPage { url: format!("http://{}{PAGES}{id}", self.address), id })
            }
            ("GET", ["checkouts", id]) => self.durably(|book, _| json(&book.first_notice(id).as_slice())).await,
            ("POST", ["checkouts", id, "expire"]) => {
                self.checkouts.lock().expire(id);
                json(&serde_json::json!({}))
            }
            ("GET", ["payments"]) => self.durably(|book, _| json(&book.payments())).await,
            ("POST", ["payments", id, "events"]) => {
                let answer: Answer = parse(&body)?;
                let (reply, conflict) = (json(&answer), |why| (StatusCode::CONFLICT, why));
                self.durably(|book, now| book.add_event(id, answer, now).map_err(conflict).and(reply)).await
            }
            ("GET", ["faults"]) => json(self.book.lock().faults()),
            ("PUT", ["faults"]) => {
                let faults: Faults = parse(&body)?;
                self.with_book(|book, _| book.set_faults(faults.clone()));
                json(&faults)
            }
            _ => Err((StatusCode::NOT_FOUND, "unknown route; GET / lists the available routes".to_owned())),
        }
    }
}

/// The connections belong to this future, so they end with it.
async fn serve(state: Arc<SandboxState>, listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ACCEPT_PAUSE).await;
            continue;
        };
        while connections.try_join_next().is_some() {}

        let state = state.clone();
        connections.spawn(async move {
            let service = service_fn(|request| async { Ok::<_, Infallible>(state.respond(request).await) });
            drop(http1::Builder::new().auto_date_header(false).serve_connection(TokioIo::new(stream), service).await);
        });
    }
}

fn response_of(status: StatusCode, content_type: &'static str, body: Vec<u8>) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::from(body));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

fn page(book: &Book, after: u64) -> Reply {
    let mut page = vec![b'['];
    for (index, notice) in book.page(after).enumerate() {
        if page.len() >= PAGE_BYTES {
            break;
        }
        page.extend((index > 0).then_some(b','));
        page.append(&mut json(notice)?);
    }
    page.push(b']');
    Ok(page)
}

fn json(value: &impl Serialize) -> Reply {
    serde_json::to_vec(value).map_err(|error| (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))
}

fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, (StatusCode, String)> {
    serde_json::from_slice(body).map_err(malformed)
}

fn malformed(why: impl std::fmt::Display) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, format!("the request is malformed: {why}"))
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::Path;

    use super::super::https::Outbound;
    use super::super::provider::{HttpProvider, Outcome, Provider as _, RefusalClass};
    use super::super::sandbox_book::tests::order;
    use super::*;

    async fn open(folder: &Path, listen: &str, now: i64) -> Result<(Sandbox, HttpProvider), String> {
        let (listen, book) = (listen.parse().unwrap(), folder.join("book"));
        let arguments = SandboxArguments { listen, book, faults: Faults::default() };
        let sandbox = start(arguments, Arc::new(move || now)).await?;
        let provider = HttpProvider::new(&format!("http://{}", sandbox.address()), None)?;
        Ok((sandbox, provider))
    }

    #[tokio::test]
    async fn the_book_survives_a_restart_and_a_torn_line() {
        let folder = tempfile::tempdir().unwrap();
        assert!(open(folder.path(), "0.0.0.0:0", 0).await.is_err());
        let (sandbox, provider) = open(folder.path(), "127.0.0.1:0", 0).await.unwrap();
        assert!(open(folder.path(), "127.0.0.1:0", 0).await.err().unwrap().contains("another sandbox"));
        assert_eq!(provider.send(&order("a", "tok_slow")).await.unwrap().outcome, Outcome::Accepted);
        provider.void("b").await.unwrap();

        let address = sandbox.address().to_string();
        drop(sandbox);
        let mut file = std::fs::File::options().append(true).open(folder.path().join("book")).unwrap();
        file.write_all(b"{\"noti").unwrap();
        for sends in [1, 2] {
            let (sandbox, provider) = open(folder.path(), &address, 5).await.unwrap();
            assert_eq!(provider.send(&order("b", "ok")).await.unwrap().class, Some(RefusalClass::Lost));
            let entries = provider.book(1).await.unwrap().entries;
            let entries: Vec<_> = entries.iter().map(|own| (own.number, own.at, own.answer.outcome)).collect();
            assert_eq!(entries, [(2, 2, Outcome::Received), (3, 5, Outcome::Refused)]);
            let counts: Vec<_> = sandbox.payments().iter().map(|own| (own.sends, own.paid)).collect();
            assert_eq!(counts, [(1, 1), (sends, 0)]);
        }
    }

    #[tokio::test]
    async fn void_tells_a_lost_answer_from_a_lost_request() {
        let folder = tempfile::tempdir().unwrap();
        let (sandbox, provider) = open(folder.path(), "127.0.0.1:0", 0).await.unwrap();
        let call = async |method: &str, path: &str, body: &'static str| {
            let request = Request::builder().method(method).uri(format!("http://{}{path}", sandbox.address()));
            let request = request.body(body.into()).unwrap();
            Outbound::trusted().call(request, Duration::from_secs(10)).await.unwrap().status()
        };
        for (id, faults, outcome) in [
            ("a", r#"{"lose_answers":100}"#, Outcome::Received),
            ("b", r#"{"lose_requests":100}"#, Outcome::Refused),
            ("c", r#"{"down":true}"#, Outcome::Refused),
        ] {
            assert_eq!(call("PUT", "/faults", faults).await, 200);
            assert!(provider.send(&order(id, "ok")).await.is_err());
            sandbox.set_faults(Faults { delay_answers: 100, delay_ms: 1, ..Faults::default() });
            assert_eq!(provider.void(id).await.unwrap().outcome, outcome);
        }

        assert_eq!(call("PUT", "/faults", r#"{"loose":1}"#).await, 400);
        for status in [200, 409] {
            assert_eq!(call("POST", "/payments/a/events", r#"{"outcome":"returned","fee":"3.00"}"#).await, status);
        }
        assert_eq!(provider.book(1).await.unwrap().entries[0].answer.fee.as_deref(), Some("3.00"));
        assert_eq!(provider.book(u64::MAX).await, Ok(Default::default()));
    }
}
