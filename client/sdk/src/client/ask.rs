//! One call: find the right node, follow redirects, try again until the deadline, and wait for nobody that hangs.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use prost::Message;
use reckoner_core::base::id::ShardId;
use tokio::time::Instant;
use tonic::{Request, Streaming};

use super::{Client, Target};
use crate::error::Error;
use crate::grpc::call::Call;
use crate::grpc::codec::decode;
use crate::grpc::stub::{PendingReply, Stub};
use crate::proto::{self, rpc};
use crate::retry::Waits;
use crate::routes::REFRESH_INTERVAL;
use crate::task;

/// A node that takes longer to say who leads is not waited for.
const MAP_TIMEOUT: Duration = Duration::from_secs(1);

/// gRPC's header of a call's timeout.
const TIMEOUT_KEY: &str = "grpc-timeout";

impl Client {
    /// Sends a request to whoever should have it, until an answer, a refusal or the deadline.
    pub(super) async fn ask<M, T>(&self, target: Target, call: Call<M, T>, request: M) -> Result<T, Error>
    where
        M: Message,
        T: Message + Default,
    {
        let reply = self.ask_encoded(target, call.path, request.encode_to_vec().into()).await?;
        decode(reply).map_err(|status| Error::from_status(&status))
    }

    /// Boxed, so that no caller compiles the tries again.
    fn ask_encoded(&self, target: Target, path: &'static str, request: Bytes) -> BoxFuture<'_, Result<Bytes, Error>> {
        Box::pin(self.ask_by(target, request, move |stub, request| stub.unary_encoded(path, request)))
    }

    /// The same for a stream of replies. It lives as long as it has to: only its beginning is subject to the deadline.
    pub(super) async fn ask_for_stream<M, T>(
        &self,
        target: Target,
        call: Call<M, Streaming<T>>,
        request: M,
    ) -> Result<Streaming<T>, Error>
    where
        M: Message + Clone + 'static,
        T: Message + Default + 'static,
    {
        let send = move |stub: Stub, mut request: Request<M>| {
            request.metadata_mut().remove(TIMEOUT_KEY);
            stub.server_streaming(call, request)
        };
        self.ask_by(target, request, send).await
    }

    /// The tries of a call, of which `call` makes one.
    async fn ask_by<M: Clone, T>(
        &self,
        target: Target,
        message: M,
        call: impl Fn(Stub, Request<M>) -> PendingReply<T>,
    ) -> Result<T, Error> {
        let mut waits = Waits::new(Instant::now() + self.deadline, self.inner.config.seed);
        self.inner.greeted.get_or_init(|| self.greet()).await;
        let (mut tries, mut followed) = (0_u32, false);
        let mut sent_to: Option<String> = None;
        let mut may_be_applied = false;

        loop {
            tries += 1;
            let (shard, address) = match (target, sent_to.take()) {
                (Target::Any, Some(address)) => (None, address),
                (target, _) => self.whom(target),
            };

            // A slow answer has most of the time; a node that hangs leaves some for another one.
            let timeout = waits.left().min(self.inner.config.attempt.max(self.deadline / 4 * 3));
            let mut request = Request::new(message.clone());
            request.set_timeout(timeout);
            self.inner.routes.mark(&mut request);
            let stub = self.inner.routes.stub(&address)?;

            // The server knows the timeout too; the margin lets its own answer come first.
            let answer = tokio::time::timeout(timeout + Duration::from_millis(200), call(stub, request)).await;
            let error = match answer {
                Ok(Ok(reply)) => {
                    self.inner.routes.tried(None);
                    self.inner.routes.heard(&address, true);
                    if self.inner.routes.wants_refresh(REFRESH_INTERVAL) {
                        let client = self.clone();
                        task::spawn(async move { client.learn_map().await });
                    }
                    return Ok(reply.into_inner());
                }
                Ok(Err(status)) => Error::from_status(&status),
                Err(_) => Error::Unavailable {
                    message: format!("no response within {} ms", timeout.as_millis()),
                    unknown: true,
                    retry_after: None,
                    redirect: None,
                },
            };

            // Only unavailability is retried; every other error goes to the caller.
            let Error::Unavailable { message: why, unknown, retry_after, redirect } = error else { return Err(error) };
            self.inner.routes.tried(Some(&why));
            self.inner.routes.heard(&address, !unknown);
            tracing::debug!(%address, why, tries, "call failed, trying again");

            // A later try that is turned away says nothing about an earlier one that got no answer.
            may_be_applied |= unknown;
            let unknown = may_be_applied;

            // A redirect may name another node or another shard.
            if let (Target::Any, Some(redirect)) = (target, &redirect)
                && !redirect.leader_address.is_empty()
            {
                sent_to = Some(redirect.leader_address.clone());
            }
            if let (Target::Shard(asked), Some(redirect)) = (target, &redirect)
                && redirect.shard != asked.0
            {
                // What was sent belongs to another shard: only the caller can cut it anew.
                self.follow(redirect).await;
                return Err(Error::Unavailable {
                    message: why,
                    unknown,
                    retry_after,
                    redirect: Some(redirect.clone()),
                });
            }

            // The client updates its routes and backs off, unless the deadline has passed.
            let wait = self.learn(shard, &address, redirect.as_ref(), &mut followed, retry_after, &mut waits).await;
            let Some(wait) = wait else {
                let spent = self.deadline.as_secs_f32();
                let message = format!("{why}; gave up after {tries} attempts in {spent} s, the last at {address}");
                return Err(Error::Unavailable { message, unknown, retry_after, redirect });
            };
            tokio::time::sleep(wait).await;
        }
    }

    fn whom(&self, target: Target) -> (Option<ShardId>, String) {
        let routes = &self.inner.routes;
        let shard = match target {
            Target::Any => None,
            Target::Slot(slot) => routes.shard_of(slot),
            Target::Shard(shard) => Some(shard),
        };
        let leader = shard.and_then(|shard| routes.leader_of(shard));
        (shard, leader.unwrap_or_else(|| routes.any()))
    }

    /// Takes over what a failed try taught; answers how long to wait, `None` at the deadline.
    async fn learn(
        &self,
        shard: Option<ShardId>,
        address: &str,
        redirect: Option<&proto::Redirect>,
        followed: &mut bool,
        hint: Option<Duration>,
        waits: &mut Waits,
    ) -> Option<Duration> {
        let routes = &self.inner.routes;
        let Some(redirect) = redirect else {
            if let Some(shard) = shard {
                routes.forget_leader(shard, address);
            }
            *followed = false;
            return waits.next(hint);
        };
        if routes.learn_redirect(redirect) && waits.left() > Duration::ZERO {
            self.learn_map().await;
        }
        // A redirect to a known leader is followed at once, but not two in a row: nodes that disagree are not chased.
        *followed = !*followed && !redirect.leader_address.is_empty() && waits.left() > Duration::ZERO;
        if *followed { Some(Duration::ZERO) } else { waits.next(hint) }
    }

    /// Takes over a redirect that came inside an answer, and the newer map that it may speak of.
    pub(crate) async fn follow(&self, redirect: &proto::Redirect) {
        if self.inner.routes.learn_redirect(redirect) {
            self.learn_map().await;
        }
    }

    /// Asks all endpoints at once before the first call, where there are several: who answers first is asked next, so
    /// that a node that hangs is waited for by nobody.
    async fn greet(&self) {
        let seeds = self.inner.routes.seeds();
        if seeds.len() > 1 {
            let greetings = seeds.iter().map(|seed| Box::pin(self.learn_map_of(seed)));
            // Nobody answered: the call finds out why.
            let _ = futures::future::select_ok(greetings).await;
        }
    }

    /// One try to get a newer map; a failure shows at the next call anyway.
    async fn learn_map(&self) {
        let _ = self.learn_map_of(&self.inner.routes.any()).await;
    }

    /// The same of one node, which counts as silent until it answers.
    async fn learn_map_of(&self, address: &str) -> Result<(), Error> {
        let routes = &self.inner.routes;
        let stub = routes.stub(address)?;
        let mut request = Request::new(proto::RoutesRequest {});
        request.set_timeout(MAP_TIMEOUT);
        routes.mark(&mut request);
        routes.heard(address, false);
        let reply = match tokio::time::timeout(MAP_TIMEOUT, stub.unary(rpc::cluster::ROUTES, request)).await {
            Ok(reply) => reply.map_err(|status| Error::from_status(&status))?,
            Err(_) => return Err(Error::unavailable(format!("{address} is not responding"))),
        };
        routes.heard(address, true);
        routes.learn(&reply).inspect_err(|error| {
            tracing::warn!(%error, "ignoring an invalid shard map");
        })
    }
}
