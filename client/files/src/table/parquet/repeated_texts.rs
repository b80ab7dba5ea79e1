//! Measures the texts of a page that its encoding stores only once. The library makes a copy for each use, so a small
//! page can stand for gigabytes. Every function returns `None` for damaged bytes.

use parquet::basic::Type as PhysicalType;
use parquet::schema::types::ColumnDescriptor;

/// The length of each entry of a dictionary page. Empty if its values are not texts or bytes.
pub(super) fn entry_lengths(column: &ColumnDescriptor, mut bytes: &[u8], count: u64) -> Option<Vec<u32>> {
    let mut lengths = Vec::new();
    for _ in 0..count {
        let length = match column.physical_type() {
            PhysicalType::BYTE_ARRAY => u32::from_le_bytes(take(&mut bytes, 4)?.try_into().ok()?),
            PhysicalType::FIXED_LEN_BYTE_ARRAY => column.type_length().try_into().ok()?,
            _ => break,
        };
        take(&mut bytes, length.into())?;
        lengths.push(length);
    }
    Some(lengths)
}

/// The total length of the dictionary entries that up to `most` indices refer to. Indices come in runs, which either
/// repeat one or pack several groups of eight.
pub(super) fn referenced_bytes(mut bytes: &[u8], mut most: u64, lengths: &[u32]) -> Option<u64> {
    let width = u64::from(take(&mut bytes, 1)?[0]);
    let length = |packed: &[u8], at: u64| lengths.get(unpack(packed, width, at) as usize).copied().unwrap_or(0);
    let mut total = 0_u64;
    while most > 0 && !bytes.is_empty() {
        let header = varint(&mut bytes).filter(|_| width <= 32)?;
        let is_packed = header & 1 == 1;
        let count = (header >> 1).saturating_mul(if is_packed { 8 } else { 1 }).min(most);
        let run =
            take_up_to(&mut bytes, if is_packed { (header >> 1).saturating_mul(width) } else { width.div_ceil(8) });
        total += match is_packed && width > 0 {
            true => (0..count.min(run.len() as u64 * 8 / width)).map(|at| u64::from(length(run, at))).sum(),
            false => count * u64::from(length(run, 0)),
        };
        most -= count;
    }
    Some(total)
}

/// Reads a list of at most `most` lengths in the encoding DELTA_BINARY_PACKED, and returns their sum.
pub(super) fn sum_of_deltas(bytes: &mut &[u8], most: u64) -> Option<u64> {
    let signed =
        |bytes: &mut &[u8]| varint(bytes).map(|zigzag| (zigzag >> 1) as u32 ^ ((zigzag & 1) as u32).wrapping_neg());
    let (block, miniblocks, count) = (varint(bytes)?, varint(bytes)?, varint(bytes)?);
    let mut length = signed(bytes).filter(|_| count <= most)?;
    let (per_miniblock, mut left) = (block.checked_div(miniblocks)?, count.saturating_sub(1));
    let mut sum = u64::from(length);
    while left > 0 {
        let minimum = signed(bytes)?;
        for width in take(bytes, miniblocks)?.iter().map(|width| u64::from(*width)) {
            if left > 0 {
                let packed = take_up_to(bytes, per_miniblock.checked_mul(width).filter(|_| width <= 32)? / 8);
                for at in 0..per_miniblock.min(left) {
                    length = length.wrapping_add(minimum).wrapping_add(unpack(packed, width, at));
                    sum += u64::from(length);
                }
                left = left.saturating_sub(per_miniblock);
            }
        }
    }
    Some(sum)
}

/// One of several numbers of `width` bits, which are packed from the lowest bit on. Missing bytes count as zero.
fn unpack(packed: &[u8], width: u64, at: u64) -> u32 {
    let bytes = packed.get((at * width / 8) as usize..).unwrap_or_default().iter().take(5);
    let bits = bytes.rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
    (bits >> (at * width % 8) & ((1 << width) - 1)) as u32
}

fn varint(bytes: &mut &[u8]) -> Option<u64> {
    prost::encoding::decode_varint(bytes).ok()
}

fn take<'b>(bytes: &mut &'b [u8], count: u64) -> Option<&'b [u8]> {
    bytes.split_off(..usize::try_from(count).ok()?)
}

/// Writers may leave out the padding of the last run.
fn take_up_to<'b>(bytes: &mut &'b [u8], count: u64) -> &'b [u8] {
    take(bytes, count).unwrap_or_else(|| std::mem::take(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indices_count_with_the_lengths_of_their_entries() {
        // With 3 bits: index 7 five times, and then the indices 0 to 7, packed as in the format's specification.
        let (indices, lengths) = ([3, 5 << 1, 7, 1 << 1 | 1, 0x88, 0xC6, 0xFA], [1, 2, 4, 8, 16, 32, 64, 1_000]);
        assert_eq!(referenced_bytes(&indices, 13, &lengths), Some(5_000 + 1_127));
        assert_eq!(referenced_bytes(&indices, 8, &lengths), Some(5_000 + 7));
    }

    #[test]
    fn deltas_add_up_to_their_lengths() {
        // 7, 5, 3, 1, 2, 3, 4, 5 have the smallest delta -2, and above that 0, 0, 0, 3, 3, 3, 3 in 2 bits each.
        let mut bytes = &[8, 1, 8, 14, 3, 2, 0b1100_0000, 0b0011_1111, 99][..];
        assert_eq!((sum_of_deltas(&mut bytes, 8), bytes), (Some(30), &[99][..]));
    }
}
