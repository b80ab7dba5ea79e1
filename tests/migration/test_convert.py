"""`convert` on data that release db8d293 wrote. The expected amounts are that release's own."""

import json
import os
import shutil
import signal
import time
import unittest
from decimal import Decimal

from clusters import ClusterTest, payables
from harness import RELEASES

OLD_BINARY = os.environ.get("RECKONER_DB8D293_BINARY", "")


class Convert(ClusterTest):
    def unpack(self, name):
        shutil.unpack_archive(RELEASES / f"db8d293/{name}.tar.xz", self.folder)
        return self.cluster("new")

    def check_shop(self, new, converted):
        self.assertEqual((converted["customers"], converted["original_bills"], converted["differences"]), (1, 8, {}))
        for name in ["1", "6", "7", "late"]:
            self.assertEqual(new.json(f"usage push -f {name}.csv")["accepted"], 0, name)
        answers = json.loads((self.folder / "answers.json").read_text())
        [estimate] = answers["bills estimate --root acme --cycle 2026-07"]["bills"]
        new.run("cycles close --customer acme --cycle 2026-07")
        self.assertEqual(payables(new, "acme", "2026-07"), {"acme-0009": Decimal(estimate["payable"])})

        issued = [bill for line, own in answers.items() if line.startswith("bills show") for bill in own["bills"]]
        originals = json.loads((self.folder / "originals/acme.json").read_text())["bills"]
        facts = ["number", "body", "body_hash", "payable"]
        self.assertEqual(*(sorted([bill[fact] for fact in facts] for bill in own) for own in [originals, issued]))

    def test_a_backup_arrives_whole_and_its_bills_verify(self):
        new, line = self.unpack("db8d293"), "convert --from backup --originals originals"
        self.check_shop(new, new.json(line))
        self.assertTrue(new.json(line)["was_converted"])
        statuses = [own["status"] for own in new.json("bills list --customer acme")["bills"]]
        self.assertEqual(statuses, ["issued"] + ["shadow"] * 6)

        shutil.unpack_archive(RELEASES / "db8d293/meters.tar.xz", self.folder / "other")
        self.assert_rejected(new, "convert --from other/backup --originals originals", "converted from other data")

        path = self.folder / "originals/acme.json"
        self.assertEqual(path.stat().st_mode & 0o222, 0)
        self.assertEqual(new.json("bills verify originals/acme.json")["bills"], 8)
        for change in [
            lambda bills: bills[2].update(payable="1"),
            lambda bills: bills[2].update(issued_at_ns=1),
            lambda bills: bills.pop(0),
            lambda bills: bills.pop(),
        ]:
            file = json.loads(path.read_text())
            change(file["bills"])
            self.assertEqual(
                len(new.json(f"bills verify {self.write('x.json', json.dumps(file))}", (2,))["problems"]), 1
            )

    @unittest.skipUnless(OLD_BINARY, "set RECKONER_DB8D293_BINARY to a build of that release")
    def test_a_data_directory_arrives_whole_and_is_not_changed(self):
        new = self.unpack("db8d293")
        before = {path: path.read_bytes() for path in (self.folder / "data").rglob("*") if path.is_file()}
        self.check_shop(new, new.json(f"convert --from data --originals originals --old-binary {OLD_BINARY}"))
        self.assertEqual({path: path.read_bytes() for path in before}, before)
        self.assertTrue(new.json("convert --from backup --originals originals")["was_converted"])

    def test_every_meter_and_balance_goes_on_as_in_the_old_cluster(self):
        new = self.unpack("meters")
        self.assertEqual(new.json("convert --from backup --originals originals")["customers"], 3)
        for again in ["3.csv", "4.csv", "5.csv", "meter.csv --producer meter"]:
            self.assertEqual(new.json(f"usage push -f {again}")["accepted"], 0, again)
        self.assertEqual(new.json("usage push -f growing.csv --producer nightly")["accepted"], 0)
        self.assert_rejected(new, "usage push -f 4.csv --producer nightly", "is not the file")

        new.run("usage push -f more.csv")
        for name, bills in json.loads((self.folder / "later-bills.json").read_text()).items():
            customer, cycle = name.split()
            new.run(f"cycles close --customer {customer} --cycle {cycle}")
            with self.subTest(name):
                self.assertEqual(payables(new, customer, cycle), {key: Decimal(own) for key, own in bills.items()})

    def test_an_interrupted_conversion_takes_no_usage_and_continues(self):
        new, line = self.unpack("meters"), "convert --from backup --originals originals"
        converting = new.spawn(line, "convert.log")
        converting.send_signal(signal.SIGSTOP)
        while not new.json("catalogue list")["versions"]:
            self.assertIsNone(converting.poll(), (self.folder / "convert.log").read_text())
            converting.send_signal(signal.SIGCONT)
            time.sleep(0.02)
            converting.send_signal(signal.SIGSTOP)
        new.stop(converting, signal.SIGKILL)
        self.assert_rejected(new, "usage push -f 4.csv", "only partly converted")
        self.assertFalse(new.json(line)["was_converted"])
        self.assertEqual(new.json("usage push -f 4.csv")["accepted"], 0)

    def test_a_conversion_that_would_lose_money_changes_nothing(self):
        new, line = self.unpack("meters"), "convert --originals originals --from"
        self.assert_rejected(new, f"{line} backup-unbilled", "bills issue --root acme --cycle 2026-02")
        self.assert_rejected(new, f"{line} backup-unbilled", "globex-0007 for the open cycle 2026-07")
        self.assert_rejected(new, f"{line} data-new", "--old-binary")
        pack = self.folder / "backup/contents-1.pack"
        pack.write_bytes(pack.read_bytes()[:-1])
        self.assert_rejected(new, f"{line} backup", "contents-1.pack: the file does not match its hash")
        self.assertEqual(new.json("catalogue list")["versions"], [])
