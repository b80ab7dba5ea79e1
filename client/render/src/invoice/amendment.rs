//! Which earlier bills a bill changes. A credit note has to name them (Directive 2006/112/EC, article 219), on paper
//! and in exports alike. Reading those bills is up to `fetch`.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::{Money, Rate};
use reckoner_core::base::time::{CycleId, Period};
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::body::bill::{BalanceChange, BillBody, Line, LineKind, Source};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use reckoner_terms::document::tax::TaxRateDocument;

use super::issued::{AmendedBills, Invoice};

/// A look through a payer's bills, cycle by cycle from that of one bill backwards.
pub(super) struct AmendmentSearch<'i> {
    invoice: &'i Invoice,
    /// The lines that give days of a fee back, as long as no bill that charged those days is found.
    returned: Vec<&'i Line>,
    /// The payments of other cycles whose automatic credits it changes, as long as no bill that made them is found.
    payments: Vec<&'i BalanceKey>,
    /// The series whose charges it lowers, if the cycle has earlier bills.
    lowered: BTreeSet<&'i SeriesKey>,
    zero_rates: BTreeMap<String, TaxRateDocument>,
    /// The service periods on the bills whose charges or taxes it lowers.
    periods: BTreeMap<String, Period>,
    /// The recipient of the latest bill that charged what it changes.
    buyer: Option<BillToDocument>,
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
        let body = &invoice.body;
        let is_of_other_cycle = |posting: &&BalanceChange| {
            let is_earlier = posting.key.kind != BalanceKind::Shortfall && posting.before > Money::ZERO;
            body.refund.is_none() && posting.key.charged_in().is_some() && (is_earlier || posting.change < Money::ZERO)
        };
        // A document of an older release keeps the references that it was issued with.
        let (payments, lowered) = match body.credit_rules().prints_details {
            false => Default::default(),
            true => (
                body.balances.iter().filter(is_of_other_cycle).map(|posting| &posting.key).collect(),
                lowered_series(body),
            ),
        };
        AmendmentSearch {
            payments,
            lowered,
            zero_rates: BTreeMap::new(),
            periods: BTreeMap::new(),
            buyer: None,
            invoice,
            returned,
            found,
            regular: None,
            invoice_numbers: invoice.invoice_numbers.clone(),
        }
    }

    /// Whether the bills of a cycle can add anything. No fee is charged before the cycle in which its period begins.
    pub fn needs(&self, cycle: CycleId) -> bool {
        let first = |line: &&Line| Some(self.invoice.calendar.cycle_of(returned_period(line)?.from));
        let may_charge = |first| (first..=self.invoice.body.cycle).contains(&cycle);
        let has_payment = self
            .payments
            .iter()
            .filter_map(|key| key.charged_in())
            .any(|month| (month.previous()..=month).contains(&cycle));
        let is_own_cycle = cycle == self.invoice.body.cycle && (!self.lowered.is_empty() || self.lacks_zero_rate());
        let is_retaxed = cycle <= self.invoice.body.cycle
            && self.invoice.retaxed_services().iter().any(|service| !self.zero_rates.contains_key(*service));
        has_payment
            || is_retaxed
            || is_own_cycle
            || self.corrects(cycle)
            || self.may_replace(cycle)
            || self.returned.iter().filter_map(first).any(may_charge)
    }

    /// Whether any other cycle can add anything.
    pub fn needs_other_cycles(&self) -> bool {
        !self.payments.is_empty() || self.needs(self.invoice.body.cycle.previous())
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
            let has_paid = |key: &mut &BalanceKey| {
                bill.body
                    .balances
                    .iter()
                    .any(|posting| posting.key == **key && posting.change > Money::ZERO && posting.before.is_zero())
            };
            let has_payment = self.payments.extract_if(.., has_paid).count() > 0;
            let is_own_cycle = bill.body.cycle == body.cycle && bill.body.refund.is_none();
            let is_lowered = is_own_cycle && bill.body.items.iter().any(|item| self.lowered.contains(&item.series));
            if is_lowered {
                self.add_periods(bill);
            }
            let is_amended = has_usage || has_payment || is_lowered || self.returned.len() < open;
            if is_amended {
                self.found.push(bill.number.clone());
                self.buyer = self.buyer.take().or_else(|| bill.bill_to().cloned());
            }
            for (service, name) in zero_rate_lines(&bill.body) {
                self.zero_rates.extend(bill.zero_rate(name).map(|rate| (service.to_owned(), rate.clone())));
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
        let (zero_rates, periods, buyer) = (self.zero_rates, self.periods, self.buyer);
        (AmendedBills { all, original, zero_rates, periods, buyer, ..AmendedBills::default() }, self.invoice_numbers)
    }

    fn add_periods(&mut self, bill: &Invoice) {
        for (line, item) in bill.body.rated_lines().iter().filter_map(|line| Some((line, bill.body.item(line)?))) {
            let period = match (&line.source, line.kind()) {
                (Source::Fee { part, .. }, _) => *part,
                (_, LineKind::Usage | LineKind::Fee) => bill.calendar.period(bill.body.cycle),
                _ => continue,
            };
            let all = self.periods.entry(item.series.service.clone()).or_insert(period);
            *all = Period { from: all.from.min(period.from), until: all.until.max(period.until) };
        }
    }

    /// A credit note has the contract of its bill, but the taxes that a later bill has given to the charges.
    fn lacks_zero_rate(&self) -> bool {
        zero_rate_lines(&self.invoice.body).any(|(_, name)| self.invoice.zero_rate(name).is_none())
    }

    fn may_replace(&self, cycle: CycleId) -> bool {
        matches!(&*self.invoice.kind, "reissue" | "purchase" | "interim") && cycle == self.invoice.body.cycle
    }

    fn corrects(&self, cycle: CycleId) -> bool {
        self.invoice.kind == "correction" && cycle == self.invoice.body.cycle
    }
}

/// The service and the name of each tax line with a rate of 0.
fn zero_rate_lines(body: &BillBody) -> impl Iterator<Item = (&str, &str)> {
    body.lines.iter().filter(|line| line.kind() == LineKind::Tax && line.rate == Some(Rate::ZERO)).filter_map(|line| {
        let Source::Clause { text, .. } = &line.source else { return None };
        Some((body.item(line)?.series.service.as_str(), &**text))
    })
}

/// Taxes count by rate, so that a change of rate names the bills that had the old one. A tax that is only rounded anew
/// lowers either its net or its gross amount, but not both, and counts only on a credit note.
fn lowered_series(body: &BillBody) -> BTreeSet<&SeriesKey> {
    let mut sums = BTreeMap::<_, i128>::new();
    for line in body.lines.iter().take_while(|_| body.difference.is_some() && body.refund.is_none()) {
        let rate = line.rate.filter(|_| line.kind() == LineKind::Tax);
        if let Some(item) = body.item(line).filter(|_| line.kind() != LineKind::InPrices) {
            *sums.entry((&item.series, rate)).or_default() += match &line.source {
                Source::Clause { base, .. } if rate.is_some() && body.payable >= Money::ZERO => {
                    base.0.max(base.0 + line.amount.0)
                }
                _ => line.amount.0,
            };
        }
    }
    sums.into_iter().filter(|(_, sum)| *sum < 0).map(|((series, _), _)| series).collect()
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
