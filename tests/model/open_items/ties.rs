//! The twelfth decimal of a prorated amount decides no tie, from machine version 3 on.

use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::pricing::catalogue::Catalogue;
use serde_json::json;

use crate::customer::Customer;
use crate::documents::{catalogue, read, vat};
use crate::stories::check;

#[test]
fn prorated_fees_add_up_to_their_exact_sum() {
    // Three subscriptions run for a third of April each, so they cost one whole fee.
    for (fee, mode, [old, new]) in
        [("20", "up", ["20.01", "20"]), ("10", "down", ["9.99", "10"]), ("0.025", "half_up", ["0.02", "0.03"])]
    {
        let mut prices = catalogue();
        prices["rounding"]["mode"] = json!(mode);
        prices["plans"][2]["fees"][0]["amount"] = json!(fee);
        for (version, payable) in [(2, old), (MACHINE_VERSION, new)] {
            let mut acme = Customer::under(Catalogue::compile(&read(&prices)).unwrap().into(), version, &[]);
            (0..3).for_each(|_| _ = acme.close());
            for id in ["a", "b", "c"] {
                acme.on(21).subscribe(id, json!({ "plan": "month", "at_once": false }));
            }
            check([acme.close()], [payable]);
        }
    }
}

#[test]
fn converted_units_are_billed_like_their_exact_quantity() {
    // 20 minutes are a third of an hour. With 6 % of tax, a third of 9.25 has exactly 0.185.
    for (rate, mode, percent, [old, new]) in [
        ("9.975", "half_up", "0", ["3.32", "3.33"]),
        ("30", "down", "0", ["9.99", "10"]),
        ("3000", "down", "0", ["999.99", "1000"]),
        ("300000.015", "half_up", "0", ["100000", "100000.01"]),
        ("9.25", "half_up", "6", ["3.26", "3.27"]),
        ("10", "up", "0", ["3.34", "3.34"]),
    ] {
        for at in if percent == "0" { &["total", "line"][..] } else { &["total"] } {
            let mut prices = catalogue();
            (prices["rounding"], prices["prices"][0]["rate"]) = (json!({ "mode": mode, "at": at }), json!(rate));
            prices["skus"][0]["convert"] = json!({ "divide": "60" });
            for (version, payable) in [(2, old), (MACHINE_VERSION, new)] {
                let prices = Catalogue::compile(&read(&prices)).unwrap().into();
                check([Customer::under(prices, version, &[vat(percent)]).uses("api", 20).close()], [payable]);
            }
        }
    }
}
