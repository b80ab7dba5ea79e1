//! The arguments of `usage push`, which both the survey of files and the push itself read.

use std::path::PathBuf;

use clap::Args;
use reckoner_shard::base::id::ProducerId;

use crate::files::columns::ColumnName;
use crate::files::mapping::FieldMapping;
use crate::files::usage::Format;

/// Arguments of `usage push`.
#[derive(Args, Clone, Debug)]
pub struct PushArguments {
    /// Usage file, or `-` for standard input. No record is sent until all of standard input has been read
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: PathBuf,
    /// File format. By default, it is detected from the file extension or the first character
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Read a record field from a CSV column or JSON property that has a different name, such as `quantity=units` or
    /// `quantity=usage.tokens`. Can be repeated. When this option is used, unrecognised columns are ignored
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnName>,
    /// Set a field to the same value in all records, such as `usage_type=tokens`. Can be repeated
    #[arg(long = "set", value_name = "FIELD=VALUE")]
    pub fixed: Vec<ColumnName>,
    /// Read numbers with a decimal comma, such as 1234,5
    #[arg(long)]
    pub decimal_comma: bool,
    /// Name of the sender (producer). Record IDs are deduplicated separately for each producer and customer. Defaults
    /// to `usage-push` for records with IDs. For an append-only file that is deduplicated by line number, use the same
    /// name on every push so that only new lines are counted
    #[arg(long, value_name = "NAME")]
    pub producer: Option<ProducerId>,
    /// Deduplicate by line number instead of ID. If you edit the file, all its records are counted again
    #[arg(long)]
    pub by_line: bool,
}

impl PushArguments {
    pub fn mapping(&self) -> FieldMapping {
        FieldMapping { columns: self.columns.clone(), fixed: self.fixed.clone(), decimal_comma: self.decimal_comma }
    }
}
