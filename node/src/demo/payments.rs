//! The demo's customers get profiles and cards, and pay their bills or fall behind.

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{ListPayersRequest, PutInstrumentRequest, ReceiveRequest, UpdateProfileRequest};

use super::town::{Customer, PaymentHabit, SELLER};

const CALLS_AT_ONCE: usize = 32;

/// Idempotent, like every step of the demo.
pub async fn add_profiles_and_cards(client: &Client, town: &[Customer]) -> Result<Option<()>> {
    let add = async |(customer, name, habit): (&str, String, PaymentHabit)| -> Result<()> {
        let (customer, email) = (customer.to_owned(), Some(format!("billing@{customer}.example")));
        let profile =
            UpdateProfileRequest { customer: customer.clone(), name: Some(name), email, ..Default::default() };
        client.update_profile(profile).await?;
        if let PaymentHabit::Card(token) = habit {
            let [name, kind, token] = ["visa", "card", token].map(str::to_owned);
            client.put_instrument(PutInstrumentRequest { customer, name, kind, token, ..Default::default() }).await?;
        }
        Ok(())
    };
    let seller = (SELLER, "Fast Database Ltd".to_owned(), PaymentHabit::Card("tok_visa"));
    let all = town.iter().map(|own| (own.id(), own.name(), own.payment_habit())).chain([seller]);
    stream::iter(all).map(add).buffer_unordered(CALLS_AT_ONCE).try_collect().await.map(Some)
}

/// Records the cheques for the bills so far. `None` while a good card has not been charged for a bill that is due.
pub async fn collect(client: &Client, town: &[Customer]) -> Result<Option<()>> {
    let is_settled = async |own: &Customer| -> Result<bool> {
        let request = ListPayersRequest { customer: own.id().to_owned(), ..Default::default() };
        let Some(payer) = client.list_payers(request).await?.payers.pop() else { return Ok(true) };
        let bills = payer.items.into_iter().filter(|item| item.kind == "bill");
        let PaymentHabit::Cheque(months) = own.payment_habit() else {
            let is_collected = bills.into_iter().all(|bill| !matches!(&*bill.state, "overdue" | "under_way"));
            return Ok(is_collected || own.payment_habit() != PaymentHabit::Card("tok_visa"));
        };
        for bill in bills.take(months).filter(|bill| bill.state != "settled") {
            let (customer, reference) = (own.id().to_owned(), format!("cheque for {}", bill.name));
            client
                .receive(ReceiveRequest {
                    customer,
                    reference,
                    amount: bill.open,
                    items: vec![bill.name],
                    ..Default::default()
                })
                .await?;
        }
        Ok(true)
    };
    let settled: Vec<bool> = stream::iter(town).map(is_settled).buffer_unordered(CALLS_AT_ONCE).try_collect().await?;
    Ok((!settled.contains(&false)).then_some(()))
}
