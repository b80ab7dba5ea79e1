//! The clauses of a contract as people write them, one type a mechanism. Amounts are in the catalogue's currency with
//! at most 12 decimals, 0 to 10^15; percentages are 0 to 100 with at most 16 decimals (`"12"` is 12 percent).

use reckoner_core::pricing::document::scope::ScopeDocument;
use serde::{Deserialize, Serialize};

use super::scope::{
    BandDocument, LadderPeriod, Per, PercentBase, PrivateTierDocument, TierModel, TriggerDocument, lower,
};
pub use super::tax::{TaxRateDocument, TaxTreatment};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::document::fee::{Prorate, is_whole, whole};
use reckoner_core::pricing::document::price::TierBound;

use crate::changes::grants::AutoTopUpDocument;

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
            pub effective: Option<reckoner_core::base::time::CycleOrDay>,
            /// Cycle or day at which the clause ends (exclusive). Default: the contract's `until`.
            #[serde(default, skip_serializing_if = "Option::is_none")]
            pub until: Option<reckoner_core::base::time::CycleOrDay>,
            $($(#[$field_about])* pub $field: $type,)*
        }
    };
}

pub(crate) use clause;

clause!(
    /// A negotiated unit price that replaces the list price. It applies in stage `private_rates`. Set either `rate` or
    /// `tiers`. The fields `model`, `bound`, `per`, `period` and `starts` are allowed only with `tiers`.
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
        /// Whether the price tiers count usage for each `payer` (default) or for the whole `customer`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        per: Option<Per>,
        /// The period over which usage accumulates in the tiers. Default: `cycle`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        period: Option<LadderPeriod>,
        /// First cycle of the first contract year. Requires `period: contract_year`. Default: the clause's first cycle.
        /// A new contract version keeps the year of the clause with the same id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// If true, the private rate also applies where it is higher than the list price.
        #[serde(default)]
        may_raise: bool,
        /// Name of a group of mutually exclusive clauses. If several match a bill line, only the clause with the most
        /// specific `scope` applies. The contract is rejected if two equally specific clauses can match one line.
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
        /// Name of a group of mutually exclusive clauses. If several match a bill line, only the clause with the most
        /// specific `scope` applies. The contract is rejected if two equally specific clauses can match one line.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        exclusive_group: Option<String>,
    }
);

clause!(
    /// A bundled discount: usage of one product (`source`) earns discounted units of another (`target`). With
    /// `source_units: 10` and `target_units: 1`, 25 source units earn a discount on 2.5 target units. The number of
    /// earned units (the entitlement) is rounded half up to 12 decimals. The clause applies in stage `usage_waiver`.
    ///
    /// Accounts are processed in order of id. Each account first applies its earned units to its own `target` usage,
    /// sorted by highest price, then earliest time, then largest quantity. Leftover units then discount the usage of
    /// other accounts, sorted by highest price, then account id, then time and quantity. Any ties are broken by account
    /// id, SKU, dimensions and tier. No unit is discounted twice.
    WaiverDocument {
        /// The usage that earns the discount, such as compute hours that earn free storage (the `target`). Free usage
        /// also earns the discount. All SKUs in `source` must have the same unit of measure.
        source: ScopeDocument,
        /// The usage to discount, except units that are already free. Its SKUs must all have the same unit of measure.
        target: ScopeDocument,
        /// Every `source_units` of `source` usage earn a discount on `target_units` of `target` usage. The value must
        /// be above 0 and at most 10^16.
        #[serde(default = "one")]
        source_units: String,
        /// Units of `target` usage to discount for every `source_units` of `source` usage. Above 0 and at most 10^16.
        #[serde(default = "one")]
        target_units: String,
        /// Percentage taken off the target's unit price after private rates, from 0 to 100.
        #[serde(default = "hundred")]
        percent: String,
        /// An account can earn more discounted units than it uses. With `payer`, the leftover units go to other
        /// accounts of the same payer. With `customer`, they go to any of the customer's accounts.
        #[serde(default)]
        per: Per,
        /// Discounted units earned by `source` usage must be used in the same `cycle` (default) or the same `hour`.
        /// With `hour`, the meters of `source` and `target` must record usage per hour or per five minutes (`bucket`).
        #[serde(default, skip_serializing_if = "is_default")]
        period: WaiverPeriod,
    }
);

clause!(
    /// A percentage discount that grows with spend or quantity. It applies in stage `volume`. The discount is computed
    /// on the total of all charges in `scope` and rounded once. It is then divided among those charges in proportion to
    /// their net amounts. Each charge gets one discount line, or one line per band with `model: graduated`.
    VolumeDocument {
        /// The bill lines that are measured and discounted. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// Whether the discount band is chosen by the net amount (`spend`) or by the units used (`quantity`). With
        /// `quantity`, all SKUs in `scope` must have the same unit. With `model: graduated` as well, if 100 of 300
        /// units fall in a band, that band's percentage applies to a third of the net amount.
        #[serde(default)]
        measure: Measure,
        /// How the bands apply to the total spend or quantity.
        #[serde(default = "volume")]
        model: TierModel,
        /// Which discount band applies when spend or quantity is exactly on a boundary. If a band has `up_to: 1000`, a
        /// total of 1,000 is in that band with `upper`, and in the next band with `lower`.
        #[serde(default = "lower")]
        bound: TierBound,
        /// Whether the discount band is chosen from each payer's own total, or from the total of all payers.
        #[serde(default)]
        per: Per,
        /// The period over which spend or quantity accumulates. Default: `cycle`.
        #[serde(default, skip_serializing_if = "is_default")]
        period: LadderPeriod,
        /// First cycle of the first contract year. Requires `period: contract_year`. Default: the clause's first cycle.
        /// A new contract version keeps the year of the clause with the same id.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        starts: Option<CycleId>,
        /// The discount bands in ascending order, starting at zero. The last band has no `up_to`.
        bands: Vec<BandDocument>,
    }
);

clause!(
    /// A discount of a fixed amount. It is divided among the charges in `scope` in proportion to their net amounts, and
    /// never exceeds the total of those charges. Percentage discounts in the same stage are applied first.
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
        /// With `customer`, all payers share one discount of `amount`. With `payer`, each payer gets the full discount.
        #[serde(default = "per_customer")]
        per: Per,
    }
);

clause!(
    /// A credit balance that pays for charges until it is used up or expires (`until`). Several credits in one stage
    /// are used in the contract's `credit_order`.
    ///
    /// A credit first pays the charges of its owner (`account`). It then pays for other accounts, starting with the
    /// account that has the highest eligible charges. Within an account, it pays for the most expensive service first,
    /// starting with the largest charge. Ties are broken by account id, service name and line order.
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
        /// Total amount of the credit, across all bills. A later contract version can raise this amount. The available
        /// balance is then the new amount minus the credit already used.
        amount: String,
        /// The account that owns the credit. The credit then pays only for charges on the bill of that account's payer.
        /// Default: no owner, so the charges of all payers are eligible.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// If false, the credit pays only for the charges of its owner (`account`). Default: true.
        #[serde(default = "yes", skip_serializing_if = "is_true")]
        sharing: bool,
        /// A credit with a lower number is used first, unless `credit_order` sorts by another key first. Default: 0.
        #[serde(default, skip_serializing_if = "is_default")]
        priority: u32,
    }
);

clause!(
    /// A prepaid balance that pays for charges, optionally at a discount. It applies in stage `prepayment`. All payers
    /// share the balance until it is used up or expires (`until`). For example, with a 10 percent discount, a charge of
    /// 100 draws 90 from the balance.
    ///
    /// The amount that the balance pays is divided among the charges in scope in proportion to their net amounts. Each
    /// charge gets one line for the discount and one line for the amount drawn. Reckoner bills the customer for the
    /// prepaid `amount` only if `purchase` is true.
    PrepaymentDocument {
        /// The bill lines that the balance can pay for. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// If true, the balance pays only for usage, and not for fees or minimums. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        usage_only: bool,
        /// The prepayment that this clause is a lot of. Reckoner sets it when a top-up needs a clause of its own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        wallet: Option<String>,
        /// Total amount paid in advance. The top-ups in the contract's `grants` are added to it.
        amount: String,
        /// Percentage discount on the charges that the balance pays for. Must be below 100.
        #[serde(default = "zero")]
        percent: String,
        /// If true, Reckoner immediately issues a separate bill for the prepaid `amount`, less any part already billed.
        /// Taxes apply to that bill, but discounts, credits and prepayments do not. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        purchase: bool,
        /// Buys a top-up whenever the balance is low. Requires `purchase: true`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        auto_top_up: Option<AutoTopUpDocument>,
        /// The payer billed for the prepaid `amount`. Requires `purchase: true`. Default: the root account's payer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// The service that the purchase appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// A fee that is a percentage of spend, such as a support plan. It applies in stage `fees`. Set either `percent` or
    /// `tiers`. The bill has a fee line for each payer or account (see `per`) that has spend. Charges that other
    /// clauses add, such as other fees, do not count as spend.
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
        /// Spend tiers, each with its own percentage, in ascending order. Each tier includes its upper bound (`up_to`).
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        tiers: Vec<BandDocument>,
        /// How `tiers` apply to the spend. Default: `graduated`, which gives one bill line per tier.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        model: Option<TierModel>,
        /// Minimum fee for each payer in `scope`, or for each account with charges in it. It has a separate line.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        minimum: Option<String>,
        /// If true, a payer without charges in `scope` does not owe the `minimum`. Default: false.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only_if_used: Option<bool>,
        /// How the minimum fee is prorated if it starts (`from`) or ends (`to`) mid-cycle. Default: `days`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// Day or timestamp at which the minimum fee starts. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which the minimum fee ends (exclusive). Default: the clause's end.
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
    /// A fixed recurring or one-time fee. It applies in stage `fees`, is due even without usage, and is never prorated.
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
    /// `percent`. The percentage ignores charges that other clauses add, such as fees.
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
        /// If true, a `percent` surcharge or rebate gets one bill line for each charge that it applies to, on that
        /// charge's account. If false, it gets one bill line for each payer. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        itemised: bool,
        /// The account that gets the surcharge or rebate. Ignored with `itemised: true`. By default, each payer gets
        /// its own line for a `percent`, and the root account's payer gets the line for a flat `amount`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        account: Option<AccountId>,
        /// The service name on the bill line. Ignored with `itemised: true`. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
    }
);

clause!(
    /// A minimum spend for each billing cycle, which is due even without usage. If the charges in `scope` total less
    /// than `amount` after discounts, a true-up line charges the difference. Charges that a credit pays count in full.
    MinimumDocument {
        /// The bill lines that count towards the minimum. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// The minimum spend for one billing cycle.
        amount: String,
        /// How the limit (`amount`) is prorated if it starts (`from`) or ends (`to`) mid-cycle. Default: `days`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// Day or timestamp at which the minimum spend starts to apply. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which the minimum spend ends (exclusive). Default: the clause's end.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        to: Option<Timestamp>,
        /// For each payer in `scope`, or for all together. Default: `customer`, unless the clause names an account.
        #[serde(default)]
        per: Per,
        /// If true, a payer without charges in `scope` owes nothing. Only with `per: payer`. Default: false.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        only_if_used: Option<bool>,
        /// If false, fees and custom lines of the contract count only if `scope` names them. Default: true.
        #[serde(default, skip_serializing_if = "is_default")]
        counts_fees: bool,
        /// The payer that is billed if spend is below the minimum. With `per: payer`, the minimum then applies only to
        /// this payer. With `per: customer`, the default is the root account's payer.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        payer: Option<AccountId>,
        /// The service that the true-up appears under on the bill. Default: the clause's `id`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        service: Option<String>,
        /// If true, a true-up is credited back in later cycles whose spend exceeds the minimum. For example, with a
        /// minimum of 100, spend of 70 and then 150 is billed as 100 and then 120. With `amount: 0`, a negative total
        /// is deducted from later bills instead of being paid out. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        carry_over: bool,
    }
);

clause!(
    /// A spend cap for each billing cycle, applied in stage `limits`. If the net charges in `scope` exceed `amount`,
    /// they are reduced proportionally. Charges paid by a credit with `stage: before` still count towards the cap.
    MaximumDocument {
        /// The bill lines that are capped. Default: all lines.
        #[serde(default)]
        scope: ScopeDocument,
        /// Lines to remove from `scope`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        exclude: Vec<ScopeDocument>,
        /// The maximum spend for one billing cycle.
        amount: String,
        /// How the limit (`amount`) is prorated if it starts (`from`) or ends (`to`) mid-cycle. Default: `days`.
        #[serde(default = "whole", skip_serializing_if = "is_whole")]
        prorate: Prorate,
        /// Day or timestamp at which the spend cap starts to apply. Default: the clause's start.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<Timestamp>,
        /// Day or timestamp at which the spend cap ends (exclusive). Default: the clause's end.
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
    /// Each tax line is always rounded to the currency's minor unit, whatever the catalogue's `rounding.at` setting.
    TaxDocument {
        /// The tax rates, 1 to 1,000 entries. Each charge is taxed at the first rate whose scope matches it.
        rates: Vec<TaxRateDocument>,
        /// If true, prices already include the tax. The bill shows the tax but does not add it. Default: false.
        #[serde(default, skip_serializing_if = "is_default")]
        included: bool,
    }
);

clause!(
    /// Bills the customer in another currency. As the last step, the bill's unrounded total is converted and then
    /// rounded. Bill lines, balances and all amounts in the contract stay in the catalogue's currency. All bills of a
    /// cycle use the same currency and exchange rate as that cycle's first bill.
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
        /// Decimal places of the converted total, from -6 to 12, where -2 rounds to hundreds. Rounding uses the
        /// catalogue's rounding mode. Default: the usual number for the billing currency, such as 2 for `EUR`.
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
    /// Value of one unit of the `from` currency in the `to` currency. Above 0, at most 10^7, with up to 18 decimals.
    pub rate: String,
}

/// The type of a discount, which determines its stage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum PercentKind {
    /// A discount on specific usage, applied in stage `attribute_percent`. The `scope` must set `sku`, `usage_type`,
    /// `operation`, `region` or `attributes`.
    Attribute,
    /// A discount on a service, applied in stage `service_percent`. The `scope` must set `service`.
    Service,
    /// A discount on several services or on the whole bill, applied in stage `cross_service_percent`.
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

pub(crate) fn zero() -> String {
    "0".to_owned()
}

pub(crate) fn one() -> String {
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

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}
