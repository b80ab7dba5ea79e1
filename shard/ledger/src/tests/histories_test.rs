//! Random lives of payers. The test payer checks the invariants after every change; here the books are compared with a
//! model that only adds up what the world did.

use std::collections::BTreeMap;
use std::panic::catch_unwind;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::parties::payment_terms::FreeMoney;

use super::test_payer::{TestPayer, card, day, debit, euro};
use crate::action::PayerAction;
use crate::cash::payment::{Direction, Dispute, Notice, NoticeKind, Payment, PaymentState, RefusalClass, Route};
use crate::day::Day;
use crate::ledger::{MEMORY_DAYS, PaymentId, total};
use crate::payer::Hold;

struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        (xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes()) % end as u64) as usize
    }

    fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn amount(&mut self) -> (Money, Currency) {
        let cents = self.of(&[1, 50, 1_000, 4_950, 5_000, 8_000, 12_000]);
        (Money(cents * Money::ONE.0 / 100), if self.below(8) == 0 { "USD".parse().unwrap() } else { euro() })
    }
}

/// What has really happened: what the payer owes with all write-offs, and what was told of each payment.
#[derive(Default)]
struct Model {
    owed: BTreeMap<Currency, i128>,
    told: BTreeMap<PaymentId, Vec<NoticeKind>>,
}

impl Model {
    /// Lets a payment take its next step, and answers the notice of it.
    fn step(&mut self, payment: &Payment, dice: &mut Dice) -> Option<NoticeKind> {
        use {Dispute::*, NoticeKind as Kind};
        let class = dice.of(&[
            RefusalClass::Soft,
            RefusalClass::Hard,
            RefusalClass::Objected,
            RefusalClass::Limit,
            RefusalClass::Lost,
        ]);
        let told = self.told.entry(payment.id).or_default();
        let (next, moves) = match told.last() {
            None | Some(Kind::Accepted) => {
                dice.of(&[(Kind::Received, 1), (Kind::Received, 1), (Kind::Accepted, 0), (Kind::Refused(class), 0)])
            }
            Some(Kind::Received) if payment.direction == Direction::Out => (Kind::Returned(class), -1),
            Some(Kind::Received) => {
                dice.of(&[(Kind::Returned(class), -1), (Kind::Dispute(Taken), -1), (Kind::Dispute(Asked), 0)])
            }
            Some(Kind::Dispute(Asked)) => (Kind::Dispute(Taken), -1),
            Some(Kind::Dispute(Taken)) => dice.of(&[(Kind::Dispute(Won), 1), (Kind::Dispute(Lost), 0)]),
            _ => return None,
        };
        told.push(next);
        let sign = if payment.direction == Direction::In { -1 } else { 1 };
        *self.owed.entry(payment.currency).or_default() += sign * moves * payment.amount.0;
        Some(next)
    }
}

/// Places an entry as a transfer, a payment or a return, and undoes that. The world has not changed.
fn misplace(own: &mut TestPayer, dice: &mut Dice, amount: (Money, Currency)) {
    let entry: Box<str> = format!("e{}", own.events.len()).into();
    let some = own.payer.payments.iter().rev().filter(|own| own.route == Route::Bank).nth(dice.below(3));
    let place = match some.filter(|own| own.dispute.is_none()) {
        Some(Payment { id, amount, currency, .. }) => {
            let amount = (dice.of(&[*amount, -*amount]), *currency);
            PayerAction::BankNotice { id: *id, entry: entry.clone(), amount, return_code: None, fee: Money::ZERO }
        }
        None => PayerAction::Transfer { entry: entry.clone(), amount, items: Vec::new() },
    };
    let states = |own: &TestPayer| own.payer.payments.iter().map(|own| (own.id, own.state)).collect::<Vec<_>>();
    let before = states(own);
    if own.act(&place).is_ok() {
        own.act(&PayerAction::UndoEntry { entry }).unwrap();
        let has_changed = |(id, state): &(_, _)| own.payer.payment(*id).is_some_and(|now| now.state != *state);
        assert!(!before.iter().filter(|own| own.1 != PaymentState::Planned).any(has_changed), "{:#?}", own.payer);
    }
}

fn live(seed: u64) {
    let (mut dice, mut world, mut own) = (Dice(seed << 20), Model::default(), TestPayer::on("2026-01-01"));
    own.terms[0].credit = dice.of(&[FreeMoney::NextBill, FreeMoney::PayBack]);
    (own.terms[0].bundle, own.terms[0].short_by) = (dice.below(3) > 0, Money::ZERO);
    for step in 0..40 {
        let (name, amount): (Box<str>, _) = (format!("n{step}").into(), dice.amount());
        let items = vec![format!("acme-{:04}", 1 + dice.below(own.bills as usize + 1))];
        let (some, mut owes) = (if dice.below(2) == 0 { items.clone() } else { Vec::new() }, 0);
        match dice.below(23) {
            0..=3 => owes = (own.book(amount, own.today().plus(dice.of(&[0, 14])), None), amount.0.0).1,
            4 => owes = (own.book((-amount.0, amount.1), own.today(), Some(own.bills)), -amount.0.0).1,
            5 => {
                let receive = PayerAction::Receive {
                    reference: (*name).into(),
                    route: dice.of(&[Route::Bank, Route::Hand]),
                    amount: (amount.0, Some(amount.1)),
                    items: some,
                };
                owes = own.act(&receive).map_or(0, |()| -amount.0.0);
                if owes != 0 {
                    world.told.insert(own.payer.payments[own.last()].id, vec![NoticeKind::Received]);
                }
            }
            6 => _ = own.act(&if dice.below(3) == 0 { debit() } else { card(&name) }),
            7 => {
                _ = own.act(&PayerAction::PayBack {
                    reference: (*name).into(),
                    amount: None,
                    currency: Some(amount.1),
                    by_hand: None,
                })
            }
            8 => {
                _ = own.act(&if dice.below(2) == 0 {
                    PayerAction::WriteOff { items }
                } else {
                    PayerAction::Uphold { items }
                })
            }
            9 => _ = own.act(&PayerAction::Pay { reference: (*name).into(), items: some }),
            10 => {
                _ = own.act(&PayerAction::PutHold(Hold {
                    by: name.clone(),
                    reason: name.clone(),
                    name,
                    until: own.today().plus(9),
                }))
            }
            11..=12 => own.until(own.today().plus(dice.of(&[0, 1, 3, 15, 40, 200]))),
            13..=14 => own.send(),
            15..=16 => misplace(&mut own, &mut dice, amount),
            17 if dice.below(2) == 0 => _ = own.act(&PayerAction::RemoveInstrument { name: "giro".into() }),
            17 => {
                // A person gives the last failure another reason, which moves no money.
                let Some(failed) = own.payer.payments.iter().rfind(|own| own.failure.is_some()) else { continue };
                let code = dice.of(&["AM04", "AC04", "MD01", "MD06"]);
                let kind =
                    if failed.state == PaymentState::Refused { NoticeKind::Refused } else { NoticeKind::Returned };
                let notice = Notice { code: code.into(), ..Notice::of(kind(RefusalClass::of_bank_code(code))) };
                _ = own.act(&PayerAction::Report { id: failed.id, notice, by_hand: true });
            }
            _ => {
                // A payment takes a step, and one of its notices comes again.
                let has_left = |own: &&Payment| !matches!(own.state, PaymentState::Planned | PaymentState::Dropped);
                let is_real = |own: &&Payment| !own.is_undone();
                let left: Vec<Payment> = own.payer.payments.iter().filter(has_left).filter(is_real).cloned().collect();
                let Some(payment) = left.iter().rev().nth(dice.below(3)) else { continue };
                let new = world.step(payment, &mut dice);
                for outcome in [NoticeKind::Silent].into_iter().chain(new).chain([dice.of(&world.told[&payment.id])]) {
                    let report = PayerAction::Report { id: payment.id, notice: Notice::of(outcome), by_hand: false };
                    if own.act(&report).is_err() {
                        assert!(Day::of(payment.changed_at).plus(MEMORY_DAYS) < own.today(), "seed {seed}");
                        if Some(outcome) == new {
                            return;
                        }
                    }
                }
            }
        }
        *world.owed.entry(amount.1).or_default() += owes;

        for (currency, owed) in &world.owed {
            let items = own.payer.ledger.items().iter().filter(|item| item.currency == *currency);
            let written_off = total(items.map(|item| item.written_off));
            assert_eq!(own.payer.ledger.balance(*currency).0 + written_off.0, *owed, "seed {seed}: {:#?}", own.payer);
            assert_eq!(own.journal.get(&("Expenses:BadDebt", *currency)).copied().unwrap_or(0), written_off.0);
        }
    }
    own.events.iter().for_each(|event| assert!(event.body().len() < 20_000 && !event.text().is_empty()));
}

#[test]
fn the_books_say_what_the_world_did() {
    let seeds = crate::sample::seeds(3_000);
    let failed: Vec<u64> = seeds.filter(|seed| catch_unwind(|| live(*seed)).is_err()).take(5).collect();
    assert!(failed.is_empty(), "the lives of the seeds {failed:?} have failed");
}

/// Of 100 payments 5 are refused and 1 comes back; of 1,000 one is disputed. Nobody types anything.
#[test]
fn after_a_quarter_every_bill_is_paid_restricted_or_work() {
    let (mut dice, mut ends) = (Dice(25), BTreeMap::<&str, u32>::new());
    for _ in crate::sample::seeds(10_000) {
        let mut own = TestPayer::on("2026-01-01").without_pages();
        own.act(&card("tok")).unwrap();
        let mut bills = ["2026-04-03", "2026-03-03", "2026-02-03"].map(day).to_vec();
        while let Some(next) = own.payer.queued[0].map(Day::of).into_iter().chain(bills.last().copied()).min() {
            if next > day("2026-06-01") {
                break;
            }
            own.until(next);
            if bills.pop_if(|day| *day == next).is_some() {
                own.book((Money(80 * Money::ONE.0), euro()), next.plus(14), None);
            }
            if own.payer.payments.last().is_some_and(|last| last.state == PaymentState::Planned) {
                own.send();
                let notices = match dice.below(1_000) {
                    0..40 => vec![NoticeKind::Refused(RefusalClass::Soft)],
                    40..50 => vec![NoticeKind::Refused(RefusalClass::Hard)],
                    50..60 => vec![NoticeKind::Received, NoticeKind::Returned(RefusalClass::Soft)],
                    60 => vec![NoticeKind::Received, NoticeKind::Dispute(Dispute::Taken)],
                    _ => vec![NoticeKind::Received],
                };
                notices.into_iter().for_each(|notice| own.tell(own.last(), notice, "0"));
            }
        }
        let end = match own.payer.step() {
            _ if own.open().is_empty() => "paid",
            "restricted" | "suspended" => "restricted",
            _ if own.payer.tasks(&own.terms[0], own.today()).iter().any(|task| task.0 <= day("2026-06-01")) => "work",
            step => panic!("{} is open at step {step}", own.open()),
        };
        *ends.entry(end).or_default() += 1;
    }

    // Three bills meet a dead card in about 3 of 100 lives, and a dispute in 3 of 1,000.
    let in_10_000 = |end: &str| 10_000 * ends.get(end).unwrap_or(&0) / ends.values().sum::<u32>();
    let is_expected = (200..450).contains(&in_10_000("restricted")) && (10..60).contains(&in_10_000("work"));
    assert!(is_expected || !crate::sample::is_whole(10_000), "{ends:?}");
}
