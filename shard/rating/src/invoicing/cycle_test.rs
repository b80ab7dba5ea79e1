//! The life of a cycle, step by step.

use reckoner_core::account::document::{Close, Grace};
use reckoner_core::base::id::{AccountId, Currency};
use reckoner_core::base::refusal::Reason;
use reckoner_core::base::time::{CycleId, Timestamp};

use super::cycle::{BillHash, CutRequest, CycleBills, Cycles, Inputs, Late, Posting, Status, bill_hash};

fn cycle(name: &str) -> CycleId {
    name.parse().unwrap()
}

fn stamp(text: &str) -> Timestamp {
    text.parse().unwrap()
}

fn inputs() -> Inputs {
    Inputs {
        catalogue_version: 1,
        catalogue_hash: [1; 32],
        contract: None,
        residence: Default::default(),
        location: Default::default(),
        bill_to: Vec::new(),
        machine: 1,
        is_shadow: false,
    }
}

fn asked(at: &str, manual: bool, close: Close) -> CutRequest {
    CutRequest { index: 9, stamp: stamp(at), manual, close, grace: Grace { hours: 120 } }
}

fn bill(payer: &str, body: u8) -> BillHash {
    BillHash { payer: AccountId::new(payer).unwrap(), currency: Currency::new("USD").unwrap(), body_hash: [body; 32] }
}

#[test]
fn a_cut_waits_for_the_end_and_the_grace() {
    fn check(of: &str, at: &str, manual: bool, close: Close, expected: Result<bool, Reason>) {
        let mut cycles = Cycles::new(cycle("2024-09"));
        let result = cycles.cut(cycle(of), &asked(at, manual, close), inputs());
        let result = result.map(|step| step.now.ended_grace).map_err(|refusal| refusal.reason);
        assert_eq!(result, expected, "{of} {at} {manual} {close:?}");
    }
    use Close::{Automatic, Manual};
    check("2024-09", "2024-09-30T23:59:59Z", true, Manual, Err(Reason::CycleRunning));
    check("2024-09", "2024-10-01", true, Manual, Ok(true));
    check("2024-09", "2024-10-01", true, Automatic, Ok(true));
    check("2024-09", "2024-10-01", false, Automatic, Err(Reason::CycleRunning));
    check("2024-09", "2024-10-05T23:59:59Z", false, Automatic, Err(Reason::CycleRunning));
    check("2024-09", "2024-10-06", false, Automatic, Ok(false));
    check("2024-09", "2025-10-06", false, Manual, Err(Reason::CycleRunning));
    check("2024-08", "2025-10-06", true, Manual, Err(Reason::CycleNotOpen));
    check("2024-10", "2025-10-06", true, Manual, Err(Reason::CloseOldestFirst));
    check("2024-10", "2024-10-06", true, Manual, Err(Reason::CycleRunning));
}

#[test]
fn a_cycle_goes_its_way_once_and_every_step_may_be_repeated() {
    let mut cycles = Cycles::new(cycle("2024-09"));
    let (september, october) = (cycle("2024-09"), cycle("2024-10"));
    let now = stamp("2024-12-01");
    let status = |cycles: &Cycles| cycles.status(september, now);
    assert_eq!((status(&cycles), cycles.status(september, stamp("2024-09-02"))), (Status::Grace, Status::Open));
    let none = CycleBills { cycle: september, bills: &[], postings: &[], archive: [7; 32] };
    assert_eq!(cycles.billed(&none, now).unwrap_err().reason, Reason::CycleNotOpen);
    assert!(cycles.cut(september, &asked("2024-12-01", true, Close::Manual), inputs()).unwrap().changed);
    let again = cycles.cut(september, &asked("2024-12-09", false, Close::Manual), inputs()).unwrap();
    assert_eq!((again.changed, again.now.at), (false, now));

    // Until September has its bills, October must wait.
    let early = cycles.cut(october, &asked("2024-12-01", true, Close::Manual), inputs());
    assert_eq!(early.unwrap_err().reason, Reason::CloseOldestFirst);
    let (bills, unsorted) = ([bill("a", 1), bill("b", 2)], [bill("b", 2), bill("a", 1)]);
    let refused = cycles.billed(&CycleBills { bills: &unsorted, ..none }, now);
    assert_eq!(refused.unwrap_err().reason, Reason::InvalidDocument);
    let postings = [Posting { balance: "credit/promo".parse().unwrap(), amount: "-5".parse().unwrap() }];
    let agreed = CycleBills { bills: &bills, postings: &postings, ..none };
    assert_eq!((cycles.billed(&agreed, now), status(&cycles)), (Ok(true), Status::Issued));
    let issued = cycles.clone();
    assert_eq!(cycles.billed(&agreed, stamp("2025-01-01")), Ok(false));
    for other in [CycleBills { bills: &bills[..1], ..agreed }, CycleBills { archive: [8; 32], ..agreed }] {
        assert_eq!(cycles.billed(&other, now).unwrap_err().reason, Reason::CycleClosed);
    }
    assert_eq!((&cycles, cycles.balances[&"credit/promo".parse().unwrap()].to_string().as_str()), (&issued, "-5"));

    // Two cycles after the cut of September count.
    assert_eq!(cycles.status(cycle("2025-02"), now), Status::Ahead);
    assert!(cycles.cut(october, &asked("2024-12-01", true, Close::Manual), inputs()).unwrap().changed);
    cycles.billed(&CycleBills { cycle: october, bills: &[bill("b", 3)], ..none }, now).unwrap();
    let first: Vec<_> = cycles.bills_of(september).map(|(_, bill)| bill.clone()).collect();
    let second: Vec<_> = cycles.bills_of(october).map(|(_, bill)| bill.clone()).collect();
    assert_eq!((second[0].number, second[0].previous), (2, first[1].hash));
    assert_eq!((first[0].number, first[0].previous), (1, [0; 32]));
    assert_eq!(bill_hash(&second[0]), second[0].hash);
}

#[test]
fn due_corrections_draw_before_the_next_close_and_other_late_usage_after_it() {
    let mut cycles = Cycles::new(cycle("2024-09"));
    cycles.late.insert(cycle("2024-07"), Late { records: 1, due: true });
    cycles.late.insert(cycle("2024-08"), Late { records: 1, due: false });
    assert_eq!(cycles.pending_before(cycle("2024-09")), [cycle("2024-07")]);
    assert_eq!(cycles.pending_before(cycle("2024-11")), ["2024-07", "2024-09", "2024-08", "2024-10"].map(cycle));
}
