//! The double-entry transactions of one entry of the feed.

use std::borrow::Cow;
use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_ledger::cash::payment::{Direction, PaymentState};
use reckoner_ledger::day::Day;
use reckoner_ledger::journal::RECEIVABLE;
use reckoner_ledger::notify::event::EventKind;
use reckoner_sdk::error::Error;

use super::entry::Entry;
use super::exchange::{Conversion, RateSource};
use super::historical_rates::Adjustment;
use super::period::{last_day, month_of};
use super::revenue::{RevenueShare, is_income};
use crate::export::journal::{BillPostings, account_name};
use crate::invoice::issued::Invoice;
use crate::invoice::summary::SumKind;

pub(super) const DEFERRED: &str = "Liabilities:DeferredRevenue";
pub(super) const UNBILLED: &str = "Assets:UnbilledRevenue";
/// The receivable of bills that are not in the ledger, because you collect them elsewhere.
const UNTRACKED: &str = "Assets:Receivable:Untracked";
const EXCHANGE: &str = "Income:ExchangeDifferences";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Account {
    Fixed(&'static str),
    /// A sum of a bill, and whether the bill has the account names of machine version 1.
    OfBill(SumKind, bool),
}

#[derive(Clone, Debug)]
pub(super) struct Posting {
    pub account: Account,
    /// A debit is positive.
    pub amount: Money,
    pub currency: Currency,
    /// The amount before its conversion.
    pub original: Option<(Money, Currency)>,
}

pub(super) struct Transaction {
    pub day: Day,
    pub purpose: Purpose,
    pub postings: Vec<Posting>,
}

/// The part of an entry that a transaction books.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Entry,
    /// The revenue that a bill earns in another month than that of its date.
    Revenue(CycleId),
    /// The gain or loss on the amounts in this currency that the entry has settled.
    ExchangeDifference(Currency),
}

impl Account {
    pub fn name(&self) -> Cow<'static, str> {
        match self {
            Account::Fixed(name) => (*name).into(),
            Account::OfBill(kind, is_first_machine) => account_name(kind, *is_first_machine).into(),
        }
    }
}

impl Posting {
    fn new(account: Account, amount: Money, currency: Currency) -> Posting {
        Posting { account, amount, currency, original: None }
    }

    /// A change of the converted value of an amount in the `original` currency.
    fn of_value(account: Account, amount: Money, [currency, original]: [Currency; 2]) -> Posting {
        Posting { account, amount, currency, original: Some((Money::ZERO, original)) }
    }

    pub fn original_currency(&self) -> Currency {
        self.original.map_or(self.currency, |(_, currency)| currency)
    }
}

/// The month in which a share is booked: its own, or the first that was open.
pub(super) fn booking_month(entry: &Entry, share: &RevenueShare<'_>) -> CycleId {
    share.month.max(month_of(entry.first_open_day))
}

/// The transaction of an entry that is not a bill.
pub(super) fn of_payment(entry: &Entry, day: Day) -> Option<Transaction> {
    let posting = entry.event.journal_entry()?;
    let sides = [(posting.debit, posting.amount), (posting.credit, -posting.amount)];
    let postings = sides.map(|(account, amount)| Posting::new(Account::Fixed(account), amount, posting.currency));
    Some(Transaction { day, purpose: Purpose::Entry, postings: postings.into() })
}

/// The transaction that brings an account to the value of its open items. `gain` is in the first currency.
pub(super) fn of_exchange_difference(
    entry: &Entry,
    (account, gain): (&'static str, Money),
    currencies: [Currency; 2],
) -> Transaction {
    let sides = [(account, gain), (EXCHANGE, -gain)];
    let postings = sides.map(|(account, amount)| Posting::of_value(Account::Fixed(account), amount, currencies));
    Transaction { day: entry.day(), purpose: Purpose::ExchangeDifference(currencies[1]), postings: postings.into() }
}

/// The transaction of a bill. With the `shares` of its revenue, one more follows for each other month that earns some.
/// The `adjustments` are in the currency beside them.
pub(super) fn of_bill(
    entry: &Entry,
    (invoice, bill): (&Invoice, &BillPostings),
    shares: Option<&[RevenueShare<'_>]>,
    adjustments: Option<(&[Adjustment], Currency)>,
) -> Vec<Transaction> {
    let day = entry.day();
    let account = |kind: &SumKind| Account::OfBill(kind.clone(), bill.is_first_machine);
    let receivable = Account::Fixed(if entry.receivable().is_some() { RECEIVABLE } else { UNTRACKED });
    let mut postings = vec![Posting::new(receivable, invoice.body.payable, invoice.body.currency)];
    let mut other_months = BTreeMap::<CycleId, Vec<Posting>>::new();
    let mut earn = |month: CycleId, income: Posting| {
        let month = month.max(month_of(entry.first_open_day));
        if month == month_of(day) {
            return income;
        }
        let interim = Account::Fixed(if month > month_of(day) { DEFERRED } else { UNBILLED });
        let deferral = Posting { account: interim, ..income };
        other_months.entry(month).or_default().extend([Posting { amount: -income.amount, ..deferral.clone() }, income]);
        deferral
    };
    for share in shares.unwrap_or_default() {
        postings.push(earn(share.month, Posting::new(account(&share.kind), -share.amount, share.currency)));
    }
    let sums = bill.sums.iter().filter(|(kind, ..)| shares.is_none() || !is_income(kind));
    postings.extend(sums.map(|(kind, amount, currency)| Posting::new(account(kind), *amount, *currency)));
    let of_sellers = bill.of_sellers.iter();
    postings.extend(of_sellers.map(|(name, amount, currency)| Posting::new(Account::Fixed(name), *amount, *currency)));
    if let Some((adjustments, currency)) = adjustments {
        for Adjustment { kind, month, amount, original } in adjustments {
            let adjusted = kind.as_ref().map_or(Account::Fixed(EXCHANGE), account);
            let posting = Posting::of_value(adjusted, -*amount, [currency, *original]);
            postings.push(match month.filter(|_| shares.is_some()) {
                Some(month) => earn(month, posting),
                None => posting,
            });
        }
    }

    let earned = |(month, postings)| Transaction { day: last_day(month), purpose: Purpose::Revenue(month), postings };
    let billed = Transaction { day, purpose: Purpose::Entry, postings };
    [billed].into_iter().chain(other_months.into_iter().map(earned)).collect()
}

impl Transaction {
    /// Each transaction is checked by itself, since two mistakes could cancel each other in a total.
    pub fn check_balance(&self, entry: &Entry) -> Result<(), Error> {
        for Posting { currency, .. } in &self.postings {
            let of_currency = self.postings.iter().filter(|posting| posting.currency == *currency);
            let sum = Money(of_currency.fold(0, |sum, posting| posting.amount.0.saturating_add(sum)));
            if !sum.is_zero() {
                return Err(Error::invalid(format!(
                    "the debits and credits of {} sum to {} instead of zero, so no journal was written; report this as \
                     a bug",
                    entry.event_id(),
                    sum.in_currency(*currency)
                )));
            }
        }
        Ok(())
    }

    /// Each posting is converted by itself and at the rate of the entry, so a deferral and its release cancel.
    pub fn convert(&mut self, conversion: &Conversion, source: RateSource) -> Result<(), Error> {
        for posting in self.postings.iter_mut().filter(|posting| posting.currency != conversion.currency) {
            let original = (posting.amount, posting.currency);
            posting.amount = conversion.convert(original, source)?;
            (posting.currency, posting.original) = (conversion.currency, Some(original));
        }
        let rest = Money(self.postings.iter().map(|posting| posting.amount.0).sum());
        self.postings.push(Posting::new(Account::OfBill(SumKind::Rounding, false), -rest, conversion.currency));
        Ok(())
    }

    /// Leaves one posting for each account and currency, and none of zero.
    pub fn merge(&mut self) {
        let key = |posting: &Posting| (posting.currency, posting.original.map(|(_, currency)| currency));
        for at in 1..self.postings.len() {
            let (earlier, [posting, ..]) = self.postings.split_at_mut(at) else { continue };
            if let Some(first) =
                earlier.iter_mut().find(|other| other.account == posting.account && key(other) == key(posting))
            {
                first.amount.0 += std::mem::take(&mut posting.amount).0;
                first.original.iter_mut().zip(posting.original).for_each(|(sum, more)| sum.0.0 += more.0.0);
            }
        }
        self.postings.retain(|posting| !posting.amount.is_zero());
    }
}

/// The kind of an entry on a statement of account. `None` if the payer does not see it, like a write-off.
pub(super) fn statement_kind(entry: &Entry) -> Option<&'static str> {
    let (amount, _) = entry.receivable()?;
    Some(match &entry.event.kind {
        EventKind::BillIssued { .. } if amount < Money::ZERO => "credit_note",
        EventKind::BillIssued { .. } => "invoice",
        EventKind::Opening { .. } => "imported_balance",
        EventKind::WriteOff { is_charge, .. } => is_charge.then_some("bank_charge")?,
        EventKind::Payment(payment) if payment.direction == Direction::Out => "cash_refund",
        EventKind::Payment(payment) if payment.state == PaymentState::Returned => "returned_payment",
        EventKind::Withheld { .. } if amount > Money::ZERO => "returned_payment",
        _ => "payment",
    })
}

/// A booking text that names invoices by their numbers.
pub(super) fn description(entry: &Entry, purpose: Purpose, documents: &str) -> String {
    let of_documents = if documents.is_empty() { String::new() } else { format!(" for {documents}") };
    match (&entry.event.kind, purpose) {
        (_, Purpose::Revenue(month)) => format!("Revenue of {month} from {documents}"),
        (_, Purpose::ExchangeDifference(_)) => format!("Exchange difference{of_documents}"),
        (EventKind::BillIssued { cycle, payable, .. }, _) => {
            format!("{} {documents}, cycle {cycle}", if *payable < Money::ZERO { "Credit note" } else { "Invoice" })
        }
        (EventKind::Opening { name, .. }, _) => format!("Imported balance {name}"),
        (EventKind::WriteOff { amount, is_charge, .. }, _) => {
            let reversal = if *amount < Money::ZERO { " reversed" } else { "" };
            format!("{}{reversal}{of_documents}", if *is_charge { "Bank charge" } else { "Write-off" })
        }
        (EventKind::Payment(payment), _) => {
            let what = if payment.direction == Direction::In { "Payment" } else { "Cash refund" };
            let outcome = if payment.state == PaymentState::Returned { " returned" } else { "" };
            format!("{what}{outcome}{of_documents}, {}", payment.id)
        }
        _ => entry.event.text(),
    }
}
