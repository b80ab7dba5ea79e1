//! Lists the plans that customers can subscribe to.

use std::collections::BTreeMap;
use std::sync::Arc;

use reckoner_cluster::peers::calls;
use reckoner_cluster::routing::context::Context;
use reckoner_core::base::time::Timestamp;
use reckoner_core::pricing::document::CatalogueDocument;
use reckoner_core::pricing::document::plan::PlanDocument;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::plans::Plans;
use reckoner_sdk::proto::{ListPlansReply, ListPlansRequest, PlanSummary, ShowCatalogueRequest};
use tonic::{Request, Response, Status};

use super::catalogue::CatalogueReader;
use crate::access::caller;

pub struct PlansService(pub Arc<Context>);

impl Plans for PlansService {
    async fn list(&self, request: Request<ListPlansRequest>) -> Result<Response<ListPlansReply>, Status> {
        calls::latest_map(&self.0).await?;
        let mut names = vec![request.into_inner().catalogue];
        if names[0].is_empty() {
            names = self.0.meta.state().catalogues().iter().map(|row| row.name.clone()).collect();
            names.sort();
            names.dedup();
        }

        let mut reply = ListPlansReply::default();
        for name in names {
            // The newest version of a catalogue has every version of its plans.
            let json = CatalogueReader(&self.0).show(ShowCatalogueRequest { name, version: 0 }).await?.json;
            let catalogue =
                CatalogueDocument::from_json(&json).map_err(|why| ApiError::unavailable(why.to_string()))?;
            for plan in current_versions(&catalogue.plans, caller::now(&self.0)) {
                let mut summary = PlanSummary::default();
                (summary.name, summary.catalogue) = (plan.name.clone(), catalogue.name.to_string());
                (summary.effective, summary.currency) =
                    (plan.effective.date().to_string(), catalogue.currency.to_string());
                summary.json = plan.canonical().into();
                reply.plans.push(summary);
            }
        }
        Ok(Response::new(reply))
    }
}

/// Of each plan, the latest version that has started, or else the first one.
fn current_versions(plans: &[PlanDocument], now: Timestamp) -> impl Iterator<Item = &PlanDocument> {
    let mut versions = Vec::from_iter(plans);
    versions.sort_by_key(|plan| plan.effective);
    let mut current = BTreeMap::new();
    for plan in versions {
        if plan.effective <= now || !current.contains_key(&plan.name) {
            current.insert(&plan.name, plan);
        }
    }
    current.into_values()
}
