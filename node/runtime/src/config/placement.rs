//! Checks the settings that placement uses: a node's zone and weight.

/// The longest value of a Kubernetes label.
const ZONE_BYTES_MAX: usize = 63;

const WEIGHT_MAX: u32 = 1_000;

/// Fails with the name of the invalid setting and a message.
pub(crate) fn check(zone: &str, weight: u32) -> Result<(), (&'static str, String)> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if zone.len() > ZONE_BYTES_MAX || !zone.bytes().all(is_allowed) {
        let message = format!(
            "{zone:?} is not a valid zone; use up to {ZONE_BYTES_MAX} letters, digits, '-', '_' and '.', such as \
             eu-central-1a"
        );
        return Err(("zone", message));
    }
    if !(1..=WEIGHT_MAX).contains(&weight) {
        let message = format!(
            "{weight} is not between 1 and {WEIGHT_MAX}; to move all replicas off a node, run 'cluster nodes drain'"
        );
        return Err(("weight", message));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zones_and_weights_are_checked() {
        let cases = [
            ("", 1, None),
            ("eu-central-1a", 1_000, None),
            ("rack_7.b", 2, None),
            ("zone a", 1, Some("zone")),
            ("a", 0, Some("weight")),
            ("a", 1_001, Some("weight")),
        ];
        for (zone, weight, expected) in cases {
            assert_eq!(check(zone, weight).err().map(|(setting, _)| setting), expected, "{zone} {weight}");
        }
        assert!(check(&"a".repeat(63), 1).is_ok() && check(&"a".repeat(64), 1).is_err());
    }
}
