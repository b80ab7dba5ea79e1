//! Reads from the ledger how an invoice is paid, and words it for all formats.

use reckoner_core::base::money::Money;
use reckoner_core::base::refusal::Reason;
use reckoner_ledger::cash::settlement::{DebitNotice, Settlement, SettlementMethod};
use reckoner_sdk::client::Client;
use reckoner_sdk::error::Error;
use reckoner_sdk::proto::{SettlementReply, SettlementRequest};

use super::issued::Invoice;
use super::labels;

/// The invoice's settlement, and the creditor identifier of the cluster's bank files.
pub async fn read(client: &Client, invoice: &Invoice) -> Result<(Settlement, Option<String>), Error> {
    if invoice.due_day().is_none() {
        return Ok(Default::default());
    }
    let request = SettlementRequest {
        customer: invoice.body.root.to_string(),
        payer: invoice.body.payer.to_string(),
        bill: invoice.number.clone(),
        issued_at_ns: invoice.issued_at.0,
    };
    match client.show_settlement(request).await {
        Ok(reply) => {
            let unreadable =
                || Error::invalid(format!("cannot read how bill {} is paid; use a newer client", invoice.number));
            Ok((settlement_in(&reply).ok_or_else(unreadable)?, Some(reply.creditor_id).filter(|id| !id.is_empty())))
        }
        // A payer that has left has no ledger.
        Err(error) if matches!(error.reason(), Some(Reason::UnknownCustomer | Reason::UnknownAccount)) => {
            Ok(Default::default())
        }
        Err(error) => Err(error),
    }
}

fn settlement_in(reply: &SettlementReply) -> Option<Settlement> {
    let method = match reply.method.as_str() {
        "transfer" => SettlementMethod::Transfer,
        "card" => SettlementMethod::Card,
        "none" if reply.settled_by == "payment" => SettlementMethod::Paid,
        "none" if reply.settled_by == "credit" => SettlementMethod::Credited,
        "none" => SettlementMethod::NothingDue,
        "debit" => SettlementMethod::Debit(DebitNotice {
            amount: reply.amount.parse().ok()?,
            day: reply.day.parse().ok()?,
            mandate: reply.mandate.clone(),
            masked_iban: reply.iban.clone(),
        }),
        _ => return None,
    };
    Some(Settlement { prepaid: reply.prepaid.parse().ok()?, method })
}

/// The section *Payment* of the HTML page and the PDF.
pub fn section(invoice: &Invoice) -> Vec<String> {
    // A bill of an older release that was printed without this section stays without it.
    let rules = invoice.body.credit_rules();
    let had_only_instructions = !rules.prints_details || is_closed(invoice) && !rules.prints_settlement;
    if had_only_instructions && invoice.seller.issuer.payment.is_empty() { Vec::new() } else { terms(invoice) }
}

fn is_closed(invoice: &Invoice) -> bool {
    matches!(invoice.payment_method(), SettlementMethod::Paid | SettlementMethod::Credited)
}

/// The payment terms (BT-20). Empty for a document that charges nothing.
pub fn terms(invoice: &Invoice) -> Vec<String> {
    let (prepaid, mut lines) = (invoice.amends.settlement.prepaid, Vec::new());
    let fact = |word, value: &str| format!("{}: {value}", invoice.word(word));
    let money = |amount| format!("{} {}", invoice.body.currency, labels::money(invoice, amount));
    if !prepaid.is_zero() && !is_closed(invoice) {
        lines.push(fact("Already paid", &money(prepaid)));
        lines.push(fact("Left to pay", &money(Money(invoice.body.payable.0 - prepaid.0))));
    }
    match invoice.payment_method() {
        SettlementMethod::NothingDue => {}
        SettlementMethod::Paid => lines.push(invoice.word("This invoice has been paid.").to_owned()),
        SettlementMethod::Credited => lines.push(invoice.word("This invoice has been settled by a credit.").to_owned()),
        SettlementMethod::Transfer => lines.extend(invoice.seller.issuer.payment.iter().cloned()),
        SettlementMethod::Card => lines.push(invoice.word("This invoice is charged to your card.").to_owned()),
        SettlementMethod::Debit(debit) => {
            lines.extend([
                invoice.word("This invoice is collected by SEPA direct debit.").to_owned(),
                fact("Amount", &money(debit.amount)),
                fact("Collection date", &debit.day.to_string()),
                fact("Bank account", &debit.masked_iban),
                fact("Mandate reference", &debit.mandate),
            ]);
            lines.extend(invoice.creditor_id().map(|id| fact("Creditor identifier", id)));
        }
    }
    lines
}

/// Whether the invoice announces a direct debit without the creditor identifier.
pub fn lacks_creditor_id(invoice: &Invoice) -> bool {
    matches!(invoice.payment_method(), SettlementMethod::Debit(_)) && invoice.creditor_id().is_none()
}
