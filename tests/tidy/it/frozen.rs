//! Keeps the code of machine versions 1 to 3 small, and apart from the current code.

use crate::tidy::{expect_none, imports, sources};

const FOLDER: &str = "shard/src/machine/v3/";
const LINES_MAX: usize = 4_000;

/// The files that hold its state, read its snapshots and pages, or drive a shard until its upgrade.
const USERS: &[&str] = &[
    "shard/src/machine/changes/revision.rs",
    "shard/src/machine/encoding/snapshot_slot.rs",
    "shard/src/machine/pages/issued_month.rs",
    "shard/src/machine/record/roots.rs",
    "shard/src/machine/state.rs",
    "node/cluster/src/background/invoicing/cycle_clock.rs",
    "node/cluster/src/peers/resources.rs",
    "node/cluster/src/replica/due_work.rs",
    "node/cluster/src/replica/plain_folds.rs",
];

fn is_test(path: &str) -> bool {
    path.contains("/tests/") || path.ends_with("_test.rs")
}

#[test]
fn the_frozen_code_does_not_grow() {
    let frozen = sources().into_iter().filter(|source| source.under(FOLDER) && !is_test(&source.path));
    let lines: usize = frozen.map(|source| source.lines.len()).sum();
    assert!((1..=LINES_MAX).contains(&lines), "{FOLDER} has {lines} lines");
}

#[test]
fn few_files_use_the_frozen_code() {
    let may_use = |path: &str| path.starts_with(FOLDER) || is_test(path) || USERS.contains(&path);
    let importers = imports().into_iter().filter(|(_, targets)| targets.iter().any(|file| file.starts_with(FOLDER)));
    let mut found = Vec::from_iter(importers.map(|(path, _)| path).filter(|path| !may_use(path)));
    for source in sources().iter().filter(|source| source.under("shard/") || source.under("node/")) {
        let has = |words: &[&str]| source.product().any(|(_, line)| words.iter().any(|word| line.contains(word)));
        let is_inside = source.under(FOLDER) || is_test(&source.path);
        if has(&["machine::v3"]) && !may_use(&source.path) || has(&["plain_root::", "lz4_flex"]) && !is_inside {
            found.push(source.path.clone());
        }
    }
    expect_none("current code works on customer records, and leaves plain rows and cohorts to machine/v3", found);
}
