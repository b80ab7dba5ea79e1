//! The replies about payments and events as `-o json` prints them: in the words of the contract, with instants as text.

use serde::ser::{Serialize, SerializeMap as _, Serializer};
use serde_json::{Value, json};

use crate::proto;

/// Each message names all its fields, so that a new field of the contract cannot be forgotten here.
macro_rules! as_json {
    ($($message:ident: $($field:ident)*;)*) => {$(
        impl Serialize for proto::$message {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                let (proto::$message { $($field),* }, mut map) = (self, serializer.serialize_map(None)?);
                $(map.serialize_entry(stringify!($field), $field)?;)*
                map.end()
            }
        }
    )*};
}

as_json! {
    PayersReply: payers;
    PayerReply: verdict payer;
    Payer: customer payer terms step next_step next_step_on balances items payments instruments holds;
    Balance: currency balance overdue free reserved next_payment_on;
    Item: name kind currency amount open day due state invoice_number;
    Payment: id customer payer direction route amount currency state day instrument covers class code dispute
        reference file of account entries disputed provider_id debit invoice_numbers;
    DebitDetails: street postcode town country previous_file is_other_account mandate;
    Instrument: name kind state iban holder mandate signed address;
    Hold: name by reason until;
    Task: kind customer payer subject detail invoice_number next_steps;
    ReconcileReply: read taken_in problems held;
    ImportStatementReply: known entries;
    BankEntry: id day amount currency text state placed;
    JournalPosting: account amount currency;
    NumberSeriesReply: paused series;
    NumberSeries: pattern first next bills gaps;
    NumberGap: first last count;
    EndpointsReply: endpoints;
    WatchesReply: watches;
    UsageWatch: name kind meter amount cycle percent;
    AgeingReport: currencies;
    CurrencyAgeing: currency open overdue disputed unapplied invoices overdue_invoices bands debtors;
    AgeBand: name amount invoices;
    Debtor: customer payer name dunning_level open overdue bands;
    OpenInvoice: customer payer name number invoice_number kind currency amount open issued due days_overdue state;
    CommitmentBurnDown: customer clause currency from until months_left committed carried_in direct_spend
        marketplace_spend marketplace_cap counted remaining forecast forecast_carried_out forecast_shortfall
        monthly_needed remaining_years;
    CommitmentFailure: customer problem;
    CurrencyVariance: currency before after difference parts;
    VariancePart: cause subject amount;
    Saving: kind id amount currency;
    ReservationSummary: id plan account category seats from to budget used utilisation covered coverage amortised_cost
        saving;
    RevenueReport: currencies unreadable_bills;
    CurrencyRevenue: currency months;
    MonthRevenue: month revenue recurring services;
    ServiceRevenue: service revenue recurring;
    AllowanceRow: kind id unit granted left subscription left_at_close lots;
    Lot: id granted left expires_on;
    CurrentPlan: subscription plan status seats account renews_on ends_on;
    PayerCycleTotal: payer currency total;
}

impl Serialize for proto::AllowanceReply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::AllowanceReply { cycle, allowances, position: _, plans, features, caps, holds, hold_count } = self;
        let features: Value = serde_json::from_str(features).unwrap_or_else(|_| json!({}));
        let reply = json!({
            "cycle": cycle, "allowances": allowances, "plans": plans, "features": features, "caps": caps,
            "holds": holds, "hold_count": hold_count,
        });
        reply.serialize(serializer)
    }
}

impl Serialize for proto::UsageHold {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::UsageHold { account, source, id, meter, quantity, expires_ns } = self;
        let hold = json!({
            "account": account, "source": source, "id": id, "meter": meter, "quantity": quantity,
            "expires": instant(*expires_ns),
        });
        hold.serialize(serializer)
    }
}

impl Serialize for proto::CycleTotalsReply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::CycleTotalsReply { cycle, totals, balances, position: _ } = self;
        json!({ "cycle": cycle, "totals": totals, "balances": balances }).serialize(serializer)
    }
}

impl Serialize for proto::Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::Event { id, number, r#type, at_ns, customer, text, data, postings } = self;
        let data: Value = serde_json::from_str(data).unwrap_or_else(|_| json!(data));
        let event = json!({
            "id": id, "number": number, "type": r#type, "at": instant(*at_ns), "customer": customer, "text": text,
            "data": data, "postings": postings,
        });
        event.serialize(serializer)
    }
}

impl Serialize for proto::FailedMail {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::FailedMail { event, customer, text, reason, attempts, retry_at_ns, invoice_numbers } = self;
        let failure = json!({
            "event": event, "customer": customer, "text": text, "reason": reason, "attempts": attempts,
            "retry_at": retry_at_ns.map(instant), "invoice_numbers": invoice_numbers,
        });
        failure.serialize(serializer)
    }
}

impl Serialize for proto::Endpoint {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::Endpoint { name, url, types, customer, state, round, secret, since_ns } = self;
        let endpoint = json!({
            "name": name, "url": url, "types": types, "customer": customer, "state": state, "round": round,
            "secret": secret, "since": instant(*since_ns),
        });
        endpoint.serialize(serializer)
    }
}

impl Serialize for proto::Sale {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let proto::Sale {
            buyer,
            bill,
            service,
            offer,
            sale,
            collected,
            change,
            currency,
            changed_at_ns,
            invoice_number,
        } = self;
        json!({
            "buyer": buyer, "bill": bill, "service": service, "offer": offer, "sale": sale, "collected": collected,
            "change": change, "currency": currency, "changed_at": instant(*changed_at_ns),
            "invoice_number": invoice_number,
        })
        .serialize(serializer)
    }
}

/// Nanoseconds since 1970 as RFC 3339 text in UTC.
fn instant(nanoseconds: i64) -> String {
    jiff::Timestamp::from_nanosecond(nanoseconds.into()).expect("every i64 is within jiff's range").to_string()
}

as_json! {
    EarnedRevenueReport: rows totals;
    EarnedRevenueRow: currency month service billed earned deferred unbilled recurring;
    DeferredRevenueReport: rows;
    DeferredRevenueRow: currency month service amount;
    TaxReport: rows;
    TaxReportRow: issuer currency jurisdiction name percent treatment base tax documents
        catalogue_currency catalogue_base catalogue_tax;
    ReverseChargeReport: rows;
    ReverseChargeRow: issuer currency tax_id country name base documents catalogue_currency catalogue_base;
    PastReceivablesReport: day rows totals;
    PastOpenItem: currency customer payer name kind invoice issued due days_overdue amount open;
    ReceivablesTotal: currency open overdue unapplied balance;
    InvoiceRegisterReport: rows;
    InvoiceRegisterRow: date invoice bill customer payer name cycle currency net tax total;
    ReconciliationReport: locked_through is_locked tasks balances;
    OpenTask: kind count text customers blocks_lock;
    BalanceRollForward: currency balance opening invoiced paid earned other closing difference;
    AccountStatement: customer payer from to rows;
    StatementLine: currency date kind reference due amount balance;
}
