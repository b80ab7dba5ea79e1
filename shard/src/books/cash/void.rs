//! Books a void: the credit note closes the voided bill, and that bill's payments move to the new one.

use crate::base::money::Money;
use crate::books::ledger::{ItemKey, Ledger, Reversal};
use crate::books::session::{BookedBill, Session};

impl Session<'_> {
    /// Books the credit note of a void, and the bill that replaces the voided one.
    pub(crate) fn book_void(&mut self, note: BookedBill, replacement: Option<BookedBill>) {
        let Some(Reversal::Bill(voided)) = note.reverses else { unreachable!("a void names its bill") };
        let (old, credit, amount) = (ItemKey::Bill(voided), ItemKey::Credit(note.number), -note.payable);
        let (mut paid, currency) = (self.payer.ledger.release(&old), note.currency);
        self.book(note);
        for undoes_write_off in [false, true] {
            self.payer.ledger.apply(&credit, std::slice::from_ref(&old), amount, undoes_write_off);
        }

        let Some(bill) = replacement else { return };
        let (new, takes_payments) =
            (ItemKey::Bill(bill.number), bill.payable > Money::ZERO && bill.currency == currency);
        self.book(bill);
        if !takes_payments {
            return;
        }

        // The rest of the credit note stands for credits and archived payments that had settled the old bill.
        paid.push((credit, amount));
        for (source, part) in paid {
            self.payer.ledger.apply(&source, std::slice::from_ref(&new), part, false);
        }

        // A pending payment now covers the new bill, or that would be collected a second time.
        let pending = self.payer.payments.iter_mut().filter(|own| own.state.has_left() && own.covers.contains(&old));
        for payment in pending {
            payment.covers.retain(|key| *key != old);
            payment.covers.push(new.clone());
            payment.covers.sort();
        }
    }
}

impl Ledger {
    /// Takes all payments off an item. Returns each with the amount that it had paid.
    fn release(&mut self, key: &ItemKey) -> Vec<(ItemKey, Money)> {
        let mut released = Vec::new();
        for payment in self.items_mut() {
            for (_, part, _) in payment.matches.extract_if(.., |(own, ..)| own == key) {
                payment.rest.0 += part.0;
                released.push((payment.key.clone(), part));
            }
        }
        if let Some(item) = self.get_mut(key) {
            item.rest.0 += released.iter().map(|(_, part)| part.0).sum::<i128>();
        }
        released
    }
}
