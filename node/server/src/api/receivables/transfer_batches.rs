//! Books the transfers of one payer and day together. Each change unpacks the payer's whole ledger, so one change
//! for each transfer would make an import quadratic.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::routing::books::{self, BooksChange};
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::refusal::Refusal;
use reckoner_ledger::action::{BankTransfer, PayerAction, SlotAction};
use reckoner_ledger::day::Day;
use reckoner_runtime::error::ApiError;
use reckoner_shard::machine::command::Done;

/// Like [`books::change_all`], for changes with the dates of their bank statement entries. A batch that is refused is
/// halved until the refusal is that of one transfer.
pub async fn change_all(
    context: &Arc<Context>,
    changes: Vec<(BooksChange, Day)>,
) -> Result<Vec<Result<Done, Refusal>>, ApiError> {
    let (mut batches, mut of_payer) = (Vec::<Vec<usize>>::new(), BTreeMap::new());
    let (changes, days): (Vec<BooksChange>, Vec<Day>) = changes.into_iter().unzip();
    for (at, (_, action)) in changes.iter().enumerate() {
        let batch = match action {
            SlotAction::Payer { root, payer, action: PayerAction::Transfer { .. } } => {
                *of_payer.entry((root, payer, days[at])).or_insert(batches.len())
            }
            _ => batches.len(),
        };
        batches.resize_with(batches.len().max(batch + 1), Vec::new);
        batches[batch].push(at);
    }

    let mut results = vec![Ok(Done::Unchanged); changes.len()];
    while !batches.is_empty() {
        let change = |batch: &Vec<usize>| dated(joined(&changes, batch), days[batch[0]]);
        let outcomes = books::change_all(context, batches.iter().map(change).collect()).await?;
        for (batch, outcome) in std::mem::take(&mut batches).into_iter().zip(outcomes) {
            match outcome {
                Err(_) if batch.len() > 1 => {
                    batches.extend(batch.chunks(batch.len().div_ceil(2)).map(<[usize]>::to_vec))
                }
                outcome => batch.into_iter().for_each(|at| results[at] = outcome.clone()),
            }
        }
    }
    Ok(results)
}

fn dated((slot, mut change): BooksChange, day: Day) -> BooksChange {
    if let SlotAction::Payer { action, .. } | SlotAction::OfPayment { action, .. } = &mut change {
        *action = PayerAction::Dated(day, Box::new(action.clone()));
    }
    (slot, change)
}

fn joined(changes: &[BooksChange], batch: &[usize]) -> BooksChange {
    let transfer = |at: &usize| match changes[*at].1.clone() {
        SlotAction::Payer { action: PayerAction::Transfer { entry, amount, items }, .. } => {
            Some(BankTransfer { entry, amount, items })
        }
        _ => None,
    };
    match &changes[batch[0]] {
        (_, SlotAction::Payer { root, payer, .. }) if batch.len() > 1 => {
            books::of_payer(root, payer, PayerAction::Transfers(batch.iter().filter_map(transfer).collect()))
        }
        single => single.clone(),
    }
}
