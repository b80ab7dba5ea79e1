//! The operations that resolve a rejection or an exception. Each interface words them for its own reader.

use serde::de::IntoDeserializer as _;
use serde::de::value::Error;
use serde::{Deserialize, Serialize};

/// Its name in the API is the variant in snake case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NextStep {
    ShowAccount,
    ListCatalogues,
    ShowCatalogue,
    UpdateProfile,
    GrantCredit,
    EndCustomer,
    ConfirmEnd,
    AmendRetroactively,
    IssueBills,
    CreateInvoice,
    CreditBill,
    VoidBill,
    ListUnpriced,
    ListNumbers,
    ResumeNumbering,
    ForceLock,
    ShowPayer,
    SetPayerTerms,
    UpholdItem,
    WriteOff,
    AddPaymentMethod,
    CollectPayment,
    RecordPayment,
    ReportPayment,
    RefundCash,
    Reconcile,
    CreateBankFile,
    ImportFurtherStatement,
    ImportNewAccount,
    MatchBankEntry,
    UndoBankMatch,
    ListExceptions,
    ListFailedMail,
    ReplayEvents,
    ShowCluster,
}

impl NextStep {
    pub fn name(self) -> String {
        serde_json::to_value(self).and_then(String::deserialize).expect("a step is serialized as a string")
    }

    /// `None` for an empty name, and for a step that only a later release knows.
    pub fn named(name: &str) -> Option<NextStep> {
        let step: Result<NextStep, Error> = NextStep::deserialize(name.into_deserializer());
        step.ok()
    }
}
