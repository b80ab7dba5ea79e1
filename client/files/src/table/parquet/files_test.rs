//! Pages and their limits, maps, folders, and the identity of a converted file.

use std::io::Read as _;
use std::path::Path;
use std::sync::Arc;

use parquet::basic::{Compression, Encoding};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, ByteArrayType};
use parquet::file::metadata::{ParquetMetaDataReader, ParquetMetaDataWriter};
use parquet::file::properties::{EnabledStatistics, WriterProperties, WriterPropertiesBuilder, WriterVersion};
use parquet::file::writer::SerializedFileWriter;

use crate::input::{Input, OpenInput};
use crate::rows::options::ReadOptions;
use crate::table::options::TableOptions;
use crate::table::roles_test::values;
use crate::usage::UsageReader;
use crate::usage_test::properties_in;

/// The values of one physical column, none of them null.
pub(super) enum Values {
    Longs(Vec<i64>),
    Bytes(Vec<Vec<u8>>),
}

fn texts<T: ToString>(texts: impl IntoIterator<Item = T>) -> Values {
    Values::Bytes(texts.into_iter().map(|text| text.to_string().into()).collect())
}

/// A file with one row group. Each list or map has one entry.
pub(super) fn write(
    fields: &str,
    columns: &[Values],
    configure: impl FnOnce(WriterPropertiesBuilder) -> WriterPropertiesBuilder,
) -> Vec<u8> {
    let schema = Arc::new(parquet::schema::parser::parse_message_type(&format!("message m {{ {fields} }}")).unwrap());
    let properties = Arc::new(configure(WriterProperties::builder()).build());
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, properties).unwrap();
    let described = writer.schema_descr().columns().to_vec();
    let mut group = writer.next_row_group().unwrap();
    for (values, described) in columns.iter().zip(described) {
        let count = match values {
            Values::Longs(numbers) => numbers.len(),
            Values::Bytes(bytes) => bytes.len(),
        };
        let (defined, repeated) = (vec![described.max_def_level(); count], vec![0; count]);
        let (defined, repeated) = (Some(&defined[..]), Some(&repeated[..]));
        let arrays = |bytes: &[Vec<u8>]| Vec::from_iter(bytes.iter().cloned().map(ByteArray::from));
        let mut column = group.next_column().unwrap().unwrap();
        match (column.untyped(), values) {
            (ColumnWriter::Int64ColumnWriter(typed), Values::Longs(numbers)) => {
                typed.write_batch(numbers, defined, repeated)
            }
            (ColumnWriter::ByteArrayColumnWriter(typed), Values::Bytes(bytes)) => {
                typed.write_batch(&arrays(bytes), defined, repeated)
            }
            (ColumnWriter::FixedLenByteArrayColumnWriter(typed), Values::Bytes(bytes)) => {
                typed.write_batch(&Vec::from_iter(arrays(bytes).into_iter().map(Into::into)), defined, repeated)
            }
            _ => panic!("the values do not fit {}", described.name()),
        }
        .unwrap();
        column.close().unwrap();
    }
    group.close().unwrap();
    writer.into_inner().unwrap()
}

const MAP: &str = "optional group attributes (MAP) { repeated group key_value { required binary key (STRING); optional binary value (STRING); } }";

fn quantities(numbers: &[i64]) -> Vec<u8> {
    write("required int64 quantity;", &[Values::Longs(numbers.to_vec())], |plain| plain)
}

fn with_map(keys: &[&str]) -> Vec<u8> {
    let columns = [Values::Longs(vec![1; keys.len()]), texts(keys), texts(vec!["high"; keys.len()])];
    write(&format!("required int64 quantity; {MAP}"), &columns, |plain| plain)
}

fn add(folder: &Path, name: &str, bytes: &[u8]) {
    std::fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
    std::fs::write(folder.join(name), bytes).unwrap();
}

fn open(path: &Path) -> Result<Input, String> {
    OpenInput::new(path).unwrap().read_table(&TableOptions::default()).map_err(|error| error.to_string())
}

/// Each record as its quantity, region and attributes.
fn summary(input: &Input) -> Vec<String> {
    let fixed = ["account=a", "service=s", "usage_type=u", "start=2026-09-04"].map(|text| text.parse().unwrap());
    let reader = UsageReader::with_options(input, None, &ReadOptions { fixed: fixed.into(), ..Default::default() });
    let records = reader.unwrap().map(|row| row.unwrap().record.unwrap());
    records.map(|record| format!("{} {} {:?}", record.quantity, record.region, record.attributes)).collect()
}

#[test]
fn every_codec_page_version_and_text_encoding_is_read() {
    let ids = Vec::from_iter((0..700_u64).map(|at| format!("id-{}", at.pow(5) % 99_991)));
    let codecs = [Compression::UNCOMPRESSED, Compression::SNAPPY];
    for codec in
        codecs.into_iter().chain([Compression::GZIP(Default::default()), Compression::ZSTD(Default::default())])
    {
        for version in [WriterVersion::PARQUET_1_0, WriterVersion::PARQUET_2_0] {
            for encoding in
                [None, Some(Encoding::PLAIN), Some(Encoding::DELTA_LENGTH_BYTE_ARRAY), Some(Encoding::DELTA_BYTE_ARRAY)]
            {
                let bytes = write("optional binary id (STRING);", &[texts(&ids)], |properties| {
                    let pages = properties.set_write_batch_size(300).set_data_page_row_count_limit(300);
                    let pages = pages.set_compression(codec).set_writer_version(version);
                    pages.set_dictionary_enabled(encoding.is_none()).set_encoding(encoding.unwrap_or(Encoding::PLAIN))
                });
                let found: Result<Vec<String>, String> = values(&bytes, "id", "id").into_iter().collect();
                assert_eq!(found.as_ref(), Ok(&ids), "{codec:?} {version:?} {encoding:?}");
            }
        }
    }
}

#[test]
fn the_limit_on_unpacking_does_not_believe_the_metadata() {
    let packed = |properties: WriterPropertiesBuilder| {
        properties.set_compression(Compression::ZSTD(Default::default())).set_dictionary_enabled(false)
    };
    // Spaces leave no trace in the converted text, so only the measured pages can stop this file.
    let bytes = write("required binary id (STRING);", &[Values::Bytes(vec![vec![b' '; 140 << 20]])], packed);
    let mut metadata =
        ParquetMetaDataReader::new().parse_and_finish(&bytes::Bytes::from(bytes.clone())).unwrap().into_builder();
    let group = metadata.take_row_groups().remove(0);
    let chunk = group.column(0).clone().into_builder().set_total_uncompressed_size(1).build().unwrap();
    let group = group.into_builder().set_total_byte_size(1).set_column_metadata(vec![chunk]).build().unwrap();
    let mut understated = bytes;
    ParquetMetaDataWriter::new(&mut understated, &metadata.add_row_group(group).build()).finish().unwrap();
    assert!(values(&understated, "id", "id")[0].as_ref().unwrap_err().contains("200 times its size"));
}

#[test]
fn a_count_within_a_page_is_checked_before_it_is_allocated() {
    let replaced = |mut bytes: Vec<u8>, old: &[u8], new: &[u8]| {
        let at = memchr::memmem::find(&bytes, old).unwrap();
        bytes[at..at + new.len()].copy_from_slice(new);
        values(&bytes, "id", "id").remove(0).unwrap_err()
    };

    // A list of lengths begins with its block size, 128, its 4 miniblocks and its count, which becomes 2^42 - 1.
    for encoding in [Encoding::DELTA_LENGTH_BYTE_ARRAY, Encoding::DELTA_BYTE_ARRAY] {
        let delta =
            |properties: WriterPropertiesBuilder| properties.set_dictionary_enabled(false).set_encoding(encoding);
        let bytes = write("required binary id (STRING);", &[texts(["0123456789"])], delta);
        assert!(
            replaced(bytes, b"\x80\x01\x04\x01\x14", b"\x80\x01\x04\xFF\xFF\xFF\xFF\xFF\x7F\x00").contains("damaged")
        );
    }

    // The header of a dictionary page has its count, 1, which becomes 2^31 - 1. The page gives up the 4 bytes.
    let bytes = write("required binary id (STRING);", &[texts(["0123456789"])], |plain| plain);
    let (old, new) =
        (b"\x15\x1C\x15\x1C\x4C\x15\x02", b"\x15\x14\x15\x14\x4C\x15\xFE\xFF\xFF\xFF\x0F\x15\x00\x12\x00\x00");
    assert!(replaced(bytes, old, new).contains("2 GiB of memory"));
}

/// A file whose column has the same text many times: in as many rows, or in one list.
fn repeated_text(field: &str, text: &[u8], count: usize, encoding: Option<Encoding>) -> Vec<u8> {
    let schema = Arc::new(parquet::schema::parser::parse_message_type(&format!("message m {{ {field} }}")).unwrap());
    let properties = WriterProperties::builder()
        .set_statistics_enabled(EnabledStatistics::None)
        .set_dictionary_page_size_limit(usize::MAX)
        .set_data_page_size_limit(usize::MAX)
        .set_dictionary_enabled(encoding.is_none())
        .set_encoding(encoding.unwrap_or(Encoding::PLAIN));
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties.build())).unwrap();
    let is_list = writer.schema_descr().column(0).max_rep_level() > 0;
    let repeated = Vec::from_iter((0..count).map(|at| i16::from(is_list && at > 0)));
    let mut group = writer.next_row_group().unwrap();
    let mut column = group.next_column().unwrap().unwrap();
    let texts = vec![ByteArray::from(text.to_vec()); count];
    column.typed::<ByteArrayType>().write_batch(&texts, Some(&vec![1; count]), Some(&repeated)).unwrap();
    column.close().unwrap();
    group.close().unwrap();
    writer.into_inner().unwrap()
}

#[test]
fn a_repeated_text_counts_each_time_before_it_is_copied() {
    // Spaces leave no trace in the converted text. 2,000 times 100 kB are more than 128 MiB plus 200 times 100 kB.
    let text = vec![b' '; 100_000];
    for field in ["optional binary id (STRING);", "repeated binary id (STRING);"] {
        for encoding in [None, Some(Encoding::DELTA_BYTE_ARRAY)] {
            let bytes = repeated_text(field, &text, 2_000, encoding);
            let rejection = values(&bytes, "id", "id").remove(0).unwrap_err();
            assert!(rejection.contains("200 times its size"), "{field} {encoding:?}: {rejection}");
        }
    }

    // 3 MB may unpack to 600 MB, but the copies of that do not fit in memory.
    let text = vec![b'x'; 3_000_000];
    let delta = Some(Encoding::DELTA_BYTE_ARRAY);
    for (field, encoding) in [("repeated binary id (STRING);", None), ("optional binary id (STRING);", delta)] {
        let rejection = values(&repeated_text(field, &text, 200, encoding), "id", "id").remove(0).unwrap_err();
        assert!(rejection.contains("2 GiB of memory"), "{field}: {rejection}");
    }
}

#[test]
fn one_long_text_among_many_short_ones_is_read() {
    let mut ids = Vec::from_iter((0..5_000).map(|at| format!("id-{}", at % 7)));
    ids[0] = format!("id-0{}", " ".repeat(100_000));
    let bytes = write("optional binary id (STRING);", &[texts(&ids)], |plain| plain);
    let found: Result<Vec<String>, String> = values(&bytes, "id", "id").into_iter().collect();
    assert_eq!(found.unwrap(), Vec::from_iter(ids.iter().map(|id| id.trim())));
}

#[test]
fn a_map_gives_attributes_and_keeps_the_identity_of_its_file() {
    let folder = tempfile::tempdir().unwrap();
    add(folder.path(), "usage", &with_map(&["quality", "tier"]));
    let (input, mut identity) = (open(&folder.path().join("usage")).unwrap(), String::new());
    assert_eq!(summary(&input), [r#"1  {"quality": "high"}"#, r#"1  {"tier": "high"}"#]);

    // The text that release 0.2.0 made of this file.
    input.bytes().read_to_string(&mut identity).unwrap();
    assert_eq!(
        identity,
        "quantity,attributes\n1,\"{\"\"quality\"\" -> \"\"high\"\"}\"\n1,\"{\"\"tier\"\" -> \"\"high\"\"}\"\n"
    );

    let keys = Vec::from_iter((0..300).map(|at| format!("key-{at}")));
    let wide = with_map(&Vec::from_iter(keys.iter().map(String::as_str)));
    assert!(values(&wide, "attributes", "id")[0].as_ref().unwrap_err().contains("MAP with too many keys"));
}

#[test]
fn a_folder_is_one_table_with_its_partitions_as_columns() {
    let folder = tempfile::tempdir().unwrap();
    let stored =
        write("required binary region; required int64 quantity;", &[texts(["own"]), Values::Longs(vec![4])], |plain| {
            plain
        });
    for (name, bytes) in [
        ("region=a%3Ab/part-1.parquet", with_map(&["quality"])),
        ("region=a%3Ab/part-0.parquet", quantities(&[2, 3])),
        ("region=a%3Ab/.part-0.parquet.crc", b"crc".into()),
        ("region=__HIVE_DEFAULT_PARTITION__/000000_0", quantities(&[5])),
        ("region=c/attributes.tier=gold/data.parquet", stored),
        ("region=d/empty.parquet", quantities(&[])),
        ("region=d_$folder$", Vec::new()),
        ("_SUCCESS", Vec::new()),
        ("_common_metadata", quantities(&[9])),
    ] {
        add(folder.path(), name, &bytes);
    }
    let input = open(folder.path()).unwrap();
    let expected = ["5  {}", "2 a:b {}", "3 a:b {}", r#"1 a:b {"quality": "high"}"#, r#"4 own {"tier": "gold"}"#];
    assert_eq!(summary(&input), expected);
    let by_file = input.files().iter().flat_map(|file| summary(&input.rows_of(file).unwrap()));
    assert_eq!(Vec::from_iter(by_file), expected);

    let partition = open(&folder.path().join("region=a%3Ab")).unwrap();
    assert_eq!(summary(&partition), expected[1..4]);
    assert_eq!(partition.files()[0].digest, input.files()[1].digest);
}

#[test]
fn each_file_of_a_folder_has_an_identity_of_its_own() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["a", "b", "region=x/a", "region=y/a"] {
        add(folder.path(), name, &quantities(&[1]));
    }
    let digests = Vec::from_iter(open(folder.path()).unwrap().files().iter().map(|file| file.digest));
    assert_eq!(std::collections::HashSet::<_>::from_iter(&digests).len(), 4);
    assert_eq!(digests[0], open(&folder.path().join("b")).unwrap().digest().unwrap());
}

#[test]
fn a_folder_that_could_count_wrongly_is_rejected() {
    let whole = quantities(&[1]);
    for (name, bytes, cause) in [
        ("_delta_log/0.json", &b"{}"[..], "transaction log"),
        ("_temporary/0/part-1.parquet", &whole, "has not finished"),
        ("day=2/more.csv", b"quantity\n1\n", "day=2/more.csv: this is not a Parquet file"),
        ("part-1.parquet", b"", "part-1.parquet: this is not a Parquet file"),
        ("part-1.parquet", &whole[..40], "part-1.parquet: the Parquet file is damaged"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        assert!(open(folder.path()).unwrap_err().contains("no Parquet files"));
        add(folder.path(), "part-0.parquet", &whole);
        add(folder.path(), name, bytes);
        assert!(open(folder.path()).unwrap_err().contains(cause), "{name}");
    }

    let folder = tempfile::tempdir().unwrap();
    add(folder.path(), "day=1/part-0.parquet", &whole);
    std::os::unix::fs::symlink("day=1", folder.path().join("latest")).unwrap();
    assert!(open(folder.path()).unwrap_err().contains("appear twice"));
    assert!(Input::open(folder.path()).unwrap_err().to_string().contains("it is a directory"));
}

#[test]
fn a_struct_or_a_map_of_properties_becomes_an_object_and_the_file_keeps_its_identity() {
    let list = "optional group tags (LIST) { repeated group list { optional binary element (STRING); } }";
    let of_struct = format!("optional group properties {{ optional int64 n; optional binary s (STRING); {list} }}");
    let of_map = MAP.replace("attributes", "properties");
    for (field, values, expected) in [
        (
            &*of_struct,
            vec![Values::Longs(vec![7]), texts(["7"]), texts(["a\"\n"])],
            r#"{"n":7,"s":"7","tags":["a\"\n"]}"#,
        ),
        (&of_map, vec![texts(["user"]), texts(["ann"])], r#"{"user":"ann"}"#),
        ("optional binary properties (JSON);", vec![texts([r#"{"a":1.50}"#])], r#"{"a":1.50}"#),
    ] {
        let columns = Vec::from_iter([Values::Longs(vec![1])].into_iter().chain(values));
        let bytes = write(&format!("required int64 quantity; {field}"), &columns, |plain| plain);
        assert_eq!(properties_in(&bytes, &[], true), [expected]);

        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &bytes).unwrap();
        let [archived, plain] = [true, false].map(|is_archived| {
            let options = TableOptions { is_archived, ..TableOptions::default() };
            OpenInput::new(file.path()).unwrap().read_table(&options).unwrap().digest().unwrap()
        });
        assert_eq!(archived, plain);
    }
}
