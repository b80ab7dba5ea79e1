//! The JSON form of a bill on the command line.

use reckoner_core::base::hash::hex;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec;
use reckoner_rating::body::view::BillView;
use serde::Serialize;

use super::bill_table::Envelope;

/// A bill as `-o json` prints it: the envelope, the body as fields, and the canonical body in hexadecimal digits, which
/// `simulate --billed` reads and whose BLAKE3 is `body_hash`.
#[derive(Clone, Debug, Serialize)]
pub struct BillRow {
    #[serde(flatten)]
    envelope: Envelope,
    body_hash: String,
    #[serde(flatten)]
    bill: BillView,
    body: String,
}

impl BillRow {
    pub(super) fn new(body: &BillBody, envelope: Envelope) -> BillRow {
        let bytes = codec::encode(body);
        BillRow { envelope, body_hash: hex(&codec::body_hash(&bytes)), bill: BillView::new(body), body: hex(&bytes) }
    }

    /// A bill that nobody issued.
    pub fn simulated(body: &BillBody) -> BillRow {
        BillRow::new(body, Envelope::simulated())
    }
}
