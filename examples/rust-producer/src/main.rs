//! Sends three usage records of the quickstart customer. A second run counts nothing twice.

use std::env;
use std::error::Error;

use reckoner_core::base::id::ProducerId;
use reckoner_core::usage::verdict::Verdict;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;
use reckoner_sdk::record_text::RecordTexts;
use reckoner_sdk::trust::credentials::Credentials;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let endpoint = env::var("RECKONER_ENDPOINT").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let token = env::var("RECKONER_TOKEN").map_err(|_| "set RECKONER_TOKEN to a token with the role producer")?;
    let client = Client::connect(&[endpoint], Credentials::Token(token).into()).await?;

    let report_rejections = |records: AnsweredRecords<'_>| {
        if let Verdict::Refused(refusal) = records.verdict {
            records.ids().for_each(|id| eprintln!("{id} was rejected: {refusal}"));
        }
    };
    let batcher =
        Batcher::by_id(client, ProducerId::new("gateway")?, BatchSettings::default(), report_rejections).await?;

    for (id, quantity) in [("hour-1", "1200"), ("hour-2", "800"), ("hour-3", "500")] {
        let record = RecordTexts {
            id,
            account: "acme-web",
            service: "gateway",
            usage_type: "requests",
            quantity,
            start: "2026-09-10T00:00:00Z",
            ..RecordTexts::default()
        };
        batcher.push_record(None, &record.checked()?).await?;
    }

    let totals = batcher.flush().await?;
    println!("{} accepted, {} duplicate, {} rejected", totals.accepted + totals.late, totals.duplicate, totals.refused);
    Ok(())
}
