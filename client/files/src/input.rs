//! The input of a command: a file, a folder of Parquet files, or a stream such as standard input. A stream is first
//! written to a temporary file, because most commands read their input twice.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use reckoner_sdk::error::Error;

use super::table::decode::{document_text, table_text, xml_text};
use super::table::json_array;
use super::table::options::TableOptions;
pub use super::table::parquet::convert::FolderFile;
use super::table::parquet::convert::folder_to_csv;
use super::table::source::Source;

/// The path that stands for standard input.
pub const STANDARD_INPUT: &str = "-";
/// Bytes read at once.
pub const BUFFER_BYTES: usize = 256 * 1024;
/// So much of a file tells what it is.
const BEGINNING_BYTES: usize = 4_096;

/// Text that can be read again from the beginning. A compressed or differently encoded file has been converted.
#[derive(Debug)]
pub struct Input {
    /// As the user named it.
    pub name: String,
    /// Assumptions that were made in decoding the file.
    pub notes: Vec<String>,
    bytes: Source,
    /// Length of the byte-order mark before the text.
    mark: u64,
    /// The first bytes of the text.
    beginning: Vec<u8>,
    /// Empty unless the input is a folder.
    files: Vec<FolderFile>,
}

/// A file that was opened and not read yet: whoever needs a server can look for it before a stream is waited for.
#[derive(Debug)]
pub enum OpenInput {
    File(String, File),
    Stream(String, Box<dyn ReadAndDebug>),
}

/// What a stream is read by.
pub trait ReadAndDebug: Read + std::fmt::Debug + Send {}
impl<T: Read + std::fmt::Debug + Send> ReadAndDebug for T {}

impl OpenInput {
    /// Opens a file; `-` is standard input.
    pub fn new(path: &Path) -> Result<OpenInput, Error> {
        if path.as_os_str() == STANDARD_INPUT {
            return Ok(OpenInput::Stream("standard input".to_owned(), Box::new(std::io::stdin())));
        }
        let name = path.display().to_string();
        let failed = |why: String| Error::invalid(format!("cannot read {name}: {why}; check the path"));
        let file = File::open(path).map_err(|error| failed(error.to_string()))?;
        let kind = file.metadata().map_err(|error| failed(error.to_string()))?.file_type();
        let is_stream = !kind.is_file() && !kind.is_dir();
        Ok(if is_stream { OpenInput::Stream(name, Box::new(file)) } else { OpenInput::File(name, file) })
    }

    /// The path, if it names a folder.
    fn folder(&self) -> Option<&str> {
        let OpenInput::File(name, file) = self else { return None };
        file.metadata().is_ok_and(|metadata| metadata.is_dir()).then_some(name)
    }

    /// Reads a stream to its end. The text may be compressed, and may be UTF-16.
    pub fn read(self) -> Result<Input, Error> {
        if let Some(name) = self.folder() {
            return Err(Error::invalid(format!("cannot read {name}: it is a directory; check the path")));
        }
        self.read_as(|source, _| document_text(source))
    }

    /// The same for a table, which may also be a workbook, Parquet, a JSON array or text in another encoding.
    pub fn read_table(self, options: &TableOptions) -> Result<Input, Error> {
        if let Some(name) = self.folder() {
            let (text, files) =
                folder_to_csv(Path::new(name), options).map_err(|why| Error::invalid(format!("{name}: {why}")))?;
            return Ok(Input { files, ..Input::new(name.to_owned(), text, Vec::new())? });
        }
        self.read_as(|source, notes| table_text(source, options, notes).and_then(json_array::to_lines))
    }

    fn read_as(self, decode: impl FnOnce(Source, &mut Vec<String>) -> Result<Source, String>) -> Result<Input, Error> {
        let (name, file) = match self {
            OpenInput::File(name, file) => (name, file),
            OpenInput::Stream(name, mut stream) => {
                let kept =
                    tempfile::tempfile().and_then(|mut file| std::io::copy(&mut stream, &mut file).map(|_| file));
                let failed = |error| {
                    Error::invalid(format!(
                        "cannot copy {name} to a temporary file in {}: {error}; set TMPDIR to a directory with free \
                         space",
                        std::env::temp_dir().display()
                    ))
                };
                let file = kept.map_err(failed)?;
                (name, file)
            }
        };
        let unreadable = |error| Error::invalid(format!("cannot read {name}: {error}"));
        let (invalid, mut notes) = (|why| Error::invalid(format!("{name}: {why}")), Vec::new());
        let bytes = decode(Source::of_file(file).map_err(unreadable)?, &mut notes).map_err(invalid)?;
        Input::new(name, bytes, notes)
    }
}

/// How many bytes of a byte-order mark come before the text; an error where it is no text in UTF-8.
fn text_begins(beginning: &[u8]) -> Result<usize, String> {
    let refused = |what: &str, next: &str| Err(format!("the file is {what}; {next}"));
    match beginning {
        [0xEF, 0xBB, 0xBF, ..] => Ok(3),
        [0, ..] | [_, 0, ..] => refused("not UTF-8 text", "save it as UTF-8"),
        [0x1F, 0x8B, ..] => refused("compressed", "decompress it: gunzip -c FILE | reckoner ... -f -"),
        [0x28, 0xB5, 0x2F, 0xFD, ..] => refused("compressed", "decompress it: zstd -dc FILE | reckoner ... -f -"),
        [b'P', b'K', 3, 4, ..] => refused(
            "a ZIP archive or a spreadsheet workbook",
            "extract the archive, or save the spreadsheet as CSV in UTF-8",
        ),
        _ => Ok(0),
    }
}

impl Input {
    fn new(name: String, bytes: Source, notes: Vec<String>) -> Result<Input, Error> {
        let unreadable = |error| Error::invalid(format!("cannot read {name}: {error}"));
        let mut beginning = bytes.beginning(BEGINNING_BYTES).map_err(unreadable)?;
        let mark = text_begins(&beginning).map_err(|why| Error::invalid(format!("{name}: {why}")))?;
        beginning.drain(..mark);
        Ok(Input { name, notes, bytes, mark: mark as u64, beginning, files: Vec::new() })
    }

    /// The files of a folder, in the order of their rows.
    pub fn files(&self) -> &[FolderFile] {
        &self.files
    }

    /// The rows of one of [`Input::files`], under the header of the whole folder.
    pub fn rows_of(&self, file: &FolderFile) -> Result<Input, Error> {
        let text = file.text(&self.bytes).map_err(|why| self.failed(&why))?;
        Input::new(format!("{}/{}", self.name.trim_end_matches('/'), file.name), text, Vec::new())
    }

    /// Opens a file and reads a stream to its end.
    pub fn open(path: &Path) -> Result<Input, Error> {
        OpenInput::new(path)?.read()
    }

    /// The first byte that is no white space.
    pub fn first_letter(&self) -> Option<u8> {
        self.beginning.iter().copied().find(|byte| !byte.is_ascii_whitespace())
    }

    /// The text, from its beginning. Only one such reader can be used at a time.
    pub fn text(&self) -> Result<BufReader<File>, Error> {
        let begin = || {
            let mut file = self.bytes.file().expect("an input is always in a file").try_clone()?;
            file.seek(SeekFrom::Start(self.mark))?;
            Ok(BufReader::with_capacity(BUFFER_BYTES, file))
        };
        begin().map_err(|error: std::io::Error| self.failed(&error))
    }

    /// The text as it was when the file was opened.
    pub fn source(&self) -> Source {
        self.bytes.skip(self.mark)
    }

    /// The bytes that identify the input: all of a text, including a byte-order mark, or the identity text of a
    /// converted file.
    pub fn bytes(&self) -> impl BufRead + use<> {
        BufReader::with_capacity(BUFFER_BYTES, self.bytes.identity.as_deref().unwrap_or(&self.bytes).reader())
    }

    /// The whole text. A byte that is not UTF-8 is an error that names its line.
    pub fn to_text(&self) -> Result<String, Error> {
        let bytes = self.source().beginning(usize::MAX).map_err(|error| self.failed(&error))?;
        String::from_utf8(bytes).map_err(|error| {
            let line = memchr::memchr_iter(b'\n', &error.as_bytes()[..error.utf8_error().valid_up_to()]).count() + 1;
            self.failed(&format!("line {line} is not UTF-8; save the file as UTF-8"))
        })
    }

    /// The same for an XML file, which may declare another encoding.
    pub fn to_xml_text(&self) -> Result<String, Error> {
        let bytes = self.source().beginning(usize::MAX).map_err(|error| self.failed(&error))?;
        xml_text(bytes).map_err(|why| self.failed(&why))
    }

    /// Bytes of the text.
    pub fn length(&self) -> Result<u64, Error> {
        Ok(self.source().length())
    }

    /// Whether the last line has its line feed; so has a file without any.
    pub fn ends_with_line_feed(&self) -> Result<bool, Error> {
        self.source().ends_with_line_feed().map_err(|error| self.failed(&error))
    }

    /// Lines and digest of the beginning: of the first `lines` lines, or of all that end with a line feed. `None` where
    /// there are fewer lines than asked for.
    pub fn progress(&self, lines: Option<u64>) -> Result<Option<(u64, [u8; 32])>, Error> {
        let mut input = self.bytes();
        let mut hasher = blake3::Hasher::new();
        let mut count = 0_u64;
        let mut pending: Vec<u8> = Vec::new();
        while lines.is_none_or(|lines| count < lines) {
            let buffer = input.fill_buf().map_err(|error| self.failed(&error))?;
            if buffer.is_empty() {
                break;
            }
            // Only what ends with a line feed is hashed; the rest waits for its own.
            let wanted = lines.map_or(usize::MAX, |lines| usize::try_from(lines - count).unwrap_or(usize::MAX));
            let last = memchr::memchr_iter(b'\n', buffer).take(wanted).zip(1_u64..).last();
            let (end, found) = last.map_or((0, 0), |(at, found)| (at + 1, found));
            if found > 0 {
                hasher.update(&pending).update(&buffer[..end]);
                pending.clear();
                count += found;
            }
            pending.extend_from_slice(&buffer[end..]);
            let length = buffer.len();
            input.consume(length);
        }
        let reached = lines.is_none_or(|lines| count == lines);
        Ok(reached.then(|| (count, *hasher.finalize().as_bytes())))
    }

    /// BLAKE3 of all bytes.
    pub fn digest(&self) -> Result<blake3::Hash, Error> {
        let mut hasher = blake3::Hasher::new();
        std::io::copy(&mut self.bytes(), &mut hasher).map_err(|error| self.failed(&error))?;
        Ok(hasher.finalize())
    }

    /// An error of reading.
    pub fn failed(&self, error: &dyn std::fmt::Display) -> Error {
        Error::invalid(format!("cannot read {}: {error}", self.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(bytes: &[u8]) -> (tempfile::TempDir, std::path::PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("usage");
        std::fs::write(&path, bytes).unwrap();
        (folder, path)
    }

    #[test]
    fn what_is_no_text_is_told_by_its_beginning() {
        fn check(bytes: &[u8], expected: Result<&str, &str>) {
            let (_folder, path) = file(bytes);
            let read = Input::open(&path).map_err(|error| error.to_string()).map(|input| {
                let mut text = String::new();
                input.text().unwrap().read_to_string(&mut text).unwrap();
                text
            });
            match (read, expected) {
                (Ok(text), Ok(expected)) => assert_eq!(text, expected),
                (Err(error), Err(part)) => assert!(error.contains(part), "{error}"),
                (read, expected) => panic!("{bytes:?}: {read:?}, expected {expected:?}"),
            }
        }
        check(b"", Ok(""));
        check(b"{}", Ok("{}"));
        check(b"\xEF\xBB\xBF{}", Ok("{}"));
        check(b"\xFF\xFE{\0}\0", Ok("{}"));
        check(b"{\0}\0", Err("not UTF-8"));
        check(b"\0{\0}", Err("not UTF-8"));
        check(b"\xFF\xFE{\0\0\xD8", Err("line 1 is not valid UTF-16"));
        check(b"\x1F\x8B\x08", Err("gzip file is damaged"));
        check(b"PK\x03\x04", Err("CSV"));
    }

    #[test]
    fn a_stream_can_be_read_again() {
        let stream = OpenInput::Stream("s".to_owned(), Box::new(&b"a\nbc\nd"[..]));
        let input = stream.read().unwrap();
        for _ in 0..2 {
            let mut text = String::new();
            input.text().unwrap().read_to_string(&mut text).unwrap();
            assert_eq!(text, "a\nbc\nd");
        }
        assert!(!input.ends_with_line_feed().unwrap());
    }

    #[test]
    fn progress_counts_whole_lines() {
        let (_folder, path) = file(b"a\nbc\nd");
        let input = Input::open(&path).unwrap();
        let expected = (2, *blake3::hash(b"a\nbc\n").as_bytes());
        assert_eq!(input.progress(None).unwrap(), Some(expected));
        assert_eq!(input.progress(Some(1)).unwrap(), Some((1, *blake3::hash(b"a\n").as_bytes())));
        assert_eq!(input.progress(Some(0)).unwrap(), Some((0, *blake3::hash(b"").as_bytes())));
        assert_eq!(input.progress(Some(3)).unwrap(), None, "the last line has no end yet");
    }
}
