//! Keys of balances. What outlives a bill is counted under a key that says of what, for which time and whose, so that
//! no two clauses, years or payers can share one (docs/pricing/rules/credits.md). Bills add to them in `billing`.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use reckoner_core::base::id::{AccountId, BadId, ClauseId, Currency};
use reckoner_core::base::time::{CycleId, DAY, Period, Timestamp, YEAR};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What a balance counts. Amounts, or units in the decimals of an amount; never below zero but for corrections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum BalanceKind {
    /// What was used of a credit.
    Credit,
    /// What was used of a fixed discount that lasts.
    Discount,
    /// What was drawn of a prepayment.
    Prepayment,
    /// What of a prepayment was charged.
    Purchase,
    /// What a fee that is due once was charged.
    OneTimeFee,
    /// What a contract year retired of a commitment, without the marketplace.
    Retired,
    /// What the marketplace brought to a contract year.
    Marketplace,
    /// What a contract year was short of and was charged.
    Shortfall,
    /// What a contract year was committed to when it was settled.
    Committed,
    /// Units that climbed a clause's ladder in a contract year.
    Units,
    /// Spend that did.
    Spend,
    /// What a clause's steps made of spend; only as a [`Tally`].
    YearToDate,
    /// Units that climbed the ladder of a price in a contract year.
    PoolUnits,
    /// Units that were free before it.
    PoolFree,
    /// What its pool came to before its minimum and maximum.
    PoolCharge,
    /// What of that was charged, by the maximum of each month's price list.
    PoolHeld,
    /// What the pool's year was short of its minimum and was charged.
    PoolShortfall,
    /// The minimum that the pool's year was settled by.
    PoolMinimum,
    /// What the pool's ladder has charged, by whatever price lists.
    PoolCost,
    /// What was paid in advance for a part of a fee's period, in money, and did not come back.
    PaidAhead,
    /// What a credit paid in advance for it. It names both, the subscription and the credit.
    CreditAhead,
    /// The same of a prepayment.
    PrepaidAhead,
    /// What a cycle was charged for a pool of a contract year, as far as later bills have not taken it back.
    PoolBilled,
    /// What private rates took off that.
    PoolRepriced,
    /// What was paid for it in money.
    PoolPaid,
    /// What a credit paid for it. It names both, the price and the credit.
    PoolCredited,
    /// The same of a prepayment.
    PoolPrepaid,
    /// What refunds have paid back of what later bills may give back by themselves, and none has met: a fee that was
    /// paid in advance, a pool of a contract year, a shortfall. Of a prepayment what it could still have paid for.
    Refunded,
    /// What a prepayment had paid for when a refund paid that back too: it never pays with it again.
    RefundedUse,
    /// What of that had been taken back when the prepayment paid for something else. It is lost for good.
    Forfeited,
    /// What a tax that one of these was charged with makes of a million. It names the charge, the clause and the rate.
    TaxShare,
    /// What a million was in the currency of the bill that charged one of these. It names the charge and the currency.
    ExchangeRate,
    /// What a clause counted of a fee in advance or a pool of a contract year. It names the charge and a [`Tally`].
    /// Names that start with `*/` are memos of commission and rounding.
    Tally,
    /// The amount of a credit, a prepayment or a discount with the top-ups that later cycles drew of. It names that
    /// balance. No bill posts it: a correction is told it beside what they drew.
    LaterAmount,
    /// The units that were used of a grant. It names the subscription, the plan and the allowance. Also the units that
    /// climbed tiers in a plan's month, by subscription and SKU.
    Allowance,
    /// The true-ups of a minimum that later cycles have not had back yet, or the carry into a commitment's year.
    CarriedOver,
    /// What of `Refunded` went back with other taxes than its fee has, as `*`, and beside that the base of each of
    /// these taxes. A base is below zero where a refund has taken back a tax that its bill had returned.
    RefundedBase,
    /// The amount that a lasting discount took off a fee in advance. It names the subscription and the discount.
    DiscountAhead,
    /// The same for a pool of a contract year.
    PoolDiscounted,
    /// The part of `RefundedUse` that a correction has reversed. It pays only for usage of the corrected cycle.
    ReversedUse,
    /// The amount of a prepayment that one cycle sold, which is a lot. It names the clause, the currency and the cycle.
    LotAmount,
    /// The price of a lot without tax, in the currency of its bill.
    LotValue,
    /// The unused amount of a lot that credit notes have returned.
    LotRefunded,
    /// The value of a prepayment's unspent lots in one currency. It names the clause and the currency.
    Liability,
    /// One if a prepayment has expired. The period runs from its expiry until its balances can be deleted.
    Expiry,
    /// The unspent value of an expired prepayment. It has the name of the liability and the period of the expiry.
    Breakage,
}

/// What a clause of a contract year counts of a charge. Where a share of the charge comes back, that share of the tally
/// leaves the year again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Tally {
    pub clause: ClauseId,
    /// `Retired`, `Marketplace` or `Spend`; `YearToDate` for what the clause's steps made of that spend.
    pub kind: BalanceKind,
}

/// The names in files and on the wire.
const KINDS: [(BalanceKind, &str); 46] = [
    (BalanceKind::Credit, "credit"),
    (BalanceKind::Discount, "discount"),
    (BalanceKind::Prepayment, "prepayment"),
    (BalanceKind::Purchase, "purchase"),
    (BalanceKind::OneTimeFee, "one_time_fee"),
    (BalanceKind::Retired, "retired"),
    (BalanceKind::Marketplace, "marketplace"),
    (BalanceKind::Shortfall, "shortfall"),
    (BalanceKind::Committed, "committed"),
    (BalanceKind::Units, "units"),
    (BalanceKind::Spend, "spend"),
    (BalanceKind::YearToDate, "year_to_date"),
    (BalanceKind::PoolUnits, "pool_units"),
    (BalanceKind::PoolFree, "pool_free"),
    (BalanceKind::PoolCharge, "pool_charge"),
    (BalanceKind::PoolHeld, "pool_held"),
    (BalanceKind::PoolShortfall, "pool_shortfall"),
    (BalanceKind::PoolMinimum, "pool_minimum"),
    (BalanceKind::PoolCost, "pool_cost"),
    (BalanceKind::PaidAhead, "paid_ahead"),
    (BalanceKind::CreditAhead, "credit_ahead"),
    (BalanceKind::PrepaidAhead, "prepaid_ahead"),
    (BalanceKind::PoolBilled, "pool_billed"),
    (BalanceKind::PoolRepriced, "pool_repriced"),
    (BalanceKind::PoolPaid, "pool_paid"),
    (BalanceKind::PoolCredited, "pool_credited"),
    (BalanceKind::PoolPrepaid, "pool_prepaid"),
    (BalanceKind::Refunded, "refunded"),
    (BalanceKind::RefundedUse, "refunded_use"),
    (BalanceKind::Forfeited, "forfeited"),
    (BalanceKind::TaxShare, "tax_share"),
    (BalanceKind::ExchangeRate, "exchange_rate"),
    (BalanceKind::Tally, "tally"),
    (BalanceKind::LaterAmount, "later_amount"),
    (BalanceKind::Allowance, "allowance"),
    (BalanceKind::CarriedOver, "carried_over"),
    (BalanceKind::RefundedBase, "refunded_base"),
    (BalanceKind::DiscountAhead, "discount_ahead"),
    (BalanceKind::PoolDiscounted, "pool_discounted"),
    (BalanceKind::ReversedUse, "reversed_use"),
    (BalanceKind::LotAmount, "lot_amount"),
    (BalanceKind::LotValue, "lot_value"),
    (BalanceKind::LotRefunded, "lot_refunded"),
    (BalanceKind::Liability, "liability"),
    (BalanceKind::Expiry, "expiry"),
    (BalanceKind::Breakage, "breakage"),
];

/// What was paid for something of which a part may come back, in money, by a credit, by a prepayment and by a lasting
/// discount: for a fee in advance, and for a pool of a contract year.
const PAYMENTS: [[BalanceKind; 4]; 2] = [
    [BalanceKind::PaidAhead, BalanceKind::CreditAhead, BalanceKind::PrepaidAhead, BalanceKind::DiscountAhead],
    [BalanceKind::PoolPaid, BalanceKind::PoolCredited, BalanceKind::PoolPrepaid, BalanceKind::PoolDiscounted],
];

/// Ends the name of a payment from a balance that each payer has for itself.
const OF_PAYER: &str = "/payer";

/// The subject of the memos that say how a bill has rounded an amount.
pub const ROUNDING: &str = "rounding";

/// The subject of the memos that explain a shortfall. No amount depends on them.
pub const SHORTFALL_FIGURES: &str = "shortfall";

const FOLLOWS: &str = "follows";

/// How far the pool of a contract year has come.
const POOL_PROGRESS: [BalanceKind; 7] = {
    use BalanceKind::{PoolCharge, PoolCost, PoolFree, PoolHeld, PoolMinimum, PoolShortfall, PoolUnits};
    [PoolUnits, PoolFree, PoolCost, PoolCharge, PoolHeld, PoolShortfall, PoolMinimum]
};

/// Names one balance of a hierarchy. As text: `credit/promo`, `units/volume/2024-09-01..2025-09-01/acme`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BalanceKey {
    pub kind: BalanceKind,
    /// The clause, subscription or price that it is of.
    pub of: Arc<str>,
    /// The contract year, or the part of a fee's period, that it is for; `None`: it has no end.
    pub period: Option<Period>,
    /// Whose it is, where each payer has its own.
    pub payer: Option<AccountId>,
}

impl BalanceKey {
    pub fn new(kind: BalanceKind, of: &str) -> BalanceKey {
        BalanceKey { kind, of: of.into(), period: None, payer: None }
    }

    /// The same of the contract year that begins with a cycle.
    pub fn in_year(self, begins: CycleId) -> BalanceKey {
        let next = CycleId::from_ordinal(begins.ordinal() + YEAR);
        let until = next.map_or(Timestamp::END, CycleId::start);
        BalanceKey { period: Some(Period { from: begins.start(), until }), ..self }
    }

    /// The same of one payer alone, or of all together.
    pub fn of_payer(self, payer: Option<&AccountId>) -> BalanceKey {
        BalanceKey { payer: payer.cloned(), ..self }
    }

    /// The name of this balance's [`BalanceKind::LaterAmount`].
    pub fn later_amount(&self) -> BalanceKey {
        let (_, kind) = KINDS[self.kind as usize];
        BalanceKey {
            kind: BalanceKind::LaterAmount,
            of: format!("{kind}/{}", escaped(&self.of)).into(),
            ..self.clone()
        }
    }

    /// Whether no cycle from `open` on looks at it.
    pub fn is_over(&self, open: CycleId) -> bool {
        self.period.is_some_and(|period| period.until <= open.start())
    }

    /// Whether it follows from the catalogue's prices and fees or from refunds, and not from a clause.
    pub fn is_of_catalogue(&self) -> bool {
        use BalanceKind::{ExchangeRate, PoolBilled, PoolRepriced, Refunded, RefundedUse, Tally, TaxShare};
        POOL_PROGRESS.iter().chain(PAYMENTS.iter().flatten()).any(|kind| *kind == self.kind)
            || matches!(self.kind, BalanceKind::Allowance | BalanceKind::RefundedBase | BalanceKind::ReversedUse)
            || self.is_valuation()
            || self.kind == BalanceKind::Expiry
            || matches!(self.kind, PoolBilled | PoolRepriced | Refunded | RefundedUse | TaxShare | ExchangeRate | Tally)
    }

    /// Whether it values a prepayment for the journal. No amount of a bill depends on such a balance.
    pub fn is_valuation(&self) -> bool {
        use BalanceKind::{Breakage, Liability, LotAmount, LotRefunded, LotValue};
        matches!(self.kind, LotAmount | LotValue | LotRefunded | Liability | Breakage)
    }

    /// The prepayment clause that it values, and the currency of the value.
    pub fn valued(&self) -> Option<(String, Currency)> {
        let mut parts = Some(&self.of).filter(|_| self.is_valuation())?.split('/');
        Some((unescaped(parts.next()?), Currency::new(parts.next()?).ok()?))
    }

    /// What was paid in advance for a part of the period of a subscription's fee: by a credit or a prepayment, whose
    /// balance that is, or else in money.
    pub fn paid_ahead(subscription: &str, part: Period, payer: &AccountId, by: Option<&BalanceKey>) -> BalanceKey {
        BalanceKey::payment(0, subscription, part, payer, by)
    }

    /// What was paid for a price's pool of a contract year, from the cycle that was billed to the year's end.
    pub fn paid_for_pool(price: &str, part: Period, payer: &AccountId, by: Option<&BalanceKey>) -> BalanceKey {
        BalanceKey::payment(1, price, part, payer, by)
    }

    /// What was paid for something of which a part may come back, by the place of its kinds.
    fn payment(kinds: usize, of: &str, part: Period, payer: &AccountId, by: Option<&BalanceKey>) -> BalanceKey {
        let [in_money, by_credit, by_prepayment, by_discount] = PAYMENTS[kinds];
        let (kind, of) = match by {
            Some(by) => {
                let kind = match by.kind {
                    BalanceKind::Credit => by_credit,
                    BalanceKind::Discount => by_discount,
                    _ => by_prepayment,
                };
                let whose = if by.payer.is_some() { OF_PAYER } else { "" };
                (kind, format!("{}/{}{whose}", escaped(of), escaped(&by.of)))
            }
            None => (in_money, of.to_owned()),
        };
        BalanceKey { period: Some(part), payer: Some(payer.clone()), ..BalanceKey::new(kind, &of) }
    }

    /// The entries that say what was paid in advance for a subscription, in any way. It costs what it finds.
    pub fn all_paid_ahead<'b, T>(
        entries: &'b BTreeMap<BalanceKey, T>,
        subscription: &str,
    ) -> impl Iterator<Item = (&'b BalanceKey, &'b T)> {
        PAYMENTS[0].into_iter().flat_map(move |kind| {
            let is_money = kind == BalanceKind::PaidAhead;
            let name = if is_money { subscription.to_owned() } else { format!("{}/", escaped(subscription)) };
            entries.range(BalanceKey::new(kind, &name)..).take_while(move |(key, _)| {
                key.kind == kind && if is_money { *key.of == name } else { key.of.starts_with(&name) }
            })
        })
    }

    /// The subscription whose fee was paid in advance, and the balance that it was paid from.
    pub fn ahead(&self) -> Option<(String, Option<BalanceKey>)> {
        self.paid().filter(|_| PAYMENTS[0].contains(&self.kind))
    }

    /// The subscription or the price that was paid for, and the balance that it was paid from, where a part of it may
    /// come back.
    pub fn paid(&self) -> Option<(String, Option<BalanceKey>)> {
        let way = PAYMENTS.iter().find_map(|kinds| kinds.iter().position(|kind| *kind == self.kind))?;
        let by = match way {
            0 => return Some((self.of.to_string(), None)),
            1 => BalanceKind::Credit,
            2 => BalanceKind::Prepayment,
            _ => BalanceKind::Discount,
        };
        let (paid, of) = self.of.split_once('/')?;
        let (of, payer) = of.strip_suffix(OF_PAYER).map_or((of, None), |of| (of, self.payer.as_ref()));
        Some((unescaped(paid), Some(BalanceKey::new(by, &unescaped(of)).of_payer(payer))))
    }

    /// The cycle whose bills have asked for this money, where later bills may give it back.
    pub fn charged_in(&self) -> Option<CycleId> {
        match self.kind {
            BalanceKind::PaidAhead | BalanceKind::PoolPaid => Some(self.period?.from.cycle()),
            BalanceKind::Shortfall => Some(Timestamp(self.period?.until.0.saturating_sub(1)).cycle()),
            _ => None,
        }
    }

    /// The balance of the share of a tax that this charge was paid with.
    pub fn taxed(&self, clause: &str, rate: &str) -> BalanceKey {
        let of = format!("{}/{}/{}{}", escaped(&self.of), escaped(clause), escaped(rate), self.beside());
        BalanceKey { kind: BalanceKind::TaxShare, of: of.into(), ..self.clone() }
    }

    /// The first of the balances of the taxes that this charge was paid with; the names of all begin with its own.
    pub fn first_tax(&self) -> BalanceKey {
        BalanceKey::new(BalanceKind::TaxShare, &format!("{}/", escaped(&self.of)))
    }

    /// The clause and the name of a tax rate, where this is of one that `charge` was paid with.
    pub fn tax_of(&self, charge: &BalanceKey) -> Option<(String, String)> {
        let is_its = self.kind == BalanceKind::TaxShare && (self.period, &self.payer) == (charge.period, &charge.payer);
        let mut parts = self.of.split('/').map(unescaped);
        let (of, clause, rate) = (parts.next()?, parts.next()?, parts.next()?);
        let is_same_kind = parts.next().is_some() != charge.beside().is_empty();
        (is_its && is_same_kind && of == *charge.of).then_some((clause, rate))
    }

    /// Whether this is a tax or an exchange rate that `charge` was paid with.
    pub fn is_term_of(&self, charge: &BalanceKey) -> bool {
        matches!(self.kind, BalanceKind::TaxShare | BalanceKind::ExchangeRate)
            && (self.period, &self.payer) == (charge.period, &charge.payer)
            && self.of.starts_with(&*charge.first_tax().of)
    }

    /// The balance of a tally of this charge.
    pub fn tallied(&self, tally: &Tally) -> BalanceKey {
        let (_, kind) = KINDS[tally.kind as usize];
        let of = format!("{}/{}/{kind}{}", escaped(&self.of), escaped(tally.clause.as_str()), self.beside());
        BalanceKey { kind: BalanceKind::Tally, of: of.into(), ..self.clone() }
    }

    /// The charge and the tally that [`BalanceKey::tallied`] made this of.
    pub fn tally(&self) -> Option<(BalanceKey, Tally)> {
        let mut parts = Some(&self.of).filter(|_| self.kind == BalanceKind::Tally)?.split('/').map(unescaped);
        let (of, clause, name) = (parts.next()?, ClauseId::new(&parts.next()?).ok()?, parts.next()?);
        let (kind, _) = *KINDS.iter().find(|(_, own)| *own == name)?;
        let paid = if parts.next().is_some() { BalanceKind::PoolPaid } else { BalanceKind::PaidAhead };
        Some((BalanceKey { kind: paid, of: of.into(), ..self.clone() }, Tally { clause, kind }))
    }

    /// A memo: a number that later bills need, and that no clause owns. `field` must not be the name of a kind, or
    /// [`BalanceKey::tally`] would read the memo as a tally.
    pub fn memo((subject, field): (&str, &str), names: &[&str]) -> BalanceKey {
        let of = names.iter().fold(format!("*/{subject}/{field}"), |of, name| of + "/" + &escaped(name));
        BalanceKey::new(BalanceKind::Tally, &of)
    }

    /// The mark of a cycle whose bills depend on all earlier spend of a commitment.
    pub fn follower(commitment: &ClauseId, cycle: CycleId) -> BalanceKey {
        BalanceKey { period: Some(cycle.period()), ..BalanceKey::memo((FOLLOWS, "year"), &[commitment.as_str()]) }
    }

    pub fn is_follower(&self) -> bool {
        self.is_memo(FOLLOWS)
    }

    /// The part of a prepayment's draws that has paid shortfalls.
    pub fn prepaid_shortfalls(prepayment: &ClauseId) -> BalanceKey {
        BalanceKey::memo(("prepaid", "shortfalls"), &[prepayment.as_str()])
    }

    /// Whether it only explains the amounts of a bill.
    pub fn is_explanation(&self) -> bool {
        self.is_memo(SHORTFALL_FIGURES)
    }

    /// Whether it records how a bill has rounded a top-up or an automatic credit.
    pub fn is_rounding(&self) -> bool {
        self.is_memo(ROUNDING)
    }

    pub fn is_memo(&self, subject: &str) -> bool {
        let rest = || self.of.strip_prefix("*/")?.strip_prefix(subject);
        self.kind == BalanceKind::Tally && rest().is_some_and(|rest| rest.starts_with('/'))
    }

    /// How the names of balances beside this charge end, so that a price and a subscription of one name are apart.
    fn beside(&self) -> &'static str {
        if self.kind == BalanceKind::PoolPaid { "/pool" } else { "" }
    }

    /// The balance of the rate at which this charge was converted to a bill's currency.
    pub fn exchanged(&self, to: Currency) -> BalanceKey {
        let of = format!("{}/{to}{}", escaped(&self.of), self.beside());
        BalanceKey { kind: BalanceKind::ExchangeRate, of: of.into(), ..self.clone() }
    }

    /// The balance of what refunds have paid back of what this one counts. A refund does not say which charge of a bill
    /// it is for, so that what a payer paid in one cycle up to the same time has one together.
    pub fn refunded(&self) -> BalanceKey {
        let kind = BalanceKind::Refunded;
        match self.period.filter(|_| matches!(self.kind, BalanceKind::PaidAhead | BalanceKind::PoolPaid)) {
            None => BalanceKey { kind, ..self.clone() },
            Some(Period { from, until }) => {
                let period = Some(Period { from: from.cycle().start(), until });
                BalanceKey { kind, of: "*".into(), period, payer: self.payer.clone() }
            }
        }
    }

    /// The balance of the credit notes for this payment alone. It replaces [`BalanceKey::refunded`] from machine
    /// version 3 on.
    pub fn credited(&self) -> BalanceKey {
        BalanceKey { kind: BalanceKind::Refunded, of: format!("{}{}", self.of, self.beside()).into(), ..self.clone() }
    }

    /// Whether it counts the credit notes for several payments together.
    pub fn is_shared_refund(&self) -> bool {
        self.kind == BalanceKind::Refunded && *self.of == *"*"
    }

    /// The balance of what had been used up of this prepayment's purchase when refunds paid it back.
    pub fn refunded_use(&self) -> BalanceKey {
        BalanceKey { kind: BalanceKind::RefundedUse, ..self.clone() }
    }

    /// What a purchase has lost of its refunded use.
    pub fn forfeited(&self) -> BalanceKey {
        BalanceKey { kind: BalanceKind::Forfeited, ..self.clone() }
    }

    /// The balance of this purchase's refunded use that corrections have reversed.
    pub fn reversed_use(&self) -> BalanceKey {
        BalanceKey { kind: BalanceKind::ReversedUse, ..self.clone() }
    }

    /// The price and the end of its contract year, where this counts something of a pool that lasts one.
    pub fn pool_year(&self) -> Option<(String, Timestamp)> {
        use BalanceKind::{PoolBilled, PoolCredited, PoolDiscounted, PoolPaid, PoolPrepaid, PoolRepriced};
        let price = match self.kind {
            PoolPaid | PoolCredited | PoolPrepaid | PoolDiscounted => self.paid()?.0,
            PoolBilled | PoolRepriced => self.of.to_string(),
            kind if POOL_PROGRESS.contains(&kind) => self.of.to_string(),
            _ => return None,
        };
        Some((price, self.period?.until))
    }
}

/// A name as a part of a key: slashes would end it.
pub fn escaped(name: &str) -> String {
    let mut text = String::with_capacity(name.len() + 8);
    for character in name.chars() {
        match character {
            '%' => text.push_str("%25"),
            '/' => text.push_str("%2F"),
            _ => text.push(character),
        }
    }
    text
}

pub fn unescaped(name: &str) -> String {
    let mut parts = name.split('%');
    let mut text = String::with_capacity(name.len());
    text.extend(parts.next());
    for part in parts {
        match part.strip_prefix("2F") {
            Some(rest) => text.extend(["/", rest]),
            None => text.extend(["%", part.strip_prefix("25").unwrap_or(part)]),
        }
    }
    text
}

impl fmt::Display for BalanceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (_, kind) = KINDS[self.kind as usize];
        write!(f, "{kind}/{}", escaped(&self.of))?;
        match &self.period {
            Some(Period { from, until }) if from.0 % DAY == 0 && until.0 % DAY == 0 => {
                write!(f, "/{}..{}", from.date(), until.date())?;
            }
            Some(Period { from, until }) => write!(f, "/{from}..{until}")?,
            None if self.payer.is_some() => f.write_str("/-")?,
            None => {}
        }
        self.payer.as_ref().map_or(Ok(()), |payer| write!(f, "/{}", escaped(payer.as_str())))
    }
}

impl FromStr for BalanceKey {
    type Err = BadId;

    fn from_str(value: &str) -> Result<BalanceKey, BadId> {
        let bad = || BadId::BadForm { kind: "balance", value: value.to_owned(), example: "credit/promo" };
        let mut parts = value.split('/');
        let kind = parts.next().and_then(|kind| KINDS.iter().find(|(_, name)| *name == kind));
        let (kind, _) = *kind.ok_or_else(bad)?;
        let of = unescaped(parts.next().ok_or_else(bad)?);
        let period = match parts.next() {
            None | Some("-") => None,
            Some(period) => {
                let (from, until) = period.split_once("..").ok_or_else(bad)?;
                Some(Period { from: from.parse()?, until: until.parse()? })
            }
        };
        let payer = parts.next().map(|payer| AccountId::new(&unescaped(payer))).transpose()?;
        match parts.next() {
            None => Ok(BalanceKey { kind, of: of.into(), period, payer }),
            Some(_) => Err(bad()),
        }
    }
}

impl Serialize for BalanceKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for BalanceKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
#[path = "balance_test.rs"]
mod tests;
