//! Each role tries each call of the contract over gRPC, for its own customer and for another. What must come is written
//! here by hand, so a call that is added or opened wider fails until somebody has thought about it.

use std::time::Duration;

use prost::Message as _;
use prost_reflect::{DynamicMessage, Value};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{CreateTokenRequest, Document, Grant, Link, Role};
use reckoner_sdk::trust::credentials::Credentials;
use tonic::Request;

use super::grant::ROLES;
use crate::local::{LocalCluster, LocalConfig};
use crate::schema::calls::{CALLS, Call};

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
const TABLE: [(&str, Confinement, &str); 68] = [
    ("P", Closed, "Usage.Push Usage.PushBatch Usage.OpenProducer Usage.FindIds Reports.TotalsPart Reports.FilesPart"),
    ("P", Open, "Usage.PushRows Authorizations.Authorize Authorizations.Release"),
    ("PRBOA", Open, "Usage.Resolve Usage.Calendars Usage.Settings TestClock.Show"),
    ("PRBOA", Closed, "Usage.ListRefusals"),
    ("PRBOAG", Open, "Cluster.Routes"),
    ("PRBOAGC", Open, "Access.WhoAmI"),
    ("RBAC", ByCustomer, "Bills.Estimate Bills.Show Bills.List Bills.Explain Bills.GetUsage Bills.QueryUsage"),
    ("RBAC", ByCustomer, "Records.List Commitments.List Reservations.List Analysis.Variance Analysis.Savings"),
    ("RBAC", ByCustomer, "Bills.Allowance Bills.ListSubscriptions Bills.Print Bills.Parties Authorizations.Totals"),
    ("RBA", ByCustomer, "Documents.ListAccounts Documents.ShowDocuments Profiles.Show Payments.ShowSettlement"),
    ("RBA", Open, "Documents.ShowAccount Bills.Overview Bills.Export Reports.BillsPart Profiles.Search"),
    ("RBA", Closed, "Documents.ListCatalogues Documents.ShowCatalogue Reports.Summary Reports.SummaryPart"),
    ("PRBA", Open, "Documents.Blob"),
    ("B", Open, "Changes.Submit Changes.CheckText"),
    ("RBA", Open, "Changes.Check"),
    ("PRBA", Closed, "Changes.CheckUsage"),
    ("B", Closed, "Changes.SetPrice"),
    ("B", ByCustomer, "Bills.ChangeSubscription Access.CreateLink Access.RevokeLinks"),
    ("B", ByCustomer, "Invoices.RefundLine Invoices.Void Invoices.Create Invoices.DismissUnpriced"),
    ("B", ByCustomer, "Invoices.RefundService"),
    ("RBA", Closed, "Invoices.ListUnpriced Plans.List Commitments.ListAll Commitments.Part"),
    ("B", ByCustomer, "Offboarding.End Offboarding.Delete Offboarding.Erase"),
    ("B", ByCustomer, "Bills.Close Bills.Issue Bills.Refund Documents.PutContract Documents.PutCustomer"),
    (
        "B",
        Open,
        "Documents.Apply Documents.ApplyText Documents.SignUp Documents.Import Documents.MoveAccount Documents.Job",
    ),
    ("B", Closed, "Bills.CloseAll Documents.PutCatalogue Documents.Effect Reports.TotalEffect Reports.EffectPart"),
    ("B", ByCustomer, "Profiles.Create Profiles.Update"),
    ("B", Open, "Profiles.Import"),
    ("B", ByCustomer, "Amendments.GrantCredit Amendments.GrantCoupon Amendments.EndGrant Amendments.AddAccount"),
    ("B", ByCustomer, "Amendments.TopUp Amendments.SetAutoTopUp Amendments.StopAutoTopUp"),
    ("B", ByCustomer, "Migration.LoadCounters Migration.ContinueBillIds"),
    ("B", Closed, "Migration.LoadProducers"),
    ("PB", Open, "Migration.ShowProducer"),
    ("OA", Closed, "Migration.Describe"),
    ("RBOA", Closed, "Numbers.ListSeries"),
    ("RBA", Closed, "Numbers.Find"),
    ("BO", Closed, "Numbers.Resume TestClock.Advance"),
    ("BOA", Closed, "Documents.ListJobs"),
    ("OA", Closed, "Cluster.Status Backups.Show"),
    ("O", Closed, "Cluster.SetNode Cluster.BalanceLeaders Cluster.SetLayout Cluster.CheckShards"),
    ("O", Closed, "Cluster.Backup Cluster.Image Cluster.Contents Backups.Start Backups.PauseJobs"),
    ("O", Closed, "Cluster.SwitchDemoNode Cluster.ForgetProducer"),
    ("G", Open, "Access.CreateToken Access.RotateToken Access.RevokeToken Access.ListTokens"),
    ("A", Closed, "Access.ReadAudit Access.ReadCustomerAudit"),
    ("RBAC", ByCustomer, "Payments.ListPayers Sellers.ListSales Invoices.List Costs.Query"),
    ("RBA", ByCustomer, "Sellers.ListAgreements"),
    ("BC", ByCustomer, "Payments.Pay"),
    ("B", ByCustomer, "SelfService.CreateSession"),
    ("BC", ByCustomer, "SelfService.ListChoices SelfService.BuyCredits SelfService.PreviewPlan"),
    ("BC", ByCustomer, "SelfService.ChangePlan SelfService.AcceptOffer SelfService.SetAddress"),
    ("B", ByCustomer, "Payments.SetPayer Payments.PutInstrument Payments.RemoveInstrument Payments.PutHold"),
    ("B", ByCustomer, "Payments.RemoveHold Payments.Receive Payments.PayBack Payments.ReportPayment"),
    ("B", ByCustomer, "Payments.WriteOff Payments.Uphold Events.PutWatch Events.RemoveWatch"),
    ("RBA", Closed, "Payments.ListPayments Payments.ListOpenings Payments.ListWork Events.ListEndpoints"),
    ("B", Closed, "Payments.Reconcile Payments.PutBankFile Payments.ImportStatement Payments.PlaceEntry"),
    ("B", Closed, "Payments.PutOpening Events.PutEndpoint Events.RemoveEndpoint Events.Replay"),
    ("RBA", ByCustomer, "Events.ListWatches Events.ListEvents"),
    ("RBA", Closed, "Events.ListAllEvents Events.ExportJournal"),
    ("RBAC", Open, "Collection.GetCollectionSettings Records.Availability"),
    ("BC", ByCustomer, "Collection.CreateCheckout Collection.CompleteCheckout"),
    ("B", ByCustomer, "Collection.PutMandate"),
    ("B", Closed, "Collection.RetryMail Collection.DismissMail"),
    ("RBA", Closed, "Collection.ListFailedMail Receivables.Ageing Receivables.ListOpenInvoices Receivables.Revenue"),
    ("RBA", Closed, "Receivables.AgeingPart Receivables.OpenInvoicesPart Receivables.RevenuePart"),
    ("RBA", Closed, "Accounting.EarnedRevenue Accounting.DeferredRevenue Accounting.Tax Accounting.ReverseCharge"),
    ("RBA", Closed, "Accounting.PastReceivables Accounting.InvoiceRegister Accounting.ExportErpJournal"),
    ("RBA", Closed, "Accounting.Reconciliation Accounting.GetLocks Accounting.BooksPart"),
    ("RBA", ByCustomer, "Accounting.GetAccountStatement Accounting.PrintAccountStatement"),
    ("B", Closed, "Accounting.LockMonth"),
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

    // A link is always held to its customer. Each call gets one of its own, since a link may make few a second.
    let catalogue = r#"{"kind":"Catalogue","name":"c","currency":"USD","effective":"2026-01"}"#;
    let hierarchy =
        r#"{"kind":"Hierarchy","customer":"acme","catalogue":"c","cycles":{"first":"2026-01","close":"manual"}}"#;
    let document = |(kind, json): (&str, &'static str)| Document {
        kind: kind.into(),
        json: json.into(),
        source: kind.into(),
        ..Document::default()
    };
    let documents = [("Catalogue", catalogue), ("Hierarchy", hierarchy)].map(document).into();
    cluster.client().apply("acme", documents).await.unwrap();
    assert_eq!(cluster.client().job("acme", Duration::from_secs(60)).await.unwrap().state, "done");
    for call in CALLS.iter() {
        let Link { path, token } = cluster.client().create_link("acme".into(), 1).await.unwrap();
        let link = Client::lazy(&cluster.endpoints(), Credentials::Token(path.replace("/c/#", "")).into()).unwrap();
        let expected = match TABLE
            .iter()
            .find(|(roles, _, names)| roles.contains('C') && names.split(' ').any(|own| own == call.name))
        {
            Some((_, Open, _)) => ["passes"; 2],
            Some(_) => ["passes", "not its customer"],
            None => ["FORBIDDEN"; 2],
        };
        assert_eq!(
            [gate_says(&link, call, "acme").await, gate_says(&link, call, "globex").await],
            expected,
            "{}",
            call.name
        );
        cluster.client().revoke_token(&token.unwrap().name).await.unwrap();
    }

    // A customer cannot push the audit log's entries out.
    let Link { path, token } = cluster.client().create_link("acme".into(), 1).await.unwrap();
    let link = Client::lazy(&cluster.endpoints(), Credentials::Token(path.replace("/c/#", "")).into()).unwrap();
    let (pay, mut answers) = (CALLS.iter().find(|call| call.name == "Payments.Pay").unwrap(), Vec::new());
    for _ in 0..25 {
        answers.push(gate_says(&link, pay, "acme").await);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    // The hour's allowance is still open for one when the twentieth is made.
    assert_eq!(answers, [&["passes"; 21][..], &["too many changes"; 4]].concat());
    cluster.client().revoke_token(&token.unwrap().name).await.unwrap();

    // One customer cannot use up the links of all.
    for count in 1..=21 {
        assert_eq!(cluster.client().create_link("acme".into(), 1).await.is_ok(), count <= 20);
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
    let mut request = Request::new(message.encode_to_vec().into());
    client.routes().mark(&mut request);
    let stub = client.routes().stub(client.routes().first()).unwrap();
    let answer = stub.server_streaming_encoded(&call.path, request).await;
    match answer.map_err(|status| Error::from_status(&status)) {
        Err(Error::Refused { code, .. }) if code == "UNAUTHENTICATED" => "UNAUTHENTICATED",
        // The service checks a link's `allow` and the catalogue; `tests/finance/test_customer_page.py` covers that.
        Err(Error::Refused { detail, .. }) if detail.contains("does not allow") => "passes",
        Err(Error::Refused { code, .. }) if code == "FORBIDDEN" => "FORBIDDEN",
        Err(Error::Refused { detail, .. }) if detail.ends_with("for this token") => "not its customer",
        Err(error) if error.to_string().contains("changes per hour") => "too many changes",
        _ => "passes",
    }
}
