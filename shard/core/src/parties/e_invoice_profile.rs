//! The fields that Peppol BIS Billing 3 and XRechnung require beyond EN 16931, and those that follow from others.
//! Document validation and the e-invoice writer share these rules.

use super::bank_ids::find_iban;
use super::e_invoice::{FieldGap, gaps};
use super::electronic_address::{ElectronicAddress, is_valid};
use super::party::{BillToDocument, EInvoiceProfile, IssuerDocument};
use super::vat_id::vat_id;

/// The countries whose Peppol rules prescribe a scheme for the seller's registration number.
const REGISTER_SCHEMES: [(&str, &str); 3] = [("DK", "0184"), ("NL", "0106"), ("SE", "0007")];

/// The rules of a profile for a seller and a buyer. Peppol has further rules for some countries.
#[derive(Clone, Copy, Debug)]
pub struct ProfileRules<'p> {
    profile: EInvoiceProfile,
    seller_country: &'p str,
    buyer_country: &'p str,
}

impl<'p> ProfileRules<'p> {
    /// A party that is not known yet adds no rules.
    pub fn new(
        profile: EInvoiceProfile,
        issuer: Option<&'p IssuerDocument>,
        buyer: Option<&'p BillToDocument>,
    ) -> Self {
        let seller_country = issuer.and_then(|issuer| issuer.country.as_deref()).unwrap_or_default();
        let buyer_country = buyer.and_then(|buyer| buyer.country.as_deref()).unwrap_or_default();
        ProfileRules { profile, seller_country, buyer_country }
    }

    /// Whether the rules of XRechnung apply. Peppol has them for invoices within Germany.
    pub fn is_german(self) -> bool {
        self.profile == EInvoiceProfile::XRechnung || self.is_peppol_within("DE")
    }

    pub fn is_peppol_from(self, country: &str) -> bool {
        self.profile == EInvoiceProfile::Peppol && self.seller_country == country
    }

    pub fn is_peppol_within(self, country: &str) -> bool {
        self.is_peppol_from(country) && self.buyer_country == country
    }

    /// BT-34: the stated address, or else the one that the VAT identifier implies, or else the contact's email.
    pub fn seller_address(self, issuer: &IssuerDocument) -> Option<ElectronicAddress> {
        let email = || issuer.contact.as_ref()?.email.as_ref()?.parse().ok();
        self.address(issuer.electronic_address.as_deref(), || address_of_tax_id(&issuer.tax_id).or_else(email))
    }

    /// BT-49: the stated address, or else a Leitweg-ID in the reference, or else what the VAT identifier implies.
    pub fn buyer_address(self, buyer: &BillToDocument) -> Option<ElectronicAddress> {
        let reference = buyer.reference.as_deref().filter(|_| self.buyer_country == "DE");
        self.address(buyer.electronic_address.as_deref(), || {
            reference.and_then(ElectronicAddress::of_leitweg_id).or_else(|| address_of_tax_id(&buyer.tax_id))
        })
    }

    /// BT-10: the stated reference, or else the Leitweg-ID of the electronic address.
    pub fn buyer_reference(self, buyer: &BillToDocument) -> Option<String> {
        buyer.reference.clone().or_else(|| self.buyer_address(buyer)?.leitweg_id().map(str::to_owned))
    }

    /// BT-30 with its scheme, if the seller's country prescribes one and `register` holds such a number.
    pub fn seller_register(self, issuer: &IssuerDocument) -> Option<(&'static str, String)> {
        let digits: String = issuer.register.as_ref()?.chars().filter(char::is_ascii_digit).collect();
        self.register_scheme().filter(|scheme| is_valid(scheme, &digits)).map(|scheme| (scheme, digits))
    }

    pub fn seller_gaps(self, issuer: &IssuerDocument) -> Vec<FieldGap> {
        let (is_german, is_dutch) = (self.is_german(), self.is_peppol_from("NL"));
        let needs_city = is_german || is_dutch || self.is_peppol_from("IT");
        let contact = issuer.contact.clone().unwrap_or_default();
        let needs_register = issuer.register.is_some() || self.is_peppol_from("DK");
        let lacks_register =
            needs_register && self.register_scheme().is_some() && self.seller_register(issuer).is_none();
        let has_markup = issuer.payment.iter().any(|line| line.trim_start().starts_with('#'));
        let is_unsupported = self.is_peppol_from("GR") || self.is_peppol_from("IS");
        let fields = [
            (self.lacks(self.seller_address(issuer)), "electronic_address", self.address_content(true)),
            (needs_city && issuer.city.is_none(), "city", "the seller's city (BT-37)"),
            (needs_city && issuer.postal_code.is_none(), "postal_code", "the seller's postal code (BT-38)"),
            (is_german && contact.name.is_none(), "contact.name", "a person or department of the seller (BT-41)"),
            (is_german && contact.phone.is_none(), "contact.phone", "the seller's telephone number (BT-42)"),
            (is_german && contact.email.is_none(), "contact.email", "the seller's email address (BT-43)"),
            ((is_german || is_dutch) && payment_account(issuer).is_none(), "payment", "a valid IBAN (BT-84)"),
            (is_german && has_markup, "payment", "no line that starts with `#`, which marks a cash discount (BT-20)"),
            (lacks_register, "register", "the seller's CVR, KvK or Swedish organisation number (BT-30)"),
            (is_unsupported, "country", "neither GR nor IS, whose national Peppol rules are not supported"),
        ];
        gaps("issuer", fields)
    }

    pub fn buyer_gaps(self, buyer: &BillToDocument) -> Vec<FieldGap> {
        let needs_city = self.is_german() || self.is_peppol_within("NL");
        let reference = "the buyer's reference (BT-10), such as an order number or a Leitweg-ID";
        let fields = [
            (self.lacks(self.buyer_address(buyer)), "electronic_address", self.address_content(false)),
            (!self.is_core() && self.buyer_reference(buyer).is_none(), "reference", reference),
            (needs_city && buyer.city.is_none(), "city", "the buyer's city (BT-52)"),
            (needs_city && buyer.postal_code.is_none(), "postal_code", "the buyer's postal code (BT-53)"),
        ];
        gaps("bill_to", fields)
    }

    fn is_core(self) -> bool {
        self.profile == EInvoiceProfile::En16931
    }

    /// The core standard needs no address, so none is derived for it. Peppol does not deliver to email addresses.
    fn address(
        self,
        stated: Option<&str>,
        derive: impl FnOnce() -> Option<ElectronicAddress>,
    ) -> Option<ElectronicAddress> {
        let address = match stated {
            Some(text) => text.parse().ok(),
            None if self.is_core() => None,
            None => derive(),
        };
        address.filter(|address| self.profile != EInvoiceProfile::Peppol || !address.is_email())
    }

    fn lacks(self, address: Option<ElectronicAddress>) -> bool {
        !self.is_core() && address.is_none()
    }

    fn address_content(self, is_seller: bool) -> &'static str {
        match (self.profile, is_seller) {
            (EInvoiceProfile::Peppol, true) => "the seller's Peppol id (BT-34), such as `0088:7300010000001`",
            (EInvoiceProfile::Peppol, false) => "the buyer's Peppol id (BT-49), such as `0088:7300010000001`",
            (_, true) => "the seller's email address or Peppol id (BT-34)",
            (_, false) => "the buyer's email address or Peppol id (BT-49)",
        }
    }

    fn register_scheme(self) -> Option<&'static str> {
        REGISTER_SCHEMES.iter().find(|(country, _)| self.is_peppol_from(country)).map(|(_, scheme)| *scheme)
    }
}

/// BT-84: the first valid IBAN in the issuer's payment instructions.
pub fn payment_account(issuer: &IssuerDocument) -> Option<String> {
    issuer.payment.iter().find_map(|line| find_iban(line))
}

fn address_of_tax_id(tax_id: &Option<String>) -> Option<ElectronicAddress> {
    ElectronicAddress::of_vat_id(&vat_id(tax_id.as_ref()?)?)
}
