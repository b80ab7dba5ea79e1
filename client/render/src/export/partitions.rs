//! An export in partitions, each with the customers of a range of slots. A finished partition leaves a record in the
//! folder, so an export that was interrupted goes on with the others.

use std::fs;
use std::io::{self, Write as _};
use std::ops::Range;
use std::path::PathBuf;

use reckoner_core::base::time::CycleId;
use reckoner_core::placement::SLOTS;

use super::dataset::Dataset;
use super::files::{ExportedFiles, Layout, OpenFiles};

/// The folder of the records. It exists until the export is complete.
const UNFINISHED: &str = "_unfinished";

/// The partitions of one export.
#[derive(Debug)]
pub struct Partitions {
    pub layout: Layout,
    pub count: u16,
}

impl Partitions {
    /// Begins an export in an empty folder, or takes up the same export where it stopped.
    pub fn open(layout: Layout, cycle: CycleId, count: u16) -> io::Result<Partitions> {
        let format = if layout.is_parquet { "Parquet" } else { "CSV" };
        let settings = format!("{} for {cycle} as {format} in {count} partitions", layout.datasets[0].name());
        let partitions = Partitions { layout, count };
        let path = partitions.record("settings");
        match fs::read_to_string(&path) {
            Ok(begun) if begun == settings => Ok(partitions),
            Ok(begun) => Err(io::Error::other(format!(
                "it has an unfinished export of {begun}; repeat that export, or specify a new or empty directory"
            ))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                fs::create_dir_all(partitions.record(""))?;
                partitions.write("settings", settings.as_bytes()).map(|()| partitions)
            }
            Err(error) => Err(error),
        }
    }

    /// Whether a folder has an export that can be taken up.
    pub fn are_unfinished_in(layout: &Layout) -> bool {
        layout.folder.join(UNFINISHED).is_dir()
    }

    pub fn slots(&self, number: u16) -> Range<u16> {
        let bound = |number: u16| (u32::from(number) * u32::from(SLOTS) / u32::from(self.count)) as u16;
        bound(number)..bound(number + 1)
    }

    /// The result of an earlier run, if its files are still there and no customer's cycle was open then.
    pub fn finished(&self, number: u16) -> Option<ExportedFiles> {
        let exported: ExportedFiles = serde_json::from_slice(&fs::read(self.record(&number.to_string())).ok()?).ok()?;
        let is_complete = exported.files.iter().all(|own| self.layout.folder.join(&own.name).is_file());
        (is_complete && exported.totals.open == 0).then_some(exported)
    }

    /// The billing periods are the same for all partitions, so they are written once, at the end.
    pub fn create(&self, number: u16) -> io::Result<OpenFiles> {
        // An old record must not vouch for files that are being written again.
        match fs::remove_file(self.record(&number.to_string())) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => (),
        }
        let datasets = self.layout.datasets.iter().copied().filter(|own| *own != Dataset::BillingPeriod);
        self.layout.create(&datasets.collect::<Vec<_>>(), Some(number))
    }

    pub fn finish(&self, number: u16, files: OpenFiles) -> io::Result<ExportedFiles> {
        let exported = files.finish()?;
        self.write(&number.to_string(), &serde_json::to_vec(&exported)?)?;
        Ok(exported)
    }

    /// Joins the results of all partitions, and adds the billing periods.
    pub fn join(&self, partitions: Vec<ExportedFiles>) -> io::Result<ExportedFiles> {
        let periods = self.layout.datasets.iter().copied().filter(|own| *own == Dataset::BillingPeriod);
        let mut last = self.layout.create(&periods.collect::<Vec<_>>(), Some(0))?;
        partitions.iter().for_each(|own| last.totals.add(&own.totals));
        let mut all = last.finish()?;
        all.files.extend(partitions.into_iter().flat_map(|own| own.files));
        all.files.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(all)
    }

    /// Removes the records of a complete export, and the folders of datasets without rows.
    pub fn close(&self) -> io::Result<()> {
        for dataset in &self.layout.datasets {
            // This fails for a folder that has files.
            let _ = fs::remove_dir(self.layout.folder.join(dataset.name().replace('-', "_")));
        }
        fs::remove_dir_all(self.record(""))
    }

    fn record(&self, name: &str) -> PathBuf {
        self.layout.folder.join(UNFINISHED).join(name)
    }

    fn write(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        let mut file = tempfile::NamedTempFile::new_in(self.record(""))?;
        file.write_all(bytes)?;
        file.as_file().sync_all()?;
        file.persist(self.record(name)).map(drop).map_err(|failure| failure.error)
    }
}
