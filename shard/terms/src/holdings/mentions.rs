//! The features that a contract's canonical JSON mentions. Scans of all customers cannot afford to parse it.

/// A true field may be a false alarm.
#[derive(Clone, Copy, Debug, Default)]
pub struct Mentions {
    pub plans: bool,
    pub commitment: bool,
    pub bill_to: bool,
    /// A credit or a prepayment with an end.
    pub expiry: bool,
    /// Anything that a shared contract can conflict with.
    pub terms: bool,
}

impl Mentions {
    pub fn in_json(json: &[u8]) -> Mentions {
        let json = str::from_utf8(json).unwrap_or_default();
        Mentions {
            plans: json.contains(r#""plan":""#),
            commitment: json.contains(r#""mechanism":"commitment""#),
            bill_to: json.contains("\"bill_to\""),
            expiry: json.contains("\"until\"")
                && [r#""mechanism":"credit""#, r#""mechanism":"prepayment""#].iter().any(|kind| json.contains(kind)),
            terms: ["\"mechanism\"", "\"stages\"", "\"caps\""].iter().any(|key| json.contains(key)),
        }
    }
}
