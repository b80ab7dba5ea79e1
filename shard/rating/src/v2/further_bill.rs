//! The limit of machine versions 1 and 2 on a further bill: a cycle with its credit notes costs no less than nothing.

use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::pricing::catalogue::Catalogue;

use super::credit_note::set_off;
use super::moves::{add_moves, add_moves_by_seller};
use crate::body::bill::BillBody;

/// `earlier` are the payer's documents of the cycle. `None` on overflow.
pub(crate) fn limit(further: &mut BillBody, earlier: &[&BillBody], catalogue: &Catalogue) -> Option<()> {
    let (refunds, billed): (Vec<&BillBody>, Vec<&BillBody>) = earlier.iter().partition(|body| body.refund.is_some());
    if refunds.is_empty() || billed.is_empty() {
        return Some(());
    }
    let payable = beside_refunds(further, &billed, &refunds)?;
    further.already_refunded = payable.checked_sub(further.payable)?;
    further.payable = payable;
    if further.rules().has_credit_lines() {
        let earlier = [billed, refunds].concat();
        let items = || earlier.iter().copied().chain([&*further]).flat_map(|body| &body.items);
        if catalogue.has_sellers() && items().any(|item| catalogue.seller_of(&item.series.service).is_some()) {
            add_moves_by_seller(further, &earlier, catalogue);
        } else {
            add_moves(further, &earlier);
        }
    }
    Some(())
}

/// What a payer has to pay so that all bills and refunds of the cycle come to what it costs without what was refunded,
/// and to no less than nothing, or than what it costs where that is below zero. `None` on overflow.
fn beside_refunds(body: &BillBody, billed: &[&BillBody], refunds: &[&BillBody]) -> Option<Money> {
    let refunded = checked_sum(refunds.iter().map(|refund| refund.payable))?;
    let cost = checked_sum(billed.iter().map(|bill| bill.charged()))?.checked_add(body.payable)?;
    let paid = checked_sum(billed.iter().map(|bill| bill.payable))?.checked_add(refunded)?;

    // Charges that a proration credit has paid can be refunded too.
    let set_offs =
        billed.iter().filter(|_| refunds.iter().any(|own| own.rules().has_credit_lines())).map(|bill| set_off(bill));
    let set_off = checked_sum(set_offs.collect::<Option<Vec<Money>>>()?)?;
    after_refunds(cost.checked_add(set_off)?, refunded)?.checked_sub(set_off)?.checked_sub(paid)
}

/// What a payer pays in all for a cycle that costs so much, where its refunds come to `refunded`, zero or less.
/// `None` on overflow.
fn after_refunds(cost: Money, refunded: Money) -> Option<Money> {
    Some(cost.checked_add(refunded)?.max(cost.min(Money::ZERO)))
}
