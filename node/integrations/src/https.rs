//! HTTP/1.1 calls to the outside. Connections are pooled and follow the standard proxy variables. A request is sent at
//! most once, and a redirect is an answer like any other. Errors name the host, but never the path or a proxy's
//! credentials, which are secrets.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use ipnet::IpNet;
use reqwest::{Client, Proxy, Url};
use rustls::{ClientConfig, RootCertStore};
use tokio::sync::OnceCell;
use tokio::time::{Instant, timeout, timeout_at};

use crate::addresses::{Resolver, Target, is_this_machine};

/// The longest answer of a trusted address. A page of a provider's book is far smaller.
const BODY_BYTES_MAX: usize = 8 << 20;

/// A person waits for `check`, so it gives the resolver time for one retry and no more.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// A host's addresses share this time, so that a silent one gives way to the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Many servers close a connection after 5 idle seconds. A request that crosses the close has an unknown outcome.
const IDLE_TIMEOUT: Duration = Duration::from_secs(4);

/// A connection is reusable only after the whole body. An unwanted body that is longer or slower costs the connection.
const DISCARD_BYTES_MAX: usize = 64 << 10;
const DISCARD_TIMEOUT: Duration = Duration::from_millis(250);

/// Makes calls under one rule for addresses. Keep the value to reuse connections; its clones share them.
#[derive(Clone, Debug)]
pub struct Outbound {
    /// The networks that may be called beside the public internet. `None` trusts every address.
    networks: Option<Arc<[IpNet]>>,
    http: Arc<Routes>,
    https: Arc<Routes>,
}

/// The clients of one URL scheme, each built on first use. A resolver sees only a name, so it cannot tell the schemes
/// apart, or a destination from a proxy.
#[derive(Debug)]
struct Routes {
    proxy_rule: Result<Matcher, String>,
    direct: OnceCell<Client>,
    through_proxy: OnceCell<Client>,
}

impl Outbound {
    /// For addresses that callers name: https to the public internet, and https or http into `networks`.
    pub fn public(networks: Vec<IpNet>) -> Outbound {
        Outbound::new(Some(networks), &environment_variable)
    }

    /// For addresses from the operator's own settings.
    pub fn trusted() -> Outbound {
        Outbound::new(None, &environment_variable)
    }

    fn new(networks: Option<Vec<IpNet>>, variable: &dyn Fn(&str) -> Option<String>) -> Outbound {
        let routes = |name: &str| {
            let proxy_rule = proxy_rule(name, variable);
            Arc::new(Routes { proxy_rule, direct: OnceCell::new(), through_proxy: OnceCell::new() })
        };
        Outbound { networks: networks.map(Arc::from), http: routes("HTTP_PROXY"), https: routes("HTTPS_PROXY") }
    }

    /// Checks the form of a URL and the addresses of its host. Every connection checks them again, for names change.
    pub async fn check(&self, url: &str) -> Result<(), String> {
        let target = Target::parse(url)?;
        let late = |_| format!("the DNS lookup for {} timed out; try again", target.host);
        timeout(CHECK_TIMEOUT, self.resolver(&target).lookup(&target.host)).await.map_err(late)?.map(drop)
    }

    /// Sends a request with an absolute URI. The answer of a `public` call comes without its body.
    pub async fn call(&self, request: Request<Bytes>, patience: Duration) -> Result<Response<Bytes>, String> {
        let (target, deadline) = (Target::of(request.uri())?, Instant::now() + patience);
        let host = target.host.as_str();
        let late = || format!("{host} did not answer within {patience:?}");
        let mut response = timeout_at(deadline, self.send(&target, request)).await.map_err(|_| late())??;

        let body = if self.networks.is_some() {
            drop(timeout(DISCARD_TIMEOUT, read_body(&mut response, DISCARD_BYTES_MAX)).await);
            Bytes::new()
        } else {
            let body = timeout_at(deadline, read_body(&mut response, BODY_BYTES_MAX)).await.map_err(|_| late())?;
            body.map_err(|cause| format!("cannot read the response of {host}: {cause}"))?
        };
        let mut answer = Response::new(body);
        *answer.status_mut() = response.status();
        *answer.headers_mut() = std::mem::take(response.headers_mut());
        Ok(answer)
    }

    async fn send(&self, target: &Target, request: Request<Bytes>) -> Result<reqwest::Response, String> {
        let (routes, resolver) = (if target.is_tls { &self.https } else { &self.http }, self.resolver(target));
        let mut proxy = match is_this_machine(&target.host) {
            true => None,
            false => routes.proxy_rule.as_ref().map_err(String::clone)?.intercept(request.uri()),
        };

        // The client's resolver sees neither an IP address nor a name that goes to a proxy.
        if self.networks.is_some() && (proxy.is_some() || target.host.parse::<IpAddr>().is_ok()) {
            let addresses = resolver.lookup(&target.host).await?;
            if addresses.iter().any(|address| address.ip().to_canonical().is_loopback()) {
                proxy = None;
            }
        }

        let client = if proxy.is_some() { &routes.through_proxy } else { &routes.direct };
        let client = client.get_or_try_init(|| build_client(resolver, proxy.as_ref())).await?;
        let (head, body) = request.into_parts();
        let sending = client.request(head.method, target.url.clone()).headers(head.headers).body(body).send();

        let via = proxy.as_ref().and_then(|proxy| proxy.uri().authority());
        let via = via.map(|address| format!(" through the proxy {address}")).unwrap_or_default();
        let peer = format!("{}{via}", target.host);
        match sending.await {
            // Without a tunnel, the proxy's answer would pass for the host's.
            Ok(response) if proxy.is_some() && response.status() == StatusCode::PROXY_AUTHENTICATION_REQUIRED => {
                Err(format!("cannot connect to {peer}: proxy authorization required"))
            }
            Ok(response) => Ok(response),
            Err(error) if error.is_dns() && proxy.is_none() => Err(root_cause(error)),
            Err(error) if error.is_connect() => Err(format!("cannot connect to {peer}: {}", root_cause(error))),
            Err(error) => Err(format!("no response was received from {peer}: {}", root_cause(error))),
        }
    }

    fn resolver(&self, target: &Target) -> Resolver {
        Resolver { networks: self.networks.clone(), is_tls: target.is_tls }
    }
}

fn environment_variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned())
}

/// Reads a proxy variable and `NO_PROXY`. An invalid proxy is an error, because ignoring it would bypass the proxy.
fn proxy_rule(name: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<Matcher, String> {
    let read = |name: &str| {
        [variable(name), variable(&name.to_ascii_lowercase())].into_iter().flatten().find(|value| !value.is_empty())
    };
    let Some(value) = read(name) else { return Ok(Matcher::builder().build_lossy()) };
    let invalid = || {
        format!(
            "{name} is not the URL of an HTTP proxy; use http://[user:password@]host:port with percent-encoded \
             credentials, and restart the node"
        )
    };

    // An unescaped / ? or # in a password would turn the credentials into the host, which errors name.
    let value = if value.contains("://") { value } else { format!("http://{value}") };
    let url = Url::parse(&value).map_err(|_| invalid())?;
    let is_bare = url.path() == "/" && url.query().is_none() && url.fragment().is_none();
    if !is_bare || !matches!(url.scheme(), "http" | "https") {
        return Err(invalid());
    }
    Matcher::builder().all(url.as_str()).no(read("NO_PROXY").unwrap_or_default()).build_strict().map_err(|_| invalid())
}

async fn build_client(mut resolver: Resolver, proxy: Option<&Intercept>) -> Result<Client, String> {
    let needs_roots = resolver.is_tls || proxy.is_some_and(|proxy| proxy.uri().scheme_str() == Some("https"));
    let roots = if needs_roots { system_roots().await? } else { Arc::new(RootCertStore::empty()) };
    let mut builder = Client::builder()
        .tls_backend_preconfigured(tls_config(roots)?)
        .http1_only()
        .no_proxy()
        .redirect(reqwest::redirect::Policy::none())
        .retry(reqwest::retry::never())
        .connect_timeout(CONNECT_TIMEOUT)
        .pool_idle_timeout(IDLE_TIMEOUT);

    let failed = |error: reqwest::Error| format!("cannot set up the HTTP client: {}", root_cause(error));
    if let Some(proxy) = proxy {
        let mut route = Proxy::all(proxy.uri().to_string()).map_err(failed)?;
        if let Some(credentials) = proxy.basic_auth() {
            route = route.custom_http_auth(credentials.clone());
        }
        builder = builder.proxy(route);
        // This client resolves only the name of the proxy, which the operator has chosen.
        resolver.networks = None;
    }
    builder.dns_resolver(resolver).build().map_err(failed)
}

/// A failure is not remembered, so roots that are installed later need no restart.
async fn system_roots() -> Result<Arc<RootCertStore>, String> {
    static ROOTS: OnceCell<Arc<RootCertStore>> = OnceCell::const_new();
    let load = || async {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            return Err(
                "this system has no root certificates; install ca-certificates, or set SSL_CERT_FILE".to_owned()
            );
        }
        Ok(Arc::new(roots))
    };
    ROOTS.get_or_try_init(load).await.cloned()
}

#[allow(deprecated)] // ring has no post-quantum exchange; its successor is a long C build
fn tls_config(roots: Arc<RootCertStore>) -> Result<ClientConfig, String> {
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

async fn read_body(response: &mut reqwest::Response, bytes_max: usize) -> Result<Bytes, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(root_cause)? {
        if body.len() + chunk.len() > bytes_max {
            return Err(format!("it exceeds the limit of {bytes_max} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(Bytes::from(body))
}

/// The outer errors only name the client's layers, and the URL.
fn root_cause(error: reqwest::Error) -> String {
    let error = error.without_url();
    let mut cause: &dyn Error = &error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
pub(crate) mod tests {
    use parking_lot::Mutex;
    use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;

    const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok";

    pub fn loopback() -> Outbound {
        Outbound::public(vec!["127.0.0.0/8".parse().unwrap()])
    }

    /// A server that answers once. It gives its URL, and what it has read when the caller hangs up.
    pub async fn answering(answer: String) -> (String, JoinHandle<String>) {
        let answer = answer.replacen("\r\n", "\r\nconnection: close\r\n", 1);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![stream.read_u8().await.unwrap()];
            let _ = stream.write_all(answer.as_bytes()).await;
            let _ = stream.read_to_end(&mut request).await;
            String::from_utf8_lossy(&request).into_owned()
        });
        (url, server)
    }

    /// A server or proxy for requests without a body, which keeps its connections open.
    struct Server {
        port: u16,
        /// The number of each request's connection, and the request's head.
        requests: Arc<Mutex<Vec<(usize, String)>>>,
    }

    impl Server {
        /// Gives the answers in turn, and then hangs up on every request.
        async fn start(answers: &[&'static str]) -> Server {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let server = Server { port: listener.local_addr().unwrap().port(), requests: Arc::default() };
            let (requests, answers) = (server.requests.clone(), answers.to_vec());
            tokio::spawn(async move {
                for connection in 0..usize::MAX {
                    let mut stream = BufReader::new(listener.accept().await.unwrap().0);
                    let (requests, answers, mut head) = (requests.clone(), answers.clone(), String::new());
                    tokio::spawn(async move {
                        while stream.read_line(&mut head).await.is_ok_and(|bytes| bytes > 0) {
                            if head.ends_with("\r\n\r\n") {
                                let turn = requests.lock().len();
                                requests.lock().push((connection, std::mem::take(&mut head)));
                                let Some(answer) = answers.get(turn) else { return };
                                stream.write_all(answer.as_bytes()).await.unwrap();
                            }
                        }
                    });
                }
            });
            server
        }

        fn url(&self, host: &str) -> String {
            format!("http://{host}:{}/secret", self.port)
        }

        fn connections(&self) -> Vec<usize> {
            self.requests.lock().iter().map(|(connection, _)| *connection).collect()
        }

        fn head(&self, turn: usize) -> String {
            self.requests.lock()[turn].1.clone()
        }
    }

    fn with_variables(network: Option<&str>, variables: &[(&str, &str)]) -> Outbound {
        let variable = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
        Outbound::new(network.map(|network| vec![network.parse().unwrap()]), &variable)
    }

    async fn get(outbound: &Outbound, url: &str, milliseconds: u64) -> Result<Response<Bytes>, String> {
        let request = Request::get(url).body(Bytes::new()).unwrap();
        let answer = outbound.call(request, Duration::from_millis(milliseconds)).await;
        // A task of the client returns the connection to the pool.
        tokio::time::sleep(Duration::from_millis(20)).await;
        answer
    }

    #[tokio::test]
    async fn a_forbidden_host_gets_no_request_by_name_or_by_address() {
        let (server, outbound) = (Server::start(&[OK]).await, Outbound::public(Vec::new()));
        for url in [server.url("127.0.0.1"), server.url("localhost")] {
            assert!(outbound.check(&url).await.unwrap_err().contains("not a public address"), "{url}");
            assert!(get(&outbound, &url, 5_000).await.unwrap_err().contains("not a public address"), "{url}");
        }
        assert!(server.connections().is_empty());
    }

    #[tokio::test]
    async fn a_redirect_is_not_followed_and_a_public_body_is_not_awaited() {
        let answer = "HTTP/1.1 302 Found\r\nlocation: /other\r\ncontent-length: 9\r\n\r\n";
        let (url, server) = answering(answer.to_owned()).await;
        assert_eq!(get(&loopback(), &format!("{url}?a=1"), 5_000).await.unwrap().status(), 302);
        assert!(server.await.unwrap().starts_with("GET /?a=1 HTTP/1.1\r\n"));
    }

    #[tokio::test]
    async fn a_body_is_limited_in_time_and_size() {
        let (url, server) = answering("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf".to_owned()).await;
        assert!(get(&Outbound::trusted(), &url, 200).await.unwrap_err().contains("did not answer"));
        server.await.unwrap();

        let (url, _) = answering(format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(BODY_BYTES_MAX + 1))).await;
        assert!(get(&Outbound::trusted(), &url, 5_000).await.unwrap_err().contains("limit"));
    }

    #[tokio::test]
    async fn a_connection_is_reused_and_a_request_is_not_repeated() {
        for (outbound, host, body) in [(Outbound::trusted(), "localhost", "ok"), (loopback(), "127.0.0.1", "")] {
            let server = Server::start(&[OK, OK]).await;
            for caller in [outbound.clone(), outbound.clone()] {
                assert_eq!(get(&caller, &server.url(host), 5_000).await.unwrap().into_body(), body);
            }
            let error = get(&outbound, &server.url(host), 5_000).await.unwrap_err();
            assert!(error.starts_with(&format!("no response was received from {host}: ")), "{error}");
            assert!(!error.contains("secret"), "{error}");
            assert_eq!(server.connections(), [0, 0, 0]);
        }
    }

    /// The host 0.0.0.0 is not loopback, yet a call that missed the proxy would stay on this machine.
    #[tokio::test]
    async fn a_proxy_gets_only_admitted_calls_that_leave_the_machine() {
        let denial = "HTTP/1.1 407 X\r\ncontent-length: 0\r\n\r\n";
        let (proxy, server) = (Server::start(&[OK, denial]).await, Server::start(&[OK]).await);
        let address = format!("http://ann:p%40ss@localhost:{}", proxy.port);
        let (variables, url) = ([("http_proxy", address.as_str())], server.url("0.0.0.0"));

        let outbound = with_variables(Some("127.0.0.0/8"), &variables);
        assert!(get(&outbound, &url, 5_000).await.unwrap_err().contains("not a public address"));
        assert_eq!(get(&outbound, &server.url("127.0.0.1"), 5_000).await.unwrap().status(), 200);
        assert!(proxy.connections().is_empty());

        // The proxy's own address is not in this network.
        let outbound = with_variables(Some("0.0.0.0/32"), &variables);
        assert_eq!(get(&outbound, &url, 5_000).await.unwrap().status(), 200);
        assert!(proxy.head(0).starts_with(&format!("GET {url} HTTP/1.1\r\n")));
        assert!(proxy.head(0).contains("proxy-authorization: Basic YW5uOnBAc3M=\r\n"));
        assert_eq!(
            get(&outbound, &url, 5_000).await.unwrap_err(),
            format!(
                "cannot connect to 0.0.0.0 through the proxy localhost:{}: proxy authorization required",
                proxy.port
            )
        );
        assert_eq!((proxy.connections(), server.connections()), (vec![0, 0], vec![0]));
    }

    #[test]
    fn proxy_variables_are_read_strictly() {
        let proxy_of = |value: &str, url: &str| {
            let variables = [("HTTPS_PROXY", value), ("no_proxy", "corp.example, 10.0.0.0/8")];
            let (outbound, uri) = (with_variables(None, &variables), url.parse::<http::Uri>().unwrap());
            let rule = outbound.https.proxy_rule.as_ref().map_err(String::clone);
            rule.map(|rule| rule.intercept(&uri).map(|proxy| proxy.uri().to_string()))
        };
        for value in ["proxy:3128", "http://proxy:3128/", "http://ann:p@ss@proxy:3128"] {
            assert_eq!(proxy_of(value, "https://shop.example"), Ok(Some("http://proxy:3128/".to_owned())), "{value}");
            assert_eq!(proxy_of(value, "https://erp.corp.example"), Ok(None));
            assert_eq!(proxy_of(value, "https://10.1.2.3"), Ok(None));
        }
        assert_eq!(proxy_of("", "https://shop.example"), Ok(None));
        for value in ["socks5://proxy:1080", "http://", "http://ann:12/34@proxy", "http://ann:12#34@proxy"] {
            let error = proxy_of(value, "https://shop.example").unwrap_err();
            assert!(error.starts_with("HTTPS_PROXY is not") && !error.contains("ann"), "{error}");
        }
    }
}
