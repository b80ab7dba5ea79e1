//! Public modules keep the paths that they were released with, whichever folder holds their files.

#![allow(unused_imports, reason = "the check is that these imports compile")]

use reckoner_client::cli::{
    access as _, accounts as _, against as _, backup as _, bank as _, bill_table as _, bills as _, catalogue as _,
    checks as _, close as _, cluster as _, diff as _, documents as _, endpoints as _, events as _, export as _,
    import as _, instruments as _, journal as _, nodes as _, output as _, payer_books as _, payments as _,
    printed as _, push as _, push_arguments as _, schema as _, shards as _, signals as _, simulate as _,
    subscriptions as _, usage as _, verify as _, work as _,
};
use reckoner_node::api::{
    accounts as _, backup as _, bills as _, catalogue as _, cluster as _, documents as _, guard as _, health as _,
    internal as _, issued as _, metrics as _, nodes as _, server as _, usage as _,
};
use reckoner_node::drive::{
    backfill as _, bookkeeper as _, clock_watch as _, cycle_clock as _, document_sweep as _, job_runner as _,
    rebalancer as _, rebuild as _, replica_manager as _, slot_migration as _, supervisor as _,
};
use reckoner_shard::billing::{
    attribute as _, bill as _, billing_run as _, blend as _, choose as _, codec as _, cycle as _, deficit as _,
    derived as _, difference as _, draft as _, explain as _, fold as _, grants as _, history as _, input as _,
    kind as _, measure as _, overview as _, paid_terms as _, plain_bill as _, plan_purchases as _, plan_terms as _,
    pro_forma as _, refund as _, return_stage as _, returned as _, stage as _, stage_amount as _, stage_charge as _,
    stage_commitment as _, stage_rate as _, stage_waiver as _, unbillable as _, usage_stage as _, view as _,
    year_ladders as _, year_terms as _, year_to_date as _,
};
use reckoner_shard::books::{
    action as _, bank_entry as _, burst as _, day as _, event as _, event_text as _, feed as _, instrument as _,
    journal as _, ledger as _, page as _, payer as _, payer_table as _, payment as _, reference as _, sepa as _,
    session as _, slot_books as _, tasks as _, watch as _,
};
use reckoner_shard::machine::{
    admissible as _, amendment as _, apply as _, archive as _, billing_runs as _, books_query as _, catalogues as _,
    codec as _, command as _, contents as _, cycles as _, digest as _, due as _, enrolment as _, epochs as _,
    fold_source as _, halted as _, hierarchies as _, history as _, ingest as _, level_outbox as _, limits as _,
    plain_close as _, plain_fold as _, plain_root as _, producers as _, query as _, roots as _, simulate as _,
    slot_migration as _, snapshot as _, state as _, totals as _, wire as _, wire_pages as _, wire_plain as _,
    wire_state as _,
};
