//! Translates the documents that release `db8d293` stored to today's names of fields and values.

use serde_json::Value;

/// Fields, each with an old value and its current name.
const VALUES: [(&str, &str, &str); 4] = [
    ("per", "root", "customer"),
    ("split_by", "root", "customer"),
    ("aggregation", "level", "time_weighted"),
    ("base", "left", "remaining"),
];

/// A stored catalogue or contract with the current names.
pub(super) fn translate(json: &[u8]) -> serde_json::Result<Vec<u8>> {
    let mut document: Value = serde_json::from_slice(json)?;
    translate_values(&mut document, "");
    if let Some(fields) = document.as_object_mut()
        && let Some(customer) = fields.remove("root")
    {
        fields.insert("customer".to_owned(), customer);
    }
    serde_json::to_vec(&document)
}

fn translate_values(value: &mut Value, field: &str) {
    match value {
        Value::String(text) => {
            if let Some((.., current)) = VALUES.iter().find(|(name, old, _)| *name == field && old == text) {
                *text = (*current).to_owned();
            }
        }
        Value::Array(items) => items.iter_mut().for_each(|item| translate_values(item, field)),
        // Users choose the names and values of attributes.
        Value::Object(fields) if field != "attributes" => {
            fields.iter_mut().for_each(|(key, value)| translate_values(value, key));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn old_names_are_translated_and_those_of_users_are_not() {
        // Each name in angle brackets is <old|current>.
        let documents = [
            json!({"kind": "Catalogue",
                "meters": [{"id": "level", "aggregation": "<level|time_weighted>", "level": {"records": "level"}}],
                "pools": [{"id": "p", "skus": ["root"], "split_by": ["<root|customer>", "region"]}]}),
            json!({"kind": "Contract", "<root|customer>": "left", "clauses": [
                {"base": "<left|remaining>", "scope": {"attributes": {"per": "root", "base": "left"}},
                    "trigger": {"per": "<root|customer>"}}]}),
        ];
        for text in documents.map(|document| document.to_string()) {
            let [old, current] = [0, 1].map(|side| {
                String::from_iter(text.split(['<', '>']).map(|part| part.split('|').nth(side).unwrap_or(part)))
            });
            let translated: Value = serde_json::from_slice(&translate(old.as_bytes()).unwrap()).unwrap();
            assert_eq!(translated, current.parse::<Value>().unwrap());
        }
    }
}
