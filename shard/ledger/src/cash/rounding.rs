//! Card amounts in currencies whose minor unit Stripe cannot move. A payment is rounded down as it leaves, and the
//! difference is a payment charge, like that of a short transfer.

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::wide::power_of_ten;

use crate::session::Session;

/// The last of three decimals must be 0, and the ariary has no decimals at Stripe.
fn step_of(currency: Currency) -> i128 {
    power_of_ten(SCALE - if currency.as_str() == "MGA" { 0 } else { currency.minor_unit().min(2) })
}

/// The largest amount up to `amount` that a provider with its own payment ids can charge or refund.
pub fn card_amount(amount: Money, currency: Currency) -> Money {
    Money(amount.0 - amount.0 % step_of(currency))
}

impl Session<'_> {
    /// An amount that would become zero stays, and the provider declines it as below its minimum.
    pub(super) fn rounded(&self, amount: Money, currency: Currency) -> Money {
        let rounded = card_amount(amount, currency);
        if rounded.is_zero() || !supports(self.machine, Feature::ProviderRules) { amount } else { rounded }
    }

    /// Rounds a payment that Stripe has prepared, or a cash refund of one. Adapters get exact amounts.
    pub(super) fn round_for_provider(&mut self, at: usize) {
        let payment = &self.payer.payments[at];
        let charge = payment.of.and_then(|id| self.payer.payment(id)).unwrap_or(payment);
        if charge.provider_id.is_some() {
            self.payer.payments[at].amount = self.rounded(payment.amount, payment.currency);
        }
    }

    /// Settles a bill that a received payment has left open only because it was rounded.
    pub(super) fn take_rounding_shortfall(&mut self, at: usize) {
        let payment = &self.payer.payments[at];
        let most = Money(step_of(payment.currency) - power_of_ten(SCALE - payment.currency.minor_unit()));
        if !most.is_zero() && payment.provider_id.is_some() && supports(self.machine, Feature::ProviderRules) {
            self.waive_shortfall(at, most);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::PayerAction;
    use crate::cash::payment::NoticeKind::{Received, Returned};
    use crate::cash::payment::{Payment, RefusalClass};
    use crate::journal::RECEIVABLE;
    use crate::tests::test_payer::{TestPayer, card, day, money};

    fn planned(amount: &str, currency: Currency) -> TestPayer {
        let mut books = TestPayer::on("2026-01-01");
        books.act(&card("visa")).unwrap();
        books.book((money(amount), currency), day("2026-01-02"), None);
        books.go("2026-01-02");
        books
    }

    fn accounts(books: &TestPayer, currency: Currency) -> [String; 3] {
        ["Assets:Clearing:Provider", "Expenses:PaymentCharges", RECEIVABLE]
            .map(|name| Money(books.journal.get(&(name, currency)).copied().unwrap_or(0)).to_string())
    }

    #[test]
    fn a_rounded_charge_settles_its_bill_until_it_is_returned() {
        for (currency, billed, charged, difference) in [
            ("KWD", "5.124", "5.12", "0.004"),
            ("BHD", "5.129", "5.12", "0.009"),
            ("JOD", "5.13", "5.13", "0"),
            ("MGA", "7000.99", "7000", "0.99"),
            ("EUR", "5.12", "5.12", "0"),
        ] {
            let currency = currency.parse().unwrap();
            let mut books = planned(billed, currency);
            let id = books.payer.payments[0].id;
            books.act(&PayerAction::BeginPrepared { id, provider_id: "pi_1".into() }).unwrap();
            books.tell(0, Received, "0");
            assert_eq!(accounts(&books, currency), [charged, difference, "0"]);
            books.tell(0, Returned(RefusalClass::Hard), "0");
            assert_eq!(accounts(&books, currency), ["0", "0", billed]);
        }
    }

    #[test]
    fn an_adapter_charges_the_exact_amount() {
        let dinar = "KWD".parse().unwrap();
        let mut books = planned("5.124", dinar);
        books.send();
        books.tell(0, Received, "0");
        assert_eq!(accounts(&books, dinar), ["5.124", "0", "0"]);
    }

    #[test]
    fn a_payment_that_a_backup_has_as_planned_is_recovered_with_its_rounded_amount() {
        let dinar = "KWD".parse().unwrap();
        let mut books = planned("5.124", dinar);
        let planned = books.payer.payments[0].clone();
        let payment = Box::new(Payment { amount: money("5.12"), provider_id: Some("pi_1".into()), ..planned });
        books.act(&PayerAction::TakeIn { payment, covers: Vec::new() }).unwrap();
        books.tell(0, Received, "0");
        assert_eq!(accounts(&books, dinar), ["5.12", "0.004", "0"]);
    }
}
