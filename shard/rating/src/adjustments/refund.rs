//! Credit notes, and the limit that they put on later bills. This file chooses the rules by machine version: the
//! current ones are in `open_items`, and the older ones are frozen in `v2`.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::Rules;
use reckoner_core::pricing::fee::FeePart;

use super::returned::Successor;
use crate::body::bill::BillBody;
use crate::input::{FoldError, FoldInput};
use crate::invoicing::kind::Refund;
use crate::open_items::balances::Balances;
use crate::open_items::further_bill::{ReissuedNote, limit_bill};
use crate::open_items::{credit_note, credits};
use crate::plans::subscribed_fee::SubscribedFee;
use crate::v2;

pub use super::already_refunded::ALREADY_REFUNDED;
pub use crate::open_items::selection::{LineError, check_line, check_service};

/// The credit note for a bill, in its currency and limited to its open charges. `others` are the payer's other
/// documents of the cycle, oldest first, and `posted` has the postings of all documents. `None` if nothing is open.
///
/// # Errors
/// An amount is too large to be allocated to charges.
pub fn refund_under(
    machine: u32,
    billed: &BillBody,
    others: &[BillBody],
    posted: &Balances,
    asked: &Refund,
) -> Result<Option<BillBody>, FoldError> {
    let by_total = || Some(v2::credit_note::refund_under(machine, billed, others, posted, asked));
    let by_charge = || credit_note::issue(machine, billed, others, posted, asked);
    let note = match Rules::of(machine) {
        rules if !rules.has_open_items() => by_total(),
        rules if rules.limits_overflow_by_total => by_charge().or_else(by_total),
        _ => by_charge(),
    };
    note.ok_or_else(|| FoldError::TooLargeToCredit { payer: billed.payer.clone() })
}

/// Applies the credit notes of a cycle to its new `bills`. `earlier` are the cycle's documents that stay valid, and
/// `voided` those that the bills replace. If the bills absorb credit notes, `uncorrected` has them without their new
/// corrections, sorted by payer. Returns the credit notes to issue again.
pub(crate) fn limit_bills<'v>(
    input: &FoldInput<'_>,
    (bills, uncorrected): (&mut [BillBody], &[BillBody]),
    (earlier, voided): (&[BillBody], &'v [BillBody]),
    rules: Rules,
) -> Result<Vec<ReissuedNote<'v>>, FoldError> {
    let mut reissued = Vec::new();
    if !bills.iter().chain(earlier).chain(voided).any(credits::has_credits) {
        return Ok(reissued);
    }
    let mut by_payer: BTreeMap<&AccountId, Vec<&BillBody>> = BTreeMap::new();
    earlier.iter().for_each(|body| by_payer.entry(&body.payer).or_default().push(body));
    for bill in bills {
        let earlier = by_payer.remove(&bill.payer).unwrap_or_default();
        let voided = Vec::from_iter(voided.iter().filter(|body| body.payer == bill.payer));
        if rules != bill.rules()
            && let Some(difference) = &mut bill.difference
        {
            difference.credit_rules = Some(rules.machine);
        }
        if rules.has_open_items() {
            let uncorrected =
                uncorrected.binary_search_by_key(&&bill.payer, |other| &other.payer).map(|at| &uncorrected[at]);
            match limit_bill(input, (bill, uncorrected.ok()), &earlier, &voided) {
                Some(notes) => {
                    reissued.extend(notes);
                    continue;
                }
                None if rules.limits_overflow_by_total => {}
                None => return Err(FoldError::TooLargeToCredit { payer: bill.payer.clone() }),
            }
        }
        v2::further_bill::limit(bill, &earlier, input.catalogue)
            .ok_or_else(|| FoldError::Overflow { what: format!("the amount due from payer {}", bill.payer) })?;
    }
    Ok(reissued)
}

/// The fee to which rating itself transfers a credit note. The current rules move it after rating instead.
pub(crate) fn successor(
    input: &FoldInput<'_>,
    of_plan: &[SubscribedFee<'_>],
    returned: &FeePart,
    credit: (&AccountId, Money),
) -> Option<Successor> {
    (!input.rules.has_open_items()).then(|| v2::successor::successor(input, of_plan, returned, credit)).flatten()
}
