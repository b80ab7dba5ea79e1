"""Look-ups in the usage archive, and the records behind bills. Tokens cost 0.01 up to 1,000, and then 0.005."""

import csv
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

import tools
from harness import wait_until
from price_list import Document, customer
from shop import Shop

LUMEN = "/v1/customers/lumen"
SIZES = {"minimum": "30", "step": "6", "sizes": [{"id": "short", "up_to": "31"}, {"id": "long"}]}
METERS: dict[str, Document] = {
    "tokens": {"attributes": ["model"], "bucket": "day"},
    "calls": {"each_record": SIZES},
    "hours": {"spread": "time", "bucket": "day"},
    "users": {"aggregation": "unique", "of": "quantity"},
    "secret": {"archive": False},
    "energy": {"signed": True},
}
TIERS = [{"up_to": "1000", "rate": "0.01"}, {"rate": "0.005"}]
CATALOGUE = {
    "kind": "Catalogue",
    "name": "shop",
    "currency": "EUR",
    "effective": "2026-07",
    "meters": [{"id": name, "service": "llm", "usage_type": name} | fields for name, fields in METERS.items()],
    "skus": [
        {"id": "tokens", "match": {"usage_type": "tokens"}, "unit": "tokens", "price": "tokens"},
        {"id": "calls", "match": {"usage_type": "calls"}, "unit": "minutes", "convert": {"divide": "60"}, "rate": "1"},
        *({"id": name, "match": {"usage_type": name}, "unit": name, "rate": "1"} for name in list(METERS)[2:]),
    ],
    "prices": [{"id": "tokens", "model": "graduated", "tiers": TIERS}],
}


class DrillDown(unittest.TestCase):
    """The clock starts on 6 October 2026, and the first cycle of `lumen` is September."""

    def open(self, *documents: Document, has_archive: bool = True, prices: Any = None, **fields: Any) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop = Shop(Path(os.environ["RECKONER_BINARY"]), folder)
        self.enterContext(self.shop)
        catalogue = CATALOGUE | ({"prices": prices} if prices else {})
        documents = (catalogue, customer("lumen", "2026-09") | fields, *documents)
        self.shop.open("\n---\n".join(json.dumps(document) for document in documents))
        if has_archive:
            self.shop.run("archive set archive")

    def use(self, name: str, quantity: object, meter: str = "tokens", **fields: Any) -> None:
        record = {"id": name, "account": "lumen", "service": "llm", "usage_type": meter, "start": "2026-09-05"}
        line = json.dumps(record | {"quantity": str(quantity)} | fields)
        self.shop.run(f"usage push -f {self.shop.write('usage.jsonl', line)}")

    def use_september(self) -> None:
        self.use("a", 600, properties={"user": "ann", "request": {"build": 40}})
        self.use("b", 900, start="2026-09-10", properties={"user": "bob", "request": {"build": 41}})
        self.use("c", 500, start="2026-09-20", properties={"user": "ann"})

    def bill(self, verb: str = "close", name: str = "lumen") -> list[str]:
        """Returns the payable of each new bill."""
        bills = self.shop.request(f"POST /v1/customers/{name}/cycles/2026-09/{verb}")["bills"]
        return [bill["payable"] for bill in bills]

    def lines(self, flags: str, exit_code: int = 0, name: str = "lumen") -> list[str]:
        text = self.shop.run(f"usage records --customer {name} {flags}", (exit_code,))
        return [" ".join(line.split()) for line in text.splitlines()]

    def reply(self, flags: str, exit_code: int = 0, name: str = "lumen") -> Any:
        return self.shop.json(f"usage records --customer {name} {flags}", (exit_code,))

    def ids(self, flags: str, exit_code: int = 0, name: str = "lumen") -> str:
        return " ".join(record["id"] for record in self.reply(flags, exit_code, name)["records"])

    def rejection(self, flags: str) -> str:
        done = self.shop.attempt(f"usage records --customer lumen {flags}")
        self.assertEqual(done.returncode, 1, done)
        return done.stderr

    def test_each_line_leads_to_its_records_and_late_usage_to_its_own_bill(self):
        self.open()
        self.use_september()
        self.assertEqual(self.lines("")[-1], "3 records add up to 2000, as in the counters")
        self.assertEqual(self.bill(), ["15.00"])  # 1,000 × 0.01 + 1,000 × 0.005
        self.use("d", 200, properties={"user": "bob"})
        self.assertEqual(self.bill("issue"), ["1.00"])
        for line in (1, 2):
            summary = f"3 records add up to 2000, as on the bill; line {line} charges 1000 of them"
            table = ["USER RECORDS COUNTED", "ann 2 1100", "bob 1 900", summary]
            self.assertEqual(self.lines(f"--bill lumen-0001 --line {line} --by user"), table)
        self.assertEqual(self.ids("--bill lumen-0002"), "d")
        self.assertEqual(self.lines("--cycle 2026-09")[-1], "4 records add up to 2200, as in the counters")

        # The replacement of the first bill has its records, and the usage that is not billed yet.
        self.use("e", 100)
        self.shop.run("bills void --customer lumen --bill lumen-0001 --reason address --confirm")
        self.assertEqual([self.ids(f"--bill lumen-000{number}") for number in (1, 2, 4)], ["a b c", "d", "a b c e"])
        self.assertIn("voided", self.reply("--bill lumen-0001")["warnings"][0])
        self.assertIn("see those of bill lumen-0001", self.rejection("--bill lumen-0003"))

        # The bills of an old cycle are read from disk.
        self.shop.set_clock("2027-03-06T09:00:00")
        for cycle in ("2026-10", "2026-11", "2026-12", "2027-01"):
            self.shop.run(f"cycles close --customer lumen --cycle {cycle}")
        self.assertEqual([self.ids(f"--bill lumen-000{number}") for number in (2, 4)], ["d", "a b c e"])
        self.assertEqual(self.ids("--cycle 2026-09"), "a b c d e")

    def test_filters_pages_and_formats(self):
        self.open()
        self.use_september()
        self.use("=f", 7, start="2026-10-01", attributes={"model": "o1"}, properties={"n": 10**25 + 1, "t": "\x1b[2J"})
        for flags, ids in {
            "--cycle 2026-09 --id b": "b",
            "--from 2026-09-10 --to 2026-09-20": "b",
            "--from 2026-09-11": "c =f",
            "--where user=ann": "a c",
            "--where request.build=41.0 --where request.build=40": "a b",
            "--where model=o1 --meter tokens": "=f",
            "--cycle 2026-03": "",
            "--limit 2": "a b",
        }.items():
            self.assertEqual(self.ids(flags), ids, flags)

        pages, token = [], ""
        while not pages or token:
            page = self.shop.request(f"GET {LUMEN}/records?page_size=3&page_token={token}")
            pages.append(page["records"])
            token = page["next_page_token"]
            self.use(f"new-{len(pages)}", 1)
        self.assertEqual([[record["id"] for record in page] for page in pages], [["a", "b", "c"], ["=f"]])
        self.assertEqual(pages[1][0]["properties"], {"n": 10**25 + 1, "t": "\x1b[2J"})
        [printed] = self.reply("--id =f")["records"]
        self.assertEqual(printed, pages[1][0])

        [row] = csv.DictReader(self.shop.run("usage records --customer lumen --cycle 2026-10 --csv").splitlines())
        self.assertEqual((row["id"], json.loads(row["properties"])["n"]), ("'=f", 10**25 + 1))
        self.assertEqual(self.lines("--cycle 2026-10 --by t")[1], "[2J 1 7")
        self.assertIn("no meter 'token'", self.rejection("--meter token"))

        for flags, status in {"reader --customer lumen": 200, "reader --customer other": 404, "producer": 403}.items():
            secret = self.shop.json(f"token create t{status} --role {flags}")["text"]
            self.assertEqual(self.shop.call(f"GET {LUMEN}/records", secret)[0], status)

    def test_duckdb_reads_the_files_as_they_lie(self):
        duckdb = tools.program("duckdb")
        self.open()
        self.use_september()
        self.assertEqual(self.ids(""), "a b c")
        query = """select properties->>'user', sum(counted)::int, max(properties->>'$.request.build'), min(cycle),
            epoch(min(start))::bigint from 'archive/*/*.parquet' group by 1 order by 1"""
        command = [duckdb, "-csv", "-noheader", "-c", query]
        text = subprocess.run(command, cwd=self.shop.folder, capture_output=True, text=True, check=True).stdout
        self.assertEqual(text.split(), ["ann,1100,40,2026-09,1788566400", "bob,900,41,2026-09,1788998400"])

    def test_an_archive_that_began_after_an_interim_bill(self):
        self.open(has_archive=False)
        self.use("early", 100)
        self.assertIn("archive set", self.rejection(""))
        self.shop.run("archive set archive")
        self.use("a", 600)
        self.bill("issue")
        self.use("b", 900)
        self.bill("issue")
        self.use("c", 500)
        self.use("undo", -900, corrects="b")
        self.bill()

        first = self.reply("--bill lumen-0001", 2)
        summary = "1 record adds up to 600, but the bill has 700 from 2 records, a difference of 100"
        self.assertEqual(([record["id"] for record in first["records"]], first["summary"]), (["a"], [summary]))
        self.assertIn("began after", first["warnings"][0])
        self.assertEqual([self.ids(f"--bill lumen-000{number}") for number in (2, 3)], ["b", "c undo"])
        self.assertEqual(self.ids("--cycle 2026-09", 2), "a b c undo")

    def test_meters_of_each_kind(self):
        fee = {"id": "support", "mechanism": "custom_line", "amount": "5"}
        self.open({"kind": "Contract", "customer": "lumen", "effective": "2026-09", "clauses": [fee]})
        for seconds in (1, 31, 61):
            self.use(f"call-{seconds}", seconds, "calls")
        self.use("job", 4, "hours", start="2026-09-28", end="2026-10-02")
        self.use("ann", "ann", "users")
        self.use("hidden", 3, "secret")
        self.use("sold", -8, "energy")
        self.bill()

        calls = self.reply("--bill lumen-0001 --meter calls")["records"]
        self.assertEqual(
            [(call["quantity"], call["counted"]) for call in calls], [("1", "30"), ("31", "36"), ("61", "66")]
        )
        # Lines are sorted by SKU, and `long` is before `short`.
        self.assertEqual(
            [self.ids(f"--bill lumen-0001 --line {line}") for line in (1, 2)], ["call-61", "call-1 call-31"]
        )
        summary = "2 records add up to 66, as on the bill; they are billed as 1.1 minutes, of which line 2 charges 1.1"
        self.assertEqual(self.lines("--bill lumen-0001 --line 2")[-1], summary)

        whole = self.reply("--bill lumen-0001", 2)
        expected = [
            "calls: 3 records add up to 132, as on the bill",
            "energy: 1 record adds up to -8, as on the bill",
            "hours: 3 records add up to 3, as on the bill",
            "secret: 0 records add up to 0, but the bill has 3 from 1 record, a difference of 3",
            "users: 1 record, as on the bill; the records of a `unique` meter are not added up",
        ]
        self.assertEqual(whole["summary"], expected)
        self.assertIn("`archive: false`", whole["warnings"][0])
        self.assertIn("line 7 is a fee line", self.rejection("--bill lumen-0001 --line 7"))
        self.assertIn("no line 99", self.rejection("--bill lumen-0001 --line 99"))

        # The signed counter goes from -8 to 3, and all calls of one size are taken back.
        self.use("bought", 11, "energy")
        self.use("undo", -61, "calls", corrects="call-61")
        self.bill("issue")
        self.assertEqual(self.ids("--bill lumen-0002"), "bought undo")

    def test_a_price_that_changes_in_mid_cycle_divides_the_same_records(self):
        price = {
            "id": "tokens",
            "model": "per_unit",
            "rate": "0.01",
            "changes": [{"from": "2026-09-15", "rate": "0.02"}],
        }
        self.open(prices=[price])
        self.use_september()
        self.assertEqual(self.bill(), ["25.00"])  # 1,500 × 0.01 + 500 × 0.02
        for line, charged in ((1, 1500), (2, 500)):
            summary = f"3 records add up to 2000, as on the bill; line {line} charges {charged} of them"
            self.assertEqual(self.lines(f"--bill lumen-0001 --line {line}")[-1], summary)

    def test_payers_and_a_calendar_of_the_customers_own(self):
        cycles = {"first": "2026-09", "close": "manual", "day": 3, "zone": "Asia/Tokyo"}
        accounts = [{"id": "lumen-eu", "payer": "lumen-eu"}, {"id": "lumen-lab", "payer": "lumen"}]
        self.open(cycles=cycles, payers=["lumen", "lumen-eu"], accounts=accounts)
        self.use("a", 600, start="2026-10-02T14:59:59Z")
        self.use("next", 1, start="2026-10-02T15:00:00Z")
        self.use("b", 900, account="lumen-lab")
        self.use("c", 500, account="lumen-eu")
        self.bill()
        self.assertEqual(self.ids("--bill lumen-0001"), "a b")
        self.assertEqual(self.ids("--bill lumen-0001 --line 1"), "a")
        self.assertEqual(self.ids("--bill lumen-0001 --account lumen-lab"), "b")
        self.assertEqual(self.ids("--bill lumen-eu-0001"), "c")
        self.assertEqual(self.ids("--from 2026-10-02 --to 2026-10-03"), "a")

    def test_imported_customers(self):
        self.open()
        self.shop.sign_up("mia")
        self.use("a", 600, account="mia")
        self.assertEqual(self.ids("", name="mia"), "a")
        self.shop.run("cycles close --all --cycle 2026-09")
        self.use("d", 200, account="mia")
        self.assertEqual(self.ids("--bill mia-0001 --line 1", name="mia"), "a")
        self.assertEqual(self.ids("--cycle 2026-09", name="mia"), "a d")
        self.shop.set_clock("2026-11-06T09:00:00")
        self.shop.run("cycles close --all --cycle 2026-10")
        wait_until("the correction is issued", lambda: "correction" in self.shop.run("bills list --customer mia"))
        bills = self.shop.json("bills list --customer mia --cycle 2026-09")["bills"]
        self.assertEqual(sorted(self.ids(f"--bill {bill['number']}", name="mia") for bill in bills), ["a", "d"])
