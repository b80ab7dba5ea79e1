//! An event as others read it: its type, its data and one sentence. The same event always gives the same bytes.

use reckoner_core::base::id::AccountId;
use reckoner_core::parties::payment_terms::CLEAR;
use serde_json::{Value, json};

use super::event::{Event, EventKind, PaymentSummary, SaleChange, SubscriptionEvent, Transition};
use crate::cash::instrument::InstrumentState;
use crate::cash::payment::{Direction, PaymentState, RefusalClass};
use crate::ledger::ItemKey;

/// The event types of machine version 1. [`event_types`] lists all.
pub const EVENT_TYPES: [&str; 25] = [
    "bill.issued",
    "bill.settled",
    "bill.opened",
    "bill.written_off",
    "payer.opening",
    "payer.step",
    "payer.hold",
    "payment.planned",
    "payment.dropped",
    "payment.pending",
    "payment.received",
    "payment.refused",
    "payment.unclear",
    "payment.returned",
    "payment.fee",
    "payback.paid",
    "payback.changed",
    "dispute.changed",
    "instrument.changed",
    "subscription.changed",
    "signal.raised",
    "bank.entry",
    "bank.placed",
    "feed.restored",
    "ping",
];

/// Every type that an event can have.
pub fn event_types() -> Vec<&'static str> {
    [
        &EVENT_TYPES[..],
        &["usage.unpriced", "dispute.withheld", "sale.billed", "sale.collected", "customer.created", "grant.changed"],
        &["payment.banked"],
        &["subscription.started", "subscription.renewed", "subscription.ended", "bill.changed"],
        &["credit.expiring", "credit.expired"],
    ]
    .concat()
}

impl Event {
    /// One of [`event_types`].
    pub fn type_name(&self) -> &'static str {
        match &self.kind {
            EventKind::BillIssued { .. } => "bill.issued",
            EventKind::BillSettled { .. } => "bill.settled",
            EventKind::BillOpened { .. } => "bill.opened",
            EventKind::BillChanged { .. } => "bill.changed",
            EventKind::WriteOff { .. } => "bill.written_off",
            EventKind::Opening { .. } => "payer.opening",
            EventKind::Step { .. } => "payer.step",
            EventKind::Hold { .. } => "payer.hold",
            EventKind::Payment(payment) => match (payment.direction, payment.state) {
                (Direction::Out, PaymentState::Received) => "payback.paid",
                (Direction::Out, _) => "payback.changed",
                (_, PaymentState::Planned) => "payment.planned",
                (_, PaymentState::Dropped) => "payment.dropped",
                (_, PaymentState::Sending | PaymentState::Pending) => "payment.pending",
                (_, PaymentState::Received) => "payment.received",
                (_, PaymentState::Refused) => "payment.refused",
                (_, PaymentState::Unknown(_) | PaymentState::Unclear) => "payment.unclear",
                (_, PaymentState::Returned) => "payment.returned",
            },
            EventKind::Fee { .. } => "payment.fee",
            EventKind::Banked { .. } => "payment.banked",
            EventKind::Dispute(..) => "dispute.changed",
            EventKind::Withheld { .. } => "dispute.withheld",
            EventKind::Instrument { .. } => "instrument.changed",
            EventKind::Subscription { .. } => "subscription.changed",
            EventKind::PlanSubscription(event) => match event.transition {
                Transition::Start => "subscription.started",
                Transition::Renewal => "subscription.renewed",
                Transition::End => "subscription.ended",
                Transition::Request(..) | Transition::TrialEnd | Transition::Update => "subscription.changed",
            },
            EventKind::SignUp => "customer.created",
            EventKind::Grant { .. } => "grant.changed",
            EventKind::Expiry(expiry) if expiry.is_warning => "credit.expiring",
            EventKind::Expiry(_) => "credit.expired",
            EventKind::Signal(_) => "signal.raised",
            EventKind::BankEntry { .. } => "bank.entry",
            EventKind::BankEntryPlaced { .. } => "bank.placed",
            EventKind::FeedRestored { .. } => "feed.restored",
            EventKind::UsageUnpriced { .. } => "usage.unpriced",
            EventKind::Sale(own) if own.change.is_zero() => "sale.billed",
            EventKind::Sale(_) => "sale.collected",
        }
    }

    /// What a webhook has under `data`. Amounts are strings, and what an event does not have is left out.
    pub fn data(&self) -> Value {
        let Value::Object(own) = self.own_data() else { unreachable!("the data of an event is an object") };
        let whose = [("customer".to_owned(), json!(self.customer)), ("payer".to_owned(), json!(self.payer))];
        Value::Object(whose.into_iter().chain(own).filter(|(_, value)| !value.is_null()).collect())
    }

    /// The body of its webhook.
    pub fn body(&self) -> String {
        json!({ "type": self.type_name(), "timestamp": self.at, "data": self.data() }).to_string()
    }

    /// One sentence for people. If the event has postings, it is also their description in the journal, so a new
    /// wording would change exports of closed periods.
    pub fn text(&self) -> String {
        match &self.kind {
            EventKind::BillIssued { number, payable, currency, due, .. } => {
                let due = due.filter(|_| payable.0 > 0).map(|day| format!(", due {day}")).unwrap_or_default();
                format!("{} is issued: {}{due}", self.name(&ItemKey::Bill(*number)), payable.in_currency(*currency))
            }
            EventKind::BillSettled { item, .. } => format!("{} is settled", self.name(item)),
            EventKind::BillOpened { item, open, currency } => {
                format!("{} of {} are open again", open.in_currency(*currency), self.name(item))
            }
            EventKind::BillChanged { item, open, currency } => {
                format!("{} has {} open", self.name(item), open.in_currency(*currency))
            }
            EventKind::WriteOff { item, amount, currency, is_charge } => {
                let (sum, what) = match (amount.0 < 0, is_charge) {
                    (true, true) => (-*amount, "no longer taken as a bank charge"),
                    (true, _) => (-*amount, "no longer written off"),
                    (_, true) => (*amount, "taken as a bank charge"),
                    _ => (*amount, "written off"),
                };
                format!("{} of {} are {what}", sum.in_currency(*currency), self.name(item))
            }
            EventKind::Opening { name, amount, currency } => {
                format!("{name} is taken over: {}", amount.in_currency(*currency))
            }

            // Payments say who has them and why they failed.
            EventKind::Payment(PaymentSummary {
                id,
                amount,
                currency,
                direction: Direction::In,
                state: PaymentState::Refused,
                failure: Some((class, code)),
                ..
            }) => {
                let code = if code.is_empty() { String::new() } else { format!(" (reason code {code})") };
                format!("payment {id} of {} is declined: {}{code}", amount.in_currency(*currency), explanation(*class))
            }
            EventKind::Payment(own) => {
                let is_out = own.direction == Direction::Out;
                let state = own.state.word_of(own.direction);
                let why =
                    own.failure.as_ref().map(|(class, code)| format!(" ({})", [class.word(), code].join(" ").trim()));
                let (what, amount) = (if is_out { "payback" } else { "payment" }, own.amount.in_currency(own.currency));
                format!("{what} {} of {amount} is {state}{}", own.id, why.unwrap_or_default())
            }
            EventKind::Dispute(own, dispute) => format!("the dispute of payment {} is {}", own.id, dispute.word()),
            EventKind::Withheld { payment, amount, currency } => {
                let (amount, what) = if amount.0 < 0 { (-*amount, "released") } else { (*amount, "withheld") };
                format!("{} of payment {payment} is {what} in a dispute", amount.in_currency(*currency))
            }
            EventKind::Banked { payment, amount, currency, .. } => {
                format!("{} of payment {payment} is matched to the bank account", amount.in_currency(*currency))
            }
            EventKind::Fee { payment, amount, currency, .. } if amount.0 < 0 => {
                format!("payment {payment} costs {} less", (-*amount).in_currency(*currency))
            }
            EventKind::Fee { payment, amount, currency, .. } => {
                format!("payment {payment} costs {}", amount.in_currency(*currency))
            }
            EventKind::Instrument { name, state } => {
                let change = match state {
                    None => "was removed",
                    Some(InstrumentState::New) => "was added",
                    Some(InstrumentState::Good) => "has made a successful payment",
                    Some(InstrumentState::Weak) => "had a soft decline",
                    Some(InstrumentState::Dead) => "is unusable",
                };
                format!("payment method {name} {change}")
            }

            EventKind::Step { step, before, .. } if **step == *CLEAR => {
                format!("dunning has ended; the payer's dunning level was '{before}'")
            }
            EventKind::Step { step, overdue, .. } => {
                let amounts = Vec::from_iter(overdue.iter().map(|(amount, currency)| amount.in_currency(*currency)));
                let overdue = if amounts.is_empty() {
                    String::new()
                } else {
                    format!(", with {} overdue", amounts.join(" and "))
                };
                format!("the payer's dunning level is now '{step}'{overdue}")
            }
            EventKind::Hold { name, until: Some(until) } => format!("hold {name} stops collection until {until}"),
            EventKind::Hold { name, until: None } => format!("hold {name} has ended"),
            EventKind::Subscription { id, action, from, .. } => format!("subscription {id}: {action} from {from}"),
            EventKind::PlanSubscription(event) => event.text(),
            EventKind::SignUp => "the customer has signed up".to_owned(),
            EventKind::Expiry(expiry) => {
                let (amount, verb) = (
                    expiry.amount.in_currency(expiry.currency),
                    if expiry.is_warning { "will expire" } else { "expired" },
                );
                format!("{amount} of {} {verb} on {}", expiry.wallet, expiry.expires_on)
            }
            EventKind::Grant { id, action, amount } => {
                let amount = amount.map(|(amount, currency)| format!(" of {}", amount.in_currency(currency)));
                format!("grant {id}: {action}{}", amount.unwrap_or_default())
            }
            EventKind::Signal(signal) => signal.text.to_string(),
            EventKind::BankEntry { id, day, amount, currency, text } => {
                format!("bank entry {id} of {day}: {} {text}", amount.in_currency(*currency))
            }
            EventKind::BankEntryPlaced { id, is_undone: true, .. } => format!("bank entry {id} is unplaced again"),
            EventKind::BankEntryPlaced { id, is_providers, .. } => {
                format!("bank entry {id} is {}", if *is_providers { "the provider's" } else { "no payer's" })
            }
            EventKind::Sale(SaleChange { number, listing, sale, collected, .. }) => {
                let ([sale, collected], bill) = (
                    [sale, collected].map(|own| own.in_currency(listing.currency)),
                    self.name(&ItemKey::Bill(*number)),
                );
                format!("{collected} of the sale of {sale} by {} on {bill} are collected", listing.seller)
            }
            EventKind::UsageUnpriced { cycle, series } => format!("{series} unpriced usage series in {cycle}"),
            EventKind::FeedRestored { from } => {
                format!("the cluster was restored; numbers from {from} on may have meant other events")
            }
        }
    }

    fn own_data(&self) -> Value {
        match &self.kind {
            EventKind::BillIssued { number, cycle, kind, payable, currency, due } => json!({
                "number": self.name(&ItemKey::Bill(*number)), "cycle": cycle, "kind": kind,
                "payable": payable.digits(*currency), "currency": currency,
                "due": due.filter(|_| payable.0 > 0).map(|day| day.to_string()),
            }),
            EventKind::BillSettled { item, is_written_off } => {
                json!({ "number": self.name(item), "written_off": is_written_off })
            }
            EventKind::BillOpened { item, open, currency } | EventKind::BillChanged { item, open, currency } => {
                json!({ "number": self.name(item), "open": open.digits(*currency), "currency": currency })
            }
            EventKind::WriteOff { item, amount, currency, is_charge } => json!({
                "number": self.name(item), "amount": amount.digits(*currency), "currency": currency,
                "bank_charge": is_charge,
            }),
            EventKind::Opening { name, amount, currency } => {
                json!({ "number": name, "amount": amount.digits(*currency), "currency": currency })
            }

            // These tell of payments.
            EventKind::Payment(payment) => self.payment_data(payment, payment.state.word_of(payment.direction)),
            EventKind::Dispute(payment, dispute) => self.payment_data(payment, dispute.word()),
            EventKind::Fee { payment, amount, currency, .. }
            | EventKind::Withheld { payment, amount, currency }
            | EventKind::Banked { payment, amount, currency, .. } => {
                json!({ "payment": payment.to_string(), "amount": amount.digits(*currency), "currency": currency })
            }
            EventKind::Instrument { name, state } => {
                json!({ "instrument": name, "state": state.map_or("removed", |state| state.word()) })
            }

            // These tell of collection and usage.
            EventKind::Step { step, before, overdue, next } => {
                let overdue = overdue.iter().map(|(sum, own)| json!({ "amount": sum.digits(*own), "currency": own }));
                let (next, on) = next.as_ref().map(|(step, day)| (step, day.to_string())).unzip();
                let overdue: Vec<Value> = overdue.collect();
                json!({ "step": step, "before": before, "overdue": overdue, "next_step": next, "next_step_on": on })
            }
            EventKind::Hold { name, until } => json!({ "hold": name, "until": until.map(|day| day.to_string()) }),
            EventKind::SignUp => json!({}),
            EventKind::Expiry(expiry) => json!({
                "id": expiry.id, "wallet": expiry.wallet, "expires_on": expiry.expires_on.to_string(),
                "amount": expiry.amount.digits(expiry.currency), "currency": expiry.currency,
            }),
            EventKind::Grant { id, action, amount } => json!({
                "id": id, "action": action, "amount": amount.map(|(amount, currency)| amount.digits(currency)),
                "currency": amount.map(|(_, currency)| currency),
            }),
            EventKind::Subscription { id, action, from, due, currency } => json!({
                "subscription": id, "action": action, "from": from.to_string(), "due": due.digits(*currency),
                "currency": currency,
            }),
            EventKind::PlanSubscription(event) => event.data(),
            EventKind::Signal(signal) => {
                let facts = signal.facts.iter().map(|(name, value)| (&**name, value));
                let all = [("detector", &signal.detector)].into_iter().chain(facts).chain([("text", &signal.text)]);
                Value::Object(all.map(|(name, value)| (name.to_owned(), json!(value))).collect())
            }

            // These concern no customer.
            EventKind::BankEntry { id, day, amount, currency, text } => json!({
                "entry": id, "day": day.to_string(), "amount": amount.digits(*currency), "currency": currency,
                "text": text,
            }),
            EventKind::BankEntryPlaced { id, is_undone: true, .. } => json!({ "entry": id, "placed": "undone" }),
            EventKind::BankEntryPlaced { id, is_providers, .. } => {
                json!({ "entry": id, "placed": if *is_providers { "provider" } else { "other" } })
            }
            EventKind::Sale(SaleChange { number, listing, sale, collected, change }) => json!({
                "number": self.name(&ItemKey::Bill(*number)),
                "seller": listing.seller,
                "service": listing.service,
                "offer": listing.offer,
                "sale": sale.digits(listing.currency),
                "collected": collected.digits(listing.currency),
                "change": change.digits(listing.currency),
                "currency": listing.currency,
            }),
            EventKind::FeedRestored { from } => json!({ "from": from }),
            EventKind::UsageUnpriced { cycle, series } => json!({ "cycle": cycle, "series": series }),
        }
    }

    fn payment_data(&self, payment: &PaymentSummary, state: &str) -> Value {
        let (class, code) = payment.failure.as_ref().map(|(class, code)| (class.word(), code)).unzip();
        json!({
            "payment": payment.id.to_string(), "state": state, "amount": payment.amount.digits(payment.currency),
            "currency": payment.currency, "day": payment.day.to_string(), "route": payment.route.word(),
            "instrument": payment.instrument, "of": payment.of.map(|id| id.to_string()), "class": class, "code": code,
            "covers": payment.covers.iter().map(|item| self.name(item)).collect::<Vec<_>>(),
        })
    }

    fn name(&self, item: &ItemKey) -> String {
        self.payer.as_ref().map(|payer: &AccountId| item.name(payer)).unwrap_or_default()
    }
}

impl SubscriptionEvent {
    fn text(&self) -> String {
        let SubscriptionEvent { id, from, plan, seats, status, .. } = self;
        match &self.transition {
            Transition::Start => format!("subscription {id} to plan {plan} started on {from}"),
            Transition::Renewal => format!("subscription {id} to plan {plan} renewed on {from}"),
            Transition::End => format!("subscription {id} to plan {plan} ended on {from}"),
            Transition::TrialEnd => format!("the trial of subscription {id} to plan {plan} ended on {from}"),
            Transition::Update => {
                format!("subscription {id} changed on {from}: plan {plan}, seats {seats}, status {status}")
            }
            Transition::Request(action, ..) => {
                let next =
                    self.next.as_ref().filter(|(next, _)| next != plan).map(|(next, _)| format!(", then {next}"));
                format!("subscription {id}: {action} from {from} (plan {plan}{})", next.unwrap_or_default())
            }
        }
    }

    fn data(&self) -> Value {
        let (action, due) = match &self.transition {
            Transition::Request(action, due, currency) => (Some(&**action), Some((due.digits(*currency), currency))),
            Transition::TrialEnd => (Some("trial_end"), None),
            Transition::Update => (Some("update"), None),
            Transition::Start | Transition::Renewal | Transition::End => (None, None),
        };
        let ((due, currency), (next_plan, next_seats)) =
            (due.unzip(), self.next.as_ref().map(|(plan, seats)| (plan, seats.to_string())).unzip());
        let [renews_on, ends_on] = [self.renews_on, self.ends_on].map(|day| day.map(|day| day.to_string()));
        json!({
            "subscription": self.id, "action": action, "from": self.from.to_string(), "due": due, "currency": currency,
            "plan": self.plan, "seats": self.seats.to_string(), "status": self.status, "account": self.account,
            "parent": self.parent, "renews_on": renews_on, "ends_on": ends_on, "next_plan": next_plan,
            "next_seats": next_seats,
        })
    }
}

fn explanation(class: RefusalClass) -> &'static str {
    match class {
        RefusalClass::Soft => "a temporary decline",
        RefusalClass::Hard => "the payment method is unusable",
        RefusalClass::Objected => "the payer disputes it",
        RefusalClass::Limit => "the payment method has reached a limit",
        RefusalClass::Lost => "it never reached the provider",
        RefusalClass::Minimum => "the amount is below the provider's minimum",
        RefusalClass::Merchant => "the merchant's payment setup does not allow it",
    }
}
