//! One HTTP/1.1 call to the outside, and the rule for which addresses may be called. There is no pool, no proxy and no
//! retry, and a redirect is an answer like any other. Errors name the host but never the path, which may be a secret.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONNECTION, HOST};
use http::{HeaderValue, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use ipnet::{IpNet, Ipv4Net};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// The longest answer of a trusted address. A page of a provider's book is far smaller.
const BODY_BYTES_MAX: usize = 8 << 20;

/// A person waits for `check`, so it gives the resolver time for one retry and no more.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// An address that stays silent for this long gives way to the host's next one.
const NEXT_ADDRESS_TIMEOUT: Duration = Duration::from_secs(3);

/// IANA's special-purpose networks, multicast, the reserved rest, and the address of Azure's host agent.
const SPECIAL_NETWORKS: [Ipv4Net; 15] = [
    network([0, 0, 0, 0], 8),
    network([10, 0, 0, 0], 8),
    network([100, 64, 0, 0], 10),
    network([127, 0, 0, 0], 8),
    network([168, 63, 129, 16], 32),
    network([169, 254, 0, 0], 16),
    network([172, 16, 0, 0], 12),
    network([192, 0, 0, 0], 24),
    network([192, 0, 2, 0], 24),
    network([192, 88, 99, 0], 24),
    network([192, 168, 0, 0], 16),
    network([198, 18, 0, 0], 15),
    network([198, 51, 100, 0], 24),
    network([203, 0, 113, 0], 24),
    network([224, 0, 0, 0], 3),
];

/// Makes calls under one rule for addresses.
#[derive(Clone, Debug)]
pub struct Outbound {
    /// The networks that may be called beside the public internet. `None` trusts every address.
    networks: Option<Arc<[IpNet]>>,
}

impl Outbound {
    /// For addresses that callers name: https to the public internet, and https or http into `networks`.
    pub fn public(networks: Vec<IpNet>) -> Outbound {
        Outbound { networks: Some(networks.into()) }
    }

    /// For addresses from the operator's own settings.
    pub fn trusted() -> Outbound {
        Outbound { networks: None }
    }

    /// Checks the form of a URL and the addresses of its host. Every call checks them again, for names change.
    pub async fn check(&self, url: &str) -> Result<(), String> {
        let target = Target::parse(url)?;
        let late = |_| format!("the DNS lookup for {} timed out; try again", target.host);
        timeout(CHECK_TIMEOUT, self.resolve(&target)).await.map_err(late)?.map(drop)
    }

    /// Sends a request with an absolute URI. The answer of a `public` call comes without its body.
    pub async fn call(&self, request: Request<Bytes>, patience: Duration) -> Result<Response<Bytes>, String> {
        let target = Target::of(request.uri())?;
        let call = async {
            let stream = connect(&self.resolve(&target).await?).await?;
            let stream: Box<dyn Transport> =
                if target.is_tls { secure(stream, &target.host).await? } else { Box::new(stream) };
            exchange(stream, in_origin_form(request)?, self.networks.is_none()).await
        };
        timeout(patience, call).await.map_err(|_| format!("{} did not answer within {patience:?}", target.host))?
    }

    /// Resolves the host once. One forbidden address refuses them all.
    async fn resolve(&self, target: &Target) -> Result<Vec<SocketAddr>, String> {
        let host = target.host.as_str();
        let found = lookup_host((host, target.port)).await;
        let found =
            found.map_err(|error| format!("the host name {host} cannot be resolved ({error}); check its spelling"));
        let addresses: Vec<SocketAddr> = found?.collect();
        if addresses.is_empty() {
            return Err(format!("the host name {host} has no IP address; check its spelling"));
        }

        if let Some(networks) = &self.networks {
            addresses.iter().try_for_each(|address| admit(networks, target, address.ip()))?;
        }
        Ok(addresses)
    }
}

/// Where a well-formed URL leads.
pub(super) struct Target {
    pub is_tls: bool,
    /// A name or an address, without brackets.
    pub host: String,
    port: u16,
}

impl Target {
    pub fn parse(url: &str) -> Result<Target, String> {
        let malformed = |error| format!("the URL is not valid ({error}); use the form https://host/path");
        Target::of(&url.parse().map_err(malformed)?)
    }

    fn of(uri: &Uri) -> Result<Target, String> {
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err("the URL must start with https:// and a host; use the form https://host/path".to_owned());
        };
        if authority.as_str().contains('@') {
            return Err(
                "the URL contains a user name or password, which would be stored and displayed; remove the credentials"
                    .to_owned(),
            );
        }

        // `Uri` takes a port that it cannot read for none.
        let is_tls = scheme == "https";
        let port = match (authority.as_str() == authority.host(), authority.port_u16()) {
            (true, _) if is_tls => 443,
            (true, _) => 80,
            (false, Some(port @ 1..)) => port,
            (false, _) => {
                return Err(format!("{authority} has an invalid port; use a port from 1 to 65535, or omit it"));
            }
        };

        // Resolvers disagree about 0177.0.0.1 and its kin, and no real name ends in a number.
        let host = authority.host().trim_matches(['[', ']']).to_ascii_lowercase();
        let last_label = host.trim_end_matches('.').rsplit('.').next().unwrap_or("");
        let is_numeric = last_label.starts_with("0x") || last_label.bytes().all(|byte| byte.is_ascii_digit());
        if host.parse::<IpAddr>().is_err() && (is_numeric || authority.host().starts_with('[')) {
            return Err(format!(
                "the host '{host}' is neither a valid host name nor an IP address in standard notation"
            ));
        }
        Ok(Target { is_tls, host, port })
    }
}

/// Plain and encrypted connections share one copy of hyper's code through this.
trait Transport: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Transport for S {}

const fn network([a, b, c, d]: [u8; 4], prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix)
}

fn admit(networks: &[IpNet], target: &Target, address: IpAddr) -> Result<(), String> {
    let host = &target.host;
    if networks.iter().any(|network| network.contains(&address.to_canonical())) {
        Ok(())
    } else if !is_global(address) {
        Err(format!(
            "requests to {host} are not allowed because {address} is not a public address; \
             use a public address, or add the network to the `webhook_networks` setting"
        ))
    } else if !target.is_tls {
        Err(format!(
            "unencrypted http requests to {host} are not allowed; \
             use https, or add the host's network to the `webhook_networks` setting"
        ))
    } else {
        Ok(())
    }
}

/// Whether an address lies on the public internet. One that embeds an IPv4 address is judged by that.
fn is_global(address: IpAddr) -> bool {
    let embedded = |high: u16, low: u16| Ipv4Addr::from(u32::from(high) << 16 | u32::from(low)).into();
    match address {
        IpAddr::V4(address) => !SPECIAL_NETWORKS.iter().any(|network| network.contains(&address)),
        IpAddr::V6(address) => match address.segments() {
            // These are IPv4-mapped, NAT64 and 6to4 addresses.
            [0, 0, 0, 0, 0, 0xffff, high, low] | [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
                is_global(embedded(high, low))
            }
            // These are protocol assignments, Teredo among them, and the networks for documentation.
            [0x2001, 0..0x200 | 0xdb8, ..] | [0x3fff, 0..0x1000, ..] => false,
            [first, ..] => (0x2000..0x4000).contains(&first),
        },
    }
}

async fn connect(addresses: &[SocketAddr]) -> Result<TcpStream, String> {
    let (last, others) = addresses.split_last().ok_or("the host has no address")?;
    for address in others {
        if let Ok(Ok(stream)) = timeout(NEXT_ADDRESS_TIMEOUT, TcpStream::connect(address)).await {
            return Ok(stream);
        }
    }
    TcpStream::connect(last).await.map_err(|error| format!("cannot connect to {last}: {error}"))
}

async fn secure(stream: TcpStream, host: &str) -> Result<Box<dyn Transport>, String> {
    // A failure is not remembered, so roots that are installed later need no restart.
    static CONNECTOR: OnceCell<TlsConnector> = OnceCell::const_new();
    let connector = CONNECTOR.get_or_try_init(|| async { system_connector() }).await?;

    let name = ServerName::try_from(host.to_owned())
        .map_err(|_| format!("{host} is not a valid name for a TLS certificate"))?;
    let stream = connector.connect(name, stream).await.map_err(|error| format!("TLS with {host} failed: {error}"))?;
    Ok(Box::new(stream))
}

#[allow(deprecated)] // ring has no post-quantum exchange; its successor is a long C build
fn system_connector() -> Result<TlsConnector, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if roots.is_empty() {
        return Err("this system has no root certificates; install ca-certificates, or set SSL_CERT_FILE".to_owned());
    }

    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()).into())
}

/// Moves the host from the URI into its header, as a server that is no proxy expects it.
fn in_origin_form(request: Request<Bytes>) -> Result<Request<Full<Bytes>>, String> {
    let (mut head, body) = request.into_parts();
    let authority = head.uri.authority().map_or("", |authority| authority.as_str());
    let host = HeaderValue::from_str(authority).map_err(|error| error.to_string())?;
    head.headers.insert(HOST, host);
    head.headers.insert(CONNECTION, HeaderValue::from_static("close"));

    let query = head.uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let path = format!("{}{query}", head.uri.path());
    head.uri = path.parse().map_err(|error| format!("the URL's path cannot be read: {error}"))?;
    Ok(Request::from_parts(head, Full::new(body)))
}

async fn exchange(
    stream: Box<dyn Transport>,
    request: Request<Full<Bytes>>,
    reads_body: bool,
) -> Result<Response<Bytes>, String> {
    let broken = |error: hyper::Error| format!("no response was received: {error}");
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(broken)?;
    let answer = async {
        let (head, body) = sender.send_request(request).await.map_err(broken)?.into_parts();
        if !reads_body {
            return Ok(Response::from_parts(head, Bytes::new()));
        }
        let body = Limited::new(body, BODY_BYTES_MAX).collect().await;
        Ok(Response::from_parts(head, body.map_err(|error| format!("cannot read the response: {error}"))?.to_bytes()))
    };

    // The connection runs inside this future and ends with it. Its errors reach `answer`.
    let drive = async {
        drop(connection.await);
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = drive => never,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;
    use tokio::task::JoinHandle;

    use super::*;

    pub fn loopback() -> Outbound {
        Outbound::public(vec!["127.0.0.0/8".parse().unwrap()])
    }

    /// A server that answers once. It gives its URL, and what it has read when the caller hangs up.
    pub async fn answering(answer: String) -> (String, JoinHandle<String>) {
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

    async fn get(outbound: &Outbound, url: &str, milliseconds: u64) -> Result<Response<Bytes>, String> {
        outbound.call(Request::get(url).body(Bytes::new()).unwrap(), Duration::from_millis(milliseconds)).await
    }

    #[tokio::test]
    async fn only_public_addresses_are_called() {
        let outbound = Outbound::public(Vec::new());
        let inner = "127.0.0.1 169.254.169.254 localhost 0.0.0.0 10.1.2.3 172.31.0.1 192.168.1.1 100.64.0.1 224.0.0.1 \
            255.255.255.255 [::] [::1] [::ffff:127.0.0.1] [::127.0.0.1] [64:ff9b::a9fe:a9fe] [64:ff9b:1::1] \
            [2002:7f00:1::] [2001::1] [2001:db8::1] [fd00:ec2::254] [fe80::1] [ff02::1]";
        for host in inner.split(' ') {
            let url = format!("https://{host}/");
            assert!(outbound.check(&url).await.unwrap_err().contains("not a public address"), "{host}");
            assert!(get(&outbound, &url, 5_000).await.unwrap_err().contains("not a public address"), "{host}");
        }
        for host in ["2130706433", "0177.0.0.1", "0x7f000001", "0X7F.0.0.1", "127.1", "127.0.0.1.", "[fe80::1%25lo]"] {
            assert!(
                outbound.check(&format!("https://{host}/")).await.unwrap_err().contains("standard notation"),
                "{host}"
            );
        }
        for url in ["", "/a", "8.8.8.8", "ftp://8.8.8.8", "http://8.8.8.8", "https://a:b@8.8.8.8", "https://:1"] {
            assert!(outbound.check(url).await.is_err(), "{url}");
        }
        assert!(outbound.check("https://8.8.8.8:65536").await.is_err());
        for url in ["https://8.8.8.8", "https://[2606:4700::1]:8443/a?b", "https://[64:ff9b::808:808]/"] {
            assert_eq!(outbound.check(url).await, Ok(()), "{url}");
        }
        assert_eq!(loopback().check("http://127.0.0.1:1/").await, Ok(()));
        assert!(loopback().check("https://10.0.0.1/").await.is_err());
    }

    #[tokio::test]
    async fn a_redirect_is_not_followed_and_a_public_body_is_not_read() {
        let answer = "HTTP/1.1 302 Found\r\nlocation: http://169.254.169.254/\r\ncontent-length: 9\r\n\r\n";
        let (url, server) = answering(answer.to_owned()).await;
        assert_eq!(get(&loopback(), &format!("{url}?a=1"), 5_000).await.unwrap().status(), 302);
        assert!(server.await.unwrap().starts_with("GET /?a=1 HTTP/1.1\r\nhost: 127.0.0.1:"));
    }

    #[tokio::test]
    async fn a_body_is_limited_in_time_and_size() {
        let (url, server) = answering("HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\nhalf".to_owned()).await;
        assert!(get(&Outbound::trusted(), &url, 200).await.unwrap_err().contains("did not answer"));
        server.await.unwrap();

        let (url, _) = answering(format!("HTTP/1.1 200 OK\r\n\r\n{}", "x".repeat(BODY_BYTES_MAX + 1))).await;
        assert!(get(&Outbound::trusted(), &url, 5_000).await.unwrap_err().contains("limit"));
    }
}
