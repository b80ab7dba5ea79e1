//! Runs the tests of `tests/finance` against this build: Stripe, email, bank files, reports, sellers and changes.

#[path = "python/unittest.rs"]
mod unittest;

fn run(module: &str) {
    unittest::run("finance", module);
}

#[test]
fn cards_are_charged_through_stripe() {
    run("test_stripe");
}

#[test]
fn customers_get_email() {
    run("test_mail");
}

#[test]
fn bank_files_are_read_and_written_as_banks_do() {
    run("test_bank");
}

#[test]
fn receivables_and_revenue_are_reported() {
    run("test_reports");
}

#[test]
fn commitments_are_forecast_and_explained() {
    run("test_commitments");
}

#[test]
fn tax_follows_the_address_of_the_sale() {
    run("test_tax_address");
}

#[test]
fn every_bill_is_in_the_receivables() {
    run("test_receivables");
}

#[test]
fn the_books_are_closed() {
    run("test_books");
}

#[test]
fn invoice_numbers_appear_beside_bill_ids() {
    run("test_invoice_numbers");
}

#[test]
fn sellers_earn_what_buyers_pay() {
    run("test_sellers");
}

#[test]
fn customers_serve_themselves() {
    run("test_customer_page");
}

#[test]
fn links_show_records_only_if_they_allow_it() {
    run("test_customer_records");
}

#[test]
fn sellers_serve_themselves() {
    run("test_seller_access");
}

#[test]
fn simultaneous_changes_are_kept_and_previews_match() {
    run("test_changes");
}

#[test]
fn retroactive_amendments_bill_the_difference() {
    run("test_amendments");
}

#[test]
fn a_token_for_one_customer_leaves_the_others_alone() {
    run("test_restricted_tokens");
}

#[test]
fn prices_change_on_their_dates() {
    run("test_dated_prices");
}

#[test]
fn costs_by_day_add_up_to_the_bills() {
    run("test_costs");
}

#[test]
fn bills_lead_to_their_records() {
    run("test_drill_down");
}

#[test]
fn records_are_retracted_and_backfilled_once() {
    run("test_repairs");
}

#[test]
fn compact_invoices_have_one_line_for_each_price() {
    run("test_compact_invoices");
}

#[test]
fn later_actions_leave_invoices_intact() {
    run("test_open_items");
}

#[test]
fn sales_tax_follows_the_address() {
    run("test_sales_tax");
}

#[test]
fn one_call_signs_a_self_serve_customer_up() {
    run("test_sign_up");
}

#[test]
fn subscriptions_have_tiers_trials_add_ons_and_events() {
    run("test_subscriptions");
}

#[test]
fn everyday_changes_work_together() {
    run("test_self_serve");
}

#[test]
fn a_test_clock_does_the_work_that_falls_due() {
    run("test_clock");
}

#[test]
fn the_api_pages_lists_and_replays_keyed_requests() {
    run("test_api_conventions");
}

#[test]
fn a_new_version_keeps_what_it_omits() {
    run("test_omitted_keys");
}

#[test]
fn floors_have_their_defaults_and_export_as_signed() {
    run("test_floors");
}

#[test]
fn the_example_application_lives_through_14_months() {
    run("test_example_app");
}

#[test]
fn usage_is_authorized_within_caps() {
    run("test_authorizations");
}

#[test]
fn age_changes_no_call_and_no_automatic_action() {
    run("test_age");
}

#[test]
fn customers_leave_without_losing_charges_or_leaking_data() {
    run("test_offboarding");
}

#[test]
fn a_quote_is_the_bill() {
    run("test_quotes");
}

#[test]
fn calls_edit_holdings() {
    run("test_holdings");
}

#[test]
fn usage_has_days_and_corrections_know_their_records() {
    run("test_days");
}

#[test]
fn every_cent_of_a_wallet_is_accounted_for() {
    run("test_wallets");
}

#[test]
fn reservations_are_billed_reported_and_amortised() {
    run("test_reservations");
}

#[test]
fn a_bill_explains_its_change_and_its_savings() {
    run("test_analysis");
}
