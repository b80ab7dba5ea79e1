//! Tells the documents that are no part of a cycle's rating from those that are.

use std::collections::BTreeSet;

use reckoner_rating::body::bill::{BillBody, Line, bill_number};

/// For each document, given with its id: whether it is a voided bill, a one-off invoice, or a credit note for either.
pub fn find_unrated<'a>(documents: impl Iterator<Item = (&'a str, &'a BillBody)> + Clone) -> Vec<bool> {
    let mut unrated = BTreeSet::new();
    for (id, body) in documents.clone() {
        if body.is_void() {
            unrated.extend(credited_id(body));
        } else if body.lines.iter().any(Line::is_one_off) {
            unrated.insert(id.to_owned());
        }
    }
    documents.map(|(id, body)| unrated.contains(credited_id(body).as_deref().unwrap_or(id))).collect()
}

/// The id of the bill that a credit note refers to.
pub(crate) fn credited_id(body: &BillBody) -> Option<String> {
    body.refund.as_ref().map(|own| bill_number(&body.payer, own.number))
}
