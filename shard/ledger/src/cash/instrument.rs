//! How a payer pays: a provider's token for a card, or a bank account. No card's number is ever taken.

use serde::{Deserialize, Serialize};

use reckoner_core::base::id::{Currency, check_name};
pub use reckoner_core::parties::bank_ids::check_iban;
use reckoner_core::parties::vat_id::is_country;

use crate::bank::sepa::{has_letters, transliterate};
use crate::day::Day;

/// Instruments of one payer.
pub const INSTRUMENTS_MAX: usize = 20;

/// A SEPA mandate lapses after 36 months without a debit.
const MANDATE_DAYS: i32 = 1_096;

/// The first letters of IBANs in the European Economic Area.
const EEA: &str = "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IS IT LI LT LU LV MT NL NO PL PT RO SE SI SK";

/// Those of the rest of SEPA, by the EPC's list of scheme countries of 2025. A debit there needs the holder's address.
const SEPA_BEYOND_EEA: &str = "AD AL CH GB GI MC MD ME MK RS SM VA";

/// One way to pay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Instrument {
    pub name: Box<str>,
    pub means: Means,
    pub state: InstrumentState,
    /// When it was added, or last brought money.
    pub used: Day,
    /// The provider takes no further try before this day.
    pub not_before: Day,
}

/// What an instrument is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Means {
    Card {
        token: Box<str>,
    },
    /// With a mandate it is debited; without one the payer sends money by itself.
    Account(Box<BankAccount>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BankAccount {
    /// Upper case, without spaces.
    pub iban: Box<str>,
    pub holder: Box<str>,
    /// Its id, and the day on which it was signed.
    pub mandate: Option<(Box<str>, Day)>,
    /// The holder's address.
    pub address: Option<PostalAddress>,
}

/// A structured address, as SEPA requires it. Street and postcode may be empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PostalAddress {
    pub street: Box<str>,
    pub postcode: Box<str>,
    pub town: Box<str>,
    /// An ISO 3166 code.
    pub country: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InstrumentState {
    New,
    Good,
    /// Its last payment was refused for a reason that may heal.
    Weak,
    Dead,
}

impl InstrumentState {
    pub fn word(self) -> &'static str {
        ["new", "good", "weak", "dead"][self as usize]
    }
}

impl Instrument {
    /// Its state, also where its mandate has lapsed since anything last happened.
    pub fn state_on(&self, today: Day) -> InstrumentState {
        let has_lapsed = self.means.kind() == "debit" && self.used.plus(MANDATE_DAYS) < today;
        if has_lapsed { InstrumentState::Dead } else { self.state }
    }

    pub fn can_collect(&self, currency: Currency, today: Day) -> bool {
        let fits = match &self.means {
            Means::Card { .. } => true,
            Means::Account(account) => account.mandate.is_some() && currency.as_str() == "EUR",
        };
        fits && self.state_on(today) != InstrumentState::Dead
    }
}

impl Means {
    pub fn kind(&self) -> &'static str {
        match self {
            Means::Card { .. } => "card",
            Means::Account(account) if account.mandate.is_some() => "debit",
            Means::Account(_) => "transfer",
        }
    }

    pub fn has_address(&self) -> bool {
        matches!(self, Means::Account(account) if account.address.is_some())
    }

    /// Says what is wrong with it. No sentence repeats a token, which may be a card's number.
    pub fn check(&self, today: Day) -> Result<(), String> {
        match self {
            Means::Card { token } if is_card_number(token) => {
                Err("the token looks like a card number, which must never be sent to Reckoner; send the payment \
                     provider's token instead"
                    .into())
            }
            Means::Card { token }
                if !(1..=255).contains(&token.len()) || !token.bytes().all(|own| own.is_ascii_graphic()) =>
            {
                Err("a card requires the payment provider's token: 1 to 255 characters without spaces".into())
            }
            Means::Card { .. } => Ok(()),
            Means::Account(account) => account.check(today),
        }
    }
}

impl BankAccount {
    fn check(&self, today: Day) -> Result<(), String> {
        check_iban(&self.iban)?;
        check_name("holder", &self.holder).map_err(|error| error.to_string())?;
        if !has_letters(&self.holder) {
            return Err(format!(
                "the account holder '{}' has no Latin letters; use the name that the bank has on record",
                self.holder
            ));
        }
        let country = &self.iban[..2];
        if !EEA.contains(country) && !SEPA_BEYOND_EEA.contains(country) {
            return Err(format!(
                "bank accounts in {country} are outside SEPA and cannot be added as a payment method; transfers from \
                 such an account can still be booked"
            ));
        }

        self.address.iter().try_for_each(PostalAddress::check)?;
        let Some((id, signed)) = &self.mandate else { return Ok(()) };
        if !EEA.contains(country) && self.address.is_none() {
            return Err(format!(
                "a direct debit in {country} requires the holder's address; add the mandate with its town and country"
            ));
        }
        let is_sepa = |own: u8| own.is_ascii_alphanumeric() || b"/-?:().,'+".contains(&own);
        if !(1..=35).contains(&id.len()) || !id.bytes().all(is_sepa) {
            return Err(format!(
                "'{id:.40}' is not a valid mandate id; use 1 to 35 characters, which can be letters, digits or any of \
                 /-?:().,'+"
            ));
        }
        if id.split('/').any(str::is_empty) {
            return Err(format!(
                "'{id}' is not a valid mandate id; banks accept a slash only between two other characters"
            ));
        }
        if *signed > today.plus(1) {
            return Err(format!("the mandate's signature date {signed} is in the future; check the date"));
        }
        Ok(())
    }

    /// Enough of the IBAN for its owner to know it.
    pub fn masked_iban(&self) -> String {
        let end = self.iban.get(self.iban.len().saturating_sub(4)..).unwrap_or_default();
        format!("{:.2}...{end}", self.iban)
    }
}

impl PostalAddress {
    /// The lengths are those of ISO 20022.
    fn check(&self) -> Result<(), String> {
        for (field, text, most) in
            [("street", &self.street, 70), ("postcode", &self.postcode, 16), ("town", &self.town, 35)]
        {
            let is_needed = field == "town" || !text.is_empty();
            if transliterate(text).len() > most || text.len() > 4 * most || (is_needed && !has_letters(text)) {
                return Err(format!(
                    "the {field} '{text:.80}' must have 1 to {most} Latin characters; shorten or transliterate it"
                ));
            }
        }
        match is_country(&self.country) {
            true => Ok(()),
            false => {
                Err(format!("'{:.40}' is not a country code; use an ISO 3166 code, such as CH or GB", self.country))
            }
        }
    }
}

/// Whether an IBAN is of a country in the European Economic Area.
pub fn is_in_eea(iban: &str) -> bool {
    EEA.split(' ').any(|country| iban.starts_with(country))
}

fn is_card_number(token: &str) -> bool {
    let is_part = |own: u8| !own.is_ascii_alphabetic();
    token.bytes().all(is_part) && (12..=19).contains(&token.bytes().filter(u8::is_ascii_digit).count())
}
