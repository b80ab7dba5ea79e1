//! Partial disputes, refunds and saved cards that originate at the payment provider.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Refusal;
use reckoner_core::base::rules::{Feature, supports};
use xxhash_rust::xxh3::xxh3_64;

use super::instrument::Means;
use super::payment::{Direction, Notice, NoticeKind, Payment, PaymentState, RefusalClass, Route};
use crate::ledger::{Item, ItemKey, PaymentId, total};
use crate::notify::event::EventKind;
use crate::session::{AMOUNT_LIMIT, Session, invalid};

impl Session<'_> {
    /// Records a stage of a dispute together with the payment's total disputed amount.
    pub(crate) fn report_dispute(&mut self, id: PaymentId, notice: &Notice, amount: Money) -> Result<(), Refusal> {
        let at = self.position(id)?;
        let Payment { amount: whole, currency, disputed, disputed_at, .. } = self.payer.payments[at];
        self.amount_in((amount, Some(currency)))?;
        if disputed.is_none() || notice.at >= disputed_at {
            // An exchange rate, or an issuer that combines several charges, makes a dispute larger than its payment.
            let excess = self.payer.payments[at].dispute_excess();
            let amount = if supports(self.machine, Feature::ProviderRules) { amount } else { amount.min(whole) };
            self.payer.payments[at].disputed = Some(amount);
            self.book_dispute_excess(at, excess);
        }
        self.report_by_provider(id, notice)?;

        // The amount can change between part and whole without a new stage.
        let payment = &self.payer.payments[at];
        let is_partial = payment.disputed_part().is_some();
        match payment.state {
            _ if !payment.is_charged_back() => (),
            PaymentState::Received if !is_partial => {
                self.fail(at, PaymentState::Returned, RefusalClass::Objected, notice)
            }
            PaymentState::Returned if is_partial && !payment.is_confirmed(NoticeKind::is_return) => self.arrive(at),
            _ => (),
        }
        self.withhold(at, self.payer.payments[at].withheld());
        Ok(())
    }

    /// Books the change of a dispute's excess as a fee. No bill stands behind that money, so the payer does not owe it.
    pub(super) fn book_dispute_excess(&mut self, at: usize, before: Money) {
        self.tell_fee(at, Money(self.payer.payments[at].dispute_excess().0 - before.0));
    }

    /// Reduces a payment's ledger item to the payment less `part`. The bills that reopen become disputed.
    pub(super) fn withhold(&mut self, at: usize, part: Money) {
        let Payment { id, amount, currency, disputed, .. } = self.payer.payments[at];
        let key = ItemKey::Payment(id);
        let Some(item) = self.payer.ledger.get(&key).filter(|_| disputed.is_some()) else { return };
        let (booked, change) = (item.booked, Money(part.0 - (amount.0 - item.amount.0)));
        if change.is_zero() {
            return;
        }

        let mut bills = [self.payer.ledger.take_back(id), self.payer.payments[at].covers.clone()].concat();
        bills.sort();
        bills.dedup();
        self.payer.ledger.add(Item::new(key.clone(), (Money(amount.0 - part.0), currency), booked, booked));
        for undoes in [false, true] {
            self.payer.ledger.apply(&key, &bills, AMOUNT_LIMIT, undoes);
        }
        if change > Money::ZERO {
            self.follow_failure_of_items(&bills, RefusalClass::Objected);
        }
        self.payer.payments[at].covers = bills;
        self.events.push(EventKind::Withheld { payment: id, amount: change, currency });
    }

    /// Records a refund that was made with the provider's tools, as a cash refund. Its id follows from the provider's,
    /// so repeated notices find it again.
    pub(crate) fn report_refund(
        &mut self,
        (of, refund): (PaymentId, &str),
        amount: Money,
        notice: &Notice,
    ) -> Result<(), Refusal> {
        let source = self.position(of)?;
        let series = xxh3_64(format!("{of} {refund}").as_bytes());
        let id = PaymentId::new(self.around.home, series.into(), self.around.name, 0);
        if self.payer.payment(id).is_none() {
            let Payment { direction, route, amount: paid, currency, .. } = self.payer.payments[source];
            let amount = self.amount_in((amount, Some(currency)))?;
            let earlier =
                self.payer.payments.iter().filter(|own| own.of == Some(of) && own.state == PaymentState::Received);
            let left = Money(paid.0 - total(earlier.map(|own| own.amount)).0);
            let most = if notice.outcome == NoticeKind::Received { left } else { paid };
            if (direction, route) != (Direction::In, Route::Provider) || amount.0 > most {
                let [amount, most] = [amount.0, most].map(|own| own.in_currency(currency));
                return Err(invalid(format!(
                    "the provider reports a refund of {amount}, but only {most} can be refunded"
                )));
            }

            // Only money that has arrived can be refunded, even if that notice is late.
            self.hear(source, &Notice::of(NoticeKind::Received));
            self.payer.payments.push(Payment {
                route: Route::Provider,
                state: PaymentState::Pending,
                changed_at: self.around.clock.now,
                of: Some(of),
                provider_id: Some(refund.into()),
                ..Payment::new(id, Direction::Out, amount, self.today)
            });
        }
        self.report_by_provider(id, notice)
    }

    /// Makes a card from the provider's hosted page the payer's first payment method and its only card. A card is
    /// saved once, so a repeated notice does not bring it back after its removal.
    pub(crate) fn save_card(&mut self, name: &str, token: &str) -> Result<(), Refusal> {
        if !self.payer.note_name(xxh3_64(format!("card\n{token}").as_bytes())) {
            return Ok(());
        }
        let cards = self.payer.instruments.extract_if(.., |own| matches!(own.means, Means::Card { .. }));
        self.events.extend(cards.map(|own| EventKind::Instrument { name: own.name, state: None }));
        self.put_instrument(name, &Means::Card { token: token.into() })?;
        self.payer.instruments.rotate_right(1);
        Ok(())
    }
}
