//! Who operates the groups while faults happen: leadership is transferred, and voters come and go.

use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;

use super::{ATTEMPT, Answer, GROUPS, Order, TO_OPERATE, World, ask, name};

/// Hands leaders over and changes who votes, until the storm is over; then gives everybody the vote back.
pub(super) struct Operator {
    pub world: World,
    pub random: SmallRng,
    pub until: Duration,
}

impl Operator {
    /// Asks node `to` once.
    async fn order(&self, to: u64, group: u32, order: &Order) -> Option<Answer> {
        let mut question = vec![TO_OPERATE];
        question.extend(serde_json::to_vec(&(group, order)).unwrap_or_default());
        let asked = tokio::time::timeout(ATTEMPT, ask(&name(to), &question)).await;
        let answer: Option<Answer> = asked.ok()?.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
        if matches!(answer, Some(Answer::Obeyed)) {
            self.world.wire.operated();
        }
        self.world.shared.lock().run.heard(turmoil::elapsed(), &format!("{to} {group} {order:?} {answer:?}"));
        answer
    }

    pub async fn work(mut self) -> turmoil::Result {
        let nodes = self.world.nodes;
        while turmoil::sim_elapsed().unwrap_or(self.until) < self.until {
            tokio::time::sleep(Duration::from_millis(self.random.random_range(50..1_000))).await;
            let group = self.random.random_range(1..=GROUPS);
            let order = if self.random.random_bool(0.5) {
                Order::Transfer { to: self.random.random_range(1..=nodes) }
            } else {
                let left = self.random.random_range(0..=nodes);
                Order::Voters { nodes: (1..=nodes).filter(|node| *node != left).collect() }
            };
            let to = self.random.random_range(1..=nodes);
            if let Some(Answer::Elsewhere { leader: Some(leader) }) = self.order(to, group, &order).await {
                self.order(leader, group, &order).await;
            }
        }
        let order = Order::Voters { nodes: (1..=nodes).collect() };
        let mut to = 1;
        for group in 1..=GROUPS {
            loop {
                match self.order(to, group, &order).await {
                    Some(Answer::Obeyed) => break,
                    Some(Answer::Elsewhere { leader: Some(leader) }) if leader != to => to = leader,
                    _ => to = to % nodes + 1,
                }
                tokio::time::sleep(Duration::from_millis(self.random.random_range(20..100))).await;
            }
        }
        Ok(())
    }
}
