//! A cycle in one file: its bills, and everything that they follow from, so that anyone can compute them again without
//! a server. The computing is the domain's own fold; fetching what goes into the file is the client's matter.

mod verification;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use reckoner_core::account::document::HierarchyDocument;
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::formats::FormatRange;
use reckoner_core::base::hash::hex;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, print_scaled};
use reckoner_core::base::problem::Problem;
use reckoner_core::base::rules::{Feature, MACHINE_VERSION, Rules, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::pricing::document::{Aggregation, CatalogueDocument};
use reckoner_core::usage::day_log::is_log_of;
use reckoner_rating::annual::year_terms::YearTerms;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec;
use reckoner_rating::floors::unposted::{recall_true_ups, settled_years};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto;
use reckoner_sdk::wire::profiles::bill_profile_in;
use reckoner_shard::machine::invoicing::archive::read_archive;
use reckoner_shard::machine::invoicing::fold_source::{FoldContract, FoldCounter, FoldSource};
use reckoner_shard::machine::state::CatalogueVersion;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::holdings::split::SplitContract;
use reckoner_terms::holdings::terms::SharedInputs;
use reckoner_terms::shared::basis::TermsBasis;
use reckoner_terms::shared::merge::TermsSource;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use super::compare::Change;
use crate::db8d293::{self, SEE_UPGRADE_PAGE};

/// Versions of the file that this program reads.
const FORMATS: FormatRange = FormatRange { oldest: 1, newest: 1 };

/// First field of the file.
pub const FORMAT: u32 = FORMATS.newest;

/// The kind of a bill, the time up to which fees and gauges count for it, and the machine version that rated it. One
/// file can have bills of several versions: an interim bill, the close and a refund may each follow an upgrade.
/// The last pair is the version that applied its credit notes, and whether it absorbed them.
type RunTerms = (Kind, Timestamp, u32, (u32, bool));

/// Bills of a hierarchy's cycle with all that they are made of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bundle {
    pub format: u32,
    pub customer: AccountId,
    pub cycle: CycleId,
    /// Set where the file holds the bills of this payer alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    pub bills: Vec<BundledBill>,
    /// Payers and groups as of the cycle.
    #[serde(deserialize_with = "hierarchy")]
    pub hierarchy: HierarchyDocument,
    /// The version that prices the cycle.
    #[serde(deserialize_with = "catalogue")]
    pub catalogue: CatalogueDocument,
    /// The version that governs the cycle.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "contract")]
    pub contract: Option<ContractDocument>,
    /// The facts that select the catalogue's shared terms.
    #[serde(default, skip_serializing_if = "TermsBasis::is_empty")]
    pub basis: TermsBasis,
    /// What was used of the contract's lasting balances before the cycle.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub balances: BTreeMap<BalanceKey, Money>,
    /// What bills of later cycles drew of them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub drawn_later: BTreeMap<BalanceKey, Money>,
    /// The price lists of the other cycles that climbed ladders of a year.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub year_terms: Vec<BundledTerms>,
    /// What all payers used, for their usage may climb the same ladders; to be read by people.
    pub counters: Vec<BundledCounter>,
    /// The same as the cluster archives it, in hexadecimal digits; this is what is folded.
    pub archive: String,
}

// Documents are read by their own readers, so that these are not compiled a second time.
fn hierarchy<'de, D: Deserializer<'de>>(from: D) -> Result<HierarchyDocument, D::Error> {
    HierarchyDocument::from_json(<&RawValue>::deserialize(from)?.get().as_bytes()).map_err(D::Error::custom)
}

fn catalogue<'de, D: Deserializer<'de>>(from: D) -> Result<CatalogueDocument, D::Error> {
    CatalogueDocument::from_json(<&RawValue>::deserialize(from)?.get().as_bytes()).map_err(D::Error::custom)
}

fn contract<'de, D: Deserializer<'de>>(from: D) -> Result<Option<ContractDocument>, D::Error> {
    let raw = Option::<&RawValue>::deserialize(from)?;
    raw.map(|raw| ContractDocument::from_json(raw.get().as_bytes())).transpose().map_err(D::Error::custom)
}

/// A price list of other cycles within the contract year.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundledTerms {
    #[serde(deserialize_with = "catalogue")]
    pub catalogue: CatalogueDocument,
    /// The first of these cycles.
    pub first: CycleId,
    /// What their bills brought to ladders of the year.
    pub brought: BTreeMap<BalanceKey, Money>,
}

/// A bill as it was issued, or as it stood.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundledBill {
    /// Empty before it is issued.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub number: String,
    /// issued or estimate.
    pub status: String,
    /// anniversary, interim, correction, purchase, shortfall or refund; before it is issued empty, or shortfall.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub kind: String,
    /// When it was issued, in nanoseconds since 1970: one time for all bills that were made together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issued_at_ns: Option<i64>,
    /// BLAKE3 of the body, in hexadecimal digits.
    pub body_hash: String,
    /// The canonical body, in hexadecimal digits.
    pub body: String,
    /// Of a refund: what all bills had posted before it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub posted: BTreeMap<BalanceKey, Money>,
    /// The fields of the customer's profile that the invoice shows. The body's hash does not cover them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<BillToDocument>,
}

/// What one series counted in one bucket, on time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BundledCounter {
    pub account: AccountId,
    pub service: String,
    pub usage_type: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub operation: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub region: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    pub meter: String,
    /// Day or hour of the cycle, from 0, as the meter counts; absent for the whole of it. The late usage of a monthly
    /// meter has its day, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bucket: Option<u16>,
    /// Decimal: the sum, whatever else the meter keeps.
    pub quantity: String,
    pub records: u64,
}

/// How a bill compares with what its inputs make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Verdict {
    pub payer: AccountId,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub number: String,
    pub equal: bool,
    /// From the bill to what was computed again.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
}

/// The documents of a fold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Documents<'a> {
    pub hierarchy: &'a HierarchyDocument,
    pub catalogue: &'a CatalogueDocument,
    pub contract: Option<&'a ContractDocument>,
}

impl BundledBill {
    pub fn new(bill: &proto::Bill, body: &BillBody) -> BundledBill {
        let bytes = codec::encode(body);
        let (number, status, kind) = (bill.number.clone(), bill.status.clone(), bill.kind.clone());
        let (body_hash, posted) = (hex(&codec::body_hash(&bytes)), BTreeMap::new());
        let profile = bill.profile.clone().map(|profile| bill_profile_in(profile).recipient(None));
        BundledBill {
            number,
            status,
            kind,
            issued_at_ns: bill.issued_at_ns,
            body_hash,
            body: hex(&bytes),
            posted,
            profile,
        }
    }

    /// The body; an error where the bytes have another hash than is stated.
    pub fn body(&self) -> Result<BillBody, Error> {
        let failed = |why: String| Error::invalid(format!("bill '{}': {why}; export it again", self.number));
        let bytes = unhex(&self.body).ok_or_else(|| failed("the body is not hexadecimal".to_owned()))?;
        if hex(&codec::body_hash(&bytes)) != self.body_hash {
            return Err(failed("the body does not match its hash".to_owned()));
        }
        codec::decode(&bytes).map_err(|error| failed(error.to_string()))
    }
}

impl Bundle {
    /// Reads a file.
    pub fn read(path: &Path) -> Result<Bundle, Error> {
        let failed =
            |why: String| Error::invalid(format!("{}: {why}; pass a file written by 'bills export'", path.display()));
        let text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        let bundle: Bundle = serde_json::from_slice(&text).map_err(|error| match db8d293::is_export(&text) {
            true => Error::invalid(format!(
                "{} was exported by release db8d293, and only that release can verify its bills; {SEE_UPGRADE_PAGE}",
                path.display()
            )),
            false => failed(error.to_string()),
        })?;
        if !FORMATS.reads(bundle.format) {
            return Err(failed(format!("the file has format {}, but this version reads {FORMATS}", bundle.format)));
        }
        Ok(bundle)
    }

    /// The file's text.
    pub fn text(&self) -> String {
        serde_json::to_string_pretty(self).expect("a bundle of strings and numbers is always JSON")
    }

    /// Its own documents.
    pub fn documents(&self) -> Documents<'_> {
        Documents { hierarchy: &self.hierarchy, catalogue: &self.catalogue, contract: self.contract.as_ref() }
    }

    /// The bills that the counters make at once under given documents, by payer.
    pub fn fold(&self, documents: Documents<'_>) -> Result<Vec<BillBody>, Error> {
        let machine = self.latest(&self.bodies()?).map_or(MACHINE_VERSION, |(_, body)| body.machine);
        self.bills(documents, (&[], &[]), (Kind::Correction, Timestamp(i64::MAX), machine, (machine, false)))
    }

    /// The bills that the counters make beside earlier ones of the cycle, in place of some `voided` documents.
    fn bills(
        &self,
        documents: Documents<'_>,
        (earlier, voided): (&[BillBody], &[BillBody]),
        terms: RunTerms,
    ) -> Result<Vec<BillBody>, Error> {
        self.source(documents, terms)?
            .bills_replacing(earlier, voided)
            .map_err(|error| Error::invalid(error.to_string()))
    }

    fn source(
        &self,
        documents: Documents<'_>,
        (kind, until, machine, (credit_rules, absorbs_credits)): RunTerms,
    ) -> Result<FoldSource, Error> {
        let catalogue = Catalogue::read(documents.catalogue).map_err(|problems| said("catalogue", &problems))?;
        // A clause may name what a later catalogue has dropped; it then finds nothing, as in the cluster.
        let contract = documents
            .contract
            .map(|document| Contract::compile(document, Some(&catalogue)).or_else(|_| Contract::read(document)));
        let contract = contract.transpose().map_err(|problems| said("contract", &problems))?;
        let (customer, first, basis) = (&self.customer, documents.hierarchy.cycles.first, &self.basis);
        let (cycle, own, shared) = (self.cycle, documents.contract, &catalogue.shared);
        let rules = Rules::of(machine);
        let contract = match self.split_contract(own, machine)? {
            Some(split) => Some(
                split.terms(split.hash(), Some(SharedInputs { first, cycle, catalogue: &catalogue, basis, rules }))?,
            ),
            None => TermsSource { customer, first, cycle, own, shared, basis, rules }.compile()?.or(contract),
        };
        let problems = documents.hierarchy.check();
        if problems.iter().any(Problem::is_error) {
            return Err(said("hierarchy", &problems));
        }

        // The bundle supplies the inputs that a shard would take from its state.
        let (counters, mut balances) = (self.unpack(&catalogue)?, self.balances.clone());
        if contract.as_ref().is_some_and(|contract| !settled_years(contract, cycle, true).is_empty()) {
            recall_true_ups(&self.bodies()?, &mut balances);
        }
        let contract =
            contract.map(|contract| FoldContract { version: 0, hash: contract.hash, contract: Arc::new(contract) });
        Ok(FoldSource {
            hierarchy: Arc::new(Hierarchy::create(documents.hierarchy)),
            cycle: self.cycle,
            machine,
            credit_rules: Some(credit_rules),
            absorbs_credits,
            version: CatalogueVersion {
                version: 0,
                hash: catalogue.hash,
                effective: catalogue.effective,
                not_for: Arc::default(),
            },
            catalogue: Arc::new(catalogue),
            contract,
            counters,
            balances,
            drawn_later: self.drawn_later.clone(),
            year_terms: self.year_terms.iter().map(BundledTerms::read).collect::<Result<_, _>>()?,
            earlier: Vec::new(),
            drawn: Default::default(),
            kind,
            until,
            least: None,
            run: None,
        })
    }

    /// A contract as its base and its holdings, if the bills name it by those.
    fn split_contract(
        &self,
        document: Option<&ContractDocument>,
        machine: u32,
    ) -> Result<Option<SplitContract>, Error> {
        let Some(document) = document.filter(|_| supports(machine, Feature::Holdings)) else { return Ok(None) };
        let split = SplitContract::of(document.clone());
        let (hash, bodies) = (split.hash(), self.bodies()?);
        Ok(bodies.iter().flat_map(|body| &body.contract).any(|named| named.hash == hash).then_some(split))
    }

    /// The bodies of its bills; an error if one was issued under rules that this program does not have.
    fn bodies(&self) -> Result<Vec<BillBody>, Error> {
        let bodies = self.bills.iter().map(BundledBill::body).collect::<Result<Vec<_>, _>>()?;
        if let Some(machine) = bodies.iter().map(|body| body.machine).find(|machine| *machine > MACHINE_VERSION) {
            return Err(Error::invalid(format!(
                "a bill was computed with version {machine} of the billing rules, but this binary supports only \
                 versions up to {MACHINE_VERSION}; use a newer binary"
            )));
        }
        Ok(bodies)
    }

    /// The last bill that is not a refund, with its index.
    fn latest<'b>(&self, bodies: &'b [BillBody]) -> Option<(usize, &'b BillBody)> {
        let bills = bodies.iter().enumerate().filter(|(_, body)| body.refund.is_none());
        bills.max_by_key(|(index, _)| self.issued_at(*index))
    }

    /// The counters as a fold takes them.
    fn unpack(&self, catalogue: &Catalogue) -> Result<Vec<FoldCounter>, Error> {
        let failed = |why: String| Error::invalid(format!("cannot read the usage counters: {why}"));
        let bytes = unhex(&self.archive)
            .ok_or_else(|| failed("the archive is not hexadecimal; export the bills again".to_owned()))?;
        let counters = read_archive(&bytes, catalogue).map_err(failed)?;
        for counter in &counters {
            let meter = catalogue.meter(counter.meter);
            let limits = (meter.aggregation == Aggregation::Maximum, meter.ceiling);
            if counter.value.abs() <= meter.ceiling && !is_log_of(&counter.days, counter.borrowed().total(), limits) {
                return Err(failed(format!("the days of a total for meter {} do not add up to it", meter.id)));
            }
            if counter.value.abs() > meter.ceiling {
                let most = print_scaled(meter.ceiling, meter.scale);
                return Err(failed(format!(
                    "a usage total for meter {} exceeds {most}, the largest quantity that the meter's prices support",
                    meter.id
                )));
            }
        }
        Ok(counters)
    }

    /// The counters for people, from the archive.
    pub fn readable(&self) -> Result<Vec<BundledCounter>, Error> {
        let catalogue = Catalogue::read(&self.catalogue).map_err(|problems| said("catalogue", &problems))?;
        let counters = self.unpack(&catalogue)?;
        Ok(counters.iter().map(|counter| BundledCounter::new(counter, &catalogue)).collect())
    }
}

impl BundledTerms {
    fn read(&self) -> Result<YearTerms, Error> {
        let catalogue = Catalogue::read(&self.catalogue)
            .map_err(|problems| said("catalogue of another cycle in the contract year", &problems))?;
        Ok(YearTerms { first: self.first, catalogue: Arc::new(catalogue), brought: self.brought.clone() })
    }
}

impl BundledCounter {
    fn new(counter: &FoldCounter, catalogue: &Catalogue) -> BundledCounter {
        let (series, meter) = (&counter.series, catalogue.meter(counter.meter));
        BundledCounter {
            account: series.account.clone(),
            service: series.service.clone(),
            usage_type: series.usage_type.clone(),
            operation: series.operation.clone(),
            region: series.region.clone(),
            attributes: series.attributes.iter().cloned().collect(),
            meter: meter.id.to_string(),
            bucket: counter.bucket,
            quantity: print_scaled(counter.value, meter.scale),
            records: counter.records,
        }
    }
}

fn said(what: &str, problems: &[Problem]) -> Error {
    let first = problems.iter().find(|problem| problem.is_error()).map_or_else(String::new, Problem::to_string);
    Error::invalid(format!("the {what} is invalid: {first}"))
}

/// Hexadecimal digits as bytes.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    let digits = text.as_bytes();
    if !digits.len().is_multiple_of(2) || !text.is_ascii() {
        return None;
    }
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).ok()).collect()
}
