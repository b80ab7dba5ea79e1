//! Checks that tests find optional programs and Python packages through `tests/support`, so that README's test command
//! passes on a machine without them.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Programs that README.md requires, and those of a base system.
const REQUIRED_PROGRAMS: &[&str] =
    &["cargo", "cc", "curl", "python3", "bash", "date", "kill", "mount", "sh", "sync", "timeout", "umount"];

/// Python's own ways to look for a tool. They know neither versions nor `RECKONER_REQUIRE_TOOLS`.
const PYTHON_LOOKUPS: &[&str] =
    &["shutil.which", "find_spec", "import_module", "__import__", "ImportError", "ModuleNotFoundError"];

/// Arguments of `Command::new` that name a program of this workspace.
const OWN_PROGRAMS: &[&str] = &["CARGO_BIN_EXE_", "current_exe()", "tests/support/"];

/// Accepted findings: a file, what was found in it, and why that is safe.
const EXEMPTIONS: &[(&str, &str, &str)] = &[
    ("tests/compatibility/record.py", "runs git", "only a maintainer runs it"),
    ("tests/finance/test_example_app.py", "imports app", "it is examples/ai-api, whose packages the test asks for"),
    ("tests/it/processes.rs", "runs program", "it is this crate's binary"),
    ("tests/src/processes/network_namespaces.rs", "runs nsenter", "`enter` has asked for it"),
    ("tests/src/processes/network_namespaces.rs", "runs program", "it is a node, or `enter` has asked for it"),
    ("tests/src/soak.rs", "runs program", "it is this crate's binary"),
    ("tests/src/soak/log.rs", "runs program", "only a soak runs git"),
    ("tests/src/soak/properties.rs", "runs std::env::var_os", "it is cargo"),
];

/// A line number, and what the line does without the helper.
type Finding = (usize, String);

fn line_number(text: &str, offset: usize) -> usize {
    text[..offset].matches('\n').count() + 1
}

fn leading_name(text: &str) -> &str {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next().unwrap_or_default()
}

/// The first word of the string literal with which `text` starts, unless that word is interpolated.
fn literal_program(text: &str) -> Option<&str> {
    let content = text.strip_prefix('f').unwrap_or(text).strip_prefix(['"', '\''])?;
    content.split(['"', '\'', ' ']).next().filter(|word| !word.starts_with('{'))
}

fn rust_findings(path: &str, text: &str) -> Vec<Finding> {
    let is_test_file = path.ends_with("_test.rs") || path.split('/').any(|folder| folder == "tests");
    let tests_start = if is_test_file { Some(0) } else { text.find("#[cfg(test)]\nmod tests") };
    let mut findings = Vec::new();
    for (offset, call) in text.match_indices("Command::new(") {
        let is_other_type = text[..offset].ends_with(char::is_alphanumeric);
        if is_other_type || tests_start.is_none_or(|start| offset < start) {
            continue;
        }
        let argument = text[offset + call.len()..].trim_start().lines().next().unwrap_or_default();
        let program = match literal_program(argument) {
            Some(name) if REQUIRED_PROGRAMS.contains(&name) => continue,
            Some(name) => name,
            None if OWN_PROGRAMS.iter().any(|own| argument.contains(own)) => continue,
            None => argument.split(['(', ')']).next().unwrap_or_default(),
        };
        findings.push((line_number(text, offset), format!("runs {program}")));
    }
    findings
}

/// The program that a Python expression names literally. A variable stands for its last assignment in `earlier`.
fn python_program<'t>(earlier: &'t str, expression: &'t str) -> Option<&'t str> {
    let expression = expression.trim_start_matches(|letter: char| letter.is_whitespace() || "[(*".contains(letter));
    literal_program(expression).or_else(|| {
        let assignment = format!("{} = ", leading_name(expression));
        let mut starts = earlier.rmatch_indices(&assignment).map(|(start, _)| start);
        let start =
            starts.find(|start| earlier[..*start].rsplit('\n').next().is_some_and(|line| line.trim().is_empty()))?;
        python_program(&earlier[..start], &earlier[start + assignment.len()..])
    })
}

/// The top-level modules that a line imports.
fn python_imports(line: &str) -> Vec<&str> {
    match line.trim_start().split_once(' ') {
        Some(("import", names)) => names.split(',').map(|name| leading_name(name.trim())).collect(),
        Some(("from", rest)) if rest.contains(" import ") => vec![leading_name(rest)],
        _ => Vec::new(),
    }
}

fn python_findings(text: &str, known_modules: &BTreeSet<String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut is_in_long_string = false;
    for (line, number) in text.lines().zip(1..) {
        if !is_in_long_string {
            let code = line.split('#').next().unwrap_or_default();
            let unknown = python_imports(code).into_iter().filter(|name| !known_modules.contains(*name));
            findings.extend(unknown.map(|name| (number, format!("imports {name}"))));
            let lookups = PYTHON_LOOKUPS.iter().filter(|lookup| code.contains(**lookup));
            findings.extend(lookups.map(|lookup| (number, format!("uses {lookup}"))));
        }
        is_in_long_string ^= line.matches(r#"""""#).count() % 2 == 1;
    }

    for (offset, module) in ["subprocess.", "os.system", "os.popen"].iter().flat_map(|name| text.match_indices(name)) {
        let name_end = offset + module.len() + leading_name(&text[offset + module.len()..]).len();
        let program =
            text[name_end..].strip_prefix('(').and_then(|arguments| python_program(&text[..offset], arguments));
        if let Some(program) = program.filter(|name| !REQUIRED_PROGRAMS.contains(name)) {
            findings.push((line_number(text, offset), format!("runs {program}")));
        }
    }
    findings
}

fn standard_modules() -> BTreeSet<String> {
    let output = Command::new("python3").args(["-c", "import sys; print(*sys.stdlib_module_names)"]).output();
    let names = output.expect("the tests need Python 3.11 or later").stdout;
    String::from_utf8_lossy(&names).split_whitespace().map(str::to_owned).collect()
}

/// Adds the path and the text of every Rust file, and of every Python file or script under `tests`.
fn read_sources(root: &Path, folder: &Path, sources: &mut Vec<(String, String)>) {
    for entry in fs::read_dir(folder).expect("a folder is readable").flatten() {
        let (file, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        let path = file.strip_prefix(root).expect("found under the root").to_string_lossy().into_owned();
        if name.starts_with('.') || ["target", "node_modules"].contains(&name.as_str()) {
            continue;
        }
        if file.is_dir() {
            read_sources(root, &file, sources);
        } else if name.ends_with(".rs") || path.starts_with("tests/") {
            let text = fs::read_to_string(&file).unwrap_or_default();
            if name.ends_with(".rs") || name.ends_with(".py") || text.starts_with("#!/usr/bin/env python") {
                sources.push((path, text));
            }
        }
    }
}

#[test]
fn tests_find_optional_tools_through_the_helpers() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("the crate lies in a workspace");
    let mut sources = Vec::new();
    read_sources(root, root, &mut sources);
    assert!(sources.iter().any(|(path, _)| path == "tests/doors"), "the walk misses scripts");

    let mut known_modules = standard_modules();
    let own_modules = sources.iter().filter_map(|(path, _)| path.strip_suffix(".py")?.rsplit('/').next());
    known_modules.extend(own_modules.map(str::to_owned));

    let unchecked = ["tests/support/skip.rs", "tests/support/tools.py", "tests/tidy/it/optional_tools.rs"];
    let mut violations = Vec::new();
    for (path, text) in sources.iter().filter(|(path, _)| !unchecked.contains(&path.as_str())) {
        let findings =
            if path.ends_with(".rs") { rust_findings(path, text) } else { python_findings(text, &known_modules) };
        for (line, finding) in findings {
            if !EXEMPTIONS.iter().any(|(file, accepted, _)| file == path && *accepted == finding) {
                violations.push(format!("{path}:{line}: {finding}"));
            }
        }
    }
    let advice = "use `tools.program` or `tools.module` in Python, and `skip::program` or `skip::python_with` in Rust";
    assert!(violations.is_empty(), "{advice}\n  {}", violations.join("\n  "));
}

fn descriptions(findings: Vec<Finding>) -> String {
    Vec::from_iter(findings.into_iter().map(|(_, description)| description)).join(", ")
}

#[test]
fn python_that_bypasses_the_helper_is_detected() {
    let known_modules = standard_modules();
    for (source, expected) in [
        ("import json, boto3.session", "imports boto3"),
        ("def test():\n    from botocore.config import Config", "imports botocore"),
        ("if shutil.which(name): pass", "uses shutil.which"),
        ("subprocess.run(['helm', 'template'])", "runs helm"),
        ("command = [\n    'hledger',\n]\nsubprocess.check_output(command)", "runs hledger"),
        ("line = f'openssl req {name}'\nsubprocess.Popen(line.split())", "runs openssl"),
        ("base = ['duckdb']\nsubprocess.run(\n    [*base, query])", "runs duckdb"),
        ("os.system('pdftotext a.pdf')", "runs pdftotext"),
        ("import os.path  # json, boto3", ""),
        ("\"\"\"Text.\nimport the file\n\"\"\"", ""),
        ("subprocess.run(['curl', url])", ""),
        ("subprocess.run([tools.program('helm'), 'template'])", ""),
        ("helm = tools.program('helm')\nsubprocess.run([helm, 'template'])", ""),
        ("def run(flags: str = ''): subprocess.run([str(binary)])", ""),
        ("command = command + flags\nsubprocess.run(command)", ""),
    ] {
        assert_eq!(descriptions(python_findings(source, &known_modules)), expected, "{source}");
    }
}

#[test]
fn rust_that_bypasses_the_helper_is_detected() {
    for (path, source, expected) in [
        ("node/tests/a.rs", r#"Command::new("helm")"#, "runs helm"),
        ("raft/src/a_test.rs", "std::process::Command::new(words[0])", "runs words[0]"),
        ("client/src/a.rs", "#[cfg(test)]\nmod tests { Command::new(\"pdftotext\") }", "runs pdftotext"),
        ("client/src/a.rs", "Command::new(browser)", ""),
        ("node/tests/a.rs", r#"Command::new("curl")"#, ""),
        ("node/tests/a.rs", r#"Command::new(env!("CARGO_BIN_EXE_reckoner"))"#, ""),
        ("node/tests/a.rs", r#"skip::program("helm")"#, ""),
    ] {
        assert_eq!(descriptions(rust_findings(path, source)), expected, "{source}");
    }
}
