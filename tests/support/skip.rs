//! Finds the tools that a test needs beyond those in README.md, and reports checks that cannot run on this machine.
//!
//! The tests of several crates include this file by its path. `tools.py` does the same for Python tests.

#![allow(dead_code, reason = "each crate that includes this file uses a part of it")]

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

/// A command that runs an optional program. Reports the program as missing if it is not on the `PATH`.
#[track_caller]
pub fn program(name: &str) -> Option<Command> {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file());
    if path.is_none() {
        missing_tool(&format!("{name} is not installed"));
    }
    path.map(Command::new)
}

/// A command that runs a Python which can import `tools` and these modules. Reports a module that is missing or old.
#[track_caller]
pub fn python_with(modules: &[&str]) -> Option<Command> {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().map(|folder| folder.join("tests/support"));
    let support = folders.find(|folder| folder.join("tools.py").is_file()).expect("the crate lies in the workspace");
    let python = || {
        let mut command = Command::new("python3");
        command.arg("-B").env("PYTHONPATH", &support);
        command
    };

    let probe = python().args(["-m", "tools"]).args(modules).output().expect("the tests need Python 3.11 or later");
    assert!(probe.status.success(), "{}", String::from_utf8_lossy(&probe.stderr));
    let why = String::from_utf8_lossy(&probe.stdout);
    if !why.is_empty() {
        missing_tool(why.trim());
        return None;
    }
    Some(python())
}

/// Reports that the current test leaves out a check, because a tool or a permission is missing.
///
/// # Panics
/// When `RECKONER_REQUIRE_TOOLS` is set, as it is in CI.
#[track_caller]
pub fn missing_tool(why: &str) {
    assert!(std::env::var_os("RECKONER_REQUIRE_TOOLS").is_none(), "RECKONER_REQUIRE_TOOLS is set, but {why}");
    announce(why);
}

/// Reports the `SKIPPED` lines in the output of a child process as skips of the current test.
#[track_caller]
pub fn relay(output: &str) {
    for why in output.lines().filter_map(|line| line.strip_prefix("SKIPPED ")) {
        missing_tool(why);
    }
}

/// Prints `SKIPPED <test>: <why>`. It does not use `eprintln!`, whose output is hidden when the test passes.
pub fn announce(why: &str) {
    let line = format!("SKIPPED {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is writable");
}
