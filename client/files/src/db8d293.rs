//! Hidden aliases for the names of release `db8d293`: commands, flags, document keys and values, and JSON keys.
//!
//! Input is translated to the current names where it enters, so no other module knows the old ones. The release's
//! backups and exported bills cannot be read; they are recognised here so that the error says so.

use std::ffi::OsString;
use std::sync::atomic::{AtomicBool, Ordering};

use reckoner_shard::base::money::Money;
use reckoner_shard::billing::bill::BillBody;
use serde_json::{Map, Value};

use crate::tree::{Kind, Node};

/// The end of every message about data of that release.
pub const SEE_UPGRADE_PAGE: &str =
    "nothing was changed. Use 'reckoner convert', as described under 'Release db8d293' in docs/operate/upgrade.md";

/// Old command paths with their current ones, of the same length.
const COMMANDS: [(&[&str], &[&str]); 3] = [
    (&["bills", "close"], &["cycles", "close"]),
    (&["cluster", "nodes", "restore"], &["cluster", "nodes", "undrain"]),
    (&["cluster", "shards", "stop"], &["cluster", "shards", "cancel"]),
];

/// Commands whose JSON keys changed although they are spelled as before. Their caller's release cannot be told, so
/// they always print both sets of keys.
const SAME_SPELLING: [&[&str]; 9] = [
    &["accounts", "list"],
    &["accounts", "show"],
    &["bills", "verify"],
    &["catalogue", "import"],
    &["cluster", "backup"],
    &["cluster", "status"],
    &["cluster", "shards", "check"],
    &["cluster", "shards", "list"],
    &["node", "restore"],
];

/// Global options that take their value as the next argument, and may stand between the words of a command.
const GLOBAL_OPTIONS: [&str; 5] = ["--endpoint", "-o", "--output", "--timeout", "--secret"];

/// Document fields, each with an old value and its current name.
const VALUES: [(&str, &str, &str); 4] = [
    ("per", "root", "customer"),
    ("split_by", "root", "customer"),
    ("aggregation", "level", "time_weighted"),
    ("base", "left", "remaining"),
];

/// Current JSON keys with their old names.
const JSON_KEYS: [(&str, &str); 6] = [
    ("customer", "root"),
    ("customers", "hierarchies"),
    ("desired", "wanted"),
    ("checksum", "seal"),
    ("location", "place"),
    ("error", "trouble"),
];

/// Maps whose keys users choose, and parts of the output that are documents. No alias applies inside them.
const OPAQUE: [&str; 4] = ["attributes", "subtotals", "document", "changes"];

/// Whether this process prints the old JSON keys. It belongs to the process as its arguments and its standard output
/// do, and the public `Globals` cannot gain a field.
static PRINTS_OLD_KEYS: AtomicBool = AtomicBool::new(false);

/// A command line in the current spelling.
#[derive(Debug, PartialEq)]
#[doc(hidden)]
pub struct CommandLine {
    pub arguments: Vec<OsString>,
    /// Whether its caller may expect the old JSON keys.
    pub prints_old_keys: bool,
    /// Whether `--insecure` was given and dropped.
    pub was_insecure: bool,
}

/// Translates a command line, which begins with the program's name.
#[doc(hidden)]
pub fn command_line(mut arguments: Vec<OsString>) -> CommandLine {
    let end = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    let is_word = |at: &usize| {
        !arguments[*at].as_encoded_bytes().starts_with(b"-")
            && !GLOBAL_OPTIONS.iter().any(|option| arguments[*at - 1] == *option)
    };
    let places: Vec<usize> = (1..end).filter(is_word).collect();
    let words: Vec<OsString> = places.iter().map(|at| arguments[*at].clone()).collect();
    let begins = |path: &[&str]| words.len() >= path.len() && words.iter().zip(path).all(|(word, own)| word == own);

    let mut prints_old_keys = SAME_SPELLING.iter().any(|path| begins(path));
    if let Some((_, current)) = COMMANDS.iter().find(|(old, _)| begins(old)) {
        places.iter().zip(*current).for_each(|(at, word)| arguments[*at] = word.into());
        prints_old_keys = true;
    }

    // No option accepts a value that begins with two hyphens, so these are always flags.
    let number = begins(&["bills", "explain"]).then_some(("--number", "--bill"));
    for (old, current) in [("--root", "--customer")].into_iter().chain(number) {
        for argument in &mut arguments[..end] {
            let value = argument.to_str().and_then(|text| text.strip_prefix(old));
            if let Some(value) = value.filter(|value| value.is_empty() || value.starts_with('=')) {
                (*argument, prints_old_keys) = (format!("{current}{value}").into(), true);
            }
        }
    }

    let starts_node = begins(&["serve"]) || begins(&["config", "show"]);
    let insecure = arguments[..end].iter().position(|argument| starts_node && argument == "--insecure");
    let was_insecure = insecure.map(|at| arguments.remove(at)).is_some();
    CommandLine { arguments, prints_old_keys, was_insecure }
}

/// The warning for the flag or setting `insecure`.
pub const INSECURE_IS_IGNORED: &str =
    "the 'insecure' option is ignored because callers always need credentials; see docs/operate/access.md";

/// Makes this process print the old JSON keys beside the current ones.
#[doc(hidden)]
pub fn print_old_keys() {
    PRINTS_OLD_KEYS.store(true, Ordering::Relaxed);
}

#[doc(hidden)]
pub fn prints_old_keys() -> bool {
    PRINTS_OLD_KEYS.load(Ordering::Relaxed)
}

/// Translates a YAML document; true if it had an old name. Spans stay, so errors still point at what was written.
pub(crate) fn translate_document(document: &mut Node) -> bool {
    let names_customer = names_customer(document.get("kind").and_then(Node::text));
    let is_free = names_customer && document.get("customer").is_none();
    let mut is_old = translate_values(document, "");
    if let Kind::Map(entries) = &mut document.kind
        && let Some((key, _)) = entries.iter_mut().find(|(key, _)| is_free && key.text() == Some("root"))
    {
        (key.kind, is_old) = (Kind::Plain("customer".to_owned()), true);
    }
    is_old
}

fn translate_values(node: &mut Node, field: &str) -> bool {
    match &mut node.kind {
        Kind::Plain(text) | Kind::Quoted(text) => translate_value(field, text),
        Kind::List(items) => items.iter_mut().fold(false, |is_old, item| translate_values(item, field) | is_old),
        Kind::Map(entries) if field != "attributes" => entries
            .iter_mut()
            .fold(false, |is_old, (key, value)| translate_values(value, key.text().unwrap_or_default()) | is_old),
        Kind::Map(_) | Kind::Null | Kind::Blank => false,
    }
}

/// Translates a JSON document of `kind`; `None` if it has no old name.
pub fn translate_json_document(kind: &str, json: &[u8]) -> Option<Vec<u8>> {
    fn translate(value: &mut Value, field: &str) -> bool {
        match value {
            Value::String(text) => translate_value(field, text),
            Value::Array(items) => items.iter_mut().fold(false, |is_old, item| translate(item, field) | is_old),
            Value::Object(fields) if field != "attributes" => {
                fields.iter_mut().fold(false, |is_old, (key, value)| translate(value, key) | is_old)
            }
            _ => false,
        }
    }

    // A document can have megabytes, and most have none of the old words.
    let text = std::str::from_utf8(json).ok()?;
    VALUES.iter().find(|(_, old, _)| text.contains(&format!("\"{old}\"")))?;
    let mut document: Value = serde_json::from_str(text).ok()?;
    let mut is_old = translate(&mut document, "");
    let fields = document.as_object_mut()?;
    if names_customer(Some(kind))
        && !fields.contains_key("customer")
        && let Some(customer) = fields.remove("root")
    {
        fields.insert("customer".to_owned(), customer);
        is_old = true;
    }
    is_old.then(|| document.to_string().into_bytes())
}

/// Whether documents of a kind have the field `customer`. A request's path may state the kind instead of its body.
fn names_customer(kind: Option<&str>) -> bool {
    matches!(kind, None | Some("Hierarchy" | "Contract"))
}

fn translate_value(field: &str, text: &mut String) -> bool {
    let alias = VALUES.iter().find(|(name, old, _)| *name == field && old == text);
    alias.map(|(.., current)| *text = (*current).to_owned()).is_some()
}

/// Adds the old keys to a command's JSON output, and gives values the form that the release printed.
#[doc(hidden)]
pub fn add_old_keys(value: &mut Value) {
    let fields = match value {
        Value::Array(items) => return items.iter_mut().for_each(add_old_keys),
        Value::Object(fields) => fields,
        _ => return,
    };
    fields.iter_mut().filter(|(key, _)| !OPAQUE.contains(&key.as_str())).for_each(|(_, value)| add_old_keys(value));
    for (current, old) in JSON_KEYS {
        let old = if current == "customers" && fields.contains_key("issued") { "roots" } else { old };
        if let Some(value) = fields.get(current).cloned() {
            fields.entry(old).or_insert(value);
        }
    }
    if let Some(payable) = fields.get_mut("payable")
        && let Some(amount) = payable.as_str().and_then(|text| text.parse::<Money>().ok())
    {
        *payable = amount.to_string().into();
    }
    if let Some(reason) = fields.get_mut("reason").filter(|reason| *reason == "UNKNOWN_CUSTOMER") {
        *reason = "UNKNOWN_ROOT".into();
    }
    add_line_keys(fields);
}

/// Gives the lines of a bill their `rate` as a share of one, and in `from` the lines that they were derived from.
fn add_line_keys(bill: &mut Map<String, Value>) -> Option<()> {
    let digits = bill.get("body")?.as_str()?.as_bytes().chunks(2);
    let bytes = digits.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok());
    let body = reckoner_shard::billing::codec::decode(&bytes.collect::<Option<Vec<u8>>>()?).ok()?;
    let mut by_item = vec![Vec::new(); body.items.len()];
    for line in &body.lines {
        line.item.inspect(|item| by_item[*item as usize].push(line));
    }
    for (printed, line) in bill.get_mut("lines")?.as_array_mut()?.iter_mut().zip(&body.lines) {
        if let Some(rate) = line.rate {
            printed["rate"] = rate.to_string().into();
        }
        let sources = BillBody::sources(line, line.item.map_or(&[], |item| &by_item[item as usize]));
        if !sources.is_empty() {
            printed["from"] = sources.iter().map(|source| source.id).collect();
        }
    }
    Some(())
}

/// Whether a text is the manifest of one of the release's backups.
#[doc(hidden)]
pub fn is_manifest(text: &[u8]) -> bool {
    has_key_in_place_of(text, "seal", "checksum")
}

/// Whether a text is a file of the release's `bills export`.
pub(crate) fn is_export(text: &[u8]) -> bool {
    has_key_in_place_of(text, "root", "customer") && has_key_in_place_of(text, "archive", "customer")
}

fn has_key_in_place_of(text: &[u8], old: &str, current: &str) -> bool {
    let fields = serde_json::from_slice::<Map<String, Value>>(text);
    fields.is_ok_and(|fields| fields.contains_key(old) && !fields.contains_key(current))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use reckoner_sdk::source::finding::Source;
    use serde_json::json;

    use super::*;
    use crate::documents::read_source;

    #[test]
    fn old_commands_and_flags_become_current_ones() {
        for (old, current, prints_old_keys) in [
            ("bills close --root a --cycle 2026-01", "cycles close --customer a --cycle 2026-01", true),
            ("-o json bills --timeout 5 close --all", "-o json cycles --timeout 5 close --all", true),
            ("cluster nodes restore 2 --apply", "cluster nodes undrain 2 --apply", true),
            ("cluster shards stop --plan", "cluster shards cancel --plan", true),
            ("bills explain --root=a --number a-1", "bills explain --customer=a --bill a-1", true),
            ("serve --insecure --shards 1", "serve --shards 1", false),
            ("cluster status", "cluster status", true),
            // Values and current spellings stay.
            ("bills list --customer close", "bills list --customer close", false),
            ("bills show --rooted a -- --root", "bills show --rooted a -- --root", false),
            ("cluster nodes drain restore", "cluster nodes drain restore", false),
            ("apply --insecure", "apply --insecure", false),
        ] {
            let words = |line: &str| format!("reckoner {line}").split(' ').map(OsString::from).collect::<Vec<_>>();
            let was_insecure = old.starts_with("serve");
            assert_eq!(
                command_line(words(old)),
                CommandLine { arguments: words(current), prints_old_keys, was_insecure }
            );
        }
    }

    #[test]
    fn old_documents_are_stored_like_current_ones() {
        // Each name in angle brackets is <old|current>. Names that users choose must survive.
        let documents = [
            json!({"kind": "Hierarchy", "<root|customer>": "root", "catalogue": "c", "cycles": {"first": "2026-01"}}),
            json!({"kind": "Catalogue", "name": "c", "currency": "EUR", "effective": "2026-01",
                "meters": [{"id": "level", "service": "s", "usage_type": "u", "aggregation": "<level|time_weighted>",
                    "level": {"records": "level"}}],
                "pools": [{"id": "p", "units": "1", "skus": ["root"], "split_by": ["<root|customer>", "region"]}]}),
            json!({"kind": "Contract", "<root|customer>": "left", "effective": "2026-01", "clauses": [
                {"id": "a", "mechanism": "percent", "kind": "service", "percent": "5", "base": "<left|remaining>",
                    "scope": {"attributes": {"per": "root", "base": "left"}},
                    "trigger": {"scope": {}, "spend": "1", "per": "<root|customer>"}}]}),
        ];
        let canonical = |text: &str| {
            let (read, findings) = read_source(&Arc::new(Source { name: "d".to_owned(), text: text.to_owned() }));
            assert!(findings.is_empty(), "{findings:?}");
            read[0].document.canonical()
        };
        for document in documents {
            let spelled = |side: usize| -> String {
                let text = document.to_string();
                text.split(['<', '>']).map(|part| part.split('|').nth(side).unwrap_or(part)).collect()
            };
            let (old, current, kind) = (spelled(0), spelled(1), document["kind"].as_str().unwrap());
            assert_eq!(canonical(&old), canonical(&current), "{old}");
            let translated = translate_json_document(kind, old.as_bytes()).unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&translated).unwrap(), current.parse::<Value>().unwrap());
            assert_eq!(translate_json_document(kind, current.as_bytes()), None);
        }
    }

    #[test]
    fn old_keys_stand_beside_current_ones() {
        let attributes = json!({"location": "Paris", "customer": "x"});
        let mut output = json!({
            "closed": {"customers": 3, "issued": 2, "left": [{"customer": "a", "reason": "UNKNOWN_CUSTOMER"}]},
            "shard": {"customers": 3, "desired": [1], "attributes": attributes},
            "payable": "-5.00",
        });
        add_old_keys(&mut output);
        let left = json!([{"customer": "a", "root": "a", "reason": "UNKNOWN_ROOT"}]);
        let expected = json!({
            "closed": {"customers": 3, "roots": 3, "issued": 2, "left": left},
            "shard": {"customers": 3, "hierarchies": 3, "desired": [1], "wanted": [1], "attributes": attributes},
            "payable": "-5",
        });
        assert_eq!(output, expected);
    }
}
