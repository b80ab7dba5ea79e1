//! The migration service, which loads the state of customers from elsewhere and describes the node.

use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{ProducerId, Slot};
use reckoner_core::base::rules::MACHINE_VERSION;
use reckoner_core::placement::{SLOTS, slot_of};
use reckoner_runtime::config::Config;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::migration::Migration;
use reckoner_sdk::proto::{
    ContinueBillIdsRequest, CountedNumbers, DescribeReply, DescribeRequest, LoadCountersRequest, LoadProducersRequest,
    LoadReply, ShowProducerReply, ShowProducerRequest,
};
use reckoner_shard::machine::command::{Command, CommandOutcome};
use reckoner_shard::machine::takeover::request::{InheritedProducers, NumberedProducer, Takeover};
use serde_json::{Value, json};
use tonic::{Request, Response, Status};

use crate::api::wire;

/// Serves the calls of `migration.proto`.
pub struct MigrationService(pub Arc<Context>);

impl Migration for MigrationService {
    async fn load_counters(&self, request: Request<LoadCountersRequest>) -> Result<Response<LoadReply>, Status> {
        let LoadCountersRequest { customer, archive, replace } = request.into_inner();
        let request =
            Takeover::Counters { root: wire::account_in(&customer)?, archive: archive.into(), clears: replace };
        Ok(Response::new(take_over(&self.0, slot_of(&customer), request).await?))
    }

    async fn continue_bill_ids(&self, request: Request<ContinueBillIdsRequest>) -> Result<Response<LoadReply>, Status> {
        let ContinueBillIdsRequest { customer, counts } = request.into_inner();
        let counts = counts.iter().map(|own| Ok::<_, ApiError>((wire::account_in(&own.payer)?, own.count)));
        let (root, counts) = (wire::account_in(&customer)?, counts.collect::<Result<_, _>>()?);
        Ok(Response::new(take_over(&self.0, slot_of(&customer), Takeover::BillCounts { root, counts }).await?))
    }

    async fn load_producers(&self, request: Request<LoadProducersRequest>) -> Result<Response<LoadReply>, Status> {
        let producers = producers_in(request.into_inner())?;
        Ok(Response::new(take_over(&self.0, Slot(producers.slot), Takeover::Producers(producers)).await?))
    }

    async fn show_producer(
        &self,
        request: Request<ShowProducerRequest>,
    ) -> Result<Response<ShowProducerReply>, Status> {
        let producer = producer_in(&request.into_inner().producer)?;
        let slot = slot_of(producer.as_str());
        let shard = shard_client::shard_of(&self.0, slot)?;
        let read = shard_client::read(&self.0, shard, Some(slot), Freshness::Linearizable).await?;
        Ok(Response::new(ShowProducerReply { is_inherited: read.view.is_inherited(&producer) }))
    }

    async fn describe(&self, _: Request<DescribeRequest>) -> Result<Response<DescribeReply>, Status> {
        let (version, settings) = (env!("CARGO_PKG_VERSION").to_owned(), behaviour(&self.0.config).to_string());
        Ok(Response::new(DescribeReply { version, machine: MACHINE_VERSION, settings: settings.into() }))
    }
}

async fn take_over(context: &Arc<Context>, slot: Slot, request: Takeover) -> Result<LoadReply, ApiError> {
    context.disks.admit(|| context.voters())?;
    let (_, mut outcomes, _) = shard_client::execute_in(context, slot, &[Command::TakeOver(Box::new(request))]).await?;
    match outcomes.pop().ok_or_else(|| ApiError::unavailable("the shard returned no result"))? {
        CommandOutcome::Done(_) => Ok(LoadReply {}),
        CommandOutcome::Refused(refusal) => Err(refusal.into()),
    }
}

fn producer_in(name: &str) -> Result<ProducerId, ApiError> {
    ProducerId::new(name).map_err(|error| ApiError::invalid(error.to_string()))
}

fn producers_in(request: LoadProducersRequest) -> Result<InheritedProducers, ApiError> {
    let LoadProducersRequest { slot, numbered, names, known_from, ids } = request;
    if slot >= u32::from(SLOTS) || ids.len() % 3 != 0 || numbered.iter().any(|own| own.ranges.len() % 2 != 0) {
        return Err(ApiError::invalid("the slot does not exist, or a list of ids or ranges is incomplete"));
    }
    let numbered = numbered.iter().map(|CountedNumbers { producer, ranges }| {
        let ranges = ranges.chunks_exact(2).map(|pair| (pair[0], pair[1])).collect();
        Ok(NumberedProducer { name: producer_in(producer)?, ranges })
    });
    Ok(InheritedProducers {
        slot: slot as u16,
        numbered: numbered.collect::<Result<_, ApiError>>()?,
        names: names.iter().map(|name| producer_in(name)).collect::<Result<_, _>>()?,
        known_from,
        ids: ids.chunks_exact(3).map(|own| [own[0], own[1], own[2]]).collect(),
    })
}

/// Addresses, paths and names differ between any two clusters, so they only count as set or not.
fn behaviour(config: &Config) -> Value {
    let provider =
        config.stripe_key_file.as_ref().map(|_| "stripe").or(config.payment_provider.as_ref().map(|_| "adapter"));
    json!({
        "bytes_in_flight_max": config.bytes_in_flight_max,
        "check_interval_ms": config.check_interval_ms,
        "cycle_interval_ms": config.cycle_interval_ms,
        "election_timeout_ms": config.election_timeout_ms,
        "has_jwt_issuer": config.jwt_issuer.is_some(),
        "has_mail_templates": config.mail_templates.is_some(),
        "has_public_url": config.public_url.is_some(),
        "has_smtp_server": config.smtp_server.is_some(),
        "ids_bytes_max": config.ids_bytes_max,
        "ids_retention_days": config.ids_retention_days,
        "jwt_customers_claim": config.jwt_customers_claim,
        "jwt_lifetime_max_minutes": config.jwt_lifetime_max_minutes,
        "jwt_roles_claim": config.jwt_roles_claim,
        "payment_provider": provider,
        "records_in_flight_max": config.records_in_flight_max,
        "smtp_plaintext": config.smtp_plaintext,
        "stripe_poll_seconds": config.stripe_poll_seconds,
        "tls_always": config.tls_always,
        "webhook_networks": config.webhook_networks,
    })
}
