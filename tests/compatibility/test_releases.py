"""The data of every release opens whole under this binary. RECKONER_BINARY names it; `cargo test` runs this file."""

import json
import os
import re
import tarfile
import tempfile
import unittest
from pathlib import Path

import scenario
from harness import RELEASES, ROOT, Installation, wait_until
from interfaces import breaks

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))

# A position in the log moves with every start. The body of an estimate names the current machine version.
VOLATILE = {"position", "positions"}
VOLATILE_IN_ESTIMATES = {"body", "body_hash"}


def without_untaxed(estimate):
    """An estimate less the lines that state a tax of nothing, which no release printed."""
    lines = [line for line in estimate["lines"] if (line["kind"], line["amount"]) != ("tax", "0")]
    return estimate | {"lines": lines}


def differences(recorded, found, path=""):
    """Where an answer lacks or changes something that was recorded. It may have further keys."""
    if isinstance(recorded, dict) and isinstance(found, dict):
        if found.get("status") == "estimate" and "lines" in found:
            found = without_untaxed(found)
        skipped = VOLATILE | (VOLATILE_IN_ESTIMATES if recorded.get("status") == "estimate" else set())
        for key in recorded.keys() - skipped:
            yield from differences(recorded[key], found.get(key, "<missing>"), f"{path}.{key}")
    elif isinstance(recorded, list) and isinstance(found, list) and len(recorded) == len(found):
        for at, (one, other) in enumerate(zip(recorded, found, strict=True)):
            yield from differences(one, other, f"{path}[{at}]")
    elif recorded != found and not path.endswith(".detail"):
        yield f"{path}: recorded {recorded!r:.300}, found {found!r:.300}"


def text_of(page):
    """The words and figures of a printed bill, without its markup and style."""
    return re.sub(r"<style>.*?</style>|<[^>]*>", " ", page, flags=re.DOTALL).split()


class Release:
    """The tests of one release's fixtures."""

    name = ""
    maxDiff = None

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        with tarfile.open(RELEASES / self.name / "stored.tar.xz") as tar:
            tar.extractall(self.folder, filter="data")
        self.manifest = json.loads((self.folder / "manifest.json").read_text())
        self.tokens = self.manifest["tokens"]
        self.reckoner = self.enterContext(Installation(BINARY, self.folder))
        self.reckoner.set_clock(self.manifest["now"])

    def serve(self, data_dir, now=None):
        """Starts a node, in place of one that runs."""
        for node in list(self.reckoner.processes):
            self.reckoner.stop(node)
        if now:
            self.reckoner.set_clock(now)
        self.data_dir = data_dir
        self.reckoner.serve(data_dir)

    def test_exported_bills_verify(self):
        for archive in (RELEASES / self.name).glob("exported*.tar.xz"):
            with tarfile.open(archive) as tar:
                tar.extractall(self.folder / "exported", filter="data")
        files = list((self.folder / "exported").rglob("*.json"))
        self.assertGreater(len(files), 30)
        for file in files:
            with self.subTest(file.name):
                self.assertTrue(self.reckoner.json(f"bills verify {file}")["equal"])

    def test_the_data_directory_opens_and_goes_on(self):
        self.serve("data")
        for query, recorded in self.manifest["answers"].items():
            with self.subTest(query):
                found = scenario.answer(self.reckoner, query, self.tokens["admin"])
                self.assertEqual(list(differences(recorded, found)), [])
        self.check_bills()
        self.check_tokens()
        self.resend(sorted(self.folder.glob("*.csv")))
        _, verdicts = self.reckoner.call("POST /v1/events", self.tokens["meter"], self.manifest["event"])
        self.assertEqual(verdicts["counts"], {"duplicate": 1})
        self.go_on(has_tail=True)

        # The directory now has records of both releases.
        wait_until("the format is raised", lambda: self.reckoner.metric("reckoner_storage_format")[0] > 1)
        self.reckoner.run("cluster backup --to mixed")
        self.serve("data")
        self.assertEqual(self.payable("plain-1", "2025-07"), "76.80")

    def test_the_backup_restores_and_goes_on(self):
        self.reckoner.run("cluster backup verify backup")
        self.reckoner.run("node restore --from backup --data-dir restored")
        # The released program must reject this directory, and not take it for a damaged one of its own.
        self.assertGreater(json.loads((self.folder / "restored/identity.json").read_text())["format"], 1)
        self.serve("restored")
        self.check_bills()
        self.check_tokens()
        self.resend(file for file in sorted(self.folder.glob("*.csv")) if file.name != "tail.csv")
        self.go_on(has_tail=False)

    def test_a_directory_that_the_release_restored_opens(self):
        self.serve("data-restored")
        self.check_tokens()
        self.go_on(has_tail=False)

    def check_bills(self):
        """Every bill is there with the same bytes, verifies from the node's state, and prints the same."""
        for file in (self.folder / "exported").glob("*.json"):
            recorded = json.loads(file.read_text())
            with self.subTest(file.name):
                self.assertEqual(self.verified(recorded["customer"], recorded["cycle"]), recorded["bills"])
        for file in (self.folder / "printed").iterdir():
            customer, number = file.stem.split(".")
            self.reckoner.run(f"bills print --customer {customer} --bill {number} --out again.html")
            with self.subTest(file.name):
                self.assertEqual(text_of((self.folder / "again.html").read_text()), text_of(file.read_text()))

    def verified(self, customer, cycle):
        self.reckoner.run(f"bills export --customer {customer} --cycle {cycle} --out again.json")
        self.reckoner.run("bills verify again.json")
        return json.loads((self.folder / "again.json").read_text())["bills"]

    def check_tokens(self):
        statuses = {name: self.reckoner.call("GET /v1/customers", token)[0] for name, token in self.tokens.items()}
        self.assertEqual(statuses, {"admin": 200, "meter": 403, "revoked": 401})

    def resend(self, files):
        files = list(files)
        self.assertGreater(len(files), 7)
        for file in files:
            report = self.reckoner.json(f"usage push -f {file.name}")
            self.assertEqual(report["duplicate"], len(file.read_text().splitlines()) - 1, file.name)

    def payable(self, customer, cycle):
        return self.reckoner.json(f"bills list --customer {customer} --cycle {cycle}")["bills"][-1]["payable"]

    def go_on(self, has_tail):
        """Refunds an old bill, corrects an archived month, and bills the open one."""
        # Of 365.00 with VAT in the price, 334 days were credited.
        self.reckoner.run("bills refund --customer unrefunded --bill unrefunded-0001 --amount 365 --reason goodwill")
        self.assertEqual(self.payable("unrefunded", "2025-01"), "-31.00")
        self.assertEqual(len(self.verified("unrefunded", "2025-01")), 2)

        # 100 GB more in the second tier: 5.00, and 20 % VAT.
        (self.folder / "more.txt").write_text(scenario.HEADER + "more,plain-1,net,bytes,eu,100,2025-01-21T00:00:00Z\n")
        self.reckoner.run("usage push -f more.txt --format csv")
        self.reckoner.run("bills issue --customer plain-1 --cycle 2025-01")
        self.assertEqual(self.payable("plain-1", "2025-01"), "6.00")
        self.verified("plain-1", "2025-01")

        self.serve(self.data_dir, "2025-08-06T09:00:00")
        self.reckoner.run("cycles close --all --cycle 2025-07")
        expected = {
            # (30 + 100 x 0.09 + 500 x 0.05) x 1.2, or with 200 GB in the second tier.
            "plain-1": "76.80" if has_tail else "58.80",
            # (30 + 40 x 0.09) x 1.2
            "plain-2": "40.32",
            # (900 x 0.10 + 100 x 0.09 + 40 x 0.05 + 100 x 0.50) x 0.9 x 1.2; the credit is used up.
            "acme": "163.08",
            # 365 x 1.1, without VAT.
            "abroad": "401.50",
        }
        self.assertEqual({customer: self.payable(customer, "2025-07") for customer in expected}, expected)
        for customer in ["plain-1", "plain-2", "acme", "abroad", "globex", "hooli"]:
            self.verified(customer, "2025-07")


class Comparisons(unittest.TestCase):
    def test_an_answer_may_gain_keys_but_not_lose_or_change_them(self):
        recorded = {"a": [{"b": "1"}], "position": 1}
        self.assertEqual(list(differences(recorded, {"a": [{"b": "1", "c": 2}], "position": 2})), [])
        for found in [{"a": [{"b": "2"}]}, {"a": [{}]}, {"a": []}, {}]:
            self.assertEqual(len(list(differences(recorded, found))), 1, found)

    def test_an_interface_may_grow_but_not_shrink_or_demand_more(self):
        released = {"command a", "command a --x", "command a requires --x"}
        self.assertEqual(breaks(released, {"command a", "command a --x", "command b", "command b requires --y"}), [])
        self.assertEqual(breaks(released, {"command a"}), ["removed or changed: command a --x"])
        self.assertEqual(
            breaks(released, released | {"command a requires --y"}), ["newly required: command a requires --y"]
        )


def load_tests(loader, tests, _pattern):
    releases = sorted(path.parent.name for path in RELEASES.glob("*/stored.tar.xz"))
    assert releases, "no fixtures were found"
    for name in releases:
        tests.addTests(
            loader.loadTestsFromTestCase(type(f"Release_{name}", (Release, unittest.TestCase), {"name": name}))
        )
    return tests
