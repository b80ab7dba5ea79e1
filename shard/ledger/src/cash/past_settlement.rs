//! How a bill was paid, from its payer's events. The ledger forgets a settled bill, but the event feed keeps its story.

use reckoner_core::base::money::Money;

use super::payment::{Direction, PaymentState, Route};
use super::settlement::{Settlement, SettlementMethod};
use crate::ledger::ItemKey;
use crate::notify::event::{Event, EventKind, PaymentSummary};
use crate::payer::Payer;

impl Payer {
    /// `events` are this payer's, in order, from the bill's issue on. `None` if the ledger never settled the bill.
    pub fn past_settlement(&self, number: u64, events: &[Event]) -> Option<Settlement> {
        let (issue, payable) = events.iter().find_map(|event| match event.kind {
            EventKind::BillIssued { number: issued, payable, due: Some(_), .. } if issued == number => {
                Some((event, payable))
            }
            _ => None,
        })?;
        let key = ItemKey::Bill(number);
        let open_after = |event: &Event| match &event.kind {
            EventKind::BillChanged { item, open, .. } | EventKind::BillOpened { item, open, .. } if *item == key => {
                Some(*open)
            }
            EventKind::BillSettled { item, is_written_off: false } if *item == key => Some(Money::ZERO),
            _ => None,
        };
        let at_issue = events.iter().filter(|event| event.at <= issue.at).filter_map(open_after).next_back();
        let prepaid = Money(payable.0 - at_issue.unwrap_or(payable).0);

        if self.extension.credited_bills.contains(&number) {
            let method = if prepaid == payable { SettlementMethod::NothingDue } else { SettlementMethod::Credited };
            return Some(Settlement { prepaid, method });
        }

        // A payment that undoes a write-off raises no `bill.settled`.
        let closes = |event: &Event| match &event.kind {
            EventKind::WriteOff { item, amount, is_charge: false, .. } => *item == key && *amount < Money::ZERO,
            _ => open_after(event) == Some(Money::ZERO),
        };
        let (before, after) = events.split_at(events.iter().rposition(closes)?);
        let open = before.iter().filter_map(open_after).next_back().unwrap_or(payable);
        let of_same_entry = before.iter().rev().take_while(|event| event.at == after[0].at);
        let method = match of_same_entry.filter_map(receipt_of).next() {
            _ if prepaid == payable => SettlementMethod::NothingDue,
            Some(payment) => self.method_of(payment, open, after),
            None if before.iter().filter_map(receipt_of).any(|payment| payment.covers.contains(&key)) => {
                SettlementMethod::Paid
            }
            None => SettlementMethod::Credited,
        };
        Some(Settlement { prepaid, method })
    }

    /// Events name no mandate or account, so a debit is described only while the payer has the same payment method.
    fn method_of(&self, payment: &PaymentSummary, amount: Money, later: &[Event]) -> SettlementMethod {
        match (payment.route, &payment.instrument) {
            (Route::Provider, _) => SettlementMethod::Card,
            (Route::Bank, None) => SettlementMethod::Transfer,
            (Route::Bank, Some(name)) => {
                let removal = EventKind::Instrument { name: name.clone(), state: None };
                let instrument = self.instruments.iter().find(|instrument| instrument.name == *name);
                let same = instrument.filter(|_| later.iter().all(|event| event.kind != removal));
                same.map_or(SettlementMethod::Paid, |same| {
                    SettlementMethod::collected_by(&same.means, amount, payment.day)
                })
            }
            (Route::Hand, _) => SettlementMethod::Paid,
        }
    }
}

fn receipt_of(event: &Event) -> Option<&PaymentSummary> {
    let EventKind::Payment(payment) = &event.kind else { return None };
    Some(payment).filter(|payment| (payment.direction, payment.state) == (Direction::In, PaymentState::Received))
}
