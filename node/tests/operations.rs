//! Runs the tests of `tests/operations` against this build: backups, the audit log, secrets, alerts and proxies.

#[path = "python/unittest.rs"]
mod unittest;

fn run(module: &str) {
    unittest::run("operations", module);
}

#[test]
fn the_cluster_backs_itself_up() {
    run("test_backups");
}

#[test]
fn a_restored_cluster_waits() {
    run("test_restore");
}

#[test]
fn the_usage_archive_has_every_record_once() {
    run("test_archive");
}

#[test]
fn the_audit_log_lasts_and_has_true_results() {
    run("test_audit");
}

#[test]
fn the_cluster_secret_rotates() {
    run("test_secret");
}

#[test]
fn stuck_work_is_reported() {
    run("test_alerts");
}

#[test]
fn failures_are_reported_truthfully() {
    run("test_failures");
}

#[test]
fn private_data_stays_private() {
    run("test_privacy");
}

#[test]
fn a_rolled_back_node_loses_no_write() {
    run("test_rollback");
}

#[test]
fn outgoing_calls_use_a_proxy() {
    run("test_https");
}

#[test]
fn replicas_follow_zones_and_weights() {
    run("test_zones");
}
