//! Opens the producers of a file without ids. Each producer keeps a mark of the file's mapping, and a named one also of
//! the lines that it has sent, so that other content is never reported as a duplicate.

use std::collections::BTreeSet;
use std::io::{self, BufRead, Read as _};

use reckoner_core::base::id::ProducerId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_files::columns::{ATTRIBUTE, ColumnName};
use reckoner_files::input::Input;
use reckoner_files::rows::options::ReadOptions;
use reckoner_files::table::cells::PROPERTIES;
use reckoner_files::table::spool::ROW_BYTES_MAX;
use reckoner_files::usage::{FILE_PRODUCER_PREFIX, UsageReader};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::FileMark;

type Digest = [u8; 32];

/// The lines of a file, as its marks describe them.
pub(super) struct FileLines<'i> {
    pub input: &'i Input,
    /// The last row is counted although no line break follows it.
    pub has_unterminated_record: bool,
}

/// A producer that may send the file.
pub(super) struct OpenProducer {
    pub name: ProducerId,
    pub epoch: u64,
    /// The mark to store, unless the stored one covers the file.
    mark: Option<FileMark>,
    /// The line that was the last at the previous push, if it has grown since, and its text then.
    pub grown: Option<(u64, String)>,
}

/// A hash of the options that decide which record a line becomes. `None` for a file that is read as it is.
pub(super) fn mapping_key(options: &ReadOptions) -> Option<Digest> {
    // Properties are no part of a record's identity.
    let counts = |option: &&ColumnName| option.field != PROPERTIES;
    let columns = options.columns.iter().filter(counts).map(|own| format!("column {}={}", own.field, own.column));
    let fixed = options.fixed.iter().filter(counts).map(|own| format!("set {}={}", own.field, own.column));
    let quantities = options.quantities.iter().map(|own| format!("quantity {}={}", own.usage_type, own.column));
    let mut all: Vec<String> = columns.chain(fixed).chain(quantities).collect();
    all.sort_unstable();
    (!all.is_empty()).then(|| blake3::hash(all.join("\n").as_bytes()).into())
}

/// The producer that is named after the digest of a file.
pub(super) fn content_producer(digest: blake3::Hash) -> Result<ProducerId, Error> {
    ProducerId::new(&format!("{FILE_PRODUCER_PREFIX}{}", &digest.to_hex()[..32]))
        .map_err(|bad| Error::invalid(bad.to_string()))
}

fn keyed(digest: Digest, key: Option<Digest>) -> Digest {
    key.map_or(digest, |key| blake3::keyed_hash(&key, &digest).into())
}

impl FileLines<'_> {
    /// The number and the hash of the first `most` lines. An unterminated record is hashed with the line end that it
    /// will get, so that adding that line end changes nothing.
    fn hash(&self, most: u64) -> io::Result<(u64, blake3::Hasher, impl BufRead + use<>)> {
        let (mut bytes, mut hasher, mut count) = (self.input.bytes(), blake3::Hasher::new(), 0);
        let (mut rest, mut is_crlf) = (Vec::new(), false);
        while count < most {
            let buffer = bytes.fill_buf()?;
            let wanted = usize::try_from(most - count).unwrap_or(usize::MAX);
            let used = match memchr::memchr_iter(b'\n', buffer).take(wanted).zip(1..).last() {
                Some((at, lines)) => {
                    is_crlf = buffer[..at].last().or(rest.last()) == Some(&b'\r');
                    hasher.update(&std::mem::take(&mut rest)).update(&buffer[..=at]);
                    count += lines;
                    at + 1
                }
                None if buffer.is_empty() => break,
                None => {
                    rest.extend_from_slice(buffer);
                    buffer.len()
                }
            };
            bytes.consume(used);
        }
        if self.has_unterminated_record && !rest.is_empty() {
            hasher.update(&rest).update(if is_crlf && !rest.ends_with(b"\r") { b"\r\n" } else { b"\n" });
            count += 1;
        }
        Ok((count, hasher, bytes))
    }

    /// The producer of a file without `--producer`, which is named after its content.
    pub fn producer(&self) -> Result<ProducerId, Error> {
        let digest = match self.has_unterminated_record {
            true => self.hash(u64::MAX).map_err(|error| self.input.failed(&error))?.1.finalize(),
            false => self.input.digest()?,
        };
        content_producer(digest)
    }

    /// The longest beginning of the file that was once pushed as a whole file: its producer and its last line.
    pub fn pushed_beginning(
        &self,
        was_pushed: &dyn Fn(&ProducerId) -> bool,
    ) -> Result<Option<(ProducerId, u64)>, Error> {
        let (mut bytes, mut hasher, mut text) = (self.input.bytes(), blake3::Hasher::new(), Vec::new());
        let (mut line, mut found) = (0, None);
        while bytes.read_until(b'\n', &mut text).map_err(|error| self.input.failed(&error))? > 0 {
            // A JSON file was hashed without a line end if it had none.
            let (content, end) = text.split_at(text.trim_ascii_end().len());
            let unterminated = hasher.update(content);
            let unterminated = content.ends_with(b"}").then(|| unterminated.finalize());
            line += 1;
            for digest in unterminated.into_iter().chain([hasher.update(end).finalize()]) {
                found = Some(content_producer(digest)?).filter(was_pushed).map(|name| (name, line)).or(found);
            }
            text.clear();
        }
        Ok(found)
    }

    /// Opens a producer that is named after the file's content, if the file had the same mapping before. Unless
    /// `is_bound`, a later push may use another mapping. The mark of a file that is not counted `by_line` differs, so
    /// that no command line counts it by line too.
    pub async fn open_unnamed(
        &self,
        client: &Client,
        name: ProducerId,
        key: Option<Digest>,
        (is_bound, by_line): (bool, bool),
    ) -> Result<OpenProducer, Error> {
        let (opened, of_lines) = (client.open_producer(&name, None, None).await?, key.unwrap_or_default());
        let of_rows = Digest::from(blake3::keyed_hash(&of_lines, b"rows"));
        let (stored, digest) =
            (opened.file.as_ref().map(|stored| &stored.digest[..]), if by_line { of_lines } else { of_rows });
        if by_line && stored == Some(&of_rows) {
            let file = &self.input.name;
            return Err(mismatch(format!("{file} was counted by the content of its rows; push it without --by-line")));
        }
        if stored.is_some_and(|stored| stored != digest && stored != of_lines) {
            return Err(mismatch(format!(
                "{} was already pushed with other --column, --set or --quantity options; nothing was sent. To count \
                 it again as further usage, add --producer with a new name",
                self.input.name
            )));
        }
        let mark = (is_bound && opened.file.is_none()).then(|| FileMark { lines: 1, digest: digest.to_vec().into() });
        Ok(OpenProducer { name, epoch: opened.epoch, mark, grown: None })
    }

    /// Opens a producer that the user has named, if the file begins as it did before.
    pub async fn open_named(
        &self,
        client: &Client,
        name: ProducerId,
        key: Option<Digest>,
        is_bound: bool,
    ) -> Result<OpenProducer, Error> {
        let (opened, failed) = (client.open_producer(&name, None, None).await?, |error| self.input.failed(&error));
        let (lines, hasher, _) = self.hash(u64::MAX).map_err(failed)?;
        let (stored, mut grown) = (opened.file.unwrap_or_default(), None);

        // Release 0.1.0 stored marks without the mapping.
        let is_stored = |hasher: &blake3::Hasher| {
            [key, None].iter().any(|key| keyed(hasher.finalize().into(), *key) == stored.digest[..])
        };
        if stored.lines > 0 && (stored.lines > lines || !is_stored(&self.hash(stored.lines).map_err(failed)?.1)) {
            grown = self.earlier_text(stored.lines, &is_stored).map_err(failed)?.map(|text| (stored.lines, text));
            let why = match stored.lines > lines {
                true => format!("the file has fewer than the {} lines already pushed", stored.lines),
                false => format!(
                    "the first {} lines have changed, or the --column, --set or --quantity options have",
                    stored.lines
                ),
            };
            grown.as_ref().ok_or_else(|| {
                mismatch(format!(
                    "{} is not the file that producer '{name}' pushed earlier: {why}; append the new lines to the \
                     original file and push that file. Using another producer name would count all its lines again. \
                     For an export whose rows change, use --restate",
                    self.input.name
                ))
            })?;
        }
        let digest = keyed(hasher.finalize().into(), key.filter(|_| is_bound));
        let mark = (lines > stored.lines).then(|| FileMark { lines, digest: digest.to_vec().into() });
        Ok(OpenProducer { name, epoch: opened.epoch, mark, grown })
    }

    /// The beginning of a line with which the file matches a stored mark.
    fn earlier_text(&self, line: u64, is_stored: &dyn Fn(&blake3::Hasher) -> bool) -> io::Result<Option<String>> {
        let ((_, mut hasher, bytes), mut text) = (self.hash(line - 1)?, Vec::new());
        bytes.take(ROW_BYTES_MAX as u64).read_until(b'\n', &mut text)?;
        let length = text.trim_ascii_end().iter().position(|byte| {
            hasher.update(&[*byte]);
            [&b"\n"[..], b"\r\n"].iter().any(|end| is_stored(hasher.clone().update(end)))
        });
        Ok(length.map(|last| String::from_utf8_lossy(&text[..=last]).into_owned()))
    }
}

impl OpenProducer {
    /// Opens a producer of restated totals. It must keep the fields that split its series, and must not also send
    /// lines, because either change would count the same usage again.
    pub async fn of_totals(
        client: &Client,
        name: ProducerId,
        options: &ReadOptions,
        reader: UsageReader,
    ) -> Result<OpenProducer, Error> {
        let fields = options.columns.iter().chain(&options.fixed).map(|own| own.field.as_str());
        let is_dimension = |field: &&str| ["operation", "region"].contains(field) || field.starts_with(ATTRIBUTE);
        let dimensions = Vec::from_iter(fields.filter(is_dimension).collect::<BTreeSet<_>>()).join("\n");
        let [plain, filled_in] = ["totals by", "filled-in totals by"]
            .map(|kind| blake3::hash(format!("{kind} {dimensions}").as_bytes()).as_bytes().to_vec());

        let opened = client.open_producer(&name, None, None).await?;
        let stored = opened.file.as_ref().map(|stored| &stored.digest[..]);
        if stored.is_some_and(|stored| stored != plain && stored != filled_in) {
            return Err(mismatch(format!(
                "producer '{name}' has pushed without --restate, or has mapped other fields among operation, region \
                 and the attributes, so this export would be counted in addition; nothing was sent. Use the earlier \
                 options, or a new --producer name if this is different usage"
            )));
        }

        // Release 0.2.0 wrote the plain mark for every file, and left such dimensions out.
        let is_converted = reader.is_converted();
        if stored == Some(&plain) && reader.has_filled_in_dimensions() {
            return Err(mismatch(format!(
                "this export has a region, an operation or attributes in merged cells or a map, which the earlier \
                 totals of producer '{name}' may lack, so it could be counted in addition; nothing was sent. Restate \
                 the earlier totals as 0 from a CSV file with --as-of now, then push this export with a new \
                 --producer name"
            )));
        }
        let digest = if is_converted { filled_in } else { plain };
        let mark = opened.file.is_none().then(|| FileMark { lines: 1, digest: digest.into() });
        Ok(OpenProducer { name, epoch: opened.epoch, mark, grown: None })
    }

    /// Call it before the first line is sent: a push that breaks off must go on with the same file or not at all.
    pub async fn store_mark(&self, client: &Client) -> Result<(), Error> {
        if let Some(mark) = &self.mark {
            client.open_producer(&self.name, Some(self.epoch), Some(mark.clone())).await?;
        }
        Ok(())
    }
}

pub(super) fn mismatch(detail: String) -> Error {
    Refusal::new(Reason::ProducerMismatch, detail).into()
}
