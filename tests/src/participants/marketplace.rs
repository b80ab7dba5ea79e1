//! In a run with whole nodes: buyers pay their bills in parts during the storm, and some payments come back. In the
//! end, each seller has earned its share of the money that stayed, exactly once. The payments have value dates in
//! a month that is locked meanwhile, and a statement of that month must not change afterwards.

use std::time::Duration;

use rand::Rng as _;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    AcceptOfferRequest, AccountStatementRequest, BillForm, CreateCustomerRequest, CustomerRow, Document, ImportRequest,
    ListAgreementsRequest, LockMonthRequest, ReceiveRequest, ReportPaymentRequest, ShowBillsRequest,
};
use serde_json::json;
use tokio::time::sleep;

use super::imported_customers::{insist, push};
use super::producers::draw_row;
use crate::oracle::thousandths;
use crate::push::document;
use crate::world::{CYCLE, NEXT, World};

/// The name of its machine.
pub const NAME: &str = "market";

/// The number of its client and random numbers.
const NUMBER: u64 = 81;

/// The cycle of the buyers' bills. It has ended before the run begins.
const BILLED: &str = "2024-08";
const BUYERS: usize = 4;

/// A customer that signs up during the storm and accepts a seller's offer itself.
const SHOPPER: &str = "shopper";

/// Each service with its percentage of every bill, and its seller.
const SERVICES: [(&str, i128, Option<&str>); 3] =
    [("db", 50, Some("dbco")), ("cdn", 30, Some("cdnco")), ("api", 20, None)];

/// A bill is for 100,000.00, which the payments of a run never reach.
const UNITS_PER_PERCENT: i128 = 1_000;

/// The catalogues `market` for buyers and `vendors` for sellers. A unit costs 1.00, and the commission is 20%.
pub fn catalogues(effective: &str) -> Vec<Document> {
    let services = SERVICES.map(|(id, _, seller)| json!({ "id": id, "seller": seller }));
    let meters = SERVICES.map(|(id, ..)| json!({ "id": id, "service": id, "usage_type": "units" }));
    let skus = SERVICES.map(|(id, ..)| json!({ "id": id, "match": { "service": id }, "unit": "units", "rate": "1" }));
    let meter =
        |id| json!({ "id": id, "service": "marketplace", "usage_type": id, "signed": true, "attributes": ["offer"] });
    let buyers = json!({
        "kind": "Catalogue", "name": "market", "currency": "EUR", "effective": effective,
        "services": services, "meters": meters, "skus": skus, "terms": [{ "name": "standard" }],
        "self_service": { "offers": ["db"] },
    });
    let sellers = json!({
        "kind": "Catalogue", "name": "vendors", "currency": "EUR", "effective": effective,
        "meters": [meter("proceeds"), meter("commission")],
        "skus": [
            { "id": "proceeds", "match": { "usage_type": "proceeds" }, "unit": "EUR", "price": "proceeds" },
            { "id": "commission", "match": { "usage_type": "commission" }, "unit": "EUR", "rate": "0.20" },
        ],
        "prices": [{ "id": "proceeds", "model": "dynamic", "payout": true }],
        "terms": [{ "name": "sellers", "credit": "pay_out" }],
    });
    vec![document("Catalogue", buyers), document("Catalogue", sellers)]
}

/// Imports the sellers, or buyers that have agreements with all of them.
pub fn import_of(catalogue: &str, since: &str, customers: impl IntoIterator<Item = String>) -> ImportRequest {
    let contract = if catalogue == "market" { "buyer" } else { "" };
    let row = |customer| CustomerRow { customer, contract: contract.to_owned(), ..CustomerRow::default() };
    let text = "name: buyer\nagreements: [{ service: db }, { service: cdn }]";
    ImportRequest {
        catalogue: catalogue.to_owned(),
        since: format!("{since}-01"),
        close: "manual".into(),
        contracts: if contract.is_empty() { Vec::new() } else { vec![text.into()] },
        rows: customers.into_iter().map(row).collect(),
        ..ImportRequest::default()
    }
}

/// Bills the buyers, lets them pay until the storm is over, and checks the sellers' statements.
pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    let (client, mut random) = (world.client(NUMBER), world.random(NUMBER));
    let buyers: Vec<AccountId> = (0..BUYERS).map(|own| format!("buyer{own}").parse()).collect::<Result<_, _>>()?;
    let sellers = SERVICES.into_iter().filter_map(|(.., seller)| Some(seller?.to_owned()));
    set_up(
        &client,
        [import_of("vendors", CYCLE, sellers), import_of("market", BILLED, buyers.iter().map(ToString::to_string))],
    )
    .await?;

    let (cycle, template): (CycleId, _) = (BILLED.parse()?, draw_row(&mut random).0);
    let bill = async |buyer: &AccountId| -> turmoil::Result {
        for (service, percent, _) in SERVICES {
            let mut record =
                UsageRecord { id: format!("{buyer}/{service}"), start: cycle.start(), end: None, ..template.clone() };
            (record.account, record.service, record.usage_type) = (buyer.clone(), service.into(), "units".into());
            record.quantity = (percent * UNITS_PER_PERCENT).to_string().parse()?;
            push(&client, &record).await?;
        }
        close(&client, buyer, cycle).await
    };
    futures::future::try_join_all(buyers.iter().map(bill)).await?;

    accept_offer(&client).await?;

    let (mut paid, mut locked) = (0, Vec::new());
    for round in 0.. {
        let (customer, amount) = (buyers[random.random_range(0..BUYERS)].to_string(), 10 * random.random_range(1..10));
        let (reference, text) = (format!("payment-{round}"), amount.to_string());
        let request = ReceiveRequest {
            customer: customer.clone(),
            reference: reference.clone(),
            amount: text,
            date: format!("{BILLED}-20"),
            ..Default::default()
        };
        let payer = insist(async || client.receive(request.clone()).await).await?.payer.ok_or("no payer")?;
        if random.random_bool(0.3) {
            sleep(Duration::from_millis(random.random_range(0..300))).await;
            let payment = payer.payments.into_iter().find(|own| own.reference == reference).ok_or("no payment")?.id;
            let request = ReportPaymentRequest { customer, payment, outcome: "returned".into(), ..Default::default() };
            insist(async || client.report_payment(request.clone()).await).await?;
        } else {
            paid += amount;
        }
        if round == 1 {
            // A lock takes the time of the shard that is furthest behind, which must be past these payments.
            sleep(Duration::from_secs(2)).await;
            let mut request = LockMonthRequest::default();
            (request.month, request.force) = (BILLED.to_owned(), true);
            insist(async || client.lock_month(request.clone()).await).await?;
            locked = closing_balances(&client, &buyers).await?;
        }
        if !world.stormy() && round >= BUYERS {
            break;
        }
        sleep(Duration::from_millis(random.random_range(0..400))).await;
    }

    let balances = closing_balances(&client, &buyers).await?;
    if balances != locked || locked.iter().all(|balance| balance == "0.00") {
        return Err(format!("the balances of {BILLED} were locked as {locked:?}, and are now {balances:?}").into());
    }

    for (seller, percent) in SERVICES.into_iter().filter_map(|(_, percent, seller)| Some((seller?, percent))) {
        let (seller, mut earned) = (seller.parse()?, Ok(0));
        close(&client, &seller, CYCLE.parse()?).await?;
        // In thousandths, less the commission.
        let expected = paid * percent * 8;
        let has_earned = async || {
            earned = earnings(&client, &seller).await;
            earned == Ok(expected)
        };
        if !world.comes_to(has_earned).await {
            world.violated(format!("{seller} has earned {earned:?} thousandths, not {expected}"));
        }
        world.shared.lock().run.checked += 1;
    }

    let request = ListAgreementsRequest { customer: SHOPPER.to_owned(), at_ns: None };
    match &insist(async || client.list_agreements(request.clone()).await).await?.agreements[..] {
        [only] if only.service == "db" => Ok(()),
        other => Err(format!("{SHOPPER} has accepted one offer, but has the agreements {other:?}").into()),
    }
}

async fn closing_balances(client: &Client, buyers: &[AccountId]) -> turmoil::Result<Vec<String>> {
    let mut balances = Vec::new();
    for buyer in buyers {
        let mut request = AccountStatementRequest::default();
        (request.customer, request.period) = (buyer.to_string(), BILLED.to_owned());
        let mut statement = insist(async || client.account_statement(request.clone()).await).await?;
        balances.push(statement.rows.pop().ok_or("a statement has no closing balance")?.balance);
    }
    Ok(balances)
}

async fn accept_offer(client: &Client) -> turmoil::Result {
    let [customer, catalogue, close] = [SHOPPER, "market", "manual"].map(str::to_owned);
    let sign_up = CreateCustomerRequest { customer, catalogue, close, ..CreateCustomerRequest::default() };
    insist(async || client.create_customer(sign_up.clone()).await).await?;
    let mut request = AcceptOfferRequest::default();
    (request.customer, request.service) = (SHOPPER.to_owned(), "db".to_owned());
    insist(async || client.accept_offer(request.clone()).await).await?;
    Ok(())
}

async fn set_up(client: &Client, imports: [ImportRequest; 2]) -> turmoil::Result {
    loop {
        insist(async || client.apply(NAME, catalogues(BILLED)).await).await?;
        let job = insist(async || client.job(NAME, Duration::from_secs(1)).await).await?;
        match job.state.as_str() {
            "done" => break,
            "refused" => return Err(format!("the marketplace is rejected: {:?}", job.steps).into()),
            _ => (),
        }
    }
    for request in imports {
        let reply = insist(async || client.import(request.clone()).await).await?;
        if reply.refused > 0 {
            return Err(format!("an import is rejected: {reply:?}").into());
        }
    }
    Ok(())
}

pub(crate) async fn close(client: &Client, customer: &AccountId, cycle: CycleId) -> turmoil::Result {
    loop {
        match insist(async || client.close(customer, cycle).await).await {
            Ok(reply) if reply.state == "issued" => return Ok(()),
            Err(Error::Refused { code, .. }) if code == "CYCLE_RUNNING" => (),
            other => drop(other?),
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// The statement of the closed cycle and the estimate of the next one, in thousandths.
async fn earnings(client: &Client, seller: &AccountId) -> Result<i128, String> {
    let request = ShowBillsRequest { customer: seller.to_string(), cycle: CYCLE.to_owned(), ..Default::default() };
    let issued = match client.bills(request).await {
        Err(Error::Refused { code, .. }) if code == "NOT_FOUND" => Vec::new(),
        answer => answer.map_err(|error| error.to_string())?.bills,
    };
    let estimate = client.estimate(seller, None, NEXT.parse().ok(), BillForm::default()).await;
    let bills = issued.into_iter().chain(estimate.map_err(|error| error.to_string())?.bills);
    let payables = bills.map(|bill| thousandths(&bill.detail.ok_or("a bill has no detail")?.payable));
    Ok(-payables.sum::<Result<i128, String>>()?)
}
