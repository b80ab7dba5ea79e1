//! Runs one module of Python tests in a folder of `tests` against this build.

use std::process::Command;

pub fn run(folder: &str, module: &str) {
    let output = Command::new("python3")
        .args(["-B", "-m", "unittest", "discover", "--verbose", "--pattern", &format!("{module}.py")])
        .current_dir(format!("{}/../tests/{folder}", env!("CARGO_MANIFEST_DIR")))
        .env("RECKONER_BINARY", env!("CARGO_BIN_EXE_reckoner"))
        .env("PYTHONPATH", "../compatibility")
        .output()
        .expect("these tests need python3, version 3.11 or later");
    let report = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{report}");
    report.lines().filter(|line| line.contains("skipped '")).for_each(|line| eprintln!("{line}"));
}
