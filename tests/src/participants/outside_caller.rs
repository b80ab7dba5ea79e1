//! In a run with whole nodes: a program like curl, which trusts the cluster's authority and checks the name and the
//! dates of every certificate. By [`FastClock`] a node renews its certificate every second and a half, and one that it
//! failed to renew would end three seconds later.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::seq::IndexedRandom as _;
use reckoner_core::base::time::DAY;
use reckoner_runtime::clock::Clock as _;
use reckoner_sdk::trust::secret::provider;
use rustls::ClientConfig;
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::time_provider::TimeProvider;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

use crate::cluster::{self, FastClock, Machine, SECRET};
use crate::world::World;

/// The name of its machine.
pub const NAME: &str = "curl";

/// The number of its random numbers.
const NUMBER: u64 = 78;

/// Calls one node after another until the storm is over.
pub async fn work(world: World) -> turmoil::Result {
    let calendar = Arc::new(FastClock { base: world.settings.base, ahead: Arc::default() });
    let builder = ClientConfig::builder_with_details(provider(), calendar).with_safe_default_protocol_versions()?;
    let mut config = builder.with_root_certificates(SECRET.roots()).with_no_client_auth();
    // A resumed session shows no certificate.
    config.resumption = Resumption::disabled();
    let (tls, mut random) = (TlsConnector::from(Arc::new(config)), world.random(NUMBER));

    let mut last_seen = BTreeMap::new();
    while world.stormy() {
        sleep(Duration::from_millis(200)).await;
        let machine = world.machines.choose(&mut random).expect("there are nodes");
        let (start, was_ahead) = (machine.starts(), is_a_day_ahead(machine));
        match timeout(Duration::from_secs(1), certificate_of(machine, &tls)).await {
            Ok(Ok(shown)) if machine.starts() == start => {
                let before = last_seen.insert((machine.number, start), shown.clone());
                world.shared.lock().renewals += u64::from(before.is_some_and(|before| before != shown));
            }
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData && !was_ahead && !is_a_day_ahead(machine) => {
                world.violated(format!("the certificate of node {} is refused: {error}", machine.number));
            }
            _ => (),
        }
    }
    Ok(())
}

/// A certificate begins a day before its node's clock, so such a node may show one that has not begun.
fn is_a_day_ahead(machine: &Machine) -> bool {
    machine.ahead.load(Ordering::Relaxed) >= DAY
}

async fn certificate_of(machine: &Machine, tls: &TlsConnector) -> io::Result<CertificateDer<'static>> {
    let name = ServerName::try_from(cluster::name(machine.number)).expect("a host's name");
    let stream = tls.connect(name, cluster::connect(&cluster::address(machine.number)).await?).await?;
    Ok(stream.get_ref().1.peer_certificates().expect("a server shows its certificate")[0].clone())
}

impl TimeProvider for FastClock {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_nanos(self.now().0.unsigned_abs())))
    }
}
