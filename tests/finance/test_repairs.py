"""Other readers of the usage archive, retractions and backfills. Tokens cost 0.01 up to 1,000, and then 0.005."""

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from typing import Any

import tools
from harness import wait_until
from price_list import Document, customer
from shop import ShopTest

METERS: dict[str, Document] = {
    "tokens": {"attributes": ["model"]},
    "requests": {"aggregation": "count"},
    "calls": {"each_record": {"minimum": "30", "step": "6"}},
    "spend": {"of": "amount"},
    "hours": {"spread": "time", "bucket": "day"},
    "users": {"aggregation": "unique", "of": "quantity"},
}
NEW_METERS: dict[str, Document] = {
    "images": {"attributes": ["model", "size"], "scale": 0},
    "copy": {},
    "rounded": {"each_record": {"minimum": "30"}},
    "prompts": {"aggregation": "count"},
    "people": {"aggregation": "unique", "of": "quantity"},
}
TENTH = "--meter tokens --from 2026-09-10 --to 2026-09-11"
IMAGES = "backfill --meter images --from-meter tokens --quantity images"


def catalogue(effective: str, meters: dict[str, Document]) -> Document:
    prices: dict[str, Document] = {"tokens": {"price": "tokens"}, "images": {"rate": "0.04"}}
    tiers = [{"up_to": "1000", "rate": "0.01"}, {"rate": "0.005"}]
    return {
        "kind": "Catalogue",
        "name": "shop",
        "currency": "EUR",
        "effective": effective,
        "meters": [{"id": name, "service": "llm", "usage_type": name} | fields for name, fields in meters.items()],
        "skus": [
            {"id": name, "match": {"usage_type": name}, "unit": name} | prices.get(name, {"rate": "1"})
            for name in meters
        ],
        "prices": [{"id": "tokens", "model": "graduated", "tiers": tiers}],
    }


def record(name: str, quantity: object, day: str = "09-05", meter: str = "tokens", **fields: Any) -> Document:
    common = {"account": "lumen", "service": "llm", "usage_type": meter, "start": f"2026-{day}"}
    return common | ({"id": name} if name else {}) | {"quantity": str(quantity)} | fields


SEPTEMBER = [
    record("a", 600, properties={"user": "ann", "request": {"build": 40, "tags": ["x", None]}}),
    record("b", 900, "09-10", properties={"user": "bob", "request": {"build": 41}}),
    record("c", 500, "09-20", properties={"user": "ann"}),
]
OCTOBER = [
    record("d", 10, "10-01", attributes={"model": "o1"}, properties={"images": 2, "size": 512}),
    record("e", 10, "10-02", properties={"images": "3"}),
    record("f", 10, "10-03"),
]


class ArchiveTest(ShopTest):
    """The clock starts on 6 October 2026, and the customers' first cycle is September."""

    ids_bytes_max = 1 << 30

    def setUp(self) -> None:
        super().setUp()
        self.shop.configure(ids_bytes_max=self.ids_bytes_max)
        documents = [catalogue("2026-07", METERS), *(customer(name, "2026-09") for name in ("lumen", "mia", "idle"))]
        self.shop.open("\n---\n".join(json.dumps(document) for document in documents))
        self.shop.run("archive set archive")

    def push(self, *records: Document, flags: str = "", exit_code: int = 0) -> None:
        path = self.shop.write("usage.jsonl", "".join(json.dumps(line) + "\n" for line in records))
        self.shop.run(f"usage push -f {path} {flags}", (exit_code,))

    def usage(self, line: str, exit_code: int = 0) -> Any:
        return self.shop.json(f"usage {line}", (exit_code,))

    def rejection(self, line: str) -> str:
        done = self.shop.attempt(f"usage {line}")
        self.assertNotEqual(done.returncode, 0, done)
        return done.stderr

    def rows(self, flags: str, name: str = "lumen") -> Any:
        """Without further filters, this fails unless the rows add up to the counters."""
        return self.usage(f"records --customer {name} {flags}")["records"]

    def counted(self, meter: str, cycle: str = "2026-09", name: str = "lumen") -> list[str]:
        return [row["counted"] for row in self.rows(f"--meter {meter} --cycle {cycle}", name)]

    def bill(self, verb: str, cycle: str = "2026-09") -> list[str]:
        return [
            bill["payable"] for bill in self.shop.request(f"POST /v1/customers/lumen/cycles/{cycle}/{verb}")["bills"]
        ]

    def estimate(self, cycle: str) -> Decimal:
        bills = self.shop.request(f"GET /v1/customers/lumen/estimate?cycle={cycle}")["bills"]
        return sum((Decimal(bill["detail"]["payable"]) for bill in bills), Decimal(0))


class Readers(ArchiveTest):
    def test_duckdb_and_pyarrow_read_each_counted_record_once(self):
        parquet = tools.module("pyarrow.parquet")
        duckdb = tools.program("duckdb")
        self.push(*SEPTEMBER)
        self.push(SEPTEMBER[1], record("rejected", -5), exit_code=1)
        self.assertEqual(len(self.rows("--cycle 2026-09")), 3)

        rows = parquet.read_table(self.shop.folder / "archive").to_pylist()
        self.assertEqual(sum(row["counted"] for row in rows), 2000)
        found = {row["id"]: json.loads(row["properties"]) for row in rows}
        self.assertEqual((len(rows), found), (3, {sent["id"]: sent["properties"] for sent in SEPTEMBER}))

        query = (
            "select count(*), sum(counted)::int, sum((properties->>'$.request.build')::int) from 'archive/*/*.parquet'"
        )
        command = [duckdb, "-csv", "-noheader", "-c", query]
        text = subprocess.run(command, cwd=self.shop.folder, capture_output=True, text=True, check=True).stdout
        self.assertEqual(text.split(), ["3,2000,81"])


class Retract(ArchiveTest):
    def test_a_day_that_is_retracted_twice_gives_one_correction(self):
        self.push(*SEPTEMBER, record("m", 70, "09-10", account="mia"))
        self.assertEqual(self.bill("close"), ["15.00"])  # 1,000 × 0.01 + 1,000 × 0.005
        self.push(record("d", 200))
        self.assertEqual(self.bill("issue"), ["1.00"])

        totals = [
            (total["customer"], total["quantity"], total["closed"])
            for total in self.usage(f"retract {TENTH}")["totals"]
        ]
        self.assertEqual(totals, [("lumen", "-900", True), ("mia", "-70", False)])
        self.assertEqual(len(self.counted("tokens")), 4)
        self.assertEqual([self.usage(f"retract {TENTH} --apply")["records"] for _ in range(2)], [2, 0])
        self.assertEqual(self.bill("issue"), ["-4.50"])  # 900 × 0.005
        self.assertEqual(self.counted("tokens"), ["600", "900", "500", "200", "-900"])
        self.assertEqual(self.counted("tokens", name="mia"), ["70", "-70"])
        [group] = self.usage("records --customer lumen --cycle 2026-09 --where request.build=41 --by user")["groups"]
        self.assertEqual((group["values"], group["counted"]), (["bob"], "0"))

    def test_each_kind_of_record_has_an_opposite(self):
        self.push(
            *(record(f"r{size}", size, meter="requests") for size in (0, 7)),
            *(record(f"c{seconds}", seconds, meter="calls") for seconds in (0, 1, 61)),
            record("s", 0, meter="spend", amount="2.5"),
        )
        self.push(record("", 40, attributes={"model": "o1"}), flags="--producer numbered")
        self.push(record("undo", -1, meter="requests", corrects="r7"))
        self.usage("retract --customer lumen --cycle 2026-09 --apply")
        self.assertEqual(self.counted("requests"), ["1", "1", "-1", "1", "-1", "-1"])
        self.assertEqual(self.counted("calls"), ["0", "30", "66", "-66", "-30", "0"])
        self.assertEqual(self.counted("spend"), ["2.5", "-2.5"])
        self.assertEqual(self.counted("tokens"), ["40", "-40"])
        self.assertEqual(self.usage("retract --producer usage-retract --apply")["records"], 0)

    def test_corrections_outside_the_filter_go_first(self):
        self.push(SEPTEMBER[1])
        self.push(record("less", -800, "09-12", corrects="b"))
        self.push(record("more", 50, "10-01", corrects="b"))
        self.usage(f"retract {TENTH} --where request.build=41 --apply")
        retractions = self.rows("--from 2026-09-01 --producer usage-retract")
        found = [(row["corrects"], row["counted"], row["cycle"]) for row in retractions]
        self.assertEqual(found, [("b", "-50", "2026-09"), ("b", "800", "2026-09"), ("b", "-900", "2026-09")])

    def test_a_repeated_repair_keeps_the_true_records(self):
        self.push(*(record(f"q{number}", 1_000_000, "09-10") for number in range(5)))
        for _ in range(2):
            self.usage(f"retract {TENTH} --producer usage-push --apply")
            self.push(*(record(f"true-{number}", 100, "09-10") for number in range(5)))
            self.assertEqual(self.estimate("2026-09"), 5)  # 5 × 100 × 0.01
        self.usage(f"retract {TENTH} --producer usage-push --include-newer --apply")
        self.assertEqual(self.estimate("2026-09"), 0)

    def test_a_repeated_repair_keeps_the_true_records_of_customers_without_bad_ones(self):
        for flags in (TENTH, "--cycle 2026-09 --where build=41"):
            name, build = str(len(flags)), {"build": 41, "note": "x" * 4070}
            self.push(record(f"bad{name}", 10, "09-10" if flags == TENTH else "09-12", properties=build))
            for _ in range(2):
                self.usage(f"retract {flags} --apply")
                day, build = ("09-10", {}) if flags == TENTH else ("09-12", {"build": 41})
                self.push(*(record(name, 5, day, account=account, properties=build) for account in ("lumen", "mia")))
        self.assertEqual(self.counted("tokens"), ["10", "-10", "5"] * 2)
        self.assertEqual(self.counted("tokens", name="mia"), ["5", "5"])

    def test_another_retraction_does_not_hide_newer_records(self):
        self.push(SEPTEMBER[1])
        self.usage("retract --id b --apply")
        self.push(record("bad", 99, "09-10"))
        self.usage(f"retract {TENTH} --apply")
        self.assertEqual(self.estimate("2026-09"), 0)

    def test_an_event_of_several_meters_is_retracted_by_its_id(self):
        self.push(record("r/tokens", 5), record("r/calls", 30, meter="calls"), record("r/other", 7), record("r2", 1))
        self.assertEqual(self.usage("retract --id r --apply")["records"], 2)
        self.assertEqual(self.estimate("2026-09"), Decimal("0.08"))

    def test_a_gap_in_the_archive_is_named(self):
        self.push(*SEPTEMBER)
        self.shop.run("archive stop")
        self.push(record("less", -4, corrects="b"))
        self.shop.run("archive set archive")
        for flags in ("--id b", "--from 2026-09-25 --to 2026-09-26"):
            [warning] = self.usage(f"retract {flags}", 2)["warnings"]
            self.assertIn("lacks records of tokens for customer 'lumen' in 2026-09", warning)

    def test_concurrent_and_overlapping_runs_count_once(self):
        self.push(*(record(f"r{number}", 1, f"09-{10 + number % 2}") for number in range(1200)), record("kept", 300))
        self.usage("retract --id r0 --apply")
        with ThreadPoolExecutor() as pool:
            runs = pool.map(self.usage, [f"retract --from 2026-09-{day} --apply" for day in (10, 10, 11)])
        self.assertEqual(sum(run["records"] for run in runs), 1199)
        self.assertEqual(self.estimate("2026-09"), 3)

    def test_nothing_is_sent_if_anything_is_rejected(self):
        self.push(*SEPTEMBER, record("job", 4, "09-06", "hours", end="2026-09-08", account="mia"))
        self.push(record("u", "ann", "09-07", "users", account="mia"))
        self.push(record("", 5, "09-08", account="mia"), flags="--restate --producer export")
        for flags, text in {
            "--from 2026-09-05 --to 2026-09-07": "meter hours spreads",
            "--from 2026-09-07 --to 2026-09-08": "meter users is a `unique` meter",
            "--meter tokens --cycle 2026-09": "restated total",
            "--meter token --cycle 2026-09": "no meter 'token'",
            "--meter tokens": "--all",
            "--customer lumen --where user=": "--all",
            "--customer lumen --id=": "--id",
            "--where user!=ann": "only equality",
        }.items():
            self.assertIn(text, self.rejection(f"retract {flags} --apply"), flags)
        self.shop.run("archive stop")
        self.assertIn("not recording", self.rejection("retract --id a --apply"))
        self.assertEqual(self.counted("tokens"), ["600", "900", "500"])


class ExpiredIds(ArchiveTest):
    """Only ids that have left the memory expire."""

    ids_bytes_max = 8192

    def test_a_later_run_counts_only_what_is_left(self):
        self.push(record("a", 600), *(record(f"r{number}", 1, "09-10") for number in range(1000)))
        self.usage(f"retract {TENTH} --apply")
        self.shop.set_clock("2026-11-20T09:00:00")
        # A quantity below zero is rejected in any case, so the probe never counts.
        probe = f"usage push --producer usage-retract -f {self.shop.write('old.jsonl', json.dumps(record('x', -1)))}"
        wait_until("the ids have expired", lambda: "ID_TOO_OLD" in self.shop.attempt(probe).stderr)

        runs = [self.usage("retract --from 2026-09-01 --to 2026-09-11 --apply")["records"] for _ in range(2)]
        self.assertEqual((runs, self.estimate("2026-09")), ([1, 0], 0))


class Backfill(ArchiveTest):
    def add_meters(self, effective: str = "2026-10") -> None:
        self.shop.run(f"apply -f {self.shop.write('new.yaml', json.dumps(catalogue(effective, METERS | NEW_METERS)))}")

    def test_a_meter_that_is_backfilled_twice_charges_once(self):
        self.push(*OCTOBER)
        self.assertIn("no meter 'images'", self.rejection(IMAGES))
        self.add_meters()
        preview = self.usage(f"{IMAGES} --cycle 2026-10")
        self.assertEqual((preview["totals"][0]["quantity"], preview["skipped"]), ("5", {"no_value": 1}))
        self.assertEqual(self.estimate("2026-10"), Decimal("0.30"))
        self.assertEqual([self.usage(f"{IMAGES} --cycle 2026-10 --apply")["records"] for _ in range(2)], [2, 0])
        self.assertEqual(self.estimate("2026-10"), Decimal("0.50"))  # 30 × 0.01 + 5 × 0.04
        first = self.rows("--meter images")[0]
        self.assertEqual({pair["name"]: pair["value"] for pair in first["attributes"]}, {"model": "o1", "size": "512"})

    def test_values_that_are_no_quantity_are_reported(self):
        values: list[object] = [4, "many", True, [1], {"n": 1}, -1, 0.5, "1,000", None, ""]
        self.push(*(record(f"v{at}", 1, "10-01", properties={"images": value}) for at, value in enumerate(values)))
        self.add_meters()
        report = self.usage(f"{IMAGES} --apply", 1)
        self.assertEqual((report["failed"], report["skipped"]), (7, {"no_value": 2}))
        self.assertIn("'v1'", report["problems"][0])
        self.assertEqual(self.counted("images", "2026-10"), ["4"])

    def test_retracted_records_and_those_of_the_sender_are_skipped(self):
        self.push(*OCTOBER, record("m", 1, "10-05", account="mia", properties={"images": 9}))
        self.add_meters()
        self.push(record("g", 10, "10-04", properties={"images": 7}), record("g-images", 7, "10-04", "images"))
        self.push(record("trial", 1, "10-01", "images"))
        self.usage("retract --where id=d --where id=trial --apply")
        self.assertEqual(self.usage(f"{IMAGES} --apply")["skipped"], {"retracted": 1, "already_sent": 1, "no_value": 1})
        self.assertEqual(self.counted("images", "2026-10"), ["7", "1", "-1", "3"])
        self.assertEqual(self.counted("images", "2026-10", "mia"), ["9"])

    def test_corrections_and_other_kinds_of_meter(self):
        self.push(*(record(name, 10, "10-01", properties={"images": 1, "user": name[0]}) for name in ("a1", "a2", "b")))
        self.push(record("fix", -4, "10-03", corrects="b", properties={"images": 1}))
        self.add_meters()
        for flags in ("copy --quantity quantity", "images --quantity images", "prompts", "people --quantity user"):
            self.usage(f"backfill --from-meter tokens --from 2026-10-01 --to 2026-10-02 --apply --meter {flags}")
        self.assertEqual(self.counted("copy", "2026-10"), ["10", "10", "10", "-4"])
        # 26 tokens × 0.01 + 26 copies + 3 images × 0.04 + 3 prompts + 2 people
        self.assertEqual(self.estimate("2026-10"), Decimal("31.38"))

    def test_a_corrected_record_is_not_counted_in_parts(self):
        self.push(*(record(name, 20, "10-01", properties={"images": 3}) for name in ("kept", "less", "gone")))
        self.push(record("l", -1, "10-01", corrects="less"), record("g", -20, "10-01", corrects="gone"))
        self.add_meters()
        self.assertEqual(self.usage(f"{IMAGES} --apply")["skipped"], {"cancelled": 2, "correction": 1})
        self.assertEqual(self.counted("images", "2026-10"), ["3", "3"])
        [problem] = self.usage("backfill --meter rounded --from-meter tokens --quantity quantity --apply", 1)[
            "problems"
        ]
        self.assertIn("'less'", problem)
        self.assertEqual(self.counted("rounded", "2026-10"), ["30"])
        self.usage("backfill --meter copy --from-meter tokens --quantity imgaes --id kept", 1)

    def test_a_closed_cycle_goes_only_to_a_file(self):
        self.push(record("old", 1, attributes={"model": "o1"}, properties={"images": 7}))
        self.bill("close")
        self.add_meters("2026-11")
        self.assertEqual(self.usage(f"{IMAGES} --cycle 2026-09 --apply", 1)["skipped"], {"closed_cycle": 1})
        self.push(*OCTOBER)
        self.assertEqual(self.usage(f"{IMAGES} --cycle 2026-10 --apply", 1)["skipped"], {"before_meter": 3})
        documents = [catalogue("2026-07", METERS | NEW_METERS), customer("lumen", "2026-09")]
        path = self.shop.write("what-if.yaml", "\n---\n".join(json.dumps(document) for document in documents))
        for name in ("past.csv", "past.jsonl"):
            self.usage(f"{IMAGES} --cycle 2026-09 --out {name}")
            self.assertIn("payable 0.28", self.shop.run(f"simulate -f {path} --usage {name} --cycle 2026-09"))
