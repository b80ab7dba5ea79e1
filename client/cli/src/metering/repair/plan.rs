//! The records that a repair would send, their application, and the report of both.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::Quantity;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, Hierarchy, UsageRow};
use serde::Serialize;
use serde_json::json;

use super::history::describe;
use super::selection::is_closed;
use super::sending::{Outcome, RECORDS_PER_CALL, Repair};
use crate::Exit;
use crate::output::{Out, count, printable, shell_word};

/// The records that could not be repaired and are named. More are only counted.
const PROBLEMS_LISTED: usize = 20;

/// Why a selected row needs no record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Skip {
    Retracted,
    Newer,
    Backfilled,
    Cancelled,
    NoValue,
    Correction,
    AlreadySent,
    ClosedCycle,
    BeforeMeter,
}

impl Skip {
    fn reason(self) -> &'static str {
        match self {
            Skip::Retracted => "already retracted",
            Skip::Newer => "arrived after this command first ran; add --include-newer unless they are the true records",
            Skip::Backfilled => "already backfilled",
            Skip::Cancelled => "cancelled by corrections",
            Skip::NoValue => "no value for the quantity",
            Skip::Correction => "corrections that do not apply to the new meter",
            Skip::AlreadySent => "not before the first record that the account's sender sent to the new meter",
            Skip::ClosedCycle => "in a closed cycle; write them with --out, and price them with 'reckoner simulate'",
            Skip::BeforeMeter => "in a cycle whose catalogue does not have the new meter",
        }
    }
}

/// What one record adds to the counters.
pub(super) struct Effect {
    pub cycle: CycleId,
    pub meter: String,
    /// `None` if the meter's records do not add up.
    pub quantity: Option<Quantity>,
}

/// One customer's part of a repair.
#[derive(Default)]
pub(super) struct Plan {
    /// In the order in which they must count.
    pub records: Vec<UsageRow>,
    effects: Vec<Effect>,
    notes: Notes,
}

#[derive(Default)]
struct Notes {
    skipped: BTreeMap<Skip, usize>,
    failed: usize,
    problems: Vec<String>,
    warnings: Vec<String>,
}

impl Notes {
    fn fail(&mut self, problem: String) {
        self.failed += 1;
        self.problems.extend((self.problems.len() < PROBLEMS_LISTED).then_some(problem));
    }
}

impl Plan {
    pub fn add(&mut self, record: UsageRow, effect: Effect) {
        self.records.push(record);
        self.effects.push(effect);
    }

    pub fn skip(&mut self, why: Skip) {
        *self.notes.skipped.entry(why).or_default() += 1;
    }

    pub fn fail(&mut self, row: &ArchivedRecord, why: &str) {
        self.notes.fail(format!("{}: {}", describe(row), printable(why)));
    }

    /// Notes that the archive lacks records, which gives the exit code of a difference.
    pub fn warn(&mut self, warning: String) {
        self.notes.warnings.push(warning);
    }
}

/// Plans a repair from the archive's present rows.
pub(super) trait Planner {
    async fn plan(&self, client: &Client, customer: &Hierarchy) -> Result<Plan, Error>;
}

/// The records of one customer, cycle and meter.
#[derive(Serialize)]
struct Total {
    customer: String,
    cycle: CycleId,
    meter: String,
    records: usize,
    quantity: Option<Quantity>,
    closed: bool,
}

/// Where the records of a run go.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Preview,
    Apply,
    File,
}

pub(super) struct Report {
    repair: Repair,
    mode: Mode,
    totals: BTreeMap<(String, CycleId, String), Total>,
    notes: Notes,
    is_interrupted: bool,
}

impl Report {
    pub fn new(repair: Repair, mode: Mode) -> Report {
        Report { repair, mode, totals: BTreeMap::new(), notes: Notes::default(), is_interrupted: false }
    }

    pub fn add(&mut self, customer: &Hierarchy, plan: Plan) {
        plan.effects.iter().for_each(|effect| self.add_effect(customer, effect));
        self.add_notes(plan.notes);
    }

    fn add_effect(&mut self, customer: &Hierarchy, effect: &Effect) {
        let (name, cycle, meter) = (&customer.customer, effect.cycle, &effect.meter);
        let total = self.totals.entry((name.clone(), cycle, meter.clone())).or_insert_with(|| Total {
            customer: name.clone(),
            cycle,
            meter: meter.clone(),
            records: 0,
            quantity: Some(Quantity::ZERO),
            closed: is_closed(customer, cycle),
        });
        total.records += 1;
        total.quantity = total.quantity.zip(effect.quantity).and_then(|(sum, more)| sum.checked_add(more));
    }

    fn add_notes(&mut self, notes: Notes) {
        notes.skipped.into_iter().for_each(|(why, rows)| *self.notes.skipped.entry(why).or_default() += rows);
        self.notes.failed += notes.failed - notes.problems.len();
        notes.problems.into_iter().for_each(|problem| self.notes.fail(problem));
        self.notes.warnings.extend(notes.warnings);
    }

    /// Whether rows were selected for nothing, because their cycles are closed or lack the meter, or none has a value.
    fn is_out_of_reach(&self) -> bool {
        let is_unreachable = |why: &Skip| matches!(why, Skip::ClosedCycle | Skip::BeforeMeter | Skip::NoValue);
        self.totals.is_empty() && !self.notes.skipped.is_empty() && self.notes.skipped.keys().all(is_unreachable)
    }

    pub fn print(&self, out: &Out) -> Exit {
        let records: usize = self.totals.values().map(|total| total.records).sum();
        let customers = BTreeSet::from_iter(self.totals.values().map(|total| &total.customer)).len();
        let Notes { skipped, failed, problems, warnings } = &self.notes;
        if out.is_json() {
            out.json(&json!({
                "applied": self.mode == Mode::Apply, "records": records, "customers": customers,
                "totals": Vec::from_iter(self.totals.values()), "skipped": skipped, "failed": failed,
                "problems": problems, "warnings": warnings,
            }));
        } else if records > 0 {
            let rows = self.totals.values().map(|total| self.cells(total)).collect();
            out.table(&["customer", "cycle", "meter", "records", "quantity", ""], &[3, 4], rows);
        }

        let (verb, what) =
            (self.repair.verb(), format!("{} of {}", count(records, "record"), count(customers, "customer")));
        out.line(&match self.mode {
            _ if records == 0 && *failed == 0 && !self.is_interrupted => format!("nothing to {verb}"),
            Mode::Preview => format!("would {verb} {what}; nothing was sent, so add --apply"),
            Mode::Apply => format!("{verb}ed {what}"),
            Mode::File => format!("wrote {what}; nothing was sent"),
        });
        skipped
            .iter()
            .for_each(|(why, rows)| out.line(&format!("skipped {}: {}", count(*rows, "record"), why.reason())));
        warnings.iter().for_each(|warning| out.warn(warning));
        problems.iter().for_each(|problem| out.error(problem));
        if *failed > 0 {
            out.say(&format!("{} cannot be {verb}ed; the others are not affected", count(*failed, "record")));
        }
        if let Some(total) = self.totals.values().find(|total| total.closed && self.mode == Mode::Apply) {
            let (customer, cycle) = (shell_word(&total.customer), total.cycle);
            out.next(&format!(
                "reckoner bills issue --customer {customer} --cycle {cycle}, or wait for the next close"
            ));
        }
        match (*failed > 0 || self.is_out_of_reach(), warnings.is_empty()) {
            (true, _) => Exit::Failed,
            (false, false) => Exit::Differences,
            (false, true) => Exit::Ok,
        }
    }

    fn cells(&self, total: &Total) -> Vec<String> {
        let quantity = total.quantity.map(|quantity| quantity.to_string()).unwrap_or_default();
        let note = if total.closed && self.mode != Mode::File { "closed: gets a correction bill" } else { "" };
        let (customer, meter) = (total.customer.clone(), total.meter.clone());
        vec![customer, total.cycle.to_string(), meter, total.records.to_string(), quantity, note.to_owned()]
    }
}

/// Plans all customers before anything is sent, so that a rejection changes nothing. Only one customer's plan is in
/// memory, so each is planned again when its turn comes.
pub(super) async fn run(
    client: &Client,
    (repair, planner): (Repair, &impl Planner),
    customers: Vec<Hierarchy>,
    applies: bool,
    out: &Out,
) -> Result<Exit, Error> {
    if applies && !client.keeps_properties().await? {
        return Err(Error::invalid(
            "the usage archive is not recording, so a later run could not tell what this one has sent; resume it with \
             'reckoner archive set'",
        ));
    }
    let (mut report, mut affected) =
        (Report::new(repair, if applies { Mode::Apply } else { Mode::Preview }), Vec::new());
    for customer in customers {
        let plan = planner.plan(client, &customer).await?;
        if applies && !plan.records.is_empty() {
            affected.push(customer);
        } else {
            report.add(&customer, plan);
        }
    }
    for customer in affected {
        if let Err(error) = apply(client, planner, &customer, &mut report).await {
            report.is_interrupted = true;
            report.print(out);
            out.say("the run stopped early; it is safe to run the same command again");
            return Err(error);
        }
    }
    Ok(report.print(out))
}

async fn apply(
    client: &Client,
    planner: &impl Planner,
    customer: &Hierarchy,
    report: &mut Report,
) -> Result<(), Error> {
    let Plan { records, effects, notes } = planner.plan(client, customer).await?;
    report.add_notes(notes);
    let repeated = if report.repair == Repair::Retract { Skip::Retracted } else { Skip::Backfilled };
    for (records, effects) in records.chunks(RECORDS_PER_CALL).zip(effects.chunks(RECORDS_PER_CALL)) {
        let outcomes = report.repair.send(client, records).await?;
        for ((record, effect), outcome) in records.iter().zip(effects).zip(outcomes) {
            match outcome {
                Outcome::Counted => report.add_effect(customer, effect),
                Outcome::Duplicate => *report.notes.skipped.entry(repeated).or_default() += 1,
                Outcome::Rejected(why) => {
                    let original = record.corrects.as_ref().map(|id| format!(" for '{id}'")).unwrap_or_default();
                    let name = format!("record '{}'{original} of customer '{}'", record.id, customer.customer);
                    report.notes.fail(printable(&format!("{name}: {}: {}", why.reason, why.detail)));
                }
            }
        }
    }
    Ok(())
}
