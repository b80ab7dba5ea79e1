//! Why a line is what it is: the chain from the line back to the counters, as steps that a program can show and
//! sentences that a person in finance can read. Everything comes from the body alone.

use std::collections::BTreeSet;
use std::fmt;

use reckoner_core::base::money::{Money, Rate, SCALE};
use reckoner_core::base::time::{DAY, Period};
use reckoner_core::base::wide::power_of_ten;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKind;
use serde::Serialize;

use super::bill::{BalanceChange, BillBody, Line, LineKind, PricePart, SharedPool, Source, Tier, bill_number};
use super::shortfall_line::{ShortfallKind, ShortfallLine, discounted_true_up};
use super::view::LineView;
use crate::adjustments::already_refunded::ALREADY_REFUNDED;
use crate::adjustments::paid_terms::AT_RATE_OF_THEN;
use crate::adjustments::return_stage::GOES_BACK;
use crate::annual::year_to_date::YEAR_TO_DATE;
use crate::clauses::stage_amount::USED_SINCE;

/// A line and where it came from.
#[derive(Clone, Debug, Serialize)]
pub struct Explanation {
    pub line: LineView,
    /// From the line back to what was counted; each line once.
    pub steps: Vec<Step>,
}

/// One link of the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    /// The line that it speaks of; absent for what was counted, and for what is to be known of the whole bill.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
    /// How many links lie between it and the line explained.
    pub depth: u32,
    /// One sentence.
    pub text: String,
}

/// The sentences, indented by depth.
impl fmt::Display for Explanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for step in &self.steps {
            writeln!(f, "{:width$}{}", "", step.text, width = 2 * step.depth as usize)?;
        }
        Ok(())
    }
}

/// Explains one line; `None` where the bill has no such line.
pub fn explain(body: &BillBody, id: u32) -> Option<Explanation> {
    let line = body.line(id)?;
    let of_item = body.lines_of_item(line);
    let mut chain = Chain { body, of_item, steps: Vec::new(), told: BTreeSet::new(), counted: BTreeSet::new() };
    chain.tell(line, 0);
    chain.tell_whole();
    Some(Explanation { line: LineView::new(body, line), steps: chain.steps })
}

struct Chain<'a> {
    body: &'a BillBody,
    /// The lines of the item: all that one of them was derived from is among them.
    of_item: Vec<&'a Line>,
    steps: Vec<Step>,
    told: BTreeSet<u32>,
    counted: BTreeSet<u32>,
}

impl Chain<'_> {
    fn tell(&mut self, line: &Line, depth: u32) {
        if !self.told.insert(line.id) {
            return;
        }
        self.say(Some(line.id), depth, sentence(self.body, line));
        let body = self.body;
        if let Some(pool) = body.pool(line) {
            self.say(Some(line.id), depth + 1, pool_sentence(body, pool, line));
        }
        let sources = BillBody::sources(line, &self.of_item);
        if sources.is_empty() && line.kind() != LineKind::Fee {
            self.tell_counted(line, depth + 1);
        }
        sources.into_iter().for_each(|source| self.tell(source, depth + 1));
    }

    /// What was measured, once a series.
    fn tell_counted(&mut self, line: &Line, depth: u32) {
        let (Some(index), Some(item)) = (line.item, self.body.item(line)) else { return };
        let Some(meter) = &item.meter else { return };
        if !self.counted.insert(index) {
            return;
        }
        let used = &item.series.dimensions;
        let mut location = format!("{} {}", used.service, used.usage_type);
        for (word, value) in [("operation", &used.operation), ("region", &used.region)] {
            if !value.is_empty() {
                location += &format!(", {word} {value}");
            }
        }
        for (name, value) in &used.attributes {
            location += &format!(", {name} {value}");
        }
        let records = match item.counted.records {
            1 => "1 record".to_owned(),
            count => format!("{count} records"),
        };
        let text = format!(
            "account {} used {location}: meter {} counted {} in {records}, which is {} {}",
            item.series.account, meter, item.counted, item.quantity, item.unit
        );
        self.say(None, depth, text);
    }

    /// What a reader has to know of the whole bill: who owes it, how it is paid in another currency.
    fn tell_whole(&mut self) {
        let body = self.body;
        if let Some(group) = &body.pro_forma {
            self.say(None, 0, format!("the bill is a pro forma one of billing group {group}, which nobody owes"));
        }
        if !body.already_refunded.is_zero() {
            let (currency, refunded) = (body.currency, body.already_refunded);
            let text = if refunded > Money::ZERO {
                format!("of what the bill takes back, refunds have paid {} already", refunded.in_currency(currency))
            } else {
                format!("of what the bill charges, earlier refunds cover {}", (-refunded).in_currency(currency))
            };
            self.say(None, 0, text);
        }
        let Some(exchange) = &body.exchange else { return };
        let text = format!(
            "the bill's exact total {} is payable as {}: one {} is {} {} since {} by clause {} ({})",
            body.total.in_currency(exchange.from),
            body.charged().in_currency(body.currency),
            exchange.from,
            exchange.rate,
            exchange.to,
            exchange.since.date(),
            exchange.clause,
            contract_of(body)
        );
        self.say(None, 0, text);
    }

    fn say(&mut self, line: Option<u32>, depth: u32, text: String) {
        self.steps.push(Step { line, depth, text });
    }
}

fn sentence(body: &BillBody, line: &Line) -> String {
    let (money, amount) = (|amount: Money| amount.in_currency(body.priced_in()), line.amount);
    let item = body.item(line);
    let unit = item.map_or("", |item| &*item.unit);
    let sku = item.map_or("", |item| item.sku.as_str());
    let quantity = line.quantity.unwrap_or_default();
    let rate = line.rate.unwrap_or_default();
    let catalogue = format!("catalogue {} from {}", body.catalogue.name, body.catalogue.effective);
    let start = format!("line {}: {}", line.id, money(amount));
    match &line.source {
        // Usage lines cite their price or pool.
        Source::FreeUnits { price } => {
            format!("{start}: {quantity} {unit} of {sku} are free units of price {price} ({catalogue})")
        }
        Source::FreePool { pool } => {
            format!("{start}: {quantity} {unit} of {sku} are free from pool {pool} ({catalogue})")
        }
        Source::Price { price, tier, package } => {
            let range = range(tier, "tier");
            let each = match package {
                Some(size) => format!("at {rate} per started package of {size} {unit}"),
                None => format!("at {rate} each{}", beside_rate(body, line)),
            };
            format!("{start} for {quantity} {unit} of {sku} {each}, price {price}{range} ({catalogue})")
        }
        Source::PricePart { price, part } => match part {
            PricePart::PerRecord => {
                let records = item.map_or(0, |item| item.counted.records);
                format!("{start} for {records} records of {sku} at {rate} each, price {price} ({catalogue})")
            }
            PricePart::YearToDate => format!(
                "{start} of what other units of the contract year cost {} now, by the tiers that price {price} has come to \
                 ({catalogue})",
                if amount < Money::ZERO { "less" } else { "more" }
            ),
            PricePart::AsPaid => format!(
                "{start} of what discounts and percentages had {} when price {price} charged what now comes back",
                if amount < Money::ZERO { "added" } else { "taken off" }
            ),
            PricePart::Minimum { least } => {
                format!(
                    "{start} of what {sku} was short of the minimum {} of price {price} ({catalogue})",
                    money(*least)
                )
            }
            PricePart::Maximum { most } => {
                format!("{start} of what {sku} was beyond the maximum {} of price {price} ({catalogue})", money(*most))
            }
        },

        // Fees and clauses come from the contract.
        Source::Fee { fee, subscription, of, part } => {
            let days = |period: &Period| (period.until.0 - period.from.0) / DAY;
            let span = match (of == part, of.from == of.until) {
                (true, true) => format!("once, on {}", of.from.date()),
                (true, false) => format!("from {} to {}", of.from.date(), of.until.date()),
                _ => format!(
                    "from {} to {}, {} of the {} days of its period",
                    part.from,
                    part.until,
                    days(part),
                    days(of)
                ),
            };
            let what = if amount < Money::ZERO { "takes back" } else { "charges" };
            let contract = contract_of(body);
            if line.rate.is_none() {
                let is_its = |own: &&BalanceChange| {
                    let is_of_period = own.key.period.is_some_and(|period| period.until == of.until);
                    is_of_period && own.key.ahead().is_some_and(|(own, _)| own == subscription.as_str())
                };
                let paid: Vec<String> = body.balances.iter().filter(is_its).map(|own| money(own.before)).collect();
                return format!(
                    "{start}: subscription {subscription} gives back, of {} paid for fee {fee} in advance, the \
                     part {span}",
                    paid.join(" + ")
                );
            }
            format!(
                "{start}: subscription {subscription} {what} {quantity} {unit} of fee {fee} at {rate} {span} ({contract}, {catalogue})"
            )
        }
        Source::Clause { clause, text, base, .. } if line.kind() == LineKind::Covered => format!(
            "{start}: subscription {clause} to plan {text} covers {quantity} {unit} of {sku}; each takes {rate} of its \
             hour's budget, and together they have {} of its fees ({}, {catalogue})",
            money(*base),
            contract_of(body)
        ),
        Source::Clause { text, .. } if line.is_one_off() => {
            let (quantity, rate) = (line.quantity.unwrap_or_default(), line.rate.unwrap_or_default());
            format!("{start}: one-off charge \"{text}\", {quantity} at {rate} {}", body.priced_in())
        }
        Source::Clause { clause, text, .. } => {
            let contract = if body.is_on_earlier_terms(line) { "as it was paid".to_owned() } else { contract_of(body) };
            let what = if text.as_ref() == clause.as_str() { String::new() } else { format!(" \"{text}\"") };
            format!("{start}: clause {clause}{what} {} ({contract})", clause_sentence(body, line))
        }

        // Rounding and refunds concern a whole bill.
        Source::Rounding => {
            format!("{start}: rounds the exact total {} to the payable {}", money(body.total), money(body.charged()))
        }
        Source::Refund { number } => {
            let charge = body.item(line).map(|item| format!(" charge {}", item.sku)).unwrap_or_default();
            match &body.refund {
                Some(refund) => format!(
                    "{start}: pays back{charge} of bill {}, as {} were asked for: {} (refund {}); {} of the bill are not paid back",
                    bill_number(&body.payer, *number),
                    money(refund.asked),
                    refund.reason,
                    refund.reference,
                    money(refund.left)
                ),
                None if charge.is_empty() => format!("{start}: offsets the amount that was already refunded"),
                None if line.amount > Money::ZERO => format!("{start}: moves earlier credit notes off{charge}"),
                None => format!("{start}: moves earlier credit notes to{charge}"),
            }
        }
    }
}

fn contract_of(body: &BillBody) -> String {
    match &body.contract {
        Some(contract) => format!("contract of {} from {}", body.root, contract.effective),
        None => format!("contract of {}", body.root),
    }
}

/// What a clause does, from its verb on.
fn clause_sentence(body: &BillBody, line: &Line) -> String {
    let Source::Clause { base, tier, drawn, text, .. } = &line.source else { return String::new() };
    let is_flat = line.amount == *base;
    let (base, amount) = (base.in_currency(body.priced_in()), line.amount.in_currency(body.priced_in()));

    // A reserved text marks an adjustment to earlier bills, whatever the stage.
    if text.as_ref() == ALREADY_REFUNDED {
        return format!("keeps what refunds have paid back before of {base} that come back");
    }
    if text.as_ref() == GOES_BACK {
        return format!("gets {amount} back, which it had paid of it");
    }
    if text.as_ref() == USED_SINCE {
        return format!("charges {amount} that came back to it and were used since");
    }
    if text.as_ref() == YEAR_TO_DATE {
        return "has what other bills of the year cost more or less by now".to_owned();
    }
    if text.as_ref() == AT_RATE_OF_THEN {
        return format!("makes {base} worth what was paid, {text}");
    }

    if let Some(shortfall) = ShortfallLine::of(body, line) {
        return shortfall_sentence(body, &shortfall);
    }
    if let Some(commitment) = discounted_true_up(body, line) {
        let share = line.rate.map(|rate| format!("{} percent", Rate(rate.0.abs()).percent()));
        let share = share.unwrap_or_else(|| "a part of a fixed amount".to_owned());
        return format!("takes {share} off {base} of the true-up of {commitment}, as it would off the missing usage");
    }

    let item = body.item(line);
    let unit = item.map_or("", |item| &*item.unit);
    let sku = item.map_or("", |item| item.sku.as_str());
    let is_charge = item.is_some_and(|item| item.meter.is_none());
    let share = line.rate.map(Rate::percent).unwrap_or_default();
    let verb = if line.kind() == LineKind::Surcharge { "adds" } else { "takes off" };
    let tier = tier.as_ref();

    // On a difference the base is a change too, so it cannot be told as how far something has come.
    let is_change = body.difference.as_ref().is_some_and(|own| !own.earlier.is_empty());
    let changes = |what: &str| format!("changes what the cycle's earlier bills had for {what}");
    match (line.stage, line.quantity) {
        (Stage::Limits, None) if is_change && !*drawn => changes("its minimum or maximum"),
        (Stage::Shortfall, None) if is_change => changes("what is missing of the year's commitment"),

        // Usage commitments and lines with a quantity come first.
        (Stage::UsageCommitment, quantity) => match (tier, quantity) {
            (Some(tier), quantity) => {
                let units = quantity.map(|quantity| format!("{quantity} {unit} of ")).unwrap_or_default();
                let before = year_sentence(body, line);
                format!("adds {share} percent to {base} for {units}{sku} beyond the {} committed{before}", tier.begin)
            }
            (None, Some(quantity)) => {
                let rate = line.rate.unwrap_or_default();
                format!("charges {quantity} units that are missing of what was committed, at {rate} each")
            }
            (None, None) if is_change => changes("what is missing of what was committed"),
            (None, None) => format!("charges what is missing of what was committed, of which {base} was met"),
        },
        (Stage::UsageWaiver, Some(quantity)) => {
            format!("waives {share} percent of {quantity} {unit} of {sku} that would cost {base}")
        }
        (Stage::Fees, Some(quantity)) => {
            format!("charges {quantity} at {} each", line.rate.unwrap_or_default())
        }
        (_, Some(quantity)) => {
            let (rate, range) =
                (line.rate.unwrap_or_default(), tier.map(|tier| range(tier, "tier")).unwrap_or_default());
            let before = year_sentence(body, line);
            format!("{verb} {quantity} {unit} of {sku} at {rate} each{range} in place of {base}{before}")
        }

        // The other lines have only an amount, so their stage chooses the wording.
        (Stage::Volume, None) => {
            let range = tier.map(|tier| range(tier, "band")).unwrap_or_default();
            let before = year_sentence(body, line);
            format!("takes off {share} percent of {base} left of {sku} by the lines below{range}{before}")
        }
        (Stage::CreditsBefore | Stage::CreditsAfter, None) => {
            format!("settles it from the credit's balance; {base} was left of {sku} by the lines below")
        }
        (Stage::Prepayment, None) if *drawn => {
            format!("draws it from what was paid in advance for {base} of {sku}")
        }
        (Stage::Prepayment, None) => {
            format!("takes off {share} percent of {base} of {sku} that is settled from what was paid in advance")
        }
        (Stage::Fees, None) if is_charge => match (line.rate, tier) {
            (Some(_), tier) => {
                let range = tier.map(|tier| range(tier, "tier")).unwrap_or_default();
                format!("charges {share} percent of {base} of spend{range}")
            }
            (None, _) if is_flat => "is a flat line".to_owned(),
            (None, _) if is_change => changes("the minimum of its fee"),
            (None, _) => format!("fills the fee on {base} of spend up to its minimum"),
        },
        (Stage::Limits, None) if *drawn => {
            format!("takes off what it filled up in earlier cycles; {base} was left of {sku}")
        }
        (Stage::Tax, None) if *drawn => format!("takes the tax off again, for {base} have it in them"),
        (Stage::Limits, None) if line.amount > Money::ZERO => {
            format!("fills {base} up to the minimum of its scope")
        }
        (Stage::Limits, None) if is_charge => "takes back what had filled its scope up to its minimum".to_owned(),
        (Stage::Limits, None) => {
            format!("takes off what lies above the maximum of its scope; {base} was left of {sku} by the lines below")
        }
        (Stage::Shortfall, None) => {
            format!("charges what is missing of the year's commitment, of which {base} was met")
        }
        (Stage::Tax, None) => {
            let service = item.map_or("", |item| item.series.service.as_str());
            format!("charges {share} percent tax on {base} of {service}")
        }

        // Any remaining line is a fixed amount or a percentage.
        (_, None) if line.rate.is_none() => {
            format!("{verb} a part of a fixed amount; {base} was left of {sku} by the lines below")
        }
        (_, None) => {
            let share = line.rate.map_or(Rate::ZERO, |rate| Rate(rate.0.abs())).percent();
            format!("{verb} {share} percent of {base} left of {sku} by the lines below")
        }
    }
}

fn shortfall_sentence(body: &BillBody, shortfall: &ShortfallLine) -> String {
    let cycles = shortfall.cycles.map(|(first, last)| format!(" from {first} to {last}")).unwrap_or_default();
    let action = match shortfall.kind {
        ShortfallKind::Year => format!("charges the shortfall of the contract year{cycles}:"),
        ShortfallKind::RemainingYears => format!("ends early and charges the contract years{cycles}:"),
        ShortfallKind::Correction => format!("changes the charge for the commitment{cycles} by a"),
    };
    format!("{action} {}", shortfall.text(body.priced_in()))
}

/// What a tier's line has beside quantity times rate; nothing where that is less than a cent. A body names no flat
/// amount and no cap, so only the difference can be told.
fn beside_rate(body: &BillBody, line: &Line) -> String {
    let currency = body.priced_in();
    let words = |(quantity, rate)| {
        let by_rate = Money::of(quantity, rate)?;
        let rest = line.amount.checked_sub(by_rate)?;
        let is_told = rest.0.saturating_abs() >= power_of_ten(SCALE - currency.minor_unit());
        let (by_rate, rest) = (by_rate.in_currency(currency), rest.in_currency(currency));
        is_told.then(|| format!(", which is {by_rate}, and {rest} by the tier's flat amount, cap or rounding"))
    };
    line.quantity.zip(line.rate).and_then(words).unwrap_or_default()
}

/// Where a ladder over a contract year began in this cycle; nothing of another ladder.
fn year_sentence(body: &BillBody, line: &Line) -> String {
    let Source::Clause { clause, .. } = &line.source else { return String::new() };
    let year = body.balances.iter().filter(|balance| *balance.key.of == *clause.as_str()).find_map(|balance| {
        let before = match balance.key.kind {
            BalanceKind::Spend => balance.before.in_currency(body.priced_in()),
            BalanceKind::Units => format!("{} units", balance.before),
            _ => return None,
        };
        let begins = balance.key.period?.from.cycle();
        Some(format!("; the contract year from {begins} had {before} before this bill"))
    });
    year.unwrap_or_default()
}

/// A tier or band in words; nothing where there is only one.
fn range(tier: &Tier, word: &str) -> String {
    match (tier.begin.is_zero(), tier.end) {
        (true, None) if tier.index == 1 => String::new(),
        (true, None) => format!(", {word} {}", tier.index),
        (_, None) => format!(", {word} {} above {}", tier.index, tier.begin),
        (_, Some(end)) => format!(", {word} {} above {} up to {end}", tier.index, tier.begin),
    }
}

fn pool_sentence(body: &BillBody, pool: &SharedPool, line: &Line) -> String {
    let keys: Vec<String> = pool
        .keys
        .iter()
        .map(|(key, value)| if value.is_empty() { format!("no {key}") } else { format!("{key} {value}") })
        .collect();
    let unit = body.item(line).map_or("", |item| &*item.unit);
    let mut text = format!(
        "it is a share of pool {} ({}), to which all members brought {} {unit}",
        pool.id,
        keys.join(", "),
        pool.quantity
    );
    if let Source::Price { tier, .. } = &line.source
        && let Some(slice) = pool.slices.iter().find(|slice| slice.tier == *tier && Some(slice.rate) == line.rate)
    {
        let amount = slice.amount.in_currency(body.priced_in());
        text += &format!("; tier {} holds {} of them for {amount}", tier.index, slice.quantity);
    }
    text
}
