//! The clauses of a contract as people write them, one type a mechanism. Amounts are in the catalogue's currency with
//! at most 12 decimals, 0 to 10^15; percentages are 0 to 100 with at most 16 decimals (`"12"` is 12 percent).

use serde::{Deserialize, Serialize};

use super::document_scope::{
    BandDocument, LadderPeriod, Per, PercentBase, PrivateTierDocument, ScopeDocument, TierModel, TriggerDocument, lower,
};
use crate::base::id::{AccountId, Currency};
use crate::base::time::{CycleId, Timestamp};
use crate::pricing::document_fee::{Prorate, is_whole, whole};
use crate::pricing::document_price::TierBound;

/// A clause's type: what all clauses have, then its own fields.
macro_rules! clause {
    ($(#[$about:meta])* $name:ident { $($(#[$field_about:meta])* $field:ident: $type:ty,)* }) => {
        $(#[$about])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(deny_unknown_fields)]
        pub struct $name {
            /// Unique id of the clause. It identifies the clause on bills and across contract versions.
            pub id: String,
            /// Description shown on the bill. Default: the clause's `id`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub text: Option<String>,
            /// First cycle (`2026-09`) or day (`2026-09-16`) of the clause. Default: the contract's `effective`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub effective: Option<crate::base::time::CycleOrDay>,
            /// Cycle or day at which the clause ends (exclusive). Default: the contract's `until`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub until: Option<crate::base::time::CycleOrDay>,
            $($(#[$field_about])* pub $field: $type,)*
        }
    };
}

pub(super) use clause;

clause!(
    /// A negotiated unit price that replaces the list price, in stage `private_rates`. Set either `rate` or `tiers`.
    /// The fields `model`, `bound`, `per`, `period` and `starts` are allowed only with `tiers`.
    PrivateRateDocument {
        /// The bill lines that get the private rate.
        scope: ScopeDocument,
        /// A single price per unit for all usage in the scope, from 0 to 10^9.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rate: Option<String>,
        /// Tiered prices per unit, in ascending order. Each tier starts where the previous tier ends.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tiers: Vec<PrivateTierDocument>,
        /// How the tiers apply to the total quantity. Default: `graduated`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        model: Option<TierModel>,
        /// Which tier contains a quantity that is exactly on a tier boundary. Default: `upper`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        bound: Option<TierBound>,
        /// Whether the tiers count each payer's usage separately or all usage together. Default: `payer`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        per: Option<Per>,
        /// The period over which usage accumulates in the tiers. Default: `cycle`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        period: Option<LadderPeriod>,
        /// First cycle of the first contract year. Only with `period: contract_year`. Default: the clause's first
        /// cycle. Set it in a later contract version to continue the running year.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// If true, the private rate also applies where it is higher than the list price.
        #[serde(default)]
        may_raise: bool,
        /// Name of a group of mutually exclusive clauses. Only the clause with the most specific matching `scope`
        /// applies to a line. Two equally specific clauses that can match the same line are rejected.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        exclusive_group: Option<String>,
    }
);

clause!(
    /// A percentage discount on the net amount of the lines in scope.
    PercentDocument {
        /// The type of discount, which determines its stage.
        kind: PercentKind,
        /// The bill lines to discount. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// The discount, from 0 to 100. For example, `"12"` takes 12 percent off.
        percent: String,
        /// The amount that the discount is computed from. Default: `remaining`.
        #[serde(default, skip_serializing_if = "is_default")]
        base: PercentBase,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// A spend or quantity threshold that must be reached before the discount applies. Default: none.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        trigger: Option<Box<TriggerDocument>>,
        /// Name of a group of mutually exclusive clauses. Only the clause with the most specific matching `scope`
        /// applies to a line. Two equally specific clauses that can match the same line are rejected.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        exclusive_group: Option<String>,
    }
);

clause!(
    /// A bundled discount, in stage `usage_waiver`. Every `source_units` of source usage earn a discount on
    /// `target_units` of target usage. This entitlement can be fractional, and is rounded half up to 12 decimals.
    ///
    /// Each account first uses its own entitlement, in order of account id. Its target usage is ordered by highest unit
    /// price, earliest meter bucket, then largest quantity in the bucket. The remainder goes to other accounts, ordered
    /// by highest unit price, account id, earliest bucket, then largest quantity. Account id, SKU, dimensions and tier
    /// break any ties. A unit is never waived twice.
    WaiverDocument {
        /// The usage that earns the entitlement, including free units. All its SKUs must have the same unit.
        source: ScopeDocument,
        /// The usage that is discounted, not counting free units. All its SKUs must have the same unit.
        target: ScopeDocument,
        /// Number of source units that earn `target_units`. Must be above 0 and at most 10^16.
        #[serde(default = "one")]
        source_units: String,
        /// Number of target units discounted for every `source_units`. Must be above 0 and at most 10^16.
        #[serde(default = "one")]
        target_units: String,
        /// Percentage taken off the target's unit price after private rates, from 0 to 100.
        #[serde(default = "hundred")]
        percent: String,
        /// Which other accounts can use an entitlement that an account leaves unused: accounts of the same `payer`, or
        /// all accounts of the `customer`.
        #[serde(default)]
        per: Per,
        /// When an unused entitlement expires: at the end of the `cycle` (default) or of the `hour` that earned it.
        /// With `hour`, the source and target meters must have hourly or five-minute buckets.
        #[serde(default, skip_serializing_if = "is_default")]
        period: WaiverPeriod,
    }
);

clause!(
    /// A percentage discount that grows with spend or quantity, in stage `volume`. The discount is computed on the net
    /// amount of the whole scope and rounded once. It is then divided among the charges in proportion to their net
    /// amounts. Each charge gets one discount line, or one line per band with `model: graduated`.
    VolumeDocument {
        /// The bill lines that are measured and discounted. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Whether the scope's net amount (`spend`) or its `quantity` selects the band. With `quantity`, all SKUs in
        /// the scope must have the same unit. Graduated quantity bands divide the net amount in proportion to the
        /// quantity in each band.
        #[serde(default)]
        measure: Measure,
        /// How the bands apply to the total spend or quantity.
        #[serde(default = "volume")]
        model: TierModel,
        /// Which band contains a total that is exactly on a band boundary. With `lower`, the total reaches the higher
        /// band. With `upper`, it stays in the band that ends there.
        #[serde(default = "lower")]
        bound: TierBound,
        /// Whether each payer's spend or quantity is measured separately, or all payers count together.
        #[serde(default)]
        per: Per,
        /// The period over which spend or quantity accumulates. Default: `cycle`.
        #[serde(default, skip_serializing_if = "is_default")]
        period: LadderPeriod,
        /// First cycle of the first contract year. Only with `period: contract_year`. Default: the clause's first
        /// cycle. Set it in a later contract version to continue the running year.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// The discount bands in ascending order, starting at zero. The last band has no `up_to`.
        bands: Vec<BandDocument>,
    }
);

clause!(
    /// A discount of a fixed amount, divided among the lines in scope in proportion to their net amounts. It never
    /// exceeds their total, and applies after the percentage discounts of its stage.
    FixedDiscountDocument {
        /// The type of discount, which determines its stage.
        #[serde(default = "cross_service")]
        kind: PercentKind,
        /// The bill lines to discount. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// The discount for each billing cycle. With `lasting: true`, the total discount over all cycles.
        amount: String,
        /// If true, `amount` is granted once, and the unused part carries over until the clause ends. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        lasting: bool,
        /// With `customer`, all payers share one `amount`. With `payer`, each payer gets the full `amount`.
        #[serde(default = "per_customer")]
        per: Per,
    }
);

clause!(
    /// A credit balance that pays for charges until it is used up or expires (`until`). Several credits in one stage
    /// are used in the contract's `credit_order`.
    ///
    /// A credit first pays the charges of its owner (`account`). Other accounts follow, highest eligible net amount
    /// first. Within an account, the service with the highest net amount goes first, and within a service the largest
    /// charge. Account id, service name and line order break ties.
    CreditDocument {
        /// When the credit is applied during bill computation.
        #[serde(default)]
        stage: CreditStage,
        /// The bill lines that the credit can pay for. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Total credit over all bills. A later contract version can raise the total, and credit that has already been
        /// used counts against the new total.
        amount: String,
        /// The account that owns the credit. The credit then pays only for charges on the bill of that account's payer.
        /// Default: no owner, so the charges of all payers are eligible.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// If false, the credit pays only for the charges of its owner (`account`). Default: true.
        #[serde(default = "yes", skip_serializing_if = "is_true")]
        sharing: bool,
        /// Credits with a lower number are used first, subject to `credit_order`. Default: 0.
        #[serde(default, skip_serializing_if = "is_default")]
        priority: u32,
    }
);

clause!(
    /// A prepaid balance that pays for charges at an optional discount, in stage `prepayment`. All payers share the
    /// balance until it is used up or expires (`until`). Each charge draws its discounted amount from the balance, so a
    /// charge of 100 with a 10 percent discount draws 90.
    ///
    /// The covered amount is divided among the charges in scope in proportion to their net amounts. Each charge gets
    /// one line for the discount and one line for the amount drawn. Reckoner bills the prepayment itself only if
    /// `purchase` is true.
    PrepaymentDocument {
        /// The bill lines that the balance can pay for. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Total amount paid in advance.
        amount: String,
        /// Percentage discount on the charges that the balance pays for. Must be below 100.
        #[serde(default = "zero")]
        percent: String,
        /// If true, the part of `amount` that has not been billed yet is charged immediately on a separate purchase
        /// bill. Taxes apply to the purchase, but discounts, credits and prepayments do not. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        purchase: bool,
        /// The payer that is billed for the purchase. Only with `purchase`. Default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// The service that the purchase appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// A fee that is a percentage of spend, such as a support plan, in stage `fees`. Each payer or account with spend
    /// gets its own fee line. Charges that other clauses add do not count as spend. Set either `percent` or `tiers`.
    PercentFeeDocument {
        /// Whether spend is measured after earlier stages (`net`) or at list prices (`list`).
        #[serde(default)]
        base: FeeBase,
        /// The bill lines that count as spend. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// A single percentage for all spend, from 0 to 100.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        percent: Option<String>,
        /// Percentages by spend, in ascending order from zero. Each tier includes its upper bound (`up_to`).
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tiers: Vec<BandDocument>,
        /// How `tiers` apply to the spend. Default: `graduated`, which gives one bill line per tier.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        model: Option<TierModel>,
        /// Minimum fee for each payer or account with lines in scope. If the computed fee is lower, a separate line
        /// charges the difference.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        minimum: Option<String>,
        /// How `minimum` is prorated in a cycle that `from` and `to` cover only partly. Default: `none`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// First day or timestamp at which `minimum` applies. Only with `prorate`. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which `minimum` ends (exclusive). Only with `prorate`. Default: the clause's end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Timestamp>,
        /// Whether the fee is computed for each payer or for each account.
        #[serde(default)]
        per: FeePer,
        /// The account that is charged the fee. Not allowed with `per: account`. Default: the payer's own account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// The service that the fee appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// A fixed fee, charged in each cycle or once, in stage `fees`. It is due even without usage and is never prorated.
    FeeDocument {
        /// Price per unit. The fee is `amount` multiplied by `quantity`.
        amount: String,
        /// Number of units to charge, from 0 to 10^16.
        #[serde(default = "one")]
        quantity: String,
        /// If true, the fee is charged only in the clause's first cycle. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        once: bool,
        /// The account that is charged the fee. Default: the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// The service that the fee appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// An agreed surcharge or rebate, applied in stage `fees` after the other fees. Set either a flat `amount` or a
    /// `percent`. A percentage ignores charges that other clauses add.
    CustomLineDocument {
        /// Flat amount for each cycle, from -10^15 to 10^15. A negative amount is a rebate.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        amount: Option<String>,
        /// Percentage of the net amount of the lines in scope, from -100 to 100. A negative value is a rebate.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        percent: Option<String>,
        /// The bill lines that `percent` is computed from. Only with `percent`. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`. Only with `percent`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// If true, `percent` adds one line per charge, on that charge's account. If false, it adds one line per payer.
        /// Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        itemised: bool,
        /// The account that is charged, unless the line is itemised. Default: each payer for a percentage, and the
        /// payer of the root account for a flat amount.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// The service that the line appears under, unless it is itemised. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// A minimum spend for each billing cycle, in stage `limits`. If the net amount of the scope is below `amount`, one
    /// true-up line charges the difference. Charges paid by credits in stage `credits_before` count in full.
    MinimumDocument {
        /// The bill lines that count towards the minimum. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// The minimum spend for one billing cycle.
        amount: String,
        /// How `amount` is prorated in a cycle that `from` and `to` cover only partly. Default: `none`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// First day or timestamp at which the minimum applies. Only with `prorate`. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which the minimum ends (exclusive). Only with `prorate`. Default: the clause's end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Timestamp>,
        /// Whether each payer with lines in scope owes the minimum, or all payers owe it together.
        #[serde(default)]
        per: Per,
        /// With `per: payer`, the minimum applies only to this payer, even without usage. With `per: customer`, this
        /// payer is billed for the true-up, and the default is the payer of the root account.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// The service that the true-up appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
        /// If true, each true-up is deducted from later cycles, to the extent that they exceed the minimum. With an
        /// `amount` of 0, a negative total is carried forward instead of being paid out. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        carry_over: bool,
    }
);

clause!(
    /// A spend cap for each billing cycle, in stage `limits`. Any net amount above `amount` is taken off the lines in
    /// proportion to their net amounts. Charges paid by credits in stage `credits_before` count towards the cap.
    MaximumDocument {
        /// The bill lines that are capped. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// The maximum spend for one billing cycle.
        amount: String,
        /// How `amount` is prorated in a cycle that `from` and `to` cover only partly. Default: `none`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// First day or timestamp at which the cap applies. Only with `prorate`. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which the cap ends (exclusive). Only with `prorate`. Default: the clause's end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Timestamp>,
        /// Whether the cap applies to each payer separately, or to all payers together.
        #[serde(default)]
        per: Per,
    }
);

clause!(
    /// A table of tax rates, applied in stage `tax` to the net amount of each charge, including fees. Taxes from
    /// several clauses add up, and a tax is never taxed itself. The bill has one tax line per payer, rate and service.
    /// Each tax line is rounded to the currency's minor unit, regardless of the catalogue's `rounding.at`.
    TaxDocument {
        /// The tax rates, 1 to 1,000 entries. Each charge is taxed at the first rate whose scope matches it.
        rates: Vec<TaxRateDocument>,
        /// If true, prices already include the tax. The bill shows the tax but does not add it. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        included: bool,
    }
);

clause!(
    /// Converts bills to another currency, in the final stage. Bill lines, the unrounded total, balances and all
    /// contract amounts stay in the catalogue's currency. The unrounded total is converted once and then rounded. The
    /// first bill of a cycle fixes the currency and the exchange rate for that cycle's later bills.
    CurrencyDocument {
        /// The currency to convert from, as an ISO 4217 code. It must be the catalogue's currency.
        from: Currency,
        /// The currency to bill in, as an ISO 4217 code such as `EUR`.
        to: Currency,
        /// The payer whose bills are converted. Default: all payers that no other currency clause names.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// 1 to 1,000 exchange rates, oldest first. Each cycle uses the rate that is in force when the cycle ends.
        rates: Vec<ExchangeRateDocument>,
        /// Decimal places of the converted total, from -6 to 12. Default: the minor unit of the billing currency. The
        /// catalogue's rounding mode applies.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        decimals: Option<i32>,
    }
);

/// An exchange rate and the day on which it takes effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExchangeRateDocument {
    /// First day on which the rate applies, such as `2026-09-30`.
    pub effective: Timestamp,
    /// Value of one unit of `from` in the currency `to`. Must be above 0 and at most 10^7, with up to 18 decimals.
    pub rate: String,
}

/// One tax rate and the charges that it applies to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct TaxRateDocument {
    /// Name of the tax on the bill, such as `VAT 19%`.
    pub name: String,
    /// The tax jurisdiction, shown in parentheses after `name` on the bill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jurisdiction: Option<String>,
    /// The bill lines that are taxed at this rate. Default: all lines.
    #[serde(default)]
    pub scope: ScopeDocument,
    /// The tax rate, from 0 to 100. A rate of 0 is an exemption and adds no line to the bill.
    pub percent: String,
}

/// The type of a discount, which determines its stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PercentKind {
    /// Applies in stage `attribute_percent`. The scope must set a SKU, usage type, operation, region or attribute.
    Attribute,
    /// Applies in stage `service_percent`. The scope must set a service.
    Service,
    /// Applies in stage `cross_service_percent`. The scope can cover several services or the whole bill.
    CrossService,
}

/// The period after which an unused waiver entitlement expires.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum WaiverPeriod {
    #[default]
    Cycle,
    Hour,
}

/// Whether spend or quantity selects the band of a volume discount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    #[default]
    Spend,
    Quantity,
}

/// When a credit is applied during bill computation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CreditStage {
    /// In stage `credits_before`, before cross-service discounts.
    #[default]
    Before,
    /// In stage `credits_after`, after all discounts and fees.
    After,
}

/// Whether a percentage fee is based on net amounts or on list prices.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FeeBase {
    #[default]
    Net,
    List,
}

/// Whether a percentage fee is computed for each payer or for each account.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum FeePer {
    /// One fee is computed on the combined spend of each payer's accounts.
    #[default]
    Payer,
    /// Each account is charged a fee on its own spend, with its own tiers and minimum.
    Account,
}

pub(super) fn zero() -> String {
    "0".to_owned()
}

pub(super) fn one() -> String {
    "1".to_owned()
}

fn hundred() -> String {
    "100".to_owned()
}

fn yes() -> bool {
    true
}

fn per_customer() -> Per {
    Per::Customer
}

fn volume() -> TierModel {
    TierModel::Volume
}

fn cross_service() -> PercentKind {
    PercentKind::CrossService
}

fn is_true(value: &bool) -> bool {
    *value
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
