//! The pages of docs/ against the binary: their sessions run as they stand, and their reference is complete. Links and
//! names of source files need no binary, so `tests/tidy/it/docs.rs` checks them.

#[path = "walkthrough/fields.rs"]
mod fields;
#[path = "walkthrough/reference.rs"]
mod reference;
#[path = "walkthrough/session.rs"]
mod session;

use session::{Comparison, check_page};

#[test]
fn a_first_bill_is_issued_by_command_and_over_http() {
    check_page("docs/manual/start.md", Comparison::Lines);
}

#[test]
fn usage_is_counted_corrected_and_priced_later() {
    check_page("docs/manual/usage.md", Comparison::Lines);
}

#[test]
fn prices_come_to_their_amounts_and_a_customer_switches_plans() {
    check_page("docs/manual/prices.md", Comparison::Lines);
}

#[test]
fn an_enterprise_deal_is_simulated_signed_and_billed() {
    check_page("docs/manual/contracts.md", Comparison::Lines);
}

#[test]
fn a_customer_signs_up_gets_grants_and_leaves() {
    check_page("docs/manual/customers.md", Comparison::Lines);
}

#[test]
fn an_invoice_is_issued_voided_corrected_and_credited() {
    check_page("docs/manual/invoices.md", Comparison::Lines);
}

#[test]
fn a_bill_is_paid_by_card() {
    check_page("docs/manual/payments.md", Comparison::Lines);
}

#[test]
fn the_books_are_closed() {
    check_page("docs/manual/books.md", Comparison::Lines);
}

#[test]
fn customers_migrate_from_an_old_bill_to_the_last_wave() {
    check_page("docs/manual/migration.md", Comparison::Lines);
}

#[test]
fn a_cluster_loses_a_node_and_grows() {
    // Ids of clusters, versions, clocks and the order of leaders differ from run to run.
    let unstable = &["initialized ", "cluster ", "NODE ", "SHARD ", "SLOTS ", "1  ", "128-255", "degraded", "healthy"];
    check_page("docs/manual/operating.md", Comparison::Fragments { unstable });
}

#[test]
fn files_of_other_programs_are_pushed() {
    check_page("docs/usage/files.md", Comparison::Lines);
}

#[test]
fn an_export_that_is_downloaded_again_replaces_its_totals() {
    check_page("docs/usage/restate.md", Comparison::Lines);
}

#[test]
fn prepaid_usage_is_authorized_and_billed_through_time() {
    check_page("docs/usage/authorize.md", Comparison::Lines);
}

#[test]
fn records_are_found_retracted_and_backfilled() {
    check_page("docs/usage/records.md", Comparison::Lines);
}

#[test]
fn documents_get_hints_and_change_in_part() {
    check_page("docs/pricing/documents.md", Comparison::Lines);
}

#[test]
fn recipes_come_to_their_amounts() {
    check_page("docs/pricing/recipes.md", Comparison::Lines);
}

#[test]
fn customers_come_as_rows_and_are_closed_together() {
    check_page("docs/customers/rules.md", Comparison::Lines);
}

#[test]
fn a_tax_rate_changes_for_all_customers() {
    check_page("docs/customers/shared-terms.md", Comparison::Lines);
}

#[test]
fn an_e_invoice_is_validated_and_printed() {
    check_page("docs/bills/papers.md", Comparison::Lines);
}

#[test]
fn the_journal_and_the_bills_are_exported() {
    check_page("docs/bills/accounting.md", Comparison::Lines);
}

#[test]
fn debits_go_to_the_bank_and_statements_come_back() {
    check_page("docs/payments/bank.md", Comparison::Lines);
}

#[test]
fn a_limit_is_told() {
    check_page("docs/payments/events.md", Comparison::Lines);
}

#[test]
fn a_seller_is_listed_and_paid() {
    check_page("docs/marketplace/guide.md", Comparison::Lines);
}

#[test]
fn a_partition_is_built_checked_and_takes_a_customer() {
    check_page("docs/migration/partitions.md", Comparison::Lines);
}

#[test]
fn settings_come_from_where_the_page_says() {
    check_page("docs/operate/settings.md", Comparison::Lines);
}

#[test]
fn tokens_are_made_used_revoked_and_audited() {
    check_page("docs/operate/access.md", Comparison::Lines);
}

#[test]
fn a_cluster_recovers_from_a_lost_majority() {
    check_page("docs/operate/recovery.md", Comparison::Lines);
}

#[test]
fn json_has_the_fields_that_the_page_shows() {
    check_page("docs/reference/command-line.md", Comparison::Lines);
}
