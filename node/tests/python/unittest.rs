//! Runs one module of Python tests in a folder of `tests` against this build.

#[path = "../../../tests/support/skip.rs"]
mod skip;

use std::process::Command;

/// The test that needs this variable may be skipped in CI too, because an old release is not an installable tool.
const OLD_RELEASE: &str = "RECKONER_DB8D293_BINARY";

pub fn run(folder: &str, module: &str) {
    let output = Command::new("python3")
        .args(["-B", "-m", "unittest", "discover", "--verbose", "--pattern", &format!("{module}.py")])
        .current_dir(format!("{}/../tests/{folder}", env!("CARGO_MANIFEST_DIR")))
        .env("RECKONER_BINARY", env!("CARGO_BIN_EXE_reckoner"))
        .env("PYTHONPATH", "../compatibility:../support")
        .output()
        .expect("these tests need python3, version 3.11 or later");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{report}");

    let skips: Vec<&str> = report.lines().filter(|line| is_skip(line)).collect();
    let has_run = report.lines().any(|line| line.starts_with("Ran ") && !line.starts_with("Ran 0 "));
    assert!(has_run || !skips.is_empty(), "{folder}/{module}.py ran no tests:\n{report}");
    for line in skips {
        if line.contains(OLD_RELEASE) {
            skip::announce(line.trim());
        } else {
            skip::missing_tool(line.trim());
        }
    }
}

/// Matches `test_x (module.Class.test_x) ... skipped 'why'`. A reason that has an apostrophe is in double quotes.
fn is_skip(line: &str) -> bool {
    line.contains("skipped '") || line.contains("skipped \"")
}
