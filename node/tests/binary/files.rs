//! Usage files against a node: growing files, changed mappings, customers' days, restated totals and pasted commands.

use reckoner_files::archive::read_rows;
use serde_json::{Value, json};

use super::{Server, VerbResult, program};

const DOCUMENTS: &str = r#"
kind: Catalogue
name: shop
currency: USD
effective: 2024-09
meters:
  - { id: input, service: llm, usage_type: input, attributes: [model] }
  - { id: output, service: llm, usage_type: output }
  - { id: cost, service: llm, usage_type: cost, of: amount }
skus: [{ id: input, match: { usage_type: input }, unit: tokens, rate: "0.01" }]
---
{ kind: Hierarchy, customer: "O'Neil & Co", catalogue: shop, cycles: { first: 2024-09, close: manual, zone: America/New_York } }
"#;
const CUSTOMER: &str = "O'Neil & Co";
/// One row without an id. Its column `uint8` is 255, and `dictionary` and the map entry `map_by_int.7` are `high`.
const PARQUET: &[u8] = include_bytes!("../../../client/files/src/table/parquet/fixtures/arrow.parquet");

struct Shop {
    server: Server,
    folder: tempfile::TempDir,
}

impl Shop {
    fn open() -> Shop {
        let folder = tempfile::tempdir().unwrap();
        let shop = Shop { server: Server::start(&folder.path().join("data")), folder };
        shop.server.good(&["apply", "-f", &shop.write("shop.yaml", DOCUMENTS)]);
        shop
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.folder.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    /// Pushes a table for the customer and the service `llm`.
    fn push(&self, text: &str, options: &str) -> VerbResult {
        let (file, account) = (self.write("usage.csv", text), format!("account={CUSTOMER}"));
        let fixed = ["usage", "push", "-o", "json", "-f", &file, "--set", &account, "--set", "service=llm"];
        self.server.ask(&fixed.into_iter().chain(options.split_whitespace()).collect::<Vec<_>>())
    }

    /// The numbers of accepted and duplicate records, and the reasons of all problems.
    fn outcome(&self, text: &str, options: &str) -> Value {
        let result = self.push(text, options);
        let report: Value = serde_json::from_str(&result.stdout).unwrap_or_else(|_| panic!("{}", result.stderr));
        let reasons = Vec::from_iter(report["problems"].as_array().unwrap().iter().map(|own| &own["reason"]));
        json!([report["accepted"], report["duplicate"], reasons])
    }

    fn counted(&self, cycle: &str) -> String {
        let text = self.server.good(&["usage", "get", "-o", "json", "--customer", CUSTOMER, "--cycle", cycle]);
        let usage: Value = serde_json::from_str(&text).unwrap();
        let counter = |own: &Value| format!("{} {}", own["meter"], own["quantity"]).replace('"', "");
        usage["counters"].as_array().unwrap().iter().map(counter).collect::<Vec<_>>().join(", ")
    }
}

#[test]
fn a_file_brings_its_properties_to_the_archive_and_counts_once_whatever_is_said_about_them() {
    let shop = Shop::open();
    let (old, by_line) = ("start,quantity,properties\n2024-09-02,1,red\n", "--set usage_type=input --producer p");
    assert_eq!(shop.outcome(old, by_line), json!([1, 0, []]), "without an archive, the column is ignored");

    let archive = shop.folder.path().join("archive");
    shop.server.good(&["archive", "set", archive.to_str().unwrap()]);
    assert_eq!(shop.outcome(old, &format!("{by_line} --set properties=")), json!([0, 1, []]));
    let table = format!(
        "id,start,quantity,properties\na,2024-09-02,2,\"{{\"\"n\"\":[1.50]}}\"\nb,2024-09-02,4,red\n\
         c,2024-09-02,8,\"{{\"\"n\"\":\"\"{}\"\"}}\"\n",
        "x".repeat(4_089)
    );
    let [rehearsed, pushed] = ["--dry-run", ""].map(|flag| {
        let report = shop.push(&table, &format!("--set usage_type=input {flag}")).stdout;
        serde_json::from_str::<Value>(&report).unwrap()["problems"].clone()
    });
    assert!(pushed.to_string().contains("4097 bytes") && pushed.to_string().contains("'red'"), "{pushed}");
    assert_eq!((rehearsed, shop.counted("2024-09")), (pushed, "input 3".to_owned()));

    shop.server.good(&["archive", "stop"]);
    let mut found = Vec::new();
    for file in std::fs::read_dir(archive.join("cycle=2024-09")).unwrap() {
        let bytes = std::fs::read(file.unwrap().path()).unwrap().into();
        read_rows(&bytes, "2024-09".parse().unwrap(), |row| found.push(row.properties.map(str::to_owned))).unwrap();
    }
    assert_eq!(found, [Some(r#"{"n":[1.50]}"#.to_owned())]);
}

#[test]
fn a_last_row_without_a_line_break_counts_and_its_growth_is_reported() {
    let shop = Shop::open();
    for (end, producer) in [("\n", "lf"), ("\r\n", "crlf")] {
        let push = |text: &str| {
            shop.outcome(&text.replace('\n', end), &format!("--set usage_type=input --producer {producer}"))
        };
        let file = "start,quantity\n2024-09-02,1";
        assert_eq!(push(file), json!([1, 0, []]));
        assert_eq!(push(&format!("{file}\n2024-09-0")), json!([0, 1, []]), "an invalid last row waits");
        assert_eq!(push(&format!("{file}\n2024-09-03,12")), json!([1, 1, []]));
        assert_eq!(push(&format!("{file}\n2024-09-03,1234\n2024-09-04,100\n")), json!([1, 2, ["LINE_CHANGED"]]));
    }
    assert_eq!(shop.counted("2024-09"), format!("input {}", 2 * (1 + 12 + 100)));

    let (file, options) = ("start,quantity\n2024-10-02,5", "--set usage_type=input");
    assert_eq!(shop.outcome(file, options), json!([1, 0, []]));
    assert_eq!(shop.outcome(&format!("{file}\n"), options), json!([0, 1, []]));
}

#[test]
fn only_counted_records_are_called_duplicates() {
    let (shop, file) = (Shop::open(), "start,in,out\n2024-09-02,10,1\n2024-09-03,20,\n2024-09-04,30,3\n");
    for producer in ["", "--producer log"] {
        let with = |options: &str| format!("{options} {producer}");
        assert_eq!(shop.outcome(file, &with("--set usage_type=inptu --column quantity=in"))[0], 0);
        assert_eq!(shop.outcome(file, &with("--quantity input=in")), json!([3, 0, []]));
        assert_eq!(shop.outcome(file, &with("--quantity output=out --quantity input=in")), json!([2, 3, []]));
        assert!(shop.push(file, &with("--quantity input=out")).stderr.contains("PRODUCER_MISMATCH"));
    }
    assert!(shop.push(file, "--set usage_type=input --column quantity=in").stderr.contains("other --column"));
    assert_eq!(shop.counted("2024-09"), "input 120, output 8");

    let other = "start,in,out\n2024-10-02,10,1\n2024-10-03,20,2\n";
    assert_eq!(shop.outcome(other, "--set usage_type=input --column quantity=in"), json!([2, 0, []]));
    let refused = shop.push(other, "--set usage_type=output --column quantity=out");
    assert!(refused.code == 1 && refused.stderr.contains("nothing was sent"), "{}", refused.stderr);
}

#[test]
fn a_file_without_ids_counts_only_its_new_rows_after_it_has_grown_or_was_repaired() {
    let shop = Shop::open();
    let table = |rows: &[&str]| format!("usage_type,start,quantity\n{}\n", rows.join("\n"));
    let push = |rows: &[&str]| shop.outcome(&table(rows), "");
    let (first, second, third) = ("input,2024-09-02,1", "input,2024-09-03,20", "input,2024-09-04,300");

    assert_eq!(push(&[first, first, "inptu,2024-09-03,20"]), json!([2, 0, ["UNKNOWN_METER"]]));
    assert_eq!(push(&[first, first, second]), json!([1, 2, []]), "repaired");
    assert_eq!(push(&[third, first, second, first, first]), json!([2, 3, []]), "grown and sorted");
    assert_eq!(push(&[first, first, second]), json!([0, 3, []]), "an older copy");
    let saved_again = table(&[first, first, first, second, third]).replace('\n', "\r\n").replace(",20\r", ",20.0\r");
    assert_eq!(shop.outcome(&format!("\u{feff}{saved_again}"), ""), json!([0, 5, []]));
    assert_eq!(shop.counted("2024-09"), format!("input {}", 3 + 20 + 300));

    let edited = table(&[first, first, first, "input,2024-09-03,25", third]);
    let overlapping = table(&[third, "input,2024-09-05,4000"]);
    for file in [&edited, &overlapping, &table(&[first])] {
        let result = shop.push(file, "");
        assert!(result.code == 1 && result.stderr.contains("in common with earlier files"), "{}", result.stderr);
    }
    assert_eq!(shop.outcome(&overlapping, "--partial"), json!([1, 1, []]));
    assert_eq!(shop.outcome(&table(&[first]), "--producer other-host"), json!([1, 0, []]));
    assert_eq!(shop.counted("2024-09"), format!("input {}", 3 + 20 + 300 + 4_000 + 1));
}

/// Release 0.3.0 pushed every file without ids as `--by-line` does.
#[test]
fn lines_that_were_counted_by_number_are_not_counted_by_content() {
    let (shop, file) = (Shop::open(), "start,quantity\n2024-09-02,1\n2024-09-03,20\n");
    assert_eq!(shop.outcome(file, "--set usage_type=input --by-line"), json!([2, 0, []]));
    let push = |more: &str| shop.outcome(&format!("{file}{more}"), "--set usage_type=input");
    assert_eq!(push(""), json!([0, 2, []]));
    assert_eq!(push("2024-09-04,300\n"), json!([1, 2, []]));
    assert_eq!(push("2024-09-04,300\n2024-09-05,4000\n"), json!([1, 3, []]));
    let by_line = shop.push(&format!("{file}2024-09-04,300\n"), "--set usage_type=input --by-line");
    assert!(by_line.stderr.contains("counted by the content of its rows"), "{}", by_line.stderr);
    assert_eq!(shop.counted("2024-09"), "input 4321");
}

#[test]
fn a_restated_export_cannot_leave_a_moved_total_behind() {
    let shop = Shop::open();
    let (options, header) = ("--set usage_type=input --restate --producer export", "region,start,quantity");
    let restate = |rows: &str| shop.outcome(&format!("{header}\n{rows}"), options);
    assert_eq!(restate("eu,2024-09-05,1000\n"), json!([1, 0, []]));

    // To another region, also with another value, and to an earlier day.
    for moved in
        ["us,2024-09-05,1000\nus,2024-09-06,10\n", "us,2024-09-05,1100\n", "eu,2024-09-04,1000\neu,2024-09-06,1\n"]
    {
        let result = shop.push(&format!("{header}\n{moved}"), options);
        assert!(result.code == 1 && result.stderr.contains("region=eu"), "{moved}: {}", result.stderr);
    }
    assert_eq!(restate("eu,2024-09-05,0\nus,2024-09-05,1000\nus,2024-09-06,10\n"), json!([3, 0, []]));
    assert_eq!(restate("us,2024-09-07,10\n"), json!([1, 0, []]), "an export of one further day");
    let part = format!("{header}\neu,2024-09-07,3\n");
    assert_eq!(shop.outcome(&part, &format!("{options} --partial")), json!([1, 0, []]));
    assert_eq!(shop.counted("2024-09"), format!("input 3, input {}", 1_000 + 10 + 10));

    // Another customer's export may use the producer, but cannot take over a total.
    let other = "{ kind: Hierarchy, customer: other, catalogue: shop, cycles: { first: 2024-09, close: manual, zone: America/New_York } }";
    shop.server.good(&["apply", "-f", &shop.write("other.yaml", other)]);
    let push_other = |first: u32| {
        let rows = format!("account,service,start,quantity\nother,llm,2024-09-05,{first}\nother,llm,2024-09-08,10\n");
        let file = shop.write("other.csv", &rows);
        shop.server.ask(&Vec::from_iter(["usage", "push", "-f", &file].into_iter().chain(options.split(' ')))).code
    };
    assert_eq!([push_other(1_000), push_other(999)], [1, 0]);
}

#[test]
fn a_date_is_the_customers_day_in_a_push_and_in_a_simulation() {
    let (shop, file) = (Shop::open(), "id,usage_type,start,quantity\na,input,2024-09-30,100\nb,input,01.10.2024,200\n");
    let preview: Value = serde_json::from_str(&shop.push(file, "--dry-run").stdout).unwrap();
    assert_eq!([&preview["first"][1]["start"], &preview["first"][1]["cycle"]], ["2024-10-01T04:00:00Z", "2024-10"]);
    assert_eq!(shop.counted("2024-10"), "");
    assert_eq!(shop.outcome(file, "--zone UTC"), json!([2, 0, []]));
    assert_eq!([shop.counted("2024-09"), shop.counted("2024-10")], ["input 100", "input 200"]);

    let (documents, usage, account) =
        (shop.write("shop.yaml", DOCUMENTS), shop.write("u.csv", file), format!("account={CUSTOMER}"));
    let simulate = [
        "simulate",
        "-f",
        &documents,
        "--usage",
        &usage,
        "--set",
        &account,
        "--set",
        "service=llm",
        "--cycle",
        "2024-10",
    ];
    assert!(shop.server.good(&simulate).contains("payable 2.00 USD"));

    let ends_early = "id,usage_type,start,end,quantity\nc,input,2024-10-02,2024-10-02T01:00:00Z,1\n";
    assert_eq!(shop.outcome(ends_early, ""), json!([0, 0, ["UNREADABLE"]]));
}

#[test]
fn an_unmapped_attribute_stops_the_push() {
    let (shop, file) = (Shop::open(), "id,usage_type,start,quantity,Model,remark\na,input,2024-09-30,100,large,x\n");
    assert!(shop.push(file, "").stderr.contains("attributes.model=Model"));
    assert_eq!(shop.outcome(file, "--column attributes.model=model"), json!([1, 0, []]));
    assert!(shop.push(&file.replace("Model", "attributes"), "").stderr.contains("cannot be read as a whole"));
}

#[test]
fn a_row_whose_id_was_cut_off_counts_once() {
    let (shop, file) = (Shop::open(), "usage_type,start,quantity,id\ninput,2024-09-02,1,e-11\ninput,2024-09-03,20,e-1");
    assert_eq!(shop.outcome(file, ""), json!([1, 0, []]));
    assert_eq!(shop.outcome(&format!("{file}2\n"), ""), json!([1, 1, []]));
    assert_eq!(shop.counted("2024-09"), format!("input {}", 1 + 20));
}

#[test]
fn each_file_of_a_growing_folder_counts_once() {
    let shop = Shop::open();
    let folder = shop.folder.path().join("export");
    let push_with = |name: &str| {
        std::fs::create_dir_all(folder.join(name).parent().unwrap()).unwrap();
        std::fs::write(folder.join(name), PARQUET).unwrap();
        let (path, account) = (folder.display().to_string(), format!("account={CUSTOMER}"));
        let mapping = ["--set", &account, "--set", "service=llm", "--quantity", "input=uint8"];
        let result = shop.server.ask(&[&["usage", "push", "-o", "json", "-f", &path][..], &mapping].concat());
        let report: Value = serde_json::from_str(&result.stdout).unwrap_or_else(|_| panic!("{}", result.stderr));
        (json!([report["accepted"], report["duplicate"], report["refused"]]), result.stderr)
    };
    assert_eq!(push_with("start=2024-09-03/b.parquet").0, json!([1, 0, 0]));
    assert_eq!(push_with("_SUCCESS").0, json!([0, 1, 0]));
    assert_eq!(push_with("start=2024-09-02/b.parquet").0, json!([1, 1, 0]));
    assert_eq!(push_with("start=2024-09-03/a.parquet").0, json!([1, 2, 0]));
    let (counts, messages) = push_with("start=2124-09-03/a.parquet");
    assert_eq!(counts, json!([0, 3, 1]));
    assert!(messages.contains("line 5 is row 1 of start=2124-09-03/a.parquet"), "{messages}");
    assert_eq!(shop.counted("2024-09"), format!("input {}", 3 * 255));
}

#[test]
fn restated_rows_are_added_up_and_can_be_lowered() {
    let shop = Shop::open();
    let restate = |rows: &str, more: &str| {
        shop.outcome(
            &format!("start;amount\n{rows}"),
            &format!("--set usage_type=cost --set quantity=1 --restate --producer export --decimal-comma {more}"),
        )
    };
    assert_eq!(restate("2024-09-02;1.000,50\n2024-09-02;20\n2024-09-30;0\n", ""), json!([3, 0, []]));
    assert_eq!(restate("2024-09-02;1.000,50\n2024-09-02;#N/A\n2024-09-03;7\n", ""), json!([0, 0, ["UNREADABLE"]]));
    assert_eq!(restate("2024-09-02;900\n2024-09-30;0\n", ""), json!([0, 1, ["VERSION_CONFLICT"]]));
    assert_eq!(shop.counted("2024-09"), "cost 1020.5");
    assert_eq!(restate("2024-09-02;900\n", "--as-of now"), json!([1, 0, []]));
    assert_eq!(shop.counted("2024-09"), "cost 900");

    // A credit can precede its charge, and a mistyped year does not date the export.
    assert_eq!(restate("2024-10-01;-30\n2024-10-02;100\n2124-10-03;1\n", ""), json!([2, 0, ["TOO_FAR_AHEAD"]]));
    assert_eq!(restate("2024-10-01;-40\n2024-10-02;100\n2024-10-03;1\n", ""), json!([2, 1, []]));
    for slip in ["--restate --set region=eu", ""] {
        let options = format!("--set usage_type=cost --set quantity=1 --producer export {slip}");
        assert!(shop.push("start,amount\n2024-10-02,100\n", &options).stderr.contains("PRODUCER_MISMATCH"));
    }
    assert_eq!(shop.counted("2024-10"), format!("cost {}", 100 - 40 + 1));
}

#[test]
fn totals_that_may_lack_the_attributes_of_a_map_are_not_restated_with_them() {
    let shop = Shop::open();
    let options = |column: &str, producer: &str| {
        format!(
            "--set usage_type=input --set start=2024-09-02 --column quantity=uint8 --column attributes.model={column} --restate --producer {producer}"
        )
    };
    let push_parquet = |column: &str, producer: &str| {
        let (file, account) = (shop.folder.path().join("usage.parquet"), format!("account={CUSTOMER}"));
        std::fs::write(&file, PARQUET).unwrap();
        let (file, options) = (file.display().to_string(), options(column, producer));
        let fixed = ["usage", "push", "-f", &file, "--set", &account, "--set", "service=llm"];
        shop.server.ask(&Vec::from_iter(fixed.into_iter().chain(options.split(' '))))
    };

    // A CSV file leaves the mark that release 0.2.0 left for any file.
    assert_eq!(shop.outcome("uint8,model\n255,high\n", &options("model", "old")), json!([1, 0, []]));
    assert!(push_parquet("map_by_int.7", "old").stderr.contains("merged cells or a map"));
    assert_eq!(push_parquet("dictionary", "old").code, 0);
    for column in ["dictionary", "map_by_int.7"] {
        assert_eq!(push_parquet(column, "new").code, 0);
    }
    assert_eq!(shop.counted("2024-09"), format!("input {}", 2 * 255));
}

#[test]
fn opening_balances_with_one_name_are_not_taken_for_a_repetition() {
    let shop = Shop::open();
    let file = shop
        .write("open.csv", &format!("Customer,Name,Invoice,Amount\n{CUSTOMER},Beta,1,100\n{CUSTOMER},Beta,2,100\n"));
    let result = shop.server.ask(&["payers", "import", "-f", &file]);
    assert_eq!(result.stdout.trim(), "0 rows imported, 0 the same, 2 refused");
    assert!(result.stderr.contains("--column name="), "{}", result.stderr);
}

#[test]
fn a_customer_that_has_left_cannot_sign_up_again_unnoticed() {
    let shop = Shop::open();
    shop.server.good(&["customers", "create", "w", "--since", "2024-09-01", "--close", "manual"]);
    shop.server.good(&["customers", "end", "w", "--on", "2024-09-16"]);
    let again = shop.server.ask(&["customers", "create", "w", "--close", "manual"]);
    assert!(again.code == 1 && again.stderr.contains("has the end date 2024-09-16"), "{}", again.stderr);
}

#[test]
fn suggested_commands_can_be_pasted() {
    let shop = Shop::open();
    shop.push("usage_type,start,quantity\ninput,2024-09-30,100\n", "");
    let mut said = shop.server.ask(&["cycles", "close", "--customer", CUSTOMER, "--cycle", "2024-09"]).stderr;
    said += &shop.server.ask(&["bills", "list", "--customer", CUSTOMER]).stderr;
    said += &shop.server.ask(&["bills", "show", "--customer", CUSTOMER, "--cycle", "2024-09"]).stderr;
    said += &shop.server.ask(&["accounts", "list"]).stderr;
    let commands = Vec::from_iter(said.lines().filter_map(|line| line.strip_prefix("next: reckoner ")));
    assert_eq!(commands.len(), 4, "{said}");
    for command in commands {
        let mut shell = std::process::Command::new("sh");
        shell
            .envs(program().get_envs().filter_map(|(name, value)| Some((name, value?))))
            .env("RECKONER_ENDPOINT", &shop.server.address);
        let output = shell.args(["-c", &format!("\"$0\" {command}"), env!("CARGO_BIN_EXE_reckoner")]).output().unwrap();
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
fn settings_in_another_encoding_are_read_or_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let (path, text) = (folder.path().join("node.toml"), "\u{feff}console_name = \"Müller\"\n");
    let show = |bytes: Vec<u8>| {
        std::fs::write(&path, bytes).unwrap();
        super::run(&["config", "show", "--config", &path.display().to_string()])
    };
    assert!(show(text.encode_utf16().flat_map(u16::to_le_bytes).collect()).stdout.contains("Müller"));
    assert!(show(text.chars().skip(1).map(|letter| letter as u8).collect()).stderr.contains("line 1 is not UTF-8"));
}
