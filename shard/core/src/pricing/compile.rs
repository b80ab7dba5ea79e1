//! From a catalogue document to a catalogue: every reference resolved. Collects all problems before it gives up.
//! Ladders are read in `compile/ladder.rs`, prices in `compile/price.rs`; overlaps are found in `overlap.rs`,
//! contradictions and ceilings in `consistency.rs`.

pub(super) mod consistency;
pub mod e_invoice;
pub(super) mod fee;
pub mod ladder;
pub(super) mod meter;
pub(super) mod overlap;
pub(super) mod plan;
pub(super) mod price;
pub(super) mod record;
pub(super) mod reservation;
pub(super) mod self_service;
pub(super) mod sellers;
pub(super) mod trial;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::ladder::units;
use super::catalogue::{
    Catalogue, Convert, Lookup, Meter, MeterIndex, PoolIndex, Price, PriceIndex, Sellers, SeriesPattern, Sku, SkuIndex,
};
use super::document::hours::HoursDocument;
use super::document::pool::PoolPeriod;
use super::document::price::PriceDocument;
use super::document::{CatalogueDocument, ConvertDocument, MatchDocument};
use super::hours::WeekHours;
use super::limits::{DIVISOR_MAX, DIVISOR_MIN, ITEMS_MAX, NOT_FOR_MAX, SOURCES_MAX, YEARLY_PRICES_MAX};
use super::order::{DEFAULT_ORDER, check_order};
use super::pool::{FreePool, SplitBy};
use super::rounding::RoundingRule;
use super::selector::Pattern;
use super::versions::fingerprint::Fingerprint;
use super::zones::{self, Zones};
use crate::base::id::{AccountId, BadId, PriceId, SkuId, check_name};
use crate::base::money::Quantity;
use crate::base::problem::{DocumentPath, Problem, Problems};
use crate::base::spelling::SpellChecker;
use crate::base::work::{CHECK_STEPS_MAX, Work};
use crate::parties::party::{PAYMENT_DAYS_DEFAULT, ServiceDocument};
use crate::parties::payment_terms::PaymentTerms;

/// What a pair that is kept costs, be it a meter and its SKU or a SKU and its free pool, in steps: memory, and a look
/// in each of the checks that follow.
pub(super) const PAIR_STEPS: usize = 100;

/// SKUs of one usage type and region are compared with each other: some dozens, in real price lists.
const STEPS_PER_SKU: u64 = 1_000;

/// What it costs to make the hours of one week, in steps.
const WEEK_STEPS: usize = 200;

/// The lists of a catalogue in the making, to which plans add.
pub(super) struct Lists<'l> {
    pub meters: &'l mut Vec<Meter>,
    pub skus: &'l mut Vec<Sku>,
    pub prices: &'l mut Vec<Price>,
    /// The SKUs that the catalogue declares.
    pub ids: &'l Lookup<SkuIndex>,
}

impl Catalogue {
    /// Checks a document and makes it ready for use; all problems are told, warnings included if there is an error.
    pub fn compile(document: &CatalogueDocument) -> Result<Catalogue, Vec<Problem>> {
        Catalogue::compile_within(document, &document.allowance())
    }

    /// Makes a stored document ready for use: it was checked when it came in, so it is never refused for the work it
    /// takes.
    pub fn read(document: &CatalogueDocument) -> Result<Catalogue, Vec<Problem>> {
        Catalogue::compile_within(document, &Work::trusting(u64::MAX))
    }

    /// As [`Catalogue::compile`], with as much work as is stated.
    pub fn compile_within(document: &CatalogueDocument, work: &Work) -> Result<Catalogue, Vec<Problem>> {
        let (catalogue, problems) = compile(document, work);
        catalogue.ok_or(problems)
    }
}

/// Compiles a document; the catalogue is there unless a problem is an error.
pub fn compile(document: &CatalogueDocument, work: &Work) -> (Option<Catalogue>, Vec<Problem>) {
    let (top, mut problems) = (DocumentPath::top(), Problems::default());
    let zones = zones::compile(&document.zones, document.effective, &top.key("zones"), &mut problems);
    let spelling = if work.trusts() { SpellChecker::silent() } else { SpellChecker::default() };
    let (plan_paths, sellers) = (Vec::new(), Sellers::of(document));
    let mut compiler =
        Compiler { document, top, zones, work, spelling, problems, plan_paths, sellers, plan_owner: None };
    let catalogue = compiler.run();
    let what = format!("this catalogue of {} meters and {} SKUs", document.meters.len(), document.skus.len());
    let help =
        "replace the `*` patterns in the SKUs' `match` fields with exact names, or split the catalogue by service";
    work.check_limit(&what, help, &mut compiler.problems);
    let good = !compiler.problems.has_errors();
    (catalogue.filter(|_| good), compiler.problems.into_vec())
}

impl CatalogueDocument {
    /// Everything that is wrong or doubtful in this document.
    pub fn check(&self) -> Vec<Problem> {
        compile(self, &self.allowance()).1
    }

    /// What checking it may cost: a price list of a million SKUs, read from a file, may take ten seconds.
    pub(super) fn allowance(&self) -> Work {
        Work::checking(CHECK_STEPS_MAX + STEPS_PER_SKU * self.skus.len() as u64)
    }

    /// The bytes that are stored and hashed.
    pub fn canonical(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("a document of strings serializes")
    }

    /// Reads such bytes. Other crates call this, so that the reader is compiled once.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}

/// A document on its way to a catalogue. Its checks are spread over this file, `overlap.rs` and `consistency.rs`.
pub(super) struct Compiler<'a> {
    pub(super) document: &'a CatalogueDocument,
    pub(super) top: DocumentPath,
    zones: Zones,
    /// Every loop over pairs counts its steps here and ends where no more may be done.
    pub(super) work: &'a Work,
    pub(super) spelling: SpellChecker,
    pub(super) problems: Problems,
    /// Of each price of a plan: its place, that of its SKU, and where it is written.
    pub(super) plan_paths: Vec<(usize, usize, DocumentPath)>,
    pub(super) sellers: Sellers,
    /// The seller whose plan is being compiled.
    pub(super) plan_owner: Option<AccountId>,
}

impl Compiler<'_> {
    /// `None` only where so much is missing that nothing can be built; other problems are in the list.
    fn run(&mut self) -> Option<Catalogue> {
        let document = self.document;
        let rounding = self.rounding();
        let stages = document.stages.clone().unwrap_or_else(|| DEFAULT_ORDER.to_vec());
        check_order(&stages, &self.top.key("stages"), &mut self.problems);
        self.sizes();
        document.issuer.iter().for_each(|own| own.check(&self.top.key("issuer"), &mut self.problems));
        e_invoice::check(document, &mut self.problems);
        ServiceDocument::check_all(&document.services, &self.top.key("services"), &mut self.problems);
        PaymentTerms::check_all(&document.terms, &self.top.key("terms"), &mut self.problems);
        self_service::check_sign_up(document, &self.top.key("sign_up"), &mut self.problems);
        let (mut prices, price_ids) = self.prices();
        let mut meters = self.meters()?;
        let mut skus = self.skus(&mut prices, &price_ids)?;
        let mut not_for = document.not_for.clone();
        not_for.sort();
        not_for.dedup();
        let mut catalogue = Catalogue {
            name: document.name.clone(),
            currency: document.currency,
            effective: document.effective,
            hash: *blake3::hash(&document.canonical()).as_bytes(),
            not_for: not_for.into(),
            rounding,
            tax_rounding: self.document.rounding.tax.unwrap_or_default(),
            stages,
            payment_days: document.issuer.as_ref().and_then(|own| own.payment_days).unwrap_or(PAYMENT_DAYS_DEFAULT),
            numbering: document.issuer.as_ref().and_then(|own| own.numbering.clone()),
            e_invoice_issuer: document.issuer.clone().filter(|own| own.e_invoice),
            terms: document.terms.clone(),
            shared: document.shared.clone(),
            waves: document.waves.clone(),
            sign_up: document.sign_up.clone(),
            self_service: self_service::compile(document, &mut self.problems),
            meters: Vec::new(),
            skus: Vec::new(),
            prices,
            pools: Vec::new(),
            fees: Vec::new(),
            fee_ids: BTreeMap::new(),
            plans: BTreeMap::new(),
            declared: (meters.len(), skus.len()),
            meter_lookup: Lookup::default(),
            meter_ids: Lookup::default(),
            sku_ids: Lookup::default(),
            first_meters: Vec::new(),
            yearly_prices: Vec::new(),
            sku_ranks: Vec::new(),
            fingerprint: Fingerprint::of(document),
            sellers: Sellers::default(),
        };

        // Index meters and SKUs, and link them to each other and to the free pools.
        for (index, meter) in meters.iter().enumerate() {
            let of_service = catalogue.meter_lookup.entry(meter.service.clone()).or_default();
            of_service.entry(meter.usage_type.clone()).or_default().push(MeterIndex(index as u32));
            catalogue.meter_ids.insert(meter.id.as_str().into(), MeterIndex(index as u32));
        }
        for (index, sku) in skus.iter().enumerate() {
            catalogue.sku_ids.insert(sku.id.as_str().into(), SkuIndex(index as u32));
        }
        self.candidates(&mut meters, &skus);
        self.sellers.index(&meters);
        // Most of the work, and nothing comes of it but problems.
        if !self.work.trusts() {
            self.meter_overlaps(&meters, &catalogue.meter_lookup);
            self.sku_overlaps(&meters, &skus);
        }
        catalogue.pools = self.pools(&mut skus, &catalogue.sku_ids);

        let (prices, ids) = (&mut catalogue.prices, &catalogue.sku_ids);
        let plan_skus = self.plan_prices(&mut Lists { meters: &mut meters, skus: &mut skus, prices, ids });

        // These passes need meters, SKUs and prices together.
        self.sizes_and_signs(&meters, &skus, &mut catalogue.prices);
        self.shared_ladders(&meters, &skus, &catalogue.prices);
        self.named_hours(&mut meters, &skus);
        self.sequences(&meters, &skus, &catalogue);
        self.periods(&meters, &skus, &catalogue.prices);
        self.looked_at(&meters, &skus, &catalogue.prices);
        self.days(&mut meters, &skus, &catalogue);
        self.spread(&meters, &skus, &catalogue.prices);
        self.prorated(&meters, &skus, &catalogue.prices);
        self.reached_by(&mut catalogue.prices, &mut meters, &catalogue.meter_ids);
        self.ceilings(&mut meters, &skus, &catalogue.prices);
        meters.iter_mut().for_each(|meter| meter.skus.retain(|sku| (sku.0 as usize) < catalogue.declared.1));

        // Fees come last, so that their own meters and SKUs stay out of the passes above.
        (catalogue.fees, catalogue.fee_ids) =
            self.fees(&mut meters, &mut skus, &mut catalogue.prices, &catalogue.sku_ids);
        let (prices, ids) = (&mut catalogue.prices, &catalogue.sku_ids);
        catalogue.plans = self.plans(plan_skus, &mut Lists { meters: &mut meters, skus: &mut skus, prices, ids });
        self.check_sellers(&meters);
        self.sellers.index(&meters);
        catalogue.sellers = std::mem::take(&mut self.sellers);
        catalogue.meters = meters;
        catalogue.skus = skus;
        catalogue.index_for_bills();
        Some(catalogue)
    }

    fn rounding(&mut self) -> RoundingRule {
        let document = &self.document.rounding;
        let decimals = document.decimals.unwrap_or(self.document.currency.minor_unit() as i32);
        if !(-12..=12).contains(&decimals) {
            self.problems.error(
                &self.top.key("rounding").key("decimals"),
                format!("amounts cannot be rounded to {decimals} decimals"),
                "use a value from -12 to 12, or omit `decimals` to round to the currency's minor unit",
            );
        }
        RoundingRule { at: document.at, mode: document.mode, decimals }
    }

    fn sizes(&mut self) {
        let document = self.document;
        let lists = [
            ("meters", document.meters.len()),
            ("skus", document.skus.len()),
            ("prices", document.prices.len()),
            ("pools", document.pools.len()),
            ("fees", document.fees.len()),
            ("waves", document.waves.len()),
        ];
        for (field, count) in lists {
            if count > ITEMS_MAX {
                self.problems.error(
                    &self.top.key(field),
                    format!("the catalogue has {count} {field}, but the limit is {ITEMS_MAX}"),
                    "split the catalogue by service",
                );
            }
        }

        // An unused zone does no harm, so it only gets a warning.
        let hours = document.skus.iter().filter_map(|sku| sku.matches.hours.as_ref());
        let named: BTreeSet<&str> = hours.filter_map(|hours| hours.zone.as_deref()).collect();
        for (index, zone) in document.zones.iter().enumerate().filter(|(_, zone)| !named.contains(zone.id.as_str())) {
            let message = format!("time zone {} is not used by any SKU", zone.id);
            self.problems.warning(
                &self.top.key("zones").index(index),
                message,
                "use the time zone in a SKU's `match.hours`, or remove it from `zones`",
            );
        }

        let yearly =
            |price: &&PriceDocument| price.pool.as_ref().is_some_and(|pool| pool.period == PoolPeriod::ContractYear);
        let count = document.prices.iter().filter(yearly).count();
        if count > YEARLY_PRICES_MAX {
            let message = format!(
                "the catalogue has {count} prices with `period: contract_year`, but the limit is {YEARLY_PRICES_MAX}"
            );
            self.problems.error(
                &self.top.key("prices"),
                message,
                "reduce the number of prices with `period: contract_year`: let several SKUs share a price, or use \
                 `period: cycle`",
            );
        }
        let path = self.top.key("source");
        if document.source.len() > SOURCES_MAX {
            let message =
                format!("the catalogue has {} sources, but the limit is {SOURCES_MAX}", document.source.len());
            self.problems.error(
                &path,
                message,
                "shorten the `source` list: use one entry for each imported price list, rather than one for each \
                 part of a list",
            );
        }
        if document.not_for.len() > NOT_FOR_MAX {
            let message =
                format!("`not_for` lists {} customers, but the limit is {NOT_FOR_MAX}", document.not_for.len());
            self.problems.error(&self.top.key("not_for"), message, "use a separate catalogue for these customers");
        }
        for (index, source) in document.source.iter().enumerate() {
            self.read(check_name("source", source), &path.index(index));
        }
    }

    /// Where a price is written, be it in a plan.
    pub(super) fn price_path(&self, price: usize) -> DocumentPath {
        let of_plan = self.plan_paths.binary_search_by_key(&price, |(own, ..)| *own);
        of_plan.map_or_else(|_| self.top.key("prices").index(price), |at| self.plan_paths[at].2.clone())
    }

    /// Where a SKU is written; of its form in a plan, where the price is.
    pub(super) fn sku_path(&self, sku: usize) -> DocumentPath {
        let of_plan = self.plan_paths.binary_search_by_key(&sku, |(_, own, _)| *own);
        of_plan.map_or_else(|_| self.top.key("skus").index(sku), |at| self.plan_paths[at].2.clone())
    }

    /// A value, or a problem at `path`.
    pub(super) fn read<T>(&mut self, value: Result<T, BadId>, path: &DocumentPath) -> Option<T> {
        value.map_err(|error| self.problems.refuse(path, error)).ok()
    }

    pub(super) fn unique<'d>(
        &mut self,
        kind: &str,
        list: &str,
        id: &'d str,
        index: usize,
        seen: &mut BTreeMap<&'d str, usize>,
    ) {
        if let Some(first) = seen.get(id) {
            self.problems.error(
                &self.top.key(list).index(index).key("id"),
                format!("{kind} {id} is declared twice, first at {list}[{first}]"),
                "give each entry a unique id",
            );
        } else {
            seen.insert(id, index);
        }
    }

    fn prices(&mut self) -> (Vec<Price>, BTreeMap<String, PriceIndex>) {
        let (mut prices, mut ids, mut seen) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for (index, price) in self.document.prices.iter().enumerate() {
            let path = self.top.key("prices").index(index);
            self.unique("price", "prices", &price.id, index, &mut seen);
            let compiled = self.price(price, &path);
            ids.entry(price.id.clone()).or_insert(PriceIndex(prices.len() as u32));
            // A price without a good id still takes its place, so that the numbers of those after it are right.
            prices.push(compiled);
        }
        (prices, ids)
    }

    fn skus(&mut self, prices: &mut Vec<Price>, ids: &BTreeMap<String, PriceIndex>) -> Option<Vec<Sku>> {
        let mut skus = Vec::with_capacity(self.document.skus.len());
        let mut seen = BTreeMap::new();
        let mut used = vec![false; prices.len()];
        for (index, sku) in self.document.skus.iter().enumerate() {
            let path = self.top.key("skus").index(index);
            self.unique("SKU", "skus", &sku.id, index, &mut seen);
            let id = self.read(SkuId::new(&sku.id), &path.key("id"));
            let matches = self.series_pattern(&sku.id, &sku.matches, &path.key("match"));
            self.read(check_name("unit", &sku.unit), &path.key("unit"));
            let convert = self.convert(sku.convert.as_ref(), &sku.id, &path.key("convert"));

            // A SKU names a declared price, or its rate becomes a price of its own.
            let price = match (&sku.price, &sku.rate) {
                (Some(price), None) => match ids.get(price) {
                    Some(index) => {
                        used[index.0 as usize] = true;
                        Some(*index)
                    }
                    None => {
                        let help = "declare the price under `prices`, or give the SKU a `rate` instead";
                        self.problems.error(
                            &path.key("price"),
                            format!("SKU {} refers to price '{price}', which is not declared", sku.id),
                            self.spelling.help(price, ids.keys().map(String::as_str), help),
                        );
                        None
                    }
                },
                (None, Some(rate)) => {
                    let rate = ladder::rate(rate, &path.key("rate"), &mut self.problems);
                    prices.push(Price::per_unit(PriceId::new(&sku.id).unwrap_or_else(|_| unnamed()), rate));
                    Some(PriceIndex(prices.len() as u32 - 1))
                }
                (price, _) => {
                    let what = if price.is_some() { "both `price` and `rate`" } else { "neither `price` nor `rate`" };
                    self.problems.error(&path, format!("SKU {} has {what}", sku.id), "set exactly one of the two");
                    None
                }
            };
            skus.push((|| {
                Some(Sku {
                    id: id?,
                    name: sku.name.as_deref().map(Arc::from),
                    matches: matches?,
                    unit: sku.unit.as_str().into(),
                    convert,
                    price: price?,
                    pools: Vec::new(),
                })
            })());
        }
        for (index, _) in used.iter().enumerate().filter(|(_, used)| !**used) {
            let path = self.top.key("prices").index(index);
            let id = &self.document.prices[index].id;
            self.problems.warning(
                &path,
                format!("price {id} is not used by any SKU"),
                "set a SKU's `price` to this price's id, or remove the price",
            );
        }
        skus.into_iter().collect()
    }

    fn series_pattern(&mut self, sku: &str, matches: &MatchDocument, path: &DocumentPath) -> Option<SeriesPattern> {
        // A week is made for each change of the zone's clocks.
        let changes = |hours: &HoursDocument| self.zones.get(hours.zone.as_deref()?).map(|clock| clock.offsets.len());
        let hours = matches.hours.as_ref();
        let hours = hours.filter(|hours| self.work.steps(WEEK_STEPS * changes(hours).unwrap_or(1)));
        let hours =
            hours.map(|hours| WeekHours::compile(hours, &self.zones, sku, &path.key("hours"), &mut self.problems));
        let service = self.read(Pattern::new("service", &matches.service), &path.key("service"));
        let usage_type = self.read(Pattern::new("usage_type", &matches.usage_type), &path.key("usage_type"));
        let operation = self.read(Pattern::new("operation", &matches.operation), &path.key("operation"));
        let region = self.read(Pattern::new("region", &matches.region), &path.key("region"));
        let mut attributes = BTreeMap::new();
        for (name, text) in &matches.attributes {
            let path = path.key("attributes").key(name);
            self.read(check_name("attribute", name), &path);
            let pattern = self.read(Pattern::new("attribute", text), &path)?;
            attributes.insert(name.as_str().into(), pattern);
        }
        Some(SeriesPattern {
            service: service?,
            usage_type: usage_type?,
            operation: operation?,
            region: region?,
            attributes,
            hours,
        })
    }

    fn convert(&mut self, convert: Option<&ConvertDocument>, id: &str, path: &DocumentPath) -> Convert {
        let mut divide = Quantity::ONE;
        if let Some(text) = convert.and_then(|convert| convert.divide.as_ref()) {
            let path = path.key("divide");
            divide = ladder::number(text, "divide", DIVISOR_MAX, &path, &mut self.problems);
            if divide < DIVISOR_MIN {
                let help = format!(
                    "set `divide` to the number of metered units in one priced unit, which must be at least \
                     {DIVISOR_MIN}"
                );
                self.problems.error(
                    &path,
                    format!("SKU {id} has a `convert.divide` of {divide}, which is too small"),
                    help,
                );
                divide = Quantity::ONE;
            }
        }
        Convert { divide, by_hours_of_cycle: convert.is_some_and(|convert| convert.by_hours_of_cycle) }
    }

    fn pools(&mut self, skus: &mut [Sku], ids: &Lookup<SkuIndex>) -> Vec<FreePool> {
        let mut pools: Vec<FreePool> = Vec::with_capacity(self.document.pools.len());
        let mut seen = BTreeMap::new();
        for (index, pool) in self.document.pools.iter().enumerate() {
            let path = self.top.key("pools").index(index);
            self.unique("pool", "pools", &pool.id, index, &mut seen);
            let id = self.read(PriceId::new(&pool.id), &path.key("id"));
            let units = units(&pool.units, "units", &path.key("units"), &mut self.problems);
            let split_by = SplitBy::compile(&pool.split_by, &path.key("split_by"), &mut self.problems);

            // Every pattern must add at least one SKU to the pool.
            let mut members = BTreeSet::new();
            for (number, text) in pool.skus.iter().enumerate() {
                let path = path.key("skus").index(number);
                let Some(pattern) = self.read(Pattern::new("sku", text), &path) else { continue };
                let before = members.len();
                match pattern.exact() {
                    Some(exact) => members.extend(ids.get(&**exact).map(|index| index.0 as usize)),
                    None => {
                        let all = (0..skus.len()).take_while(|_| self.work.steps(pattern.steps()));
                        let all = all.filter(|index| self.sellers.is_owned_by(SkuIndex(*index as u32), None));
                        members.extend(all.filter(|index| pattern.matches(skus[*index].id.as_str())));
                    }
                }
                if members.len() == before && !self.work.is_over() {
                    let message = format!(
                        "'{text}' adds no SKU to free pool {}, because it matches no SKU or only SKUs that are already \
                         listed",
                        pool.id
                    );
                    let known = skus.iter().map(|sku| sku.id.as_str()).filter(|sku| sku != text);
                    let help = self.spelling.help(
                        text,
                        known,
                        "use the id of a declared SKU, or remove this entry from the free pool's `skus`; a `*` does not \
                         match the SKUs of sellers",
                    );
                    self.problems.error(&path, message, help);
                }
            }
            if pool.skus.is_empty() {
                let message = format!("free pool {} has no SKUs", pool.id);
                self.problems.error(&path.key("skus"), message, "list the SKUs that share its free units");
            }

            for member in members.iter().take_while(|_| self.work.steps(PAIR_STEPS)) {
                skus[*member].pools.push(PoolIndex(index as u32));
            }
            if !split_by.by_sku() {
                let whom = format!("free pool {}", pool.id);
                self.one_unit(&whom, members.iter().map(|member| &skus[*member]), &path.key("skus"));
            }
            pools.push(FreePool {
                id: id.unwrap_or_else(unnamed),
                name: pool.name.as_deref().map(Arc::from),
                units,
                split_by,
                share: pool.share,
            });
        }
        pools
    }
}

pub(super) fn unnamed() -> PriceId {
    PriceId::new("(unnamed)").expect("a good name")
}

#[cfg(test)]
#[path = "compile_test.rs"]
mod tests;
