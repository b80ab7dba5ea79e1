//! Everything that a fold of one cycle needs, taken out of a view, and the bills that come of it.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, Rules, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::document::pool::PoolPeriod;
use reckoner_core::usage::observation::Entry;
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::annual::year_terms::YearTerms;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::body::codec::{body_hash, encode};
use reckoner_rating::fold::fold;
use reckoner_rating::input::{Counter, FoldError, FoldInput};
use reckoner_rating::invoicing::credited_usage::check_credited_usage;
use reckoner_rating::invoicing::cycle::{BillHash, Cycles, post};
use reckoner_rating::invoicing::difference::after;
use reckoner_rating::invoicing::kind::{Cause, Kind, Void};
use reckoner_rating::invoicing::run_documents::{Fold, RatingRun};
use reckoner_rating::invoicing::stated_order::check_stated_order;
use reckoner_rating::invoicing::top_up::top_up_invoices;
use reckoner_rating::invoicing::undecided_tax::check_tax_addresses;
use reckoner_rating::invoicing::void::credit_note;
use reckoner_rating::standing::entitlements::CurrentEntitlements;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::Contract;

use crate::machine::state::CatalogueVersion;

/// A counter as a fold takes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoldCounter {
    pub series: SeriesKey,
    pub meter: MeterIndex,
    pub bucket: Option<u16>,
    pub value: i128,
    pub records: u64,
    /// What its meter keeps beside a sum, in order of what the entries are of.
    pub observations: Vec<Entry>,
    /// See [`Counter::days`].
    pub days: Vec<u8>,
}

impl FoldCounter {
    pub fn borrowed(&self) -> Counter<'_> {
        let FoldCounter { series, meter, bucket, value, records, observations, days } = self;
        Counter { series, meter: *meter, bucket: *bucket, value: *value, records: *records, observations, days }
    }
}

/// Everything that a fold of one cycle needs, owned.
#[derive(Clone, Debug)]
pub struct FoldSource {
    pub hierarchy: Arc<Hierarchy>,
    pub cycle: CycleId,
    /// Of the machine.
    pub machine: u32,
    /// The machine version that applies the credit notes, if it is a newer one.
    pub credit_rules: Option<u32>,
    /// The credit notes were for the charges that the bills lower.
    pub absorbs_credits: bool,
    pub version: CatalogueVersion,
    pub catalogue: Arc<Catalogue>,
    pub contract: Option<FoldContract>,
    /// Sorted by account, then dimensions, then bucket.
    pub counters: Vec<FoldCounter>,
    /// What was used of the contract's lasting balances before the cycle.
    pub balances: BTreeMap<BalanceKey, Money>,
    /// What bills of later cycles drew of them.
    pub drawn_later: BTreeMap<BalanceKey, Money>,
    /// The price lists of the earlier cycles that climbed ladders of a year.
    pub year_terms: Vec<YearTerms>,
    /// The bills that the cycle has so far, oldest first, then its refunds: what is billed is the difference to them.
    pub earlier: Vec<BillHash>,
    /// The postings of those bills, if [`FoldSource::narrow_to_balances`] has left them out.
    pub drawn: BTreeMap<BalanceKey, Money>,
    /// What is made.
    pub kind: Kind,
    /// Of purchases: those that were made by then.
    pub until: Timestamp,
    /// Only payers of whom so much is not billed yet have a bill.
    pub least: Option<Money>,
    /// Of a billing run its entry, and the archive of its counters.
    pub run: Option<(u64, Vec<u8>)>,
}

impl FoldSource {
    /// The same, borrowed as a fold wants it.
    pub fn input(&self) -> FoldInput<'_> {
        FoldInput {
            hierarchy: &self.hierarchy,
            cycle: self.cycle,
            rules: Rules::of(self.machine),
            catalogue: &self.catalogue,
            contract: self.contract.as_ref().map(|contract| &*contract.contract),
            counters: self.counters.iter().map(FoldCounter::borrowed).collect(),
            balances: self.balances.clone(),
            drawn_later: self.drawn_later.clone(),
            year_terms: &self.year_terms,
            interim: self.kind.is_early(),
            until: if self.kind.is_early() { self.until } else { Timestamp(i64::MAX) },
            without_history: false,
            own_shortfalls: self.kind.has_shortfalls(),
            keeps_draws: false,
            overdrafts: Default::default(),
            settled: BTreeMap::new(),
            drawn: BTreeMap::new(),
            credited: Default::default(),
        }
    }

    /// Whether anything that it bills looks at balances, or adds to them.
    pub fn looks_at_balances(&self) -> bool {
        let contract = self.contract.as_ref().map(|own| &own.contract);
        let mut prices = self.catalogue.skus().iter().map(|sku| self.catalogue.price(sku.price));
        !self.balances.is_empty()
            || contract.is_some_and(|own| !own.subscriptions.is_empty())
            || contract.is_some_and(|own| !own.balances(self.hierarchy.payers(), 1).is_empty())
            || prices.any(|price| price.period == PoolPeriod::ContractYear)
    }

    /// Leaves in `earlier` only the bills that balances depend on, which is usually none.
    pub fn narrow_to_balances(&mut self, cycles: &Cycles) {
        let (contract, calendar) = (self.contract.as_ref(), &self.hierarchy.calendar);
        let is_converted = |bill: &BillHash| {
            bill.currency != self.catalogue.currency
                || contract.is_some_and(|rated| rated.contract.exchange(&bill.payer, self.cycle, calendar).is_some())
        };
        match cycles.recorded_draws(self.cycle).filter(|_| !self.earlier.iter().any(is_converted)) {
            Some(drawn) => (self.earlier, self.drawn) = (Vec::new(), drawn),
            None => self.earlier = cycles.balance_documents(self.cycle).map(|(_, bill)| bill.content()).collect(),
        }
    }

    /// Whether authorizations depend on the customer's balances.
    pub fn has_unfunded_cap(&self, now: Timestamp) -> bool {
        let contract = self.contract.as_ref().map(|rated| &*rated.contract);
        CurrentEntitlements::at((contract, &self.catalogue, &self.hierarchy), self.cycle, now).has_unfunded_cap()
    }

    /// Adds what bills that are made before these will post.
    pub fn expect(&mut self, expected: &[ExpectedPostings]) {
        for ExpectedPostings { terms, .. } in expected {
            let balances = if terms.first < self.cycle { &mut self.balances } else { &mut self.drawn_later };
            terms.brought.iter().for_each(|(balance, amount)| post(balances, balance, *amount));
            self.year_terms.push(terms.clone());
        }
    }

    /// The postings of its next `bills`, for the source of a later cycle.
    pub fn expected_postings(&self, bills: &[BillBody]) -> ExpectedPostings {
        let brought = postings(bills).into_iter().map(|posting| (posting.balance, posting.amount)).collect();
        let terms = YearTerms { first: self.cycle, catalogue: self.catalogue.clone(), brought };
        ExpectedPostings { version: self.version.version, terms }
    }

    /// The bills of the source: the one function behind estimates, closes, interim bills and corrections. `earlier`:
    /// the bodies of [`FoldSource::earlier`], in any order; a payer to whom nothing new is billed has no bill.
    pub fn bills(&self, earlier: &[BillBody]) -> Result<Vec<BillBody>, FoldError> {
        self.rate(earlier, None, &mut fold).map(|documents| documents.bodies)
    }

    /// The same for bills that replace some `voided` documents, without the credit notes that are issued with them.
    pub fn bills_replacing(&self, earlier: &[BillBody], voided: &[BillBody]) -> Result<Vec<BillBody>, FoldError> {
        let void = voided.first().map(|bill| Void::new(bill.payer.clone(), 0, String::new()));
        let documents = self.rate(earlier, void.as_ref().map(|void| (void, voided)), &mut fold)?;
        Ok(documents.bodies.into_iter().filter(|body| body.refund.is_none()).collect())
    }

    /// The documents of a close, or of a run with any `cause` but a refund. A void needs the `voided` bills.
    pub fn documents(
        &self,
        cause: Option<&Cause>,
        earlier: &[BillBody],
        voided: &[BillBody],
    ) -> Result<RunDocuments, String> {
        self.documents_with(cause, (earlier, voided), &mut fold)
    }

    pub(super) fn documents_with(
        &self,
        cause: Option<&Cause>,
        (earlier, voided): (&[BillBody], &[BillBody]),
        fold: Fold<'_>,
    ) -> Result<RunDocuments, String> {
        let mut documents = RunDocuments::default();
        if cause.is_none() {
            check_stated_order(self.input()).map_err(|error| error.to_string())?;
        }
        if cause == Some(&Cause::TopUp) {
            documents.bodies = self.top_up_invoices(earlier).map_err(|error| error.to_string())?;
        } else if cause.is_none_or(Cause::rates_cycle) {
            let void = if let Some(Cause::Void(void)) = cause { Some((void, voided)) } else { None };
            documents = self.rate(earlier, void, fold).map_err(|error| error.to_string())?;
        }
        match cause {
            None | Some(Cause::Asked | Cause::Late | Cause::Day(_) | Cause::Spend(_))
                if !earlier.is_empty() && self.rules_for_credits().holds_credited_usage =>
            {
                let absorbing = || FoldSource { absorbs_credits: true, ..self.clone() }.bills(earlier);
                check_credited_usage(&documents.bodies, earlier, absorbing).map_err(|error| error.to_string())?;
            }
            Some(Cause::OneOff(one_off)) => documents.bodies.push(one_off.invoice(&self.input())?),
            Some(Cause::Void(void)) => {
                // In an open cycle, the other payers wait for their next bill.
                documents.bodies.retain(|body| body.payer == void.payer || !self.kind.is_early());
                let notes =
                    voided.iter().zip(&void.cancelled).map(|(bill, number)| credit_note(bill, *number, &void.reason));
                documents.bodies.splice(..0, notes);
            }
            _ => {}
        }
        let contract = self.contract.as_ref().map(|rated| &*rated.contract);
        check_tax_addresses(contract, &documents.bodies).map_err(|error| error.to_string())?;
        Ok(documents)
    }

    /// The invoices of the top-ups that the `earlier` documents have not charged.
    pub fn top_up_invoices(&self, earlier: &[BillBody]) -> Result<Vec<BillBody>, FoldError> {
        let bills = earlier.iter().filter(|bill| bill.refund.is_none());
        let hashes = Vec::from_iter(bills.map(|bill| (&bill.payer, body_hash(&encode(bill)))));
        top_up_invoices(&after(self.input(), earlier), &hashes)
    }

    fn rules_for_credits(&self) -> Rules {
        Rules::of(self.credit_rules.unwrap_or(self.machine))
    }

    fn rate(
        &self,
        earlier: &[BillBody],
        void: Option<(&Void, &[BillBody])>,
        fold: Fold<'_>,
    ) -> Result<RunDocuments, FoldError> {
        let run = RatingRun {
            kind: self.kind,
            earlier,
            void,
            credit_rules: self.rules_for_credits(),
            absorbs_credits: self.absorbs_credits,
        };
        let (mut bodies, unpriced) = run.documents(self.input(), fold)?;
        bodies.retain(|body| self.least.is_none_or(|least| body.total >= least));
        let has_all_usage = matches!(self.kind, Kind::Anniversary | Kind::Correction | Kind::Reissue);
        Ok(RunDocuments {
            bodies,
            unpriced: (has_all_usage && supports(self.machine, Feature::CatalogueRevisions)).then_some(unpriced),
        })
    }
}

/// The result of a close or a bill run.
#[derive(Clone, Debug, Default)]
pub struct RunDocuments {
    /// Sorted by payer, except that a void has its cancellations first and its reissued credit notes last.
    pub bodies: Vec<BillBody>,
    /// The number of series that the whole cycle leaves without a charge, if it is closed and was rated.
    pub unpriced: Option<u32>,
}

/// What the coming bills of another cycle will post.
#[derive(Clone, Debug)]
pub struct ExpectedPostings {
    /// Of the price list.
    pub version: u64,
    /// The cycle, its price list, and all postings.
    pub terms: YearTerms,
}

/// The contract version of a fold.
#[derive(Clone, Debug)]
pub struct FoldContract {
    pub version: u32,
    pub hash: Hash,
    pub contract: Arc<Contract>,
}

/// Why a fold has no input.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSource {
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The blob is not here yet.
    #[error("the catalogue with hash {} is missing on this node; fetch it from a peer", reckoner_core::base::hash::hex(.0))]
    BlobMissing(Hash),
}
