//! The root actor: starts the replica manager and the loops that follow the cluster's tables, restarts what failed, and
//! stops all in their order. What the children do is in their own files; a shard that halts is the replica manager's
//! matter.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use ractor::{Actor, ActorCell, ActorId, ActorProcessingErr, ActorRef, SpawnErr, SupervisionEvent};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::admin::replica_manager::{self, ReplicaManager};
use super::job_cleanup::JobCleanup;
use super::job_runner::JobRunner;
use super::moves::rebalancer::Rebalancer;
use super::moves::slot_migration::SlotMigrator;
use super::receivables::bookkeeper::Bookkeeper;
use super::reconciler::{Reconcile, Reconciler};
use crate::routing::context::Context;

/// A child that fails more often than this within [`RESTART_WINDOW`] fails for a reason that a restart does not heal.
const RESTARTS_MAX: usize = 5;
const RESTART_WINDOW: Duration = Duration::from_secs(60);

/// The loops that follow the cluster's tables: their names, and how they start. They stop in this order.
const LOOPS: [(&str, StartLoop); 5] = [
    ("bookkeeper", start::<Bookkeeper>),
    ("slot migrator", start::<SlotMigrator>),
    ("rebalancer", start::<Rebalancer>),
    ("job cleanup", start::<JobCleanup>),
    ("job runner", start::<JobRunner>),
];

type StartLoop = fn(Arc<Context>, ActorCell) -> BoxFuture<'static, Result<ActorCell, SpawnErr>>;

fn start<R: Reconcile<Arguments = Arc<Context>>>(
    context: Arc<Context>,
    supervisor: ActorCell,
) -> BoxFuture<'static, Result<ActorCell, SpawnErr>> {
    Box::pin(Reconciler::<R>::start(context, supervisor))
}

pub enum Message {
    /// Stop the children in their order, then this actor.
    Stop { done: oneshot::Sender<()> },
}

pub struct Supervisor;

pub struct Children {
    context: Arc<Context>,
    replica_manager: ActorRef<replica_manager::Message>,
    /// As [`LOOPS`] lists them.
    loops: Vec<ActorCell>,
    failures: Vec<Instant>,
    stopping: bool,
}

impl Actor for Supervisor {
    type Msg = Message;
    type State = Children;
    type Arguments = Arc<Context>;

    async fn pre_start(
        &self,
        myself: ActorRef<Message>,
        context: Arc<Context>,
    ) -> Result<Children, ActorProcessingErr> {
        let (replica_manager, _) =
            Actor::spawn_linked(None, ReplicaManager, context.clone(), myself.get_cell()).await?;
        let mut loops = Vec::with_capacity(LOOPS.len());
        for (_, start) in LOOPS {
            loops.push(start(context.clone(), myself.get_cell()).await?);
        }
        Ok(Children { context, replica_manager, loops, failures: Vec::new(), stopping: false })
    }

    async fn handle(
        &self,
        myself: ActorRef<Message>,
        message: Message,
        state: &mut Children,
    ) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Stop { done } => {
                state.stop().await;
                // The asker may have run out of patience.
                let _ = done.send(());
                myself.stop(None);
                Ok(())
            }
        }
    }

    async fn handle_supervisor_evt(
        &self,
        myself: ActorRef<Message>,
        event: SupervisionEvent,
        state: &mut Children,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(who, error) if !state.stopping => {
                state.restart(&myself, who.get_id(), &error.to_string()).await
            }
            _ => Ok(()),
        }
    }
}

impl Children {
    /// First what makes new work, then what holds the groups: the replica manager hands leaders over before it closes
    /// them.
    async fn stop(&mut self) {
        self.stopping = true;
        let timeout = Some(Duration::from_millis(self.context.config.stop_timeout_ms));
        for ((name, _), actor) in LOOPS.iter().zip(&self.loops) {
            if actor.stop_and_wait(None, timeout).await.is_err() {
                tracing::warn!("the {name} did not stop in time");
            }
        }
        let (done, stopped) = oneshot::channel();
        if self.replica_manager.send_message(replica_manager::Message::Stop { done }).is_ok() {
            // Dropped when the replica manager is gone already.
            let _ = stopped.await;
        }
    }

    async fn restart(
        &mut self,
        myself: &ActorRef<Message>,
        who: ActorId,
        error: &str,
    ) -> Result<(), ActorProcessingErr> {
        let now = Instant::now();
        self.failures.retain(|at| now.duration_since(*at) < RESTART_WINDOW);
        self.failures.push(now);
        if self.failures.len() > RESTARTS_MAX {
            let reason =
                format!("background tasks failed {} times within {RESTART_WINDOW:?}: {error}", self.failures.len());
            self.context.fatal_error.raise(&reason);
            return Ok(());
        }
        let context = self.context.clone();
        if who == self.replica_manager.get_id() {
            tracing::error!(error, "the replica manager failed; restarting it");
            (self.replica_manager, _) = Actor::spawn_linked(None, ReplicaManager, context, myself.get_cell()).await?;
        }
        for (actor, (name, start)) in self.loops.iter_mut().zip(LOOPS).filter(|(actor, _)| actor.get_id() == who) {
            tracing::error!(error, "the {name} failed; restarting it");
            *actor = start(self.context.clone(), myself.get_cell()).await?;
        }
        Ok(())
    }
}
