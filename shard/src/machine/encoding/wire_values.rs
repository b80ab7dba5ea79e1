//! Values that commands, outcomes and snapshots share, as they stand in messages and back.

use std::collections::BTreeMap;

use reckoner_core::base::hash::Hash;
use reckoner_core::base::id::{AccountId, Currency, Slot};
use reckoner_core::base::money::{Money, Quantity, Rate};
use reckoner_core::base::rules::{machine_from_wire, machine_to_wire};
use reckoner_core::base::time::{CycleId, Period, Timestamp};
use reckoner_core::parties::location::Location;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::residence::Residence;
use reckoner_rating::invoicing::cycle::{BillHash, Inputs, IssuedBill, Posting};
use reckoner_rating::invoicing::kind::{Cause, CreditedUsage, Kind, OneOff, OneOffLine, Refund, Void};
use reckoner_terms::balance::BalanceKey;

use super::{wire, wire_causes};
use crate::machine::command::FileProgress;

pub(in crate::machine) fn file_to_wire(file: &FileProgress) -> wire::FileProgress {
    wire::FileProgress { lines: file.lines, digest: file.digest.to_vec() }
}

pub(in crate::machine) fn file_from_wire(file: &wire::FileProgress) -> Result<FileProgress, String> {
    Ok(FileProgress { lines: file.lines, digest: hash(&file.digest)? })
}

pub(in crate::machine) fn period_to_wire(period: &Period) -> wire::Period {
    wire::Period { from: period.from.0, until: period.until.0 }
}

pub(in crate::machine) fn period_from_wire(period: &wire::Period) -> Period {
    Period { from: Timestamp(period.from), until: Timestamp(period.until) }
}

pub(in crate::machine) fn posting_to_wire(posting: &Posting) -> wire::Posting {
    wire::Posting { balance: posting.balance.to_string(), amount: money_to_wire(posting.amount) }
}

pub(in crate::machine) fn posting_from_wire(posting: &wire::Posting) -> Result<Posting, String> {
    Ok(Posting { balance: posting.balance.parse().map_err(text)?, amount: money_from_wire(&posting.amount)? })
}

pub(in crate::machine) fn bill_to_wire(bill: &BillHash) -> wire::Bill {
    wire::Bill {
        payer: bill.payer.to_string(),
        currency: bill.currency.to_string(),
        body_hash: bill.body_hash.to_vec(),
        ..wire::Bill::default()
    }
}

pub(in crate::machine) fn bill_from_wire(bill: &wire::Bill) -> Result<BillHash, String> {
    let currency = Currency::new(&bill.currency).map_err(text)?;
    Ok(BillHash { payer: account(&bill.payer)?, currency, body_hash: hash(&bill.body_hash)? })
}

pub(in crate::machine) fn issued_to_wire(bill: &IssuedBill) -> wire::Bill {
    wire::Bill {
        payer: bill.payer.to_string(),
        currency: bill.currency.to_string(),
        body_hash: bill.body_hash.to_vec(),
        number: bill.number,
        issued_at: bill.issued_at.0,
        previous: bill.previous.to_vec(),
        hash: bill.hash.to_vec(),
        invoice_number: bill.invoice_number.as_deref().map(Into::into),
    }
}

pub(in crate::machine) fn issued_from_wire(bill: &wire::Bill) -> Result<IssuedBill, String> {
    let BillHash { payer, currency, body_hash } = bill_from_wire(bill)?;
    Ok(IssuedBill {
        payer,
        currency,
        body_hash,
        number: bill.number,
        issued_at: Timestamp(bill.issued_at),
        previous: hash(&bill.previous)?,
        hash: hash(&bill.hash)?,
        invoice_number: bill.invoice_number.as_deref().map(Into::into),
    })
}

/// No sales take no bytes, so entries without any are the same as under machine version 1.
pub(in crate::machine) fn sales_to_wire<T: serde::Serialize>(sales: &[T]) -> Vec<u8> {
    if sales.is_empty() {
        Vec::new()
    } else {
        postcard::to_allocvec(sales).expect("a vector takes any number of bytes")
    }
}

pub(in crate::machine) fn sales_from_wire<T: serde::de::DeserializeOwned>(bytes: &[u8]) -> Result<Vec<T>, String> {
    if bytes.is_empty() { Ok(Vec::new()) } else { postcard::from_bytes(bytes).map_err(text) }
}

pub(in crate::machine) fn cause_to_wire(cause: &Cause) -> wire::Cause {
    let kind = |kind| wire::Cause { kind, ..wire::Cause::default() };
    match cause {
        Cause::Asked => kind(1),
        Cause::Late => kind(2),
        Cause::Day(day) => wire::Cause { day: (*day).into(), ..kind(3) },
        Cause::Spend(amount) => wire::Cause { amount: money_to_wire(*amount), ..kind(4) },
        Cause::Purchases => kind(5),
        Cause::Shortfall => kind(6),
        Cause::TopUp => kind(10),
        Cause::Decided(CreditedUsage::Same) => kind(11),
        Cause::Decided(CreditedUsage::Separate) => kind(12),
        Cause::Refund(refund) => wire::Cause {
            amount: money_to_wire(refund.amount),
            payer: refund.payer.to_string(),
            number: refund.number,
            reason: refund.reason.clone(),
            reference: refund.reference.clone(),
            line: refund.line,
            service: refund.service.clone(),
            unspent: Vec::from_iter(refund.unspent.iter().map(|(clause, amount)| wire_causes::UnspentPrepayment {
                clause: clause.to_string(),
                amount: money_to_wire(*amount),
            })),
            ..kind(7)
        },
        Cause::Void(void) => {
            let Void { payer, number, reason, contract, latest_catalogue, cancelled, credit_note, replacement } =
                void.clone();
            let replacement = replacement.map_or("", Kind::name).to_owned();
            let void =
                Some(Box::new(wire_causes::Void { contract, latest_catalogue, credit_note, replacement, cancelled }));
            wire::Cause { payer: payer.to_string(), number, reason, void, ..kind(8) }
        }
        Cause::OneOff(own) => {
            let (lines, digest) = (own.lines.iter().map(line_to_wire).collect(), own.digest.to_vec());
            let one_off = Some(Box::new(wire_causes::OneOff { lines, digest }));
            wire::Cause { payer: own.payer.to_string(), reference: own.reference.clone(), one_off, ..kind(9) }
        }
    }
}

fn line_to_wire(line: &OneOffLine) -> wire_causes::OneOffLine {
    let number = |value: i128| money_to_wire(Money(value));
    wire_causes::OneOffLine {
        description: line.description.clone(),
        quantity: number(line.quantity.0),
        unit_price: number(line.unit_price.0),
        service: line.service.clone(),
        tax: line.tax.map(|tax| number(tax.0)),
    }
}

fn line_from_wire(line: &wire_causes::OneOffLine) -> Result<OneOffLine, String> {
    let number = |bytes: &[u8]| money_from_wire(bytes).map(|own| own.0);
    Ok(OneOffLine {
        description: line.description.clone(),
        quantity: Quantity(number(&line.quantity)?),
        unit_price: Rate(number(&line.unit_price)?),
        service: line.service.clone(),
        tax: line.tax.as_deref().map(number).transpose()?.map(Rate),
    })
}

pub(in crate::machine) fn cause_from_wire(cause: &wire::Cause) -> Result<Cause, String> {
    Ok(match cause.kind {
        1 => Cause::Asked,
        2 => Cause::Late,
        3 => Cause::Day(u8::try_from(cause.day).map_err(text)?),
        4 => Cause::Spend(money_from_wire(&cause.amount)?),
        5 => Cause::Purchases,
        6 => Cause::Shortfall,
        10 => Cause::TopUp,
        11 => Cause::Decided(CreditedUsage::Same),
        12 => Cause::Decided(CreditedUsage::Separate),
        7 => Cause::Refund(Refund {
            payer: account(&cause.payer)?,
            number: cause.number,
            amount: money_from_wire(&cause.amount)?,
            reason: cause.reason.clone(),
            reference: cause.reference.clone(),
            line: cause.line,
            service: cause.service.clone(),
            unspent: Result::<_, String>::from_iter(
                cause
                    .unspent
                    .iter()
                    .map(|unspent| Ok((unspent.clause.parse().map_err(text)?, money_from_wire(&unspent.amount)?))),
            )?,
        }),
        8 => {
            let own = cause.void.as_ref().ok_or("the details of a void are missing")?;
            Cause::Void(Void {
                contract: own.contract.clone(),
                latest_catalogue: own.latest_catalogue,
                cancelled: own.cancelled.clone(),
                credit_note: own.credit_note,
                replacement: Kind::named(&own.replacement),
                ..Void::new(account(&cause.payer)?, cause.number, cause.reason.clone())
            })
        }
        9 => {
            let own = cause.one_off.as_ref().ok_or("the lines of a one-off invoice are missing")?;
            Cause::OneOff(OneOff {
                payer: account(&cause.payer)?,
                reference: cause.reference.clone(),
                lines: own.lines.iter().map(line_from_wire).collect::<Result<_, _>>()?,
                digest: hash(&own.digest)?,
            })
        }
        kind => return Err(format!("a billing run has the unknown cause {kind}")),
    })
}

pub(in crate::machine) fn money_to_wire(amount: Money) -> Vec<u8> {
    amount.0.to_le_bytes().to_vec()
}

pub(in crate::machine) fn money_from_wire(bytes: &[u8]) -> Result<Money, String> {
    let amount = bytes.try_into().map_err(|_| format!("an amount has {} bytes instead of 16", bytes.len()))?;
    Ok(Money(i128::from_le_bytes(amount)))
}

/// Empty bytes are none.
pub(in crate::machine) fn some_hash(bytes: &[u8]) -> Result<Option<Hash>, String> {
    Some(bytes).filter(|bytes| !bytes.is_empty()).map(hash).transpose()
}

pub(in crate::machine) fn hash(bytes: &[u8]) -> Result<Hash, String> {
    bytes.try_into().map_err(|_| format!("a hash has {} bytes instead of 32", bytes.len()))
}

pub(in crate::machine) fn cycle(ordinal: u32) -> Result<CycleId, String> {
    CycleId::from_ordinal(ordinal).ok_or_else(|| format!("cycle {ordinal} is out of range"))
}

pub(in crate::machine) fn account(name: &str) -> Result<AccountId, String> {
    AccountId::new(name).map_err(text)
}

pub(in crate::machine) fn slot(number: u32) -> Result<Slot, String> {
    u16::try_from(number).map(Slot).map_err(|_| format!("slot {number} is out of range"))
}

pub(in crate::machine) fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

pub(in crate::machine) fn inputs_to_wire(inputs: &Inputs) -> wire::Inputs {
    let contract = inputs.contract.as_ref();
    wire::Inputs {
        catalogue_version: inputs.catalogue_version,
        catalogue_hash: inputs.catalogue_hash.to_vec(),
        contract_version: contract.map_or(0, |(version, _)| *version),
        contract_hash: contract.map_or(Vec::new(), |(_, hash)| hash.to_vec()),
        residence: inputs.residence.code(),
        location: inputs.location.code().to_owned(),
        bill_to: BillToDocument::list_to_wire(&inputs.bill_to),
        is_shadow: inputs.is_shadow,
        machine: machine_to_wire(inputs.machine),
    }
}

pub(in crate::machine) fn inputs_from_wire(inputs: Option<&wire::Inputs>) -> Result<Inputs, String> {
    let inputs = inputs.ok_or("the catalogue and contract versions of a cycle are missing")?;
    let contract = match inputs.contract_version {
        0 => None,
        version => Some((version, hash(&inputs.contract_hash)?)),
    };
    let (catalogue_version, catalogue_hash) = (inputs.catalogue_version, hash(&inputs.catalogue_hash)?);
    let machine = machine_from_wire(inputs.machine);
    Ok(Inputs {
        catalogue_version,
        catalogue_hash,
        contract,
        residence: Residence::from_code(inputs.residence)?,
        location: Location::from_code(&inputs.location),
        bill_to: BillToDocument::list_from_wire(&inputs.bill_to)?,
        machine,
        is_shadow: inputs.is_shadow,
    })
}

pub(in crate::machine) fn balance_to_wire((key, amount): (&BalanceKey, &Money)) -> wire::Posting {
    wire::Posting { balance: key.to_string(), amount: money_to_wire(*amount) }
}

pub(in crate::machine) fn balances_from_wire(
    balances: &[wire::Posting],
) -> Result<BTreeMap<BalanceKey, Money>, String> {
    balances.iter().map(|own| posting_from_wire(own).map(|own| (own.balance, own.amount))).collect()
}
