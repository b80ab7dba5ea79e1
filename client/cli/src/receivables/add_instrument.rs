//! The call that adds a payment method, for `instruments add` and `payers import`.

use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{PayerReply, PutInstrumentRequest, PutMandateRequest};

/// Adds a payment method. `address` is the street, postcode, town and country, which only a mandate can have.
pub(super) async fn put(
    client: &Client,
    request: PutInstrumentRequest,
    address: [String; 4],
) -> Result<PayerReply, Error> {
    if address.iter().all(String::is_empty) || request.kind != "debit" {
        return client.put_instrument(request).await;
    }
    let (
        PutInstrumentRequest { customer, payer, name, iban, holder, mandate, signed, .. },
        [street, postcode, town, country],
    ) = (request, address);
    client
        .put_mandate(PutMandateRequest {
            customer,
            payer,
            name,
            iban,
            holder,
            mandate,
            signed,
            street,
            postcode,
            town,
            country,
        })
        .await
}
