//! Uploads synthetic backups to a folder, and checks what is stored, reused, restored and deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use reckoner_core::base::id::Slot;
use reckoner_core::content::ContentId;

use super::record::key_of;
use super::upload::Upload;
use super::*;
use crate::backup::layout::{BackupReader, BackupWriter, Manifest, image_name};

const CLUSTER: &str = "0123456789abcdef0123456789abcdef";

/// 1,000 bytes that do not compress.
fn noise(seed: u64) -> Vec<u8> {
    let mut bytes = vec![0; 1_000];
    blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

fn day(number: i64) -> Timestamp {
    Timestamp::from_second(1_700_000_000 + number * 86_400).unwrap()
}

fn days(count: i64) -> SignedDuration {
    SignedDuration::from_hours(24 * count)
}

fn repository(folder: &Path, keys: &[u8]) -> Repository {
    let keys = BackupKeys(keys.iter().map(|key| [*key; 32]).collect());
    Repository::for_series(&Location::Folder(folder.to_owned()), keys, CLUSTER, true).unwrap()
}

/// Backs up one shard whose chunks and bills have these seeds.
async fn back_up(to: &Repository, on: i64, chunks: &[u64], bills: &[u64]) -> (BackupName, BackupRecord) {
    let staging = tempfile::tempdir().unwrap();
    let mut image = BackupWriter::begin(staging.path(), &image_name(1)).unwrap();
    for (section, seed) in (0_u32..).zip(chunks) {
        image.put(&[&section.to_le_bytes()[..], &1_000_u32.to_le_bytes(), &noise(*seed)].concat()).unwrap();
    }
    let manifest = Manifest {
        format: 1,
        version: "0.3.0".into(),
        cluster: CLUSTER.into(),
        taken: day(on).to_string(),
        map_epoch: 1,
        shards: Vec::new(),
        contents: 0,
        lost: BTreeMap::new(),
        catalogues: 0,
        files: vec![image.end().unwrap()],
        checksum: String::new(),
    };
    let mut upload = Upload::begin(to, CLUSTER, day(on)).await.unwrap();
    for bill in bills.iter().map(|seed| noise(*seed)) {
        let id = ContentId { cycle: "2024-09".parse().unwrap(), slot: Slot(7), hash: blake3::hash(&bill).into() };
        if !upload.reuse(&key_of(&id.to_bytes())) {
            upload.add_content(id, Bytes::from(bill)).await.unwrap();
        }
    }
    upload.finish(staging.path(), &manifest).await.unwrap()
}

/// Checks that a backup comes back with these chunks and at least these bills.
async fn restore(from: &Repository, name: &BackupName, chunks: &[u64], bills: &[u64]) -> Result<(), String> {
    let folder = tempfile::tempdir().unwrap();
    let record = from.record(name).await.map_err(|error| error.to_string())?;
    from.download((name, &record), folder.path(), &mut |_| ()).await.map_err(|error| error.to_string())?;

    let mut image = BackupReader::begin(folder.path(), &image_name(1)).unwrap();
    let found = Vec::from_iter(std::iter::from_fn(|| image.chunk().unwrap()));
    assert_eq!(found, Vec::from_iter((0..).zip(chunks.iter().map(|seed| noise(*seed)))));
    let mut found = BTreeSet::new();
    for file in Manifest::read(folder.path()).unwrap().files.iter().filter(|file| file.name.starts_with("contents")) {
        let mut pack = BackupReader::begin(folder.path(), &file.name).unwrap();
        found.extend(std::iter::from_fn(|| pack.content::<38>().unwrap()).map(|(_, bytes)| bytes.to_vec()));
    }
    assert!(bills.iter().all(|seed| found.contains(&noise(*seed))));
    Ok(())
}

fn objects(folder: &Path, subfolder: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder.join(CLUSTER).join(subfolder)).unwrap();
    BTreeSet::from_iter(entries.map(|entry| entry.unwrap().path())).into_iter().collect()
}

#[tokio::test]
async fn every_kept_backup_restores_while_old_ones_expire() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path(), &[1]);
    let (mut chunks, mut bills, mut history) = (Vec::from_iter(0..40), Vec::new(), Vec::new());
    for today in 0..30_u64 {
        for turn in 0..4 {
            chunks[usize::from(noise(today)[turn]) % 40] = 1_000 * (today + 1) + turn as u64;
        }
        bills.push(1_000_000 + today);
        let (name, record) = back_up(&repository, today as i64, &chunks, &bills).await;
        assert!(today != 1 || record.uploaded_bytes < 7_000, "4 chunks and a bill: {}", record.uploaded_bytes);
        assert!(record.stored_bytes() < 1_100 * (4 * 40 + bills.len() as u64), "sparse packs are dropped");
        history.push((name, chunks.clone(), bills.clone()));

        repository.expire(CLUSTER, days(4)).await.unwrap();
        let kept = &history[history.len().saturating_sub(5)..];
        assert_eq!(repository.backups().await.unwrap(), Vec::from_iter(kept.iter().map(|backup| backup.0.clone())));
        for (name, chunks, bills) in kept {
            restore(&repository, name, chunks, bills).await.unwrap();
        }
    }

    // The newest backup stays, with nothing but its own objects.
    repository.make_room(CLUSTER, day(1_000)).await.unwrap();
    let name = repository.find(None).await.unwrap();
    restore(&repository, &name, &chunks, &bills).await.unwrap();
    let packs = repository.record(&name).await.unwrap().packs.len();
    assert_eq!((name.to_string(), objects(folder.path(), "data").len()), ("01234567-30".to_owned(), 2 * packs + 1));
}

#[tokio::test]
async fn damage_is_named_and_the_next_backup_replaces_a_deleted_object() {
    for keys in [&[][..], &[1]] {
        let folder = tempfile::tempdir().unwrap();
        let repository = repository(folder.path(), keys);
        let (name, _) = back_up(&repository, 0, &[1, 2], &[3]).await;
        let needed = [objects(folder.path(), "backups"), objects(folder.path(), "data")].concat();
        for path in needed.iter().filter(|path| path.extension().is_none_or(|extension| extension != "index")) {
            let (good, file) = (std::fs::read(path).unwrap(), path.file_name().unwrap().to_str().unwrap());
            for at in [0, 4, 9, good.len() / 2, good.len() - 1] {
                let mut bad = good.clone();
                bad[at] ^= 1;
                std::fs::write(path, bad).unwrap();
                let error = restore(&repository, &name, &[], &[]).await.unwrap_err();
                assert!(error.contains(&format!("{file} is damaged")), "{error}");
            }
            std::fs::write(path, good).unwrap();
        }

        for pack in needed.iter().filter(|path| path.extension().is_some_and(|extension| extension == "pack")) {
            std::fs::remove_file(pack).unwrap();
        }
        assert!(restore(&repository, &name, &[], &[]).await.unwrap_err().contains(".pack is missing"));
        let (next, _) = back_up(&repository, 1, &[1, 2], &[3]).await;
        restore(&repository, &next, &[1, 2], &[3]).await.unwrap();
    }
}

#[tokio::test]
async fn a_new_key_starts_a_full_backup_and_old_keys_still_decrypt() {
    let folder = tempfile::tempdir().unwrap();
    let with = |keys: &[u8]| repository(folder.path(), keys);
    let (first, _) = back_up(&with(&[1]), 0, &[1], &[2]).await;
    let (second, _) = back_up(&with(&[2, 1]), 1, &[1], &[2]).await;
    for path in objects(folder.path(), "data") {
        assert!(memchr::memmem::find(&std::fs::read(path).unwrap(), &noise(2)[..32]).is_none());
    }
    restore(&with(&[2]), &second, &[1], &[2]).await.unwrap();
    restore(&with(&[2, 1]), &first, &[1], &[2]).await.unwrap();
    assert!(restore(&with(&[2]), &first, &[], &[]).await.unwrap_err().contains("encrypted with another key"));
    assert!(restore(&with(&[]), &second, &[], &[]).await.unwrap_err().contains("--key-file"));
}

#[tokio::test]
async fn a_backup_needs_the_key_and_the_packs_of_the_previous_one() {
    let folder = tempfile::tempdir().unwrap();
    let failure = async |keys: &[u8]| {
        let repository = repository(folder.path(), keys);
        Upload::begin(&repository, CLUSTER, day(1)).await.err().map(|error| error.to_string()).unwrap_or_default()
    };
    back_up(&repository(folder.path(), &[1]), 0, &[1], &[2]).await;
    assert_eq!(failure(&[1]).await, "");
    for keys in [&[][..], &[2]] {
        assert!(failure(keys).await.contains("lacks the key of backup 01234567-1"));
    }

    let pack = objects(folder.path(), "data").into_iter().find(|path| path.extension().unwrap() == "pack").unwrap();
    let mut bytes = std::fs::read(&pack).unwrap();
    bytes[500] ^= 1;
    std::fs::write(&pack, bytes).unwrap();
    assert!(failure(&[1]).await.contains(".pack, which cannot be read"));
}

#[tokio::test]
async fn a_clock_that_jumps_expires_at_most_half_of_the_backups() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path(), &[]);
    let oldest_after = async |on: &[i64]| {
        for on in on {
            back_up(&repository, *on, &[1], &[]).await;
            repository.expire(CLUSTER, days(10)).await.unwrap();
        }
        repository.backups().await.unwrap()[0].started
    };
    assert_eq!(oldest_after(&Vec::from_iter(0..=12)).await, day(2));
    assert_eq!(oldest_after(&[4_000, 4_000, 4_000]).await, day(7));
    assert_eq!(oldest_after(&[13, 4_001, 13]).await, day(7));
}

#[tokio::test]
async fn a_location_with_two_clusters_has_no_default_backup() {
    let folder = tempfile::tempdir().unwrap();
    let repository = repository(folder.path(), &[]);
    for (cluster, number, on, expected) in [
        ("original", 1, 1, "original-1"),
        ("original", 2, 2, "original-2"),
        ("empty", 1, 3, "backups of 2 clusters or copies of one; choose with --backup"),
    ] {
        let name = BackupName { series: cluster.to_owned(), number, started: day(on) };
        repository.write(&name.path(), b"", &BackupKeys::default()).await.unwrap();
        let found = repository.find(None).await.map_or_else(|error| error.to_string(), |name| name.to_string());
        assert!(found.contains(expected), "{found}");
    }
    assert_eq!(repository.find(Some("original-2")).await.unwrap().started, day(2));
}

#[test]
fn locations_are_read_or_rejected_with_a_reason() {
    for (text, expected) in [
        ("backups/daily", Ok("backups/daily")),
        ("s3://bills", Ok("s3://bills/")),
        ("S3://bills/eu/prod/?region=eu-west-1&endpoint=http://127.0.0.1:9000", Ok("s3://bills/eu/prod")),
        ("", Err("is empty")),
        ("s3:/bills", Err("lacks `//`")),
        ("s3://", Err("bucket name")),
        ("s3://127.0.0.1:9000/bills", Err("goes in `endpoint`")),
        ("s3://bills/../other", Err("invalid prefix")),
        ("s3://bills?endpoint=store:9000", Err("not an https://")),
        ("s3://bills?regoin=eu", Err("`regoin`")),
        ("s3://id:password@bills", Err("must not contain credentials")),
        ("gs://bills", Err("gs://")),
    ] {
        match (Location::parse(text), expected) {
            (Ok(location), Ok(shown)) => assert_eq!(location.to_string(), shown),
            (Err(error), Err(words)) => assert!(error.to_string().contains(words), "{text}: {error}"),
            (found, _) => panic!("{text}: {found:?}"),
        }
    }
}
