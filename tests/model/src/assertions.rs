//! Tells a failed assertion from any other panic, such as an `unwrap` or an overflow. Only the first proves that a
//! check has detected an injected bug. An `assert!` can have any message, so the source code at the panic decides.

use std::cell::Cell;
use std::panic::{self, AssertUnwindSafe};
use std::path::Path;
use std::sync::Once;

thread_local! {
    /// The file, line and column of this thread's latest panic.
    static LOCATION: Cell<Option<(String, u32, u32)>> = const { Cell::new(None) };
}

/// Whether `run` fails an assertion of the product or of the tests.
pub(crate) fn fails_an_assertion(run: impl FnOnce()) -> bool {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let earlier_hook = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            LOCATION.set(panic.location().map(|at| (at.file().to_owned(), at.line(), at.column())));
            earlier_hook(panic);
        }));
    });
    let has_panicked = panic::catch_unwind(AssertUnwindSafe(run)).is_err();

    // Our files are named from the workspace's root, and those of libraries by absolute paths.
    let location = LOCATION.take().filter(|(file, ..)| has_panicked && Path::new(file).is_relative());
    location.is_some_and(|(file, line, column)| is_assertion(&macro_at(&source_of(&file), line, column)))
}

/// The text of a file that a panic names. It is empty if the file cannot be read.
pub fn source_of(file: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file)).unwrap_or_default()
}

/// The text from a position up to the next `!` of its line. Lines and columns count from 1.
pub fn macro_at(source: &str, line: u32, column: u32) -> String {
    let line = source.lines().nth(line.saturating_sub(1) as usize).unwrap_or_default();
    let code: String = line.chars().skip(column.saturating_sub(1) as usize).collect();
    code.split_once('!').map_or("", |(name, _)| name).to_owned()
}

/// Whether a macro is one of the standard assertions.
pub fn is_assertion(name: &str) -> bool {
    matches!(name.trim_start_matches("debug_"), "assert" | "assert_eq" | "assert_ne")
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;

    use super::*;

    #[test]
    fn only_a_failed_assertion_counts() {
        assert!(fails_an_assertion(|| assert_eq!(black_box(1), 2)));
        assert!(fails_an_assertion(|| assert!(black_box(false), "the bills differ")));
        assert!(!fails_an_assertion(|| black_box(None).expect("assertion failed")));
        assert!(!fails_an_assertion(|| _ = black_box(u8::MAX) + 1));
        assert!(!fails_an_assertion(|| ()));
    }
}
