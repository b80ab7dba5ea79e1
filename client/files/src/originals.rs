//! The bills that release `db8d293` issued to one customer, byte for byte, with the hashes that chain them.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use prost::Message;
use reckoner_core::base::hash::{Hash, hex};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_rating::invoicing::cycle::{IssuedBill, bill_hash};
use reckoner_sdk::error::Error;
use reckoner_shard::machine::encoding::wire;
use serde::{Deserialize, Serialize};

use super::bundle::unhex;

/// The first field of a file.
pub const KIND: &str = "OriginalBills";

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Originals {
    pub kind: String,
    pub customer: AccountId,
    /// By payer, in the order of issue.
    pub bills: Vec<OriginalBill>,
    /// The hash of each payer's last bill.
    pub heads: BTreeMap<AccountId, String>,
}

#[derive(PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OriginalBill {
    pub number: String,
    pub payer: AccountId,
    pub cycle: CycleId,
    /// `bill` or `refund`.
    pub kind: String,
    pub currency: Currency,
    pub total: Money,
    pub payable: Money,
    pub issued_at_ns: i64,
    previous_hash: String,
    body_hash: String,
    pub hash: String,
    /// In that release's encoding, as hexadecimal digits.
    body: String,
}

/// The fields of that release's bill body that are shown.
#[derive(Message)]
struct Body {
    #[prost(uint32, tag = "6")]
    cycle: u32,
    #[prost(message, required, tag = "17")]
    total: Zigzag,
    #[prost(message, required, tag = "18")]
    payable: Zigzag,
    #[prost(bytes = "vec", optional, tag = "32")]
    refund: Option<Vec<u8>>,
}

#[derive(Message)]
struct Zigzag {
    #[prost(uint64, tag = "1")]
    low: u64,
    #[prost(uint64, tag = "2")]
    high: u64,
}

impl Zigzag {
    fn money(&self) -> Money {
        let zigzag = u128::from(self.high) << 64 | u128::from(self.low);
        Money((zigzag >> 1) as i128 ^ -((zigzag & 1) as i128))
    }
}

impl OriginalBill {
    /// Computes both hashes from the envelope's other fields and the body. `None` if either cannot be read.
    pub fn new(envelope: &wire::Bill, bytes: &[u8]) -> Option<OriginalBill> {
        let body = Body::decode(bytes).ok()?;
        let issued = IssuedBill {
            payer: envelope.payer.parse().ok()?,
            currency: envelope.currency.parse().ok()?,
            body_hash: blake3::hash(bytes).into(),
            number: envelope.number,
            issued_at: Timestamp(envelope.issued_at),
            previous: envelope.previous[..].try_into().ok()?,
            hash: Hash::default(),
            invoice_number: None,
        };
        Some(OriginalBill {
            number: format!("{}-{:04}", issued.payer, issued.number),
            cycle: CycleId::from_ordinal(body.cycle)?,
            kind: if body.refund.is_some() { "refund" } else { "bill" }.to_owned(),
            currency: issued.currency,
            total: body.total.money(),
            payable: body.payable.money(),
            issued_at_ns: envelope.issued_at,
            previous_hash: hex(&issued.previous),
            body_hash: hex(&issued.body_hash),
            hash: hex(&bill_hash(&issued)),
            body: hex(bytes),
            payer: issued.payer,
        })
    }

    /// Whether all fields follow from the body and the envelope.
    fn is_intact(&self) -> bool {
        let again = || {
            let envelope = wire::Bill {
                payer: self.payer.to_string(),
                currency: self.currency.to_string(),
                number: self.number.rsplit_once('-')?.1.parse().ok()?,
                issued_at: self.issued_at_ns,
                previous: unhex(&self.previous_hash)?,
                ..wire::Bill::default()
            };
            OriginalBill::new(&envelope, &unhex(&self.body)?)
        };
        again().as_ref() == Some(self)
    }
}

impl Originals {
    /// `None` if the file is of another kind.
    pub fn read(path: &Path) -> Result<Option<Originals>, Error> {
        let mut beginning = Vec::new();
        let _ = std::fs::File::open(path).map(|file| file.take(64).read_to_end(&mut beginning));
        if memchr::memmem::find(&beginning, format!("\"{KIND}\"").as_bytes()).is_none() {
            return Ok(None);
        }
        let failed =
            |why: String| Error::invalid(format!("{}: {why}; run 'convert' again to rewrite the file", path.display()));
        let text = std::fs::read(path).map_err(|error| failed(error.to_string()))?;
        serde_json::from_slice(&text).map(Some).map_err(|error| failed(error.to_string()))
    }

    /// One sentence for each bill that was changed or removed.
    pub fn problems(&self) -> Vec<String> {
        let (mut problems, mut heads, none) = (Vec::new(), BTreeMap::new(), hex(&Hash::default()));
        for bill in &self.bills {
            if !bill.is_intact() {
                problems.push(format!("bill {} does not match its hash", bill.number));
            }
            if *heads.insert(&bill.payer, &bill.hash).unwrap_or(&none) != bill.previous_hash {
                problems.push(format!("the bill before {} is missing or was changed", bill.number));
            }
        }
        let payers: std::collections::BTreeSet<_> = heads.keys().copied().chain(self.heads.keys()).collect();
        for payer in payers.into_iter().filter(|payer| heads.get(payer).copied() != self.heads.get(payer)) {
            problems.push(format!("the last bill of payer {payer} is missing or was changed"));
        }
        problems
    }
}
