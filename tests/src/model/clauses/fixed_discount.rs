//! An amount off the lines in scope, each cycle, or in all until it is used up.

use serde_json::Value;

use crate::model::balance::{name, of_payer};
use crate::model::draft::Draft;
use crate::model::exact::whole;
use crate::model::series::{number, text};

pub fn apply(draft: &mut Draft<'_>, clause: &Value) {
    for payer in draft.together(clause, "customer") {
        let balance = of_payer(&name("discount", text(&clause["id"], "")), payer.as_deref());
        let lasting = clause["lasting"] == true;
        let amount = number(&clause["amount"], "0");
        let left = if lasting { draft.left(&balance, draft.topped_up(&balance, clause)) } else { amount }.max(whole(0));
        let left = if lasting { draft.usable(left) } else { left };
        let items = draft.chosen(clause, payer.as_deref());
        let off = draft.take_off(clause, &items, left);
        if lasting {
            draft.post(&balance, off);
        }
    }
}
