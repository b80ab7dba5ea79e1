//! Which earlier bills a bill changes. A credit note has to name them (Directive 2006/112/EC, article 219), on paper
//! and in exports alike. Reading those bills is up to `fetch`.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_shard::base::money::Money;
use reckoner_shard::base::time::{CycleId, Period};
use reckoner_shard::billing::bill::{Line, Source};
use reckoner_shard::usage::series::SeriesKey;

use super::issued::{AmendedBills, Invoice};

/// A look through a payer's bills, cycle by cycle from that of one bill backwards.
pub(super) struct AmendmentSearch<'i> {
    invoice: &'i Invoice,
    /// The lines that give days of a fee back, as long as no bill that charged those days is found.
    returned: Vec<&'i Line>,
    /// The numbers of the bills that charged what it changes.
    found: Vec<String>,
    /// Of a correction: the bill of its cycle's close, or else the last that is neither a correction nor a refund.
    regular: Option<String>,
    /// The invoice numbers of the bill and of the earlier bills seen so far, by id.
    invoice_numbers: BTreeMap<String, String>,
}

impl<'i> AmendmentSearch<'i> {
    pub fn of(invoice: &'i Invoice) -> AmendmentSearch<'i> {
        let lines = &invoice.body.lines;
        let is_open = |line: &&Line| {
            !invoice.body.is_void() && returned_period(line).is_some() && !lines.iter().any(|own| charges(own, line))
        };
        let (returned, found) = (lines.iter().filter(is_open).collect(), Vec::from_iter(invoice.refunded()));
        AmendmentSearch { invoice, returned, found, regular: None, invoice_numbers: invoice.invoice_numbers.clone() }
    }

    /// Whether the bills of a cycle can add anything. No fee is charged before the cycle in which its period begins.
    pub fn needs(&self, cycle: CycleId) -> bool {
        let first = |line: &&Line| Some(self.invoice.calendar.cycle_of(returned_period(line)?.from));
        let may_charge = |first| (first..=self.invoice.body.cycle).contains(&cycle);
        self.corrects(cycle) || self.may_replace(cycle) || self.returned.iter().filter_map(first).any(may_charge)
    }

    /// Takes in the bills of one cycle, of any payers and in any order.
    pub fn look_at(&mut self, bills: &[Invoice]) {
        let Invoice { body, number, .. } = self.invoice;
        let is_earlier = |own: &&Invoice| own.body.payer == body.payer && order(&own.number) < order(number);
        let mut earlier: Vec<&Invoice> = bills.iter().filter(is_earlier).collect();
        earlier.sort_by(|one, other| order(&other.number).cmp(&order(&one.number)));

        self.invoice_numbers.extend(earlier.iter().flat_map(|own| own.invoice_numbers.clone()));

        // A reissued bill is issued together with the credit notes of the bills that it replaces.
        let notes =
            earlier.iter().filter(|own| self.may_replace(own.body.cycle) && own.issued_at == self.invoice.issued_at);
        let replaced: Vec<String> = notes.filter_map(|own| own.refunded()).collect();
        self.found.extend(replaced);
        let voided: Vec<String> =
            earlier.iter().filter(|own| own.body.is_void()).filter_map(|own| own.refunded()).collect();
        earlier.retain(|own| !voided.contains(&own.number) && !matches!(&*own.kind, "void" | "one_off"));

        let used: BTreeSet<&SeriesKey> =
            body.items.iter().filter(|item| item.meter.is_some()).map(|item| &item.series).collect();

        // Days belong to the latest bill that charged them, and usage to every bill that has its series.
        for bill in earlier {
            let (open, is_corrected) = (self.returned.len(), self.corrects(bill.body.cycle));
            self.returned.retain(|line| !bill.body.lines.iter().any(|own| charges(own, line)));
            let has_usage = is_corrected && bill.body.items.iter().any(|item| used.contains(&item.series));
            if has_usage || self.returned.len() < open {
                self.found.push(bill.number.clone());
            }
            let is_regular = !matches!(&*bill.kind, "correction" | "refund");
            if is_corrected
                && is_regular
                && (self.regular.is_none() || matches!(&*bill.kind, "anniversary" | "reissue"))
            {
                self.regular = Some(bill.number.clone());
            }
        }
    }

    pub fn finish(self) -> (AmendedBills, BTreeMap<String, String>) {
        let original = self.found.iter().min_by_key(|own| order(own)).or(self.regular.as_ref()).cloned();
        let mut all: Vec<String> = self.found.into_iter().chain(self.regular).collect();
        all.sort_by(|one, other| order(one).cmp(&order(other)));
        all.dedup();
        (AmendedBills { all, original }, self.invoice_numbers)
    }

    fn may_replace(&self, cycle: CycleId) -> bool {
        matches!(&*self.invoice.kind, "reissue" | "purchase" | "interim") && cycle == self.invoice.body.cycle
    }

    fn corrects(&self, cycle: CycleId) -> bool {
        self.invoice.kind == "correction" && cycle == self.invoice.body.cycle
    }
}

/// The period of the fee that a line gives days of back.
fn returned_period(line: &Line) -> Option<&Period> {
    match &line.source {
        Source::Fee { of, .. } if line.amount < Money::ZERO => Some(of),
        _ => None,
    }
}

/// Whether a line charges days of the fee that `returned` gives back.
fn charges(line: &Line, returned: &Line) -> bool {
    match (&line.source, &returned.source) {
        (
            Source::Fee { fee, subscription, part, .. },
            Source::Fee { fee: its_fee, subscription: its, part: days, .. },
        ) => line.amount > Money::ZERO && (fee, subscription) == (its_fee, its) && part.overlaps(days),
        _ => false,
    }
}

/// Orders the numbers of one payer's bills, which get longer after 9999.
fn order(number: &str) -> (usize, &str) {
    (number.len(), number)
}
