//! Turns a file into UTF-8 text: unpacks gzip, zstd and a zipped CSV file, converts workbooks and Parquet files to CSV,
//! and decodes other encodings. The result is stored, because most commands read a file twice. UTF-8 is not copied.

use std::io::{self, BufRead as _, BufReader, Read};

use encoding_rs::{DecoderResult, Encoding, UTF_8};
use flate2::bufread::MultiGzDecoder;
use quick_xml::events::Event;
use zip::ZipArchive;

use super::options::TableOptions;
use super::source::Source;
use super::spool::{Spool, check_expansion};
use super::{parquet, workbook};

const CHUNK_BYTES: usize = 64 << 10;

pub const UTF_8_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The text of a document: a file that may be compressed, or have a byte-order mark. Its reader checks that it is
/// UTF-8.
pub fn document_text(source: Source) -> Result<Source, String> {
    let source = decompress(source)?;
    let encoding = marked_encoding(&source.beginning(4).map_err(failed)?).unwrap_or(UTF_8);
    transcode(source, encoding)
}

/// The text of a table or of JSON Lines. `notes` receives the assumptions that the user should know about.
pub fn table_text(source: Source, options: &TableOptions, notes: &mut Vec<String>) -> Result<Source, String> {
    let source = decompress(source)?;
    let beginning = source.beginning(4).map_err(failed)?;
    let text = match &beginning[..] {
        b"PK\x03\x04" => return workbook::convert::to_csv(&source, options.sheet.as_deref(), notes),
        b"PAR1" => return parquet::convert::to_csv(&source, options),
        b"PARE" => return Err("the Parquet file is encrypted; export it without encryption".to_owned()),
        b"\xD0\xCF\x11\xE0" => {
            return Err("the file is an .xls workbook or is protected by a password; save it as .xlsx without a \
                        password, or as CSV"
                .to_owned());
        }
        _ => match marked_encoding(&beginning).or(options.encoding) {
            Some(encoding) => transcode(source, encoding)?,
            None => decode(&source, UTF_8, |_| Ok(())).map(|()| source)?,
        },
    };
    with_line_feeds(text)
}

/// The text of an XML file. Valid UTF-8 wins over the declaration, which editors do not update.
pub(crate) fn xml_text(bytes: Vec<u8>) -> Result<String, String> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    let label = match quick_xml::Reader::from_reader(bytes.trim_ascii_start()).read_event() {
        Ok(Event::Decl(declaration)) => declaration.encoding().and_then(Result::ok).map(String::from),
        _ => None,
    };
    let label = label.as_deref().unwrap_or("UTF-8");
    let unknown = || format!("the encoding '{label:.40}' is not supported; save the file as UTF-8");
    let encoding = Encoding::for_label(label.as_bytes()).ok_or_else(unknown)?.output_encoding();
    let wrong =
        || format!("the file is not valid {}; download it from the bank again, or save it as UTF-8", encoding.name());
    encoding.decode_without_bom_handling_and_without_replacement(&bytes).map(String::from).ok_or_else(wrong)
}

fn failed(error: io::Error) -> String {
    error.to_string()
}

fn decompress(source: Source) -> Result<Source, String> {
    let packed = BufReader::new(source.reader());
    match source.beginning(4).map_err(failed)?[..] {
        [0x1F, 0x8B, ..] => {
            unpack(&source, "gzip", MultiGzDecoder::new(packed), |gzip| gzip.get_ref().get_ref().position())
        }
        // Parallel compressors begin with a skippable frame.
        [0x28, 0xB5, 0x2F, 0xFD] | [0x50..=0x5F, 0x2A, 0x4D, 0x18] => {
            let decoder = zstd::Decoder::with_buffer(packed).map_err(failed)?;
            unpack(&source, "zstd", decoder, |zstd| zstd.get_ref().get_ref().position())
        }
        [b'P', b'K', 3, 4] => {
            let Some(mut archive) = ZipArchive::new(packed).ok().filter(|archive| archive.len() == 1) else {
                return Ok(source);
            };
            match archive.by_index(0) {
                Ok(file) if file.name_raw().to_ascii_lowercase().ends_with(b".csv") => {
                    unpack(&source, "ZIP", file, |_| source.length())
                }
                _ => Ok(source),
            }
        }
        _ => Ok(source),
    }
}

fn unpack<D: Read>(
    source: &Source,
    format: &str,
    mut decoder: D,
    bytes_read: impl Fn(&D) -> u64,
) -> Result<Source, String> {
    let (mut spool, mut chunk) = (Spool::like(source)?, vec![0; CHUNK_BYTES]);
    let damaged = |error| {
        format!("the {format} file is damaged or incomplete ({error}); download it again, or decompress it first")
    };
    while let count @ 1.. = decoder.read(&mut chunk).map_err(damaged)? {
        // Comparing with the bytes read so far stops a bomb at its beginning, however large it is.
        check_expansion(source, bytes_read(&decoder), spool.length + count as u64)?;
        spool.write(&chunk[..count])?;
    }
    spool.finish()
}

fn marked_encoding(beginning: &[u8]) -> Option<&'static Encoding> {
    Encoding::for_bom(beginning).map(|(encoding, _)| encoding)
}

fn transcode(source: Source, encoding: &'static Encoding) -> Result<Source, String> {
    if encoding == UTF_8 {
        return Ok(source);
    }
    let mut spool = Spool::like(&source)?;
    decode(&source, encoding, |text| spool.write(text))?;
    spool.finish()
}

/// Never substitutes a character: an invalid byte is an error. So is a zero byte in the first characters, which UTF-16
/// without a byte-order mark and UTF-32 leave there.
fn decode(
    source: &Source,
    encoding: &'static Encoding,
    mut write: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<(), String> {
    let (mut decoder, mut input) = (encoding.new_decoder_with_bom_removal(), BufReader::new(source.reader()));
    let (mut buffer, mut line) = (vec![0; CHUNK_BYTES], 1);
    loop {
        let bytes = input.fill_buf().map_err(failed)?;
        let is_last = bytes.is_empty();
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut buffer, is_last);
        input.consume(read);
        let text = &buffer[..written];
        let has_zero = line == 1 && text.iter().take(4).any(|byte| *byte == 0);
        line += if has_zero { 0 } else { memchr::memchr_iter(b'\n', text).count() };
        if has_zero || matches!(result, DecoderResult::Malformed(..)) {
            return Err(format!(
                "line {line} is not valid {}; save the file as UTF-8, or name its encoding with --encoding, such as \
                 windows-1252 or utf-16le",
                encoding.name()
            ));
        }
        write(text)?;
        if is_last && result == DecoderResult::InputEmpty {
            return Ok(());
        }
    }
}

/// Replaces the line ends of a file that uses carriage returns alone.
fn with_line_feeds(source: Source) -> Result<Source, String> {
    let beginning = source.beginning(CHUNK_BYTES).map_err(failed)?;
    if beginning.contains(&b'\n') || !beginning.trim_ascii_end().contains(&b'\r') {
        return Ok(source);
    }
    let (mut reader, mut spool, mut chunk) = (source.reader(), Spool::like(&source)?, vec![0; CHUNK_BYTES]);
    while let count @ 1.. = reader.read(&mut chunk).map_err(failed)? {
        chunk[..count].iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
        spool.write(&chunk[..count])?;
    }
    spool.finish()
}
