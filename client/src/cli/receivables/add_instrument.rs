//! The call that adds a payment method, for `instruments add` and `payers import`.

use crate::client::Client;
use crate::error::Error;
use crate::proto::{PayerReply, PutInstrumentRequest, PutMandateRequest};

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
