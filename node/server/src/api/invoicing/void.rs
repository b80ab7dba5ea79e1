//! Voids a bill and reissues it under corrected documents.

use std::sync::Arc;

use bytes::Bytes;
use reckoner_cluster::apply::job;
use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::invoice_numbers::add_to_refusal;
use reckoner_core::base::id::AccountId;
use reckoner_core::base::next_step::NextStep;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_files::source::omitted::customer::CustomerVersions;
use reckoner_rating::body::bill::{BillBody, postings};
use reckoner_rating::invoicing::kind::{Cause, Kind, Void};
use reckoner_runtime::error::ApiError;
use reckoner_sdk::proto::{IssuedReply, VoidRequest};
use reckoner_shard::machine::query::View;
use reckoner_terms::document::ContractDocument;
use serde_json::json;
use tokio::time::Instant;

use super::issued;
use super::requested_run::{Preview, RequestedRun};
use crate::api::customers::texts;
use crate::api::wire;

pub async fn void(context: &Arc<Context>, request: VoidRequest, deadline: Instant) -> Result<IssuedReply, ApiError> {
    let (root, form) = (&wire::account_in(&request.customer)?, request.form());
    let (_, read) = wire::read_of(context, root, None).await?;
    let bill = issued::by_number(context, &read.view, root, &request.number).await?;
    if bill.kind == Kind::Refund {
        let detail = format!(
            "{} is a credit note and cannot be voided; to charge its amount again, create a one-off invoice",
            request.number
        );
        return Err(Refusal::new(Reason::InvalidValue, detail).with_next_step(NextStep::CreateInvoice).into());
    }
    let mut void = Void::new(bill.envelope.payer.clone(), bill.envelope.number, request.reason);
    void.latest_catalogue = request.latest_catalogue;
    if !request.contract.is_empty() {
        void.contract = Some(corrected_contract(context, &read.view, (root, bill.cycle), request.contract).await?);
    }

    let mut run = RequestedRun { context, root, cycle: bill.cycle, cause: Cause::Void(void), form, deadline };
    match run.preview().await {
        Ok(Some(preview)) if !request.confirm => {
            let mut reply = run.show(&preview, notes(&preview)?);
            for (document, body) in reply.bills.iter_mut().zip(&preview.bodies) {
                document.credited_invoice_number = issued::credited_number(context, &read.view, body).await?;
            }
            Ok(reply)
        }
        Ok(_) => run.issue().await,
        Err(error) => Err(add_to_refusal(context, &read.view, (root, &bill.envelope.payer), error).await),
    }
}

/// The canonical form of a corrected contract, checked like one that is applied. Subscriptions are usually managed by
/// their own calls, so a contract without any keeps those of the version that it replaces. It also keeps
/// that version's shared contract.
async fn corrected_contract(
    context: &Arc<Context>,
    view: &View,
    (root, cycle): (&AccountId, CycleId),
    text: Bytes,
) -> Result<Vec<u8>, ApiError> {
    let _room = texts::room(context, &text)?;
    let (versions, customer) = (view.contracts(root)?, root.to_string());
    let read = move || {
        let replaced =
            versions.iter().rfind(|own| own.effective <= cycle).filter(|own| own.until.is_none_or(|end| cycle < end));
        let replaced = replaced.and_then(|version| version.document().ok());
        let defaults = match &replaced {
            Some(own) => json!({ "effective": own.effective, "subscriptions": own.subscriptions }),
            None => json!({ "effective": cycle }),
        };
        let draft = texts::draft("the contract", &text)?;
        let stored = CustomerVersions { hierarchy: None, contracts: Vec::from_iter(replaced.clone()) };
        let mut document = texts::complete(draft, ("Contract", ("customer", &customer)), defaults, stored)?;

        // A repeated request is recognised by the hash of the stored contract, which has the grants.
        if let Some((mut contract, replaced)) = ContractDocument::from_json(&document.json).ok().zip(replaced) {
            contract.inherit_grants(&replaced)?;
            document.json = contract.canonical().into();
        }
        job::parse(vec![document])
    };
    let documents = texts::on_worker(context, read).await?;
    job::check(context, &documents).await?;
    Ok(documents[0].bytes.to_vec())
}

/// The effects of a void that its documents do not show.
fn notes(Preview { view, bodies }: &Preview) -> Result<Vec<String>, Refusal> {
    let voided = &bodies[0];
    let (root, cycle, mut notes) = (&voided.root, voided.cycle, Vec::new());
    let cycles = view.cycles(root)?;
    let Some(run) = cycles.run.as_ref().filter(|run| run.cause.rates_cycle()) else { return Ok(notes) };

    let profiles = view.profile_history(root)?;
    if voided.payer == *root && profiles.of_bill(issued::recipient_number(voided, 0)) != profiles.of_bill(u64::MAX) {
        notes.push("the new bill uses the customer's current profile, which has changed".to_owned());
    }
    if run.inputs.contract.map(|(_, hash)| hash) != voided.contract.as_ref().and_then(|own| own.own_hash()) {
        let (versions, corrected) = (view.contracts(root)?, run.inputs.contract.map_or(0, |(version, _)| version));
        let mut in_force = versions.chunk_by(|one, next| one.effective == next.effective).filter_map(<[_]>::last);
        notes.push(match in_force.find(|version| version.effective > cycle && version.version < corrected) {
            Some(next) => format!(
                "the corrected contract applies until the next version starts in {}; correct that version separately",
                next.effective
            ),
            None => "the corrected contract also applies to future bills".to_owned(),
        });
    } else if run.inputs.catalogue_hash == voided.catalogue.hash {
        notes.push("the new bill has the same contract and catalogue as the voided one".to_owned());
    }
    let (credit_notes, bills): (Vec<&BillBody>, Vec<_>) =
        bodies.iter().filter(|body| body.is_void()).partition(|body| body.rated_lines().is_empty());
    if !credit_notes.is_empty() {
        notes.push(
            "the credit notes are voided too, and issued again as far as the new bill has their charges".to_owned(),
        );
    }
    if bills.len() > 1 {
        notes.push(format!("all of the payer's bills for {cycle} are voided, so that one new bill has the right tax"));
    }
    if bodies.iter().any(|body| !body.is_void() && body.payer == voided.payer && body.difference.is_some()) {
        notes.push(format!(
            "the payer's other bills for {cycle} stay valid, and the new bill charges the difference to them"
        ));
    }
    for later in cycles.dependents_of(run, &postings(bodies)) {
        notes.push(format!("cycle {later} depends on this bill, and gets a correction if its amounts change"));
    }
    Ok(notes)
}
