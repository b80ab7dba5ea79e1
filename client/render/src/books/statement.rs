//! A payer's statement of account. It omits write-offs, which forgive nothing.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::proto::StatementLine;

use super::entry::Entry;
use super::open_items::histories;
use super::period::DayRange;
use super::transactions::statement_kind;

/// The lines for all entries of one payer.
pub fn statement_lines(entries: &[Entry], period: DayRange) -> Vec<StatementLine> {
    let mut lines = Vec::new();
    for history in histories(entries) {
        let (currency, references) = (history.currency, history.references());
        let visible = entries.iter().filter(|entry| entry.day() <= period.last).filter_map(|entry| {
            let (amount, _) = entry.receivable().filter(|(_, own)| *own == currency)?;
            Some(((entry.day(), entry.id.1), (entry, statement_kind(entry)?, amount)))
        });
        let mut earlier = BTreeMap::from_iter(visible);
        let within = earlier.split_off(&(period.first, 0));
        let mut balance = Money(earlier.values().map(|(.., amount)| amount.0).sum());
        let line = |kind: &str, day: Day, balance: Money| StatementLine {
            currency: currency.to_string(),
            date: day.to_string(),
            kind: kind.to_owned(),
            balance: balance.digits(currency),
            ..StatementLine::default()
        };

        lines.push(line("opening_balance", period.first, balance));
        for (entry, kind, amount) in within.into_values() {
            balance.0 += amount.0;
            let due = if let EventKind::BillIssued { due, .. } = entry.event.kind {
                due
            } else {
                entry.value_date.filter(|_| kind == "imported_balance")
            };
            lines.push(StatementLine {
                reference: entry.document().or_else(|| references.get(&entry.id.1).cloned()).unwrap_or_default(),
                due: due.filter(|_| amount > Money::ZERO).map(|day| day.to_string()).unwrap_or_default(),
                amount: amount.digits(currency),
                ..line(kind, entry.day(), balance)
            });
        }
        lines.push(line("closing_balance", period.last, balance));
    }
    lines
}
