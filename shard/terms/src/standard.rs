//! A standard contract: one text for any number of customers, with blanks for the customer and for the day on which it
//! begins. Filled in, it is an ordinary contract to the byte, so bills, `verify` and `diff` know no second kind.

use std::sync::Arc;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::{CycleId, DAY, Timestamp};
use reckoner_core::parties::party::BillToDocument;

use crate::clauses::agreement::Agreements;
use crate::contract::{Contract, Mechanism};
use crate::document::{ANY_CUSTOMER, ContractDocument};
use crate::holdings::base::BaseContract;
use crate::holdings::entries::Holdings;
use crate::holdings::memo::Memo;
use crate::holdings::split::SplitContract;
use crate::subscriptions::subscription::Subscriber;

/// Bytes of its canonical form: it is hashed for each of its customers at every close.
pub const STANDARD_BYTES_MAX: usize = 16 << 10;

/// By the hash of the text that was read.
static STANDARDS: Memo<StandardContract> = Memo::new();

/// By the standard contract and the customers' first cycle.
static BASES: Memo<BaseContract> = Memo::new();

/// A canonical contract with blanks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandardContract {
    text: Box<str>,
    /// Of the text.
    pub hash: Hash,
    pub document: ContractDocument,
    /// Each with the position at which it stands in the text, in order.
    blanks: Vec<(usize, Blank)>,
    /// First cycle that it no longer governs.
    pub until: Option<CycleId>,
    /// A clause names the customer as its payer, so [`Contract::of_customer`] does not do for it.
    pub names_payer: bool,
    /// What its `bill_to` says of that.
    pub payment_days: Option<u32>,
    pub agreements: Agreements,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Blank {
    Customer,
    FirstCycle,
    FirstDay,
}

impl Blank {
    /// What stands before its value, and the value that marks it.
    fn mark(self) -> (&'static str, &'static str) {
        match self {
            Blank::Customer => ("", r#""$customer""#),
            Blank::FirstCycle => (r#""effective":"#, r#""1970-01""#),
            Blank::FirstDay => (r#""from":"#, r#""1970-01-01T00:00:00Z""#),
        }
    }
}

impl StandardContract {
    /// Reads one. Its clauses are checked once it is filled in.
    ///
    /// # Errors
    /// INVALID_DOCUMENT where it is no contract, is too long, or its blanks are not exactly those of [`ANY_CUSTOMER`].
    pub fn read(bytes: &[u8]) -> Result<StandardContract, Refusal> {
        let invalid = |why: String| Refusal::new(Reason::InvalidDocument, format!("the standard contract {why}"));
        let too_long = |bytes: usize| {
            let next = "shorten the standard contract, or give each customer its own contract document";
            invalid(format!("has {bytes} bytes, but the limit is {STANDARD_BYTES_MAX}; {next}"))
        };
        if bytes.len() > STANDARD_BYTES_MAX {
            return Err(too_long(bytes.len()));
        }
        let document =
            ContractDocument::from_json(bytes).map_err(|error| invalid(format!("cannot be read: {error}")))?;
        if !document.grants.is_empty() {
            return Err(invalid("cannot have `grants`, which belong to one customer; remove them".to_owned()));
        }
        let text = String::from_utf8(document.canonical()).expect("JSON is UTF-8");
        if text.len() > STANDARD_BYTES_MAX {
            return Err(too_long(text.len()));
        }

        // The fields that differ by customer have their marks, and nothing else has one.
        let mut blanks = Vec::new();
        for blank in [Blank::Customer, Blank::FirstCycle, Blank::FirstDay] {
            let (before, value) = blank.mark();
            blanks.extend(text.match_indices(&format!("{before}{value}")).map(|(at, _)| (at + before.len(), blank)));
        }
        blanks.sort_unstable();
        let is_any = |account: Option<&AccountId>| account.is_some_and(|own| own.as_str() == ANY_CUSTOMER);
        let mut subscriptions = document.subscriptions.iter();
        let are_open = is_any(Some(&document.root))
            && document.effective == CycleId::FIRST
            && subscriptions.all(|own| {
                is_any(own.account.as_ref())
                    && own.from == Timestamp::FIRST
                    && own.to.or(own.trial_until).is_none()
                    && own.changes.is_empty()
            });
        let payers = text.matches(r#""payer":"$customer""#).count();
        if !are_open || blanks.len() != 2 + 2 * document.subscriptions.len() + payers {
            let fields = "`customer` and `effective` from the contract, and `account`, `from`, `to`, `trial_until` and \
                          `changes` from its subscriptions";
            return Err(invalid(format!("must not name a specific customer or date; remove {fields}")));
        }
        let payment_days = BillToDocument::of(&document.bill_to, &document.root).and_then(|own| own.payment_days);
        let agreements = Agreements::of(&document.agreements);
        Ok(StandardContract {
            hash: blake3::hash(text.as_bytes()).into(),
            text: text.into(),
            blanks,
            until: document.until,
            document,
            names_payer: payers > 0,
            payment_days,
            agreements,
        })
    }

    /// The same, but a text that was read recently is not read again.
    pub fn shared(bytes: &[u8]) -> Result<Arc<StandardContract>, Refusal> {
        let key = blake3::hash(bytes).into();
        let read = || Ok(STANDARDS.insert(key, Arc::new(StandardContract::read(bytes)?), bytes.len()));
        STANDARDS.get(&key).map_or_else(read, Ok)
    }

    /// The base of the customers who start in a cycle. `None` if each has its own, because a clause names it.
    pub fn base(&self, first: CycleId) -> Option<Arc<BaseContract>> {
        let key = blake3::Hasher::new().update(&self.hash).update(&first.ordinal().to_le_bytes()).finalize().into();
        let split = || {
            let base = SplitContract::of(ContractDocument { effective: first, ..self.document.clone() }).base;
            BASES.insert(key, base, self.text.len())
        };
        (!self.names_payer).then(|| BASES.get(&key).unwrap_or_else(split))
    }

    /// One customer's contract in the form that calls change. `None` if it has no shared [base](Self::base).
    pub fn split(&self, customer: &AccountId, (first, since): (CycleId, Timestamp)) -> Option<SplitContract> {
        let (base, mut subscriptions) = (self.base(first)?, self.document.subscriptions.clone());
        for subscription in &mut subscriptions {
            (subscription.account, subscription.from) = (Some(customer.clone()), since);
        }
        let (agreements, (clauses, positions, grants)) = (self.document.agreements.clone(), Default::default());
        let holdings = Holdings { root: customer.clone(), subscriptions, clauses, positions, grants, agreements };
        Some(SplitContract { base, holdings })
    }

    /// The standard contract that a canonical contract was filled in from, if there is one, and the day in the
    /// customer's `first` cycle on which it begins.
    pub fn of_filled(bytes: &[u8], customer: &AccountId, first: CycleId) -> Option<(StandardContract, u8)> {
        let mut document =
            ContractDocument::from_json(bytes.get(..=STANDARD_BYTES_MAX).is_none().then_some(bytes)?).ok()?;
        let since = document.subscriptions.first().map_or(first.start(), |own| own.from);
        let anybody = AccountId::new(ANY_CUSTOMER).ok()?;
        document
            .subscriptions
            .iter_mut()
            .for_each(|own| (own.account, own.from) = (Some(anybody.clone()), Timestamp::FIRST));
        (document.root, document.effective) = (anybody, CycleId::FIRST);
        let payer = |name: &str| format!(r#""payer":{}"#, serde_json::Value::from(name));
        let text =
            String::from_utf8(document.canonical()).ok()?.replace(&payer(customer.as_str()), &payer(ANY_CUSTOMER));

        let standard = StandardContract::read(text.as_bytes()).ok()?;
        let days =
            Some(since).filter(|since| first.period().contains(*since)).map(|own| (own.0 - first.start().0) / DAY)?;
        let is_same = standard.filled(customer, Timestamp(first.start().0 + days * DAY)) == bytes;
        is_same.then_some((standard, days as u8 + 1))
    }

    /// Whether it depends on the day on which its customer begins, and not only on the month.
    pub fn has_start_day(&self) -> bool {
        self.blanks.iter().any(|(_, blank)| *blank == Blank::FirstDay)
    }

    /// The canonical form, with its blanks.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The canonical contract of a customer who begins at `since`.
    pub fn filled(&self, customer: &AccountId, since: Timestamp) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.text.len() + 64);
        self.fill(customer, &StartDates::of(since), &mut bytes);
        bytes
    }

    /// The same into `bytes`, for one of many customers of a day.
    pub fn fill(&self, customer: &AccountId, dates: &StartDates, bytes: &mut Vec<u8>) {
        let (mut copied, mut name) = (0, None);
        bytes.clear();
        for (at, blank) in &self.blanks {
            bytes.extend_from_slice(&self.text.as_bytes()[copied..*at]);
            match (blank, name.clone()) {
                (Blank::Customer, Some(written)) => bytes.extend_from_within(written),
                (Blank::Customer, None) => {
                    let begin = bytes.len();
                    write_name(customer, bytes);
                    name = Some(begin..bytes.len());
                }
                (Blank::FirstCycle, _) => bytes.extend_from_slice(dates.cycle.as_bytes()),
                (Blank::FirstDay, _) => bytes.extend_from_slice(dates.day.as_bytes()),
            }
            copied = at + blank.mark().1.len();
        }
        bytes.extend_from_slice(&self.text.as_bytes()[copied..]);
    }
}

/// Writes a name as JSON. It has no control characters, so nearly all need nothing but quotes.
fn write_name(name: &AccountId, bytes: &mut Vec<u8>) {
    if name.as_str().bytes().any(|byte| matches!(byte, b'"' | b'\\')) {
        return serde_json::to_writer(bytes, name).expect("a vector takes a name");
    }
    [b"\"", name.as_str().as_bytes(), b"\""].into_iter().for_each(|part| bytes.extend_from_slice(part));
}

/// When a customer begins, as its contract writes that.
#[derive(Clone, Debug)]
pub struct StartDates {
    cycle: String,
    day: String,
}

impl StartDates {
    pub fn of(since: Timestamp) -> StartDates {
        StartDates::new(since.cycle(), since)
    }

    /// With a billing day, the start can be in the month after the one that names the `first` cycle.
    pub fn new(first: CycleId, since: Timestamp) -> StartDates {
        StartDates { cycle: format!("\"{first}\""), day: format!("\"{since}\"") }
    }
}

impl Contract {
    /// The same standard contract as another customer has it who began on the same day, without compiling it again.
    /// `hash` is that of the other customer's canonical form.
    pub fn of_customer(&self, customer: &AccountId, hash: Hash) -> Contract {
        let mut contract = self.clone();
        contract.assign(customer, hash, &[]);
        contract
    }

    /// The same in place. The clauses at the positions `paid` get the customer as their payer.
    pub fn assign(&mut self, customer: &AccountId, hash: Hash, paid: &[usize]) {
        (self.root, self.hash) = (customer.clone(), hash);
        self.subscriptions.iter_mut().for_each(|own| own.who = Subscriber::Account(customer.clone()));
        for at in paid {
            payer_in(&mut self.clauses[*at].mechanism).into_iter().for_each(|payer| *payer = customer.clone());
        }
    }

    /// The positions of the clauses that name the customer as their payer.
    pub fn clauses_paid_by_root(&mut self) -> Vec<usize> {
        let payers = self.clauses.iter_mut().map(|clause| payer_in(&mut clause.mechanism));
        payers.enumerate().filter(|(_, payer)| payer.as_deref() == Some(&self.root)).map(|(at, _)| at).collect()
    }
}

fn payer_in(mechanism: &mut Mechanism) -> Option<&mut AccountId> {
    match mechanism {
        Mechanism::Minimum(own) | Mechanism::Maximum(own) => own.payer.as_mut(),
        Mechanism::Commitment(own) => own.payer.as_mut(),
        Mechanism::UsageCommitment(own) => own.true_up.as_mut()?.payer.as_mut(),
        Mechanism::Currency(own) => own.payer.as_mut(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(customer: &str, effective: &str, from: &str) -> String {
        let clause = r#"{"id":"d","mechanism":"percent","kind":"cross_service","percent":"10"}"#;
        let subscription = format!(r#"{{"id":"s","account":{customer},"fee":"plan","from":"{from}"}}"#);
        let head = format!(r#""kind":"Contract","customer":{customer},"effective":"{effective}""#);
        format!(r#"{{{head},"clauses":[{clause}],"subscriptions":[{subscription}]}}"#)
    }

    #[test]
    fn filled_in_it_is_the_contract_that_somebody_would_have_written() {
        let standard = StandardContract::read(text(r#""$customer""#, "1970-01", "1970-01-01").as_bytes()).unwrap();
        let since = "2024-09-18".parse().unwrap();
        let first = ContractDocument::from_json(&standard.filled(&"first".parse().unwrap(), since)).unwrap();
        for name in ["acme", r#"a "quoted" \ name"#, "$customer", "1970-01", "Müller"] {
            let written = text(&serde_json::to_string(name).unwrap(), "2024-09", "2024-09-18");
            let written = ContractDocument::from_json(written.as_bytes()).unwrap();
            assert_eq!(standard.filled(&written.root, since), written.canonical(), "{name}");
            let compiled = Contract::read(&written).unwrap();
            assert_eq!(Contract::read(&first).unwrap().of_customer(&written.root, compiled.hash), compiled);
        }
    }

    #[test]
    fn blanks_stand_where_they_belong_and_nowhere_else() {
        let good = text(r#""$customer""#, "1970-01", "1970-01-01");
        for (old, new) in [
            (r#""customer":"$customer""#, r#""customer":"acme""#),
            (r#""account":"$customer""#, r#""payer":"$customer""#),
            (r#""effective":"1970-01""#, r#""effective":"2024-09""#),
            (r#""from":"1970-01-01""#, r#""from":"2024-09-01""#),
            (r#""fee":"plan""#, r#""fee":"plan","to":"2025-01-01""#),
            (r#""id":"d""#, r#""id":"$customer""#),
        ] {
            assert!(StandardContract::read(good.replace(old, new).as_bytes()).is_err(), "{new}");
        }
    }
}
