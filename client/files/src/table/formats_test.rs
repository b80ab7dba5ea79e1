//! Workbooks, Parquet files, encodings, ambiguous numbers and the limits on unpacking.

use std::io::{Cursor, Write as _};
use std::sync::Arc;

use flate2::Compression;
use flate2::write::GzEncoder;
use parquet::data_type::{ByteArrayType, DoubleType, Int64Type};
use parquet::file::writer::SerializedFileWriter;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

use super::decode::table_text;
use super::options::{TableOptions, encoding_named};
use super::source::Source;
use super::times::zone_named;
use crate::input::OpenInput;
use crate::rows::options::ReadOptions;
use crate::usage::UsageReader;

pub(super) fn records(bytes: &[u8], options: &ReadOptions) -> Result<Vec<crate::usage::Row>, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    let input = OpenInput::new(file.path()).unwrap().read_table(&options.table).map_err(|error| error.to_string())?;
    let rows = UsageReader::with_options(&input, None, options).map_err(|error| error.to_string())?;
    rows.collect::<Result<_, _>>().map_err(|error| error.to_string())
}

/// Each record as its account, quantity and start, or as its line and fault.
pub(super) fn read(bytes: &[u8], options: &ReadOptions) -> Result<Vec<String>, String> {
    let rows = records(bytes, options)?;
    let text = |row: crate::usage::Row| match row.record {
        Ok(own) => format!("{} {} {}", own.account, own.quantity, own.start),
        Err(why) => format!("line {}: {why}", row.line),
    };
    Ok(rows.into_iter().map(text).collect())
}

fn with(table: TableOptions) -> ReadOptions {
    ReadOptions { table, ..ReadOptions::default() }
}

fn text_cell(text: &str) -> String {
    format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#)
}

/// Sheets with a title, a header on row 3, and these further rows. Style 1 is a date, and style 2 has a time.
pub(super) fn workbook(sheets: &[(&str, &str)]) -> Vec<u8> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    let mut add = |name: &str, text: String| {
        archive.start_file(name, SimpleFileOptions::default().compression_level(Some(1))).unwrap();
        archive.write_all(text.as_bytes()).unwrap();
    };
    let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
    let link =
        |id: usize, what: &str, to: &str| format!(r#"<Relationship Id="r{id}" Type="{kind}/{what}" Target="{to}"/>"#);
    let (mut names, mut links) = (String::new(), String::new());
    for (id, (name, rows)) in (1..).zip(sheets) {
        names += &format!(r#"<sheet name="{name}" sheetId="{id}" r:id="r{id}"/>"#);
        links += &link(id, "worksheet", &format!("worksheets/sheet{id}.xml"));
        let header = ["Account", "Service", "Usage Type", "Quantity", "Start", "Note"].map(text_cell).concat();
        let rows = format!(r#"<row r="1">{}</row><row r="3">{header}</row>{rows}"#, text_cell("September"));
        add(&format!("xl/worksheets/sheet{id}.xml"), format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"));
    }
    add("_rels/.rels", format!("<Relationships>{}</Relationships>", link(1, "officeDocument", "xl/workbook.xml")));
    add("xl/_rels/workbook.xml.rels", format!("<Relationships>{links}</Relationships>"));
    add("xl/workbook.xml", format!(r#"<workbook xmlns:r="{kind}"><sheets>{names}</sheets></workbook>"#));
    add(
        "xl/styles.xml",
        r#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/><xf numFmtId="22"/></cellXfs></styleSheet>"#
            .to_owned(),
    );
    archive.finish().unwrap().into_inner()
}

/// One row: account `a` used 1.234 at 10:00 on 2026-09-04, which is UTC or a local time.
pub(super) fn parquet(is_utc: bool) -> Vec<u8> {
    let texts = ["account", "service", "usage_type"].map(|name| format!("required binary {name} (STRING);")).concat();
    let schema =
        format!("message m {{ {texts} required double quantity; required int64 start (TIMESTAMP(NANOS,{is_utc})); }}");
    let schema = Arc::new(parquet::schema::parser::parse_message_type(&schema).unwrap());
    let mut writer = SerializedFileWriter::new(Vec::new(), schema, Arc::default()).unwrap();
    let mut group = writer.next_row_group().unwrap();
    for at in 0..5 {
        let mut column = group.next_column().unwrap().unwrap();
        match at {
            0..3 => column.typed::<ByteArrayType>().write_batch(&["a".into()], None, None),
            3 => column.typed::<DoubleType>().write_batch(&[1.234], None, None),
            _ => column.typed::<Int64Type>().write_batch(&[1_788_516_000 * 1_000_000_000], None, None),
        }
        .unwrap();
        column.close().unwrap();
    }
    group.close().unwrap();
    writer.into_inner().unwrap()
}

#[test]
fn a_workbook_keeps_the_types_of_its_cells() {
    let row = |account: &str, quantity: &str, start: &str| {
        format!("<row>{account}{}{quantity}{start}</row>", text_cell("s").repeat(2))
    };
    let (a, number) = (text_cell("a"), |value: &str| format!("<c><v>{value}</v></c>"));
    let (day, midnight) = (r#"<c s="1"><v>46269</v></c>"#, r#"<c s="2"><v>46269</v></c>"#);
    let rows = [
        row(&number("123456789012"), &number("1.234"), &format!("{day}{}", text_cell("two\nlines"))),
        row(&a, &number("0.30000000000000004"), midnight),
        row(&a, &text_cell("1.200"), day),
        row(&a, r#"<c t="e"><v>#N/A</v></c>"#, day),
        row(&number("1.2345678901234568E+17"), &number("1"), day),
        row(&a, "<c><f>2*3</f><v/></c>", day),
        row(&a, "<c><f>2*3</f><v>6</v></c>", &format!(r#"{day}<c t="str"><f>""</f><v></v></c>"#)),
    ];
    let bytes = workbook(&[("Usage", &rows.concat()), ("Old", &rows[1])]);
    let berlin = TableOptions { zone: zone_named("Europe/Berlin").ok(), ..TableOptions::default() };
    let found = read(&bytes, &with(berlin.clone())).unwrap();
    assert_eq!(found[..2], ["123456789012 1.234 2026-09-04T00:00:00Z", "a 0.3 2026-09-03T22:00:00Z"]);
    for (found, start) in
        found[2..].iter().zip(["line 6: quantity: '1.200' is ambiguous", "line 7: quantity: '#N/A'", "line 8: '1.23"])
    {
        assert!(found.starts_with(start), "{found}");
    }
    assert!(found[5].starts_with("line 9: quantity: the formula has no saved result") && found[6].starts_with("a 6 "));
    let german = read(&bytes, &ReadOptions { decimal_comma: true, ..ReadOptions::default() }).unwrap();
    assert!(
        german[0].contains(" 1.234 ") && german[1].contains("--zone") && german[2].contains(" 1200 "),
        "{german:?}"
    );

    let sheet = |name: &str| read(&bytes, &with(TableOptions { sheet: Some(name.to_owned()), ..berlin.clone() }));
    assert_eq!(sheet("old").unwrap(), found[1..2]);
    assert!(sheet("New").unwrap_err().ends_with("its sheets are Usage, Old"));
}

#[test]
fn parquet_times_are_instants_or_need_a_zone() {
    let options = ReadOptions { decimal_comma: true, ..ReadOptions::default() };
    assert_eq!(read(&parquet(true), &options).unwrap(), ["a 1.234 2026-09-04T10:00:00Z"]);
    assert!(read(&parquet(false), &options).unwrap()[0].contains("--zone"));
    assert!(read(&parquet(true)[..99], &options).unwrap_err().contains("damaged"));
}

#[test]
fn another_encoding_is_read_or_rejected_but_not_garbled() {
    let table =
        |account: &[u8]| [b"account,service,usage_type,quantity,start\n", account, b",s,u,1,2026-09-04\n"].concat();
    let first = |bytes: &[u8], options: &ReadOptions| read(bytes, options).map(|rows| rows.concat());
    let (plain, russian) = (ReadOptions::default(), table(b"\xD0\xEE\xEC\xE0\xF8\xEA\xE0"));
    let named = |name| with(TableOptions { encoding: encoding_named(name).ok(), ..TableOptions::default() });
    let unmarked = Vec::from_iter(table(b"Acme").into_iter().flat_map(|byte| [byte, 0]));
    for (bytes, line, encoding, account) in [
        (table(b"M\xFCller \x80"), 2, "windows-1252", "Müller €"),
        (russian, 2, "windows-1251", "Ромашка"),
        (unmarked, 1, "utf-16le", "Acme"),
    ] {
        let error = first(&bytes, &plain).unwrap_err();
        assert!(error.contains(&format!("line {line} is not valid UTF-8")) && error.contains("--encoding"), "{error}");
        assert!(first(&bytes, &named(encoding)).unwrap().starts_with(&format!("{account} 1")));
    }

    // A byte-order mark wins over the option.
    let marked = ["\u{feff}".as_bytes(), &table("Müller".as_bytes())].concat();
    assert!(first(&marked, &named("windows-1252")).unwrap().starts_with("Müller 1"));

    // In a file that is said to be UTF-8, only the damaged rows are rejected.
    let mixed = [&table("Müller".as_bytes())[..], b"M\xFCller,s,u,1,2026-09-04\n"].concat();
    let rows = read(&mixed, &named("utf-8")).unwrap();
    assert!(rows[0].starts_with("Müller 1") && rows[1].contains("not UTF-8"), "{rows:?}");
}

#[test]
fn a_point_before_three_digits_is_doubted_only_if_the_file_suggests_commas() {
    for (separator, day, other, is_ambiguous) in [
        (",", "2026-09-04", "7", false),
        ("\t", "2026-09-04", "7", false),
        (";", "2026-09-04", "0.5", false),
        (";", "2026-09-04", "7", true),
        (",", "04.09.2026", "7", true),
        ("\t", "2026-09-04", "0,5", true),
    ] {
        let rows = [
            ["account", "service", "usage_type", "quantity", "start"],
            ["a", "s", "u", "1.200", day],
            ["a", "s", "u", other, day],
        ];
        let first = &read(
            rows.map(|row| row.join(separator))
                .join("\n")
                .as_bytes()
                .iter()
                .chain(b"\n")
                .copied()
                .collect::<Vec<_>>()
                .as_slice(),
            &ReadOptions::default(),
        )
        .unwrap()[0];
        assert!(
            first.starts_with(if is_ambiguous { "line 2: quantity: '1.200' is ambiguous" } else { "a 1.2 " }),
            "{first}"
        );
    }
}

#[test]
fn no_row_is_lost_to_a_title_or_a_quote() {
    let (header, row) = ("account,service,usage_type,quantity,start,note\n", "a,s,u,1,2026-09-04,x\n");
    let rows = |text: String| read(text.as_bytes(), &ReadOptions::default());
    assert!(rows(format!("{row}{header}{row}")).unwrap_err().contains("line 1 looks like a row"));
    assert_eq!(rows(format!("sep=,\n{header}{row}{header}{row}")).unwrap().len(), 2);
    assert_eq!(
        rows(format!("{header}a,s,u,1,2026-09-04,\"two\nlines\"\n{row}")).unwrap(),
        ["a 1 2026-09-04T00:00:00Z"; 2]
    );
    assert!(rows(format!("{header}a,s,u,1,2026-09-04,\"x\n{row}")).unwrap()[0].contains("not closed"));
    assert!(
        rows(format!("{header}\"{}", row.repeat(100_000)))
            .unwrap_err()
            .contains("line 2: the row is longer than 1 MiB")
    );
}

#[test]
fn a_compression_bomb_is_rejected_at_the_limit() {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(&[b'a'; 1 << 20]).unwrap();
    let ten_gigabytes = encoder.finish().unwrap().repeat(10_000);
    assert!(read(&ten_gigabytes, &ReadOptions::default()).unwrap_err().contains("200 times its size"));

    let in_memory = |bytes: Vec<u8>| {
        table_text(Source::of_bytes(bytes.into()), &TableOptions::default(), &mut Vec::new()).unwrap_err()
    };
    assert!(in_memory(ten_gigabytes).contains("16 MiB"));
    let zstd_bomb = zstd::encode_all(&[b'a'; 1 << 20][..], 1).unwrap().repeat(10_000);
    assert!(read(&zstd_bomb, &ReadOptions::default()).unwrap_err().contains("200 times its size"));
    assert!(in_memory(zstd_bomb).contains("16 MiB"));
    assert!(in_memory(workbook(&[("Usage", &"<row/>".repeat(3 << 20))])).contains("16 MiB"));
    assert!(in_memory(workbook(&[("Usage", &text_cell(&"a".repeat(2 << 20)))])).contains("a cell of more than 1 MiB"));
    assert!(in_memory(parquet(true)).contains("not accepted over HTTP"));
}

#[test]
fn zstd_is_read_whole_or_rejected() {
    let (options, packed) = (ReadOptions::default(), |bytes: &[u8]| zstd::encode_all(bytes, 1).unwrap());
    let frames = [packed(b"account,service,usage_type,quantity,start\na,s,u,1"), packed(b"2,2026-09-04\n")].concat();
    assert_eq!(read(&frames, &options).unwrap(), ["a 12 2026-09-04T00:00:00Z"]);
    let after_skippable = [&b"\x50\x2A\x4D\x18\x01\0\0\0x"[..], &frames].concat();
    assert_eq!(read(&after_skippable, &options), read(&frames, &options));
    assert_eq!(read(&packed(&parquet(true)), &options).unwrap(), ["a 1.234 2026-09-04T10:00:00Z"]);
    assert!(read(&frames[..frames.len() - 1], &options).unwrap_err().contains("zstd file is damaged or incomplete"));
}

#[test]
fn a_json_array_is_read_element_by_element() {
    let rows = |text: &str| read(text.as_bytes(), &ReadOptions::default());
    let record = "{\r\n  \"account\": \"a ],[ b\", \"service\": \"s\", \"usage_type\": \"u\",\n  \
                  \"quantity\": 9007199254740993.5, \"start\": \"2026-09-04\"\n}";
    let expected = "a ],[ b 9007199254740993.5 2026-09-04T00:00:00Z";
    let found = rows(&format!("\u{feff} [\n{record},\nnull, {record}]\n")).unwrap();
    assert!(found[0] == expected && found[1].starts_with("line 2: ") && found[2] == expected, "{found:?}");
    assert_eq!(rows(&format!("[{}]", vec![record; 12_000].join(","))).unwrap().len(), 12_000);
    assert_eq!(rows("[ ]"), Ok(Vec::new()));
    for (text, cause) in [
        (format!("[{record},{record}"), "incomplete"),
        (format!("[{record}]\n[{record}]"), "trailing characters"),
        (format!("[{record} {record}]"), "not valid"),
        (format!("[{{\"id\":\"{}\"}}]", "a".repeat(2 << 20)), "longer than 1 MiB"),
        ("[1, 2]".to_owned(), "JSON array that cannot be read"),
    ] {
        assert!(rows(&text).unwrap_err().contains(cause), "{text:.80}");
    }
}
