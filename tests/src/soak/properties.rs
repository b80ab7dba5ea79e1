//! Runs the workspace's property tests with fresh seeds. `cargo test` uses the fixed seed in `.cargo/config.toml`.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Context as _, ensure};

use super::log;
use crate::soak::SoakResult;

/// Runs every property test once for each seed. Each failure includes the command that repeats it.
///
/// # Errors
/// When no property test is found, or one of them does not run.
pub fn run(root: &Path, seeds: Range<u64>) -> anyhow::Result<SoakResult> {
    let (packages, names) = find_tests(root)?;
    ensure!(!names.is_empty() && !seeds.is_empty(), "no property test ran");
    let packages: Vec<String> = packages.iter().map(|package| format!("--package={package}")).collect();

    let (begin, mut soaked) = (Instant::now(), SoakResult::default());
    for seed in seeds {
        let mut cargo = cargo();
        cargo.args(["test", "--tests", "--no-fail-fast"]).args(&packages).args(["--", "--color=never"]).args(&names);
        cargo.current_dir(root).env("PROPTEST_RNG_SEED", seed.to_string()).stderr(Stdio::inherit());
        let output = cargo.output().context("cannot start cargo")?;
        let report = String::from_utf8_lossy(&output.stdout);

        let (passed, failed) = (tests_with_result(&report, "ok"), tests_with_result(&report, "FAILED"));
        let has_run = |name: &str| passed.iter().chain(&failed).any(|path| path.rsplit("::").next() == Some(name));
        let missing: Vec<&String> = names.iter().filter(|name| !has_run(name.as_str())).collect();
        let command = format!("PROPTEST_RNG_SEED={seed} cargo test --tests {}", packages.join(" "));
        ensure!(missing.is_empty(), "these property tests did not run: {missing:?}\n{report}\nrepeat with: {command}");

        soaked.seeds += 1;
        if !output.status.success() {
            let command = format!("{command} -- --exact {}", failed.join(" "));
            soaked.failures.push((format!("seed {seed}"), format!("{report}\nrepeat with: {command}")));
        }
    }
    soaked.elapsed = begin.elapsed();
    Ok(soaked)
}

/// The cargo that runs this program, or else the one on the path.
pub(crate) fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Returns the packages that have property tests, and the names of those tests.
fn find_tests(root: &Path) -> anyhow::Result<(BTreeSet<String>, BTreeSet<String>)> {
    let (mut packages, mut names) = (BTreeSet::new(), BTreeSet::new());
    for file in log::output(root, "git", &["ls-files", "*.rs"])?.lines() {
        let path = root.join(file);
        let source = fs::read_to_string(&path).with_context(|| format!("cannot read {file}"))?;
        let found = property_names(&source);
        if !found.is_empty() {
            packages.insert(package_of(&path).with_context(|| format!("{file} belongs to no package"))?);
            names.extend(found.into_iter().map(str::to_owned));
        }
    }
    Ok((packages, names))
}

/// Returns the functions in the `proptest!` blocks of a source file.
fn property_names(source: &str) -> Vec<&str> {
    let (mut names, mut lines) = (Vec::new(), source.lines());
    while let Some(opening) = lines.find(|line| line.ends_with("proptest! {")) {
        let indent = &opening[..opening.len() - opening.trim_start().len()];
        let (closing, function) = (format!("{indent}}}"), format!("{indent}    fn "));
        for line in lines.by_ref().take_while(|line| *line != closing.as_str()) {
            names.extend(line.strip_prefix(function.as_str()).and_then(|rest| rest.split('(').next()));
        }
    }
    names
}

fn package_of(file: &Path) -> Option<String> {
    let manifest = file.ancestors().find_map(|folder| fs::read_to_string(folder.join("Cargo.toml")).ok())?;
    let name = manifest.lines().find_map(|line| line.strip_prefix("name = "))?;
    Some(name.trim_matches('"').to_owned())
}

/// Returns the tests that have a line such as `test pricing::rounds ... ok` in the output of `cargo test`.
fn tests_with_result<'r>(report: &'r str, wanted: &str) -> Vec<&'r str> {
    let results = report.lines().filter_map(|line| line.strip_prefix("test ")?.split_once(" ... "));
    results.filter(|(_, result)| *result == wanted).map(|(path, _)| path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_functions_in_a_proptest_block_are_property_tests() {
        let source = [
            "mod tests {",
            "    proptest::proptest! {",
            "        #[test]",
            "        fn sums(cents in 0..9) {",
            "            fn helper() {}",
            "        }",
            "    }",
            "    impl Bill {",
            "        fn total() {}",
            "    }",
            "}",
        ];
        assert_eq!(property_names(&source.join("\n")), ["sums"]);
    }

    #[test]
    fn an_ignored_test_has_not_run() {
        let report = "test a::sums ... ok\ntest b ... ignored\ntest c ... FAILED\ntest result: FAILED. 1 passed";
        assert_eq!(tests_with_result(report, "ok"), ["a::sums"]);
        assert_eq!(tests_with_result(report, "FAILED"), ["c"]);
    }

    #[test]
    fn a_file_belongs_to_the_nearest_package() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/lib.rs");
        assert_eq!(package_of(&file).as_deref(), Some(env!("CARGO_PKG_NAME")));
    }
}
