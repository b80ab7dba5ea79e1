//! A contract ready for use: its clauses with their spans and scopes. It holds no index of a catalogue, since it
//! outlives versions of it. How a document becomes one lives in `compile.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckoner_core::account::tree::{Account, Hierarchy};
use reckoner_core::base::calendar::Calendar;
use reckoner_core::base::id::{AccountId, ClauseId, GroupName};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Period, Timestamp, YEAR};
use reckoner_core::pricing::active::Span;
use reckoner_core::pricing::entitlements::cap::Entitlements;
use reckoner_core::pricing::order::{Stage, bits_of};
use reckoner_core::pricing::scope::{Granularity, Scope, Subject};

use crate::balance::{BalanceKey, BalanceKind};
use crate::clauses::agreement::Agreements;
use crate::clauses::commitment::Commitment;
use crate::clauses::credit::{Credit, FixedDiscount};
use crate::clauses::currency::{Exchange, Invoicing};
use crate::clauses::fee::{CustomLine, Fee, Limit, PercentFee};
use crate::clauses::percent::{Percent, Trigger};
use crate::clauses::prepayment::Prepayment;
use crate::clauses::private_rate::PrivateRate;
use crate::clauses::tax::Tax;
use crate::clauses::tiered_rate::TieredRate;
use crate::clauses::usage_commitment::UsageCommitment;
use crate::clauses::volume::Volume;
use crate::clauses::waiver::Waiver;
use crate::clauses::year::Yearly;
use crate::document::CreditKey;
use crate::document::scope::Per;
use crate::subscriptions::sharing::SharingRules;
use crate::subscriptions::subscription::{PlanSubscription, SubscribedItem, Subscription};

/// One version of a hierarchy's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contract {
    pub root: AccountId,
    pub name: Option<Arc<str>>,
    /// First cycle of this version.
    pub effective: CycleId,
    /// First cycle that it no longer governs.
    pub until: Option<CycleId>,
    /// First cycle of its years, for prices whose pools last one; `None`, of a billing group's terms: each cycle.
    pub starts: Option<CycleId>,
    /// Wins over the catalogue's order.
    pub stages: Option<Vec<Stage>>,
    /// What credits of a stage are sorted by.
    pub credit_order: Vec<CreditKey>,
    /// In file order.
    pub clauses: Vec<Clause>,
    /// In file order.
    pub subscriptions: Vec<Subscription>,
    pub sharing: SharingRules,
    pub agreements: Agreements,
    pub entitlements: Option<Arc<Entitlements>>,
    pub invoiced: crate::changes::invoiced::GrantHistory,
    /// Billing groups with bills of their own beside the real ones, in file order.
    pub pro_forma: Vec<ProForma>,
    /// blake3 of the document's canonical form.
    pub hash: [u8; 32],
    /// The facts that selected its shared terms.
    pub basis: crate::shared::basis::TermsBasis,
    pub address_gaps: crate::shared::address_gaps::AddressGaps,
}

/// A billing group's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProForma {
    pub group: GroupName,
    /// Stands for the payer on the group's bill.
    pub account: AccountId,
    /// Its rules and lines; nothing else of the real contract applies.
    pub terms: Contract,
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Clause {
    pub id: ClauseId,
    /// What the bill's reader sees; the id where the document says nothing.
    pub text: Arc<str>,
    pub effective: CycleId,
    pub until: Option<CycleId>,
    /// Within those cycles it holds only at these times; none: always.
    pub days: Vec<Span>,
    pub scope: Scope,
    /// What is left out of the scope.
    pub exclude: Vec<Scope>,
    /// Of the clauses of one group the most granular that matches a line applies to it.
    pub exclusive_group: Option<Arc<str>>,
    /// Only a plan's discount has this. A percentage is taken off these fees, by their subscriptions, for these times.
    pub plan_fees: Option<BTreeMap<ClauseId, Vec<Span>>>,
    pub mechanism: Mechanism,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mechanism {
    PrivateRate(PrivateRate),
    TieredRate(TieredRate),
    UsageCommitment(Box<UsageCommitment>),
    Percent(Box<Percent>),
    Waiver(Box<Waiver>),
    Volume(Volume),
    FixedDiscount(FixedDiscount),
    Credit(Credit),
    Commitment(Box<Commitment>),
    Prepayment(Prepayment),
    PercentFee(Box<PercentFee>),
    Fee(Fee),
    CustomLine(CustomLine),
    Minimum(Limit),
    Maximum(Limit),
    Tax(Tax),
    Currency(Box<Invoicing>),
}

impl Mechanism {
    /// The contract years of a ladder that goes on over them.
    pub fn yearly(&self) -> Option<Yearly> {
        match self {
            Mechanism::TieredRate(own) => own.yearly,
            Mechanism::UsageCommitment(own) => own.yearly,
            Mechanism::Volume(own) => own.yearly,
            _ => None,
        }
    }
}

impl Clause {
    /// The whole amount of a balance; `None` where this clause does not draw of it.
    pub fn amount_of(&self, balance: &BalanceKey) -> Option<Money> {
        let amount = match (&self.mechanism, balance.kind) {
            (Mechanism::Credit(own), BalanceKind::Credit) => own.amount,
            (Mechanism::FixedDiscount(own), BalanceKind::Discount) => own.amount,
            (Mechanism::Prepayment(own), BalanceKind::Prepayment) => own.amount,
            _ => return None,
        };
        (*self.id.as_str() == *balance.of).then_some(amount)
    }

    /// The stages that apply it.
    pub fn stages(&self) -> &'static [Stage] {
        const fn one(stage: Stage) -> &'static [Stage] {
            match stage {
                Stage::AttributePercent => &[Stage::AttributePercent],
                Stage::ServicePercent => &[Stage::ServicePercent],
                Stage::CreditsBefore => &[Stage::CreditsBefore],
                Stage::CreditsAfter => &[Stage::CreditsAfter],
                _ => &[Stage::CrossServicePercent],
            }
        }
        match &self.mechanism {
            Mechanism::PrivateRate(_) | Mechanism::TieredRate(_) => &[Stage::PrivateRates],
            Mechanism::UsageCommitment(_) => &[Stage::UsageCommitment],
            Mechanism::Percent(percent) => one(percent.stage),
            Mechanism::Waiver(_) => &[Stage::UsageWaiver],
            Mechanism::Volume(_) => &[Stage::Volume],
            Mechanism::FixedDiscount(fixed) => one(fixed.stage),
            Mechanism::Credit(credit) => one(credit.stage),
            Mechanism::Commitment(_) => &[Stage::CrossServicePercent, Stage::Shortfall],
            // What is bought comes behind everything that could settle it.
            Mechanism::Prepayment(own) if own.purchase.is_some() => &[Stage::Prepayment, Stage::Shortfall],
            Mechanism::Prepayment(_) => &[Stage::Prepayment],
            Mechanism::PercentFee(_) | Mechanism::Fee(_) | Mechanism::CustomLine(_) => &[Stage::Fees],
            Mechanism::Minimum(_) | Mechanism::Maximum(_) => &[Stage::Limits],
            Mechanism::Tax(_) => &[Stage::Tax],
            Mechanism::Currency(_) => &[Stage::Rounding],
        }
    }

    pub fn is_in_force(&self, cycle: CycleId) -> bool {
        self.effective <= cycle && self.until.is_none_or(|until| cycle < until)
    }

    /// Whether it is a minimum or a commitment.
    pub fn is_floor(&self) -> bool {
        matches!(self.mechanism, Mechanism::Minimum(_) | Mechanism::UsageCommitment(_) | Mechanism::Commitment(_))
    }

    pub fn trigger(&self) -> Option<&Trigger> {
        if let Mechanism::Percent(percent) = &self.mechanism { percent.trigger.as_ref() } else { None }
    }

    /// Whether it holds at any time of a customer's cycle.
    pub fn is_active(&self, cycle: CycleId, calendar: &Calendar) -> bool {
        let period = calendar.period(cycle);
        self.is_in_force(cycle) && (self.days.is_empty() || self.days.iter().any(|span| span.is_active(&period)))
    }

    /// The local time from which it applies to nothing.
    pub fn end(&self, calendar: &Calendar) -> Option<Timestamp> {
        let day = self.days.last().and_then(|days| days.to);
        day.into_iter().chain(self.until.map(|until| calendar.start(until))).min()
    }

    /// The id of the prepayment that it is a lot of, or else its own.
    pub fn wallet(&self) -> &str {
        match &self.mechanism {
            Mechanism::Prepayment(Prepayment { wallet: Some(wallet), .. }) => wallet,
            _ => self.id.as_str(),
        }
    }

    /// Whether a top-up has added it to another prepayment.
    pub fn is_lot(&self) -> bool {
        matches!(self.mechanism, Mechanism::Prepayment(Prepayment { wallet: Some(_), .. }))
    }

    /// When it begins and ends, for putting clauses in order.
    pub(crate) fn times(&self) -> (Timestamp, Timestamp) {
        let days = self.days.first().unwrap_or(&Span::ALWAYS);
        let until = self.until.map_or(Timestamp(i64::MAX), CycleId::start);
        (days.from.max(self.effective.start()), days.end().min(until))
    }

    /// In its scope, not excluded, and on one of its days.
    pub fn holds(&self, subject: &Subject<'_>) -> bool {
        (self.days.is_empty() || self.days.iter().any(|span| span.contains(subject.at))) && self.is_about(subject)
    }

    /// In its scope and not excluded.
    pub fn is_about(&self, subject: &Subject<'_>) -> bool {
        self.scope.matches(subject)
            && (!subject.has_seller || self.reaches_seller(&subject.dimensions.service))
            && !self.exclude.iter().any(|scope| scope.matches(subject))
    }

    /// Whether it can apply to a service of a marketplace seller. The seller bears what it takes off.
    pub fn reaches_seller(&self, service: &str) -> bool {
        match self.mechanism {
            Mechanism::Tax(_) => true,
            Mechanism::Credit(_) | Mechanism::Prepayment(_) => false,
            _ => self.scope.names_exactly(service),
        }
    }

    /// How much of a part of a fee a plan's percentage is taken off, and of how much.
    pub fn covers(&self, subscription: &ClauseId, part: &Period) -> (i64, i64) {
        // What is due once has a part of no length.
        let part = Period { until: part.until.max(Timestamp(part.from.0 + 1)), ..*part };
        let spans = self.plan_fees.iter().filter_map(|fees| fees.get(subscription)).flatten();
        let length = |own: Period| own.until.0 - own.from.0;
        (spans.filter_map(|span| span.part_of(&part)).map(length).sum(), length(part))
    }

    /// Whether it is the customer's own or an amount, and so meets a fee on one day.
    pub fn meets_fees_on_a_day(&self) -> bool {
        !self.days.is_empty()
            && self.plan_fees.as_ref().is_none_or(|_| !matches!(self.mechanism, Mechanism::Percent(_)))
    }

    /// A plan's discounts come first. Percentages come before fixed amounts, those before lines by agreement.
    fn rank(&self) -> (bool, u8) {
        let rank = match &self.mechanism {
            Mechanism::CustomLine(_) => 2,
            // A minimum is one of what the maxima left.
            Mechanism::FixedDiscount(_) | Mechanism::Fee(_) | Mechanism::Minimum(_) => 1,
            _ => 0,
        };
        (self.plan_fees.is_none(), rank)
    }
}

impl Contract {
    /// True where the contract governs that cycle.
    pub fn is_in_force(&self, cycle: CycleId) -> bool {
        self.effective <= cycle && self.until.is_none_or(|until| cycle < until)
    }

    /// The clauses of a stage that are in force, in order. Rating sorts floors and prepayments further.
    pub fn clauses_of(&self, stage: Stage, cycle: CycleId) -> Vec<&Clause> {
        let of_stage = |clause: &&Clause| clause.stages().contains(&stage) && clause.is_in_force(cycle);
        let mut clauses: Vec<&Clause> = self.clauses.iter().filter(of_stage).collect();
        if clauses.len() < 2 {
            return clauses;
        }
        clauses.sort_by_key(|clause| clause.rank());
        // From the last key to the first: each sort keeps what the one before put in order.
        for key in self.credit_order.iter().rev() {
            clauses.sort_by_key(|clause| {
                let Mechanism::Credit(credit) = &clause.mechanism else { return 0 };
                match key {
                    CreditKey::Priority => u64::from(credit.priority),
                    CreditKey::Expiry => clause.times().1.0 as u64,
                    CreditKey::Services => clause.scope.services().map_or(u64::MAX, |count| count as u64),
                    CreditKey::Age => clause.times().0.0 as u64,
                }
            });
        }
        clauses
    }

    /// The commitment that replaces the one with this id.
    pub fn renewal_of(&self, id: &ClauseId) -> Option<&Clause> {
        self.clauses
            .iter()
            .find(|clause| matches!(&clause.mechanism, Mechanism::Commitment(new) if new.replaces.as_ref() == Some(id)))
    }

    /// How a payer's bill of a cycle is converted; `None` where it is in the catalogue's currency.
    pub fn exchange(&self, payer: &AccountId, cycle: CycleId, calendar: &Calendar) -> Option<Exchange> {
        let own = |clause: &&Clause, named: bool| match &clause.mechanism {
            Mechanism::Currency(own) => own.payer.as_ref() == Some(payer).filter(|_| named),
            _ => false,
        };
        let in_force = || self.clauses.iter().filter(|clause| clause.is_in_force(cycle));
        let clause =
            in_force().find(|clause| own(clause, true)).or_else(|| in_force().find(|clause| own(clause, false)));
        clause.and_then(|clause| match &clause.mechanism {
            Mechanism::Currency(own) => Some(own.exchange(&clause.id, calendar.period(cycle).until)),
            _ => None,
        })
    }

    /// Its subscriptions to plans.
    pub fn plans(&self) -> impl Iterator<Item = (&Subscription, &PlanSubscription)> {
        self.subscriptions.iter().filter_map(|own| match &own.what {
            SubscribedItem::Plan(plan) => Some((own, &**plan)),
            _ => None,
        })
    }

    /// When a subscription counts, in local time: while the contract lasts, and its account belongs to the hierarchy
    /// (docs/pricing/rules/consolidated-billing.md).
    pub fn spans_of(&self, subscription: &Subscription, account: &Account, calendar: &Calendar) -> Vec<Span> {
        let lasts = Span { to: self.until.map(|until| calendar.start(until)), ..Span::ALWAYS };
        let own = subscription.local_span(calendar).and(&lasts);
        let Some(periods) = account.periods() else { return Vec::from_iter(own) };
        let member = |own: &Period| Span { from: own.from, to: Some(own.until).filter(|until| until.0 < i64::MAX) };
        periods.iter().filter_map(|period| own?.and(&member(period).written(calendar))).collect()
    }

    /// The spans with which a cycle is rated. In the customer's last cycle they stop at its end date.
    pub fn spans_in(
        &self,
        subscription: &Subscription,
        account: &Account,
        hierarchy: &Hierarchy,
        cycle: CycleId,
    ) -> Vec<Span> {
        let spans = self.spans_of(subscription, account, &hierarchy.calendar);
        match hierarchy.end_in(cycle) {
            None => spans,
            to => spans.iter().filter_map(|span| span.and(&Span { to, ..Span::ALWAYS })).collect(),
        }
    }

    /// Whether something of it may be billed as soon as it is bought.
    pub fn has_purchases(&self) -> bool {
        let is_bought = |clause: &Clause| matches!(&clause.mechanism, Mechanism::Prepayment(prepayment) if prepayment.purchase.is_some());
        self.subscriptions.iter().any(|subscription| subscription.at_once) || self.clauses.iter().any(is_bought)
    }

    /// Whether any of its prepayments tops itself up.
    pub fn has_auto_top_ups(&self) -> bool {
        self.clauses.iter().any(|own| matches!(&own.mechanism, Mechanism::Prepayment(own) if own.auto_top_up.is_some()))
    }

    /// Whether what a contract year is short of is a bill of its own.
    pub fn bills_shortfalls(&self) -> bool {
        let is_own =
            |clause: &Clause| matches!(&clause.mechanism, Mechanism::Commitment(commitment) if commitment.own_bill);
        self.clauses.iter().any(is_own)
    }

    /// Stages that its clauses need of the catalogue, as a set; none where it has an order of its own.
    pub fn needed_stages(&self) -> u32 {
        let needs = |_: &&Clause| self.stages.is_none();
        bits_of(self.clauses.iter().filter(needs).flat_map(Clause::stages))
    }

    /// Names of the balances that its clauses may use on the bills of these payers. Where there are more than `most`,
    /// some of them, but more than that.
    pub fn balances(&self, payers: &[AccountId], most: usize) -> BTreeSet<BalanceKey> {
        let mut names = BTreeSet::new();
        for Clause { id, mechanism, until, .. } in &self.clauses {
            if names.len() > most {
                break;
            }
            let key = |kind| BalanceKey::new(kind, id.as_str());
            match mechanism {
                // Yearly tiers carry their progress from cycle to cycle.
                Mechanism::TieredRate(TieredRate { yearly: Some(yearly), per, .. })
                | Mechanism::Volume(Volume { yearly: Some(yearly), per, .. }) => {
                    names.extend(yearly.balances(id, *per, payers, *until).take(most.saturating_add(1)));
                }
                Mechanism::UsageCommitment(own) => {
                    names.extend(own.yearly.iter().flat_map(|own| own.balances(id, Per::Customer, payers, *until)));
                }

                // These amounts are granted or charged only once, so a balance tracks their use.
                Mechanism::FixedDiscount(fixed) if fixed.lasting && fixed.per == Per::Payer => {
                    names.extend(payers.iter().map(|payer| key(BalanceKind::Discount).of_payer(Some(payer))));
                }
                Mechanism::FixedDiscount(FixedDiscount { lasting: true, .. }) => {
                    names.insert(key(BalanceKind::Discount));
                }
                Mechanism::Credit(_) => {
                    names.insert(key(BalanceKind::Credit));
                }
                Mechanism::Prepayment(prepayment) => {
                    names.insert(key(BalanceKind::Prepayment));
                    names.extend(prepayment.purchase.as_ref().map(|_| key(BalanceKind::Purchase)));
                }
                Mechanism::Minimum(Limit { carries_over: true, .. }) => {
                    names.extend(payers.iter().map(|payer| key(BalanceKind::CarriedOver).of_payer(Some(payer))));
                }
                Mechanism::Fee(Fee { once: true, .. }) => {
                    names.insert(key(BalanceKind::OneTimeFee));
                }

                // A commitment has separate balances for each contract year.
                Mechanism::Commitment(commitment) => {
                    for year in 0..commitment.years.len() as u32 {
                        let begins = CycleId::from_ordinal(commitment.starts.ordinal() + year * YEAR);
                        let begins = begins.unwrap_or(commitment.starts);
                        let market = commitment.marketplace.as_ref().map(|_| BalanceKind::Marketplace);
                        let kinds = [BalanceKind::Retired, BalanceKind::Shortfall, BalanceKind::Committed];
                        let carry = commitment.carries().then_some(BalanceKind::CarriedOver);
                        names
                            .extend(kinds.into_iter().chain(market).chain(carry).map(|kind| key(kind).in_year(begins)));
                    }
                }
                _ => {}
            }
        }
        names
    }

    /// How narrow the narrowest clause of an exclusive group is that holds for a line; the widest scope where none
    /// does. Only the clauses that are `eligible` compete.
    pub fn narrowest(
        &self,
        group: &str,
        cycle: CycleId,
        subject: &Subject<'_>,
        eligible: impl Fn(&Clause) -> bool,
    ) -> Granularity {
        let of_group = |clause: &&Clause| clause.exclusive_group.as_deref() == Some(group) && eligible(clause);
        let clauses = self.clauses.iter().filter(of_group);
        let holding = clauses.filter(|clause| clause.is_in_force(cycle) && clause.holds(subject));
        holding.map(|clause| clause.scope.granularity()).max().unwrap_or_default()
    }
}
