//! Callers race for a prepaid customer's credit through all nodes, for as long as the storm lasts. They must never get
//! more than the credit pays for, never be denied while it suffices, and never lose a hold.

use std::time::Duration;

use futures::future::try_join_all;
use rand::Rng as _;
use rand::rngs::SmallRng;
use reckoner_core::base::money::{Money, Quantity};
use reckoner_core::base::time::CycleId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::{Authorization, Client};
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{
    AllowanceReply, AllowanceRequest, CycleTotalsRequest, GrantCreditRequest, PushRowsRequest,
    ReleaseAuthorizationRequest, VerdictKind,
};
use reckoner_sdk::wire::usage::row;
use serde_json::json;

use super::changes::{catalogue, submit};
use crate::participants::imported_customers::insist;
use crate::world::World;

/// The name of its machine, its producer, the customer and the catalogue.
pub const NAME: &str = "prepaid";

/// The number of its random numbers and of its first client.
const NUMBER: u64 = 95;

/// Each call asks for so many units at 1.00, and each wave gets a further credit.
const UNITS: i128 = 3;
const CREDIT: i128 = 10;
const WAVES_MAX: i128 = 12;

struct Gateway<'w> {
    world: &'w World,
    clients: [Client; 3],
    random: SmallRng,
    /// The units that are known to be counted. A call whose reply was lost can add to them.
    counted: i128,
    held: Vec<UsageRecord>,
}

pub async fn work(world: World) -> turmoil::Result {
    world.opened().await;
    let clients = [0, 1, 2].map(|first| world.client_from(NUMBER + first as u64, first));
    let gateway = Gateway { world: &world, clients, random: world.random(NUMBER), counted: 0, held: Vec::new() };
    world.check(gateway.run().await.map_err(|error| format!("prepaid: {error}")));
    Ok(())
}

impl Gateway<'_> {
    async fn run(mut self) -> turmoil::Result {
        let (client, first) = (self.clients[0].clone(), self.world.now().cycle());
        let mut prices = catalogue(NAME, first);
        prices["issuer"] = json!({ "name": NAME });
        let (cycles, caps) = (json!({ "first": first, "close": "manual" }), json!([{ "id": "paid", "unfunded": "0" }]));
        let hierarchy = json!({ "kind": "Hierarchy", "customer": NAME, "catalogue": NAME, "cycles": cycles });
        submit(&client, NAME.to_owned(), vec![prices, hierarchy], "done").await?;
        let put_contract = async |cycle: CycleId| {
            let contract = json!({ "kind": "Contract", "customer": NAME, "effective": cycle, "caps": caps });
            submit(&client, format!("{NAME}-{cycle}"), vec![contract], "done").await
        };
        // The first cycle may be closed already.
        if put_contract(first).await.is_err() {
            put_contract(first.next()).await?;
        }

        for wave in (1..=WAVES_MAX).take_while(|wave| *wave <= 2 || self.world.stormy()) {
            self.grant(wave, first).await?;
            self.race(wave, first.next()).await?;
            tokio::time::sleep(Duration::from_millis(self.random.random_range(0..3_000))).await;
            self.end_some_holds().await?;
        }
        for cycle in [first, first.next()] {
            let mut request = CycleTotalsRequest::default();
            (request.customer, request.cycle) = (NAME.to_owned(), cycle.to_string());
            let reply = unless_closed(insist(async || client.cycle_totals(request.clone()).await).await)?;
            let totals = reply.map(|reply| reply.totals).unwrap_or_default();
            if totals.iter().any(|payer| payer.total != "0.00") {
                return Err(format!("usage of {cycle} is not funded: {totals:?}").into());
            }
        }
        Ok(())
    }

    /// The credit starts in the oldest cycle that is open.
    async fn grant(&self, wave: i128, first: CycleId) -> turmoil::Result {
        for cycle in [first, first.next()] {
            let [customer, id, amount, effective] =
                [NAME.to_owned(), format!("credit-{wave}"), CREDIT.to_string(), cycle.to_string()];
            let request = GrantCreditRequest { customer, id, amount, effective, ..GrantCreditRequest::default() };
            if unless_closed(insist(async || self.clients[0].grant_credit(request.clone()).await).await)?.is_some() {
                return Ok(());
            }
        }
        Err("no cycle takes a credit".into())
    }

    /// The balances of the `last` cycle reflect the usage and the holds of both cycles.
    async fn race(&mut self, wave: i128, last: CycleId) -> turmoil::Result {
        let now = self.world.now();
        let call = async |(number, client): (usize, &Client)| -> turmoil::Result<_> {
            let record: UsageRecord = serde_json::from_value(json!({
                "id": format!("{wave}-{number}"), "account": NAME, "service": "api", "usage_type": "calls",
                "quantity": UNITS.to_string(), "start": now,
            }))?;
            let (mut request, counts) = (Authorization::new(NAME, vec![record.clone()]).request(), number % 4 == 0);
            (request.count, request.ttl) = (counts, (!counts).then_some(3_600));
            Ok((record, counts, unless_closed(insist(async || client.authorize(request.clone()).await).await)?))
        };
        let answers = try_join_all(self.clients.iter().cycle().take(9).enumerate().map(call)).await?;
        let balances = self.allowance(0, &last.to_string()).await?.allowances;
        let left: i128 = balances.iter().flat_map(|row| row.left().parse::<Money>()).map(|left| left.0).sum();
        for (record, counts, reply) in answers {
            let Some(reply) = reply else { continue };
            match (reply.allowed, counts) {
                (true, true) => self.counted += UNITS,
                (true, false) => self.held.push(record),
                _ if reply.cap() == "paid" && left < UNITS * Money::ONE.0 => {}
                _ => return Err(format!("{} at {now} is denied despite {balances:?}: {reply:?}", record.id).into()),
            }
        }
        match (self.counted + UNITS * self.held.len() as i128, wave * CREDIT) {
            (allowed, paid) if allowed > paid => {
                Err(format!("{allowed} units are allowed on credit for {paid}").into())
            }
            _ => Ok(()),
        }
    }

    async fn allowance(&self, client: usize, cycle: &str) -> turmoil::Result<AllowanceReply> {
        let request = AllowanceRequest { customer: NAME.to_owned(), cycle: cycle.to_owned(), ..Default::default() };
        let (client, customer) = (&self.clients[client], NAME.parse()?);
        Ok(insist(async || client.allowance(&customer, request.clone()).await).await?)
    }

    /// Checks that all holds are there, and then keeps, releases or settles each.
    async fn end_some_holds(&mut self) -> turmoil::Result {
        let turn = self.random.random_range(0..3);
        let (client, listed) = (&self.clients[turn], self.allowance(turn, "").await?.holds);
        for record in std::mem::take(&mut self.held) {
            if listed.iter().all(|hold| hold.id != record.id) {
                return Err(format!("the hold {} is lost", record.id).into());
            }
            match self.random.random_range(-2..=UNITS) {
                ..0 => self.held.push(record),
                0 => {
                    let mut request = ReleaseAuthorizationRequest::default();
                    (request.account, request.source, request.id) = (NAME.to_owned(), NAME.to_owned(), record.id);
                    insist(async || client.release_authorization(request.clone()).await).await?;
                }
                used => {
                    let rows = vec![row(&UsageRecord { quantity: Quantity(used * Quantity::ONE.0), ..record }, 0)];
                    let request = PushRowsRequest { producer: NAME.to_owned(), epoch: None, rows };
                    while insist(async || client.push_rows(request.clone()).await).await?.verdicts[0].kind()
                        == VerdictKind::Retry
                    {}
                    self.counted += used;
                }
            }
        }
        Ok(())
    }
}

/// Other actors close the first cycle of all customers at any time after its end.
fn unless_closed<T>(answer: Result<T, Error>) -> Result<Option<T>, Error> {
    match answer {
        Err(Error::Refused { code, .. }) if ["CYCLE_CLOSED", "EFFECTIVE_TOO_EARLY"].contains(&&*code) => Ok(None),
        answer => answer.map(Some),
    }
}
