//! Lists the data about a customer that remains after it is deleted or erased.

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_core::placement::slot_of;
use reckoner_sdk::proto::{RetainedData, Token};
use reckoner_sdk::wording::count;
use reckoner_shard::machine::query::View;

use crate::access::caller;

/// Places that Reckoner never rewrites.
const APPEND_ONLY: [(&str, &str); 4] = [
    ("feed", "past events keep account ids, amounts, names of payment methods and the text of bank entries"),
    ("audit", "the audit log keeps the calls that changed the customer"),
    ("storage", "older log entries, snapshots and applied documents stay on disk until nodes replace them"),
    ("backups", "earlier backups keep all data; after a restore, repeat this request"),
];

const USAGE_ARCHIVE: &str = "the usage archive keeps the records' ids, quantities and attribute values. Their \
    properties are removed in the background, as 'archive show' reports, but remain in the Raft log, in backups, in \
    earlier locations of the archive and in older bucket versions";

/// A counted place is listed only if it holds something.
pub fn list(context: &Context, view: &View, root: &AccountId) -> Vec<RetainedData> {
    let mut counted = Vec::new();
    if let Some(data) = view.slot(slot_of(root.as_str()))
        && let Ok(number) = data.root_number(root)
    {
        let row = data.roots[number].row();
        let bills = row.cycles.chains.values().map(|chain| chain.count as usize).sum();
        let payments = data.books.payers_of(number).map(|(_, payer)| payer.unpack().payment_count as usize).sum();
        counted.extend([
            ("invoices", bills, "issued bill", "the buyer's name, address and tax id as issued"),
            ("contracts", row.contracts.len(), "contract version", "any `bill_to` details"),
            ("usage", row.hierarchy.accounts().len(), "account id", "usage totals and their attribute values"),
            ("payments", payments, "payment record", "the card token or bank account used, for returns and refunds"),
        ]);
    }

    let (state, now) = (context.meta.state(), caller::token_time(context).0);
    let names_customer = |token: &&Token| {
        token.expires_at_ns.is_none_or(|end| now < end)
            && token.grant.iter().flat_map(|grant| &grant.customers).any(|name| name == root.as_str())
    };
    let tokens = state.access().tokens().map(|row| &row.token).filter(names_customer).count();
    counted.push(("tokens", tokens, "API token", "access to any customer of this name, until it is revoked"));

    let counted = counted.into_iter().filter(|(_, number, ..)| *number > 0);
    let counted =
        counted.map(|(place, number, noun, content)| (place, format!("{}, with {content}", count(number, noun))));
    let archive = state.usage_archive().map(|_| ("archive", USAGE_ARCHIVE.to_owned()));
    let all = counted.chain(archive).chain(APPEND_ONLY.map(|(place, detail)| (place, detail.to_owned())));
    all.map(|(place, detail)| RetainedData { place: place.to_owned(), detail }).collect()
}
