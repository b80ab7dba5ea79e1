//! The files of the console and of a customer's own page, as `node/console` builds them. They hold no data and need no
//! token: the page asks `/v1` like any other caller.

use axum::Router;
use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;
use axum::routing::get;

use super::body;
use super::problem::Problem;

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

/// Path, type and text.
const FILES: [(&str, &str, &str); 6] = [
    ("/", HTML, include_str!("../../console/console.html")),
    ("/c/", HTML, include_str!("../../console/customer.html")),
    ("/console.js", SCRIPT, include_str!("../../console/console.js")),
    ("/customer.js", SCRIPT, include_str!("../../console/customer.js")),
    ("/shared.js", SCRIPT, include_str!("../../console/shared.js")),
    ("/console.css", "text/css; charset=utf-8", include_str!("../../console/console.css")),
];

/// A page talks to its own node alone and stands in no frame. A printed bill that it opens has its style in itself.
const HEADERS: [(HeaderName, &str); 3] = [
    (
        header::CONTENT_SECURITY_POLICY,
        "default-src 'self'; img-src 'self' data:; style-src 'self' 'unsafe-inline'; base-uri 'none'; \
         form-action 'none'; frame-ancestors 'none'",
    ),
    (header::REFERRER_POLICY, "no-referrer"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

/// All its paths.
pub fn routes() -> Router {
    // Whoever sends usage to the address alone must hear that nothing was stored.
    let unknown = |parts: Parts| async move { Problem::unknown_path(parts.method.as_str(), parts.uri.path()) };
    let add = |router: Router, (path, kind, text)| {
        router.route(path, get(move |parts: Parts| async move { answer(&parts, kind, text) }).fallback(unknown))
    };
    FILES.into_iter().fold(Router::new(), add)
}

fn answer(parts: &Parts, kind: &'static str, text: &str) -> Response {
    let mut response = body::respond(parts, StatusCode::OK, kind, text.into(), &[]);
    response.headers_mut().extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
    response
}
