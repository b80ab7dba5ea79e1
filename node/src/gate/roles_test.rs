//! Each role tries each call of the contract over gRPC, for its own customer and for another. What must come is written
//! here by hand, so a call that is added or opened wider fails until somebody has thought about it.

use prost_reflect::{DynamicMessage, Value};
use reckoner_client::client::Client;
use reckoner_client::error::Error;
use reckoner_client::proto::{CreateTokenRequest, Grant, Role};
use reckoner_client::trust::credentials::Credentials;
use tonic::Request;
use tonic_prost::ProstCodec;

use super::grant::ROLES;
use crate::contract::calls::{CALLS, Call};
use crate::local::{LocalCluster, LocalConfig};

/// What a token gets that is held to some customers.
#[derive(Clone, Copy, PartialEq)]
enum Confinement {
    /// What any other gets.
    Open,
    /// Another's customer does not exist.
    ByCustomer,
    Closed,
}

use Confinement::{ByCustomer, Closed, Open};

/// The first letters of the roles that may make the calls.
const TABLE: [(&str, Confinement, &str); 18] = [
    ("P", Closed, "Usage.Push Usage.PushBatch Usage.OpenProducer"),
    ("P", Open, "Usage.PushRows"),
    ("PRBOA", Open, "Usage.Resolve"),
    ("PRBOAG", Open, "Cluster.Routes Access.WhoAmI"),
    ("RBA", ByCustomer, "Bills.Estimate Bills.Show Bills.List Bills.Explain Bills.GetUsage Bills.QueryUsage"),
    ("RBA", ByCustomer, "Bills.Allowance Bills.ListSubscriptions Documents.ListAccounts Documents.ShowDocuments"),
    ("RBA", Open, "Documents.ShowAccount"),
    ("RBA", Closed, "Documents.ListCatalogues Documents.ShowCatalogue"),
    ("PRBA", Open, "Documents.Blob"),
    ("B", ByCustomer, "Bills.ChangeSubscription"),
    ("B", ByCustomer, "Bills.Close Bills.Issue Bills.Refund Documents.PutContract Documents.PutCustomer"),
    (
        "B",
        Open,
        "Documents.Apply Documents.ApplyText Documents.SignUp Documents.Import Documents.MoveAccount Documents.Job",
    ),
    ("B", Closed, "Bills.CloseAll Documents.PutCatalogue"),
    ("OA", Closed, "Cluster.Status"),
    ("O", Closed, "Cluster.SetNode Cluster.BalanceLeaders Cluster.SetLayout Cluster.CheckShards"),
    ("O", Closed, "Cluster.Backup Cluster.Image Cluster.Contents"),
    ("G", Open, "Access.CreateToken Access.RotateToken Access.RevokeToken Access.ListTokens"),
    ("A", Closed, "Access.ReadAudit"),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_role_gets_its_calls_and_no_other() {
    let cluster = LocalCluster::start(LocalConfig { shards: 1, ..LocalConfig::default() }).await.unwrap();
    let nobody = Client::lazy(&cluster.endpoints(), Credentials::None.into()).unwrap();
    for call in CALLS.iter() {
        assert_eq!(gate_says(&nobody, call, "acme").await, "UNAUTHENTICATED", "{}", call.name);
    }

    for (role, letter) in ROLES.into_iter().zip("PRBOAG".chars()) {
        let (free, confined) = (client(&cluster, role, &[]).await, client(&cluster, role, &["acme"]).await);
        for call in CALLS.iter() {
            // What the table does not name is for the secret alone.
            let row = TABLE.iter().find(|(.., names)| names.split(' ').any(|name| name == call.name));
            let expected = match row.filter(|(roles, ..)| roles.contains(letter)).map(|(_, confinement, _)| confinement)
            {
                Some(Open) => ["passes"; 3],
                Some(ByCustomer) => ["passes", "passes", "not its customer"],
                Some(Closed) => ["passes", "FORBIDDEN", "FORBIDDEN"],
                None => ["FORBIDDEN"; 3],
            };
            let (any, own) = (gate_says(&free, call, "globex").await, gate_says(&confined, call, "acme").await);
            assert_eq!([any, own, gate_says(&confined, call, "globex").await], expected, "{role:?} {}", call.name);
        }
    }
    cluster.stop().await;
}

async fn client(cluster: &LocalCluster, role: Role, customers: &[&str]) -> Client {
    let name = format!("{role:?}-{}", customers.len());
    let customers = customers.iter().map(|own| own.to_string()).collect();
    let grant = Some(Grant { roles: vec![role.into()], customers, ..Grant::default() });
    let token = cluster.client().create_token(CreateTokenRequest { name, grant, ..Default::default() }).await.unwrap();
    Client::lazy(&cluster.endpoints(), Credentials::Token(token.text).into()).unwrap()
}

/// Makes a call that says nothing but its customer. Whatever the service makes of that, it has passed.
async fn gate_says(client: &Client, call: &'static Call, customer: &str) -> &'static str {
    let mut message = DynamicMessage::new(call.method.input());
    let _ = message.try_set_field_by_name("customer", Value::String(customer.to_owned()));
    let mut request = Request::new(message);
    client.routes().mark(&mut request);
    let mut grpc = tonic::client::Grpc::new(client.routes().channel(client.routes().first()).unwrap());
    grpc.ready().await.unwrap();
    let answer = grpc.server_streaming(request, call.path.parse().unwrap(), ProstCodec::<_, ()>::default()).await;
    match answer.map_err(|status| Error::from_status(&status)) {
        Err(Error::Refused { code, .. }) if code == "UNAUTHENTICATED" => "UNAUTHENTICATED",
        Err(Error::Refused { code, .. }) if code == "FORBIDDEN" => "FORBIDDEN",
        Err(Error::Refused { detail, .. }) if detail.ends_with("for this token") => "not its customer",
        _ => "passes",
    }
}
