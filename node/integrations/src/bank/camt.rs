//! Reads bank statements (`camt.053`, versions .001.02 and .001.08) into booked entries with stable keys.
//!
//! The entries of a statement always add up to the change of its balance. The caller matches them to payments.

use std::collections::BTreeMap;

use jiff::civil::Date;

use super::free_text;
use super::span::{StatementSpan, short_hash};
use super::values::{amount_text, cut, read_amount, read_day};
use super::xml::{Document, Element};

/// Texts enter the log, so they are bounded.
const TEXT_BYTES_MAX: usize = 500;

/// ISO 20022 allows 140 characters in a name, and 35 in an id.
const NAME_BYTES_MAX: usize = 140;

/// Banks write these where they have no reference.
const PLACEHOLDERS: [&str; 4] = ["NONREF", "NOTPROVIDED", "NOT PROVIDED", "NOREF"];

/// The bank transaction codes of returned debits, transfers and cheques, and of reversals.
const RETURN_FAMILIES: [&str; 5] = ["UPDD", "RRTN", "PRDD", "RCDD", "UPCQ"];

/// The families of credit transfers that we receive, in the usual time or at once.
const TRANSFER_FAMILIES: [&str; 2] = ["RCDT", "RRCT"];

/// Money that was booked on our account: a whole entry, or one transaction of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatementEntry {
    pub key: EntryKey,
    /// The [`StatementSpan::mark`] of its statement and day.
    pub statement: u64,
    /// The day of booking.
    pub day: Date,
    /// Above zero, money came in.
    pub amount: i128,
    pub currency: String,
    /// The bank's own, of the whole entry.
    pub reference: Option<String>,
    pub end_to_end: Option<String>,
    /// The mandate of a direct debit, in upper case.
    pub mandate: Option<String>,
    /// The `PmtInfId`, only where the entry is one sum without single transactions.
    pub batch: Option<String>,
    /// Why a payment came back, such as `AM04`; empty for a return or reversal without a code.
    pub return_code: Option<String>,
    /// Charges that the bank has taken within `amount`, never below zero. The payment itself is `amount + fee`.
    pub fee: i128,
    /// The name of the other party; may be empty.
    pub party: String,
    /// The remittance texts and structured references, at most 500 bytes.
    pub text: String,
    /// The same text without the line breaks that a bank may have put inside a word. See [`StatementEntry::readings`].
    pub unbroken: Vec<String>,
    /// The words of its texts that have the form of one of our batch ids.
    pub batches_in_text: Vec<String>,
}

impl StatementEntry {
    /// The entry as it is written, and then with each other reading of its text.
    pub fn readings(&self) -> impl Iterator<Item = StatementEntry> {
        let texts = std::iter::once(&self.text).chain(&self.unbroken);
        texts.map(|text| StatementEntry { text: text.clone(), unbroken: Vec::new(), ..self.clone() })
    }
}

/// Is the same in every statement that shows a booking.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EntryKey {
    /// Of what the bank says of the entry.
    hash: [u8; 32],
    /// Its place among the entries of that hash, and how many of them its statement has.
    place: u64,
    equals: u64,
    /// Its place among the transactions of the entry.
    part: u64,
}

impl EntryKey {
    /// 20 hexadecimal digits.
    pub fn id(&self) -> String {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.hash).update(&self.place.to_le_bytes()).update(&self.part.to_le_bytes());
        hasher.finalize().to_hex()[..20].into()
    }

    /// Whether it is of a whole entry, or of the first transaction of one.
    pub fn is_first(&self) -> bool {
        self.part == 0
    }

    /// Whether its statement has another entry of its reference, day and amount.
    pub fn has_equals(&self) -> bool {
        self.equals > 1
    }

    /// Moves on to the next place that no entry of its own statement takes, where another statement has this one.
    pub fn move_on(&mut self) {
        self.place += self.equals;
    }
}

/// What a file has.
#[derive(Debug, Default)]
pub struct StatementFile {
    pub entries: Vec<StatementEntry>,
    /// One for each statement and day with entries, and for the day of a statement without any.
    pub spans: Vec<StatementSpan>,
}

/// Reads the booked entries of all statements of a file. Statements that overlap repeat their common keys.
///
/// # Errors
/// Why the whole file is refused, and what to do next.
pub fn read(xml: &str) -> Result<StatementFile, String> {
    let document = Document::read(xml)
        .map_err(|why| format!("{why}; download the statement from the bank again, in the format camt.053"))?;
    let statements = document.root().all("BkToCstmrStmt/Stmt");
    if statements.is_empty() {
        let what =
            if document.root().first("BkToCstmrStmt").is_some() { "empty".into() } else { document.description() };
        return Err(format!("the file is {what}, not a bank statement; ask the bank for a camt.053 file"));
    }

    let mut file = StatementFile::default();
    for statement in statements {
        let id = cut(statement.text("Id").unwrap_or_default(), 40);
        let refusal = |why| format!("in statement `{id}`, {why}; ask the bank for a complete and correct statement");
        read_statement(statement, &mut file).map_err(refusal)?;
    }
    Ok(file)
}

/// Gives the entries of one statement their keys.
struct KeyMaker<'a> {
    account: &'a str,
    currency: &'a str,
    /// The balance before the statement's first entry of each day.
    mornings: BTreeMap<Date, i128>,
    /// Counts the entries that had each hash so far.
    equals: BTreeMap<[u8; 32], u64>,
}

impl KeyMaker<'_> {
    /// Sets the keys of the parts of one entry.
    ///
    /// Day and amount count beside the reference, because some banks use a reference again. Were only the place among
    /// equal references to count, a statement that begins between two such entries would confuse them.
    fn assign(&mut self, reference: Option<&str>, day: Date, amount: i128, parts: &mut [StatementEntry]) {
        let morning = self.mornings.get(&day).copied().unwrap_or_default().to_string();
        let (day, amount) = (day.to_string(), amount.to_string());
        let mut fields = vec![self.account, self.currency, reference.unwrap_or_default(), &day, &amount];
        if reference.is_none() {
            // A second statement of the day may have an entry that looks the same, and begins at another balance.
            fields.push(&morning);
            for part in parts.iter() {
                let ids = [&part.end_to_end, &part.batch].map(|id| id.as_deref().unwrap_or_default());
                fields.extend(ids.into_iter().chain([&*part.party, &part.text]));
            }
        }

        let mut hasher = blake3::Hasher::new();
        for field in fields {
            hasher.update(&(field.len() as u64).to_le_bytes()).update(field.as_bytes());
        }
        let hash = hasher.finalize().into();
        let place = self.equals.entry(hash).or_default();
        (0..).zip(parts).for_each(|(part, own)| own.key = EntryKey { hash, place: *place, equals: 0, part });
        *place += 1;
    }
}

fn read_statement(statement: Element, file: &mut StatementFile) -> Result<(), String> {
    let account = statement.text("Acct/Id/IBAN").or(statement.text("Acct/Id/Othr/Id"));
    let account = &account.ok_or("the account is missing")?.replace(' ', "").to_ascii_uppercase();
    let (opening, closing) = balances(statement);
    let any = opening.or(closing).ok_or("there is no opening balance (OPBD or PRCD) and no closing balance (CLBD)")?;
    let currency = statement.text("Acct/Ccy").or_else(|| any.first("Amt")?.currency());
    let currency = currency.filter(|code| code.len() == 3 && code.bytes().all(|byte| byte.is_ascii_uppercase()));
    let currency = currency.ok_or("the bank account has no valid currency code, such as EUR")?;
    let closed_on = closing.and_then(|own| read_day(own.text("Dt/Dt").or(own.text("Dt/DtTm"))?).ok());

    // Only booked entries move the balance.
    let mut booked = statement.all("Ntry");
    booked.retain(|entry| entry.text("Sts/Cd").or(entry.text("Sts")) == Some("BOOK"));
    let mut mornings: BTreeMap<Date, i128> = BTreeMap::new();
    for &entry in &booked {
        let sum = read_sum(entry, currency)?;
        *mornings.entry(sum.day).or_default() += sum.amount;
    }
    // A missing balance follows from the other one. The next statement shows whether entries were missing.
    let (change, stated): (i128, _) = (mornings.values().sum(), signed_amount(any, currency)?);
    let opening = if opening.is_some() { stated } else { stated - change };
    let closing = closing.map_or(Ok(opening + change), |own| signed_amount(own, currency))?;
    mornings.values_mut().fold(opening, |balance, of_day| balance + std::mem::replace(of_day, balance));

    let (mut keys, mut entries) = (KeyMaker { account, currency, mornings, equals: BTreeMap::new() }, Vec::new());
    for entry in booked {
        entries.extend(read_entry(entry, currency, &mut keys)?);
    }

    let sum: i128 = entries.iter().map(|entry| entry.amount).sum();
    if opening + sum != closing {
        let [opening, sum, result, closing] = [opening, sum, opening + sum, closing].map(amount_text);
        return Err(format!(
            "the statement does not add up: the opening balance {opening} plus entries of {sum} equals {result} \
             {currency}, but the closing balance is {closing}"
        ));
    }

    // Statements that overlap have the same spans for the whole days that they share.
    let account = format!("{} {currency}", cut(account, 40));
    let empty = |day, opening| {
        let (account, references) = (account.clone(), Some(0));
        StatementSpan { account, day, opening, closing: opening, turnover: 0, references, content: 0, issue: None }
    };
    let mut days: BTreeMap<Date, StatementSpan> = BTreeMap::new();
    for parts in entries.chunk_by(|_, next| !next.key.is_first()) {
        let (day, amount) = (parts[0].day, parts.iter().map(|own| own.amount).sum::<i128>());
        let span = days.entry(day).or_insert_with(|| empty(day, keys.mornings[&day]));
        (span.closing, span.turnover) = (span.closing + amount, span.turnover + amount.abs());
        span.references = span.references.filter(|_| parts[0].reference.is_some()).map(|count| count + 1);
        let hashes = parts.iter().map(|own| short_hash(&format!("{:?} {} {}", own.key.hash, own.amount, own.text)));
        span.content = hashes.fold(span.content, u64::wrapping_add);
    }
    let issue = statement.text("Id").filter(|_| days.len() == 1).map(short_hash);
    days.values_mut().filter(|span| span.references.is_none()).for_each(|span| span.issue = issue);
    let marks: BTreeMap<Date, u64> = days.iter().map(|(day, span)| (*day, span.mark())).collect();
    entries.iter_mut().for_each(|own| (own.statement, own.key.equals) = (marks[&own.day], keys.equals[&own.key.hash]));
    file.spans
        .extend(days.into_values().chain(closed_on.filter(|_| entries.is_empty()).map(|day| empty(day, closing))));
    file.entries.extend(entries);
    Ok(())
}

/// The opening and the closing balance. The parts of a split statement have interim balances (ITBD) where they meet.
fn balances(statement: Element<'_>) -> (Option<Element<'_>>, Option<Element<'_>>) {
    let of_type = |code| statement.all("Bal").into_iter().filter(move |own| own.text("Tp/CdOrPrtry/Cd") == Some(code));
    let (opening, closing) = (of_type("OPBD").chain(of_type("PRCD")).next(), of_type("CLBD").next());
    let mut interim: Vec<Element> = of_type("ITBD").collect();
    // By itself, an interim balance could be either.
    if opening.is_none() && closing.is_none() && interim.len() < 2 {
        return (None, None);
    }
    let closing = closing.or_else(|| interim.pop());
    (opening.or(interim.first().copied()), closing)
}

/// Reads the amount of a balance or an entry, which must be in the account's currency.
fn signed_amount(element: Element, currency: &str) -> Result<i128, String> {
    let amount = read_amount(element.required("Amt")?)?;
    let stated = element.first("Amt").and_then(|amount| amount.currency()).unwrap_or("no currency");
    if stated != currency {
        return Err(format!("currencies are mixed: {} is in {}, not {currency}", amount_text(amount), cut(stated, 20)));
    }
    Ok(amount
        * sign(element).ok_or_else(|| {
            format!("the amount {} is marked as neither credit (CRDT) nor debit (DBIT)", amount_text(amount))
        })?)
}

fn sign(element: Element) -> Option<i128> {
    match element.text("CdtDbtInd")? {
        "CRDT" => Some(1),
        "DBIT" => Some(-1),
        _ => None,
    }
}

/// Reads an amount that may be absent. One in another currency counts as absent.
fn optional_amount(element: Element, path: &str, currency: &str) -> Result<Option<i128>, String> {
    let amount = element.first(path).filter(|amount| amount.currency() == Some(currency));
    amount.map(|amount| read_amount(amount.content())).transpose()
}

/// Reads an entry as its transactions or as one sum, never as both.
fn read_entry(entry: Element, currency: &str, keys: &mut KeyMaker) -> Result<Vec<StatementEntry>, String> {
    let sum = read_sum(entry, currency)?;
    let (day, amount) = (sum.day, sum.amount);
    let details = entry.all("NtryDtls/TxDtls");
    let mut reference = usable(entry.text("AcctSvcrRef"));

    let mut parts = match details[..] {
        [detail] if !stands_for_batch(entry, detail) => {
            reference = reference.or(usable(detail.text("Refs/AcctSvcrRef")));
            let mut part = read_transaction(detail, &sum, amount)?;
            if part.fee == 0 {
                part.fee = read_fee(entry, &part)?;
            }
            vec![part]
        }
        _ => match split(entry, &details, &sum)? {
            Some(parts) => parts,
            None => vec![with_details(sum, entry, &details)],
        },
    };
    keys.assign(reference, day, amount, &mut parts);
    parts.iter_mut().for_each(|own| own.reference = reference.map(|text| cut(text, NAME_BYTES_MAX).into()));

    // Whoever sends a transfer chooses its ids, so they prove nothing even where they look like ours.
    let is_transfer =
        |node: Element| node.text("BkTxCd/Domn/Fmly/Cd").is_some_and(|code| TRANSFER_FAMILIES.contains(&code));
    let has_details = parts.len() >= details.len();
    let is_whole = parts.len() == 1;
    for (at, part) in parts.iter_mut().enumerate() {
        let is_incoming = part.amount > 0 && part.return_code.is_none();
        if is_incoming
            && (is_transfer(entry) || (has_details && details.get(at).is_some_and(|detail| is_transfer(*detail))))
        {
            (part.end_to_end, part.batch) = (None, None);
            continue;
        }
        // Some banks have these ids only in their texts. The keys are made before this, and do not depend on it.
        let of_entry =
            entry.text("AddtlNtryInf").into_iter().chain(details.iter().filter_map(|own| own.text("AddtlTxInf")));
        let texts =
            part.unbroken.iter().map(String::as_str).chain([&*part.text]).chain(of_entry.filter(|_| is_whole).take(10));
        let (end_to_end, batches) = free_text::ids_in(texts);
        part.end_to_end = part.end_to_end.take().or(end_to_end.filter(|_| part.batch.is_none()));
        part.batches_in_text = if is_whole { batches } else { Vec::new() };
    }
    Ok(parts)
}

/// Reads what an entry says without its details.
fn read_sum(entry: Element, currency: &str) -> Result<StatementEntry, String> {
    let amount = signed_amount(entry, currency)?;
    let day = ["BookgDt/Dt", "BookgDt/DtTm", "ValDt/Dt", "ValDt/DtTm"].iter().find_map(|path| entry.text(path));
    let mut sum = StatementEntry {
        key: EntryKey::default(),
        statement: 0,
        day: read_day(day.ok_or_else(|| {
            format!(
                "the bank statement entry with the amount {} has no booking date or value date",
                amount_text(amount)
            )
        })?)?,
        amount,
        currency: currency.into(),
        reference: None,
        end_to_end: None,
        mandate: None,
        batch: None,
        return_code: return_code(entry),
        fee: 0,
        party: String::new(),
        text: joined(entry.text("AddtlNtryInf"), TEXT_BYTES_MAX),
        unbroken: unbroken(entry, "AddtlNtryInf"),
        batches_in_text: Vec::new(),
    };
    sum.fee = read_fee(entry, &sum)?;
    Ok(sum)
}

/// Some banks describe a whole batch in one `TxDtls`, or show only one transaction of many.
fn stands_for_batch(entry: Element, detail: Element) -> bool {
    match entry.text("NtryDtls/Btch/NbOfTxs").and_then(|count| count.parse::<u64>().ok()) {
        Some(2..) => true,
        _ => usable(detail.text("Refs/EndToEndId")).is_none() && batch(entry, &[detail]).is_some(),
    }
}

/// The one `PmtInfId` that an entry names. A sum over several batches has none.
fn batch(entry: Element, details: &[Element]) -> Option<String> {
    let of_batches = entry.all("NtryDtls/Btch/PmtInfId").into_iter().map(|id| Some(id.content()));
    let mut ids = of_batches.chain(details.iter().map(|detail| detail.text("Refs/PmtInfId"))).filter_map(usable);
    let id = ids.next()?;
    ids.all(|other| other == id).then(|| cut(id, NAME_BYTES_MAX).into())
}

/// Adds to a sum what its details say about all of it.
fn with_details(mut sum: StatementEntry, entry: Element, details: &[Element]) -> StatementEntry {
    sum.batch = batch(entry, details);
    if let Some(codes) = details.iter().map(|detail| return_code(*detail)).collect::<Option<Vec<_>>>()
        && let Some(first) = codes.first()
    {
        sum.return_code = Some(if codes.iter().all(|code| code == first) { first.clone() } else { String::new() });
    }

    // A payer's own transfer may bear the payer's batch id; its name and text must survive that.
    if let [detail] = details {
        sum.party = party(*detail, &sum);
        (sum.text, sum.unbroken) = remittance(*detail).unwrap_or((sum.text, sum.unbroken));
    }
    sum
}

/// The transactions of an entry, if there are several and their amounts add up to it, with or without stated charges.
fn split(entry: Element, details: &[Element], sum: &StatementEntry) -> Result<Option<Vec<StatementEntry>>, String> {
    if details.len() < 2 {
        return Ok(None);
    }
    let mut parts = Vec::new();
    for &detail in details {
        let amount = |path| optional_amount(detail, path, &sum.currency);
        let amount = amount("Amt")?.or(amount("AmtDtls/TxAmt/Amt")?).or(amount("AmtDtls/InstdAmt/Amt")?);
        let Some(amount) = amount else { return Ok(None) };
        let sign = sign(detail).unwrap_or(if sum.amount < 0 { -1 } else { 1 });
        parts.push(read_transaction(detail, sum, sign * amount)?);
    }

    let lacks = parts.iter().map(|part| part.amount).sum::<i128>() - sum.amount;
    let charges: Vec<i128> =
        details.iter().map(|detail| stated_charges(*detail, &sum.currency)).collect::<Result<_, _>>()?;
    match () {
        () if lacks == 0 => (),
        () if lacks == charges.iter().sum::<i128>() => {
            parts.iter_mut().zip(charges).for_each(|(part, fee)| (part.amount, part.fee) = (part.amount - fee, fee));
        }

        // Nobody says which transaction has cost how much, so the charge stands by itself.
        () if lacks == stated_charges(entry, &sum.currency)? => {
            let text = format!("charges of {} transactions", parts.len());
            parts.push(StatementEntry { amount: -lacks, fee: 0, return_code: None, text, ..sum.clone() });
        }
        () => return Ok(None),
    }
    Ok(Some(parts))
}

fn read_transaction(detail: Element, sum: &StatementEntry, amount: i128) -> Result<StatementEntry, String> {
    let (text, unbroken) = remittance(detail).unwrap_or_else(|| (sum.text.clone(), sum.unbroken.clone()));
    let mut part = StatementEntry {
        amount,
        end_to_end: usable(detail.text("Refs/EndToEndId")).map(|id| cut(id, NAME_BYTES_MAX).into()),
        mandate: usable(detail.text("Refs/MndtId")).map(|id| cut(id, NAME_BYTES_MAX).to_ascii_uppercase()),
        return_code: return_code(detail).or_else(|| sum.return_code.clone()),
        text,
        unbroken,
        ..sum.clone()
    };
    part.party = party(detail, &part);
    part.fee = read_fee(detail, &part)?;
    Ok(part)
}

/// The charges within the amount of `part`, as `element` (its entry or its detail) shows them.
fn read_fee(element: Element, part: &StatementEntry) -> Result<i128, String> {
    // The amount of the original payment tells for certain whether charges are included.
    let instructed = optional_amount(element, "AmtDtls/InstdAmt/Amt", &part.currency)?;
    let difference = instructed.map(|instructed| if part.amount < 0 { -instructed } else { instructed } - part.amount);
    let fee = match difference {
        Some(0) => 0,
        Some(difference @ 1..) if part.return_code.is_some() => difference,
        _ => stated_charges(element, &part.currency)?,
    };

    // A debit cannot include more than itself.
    Ok(if part.amount < 0 && fee > -part.amount { 0 } else { fee })
}

/// Adds up `Chrgs`: version 2 repeats the element, version 8 has records and a total in it.
fn stated_charges(element: Element, currency: &str) -> Result<i128, String> {
    let mut sum = 0;
    for charges in element.all("Chrgs") {
        let records = charges.all("Rcrd");
        for record in if records.is_empty() { vec![charges] } else { records } {
            // `CdtDbtInd` is not looked at, because banks disagree about whose side it shows.
            if !matches!(record.text("ChrgInclInd"), Some("false" | "0")) {
                let amount = |path| optional_amount(record, path, currency);
                sum += amount("Amt")?.or(amount("TtlChrgsAndTaxAmt")?).unwrap_or(0);
            }
        }
    }
    Ok(sum)
}

/// Whether an entry or a detail is a return, and with which code.
fn return_code(element: Element) -> Option<String> {
    let returned = element.first("RtrInf").is_some()
        || matches!(element.text("RvslInd"), Some("true" | "1"))
        || element.text("BkTxCd/Domn/Fmly/SubFmlyCd").is_some_and(|code| RETURN_FAMILIES.contains(&code));
    returned.then(|| joined(element.text("RtrInf/Rsn/Cd").or(element.text("RtrInf/Rsn/Prtry")), NAME_BYTES_MAX))
}

/// The other party's name. In a return the parties have the roles of the original payment.
fn party(detail: Element, part: &StatementEntry) -> String {
    let role = if (part.amount >= 0) == part.return_code.is_none() { "RltdPties/Dbtr" } else { "RltdPties/Cdtr" };
    joined(detail.first(role).and_then(|party| party.text("Nm").or(party.text("Pty/Nm"))), NAME_BYTES_MAX)
}

/// Joins the remittance texts. A long text is cut before the structured references are, since those name the bills.
fn remittance(detail: Element) -> Option<(String, Vec<String>)> {
    let texts = |path| detail.all(path).into_iter().map(Element::content);
    let references = joined(texts("RmtInf/Strd/CdtrRefInf/Ref").chain(texts("RmtInf/Strd/RfrdDocInf/Nb")), 250);
    let room = TEXT_BYTES_MAX - if references.is_empty() { 0 } else { references.len() + 1 };
    let text = joined([&*joined(texts("RmtInf/Ustrd"), room), &references], TEXT_BYTES_MAX);
    let (text, path) = match text.is_empty() {
        true => (joined(detail.text("AddtlTxInf"), TEXT_BYTES_MAX), "AddtlTxInf"),
        false => (text, "RmtInf/Ustrd"),
    };
    let others = unbroken(detail, path).into_iter().map(|own| joined([&*own, &references], 2 * TEXT_BYTES_MAX));
    (!text.is_empty()).then(|| (text, others.collect()))
}

fn unbroken(element: Element, path: &str) -> Vec<String> {
    let readings = free_text::unbroken(element.all(path).into_iter().map(Element::untrimmed));
    readings.iter().map(|own| joined([own.as_str()], TEXT_BYTES_MAX)).collect()
}

/// Joins texts by single spaces, without control characters, in at most `bytes` bytes.
fn joined<'a>(texts: impl IntoIterator<Item = &'a str>, bytes: usize) -> String {
    let words = texts.into_iter().flat_map(|text| text.split(|c: char| c.is_whitespace() || c.is_control()));
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).take(bytes).collect();
    cut(&words.join(" "), bytes).trim_end().into()
}

fn usable(reference: Option<&str>) -> Option<&str> {
    reference.filter(|text| !text.is_empty() && !PLACEHOLDERS.iter().any(|word| text.eq_ignore_ascii_case(word)))
}
