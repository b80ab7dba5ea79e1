//! Cuts pages of the requested size from a list whose call returns everything, or pages of its own choosing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::schema::calls::{Call, Route};
use crate::schema::json_in::Faults;
use crate::schema::lists;

/// Tells our tokens from the call's own.
const PREFIX: &str = "page_";

const SIZE_MAX: usize = 10_000;

/// A requested page.
pub struct Page {
    items: &'static str,
    size: usize,
    cursor: Cursor,
}

/// Where a page begins.
#[derive(Default, Serialize, Deserialize)]
struct Cursor {
    /// The call's own token for the reply that has the page's first item.
    token: String,
    /// That item's position, and its hash, which finds it if earlier items were added or removed.
    offset: usize,
    hash: u64,
}

impl Page {
    /// Takes the paging parameters that the call does not know out of `parameters`. `None` if there are none.
    pub fn take(
        (call, route): (&Call, &Route),
        parameters: &mut Vec<(String, String)>,
        faults: &mut Faults,
    ) -> Option<Page> {
        let is_paging = |(name, _): &(String, String)| name == "page_size" || name == "page_token";
        if !parameters.iter().any(is_paging) || lists::has_own_pages(call) {
            return None;
        }
        let (items, has_tokens) =
            (lists::items_of(route)?, call.method.input().get_field_by_name("page_token").is_some());
        let mut page = Page { items, size: SIZE_MAX, cursor: Cursor::default() };
        let (mut is_needed, paging) =
            (!has_tokens, Vec::from_iter(parameters.extract_if(.., |given| is_paging(given))));
        for (name, value) in paging {
            if name == "page_size" {
                match value.parse() {
                    Ok(0) => (),
                    Ok(size @ ..=SIZE_MAX) => (page.size, is_needed) = (size, true),
                    _ => faults.add(&name, format!("expected a whole number from 1 to {SIZE_MAX}")),
                }
            } else if let Some(cursor) = Cursor::parse(&value) {
                (page.cursor, is_needed) = (cursor, true);
            } else if has_tokens || value.is_empty() {
                page.cursor.token = value;
            } else {
                faults.add(&name, "this is not a `next_page_token` of this list; omit it to get the first page");
            }
        }
        if has_tokens {
            parameters.push(("page_token".to_owned(), page.cursor.token.clone()));
        }
        is_needed.then_some(page)
    }

    /// Reduces a reply to the page, and sets its `next_page_token`.
    pub fn cut(self, reply: &mut Map<String, Value>) {
        let Some(Value::Array(items)) = reply.get_mut(self.items) else { return };
        let Cursor { token, offset, hash } = self.cursor;
        // Equal items have equal hashes, so the nearest one wins.
        let matches = (0..items.len()).filter(|at| offset > 0 && hash_of(&items[*at]) == hash);
        let first = matches.min_by_key(|at| at.abs_diff(offset)).unwrap_or(offset).min(items.len());
        let end = (first + self.size).min(items.len());
        let next = items.get(end).map(|item| Cursor { token, offset: end, hash: hash_of(item) });
        items.truncate(end);
        items.drain(..first);
        let token = reply.entry("next_page_token").or_insert_with(|| "".into());
        if let Some(next) = next {
            *token = next.text().into();
        }
    }
}

impl Cursor {
    fn parse(text: &str) -> Option<Cursor> {
        serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text.strip_prefix(PREFIX)?).ok()?).ok()
    }

    fn text(&self) -> String {
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).expect("it is plain data")))
    }
}

fn hash_of(item: &Value) -> u64 {
    let hash = blake3::hash(item.to_string().as_bytes());
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The page of two items after `token`, from a reply that has `items`.
    fn page(token: &str, items: Value) -> (Value, String) {
        let call = Call::named("Payments.ListWork");
        let mut parameters = [("page_size", "2"), ("page_token", token)].map(|(a, b)| (a.into(), b.into())).to_vec();
        let page = Page::take((call, &call.routes[0]), &mut parameters, &mut Faults::default()).unwrap();
        assert_eq!(parameters, [("page_token".to_owned(), "own-1".to_owned())]);
        let mut reply = json!({ "tasks": items, "next_page_token": "own-2" });
        page.cut(reply.as_object_mut().unwrap());
        (reply["tasks"].clone(), reply["next_page_token"].as_str().unwrap().to_owned())
    }

    #[test]
    fn a_page_continues_at_its_item_while_the_list_changes() {
        let (first, token) = page("own-1", json!([1, 2, 3, 4, 5]));
        assert_eq!(first, json!([1, 2]));
        for (items, expected) in [
            (json!([1, 2, 3, 4, 5]), json!([3, 4])),
            (json!([0, 1, 2, 3, 4, 5]), json!([3, 4])),
            (json!([3, 4, 5]), json!([3, 4])),
            (json!([1, 2, 30, 4, 5]), json!([30, 4])),
            (json!([3, 3, 3, 4, 5]), json!([3, 4])),
            (json!([1]), json!([])),
        ] {
            assert_eq!(page(&token, items.clone()).0, expected, "{items}");
        }
        assert_eq!(page(&token, json!([1, 2, 3, 4])).1, "own-2");
    }
}
