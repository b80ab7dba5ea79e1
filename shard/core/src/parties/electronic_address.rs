//! The address at which a party receives e-invoices (BT-34, BT-49): an id in a scheme of the EAS code list.

use std::str::FromStr;

use super::bank_ids::passes_mod_97;

const EMAIL: &str = "EM";
const LEITWEG: &str = "0204";

/// The schemes that are not in [`VAT_SCHEMES`].
const OTHER_SCHEMES: &str = "0002 0007 0009 0037 0060 0088 0096 0097 0106 0130 0135 0142 0147 0151 0154 0158 0170 \
    0177 0183 0184 0188 0190 0191 0192 0193 0194 0195 0196 0198 0199 0200 0201 0202 0203 0204 0205 0208 0209 0210 0212 \
    0213 0215 0216 0217 0218 0221 0225 0230 0235 0240 0242 0244 0245 0246 0248 9913 9915 9918 9919 9959";

/// The prefix of a VAT identifier, and the scheme in which the identifier is an address.
const VAT_SCHEMES: &str = "AD9922 AL9923 AT9914 BA9924 BE9925 BG9926 CH9927 CY9928 CZ9929 DE9930 EE9931 EL9933 ES9920 \
    FR9957 GB9932 HR9934 HU9910 IE9935 IT0211 LI9936 LT9937 LU9938 LV9939 MC9940 ME9941 MK9942 MT9943 NL9944 PL9945 \
    PT9946 RO9947 RS9948 SI9949 SK9950 SM9951 TR9952 VA9953";

/// An electronic address. Documents write it as `scheme:id`, or as an email address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectronicAddress {
    pub scheme: String,
    pub id: String,
}

impl ElectronicAddress {
    /// The usual address of a company with this VAT identifier. Four countries use the company number inside it.
    pub fn of_vat_id(vat_id: &str) -> Option<ElectronicAddress> {
        let vat_id: String = vat_id.chars().filter(char::is_ascii_alphanumeric).collect();
        match vat_id.split_at_checked(2)? {
            ("BE", number) => Self::new("0208", number),
            ("DK", number) => Self::new("0184", number),
            ("NO", number) => Self::new("0192", number.strip_suffix("MVA")?),
            ("SE", number) => Self::new("0007", number.get(..10)?),
            (prefix, _) => Self::new(VAT_SCHEMES.split(' ').find_map(|entry| entry.strip_prefix(prefix))?, &vat_id),
        }
    }

    /// The address of a German public authority. `None` if the text is not a Leitweg-ID.
    pub(crate) fn of_leitweg_id(text: &str) -> Option<ElectronicAddress> {
        Self::new(LEITWEG, text)
    }

    pub(crate) fn leitweg_id(&self) -> Option<&str> {
        (self.scheme == LEITWEG).then_some(&self.id)
    }

    pub(crate) fn is_email(&self) -> bool {
        self.scheme == EMAIL
    }

    fn new(scheme: &str, id: &str) -> Option<ElectronicAddress> {
        is_valid(scheme, id).then(|| ElectronicAddress { scheme: scheme.to_owned(), id: id.to_owned() })
    }
}

impl FromStr for ElectronicAddress {
    type Err = String;

    fn from_str(text: &str) -> Result<ElectronicAddress, String> {
        // Peppol directories show participant ids with this prefix.
        let text = text.trim().trim_start_matches("iso6523-actorid-upis::");
        let (scheme, id) = text.split_once(':').map_or((EMAIL, text), |(scheme, id)| (scheme.trim(), id.trim()));
        let mut schemes = OTHER_SCHEMES.split(' ').chain(VAT_SCHEMES.split(' ').map(|entry| &entry[2..]));
        if scheme != EMAIL && !schemes.any(|known| known == scheme) {
            return Err(format!("'{scheme:.40}' is not a scheme of electronic addresses (EAS)"));
        }
        Self::new(scheme, id).ok_or_else(|| match scheme {
            EMAIL => format!("'{id:.80}' has no scheme and is not an email address"),
            _ => format!("'{id:.80}' has the wrong form or wrong check digits for the scheme {scheme}"),
        })
    }
}

/// The form that XRechnung requires: one `@`, and a domain of at least two labels.
pub(crate) fn is_email(text: &str) -> bool {
    let is_part =
        |part: &str| !part.is_empty() && !part.contains(|letter: char| letter == '@' || letter.is_whitespace());
    text.split_once('@')
        .is_some_and(|(user, domain)| is_part(user) && domain.contains('.') && domain.split('.').all(is_part))
}

/// Peppol rejects an invoice if an id of one of the numeric schemes below is malformed.
pub(crate) fn is_valid(scheme: &str, id: &str) -> bool {
    let digits: Vec<u32> =
        id.chars().rev().map(|letter| letter.to_digit(10)).collect::<Option<_>>().unwrap_or_default();
    // The weights repeat, from the last digit to the first.
    let sum = |weights: &[u32]| digits.iter().zip(weights.iter().cycle()).map(|(digit, by)| digit * by).sum::<u32>();
    match scheme {
        EMAIL => is_email(id),
        LEITWEG => is_leitweg_id(id),
        "0007" => {
            let products = digits.iter().zip([1, 2].iter().cycle()).map(|(digit, by)| digit * by);
            digits.len() == 10 && products.map(|product| product / 10 + product % 10).sum::<u32>().is_multiple_of(10)
        }
        "0088" => digits.len() == 13 && sum(&[1, 3]).is_multiple_of(10),
        "0106" => digits.len() == 8,
        "0151" => digits.len() == 11 && sum(&[19, 17, 15, 13, 11, 9, 7, 5, 3, 1, 10]) % 89 == 10,
        "0184" => id.strip_prefix("DK").map_or(digits.len() == 8, |number| is_valid(scheme, number)),
        "0192" => digits.len() == 9 && sum(&[1, 2, 3, 4, 5, 6, 7, 2, 3]).is_multiple_of(11),
        "0208" => digits.len() == 10 && id.parse::<u64>().is_ok_and(|number| number % 100 == 97 - number / 100 % 97),
        _ => !id.is_empty() && !id.contains(char::is_whitespace),
    }
}

/// A regional key that starts with a state (01 to 16) or the federation (99), an optional part, and check digits.
fn is_leitweg_id(id: &str) -> bool {
    let parts: Vec<&str> = id.split('-').collect();
    let (region, office, check) = match parts[..] {
        [region, check] => (region, "0", check),
        [region, office, check] => (region, office, check),
        _ => return false,
    };
    let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
    let is_region = is_number(region) && matches!(region.len(), 2 | 3 | 5 | 8 | 9 | 12);
    let is_office = (1..=30).contains(&office.len()) && office.bytes().all(|byte| byte.is_ascii_alphanumeric());
    is_region
        && matches!(region[..2].parse::<u8>(), Ok(1..=16 | 99))
        && is_office
        && check.len() == 2
        && is_number(check)
        && passes_mod_97(&parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(address: Option<ElectronicAddress>) -> String {
        address.map(|address| format!("{}:{}", address.scheme, address.id)).unwrap_or_default()
    }

    #[test]
    fn an_id_must_fit_its_scheme() {
        let checked =
            ["0007:2021005489", "0088:7300010000001", "0151:51824753556", "0192:974760673", "0208:0403170701"];
        for valid in checked.into_iter().chain(["0204:04011000-1234512345-06", "0204:991-33333TEST-33"]) {
            assert_eq!(text(valid.parse().ok()), valid);
            let mistyped = format!("{}2", &valid[..valid.len() - 1]);
            assert!(mistyped.parse::<ElectronicAddress>().unwrap_err().contains("check digits"), "{mistyped}");
        }
        for (written, expected) in [
            ("iso6523-actorid-upis::9930:DE123456789", "9930:DE123456789"),
            ("ap@example.com", "EM:ap@example.com"),
            ("ap@example", ""),
            ("DE123456789", ""),
            ("9999:1", ""),
            ("9930:", ""),
            ("0204:ä-01", ""),
        ] {
            assert_eq!(text(written.parse().ok()), expected, "{written}");
        }
    }

    #[test]
    fn most_vat_identifiers_imply_an_address() {
        for (vat_id, expected) in [
            ("DE123456789", "9930:DE123456789"),
            ("BE0403.170.701", "0208:0403170701"),
            ("NO974760673MVA", "0192:974760673"),
            ("SE202100548901", "0007:2021005489"),
            ("BE0403170702", ""),
            ("FI12345671", ""),
        ] {
            assert_eq!(text(ElectronicAddress::of_vat_id(vat_id)), expected);
        }
    }
}
