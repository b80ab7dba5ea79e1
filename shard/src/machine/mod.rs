//! The machine: `(state, stamped entry, the blobs it names) -> outcomes`. Entries and outcomes as data and as bytes,
//! the state, its views and snapshots.

pub mod admissible;
pub mod amendment;
pub mod apply;
pub mod archive;
pub mod billing_runs;
mod bookkeeping;
pub mod books_query;
pub mod catalogues;
pub mod codec;
pub mod command;
mod compact;
pub mod contents;
mod counting;
pub mod cycles;
pub mod digest;
pub mod due;
pub mod enrolment;
pub mod epochs;
mod first_use;
pub mod fold_source;
pub mod halted;
pub mod hierarchies;
pub mod history;
mod id_memory;
pub mod ingest;
mod later_draws;
pub mod level_outbox;
mod level_transfer;
pub mod limits;
mod migration_table;
pub mod plain_close;
pub mod plain_fold;
mod plain_page;
pub mod plain_root;
pub mod producers;
pub mod query;
mod record;
mod root_row;
pub mod roots;
pub mod simulate;
pub mod slot_migration;
pub mod snapshot;
mod snapshot_cycles;
mod snapshot_rows;
mod snapshot_slot;
pub mod state;
mod target;
mod timetable;
pub mod totals;
mod transfer_table;
mod transfers;
mod versions;
mod window;
pub mod wire;
mod wire_moves;
pub mod wire_pages;
pub mod wire_plain;
pub mod wire_state;
mod wire_values;

#[cfg(test)]
mod billing_runs_test;
#[cfg(test)]
mod charges_test;
#[cfg(test)]
mod deduplication_test;
#[cfg(test)]
mod dependents_test;
#[cfg(test)]
mod documents_test;
#[cfg(test)]
mod extremes_draw;
#[cfg(test)]
mod extremes_test;
#[cfg(test)]
mod golden_test;
#[cfg(test)]
mod halted_test;
#[cfg(test)]
mod history_test;
#[cfg(test)]
mod injected_bugs_test;
#[cfg(test)]
mod kinds_test;
#[cfg(test)]
mod level_transfer_test;
#[cfg(test)]
mod machine_test;
#[cfg(test)]
mod measure_test;
#[cfg(test)]
mod observation_test;
#[cfg(test)]
mod own_rules_test;
#[cfg(test)]
mod plain_test;
#[cfg(test)]
mod plan_returns_test;
#[cfg(test)]
mod random_usage_test;
#[cfg(test)]
mod refused_charges_test;
#[cfg(test)]
mod returns_test;
#[cfg(test)]
mod slot_migration_test;
#[cfg(test)]
mod spread_test;
#[cfg(test)]
mod test_bill_store;
#[cfg(test)]
mod test_shard;
#[cfg(test)]
mod transfers_test;
#[cfg(test)]
mod work_measure_test;
#[cfg(test)]
mod year_returns_test;
