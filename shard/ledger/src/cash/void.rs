//! Books a void: the credit note closes the voided bill, and that bill's payments move to the new one.

use reckoner_core::base::money::Money;

use crate::ledger::{ItemKey, Ledger, Reversal};
use crate::session::{BookedBill, Session};

impl Session<'_> {
    /// Books the credit notes of a void, and the bill that replaces the voided ones.
    pub fn book_void(&mut self, notes: Vec<BookedBill>, replacement: Option<BookedBill>) {
        let (mut voided, mut paid, mut credits, mut debits) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for note in notes {
            let Some(Reversal::Bill(number)) = note.reverses else { unreachable!("a void names its bill") };
            let (old, credit, amount) = (ItemKey::Bill(number), ItemKey::Credit(note.number), -note.payable);
            if amount < Money::ZERO {
                // The voided document was itself a credit, so its void is owed.
                debits.push(ItemKey::Bill(note.number));
                credits.push((ItemKey::Credit(number), note.payable));
                self.book(note);
                continue;
            }
            paid.extend(self.payer.ledger.release(&old));
            self.book(note);
            for undoes_write_off in [false, true] {
                self.payer.ledger.apply(&credit, std::slice::from_ref(&old), amount, undoes_write_off);
            }
            credits.push((credit, amount));
            voided.push(old);
        }
        if let Some(bill) = replacement {
            let new = ItemKey::Bill(bill.number);
            self.book(bill);
            self.move_pending(&voided, &new);
            debits.push(new);
        }

        // The rest of a credit note stands for credits and archived payments that had settled its bill.
        for (source, amount) in credits.into_iter().chain(paid) {
            self.payer.ledger.apply(&source, &debits, amount, false);
        }
    }

    /// Lets a pending payment for a voided bill cover the new one, or that would be collected a second time.
    fn move_pending(&mut self, voided: &[ItemKey], new: &ItemKey) {
        let Some(currency) = self.payer.ledger.get(new).map(|item| item.currency) else { return };
        let pending = self.payer.payments.iter_mut().filter(|own| own.state.has_left() && own.currency == currency);

        // An item is in one payment at most. The last one to settle keeps the bill from being collected for longest.
        if let Some(payment) =
            pending.filter(|own| own.covers.iter().any(|key| voided.contains(key))).max_by_key(|own| own.day)
        {
            payment.covers.retain(|key| !voided.contains(key));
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
