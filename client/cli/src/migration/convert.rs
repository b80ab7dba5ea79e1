//! `convert`: loads the data of release `db8d293` into a new cluster. It checks everything before its first change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_files::backup::layout::{MANIFEST, failed};
use reckoner_files::documents::Document;
use reckoner_files::originals::Originals;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use serde::Serialize;

use crate::convert::backup::{OldBackup, OldShard};
use crate::convert::customer::OldCustomer;
use crate::convert::data_directory;
use crate::convert::producers::{self, DONE_MARKER, MARKER, mark};
use crate::output::{Out, count, shell_word};
use crate::replay::rebuild::apply;
use crate::replay::state::{Mismatch, catalogue_at};
use crate::{Exit, Globals};

const CUSTOMERS_AT_ONCE: usize = 32;

/// Arguments of `convert`.
#[derive(Args, Clone, Debug)]
pub struct ConvertArguments {
    /// Backup of release db8d293, or the data directory of a stopped node. It is not changed
    #[arg(long, value_name = "DIR")]
    from: PathBuf,
    /// Directory for the original bills, with one read-only file for each customer
    #[arg(long, value_name = "DIR")]
    originals: PathBuf,
    /// The binary of release db8d293. It is needed only to read a data directory
    #[arg(long, value_name = "FILE")]
    old_binary: Option<PathBuf>,
    /// Convert even if the old cluster has issued bills for an open cycle. The new cluster bills that whole cycle, so
    /// you must credit those bills
    #[arg(long)]
    rebill: bool,
}

#[derive(Default, Serialize)]
struct ConvertReport {
    equal: bool,
    catalogue_versions: usize,
    customers: usize,
    original_bills: usize,
    /// An earlier run had finished, so the cluster was not changed.
    was_converted: bool,
    differences: BTreeMap<String, Vec<Mismatch>>,
}

/// Runs `convert`. Exits with 2 if a replayed total or balance differs from the old cluster's.
pub async fn run(arguments: &ConvertArguments, globals: &Globals, out: &Out) -> Result<Exit, Error> {
    let client = &globals.connect().await?;
    let (backup, copied_at) = open(arguments, globals).await?;
    let mut report = ConvertReport::default();
    let (catalogues, digest) = check(&backup, (copied_at, arguments.rebill), &mut report, out)?;

    // Markers in the cluster tell which data it is converted from, and how far. A later run must neither mix in other
    // data, nor load counters over usage that has arrived since.
    let [begun, loaded] = ["begun", "loaded"].map(|step| format!("{MARKER}-{step}-{:.32}", digest.to_hex().as_str()));
    if !client.is_inherited(&begun).await? {
        if client.is_inherited(MARKER).await? {
            return Err(Error::invalid(
                "this cluster was converted from other data, such as an earlier backup; nothing was changed. Convert into a \
                 new, empty cluster",
            ));
        }
        if !client.list_catalogues(None).await?.versions.is_empty() {
            return Err(Error::invalid("the cluster already has catalogues; convert into a new, empty cluster"));
        }
    }
    each_customer(&backup, &arguments.originals, |own, folder| {
        async { write_originals(&own.originals()?, folder) }.boxed()
    })
    .await?;
    report.was_converted = client.is_inherited(DONE_MARKER).await?;
    if !client.is_inherited(&loaded).await? {
        mark(client, &begun).await?;
        mark(client, MARKER).await?;
        load(client, &backup, catalogues, report.customers, out).await?;
        mark(client, &loaded).await?;
    }

    // Cycles close automatically from here on, so this comes after every step that can be rejected for its data.
    if !report.was_converted {
        each_customer(&backup, client, |own, client| own.finish(client).boxed()).await?;
        mark(client, DONE_MARKER).await?;
    }
    let all = each_customer(&backup, client, |own, client| {
        own.differences(client).map_ok(|all| (own.hierarchy.root.to_string(), all)).boxed()
    });
    report.differences = all.await?.into_iter().filter(|(_, differences)| !differences.is_empty()).collect();
    report.equal = report.differences.is_empty();
    report.show(&arguments.originals, out);
    Ok(if report.equal { Exit::Ok } else { Exit::Differences })
}

/// Also returns when the old binary was started, if it was.
async fn open(arguments: &ConvertArguments, globals: &Globals) -> Result<(OldBackup, Option<Timestamp>), Error> {
    let ConvertArguments { from, originals, old_binary, .. } = arguments;
    if from.join(MANIFEST).exists() {
        return Ok((OldBackup::open(from)?, None));
    }
    if !from.join("identity.json").exists() {
        return Err(Error::invalid(format!(
            "{} is neither a backup nor a data directory; check the path",
            from.display()
        )));
    }
    let binary = old_binary.as_ref().ok_or_else(|| {
        Error::invalid(
            "only release db8d293 can read its data directory; name its binary with --old-binary, or pass a backup",
        )
    })?;

    std::fs::create_dir_all(originals).map_err(|error| failed(originals, &error))?;
    let (now, patience) = (jiff::Timestamp::now(), Duration::from_secs(globals.timeout));
    let folder = originals.join(format!("backup-{}", now.strftime("%Y%m%d-%H%M%S-%3f")));
    data_directory::back_up(from, binary, &folder, patience).await?;
    Ok((OldBackup::open(&folder)?, Some(Timestamp(now.as_nanosecond() as i64))))
}

fn customers_of<'a>(backup: &'a OldBackup, shard: &'a OldShard) -> Result<Vec<OldCustomer<'a>>, Error> {
    let all = shard.slots.iter().map(|slot| OldCustomer::all_of(backup, slot)).collect::<Result<Vec<_>, _>>()?;
    Ok(all.into_iter().flatten().collect())
}

/// Names every obstacle at once. Returns the catalogue versions that govern a cycle, oldest first, and a hash of the
/// old cluster's state.
fn check(
    backup: &OldBackup,
    (copied_at, rebills): (Option<Timestamp>, bool),
    report: &mut ConvertReport,
    out: &Out,
) -> Result<(Vec<CatalogueDocument>, blake3::Hash), Error> {
    let mut digests = BTreeMap::new();
    let (mut versions, mut moved, mut obstacles) = (BTreeSet::new(), BTreeSet::new(), 0);
    for row in &backup.shards {
        let shard = backup.shard(row)?;
        for customer in customers_of(backup, &shard)? {
            let originals = customer.originals()?;
            (report.customers, report.original_bills) =
                (report.customers + 1, report.original_bills + originals.bills.len());
            if let Some(why) = customer.obstacle(&originals, copied_at, rebills) {
                out.error(&why);
                obstacles += 1;
            }
        }
        digests.extend(shard.digests.iter().map(|(slot, digest)| (*slot, *digest)));
        moved.extend(shard.slots.iter().flat_map(|own| &own.transfers).map(|own| own.account.clone()));
        versions
            .extend(shard.header.catalogues.into_iter().map(|own| (own.name, own.effective, own.version, own.hash)));
    }
    if obstacles > 0 {
        return Err(Error::invalid(format!(
            "{} cannot be converted yet; nothing was changed",
            count(obstacles, "customer")
        )));
    }
    for account in moved {
        out.warn(&format!("account '{account}' has moved between customers; do not send its numbered usage again"));
    }
    let newest: BTreeMap<_, _> =
        versions.iter().map(|(name, effective, _, hash)| ((name, effective), &hash[..])).collect();
    report.catalogue_versions = newest.len();
    let hashes = Vec::from_iter(newest.into_values());
    let digest = blake3::hash(&[Vec::from_iter(digests.into_values()).concat(), hashes.concat()].concat());
    Ok((backup.catalogues(&hashes)?, digest))
}

/// Account names can hold any character, so a file name has all but the plainest percent-encoded.
fn write_originals(originals: &Originals, folder: &Path) -> Result<(), Error> {
    let plain = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
            char::from(byte).to_string()
        } else {
            format!("%{byte:02X}")
        }
    };
    let path = folder.join(String::from_iter(originals.customer.as_str().bytes().map(plain)) + ".json");
    let write = || {
        std::fs::create_dir_all(folder)?;
        let mut file = tempfile::NamedTempFile::new_in(folder)?;
        std::io::Write::write_all(&mut file, &serde_json::to_vec_pretty(originals)?)?;
        file.as_file().set_permissions(Permissions::from_mode(0o400))?;
        file.as_file().sync_all()?;
        file.persist(&path).map(drop).map_err(|error| error.error)
    };
    write().map_err(|error| failed(&path, &error))
}

async fn load(
    client: &Client,
    backup: &OldBackup,
    catalogues: Vec<CatalogueDocument>,
    customers: usize,
    out: &Out,
) -> Result<(), Error> {
    for document in catalogues {
        if catalogue_at(client, &document.name, document.effective).await.ok().as_ref() != Some(&document) {
            apply(client, &Document::Catalogue(Box::new(document))).await?;
        }
    }
    let bar = out.progress(customers as u64, "customers");
    each_customer(backup, &(client.clone(), bar.clone()), |own, (client, bar)| {
        own.rebuild(client).inspect_ok(|()| bar.inc(1)).boxed()
    })
    .await?;
    bar.finish_and_clear();
    for row in &backup.shards {
        let shard = backup.shard(row)?;
        let loads =
            Vec::from_iter(shard.slots.iter().map(|slot| producers::load(client, slot, shard.header.oldest_id_hour)));
        stream::iter(loads).buffer_unordered(CUSTOMERS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(())
}

/// Takes one step for all customers. Only one shard is in memory at a time.
async fn each_customer<C: Sync, T: Send>(
    backup: &OldBackup,
    context: &C,
    step: impl for<'a> Fn(&'a OldCustomer<'a>, &'a C) -> BoxFuture<'a, Result<T, Error>>,
) -> Result<Vec<T>, Error> {
    let mut results = Vec::new();
    for row in &backup.shards {
        let shard = backup.shard(row)?;
        let customers = customers_of(backup, &shard)?;
        let steps = Vec::from_iter(
            customers.iter().map(|own| step(own, context).map_err(|error| of_customer(own, &error)).boxed()),
        );
        results.extend(stream::iter(steps).buffer_unordered(CUSTOMERS_AT_ONCE).try_collect::<Vec<T>>().await?);
    }
    Ok(results)
}

fn of_customer(customer: &OldCustomer<'_>, error: &Error) -> Error {
    let message = format!("customer '{}': {error}", customer.hierarchy.root);
    match error.retryable() {
        true => Error::unavailable(format!("{message}; run the command again to continue the conversion")),
        false => Error::invalid(message),
    }
}

impl ConvertReport {
    fn show(&self, originals: &Path, out: &Out) {
        if out.is_json() {
            return out.json(self);
        }
        let (versions, customers) =
            (count(self.catalogue_versions, "catalogue version"), count(self.customers, "customer"));
        out.line(&match self.was_converted {
            true => "this cluster has already been converted, and was not changed".to_owned(),
            false => format!("converted {versions} and {customers}"),
        });
        out.line(&format!("{} in {}", count(self.original_bills, "original bill"), originals.display()));
        if self.equal {
            return out.next(&format!("reckoner bills verify {}/CUSTOMER.json", shell_word(originals.display())));
        }
        let rows = self.differences.iter().flat_map(|(customer, all)| {
            all.iter()
                .map(|own| vec![customer.clone(), own.name.clone(), own.source.to_string(), own.target.to_string()])
        });
        out.table(&["customer", "differs", "old", "replayed"], &[2, 3], rows.collect());
        out.next(
            "the original bills stand. Where a balance differs, correct the clause's amount in a new contract version",
        );
    }
}
