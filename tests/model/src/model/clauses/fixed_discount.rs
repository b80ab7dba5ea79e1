//! An amount off the lines in scope, each cycle, or in all until it is used up.

use serde_json::Value;

use crate::model::balance::{name, of_payer};
use crate::model::draft::Draft;
use crate::model::exact::Total as _;
use crate::model::exact::whole;
use crate::model::refunds::of;
use crate::model::series::{number, text};

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.together(clause, "customer") {
        let balance = of_payer(&name("discount", text(&clause["id"], "")), payer.as_deref());
        let lasting = clause["lasting"] == true;
        let amount = number(&clause["amount"], "0");
        // A part that returns in this cycle can be used at once.
        let left =
            draft.topped_up(&balance, clause) - draft.used_before(&balance) - draft.used_later(&balance).max(whole(0));
        let left = left.max(of(draft.drawn, &balance)) - of(&draft.postings, &balance);
        let left = if lasting { draft.usable(left) } else { amount };
        let items = draft.chosen(clause, payer.as_deref());
        let before: Vec<_> = items.iter().map(|item| draft.net(*item)).collect();
        let most = draft.line_of(left).min(draft.usable(before.iter().map(|net| net.clone().max(whole(0))).total()));
        let parts = super::settled_amounts::divided(draft, clause, &items, &most);
        let off = parts.iter().total();
        items.iter().zip(parts).for_each(|(item, part)| draft.add(clause, *item, None, -part));
        if lasting {
            draft.post(&balance, off);
            for (item, before) in items.into_iter().zip(before) {
                draft.settled.push((item, balance.clone(), before - draft.net(item)));
            }
        }
    }
}
