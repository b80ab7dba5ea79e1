//! Damages the customer records of a snapshot, for tests that must notice it.

use super::{Pack as _, SlotPart, Unpacker};

/// Opens the newest cycle again that each customer has cut.
pub fn forget_cuts(part: &mut SlotPart) {
    for rows in part.records.iter_mut().flat_map(|records| &mut records.rows) {
        *rows = reopened(rows).expect("the records are sound");
    }
}

fn reopened(rows: &[u8]) -> Result<Vec<u8>, &'static str> {
    let (mut rest, mut changed) = (Unpacker(rows), Vec::new());
    while !rest.is_empty() {
        changed.bytes(rest.bytes()?);
        let mut numbers = (0..11).map(|_| rest.number()).collect::<Result<Vec<u64>, _>>()?;
        if let [_, _, _, first, oldest_in_memory, open, ..] = &mut numbers[..] {
            *open -= u64::from(*open > *first);
            *oldest_in_memory = *oldest_in_memory.min(open);
        }
        numbers.into_iter().for_each(|number| changed.number(number));
        changed.bytes(rest.bytes()?);
        changed.bytes(rest.bytes()?);
    }
    Ok(changed)
}
