//! One payer under a clock that a test turns, with the journal of its events. The invariants of the books are checked
//! after every change. Its own payments never leave memory; a second payer, whose do, has to decide and tell the same.

use std::collections::BTreeMap;

use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::payment_terms::{Days, NewcomerRule, PaymentTerms};

use crate::action::PayerAction;
use crate::cash::instrument::{BankAccount, Means};
use crate::cash::payment::{Direction, Notice, NoticeKind, Payment, PaymentState, Route};
use crate::day::Day;
use crate::journal::RECEIVABLE;
use crate::ledger::{ItemKey, Reversal, total};
use crate::notify::event::{Event, EventKind};
use crate::payer::{PackedPayer, Payer, Queue};
use crate::session::{BookedBill, PayerClock, Session, Surroundings};
use crate::storage::page::{PageId, StoredPayments};

pub const STANDARD: &str = r#"{"name": "standard", "retry": ["3d", "15d", "29d", "44d"], "ignore_below": "5", "short_by": "1",
    "steps": [{"id": "reminded", "after": "4d"}, {"id": "warned", "after": "16d", "least": "7d"},
        {"id": "restricted", "after": "30d", "least": "7d"}, {"id": "suspended", "after": "45d", "least": "14d"},
        {"id": "given_up", "after": "120d", "least": "30d", "by_hand": true}]}"#;

pub struct TestPayer {
    pub name: AccountId,
    pub terms: Vec<PaymentTerms>,
    pub payer: Payer,
    /// The same payer as a node has it, and the pages of its payments.
    pub in_memory: Payer,
    pages: Vec<(PageId, StoredPayments)>,
    has_pages: bool,
    pub now: Timestamp,
    pub bills: u64,
    pub events: Vec<Event>,
    /// By account and currency.
    pub journal: BTreeMap<(&'static str, Currency), i128>,
}

pub fn day(text: &str) -> Day {
    text.parse().unwrap()
}

pub fn money(text: &str) -> Money {
    text.parse().unwrap()
}

pub fn euro() -> Currency {
    "EUR".parse().unwrap()
}

pub fn card(token: &str) -> PayerAction {
    PayerAction::PutInstrument { name: token.into(), means: Means::Card { token: token.into() } }
}

pub fn debit() -> PayerAction {
    let mandate = Some(("M-1".into(), day("2020-01-01")));
    let account = BankAccount { iban: "DE89370400440532013000".into(), holder: "Acme".into(), mandate, address: None };
    PayerAction::PutInstrument { name: "giro".into(), means: Means::Account(Box::new(account)) }
}

pub fn names(items: &[&str]) -> Vec<String> {
    items.iter().map(|name| name.to_string()).collect()
}

/// A payer whose payment of a bill of 80 has left, on 20 January.
pub fn paying(instrument: &PayerAction) -> TestPayer {
    let mut own = TestPayer::on("2026-01-01");
    own.act(instrument).unwrap();
    own.bill("80", "2026-01-20");
    own.go("2026-01-20");
    own.send();
    own
}

impl TestPayer {
    pub fn on(today: &str) -> TestPayer {
        let (name, terms) = ("acme".parse().unwrap(), vec![serde_json::from_str(STANDARD).unwrap()]);
        let (payer, in_memory, pages, bills, events, journal) = Default::default();
        TestPayer {
            name,
            terms,
            payer,
            in_memory,
            pages,
            has_pages: true,
            now: day(today).start(),
            bills,
            events,
            journal,
        }
    }

    /// Leaves the second payer out, which takes most of the time.
    pub fn without_pages(self) -> TestPayer {
        TestPayer { has_pages: false, ..self }
    }

    pub fn today(&self) -> Day {
        Day::of(self.now)
    }

    pub fn change(&mut self, work: impl Fn(&mut Session<'_>) -> Result<(), Refusal>) -> Result<(), Refusal> {
        let is_wanted = |own: &TestPayer| {
            let mut session = Session::new(own.in_memory.clone(), own.around(&own.terms));
            work(&mut session).is_err_and(|refusal| refusal.reason == Reason::ResourceExhausted)
        };
        if !self.in_memory.pages.is_empty() && is_wanted(self) {
            self.recall();
        }
        self.change_both(&work)?;
        if self.in_memory.queued[Queue::Recall as usize].is_some() {
            self.recall();
        }
        Ok(())
    }

    fn around<'a>(&'a self, terms: &'a [PaymentTerms]) -> Surroundings<'a> {
        let (name, clock) = (&self.name, PayerClock { now: self.now, shift: 0 });
        Surroundings { name, home: (Slot(7), 3), terms, currency: euro(), clock, cluster: 1 }
    }

    fn recall(&mut self) {
        let (pages, mut stored) = (self.in_memory.pages.clone(), StoredPayments::default());
        self.pages.iter().filter(|own| pages.contains(&own.0)).for_each(|own| stored.append(own.1.clone()));
        let recall = PayerAction::Recall { pages, stored };
        self.change_both(&|session| session.act(&recall)).unwrap();
        assert_eq!(self.in_memory.payments, self.payer.payments);
        assert_eq!(self.in_memory.ledger, self.payer.ledger);
    }

    fn change_both(&mut self, work: &dyn Fn(&mut Session<'_>) -> Result<(), Refusal>) -> Result<(), Refusal> {
        // Nothing of a newcomer leaves memory.
        let mut for_ever = self.terms.clone();
        let rule = NewcomerRule { within: Days(u16::MAX), may_owe: Money::ZERO };
        for_ever.iter_mut().take(1).for_each(|own| own.newcomer = Some(rule));
        let mut whole = Session::new(self.payer.clone(), self.around(&for_ever));
        let result = work(&mut whole);
        let (payer, events) = if result.is_ok() { whole.finish() } else { Default::default() };
        if self.has_pages {
            let mut paged = Session::new(self.in_memory.clone(), self.around(&self.terms));
            assert_eq!(work(&mut paged), result);
            result.clone()?;
            let page = PageId(self.today(), self.pages.len() as u32);
            let ((in_memory, told), stored) = paged.finish_storing(page);
            assert_eq!(told, events, "{payer:#?}");
            assert!(in_memory.stores_on(&self.terms, self.today()).is_none_or(|day| day > self.today()));
            assert_eq!(in_memory.clone().pack().as_packed().pages(), in_memory.pages);
            self.pages.extend(stored.map(|stored| (page, stored)));
            self.in_memory = in_memory;
        }
        result?;
        self.payer = payer;

        let name = &self.name;
        let packed = self.payer.clone().pack();
        let packed = packed.as_packed();
        assert_eq!(PackedPayer::read(packed.bytes), Ok(packed));
        let Payer { terms, instruments, holds, steps, purchase, .. } = self.payer.clone();
        assert_eq!(packed.without_history(), Payer { terms, instruments, holds, steps, purchase, ..Payer::default() });
        assert_eq!((&packed.unpack(), packed.queued()), (&self.payer, self.payer.queued));
        for kind in events {
            let event = Event { at: self.now, customer: Some(name.clone()), payer: Some(name.clone()), kind };
            if let Some(entry) = event.journal_entry() {
                *self.journal.entry((entry.debit, entry.currency)).or_default() += entry.amount.0;
                *self.journal.entry((entry.credit, entry.currency)).or_default() -= entry.amount.0;
            }
            self.events.push(event);
        }
        self.check();
        Ok(())
    }

    pub fn act(&mut self, action: &PayerAction) -> Result<(), Refusal> {
        self.change(|session| session.act(action))
    }

    pub fn book(&mut self, (payable, currency): (Money, Currency), due: Day, refunds: Option<u64>) {
        self.bills += 1;
        let (number, day, cycle) = (self.bills, self.today(), self.now.cycle());
        self.issue(BookedBill { number, cycle, payable, currency, day, due, reverses: refunds.map(Reversal::Bill) });
    }

    pub fn issue(&mut self, bill: BookedBill) {
        let BookedBill { number, cycle, payable, currency, due, .. } = bill;
        let book = |session: &mut Session<'_>| {
            session.events.push(EventKind::BillIssued {
                number,
                cycle,
                kind: "".into(),
                payable,
                currency,
                due: Some(due),
            });
            session.book(bill.clone());
            Ok(())
        };
        self.change(book).unwrap();
    }

    pub fn bill(&mut self, payable: &str, due: &str) {
        self.book((money(payable), euro()), day(due), None);
    }

    pub fn refund(&mut self, amount: &str, of: u64) {
        self.book((-money(amount), euro()), self.today(), Some(of));
    }

    pub fn transfer(&mut self, amount: &str, items: &[&str]) {
        let (reference, amount) = (format!("r{}", self.events.len()).as_str().into(), (money(amount), None));
        self.act(&PayerAction::Receive { reference, route: Route::Bank, amount, items: names(items) }).unwrap();
    }

    pub fn pay_back(&mut self, reference: &str, amount: Option<&str>) -> Result<(), Refusal> {
        let (reference, amount) = (reference.into(), amount.map(money));
        self.act(&PayerAction::PayBack { reference, amount, currency: None, by_hand: None })
    }

    /// Lets time pass as a leader does: it looks only when the payer says that it should.
    pub fn until(&mut self, last: Day) {
        while let Some(at) = self.payer.queued[Queue::Look as usize].filter(|at| *at <= last.start()) {
            self.now = self.now.max(at);
            self.look();
            assert!(self.payer.queued[Queue::Look as usize].is_none_or(|next| next > self.now), "{:#?}", self.payer);
        }
        self.now = self.now.max(last.start());
    }

    pub fn go(&mut self, last: &str) {
        self.until(day(last));
    }

    pub fn look(&mut self) {
        let look = |session: &mut Session<'_>| {
            session.look();
            Ok(())
        };
        self.change(look).unwrap();
    }

    /// Lets all that is planned leave, by provider or bank.
    pub fn send(&mut self) {
        let is_ready = |own: &&Payment| (own.state, own.route) == (PaymentState::Planned, Route::Provider);
        for id in self.payer.payments.iter().filter(is_ready).map(|own| own.id).collect::<Vec<_>>() {
            self.act(&PayerAction::Begin { id }).unwrap();
        }
        for direction in [Direction::In, Direction::Out] {
            self.change(|session| Ok(_ = session.file("f", direction, Timestamp::END, 100))).unwrap();
        }
    }

    pub fn tell(&mut self, payment: usize, outcome: NoticeKind, fee: &str) {
        let (id, notice) = (self.payer.payments[payment].id, Notice { fee: Some(money(fee)), ..Notice::of(outcome) });
        self.act(&PayerAction::Report { id, notice, by_hand: false }).unwrap();
    }

    /// The same as a person's word.
    pub fn report(&mut self, payment: usize, outcome: NoticeKind, fee: Option<&str>) {
        let (id, notice) = (self.payer.payments[payment].id, Notice { fee: fee.map(money), ..Notice::of(outcome) });
        self.act(&PayerAction::Report { id, notice, by_hand: true }).unwrap();
    }

    /// The same as an entry of a statement, with the code of a return.
    pub fn show(&mut self, payment: usize, amount: &str, code: Option<&str>) {
        let (id, entry) = (self.payer.payments[payment].id, format!("e{payment}{amount}").into());
        let (amount, return_code) = ((money(amount), euro()), code.map(Into::into));
        self.act(&PayerAction::BankNotice { id, entry, amount, return_code, fee: Money::ZERO }).unwrap();
    }

    pub fn last(&self) -> usize {
        self.payer.payments.len() - 1
    }

    /// What is open and free, as `0001 120, free 30`.
    pub fn open(&self) -> String {
        let open = self.payer.ledger.open(euro()).map(|item| {
            let name = item.key.name(&self.name).replace("acme-", "");
            format!("{name} {}{}", item.rest, if item.is_contested { " contested" } else { "" })
        });
        let free =
            Some(self.payer.ledger.free(euro())).filter(|free| !free.is_zero()).map(|free| format!("free {free}"));
        open.chain(free).collect::<Vec<_>>().join(", ")
    }

    /// The kinds of what needs a person today.
    pub fn tasks(&self) -> Vec<&'static str> {
        let all = self.payer.tasks(self.payer.terms_of(&self.terms), self.today());
        all.iter().filter(|task| task.0 <= self.today()).map(|task| task.1.words(&self.name).0).collect()
    }

    pub fn account(&self, name: &'static str) -> String {
        Money(self.journal.get(&(name, euro())).copied().unwrap_or(0)).to_string()
    }

    /// The steps that were told, as `10-05 reminded`.
    pub fn steps(&self) -> Vec<String> {
        let step = |event: &Event| match &event.kind {
            EventKind::Step { step, .. } => Some(format!("{} {step}", &Day::of(event.at).to_string()[5..])),
            _ => None,
        };
        self.events.iter().filter_map(step).collect()
    }

    fn check(&self) {
        let Payer { ledger, payments, .. } = &self.payer;
        let all = || format!("{:#?}", self.payer);
        for item in ledger.items() {
            let is_within =
                item.rest.0 >= 0 && item.written_off.0 >= 0 && item.rest.0 + item.written_off.0 <= item.amount.0;
            assert!(is_within, "a rest lies outside its item: {}", all());
            if let ItemKey::Payment(_) = item.key {
                assert_eq!(total(item.matches.iter().map(|own| own.1)).0 + item.rest.0, item.amount.0, "{}", all());
            }
        }
        for ((_, currency), sum) in self.journal.iter().filter(|((account, _), _)| *account == RECEIVABLE) {
            assert_eq!(ledger.balance(*currency).0, *sum, "the balance is not that of the journal: {}", all());
            let mut items = ledger.items().iter().filter(|item| item.currency == *currency);
            let owes = items.any(|item| (item.is_open() && !item.is_contested) || !item.written_off.is_zero());
            assert!(!owes || self.payer.spare(*currency).is_zero(), "it owes and has spare money: {}", all());
        }
        for source in payments {
            let has_gone = |own: &&Payment| own.state.is_under_way() || own.state == PaymentState::Received;
            let back: Vec<&Payment> =
                payments.iter().filter(|own| own.of == Some(source.id)).filter(has_gone).collect();

            // Each payback is planned first. After it has left, the world decides: one that was refused may arrive.
            if back.iter().any(|own| own.state == PaymentState::Planned) {
                let sum = total(back.iter().map(|own| own.amount));
                assert!(sum <= source.amount, "more goes back than came: {}", all());
                assert_eq!(source.state, PaymentState::Received, "money goes back that has not come: {}", all());
            }
        }
        assert!(self.payer.under_way().windows(2).all(|two| two[0] != two[1]), "an item is in two payments: {}", all());
    }
}
