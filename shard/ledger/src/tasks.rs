//! Who has to come to a payer next, and when: the machine, the provider's runner, a bank file or a person.

use std::collections::BTreeSet;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::parties::payment_terms::{FreeMoney, PaymentTerms};

use crate::cash::payment::{Direction, Dispute, Payment, PaymentState, RefusalClass, Route};
use crate::cash::reference::Reference;
use crate::day::Day;
use crate::ledger::{Item, ItemKey, MEMORY_DAYS};
use crate::payer::{OpenCheckout, Payer, QueueTimes};
use crate::session::PayerClock;

/// Banks return a debit within five banking days, so after twice as many days a statement must have shown it.
const PENDING_DAYS_MAX: i32 = 10;

/// So long after the last retry day a person hears of tries that go on in vain: a card scheme's longest limit.
const ENDLESS_DAYS: i32 = 30;

/// Something that only a person can do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task<'p> {
    /// No provider has taken a payment for a day.
    Provider(&'p Payment),
    UnclearPayment(&'p Payment),
    /// A person has reported a payment of a statement as returned, and no statement shows that.
    UnshownReturn(&'p Payment),
    Dispute(&'p Payment),
    Contested(&'p ItemKey),
    /// Its payment has failed, and the terms have neither another try nor a step for it.
    Uncollected(&'p ItemKey),
    /// A payment is for an item that a restore has lost.
    LostItem(&'p Payment, &'p ItemKey),
    /// A payment is for a change of a subscription that a restore has lost. Its money waits until that day.
    LostPurchase(&'p Payment, Day),
    /// A payback is of money or a refund that a restore has lost.
    LostCredit(&'p Item),
    /// A refund was made at the provider, and no credit covers it.
    ProviderRefund(&'p Item),
    /// The step is due and is taken by hand, or the payer stands at it and it is the last.
    Step(&'p str, bool),
    /// Its catalogue no longer has the terms of this name. Without a name it has none, and a bill is due.
    Terms(&'p str),
    /// Money should go back and cannot.
    Payback,
    /// A payout has failed, or there is no payment method for it.
    Payout,
    /// A payment has failed for a reason on the merchant's side.
    MerchantFailure(&'p Payment),
}

impl Task<'_> {
    /// The operations that can resolve it.
    pub fn next_steps(&self) -> &'static [NextStep] {
        use NextStep::*;
        match self {
            Task::UnclearPayment(payment) if payment.is_unshown() => &[MatchBankEntry, UndoBankMatch],
            Task::UnclearPayment(_) | Task::UnshownReturn(_) => &[ReportPayment],
            Task::MerchantFailure(payment) if payment.route == Route::Bank => &[AddPaymentMethod],
            Task::MerchantFailure(_) => &[CollectPayment],
            Task::LostCredit(_) => &[UpholdItem],
            Task::ProviderRefund(_) => &[CreditBill, WriteOff, UpholdItem],
            Task::Contested(_) => &[UpholdItem, WriteOff],
            Task::Uncollected(_) => &[CollectPayment, WriteOff],
            Task::Step(_, true) => &[WriteOff],
            Task::Provider(_) | Task::Dispute(_) | Task::LostItem(..) | Task::LostPurchase(..) | Task::Terms("") => &[],
            Task::Step(_, false) | Task::Terms(_) => &[SetPayerTerms],
            Task::Payout => &[AddPaymentMethod, RefundCash],
            Task::Payback => &[RefundCash],
        }
    }

    /// Its kind, its subject, and what to do.
    pub fn words(&self, payer: &AccountId) -> (&'static str, String, String) {
        let of_payment = |kind, own: &Payment, what: &str| {
            (
                kind,
                own.id.to_string(),
                format!("the payment of {} dated {} {what}", own.amount.in_currency(own.currency), own.day),
            )
        };
        match self {
            Task::Provider(own) => of_payment(
                "provider",
                own,
                "has not been sent; check the node's log, and the setting `stripe_key_file` or `payment_provider`",
            ),
            Task::UnclearPayment(own) if own.is_unshown() => {
                let what = "is not on any bank statement; match its bank entry to it. If that entry was already booked \
                     separately, undo that match first";
                of_payment("unclear_payment", own, what)
            }
            Task::UnclearPayment(own) if own.route == Route::Bank => of_payment(
                "unclear_payment",
                own,
                "is not on any bank statement; import the statement, or report the outcome",
            ),
            Task::UnclearPayment(own) => of_payment(
                "unclear_payment",
                own,
                "has no result from the provider; ask the provider for the outcome, then report it",
            ),
            Task::UnshownReturn(own) => {
                let what = "was reported as returned, but no bank statement shows the return; import the statement \
                            that shows the return, or report the outcome `not_returned`";
                of_payment("unclear_payment", own, what)
            }
            Task::Dispute(own) => {
                let other_amount = own.disputed.filter(|amount| *amount != own.amount).map(|amount| {
                    let excess = ", which is more than the payment and may include the payer's other payments";
                    format!(
                        " for {}{}",
                        amount.in_currency(own.currency),
                        if amount > own.amount { excess } else { "" }
                    )
                });
                let what = format!(
                    "is disputed{}; send your evidence to the payment provider",
                    other_amount.unwrap_or_default()
                );
                of_payment("dispute", own, &what)
            }
            Task::MerchantFailure(payment) => {
                let code = payment.failure.as_ref().map_or("", |(_, code)| code);
                let next = match payment.route {
                    Route::Bank => "give the mandate an id that no other payer has, and add it again",
                    _ => "correct your account at the payment provider or the card's token, then collect it again",
                };
                let what =
                    format!("failed for a reason on your side ({code}), so the payer is not dunned for it; {next}");
                of_payment("provider", payment, &what)
            }
            Task::LostItem(own, item) => {
                let what = format!(
                    "was for ledger item {}, which was lost in a restore from backup; issue or import that item again",
                    item.name(payer)
                );
                of_payment("reconcile", own, &what)
            }
            Task::LostPurchase(own, day) => {
                let name = own.reference.as_ref().map(Reference::to_string).unwrap_or_default();
                let next = format!(
                    "if that purchase had taken effect before the restore, repeat exactly that purchase before \
                     {day}. Otherwise, on that day, the payment becomes unapplied cash"
                );
                of_payment(
                    "reconcile",
                    own,
                    &format!("paid for {name}, and that purchase was lost in a restore from backup; {next}"),
                )
            }
            Task::LostCredit(item) => {
                let next = "enter the lost payment or credit note again. If you have already entered it again and it \
                            was applied to another bill, uphold the item to confirm that this amount is owed";
                let amount = item.rest.in_currency(item.currency);
                (
                    "reconcile",
                    item.key.name(payer),
                    format!(
                        "{amount} was refunded from a payment or credit note that was lost in a restore from backup; \
                         {next}"
                    ),
                )
            }
            Task::ProviderRefund(item) => {
                let detail = format!(
                    "{} was refunded at the payment provider without a credit note; issue one, write the amount off, \
                     or uphold it to collect it again",
                    item.rest.in_currency(item.currency)
                );
                ("provider_refund", item.key.name(payer), detail)
            }
            Task::Contested(item) => {
                let refund = if matches!(item, ItemKey::Bill(_)) {
                    ", or issue a credit note for the amount not yet credited"
                } else {
                    ""
                };
                let detail = format!(
                    "the payer disputes this item; uphold it to confirm that it is owed, or write it off{refund}"
                );
                ("contested", item.name(payer), detail)
            }
            Task::Uncollected(item) => {
                let detail = "collection failed, and automatic retries are used up or cannot succeed; collect the item \
                     by hand, or write it off";
                ("uncollected", item.name(payer), detail.to_owned())
            }
            Task::Step(step, false) => (
                "step",
                (*step).to_owned(),
                format!(
                    "the payer is due for a dunning level that must be applied manually; set the payer's `step` to \
                     `{step}`"
                ),
            ),
            Task::Step(step, true) => (
                "step",
                (*step).to_owned(),
                "the payer has reached the last dunning level; write off the debt, or put the payer on hold"
                    .to_owned(),
            ),
            Task::Terms("") => (
                "terms",
                String::new(),
                "a bill is due and the payer has a payment method, but the catalogue has no collection policy; add a \
                 policy under `terms` in the catalogue"
                    .to_owned(),
            ),
            Task::Terms(name) => (
                "terms",
                (*name).to_owned(),
                "the payer's collection policy is missing from the catalogue; set the payer's `terms` to another policy"
                    .to_owned(),
            ),
            Task::Payout => {
                let detail = "a payout has failed, or the seller has no payment method for it; add one, and after a \
                     failure send the payout again";
                ("payout", String::new(), detail.to_owned())
            }
            Task::Payback => {
                let detail = "unapplied cash could not be refunded; check the payer's bank account and disputes, then \
                     refund it again";
                ("payback", String::new(), detail.to_owned())
            }
        }
    }
}

impl Payer {
    /// What needs a person, each with the day from which on it does if nothing else happens.
    pub fn tasks<'p>(&'p self, terms: &'p PaymentTerms, today: Day) -> Vec<(Day, Task<'p>)> {
        let of_payment = |own: &'p Payment| match own.state {
            _ if matches!(own.dispute, Some(Dispute::Asked | Dispute::Taken)) => Some((own.day, Task::Dispute(own))),
            _ if own.has_unshown_return() => Some((own.day, Task::UnshownReturn(own))),
            _ if self.may_be_booked_twice(own) => Some((own.day, Task::UnclearPayment(own))),
            _ if own.is_unshown() => Some((own.day.plus(PENDING_DAYS_MAX), Task::UnclearPayment(own))),
            PaymentState::Planned if own.route == Route::Provider => Some((own.day.plus(2), Task::Provider(own))),
            PaymentState::Unclear => Some((own.day, Task::UnclearPayment(own))),
            PaymentState::Pending => Some((own.day.plus(PENDING_DAYS_MAX), Task::UnclearPayment(own))),
            _ => None,
        };
        let mut tasks: Vec<(Day, Task<'p>)> = self.payments.iter().filter_map(of_payment).collect();

        tasks.extend(self.listed_merchant_failures(today).map(|payment| (Day(0), Task::MerchantFailure(payment))));
        tasks.extend(self.for_lost_items().map(|(own, item)| (own.day, Task::LostItem(own, item))));
        tasks.extend(self.lost_purchases().map(|(own, until)| (own.day, Task::LostPurchase(own, until))));

        // While its dispute lasts, an item waits for that.
        let disputed = self.payments.iter().filter(|own| own.dispute == Some(Dispute::Taken));
        let disputed: Vec<&ItemKey> = disputed.flat_map(|own| &own.covers).collect();
        let contested = self.ledger.items().iter().filter(|own| own.is_contested && !disputed.contains(&&own.key));
        let of_item = |item: &'p Item| match item.key {
            ItemKey::Payback(id) if self.payment(id).is_some_and(Payment::is_provider_refund) => {
                Task::ProviderRefund(item)
            }
            _ if self.lacks_credit(item) => Task::LostCredit(item),
            _ => Task::Contested(&item.key),
        };
        tasks.extend(contested.map(|item| (item.booked, of_item(item))));

        let uncollected = self.uncollected(terms, today).into_iter();
        let unheld = |day: Day| self.held_until(today).map_or(day, |until| until.max(day));
        tasks.extend(uncollected.map(|(day, item)| (unheld(day), Task::Uncollected(&item.key))));

        tasks.extend(self.terms.as_deref().filter(|name| *name != terms.name).map(|name| (Day(0), Task::Terms(name))));
        let could_collect = |item: &&Item| self.collector(item.currency, today).is_some();
        let first_due = self.without_policy(terms).filter(could_collect).map(|item| item.due).min();
        tasks.extend(first_due.map(|day| (day, Task::Terms(""))));

        let by_hand = self.next_step(terms, today).filter(|(step, _)| step.by_hand);
        tasks.extend(by_hand.map(|(step, day)| (day, Task::Step(&step.id, false))));
        let given_up = self.steps.last().filter(|_| self.steps.len() == terms.steps.len());
        let given_up = given_up.filter(|_| terms.steps.last().is_some_and(|step| step.by_hand));
        let given_up = given_up.filter(|_| self.ledger.items().iter().any(|item| item.is_overdue(today)));
        tasks.extend(given_up.map(|(step, day)| (self.held_until(today).unwrap_or(*day), Task::Step(step, true))));

        let is_stuck = |currency| {
            let has_no_way = || terms.credit == FreeMoney::PayBack && self.may_go_back(currency, usize::MAX).is_zero();

            // A contested bill is decided first, and may take that money.
            let is_free = !self.spare(currency).is_zero() && !self.ledger.open(currency).any(|item| item.is_contested);
            let is_dropped = |own: &Payment| own.state == PaymentState::Dropped && own.reference.is_some();
            let is_unmet = terms.credit == FreeMoney::NextBill && self.last_payback(currency).is_some_and(is_dropped);
            is_free && (self.has_failed_payback(currency) || is_unmet || has_no_way())
        };
        let is_stuck = self.pages.is_empty() && self.ledger.currencies().into_iter().any(is_stuck);
        let lacks_payout = |currency| {
            !self.payable_out(terms, currency).is_zero()
                && (self.has_failed_payback(currency) || self.payout_method(currency).is_none())
        };
        let lacks_payout = terms.credit == FreeMoney::PayOut && self.ledger.currencies().into_iter().any(lacks_payout);
        let task = lacks_payout.then_some(Task::Payout).or(is_stuck.then_some(Task::Payback));
        tasks.extend(task.map(|task| (self.held_until(today).unwrap_or(Day(0)), task)));
        tasks
    }

    /// The open items of a payer whose catalogue has no collection policy.
    fn without_policy(&self, terms: &PaymentTerms) -> impl Iterator<Item = &Item> {
        let lacks_policy = self.terms.is_none() && terms.name.is_empty();
        self.ledger.items().iter().filter(move |item| lacks_policy && item.is_open())
    }

    /// Whether a person has booked a transfer, and an import one at about that time which may be or contain it.
    pub(crate) fn may_be_booked_twice(&self, payment: &Payment) -> bool {
        let is_alike = |own: &Payment| {
            matches!(own.reference, Some(Reference::Entry(_)))
                && (own.state, own.currency) == (PaymentState::Received, payment.currency)
                && own.amount >= payment.amount
                && own.day.plus(PENDING_DAYS_MAX) >= payment.day
        };
        payment.is_unshown() && payment.direction == Direction::In && self.payments.iter().any(is_alike)
    }

    /// Open items whose payment has failed, and to which nothing will come by itself, each with the day from which on
    /// that is clear. Tries after a limit or a lost order have no end, so the time decides there.
    fn uncollected(&self, terms: &PaymentTerms, today: Day) -> Vec<(Day, &Item)> {
        if !terms.steps.is_empty() {
            return Vec::new();
        }
        let failed_by = |is_meant: fn(RefusalClass) -> bool| {
            let has_failed = |own: &&Payment| own.failure.as_ref().is_some_and(|(class, _)| is_meant(*class));
            let failed = self.payments.iter().filter(has_failed).filter(|own| !own.is_undone());
            failed.flat_map(|own| &own.covers).collect::<BTreeSet<&ItemKey>>()
        };
        let failed = failed_by(|class| class != RefusalClass::Merchant);
        let endless = failed_by(|class| matches!(class, RefusalClass::Limit | RefusalClass::Lost));
        let planned = self.ledger.currencies().into_iter().flat_map(|own| self.collections(terms, own, today));
        let coming: BTreeSet<ItemKey> =
            planned.map(|own| own.item.key.clone()).chain(self.under_way()).chain(self.below_minimum()).collect();

        let last_retry = terms.retry.last().map_or(0, |days| i32::from(days.0));
        let day = |item: &Item| match coming.contains(&item.key) {
            true => endless.contains(&item.key).then(|| item.due.max(item.booked).plus(last_retry + ENDLESS_DAYS)),
            false => failed.contains(&item.key).then_some(item.due),
        };
        let open = self.ledger.items().iter().filter(|item| item.is_open() && !item.is_contested);
        open.filter_map(|item| Some((day(item)?, item))).collect()
    }

    /// From when on it stands in each queue, under all terms of its catalogue.
    pub(crate) fn queues(&self, all_terms: &[PaymentTerms], clock: PayerClock, machine: u32) -> QueueTimes {
        let (terms, today) = (self.terms_of(all_terms), clock.today());
        let of_currency = |currency| {
            let collection = self.collections(terms, currency, today).iter().map(|own| own.plan_on).min();
            let payback = (!self.payback_due(terms, currency, today).is_zero()).then_some(today);
            collection.into_iter().chain(payback)
        };
        let payments =
            self.ledger.currencies().into_iter().flat_map(of_currency).filter(|_| self.room_for_payments() > 0);
        let step = self.next_step(terms, today).filter(|(step, _)| !step.by_hand).map(|(_, day)| day);

        // A payer that nothing else comes to still forgets, all at once.
        let changes = self.payments.iter().map(|own| Day::of(own.changed_at));
        let last = changes.chain(self.ledger.items().iter().map(|item| item.booked)).max();
        let forgets = last.map(|day| day.plus(MEMORY_DAYS + 1)).filter(|day| *day > today);
        let forgets = forgets.into_iter().chain(self.pages.last().map(|page| page.ends_on()));
        let forgets = forgets.chain(self.stores_on(all_terms, today));

        let ends = self.holds.iter().map(|hold| hold.until).chain(self.advances.iter().map(|own| own.until));
        let days = payments.chain(step).chain(forgets).chain(ends);
        let checkout = self.extension.checkout.as_ref().map(OpenCheckout::ends_at);
        let look = days.map(|day| clock.start_of(day)).chain(self.purchase.as_ref().map(|own| own.until));
        let look = look.chain(checkout).min();
        let errand = self.payments.iter().filter_map(Payment::errand_at).min();
        let file = self.payments.iter().filter(|own| own.waits_for_file()).map(|own| own.changed_at).min();
        // Earlier machine versions had a ledger without a policy only by mistake, and queued every such payer.
        let unattended = self.without_policy(terms).filter(|_| !supports(machine, Feature::UniversalLedger));
        let work = self.tasks(terms, today).iter().map(|(day, _)| *day).chain(unattended.map(|item| item.due)).min();
        let recall = (!self.pages.is_empty() && self.has_free_money()).then_some(Day(0).start());
        let opening = self.unpaid_openings().next().map(|_| Day(0).start());
        [look, errand, file, work.map(|day| clock.start_of(day)), recall, opening]
    }
}
