//! The customers of the demo's town: their documents, and what they use. All of it follows from their numbers, so every
//! run shows the same town.

use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_sdk::proto::UsageRow;
use serde_json::{Value, json};

const FIRST_WORDS: [&str; 25] = [
    "amber", "birch", "cobalt", "delta", "ember", "fjord", "granite", "harbour", "indigo", "juniper", "kestrel",
    "lumen", "maple", "nimbus", "orchid", "pebble", "quartz", "river", "saffron", "tundra", "umber", "velvet",
    "willow", "yarrow", "zephyr",
];
const SECOND_WORDS: [&str; 12] =
    ["labs", "foods", "games", "health", "media", "motors", "bank", "books", "energy", "travel", "robotics", "maps"];

/// Code, legal form, town and percent of tax.
const COUNTRIES: [(&str, &str, &str, &str); 4] = [
    ("FR", "SARL", "13002 Marseille", "20"),
    ("DE", "GmbH", "20457 Hamburg", "19"),
    ("IE", "Ltd", "Cork", "23"),
    ("NL", "BV", "3011 Rotterdam", "21"),
];

/// Service, usage type, and what a customer of size one uses a day. `gpu-hours` has no price.
const METERS: [(&str, &str, u64); 7] = [
    ("compute", "cpu-hours", 30),
    ("storage", "gb-days", 400),
    ("gateway", "requests", 600_000),
    ("gateway", "gb-out", 9),
    ("models", "tokens", 250_000),
    ("compute", "gpu-hours", 1),
    ("db", "db-hours", 6),
];
/// The customer that sells the service `db`.
pub const SELLER: &str = "dbco";

const REGIONS: [&str; 3] = ["eu-central", "eu-west", "us-east"];

/// Values of the records' properties.
const USERS: [&str; 6] = ["ann", "bob", "chen", "dara", "emil", "farah"];
const PROJECTS: [&str; 3] = ["checkout", "search", "reports"];

/// How a customer pays its bills.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum PaymentHabit {
    /// With this token of the sandbox.
    Card(&'static str),
    /// By cheque, for so many months.
    Cheque(usize),
}

/// One customer.
pub struct Customer {
    number: u32,
    id: String,
    accounts: Vec<String>,
    size: u64,
    first: CycleId,
}

impl Customer {
    /// The first is acme, whom the documentation knows. Some come a month after the town's `first`.
    pub fn new(number: u32, first: CycleId) -> Customer {
        let (at, round) = (number as usize, number as usize / (FIRST_WORDS.len() * SECOND_WORDS.len()));
        let name = format!("{}-{}", FIRST_WORDS[at % FIRST_WORDS.len()], SECOND_WORDS[at % SECOND_WORDS.len()]);
        let id = match (number, round) {
            (0, _) => "acme".to_owned(),
            (_, 0) => name,
            _ => format!("{name}-{}", round + 1),
        };

        // Few are large and many are small.
        let size = if number == 0 { 60 } else { 1 + 400 / (4 + draw(&[number.into()]) % 150) };
        let accounts = match size {
            10.. => ["web", "data"].iter().map(|own| format!("{id}-{own}")).collect(),
            _ => vec![id.clone()],
        };
        Customer { number, id, accounts, size, first: if number % 11 == 10 { first.next() } else { first } }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    /// Its legal name.
    pub fn name(&self) -> String {
        let (_, form, ..) = COUNTRIES[self.number as usize % COUNTRIES.len()];
        let words = self.id.split('-').map(|word| word[..1].to_uppercase() + &word[1..]);
        words.chain([form.to_owned()]).collect::<Vec<_>>().join(" ")
    }

    /// Most pay by card. A few have no funds, or have stopped paying.
    pub fn payment_habit(&self) -> PaymentHabit {
        match self.number % 20 {
            2 => PaymentHabit::Card("tok_no_funds"),
            4 => PaymentHabit::Cheque(1),
            1 | 9 | 13 => PaymentHabit::Cheque(2),
            _ => PaymentHabit::Card("tok_visa"),
        }
    }

    /// Its plan is billed in advance, so it can upgrade on its own page.
    pub fn is_self_serve(&self) -> bool {
        self.number % 60 == 59
    }

    fn is_buyer(&self) -> bool {
        self.number % 3 == 1
    }

    /// Its hierarchy and its contract.
    pub fn documents(&self) -> [Value; 2] {
        let (country, _, town, tax) = COUNTRIES[self.number as usize % COUNTRIES.len()];
        let deal = match self.number % 6 {
            0 => vec![
                json!({
                    "id": "storage-rate", "text": "agreed rate", "mechanism": "private_rate",
                    "scope": { "sku": "storage" }, "rate": "0.0005",
                }),
                json!({
                    "id": "programme", "text": "partner programme", "mechanism": "commitment",
                    "percent": "10", "years": [(self.size * 900).to_string()],
                }),
            ],
            1 => vec![json!({ "id": "welcome", "mechanism": "credit", "stage": "after", "amount": "150" })],
            2 => vec![json!({ "id": "advance", "mechanism": "prepayment", "amount": "2000", "percent": "5" })],
            3 => vec![json!({ "id": "floor", "text": "monthly minimum", "mechanism": "minimum", "amount": "400" })],
            _ => Vec::new(),
        };
        let rate = json!({ "name": "VAT", "jurisdiction": country, "percent": tax });
        let clauses = [deal, vec![json!({ "id": "vat", "mechanism": "tax", "rates": [rate] })]].concat();

        let bill_to = json!({
            "name": self.name(),
            "payment_days": if self.number % 4 == 1 { 60 } else { 21 },
            "address": [format!("{} Market Street", self.number + 1), town],
            "country": country,
            "tax_id": format!("{country}{:09}", draw(&[self.number.into(), 1]) % 1_000_000_000),
        });
        let (plan, seats) = if self.size >= 20 { ("business", 1) } else { ("team", self.size + 1) };
        let subscription = json!({
            "id": "main", "plan": plan, "seats": seats.to_string(), "from": self.first.start(),
            "at_once": self.is_self_serve(),
        });
        let accounts: Vec<Value> =
            self.accounts.iter().filter(|own| **own != self.id).map(|own| json!({ "id": own })).collect();
        let agreements = Vec::from_iter(self.is_buyer().then(|| json!({ "service": "db" })));
        let cycles = json!({ "first": self.first, "close": "manual" });
        [
            json!({
                "kind": "Hierarchy", "customer": self.id, "catalogue": "cloud", "accounts": accounts, "cycles": cycles,
            }),
            json!({
                "kind": "Contract", "customer": self.id, "effective": self.first,
                "clauses": clauses, "subscriptions": [subscription], "bill_to": [bill_to], "agreements": agreements,
            }),
        ]
    }

    /// What it uses at a time, for one of so many `parts` of the day.
    pub fn usage(&self, at: Timestamp, parts: u64, today: Timestamp) -> Vec<UsageRow> {
        let (day, number) = (at.0.div_euclid(DAY) as u64, u64::from(self.number));
        let Ok(age) = u64::try_from(at.0.div_euclid(DAY) - self.first.start().0.div_euclid(DAY)) else {
            return Vec::new();
        };

        // In percent: each has its trend, less at weekends, and some noise. 1970 began on a Thursday.
        let trend = 80 + age * (draw(&[number, 2]) % 6) / 10;
        let week = if matches!(day % 7, 2 | 3) { 60 } else { 100 };
        let mut rows = Vec::new();
        for (meter, (service, usage_type, daily)) in (0..).zip(METERS) {
            let is_used = match usage_type {
                "db-hours" => self.is_buyer(),
                "gpu-hours" => self.number % 100 == 7 && at.cycle() == today.cycle(),
                _ => self.number == 0 || meter < 2 || !draw(&[number, meter]).is_multiple_of(3),
            };
            for (index, account) in (0..).zip(&self.accounts).filter(|_| is_used) {
                let noise = 80 + draw(&[number, meter, index, at.0 as u64]) % 40;
                let quantity = daily * self.size * trend * week * noise / 1_000_000 / (1 + 2 * index) / parts;
                let row = UsageRow {
                    id: format!("{account}/{usage_type}/{}", at.0 / 1_000_000),
                    account: account.clone(),
                    service: service.to_owned(),
                    usage_type: usage_type.to_owned(),
                    region: REGIONS[(number + index) as usize % REGIONS.len()].to_owned(),
                    quantity: quantity.to_string(),
                    start_ns: at.0,
                    properties: properties(&[number, meter, index, at.0 as u64]),
                    ..UsageRow::default()
                };
                rows.extend((quantity > 0).then_some(row));
            }
        }
        rows
    }
}

/// The town's catalogues, plans and seller as YAML.
pub fn prices(first: CycleId) -> String {
    concat!(include_str!("town.yaml"), "---\n", include_str!("seller.yaml")).replace("FIRST_MONTH", &first.to_string())
}

/// Made-up properties of a record, which are the same for the same keys.
pub fn properties(keys: &[u64]) -> String {
    let number = draw(keys) as usize;
    let (user, project) = (USERS[number % USERS.len()], PROJECTS[number / USERS.len() % PROJECTS.len()]);
    json!({ "user": user, "project": project }).to_string()
}

/// A number that looks drawn, and is the same for the same keys.
fn draw(keys: &[u64]) -> u64 {
    let bytes: Vec<u8> = keys.iter().flat_map(|key| key.to_le_bytes()).collect();
    blake3::hash(&bytes).as_bytes()[..4].iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte))
}
