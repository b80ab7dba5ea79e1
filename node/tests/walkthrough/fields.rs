//! Turns the JSON Schema of a document into Markdown: a section for each object, an item for each field.

use std::collections::BTreeMap;

use serde_json::Value;

/// The width of all pages.
const COLUMNS: usize = 120;

/// The reference of one kind of document.
pub fn chapter(kind: &str, schema: &Value, titles: &mut BTreeMap<String, String>) -> String {
    let mut writer = Writer { kind, schema, titles };
    format!("\n## {kind}\n{}", writer.object("", schema))
}

struct Writer<'s> {
    kind: &'s str,
    schema: &'s Value,
    /// The section of each object, by its text: an object that several fields share has only one.
    titles: &'s mut BTreeMap<String, String>,
}

impl<'s> Writer<'s> {
    /// The fields of an object, then the sections of the objects within it.
    fn object(&mut self, path: &str, object: &'s Value) -> String {
        let (mut text, mut below) = (wrap("", description(object)), String::new());
        if !text.is_empty() {
            text.insert(0, '\n');
        }
        if object["properties"].is_object() {
            text.push('\n');
        }
        for (name, field) in object["properties"].as_object().into_iter().flatten() {
            let (prefix, inner) = self.resolve(field);
            let mut facts = prefix + &self.type_name(&format!("{path}{name}"), inner, &mut below);
            if list(&object["required"]).iter().any(|required| required == name) {
                facts += ", required";
            } else if !field["default"].is_null() && !field["default"].is_object() {
                facts += &format!(", default `{}`", field["default"]);
            }
            text += &wrap("- ", &format!("`{name}` ({facts}). {}", description(field)));
            text += &choices(inner);
        }

        // Clauses are alternatives, and their mechanism tells them apart.
        for clause in list(&object["oneOf"]) {
            let mechanism = clause["properties"]["mechanism"]["const"].as_str().expect("only clauses have variants");
            below += &format!("\n### Clause `{mechanism}`\n{}", self.object(&format!("{mechanism}."), clause));
        }
        text + &below
    }

    /// Looks through references, options and lists.
    fn resolve(&self, field: &'s Value) -> (String, &'s Value) {
        match (field["$ref"].as_str(), list(&field["anyOf"]), field.get("items")) {
            (Some(target), ..) => self.resolve(self.schema.pointer(&target[1..]).expect("a definition")),
            (_, [some, none], _) if none["type"] == "null" => self.resolve(some),
            (.., Some(item)) => {
                let (prefix, inner) = self.resolve(item);
                (format!("list of {prefix}"), inner)
            }
            _ => (String::new(), field),
        }
    }

    /// Names a type. An object becomes a link, and its first use adds its section to `below`.
    fn type_name(&mut self, path: &str, schema: &'s Value, below: &mut String) -> String {
        if schema["properties"].is_object() || schema["oneOf"][0]["properties"].is_object() {
            let own = format!("{} `{path}`", self.kind);
            let title = self.titles.entry(schema.to_string()).or_insert_with(|| own.clone()).clone();
            if title == own {
                *below += &format!("\n### {title}\n{}", self.object(&format!("{path}."), schema));
            }
            return format!("[object](#{})", title.to_lowercase().replace(['`', '.'], "").replace(' ', "-"));
        }
        if let Some(alternatives) = schema["anyOf"].as_array() {
            let names = alternatives.iter().filter(|other| other["type"] != "null").map(|other| {
                let (prefix, inner) = self.resolve(other);
                prefix + &self.type_name(path, inner, below)
            });
            return names.collect::<Vec<_>>().join(" or ");
        }
        match schema["type"].as_str().or(schema["type"][0].as_str()) {
            _ if !words(schema).is_empty() => words(schema).join(" or "),
            _ if !choices(schema).is_empty() => "choice".to_owned(),
            Some("object") => "map".to_owned(),
            Some(name) => name.to_owned(),
            None => panic!("{path}: no name for the type {schema}"),
        }
    }
}

/// The values of an enumeration with their meanings.
fn choices(schema: &Value) -> String {
    let items = list(&schema["oneOf"]).iter().flat_map(|choice| {
        let item = |word| wrap("  - ", format!("{word}: {}", description(choice)).trim_end_matches(": "));
        words(choice).into_iter().map(item)
    });
    items.collect()
}

fn words(schema: &Value) -> Vec<String> {
    let values = list(&schema["enum"]).iter().chain(schema.get("const"));
    values.filter_map(Value::as_str).map(|word| format!("`{word}`")).collect()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn description(schema: &Value) -> &str {
    schema["description"].as_str().unwrap_or_default()
}

/// Breaks a text into lines, and indents them to the end of the bullet.
fn wrap(bullet: &str, text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS => *line += &format!(" {word}"),
            Some(_) => lines.push(" ".repeat(bullet.len()) + word),
            None => lines.push(format!("{bullet}{word}")),
        }
    }
    lines.into_iter().map(|line| line + "\n").collect()
}
