//! The arguments of `usage push`, which both the survey of files and the push itself read.

use std::path::PathBuf;

use clap::Args;
use reckoner_core::base::id::ProducerId;
use reckoner_core::base::time::Timestamp;
use reckoner_files::columns::ColumnName;
use reckoner_files::mapping::FieldMapping;
use reckoner_files::rows::options::{QuantityColumn, ReadOptions};
use reckoner_files::table::options::TableOptions;
use reckoner_files::usage::Format;

/// Arguments of `usage push`.
#[derive(Args, Clone, Debug)]
pub struct PushArguments {
    /// Usage file in JSON, JSON Lines, CSV, .xlsx or Parquet, which can be compressed with gzip or zstd. It can also be
    /// a folder of Parquet files, or `-` for standard input. No record is sent until standard input has been read
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: PathBuf,
    /// File format. By default, it is detected from the file extension or the first character
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Read a record field from a column or JSON property that has a different name, such as `quantity=units` or
    /// `quantity=usage.tokens`. Can be repeated
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnName>,
    /// Set a field to the same value in all records, such as `usage_type=tokens`. Can be repeated
    #[arg(long = "set", value_name = "FIELD=VALUE")]
    pub fixed: Vec<ColumnName>,
    /// Read the quantity of a usage type from a column, such as `input=prompt_tokens`. Repeat it to feed several meters
    /// from each row
    #[arg(long = "quantity", value_name = "USAGE_TYPE=NAME")]
    pub quantities: Vec<QuantityColumn>,
    /// Read numbers with a decimal comma, such as 1.234,5
    #[arg(long)]
    pub decimal_comma: bool,
    #[command(flatten)]
    pub table: TableOptions,
    /// Name of the sender (producer). Record IDs are deduplicated separately for each producer and customer. Defaults
    /// to `usage-push` for records with IDs. A named file without IDs is a source of its own that can only be appended
    /// to, and is deduplicated by line number
    #[arg(long, value_name = "NAME")]
    pub producer: Option<ProducerId>,
    /// Deduplicate by line number instead of ID or content. If you edit the file, all its records are counted again
    #[arg(long)]
    pub by_line: bool,
    /// Treat the rows as totals, which replace the totals that this producer restated earlier for the same series and
    /// start time. Use it for a month-to-date export that you download again. Requires --producer
    #[arg(long, conflicts_with = "by_line", requires = "producer")]
    pub restate: bool,
    /// Time of the export, or `now`. An older export cannot replace a newer one. Defaults to the latest start time with
    /// usage in the file
    #[arg(long, value_name = "TIME", requires = "restate", value_parser = time_or_now)]
    pub as_of: Option<Timestamp>,
    /// The file has only a part of its source's rows. Earlier rows or totals that it lacks have not changed or moved,
    /// and stay counted. For files without IDs and for --restate
    #[arg(long, conflicts_with = "by_line")]
    pub partial: bool,
    /// Check the file and show the first records as they would be counted, without counting anything
    #[arg(long)]
    pub dry_run: bool,
}

fn time_or_now(text: &str) -> Result<Timestamp, String> {
    let now = || jiff::Timestamp::now().to_string();
    (if text == "now" { now().parse() } else { text.parse::<Timestamp>() }).map_err(|bad| bad.to_string())
}

impl PushArguments {
    pub fn mapping(&self) -> FieldMapping {
        FieldMapping { columns: self.columns.clone(), fixed: self.fixed.clone(), decimal_comma: self.decimal_comma }
    }

    pub fn read_options(&self) -> ReadOptions {
        let mut options = ReadOptions::from(self.mapping());
        (options.quantities, options.table) = (self.quantities.clone(), self.table.clone());
        options
    }
}
