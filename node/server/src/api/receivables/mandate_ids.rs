//! Keeps a debit out of a SEPA file if its mandate id belongs to another payer's mandate. Payers live in different
//! shards, so the check runs once for each file instead of once for each added mandate.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::{books, payer_search};
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::payment::{Notice, NoticeKind, RefusalClass};
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::PayerMandate;
use reckoner_sdk::proto::Payment;

use super::books_wire::{needed, payer_in};

/// Declines those of the planned debits, which puts them in the exception queue.
pub async fn decline_duplicates(context: &Arc<Context>, debits: &[Payment]) -> Result<(), ApiError> {
    let id_of =
        |debit: &Payment| debit.debit.as_ref().map(|debit| debit.mandate.to_ascii_uppercase()).unwrap_or_default();
    let mandates = payer_search::find_mandates(context, debits.iter().map(id_of).collect()).await?;
    let duplicates = duplicates(&mandates);

    let mut changes = Vec::new();
    for debit in debits.iter().filter(|debit| duplicates.contains(&(debit.payer.as_str(), id_of(debit).as_str()))) {
        let ((root, payer), id) = (payer_in(&debit.customer, &debit.payer)?, needed("id", &debit.id)?);
        let refusal = Notice::of(NoticeKind::Refused(RefusalClass::Merchant));
        let notice = Notice { code: "duplicate_mandate_id".into(), ..refusal };
        changes.push(books::of_payer(&root, &payer, PayerAction::Report { id, notice, by_hand: false }));
    }
    books::change_all(context, changes).await.map(drop)
}

/// The payer and the id of each new mandate whose id another payer uses for a different mandate. A mandate that is
/// already in use keeps its id, so that a new one cannot stop it.
fn duplicates(mandates: &[PayerMandate]) -> BTreeSet<(&str, &str)> {
    let mut by_id: BTreeMap<&str, Vec<&PayerMandate>> = BTreeMap::new();
    mandates.iter().for_each(|mandate| by_id.entry(&mandate.id).or_default().push(mandate));
    let is_duplicate = |mandate: &&PayerMandate| {
        let differs = |other: &&PayerMandate| other.payer != mandate.payer && other.fingerprint != mandate.fingerprint;
        mandate.is_new && by_id[mandate.id.as_str()].iter().any(differs)
    };
    mandates.iter().filter(is_duplicate).map(|mandate| (mandate.payer.as_str(), mandate.id.as_str())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_mandate_loses_an_id_that_it_shares_with_a_different_one() {
        let mandates = [
            ("both-new", "A", 1, true),
            ("both-new-too", "A", 2, true),
            ("in-use", "B", 3, false),
            ("latecomer", "B", 4, true),
            ("parent", "C", 5, true),
            ("subsidiary", "C", 5, true),
            ("moved", "D", 6, false),
            ("moved", "D", 7, true),
        ]
        .map(|(payer, id, account, is_new)| PayerMandate {
            customer: payer.into(),
            payer: payer.into(),
            id: id.into(),
            fingerprint: vec![account].into(),
            is_new,
        });
        assert_eq!(
            Vec::from_iter(duplicates(&mandates)),
            [("both-new", "A"), ("both-new-too", "A"), ("latecomer", "B")]
        );
    }
}
