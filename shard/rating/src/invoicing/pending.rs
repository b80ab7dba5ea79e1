//! The order in which a customer's pending bills draw on its balances.

use reckoner_core::base::time::CycleId;

use super::cycle::Cycles;
use super::kind::Kind;

impl Cycles {
    /// The cycles whose bills come before those of `cycle`, in order: a running correction, the corrections that are
    /// due, and then the closes. Other late usage follows the first of these closes.
    pub fn pending_before(&self, cycle: CycleId) -> Vec<CycleId> {
        let first = self.closing().unwrap_or(self.open);
        let running = self.run.as_ref().filter(|run| run.kind() == Kind::Correction).map(|run| run.cycle);
        let (mut order, mut after_close) = (Vec::from_iter(running), Vec::new());
        for (closed, late) in self.late.iter().filter(|(closed, _)| **closed < first && Some(**closed) != running) {
            let queue = if late.due && self.closing().is_none() { &mut order } else { &mut after_close };
            queue.push(*closed);
        }
        for close in std::iter::successors(Some(first), |close| Some(close.next())).take_while(|close| *close < cycle) {
            order.push(close);
            order.append(&mut after_close);
        }
        order
    }
}
