//! The arguments of `usage push`, which both the survey of files and the push itself read.

use std::path::PathBuf;

use clap::Args;
use reckoner_shard::base::id::ProducerId;

use crate::files::columns::ColumnName;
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
    /// Of CSV with other names in its header: a field of the record and its column, like quantity=Menge; may be given
    /// several times. Columns without a field are then left out
    #[arg(long = "column", value_name = "FIELD=NAME")]
    pub columns: Vec<ColumnName>,
    /// Who sends the records: an id names one record of a producer and a customer. Default: usage-push. By line: a name
    /// for a file that only grows
    #[arg(long, value_name = "NAME")]
    pub producer: Option<ProducerId>,
    /// Know records by their lines although they have ids: an edited file is a new one, and all of it counts again
    #[arg(long)]
    pub by_line: bool,
}
