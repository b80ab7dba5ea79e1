//! `validate` names everything that would keep a bill from being an e-invoice.

use reckoner_files::documents::read_files;

use super::e_invoices::{CATALOGUE, VAT, customer};

/// The findings for valid documents after some replacements.
fn findings(edits: &[(&str, &str)]) -> Vec<(bool, String)> {
    let text = edits.iter().fold(CATALOGUE.to_owned() + &customer("acme", VAT), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    let (_, findings) = read_files(&[file.path().to_owned()]).unwrap();
    findings.iter().map(|finding| (finding.is_error(), serde_json::to_string(&finding.row()).unwrap())).collect()
}

#[test]
fn each_gap_is_one_error() {
    let check = |edits: &[(&str, &str)], expected: &str| {
        let found = findings(edits);
        assert!(matches!(&found[..], [(true, text)] if text.contains(expected)), "{edits:?}: {found:?}");
    };
    let no_register = ("register: HRB 12345", "");
    check(&[("address: [Hafen", "# ")], "`issuer.address`");
    check(&[("country: DE", "")], "`issuer.country`");
    check(&[("tax_id: DE 123456789", "")], "`issuer.tax_id`");
    check(&[("DE 123456789", "12/345/67890"), no_register], "`issuer.register`");
    check(&[("percent: 19", "percent: 0, treatment: out_of_scope"), no_register], "`issuer.register`");
    check(&[("per_rate", "per_service")], "`rounding.tax`");
    check(&[("EUR", "KWD")], "decimals");

    check(&[("bill_to:", "#")], "`bill_to` must hold");
    check(&[("name: Αιγαίο ΑΕ,", "")], "`bill_to.name`");
    check(&[("address: [a, b, c, d],", "")], "`bill_to.address`");
    check(&[("country: GR", "country: UK")], "`bill_to.country`");
    check(&[("percent: 19", "percent: 0, treatment: reverse_charge"), ("EL123", "123")], "`bill_to.tax_id`");
    check(&[("e_invoice: true", ""), ("country: GR", "country: GR, e_invoice: true")], "does not issue");

    let second_rate =
        |treatment| format!("percent: 0, treatment: {treatment}, scope: {{ sku: books }} }}, {{ name: VAT, percent");
    check(&[(VAT, "")], "no tax clause applies");
    check(&[("id: vat,", "id: vat, until: 2027-01,")], "from 2027-01");
    check(&[("percent: 19", "percent: 19, scope: { service: api }")], "covers only some");
    check(&[(VAT, &format!("{VAT}, {}", VAT.replace("vat", "city")))], "only one tax");
    check(&[("percent", &second_rate("out_of_scope"))], "BR-O-11");
    check(&[("percent", &second_rate("exempt")), ("percent: 19", "percent: 0")], "same `treatment`");
}

#[test]
fn each_gap_of_a_profile_is_one_error() {
    let check = |profile: &str, edits: &[(&str, &str)], expected: Option<&str>| {
        let for_all = format!("e_invoice: true\n  e_invoice_profile: {profile}");
        let for_payer = format!("e_invoice_profile: {profile}, notes:");
        for choice in [("e_invoice: true", &*for_all), ("notes:", &*for_payer)] {
            let found = findings(&[edits, &[choice][..]].concat());
            match expected {
                Some(field) => assert!(matches!(&found[..], [(true, text)] if text.contains(field)), "{found:?}"),
                None => assert_eq!(found, [], "{edits:?}"),
            }
        }
    };
    let (no_vat_id, no_phone) = (("tax_id: EL123456789,", ""), ("phone: \"+49 40 123456\",", ""));
    let (german, no_reference) = (("country: GR", "country: DE"), (", reference: PO-1", ""));
    for profile in ["peppol", "xrechnung"] {
        check(profile, &[], None);
        check(profile, &[no_vat_id], Some("`bill_to.electronic_address`"));
        check(profile, &[no_reference], Some("`bill_to.reference`"));
        check(profile, &[german, no_phone], Some("`issuer.contact.phone`"));
        check(profile, &[german, ("city: Αθήνα,", "")], Some("`bill_to.city`"));
        check(profile, &[german, ("0130 00", "0130 01")], Some("`issuer.payment`"));
        check(profile, &[german, no_vat_id, ("PO-1", "991-33333TEST-33")], None);
        check(profile, &[("reference: PO-1", "electronic_address: '0204:991-33333TEST-33'")], None);
    }

    // Only XRechnung takes an email address, and Peppol has the German rules only within Germany.
    let email = ("tax_id: EL123456789", "electronic_address: ap@example.com");
    check("xrechnung", &[email], None);
    check("peppol", &[email], Some("`bill_to.electronic_address`"));
    check("xrechnung", &[no_phone], Some("`issuer.contact.phone`"));
    check("peppol", &[no_phone], None);
    check("peppol", &[("country: DE", "country: NL")], Some("`issuer.register`"));
    check("peppol", &[("country: DE", "country: NL"), ("HRB 12345", "KvK 12345678")], None);
}

#[test]
fn complete_documents_and_payers_without_e_invoices_pass() {
    let new_rate = [VAT.replace("vat,", "old, until: 2027-01,"), VAT.replace("vat,", "new, effective: 2027-01,")];
    assert_eq!(findings(&[]), []);
    assert_eq!(findings(&[(VAT, &new_rate.join(", "))]), []);
    assert_eq!(findings(&[("country: GR", "e_invoice: false"), (VAT, "")]), []);
    assert_eq!(findings(&[("e_invoice: true", ""), ("country: GR,", ""), ("country: DE", "")]), []);
}

#[test]
fn a_customer_without_a_contract_gets_a_warning() {
    let found = findings(&[("Contract\ncustomer: acme", "Contract\ncustomer: other")]);
    assert!(matches!(&found[..], [(false, text)] if text.contains("needs a contract")), "{found:?}");
}
