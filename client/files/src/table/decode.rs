//! Turns a file into UTF-8 text: unpacks gzip, zstd and a zipped CSV file, converts workbooks and Parquet files to CSV,
//! and decodes other encodings. The result is stored, because most commands read a file twice. UTF-8 is not copied.

use std::io::{self, BufRead as _, BufReader, Read};

use encoding_rs::{DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use flate2::bufread::MultiGzDecoder;
use zip::ZipArchive;

use super::options::TableOptions;
use super::source::Source;
use super::spool::{Spool, check_expansion};
use super::{parquet, workbook};

const CHUNK_BYTES: usize = 64 << 10;

pub const UTF_8_MARK: &[u8] = b"\xEF\xBB\xBF";

/// The text of a document: a file that may be compressed, in UTF-8 or UTF-16. Anything else is returned as it is.
pub fn document_text(source: Source) -> Result<Source, String> {
    let source = decompress(source)?;
    match utf_16_of(&source.beginning(4).map_err(failed)?)? {
        Some(encoding) => transcode(&source, encoding),
        None => Ok(source),
    }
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
        _ if beginning.starts_with(UTF_8_MARK) => source,
        _ => match utf_16_of(&beginning)?.or(options.encoding).map_or_else(|| detect(&source, notes), Ok)? {
            encoding if encoding == UTF_8 => source,
            encoding => transcode(&source, encoding)?,
        },
    };
    with_line_feeds(text)
}

/// The text of an XML file. Valid UTF-8 wins over the declaration, which editors do not update. A file that is not in
/// the encoding that it declares is read as Windows-1252 if it looks like that, as some banks' files do.
pub(crate) fn xml_text(bytes: Vec<u8>) -> Result<String, String> {
    let bytes = match String::from_utf8(bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error.into_bytes(),
    };
    let head = String::from_utf8_lossy(&bytes[..bytes.len().min(200)]);
    let declaration = head.trim_start().strip_prefix("<?xml").and_then(|rest| rest.split("?>").next());
    let label = declaration.and_then(|own| own.split_once("encoding")?.1.split(['"', '\'']).nth(1));
    let encoding = match label.map(|label| Encoding::for_label(label.as_bytes()).ok_or(label)).transpose() {
        Err(label) => return Err(format!("the encoding '{label}' is not supported; save the file as UTF-8")),
        Ok(Some(encoding)) if encoding.output_encoding() != UTF_8 => encoding,
        _ if could_be_western(&bytes) && bytes.utf8_chunks().all(|own| own.valid().is_ascii()) => WINDOWS_1252,
        _ => UTF_8,
    };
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

/// Recognises UTF-16 by its byte-order mark, or by the zero byte in an ASCII character.
fn utf_16_of(beginning: &[u8]) -> Result<Option<&'static Encoding>, String> {
    Ok(match beginning {
        [0, 0, ..] | [_, _, 0, 0] => return Err("the file is UTF-32 or is not text; save it as UTF-8".to_owned()),
        [0xFF, 0xFE, ..] | [_, 0, ..] => Some(UTF_16LE),
        [0xFE, 0xFF, ..] | [0, _, ..] => Some(UTF_16BE),
        _ => None,
    })
}

/// Never substitutes a character: an invalid byte is an error.
fn transcode(source: &Source, encoding: &'static Encoding) -> Result<Source, String> {
    let (mut decoder, mut spool) = (encoding.new_decoder_with_bom_removal(), Spool::like(source)?);
    let (mut input, mut text, mut line) = (BufReader::new(source.reader()), vec![0; CHUNK_BYTES], 1);
    loop {
        let bytes = input.fill_buf().map_err(failed)?;
        let is_last = bytes.is_empty();
        let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, &mut text, is_last);
        input.consume(read);
        line += memchr::memchr_iter(b'\n', &text[..written]).count();
        spool.write(&text[..written])?;
        match result {
            DecoderResult::Malformed(..) => {
                return Err(format!("line {line} is not valid {}; save the file as UTF-8", encoding.name()));
            }
            DecoderResult::InputEmpty if is_last => return spool.finish(),
            DecoderResult::InputEmpty | DecoderResult::OutputFull => (),
        }
    }
}

/// Chooses between UTF-8 and Windows-1252 by reading the whole file.
fn detect(source: &Source, notes: &mut Vec<String>) -> Result<&'static Encoding, String> {
    let (mut reader, mut bytes) = (source.reader(), Vec::with_capacity(CHUNK_BYTES + 3));
    let (mut valid, mut invalid, mut is_western) = (0, 0, true);
    loop {
        let is_last = reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut bytes).map_err(failed)? == 0;
        let mut unfinished = 0;
        if !bytes.is_ascii() {
            for chunk in bytes.utf8_chunks() {
                valid += chunk.valid().bytes().filter(|byte| *byte >= 0xC0).count();
                invalid += chunk.invalid().len();
                unfinished = chunk.invalid().len();
            }
            is_western &= could_be_western(&bytes);
        }
        if is_last {
            break;
        }
        // A character can straddle two chunks.
        invalid -= unfinished;
        bytes.drain(..bytes.len() - unfinished);
    }

    // Windows-1252 text is rarely valid UTF-8 by chance. A mix of both stays UTF-8, and its invalid rows are rejected.
    if invalid <= 20 * valid {
        return Ok(UTF_8);
    }
    if !is_western {
        return Err("the file is not UTF-8, and does not look like Windows-1252; save it as UTF-8, or name its \
                    encoding, as in --encoding windows-1251 or --encoding shift_jis"
            .to_owned());
    }
    notes.push(
        "the file is not UTF-8, so it is read as Windows-1252; to choose another encoding, use --encoding".to_owned(),
    );
    Ok(WINDOWS_1252)
}

/// Words in other scripts are long runs of bytes above 127. Windows-1252 also leaves five bytes unassigned.
fn could_be_western(bytes: &[u8]) -> bool {
    let is_unassigned = |byte: &u8| b"\x81\x8D\x8F\x90\x9D".contains(byte);
    bytes.split(u8::is_ascii).all(|run| run.len() < 4 && !run.iter().any(is_unassigned))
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
