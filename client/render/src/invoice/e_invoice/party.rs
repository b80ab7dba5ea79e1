//! The seller and the buyer of an e-invoice.

use reckoner_core::parties::e_invoice_profile::ProfileRules;
use reckoner_core::parties::electronic_address::ElectronicAddress;
use reckoner_core::parties::party::BillToDocument;
use reckoner_core::parties::vat_id::vat_id;

use crate::invoice::issued::Invoice;

/// Absent values are empty.
#[derive(Default)]
pub struct Party {
    pub id: String,
    pub name: String,
    pub electronic_address: Option<ElectronicAddress>,
    pub address: [String; 3],
    pub city: String,
    pub postal_code: String,
    pub state: String,
    pub country: String,
    pub vat_id: String,
    /// A tax number that is not a VAT identifier.
    pub tax_number: String,
    pub register: String,
    pub register_scheme: Option<&'static str>,
    /// Name, telephone number and email address.
    pub contact: [String; 3],
}

impl Party {
    pub fn seller(invoice: &Invoice, rules: ProfileRules<'_>) -> Party {
        let issuer = &invoice.seller.issuer;
        let (contact, register) = (issuer.contact.clone().unwrap_or_default(), rules.seller_register(issuer));
        let place = [&issuer.city, &issuer.postal_code, &issuer.state, &issuer.country];
        Party {
            electronic_address: rules.seller_address(issuer),
            tax_number: issuer.tax_id.clone().filter(|id| vat_id(id).is_none()).unwrap_or_default(),
            register_scheme: register.as_ref().map(|(scheme, _)| *scheme),
            register: register.map(|(_, number)| number).or(issuer.register.clone()).unwrap_or_default(),
            contact: [contact.name, contact.phone, contact.email].map(Option::unwrap_or_default),
            ..Party::new(&issuer.name, &issuer.address, place, &issuer.tax_id)
        }
    }

    pub fn buyer(invoice: &Invoice, bill_to: &BillToDocument, rules: ProfileRules<'_>) -> Party {
        let place = [&bill_to.city, &bill_to.postal_code, &bill_to.state, &bill_to.country];
        Party {
            // DK-R-013 forbids an id without a scheme.
            id: if rules.is_peppol_within("DK") { String::new() } else { invoice.body.payer.to_string() },
            electronic_address: rules.buyer_address(bill_to),
            ..Party::new(invoice.payer_name(), &bill_to.address, place, &bill_to.tax_id)
        }
    }

    pub fn has_contact(&self) -> bool {
        self.contact.iter().any(|text| !text.is_empty())
    }

    fn new(name: &str, lines: &[String], place: [&Option<String>; 4], tax_id: &Option<String>) -> Party {
        let [city, postal_code, state, country] = place.map(|part| part.clone().unwrap_or_default());
        Party {
            name: name.to_owned(),
            address: [lines.get(..1), lines.get(1..2), lines.get(2..)].map(|part| part.unwrap_or_default().join(", ")),
            city,
            postal_code,
            state,
            country,
            vat_id: tax_id.as_deref().and_then(vat_id).unwrap_or_default(),
            ..Party::default()
        }
    }
}
