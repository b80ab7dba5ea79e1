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
    /// The file; - is standard input, which is read to its end before anything is sent
    #[arg(short = 'f', long, value_name = "FILE")]
    pub file: PathBuf,
    /// How it is written; by default as its name or its first letter says
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Of a file with other names: a field of the record and its column, like quantity=Menge, or its member in JSON,
    /// like quantity=usage.tokens; may be given several times. What has no field is then left out
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnName>,
    /// A field that is the same for all records, like usage_type=tokens; may be given several times
    #[arg(long = "set", value_name = "FIELD=VALUE")]
    pub fixed: Vec<ColumnName>,
    /// Numbers are written like 1234,5
    #[arg(long)]
    pub decimal_comma: bool,
    /// Who sends the records: an id names one record of a producer and a customer. Default: usage-push. By line: a name
    /// for a file that only grows
    #[arg(long, value_name = "NAME")]
    pub producer: Option<ProducerId>,
    /// Know records by their lines although they have ids: an edited file is a new one, and all of it counts again
    #[arg(long)]
    pub by_line: bool,
}

impl PushArguments {
    pub fn mapping(&self) -> FieldMapping {
        FieldMapping { columns: self.columns.clone(), fixed: self.fixed.clone(), decimal_comma: self.decimal_comma }
    }
}
