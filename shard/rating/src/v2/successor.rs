//! The transfer of a credit note to the new fee at a plan change, which machine versions 1 and 2 made during rating.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, checked_sum};
use reckoner_core::base::wide::{Rounding, multiply_divide};
use reckoner_core::pricing::document::fee::{FeeDue, FeePeriod};
use reckoner_core::pricing::fee::FeePart;
use reckoner_terms::balance::BalanceKey;

use crate::adjustments::returned::Successor;
use crate::input::FoldInput;
use crate::plans::subscribed_fee::SubscribedFee;

/// What takes the place of a part that comes back, of which a payer gets `back`: what the fees of its plan that begin
/// with it or later in the cycle charge ahead for that time. Both are compared at their list prices.
pub(crate) fn successor(
    input: &FoldInput<'_>,
    of_plan: &[SubscribedFee<'_>],
    returned: &FeePart,
    (payer, back): (&AccountId, Money),
) -> Option<Successor> {
    let since = returned.part.from.max(input.period().from);
    let is_new = |own: &&SubscribedFee<'_>| {
        own.subscription.span.from >= since && own.fee.due == FeeDue::Advance && own.fee.period != FeePeriod::Once
    };
    let new = of_plan.iter().filter(is_new).filter(|own| own.taker.payer == payer).flat_map(|own| &own.parts);
    let new: Vec<&FeePart> = new.filter(|part| part.of.from < returned.of.until).collect();
    let last = new.iter().rfind(|part| part.amount > Money::ZERO)?;

    let old = of_plan.iter().flat_map(|own| &own.parts).filter(|part| part.returned.is_some());
    let (old, new) = (-checked_sum(old.map(|part| part.amount))?, checked_sum(new.iter().map(|part| part.amount))?);
    let share = multiply_divide(back.0, new.0.clamp(0, old.0.max(1)), old.0.max(1), Rounding::Down)?;
    let refunded = BalanceKey::paid_ahead("", last.part, payer, None).refunded();
    Some(Successor { refunded, amount: input.catalogue.rounding.of_line(Money(share))?.min(back) })
}
