//! The ledger of a customer whose catalogue has no collection policy.

use reckoner_core::base::rules::MACHINE_VERSION;

use crate::customer::Customer;
use crate::stories::{ALL, check};

#[test]
fn a_credit_note_for_a_bill_from_before_the_ledger_pays_nothing() {
    for credits_first in [false, true] {
        let mut acme = Customer::new(3, &[]);
        check([acme.uses("api", 1_000).close(), acme.owed()], ["100", "0"]);
        acme.upgrade(MACHINE_VERSION);
        if credits_first {
            check([acme.credit(1, "30", None)], ["30"]);
        }
        check([acme.uses("api", 500).close(), acme.owed()], ["50", "50"]);
        let new_bill = acme.documents.len();

        acme.credit(1, ALL, None);
        check([acme.owed()], ["50"]);
        check([acme.credit(new_bill, "20", None), acme.owed()], ["20", "30"]);
    }
}
