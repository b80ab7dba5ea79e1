//! How a bill is paid, as its invoice and its email state it. The answer stays the same while the bill is paid as
//! announced, and changes if the ledger is going to do something else.

use std::collections::{BTreeMap, BTreeSet};

use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::payment_terms::PaymentTerms;

use super::instrument::Means;
use super::payment::{Direction, Payment, PaymentState, Route};
use crate::day::Day;
use crate::ledger::{Item, ItemKey, PaymentId, total};
use crate::payer::Payer;

/// How a bill is paid. The default is that of a bill without a ledger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settlement {
    /// The part that the payer need not pay, because earlier cash or credit has paid it.
    pub prepaid: Money,
    pub method: SettlementMethod,
}

/// How the part of a bill that is not prepaid is paid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SettlementMethod {
    /// Nothing collects it, so the payer has to send the money.
    #[default]
    Transfer,
    Card,
    Debit(DebitNotice),
    /// It was paid another way than its invoice would ask for, such as in cash.
    Paid,
    /// A credit has closed it.
    Credited,
    NothingDue,
}

/// The advance notice of a SEPA direct debit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DebitNotice {
    /// The bill's part of the debit.
    pub amount: Money,
    pub day: Day,
    pub mandate: String,
    pub masked_iban: String,
}

impl SettlementMethod {
    pub(super) fn collected_by(means: &Means, amount: Money, day: Day) -> SettlementMethod {
        let Means::Account(account) = means else { return SettlementMethod::Card };
        let Some((mandate, _)) = &account.mandate else { return SettlementMethod::Transfer };
        let (mandate, masked_iban) = (mandate.to_string(), account.masked_iban());
        SettlementMethod::Debit(DebitNotice { amount, day, mandate, masked_iban })
    }
}

impl Payer {
    /// How the bill with this number is paid. The payer's stored payments must have been recalled.
    pub fn settlement(&self, number: u64, issued_at: Timestamp, terms: &PaymentTerms, today: Day) -> Settlement {
        let Some(bill) = self.ledger.get(&ItemKey::Bill(number)) else { return Settlement::default() };
        let is_later = |payment: &&Payment| payment.changed_at > issued_at || payment.state.is_under_way();
        let later: Vec<&Payment> = self.payments.iter().filter(is_later).collect();
        let prepaid = self.prepaid(bill, number, &later.iter().map(|payment| payment.id).collect());
        let paid_by = |payment: &Payment| self.ledger.paid_by(payment.id, std::slice::from_ref(&bill.key));

        // The payment that is collecting the bill, or that has settled it.
        let is_collection = |payment: &&Payment| {
            let has_settled = payment.state == PaymentState::Received && bill.is_settled();
            payment.direction == Direction::In
                && payment.covers.contains(&bill.key)
                && (payment.state.is_under_way() || has_settled)
        };
        let collected = later.iter().copied().rev().filter(is_collection).find_map(|payment| {
            let amount = match payment.state {
                _ if payment.covers.len() == 1 => payment.amount.min(bill.amount),
                PaymentState::Received => paid_by(payment),
                _ => bill.unpaid(),
            };
            let (_, means) = payment.instrument.as_ref().filter(|_| !amount.is_zero())?;
            Some(SettlementMethod::collected_by(means, amount, payment.day))
        });

        let collector = self.collector(bill.currency, today).filter(|_| terms.collect);
        let scheduled = || {
            let collections = self.collections(terms, bill.currency, today);
            let day = collections.iter().find(|collection| collection.item.key == bill.key)?.day;
            Some(SettlementMethod::collected_by(&collector?.means, bill.rest, day))
        };
        if let Some(method) = collected.or_else(scheduled) {
            return Settlement { prepaid, method };
        }

        // A settled bill asks for a transfer only if it got one.
        let paying = Vec::from_iter(later.iter().filter(|payment| !paid_by(payment).is_zero()));
        let is_transfer = |payment: &&&Payment| payment.route == Route::Bank && payment.instrument.is_none();
        let method = match () {
            () if prepaid == bill.amount => SettlementMethod::NothingDue,
            () if !bill.is_settled() || paying.iter().any(is_transfer) => SettlementMethod::Transfer,
            () if paying.is_empty() => SettlementMethod::Credited,
            () => SettlementMethod::Paid,
        };
        Settlement { prepaid, method }
    }

    /// The part of a bill that cash and credit from before its issue have paid.
    fn prepaid(&self, bill: &Item, number: u64, later: &BTreeSet<PaymentId>) -> Money {
        let items = || self.ledger.items().iter().filter(|item| item.currency == bill.currency);
        let earlier = || {
            items().filter(|item| match &item.key {
                ItemKey::Bill(other) | ItemKey::Credit(other) => *other < number,
                ItemKey::Payment(id) | ItemKey::Payback(id) => !later.contains(id),
                ItemKey::Opening(_) | ItemKey::OpeningCredit(_) => item.booked <= bill.booked,
            })
        };
        let cash = total(earlier().flat_map(|item| &item.matches).filter(|part| part.0 == bill.key).map(|part| part.1));

        // The ledger does not record which credit has paid which bill. Credit goes to older items first, so the bill
        // has got what earlier credits have spent and earlier items have not received.
        let mut paid_in_cash = BTreeMap::<&ItemKey, i128>::new();
        let shortfalls = self.payments.iter().filter_map(|payment| payment.shortfall.as_ref());
        let parts = items().flat_map(|item| &item.matches).map(|(key, part, _)| (key, part));
        for (key, part) in parts.chain(shortfalls.map(|(key, part)| (key, part))) {
            *paid_in_cash.entry(key).or_default() += part.0;
        }
        let received = |item: &Item| item.amount.0 - item.unpaid().0 - paid_in_cash.get(&item.key).unwrap_or(&0);
        let spare = earlier().map(|item| match item.key {
            ItemKey::Credit(_) | ItemKey::OpeningCredit(_) => item.amount.0 - item.rest.0,
            ItemKey::Payment(_) => 0,
            ItemKey::Bill(_) | ItemKey::Opening(_) | ItemKey::Payback(_) => -received(item),
        });
        Money(cash.0 + spare.sum::<i128>().min(received(bill)).max(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::action::PayerAction;
    use crate::cash::payment::NoticeKind::{Received, Refused};
    use crate::cash::payment::RefusalClass::Hard;
    use crate::tests::test_payer::{TestPayer, card, day, debit};

    /// A payer that has got a bill of 119 on Monday, 5 January, which is due on Saturday, 24 January.
    struct Story {
        books: TestPayer,
        number: u64,
    }

    impl Story {
        fn after(before: impl FnOnce(&mut TestPayer)) -> Story {
            let mut books = TestPayer::on("2026-01-05");
            before(&mut books);
            books.bill("119", "2026-01-24");
            books.now.0 += 1;
            Story { number: books.bills, books }
        }

        fn stated(&self) -> String {
            let (books, issued_at) = (&self.books, day("2026-01-05").start());
            let settlement = books.payer.settlement(self.number, issued_at, &books.terms[0], books.today());
            let method = match settlement.method {
                SettlementMethod::Debit(debit) => {
                    format!("{} from {} on {} by {}", debit.amount, debit.masked_iban, debit.day, debit.mandate)
                }
                other => format!("{other:?}"),
            };
            format!("{} prepaid, {method}", settlement.prepaid)
        }
    }

    const DEBIT: &str = "0 prepaid, 119 from DE...3000 on 2026-01-26 by M-1";
    const TRANSFER: &str = "0 prepaid, Transfer";

    #[test]
    fn a_collected_bill_keeps_its_statement_after_the_payment_method_is_gone() {
        for (instrument, name, expected) in [(debit(), "giro", DEBIT), (card("tok"), "tok", "0 prepaid, Card")] {
            let mut story = Story::after(|books| books.act(&instrument).unwrap());
            assert_eq!(story.stated(), expected);
            story.books.go(if name == "giro" { "2026-01-23" } else { "2026-01-24" });
            assert_eq!(story.stated(), expected);
            story.books.send();
            assert_eq!(story.stated(), expected);
            story.books.tell(0, Received, "0");
            story.books.act(&PayerAction::RemoveInstrument { name: name.into() }).unwrap();
            story.books.go("2026-12-01");
            assert_eq!(story.stated(), expected);
        }
    }

    #[test]
    fn an_open_bill_follows_the_mandate_and_the_policy() {
        let mut story = Story::after(|_| ());
        assert_eq!(story.stated(), TRANSFER);
        story.books.act(&debit()).unwrap();
        assert_eq!(story.stated(), DEBIT);
        story.books.terms[0].collect = false;
        assert_eq!(story.stated(), TRANSFER);

        story.books.terms[0].collect = true;
        story.books.go("2026-01-23");
        story.books.send();
        story.books.tell(0, Refused(Hard), "0");
        assert_eq!(story.stated(), TRANSFER);
        story.books.transfer("119", &[]);
        story.books.act(&card("tok")).unwrap();
        assert_eq!(story.stated(), TRANSFER);
    }

    #[test]
    fn only_cash_and_credit_from_before_the_bill_are_prepaid() {
        assert_eq!(Story::after(|books| books.transfer("200", &[])).stated(), "119 prepaid, NothingDue");

        // A credit note of 50 closes the 20 that are open of an earlier bill, and leaves 30.
        let mut story = Story::after(|books| {
            books.bill("100", "2026-01-05");
            books.transfer("80", &[]);
            books.refund("50", 1);
        });
        assert_eq!(story.stated(), "30 prepaid, Transfer");
        story.books.refund("9", 3);
        story.books.transfer("80", &[]);
        assert_eq!((&*story.books.open(), &*story.stated()), ("", "30 prepaid, Transfer"));
    }

    #[test]
    fn a_debit_takes_only_what_is_open() {
        let mut story = Story::after(|books| {
            books.act(&debit()).unwrap();
            books.transfer("19", &[]);
        });
        assert_eq!(story.stated(), "19 prepaid, 100 from DE...3000 on 2026-01-26 by M-1");
        story.books.refund("40", 1);
        assert_eq!(story.stated(), "19 prepaid, 60 from DE...3000 on 2026-01-26 by M-1");
        story.books.refund("60", 1);
        assert_eq!(story.stated(), "19 prepaid, Credited");
    }
}
