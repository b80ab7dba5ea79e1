//! Recognises a data directory of release `db8d293`, so that an error can name the release.

use std::path::{Path, PathBuf};

/// Whether that release wrote the data directory. Reads only names of files.
///
/// Its `identity.json` says format 1, like that of the next release, so the layout has to tell.
pub fn wrote(directory: &Path) -> bool {
    let has = |name: &str| directory.join(name).exists();
    if !has("identity.json") {
        return false;
    }

    // It kept each month of bills and each snapshot in a single sled database. That still shows after a later release
    // has tried to start here and left files of its own.
    let generations = || entries(&directory.join("snapshots")).flat_map(|group| entries(&group));
    let mut stores = entries(&directory.join("bills")).chain(generations()).peekable();
    if stores.peek().is_some() {
        return stores.any(|store| store.join("conf").is_file());
    }

    // Without bills and snapshots only a log is left. Later releases write `log.ends` before they begin a log.
    entries(&directory.join("log")).next().is_some() && !["log.ends", "place", "peers.json"].into_iter().any(has)
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    std::fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_is_recognised_by_its_layout() {
        for (files, expected) in [
            ("identity.json log/1.raftlog bills/2026-01/conf", true),
            ("identity.json log/1.raftlog snapshots/1/gen-4-1/conf", true),
            ("identity.json log/1.raftlog blobs/conf", true),
            ("identity.json log/1.raftlog log.ends place snapshots/1/CURRENT snapshots/1/gen-4-1/conf", true),
            ("identity.json log/1.raftlog log.ends blobs/conf", false),
            ("identity.json log/1.raftlog place", false),
            ("identity.json log/1.raftlog bills/2026-01.packs snapshots/1/gen-4-1/0/conf", false),
            ("identity.json", false),
            ("log/1.raftlog", false),
        ] {
            let directory = tempfile::tempdir().unwrap();
            for path in files.split(' ').map(|file| directory.path().join(file)) {
                std::fs::create_dir_all(path.parent().unwrap()).unwrap();
                std::fs::write(path, "").unwrap();
            }
            assert_eq!(wrote(directory.path()), expected, "{files}");
        }
    }
}
