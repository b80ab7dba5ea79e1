//! The calls that return a list. Over HTTP, all of them take `page_size` and `page_token`.

use super::calls::{Call, Route};

/// Each route with the field of its reply that holds the items.
const LISTS: [(&str, &str); 33] = [
    ("/v1/audit/customers", "lines"),
    ("/v1/catalogues", "versions"),
    ("/v1/catalogues/{name}/versions", "versions"),
    ("/v1/commitments", "commitments"),
    ("/v1/customers", "customers"),
    ("/v1/customers/{customer}", "accounts"),
    ("/v1/customers/{customer}/agreements", "agreements"),
    ("/v1/customers/{customer}/bills", "bills"),
    ("/v1/customers/{customer}/commitments", "commitments"),
    ("/v1/customers/{customer}/counters", "counters"),
    ("/v1/customers/{customer}/feed", "events"),
    ("/v1/customers/{customer}/invoices", "invoices"),
    ("/v1/customers/{customer}/payers", "payers"),
    ("/v1/customers/{customer}/records", "records"),
    ("/v1/customers/{customer}/reservations", "reservations"),
    ("/v1/customers/{customer}/sales", "sales"),
    ("/v1/customers/{customer}/subscriptions", "subscriptions"),
    ("/v1/customers/{customer}/watches", "watches"),
    ("/v1/cycles/{cycle}", "rows"),
    ("/v1/endpoints", "endpoints"),
    ("/v1/feed", "events"),
    ("/v1/jobs", "jobs"),
    ("/v1/mail/failures", "failures"),
    ("/v1/number-series", "series"),
    ("/v1/openings", "openings"),
    ("/v1/payments", "payments"),
    ("/v1/plans", "plans"),
    ("/v1/receivables/invoices", "invoices"),
    ("/v1/refusals", "refusals"),
    ("/v1/search/customers", "customers"),
    ("/v1/tokens", "tokens"),
    ("/v1/unpriced", "cycles"),
    ("/v1/work", "tasks"),
];

/// The field that holds the items, if the route is a list.
pub fn items_of(route: &Route) -> Option<&'static str> {
    let list = LISTS.iter().find(|(template, _)| route.verb == "GET" && *template == route.template);
    list.map(|(_, items)| *items)
}

/// Whether the call cuts pages of a requested size itself. The HTTP API does that for all other lists.
pub fn has_own_pages(call: &Call) -> bool {
    ["page_size", "page_token"].iter().all(|name| call.method.input().get_field_by_name(name).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::calls::CALLS;

    #[test]
    fn every_list_is_listed_with_its_items() {
        let mut lists = 0;
        for (call, route) in CALLS.iter().flat_map(|call| call.routes.iter().map(move |route| (call, route))) {
            let is_list = call.method.name().starts_with("List")
                && !route.template.ends_with('}')
                && call.name != "SelfService.ListChoices";
            let has_token = call.method.output().get_field_by_name("next_page_token").is_some();
            match items_of(route) {
                Some(items) => assert!(call.method.output().get_field_by_name(items).unwrap().is_list(), "{route:?}"),
                None => assert!(route.verb != "GET" || !is_list && !has_token, "{route:?} needs a row in LISTS"),
            }
            lists += usize::from(items_of(route).is_some());
        }
        assert_eq!(lists, LISTS.len());
    }
}
