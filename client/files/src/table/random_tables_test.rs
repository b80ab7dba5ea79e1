//! Seeded property tests: a table reads the same in every spelling, and no input makes a reader panic.

use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use reckoner_sdk::record_text::RecordTexts;

use super::formats_test::{parquet, read, workbook};
use super::numbers::{DecimalMark, read_number};
use super::times::{TimeReader, zone_named};
use crate::rows::options::ReadOptions;

/// 1234567 as `1.234.567`.
fn grouped(number: u64, separator: &str) -> String {
    match number {
        0..1_000 => number.to_string(),
        _ => format!("{}{separator}{:03}", grouped(number / 1_000, separator), number % 1_000),
    }
}

fn encoded(text: &str, encoding: usize) -> Vec<u8> {
    let units = || "\u{feff}".encode_utf16().chain(text.encode_utf16());
    match encoding {
        0 => text.into(),
        1 => format!("\u{feff}{text}").into(),
        2 => units().flat_map(u16::to_le_bytes).collect(),
        3 => units().flat_map(u16::to_be_bytes).collect(),
        _ => text.chars().map(|letter| letter as u8).collect(),
    }
}

proptest! {
    #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Config::default() })]

    #[test]
    fn every_spelling_of_a_table_gives_the_same_records(
        rows in prop::collection::vec(("[a-z]([a-z ,;|\"]{0,6}[äéñ])?", 0..1_000_000_u32, 1..29_u8), 1..20),
        separator in prop::sample::select(vec![",", ";", "\t", "|"]),
        line_end in prop::sample::select(vec!["\n", "\r\n", "\r"]),
        encoding in 0..5_usize,
        [has_title, is_upper, has_extra, has_gaps, is_terminated, is_gzipped] in any::<[bool; 6]>(),
    ) {
        let extra = if has_extra { format!("{separator}remark") } else { String::new() };
        let header = ["account", "service", "usage type", "quantity", "start"].join(separator) + &extra;
        let mut lines = if has_title { vec!["Usage, September".to_owned(), String::new()] } else { Vec::new() };
        lines.push(if is_upper { header.to_uppercase() } else { header });
        for (account, quantity, day) in &rows {
            let account = format!("\"{}\"", account.replace('"', "\"\""));
            lines.extend(has_gaps.then(|| separator.repeat(4)));
            lines.push([&account, "s", "u", &quantity.to_string(), &format!("2026-09-{day:02}")].join(separator) + &extra);
        }
        let mut bytes = encoded(&(lines.join(line_end) + if is_terminated { line_end } else { "" }), encoding);
        if is_gzipped {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            encoder.write_all(&bytes).unwrap();
            bytes = encoder.finish().unwrap();
        }
        let expected = rows.iter().map(|(account, quantity, day)| format!("{account} {quantity} 2026-09-{day:02}T00:00:00Z"));
        let mut options = ReadOptions::default();
        options.table.encoding = (encoding == 4).then_some(encoding_rs::WINDOWS_1252);
        prop_assert_eq!(read(&bytes, &options), Ok(expected.collect()));
    }

    #[test]
    fn a_german_number_is_read_right_or_rejected(whole in 0..10_u64.pow(10), shift in 0..10_u32, decimals in "([0-9]{1,4})?", groups in any::<bool>()) {
        let (whole, mark) = (whole / 10_u64.pow(shift), |mark: &str| if decimals.is_empty() { String::new() } else { format!("{mark}{decimals}") });
        let (written, expected) = (grouped(whole, if groups { "." } else { "" }) + &mark(","), format!("{whole}{}", mark(".")));
        prop_assert_eq!(read_number(&written, Some(DecimalMark::Comma), || false).unwrap(), &*expected);
        if let Ok(number) = read_number(&written, None, || true) {
            prop_assert!(number == expected || written.parse::<std::net::Ipv4Addr>().is_ok());
        }
    }

    #[test]
    fn a_date_with_slashes_is_read_right_or_rejected(month in 1..=12, day in 1..=28, is_day_first in any::<bool>()) {
        let (written, pattern) = match is_day_first {
            true => (format!("{day}/{month}/2026"), "DD/MM/YYYY"),
            false => (format!("{month}/{day}/2026"), "MM/DD/YYYY"),
        };
        let expected = format!("2026-{month:02}-{day:02}");
        prop_assert_eq!(TimeReader::new(pattern.parse().ok(), None).read(&written).unwrap(), &*expected);
        prop_assert_eq!(TimeReader::default().read(&written).ok().map(String::from), (day > 12 || day == month).then_some(expected));
    }

    #[test]
    fn a_standard_date_is_read_as_the_general_parser_reads_it(start in "(19[67]|20[02]|220)[0-4]-[01][0-9]-[0-3][0-9]") {
        let written = RecordTexts { account: "a", service: "s", usage_type: "u", quantity: "1", start: &start, ..RecordTexts::default() };
        prop_assert_eq!(written.record().ok().map(|own| own.start), start.parse().ok());
    }

    #[test]
    fn no_text_makes_a_cell_reader_panic(text in "[0-9:./, TZeE+é−'-]{0,30}|\\PC{0,12}") {
        let _ = read_number(&text, None, || true);
        let _ = TimeReader::new(text.parse().ok(), zone_named(&text).ok()).read(&text);
        let _ = TimeReader::default().read_day(&text);
    }

    #[test]
    fn no_damage_makes_a_file_reader_panic(form in 0..3_usize, at in any::<prop::sample::Index>(), byte in any::<u8>(), is_cut in any::<bool>()) {
        let csv = b"account,service,usage_type,quantity,start\n\"a\",s,u,1.5,2026-09-04\n";
        let mut bytes = [|_: &[u8]| workbook(&[("Usage", "")]), |_: &[u8]| parquet(true), <[u8]>::to_vec][form](csv);
        let at = at.index(bytes.len());
        if is_cut { bytes.truncate(at) } else { bytes[at] = byte }
        let _ = read(&bytes, &ReadOptions::default());
    }
}
