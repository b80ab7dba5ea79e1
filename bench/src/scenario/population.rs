//! Three kinds of customer base: their prices, contracts and usage, and the first month's bills by plain arithmetic.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use reckoner_core::base::id::{AccountId, ProducerId};
use reckoner_core::base::time::{CycleId, DAY, HOUR, Timestamp};
use reckoner_core::placement::slot_of;
use reckoner_core::usage::series::SeriesKey;
use reckoner_sdk::batch::batcher::Batcher;
use reckoner_sdk::batch::gather::BatchSettings;
use reckoner_sdk::batch::records::AnsweredRecords;
use reckoner_sdk::client::Client;

pub const FIRST: &str = "2026-01";

const SERVICES: [&str; 4] = ["compute", "storage", "requests", "transfer"];
const REGIONS: [&str; 2] = ["eu", "us"];
pub const TAX_PERCENT: i128 = 20;
pub const TAX: &str = r#"{ id: vat, mechanism: tax, rates: [{ name: VAT, percent: "20" }] }"#;

/// Accounts that one producer sends usage for: its client holds all their series in memory.
pub const ACCOUNTS_A_PRODUCER: usize = 100_000;

/// Name, monthly fee in cents, and included calls.
const PLANS: [(&str, i128, i128); 2] = [("basic", 10_000, 600), ("pro", 16_000, 1_500)];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Population {
    /// Eight SKUs with two tiers each, and a tax
    Plain,
    /// Four SKUs whose tiers span two regions, and a tax. 20% of the customers have a credit, 15% pay in euros, and
    /// each month 5% send usage after the close
    Cloud,
    /// Two plans with a fee in advance and an allowance, a daily meter with usage on eight days, and a tax
    Saas,
}

impl Population {
    /// With the price of the first tier or of a call, in cents.
    pub fn catalogue(self, cents: u32) -> String {
        let mut text = format!("kind: Catalogue\nname: list\ncurrency: USD\neffective: {FIRST}\n");
        if self == Population::Saas {
            text += "meters: [{ id: calls, service: api, usage_type: calls, bucket: day, scale: 0 }]\n";
            _ = writeln!(
                text,
                r#"skus: [{{ id: calls, match: {{ service: api }}, unit: calls, rate: "0.{cents:02}" }}]"#
            );
            for (name, fee, calls) in PLANS {
                _ = writeln!(text, "---\nkind: Plan\nname: {name}\ncatalogue: list\neffective: {FIRST}-01");
                _ = writeln!(text, r#"fees: [{{ id: base, amount: "{}", period: month, in: advance }}]"#, fee / 100);
                _ = writeln!(text, r#"allowances: [{{ id: calls, units: "{calls}" }}]"#);
            }
            return text;
        }

        let of_service = |own: &str| match self {
            Population::Cloud => vec![(own.to_owned(), format!("service: {own}"))],
            _ => REGIONS.map(|region| (format!("{own}-{region}"), format!("service: {own}, region: {region}"))).into(),
        };
        let skus: Vec<(String, String)> = SERVICES.into_iter().flat_map(of_service).collect();
        let tiers = format!(r#"[{{ up_to: "500", rate: "0.{cents:02}" }}, {{ rate: "0.05" }}]"#);
        text += "meters:\n";
        SERVICES
            .iter()
            .for_each(|id| _ = writeln!(text, "- {{ id: {id}, service: {id}, usage_type: units, scale: 0 }}"));
        text += "skus:\n";
        skus.iter()
            .for_each(|(id, of)| _ = writeln!(text, "- {{ id: {id}, match: {{ {of} }}, unit: units, price: {id} }}"));
        text += "prices:\n";
        skus.iter().for_each(|(id, _)| _ = writeln!(text, "- {{ id: {id}, model: graduated, tiers: {tiers} }}"));
        text
    }

    /// The price that the catalogue is applied with.
    pub fn cents(self) -> u32 {
        if self == Population::Saas { 10 } else { 9 }
    }

    pub fn contracts(self) -> Vec<String> {
        if self == Population::Saas {
            let contract =
                |name| format!("name: {name}\nclauses: [{TAX}]\nsubscriptions: [{{ id: main, plan: {name} }}]");
            return PLANS.map(|(name, ..)| contract(name)).into();
        }
        let rates = format!(r#"[{{ effective: {FIRST}-01, rate: "0.92" }}]"#);
        let euros = format!(", {{ id: euro, mechanism: currency, from: USD, to: EUR, rates: {rates} }}");
        let credit = r#", { id: welcome, mechanism: credit, amount: "100" }"#;
        let contracts = [("basic", ""), ("promo", credit), ("euro", &euros)];
        contracts.map(|(name, more)| format!("name: {name}\nclauses: [{TAX}{more}]")).into()
    }

    /// The contracts of customers that get the catalogue's tax rates.
    pub fn contracts_without_tax(self) -> Vec<String> {
        self.contracts().iter().map(|contract| contract.replace(&format!("{TAX}, "), "").replace(TAX, "")).collect()
    }

    /// Versions of all contracts with another tax rate, to follow the catalogue in its file.
    pub fn tax_change(self, percent: i128) -> String {
        let head = format!("\n---\nkind: SharedContract\ncatalogue: list\neffective: {FIRST}\n");
        let tax = TAX.replace(&TAX_PERCENT.to_string(), &percent.to_string());
        self.contracts().iter().map(|contract| head.clone() + &contract.replace(TAX, &tax)).collect()
    }

    pub fn contract_of(self, customer: u32) -> &'static str {
        match (self, customer % 20) {
            (Population::Saas, _) if customer.is_multiple_of(3) => "pro",
            (Population::Cloud, ..4) => "promo",
            (Population::Cloud, 4..7) => "euro",
            _ => "basic",
        }
    }

    /// The series of a customer's record at a place from 0 to 7.
    pub fn series(self, customer: AccountId, place: usize) -> SeriesKey {
        match self {
            Population::Saas => SeriesKey::new(customer, "api", "calls", "", REGIONS[0], Vec::new()),
            _ => SeriesKey::new(customer, SERVICES[place / 2], "units", "", REGIONS[place % 2], Vec::new()),
        }
    }

    pub fn time(self, cycle: CycleId, place: usize) -> Timestamp {
        let day = if self == Population::Saas { place as i64 * 3 + 1 } else { 9 };
        Timestamp(cycle.start().0 + day * DAY + 10 * HOUR)
    }

    /// Sends usage as a new producer. Each item has the numbers of an account and its customer, and its quantities.
    /// Each quantity is divided into some `records`. With several `days`, those are spread over the cycle's first days.
    pub async fn send_usage(
        self,
        client: &Client,
        producer: &str,
        (cycle, days, records): (CycleId, u8, u8),
        usage: impl Iterator<Item = (u32, u32, Vec<i128>)>,
    ) -> Result<()> {
        let (producer, anybody) = (ProducerId::new(producer)?, AccountId::new("c0")?);
        let keys: [SeriesKey; 8] = std::array::from_fn(|place| self.series(anybody.clone(), place));
        let epoch = client.open_producer(&producer, None, None).await?.epoch;
        let (settings, sink, mut sent) = (BatchSettings::default(), |_: AnsweredRecords<'_>| {}, 0);
        let batcher = Batcher::sequenced(client.clone(), producer, epoch, settings, sink).await?;
        for (account, customer, quantities) in usage {
            let (account, slot) = (AccountId::new(&format!("c{account}"))?, slot_of(&format!("c{customer}")));
            for (place, quantity) in quantities.into_iter().enumerate() {
                let key = SeriesKey { account: account.clone(), dimensions: keys[place].dimensions.clone() };
                let (series, until) =
                    (batcher.define(&key, slot, 0), |record| quantity * i128::from(record) / i128::from(records));
                for record in 0..records {
                    let time = if days == 1 {
                        self.time(cycle, place)
                    } else {
                        Timestamp(cycle.start().0 + i64::from(record) * i64::from(days) / i64::from(records) * DAY)
                    };
                    batcher.push(series, until(record + 1) - until(record), time).await?;
                    sent += 1;
                }
            }
        }
        let totals = batcher.flush().await?;
        ensure!(totals.accepted + totals.late == sent, "not every record is counted: {totals:?}");
        Ok(())
    }

    /// Whether a customer sends usage after the close of a month, which counts from 1.
    pub fn is_late(self, customer: u32, month: u32) -> bool {
        self == Population::Cloud && (customer / 20 + month).is_multiple_of(20)
    }

    /// A customer's first bill in cents, and by how many cents rounding in another currency may change it.
    pub fn first_bill(self, customer: u32, tax_percent: i128) -> (i128, i128) {
        self.first_bill_with(customer, &[tax_percent * 100])
    }

    /// The same with several taxes, in hundredths of a percent.
    pub fn first_bill_with(self, customer: u32, basis_points: &[i128]) -> (i128, i128) {
        let (used, contract) = (quantities(customer, 1), self.contract_of(customer));
        let taxed = |net: i128| net + basis_points.iter().map(|points| (points * net + 5_000) / 10_000).sum::<i128>();
        if self == Population::Saas {
            let (_, fee, included) = PLANS[usize::from(contract == "pro")];
            return (taxed(fee) + taxed(10 * (used.iter().sum::<i128>() - included).max(0)), 0);
        }
        let cents = |units: i128| 9 * units.min(500) + 5 * (units - 500).max(0);
        let of_service = |pair: &[i128]| match self {
            Population::Cloud => cents(pair[0] + pair[1]),
            _ => cents(pair[0]) + cents(pair[1]),
        };

        // A credit pays the largest service first, and the tax is rounded for each service.
        let mut services: Vec<i128> = used.chunks(2).map(of_service).collect();
        services.sort_unstable_by(|one, other| other.cmp(one));
        let (mut credit, mut total) = (if contract == "promo" { 10_000 } else { 0 }, 0);
        for amount in services {
            total += taxed((amount - credit).max(0));
            credit = (credit - amount).max(0);
        }
        if contract == "euro" { ((total * 92 + 50) / 100, 3 * basis_points.len() as i128) } else { (total, 0) }
    }
}

/// The quantities of a customer's eight records in a month, which counts from 1.
pub fn quantities(customer: u32, month: u32) -> [i128; 8] {
    let draw = customer.wrapping_mul(2_654_435_761).wrapping_add(month * 40_503 + 1);
    std::array::from_fn(|place| i128::from((draw >> (3 * place)) % 900 + 1))
}
