//! A payer's items, and which of them settle which. Matching moves no money: the balance is the same however items are
//! matched. When to match, and what is under way, is the session's.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use reckoner_core::base::id::{AccountId, BadId, Currency, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::CycleId;
use reckoner_rating::body::bill::bill_number;
use serde::{Deserialize, Serialize};

use crate::day::Day;

/// Items of one payer beyond which none is added by hand. A bill is booked whatever their number.
pub const ITEMS_MAX: usize = 10_000;

/// Settled items and payments that have ended stay for so many days. A debtor may claim a debit back for 13 months,
/// the banks then have 30 days to inquire, and the return needs some more to reach a statement.
pub const MEMORY_DAYS: i32 = 450;

/// The id of a payment everywhere: 12 bits of its slot, 24 of its customer's number there, and 92 of a hash. So a bank
/// that repeats nothing but the id has said where the payment is.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PaymentId([u8; 16]);

/// Names an item among those of its payer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ItemKey {
    // The payer owes these,
    Opening(Box<str>),
    Bill(u64),
    Payback(PaymentId),
    // and has these.
    OpeningCredit(Box<str>),
    Credit(u64),
    Payment(PaymentId),
}

/// Something that a payer owes or has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    pub key: ItemKey,
    pub currency: Currency,
    /// Above zero.
    pub amount: Money,
    /// What is neither matched nor written off; never below zero.
    pub rest: Money,
    pub written_off: Money,
    pub booked: Day,
    pub due: Day,
    /// From when on it is collected; `None` once its retries are used up.
    pub next_try: Option<Day>,
    /// The payer objects to it: nothing collects it, and it leads to no step.
    pub is_contested: bool,
    /// Of a credit document that does more than correct its own cycle.
    pub reverses: Option<Reversal>,
    /// Of a bill or a credit document.
    pub cycle: Option<CycleId>,
    /// Of a payment, which may come back: what it settles, and how that stood before.
    pub matches: Vec<(ItemKey, Money, PriorState)>,
}

/// What a credit document takes back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reversal {
    /// It refunds the bill of this number.
    Bill(u64),
    /// It gives back what these cycles have charged, such as the unused time of a fee.
    Cycles(Box<[CycleId]>),
}

/// How an item stood before a payment settled it, and stands again if that comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PriorState {
    Open,
    /// The payment has ended an objection.
    Contested,
    WrittenOff,
}

/// A payer's items of all currencies, by key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ledger(Vec<Item>);

const BASE32: &[u8; 32] = b"0123456789abcdefghjkmnpqrstvwxyz";

impl PaymentId {
    /// The id of a payer's payment of that count. `series` is the hash of its reference, or else the cluster's id,
    /// which is another after each restore. So no id names two payments.
    pub fn new((slot, root): (Slot, u32), series: u128, payer: &AccountId, count: u32) -> PaymentId {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&series.to_le_bytes()).update(&count.to_le_bytes()).update(payer.as_str().as_bytes());
        let mut hash = [0; 16];
        hasher.finalize_xof().fill(&mut hash);
        let home = u128::from(slot.0) << 24 | u128::from(root & 0xff_ffff);
        PaymentId((home << 92 | u128::from_be_bytes(hash) >> 36).to_be_bytes())
    }

    pub(crate) fn bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Its slot, and the number of its customer there.
    pub fn home(self) -> (Slot, u32) {
        let home = u128::from_be_bytes(self.0) >> 92;
        (Slot((home >> 24) as u16), (home & 0xff_ffff) as u32)
    }
}

impl fmt::Display for PaymentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let digit = |at: u32| char::from(BASE32[(u128::from_be_bytes(self.0) >> (5 * at)) as usize & 31]);
        f.pad(&std::iter::once('p').chain((0..26).rev().map(digit)).collect::<String>())
    }
}

impl fmt::Debug for PaymentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Banks change the case of what they pass on, so both are read.
impl FromStr for PaymentId {
    type Err = BadId;

    fn from_str(value: &str) -> Result<PaymentId, BadId> {
        let add = |id: u128, digit: u8| {
            let digit = BASE32.iter().position(|own| *own == digit.to_ascii_lowercase())?;
            Some(id.checked_mul(32)? | digit as u128)
        };
        let digits = value.strip_prefix(['p', 'P']).filter(|digits| digits.len() == 26);
        let id = digits.and_then(|digits| digits.bytes().try_fold(0, add)).map(|id| PaymentId(id.to_be_bytes()));
        let example = "p2q80000003xk5m1v7d9t4hc6wb";
        id.ok_or_else(|| BadId::BadForm { kind: "payment id", value: format!("{value:.40}"), example })
    }
}

impl ItemKey {
    pub fn is_owed(&self) -> bool {
        matches!(self, ItemKey::Opening(_) | ItemKey::Bill(_) | ItemKey::Payback(_))
    }

    pub fn kind(&self) -> &'static str {
        match self {
            ItemKey::Opening(_) => "opening",
            ItemKey::Bill(_) => "bill",
            ItemKey::Payback(_) => "payback",
            ItemKey::OpeningCredit(_) => "opening_credit",
            ItemKey::Credit(_) => "credit",
            ItemKey::Payment(_) => "payment",
        }
    }

    /// What people call it.
    pub fn name(&self, payer: &AccountId) -> String {
        match self {
            ItemKey::Opening(name) | ItemKey::OpeningCredit(name) => name.to_string(),
            ItemKey::Bill(number) | ItemKey::Credit(number) => bill_number(payer, *number),
            ItemKey::Payback(id) | ItemKey::Payment(id) => id.to_string(),
        }
    }

    /// The item that a payer would owe under that name.
    pub fn owed(name: &str, payer: &AccountId) -> ItemKey {
        let number = name.rsplit_once('-').and_then(|(_, digits)| digits.parse().ok());
        let bill = number.filter(|number| bill_number(payer, *number) == name).map(ItemKey::Bill);
        bill.or_else(|| name.parse().ok().map(ItemKey::Payback)).unwrap_or_else(|| ItemKey::Opening(name.into()))
    }
}

impl Item {
    pub fn new(key: ItemKey, (amount, currency): (Money, Currency), booked: Day, due: Day) -> Item {
        let (next_try, matches) = (key.is_owed().then_some(due), Vec::new());
        let (rest, written_off) = (amount, Money::ZERO);
        Item {
            key,
            currency,
            amount,
            rest,
            written_off,
            booked,
            due,
            next_try,
            is_contested: false,
            reverses: None,
            cycle: None,
            matches,
        }
    }

    /// Whether the payer still owes of it.
    pub fn is_open(&self) -> bool {
        self.key.is_owed() && !self.rest.is_zero()
    }

    /// Whether nothing is open, free or written off of it.
    pub fn is_settled(&self) -> bool {
        self.rest.is_zero() && self.written_off.is_zero()
    }

    /// What is open of it or written off.
    pub fn unpaid(&self) -> Money {
        Money(self.rest.0 + self.written_off.0)
    }

    pub fn is_overdue(&self, today: Day) -> bool {
        self.is_open() && !self.is_contested && self.due < today
    }
}

/// The sum of some amounts of a payer. Its items are far too few and too small to overflow it.
pub fn total(amounts: impl IntoIterator<Item = Money>) -> Money {
    Money(amounts.into_iter().map(|amount| amount.0).sum())
}

impl Ledger {
    pub fn items(&self) -> &[Item] {
        &self.0
    }

    pub fn get(&self, key: &ItemKey) -> Option<&Item> {
        self.position(key).ok().map(|at| &self.0[at])
    }

    pub(crate) fn get_mut(&mut self, key: &ItemKey) -> Option<&mut Item> {
        self.position(key).ok().map(|at| &mut self.0[at])
    }

    pub(crate) fn items_mut(&mut self) -> &mut [Item] {
        &mut self.0
    }

    /// Adds an item, unless there is one of its key.
    pub(crate) fn add(&mut self, item: Item) {
        if let Err(at) = self.position(&item.key) {
            self.0.insert(at, item);
        }
    }

    /// Takes out the items of some keys, which are in order.
    pub(crate) fn remove(&mut self, keys: &[ItemKey]) -> Vec<Item> {
        self.0.extract_if(.., |item| keys.binary_search(&item.key).is_ok()).collect()
    }

    /// In order, each once.
    pub fn currencies(&self) -> Vec<Currency> {
        let mut all: Vec<Currency> = self.0.iter().map(|item| item.currency).collect();
        all.sort_unstable();
        all.dedup();
        all
    }

    pub fn open(&self, currency: Currency) -> impl Iterator<Item = &Item> {
        self.0.iter().filter(move |item| item.currency == currency && item.is_open())
    }

    /// Money and credit that settle nothing.
    pub fn free(&self, currency: Currency) -> Money {
        total(self.0.iter().filter(|item| item.currency == currency && !item.key.is_owed()).map(|item| item.rest))
    }

    /// The bills that a credit document is about: the one that it refunds, or else those of its cycle and of the
    /// cycles whose charges it gives back.
    pub(crate) fn bills_of(&self, credit: &Item) -> Vec<ItemKey> {
        let others = match &credit.reverses {
            Some(Reversal::Bill(number)) => return vec![ItemKey::Bill(*number)],
            Some(Reversal::Cycles(cycles)) => &cycles[..],
            None => &[],
        };
        let is_meant = |item: &&Item| item.cycle == credit.cycle || item.cycle.is_some_and(|own| others.contains(&own));
        self.0.iter().filter(|item| item.key.is_owed()).filter(is_meant).map(|item| item.key.clone()).collect()
    }

    /// What one payment has brought that settles nothing.
    pub(crate) fn free_of(&self, payment: PaymentId) -> Money {
        self.get(&ItemKey::Payment(payment)).map_or(Money::ZERO, |item| item.rest)
    }

    /// What one payment settles of some items, which are in order.
    pub(crate) fn paid_by(&self, payment: PaymentId, items: &[ItemKey]) -> Money {
        let matches = self.get(&ItemKey::Payment(payment)).into_iter().flat_map(|item| &item.matches);
        total(matches.filter(|own| items.binary_search(&own.0).is_ok()).map(|own| own.1))
    }

    /// What is owed less what is free: the payer's account in the journal.
    pub fn balance(&self, currency: Currency) -> Money {
        Money(total(self.open(currency).map(|item| item.rest)).0 - self.free(currency).0)
    }

    /// Lets an item that the payer has settle those that it owes, in their order, with `most` at most. A write-off is
    /// undone as far as `undoes` says. Answers how much was matched.
    pub(crate) fn apply(&mut self, has: &ItemKey, owed: &[ItemKey], most: Money, undoes: bool) -> Money {
        let Ok(source) = self.position(has) else { return Money::ZERO };
        let (currency, offered) = (self.0[source].currency, self.0[source].rest.min(most).0);
        let mut left = offered;
        for key in owed {
            let Some(item) = self.get_mut(key).filter(|item| item.currency == currency) else { continue };
            let taken_of = if undoes { &mut item.written_off } else { &mut item.rest };
            let part = taken_of.0.min(left);
            taken_of.0 -= part;
            let ends_objection = item.rest.is_zero() && std::mem::take(&mut item.is_contested);
            left -= part;
            if part > 0 && matches!(has, ItemKey::Payment(_)) {
                let prior = match () {
                    () if undoes => PriorState::WrittenOff,
                    () if ends_objection => PriorState::Contested,
                    () => PriorState::Open,
                };
                self.0[source].matches.push((key.clone(), Money(part), prior));
            }
            if left == 0 {
                break;
            }
        }
        self.0[source].rest.0 -= offered - left;
        Money(offered - left)
    }

    /// Takes a payment out: what it settled stands as it did before. Answers these items.
    pub(crate) fn take_back(&mut self, payment: PaymentId) -> Vec<ItemKey> {
        let Ok(at) = self.position(&ItemKey::Payment(payment)) else { return Vec::new() };
        let mut opened = Vec::new();
        for (key, part, prior) in self.0.remove(at).matches {
            let item = self.get_mut(&key).expect("an item stays while a payment names it");
            item.is_contested |= prior == PriorState::Contested;
            let taken_of = if prior == PriorState::WrittenOff { &mut item.written_off } else { &mut item.rest };
            taken_of.0 += part.0;
            opened.push(key);
        }
        opened.sort();
        opened.dedup();
        opened
    }

    /// Forgets settled items that are older than a day, but for those that a `known` payment may open again.
    pub(crate) fn forget(&mut self, before: Day, known: impl Iterator<Item = PaymentId>) {
        let is_over = |item: &Item| item.booked < before && item.is_settled();
        if !self.0.iter().any(is_over) {
            return;
        }
        let known: BTreeSet<PaymentId> = known.collect();
        self.0.retain(|item| !matches!(item.key, ItemKey::Payment(id) if is_over(item) && !known.contains(&id)));
        let mut named: Vec<ItemKey> = self.0.iter().flat_map(|item| &item.matches).map(|own| own.0.clone()).collect();
        named.sort();
        self.0.retain(|item| {
            !is_over(item) || matches!(item.key, ItemKey::Payment(_)) || named.binary_search(&item.key).is_ok()
        });
    }

    fn position(&self, key: &ItemKey) -> Result<usize, usize> {
        self.0.binary_search_by(|item| item.key.cmp(key))
    }
}
