//! What a command reads: a file, or a stream such as standard input, which is first written to a temporary file because
//! everything is read twice. Also how files begin that are no text in UTF-8. What the lines mean is [`super::usage`]'s.

use std::fs::{File, OpenOptions};
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use crate::error::Error;

/// The path that stands for standard input.
pub const STANDARD_INPUT: &str = "-";
/// Bytes read at once.
pub const BUFFER_BYTES: usize = 256 * 1024;
/// So much of a file tells what it is.
const BEGINNING_BYTES: usize = 4_096;

/// Bytes that can be read again from the beginning, by one reader at a time.
#[derive(Debug)]
pub struct Input {
    /// As the user named it.
    pub name: String,
    file: File,
    /// Length of the byte-order mark before the text.
    mark: u64,
    /// The first bytes of the text.
    beginning: Vec<u8>,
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
        if kind.is_dir() {
            return Err(failed("it is a directory".to_owned()));
        }
        Ok(if kind.is_file() { OpenInput::File(name, file) } else { OpenInput::Stream(name, Box::new(file)) })
    }

    /// Reads a stream to its end, and looks at how the text begins.
    pub fn read(self) -> Result<Input, Error> {
        let (name, mut file) = match self {
            OpenInput::File(name, file) => (name, file),
            OpenInput::Stream(name, mut stream) => {
                let kept = keep(&mut stream);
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
        let mut beginning = Vec::new();
        let read = file.rewind().and_then(|()| (&file).take(BEGINNING_BYTES as u64).read_to_end(&mut beginning));
        read.map_err(|error| Error::invalid(format!("cannot read {name}: {error}")))?;
        let mark = text_begins(&beginning).map_err(|why| Error::invalid(format!("{name}: {why}")))?;
        beginning.drain(..mark);
        Ok(Input { name, file, mark: mark as u64, beginning })
    }
}

/// Copies a stream into a temporary file that is gone with its last handle.
fn keep(stream: &mut dyn Read) -> std::io::Result<File> {
    let path = std::env::temp_dir().join(format!("reckoner-{}", uuid::Uuid::now_v7()));
    let mut options = OpenOptions::new();
    options.read(true).write(true).create_new(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut file = options.open(&path)?;
    std::fs::remove_file(&path)?;
    std::io::copy(stream, &mut file)?;
    Ok(file)
}

/// How many bytes of a byte-order mark come before the text; an error where it is no text in UTF-8.
pub fn text_begins(beginning: &[u8]) -> Result<usize, String> {
    let refused = |what: &str, next: &str| Err(format!("the file is {what}; {next}"));
    let utf16 = || refused("UTF-16, not UTF-8", "save the file as UTF-8, or convert it: iconv -f UTF-16 -t UTF-8 FILE");
    match beginning {
        [0xEF, 0xBB, 0xBF, ..] => Ok(3),
        [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..] | [0, _, ..] | [_, 0, ..] => utf16(),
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
    /// Opens a file and reads a stream to its end.
    pub fn open(path: &Path) -> Result<Input, Error> {
        OpenInput::new(path)?.read()
    }

    /// The first byte that is no white space.
    pub fn first_letter(&self) -> Option<u8> {
        self.beginning.iter().copied().find(|byte| !byte.is_ascii_whitespace())
    }

    /// The text, from its beginning.
    pub fn text(&self) -> Result<BufReader<File>, Error> {
        self.reader_at(self.mark)
    }

    /// Bytes of the text.
    pub fn length(&self) -> Result<u64, Error> {
        let length = self.file.metadata().map_err(|error| self.failed(&error))?.len();
        Ok(length.saturating_sub(self.mark))
    }

    /// Whether the last line has its line feed; so has a file without any.
    pub fn ends_with_line_feed(&self) -> Result<bool, Error> {
        let mut last = [b'\n'];
        if self.length()? > 0 {
            let read = (&self.file).seek(SeekFrom::End(-1)).and_then(|_| (&self.file).read_exact(&mut last));
            read.map_err(|error| self.failed(&error))?;
        }
        Ok(last == [b'\n'])
    }

    /// Lines and digest of the beginning: of the first `lines` lines, or of all that end with a line feed. `None` where
    /// there are fewer lines than asked for.
    pub fn progress(&self, lines: Option<u64>) -> Result<Option<(u64, [u8; 32])>, Error> {
        let mut input = self.reader_at(0)?;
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
        std::io::copy(&mut self.reader_at(0)?, &mut hasher).map_err(|error| self.failed(&error))?;
        Ok(hasher.finalize())
    }

    /// An error of reading.
    pub fn failed(&self, error: &dyn std::fmt::Display) -> Error {
        Error::invalid(format!("cannot read {}: {error}", self.name))
    }

    fn reader_at(&self, index: u64) -> Result<BufReader<File>, Error> {
        let begin = || {
            let mut file = self.file.try_clone()?;
            file.seek(SeekFrom::Start(index))?;
            Ok(BufReader::with_capacity(BUFFER_BYTES, file))
        };
        begin().map_err(|error: std::io::Error| self.failed(&error))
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
        check(b"\xFF\xFE{\0}\0", Err("UTF-16"));
        check(b"{\0}\0", Err("UTF-16"));
        check(b"\0{\0}", Err("UTF-16"));
        check(b"\x1F\x8B\x08", Err("gunzip"));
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
