//! Carries over what release `db8d293` knew of its producers, so that usage that is sent again is a duplicate.

use std::collections::BTreeMap;

use reckoner_core::base::id::ProducerId;
use reckoner_core::placement::slot_of;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CountedNumbers, FileMark, LoadProducersRequest};

use super::image::{Producer, Slot};

/// A converted cluster has inherited a producer of this name. It spares other clusters a look-up for each file.
pub const MARKER: &str = "release-db8d293";

/// It has this one once the conversion has finished.
pub const DONE_MARKER: &str = "release-db8d293-done";

/// Record ids in one request, at three numbers each.
const IDS_AT_ONCE: usize = 3 * 32_768;

/// Producers in one request. Each has at most 1,025 ranges.
const PRODUCERS_AT_ONCE: usize = 64;

/// The name that tells that a producer had pushed a file, and not records with ids.
pub fn file_marker(producer: &str) -> String {
    format!("{MARKER}-{:.32}", blake3::hash(producer.as_bytes()).to_hex().as_str())
}

/// Makes [`Client::is_inherited`] true for a name.
pub async fn mark(client: &Client, name: &str) -> Result<(), Error> {
    let request =
        LoadProducersRequest { slot: slot_of(name).0.into(), names: vec![name.to_owned()], ..Default::default() };
    client.load_producers(request).await.map(drop)
}

/// Call it after the slot's customers exist, because sequence numbers only cover the accounts that a slot has.
pub async fn load(client: &Client, slot: &Slot, known_from: Option<i64>) -> Result<(), Error> {
    let empty = LoadProducersRequest { slot: slot.slot, known_from, ..Default::default() };
    let (by_id, numbered): (Vec<&Producer>, Vec<_>) = slot.producers.iter().partition(|own| own.by_id);
    for some in numbered.chunks(PRODUCERS_AT_ONCE) {
        let numbered =
            some.iter().map(|own| CountedNumbers { producer: own.name.clone(), ranges: counted_ranges(own) });
        client.load_producers(LoadProducersRequest { numbered: numbered.collect(), ..empty.clone() }).await?;
    }
    let ids = Vec::from_iter(slot.hours.iter().flat_map(|own| &own.entries).copied());
    for some in ids.chunks(IDS_AT_ONCE) {
        client.load_producers(LoadProducersRequest { ids: some.to_vec(), ..empty.clone() }).await?;
    }
    let names = Vec::from_iter(by_id.iter().map(|own| own.name.clone()));
    for some in names.chunks(PRODUCERS_AT_ONCE * 64) {
        client.load_producers(LoadProducersRequest { names: some.to_vec(), ..empty.clone() }).await?;
    }

    for home in slot.homes.iter().filter(|own| own.file.is_some() || own.producer.starts_with("file-")) {
        mark(client, &file_marker(&home.producer)).await?;
    }

    // A named file keeps its mark, so that a changed file is still noticed.
    let files: BTreeMap<_, _> =
        slot.homes.iter().filter_map(|own| Some((ProducerId::new(&own.producer).ok()?, own.file.as_ref()?))).collect();
    for (name, file) in files {
        let opened = client.open_producer(&name, None, None).await?;
        if opened.file.is_none() {
            let mark = FileMark { lines: file.lines, digest: file.digest.clone().into() };
            client.open_producer(&name, Some(opened.epoch), Some(mark)).await?;
        }
    }
    Ok(())
}

/// All numbers up to the last, except the rejected ones. Those were never counted, so they may be sent again.
fn counted_ranges(producer: &Producer) -> Vec<u64> {
    let (mut ranges, mut first) = (Vec::new(), 0);
    for gap in producer.refused.iter().copied().chain(producer.last.map(|last| last.saturating_add(1))) {
        if first < gap {
            ranges.extend([first, gap - 1]);
        }
        first = gap.saturating_add(1);
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejected_numbers_are_not_counted() {
        let ranges =
            |last, refused: &[u64]| counted_ranges(&Producer { last, refused: refused.to_vec(), ..Default::default() });
        assert_eq!(ranges(Some(9), &[]), [0, 9]);
        assert_eq!(ranges(Some(9), &[0, 4, 5, 9]), [1, 3, 6, 8]);
        assert_eq!(ranges(None, &[]), [0; 0]);
    }
}
