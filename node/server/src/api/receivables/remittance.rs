//! Finds the payer and the bills that the text of a transfer names. Booking it is the matter of `statements`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use reckoner_cluster::routing::context::Context;
use reckoner_cluster::routing::payer_search::{self, PayersByKey, name_key, respelled_key};
use reckoner_core::base::id::{AccountId, NAME_BYTES_MAX};
use reckoner_core::base::money::Money;
use reckoner_integrations::bank::camt::StatementEntry;
use reckoner_ledger::bank::bank_entry::BankEntry;
use reckoner_ledger::cash::payment::Route;
use reckoner_ledger::ledger::{ItemKey, PaymentId, total};
use reckoner_rating::body::bill::bill_number;
use reckoner_runtime::error::ApiError;
use reckoner_runtime::internal::PayerMandate;
use reckoner_sdk::proto::{ListPayersRequest, Opening, Payment};

use super::books_wire::payer_in;
use super::cited_numbers::CitedNumbers;

/// Names that are tried for one text.
const READINGS_MAX: usize = 200;

/// A respelled name has at most 60 characters, and a bank may add some spaces.
const RESPELLED_BYTES_MAX: usize = 64;

/// Parts of another system's number of a bill, such as `RE-2025-09-0017-A`.
const NUMBER_PARTS_MAX: usize = 6;

/// A customer and its payer, and the names of some of that one's items.
pub type CitedBills = ((AccountId, AccountId), Vec<String>);

/// Bills that were taken over, by the parts of their numbers.
pub type OpeningsByNumber = BTreeMap<Vec<String>, Vec<Opening>>;

/// One way to read a part of a text as the id of a bill.
struct BillReading {
    /// The key of the payer in [`PayersByKey`].
    key: String,
    number: u64,
    span: Range<usize>,
}

/// The bills that an entry cites by invoice number, with those that it cites in other ways. An entry that cites two
/// payers finds none, and one without an invoice number finds what `otherwise` does.
pub fn bills_numbered(
    entry: &StatementEntry,
    (numbers, payers): (&CitedNumbers, &PayersByKey),
    openings: &OpeningsByNumber,
    otherwise: impl FnOnce() -> Option<CitedBills>,
) -> Option<CitedBills> {
    let (bills, rest) = numbers.in_entry(entry);
    let Some(first) = bills.first() else { return otherwise() };
    let (root, payer) = payer_in(&first.customer, &first.payer).ok()?;
    let (ids, old) = (ids_cited(&rest, payers), openings_named(&without_respelled_ids(&rest, payers), openings));
    let others = ids.iter().map(|own| own.0.1.as_str()).chain(old.iter().map(|own| own.payer.as_str()));
    if bills.iter().map(|own| own.payer.as_str()).chain(others).any(|own| own != first.payer) {
        return None;
    }

    let ids = bills.iter().map(|own| own.id.clone()).chain(ids.iter().map(|own| bill_number(&payer, own.1)));
    let old = old.iter().filter(|own| own.currency == entry.currency).map(|own| own.name.clone());
    let mut seen = BTreeSet::new();
    let items = ids.chain(old).filter(|item| seen.insert(item.clone())).collect();
    Some(((root, payer), items))
}

/// The bills that a transfer is for, ours or taken over. A text that may mean two payers finds none.
pub fn bills_meant(
    entry: &BankEntry,
    text: &str,
    payers: &PayersByKey,
    openings: &OpeningsByNumber,
) -> Option<CitedBills> {
    let others = without_respelled_ids(text, payers);
    let old = openings_cited(entry, &others, openings);
    let Some(((root, payer), mut items)) = bills_cited(text, payers) else { return old };

    let prefix = format!("{payer}-").to_lowercase();
    let rest: Vec<&str> = words_of(&others).filter(|word| !word.to_lowercase().starts_with(&prefix)).collect();
    let beside = openings_named(&rest.join(" "), openings);
    if beside.iter().any(|own| own.payer != payer.as_str()) {
        return None;
    }
    if let Some(old) = old {
        return Some(old).filter(|((_, other), _)| *other == payer);
    }
    items.extend(beside.iter().filter(|own| own.currency == entry.currency.as_str()).map(|own| own.name.clone()));
    Some(((root, payer), items))
}

/// The customer, the payer and the position of each bill id in a text. A name that may mean two payers gives both.
fn ids_cited<'p>(text: &str, payers: &'p PayersByKey) -> Vec<(&'p (AccountId, AccountId), u64)> {
    let known = |BillReading { key, number, .. }| payers.get(&key).into_iter().flatten().map(move |own| (own, number));
    let mut bills: Vec<_> = bills_named(text).into_iter().flat_map(known).collect();
    bills.dedup();
    bills
}

/// Blanks the ids that are written as in our SEPA files, whose parts could pass for the number of a migrated bill.
fn without_respelled_ids(text: &str, payers: &PayersByKey) -> String {
    let mut rest = text.to_owned();
    for BillReading { key, span, .. } in bills_named(text) {
        if key.ends_with('/') && payers.contains_key(&key) {
            rest.replace_range(span.clone(), &" ".repeat(span.len()));
        }
    }
    rest
}

/// Our own bills that a text names, where they are of one payer.
pub fn bills_cited(text: &str, payers: &PayersByKey) -> Option<CitedBills> {
    let bills = ids_cited(text, payers);
    let (names, _) = bills.first().filter(|_| bills.windows(2).all(|two| two[0].0 == two[1].0))?;
    Some(((*names).clone(), bills.iter().map(|(_, number)| bill_number(&names.1, *number)).collect()))
}

/// The reading of an entry's text that cites the most bills, or the first of several. Readings that cite different
/// payers find none.
pub fn best_reading(
    entry: &StatementEntry,
    cited: impl Fn(&StatementEntry) -> Option<CitedBills>,
) -> Option<CitedBills> {
    let all: Vec<CitedBills> = entry.readings().filter_map(|own| cited(&own)).collect();
    let is_clear = all.windows(2).all(|two| two[0].0 == two[1].0);
    all.into_iter().filter(|_| is_clear).min_by_key(|(_, items)| Reverse(items.len()))
}

/// Leaves out those whose number any text may have.
pub fn by_number(openings: Vec<Opening>) -> OpeningsByNumber {
    let mut all = OpeningsByNumber::new();
    for own in openings {
        // Our SEPA files may spell the name in other letters, and then end it with a hash.
        let citation = own.payer.parse().map(|payer| ItemKey::Opening(own.name.as_str().into()).citation(&payer));
        let mut cited = number_parts(&citation.unwrap_or_default());
        cited.drain(..cited.len().saturating_sub(NUMBER_PARTS_MAX));
        for number in BTreeSet::from([old_number(&own.name), cited]) {
            all.entry(number).or_default().push(own.clone());
        }
    }

    // Texts are full of days, months and years.
    let is_date = |part: &str| part.parse().is_ok_and(|own: u32| own <= 31 || (2000..2100).contains(&own));
    all.retain(|parts, _| !parts.iter().all(|part| is_date(part)));
    all
}

/// Payers know a bill that was taken over by its name without `old-`.
fn old_number(name: &str) -> Vec<String> {
    number_parts(name.strip_prefix("old-").unwrap_or(name))
}

/// Banks change case and punctuation, so `RE-2025/17` is `re`, `2025` and `17`.
fn number_parts(text: &str) -> Vec<String> {
    text.split(|own: char| !own.is_alphanumeric()).filter(|part| !part.is_empty()).map(str::to_lowercase).collect()
}

/// Another system's number may be any word, so money goes to a payer only where it is exactly what is unpaid of the
/// named bills of that one payer.
fn openings_cited(entry: &BankEntry, text: &str, openings: &OpeningsByNumber) -> Option<CitedBills> {
    let mut named: BTreeMap<(&str, &str), Vec<&Opening>> = BTreeMap::new();
    for own in openings_named(text, openings) {
        if own.currency == entry.currency.as_str() {
            named.entry((&own.customer, &own.payer)).or_default().push(own);
        }
    }

    let unpaid = |all: &[&Opening]| total(all.iter().filter_map(|own| own.unpaid.parse().ok()));
    named.retain(|_, all| unpaid(all) == entry.amount);
    let ((customer, payer), items) = named.pop_first().filter(|_| named.is_empty())?;
    Some((payer_in(customer, payer).ok()?, items.iter().map(|own| own.name.clone()).collect()))
}

fn openings_named<'o>(text: &str, openings: &'o OpeningsByNumber) -> Vec<&'o Opening> {
    let parts = number_parts(text);
    let numbers: BTreeSet<&[String]> = (1..=NUMBER_PARTS_MAX).flat_map(|size| parts.windows(size)).collect();
    let (named, mut seen) = (numbers.into_iter().filter_map(|number| openings.get(number)).flatten(), BTreeSet::new());
    named.filter(|opening| seen.insert((&opening.payer, &opening.name))).collect()
}

fn words_of(text: &str) -> impl Iterator<Item = &str> {
    text.split(|own: char| own.is_whitespace() || ",;:/()#+".contains(own))
}

/// The payer of the mandate that an entry names, unless several payers share it.
pub fn mandate_holder(entry: &StatementEntry, mandates: &[PayerMandate]) -> Option<CitedBills> {
    let named = mandates.iter().filter(|mandate| entry.mandate.as_ref() == Some(&mandate.id));
    let mut holders = BTreeSet::from_iter(named.map(|mandate| (&mandate.customer, &mandate.payer)));
    let (customer, payer) = holders.pop_first().filter(|_| holders.is_empty())?;
    Some((payer_in(customer, payer).ok()?, Vec::new()))
}

/// The payer's payment that an entry takes back, where the bank marks that as a return and names no payment. `taken`
/// are those of other entries.
pub async fn payment_reversed(
    context: &Context,
    (own, id): (&StatementEntry, &str),
    ((root, payer), bills): CitedBills,
    taken: &BTreeSet<PaymentId>,
) -> Result<Option<PaymentId>, ApiError> {
    let amount = -(own.amount + own.fee);
    let request = ListPayersRequest { customer: root.to_string(), payer: payer.to_string(), freshness: None };
    let books = match context.client.list_payers(request).await.map_err(ApiError::of_client) {
        Err(ApiError::Refused(_)) => return Ok(None),
        books => books?.payers,
    };

    let payments: Vec<Payment> = books.into_iter().flat_map(|own| own.payments).collect();
    let is_open = |payment: &&Payment| {
        // A debit can come back before a statement has shown its arrival.
        let is_received = match own.mandate {
            Some(_) => !payment.instrument.is_empty() && ["pending", "received"].contains(&payment.state.as_str()),
            None => payment.state == "received",
        } && (payment.route.as_str(), payment.direction.as_str()) == (Route::Bank.word(), "in");
        let has_amount = payment.amount.parse() == Ok(Money(amount)) && payment.currency == own.currency;
        is_received && has_amount && payment.id.parse().is_ok_and(|id| !taken.contains(&id))
    };
    let mut open: Vec<&Payment> = payments.iter().filter(is_open).collect();

    // The payment that was for the named bills comes before one that named none. One for other bills is not meant.
    let parts = number_parts(&own.text);
    let is_old = |item: &str| {
        let number = old_number(item);
        !number.is_empty() && parts.windows(number.len()).any(|window| window == number)
    };
    let named = |payment: &Payment| payment.covers.iter().filter(|item| bills.contains(item) || is_old(item)).count();
    open.retain(|own| bills.is_empty() || own.covers.is_empty() || named(own) > 0);
    let names_only_mandate = own.mandate.is_some() && bills.is_empty();
    let fit = |payment: &Payment| (named(payment), Reverse((!names_only_mandate).then_some(payment.covers.len())));
    let best = open.iter().map(|own| fit(own)).max();
    open.retain(|own| Some(fit(own)) == best);

    // The transfers that are left are alike, but a debit's return also concerns its mandate.
    let is_clear = open.len() == 1 || open.iter().all(|own| own.instrument.is_empty());
    let known = payments.iter().find(|payment| payment.entries.iter().any(|entry| entry == id));
    Ok(known.or(open.last().copied().filter(|_| is_clear)).and_then(|payment| payment.id.parse().ok()))
}

/// Whatever in a text has the form of a bill's number. A payer's name may be of several words, back to the number
/// before. Banks break lines anywhere, so the word before it may also be a part of its word.
fn bills_named(text: &str) -> Vec<BillReading> {
    let (mut readings, mut starts, mut since_bill, mut before) = (Vec::new(), Vec::new(), 0, "");
    for word in words_of(text) {
        let start = word.as_ptr().addr() - text.as_ptr().addr();
        let end = start + word.len();
        readings.extend(respelled_readings(text, &starts, start..end));
        starts.push(start);
        let bill = word.trim_end_matches('.').rsplit_once('-').filter(|(_, digits)| digits.len() >= 4);
        if let Some((name, number)) = bill.and_then(|(name, digits)| Some((name, digits.parse::<u64>().ok()?))) {
            let longer = starts[since_bill..].iter().rev().map(|from| &text[*from..start + name.len()]);
            let longer = longer.take_while(|name| name.len() <= NAME_BYTES_MAX).map(name_key);
            let joined = [format!("{before}{name}"), format!("{before}-{name}")].map(|name| name_key(&name));
            readings.extend(longer.chain(joined).map(|key| BillReading { key, number, span: start..end }));
            since_bill = starts.len();
        }
        before = word;
    }
    readings.dedup_by(|one, other| (&one.key, one.number) == (&other.key, other.number));
    readings.truncate(READINGS_MAX);
    readings
}

/// Reads a word as the end of an id such as `Mueller-GmbH/0001`. `starts` are those of the words before it.
fn respelled_readings(text: &str, starts: &[usize], word: Range<usize>) -> Vec<BillReading> {
    let digits = Some(text[word.clone()].trim_end_matches('.')).filter(|digits| digits.len() >= 4);
    let number = digits.and_then(|digits| digits.parse::<u64>().ok());
    let (Some(head), Some(number)) = (text[..word.start].strip_suffix('/'), number) else { return Vec::new() };

    // Ordinary text can look like an id: a month such as 10/2026, or the `no` that replaces a non-Latin name.
    let is_ordinary = |from: usize| {
        let (name, previous) = (&head[from..], words_of(&head[..from]).filter(|word| !word.is_empty()).last());
        let is_label = |word: &str| word.ends_with(char::is_alphabetic) && !word.eq_ignore_ascii_case("ref");
        let is_nameless = name.eq_ignore_ascii_case("no") || !name.contains(char::is_alphanumeric);
        name.is_empty()
            || (is_nameless && previous.is_some_and(is_label))
            || ((2000..2100).contains(&number) && !name.contains(char::is_alphabetic))
    };
    let starts = starts.iter().rev().take_while(|from| head.len() - **from <= RESPELLED_BYTES_MAX);
    let reading = |from: &usize| BillReading { key: respelled_key(&head[*from..]), number, span: *from..word.end };
    starts.filter(|from| !is_ordinary(**from)).map(reading).collect()
}

/// The payers that the texts may name.
pub async fn payers_named(context: &Arc<Context>, entries: &[StatementEntry]) -> Result<PayersByKey, ApiError> {
    let foreign =
        entries.iter().filter(|own| own.end_to_end.as_deref().is_none_or(|id| id.parse::<PaymentId>().is_err()));
    let keys = foreign.flat_map(|own| bills_named(&own.text)).map(|reading| reading.key);
    payer_search::find(context, keys.filter(|key| !key.is_empty()).collect()).await
}

#[cfg(test)]
mod tests {
    use reckoner_integrations::bank::order_text;

    use super::*;

    fn payers_of(names: &[&str]) -> PayersByKey {
        let mut payers = PayersByKey::new();
        for name in names {
            for key in payer_search::keys_of(name) {
                payers.entry(key).or_default().insert((name.parse().unwrap(), name.parse().unwrap()));
            }
        }
        payers
    }

    #[test]
    fn the_text_of_our_own_debit_finds_its_bills() {
        let long = "Gesellschaft für außerordentlich lange Namen und noch längere Rechnungen mbH";
        let names = [
            "acme",
            "acme_eu",
            "Müller GmbH",
            "Mueller",
            "Müller",
            "Mu\u{308}nch",
            "billing@example.com",
            "cust_12345",
            "Smith & Sons, Inc.",
            "Café (EU) 2000",
            "100€ Shop",
            "a/b c",
            "Яндекс",
            "ООО Ромашка Plus",
            "#42",
            long,
        ];
        let payers = payers_of(&names);
        for name in names.into_iter().filter(|name| *name != "Mueller") {
            let payer: AccountId = name.parse().unwrap();
            let cited = [7, 12_345].map(|number| ItemKey::Bill(number).citation(&payer));
            let text = order_text::write("", &["RE-17".to_owned()], &cited);
            for text in [text.to_uppercase(), text, format!("{}, {}. Thanks", cited[0], cited[1])] {
                let items = bills_cited(&text, &payers).map(|(_, items)| items);
                assert_eq!(items, Some(vec![format!("{name}-0007"), format!("{name}-12345")]), "{text}");
            }
        }
        for text in ["Invoice no/0001", "no-0001", "rent 42/2026", "acme/0001", "acme-eu/001"] {
            assert_eq!(bills_cited(text, &payers), None, "{text}");
        }
    }

    #[test]
    fn a_migrated_bill_is_found_once_by_its_name_in_our_own_debit() {
        for name in ["old-4711", "old-17", "Rechnung Ü/17", "RE_2025_09_0017_A_1_x", "Счёт"] {
            let opening = Opening { payer: "acme".into(), name: name.into(), ..Opening::default() };
            let (text, openings) =
                (ItemKey::Opening(name.into()).citation(&"acme".parse().unwrap()), by_number(vec![opening]));
            assert_eq!(openings_named(&text, &openings).len(), 1, "{text}");
        }
        let rest = without_respelled_ids("Mueller-GmbH/0001 4711", &payers_of(&["Müller GmbH"]));
        assert_eq!(rest.trim(), "4711");
    }

    #[test]
    fn a_text_finds_a_payer_where_it_can_mean_only_one() {
        let names = [
            "Zed",
            "zed",
            "north",
            "far-north",
            "acme",
            "globex",
            "GLOBEX",
            "Big Corp",
            "a/b",
            "c:north",
            "x-y",
            "x_y",
            "acme_eu",
            "cus_AbC123",
            "Müller & Söhne GmbH",
            "Яндекс",
        ];
        let payers = payers_of(&names);
        for (text, found) in [
            ("Zed-0001", ""),
            ("Invoice GLOBEX-0001", ""),
            ("paid: Big Corp-0001, Big Corp-0002", "Big Corp-0001 Big Corp-0002"),
            ("a/b-0001/a/b-0002", "a/b-0001 a/b-0002"),
            ("c:north-0001", ""),
            ("x-y-0001", ""),
            ("ACME EU-0001 acme-eu-0002", "acme_eu-0001 acme_eu-0002"),
            ("ZED-0001", ""),
            ("INVOICE CUS ABC123-0001", "cus_AbC123-0001"),
            ("MUELLER + SOEHNE GMBH-0007", "Müller & Söhne GmbH-0007"),
            ("ЯНДЕКС-0002", "Яндекс-0002"),
            ("Invoice ACME-0002, acme-0001.", "acme-0002 acme-0001"),
            ("ac me-0001", "acme-0001"),
            ("for north-0001", "north-0001"),
            ("far- north-0001", ""),
            ("far north-0001", ""),
            ("acme-0001 zed-0001", ""),
        ] {
            let items = bills_cited(text, &payers).map(|(_, items)| items.join(" "));
            assert_eq!(items.unwrap_or_default(), found, "{text}");
        }
    }
}
