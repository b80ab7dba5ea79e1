//! A customer with its own calendar tops up through all nodes at once. Each top-up must get one invoice and one audit
//! record, however often it is sent.

use std::time::Duration;

use futures::future::try_join_all;
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{
    AllowanceRequest, CreateCustomerRequest, ListEventsRequest, ReadCustomerAuditRequest, RefundRequest, TopUpRequest,
};
use tokio::time::sleep;

use super::changes::{catalogue, put_customer, submit};
use crate::participants::imported_customers::{insist, push};
use crate::world::World;

/// The name of the customer and of its catalogue.
const NAME: &str = "wallet";

#[derive(Default)]
pub struct Wallet {
    /// The amounts of the top-ups, in ascending order.
    bought: Vec<String>,
}

impl Wallet {
    /// Its catalogue has no invoice numbers, so the log entry of a top-up also issues its invoice.
    pub async fn open(client: &Client, first: CycleId) -> turmoil::Result<Wallet> {
        let mut document = catalogue(NAME, first);
        document["issuer"] = serde_json::json!({ "name": NAME });
        submit(client, NAME.to_owned(), vec![document], "done").await?;
        let mut request = CreateCustomerRequest::default();
        [request.customer, request.catalogue, request.zone, request.close] =
            [NAME, NAME, "Europe/Berlin", "manual"].map(str::to_owned);
        insist(async || client.create_customer(request.clone()).await).await?;
        Ok(Wallet::default())
    }

    pub async fn top_up(&mut self, world: &World, random: &mut SmallRng) -> turmoil::Result {
        let calls = [0, 1, 2].map(|first| {
            let (client, amount) = (world.client_from(random.random(), first), 10 + self.bought.len());
            let (id, amount) = (format!("order-{amount}"), format!("{amount}.00"));
            self.bought.push(amount.clone());
            let request = TopUpRequest { customer: NAME.to_owned(), id, amount, ..Default::default() };
            async move { insist(async || client.top_up(request.clone()).await).await }
        });
        try_join_all(calls).await?;
        create_twice(world, format!("{NAME}-{}", self.bought.len()), random).await
    }

    pub async fn check(&self, client: &Client) -> turmoil::Result {
        let (customer, mut request) = (NAME.parse()?, ReadCustomerAuditRequest::default());
        request.customer = NAME.to_owned();
        let bills = insist(async || client.list_bills(&customer, None, None).await).await?;
        let mut invoiced =
            Vec::from_iter(bills.into_iter().filter(|bill| bill.kind == "purchase").map(|bill| bill.payable));
        invoiced.sort();
        let records = insist(async || client.customer_audit(request.clone()).await).await?.lines;
        match invoiced == self.bought && records.len() == self.bought.len() + 1 {
            true => Ok(()),
            false => {
                Err(format!("the top-ups {:?} have the invoices {invoiced:?} and the records {records:?}", self.bought)
                    .into())
            }
        }
    }
}

/// Two callers create the same customer from a document at once. It must own its account, and be created only once.
async fn create_twice(world: &World, name: String, random: &mut SmallRng) -> turmoil::Result {
    let clients = [0, 1].map(|first| world.client_from(random.random(), first));
    let document = serde_json::json!({ "catalogue": NAME, "cycles": { "close": "manual", "zone": "Europe/Berlin" } });
    let put = |client| put_customer((world, client), name.clone(), document.clone(), String::new());
    try_join_all(clients.iter().map(put)).await?;

    let mut request = ReadCustomerAuditRequest::default();
    request.customer.clone_from(&name);
    let records = insist(async || clients[0].customer_audit(request.clone()).await).await?.lines;
    let accounts = insist(async || clients[0].resolve(vec![name.clone()], true).await).await?.accounts;
    match &accounts[0].memberships[..] {
        // A job creates it while a catalogue is being changed, and is audited in the metadata group.
        [only] if only.customer == name && records.len() <= 1 => Ok(()),
        owners => Err(format!("customer {name} has the owners {owners:?} and the records {records:?}").into()),
    }
}

/// A customer buys 500 that expire in three days and uses 100. Two callers then refund the same 30 of that usage.
pub async fn spend_and_refund(world: &World, random: &mut SmallRng) -> turmoil::Result {
    let (clients, name) = ([0, 1].map(|first| world.client_from(random.random(), first)), format!("{NAME}-spender"));
    let (client, customer, mut sign_up) = (&clients[0], name.parse::<AccountId>()?, CreateCustomerRequest::default());
    [sign_up.customer, sign_up.catalogue, sign_up.close] = [&name, NAME, "manual"].map(str::to_owned);
    insist(async || client.create_customer(sign_up.clone()).await).await?;
    let [id, amount, expires_after] = ["order", "500", "3 days"].map(str::to_owned);
    let top_up = TopUpRequest { customer: name.clone(), id, amount, expires_after, ..Default::default() };
    insist(async || client.top_up(top_up.clone()).await).await?;

    let bills = async || insist(async || client.list_bills(&customer, None, None).await).await;
    let purchase = loop {
        match bills().await?.pop() {
            Some(bill) => break bill,
            None => sleep(Duration::from_millis(100)).await,
        }
    };
    let (cycle, start) = (purchase.cycle.parse::<CycleId>()?, Timestamp(purchase.issued_at_ns.unwrap_or_default()));
    let record = serde_json::json!({
        "id": name, "account": name, "service": "api", "usage_type": "storage", "quantity": "100", "start": start,
    });
    push(client, &serde_json::from_value(record)?).await?;
    loop {
        match insist(async || client.issue(&customer, cycle).await).await {
            Ok(reply) if reply.state == "issued" => break,
            // The month has ended between the sign-up and the top-up.
            Err(error) if error.reason() == Some(Reason::CycleNotOpen) => {
                insist(async || client.close(&customer, cycle.previous()).await).await?;
            }
            reply => drop(reply?),
        }
    }

    let number = bills().await?.into_iter().find(|bill| bill.kind == "interim").ok_or("no bill has the usage")?.number;
    let [amount, reason, reference] = ["30", "outage", "outage"].map(str::to_owned);
    let request = RefundRequest { customer: name.clone(), number, amount, reason, reference };
    let refund = async |client: &Client| {
        while insist(async || client.refund(&customer, request.clone()).await).await?.state != "issued" {}
        turmoil::Result::Ok(())
    };
    try_join_all(clients.iter().map(refund)).await?;

    let mut balances = AllowanceRequest::default();
    balances.customer.clone_from(&name);
    let rows = insist(async || client.allowance(&customer, balances.clone()).await).await?.allowances;
    let lots = Vec::from_iter(rows.iter().flat_map(|row| &row.lots).map(|lot| lot.left.as_str()));
    let feed = ListEventsRequest { customer: name, types: vec!["credit.expiring".to_owned()], ..Default::default() };
    let warnings = loop {
        match insist(async || client.list_events(feed.clone()).await).await?.events.len() {
            0 => sleep(Duration::from_millis(100)).await,
            count => break count,
        }
    };
    match (&lots[..], warnings) {
        (["430.00"], 1) => Ok(()),
        _ => Err(format!("after a refund, the lots have {lots:?}, and {warnings} events warn of their expiry").into()),
    }
}
