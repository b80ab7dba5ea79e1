//! The query parameters of `POST /v1/usage` that match the options of `reckoner usage push`.

use reckoner_core::base::time::Timestamp;
use reckoner_files::rows::options::ReadOptions;
use reckoner_files::table::options::{encoding_named, separator_named};
use reckoner_files::table::times::zone_named;

pub const NAMES: [&str; 13] = [
    "column",
    "set",
    "quantity",
    "decimal_comma",
    "decimal_point",
    "time_format",
    "zone",
    "separator",
    "encoding",
    "sheet",
    "restate",
    "partial",
    "as_of",
];

/// Each of these options is applied to every row.
const MAPPINGS_MAX: usize = 64;

#[derive(Default)]
pub struct RowOptions {
    pub read: ReadOptions,
    pub restate: bool,
    pub partial: bool,
    pub as_of: Option<Timestamp>,
}

impl RowOptions {
    /// Sets the option with one of the [`NAMES`].
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        let (read, flag) = (&mut self.read, || value.parse::<bool>().map_err(|_| "expected true or false"));
        match name {
            "column" | "set" | "quantity"
                if read.columns.len() + read.fixed.len() + read.quantities.len() >= MAPPINGS_MAX =>
            {
                return Err(format!("a request can have at most {MAPPINGS_MAX} of `column`, `set` and `quantity`"));
            }
            "column" => read.columns.push(value.parse()?),
            "set" => read.fixed.push(value.parse()?),
            "quantity" => read.quantities.push(value.parse()?),
            "decimal_comma" => read.decimal_comma = flag()?,
            "decimal_point" => read.table.decimal_point = flag()?,
            "time_format" => read.table.time_format = Some(value.parse()?),
            "zone" => read.table.zone = Some(zone_named(value)?),
            "separator" => read.table.separator = Some(separator_named(value)?),
            "encoding" => read.table.encoding = Some(encoding_named(value)?),
            "sheet" => read.table.sheet = Some(value.to_owned()),
            "restate" => self.restate = flag()?,
            "partial" => self.partial = flag()?,
            _ => self.as_of = Some(value.parse::<Timestamp>().map_err(|bad| bad.to_string())?),
        }
        Ok(())
    }
}

/// Adds to a message that names a flag how to pass that flag in a request.
pub fn with_query_hint(message: String) -> String {
    match NAMES.iter().find(|name| message.contains(&format!(" --{}", name.replace('_', "-")))) {
        Some(name) => format!("{message} (over HTTP, an option is a query parameter, such as `{name}`)"),
        None => message,
    }
}
