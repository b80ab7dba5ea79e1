//! The filters of a repair, and the reads of customers and rows that they lead to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_sdk::client::Client;
use reckoner_sdk::customers::{CycleState, customers};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ArchivedRecord, GetUsageRequest, Hierarchy, ListRecordsReply, ListRecordsRequest};
use serde_json::json;

/// The rows of one customer that a repair holds in memory, at about 2 KB each.
const ROWS_MAX: usize = 1_000_000;
const PAGE_RECORDS: u32 = 10_000;
/// The customers whose counters are read at once.
const LOOKUPS_IN_FLIGHT: usize = 16;
/// For more cycles, one query of the archive is cheaper than a look at the counters of each.
const COUNTER_CYCLES_MAX: usize = 6;

/// The filters that `usage retract` and `usage backfill` share. An empty value, as from an unset shell variable, is
/// rejected because it would select everything.
#[derive(Args, Clone, Debug)]
pub(super) struct Selection {
    /// Only this customer. Defaults to all customers that you can see
    #[arg(long, value_name = "ACCOUNT")]
    pub customer: Option<AccountId>,
    /// Only this account
    #[arg(long, value_name = "ACCOUNT")]
    pub account: Option<AccountId>,
    /// Only records of this producer
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub producer: Option<String>,
    /// Only records with this ID or sequence number
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    pub id: Option<String>,
    /// Billing cycle, such as 2024-09. Defaults to the cycles that are not closed, unless --from, --to or --id selects
    /// others
    #[arg(long)]
    pub cycle: Option<CycleId>,
    /// Only records that start at or after this time. A date means midnight in the customer's time zone
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub from: Option<String>,
    /// Only records that start before this time
    #[arg(long, value_name = "TIME", value_parser = time)]
    pub to: Option<String>,
    /// Only records with this value of a property, attribute or column, such as build=41. Several values for one name
    /// are alternatives
    #[arg(long = "where", value_name = "NAME=VALUE")]
    pub conditions: Vec<String>,
}

fn time(text: &str) -> Result<String, String> {
    text.parse::<Timestamp>().map(|_| text.to_owned()).map_err(|why| why.to_string())
}

impl Selection {
    /// The customers that can have selected rows of a meter, or of any meter if its name is empty.
    pub async fn customers(&self, client: &Client, meter: &str) -> Result<Vec<Hierarchy>, Error> {
        if let Some(customer) = &self.customer {
            let found: Vec<Hierarchy> = customers(client.clone(), Some(customer.clone())).try_collect().await?;
            return self.check_names(client, &found, meter).await.map(|()| found);
        }
        let all = match &self.account {
            Some(account) => {
                let memberships = client.show_account(account).await?.memberships.into_iter();
                let hierarchies = memberships.filter_map(|membership| membership.hierarchy);
                let distinct = BTreeMap::from_iter(hierarchies.map(|customer| (customer.customer.clone(), customer)));
                stream::iter(distinct.into_values().map(Ok)).boxed()
            }
            None => customers(client.clone(), None),
        };
        let look_up = async |customer: Hierarchy| Ok((self.may_have_usage(client, &customer, meter).await?, customer));
        let mut all = all.map_ok(look_up).try_buffered(LOOKUPS_IN_FLIGHT);

        let (mut found, mut samples) = (Vec::new(), BTreeMap::new());
        while let Some((has_usage, customer)) = all.try_next().await? {
            samples.entry(customer.catalogue.clone()).or_insert_with(|| customer.clone());
            found.extend(has_usage.then_some(customer));
        }
        self.check_names(client, &Vec::from_iter(samples.into_values()), meter).await.map(|()| found)
    }

    /// Fails on an invalid filter, or a meter that none of these customers has. Either would look like absent usage.
    async fn check_names(&self, client: &Client, customers: &[Hierarchy], meter: &str) -> Result<(), Error> {
        let mut result = Ok(());
        for customer in customers {
            let mut request = self.request(customer, meter);
            (request.page_size, request.skip_totals) = (1, true);
            result = client.records(request).await.map(drop);
            if !result.as_ref().is_err_and(is_unknown_meter) {
                break;
            }
        }
        result
    }

    async fn may_have_usage(&self, client: &Client, customer: &Hierarchy, meter: &str) -> Result<bool, Error> {
        let Some(cycles) = self.cycles(customer) else { return Ok(true) };
        for cycle in cycles.into_iter().filter(|cycle| CycleState::of(customer, *cycle) != CycleState::Absent) {
            let (customer, cycle) = (customer.customer.clone(), cycle.to_string());
            let reply = client.usage(GetUsageRequest { customer, cycle, ..GetUsageRequest::default() }).await?;
            let has_meter = reply.counters.iter().any(|counter| meter.is_empty() || counter.meter == meter);
            if has_meter || !reply.next_page_token.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A few cycles that hold all selected rows in any calendar, if the filters tell.
    fn cycles(&self, customer: &Hierarchy) -> Option<BTreeSet<CycleId>> {
        let month = |time: &Option<String>| Some(time.as_ref()?.parse::<Timestamp>().ok()?.cycle());
        let known = || customer.cycles.iter().filter_map(|cycle| cycle.cycle.parse::<CycleId>().ok());
        let cycles: BTreeSet<CycleId> = match (self.cycle, month(&self.from), month(&self.to)) {
            (Some(cycle), ..) => [cycle].into(),
            (None, Some(first), last) => {
                let last = last.map(|last| last.ordinal() + 1).or(known().map(|cycle| cycle.ordinal()).max())?;
                (first.ordinal().saturating_sub(2)..=last).filter_map(CycleId::from_ordinal).collect()
            }
            (None, None, None) if self.id.is_none() => known().filter(|cycle| !is_closed(customer, *cycle)).collect(),
            (None, None, _) => return None,
        };
        (cycles.len() <= COUNTER_CYCLES_MAX).then_some(cycles)
    }

    fn request(&self, customer: &Hierarchy, meter: &str) -> ListRecordsRequest {
        let mut request = request_for(customer, meter);
        request.cycle = self.cycle.map(|cycle| cycle.to_string()).unwrap_or_default();
        request.account = self.account.as_ref().map(AccountId::to_string).unwrap_or_default();
        [request.id, request.producer, request.from, request.to] =
            [&self.id, &self.producer, &self.from, &self.to].map(|text| text.clone().unwrap_or_default());
        request.r#where = self.conditions.clone();
        request
    }

    /// Whether the filters leave out the closed cycles without naming them.
    pub fn has_default_cycles(&self) -> bool {
        self.cycle.is_none() && [&self.from, &self.to, &self.id].iter().all(|filter| filter.is_none())
    }

    /// Identifies the filters, so that a later run can find the records that a run with the same ones has sent.
    pub fn fingerprint(&self, meter: &str) -> String {
        let Selection { customer, account, producer, id, cycle, from, to, conditions } = self;
        let filters = json!([meter, customer, account, producer, id, cycle, from, to, BTreeSet::from_iter(conditions)]);
        format!("{:.16}", blake3::hash(filters.to_string().as_bytes()).to_hex().as_str())
    }

    /// The cycles that the filters reach, and the first of their rows that meets `condition` instead of the filters on
    /// id, producer and properties.
    pub async fn first_row(
        &self,
        client: &Client,
        (customer, meter): (&Hierarchy, &str),
        condition: String,
    ) -> Result<(Vec<String>, Option<ArchivedRecord>), Error> {
        let mut request = self.request(customer, meter);
        if self.id.is_some() && self.from.is_none() {
            request.from = Timestamp::FIRST.to_string();
        }
        (request.id, request.producer, request.r#where) = (String::new(), String::new(), vec![condition]);
        (request.page_size, request.skip_totals) = (1, true);
        match client.records(request).await {
            Err(error) if is_unknown_meter(&error) => Ok((Vec::new(), None)),
            reply => reply.map(|reply| (reply.cycles, reply.records.into_iter().next())),
        }
    }

    /// The selected rows of a customer. It has none if its catalogue lacks the meter.
    pub async fn rows(&self, client: &Client, customer: &Hierarchy, meter: &str) -> Result<Vec<ArchivedRecord>, Error> {
        let mut rows = Vec::new();
        match scan(client, self.request(customer, meter), |row| keep(&mut rows, row)).await {
            Err(error) if is_unknown_meter(&error) => Ok(Vec::new()),
            result => result.map(|()| rows),
        }
    }
}

fn is_unknown_meter(error: &Error) -> bool {
    error.reason() == Some(Reason::NotFound) && error.to_string().contains("has no meter")
}

fn request_for(customer: &Hierarchy, meter: &str) -> ListRecordsRequest {
    let mut request = ListRecordsRequest::default();
    (request.customer, request.meter) = (customer.customer.clone(), meter.to_owned());
    request
}

/// Adds a row to those in memory.
pub(super) fn keep(rows: &mut Vec<ArchivedRecord>, row: ArchivedRecord) -> Result<(), Error> {
    if rows.len() == ROWS_MAX {
        return Err(Error::invalid(format!(
            "customer '{}' has more than {ROWS_MAX} selected or related records, which is the limit of one run; run \
             the command for shorter periods with --from and --to",
            row.customer
        )));
    }
    rows.push(row);
    Ok(())
}

/// Visits the rows of a meter in all cycles.
pub(super) async fn scan_meter(
    client: &Client,
    (customer, meter): (&Hierarchy, &str),
    visit: impl FnMut(ArchivedRecord) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut request = request_for(customer, meter);
    request.from = Timestamp::FIRST.to_string();
    scan(client, request, visit).await
}

async fn scan(
    client: &Client,
    mut request: ListRecordsRequest,
    mut visit: impl FnMut(ArchivedRecord) -> Result<(), Error>,
) -> Result<(), Error> {
    (request.page_size, request.skip_totals) = (PAGE_RECORDS, true);
    loop {
        let ListRecordsReply { records, next_page_token, warnings, .. } = client.records(request.clone()).await?;
        // A missing row could be an earlier repair.
        if let Some(warning) = warnings.first() {
            return Err(Error::unavailable(format!("the archive may be incomplete, so a repair must wait: {warning}")));
        }
        records.into_iter().try_for_each(&mut visit)?;
        if next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = next_page_token;
    }
}

/// Describes the usage of a cycle that the counters of a meter, or of any meter, have and its rows lack.
pub(super) async fn gap(
    client: &Client,
    (customer, meter): (&Hierarchy, &str),
    cycle: &str,
) -> Result<Option<String>, Error> {
    let mut request = request_for(customer, meter);
    (request.cycle, request.page_size) = (cycle.to_owned(), 1);
    let mut totals = client.records(request).await?.totals;
    totals.retain(|total| total.expected_records.is_some_and(|expected| expected > total.records));
    let (meters, name) = (Vec::from_iter(totals.iter().map(|total| &*total.meter)).join(", "), &customer.customer);
    Ok((!totals.is_empty()).then(|| format!("the archive lacks records of {meters} for customer '{name}' in {cycle}")))
}

pub(super) fn is_closed(customer: &Hierarchy, cycle: CycleId) -> bool {
    matches!(CycleState::of(customer, cycle), CycleState::Issued | CycleState::Closing)
}

/// The customer's catalogue version in a cycle, or else its newest one.
pub(super) async fn catalogue(
    client: &Client,
    customer: &Hierarchy,
    cycle: Option<CycleId>,
) -> Result<Arc<Catalogue>, Error> {
    let version = match cycle {
        Some(cycle) => {
            let root = AccountId::new(&customer.customer).map_err(|bad| Error::invalid(bad.to_string()))?;
            client.documents(&root, Some(cycle)).await?.catalogue
        }
        None => {
            let accounts = client.resolve(vec![customer.customer.clone()], true).await?.accounts;
            let mut memberships = accounts.into_iter().flat_map(|account| account.memberships);
            memberships.find(|member| member.customer == customer.customer).and_then(|member| member.catalogue)
        }
    };
    let hash = version.and_then(|version| version.hash[..].try_into().ok());
    let missing = || Error::unavailable(format!("no catalogue prices customer '{}' yet; try again", customer.customer));
    client.catalogue(&hash.ok_or_else(missing)?).await
}
