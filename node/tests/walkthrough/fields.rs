//! Turns the JSON Schema of a document into Markdown: a section for each object, an item for each field.

use std::collections::BTreeMap;

use serde_json::Value;

/// The width of all pages.
const COLUMNS: usize = 120;

/// A shorter description is repeated, because a link would save the reader nothing.
const LINKED_BYTES_MIN: usize = 70;

/// The section that first describes each object, field or list of values. Later sections link to it.
#[derive(Default)]
pub struct Sections(BTreeMap<String, String>);

impl Sections {
    /// The other section that already has this description. If there is none, `title` takes it.
    pub fn earlier(&mut self, description: &str, title: &str) -> Option<String> {
        let first = self.0.entry(description.to_owned()).or_insert_with(|| title.to_owned());
        (first != title && description.len() >= LINKED_BYTES_MIN).then(|| first.clone())
    }
}

/// The reference of one kind of document.
pub fn chapter(kind: &str, schema: &Value, sections: &mut Sections) -> String {
    let mut writer = Writer { kind, schema, sections };
    format!("\n## {kind}\n{}", writer.object(kind, "", schema))
}

struct Writer<'s> {
    kind: &'s str,
    schema: &'s Value,
    sections: &'s mut Sections,
}

impl<'s> Writer<'s> {
    /// The fields of an object, then the sections of the objects within it.
    fn object(&mut self, title: &str, path: &str, object: &'s Value) -> String {
        let (mut text, mut below) = (wrap("", description(object)), String::new());
        if !text.is_empty() {
            text.insert(0, '\n');
        }
        if object["properties"].is_object() {
            text.push('\n');
        }

        let mut described_earlier: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (name, field) in object["properties"].as_object().into_iter().flatten() {
            let (prefix, inner) = self.resolve(field);
            let mut facts = prefix + &self.type_name(&format!("{path}{name}"), inner, &mut below);
            let is_required = list(&object["required"]).iter().any(|required| required == name);
            if is_required {
                facts += ", required";
            } else if !field["default"].is_null() && !field["default"].is_object() {
                facts += &format!(", default `{}`", field["default"]);
            }
            let (item, values) = (wrap("- ", &format!("`{name}` ({facts}). {}", description(field))), choices(inner));
            if let Some(section) = self.sections.earlier(&format!("{item}{values}"), title) {
                let label = format!("`{name}`{}", if is_required { " (required)" } else { "" });
                described_earlier.entry(section).or_default().push(label);
            } else if let Some(section) = self.sections.earlier(&values, title) {
                let names: Vec<String> = list(&inner["oneOf"]).iter().flat_map(words).collect();
                text += &(item + &wrap("  - ", &as_in(&names, &section)));
            } else {
                text += &(item + &values);
            }
        }
        text.extend(described_earlier.iter().map(|(section, names)| wrap("- ", &as_in(names, section))));

        // Clauses are alternatives, and their mechanism tells them apart.
        for clause in list(&object["oneOf"]) {
            let mechanism = clause["properties"]["mechanism"]["const"].as_str().expect("only clauses have variants");
            let title = format!("Clause `{mechanism}`");
            below += &format!("\n### {title}\n{}", self.object(&title, &format!("{mechanism}."), clause));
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

    /// The schema with each reference replaced by its target, because two kinds can use one name for different types.
    fn inlined(&self, schema: &Value) -> Value {
        match schema {
            Value::Array(items) => items.iter().map(|item| self.inlined(item)).collect(),
            Value::Object(entries) => {
                let entries = entries.iter().map(|(key, value)| {
                    let target = value.as_str().filter(|_| key == "$ref").and_then(|to| self.schema.pointer(&to[1..]));
                    (key.clone(), self.inlined(target.unwrap_or(value)))
                });
                entries.collect()
            }
            other => other.clone(),
        }
    }

    /// Names a type. An object becomes a link, and its first use adds its section to `below`.
    fn type_name(&mut self, path: &str, schema: &'s Value, below: &mut String) -> String {
        if schema["properties"].is_object() || schema["oneOf"][0]["properties"].is_object() {
            let title = format!("{} `{path}`", self.kind);
            let earlier = self.sections.earlier(&self.inlined(schema).to_string(), &title);
            if earlier.is_none() {
                *below += &format!("\n### {title}\n{}", self.object(&title, &format!("{path}."), schema));
            }
            return format!("[object](#{})", fragment(&earlier.unwrap_or(title)));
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

pub fn as_in(names: &[String], section: &str) -> String {
    format!("{}: as in [{section}](#{}).", names.join(", "), fragment(section))
}

fn fragment(title: &str) -> String {
    title.to_lowercase().replace(['`', '.'], "").replace(' ', "-")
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
pub fn wrap(bullet: &str, text: &str) -> String {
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
