//! The rules for which URLs and IP addresses may be called.

use std::error::Error;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use http::Uri;
use ipnet::{IpNet, Ipv4Net};
use reqwest::Url;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::net::lookup_host;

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

/// Resolves names and checks their addresses. The client connects to the very addresses that were checked.
#[derive(Clone)]
pub(crate) struct Resolver {
    /// The networks that may be called beside the public internet. `None` trusts every address.
    pub networks: Option<Arc<[IpNet]>>,
    pub is_tls: bool,
}

impl Resolver {
    /// The addresses have port 0, which the client replaces with the URL's.
    pub async fn lookup(&self, host: &str) -> Result<Vec<SocketAddr>, String> {
        let found = lookup_host((host, 0_u16)).await;
        let found =
            found.map_err(|error| format!("the host name {host} cannot be resolved ({error}); check its spelling"));
        let addresses: Vec<SocketAddr> = found?.collect();
        self.admit(host, &addresses)?;
        Ok(addresses)
    }

    /// One forbidden address rejects the host.
    fn admit(&self, host: &str, addresses: &[SocketAddr]) -> Result<(), String> {
        if addresses.is_empty() {
            return Err(format!("the host name {host} has no IP address; check its spelling"));
        }
        let Some(networks) = &self.networks else { return Ok(()) };
        addresses.iter().map(SocketAddr::ip).try_for_each(|address| {
            if networks.iter().any(|network| network.contains(&address.to_canonical())) {
                Ok(())
            } else if !is_global(address) {
                Err(format!(
                    "requests to {host} are not allowed because {address} is not a public address; \
                     use a public address, or add the network to the `webhook_networks` setting"
                ))
            } else if !self.is_tls {
                Err(format!(
                    "unencrypted http requests to {host} are not allowed; \
                     use https, or add the host's network to the `webhook_networks` setting"
                ))
            } else {
                Ok(())
            }
        })
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let resolver = self.clone();
        Box::pin(async move {
            match resolver.lookup(name.as_str()).await {
                Ok(addresses) => Ok(Box::new(addresses.into_iter()) as Addrs),
                Err(why) => Err(Box::<dyn Error + Send + Sync>::from(why)),
            }
        })
    }
}

/// Where a well-formed URL leads.
pub(crate) struct Target {
    pub is_tls: bool,
    /// A name or an address, without brackets.
    pub host: String,
    pub url: Url,
}

impl Target {
    pub fn parse(url: &str) -> Result<Target, String> {
        let malformed = |error| format!("the URL is not valid ({error}); use the form https://host/path");
        Target::of(&url.parse().map_err(malformed)?)
    }

    pub fn of(uri: &Uri) -> Result<Target, String> {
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
        if authority.as_str() != authority.host() && !matches!(authority.port_u16(), Some(1..)) {
            return Err(format!("{authority} has an invalid port; use a port from 1 to 65535, or omit it"));
        }

        // Resolvers disagree about 0177.0.0.1 and its kin, and no real name ends in a number.
        let host = authority.host().trim_matches(['[', ']']).to_ascii_lowercase();
        let address = host.parse::<IpAddr>().ok();
        let last_label = host.trim_end_matches('.').rsplit('.').next().unwrap_or("");
        let is_numeric = last_label.starts_with("0x") || last_label.bytes().all(|byte| byte.is_ascii_digit());
        let unclear =
            || format!("the host '{host}' is neither a valid host name nor an IP address in standard notation");
        if address.is_none() && (is_numeric || authority.host().starts_with('[')) {
            return Err(unclear());
        }

        // The client reads URLs with another parser, which must find the host that is checked.
        let url = Url::parse(&uri.to_string());
        let url = url.map_err(|error| format!("the URL is not valid ({error}); use the form https://host/path"))?;
        let called = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        if called.parse::<IpAddr>().ok() != address || (address.is_none() && called != host) {
            return Err(unclear());
        }
        Ok(Target { is_tls: scheme == "https", host, url })
    }
}

pub(crate) fn is_this_machine(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.to_canonical().is_loopback())
}

const fn network([a, b, c, d]: [u8; 4], prefix: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::new(a, b, c, d), prefix)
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

#[cfg(test)]
mod tests {
    use super::*;

    fn resolver(networks: &[&str], is_tls: bool) -> Resolver {
        Resolver { networks: Some(networks.iter().map(|text| text.parse::<IpNet>().unwrap()).collect()), is_tls }
    }

    /// Applies the rules to a URL with an IP address.
    fn verdict(networks: &[&str], url: &str) -> Result<(), String> {
        let target = Target::parse(url)?;
        resolver(networks, target.is_tls).admit(&target.host, &[SocketAddr::new(target.host.parse().unwrap(), 0)])
    }

    #[test]
    fn only_public_addresses_are_admitted() {
        let inner = "127.0.0.1 169.254.169.254 0.0.0.0 10.1.2.3 172.31.0.1 192.168.1.1 100.64.0.1 224.0.0.1 \
            255.255.255.255 [::] [::1] [::ffff:127.0.0.1] [::127.0.0.1] [64:ff9b::a9fe:a9fe] [64:ff9b:1::1] \
            [2002:7f00:1::] [2001::1] [2001:db8::1] [fd00:ec2::254] [fe80::1] [ff02::1]";
        for host in inner.split(' ') {
            let error = verdict(&[], &format!("https://{host}/")).unwrap_err();
            assert!(error.contains("not a public address"), "{error}");
        }
        for host in ["2130706433", "0177.0.0.1", "0x7f.1", "0X7F.0.0.1", "127.1", "127.0.0.1.", "[fe80::1%25lo]"] {
            let error = verdict(&[], &format!("https://{host}/")).unwrap_err();
            assert!(error.contains("standard notation"), "{error}");
        }
        for url in ["", "/a", "8.8.8.8", "ftp://8.8.8.8", "http://8.8.8.8", "https://a:b@8.8.8.8", "https://:1"] {
            assert!(verdict(&[], url).is_err(), "{url}");
        }
        for url in ["https://8.8.8.8:65536", "https://8.8.8.8:0", "https://[8.8.8.8]"] {
            assert!(verdict(&[], url).is_err(), "{url}");
        }
        for url in ["https://8.8.8.8", "https://[2606:4700::1]:8443/a?b", "https://[64:ff9b::8.8.8.8]/"] {
            assert_eq!(verdict(&[], url), Ok(()), "{url}");
        }
        assert_eq!(verdict(&["127.0.0.0/8"], "http://127.0.0.1:1/"), Ok(()));
        assert!(verdict(&["127.0.0.0/8"], "https://10.0.0.1/").is_err());
    }

    #[test]
    fn one_forbidden_address_rejects_the_host() {
        let target = Target::parse("https://Shop.Example/").unwrap();
        let resolver = resolver(&[], target.is_tls);
        let addresses = [SocketAddr::from(([8, 8, 8, 8], 0)), SocketAddr::from(([10, 0, 0, 1], 0))];
        assert_eq!(resolver.admit(&target.host, &addresses[..1]), Ok(()));
        assert!(resolver.admit(&target.host, &addresses).unwrap_err().contains("10.0.0.1 is not a public address"));
    }
}
