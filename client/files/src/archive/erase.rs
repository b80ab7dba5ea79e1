//! Rewrites an archive file without the properties of erased customers.

use bytes::Bytes;
use parquet::column::writer::ColumnCloseResult;
use parquet::data_type::ByteArray;
use parquet::errors::Result;
use parquet::file::metadata::RowGroupMetaData;
use parquet::file::writer::SerializedFileWriter;
use reckoner_core::base::id::AccountId;
use reckoner_sdk::error::Error;

use super::read::{ColumnValues, FilePart, damaged, may_hold};
use super::schema::{Column, SETTINGS};
use super::write::ColumnBuffer;

/// The file with `properties` set to null in the rows of these customers, or `None` if they have no properties in it.
///
/// # Errors
/// The file is damaged.
pub fn without_properties(file: &Bytes, customers: &[AccountId]) -> Result<Option<Bytes>, Error> {
    rewrite(&FilePart::whole(file), customers).map_err(damaged)
}

/// All other column chunks are copied as they are.
fn rewrite(file: &FilePart, customers: &[AccountId]) -> Result<Option<Bytes>> {
    let footer = file.footer()?;
    let schema = footer.file_metadata().schema_descr().root_schema_ptr();
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, SETTINGS.clone())?;
    let mut is_changed = false;
    for group in footer.row_groups() {
        let mut properties = remaining_properties(file, group, customers)?;
        is_changed |= properties.is_some();
        let mut copy = writer.next_row_group()?;
        for (index, column) in group.columns().iter().enumerate() {
            if let Some(properties) = properties.as_mut().filter(|_| index == Column::Properties as usize) {
                properties.write(&mut copy)?;
                continue;
            }
            let chunk = ColumnCloseResult {
                bytes_written: column.compressed_size() as u64,
                rows_written: group.num_rows() as u64,
                metadata: column.clone(),
                bloom_filter: None,
                column_index: None,
                offset_index: None,
            };
            copy.append_column(file, chunk)?;
        }
        copy.close()?;
    }
    is_changed.then(|| writer.into_inner().map(Bytes::from)).transpose()
}

/// The new `properties` column of a group, if it changes.
fn remaining_properties(
    file: &FilePart,
    group: &RowGroupMetaData,
    erased: &[AccountId],
) -> Result<Option<ColumnBuffer>> {
    if !erased.iter().any(|customer| may_hold(group, customer.as_str())) {
        return Ok(None);
    }
    let customers = ColumnValues::customers(file, group)?;
    let mut properties = ColumnValues::read(file, group, Column::Properties as usize, 0..customers.bytes.len())?.bytes;
    let rows = erased.iter().flat_map(|customer| customers.rows_of(customer.as_str()));
    if rows.filter_map(|row| properties[row].take()).count() == 0 {
        return Ok(None);
    }
    let mut column = ColumnBuffer::default();
    properties.iter().for_each(|text| column.push_bytes(text.as_ref().map(ByteArray::data)));
    Ok(Some(column))
}
