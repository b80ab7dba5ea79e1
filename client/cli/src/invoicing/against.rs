//! `simulate --against`: what a cycle really counted, priced under other documents, and the difference to its bills by
//! account and by what made the lines.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use reckoner_files::bundle::{BundledBill, Documents};
use reckoner_files::documents::{Document, SourceDocument, expand, read_files};
use reckoner_files::effect::with_grants;
use reckoner_files::effect::{add, by_maker, shared_as_of};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_sdk::wire::bills::body_of;
use reckoner_shard::base::id::AccountId;
use reckoner_shard::base::money::Money;
use reckoner_shard::base::refusal::Reason;
use reckoner_shard::base::time::CycleId;
use reckoner_shard::billing::body::bill::BillBody;
use reckoner_shard::billing::invoicing::kind::Kind;
use reckoner_shard::pricing::document::CatalogueDocument;
use serde::Serialize;

use super::bills::BillRow;
use super::verify::fetch;
use crate::output::Out;
use crate::{Exit, Globals};

/// What `simulate --against -o json` prints.
#[derive(Serialize)]
struct Against {
    customer: AccountId,
    cycle: CycleId,
    currency: String,
    payers: Vec<Difference>,
    accounts: Vec<Difference>,
    /// By price, pool or clause.
    made_by: Vec<Difference>,
    bills: Vec<BillRow>,
}

/// An amount in the cluster's bills and in the simulated ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Difference {
    /// An account, or `price ID`, `pool ID`, `clause ID`, `rounding`.
    what: String,
    billed: Money,
    simulated: Money,
    difference: Money,
}

/// Runs `simulate --against`.
pub async fn run(
    files: &[PathBuf],
    customer: &AccountId,
    cycle: CycleId,
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let (mut placed, findings) = read_files(&expand(files)?)?;
    out.findings(&findings);
    if findings.iter().any(|finding| finding.is_error()) {
        return Err(Error::invalid("the files above have errors; nothing was simulated"));
    }

    // Documents from the files replace those of the cluster, but the currency must stay the same.
    let client = globals.connect().await?;
    client.complete_plans(&mut placed, cycle).await?;
    let bundle = fetch(&client, customer, None, cycle, false).await?.rated()?;
    let mut billed: Vec<BillBody> = bundle.bills.iter().map(BundledBill::body).collect::<Result<_, _>>()?;
    let mut own = choose(&placed, customer, cycle, out)?;
    own.contract = own.contract.map(|contract| with_grants(contract, bundle.contract.as_ref())).transpose()?;
    own.catalogue.iter_mut().for_each(|own| own.shared = shared_as_of(own, &bundle.catalogue, cycle));
    let documents = Documents {
        hierarchy: own.hierarchy.as_ref().unwrap_or(&bundle.hierarchy),
        catalogue: own.catalogue.as_ref().unwrap_or(&bundle.catalogue),
        contract: own.contract.as_ref().or(bundle.contract.as_ref()),
    };
    let currency = documents.catalogue.currency;
    if currency != bundle.catalogue.currency {
        return Err(Error::invalid(format!(
            "the bills for {cycle} are priced in {}, but the catalogue in your files uses the currency {currency}; use \
             a catalogue priced in {}",
            bundle.catalogue.currency, bundle.catalogue.currency
        )));
    }

    for (meter, attribute) in added_attributes(&bundle.catalogue, documents.catalogue) {
        out.warn(&format!(
            "meter {meter} did not record `{attribute}` in {cycle}, so prices that match on it apply to none of that \
             usage, and the simulated amount can be too low"
        ));
    }

    // What the documents change is the difference of two folds of the same counters. The bills may have come in parts,
    // where later ones went on with a contract year, and refunds are beside them.
    let folded = bundle.fold(bundle.documents())?;
    let simulated = bundle.fold(documents)?;

    // What an open cycle's interim bills leave for its close counts as billed. Late usage waits for its correction.
    if bundle.bills.is_empty() || bundle.bills.iter().any(|bill| Kind::named(&bill.kind).is_some_and(Kind::is_early)) {
        match client.estimate(customer, None, Some(cycle), proto::BillForm::Canonical).await {
            Ok(reply) => {
                for bill in reply.bills.iter().filter(|bill| bill.kind != Kind::Correction.name()) {
                    billed.push(body_of(bill)?);
                }
            }
            Err(error) if error.reason() == Some(Reason::CycleClosed) => {}
            Err(error) => return Err(error),
        }
    }

    // What is paid in another currency than the catalogue's has that beside the payer.
    let payer = |body: &BillBody| match &body.exchange {
        Some(exchange) => format!("{} {}", body.payer, exchange.to),
        None => body.payer.to_string(),
    };
    let payable = |bodies: &[BillBody]| {
        let mut sums = BTreeMap::new();
        bodies.iter().for_each(|body| add(&mut sums, payer(body), body.payable));
        sums
    };
    let payers = differences([payable(&billed), payable(&folded), payable(&simulated)]);
    let accounts = differences([&billed, &folded, &simulated].map(|bodies| by_account(bodies)));
    let made_by = differences([&billed, &folded, &simulated].map(|bodies| by_maker(bodies)));

    if out.is_json() {
        let bills = simulated.iter().map(BillRow::simulated).collect();
        let (customer, currency) = (customer.clone(), currency.to_string());
        out.json(&Against { customer, cycle, currency, payers, accounts, made_by, bills });
        return Ok(Exit::Ok);
    }

    for (name, rows) in [("source", made_by), ("account", accounts), ("payer", payers)] {
        let rows = rows.into_iter().map(|row| {
            let sign = if row.difference > Money::ZERO { "+" } else { "" };
            let difference = format!("{sign}{}", row.difference.digits(currency));
            vec![row.what, row.billed.digits(currency), row.simulated.digits(currency), difference]
        });
        out.table(&[name, "billed", "simulated", "difference"], &[1, 2, 3], rows.collect());
        out.line("");
    }
    let issued = bundle.bills.iter().filter(|bill| bill.issued_at_ns.is_some()).count();
    let status = if issued == billed.len() { "issued bills" } else { "estimate" };
    out.say(&format!(
        "priced {} usage counters for billing cycle {cycle} in {currency}, and compared the result with the {status} \
         of customer {customer}",
        bundle.counters.len()
    ));
    Ok(Exit::Ok)
}

/// Each attribute that a meter of `billed` gains in `proposed`, with the meter's id.
fn added_attributes<'a>(billed: &CatalogueDocument, proposed: &'a CatalogueDocument) -> Vec<(&'a str, &'a str)> {
    let mut added = Vec::new();
    for meter in &proposed.meters {
        let Some(before) = billed.meters.iter().find(|before| before.id == meter.id) else { continue };
        let attributes = meter.attributes.iter().filter(|attribute| !before.attributes.contains(attribute));
        added.extend(attributes.map(|attribute| (meter.id.as_str(), attribute.as_str())));
    }
    added
}

/// What the files say in place of the cluster's documents.
#[derive(Default)]
struct Own {
    hierarchy: Option<reckoner_shard::account::document::HierarchyDocument>,
    catalogue: Option<CatalogueDocument>,
    contract: Option<reckoner_shard::contract::document::ContractDocument>,
}

fn choose(placed: &[SourceDocument], customer: &AccountId, cycle: CycleId, out: &Out) -> Result<Own, Error> {
    let mut own = Own::default();
    let second = |kind: &str| Error::invalid(format!("the files contain two documents of kind {kind}; pass only one"));
    let other = |kind: &str, name: &AccountId| {
        Error::invalid(format!(
            "the {kind} in the files is for customer '{name}', not for '{customer}'; pass the {kind} of '{customer}'"
        ))
    };
    for placed in placed {
        match &placed.document {
            Document::Hierarchy(document) => {
                if document.root != *customer {
                    return Err(other("hierarchy", &document.root));
                }
                own.hierarchy.replace((**document).clone()).map_or(Ok(()), |_| Err(second("Hierarchy")))?;
            }
            Document::Plan(_) | Document::Shared(_) => (),
            Document::Catalogue(document) => {
                let mut document = (**document).clone();
                document.effective = moved(document.effective, cycle, "catalogue", out);
                own.catalogue.replace(document).map_or(Ok(()), |_| Err(second("Catalogue")))?;
            }
            Document::Contract(document) => {
                if document.root != *customer {
                    return Err(other("contract", &document.root));
                }
                let mut document = (**document).clone();
                document.effective = moved(document.effective, cycle, "contract", out);
                own.contract.replace(document).map_or(Ok(()), |_| Err(second("Contract")))?;
            }
        }
    }
    Ok(own)
}

/// A document that begins later is taken as if it began with the cycle: that is the question.
fn moved(effective: CycleId, cycle: CycleId, kind: &str, out: &Out) -> CycleId {
    if effective > cycle {
        out.say(&format!(
            "the {kind} takes effect in {effective}; the simulation treats it as effective from {cycle}, the simulated \
             cycle"
        ));
    }
    effective.min(cycle)
}

fn by_account(bodies: &[BillBody]) -> BTreeMap<String, Money> {
    let mut sums = BTreeMap::new();
    for (account, own) in bodies.iter().flat_map(|body| body.subtotals().accounts) {
        add(&mut sums, account.to_string(), own.net);
    }
    sums
}

/// What was billed, by name, and what of that other documents change: the difference of what they make of the counters
/// and of what the cluster's `folded` to.
fn differences([billed, folded, simulated]: [BTreeMap<String, Money>; 3]) -> Vec<Difference> {
    let names: BTreeSet<&String> = billed.keys().chain(folded.keys()).chain(simulated.keys()).collect();
    let of = |sums: &BTreeMap<String, Money>, what: &String| sums.get(what).copied().unwrap_or_default();
    let row = |what: &&String| {
        let (billed, difference) = (of(&billed, what), Money(of(&simulated, what).0 - of(&folded, what).0));
        Difference { what: (*what).clone(), billed, simulated: Money(billed.0 + difference.0), difference }
    };
    let is_there = |row: &Difference| billed.contains_key(&row.what) || !row.difference.is_zero();
    names.iter().map(row).filter(is_there).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn attributes_that_a_cycle_did_not_record_are_found() {
        let catalogue = |meters: &[(&str, &[&str])]| {
            let meter =
                |(id, names): &(&str, _)| json!({"id": id, "service": "s", "usage_type": id, "attributes": names});
            let meters = Vec::from_iter(meters.iter().map(meter));
            let document =
                json!({"kind": "Catalogue", "name": "c", "currency": "USD", "effective": "2024-09", "meters": meters});
            serde_json::from_value::<CatalogueDocument>(document).unwrap()
        };
        let (billed, proposed) = (catalogue(&[("a", &["x"])]), catalogue(&[("a", &["x", "y"]), ("new", &["z"])]));
        assert_eq!(added_attributes(&billed, &proposed), [("a", "y")]);
    }

    #[test]
    fn both_sides_are_named() {
        let sums = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(what, amount)| ((*what).to_owned(), amount.parse().unwrap())).collect()
        };
        let billed = sums(&[("a", "1.5"), ("b", "2"), ("d", "5")]);
        // Of d a part was refunded, which no document knows of.
        let folded = sums(&[("a", "1.5"), ("b", "2"), ("d", "9")]);
        let rows = differences([billed, folded, sums(&[("b", "1.75"), ("c", "3"), ("d", "9")])]);
        let rows: Vec<String> = rows
            .iter()
            .map(|row| format!("{} {} {} {}", row.what, row.billed, row.simulated, row.difference))
            .collect();
        assert_eq!(rows, ["a 1.5 0 -1.5", "b 2 1.75 -0.25", "c 0 3 3", "d 5 5 0"]);
    }
}
