//! Finds the gain or loss when a payment or a credit settles an invoice that was booked at another exchange rate,
//! and when a payment reaches the bank on another day than it was recorded for.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_ledger::journal::{RECEIVABLE, clearing};
use reckoner_ledger::ledger::ItemKey;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::error::Error;

use super::entry::Entry;
use super::exchange::RateSource;
use super::journal_file::JournalOptions;
use super::lots::{Lot, LotChanges};
use super::open_items::histories;
use super::period::DayRange;
use super::transactions::{Transaction, of_exchange_difference};

/// The receivable of one payer in one currency.
#[derive(Default)]
struct Receivable {
    debts: BTreeMap<ItemKey, Lot>,
    /// Payments, credits and cash refunds that are not matched yet, oldest first.
    unmatched: Vec<Lot>,
}

/// The exchange differences of a slot in a period. `bills` has the rates of bills, by the numbers of their entries.
pub(super) fn exchange_differences<'e>(
    entries: &'e [Entry],
    (options, period): (&JournalOptions, DayRange),
    bills: &BTreeMap<u64, RateSource>,
) -> Result<Vec<(&'e Entry, Transaction)>, Error> {
    let (Some(conversion), mut all) = (&options.conversion, Vec::new()) else { return Ok(Vec::new()) };
    for history in histories(entries).into_iter().filter(|history| options.converts_from(history.currency)) {
        let matches = matches(&history.entries, history.currency, bills);
        for (entry, moved) in matches.into_iter().filter(|(entry, _)| period.contains(entry.day())) {
            let gain = moved.value(history.currency, conversion)?;
            all.push((
                entry,
                of_exchange_difference(entry, (RECEIVABLE, gain), [conversion.currency, history.currency]),
            ));
        }
    }

    let mut recorded_on = BTreeMap::new();
    for entry in entries {
        match entry.event.kind {
            EventKind::Payment(ref payment) => _ = recorded_on.insert(payment.id, entry.date),
            EventKind::Banked { payment, route, amount, currency }
                if period.contains(entry.day()) && options.converts_from(currency) =>
            {
                let value = |day| conversion.convert((amount, currency), RateSource::of_day(day));
                let gain = Money(value(entry.date)?.0 - value(*recorded_on.get(&payment).unwrap_or(&entry.date))?.0);
                all.push((
                    entry,
                    of_exchange_difference(entry, (clearing(route), gain), [conversion.currency, currency]),
                ));
            }
            _ => (),
        }
    }
    Ok(all)
}

/// The matches that each change of a payer's ledger has made, with the last entry of the change that is booked.
fn matches<'e>(
    entries: &[&'e Entry],
    currency: Currency,
    bills: &BTreeMap<u64, RateSource>,
) -> Vec<(&'e Entry, LotChanges)> {
    let (mut receivable, mut all) = (Receivable::default(), Vec::new());
    for change in entries.chunk_by(|one, next| (one.event.at, one.date) == (next.event.at, next.date)) {
        let (mut moved, mut cause) = (LotChanges::default(), change[0]);
        for entry in change {
            let Some((open, _)) = entry.receivable().filter(|(_, of_entry)| *of_entry == currency) else { continue };
            let source = bills.get(&entry.id.1).copied().unwrap_or(RateSource::of_day(entry.date));
            receivable.add(entry, Lot { open, source });
            cause = entry;
        }
        for (item, open) in change.iter().filter_map(|entry| entry.open_amount()) {
            receivable.set_open(item, open, &mut moved);
        }
        receivable.net_unmatched(&mut moved);
        all.extend((!moved.is_empty()).then_some((cause, moved)));
    }
    all
}

impl Receivable {
    fn add(&mut self, entry: &Entry, lot: Lot) {
        let item = match &entry.event.kind {
            EventKind::BillIssued { number, .. } if lot.open > Money::ZERO => ItemKey::Bill(*number),
            EventKind::Opening { name, .. } if lot.open > Money::ZERO => ItemKey::Opening(name.clone()),
            _ => return self.unmatched.push(lot),
        };
        self.debts.insert(item, lot);
    }

    /// The feed does not say which payment has changed a debt. The newest one is its usual cause.
    fn set_open(&mut self, item: &ItemKey, open: Money, moved: &mut LotChanges) {
        let Some(debt) = self.debts.get_mut(item) else { return };
        for lot in self.unmatched.iter_mut().rev() {
            let missing = open.0 - debt.open.0;
            if missing != 0 && missing.signum() == lot.open.0.signum() {
                let part = missing.signum() * missing.abs().min(lot.open.0.abs());
                moved.transfer(lot, debt, Money(part));
            }
        }
    }

    /// A cash refund clears the credit that it pays out.
    fn net_unmatched(&mut self, moved: &mut LotChanges) {
        let mut left: Vec<Lot> = Vec::new();
        for mut lot in self.unmatched.drain(..) {
            while let Some(other) = left.last_mut().filter(|other| other.open.0.signum() == -lot.open.0.signum()) {
                let part = lot.open.0.signum() * lot.open.0.abs().min(other.open.0.abs());
                moved.transfer(&mut lot, other, Money(part));
                left.pop_if(|other| other.open.is_zero());
            }
            left.extend((!lot.open.is_zero()).then_some(lot));
        }
        self.unmatched = left;
    }
}
