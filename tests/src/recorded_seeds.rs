//! Reads and writes `tests/recorded_seeds.txt`, which holds the seed that last found each injected cluster bug.
//!
//! The file is read at run time, so recording new seeds needs no rebuild.

use std::collections::BTreeMap;
use std::{fmt, fs, io};

use anyhow::Context as _;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/recorded_seeds.txt");

/// The command that rewrites the file. It uses the tests' profile, because only that one has openraft's assertions.
pub const RECORD_COMMAND: &str = "cargo run -p reckoner-tests -- injected-cluster --record";

/// Seeds by the name of their fault.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct RecordedSeeds(pub BTreeMap<String, u64>);

impl RecordedSeeds {
    /// Reads the file.
    ///
    /// # Errors
    /// The file cannot be read, or has a malformed line.
    pub fn load() -> anyhow::Result<Self> {
        Self::parse(&fs::read_to_string(FILE).with_context(|| format!("cannot read {FILE}"))?)
    }

    /// Replaces the file.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save(&self) -> io::Result<()> {
        fs::write(FILE, self.to_string())
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let entry = |line: &str| {
            let entry = line.rsplit_once(' ').and_then(|(name, seed)| Some((name.to_owned(), seed.parse().ok()?)));
            entry.with_context(|| format!("'{line}' in {FILE} is not a bug, a layer and a seed"))
        };
        let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
        lines.map(entry).collect::<anyhow::Result<_>>().map(Self)
    }
}

impl fmt::Display for RecordedSeeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# Each injected cluster bug, its layer, and the seed that last found it. To update this file, run:"
        )?;
        writeln!(f, "#     {RECORD_COMMAND}")?;
        self.0.iter().try_for_each(|(name, seed)| writeln!(f, "{name} {seed}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_read_as_they_were_written() {
        let seeds = RecordedSeeds(BTreeMap::from([("lost-vote groups".to_owned(), 7)]));
        assert_eq!(RecordedSeeds::parse(&seeds.to_string()).unwrap(), seeds);
        assert!(RecordedSeeds::parse("lost-vote groups").is_err());
    }
}
