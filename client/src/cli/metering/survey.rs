//! What is known of a usage file before anything of it is sent: whether its records have ids, whether the cluster has
//! memory for these, and, where they are known by their lines, whether all of these are good. One pass over the file;
//! what it takes does not grow with it.

use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use reckoner_shard::base::id::{ShardId, Slot};
use reckoner_shard::usage::ids::ID_BYTES;

use super::problems::{PROBLEMS_LISTED, Problems, UNREADABLE};
use super::push_arguments::PushArguments;
use crate::client::Client;
use crate::directory::RESOLVE_ACCOUNTS_MAX;
use crate::error::Error;
use crate::files::input::Input;
use crate::files::usage::UsageReader;
use crate::files::written::RecordTexts;
use crate::proto;

/// The shortest record with an id, in bytes: bounds how many a file can hold.
const RECORD_BYTES_MIN: u64 = 24;
/// A file that is shorter has so few ids that nobody is asked whether they fit.
const SMALL_BYTES: u64 = 16 << 10;
/// Accounts whose shards are remembered; beyond, they are asked for again.
const ACCOUNTS_MAX: usize = 200_000;
/// Lines without an id that are named; more are counted.
const LINES_NAMED: usize = 5;

/// How the records of a file are recognised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KnownBy {
    Id,
    Line,
}

/// What a pass over a file found.
#[derive(Debug)]
pub struct Survey {
    pub known_by: KnownBy,
    pub records: u64,
    /// Lines that have to be repaired before the first is sent: a repaired file is a new one, which would count again
    /// as a whole. Empty where records are known by their ids.
    pub problems: Problems,
    /// Why the file could not be read to its end, in the same case.
    pub stopped: Option<Error>,
    /// What to know before it is sent.
    pub warning: Option<String>,
}

/// What is learnt of a line.
struct Line {
    has_id: bool,
    /// Shards have to be asked for.
    is_full: bool,
    /// Reason and detail; not looked for where the record is known by its id.
    problem: Option<(String, String)>,
}

/// Looks through a file. An error where only some of its records have ids, or more than fit the cluster's memory.
pub async fn survey(client: &Client, input: &Input, arguments: &PushArguments) -> Result<Survey, Error> {
    let mut reader = UsageReader::new(input, arguments.format, arguments.mapping())?;
    let mut ids = if arguments.by_line { Ids::default() } else { Ids::of(client, input).await? };
    let (mut with, mut without, mut named) = (0_u64, 0_u64, Vec::new());
    let (mut problems, mut stopped) = (Problems::new(PROBLEMS_LISTED), None);

    while let Some(row) = reader.read(|written| Ok(Line::new(written, arguments.by_line, &mut ids))) {
        let row = match row {
            Ok(row) => row,
            Err(error) => {
                stopped = Some(error);
                break;
            }
        };
        match row.record {
            Ok(Line { has_id: true, is_full, .. }) => {
                with += 1;
                if is_full {
                    ids.find_shards(client).await?;
                }
            }
            Ok(Line { problem, .. }) => {
                without += 1;
                if named.len() < LINES_NAMED {
                    named.push(row.line.to_string());
                }
                if let Some((reason, detail)) = problem {
                    problems.add(row.line, &reason, &detail);
                }
            }
            Err(why) => problems.add(row.line, UNREADABLE, &why),
        }
    }
    ids.find_shards(client).await?;

    let records = with + without;
    match (with, without) {
        (0, 0) if arguments.by_line => {}
        (_, 0) => {
            let warning = ids.check_room(&input.name)?;
            // Problems are told when the file is sent: the good lines count once, also in the repaired file.
            return Ok(Survey { known_by: KnownBy::Id, records, problems: Problems::new(0), stopped: None, warning });
        }
        (0, _) => {}
        _ => {
            let more = if without > named.len() as u64 { ", ..." } else { "" };
            return Err(Error::invalid(format!(
                "{}: {without} of {records} records have no ID (line {}{more}); give every record an ID, or \
                 deduplicate by line number with --by-line; nothing was sent",
                input.name,
                named.join(", ")
            )));
        }
    }
    Ok(Survey { known_by: KnownBy::Line, records, problems, stopped, warning: None })
}

impl Line {
    fn new(written: RecordTexts<'_>, by_line: bool, ids: &mut Ids) -> Line {
        if !by_line && !written.id.is_empty() {
            return Line { has_id: true, is_full: ids.add(written.account, written.id), problem: None };
        }
        let problem = match written.record() {
            Ok(record) => record.check().err().map(|refusal| (refusal.reason.code(), refusal.detail)),
            Err(why) => Some((UNREADABLE.to_owned(), why)),
        };
        Line { has_id: false, is_full: false, problem }
    }
}

/// How many ids a shard can remember.
#[derive(Clone, Copy)]
struct Room {
    all: u64,
    /// Without forgetting others.
    left: u64,
}

/// The different ids of a file, counted by the shard that would remember them.
#[derive(Default)]
struct Ids {
    /// By shard; empty where all of the file's fit in any case.
    room: BTreeMap<ShardId, Room>,
    counts: BTreeMap<ShardId, Distinct>,
    /// `None`: nobody knows the account, so its records are refused and not remembered.
    shards: HashMap<Box<str>, Option<ShardId>>,
    /// Ids of accounts whose shards are not known yet, as hashes.
    waiting: Vec<(Box<str>, u64)>,
}

impl Ids {
    async fn of(client: &Client, input: &Input) -> Result<Ids, Error> {
        let most = input.length()? / RECORD_BYTES_MIN;
        let mut room = BTreeMap::new();
        if input.length()? > SMALL_BYTES {
            // A producer's token may not see the status. It learns of a full shard by its verdicts.
            let shards = match client.status().await {
                Err(Error::Refused { code, .. }) if code == "FORBIDDEN" => Vec::new(),
                status => status?.shards,
            };
            let shards = shards.into_iter().filter(|shard| shard.ids_bytes_max > 0);
            let left = |shard: &proto::ShardStatus| shard.ids_bytes_max.saturating_sub(shard.ids_bytes_used);
            room.extend(shards.map(|shard| {
                let of = Room { all: shard.ids_bytes_max / ID_BYTES, left: left(&shard) / ID_BYTES };
                (ShardId(shard.id), of)
            }));
        }
        if room.values().all(|room| most <= room.left) {
            room.clear();
        }
        Ok(Ids { room, counts: BTreeMap::new(), shards: HashMap::new(), waiting: Vec::new() })
    }

    /// Counts an id; true once shards have to be asked for.
    fn add(&mut self, account: &str, id: &str) -> bool {
        if self.room.is_empty() || id.is_empty() {
            return false;
        }
        // The same id of another account is another record.
        let mut hasher = DefaultHasher::new();
        (account, id).hash(&mut hasher);
        let hash = hasher.finish();
        match self.shards.get(account) {
            Some(Some(shard)) => self.counts.entry(*shard).or_default().add(hash),
            Some(None) => {}
            None => self.waiting.push((account.into(), hash)),
        }
        self.waiting.len() >= RESOLVE_ACCOUNTS_MAX
    }

    async fn find_shards(&mut self, client: &Client) -> Result<(), Error> {
        let waiting = std::mem::take(&mut self.waiting);
        let mut accounts: Vec<String> = waiting.iter().map(|(account, _)| account.to_string()).collect();
        accounts.sort_unstable();
        accounts.dedup();
        if accounts.is_empty() {
            return Ok(());
        }
        if self.shards.len() > ACCOUNTS_MAX {
            self.shards.clear();
        }
        for resolved in client.resolve(accounts, false).await?.accounts {
            let slot = resolved.memberships.last().and_then(|member| u16::try_from(member.slot).ok());
            let shard = slot.and_then(|slot| client.routes().shard_of(Slot(slot)));
            self.shards.insert(resolved.account.into(), shard);
        }
        for (account, hash) in waiting {
            if let Some(Some(shard)) = self.shards.get(&account) {
                self.counts.entry(*shard).or_default().add(hash);
            }
        }
        Ok(())
    }

    /// An error where they cannot fit; a warning where others have to give way, if those of the file are new.
    fn check_room(&self, name: &str) -> Result<Option<String>, Error> {
        let mut warning = None;
        for (shard, ids) in &self.counts {
            let Some(Room { all, left }) = self.room.get(shard).copied() else { continue };
            let count = ids.count();
            if count > all {
                return Err(Error::invalid(format!(
                    "{name}: nothing was sent because the file has too many record IDs to deduplicate. Shard {shard} \
                     would receive about {count} IDs, but can store only {all} (set by `ids_bytes_max` when the shard \
                     was created). Push the file with --by-line, and do not edit it afterwards, because an edited file \
                     is counted again in full"
                )));
            }
            if count > left {
                warning = Some(format!(
                    "{name}: shard {shard} is running out of memory for deduplication. The file has about {count} \
                     record IDs for this shard, but only {left} more fit (capacity {all}). To make room, the shard \
                     will forget the oldest IDs of the producer with the most IDs. Records from that producer that are \
                     as old as the forgotten IDs will be rejected with ID_TOO_OLD. To avoid this, push large files \
                     with --by-line"
                ));
            }
        }
        Ok(warning)
    }
}

/// How many different things there were, within one percent, in 16 KiB (HyperLogLog).
struct Distinct(Box<[u8]>);

/// Bits of a hash that choose its register.
const REGISTER_BITS: u32 = 14;

impl Default for Distinct {
    fn default() -> Distinct {
        Distinct(vec![0; 1 << REGISTER_BITS].into())
    }
}

impl Distinct {
    fn add(&mut self, hash: u64) {
        let register = (hash >> (64 - REGISTER_BITS)) as usize;
        // The bit behind the rest bounds the rank.
        let rank = ((hash << REGISTER_BITS) | (1 << (REGISTER_BITS - 1))).leading_zeros() as u8 + 1;
        self.0[register] = self.0[register].max(rank);
    }

    fn count(&self) -> u64 {
        let registers = self.0.len() as f64;
        let empty = self.0.iter().filter(|rank| **rank == 0).count();
        let sum: f64 = self.0.iter().map(|rank| 0.5_f64.powi(i32::from(*rank))).sum();
        let estimate = 0.7213 / (1.0 + 1.079 / registers) * registers * registers / sum;
        let few = estimate <= 2.5 * registers && empty > 0;
        (if few { registers * (registers / empty as f64).ln() } else { estimate }).round() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_things_are_counted_once_and_within_two_percent() {
        for count in [0_u64, 1, 100, 10_000, 50_000, 1_000_000] {
            let mut distinct = Distinct::default();
            for thing in (0..count).chain(0..count / 2) {
                let mut hasher = DefaultHasher::new();
                thing.hash(&mut hasher);
                distinct.add(hasher.finish());
            }
            let seen = distinct.count();
            assert!(seen.abs_diff(count) <= count / 50, "{seen} for {count}");
        }
    }

    #[test]
    fn ids_that_do_not_fit_are_told_before_they_are_sent() {
        let outcome = |all, left| {
            let mut ids = Ids { room: BTreeMap::from([(ShardId(1), Room { all, left })]), ..Ids::default() };
            ids.shards.insert("a".into(), Some(ShardId(1)));
            for id in 0..100 {
                ids.add("a", &id.to_string());
            }
            ids.check_room("f").map(|warning| warning.is_some()).map_err(|error| error.to_string())
        };
        assert_eq!(outcome(200, 150), Ok(false));
        assert_eq!(outcome(200, 50), Ok(true), "others have to give way");
        assert!(outcome(50, 50).unwrap_err().contains("--by-line"));
    }
}
