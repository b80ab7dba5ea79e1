//! The accounting service. A report keeps nothing on the node, which asks for the parts as a client would.

use std::sync::Arc;

use futures::stream;
use reckoner_cluster::routing::context::Context;
use reckoner_render::books::reports::Books;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::rpc::accounting::Accounting;
use reckoner_sdk::proto::*;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::{locks, part, statement, tasks};
use crate::api::invoicing::papers::{self, CSV, TEXT};

pub struct AccountingService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl AccountingService {
    async fn books(&self, period: &str) -> Result<Books, ApiError> {
        Books::of(&self.0.client, period).await.map(Books::bounded).map_err(ApiError::of_client)
    }
}

fn reply<T>(report: Result<T, Error>) -> Reply<T> {
    Ok(Response::new(report.map_err(ApiError::of_client)?))
}

impl Accounting for AccountingService {
    async fn earned_revenue(&self, request: Request<PeriodRequest>) -> Reply<EarnedRevenueReport> {
        reply(self.books(&request.get_ref().period).await?.revenue().await)
    }

    async fn deferred_revenue(&self, request: Request<PeriodRequest>) -> Reply<DeferredRevenueReport> {
        reply(self.books(&request.get_ref().period).await?.deferred_revenue().await)
    }

    async fn tax(&self, request: Request<TaxReportRequest>) -> Reply<TaxReport> {
        reply(self.books(&request.get_ref().period).await?.tax(&request.get_ref().basis).await)
    }

    async fn reverse_charge(&self, request: Request<TaxReportRequest>) -> Reply<ReverseChargeReport> {
        reply(self.books(&request.get_ref().period).await?.reverse_charge(&request.get_ref().basis).await)
    }

    async fn past_receivables(&self, request: Request<PeriodRequest>) -> Reply<PastReceivablesReport> {
        reply(self.books(&request.get_ref().period).await?.receivables().await)
    }

    async fn invoice_register(&self, request: Request<PeriodRequest>) -> Reply<InvoiceRegisterReport> {
        reply(self.books(&request.get_ref().period).await?.invoices().await)
    }

    async fn export_erp_journal(&self, request: Request<ErpJournalRequest>) -> Reply<BoxStream<FilePart>> {
        let (request, offload) = (request.into_inner(), self.0.offload());
        let books = self.books(&request.period).await?;
        let text = books.journal(&request, &offload).await.map_err(ApiError::of_client)?;
        let (content_type, ending) = match request.format.as_str() {
            "beancount" => (TEXT, "beancount"),
            "hledger" => (TEXT, "journal"),
            _ => (CSV, "csv"),
        };
        let name = format!("journal-{}-{}.{ending}", books.period.first, books.period.last);
        Ok(Response::new(papers::file(content_type, name, stream::iter([Ok(text.into_bytes())]))))
    }

    async fn reconciliation(&self, request: Request<PeriodRequest>) -> Reply<ReconciliationReport> {
        reply(self.books(&request.get_ref().period).await?.reconciliation().await)
    }

    async fn get_locks(&self, _: Request<GetLocksRequest>) -> Reply<PeriodLocks> {
        Ok(Response::new(locks::list(&self.0).await?))
    }

    async fn lock_month(&self, request: Request<LockMonthRequest>) -> Reply<PeriodLocks> {
        Ok(Response::new(locks::lock(&self.0, request.into_inner()).await?))
    }

    async fn get_account_statement(&self, request: Request<AccountStatementRequest>) -> Reply<AccountStatement> {
        Ok(Response::new(statement::compute(&self.0, request.get_ref()).await?))
    }

    async fn print_account_statement(&self, request: Request<AccountStatementRequest>) -> Reply<BoxStream<FilePart>> {
        let statement = statement::compute(&self.0, request.get_ref()).await?;
        let name = format!("statement-{}-{}.pdf", statement.payer.replace(['/', '\\'], "-"), statement.to);
        let bytes = statement::print(&self.0, statement).await?;
        Ok(Response::new(papers::file("application/pdf", name, stream::iter([Ok(bytes)]))))
    }

    async fn books_part(&self, request: Request<BooksPartRequest>) -> Reply<BooksPartReply> {
        let (context, request) = (&self.0, request.into_inner());
        Ok(Response::new(match request.report.as_str() {
            "tasks" => tasks::compute(context, request).await?,
            locks::SHARD_TIME => locks::shard_time(context, request).await?,
            _ => part::compute(context, request).await?,
        }))
    }
}
