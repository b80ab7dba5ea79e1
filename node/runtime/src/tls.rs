//! TLS from the node's side: which certificate a caller is shown, and what a caller's own certificate proves. The
//! certificates live in memory and follow from the secret, so nobody handles them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use reckoner_core::base::time::{DAY, Period, Timestamp};
use reckoner_sdk::trust::secret::{CLUSTER_NAME, NODE_NAME, Secret, provider};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::{ClientHello, ResolvesServerCert, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{ServerConfig, ServerConnection};
use tokio::time::Instant;

use crate::clock::Clock;
use crate::config::{BadSetting, Config};

/// A certificate for other programs is valid so long, and is replaced after a third of that.
const VALID_NS: i64 = 90 * DAY;

/// How often the operator's own certificate is read again: whoever renews it tells nobody.
const REREAD_INTERVAL: Duration = Duration::from_secs(60);

/// What a connection proves by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Proof {
    /// Its calls need a token.
    None,
    /// An administrator holds the cluster's secret.
    Secret,
    /// A node does.
    Node,
}

impl Proof {
    /// Only holders of the secret have a certificate. The name that they call says which kind they are.
    pub fn of(connection: &ServerConnection) -> Proof {
        match (connection.peer_certificates(), connection.server_name()) {
            (None, _) => Proof::None,
            (Some(_), Some(NODE_NAME)) => Proof::Node,
            (Some(_), _) => Proof::Secret,
        }
    }
}

/// The TLS of a node that is reached at `address`.
///
/// # Errors
/// The operator's own certificate cannot be used.
pub fn server(
    config: &Config,
    address: &str,
    secret: &Secret,
    clock: Arc<dyn Clock>,
) -> Result<ServerConfig, BadSetting> {
    if secret.is_rotating() {
        tracing::warn!(
            "the secret file has several active secrets, and each grants administrator access; to finish the \
             rotation, mark the old secret 'retired' or delete it"
        );
    }
    let own = config.tls_cert_file.clone().zip(config.tls_key_file.clone()).map(|(chain, key)| {
        let current = read(&chain, &key).map_err(|message| BadSetting { setting: "tls_cert_file", message })?;
        Ok(OwnCertificate { chain, key, current: Mutex::new((Instant::now(), current)) })
    });
    let host = |address: &str| address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let mut names: Vec<String> =
        [address, &config.listen, "localhost:", "127.0.0.1:", "::1:"].into_iter().filter_map(host).collect();
    names.extend(config.hosts.iter().filter(|name| *name != "*").cloned());
    names.sort_unstable();
    names.dedup();
    let certificates =
        Certificates { secret: secret.clone(), names, clock, public: Mutex::default(), own: own.transpose()? };

    let members = WebPkiClientVerifier::builder_with_provider(secret.roots(), provider()).allow_unauthenticated();
    let mut server = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring has them")
        .with_client_cert_verifier(members.build().expect("there is an authority"))
        .with_cert_resolver(Arc::new(certificates));
    server.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(server)
}

struct Certificates {
    secret: Secret,
    /// What other programs may call the node.
    names: Vec<String>,
    clock: Arc<dyn Clock>,
    /// Their certificate, and when it was made.
    public: Mutex<Option<(Timestamp, Arc<CertifiedKey>)>>,
    own: Option<OwnCertificate>,
}

struct OwnCertificate {
    chain: PathBuf,
    key: PathBuf,
    current: Mutex<(Instant, Arc<CertifiedKey>)>,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Certificates for {:?}", self.names)
    }
}

impl ResolvesServerCert for Certificates {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(match (hello.server_name(), &self.own) {
            (Some(NODE_NAME | CLUSTER_NAME), _) => self.secret.member_for(hello.alpn().into_iter().flatten()),
            (_, Some(own)) => own.current(),
            (_, None) => self.public(),
        })
    }
}

impl Certificates {
    /// Made anew when it is asked for and old, so no timer can be missed; also after the clock was set back.
    fn public(&self) -> Arc<CertifiedKey> {
        let (now, mut public) = (self.clock.now(), self.public.lock());
        public.take_if(|(made, _)| !(0..VALID_NS / 3).contains(&now.0.saturating_sub(made.0)));
        let valid = Period { from: Timestamp(now.0 - DAY), until: Timestamp(now.0.saturating_add(VALID_NS)) };
        public.get_or_insert_with(|| (now, self.secret.certify(&self.names, valid))).1.clone()
    }
}

impl OwnCertificate {
    fn current(&self) -> Arc<CertifiedKey> {
        let mut current = self.current.lock();
        if current.0.elapsed() >= REREAD_INTERVAL {
            current.0 = Instant::now();
            match read(&self.chain, &self.key) {
                Ok(new) => current.1 = new,
                Err(why) => {
                    tracing::warn!(why, "cannot reload the TLS certificate; the previous certificate stays in use")
                }
            }
        }
        current.1.clone()
    }
}

fn read(chain: &Path, key: &Path) -> Result<Arc<CertifiedKey>, String> {
    let failed = |path: &Path, error| format!("{} cannot be read as PEM: {error}", path.display());
    let certificates = CertificateDer::pem_file_iter(chain).and_then(Iterator::collect);
    let certificates = certificates.map_err(|error| failed(chain, error))?;
    let private = PrivateKeyDer::from_pem_file(key).map_err(|error| failed(key, error))?;
    let both = CertifiedKey::from_der(certificates, private, &provider());
    both.map(Arc::new).map_err(|error| {
        format!("the certificate {} and the key {} cannot be used together: {error}", chain.display(), key.display())
    })
}

#[cfg(test)]
mod tests {
    use reckoner_sdk::trust::credentials::Credentials;
    use reckoner_sdk::trust::token::TokenText;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier as _;
    use rustls::pki_types::UnixTime;

    use super::*;
    use crate::clock::ManualClock;

    /// The secret file before a rotation, after each of its three steps, and without the old secret.
    const STEPS: [&str; 5] = ["A", "A\nB", "previous A\nB", "retired A\nB", "B"];

    fn secret_at(step: usize) -> Secret {
        Secret::parse(&STEPS[step].replace('A', &"A".repeat(64)).replace('B', &"B".repeat(64))).unwrap()
    }

    /// What a caller proves to a node. `None` if either of them rejects the other.
    async fn handshake(caller: Credentials, node: &Secret) -> Option<Proof> {
        let config = server(&Config::default(), "localhost:1", node, Arc::new(ManualClock::default())).unwrap();
        let (acceptor, tls) = (tokio_rustls::TlsAcceptor::from(Arc::new(config)), caller.tls().unwrap().unwrap());
        let (near, far) = tokio::io::duplex(1 << 16);
        let (connected, accepted) = tokio::join!(tls.secure(near, "localhost:1"), acceptor.accept(far));
        connected.ok().and(accepted.ok()).map(|stream| Proof::of(stream.get_ref().1))
    }

    #[tokio::test]
    async fn nodes_one_step_apart_trust_each_other() {
        for step in 1..STEPS.len() {
            for (from, to) in [(step - 1, step), (step, step), (step, step - 1)] {
                let proof = handshake(Credentials::Node(secret_at(from)), &secret_at(to)).await;
                assert_eq!(proof, Some(Proof::Node), "from {from} to {to}");
            }
        }
    }

    #[tokio::test]
    async fn a_secret_and_its_tokens_work_while_it_is_active() {
        for (secret, active) in [(secret_at(0), 0..3), (secret_at(4), 1..5)] {
            let token = TokenText::of_seed("seed", &secret.fingerprint()).reveal();
            for step in 0..STEPS.len() {
                let (node, works) = (secret_at(step), active.contains(&step));
                let administrator = handshake(Credentials::Secret(secret.clone()), &node).await;
                assert_eq!(administrator, works.then_some(Proof::Secret), "{step}");
                let application = handshake(Credentials::Token(token.clone()), &node).await;
                assert_eq!(application, works.then_some(Proof::None), "{step}");
            }
        }
        // This caller trusts the node, so it is the node that rejects the retired secret.
        assert_eq!(handshake(Credentials::Secret(secret_at(1)), &secret_at(3)).await, None);
    }

    #[test]
    fn a_certificate_is_valid_whenever_it_is_shown() {
        let (secret, clock) = (Secret::new("test"), Arc::new(ManualClock::default()));
        let names = vec!["billing.example".to_owned()];
        let all =
            Certificates { secret: secret.clone(), names, clock: clock.clone(), public: Mutex::default(), own: None };
        let verifier = WebPkiServerVerifier::builder_with_provider(secret.roots(), provider()).build().unwrap();
        let is_valid = |key: &CertifiedKey, name: &'static str, day: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs(day * 86_400));
            verifier.verify_server_cert(&key.cert[0], &[], &name.try_into().unwrap(), &[], now).is_ok()
        };

        // Day after day, after thirteen months of rest, and after the clock was set back.
        let mut shown = Vec::new();
        for day in [20_000, 20_029, 20_030, 20_430, 19_000] {
            clock.set(Timestamp(day as i64 * DAY));
            let key = all.public();
            assert!(is_valid(&key, "billing.example", day) && is_valid(&key, "billing.example", day + 59), "{day}");
            assert!(!is_valid(&key, "billing.example", day + 91) && !is_valid(&key, NODE_NAME, day), "{day}");
            assert!(is_valid(&secret.member(), NODE_NAME, day * 3), "nodes trust each other at any date");
            shown.push(key.cert[0].clone());
        }
        shown.dedup();
        assert_eq!(shown.len(), 4, "it is replaced after 30 days, not before");
    }
}
