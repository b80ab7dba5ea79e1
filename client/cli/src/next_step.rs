//! The command that takes each next step.

use reckoner_core::base::next_step::NextStep;

/// `'reckoner a' or 'reckoner b'`.
pub(crate) fn commands(steps: impl IntoIterator<Item = NextStep>) -> String {
    Vec::from_iter(steps.into_iter().map(|step| format!("'reckoner {}'", command(step)))).join(" or ")
}

fn command(step: NextStep) -> &'static str {
    match step {
        NextStep::ShowAccount => "accounts show ACCOUNT",
        NextStep::ListCatalogues => "catalogue list",
        NextStep::ShowCatalogue => "catalogue show NAME",
        NextStep::UpdateProfile => "customers update",
        NextStep::GrantCredit => "customers credit",
        NextStep::EndCustomer => "customers end",
        NextStep::ConfirmEnd => "customers end --confirm",
        NextStep::AmendRetroactively => "apply --retroactive",
        NextStep::IssueBills => "bills issue",
        NextStep::CreateInvoice => "bills create",
        NextStep::CreditBill => "bills refund",
        NextStep::VoidBill => "bills void",
        NextStep::ListUnpriced => "bills unpriced",
        NextStep::ListNumbers => "numbers list",
        NextStep::ResumeNumbering => "numbers resume --last NUMBER",
        NextStep::ForceLock => "books lock MONTH --force --confirm",
        NextStep::ShowPayer => "payers show",
        NextStep::SetPayerTerms => "payers set",
        NextStep::UpholdItem => "payers uphold",
        NextStep::WriteOff => "payers write-off",
        NextStep::AddPaymentMethod => "instruments add",
        NextStep::CollectPayment => "payments pay",
        NextStep::RecordPayment => "payments receive",
        NextStep::ReportPayment => "payments report",
        NextStep::RefundCash => "payments pay-back",
        NextStep::Reconcile => "payments reconcile",
        NextStep::CreateBankFile => "bank file NAME",
        NextStep::ImportFurtherStatement => "bank import --further",
        NextStep::ImportNewAccount => "bank import --new-account",
        NextStep::MatchBankEntry => "bank place",
        NextStep::UndoBankMatch => "bank place --undo",
        NextStep::ListExceptions => "work list",
        NextStep::ListFailedMail => "mail list",
        NextStep::ReplayEvents => "endpoints replay",
        NextStep::ShowCluster => "cluster status",
    }
}
