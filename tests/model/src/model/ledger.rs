//! The reference machine: every record ever sent kept in a list, every question answered by walking it. What a record
//! is told (accepted, late, duplicate, refused) and which cycle it counts in, by the letter of docs/inside/ingest.md.
//! What the counted usage costs lives in `bill.rs`.

use std::collections::{BTreeMap, BTreeSet};

use num_traits::Signed as _;
use serde_json::{Value, json};

use super::bill::{Bills, Whose, fold};
use super::calendar::{Cycle, DAY, cycle_name, cycle_of, months, start_of, time_of};
use super::corrections::Effect;
use super::currency::Exchange;
use super::draft::CreditedCharges;
use super::exact::{Exact, Total as _, exact, text as shown};
use super::homes::Homes;
use super::ids::{Ids, KnownRecord, Owner};
use super::measure;
use super::record::{Record, Row};
use super::series::{Counter, Member, Series, in_force, is_summed, list, selects, text, without_attributes};
use super::spread::{bucket_of, daily_parts, is_spread};

/// What one record is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Accepted {
        late: bool,
    },
    Duplicate,
    /// The stable code of a reason.
    Refused(&'static str),
}

/// A record that counts.
#[derive(Clone, Debug)]
struct CountedRecord {
    cycle: Cycle,
    late: bool,
    /// The oldest cycle that was not cut when it came.
    open: Cycle,
    meter: Value,
    /// What its sender calls it.
    name: String,
    row: Row,
    effect: Effect,
}

/// One hierarchy with all that was ever counted for it.
#[derive(Clone, Debug)]
pub struct Root {
    pub slot: u16,
    /// Its place among the hierarchies of its slot.
    pub number: u32,
    /// The newest document: who belongs to it, and when.
    pub hierarchy: Value,
    /// Payer and group of each account, from a cycle on; the first also held before.
    terms: BTreeMap<String, BTreeMap<Cycle, (String, String)>>,
    /// Versions with the cycle each takes effect in, oldest first.
    pub catalogues: Vec<(Cycle, Value)>,
    pub contracts: Vec<(Cycle, Value)>,
    pub first: Cycle,
    /// The oldest cycle that is not cut.
    pub open: Cycle,
    /// The cycle that the time lies in.
    pub running: Cycle,
    /// The oldest cycle whose counters are still in memory.
    pub archived: Cycle,
    counted: Vec<CountedRecord>,
    accepted: usize,
    /// What the bills of each cycle use of lasting balances, its corrections included.
    pub posted: BTreeMap<Cycle, BTreeMap<String, Exact>>,
    /// What refunds of the bills of each cycle paid back of what may come back by itself.
    pub refunds: BTreeMap<Cycle, BTreeMap<String, Exact>>,
    pub credited: BTreeMap<Cycle, CreditedCharges>,
    /// The amounts that the invoices of each cycle's prepayments have rounded, by [`super::rounding::invoiced`].
    pub invoiced: BTreeMap<Cycle, BTreeMap<String, Exact>>,
    /// How the first bill of each cycle and payer was converted: later ones are converted alike.
    pub(super) exchanged: BTreeMap<Cycle, BTreeMap<String, Option<Exchange>>>,
}

/// The numbers of a producer in one slot.
#[derive(Clone, Debug, Default)]
struct Numbers {
    /// Those that counted by themselves, with their records.
    counted: BTreeMap<u64, Row>,
    /// Those that a producer in order has passed, whether they came here or went elsewhere; refused ones are not among
    /// them.
    passed: BTreeSet<u64>,
}

/// How a segment's records are recognised when they come again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SendMode {
    Sequenced {
        epoch: u64,
        previous: Option<u64>,
    },
    ById,
    /// By number, each by itself: refused elsewhere and sent here out of order.
    Rerouted {
        epoch: u64,
    },
}

/// A record under its number (sequenced) or its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SentRecord {
    pub number: u64,
    pub id: String,
    pub row: Row,
}

/// All hierarchies and producers.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    pub roots: BTreeMap<String, Root>,
    pub homes: Homes,
    ids: Ids,
    numbers: BTreeMap<(u16, String), Numbers>,
    by_id: BTreeMap<(u16, String), BTreeSet<u32>>,
}

impl Root {
    pub fn new(slot: u16, hierarchy: Value, first: Cycle, catalogue: Value) -> Root {
        let catalogues = vec![(first, catalogue)];
        let mut root = Root {
            slot,
            number: 0,
            hierarchy: Value::Null,
            terms: BTreeMap::new(),
            catalogues,
            contracts: Vec::new(),
            first,
            open: first,
            running: first,
            archived: first,
            counted: Vec::new(),
            accepted: 0,
            posted: BTreeMap::new(),
            refunds: BTreeMap::new(),
            credited: BTreeMap::new(),
            invoiced: BTreeMap::new(),
            exchanged: BTreeMap::new(),
        };
        root.amend(hierarchy, first);
        root
    }

    /// Takes another document: members come and go by its times, payers and groups change with a cycle, the running
    /// one unless a row says which.
    pub fn amend(&mut self, hierarchy: Value, running: Cycle) {
        self.hierarchy = hierarchy;
        let rows = list(&self.hierarchy, "accounts").iter();
        let ids =
            rows.map(|row| &row["id"]).chain(list(&self.hierarchy, "payers")).chain([&self.hierarchy["customer"]]);
        let ids: BTreeSet<String> = ids.map(|id| text(id, "").to_owned()).collect();
        for account in ids {
            let rows = list(&self.hierarchy, "accounts").iter().filter(|row| row["id"].as_str() == Some(&account));
            let since = rows.filter_map(|row| row["since"].as_str()).map(months).max();
            let term = self.stated(&account);
            let terms = self.terms.entry(account).or_default();
            if terms.values().next_back() != Some(&term) {
                terms.insert(since.unwrap_or(running), term);
            }
        }
    }

    /// The version of a document that governs a cycle.
    pub fn governing(versions: &[(Cycle, Value)], cycle: Cycle) -> Option<&Value> {
        versions.iter().rev().find(|(from, _)| *from <= cycle).map(|(_, document)| document)
    }

    /// Whether an account belongs to the hierarchy at an instant: root and payers always, others by their rows.
    pub fn has_member(&self, account: &str, at: i64) -> bool {
        let named = |value: &Value| value.as_str() == Some(account);
        let inside = |row: &Value| {
            let bound = |field: &str| row[field].as_str().map(time_of);
            bound("from").is_none_or(|from| from <= at) && bound("until").is_none_or(|until| at < until)
        };
        let rows: Vec<&Value> = list(&self.hierarchy, "accounts").iter().filter(|row| named(&row["id"])).collect();
        if rows.is_empty() {
            return named(&self.hierarchy["customer"]) || list(&self.hierarchy, "payers").iter().any(named);
        }
        rows.into_iter().any(inside)
    }

    /// All payers; without any the root account.
    pub fn payers(&self) -> Vec<String> {
        let payers: Vec<&Value> = list(&self.hierarchy, "payers").iter().collect();
        let payers = if payers.is_empty() { vec![&self.hierarchy["customer"]] } else { payers };
        payers.into_iter().map(|payer| text(payer, "").to_owned()).collect()
    }

    /// Payer and group of an account as the newest document has them.
    fn stated(&self, account: &str) -> (String, String) {
        let (root, payers) = (text(&self.hierarchy["customer"], "").to_owned(), self.payers());
        let default = if payers.contains(&root) { root } else { payers[0].clone() };
        let row = list(&self.hierarchy, "accounts").iter().find(|row| row["id"].as_str() == Some(account));
        let stated = |field: &str| row.and_then(|row| row[field].as_str()).map(str::to_owned);
        let own = payers.contains(&account.to_owned()).then(|| account.to_owned());
        (own.or(stated("payer")).unwrap_or(default), stated("group").unwrap_or_default())
    }

    /// Payer, group and times of every account that a counter can name: what holds when a cycle ends holds for all of
    /// it.
    pub fn member(&self, account: &str, cycle: Cycle) -> Member {
        let rows = list(&self.hierarchy, "accounts").iter().filter(|row| row["id"].as_str() == Some(account));
        let bound = |row: &Value, field: &str, always| row[field].as_str().map_or(always, time_of);
        let mut times: Vec<(i64, i64)> =
            rows.map(|row| (bound(row, "from", i64::MIN), bound(row, "until", i64::MAX))).collect();
        if times.is_empty() {
            times.push((i64::MIN, i64::MAX));
        }
        times.sort();
        let terms = self.terms.get(account);
        let term = terms.and_then(|terms| terms.range(..=cycle).next_back().or_else(|| terms.iter().next()));
        let (payer, group) = term.map_or_else(|| self.stated(account), |(_, term)| term.clone());
        Member { payer, group, times }
    }

    /// Whether the account has or had anything to do with the hierarchy.
    fn names(&self, account: &str) -> bool {
        let named = |value: &Value| value.as_str() == Some(account);
        named(&self.hierarchy["customer"])
            || list(&self.hierarchy, "payers").iter().any(named)
            || list(&self.hierarchy, "accounts").iter().any(|row| named(&row["id"]))
    }

    /// The meter of a series under the newest catalogue.
    fn meter_of(&self, series: &Series) -> Result<&Value, &'static str> {
        let catalogue = &self.catalogues.last().expect("a hierarchy has a catalogue").1;
        let bare = without_attributes(series);
        let meter = list(catalogue, "meters").iter().find(|meter| selects(meter, &bare)).ok_or("UNKNOWN_METER")?;
        let kept = |name: &str| list(meter, "attributes").iter().any(|kept| kept.as_str() == Some(name));
        if series.attributes.iter().all(|(name, _)| kept(name)) { Ok(meter) } else { Err("UNKNOWN_ATTRIBUTE") }
    }

    /// Counts a record or says why not.
    fn count(&mut self, row: &Row, name: &str, effect: Option<Effect>) -> Verdict {
        let meter = match self.meter_of(&row.series) {
            Ok(meter) => meter.clone(),
            Err(reason) => return Verdict::Refused(reason),
        };
        if let Err(reason) = check_sign(&meter, row).and_then(|()| self.late(row.start)) {
            return Verdict::Refused(reason);
        }
        let effect = effect.unwrap_or_else(|| Effect::of(&meter, row));
        if self.takes_too_much(&meter, row, &effect.value) {
            return Verdict::Refused("CORRECTION_TOO_LARGE");
        }
        self.accepted += 1;
        Verdict::Accepted { late: self.add(&meter, row, name, effect) }
    }

    /// Whether a correction would take a day or a bucket of a cycle that is not cut below zero.
    fn takes_too_much(&self, meter: &Value, row: &Row, change: &Exact) -> bool {
        let cycle = cycle_of(row.start);
        let bucket = |start: i64| (start.div_euclid(DAY), measure::bucket_of(meter, start - start_of(cycle)));
        let is_same = |other: &Row| match text(&meter["aggregation"], "sum") {
            // Each value has a counter of its own.
            "unique" => exact(&other.quantity).abs() == exact(&row.quantity).abs(),
            _ => bucket(other.start) == bucket(row.start),
        };
        let counted = self.counted.iter().filter(|other| other.cycle == cycle && other.row.series == row.series);
        let before: Exact =
            counted.filter(|other| !other.late && is_same(&other.row)).map(|other| &other.effect.value).total();
        row.corrects.is_some() && cycle >= self.open && change.is_negative() && (before + change).is_negative()
    }

    /// Whether what is used at an instant is late; the error says that it does not count.
    fn late(&self, at: i64) -> Result<bool, &'static str> {
        let cycle = cycle_of(at);
        if cycle < self.first {
            return Err("TOO_EARLY");
        }
        // Thirty cycles after the open one fit into memory; what comes after next month is a wrong clock's.
        let newest = (self.running + 1).clamp(self.open + 1, self.open + 30);
        if cycle > newest { Err("TOO_FAR_AHEAD") } else { Ok(cycle < self.open) }
    }

    fn add(&mut self, meter: &Value, row: &Row, name: &str, effect: Effect) -> bool {
        let (cycle, open, late) = (cycle_of(row.start), self.open, cycle_of(row.start) < self.open);
        let (meter, name, row) = (meter.clone(), name.to_owned(), row.clone());
        self.counted.push(CountedRecord { cycle, late, open, meter, name, row, effect });
        late
    }

    /// Where an account comes and goes.
    pub fn moves(&self, account: &str) -> Vec<i64> {
        let rows = list(&self.hierarchy, "accounts").iter().filter(|row| row["id"].as_str() == Some(account));
        rows.flat_map(|row| ["from", "until"].into_iter().filter_map(|field| row[field].as_str()))
            .map(time_of)
            .collect()
    }

    /// The records of meters that make more of them than a sum, of a cycle and in time or late; with them those that
    /// left a level for it: what came too late for the cycle is known to the next that is not cut.
    fn records(&self, cycle: Cycle, late: bool) -> Vec<Record> {
        let counts = |counted: &&CountedRecord| match counted.cycle == cycle {
            true => counted.late == late,
            false => counted.cycle < cycle && counted.open <= cycle,
        };
        let record = |counted: &CountedRecord| Record {
            series: counted.row.series.clone(),
            id: counted.name.clone(),
            quantity: exact(&counted.row.quantity),
            amount: None,
            start: counted.row.start,
            end: counted.row.end,
            corrects: counted.row.corrects.is_some(),
        };
        self.counted.iter().filter(|counted| !is_summed(&counted.meter)).filter(counts).map(record).collect()
    }

    /// The counters of a cycle of meters of sums and counts: in time and late apart.
    pub fn counters(&self, cycle: Cycle, late: bool) -> Vec<Counter> {
        let mut found: BTreeMap<(Series, i64), (Exact, i64)> = BTreeMap::new();
        let of_cycle = |counted: &&CountedRecord| (counted.cycle, counted.late) == (cycle, late);
        for counted in self.counted.iter().filter(of_cycle).filter(|counted| is_summed(&counted.meter)) {
            let bucket = bucket_of(&counted.meter, counted.row.start);
            let counter = found.entry((counted.row.series.clone(), bucket)).or_default();
            counter.0 += &counted.effect.value;
            counter.1 += counted.effect.records;
        }
        let counter = |((series, bucket), (value, records)): (_, (_, i64))| Counter {
            series,
            bucket,
            value,
            records: records.max(0) as u64,
        };
        found.into_iter().map(counter).collect()
    }

    /// The bills of a cycle over what was counted in time.
    pub fn bills(&self, cycle: Cycle) -> Bills {
        self.bills_until(cycle, i64::MAX)
    }

    fn bills_until(&self, cycle: Cycle, until: i64) -> Bills {
        let catalogue = Root::governing(&self.catalogues, cycle).expect("a cycle that counts has a catalogue");
        let name = cycle_name(cycle);
        let contract = Root::governing(&self.contracts, cycle);
        let taxes =
            contract.filter(|contract| !in_force(contract, &name)).map(|ended| taxes_after(ended, &name, self.first));
        let contract = taxes.as_ref().or(contract);
        let (counters, records) = (self.counters(cycle, false), self.records(cycle, false));
        let (root, payers) = (text(&self.hierarchy["customer"], ""), self.payers());
        let (first, later, drawn) = (self.first, &self.used_later(cycle), &mut self.used(cycle..=cycle));
        drawn.extend(self.invoiced.get(&cycle).cloned().unwrap_or_default());
        let member = |account: &str| self.member(account, cycle);
        let exchanged = &self.exchanged.get(&cycle).cloned().unwrap_or_default();
        let year_terms = &*self.year_terms(cycle);
        let (payers, member) = (&*payers, &member);
        let credited = &self.credited.get(&cycle).cloned().unwrap_or_default();
        let whose = Whose { credited, first, root, payers, member, until, later, year_terms, drawn, exchanged };
        fold(catalogue, contract, &name, (&counters, &records), &self.used(..cycle), &whose)
    }

    /// The bills of a cycle over everything that was counted, late or not.
    pub fn whole_bills(&self, cycle: Cycle) -> Bills {
        let mut whole = self.clone();
        // As if all had come in time, levels that are carried on too.
        for counted in &mut whole.counted {
            (counted.late, counted.open) = (false, counted.cycle);
        }
        whole.bills(cycle)
    }

    /// What a bill that is made `at` an instant, while the cycle counts, comes to: minima wait for the close
    /// (docs/pricing/rules/bills.md).
    pub fn early_bills(&self, cycle: Cycle, at: i64) -> Bills {
        let mut early = self.clone();
        for (_, catalogue) in &mut early.catalogues {
            for price in catalogue["prices"].as_array_mut().into_iter().flatten() {
                price.as_object_mut().expect("an object").remove("minimum");
            }
        }
        let clauses = early.contracts.iter_mut().flat_map(|(_, contract)| contract["clauses"].as_array_mut());
        clauses.flatten().for_each(|clause| clause["waits"] = json!(true));
        // Nor does what a year was short of come back before the close, where it went on after it had ended.
        let is_least = |name: &str| ["pool_shortfall/", "pool_minimum/"].iter().any(|of| name.starts_with(of));
        early.posted.values_mut().for_each(|posted| posted.retain(|name, _| !is_least(name)));
        early.counted.iter_mut().for_each(|counted| counted.late = false);
        early.bills_until(cycle, at)
    }

    /// How many records were accepted, late ones included.
    pub fn accepted(&self) -> usize {
        self.accepted
    }
}

fn check_sign(meter: &Value, row: &Row) -> Result<(), &'static str> {
    let changes = meter["level"]["records"] == "change";
    let wrong = row.quantity.starts_with('-') && row.corrects.is_none() && !changes;
    if wrong { Err("NEGATIVE_QUANTITY") } else { Ok(()) }
}

impl Ledger {
    /// One segment: a verdict a record, or the reason why the whole segment was refused and nothing moved.
    pub fn push(
        &mut self,
        slot: u16,
        producer: &str,
        sending: SendMode,
        records: &[SentRecord],
    ) -> Result<Vec<Verdict>, &'static str> {
        let key = (slot, producer.to_owned());
        let (SendMode::Sequenced { epoch, .. } | SendMode::Rerouted { epoch }) = sending else {
            return self.by_id(slot, producer, records);
        };
        match self.homes.epoch(producer) {
            known if epoch == known && known > 0 => {}
            known if epoch < known => return Err("STALE_EPOCH"),
            _ => return Err("UNKNOWN_EPOCH"),
        }

        let mut known = self.numbers.get(&key).cloned().unwrap_or_default();
        let last = known.counted.keys().chain(&known.passed).max().copied();
        let (mut refused, mut verdicts) = (BTreeSet::new(), Vec::new());
        for SentRecord { number, row, .. } in records {
            let name = format!("{producer}/{number:020}");
            // What is looked up by itself has to name a counter first.
            let target = if matches!(sending, SendMode::Rerouted { .. }) { self.target(slot, row) } else { Ok(()) };
            let verdict = match (known.counted.get(number), sending) {
                _ if target.is_err() => Verdict::Refused(target.expect_err("just seen")),
                (Some(first), SendMode::Rerouted { .. }) if first != row => Verdict::Refused("ID_REUSED"),
                (Some(_), _) => Verdict::Duplicate,
                (None, SendMode::Rerouted { .. }) if known.passed.contains(number) => {
                    Verdict::Refused("NUMBER_TOO_OLD")
                }
                (None, _) if known.passed.contains(number) => Verdict::Duplicate,
                (None, _) if self.has_ids(&key, row) => Verdict::Refused("PRODUCER_KIND"),
                (None, _) => count(&mut self.roots, slot, row, &name, None),
            };
            if matches!(verdict, Verdict::Refused(_)) {
                refused.insert(*number);
            } else if matches!(sending, SendMode::Rerouted { .. }) {
                known.counted.entry(*number).or_insert_with(|| row.clone());
            }
            verdicts.push(verdict);
        }

        // Only what counted leaves anything, and a producer in order speaks for what lies between.
        if verdicts.iter().any(|verdict| matches!(verdict, Verdict::Accepted { .. })) {
            if let SendMode::Sequenced { previous, .. } = sending {
                let (first, until) = (records[0].number, records[records.len() - 1].number);
                // It went on where it ended: what lies between was for others.
                let goes_on = |last: &u64| {
                    *last < first && !known.counted.contains_key(last) && previous.is_some_and(|own| own <= *last)
                };
                let from = last.filter(goes_on).map_or(first, |last| last + 1);
                known.passed.extend((from..=until).filter(|number| !refused.contains(number)));
            }
            self.numbers.insert(key, known);
        }
        Ok(verdicts)
    }

    /// Whether an account and a meter are known for a record.
    fn target(&self, slot: u16, row: &Row) -> Result<(), &'static str> {
        let account = &row.series.account;
        let mut roots = self.roots.values().filter(|root| root.slot == slot);
        roots.find(|root| root.names(account)).ok_or("UNKNOWN_ACCOUNT")?.meter_of(&row.series)?;
        owner(&self.roots, slot, row).map(drop).ok_or("UNKNOWN_ACCOUNT")
    }

    /// Records by id.
    fn by_id(&mut self, slot: u16, producer: &str, records: &[SentRecord]) -> Result<Vec<Verdict>, &'static str> {
        let key = (slot, producer.to_owned());
        if self.numbers.contains_key(&key) && !self.by_id.contains_key(&key) {
            return Err("PRODUCER_KIND");
        }
        Ok(records.iter().map(|sent| self.count_by_id(slot, producer, sent)).collect())
    }

    /// Whether a record's customer has ids of a producer.
    fn has_ids(&self, key: &(u16, String), row: &Row) -> bool {
        let customer = self.target(key.0, row).ok().and(owner(&self.roots, key.0, row));
        customer.zip(self.by_id.get(key)).is_some_and(|(customer, known)| known.contains(&customer.number))
    }

    fn count_by_id(&mut self, slot: u16, producer: &str, SentRecord { id, row, .. }: &SentRecord) -> Verdict {
        // What names no series at all is refused for that, however old it is.
        let account = &row.series.account;
        let Some(root) = self.roots.values().find(|root| root.slot == slot && root.names(account)) else {
            return Verdict::Refused("UNKNOWN_ACCOUNT");
        };
        let meter = match root.meter_of(&row.series) {
            Ok(meter) => meter.clone(),
            Err(reason) => return Verdict::Refused(reason),
        };
        let Some(customer) = owner(&self.roots, slot, row) else { return Verdict::Refused("UNKNOWN_ACCOUNT") };
        let owner = Owner { slot, producer: producer.to_owned(), customer: customer.number };
        match self.ids.get(&owner, id) {
            Some(first) if first.row == *row => return Verdict::Duplicate,
            Some(_) => return Verdict::Refused("ID_REUSED"),
            None => {}
        }
        let (mut dated, mut effect, mut corrected) = (row.clone(), None, None);
        if let Some(name) = &row.corrects {
            let Some(original) = self.ids.get(&owner, name) else { return Verdict::Refused("NOT_FOUND") };
            let (change, quantity) = match Effect::on(original, &meter, row) {
                Ok(result) => result,
                Err(reason) => return Verdict::Refused(reason),
            };
            if meter["spread"] != "time" {
                (dated.start, dated.end) = (original.row.start, original.row.start);
            }
            (effect, corrected) = (Some(change), Some((name, KnownRecord { quantity, ..original.clone() })));
        }
        let verdict = count(&mut self.roots, slot, &dated, id, effect);
        if matches!(verdict, Verdict::Accepted { .. }) {
            self.by_id.entry((slot, producer.to_owned())).or_default().insert(owner.customer);
            corrected.into_iter().for_each(|(name, record)| self.ids.remember(owner.clone(), name, record));
            self.ids.remember(owner, id, KnownRecord { row: row.clone(), quantity: Some(exact(&row.quantity)) });
        }
        verdict
    }
}

/// Whose a record is: of who has its account when it starts; one that is spread may begin before anybody had it.
fn owner<'r>(roots: &'r BTreeMap<String, Root>, slot: u16, row: &Row) -> Option<&'r Root> {
    let account = &row.series.account;
    let at = |at: i64| roots.values().find(move |root| root.slot == slot && root.has_member(account, at));
    let known = roots.values().find(|root| root.slot == slot && root.names(account))?;
    let is_cut = known.meter_of(&row.series).is_ok_and(|meter| is_spread(meter, row.start, row.end));
    at(row.start).or_else(|| is_cut.then(|| at(row.end - 1))?)
}

fn count(roots: &mut BTreeMap<String, Root>, slot: u16, row: &Row, name: &str, effect: Option<Effect>) -> Verdict {
    let account = &row.series.account;
    let known = roots.values().find(|root| root.slot == slot && root.names(account));
    if let Some(meter) = known.and_then(|root| root.meter_of(&row.series).ok().cloned())
        && is_spread(&meter, row.start, row.end)
    {
        let verdict =
            count_spread(roots, slot, &meter, (row, name), effect.unwrap_or_else(|| Effect::of(&meter, row)).records);
        return verdict.map_or_else(Verdict::Refused, |late| Verdict::Accepted { late });
    }
    let owner = |root: &&mut Root| root.slot == slot && root.has_member(&row.series.account, row.start);
    roots.values_mut().find(owner).map_or(Verdict::Refused("UNKNOWN_ACCOUNT"), |root| root.count(row, name, effect))
}

/// All parts of a record that is spread, or none: each counts as one of its own time, with whoever has the account
/// then.
fn count_spread(
    roots: &mut BTreeMap<String, Root>,
    slot: u16,
    meter: &Value,
    (row, name): (&Row, &str),
    records: i64,
) -> Result<bool, &'static str> {
    let account = &row.series.account;
    owner(roots, slot, row).ok_or("UNKNOWN_ACCOUNT")?;
    check_sign(meter, row)?;
    let moves: Vec<i64> =
        roots.values().filter(|root| root.slot == slot).flat_map(|root| root.moves(account)).collect();
    let mut indexes = Vec::new();
    for (at, value, is_first) in daily_parts(meter, &exact(&row.quantity), (row.start, row.end), &moves)? {
        let owner = roots.values().find(|root| root.slot == slot && root.has_member(account, at));
        let owner = owner.ok_or("UNKNOWN_ACCOUNT")?;
        owner.late(at)?;
        indexes.push((
            text(&owner.hierarchy["customer"], "").to_owned(),
            at,
            Effect { value, records: if is_first { records } else { 0 } },
        ));
    }
    if indexes
        .iter()
        .any(|(root, at, part)| roots[root].takes_too_much(meter, &Row { start: *at, ..row.clone() }, &part.value))
    {
        return Err("CORRECTION_TOO_LARGE");
    }
    let mut late = false;
    for (index, (root, at, part)) in indexes.into_iter().enumerate() {
        let own = Row { start: at, end: at, quantity: shown(&part.value), ..row.clone() };
        let root = roots.get_mut(&root).expect("found just before");
        late |= root.add(meter, &own, name, part);
        // To its sender it is one record.
        root.accepted += usize::from(index == 0);
    }
    Ok(late)
}

/// The terms of a cycle after a contract's end: its taxes, and the stages that apply them. Years count from the
/// customer's `first` cycle again.
fn taxes_after(ended: &Value, cycle: &str, first: Cycle) -> Value {
    let is_due = |clause: &&Value| clause["mechanism"] == "tax" && in_force(clause, cycle);
    let taxes = Vec::from_iter(list(ended, "clauses").iter().filter(is_due));
    let stages = if taxes.is_empty() { &Value::Null } else { &ended["stages"] };
    json!({ "customer": ended["customer"], "effective": cycle_name(first), "clauses": taxes, "stages": stages })
}
