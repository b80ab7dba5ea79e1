//! Statements in the forms in which banks write them.

use super::camt::{self, StatementEntry};
use super::values::amount_text;

fn read(xml: &str) -> Result<Vec<StatementEntry>, String> {
    camt::read(xml).map(|file| file.entries)
}

fn amount(name: &str, text: &str) -> String {
    let side = if text.starts_with('-') { "DBIT" } else { "CRDT" };
    format!("<{name} Ccy='EUR'>{}</{name}><CdtDbtInd>{side}</CdtDbtInd>", text.trim_start_matches('-'))
}

fn entry(sum: &str, reference: &str, rest: &str) -> String {
    let day = "<BookgDt><Dt>2026-10-19</Dt></BookgDt>";
    format!("<Ntry>{}<Sts>BOOK</Sts>{day}<AcctSvcrRef>{reference}</AcctSvcrRef>{rest}</Ntry>", amount("Amt", sum))
}

fn detail(id: &str, rest: &str) -> String {
    format!("<NtryDtls><TxDtls><Refs><EndToEndId>{id}</EndToEndId></Refs>{rest}</TxDtls></NtryDtls>")
}

/// A statement that opens at zero.
fn file(closing: &str, entries: &str) -> String {
    let balance =
        |code, sum| format!("<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{}</Bal>", amount("Amt", sum));
    format!(
        "<Document><BkToCstmrStmt><Stmt><Id>s</Id><Acct><Id><IBAN>DE89</IBAN></Id></Acct>{}{}{entries}</Stmt>\
             </BkToCstmrStmt></Document>",
        balance("PRCD", "0"),
        balance("CLBD", closing)
    )
}

fn line(entry: &StatementEntry) -> String {
    let [id, batch, code] =
        [&entry.end_to_end, &entry.batch, &entry.return_code].map(|id| id.as_deref().unwrap_or("-"));
    format!("{} {id} {batch} [{code}] {}", amount_text(entry.amount), amount_text(entry.fee))
}

#[test]
fn an_entry_is_its_transactions_or_its_sum() {
    let batch = "<NtryDtls><Btch><PmtInfId>b</PmtInfId></Btch></NtryDtls>";
    let two = |a, b| format!("{batch}{}{}", detail("p1", &amount("Amt", a)), detail("p2", &amount("Amt", b)));
    let code = "<RtrInf><Rsn><Cd>AM04</Cd></Rsn></RtrInf>";
    let original = format!("<AmtDtls><InstdAmt><Amt Ccy='EUR'>120</Amt></InstdAmt></AmtDtls>{code}");
    let transfer = "<BkTxCd><Domn><Fmly><Cd>RCDT</Cd></Fmly></Domn></BkTxCd>";
    let charges = "<Chrgs><Amt Ccy='EUR'>3</Amt></Chrgs>";
    let record = |is| format!("<Chrgs><Rcrd><Amt Ccy='EUR'>3</Amt><ChrgInclInd>{is}</ChrgInclInd></Rcrd></Chrgs>");
    let returned = |sum, rest| detail("p", &(amount("Amt", sum) + code + rest));
    for (sum, rest, expected) in [
        ("200", batch.into(), "200.00 - b [-] 0.00"),
        ("200", two("120", "80"), "120.00 p1 - [-] 0.00, 80.00 p2 - [-] 0.00"),
        ("40", two("120", "-80"), "120.00 p1 - [-] 0.00, -80.00 p2 - [-] 0.00"),
        ("200", two("120", "70"), "200.00 - b [-] 0.00"),
        ("200", detail("p1", "") + &detail("p2", ""), "200.00 - - [-] 0.00"),
        ("200", batch.to_owned() + &detail("NOTPROVIDED", ""), "200.00 - b [-] 0.00"),
        ("200", batch.to_owned() + &detail("p1", ""), "200.00 p1 - [-] 0.00"),
        ("-123", detail("p1", &original), "-123.00 p1 - [AM04] 3.00"),
        ("117", detail("p1", &original), "117.00 p1 - [AM04] 3.00"),
        ("-120", detail("p1", &(original.clone() + charges)), "-120.00 p1 - [AM04] 0.00"),
        ("-123", charges.to_owned() + &detail("p1", code), "-123.00 p1 - [AM04] 3.00"),
        ("117", detail("p1", &record(true)), "117.00 p1 - [-] 3.00"),
        ("120", detail("p1", &record(false)), "120.00 p1 - [-] 0.00"),
        ("120", transfer.to_owned() + &detail("p1", ""), "120.00 - - [-] 0.00"),
        ("120", detail("p1", transfer), "120.00 - - [-] 0.00"),
        ("120", transfer.to_owned() + batch, "120.00 - - [-] 0.00"),
        ("120", transfer.to_owned() + &detail("p1", code), "120.00 p1 - [AM04] 0.00"),
        (
            "-176",
            returned("-120", "") + &returned("-50", "") + &charges.repeat(2),
            "-120.00 p - [AM04] 0.00, -50.00 p - [AM04] 0.00, -6.00 - - [-] 0.00",
        ),
        (
            "-176",
            returned("-120", charges) + &returned("-50", charges),
            "-123.00 p - [AM04] 3.00, -53.00 p - [AM04] 3.00",
        ),
        ("-5", "<RvslInd>true</RvslInd>".into(), "-5.00 - - [] 0.00"),
    ] {
        let entries = read(&file(sum, &entry(sum, "r", &rest))).unwrap();
        assert_eq!(entries.iter().map(line).collect::<Vec<_>>().join(", "), expected, "{rest}");
    }
    assert_eq!(read(&file("0", &entry("5", "r", "").replace("BOOK", "<Cd>PDNG</Cd>"))), Ok(vec![]));
}

#[test]
fn keys_differ_within_a_statement_and_survive_overlap() {
    let keys = |sum, entries: &[String]| -> Vec<String> {
        read(&file(sum, &entries.concat())).unwrap().into_iter().map(|entry| entry.key.id()).collect()
    };
    let entries = [("1", "r"), ("2", "r"), ("2", "r"), ("3", "NONREF"), ("3", "")].map(|(a, r)| entry(a, r, ""));
    let all = keys("11", &entries);
    assert_eq!(all.iter().collect::<std::collections::BTreeSet<_>>().len(), 5);
    assert_eq!(keys("10", &entries[1..]), all[1..]);
    assert_eq!(keys("6", &entries[3..]), all[3..]);
}

#[test]
fn a_long_text_keeps_its_reference() {
    let text = format!(
        "<RltdPties><Dbtr><Pty><Nm>A &amp; B</Nm></Pty></Dbtr></RltdPties><RmtInf><Ustrd>{}</Ustrd>\
             <Strd><CdtrRefInf><Ref>RF18</Ref></CdtrRefInf></Strd></RmtInf>",
        "ü".repeat(400)
    );
    let entry = read(&file("1", &entry("1", "r", &detail("p", &text)))).unwrap().remove(0);
    assert_eq!((&*entry.party, entry.text), ("A & B", "ü".repeat(247) + " RF18"));
}

#[test]
fn refusals_say_why() {
    let good = file("5", &entry("5", "r", ""));
    for (xml, why) in [
        (file("6", &entry("5", "r", "")), "entries of 5.00 equals 5.00 EUR, but the closing balance is 6.00"),
        (good.replace("PRCD", "ITBD").replace("CLBD", "CLAV"), "no opening balance (OPBD or PRCD) and no closing"),
        (file("6", &entry("5", "r", "")).replace("CLBD", "ITBD"), "does not add up"),
        (file("5", &entry("5", "r", "").replace("EUR", "USD")), "5.00 is in USD, not EUR"),
        (file("0.000001", ""), "more than 5 decimal places"),
        (file("1000000000000001", ""), "above 10^15"),
        ("<Document xmlns='urn:iso:std:iso:20022:tech:xsd:camt.054.001.08'/>".into(), "is a `camt.054.001.08`"),
    ] {
        let refusal = read(&xml).unwrap_err();
        assert!(refusal.contains(why), "{refusal}");
    }
    assert!((0..good.len()).all(|length| read(&good[..length]).is_err()));
}

#[test]
fn interim_and_missing_balances_give_the_same_span() {
    let whole = file("5", &entry("5", "r", ""));
    let spans = |xml: &str| camt::read(xml).unwrap().spans;
    for (opening, closing) in [("PRCD", "ITBD"), ("ITBD", "CLBD"), ("ITBD", "ITBD"), ("OPAV", "CLBD"), ("OPBD", "CLAV")]
    {
        assert_eq!(
            spans(&whole.replace("PRCD", opening).replace("CLBD", closing)),
            spans(&whole),
            "{opening} {closing}"
        );
    }
}

#[test]
fn ids_in_a_text_count_unless_the_payer_wrote_them() {
    let ids = |rest: &str| {
        let text = "<AddtlNtryInf>/TRTP/SEPA/PREF/first-20261019/EREF/p4e200001z48k10epweh7y7bsh4/</AddtlNtryInf>";
        let own = read(&file("5", &entry("5", "r", &(rest.to_owned() + text)))).unwrap().remove(0);
        (own.end_to_end, own.batches_in_text)
    };
    assert_eq!(ids(""), (Some("p4e200001z48k10epweh7y7bsh4".to_owned()), vec!["first-20261019".to_owned()]));
    assert_eq!(ids("<BkTxCd><Domn><Fmly><Cd>RCDT</Cd></Fmly></Domn></BkTxCd>"), (None, Vec::new()));
}
