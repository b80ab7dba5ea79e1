//! Recognises the backups and exported bills of release `db8d293`, so that an error can name the release.

use serde_json::{Map, Value};

/// The end of every message about data of that release.
pub const SEE_UPGRADE_PAGE: &str =
    "nothing was changed. Use 'reckoner convert', as described under 'Release db8d293' in docs/operate/upgrade.md";

/// Whether a text is the manifest of one of the release's backups.
pub fn is_manifest(text: &[u8]) -> bool {
    has_key_in_place_of(text, "seal", "checksum")
}

/// Whether a text is a file of the release's `bills export`.
pub(crate) fn is_export(text: &[u8]) -> bool {
    has_key_in_place_of(text, "root", "customer") && has_key_in_place_of(text, "archive", "customer")
}

fn has_key_in_place_of(text: &[u8], old: &str, current: &str) -> bool {
    let fields = serde_json::from_slice::<Map<String, Value>>(text);
    fields.is_ok_and(|fields| fields.contains_key(old) && !fields.contains_key(current))
}
