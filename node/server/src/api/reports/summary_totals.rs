//! Adds up a cycle's summary: bills into a customer's totals, customers into a part, and parts into the whole.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::{BillBody, LineKind, bill_number};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_sdk::customers::CycleState;
use reckoner_sdk::proto::{CurrencySummary, CycleSummary, OverviewRow, ServiceSummary};

use super::slots::{amount, entry_of, keep_first};

/// The amounts of the cycle and of the one before, by service.
type ServiceAmounts = BTreeMap<String, [i128; 2]>;

/// Says which bill an amount is of.
#[derive(Clone, Copy)]
pub struct IssuedAmount {
    pub cycle: CycleId,
    pub kind: Kind,
    pub number: u64,
}

/// Sums in one currency, as [`CurrencySummary`] names them.
#[derive(Clone, Copy, Default)]
struct Amounts {
    billed: i128,
    unbilled: i128,
    previous: i128,
    due_at_close: i128,
    corrections_at_close: i128,
    bills_at_close: u64,
}

struct PayerTotals {
    payer: AccountId,
    currency: Currency,
    amounts: Amounts,
    services: ServiceAmounts,
    /// The usage lines of the cycle and of the one before. Read only with the services.
    usage: [i128; 2],
    /// The bill of the close, or else the latest that is no credit note.
    bill: Option<(Kind, u64)>,
    unpriced_records: u64,
}

/// One customer's cycle and the one before.
pub struct CustomerTotals {
    pub customer: AccountId,
    pub cycle: CycleId,
    pub state: CycleState,
    pub by_service: bool,
    is_behind: bool,
    payers: Vec<PayerTotals>,
}

impl CustomerTotals {
    pub fn new(customer: AccountId, (cycle, state): (CycleId, CycleState), is_behind: bool, by_service: bool) -> Self {
        CustomerTotals { customer, cycle, state, by_service, is_behind, payers: Vec::new() }
    }

    pub fn add_issued(&mut self, bill: IssuedAmount, payer: (&AccountId, Currency), payable: Money) {
        let (is_current, own) = (bill.cycle == self.cycle, self.payer(payer));
        if !is_current {
            return own.amounts.previous += payable.0;
        }
        own.amounts.billed += payable.0;
        let has_main_bill = matches!(own.bill, Some((Kind::Anniversary | Kind::Reissue, _)));
        if bill.kind == Kind::Reissue || !has_main_bill && !matches!(bill.kind, Kind::Refund | Kind::Void) {
            own.bill = Some((bill.kind, bill.number));
        }
    }

    pub fn add_issued_body(&mut self, bill: IssuedAmount, body: &BillBody) {
        self.add_issued(bill, (&body.payer, body.currency), body.payable);
        self.add_services(body);
    }

    /// Adds a bill that is not issued yet, of any cycle up to the summary's.
    pub fn add_unbilled(&mut self, body: &BillBody, is_correction: bool) {
        let (cycle, is_open) = (self.cycle, self.state != CycleState::Issued);
        let (own, payable) = (self.payer((&body.payer, body.currency)), body.payable.0);
        if body.cycle == cycle {
            own.amounts.unbilled += payable;
            own.unpriced_records += body.unpriced.iter().map(|own| own.counted.records).sum::<u64>();
        } else if body.cycle.next() == cycle {
            own.amounts.previous += payable;
        }
        if is_open && (is_correction || body.cycle == cycle) {
            let Amounts { due_at_close, corrections_at_close, bills_at_close, .. } = &mut own.amounts;
            *(if is_correction { corrections_at_close } else { due_at_close }) += payable;
            *bills_at_close += 1;
        }
        self.add_services(body);
    }

    /// The amounts of a bill's services add up to its amount payable: the rest belongs to no service.
    fn add_services(&mut self, body: &BillBody) {
        let Some(side) = [self.cycle, self.cycle.previous()].iter().position(|own| *own == body.cycle) else { return };
        if !self.by_service {
            return;
        }
        let mut sums: BTreeMap<&str, i128> = BTreeMap::new();
        for line in body.lines.iter().filter(|line| line.kind() != LineKind::Rounding) {
            *sums.entry(body.item(line).map_or("", |item| &item.series.service)).or_default() += line.amount.0;
        }
        let converted = |sum: i128| {
            body.exchange.as_ref().map_or(sum, |exchange| exchange.converted(Money(sum)).unwrap_or_default().0)
        };
        let PayerTotals { services, usage, .. } = self.payer((&body.payer, body.currency));
        let usage_lines = body.lines.iter().filter(|line| line.kind() == LineKind::Usage);
        usage[side] += converted(usage_lines.map(|line| line.amount.0).sum());

        let mut rest = body.payable.0;
        for (service, sum) in sums {
            let sum = converted(sum);
            services.entry(service.to_owned()).or_default()[side] += sum;
            rest -= sum;
        }
        if rest != 0 {
            services.entry(String::new()).or_default()[side] += rest;
        }
    }

    fn payer(&mut self, (payer, currency): (&AccountId, Currency)) -> &mut PayerTotals {
        let found = self.payers.binary_search_by(|own| (&own.payer, own.currency).cmp(&(payer, currency)));
        let at = found.unwrap_or_else(|at| {
            let (payer, (amounts, services)) = (payer.clone(), Default::default());
            self.payers.insert(
                at,
                PayerTotals { payer, currency, amounts, services, usage: [0; 2], bill: None, unpriced_records: 0 },
            );
            at
        });
        &mut self.payers[at]
    }

    fn row(&self, own: &PayerTotals) -> OverviewRow {
        let Amounts { billed, unbilled, previous, .. } = own.amounts;
        let [billed, unbilled, previous] = [billed, unbilled, previous].map(|sum| Money(sum).digits(own.currency));
        let [usage, previous_usage] = own.usage.map(|sum| self.by_service.then(|| Money(sum).digits(own.currency)));
        OverviewRow {
            usage,
            previous_usage,
            customer: self.customer.to_string(),
            payer: own.payer.to_string(),
            currency: own.currency.to_string(),
            state: self.state.name().to_owned(),
            billed,
            unbilled,
            previous,
            bill: own.bill.map(|(_, number)| bill_number(&own.payer, number)).unwrap_or_default(),
            unpriced_records: own.unpriced_records,
            ..OverviewRow::default()
        }
    }
}

/// The rows with the highest scores so far. Ties go to the first name.
#[derive(Default)]
struct TopRows(Vec<(i128, OverviewRow)>);

impl TopRows {
    /// Only scores above zero count, and a row is made only if it gets in.
    fn offer(&mut self, top: usize, score: i128, (customer, payer): (&CustomerTotals, &PayerTotals)) {
        let key = (Reverse(score), customer.customer.as_str(), payer.payer.as_str());
        let at = self.0.partition_point(|(own, row)| (Reverse(*own), row.customer.as_str(), row.payer.as_str()) < key);
        if score > 0 && at < top {
            self.0.insert(at, (score, customer.row(payer)));
            self.0.truncate(top);
        }
    }

    fn rows(self) -> Vec<OverviewRow> {
        self.0.into_iter().map(|(_, row)| row).collect()
    }
}

#[derive(Default)]
struct CurrencyTotals {
    amounts: Amounts,
    services: ServiceAmounts,
    largest: TopRows,
    changes: TopRows,
}

/// The totals of one part.
pub struct SummaryTotals {
    top: usize,
    /// Its counts and failures.
    summary: CycleSummary,
    currencies: BTreeMap<Currency, CurrencyTotals>,
    unpriced: TopRows,
}

impl SummaryTotals {
    pub fn new(top: usize) -> SummaryTotals {
        SummaryTotals {
            top,
            summary: CycleSummary::default(),
            currencies: BTreeMap::new(),
            unpriced: TopRows::default(),
        }
    }

    /// A customer with a problem is counted, but none of its amounts are.
    pub fn add(&mut self, customer: &CustomerTotals, problem: Option<String>) {
        let (summary, top) = (&mut self.summary, self.top);
        summary.customers += 1;
        summary.closed_customers += u64::from(customer.state == CycleState::Issued);
        summary.running_customers += u64::from(customer.state == CycleState::Open);
        summary.behind_customers += u64::from(customer.is_behind);
        if let Some(problem) = problem {
            let (name, state) = (customer.customer.to_string(), customer.state.name().to_owned());
            let [billed, unbilled, previous] = ["0"; 3].map(str::to_owned);
            let (payer, customer) = (name.clone(), name);
            let row = OverviewRow { customer, payer, state, billed, unbilled, previous, problem, ..Default::default() };
            summary.failed_customers += 1;
            return keep_first(&mut summary.failed, vec![row], top, |own| own.customer.clone());
        }

        summary.unpriced_customers += u64::from(customer.payers.iter().any(|own| own.unpriced_records > 0));
        for payer in &customer.payers {
            let (totals, own) = (self.currencies.entry(payer.currency).or_default(), payer.amounts);
            totals.amounts.add(own);
            for (service, [amount, previous]) in &payer.services {
                let sums = totals.services.entry(service.clone()).or_default();
                *sums = [sums[0] + amount, sums[1] + previous];
            }
            totals.largest.offer(top, own.billed + own.unbilled, (customer, payer));
            let change = largest_change([own.billed + own.unbilled, own.previous], payer.usage);
            totals.changes.offer(top, change, (customer, payer));
            self.unpriced.offer(top, payer.unpriced_records.into(), (customer, payer));
        }
    }

    pub fn finish(self) -> CycleSummary {
        let service = |(service, [amount, previous]): (String, [i128; 2])| ServiceSummary {
            service,
            amount: Money(amount).to_string(),
            previous: Money(previous).to_string(),
        };
        let currencies = self.currencies.into_iter().map(|(currency, own)| {
            let (largest, changes) = (own.largest.rows(), own.changes.rows());
            let services = own.services.into_iter().map(service).collect();
            let mut summary = CurrencySummary { services, largest, changes, ..CurrencySummary::default() };
            own.amounts.write(currency, &mut summary);
            summary
        });
        CycleSummary { currencies: currencies.collect(), unpriced: self.unpriced.rows(), ..self.summary }
    }
}

impl Amounts {
    fn read(own: &CurrencySummary) -> Amounts {
        let texts = [&own.billed, &own.unbilled, &own.previous, &own.due_at_close, &own.corrections_at_close];
        let [billed, unbilled, previous, due_at_close, corrections_at_close] = texts.map(|text| amount(text).0);
        Amounts { billed, unbilled, previous, due_at_close, corrections_at_close, bills_at_close: own.bills_at_close }
    }

    fn write(self, currency: Currency, to: &mut CurrencySummary) {
        let sums = [self.billed, self.unbilled, self.previous, self.due_at_close, self.corrections_at_close];
        [to.billed, to.unbilled, to.previous, to.due_at_close, to.corrections_at_close] =
            sums.map(|sum| Money(sum).digits(currency));
        (to.currency, to.bills_at_close) = (currency.to_string(), self.bills_at_close);
    }

    fn add(&mut self, other: Amounts) {
        self.billed += other.billed;
        self.unbilled += other.unbilled;
        self.previous += other.previous;
        self.due_at_close += other.due_at_close;
        self.corrections_at_close += other.corrections_at_close;
        self.bills_at_close += other.bills_at_close;
    }
}

/// A prepayment or a minimum keeps the total the same, however much the usage changes.
fn largest_change(totals: [i128; 2], usage: [i128; 2]) -> i128 {
    (totals[0] - totals[1]).abs().max((usage[0] - usage[1]).abs())
}

/// Adds a part to the summary so far. The result does not depend on the order of the parts.
pub fn add(sum: &mut CycleSummary, part: CycleSummary, top: usize) {
    sum.slots += part.slots;
    sum.customers += part.customers;
    sum.closed_customers += part.closed_customers;
    sum.running_customers += part.running_customers;
    sum.behind_customers += part.behind_customers;
    sum.unpriced_customers += part.unpriced_customers;
    sum.failed_customers += part.failed_customers;
    let ranked = |score: i128, own: &OverviewRow| (Reverse(score), own.customer.clone(), own.payer.clone());
    let total = |own: &OverviewRow| amount(&own.billed).0 + amount(&own.unbilled).0;
    keep_first(&mut sum.unpriced, part.unpriced, top, |own| ranked(own.unpriced_records.into(), own));
    keep_first(&mut sum.failed, part.failed, top, |own| own.customer.clone());

    for more in part.currencies {
        let Ok(currency) = Currency::new(&more.currency) else { continue };
        let own = entry_of(&mut sum.currencies, &more.currency, |own| &mut own.currency);
        let mut amounts = Amounts::read(own);
        amounts.add(Amounts::read(&more));
        amounts.write(currency, own);
        for service in more.services {
            let own = entry_of(&mut own.services, &service.service, |own| &mut own.service);
            own.amount = Money(amount(&own.amount).0 + amount(&service.amount).0).to_string();
            own.previous = Money(amount(&own.previous).0 + amount(&service.previous).0).to_string();
        }
        keep_first(&mut own.largest, more.largest, top, |own| ranked(total(own), own));
        keep_first(&mut own.changes, more.changes, top, |own| {
            let usage = [&own.usage, &own.previous_usage].map(|text| text.as_ref().map_or(0, |text| amount(text).0));
            ranked(largest_change([total(own), amount(&own.previous).0], usage), own)
        });
    }
}
