//! Whether an account pays in a hierarchy: that one who does not has no bill is no news, and most often a slip of the
//! pen.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::AccountMembership;

/// An error where the account is no payer of the root; says who is in its place.
pub async fn check_payer(client: &Client, customer: &AccountId, payer: &AccountId) -> Result<(), Error> {
    let memberships = match client.show_account(payer).await {
        Ok(reply) => reply.memberships,
        Err(error) if error.reason() == Some(Reason::UnknownAccount) => Vec::new(),
        Err(error) => return Err(error),
    };
    match stranger(customer, payer, &memberships) {
        None => Ok(()),
        Some(why) => Err(Error::invalid(format!(
            "{payer} is not a payer of {customer}: {why}; see 'reckoner accounts list --customer {customer}'"
        ))),
    }
}

/// Why an account does not pay in a hierarchy, by its memberships; payers pay for themselves.
fn stranger(customer: &AccountId, payer: &AccountId, memberships: &[AccountMembership]) -> Option<String> {
    let of = |own: &AccountMembership| own.hierarchy.as_ref().map(|hierarchy| hierarchy.customer.clone());
    let here = memberships.iter().filter(|own| of(own).as_deref() == Some(customer.as_str()));
    let payers: Vec<&str> = here.filter_map(|own| own.account.as_ref()).map(|own| own.payer.as_str()).collect();
    if payers.contains(&payer.as_str()) {
        return None;
    }
    Some(match (payers.last(), memberships.last().and_then(of)) {
        (Some(other), _) => format!("the account's payer is {other}"),
        (None, Some(elsewhere)) => format!("the account belongs to customer {elsewhere}"),
        (None, None) => "the account does not exist in any hierarchy".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use reckoner_sdk::proto::{Account, Hierarchy};

    use super::*;

    #[test]
    fn who_does_not_pay_is_told_who_does() {
        fn check(memberships: &[(&str, &str)], expected: Option<&str>) {
            let membership = |(customer, payer): &(&str, &str)| AccountMembership {
                hierarchy: Some(Hierarchy { customer: (*customer).to_owned(), ..Hierarchy::default() }),
                account: Some(Account { id: "x".to_owned(), payer: (*payer).to_owned(), ..Account::default() }),
            };
            let memberships: Vec<_> = memberships.iter().map(membership).collect();
            let (customer, payer) = (AccountId::new("acme").unwrap(), AccountId::new("x").unwrap());
            assert_eq!(stranger(&customer, &payer, &memberships).as_deref(), expected);
        }
        check(&[("acme", "x")], None);
        check(&[("acme", "x"), ("globex", "globex")], None);
        check(&[("acme", "acme")], Some("the account's payer is acme"));
        check(&[("globex", "x")], Some("the account belongs to customer globex"));
        check(&[], Some("the account does not exist in any hierarchy"));
    }
}
