//! Payments that failed for a reason on the merchant's side. The merchant is told, and the payer is not dunned.

use super::payment::{Direction, Payment, PaymentState, RefusalClass};
use crate::day::Day;
use crate::ledger::Item;
use crate::payer::Payer;

/// A failed purchase leaves no open item, so it is listed for this many days.
const PURCHASE_DAYS: i32 = 3;

impl Payer {
    /// Removing the payment method ends a failure, because the payer then has to pay another way.
    fn is_merchant_failure(&self, payment: &Payment) -> bool {
        (payment.direction, payment.state) == (Direction::In, PaymentState::Refused)
            && matches!(payment.failure, Some((RefusalClass::Merchant, _)))
            && self.instruments.iter().any(|instrument| payment.uses(&instrument.name, &instrument.means))
    }

    /// The payments that were attempted, newest first.
    fn attempts(&self) -> impl Iterator<Item = &Payment> {
        let is_unsent = |payment: &Payment| matches!(payment.state, PaymentState::Planned | PaymentState::Dropped);
        self.payments.iter().rev().filter(move |payment| !is_unsent(payment))
    }

    /// The open items whose last attempt was such a failure, each with that attempt.
    pub(super) fn merchant_failures(&self) -> Vec<(&Item, &Payment)> {
        if !self.payments.iter().any(|payment| self.is_merchant_failure(payment)) {
            return Vec::new();
        }
        let open = self.ledger.items().iter().filter(|item| item.is_open());
        open.filter_map(|item| Some((item, self.attempts().find(|payment| payment.covers.contains(&item.key))?)))
            .filter(|(_, payment)| self.is_merchant_failure(payment))
            .collect()
    }

    /// The failures that need manual action, each once.
    pub(crate) fn listed_merchant_failures(&self, today: Day) -> impl Iterator<Item = &Payment> {
        let is_recent_purchase = |payment: &&Payment| {
            payment.covers.is_empty() && today < payment.day.plus(PURCHASE_DAYS) && self.is_merchant_failure(payment)
        };
        let mut payments: Vec<&Payment> = self.merchant_failures().into_iter().map(|(_, payment)| payment).collect();
        payments.extend(self.attempts().next().filter(is_recent_purchase));
        payments.sort_by_key(|payment| payment.id);
        payments.dedup_by_key(|payment| payment.id);
        payments.into_iter()
    }
}

#[cfg(test)]
mod tests {
    use crate::action::PayerAction;
    use crate::cash::payment::NoticeKind::{Received, Refused};
    use crate::cash::payment::RefusalClass::{Merchant, Soft};
    use crate::tests::test_payer::{TestPayer, card, day, debit, paying};

    /// The bill of 80 is due on 20 January, and fails on each of 60 days. The policy suspends after 45.
    fn failing() -> TestPayer {
        let mut books = paying(&card("visa"));
        for days in 1..=60 {
            books.tell(books.last(), Refused(Merchant), "0");
            assert_eq!(books.tasks(), ["provider"]);
            books.until(day("2026-01-20").plus(days));
            books.send();
            assert_eq!(books.last(), days as usize, "one attempt a day");
        }
        assert_eq!((books.steps(), books.payer.instruments[0].state.word()), (vec![], "new"));
        books
    }

    #[test]
    fn the_bill_is_collected_once_the_cause_is_gone() {
        let mut books = failing();
        books.tell(books.last(), Received, "0");
        assert_eq!((&*books.open(), books.tasks(), books.steps()), ("", vec![], vec![]));
    }

    #[test]
    fn dunning_starts_with_a_real_decline_or_without_the_card() {
        let mut declined = failing();
        declined.tell(declined.last(), Refused(Soft), "0");
        let mut removed = failing();
        removed.tell(removed.last(), Refused(Merchant), "0");
        removed.act(&PayerAction::RemoveInstrument { name: "visa".into() }).unwrap();
        for mut books in [declined, removed] {
            books.go("2026-03-21");
            assert_eq!((books.steps(), books.tasks()), (vec!["03-21 reminded".to_owned()], vec![]));
        }
    }

    #[test]
    fn a_debit_is_stopped_before_its_file_and_stays_listed() {
        let mut books = TestPayer::on("2026-01-01");
        books.act(&debit()).unwrap();
        books.bill("80", "2026-01-20");
        books.go("2026-01-20");
        books.tell(0, Refused(Merchant), "0");
        books.go("2026-02-20");
        assert_eq!((books.last(), books.tasks(), books.steps()), (1, vec!["provider"], vec![]));
    }
}
