//! Goes through the customers in the order of their names, and hands on what their bills of a cycle make of each
//! dataset. Where that goes, to files or to a caller of a node, is not decided here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::CycleId;
use reckoner_sdk::client::Client;
use reckoner_sdk::customers::{CycleState, customers};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CustomerBills, GetUsageRequest, Hierarchy, ShowBillsRequest};
use reckoner_sdk::task::Offload;
use serde::{Deserialize, Serialize};

use super::commitments::commitments;
use super::dataset::Dataset;
use super::face_value::RemainderReader;
use super::focus::{self, BillingPeriods};
use super::reservations::amortised_charges;
use super::table::{Row, collect_rows, csv_rows};
use super::values::{RowSink, Value};
use super::{journal, plain};
use crate::invoice::fetch::InvoiceReader;
use crate::invoice::issued::Invoice;

/// Customers that are read at once.
pub(super) const CUSTOMERS_AT_ONCE: usize = 16;

/// What to export.
#[derive(Clone, Debug)]
pub struct Selection {
    pub cycle: CycleId,
    /// `None`: all.
    pub customer: Option<AccountId>,
    pub datasets: Vec<Dataset>,
}

/// The next of one dataset.
#[derive(Debug)]
pub enum Piece {
    Rows(Vec<Row>),
    Text(String),
}

/// The next of all datasets, and what it adds to the totals.
#[derive(Debug, Default)]
pub struct Chunk {
    pub pieces: Vec<(Dataset, Piece)>,
    pub totals: Totals,
}

/// What an export holds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Totals {
    pub customers: u64,
    /// Of them, those whose cycle is not closed: their last bills are missing.
    pub open: u64,
    pub bills: u64,
    pub payable: BTreeMap<Currency, Money>,
    #[serde(with = "as_pairs")]
    periods: BillingPeriods,
    /// Of the journal.
    accounts: BTreeSet<String>,
}

/// The billing periods as a list, since a key of JSON is a string.
mod as_pairs {
    use serde::{Deserialize as _, Deserializer, Serializer};

    use super::BillingPeriods;

    pub fn serialize<S: Serializer>(periods: &BillingPeriods, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(periods)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<BillingPeriods, D::Error> {
        Vec::deserialize(from).map(BillingPeriods::from_iter)
    }
}

impl Piece {
    /// As CSV without a header, or as the text that it is.
    pub fn into_bytes(self) -> Vec<u8> {
        match self {
            Piece::Rows(rows) => csv_rows(&rows),
            Piece::Text(text) => text.into_bytes(),
        }
    }
}

impl Totals {
    pub fn add(&mut self, other: &Totals) {
        (self.customers, self.open, self.bills) =
            (self.customers + other.customers, self.open + other.open, self.bills + other.bills);
        other.payable.iter().for_each(|(currency, sum)| self.payable.entry(*currency).or_default().0 += sum.0);
        for (period, latest) in &other.periods {
            self.periods.entry(period.clone()).and_modify(|own| *own = *latest.max(own)).or_insert(*latest);
        }
        self.accounts.extend(other.accounts.iter().cloned());
    }

    /// What ends a dataset once all customers are added.
    pub fn last_piece(&self, dataset: Dataset) -> Option<Piece> {
        match dataset {
            Dataset::BillingPeriod => Some(Piece::Rows(focus::billing_periods(self.periods.clone(), self.open == 0))),
            Dataset::Hledger | Dataset::Beancount => Some(Piece::Text(journal::declarations(dataset, &self.accounts))),
            _ => None,
        }
    }
}

/// One customer's bills and usage, before they are rendered. The default stands for no customer.
#[derive(Default)]
pub struct CustomerExport {
    invoices: Vec<Invoice>,
    usage: Option<Vec<Row>>,
    totals: Totals,
}

pub type CustomerExports = BoxStream<'static, Result<CustomerExport, Error>>;

/// Takes a row of a dataset.
pub(super) type DatasetSink<'s> = &'s mut dyn FnMut(Dataset, &[Value<'_>]);

impl CustomerExport {
    /// With a sink, the rows for the lines of FOCUS go there, and the chunk has the rest.
    pub(super) fn render(self, datasets: &[Dataset], sink: Option<DatasetSink<'_>>) -> Result<Chunk, Error> {
        if self.totals.customers == 0 {
            return Ok(Chunk::default());
        }
        let mut chunk = render_to(&self.invoices, datasets, sink)?;
        chunk.totals.add(&self.totals);
        chunk.pieces.extend(self.usage.map(|rows| (Dataset::Usage, Piece::Rows(rows))));
        Ok(chunk)
    }
}

/// A chunk for each customer that is wanted. After an error the export is not whole.
pub fn export(
    reader: InvoiceReader,
    selection: Selection,
    is_wanted: impl Fn(&str) -> bool + Send + 'static,
) -> BoxStream<'static, Result<Chunk, Error>> {
    let (offload, datasets) = (reader.offload.clone(), selection.datasets.clone());
    chunks(read_customers(reader, selection, is_wanted), offload, datasets)
}

pub(super) fn chunks(
    customers: CustomerExports,
    offload: Offload,
    datasets: Vec<Dataset>,
) -> BoxStream<'static, Result<Chunk, Error>> {
    let render = move |customer: CustomerExport| {
        let (offload, datasets) = (offload.clone(), datasets.clone());
        async move { offload.run(move || customer.render(&datasets, None)).await }
    };
    customers.and_then(render).boxed()
}

/// [`export`] without the rendering.
pub fn read_customers(
    reader: InvoiceReader,
    selection: Selection,
    is_wanted: impl Fn(&str) -> bool + Send + 'static,
) -> CustomerExports {
    let all = customers(reader.client.clone(), selection.customer.clone());
    let (reader, selection) = (Arc::new(reader), Arc::new(selection));
    let wanted = all.try_filter(move |hierarchy| std::future::ready(is_wanted(&hierarchy.customer)));
    let read = move |hierarchy| read_hierarchy(reader.clone(), selection.clone(), hierarchy);
    wanted.map_ok(read).try_buffered(CUSTOMERS_AT_ONCE).boxed()
}

async fn read_hierarchy(
    reader: Arc<InvoiceReader>,
    selection: Arc<Selection>,
    hierarchy: Hierarchy,
) -> Result<CustomerExport, Error> {
    let state = CycleState::of(&hierarchy, selection.cycle);
    if state == CycleState::Absent {
        return Ok(CustomerExport::default());
    }
    let (customer, is_closed) = (hierarchy.customer, state == CycleState::Issued);
    read_part(reader, selection, CustomerBills { customer, is_closed, is_omitted: true, ..Default::default() }).await
}

/// Reads one customer. Its bills and its usage are fetched if they are omitted.
pub(super) async fn read_part(
    reader: Arc<InvoiceReader>,
    selection: Arc<Selection>,
    mut part: CustomerBills,
) -> Result<CustomerExport, Error> {
    let customer = AccountId::new(&part.customer).map_err(|error| Error::invalid(error.to_string()))?;
    let (cycle, is_closed) = (selection.cycle, part.is_closed);
    let usage = part.has_usage.then(|| std::mem::take(&mut part.usage));
    let mut invoices = if part.is_omitted {
        // A cycle without bills is no failure.
        let request = ShowBillsRequest { cycle: cycle.to_string(), ..ShowBillsRequest::default() };
        match reader.all(&customer, request).await {
            Err(error) if error.reason() == Some(Reason::NotFound) => Vec::new(),
            read => read?,
        }
    } else {
        reader.of_part(&customer, part).await?
    };
    invoices.retain(|invoice| !invoice.is_shadow);
    if selection.datasets.contains(&Dataset::InvoiceDetail) {
        reader.find_amended(&customer, &mut invoices).await?;
    }
    if selection.datasets.iter().any(|dataset| matches!(dataset, Dataset::Hledger | Dataset::Beancount)) {
        let mut remainders = RemainderReader::default();
        for invoice in &mut invoices {
            remainders.complete(&reader, invoice).await?;
        }
    }

    let row = |counter| plain::usage(&customer, cycle, counter);
    let usage = match usage {
        _ if !selection.datasets.contains(&Dataset::Usage) => None,
        Some(counters) => Some(counters.into_iter().map(row).collect::<Result<_, _>>()?),
        None => Some(usage_of(&reader.client, &customer, cycle).await?),
    };
    Ok(CustomerExport {
        invoices,
        usage,
        totals: Totals { customers: 1, open: (!is_closed).into(), ..Totals::default() },
    })
}

async fn usage_of(client: &Client, customer: &AccountId, cycle: CycleId) -> Result<Vec<Row>, Error> {
    let mut request = GetUsageRequest {
        customer: customer.to_string(),
        cycle: cycle.to_string(),
        page_size: u32::MAX,
        ..Default::default()
    };
    let mut rows = Vec::new();
    loop {
        let page = client.usage(request.clone()).await?;
        for counter in page.counters {
            rows.push(plain::usage(customer, cycle, counter)?);
        }
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(rows);
        }
    }
}

/// What one customer's bills of a cycle make of some datasets.
pub fn render(invoices: &[Invoice], datasets: &[Dataset]) -> Result<Chunk, Error> {
    render_to(invoices, datasets, None)
}

fn render_to(invoices: &[Invoice], datasets: &[Dataset], mut sink: Option<DatasetSink<'_>>) -> Result<Chunk, Error> {
    let Chunk { mut pieces, mut totals } = Chunk::default();
    let mut committed = BTreeMap::new();
    for invoice in invoices {
        let (period, body) = (invoice.period(), &invoice.body);
        totals.bills += 1;
        totals.payable.entry(body.currency).or_default().0 += body.payable.0;
        let latest = totals
            .periods
            .entry((invoice.seller.issuer.name.clone(), period.from, period.until))
            .or_insert(period.from);
        *latest = invoice.issued_at.max(*latest);

        let (own, charges) = (commitments(invoice), amortised_charges(invoice)?);
        let clauses = own.iter().map(|(clause, _)| *clause).collect();
        // A credit note names the contract of its bill, which an amendment may have superseded.
        for (clause, row) in own {
            if body.refund.is_none() || !committed.contains_key(clause) {
                committed.insert(clause, row);
            }
        }

        for dataset in datasets {
            let piece = match dataset {
                Dataset::CostAndUsage | Dataset::InvoiceDetail => {
                    let write = |rows: RowSink<'_>| match dataset {
                        Dataset::CostAndUsage => focus::cost_and_usage(invoice, &charges, &clauses, rows),
                        _ => focus::invoice_detail(invoice, &charges, rows),
                    };
                    if let Some(sink) = &mut sink {
                        write(&mut |row| sink(*dataset, row));
                        continue;
                    }
                    Piece::Rows(collect_rows(dataset.columns().expect("it is a table"), write))
                }
                Dataset::Bills => Piece::Rows(vec![plain::bill(invoice)]),
                Dataset::Lines => Piece::Rows(plain::lines(invoice)),
                Dataset::Hledger | Dataset::Beancount => {
                    Piece::Text(journal::transaction(invoice, *dataset, &mut totals.accounts)?)
                }
                Dataset::BillingPeriod | Dataset::ContractCommitment | Dataset::Usage => continue,
            };
            pieces.push((*dataset, piece));
        }
    }
    if datasets.contains(&Dataset::ContractCommitment) {
        pieces.push((Dataset::ContractCommitment, Piece::Rows(committed.into_values().collect())));
    }
    Ok(Chunk { pieces, totals })
}
