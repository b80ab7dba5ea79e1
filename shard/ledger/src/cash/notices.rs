//! The way of a payment from `Begin` to its end. A notice counts by its rank and not by its arrival: one that tells
//! nothing new changes nothing, and one that skips a state implies it.

use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::Timestamp;

use super::instrument::{Instrument, InstrumentState, Means};
use super::payment::{Direction, Dispute, NOTES_MAX, Notice, NoticeKind, Payment, PaymentState, RefusalClass, Route};
use crate::day::Day;
use crate::ledger::{Item, ItemKey, PaymentId};
use crate::notify::event::{EventKind, PaymentSummary};
use crate::payer::Payer;
use crate::session::{AMOUNT_LIMIT, Session};

impl Session<'_> {
    /// Lets a planned payment leave for the provider.
    pub(crate) fn begin(&mut self, id: PaymentId, provider_id: Option<&str>) -> Result<(), Refusal> {
        self.drop_stale_collections();
        let at = self.position(id)?;
        let Payment { state, route, .. } = self.payer.payments[at];
        if (state, route) != (PaymentState::Planned, Route::Provider) {
            return Err(Refusal::new(
                Reason::VersionConflict,
                format!("payment {id} cannot be sent to the payment provider; its status is {}", state.word()),
            ));
        }
        let payment = &mut self.payer.payments[at];
        (payment.day, payment.provider_id) = (self.today, provider_id.map(Into::into));
        self.round_for_provider(at);
        self.set_state(at, PaymentState::Sending);
        Ok(())
    }

    /// Puts planned payments into a bank file; answers how many. A debit moves on where its day is too near by now.
    pub fn file(&mut self, name: &str, direction: Direction, planned_before: Timestamp, most: u32) -> u32 {
        match direction {
            Direction::In => self.drop_stale_collections(),
            Direction::Out => self.drop_stale_paybacks(),
        }
        let is_meant =
            |own: &Payment| own.waits_for_file() && own.direction == direction && own.changed_at < planned_before;
        let meant = (0..self.payer.payments.len()).filter(|at| is_meant(&self.payer.payments[*at]));
        let (too_large, mut meant): (Vec<usize>, Vec<usize>) =
            meant.partition(|at| self.payer.payments[*at].amount > SEPA_AMOUNT_MAX);
        meant.truncate(most as usize);

        // A bank would reject the whole file for one of these, so they get its code for an amount that is too large.
        for at in too_large {
            let notice = Notice { code: "AM02".into(), ..Notice::of(NoticeKind::Refused(RefusalClass::Soft)) };
            self.fail(at, PaymentState::Refused, RefusalClass::Soft, &notice);
        }

        let earliest = self.today.banking().plus(i32::from(direction == Direction::In)).banking();
        for at in &meant {
            let payment = &mut self.payer.payments[*at];
            (payment.file, payment.day) = (Some(name.into()), payment.day.max(earliest));
            self.set_state(*at, PaymentState::Pending);
        }
        meant.len() as u32
    }

    pub(crate) fn position(&self, id: PaymentId) -> Result<usize, Refusal> {
        let name = self.around.name;
        let missing = || {
            Refusal::new(Reason::NotFound, format!("payer '{name}' has no payment {id}; check the payment's id"))
                .with_next_step(NextStep::ShowPayer)
        };
        self.payer.payments.iter().rposition(|own| own.id == id).ok_or_else(missing)
    }

    /// Answers whether the notice told anything new.
    pub(super) fn hear(&mut self, at: usize, notice: &Notice) -> bool {
        use PaymentState::*;
        let Payment { state, dispute, direction, .. } = self.payer.payments[at];

        // Money that has come is booked, even where somebody has said before that it would not.
        let may_come = state.has_left() || state == Refused;
        match notice.outcome {
            NoticeKind::Silent => return state.after_silence().inspect(|next| self.set_state(at, *next)).is_some(),
            NoticeKind::Accepted if state.has_left() && state != Pending => self.set_state(at, Pending),
            NoticeKind::Received if may_come => self.arrive(at),
            NoticeKind::Refused(class) if state.has_left() => self.fail(at, Refused, class, notice),
            // A debit with a faulty mandate is stopped before it enters a bank file.
            NoticeKind::Refused(class @ RefusalClass::Merchant) if self.payer.payments[at].waits_for_file() => {
                self.fail(at, Refused, class, notice)
            }
            NoticeKind::Returned(class) if may_come || state == Received => {
                if may_come {
                    self.arrive(at);
                }
                self.fail(at, Returned, class, notice);
            }
            NoticeKind::Dispute(next)
                if direction == Direction::In && (may_come || matches!(state, Received | Returned)) =>
            {
                let payment = &mut self.payer.payments[at];
                let (was_charged_back, excess) = (payment.is_charged_back(), payment.dispute_excess());
                let next = payment.dispute_with(next, notice.at, self.machine);
                payment.disputed_at = payment.disputed_at.max(notice.at);
                let Some(next) = next.filter(|next| Some(*next) != dispute) else { return false };
                if may_come {
                    self.arrive(at);
                }
                let is_returned = self.payer.payments[at].is_confirmed(NoticeKind::is_return);
                match (next, self.payer.payments[at].state) {
                    (Dispute::Taken | Dispute::Lost, Received) if self.payer.payments[at].disputed_part().is_none() => {
                        self.fail(at, Returned, RefusalClass::Objected, notice)
                    }
                    (Dispute::Taken | Dispute::Lost, Returned) if dispute != Some(Dispute::Taken) => {
                        self.change_reason(at, RefusalClass::Objected, notice)
                    }
                    (Dispute::Won | Dispute::Asked, Returned) if was_charged_back && !is_returned => self.arrive(at),
                    _ => (),
                }
                let payment = &mut self.payer.payments[at];
                (payment.dispute, payment.changed_at) = (Some(next), self.around.clock.now);
                self.events.push(EventKind::Dispute(PaymentSummary::of(payment), next));
                self.withhold(at, self.payer.payments[at].withheld());
                self.book_dispute_excess(at, excess);
            }
            _ => return false,
        }
        true
    }

    /// Books a payment that has happened.
    pub(crate) fn arrive(&mut self, at: usize) {
        self.lift_failure(at);
        self.set_state(at, PaymentState::Received);
        let payment = self.payer.payments[at].clone();
        let amount = (payment.amount, payment.currency);
        if payment.direction == Direction::In {
            self.reserve_for_lost_items(&payment);
            self.take_money(payment.id, amount, &payment.covers);
            self.take_rounding_shortfall(at);
            return self.set_instrument(&payment, InstrumentState::Good, None);
        }

        // Money that went back is settled by what was free, so that it is owed should that come back too.
        let key = ItemKey::Payback(payment.id);
        match self.payer.ledger.get(&ItemKey::Payment(payment.id)) {
            // Its return was a mistake.
            Some(_) => drop(self.payer.ledger.take_back(payment.id)),
            None => self.add_owed(Item::new(key.clone(), amount, self.today, self.today)),
        }
        let free = self.payer.sources(payment.currency).map(|item| item.key.clone());
        for source in payment.of.map(ItemKey::Payment).into_iter().chain(free).collect::<Vec<_>>() {
            self.payer.ledger.apply(&source, std::slice::from_ref(&key), payment.amount, false);
        }

        // Nothing collects it where a restore may have lost what it was of, or where the payer has objected to that.
        let source = payment.of.and_then(|id| self.payer.payment(id));
        let is_objected = source.is_some_and(|own| matches!(own.failure, Some((RefusalClass::Objected, _))));
        if let Some(item) = self.payer.ledger.get_mut(&key) {
            item.is_contested = (payment.is_taken_in || payment.is_provider_refund() || is_objected) && item.is_open();
        }
    }

    /// A payment has happened after all, so what followed from its failure ends: an objection, or a dead instrument.
    fn lift_failure(&mut self, at: usize) {
        if self.payer.payments[at].failure.is_none() {
            return;
        }
        let items = self.payer.items_of(&self.payer.payments[at]);
        let Payer { payments, ledger, instruments, .. } = &mut self.payer;
        let payment = payments[at].clone();
        let Some((class, code)) = payments[at].failure.take() else { return };

        // What the payer has objected to by another payment stays contested.
        if class == RefusalClass::Objected {
            let others = || payments.iter().filter(|own| matches!(own.failure, Some((RefusalClass::Objected, _))));
            let is_provider_refund = |key: &ItemKey| {
                supports(self.machine, Feature::HeldProviderRefunds)
                    && payments.iter().any(|refund| *key == ItemKey::Payback(refund.id) && refund.is_provider_refund())
            };
            let is_lifted = |key: &ItemKey| {
                items.contains(key) && !others().any(|own| own.covers.contains(key)) && !is_provider_refund(key)
            };
            ledger
                .items_mut()
                .iter_mut()
                .filter(|item| is_lifted(&item.key))
                .for_each(|item| item.is_contested = false);
        }
        if payment.route == Route::Bank && ends_account(class, &code) {
            let is_meant = |own: &&mut Instrument| own.state == InstrumentState::Dead && payment.speaks_for(&own.means);
            for own in instruments.iter_mut().filter(is_meant) {
                own.state = InstrumentState::Good;
                self.events.push(EventKind::Instrument { name: own.name.clone(), state: Some(own.state) });
            }
        }
    }

    /// Gives a failed payment another reason. What follows from that takes the place of what followed from the old one.
    pub(super) fn change_reason(&mut self, at: usize, class: RefusalClass, notice: &Notice) {
        let payment = &self.payer.payments[at];
        let Some((old, code)) = &payment.failure else { return };

        // A person may have acted on the same reason already, by upholding a bill.
        let is_same = (*old, ends_account(*old, code)) == (class, ends_account(class, &notice.code));
        let items = self.payer.items_of(payment);
        if !is_same {
            self.lift_failure(at);
        }
        self.payer.payments[at].failure = Some((class, notice.clean_code()));
        if !is_same {
            self.follow_failure(at, &items, class, notice);
        }
    }

    /// Takes a payment to `Refused` or `Returned`, and its items and its instrument to what the class says.
    pub(crate) fn fail(&mut self, at: usize, state: PaymentState, class: RefusalClass, notice: &Notice) {
        let Payment { id, direction, amount, currency, .. } = self.payer.payments[at];
        let is_in = direction == Direction::In;
        // The journal reverses the whole payment, so a withheld part must come back first.
        self.withhold(at, Money::ZERO);
        let opened = if is_in { self.payer.ledger.take_back(id) } else { Vec::new() };

        // A bank file is written again from its payments, so these keep what they were for.
        let lost: Vec<ItemKey> = self.payer.lost_items_of(&self.payer.payments[at]).cloned().collect();
        let payment = &mut self.payer.payments[at];
        payment.failure = Some((class, notice.clean_code()));
        if payment.file.is_none() && !opened.is_empty() {
            payment.covers = [&opened[..], &lost].concat();
            payment.covers.sort();
        }
        self.set_state(at, state);

        // A bill that is open again was not just a little short, so the payer owes what was taken for a charge too.
        for own in 0..self.payer.payments.len() {
            if self.payer.payments[own].shortfall.as_ref().is_some_and(|(key, _)| opened.contains(key)) {
                self.restore_shortfall(own, AMOUNT_LIMIT);
            }
        }
        let items = if state == PaymentState::Returned { opened } else { self.payer.payments[at].covers.clone() };
        self.follow_failure(at, &items, class, notice);
        if !is_in && state == PaymentState::Returned {
            self.take_money(id, (amount, currency), &[ItemKey::Payback(id)]);
        }
    }

    /// Takes the instrument of a failed payment, and the items that are open for it, to what the class says.
    fn follow_failure(&mut self, at: usize, items: &[ItemKey], class: RefusalClass, notice: &Notice) {
        let (today, payment) = (self.today, self.payer.payments[at].clone());

        // A card may refuse a payback for reasons of that one payment.
        if payment.route == Route::Bank && ends_account(class, &notice.code) {
            self.set_instrument(&payment, InstrumentState::Dead, None);
        }
        if payment.direction == Direction::Out {
            return;
        }

        self.follow_failure_of_items(items, class);
        match class {
            RefusalClass::Soft => self.set_instrument(&payment, InstrumentState::Weak, None),
            RefusalClass::Hard => self.set_instrument(&payment, InstrumentState::Dead, None),
            RefusalClass::Limit => {
                let until =
                    notice.until.map_or(today, Day::of).plus(1).clamp(today.plus(1), today.plus(LIMIT_DAYS_MAX));
                self.set_instrument(&payment, InstrumentState::Weak, Some(until));
            }
            RefusalClass::Objected | RefusalClass::Lost | RefusalClass::Minimum | RefusalClass::Merchant => (),
        }
        if payment.state == PaymentState::Refused && matches!(class, RefusalClass::Hard | RefusalClass::Lost) {
            self.follow_request(&payment);
        }
        if payment.state == PaymentState::Refused && !class.is_before_issuer() {
            self.watch_refused_cards();
        }
    }

    pub(super) fn follow_failure_of_items(&mut self, items: &[ItemKey], class: RefusalClass) {
        let (retry, today) = (&self.terms().retry, self.today);
        for key in items {
            let Some(item) = self.payer.ledger.get_mut(key).filter(|item| item.is_open()) else { continue };
            match class {
                RefusalClass::Soft => {
                    let days = [0].into_iter().chain(retry.iter().map(|days| days.0));
                    item.next_try = days.map(|days| item.due.plus(days)).find(|day| *day > today);
                }
                RefusalClass::Objected => item.is_contested = true,
                RefusalClass::Minimum => item.next_try = None,
                RefusalClass::Merchant => item.next_try = item.next_try.map(|day| day.max(today.plus(1))),
                RefusalClass::Hard | RefusalClass::Limit | RefusalClass::Lost => (),
            }
        }
    }

    /// Who has asked to pay gets the next try at once, even before the due day. That ends with the last instrument.
    fn follow_request(&mut self, refused: &Payment) {
        let (today, can_follow) = (self.today, self.payer.collector(refused.currency, self.today).is_some());
        for key in &refused.covers {
            let Some(item) = self.payer.ledger.get_mut(key).filter(|item| item.is_open()) else { continue };
            if !can_follow {
                item.next_try = item.next_try.map(|day| day.max(item.due));
            } else if refused.reference.is_some() {
                item.next_try = Some(today);
            }
        }
    }

    /// An answer is about the card or the account, under whichever names the payer has it. A dead one stays dead.
    fn set_instrument(&mut self, payment: &Payment, state: InstrumentState, not_before: Option<Day>) {
        let is_meant = |own: &&mut Instrument| payment.speaks_for(&own.means) && own.state != InstrumentState::Dead;
        for instrument in self.payer.instruments.iter_mut().filter(is_meant) {
            if state == InstrumentState::Good {
                instrument.used = self.today;
            }
            instrument.not_before = not_before.unwrap_or(instrument.not_before);
            if std::mem::replace(&mut instrument.state, state) != state {
                self.events.push(EventKind::Instrument { name: instrument.name.clone(), state: Some(state) });
            }
        }
    }
}

impl Payer {
    /// The items that are owed while a payment has failed: what it was for, and what has gone back of it.
    fn items_of(&self, payment: &Payment) -> Vec<ItemKey> {
        let paybacks = self.payments.iter().filter(|own| own.of == Some(payment.id));
        payment.covers.iter().cloned().chain(paybacks.map(|own| ItemKey::Payback(own.id))).collect()
    }
}

/// A closed account is closed both ways, and a mandate that the bank does not know will not be known later.
fn ends_account(class: RefusalClass, code: &str) -> bool {
    class == RefusalClass::Hard || code == "MD01"
}

/// The most that one SEPA payment may be, by the scheme's rulebooks: 999,999,999.99 euros.
const SEPA_AMOUNT_MAX: Money = Money(99_999_999_999 * (Money::ONE.0 / 100));

/// No limit that a provider states keeps an instrument for longer.
const LIMIT_DAYS_MAX: i32 = 60;

impl Payment {
    pub(super) fn is_charged_back(&self) -> bool {
        matches!(self.dispute, Some(Dispute::Taken | Dispute::Lost))
    }

    /// Where its dispute stands once a step of that time is known. A late one takes its place among the noted ones.
    fn dispute_with(&self, step: Dispute, at: Timestamp, machine: u32) -> Option<Dispute> {
        if at == Timestamp(0) || at >= self.disputed_at {
            return step.after(self.dispute, at > self.disputed_at, machine);
        }

        let noted = self.notes.iter().filter_map(|own| match own.outcome {
            NoticeKind::Dispute(step) => Some((own.at, step)),
            _ => None,
        });
        let mut steps: Vec<(Timestamp, Dispute)> = noted.chain([(at, step)]).collect();
        steps.sort_by_key(|(at, _)| *at);

        // The notes tell its story only where none is missing, and each has a time.
        if self.notes.len() >= NOTES_MAX || steps[0].0 == Timestamp(0) {
            return self.dispute;
        }
        let follow = |(now, last), (at, step): (Timestamp, Dispute)| (step.after(now, at > last, machine), at);
        steps.into_iter().fold((None, Timestamp(0)), follow).0
    }
}

impl Dispute {
    /// Where a dispute stands after this step. A payer may dispute again what we have won, and an issuer may give in
    /// after we have lost. Only the provider's times tell that from a notice that is repeated.
    fn after(self, now: Option<Dispute>, is_later: bool, machine: u32) -> Option<Dispute> {
        let is_late_win =
            (now, self) == (Some(Dispute::Lost), Dispute::Won) && supports(machine, Feature::ProviderRules);
        let is_again = (now == Some(Dispute::Won) || is_late_win) && is_later;
        now.filter(|now| now.rank() >= self.rank() && !is_again).or(Some(self))
    }

    /// Won and lost are both final.
    fn rank(self) -> u8 {
        (self as u8).min(Dispute::Won as u8)
    }
}

impl Means {
    pub fn is_of_same_account(&self, other: &Means) -> bool {
        matches!((self, other), (Means::Account(one), Means::Account(other)) if one.iban == other.iban)
    }
}
