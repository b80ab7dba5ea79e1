//! Who stands on a bill: its issuer in the catalogue, its payers in the contract. A bill names both documents by their
//! hashes, so a later move of house changes no bill. No amount depends on anything here.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::bank_ids::is_creditor_id;
use super::electronic_address::{ElectronicAddress, is_email};
use super::numbering::NumberingDocument;
use crate::base::id::AccountId;
use crate::base::problem::{DocumentPath, Problems};
use crate::base::work_counts::CONTRACT_PARSES;

/// Days to pay where neither party states any.
pub const PAYMENT_DAYS_DEFAULT: u32 = 30;
const PAYMENT_DAYS_MAX: u32 = 366;

/// Bytes of a name, a line or a word: each fits a line or two of a page.
pub(crate) const TEXT_BYTES_MAX: usize = 300;
pub(crate) const LINES_MAX: usize = 8;
const LANGUAGES_MAX: usize = 64;

/// 64 kB in base 64: the logo is in every printed bill.
const LOGO_BYTES_MAX: usize = 88_000;
const LOGO_TYPES: [&str; 3] = ["png", "jpeg", "svg+xml"];

/// The words of a printed bill, which an issuer may translate.
pub const WORDS: [&str; 43] = [
    "Invoice",
    "Credit note",
    "Number",
    "Date",
    "Period",
    "Due",
    "Reference",
    "Corrects",
    "From",
    "To",
    "Tax id",
    "Summary",
    "Subtotal",
    "Credits",
    "Prepaid",
    "Prepayment",
    "Refund",
    "Already refunded",
    "Rounding",
    "Amount due",
    "Amount credited",
    "Payment",
    "Exchange rate",
    "Taxes are rounded for each service.",
    "Taxes are rounded for each service, over all bills of the period.",
    "Lines",
    "Account",
    "Description",
    "Quantity",
    "Rate",
    "Amount",
    "Total",
    "of",
    "tier",
    "free",
    "minimum",
    "maximum",
    "per record",
    "year to date",
    "in prices",
    "unused",
    "goes back to",
    "covered by",
];

/// Further words that an issuer may translate: the texts on taxes and credit notes.
pub const TAX_WORDS: [&str; 7] = [
    "Tax",
    "Reason",
    "Zero-rated supply.",
    "Exempt from tax.",
    "Reverse charge: the recipient is liable for the tax.",
    "Not subject to tax.",
    "Taxes are rounded for each rate, over all bills of the period.",
];

/// The labels that only the compact layout has.
const COMPACT_WORDS: [&str; 2] = ["Credits applied", "Credit remaining"];

/// The labels in the arithmetic of a shortfall.
const SHORTFALL_WORDS: [&str; 9] = [
    "commitment",
    "carried in",
    "spend",
    "marketplace spend",
    "rolled over",
    "already counted",
    "shortfall",
    "remaining years",
    "correction",
];

/// The texts that say how an invoice is paid.
const PAYMENT_WORDS: [&str; 10] = [
    "Already paid",
    "Left to pay",
    "This invoice is charged to your card.",
    "This invoice has been paid.",
    "This invoice has been settled by a credit.",
    "This invoice is collected by SEPA direct debit.",
    "Collection date",
    "Bank account",
    "Mandate reference",
    "Creditor identifier",
];

/// XRechnung takes a text with fewer digits for a placeholder.
const PHONE_DIGITS_MIN: usize = 3;

/// The categories of services that FOCUS 1.4 knows.
const CATEGORIES: [&str; 19] = [
    "AI and Machine Learning",
    "Analytics",
    "Business Applications",
    "Compute",
    "Databases",
    "Developer Tools",
    "Identity",
    "Integration",
    "Internet of Things",
    "Management and Governance",
    "Media",
    "Migration",
    "Mobile",
    "Multicloud",
    "Networking",
    "Security",
    "Storage",
    "Web",
    "Other",
];

/// The company that issues the bills of this catalogue. These details appear on invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct IssuerDocument {
    /// The issuer's legal name.
    pub name: String,
    /// The issuer's postal address, in up to 8 lines. Leave out what `city`, `postal_code` and `state` hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub address: Vec<String>,
    /// The issuer's city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city: Option<String>,
    /// The issuer's postal code. Put it in quotes, to keep leading zeros.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postal_code: Option<String>,
    /// The issuer's state or province, such as `CA`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The issuer's country, as an ISO 3166 code of two capital letters, such as `DE`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    /// The issuer's tax identification number, such as a VAT number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_id: Option<String>,
    /// The issuer's entry in a company register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub register: Option<String>,
    /// Payment instructions in up to 8 lines, such as a bank account or a remittance address. An invoice that is
    /// prepaid, or collected by card or direct debit, leaves them out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub payment: Vec<String>,
    /// The number of days from a bill's date to its due date, from 0 to 366. A contract can override this value in
    /// `bill_to`. Default: 30.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_days: Option<u32>,
    /// The logo for invoices, as a data URL such as `data:image/png;base64,...`. The image type can be `png`, `jpeg` or
    /// `svg+xml`, and the image can be up to 64 kB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logo: Option<String>,
    /// Translations of the labels on invoices. For each language, map the English labels to their translations, such as
    /// `de: { Invoice: Rechnung }`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub words: BTreeMap<String, BTreeMap<String, String>>,
    /// The issuer's series of invoice numbers. Default: an invoice shows the bill's id, such as `acme-0001`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub numbering: Option<NumberingDocument>,
    /// Whether PDF invoices include Factur-X data. Validation then requires the fields that EN 16931 makes mandatory,
    /// in this catalogue and in its contracts. Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub e_invoice: bool,
    /// The level of detail of printed invoices and e-invoices. Default: `detailed`.
    #[serde(default, skip_serializing_if = "InvoiceLayout::is_detailed")]
    pub layout: InvoiceLayout,
    /// The profile of the payers' e-invoices. It requires `e_invoice: true`, and validation then requires the profile's
    /// fields. A contract can override this value in `bill_to`. Default: `en16931`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub e_invoice_profile: Option<EInvoiceProfile>,
    /// The issuer's address for e-invoices: a Peppol id such as `0088:7300010000001`, or an email address. Default: the
    /// address that `tax_id` implies, or else the contact's `email`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub electronic_address: Option<String>,
    /// The issuer's contact for questions about invoices. XRechnung requires all three fields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub contact: Option<ContactDocument>,
    /// The issuer's SEPA creditor identifier, for invoices that announce a direct debit. Default: the identifier in the
    /// latest direct debit file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creditor_id: Option<String>,
}

/// A contact for questions about invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ContactDocument {
    /// The name of a person or a department.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The telephone number, in quotes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phone: Option<String>,
    /// The email address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email: Option<String>,
}

/// The set of rules that an e-invoice follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum EInvoiceProfile {
    /// The core of the European standard EN 16931.
    #[default]
    En16931,
    /// Peppol BIS Billing 3.
    Peppol,
    /// XRechnung 3, the German profile.
    XRechnung,
}

impl EInvoiceProfile {
    /// The name that messages use.
    pub fn title(self) -> &'static str {
        match self {
            EInvoiceProfile::En16931 => "EN 16931",
            EInvoiceProfile::Peppol => "Peppol",
            EInvoiceProfile::XRechnung => "XRechnung",
        }
    }
}

/// The level of detail of an invoice. The layout changes no total.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum InvoiceLayout {
    /// Each account, region and attribute value has its own lines.
    #[default]
    Detailed,
    /// Each price has one line. One line shows what credits and prepayments paid, and a note shows the credit that
    /// remains.
    Compact,
}

impl InvoiceLayout {
    fn is_detailed(&self) -> bool {
        *self == InvoiceLayout::Detailed
    }
}

/// The recipient details and the payment term for a payer's invoices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct BillToDocument {
    /// The payer that this entry applies to. Default: every payer that has no entry of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payer: Option<AccountId>,
    /// The payer's legal name. Default: the payer's account id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The payer's postal address, in up to 8 lines. Leave out what `city`, `postal_code` and `state` hold.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub address: Vec<String>,
    /// The payer's city.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub city: Option<String>,
    /// The payer's postal code. Put it in quotes, to keep leading zeros.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postal_code: Option<String>,
    /// The payer's state or province, such as `CA`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// The payer's country, as an ISO 3166 code of two capital letters, such as `FR`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub country: Option<String>,
    /// The payer's tax identification number, such as a VAT number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tax_id: Option<String>,
    /// The payer's own reference to show on invoices, such as a purchase order number or a Leitweg-ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// The number of days from a bill's date to its due date, from 0 to 366. Default: the `payment_days` of the
    /// catalogue's `issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payment_days: Option<u32>,
    /// The language of the invoice labels. Use one of the languages in the catalogue's `issuer.words`. Default:
    /// English.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub language: Option<String>,
    /// Up to 8 lines of text to print below the invoice totals, such as a reverse charge notice.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// Set this to false for a payer that needs no e-invoices, such as a consumer. Default: the `e_invoice` of the
    /// catalogue's `issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub e_invoice: Option<bool>,
    /// The profile of the payer's e-invoices. Default: the `e_invoice_profile` of the catalogue's `issuer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub e_invoice_profile: Option<EInvoiceProfile>,
    /// The payer's address for e-invoices: a Peppol id such as `0088:7300010000001`, or an email address. Default: a
    /// Leitweg-ID in `reference`, or else the address that `tax_id` implies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub electronic_address: Option<String>,
}

/// The display name, category and seller of a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ServiceDocument {
    /// The service, exactly as it appears in the `service` field of meters and fees.
    pub id: String,
    /// The display name of the service. Default: the `id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The service's category in FOCUS cost exports, such as `Storage` or `Networking`. Default: `Other`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub category: Option<String>,
    /// The customer that sells this service through your marketplace, and earns what buyers pay for it. A buyer's
    /// contract must list the service under `agreements`. Default: the service is your own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller: Option<AccountId>,
}

impl IssuerDocument {
    /// Tells what is wrong with it.
    pub fn check(&self, path: &DocumentPath, problems: &mut Problems) {
        let mut check = FieldCheck { path, problems };
        check.texts([
            ("name", Some(&self.name)),
            ("tax_id", self.tax_id.as_ref()),
            ("register", self.register.as_ref()),
            ("city", self.city.as_ref()),
            ("postal_code", self.postal_code.as_ref()),
            ("state", self.state.as_ref()),
        ]);
        check.lines([("address", &self.address), ("payment", &self.payment)]);
        check.terms(self.country.as_deref(), self.payment_days);
        check.e_invoice(self.e_invoice_profile.is_some() && !self.e_invoice, self.electronic_address.as_ref());
        self.contact.iter().for_each(|contact| contact.check(&path.key("contact"), problems));
        if let Some(id) = self.creditor_id.as_deref().filter(|id| !is_creditor_id(id)) {
            let message = format!("the creditor identifier '{id:.40}' has an invalid format or wrong check digits");
            problems.error(&path.key("creditor_id"), message, "write it without spaces, like DE98ZZZ09999999999");
        }
        if self.logo.as_deref().is_some_and(|logo| !is_logo(logo)) {
            let help = "use a PNG, JPEG or SVG image of at most 64 kB, written as a one-line data URL such as \
                        `data:image/png;base64,...`";
            problems.error(&path.key("logo"), "the logo is not a supported image, or is too large", help);
        }
        self.numbering.iter().for_each(|own| own.check(&path.key("numbering"), problems));
        if self.words.len() > LANGUAGES_MAX {
            let message = format!("the issuer has {} languages, but the limit is {LANGUAGES_MAX}", self.words.len());
            return problems.error(&path.key("words"), message, "keep only the languages that payers use");
        }
        for (language, words) in &self.words {
            let path = path.key("words").key(language);
            let labels = [&WORDS[..], &TAX_WORDS, &COMPACT_WORDS, &SHORTFALL_WORDS, &PAYMENT_WORDS].concat();
            if let Some(unknown) = words.keys().find(|word| !labels.contains(&word.as_str())) {
                let message = format!("invoices have no label '{unknown:.40}' to translate");
                problems.error(&path, message, format!("the labels are {}", labels.join(", ")));
                continue;
            }
            FieldCheck { path: &path, problems }.texts(words.iter().map(|(word, own)| (word.as_str(), Some(own))));
        }
    }
}

impl ContactDocument {
    fn check(&self, path: &DocumentPath, problems: &mut Problems) {
        let texts = [("name", &self.name), ("phone", &self.phone), ("email", &self.email)];
        FieldCheck { path, problems }.texts(texts.map(|(field, text)| (field, text.as_ref())));
        let is_short = |phone: &&str| phone.bytes().filter(u8::is_ascii_digit).count() < PHONE_DIGITS_MIN;
        if let Some(phone) = self.phone.as_deref().filter(is_short) {
            let message = format!("'{phone:.40}' is not a telephone number");
            problems.error(&path.key("phone"), message, "write it like \"+49 30 123456\"");
        }
        if let Some(email) = self.email.as_deref().filter(|email| !is_email(email)) {
            let message = format!("'{email:.80}' is not an email address");
            problems.error(&path.key("email"), message, "use one address, such as billing@example.com");
        }
    }
}

impl BillToDocument {
    /// The entry that holds for a payer.
    pub fn of<'a>(all: &'a [BillToDocument], payer: &AccountId) -> Option<&'a BillToDocument> {
        all.iter().find(|own| own.payer.as_ref() == Some(payer)).or(all.iter().find(|own| own.payer.is_none()))
    }

    /// The same entry with the name, the address and the tax id of another.
    pub fn addressed_like(self, other: &BillToDocument) -> BillToDocument {
        let BillToDocument { name, address, city, postal_code, state, country, tax_id, .. } = other.clone();
        BillToDocument { name, address, city, postal_code, state, country, tax_id, ..self }
    }

    /// Gives the payers of some `fixed` entries their addresses, and leaves their other details as they are.
    pub fn fix_addresses(all: &mut Vec<BillToDocument>, fixed: &[BillToDocument]) {
        for entry in fixed {
            let current = entry.payer.as_ref().and_then(|payer| BillToDocument::of(all, payer)).cloned();
            all.retain(|other| other.payer != entry.payer);
            all.push(
                BillToDocument { payer: entry.payer.clone(), ..current.unwrap_or_default() }.addressed_like(entry),
            );
        }
    }

    /// The stored form of a list, which is empty for an empty one.
    pub fn list_to_wire(all: &[BillToDocument]) -> Vec<u8> {
        if all.is_empty() { Vec::new() } else { serde_json::to_vec(all).expect("an entry is always JSON") }
    }

    pub fn list_from_wire(json: &[u8]) -> Result<Vec<BillToDocument>, &'static str> {
        if json.is_empty() { Ok(Vec::new()) } else { serde_json::from_slice(json).or(Err("an address is invalid")) }
    }

    /// The entries of a stored contract, without parsing its clauses.
    pub fn in_contract(json: &[u8]) -> Vec<BillToDocument> {
        #[derive(Deserialize)]
        struct ContractParties {
            #[serde(default)]
            bill_to: Vec<BillToDocument>,
        }
        CONTRACT_PARSES.add();
        serde_json::from_slice::<ContractParties>(json).map(|contract| contract.bill_to).unwrap_or_default()
    }

    /// Tells what is wrong with the entries of a contract.
    pub fn check_all(all: &[BillToDocument], path: &DocumentPath, problems: &mut Problems) {
        let mut payers = BTreeSet::new();
        for (index, own) in all.iter().enumerate() {
            let path = path.index(index);
            if !payers.insert(&own.payer) {
                problems.error(
                    &path,
                    "an earlier entry is for the same payer",
                    "set a different `payer` in one of the two entries, or merge them",
                );
            }
            let mut check = FieldCheck { path: &path, problems };
            let texts = [
                ("name", &own.name),
                ("tax_id", &own.tax_id),
                ("reference", &own.reference),
                ("language", &own.language),
                ("city", &own.city),
                ("postal_code", &own.postal_code),
                ("state", &own.state),
            ];
            check.texts(texts.map(|(field, text)| (field, text.as_ref())));
            check.lines([("address", &own.address), ("notes", &own.notes)]);
            check.terms(own.country.as_deref(), own.payment_days);
            let is_off = own.e_invoice == Some(false);
            check.e_invoice(own.e_invoice_profile.is_some() && is_off, own.electronic_address.as_ref());
        }
    }
}

impl ServiceDocument {
    /// Tells what is wrong with the services of a catalogue.
    pub fn check_all(all: &[ServiceDocument], path: &DocumentPath, problems: &mut Problems) {
        let mut ids = BTreeSet::new();
        for (index, own) in all.iter().enumerate() {
            let path = path.index(index);
            FieldCheck { path: &path, problems }.texts([("id", Some(&own.id)), ("name", own.name.as_ref())]);
            if !ids.insert(&own.id) {
                problems.error(
                    &path.key("id"),
                    format!("service {:.40} is declared twice", own.id),
                    "merge the two entries",
                );
            }
            if let Some(unknown) = own.category.as_deref().filter(|own| !CATEGORIES.contains(own)) {
                let message = format!("'{unknown:.40}' is not a FOCUS service category");
                problems.error(&path.key("category"), message, format!("use one of {}", CATEGORIES.join(", ")));
            }
        }
    }
}

struct FieldCheck<'c> {
    path: &'c DocumentPath,
    problems: &'c mut Problems,
}

impl FieldCheck<'_> {
    fn texts<'t>(&mut self, fields: impl IntoIterator<Item = (&'t str, Option<&'t String>)>) {
        let is_bad =
            |own: &String| own.trim().is_empty() || own.len() > TEXT_BYTES_MAX || own.contains(char::is_control);
        for (field, _) in fields.into_iter().filter(|(_, text)| text.is_some_and(is_bad)) {
            let help = format!("use a single line of text of 1 to {TEXT_BYTES_MAX} bytes");
            self.problems.error(
                &self.path.key(field),
                format!("{field} is blank, is too long or contains a control character"),
                help,
            );
        }
    }

    fn lines(&mut self, fields: [(&str, &Vec<String>); 2]) {
        for (field, lines) in fields {
            if lines.len() > LINES_MAX {
                let message = format!("{field} has {} lines, but the limit is {LINES_MAX}", lines.len());
                self.problems.error(&self.path.key(field), message, "combine some lines");
            }
            self.texts(lines.iter().take(LINES_MAX).map(|line| (field, Some(line))));
        }
    }

    fn e_invoice(&mut self, has_unused_profile: bool, address: Option<&String>) {
        if has_unused_profile {
            let message = "`e_invoice_profile` has no effect, because e-invoices are turned off";
            self.problems.error(&self.path.key("e_invoice_profile"), message, "set `e_invoice: true`, or remove it");
        }
        self.texts([("electronic_address", address)]);
        if let Some(Err(message)) = address.map(|text| text.parse::<ElectronicAddress>()) {
            let help = "write a scheme and an id, such as \"9930:DE123456789\", or an email address";
            self.problems.error(&self.path.key("electronic_address"), message, help);
        }
    }

    fn terms(&mut self, country: Option<&str>, payment_days: Option<u32>) {
        if let Some(bad) = country.filter(|own| own.len() != 2 || !own.bytes().all(|own| own.is_ascii_uppercase())) {
            let message = format!("'{bad:.40}' is not a country code");
            self.problems.error(&self.path.key("country"), message, "use two capital letters, such as DE");
        }
        if let Some(days) = payment_days.filter(|days| *days > PAYMENT_DAYS_MAX) {
            let help = format!("use a value from 0 to {PAYMENT_DAYS_MAX}");
            self.problems.error(
                &self.path.key("payment_days"),
                format!("a payment term of {days} days is too long"),
                help,
            );
        }
    }
}

fn is_logo(text: &str) -> bool {
    let parts = text.strip_prefix("data:image/").and_then(|rest| rest.split_once(";base64,"));
    parts.is_some_and(|(kind, digits)| {
        let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
        LOGO_TYPES.contains(&kind) && (1..=LOGO_BYTES_MAX).contains(&digits.len()) && digits.bytes().all(is_digit)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_bill_cannot_show_is_refused() {
        let check = |fields: &str, expected: Option<&str>| {
            let issuer: IssuerDocument = serde_json::from_str(&format!(r#"{{"name":"A",{fields}}}"#)).unwrap();
            let mut problems = Problems::default();
            issuer.check(&DocumentPath::top(), &mut problems);
            let told: Vec<String> = problems.into_vec().into_iter().map(|own| own.message).collect();
            assert_eq!(told, Vec::from_iter(expected), "{fields}");
        };
        check(r#""logo":"data:image/png;base64,AA==","country":"DE","words":{"de":{"Invoice":"Rechnung"}}"#, None);
        check(r#""logo":"https://example.com/logo.png""#, Some("the logo is not a supported image, or is too large"));
        check(r#""country":"Germany""#, Some("'Germany' is not a country code"));
        check(r#""address":["a\nb"]"#, Some("address is blank, is too long or contains a control character"));
        check(r#""contact":{"phone":"n/a"}"#, Some("'n/a' is not a telephone number"));
        check(r#""contact":{"email":"billing"}"#, Some("'billing' is not an email address"));
        check(r#""electronic_address":"12:3""#, Some("'12' is not a scheme of electronic addresses (EAS)"));
        check(r#""creditor_id":"DE98ZZZ09999999999","e_invoice":true,"e_invoice_profile":"xrechnung""#, None);
        check(r#""payment_days":367"#, Some("a payment term of 367 days is too long"));
        check(r#""words":{"de":{"Bill":"Rechnung"}}"#, Some("invoices have no label 'Bill' to translate"));
    }
}
