//! The server: services, `/v1`, health, reflection and plain pages on one listener, with limits on everything that a
//! caller can make grow.

use std::sync::Arc;
use std::time::Duration;

use axum::middleware::from_fn_with_state;
use futures::StreamExt as _;
use parking_lot::Mutex;
use reckoner_cluster::peers::calls::MESSAGE_LIMITS;
use reckoner_cluster::routing::context::Context;
use reckoner_raft::service::PeerService;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::rpc as node_rpc;
use reckoner_runtime::net::{CONNECTION_WINDOW_BYTES, KEEPALIVE, Listener, STREAM_WINDOW_BYTES};
use reckoner_sdk::grpc::service::LocalServices;
use reckoner_sdk::proto::{self, rpc};
use reckoner_sdk::task;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use super::admin::{access, cluster, health, internal};
use super::customers::{documents, grants, migration, offboarding, profiles};
use super::guard::{self, Guard, Hosts};
use super::invoicing::{bills, invoices, numbers};
use super::metering::{authorizations, costs, usage};
use super::receivables::{collection, events, payments};
use super::{pages, reports};
use crate::access::check::Gate;
use crate::access::grpc;
use crate::http::{console, router};

/// Calls at once on a connection; a client that wants more opens another.
const STREAMS_MAX: u32 = 1_024;

/// Health and reflection answer anybody, and hold a request until it is whole. Theirs have one name in them.
const OPEN_REQUEST_BYTES_MAX: usize = 1 << 10;

/// The longest that a call may take until it begins to answer. Closing a cycle waits for its folds.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The same for plain HTTP. It must pass first: tonic reports its own timeout with HTTP status 200.
const HTTP_TIMEOUT: Duration = REQUEST_TIMEOUT.saturating_sub(Duration::from_secs(1));

/// How long open calls may go on once the server stops.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(300);

/// How often the health service learns whether the node is ready.
const HEALTH_INTERVAL: Duration = Duration::from_millis(200);

/// The running server.
pub struct Server {
    stopping: CancellationToken,
    close: CancellationToken,
    cut: CancellationToken,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Server {
    /// New usage is refused from now on; everything else goes on.
    pub fn refuse_new_work(&self) {
        self.stopping.cancel();
    }

    /// Takes no more connections and calls, waits a moment for those under way, then ends them.
    pub async fn shut_down(&self) {
        self.close.cancel();
        let task = self.task.lock().take();
        if let Some(mut task) = task
            && tokio::time::timeout(DRAIN_TIMEOUT, &mut task).await.is_err()
        {
            self.cut.cancel();
            task.abort();
        }
    }

    /// Ends every connection at once.
    pub fn cut(&self) {
        self.cut.cancel();
        self.close.cancel();
        if let Some(task) = self.task.lock().take() {
            task.abort();
        }
    }
}

/// Serves everything on `listener`.
pub fn serve(context: &Arc<Context>, listener: Listener) -> Server {
    let (close, cut) = (CancellationToken::new(), CancellationToken::new());
    let gate = Arc::new(Gate::new(context.clone()));
    let watching = Arc::downgrade(&gate);
    listener.failures.get_or_init(|| {
        Box::new(move |from, why| {
            let error =
                ApiError::unauthenticated(format!("{why}; check that the other node uses the same cluster secret"));
            watching.upgrade().inspect(|gate| gate.refuse_stranger(from, "TLS", &error));
        })
    });

    let cut_each = cut.clone();
    let incoming = listener.incoming.map(move |accepted| accepted.map(|io| io.until(cut_each.clone())));
    let closed = close.clone().cancelled_owned();
    let (routes, reporter, services) = routes(context, gate);
    context.services.get_or_init(|| Arc::downgrade(&services));
    let server = tonic::transport::Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(STREAMS_MAX)
        .timeout(REQUEST_TIMEOUT)
        .accept_http1(true)
        .add_routes(routes)
        .serve_with_incoming_shutdown(incoming, closed);
    task::spawn(tell_health(context.clone(), reporter, close.clone()));
    let fatal_error = context.fatal_error.clone();
    let task = task::spawn(async move {
        if let Err(error) = server.await {
            fatal_error.raise(&format!("the server stopped: {error}"));
        }
        drop(services);
    });
    Server { stopping: context.stopping.clone(), close, cut, task: Mutex::new(Some(task)) }
}

/// Serving while the node has all it should have and is not stopping.
async fn tell_health(context: Arc<Context>, reporter: HealthReporter, close: CancellationToken) {
    while !close.is_cancelled() {
        let ready = health::is_ready(&health::findings(&context));
        let status = if ready { ServingStatus::Serving } else { ServingStatus::NotServing };
        reporter.set_service_status("", status).await;
        // Either way it is time to look again, or over.
        let _ = tokio::time::timeout(HEALTH_INTERVAL, close.cancelled()).await;
    }
}

/// Also returns the services alone, which the HTTP API calls after the gate has admitted a request.
fn routes(context: &Arc<Context>, gate: Arc<Gate>) -> (Routes, HealthReporter, Arc<LocalServices>) {
    let (reporter, health) = tonic_health::server::health_reporter();
    let reflection =
        || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(proto::DESCRIPTORS);
    let v1 = reflection().build_v1().expect("the descriptors were compiled with this program");
    // Python's reflection client speaks only this version.
    let v1alpha = reflection().build_v1alpha().expect("as above");
    let services = [
        node_rpc::internal::service(internal::InternalService(context.clone())),
        rpc::access::service(access::AccessService(context.clone())),
        rpc::usage::service(usage::UsageService(context.clone())),
        rpc::authorizations::service(authorizations::AuthorizationsService(context.clone())),
        rpc::documents::service(documents::DocumentsService(context.clone())),
        rpc::changes::service(super::customers::changes::ChangesService(context.clone())),
        rpc::profiles::service(profiles::ProfilesService(context.clone())),
        rpc::amendments::service(grants::AmendmentsService(context.clone())),
        rpc::bills::service(bills::BillsService(context.clone())),
        rpc::costs::service(costs::CostsService(context.clone())),
        rpc::records::service(super::metering::records::service::RecordsService::new(context.clone())),
        rpc::invoices::service(invoices::InvoicesService(context.clone())),
        rpc::numbers::service(numbers::NumbersService(context.clone())),
        rpc::offboarding::service(offboarding::OffboardingService(context.clone())),
        rpc::migration::service(migration::MigrationService(context.clone())),
        rpc::reports::service(reports::service::ReportsService(context.clone())),
        rpc::analysis::service(reports::analysis::AnalysisService(context.clone())),
        rpc::reservations::service(reports::reservations::ReservationsService(context.clone())),
        rpc::payments::service(payments::PaymentsService(context.clone())),
        rpc::collection::service(collection::CollectionService(context.clone())),
        rpc::receivables::service(reports::receivables::ReceivablesService(context.clone())),
        rpc::commitments::service(reports::commitments::CommitmentsService(context.clone())),
        rpc::accounting::service(super::accounting::service::AccountingService(context.clone())),
        rpc::sellers::service(super::receivables::sellers::SellersService(context.clone())),
        rpc::self_service::service(super::self_service::service::SelfServiceApi(context.clone())),
        rpc::events::service(events::EventsService(context.clone())),
        rpc::plans::service(super::customers::plans::PlansService(context.clone())),
        rpc::test_clock::service(super::admin::test_clock::TestClockService(context.clone())),
        rpc::backups::service(super::admin::backup_control::BackupsService(context.clone())),
        rpc::usage_archive::service(super::admin::archive_control::UsageArchiveService(context.clone())),
        rpc::founding::service(cluster::ClusterService(context.clone())),
        rpc::cluster::service(cluster::ClusterService(context.clone())),
    ];
    let behind_gate = Arc::new(LocalServices::new(&services));
    let routes = Routes::new(health.max_decoding_message_size(OPEN_REQUEST_BYTES_MAX));
    let routes = routes.add_service(v1.max_decoding_message_size(OPEN_REQUEST_BYTES_MAX));
    let routes = routes.add_service(v1alpha.max_decoding_message_size(OPEN_REQUEST_BYTES_MAX));
    let routes = routes.add_service(PeerService::new(context.host.clone()).into_server());
    let routes = services.into_iter().fold(routes, |routes, service| service.add_to(routes, MESSAGE_LIMITS));

    // A request meets the layer first that is added last.
    let services = routes.into_axum_router().route_layer(from_fn_with_state(context.clone(), guard::of_this_cluster));
    let services = guard::services(services.route_layer(from_fn_with_state(gate.clone(), grpc::layer)));
    let all = services
        .merge(router::routes(gate.clone()))
        .merge(pages::routes(gate))
        .merge(console::routes())
        .fallback(guard::nothing_here)
        .layer(from_fn_with_state(HTTP_TIMEOUT, guard::http_timeout));
    let guard = Guard { hosts: Hosts::new(&context.config, &context.address), context: Some(context.clone()) };
    (Routes::from(guard::everything(all, guard)), reporter, behind_gate)
}
