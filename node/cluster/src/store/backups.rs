//! The settings and the state of scheduled backups. Only the leader of the metadata group takes them, and it learns of
//! earlier ones from the repository.

use parking_lot::Mutex;
use reckoner_files::backup::repository::{BackupKeys, Location};
use reckoner_runtime::config::{BadSetting, Config};
use reckoner_sdk::proto::ScheduledBackup;
use tokio::time::Instant;

pub struct Backups {
    /// `None` if the cluster takes no backups by itself.
    pub location: Option<Location>,
    /// The node has started on a copy of a data directory.
    pub is_copy: bool,
    pub progress: Mutex<BackupProgress>,
    /// When this node last closed a cycle, unless it has asked for a backup since.
    pub closed_at: Mutex<Option<Instant>>,
}

#[derive(Clone, Default)]
pub struct BackupProgress {
    pub is_requested: bool,
    pub is_running: bool,
    pub last: Option<ScheduledBackup>,
    /// When the latest attempt started and why it failed, if it did.
    pub failure: Option<(i64, String)>,
}

impl Backups {
    /// Checks the settings without contacting the store, whose failure must not keep a node from starting.
    pub fn of(config: &Config, is_copy: bool) -> Result<Backups, BadSetting> {
        let location = config.backup_to.as_deref().map(Location::parse).transpose();
        let location = location.map_err(|error| BadSetting { setting: "backup_to", message: error.to_string() })?;
        if let Some(Location::Folder(folder)) = &location
            && let (Ok(folder), Ok(data_dir)) = (std::path::absolute(folder), std::path::absolute(&config.data_dir))
            && folder.starts_with(data_dir)
        {
            let message = "the folder is inside the data directory and would be lost with it; choose another one";
            return Err(BadSetting { setting: "backup_to", message: message.to_owned() });
        }
        BackupKeys::read(config.backup_key_file.as_deref())
            .map_err(|error| BadSetting { setting: "backup_key_file", message: error.to_string() })?;
        Ok(Backups { location, is_copy, progress: Mutex::default(), closed_at: Mutex::default() })
    }
}
