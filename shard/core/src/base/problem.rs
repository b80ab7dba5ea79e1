//! What is wrong with a document that a person wrote: where in it, what, and what to do about it. A checker collects
//! all problems before it answers. How a file is read and how a caret is drawn under the place lives with the reader.

use std::fmt;

use serde::Serialize;
use smallvec::SmallVec;
use smol_str::SmolStr;

/// One step from a document's top to a node in it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(untagged)]
pub enum PathPart {
    Key(SmolStr),
    Index(usize),
}

/// Whether a document with this problem may be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It is valid, and may not be meant.
    Hint,
    /// Worth reading, does not stop an apply.
    Warning,
    /// The document is refused.
    Error,
}

/// One thing that is wrong in a document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Problem {
    /// From the top of the document to the field, as the reader of the file needs it.
    pub path: Vec<PathPart>,
    /// What is wrong and why, with the values, in the words of the document's fields.
    pub message: String,
    /// What to do next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
    pub severity: Severity,
}

impl Problem {
    /// True where the document must not be applied.
    pub fn is_error(&self) -> bool {
        self.severity == Severity::Error
    }

    /// The sender of a call has no document in which to look a path up.
    pub fn without_paths(problems: Vec<Problem>) -> Vec<Problem> {
        problems.into_iter().map(|problem| Problem { path: Vec::new(), ..problem }).collect()
    }
}

/// `skus[3].price: unknown price 's3-tiers'; declare it under prices`.
impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (depth, part) in self.path.iter().enumerate() {
            match part {
                PathPart::Key(key) if depth == 0 => write!(f, "{key}")?,
                PathPart::Key(key) => write!(f, ".{key}")?,
                PathPart::Index(index) => write!(f, "[{index}]")?,
            }
        }
        if !self.path.is_empty() {
            f.write_str(": ")?;
        }
        f.write_str(&self.message)?;
        match &self.help {
            Some(help) => write!(f, "; {help}"),
            None => Ok(()),
        }
    }
}

/// A place in a document, built step by step while it is walked. Every fold of a contract walks it, and nearly no path
/// is ever shown, so the steps are kept as bytes that are quick to copy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DocumentPath(SmallVec<[u8; 64]>);

/// Each step starts with one of these bytes, which UTF-8 never uses.
const KEY: u8 = 0xFE;
const INDEX: u8 = 0xFF;

impl DocumentPath {
    /// The document itself.
    pub fn top() -> DocumentPath {
        DocumentPath::default()
    }

    pub fn key(&self, key: &str) -> DocumentPath {
        self.then(KEY, key.as_bytes())
    }

    pub fn index(&self, index: usize) -> DocumentPath {
        self.then(INDEX, &index.to_le_bytes())
    }

    fn then(&self, kind: u8, step: &[u8]) -> DocumentPath {
        let mut bytes = SmallVec::from_slice(&self.0);
        bytes.push(kind);
        bytes.extend_from_slice(step);
        DocumentPath(bytes)
    }

    fn parts(&self) -> Vec<PathPart> {
        let (mut parts, mut rest) = (Vec::new(), &self.0[..]);
        while let Some((kind, tail)) = rest.split_first() {
            if let (INDEX, Some((index, tail))) = (*kind, tail.split_first_chunk()) {
                parts.push(PathPart::Index(usize::from_le_bytes(*index)));
                rest = tail;
            } else {
                let key = tail.utf8_chunks().next().map_or("", |chunk| chunk.valid());
                parts.push(PathPart::Key(key.into()));
                rest = &tail[key.len()..];
            }
        }
        parts
    }
}

/// Errors and warnings of one document that are kept, each: nobody reads more, and a bad document can have billions.
const PROBLEMS_MAX: usize = 1_000;

/// The problems found so far.
#[derive(Clone, Debug, Default)]
pub struct Problems {
    kept: Vec<Problem>,
    errors: usize,
    warnings: usize,
}

impl Problems {
    /// Adds an error.
    pub fn error(&mut self, path: &DocumentPath, message: impl Into<String>, help: impl Into<String>) {
        self.push(path, message.into(), help.into(), Severity::Error);
    }

    /// Adds a warning.
    pub fn warning(&mut self, path: &DocumentPath, message: impl Into<String>, help: impl Into<String>) {
        self.push(path, message.into(), help.into(), Severity::Warning);
    }

    pub fn hint(&mut self, path: &DocumentPath, message: impl Into<String>, help: impl Into<String>) {
        self.push(path, message.into(), help.into(), Severity::Hint);
    }

    /// Adds an error whose sentence already says what to do, as those of ids and numbers do.
    pub fn refuse(&mut self, path: &DocumentPath, error: impl fmt::Display) {
        self.push(path, error.to_string(), String::new(), Severity::Error);
    }

    fn push(&mut self, path: &DocumentPath, message: String, help: String, severity: Severity) {
        let count = if severity == Severity::Error { &mut self.errors } else { &mut self.warnings };
        *count += 1;
        let (path, message) = match *count {
            ..PROBLEMS_MAX => (path.parts(), message),
            PROBLEMS_MAX => (Vec::new(), format!("further problems are omitted after the first {}", PROBLEMS_MAX - 1)),
            _ => return,
        };
        let help = (!help.is_empty() && *count < PROBLEMS_MAX).then_some(help);
        self.kept.push(Problem { path, message, help, severity });
    }

    /// True where another error would not be kept: looking for more is in vain.
    pub fn is_full(&self) -> bool {
        self.errors >= PROBLEMS_MAX
    }

    /// True where something stops the document.
    pub fn has_errors(&self) -> bool {
        self.errors > 0
    }

    pub fn into_vec(self) -> Vec<Problem> {
        self.kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_keeps_any_keys_and_indexes() {
        let long = "é".repeat(50);
        let path = DocumentPath::top().key("").index(0xFEFF).index(0).key(&long).key("id");
        let key = |name: &str| PathPart::Key(name.into());
        assert_eq!(path.parts(), [key(""), PathPart::Index(0xFEFF), PathPart::Index(0), key(&long), key("id")]);
    }

    #[test]
    fn a_problem_reads_as_a_sentence_with_its_place() {
        let mut problems = Problems::default();
        let path = DocumentPath::top().key("skus").index(3).key("price");
        problems.warning(&DocumentPath::top(), "nothing is priced", "");
        assert!(!problems.has_errors());
        problems.error(&path, "unknown price 's3'", "declare it under prices");
        assert!(problems.has_errors());
        let read: Vec<String> = problems.into_vec().iter().map(Problem::to_string).collect();
        assert_eq!(read, ["nothing is priced", "skus[3].price: unknown price 's3'; declare it under prices"]);
    }

    #[test]
    fn a_document_with_endless_problems_has_a_list_that_ends() {
        let mut problems = Problems::default();
        for index in 0..3 * PROBLEMS_MAX {
            problems.warning(&DocumentPath::top().index(index), "it is odd", "");
        }
        assert!(!problems.has_errors() && !problems.is_full());
        for index in 0..3 * PROBLEMS_MAX {
            problems.error(&DocumentPath::top().index(index), "it is wrong", "mend it");
        }
        assert!(problems.has_errors() && problems.is_full());
        let kept = problems.into_vec();
        assert_eq!(kept.len(), 2 * PROBLEMS_MAX);
        assert_eq!(kept.last().unwrap().to_string(), "further problems are omitted after the first 999");
    }
}
