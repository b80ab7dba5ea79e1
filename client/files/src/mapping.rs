//! Usage files that other programs wrote: which of their columns or members hold the fields of a record, which fields
//! are the same for all records, and how numbers are written. [`super::rows`] applies a mapping.

use super::columns::ColumnName;

/// How a file's fields become those of records. The default takes them as they are.
#[derive(Clone, Debug, Default)]
pub struct FieldMapping {
    /// Fields that have another name in the file.
    pub columns: Vec<ColumnName>,
    /// Fields with the value that all records get.
    pub fixed: Vec<ColumnName>,
    /// Numbers are written like 1234,5.
    pub decimal_comma: bool,
}

impl FieldMapping {
    pub fn is_plain(&self) -> bool {
        self.columns.is_empty() && self.fixed.is_empty() && !self.decimal_comma
    }

    /// The value that all records get for a field.
    pub fn fixed(&self, field: &str) -> Option<&str> {
        self.fixed.iter().find(|own| own.field == field).map(|own| own.column.as_str())
    }
}
