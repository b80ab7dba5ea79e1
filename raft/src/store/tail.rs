//! Tells a torn tail from damage in the middle of raft-engine's newest file.
//!
//! raft-engine, told to tolerate a torn tail, drops everything behind the first batch it cannot read. A crash tears
//! only the last batch, because each flush ends before the next begins; so a sound batch *behind* a broken one means
//! damage, and dropping what follows would forget what was acknowledged. Looked at before the engine opens the
//! directory.
//!
//! Where nothing sound follows, the last batch may be torn or damaged. What a crash leaves of a write lacks whole
//! sectors, which then are zeros; a batch that is all there and fails its checksum was flushed, and is lost.
//!
//! On a full disk the engine begins a next file, fails, and goes on in the one before. After a kill it would take that
//! one for complete, and what it had not filled of it for damage. So newest files that hold nothing go first.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// First bytes of a file, then version and alignment of 8 bytes each.
const MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-9986AB3E47F320B394C8E84916EB0ED5";
const FILE_HEADER_BYTES: usize = MAGIC.len() + 16;

/// Length and kind of compression, then the offset of the footer; 8 bytes each.
const BATCH_HEADER_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 4;

/// What the engine will drop at the end of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    Nothing,
    /// What a crash left of a batch that nobody was told of.
    Unacknowledged,
    /// A batch that was flushed and is damaged.
    Lost,
}

/// Checks the newest file of each of raft-engine's two queues in `dir`, and removes those that were begun for nothing.
/// What is lost of the last batch that was flushed, in words: no group here knows any more where its log ended. Where
/// the file beside the log is damaged that tells how far it reached (`ends_are_damaged`), what looks torn may be lost
/// as well.
///
/// # Errors
/// Damage in the middle of one, naming file and place.
pub(crate) fn check(dir: &Path, ends_are_damaged: bool) -> io::Result<Option<String>> {
    let mut lost = None;
    if ends_are_damaged && by_age(dir, ".raftlog")?.is_empty() {
        lost = Some(format!("there are no log entries in {}", dir.display()));
    }
    for suffix in [".raftlog", ".rewrite"] {
        let mut files = by_age(dir, suffix)?;
        while let Some((sequence, path)) = files.pop() {
            let (holds_any, rest) = check_file(&path, sequence)?;
            if rest == Rest::Lost || rest == Rest::Unacknowledged && ends_are_damaged {
                lost = Some(format!("the last log entries in {} are damaged", path.display()));
            }
            if holds_any || rest == Rest::Lost || files.is_empty() {
                break;
            }
            fs::remove_file(&path)?;
        }
    }
    Ok(lost)
}

/// A queue's files with their numbers, the newest last.
fn by_age(dir: &Path, suffix: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
        entries => entries?,
    };
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let sequence = name.and_then(|name| name.strip_suffix(suffix)).and_then(|number| number.parse::<u64>().ok());
        if let Some(sequence) = sequence {
            files.push((sequence, path));
        }
    }
    files.sort();
    Ok(files)
}

/// Whether there is a sound batch in a file, and what is behind the last.
fn check_file(path: &Path, sequence: u64) -> io::Result<(bool, Rest)> {
    let bytes = fs::read(path)?;
    if !bytes.starts_with(MAGIC) || bytes.len() < FILE_HEADER_BYTES {
        // A crash right after the file was made, or a disk that was full then.
        return Ok((false, Rest::Nothing));
    }
    let (mut at, mut last) = (FILE_HEADER_BYTES, FILE_HEADER_BYTES);
    while let Some(length) = batch_at(&bytes, at, sequence) {
        last = at;
        at += length;
    }
    let broken = at;
    for later in broken + 1..bytes.len().saturating_sub(BATCH_HEADER_BYTES) {
        if batch_at(&bytes, later, sequence).is_some() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("{} is damaged at byte {broken}, and valid log entries follow at byte {later}", path.display()),
            ));
        }
    }
    // The engine drops the last batch with its entries, and meets damaged ones before it when it reads them.
    let rest = if last < broken && !has_sound_entries(&bytes, last) { last } else { broken };
    Ok((broken > FILE_HEADER_BYTES, rest_at(&bytes, rest)))
}

/// Whether the entries of the batch at `at`, whose footer is sound, are so too.
fn has_sound_entries(bytes: &[u8], at: usize) -> bool {
    let footer_at = bytes[at + 8..at + BATCH_HEADER_BYTES].try_into().map_or(0, u64::from_be_bytes) as usize;
    let entries = &bytes[at + BATCH_HEADER_BYTES..at + footer_at];
    entries.is_empty() || is_sound(entries, 0)
}

/// Whether bytes end with their checksum, which the file's number may sign.
fn is_sound(bytes: &[u8], sequence: u64) -> bool {
    let checked = bytes.split_last_chunk::<CHECKSUM_BYTES>();
    checked.is_some_and(|(bytes, sum)| crc32fast::hash(bytes) == u32::from_le_bytes(*sum) ^ sequence as u32)
}

/// What a disk writes as a whole or not at all.
const SECTOR_BYTES: usize = 512;

/// Tells a batch that fails its checksum from one that a crash tore.
fn rest_at(bytes: &[u8], at: usize) -> Rest {
    if bytes[at..].iter().all(|byte| *byte == 0) {
        return Rest::Nothing;
    }
    let Some(header) = bytes.get(at..at + BATCH_HEADER_BYTES) else { return Rest::Unacknowledged };
    let length = u64::from_be_bytes(header[..8].try_into().expect("eight bytes")) >> 8;
    // Without its header, or with one that says more than there is, it was never whole.
    let end = usize::try_from(length).ok().and_then(|length| at.checked_add(length));
    let Some(end) = end.filter(|end| length > 0 && *end <= bytes.len()) else { return Rest::Unacknowledged };
    let mut from = at;
    while from < end {
        let until = end.min((from / SECTOR_BYTES + 1) * SECTOR_BYTES);
        if bytes[from..until].iter().all(|byte| *byte == 0) {
            return Rest::Unacknowledged;
        }
        from = until;
    }
    Rest::Lost
}

/// Length of the batch at `at`, if there is a sound one. Files are reused: batches of an earlier use carry another
/// signature and count as absent.
fn batch_at(bytes: &[u8], at: usize, sequence: u64) -> Option<usize> {
    let header = bytes.get(at..at + BATCH_HEADER_BYTES)?;
    let first = u64::from_be_bytes(header[..8].try_into().ok()?);
    let footer_at = usize::try_from(u64::from_be_bytes(header[8..].try_into().ok()?)).ok()?;
    let compression = first & 0xff;
    let length = usize::try_from(first >> 8).ok()?;
    if compression > 1 || footer_at < BATCH_HEADER_BYTES || length < footer_at + CHECKSUM_BYTES {
        return None;
    }
    let footer = bytes.get(at.checked_add(footer_at)?..at.checked_add(length)?)?;
    is_sound(footer, sequence).then_some(length)
}
