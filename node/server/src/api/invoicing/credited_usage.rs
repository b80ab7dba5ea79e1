//! Warns of a correction that takes back usage which has a credit note. Nothing tells whether that note was goodwill or
//! was meant for the same usage, so both count, up to the whole charge.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_shard::base::id::AccountId;
use reckoner_shard::billing::body::bill::LineKind;
use reckoner_shard::billing::invoicing::kind::Kind;

use super::issued::{IssuedBillRow, body_of, name_of};
use crate::base::error::ApiError;
use crate::routing::context::Context;

/// The warning for the corrections of one `run` among the `documents` of a cycle.
pub(super) async fn warning(
    context: &Arc<Context>,
    root: &AccountId,
    documents: &[IssuedBillRow],
    run: Option<u64>,
) -> Result<Option<String>, ApiError> {
    for note in documents.iter().filter(|note| note.kind == Kind::Refund && !note.is_voided) {
        let is_new_correction = |bill: &&IssuedBillRow| {
            bill.kind == Kind::Correction && bill.run == run && bill.envelope.payer == note.envelope.payer
        };
        let Some(correction) = documents.iter().find(is_new_correction) else { continue };
        let (body, mut changes) = (body_of(context, root, correction).await?, BTreeMap::<_, i128>::new());
        for line in body.lines.iter().filter(|line| line.kind() == LineKind::Usage) {
            *changes.entry(body.item(line).map(|item| &item.series)).or_default() += line.amount.0;
        }
        let credited = body_of(context, root, note).await?;
        let lowered = credited.items.iter().find(|item| changes.get(&Some(&item.series)).is_some_and(|sum| *sum < 0));
        if let Some(item) = lowered.filter(|_| body.payable.0 < 0 && body.already_refunded.is_zero()) {
            return Ok(Some(format!(
                "{} takes back usage of {}, which credit note {} has credited in part; if both are for the same usage, \
                 the payer gets it back twice, so charge it again with 'bills create'",
                name_of(&correction.envelope),
                item.sku,
                name_of(&note.envelope)
            )));
        }
    }
    Ok(None)
}
