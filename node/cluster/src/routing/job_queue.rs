//! Queues the jobs that change the same catalogue, customer or account, on the leader of the metadata group.
//!
//! The queue lets each job be checked against the result of the one before. It is not replicated: after a failover,
//! the version checks of the state machines still reject a job that was made from an outdated document.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::watch;

/// The names of the things that a job changes.
pub type Subjects = Arc<BTreeSet<String>>;

#[derive(Default)]
pub struct JobQueue {
    /// The jobs that are waiting or being checked, oldest first.
    opening: watch::Sender<Vec<Subjects>>,
    /// The subjects of running jobs, by id.
    pub running: Mutex<BTreeMap<String, Subjects>>,
    /// Held by any node while it merges a catalogue change. Otherwise all but one would lose each round.
    pub catalogue_merges: tokio::sync::Mutex<()>,
}

/// A place in the queue, until it is dropped.
pub struct Ticket<'q> {
    queue: &'q JobQueue,
    pub subjects: Subjects,
}

impl JobQueue {
    /// Waits until no earlier ticket shares a subject.
    pub async fn enter(&self, subjects: BTreeSet<String>) -> Ticket<'_> {
        let ticket = Ticket { queue: self, subjects: Arc::new(subjects) };
        self.opening.send_modify(|all| all.push(ticket.subjects.clone()));
        let is_next = |all: &Vec<Subjects>| {
            let mut earlier = all.iter().take_while(|other| !Arc::ptr_eq(other, &ticket.subjects));
            earlier.all(|other| other.is_disjoint(&ticket.subjects))
        };
        self.opening.subscribe().wait_for(is_next).await.expect("the queue owns the sender");
        ticket
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.queue.opening.send_modify(|all| all.retain(|other| !Arc::ptr_eq(other, &self.subjects)));
    }
}
