//! Names the likely cause of a difference between the archive and a bill or the counters.

use reckoner_sdk::proto::RecordTotal;

use super::meters::Meters;

/// What is known about the archive's gaps.
pub(super) struct Gaps {
    pub is_recording: bool,
    /// `keep_months`, if a cycle of the query is older than that.
    pub expired_after: Option<u32>,
}

/// One sentence for each distinct cause. A customer's link is not told how the operator runs the archive.
pub(super) fn causes(totals: &[RecordTotal], meters: &Meters, gaps: &Gaps, is_link: bool) -> Vec<String> {
    let mut causes = Vec::new();
    for cause in totals.iter().filter(|total| total.differs).map(|total| cause(total, meters, gaps, is_link)) {
        if !causes.contains(&cause) {
            causes.push(cause);
        }
    }
    causes
}

fn cause(total: &RecordTotal, meters: &Meters, gaps: &Gaps, is_link: bool) -> String {
    let id = &total.meter;
    if meters.get(id).is_some_and(|meter| meter.is_signed && &*meter.service == "marketplace") {
        return format!("meter {id} counts a seller's share of its sales, which are not usage records; list the sales");
    }
    if meters.versions(id).any(|meter| !meter.is_archived) {
        let setting = if is_link { "keeps only totals" } else { "has `archive: false`" };
        return format!("meter {id} {setting}, so its records are counted but not kept");
    }
    if let Some(months) = gaps.expired_after {
        return format!("the archive keeps records for {months} months, so those of older cycles are deleted");
    }
    if total.expected_records.is_some_and(|records| records < total.records) {
        let next =
            if is_link { "only counted usage is billed" } else { "check whether files were added to it by hand" };
        return format!("the archive has more records than were counted; {next}");
    }
    if total.expected_records.is_none() && total.records == 0 {
        return "the bill takes back usage that an earlier bill charged; see the records of that bill".to_owned();
    }
    if is_link {
        return "some of this usage was counted while individual records were not kept".to_owned();
    }
    if !gaps.is_recording {
        return "the archive is stopped, and records that arrive meanwhile are counted but not kept".to_owned();
    }
    "the archive probably began after some of this usage was counted, or was stopped for a while; counters that were \
     loaded from another cluster have no records either"
        .to_owned()
}
