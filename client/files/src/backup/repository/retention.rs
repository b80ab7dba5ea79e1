//! Deletes old backups, and the objects that only they use.
//!
//! A backup reuses only packs of the backup before it. An older object that the oldest remaining backup does not use is
//! therefore used by none, and a backup that is still running is never affected.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};
use reckoner_sdk::error::Error;

use super::objects::Repository;
use super::record::BackupName;

impl Repository {
    /// Deletes the backups of a series that are older than `retention` at the time of its newest one.
    ///
    /// A pause between two backups counts as half of the retention at most, because it may be a jump of the clock.
    ///
    /// # Errors
    /// The store's. The next call deletes what is left.
    pub async fn expire(&self, series: &str, retention: SignedDuration) -> Result<(), Error> {
        let all = self.backups_of(series).await?;
        let (mut age, mut oldest) = (SignedDuration::ZERO, all.last());
        for pair in all.windows(2).rev() {
            age += pair[1].started.duration_since(pair[0].started).clamp(-retention / 2, retention / 2);
            oldest = if age <= retention { Some(&pair[0]) } else { oldest };
        }
        self.keep_from(&all, oldest).await
    }

    /// Makes room in a store that takes no new backup. Deletes those that started before a time, except for the newest.
    pub(super) async fn make_room(&self, series: &str, before: Timestamp) -> Result<(), Error> {
        let all = self.backups_of(series).await?;
        self.keep_from(&all, all.iter().find(|name| name.started >= before).or(all.last())).await
    }

    async fn keep_from(&self, all: &[BackupName], oldest: Option<&BackupName>) -> Result<(), Error> {
        let Some(oldest) = oldest else { return Ok(()) };
        let mut used = BTreeSet::new();
        for name in all.iter().filter(|name| name.number == oldest.number) {
            let record = self.record(name).await?;
            used.extend(record.packs.into_iter().map(|pack| pack.stem).chain([record.manifest]));
        }

        // Records go first, so that every listed backup is complete.
        self.delete(all.iter().filter(|name| name.number < oldest.number).map(BackupName::path).collect()).await?;
        let is_unused = |path: &String| {
            let stem = path.rsplit_once('/').and_then(|(_, file)| file.split_once('.')).map_or("", |(stem, _)| stem);
            let number = stem.split_once('-').and_then(|(number, _)| number.parse::<u64>().ok());
            number.is_some_and(|number| number <= oldest.number) && !used.contains(stem)
        };
        self.delete(self.sizes(&format!("{}/data", oldest.series)).await?.into_keys().filter(is_unused).collect()).await
    }
}
