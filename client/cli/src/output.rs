//! How verbs speak: data as a table or JSON on stdout, talk on stderr, colours and progress only on a terminal.

use std::io::{IsTerminal, Write};

use anstyle::{AnsiColor, Style};
use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressStyle};
use reckoner_files::source::finding::Finding;
pub use reckoner_sdk::wording::count;
use serde::Serialize;

use super::table::layout;

/// The form of data on stdout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Form {
    Table,
    Json,
}

const ERROR: Style = AnsiColor::Red.on_default().bold();
const WARNING: Style = AnsiColor::Yellow.on_default().bold();
const NEXT: Style = AnsiColor::Cyan.on_default();

/// Columns that folded text takes where no terminal says how many there are.
const PAGE_WIDTH: usize = 80;

/// The mouth of one run.
#[derive(Clone, Debug)]
pub struct Out {
    form: Form,
}

impl Out {
    pub fn new(form: Form) -> Out {
        Out { form }
    }

    pub fn is_json(&self) -> bool {
        self.form == Form::Json
    }

    /// Prints data as JSON, one document.
    pub fn json(&self, data: &impl Serialize) {
        print_out(&serde_json::to_string_pretty(data).expect("rows of strings and numbers are always JSON"));
    }

    /// Prints a table; numbers align right, `right` says in which columns.
    pub fn table(&self, header: &[&str], right: &[usize], rows: Vec<Vec<String>>) {
        let terminal = std::io::stdout().is_terminal().then(terminal_width).flatten();
        print_out(&layout(header, right, &rows, terminal));
    }

    /// Prints a table for people that folds its texts to the page, also in a pipe. They may come from strangers.
    pub fn folded_table(&self, header: &[&str], right: &[usize], mut rows: Vec<Vec<String>>) {
        rows.iter_mut().flatten().for_each(|cell| *cell = printable(cell));
        self.line(&layout(header, right, &rows, Some(page_width())));
    }

    /// Prints for people a line of short facts, and under it sentences that a column would squeeze.
    pub fn paragraph(&self, facts: &[&str], text: &str) {
        let facts: Vec<&str> = facts.iter().copied().filter(|fact| !fact.is_empty()).collect();
        let page = textwrap::Options::new(page_width()).word_splitter(textwrap::WordSplitter::NoHyphenation);
        self.line(&textwrap::fill(&printable(&facts.join("  ")), &page));
        self.line(&textwrap::fill(&printable(text), page.initial_indent("    ").subsequent_indent("    ")));
    }

    /// Prints a line of data for people; nothing in JSON form.
    pub fn line(&self, text: &str) {
        if !self.is_json() {
            print_out(text);
        }
    }

    /// Says something on stderr.
    pub fn say(&self, text: &str) {
        say(text);
    }

    /// Says what to try next; nothing in JSON form, which is read by programs.
    pub fn next(&self, text: &str) {
        if !self.is_json() {
            let _ = writeln!(anstream::stderr(), "{NEXT}next:{NEXT:#} {text}");
        }
    }

    /// Says that something is doubtful.
    pub fn warn(&self, text: &str) {
        let _ = writeln!(anstream::stderr(), "{WARNING}warning:{WARNING:#} {text}");
    }

    /// Says what failed.
    pub fn error(&self, error: &dyn std::fmt::Display) {
        let _ = writeln!(anstream::stderr(), "{ERROR}error:{ERROR:#} {error}");
    }

    /// Shows what is wrong in files.
    pub fn findings(&self, findings: &[Finding]) {
        for finding in findings {
            let _ = writeln!(anstream::stderr(), "{}", finding.coloured().trim_end());
        }
    }

    /// A progress bar over `total` things on a terminal; silent elsewhere.
    pub fn progress(&self, total: u64, what: &'static str) -> ProgressBar {
        if !std::io::stderr().is_terminal() {
            return ProgressBar::hidden();
        }
        let template = format!("{{bar:30}} {{human_pos}}/{{human_len}} {what}  {{per_sec}}  {{eta}} left");
        let style = ProgressStyle::with_template(&template).unwrap_or_else(|_| ProgressStyle::default_bar());
        ProgressBar::new(total).with_style(style)
    }
}

/// Says something on stderr.
pub fn say(text: &str) {
    let _ = writeln!(anstream::stderr(), "{text}");
}

/// A name or a path as one word of a shell command, so that a suggested command can be pasted.
pub fn shell_word(text: impl std::fmt::Display) -> String {
    let text = text.to_string();
    shlex::try_quote(&text).map_or_else(|_| text.clone(), |quoted| quoted.into_owned())
}

/// A text without the control characters by which its author could steer a terminal.
pub(crate) fn printable(text: &str) -> String {
    text.replace(char::is_control, " ")
}

fn page_width() -> usize {
    std::io::stdout().is_terminal().then(terminal_width).flatten().unwrap_or(PAGE_WIDTH)
}

/// Columns of the terminal that data goes to.
fn terminal_width() -> Option<usize> {
    comfy_table::Table::new().width().map(usize::from).filter(|width| *width > 0)
}

/// A reader that closed its end has seen enough.
fn print_out(text: &str) {
    let _ = writeln!(anstream::stdout(), "{text}");
}

/// The usual billing term for a kind of bill. JSON keeps the API's values.
pub(crate) fn kind_label(kind: &str) -> &str {
    match kind {
        "anniversary" => "regular",
        "purchase" => "advance",
        "refund" => "credit note",
        "one_off" => "one-off",
        other => other,
    }
}
