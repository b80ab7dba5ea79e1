//! Runs the tests of `tests/finance` against this build: Stripe, email, bank files and the receivables reports.

use std::process::Command;

fn run(module: &str) {
    let output = Command::new("python3")
        .args(["-B", "-m", "unittest", "discover", "--verbose", "--pattern", &format!("{module}.py")])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/finance"))
        .env("RECKONER_BINARY", env!("CARGO_BIN_EXE_reckoner"))
        .env("PYTHONPATH", "../compatibility")
        .output()
        .expect("these tests need python3, version 3.11 or later");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{report}");
    report.lines().filter(|line| line.contains("skipped '")).for_each(|line| eprintln!("{line}"));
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
