//! Begins the draft of each payer's bill with its usage lines, which the charges of the first stage become.

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::BalanceKind;
use smallvec::SmallVec;

use crate::body::bill::{Line, Source};
use crate::draft::Draft;
use crate::fold_memory::FoldMemory;
use crate::input::FoldError;
use crate::usage::usage_stage::{Draw, PricedSeries, UsageCharges};

/// The drafts, sorted by payer. The charges are used up.
pub(crate) fn begin_drafts<'a>(
    used: &[PricedSeries<'a>],
    charged: &mut UsageCharges<'a>,
    with_unpriced: impl Iterator<Item = &'a AccountId>,
    memory: &mut FoldMemory,
) -> Result<Vec<Draft<'a>>, FoldError> {
    // Charges are large, so their positions are sorted: by series, and within one in the order in which they were made.
    let mut charges = std::mem::take(&mut charged.charges);
    let mut order: SmallVec<[(u32, u32); 32]> = charges.iter().map(|charge| charge.item as u32).zip(0..).collect();
    order.sort_unstable_by_key(|(item, position)| u64::from(*item) << 32 | u64::from(*position));

    let (mut drafts, mut rest, mut at) = (empty_drafts(used, &order, memory), &order[..], 0);
    for (index, used) in used.iter().enumerate() {
        let own;
        (own, rest) = rest.split_at(rest.iter().take_while(|(item, _)| *item as usize == index).count());
        if own.is_empty() && (!used.measured.is_used() || charged.dropped.contains_key(&index)) {
            continue;
        }
        if !std::ptr::eq(drafts[at].payer, used.payer) {
            at = Draft::index_of(used.payer, &mut drafts);
        }
        let draft = &mut drafts[at];
        let item = draft.begin(index);
        for (_, position) in own {
            let charge = &mut charges[*position as usize];
            draft.add_with(item, || Line {
                id: 0,
                stage: Stage::Usage,
                item: None,
                source: std::mem::replace(&mut charge.source, Source::Rounding),
                quantity: charge.quantity.map(Quantity),
                rate: charge.rate,
                amount: Money(charge.amount),
                pool: charge.pool,
                slice: None,
            })?;
        }
    }
    memory.rating.charges.put(charges);
    drafts.retain(|draft| !draft.items.is_empty());

    // A payer without usage may still need a bill.
    for own in std::mem::take(&mut charged.returned) {
        draft_of(own.payer, &mut drafts).returned.push(own);
    }
    for payer in with_unpriced {
        draft_of(payer, &mut drafts).has_unpriced = true;
    }
    if !charged.draws.is_empty() {
        post_draws(&charged.draws, &mut drafts)?;
    }
    Ok(drafts)
}

/// A draft for each payer, with room for its series and their charges. `charges` are sorted by their series.
fn empty_drafts<'a>(used: &[PricedSeries<'a>], charges: &[(u32, u32)], memory: &mut FoldMemory) -> Vec<Draft<'a>> {
    // Series of one payer mostly follow each other.
    let (mut sizes, mut rest, mut until) = (SmallVec::<[_; 2]>::new(), charges, 0);
    for run in used.chunk_by(|one, next| std::ptr::eq(one.payer, next.payer)) {
        until += run.len();
        let lines = rest.partition_point(|(item, _)| (*item as usize) < until);
        rest = &rest[lines..];
        sizes.push((run[0].payer, run.len(), lines));
    }
    sizes.sort_unstable();

    let mut drafts: Vec<Draft<'a>> = memory.drafts.take(1);
    for runs in sizes.chunk_by(|one, next| one.0 == next.0) {
        let (series, lines) = runs.iter().fold((0, 0), |sum, run| (sum.0 + run.1, sum.1 + run.2));
        drafts.push(memory.new_draft(runs[0].0, (series, lines)));
    }
    drafts
}

fn post_draws<'a>(draws: &[Draw<'a>], drafts: &mut Vec<Draft<'a>>) -> Result<(), FoldError> {
    // That a year is settled is noted also where its last cycle charges nothing: on any bill that there is.
    let is_note = |draw: &&Draw<'_>| draw.balance.kind == BalanceKind::PoolMinimum;
    let (notes, others): (Vec<_>, Vec<_>) = draws.iter().partition(is_note);
    for draw in &others {
        draft_of(draw.payer, drafts);
    }
    let any = drafts.first().map(|draft| draft.payer).or_else(|| notes.iter().map(|draw| draw.payer).min());
    for draw in others.into_iter().chain(notes) {
        let has_draft = drafts.binary_search_by(|draft| draft.payer.cmp(draw.payer)).is_ok();
        let draft = draft_of(if has_draft { draw.payer } else { any.unwrap_or(draw.payer) }, drafts);
        let overflow = || FoldError::Overflow { what: format!("balance {}", draw.balance) };
        draft.draw(&draw.balance, draw.before, draw.amount).ok_or_else(overflow)?;
    }
    Ok(())
}

fn draft_of<'a, 'd>(payer: &'a AccountId, drafts: &'d mut Vec<Draft<'a>>) -> &'d mut Draft<'a> {
    let at = Draft::index_of(payer, drafts);
    &mut drafts[at]
}
