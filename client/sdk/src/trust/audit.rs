//! The chain of the audit log: each line names the SHA-256 of the line before it, as that line stands. Who writes which
//! entries is the node's matter.

use std::collections::BTreeMap;

use reckoner_core::base::hash::hex;

use super::token::sha256;

/// What the next line names as `prev`.
pub fn link(line: &str) -> String {
    hex(&sha256(line.as_bytes()))
}

/// Checks that lines follow each other, the first one after `from` where that is given. Answers the link of the last
/// line: only a copy of it that is kept elsewhere shows that nobody wrote the whole log anew.
///
/// # Errors
/// The first line that does not fit, counted from 1, with the reason.
pub fn verify(text: &str, from: Option<&str>) -> Result<Option<String>, String> {
    let (mut expected, mut customers) = (from.map(str::to_owned), CustomerRecords::default());
    for (number, line) in (1..).zip(text.lines()) {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        let is_intact = match (entry["slot"].as_u64().zip(entry["n"].as_u64()), entry["prev"].as_str()) {
            (Some(place), Some(named)) => customers.follow(place, named, line),
            (None, Some(named)) => expected.replace(link(line)).is_none_or(|expected| expected == named),
            _ if entry["slots"].is_object() => customers.seal().is_some_and(|seal| seal == line),
            _ => return Err(format!("line {number} is not an audit log entry")),
        };
        if !is_intact {
            return Err(format!(
                "line {number} does not match the hash of the previous entry, which was changed or removed"
            ));
        }
    }
    match customers.seal() {
        Some(_) => Err("the line that closes the records of customers is missing".to_owned()),
        None => Ok(expected),
    }
}

/// The records of changes to customers in an export. They form one chain for each slot, and a closing line covers
/// them all, so that the ends of the chains cannot be removed unnoticed.
#[derive(Default)]
#[doc(hidden)]
pub struct CustomerRecords {
    /// The number and the link of each slot's newest record.
    heads: BTreeMap<u64, (u64, String)>,
    /// Of the lines since the last closing line.
    count: u64,
    digest: String,
}

impl CustomerRecords {
    pub fn add(&mut self, line: &str) {
        self.count += 1;
        self.digest = link(&format!("{}{line}", self.digest));
    }

    /// The closing line, if any record was added since the last one.
    pub fn seal(&mut self) -> Option<String> {
        let (count, digest) = (std::mem::take(&mut self.count), std::mem::take(&mut self.digest));
        (count > 0).then(|| format!(r#"{{"slots":{{"records":{count},"digest":"{digest}"}}}}"#))
    }

    /// Whether a record continues its slot's chain. Exports that were appended to each other may overlap.
    fn follow(&mut self, (slot, number): (u64, u64), named: &str, line: &str) -> bool {
        self.add(line);
        let head = self.heads.insert(slot, (number, link(line)));
        head.is_none_or(|(last, hash)| number <= last || hash == named)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_breaks_the_next_line() {
        // By `printf '{"prev":"0"}' | sha256sum`.
        let first = r#"{"prev":"0"}"#;
        let second = r#"{"prev":"d22a9535639959988d45b8d6da0ff38f0b75f8e69c86d7660c0b02a3581cfac8"}"#;
        assert_eq!(verify(&format!("{first}\n{second}\n"), Some("0")), Ok(Some(link(second))));
        assert!(verify(&format!("{first} \n{second}"), None).unwrap_err().starts_with("line 2 does not match"));
        assert!(verify(first, Some("1")).unwrap_err().starts_with("line 1 does not match"));
        assert!(verify("{}", None).unwrap_err().starts_with("line 1 is not an audit"));
    }
}
