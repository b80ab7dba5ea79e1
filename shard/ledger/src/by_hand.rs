//! What people and their programs ask of a payer's books. The same again changes nothing, and the same name with
//! another content is refused.

use reckoner_core::base::id::{Currency, check_name};
use reckoner_core::base::money::{Money, SCALE};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::DAY;
use reckoner_core::base::wide::power_of_ten;
use xxhash_rust::xxh3::xxh3_64;

use crate::action::{Amount, PayerAction};
use crate::cash::collection::{COVERS_MAX, collection_day};
use crate::cash::instrument::{INSTRUMENTS_MAX, Instrument, InstrumentState, Means};
use crate::cash::payment::{Direction, Payment, PaymentState, Route};
use crate::cash::reference::Reference;
use crate::day::Day;
use crate::ledger::{ITEMS_MAX, Item, ItemKey, MEMORY_DAYS};
use crate::notify::event::{EventKind, Signal};
use crate::payer::{HOLD_DAYS_MAX, HOLDS_MAX, Hold};
use crate::session::{AMOUNT_LIMIT, Session, invalid};

/// So many added instruments, or refused cards, within a day look like somebody who tries stolen ones.
const CARD_TESTING: (usize, usize) = (5, 3);

const REASON_BYTES_MAX: usize = 500;

impl Session<'_> {
    /// Carries out an action.
    pub fn act(&mut self, action: &PayerAction) -> Result<(), Refusal> {
        if self.payer.needs_pages(action) {
            return Err(Refusal::new(
                Reason::ResourceExhausted,
                "the payer's older payments must be loaded from the archive first; try again",
            ));
        }
        match action {
            PayerAction::Set { terms, step } => self.set(terms.as_deref(), step.as_deref()),
            PayerAction::PutInstrument { name, means } => self.put_instrument(name, means),
            PayerAction::RemoveInstrument { name } => {
                let removed = self.payer.instruments.extract_if(.., |own| own.name == *name);
                self.events.extend(removed.map(|own| EventKind::Instrument { name: own.name, state: None }));
                Ok(())
            }
            PayerAction::SaveCard { name, token } => self.save_card(name, token),
            PayerAction::PutHold(hold) => self.put_hold(hold),
            PayerAction::RemoveHold { name } => {
                self.payer.holds.iter_mut().filter(|own| own.name == *name).for_each(|own| own.until = self.today);
                Ok(())
            }

            // These move money or change what is owed.
            PayerAction::Pay { reference, items } => self.pay(reference, items),
            PayerAction::Receive { reference, route, amount, items } => self.receive(reference, *route, *amount, items),
            PayerAction::Transfer { entry, amount, items } => self.transfer(entry, *amount, items),
            PayerAction::Transfers(transfers) => self.transfers(transfers),
            PayerAction::Dated(day, action) => {
                self.value_date = Some(*day);
                self.act(action)
            }
            PayerAction::PayBack { reference, amount, currency, by_hand } => {
                self.pay_back(reference, *amount, *currency, *by_hand)
            }
            PayerAction::Buy(purchase) => self.buy(purchase),
            PayerAction::Checkout { closed, new } => self.replace_checkout(closed.as_deref(), new.as_ref()),
            PayerAction::WriteOff { items } => self.write_off(items),
            PayerAction::Uphold { items } => self.uphold(items),
            PayerAction::Opening { name, amount, due } => self.open(name, *amount, *due),

            // These follow a payment on its way.
            PayerAction::Begin { id } => self.begin(*id, None),
            PayerAction::BeginPrepared { id, provider_id } => self.begin(*id, Some(provider_id)),
            PayerAction::ReportDispute { id, notice, amount } => self.report_dispute(*id, notice, *amount),
            PayerAction::ReportRefund { of, refund, amount, notice } => {
                self.report_refund((*of, refund), *amount, notice)
            }
            PayerAction::Report { id, notice, by_hand: true } => self.report_by_hand(*id, notice),
            PayerAction::Report { id, notice, by_hand: false } => self.report_by_provider(*id, notice),
            PayerAction::BankNotice { id, entry, amount, return_code, fee } => {
                self.bank_notice((*id, entry), *amount, return_code.as_deref(), *fee)
            }
            PayerAction::UndoReturn { id } => self.undo_return(*id),
            PayerAction::UndoEntry { entry } => self.undo_entry(entry),
            PayerAction::TakeIn { payment, covers } => self.take_in(payment, covers),
            PayerAction::Recall { pages, stored } => {
                self.recall(pages, stored);
                Ok(())
            }
        }
    }

    fn set(&mut self, terms: Option<&str>, step: Option<&str>) -> Result<(), Refusal> {
        if let Some(name) = terms {
            let all: Vec<&str> = self.around.terms.iter().map(|own| own.name.as_str()).collect();
            if !all.contains(&name) {
                let detail = format!(
                    "the catalogue has no collection policy '{name:.64}'; use one of the policies under `terms`: {}",
                    all.join(", ")
                );
                return Err(Refusal::new(Reason::NotFound, detail));
            }
            self.payer.terms = Some(name.into());
            self.fall();
        }

        let Some(step) = step.filter(|step| *step != self.payer.step()) else { return Ok(()) };
        match self.payer.next_step(self.terms(), self.today) {
            Some((next, day)) if next.id == step && day <= self.today => self.rise(),
            Some((next, day)) => {
                let rule = "a payer's dunning level rises one step at a time, and drops only when overdue bills are \
                            settled";
                return Err(invalid(format!("the next dunning level is {}, due on {day}; {rule}", next.id)));
            }
            None => {
                return Err(invalid(format!(
                    "the payer's open items do not lead to any dunning level after {}, which is the payer's current \
                     level",
                    self.payer.step()
                )));
            }
        }
        Ok(())
    }

    pub(crate) fn put_instrument(&mut self, name: &str, means: &Means) -> Result<(), Refusal> {
        name_in("instrument", name)?;
        means.check(self.today).map_err(invalid)?;
        self.payer.change_address(name, means);
        if let Some(known) = self.payer.instruments.iter().find(|own| *own.name == *name) {
            return same_or_conflict(
                known.means == *means,
                format!("payment method '{name}' already exists with different details; remove it first"),
            );
        }
        room(self.payer.instruments.len(), INSTRUMENTS_MAX, "payment methods", "remove one first")?;

        // A new name does not make a card new: its scheme forbids another try after a hard refusal or within a limit.
        let same = self.payer.instruments.iter().find(|own| own.means == *means);
        if let Some(Instrument { name: known, state: InstrumentState::Dead, .. }) = same {
            let detail = format!(
                "payment method '{name}' has the same details as '{known}', which is unusable (`dead`); add a \
                 different payment method, or remove '{known}' first"
            );
            return Err(Refusal::new(Reason::InUse, detail));
        }
        let (now, today) = (self.around.clock.now, self.today);
        let state = if self.payer.was_found_dead(means, today) { InstrumentState::Dead } else { InstrumentState::New };
        let not_before = same.map_or(today, |own| own.not_before.max(today));
        let instrument = Instrument { name: name.into(), means: means.clone(), state, used: today, not_before };
        self.events.push(EventKind::Instrument { name: name.into(), state: Some(state) });
        for item in self.payer.ledger.items_mut().iter_mut().filter(|item| item.is_open()) {
            // Whoever brings a new instrument wants it tried, also for bills whose retries are used up.
            item.next_try = if instrument.can_collect(item.currency, today) { Some(item.due) } else { item.next_try };
        }
        self.payer.instruments.push(instrument);

        let additions = &mut self.payer.additions;
        additions.retain(|at| now.0.saturating_sub(at.0) < DAY);
        if additions.len() < CARD_TESTING.0 {
            additions.push(now);
            if additions.len() == CARD_TESTING.0 {
                self.tell_card_testing(format!("has added {} instruments", CARD_TESTING.0));
            }
        }
        Ok(())
    }

    /// Raises a signal where the newest refusal is that of one card too many.
    pub(crate) fn watch_refused_cards(&mut self) {
        let is_refused = |own: &&Payment| {
            (own.route, own.state) == (Route::Provider, PaymentState::Refused)
                && own.failure.as_ref().is_some_and(|(class, _)| !class.is_before_issuer())
                && self.around.clock.now.0.saturating_sub(own.changed_at.0) < DAY
        };
        let refused: Vec<&Payment> = self.payer.payments.iter().filter(is_refused).collect();
        let card = |at: usize| refused[at].instrument.as_ref().map(|(_, means)| means);
        let firsts: Vec<usize> = (0..refused.len()).filter(|at| (0..*at).all(|own| card(own) != card(*at))).collect();
        if firsts.len() == CARD_TESTING.1 && firsts.last() == Some(&(refused.len() - 1)) {
            self.tell_card_testing(format!("has had {} cards refused", CARD_TESTING.1));
        }
    }

    fn tell_card_testing(&mut self, what: String) {
        let text = format!("{} {what} within 24 hours", self.around.name);
        self.events.push(EventKind::Signal(Signal::new("card_testing", text, &[])));
    }

    fn put_hold(&mut self, hold: &Hold) -> Result<(), Refusal> {
        let (Hold { name, reason, until, .. }, today) = (hold, self.today);
        name_in("hold", name)?;
        if let Some(known) = self.payer.holds.iter().find(|own| own.name == *name && own.until > today) {
            let detail = format!(
                "hold '{name}' already exists with a different reason or end date, and lasts until {}; release that \
                 hold first",
                known.until
            );
            return same_or_conflict((&known.reason, known.until) == (reason, *until), detail);
        }
        if reason.trim().is_empty() || reason.len() > REASON_BYTES_MAX || reason.contains(char::is_control) {
            return Err(invalid(format!("a hold requires a reason: one line of at most {REASON_BYTES_MAX} bytes")));
        }
        let (first, last) = (today.plus(1), today.plus(HOLD_DAYS_MAX));
        if !(first..=last).contains(until) {
            return Err(invalid(format!(
                "a hold cannot last until {until}; choose an end date from {first} to {last}"
            )));
        }
        room(self.payer.holds.len(), HOLDS_MAX, "holds", "release one first")?;
        self.payer.holds.retain(|own| own.name != *name);
        self.payer.holds.push(hold.clone());
        self.events.push(EventKind::Hold { name: name.clone(), until: Some(*until) });
        Ok(())
    }

    fn pay(&mut self, reference: &Reference, names: &[String]) -> Result<(), Refusal> {
        let (named, today, payer) = (self.items_in(names)?, self.today, self.around.name);
        if let Some(known) = self.with_reference(reference)?.first() {
            let is_same = known.direction == Direction::In && known.instrument.is_some();
            return same_or_conflict(
                is_same && (named.is_empty() || known.covers.iter().all(|own| named.contains(own))),
                taken(reference, known),
            );
        }

        let under_way = self.payer.under_way();
        let is_wanted = |item: &&Item| match named.is_empty() {
            true => item.is_open() && !item.is_contested,
            false => named.contains(&item.key) && !item.unpaid().is_zero(),
        };
        let items = self.payer.ledger.items().iter().filter(is_wanted);
        let items: Vec<Item> = items.filter(|item| under_way.binary_search(&item.key).is_err()).cloned().collect();
        if items.is_empty() {
            return Err(invalid(format!(
                "there is nothing to collect from payer '{payer}': the ledger items are not open or already have a \
                 pending payment; check the payer's ledger"
            ))
            .with_next_step(NextStep::ShowPayer));
        }
        if let Some(item) = items.iter().find(|item| item.is_contested) {
            return Err(invalid(format!(
                "{} is disputed (`contested`); uphold it first, to confirm that it is owed",
                item.key.name(payer)
            ))
            .with_next_step(NextStep::UpholdItem));
        }

        for currency in self.payer.ledger.currencies() {
            let keys = items.iter().filter(|item| item.currency == currency).map(|item| item.key.clone()).collect();
            for covers in self.bundles(currency, keys, COVERS_MAX) {
                let missing = || {
                    invalid(format!(
                        "payer '{payer}' has no usable card or direct debit mandate for {currency}; add a payment \
                         method"
                    ))
                };
                let instrument = self.payer.collector(currency, today).ok_or_else(missing)?;
                self.check_may_try(instrument)?;
                let items = covers.iter().filter_map(|key| self.payer.ledger.get(key));
                let days = items.map(|item| collection_day(item, today, &instrument.means, self.terms(), today));
                self.plan_collection(currency, days.fold(today, Ord::max), covers, Some(reference));
            }
        }
        Ok(())
    }

    /// Refuses a try on request that card schemes or the provider would not allow.
    pub(crate) fn check_may_try(&self, instrument: &Instrument) -> Result<(), Refusal> {
        let allowed = self.payer.allowed_on(instrument, self.today);
        if allowed > self.today || self.payer.room_for_payments() == 0 {
            let (name, day) = (&instrument.name, allowed.max(self.today.plus(1)));
            let detail = format!(
                "payment method '{name}' has reached its limit of payment attempts; try again on {day}, or after the \
                 pending payments finish"
            );
            return Err(Refusal::new(Reason::LimitReached, detail));
        }
        Ok(())
    }

    fn receive(
        &mut self,
        reference: &Reference,
        route: Route,
        amount: Amount,
        names: &[String],
    ) -> Result<(), Refusal> {
        if let Some(known) = self.with_reference(reference)?.first() {
            let is_same = (known.direction, known.route, known.amount) == (Direction::In, route, amount.0)
                && known.instrument.is_none()
                && self.value_date.is_none_or(|day| day == known.day);

            // A payment that has come back covers what it had settled.
            let is_covered = |name: &String| known.covers.contains(&ItemKey::owed(name, self.around.name));
            let has_items = known.state != PaymentState::Received || names.iter().all(is_covered);
            return same_or_conflict(
                is_same && has_items && amount.1.is_none_or(|own| own == known.currency),
                taken(reference, known),
            );
        }
        if let Some(day) =
            self.value_date.filter(|day| !(self.today.plus(-MEMORY_DAYS)..=self.today.plus(1)).contains(day))
        {
            return Err(invalid(format!(
                "the value date {day} is in the future or more than {MEMORY_DAYS} days ago; use the day on which the \
                 money arrived"
            )));
        }
        self.use_reference(reference)?;
        self.book_receipt(reference, route, amount, names).map(|at| self.take_shortfall(at))
    }

    /// Books money that has come unasked, and answers the position of its payment.
    pub(crate) fn book_receipt(
        &mut self,
        reference: &Reference,
        route: Route,
        amount: Amount,
        names: &[String],
    ) -> Result<usize, Refusal> {
        let (amount, named) = (self.amount_in(amount)?, self.items_in(names)?);
        if let Some(other) =
            named.iter().filter_map(|key| self.payer.ledger.get(key)).find(|own| own.currency != amount.1)
        {
            let name = other.key.name(self.around.name);
            return Err(invalid(format!(
                "ledger item {name} is in {}, but the payment is in {}; currencies are not converted",
                other.currency, amount.1
            )));
        }
        let books = self.payer.ledger.currencies();
        if !books.is_empty() && !books.contains(&amount.1) && amount.1 != self.around.currency {
            return Err(invalid(format!(
                "the ledger of payer '{}' is in {books:?}, but the payment is in {}; currencies are not converted",
                self.around.name, amount.1
            )));
        }
        room(self.payer.payments.len(), ITEMS_MAX, "payments in its ledger", "wait until old payments expire")?;

        let at = self.add_booking(Direction::In, amount, (route, reference));
        let day = self.value_date.filter(|_| !matches!(reference, Reference::Entry(_)));
        (self.payer.payments[at].covers, self.payer.payments[at].day) = (named, day.unwrap_or(self.today));
        self.arrive(at);
        self.payer.payments[at].covers.sort();
        Ok(at)
    }

    fn write_off(&mut self, names: &[String]) -> Result<(), Refusal> {
        let has_left = self.payer.covered_by(PaymentState::has_left);
        for key in self.some_items_in(names)? {
            if has_left.binary_search(&key).is_ok() {
                let name = key.name(self.around.name);
                return Err(Refusal::new(
                    Reason::InUse,
                    format!("a payment for {name} is pending; wait for that payment to finish"),
                ));
            }
            let item = self.payer.ledger.get_mut(&key).expect("it was found just before");
            item.written_off.0 += std::mem::take(&mut item.rest).0;
            item.is_contested = false;

            // A payment on request would go on, since it also takes what is written off.
            let is_planned = |own: &Payment| own.state == PaymentState::Planned && own.covers.contains(&key);
            if let Some(at) = self.payer.payments.iter().position(is_planned) {
                self.set_state(at, PaymentState::Dropped);
            }
        }
        Ok(())
    }

    fn uphold(&mut self, names: &[String]) -> Result<(), Refusal> {
        for key in self.some_items_in(names)? {
            if let Some(item) = self.payer.ledger.get_mut(&key).filter(|item| item.is_contested) {
                (item.is_contested, item.next_try) = (false, Some(item.due));
            }
        }
        Ok(())
    }

    fn open(&mut self, name: &str, (signed, currency): Amount, due: Option<Day>) -> Result<(), Refusal> {
        name_in("opening", name)?;
        let (owed, credit) = (ItemKey::Opening(name.into()), ItemKey::OpeningCredit(name.into()));
        if ItemKey::owed(name, self.around.name) != owed {
            return Err(invalid(format!(
                "the name '{name}' could conflict with a Reckoner bill number or payment id; use old-{name} instead as \
                 the name of the opening balance"
            )));
        }
        let key = if signed > Money::ZERO { owed.clone() } else { credit.clone() };
        let size = Money(signed.0.saturating_abs());
        if let Some(known) = self.payer.ledger.get(&owed).or(self.payer.ledger.get(&credit)) {
            let is_same =
                (&known.key, known.amount) == (&key, size) && currency.is_none_or(|own| own == known.currency);
            let detail = format!(
                "opening balance '{name}' was already imported with different details; its amount is {}",
                known.amount.in_currency(known.currency)
            );
            return same_or_conflict(is_same && due.is_none_or(|due| due == known.due), detail);
        }

        // No reference has a line break, so an opening takes none of their names.
        self.use_name(xxh3_64(format!("opening\n{name}").as_bytes()), format!("opening balance '{name}'"))?;
        room(self.payer.ledger.items().len(), ITEMS_MAX, "ledger items", "combine several opening balances into one")?;

        let amount = self.amount_in((size, currency))?;
        let item = Item::new(key, amount, self.today, due.unwrap_or(self.today));
        if item.key.is_owed() {
            self.add_owed(item)
        } else {
            self.payer.ledger.add(item)
        }
        self.events.push(EventKind::Opening { name: name.into(), amount: signed, currency: amount.1 });
        Ok(())
    }

    /// Refuses what is no amount of money.
    pub(crate) fn amount_in(&self, (amount, currency): Amount) -> Result<(Money, Currency), Refusal> {
        let currency = self.currency_in(currency)?;
        if amount <= Money::ZERO || amount >= AMOUNT_LIMIT {
            return Err(invalid(format!("{amount} is not a valid amount; use an amount above zero and below 10^20")));
        }
        let decimals = currency.minor_unit();
        if amount.0 % power_of_ten(SCALE - decimals) != 0 {
            return Err(invalid(format!("{amount} has too many decimal places; {currency} allows {decimals}")));
        }
        Ok((amount, currency))
    }

    pub(crate) fn currency_in(&self, named: Option<Currency>) -> Result<Currency, Refusal> {
        match (named, &self.payer.ledger.currencies()[..]) {
            (Some(own), _) | (None, &[own]) => Ok(own),
            (None, []) => Ok(self.around.currency),
            (None, all) => Err(invalid(format!(
                "payer '{}' has ledger items in several currencies, {all:?}; specify the currency",
                self.around.name
            ))),
        }
    }

    /// The items of these names, in their order and each once.
    fn items_in(&self, names: &[String]) -> Result<Vec<ItemKey>, Refusal> {
        if names.len() > COVERS_MAX {
            return Err(invalid(format!(
                "the request lists {} items (bills or other ledger items), but the limit is {COVERS_MAX}",
                names.len()
            )));
        }
        let (mut keys, payer) = (Vec::new(), self.around.name);
        for name in names {
            let key = ItemKey::owed(name, payer);
            if self.payer.ledger.get(&key).is_none() {
                let detail =
                    format!("the ledger of payer '{payer}' has no bill '{name:.140}'; check the bill's number");
                return Err(Refusal::new(Reason::NotFound, detail).with_next_step(NextStep::ShowPayer));
            }
            keys.extend(Some(key.clone()).filter(|_| !keys.contains(&key)));
        }
        Ok(keys)
    }

    fn some_items_in(&self, names: &[String]) -> Result<Vec<ItemKey>, Refusal> {
        Some(self.items_in(names)?).filter(|keys| !keys.is_empty()).ok_or_else(|| invalid("specify at least one item"))
    }

    /// Notes a name under which money is booked. One whose payment or item the books have forgotten is refused.
    fn use_name(&mut self, hash: u64, name: String) -> Result<(), Refusal> {
        let next = "if this is a different transaction, choose a different name or reference for it";
        let detail =
            format!("{name} was already booked more than {MEMORY_DAYS} days ago and cannot be booked again; {next}");
        same_or_conflict(self.payer.note_name(hash), detail)
    }

    pub(crate) fn use_reference(&mut self, reference: &Reference) -> Result<(), Refusal> {
        self.use_name(reference.hash(), format!("reference '{reference}'"))
    }

    /// The payments that a request of this reference has made.
    pub(crate) fn with_reference(&self, reference: &Reference) -> Result<Vec<&Payment>, Refusal> {
        name_in("reference", &reference.to_string())?;
        let hash = Some(reference.hash());
        let valid = self.payer.payments.iter().filter(|payment| !payment.is_undone());
        Ok(valid.filter(|own| own.reference.as_ref().map(Reference::hash) == hash).collect())
    }
}

fn name_in(kind: &'static str, name: &str) -> Result<(), Refusal> {
    check_name(kind, name).map_err(|error| invalid(error.to_string()))
}

pub(crate) fn same_or_conflict(is_same: bool, detail: String) -> Result<(), Refusal> {
    if is_same { Ok(()) } else { Err(Refusal::new(Reason::VersionConflict, detail)) }
}

pub(crate) fn taken(reference: &Reference, by: &Payment) -> String {
    let amount = by.amount.in_currency(by.currency);
    format!("reference '{reference}' is already used by payment {} of {amount}; choose a different reference", by.id)
}

pub(crate) fn room(used: usize, most: usize, what: &str, next: &str) -> Result<(), Refusal> {
    let full = || Refusal::new(Reason::LimitReached, format!("a payer can have at most {most} {what}; {next}"));
    (used < most).then_some(()).ok_or_else(full)
}
