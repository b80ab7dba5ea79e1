//! One customer on plans, a day at a time (docs/pricing/rules/time.md). Where the engine has spans and shares of
//! periods, the model writes down what each single day costs and brings.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::ToSpan as _;
use jiff::civil::Date;
use serde_json::Value;

use super::exact::{Exact, Total as _, ratio, rounded, whole};
use super::series::{list, number, text};

/// A subscription is looked at so far beyond a cycle, for the longest period may reach there.
const DAYS_AHEAD: i32 = 370;

/// A customer with one subscription, and what it has used of its allowances.
pub struct Subscriber<'d> {
    /// All versions of all plans, oldest first.
    pub plans: &'d [Value],
    /// The day of the month on which its cycles begin.
    pub cycle_day: i8,
    /// By the first day of a period.
    pub used: BTreeMap<Date, Exact>,
}

/// What holds on one day.
#[derive(Clone)]
pub struct Day<'d> {
    pub date: Date,
    pub plan: &'d Value,
    pub seats: Exact,
    pub is_trial: bool,
    pub is_paused: bool,
    /// A month, counted from year 0, in which periods of every length begin, and their day.
    anchor: (i32, i8),
    /// The first paid day on the plan.
    joined: Date,
    /// How a change of this day was settled.
    pub settled: Option<&'d str>,
    /// The last change that was not settled by the difference.
    since: Date,
}

impl Day<'_> {
    /// The first day of the period of so many months that lies `steps` after this day's.
    fn boundary(&self, date: Date, months: i32, steps: i32) -> Date {
        let (first, day) = self.anchor;
        let begins = |month: &i32| (month - first) % months == 0 && day_of(*month, day) <= date;
        day_of((0..=month_of(date)).rev().find(begins).expect("a period began") + steps * months, day)
    }

    fn begins_period(&self, date: Date) -> bool {
        self.boundary(date, months_of(self.plan), 0) == date
    }

    /// From when a change of this day counts.
    fn counts_from(&self) -> Date {
        self.since.max(self.boundary(self.date, months_of(self.plan), 0))
    }
}

/// What was asked for and is still to come.
#[derive(Default)]
struct Wishes<'d> {
    plan: Option<&'d str>,
    seats: Option<Exact>,
    /// The day on which a cancellation takes effect.
    end: Option<Date>,
}

impl<'d> Subscriber<'d> {
    /// The first day of a cycle.
    pub fn start(&self, month: i32) -> Date {
        day_of(month, self.cycle_day)
    }

    /// Each day of a subscription, until well after another day.
    pub fn days(&self, subscription: &'d Value, until: Date) -> Vec<Day<'d>> {
        let (date, seats) = (date_of(&subscription["from"]), number(&subscription["seats"], "1"));
        let plan = self.version(text(&subscription["plan"], ""), date);
        let paid = date + plan["trial_days"].as_i64().unwrap_or(0).days();
        let (anchor, is_trial, is_paused) = (self.anchor(plan, paid), paid > date, false);
        let mut now = Day { date, plan, seats, is_trial, is_paused, anchor, joined: paid, settled: None, since: date };

        let (mut days, mut wishes) = (Vec::new(), Wishes::default());
        for date in date.series(1.day()).take_while(|date| *date < until + DAYS_AHEAD.days()) {
            let change = list(subscription, "changes").iter().find(|change| date_of(&change["from"]) == date);
            now = self.next(&now, date, paid, change.unwrap_or(&Value::Null), &mut wishes);
            if wishes.end.is_some_and(|end| end <= date) {
                break;
            }
            days.push(now.clone());
        }
        days
    }

    /// The day after another; `paid` is the subscription's first paid day.
    fn next(&self, before: &Day<'d>, date: Date, paid: Date, change: &'d Value, wishes: &mut Wishes<'d>) -> Day<'d> {
        let renews = date >= paid && (before.begins_period(date) || before.is_trial);
        let is_running = !before.is_trial && !before.is_paused;
        let (plan, seats) = (change["plan"].as_str(), change["seats"].as_str().map(super::exact::exact));
        let is_asked = plan.is_some() || seats.is_some();
        let wanted =
            plan.filter(|name| before.plan["name"] != *name).map_or(before.plan, |own| self.version(own, date));
        let is_up = worth(wanted, seats.as_ref().unwrap_or(&before.seats)) >= worth(before.plan, &before.seats);
        let settle = text(&change["settle"], if is_up { "time" } else { "next" });

        // A wish takes the place of one of its kind that waits.
        let mut now = Day { date, is_trial: date < paid, settled: None, ..before.clone() };
        let waits = settle == "next" && is_running && !renews;
        let mut name = plan.filter(|_| !waits);
        (wishes.plan, wishes.seats) = (plan.or(wishes.plan), seats.clone().or(wishes.seats.take()));
        if renews || name.is_some() {
            name = wishes.plan.take();
        }
        if renews || (seats.is_some() && !waits) {
            now.seats = wishes.seats.take().unwrap_or(now.seats);
        }
        now.plan = name.filter(|name| before.plan["name"] != *name).map_or(before.plan, |own| self.version(own, date));
        let reaches = |own: &&Value| own["for"] == "all" || (own["for"] == "renewal" && renews);
        let later = self.versions(text(&now.plan["name"], ""), date).skip_while(|own| *own != now.plan).skip(1);
        now.plan = later.filter(reaches).last().unwrap_or(now.plan);
        match change["status"].as_str() {
            Some("paused") => now.is_paused = true,
            Some("active") => now.is_paused = false,
            Some("reinstated") => wishes.end = None,
            _ => (),
        }

        let state = |day: &Day<'d>| (day.plan, day.seats.clone(), day.is_paused, day.is_trial && !day.is_paused);
        if state(&now) != state(before) {
            self.settle(before, &mut now, paid, if is_asked && is_running && !waits { settle } else { "time" });
        }
        if change["status"] == "cancelled" {
            let is_trial = now.is_trial || (before.is_trial && date == paid);
            let notice = date + now.plan["notice_days"].as_i64().filter(|_| !is_trial).unwrap_or(0).days();
            let ends_period = |day: &Date| if is_trial { *day == paid } else { now.begins_period(*day) };
            let is_at_once = change["settle"] == "time" || now.is_paused;
            wishes.end = notice.series(1.day()).find(|day| is_at_once || ends_period(day));
        }
        now
    }

    fn settle(&self, before: &Day<'d>, now: &mut Day<'d>, paid: Date, wanted: &'d str) {
        let rhythm = |plan: &'d Value| (&plan["anchor"], months_of(plan));
        let is_full = wanted == "full" && now.plan["anchor"] == "start";
        let keeps_periods = rhythm(now.plan) == rhythm(before.plan) && !is_full;
        if !keeps_periods {
            now.anchor = self.anchor(now.plan, now.date.max(paid));
        }
        if now.plan["name"] != before.plan["name"] {
            now.joined = now.date.max(paid);
        }
        let is_difference = wanted == "difference" && keeps_periods && !now.is_paused;
        now.settled = Some(if is_full || is_difference { wanted } else { "time" });
        now.since = if is_difference { before.since } else { now.date };
    }

    fn versions(&self, name: &'d str, date: Date) -> impl Iterator<Item = &'d Value> {
        let begins = |own: &Value| date_of(&own["effective"]).max(self.start(month_of(date_of(&own["effective"]))));
        self.plans.iter().filter(move |own| own["name"] == name && begins(own) <= date)
    }

    fn version(&self, name: &'d str, date: Date) -> &'d Value {
        self.versions(name, date).last().expect("each plan is there from the beginning")
    }

    fn anchor(&self, plan: &Value, paid: Date) -> (i32, i8) {
        if plan["anchor"] == "start" { (month_of(paid), paid.day()) } else { (0, self.cycle_day) }
    }

    /// What the usage of some days of one cycle costs at the list's `rate`, or at the plans' own.
    pub fn usage(&mut self, days: &[Day<'d>], until: Date, usage: &BTreeMap<Date, Exact>, rate: &Exact) -> Exact {
        let joined = |plan: &Value| days.iter().find(|own| own.plan["name"] == plan["name"]).map(|own| own.joined);
        let (asked, days, mut cost) = (days, as_paid_for(days, until), Exact::ZERO);
        let grants = grants(&days);
        for (date, quantity) in usage {
            let Some(day) = days.iter().find(|day| day.date == *date) else {
                cost += quantity * rate;
                continue;
            };
            let has_allowance = !list(day.plan, "allowances").is_empty();
            let is_alive = |grant: &&Grant<'d>| has_allowance && (grant.first..grant.lapses).contains(date);
            let mut left = quantity.clone();
            for grant in grants.iter().filter(is_alive) {
                let used = self.used.entry(grant.period.start).or_default();
                let taken = (rounded(&grant.units_on(*date, asked), 12) - &*used).clamp(Exact::ZERO, left.clone());
                (*used, left) = (&*used + &taken, left - &taken);
            }
            let own = list(day.plan, "prices").first().map_or(rate.clone(), |price| number(&price["rate"], "0"));
            cost += left * own * kept(day, joined(day.plan).expect("the plan has this day"));
        }
        cost
    }
}

/// All fees that are due before a day.
pub fn fees<'d>(days: &[Day<'d>], until: Date) -> Exact {
    // What each day costs of each fee, and whether that is due by now.
    let mut book: BTreeMap<(&str, Date), (Exact, bool)> = BTreeMap::new();
    let (mut beside, mut paid_once) = (Exact::ZERO, BTreeSet::new());
    let Some(first) = days.first() else { return beside };
    for (at, date) in first.date.series(1.day()).take_while(|date| *date < until).take(days.len() + 1).enumerate() {
        let (before, now) = (at.checked_sub(1).map(|at| &days[at]), days.get(at));
        let is_full = now.is_some_and(|day| day.settled == Some("full"));
        for id in ["base", "seat"] {
            let (old, new) = (before.and_then(|day| running(day, id)), now.and_then(|day| running(day, id)));
            let is_other = old != new || is_full || before.is_some_and(|day| day.is_paused);

            // A pause gives back what was paid in advance day by day.
            let prepaid = |day: Option<&Day<'d>>| {
                let fee = list(day?.plan, "fees").iter().find(|fee| fee["id"] == id && fee["in"] == "advance")?;
                Some((&day?.plan["name"], fee, day?.anchor))
            };
            if now.is_some_and(|day| day.is_paused) && prepaid(now).is_some() && prepaid(now) == prepaid(before) {
                book.remove(&(id, date));
                continue;
            }
            let reaches_back = now.filter(|day| is_other && day.settled == Some("difference"));
            let from = reaches_back.map_or(date, Day::counts_from);
            if is_other {
                let rest =
                    book.extract_if((id, from)..=(id, Date::MAX), |_, _| true).map(|(_, (cost, _))| cost).total();
                beside += if is_full { rest } else { Exact::ZERO };
            }
            let ends = now.is_some_and(|day| day.begins_period(date + 1.day()));
            book.range_mut((id, Date::MIN)..(id, date)).filter(|_| is_other).for_each(|(_, own)| own.1 = true);
            if let Some((day, (_, amount, is_ahead, _))) =
                now.zip(new).filter(|(day, _)| is_other || day.begins_period(date))
            {
                let [begin, end] = [0, 1].map(|steps| day.boundary(date, months_of(day.plan), steps));
                let cost = amount / whole(i128::from((end - begin).get_days()));
                book.extend(dates(from, end).map(|date| ((id, date), (cost.clone(), is_ahead))));
            }
            book.range_mut((id, Date::MIN)..=(id, date)).filter(|_| ends).for_each(|(_, own)| own.1 = true);
        }
        let fees = now.filter(|day| !day.is_paused).map_or(&[][..], |day| list(day.plan, "fees"));
        let once = fees.iter().filter(|fee| fee["period"] == "once" && paid_once.insert(text(&fee["id"], "")));
        beside += once.map(|fee| number(&fee["amount"], "0")).total();
    }
    beside + book.values().filter(|(_, is_due)| *is_due).map(|(cost, _)| cost).total()
}

/// What a record counts under a meter's `each_record`.
pub fn counted(meter: &Value, quantity: i128) -> Exact {
    let [minimum, step] = ["minimum", "step"].map(|field| number(&meter["each_record"][field], "1"));
    let mut all = std::iter::successors(Some(minimum), |less| Some(less + &step));
    all.find(|own| *own >= whole(quantity)).expect("the steps have no end")
}

/// A fee as it runs on a day: of which plan, what a period costs, whether in advance, and counted from when.
fn running<'d>(day: &Day<'d>, id: &str) -> Option<(&'d Value, Exact, bool, (i32, i8))> {
    let fee = list(day.plan, "fees").iter().find(|fee| fee["id"] == id && !day.is_trial && !day.is_paused)?;
    let amount = Some(amount(fee, &day.seats)).filter(|amount| *amount > Exact::ZERO)?;
    Some((&day.plan["name"], amount, fee["in"] == "advance", day.anchor))
}

fn amount(fee: &Value, seats: &Exact) -> Exact {
    let paying = (seats - number(&fee["free_seats"], "0")).max(Exact::ZERO);
    number(&fee["amount"], "0") * if fee["per_seat"] == true { paying } else { Exact::ONE }
}

/// Longer periods are the way up, and so is more money for the same ones.
fn worth(plan: &Value, seats: &Exact) -> (i32, Exact) {
    let recurring = list(plan, "fees").iter().filter(|fee| fee["period"] != "once");
    (months_of(plan), recurring.map(|fee| amount(fee, seats)).total())
}

/// The days on which a plan counts. Who has paid the difference before a day has had the new plan for longer.
fn as_paid_for<'d>(days: &[Day<'d>], until: Date) -> Vec<Day<'d>> {
    let mut all = days.to_vec();
    for day in days.iter().filter(|day| day.settled == Some("difference") && day.date < until) {
        for own in all.iter_mut().filter(|own| (day.counts_from()..day.date).contains(&own.date)) {
            *own = Day { date: own.date, settled: own.settled, ..day.clone() };
        }
    }
    all.retain(|day| !day.is_paused);
    all
}

/// The units of one month, whichever plans it has.
struct Grant<'d> {
    period: Range<Date>,
    units: Exact,
    /// Each day that brings units, with the month's units if nothing changed after it.
    days: Vec<(Day<'d>, Exact)>,
    first: Date,
    lapses: Date,
}

impl Grant<'_> {
    /// A later change leaves a day its units, unless it lowers the month's fees.
    fn units_on(&self, date: Date, asked: &[Day<'_>]) -> Exact {
        let (mut units, mut next) = (self.units.clone(), None::<&Day<'_>>);
        for (day, unchanged) in self.days.iter().rev().take_while(|(day, _)| day.date >= date) {
            let is_alike = |next: &Day<'_>| {
                (next.date, next.plan, &next.seats, next.is_trial)
                    == (day.date + 1.day(), day.plan, &day.seats, day.is_trial)
            };
            if !next.replace(day).is_some_and(is_alike) {
                let changed = units.max(self.units.clone());
                let is_cut = *unchanged > changed && lowers_fees(asked, day.date, &self.period);
                units = if is_cut { changed } else { unchanged.clone() };
            }
        }
        units
    }
}

/// Whether the changes after a day lower the fees that fall due in a period.
fn lowers_fees(days: &[Day<'_>], last: Date, period: &Range<Date>) -> bool {
    let mut unchanged = Vec::from_iter(days.iter().take_while(|day| day.date <= last).cloned());
    let state = Day { settled: None, ..unchanged[unchanged.len() - 1].clone() };
    unchanged.extend(dates(last + 1.day(), period.end + 1.day()).map(|date| Day { date, ..state.clone() }));
    let due = |days: &[Day<'_>]| fees(days, period.end) - fees(days, period.start);
    due(days) < due(&unchanged)
}

/// Each day brings its share of its month, the last before `full` all the rest. Those that lapse first come first.
fn grants<'d>(days: &[Day<'d>]) -> Vec<Grant<'d>> {
    let mut all = BTreeMap::new();
    for (day, own) in days.iter().filter_map(|day| Some((day, list(day.plan, "allowances").first()?))) {
        let carried = own["carry_over"].as_i64().unwrap_or(0) as i32;
        let [begin, end, lapses] = [0, 1, 1 + carried].map(|steps| day.boundary(day.date, 1, steps));
        let new = Grant { period: begin..end, units: Exact::ZERO, days: Vec::new(), first: day.date, lapses };
        let grant = all.entry(begin).or_insert(new);
        let units = number(&own["units"], "0") * if own["per_seat"] == true { day.seats.clone() } else { Exact::ONE };
        let after = |count: i32| &grant.units + &units * ratio(count.into(), (end - begin).get_days().into());
        let is_paid_up = days.iter().any(|next| next.settled == Some("full") && next.date == day.date + 1.day());
        let (unchanged, with_day) = (after((end - day.date).get_days()), after(1));
        (grant.units, grant.lapses) = (if is_paid_up { unchanged.clone() } else { with_day }, grant.lapses.max(lapses));
        grant.days.push((day.clone(), unchanged));
    }
    let mut all: Vec<Grant<'d>> = all.into_values().collect();
    all.sort_by_key(|grant| (grant.lapses, grant.first));
    all
}

/// What a plan's discounts leave of a day's usage.
fn kept(day: &Day<'_>, joined: Date) -> Exact {
    let ends = |months: i64| day_of(month_of(joined) + months as i32, joined.day());
    let holds = |own: &&Value| own["months"].as_i64().is_none_or(|months| (joined..ends(months)).contains(&day.date));
    Exact::ONE
        - list(day.plan, "discounts").iter().filter(holds).map(|own| number(&own["percent"], "0")).total() / whole(100)
}

fn months_of(plan: &Value) -> i32 {
    match text(&plan["fees"][0]["period"], "") {
        "year" => 12,
        "quarter" => 3,
        _ => 1,
    }
}

fn dates(from: Date, until: Date) -> impl Iterator<Item = Date> {
    from.series(1.day()).take_while(move |date| *date < until)
}

fn date_of(value: &Value) -> Date {
    text(value, "").parse().expect("a day")
}

fn month_of(date: Date) -> i32 {
    i32::from(date.year()) * 12 + i32::from(date.month()) - 1
}

/// A day of a month, or its last.
fn day_of(month: i32, day: i8) -> Date {
    let first = Date::new((month / 12) as i16, (month % 12 + 1) as i8, 1).expect("a month");
    (first + i32::from(day - 1).days()).min(first.last_of_month())
}
