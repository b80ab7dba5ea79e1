//! A change does not reprice earlier usage. No twin has usage from the day of the change on.

use jiff::civil::Date;
use rand::rngs::SmallRng;
use reckoner_model::draw::words::{chance, one};
use serde_json::{Value, json};

use crate::deal::{Deal, scaled};
use crate::{Total, check};

fn used_before(mut deal: Deal, day: Date) -> Deal {
    deal.usage.retain(|usage| usage.day < day);
    deal.without_introductory_discounts()
}

fn change_plan(deal: Deal, rng: &mut SmallRng, changes: Value) -> Option<[Deal; 2]> {
    let day = deal.some_day(rng);
    let deal = used_before(deal, day);
    Some([if chance(rng, 50) { deal.with_version(day, changes) } else { deal.with_switch(day, changes) }?, deal])
}

#[test]
fn other_rates_and_another_maximum_in_a_plan() {
    check(Total::Equal, |deal, rng| {
        let deal = deal.without_private_rates_on_a_minimum();
        let price = scaled(deal.plan_price()?, &["rate", "maximum"], one::<&str>(rng, &["0.9", "2"]));
        change_plan(deal, rng, json!({ "prices": [price] }))
    });
}

#[test]
fn another_allowance_for_the_same_fees() {
    check(Total::Equal, |deal, rng| {
        // The end of the contract or of a fixed term would lower the fees of the allowance's period.
        let plan = deal.plans.first().filter(|plan| plan["anchor"].is_null() && plan["months"].is_null())?;
        let allowances = scaled(&plan["allowances"], &["units"], one::<&str>(rng, &["0.1", "10"]));
        change_plan(deal, rng, json!({ "allowances": allowances }))
    });
}
