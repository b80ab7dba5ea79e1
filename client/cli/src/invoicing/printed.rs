//! Bills that `-o json` printed, read back: a difference to them is exact, since they carry their canonical bodies.

use std::path::Path;

use reckoner_files::bundle::unhex;
use reckoner_files::documents::unrated::find_unrated;
use reckoner_rating::body::bill::BillBody;
use reckoner_rating::body::codec;
use reckoner_sdk::error::Error;
use serde::Deserialize;

/// What `read_billed` needs of a printed bill.
#[derive(Deserialize)]
struct PrintedBill {
    #[serde(default)]
    number: String,
    body: String,
}

#[derive(Deserialize)]
struct PrintedBills {
    bills: Vec<PrintedBill>,
}

/// Bills that `-o json` printed, back from their canonical bodies. Voided bills and one-off invoices are left out.
pub fn read_billed(path: &Path) -> Result<Vec<BillBody>, Error> {
    let failed = |why: String| {
        Error::invalid(format!(
            "{}: {why}; pass the output of 'bills show -o json' or 'simulate -o json'",
            path.display()
        ))
    };
    let text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
    let bills = match serde_json::from_slice::<PrintedBills>(&text) {
        Ok(printed) => printed.bills,
        Err(error) => vec![serde_json::from_slice::<PrintedBill>(&text).map_err(|_| failed(error.to_string()))?],
    };
    let bodies: Vec<BillBody> = bills
        .iter()
        .map(|bill| {
            let bytes = unhex(&bill.body).ok_or_else(|| failed("a bill's body is not hexadecimal".to_owned()))?;
            codec::decode(&bytes).map_err(|error| failed(error.to_string()))
        })
        .collect::<Result<_, _>>()?;
    let unrated = find_unrated(bills.iter().map(|bill| bill.number.as_str()).zip(&bodies));
    Ok(bodies.into_iter().zip(unrated).filter_map(|(body, is_unrated)| (!is_unrated).then_some(body)).collect())
}
