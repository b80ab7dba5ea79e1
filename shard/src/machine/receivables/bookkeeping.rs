//! The books in the machine: bills are booked by the entry that issues them, and commands change payers, feed and
//! watches. The rules are those of `books`; what is due and what readers ask is in [`super::books_query`].

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::Message;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, Currency};
use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::rules::{Feature, supports};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::parties::party::{BillToDocument, PAYMENT_DAYS_DEFAULT};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::{PaymentId, Reversal};
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_ledger::notify::feed::FeedEntry;
use reckoner_ledger::payer::{PackedPayer, Payer, Queue, WaitingPurchase};
use reckoner_ledger::sales::payer_sales::PayerSales;
use reckoner_ledger::session::{BookedBill, PayerClock, Session, Surroundings};
use reckoner_ledger::storage::payer_table::PayerKey;
use reckoner_ledger::storage::slot_books::{PlainItems, SlotBooks};
use reckoner_rating::invoicing::cycle::{Inputs, IssuedBill};
use reckoner_rating::invoicing::kind::Kind;
use reckoner_rating::sales::Sale;

use crate::machine::command::{Done, Effect};
use crate::machine::encoding::wire_pages::HistoryPage;
use crate::machine::invoicing::contents::emit;
use crate::machine::invoicing::history::payments_page;
use crate::machine::record::customer::Customer;
use crate::machine::state::{Blobs, CatalogueVersion, ContractVersion, SlotData, State, governing, unknown_root};

/// Payers of one look, which takes about a millisecond.
const LOOK_PAYERS_MAX: usize = 256;

/// What the books of a shard depend on beside their slot.
#[derive(Clone, Copy)]
pub(in crate::machine) struct Bookkeeper<'a> {
    pub catalogues: &'a BTreeMap<CatalogueName, Vec<CatalogueVersion>>,
    pub blobs: &'a dyn Blobs,
    pub now: Timestamp,
    pub cluster: u128,
    pub machine: u32,
}

/// The bills of one hierarchy that an entry has issued.
pub(in crate::machine) struct NewBills {
    pub root: u32,
    pub cycle: CycleId,
    pub inputs: Inputs,
    /// Each with its kind, its amount payable, and what it takes back.
    pub bills: Vec<(IssuedBill, Kind, Money, Option<Reversal>)>,
    /// Each with the position of its bill, in order.
    pub sales: Vec<(u32, Sale)>,
}

/// A closing bill that is booked with its page.
pub(in crate::machine) struct NewPlainBill {
    pub root: u32,
    pub number: u32,
    pub payable: Money,
    pub currency: Currency,
    pub payment_days: u32,
    pub reverses: Option<Reversal>,
    pub sales: Vec<Sale>,
}

pub(super) type BillWithSales = (BookedBill, Vec<Sale>);

impl Blobs for BTreeMap<Hash, Arc<Catalogue>> {
    fn catalogue(&self, hash: &Hash) -> Option<Arc<Catalogue>> {
        self.get(hash).cloned()
    }
}

impl SlotData {
    pub(in crate::machine) fn books_mut(&mut self) -> &mut SlotBooks {
        Arc::make_mut(&mut self.books)
    }
}

impl Bookkeeper<'_> {
    /// The version of a customer's catalogue whose terms hold now.
    pub fn catalogue(&self, data: &SlotData, root: u32) -> Option<Arc<Catalogue>> {
        self.blobs.catalogue(self.version(data, root, self.now.cycle())?)
    }

    /// The hash of the version whose terms hold for a customer in a cycle.
    fn version(&self, data: &SlotData, root: u32, cycle: CycleId) -> Option<&Hash> {
        let root = &data.roots[root];
        let versions = self.catalogues.get(&data.catalogues[usize::from(root.catalogue())])?;
        Some(&governing(versions, root.name(), cycle).or(versions.first())?.hash)
    }

    /// The same within the machine, which has every version.
    pub(super) fn own_catalogue(&self, data: &SlotData, root: u32) -> Arc<Catalogue> {
        self.catalogue(data, root).expect("every version in use was loaded")
    }

    /// Another whenever the terms of any customer of the slot may be.
    pub fn terms_mark(&self, data: &SlotData) -> u64 {
        let versions = data.catalogues.iter().filter_map(|name| self.catalogues.get(name)).flatten();
        let cycle = self.now.cycle();
        versions.filter(|own| own.effective <= cycle).fold(0, |mark, own| mark.wrapping_add(own.version))
    }

    pub fn clock(&self, root: &Customer) -> PayerClock {
        PayerClock { now: self.now, shift: root.calendar().local(self.now).0.saturating_sub(self.now.0) }
    }

    /// Begins a change of a payer. One without books so far brings the bills that it got as a plain customer.
    pub fn session<'s>(&self, data: &SlotData, key: &'s PayerKey, catalogue: &'s Catalogue) -> Session<'s> {
        let (root, terms, currency) = (&data.roots[key.0], &catalogue.terms[..], catalogue.currency);
        let (home, clock) = ((data.slot, key.0), self.clock(root));
        let around = Surroundings { name: &key.1, home, terms, currency, clock, cluster: self.cluster };
        let known = data.books.payer(key);
        let mut session =
            Session::new(known.map(PackedPayer::unpack).unwrap_or_default(), around).with_machine(self.machine);
        if known.is_none() && key.1 == *root.name() {
            data.books.plain_bills_of(key.0).for_each(|bill| session.book(bill));
        }
        session
    }

    /// Ends a change of a payer and tells the feed. Answers whether the payer is different.
    fn commit(&self, data: &mut SlotData, key: &PayerKey, end: (Payer, Vec<EventKind>)) -> bool {
        self.commit_with(data, key, end, data.books.sales.of_payer(key), None)
    }

    /// The same with the payer's sales as the change has left them. Whatever has changed the ledger, their collected
    /// parts follow here.
    pub(super) fn commit_with(
        &self,
        data: &mut SlotData,
        key: &PayerKey,
        (payer, events): (Payer, Vec<EventKind>),
        mut sales: PayerSales,
        value_date: Option<Day>,
    ) -> bool {
        let has_sales = !sales.is_empty();
        let changes = sales.collect(Some(&payer.ledger), Day::of(self.now));
        let (is_empty, packed) = (payer == Payer::default(), payer.pack());
        let packed = packed.as_packed();
        if events.is_empty() && changes.is_empty() && data.books.payer(key).map_or(is_empty, |known| known == packed) {
            return false;
        }

        let (customer, mark) = (data.roots[key.0].name().clone(), self.terms_mark(data));
        let books = data.books_mut();
        if !books.has_payers() {
            books.terms_mark = mark;
        }
        let is_known = |kind: &EventKind| {
            supports(self.machine, Feature::DatedLedger) || !matches!(kind, EventKind::BillChanged { .. })
        };
        for kind in events.into_iter().filter(is_known) {
            let event = Event { at: self.now, customer: Some(customer.clone()), payer: Some(key.1.clone()), kind };
            books.feed.push(&match value_date {
                Some(day) => FeedEntry::DatedEvent(event, day),
                None => FeedEntry::Event(event),
            });
        }
        books.put_payer(key.clone(), packed);
        if has_sales {
            books.put_sales((&customer, key), &sales, changes, self.now);
        }
        true
    }

    /// Makes a change of a payer that cannot be refused.
    pub(in crate::machine) fn update(&self, data: &mut SlotData, key: &PayerKey, work: impl FnOnce(&mut Session<'_>)) {
        let catalogue = self.own_catalogue(data, key.0);
        let mut session = self.session(data, key, &catalogue);
        work(&mut session);
        self.commit(data, key, session.finish());
    }

    /// Tells the feed of a hierarchy's bills, and books them. They are due on the day that they print. Shadow
    /// bills leave no trace here.
    pub fn book(&self, data: &mut SlotData, new: NewBills) {
        let NewBills { root, cycle, inputs, bills, sales } = new;
        let mut sales = sales.into_iter().peekable();
        if inputs.is_shadow {
            return;
        }
        let (customer, mut parties) = (data.roots[root].name().clone(), None);
        let outside = self.payer_outside_ledger(data, root, &bills);
        // The credit notes of a void are booked together with the new bill, or their money would settle other bills.
        let mut void: Option<(PayerKey, Vec<BillWithSales>)> = None;
        for (at, (IssuedBill { payer, currency, number, issued_at, .. }, kind, payable, reverses)) in (0..).zip(bills) {
            let sales: Vec<Sale> = std::iter::from_fn(|| sales.next_if(|own| own.0 == at)).map(|own| own.1).collect();
            let (key, day) = ((root, payer), Day::of(data.roots[root].calendar().local(issued_at)));
            let due = (outside.as_ref() != Some(&key.1)
                && self.is_booked(data, &key, (payable, &sales), self.catalogue(data, root).as_deref()))
            .then(|| {
                let parties = parties.get_or_insert_with(|| parties_of(data, root, &inputs));
                day.plus(self.payment_days(parties, &key.1, &inputs) as i32)
            });
            let event = EventKind::BillIssued { number, cycle, kind: kind.name().into(), payable, currency, due };
            data.books_mut().tell(self.now, Some(&customer), Some(&key.1), event);
            let Some(due) = due else { continue };
            let bill = (BookedBill { number, cycle, payable, currency, day, due, reverses }, sales);
            match void.take_if(|(payer, _)| *payer == key && kind != Kind::Void) {
                Some((_, notes)) => self.book_void(data, &key, notes, Some(bill)),
                None if kind == Kind::Void => void.get_or_insert((key.clone(), Vec::new())).1.push(bill),
                None => self.book_one(data, &key, bill),
            }
            // Credits can outweigh a paid purchase on its bill. No later bill would then claim its money.
            if payable < Money::ZERO
                && !matches!(kind, Kind::Refund | Kind::Void)
                && supports(self.machine, Feature::DatedLedger)
            {
                self.update(data, &key, |session| session.release_advances(cycle));
            }
        }
        if let Some((key, notes)) = void {
            self.book_void(data, &key, notes, None);
        }
    }

    /// The bill of a close, if [`Bookkeeper::book_plain`] may book it: it is the only one, and its payer has no books.
    pub fn bookable_with_page(&self, data: &SlotData, new: &NewBills) -> Option<NewPlainBill> {
        let ([(bill, _, payable, None)], customer) = (&new.bills[..], &data.roots[new.root]) else { return None };
        let is_simple = bill.payer == *customer.name()
            && bill.issued_at == self.now
            && *payable >= Money::ZERO
            && customer.calendar().is_default()
            && !new.inputs.is_shadow
            && data.books.payer(&(new.root, bill.payer.clone())).is_none();
        let (number, currency) = (u32::try_from(bill.number).ok().filter(|_| is_simple)?, bill.currency);
        let payment_days = self.payment_days(&parties_of(data, new.root, &new.inputs), &bill.payer, &new.inputs);
        let sales = new.sales.iter().map(|(_, sale)| sale.clone()).collect();
        Some(NewPlainBill { root: new.root, number, payable: *payable, currency, payment_days, reverses: None, sales })
    }

    fn payment_days(&self, parties: &[BillToDocument], payer: &AccountId, inputs: &Inputs) -> u32 {
        let agreed = BillToDocument::of(parties, payer).and_then(|party| party.payment_days);
        let of_issuer = || self.blobs.catalogue(&inputs.catalogue_hash).map(|catalogue| catalogue.payment_days);
        agreed.or_else(of_issuer).unwrap_or(PAYMENT_DAYS_DEFAULT)
    }

    /// Books the closing bills of a page, with one entry of the feed. A customer without books gets
    /// none for that.
    pub fn book_plain(&self, data: &mut SlotData, (cycle, page): (CycleId, Hash), bills: &[NewPlainBill]) {
        let (day, mark) = (Day::of(self.now), self.terms_mark(data));
        let (mut dues, mut with_books) = (Vec::<(u32, Option<Day>)>::new(), Vec::new());
        let (mut ranges, mut with_sales) = (Vec::<PlainItems>::new(), Vec::new());
        let (this_cycle, mut shared, mut catalogue, mut decimals) = (self.now.cycle(), None, None, 0);
        for NewPlainBill { root, number, payable, currency, payment_days, reverses, sales } in bills {
            // Nearly every bill has the terms and the currency of the one before.
            let version = self.version(data, *root, this_cycle);
            if shared.replace((version, currency)) != Some((version, currency)) {
                (catalogue, decimals) = (version.and_then(|hash| self.blobs.catalogue(hash)), currency.minor_unit());
            }

            let key = (*root, data.roots[*root].name().clone());
            let due = self
                .is_booked(data, &key, (*payable, sales), catalogue.as_deref())
                .then(|| day.plus(*payment_days as i32));
            match dues.last_mut().filter(|run| run.1 == due) {
                Some(run) => run.0 += 1,
                None => dues.push((1, due)),
            }

            let Some(due) = due.filter(|_| !payable.is_zero() || reverses.is_some() || !sales.is_empty()) else {
                continue;
            };
            let needs_no_books = |_: &i64| {
                reverses.is_none()
                    && sales.iter().all(|own| own.amount > Money::ZERO)
                    && data.books.payer(&key).is_none()
            };
            let booked = || {
                let (number, payable, currency, reverses) = ((*number).into(), *payable, *currency, reverses.clone());
                BookedBill { number, cycle, payable, currency, day, due, reverses }
            };
            let Some(minor) = PlainItems::minor(*payable, decimals).filter(needs_no_books) else {
                with_books.push((key, (booked(), sales.clone())));
                continue;
            };
            with_sales.extend((!sales.is_empty()).then(|| (key, booked(), sales)));
            let look_at = catalogue.as_deref().and_then(|own| first_step_at(own, due));
            let is_same = |own: &PlainItems| (own.currency, own.due, own.look_at) == (*currency, due, look_at);
            let at = ranges.iter().position(is_same).unwrap_or_else(|| {
                ranges.push(PlainItems { cycle, currency: *currency, day, due, look_at, bills: Arc::default() });
                ranges.len() - 1
            });
            Arc::make_mut(&mut ranges[at].bills).push((*root, *number, minor));
        }

        if !dues.is_empty() {
            data.books_mut().feed.push(&FeedEntry::PlainBills { at: self.now, cycle, page, dues });
        }
        if !ranges.is_empty() {
            let books = data.books_mut();
            books.terms_mark = if books.has_payers() { books.terms_mark } else { mark };
            ranges.iter_mut().for_each(|own| Arc::make_mut(&mut own.bills).shrink_to_fit());
            Arc::make_mut(&mut books.plain).extend(ranges);
        }
        for (key, bill, own) in with_sales {
            let mut sales = data.books.sales.of_payer(&key);
            sales.add(&bill, own, &Payer::default());
            let changes = sales.collect(None, day);
            data.books_mut().put_sales((&key.1, &key), &sales, changes, self.now);
        }
        with_books.into_iter().for_each(|(key, bill)| self.book_one(data, &key, bill));
    }

    /// Whether [`SlotAction::Look`] has anything to do.
    pub fn is_look_due(&self, data: &SlotData) -> bool {
        let books = &data.books;
        let is_due = || {
            books.queued(Queue::Look, self.now).next().is_some()
                || books.plain.iter().any(|items| items.look_at.is_some_and(|at| at <= self.now))
                || books.reviewed.is_some()
                || books.terms_mark != self.terms_mark(data)
        };
        books.feed.is_full() || (books.has_payers() && is_due())
    }

    fn look(&self, data: &mut SlotData, effects: &mut Vec<Effect>) {
        self.review(data);

        // Overdue bills of plain customers give them books, since a step is something to remember.
        let due = data.books.plain.iter().position(|items| items.look_at.is_some_and(|at| at <= self.now));
        if let Some(at) = due {
            let bills = data.books.plain[at].bills.clone();
            let rest = bills.len().saturating_sub(LOOK_PAYERS_MAX);
            for (root, ..) in &bills[rest..] {
                self.update(data, &(*root, data.roots[*root].name().clone()), |session| session.look());
            }
            let plain = Arc::make_mut(&mut data.books_mut().plain);
            plain[at].bills = Arc::new(bills[..rest].to_vec());
            plain.retain(|items| !items.bills.is_empty());
        }

        let due: Vec<PayerKey> = data.books.queued(Queue::Look, self.now).take(LOOK_PAYERS_MAX).cloned().collect();
        let (page, mut leaving) = (data.books.next_page(Day::of(self.now)), Vec::new());
        for key in due {
            let catalogue = self.own_catalogue(data, key.0);
            let mut session = self.session(data, &key, &catalogue);
            session.look();
            let (end, stored) = session.finish_storing(page);
            self.commit(data, &key, end);
            leaving.extend(stored.map(|stored| (key, stored)));
        }

        // Old payments and a full tail of the feed leave memory.
        let (slot, cycle) = (data.slot, self.now.cycle());
        if !leaving.is_empty() {
            data.books_mut().add_page(page, emit(slot, cycle, payments_page(&leaving), effects));
        }
        if data.books.feed.is_full() {
            let store =
                |events| emit(slot, cycle, HistoryPage { events, ..Default::default() }.encode_to_vec(), effects);
            data.books_mut().feed.turn_page(self.now, store);
        }
    }

    /// Queues some payers anew where other terms may hold now, and goes on with the next look.
    fn review(&self, data: &mut SlotData) {
        let mark = self.terms_mark(data);
        let is_new = data.books.terms_mark != mark && data.books.has_payers();
        if is_new {
            let again = |own: &PlainItems| {
                let catalogues = own.bills.iter().filter_map(|bill| self.catalogue(data, bill.0));
                let look_at = catalogues.filter_map(|catalogue| first_step_at(&catalogue, own.due)).min();
                PlainItems { look_at, ..own.clone() }
            };
            let plain = Arc::new(data.books.plain.iter().map(again).collect());
            let books = data.books_mut();
            (books.plain, books.terms_mark, books.reviewed) = (plain, mark, None);
        }
        if is_new || data.books.reviewed.is_some() {
            let keys = data.books.payers(data.books.reviewed.as_ref()).map(|(key, _)| key.clone());
            let mut keys: Vec<PayerKey> = keys.take(LOOK_PAYERS_MAX).collect();
            keys.iter().for_each(|key| self.update(data, key, |_| ()));
            data.books_mut().reviewed = if keys.len() == LOOK_PAYERS_MAX { keys.pop() } else { None };
        }
    }

    /// A purchase that the action has paid for goes to `paid`, with its payer.
    fn act(
        &self,
        data: &mut SlotData,
        key: &PayerKey,
        action: &PayerAction,
        paid: &mut Option<(PayerKey, WaitingPurchase)>,
    ) -> Result<bool, Refusal> {
        let (root, payer) = (&data.roots[key.0], &key.1);
        root.check_not_halted()?;
        check_payer(data, key)?;
        if !self.keeps_books(data, key, self.catalogue(data, key.0).as_deref()) {
            let catalogue = &data.catalogues[usize::from(root.catalogue())];
            let detail = format!(
                "payer '{payer}' has no receivables ledger, because catalogue {catalogue} has no collection policy in \
                 effect; add a policy under `terms` in the catalogue"
            );
            return Err(Refusal::new(Reason::NotFound, detail));
        }
        if let PayerAction::Buy(own) = action {
            self.check_purchase(&root.row(), own)?;
        }

        let catalogue = self.own_catalogue(data, key.0);
        let mut session = self.session(data, key, &catalogue);
        session.act(action)?;
        *paid = session.take_paid_purchase(root.calendar()).map(|paid| (key.clone(), paid));
        let (end, value_date) =
            (session.finish(), action.value_date().filter(|_| supports(self.machine, Feature::DatedLedger)));
        Ok(self.commit_with(data, key, end, data.books.sales.of_payer(key), value_date))
    }
}

/// Refuses an account that has no books and pays for nothing in that hierarchy.
pub(super) fn check_payer(data: &SlotData, key: &PayerKey) -> Result<(), Refusal> {
    let (root, payer) = (&data.roots[key.0], &key.1);
    if root.has_payer(payer) || data.books.payer(key).is_some() {
        return Ok(());
    }
    let detail =
        format!("account '{payer}' is not a payer of customer '{}'; specify one of the customer's payers", root.name());
    Err(Refusal::new(Reason::UnknownAccount, detail))
}

fn parties_of(data: &SlotData, root: u32, inputs: &Inputs) -> Vec<BillToDocument> {
    let contracts = &data.roots[root].row().contracts;
    let contract = contracts.iter().find(|own| inputs.contract.is_some_and(|(_, hash)| hash == own.hash));
    contract.map(ContractVersion::bill_to).unwrap_or_default()
}

/// The days to pay that a contract gives a payer.
pub(in crate::machine) fn payment_days_in(contract: &ContractVersion, payer: &AccountId) -> Option<u32> {
    BillToDocument::of(&contract.bill_to(), payer)?.payment_days
}

/// The payer that has a payment, or else the one with the account that a bank file names for it.
fn payer_of(data: &SlotData, id: PaymentId, action: &PayerAction) -> Result<PayerKey, Refusal> {
    let has_account = |payer: &PackedPayer<'_>| {
        let PayerAction::TakeIn { payment, .. } = action else { return false };
        let mut named = payment.instrument.iter().map(|(_, means)| means);
        named.any(|means| {
            payer.without_history().instruments.iter().any(|instrument| instrument.means.is_of_same_account(means))
        })
    };
    let payers = || data.books.payers_of(id.home().1);
    let mut by_account = payers().filter(|(_, payer)| has_account(payer));
    let found = payers().find(|(_, payer)| payer.has_payment(id));
    if found.is_none() && payers().any(|(_, payer)| !payer.pages().is_empty()) {
        return Err(Refusal::new(
            Reason::ResourceExhausted,
            format!("payment {id} is not in memory and may have to be loaded from the archive; try again"),
        ));
    }
    let found = found.or_else(|| by_account.next().filter(|_| by_account.next().is_none()));
    let missing = || {
        Refusal::new(
            Reason::NotFound,
            format!("no payer was found for payment {id} or for its bank account in the bank file"),
        )
    };
    found.map(|(key, _)| key.clone()).ok_or_else(missing)
}

impl State {
    pub(in crate::machine) fn change_books(
        &mut self,
        command: &BooksCommand,
        generation: u32,
        effects: &mut Vec<Effect>,
    ) -> Result<Done, Refusal> {
        self.check_owned(command.slot)?;
        if let SlotAction::Total { listing, action } = &command.action {
            return self.change_total(command.slot, (listing, action), generation);
        }
        if let SlotAction::SubscriptionEvents { root } = &command.action {
            return self.raise_due_subscription_events(root);
        }
        if let SlotAction::Expiries { root, after, until, events } = &command.action {
            return self.raise_expiry_events(root, (*after, *until), events);
        }
        if matches!(command.action, SlotAction::RecordEntry { .. }) {
            self.slot_mut(command.slot, generation)?;
        }
        let (catalogues, blobs, now) = (&*self.catalogues, &self.compiled, self.stamp);
        let keeper = Bookkeeper { catalogues, blobs, now, cluster: command.cluster, machine: self.machine };
        let Some(live) = self.slots[usize::from(command.slot.0)].as_mut() else {
            return match (&command.action, command.root()) {
                (_, Some(root)) => Err(unknown_root(root)),
                (SlotAction::Look | SlotAction::File { .. } | SlotAction::Restored { .. }, _) => Ok(Done::Unchanged),
                _ => {
                    Err(Refusal::new(Reason::NotFound, "the payment, bank entry or event does not exist; check the id"))
                }
            };
        };
        live.thaw();
        let data = &mut live.data;
        let root = command.root().map(|root| data.root_number(root)).transpose()?.unwrap_or_default();

        let mut paid = None;
        let is_changed = match &command.action {
            SlotAction::Look => keeper.is_look_due(data).then(|| keeper.look(data, effects)).is_some(),
            SlotAction::Payer { root: name, action: PayerAction::PutInstrument { .. }, .. }
                if supports(keeper.machine, Feature::CompleteOffboarding) && data.is_erased(root) =>
            {
                let detail =
                    format!("customer '{name}' was erased, so it takes no payment method; create a new customer");
                return Err(Refusal::new(Reason::VersionConflict, detail));
            }
            SlotAction::Payer { payer, action, .. } => keeper.act(data, &(root, payer.clone()), action, &mut paid)?,
            SlotAction::OfPayment { id, action } => {
                keeper.act(data, &payer_of(data, *id, action)?, action, &mut paid)?
            }
            SlotAction::DryRun { id, action } => {
                let key = payer_of(data, *id, action)?;
                data.roots[key.0].check_not_halted()?;
                keeper.session(data, &key, &keeper.own_catalogue(data, key.0)).act(action).map(|()| false)?
            }
            SlotAction::File { name, direction, planned_before, most } => {
                let mut count = 0;
                for key in data.books.queued(Queue::BankFile, *planned_before).cloned().collect::<Vec<PayerKey>>() {
                    keeper.update(data, &key, |own| count += own.file(name, *direction, *planned_before, most - count));
                    if count == *most {
                        break;
                    }
                }
                return Ok(Done::Count(count));
            }

            // These concern the bank, the feed and live usage.
            SlotAction::FindEntry { id, statement } => {
                return Ok(Done::Count(u32::from(data.books.entry(id)?.statement == *statement)));
            }
            SlotAction::RecordEntry { entry, apart } => data.books_mut().record_entry(entry, apart, now)?,
            SlotAction::PlaceEntry { id, placement, by_hand } => {
                data.books_mut().place_entry(id, placement.as_ref(), *by_hand)?
            }
            SlotAction::LeaveEntry { id } => data.books_mut().leave_entry(id)?,
            SlotAction::FinishEntry { id } => data.books_mut().finish_entry(id, now)?,
            SlotAction::UndoEntry { id, placement, step } => data.books_mut().undo_entry(id, placement, *step, now)?,
            SlotAction::Deliver { endpoint, after, progress, endpoints } => {
                data.books_mut().feed.advance(*endpoint, *after, progress, endpoints)
            }
            SlotAction::Replay { from, .. } if !(1..=data.books.feed.last).contains(from) => {
                let detail = format!(
                    "the event does not exist; the event feed of slot {} has events 1 to {}",
                    data.slot, data.books.feed.last
                );
                return Err(Refusal::new(Reason::NotFound, detail));
            }
            SlotAction::Replay { endpoint, from } => {
                data.books_mut().feed.replay(*endpoint, *from);
                true
            }
            SlotAction::Restored { at } => data.books_mut().note_restore(*at, now),
            SlotAction::Total { .. } | SlotAction::SubscriptionEvents { .. } | SlotAction::Expiries { .. } => {
                unreachable!("it is handled above")
            }
            SlotAction::Watch { name, rule, .. } => keeper.watch(data, root, name, rule.as_ref())?,
            SlotAction::Observe { name, reading, .. } => keeper.observe(data, root, name, reading),
            SlotAction::DismissUnpriced { cycle, .. } => data.set_unpriced((root, *cycle), 0, now),
            SlotAction::Mail { number, failure } => data.books_mut().failed_mail.set(*number, failure.as_ref()),
            SlotAction::AddRevenue { after, until, rows } => data.books_mut().revenue.add((*after, *until), rows),
        };

        let is_bought = paid.is_some() && matches!(command.action, Payer { action: PayerAction::Buy(_), .. });
        paid.into_iter().for_each(|(key, paid)| self.make_purchase(command, &key, &paid, effects));
        use SlotAction::{Payer, Replay, Watch};
        if is_changed && matches!(command.action, Payer { .. } | Replay { .. } | Watch { .. }) {
            effects.push(Effect::BooksChanged);
        }
        Ok(match () {
            () if is_bought => Done::Bought,
            () if is_changed => Done::Changed,
            () => Done::Unchanged,
        })
    }

    /// Tells the feed of a customer's slot, which has just been written to.
    pub(in crate::machine) fn tell(&mut self, root: &AccountId, kind: EventKind) {
        if let Some(live) = self.slots[usize::from(reckoner_core::placement::slot_of(root.as_str()).0)].as_mut() {
            live.data.books_mut().tell(self.stamp, Some(root), None, kind);
        }
    }
}

/// When the first step may be due for a bill of a customer without books.
fn first_step_at(catalogue: &Catalogue, due: Day) -> Option<Timestamp> {
    Some(due.plus(catalogue.terms.first()?.steps.first()?.after.0).start())
}
