//! Decides which email an event causes, and writes it from the ledger as it is now. A reminder that has waited, for
//! example after a restore, therefore never asks for a bill that is paid.

use std::collections::BTreeMap;

use reckoner_core::base::id::Currency;
use reckoner_core::base::money::Money;
use reckoner_core::base::time::Timestamp;
use reckoner_core::parties::party::EInvoiceProfile;
use reckoner_core::parties::payment_terms::CLEAR;
use reckoner_integrations::mail::smtp::{Mail, MailError};
use reckoner_integrations::mail::templates::Templates;
use reckoner_integrations::provider::AUTHENTICATION_REQUIRED;
use reckoner_ledger::cash::payment::{Direction, PaymentState, RefusalClass};
use reckoner_ledger::cash::settlement::SettlementMethod;
use reckoner_ledger::ledger::{Item, ItemKey};
use reckoner_ledger::notify::event::{Event, EventKind};
use reckoner_render::invoice::fetch::InvoiceReader;
use reckoner_render::invoice::issued::Invoice;
use reckoner_render::invoice::print::{self, Format};
use reckoner_runtime::mail_link::MailLink;
use reckoner_shard::machine::query::View;
use reckoner_shard::machine::receivables::books_query::PayerBooks;

use crate::routing::context::Context;
use crate::routing::invoice_numbers::{BillMention, InvoiceNumbers};

/// The types of the events that can cause an email.
pub const EVENT_TYPES: [&str; 6] =
    ["bill.issued", "payment.received", "payment.refused", "payment.returned", "payback.paid", "payer.step"];

/// An email lists further invoices without their PDFs.
const ATTACHMENTS_MAX: usize = 10;

/// The facts of an email, before its documents are read.
#[derive(Default)]
struct Outline {
    /// The section of its template.
    kind: &'static str,
    level: String,
    /// Of a payment. An invoice's comes with its document.
    number: String,
    amount: String,
    due: String,
    /// The ledger items that it is about, each with the amount to show.
    items: Vec<(ItemKey, String)>,
}

/// Everything that the emails of one slot are written from.
pub struct MailWriter<'a> {
    pub context: &'a Context,
    pub templates: &'a Templates,
    pub reader: InvoiceReader,
    pub view: &'a View,
    pub now: Timestamp,
}

impl MailWriter<'_> {
    /// `None` if the event causes no email.
    pub async fn write(&self, event_id: String, event: &Event) -> Result<Option<Mail>, MailError> {
        let (Some(customer), Some(payer)) = (&event.customer, &event.payer) else { return Ok(None) };
        // A deleted customer has no profile.
        let Ok(profile) = self.view.profile(customer) else { return Ok(None) };
        let books = self.view.payers(customer, Some(payer), (self.context.catalogues.as_ref(), self.now));
        let Some(books) = books.map_err(|refusal| MailError::Temporary(refusal.detail))?.pop() else { return Ok(None) };
        let Some(outline) = outline_of(&event.kind, &books) else { return Ok(None) };
        let template = |language| self.templates.find(language, outline.kind, &outline.level);
        if profile.email.is_empty() {
            let why = "the customer's profile has no email address; add one, and retry".to_owned();
            let is_missed =
                matches!(outline.kind, "invoice" | "credit_note" | "reminder") && template(&profile.language).is_some();
            return if is_missed { Err(MailError::Permanent(why)) } else { Ok(None) };
        }

        let unreadable =
            |error: reckoner_sdk::error::Error| MailError::Temporary(format!("{:.200}", error.to_string()));
        let mut invoices = Vec::new();
        for (key, _) in outline.items.iter().filter(|(key, _)| matches!(key, ItemKey::Bill(_))).take(ATTACHMENTS_MAX) {
            invoices.push(self.reader.one(customer, &key.name(payer)).await.map_err(unreadable)?);
        }
        let of_contract = invoices.first().and_then(Invoice::bill_to).cloned().unwrap_or_default();
        let recipient = if payer == customer { profile.recipient(Some(&of_contract)) } else { of_contract };
        let language = recipient.language.unwrap_or(profile.language.clone());
        let Some(template) = template(&language) else { return Ok(None) };

        let issuer = &self.reader.seller(books.catalogue.hash).await.map_err(unreadable)?.issuer;
        let name = recipient.name.unwrap_or_else(|| payer.to_string());
        let mention =
            |(key, _): &(ItemKey, String)| BillMention::of(customer.as_str(), payer.as_str(), &key.name(payer));
        let bills: Vec<_> = outline.items.iter().filter_map(mention).collect();
        let numbers = InvoiceNumbers::read(self.context, self.view, bills).await.map_err(MailError::Temporary)?;
        let mut values = values_of(&outline, &books, &invoices, &numbers);
        values.extend([
            ("name", name.clone()),
            ("seller", issuer.name.clone()),
            ("link", self.link(customer.as_str())),
        ]);
        if asks_for_transfer(&outline, &books, &invoices) {
            values.insert("instructions", issuer.payment.join("\n"));
        }
        let (subject, text) = template.fill(&values);
        let id = self.message_id(event_id, event, (outline.kind, &values));

        let is_delivery = matches!(outline.kind, "invoice" | "credit_note");
        let attachments =
            self.reader.offload.run(move || attachments_of(&invoices, is_delivery)).await.map_err(unreadable)?;
        Ok(Some(Mail { id, name, address: profile.email, subject, text, attachments }))
    }

    /// A bill or payment that is repeated after a restore raises a new event, so its email is identified by its facts.
    /// A bill that comes out differently gets a new id, or the mail program would hide it as a duplicate.
    fn message_id(&self, event_id: String, event: &Event, (kind, values): (&str, &BTreeMap<&str, String>)) -> String {
        let origin = self.context.meta.state().commerce().mail_origin.unwrap_or(self.context.cluster as u32);
        let cycle = match &event.kind {
            EventKind::BillIssued { cycle, .. } => cycle.to_string(),
            _ if matches!(kind, "receipt" | "refund") => String::new(),
            _ => return format!("{event_id}.{origin:08x}"),
        };
        let facts = serde_json::json!([event.customer, event.payer, cycle, values["number"], values["amount"]]);
        format!("{kind}_{:.32}.{origin:08x}", blake3::hash(facts.to_string().as_bytes()).to_hex())
    }

    /// Empty without `public_url`. A token treats `*` as a wildcard, so a customer with one gets no link.
    fn link(&self, customer: &str) -> String {
        let Some(url) = self.context.config.public_url.as_deref().filter(|_| !customer.contains('*')) else {
            return String::new();
        };
        let token = MailLink { customer: customer.to_owned(), issued_at: self.now }.token(&self.context.secret);
        format!("{}/c/#{token}", url.trim_end_matches('/'))
    }
}

fn outline_of(event: &EventKind, books: &PayerBooks) -> Option<Outline> {
    let (payer, today) = (&books.payer, books.today);
    let unpaid = |item: &Item| (item.key.clone(), item.rest.in_currency(item.currency));
    match event {
        EventKind::BillIssued { number, payable, currency, .. } => Some(Outline {
            kind: if *payable < Money::ZERO { "credit_note" } else { "invoice" },
            amount: Money(payable.0.abs()).in_currency(*currency),
            items: vec![(ItemKey::Bill(*number), Money(payable.0.abs()).in_currency(*currency))],
            ..Outline::default()
        }),
        EventKind::Payment(payment) => {
            let (number, amount) = (payment.id.to_string(), payment.amount.in_currency(payment.currency));
            let (kind, items) = match (payment.direction, payment.state, &payment.failure) {
                // A seller has been sent its statement, which announces the payout.
                (Direction::Out, ..) if payment.of.is_none() && payment.instrument.is_some() => return None,
                (Direction::Out, PaymentState::Received, _) => ("refund", Vec::new()),
                // A payment that returns from a dispute is not a new one.
                (Direction::In, PaymentState::Received, _)
                    if payer.payment(payment.id).is_none_or(|own| own.dispute.is_none()) =>
                {
                    let matches =
                        payer.ledger.get(&ItemKey::Payment(payment.id)).into_iter().flat_map(|item| &item.matches);
                    (
                        "receipt",
                        matches.map(|(key, part, _)| (key.clone(), part.in_currency(payment.currency))).collect(),
                    )
                }
                (Direction::In, _, Some((RefusalClass::Soft | RefusalClass::Hard | RefusalClass::Limit, code))) => {
                    let under_way = payer.under_way();
                    let items = payment
                        .covers
                        .iter()
                        .filter(|key| !under_way.contains(key))
                        .filter_map(|key| payer.ledger.get(key));
                    let items: Vec<_> = items.filter(|item| item.is_open()).map(unpaid).collect();
                    let kind =
                        if **code == *AUTHENTICATION_REQUIRED { "authentication_required" } else { "payment_failed" };
                    (kind, Some(items).filter(|items| !items.is_empty())?)
                }
                _ => return None,
            };
            Some(Outline { kind, number, amount, items, ..Outline::default() })
        }
        EventKind::Step { step, before, .. } => {
            let has_risen = **before == *CLEAR || payer.steps.iter().any(|(id, _)| id == before);
            let overdue: Vec<&Item> = payer.ledger.items().iter().filter(|item| item.is_overdue(today)).collect();
            if !has_risen || payer.step() != &**step || payer.held_until(today).is_some() {
                return None;
            }
            let sum = |currency: Currency| {
                Some(payer.overdue(currency, today)).filter(|sum| !sum.is_zero()).map(|sum| sum.in_currency(currency))
            };
            Some(Outline {
                kind: "reminder",
                level: step.to_string(),
                amount: payer.ledger.currencies().into_iter().filter_map(sum).collect::<Vec<_>>().join(" + "),
                due: overdue.iter().map(|item| item.due).min()?.to_string(),
                items: overdue.into_iter().map(unpaid).collect(),
                ..Outline::default()
            })
        }
        _ => None,
    }
}

fn values_of(
    outline: &Outline,
    books: &PayerBooks,
    invoices: &[Invoice],
    numbers: &InvoiceNumbers,
) -> BTreeMap<&'static str, String> {
    let printed = |key: &ItemKey| numbers.printed(books.customer.as_str(), &key.name(&books.name));
    let lines: Vec<String> =
        outline.items.iter().map(|(key, amount)| format!("- {}: {amount}", printed(key))).collect();
    let (number, due) = match (outline.kind, invoices.first()) {
        ("invoice" | "credit_note", Some(own)) => (
            own.printed_number(&own.number).to_owned(),
            own.due_day().map(|day| day.date().to_string()).unwrap_or_default(),
        ),
        _ => (outline.number.clone(), outline.due.clone()),
    };
    let (amount, level) = (outline.amount.clone(), outline.level.clone());
    BTreeMap::from([
        ("number", number),
        ("due", due),
        ("amount", amount),
        ("level", level),
        ("invoices", lines.join("\n")),
    ])
}

/// The PDFs. The email that delivers a document also has its Peppol or XRechnung file, if the payer gets one.
fn attachments_of(
    invoices: &[Invoice],
    is_delivery: bool,
) -> Result<Vec<(String, Vec<u8>)>, reckoner_sdk::error::Error> {
    let mut files = Vec::new();
    for invoice in invoices {
        let number = invoice.printed_number(&invoice.number);
        files.push((format!("{number}.pdf"), print::print(invoice, Format::Pdf)?.bytes));
        if is_delivery && invoice.e_invoice_profile() != EInvoiceProfile::En16931 {
            // The PDF may be the notice of a direct debit, so it must not wait for the XML.
            match print::print(invoice, Format::Xml) {
                Ok(printout) => files.push((format!("{number}.xml"), printout.bytes)),
                Err(error) => tracing::warn!(bill = invoice.number, "the email has no e-invoice, because {error}"),
            }
        }
    }
    Ok(files)
}

/// The email of an invoice asks for a transfer if the invoice does, unless it has been paid meanwhile.
fn asks_for_transfer(outline: &Outline, books: &PayerBooks, invoices: &[Invoice]) -> bool {
    let ("invoice", [(key, _)], [invoice]) = (outline.kind, &outline.items[..], invoices) else { return true };
    *invoice.payment_method() == SettlementMethod::Transfer && books.payer.ledger.get(key).is_none_or(Item::is_open)
}
