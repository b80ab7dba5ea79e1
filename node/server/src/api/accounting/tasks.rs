//! Finds the work in some slots that should be done before a period is locked.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::AccountId;
use reckoner_render::books::period::DayRange;
use reckoner_render::books::reports::TASK_CUSTOMERS;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{BooksPartReply, BooksPartRequest, OpenTask};

use crate::api::reports::slots::{LEDGER_PART_CUSTOMERS, SlotScan};

pub async fn compute(context: &Arc<Context>, request: BooksPartRequest) -> Result<BooksPartReply, ApiError> {
    let period: DayRange = request.period.parse().map_err(ApiError::of_client)?;
    let scan = SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?;
    let find = move |scan: &SlotScan| BooksPartReply {
        slots: scan.slot_count(),
        tasks: tasks_of(scan, period),
        ..BooksPartReply::default()
    };
    scan.on_worker(find).await
}

fn tasks_of(scan: &SlotScan, period: DayRange) -> Vec<OpenTask> {
    let (end, mut tasks) = (period.last.plus(1).start(), BTreeMap::<&str, OpenTask>::new());
    let mut add = |kind, customer: Option<&AccountId>| {
        let task = tasks.entry(kind).or_default();
        task.count += 1;
        task.customers.extend(customer.filter(|_| task.customers.len() < TASK_CUSTOMERS).map(ToString::to_string));
    };
    if scan.now < end {
        add("not_ended", None);
    }
    for data in scan.slots() {
        for root in data.roots.iter() {
            let (cycle, name) = (root.closing().unwrap_or(root.open()), Some(root.name()));
            match root.calendar().period(cycle) {
                days if root.is_after_end(cycle) || days.from >= end => {}
                days => add(if days.until <= end { "open_cycles" } else { "running_cycles" }, name),
            }
            if root.oldest_late_cycle().is_some_and(|cycle| cycle.start() < end) {
                add("late_usage", name);
            }
        }
        let unpriced =
            data.unpriced_cycles().filter(|(_, cycle, _)| cycle.start() < end).map(|(customer, ..)| customer);
        let mut unpriced = Vec::from_iter(unpriced);
        unpriced.dedup();
        unpriced.into_iter().for_each(|customer| add("unpriced_usage", Some(customer)));
        data.books.unplaced().filter(|entry| entry.day <= period.last).for_each(|_| add("unmatched_entries", None));
    }
    tasks.into_iter().map(|(kind, task)| OpenTask { kind: kind.to_owned(), ..task }).collect()
}
