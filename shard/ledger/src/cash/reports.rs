//! Whose word counts of a payment, and what each outcome has cost. A person's word stands until the provider or a
//! statement tells otherwise, and the fees come to the same in whatever order they are told.

use reckoner_core::base::money::Money;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::Timestamp;

use super::payment::{
    Dispute, NOTES_MAX, Notice, NoticeKind, OutcomeNote, Payment, PaymentState, RefusalClass, Route, check_fee,
};
use crate::ledger::{PaymentId, total};
use crate::notify::event::EventKind;
use crate::session::{Session, invalid};

impl Session<'_> {
    pub(crate) fn report_by_provider(&mut self, id: PaymentId, notice: &Notice) -> Result<(), Refusal> {
        let at = self.position(id)?;
        let payment = &self.payer.payments[at];

        // A fee that is no amount must not keep a provider's answer out.
        let is_returnable = |fee: Money| {
            let paid = payment.notes.iter().filter(|note| matches!(note.outcome, NoticeKind::Dispute(_)));
            matches!(notice.outcome, NoticeKind::Dispute(_))
                && supports(self.machine, Feature::ProviderRules)
                && fee.0 >= -total(paid.filter_map(|note| note.fee)).0
        };
        let fee = notice.fee.filter(|fee| {
            let size = if is_returnable(*fee) { Money(fee.0.saturating_abs()) } else { *fee };
            check_fee(size, (payment.amount, payment.currency)).is_ok()
        });
        match notice.outcome {
            NoticeKind::Refused(class) if payment.is_arrival_hearsay() => self.overrule_arrival(at, class, notice),
            _ if payment.is_failure_confirmed() => (),
            _ => self.correct_reason(at, notice),
        }
        let is_news = self.hear(at, notice);
        if is_news && matches!(notice.outcome, NoticeKind::Dispute(Dispute::Taken | Dispute::Lost)) {
            // What a person has reported as a return was this, so its fee is not booked beside the provider's.
            let is_hearsay = |own: &&mut OutcomeNote| !own.is_confirmed && own.outcome.is_return();
            for own in self.payer.payments[at].notes.iter_mut().filter(is_hearsay) {
                (own.outcome, own.at) = (notice.outcome, notice.at);
            }
        }
        if notice.outcome != NoticeKind::Silent && (is_news || self.payer.payments[at].notes.len() < NOTES_MAX) {
            self.note(at, notice, fee, true);
        }
        Ok(())
    }

    pub(crate) fn report_by_hand(&mut self, id: PaymentId, notice: &Notice) -> Result<(), Refusal> {
        let at = self.position(id)?;
        let payment = &self.payer.payments[at];

        // A bank's charge comes with its statement alone, or the clearing account would keep the difference.
        if notice.fee.is_some() && payment.route == Route::Bank {
            let next = "report the payment without a fee; if the fee is a separate bank entry, match that as `other`";
            return Err(invalid(format!(
                "the fees of payment {id} are taken from bank statements and cannot be reported manually; {next}"
            ))
            .with_next_step(NextStep::MatchBankEntry));
        }
        notice.fee.map_or(Ok(()), |fee| check_fee(fee, (payment.amount, payment.currency))).map_err(invalid)?;

        if matches!(notice.outcome, NoticeKind::Dispute(_)) {
            return self.correct_dispute_fee(at, notice.fee);
        }

        let is_charged_back = payment.is_charged_back() && !payment.is_confirmed(NoticeKind::is_return);
        match (&payment.failure, payment.other_reason(notice)) {
            (Some((known, _)), Some(class)) if payment.is_failure_confirmed() && class != *known => {
                let (known, next) = (
                    known.word(),
                    "report the payment without a code, or keep the failure reason that is already recorded",
                );
                let detail = format!(
                    "the bank or the payment provider already reported why payment {id} failed: {known}; {next}"
                );
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            _ if payment.is_failure_confirmed() => (),
            _ => self.correct_reason(at, notice),
        }
        self.hear_or_refuse(at, notice)?;
        if notice.outcome.is_return() && is_charged_back {
            return notice.fee.map_or(Ok(()), |fee| self.correct_dispute_fee(at, Some(fee)));
        }
        self.note(at, notice, notice.fee, false);
        Ok(())
    }

    /// Sets what all steps of a payment's disputes so far have cost together.
    fn correct_dispute_fee(&mut self, at: usize, fee: Option<Money>) -> Result<(), Refusal> {
        let payment = &mut self.payer.payments[at];
        let steps = payment.notes.iter_mut().filter(|own| matches!(own.outcome, NoticeKind::Dispute(_)));
        let steps: Vec<&mut OutcomeNote> = steps.collect();
        let Some(fee) = fee.filter(|_| !steps.is_empty()) else {
            let rule = "the outcome `disputed` only corrects the fee of a dispute that the payment provider has \
                        already reported";
            return Err(invalid(format!("{rule}; specify the fee, and choose a payment that is disputed"))
                .with_next_step(NextStep::ShowPayer));
        };

        let before = total(steps.iter().filter_map(|own| own.fee));
        for (position, step) in steps.into_iter().enumerate() {
            step.fee = Some(if position == 0 { fee } else { Money::ZERO });
        }
        self.tell_fee(at, Money(fee.0 - before.0));
        Ok(())
    }

    pub(crate) fn report_by_bank(&mut self, at: usize, notice: &Notice) -> Result<(), Refusal> {
        self.correct_reason(at, notice);
        self.hear_or_refuse(at, notice)
    }

    /// A person's word must not race a call that is still open, and a person is told where it changes nothing.
    fn hear_or_refuse(&mut self, at: usize, notice: &Notice) -> Result<(), Refusal> {
        let Payment { id, state, .. } = self.payer.payments[at];
        if stands_at(state, notice.outcome) || (state != PaymentState::Sending && self.hear(at, notice)) {
            return Ok(());
        }
        let next = "a payment can be reported as `received` or `refused` only after it was sent, and as `returned` \
                    only after it was received";
        Err(Refusal::new(Reason::VersionConflict, format!("payment {id} has the status {}; {next}", state.word())))
    }

    fn correct_reason(&mut self, at: usize, notice: &Notice) {
        if let Some(class) = self.payer.payments[at].other_reason(notice) {
            self.change_reason(at, class, notice);
        }
    }

    /// The provider has refused what a person has said to have come. The journal takes it out as a return.
    fn overrule_arrival(&mut self, at: usize, class: RefusalClass, notice: &Notice) {
        self.drop_notes(at, |own| !own.is_confirmed);
        match self.payer.payments[at].state {
            PaymentState::Received => self.fail(at, PaymentState::Returned, class, notice),
            _ => self.change_reason(at, class, notice),
        }
        self.set_state(at, PaymentState::Refused);
    }

    /// Takes back a return that a person has reported by mistake.
    pub(crate) fn undo_return(&mut self, id: PaymentId) -> Result<(), Refusal> {
        let at = self.position(id)?;
        let payment = &self.payer.payments[at];
        let (why, next_step) = match (payment.state, payment.entry(true)) {
            (PaymentState::Received, _) => return Ok(()),
            (_, Some(entry)) => (
                format!(
                    "was returned according to bank entry {}; undo the match of that entry if it was a mistake",
                    entry.id
                ),
                Some(NextStep::UndoBankMatch),
            ),
            _ if payment.is_charged_back() => {
                ("was charged back; only the payment provider can end the dispute".to_owned(), None)
            }
            _ if payment.is_confirmed(NoticeKind::is_return) => (
                "was returned according to the payment provider; if the money arrives again, record it as a new \
                     payment"
                    .to_owned(),
                Some(NextStep::RecordPayment),
            ),
            _ if payment.is_undone() => (
                "was reversed when its bank entry was unmatched; match that bank entry again".to_owned(),
                Some(NextStep::MatchBankEntry),
            ),
            (PaymentState::Returned, None) => {
                self.drop_notes(at, |own| own.outcome.is_return());
                self.arrive(at);
                self.take_shortfall(at);
                return Ok(());
            }
            (state, None) => (format!("has the status {} and was not returned", state.word()), None),
        };
        Err(Refusal::new(Reason::VersionConflict, format!("payment {id} {why}")).with_next_step(next_step))
    }

    /// Notes an outcome with its fee. The provider states a fee once, and a person may correct it after that.
    fn note(&mut self, at: usize, notice: &Notice, fee: Option<Money>, by_provider: bool) {
        let (outcome, unknown, notes) = (notice.outcome, Timestamp(0), &mut self.payer.payments[at].notes);
        let time = if matches!(outcome, NoticeKind::Dispute(_)) { notice.at } else { unknown };
        let is_at_time = |own: &OutcomeNote| own.at == time || own.at == unknown || time == unknown;
        let known = notes.iter().position(|own| own.outcome.is_like(outcome) && is_at_time(own));
        let known = known.unwrap_or_else(|| {
            notes.truncate(NOTES_MAX);
            notes.push(OutcomeNote { outcome, at: time, fee: None, is_confirmed: false });
            notes.len() - 1
        });

        let note = &mut notes[known];
        let before = note.fee;
        note.fee = if by_provider && note.is_confirmed { before.or(fee) } else { fee.or(before) };
        note.is_confirmed |= by_provider;
        let more = note.fee.map_or(0, |own| own.0) - before.map_or(0, |own| own.0);
        self.tell_fee(at, Money(more));
    }

    /// Takes back some notes, with their fees.
    fn drop_notes(&mut self, at: usize, is_meant: impl Fn(&OutcomeNote) -> bool) {
        let notes = self.payer.payments[at].notes.extract_if(.., |own| is_meant(own));
        let fees = total(notes.filter_map(|own| own.fee));
        self.tell_fee(at, -fees);
    }

    /// Books a charge of a payment, or below zero takes one out.
    pub(crate) fn tell_fee(&mut self, at: usize, amount: Money) {
        let Payment { id, route, currency, .. } = self.payer.payments[at];
        self.events.extend((!amount.is_zero()).then_some(EventKind::Fee { payment: id, route, amount, currency }));
    }
}

impl Payment {
    /// Whether only a person says that the provider has moved its money.
    fn is_arrival_hearsay(&self) -> bool {
        let has_moved = |outcome| !matches!(outcome, NoticeKind::Accepted | NoticeKind::Refused(_));
        self.route == Route::Provider
            && matches!(self.state, PaymentState::Received | PaymentState::Returned)
            && !self.is_confirmed(has_moved)
    }

    /// Whether the provider or a statement has told why it failed.
    fn is_failure_confirmed(&self) -> bool {
        let is_reason = |outcome| match outcome {
            NoticeKind::Dispute(step) => matches!(step, Dispute::Taken | Dispute::Lost) && self.dispute == Some(step),
            _ => stands_at(self.state, outcome),
        };
        self.failure.is_some() && (self.entry(true).is_some() || self.is_confirmed(is_reason))
    }

    /// The class of a notice that repeats its failure, and states a reason. Without a code, `soft` is only the default.
    fn other_reason(&self, notice: &Notice) -> Option<RefusalClass> {
        let (NoticeKind::Refused(class) | NoticeKind::Returned(class)) = notice.outcome else { return None };
        let has_reason = class != RefusalClass::Soft || !notice.code.is_empty();
        (has_reason && stands_at(self.state, notice.outcome) && !self.is_undone()).then_some(class)
    }
}

/// Whether a payment in a state is where an outcome would take it.
fn stands_at(state: PaymentState, outcome: NoticeKind) -> bool {
    matches!(
        (outcome, state),
        (NoticeKind::Received, PaymentState::Received)
            | (NoticeKind::Refused(_), PaymentState::Refused)
            | (NoticeKind::Returned(_), PaymentState::Returned)
    )
}
