//! Random histories of a wallet, beside a ledger of its lots in whole cents. Bytes cost a cent.

use std::collections::BTreeMap;

use reckoner_core::base::money::Money;
use reckoner_core::base::time::{DAY, HOUR, Timestamp};
use reckoner_rating::invoicing::kind::{Cause, Refund};
use reckoner_terms::balance::BalanceKind;
use reckoner_terms::changes::grant_request::GrantRequest;
use reckoner_terms::changes::request::ChangeRequest;

use crate::machine::invoicing::due::DueStep;
use crate::machine::tests::support::extremes_draw::Draw;
use crate::machine::tests::support::test_bill_store::TestBillStore;
use crate::machine::tests::support::test_shard::{account, time};

const NEVER: Timestamp = Timestamp(i64::MAX);

fn cents(count: i128) -> Money {
    Money(count * Money::ONE.0 / 100)
}

fn lot_id(expiry: Timestamp) -> String {
    if expiry == NEVER { "prepaid".to_owned() } else { format!("prepaid~{}", expiry.date()) }
}

#[derive(Clone, Copy, Default)]
struct Lot {
    bought: i128,
    refunded: i128,
    drawn: i128,
}

impl Lot {
    fn unspent(self) -> i128 {
        self.bought - self.refunded - self.drawn
    }
}

struct History {
    store: TestBillStore,
    /// By expiry, with the draws of the closed cycles.
    lots: BTreeMap<Timestamp, Lot>,
    /// The usage of the open cycle, by day.
    usage: Vec<(Timestamp, i128)>,
    /// The day, bill number, expiry and unrefunded amount of each top-up.
    top_ups: Vec<(Timestamp, u64, Timestamp, i128)>,
}

impl History {
    fn new() -> History {
        History { store: TestBillStore::new(None), lots: BTreeMap::new(), usage: Vec::new(), top_ups: Vec::new() }
    }

    /// The lots after the open cycle's usage, and the usage that they do not pay.
    fn expected(&self) -> (BTreeMap<Timestamp, Lot>, i128) {
        let used_before = |end: Timestamp| self.usage.iter().filter(|(day, _)| *day < end).map(|(_, cost)| cost).sum();
        let (mut lots, mut paid) = (self.lots.clone(), 0);
        for (expiry, lot) in &mut lots {
            let used: i128 = used_before(*expiry);
            let draw = lot.unspent().min(used - paid);
            (lot.drawn, paid) = (lot.drawn + draw, paid + draw);
        }
        (lots, used_before(NEVER) - paid)
    }

    fn top_up(&mut self, today: Timestamp, amount: i128, days: Option<i64>) {
        let (id, expires_after) = (format!("order-{}", self.top_ups.len()), days.map(|days| format!("{days} days")));
        let request =
            GrantRequest::TopUp { id, prepayment: None, amount: cents(amount), is_automatic: false, expires_after };
        let command = self.store.propose(ChangeRequest::Grant(request)).unwrap().unwrap();
        assert_eq!(self.store.execute(command).unwrap().1, Some(cents(amount)));
        let number = self.store.listed(&today.cycle().to_string()).iter().map(|bill| bill.0).max().unwrap();
        let expiry = days.map_or(NEVER, |days| Timestamp(today.0 + days * DAY));
        self.lots.entry(expiry).or_default().bought += amount;
        self.top_ups.push((today, number, expiry, amount));
    }

    fn refund(&mut self, today: Timestamp, position: usize, asked: i128) {
        let (day, number, expiry, open) = self.top_ups[position];
        let unspent = self.expected().0[&expiry].unspent();
        let (amount, reference) = (asked.min(open).min(unspent), today.to_string());
        let refund = Refund {
            payer: account("acme"),
            number,
            amount: cents(asked),
            reason: reference.clone(),
            reference,
            line: None,
            service: None,
            unspent: vec![(lot_id(expiry).parse().unwrap(), cents(unspent))],
        };
        let notes = self.store.run_for(&day.cycle().to_string(), Cause::Refund(refund));
        assert_eq!(notes, Vec::from_iter((amount > 0).then_some(-cents(amount))));
        self.top_ups[position].3 -= amount;
        self.lots.get_mut(&expiry).unwrap().refunded += amount;
    }

    fn posted(&self, kind: BalanceKind, expiry: Timestamp) -> Money {
        let postings = self.store.bodies.values().flat_map(|body| &body.balances).filter(|posting| {
            let clause = posting.key.valued().map_or(posting.key.of.to_string(), |(clause, _)| clause);
            posting.key.kind == kind && clause == lot_id(expiry)
        });
        Money(postings.map(|posting| posting.change.0).sum())
    }

    /// Closes the cycle before a day. The documents must then account for every cent of every lot.
    fn close_before(&mut self, today: Timestamp) {
        use BalanceKind::{Breakage, Liability, Prepayment, Purchase, Refunded, RefundedUse};
        let (lots, unpaid) = self.expected();
        let bills = self.store.close(&today.cycle().previous().to_string());
        assert_eq!(Money(bills.iter().map(|bill| bill.0).sum()), cents(unpaid));
        (self.lots, self.usage) = (lots, Vec::new());
        for (expiry, lot) in &self.lots {
            let (expired, left) = if *expiry <= today { (lot.unspent(), 0) } else { (0, lot.unspent()) };
            assert_eq!(
                [Purchase, Prepayment, Refunded, RefundedUse, Breakage, Liability]
                    .map(|kind| self.posted(kind, *expiry)),
                [lot.bought, lot.drawn, lot.refunded, 0, expired, left].map(cents),
                "{} on {today}",
                lot_id(*expiry)
            );
        }
    }

    /// Each lot that expires with something left must have one event, on its day.
    fn check_events(&mut self, today: Timestamp) {
        while let Some((month, cause)) = self.store.due(&today.to_string()) {
            assert_eq!(self.store.run_for(&month, cause), []);
        }
        let due = self.store.shard.state.due(self.store.shard.stamp, usize::MAX);
        let is_due = due.iter().any(|due| due.step == DueStep::Expiries);
        let events = if is_due { self.store.raise_expiries() } else { Vec::new() };
        let expired = events.iter().filter(|event| !event.is_warning).map(|event| (event.id.to_string(), event.amount));
        let unspent = self.expected().0.get(&today).map(|lot| lot.unspent()).filter(|amount| *amount > 0);
        assert_eq!(Vec::from_iter(expired), Vec::from_iter(unspent.map(|amount| (lot_id(today), cents(amount)))));
    }

    fn check_balance(&mut self, today: Timestamp) {
        let shown = self.store.rated(today.cycle(), |rater| {
            let wallets = rater.wallets_of([&rater.current_wallets().unwrap(); 2]);
            let lots = wallets.iter().flat_map(|wallet| &wallet.lots).filter(|lot| lot.left > Money::ZERO);
            Vec::from_iter(lots.map(|lot| (lot.expires.unwrap_or(NEVER), lot.left)))
        });
        let lots = self.expected().0.into_iter().filter(|(expiry, lot)| *expiry > today && lot.unspent() > 0);
        assert_eq!(shown, Vec::from_iter(lots.map(|(expiry, lot)| (expiry, cents(lot.unspent())))), "{today}");
    }

    /// Starts a day with its events and its close.
    fn begin(&mut self, today: Timestamp) {
        self.store.shard.stamp = today;
        self.check_events(today);
        if today.cycle().start() == today {
            self.close_before(today);
            self.store.restart();
        }
        self.store.shard.stamp = Timestamp(today.0 + 12 * HOUR);
    }
}

fn days(count: i64) -> impl Iterator<Item = Timestamp> {
    (0..count).map(|day| Timestamp(time("2024-09-11").0 + day * DAY))
}

#[test]
fn every_cent_of_a_lot_is_drawn_refunded_expired_or_left() {
    for seed in crate::sample::seeds(60) {
        println!("seed {seed}");
        let (mut history, mut random) = (History::new(), Draw::new(seed));
        for today in days(150) {
            history.begin(today);
            match random.below(12) {
                0 | 1 => {
                    let days = random.of(&[Some(3), Some(20), Some(45), Some(90), None]);
                    history.top_up(today, 1 + random.below(5_000) as i128, days);
                }
                2 if !history.top_ups.is_empty() => {
                    let position = random.below(history.top_ups.len());
                    if history.top_ups[position].2 > today {
                        history.refund(today, position, 1 + random.below(5_000) as i128);
                    }
                }
                3..=5 => {
                    let cost = 1 + random.below([500, 3_000][seed as usize % 2]) as i128;
                    history.store.push_at("a", today, cost);
                    history.usage.push((today, cost));
                }
                _ => {}
            }
            history.check_balance(today);
        }
    }
}

#[test]
fn expired_lots_leave_the_contract_and_the_balances() {
    let (mut history, mut sizes) = (History::new(), Vec::new());
    for today in days(130) {
        history.begin(today);
        history.top_up(today, 100, Some(10));
        if ["2024-11-15", "2025-01-15"].map(time).contains(&today) {
            let view = history.store.shard.state.view();
            let clauses = history.store.rated(today.cycle(), |rater| rater.input().contract.unwrap().clauses.len());
            sizes.push((clauses, view.cycles(&account("acme")).unwrap().balances.len()));
        }
    }
    assert_eq!(sizes[0], sizes[1]);
}
