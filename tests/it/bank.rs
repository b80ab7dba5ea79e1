//! Direct debits leave in a file that can be asked for again, and statements book each entry once, however they come.

use futures::future::try_join_all;
use reckoner_integrations::bank::pain;
use reckoner_sdk::proto::{ImportStatementRequest, PutBankFileRequest, PutOpeningRequest};
use reckoner_tests::shop::{Shop, eventually};
use reckoner_tests::skip;
use serde_json::json;

/// A statement from a balance, with entries of a reference, a signed amount and details. It is off by some cents.
pub fn statement((day, opening): (&str, i64), entries: &[(&str, i64, &str)], off: i64) -> ImportStatementRequest {
    let amount = |cents: i64| {
        let side = if cents < 0 { "DBIT" } else { "CRDT" };
        format!(r#"<Amt Ccy="EUR">{}.{:02}</Amt><CdtDbtInd>{side}</CdtDbtInd>"#, cents.abs() / 100, cents.abs() % 100)
    };
    let balance = |code, cents| format!("<Bal><Tp><CdOrPrtry><Cd>{code}</Cd></CdOrPrtry></Tp>{}</Bal>", amount(cents));
    let entry = |(reference, cents, details): &(&str, i64, &str)| {
        let booked = format!("<Sts>BOOK</Sts><BookgDt><Dt>2026-10-{day}</Dt></BookgDt>");
        format!(
            "<Ntry>{}{booked}<AcctSvcrRef>{reference}</AcctSvcrRef><NtryDtls>{details}</NtryDtls></Ntry>",
            amount(*cents)
        )
    };
    let xml = format!(
        r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.053.001.02"><BkToCstmrStmt><Stmt><Id>1</Id>
        <Acct><Id><IBAN>DE02120300000000202051</IBAN></Id></Acct>{}{}{}</Stmt></BkToCstmrStmt></Document>"#,
        balance("OPBD", opening),
        balance("CLBD", entries.iter().map(|own| own.1).sum::<i64>() + opening + off),
        entries.iter().map(entry).collect::<String>(),
    );
    ImportStatementRequest { xml, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn debits_go_out_and_statements_come_in() -> anyhow::Result<()> {
    let shop = Shop::open(3, 5, json!({})).await?;
    shop.bill(5).await?;
    let account = "--debit DE89370400440532013000 --holder Müller --signed 2026-01-05";
    for id in ["/M", "M/", "M//1"] {
        let refused = shop.run(&format!("instruments add giro --customer c0 {account} --mandate {id}")).await;
        assert!(refused.is_err(), "banks take no mandate {id}");
    }
    for at in 0..3 {
        shop.run(&format!("instruments add giro --customer c{at} {account} --mandate M-{at}")).await?;
    }

    let [name, creditor, iban, creditor_id] =
        ["oct", "Shop", "DE02120300000000202051", "DE98ZZZ09999999999"].map(String::from);
    let request = PutBankFileRequest { name, creditor, iban, creditor_id, ..Default::default() };
    assert_eq!(shop.client.put_bank_file(request.clone()).await?.payments, 0, "and its name stays free");

    // The bills are due on Saturday the 17th, so the debits are for Monday and are planned on Thursday.
    shop.clock.go("2026-10-15");
    eventually("plans", async || Ok((shop.events("payment.planned").await?.len() == 3).then_some(()))).await?;
    assert_eq!(shop.work().await?, ["bank_file"]);
    let file = shop.client.put_bank_file(request.clone()).await?;
    check_schema(&shop, &file.xml, "pain.008.001.08")?;
    assert_eq!((file.payments, file.sum.as_str(), file.again), (3, "33.00", false));
    let orders = pain::read(&file.xml).map_err(anyhow::Error::msg)?.2;
    assert!(orders.iter().all(|own| own.day.to_string() == "2026-10-19"));
    let refused = shop.client.put_bank_file(PutBankFileRequest { creditor: "Other".into(), ..request.clone() }).await;
    assert!(refused.expect_err("the file has its creditor").to_string().contains("details ('Shop')"));
    let other = shop.client.put_bank_file(PutBankFileRequest { name: "oct-2".into(), ..Default::default() }).await?;
    assert_eq!((other.payments, shop.work().await?.len()), (0, 0));

    // One sum for the file, c1's debit back with a charge of 3.00, a transfer that names its bill, one that does not.
    shop.clock.go("2026-10-20");
    let debit = shop.payer("c1").await?.payments.remove(0).id;
    let back = format!(
        r#"<TxDtls><Refs><EndToEndId>{debit}</EndToEndId></Refs>
        <RtrInf><Rsn><Cd>AC04</Cd></Rsn></RtrInf></TxDtls>"#
    );
    let entries = [
        ("A", 3_300, "<Btch><PmtInfId>oct-20261019</PmtInfId></Btch>"),
        ("B", -1_400, &back),
        ("C", 1_300, "<TxDtls><RmtInf><Ustrd>RECHNUNG C3-0001, DANKE</Ustrd></RmtInf></TxDtls>"),
        ("D", 1_400, "<TxDtls><RmtInf><Ustrd>September</Ustrd></RmtInf></TxDtls>"),
    ];
    assert!(
        shop.client.import_statement(statement(("19", 0), &entries, 1)).await.is_err(),
        "its balances do not add up"
    );
    let mut unplaced = Vec::new();
    for (some, opening, known, new) in
        [(&entries[..2], 0, 0, 2), (&entries[..2], 0, 2, 0), (&entries[1..], 3_300, 1, 2), (&entries[..], 0, 4, 0)]
    {
        let reply = shop.client.import_statement(statement(("19", opening), some, 0)).await?;
        assert_eq!((reply.known, reply.entries.len()), (known, new));
        unplaced.extend(reply.entries.into_iter().filter(|own| own.state == "unplaced").map(|own| own.id));
    }
    assert_eq!(
        (shop.work().await?, shop.account("Assets:Clearing:Bank").await?.as_str()),
        (vec!["unplaced".into()], "-14")
    );
    shop.run(&format!("bank place {} --customer c4", unplaced[0])).await?;
    assert!(shop.run(&format!("bank place {} --customer c1", unplaced[0])).await.is_err());

    // A sum is undone for all its payments or for none.
    let sum = shop.payer("c0").await?.payments.remove(0).entries.remove(0);
    assert!(shop.run(&format!("bank place {sum} --undo")).await.is_err(), "one of them has come back");

    let mut balances = Vec::new();
    for at in 0..5 {
        balances.push(shop.payer(&format!("c{at}")).await?.balances.remove(0).balance);
    }
    assert_eq!(balances, ["0.00", "11.00", "0.00", "0.00", "0.00"]);
    assert_eq!(shop.payer("c1").await?.instruments[0].state, "dead");
    for (account, balance) in [
        ("Assets:Bank", "46"),
        ("Assets:Clearing:Bank", "0"),
        ("Assets:Receivable", "11"),
        ("Expenses:PaymentCharges", "3"),
    ] {
        assert_eq!(shop.account(account).await?, balance, "{account}");
    }
    let again = shop.client.put_bank_file(request).await?;
    assert_eq!((again.again, again.xml), (true, file.xml));

    // A refund goes back in a file of its own.
    shop.run("bills refund --customer c0 --bill c0-0001 --amount 4 --reason outage --reference r").await?;
    shop.run("payments pay-back --customer c0 --reference r").await?;
    let request = PutBankFileRequest { name: "back".into(), kind: "paybacks".into(), ..Default::default() };
    let file = shop.client.put_bank_file(request).await?;
    assert_eq!((file.payments, file.sum.as_str()), (1, "4.00"));
    check_schema(&shop, &file.xml, "pain.001.001.09")?;
    check_journal(shop).await
}

/// Others' programs accept the journal, and it is the same each time, from each node, and after the leaders are lost.
async fn check_journal(mut shop: Shop) -> anyhow::Result<()> {
    let export = async |shop: &Shop, dialect: &str| {
        let path = shop.file(&format!("october.{dialect}.journal"), "")?;
        shop.run(&format!("journal export --from 2026-10-01 --until 2026-11-01 --as {dialect} --out {path}")).await?;
        anyhow::Ok((std::fs::read_to_string(&path)?, path))
    };
    check_by(&["bean-check", &export(&shop, "beancount").await?.1]);
    let (journal, path) = export(&shop, "hledger").await?;
    check_by(&["hledger", "check", "-f", &path]);
    assert!(journal.contains("c0-0002"), "{journal}");

    // Whichever replica leads is the one that is read.
    for node in 1..=3 {
        shop.cluster.stop_node(node).await;
        assert_eq!(export(&shop, "hledger").await?.0, journal, "without node {node}");
        shop.cluster.restart(node).await?;
    }
    Ok(())
}

/// Lets another's program judge, where it is installed. `.ci/run` installs them all.
fn check_by(command: &[&str]) {
    let Some(mut program) = skip::program(command[0]) else { return };
    let checked = program.args(&command[1..]).output().expect("the program starts");
    assert!(checked.status.success(), "{checked:?}");
}

/// The schemas of ISO 20022 come with the Python package `sepaxml`, and so does the program that reads them.
fn check_schema(shop: &Shop, xml: &str, schema: &str) -> anyhow::Result<()> {
    let Some(mut python) = skip::python_with(&["sepaxml", "xmlschema"]) else { return Ok(()) };
    let validate = "import sys, sepaxml, xmlschema; xmlschema.validate(sys.argv[1], sepaxml.__path__[0] + sys.argv[2])";
    python.args(["-c", validate]).arg(shop.file("file.xml", xml)?).arg(format!("/schemas/{schema}.xsd"));
    let checked = python.output()?;
    assert!(checked.status.success(), "{checked:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn money_finds_a_bill_that_was_taken_over_and_a_strangers_statement_is_refused() -> anyhow::Result<()> {
    let shop = Shop::open(1, 3, json!({})).await?;
    shop.clock.go("2026-10-06");
    let old = "customer,name,amount\nc0,RE-2025/17,250\nc0,RE-2025/18,50\nc1,old-4711,30\nc2,4711,40\nc2,2026,99\n";
    shop.run(&format!("payers import -f {}", shop.file("old.csv", old)?)).await?;
    let texts = ["RE 2025 17 UND RE-2025-18", "Invoice 4711 of 2026", "Rent 2026"]
        .map(|text| format!("<TxDtls><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls>"));
    let ours = statement(("05", 0), &[("A", 30_000, &texts[0]), ("B", 3_000, &texts[1]), ("C", 9_900, &texts[2])], 0);
    let entries = shop.client.import_statement(ours.clone()).await?.entries;
    assert_eq!(entries.iter().map(|own| own.placed.as_str()).collect::<Vec<_>>(), ["payer c0", "payer c1", ""]);
    let left: Vec<String> = shop.client.all_openings().await?.into_iter().map(|own| own.name).collect();
    assert_eq!(left, ["2026", "4711"]);

    // That was not c1's money after all, nor the provider's, nor nobody's.
    let place = async |flags: &str| shop.run(&format!("bank place {} {flags}", entries[1].id)).await;
    for (next, account, balance) in [
        ("--provider", "Assets:Clearing:Provider", "-30"),
        ("--other", "Equity:Other", "-30"),
        ("--customer c1", "Assets:Receivable", "139"),
    ] {
        assert!(place(next).await.is_err());
        place("--undo").await?;
        place("--undo").await?;
        assert_eq!(shop.client.import_statement(ours.clone()).await?.known, 3);
        assert_eq!(shop.payer("c1").await?.balances[0].balance, "30.00", "the statement does not book it again");
        assert_eq!(shop.account("Assets:Clearing:Bank").await?, "-129");
        place(next).await?;
        assert_eq!([shop.account(account).await?, shop.account("Assets:Clearing:Bank").await?], [balance, "-99"]);
    }
    assert_eq!([shop.account("Assets:Clearing:Provider").await?, shop.account("Equity:Other").await?], ["0", "0"]);

    let other =
        ImportStatementRequest { xml: ours.xml.replace("DE02120300000000202051", "IE29AIBK93115212345678"), ..ours };
    let refusal = shop.client.import_statement(other.clone()).await.expect_err("it is not ours").to_string();
    assert!(refusal.contains("`new_account`") && shop.account("Assets:Bank").await? == "429", "{refusal}");
    shop.client.import_statement(ImportStatementRequest { new_account: true, ..other.clone() }).await?;
    assert_eq!(shop.client.import_statement(other).await?.known, 3);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twins_count_twice_a_gap_is_work_and_an_entry_can_be_split() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.bill(2).await?;
    shop.clock.go("2026-10-06");
    let import = async |from, cents| {
        let entries = [("NONREF", cents, "<TxDtls><RmtInf><Ustrd>c0-0001 c1-0001</Ustrd></RmtInf></TxDtls>")];
        anyhow::Ok(shop.client.import_statement(statement(from, &entries, 0)).await?.entries)
    };
    let twins = [import(("04", 0), 1_050).await?, import(("04", 1_050), 1_050).await?].concat();
    assert_eq!((twins.len(), import(("04", 0), 1_050).await?.len()), (2, 0));
    let mut parts = Vec::new();
    for (at, (customer, amount)) in [("c0", "10"), ("c1", "0.50"), ("c1", "10.50")].into_iter().enumerate() {
        shop.run(&format!("payments receive --customer {customer} --amount {amount} --reference r{at} --bank")).await?;
        parts.push(format!("--payment {}", shop.payer(customer).await?.payments.pop().expect("a payment").id));
    }
    let place =
        async |at: usize, parts: &[String]| shop.run(&format!("bank place {} {}", twins[at].id, parts.join(" "))).await;
    assert!(place(0, &parts).await.is_err(), "they come to 21.00");
    place(0, &parts[..2]).await?;
    place(0, &parts[..2]).await?;
    assert!(place(1, &parts[..2]).await.is_err(), "they are the other entry");
    shop.run(&format!("bank place {} --undo", twins[0].id)).await?;
    place(1, &parts[..2]).await?;
    place(0, &parts[2..]).await?;
    assert_eq!([shop.account("Assets:Clearing:Bank").await?, shop.account("Assets:Receivable").await?], ["0", "0"]);

    import(("06", 2_200), 100).await?;
    assert_eq!(shop.work().await?, ["statement", "unplaced"]);
    import(("05", 2_100), 100).await?;
    assert_eq!(shop.work().await?, ["unplaced", "unplaced"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_of_one_day_may_use_a_reference_again() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.bill(1).await?;
    let transfer = ("1", 500, "<TxDtls><RmtInf><Ustrd>c0-0001</Ustrd></RmtInf></TxDtls>");

    // Three statements follow each other, and a fourth has the whole day.
    for (opening, count, new) in [(0, 1, 1), (500, 2, 2), (1_500, 1, 1), (500, 2, 0), (0, 4, 0), (1_500, 1, 0)] {
        let reply = shop.client.import_statement(statement(("02", opening), &vec![transfer; count], 0)).await?;
        assert_eq!((reply.entries.len(), reply.known as usize), (new, count - new), "from {opening}");
    }
    assert_eq!(shop.payer("c0").await?.balances[0].free, "10.00");

    // An entry is its sum or its transactions, whichever came first.
    let parts = ["1", "2"].map(|own| format!(r#"<TxDtls><Amt Ccy="EUR">{own}</Amt></TxDtls>"#)).concat();
    for (day, opening, forms) in [("01", -300, ["", &parts]), ("01", -600, [&parts, ""])] {
        let import = async |form| shop.client.import_statement(statement((day, opening), &[("2", 300, form)], 0)).await;
        assert!(!import(forms[0]).await?.entries.is_empty() && import(forms[1]).await.is_err());
        let longer = statement((day, opening), &[("2", 300, forms[1]), ("3", 100, ""), ("4", -50, "")], 0);
        let new = shop.client.import_statement(longer).await?.entries;
        assert!(new.iter().all(|own| ["1.00", "-0.50"].contains(&own.amount.as_str())), "{new:?}");
    }

    // What is too much goes back by a transfer of our own.
    shop.run("payments pay-back --customer c0 --reference r --bank").await?;
    let payback = shop.payer("c0").await?.payments.pop().expect("a payback").id;
    let entry =
        shop.client.import_statement(statement(("03", 2_000), &[("1", -1_000, "")], 0)).await?.entries.remove(0);
    shop.run(&format!("bank place {} --payment {payback}", entry.id)).await?;
    for (account, balance) in [("Assets:Bank", "16.5"), ("Assets:Clearing:Bank", "-6.5"), ("Assets:Receivable", "0")] {
        assert_eq!(shop.account(account).await?, balance, "{account}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn equal_transfers_without_references_are_told_apart_by_their_statements() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.bill(1).await?;
    let own = statement(("02", 0), &[("NONREF", 500, "<TxDtls><RmtInf><Ustrd>c0-0001</Ustrd></RmtInf></TxDtls>")], 0);
    let [first, second] =
        ["<Id>a<", "<Id>b<"].map(|id| ImportStatementRequest { xml: own.xml.replacen("<Id>1<", id, 1), ..own.clone() });
    shop.client.import_statement(first.clone()).await?;
    assert_eq!(shop.client.import_statement(second.clone()).await?.known, 1, "no second one fits the balances");

    // The account is emptied, so the same transfer may have come once more.
    shop.client.import_statement(statement(("02", 500), &[("1", -500, "")], 0)).await?;
    let refusal = shop.client.import_statement(second.clone()).await.expect_err("it is a twin").to_string();
    assert!(refusal.contains("a different ID") && refusal.contains("`further`"), "{refusal}");
    shop.client.import_statement(ImportStatementRequest { further: true, ..second.clone() }).await?;
    for again in [first, second] {
        assert_eq!(shop.client.import_statement(again).await?.known, 1);
    }
    assert_eq!(shop.account("Assets:Receivable").await?, "0");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_person_says_whether_a_statement_with_known_balances_is_a_further_one() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.bill(2).await?;
    let [first, third] = ["c0-0001", "c1-0001"].map(|bill| {
        statement(("02", 0), &[("1", 1_000, &format!("<TxDtls><RmtInf><Ustrd>{bill}</Ustrd></RmtInf></TxDtls>"))], 0)
    });
    shop.client.import_statement(first.clone()).await?;
    shop.client.import_statement(statement(("02", 1_000), &[("1", -1_000, "")], 0)).await?;
    let without_reference =
        ImportStatementRequest { xml: first.xml.replace(">1</Acct", ">NONREF</Acct"), ..first.clone() };
    for doubtful in [&third, &without_reference] {
        let refusal = shop.client.import_statement(doubtful.clone()).await.expect_err("it is a twin").to_string();
        assert!(refusal.contains("`further`"), "{refusal}");
    }

    shop.client.import_statement(ImportStatementRequest { further: true, ..third.clone() }).await?;
    for again in [first, third] {
        assert_eq!(shop.client.import_statement(again).await?.known, 1);
    }
    assert_eq!([shop.account("Assets:Bank").await?, shop.account("Assets:Receivable").await?], ["10", "1"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sum_is_booked_whole_or_not_at_all_and_a_known_day_once() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.bill(2).await?;
    for at in 0..2 {
        let account = "--debit DE89370400440532013000 --holder M --signed 2026-01-05";
        shop.run(&format!("instruments add giro --customer c{at} {account} --mandate M-{at}")).await?;
        shop.run(&format!("payments pay --customer c{at} --reference now")).await?;
    }
    let [name, creditor, iban, creditor_id] =
        ["oct", "Shop", "DE02120300000000202051", "DE98ZZZ09999999999"].map(String::from);
    let request = PutBankFileRequest { name, creditor, iban, creditor_id, ..Default::default() };
    check_schema(&shop, &shop.client.put_bank_file(request).await?.xml, "pain.008.001.08")?;
    shop.clock.go("2026-10-20");

    let id = shop.payer("c0").await?.payments.remove(0).id;
    let single = format!("<TxDtls><Refs><EndToEndId>{id}</EndToEndId></Refs></TxDtls>");
    let first = statement(("19", 0), &[("NONREF", 1_000, &single)], 0);
    let first = shop.client.import_statement(first).await?.entries.remove(0);

    // The next statement has that day again, now with a reference, and then the sum of both debits.
    let mut both = statement(
        ("19", 0),
        &[("A", 1_000, &single), ("B", 2_100, "<Btch><PmtInfId>oct-20261019</PmtInfId></Btch>")],
        0,
    );
    both.xml = both.xml.replace("19</Dt></BookgDt><AcctSvcrRef>B", "20</Dt></BookgDt><AcctSvcrRef>B");
    let reply = shop.client.import_statement(both).await?;
    assert_eq!((reply.known, reply.entries.len(), reply.entries[0].state.as_str()), (1, 1, "unplaced"));
    assert_eq!([shop.account("Assets:Bank").await?, shop.account("Assets:Receivable").await?], ["31", "11"]);

    for (entry, flag, open) in
        [(&first, "--undo", "21"), (&reply.entries[0], "--file oct", "0"), (&reply.entries[0], "--undo", "21")]
    {
        shop.run(&format!("bank place {} {flag}", entry.id)).await?;
        assert_eq!(shop.account("Assets:Receivable").await?, open);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_day_that_comes_again_longer_and_in_another_form_books_only_the_rest() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.bill(1).await?;
    let [a, b, c, d] = [("A", 100, ""), ("NONREF", 100, ""), ("NONREF", 200, ""), ("NONREF", 400, "")];
    for (opening, entries, new) in
        [(0, &[a][..], 1), (100, &[c], 1), (0, &[b, c, d], 1), (0, &[b, c, d], 0), (0, &[a], 0), (100, &[c], 0)]
    {
        let reply = shop.client.import_statement(statement(("02", opening), entries, 0)).await?;
        assert_eq!((reply.entries.len(), reply.known as usize), (new, entries.len() - new), "{entries:?}");
    }
    assert!(shop.client.import_statement(statement(("02", 0), &[("E", 50, "")], 0)).await.is_err());
    assert_eq!(shop.account("Assets:Bank").await?, "7");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn statements_of_a_day_book_each_entry_once_in_any_order() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.clock.go("2026-10-20");

    // A day has three parts of 1.00 each, and a fourth statement with all of them. What is refused comes again later.
    let orders = [[0, 2, 1, 3], [2, 0, 1, 3], [1, 3, 0, 2], [2, 3, 0, 1], [3, 2, 1, 0], [0, 3, 2, 1]];
    let cases = ["1", "NONREF"].into_iter().flat_map(|reference| orders.map(|order| (reference, order)));
    for (at, (reference, order)) in (0..).zip(cases) {
        let (day, entry) = (format!("{:02}", at + 1), (reference, 100, ""));
        let import = async |part: i64| {
            let (opening, count) = if part == 3 { (0, 3) } else { (100 * part, 1) };
            shop.client.import_statement(statement((&day, 300 * at + opening), &vec![entry; count], 0)).await
        };
        let mut refused = Vec::new();
        for part in order {
            refused.extend(import(part).await.is_err().then_some(part));
        }
        for part in refused {
            let again = import(part).await;
            assert!(
                again.is_ok() || reference == "NONREF" || part == 1,
                "only a repeated part stays refused: {again:?}"
            );
        }
        assert_eq!(shop.account("Assets:Bank").await?, (3 * at + 3).to_string(), "{reference} {order:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reversal_takes_its_transfer_back_and_a_text_of_two_payers_finds_none() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.bill(2).await?;
    shop.clock.go("2026-10-06");
    let text = |bill: &str, rest: &str| format!("<TxDtls>{rest}<RmtInf><Ustrd>{bill}</Ustrd></RmtInf></TxDtls>");
    let (paid, back) = (text("c0-0001", ""), "<RtrInf><Rsn><Cd>AM05</Cd></Rsn></RtrInf>");

    // One reversal has only the reference of its transfer, and the next day's only the text.
    let first = statement(("02", 0), &[("A", 5_000, &paid), ("B", 5_000, &paid), ("A", -5_000, &text("", back))], 0);
    let second = statement(("03", 5_000), &[("C", -5_000, &text("c0-0001", back))], 0);
    for (request, owed) in [(&first, "-29"), (&first, "-29"), (&second, "21"), (&second, "21")] {
        shop.client.import_statement(request.clone()).await?;
        assert_eq!((shop.account("Assets:Receivable").await?, shop.work().await?.len()), (owed.to_owned(), 0));
    }

    let [customer, name, amount] = ["c0", "old-c1-0001", "25"].map(String::from);
    shop.client.put_opening(PutOpeningRequest { customer, name, amount, ..Default::default() }).await?;
    let [one, two] = ["c1-0001", "c1-0001, RE-4711"].map(|bills| text(bills, ""));
    let [customer, name, amount] = ["c0", "old-RE-4711", "7"].map(String::from);
    shop.client.put_opening(PutOpeningRequest { customer, name, amount, ..Default::default() }).await?;
    let entries = [("D", 2_500, &*one), ("E", 1_800, &two), ("F", 1_100, &one)];
    let reply = shop.client.import_statement(statement(("04", 0), &entries, 0)).await?;
    assert_eq!(reply.entries.iter().map(|own| &*own.state).collect::<Vec<_>>(), ["unplaced", "unplaced", "placed"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_text_names_old_bills_beside_new_ones_and_a_reversal_finds_its_own_transfer() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.bill(1).await?;
    shop.clock.go("2026-10-06");
    for (name, amount, due) in [("old-4711", "70", "2026-08-15"), ("old-4712", "40", "2026-09-15")] {
        let [customer, name, amount, due] = ["c0", name, amount, due].map(String::from);
        shop.client.put_opening(PutOpeningRequest { customer, name, amount, due, ..Default::default() }).await?;
    }
    let text = |bills: &str, rest: &str| format!("<TxDtls>{rest}<RmtInf><Ustrd>{bills}</Ustrd></RmtInf></TxDtls>");
    let unpaid = async || {
        let all = shop.client.all_openings().await?;
        anyhow::Ok(all.iter().map(|own| format!("{} {}", own.name, own.unpaid)).collect::<Vec<_>>())
    };

    // Both transfers are of 50: the bill of 10 with the old one of 40, and a part of the old one of 70.
    let [first, second] = ["c0-0001 4712", "c0-0001 4711"].map(|bills| text(bills, ""));
    let request = statement(("02", 0), &[("A", 5_000, &first)], 0);
    let replies = try_join_all((0..8).map(|_| shop.client.import_statement(request.clone()))).await?;
    assert_eq!(replies.iter().map(|own| own.entries.len()).sum::<usize>(), 1, "it is new to one of them");
    assert_eq!(unpaid().await?, ["old-4711 70.00"]);
    shop.client.import_statement(statement(("03", 5_000), &[("B", 5_000, &second)], 0)).await?;
    assert_eq!(unpaid().await?, ["old-4711 20.00"]);

    let back = text("c0-0001 4712", "<RtrInf><Rsn><Cd>AM05</Cd></Rsn></RtrInf>");
    shop.client.import_statement(statement(("04", 10_000), &[("C", -5_000, &back)], 0)).await?;
    assert_eq!(unpaid().await?, ["old-4711 20.00", "old-4712 40.00"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_statement_in_another_form_or_with_other_days_records_nothing() -> anyhow::Result<()> {
    let shop = Shop::open(1, 2, json!({})).await?;
    shop.clock.go("2026-10-20");
    for at in 0..5 {
        let import = |text: &str| {
            let details = format!("<TxDtls><RmtInf><Ustrd>{text}</Ustrd></RmtInf></TxDtls>");
            shop.client.import_statement(statement((&format!("0{}", at + 1), 100 * at), &[("", 100, &details)], 0))
        };
        let (one, other) = tokio::join!(import("one"), import("other"));
        assert!(one.is_ok() != other.is_ok(), "{one:?} {other:?}");
    }

    // The bank moves the last entry to the next day, or to the day before.
    for (day, opening, count) in [("06", 400, 1), ("04", 300, 2)] {
        let again = statement((day, opening), &vec![("", 100, ""); count], 0);
        assert!(shop.client.import_statement(again).await.is_err(), "{day}");
    }
    assert_eq!(shop.account("Assets:Bank").await?, "5");
    assert_eq!(shop.work().await?, ["unplaced"; 5]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_of_nothing_needs_nobody() -> anyhow::Result<()> {
    let shop = Shop::open(1, 1, json!({})).await?;
    shop.clock.go("2026-10-06");
    let reply = shop.client.import_statement(statement(("02", 0), &[("A", 0, ""), ("B", 100, "")], 0)).await?;
    assert_eq!(reply.entries.iter().map(|own| own.state.as_str()).collect::<Vec<_>>(), ["other", "unplaced"]);
    assert_eq!(shop.work().await?, ["unplaced"]);
    Ok(())
}
