//! One-off invoices. Their lines become flat charges of a temporary contract that has only the customer's tax and
//! currency clauses, so the usual fold computes tax, conversion and rounding.

use std::collections::BTreeMap;

use reckoner_core::base::id::AccountId;
use reckoner_core::base::money::{Money, Quantity, Rate, checked_sum};
use reckoner_core::base::packed::Pack as _;
use reckoner_core::base::refusal::{Reason, Refusal};
use reckoner_core::base::time::CycleId;
use reckoner_core::pricing::order::{DEFAULT_ORDER, Stage};
use reckoner_core::pricing::rounding::RoundingRule;
use reckoner_terms::clauses::tax::TaxRate;
use reckoner_terms::contract::{Contract, Mechanism};
use reckoner_terms::document::ContractDocument;
use serde_json::{Value, json};

use super::kind::{OneOff, OneOffLine, REFUND_TEXT_MAX};
use crate::body::bill::{BillBody, ContractVersion, Line, LineKind, ONE_OFF_PREFIX, Source};
use crate::fold::fold;
use crate::input::FoldInput;

/// Lines of one invoice.
pub const LINES_MAX: usize = 100;

/// Bytes of a description and of a service.
const DESCRIPTION_BYTES_MAX: usize = 200;
const SERVICE_BYTES_MAX: usize = 64;

/// The largest amount of a line.
const AMOUNT_MAX: Money = Money(Money::ONE.0 * 1_000_000_000_000);

/// The service of a line that names none.
const DEFAULT_SERVICE: &str = "Other";

impl OneOff {
    /// Lines without a service get a default one. It names their tax rate if they have several, because a bill states
    /// tax by service.
    pub fn new(payer: AccountId, reference: String, mut lines: Vec<OneOffLine>) -> OneOff {
        let unnamed: Vec<&mut OneOffLine> = lines.iter_mut().filter(|line| line.service.is_empty()).collect();
        let is_mixed = unnamed.iter().any(|line| line.tax != unnamed[0].tax);
        for line in unnamed {
            let rate = line.tax.filter(|_| is_mixed);
            line.service =
                rate.map_or(DEFAULT_SERVICE.to_owned(), |rate| format!("{DEFAULT_SERVICE} {}%", percent(rate)));
        }

        let mut bytes = Vec::new();
        for OneOffLine { description, quantity, unit_price, service, tax } in &lines {
            [description, service].into_iter().for_each(|text| bytes.bytes(text.as_bytes()));
            [quantity.0, unit_price.0, tax.map_or(-1, |tax| tax.0)].into_iter().for_each(|own| bytes.signed(own));
        }
        OneOff { payer, reference, lines, digest: *blake3::hash(&bytes).as_bytes() }
    }

    pub(super) fn check(&self) -> Result<(), Refusal> {
        let reject = |detail: String| Err(Refusal::new(Reason::InvalidValue, detail));
        if self.reference.is_empty() || self.reference.len() > REFUND_TEXT_MAX {
            return reject(format!(
                "a one-off invoice needs a reference of 1 to {REFUND_TEXT_MAX} bytes, such as an order number, so that \
                 a repeated request does not bill twice"
            ));
        }
        if !(1..=LINES_MAX).contains(&self.lines.len()) {
            return reject(format!("the invoice has {} lines, but must have 1 to {LINES_MAX}", self.lines.len()));
        }
        let mut taxes = BTreeMap::new();
        for (line, number) in self.lines.iter().zip(1..) {
            if let Some(problem) = line.problem() {
                return reject(format!("line {number}: {problem}"));
            }
            if *taxes.entry(&line.service).or_insert(line.tax) != line.tax {
                return reject(format!(
                    "line {number}: an earlier line of service '{}' has another tax rate; use one service for each \
                     rate",
                    line.service
                ));
            }
        }
        Ok(())
    }

    /// The invoice. `input` supplies the cycle and the documents; its usage and balances are ignored.
    pub fn invoice(&self, input: &FoldInput<'_>) -> Result<BillBody, String> {
        let real = input.contract.filter(|own| own.is_in_force(input.cycle));
        let contract = self.contract(input, real)?;
        let (counters, balances, drawn_later, drawn, credited, settled) = Default::default();
        let (contract, year_terms, interim) = (Some(&contract), &[][..], true);
        let input = FoldInput {
            contract,
            counters,
            balances,
            drawn_later,
            drawn,
            credited,
            settled,
            year_terms,
            interim,
            overdrafts: Default::default(),
            ..*input
        };
        let bodies = fold(&input).map_err(|error| error.to_string())?;
        let body = bodies.into_iter().find(|body| body.payer == self.payer && body.payable > Money::ZERO);
        let mut body = body.ok_or("the invoice's total must be above zero; to credit a bill, issue a credit note")?;

        for (line, own) in body.lines.iter_mut().filter(|line| line.stage == Stage::Fees).zip(&self.lines) {
            (line.quantity, line.rate) = (Some(own.quantity), Some(own.unit_price));
            line.item.into_iter().for_each(|item| body.items[item as usize].quantity = own.quantity);
        }
        let contract = real.map(ContractVersion::of);
        Ok(BillBody { contract, until: None, balances: Vec::new(), ..body })
    }

    fn contract(&self, input: &FoldInput<'_>, real: Option<&Contract>) -> Result<Contract, String> {
        let (mut clauses, mut rates) = (Vec::new(), BTreeMap::new());
        for (line, number) in self.lines.iter().zip(1..) {
            let amount = Money::of(line.quantity, line.unit_price).and_then(|own| input.catalogue.rounding.round(own));
            let amount = amount.filter(|own| !own.is_zero());
            let amount = amount
                .ok_or(format!("line {number}: the amount rounds to zero; remove the line or raise its price"))?;
            clauses.push(json!({
                "mechanism": "custom_line", "id": format!("{ONE_OFF_PREFIX}{number}"), "text": line.description,
                "amount": amount, "account": self.payer, "service": line.service,
            }));
            rates.extend(line.tax.map(|tax| (&line.service, tax)));
        }
        let rate = |(service, share): (&String, Rate)| {
            let name = tax_name(share, real, input.cycle);
            json!({ "name": name, "percent": percent(share), "scope": { "service": service } })
        };
        let rates: Vec<Value> = rates.into_iter().map(rate).collect();
        clauses.extend(
            (!rates.is_empty())
                .then(|| json!({ "mechanism": "tax", "id": format!("{ONE_OFF_PREFIX}tax"), "rates": rates })),
        );

        let document = json!({ "kind": "Contract", "customer": input.hierarchy.root, "effective": input.cycle, "clauses": clauses });
        let document =
            ContractDocument::from_json(document.to_string().as_bytes()).map_err(|error| error.to_string())?;
        let mut contract = Contract::read(&document).map_err(|problems| problems[0].message.clone())?;
        contract.stages = Some(DEFAULT_ORDER.to_vec());

        // A line's own tax rate replaces those of the customer's contract.
        let taxed = match contract.clauses.last().map(|clause| &clause.mechanism) {
            Some(Mechanism::Tax(tax)) => tax.rates.iter().map(|rate| rate.scope.clone()).collect(),
            _ => Vec::new(),
        };
        for clause in real.iter().flat_map(|own| &own.clauses) {
            match clause.mechanism {
                Mechanism::Tax(_) => contract.clauses.push_mut(clause.clone()).exclude.extend_from_slice(&taxed),
                Mechanism::Currency(_) => contract.clauses.push(clause.clone()),
                _ => {}
            }
        }
        Ok(contract)
    }
}

impl OneOffLine {
    fn problem(&self) -> Option<String> {
        let is_bad = |text: &str, max| text.trim().is_empty() || text.len() > max || text.contains(char::is_control);
        let amount = Money::of(self.quantity, self.unit_price);
        Some(if is_bad(&self.description, DESCRIPTION_BYTES_MAX) {
            format!("the description must be one line of 1 to {DESCRIPTION_BYTES_MAX} bytes")
        } else if is_bad(&self.service, SERVICE_BYTES_MAX) || self.service.contains('*') {
            format!("the service must be one line of 1 to {SERVICE_BYTES_MAX} bytes, without '*'")
        } else if self.quantity <= Quantity::ZERO {
            "the quantity must be above zero; for a discount, use a negative unit price".to_owned()
        } else if amount.is_none_or(|amount| !(-AMOUNT_MAX..=AMOUNT_MAX).contains(&amount)) {
            format!("the amount exceeds the limit of {AMOUNT_MAX}")
        } else if self.tax.is_some_and(|tax| !(Rate::ZERO..=Rate::ONE).contains(&tax)) {
            "the tax rate must be from 0 to 100 percent".to_owned()
        } else {
            return None;
        })
    }
}

/// A line's own rate takes its name from the contract, so that both use the same tax account: the name of the same
/// rate, or else one that does not spell out another percentage.
fn tax_name(share: Rate, contract: Option<&Contract>, cycle: CycleId) -> &str {
    let clauses = contract.iter().flat_map(|own| &own.clauses).filter(|own| own.is_in_force(cycle));
    let mut rates = clauses.flat_map(|own| if let Mechanism::Tax(tax) = &own.mechanism { &tax.rates[..] } else { &[] });
    let is_general = |rate: &&TaxRate| !rate.share.is_zero() && !rate.text.contains(|own: char| own.is_ascii_digit());
    rates.clone().find(|rate| rate.share == share).or_else(|| rates.find(is_general)).map_or("Tax", |rate| &rate.text)
}

fn percent(share: Rate) -> String {
    Rate(share.0.saturating_mul(100)).to_string()
}

/// Whether the arithmetic of a one-off invoice holds. There is no usage to compute it from. A rounded amount may be off
/// by the rounding step of the catalogue's `rule`, or of the currency that the invoice was converted to.
pub fn adds_up(body: &BillBody, rule: RoundingRule) -> bool {
    let step =
        RoundingRule { decimals: body.exchange.as_ref().map_or(rule.decimals, |own| own.decimals), ..rule }.step();
    let converted = |amount: Money| body.exchange.as_ref().map_or(Some(amount), |own| own.converted(amount));
    let is_within = |error: Option<Money>, step: i128| error.is_some_and(|error| (-step..=step).contains(&error.0));
    let is_right = |line: &Line| match (line.kind(), &line.source, line.rate) {
        (LineKind::Fee, _, Some(rate)) if line.is_one_off() => {
            is_within(line.quantity.and_then(|own| Money::of(own, rate)?.checked_sub(line.amount)), rule.step())
        }
        (LineKind::Tax, Source::Clause { base, .. }, Some(rate)) => {
            is_within(base.share(rate).and_then(|exact| converted(exact.checked_sub(line.amount)?)), 2 * step)
        }
        (kind, ..) => matches!(kind, LineKind::InPrices | LineKind::Rounding),
    };
    let sum = checked_sum(body.lines.iter().map(|line| line.amount));
    let error = sum.and_then(|sum| converted(sum)?.checked_sub(body.payable));
    is_within(error, if body.exchange.is_some() { step } else { 0 }) && body.lines.iter().all(is_right)
}
