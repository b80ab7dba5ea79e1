//! Runs the tests of `tests/compatibility` against this build: data and programs of the releases, and deployment.

use std::process::Command;

fn run(module: &str) {
    let output = Command::new("python3")
        .args(["-B", "-m", "unittest", module])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/compatibility"))
        .env("RECKONER_BINARY", env!("CARGO_BIN_EXE_reckoner"))
        .output()
        .expect("these tests need python3, version 3.11 or later");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[test]
fn the_data_of_every_release_opens_and_its_bills_verify() {
    run("test_releases");
}

#[test]
fn programs_of_release_db8d293_work_and_its_data_is_left_alone() {
    run("test_db8d293");
}

#[test]
fn probes_reflection_and_the_demo_answer() {
    run("test_deployment");
}
