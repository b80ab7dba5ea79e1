//! Computes the part of a report for some slots. The node reads the entries and the bills that the builder asks for.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_ledger::day::Day;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{BooksPartReply, BooksPartRequest, InvoiceRegisterRow};

use super::ended_fees::{Corrections, EndedFees, has_long_fee};
use super::entry::{BillDetail, Entry};
use super::exchange::RateSource;
use super::exchange_differences::exchange_differences;
use super::historical_rates::{Adjustment, HistoricalRates};
use super::journal_file::JournalOptions;
use super::journal_sums::JournalSums;
use super::open_items::{PayerHistory, histories, open_items};
use super::period::{DayRange, Locks, month_of};
use super::reconciliation::Reconciliation;
use super::revenue::{recurring_revenue, shares_of};
use super::sums::Sums;
use super::tax::TaxBasis;
use super::tax_sums::TaxSums;
use super::transactions::{self, booking_month};
use crate::export::face_value::{at_face_value, may_clear};
use crate::export::journal::bill_postings;
use crate::invoice::issued::Invoice;
use crate::invoice::summary::summary;

/// A day starts this much earlier or later in some time zone than in UTC, at most.
const ZONE_DAYS: i32 = 1;

/// The entries that a report needs.
#[derive(Clone, Copy, Debug)]
pub struct EntryRange {
    pub since: Timestamp,
    pub until: Timestamp,
    pub with_invoice_numbers: bool,
}

pub struct PartBuilder {
    period: DayRange,
    pub locks: Locks,
    report: Report,
    /// The bills whose revenue or exchange rates depend on earlier bills. They wait until all of their slot are read.
    waiting: Vec<(Entry, Invoice)>,
    reply: BooksPartReply,
}

/// The facts that a slot's bills leave for its later entries.
#[derive(Default)]
struct EarlierBills {
    fees: EndedFees,
    rates: HistoricalRates,
    /// The rate of each converted bill, by the number of its entry.
    sources: BTreeMap<u64, RateSource>,
}

enum Report {
    /// Revenue and recurring revenue, by currency, service, month of the invoice and month of the service.
    Revenue(Sums<(Currency, String, CycleId, CycleId), 2>),
    Tax(TaxSums),
    Receivables,
    Invoices,
    Journal(JournalSums),
    Reconciliation(Reconciliation),
}

impl PartBuilder {
    pub fn new(request: &BooksPartRequest) -> Result<PartBuilder, Error> {
        let (period, locks) = (request.period.parse()?, Locks::new(&request.locks)?);
        let report = match request.report.as_str() {
            "revenue" => Report::Revenue(Sums::default()),
            name @ ("tax" | "reverse_charge") => Report::Tax(TaxSums::new(request.basis.parse()?, name != "tax")),
            "receivables" => Report::Receivables,
            "invoices" => Report::Invoices,
            name @ ("journal" | "recorded_journal") => {
                let options = JournalOptions::new(&request.journal.clone().unwrap_or_default(), name != "journal")?;
                Report::Journal(JournalSums::new(options))
            }
            "reconciliation" => Report::Reconciliation(Reconciliation::new(period)),
            other => return Err(Error::invalid(format!("there is no report '{other:.40}'; use a newer node"))),
        };
        Ok(PartBuilder { period, locks, report, waiting: Vec::new(), reply: BooksPartReply::default() })
    }

    pub fn range(&self) -> EntryRange {
        let start = self.period.first.plus(-ZONE_DAYS).start();
        let (end, lock) = (self.period.last.plus(1 + ZONE_DAYS).start(), self.locks.locked_at(self.period.last));
        let lock = lock.unwrap_or(Timestamp::END);
        let (since, until, with_invoice_numbers) = match &self.report {
            Report::Revenue(_) => (Timestamp::FIRST, lock, false),
            Report::Tax(tax) => (start, if tax.basis == TaxBasis::InvoiceDate { end } else { lock }, false),
            Report::Receivables => (Timestamp::FIRST, lock, true),
            Report::Invoices => (start, end, true),
            Report::Journal(journal) if journal.options.is_as_recorded => (start, end, false),
            Report::Journal(journal) => (Timestamp::FIRST, lock, !journal.options.by_day),
            Report::Reconciliation(_) => (Timestamp::FIRST, Timestamp::END, false),
        };
        EntryRange { since, until, with_invoice_numbers }
    }

    /// Whether the bill of an entry has to be passed to [`PartBuilder::add_bill`].
    pub fn needs_bill(&self, entry: &Entry) -> bool {
        let (in_period, may_be_earlier) = (self.period.contains(entry.day()), entry.first_open_day <= self.period.last);
        match &self.report {
            Report::Revenue(_) | Report::Reconciliation(_) => may_be_earlier,
            Report::Tax(tax) => in_period || tax.basis == TaxBasis::ServicePeriod && entry.day() > self.period.last,
            Report::Receivables => false,
            Report::Invoices => self.period.contains(entry.date),
            Report::Journal(journal) if journal.options.is_as_recorded => in_period && entry.receivable().is_some(),
            Report::Journal(journal) => {
                let JournalOptions { when_earned, conversion, .. } = &journal.options;
                in_period || *when_earned || conversion.is_some() && entry.day() <= self.period.last
            }
        }
    }

    /// Whether the report books bills as the journal does.
    pub fn has_postings(&self) -> bool {
        matches!(self.report, Report::Revenue(_) | Report::Journal(_) | Report::Reconciliation(_))
    }

    /// Adds a bill, or returns it with the detail that it lacks for this report.
    pub fn add_bill(
        &mut self,
        entry: &Entry,
        invoice: Invoice,
        detail: BillDetail,
    ) -> Result<Option<(Invoice, BillDetail)>, Error> {
        let (period, body) = (self.period, &invoice.body);
        if self.has_postings() && detail < BillDetail::History && !at_face_value(&invoice).is_empty() {
            match detail {
                BillDetail::Lines => return Ok(Some((invoice, BillDetail::Terms))),
                _ if may_clear(&invoice) => return Ok(Some((invoice, BillDetail::History))),
                _ => {}
            }
        }
        match &mut self.report {
            Report::Tax(tax) if period.contains(tax.basis.tax_point(&invoice).max(entry.first_open_day)) => {
                return Ok(tax.add(&invoice, detail)?.map(|needed| (invoice, needed)));
            }
            Report::Tax(_) | Report::Receivables => {}
            Report::Invoices => {
                let tax: i128 = summary(&invoice)?.iter().filter(|sum| sum.is_tax()).map(|sum| sum.amount.0).sum();
                let [net, tax, total] =
                    [body.payable.0 - tax, tax, body.payable.0].map(|sum| Money(sum).digits(body.currency));
                self.reply.invoices.push(InvoiceRegisterRow {
                    date: entry.date.to_string(),
                    invoice: entry.document().unwrap_or_default(),
                    bill: invoice.number.clone(),
                    customer: entry.customer().to_owned(),
                    payer: entry.payer().to_owned(),
                    name: String::new(),
                    cycle: body.cycle.to_string(),
                    currency: body.currency.to_string(),
                    net,
                    tax,
                    total,
                });
            }
            Report::Journal(journal) if journal.options.converts(&invoice) => {
                self.waiting.push((entry.clone(), invoice))
            }
            _ if has_long_fee(&invoice) => self.waiting.push((entry.clone(), invoice)),
            _ => self.book(entry, &invoice, &mut EarlierBills::default())?,
        }
        Ok(None)
    }

    fn book(&mut self, entry: &Entry, invoice: &Invoice, earlier: &mut EarlierBills) -> Result<(), Error> {
        let (period, postings) = (self.period, bill_postings(invoice)?);
        let has_shares = !matches!(&self.report, Report::Journal(journal) if !journal.options.when_earned);
        let corrections = if has_shares && has_long_fee(invoice) {
            earlier.fees.corrections(invoice)?
        } else {
            Corrections::default()
        };
        let mut shares = if has_shares { shares_of(invoice, &postings)? } else { Vec::new() };
        shares.extend(corrections.shares);
        match &mut self.report {
            Report::Revenue(sums) => {
                let (billed_in, first_open) = (month_of(entry.day()), month_of(entry.first_open_day));
                for share in shares {
                    let key = (share.currency, share.service.to_owned(), billed_in, booking_month(entry, &share));
                    sums.add(key, [share.amount.0, 0]);
                }
                for (service, month, amount) in recurring_revenue(invoice)?
                    .into_iter()
                    .chain(corrections.recurring)
                    .filter(|row| row.1 >= first_open)
                {
                    sums.add((invoice.body.currency, service.to_owned(), month, month), [0, amount.0]);
                }
            }
            Report::Journal(journal) => {
                let (options, shares) = (&journal.options, has_shares.then_some(&shares[..]));
                let of_period = |adjustments: Option<(&[Adjustment], Currency)>| {
                    let mut all = transactions::of_bill(entry, (invoice, &postings), shares, adjustments);
                    all.retain(|transaction| period.contains(transaction.day));
                    all
                };
                let mut all = of_period(None);
                if let Some(conversion) = options.conversion.as_ref().filter(|_| options.converts(invoice)) {
                    earlier.sources.insert(entry.id.1, RateSource::of_bill(invoice));
                    let reversals = earlier.rates.reversals(invoice, &postings)?;
                    if !all.is_empty() {
                        all = of_period(Some((&reversals.adjustments(&postings, conversion)?, conversion.currency)));
                    }
                }
                for transaction in all {
                    self.reply.transactions.extend(journal.add(entry, transaction, Some(invoice), "")?);
                }
            }
            Report::Reconciliation(reconciliation) => reconciliation.add_bill(entry, (invoice, &postings), &shares)?,
            Report::Tax(_) | Report::Receivables | Report::Invoices => {}
        }
        Ok(())
    }

    /// Adds all entries of a slot, after their bills.
    pub fn add_entries(&mut self, entries: &[Entry]) -> Result<(), Error> {
        let (period, slot, mut earlier) =
            (self.period, entries.first().map(|entry| entry.slot), EarlierBills::default());
        let mut bills = Vec::from_iter(self.waiting.extract_if(.., |(entry, _)| Some(entry.slot) == slot));
        bills.sort_by_key(|(entry, _)| entry.id.1);
        for (entry, invoice) in bills {
            self.book(&entry, &invoice, &mut earlier)?;
        }

        match &mut self.report {
            Report::Receivables => self.reply.open_items.extend(open_items(entries, period.last)),
            Report::Reconciliation(reconciliation) => entries.iter().for_each(|entry| reconciliation.add_entry(entry)),
            Report::Journal(journal) => {
                let is_as_recorded = journal.options.is_as_recorded;
                let day = |entry: &Entry| if is_as_recorded { Day::of(entry.event.at) } else { entry.day() };
                let payments = entries.iter().filter(|entry| !matches!(entry.event.kind, EventKind::BillIssued { .. }));
                let payments = Vec::from_iter(payments.filter(|entry| period.contains(day(entry))));
                let mut references = BTreeMap::new();
                if !(payments.is_empty() || is_as_recorded || journal.options.by_day) {
                    references.extend(histories(entries).iter().flat_map(PayerHistory::references));
                }
                for (entry, transaction) in
                    payments.iter().filter_map(|entry| Some((entry, transactions::of_payment(entry, day(entry))?)))
                {
                    let reference = references.get(&entry.id.1).map_or("", String::as_str);
                    self.reply.transactions.extend(journal.add(entry, transaction, None, reference)?);
                }
                for (entry, transaction) in exchange_differences(entries, (&journal.options, period), &earlier.sources)?
                {
                    let reference = references.get(&entry.id.1).map_or("", String::as_str);
                    self.reply.transactions.extend(journal.add(entry, transaction, None, reference)?);
                }
            }
            Report::Revenue(_) | Report::Tax(_) | Report::Invoices => {}
        }
        Ok(())
    }

    pub fn needs_ledgers(&self) -> bool {
        matches!(self.report, Report::Reconciliation(_))
    }

    /// Adds to the present balance of the receivables ledger.
    pub fn add_ledger_balance(&mut self, amount: Money, currency: Currency) {
        if let Report::Reconciliation(reconciliation) = &mut self.report {
            reconciliation.add_ledger_balance(amount, currency);
        }
    }

    pub fn rows(&self) -> usize {
        self.reply.transactions.len() + self.reply.open_items.len() + self.reply.invoices.len()
    }

    pub fn finish(self) -> BooksPartReply {
        let sums = match self.report {
            Report::Revenue(sums) => sums.into_rows(|(currency, service, billed_in, earned_in)| {
                vec![currency.to_string(), service, billed_in.to_string(), earned_in.to_string()]
            }),
            Report::Tax(tax) => tax.into_rows(),
            Report::Journal(journal) => journal.into_rows(),
            Report::Reconciliation(reconciliation) => reconciliation.into_rows(),
            Report::Receivables | Report::Invoices => Vec::new(),
        };
        BooksPartReply { sums, ..self.reply }
    }
}
