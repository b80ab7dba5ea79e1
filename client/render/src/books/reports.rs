//! Asks all shards for their parts of a report, and adds them up. The command line and the nodes both call this.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_core::base::wide::Rounding;
use reckoner_core::placement::SLOTS;
use reckoner_sdk::client::{Client, ReportParts};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    BooksPartReply, BooksPartRequest, DeferredRevenueReport, DeferredRevenueRow, EarnedRevenueReport, EarnedRevenueRow,
    GetLocksRequest, InvoiceRegisterReport, OpenTask, PastReceivablesReport, ReceivablesTotal, ReconciliationReport,
    ReverseChargeReport, ReverseChargeRow, TaxReport, TaxReportRow,
};

use super::period::{DayRange, Locks, month_of};
use super::reconciliation::roll_forwards;
use super::sums::{Sums, count, parsed};
use super::tax::TaxBasis;

/// The slots are divided into so many ranges, which are read at once.
const RANGES: u16 = 4;

/// The rows of a report that a node collects in its memory: some 100 MB.
const NODE_ROWS_MAX: usize = 100_000;

/// The months of a revenue report.
const MONTHS_MAX: u32 = 120;

/// The customers that a task names.
pub const TASK_CUSTOMERS: usize = 10;

/// The reports of one period.
pub struct Books {
    client: Client,
    pub period: DayRange,
    request: BooksPartRequest,
    rows_max: usize,
}

impl Books {
    /// Reads the locks once, so that all parts agree.
    pub async fn of(client: &Client, period: &str) -> Result<Books, Error> {
        let mut books = Books::without_locks(client, period.parse()?);
        books.request.locks = client.period_locks(GetLocksRequest::default()).await?.locks;
        Ok(books)
    }

    pub(crate) fn without_locks(client: &Client, period: DayRange) -> Books {
        let request = BooksPartRequest { period: period.to_string(), ..Default::default() };
        Books { client: client.clone(), period, request, rows_max: usize::MAX }
    }

    /// Rejects a report that has too many rows for the memory of a node.
    pub fn bounded(self) -> Books {
        Books { rows_max: NODE_ROWS_MAX, ..self }
    }

    pub fn is_locked(&self) -> bool {
        Locks::new(&self.request.locks).is_ok_and(|locks| locks.locked_at(self.period.last).is_some())
    }

    pub async fn revenue(&self) -> Result<EarnedRevenueReport, Error> {
        let (first, last) = self.period.months()?;
        if last.ordinal() - first.ordinal() >= MONTHS_MAX {
            return Err(Error::invalid(format!("the period has more than {MONTHS_MAX} months; choose a shorter one")));
        }
        let months = Vec::from_iter((first.ordinal()..=last.ordinal()).filter_map(CycleId::from_ordinal));
        let (mut rows, mut totals) = (Sums::<_, 5>::default(), Sums::<_, 5>::default());
        for ([currency, service, billed_in, earned_in], [amount, recurring]) in self.sums("revenue", "").await?.0 {
            let (currency, billed_in, earned_in): (Currency, CycleId, CycleId) =
                (parsed(&currency)?, parsed(&billed_in)?, parsed(&earned_in)?);
            let recurring = Money(recurring).round(currency.minor_unit() as i32, Rounding::HalfUp).unwrap_or_default();
            for &month in &months {
                let applies = [billed_in == month, earned_in == month];
                let [billed, earned] = applies.map(|applies| amount * i128::from(applies));
                let applies = [(billed_in..earned_in).contains(&month), (earned_in..billed_in).contains(&month)];
                let [deferred, unbilled] = applies.map(|applies| amount * i128::from(applies));
                let recurring = recurring.0 * i128::from(earned_in == month);
                rows.add((currency, month, service.clone()), [billed, earned, deferred, unbilled, recurring]);
                let [deferred, unbilled, recurring] =
                    [deferred, unbilled, recurring].map(|sum| sum * i128::from(month == last));
                totals.add(currency, [billed, earned, deferred, unbilled, recurring]);
            }
        }
        let row = |currency: Currency, month, service, sums: [i128; 5]| {
            let [billed, earned, deferred, unbilled, recurring] = sums.map(|sum| Money(sum).digits(currency));
            EarnedRevenueRow {
                currency: currency.to_string(),
                month,
                service,
                billed,
                earned,
                deferred,
                unbilled,
                recurring,
            }
        };
        rows.0.retain(|_, sums| *sums != [0; 5]);
        totals.0.retain(|currency, _| rows.0.keys().any(|key| key.0 == *currency));
        let rows = rows
            .0
            .into_iter()
            .map(|((currency, month, service), sums)| row(currency, month.to_string(), service, sums));
        let totals = totals.0.into_iter().map(|(currency, sums)| row(currency, String::new(), String::new(), sums));
        Ok(EarnedRevenueReport { rows: rows.collect(), totals: totals.collect() })
    }

    pub async fn deferred_revenue(&self) -> Result<DeferredRevenueReport, Error> {
        let (last, mut rows) = (self.period.months()?.1.to_string(), Sums::default());
        for ([currency, service, billed_in, earned_in], [amount, _]) in self.sums("revenue", "").await?.0 {
            if billed_in <= last && last < earned_in {
                rows.add((parsed::<Currency>(&currency)?, earned_in, service), [amount]);
            }
        }
        let rows = rows.0.into_iter().filter(|(_, sums)| *sums != [0]).map(|((currency, month, service), [amount])| {
            DeferredRevenueRow {
                currency: currency.to_string(),
                month,
                service,
                amount: Money(amount).digits(currency),
            }
        });
        Ok(DeferredRevenueReport { rows: rows.collect() })
    }

    pub async fn tax(&self, basis: &str) -> Result<TaxReport, Error> {
        let mut rows = Vec::new();
        for (key, [base, tax, documents, catalogue_base, catalogue_tax]) in self.sums("tax", basis).await?.0 {
            let [issuer, currency, jurisdiction, name, percent, treatment, catalogue_currency] = key;
            let (code, priced_in) = (parsed(&currency)?, parsed(&catalogue_currency)?);
            let [base, tax] = [base, tax].map(|sum| Money(sum).digits(code));
            let [catalogue_base, catalogue_tax] =
                [catalogue_base, catalogue_tax].map(|sum| Money(sum).digits(priced_in));
            let documents = count(documents);
            rows.push(TaxReportRow {
                issuer,
                currency,
                jurisdiction,
                name,
                percent,
                treatment,
                base,
                tax,
                documents,
                catalogue_currency,
                catalogue_base,
                catalogue_tax,
            });
        }
        Ok(TaxReport { rows })
    }

    pub async fn reverse_charge(&self, basis: &str) -> Result<ReverseChargeReport, Error> {
        // A tax id has one row, even if its holder has changed its name.
        let (mut sums, mut buyers) = (Sums::default(), BTreeMap::new());
        for (key, [base, _, documents, catalogue_base, _]) in self.sums("reverse_charge", basis).await?.0 {
            let [issuer, currency, tax_id, country, name, _, priced_in] = key;
            let unidentified = if tax_id.is_empty() { name.clone() } else { String::new() };
            let key = (issuer, parsed::<Currency>(&currency)?, tax_id, unidentified, parsed::<Currency>(&priced_in)?);
            buyers.insert(key.clone(), (country, name));
            sums.add(key, [base, documents, catalogue_base]);
        }
        let rows = sums.0.into_iter().zip(buyers.into_values()).map(|((key, amounts), (country, name))| {
            let ((issuer, currency, tax_id, _, priced_in), [base, documents, catalogue_base]) = (key, amounts);
            ReverseChargeRow {
                issuer,
                currency: currency.to_string(),
                tax_id,
                country,
                name,
                base: Money(base).digits(currency),
                documents: count(documents),
                catalogue_currency: priced_in.to_string(),
                catalogue_base: Money(catalogue_base).digits(priced_in),
            }
        });
        Ok(ReverseChargeReport { rows: rows.collect() })
    }

    pub async fn receivables(&self) -> Result<PastReceivablesReport, Error> {
        let mut rows =
            self.rows(self.request("receivables"), |part| part.open_items, "'reckoner books receivables'").await?;
        rows.sort_by(|one, other| {
            (&one.currency, &one.customer, &one.payer).cmp(&(&other.currency, &other.customer, &other.payer))
        });
        let mut sums = Sums::<Currency, 3>::default();
        for row in &rows {
            let open = parsed::<Money>(&row.open)?.0;
            sums.add(parsed(&row.currency)?, [open.max(0), if row.days_overdue > 0 { open } else { 0 }, -open.min(0)]);
        }
        let totals = sums.0.into_iter().map(|(currency, [open, overdue, unapplied])| {
            let sums = [open, overdue, unapplied, open - unapplied];
            let [open, overdue, unapplied, balance] = sums.map(|sum| Money(sum).digits(currency));
            ReceivablesTotal { currency: currency.to_string(), open, overdue, unapplied, balance }
        });
        Ok(PastReceivablesReport { day: self.period.last.to_string(), totals: totals.collect(), rows })
    }

    pub async fn invoices(&self) -> Result<InvoiceRegisterReport, Error> {
        let mut rows = self
            .rows(self.request("invoices"), |part| part.invoices, "a shorter period, or 'reckoner books invoices'")
            .await?;
        rows.sort_unstable_by(|one, other| {
            (&one.date, one.invoice.len(), &one.invoice).cmp(&(&other.date, other.invoice.len(), &other.invoice))
        });
        Ok(InvoiceRegisterReport { rows })
    }

    pub async fn reconciliation(&self) -> Result<ReconciliationReport, Error> {
        let (tasks, is_locked) = (self.tasks().await?, self.is_locked());
        let locked_through = self.request.locks.last().map(|lock| lock.month.clone()).unwrap_or_default();
        let balances = roll_forwards(&self.sums("reconciliation", "").await?)?;
        Ok(ReconciliationReport { locked_through, is_locked, tasks, balances })
    }

    /// The work that should be done before the period is locked.
    pub async fn tasks(&self) -> Result<Vec<OpenTask>, Error> {
        self.period.months()?;
        let (mut parts, mut all) =
            (self.parts(self.request("tasks")), BTreeMap::<String, (u64, BTreeSet<String>)>::new());
        while let Some(part) = parts.try_next().await? {
            for task in part.tasks {
                let (count, customers) = all.entry(task.kind).or_default();
                *count += task.count;
                customers.extend(task.customers);
            }
        }
        let month = month_of(self.period.last);
        let task = |(kind, text, blocks_lock): (&str, String, bool)| {
            let (kind, (count, customers)) = all.remove_entry(kind)?;
            let (count, customers) =
                (if kind == "not_ended" { 0 } else { count }, customers.into_iter().take(TASK_CUSTOMERS));
            Some(OpenTask { kind, count, text, customers: customers.collect(), blocks_lock })
        };
        let open_cycles =
            format!("Customers have a billing cycle that ended by the end of {month} and is not closed. Close it.");
        let running = format!(
            "Customers have a billing cycle that runs past the end of {month}. Their charges in arrears count once that \
             cycle is closed, and after a lock in the first open month."
        );
        let kinds = [
            ("not_ended", format!("{month} has not ended in UTC, so it cannot be locked yet."), true),
            ("open_cycles", open_cycles, true),
            ("running_cycles", running, false),
            (
                "late_usage",
                "Customers have late usage that is not invoiced yet. Issue their corrections.".to_owned(),
                false,
            ),
            (
                "unpriced_usage",
                "Customers have usage without a price. Add a price, or dismiss the usage.".to_owned(),
                false,
            ),
            ("unmatched_entries", "Bank statement entries are not matched to a payer. Match them.".to_owned(), false),
        ];
        Ok(kinds.into_iter().filter_map(task).collect())
    }

    pub(super) fn request(&self, report: &str) -> BooksPartRequest {
        let mut request = self.request.clone();
        request.report = report.to_owned();
        request
    }

    async fn sums<const KEYS: usize, const N: usize>(
        &self,
        report: &str,
        basis: &str,
    ) -> Result<Sums<[String; KEYS], N>, Error> {
        let mut request = self.request(report);
        request.basis = basis.parse::<TaxBasis>().map(|_| basis.to_owned())?;
        self.sums_of(request).await
    }

    pub(super) async fn sums_of<const KEYS: usize, const N: usize>(
        &self,
        request: BooksPartRequest,
    ) -> Result<Sums<[String; KEYS], N>, Error> {
        let (mut parts, mut sums) = (self.parts(request), Sums::default());
        while let Some(part) = parts.try_next().await? {
            sums.add_rows(part.sums)?;
        }
        Ok(sums)
    }

    async fn rows<T>(
        &self,
        request: BooksPartRequest,
        rows_of: fn(BooksPartReply) -> Vec<T>,
        unbounded: &str,
    ) -> Result<Vec<T>, Error> {
        let (mut parts, mut rows) = (self.parts(request), Vec::new());
        while let Some(part) = parts.try_next().await? {
            rows.extend(rows_of(part));
            self.check_row_count(rows.len(), unbounded)?;
        }
        Ok(rows)
    }

    /// `unbounded` names the ways to get more rows than a node collects.
    pub(super) fn check_row_count(&self, count: usize, unbounded: &str) -> Result<(), Error> {
        if count > self.rows_max {
            return Err(Error::invalid(format!("the report has more than {} rows; use {unbounded}", self.rows_max)));
        }
        Ok(())
    }

    pub(super) fn parts(&self, request: BooksPartRequest) -> ReportParts<BooksPartReply> {
        let range = |number: u16| number * (SLOTS / RANGES)..(number + 1) * (SLOTS / RANGES);
        stream::select_all((0..RANGES).map(|number| self.client.books_parts(request.clone(), range(number)))).boxed()
    }
}
