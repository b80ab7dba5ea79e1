//! The payments service. A change of a payer is one entry of its shard, and is answered with the books after it.

use std::sync::Arc;

use reckoner_cluster::peers::payment_pages;
use reckoner_cluster::routing::books;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::add_to_refusal;
use reckoner_cluster::routing::shard_client::{self, Freshness};
use reckoner_core::base::id::{AccountId, NAME_BYTES_MAX};
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::placement::slot_of;
use reckoner_ledger::action::PayerAction;
use reckoner_ledger::cash::instrument::{BankAccount, Means};
use reckoner_ledger::cash::payment::{Dispute, Notice, NoticeKind, RefusalClass, Route};
use reckoner_ledger::cash::reference::Reference;
use reckoner_ledger::payer;
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::rpc::payments::Payments;
use reckoner_sdk::proto::*;
use reckoner_shard::machine::command::Done;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;
use tonic::{Request, Response, Status};

use super::books_wire::{needed, number_payer, optional, own_books_out, payer_in, payer_out};
use super::cited_numbers::with_bill_ids;
use super::{bank_files, checkouts, reconcile, settlement, statements, work};
use crate::access::caller::{self, Caller};
use crate::api::wire;

/// Items that one request may name.
const ITEMS_MAX: usize = 100;

/// The service of payments.
pub struct PaymentsService(pub Arc<Context>);

type Reply<T> = Result<Response<T>, Status>;

impl PaymentsService {
    pub(super) async fn change(
        &self,
        caller: &Caller,
        (customer, payer): (&str, &str),
        action: PayerAction,
    ) -> Reply<PayerReply> {
        let (context, (root, payer)) = (&self.0, payer_in(customer, payer)?);
        let change = books::of_payer(&root, &payer, action);

        // A node without a replica could not answer, so the caller is sent on before anything is done.
        let slot = change.0;
        shard_client::replica(context, shard_client::shard_of(context, slot)?)?;
        let (shard, outcomes, position) =
            shard_client::execute_in(context, slot, &[books::command(context, change)]).await?;
        let read = shard_client::read(context, shard, Some(slot), Freshness::AtLeast(position.index)).await?;
        let verdict = match books::done_of(outcomes) {
            Ok(Done::Changed) => "changed".to_owned(),
            Ok(_) => "same".to_owned(),
            Err(error) => return Err(add_to_refusal(context, &read.view, (&root, &payer), error).await.into()),
        };
        let payer = self.payers(caller, &read.view, &root, Some(&payer)).await?.pop();
        Ok(Response::new(PayerReply { verdict, payer }))
    }

    /// Ledger items as the books name them.
    async fn items(&self, customer: &str, items: Vec<String>) -> Result<Vec<String>, ApiError> {
        with_bill_ids(&self.0, customer, items_in(items)?).await
    }

    async fn payers(
        &self,
        caller: &Caller,
        view: &View,
        root: &AccountId,
        payer: Option<&AccountId>,
    ) -> Result<Vec<Payer>, ApiError> {
        let all = self.books(view, root, payer).await?;
        let is_customer = caller.grant().roles.contains(&Role::Customer.into());
        let mut payers: Vec<Payer> =
            all.into_iter().map(|own| if is_customer { own_books_out(own) } else { payer_out(&own) }).collect();
        for payer in &mut payers {
            number_payer(&self.0, view, payer).await?;
        }
        Ok(payers)
    }

    /// With the payments that have left memory.
    async fn books(
        &self,
        view: &View,
        root: &AccountId,
        payer: Option<&AccountId>,
    ) -> Result<Vec<PayerBooks>, ApiError> {
        let mut all = view.payers(root, payer, (self.0.catalogues.as_ref(), caller::now(&self.0)))?;
        if let Some(data) = view.slot(slot_of(root.as_str())) {
            let number = data.root_number(root)?;
            let pages: Vec<_> = all.iter().map(|own| ((number, own.name.clone()), own.payer.pages.clone())).collect();
            let mut stored = payment_pages::read(&self.0, data, &pages).await?;
            for (own, (key, _)) in all.iter_mut().zip(&pages) {
                own.payer.recall(stored.remove(key).unwrap_or_default());
            }
        }
        Ok(all)
    }
}

impl Payments for PaymentsService {
    async fn list_payers(&self, request: Request<ListPayersRequest>) -> Reply<PayersReply> {
        let (caller, request) = caller::split(request)?;
        let (root, payer) = (wire::account_in(&request.customer)?, optional("payer", &request.payer)?);
        let (_, read) = wire::read_of(&self.0, &root, request.freshness).await?;
        Ok(Response::new(PayersReply { payers: self.payers(&caller, &read.view, &root, payer.as_ref()).await? }))
    }

    async fn show_settlement(&self, request: Request<SettlementRequest>) -> Reply<SettlementReply> {
        let request = request.into_inner();
        let (root, payer) = payer_in(&request.customer, &request.payer)?;
        let (_, read) = wire::read_of(&self.0, &root, None).await?;
        let books = self.books(&read.view, &root, Some(&payer)).await?.remove(0);
        Ok(Response::new(settlement::reply(&self.0, (&read.view, &books), &request).await?))
    }

    async fn set_payer(&self, request: Request<SetPayerRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let action = PayerAction::Set { terms: word("terms", &own.terms)?, step: word("step", &own.step)? };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn put_instrument(&self, request: Request<PutInstrumentRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;

        // What is refused for its form must not reach the log: it may be the number of a card.
        let means = means_in(&own)?;
        let latest = reckoner_ledger::day::Day::of(caller::now(&self.0)).plus(1);
        means.check(latest).map_err(ApiError::invalid)?;
        if Route::of(&means) == Route::Provider && self.0.provider.is_none() {
            let next = "set `stripe_key_file` or `payment_provider` on every node (a node with a test clock has its \
                 own sandbox)";
            return Err(ApiError::invalid(format!(
                "cannot add a card because no payment provider is configured; {next}"
            ))
            .into());
        }
        if let (Means::Card { token }, Some(provider)) = (&means, &self.0.provider) {
            provider.check_token(token).map_err(ApiError::invalid)?;
        }
        let action = PayerAction::PutInstrument { name: name_in("name", &own.name)?, means };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn remove_instrument(&self, request: Request<PayerPartRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let action = PayerAction::RemoveInstrument { name: name_in("name", &own.name)? };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn put_hold(&self, request: Request<PutHoldRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let (name, reason) = (name_in("name", &own.name)?, own.reason.chars().take(1_000).collect());
        let hold = payer::Hold { name, by: caller.name().into(), reason, until: needed("until", &own.until)? };
        self.change(&caller, (&own.customer, &own.payer), PayerAction::PutHold(hold)).await
    }

    async fn remove_hold(&self, request: Request<PayerPartRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let action = PayerAction::RemoveHold { name: name_in("name", &own.name)? };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn pay(&self, request: Request<PayRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let is_customer = caller.grant().roles.contains(&Role::Customer.into());
        let reference = match is_customer {
            true => Reference::Link(name_in("reference", &own.reference)?),
            false => reference_in(&own.reference)?,
        };
        let action = PayerAction::Pay { reference, items: self.items(&own.customer, own.items).await? };
        checkouts::end(&self.0, &payer_in(&own.customer, &own.payer)?).await?;
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn receive(&self, request: Request<ReceiveRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let (reference, items) = (reference_in(&own.reference)?, self.items(&own.customer, own.items).await?);
        let amount = (needed("amount", &own.amount)?, optional("currency", &own.currency)?);
        let route = if own.bank { Route::Bank } else { Route::Hand };
        let mut action = PayerAction::Receive { reference, route, amount, items };
        if let Some(day) = optional("date", &own.date)? {
            action = PayerAction::Dated(day, Box::new(action));
        }
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn pay_back(&self, request: Request<PayBackRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let reference = reference_in(&own.reference)?;
        let by_hand = if own.bank { Some(Route::Bank) } else { own.by_hand.then_some(Route::Hand) };
        if by_hand.is_none() && self.0.meta.state().commerce().is_held {
            let why =
                "the cluster was restored from a backup and cannot tell whether this cash refund was already made";
            let detail = format!("{why}; try again after a reconciliation has resumed payments");
            return Err(ApiError::from(Refusal::new(Reason::InUse, detail).with_next_step(NextStep::Reconcile)).into());
        }
        let (amount, currency) = (optional("amount", &own.amount)?, optional("currency", &own.currency)?);
        let action = PayerAction::PayBack { reference, amount, currency, by_hand };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn report_payment(&self, request: Request<ReportPaymentRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let (id, code) = (needed("payment", &own.payment)?, word("code", &own.code)?.unwrap_or_default());
        let outcome = match own.outcome.as_str() {
            "received" => NoticeKind::Received,
            "refused" => NoticeKind::Refused(RefusalClass::of_bank_code(&code)),
            "returned" => NoticeKind::Returned(RefusalClass::of_bank_code(&code)),
            "lost" => NoticeKind::Refused(RefusalClass::Lost),
            "disputed" => NoticeKind::Dispute(Dispute::Taken),
            "not_returned" => {
                return self.change(&caller, (&own.customer, &own.payer), PayerAction::UndoReturn { id }).await;
            }
            _ => {
                let words = "received, refused, returned, lost, not_returned or disputed";
                return Err(ApiError::invalid(format!("`outcome` must be {words}")).into());
            }
        };
        let notice = Notice { code, fee: optional("fee", &own.fee)?, ..Notice::of(outcome) };
        let action = PayerAction::Report { id, notice, by_hand: true };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn write_off(&self, request: Request<ItemsRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let items = self.items(&own.customer, own.items).await?;
        self.change(&caller, (&own.customer, &own.payer), PayerAction::WriteOff { items }).await
    }

    async fn uphold(&self, request: Request<ItemsRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let items = self.items(&own.customer, own.items).await?;
        self.change(&caller, (&own.customer, &own.payer), PayerAction::Uphold { items }).await
    }

    async fn put_opening(&self, request: Request<PutOpeningRequest>) -> Reply<PayerReply> {
        let (caller, own) = caller::split(request)?;
        let amount = (needed("amount", &own.amount)?, optional("currency", &own.currency)?);
        let action =
            PayerAction::Opening { name: name_in("name", &own.name)?, amount, due: optional("due", &own.due)? };
        self.change(&caller, (&own.customer, &own.payer), action).await
    }

    async fn list_payments(&self, request: Request<ListPaymentsRequest>) -> Reply<ListPaymentsReply> {
        let (caller, request) = caller::split(request)?;
        Ok(Response::new(work::payments(&self.0, &caller, request).await?))
    }

    async fn list_openings(&self, request: Request<ListOpeningsRequest>) -> Reply<ListOpeningsReply> {
        Ok(Response::new(work::openings(&self.0, &request.into_inner().page_token).await?))
    }

    async fn list_work(&self, request: Request<ListWorkRequest>) -> Reply<ListWorkReply> {
        Ok(Response::new(work::tasks(&self.0, &request.into_inner().page_token).await?))
    }

    async fn reconcile(&self, request: Request<ReconcileRequest>) -> Reply<ReconcileReply> {
        Ok(Response::new(reconcile::run(&self.0, request.into_inner()).await?))
    }

    async fn put_bank_file(&self, request: Request<PutBankFileRequest>) -> Reply<BankFile> {
        Ok(Response::new(bank_files::put(&self.0, request.into_inner()).await?))
    }

    async fn import_statement(&self, request: Request<ImportStatementRequest>) -> Reply<ImportStatementReply> {
        Ok(Response::new(statements::import(&self.0, request.into_inner()).await?))
    }

    async fn place_entry(&self, request: Request<PlaceEntryRequest>) -> Reply<BankEntry> {
        let mut request = request.into_inner();
        request.items = self.items(&request.customer, request.items).await?;
        request.payments = items_in(request.payments)?;
        Ok(Response::new(statements::place(&self.0, request).await?))
    }
}

fn word(field: &str, text: &str) -> Result<Option<Box<str>>, ApiError> {
    Ok(optional::<String>(field, text)?.map(Into::into))
}

pub(super) fn name_in(field: &str, text: &str) -> Result<Box<str>, ApiError> {
    Ok(needed::<String>(field, text)?.into())
}

/// Entries of statements, purchases and links name their own payments, and must find those names free.
fn reference_in(text: &str) -> Result<Reference, ApiError> {
    match Reference::from(&*name_in("reference", text)?) {
        own @ Reference::Staff(_) => Ok(own),
        _ => {
            let kind = text.split(':').next().unwrap_or_default();
            Err(ApiError::invalid(format!(
                "references that start with '{kind}:' are reserved; choose another reference"
            )))
        }
    }
}

fn items_in(items: Vec<String>) -> Result<Vec<String>, ApiError> {
    match items.len() <= ITEMS_MAX && items.iter().all(|name| name.len() <= 2 * NAME_BYTES_MAX) {
        true => Ok(items),
        false => Err(ApiError::invalid(format!(
            "specify at most {ITEMS_MAX} ledger items, such as bills, and identify each item by its number"
        ))),
    }
}

/// A field that the kind does not have is refused, for somebody means something by it.
pub(super) fn means_in(own: &PutInstrumentRequest) -> Result<Means, ApiError> {
    let (has_account, has_mandate) = (own.iban.len() + own.holder.len() > 0, own.mandate.len() + own.signed.len() > 0);
    let account = |mandate| {
        let iban = needed::<String>("iban", &own.iban)?.replace(' ', "").to_ascii_uppercase().into();
        Ok(Means::Account(Box::new(BankAccount {
            iban,
            holder: name_in("holder", &own.holder)?,
            mandate,
            address: None,
        })))
    };
    match (own.kind.as_str(), !own.token.is_empty(), has_account, has_mandate) {
        ("card", _, false, false) => Ok(Means::Card { token: own.token.as_str().into() }),
        ("debit", false, ..) => account(Some((name_in("mandate", &own.mandate)?, needed("signed", &own.signed)?))),
        ("transfer", false, _, false) => account(None),
        _ => Err(ApiError::invalid(
            "a payment method's `kind` must be `card` (requires `token`), `debit` (requires `iban`, `holder`, \
             `mandate` and `signed`) or `transfer` (requires `iban` and `holder`)",
        )),
    }
}
