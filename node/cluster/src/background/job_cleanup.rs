//! Removes the remains of jobs that failed: holds in the shards, and catalogue versions that no shard activated.
//!
//! It compares the state with the running jobs, so it does not matter how a job failed or which release ran it.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::injected_bug::InjectedBug;
use reckoner_shard::machine::command::Command;

use super::reconciler::{Reconcile, Wake};
use crate::metadata::command as meta;
use crate::metadata::command::CatalogueRow;
use crate::peers::calls;
use crate::replica::shard::Shard;
use crate::routing::context::Context;
use crate::routing::shard_facts;

const INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct JobCleanup {
    context: Arc<Context>,
    /// The hashes of the catalogue versions that need no further look.
    confirmed: BTreeSet<Bytes>,
}

impl Reconcile for JobCleanup {
    type Arguments = Arc<Context>;

    fn begin(context: Arc<Context>) -> (Self, Wake) {
        let wake = Wake { asked: Arc::default(), tables: Some(context.meta.watch()) };
        (Self { context, confirmed: BTreeSet::new() }, wake)
    }

    async fn look(&mut self) -> Duration {
        let stopping = self.context.stopping.clone();
        if let Some(Err(error)) = stopping.run_until_cancelled(self.clean_up()).await {
            tracing::debug!(error = error.status().message(), "could not clean up after failed jobs; retrying");
        }
        INTERVAL
    }
}

impl JobCleanup {
    async fn clean_up(&mut self) -> Result<(), ApiError> {
        let shards = self.context.shards.all();
        let released =
            join_all(shards.iter().filter(|shard| shard.leads()).map(|shard| self.release_holds(shard))).await;
        if self.context.meta.leads() {
            self.withdraw_versions().await?;
        }
        released.into_iter().collect()
    }

    async fn release_holds(&self, shard: &Shard) -> Result<(), ApiError> {
        let (context, holds) = (&self.context, shard.holds());
        let releases = || {
            let orphans = holds.iter().filter(|(hash, _)| !context.meta.state().is_being_applied(*hash));
            Vec::from_iter(orphans.map(|(hash, hold)| Command::release(hold.name.clone(), *hash)))
        };
        if releases().is_empty() || context.injected_bug == Some(InjectedBug::HoldsKept) {
            return Ok(());
        }
        // This node may not have heard of the hold's job yet.
        calls::latest_map(context).await?;
        let releases = releases();
        if !releases.is_empty() {
            shard.command(&releases).await.map_err(|error| ApiError::of_group(error, shard.id().0, 0))?;
        }
        Ok(())
    }

    /// Such a version would be shown as the newest, and the next change would be merged into it.
    async fn withdraw_versions(&mut self) -> Result<(), ApiError> {
        let (context, state) = (&self.context, self.context.meta.state());
        let is_in_doubt =
            |row: &&CatalogueRow| !self.confirmed.contains(&row.hash) && !state.is_being_applied(&row.hash);
        let doubtful = Vec::from_iter(state.catalogues().iter().filter(is_in_doubt));
        if doubtful.is_empty() || context.awaits_upgrade() {
            return Ok(());
        }
        let facts = shard_facts::of_all(context, "").await?;
        let active: BTreeSet<Bytes> = facts.into_iter().flat_map(|facts| facts.catalogues).collect();
        for row in doubtful {
            // A catalogue that no shard knows at all may be waiting for a recovery.
            let is_known =
                state.catalogues().iter().any(|other| other.name == row.name && active.contains(&other.hash));
            if active.contains(&row.hash) || !is_known {
                self.confirmed.insert(row.hash.clone());
            } else if context.meta.state().jobs() == state.jobs() {
                tracing::info!(name = row.name, version = row.version, "withdrawing a rejected catalogue version");
                let withdrawn = context.meta.propose(meta::Command::Withdraw(row.clone())).await;
                withdrawn.map_err(|error| ApiError::of_group(error, 0, 0))?;
            }
        }
        Ok(())
    }
}
