//! Lines, faults and cut-off ends of usage files.

use super::input::{Input, OpenInput};
use super::mapping::FieldMapping;
use super::rows::options::ReadOptions;
use super::usage::*;

/// Lines with `ok` or the reason, and the last error.
fn rows(name: &str, text: &str) -> (Vec<(u64, String)>, Option<String>) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(name);
    std::fs::write(&path, text).unwrap();
    let (mut rows, mut last) = (Vec::new(), None);
    for row in UsageReader::open(&path).unwrap() {
        match row {
            Ok(row) => rows.push((row.line, row.record.map_or_else(|why| why, |record| record.quantity.to_string()))),
            Err(error) => last = Some(error.to_string()),
        }
    }
    (rows, last)
}

const GOOD: &str = r#"{"account":"a","service":"s","usage_type":"u","quantity":"1.50","start":"2024-09-18T22:00:00Z"}"#;

#[test]
fn an_open_quote_in_a_column_without_a_field_hides_no_row() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "id;Kunde;start;quantity;Notiz\na;u;04.09.2026;1,5;x\nb;u;04.09.2026;1.000;x\nc;u;05.09.2026;2;\"5\nd;u;06.09.2026;3;y\n";
    std::fs::write(&file, text).unwrap();
    let [columns, fixed] = [&["account=Kunde"][..], &["service=s", "usage_type=u"]]
        .map(|all| all.iter().map(|own| own.parse().unwrap()).collect());
    let reader = UsageReader::new(
        &Input::open(file.path()).unwrap(),
        None,
        FieldMapping { columns, fixed, decimal_comma: true },
    );
    let read: Vec<String> =
        reader.unwrap().map(|row| row.unwrap().record.map_or_else(|why| why, |own| own.quantity.to_string())).collect();
    assert!(
        matches!(&read[..], [a, b, c]
            if a == "1.5" && b == "1000" && c.contains("is not closed")),
        "{read:?}"
    );
}

#[test]
fn an_open_quote_is_named() {
    let row = "a,s,u,1,2024-09-18T22:00:00Z\n";
    let text = format!("account,service,usage_type,quantity,start\n{row}\"{row}{row}{row}");
    let why = "a quote is not closed on its line, so the value includes the next 2 lines; add the closing quote";
    assert_eq!(csv_records(&text, 10).err(), Some(format!("line 3: the row has 1 cells, but the header has 5: {why}")));
    assert!(rows("u.csv", &text).0[1].1.ends_with(why));
}

#[test]
fn json_lines_are_read_and_bad_ones_told() {
    let (rows, last) = rows("u.jsonl", &format!("{GOOD}\r\n\n  \nnonsense\n[1]\n{GOOD}"));
    assert_eq!(last, None, "a closed object needs no line feed");
    assert_eq!(rows[0], (1, "1.5".to_owned()));
    assert_eq!(rows[1].0, 4, "empty lines are skipped and counted");
    assert!(rows[1].1.starts_with("column 1: expected an object"), "{}", rows[1].1);
    assert!(rows[2].1.starts_with("column 1: expected an object"), "{}", rows[2].1);
    assert_eq!(rows[3], (6, "1.5".to_owned()));
}

#[test]
fn numbers_are_taken_by_the_digits_that_were_written() {
    fn check(quantity: &str, expected: Result<&str, &str>) {
        // Whatever stands beside it.
        for beside in ["", r#""id":7,"#, r#""corrects":null,"amount":1e3,"#] {
            let line = GOOD.replace("\"1.50\"", quantity).replacen('{', &format!("{{{beside}"), 1);
            let (rows, last) = rows("u.jsonl", &format!("{line}\n"));
            assert_eq!(last, None);
            match expected {
                Ok(expected) => assert_eq!(rows[0].1, expected, "{line}"),
                Err(part) => assert!(rows[0].1.contains(part), "{line}: {}", rows[0].1),
            }
        }
    }
    for (written, expected) in [
        ("0.1", "0.1"),
        ("150", "150"),
        ("-2.50", "-2.5"),
        ("3.5e-7", "0.00000035"),
        ("1E3", "1000"),
        ("9007199254740993", "9007199254740993"),
        ("123456789012345.123456789012", "123456789012345.123456789012"),
    ] {
        check(written, Ok(expected));
        check(&format!("\"{written}\""), Ok(expected));
    }
    // The meter decides what becomes of further decimals.
    check("0.30000000000000004", Ok("0.3"));
    check("1e99", Err("too large"));
    check("true", Err("not true"));
    check("01", Err("invalid number"));
    check("null", Err("quantity is missing"));
}

#[test]
fn a_cut_off_end_is_an_error_that_names_the_line() {
    let cut = &GOOD[..60];
    let (seen, last) = rows("u.jsonl", &format!("{GOOD}\n{cut}"));
    assert_eq!(seen.len(), 1);
    assert!(last.unwrap().contains("line 2 is truncated"));
    let header = "account,service,usage_type,quantity,start\n";
    let (seen, last) = rows("u.csv", &format!("{header}a,s,u,1,2024-09-18\na,s,u,2,2024-09-18"));
    assert_eq!((seen.len(), last), (2, None), "a valid last row needs no line break");
    let (seen, last) = rows("u.csv", &format!("{header}a,s,u,1,2024-09-18\na,s,u,2,2024-09"));
    assert_eq!(seen, [(2, "1".to_owned())]);
    assert!(last.unwrap().contains("line 3 is truncated"));
}

#[test]
fn csv_is_read_by_its_header() {
    let text = "\u{feff}\"id\",account,service,usage_type,start,quantity,attributes.model,end\r\n\
                1,a,s,u,2024-09-18T22:00:00Z,0.10,x,\r\n\
                2,a,s,u,yesterday,1,,\n\
                3,a,s,u,2024-09-18,1\n\
                \"4\",a,s,\"u\nv\",2024-09-18,1,,\n\
                ,,,,,,,\n\
                \n\
                5,a,s,u,2024-09-18,1.2E+15,,\n\
                6, a ,s,u,2024-09-18, 7 ,,\n";
    let (rows, last) = rows("u.csv", text);
    assert_eq!(last, None);
    let lines: Vec<u64> = rows.iter().map(|row| row.0).collect();
    assert_eq!(lines, [2, 3, 4, 5, 9, 10], "numbers are lines of the file");
    assert_eq!(rows[0].1, "0.1");
    assert!(rows[1].1.starts_with("start: 'yesterday' is not a time"), "{}", rows[1].1);
    assert_eq!(rows[2].1, "the row has 6 cells, but the header has 8");
    assert!(rows[4].1.starts_with("'1.2E+15' was shortened by a spreadsheet"), "{}", rows[4].1);
    assert_eq!(rows[5].1, "7");
}

#[test]
fn the_form_follows_from_the_name_or_the_first_letter() {
    let csv = "account,service,usage_type,quantity,start\na,s,u,1.5,2024-09-18\n";
    for (name, text) in [("u", GOOD), ("u.log", GOOD), ("u.json", GOOD), ("u", csv), ("u.CSV", csv), ("u.txt", csv)] {
        assert_eq!(rows(name, text).0[0].1, "1.5", "{name}");
    }
}

/// For each row, its id or the reason why it is none.
fn ids(text: &str) -> Vec<String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let rows = UsageReader::open(file.path()).unwrap().deduplicated_by_id();
    rows.map(|row| {
        row.map_or_else(|error| error.to_string(), |row| row.record.map_or_else(|why| why, |record| record.id))
    })
    .collect()
}

#[test]
fn a_last_row_waits_while_the_cell_that_identifies_it_may_be_cut_off() {
    let table = |last: &str| {
        let (columns, cells) = last.split_once('/').unwrap();
        ids(&format!("service,usage_type,quantity,start,{columns}\ns,u,1,2024-09-18,{cells}")).concat()
    };
    for whole in ["account,id/a,e-12\n", "account,id/a,e-12\r", "account,id/a,\"e-12\"", "account,id,note/a,e-12,x"] {
        assert_eq!(table(whole), "e-12");
    }
    for (open, field) in [("account,id/a,e-1", "id"), ("account,id/a,", "id"), ("id,account/e-12,a", "account")] {
        assert!(table(open).contains(&format!("no line break follows its `{field}`")), "{open}");
    }
    assert_eq!(table("account/a"), "", "a row without an id is identified by its line");
}

#[test]
fn a_padded_id_is_never_a_second_id() {
    assert_eq!(ids("id,account,service,usage_type,quantity,start\n e-1 ,a,s,u,1,2024-09-18\n"), ["e-1"]);
    let json = |id: &str| ids(&GOOD.replacen('{', &format!("{{\"id\":\"{id}\","), 1)).concat();
    assert_eq!(json("e 1"), "e 1");
    for padded in [" e-1", "e-1 ", "e-1\\n", "\u{a0}e-1", "e-1\u{200b}"] {
        assert!(json(padded).contains("white space"), "{padded:?}");
    }
}

/// The properties of each row, or `invalid`, and then the ignored columns. `columns` are `--column` options.
pub(crate) fn properties_in(bytes: &[u8], columns: &[&str], is_archived: bool) -> Vec<String> {
    let (file, mut options) = (tempfile::NamedTempFile::new().unwrap(), ReadOptions::default());
    std::fs::write(&file, bytes).unwrap();
    options.fixed =
        ["account=a", "service=s", "usage_type=u", "start=2026-09-04"].map(|text| text.parse().unwrap()).into();
    options.columns = columns.iter().map(|text| text.parse().unwrap()).collect();
    options.table.is_archived = is_archived;
    let input = OpenInput::new(file.path()).unwrap().read_table(&options.table).unwrap();
    let mut reader = UsageReader::with_options(&input, None, &options).unwrap();
    let rows = std::iter::from_fn(|| reader.read(|written| Ok(written.properties.to_owned())));
    let rows = Vec::from_iter(rows.map(|row| row.unwrap().record.unwrap_or_else(|_| "invalid".to_owned())));
    [&rows, reader.left_out()].concat()
}

#[test]
fn a_column_of_properties_is_read_for_an_archive_or_on_request() {
    let object = r#"{"a":1.50,"b":["x"]}"#;
    let table = format!("quantity,Properties\n1,\"{}\"\n1,red\n1,\n1,NULL\nusr_1,\n", object.replace('"', "\"\""));
    let read = |columns, is_archived| properties_in(table.as_bytes(), columns, is_archived);
    let text = r#"{"quantity":"usr_1"}"#;
    assert_eq!(read(&[], true), [object, "invalid", "", "", text]);
    assert_eq!(read(&[], false), ["", "", "", "", "", "Properties"]);
    assert_eq!(read(&["properties=Properties"], false), [object, "invalid", "", "", ""]);
    assert_eq!(read(&["attributes.colour=Properties"], true), ["", "", "", "", text]);
    assert_eq!(properties_in(b"quantity,attributes.properties\n1,red\n", &[], true), [""]);
}

#[test]
fn json_rows_have_an_object_of_properties() {
    let values =
        [r#"{"a": {"b":1e3}}"#, "null", "\"\"", "[1]", "\"{}\"", &format!(r#"{{"a":"{}"}}"#, "x".repeat(4_089))];
    let lines = values.map(|json| format!("{{\"quantity\":1,\"properties\":{json}}}\n")).concat();
    let read = |columns, is_archived| properties_in(lines.as_bytes(), columns, is_archived);
    let expected = [values[0], "", "", "invalid", "invalid", "invalid"];
    assert_eq!(read(&[], false), expected);
    assert_eq!(read(&["quantity=quantity"], true), expected);
    assert_eq!(read(&["properties=properties"], false), expected);
    assert_eq!(read(&["quantity=quantity"], false), [""; 6]);
}
