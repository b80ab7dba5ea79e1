//! Sign-ups, usage, restated totals, late usage, closes, voids and amendments, and the totals that they must give.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::try_join_all;
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::usage::record::UsageRecord;
use reckoner_core::usage::verdict::Verdict;
use reckoner_intake::totals::TotalList;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{BillSummary, CreateCustomerRequest, ListEventsRequest, RefundRequest, VoidRequest};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::changes;
use super::terms::{CATALOGUE, ENTERPRISE, NUMBER_PREFIX, PRICE_DAY, Terms};
use crate::oracle::thousandths;
use crate::participants::imported_customers::{close_all, insist, push};
use crate::participants::marketplace::close;
use crate::participants::producers::draw_row;
use crate::world::World;

pub struct BillingClerk {
    client: Client,
    random: SmallRng,
    /// Each customer's monthly fee.
    fees: BTreeMap<AccountId, i128>,
    /// The sum of each customer's bills for each cycle, in thousandths.
    expected: BTreeMap<(AccountId, CycleId), i128>,
    /// The closed cycles so far, and the clauses that amendments have given the enterprise.
    closed: Vec<Terms>,
    surcharges: Vec<Value>,
}

impl BillingClerk {
    pub fn new(client: Client, random: SmallRng) -> BillingClerk {
        let fees = [(AccountId::new(ENTERPRISE).expect("a name"), 0)].into();
        BillingClerk { client, random, fees, expected: BTreeMap::new(), closed: Vec::new(), surcharges: Vec::new() }
    }

    /// Other parts of the simulation have customers in a cycle that `is_shared`, so it gets no bill run.
    pub async fn live_through(&mut self, terms: &Terms, before: Option<&Terms>, is_shared: bool) -> turmoil::Result {
        // The bill run corrects the cycle before for this late usage.
        let mut records = Vec::new();
        if let Some(before) = before {
            for customer in Vec::from_iter(self.fees.keys().cloned()) {
                records.push(self.calls(&customer, before, 28)?);
            }
        }
        let (enterprise, newcomer) = (ENTERPRISE.parse()?, self.sign_up(terms).await?);
        for (customer, fee) in self.fees.clone() {
            self.expect(&customer, terms, fee);
            records.extend([self.calls(&customer, terms, PRICE_DAY - 1)?, self.calls(&customer, terms, PRICE_DAY)?]);
        }
        self.expect(&enterprise, terms, -terms.credit);
        try_join_all(records.iter().map(|record| push(&self.client, record))).await?;
        self.restate(&newcomer, terms).await?;

        while !is_shared && close_all(&self.client, terms.cycle).await != Ok(true) {
            sleep(Duration::from_millis(100)).await;
        }
        try_join_all(self.fees.keys().map(|customer| close(&self.client, customer, terms.cycle))).await?;
        if self.random.random_bool(0.5) {
            self.void(&enterprise, terms.cycle).await?;
        }
        if self.random.random_bool(0.5) {
            self.correct_credited_usage(&newcomer, terms, &records).await?;
        }
        self.closed.push(terms.clone());
        if self.random.random_bool(0.5) {
            self.amend(&enterprise, terms).await?;
        }
        Ok(())
    }

    /// Adds a monthly fee to the cycle that was closed last, and to a random number of cycles before it.
    async fn amend(&mut self, customer: &AccountId, terms: &Terms) -> turmoil::Result {
        let amended = self.closed[self.random.random_range(0..self.closed.len())..].to_vec();
        let (id, amount) = (terms.name("surcharge"), self.random.random_range(1..10));
        self.surcharges.push(json!({
            "id": id, "mechanism": "fee", "amount": amount.to_string(),
            "effective": amended[0].cycle, "until": terms.cycle.next(),
        }));
        amended.iter().for_each(|terms| self.expect(customer, terms, amount));
        let contract = json!({
            "kind": "Contract", "customer": customer, "effective": self.closed[0].cycle, "clauses": self.surcharges,
        });
        changes::backdate(&self.client, id, contract).await
    }

    fn expect(&mut self, customer: &AccountId, terms: &Terms, net: i128) {
        *self.expected.entry((customer.clone(), terms.cycle)).or_default() += terms.gross(net);
    }

    async fn sign_up(&mut self, terms: &Terms) -> turmoil::Result<AccountId> {
        let request = CreateCustomerRequest {
            customer: terms.name("subscriber"),
            catalogue: CATALOGUE.to_owned(),
            plan: terms.name("plan"),
            since: terms.day(1).date().to_string(),
            close: "manual".to_owned(),
            ..CreateCustomerRequest::default()
        };
        insist(async || self.client.create_customer(request.clone()).await).await?;
        self.fees.insert(request.customer.parse()?, terms.fee);
        Ok(request.customer.parse()?)
    }

    /// A record with a random quantity.
    fn record(
        &mut self,
        account: AccountId,
        usage_type: &str,
        start: Timestamp,
    ) -> turmoil::Result<(UsageRecord, i128)> {
        let (units, template): (i128, _) = (self.random.random_range(10..100), draw_row(&mut self.random).0);
        let (id, quantity) = (format!("{account}/{start}"), units.to_string().parse()?);
        let (service, usage_type) = ("api".into(), usage_type.into());
        Ok((
            UsageRecord {
                id,
                account,
                service,
                usage_type,
                quantity,
                start,
                end: None,
                region: String::new(),
                operation: String::new(),
                ..template
            },
            units,
        ))
    }

    /// The enterprise's calls come from the account that it added in the cycle.
    fn calls(&mut self, customer: &AccountId, terms: &Terms, day: i64) -> turmoil::Result<UsageRecord> {
        let account = if customer.as_str() == ENTERPRISE { terms.name("team").parse()? } else { customer.clone() };
        let (record, units) = self.record(account, "calls", terms.day(day))?;
        self.expect(customer, terms, units * terms.call_rate(day));
        Ok(record)
    }

    /// States the month's storage twice. Only the second total counts.
    async fn restate(&mut self, customer: &AccountId, terms: &Terms) -> turmoil::Result {
        let (producer, mut total) = ("storage-export".parse()?, 0);
        for as_of in [terms.day(10), terms.day(20)] {
            let (mut list, (record, units)) =
                (TotalList::default(), self.record(customer.clone(), "storage", terms.day(1))?);
            list.add(record).map_err(|refusal| refusal.detail)?;
            let send = async || list.send(&self.client, Clone::clone(&producer), as_of, BatchSettings::default()).await;
            while let Verdict::Refused(refusal) = insist(&send).await?.0.remove(0) {
                if !refusal.reason.heals() {
                    return Err(refusal.detail.into());
                }
                sleep(Duration::from_millis(100)).await;
            }
            total = units;
        }
        self.expect(customer, terms, total * terms.storage_rate);
        Ok(())
    }

    /// The bill gets a credit note of 0.01. Both are then voided and issued again, which changes no total.
    async fn void(&mut self, customer: &AccountId, cycle: CycleId) -> turmoil::Result {
        let bills = insist(async || self.client.list_bills(customer, None, Some(cycle)).await).await?;
        let (number, reason) =
            (bills.first().ok_or("there is no bill to void")?.number.clone(), "wrong address".into());
        let [amount, reference] = ["0.01", "outage"].map(str::to_owned);
        let note = RefundRequest {
            customer: customer.to_string(),
            number: number.clone(),
            amount,
            reason: reference.clone(),
            reference,
        };
        while insist(async || self.client.refund(customer, note.clone()).await).await?.state != "issued" {}
        *self.expected.entry((customer.clone(), cycle)).or_default() -= 10;

        let request =
            VoidRequest { customer: customer.to_string(), number, reason, confirm: true, ..Default::default() };
        while insist(async || self.client.void(request.clone()).await).await?.state != "issued" {}
        match insist(async || self.client.list_bills(customer, None, Some(cycle)).await).await?.len() {
            6 => Ok(()),
            count => Err(format!("after one void, {customer} has {count} bills for {cycle}").into()),
        }
    }

    /// The last bill is credited in full. Some of its calls are then corrected as the same usage, which changes no
    /// total. Without that decision, the note would cover a part of the cycle's late usage.
    async fn correct_credited_usage(
        &mut self,
        customer: &AccountId,
        terms: &Terms,
        records: &[UsageRecord],
    ) -> turmoil::Result {
        let bills = insist(async || self.client.list_bills(customer, None, Some(terms.cycle)).await).await?;
        let bill = bills.iter().max_by_key(|bill| &bill.number).ok_or("there is no bill to credit")?;
        let (number, amount, reason) = (bill.number.clone(), bill.payable.clone(), "miscount".to_owned());
        let note = RefundRequest { customer: customer.to_string(), number, amount, reference: reason.clone(), reason };
        while insist(async || self.client.refund(customer, note.clone()).await).await?.state != "issued" {}
        *self.expected.entry((customer.clone(), terms.cycle)).or_default() -= thousandths(&bill.payable)?;

        let record = records.iter().find(|record| record.account == *customer).ok_or("there are no calls")?;
        let (id, corrects) = (format!("{}/less", record.id), Some(record.id.clone()));
        push(&self.client, &UsageRecord { id, corrects, quantity: "-5".parse()?, ..record.clone() }).await?;
        while insist(async || self.client.issue_with(customer, terms.cycle, "same").await).await?.state != "issued" {}
        Ok(())
    }

    /// Corrections and the next close may still be running, so the check is repeated.
    pub async fn check_bills(&self, world: &World) -> turmoil::Result {
        let mut verdict = Ok(());
        world
            .comes_to(async || {
                verdict = self.compare().await;
                verdict.is_ok()
            })
            .await;
        world.shared.lock().run.checked += self.expected.len() as u64;
        verdict
    }

    async fn compare(&self) -> turmoil::Result {
        let mut bills: Vec<BillSummary> = Vec::new();
        for customer in self.fees.keys() {
            bills.extend(self.client.list_bills(customer, None, None).await?);
        }
        for ((customer, cycle), expected) in &self.expected {
            let of_cycle =
                bills.iter().filter(|bill| bill.customer == customer.as_str() && bill.cycle == cycle.to_string());
            let billed: i128 = of_cycle.map(|bill| thousandths(&bill.payable)).sum::<Result<_, _>>()?;
            if billed != *expected {
                return Err(format!("{customer} is billed {billed} thousandths for {cycle}, not {expected}").into());
            }
        }
        let numbered = bills.iter().filter(|bill| bill.payable != "0.00");
        let mut numbers =
            Vec::from_iter(numbered.map(|bill| bill.invoice_number.strip_prefix(NUMBER_PREFIX)?.parse().ok()));
        numbers.sort_unstable();
        if !numbers.iter().copied().eq((1..=numbers.len()).map(Some)) {
            return Err(format!("the invoice numbers have a gap or a repeat: {numbers:?}").into());
        }
        try_join_all(self.fees.keys().map(|customer| self.check_events(customer))).await.map(drop)
    }

    /// A subscription starts once, and no failover repeats a renewal.
    async fn check_events(&self, customer: &AccountId) -> turmoil::Result {
        let types = ["subscription.started", "subscription.renewed"].map(str::to_owned).into();
        let request = ListEventsRequest { customer: customer.to_string(), types, ..Default::default() };
        let events = self.client.list_events(request).await?.events;
        let starts = events.iter().filter(|event| event.r#type == "subscription.started").count();
        let texts = BTreeSet::from_iter(events.iter().map(|event| &event.text));
        if starts != usize::from(customer.as_str() != ENTERPRISE) || texts.len() != events.len() {
            return Err(format!("{customer} has {} subscription events: {texts:?}", events.len()).into());
        }
        Ok(())
    }
}
