//! Clauses that have a balance or charge something, checked: fixed amounts, credits, commitments, prepayments, fees,
//! limits and taxes. The rest of the compiler lives in `compile.rs`.

use std::sync::Arc;

use reckoner_core::base::id::check_name;
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::problem::DocumentPath;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::active::{Prorating, Span};
use reckoner_core::pricing::compile::ladder::{number, rate, units};
use reckoner_core::pricing::document::fee::Prorate;
use reckoner_core::pricing::document::price::TierBound;
use reckoner_core::pricing::order::Stage;
use reckoner_core::pricing::scope::Scope;

use super::{AMOUNT_MAX, Compiler};
use crate::clauses::credit::{Credit, FixedDiscount};
use crate::clauses::fee::{Custom, CustomLine, Fee, Limit, PercentFee};
use crate::clauses::prepayment::{Prepayment, Purchase};
use crate::clauses::steps::Steps;
use crate::clauses::tax::{Tax, TaxRate};
use crate::clauses::usage_commitment::{TrueUp, UsageCommitment};
use crate::clauses::year::AnnualMeasure;
use crate::contract::Mechanism;
use crate::document::clause::{
    CreditDocument, CreditStage, CustomLineDocument, FeeDocument, FeePer, FixedDiscountDocument, MaximumDocument,
    Measure, MinimumDocument, PercentFeeDocument, PrepaymentDocument, TaxDocument,
};
use crate::document::commitment::UsageCommitmentDocument;
use crate::document::scope::{LadderPeriod, Per, TierModel};

/// A clause's first cycle, and the first without it.
pub(crate) type ClauseSpan = (CycleId, Option<CycleId>);

/// Highest price beyond a commitment on usage, as times the price within it.
const OVERAGE_FACTOR_MAX: Rate = Rate(10 * Rate::ONE.0);

/// Rates of one tax table: each line looks for the first that matches.
const TAX_RATES_MAX: usize = 1_000;

/// The reason for a tax rate of 0 is a sentence on the invoice.
const TAX_REASON_BYTES_MAX: usize = 500;

impl Compiler<'_> {
    pub(crate) fn fixed_discount(
        &mut self,
        id: &str,
        own: &FixedDiscountDocument,
        scope: &Scope,
        path: &DocumentPath,
    ) -> Mechanism {
        self.check_kind(id, own.kind, scope, path);
        let amount = self.amount(&own.amount, "amount", path);
        Mechanism::FixedDiscount(FixedDiscount { stage: own.kind.stage(), amount, lasting: own.lasting, per: own.per })
    }

    pub(crate) fn credit(&mut self, id: &str, own: &CreditDocument, path: &DocumentPath) -> Mechanism {
        if !own.sharing && own.account.is_none() {
            let message = format!(
                "no account can use the credit in clause {id}, because `sharing: false` limits the credit to its owner \
                 and no owner is set"
            );
            self.problems.error(
                &path.key("sharing"),
                message,
                "set `account` to the account that owns the credit, or remove `sharing`",
            );
        }
        Mechanism::Credit(Credit {
            stage: match own.stage {
                CreditStage::Before => Stage::CreditsBefore,
                CreditStage::After => Stage::CreditsAfter,
            },
            amount: self.amount(&own.amount, "amount", path),
            owner: own.account.clone(),
            sharing: own.sharing,
            priority: own.priority,
        })
    }

    pub(crate) fn usage_commitment(
        &mut self,
        id: &str,
        own: &UsageCommitmentDocument,
        scope: &Scope,
        effective: CycleId,
        path: &DocumentPath,
    ) -> Mechanism {
        // The customer commits to either spend or quantity.
        let (measure, of, committed) = match (&own.amount, &own.quantity) {
            (Some(text), None) => (Measure::Spend, AnnualMeasure::Spend, self.amount(text, "amount", path).0),
            (None, Some(text)) => {
                let path = path.key("quantity");
                self.one_unit(id, scope, &path);
                (Measure::Quantity, AnnualMeasure::Units, units(text, "quantity", &path, &mut self.problems).0)
            }
            (amount, _) => {
                let what =
                    if amount.is_some() { "both `amount` and `quantity`" } else { "neither `amount` nor `quantity`" };
                self.problems.error(path, format!("clause {id} has {what}"), "set exactly one of them");
                (Measure::Spend, AnnualMeasure::Spend, 0)
            }
        };

        // The clause must charge extra for overage, charge for a shortfall, or both.
        let factor_place = path.key("overage_factor");
        let factor =
            number(&own.overage_factor, "overage_factor", OVERAGE_FACTOR_MAX, &factor_place, &mut self.problems);
        if factor < Rate::ONE && !self.problems.has_errors() {
            let message = format!(
                "clause {id} would make overage cheaper than committed usage: `overage_factor` {factor} is below 1"
            );
            let help = "set `overage_factor` to a value from 1 to 10; to discount usage above a threshold, use a \
                        clause with `mechanism: volume`";
            self.problems.error(&factor_place, message, help);
        }
        if factor == Rate::ONE && !own.true_up {
            let message = format!(
                "clause {id} has no effect, because it charges nothing extra for usage above the commitment and \
                 nothing for unused commitment"
            );
            self.problems.error(
                path,
                message,
                "set `overage_factor` above 1 to charge extra for usage above the commitment, or set `true_up: true` \
                 to charge for unused commitment",
            );
        }

        let yearly = self.yearly(id, own.period, own.starts, of, effective, path);
        let true_up = self.true_up(own, measure, committed, path);
        let steps = UsageCommitment::steps(committed, Rate((factor.0 - Rate::ONE.0).max(0)));
        Mechanism::UsageCommitment(Box::new(UsageCommitment { measure, steps, yearly, true_up }))
    }

    /// How what is missing of a commitment on usage is charged, where it is.
    fn true_up(
        &mut self,
        own: &UsageCommitmentDocument,
        measure: Measure,
        committed: i128,
        path: &DocumentPath,
    ) -> Option<TrueUp> {
        let id = &own.id;
        if own.true_up && own.period == LadderPeriod::ContractYear {
            let message = format!(
                "clause {id} cannot combine `true_up` with `period: contract_year`, because `true_up` charges for \
                 unused commitment in each billing cycle"
            );
            let help = "remove `true_up` or `period`; to charge the shortfall of a contract year, use `mechanism: \
                        commitment`";
            self.problems.error(&path.key("true_up"), message, help);
        }
        let is_by_unit = own.true_up && measure == Measure::Quantity;
        let rate_place = path.key("true_up_rate");
        let rate = match &own.true_up_rate {
            Some(text) if is_by_unit => rate(text, &rate_place, &mut self.problems),
            Some(_) => {
                let message = format!(
                    "clause {id} sets `true_up_rate`, which applies only together with `quantity` and `true_up: true`"
                );
                self.problems.error(
                    &rate_place,
                    message,
                    "set `quantity` and `true_up: true`, or remove `true_up_rate`",
                );
                Rate::ZERO
            }
            None if is_by_unit => {
                let message = format!(
                    "clause {id} charges for unused committed units (`true_up: true`), but has no rate for those \
                     units (`true_up_rate`)"
                );
                self.problems.error(&rate_place, message, "set `true_up_rate` to the price of each unused unit");
                Rate::ZERO
            }
            None => Rate::ONE,
        };
        if Money::of(Quantity(committed), rate).is_none_or(|most| most > AMOUNT_MAX) {
            let message = format!(
                "the true-up of clause {id} is too large: {} units at a price of {rate} each would cost more than the \
                 limit of {AMOUNT_MAX}",
                Quantity(committed)
            );
            self.problems.error(
                &rate_place,
                message,
                "lower `quantity` or `true_up_rate`, so that the largest possible true-up is within the limit",
            );
        }
        if own.payer.is_some() && !own.true_up {
            let help = "add `true_up: true` to bill unused commitment to this payer, or remove `payer`; usage above \
                        the commitment is always billed to the payer that used it";
            self.problems.error(
                &path.key("payer"),
                format!(
                    "clause {id} sets `payer`, but has no true-up (a charge for unused commitment) to bill to that \
                     payer"
                ),
                help,
            );
        }
        own.true_up.then(|| TrueUp { rate, payer: own.payer.clone(), is_discounted: own.discount_true_up })
    }

    pub(crate) fn prepayment(&mut self, id: &str, own: &PrepaymentDocument, path: &DocumentPath) -> Mechanism {
        let share = self.share(&own.percent, &path.key("percent"));
        if share == Rate::ONE {
            let help = "use a percentage below 100";
            self.problems.error(
                &path.key("percent"),
                "a prepayment with a 100 percent discount would cover all charges without ever reducing its balance",
                help,
            );
        }
        let share = if share == Rate::ONE { Rate::ZERO } else { share };
        if own.payer.is_some() && !own.purchase {
            let help = "add `purchase: true` to bill the prepaid amount to this payer, or remove `payer`; `payer` \
                        does not limit who can use the prepaid balance";
            self.problems.error(
                &path.key("payer"),
                "the prepayment sets `payer`, which applies only with `purchase: true`",
                help,
            );
        }
        let amount = self.prepaid_amount(own, path);
        let service = self.service(id, own.service.as_deref(), path);
        let purchase = own.purchase.then(|| Purchase { payer: own.payer.clone(), service });
        let (auto_top_up, wallet) = (self.auto_top_up(own, path), self.wallet(own, path));
        Mechanism::Prepayment(Prepayment {
            amount,
            share,
            purchase,
            auto_top_up,
            is_usage_only: own.usage_only,
            wallet,
        })
    }

    pub(crate) fn percent_fee(
        &mut self,
        id: &str,
        own: &PercentFeeDocument,
        span: ClauseSpan,
        path: &DocumentPath,
    ) -> Mechanism {
        // A single percentage becomes one open tier.
        let tiered = !own.tiers.is_empty();
        let tiers = match (&own.percent, tiered) {
            (Some(text), false) => {
                if own.model.is_some() {
                    let message = format!("clause {id} has a single percentage, but `model` applies only to tiers");
                    self.problems.error(
                        &path.key("model"),
                        message,
                        "remove `model`, or replace `percent` with `tiers`",
                    );
                }
                Steps::one(self.share(text, &path.key("percent")))
            }
            (None, true) => {
                let steps = self.bands(id, "tier", &own.tiers, AMOUNT_MAX.0, &path.key("tiers"));
                Steps { model: own.model.unwrap_or(TierModel::Graduated), bound: TierBound::Upper, steps }
            }
            (percent, _) => {
                let what =
                    if percent.is_some() { "both `percent` and `tiers`" } else { "neither `percent` nor `tiers`" };
                self.problems.error(path, format!("clause {id} has {what}"), "set exactly one of them");
                Steps::one(Rate::ZERO)
            }
        };

        // The remaining fields must not contradict each other.
        if own.per == FeePer::Account && own.account.is_some() {
            let message = format!(
                "clause {id} sets both `per: account`, which charges every account, and `account`, which charges only \
                 one"
            );
            self.problems.error(&path.key("account"), message, "remove either `account` or `per: account`");
        }
        let minimum = own.minimum.as_ref().map_or(Money::ZERO, |text| self.amount(text, "minimum", path));
        let service = self.service(id, own.service.as_deref(), path);
        let prorating = self.prorating(id, own.prorate, (own.from, own.to), span, path);
        if own.prorate != Prorate::None && own.minimum.is_none() {
            let message = format!("clause {id} sets `prorate`, but has no minimum fee (`minimum`) to prorate");
            self.problems.error(&path.key("prorate"), message, "set `minimum`, or remove `prorate`");
        }

        let (base, per, account) = (own.base, own.per, own.account.clone());
        Mechanism::PercentFee(Box::new(PercentFee {
            only_if_used: own.only_if_used.unwrap_or(true),
            base,
            tiers,
            tiered,
            minimum,
            prorating,
            per,
            account,
            service,
        }))
    }

    pub(crate) fn fee(&mut self, own: &FeeDocument, path: &DocumentPath) -> Mechanism {
        let amount = self.amount(&own.amount, "amount", path);
        let quantity = units(&own.quantity, "quantity", &path.key("quantity"), &mut self.problems);
        if Money::of(quantity, Rate(amount.0 * 1_000_000)).is_none_or(|total| total > AMOUNT_MAX) {
            let message = format!(
                "the fee in clause {} is too large: {quantity} units at a price of {amount} each would cost more than \
                 the limit of {AMOUNT_MAX}",
                own.id
            );
            self.problems.error(
                &path.key("quantity"),
                message,
                "lower the fee's `quantity` or `amount`, so that the total fee is within the limit",
            );
        }
        let service = self.service(&own.id, own.service.as_deref(), path);
        Mechanism::Fee(Fee { amount, quantity, once: own.once, account: own.account.clone(), service })
    }

    pub(crate) fn custom_line(&mut self, id: &str, own: &CustomLineDocument, path: &DocumentPath) -> Mechanism {
        let how = match (&own.amount, &own.percent) {
            (Some(text), None) => {
                let path = path.key("amount");
                let size = text.strip_prefix('-').unwrap_or(text);
                let size = number(size, "amount", AMOUNT_MAX, &path, &mut self.problems);
                if own.itemised {
                    let message =
                        format!("clause {id} charges a flat `amount`, but `itemised` applies only with `percent`");
                    self.problems.error(&path, message, "remove `itemised`, or replace `amount` with `percent`");
                }
                if own.scope != Default::default() || !own.exclude.is_empty() {
                    let message = format!(
                        "clause {id} charges a flat `amount`, but `scope` and `exclude` apply only with `percent`"
                    );
                    self.problems.error(
                        &path,
                        message,
                        "remove `scope` and `exclude`, or replace `amount` with `percent`",
                    );
                }
                Custom::Flat(if text.starts_with('-') { -size } else { size })
            }
            (None, Some(text)) => {
                Custom::Share { share: self.signed_share(text, &path.key("percent")), itemised: own.itemised }
            }
            (amount, _) => {
                let what =
                    if amount.is_some() { "both `amount` and `percent`" } else { "neither `amount` nor `percent`" };
                self.problems.error(path, format!("clause {id} has {what}"), "set exactly one of them");
                Custom::Flat(Money::ZERO)
            }
        };
        let service = self.service(id, own.service.as_deref(), path);
        Mechanism::CustomLine(CustomLine { how, account: own.account.clone(), service })
    }

    pub(crate) fn minimum(&mut self, own: &MinimumDocument, span: ClauseSpan, path: &DocumentPath) -> Mechanism {
        let amount = self.amount(&own.amount, "amount", path);
        let prorating = self.prorating(&own.id, own.prorate, (own.from, own.to), span, path);
        let service = self.service(&own.id, own.service.as_deref(), path);
        if own.only_if_used == Some(true) && (own.per == Per::Customer || own.payer.is_some()) {
            let message =
                format!("clause {} sets `only_if_used`, which applies only to a minimum for each payer", own.id);
            self.problems.error(&path.key("only_if_used"), message, "set `per: payer`, and remove `payer`");
        }
        Mechanism::Minimum(Limit {
            amount,
            prorating,
            per: own.per,
            payer: own.payer.clone(),
            service,
            carries_over: own.carry_over,
            only_if_used: own.only_if_used.unwrap_or(true),
            counts_fees: own.counts_fees,
        })
    }

    pub(crate) fn maximum(&mut self, own: &MaximumDocument, span: ClauseSpan, path: &DocumentPath) -> Mechanism {
        let amount = self.amount(&own.amount, "amount", path);
        let prorating = self.prorating(&own.id, own.prorate, (own.from, own.to), span, path);
        Mechanism::Maximum(Limit {
            amount,
            prorating,
            per: own.per,
            payer: None,
            service: own.id.as_str().into(),
            carries_over: false,
            only_if_used: false,
            counts_fees: false,
        })
    }

    /// How a limit follows the days of its own within its clause's cycles.
    fn prorating(
        &mut self,
        id: &str,
        prorate: Prorate,
        (from, to): (Option<Timestamp>, Option<Timestamp>),
        (effective, until): ClauseSpan,
        path: &DocumentPath,
    ) -> Prorating {
        let begin = from.unwrap_or(Span::ALWAYS.from);
        if prorate == Prorate::None {
            if from.is_some() || to.is_some() {
                let message = format!("clause {id} sets `from` or `to`, which apply only to a prorated clause");
                let help = "set `prorate` to `days` or `time`, or use `effective` and `until` to select whole cycles";
                self.problems.error(&path.key("prorate"), message, help);
            }
            return Prorating { prorate, span: Span::ALWAYS };
        }
        if from.is_none() && to.is_none() {
            let message =
                format!("clause {id} sets `prorate` without `from` or `to`, so there is no partial cycle to prorate");
            self.problems.error(&path.key("prorate"), message, "set `from` or `to`, or remove `prorate`");
        }
        let calendar = self.hierarchy.map(|own| own.calendar.clone()).unwrap_or_default();
        let is_known = self.hierarchy.is_some() || !self.work.trusts();
        let last = until.filter(|_| is_known).map(|until| calendar.start(until)).into_iter().chain(to).min();
        let first = begin.max(effective.start());
        if let Some(last) = last.filter(|last| *last <= first) {
            let message =
                format!("clause {id} would never apply, because its end ({last}) is not after its start ({first})");
            let help = "set `from` earlier than `to`, and keep both dates between the clause's `effective` and `until`";
            self.problems.error(path, message, help);
        }
        Prorating { prorate, span: Span { from: begin, to } }
    }

    pub(crate) fn tax(&mut self, id: &str, own: &TaxDocument, path: &DocumentPath) -> Mechanism {
        let path = path.key("rates");
        if own.rates.is_empty() || own.rates.len() > TAX_RATES_MAX {
            let message = format!("clause {id} has {} rates", own.rates.len());
            self.problems.error(
                &path,
                message,
                format!("list 1 to {TAX_RATES_MAX} tax rates; the first rate that matches a charge applies"),
            );
        }
        let (mut rates, mut base) = (Vec::with_capacity(own.rates.len()), None::<Arc<str>>);
        for (index, row) in own.rates.iter().enumerate() {
            let path = path.index(index);
            let scope = self.scope(id, &row.scope, &path.key("scope"));
            let share = self.share(&row.percent, &path.key("percent"));
            if !share.is_zero() && (row.treatment.is_some() || row.reason.is_some()) {
                let message = format!("tax rate '{:.40}' is not 0, but says why no tax is charged", row.name);
                self.problems.error(&path, message, "set `percent` to 0, or remove `treatment` and `reason`");
            }
            if row.reason.as_ref().is_some_and(|reason| reason.trim().is_empty() || reason.len() > TAX_REASON_BYTES_MAX)
            {
                let help = format!("write a sentence of at most {TAX_REASON_BYTES_MAX} bytes, or remove `reason`");
                self.problems.error(&path.key("reason"), "the reason is empty or too long", help);
            }
            if row.has_conditions() {
                let help = "move the rates to a document with `kind: TaxRates`, and remove this clause";
                let message = "a tax clause cannot use `countries`, `states`, `postal_codes`, `cities` or `has_tax_id`";
                self.problems.error(&path, message, help);
            }
            let text = row.text().into();
            if !row.additional {
                base = Some(Arc::clone(&text));
            } else if base.as_ref().is_none_or(|base| *base == text) {
                let message = format!("additional tax rate '{:.40}' does not follow a rate of another name", row.name);
                let help = "list it after the rate that it adds to, and give it its own `name` or `jurisdiction`";
                self.problems.error(&path, message, help);
            }
            rates.push(TaxRate { text, scope, share, is_additional: row.additional });
        }
        Mechanism::Tax(Tax { rates, is_included: own.included })
    }

    /// The service that a clause's charge is shown under.
    fn service(&mut self, id: &str, service: Option<&str>, path: &DocumentPath) -> Box<str> {
        if let Some(Err(error)) = service.map(|service| check_name("service", service)) {
            self.problems.refuse(&path.key("service"), error);
        }
        service.unwrap_or(id).into()
    }
}
