//! Everything that a user can say about how a file of usage is read.

use std::str::FromStr;

use clap::Args;

use crate::columns::ColumnName;
use crate::mapping::FieldMapping;
use crate::table::options::TableOptions;

/// `USAGE_TYPE=NAME`: a column that holds the quantities of one usage type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuantityColumn {
    pub usage_type: String,
    pub column: String,
}

impl FromStr for QuantityColumn {
    type Err = String;

    fn from_str(text: &str) -> Result<QuantityColumn, String> {
        let parts = text.split_once('=').map(|(usage_type, column)| (usage_type.trim(), column.trim()));
        let (usage_type, column) = parts
            .filter(|(usage_type, column)| !usage_type.is_empty() && !column.is_empty())
            .ok_or("expected a usage type, '=' and a column, such as input=prompt_tokens")?;
        Ok(QuantityColumn { usage_type: usage_type.to_owned(), column: column.to_owned() })
    }
}

/// The options that map a file's columns to usage records.
#[derive(Args, Clone, Debug, Default)]
pub struct ReadOptions {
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
}

impl From<FieldMapping> for ReadOptions {
    fn from(FieldMapping { columns, fixed, decimal_comma }: FieldMapping) -> ReadOptions {
        ReadOptions { columns, fixed, decimal_comma, ..ReadOptions::default() }
    }
}

impl ReadOptions {
    /// Rejects options that contradict each other.
    pub fn check(&self) -> Result<(), String> {
        let is_taken =
            |own: &&ColumnName| !self.quantities.is_empty() && ["quantity", "usage_type"].contains(&&*own.field);
        if let Some(own) = self.columns.iter().chain(&self.fixed).find(is_taken) {
            return Err(format!("--quantity already sets `{}`; remove its --column or --set option", own.field));
        }
        for (at, own) in self.quantities.iter().enumerate() {
            if self.quantities[..at].iter().any(|earlier| earlier.usage_type == own.usage_type) {
                return Err(format!("--quantity names the usage type '{}' twice; name it once", own.usage_type));
            }
        }
        match self.decimal_comma && self.table.decimal_point {
            true => Err("--decimal-comma and --decimal-point contradict each other; use one of them".to_owned()),
            false => Ok(()),
        }
    }
}
