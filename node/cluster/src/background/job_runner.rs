//! The job runner: a loop on every node. It reports this node's address, zone and weight. On the meta group's leader it
//! founds the cluster once and runs jobs step by step. What a step does is in [`crate::apply::step`].

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use reckoner_runtime::config::Member;
use reckoner_runtime::internal::ProposeRequest;
use reckoner_runtime::internal::rpc::internal;
use tokio::time::timeout;

use super::moves::rebalancer;
use super::reconciler::{Reconcile, Wake};
use crate::apply::step::{self, StepResult};
use crate::metadata::command::{self, Command, EndSteps, NodeRow, PutNode, SetTopology, StepEnd, StepState};
use crate::metadata::state::{MetaState, founding};
use crate::peers::calls;
use crate::routing::context::Context;
use crate::routing::identity_check::refuse_duplicate;

/// How often the runner looks when nobody woke it: a step that waits is tried again.
const INTERVAL: Duration = Duration::from_millis(500);

/// How long another node may take to record an address.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub struct JobRunner {
    context: Arc<Context>,
    /// The others took the address under which this node came back; it hears of that in a moment.
    is_known: bool,
}

impl Reconcile for JobRunner {
    type Arguments = Arc<Context>;

    fn begin(context: Arc<Context>) -> (Self, Wake) {
        let wake = Wake { asked: Arc::default(), tables: Some(context.meta.watch()) };
        (Self { context, is_known: false }, wake)
    }

    async fn look(&mut self) -> Duration {
        if self.context.meta.leads() {
            self.run_jobs().await;
        } else {
            self.correct_own_address().await;
        }
        self.report_topology().await;
        INTERVAL
    }
}

impl JobRunner {
    async fn run_jobs(&mut self) {
        let state = self.context.meta.state();
        if !state.is_founded() {
            self.found().await;
            return;
        }
        self.correct_own_address().await;
        let open: Vec<String> = state.jobs().iter().filter(|job| !job.ended()).map(|job| job.id.clone()).collect();
        for job in open {
            self.advance(&job).await;
        }
    }

    async fn found(&self) {
        let context = &self.context;
        let node = |member: &Member| NodeRow { id: member.id, address: member.address.clone(), ..NodeRow::default() };
        let nodes = context.members.iter().map(node).collect();
        let command = founding(context.cluster, nodes, context.shards_founded);
        if let Err(error) = context.meta.propose(command).await {
            tracing::debug!(%error, "the cluster is not initialised yet");
        }
    }

    /// A node may come back under another address: until the others know it, no leader finds it.
    async fn correct_own_address(&mut self) {
        let (context, state) = (&self.context, self.context.meta.state());
        let recorded = state.address(context.node).unwrap_or_default().to_owned();
        if recorded.is_empty() || recorded == context.address {
            self.is_known = false;
            return;
        }
        let (client, run) = (&context.client, Some(context.run));
        if let Err(duplicate) = refuse_duplicate(client, &recorded, context.cluster, context.node, run).await {
            return context.fatal_error.fence(&duplicate.to_string());
        }
        let node = NodeRow { id: context.node, address: context.address.clone(), ..NodeRow::default() };
        let command = Command::PutNode(PutNode { node: Some(node) });
        let is_known = match context.meta.leads() {
            true => context.meta.propose(command).await.is_ok(),
            false => self.propose_through_others(&state, command).await,
        };
        let address = &context.address;
        if is_known && !self.is_known {
            tracing::info!(%recorded, %address, "the cluster has recorded this node's new address");
        }
        self.is_known |= is_known;
    }

    /// Records this node's zone and weight.
    async fn report_topology(&self) {
        let (context, state) = (&self.context, self.context.meta.state());
        let (zone, weight) = (&context.config.zone, context.config.weight);
        // A copy of this node at another address must not overwrite the report.
        let row = state.node(context.node).filter(|row| row.address == context.address);
        let is_due = row.is_some_and(|row| state.needs_topology(row, zone, weight));
        if !is_due {
            return;
        }
        let command = Command::SetTopology(SetTopology { node: context.node, zone: zone.clone(), weight });
        match rebalancer::propose(context, command).await {
            Ok(outcome) if outcome.unchanged => (),
            Ok(_) => tracing::info!(%zone, weight, "the cluster has recorded this node's zone and weight"),
            Err(error) => tracing::debug!(error = %error.status(), "could not record the zone and weight; retrying"),
        }
    }

    /// Whoever leads the meta group takes the command; who that is, nobody may have told this node.
    async fn propose_through_others(&self, state: &MetaState, command: Command) -> bool {
        let entry = command::encode(command);
        for node in state.nodes().filter(|node| node.id != self.context.node) {
            let Ok(channel) = calls::channel(&self.context, &node.address) else { continue };
            let call = channel.unary(internal::PROPOSE, ProposeRequest { entry: entry.clone() });
            if matches!(timeout(PROPOSE_TIMEOUT, call).await, Ok(Ok(_))) {
                return true;
            }
        }
        false
    }

    /// Runs the steps of a job until it ends or one has to wait.
    async fn advance(&self, id: &str) {
        let context = &self.context;
        loop {
            let state = context.meta.state();
            let Some(job) = state.job(id) else { return };
            let wave = job.next_wave();
            if wave.is_empty() {
                context.waits.set(id, None);
                return;
            }
            let came = join_all(wave.iter().map(|at| step::run(context, job, &job.steps[*at]))).await;
            let (mut ends, mut waits) = (Vec::new(), None);
            for (at, came) in wave.into_iter().zip(came) {
                let (state, detail, refusal) = match came {
                    StepResult::Done(detail) => (StepState::Done, detail, 0),
                    StepResult::Refused(refusal) => {
                        (StepState::Refused, refusal.detail, u32::from(refusal.reason.number()))
                    }
                    StepResult::Later(what) => {
                        tracing::info!(
                            job = id,
                            step = job.steps[at].name,
                            what,
                            "a job step cannot complete yet; retrying"
                        );
                        waits.get_or_insert(what);
                        continue;
                    }
                };
                ends.push(StepEnd { step: at as u32, state: state as i32, detail, refusal });
            }
            if !ends.is_empty() {
                let ended = EndSteps { job: id.to_owned(), ends };
                if let Err(error) = context.meta.propose(Command::EndSteps(ended)).await {
                    tracing::info!(job = id, %error, "could not record completed job steps; they will run again");
                    return;
                }
            }
            if waits.is_some() {
                context.waits.set(id, waits);
                return;
            }
        }
    }
}
