//! Limits the size of the product's crates and folders, and keeps one import path for the core's types.

use std::collections::BTreeMap;

use crate::tidy::{PACKAGES, Source, expect_none, sources};

const CRATE_LINES_MAX: usize = 40_000;
const FOLDER_FILES_MAX: usize = 25;

fn product_sources() -> impl Iterator<Item = Source> {
    sources().into_iter().filter(|source| {
        let is_test = source.path.contains("tests/") || source.path.ends_with("_test.rs");
        !is_test && !source.under("bench/")
    })
}

#[test]
fn crates_stay_small() {
    let mut lines = BTreeMap::<&str, usize>::new();
    for source in product_sources() {
        let package = PACKAGES.iter().find(|(package, _)| source.under(&format!("{package}/src/")));
        *lines.entry(package.expect("product code lies in src").0).or_default() += source.product().count();
    }
    assert!(lines["shard"] > 10_000, "the lines are not counted");
    lines.retain(|_, lines| *lines > CRATE_LINES_MAX);
    assert!(lines.is_empty(), "split these crates by subject: {lines:?}");
}

#[test]
fn folders_stay_small() {
    let mut files = BTreeMap::<String, usize>::new();
    for source in product_sources() {
        let (folder, name) = source.path.rsplit_once('/').expect("a source lies in a folder");
        *files.entry(folder.to_owned()).or_default() += usize::from(!["mod.rs", "lib.rs"].contains(&name));
    }
    files.retain(|_, files| *files > FOLDER_FILES_MAX);
    assert!(files.is_empty(), "split these folders by subject: {files:?}");
}

#[test]
fn core_types_are_imported_from_the_core() {
    let paths = ["reckoner_shard::base", "reckoner_shard::usage"];
    let uses_one = |source: &Source| source.product().any(|(_, line)| paths.iter().any(|path| line.contains(path)));
    expect_none("import from reckoner_core", product_sources().filter(uses_one).map(|source| source.path).collect());
}

#[test]
fn the_shard_names_no_command() {
    let groups = ["reckoner", "accounts", "bank", "bills", "catalogue", "customers", "payers", "payments", "work"];
    let names_one =
        |line: &str| line.contains(" --") || groups.iter().any(|group| line.contains(&format!("'{group} ")));
    let mut found = Vec::new();
    for source in product_sources().filter(|source| source.under("shard/")) {
        found.extend(
            source.product().filter(|(_, line)| names_one(line)).map(|(at, _)| format!("{}:{at}", source.path)),
        );
    }
    expect_none("say what to do in the terms of billing, and give the rejection a NextStep", found);
}
