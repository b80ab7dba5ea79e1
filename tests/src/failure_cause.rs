//! Classifies a failed simulation. Only a violated invariant proves that the checks can detect an injected bug.

use std::fmt;
use std::path::Path;
use std::process::ExitStatus;

use reckoner_model::assertions;

/// The exit code of a run that violated an invariant. Errors exit with 1, bad arguments with 2 and panics with 101.
pub const INVARIANT_EXIT_CODE: u8 = 3;

/// Why a run failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cause {
    /// A check of the simulation failed, or an assertion in the product or in openraft.
    Invariant(String),
    /// Any other panic, or a simulated host that ended with an error.
    Crash(String),
    /// The run could not create the catalogue and the customers that it needs.
    SetUp(String),
}

impl Cause {
    /// The exit code that reports this cause to the parent process.
    pub fn exit_code(&self) -> u8 {
        match self {
            Cause::Invariant(_) => INVARIANT_EXIT_CODE,
            Cause::Crash(_) | Cause::SetUp(_) => 1,
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Cause::Invariant(message) => write!(f, "{message}"),
            Cause::Crash(message) => write!(f, "crash: {message}"),
            Cause::SetUp(message) => write!(f, "set-up error: {message}"),
        }
    }
}

/// Whether the process of a run reported a violated invariant.
pub fn is_violation(status: ExitStatus) -> bool {
    status.code() == Some(INVARIANT_EXIT_CODE.into())
}

/// A panic, as the panic hook saw it.
#[derive(Debug, Clone)]
pub struct Panic {
    /// The source file: absolute for a library, and relative to the workspace for our own code.
    pub file: String,
    /// The line, counted from 1.
    pub line: u32,
    /// The column in characters, counted from 1.
    pub column: u32,
    /// The message, in one line.
    pub message: String,
}

impl Panic {
    /// Classifies the panic by the code that raised it, because an `assert!` can have any message.
    ///
    /// A panic whose source file cannot be read is a crash.
    pub fn cause(&self) -> Cause {
        self.cause_in(&assertions::source_of(&self.file))
    }

    fn cause_in(&self, source: &str) -> Cause {
        let name = assertions::macro_at(source, self.line, self.column);
        let is_assertion = assertions::is_assertion(&name);

        let (package, file) = self.package_and_file();
        let is_invariant = match package {
            None => is_assertion && !file.starts_with("tests/"),
            Some(package) if package.starts_with("openraft-") => is_assertion,
            // openraft validates its state through this crate, which panics only when a validation fails.
            Some(package) => package.starts_with("validit-") && name == "panic",
        };
        let message = format!("{file}:{}: {}", self.line, self.message);
        if is_invariant { Cause::Invariant(message) } else { Cause::Crash(message) }
    }

    /// The folder of the library, if the file belongs to one, and the file's path from that folder on.
    fn package_and_file(&self) -> (Option<&str>, &str) {
        if Path::new(&self.file).is_relative() {
            return (None, &self.file);
        }
        let folder = self.file.rsplit_once("/src/").map_or("", |(folder, _)| folder);
        let start = folder.rfind('/').map_or(0, |slash| slash + 1);
        (Some(&folder[start..]), &self.file[start..])
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    const OPENRAFT: &str = "/cargo/registry/src/index/openraft-0.10.0/src/engine/log_id_list.rs";
    const VALIDIT: &str = "/cargo/registry/src/index/validit-0.2.5/src/valid.rs";
    const TOKIO: &str = "/cargo/registry/src/index/tokio-1.54.0/src/time/interval.rs";

    /// A panic at the second line of `file`. Its message must not affect the classification.
    fn panic_at(file: &str, column: u32) -> Panic {
        Panic { file: file.to_owned(), line: 2, column, message: "assertion failed: a < b".to_owned() }
    }

    #[test]
    fn only_assertions_of_the_product_and_of_openraft_are_invariants() {
        for (file, code, column, expected) in [
            ("shard/src/state.rs", "assert!(a < b, \"any message\");", 1, true),
            ("shard/src/state.rs", "Some(a) => assert_eq!(a, b),", 12, true),
            (OPENRAFT, "debug_assert!(", 1, true),
            (VALIDIT, "panic!(\"invalid state: {}\", e);", 1, true),
            ("shard/src/state.rs", "a.unwrap()", 3, false),
            ("shard/src/state.rs", "assert!(a.unwrap());", 11, false),
            ("shard/src/state.rs", "panic!(\"assert!\");", 1, false),
            (OPENRAFT, "unreachable!()", 1, false),
            (OPENRAFT, "entries[0]", 1, false),
            (TOKIO, "assert!(period > 0);", 1, false),
            ("/rustc/0123/library/core/src/cmp.rs", "assert!(min <= max);", 1, false),
            ("tests/src/cluster.rs", "assert!(a < b);", 1, false),
        ] {
            let cause = panic_at(file, column).cause_in(&format!("assert!(true);\n{code}\n"));
            assert_eq!(matches!(cause, Cause::Invariant(_)), expected, "{file}: {code}");
        }
    }

    #[test]
    fn a_panic_without_its_source_is_a_crash() {
        let expected = "openraft-0.10.0/src/engine/log_id_list.rs:2: assertion failed: a < b";
        assert_eq!(panic_at(OPENRAFT, 1).cause(), Cause::Crash(expected.to_owned()));
    }

    #[test]
    fn only_an_invariant_gives_the_exit_code_of_a_violation() {
        let exit = |code: u8| ExitStatus::from_raw(i32::from(code) << 8);
        assert!(is_violation(exit(Cause::Invariant(String::new()).exit_code())));
        let others = [0, 2, 101, Cause::Crash(String::new()).exit_code(), Cause::SetUp(String::new()).exit_code()];
        let signals = [libc::SIGQUIT, libc::SIGABRT, libc::SIGKILL].map(ExitStatus::from_raw);
        for status in others.map(exit).into_iter().chain(signals) {
            assert!(!is_violation(status), "{status}");
        }
    }
}
