//! Reports checks that cannot run on this machine. The tests of several crates include this file by its path.

use std::io::Write as _;

/// Reports that the current test leaves out a check, because a tool or a permission is missing.
///
/// # Panics
/// When `RECKONER_REQUIRE_TOOLS` is set, as it is in CI.
#[track_caller]
pub fn missing_tool(why: &str) {
    assert!(std::env::var_os("RECKONER_REQUIRE_TOOLS").is_none(), "RECKONER_REQUIRE_TOOLS is set, but {why}");
    announce(why);
}

/// Prints `SKIPPED <test>: <why>`. It does not use `eprintln!`, whose output is hidden when the test passes.
pub fn announce(why: &str) {
    let line = format!("SKIPPED {}: {why}\n", std::thread::current().name().unwrap_or("a test"));
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is writable");
}
