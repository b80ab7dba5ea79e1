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
    /// Usage file, or - for standard input. Standard input is read to its end before any record is sent
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: PathBuf,
    /// File format. By default, it is detected from the file extension or the first character
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Map a record field to a CSV column or JSON property with a different name, such as quantity=units or
    /// quantity=usage.tokens. Can be repeated. With this option, columns that match no field are ignored
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnName>,
    /// Set a field to the same value in all records, such as usage_type=tokens. Can be repeated
    #[arg(long = "set", value_name = "FIELD=VALUE")]
    pub fixed: Vec<ColumnName>,
    /// Read numbers with a decimal comma, such as 1234,5
    #[arg(long)]
    pub decimal_comma: bool,
    /// Producer name to send the records under. Record IDs are deduplicated per producer and customer, and the default
    /// producer is usage-push. When records are deduplicated by line number, the name identifies an append-only file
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
