//! The debits of one direct debit mandate, and changes to its address.

use reckoner_core::base::time::Timestamp;

use super::instrument::{BankAccount, Means};
use super::payment::{Direction, Payment, PaymentState};
use crate::payer::Payer;

impl Payment {
    pub fn account(&self) -> Option<&BankAccount> {
        if let Some((_, Means::Account(account))) = &self.instrument { Some(account) } else { None }
    }

    /// Of a direct debit.
    fn mandate_id(&self) -> Option<&str> {
        Some(&*self.account()?.mandate.as_ref().filter(|_| self.direction == Direction::In)?.0)
    }
}

impl Payer {
    /// The last debit before a payment under the same mandate id, unless it was rejected before `filed_at`.
    pub fn previous_debit(&self, payment: &Payment, filed_at: Timestamp) -> Option<&Payment> {
        let id = payment.mandate_id()?;
        let has_reached_bank = |own: &&Payment| {
            own.file.is_some()
                && own.file != payment.file
                && (own.state != PaymentState::Refused || own.changed_at >= filed_at)
        };
        let earlier = self.payments.iter().take_while(|own| own.id != payment.id);
        earlier.filter(|own| own.mandate_id() == Some(id)).filter(has_reached_bank).last()
    }

    /// Gives a known mandate a new address, if nothing else differs. Its debits that are not in a file yet follow.
    pub(crate) fn change_address(&mut self, name: &str, new: &Means) {
        let Some(known) = self.instruments.iter_mut().find(|own| *own.name == *name && new.has_address()) else {
            return;
        };
        let (Means::Account(old), Means::Account(account)) = (&known.means, new) else { return };
        if (&old.iban, &old.holder, &old.mandate) == (&account.iban, &account.holder, &account.mandate) {
            let planned = self.payments.iter_mut().filter(|own| own.waits_for_file() && own.uses(name, &known.means));
            planned.for_each(|own| own.instrument = Some((name.into(), new.clone())));
            known.means = new.clone();
        }
    }
}
