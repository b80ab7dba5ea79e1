//! The ageing report: open items by currency and by days past their due date, with the largest debtors.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::parties::payment_terms::CLEAR;
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::Item;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{
    AgeBand, AgeingPartReply, AgeingPartRequest, AgeingReport, AgeingRequest, CurrencyAgeing, Debtor,
};
use reckoner_shard::machine::receivables::open_items::OpenLedger;

use super::slots::{LEDGER_PART_CUSTOMERS, SlotScan, amount, keep_first};

/// Each band's name, and its last day past the due date.
const BANDS: [(&str, i32); 5] = [("current", 0), ("1-30", 30), ("31-60", 60), ("61-90", 90), ("over 90", i32::MAX)];

/// Debtors in a list, by default and at most.
const TOP: (u32, u32) = (10, 1_000);

/// The sums of one payer or of many, in one currency.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Sums {
    overdue: i128,
    disputed: i128,
    unapplied: i128,
    overdue_invoices: u64,
    /// The amount and the number of invoices.
    bands: [(i128, u64); BANDS.len()],
}

/// Debtors are listed in the order of this: overdue amount, open amount, customer, payer.
type Rank = (Reverse<i128>, Reverse<i128>, AccountId, AccountId);

/// The totals of some slots in one currency. The heap has the last of the largest debtors on top.
type Totals = (Sums, BinaryHeap<(Rank, (Slot, u32), Sums)>);

pub async fn part(context: &Arc<Context>, request: AgeingPartRequest) -> Result<AgeingPartReply, ApiError> {
    let top = top_in(&request.ageing.unwrap_or_default());
    let scan = SlotScan::begin(context, request.slots, LEDGER_PART_CUSTOMERS).await?;
    scan.on_worker(move |scan| {
        let mut all: BTreeMap<Currency, Totals> = BTreeMap::new();
        for data in scan.slots() {
            data.visit_open_ledgers(scan.now, &mut |ledger| add_ledger(&mut all, (data.slot, &ledger), top));
        }
        let currencies = all.into_iter().map(|(currency, (sums, debtors))| {
            let debtors = debtors.into_sorted_vec().into_iter().map(|own| debtor_out(scan, own, currency));
            sums.out(currency, debtors.collect())
        });
        AgeingPartReply { slots: scan.slot_count(), currencies: currencies.collect() }
    })
    .await
}

pub fn join(parts: Vec<AgeingPartReply>, request: &AgeingRequest) -> AgeingReport {
    let mut all: BTreeMap<Currency, (Sums, Vec<Debtor>)> = BTreeMap::new();
    let rank = |own: &Debtor| {
        (Reverse(amount(&own.overdue)), Reverse(amount(&own.open)), own.customer.clone(), own.payer.clone())
    };
    for part in parts.into_iter().flat_map(|own| own.currencies) {
        let Ok(currency) = part.currency.parse() else { continue };
        let (sums, debtors) = all.entry(currency).or_default();
        sums.add(&Sums::of(&part));
        keep_first(debtors, part.debtors, top_in(request), rank);
    }
    AgeingReport {
        currencies: all.into_iter().map(|(currency, (sums, debtors))| sums.out(currency, debtors)).collect(),
    }
}

fn top_in(request: &AgeingRequest) -> usize {
    (if request.top == 0 { TOP.0 } else { request.top.min(TOP.1) }) as usize
}

fn add_ledger(all: &mut BTreeMap<Currency, Totals>, (slot, ledger): (Slot, &OpenLedger<'_>), top: usize) {
    let is_first_of_currency =
        |at: &usize| ledger.items[..*at].iter().all(|own| own.currency != ledger.items[*at].currency);
    for currency in (0..ledger.items.len()).filter(is_first_of_currency).map(|at| ledger.items[at].currency) {
        let mut own = Sums::default();
        ledger.items.iter().filter(|item| item.currency == currency).for_each(|item| own.add_item(item, ledger.today));
        let (sums, debtors) = all.entry(currency).or_default();
        sums.add(&own);

        let (overdue, open) = (Reverse(own.overdue), Reverse(own.open()));
        let is_before = |(last, ..): &(Rank, _, _)| {
            (overdue, open, ledger.customer, ledger.payer) < (last.0, last.1, &last.2, &last.3)
        };
        if open.0 > 0 && (debtors.len() < top || debtors.peek().is_some_and(is_before)) {
            debtors.push(((overdue, open, ledger.customer.clone(), ledger.payer.clone()), (slot, ledger.root), own));
            (debtors.len() > top).then(|| debtors.pop());
        }
    }
}

fn debtor_out(
    scan: &SlotScan,
    ((.., customer, payer), (slot, root), sums): (Rank, (Slot, u32), Sums),
    currency: Currency,
) -> Debtor {
    let books = scan.view().slot(slot).and_then(|data| data.books.payer(&(root, payer.clone())));
    Debtor {
        name: scan.view().listed_name(&customer, payer.as_str()),
        customer: customer.to_string(),
        payer: payer.to_string(),
        dunning_level: books.map_or(CLEAR.to_owned(), |payer| payer.without_history().step().to_owned()),
        open: Money(sums.open()).digits(currency),
        overdue: Money(sums.overdue).digits(currency),
        bands: sums.bands.map(|(sum, _)| Money(sum).digits(currency)).into(),
    }
}

impl Sums {
    fn of(part: &CurrencyAgeing) -> Sums {
        let [overdue, disputed, unapplied] = [&part.overdue, &part.disputed, &part.unapplied].map(|own| amount(own).0);
        let bands =
            std::array::from_fn(|at| part.bands.get(at).map_or((0, 0), |own| (amount(&own.amount).0, own.invoices)));
        Sums { overdue, disputed, unapplied, overdue_invoices: part.overdue_invoices, bands }
    }

    fn open(&self) -> i128 {
        self.bands.iter().map(|(sum, _)| sum).sum()
    }

    fn add_item(&mut self, item: &Item, today: Day) {
        if !item.is_open() {
            return self.unapplied += item.rest.0;
        }
        let band = &mut self.bands[BANDS.iter().take_while(|(_, last)| today.0 - item.due.0 > *last).count()];
        *band = (band.0 + item.rest.0, band.1 + 1);
        if item.is_contested {
            self.disputed += item.rest.0;
        } else if item.is_overdue(today) {
            (self.overdue, self.overdue_invoices) = (self.overdue + item.rest.0, self.overdue_invoices + 1);
        }
    }

    fn add(&mut self, other: &Sums) {
        self.overdue += other.overdue;
        self.disputed += other.disputed;
        self.unapplied += other.unapplied;
        self.overdue_invoices += other.overdue_invoices;
        self.bands.iter_mut().zip(other.bands).for_each(|(band, more)| *band = (band.0 + more.0, band.1 + more.1));
    }

    fn out(&self, currency: Currency, debtors: Vec<Debtor>) -> CurrencyAgeing {
        let digits = |sum| Money(sum).digits(currency);
        let band = |((name, _), (sum, invoices)): (&(&str, i32), (i128, u64))| AgeBand {
            name: (*name).to_owned(),
            amount: digits(sum),
            invoices,
        };
        CurrencyAgeing {
            currency: currency.to_string(),
            open: digits(self.open()),
            overdue: digits(self.overdue),
            disputed: digits(self.disputed),
            unapplied: digits(self.unapplied),
            invoices: self.bands.iter().map(|(_, count)| count).sum(),
            overdue_invoices: self.overdue_invoices,
            bands: BANDS.iter().zip(self.bands).map(band).collect(),
            debtors,
        }
    }
}
