//! The columns of an archive file, and how each is stored.

use std::sync::{Arc, LazyLock};

use parquet::basic::{Compression, Encoding, ZstdLevel};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesPtr};
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::TypePtr;

/// The index of each column in [`SCHEMA`].
#[derive(Clone, Copy)]
pub(super) enum Column {
    Id,
    Account,
    Service,
    UsageType,
    Operation,
    Region,
    Quantity,
    Start,
    End,
    Attributes,
    Amount,
    Corrects,
    Customer,
    Producer,
    Sequence,
    Meter,
    Received,
    Late,
    Position,
    Counted,
    Restated,
    Properties,
}

pub(super) const COLUMNS: usize = Column::Properties as usize + 1;

/// Spark reads neither unsigned integers nor nanoseconds.
pub(super) static SCHEMA: LazyLock<TypePtr> = LazyLock::new(|| {
    let text = "message record {
        optional binary id (STRING);
        required binary account (STRING);
        required binary service (STRING);
        required binary usage_type (STRING);
        required binary operation (STRING);
        required binary region (STRING);
        optional fixed_len_byte_array(16) quantity (DECIMAL(38,12));
        required int64 start (TIMESTAMP(MICROS,true));
        optional int64 end (TIMESTAMP(MICROS,true));
        optional binary attributes (STRING);
        optional fixed_len_byte_array(16) amount (DECIMAL(38,12));
        optional binary corrects (STRING);
        required binary customer (STRING);
        required binary producer (STRING);
        optional int64 sequence;
        required binary meter (STRING);
        required int64 received (TIMESTAMP(MICROS,true));
        required boolean late;
        required int64 position;
        optional fixed_len_byte_array(16) counted (DECIMAL(38,12));
        required boolean restated;
        optional binary properties (STRING);
    }";
    Arc::new(parse_message_type(text).expect("the schema is valid"))
});

pub(super) static SETTINGS: LazyLock<WriterPropertiesPtr> = LazyLock::new(|| {
    // Every query reads the footer, so it has statistics only for the columns that select row groups.
    let mut settings = WriterProperties::builder()
        .set_created_by("reckoner".into())
        .set_compression(Compression::ZSTD(ZstdLevel::try_new(1).expect("zstd has this level")))
        .set_dictionary_enabled(false)
        .set_statistics_enabled(EnabledStatistics::None)
        .set_statistics_truncate_length(None)
        .set_offset_index_disabled(true);
    for name in ["customer", "start", "position"] {
        settings = settings.set_column_statistics_enabled(name.into(), EnabledStatistics::Chunk);
    }
    for name in
        ["account", "service", "usage_type", "operation", "region", "attributes", "customer", "producer", "meter"]
    {
        settings = settings.set_column_dictionary_enabled(name.into(), true);
    }
    // These take a few bits a row, and each compressed column of a row group needs a new compressor.
    for name in ["service", "usage_type", "operation", "region", "producer", "meter"] {
        settings = settings.set_column_compression(name.into(), Compression::UNCOMPRESSED);
    }
    Arc::new(settings.set_column_encoding("position".into(), Encoding::DELTA_BINARY_PACKED).build())
});
