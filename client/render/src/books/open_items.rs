//! Follows the open amount of each of a payer's invoices through its entries.
//!
//! Before machine version 3, the feed did not record a partial payment's effect on an invoice. Such a payment counts as
//! unapplied until the invoice changes again.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::ItemKey;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::proto::PastOpenItem;

use super::entry::Entry;

/// The invoices that the text of one payment names.
const REFERENCES_MAX: usize = 20;

/// The history of one payer in one currency.
pub(super) struct PayerHistory<'e> {
    pub currency: Currency,
    /// All entries of the payer, in their order.
    pub entries: Vec<&'e Entry>,
    debts: BTreeMap<ItemKey, Debt<'e>>,
}

/// An invoice or an imported balance.
struct Debt<'e> {
    entry: &'e Entry,
    due: Day,
    amount: Money,
    /// Each change of its open amount, with its day.
    changes: Vec<(Day, i128)>,
}

/// The histories of all payers among a slot's entries.
pub(super) fn histories(entries: &[Entry]) -> Vec<PayerHistory<'_>> {
    let mut sorted = Vec::from_iter(entries.iter().filter(|entry| entry.event.payer.is_some()));
    sorted.sort_by_key(|entry| (entry.customer(), entry.payer()));
    let mut all = Vec::new();
    for of_payer in sorted.chunk_by(|one, next| (one.customer(), one.payer()) == (next.customer(), next.payer())) {
        let currencies = BTreeSet::from_iter(of_payer.iter().filter_map(|entry| Some(entry.receivable()?.1)));
        all.extend(currencies.into_iter().map(|currency| PayerHistory::new(of_payer, currency)));
    }
    all
}

/// The items of all payers that were open at the end of a day.
pub(super) fn open_items(entries: &[Entry], day: Day) -> Vec<PastOpenItem> {
    let mut rows = Vec::new();
    for history in histories(entries) {
        let ((debts, balance), currency) = (history.open_on(day), history.currency);
        let row = |kind: &str, open: Money| PastOpenItem {
            currency: currency.to_string(),
            customer: history.entries[0].customer().to_owned(),
            payer: history.entries[0].payer().to_owned(),
            kind: kind.to_owned(),
            open: open.digits(currency),
            ..PastOpenItem::default()
        };
        let rest = Money(balance.0 - debts.iter().map(|(_, open)| open.0).sum::<i128>());
        rows.extend(debts.into_iter().map(|(debt, open)| PastOpenItem {
            invoice: debt.entry.document().unwrap_or_default(),
            issued: debt.entry.date.to_string(),
            due: debt.due.to_string(),
            days_overdue: (day.0 - debt.due.0).max(0) as u32,
            amount: debt.amount.digits(currency),
            ..match debt.entry.event.kind {
                EventKind::BillIssued { .. } => row("invoice", open),
                EventKind::Opening { .. } => row("opening", open),
                _ => row("other", open),
            }
        }));
        rows.extend((!rest.is_zero()).then(|| row(if rest < Money::ZERO { "unapplied" } else { "other" }, rest)));
    }
    rows
}

impl<'e> PayerHistory<'e> {
    fn new(entries: &[&'e Entry], currency: Currency) -> PayerHistory<'e> {
        let mut debts = BTreeMap::new();
        for &entry in entries {
            let (key, due) = match &entry.event.kind {
                EventKind::BillIssued { number, due, .. } => (ItemKey::Bill(*number), *due),
                EventKind::Opening { name, .. } => (ItemKey::Opening(name.clone()), entry.value_date),
                // A backdated payment has settled the debt from its value date until the write-off is reversed.
                EventKind::WriteOff { item, amount, is_charge: false, .. } if amount.0 < 0 => {
                    let paid_on = entry.value_date.map_or(entry.day(), |day| day.max(entry.first_open_day));
                    let debt: Option<&mut Debt<'_>> = debts.get_mut(item);
                    debt.into_iter()
                        .for_each(|debt| debt.changes.extend([(paid_on, amount.0), (entry.day(), -amount.0)]));
                    continue;
                }
                _ => {
                    let change = entry.open_amount().and_then(|(item, open)| Some((debts.get_mut(item)?, open)));
                    change.into_iter().for_each(|(debt, open)| Debt::change_to(debt, open, entry.day()));
                    continue;
                }
            };
            if let Some((amount, _)) = entry.receivable().filter(|(amount, own)| amount.0 > 0 && *own == currency) {
                debts.insert(key, Debt { entry, due: due.unwrap_or(entry.day()), amount, changes: Vec::new() });
            }
        }
        PayerHistory { currency, entries: entries.to_vec(), debts }
    }

    /// The debts that were open at the end of a day with their open amounts, and the payer's balance.
    fn open_on(&self, day: Day) -> (Vec<(&Debt<'e>, Money)>, Money) {
        let booked = self.debts.values().filter(|debt| debt.entry.day() <= day);
        let mut open = Vec::from_iter(booked.map(|debt| (debt, debt.open_on(day))).filter(|(_, open)| open.0 > 0));
        open.sort_by_key(|(debt, _)| debt.due);
        let changes = self.entries.iter().filter(|entry| entry.day() <= day).filter_map(|entry| entry.receivable());
        (open, Money(changes.filter(|(_, currency)| *currency == self.currency).map(|(amount, _)| amount.0).sum()))
    }

    /// For each payment and write-off, by its number in the feed: the invoices that it names, or else those that
    /// changed with it.
    pub fn references(&self) -> BTreeMap<u64, String> {
        let mut all = BTreeMap::new();
        for change in self.entries.chunk_by(|one, next| (one.event.at, one.date) == (next.event.at, next.date)) {
            let changed = BTreeSet::from_iter(change.iter().filter_map(|entry| Some(entry.open_amount()?.0)));
            for entry in change.iter().filter(|entry| entry.receivable().is_some_and(|(_, own)| own == self.currency)) {
                let items: Vec<&ItemKey> = match &entry.event.kind {
                    EventKind::BillIssued { .. } | EventKind::Opening { .. } => continue,
                    EventKind::WriteOff { item, .. } => vec![item],
                    EventKind::Payment(payment) if !payment.covers.is_empty() => payment.covers.iter().collect(),
                    _ => changed.iter().copied().take(REFERENCES_MAX).collect(),
                };
                let numbers = items.into_iter().filter_map(|item| self.debts.get(item)?.entry.document());
                all.insert(entry.id.1, Vec::from_iter(numbers.take(REFERENCES_MAX)).join(" "));
            }
        }
        all
    }
}

impl Debt<'_> {
    fn open_on(&self, day: Day) -> Money {
        Money(self.amount.0 + self.changes.iter().filter(|change| change.0 <= day).map(|change| change.1).sum::<i128>())
    }

    /// A backdated payment cannot settle a debt before it was reopened, and a return cannot precede its payment.
    fn change_to(&mut self, open: Money, day: Day) {
        let change = open.0 - self.open_on(Day(i32::MAX)).0;
        let opposite = self.changes.iter().filter(|other| other.1.signum() != change.signum()).map(|other| other.0);
        self.changes.push((opposite.fold(day, Day::max), change));
    }
}
