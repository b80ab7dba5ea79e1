//! Files that are made of issued bills: a printed bill, and exports. The client library writes them, as it does for the
//! command line.

use std::sync::Arc;

use futures::{StreamExt as _, stream};
use reckoner_cluster::routing::context::Context;
use reckoner_core::parties::party::BillToDocument;
use reckoner_ledger::day::Day;
use reckoner_render::export::dataset::Dataset;
use reckoner_render::export::event_journal::{self, Dialect, JournalDetail, JournalRequest};
use reckoner_render::export::run::{self, Selection, Totals};
use reckoner_render::export::table::csv_header;
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::print::{self, Format};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{ExportJournalRequest, ExportRequest, FilePart, PartiesReply, PrintRequest};
use reckoner_sdk::task::Offload;
use reckoner_shard::machine::state::Blobs as _;
use reckoner_terms::document::ContractDocument;
use tonic::codegen::BoxStream;

use crate::access::caller::Caller;
use crate::api::receivables::books_wire::{needed, optional};
use crate::api::wire;

pub(in crate::api) const CSV: &str = "text/csv; charset=utf-8; header=present";
pub(in crate::api) const TEXT: &str = "text/plain; charset=utf-8";

/// Bytes of a part: any client of gRPC takes so many.
const PART_BYTES: usize = 1 << 20;

/// The node's workers, for the client library.
pub fn offload(context: &Context) -> Offload {
    context.offload()
}

/// One bill.
pub async fn print(context: &Context, request: PrintRequest) -> Result<BoxStream<FilePart>, ApiError> {
    let format = match request.format.as_str() {
        "" => Some(Format::Html),
        "csv" => None,
        name => Some(Format::named(name).ok_or_else(|| {
            ApiError::invalid(format!("format '{name:.40}' is not supported; use {} or csv", Format::names()))
        })?),
    };
    let (content_type, ending) = format.map_or((CSV, "csv"), |own| (own.content_type(), own.extension()));
    let (customer, reader) = (wire::account_in(&request.customer)?, reader(context));
    let invoice = reader.one(&customer, &request.number).await.map_err(ApiError::of_client)?;
    let name = format!("{}.{ending}", invoice.printed_number(&invoice.number).replace(['/', '\\'], "-"));
    let write = move || {
        if let Some(format) = format {
            let printout = print::print(&invoice, format)?;
            printout.warnings.iter().for_each(|warning| tracing::warn!(bill = invoice.number, "{warning}"));
            return Ok(printout.bytes);
        }
        let pieces =
            run::render(&[invoice], &[Dataset::Lines])?.pieces.into_iter().flat_map(|(_, own)| own.into_bytes());
        Ok(header_of(Dataset::Lines).into_iter().chain(pieces).collect())
    };
    let bytes = reader.offload.run(write).await.map_err(ApiError::of_client)?;
    Ok(file(content_type, name, stream::iter([Ok(bytes)])))
}

/// One dataset of a cycle, as far as the caller may see its customers.
pub async fn export(
    context: &Arc<Context>,
    caller: Caller,
    request: ExportRequest,
) -> Result<BoxStream<FilePart>, ApiError> {
    let (cycle, dataset) =
        (wire::cycle_named(&request.cycle)?, Dataset::named(&request.dataset).map_err(ApiError::invalid)?);
    let customer =
        Some(&request.customer).filter(|own| !own.is_empty()).map(|own| wire::account_in(own)).transpose()?;
    customer.iter().try_for_each(|own| caller.check_customer(own.as_str()))?;
    let (granted, selection) = (caller.clone(), Selection { cycle, customer, datasets: vec![dataset] });
    let mut chunks = run::export(reader(context), selection, move |own| granted.may_see(own));

    // What fails at once, as a customer that is unknown, still gets a status of its own.
    let first = chunks.next().await.transpose().map_err(ApiError::of_client)?;
    let mut totals = Totals::default();
    let pieces =
        stream::iter(first.map(Ok)).chain(chunks).map(Some).chain(stream::iter([None])).map(move |chunk| match chunk {
            Some(chunk) => chunk.map(|own| {
                totals.add(&own.totals);
                own.pieces.into_iter().flat_map(|(_, piece)| piece.into_bytes()).collect()
            }),
            None => Ok(totals.last_piece(dataset).map(|piece| piece.into_bytes()).unwrap_or_default()),
        });
    let (content_type, name) =
        (if dataset.columns().is_some() { CSV } else { TEXT }, format!("{cycle}-{}", dataset.file_name()));
    Ok(caller.while_valid(context, file(content_type, name, stream::iter([Ok(header_of(dataset))]).chain(pieces))))
}

/// The journal of some days.
pub async fn journal(context: &Context, request: ExportJournalRequest) -> Result<BoxStream<FilePart>, ApiError> {
    let day = |name, text| needed::<Day>(name, text).map(|day| day.start().date());
    let (from, until) = (day("from", &request.from)?, day("until", &request.until)?);
    let dialect = optional("format", &request.format)?.unwrap_or(Dialect::Csv);
    let by = optional("by", &request.by)?.unwrap_or(JournalDetail::Payer);
    let request = JournalRequest { from, until, dialect, by, is_bounded: true };
    let text = event_journal::journal(context.client.clone(), offload(context), request).await;
    let (content_type, ending) = match dialect {
        Dialect::Beancount => (TEXT, "beancount"),
        Dialect::Hledger => (TEXT, "journal"),
        Dialect::Csv => (CSV, "csv"),
    };
    let bytes = text.map_err(ApiError::of_client)?.into_bytes();
    Ok(file(content_type, format!("{from}-{until}.{ending}"), stream::iter([Ok(bytes)])))
}

/// Who stands on a customer's next bill.
pub async fn parties(context: &Arc<Context>, customer: &str) -> Result<PartiesReply, ApiError> {
    let (customer, reader) = (wire::account_in(customer)?, reader(context));
    let profile = wire::read_of(context, &customer, None).await?.1.view.profile(&customer)?;
    let documents = context.client.recent_documents(&customer).await.map_err(ApiError::of_client)?;
    let hash = documents.catalogue.and_then(|own| own.hash[..].try_into().ok());
    let is_seller = hash
        .and_then(|hash| context.catalogues.catalogue(&hash))
        .is_some_and(|own| own.proceeds_skus().next().is_some());
    let issuer = match hash {
        Some(hash) => reader.seller(hash).await.map_err(ApiError::of_client)?.issuer.name.clone(),
        None => String::new(),
    };
    let contract = documents.contracts.last().and_then(|own| ContractDocument::from_json(&own.json).ok());
    let of_contract = || BillToDocument::of(&contract?.bill_to, &customer)?.name.clone();
    let name = Some(profile.name).filter(|name| !name.is_empty()).or_else(of_contract);
    Ok(PartiesReply { issuer, is_seller, name: name.unwrap_or(customer.to_string()) })
}

fn reader(context: &Context) -> InvoiceReader {
    InvoiceReader::new(context.client.clone(), offload(context))
}

fn header_of(dataset: Dataset) -> Vec<u8> {
    dataset.columns().map(csv_header).unwrap_or_default()
}

pub(in crate::api) fn file(
    content_type: &str,
    name: String,
    contents: impl futures::Stream<Item = Result<Vec<u8>, Error>> + Send + 'static,
) -> BoxStream<FilePart> {
    let head = FilePart { content_type: content_type.to_owned(), name, ..FilePart::default() };
    let part = |bytes: &[u8]| Ok(FilePart { bytes: bytes.to_vec().into(), ..FilePart::default() });
    let parts = contents.flat_map(move |bytes| {
        stream::iter(match bytes {
            Ok(bytes) => bytes.chunks(PART_BYTES).map(part).collect(),
            Err(error) => vec![Err(ApiError::of_client(error).into())],
        })
    });
    stream::iter([Ok(head)]).chain(parts).boxed()
}
