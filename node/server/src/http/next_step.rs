//! The route that takes each next step.

use reckoner_core::base::next_step::NextStep;

pub fn route(step: NextStep) -> &'static str {
    match step {
        NextStep::ShowAccount => "GET /v1/accounts/{account}",
        NextStep::ListCatalogues => "GET /v1/catalogues",
        NextStep::ShowCatalogue => "GET /v1/catalogues/{name}",
        NextStep::UpdateProfile => "PATCH /v1/customers/{customer}/profile",
        NextStep::GrantCredit => "POST /v1/customers/{customer}/credits",
        NextStep::EndCustomer | NextStep::ConfirmEnd => "POST /v1/customers/{customer}/end",
        NextStep::AmendRetroactively => "POST /v1/documents",
        NextStep::IssueBills => "POST /v1/customers/{customer}/cycles/{cycle}/issue",
        NextStep::CreateInvoice => "POST /v1/customers/{customer}/invoices",
        NextStep::CreditBill => "POST /v1/customers/{customer}/bills/{number}/refunds",
        NextStep::VoidBill => "POST /v1/customers/{customer}/bills/{number}/void",
        NextStep::ListUnpriced => "GET /v1/unpriced",
        NextStep::ListNumbers => "GET /v1/number-series",
        NextStep::ResumeNumbering => "POST /v1/number-series/resume",
        NextStep::ForceLock => "PUT /v1/books/locks/{month}",
        NextStep::ShowPayer => "GET /v1/customers/{customer}/payers",
        NextStep::SetPayerTerms => "PUT /v1/customers/{customer}/payers/{payer}",
        NextStep::UpholdItem => "POST /v1/customers/{customer}/payers/{payer}/uphold",
        NextStep::WriteOff => "POST /v1/customers/{customer}/payers/{payer}/write-offs",
        NextStep::AddPaymentMethod => "PUT /v1/customers/{customer}/payers/{payer}/instruments/{name}",
        NextStep::CollectPayment => "POST /v1/customers/{customer}/payers/{payer}/payments",
        NextStep::RecordPayment => "POST /v1/customers/{customer}/payers/{payer}/receipts",
        NextStep::ReportPayment => "POST /v1/customers/{customer}/payers/{payer}/payments/{payment}",
        NextStep::RefundCash => "POST /v1/customers/{customer}/payers/{payer}/paybacks",
        NextStep::Reconcile => "POST /v1/reconciliations",
        NextStep::CreateBankFile => "PUT /v1/bank/files/{name}",
        NextStep::ImportFurtherStatement | NextStep::ImportNewAccount => "POST /v1/bank/statements",
        NextStep::MatchBankEntry | NextStep::UndoBankMatch => "PUT /v1/bank/entries/{entry}",
        NextStep::ListExceptions => "GET /v1/work",
        NextStep::ListFailedMail => "GET /v1/mail/failures",
        NextStep::ReplayEvents => "POST /v1/endpoints/{name}/replay",
        NextStep::ShowCluster => "GET /v1/cluster",
    }
}

#[cfg(test)]
mod tests {
    use crate::schema::calls::CALLS;

    #[test]
    fn every_route_exists() {
        let routes = CALLS.iter().flat_map(|call| &call.routes);
        let routes = Vec::from_iter(routes.map(|route| format!("{} {}", route.verb, route.template)));
        let (table, _) = include_str!("next_step.rs").split_once("#[cfg(test)]").unwrap();
        let named = Vec::from_iter(table.split('"').skip(1).step_by(2));
        assert!(named.len() > 20);
        for route in named {
            assert!(routes.iter().any(|known| known == route), "{route}");
        }
    }
}
