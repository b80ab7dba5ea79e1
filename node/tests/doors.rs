//! Runs every check of `tests/doors` against this build: HTTP, tokens, TLS, the audit log and the Python package.
//!
//! Each test starts its own cluster, so the tests can run side by side.

#[path = "../../tests/support/skip.rs"]
mod skip;

use std::process::Command;

/// The check that sends generated requests to the operations of the OpenAPI description.
const FUZZING: &[&str] = &["c07_"];

/// Random requests for each operation, besides the boundary cases. The script's default of 200 suits a release build.
const EXAMPLES: &str = "25";

/// The check that creates thousands of accounts, which would slow down other checks on its cluster.
const PAGING: &[&str] = &["c10_"];

/// Checks that spend most of their time waiting for nodes to stop, start or notice a fault.
const FAULTS: &[&str] = &["c15_", "c16_", "c22_", "c28_", "c29_", "cut_off"];

fn run(flags: &[&str], checks: &[&str]) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/doors");
    let mut command = Command::new("python3");
    // The soak sets this variable, for every route and the largest customer.
    let sample = std::env::var_os("RECKONER_SEEDS").is_none().then_some("--sample");
    command.arg(script).args(sample).args(flags).arg(env!("CARGO_BIN_EXE_reckoner")).args(checks);
    if std::env::var_os("EXAMPLES").is_none() {
        command.env("EXAMPLES", EXAMPLES);
    }
    let output = command.output().expect("python3 is installed");
    let report = String::from_utf8_lossy(&output.stdout);
    skip::relay(&report);
    assert!(output.status.success(), "{report}{}", String::from_utf8_lossy(&output.stderr));
    print!("{report}");
}

#[test]
fn generated_requests_get_documented_responses() {
    run(&[], FUZZING);
}

#[test]
fn pages_of_a_large_customer_hold_each_row_once() {
    run(&[], PAGING);
}

#[test]
fn the_api_withstands_node_and_network_faults() {
    run(&[], FAULTS);
}

/// Runs all other checks, so a new check needs no entry in this file.
#[test]
fn the_doors_let_in_who_may_come_in() {
    run(&["--except"], &[FUZZING, PAGING, FAULTS].concat());
}
