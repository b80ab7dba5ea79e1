//! `parity`: names every difference between two files that `cluster describe` wrote.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use reckoner_files::compare::{Change, changes};
use reckoner_files::documents::{load, read_list};
use reckoner_sdk::error::Error;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::describe::KIND;
use crate::Exit;
use crate::output::{Out, count};

/// Arguments of `parity`.
#[derive(Args, Clone, Debug)]
pub struct ParityArguments {
    /// Output of 'cluster describe' for the first cluster
    first: PathBuf,
    /// Output of 'cluster describe' for the second cluster
    second: PathBuf,
    /// YAML list of the paths that may differ, each with `path` and `reason`. A path includes everything below it, and
    /// * matches any text
    #[arg(long, value_name = "FILE")]
    expect: Option<PathBuf>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Expectation {
    path: String,
    reason: String,
}

#[derive(Serialize)]
struct Difference<'a> {
    #[serde(flatten)]
    change: Change,
    /// The reason from the `--expect` file.
    #[serde(skip_serializing_if = "Option::is_none")]
    expected: Option<&'a str>,
}

/// Runs `parity`. Exits with 2 if there is a difference that is not expected.
pub fn run(arguments: &ParityArguments, out: &Out) -> Result<Exit, Error> {
    let expected: Vec<Expectation> = arguments.expect.as_deref().map(read_list).transpose()?.unwrap_or_default();
    if let Some(own) = expected.iter().find(|own| own.reason.trim().is_empty()) {
        return Err(Error::invalid(format!("the expected difference '{}' has no reason; add one", own.path)));
    }
    let (first, second) = (read_description(&arguments.first)?, read_description(&arguments.second)?);
    for pattern in number_series(&first).intersection(&number_series(&second)) {
        out.warn(&format!(
            "both clusters number bills as '{pattern}', so they issue the same numbers; give each its own pattern"
        ));
    }
    let found = changes(&first, &second);
    for unused in expected.iter().filter(|own| !found.iter().any(|change| covers(&own.path, &change.path))) {
        out.warn(&format!("nothing differs at the expected path '{}'", unused.path));
    }
    let differences = Vec::from_iter(found.into_iter().map(|change| {
        let expected = expected.iter().find(|own| covers(&own.path, &change.path)).map(|own| own.reason.as_str());
        Difference { change, expected }
    }));

    let unexpected = Vec::from_iter(differences.iter().filter(|own| own.expected.is_none()).map(|own| &own.change));
    if out.is_json() {
        out.json(&json!({ "equal": unexpected.is_empty(), "differences": differences }));
    }
    for change in &unexpected {
        out.line(&match (&change.before, &change.after) {
            (Some(Value::Object(_)), None) => format!("- {}", change.path),
            (None, Some(Value::Object(_))) => format!("+ {}", change.path),
            _ => change.to_string(),
        });
    }
    let expected = differences.len() - unexpected.len();
    let expected = if expected > 0 { format!(", and {expected} expected") } else { String::new() };
    out.say(&format!("{}{expected}", count(unexpected.len(), "difference")));
    Ok(if unexpected.is_empty() { Exit::Ok } else { Exit::Differences })
}

fn read_description(path: &Path) -> Result<Value, Error> {
    let source = load(path)?;
    let failed =
        |why: String| Error::invalid(format!("{}: {why}; pass the output of 'reckoner cluster describe'", source.name));
    let value: Value = serde_json::from_str(&source.text).map_err(|error| failed(error.to_string()))?;
    if value["kind"] == KIND { Ok(value) } else { Err(failed("the file is not a cluster description".to_owned())) }
}

/// Each cluster counts its series by itself.
fn number_series(description: &Value) -> BTreeSet<&str> {
    let catalogues = description["catalogues"].as_array().into_iter().flatten();
    let series = catalogues.filter_map(|own| own["issuer"]["numbering"].as_object()).flat_map(|own| own.values());
    series.filter_map(|own| own["pattern"].as_str()).collect()
}

/// Whether a pattern matches a path, or one of the paths that contain it.
fn covers(pattern: &str, path: &str) -> bool {
    let is_boundary = |rest: &str| rest.is_empty() || rest.starts_with(['.', '[', ' ']);
    let mut parts = pattern.split('*');
    let Some(mut rest) = path.strip_prefix(parts.next().unwrap_or_default()) else { return false };
    let Some(last) = parts.next_back() else { return is_boundary(rest) };
    for part in parts {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.match_indices(last).any(|(at, _)| is_boundary(&rest[at + last.len()..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_whole_fields() {
        let path = "catalogues[cloud].prices[gpu].tiers[0].rate";
        for pattern in [path, "catalogues", "catalogues[cloud].prices", "catalogues[*].prices[g*]", "*.rate", "*"] {
            assert!(covers(pattern, path), "{pattern}");
        }
        for pattern in ["catalogue", "prices", "catalogues[clou", "catalogues[*].skus", "*.rat", ""] {
            assert!(!covers(pattern, path), "{pattern}");
        }
    }
}
