//! The credit note that voids a bill.

use reckoner_core::base::money::{Money, Quantity};

use crate::body::bill::{BillBody, Difference, RefundedBill, Source};
use crate::body::codec::{body_hash, encode};

/// The exact opposite of a bill: every line, quantity and posting is negated. It keeps the bill's parties, exchange
/// rate and machine version, so that both are printed and exported by the same rules. `number` is the bill's position.
pub fn credit_note(bill: &BillBody, number: u64, reason: &str) -> BillBody {
    let (mut note, hash) = (bill.clone(), body_hash(&encode(bill)));
    for line in &mut note.lines {
        (line.amount, line.quantity, line.pool) = (-line.amount, line.quantity.map(|own| Quantity(-own.0)), None);
        if let Source::Clause { base, .. } = &mut line.source {
            *base = -*base;
        }
    }
    for item in &mut note.items {
        (item.quantity, item.counted.value, item.counted.records) =
            (Quantity(-item.quantity.0), -item.counted.value, 0);
    }
    note.balances.iter_mut().for_each(|own| own.change = -own.change);

    let (reason, reference, asked, unspent) = (reason.into(), "void".into(), bill.payable, Vec::new());
    BillBody {
        difference: Some(Difference { interim: bill.until.is_some(), earlier: vec![hash], ..Difference::default() }),
        refund: Some(RefundedBill { number, body: hash, asked, left: Money::ZERO, reason, reference, unspent }),
        pools: Vec::new(),
        unpriced: Vec::new(),
        total: -bill.total,
        already_refunded: -bill.already_refunded,
        payable: -bill.payable,
        ..note
    }
}
