//! A bill's body: what is owed and why, complete for an accountant and free of times, numbers and status, so that an
//! estimate is byte for byte the bill that will be issued. The envelope around it, and how it is stored, live with
//! those who issue; the bytes in `codec.rs`, the form for people in `view.rs`.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, CatalogueName, ClauseId, Currency, GroupName, MeterId, PriceId, SkuId};
use reckoner_core::base::money::{Money, Quantity, Rate, print_scaled};
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::pool::SplitKey;
use reckoner_core::pricing::shared_terms::SharedTerms;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::contract::Contract;
use reckoner_terms::document::ContractDocument;
use reckoner_terms::shared::basis::TermsBasis;
use reckoner_terms::shared::merge::{NO_OWN_CONTRACT, TermsSource};

use crate::invoicing::cycle::{Posting, post};

/// The start of the clause ids on a one-off invoice.
pub(crate) const ONE_OFF_PREFIX: &str = "one-off-";

/// What one payer owes for one cycle in one currency.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BillBody {
    pub root: AccountId,
    /// On a pro forma bill who stands for the payer.
    pub payer: AccountId,
    /// The billing group of a pro forma bill, which nobody owes.
    pub pro_forma: Option<GroupName>,
    /// What the payable is in.
    pub currency: Currency,
    /// How the total became the payable, where it was priced in another currency.
    pub exchange: Option<Exchange>,
    pub cycle: CycleId,
    /// Set where it was made while the cycle counts: what fees and levels count up to.
    pub until: Option<Timestamp>,
    pub catalogue: CatalogueVersion,
    pub contract: Option<ContractVersion>,
    /// The machine version that made it.
    pub machine: u32,
    /// The order used.
    pub stages: Vec<Stage>,
    /// Set where this is the difference to earlier bills of the same cycle.
    pub difference: Option<Difference>,
    /// Set where this pays back of another bill.
    pub refund: Option<RefundedBill>,
    /// The priced series, sorted by account, SKU, then their dimensions; then what clauses charge, in the order in
    /// which they did. Lines point into it.
    pub items: Vec<Item>,
    /// Ladders and free pools that several series share. Lines point into it.
    pub pools: Vec<SharedPool>,
    /// In the order of stages; within one by clause, then item, then tier. A line's id is its place, from 1.
    pub lines: Vec<Line>,
    /// Counted, but without a charge.
    pub unpriced: Vec<UnpricedUsage>,
    /// What it adds to lasting balances, by key.
    pub balances: Vec<BalanceChange>,
    /// Exact sum of all lines but the rounding line, in the currency of the price list.
    pub total: Money,
    /// What of the amount that this bill takes back the payer has had already, by refunds; below zero what of its
    /// charges they still cover.
    pub already_refunded: Money,
    /// What is to be paid, at the currency's minor unit: the sum of all lines, or the total converted, and what is
    /// already refunded.
    pub payable: Money,
}

/// Which version of a catalogue priced a bill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogueVersion {
    pub name: CatalogueName,
    pub effective: CycleId,
    pub hash: [u8; 32],
}

/// Which version of the hierarchy's contract applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContractVersion {
    pub effective: CycleId,
    pub hash: [u8; 32],
    /// The facts that selected the catalogue's shared terms.
    pub basis: TermsBasis,
}

impl ContractVersion {
    pub(crate) fn of(contract: &Contract) -> ContractVersion {
        ContractVersion { effective: contract.effective, hash: contract.hash, basis: contract.basis.clone() }
    }

    /// The hash of the customer's own contract. `None` if the customer has only shared terms.
    pub fn own_hash(&self) -> Option<[u8; 32]> {
        Some(self.hash).filter(|hash| *hash != NO_OWN_CONTRACT)
    }
}

impl BillBody {
    /// Whether it asks for nothing but changes the tax of some rate, which makes it a tax invoice.
    pub fn is_taxed_at_zero(&self) -> bool {
        let mut by_rate = BTreeMap::<_, i128>::new();
        for line in self.lines.iter().take_while(|_| self.payable.is_zero()).filter(|line| line.kind() == LineKind::Tax)
        {
            if let Source::Clause { text, .. } = &line.source {
                *by_rate.entry((text, line.rate)).or_default() += line.amount.0;
            }
        }
        by_rate.values().any(|tax| *tax != 0)
    }

    /// The contract that the bill was rated with, if `shared` terms of its catalogue were merged into the `own` one.
    pub fn merged_contract(
        &self,
        own: Option<&ContractDocument>,
        shared: &[SharedTerms],
    ) -> Result<Option<ContractDocument>, Refusal> {
        let Some(ContractVersion { effective, basis, .. }) = &self.contract else { return Ok(None) };
        let source = TermsSource {
            customer: &self.root,
            first: *effective,
            cycle: self.cycle,
            own,
            shared,
            basis,
            rules: self.rules(),
        };
        Ok(source.merge()?.map(|(document, _)| document))
    }
}

/// What a difference leaves out: what earlier bills of the cycle booked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Difference {
    /// True while the cycle still counts.
    pub interim: bool,
    /// Body hashes of the earlier bills, oldest first. The invoice of a top-up has only the latest 16.
    pub earlier: Vec<[u8; 32]>,
    /// The machine version that applied the credit notes, if it is newer than the one that rated the cycle.
    pub credit_rules: Option<u32>,
    /// The earlier credit notes were for the charges that this bill lowers, so they fall by as much.
    pub absorbs_credits: bool,
    /// Sorted by counter.
    pub removed_usage: Vec<RemovedUsage>,
}

/// The quantity that corrections have taken from one counter since the first bill of its cycle's usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemovedUsage {
    /// A hash of its series and bucket.
    pub counter: u64,
    /// At the meter's scale.
    pub quantity: i128,
}

/// The bill that a refund pays back of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefundedBill {
    /// Number of the payer's bill.
    pub number: u64,
    /// Hash of its body.
    pub body: [u8; 32],
    /// What was asked for.
    pub asked: Money,
    /// What of the bill's payable no refund has paid back yet.
    pub left: Money,
    pub reason: Arc<str>,
    /// Names the refund among those of the bill.
    pub reference: Arc<str>,
    /// The limits of its request for the bill's prepayments.
    pub unspent: Vec<(ClauseId, Money)>,
}

/// What a bill adds to a lasting balance, which counts what was used so far: of a credit, a prepayment, a
/// commitment; or how far a ladder was climbed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BalanceChange {
    pub key: BalanceKey,
    /// When the cycle began; of a ladder that goes on over a contract year where all earlier bills left it.
    pub before: Money,
    pub change: Money,
}

/// A priced series and what it counted, or what a clause charges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// Of a clause's charge: who bears it, its service, and the clause as usage type.
    pub series: SeriesKey,
    /// `None` where a clause charges.
    pub meter: Option<MeterId>,
    /// Of a clause's charge: the clause.
    pub sku: SkuId,
    /// The priced unit; empty where a clause charges.
    pub unit: Arc<str>,
    /// The counter's sum over the cycle.
    pub counted: CounterValue,
    /// The same in the priced unit, after conversion and unit rounding.
    pub quantity: Quantity,
}

/// A counter as it stands: an integer at the meter's scale.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CounterValue {
    pub value: i128,
    pub scale: u32,
    pub records: u64,
}

impl std::fmt::Display for CounterValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&print_scaled(self.value, self.scale))
    }
}

/// A ladder or free pool that more than one series of the hierarchy climbs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPool {
    /// The price, or the free pool.
    pub id: PriceId,
    /// What sets it apart from other pools of the same id.
    pub keys: Vec<(SplitKey, String)>,
    /// All that its members brought.
    pub quantity: Quantity,
    /// Of a ladder: its slices, over all members.
    pub slices: Vec<PoolSlice>,
}

/// A tier's part of a shared ladder.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolSlice {
    pub tier: Tier,
    pub quantity: Quantity,
    pub rate: Rate,
    pub amount: Money,
}

/// A step of a ladder. It holds the units above `begin` up to `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub struct Tier {
    /// From 1.
    pub index: u32,
    pub begin: Quantity,
    /// `None`: without end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<Quantity>,
}

/// One line of a bill.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    /// From 1: its place in the bill.
    pub id: u32,
    pub stage: Stage,
    /// Index of the series that it belongs to; `None` only on the line of rounding and on some lines of credit notes.
    pub item: Option<u32>,
    pub source: Source,
    pub quantity: Option<Quantity>,
    /// Price per unit (per package where the source has one), or the share of a percentage.
    pub rate: Option<Rate>,
    pub amount: Money,
    /// Index of the shared pool that it is a part of.
    pub pool: Option<u32>,
    /// Of a private rate or a waiver: the id of the line whose slice it changes. What else a clause takes is taken of
    /// all earlier lines of its item; see [`BillBody::sources`].
    pub slice: Option<u32>,
}

/// What made a line.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Source {
    /// Units that the price itself leaves free.
    FreeUnits { price: PriceId },
    /// Units that a free pool took.
    FreePool { pool: PriceId },
    /// A tier of a price; with the size of its packages where it has any.
    Price { price: PriceId, tier: Tier, package: Option<Quantity> },
    /// What a price adds to its ladder.
    PricePart { price: PriceId, part: PricePart },
    /// A fee that a subscription takes, for `part` of the period `of`; an amount below zero takes it back.
    Fee { fee: SkuId, subscription: ClauseId, of: Period, part: Period },
    /// A clause of the contract, on `base`. Where a ladder of the clause's own chose it, its tier, with bounds in units
    /// or, of a ladder over spend, in money. `drawn`: taken from the clause's balance.
    Clause { clause: ClauseId, text: Arc<str>, base: Money, tier: Option<Tier>, drawn: bool },
    /// From the exact total to the payable.
    Rounding,
    /// Credits the line's charge on the payer's bill of that number. Without an item it credits the bill as a whole.
    Refund { number: u64 },
}

/// What a price adds to its ladder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PricePart {
    /// The line's rate for each record of the series.
    PerRecord,
    /// What the units of the year's other bills cost more or less, since a pool of a contract year came to another
    /// tier.
    YearToDate,
    /// What discounts and percentages of then make of what the pool gives back of other bills.
    AsPaid,
    /// What a pool's charge was short of `least`.
    Minimum { least: Money },
    /// What a pool's charge was beyond `most`, below zero.
    Maximum { most: Money },
}

impl PricePart {
    /// The name in files.
    pub fn name(self) -> &'static str {
        match self {
            PricePart::PerRecord => "per_record",
            PricePart::YearToDate => "year_to_date",
            PricePart::AsPaid => "as_paid",
            PricePart::Minimum { .. } => "minimum",
            PricePart::Maximum { .. } => "maximum",
        }
    }
}

/// The kind of a charge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LineKind {
    Usage,
    /// Takes off the cost of usage that a reservation covers. Its clause is the subscription, its text the plan, its
    /// rate the budget that a unit takes, and its base the amortised cost of its units.
    Covered,
    Discount,
    /// A clause that was told it may raise, and did; or what lies beyond a commitment on usage.
    Surcharge,
    /// Settled from a credit's balance.
    Credit,
    /// Settled from what was paid in advance.
    Prepaid,
    /// Due without usage: a fee, or a line by agreement.
    Fee,
    /// What is missing of a minimum, or of a commitment on usage.
    TrueUp,
    /// What is missing of a commitment.
    Shortfall,
    Tax,
    /// Takes a tax off again that the prices have in them.
    InPrices,
    Rounding,
    /// Paid back of another bill; above zero what refunds had paid back before.
    Refund,
}

impl LineKind {
    /// The name on the wire and in files.
    pub fn name(self) -> &'static str {
        match self {
            LineKind::Usage => "usage",
            LineKind::Covered => "covered",
            LineKind::Discount => "discount",
            LineKind::Surcharge => "surcharge",
            LineKind::Credit => "credit",
            LineKind::Prepaid => "prepaid",
            LineKind::Fee => "fee",
            LineKind::TrueUp => "true_up",
            LineKind::Shortfall => "shortfall",
            LineKind::Tax => "tax",
            LineKind::InPrices => "in_prices",
            LineKind::Rounding => "rounding",
            LineKind::Refund => "refund",
        }
    }
}

impl Line {
    pub fn kind(&self) -> LineKind {
        match &self.source {
            Source::FreeUnits { .. } | Source::FreePool { .. } | Source::Price { .. } | Source::PricePart { .. } => {
                LineKind::Usage
            }
            Source::Fee { .. } => LineKind::Fee,
            Source::Clause { drawn, tier, base, .. } => match self.stage {
                // What refunds have paid back before of a fee that comes back.
                Stage::Usage => LineKind::Refund,
                Stage::Reservations => LineKind::Covered,
                Stage::CreditsBefore | Stage::CreditsAfter => LineKind::Credit,
                Stage::Prepayment if *drawn => LineKind::Prepaid,
                Stage::Fees => LineKind::Fee,
                Stage::Shortfall => LineKind::Shortfall,
                Stage::Tax if *drawn => LineKind::InPrices,
                Stage::Tax => LineKind::Tax,
                Stage::Limits if *drawn => LineKind::Credit,
                Stage::Limits if self.amount > Money::ZERO => LineKind::TrueUp,
                // What lies beyond the commitment is of its second tier.
                Stage::UsageCommitment if tier.is_none() => LineKind::TrueUp,
                // Where usage is taken back its discount comes back too, and stays a discount.
                _ if !self.amount.is_zero() && (self.amount > Money::ZERO) == (*base >= Money::ZERO) => {
                    LineKind::Surcharge
                }
                _ => LineKind::Discount,
            },
            Source::Rounding => LineKind::Rounding,
            Source::Refund { .. } => LineKind::Refund,
        }
    }

    /// Whether it is a charge of a one-off invoice.
    pub fn is_one_off(&self) -> bool {
        let has_prefix =
            matches!(&self.source, Source::Clause { clause, .. } if clause.as_str().starts_with(ONE_OFF_PREFIX));
        has_prefix && self.stage == Stage::Fees && self.quantity.is_some()
    }

    /// Whether its rate is a share of an amount, and not a price per unit.
    pub fn is_percentage(&self) -> bool {
        match (&self.source, self.stage) {
            (Source::Clause { tier, .. }, Stage::UsageCommitment) => tier.is_some(),
            (Source::Clause { .. }, stage) => stage == Stage::UsageWaiver || self.quantity.is_none(),
            _ => false,
        }
    }
}

/// The number that people know a bill by: its payer, and its position among that payer's bills from 1.
pub fn bill_number(payer: &AccountId, position: u64) -> String {
    format!("{payer}-{position:04}")
}

/// Counted usage without a charge.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnpricedUsage {
    pub series: SeriesKey,
    pub meter: MeterId,
    pub counted: CounterValue,
    pub reason: UnpricedReason,
}

/// Why usage has no charge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum UnpricedReason {
    /// No SKU of the catalogue matches.
    NoSku,
    /// Corrections took back more than was used, or a level was below zero at some time.
    BelowZero,
    /// More different values, or a higher level, than can be counted exactly.
    TooMuch,
    /// The service has a seller, and the contract has no agreement for it.
    NoAgreement,
}

impl UnpricedReason {
    /// The name on the wire and in files.
    pub fn name(self) -> &'static str {
        match self {
            UnpricedReason::NoSku => "no_sku",
            UnpricedReason::BelowZero => "below_zero",
            UnpricedReason::TooMuch => "too_much",
            UnpricedReason::NoAgreement => "no_agreement",
        }
    }
}

/// What a hierarchy's bills of one cycle use of balances, by name.
pub fn postings(bodies: &[BillBody]) -> Vec<Posting> {
    if bodies.iter().all(|body| body.balances.is_empty()) {
        return Vec::new();
    }
    let drawn = drawn(bodies, |_| true).into_iter().filter(|(_, amount)| !amount.is_zero());
    drawn.map(|(balance, amount)| Posting { balance, amount }).collect()
}

/// What the bills of some cycles did to balances, all together.
pub fn drawn(bodies: &[BillBody], is_wanted: impl Fn(CycleId) -> bool) -> BTreeMap<BalanceKey, Money> {
    let mut drawn = BTreeMap::new();
    for own in bodies.iter().filter(|body| is_wanted(body.cycle)).flat_map(|body| &body.balances) {
        post(&mut drawn, &own.key, own.change);
    }
    drawn
}

impl BillBody {
    /// What the lines come to in the payable's currency: all bills of a cycle but its refunds sum to one bill's.
    pub fn charged(&self) -> Money {
        Money(self.payable.0.saturating_sub(self.already_refunded.0))
    }

    /// Whether this is the credit note of a void: the bill that `refund` names, with every amount negated.
    pub fn is_void(&self) -> bool {
        self.refund.is_some() && self.difference.is_some()
    }

    /// The rules that it was rated by.
    pub fn rules(&self) -> Rules {
        Rules::of(self.machine)
    }

    /// The rules that applied credit notes to it. A correction of an old cycle can have newer ones than its rating.
    pub fn credit_rules(&self) -> Rules {
        Rules::of(self.difference.as_ref().and_then(|difference| difference.credit_rules).unwrap_or(self.machine))
    }

    /// The currency of lines and exact total.
    pub fn priced_in(&self) -> Currency {
        self.exchange.as_ref().map_or(self.currency, |exchange| exchange.from)
    }

    /// The lines that rating made: all before [`BillBody::credit_lines`].
    pub fn rated_lines(&self) -> &[Line] {
        let first_credit = self.lines.iter().position(|line| matches!(line.source, Source::Refund { .. }));
        &self.lines[..first_credit.unwrap_or(self.lines.len())]
    }

    /// All lines of a credit note. Of a further bill, the lines that move earlier credit notes to other charges; those
    /// add up to zero.
    pub fn credit_lines(&self) -> &[Line] {
        &self.lines[self.rated_lines().len()..]
    }

    /// The postings by which the first bill of a cycle transfers credit notes from an old fee to a new one.
    pub(crate) fn transferred_credits(&self) -> impl Iterator<Item = &BalanceChange> {
        let is_first = self.refund.is_none() && self.difference.is_none();
        self.balances.iter().filter(move |own| is_first && own.key.kind == BalanceKind::Refunded && own.change.0 > 0)
    }

    /// The line of that id.
    pub fn line(&self, id: u32) -> Option<&Line> {
        self.lines.get((id as usize).checked_sub(1)?)
    }

    /// Whether a line gives back what an earlier bill charged, or its tax: on the terms of then, which are not those of
    /// the documents that this bill names.
    pub fn is_on_earlier_terms(&self, line: &Line) -> bool {
        let comes_back = |own: &Line| matches!(own.source, Source::Fee { .. }) && own.rate.is_none();
        match &line.source {
            Source::Clause { base, .. } if line.stage == Stage::Tax && *base < Money::ZERO => {
                self.lines.iter().any(comes_back)
            }
            _ => comes_back(line),
        }
    }

    /// The lines that one was derived from, among those of its item: what is there without a clause has none.
    pub fn sources<'a>(line: &Line, of_item: &[&'a Line]) -> Vec<&'a Line> {
        let Source::Clause { clause, .. } = &line.source else { return Vec::new() };
        let is_own = |other: &Line| matches!(&other.source, Source::Clause { clause: own, .. } if own == clause);
        let is_source = |other: &&&Line| match line.slice {
            Some(slice) => other.id == slice,
            None => other.id < line.id && !is_own(other),
        };
        of_item.iter().filter(is_source).copied().collect()
    }

    /// All lines of a line's item, in their order.
    pub fn lines_of_item(&self, line: &Line) -> Vec<&Line> {
        self.lines.iter().filter(|own| own.item.is_some() && own.item == line.item).collect()
    }

    pub fn item(&self, line: &Line) -> Option<&Item> {
        line.item.map(|index| &self.items[index as usize])
    }

    pub fn pool(&self, line: &Line) -> Option<&SharedPool> {
        line.pool.map(|index| &self.pools[index as usize])
    }
}
