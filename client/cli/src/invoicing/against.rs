//! `simulate --against`: a customer's real usage of some cycles, priced under drafts, and the difference to its bills
//! by account and by what made the lines.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;
use std::path::PathBuf;
use std::str::FromStr;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::bundle::{Bundle, BundledBill, Documents};
use reckoner_files::documents::{Document, SourceDocument, expand, read_files};
use reckoner_files::draft_dates::{moved_catalogue, moved_contract};
use reckoner_files::effect::{add, by_maker, with_grants};
use reckoner_files::replay::Replay;
use reckoner_files::source::completion;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::invoicing::kind::Kind;
use reckoner_render::wire::body_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_terms::document::ContractDocument;
use serde::Serialize;

use super::bills::BillRow;
use super::verify::fetch;
use crate::output::Out;
use crate::{Exit, Globals};

/// Consecutive billing cycles, with both ends.
#[derive(Clone, Copy, Debug)]
pub struct CycleRange {
    pub first: CycleId,
    pub last: CycleId,
}

impl FromStr for CycleRange {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<CycleRange, Self::Err> {
        let (first, last) = text.split_once("..").unwrap_or((text, text));
        match (first.parse(), last.parse()) {
            (Ok(first), Ok(last)) if first <= last => Ok(CycleRange { first, last }),
            (Ok(_), Ok(_)) => Err("the range ends before it starts; put the earlier cycle first"),
            _ => Err("use a billing cycle such as 2026-09, or a range such as 2026-01..2026-12"),
        }
    }
}

/// What `simulate --against -o json` prints.
#[derive(Serialize)]
struct Against {
    customer: AccountId,
    cycle: CycleId,
    last_cycle: CycleId,
    currency: String,
    payers: Vec<Difference>,
    cycles: Vec<Difference>,
    accounts: Vec<Difference>,
    /// By price, pool or clause.
    made_by: Vec<Difference>,
    bills: Vec<BillRow>,
}

/// An amount in the cluster's bills and in the simulated ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Difference {
    /// A cycle, an account, or `price ID`, `pool ID`, `clause ID`, `rounding`.
    what: String,
    billed: Money,
    simulated: Money,
    difference: Money,
}

/// The bills of all compared cycles.
#[derive(Default)]
struct Comparison {
    billed: Vec<BillBody>,
    /// The same usage under the cluster's documents.
    folded: Vec<BillBody>,
    simulated: Vec<BillBody>,
    issued: usize,
    counters: usize,
}

/// Runs `simulate --against`.
pub async fn run(
    files: &[PathBuf],
    customer: &AccountId,
    cycles: CycleRange,
    globals: &Globals,
    out: &Out,
) -> Result<Exit, Error> {
    let (mut placed, findings) = read_files(&expand(files)?)?;
    out.findings(&findings);
    if findings.iter().any(|finding| finding.is_error()) {
        return Err(Error::invalid("the files above have errors; nothing was simulated"));
    }

    let client = globals.connect().await?;
    completion::complete_plans(&client, &mut placed, cycles.first).await?;
    completion::complete_customers(&client, &mut placed).await?;
    let first = fetch(&client, customer, None, cycles.first, false).await?.rated()?;
    let drafts = Drafts::choose(&placed, customer)?.moved_to(&first, &client, out).await?;
    let (currency, mut warnings) = (first.catalogue.currency, drafts.contract_problems(&first));

    // The earlier cycles of a contract use up its credits and count towards its years.
    let start = drafts.start.unwrap_or(cycles.first).max(first.hierarchy.cycles.first).min(cycles.first);
    if start < cycles.first {
        out.say(&format!("the draft takes effect in {start}; the simulation carries its balances from that cycle"));
    }
    let (mut replay, mut comparison, mut first) = (Replay::default(), Comparison::default(), Some(first));
    for cycle in successors(Some(start), |cycle| (*cycle < cycles.last).then(|| cycle.next())) {
        let bundle = match first.take_if(|first| first.cycle == cycle) {
            Some(first) => first,
            None => fetch(&client, customer, None, cycle, false).await?.rated()?,
        };
        let [folded, simulated] = drafts.price(&bundle, &mut replay, &mut warnings)?;
        if cycle >= cycles.first {
            comparison.billed.extend(billed(&client, &bundle).await?);
            comparison.folded.extend(folded);
            comparison.simulated.extend(simulated);
            comparison.issued += bundle.bills.iter().filter(|bill| bill.issued_at_ns.is_some()).count();
            comparison.counters += bundle.counters.len();
        }
    }
    warnings.iter().for_each(|warning| out.warn(warning));
    comparison.show(customer, cycles, currency, out);
    Ok(Exit::Ok)
}

/// A cycle's issued bills, and the estimate of its close if it is open. Late usage waits for its correction.
async fn billed(client: &Client, bundle: &Bundle) -> Result<Vec<BillBody>, Error> {
    let mut billed: Vec<BillBody> = bundle.bills.iter().map(BundledBill::body).collect::<Result<_, _>>()?;
    if bundle.bills.is_empty() || bundle.bills.iter().any(|bill| Kind::named(&bill.kind).is_some_and(Kind::is_early)) {
        match client.estimate(&bundle.customer, None, Some(bundle.cycle), proto::BillForm::Canonical).await {
            Ok(reply) => {
                for bill in reply.bills.iter().filter(|bill| bill.kind != Kind::Correction.name()) {
                    billed.push(body_of(bill)?);
                }
            }
            Err(error) if error.reason() == Some(Reason::CycleClosed) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(billed)
}

impl Comparison {
    fn show(&self, customer: &AccountId, CycleRange { first, last }: CycleRange, currency: Currency, out: &Out) {
        // The effect of the drafts is the difference of two folds of the same counters. The bills may have come in
        // parts, where later ones went on with a contract year, and refunds are beside them.
        let sides = [&self.billed[..], &self.folded, &self.simulated];
        let payers = differences(sides.map(|bodies| payable(bodies, |body| body.payer.to_string())));
        let cycles = differences(sides.map(|bodies| payable(bodies, |body| body.cycle.to_string())));
        let (accounts, made_by) = (differences(sides.map(by_account)), differences(sides.map(by_maker)));

        if out.is_json() {
            let bills = self.simulated.iter().map(BillRow::simulated).collect();
            let (customer, currency, cycle, last_cycle) = (customer.clone(), currency.to_string(), first, last);
            return out.json(&Against {
                customer,
                cycle,
                last_cycle,
                currency,
                payers,
                cycles,
                accounts,
                made_by,
                bills,
            });
        }

        let by_cycle = (first < last).then_some(("cycle", cycles));
        for (name, rows) in
            [("source", made_by), ("account", accounts)].into_iter().chain(by_cycle).chain([("payer", payers)])
        {
            let rows = rows.into_iter().map(|row| {
                let sign = if row.difference > Money::ZERO { "+" } else { "" };
                let difference = format!("{sign}{}", row.difference.digits(currency));
                vec![row.what, row.billed.digits(currency), row.simulated.digits(currency), difference]
            });
            out.table(&[name, "billed", "simulated", "difference"], &[1, 2, 3], rows.collect());
            out.line("");
        }
        let status = match self.issued {
            issued if issued == self.billed.len() => "issued bills",
            0 => "estimate",
            _ => "issued bills and the estimate",
        };
        let cycles = if first < last { format!("cycles {first} to {last}") } else { format!("cycle {first}") };
        out.say(&format!(
            "priced {} usage counters for billing {cycles} in {currency}, and compared the result with the {status} of \
             customer {customer}",
            self.counters
        ));
    }
}

/// The payable amounts by the `name` of their bills. Another currency than the catalogue's stands beside the name.
fn payable(bodies: &[BillBody], name: impl Fn(&BillBody) -> String) -> BTreeMap<String, Money> {
    let mut sums = BTreeMap::new();
    for body in bodies {
        let currency = body.exchange.as_ref().map(|exchange| format!(" {}", exchange.to)).unwrap_or_default();
        add(&mut sums, name(body) + &currency, body.payable);
    }
    sums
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
struct Drafts {
    hierarchy: Option<HierarchyDocument>,
    catalogue: Option<CatalogueDocument>,
    contract: Option<ContractDocument>,
    /// The first cycle of the contract or of new shared terms, once they are moved.
    start: Option<CycleId>,
}

impl Drafts {
    fn choose(placed: &[SourceDocument], customer: &AccountId) -> Result<Drafts, Error> {
        let mut drafts = Drafts::default();
        for placed in placed {
            let (kind, root, is_second) = match &placed.document {
                Document::Plan(_) | Document::Shared(_) => continue,
                Document::Hierarchy(draft) => {
                    ("Hierarchy", &draft.root, drafts.hierarchy.replace(*draft.clone()).is_some())
                }
                Document::Catalogue(draft) => {
                    ("Catalogue", customer, drafts.catalogue.replace(*draft.clone()).is_some())
                }
                Document::Contract(draft) => {
                    ("Contract", &draft.root, drafts.contract.replace(*draft.clone()).is_some())
                }
            };
            if root != customer {
                let kind = kind.to_lowercase();
                return Err(Error::invalid(format!(
                    "the {kind} in the files is for customer '{root}', not for '{customer}'; pass the {kind} of \
                     '{customer}'"
                )));
            }
            if is_second {
                return Err(Error::invalid(format!("the files contain two documents of kind {kind}; pass only one")));
            }
        }
        Ok(drafts)
    }

    /// A draft that begins later is taken as if it began with the `first` cycle: that is the question.
    async fn moved_to(mut self, first: &Bundle, client: &Client, out: &Out) -> Result<Drafts, Error> {
        let cycle = first.cycle;
        let tell = |kind: &str, effective: CycleId| {
            if effective > cycle {
                out.say(&format!(
                    "the {kind} takes effect in {effective}; the simulation treats it as effective from {cycle}, and \
                     moves its later dates by as many months"
                ));
            }
        };
        if let Some(catalogue) = &mut self.catalogue {
            tell("catalogue", catalogue.effective);
            let stored = completion::newest_catalogue(client, &catalogue.name).await?;
            let stored = stored.as_ref().unwrap_or(&first.catalogue);
            *catalogue = moved_catalogue(catalogue, stored, cycle);
            let new = catalogue.shared.iter().filter(|terms| !stored.shared.contains(terms));
            self.start = new.map(|terms| terms.effective).min();
        }
        if let Some(contract) = &mut self.contract {
            tell("contract", contract.effective);
            *contract = moved_contract(contract, cycle, &first.hierarchy.cycles.calendar().unwrap_or_default());
            self.start = self.start.into_iter().chain([contract.effective]).min();
        }
        Ok(self)
    }

    /// The terms that the catalogue of the `first` cycle cannot price, such as a later plan. A fold leaves them out.
    fn contract_problems(&self, first: &Bundle) -> BTreeSet<String> {
        let catalogue = Catalogue::read(self.catalogue.as_ref().unwrap_or(&first.catalogue)).ok();
        let problems = self.contract.iter().flat_map(|contract| contract.check(catalogue.as_ref(), None));
        let errors = problems.filter(|problem| problem.is_error());
        errors.map(|problem| format!("the contract does not fit the catalogue of {}: {problem}", first.cycle)).collect()
    }

    /// The bills of a cycle under the cluster's documents, and under the drafts.
    fn price(
        &self,
        bundle: &Bundle,
        replay: &mut Replay,
        warnings: &mut BTreeSet<String>,
    ) -> Result<[Vec<BillBody>; 2], Error> {
        let catalogue = self.catalogue.as_ref().filter(|catalogue| catalogue.effective <= bundle.cycle);
        let (catalogue, cycle, billed) =
            (catalogue.unwrap_or(&bundle.catalogue), bundle.cycle, bundle.catalogue.currency);
        if catalogue.currency != billed {
            return Err(Error::invalid(format!(
                "the bills for {cycle} are priced in {billed}, but the catalogue in your files uses the currency {}; \
                 use a catalogue priced in {billed}",
                catalogue.currency
            )));
        }
        for (meter, attribute) in added_attributes(&bundle.catalogue, catalogue) {
            warnings.insert(format!(
                "meter {meter} did not record `{attribute}` in {cycle}, so prices that match on it apply to none of \
                 that usage, and the simulated amount can be too low"
            ));
        }

        let contract = self.contract.clone().map(|draft| with_grants(draft, bundle.contract.as_ref())).transpose()?;
        let hierarchy = self.hierarchy.as_ref().unwrap_or(&bundle.hierarchy);
        let contract = contract.as_ref().or(bundle.contract.as_ref());
        replay.next_cycle(bundle, Documents { hierarchy, catalogue, contract })
    }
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
