//! Reads the credit notes of one payer and cycle: as they were issued, and as further bills have moved them since.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::rules::CreditRules;
use reckoner_terms::balance::BalanceKind;

use super::amounts::{Amounts, ByCharge, ChargeKey, MinorUnit, divide};
use super::balances::Balances;
use super::charges::{Charges, among_fees};
use super::fee_key::{FeeName, unmarked};
use crate::body::bill::BillBody;
use crate::body::codec::{body_hash, encode};

/// A credit note as it was issued. Its amounts are above zero.
#[derive(Clone, Default)]
pub(super) struct Note {
    pub amounts: Amounts,
    /// For each of its charges, the amount on the credited bill. The note never grows beyond it.
    pub billed: ByCharge,
}

#[derive(Default)]
pub(super) struct Credits {
    /// One for each credit note, in the same order.
    pub notes: Vec<Note>,
    /// The fees that were credited in full.
    pub in_full: BTreeSet<ChargeKey>,
    /// The amounts that count now.
    pub applied: Amounts,
    /// Their sum by the payables.
    pub gross: i128,
    /// The most that had moved to each charge when a bill withheld something. It is released if the charge rises again.
    pub withheld_gains: ByCharge,
}

/// Whether a document is a credit note, moves one, or sets one off against an automatic credit. It reads no lines, so
/// that it costs a bulk close nothing.
pub(crate) fn has_credits(body: &BillBody) -> bool {
    body.refund.is_some() || body.balances.iter().any(|posting| posting.key.kind == BalanceKind::Refunded)
}

impl Credits {
    pub fn of(bills: &[&BillBody], notes: &[&BillBody]) -> Option<Credits> {
        let mut credits = Credits::default();
        let Some(unit) = bills.first().map(|bill| MinorUnit::of(bill)) else { return Some(credits) };
        let hashes = Vec::from_iter(bills.iter().filter(|_| !notes.is_empty()).map(|bill| body_hash(&encode(bill))));
        let mut charges = BTreeMap::new();
        for body in notes {
            let refund = body.refund.as_ref()?;
            let position = hashes.iter().position(|hash| *hash == refund.body)?;
            if let Entry::Vacant(entry) = charges.entry(position) {
                entry.insert(Charges::of(&[bills[position]], &Balances::new())?);
            }
            let billed = &charges[&position];
            let amounts = match body.rules().credits {
                CreditRules::AverageTax => billed.amounts.prorated(-body.payable.0, unit),
                _ => credits.read_lines(body, &billed.fees)?,
            };
            let billed: ByCharge =
                amounts.nets().map(|(key, _)| (key.clone(), unit.round(billed.amounts.net_of(key)))).collect();
            if !body.rules().has_open_items() {
                let is_full = |(key, net): &(&ChargeKey, i128)| refund.left.is_zero() || *net >= billed[key];
                credits.in_full.extend(amounts.nets().filter(is_full).map(|(key, _)| key.clone()));
            }
            credits.applied.add(&amounts, 1);
            credits.gross = credits.gross.checked_sub(body.payable.0)?;
            credits.notes.push(Note { amounts, billed });
        }

        let (old, current): (Vec<&BillBody>, Vec<&BillBody>) =
            bills.iter().partition(|bill| !bill.credit_rules().has_open_items());
        credits.add_old_moves(&old, notes.iter().take_while(|note| !note.rules().has_open_items()).count(), unit)?;
        let (mut is_in_order, mut moved_in) = (true, ByCharge::new());
        for (bill, position) in current.into_iter().zip(old.len()..) {
            // After a void, a release can come before the bill that withholds its amount, and would pass for a gain.
            is_in_order &= bill.difference.as_ref().is_none_or(|difference| difference.earlier.len() <= position);
            if bill.already_refunded.0 > 0 {
                credits.note_withheld_gains(Some(&moved_in).filter(|_| !is_in_order));
            }
            let moves = credits.read_lines(bill, &BTreeMap::new())?;
            let losses: i128 = moves.nets().map(|(_, net)| (-net).max(0)).sum();
            moves.nets().for_each(|(key, net)| *moved_in.entry(key.clone()).or_default() += net.clamp(0, losses));
            credits.applied.add(&moves, 1);
            if let Some(difference) = bill.difference.as_ref().filter(|difference| difference.absorbs_credits) {
                // A note that a void has issued again already lacks that amount.
                let is_earlier =
                    |at: usize| notes[at].refund.iter().any(|note| difference.earlier.contains(&note.body));
                credits.absorb(&moves, is_earlier, unit);
            }
        }
        credits.gross = bills.iter().try_fold(credits.gross, |sum, bill| sum.checked_sub(bill.already_refunded.0))?;
        Some(credits)
    }

    /// Lowers some notes for good, oldest first, by the `changes` of their charges that are below zero.
    pub fn absorb(&mut self, changes: &Amounts, is_wanted: impl Fn(usize) -> bool, unit: MinorUnit) {
        for (key, change) in changes.nets() {
            let mut rest = unit.round(-change);
            for (_, note) in self.notes.iter_mut().enumerate().filter(|(at, _)| is_wanted(*at)) {
                let part = note.amounts.net_of(key).min(rest);
                if part > 0 {
                    let service = note.amounts.service(&key.0.service);
                    let mut nets = service.charges.clone();
                    *nets.entry(key.clone()).or_default() -= part;
                    (*service, rest) = (service.taxed(nets, &[], unit), rest - part);
                }
            }
        }
    }

    /// Records the present gains before a bill withholds them, up to their `limits` if there are any.
    fn note_withheld_gains(&mut self, limits: Option<&ByCharge>) {
        for (key, gain) in self.applied.minus(&self.issued()).nets() {
            let gain = limits.map_or(gain, |limits| gain.min(limits.get(key).copied().unwrap_or_default()));
            if gain > self.withheld_gains.get(key).copied().unwrap_or_default() {
                self.withheld_gains.insert(key.clone(), gain);
            }
        }
    }

    /// The sum of the credit notes as they were issued.
    pub fn issued(&self) -> Amounts {
        let mut sum = Amounts::default();
        self.notes.iter().for_each(|note| sum.add(&note.amounts, 1));
        sum
    }

    /// Older releases did not name the subscription, so their lines are divided among the `fees` of their items.
    fn read_lines(&mut self, body: &BillBody, fees: &BTreeMap<ChargeKey, ByCharge>) -> Option<Amounts> {
        let mut amounts = Amounts::default();
        amounts.add_lines(body, body.credit_lines().iter(), -1)?;
        for service in amounts.0.values_mut() {
            for (key, net) in std::mem::take(&mut service.charges) {
                self.in_full.extend(unmarked(&key));
                let key = unmarked(&key).unwrap_or(key);
                let parts = among_fees(&key, net, fees.get(&key).unwrap_or(&ByCharge::new()));
                parts.into_iter().for_each(|(key, part)| *service.charges.entry(key).or_default() += part);
            }
        }
        Some(amounts.map(|amount| MinorUnit::of(body).clean(amount)))
    }

    /// Older releases moved credit notes to any charge. The first `count` notes stay where those `bills` left them.
    fn add_old_moves(&mut self, bills: &[&BillBody], count: usize, unit: MinorUnit) -> Option<()> {
        if bills.iter().all(|bill| bill.difference.is_none()) {
            return Some(());
        }
        let (charges, mut issued) = (Charges::of(bills, &Balances::new())?, Amounts::default());
        self.notes[..count].iter().for_each(|note| issued.add(&note.amounts, 1));
        let mut moves = Amounts::default();
        for bill in bills {
            match bill.rules().credits {
                CreditRules::AverageTax => {
                    moves.add(&issued.prorated(bill.already_refunded.0.abs(), unit), -bill.already_refunded.0.signum())
                }
                _ => moves.add(&self.read_lines(bill, &charges.fees)?, 1),
            }
        }
        self.applied.add(&moves, 1);

        // Amounts that were only withheld can still be released, so they stay with their notes.
        let (gains, losses): (ByCharge, ByCharge) =
            moves.nets().map(|(key, net)| (key.clone(), net)).partition(|(_, net)| *net > 0);
        let moved = gains.values().sum::<i128>().min(-losses.values().sum::<i128>());
        for (key, mut loss) in divide(moved, &losses.into_iter().map(|(key, net)| (key, -net)).collect()) {
            for note in &mut self.notes[..count] {
                let part = note.amounts.net_of(&key).clamp(0, loss);
                note.amounts.add_net(&key, -part);
                loss -= part;
            }
        }
        if let Some(note) = self.notes[..count].last_mut() {
            gains.iter().for_each(|(key, gain)| note.amounts.add_net(key, *gain));
        }
        Some(())
    }

    /// Whether the credit of an `old` fee has already followed it to another plan. `moved` has the gains and losses of
    /// the other charges. Only a gain that their losses do not explain has come from this fee.
    pub fn has_left_plan(&self, old: FeeName<'_>, moved: &Amounts, unit: MinorUnit) -> bool {
        let is_successor =
            |key: &ChargeKey| FeeName::of(key).is_some_and(|fee| fee.succeeds(old) && !fee.has_plan_of(old));
        let notes = Vec::from_iter(self.notes.iter().filter(|note| note.billed.keys().any(is_successor)));
        let can_pass_on = |key: &ChargeKey| {
            FeeName::of(key).is_some_and(|fee| fee.has_subscription_of(old)) && !self.in_full.contains(key)
                || notes.iter().any(|note| note.billed.contains_key(key))
        };
        let counted = moved.nets().filter(|(key, net)| if *net > 0 { is_successor(key) } else { can_pass_on(key) });
        !unit.is_rounding(counted.map(|(_, net)| net).sum::<i128>().max(0))
    }
}

pub(super) fn notes_and_bills<'b>(documents: &[&'b BillBody]) -> (Vec<&'b BillBody>, Vec<&'b BillBody>) {
    documents.iter().partition(|body| body.refund.is_some())
}
