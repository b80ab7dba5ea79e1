//! What is watched of a customer's live usage. The leader measures and proposes a reading; whether that is a signal is
//! decided here, so that each is told once whoever leads. No usage is ever refused for a watch.

use reckoner_core::base::id::{AccountId, ClauseId, Currency, MeterId};
use reckoner_core::base::money::{Money, Quantity, SCALE};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, HOUR, Timestamp};
use reckoner_core::base::wide::power_of_ten;
use serde::{Deserialize, Serialize};

use super::burst::BurstDetector;
use super::event::Signal;

/// Watches of one customer.
pub const WATCHES_MAX: usize = 20;
/// Pairs of account and service that one watch follows for bursts.
pub const BURST_SERIES_MAX: usize = 1_000;
/// The name of the watch that terms put on a young customer. No other can have it, for it is no word.
pub const NEWCOMER: &str = "(newcomer)";
/// The rejection of a [`WatchRule::Shortfall`] during an upgrade.
pub const SHORTFALL_NEEDS_UPGRADE: &str =
    "a shortfall alert needs every node to run this release; finish the upgrade and try again";

/// The shares of a budget that are told, in percent.
const BUDGET_MARKS: [u8; 3] = [50, 80, 100];

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WatchRule {
    /// What a meter counts in a cycle, over all accounts.
    Limit { meter: MeterId, quantity: Quantity },
    /// What the bills of a cycle come to.
    Budget { amount: Money },
    /// An hour's list value is far above the usual one, and by `floor` at least.
    Burst { floor: Money },
    /// What a young customer may owe is part of each reading.
    Newcomer,
    /// The credits and prepayments that are left add up to less than this. From machine version 3 on.
    LowBalance { below: Money },
    /// The forecast shortfall of a commitment is more than this. From machine version 4 on.
    Shortfall { above: Money },
}

/// What the leader has measured of a cycle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measurement {
    pub cycle: CycleId,
    pub value: MeasuredValue,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MeasuredValue {
    Counter(Quantity),
    Estimate {
        amount: Money,
        currency: Currency,
        may_owe: Option<Money>,
    },
    /// The list value so far of each account and service.
    ListValues(Currency, Vec<(AccountId, Box<str>, Money)>),
    /// The sum of the credits and prepayments that are left.
    Balance(Currency, Money),
    /// The commitment with the largest forecast shortfall, and that shortfall.
    Shortfall(ClauseId, Currency, Money),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watch {
    pub name: Box<str>,
    pub rule: WatchRule,
    /// How many percent were told of the latest cycles, in order.
    pub told: Vec<(CycleId, u8)>,
    /// By account and service.
    series: Vec<BurstSeries>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BurstSeries {
    key: (AccountId, Box<str>),
    /// The last reading: its cycle, and the value in minor units.
    last: (CycleId, i64),
    detector: BurstDetector,
}

impl Watch {
    pub fn new(name: &str, rule: WatchRule) -> Watch {
        Watch { name: name.into(), rule, told: Vec::new(), series: Vec::new() }
    }

    /// Takes a reading, and answers the signals that follow from it.
    pub fn observe(&mut self, root: &AccountId, reading: &Measurement, now: Timestamp, machine: u32) -> Vec<Signal> {
        if supports(machine, Feature::RearmedAlerts) {
            self.rearm(reading);
        }
        let (cycle, name) = (reading.cycle, self.name.clone());
        let signal = match (self.rule.clone(), &reading.value) {
            (WatchRule::Limit { meter, quantity }, MeasuredValue::Counter(seen)) if *seen >= quantity => {
                let text = format!("{root} has used {seen} of {meter} in {cycle}; its limit {name} is {quantity}");
                let facts: [(_, &dyn std::fmt::Display); 5] =
                    [("watch", &name), ("cycle", &cycle), ("meter", &meter), ("seen", seen), ("limit", &quantity)];
                self.is_new(cycle, 100).then(|| Signal::new("limit", text, &facts))
            }
            (WatchRule::Budget { amount: limit }, MeasuredValue::Estimate { amount, currency, .. }) => {
                let mark = budget_mark(*amount, limit).filter(|mark| self.is_new(cycle, *mark));
                mark.map(|mark| {
                    let (seen, limit) = (amount.digits(*currency), limit.digits(*currency));
                    let text = format!(
                        "{cycle} costs {root} {seen} {currency} so far, past {mark} % of its budget {name} of {limit}"
                    );
                    let mut signal = money_signal("budget", text, (cycle, *currency), [seen, limit]);
                    signal.facts.extend([("watch".into(), name), ("percent".into(), mark.to_string().into())]);
                    signal
                })
            }
            (WatchRule::Newcomer, MeasuredValue::Estimate { amount, currency, may_owe: Some(limit) })
                if amount > limit =>
            {
                let (seen, limit) = (amount.digits(*currency), limit.digits(*currency));
                let text = format!("{cycle} costs the newcomer {root} {seen} {currency} so far; it may owe {limit}");
                self.is_new(cycle, 100).then(|| money_signal("newcomer", text, (cycle, *currency), [seen, limit]))
            }
            (WatchRule::LowBalance { below }, MeasuredValue::Balance(_, left)) if *left >= below => {
                // The next drop raises another alert.
                self.told.clear();
                None
            }
            (WatchRule::LowBalance { below }, MeasuredValue::Balance(currency, left)) if self.told.is_empty() => {
                self.told.push((cycle, 100));
                let (seen, limit) = (left.digits(*currency), below.digits(*currency));
                let text = format!("{root} has {seen} {currency} left, below the {limit} of its alert rule {name}");
                let mut signal = money_signal("low_balance", text, (cycle, *currency), [seen, limit]);
                signal.facts.push(("watch".into(), name));
                Some(signal)
            }
            (WatchRule::Shortfall { above }, MeasuredValue::Shortfall(clause, currency, amount)) if *amount > above => {
                let (seen, limit) = (amount.digits(*currency), above.digits(*currency));
                let text = format!(
                    "commitment {clause} of {root} has a forecast shortfall of {seen} {currency}, above the {limit} of \
                     its alert rule {name}"
                );
                let mut signal = money_signal("shortfall", text, (cycle, *currency), [seen, limit]);
                signal.facts.extend([("watch".into(), name), ("clause".into(), clause.as_str().into())]);
                self.is_new(cycle, 100).then_some(signal)
            }
            (WatchRule::Burst { floor }, MeasuredValue::ListValues(currency, values)) => {
                let of_series = |value| self.follow(value, (cycle, *currency), floor, now);
                return values.iter().take(BURST_SERIES_MAX).filter_map(of_series).collect();
            }
            _ => None,
        };
        signal.into_iter().collect()
    }

    /// Forgets the alerts for marks that the value has fallen below, as it does when usage is retracted.
    fn rearm(&mut self, reading: &Measurement) {
        let passed = match (&self.rule, &reading.value) {
            (WatchRule::Limit { quantity, .. }, MeasuredValue::Counter(seen)) => (seen >= quantity).then_some(100),
            (WatchRule::Budget { amount: limit }, MeasuredValue::Estimate { amount, .. }) => {
                budget_mark(*amount, *limit)
            }
            (WatchRule::Newcomer, MeasuredValue::Estimate { amount, may_owe: Some(limit), .. }) => {
                (amount > limit).then_some(100)
            }
            _ => return,
        };
        for (_, percent) in self.told.iter_mut().filter(|(cycle, _)| *cycle == reading.cycle) {
            *percent = passed.unwrap_or(0).min(*percent);
        }
        self.told.retain(|(_, percent)| *percent > 0);
    }

    /// Notes that so many percent are told of a cycle; false where as many were before.
    fn is_new(&mut self, cycle: CycleId, percent: u8) -> bool {
        if self.told.iter().any(|told| told.0 == cycle && told.1 >= percent) {
            return false;
        }
        self.told.retain(|told| told.0 != cycle && told.0.next().next() > cycle);
        self.told.push((cycle, percent));
        self.told.sort_unstable();
        true
    }

    /// Adds what a list value has grown by to the running hour. The first reading of a series is only its start.
    fn follow(
        &mut self,
        (account, service, value): &(AccountId, Box<str>, Money),
        (cycle, currency): (CycleId, Currency),
        floor: Money,
        now: Timestamp,
    ) -> Option<Signal> {
        let step = power_of_ten(SCALE - currency.minor_unit());
        let minor = |amount: Money| (amount.0 / step).clamp(0, 1 << 50) as i64;
        let (key, value, hour) = ((account.clone(), service.clone()), minor(*value), now.0.div_euclid(HOUR));
        let at = match self.series.binary_search_by(|own| own.key.cmp(&key)) {
            Ok(at) => at,
            Err(_) if self.series.len() >= BURST_SERIES_MAX => return None,
            Err(at) => {
                self.series.insert(at, BurstSeries { key, last: (cycle, value), detector: BurstDetector::default() });
                at
            }
        };

        let series = &mut self.series[at];
        let before = std::mem::replace(&mut series.last, (cycle, value));
        let grown = (value - if before.0 == cycle { before.1 } else { 0 }).max(0);
        let so_far = series.detector.current().filter(|(own, _)| *own == hour).map_or(0, |(_, so_far)| so_far);
        let burst = series.detector.observe(hour, so_far + grown, minor(floor))?;

        let [seen, usual, limit] =
            [burst.seen, burst.usual, burst.limit].map(|own| Money(i128::from(own) * step).digits(currency));
        let since = hour.rem_euclid(24);
        let text = format!(
            "{service} of {account}: {seen} {currency} since {since:02}:00 UTC, usual for that hour {usual}, limit {limit}"
        );
        let mut signal = money_signal("burst", text, (cycle, currency), [seen, limit]);
        let facts = [("watch", &*self.name), ("account", account.as_str()), ("service", service), ("usual", &usual)];
        signal.facts.extend(facts.map(|(name, value)| (name.into(), value.into())));
        Some(signal)
    }
}

/// The highest mark of a budget that an amount has reached.
fn budget_mark(amount: Money, budget: Money) -> Option<u8> {
    BUDGET_MARKS.into_iter().rfind(|mark| amount.0.saturating_mul(100) >= budget.0.saturating_mul((*mark).into()))
}

fn money_signal(
    detector: &str,
    text: String,
    (cycle, currency): (CycleId, Currency),
    [seen, limit]: [String; 2],
) -> Signal {
    Signal::new(detector, text, &[("cycle", &cycle), ("seen", &seen), ("limit", &limit), ("currency", &currency)])
}
