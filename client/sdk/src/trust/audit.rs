//! The chain of the audit log: each line names the SHA-256 of the line before it, as that line stands. Who writes which
//! entries is the node's matter.

use reckoner_shard::base::hash::hex;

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
    let mut expected = from.map(str::to_owned);
    for (number, line) in (1..).zip(text.lines()) {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap_or_default();
        let Some(named) = entry["prev"].as_str() else {
            return Err(format!("line {number} is not an audit log entry"));
        };
        if expected.is_some_and(|expected| expected != named) {
            return Err(format!(
                "line {number} does not match the hash of the previous entry, which was changed or removed"
            ));
        }
        expected = Some(link(line));
    }
    Ok(expected)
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
