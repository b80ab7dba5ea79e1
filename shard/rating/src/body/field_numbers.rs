//! Protobuf field numbers of a bill body, for the writers that encode without the messages of `wire.rs`.
//! The derive macro there accepts only literals; the test below compares both.

/// Fields of `wire::Body`.
pub mod body {
    pub const FORMAT: u32 = 1;
    pub const STRINGS: u32 = 2;
    pub const PAYER: u32 = 4;
    pub const CURRENCY: u32 = 5;
    pub const CYCLE: u32 = 6;
    pub const CATALOGUE: u32 = 7;
    pub const DIFFERENCE: u32 = 10;
    pub const DIMENSIONS: u32 = 11;
    pub const ITEMS: u32 = 12;
    pub const POOLS: u32 = 13;
    pub const SOURCES: u32 = 14;
    pub const LINES: u32 = 15;
    pub const UNPRICED: u32 = 16;
    pub const BALANCES: u32 = 19;
    pub const EXCHANGE: u32 = 30;
    pub const PRO_FORMA: u32 = 31;
    pub const REFUND: u32 = 32;
    pub const MACHINE: u32 = 33;
    pub const UNTIL: u32 = 34;
    pub const ALREADY_REFUNDED: u32 = 35;
    pub const ROOT: u32 = 40;
    pub const CONTRACT: u32 = 41;
    pub const STAGES: u32 = 42;
    pub const TOTAL: u32 = 43;
    pub const PAYABLE: u32 = 44;
    pub const ITEM_FIGURES: u32 = 45;
    pub const LINE_FIGURES: u32 = 46;
    pub const RESIDENCE: u32 = 47;
    pub const HAS_OVERRIDES: u32 = 48;
    pub const OVERRIDES: u32 = 49;
    pub const LOCATION: u32 = 50;
    pub const BILL_TO: u32 = 60;
}

/// Fields of `wire::Dimensions`.
pub mod dimensions {
    pub const SERVICE: u32 = 1;
    pub const USAGE_TYPE: u32 = 2;
    pub const OPERATION: u32 = 3;
    pub const REGION: u32 = 4;
    pub const ATTRIBUTES: u32 = 5;
}

/// Fields of `wire::Item`.
pub mod item {
    pub const ACCOUNT: u32 = 1;
    pub const DIMENSIONS: u32 = 2;
    pub const METER: u32 = 3;
    pub const SKU: u32 = 4;
    pub const UNIT: u32 = 5;
    pub const SCALE: u32 = 6;
}

/// Fields of `wire::Line`.
pub mod line {
    pub const STAGE: u32 = 1;
    pub const ITEM: u32 = 2;
    pub const SOURCE: u32 = 3;
    pub const HAS_QUANTITY: u32 = 5;
    pub const POOL: u32 = 7;
    pub const SLICE: u32 = 8;
}

/// Fields of `wire::Source`.
pub mod source {
    pub const KIND: u32 = 1;
    pub const ID: u32 = 2;
    pub const TEXT: u32 = 3;
    pub const TIER: u32 = 4;
    pub const PACKAGE: u32 = 5;
    pub const RATE: u32 = 6;
    pub const DRAWN: u32 = 7;
    pub const LIMIT: u32 = 20;
    pub const TIMES: u32 = 21;
    pub const NUMBER: u32 = 22;
}

/// Fields of `wire::Pool`.
pub mod pool {
    pub const ID: u32 = 1;
    pub const KEYS: u32 = 2;
    pub const QUANTITY: u32 = 3;
    pub const SLICES: u32 = 4;
}

/// Fields of `wire::Slice`.
pub mod slice {
    pub const TIER: u32 = 1;
    pub const QUANTITY: u32 = 2;
    pub const RATE: u32 = 3;
    pub const AMOUNT: u32 = 4;
}

/// Fields of `wire::Tier`.
pub mod tier {
    pub const INDEX: u32 = 1;
    pub const BEGIN: u32 = 2;
    pub const END: u32 = 3;
}

/// Fields of `wire::Version`.
pub mod version {
    pub const NAME: u32 = 1;
    pub const EFFECTIVE: u32 = 2;
    pub const HASH: u32 = 3;
}

/// Fields of `wire::Wide`.
pub mod wide {
    pub const LOW: u32 = 1;
    pub const HIGH: u32 = 2;
}

#[cfg(test)]
mod tests {
    /// The text of one item of a source file, from its opening line to its closing brace.
    fn block<'a>(source: &'a str, opening: &str) -> &'a str {
        let (_, rest) = source.split_once(opening).unwrap();
        rest.split_once("\n}").unwrap().0
    }

    #[test]
    fn numbers_are_those_of_the_messages() {
        let (own, wire) = (include_str!("field_numbers.rs"), include_str!("wire.rs"));
        for message in ["Body", "Dimensions", "Item", "Line", "Source", "Pool", "Slice", "Tier", "Version", "Wide"] {
            let fields = block(wire, &format!("pub struct {message} {{"));
            for line in block(own, &format!("pub mod {} {{\n", message.to_lowercase())).lines() {
                let constant = line.trim_start_matches("    pub const ").trim_end_matches(';');
                let (name, number) = constant.split_once(": u32 = ").unwrap();
                let declaration = format!("tag = \"{number}\")]\n    pub {}:", name.to_lowercase());
                assert!(fields.contains(&declaration), "{message} has no field {name} with number {number}");
            }
        }
    }
}
