//! What strangers get: pages in a browser of this machine, programs that mistake the port, and programs that know the
//! nodes' own contract.

use std::time::Duration;

use reckoner_cluster::metadata::command as meta;
use reckoner_cluster::peers::channel::as_member;
use reckoner_cluster::replica::shard::outcomes_of;
use reckoner_core::base::id::{AccountId, CatalogueName, ShardId, Slot};
use reckoner_core::base::time::{CycleId, Timestamp};
use reckoner_core::placement::{SLOTS, SlotRange, slot_of};
use reckoner_raft::machine::Position;
use reckoner_runtime::internal::rpc::internal;
use reckoner_runtime::internal::{ExecuteRequest, HelloRequest, ProposeRequest, StageBlobRequest};
use reckoner_sdk::client::Client;
use reckoner_sdk::grpc::stub::Stub;
use reckoner_sdk::trust::credentials::Credentials;
use reckoner_sdk::trust::secret::Secret;
use reckoner_shard::machine::command::{BilledRoot, Command, CommandOutcome};
use reckoner_shard::machine::encoding::codec::encode_commands;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::Code;

use crate::local::{LocalCluster, LocalConfig, secret};

const PATIENCE: Duration = Duration::from_secs(60);

pub(super) async fn cluster() -> LocalCluster {
    let cluster = LocalCluster::start(LocalConfig { shards: 1, ..LocalConfig::default() }).await.unwrap();
    cluster.ready(PATIENCE).await.unwrap();
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_are_no_calls_are_turned_away() {
    let cluster = cluster().await;
    let address = cluster.endpoints().remove(0);
    let port = address.rsplit_once(':').unwrap().1;

    // Method, path, headers; the status, and a word of the answer. Each sends an empty gRPC message.
    const LIST: &str = "/reckoner.v1.Documents/ListAccounts";
    const GRPC: &str = "content-type: application/grpc";
    const TEXT: &str = "content-type: text/plain";
    const JSON: &str = "content-type: application/json";
    let at = |host: &str| format!("host: {host}:{port}");
    let rows: &[(&str, &str, &[&str], u16, &str)] = &[
        ("POST", LIST, &[GRPC, &at("127.0.0.1")], 200, "grpc-status: 16"),
        ("POST", "/reckoner.raft.v1.Peers/Exchange", &[GRPC, &at("127.0.0.1")], 200, "grpc-status: 7"),
        ("POST", LIST, &["content-type: application/grpc+proto; x=y", &at("localhost")], 200, ""),
        ("POST", LIST, &[GRPC, &at("reckoner.billing.svc.cluster.local")], 200, ""),
        ("POST", LIST, &[GRPC, &at("127.0.0.1"), &format!("origin: http://127.0.0.1:{port}")], 200, ""),
        // What a browser sends for any page without asking first.
        ("POST", LIST, &[TEXT, &at("127.0.0.1")], 415, "nothing was stored"),
        ("POST", LIST, &[TEXT, &at("127.0.0.1"), "origin: http://cats.example"], 403, "cats.example"),
        ("POST", LIST, &["content-type: application/x-www-form-urlencoded", &at("127.0.0.1")], 415, "gRPC"),
        ("POST", LIST, &["content-type: application/grpc-web", &at("127.0.0.1")], 415, "gRPC"),
        ("POST", LIST, &[&at("127.0.0.1")], 415, "gRPC"),
        // What it sends where the node says yes first, which it never does.
        ("POST", LIST, &[GRPC, &at("127.0.0.1"), "origin: http://cats.example"], 403, ""),
        ("POST", LIST, &[GRPC, &at("127.0.0.1"), "origin: null"], 403, ""),
        ("POST", LIST, &[GRPC, &at("127.0.0.1"), "origin: http://127.0.0.1:1"], 403, ""),
        ("POST", LIST, &[GRPC, &at("127.0.0.1"), "sec-fetch-site: cross-site"], 403, ""),
        ("OPTIONS", LIST, &[&at("127.0.0.1"), "origin: http://cats.example"], 403, ""),
        // A page whose own name leads here.
        ("POST", LIST, &[GRPC, &at("cats.example")], 421, ""),
        ("POST", LIST, &[GRPC, &at("cats.example"), &format!("origin: http://cats.example:{port}")], 421, ""),
        ("GET", "/metrics", &[&at("cats.example")], 421, "`hosts`"),
        ("GET", "/metrics", &[&at("127.0.0.1"), "sec-fetch-site: cross-site"], 401, "no token"),
        ("GET", "/healthz", &[&at("localhost")], 200, "alive"),
        // Wrong paths and methods.
        ("POST", "/v1/nothing-is-here", &[JSON, &at("127.0.0.1")], 404, "nothing was stored"),
        ("PUT", "/", &[JSON, &at("127.0.0.1")], 404, "nothing was stored"),
        ("GET", "/v1/nothing-is-here", &[&at("127.0.0.1")], 404, "/v1/nothing-is-here"),
        ("POST", "/reckoner.v1.Nobody/List", &[GRPC, &at("127.0.0.1")], 404, "grpc-status: 12"),
        ("POST", "/reckoner.v1.Documents/Nothing", &[GRPC, &at("127.0.0.1")], 404, "grpc-status: 12"),
        ("GET", LIST, &[&at("127.0.0.1")], 405, "allow: POST"),
        ("PUT", LIST, &[GRPC, &at("127.0.0.1")], 405, ""),
        ("POST", "/metrics", &[JSON, &at("127.0.0.1")], 405, ""),
    ];
    for (method, path, headers, status, word) in rows {
        let answer = ask(&address, method, path, headers).await;
        let expected = format!("HTTP/1.1 {status} ");
        assert!(answer.starts_with(&expected), "{method} {path} {headers:?}: {status} is right\n{answer}");
        assert!(answer.contains(word), "{method} {path} {headers:?}: '{word}' is missing\n{answer}");
    }
    cluster.stop().await;
}

pub(super) fn channel(cluster: &LocalCluster, credentials: Credentials) -> Stub {
    let endpoints = cluster.endpoints();
    Client::lazy(&endpoints, credentials.into()).unwrap().routes().stub(&endpoints[0]).unwrap()
}

/// The whole answer to one request, headers included.
async fn ask(address: &str, method: &str, path: &str, headers: &[&str]) -> String {
    let mut stream = TcpStream::connect(address).await.unwrap();
    let headers: String = headers.iter().map(|header| format!("{header}\r\n")).collect();
    let head = format!("{method} {path} HTTP/1.1\r\n{headers}connection: close\r\ncontent-length: 5\r\n\r\n");
    stream.write_all(head.as_bytes()).await.unwrap();
    stream.write_all(&[0; 5]).await.unwrap();
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer).await.unwrap();
    String::from_utf8_lossy(&answer).into_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_is_no_node_of_the_cluster_does_not_call_as_one() {
    let cluster = cluster().await;
    let own = cluster.node(1).unwrap().context().cluster;

    // Neither a stranger, nor a token of all roles, nor an administrator; another secret gets no connection.
    let grant = cluster.client().who_am_i().await.unwrap().token.unwrap().grant;
    let request = reckoner_sdk::proto::CreateTokenRequest { name: "all".into(), grant, ..Default::default() };
    let token = Credentials::Token(cluster.client().create_token(request).await.unwrap().text);
    for credentials in
        [Credentials::None, token, Credentials::Secret(secret()), Credentials::Node(Secret::new("other"))]
    {
        let is_other = matches!(credentials, Credentials::Node(_));
        let caller = as_member(channel(&cluster, credentials), own, 1);
        let expected = if is_other { Code::Unavailable } else { Code::PermissionDenied };
        assert_eq!(caller.unary(internal::HELLO, HelloRequest {}).await.unwrap_err().code(), expected);
    }

    let channel = channel(&cluster, Credentials::Node(secret()));
    let stage = || StageBlobRequest { hash: vec![0; 32].into(), json: Default::default() };

    // A node asks who somebody is before it belongs to anything.
    let nobody = channel.clone();
    assert_eq!(nobody.unary(internal::HELLO, HelloRequest {}).await.unwrap().node, 1);
    assert_eq!(nobody.unary(internal::STAGE_BLOB, stage()).await.unwrap_err().code(), Code::InvalidArgument);

    for (cluster, node, code) in [(own + 1, 1, Code::InvalidArgument), (own, 9, Code::Unavailable)] {
        let other = as_member(channel.clone(), cluster, node);
        assert_eq!(
            other.unary(internal::STAGE_BLOB, stage()).await.unwrap_err().code(),
            code,
            "node {node} of {cluster:x}"
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_is_passed_over_and_no_stranger_makes_a_node_hold_a_large_one() {
    let cluster = cluster().await;
    let stub = channel(&cluster, Credentials::Node(secret()));
    for (messages, expected) in [(0, Code::InvalidArgument), (1, Code::Ok), (2, Code::InvalidArgument)] {
        let hellos = tonic::Request::new(futures::stream::iter(vec![HelloRequest {}; messages]));
        let reply = stub.duplex::<_, ()>(reckoner_sdk::grpc::call::Call::at(internal::HELLO.path), hellos).await;
        assert_eq!(reply.map_or_else(|status| status.code(), |_| Code::Ok), expected, "{messages} messages");
    }

    let stranger = channel(&cluster, Credentials::None);
    // Field 1 is a name of 2 KiB for both; field 7 asks reflection for all services. It ends without a word.
    let request = [&[0x0a, 0x80, 0x10][..], &[b'a'; 2 << 10], &[0x3a, 0]].concat();
    for (path, expected) in [
        ("/grpc.health.v1.Health/Check", Code::OutOfRange),
        ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Code::Internal),
    ] {
        let reply = stranger.unary_encoded(path, tonic::Request::new(request.clone().into())).await;
        assert_eq!(reply.unwrap_err().code(), expected, "{path}");
    }
    cluster.stop().await;
}

/// One who passes for a node asks for each thing that would stop, or hold up, every replica that answers it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_between_nodes_stops_one() {
    let cluster = cluster().await;
    let own = cluster.node(1).unwrap().context().cluster;
    let channel = channel(&cluster, Credentials::Node(secret()));
    let caller = as_member(channel, own, 1);

    let (root, cycle) = (AccountId::new("acme").unwrap(), "2025-09".parse::<CycleId>().unwrap());
    let (bills, postings) = (Vec::new(), Vec::new());
    let billed = BilledRoot {
        root,
        cycle,
        bills,
        payables: Vec::new(),
        taxed_at_zero: Vec::new(),
        bodies: Vec::new(),
        sales: Vec::new(),
        postings,
        run: None,
        archive: Some([7; 32]),
        unpriced: None,
        failure: None,
    };
    let slots = SlotRange { first: 0, last: 9 };
    let commands = [
        Command::UpgradeStateMachine { version: 99 },
        Command::Billed { slot: slot_of("acme"), roots: vec![billed] },
        Command::Billed { slot: Slot(u16::MAX), roots: Vec::new() },
        Command::FreezeSlots { id: 1, slots },
        Command::FinishMigration { id: 1, slots, epoch: Some(9) },
        Command::ImportSlots { id: 1, slots: SlotRange { first: SLOTS, last: 0 }, at: 0, chunk: vec![1] },
        Command::PutContract { document: vec![b' '; 2 << 20], job: "j".into() },
    ];
    for command in commands {
        let commands = encode_commands(Timestamp(i64::MAX), 0, std::slice::from_ref(&command)).into();
        let reply = caller.unary(internal::EXECUTE, ExecuteRequest { shard: 1, commands }).await.unwrap();
        let outcomes = outcomes_of(&reply.outcome).unwrap();
        assert!(matches!(outcomes[..], [CommandOutcome::Refused(_)]), "{command:?}: {outcomes:?}");
    }

    // A catalogue that nobody has would be waited for, without end.
    let name = CatalogueName::new("nowhere").unwrap();
    let activate = Command::ActivateCatalogue { name, version: 1, hash: [7; 32], effective: cycle };
    let commands = encode_commands(Timestamp(0), 0, &[activate]).into();
    let refused = caller.unary(internal::EXECUTE, ExecuteRequest { shard: 1, commands }).await.unwrap_err();
    assert_eq!(refused.code(), Code::Unavailable, "{refused}");

    for garbage in [vec![], vec![9; 40], encode_commands(Timestamp(0), 0, &[])[..9].to_vec()] {
        let refused =
            caller.unary(internal::EXECUTE, ExecuteRequest { shard: 1, commands: garbage.into() }).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
    }
    let recover = meta::encode(meta::Command::Recover(meta::Recover::default()));
    let refused = caller.unary(internal::PROPOSE, ProposeRequest { entry: recover }).await.unwrap_err();
    assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");

    // Nothing of it is in the log, and the shard goes on.
    let shard = cluster.node(1).unwrap().context().shards.get(ShardId(1)).unwrap();
    let (outcomes, position) = shard.command(&[Command::Tick]).await.unwrap();
    assert!(matches!(outcomes[..], [CommandOutcome::Done(_)]) && position > Position::default(), "{outcomes:?}");
    assert_eq!(shard.view(None).await.unwrap().view.machine, reckoner_core::base::rules::MACHINE_VERSION);
    cluster.stop().await;
}
