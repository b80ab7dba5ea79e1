//! The OpenAPI 3.1 file of `/v1`. The paths that have code of their own are described in `by_hand.json`; all others
//! follow from the contract, whose comments become the texts. `client/openapi.json` is a copy that a test compares.

use std::sync::LazyLock;

use prost_reflect::MessageDescriptor;
use reckoner_sdk::proto::{Form, Reach};
use reckoner_sdk::wording::role_name;
use serde_json::{Map, Value, json};

use super::calls::{CALLS, Call, Route, comment};
use super::fields::{self, Field, Shape};
use super::json_in::{has_json_body, members_of};
use super::lists;

/// The whole file.
pub static TEXT: LazyLock<String> = LazyLock::new(|| format!("{:#}\n", document()));

/// Schemas by name.
type Schemas = Map<String, Value>;

fn document() -> Value {
    let mut document: Value = serde_json::from_str(include_str!("by_hand.json")).expect("it is JSON");
    document["info"]["version"] = env!("CARGO_PKG_VERSION").into();
    let mut schemas = Schemas::new();
    for call in CALLS.iter() {
        for (index, route) in call.routes.iter().enumerate() {
            document["paths"][&route.template][route.verb.to_lowercase()] = operation(call, route, index, &mut schemas);
        }
    }
    // A path in `by_hand.json` has this reply.
    reference(&Call::named("Authorizations.Authorize").method.output(), true, &mut schemas);
    for (name, schema) in schemas {
        let earlier = std::mem::replace(&mut document["components"]["schemas"][&name], schema);
        assert!(earlier.is_null(), "by_hand.json and a proto file both define the schema {name}");
    }
    document
}

fn operation(call: &Call, route: &Route, index: usize, schemas: &mut Schemas) -> Value {
    let (method, input) = (&call.method, fields::of(&call.method.input()));
    let roles: Vec<String> = call.rule.iter().flat_map(|rule| rule.roles()).map(role_name).collect();
    let mut operation = json!({
        "operationId": if index == 0 { call.name.clone() } else { format!("{}.{}", call.name, index + 1) },
        "tags": [method.parent_service().name()],
        "description": format!("{} Roles: {}.", comment(&method.parent_file(), method.path()), roles.join(", ")),
        "x-roles": roles,
        "x-all-customers": call.rule.as_ref().is_some_and(|rule| rule.reach() == Reach::AllCustomers),
        "x-issues-bills": call.rule.as_ref().is_some_and(|rule| rule.issues_bills || rule.moves_money),
        "parameters": parameters(call, route, schemas),
        "responses": responses(call, schemas),
    });

    if let Some(items) = lists::items_of(route) {
        operation["x-list"] = items.into();
        // `responses` has added the schema, in which a call with tokens already has this field.
        let token = &mut schemas[method.output().name()]["properties"]["next_page_token"];
        if token.is_null() {
            let description = "The token for the next page, if the request had `page_size`. Empty on the last page.";
            *token = json!({ "type": "string", "description": description });
        }
    }

    let text = json!({ "schema": { "type": "string" } });
    if let Some(body) = input.iter().find(|field| field.has(Form::Body)) {
        let content = match method.name() {
            "SignUp" => json!({ "application/x-ndjson": text }),
            _ => json!({ "application/json": { "schema": { "type": "object" } }, "application/yaml": {} }),
        };
        let description =
            format!("{} Run `reckoner schema KIND` to list the fields of a document kind.", description(body));
        operation["requestBody"] = json!({ "required": true, "description": description, "content": content });
    } else if has_json_body(call, &route.verb) {
        let members = members_of(call);
        let is_needed = members.iter().any(|field| field.has(Form::Needed));
        let content = json!({ "application/json": { "schema": object(&members, false, schemas) } });
        operation["requestBody"] = json!({ "required": is_needed, "content": content });
    }
    operation
}

fn parameters(call: &Call, route: &Route, schemas: &mut Schemas) -> Vec<Value> {
    let input = fields::of(&call.method.input());
    let in_path = input.iter().filter(|field| route.names().any(|name| name == field.descriptor.name()));
    let in_query = if has_json_body(call, &route.verb) { Vec::new() } else { members_of(call) };
    let located = in_path.map(|field| (field, "path")).chain(in_query.into_iter().map(|field| (field, "query")));
    let mut parameters: Vec<Value> = located
        .map(|(field, location)| {
            let (schema, required) = (schema(field, false, schemas), location == "path" || field.has(Form::Needed));
            json!({ "name": field.name, "in": location, "required": required, "schema": schema })
        })
        .collect();
    let paging = [
        ("page_size", "integer", "The maximum number of items to return, up to 10,000."),
        ("page_token", "string", "The `next_page_token` from the previous response."),
    ];
    for (name, kind, description) in paging {
        if lists::items_of(route).is_some() && input.iter().all(|field| field.name != name) {
            let schema = json!({ "type": kind, "description": description });
            parameters.push(json!({ "name": name, "in": "query", "required": false, "schema": schema }));
        }
    }

    let has_table = fields::of(&call.method.output()).iter().any(|field| field.has(Form::Table));
    let shared = [
        ("AtLeast", input.iter().any(|field| field.shape == Shape::Freshness)),
        ("IdempotencyKey", call.stores_replies() || input.iter().any(|field| field.has(Form::Key))),
        ("Prefer", input.iter().any(|field| field.has(Form::Wait))),
        ("IfMatch", call.is_conditional()),
        ("Format", has_table),
    ];
    let shared = shared.into_iter().filter(|(_, is_there)| *is_there);
    parameters.extend(shared.map(|(name, _)| json!({ "$ref": format!("#/components/parameters/{name}") })));
    parameters
}

fn responses(call: &Call, schemas: &mut Schemas) -> Value {
    let output = call.method.output();
    let mut content = json!({ "application/json": { "schema": reference(&output, true, schemas) } });
    if call.answers_file() {
        schemas.shift_remove(output.name());
        content = match call.name == "Bills.Print" {
            true => json!({ "text/csv": {}, "text/html": {}, "application/pdf": {}, "application/xml": {} }),
            false => json!({ "text/csv": {}, "text/plain": {} }),
        };
    } else if call.method.is_server_streaming() {
        content = json!({ "text/event-stream": {} });
    }
    if fields::of(&output).iter().any(|field| field.has(Form::Table)) {
        content["text/csv"] = json!({ "schema": { "type": "string" } });
    }
    let description = comment(&output.parent_file(), output.path());
    let mut responses = json!({
        "2XX": { "description": description, "content": content },
        "default": { "$ref": "#/components/responses/Problem" },
    });
    if output.get_field_by_name("refused").is_some() {
        content["application/problem+json"] = json!({ "schema": { "$ref": "#/components/schemas/Problem" } });
        responses["422"] =
            json!({ "description": "Some items were rejected. The other items were processed.", "content": content });
    }
    responses
}

/// In an answer every field is there that cannot be absent; a request needs few.
fn object(members: &[&Field], is_answer: bool, schemas: &mut Schemas) -> Value {
    let is_needed =
        |field: &Field| if is_answer { !field.descriptor.supports_presence() } else { field.has(Form::Needed) };
    let required: Vec<&str> = members.iter().filter(|field| is_needed(field)).map(|field| &*field.name).collect();
    let properties: Schemas = members.iter().map(|own| (own.name.clone(), schema(own, is_answer, schemas))).collect();
    let mut object = json!({ "type": "object", "properties": properties, "required": required });
    if !is_answer {
        object["additionalProperties"] = false.into();
    }
    object
}

fn reference(message: &MessageDescriptor, is_answer: bool, schemas: &mut Schemas) -> Value {
    let name = format!("{}{}", message.name(), if is_answer { "" } else { "Input" });
    if !schemas.contains_key(&name) {
        let members: Vec<&Field> = fields::of(message).iter().filter(|field| field.is_member()).collect();
        let mut schema = object(&members, is_answer, schemas);
        schema["description"] = comment(&message.parent_file(), message.path()).into();
        schemas.insert(name.clone(), schema);
    }
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

fn schema(field: &Field, is_answer: bool, schemas: &mut Schemas) -> Value {
    let description = description(field);
    let item = match &field.shape {
        Shape::Text if field.has(Form::Decimal) => json!({ "type": ["string", "number"], "format": "decimal" }),
        Shape::Text if description.starts_with("Decimal") => json!({ "type": "string", "format": "decimal" }),
        Shape::Text => json!({ "type": "string" }),
        Shape::Flag => json!({ "type": "boolean" }),
        Shape::Integer(least, most) => json!({ "type": "integer", "minimum": *least as i64, "maximum": *most as u64 }),
        Shape::Instant => json!({ "type": "string", "format": "date-time" }),
        Shape::Bytes => json!({ "type": "string", "pattern": "^([0-9a-f]{2})*$" }),
        Shape::Word(kind) => {
            json!({ "type": "string", "enum": fields::words(kind).into_iter().map(|(word, _)| word).collect::<Vec<_>>() })
        }
        Shape::Object(message) => reference(message, is_answer, schemas),
        Shape::Json | Shape::Position | Shape::Freshness => json!({}),
    };
    let mut schema = if field.descriptor.is_list() { json!({ "type": "array", "items": item }) } else { item };
    schema["description"] = description.into();
    schema
}

fn description(field: &Field) -> String {
    comment(&field.descriptor.parent_file(), field.descriptor.path())
}

#[cfg(test)]
mod tests {
    /// `RECKONER_DOCS=write` writes the copy anew.
    #[test]
    fn the_copy_in_the_repository_is_current() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../client/openapi.json");
        if std::env::var("RECKONER_DOCS").is_ok_and(|wish| wish == "write") {
            std::fs::write(path, &*super::TEXT).unwrap();
        }
        assert!(std::fs::read_to_string(path).unwrap() == *super::TEXT, "run this test with RECKONER_DOCS=write");
    }
}
