//! A percentage that grows with what the period brought (docs/pricing/rules/discounts.md).

use serde_json::Value;

use super::bands::shares;
use super::year::{apply_tiers, tally, to_date};
use crate::model::draft::Draft;
use crate::model::exact::{Exact, Total as _, divided, rounded, whole};
use crate::model::rounding::SCALE;
use crate::model::series::text;

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.together(clause, "payer") {
        let mut items = draft.chosen(clause, payer.as_deref());
        let spend: Exact = items.iter().map(|item| draft.net(*item)).filter(|net| *net > whole(0)).total();
        let (model, bound) = (text(&clause["model"], "volume"), text(&clause["bound"], "lower"));
        let quantity = text(&clause["measure"], "spend") == "quantity";
        let measure =
            if quantity { items.iter().map(|item| &draft.items[*item].quantity).total() } else { spend.clone() };
        let of = if quantity { "units" } else { "spend" };
        let climbed = apply_tiers(draft, clause, of, payer.as_deref(), measure.clone());
        let parts = shares(&climbed.parts, &measure, clause, model, bound);
        // Measured in units, the bands divide the net amount like the units in them.
        let shares: Vec<Exact> = parts.iter().map(|(part, _)| part.clone()).collect();
        let amounts = if quantity { divided(&spend, &shares, SCALE).unwrap_or_default() } else { shares };
        items.retain(|item| draft.net(*item) > whole(0));
        let mut left: Vec<Exact> = items.iter().map(|item| draft.net(*item)).collect();
        let before = left.clone();
        for (amount, (_, percent)) in amounts.into_iter().zip(parts) {
            // A band takes its part of every item.
            let bases = crate::model::pool::parts(&amount, &left);
            left.iter_mut().zip(&bases).for_each(|(left, base)| *left -= base);
            let off = rounded(&(amount * percent / whole(100)), SCALE);
            draft.take_off_like(clause, &items, &bases, off);
        }
        for (item, spend) in items.iter().zip(before) {
            let off = &spend - draft.net(*item);
            tally(draft, clause, *item, (spend, off));
        }

        to_date(draft, clause, payer.as_deref(), -climbed.unseen(&measure));
    }
}
