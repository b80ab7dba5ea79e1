//! A seller's negative cycle returns the commission that was charged. Sales cannot be sent as usage, so these tests
//! rate counters directly.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use reckoner_core::account::tree::Hierarchy;
use reckoner_core::base::money::Money;
use reckoner_core::base::rules::{MACHINE_VERSION, Rules};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_core::usage::series::SeriesKey;
use reckoner_rating::fold::fold;
use reckoner_rating::input::{Counter, FoldInput};
use reckoner_rating::invoicing::cycle::post;
use reckoner_terms::balance::BalanceKey;
use reckoner_terms::contract::Contract;
use serde_json::{Value, json};

use crate::documents::read;
use crate::stories::check;
use crate::years::for_seeds;

struct Seller {
    clauses: Value,
    list_rate: &'static str,
    rounding: Value,
    machine: u32,
    cycle: CycleId,
    balances: BTreeMap<BalanceKey, Money>,
}

impl Seller {
    fn new(clauses: &[Value]) -> Seller {
        let (clauses, cycle, balances) = (json!(clauses), "2025-01".parse().unwrap(), BTreeMap::new());
        Seller { clauses, list_rate: "0.2", rounding: json!({}), machine: MACHINE_VERSION, cycle, balances }
    }

    fn close(&mut self, sales: i128) -> Money {
        self.close_with(&[("db", sales)])
    }

    /// The commission of the next cycle, which has these sales of services.
    fn close_with(&mut self, sales: &[(&str, i128)]) -> Money {
        let meter = |id| json!({ "id": id, "service": "marketplace", "usage_type": id, "signed": true, "scale": 0 });
        let sku = |id| json!({ "id": id, "match": { "usage_type": id }, "unit": "EUR", "price": id });
        let catalogue = Catalogue::compile(&read(&json!({
            "kind": "Catalogue", "name": "sellers", "currency": "EUR", "effective": "2025-01", "rounding": self.rounding,
            "meters": (["proceeds", "commission"].map(meter)), "skus": (["proceeds", "commission"].map(sku)),
            "prices": [
                { "id": "proceeds", "model": "dynamic", "payout": true },
                { "id": "commission", "model": "per_unit", "rate": self.list_rate },
            ],
        })))
        .unwrap();
        let hierarchy = Hierarchy::create(&read(
            &json!({ "kind": "Hierarchy", "customer": "dbco", "catalogue": "sellers", "cycles": { "first": "2025-01" } }),
        ));
        let contract =
            json!({ "kind": "Contract", "customer": "dbco", "effective": "2025-01", "clauses": self.clauses });
        let contract = Contract::compile(&read(&contract), Some(&catalogue)).unwrap();

        let key =
            |service| SeriesKey::new(hierarchy.root.clone(), "marketplace", "commission", service, "", Vec::new());
        let keys = Vec::from_iter(sales.iter().map(|(service, _)| key(*service)));
        let meter = catalogue.meter_of("marketplace", "commission", "", "", &[] as &[(String, String)]).unwrap();
        let counter = |(series, (_, value)): (_, &(_, i128))| Counter {
            series,
            meter,
            bucket: None,
            value: *value,
            records: 1,
            observations: &[],
            days: &[],
        };
        let (drawn, drawn_later, credited, settled) = Default::default();
        let bills = fold(&FoldInput {
            hierarchy: &hierarchy,
            cycle: self.cycle,
            rules: Rules::of(self.machine),
            catalogue: &catalogue,
            contract: Some(&contract),
            counters: keys.iter().zip(sales).map(counter).collect(),
            balances: self.balances.clone(),
            drawn_later,
            year_terms: &[],
            drawn,
            credited,
            interim: false,
            until: Timestamp::END,
            without_history: false,
            own_shortfalls: true,
            keeps_draws: false,
            overdrafts: Default::default(),
            settled,
        })
        .unwrap();
        for posting in bills.iter().flat_map(|bill| &bill.balances) {
            post(&mut self.balances, &posting.key, posting.change);
        }
        self.cycle = self.cycle.next();
        Money(bills.iter().map(|bill| bill.payable.0).sum())
    }
}

/// 20 % of the first 1,000, and 10 % of the rest.
fn tiers(period: &str) -> Value {
    let tiers = json!([{ "up_to": "1000", "rate": "0.20" }, { "rate": "0.10" }]);
    json!({ "id": "tiers", "mechanism": "private_rate", "scope": { "sku": "commission" }, "period": period, "tiers": tiers })
}

fn flat(rate: &str) -> Value {
    json!({ "id": "deal", "mechanism": "private_rate", "scope": { "sku": "commission" }, "rate": rate })
}

fn discount(percent: &str) -> Value {
    json!({ "id": "partner", "mechanism": "percent", "kind": "cross_service", "percent": percent })
}

#[test]
fn a_reversal_goes_down_the_tiers_of_the_year() {
    // The year's net sales are 1,500, 1,200, 800, 1,100 and 0, which cost 250, 220, 160, 210 and 0.
    let mut seller = Seller::new(&[tiers("contract_year")]);
    check([1_500, -300, -400, 300, -1_100].map(|sales| seller.close(sales)), ["250", "-30", "-60", "50", "-210"]);
}

#[test]
fn a_reversal_of_last_years_sales_leaves_this_years_tiers() {
    let mut seller = Seller::new(&[tiers("contract_year")]);
    (0..11).for_each(|_| _ = seller.close(0));
    check([1_500, -500].map(|sales| seller.close(sales)), ["250", "-50"]);
    // The other service has the year's first 1,000, so later sales cost 10 %.
    check([seller.close_with(&[("cdn", 1_000)]), seller.close(-1_000), seller.close(100)], ["200", "-200", "10"]);
}

#[test]
fn a_reversal_has_the_terms_of_its_sale() {
    for (clauses, [charged, returned]) in [
        (vec![], ["300", "-100"]),
        (vec![flat("0.05")], ["75", "-25"]),
        (vec![discount("25")], ["225", "-75"]),
        (vec![discount("100")], ["0", "0"]),
        (vec![tiers("cycle"), discount("50")], ["125", "-25"]),
    ] {
        let mut seller = Seller::new(&clauses);
        check([seller.close(1_500)], [charged]);
        (seller.clauses, seller.list_rate) = (json!([]), "0.3");
        check([seller.close(-500)], [returned]);
    }
}

#[test]
fn each_service_returns_its_own_commission() {
    let mut deal = flat("0.05");
    deal["scope"]["operation"] = json!("db");
    let mut seller = Seller::new(&[deal]);
    check(
        [seller.close_with(&[("cdn", 100), ("db", 100)]), seller.close_with(&[("cdn", 100), ("db", -100)])],
        ["25", "15"],
    );
}

#[test]
fn sales_from_before_the_upgrade_return_the_lowest_rate() {
    let mut seller = Seller { machine: 2, ..Seller::new(&[tiers("contract_year")]) };
    check([2_000, -100].map(|sales| seller.close(sales)), ["300", "-20"]);
    seller.machine = MACHINE_VERSION;
    check([seller.close(-500)], ["-50"]);
}

#[test]
fn no_more_commission_comes_back_than_was_charged() {
    for_seeds(100, |seed| {
        let mut random = SmallRng::seed_from_u64(seed);
        let mut seller = Seller { rounding: json!({ "at": "line" }), ..Seller::new(&[]) };
        let (mut sales, mut commission) = (0, 0);
        for _ in 0..18 {
            let clauses = [tiers("contract_year"), tiers("cycle"), flat("0.173"), discount("12.5")];
            seller.clauses = Value::from_iter(clauses.into_iter().filter(|_| random.random_ratio(1, 3)).take(1));
            let change = random.random_range(-sales..2_000);
            (sales, commission) = (sales + change, commission + seller.close(change).0);
            assert!(commission >= 0, "{} too much has come back", Money(-commission));
        }
        assert_eq!(seller.close(-sales), Money(-commission));
    });
}
