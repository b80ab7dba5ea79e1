//! Runs the `$` lines of a page in one shell, and compares exit codes and output. CONTRIBUTING.md has the notation.

use std::fmt::Write as _;
use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Seconds for a whole page on a machine with other work; a line that hangs ends with it.
const PATIENCE: u64 = 240;

/// How the output on a page is compared with the real one.
#[derive(Clone, Copy)]
pub enum Comparison {
    /// The command prints each line whole, and in this order. It may print more.
    Lines,
    /// The command prints each line somewhere, unless the line has one of these beginnings.
    Fragments { unstable: &'static [&'static str] },
}

/// A line of the page: what is typed, the exit code that it says, and what it shows of the answer.
struct Step<'p> {
    typed: &'p str,
    code: i32,
    shown: Vec<&'p str>,
}

/// The root of the workspace.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate lies in a workspace").to_owned()
}

/// A file of the workspace.
pub fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Runs a page in a folder of its own, on free ports in place of 7400 to 7404.
pub fn check_page(path: &str, comparison: Comparison) {
    let addresses = free_addresses::<5>();
    let mut page = read(path);
    for (port, free) in (7400..).zip(&addresses) {
        page = page.replace(&format!("127.0.0.1:{port}"), free);
    }
    let steps: Vec<Step> = blocks(&page).flat_map(steps).collect();
    assert!(!steps.is_empty(), "{path} has no session");

    let folder = tempfile::tempdir().expect("a folder");
    write_files(&page, folder.path());
    let said = run(&steps, folder.path(), &addresses[0]);

    let mut rest = said.as_str();
    for (at, Step { typed, code, shown }) in steps.iter().enumerate() {
        let ended = rest.split_once(&format!("=== {at} "));
        let (own, after) = ended.unwrap_or_else(|| panic!("{path}: '{typed}' did not end:\n{said}"));
        assert_eq!(after.lines().next().and_then(|code| code.parse().ok()), Some(*code), "{path}: '{typed}':\n{own}");
        if let Some(line) = first_missing(shown, own, comparison) {
            panic!("{path}: '{typed}' should print '{line}':\n{own}");
        }
        rest = after.split_once('\n').map_or("", |(_, rest)| rest);
    }
}

/// The code blocks of a page, without their fences.
fn blocks(page: &str) -> impl Iterator<Item = &str> {
    page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1))
}

fn steps(block: &str) -> Vec<Step<'_>> {
    let mut steps: Vec<Step> = Vec::new();
    for line in block.lines().map(str::trim).filter(|line| !line.is_empty() && *line != "...") {
        if let Some(typed) = line.strip_prefix("$ ") {
            let (typed, words) = typed.split_once("  # ").unwrap_or((typed, ""));
            let code = words.strip_prefix("exit code ").map_or(0, |code| code.parse().expect("an exit code"));
            steps.push(Step { typed: typed.trim_end(), code, shown: Vec::new() });
        } else if let Some(step) = steps.last_mut() {
            step.shown.push(line);
        }
    }
    steps
}

fn free_addresses<const N: usize>() -> [String; N] {
    let held: [TcpListener; N] = std::array::from_fn(|_| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    held.map(|held| held.local_addr().expect("it is bound").to_string())
}

/// Provides the examples, the binary, and each block that opens with `# file: NAME`.
fn write_files(page: &str, folder: &Path) {
    symlink(root().join("examples"), folder.join("examples")).expect("a link");
    fs::create_dir(folder.join("programs")).expect("a folder");
    symlink(env!("CARGO_BIN_EXE_reckoner"), folder.join("programs/reckoner")).expect("a link");
    for (name, text) in blocks(page).filter_map(|block| block.strip_prefix("# file: ")?.split_once('\n')) {
        fs::write(folder.join(name), text).expect("a file");
    }
}

/// All that the steps print, with a mark and the exit code after each.
fn run(steps: &[Step], folder: &Path, default_address: &str) -> String {
    // Nodes that are left end with the shell, by their own ids.
    let mut script = String::from("trap 'kill -9 $(jobs -p) 2>/dev/null; wait' EXIT\n");
    for (at, step) in steps.iter().enumerate() {
        writeln!(script, "{}\necho \"=== {at} $?\"", step.typed).expect("a string takes everything");
    }
    let path = format!("{}:{}", folder.join("programs").display(), std::env::var("PATH").unwrap_or_default());
    let output = Command::new(root().join("tests/support/fixed-date"))
        .arg("timeout")
        .args(["--kill-after=10", &PATIENCE.to_string(), "bash", "-c", &format!("{{ {script} }} 2>&1")])
        .current_dir(folder)
        .env("PATH", path)
        .env("XDG_CONFIG_HOME", folder)
        .env_remove("RECKONER_TOKEN")
        .env("RECKONER_ENDPOINT", default_address)
        .env("RECKONER_NODE_LISTEN", default_address)
        .output()
        .expect("these tests need python3");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn first_missing<'p>(shown: &[&'p str], output: &str, comparison: Comparison) -> Option<&'p str> {
    let mut printed = output.lines();
    shown.iter().copied().find(|line| match comparison {
        Comparison::Lines => !printed.any(|printed| is_same_line(line, printed)),
        Comparison::Fragments { unstable } => {
            !unstable.iter().any(|start| line.starts_with(start)) && !output.contains(line)
        }
    })
}

/// Widths of columns do not matter, and one `...` stands for any text.
fn is_same_line(shown: &str, printed: &str) -> bool {
    let [shown, printed] = [shown, printed].map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
    match shown.split_once("...") {
        Some((start, end)) => printed.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => shown == printed,
    }
}

#[test]
fn a_wrong_sample_is_noticed() {
    let check = |shown: &[&str], missing| {
        assert_eq!(first_missing(shown, " total  26.64 USD\npayable 27\n", Comparison::Lines), missing);
    };
    check(&["total 26.64 USD", "payable 27"], None);
    check(&["total ... USD"], None);
    check(&["total ... EUR"], Some("total ... EUR"));
    check(&["payable 2"], Some("payable 2"));
    check(&["payable 27", "total ..."], Some("total ..."));
}
