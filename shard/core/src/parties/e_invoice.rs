//! The seller and buyer fields that EN 16931 requires. Document validation and the e-invoice writer share these rules.

use std::fmt;

use iso_country::Country;

use super::party::{BillToDocument, IssuerDocument};
use super::vat_id::{is_country, vat_id};
use crate::base::id::Currency;

/// The most decimals that an amount on an e-invoice can have.
pub const DECIMALS_MAX: u32 = 2;

/// A mandatory field that is missing or unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FieldGap {
    /// `issuer` or `bill_to`.
    pub party: &'static str,
    pub field: &'static str,
    /// The required content, with its business term in the standard.
    pub content: &'static str,
}

impl fmt::Display for FieldGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}.{}` must hold {}", self.party, self.field, self.content)
    }
}

/// `is_out_of_scope`: the invoice is outside the scope of VAT, so no VAT identifier may identify the seller.
pub fn seller_gaps(issuer: &IssuerDocument, is_out_of_scope: bool) -> Vec<FieldGap> {
    let needs_register = is_out_of_scope || issuer.tax_id.as_deref().is_some_and(|id| vat_id(id).is_none());
    let register = match is_out_of_scope {
        true => "the seller's registration number (BT-30), because a tax rate is `out_of_scope`",
        false => "the seller's registration number (BT-30), because `tax_id` has no country prefix",
    };
    let fields = [
        (issuer.address.is_empty(), "address", "the seller's postal address (BG-5)"),
        (!issuer.country.as_deref().is_some_and(is_country), "country", "the seller's ISO 3166 country code (BT-40)"),
        (issuer.tax_id.is_none(), "tax_id", "the seller's VAT identifier or tax number (BT-31, BT-32)"),
        (needs_register && issuer.register.is_none(), "register", register),
    ];
    gaps("issuer", fields)
}

pub fn buyer_gaps(buyer: &BillToDocument, is_reverse_charge: bool) -> Vec<FieldGap> {
    let lacks_vat_id = is_reverse_charge && buyer.tax_id.as_deref().and_then(vat_id).is_none();
    let fields = [
        (buyer.name.is_none(), "name", "the buyer's legal name (BT-44)"),
        (buyer.address.is_empty(), "address", "the buyer's postal address (BG-8)"),
        (!buyer.country.as_deref().is_some_and(is_country), "country", "the buyer's ISO 3166 country code (BT-55)"),
        (lacks_vat_id, "tax_id", "the buyer's VAT identifier with its country prefix (BT-48), for reverse charge"),
    ];
    gaps("bill_to", fields)
}

pub(crate) fn gaps(
    party: &'static str,
    fields: impl IntoIterator<Item = (bool, &'static str, &'static str)>,
) -> Vec<FieldGap> {
    let missing = fields.into_iter().filter(|(is_missing, ..)| *is_missing);
    missing.map(|(_, field, content)| FieldGap { party, field, content }).collect()
}

/// Whether ISO 4217 lists the currency for the country.
pub fn is_currency_of(country: &str, currency: Currency) -> bool {
    let known = iso_currency::Currency::from_code(currency.as_str()).zip(country.parse::<Country>().ok());
    known.is_some_and(|(currency, country)| currency.used_by().contains(&country))
}
