//! Rewrites the next step of an error for callers of the HTTP API. The state machine and the services name commands and
//! flags, which become routes and fields.

use std::borrow::Cow;

/// `C` stands for a customer's path, and `P` for a payer's. A longer command comes before its prefix.
const ROUTES: [(&str, &str); 38] = [
    ("accounts list", "GET /v1/customers"),
    ("accounts show", "GET /v1/accounts/{account}"),
    ("bank place", "PUT /v1/bank/entries/{entry}"),
    ("bills create", "POST C/invoices"),
    ("bills issue", "POST C/cycles/{cycle}/issue"),
    ("bills refund", "POST C/bills/{number}/refunds"),
    ("bills unpriced", "GET /v1/unpriced"),
    ("bills void", "POST C/bills/{number}/void"),
    ("catalogue list", "GET /v1/catalogues"),
    ("catalogue set-price", "POST /v1/catalogues/{name}/price-changes"),
    ("catalogue show", "GET /v1/catalogues/{name}"),
    ("cluster backup now", "POST /v1/cluster/backups"),
    ("cluster nodes drain", "POST /v1/cluster/nodes/{name}"),
    ("cluster nodes list", "GET /v1/cluster"),
    ("cluster shards list", "GET /v1/cluster"),
    ("cluster status", "GET /v1/cluster"),
    ("customers credit", "POST C/credits"),
    ("customers end", "POST C/end"),
    ("customers erase", "POST C/erase"),
    ("customers update", "PATCH C/profile"),
    ("events list", "GET /v1/feed"),
    ("instruments add", "PUT P/instruments/{name}"),
    ("mail list", "GET /v1/mail/failures"),
    ("numbers list", "GET /v1/number-series"),
    ("numbers resume", "POST /v1/number-series/resume"),
    ("payers show", "GET C/payers"),
    ("payers uphold", "POST P/uphold"),
    ("payers write-off", "POST P/write-offs"),
    ("payments pay-back", "POST P/paybacks"),
    ("payments receive", "POST P/receipts"),
    ("payments reconcile", "POST /v1/reconciliations"),
    ("payments report", "POST P/payments/{payment}"),
    ("subscriptions list --yaml", "GET C/documents"),
    ("subscriptions list", "GET C/subscriptions"),
    ("token create", "POST /v1/tokens"),
    ("token revoke", "DELETE /v1/tokens/{name}"),
    ("validate", "POST /v1/documents/check"),
    ("work list", "GET /v1/work"),
];

/// Flags whose field has another name than the flag with underscores.
const FIELDS: [(&str, &str); 4] =
    [("bank-file", "bank_files"), ("payment", "payments"), ("town", "address"), ("country", "address")];

pub fn for_http(detail: &str) -> Cow<'_, str> {
    if !detail.contains('\'') && !detail.contains(" --") {
        return detail.into();
    }
    let (mut text, mut rest) = (String::new(), detail);
    while let Some(first) = rest.chars().next() {
        if let Some((route, after)) = route_at(rest) {
            if let Some(before) = text.strip_suffix("run ") {
                text = format!("{before}call ");
            }
            text += &route;
            rest = after;
        } else if let Some((field, after)) = rest.strip_prefix(" --").and_then(field_at) {
            text += &format!(" {field}");
            rest = after;
        } else {
            text.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    text.replace("`address` and `address`", "`address`").into()
}

/// The route for a quoted command at the start of `text`, with the fields for its flags, and the text after the quote.
fn route_at(text: &str) -> Option<(String, &str)> {
    let (quote, after) = text.strip_prefix('\'')?.split_once('\'')?;
    let command = quote.strip_prefix("reckoner ").or(quote.contains(' ').then_some(quote))?;
    let (route, arguments) = ROUTES.iter().find_map(|(name, route)| {
        let arguments = command.strip_prefix(name)?;
        (arguments.is_empty() || arguments.starts_with(' ')).then_some((route, arguments))
    })?;
    let route = route.replace(" P/", " C/payers/{payer}/").replace(" C/", " /v1/customers/{customer}/");
    let fields: Vec<String> = arguments.split(" --").skip(1).filter_map(field_at).map(|(field, _)| field).collect();
    Some((if fields.is_empty() { route } else { format!("{route} with {}", fields.join(" and ")) }, after))
}

/// The field for the flag whose name starts `text`, and the text after the name.
fn field_at(text: &str) -> Option<(String, &str)> {
    let end = text.find(|letter: char| !letter.is_ascii_lowercase() && letter != '-').unwrap_or(text.len());
    let (flag, after) = text.split_at(end);
    let field = FIELDS.iter().find(|(name, _)| *name == flag).map_or(flag, |(_, field)| field);
    flag.starts_with(|letter: char| letter != '-').then(|| (format!("`{}`", field.replace('-', "_")), after))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::schema::calls::CALLS;

    #[test]
    fn commands_become_routes_and_flags_become_fields() {
        for (detail, expected) in [
            ("end it with 'customers end'", "end it with POST /v1/customers/{customer}/end"),
            (
                "the payer's entry; run 'bank place --undo' first",
                "the payer's entry; call PUT /v1/bank/entries/{entry} with `undo` first",
            ),
            ("customer 'validate' has no bill 'é--1' -- sorry", "customer 'validate' has no bill 'é--1' -- sorry"),
        ] {
            assert_eq!(for_http(detail), expected);
        }
    }

    #[test]
    fn every_route_exists() {
        let routes: Vec<String> = CALLS
            .iter()
            .flat_map(|call| &call.routes)
            .map(|route| format!("{} {}", route.verb, route.template))
            .collect();
        for (command, _) in ROUTES {
            let (route, _) = route_at(&format!("'reckoner {command}'")).unwrap();
            assert!(routes.contains(&route), "{route}");
        }
    }

    /// Reads the messages in the source, except those of files that produce no errors for callers.
    #[test]
    fn no_error_names_a_command_without_a_route() {
        const NOUNS: &str = "reckoner accounts bank bills catalogue cluster customers cycles endpoints events instruments \
                             mail numbers payers payments signals subscriptions token usage work";
        const SKIPPED: [&str; 14] = [
            "_test.rs",
            "/tests",
            "/tasks.rs",
            "/work.rs",
            "/health.rs",
            "/holds.rs",
            "/warnings.rs",
            "/advice.rs",
            "src/base/config.rs",
            "/datadir.rs",
            "/start",
            "/offline",
            "/identity_check.rs",
            "/drive",
        ];
        let root = Path::new(env!("CARGO_MANIFEST_DIR"));
        let (mut paths, mut found) = (vec![root.join("src"), root.join("../../shard/src")], Vec::new());
        while let Some(path) = paths.pop() {
            if SKIPPED.iter().any(|ending| path.to_str().unwrap().ends_with(ending)) {
                continue;
            }
            if path.is_dir() {
                paths.extend(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
                continue;
            }
            let source = String::from_utf8_lossy(&std::fs::read(&path).unwrap()).into_owned();
            let lines = source.lines().map(str::trim).take_while(|line| !line.starts_with("mod tests {"));
            let code: String =
                lines.filter(|line| !line.starts_with("//")).map(|line| line.trim_end_matches('\\')).collect();
            let text = for_http(&code);
            for noun in NOUNS.split_whitespace() {
                let quotes = text.match_indices(&format!("'{noun} ")).map(|(at, _)| at).collect::<Vec<_>>();
                found.extend(quotes.into_iter().map(|at| format!("{}: {:.40}", path.display(), &text[at..])));
            }
        }
        assert!(found.is_empty(), "add these commands to ROUTES: {found:#?}");
    }
}
