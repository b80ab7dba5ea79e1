//! What a grant allows, and when one grant gives no more than another. Pure.

use std::net::IpAddr;

use ipnet::IpNet;
use reckoner_sdk::proto::{Grant, Role};

/// Every role that a token can be given; that of a customer comes with a link alone.
pub const ROLES: [Role; 6] = [Role::Producer, Role::Reader, Role::Billing, Role::Operator, Role::Auditor, Role::Grant];

/// The kinds of documents that a grant may name.
const KINDS: [&str; 4] = ["Catalogue", "Hierarchy", "Contract", "AccountMove"];

/// Bytes of a grant: it travels in a header between nodes. Patterns stand for long lists.
const BYTES_MAX: usize = 4_096;

/// Whether a list of a grant allows a name. A pattern is allowed where all its names are.
pub fn allows(patterns: &[String], name: &str) -> bool {
    let fits = |pattern: &String| pattern.strip_suffix('*').map_or(pattern == name, |start| name.starts_with(start));
    patterns.is_empty() || patterns.iter().any(fits)
}

/// Whether a grant may be used from an address.
pub fn allows_address(grant: &Grant, address: IpAddr) -> bool {
    grant.networks.is_empty() || networks(grant).any(|network| network.contains(&address))
}

/// What of `other` goes beyond `own`, if anything does.
pub fn excess(own: &Grant, other: &Grant) -> Option<&'static str> {
    let list = |own: &[String], other: &[String]| {
        own.is_empty() || (!other.is_empty() && other.iter().all(|name| allows(own, name)))
    };
    let rate = |own: u32, other: u32| own == 0 || (1..=own).contains(&other);
    let is_within = |network: IpNet| networks(own).any(|own| own.contains(&network));
    let has = |role: Role| own.roles().any(|own| own == role || (own, role) == (Role::Billing, Role::Customer));
    let checks = [
        ("roles", other.roles().all(has)),
        ("customers", list(&own.customers, &other.customers)),
        ("producers", list(&own.producers, &other.producers)),
        ("services", list(&own.services, &other.services)),
        ("documents", list(&own.documents, &other.documents)),
        ("networks", own.networks.is_empty() || (!other.networks.is_empty() && networks(other).all(is_within))),
        ("calls_per_second", rate(own.calls_per_second, other.calls_per_second)),
        ("records_per_second", rate(own.records_per_second, other.records_per_second)),
    ];
    checks.into_iter().find(|(_, is_covered)| !is_covered).map(|(what, _)| what)
}

/// What is wrong with a grant that somebody asks for.
pub fn check(grant: &Grant) -> Result<(), String> {
    if grant.roles.is_empty() || !grant.roles.iter().all(|role| ROLES.iter().any(|known| *known as i32 == *role)) {
        return Err("a token requires at least one role; the valid roles are `producer`, `reader`, `billing`, \
            `operator`, `auditor` and `grant`"
            .to_owned());
    }
    let is_bad = |name: &&String| name.is_empty() || name.strip_suffix('*').unwrap_or(name).contains('*');
    if let Some(bad) = grant.customers.iter().chain(&grant.producers).chain(&grant.services).find(is_bad) {
        return Err(format!("'{bad}' is not a valid name or pattern; * is allowed only at the end"));
    }
    if !grant.services.is_empty() && grant.roles().any(|role| role != Role::Producer) {
        return Err(
            "a token that is restricted to services can have only the `producer` role; give a seller a link to its \
                    page for its sales and statements"
                .to_owned(),
        );
    }
    if let Some(bad) = grant.documents.iter().find(|kind| !KINDS.contains(&kind.as_str())) {
        return Err(format!("'{bad}' is not a document kind; the kinds are {}", KINDS.join(", ")));
    }
    if let Some(bad) = grant.networks.iter().find(|network| network.parse::<IpNet>().is_err()) {
        return Err(format!("'{bad}' is not a valid network; use CIDR notation, such as 10.0.0.0/8"));
    }
    check_size(grant)
}

/// The grant fits a header.
pub fn check_size(grant: &Grant) -> Result<(), String> {
    match prost::Message::encoded_len(grant) {
        ..=BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "the token's permissions take {bytes} bytes, but the limit is {BYTES_MAX}; replace long lists of names \
             with patterns such as acme-*"
        )),
    }
}

fn networks(grant: &Grant) -> impl Iterator<Item = IpNet> {
    grant.networks.iter().filter_map(|network| network.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_gives_what_he_does_not_have() {
        let list = |text: &str| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let own = Grant {
            roles: vec![Role::Reader as i32, Role::Grant as i32],
            customers: list("acme-* globex"),
            networks: list("10.0.0.0/8"),
            calls_per_second: 10,
            ..Grant::default()
        };
        let check = |other: Grant, expected| assert_eq!(excess(&own, &other), expected, "{other:?}");
        check(own.clone(), None);
        check(Grant { customers: list("acme-eu-* acme-1"), networks: list("10.1.0.0/16"), ..own.clone() }, None);
        check(Grant { roles: vec![Role::Billing as i32], ..own.clone() }, Some("roles"));
        for wider in ["", "*", "acme*", "globex*", "globex initech"] {
            check(Grant { customers: list(wider), ..own.clone() }, Some("customers"));
        }
        for wider in ["", "0.0.0.0/0", "11.0.0.0/8"] {
            check(Grant { networks: list(wider), ..own.clone() }, Some("networks"));
        }
        for calls_per_second in [0, 11] {
            check(Grant { calls_per_second, ..own.clone() }, Some("calls_per_second"));
        }
    }
}
