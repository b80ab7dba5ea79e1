//! What the entries of statements do to a payer's payments, and how each of these effects is undone.

use std::collections::BTreeSet;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};

use crate::action::BankTransfer;
use crate::cash::payment::{
    Direction, EntryLink, Notice, NoticeKind, Payment, PaymentState, RefusalClass, Route, check_fee,
};
use crate::cash::reference::Reference;
use crate::day::Day;
use crate::ledger::{ITEMS_MAX, Item, ItemKey, PaymentId, PriorState};
use crate::notify::event::EventKind;
use crate::session::{Session, invalid};
use crate::storage::page::RECENT_DAYS;

/// No bank charges more for a return, in euros.
const RETURN_FEE_MAX: Money = Money(100 * Money::ONE.0);

/// Anybody can send cents that name a payer's bill. These stop here, and leave people room to book its real money.
const TRANSFERS_MAX: usize = ITEMS_MAX / 2;

impl Session<'_> {
    /// Books several entries in one session, so that the ledger is unpacked and matched once.
    pub(crate) fn transfers(&mut self, transfers: &[BankTransfer]) -> Result<(), Refusal> {
        let mut known: BTreeSet<Box<str>> =
            self.payer.payments.iter().flat_map(|own| &own.entries).map(|own| own.id.clone()).collect();
        let mut may_be_short = !self.terms().short_by.is_zero();
        for BankTransfer { entry, amount, items } in transfers.iter().filter(|own| known.insert(own.entry.clone())) {
            let at = self.book_transfer(entry, *amount, items)?;

            // Looking for a shortfall matches all unapplied cash first, so it is done only where it can find one.
            let (ledger, id) = (&self.payer.ledger, self.payer.payments[at].id);
            let last = ledger.get(&ItemKey::Payment(id)).and_then(|own| ledger.get(&own.matches.last()?.0));
            if may_be_short && (last.is_none_or(Item::is_open) || !ledger.free_of(id).is_zero()) {
                self.take_shortfall(at);
                may_be_short = self.payer.ledger.items().iter().any(Item::is_open);
            }
        }
        Ok(())
    }

    /// Books an entry as the payer's money, once.
    pub(crate) fn transfer(&mut self, entry: &str, amount: (Money, Currency), names: &[String]) -> Result<(), Refusal> {
        if self.payer.payments.iter().flat_map(|own| &own.entries).any(|own| *own.id == *entry) {
            return Ok(());
        }
        let at = self.book_transfer(entry, amount, names)?;
        self.take_shortfall(at);
        Ok(())
    }

    /// Returns the position of the new payment.
    fn book_transfer(
        &mut self,
        entry: &str,
        (amount, currency): (Money, Currency),
        names: &[String],
    ) -> Result<usize, Refusal> {
        if self.payer.payments.len() >= TRANSFERS_MAX {
            let next = "record it as a payment through the bank, then match the bank entry to that payment";
            let detail = format!(
                "the bank transfer cannot be booked, because payer '{}' has reached the limit of {TRANSFERS_MAX} \
                 payments; {next}",
                self.around.name
            );
            return Err(Refusal::new(Reason::LimitReached, detail).with_next_step(NextStep::RecordPayment));
        }

        // Payers cite the credit documents that they have taken off. These are set off already.
        let is_credit = |name: &String| match ItemKey::owed(name, self.around.name) {
            ItemKey::Bill(number) => self.payer.ledger.get(&ItemKey::Credit(number)).is_some(),
            _ => false,
        };
        let bills: Vec<String> = names.iter().filter(|name| !is_credit(name)).cloned().collect();
        let at = self.book_receipt(&Reference::Entry(entry.into()), Route::Bank, (amount, Some(currency)), &bills)?;
        let link = EntryLink { id: entry.into(), is_return: false, before: PaymentState::Returned, fee: Money::ZERO };
        self.payer.payments[at].entries.push(link);
        Ok(at)
    }

    /// Reads an entry of a statement as a notice: money that moves the payment's way is the payment, else its return.
    pub(crate) fn bank_notice(
        &mut self,
        (id, entry): (PaymentId, &str),
        (amount, currency): (Money, Currency),
        return_code: Option<&str>,
        fee: Money,
    ) -> Result<(), Refusal> {
        let at = self.position(id)?;
        let payment = &self.payer.payments[at];
        if payment.is_undone() {
            let detail = format!(
                "payment {id} was reversed when its bank entry was unmatched; match the entry to the payer instead"
            );
            return Err(Refusal::new(Reason::VersionConflict, detail).with_next_step(NextStep::MatchBankEntry));
        }
        if payment.route != Route::Bank
            && !(payment.route == Route::Hand && supports(self.machine, Feature::BankedCash))
        {
            let next = "match the bank entry as `provider` if it is a payout from the payment provider, or as `other` \
                 if it is a cash deposit";
            return Err(invalid(format!("payment {id} was not made through the bank; {next}"))
                .with_next_step(NextStep::MatchBankEntry));
        }
        let own = if payment.direction == Direction::In { payment.amount.0 } else { -payment.amount.0 };
        let is_return = (amount.0.saturating_add(fee.0) > 0) != (own > 0);

        // Banks take their charge for a return within its amount, and not all say so. A cent that only cites a payback
        // must not pass for its return less a charge.
        let kept = Money((if is_return { -own } else { own }).saturating_sub(amount.0));
        let most = if return_code.is_some() { RETURN_FEE_MAX } else { Money::ZERO };
        let is_fee = kept == fee || (is_return && (Money::ZERO..=most).contains(&kept));
        if !is_fee || currency != payment.currency {
            let own = payment.amount.in_currency(payment.currency);
            return Err(invalid(format!(
                "payment {id} is for {own}, but the bank entry is for {}",
                amount.in_currency(currency)
            )));
        }

        // A payment moves once each way. More money under its id is something else, which a person has to place.
        if let Some(EntryLink { id: known, .. }) = payment.entry(is_return) {
            let detail = format!(
                "payment {id} is already matched to bank entry {known}; the entry that you are matching must be a \
                 different payment"
            );
            return if **known == *entry { Ok(()) } else { Err(Refusal::new(Reason::InUse, detail)) };
        }
        let code = return_code.unwrap_or_default();
        let outcome =
            if is_return { NoticeKind::Returned(RefusalClass::of_bank_code(code)) } else { NoticeKind::Received };
        check_fee(kept, (payment.amount, currency)).map_err(invalid)?;
        let is_made_by_entry = payment.direction == Direction::Out
            && matches!(&payment.reference, Some(Reference::Entry(id)) if **id == *entry);
        let before = if is_made_by_entry { PaymentState::Returned } else { payment.state };
        if is_return || before != PaymentState::Returned {
            self.report_by_bank(at, &Notice { code: code.into(), ..Notice::of(outcome) })?;
        }
        self.tell_fee(at, kept);
        let link = EntryLink { id: entry.into(), is_return, before, fee: kept };
        self.tell_banked(at, &link, 1);
        self.payer.payments[at].entries.push(link);
        Ok(())
    }

    /// Tells the journal that an entry shows a payment which is booked already, or with a `sign` below zero that it no
    /// longer does. Cash then moves to the bank, and the two dates can have different exchange rates.
    fn tell_banked(&mut self, at: usize, link: &EntryLink, sign: i128) {
        let Payment { id, route, direction, amount, currency, .. } = self.payer.payments[at];
        let moved = if (direction == Direction::In) != link.is_return { amount.0 } else { -amount.0 };
        let amount = Money(sign * (moved - link.fee.0));
        let was_booked = route == Route::Hand || !link.is_return && link.before == PaymentState::Received;
        if was_booked && supports(self.machine, Feature::BankedCash) {
            self.events.push(EventKind::Banked { payment: id, route, amount, currency });
        }
    }

    /// Takes each payment that an entry shows back to where it would stand without that entry.
    pub(crate) fn undo_entry(&mut self, entry: &str) -> Result<(), Refusal> {
        for at in 0..self.payer.payments.len() {
            let payment = &mut self.payer.payments[at];
            let Some(link) = payment.entries.extract_if(.., |own| *own.id == *entry).next() else { continue };
            let id = payment.id;
            if let Some(EntryLink { id: other, .. }) = payment.entry(true) {
                let detail =
                    format!("bank entry {other} is the return of payment {id}; undo the match of that entry first");
                return Err(Refusal::new(Reason::InUse, detail));
            }
            self.tell_fee(at, -link.fee);
            self.tell_banked(at, &link, -1);

            // A return may have come before the entry of the payment, which then stands for its arrival.
            let (payment, mut goal) = (&mut self.payer.payments[at], link.before);
            if let Some(arrival) = payment.entries.first_mut().filter(|_| goal != PaymentState::Returned) {
                arrival.before = if goal == PaymentState::Received { arrival.before } else { goal };
                goal = PaymentState::Received;
            }
            if link.is_return && payment.state == PaymentState::Returned && goal != PaymentState::Returned {
                self.arrive(at);
                self.take_shortfall(at);
            }
            if self.payer.payments[at].state == PaymentState::Received && goal != PaymentState::Received {
                self.undo_arrival(at, goal)?;
            }
        }
        Ok(())
    }

    /// Takes the money of a payment out of the books. No instrument is to blame for that.
    fn undo_arrival(&mut self, at: usize, goal: PaymentState) -> Result<(), Refusal> {
        let notice = Notice { code: "undone".into(), ..Notice::of(NoticeKind::Returned(RefusalClass::Lost)) };
        self.fail(at, PaymentState::Returned, RefusalClass::Lost, &notice);

        if goal.has_left() {
            let has_left = self.payer.covered_by(PaymentState::has_left);
            if let Some(key) = self.payer.payments[at].covers.iter().find(|key| has_left.binary_search(key).is_ok()) {
                let detail = format!(
                    "another payment for ledger item {} is pending; wait for that payment to finish",
                    key.name(self.around.name)
                );
                return Err(Refusal::new(Reason::InUse, detail));
            }
            self.payer.payments[at].failure = None;
        }
        if goal != PaymentState::Returned {
            self.set_state(at, goal);
        }
        Ok(())
    }

    /// Banks on the way keep a little of a transfer. Of money that pays most of a bill, that is not asked for again.
    pub(crate) fn take_shortfall(&mut self, at: usize) {
        let payment = &self.payer.payments[at];
        if (payment.direction, payment.route) == (Direction::In, Route::Bank) && payment.instrument.is_none() {
            self.waive_shortfall(at, self.terms().short_by);
        }
    }

    /// Books the rest of a payment's last bill as a charge, if that rest is at most `short_by`.
    pub(crate) fn waive_shortfall(&mut self, at: usize, short_by: Money) {
        let (id, currency) = (self.payer.payments[at].id, self.payer.payments[at].currency);
        self.settle(currency);
        let last = self.payer.ledger.get(&ItemKey::Payment(id)).and_then(|own| own.matches.last().cloned());
        if let Some((key, part, _)) = last
            && let Some(item) = self.payer.ledger.get_mut(&key)
            && item.is_open()
            && item.rest <= short_by.min(part)
        {
            let amount = std::mem::take(&mut item.rest);
            if std::mem::take(&mut item.is_contested) {
                let own = self.payer.ledger.get_mut(&ItemKey::Payment(id)).and_then(|own| own.matches.last_mut());
                own.into_iter().for_each(|last| last.2 = PriorState::Contested);
            }
            self.payer.payments[at].shortfall = Some((key.clone(), amount));
            self.events.push(EventKind::WriteOff { item: key, amount, currency, is_charge: true });
        }
    }

    /// What a recent transfer has lacked is taken from spare money first. Older ones may not be in memory.
    pub(crate) fn make_up_shortfalls(&mut self, sources: &[ItemKey], (mut spare, currency): (Money, Currency)) {
        for at in 0..self.payer.payments.len() {
            let payment = &self.payer.payments[at];
            let is_meant = payment.currency == currency && Day::of(payment.changed_at).plus(RECENT_DAYS) > self.today;
            let Some(key) = is_meant.then(|| self.restore_shortfall(at, spare)).flatten() else { continue };
            for source in sources {
                spare.0 -= self.payer.ledger.apply(source, std::slice::from_ref(&key), spare, false).0;
            }
        }
    }

    /// Takes back so much of the charge of a short transfer at most, and answers the item that is open for that.
    pub(crate) fn restore_shortfall(&mut self, at: usize, most: Money) -> Option<ItemKey> {
        let shortfall = &mut self.payer.payments[at].shortfall;
        let (key, lacks) = shortfall.take_if(|_| !most.is_zero())?;
        let amount = lacks.min(most);
        *shortfall = (amount < lacks).then(|| (key.clone(), Money(lacks.0 - amount.0)));

        let item = self.payer.ledger.get_mut(&key).expect("an item stays while a payment names it");
        item.rest.0 += amount.0;
        let currency = item.currency;
        self.events.push(EventKind::WriteOff { item: key.clone(), amount: -amount, currency, is_charge: true });
        Some(key)
    }
}
