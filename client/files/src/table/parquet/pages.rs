//! Reads the rows of a Parquet file without believing the sizes that it declares. The library allocates whatever a page
//! claims to need, so it gets each page only after that page has been unpacked and measured here.

use std::fs::File;
use std::io::Read;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use parquet::basic::{CompressionCodec, ConvertedType, Encoding, Type as PhysicalType};
use parquet::bloom_filter::Sbbf;
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};
use parquet::file::reader::RowGroupReader;
use parquet::file::serialized_reader::SerializedPageReader;
use parquet::record::Row;
use parquet::record::reader::RowIter;
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor, Type};

use super::repeated_texts::{entry_lengths, referenced_bytes, sum_of_deltas};
use crate::table::source::Source;
use crate::table::spool::check_expansion;

pub(super) const DAMAGED: &str = "the Parquet file is damaged or incomplete; export it again";

/// The memory that the pages of all columns may take at one time.
const HELD_BYTES_MAX: u64 = 2 << 30;
/// The memory of one decoded value.
const VALUE_BYTES: u64 = 64;
/// A text exists as a value, as a cell, and in two lines of CSV.
const TEXT_COPIES: u64 = 4;
const CHUNK_BYTES: u64 = 1 << 20;

/// Calls `take` with each row of a file.
pub(super) fn for_each_row(
    source: &Source,
    file: &Arc<File>,
    metadata: &ParquetMetaData,
    take: &mut dyn FnMut(&Row) -> Result<(), String>,
) -> Result<(), String> {
    let budget = Budget { source: source.clone(), unpacked: 0, values: 0, repeated: 0, held: 0, finished: 0 };
    let budget = SharedBudget(Arc::new(Mutex::new(budget)));
    for stored in metadata.row_groups() {
        let decodable = without_intervals(stored).map_err(message_of)?;
        let group = RowGroup { file, stored, decodable, budget: &budget };
        for row in group.get_row_iter(None).map_err(message_of)? {
            take(&row.map_err(message_of)?)?;
            let mut budget = budget.lock();
            budget.held -= std::mem::take(&mut budget.finished);
        }
        let mut budget = budget.lock();
        (budget.held, budget.finished) = (0, 0);
    }
    Ok(())
}

/// A message of ours on its way through the library.
#[derive(Debug)]
struct Rejection(String);

impl std::fmt::Display for Rejection {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Rejection {}

fn rejection(message: impl Into<String>) -> ParquetError {
    ParquetError::External(Box::new(Rejection(message.into())))
}

fn message_of(error: ParquetError) -> String {
    match error {
        ParquetError::External(error) if error.is::<Rejection>() => error.to_string(),
        _ => DAMAGED.to_owned(),
    }
}

/// The library panics at an INTERVAL value, so such a column is described to it as plain bytes.
fn without_intervals(group: &RowGroupMetaData) -> ParquetResult<RowGroupMetaData> {
    let decodable = |chunk: &ColumnChunkMetaData| {
        let column = chunk.column_descr();
        if column.converted_type() != ConvertedType::INTERVAL {
            return Ok(chunk.clone());
        }
        let bytes = Type::primitive_type_builder(column.name(), PhysicalType::FIXED_LEN_BYTE_ARRAY);
        let bytes = Arc::new(bytes.with_length(column.type_length()).build()?);
        let column =
            ColumnDescriptor::new(bytes, column.max_def_level(), column.max_rep_level(), column.path().clone());
        ColumnChunkMetaData::builder(Arc::new(column)).build()
    };
    let chunks = group.columns().iter().map(decodable).collect::<ParquetResult<_>>()?;
    RowGroupMetaData::builder(group.schema_descr_ptr())
        .set_num_rows(group.num_rows())
        .set_column_metadata(chunks)
        .build()
}

/// The cost of one file's pages so far.
struct Budget {
    source: Source,
    unpacked: u64,
    values: u64,
    /// The length of all uses of texts that are stored only once.
    repeated: u64,
    /// The memory of the pages that may still be in use.
    held: u64,
    /// The part of `held` that is free once the current row has been taken.
    finished: u64,
}

#[derive(Clone)]
struct SharedBudget(Arc<Mutex<Budget>>);

impl SharedBudget {
    fn lock(&self) -> MutexGuard<'_, Budget> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn repeat(&self, bytes: u64) -> ParquetResult<()> {
        let mut budget = self.lock();
        budget.repeated = budget.repeated.saturating_add(bytes);
        check_expansion(&budget.source, budget.source.length(), budget.repeated).map_err(rejection)
    }

    fn spend(&self, unpacked: u64, values: u64, held: u64) -> ParquetResult<()> {
        let mut budget = self.lock();
        (budget.unpacked, budget.values) = (budget.unpacked + unpacked, budget.values + values);
        budget.held += held;
        check_expansion(&budget.source, budget.source.length(), budget.unpacked.max(budget.values))
            .map_err(rejection)?;
        if budget.held > HELD_BYTES_MAX {
            return Err(rejection(format!(
                "reading the Parquet file would take more than {} GiB of memory; export it with smaller row groups, \
                 or without its columns of long texts",
                HELD_BYTES_MAX >> 30
            )));
        }
        Ok(())
    }
}

struct RowGroup<'g> {
    file: &'g Arc<File>,
    stored: &'g RowGroupMetaData,
    decodable: RowGroupMetaData,
    budget: &'g SharedBudget,
}

impl RowGroupReader for RowGroup<'_> {
    fn metadata(&self) -> &RowGroupMetaData {
        &self.decodable
    }

    fn num_columns(&self) -> usize {
        self.decodable.num_columns()
    }

    fn get_column_page_reader(&self, index: usize) -> ParquetResult<Box<dyn PageReader>> {
        // The library hands over the pages of an uncompressed chunk as they are stored.
        let chunk = self.stored.column(index);
        let raw = chunk.clone().into_builder().set_compression_codec(CompressionCodec::UNCOMPRESSED).build()?;
        Ok(Box::new(MeasuredPages {
            stored: SerializedPageReader::new(self.file.clone(), &raw, self.stored.num_rows().try_into()?, None)?,
            codec: chunk.compression_codec(),
            column: chunk.column_descr_ptr(),
            budget: self.budget.clone(),
            held: 0,
            entry_lengths: Vec::new(),
        }))
    }

    fn get_column_bloom_filter(&self, _: usize) -> Option<&Sbbf> {
        None
    }

    fn get_row_iter(&self, projection: Option<Type>) -> ParquetResult<RowIter<'_>> {
        RowIter::from_row_group(projection, self)
    }
}

/// The pages of one column in one row group.
struct MeasuredPages {
    stored: SerializedPageReader<File>,
    codec: CompressionCodec,
    column: ColumnDescPtr,
    budget: SharedBudget,
    /// The memory of the latest data page.
    held: u64,
    /// Those of the dictionary, if it has texts.
    entry_lengths: Vec<u32>,
}

impl MeasuredPages {
    /// Unpacks the bytes that follow the first `plain`.
    fn unpack(&self, stored: &Bytes, plain: usize) -> ParquetResult<Bytes> {
        let (levels, packed) = stored.split_at_checked(plain).ok_or_else(|| rejection(DAMAGED))?;
        let spend = |count: usize| self.budget.spend(count as u64, 0, count as u64);
        if self.codec == CompressionCodec::UNCOMPRESSED || packed.is_empty() {
            return spend(stored.len()).map(|()| stored.clone());
        }
        spend(plain)?;

        let mut bytes = levels.to_vec();
        let mut decoder: Box<dyn Read> = match self.codec {
            CompressionCodec::GZIP => Box::new(MultiGzDecoder::new(packed)),
            CompressionCodec::ZSTD => Box::new(zstd::Decoder::with_buffer(packed)?),
            CompressionCodec::SNAPPY => {
                let length = snap::raw::decompress_len(packed)?;
                spend(length)?;
                bytes.resize(plain + length, 0);
                snap::raw::Decoder::new().decompress(packed, &mut bytes[plain..])?;
                return Ok(bytes.into());
            }
            other => {
                return Err(rejection(format!(
                    "the Parquet file's compression, {other:?}, is not supported; export it with Snappy, gzip or zstd"
                )));
            }
        };
        while let count @ 1.. = decoder.by_ref().take(CHUNK_BYTES).read_to_end(&mut bytes)? {
            spend(count)?;
        }
        Ok(bytes.into())
    }

    /// The length of the texts that a page repeats from its dictionary or from the value before. `None` if the page is
    /// damaged.
    fn repeated_bytes(&mut self, page: &Page) -> Option<u64> {
        let count = u64::from(page.num_values());
        if let Page::DictionaryPage { buf, .. } = page {
            self.entry_lengths = entry_lengths(&self.column, buf, count)?;
        }
        let Some(mut values) = self.values_of(page).filter(|values| !values.is_empty()) else { return Some(0) };
        match page.encoding() {
            Encoding::PLAIN_DICTIONARY | Encoding::RLE_DICTIONARY if !self.entry_lengths.is_empty() => {
                referenced_bytes(values, count, &self.entry_lengths)
            }
            Encoding::DELTA_LENGTH_BYTE_ARRAY => sum_of_deltas(&mut values, count).and(Some(0)),
            Encoding::DELTA_BYTE_ARRAY => {
                let prefixes = sum_of_deltas(&mut values, count)?;
                sum_of_deltas(&mut values, count).and(Some(prefixes))
            }
            _ => Some(0),
        }
    }

    /// The bytes of a data page's values, which follow its levels.
    fn values_of<'p>(&self, page: &'p Page) -> Option<&'p [u8]> {
        let mut rest = &page.buffer()[..];
        if let Page::DataPageV2 { def_levels_byte_len, rep_levels_byte_len, .. } = page {
            return rest.get(*def_levels_byte_len as usize + *rep_levels_byte_len as usize..);
        }
        let Page::DataPage { rep_level_encoding, def_level_encoding, .. } = page else { return None };
        let levels =
            [(self.column.max_rep_level(), rep_level_encoding), (self.column.max_def_level(), def_level_encoding)];
        for (most, encoding) in levels.into_iter().filter(|(most, _)| *most > 0) {
            let length = match encoding {
                Encoding::RLE => 4 + u32::from_le_bytes(*rest.first_chunk()?) as usize,
                _ => (page.num_values() as usize * (most.ilog2() as usize + 1)).div_ceil(8),
            };
            rest = rest.get(length..)?;
        }
        Some(rest)
    }
}

impl PageReader for MeasuredPages {
    fn get_next_page(&mut self) -> ParquetResult<Option<Page>> {
        let Some(mut page) = self.stored.get_next_page()? else { return Ok(None) };
        match &mut page {
            Page::DataPage { buf, .. } | Page::DictionaryPage { buf, .. } => *buf = self.unpack(buf, 0)?,
            Page::DataPageV2 { buf, def_levels_byte_len, rep_levels_byte_len, is_compressed, .. } => {
                let levels = *def_levels_byte_len as usize + *rep_levels_byte_len as usize;
                *buf = self.unpack(buf, if *is_compressed { levels } else { buf.len() })?;
            }
        }

        let (count, is_dictionary) = (u64::from(page.num_values()), matches!(page, Page::DictionaryPage { .. }));
        let is_list = self.column.max_rep_level() > 0;
        // A dictionary is decoded as a whole, and so is a list, which can fill its page. The delta encodings begin with
        // one or two lists of lengths, which the library allocates at once.
        let mut decoded = count
            * match page.encoding() {
                _ if is_dictionary || is_list => VALUE_BYTES,
                Encoding::DELTA_LENGTH_BYTE_ARRAY => 4,
                Encoding::DELTA_BYTE_ARRAY => 8,
                _ => 0,
            };
        self.budget.spend(0, if is_dictionary { 0 } else { count }, decoded)?;

        // Outside a list, only one copy of a dictionary's entry exists at a time.
        let repeated = self.repeated_bytes(&page).ok_or_else(|| rejection(DAMAGED))?;
        let is_held = is_list || page.encoding() == Encoding::DELTA_BYTE_ARRAY;
        let copies = if is_held { repeated.saturating_mul(TEXT_COPIES) } else { 0 };
        self.budget.repeat(repeated)?;
        self.budget.spend(0, 0, copies)?;
        decoded += copies;
        if !is_dictionary {
            let held = page.buffer().len() as u64 + decoded;
            self.budget.lock().finished += std::mem::replace(&mut self.held, held);
        }
        Ok(Some(page))
    }

    fn peek_next_page(&mut self) -> ParquetResult<Option<PageMetadata>> {
        self.stored.peek_next_page()
    }

    fn skip_next_page(&mut self) -> ParquetResult<()> {
        self.stored.skip_next_page()
    }
}

impl Iterator for MeasuredPages {
    type Item = ParquetResult<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}
