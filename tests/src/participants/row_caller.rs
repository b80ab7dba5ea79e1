//! A simple caller in a run with whole nodes: it pushes rows of strings with numbers or ids, a few at a time and in
//! any order, does not wait for answers that take long, and sends again what has no verdict, through whichever node
//! answers.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::Rng as _;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use reckoner_core::base::id::ProducerId;
use reckoner_core::usage::record::UsageRecord;
use reckoner_sdk::client::Client;
use reckoner_sdk::proto::{PushRowsRequest, VerdictKind};
use reckoner_sdk::wire::usage::row;

use super::producers::draw_row;
use crate::oracle::{Name, Verdict};
use crate::world::World;

/// Rows of one call.
const ROWS_MAX: usize = 8;

/// The caller with all that it ever sent.
pub struct RowCaller {
    world: World,
    /// Under which it pushes, and its machine's.
    pub name: String,
    client: Client,
    random: SmallRng,
    records: Vec<UsageRecord>,
    /// Numbers without a verdict.
    open: Vec<u64>,
    by_id: bool,
}

impl RowCaller {
    pub fn new(world: World, number: u64) -> RowCaller {
        let (client, random) = (world.client(10 + number), world.random(10 + number));
        let (name, (records, open)) = (format!("caller{number}"), Default::default());
        RowCaller { name, world, client, random, records, open, by_id: false }
    }

    /// The same caller, with ids in place of numbers.
    pub fn by_id(world: World, number: u64) -> RowCaller {
        RowCaller { by_id: true, ..RowCaller::new(world, number) }
    }

    /// Pushes until the storm is over and every row has its verdict, and then a little more.
    pub async fn work(mut self) -> turmoil::Result {
        self.world.opened().await;
        let producer = ProducerId::new(&self.name).expect("a name");
        let mut after = 0;
        while after < 2 {
            let stormy = self.world.stormy();
            // A process that starts again opens a new epoch, and has forgotten what was on its way.
            let opened = match self.by_id {
                true => Ok(None),
                false => self.client.open_producer(&producer, None, None).await.map(|opened| Some(opened.epoch)),
            };
            let Ok(epoch) = opened else {
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            for _ in 0..self.random.random_range(2..8) {
                self.draw();
                self.call(epoch).await;
                tokio::time::sleep(Duration::from_millis(self.random.random_range(0..150))).await;
            }
            while !stormy && !self.open.is_empty() {
                self.call(epoch).await;
            }
            after += u64::from(!stormy);
        }
        self.world.shared.lock().run.checked += self.records.len() as u64;
        Ok(())
    }

    /// New rows, to be sent now or later.
    fn draw(&mut self) {
        for _ in 0..self.random.random_range(0..ROWS_MAX) {
            let (record, target, amount) = draw_row(&mut self.random);
            let number = self.records.len() as u64 + 1;
            let name = Name { producer: self.name.clone(), number };
            self.world.shared.lock().oracle.sent(name, target, amount);
            self.records
                .push(UsageRecord { id: if self.by_id { number.to_string() } else { String::new() }, ..record });
            self.open.push(number);
        }
    }

    /// Sends some rows without a verdict, now and then with one that has its own.
    async fn call(&mut self, epoch: Option<u64>) {
        self.open.shuffle(&mut self.random);
        let mut numbers: Vec<u64> = self.open.iter().take(ROWS_MAX).copied().collect();
        if !self.records.is_empty() && self.random.random_bool(0.3) {
            numbers.push(self.random.random_range(1..=self.records.len() as u64));
        }
        numbers.sort_unstable();
        numbers.dedup();
        let rows = numbers.iter().map(|number| row(&self.records[*number as usize - 1], *number)).collect();
        let request = PushRowsRequest { producer: self.name.clone(), epoch, rows };

        // An answer that takes long is not waited for: the call may still be carried out.
        let patience = if self.world.stormy() { self.random.random_range(20..600) } else { 20_000 };
        let called = tokio::time::timeout(Duration::from_millis(patience), self.client.push_rows(request)).await;
        let verdicts = match called {
            Ok(Ok(reply)) => reply.verdicts,
            other => {
                self.world.heard(&format!("{} has no answer: {:?}", self.name, other.map(|called| called.map(drop))));
                return;
            }
        };
        let mut told: BTreeMap<u64, Verdict> = BTreeMap::new();
        for range in verdicts {
            let verdict = match range.kind() {
                VerdictKind::Accepted => Verdict::Accepted { late: false },
                VerdictKind::Late => Verdict::Accepted { late: true },
                VerdictKind::Duplicate => Verdict::Duplicate,
                VerdictKind::Retry | VerdictKind::Unspecified => continue,
                VerdictKind::Refused => Verdict::Refused(range.refusal.map_or(String::new(), |own| own.reason)),
            };
            let (first, count) = (range.first as usize, range.count as usize);
            told.extend(numbers[first..first + count].iter().map(|number| (*number, verdict.clone())));
        }
        self.world.heard(&format!("{} {told:?}", self.name));
        let mut shared = self.world.shared.lock();
        for (number, verdict) in told {
            self.open.retain(|open| *open != number);
            if let Verdict::Refused(reason) = &verdict {
                shared.run.violated(format!("{} {number} refused: {reason}", self.name));
            }
            let name = Name { producer: self.name.clone(), number };
            if let Err(words) = shared.oracle.told(&name, &verdict) {
                shared.run.violated(words);
            }
        }
    }
}
