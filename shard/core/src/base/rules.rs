//! The one table of what each machine version does: [`Rules`] for bills, and [`Feature`] for the state machine.
//!
//! A stored log, cycle or bill can name any released version, so a released row never changes. No other file compares a
//! machine version with a number, which `tests/tidy` checks.

/// The version of release 0.1.0, and of a shard before its first log entry.
pub const FIRST_MACHINE: u32 = 1;

/// The newest version of the state machine's behaviour and billing rules. This program also has every older one.
pub const MACHINE_VERSION: u32 = 4;

/// The oldest version under which a node serves, and so the oldest from which a rolling upgrade starts. A shard of an
/// older version only replays its log and is upgraded.
pub const OLDEST_SERVED_MACHINE: u32 = 3;

/// Whether a shard of this version takes usage and commands.
pub const fn is_served(machine: u32) -> bool {
    machine >= OLDEST_SERVED_MACHINE
}

/// A version as bills and cycles store it. The first version stored none, which reads as 0.
pub const fn machine_to_wire(machine: u32) -> u32 {
    if machine == FIRST_MACHINE { 0 } else { machine }
}

/// The inverse of [`machine_to_wire`].
pub const fn machine_from_wire(stored: u32) -> u32 {
    if stored == 0 { FIRST_MACHINE } else { stored }
}

/// How credit notes are limited, and how they limit later bills, oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CreditRules {
    /// A credit note has one line with the bill's average tax (`shard/rating/src/v1`).
    AverageTax,
    /// It has a line for each charge, and the cycle's total limits it (`shard/rating/src/v2`).
    CycleTotal,
    /// The open amount of each charge limits it (`shard/rating/src/open_items`).
    OpenItems,
}

/// The billing rules of one machine version. A bill is computed, verified and printed by the rules that issued it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rules {
    /// The version that a bill records.
    pub machine: u32,
    pub credits: CreditRules,
    /// Amounts too large for [`CreditRules::OpenItems`] are limited by the cycle's total, instead of being rejected.
    pub limits_overflow_by_total: bool,
    /// Taxes are rounded in the bill's currency, and a tax of zero has a line.
    pub itemizes_taxes: bool,
    /// Proration credits and rebates return to the credit, prepayment or discount that paid the charge.
    pub refills_funders: bool,
    /// Bills post the purchase value of prepayments, which the journal books as a liability.
    pub posts_liabilities: bool,
    /// A fee that was paid before the customer's first cycle gets a proration credit.
    pub credits_fees_before_first_cycle: bool,
    /// A catalogue fee with `at_once` has its discounts and taxes on its purchase bill.
    pub bills_catalogue_fees_at_once: bool,
    /// Prorated tiers are computed without intermediate rounding.
    pub prorates_tiers_exactly: bool,
    /// Usage of the marketplace's `proceeds` is a seller's earnings.
    pub has_sellers: bool,
    /// A seller's reversed sales return the commission that was charged, not that of the list rate.
    pub returns_charged_commission: bool,
    /// Annual volume prices reprice earlier months with their minimums and private rates.
    pub reprices_months_with_terms: bool,
    /// The twelfth decimal of a prorated or converted amount decides no rounding tie.
    pub rounds_ties_exactly: bool,
    /// Each top-up has an invoice of its own, which keeps its rounding.
    pub invoices_top_ups_singly: bool,
    /// A discount that is granted after a fee was invoiced belongs to its own months of that fee.
    pub dates_fee_discounts: bool,
    /// Invoices show the days of each plan, the ledger's payment details and the bills that they lower.
    pub prints_details: bool,
    /// Tiers, allowances, limits and monthly discounts run on when terms change within their period.
    pub shares_progress: bool,
    /// A trigger counts spend before credits, and an unmet one leaves its exclusive group.
    pub evaluates_triggers_first: bool,
    /// Private rates and waivers start from the cost of usage after its price's maximum.
    pub reprices_after_maximums: bool,
    /// A coupon belongs to its own months of a fee also on the bill that charges the fee.
    pub dates_coupons_on_any_bill: bool,
    /// Minimums and commitments count each other, and the stages from `limits` on have a fixed order.
    pub settles_floors_together: bool,
    /// A cycle keeps the tax address of its first invoice or its end, and each payer is taxed by its own address.
    pub fixes_tax_addresses: bool,
    /// A tax id selects `has_tax_id` only in the format of a VAT id, where its country has one.
    pub checks_vat_ids: bool,
    /// Only a tax rate whose scope names them applies to a seller's proceeds.
    pub exempts_proceeds: bool,
    /// A contract's taxes and `bill_to` still apply after its `until`.
    pub taxes_outlast_contracts: bool,
    /// A charge is not invoiced while its payer's address cannot decide the tax rate.
    pub holds_undecided_taxes: bool,
    /// The invoice of a prepayment keeps the rounding of a tax that is included in its price.
    pub keeps_included_tax_rounding: bool,
    /// A void that changes neither terms nor usage leaves all balances as they were.
    pub voids_keep_draws: bool,
    /// A correction that undoes another one draws from balances as the cycle did before both.
    pub undoes_corrections: bool,
    /// A top-up does not pay an overdraft that was invoiced before it.
    pub keeps_invoiced_overdrafts: bool,
    /// The invoiced amount of a fee counts for all its items, however the invoice has divided it.
    pub shares_settled_fees: bool,
    /// Neither rounding nor a corrected automatic credit returns more than was paid.
    pub caps_returns: bool,
    /// A reprint says that its bill is settled even if the issuer has no payment instructions.
    pub prints_settlement: bool,
    /// The usage of every meter is priced by the terms of its own day.
    pub splits_all_usage: bool,
    /// A correction of usage that has a credit note waits until someone says whether both concern the same usage.
    pub holds_credited_usage: bool,
    /// The close turns the unspent value of an expired prepayment into revenue.
    pub books_breakage: bool,
}

impl Rules {
    /// The rules of [`MACHINE_VERSION`].
    pub const NEWEST: Rules = Rules::of(MACHINE_VERSION);

    pub const fn of(machine: u32) -> Rules {
        let (from_2, from_3) = (machine >= 2, machine >= 3);
        Rules {
            machine,
            credits: match machine {
                ..2 => CreditRules::AverageTax,
                2 => CreditRules::CycleTotal,
                3.. => CreditRules::OpenItems,
            },
            limits_overflow_by_total: machine == 3,

            itemizes_taxes: from_2,
            refills_funders: from_2,
            posts_liabilities: from_2,
            credits_fees_before_first_cycle: from_2,
            bills_catalogue_fees_at_once: from_2,
            prorates_tiers_exactly: from_2,
            has_sellers: from_2,

            returns_charged_commission: from_3,
            reprices_months_with_terms: from_3,
            rounds_ties_exactly: from_3,
            invoices_top_ups_singly: from_3,
            dates_fee_discounts: from_3,
            prints_details: from_3,

            shares_progress: machine >= 4,
            evaluates_triggers_first: machine >= 4,
            reprices_after_maximums: machine >= 4,
            dates_coupons_on_any_bill: machine >= 4,
            settles_floors_together: machine >= 4,
            fixes_tax_addresses: machine >= 4,
            checks_vat_ids: machine >= 4,
            exempts_proceeds: machine >= 4,
            taxes_outlast_contracts: machine >= 4,
            holds_undecided_taxes: machine >= 4,
            keeps_included_tax_rounding: machine >= 4,
            voids_keep_draws: machine >= 4,
            undoes_corrections: machine >= 4,
            keeps_invoiced_overdrafts: machine >= 4,
            shares_settled_fees: machine >= 4,
            caps_returns: machine >= 4,
            prints_settlement: machine >= 4,
            splits_all_usage: machine >= 4,
            holds_credited_usage: machine >= 4,
            books_breakage: machine >= 4,
        }
    }

    /// Whether credits follow [`CreditRules::OpenItems`].
    pub const fn has_open_items(self) -> bool {
        matches!(self.credits, CreditRules::OpenItems)
    }

    /// Whether a credit note has a line for each charge.
    pub const fn has_credit_lines(self) -> bool {
        !matches!(self.credits, CreditRules::AverageTax)
    }
}

/// A behaviour of the state machine that a version introduced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// Record ids move to disk when their memory is full, instead of being dropped.
    IdsOnDisk,
    /// Usage can restate totals.
    RestatedTotals,
    /// The general fold closes plain customers, on any terms.
    GeneralClose,
    /// Customers have profiles, sign up in one call, and can be ended, deleted and erased.
    Profiles,
    /// Contracts have grants and automatic top-ups, and a new version is checked against unbilled terms.
    Grants,
    /// Bills can be voided, and one-off invoices issued, in any cycle.
    VoidsAndOneOffs,
    /// Catalogue versions can change meters and add prices to closed cycles, and closes record unpriced usage.
    CatalogueRevisions,
    /// Shadow bills, cut-over by waves, and the loading of another cluster's customers.
    Migration,

    /// Prices can change from a day, also in closed cycles and before a scheduled version.
    DatedPrices,
    /// A sign-up, grant or subscription change is one command, with dates, add-ons and events.
    CustomerChanges,
    /// Profiles have a city, a postal code and a state, and keep the versions that bills name.
    Locations,
    /// Idle customers are compressed.
    PackedCustomers,
    /// A `unique` meter compares ids as written.
    ExactIds,
    /// A record id is compared with all stored ids of its producer, and binds the producer for its own customer only.
    StrictRecordIds,
    /// Usage of a customer's last cycle is rejected if no catalogue version can bill it.
    LastCycleCheck,
    /// Sellers have their own usage limits, and no record can write their earnings.
    SellerLimits,
    /// Records can have properties, and wait for the usage archive.
    UsageArchive,
    /// A one-off invoice's reference and a billed fee's id stay used.
    ReservedNames,
    /// The corrected contract of a void outlasts plan changes and grants.
    LastingCorrections,
    /// Bulk closes count shadow bills apart.
    ShadowBillCount,
    /// Payments are rounded and combined as card providers require, and late or excess disputes are booked.
    ProviderRules,
    /// The ledger has value dates, reports changed bills, and releases advances that a negative bill leaves.
    DatedLedger,

    /// Floors can count fees and be due without usage, and commitments can carry amounts between years.
    FloorTerms,
    /// The metadata records how far the series of scheduled backups goes.
    BackupSeries,
    /// Nodes answer the calls that read what a producer has sent.
    ProducerHistory,
    /// A hold keeps its account and its customer in place, and an event's id ends its holds on all meters.
    BindingHolds,
    /// An end without a date keeps today billable, erasure waits for all charges, and a deletion is dated.
    CompleteOffboarding,
    /// The cluster records the prices and accounts that calls have added.
    RecordedAdditions,
    /// A coupon's months are paid months, and a credit's months run from the day of its grant.
    GrantDurations,
    /// A contract version can amend closed cycles, and one with a backdated clause needs that confirmation.
    RetroactiveAmendments,
    /// A refund at the payment provider is not collected again when a dispute of its payment is won.
    HeldProviderRefunds,
    /// Every bill enters the ledger, with or without a collection policy.
    UniversalLedger,
    /// A bank entry can show a payment that was recorded as cash.
    BankedCash,
    /// The ledger records the one hosted page on which a payer can pay.
    SingleCheckout,
    /// A bill of zero gets an invoice number if it changes a tax.
    TaxedZeroBills,
    /// A call stores the customer's holdings beside a shared base, instead of a whole contract.
    Holdings,
    /// All customers are records of one form, and close by `CutDue` and `Billed`.
    OneClose,
    /// Every counter has its totals by day, and usage before a customer's start is rejected.
    DayLogs,
    /// An id keeps its record's quantity and time, so a correction replaces its record and a retry needs no time.
    RecordStates,
    /// An alert is raised again when its value has fallen below the limit and crosses it once more.
    RearmedAlerts,
    /// The tiers of a plan can follow its own months.
    PlanMonths,
    /// Top-ups can expire, expiry raises events, refunds follow what a wallet has paid, and a cap can be for a day.
    Wallets,
    /// A plan can reserve capacity or spend by the hour, and a contract says how accounts share it.
    Reservations,
}

impl Feature {
    /// The first version that has the feature.
    pub const fn since(self) -> u32 {
        use Feature::*;
        match self {
            IdsOnDisk | RestatedTotals | GeneralClose | Profiles | Grants | VoidsAndOneOffs | CatalogueRevisions
            | Migration => 2,
            DatedPrices | CustomerChanges | Locations | PackedCustomers | ExactIds | StrictRecordIds
            | LastCycleCheck | SellerLimits | UsageArchive | ReservedNames | LastingCorrections | ShadowBillCount
            | ProviderRules | DatedLedger => 3,
            FloorTerms
            | BackupSeries
            | ProducerHistory
            | BindingHolds
            | CompleteOffboarding
            | RecordedAdditions
            | GrantDurations
            | RetroactiveAmendments
            | HeldProviderRefunds
            | UniversalLedger
            | BankedCash
            | SingleCheckout
            | TaxedZeroBills
            | Holdings
            | OneClose
            | DayLogs
            | RecordStates
            | RearmedAlerts
            | PlanMonths
            | Wallets
            | Reservations => 4,
        }
    }
}

/// Whether a machine version has a feature.
pub const fn supports(machine: u32, feature: Feature) -> bool {
    machine >= feature.since()
}
