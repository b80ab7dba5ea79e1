//! Making files durable, with their folders: what databases and file systems do not promise by themselves.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// What kind of error a disk had. Too many open files, of the process or of the machine, are told like anything that is
/// busy: the system has no kind for them.
pub fn kind_of(error: &io::Error) -> io::ErrorKind {
    const TOO_MANY_OPEN: [i32; 2] = [23, 24];
    let is_open_too_much = error.raw_os_error().is_some_and(|code| TOO_MANY_OPEN.contains(&code));
    if is_open_too_much { io::ErrorKind::ResourceBusy } else { error.kind() }
}

/// Makes every file of `dir`, the folders in it and `dir` itself durable. A database may remove what it replaced a
/// moment after it was closed, from a thread of its own: a file that went meanwhile holds nothing that anybody needs.
pub(crate) fn sync_all(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_all(&entry.path())?;
        } else {
            match File::open(entry.path()) {
                Ok(file) => file.sync_all()?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
    sync_dir(dir)
}

/// Makes the names in `dir` durable.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Replaces `name` in `dir` as one step: either the old content is there after a crash or the new.
pub fn replace(dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    replace_with(dir, name, |file| file.write_all(content))
}

/// The same where the content depends on the new file.
pub(crate) fn replace_with(dir: &Path, name: &str, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<()> {
    let temporary = dir.join(format!("{name}.new"));
    let mut file = File::create(&temporary)?;
    write(&mut file)?;
    file.sync_all()?;
    drop(file);
    fs::rename(&temporary, dir.join(name))?;
    sync_dir(dir)
}

/// Makes `dir` and whatever is missing above it, durably.
pub fn create_dir(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    if let Some(parent) = dir.parent() {
        create_dir(parent)?;
        if let Err(error) = fs::create_dir(dir)
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return Err(error);
        }
        return sync_dir(parent);
    }
    Ok(())
}

/// Removes `dir` if it is there.
pub(crate) fn remove_dir(dir: &Path) -> io::Result<()> {
    match fs::remove_dir_all(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

/// Removes `dir` with files that somebody may still hold open: emptied first, they take no room.
pub(crate) fn discard_dir(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.file_type()? {
            kind if kind.is_dir() => discard_dir(&entry.path())?,
            kind if kind.is_file() => File::options().write(true).open(entry.path())?.set_len(0)?,
            _ => (),
        }
    }
    remove_dir(dir)
}

/// Renames a damaged file or folder, so that a new one can take its place; nothing of it is lost. Its new name.
///
/// # Errors
/// The disk's.
pub fn set_aside(path: &Path) -> io::Result<PathBuf> {
    let mut names = (1..).map(|number| path.with_extension(format!("damaged-{number}")));
    let aside = names.find(|aside| !aside.exists()).expect("numbers do not end");
    std::fs::rename(path, &aside)?;
    if let Some(folder) = path.parent() {
        sync_dir(folder)?;
    }
    Ok(aside)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn a_file_that_went_is_no_error_and_the_rest_is_synced() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::create_dir(dir.path().join("blobs")).expect("made");
        fs::write(dir.path().join("blobs/kept"), b"kept").expect("written");
        // A name with nothing behind it, as between the listing of a folder and the opening of its files.
        std::os::unix::fs::symlink(dir.path().join("gone"), dir.path().join("blobs/gone")).expect("linked");
        sync_all(dir.path()).expect("synced");
        let missing = sync_all(&dir.path().join("none")).expect_err("a folder that is not there is one");
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }
}
