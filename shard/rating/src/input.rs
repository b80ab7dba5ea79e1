//! What a fold is given, and why there may be no bill. The fold itself lives in `fold.rs`.

use std::collections::BTreeMap;

use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::id::{AccountId, ClauseId};
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::pricing::catalogue::{Catalogue, MeterIndex};
use reckoner_core::pricing::order::{Order, order_under};
use reckoner_core::usage::day_log::{self, SideCell};
use reckoner_core::usage::observation::Entry;
use reckoner_core::usage::series::SeriesKey;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::changes::invoiced::SettledAmounts;
use reckoner_terms::clauses::currency::Exchange;
use reckoner_terms::contract::Contract;

use crate::annual::year_terms::YearTerms;

/// Lines of a bill, about 3.6 GB of memory. Each clause adds a line to each series that it concerns: five million
/// series under one clause have room, and a bill beyond it would take its node's memory.
pub const LINES_MAX: usize = 12_000_000;

/// Everything that a hierarchy's bills of one cycle follow from.
#[derive(Clone, Debug)]
pub struct FoldInput<'a> {
    pub hierarchy: &'a Hierarchy,
    pub cycle: CycleId,
    /// A change of an amount must keep its old result under older rules, or issued bills stop verifying.
    pub rules: Rules,
    pub catalogue: &'a Catalogue,
    /// The version that governs the cycle; one that does not is left aside.
    pub contract: Option<&'a Contract>,
    /// In any order; those of one series are added up.
    pub counters: Vec<Counter<'a>>,
    /// What was used of the contract's lasting balances before the cycle.
    pub balances: BTreeMap<BalanceKey, Money>,
    /// What bills of later cycles drew of them already: gone for what can be drawn now, no matter to what is only
    /// counted.
    pub drawn_later: BTreeMap<BalanceKey, Money>,
    /// What the earlier cycles of a contract year were priced by, oldest first.
    pub year_terms: &'a [YearTerms],
    /// What earlier bills of the cycle drew of them.
    pub drawn: BTreeMap<BalanceKey, Money>,
    /// The amounts that credit notes of the cycle have returned. Credits and prepayments do not pay them again.
    pub credited: SettledAmounts,
    /// The overdrafts of balances that bills of the cycle have charged, by clause. A later top-up does not pay them.
    pub overdrafts: BTreeMap<ClauseId, Money>,
    /// The bill is made while the cycle still counts: minima and shortfalls wait for the one that closes it
    /// (docs/pricing/rules/bills.md). An estimate is not such a bill.
    pub interim: bool,
    /// What fees and levels count up to where that is before the cycle's end: when an interim bill is made.
    pub until: Timestamp,
    /// Bills of earlier cycles are not known: what was paid in advance counts as paid at the price of now.
    pub without_history: bool,
    /// What contract years are short of is in it also where that is a bill of its own.
    pub own_shortfalls: bool,
    /// No credit, discount or prepayment pays more than the cycle's bills have drawn from it.
    pub keeps_draws: bool,
    /// Payers that the cycle was billed to before, with how their bills were converted: a cycle's first bill settles
    /// it.
    pub settled: BTreeMap<AccountId, Option<Exchange>>,
}

impl FoldInput<'_> {
    /// The cycle in the customer's local time.
    pub fn period(&self) -> Period {
        self.hierarchy.calendar.period(self.cycle)
    }

    /// The stages of the bills in their order, under a contract that is in force.
    pub fn stages(&self, contract: Option<&Contract>) -> Order {
        order_under(
            self.rules,
            contract.and_then(|contract| contract.stages.as_ref()).unwrap_or(&self.catalogue.stages),
        )
    }

    /// Whether the contract or the customer ends with this cycle, which then settles fees and contract years.
    pub fn is_last_cycle(&self, contract: Option<&Contract>) -> bool {
        contract.is_some_and(|own| own.until == Some(self.cycle.next())) || self.hierarchy.end_in(self.cycle).is_some()
    }

    /// [`FoldInput::until`] in local time.
    pub fn local_until(&self) -> Timestamp {
        self.hierarchy.calendar.local(self.until)
    }
}

/// What one series counted in one bucket.
#[derive(Clone, Copy, Debug)]
pub struct Counter<'a> {
    pub series: &'a SeriesKey,
    pub meter: MeterIndex,
    /// See [`reckoner_core::pricing::document::Bucket::number`]; `None` for a whole month.
    pub bucket: Option<u16>,
    /// At the meter's scale; its magnitude is at most the meter's ceiling.
    pub value: i128,
    /// How many records were added.
    pub records: u64,
    /// What its meter keeps beside a sum, in order of what the entries are of.
    pub observations: &'a [Entry],
    /// The day log of a whole month. It is empty if the usage was counted without days.
    pub days: &'a [u8],
}

impl<'a> Counter<'a> {
    pub fn total(&self) -> SideCell {
        SideCell { value: self.value, records: self.records }
    }

    /// The totals of its days if it has a day log, or else its own, each with its bucket.
    pub fn by_day(&self) -> impl Iterator<Item = (Option<u16>, SideCell)> + use<'a> {
        let days = day_log::entries(self.days).map(|(day, total)| (Some(day), total));
        self.days.is_empty().then_some((self.bucket, self.total())).into_iter().chain(days)
    }
}

/// Why there is no bill. The limits at push and apply keep overflow out of every fold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FoldError {
    #[error("{what} overflows 128 bits; a usage counter has probably exceeded its meter's limit")]
    Overflow { what: String },
    #[error(
        "the cycle's earlier bills of payer '{payer}' use a different currency or exchange rate; compute the bill with \
         the currency and rate of those bills"
    )]
    OtherCurrency { payer: AccountId },
    #[error(
        "the bill of payer '{payer}' exceeds the limit of {LINES_MAX} lines; merge clauses, or narrow their scopes"
    )]
    TooManyLines { payer: AccountId },
    #[error(
        "the cycle has a line of 10^18 or more for payer '{payer}', which is too large to be credited; correct the \
         usage or the price that caused it"
    )]
    TooLargeToCredit { payer: AccountId },
    #[error(
        "`stages` has an order that is no longer supported: it gives a total of {stated}, and the supported order \
         gives {supported}; to accept that, set `stages: {replacement}`"
    )]
    StageOrder { stated: String, supported: String, replacement: String },
    #[error(
        "a correction takes back usage that has a credit note; issue the bills with `credit_notes` set to `same` if \
         the note was for that usage, for a bill of {same}, or to `separate`, for a bill of {separate}"
    )]
    CreditedUsage { same: String, separate: String },
    #[error("{0}")]
    UndecidedTax(String),
    #[error("account '{0}' has usage but does not belong to the hierarchy")]
    UnknownAccount(AccountId),
}
