//! A node implements every call of its protos. The compiler does not check that, because the generated service traits
//! answer UNIMPLEMENTED by default.

use std::time::Duration;

use bytes::Bytes;
use reckoner_cluster::peers::channel::as_member;
use reckoner_sdk::grpc::stub::Stub;
use reckoner_sdk::trust::credentials::Credentials;
use tonic::{Code, Request};

use super::strangers_test::{channel, cluster};
use crate::local::secret;
use crate::schema::calls::CALLS;

/// The status with which a call starts to answer an empty message.
async fn code_of(stub: &Stub, path: &'static str) -> Code {
    let reply = stub.server_streaming_encoded(path, Request::new(Bytes::new()));
    let reply = tokio::time::timeout(Duration::from_secs(60), reply).await.expect(path);
    reply.map_or_else(|status| status.code(), |_| Code::Ok)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_call_has_a_handler() {
    let cluster = cluster().await;
    let administrator = channel(&cluster, Credentials::Secret(secret()));
    let member =
        as_member(channel(&cluster, Credentials::Node(secret())), cluster.node(1).unwrap().context().cluster, 1);

    let mut calls: Vec<(&Stub, &'static str)> = CALLS.iter().map(|call| (&administrator, call.path.as_str())).collect();
    let (service, _) = reckoner_runtime::internal::rpc::internal::HELLO.path.rsplit_once('/').unwrap();
    for line in include_str!("../../../runtime/proto/internal.proto").lines() {
        if let Some((name, _)) = line.trim().strip_prefix("rpc ").and_then(|rest| rest.split_once('(')) {
            calls.push((&member, format!("{service}/{name}").leak()));
        }
    }
    assert!(calls.len() > CALLS.len(), "the calls between nodes were not read");

    // Clients of release 0.3.0 add a suffix to these paths.
    for method in [
        "Amendments/SetAutoTopUp",
        "Amendments/TopUp",
        "Bills/ChangeSubscription",
        "Documents/ShowDocuments",
        "Payments/Receive",
        "Profiles/Create",
        "Profiles/Import",
        "Profiles/Update",
        "Usage/PushRows",
    ] {
        calls.push((&administrator, format!("/reckoner.v1.{method}V2").leak()));
    }

    // A call that is denied never reaches its handler, so it would prove nothing.
    for (stub, path) in calls {
        let code = code_of(stub, path).await;
        assert!(
            ![Code::Unimplemented, Code::PermissionDenied, Code::Unauthenticated].contains(&code),
            "{path}: {code}"
        );
    }
    assert_eq!(code_of(&administrator, "/reckoner.v1.Bills/Missing").await, Code::Unimplemented);
    cluster.stop().await;
}
