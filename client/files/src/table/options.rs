//! The options that say how a table is written.

use clap::Args;
use encoding_rs::Encoding;
use jiff::tz::TimeZone;

use super::times::{TimePattern, zone_named};

/// How a table is written. Each option is needed only if the file leaves it open.
#[derive(Args, Clone, Debug, Default)]
pub struct TableOptions {
    /// Read numbers with a decimal point, such as 1,234.5. Needed only if a number such as 1.200 or 1,200 is ambiguous
    #[arg(long, conflicts_with = "decimal_comma")]
    pub decimal_point: bool,
    /// Format of dates and times, such as MM/DD/YYYY, 'DD.MM.YY HH:mm' or a strftime pattern such as %Y%m%d%H
    #[arg(long, value_name = "FORMAT")]
    pub time_format: Option<TimePattern>,
    /// Time zone of times that have no offset, such as UTC, Europe/Berlin or +05:30. A date without a time is always
    /// that day in the customer's time zone
    #[arg(long, value_name = "ZONE", value_parser = zone_named, allow_hyphen_values = true)]
    pub zone: Option<TimeZone>,
    /// Character that separates the cells, or `tab`. Commas, semicolons, tabs and vertical bars are detected
    #[arg(long, value_name = "CHARACTER", value_parser = separator_named)]
    pub separator: Option<u8>,
    /// Text encoding of a file that is not UTF-8 and has no byte-order mark, such as windows-1252 or shift_jis
    #[arg(long, value_name = "NAME", value_parser = encoding_named)]
    pub encoding: Option<&'static Encoding>,
    /// Sheet to read from an .xlsx workbook. Defaults to the first visible sheet that has data
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// The rows are usage for an archive. Otherwise a column `properties` is ignored, as release 0.2.0 ignores it.
    #[arg(skip)]
    pub is_archived: bool,
}

pub fn separator_named(name: &str) -> Result<u8, String> {
    match name.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [one] if !one.is_ascii_alphanumeric() && !b"\"\r\n".contains(one) => Ok(*one),
        _ => Err("expected one punctuation character, or tab".to_owned()),
    }
}

pub fn encoding_named(name: &str) -> Result<&'static Encoding, String> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or_else(|| "expected an encoding such as utf-8, windows-1252, windows-1251 or shift_jis".to_owned())
}
