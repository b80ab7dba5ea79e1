//! What [`crate::machine::tests::extremes_test`] draws from: numbers, times, names, documents and commands, normal ones
//! among the least and greatest that their types, and the limits of the domain, know. A seed gives the same each time.

use std::sync::Arc;

use reckoner_core::account::document::Close;
use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, CatalogueName, ShardId, Slot};
use reckoner_core::base::money::Money;
use reckoner_core::base::time::{CycleId, DAY, HOUR, Period, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_core::pricing::catalogue::Catalogue;
use reckoner_ledger::action::{BooksCommand, PayerAction, SlotAction};
use reckoner_ledger::cash::checkout::NewCheckout;
use reckoner_ledger::cash::instrument::Means;
use reckoner_ledger::cash::payment::{Notice, NoticeKind, RefusalClass, Route};
use reckoner_ledger::day::Day;
use reckoner_ledger::ledger::PaymentId;
use reckoner_ledger::payer::{Hold, OpenCheckout};
use reckoner_rating::invoicing::cycle::{BillHash, Posting};
use reckoner_rating::invoicing::kind::{Cause, Refund};
use reckoner_terms::balance::{BalanceKey, BalanceKind};
use serde_json::{Value, json};

use super::test_shard::{account, document, enrolment, producer, standard};
use crate::machine::command::*;

const LONG: &str = "Ωßç-this-name-has-128-bytes-which-is-as-many-as-any-name-may-have-so-that-it-meets-every-buffer-made-for-names-of-that-manyxx";

/// Hierarchies; the last is in no document at first.
pub const ROOTS: [&str; 3] = ["acme", "globex", "ghost"];
/// Names; the first four are those of accounts, with the name of their first root.
pub const NAMES: [&str; 8] = ["a", "b", "c", "d", "acme", "globex", "ghost", LONG];

/// Usage types of [`catalogues`], with the decimals that their meters keep.
pub const USAGE_TYPES: [(&str, u32); 16] = [
    ("bytes", 0),
    ("fine", 12),
    ("calls", 0),
    ("hours", 2),
    ("days", 2),
    ("peak", 0),
    ("last", 0),
    ("users", 0),
    ("seats", 0),
    ("added", 0),
    ("stored", 0),
    ("line", 0),
    ("lasting", 0),
    ("long", 0),
    ("money", 12),
    ("paid", 12),
];

/// SplitMix64.
pub struct Draw(u64);

impl Draw {
    pub fn new(seed: u64) -> Draw {
        Draw(seed)
    }

    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }

    pub fn one_in(&mut self, chances: usize) -> bool {
        self.below(chances) == 0
    }

    pub fn of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// A count, an epoch, a number of a record.
    pub fn number(&mut self) -> u64 {
        let all = [0, 1, 2, 3, 7, 1 << 31, 1 << 32, i64::MAX as u64, i64::MAX as u64 + 1, u64::MAX - 1, u64::MAX];
        self.of(&all)
    }

    /// At a meter's scale.
    pub fn quantity(&mut self) -> i128 {
        match self.below(12) {
            0 => self.of(&[i128::MIN, i128::MIN + 1, i128::MAX, i128::MAX - 1, i128::MAX / 2]),
            1 => self.of(&[-1, i128::from(i64::MIN), i128::from(i64::MAX), i128::from(u64::MAX), 10i128.pow(27), -5]),
            2 => 10i128.pow(self.below(38) as u32) + self.below(3) as i128 - 1,
            _ => self.below(1_000) as i128,
        }
    }

    /// Mostly around `now`, and often at the edge of something.
    pub fn time(&mut self, now: Timestamp) -> Timestamp {
        let (first, end) = (Timestamp::FIRST.0, Timestamp::END.0);
        let open = now.cycle();
        Timestamp(match self.below(16) {
            0 => {
                self.of(&[i64::MIN, i64::MIN + 1, -1, first, first + 1, end - 1, end, end + 1, i64::MAX - 1, i64::MAX])
            }
            1 => self.of(&[open.start().0, open.start().0 - 1, open.end().0 - 1, open.end().0, open.next().end().0]),
            2 => now.0.saturating_sub(40 * DAY),
            3 => now.0.saturating_add(20 * DAY),
            _ => now.0.saturating_sub(self.below(200) as i64 * HOUR),
        })
    }

    pub fn cycle(&mut self, now: Timestamp) -> CycleId {
        let open = now.cycle();
        let last = CycleId::LAST;
        let near = [open.previous(), open, open, open.next(), open.previous().previous()];
        if self.one_in(8) { self.of(&[CycleId::FIRST, last.previous(), last]) } else { self.of(&near) }
    }

    /// Changes some bytes, or where they end.
    pub fn damage(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..=self.below(3) {
            let at = self.below(bytes.len().max(1));
            match (self.below(8), bytes.get_mut(at)) {
                (0, _) => bytes.truncate(at),
                (1, _) => bytes.push(at as u8),
                (2, Some(byte)) => *byte = self.of(&[0, 0x7f, 0x80, 0xff]),
                (_, Some(byte)) => *byte ^= 1 << self.below(8),
                (_, None) => {}
            }
        }
    }

    fn root(&mut self) -> AccountId {
        account(if self.one_in(20) { self.of(&NAMES) } else { self.of(&ROOTS) })
    }

    fn name(&mut self) -> String {
        if self.one_in(8) {
            return self.of(&NAMES).to_owned();
        }
        format!("{}-{}", self.of(&NAMES[..4]), self.of(&ROOTS[..2]))
    }

    fn slots(&mut self) -> SlotRange {
        let slot = slot_of(self.of(&ROOTS)).0;
        let edges =
            [(slot, slot), (slot - 1, slot + 1), (slot + 1, slot), (0, SLOTS - 1), (0, SLOTS), (0, u16::MAX), (7, 9)];
        let (first, last) = self.of(&edges);
        SlotRange { first, last }
    }

    fn hash(&mut self) -> Hash {
        [self.below(3) as u8; 32]
    }

    fn job(&mut self) -> String {
        self.of(&["", "", "", "one", "two", LONG]).to_owned()
    }

    /// As documents write amounts: all that they take, and a little more.
    fn amount(&mut self) -> &'static str {
        self.of(&[
            "0",
            "0.000000000001",
            "0.01",
            "1",
            "5",
            "100",
            "1000000000",
            "1000000000000000",
            "1000000000000001",
            "-1",
            "x",
        ])
    }

    fn percent(&mut self) -> &'static str {
        self.of(&["0", "0.0000000000000001", "10", "33.3333333333333333", "100", "101"])
    }
}

/// Versions of the catalogue `c`, with a meter of each kind, at prices from the least to the greatest that are taken.
pub fn catalogues() -> Vec<Arc<Catalogue>> {
    let versions = [("2024-01", "0.01"), ("2024-10", "0.000000000001"), ("2024-12", "1000000000"), ("2200-12", "1")];
    versions.map(|(effective, rate)| Arc::new(priced(effective, rate))).into()
}

fn priced(effective: &str, rate: &str) -> Catalogue {
    let mut document = document(effective, rate, &[]);
    let steps = json!([{"id": "a", "after": "1d"}, {"id": "b", "after": "3660d"}]);
    document["terms"] =
        json!([{"name": "t", "retry": ["3660d"], "steps": steps, "credit": "pay_back", "first_use": "0d"}]);
    let meters = document["meters"].as_array_mut().unwrap();
    for (name, fields) in [
        ("peak", json!({"aggregation": "maximum", "scale": 0})),
        ("last", json!({"aggregation": "latest", "scale": 0})),
        ("users", json!({"aggregation": "unique", "of": "quantity", "scale": 0})),
        ("seats", json!({"aggregation": "time_weighted", "scale": 0})),
        ("added", json!({"aggregation": "time_weighted", "level": {"records": "share"}, "scale": 0})),
        ("stored", json!({"aggregation": "time_weighted", "level": {"records": "change", "carry": true}, "scale": 0})),
        ("line", json!({"aggregation": "percentile_95", "bucket": "five_minutes", "scale": 0})),
        ("lasting", json!({"spread": "time", "bucket": "hour", "scale": 0})),
        ("long", json!({"spread": "time", "scale": 0})),
        ("money", json!({"of": "amount"})),
        ("paid", json!({"keep_records": true})),
    ] {
        let mut meter = json!({"id": name, "service": "s", "usage_type": name});
        meter.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        meters.push(meter);
    }
    let skus = USAGE_TYPES.iter().skip(1).map(|(name, _)| match *name {
        "hours" => json!({"id": name, "match": {"service": "s", "usage_type": name}, "unit": "u", "price": "steps"}),
        _ => json!({"id": name, "match": {"service": "s", "usage_type": name}, "unit": "u", "rate": rate}),
    });
    document["skus"].as_array_mut().unwrap().extend(skus);
    document["prices"] = json!([{
        "id": "steps", "model": "graduated", "free_units": "10", "minimum": "5",
        "tiers": [{"up_to": "100", "rate": rate}, {"rate": "0"}],
    }]);
    document["fees"] = json!([
        {"id": "setup", "amount": "100", "period": "once"},
        {"id": "plan", "amount": "1000000000", "period": "month", "in": "advance"},
    ]);
    let document = serde_json::from_value(document).unwrap();
    Catalogue::compile(&document).unwrap_or_else(|problems| panic!("{problems:#?}"))
}

/// A document of one of the first hierarchies that may be in order.
pub fn hierarchy(draw: &mut Draw) -> String {
    let root = draw.of(&ROOTS[..2]);
    let mut accounts: Vec<Value> = Vec::new();
    for name in &NAMES[..4] {
        let mut row = json!({"id": format!("{name}-{root}")});
        if draw.one_in(6) {
            row["until"] =
                json!(draw.of(&["2024-11-01", "2024-10-10T12:00:00Z", "2201-01-01", "2205-01-01", "1970-01-01"]));
        }
        if draw.one_in(6) {
            row["group"] = json!("red");
        }
        if draw.one_in(6) {
            row["since"] = json!(draw.of(&["2024-09", "2024-12", "2200-12"]));
        }
        accounts.push(row);
    }
    if draw.one_in(3) {
        accounts.push(json!({"id": draw.name(), "from": draw.of(&["1970-01-01", "2024-11-01", "2200-12-31"])}));
    }
    let mut document = json!({
        "kind": "Hierarchy", "customer": root, "catalogue": "c", "groups": ["red"], "accounts": accounts,
        "payers": [root, format!("a-{root}")],
        "cycles": {
            "first": "2024-09", "close": draw.of(&["manual", "automatic", "automatic"]), "grace": draw.of(&["0h", "5d", "90d"]),
            "interim": draw.of(&["{}", r#"{"days":[2,28]}"#, r#"{"spend":"0.000000000001"}"#]).parse::<Value>().unwrap(),
        },
    });
    if draw.one_in(12) {
        document["payers"] = json!([root]);
    }
    document.to_string()
}

/// A contract that may be in order.
pub fn contract(draw: &mut Draw, now: Timestamp) -> String {
    let root = draw.of(&ROOTS[..2]);

    // In the templates, `$` stands for an amount, `%` for a percentage and `^` for a bound.
    let mut clauses: Vec<Value> = Vec::new();
    for number in 0..draw.below(5) {
        let (amount, percent, bound) = (draw.amount(), draw.percent(), draw.amount());
        let mut clause = draw
            .of(&[
                r#"{"mechanism":"percent","kind":"cross_service","percent":"%"}"#,
                r#"{"mechanism":"percent","kind":"service","scope":{"service":"s"},"percent":"%","base":"stage"}"#,
                r#"{"mechanism":"private_rate","scope":{"sku":"all"},"rate":"$","may_raise":true}"#,
                r#"{"mechanism":"usage_commitment","amount":"$","overage_factor":"10","true_up":true}"#,
                r#"{"mechanism":"usage_commitment","amount":"$","overage_factor":"2","period":"contract_year"}"#,
                r#"{"mechanism":"credit","amount":"$"}"#,
                r#"{"mechanism":"commitment","years":["$","$"]}"#,
                r#"{"mechanism":"prepayment","amount":"$","percent":"%","purchase":true}"#,
                r#"{"mechanism":"volume","bands":[{"up_to":"^","percent":"0"},{"percent":"%"}],"model":"graduated"}"#,
                r#"{"mechanism":"volume","bands":[{"up_to":"^","percent":"%"},{"percent":"%"}],"period":"contract_year"}"#,
                r#"{"mechanism":"fee","amount":"$","quantity":"10000000000000000"}"#,
                r#"{"mechanism":"custom_line","amount":"-$"}"#,
                r#"{"mechanism":"custom_line","percent":"-%"}"#,
                r#"{"mechanism":"minimum","amount":"$"}"#,
                r#"{"mechanism":"maximum","amount":"$"}"#,
                r#"{"mechanism":"tax","rates":[{"name":"VAT","percent":"%"}]}"#,
                r#"{"mechanism":"currency","from":"USD","to":"JPY","rates":[{"effective":"2024-01-01","rate":"10000000"}]}"#,
            ])
            .replace('$', amount)
            .replace('%', percent)
            .replace('^', bound)
            .parse::<Value>()
            .unwrap();
        clause["id"] = json!(format!("clause-{number}"));
        if draw.one_in(8) {
            clause["until"] = json!(draw.cycle(now));
        }
        clauses.push(clause);
    }

    // Some contracts also get a subscription or an end.
    let mut document = json!({"kind": "Contract", "customer": root, "effective": draw.cycle(now), "clauses": clauses});
    if draw.one_in(4) {
        let (fee, from) = (draw.of(&["setup", "plan"]), now.cycle().start());
        document["subscriptions"] =
            json!([{"id": "s", "account": root, "fee": fee, "from": from, "at_once": draw.one_in(2)}]);
    }
    if draw.one_in(6) {
        document["until"] = json!(draw.cycle(now));
    }
    document.to_string()
}

/// Any command, with any values.
pub fn command(draw: &mut Draw, now: Timestamp) -> Command {
    let (root, cycle) = (draw.root(), draw.cycle(now));
    match draw.below(27) {
        23.. => Command::Books(Box::new(books(draw, now))),

        // Plain customers have the names of everybody else.
        20 => Command::Enrol(Enrolment {
            first: if draw.one_in(4) { cycle } else { now.cycle() },
            close: draw.of(&[Close::Manual, Close::Automatic]),
            contract: draw.of(&[None, Some(standard("", "").into_bytes()), Some(b"{".to_vec())].each_ref()).clone(),
            customers: (0..3).map(|_| (account(&draw.name()), draw.of(&[0, 1, 1, 18, 31, u8::MAX]))).collect(),
            dates: Vec::from_iter(draw.one_in(3).then(|| SignUpDates {
                billing_day: draw.of(&[None, Some(0), Some(20), Some(31), Some(u32::MAX)]),
                trial_until: draw.of(&[None, Some(0), Some(21_000), Some(u32::MAX)]),
                ..SignUpDates::default()
            })),
            ..enrolment(&[], None)
        }),
        21 if draw.one_in(2) => Command::Compact { slot: slot_of(&draw.name()), cycle },
        21 => Command::CutPlain { slot: slot_of(&draw.name()), cycle, manual: draw.one_in(2) },
        22 => {
            let (number, archive) = (draw.of(&[0, 1, u32::MAX]), Some(draw.hash()).filter(|_| draw.one_in(2)));
            let bill = PlainBill { number, body: Some(draw.hash()), payable: Money(i128::MIN), archive, details: None };
            Command::BilledPlain {
                slot: slot_of(&draw.name()),
                cycle,
                cut: draw.number(),
                bills: vec![bill; draw.of(&[1, 2])],
            }
        }

        // These commands set up the shard, its producers and its documents.
        0 => Command::Genesis {
            shard: ShardId(draw.of(&[0, 1, u32::MAX])),
            slots: (0..draw.below(3)).map(|_| draw.slots()).collect(),
            epoch: draw.number(),
            ids_bytes_max: draw.number(),
        },
        1 => {
            let name = draw.of(&["p", "q", LONG]);
            let file = draw.one_in(2).then(|| FileProgress { lines: draw.number(), digest: draw.hash() });
            let slot = if draw.one_in(6) { Slot(draw.of(&[0, SLOTS, u16::MAX])) } else { slot_of(name) };
            let epoch = draw.one_in(2).then(|| draw.number());
            Command::OpenProducer { slot, producer: producer(name), epoch, file }
        }
        2 => Command::PutHierarchy { document: written(draw, hierarchy), job: draw.job() },
        3 => {
            let periods = (0..draw.below(3)).map(|_| Period { from: draw.time(now), until: draw.time(now) }).collect();
            Command::PutDirectory { account: account(&draw.name()), root, periods }
        }
        4 if draw.one_in(3) => {
            Command::BackdateContract { document: written(draw, |draw| contract(draw, now)), job: draw.job() }
        }
        4 => Command::PutContract { document: written(draw, |draw| contract(draw, now)), job: draw.job() },
        5 => {
            let catalogue = catalogues().swap_remove(draw.below(4));
            let effective = if draw.one_in(6) { cycle } else { catalogue.effective };
            let name = if draw.one_in(6) { "other" } else { "c" };
            let hash = if draw.one_in(12) { draw.hash() } else { catalogue.hash };
            let version = if draw.one_in(3) { draw.number() } else { 3 + draw.below(9) as u64 };
            let name = CatalogueName::new(name).unwrap();
            match draw.below(3) {
                0 => Command::HoldCatalogue {
                    name,
                    hash,
                    effective,
                    stages: draw.number() as u32,
                    not_for: (0..draw.below(2)).map(|_| draw.root()).collect(),
                    changed_meters: Vec::new(),
                    waves: Box::default(),
                    changes_from: None,
                    holds: draw.one_in(2),
                },
                _ => Command::ActivateCatalogue { name, version, hash, effective },
            }
        }

        // These commands close and bill cycles.
        6 => Command::Cut { root, cycle, manual: draw.one_in(2) },
        7 => Command::StartBillingRun { root, cycle, cause: cause(draw) },
        8 => Command::Billed {
            slot: slot_of(root.as_str()),
            roots: (0..draw.below(3)).map(|_| billed(draw, now)).collect(),
        },

        // These commands migrate slots and transfer accounts.
        9 => Command::FreezeSlots { id: draw.number(), slots: draw.slots() },
        10 => {
            let chunk = vec![draw.below(256) as u8; draw.of(&[0, 1, 7, 4_096])];
            Command::ImportSlots { id: draw.number(), slots: draw.slots(), at: draw.of(&[0, 1, u32::MAX]), chunk }
        }
        11 => {
            let hash = if draw.one_in(2) { *blake3::hash(b"").as_bytes() } else { draw.hash() };
            let manifest = MigrationManifest { hash, stamp: draw.time(now), catalogues: Vec::new() };
            Command::VerifySlots { id: draw.number(), slots: draw.slots(), manifest }
        }
        12 | 13 => {
            let epoch = draw.one_in(2).then(|| draw.number());
            Command::FinishMigration { id: draw.number(), slots: draw.slots(), epoch }
        }
        14 => {
            let step = draw.of(&[
                TransferStep::End,
                TransferStep::Begin,
                TransferStep::Learn,
                TransferStep::Settle,
                TransferStep::Cancel,
            ]);
            let (moved, to) = (account(&draw.name()), draw.root());
            let (payer, group) = (draw.one_in(4).then(|| draw.root()), None);
            let transfer =
                AccountTransfer { account: moved, from: root, to, at: draw.time(now), payer, group, job: draw.job() };
            Command::TransferAccount { step, transfer }
        }

        15 => Command::FenceProducer { producer: producer(draw.of(&["p", "q", LONG])), epoch: draw.number() },
        16 => Command::UpgradeStateMachine { version: draw.of(&[0, 1, 1, 2, u32::MAX]) },
        17 => Command::HandOverLevels { account: account(&draw.name()), root, at: draw.time(now) },
        18 => Command::ForgetLevelRecords {
            slot: slot_of(root.as_str()),
            numbers: (0..draw.below(3)).map(|_| draw.number()).collect(),
        },

        // The remaining commands share the last number.
        _ if draw.one_in(2) => Command::StoreCycle { slot: slot_of(root.as_str()), cycle },
        _ if draw.one_in(3) => Command::RecallCycle {
            root,
            cycle,
            stored: StoredCycle { record: draw.hash().to_vec(), contents: vec![vec![7]] },
        },
        _ if draw.one_in(2) => Command::Tick,
        _ => Command::Digest,
    }
}

/// A document's bytes, now and then damaged.
fn written(draw: &mut Draw, document: impl Fn(&mut Draw) -> String) -> Vec<u8> {
    let mut bytes = document(draw).into_bytes();
    if draw.one_in(6) {
        draw.damage(&mut bytes);
    }
    bytes
}

fn cause(draw: &mut Draw) -> Cause {
    match draw.below(7) {
        0 => Cause::Asked,
        1 => Cause::Late,
        2 => Cause::Day(draw.of(&[0, 1, 2, 28, 31, 255])),
        3 => Cause::Spend(money(draw)),
        4 => Cause::Purchases,
        5 => Cause::Shortfall,
        _ => Cause::Refund(Refund {
            payer: account(&draw.name()),
            number: draw.number(),
            amount: money(draw),
            reason: draw.of(&["", "a reason", LONG]).repeat(draw.of(&[1, 5])),
            reference: draw.of(&["", "r-1", "r-2"]).to_owned(),
            line: None,
            service: None,
            unspent: Vec::new(),
        }),
    }
}

fn books(draw: &mut Draw, now: Timestamp) -> BooksCommand {
    let (root, day) = (draw.root(), Day(draw.of(&[i32::MIN, 0, Day::of(now).0 + 1, i32::MAX])));
    let (slot, name): (_, Box<str>) = (slot_of(root.as_str()), draw.of(&["", "a", "b", LONG]).into());
    let amount = (if draw.one_in(2) { Money::ONE } else { money(draw) }, draw.of(&[None, "JPY".parse().ok()]));
    let (reference, items) = ((*name).into(), vec![format!("{root}-0001"); draw.below(3)]);
    let id = PaymentId::new((slot, 0), 1, &root, 1 + draw.below(2) as u32);
    let outcome = draw.of(&[NoticeKind::Received, NoticeKind::Silent, NoticeKind::Returned(RefusalClass::Limit)]);
    let notice = Notice { outcome, code: name.clone(), fee: Some(money(draw)), until: Some(draw.time(now)), at: now };
    let action = match draw.below(12) {
        0 => PayerAction::PutInstrument { name, means: Means::Card { token: "tok".into() } },
        1 => PayerAction::PutHold(Hold { by: name.clone(), reason: name.clone(), name, until: day }),
        2 => PayerAction::Pay { reference, items },
        3 => PayerAction::Receive { reference, route: Route::Bank, amount, items },
        4 => PayerAction::PayBack {
            reference,
            amount: None,
            currency: amount.1,
            by_hand: draw.one_in(2).then_some(Route::Hand),
        },
        5 => PayerAction::Opening { name, amount, due: Some(day) },
        6 => PayerAction::WriteOff { items },
        7 => PayerAction::Begin { id },
        8 => PayerAction::Report { id, notice, by_hand: draw.one_in(2) },
        9 => {
            let page = OpenCheckout { id: name.clone(), payment: id, expires_at: draw.time(now) };
            let amount = (if draw.one_in(2) { Money::ZERO } else { amount.0 }, "USD".parse().unwrap());
            let new = draw.one_in(2).then(|| NewCheckout { page, items: Vec::new(), amount });
            PayerAction::Checkout { closed: draw.one_in(2).then_some(name), new }
        }
        _ => return BooksCommand { slot, cluster: 1, action: SlotAction::Look },
    };
    BooksCommand { slot, cluster: 1, action: SlotAction::Payer { payer: root.clone(), root, action } }
}

fn money(draw: &mut Draw) -> Money {
    Money(draw.quantity())
}

fn billed(draw: &mut Draw, now: Timestamp) -> BilledRoot {
    let bill = |draw: &mut Draw| BillHash {
        payer: account(&draw.name()),
        currency: draw.of(&["USD", "JPY"]).parse().unwrap(),
        body_hash: draw.hash(),
    };
    let mut bills: Vec<BillHash> = (0..draw.below(3)).map(|_| bill(draw)).collect();
    if !draw.one_in(6) {
        bills.sort();
    }
    let posting = |draw: &mut Draw| Posting {
        balance: BalanceKey::new(BalanceKind::Credit, draw.of(&["", "clause-0", "pool"])),
        amount: money(draw),
    };
    BilledRoot {
        unpriced: None,
        root: draw.root(),
        cycle: draw.cycle(now),
        payables: bills.iter().map(|_| money(draw)).collect(),
        sales: Vec::new(),
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        bills,
        postings: (0..draw.below(3)).map(|_| posting(draw)).collect(),
        run: draw.one_in(3).then(|| draw.number()),
        archive: (!draw.one_in(3)).then(|| draw.hash()),
        failure: draw.one_in(5).then(|| draw.of(&["", "too large"]).to_owned()),
    }
}
