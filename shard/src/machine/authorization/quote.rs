//! Prices a subscription change: the standing of a cycle under its terms before and after the change.

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_rating::body::bill::{BillBody, Line, LineKind};
use reckoner_rating::input::{FoldError, FoldInput};
use reckoner_rating::invoicing::difference::further;
use reckoner_rating::plans::advance_charges::advance_increase;
use reckoner_terms::contract::Contract;

use super::rater::Rater;

/// The price of a change, in the currency of its payer's bill.
#[derive(Clone, Debug)]
pub struct Quote {
    pub due: Money,
    /// The increase of the charges for usage that is already counted.
    pub usage_due: Option<Money>,
    /// The sum of the cycle's bills before and after the change, without its credit notes.
    pub estimates: [Money; 2],
    pub currency: Currency,
    pub payer: Option<AccountId>,
}

impl<'a> Rater<'a> {
    /// Prices the change of subscription `id` on a local `day`. `changed` are the terms after it, and `earlier` the
    /// cycle's documents.
    pub fn quote(
        self,
        changed: &'a Contract,
        earlier: &[BillBody],
        (id, day): (&str, Timestamp),
    ) -> Result<Quote, FoldError> {
        let FoldInput { hierarchy, cycle, catalogue, .. } = self.input;
        let subscription = changed.plans().find(|(known, _)| known.id.as_str() == id);
        let payer = subscription.and_then(|(subscription, _)| hierarchy.payer_of(subscription.who.account(), cycle));
        let exchange = payer.and_then(|payer| changed.exchange(payer, cycle, &hierarchy.calendar));
        let exchange = payer.and_then(|payer| self.input.settled.get(payer)).cloned().unwrap_or(exchange);
        let sum = |bills: &[BillBody], amount: fn(&BillBody) -> i128| {
            bills.iter().filter(|bill| Some(&bill.payer) == payer).map(amount).sum::<i128>()
        };

        let after = Rater::new(FoldInput { contract: Some(changed), ..self.closing_input() }, self.now);
        let totals = |rater: &Rater<'_>| {
            let input = rater.closing_input();
            let bills = rater.rate(&input)?.bills;
            let (estimate, listed) = (sum(&bills, |bill| bill.payable.0), sum(&bills, usage_at_list_prices));
            // An amount that a credit note has returned does not come back a second time.
            let withheld = sum(&further(&input, bills, earlier)?, |bill| bill.already_refunded.0);
            Ok::<_, FoldError>([estimate + withheld + sum(earlier, |bill| bill.already_refunded.0), listed, withheld])
        };
        let (old, new) = (totals(&self)?, totals(&after)?);
        let [estimate, listed, withheld] = std::array::from_fn(|at| new[at] - old[at]);

        let without_usage =
            |rater: &Rater<'_>| rater.rate(&rater.input).map(|standing| sum(&standing.bills, |bill| bill.payable.0));
        let usage_due = match listed > 0 {
            true => Some(Money((estimate - withheld - without_usage(&after)? + without_usage(&self)?).max(0))),
            false => None,
        };

        // An end credits the add-ons too, if the same payer has paid for them.
        let plans = changed.plans().map(|(plan, _)| plan);
        let affected =
            plans.filter(|plan| plan.ends_with(id) && hierarchy.payer_of(plan.who.account(), cycle) == payer);
        let ids = Vec::from_iter(affected.map(|plan| plan.id.as_str()));
        let ((input, before), (_, after)) = (self.into_expanded(), after.into_expanded());
        Ok(Quote {
            due: Money(advance_increase(input, [before, after], (&ids, day))? + withheld),
            usage_due,
            estimates: [old[0], new[0]].map(Money),
            currency: exchange.map_or(catalogue.currency, |exchange| exchange.to),
            payer: payer.cloned(),
        })
    }
}

fn usage_at_list_prices(bill: &BillBody) -> i128 {
    let is_counted = |line: &&Line| line.kind() == LineKind::Usage && line.quantity.is_some();
    bill.lines.iter().filter(is_counted).map(|line| line.amount.0).sum()
}
