//! The book of the sandbox: what becomes of each order, and the file that remembers it. `Book` has no I/O and no clock,
//! and every change of it is a `BookRecord`, so reading the file gives the same book. HTTP lives in `sandbox.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::TryLockError;
use std::io;
use std::path::Path;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use tokio::fs::File;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};

use crate::provider::{
    AUTHENTICATION_REQUIRED, Answer, BOOK_PAGE_MAX, BookEntry, Direction, Order, Outcome, RefusalClass,
};

/// Seconds for which a payment with `tok_slow` is pending.
const SLOW_SECONDS: i64 = 2;

/// Seconds for which `tok_limit` asks for no further try.
const LIMIT_SECONDS: i64 = 86_400;

/// A sandbox that was just stopped may hold its file until its last write ends; the next one waits half a second.
const LOCK_ATTEMPTS: u32 = 25;
const LOCK_INTERVAL: Duration = Duration::from_millis(20);

/// What the sandbox does wrong on purpose.
#[derive(clap::Args, Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Faults {
    /// Simulate lost requests: return HTTP 502 for this percentage of requests without processing them
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub lose_requests: u32,
    /// Simulate lost responses: for this percentage of requests, process the request but return HTTP 502
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub lose_answers: u32,
    /// Simulate slow responses: for this percentage of requests, delay the response by --delay-ms
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub delay_answers: u32,
    /// Length of the delay that --delay-answers adds to a response
    #[arg(long, value_name = "MILLISECONDS", default_value_t)]
    pub delay_ms: u64,
    /// Simulate duplicates: send this percentage of payment notifications twice
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub double_notices: u32,
    /// Simulate out-of-order delivery: this percentage of payment notifications is followed by a copy of an older
    /// notification for the same payment
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub shuffle: u32,
    /// Decline this percentage of valid payments with a soft (retryable) decline
    #[arg(long, value_name = "PERCENT", default_value_t, value_parser = percent())]
    pub refuse: u32,
    /// Expire idempotency keys after this time, so that resending a payment charges it again [default: never]
    #[arg(long, value_name = "SECONDS")]
    pub forget_keys_seconds: Option<u64>,
    /// Simulate an outage: return HTTP 503 for every payment provider request
    #[arg(long)]
    pub down: bool,
    /// Random seed. The same seed and the same sequence of requests produce the same faults
    #[arg(long, default_value_t)]
    pub seed: u64,
}

/// What the sandbox knows of an id that has arrived.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SandboxPayment {
    /// The order as it first arrived.
    pub order: Order,
    /// How often the id arrived. A lost request has not.
    pub sends: u64,
    /// How often money really moved. A return does not lower it.
    pub paid: u64,
    /// The latest outcome. Repeated notices do not change it.
    pub outcome: Outcome,
}

/// An entry as the file holds it and `GET /book` lists it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Notice {
    #[serde(flatten)]
    entry: BookEntry,
    cause: NoticeCause,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum NoticeCause {
    Send,
    /// It ends the pending payment that was accepted under this number.
    Completes(u64),
    Event,
    /// It is a copy of the notice with this number, and moves no money.
    Repeats(u64),
}

/// One line of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BookRecord {
    Notice(Box<Notice>),
    /// This id arrived again, and nothing else happened.
    Resend(String),
    /// This id can no longer be paid.
    Void(String),
}

struct PaymentHistory {
    summary: SandboxPayment,
    /// The numbers of its notices, without repeats.
    notices: Vec<u64>,
    /// When the idempotency key was last taken as new, and what it is answered while it is remembered.
    key: (i64, Answer),
    /// What was paid back of it, or is on its way back, in billionths.
    paid_back: i128,
}

#[derive(Default)]
pub(crate) struct Book {
    /// The notice with number n lies at index n - 1.
    notices: Vec<Notice>,
    payments: BTreeMap<String, PaymentHistory>,
    /// The sum of what they say of that.
    paid: u64,
    voided: BTreeSet<String>,
    /// The numbers of accepted payments that are not yet received.
    pending: BTreeSet<u64>,
    /// These records are applied, and not yet handed to the file.
    unwritten: Vec<BookRecord>,
    faults: Faults,
    /// It is made from the faults' seed when it is first needed.
    random: Option<SmallRng>,
}

impl Book {
    pub fn faults(&self) -> &Faults {
        &self.faults
    }

    pub fn set_faults(&mut self, faults: Faults) {
        (self.faults, self.random) = (faults, None);
    }

    /// Whether a fault of that frequency strikes now.
    pub fn strikes(&mut self, percent: u32) -> bool {
        percent > 0 && self.draw(100) < percent as usize
    }

    /// Receives the pending payments whose time has come. It runs before everything else, so no timer is needed.
    pub fn advance(&mut self, now: i64) {
        while let Some(BookEntry { number, at, order, .. }) = self.pending.first().and_then(|own| self.entry(*own)) {
            let due = at.saturating_add(SLOW_SECONDS);
            if due > now {
                break;
            }
            self.announce(order.clone(), Answer::of(Outcome::Received), due, NoticeCause::Completes(*number));
        }
    }

    pub fn send(&mut self, order: Order, now: i64) -> Answer {
        let (is_void, is_late) = (self.voided.contains(&order.id), now > order.deadline);

        // A known id pays again only if its key is forgotten, and if a new order would be begun.
        if let Some((since, first)) = self.payments.get(&order.id).map(|payment| &payment.key) {
            let memory = self.faults.forget_keys_seconds;
            let is_forgotten = memory.is_some_and(|seconds| now >= since.saturating_add_unsigned(seconds));
            if is_void || !is_forgotten || is_late {
                let answer = if is_void || !is_forgotten { first.clone() } else { lost("deadline") };
                self.record(BookRecord::Resend(order.id));
                return answer;
            }
        }

        let answer = match (is_void, is_late) {
            (true, _) => lost("void"),
            (_, true) => lost("deadline"),
            _ => self.decide(&order, now),
        };
        self.announce(order, answer.clone(), now, NoticeCause::Send);
        answer
    }

    /// Makes the order of a hosted page, once. Returns false if the card is declined, which leaves no trace.
    pub fn check_out(&mut self, order: Order, now: i64) -> bool {
        if self.payments.contains_key(&order.id) {
            return true;
        }
        let is_received = order.amount == "0" || self.decide(&order, now).outcome == Outcome::Received;
        if is_received {
            self.announce(order, Answer::of(Outcome::Received), now, NoticeCause::Send);
        }
        is_received
    }

    /// The first notice of an order, if it has arrived.
    pub fn first_notice(&self, id: &str) -> Option<&BookEntry> {
        self.entry(*self.payments.get(id)?.notices.first()?)
    }

    pub fn void(&mut self, id: &str) -> Answer {
        let numbers = self.payments.get(id).map_or(&[][..], |payment| &payment.notices);
        let answers = || numbers.iter().filter_map(|number| Some(&self.entry(*number)?.answer));
        let first_final = answers().find(|answer| matches!(answer.outcome, Outcome::Received | Outcome::Refused));
        let answer = first_final.or(answers().next()).cloned().unwrap_or_else(|| lost("void"));

        // The caller makes another payment after any refusal, so this one must stay refused when its key is forgotten.
        if answer.outcome == Outcome::Refused && !self.voided.contains(id) {
            self.record(BookRecord::Void(id.to_owned()));
        }
        answer
    }

    /// Adds a return, or a step of a dispute.
    pub fn add_event(&mut self, id: &str, answer: Answer, now: i64) -> Result<(), String> {
        use Outcome::*;
        let unknown = || format!("the sandbox has not received payment {id}; GET /payments lists the known payments");
        let SandboxPayment { order, outcome: latest, .. } = &self.payments.get(id).ok_or_else(unknown)?.summary;
        let follows: &[Outcome] = match answer.outcome {
            Accepted | Received | Refused => {
                return Err(
                    "`accepted`, `received` and `refused` cannot be added as events, because the sandbox sets these \
                     outcomes itself; add a `returned` or dispute event instead"
                        .to_owned(),
                );
            }
            Returned | DisputeTaken | Refunded => &[Received, DisputeAsked, DisputeWon, Refunded, RefundFailed],
            DisputeAsked => &[Received, DisputeWon, Refunded, RefundFailed],
            RefundFailed => &[Refunded],
            DisputeWon => &[DisputeAsked, DisputeTaken, DisputeLost],
            DisputeLost => &[DisputeTaken],
        };

        if order.direction == Direction::Out && answer.outcome != Returned {
            return Err(format!("{id} is an outgoing payment, which can be returned but not disputed"));
        }
        if !follows.contains(latest) {
            let (event, latest) = (outcome_name(&answer.outcome), outcome_name(latest));
            let follows: Vec<String> = follows.iter().map(outcome_name).collect();
            return Err(format!(
                "the event {event} cannot be added to payment {id}, whose latest outcome is {latest}; this event is \
                 allowed only when the latest outcome is {}",
                follows.join(" or ")
            ));
        }
        if answer.fee.as_deref().is_some_and(|fee| billionths(fee).is_none()) {
            return Err("the fee is not a valid amount; use a value such as \"3.00\"".to_owned());
        }
        self.announce(order.clone(), answer, now, NoticeCause::Event);
        Ok(())
    }

    pub fn page(&self, after: u64) -> impl Iterator<Item = &Notice> {
        self.notices.iter().skip(usize::try_from(after).unwrap_or(usize::MAX)).take(BOOK_PAGE_MAX)
    }

    /// The payments in the order of their ids. An id that was voided and never arrived is not among them.
    pub fn payments(&self) -> Vec<SandboxPayment> {
        self.payments.values().map(|payment| payment.summary.clone()).collect()
    }

    pub fn paid(&self) -> u64 {
        self.paid
    }

    pub fn take_unwritten(&mut self) -> Vec<BookRecord> {
        std::mem::take(&mut self.unwritten)
    }

    fn decide(&mut self, order: &Order, now: i64) -> Answer {
        let Some(amount) = billionths(&order.amount).filter(|amount| *amount > 0) else {
            return Answer::refused(RefusalClass::Hard, "invalid_amount");
        };
        // Money out that names no payment is a payout, which has no such bound.
        let of = order.of.as_deref().filter(|_| order.direction == Direction::Out);
        if of.is_some_and(|of| amount > self.refundable(of, &order.currency)) {
            return Answer::refused(RefusalClass::Hard, "exceeds_payment");
        }

        match order.token.split_once(':').map_or(order.token.as_str(), |(behaviour, _)| behaviour) {
            "tok_no_funds" => Answer::refused(RefusalClass::Soft, "51"),
            "tok_stolen" => Answer::refused(RefusalClass::Hard, "43"),
            "tok_objects" => Answer::refused(RefusalClass::Objected, "MS02"),
            "tok_limit" => {
                Answer { until: Some(now.saturating_add(LIMIT_SECONDS)), ..Answer::refused(RefusalClass::Limit, "65") }
            }
            _ if self.strikes(self.faults.refuse) => Answer::refused(RefusalClass::Soft, "05"),
            "tok_authenticate" => Answer::refused(RefusalClass::Soft, AUTHENTICATION_REQUIRED),
            "tok_minimum" if billionths(&order.amount) < billionths("0.50") => {
                Answer::refused(RefusalClass::Minimum, "amount_too_small")
            }
            "tok_slow" => Answer::of(Outcome::Accepted),
            _ => Answer::of(Outcome::Received),
        }
    }

    /// What may still be paid back of a payment, in billionths.
    fn refundable(&self, id: &str, currency: &str) -> i128 {
        let Some(PaymentHistory { summary, paid_back, .. }) = self.payments.get(id) else { return 0 };
        let is_gone = matches!(summary.outcome, Outcome::Returned | Outcome::DisputeTaken | Outcome::DisputeLost);
        if is_gone || summary.order.direction == Direction::Out || summary.order.currency != currency {
            return 0;
        }
        billionths(&summary.order.amount).unwrap_or(0).saturating_mul(summary.paid.into()).saturating_sub(*paid_back)
    }

    /// Adds a notice, and the repeats that the faults ask for.
    fn announce(&mut self, order: Order, answer: Answer, at: i64, cause: NoticeCause) {
        let older = self.payments.get(&order.id).map(|payment| payment.notices.clone()).unwrap_or_default();
        let number = self.next_number();
        self.record(BookRecord::Notice(Box::new(Notice { entry: BookEntry { number, at, order, answer }, cause })));

        if self.strikes(self.faults.double_notices) {
            self.repeat(number);
        }
        if !older.is_empty() && self.strikes(self.faults.shuffle) {
            let index = self.draw(older.len());
            self.repeat(older[index]);
        }
    }

    fn repeat(&mut self, number: u64) {
        let Some(original) = self.entry(number) else { return };
        let entry = BookEntry { number: self.next_number(), ..original.clone() };
        self.record(BookRecord::Notice(Box::new(Notice { entry, cause: NoticeCause::Repeats(number) })));
    }

    fn record(&mut self, record: BookRecord) {
        self.unwritten.push(record.clone());
        self.apply(record);
    }

    fn apply(&mut self, record: BookRecord) {
        match record {
            BookRecord::Void(id) => drop(self.voided.insert(id)),
            BookRecord::Resend(id) => self.payments.get_mut(&id).into_iter().for_each(|own| own.summary.sends += 1),
            BookRecord::Notice(notice) => {
                if !matches!(notice.cause, NoticeCause::Repeats(_)) {
                    self.apply_notice(&notice);
                }
                self.notices.push(*notice);
            }
        }
    }

    fn apply_notice(&mut self, Notice { entry, cause }: &Notice) {
        let (order, outcome) = (&entry.order, entry.answer.outcome);
        let payment = self.payments.entry(order.id.clone()).or_insert_with(|| PaymentHistory {
            summary: SandboxPayment { order: order.clone(), sends: 0, paid: 0, outcome },
            notices: Vec::new(),
            key: (entry.at, entry.answer.clone()),
            paid_back: 0,
        });
        payment.notices.push(entry.number);
        let is_paid = outcome == Outcome::Received && order.amount != "0";
        payment.summary.paid += u64::from(is_paid);
        self.paid += u64::from(is_paid);
        if *cause == NoticeCause::Send {
            payment.summary.sends += 1;
            payment.key = (entry.at, entry.answer.clone());
        }
        // A second send that is refused does not undo the first.
        if outcome != Outcome::Refused {
            payment.summary.outcome = outcome;
        }

        if let NoticeCause::Completes(number) = cause {
            self.pending.remove(number);
        } else if outcome == Outcome::Accepted {
            self.pending.insert(entry.number);
        }

        // Money back counts from the moment at which it is accepted, and until it is returned.
        let sign = match (order.direction, cause, outcome) {
            (Direction::Out, NoticeCause::Send, Outcome::Accepted | Outcome::Received) => 1,
            (Direction::Out, _, Outcome::Returned) => -1,
            _ => return,
        };
        if let Some(of) = order.of.as_ref().and_then(|of| self.payments.get_mut(of)) {
            of.paid_back = of.paid_back.saturating_add(sign * billionths(&order.amount).unwrap_or(0));
        }
    }

    fn entry(&self, number: u64) -> Option<&BookEntry> {
        Some(&self.notices.get(usize::try_from(number).ok()?.checked_sub(1)?)?.entry)
    }

    fn next_number(&self) -> u64 {
        self.notices.len() as u64 + 1
    }

    fn draw(&mut self, below: usize) -> usize {
        self.random.get_or_insert_with(|| SmallRng::seed_from_u64(self.faults.seed)).random_range(0..below)
    }
}

type WriteRequest = (Vec<BookRecord>, oneshot::Sender<()>);

/// The book's file, one JSON record a line. A task appends to it, and ends when this is dropped and all is written.
pub(crate) struct BookFile {
    requests: mpsc::UnboundedSender<WriteRequest>,
}

impl BookFile {
    /// Opens or creates the file, locks it, and reads the book from it.
    pub async fn open(path: &Path) -> Result<(BookFile, Book), String> {
        let failed = |error| {
            format!(
                "cannot open the sandbox's payments file {}: {error}; choose another file with --book",
                path.display()
            )
        };
        let (file, book) = load(path).await.map_err(failed)?;
        let (requests, queue) = mpsc::unbounded_channel();
        tokio::spawn(async move {
            if let Err(error) = write_batches(file, queue).await {
                tracing::error!(%error, "the sandbox cannot write its payments file and has stopped serving requests");
            }
        });
        Ok((BookFile { requests }, book))
    }

    /// The receiver hears when these records and all before them are on disk. After a failed write none ever does.
    pub fn append(&self, records: Vec<BookRecord>) -> oneshot::Receiver<()> {
        let (done, synced) = oneshot::channel();
        drop(self.requests.send((records, done)));
        synced
    }
}

async fn load(path: &Path) -> io::Result<(File, Book)> {
    let file = File::options().read(true).append(true).create(true).open(path).await?.into_std().await;
    for attempt in 1..=LOCK_ATTEMPTS {
        match file.try_lock() {
            Ok(()) => break,
            Err(TryLockError::WouldBlock) if attempt < LOCK_ATTEMPTS => tokio::time::sleep(LOCK_INTERVAL).await,
            Err(TryLockError::WouldBlock) => return Err(io::Error::other("another sandbox is using the file")),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    let (mut file, mut bytes) = (File::from_std(file), Vec::new());
    file.read_to_end(&mut bytes).await?;

    // Nobody was answered from a last line without its end, so it is dropped. Any other damage is an error.
    let (mut book, mut length) = (Book::default(), 0);
    let lines = bytes.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    for (index, line) in lines.enumerate() {
        let record = serde_json::from_slice(line).ok().filter(|record| match record {
            BookRecord::Notice(notice) => notice.entry.number == book.next_number(),
            _ => true,
        });
        book.apply(record.ok_or_else(|| io::Error::other(format!("line {} is corrupt", index + 1)))?);
        length += line.len() as u64;
    }
    file.set_len(length).await?;

    // What a killed sandbox wrote, and the name of a new file, must be on disk before anybody is answered.
    file.sync_all().await?;
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(folder).await?.sync_all().await?;
    Ok((file, book))
}

/// Writes all that waits with one sync. Tokio's files do that off the threads of the runtime.
async fn write_batches(mut file: File, mut queue: mpsc::UnboundedReceiver<WriteRequest>) -> io::Result<()> {
    let mut batch = Vec::new();
    while queue.recv_many(&mut batch, usize::MAX).await > 0 {
        let mut lines = Vec::new();
        for record in batch.iter().flat_map(|(records, _)| records) {
            serde_json::to_writer(&mut lines, record)?;
            lines.push(b'\n');
        }

        if !lines.is_empty() {
            file.write_all(&lines).await?;
            // Only `flush` reports the error of a write in the background.
            file.flush().await?;
            file.sync_data().await?;
        }
        for (_, done) in batch.drain(..) {
            let _ = done.send(());
        }
    }
    Ok(())
}

fn percent() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(..=100)
}

fn lost(code: &str) -> Answer {
    Answer::refused(RefusalClass::Lost, code)
}

fn outcome_name(outcome: &Outcome) -> String {
    serde_json::to_string(outcome).unwrap_or_default().replace('"', "")
}

/// Reads a decimal without a sign. Nine places are more than any currency has.
fn billionths(amount: &str) -> Option<i128> {
    let (whole, places) = amount.split_once('.').unwrap_or((amount, ""));
    let digits = format!("{whole}{places:0<9}");
    let is_decimal = !whole.is_empty() && places.len() <= 9 && digits.bytes().all(|byte| byte.is_ascii_digit());
    digits.parse().ok().filter(|_| is_decimal)
}

#[cfg(test)]
pub(crate) mod tests {
    use Outcome::*;

    use super::*;

    pub fn order(id: &str, token: &str) -> Order {
        let order = serde_json::json!({
            "id": id, "customer": "acme", "payer": "acme", "direction": "in", "amount": "120.00", "currency": "EUR",
            "instrument": "card", "token": token, "deadline": 100,
        });
        serde_json::from_value(order).unwrap()
    }

    fn counts(book: &Book) -> Vec<(u64, u64, Outcome)> {
        book.payments().iter().map(|payment| (payment.sends, payment.paid, payment.outcome)).collect()
    }

    #[test]
    fn tokens_choose_the_answer() {
        use RefusalClass::*;
        let send = |token, now| Book::default().send(order("p", token), now);
        assert_eq!(send("other", 100), Answer::of(Received));
        assert_eq!(send("other", 101).class, Some(Lost));
        assert_eq!(send("tok_no_funds", 0), Answer::refused(Soft, "51"));
        assert_eq!(send("tok_stolen", 0), Answer::refused(Hard, "43"));
        assert_eq!(send("tok_objects", 0).class, Some(Objected));
        assert_eq!(send("tok_limit", 1).until, Some(86_401));
    }

    #[test]
    fn a_forgotten_key_pays_again_unless_it_is_void() {
        let mut book = Book::default();
        book.set_faults(Faults { forget_keys_seconds: Some(10), ..Faults::default() });
        assert_eq!(book.void("b"), lost("void"));
        for (now, paid) in [(0, 1), (9, 1), (10, 2)] {
            assert_eq!(book.send(order("a", "ok"), now).outcome, Received);
            assert_eq!(book.send(order("b", "ok"), now), lost("void"));
            assert_eq!(counts(&book)[0].1, paid);
        }

        let refusal = book.send(order("c", "tok_no_funds"), 10);
        assert_eq!(book.void("c"), refusal);
        assert_eq!(book.send(order("c", "ok"), 50), refusal);
        assert_eq!(counts(&book), [(3, 2, Received), (3, 0, Refused), (2, 0, Refused)]);
    }

    #[test]
    fn repeats_move_no_money_and_void_gives_the_first_final_answer() {
        let mut book = Book::default();
        book.set_faults(Faults { double_notices: 100, shuffle: 100, ..Faults::default() });
        book.send(order("a", "tok_slow"), 0);
        book.advance(1);
        assert_eq!(book.void("a").outcome, Accepted);
        book.advance(2);
        let outcomes: Vec<Outcome> = book.page(0).map(|notice| notice.entry.answer.outcome).collect();
        assert_eq!(outcomes, [Accepted, Accepted, Received, Received, Accepted]);

        assert!(book.add_event("a", Answer::of(DisputeWon), 3).is_err());
        book.add_event("a", Answer::of(Returned), 3).unwrap();
        book.advance(99);
        assert_eq!((book.void("a").outcome, counts(&book)), (Received, vec![(1, 1, Returned)]));
    }

    #[test]
    fn no_more_goes_back_than_came() {
        let mut book = Book::default();
        let back = |book: &mut Book, id, amount: &str| {
            let (direction, of, amount) = (Direction::Out, Some("a".to_owned()), amount.to_owned());
            book.send(Order { direction, of, amount, ..order(id, "ok") }, 0).outcome
        };
        assert_eq!(back(&mut book, "b", "1"), Refused);
        book.send(order("a", "ok"), 0);
        for (id, amount, outcome) in [("c", "100", Received), ("d", "20.01", Refused), ("e", "-1", Refused)] {
            assert_eq!(back(&mut book, id, amount), outcome, "{amount}");
        }
        book.add_event("a", Answer::of(DisputeTaken), 0).unwrap();
        assert_eq!(back(&mut book, "f", "20.00"), Refused);
        book.add_event("a", Answer::of(DisputeWon), 0).unwrap();
        assert_eq!(back(&mut book, "g", "20.00"), Received);
    }
}
