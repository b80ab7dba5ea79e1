//! The quick part of `tests/doors` against this build: HTTP, tokens, TLS and the audit log, as others meet them.

use std::process::Command;

#[test]
fn the_doors_let_in_who_may_come_in() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/doors");
    let Ok(output) = Command::new("python3").args([script, "--quick", env!("CARGO_BIN_EXE_reckoner")]).output() else {
        return eprintln!("skipped: there is no python3");
    };
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}
