//! The rules of the house, as a test: which crate may know which, where threads and clocks may appear, how a file opens
//! and how long it may grow. A failure names the file, the line and what to do instead. Behaviour is tested elsewhere.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Longest file in lines; above it a reader no longer holds it in mind, so it wants a split.
const LINES_MAX: usize = 600;

/// Widest comment. `rustfmt` holds code to the same width and leaves comments alone.
const COLUMNS_MAX: usize = 120;

/// Files that may start threads or blocking tasks: they own a disk or a blocking client, or spread work over cores.
const THREADS_IN: &[&str] = &[
    "client/cli/src/metering/consume/command.rs",
    "raft/src/machine.rs",
    "raft/src/store/database_test.rs",
    "raft/src/store/engine.rs",
    "raft/src/store/removal.rs",
    "node/runtime/src/workers.rs",
    "node/tests/binary.rs",
];

/// Files that negotiate, check or cache by versions, and so compare two machine versions with each other.
const VERSION_COMPARISONS_IN: &[&str] = &[
    "client/files/src/bundle.rs",
    "node/server/src/api/admin/health.rs",
    "node/cluster/src/apply/upgrade.rs",
    "node/cluster/src/background/admin/versions.rs",
    "node/cluster/src/background/moves/slot_migration.rs",
    "node/cluster/src/replica/actor.rs",
    "node/cluster/src/replica/shard.rs",
    "shard/src/machine/apply.rs",
    "shard/src/machine/encoding/snapshot.rs",
    "shard/src/machine/v3/v1.rs",
];

/// Module files with more in them than `mod` lines, each with its reason.
const DOORS_WITH_LOGIC: &[(&str, &str)] = &[("client/cli/src/lib.rs", "the switchboard of all verbs")];

/// Each package of the workspace, with the others that its library and programs may depend on.
pub const PACKAGES: &[(&str, &str)] = &[
    ("shard/core", ""),
    ("shard/terms", "core"),
    ("shard/rating", "core terms"),
    ("shard/ledger", "core terms rating"),
    ("shard", "core terms rating ledger"),
    ("raft", ""),
    ("client/proto", ""),
    ("client/sdk", "core proto"),
    ("client/files", "core terms rating ledger shard sdk"),
    ("client/intake", "core sdk"),
    ("client/render", "core terms rating ledger sdk"),
    ("client/cli", "core terms rating ledger shard sdk files intake render"),
    ("node/runtime", "core shard raft sdk files"),
    ("node/integrations", "core ledger sdk files runtime"),
    ("node/cluster", "core terms rating ledger shard raft sdk files intake render runtime integrations"),
    ("node/server", "core terms rating ledger shard raft sdk files intake render runtime integrations cluster"),
    ("node", "core terms rating ledger shard raft sdk files cli runtime integrations cluster server"),
    ("bench", "core terms rating ledger shard sdk files render runtime integrations cluster server"),
    ("tests/tidy", ""),
    ("tests/bills", "core terms rating shard"),
    ("tests/model", "core terms rating ledger shard render bills"),
    (
        "tests",
        "core terms rating ledger shard raft sdk files intake render cli runtime integrations cluster server bills model",
    ),
];

/// The modules of a crate from the bottom up. A file may import from its own module and from those before it.
const LAYERS: &[(&str, &[&str])] = &[
    ("shard/core/src/", &["base", "placement", "parties", "account", "usage", "content", "pricing"]),
    ("node/cluster/src/", &["store", "metadata", "peers", "replica", "routing", "apply", "background"]),
    ("node/server/src/", &["schema", "access", "http", "api", "start", "offline", "node", "local"]),
];

/// Single words that look like participles and are nouns or adjectives of the field.
const NOUNS: &[&str] = &[
    "Feed",
    "Fenced",
    "Finding",
    "Heading",
    "Invoicing",
    "Malformed",
    "Posting",
    "Prorating",
    "Rounding",
    "Setting",
    "Spelling",
];

/// Participles without a regular ending, and words that say nothing.
const NO_NAMES: &[&str] = &[
    "Asked", "Built", "Found", "Given", "Gone", "Heard", "Held", "Kept", "Known", "Lost", "Paid", "Place", "Seen",
    "Sent", "Shown", "Taken", "Thing", "Told", "Trouble", "What", "Written",
];

/// One Rust file: its path from the workspace's root, its lines, and the same lines without comments.
pub struct Source {
    pub path: String,
    pub lines: Vec<String>,
    code: Vec<String>,
}

impl Source {
    pub fn under(&self, folder: &str) -> bool {
        self.path.starts_with(folder)
    }

    /// Lines of code (not comments) outside `mod tests`, with their numbers.
    pub fn product(&self) -> impl Iterator<Item = (usize, &str)> {
        let end = self
            .code
            .iter()
            .zip(&self.code[1..])
            .position(|(line, next)| line == "#[cfg(test)]" && !next.starts_with("use "))
            .unwrap_or(self.code.len());
        self.code[..end].iter().enumerate().map(|(at, line)| (at + 1, line.as_str()))
    }
}

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the crate lies in a workspace").to_owned()
}

pub fn sources() -> Vec<Source> {
    fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let path = entry.path();
            if path.is_dir() {
                walk(&path, found);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                found.push(path);
            }
        }
    }
    let root = root();
    let mut found = Vec::new();
    for (package, _) in PACKAGES {
        for folder in ["src", "it", "tests", "support", "benches"] {
            walk(&root.join(package).join(folder), &mut found);
        }
    }
    found.sort();
    assert!(found.len() > 30, "only {} files found; the walk is broken", found.len());
    let read = |path: PathBuf| {
        let text = fs::read_to_string(&path).expect("a source file is readable");
        let lines: Vec<String> = text.lines().map(str::to_owned).collect();
        let code = lines.iter().map(|line| without_comment(line).to_owned()).collect();
        let path = path.strip_prefix(&root).expect("found under the root").to_string_lossy().into_owned();
        Source { path, lines, code }
    };
    found.into_iter().map(read).collect()
}

/// The part of a line before `//`, unless the slashes belong to an address in a string.
fn without_comment(line: &str) -> &str {
    let mut from = 0;
    while let Some(at) = line[from..].find("//").map(|at| at + from) {
        if at == 0 || !line[..at].ends_with(':') {
            return &line[..at];
        }
        from = at + 2;
    }
    line
}

/// Whether `word` stands in `line` with no letter, digit or underscore on either side.
fn has_word(line: &str, word: &str) -> bool {
    let part = |letter: Option<char>| letter.is_some_and(|letter| letter.is_alphanumeric() || letter == '_');
    line.match_indices(word)
        .any(|(at, _)| !part(line[..at].chars().next_back()) && !part(line[at + word.len()..].chars().next()))
}

pub fn expect_none(rule: &str, found: Vec<String>) {
    assert!(found.is_empty(), "{rule}\n  {}", found.join("\n  "));
}

#[test]
fn words_are_found_whole() {
    assert!(has_word("let x: f64 = 1.0;", "f64"));
    assert!(!has_word("let brand = 1;", "rand"));
    assert!(!has_word("rand_core", "rand"));
    assert_eq!(without_comment("let a = 1; // b"), "let a = 1; ");
    assert_eq!(without_comment("let a = \"http://b\";"), "let a = \"http://b\";");
}

#[test]
fn the_shard_is_pure() {
    let banned = [
        ("tokio", "the domain is synchronous; move it to node"),
        ("tracing", "return what happened as data and log it in node"),
        ("sled", "storing is node's; return an Effect"),
        ("tonic", "the wire is client's and node's"),
        ("openraft", "replication is raft's"),
        ("SystemTime", "time comes with the entry's stamp"),
        ("Instant", "time comes with the entry's stamp"),
        ("f64", "no float on a path to a bill; use scaled integers"),
        ("f32", "no float on a path to a bill; use scaled integers"),
        ("rand", "what must be drawn is drawn by the leader into the entry"),
        ("thread", "the machine is one thread's; node/runtime/src/workers.rs spreads folds"),
    ];
    let mut found = Vec::new();
    // A measurement, and a limit of it, ask for the time; they are compiled for tests alone.
    let timed = ["measure_test.rs", "extremes_test.rs"];
    let pure = |source: &&Source| source.under("shard/") && !timed.iter().any(|name| source.path.ends_with(name));
    for source in sources().iter().filter(pure) {
        for (at, line) in source.product() {
            for (word, remedy) in banned {
                if has_word(line, word) {
                    found.push(format!("{}:{at}: '{word}': {remedy}", source.path));
                }
            }
        }
    }
    expect_none("shard holds no async, no I/O, no clock, no float and no randomness", found);
}

/// The names in one section of a package's manifest.
fn dependencies(package: &str, section: &str) -> Vec<String> {
    let manifest = fs::read_to_string(root().join(package).join("Cargo.toml")).expect("a package has a manifest");
    let lines = manifest.lines().skip_while(|line| *line != section).skip(1).take_while(|line| !line.starts_with('['));
    lines.filter_map(|line| line.split(['.', ' ']).next()).map(str::to_owned).collect()
}

#[test]
fn packages_depend_only_on_lower_layers() {
    let workspace = fs::read_to_string(root().join("Cargo.toml")).expect("the workspace has a manifest");
    let members = workspace.split_once("members = [").and_then(|(_, rest)| rest.split_once(']')).expect("members").0;
    let members: BTreeSet<&str> = members.split('"').skip(1).step_by(2).collect();
    assert_eq!(members, PACKAGES.iter().map(|(package, _)| *package).collect(), "list each member in PACKAGES");

    let mut found = Vec::new();
    for (package, allowed) in PACKAGES {
        let banned: &[&str] = match *package {
            _ if package.starts_with("shard") => &["tokio", "tonic", "sled", "tracing", "rand"],
            _ if package.starts_with("client") => &["openraft", "raft-engine", "sled"],
            _ => &[],
        };
        let is_allowed = |name: &String| match name.strip_prefix("reckoner-") {
            Some(name) => has_word(allowed, name),
            None => !banned.contains(&name.as_str()),
        };
        let wrong = dependencies(package, "[dependencies]").into_iter().filter(|name| !is_allowed(name));
        found.extend(wrong.map(|name| format!("{package}/Cargo.toml: {name}; turn the call around")));
    }

    // The pure tests stay quick only while they compile neither the server nor the command line.
    for package in ["shard", "tests/tidy", "tests/bills", "tests/model"] {
        let slow = ["reckoner-raft", "reckoner-cluster", "reckoner-server", "reckoner-node", "reckoner-cli"];
        let wrong = dependencies(package, "[dev-dependencies]").into_iter().filter(|name| slow.contains(&&**name));
        found.extend(wrong.map(|name| format!("{package}/Cargo.toml: {name}; move the test to tests/it")));
    }
    expect_none("a package depends only on those that ARCHITECTURE.md shows below it", found);
}

/// The paths that a text begins with: `a::{b, c::D}` has `a::b` and `a::c::D`.
fn paths_at(text: &str) -> Vec<String> {
    let end = text.find(|letter: char| !(letter.is_alphanumeric() || "_:".contains(letter))).unwrap_or(text.len());
    let (path, rest) = text.split_at(end);
    match rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
        Some((list, _)) => {
            list.split(',').flat_map(|own| paths_at(own.trim())).map(|own| format!("{path}{own}")).collect()
        }
        None => vec![path.to_owned()],
    }
}

/// The `crate::` and `super::` paths in a file's code, each from the root of its crate.
fn absolute_paths<'s>(file: &str, lines: impl Iterator<Item = &'s str>) -> Vec<Vec<String>> {
    // Inside an inline module, `super` is the file itself, so each such module is read apart.
    let own = file.trim_end_matches(".rs").trim_end_matches("/mod");
    let mut parts = vec![(own.to_owned(), String::new())];
    for line in lines {
        let opened = line.strip_suffix(" {").and_then(|line| line.split_once("mod "));
        match opened {
            Some(("" | "pub " | "pub(crate) ", name)) => parts.push((format!("{own}/{name}"), String::new())),
            _ if line == "}" => parts.push((own.to_owned(), String::new())),
            _ => parts.last_mut().expect("one part at least").1.extend([line, " "]),
        }
    }
    let mut found = Vec::new();
    for (within, code) in &parts {
        let starts = code.match_indices("crate::").chain(code.match_indices("super::"));
        for path in starts.filter(|(at, _)| !code[..*at].ends_with(':')).flat_map(|(at, _)| paths_at(&code[at..])) {
            let mut module: Vec<String> = within.split('/').map(str::to_owned).collect();
            for part in path.split("::") {
                match part {
                    "crate" => module.clear(),
                    "super" => drop(module.pop()),
                    name => module.push(name.to_owned()),
                }
            }
            found.push(module);
        }
    }
    found
}

/// The file that a path leads to: its longest prefix that is a file.
fn file_of<'f>(files: &BTreeSet<&'f str>, package: &str, path: &[String]) -> Option<&'f str> {
    let file = |count: usize| format!("{package}/src/{}.rs", path[..count].join("/"));
    (1..=path.len()).rev().find_map(|count| files.get(file(count).as_str()).copied())
}

#[test]
fn imports_are_followed_through_inline_modules() {
    let code = ["pub mod command {", "    Enrol(super::super::plain::Enrol),", "}", "use super::values::hash;"];
    let paths: Vec<String> = absolute_paths("a/wire.rs", code.into_iter()).iter().map(|path| path.join("::")).collect();
    assert_eq!(paths, ["a::plain::Enrol", "a::values::hash"]);

    let files = BTreeSet::from(["p/src/a/state.rs", "p/src/a/metering/ingest.rs"]);
    let file = |path: &str| file_of(&files, "p", &path.split("::").map(str::to_owned).collect::<Vec<_>>());
    assert_eq!(file("a::state::State"), Some("p/src/a/state.rs"));
    assert_eq!(file("a::metering::ingest::count"), Some("p/src/a/metering/ingest.rs"));
    assert_eq!(file("a::Other"), None);
}

/// The files of its own crate that each file names, in `use` lines or in code.
pub fn imports() -> BTreeMap<String, BTreeSet<String>> {
    let sources = sources();
    let files: BTreeSet<&str> = sources.iter().map(|source| source.path.as_str()).collect();
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for source in sources.iter().filter(|source| !source.path.ends_with("_test.rs")) {
        let Some((package, inside)) = source.path.split_once("/src/") else { continue };
        let paths = absolute_paths(inside, source.product().map(|(_, line)| line));
        let targets = paths.iter().filter_map(|path| file_of(&files, package, path));
        let others = targets.filter(|file| *file != source.path).map(str::to_owned);
        imports.insert(source.path.clone(), others.collect());
    }
    assert!(
        imports["node/cluster/src/replica/actor.rs"].contains("node/cluster/src/peers/contents.rs"),
        "imports are not read"
    );
    imports
}

#[test]
fn layers_inside_crates_are_kept() {
    let imports = imports();
    for (folder, floors) in LAYERS {
        let floor = |file: &str| {
            let name = file.strip_prefix(folder)?.split(['/', '.']).next()?;
            floors.iter().position(|floor| *floor == name)
        };
        let mut found = Vec::new();
        for (file, targets) in imports.iter().filter(|(file, _)| floor(file).is_some()) {
            let above = targets.iter().filter(|target| floor(target) > floor(file));
            found.extend(
                above.map(|target| format!("{file} imports {target}, a floor above; hand the data in instead")),
            );
        }
        expect_none(&format!("inside {folder} arrows point down: {}", floors.join(" < ")), found);
    }
}

#[test]
fn imports_form_no_circle() {
    // Take away what imports nothing and what nothing imports, until only circles are left.
    let mut imports = imports();
    loop {
        let (left, imported): (BTreeSet<String>, BTreeSet<String>) =
            (imports.keys().cloned().collect(), imports.values().flatten().cloned().collect());
        imports.retain(|file, targets| imported.contains(file) && !targets.is_disjoint(&left));
        if imports.len() == left.len() {
            break;
        }
    }
    expect_none("these files import each other; move what they share to a lower one", imports.into_keys().collect());
}

#[test]
fn threads_stay_where_they_are_owned() {
    let mut found = Vec::new();
    for source in &sources() {
        let harness = source.under("tests/") || source.under("bench/");
        if harness || THREADS_IN.contains(&source.path.as_str()) {
            continue;
        }
        for (at, line) in source.product() {
            if ["thread::spawn", "thread::Builder", "spawn_blocking", "block_in_place"]
                .iter()
                .any(|call| line.contains(call))
            {
                found.push(format!(
                    "{}:{at}: hand the work to node/runtime/src/workers.rs or to the file that owns the disk",
                    source.path
                ));
            }
        }
    }
    expect_none(
        "threads and blocking tasks appear only in the files that own them (THREADS_IN in tests/tidy/it/tidy.rs)",
        found,
    );
}

#[test]
fn one_place_asks_for_the_time() {
    let mut found = Vec::new();
    let is_node = |source: &&Source| source.under("node/") && source.path.contains("/src/") || source.under("raft/src");
    for source in sources().iter().filter(is_node) {
        if source.path == "node/runtime/src/clock.rs" {
            continue;
        }
        for (at, line) in source.product() {
            if line.contains("SystemTime::now") || line.contains("Timestamp::now") || line.contains("EPOCH.elapsed") {
                found.push(format!("{}:{at}: ask the Clock that was handed in", source.path));
            }
        }
    }
    expect_none("wall-clock time is read in node/runtime/src/clock.rs alone", found);
}

#[test]
fn what_has_one_owner_stands_in_one_file() {
    let owners =
        [("belongs to '", "shard/core/src/account/directory.rs"), ("(unsafe_code)", "tests/src/virtual_time.rs")];
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| source.path.contains("/src/") && !source.path.ends_with("_test.rs"))
    {
        for (at, line) in source.product() {
            let others = owners.iter().filter(|(words, owner)| line.contains(words) && source.path != *owner);
            found.extend(others.map(|(words, owner)| format!("{}:{at}: only {owner} may say {words}", source.path)));
        }
    }
    expect_none("one function names an account's owner, and the product has no unsafe code", found);
}

/// The other side of each comparison of a machine version in formatted code. A `match` or a range yields its text.
fn version_comparisons(code: &str) -> Vec<&str> {
    let is_version = |word: &str| {
        let word = word.trim_end_matches(['(', ')', ',', ';']);
        ["machine", "machine_version", "_MACHINE", "MACHINE_VERSION"].iter().any(|name| word.ends_with(name))
    };
    let words = Vec::from_iter(code.split_whitespace());
    let comparisons = words.windows(3).filter_map(|window| match *window {
        [left, "<" | "<=" | ">" | ">=" | "==" | "!=", right] if is_version(left) => Some(right),
        [left, "<" | "<=" | ">" | ">=" | "==" | "!=", right] if is_version(right) => Some(left),
        ["match", subject, "{"] if is_version(subject) && !subject.starts_with("Rules::of(") => Some(subject),
        [_, range, _] if range.contains(").contains(&") && is_version(range) => Some(range),
        _ => None,
    });
    comparisons.collect()
}

#[test]
fn only_the_table_knows_machine_versions() {
    let code =
        "if self.machine >= 3 && 2 == shard.machine_version() { match body.machine { } (1..3).contains(&machine) }";
    assert_eq!(version_comparisons(code), ["3", "2", "body.machine", "(1..3).contains(&machine)"]);

    let mut found = Vec::new();
    let is_test = |source: &Source| source.path.contains("tests/") || source.path.ends_with("_test.rs");
    for source in sources().iter().filter(|source| !is_test(source) && source.path != "shard/core/src/base/rules.rs") {
        let code = Vec::from_iter(source.product().map(|(_, line)| line)).join(" ");
        let is_number = |other: &str| other.starts_with(|letter: char| letter.is_ascii_digit());
        let is_allowed = |other: &&str| VERSION_COMPARISONS_IN.contains(&source.path.as_str()) && !is_number(other);
        let others = version_comparisons(&code).into_iter().filter(|other| !is_allowed(other));
        found.extend(others.map(|other| format!("{}: compares a machine version with {other}", source.path)));
    }
    expect_none("ask `Rules::of` or `supports` in shard/core/src/base/rules.rs", found);
}

#[test]
fn a_machine_meets_raft_in_two_files() {
    let allowed = ["node/cluster/src/replica/actor.rs", "node/cluster/src/metadata/group.rs"];
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| source.under("node/") || source.under("client/")) {
        for (at, line) in source.product() {
            if line.contains(" Machine for ") && !allowed.contains(&source.path.as_str()) {
                found.push(format!("{}:{at}: implement raft's Machine in {} only", source.path, allowed.join(" or ")));
            }
        }
    }
    expect_none("only two files join a machine to a Raft group", found);
}

#[test]
fn files_open_with_what_lives_in_them() {
    let mut found = Vec::new();
    for source in &sources() {
        let first = source.lines.iter().find(|line| !line.trim().is_empty());
        if !first.is_some_and(|line| line.starts_with("//!")) {
            found.push(format!("{}: open it with //!: what lives here, what deliberately does not", source.path));
        }
        if source.lines.iter().take(5).any(|line| line.contains("Placeholder")) {
            found.push(format!("{}: the placeholder on top must go", source.path));
        }
    }
    expect_none("every file opens with //!", found);
}

#[test]
fn files_stay_readable_in_one_sitting() {
    // Tests are not counted, beside the code or in a file of their own.
    let length = |source: &Source| source.product().count();
    let found: Vec<String> = sources()
        .iter()
        .filter(|source| !source.path.ends_with("_test.rs") && length(source) > LINES_MAX)
        .map(|source| format!("{}: {} lines; split it by idea", source.path, length(source)))
        .collect();
    expect_none(&format!("a file holds one idea, at most {LINES_MAX} lines"), found);
}

#[test]
fn comments_fit_the_page() {
    let mut found = Vec::new();
    for source in &sources() {
        let is_long = |line: &String| line.trim_start().starts_with("//") && line.chars().count() > COLUMNS_MAX;
        let long = source.lines.iter().enumerate().filter(|(_, line)| is_long(line));
        found.extend(long.map(|(at, _)| format!("{}:{}: wrap it", source.path, at + 1)));
    }
    expect_none(&format!("a comment has at most {COLUMNS_MAX} columns"), found);
}

#[test]
fn doors_hold_no_logic() {
    let mut found = Vec::new();
    for source in &sources() {
        let name = source.path.rsplit('/').next().unwrap_or("");
        let excused = DOORS_WITH_LOGIC.iter().any(|(path, _)| *path == source.path);
        if (name != "lib.rs" && name != "mod.rs") || excused {
            continue;
        }
        for (at, line) in source.product() {
            if has_word(line, "fn") || has_word(line, "struct") || has_word(line, "impl") {
                found.push(format!("{}:{at}: move it to a file with a name", source.path));
            }
        }
    }
    expect_none("lib.rs and mod.rs hold only //! and mod lines", found);
}

#[test]
fn types_have_the_names_of_things() {
    let mut found = Vec::new();
    for source in &sources() {
        for (at, line) in source.code.iter().enumerate() {
            let mut words = line.split_whitespace().skip_while(|word| word.starts_with("pub"));
            let is_type = words.next().is_some_and(|word| ["struct", "enum", "type", "trait"].contains(&word));
            let Some(word) = words.next().filter(|_| is_type) else { continue };
            let name: String = word.chars().take_while(|letter| letter.is_alphanumeric()).collect();
            let is_one_word = name.chars().filter(|letter| letter.is_uppercase()).count() == 1;
            let is_participle = is_one_word && (name.ends_with("ed") || name.ends_with("ing"));
            if is_participle && !NOUNS.contains(&name.as_str()) || NO_NAMES.contains(&name.as_str()) {
                found.push(format!("{}:{}: {name}: say what it is, as in {name}Entry", source.path, at + 1));
            }
        }
    }
    expect_none("a type is named by a noun that the field knows", found);
}

#[test]
fn files_of_a_folder_differ_by_more_than_an_ending() {
    let paths: BTreeSet<String> = sources().into_iter().map(|source| source.path).collect();
    let mut found = Vec::new();
    for path in &paths {
        let stem = path.trim_end_matches(".rs");
        let bare = stem.trim_end_matches('e');
        let others = ["s", "es", "d", "ed", "r", "er", "ing"].map(|ending| format!("{stem}{ending}.rs"));
        for other in others.into_iter().chain([format!("{bare}ing.rs")]).filter(|other| paths.contains(other)) {
            found.push(format!("{path} and {other}: say what each is about"));
        }
    }
    expect_none("nobody can tell check.rs from checks.rs", found);
}

#[test]
fn nothing_is_left_unfinished_or_silenced_without_a_reason() {
    let banned = ["todo!(", "unimplemented!(", "dbg!(", "#[ignore]"];
    let mut found = Vec::new();
    for source in sources().iter().filter(|source| !source.path.ends_with("it/tidy.rs")) {
        for (at, line) in source.code.iter().enumerate() {
            for word in banned.iter().filter(|word| line.contains(**word)) {
                found.push(format!("{}:{}: {word} must go", source.path, at + 1));
            }
            let silenced = line.contains("allow(clippy::") || line.contains("allow(dead_code");
            // On the line, or in the comment just above; a file of generated code says so on top.
            let near = &source.lines[at.saturating_sub(3)..(at + 2).min(source.lines.len())];
            let reason = near.iter().any(|line| line.contains("//") || line.contains("reason"));
            if silenced && !reason {
                found.push(format!("{}:{}: an allowed lint carries its reason on the line", source.path, at + 1));
            }
        }
    }
    expect_none("finished, or left out", found);
}
