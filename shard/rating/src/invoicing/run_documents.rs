//! The steps from a cycle's usage to the documents of one run: rate it, subtract its earlier bills, choose the lines
//! that are due, and apply its credit notes.

use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::pricing::order::Stage;
use reckoner_terms::balance::{BalanceKey, BalanceKind};

use super::choose::purchases;
use super::credited_usage::{list_removed_usage, without_new_corrections};
use super::cycle::post;
use super::difference::{after, differences, further, hash_of, is_issued};
use super::kind::{Kind, Void};
use crate::adjustments::liability::with_liabilities;
use crate::adjustments::refund::limit_bills;
use crate::body::bill::{BillBody, Line, Source, drawn};
use crate::clauses::deficit::invoiced_overdrafts;
use crate::fold::fold;
use crate::input::{FoldError, FoldInput};
use crate::open_items::balances::amount_of;
use crate::open_items::credits::has_credits;
use crate::open_items::further_bill::postings_elsewhere;
use crate::open_items::invoiced::credited_amounts;
use crate::plans::plan_purchases::{plan_purchases, purchases_with};

/// [`fold`], or a function with the same results that keeps its memory.
pub type Fold<'a> = &'a mut dyn FnMut(&FoldInput<'_>) -> Result<Vec<BillBody>, FoldError>;

/// A close, an estimate or a bill run.
#[derive(Clone, Copy)]
pub struct RatingRun<'a> {
    pub kind: Kind,
    /// The cycle's documents that stay valid.
    pub earlier: &'a [BillBody],
    /// The request and the cancelled documents, if the run is a void.
    pub void: Option<(&'a Void, &'a [BillBody])>,
    /// The machine version that applies the credit notes.
    pub credit_rules: Rules,
    /// See [`crate::body::bill::Difference::absorbs_credits`].
    pub absorbs_credits: bool,
}

impl RatingRun<'_> {
    /// The new bills by payer, followed by the credit notes that a void issues again. Also returns the number of series
    /// without a price.
    pub fn documents(self, input: FoldInput<'_>, fold_cycle: Fold<'_>) -> Result<(Vec<BillBody>, u32), FoldError> {
        let RatingRun { kind, earlier, credit_rules, .. } = self;
        let voided = self.void.filter(|_| credit_rules.has_open_items()).map_or(&[][..], |(_, voided)| voided);
        let mut input = after(input, earlier);
        if kind == Kind::Purchase && !input.rules.invoices_top_ups_singly {
            let chosen = || purchases(&input, further(&input, fold(&input)?, earlier)?, input.local_until());
            return Ok((plan_purchases(&input, earlier).unwrap_or_else(chosen)?, 0));
        }
        let of_valid_documents = input.drawn.clone();
        if credit_rules != input.rules || !voided.is_empty() {
            input.credited = credited_amounts(in_issued_order(earlier, voided, input.rules).into_iter(), input.rules);
            input.overdrafts = invoiced_overdrafts(earlier.iter().chain(voided));
            remember_postings(&mut input, voided);
        }

        let (mut bills, unpriced) = match kind {
            Kind::Purchase => (self.purchases(&input)?, 0),
            _ => {
                let mut whole = fold_cycle(&input)?;
                if kind == Kind::Reissue
                    && repeats_cycle(&input, &whole, earlier.iter().chain(voided))
                    && changes_draws(&input, &whole)
                {
                    whole = fold(&FoldInput { keeps_draws: true, ..input.clone() })?;
                }
                let unpriced = whole.iter().map(|body| body.unpriced.len() as u32).sum();
                let mut bills = differences(&input, whole, (earlier, &hash_of))?;
                list_removed_usage(&input, &mut bills);
                (bills, unpriced)
            }
        };
        let uncorrected = match self.absorbs_credits.then(|| without_new_corrections(&input, earlier)).flatten() {
            Some(input) => differences(&input, fold(&input)?, (earlier, &hash_of))?,
            None => Vec::new(),
        };
        input.drawn = of_valid_documents;
        for difference in bills.iter_mut().filter(|_| self.absorbs_credits).flat_map(|bill| &mut bill.difference) {
            difference.absorbs_credits = true;
        }
        let notes = limit_bills(&input, (&mut bills, &uncorrected), (earlier, voided), credit_rules)?;
        let mut documents = with_liabilities(&input, bills, voided)?;
        let credited_payer = self.void.filter(|_| !notes.is_empty()).map(|(void, _)| &void.payer);
        documents.retain(|body| is_issued(body) || Some(&body.payer) == credited_payer);

        let replacement = documents.iter().position(|bill| Some(&bill.payer) == credited_payer);
        if let Some((at, (void, _))) = replacement.zip(self.void) {
            let mut open = documents[at].payable;
            for note in notes {
                let mut posted = postings_elsewhere(&input);
                input
                    .drawn
                    .iter()
                    .chain(&drawn(&documents, |_| true))
                    .for_each(|(key, amount)| post(&mut posted, key, *amount));
                let note = note.issue((&documents[at], void.new_bill()), open, &posted);
                let note = note.ok_or_else(|| FoldError::Overflow { what: "a reissued credit note".to_owned() })?;
                open.0 += note.payable.0;
                documents.push(note);
            }
        }
        Ok((documents, unpriced))
    }

    /// A top-up alone gets an invoice with nothing else on it, so that no pending credit lowers its amount.
    fn purchases(self, input: &FoldInput<'_>) -> Result<Vec<BillBody>, FoldError> {
        let subtract = |bodies| differences(input, bodies, (self.earlier, &hash_of));
        let Some(bills) = purchases_with(input, self.earlier, &subtract) else {
            return purchases(input, subtract(fold(input)?)?, input.local_until());
        };
        let at_once = Vec::from_iter(
            input
                .contract
                .iter()
                .flat_map(|contract| &contract.subscriptions)
                .filter(|subscription| subscription.at_once),
        );
        let is_bought_fee = |line: &Line| {
            let Source::Fee { subscription: id, .. } = &line.source else { return false };
            let plan = id.as_str().rsplit_once('/').map(|(plan, _)| plan);
            at_once.iter().any(|subscription| subscription.id == *id || Some(subscription.id.as_str()) == plan)
        };
        let (mut bills, top_ups): (Vec<_>, Vec<_>) =
            bills?.into_iter().partition(|bill| bill.lines.iter().any(is_bought_fee));
        bills.extend(purchases(input, top_ups, input.local_until())?);
        bills.sort_by(|one, other| one.payer.cmp(&other.payer));
        Ok(bills)
    }
}

/// Puts each `voided` bill back after the bills that it was the difference to. The amounts that credit notes cover
/// depend on the order in which bills have withheld and released them.
fn in_issued_order<'b>(valid: &'b [BillBody], voided: &'b [BillBody], rules: Rules) -> Vec<&'b BillBody> {
    if !rules.undoes_corrections || !valid.iter().chain(voided).any(has_credits) {
        return valid.iter().chain(voided).collect();
    }
    let mut all = Vec::from_iter(valid.iter().map(|body| (hash_of(body), body)));
    for body in voided {
        let before = body.difference.as_ref().map_or(&[][..], |difference| &difference.earlier);
        let after_those = all.iter().rposition(|(hash, _)| before.contains(hash)).map_or(0, |at| at + 1);
        all.insert(if body.refund.is_some() { all.len() } else { after_those }, (hash_of(body), body));
    }
    all.into_iter().map(|(_, body)| body).collect()
}

/// Whether a void rates the `whole` cycle with the documents and the usage that its `documents` had. A balance that
/// has become free since the close must then not change the total.
fn repeats_cycle<'b>(input: &FoldInput<'_>, whole: &[BillBody], documents: impl Iterator<Item = &'b BillBody>) -> bool {
    let bills = Vec::from_iter(documents.filter(|bill| bill.refund.is_none()));
    let usage = |bill: &BillBody| -> i128 {
        bill.rated_lines().iter().filter(|line| line.stage == Stage::Usage).map(|line| line.amount.0).sum()
    };
    let terms = (input.rules.machine, input.catalogue.hash, input.contract.map(|contract| contract.hash));
    let has_same_terms = |bill: &&BillBody| {
        (bill.machine, bill.catalogue.hash, bill.contract.as_ref().map(|version| version.hash)) == terms
    };
    input.rules.voids_keep_draws
        && bills.iter().filter(|bill| bill.until.is_none()).all(has_same_terms)
        && bills.iter().map(|bill| usage(bill)).sum::<i128>() == whole.iter().map(usage).sum::<i128>()
}

/// Whether the `whole` cycle uses another amount of any balance than its documents did.
fn changes_draws(input: &FoldInput<'_>, whole: &[BillBody]) -> bool {
    use BalanceKind::{Credit, Discount, Forfeited, Prepayment};
    let new = drawn(whole, |_| true);
    let keys = new.keys().chain(input.drawn.keys());
    keys.filter(|key| matches!(key.kind, Credit | Discount | Prepayment | Forfeited))
        .any(|key| amount_of(&new, key) != amount_of(&input.drawn, key))
}

/// Rating depends on what the cycle has posted so far: later cycles may have used up a balance since, and a credit note
/// counts only for automatic credits that come after it. So the postings of `voided` documents still count, except for
/// the part of a balance that a corrected contract has removed.
fn remember_postings(input: &mut FoldInput<'_>, voided: &[BillBody]) {
    use BalanceKind::{Credit, Discount, Prepayment, Purchase};
    for (key, mut amount) in drawn(voided, |_| true) {
        if matches!(key.kind, Credit | Discount | Prepayment | Purchase) {
            let funder = BalanceKey { kind: if key.kind == Purchase { Prepayment } else { key.kind }, ..key.clone() };
            let whole = input
                .contract
                .iter()
                .flat_map(|contract| &contract.clauses)
                .find_map(|clause| clause.amount_of(&funder));
            // A correction of an earlier cycle can have drawn an amount that a later cycle returned.
            let [before, valid, later] =
                [&input.balances, &input.drawn, &input.drawn_later].map(|balances| amount_of(balances, &key).0);
            let used = (before + later.min(0)).max(0) + valid;
            amount = amount.min(Money((whole.unwrap_or_default().0 - used).max(0)));
        }
        post(&mut input.drawn, &key, amount);
    }
}
