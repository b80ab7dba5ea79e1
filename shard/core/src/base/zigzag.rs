//! Zigzag encoding of signed integers: the sign becomes the lowest bit, so small numbers of either sign stay short.

/// Maps 0, -1, 1, -2 to 0, 1, 2, 3.
#[inline(always)]
pub fn encode(value: i128) -> u128 {
    ((value << 1) ^ (value >> 127)) as u128
}

/// Maps 0, 1, 2, 3 back to 0, -1, 1, -2.
#[inline(always)]
pub fn decode(value: u128) -> i128 {
    (value >> 1) as i128 ^ -((value & 1) as i128)
}

/// [`decode`] in 64-bit arithmetic, for the loop that counts records.
#[inline(always)]
pub fn decode_u64(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// The low and the high half of the encoded value, since protobuf has no 128-bit integer.
#[inline(always)]
pub fn to_halves(value: i128) -> (u64, u64) {
    let encoded = encode(value);
    (encoded as u64, (encoded >> 64) as u64)
}

/// The inverse of [`to_halves`].
#[inline(always)]
pub fn from_halves(low: u64, high: u64) -> i128 {
    decode(u128::from(high) << 64 | u128::from(low))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_alternate_up_to_the_extremes() {
        let pairs = [(0, 0), (-1, 1), (1, 2), (-2, 3), (i128::MAX, u128::MAX - 1), (i128::MIN, u128::MAX)];
        for (signed, encoded) in pairs {
            assert_eq!((encode(signed), decode(encoded)), (encoded, signed));
        }
        assert_eq!([3, u64::MAX - 1, u64::MAX].map(decode_u64), [-2, i64::MAX, i64::MIN]);
        assert_eq!((to_halves((1 << 63) + 1), from_halves(2, 1)), ((2, 1), (1 << 63) + 1));
    }
}
