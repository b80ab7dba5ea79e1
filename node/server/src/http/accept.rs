//! Chooses the format of a bill from the `accept` header.

/// Media types with their formats in `Bills.Print`. JSON is the bill itself.
const FORMATS: [(&str, Option<&str>); 7] = [
    ("text/html", Some("html")),
    ("text/csv", Some("csv")),
    ("application/pdf", Some("pdf")),
    ("application/xml", Some("ubl")),
    ("text/xml", Some("ubl")),
    ("application/json", None),
    ("*/*", None),
];

/// The format of the known media type with the highest weight, or of the first among equals. `None` stands for JSON.
pub fn bill_format(accept: &str) -> Option<&'static str> {
    let offers = accept.split(',').filter_map(|offer| {
        let mut parts = offer.split(';').map(str::trim);
        let media_type = parts.next()?;
        let (_, format) = FORMATS.iter().find(|(known, _)| known.eq_ignore_ascii_case(media_type))?;
        let weight: f32 = parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0);
        (weight > 0.0).then_some((weight, *format))
    });

    // Some HTTP libraries list XML before JSON by default, and expect the bill's data.
    let takes_json = accept.contains("application/json");
    let offers = offers.filter(|(_, format)| !(takes_json && *format == Some("ubl")));
    offers.reduce(|best, next| if next.0 > best.0 { next } else { best })?.1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_preferred_known_type_wins() {
        for (accept, format) in [
            ("", None),
            ("Application/PDF", Some("pdf")),
            ("application/pdf, */*", Some("pdf")),
            ("application/json;q=0.5, image/png, application/pdf", Some("pdf")),
            ("application/pdf;q=0", None),
            ("application/json, text/html", None),
            ("application/xml", Some("ubl")),
            ("application/xml, text/xml, application/json", None),
            ("text/html,application/xml;q=0.9,*/*;q=0.8", Some("html")),
            ("text/csv; charset=utf-8", Some("csv")),
        ] {
            assert_eq!(bill_format(accept), format, "{accept}");
        }
    }
}
