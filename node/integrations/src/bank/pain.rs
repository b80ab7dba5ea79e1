//! Writes SEPA orders in euros: direct debits as `pain.008.001.08`, money back as `pain.001.001.09`.
//!
//! The caller chooses banking days and checks IBANs. This module makes names and texts fit, but never an id or amount.

use jiff::Timestamp;
use jiff::civil::Date;
use quick_xml::escape::escape;
use reckoner_core::parties::bank_ids::is_creditor_id;
use reckoner_ledger::bank::sepa::{TEXT_MAX, has_letters, transliterate};
use reckoner_ledger::cash::instrument::PostalAddress;

use super::values::{amount_text, read_amount, read_day};
use super::xml::{Document, Element};

/// The SEPA rule books allow so many characters in a name.
const NAME_MAX: usize = 70;

/// A file's name and a day fit into the 35 characters of an id.
const FILE_NAME_MAX: usize = 20;

/// Stands where a value is required and there is none.
const NOT_PROVIDED: &str = "NOTPROVIDED";

/// We ourselves: the party that collects debits and pays money back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Creditor {
    pub name: String,
    pub iban: String,
    /// May be empty.
    pub bic: String,
    /// The SEPA creditor identifier, such as `DE98ZZZ09999999999`. Only debits need it.
    pub id: String,
}

/// One debit or one transfer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BankOrder {
    /// The `EndToEndId`: 1 to 35 characters of the SEPA set.
    pub id: String,
    /// The `InstrId`, which goes no further than our bank: the hash of the reference that has asked for it.
    pub request: Option<u64>,
    /// Whole cents above zero, in steps of 10^-12 euros.
    pub amount: i128,
    /// The day of collection or execution.
    pub day: Date,
    pub holder: String,
    pub iban: String,
    /// The mandate's id (1 to 35 characters of the SEPA set) and the day of its signature. Every debit needs one.
    pub mandate: Option<(String, Date)>,
    pub text: String,
    /// The holder's.
    pub address: Option<PostalAddress>,
    pub amendment: MandateAmendment,
}

/// How a debit's mandate differs from that of the debit before it. The debtor's bank would not recognise it otherwise.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MandateAmendment {
    pub is_other_account: bool,
    /// Our name and our creditor identifier as they were, if they have changed.
    pub creditor_name: Option<String>,
    pub creditor_id: Option<String>,
}

/// Which way the money of a file goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Debits,
    Paybacks,
}

impl Creditor {
    /// Checks everything but the IBAN.
    ///
    /// # Errors
    /// What is wrong, in words.
    pub fn check(&self, kind: FileKind) -> Result<(), String> {
        let Creditor { name, bic, id, .. } = self;
        if !has_letters(name) {
            return Err(format!(
                "the creditor name `{name}` contains no Latin letters; use the name registered with the bank"
            ));
        }
        if !bic.is_empty() && !is_bic(bic) {
            return Err(format!("`{bic}` is not a valid BIC; use 8 or 11 characters, such as COBADEFFXXX, or omit it"));
        }
        if kind == FileKind::Debits && !is_creditor_id(id) {
            return Err(format!(
                "the creditor ID `{id}` has an invalid format or wrong check digits; \
                 a valid example is DE98ZZZ09999999999"
            ));
        }
        Ok(())
    }
}

/// Writes a file with one batch a day. The same orders in any sequence give the same bytes.
///
/// The `MsgId` covers everything but `created`, so a bank recognises a file that is written again later as a duplicate.
/// A file without orders is not valid.
pub fn write(name: &str, kind: FileKind, created: Timestamp, creditor: &Creditor, orders: &[BankOrder]) -> String {
    let mut orders: Vec<&BankOrder> = orders.iter().collect();
    orders.sort_by_key(|&order| {
        (order.day, &order.id, order.amount, &order.iban, &order.holder, &order.mandate, &order.text)
    });
    let batches = orders.chunk_by(|a, b| a.day == b.day).map(|orders| batch(name, kind, creditor, orders));
    let batches: String = batches.collect();

    let Vocabulary { message, body, .. } = Vocabulary::of(kind);
    let header = [
        leaf("MsgId", &blake3::hash(batches.as_bytes()).to_hex()[..32]),
        leaf("CreDtTm", &created.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()),
        totals(&orders),
        leaf("InitgPty/Nm", &sepa_text(&creditor.name, NAME_MAX)),
    ];
    format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Document xmlns=\"urn:iso:std:iso:20022:tech:xsd:{message}\">\n\
         <{body}>\n{}\n{batches}</{body}>\n</Document>\n",
        nest("GrpHdr", &header.concat())
    )
}

/// The `PmtInfId` of a file's orders of one day. `name` is 1 to 20 letters, digits and hyphens.
pub fn batch_id(name: &str, day: Date) -> String {
    format!("{name}-{:04}{:02}{:02}", day.year(), day.month(), day.day())
}

/// The name and day of which [`batch_id`] made `id`.
pub fn batch_of(id: &str) -> Option<(String, Date)> {
    let (name, day) = id.rsplit_once('-')?;
    let named = (1..=FILE_NAME_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
    if !named || day.len() != 8 || !day.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some((name.into(), day.parse().ok()?))
}

/// Reads back the name, kind and orders of a file that [`write()`] wrote. Names and texts stay transliterated,
/// and addresses and amendments are left out.
///
/// # Errors
/// Why the file is not one of ours.
pub fn read(xml: &str) -> Result<(String, FileKind, Vec<BankOrder>), String> {
    read_file(xml).map_err(|why| format!("{why}; provide the SEPA file exactly as it was generated"))
}

/// The names in which the two messages differ.
struct Vocabulary {
    message: &'static str,
    body: &'static str,
    day: &'static str,
    order: &'static str,
    amount: &'static str,
    party: &'static str,
    iban: &'static str,
}

impl Vocabulary {
    fn of(kind: FileKind) -> Vocabulary {
        match kind {
            FileKind::Debits => Vocabulary {
                message: "pain.008.001.08",
                body: "CstmrDrctDbtInitn",
                day: "ReqdColltnDt",
                order: "DrctDbtTxInf",
                amount: "InstdAmt",
                party: "Dbtr",
                iban: "DbtrAcct/Id/IBAN",
            },
            FileKind::Paybacks => Vocabulary {
                message: "pain.001.001.09",
                body: "CstmrCdtTrfInitn",
                day: "ReqdExctnDt/Dt",
                order: "CdtTrfTxInf",
                amount: "Amt/InstdAmt",
                party: "Cdtr",
                iban: "CdtrAcct/Id/IBAN",
            },
        }
    }
}

/// Writes the `PmtInf` of orders that share a day.
fn batch(name: &str, kind: FileKind, creditor: &Creditor, orders: &[&BankOrder]) -> String {
    let Some(day) = orders.first().map(|order| order.day) else { return String::new() };
    let mut payment_type = leaf("SvcLvl/Cd", "SEPA");
    let (method, role, scheme) = match kind {
        FileKind::Debits => {
            payment_type += &(leaf("LclInstrm/Cd", "CORE") + &leaf("SeqTp", "RCUR"));
            ("DD", "Cdtr", nest("CdtrSchmeId", &scheme_id(&creditor.id)))
        }
        FileKind::Paybacks => ("TRF", "Dbtr", String::new()),
    };

    let header = [
        leaf("PmtInfId", &batch_id(name, day)),
        leaf("PmtMtd", method),
        totals(orders),
        nest("PmtTpInf", &payment_type),
        leaf(Vocabulary::of(kind).day, &day.to_string()),
        leaf(&format!("{role}/Nm"), &sepa_text(&creditor.name, NAME_MAX)),
        leaf(&format!("{role}Acct/Id/IBAN"), &creditor.iban),
        agent(&format!("{role}Agt"), &creditor.bic),
        leaf("ChrgBr", "SLEV"),
        scheme,
    ];
    let transactions: String = orders.iter().map(|order| transaction(kind, order) + "\n").collect();
    format!("<PmtInf>{}\n{transactions}</PmtInf>\n", header.concat())
}

fn transaction(kind: FileKind, order: &BankOrder) -> String {
    let words = Vocabulary::of(kind);
    let amount = format!("<InstdAmt Ccy=\"EUR\">{}</InstdAmt>", amount_text(order.amount));
    let mandate = |(id, signed): &(String, Date)| {
        nest(
            "DrctDbtTx/MndtRltdInf",
            &(leaf("MndtId", id) + &leaf("DtOfSgntr", &signed.to_string()) + &amendment(&order.amendment)),
        )
    };
    let request = order.request.map(|hash| leaf("InstrId", &format!("{hash:016x}")));
    let parts = [
        nest("PmtId", &(request.unwrap_or_default() + &leaf("EndToEndId", &order.id))),
        match kind {
            FileKind::Debits => amount + &order.mandate.as_ref().map_or(String::new(), mandate) + &agent("DbtrAgt", ""),
            FileKind::Paybacks => nest("Amt", &amount),
        },
        nest(words.party, &(leaf("Nm", &sepa_text(&order.holder, NAME_MAX)) + &address(order.address.as_ref()))),
        leaf(words.iban, &order.iban),
        leaf("RmtInf/Ustrd", &sepa_text(&order.text, TEXT_MAX)),
    ];
    nest(words.order, &parts.concat())
}

fn scheme_id(creditor_id: &str) -> String {
    nest("Id/PrvtId/Othr", &(leaf("Id", creditor_id) + &leaf("SchmeNm/Prtry", "SEPA")))
}

fn amendment(changes: &MandateAmendment) -> String {
    let name = changes.creditor_name.iter().map(|name| leaf("Nm", &sepa_text(name, NAME_MAX)));
    let creditor: String = name.chain(changes.creditor_id.as_deref().map(scheme_id)).collect();
    let creditor = (!creditor.is_empty()).then(|| nest("OrgnlCdtrSchmeId", &creditor));
    // "Same mandate, new debtor account" stands for a change within a bank as well as for a change of banks.
    let account = changes.is_other_account.then(|| leaf("OrgnlDbtrAcct/Id/Othr/Id", "SMNDA"));
    let details: String = creditor.into_iter().chain(account).collect();
    if details.is_empty() { details } else { leaf("AmdmntInd", "true") + &nest("AmdmntInfDtls", &details) }
}

fn address(address: Option<&PostalAddress>) -> String {
    let Some(PostalAddress { street, postcode, town, country }) = address else { return String::new() };
    let parts = [("StrtNm", street), ("PstCd", postcode), ("TwnNm", town), ("Ctry", country)];
    let parts = parts
        .into_iter()
        .filter(|(_, text)| !text.is_empty())
        .map(|(name, text)| leaf(name, &sepa_text(text, NAME_MAX)));
    nest("PstlAdr", &parts.collect::<String>())
}

fn totals(orders: &[&BankOrder]) -> String {
    let sum = orders.iter().map(|order| order.amount).fold(0, i128::saturating_add);
    leaf("NbOfTxs", &orders.len().to_string()) + &leaf("CtrlSum", &amount_text(sum))
}

fn agent(name: &str, bic: &str) -> String {
    let id = if bic.is_empty() { leaf("Othr/Id", NOT_PROVIDED) } else { leaf("BICFI", bic) };
    nest(name, &nest("FinInstnId", &id))
}

/// Puts `xml` into the elements of `path`.
fn nest(path: &str, xml: &str) -> String {
    path.rsplit('/').fold(xml.into(), |inner, name| format!("<{name}>{inner}</{name}>"))
}

fn leaf(path: &str, text: &str) -> String {
    nest(path, &escape(text))
}

/// Makes 1 to `length` characters of the SEPA set of any text.
fn sepa_text(text: &str, length: usize) -> String {
    let words = transliterate(text).split_whitespace().collect::<Vec<_>>().join(" ");
    if words.is_empty() { NOT_PROVIDED.into() } else { super::values::cut(&words, length).trim_end().into() }
}

fn is_capital_or_digit(byte: &u8) -> bool {
    byte.is_ascii_uppercase() || byte.is_ascii_digit()
}

fn is_bic(bic: &str) -> bool {
    let bic = bic.as_bytes();
    matches!(bic.len(), 8 | 11) && bic.iter().all(is_capital_or_digit) && bic[4..6].iter().all(u8::is_ascii_uppercase)
}

fn read_file(xml: &str) -> Result<(String, FileKind, Vec<BankOrder>), String> {
    let document = Document::read(xml)?;
    let mut kinds = [FileKind::Debits, FileKind::Paybacks].into_iter();
    let kind = kinds
        .find(|kind| Vocabulary::of(*kind).message == document.message())
        .ok_or_else(|| format!("the file is {}, not pain.008.001.08 or pain.001.001.09", document.description()))?;
    let words = Vocabulary::of(kind);
    let body = document.root().first(words.body).ok_or_else(|| format!("the file has no `{}` element", words.body))?;

    // Every batch bears the file's name and its own day.
    let (mut name, mut orders) = (None, Vec::new());
    for batch in body.all("PmtInf") {
        let (id, day) = (batch.required("PmtInfId")?, read_day(batch.required(words.day)?)?);
        let ours = batch_of(id).is_some_and(|(own, _)| batch_id(name.get_or_insert(own), day) == id);
        if !ours {
            return Err(format!(
                "the batch ID `{}` (`PmtInfId`) does not match the SEPA file's name and the batch date {day}",
                super::values::cut(id, 40)
            ));
        }
        for order in batch.all(words.order) {
            orders.push(read_order(order, &words, day)?);
        }
    }

    // The header shows whether orders were lost or changed.
    let (count, sum) = (orders.len(), orders.iter().map(|order| order.amount).sum());
    let stated = (body.required("GrpHdr/NbOfTxs")?.parse(), read_amount(body.required("GrpHdr/CtrlSum")?)?);
    if stated != (Ok(count), sum) {
        return Err(format!(
            "the SEPA file has {count} payments totalling {}, but its header states a different count or total",
            amount_text(sum)
        ));
    }
    Ok((name.ok_or("the file contains no payments")?, kind, orders))
}

fn read_order(order: Element, words: &Vocabulary, day: Date) -> Result<BankOrder, String> {
    let mandate = match order.first("DrctDbtTx/MndtRltdInf") {
        Some(mandate) => Some((mandate.required("MndtId")?.into(), read_day(mandate.required("DtOfSgntr")?)?)),
        None => None,
    };
    Ok(BankOrder {
        id: order.required("PmtId/EndToEndId")?.into(),
        request: order.text("PmtId/InstrId").and_then(|digits| u64::from_str_radix(digits, 16).ok()),
        amount: read_amount(order.required(words.amount)?)?,
        day,
        holder: order.required(&format!("{}/Nm", words.party))?.into(),
        iban: order.required(words.iban)?.into(),
        mandate,
        text: order.required("RmtInf/Ustrd")?.into(),
        address: None,
        amendment: MandateAmendment::default(),
    })
}

#[cfg(test)]
mod tests {
    use jiff::civil::date;

    use super::super::values::UNIT;
    use super::FileKind::{Debits, Paybacks};
    use super::*;

    fn creditor(name: &str, bic: &str, id: &str) -> Creditor {
        Creditor { name: name.into(), iban: "DE89370400440532013000".into(), bic: bic.into(), id: id.into() }
    }

    fn orders(kind: FileKind) -> [BankOrder; 3] {
        [("p2", 12_000, 19), ("p3", 1, 19), ("p1", 8_050, 20)].map(|(id, cents, day)| BankOrder {
            id: id.into(),
            request: (cents == 1).then_some(0xabc),
            amount: cents * UNIT / 100,
            day: date(2026, 10, day),
            holder: "O'Neil".into(),
            iban: "DE02120300000000202051".into(),
            mandate: (kind == Debits).then(|| ("m-1".into(), date(2026, 1, 5))),
            text: "acme-0001".into(),
            address: None,
            amendment: MandateAmendment::default(),
        })
    }

    fn file(kind: FileKind, second: i64, orders: &[BankOrder]) -> String {
        let created = Timestamp::from_second(second).unwrap();
        write("eu-1", kind, created, &creditor("Cloud", "", "DE98ZZZ09999999999"), orders)
    }

    #[test]
    fn a_file_is_read_back_and_depends_on_the_set_of_orders_alone() {
        for kind in [Debits, Paybacks] {
            let mut orders = orders(kind);
            let xml = file(kind, 0, &orders);
            assert_eq!(read(&xml), Ok(("eu-1".into(), kind, orders.to_vec())));
            for (count, sum) in [(3, "200.51"), (2, "120.01"), (1, "80.50")] {
                assert!(xml.contains(&format!("<NbOfTxs>{count}</NbOfTxs><CtrlSum>{sum}</CtrlSum>")));
            }
            assert!(read(&xml.replace(">0.01<", ">0.02<")).unwrap_err().contains("3 payments totalling 200.52"));
            orders.reverse();
            assert_eq!(file(kind, 0, &orders), xml);
        }
    }

    #[test]
    fn the_message_id_follows_the_orders_and_not_the_clock() {
        let id = |second, orders| file(Debits, second, orders).split("MsgId>").nth(1).unwrap().to_owned();
        let orders = orders(Debits);
        assert_eq!(id(0, &orders), id(60, &orders));
        assert_ne!(id(0, &orders), id(0, &orders[1..]));
    }

    #[test]
    fn texts_fit_the_sepa_set() {
        for (text, expected) in [
            ("Ärger <&> Weiß", "Aerger + Weiss"),
            ("Łódź\n İzmir Rene\u{301}e", "Lodz Izmir Renee"),
            ("株式会社", "NOTPROVIDED"),
            ("", "NOTPROVIDED"),
            (&"ü".repeat(200), &"ue".repeat(35)),
        ] {
            assert_eq!(sepa_text(text, NAME_MAX), expected);
        }
    }

    #[test]
    fn batch_ids_are_ours_or_not() {
        assert_eq!(batch_of("eu-1-20260104"), Some(("eu-1".into(), date(2026, 1, 4))));
        for id in ["", "-20260104", "a-20260230", "a-2026014", "ä-20260104", "a23456789012345678901-20260104"] {
            assert_eq!(batch_of(id), None, "{id}");
        }
    }

    #[test]
    fn creditors_are_checked() {
        for (name, bic, id, kind, good) in [
            ("Cloud", "COBADEFFXXX", "DE98ZZZ09999999999", Debits, true),
            ("Cloud", "COBADEFF", "DE98AB109999999999", Debits, true),
            ("Cloud", "", "DE97ZZZ09999999999", Debits, false),
            ("Cloud", "", "", Debits, false),
            ("Cloud", "", "", Paybacks, true),
            ("Cloud", "COBA12FF", "", Paybacks, false),
            ("雲", "", "", Paybacks, false),
        ] {
            assert_eq!(creditor(name, bic, id).check(kind).is_ok(), good, "{name} {bic} {id}");
        }
    }
}
