"""The data of every release opens whole under this binary. RECKONER_BINARY names it; `cargo test` runs this file."""

import json
import os
import re
import shutil
import tempfile
import time
import unittest
from datetime import datetime, timedelta
from decimal import Decimal
from pathlib import Path

import operations
import scenario
import self_serve
import storefront
from harness import RELEASES, ROOT, Installation, storage_format, wait_until

BINARY = Path(os.environ.get("RECKONER_BINARY", ROOT / "target/debug/reckoner"))

# A position in the log moves with every start, and each request has its own id. The body of an estimate names the
# current machine version.
VOLATILE = {"position", "positions", "request_id"}
VOLATILE_IN_ESTIMATES = {"body", "body_hash"}

# Releases 0.2.0 and 0.3.0 printed these keys a second time, under their names in release db8d293.
REMOVED_COPIES = {"root": "customer", "hierarchies": "customers"}


def without_untaxed(estimate):
    """An estimate less the lines that state a tax of nothing, which release 905223a6 did not print."""
    lines = [line for line in estimate["lines"] if (line["kind"], line["amount"]) != ("tax", "0")]
    return estimate | {"lines": lines}


def in_recorded_form(estimate, recorded):
    """An estimate has the current order of stages, and also posts the figures that explain a shortfall."""
    if "detail" in recorded:
        return estimate | {"detail": in_recorded_form(estimate["detail"], recorded["detail"])}
    if "stages" not in recorded:
        return estimate
    stages = sorted(estimate["stages"], key=recorded["stages"].index)
    balances = [balance for balance in estimate.get("balances", []) if "tally/*%2Fshortfall" not in balance["name"]]
    return estimate | {"stages": stages, "balances": balances}


REWORDED = (
    r"the payer goes from (\S+) to clear",
    r"the payer goes from \S+ to (\S+)",
    r"instrument (\S+) is \w+",
    r"nothing of (\S+) is open any more",
    r"(payment \S+ of \S+ \S+) is refused \(.*\)",
)


def is_reworded(recorded, found):
    """The sentences of some events without postings have other words now, and still name the same thing."""
    matches = (re.fullmatch(pattern, str(recorded)) for pattern in REWORDED)
    return any(match and match[1] in str(found) for match in matches)


def is_corrected(recorded, found, path):
    """Recurring revenue had the 20% VAT that two yearly fees of 365.00 include: 2 x 60.83 / 12 a month."""
    return path.endswith(".recurring") and (recorded, found) == ("555.48", "545.35")


def in_fixed_order(journal):
    """A journal's transactions. Those of the close in progress come last, because their shards finish in any order."""
    return sorted(journal.split("\n\n"), key=lambda text: text if "customer: closing-" in text else "")


def differences(recorded, found, path=""):
    """Where an answer lacks or changes something that was recorded. It may have further keys."""
    if isinstance(recorded, dict) and isinstance(found, dict):
        if found.get("status") == "estimate" and "lines" in found and recorded == without_untaxed(recorded):
            found = without_untaxed(found)
        if found.get("status") == "estimate":
            found = in_recorded_form(found, recorded)
        skipped = VOLATILE | (VOLATILE_IN_ESTIMATES if recorded.get("status") == "estimate" else set())
        skipped |= {old for old, current in REMOVED_COPIES.items() if current in recorded}
        if found.get("state") == "issued" and "cut_index" not in found:
            # A close that ends after the upgrade archives its cycle at once.
            skipped |= {"cut_index"}
        for key in recorded.keys() - skipped:
            yield from differences(recorded[key], found.get(key, "<missing>"), f"{path}.{key}")
    elif isinstance(recorded, list) and isinstance(found, list) and len(recorded) == len(found):
        for at, (one, other) in enumerate(zip(recorded, found, strict=True)):
            yield from differences(one, other, f"{path}[{at}]")
    elif path == ".journal":
        yield from differences(in_fixed_order(recorded), in_fixed_order(found), path + ".transactions")
    elif is_reworded(recorded, found) or is_corrected(recorded, found, path):
        return
    elif recorded != found and not path.endswith(".detail"):
        yield f"{path}: recorded {recorded!r:.300}, found {found!r:.300}"


def text_of(page):
    """The words and figures of a printed bill, without its markup and style."""
    return re.sub(r"<style>.*?</style>|<[^>]*>", " ", page, flags=re.DOTALL).split()


def invoice_numbers(bills):
    return [bill["invoice_number"] for bill in bills if bill.get("invoice_number")]


class Release:
    """The tests of one release's fixtures."""

    name = ""
    # The bills that the release issued or voided after its backup.
    issued_in_tail = ()
    voided_in_tail = ()
    maxDiff = None

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.unpack_archive(RELEASES / self.name / "stored.tar.xz", self.folder)
        self.manifest = json.loads((self.folder / "manifest.json").read_text())
        self.tokens = self.manifest["tokens"]
        self.released_format = storage_format(self.folder / "data")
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
            shutil.unpack_archive(archive, self.folder / "exported")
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
        wait_until(
            "the format is raised", lambda: self.reckoner.metric("reckoner_storage_format")[0] > self.released_format
        )
        self.reckoner.run("cluster backup --to mixed")
        self.serve("data")
        self.assertEqual(self.payable("plain-1", "2025-07"), "76.80")

    def test_the_backup_restores_and_goes_on(self):
        self.reckoner.run("cluster backup verify backup")
        self.reckoner.run("node restore --from backup --data-dir restored")
        # The released program must reject this directory, and not take it for a damaged one of its own.
        self.assertGreater(storage_format(self.folder / "restored"), self.released_format)
        self.serve("restored")
        self.forget_tail_bills()
        self.check_bills()
        self.check_tokens()
        self.resend(file for file in sorted(self.folder.glob("*.csv")) if file.name != "tail.csv")
        self.go_on(has_tail=False)

    def test_a_directory_that_the_release_restored_opens(self):
        self.serve("data-restored")
        self.check_tokens()
        self.go_on(has_tail=False)

    def forget_tail_bills(self):
        """Reduces the recorded bills to their state at the backup."""
        for file in (self.folder / "exported").glob("*.json"):
            recorded = json.loads(file.read_text())
            recorded["bills"] = [
                bill | {"status": "issued"} if bill["number"] in self.voided_in_tail else bill
                for bill in recorded["bills"]
                if bill["number"] not in self.issued_in_tail
            ]
            file.write_text(json.dumps(recorded))
            if not recorded["bills"]:
                file.unlink()
        for number in [*self.issued_in_tail, *self.voided_in_tail]:
            next((self.folder / "printed").glob(f"*.{number}.html")).unlink()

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


class ReleaseWithStorefront(Release):
    """The tests of a release from 0.2.0 on, whose fixtures also have the customers of storefront.py."""

    issued_in_tail = ("upgrader-0003", "prepaid-0009", "reissued-0011", "reissued-0012", "wholesaler-0002")
    voided_in_tail = ("reissued-0008",)

    def go_on(self, has_tail):
        lost_numbers = set() if has_tail else self.resume_numbering()
        self.resend_record_ids(has_tail)
        self.restate_totals(has_tail)
        self.use_top_ups()
        self.change_subscriptions(has_tail)
        self.reverse_old_bills()
        self.collect_sales(has_tail)

        # This closes July for all customers.
        super().go_on(has_tail)
        self.check_july(has_tail)
        self.check_invoice_numbers(lost_numbers)
        for customer, cycle in sorted({(bill["customer"], bill["cycle"]) for bill in self.storefront_bills()}):
            with self.subTest(customer=customer, cycle=cycle):
                self.verified(customer, cycle)

    def bills(self, customer, cycle=""):
        return storefront.bills(self.reckoner, customer, cycle)

    def storefront_bills(self):
        return [bill for customer in storefront.CUSTOMERS for bill in self.bills(customer)]

    def push(self, rows, flags="", header=storefront.HEADER, exit_code=0):
        (self.folder / "rows.txt").write_text(header + "".join(f"{row}\n" for row in rows))
        return self.reckoner.json(f"usage push -f rows.txt --format csv {flags}", (exit_code,))

    def resume_numbering(self):
        """Resumes after the last numbers that the release issued. Returns the numbers that the backup lacks."""
        answers = self.manifest["answers"]
        recorded = [answers[f"bills list --customer {customer}"]["bills"] for customer in storefront.CUSTOMERS]
        issued = {number for bills in recorded for number in invoice_numbers(bills)}
        last = {number.split("-")[0]: number for number in sorted(issued)}
        self.reckoner.run("numbers resume " + " ".join(f"--last {number}" for number in last.values()))
        lost = issued - set(invoice_numbers(self.storefront_bills()))
        self.assertEqual(len(lost), len(ReleaseWithStorefront.issued_in_tail))
        return lost

    def resend_record_ids(self, has_tail):
        # At most 400 of the first 1,200 ids fit in memory. The node updates this metric in the background.
        wait_until("800 ids are on disk", lambda: sum(self.reckoner.metric("reckoner_ids_on_disk")) >= 800)
        for name in ["stream", "refilled", *(f"month-{month}" for month in range(1, 8))]:
            report = self.reckoner.json(f"usage push -f storefront/{name}.csv")
            self.assertEqual(report["duplicate"], report["records"], name)
        report = self.reckoner.json("usage push -f storefront/tail-stream.csv")
        self.assertEqual(report["duplicate" if has_tail else "accepted"], 600)

        # The oldest id is on disk, with a quantity of 1.
        report = self.push(["stream/0,streamer,api,calls,2,2025-07-12T00:00:00Z"], exit_code=1)
        self.assertEqual([problem["reason"] for problem in report["problems"]], ["ID_REUSED"])

    def restate_totals(self, has_tail):
        push = "usage push --restate --producer export -f storefront/{}.totals.csv"
        self.assertEqual(self.reckoner.json(push.format("june-3"))["duplicate"], 3)
        older = self.reckoner.json(push.format("july-1"), (1,))
        self.assertEqual([problem["reason"] for problem in older["problems"]], ["VERSION_CONFLICT"])
        self.assertEqual(self.reckoner.json(push.format("tail-july-3"))["duplicate"], 4 if has_tail else 2)

        # July's totals become 500, 250, 150, 180 and 120.
        rows = ["restated,api,calls,180,2025-07-04T00:00:00Z", "restated,api,calls,120,2025-07-05T00:00:00Z"]
        self.push(rows, "--restate --producer export", storefront.TOTALS_HEADER)

    def use_top_ups(self):
        # The stored id of a top-up keeps a repetition from adding to the balance.
        self.reckoner.run("customers top-up prepaid --id order-2 --amount 100")
        self.push(["more,prepaid,api,calls,1000,2025-07-19"])

    def change_subscriptions(self, has_tail):
        if not has_tail:
            self.reckoner.run("subscriptions change business --customer upgrader")
            wait_until("the upgrade is billed", lambda: len(self.bills("upgrader")) == 3)
        # 3,650 x 1.2, the credit note, and 351 days from 20 July x (20 - 10) x 1.2.
        self.assertEqual([bill["payable"] for bill in self.bills("upgrader")], ["4380.00", "-240.00", "4212.00"])
        self.reckoner.run("subscriptions end --customer annual --from 2025-07-26")

    def reverse_old_bills(self):
        # March's books cost 100 x 0.9 x 1.05 = 94.50, of which 54.00 were credited.
        march = self.bills("reissued", "2025-03")[0]["number"]
        self.reckoner.run(f"bills refund --customer reissued --bill {march} --line 1 --reason rest")
        self.assertEqual(self.bills("reissued")[-1]["payable"], "-40.50")

        # 50 x 0.75 x 1.2, with the coupon that ran in that month.
        march = self.bills("couponed", "2025-03")[0]["invoice_number"]
        self.reckoner.run(f"bills void --customer couponed --bill {march} --reason address --confirm")
        self.assertEqual([bill["payable"] for bill in self.bills("couponed", "2025-03")], ["45.00", "-45.00", "45.00"])

    def collect_sales(self, has_tail):
        # The buyer pays the rest of June's 1,800.00.
        self.reckoner.run(f"payments receive --customer buyer --amount {450 if has_tail else 900} --reference rest")
        # In July, 1,000 of the buyer's sale are collected, and 600 / 1.2 = 500 of the wholesaler's.
        # The statement is -1,500 + (1,000 x 0.20 + 500 x 0.05) x 1.2.
        storefront.await_statement(self.reckoner, "2025-07", "-1230.00")

    def check_july(self, has_tail):
        expected = {
            # 159 unused days x 20, less the credit note of 500 before tax: -2,680 x 1.2.
            "annual": "-3216.00",
            # 150 x 0.10 x 1.2; the fees are on the purchase bills.
            "upgrader": "18.00",
            # The balance is 200 - 5 x 30 + 100 - 20 credited = 130, or 170 with the last top-up.
            # (2,000 x 0.10 - balance) x 1.2
            "prepaid": "36.00" if has_tail else "84.00",
            # June used 50 of the credit of 80: (50 + 200 x 0.10 - 30) x 0.75 x 1.2.
            "couponed": "36.00",
            # 1,000 x 0.10 x 0.9 x 1.2 + 100 x 0.9 x 1.05, under the contract of February's void.
            "reissued": "202.50",
            # (10,000 + 5,000) x 0.10 x 1.2
            "buyer": "1800.00",
            # 25,000 x 0.08 x 1.2
            "wholesaler": "2400.00",
            # See collect_sales.
            "seller": "-1230.00",
            # 1,200 x 0.10 x 1.2, or half of that with the coupon.
            "restated": "72.00" if has_tail else "144.00",
            # 1,800 x 0.10 x 1.2
            "streamer": "216.00",
            # Shadow months count towards the annual tiers, so 900 calls are used: 100 x 0.10 + 50 x 0.05.
            **dict.fromkeys(storefront.WAVES, "12.50"),
        }
        july = {customer: self.bills(customer, "2025-07")[-1] for customer in expected}
        self.assertEqual({customer: bill["payable"] for customer, bill in july.items()}, expected)
        statuses = [july[customer]["status"] for customer in storefront.WAVES]
        self.assertEqual(statuses, ["issued", "issued" if has_tail else "shadow", "shadow"])

        self.reckoner.run(f"bills print --customer reissued --bill {july['reissued']['number']} --out july.html")
        page = (self.folder / "july.html").read_text()
        for text in ["Groß KG" if has_tail else "Bäckerei Groß", "Neuweg 9", july["reissued"]["invoice_number"]]:
            self.assertIn(text, page)

    def check_invoice_numbers(self, lost_numbers):
        """Every real bill with an amount has a number, and no series has a gap or a repetition."""
        bills = self.storefront_bills()
        for bill in bills:
            needs_number = bill["status"] != "shadow" and bill["payable"] != "0.00"
            self.assertEqual(bool(bill.get("invoice_number")), needs_number, bill["number"])
        numbers = sorted([*invoice_numbers(bills), *lost_numbers])
        for series, first in [("INV", 1), ("CN", 1), ("ST", 1), ("2025", 413)]:
            found = [number for number in numbers if number.startswith(f"{series}-")]
            self.assertEqual(found, [f"{series}-{first + at:04}" for at in range(len(found))])


class ReleaseWithSelfServe(ReleaseWithStorefront):
    """The tests of a release from 0.3.0 on, whose fixtures also have the data of self_serve.py and operations.py."""

    issued_in_tail = (*ReleaseWithStorefront.issued_in_tail, "wallet-0003")

    def setUp(self):
        super().setUp()
        self.started = time.monotonic()

    def serve(self, data_dir, now=None):
        super().serve(data_dir, now)
        operations.await_close(self.reckoner)

    def test_a_directory_that_the_release_restored_opens(self):
        """Its shards equal those of the backup, so this test uses only what its snapshot of the metadata holds."""
        self.serve("data-restored")
        self.check_tokens()
        self.resume_numbering()
        self.use_archive(has_tail=False)
        self.use_archived_payments()
        self.finish_close()
        self.reverse_old_bills()
        self.check_locked_months()

    def test_scheduled_backups_restore_and_go_on(self):
        location = f"{operations.REPOSITORY} --key-file {operations.KEY_FILE}"
        backups = operations.backup_ids(self.reckoner)
        self.assertEqual(len(backups), 3)
        # July's 300 GB of plain-1 arrived before the last backup, and its other 300 GB after it.
        for backup, gigabytes in zip(backups, [0, 0, 300], strict=True):
            self.reckoner.run(f"node restore --from {location} --backup {backup} --data-dir {backup}")
            node = self.reckoner.serve(backup)
            self.assertEqual(self.usage("plain-1"), gigabytes)
            # (2,000 - 900 retracted) x 0.01
            self.assertEqual(len(self.verified("logger", "2025-06")), 2)
            self.assertEqual(self.total("logger", "2025-06"), 11)
            self.reckoner.stop(node)

        # The original cluster adds a backup that builds on the release's files. `place` would show that it is a copy.
        (self.folder / "data/place").unlink()
        self.reckoner.environment |= operations.ENCRYPTED_BACKUPS
        self.serve("data")
        added = self.reckoner.json("cluster backup now")
        self.assertLess(added["uploaded_bytes"], added["stored_bytes"])
        self.reckoner.run(f"cluster backup verify {location} --backup {added['id']}")

    def go_on(self, has_tail):
        self.use_holds(has_tail)
        self.repeat_idempotent_call(has_tail)
        self.use_archive(has_tail)
        self.use_counters()
        self.use_archived_payments()
        self.finish_close()
        self.reckoner.run("subscriptions end --customer team --from 2025-07-26")
        # 1,000 x 0.01 x 1.10, because June keeps the tax of Seattle after the move to Yakima.
        self.push_usage(self_serve.row("seattle", "tokens", 1000, "06-11"))
        self.reckoner.run("bills issue --customer seattle --cycle 2025-06")
        self.assertEqual(self.bills("seattle", "2025-06")[-1]["payable"], "11.00")

        # This also corrects and refunds bills of the locked months, and closes July for all customers.
        super().go_on(has_tail)
        self.check_self_serve_july(has_tail)
        self.check_locked_months()

    def check_locked_months(self):
        for query in operations.locked_reports():
            changes = differences(self.manifest["answers"][query], self.reckoner.json(query))
            # A report shows each customer's current name.
            self.assertEqual([change for change in changes if ".name: " not in change], [], query)

    def call(self, request, body=None, headers=None):
        status, answer = self.reckoner.call(request, self.tokens["admin"], body, headers)
        self.assertEqual(status, 200, answer)
        return answer

    def push_usage(self, *rows):
        report = self.push(
            [f"new/{rows[0].split(',')[0]}/{at},{row}" for at, row in enumerate(rows)], header=self_serve.HEADER
        )
        self.assertEqual(report["duplicate"], 0)

    def usage(self, customer):
        counters = self.reckoner.json(f"usage get --customer {customer} --cycle 2025-07")["counters"]
        return sum(Decimal(counter["quantity"]) for counter in counters)

    def total(self, customer, cycle):
        return sum(Decimal(bill["payable"]) for bill in self.bills(customer, cycle))

    def check_tokens_left(self, tokens):
        """The cap of `wallet` allows exactly so many further tokens."""
        now = datetime.fromisoformat(self.manifest["now"]) + timedelta(seconds=time.monotonic() - self.started)
        events = [self_serve.event("probe", count, f"{now.isoformat()}Z") for count in [tokens, tokens + 1]]
        answers = [self.call("POST /v1/authorizations?feature=large&dry_run=true", event) for event in events]
        self.assertEqual([answer["allowed"] for answer in answers], [True, False])

    def use_holds(self, has_tail):
        # The top-up of 100 and the credit of 5 have paid for 3,000 tokens in June and 1,000 in July, which leaves 65.
        # 2,000 tokens are held. The log adds a top-up of 25 and a hold of 1,000.
        self.check_tokens_left(6000 if has_tail else 4500)

        # The first hold is settled with 1,200 tokens, and the second is released.
        self.call("POST /v1/events", self_serve.HOLD | {"data": {"quantity": 1200}})
        if has_tail:
            self.call("DELETE /v1/authorizations?account=wallet&source=gateway&id=tail-held")
        self.reckoner.run("customers top-up wallet --id order-1 --amount 100")
        self.check_tokens_left(7800 if has_tail else 5300)

        # Without its automatic top-ups, the wallet runs empty.
        self.reckoner.run("customers auto-top-up wallet --stop")
        self.push_usage(self_serve.row("wallet", "tokens", 10000, "07-19"))

    def repeat_idempotent_call(self, has_tail):
        """A backup has the link, but not the response that its idempotency key repeats."""
        link = self.manifest["link"]
        self.assertEqual(self.call(*self_serve.LINK_CALL) == link, has_tail)
        self.assertEqual(self.reckoner.call("GET /v1/customers/wallet/bills", link["path"].split("#")[1])[0], 200)

    def use_archive(self, has_tail):
        if not has_tail:
            self.reckoner.run(f"archive set {operations.ARCHIVE}-2 --copy-from {operations.ARCHIVE}")
        self.assertEqual(
            self.reckoner.json("usage push -f self_serve/large.csv")["duplicate"], self_serve.LARGE_RECORDS
        )
        # The stored rows tell both commands what they have done already, so only build 44 is new to them.
        self.reckoner.run(
            "usage backfill --customer logger --meter images --from-meter tokens --quantity images --apply"
        )
        self.reckoner.run("usage retract --customer logger --meter tokens --where build=41 --where build=44 --apply")

        # Builds up to 44 were in files, the records without a build in a waiting block, and build 45 in the log.
        groups = self.reckoner.json("usage records --customer logger --meter tokens --from 2025-06-01 --by build")[
            "groups"
        ]
        expected = {"40": 600, "41": 0, "42": 500, "43": 100, "44": 0, "": self_serve.LARGE_RECORDS}
        found = {group["values"][0]: Decimal(group["counted"]) for group in groups}
        self.assertEqual(found, expected | ({"45": 400} if has_tail else {}))

    def use_counters(self):
        """Adds records whose effect depends on what each counter has stored."""
        self.push_usage(
            self_serve.row("gauges", "requests", 9, "07-19"),
            self_serve.row("gauges", "servers", 3, "07-19"),
            self_serve.row("gauges", "domains", 8, "07-11"),
            self_serve.row("gauges", "users", "007", "07-19"),
            self_serve.row("gauges", "users", "bob", "07-19"),
            self_serve.row("gauges", "disk", -31, "07-19"),
            self_serve.row("gauges", "link", 5, "07-19"),
            self_serve.row("tokyo", "tokens", 300, "07-02T15:30:00Z"),
            self_serve.row("fleet-100", "tokens", 90, "07-19"),
        )

    def use_archived_payments(self):
        def balance():
            return self.reckoner.json("payers show --customer cheque")["payers"][0]["balances"][0]["balance"]

        # Payments of 30 and 20 settled January's bill. A repetition adds nothing, and a return opens the bill again.
        self.reckoner.run("payments receive --customer cheque --amount 20 --reference second")
        self.assertEqual(balance(), "0.00")
        payments = self.manifest["answers"]["payments list"]["payments"]
        [first] = [payment for payment in payments if (payment["customer"], payment["amount"]) == ("cheque", "30.00")]
        self.reckoner.run(f"payments report {first['id']} --customer cheque --outcome returned")
        self.assertEqual(balance(), "30.00")
        # This value date is in a locked month.
        self.reckoner.run("payments receive --customer cheque --amount 30 --reference third --date 2025-03-10")
        self.assertEqual(balance(), "0.00")

    def finish_close(self):
        """Checks the bills that the node has issued for the close in progress, and closes the months up to June."""
        for customer, calls in operations.CLOSING.items():
            self.assertEqual(len(self.verified(customer, operations.CLOSING_CYCLE)), 1)
            # A call costs 0.10.
            self.assertEqual(self.total(customer, operations.CLOSING_CYCLE), calls / 10)
        for cycle in [operations.CLOSING_CYCLE, *(f"2025-{month:02}" for month in range(1, 7))]:
            self.reckoner.run(f"cycles close --all --cycle {cycle}")

    def check_self_serve_july(self, has_tail):
        expected = {
            # (1,500 + 1,200 + 10,000 - 500 included) x 0.01, less the credit of 5 and the 70 left from June.
            # The last top-up is invoiced in July and then used up, so it leaves the total as it is.
            "wallet": "47.00",
            # 20 days x (5 x 1.00 + 2 x 0.50 for the seats, and 2.00 for the add-on, which ended with them).
            "team": "160.00",
            # (12 days after the trial x 1.00 + 1,000 x 0.01) x 0.5
            "tokyo": "11.00",
            # 20,000 x 0.01 with 6.5% + 1.5% in Yakima, or with 6.5% + 2.5% + 1% in Seattle.
            "seattle": "216.00" if has_tail else "220.00",
            # 30,000 x 0.01 x (1 + 3% + 5%)
            "denver": "324.00",
            # (100 + 280 tokens, and 400 in the log) x 0.01 + 100 images x 0.04 + 200 images from 16 July x 0.03
            "logger": "17.80" if has_tail else "13.80",
            # 4 requests x 0.01 + a peak of 4 servers x 100 + the latest 7 domains x 0.10 + 4 users x 1,000
            # + (31 GB from June, and 31 GB for 7 of 31 days) x 1 + 3 Mbps in the 38th highest hour x 10,000
            "gauges": "34438.74",
            # 4,000 x 0.01 are raised to the minimum, and the coupon has ended.
            "minimum": "100.00",
            # 30,000 x 0.01, and the shortfall of 1,000 - 200 in June - 300.
            "committed": "800.00",
            # (101 x 10 + 90) x 0.01
            "fleet": "11.00",
        }
        self.assertEqual({customer: f"{self.total(customer, '2025-07'):.2f}" for customer in expected}, expected)
        for customer in expected:
            self.verified(customer, "2025-07")


class Comparisons(unittest.TestCase):
    def test_an_answer_may_gain_keys_but_not_lose_or_change_them(self):
        recorded = {"a": [{"b": "1"}], "position": 1}
        self.assertEqual(list(differences(recorded, {"a": [{"b": "1", "c": 2}], "position": 2})), [])
        for found in [{"a": [{"b": "2"}]}, {"a": [{}]}, {"a": []}, {}]:
            self.assertEqual(len(list(differences(recorded, found))), 1, found)

    def test_an_estimate_may_gain_a_zero_tax_but_not_lose_it(self):
        without = {"status": "estimate", "lines": []}
        untaxed = {"status": "estimate", "lines": [{"kind": "tax", "amount": "0"}]}
        self.assertEqual([*differences(without, untaxed), *differences(untaxed, untaxed)], [])
        self.assertEqual(len(list(differences(untaxed, without))), 1)


def load_tests(loader, tests, _pattern):
    releases = sorted(path.parent.name for path in RELEASES.glob("*/stored.tar.xz"))
    assert releases, "no fixtures were found"
    for name in releases:
        base = {"905223a6": Release, "317085cd": ReleaseWithStorefront}.get(name, ReleaseWithSelfServe)
        tests.addTests(loader.loadTestsFromTestCase(type(f"Release_{name}", (base, unittest.TestCase), {"name": name})))
    return tests
