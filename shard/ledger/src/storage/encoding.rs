//! The stored form of payments and bank accounts, which have gained fields since machine version 1.
//!
//! Postcard structs cannot gain a field. Both structs end in a value that is stored as the byte 0 or 1, so that byte is
//! read as the tag of an enum. The tag 2 introduces the new fields, and values without them keep their bytes.

use std::borrow::Cow;

use reckoner_core::base::money::Money;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cash::instrument::{BankAccount, PostalAddress};
use crate::cash::payment::Payment;
use crate::day::Day;

#[derive(Serialize, Deserialize)]
enum PaymentEnd<'a> {
    Own,
    TakenIn,
    Extended { is_taken_in: bool, provider_id: Option<Cow<'a, str>>, disputed: Option<Money> },
}

#[derive(Serialize, Deserialize)]
enum AccountEnd<'a> {
    NoMandate,
    Mandate(Cow<'a, str>, Day),
    Extended { mandate: Option<(Cow<'a, str>, Day)>, address: Cow<'a, PostalAddress> },
}

// Serde's tuples have at most 16 members. Nesting them does not change the bytes.
impl Serialize for Payment {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Payment { id, direction, route, amount, currency, state, day, changed_at, instrument, covers, .. } = self;
        let Payment { of, reference, file, entries, shortfall, failure, dispute, disputed_at, notes, .. } = self;
        let end = match (self.is_taken_in, self.provider_id.as_deref(), self.disputed) {
            (false, None, None) => PaymentEnd::Own,
            (true, None, None) => PaymentEnd::TakenIn,
            (is_taken_in, id, disputed) => {
                PaymentEnd::Extended { is_taken_in, provider_id: id.map(Cow::from), disputed }
            }
        };
        let first = (id, direction, route, amount, currency, state, day, changed_at, instrument, covers);
        (first, (of, reference, file, entries, shortfall, failure, dispute, disputed_at, notes), end)
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payment {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Payment, D::Error> {
        let (first, second, end) = Deserialize::deserialize(deserializer)?;
        let (id, direction, route, amount, currency, state, day, changed_at, instrument, covers) = first;
        let (of, reference, file, entries, shortfall, failure, dispute, disputed_at, notes) = second;
        let (is_taken_in, provider_id, disputed) = match end {
            PaymentEnd::Own => (false, None, None),
            PaymentEnd::TakenIn => (true, None, None),
            PaymentEnd::Extended { is_taken_in, provider_id, disputed } => {
                (is_taken_in, provider_id.map(Box::from), disputed)
            }
        };
        Ok(Payment {
            id,
            direction,
            route,
            amount,
            currency,
            state,
            day,
            changed_at,
            instrument,
            covers,
            of,
            reference,
            file,
            entries,
            shortfall,
            failure,
            dispute,
            disputed_at,
            notes,
            is_taken_in,
            provider_id,
            disputed,
        })
    }
}

impl Serialize for BankAccount {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let end = match (self.mandate.as_ref().map(|(id, signed)| (Cow::from(&**id), *signed)), &self.address) {
            (None, None) => AccountEnd::NoMandate,
            (Some((id, signed)), None) => AccountEnd::Mandate(id, signed),
            (mandate, Some(address)) => AccountEnd::Extended { mandate, address: Cow::Borrowed(address) },
        };
        (&self.iban, &self.holder, end).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for BankAccount {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<BankAccount, D::Error> {
        let (iban, holder, end) = Deserialize::deserialize(deserializer)?;
        let (mandate, address) = match end {
            AccountEnd::NoMandate => (None, None),
            AccountEnd::Mandate(id, signed) => (Some((id, signed)), None),
            AccountEnd::Extended { mandate, address } => (mandate, Some(address.into_owned())),
        };
        Ok(BankAccount { iban, holder, mandate: mandate.map(|(id, signed)| (id.into(), signed)), address })
    }
}
