//! The node's support for release `db8d293`: its gRPC method paths and its setting `insecure` are hidden aliases, and
//! its data directory is recognised. `reckoner_files::db8d293` has the commands, documents and JSON keys.

use std::path::{Path, PathBuf};

use axum::Router;
use axum::extract::Request;
use axum::routing::any;
use http::Uri;
use http::uri::PathAndQuery;
use reckoner_sdk::proto::rpc::{bills, documents, founding, usage};
use tonic::codegen::Service as _;

/// The setting that allowed callers without credentials. It is accepted and has no effect.
pub const INSECURE_SETTING: &str = "insecure";

/// Old method paths with their current ones. The messages are the same on the wire.
const METHODS: [(&str, &str); 11] = [
    ("/reckoner.v1.Accounts/Resolve", usage::RESOLVE.path),
    ("/reckoner.v1.Accounts/List", documents::LIST_ACCOUNTS.path),
    ("/reckoner.v1.Accounts/Show", documents::SHOW_ACCOUNT.path),
    ("/reckoner.v1.Accounts/Documents", documents::SHOW_DOCUMENTS.path),
    ("/reckoner.v1.Catalogue/List", documents::LIST_CATALOGUES.path),
    ("/reckoner.v1.Catalogue/Show", documents::SHOW_CATALOGUE.path),
    ("/reckoner.v1.Catalogue/Blob", documents::BLOB.path),
    ("/reckoner.v1.Cluster/Apply", documents::APPLY.path),
    ("/reckoner.v1.Cluster/Job", documents::JOB.path),
    ("/reckoner.v1.Cluster/Init", founding::INIT.path),
    ("/reckoner.v1.Usage/GetUsage", bills::GET_USAGE.path),
];

/// Adds the old method paths to `routes`. A call enters `routes` again under its current path, so it meets the same
/// authorization and audit log as any other.
pub fn with_old_methods(routes: Router) -> Router {
    METHODS.into_iter().fold(routes.clone(), |all, (old, current)| {
        let routes = routes.clone();
        let forward = move |mut request: Request| {
            let mut parts = request.uri().clone().into_parts();
            parts.path_and_query = Some(PathAndQuery::from_static(current));
            *request.uri_mut() = Uri::from_parts(parts).unwrap_or_else(|_| Uri::from_static(current));
            routes.clone().call(request)
        };
        all.route(old, any(forward))
    })
}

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
