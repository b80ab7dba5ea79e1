"""The usage archive has every counted record once: through outages, slot moves, restores, retention and erasure."""

import json
import os
import signal
import subprocess
import tempfile
import threading
import unittest
from pathlib import Path

import test_backups
import tools
from harness import Installation, free_address, wait_until

CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2025-01
meters: [{ id: tokens, service: llm, usage_type: tokens }]
skus: [{ id: tokens, match: { service: llm }, unit: tokens, rate: "0" }]
terms: [{ name: standard }]
"""
A, B, C = ("a", 600, "ann"), ("b", 900, "bob"), ("c", 500, "ann")


class ArchiveTest(unittest.TestCase):
    def setUp(self):
        self.duckdb = tools.program("duckdb")
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.node.environment = {key: value for key, value in self.node.environment.items() if "AWS_" not in key}
        (self.folder / "shop.yaml").write_text(CATALOGUE)

    def start(self, customers=("lumen",), flags="--shards 2"):
        self.process = self.node.serve("data", flags=flags)
        self.node.run("apply -f shop.yaml")
        for customer in customers:
            self.node.run(f"customers create {customer} --since 2026-09-01 --close manual")

    def push(self, *records, customers=("lumen",), cycle="2026-09"):
        common = {"service": "llm", "usage_type": "tokens", "start": f"{cycle}-05T00:00:00Z"}
        rows = [
            common | {"id": f"{customer}-{name}", "account": customer, "quantity": tokens, "properties": {"user": user}}
            for name, tokens, user in records
            for customer in customers
        ]
        (self.folder / "usage.jsonl").write_text("".join(json.dumps(row) + "\n" for row in rows))
        self.node.run("usage push -f usage.jsonl --producer app")

    def publish(self, location):
        """Repeating the setting publishes the waiting rows."""
        self.node.run(f"archive set '{location}'")
        self.assertEqual(self.node.json("archive show")["waiting_rows"], 0)

    def select(self, columns, location, rest=""):
        query = f"select {columns} from '{self.folder / location}/*/*.parquet' {rest}"
        done = subprocess.run(
            [self.duckdb, "-csv", "-noheader", "-c", query], capture_output=True, text=True, check=True
        )
        return done.stdout.split()

    def totals(self, location):
        """The number of rows and their sum, after checking that no row is repeated."""
        [row] = self.select("count(*), count(distinct (customer, position)), sum(counted)::int", location)
        rows, distinct, counted = map(int, row.split(","))
        self.assertEqual(rows, distinct)
        return rows, counted

    def files(self, location):
        return {path: path.read_bytes() for path in (self.folder / location).rglob("*") if path.is_file()}

    def warnings(self):
        status = self.node.json("cluster status", (0, 3))
        return " ".join(warning["message"] for warning in status["warnings"] if warning["kind"] == "archive")

    def fails(self, line, words):
        done = self.node.attempt(line)
        self.assertEqual(done.returncode, 1, done.stdout + done.stderr)
        self.assertIn(words, done.stderr)

    def restore(self, backup="backup", data_dir="restored"):
        self.node.stop(self.process, signal.SIGKILL)
        self.node.run(f"node restore --from {backup} --data-dir {data_dir}")
        self.process = self.node.serve(data_dir)

    def shards(self):
        return len(self.node.json("cluster status", (0, 3))["shards"])

    def test_the_setting_decides_which_records_are_kept(self):
        self.start()
        self.assertIsNone(self.node.json("archive show")["location"])
        self.fails("archive stop", "no usage archive")
        self.fails("archive set shop.yaml/usage", "cannot create")
        self.fails("archive set gs://bucket", "usage records cannot be stored")
        self.fails("archive set s3://bucket/usage", "no credentials for S3")
        self.fails("archive set usage --copy-from usage/", "onto itself")
        self.fails("archive set usage --copy-from data", "is not a usage archive")
        self.push(A)

        first, again = (self.node.json("archive set usage --keep-months 900"), self.node.json("archive set ./usage/"))
        self.assertEqual((first["location"], first["changed"]), (str(self.folder / "usage"), True))
        self.assertEqual(again, first | {"changed": False})
        self.push(B, B)
        self.assertEqual(self.node.json("archive show")["waiting_rows"], 1)
        self.node.run("archive stop")
        self.push(C)
        self.assertEqual(self.totals("usage"), (1, 900))
        self.assertEqual(self.node.json("archive show")["waiting_rows"], 0)
        self.assertIn("UsageArchive.Stop", self.node.run("audit export"))

        self.assertIn("stay behind", self.node.attempt("archive set moved").stderr)
        self.push(("d", 200, "dan"))
        self.node.run("archive set moved --copy-from usage")
        self.assertEqual(self.totals("moved"), (2, 1100))
        self.assertFalse(self.node.json("archive set moved --copy-from usage")["changed"])

        self.node.environment["RECKONER_TOKEN"] = self.node.json("token create ops --role operator")["text"]
        self.fails("archive set other", "FORBIDDEN")

    def test_a_copy_resumes_or_is_given_up(self):
        self.start()
        self.node.run("archive set first")
        self.push(A)
        self.push(B, cycle="2026-10")
        self.publish("first")
        for location, last_step in [("second", "--cancel-copy"), ("third", "--copy-from first")]:
            # A file in the place of October's folder lets the copy fail halfway.
            self.node.run(f"archive set {location}")
            (self.folder / location / "cycle=2026-10").touch()
            self.fails(f"archive set {location} --copy-from first --timeout 3", "keeps trying")
            self.assertIn("copy from", self.warnings())
            if last_step != "--cancel-copy":
                self.node.stop(self.process, signal.SIGKILL)
                (self.folder / location / "cycle=2026-10").unlink()
                self.node.serve("data", self.node.address)
            self.assertEqual(self.node.json(f"archive set {location} {last_step}")["copies"], [])
        self.assertEqual((self.totals("second"), self.totals("third")), ((1, 600), (2, 1500)))

    def test_three_nodes_keep_every_record_when_the_first_is_lost(self):
        customers = [f"c{number}" for number in range(8)]
        self.start(customers, flags="--shards 3")
        addresses = [free_address(), free_address()]
        for number, address in enumerate(addresses):
            self.node.spawn(
                f"serve --data-dir n{number} --listen {address} --join {self.node.address}", f"{number}.log"
            )
        self.node.run("cluster status --wait 3")
        self.node.environment["RECKONER_ENDPOINT"] = ",".join(addresses)
        self.node.run("archive set usage")
        self.push(A, customers=customers)
        self.node.run("cluster shards scale 2 --apply")
        self.push(B, customers=customers)
        self.node.stop(self.process, signal.SIGKILL)
        self.push(A, B, C, customers=customers)

        # A query publishes the customer's rows, in whichever shards they wait.
        self.node.run("usage records --customer c7 --cycle 2026-09")
        self.assertEqual(self.select("count(*)", "usage", "where customer = 'c7'"), ["3"])
        wait_until("the shard is removed", lambda: self.shards() == 2)
        self.erase("c0")
        wait_until("the erasure is done", lambda: self.node.json("archive show")["pending_erasures"] == 0)
        self.assertEqual((self.totals("usage"), self.users("usage")[0]), ((24, 8 * 2000), "c0,NULL,2000"))

    def test_a_restored_cluster_copies_only_what_its_state_has_published(self):
        self.start()
        self.node.run("archive set old")
        self.push(A)
        self.publish("old")
        self.push(B)
        self.node.run("cluster backup --to backup")
        self.push(C)
        self.publish("old")
        before = self.files("old")

        self.restore()
        self.assertIn(f"archive set NEW --copy-from {self.folder / 'old'}", self.warnings())
        self.fails("archive set old", "another cluster")
        self.node.run("cluster shards scale 1 --apply")
        wait_until("the shard has no slots", lambda: self.node.json("cluster status", (0, 3))["slots_to_move"] == 0)
        self.node.run("cluster backup --to second")
        self.assertEqual(self.shards(), 2)

        # The copy still ends at the backup if it is asked for after this cluster has published more.
        self.node.run("archive set new")
        self.node.run("archive set new --copy-from old")
        self.assertEqual(self.totals("new"), (2, 1500))
        self.push(A, B, C)
        self.publish("new")
        self.assertEqual(self.totals("new"), (3, 2000))
        wait_until("the shard is removed", lambda: self.shards() == 1)
        self.assertEqual(self.warnings(), "")
        self.node.run("cluster backup --to third")

        self.restore("second", "sibling")
        self.fails("archive set newer --copy-from new", "does not continue")
        self.node.run("archive set newer --copy-from old")
        self.assertEqual(self.totals("newer"), (2, 1500))
        self.restore("third", "grandchild")
        self.node.run("archive set newest --copy-from new")
        self.assertEqual(self.totals("newest"), (3, 2000))
        self.assertEqual(self.files("old"), before)

    def test_a_recovered_cluster_leaves_the_old_location_alone(self):
        self.start()
        self.node.run("archive set old")
        self.push(A)
        self.publish("old")
        self.push(B)
        address = free_address()
        other = self.node.spawn(f"serve --data-dir other --listen {address} --join {self.node.address}", "other.log")
        self.node.run("cluster status --wait 2")
        for process in (other, self.process):
            self.node.stop(process, signal.SIGKILL)
        before = self.files("old")

        self.node.run("node recover --data-dir data --apply --accept-loss")
        self.node.serve("data", self.node.address)
        self.assertIn("restored or recovered", self.warnings())
        self.node.run("archive set new --copy-from old")
        self.assertEqual((self.totals("new"), self.files("old")), ((2, 1500), before))

    def test_rows_wait_while_the_folder_is_gone_and_so_does_their_shard(self):
        customers = [f"c{number}" for number in range(8)]
        self.start(customers)
        self.node.run("archive set usage")
        (self.folder / "usage").rename(self.folder / "unmounted")
        (self.folder / "usage").mkdir()
        self.push(A, customers=customers)
        self.assertRegex(self.warnings(), "node 1 cannot use the usage archive: .* lacks this cluster's file _owner")
        self.fails("archive set usage", "_owner")
        self.assertEqual(self.node.metric("reckoner_archive_failing"), [1])
        self.assertIn(8, self.node.metric("reckoner_backlog"))

        self.node.run("cluster shards scale 1 --apply")
        wait_until("the removal waits", lambda: "has no slots, but is not removed" in self.warnings())
        self.node.run("cluster backup --to backup")
        self.assertEqual(self.files("usage"), {})
        (self.folder / "unmounted/_owner").rename(self.folder / "usage/_owner")
        wait_until("the shard is removed", lambda: self.shards() == 1)

        # A new shard records from its first slot on.
        self.node.run("cluster shards scale 3 --apply")
        wait_until("the slots have moved", lambda: self.node.json("cluster status", (0, 3))["slots_to_move"] == 0)
        self.push(B, customers=customers)
        self.publish("usage")
        self.assertEqual((self.totals("usage"), self.warnings()), ((16, 8 * 1500), ""))

        self.restore()
        self.node.run("archive set new --copy-from usage")
        self.assertEqual(self.totals("new"), (8, 8 * 600))

    def test_rows_wait_while_the_bucket_is_unreachable(self):
        s3 = test_backups.S3Server(self.folder)
        self.addCleanup(s3.stop)
        keys = {"AWS_ACCESS_KEY_ID": test_backups.USER, "AWS_SECRET_ACCESS_KEY": test_backups.PASSWORD}
        self.node.environment |= keys
        bucket = f"s3://backups/usage?endpoint=http://{s3.address}"
        self.start()
        self.fails(f"archive set 's3://missing/usage?endpoint=http://{s3.address}'", "NoSuchBucket")
        self.node.run(f"archive set '{bucket}'")
        self.push(A)
        self.publish(bucket)

        s3.stop()
        self.push(B, C)
        wait_until("the outage is reported", lambda: "cannot access s3://backups/usage" in self.warnings())
        self.assertEqual(self.node.json("archive stop")["waiting_rows"], 2)
        s3.start()
        wait_until("the rows are published", lambda: self.node.json("archive show")["waiting_rows"] == 0)
        self.node.run(f"archive set local --copy-from '{bucket}'")
        self.assertEqual((self.totals("local"), self.warnings()), ((3, 2000), ""))

    def test_backups_have_the_blocks_that_their_snapshots_name(self):
        self.node.environment["RECKONER_NODE_BACKUP_TO"] = str(self.folder / "repository")
        self.start(flags="--shards 1")
        self.node.run("archive set old")
        (self.folder / "old").rename(self.folder / "unmounted")
        # A block has at most 16,384 rows, so at least one is sealed.
        self.push(*[(f"r{number}", 1, "ann") for number in range(20_000)])
        scheduled = self.node.json("cluster backup now")["id"]
        (self.folder / "unmounted").rename(self.folder / "old")

        def publish_often():
            for number in range(10):
                self.push((f"s{number}", 1, "bob"))
                self.node.run("archive set old")

        writer, count = threading.Thread(target=publish_often), 0
        writer.start()
        while writer.is_alive():
            count += 1
            self.node.run(f"cluster backup --to backup{count}")
            self.node.run(f"cluster backup verify backup{count}")
        self.assertEqual(self.totals("old"), (20_010, 20_010))

        self.restore(f"repository --backup {scheduled}")
        self.node.run("archive set new --copy-from old")
        self.assertEqual(self.totals("new"), (20_000, 20_000))

        # A block that no node has does not hold up the others.
        self.node.stop(self.process)
        self.node.run(f"node restore --from repository --backup {scheduled} --data-dir damaged")
        min((self.folder / "damaged/bills/ids").iterdir()).unlink()
        self.node.serve("damaged")
        self.node.run("archive set partial")
        wait_until("the loss is reported", lambda: "the usage archive lacks" in self.warnings())
        [lost] = self.node.metric("reckoner_archive_lost_rows_total")
        self.assertEqual(self.totals("partial")[0] + lost, 20_000)

    def users(self, location):
        return self.select("customer, properties->>'user', sum(counted)::int", location, "group by all order by all")

    def erase(self, customer):
        self.node.run(f"customers end {customer}")
        return self.node.run(f"customers erase {customer}")

    def test_erasure_removes_properties_from_files_and_from_copies(self):
        customers = ["lumen", "other", "third"]
        self.start(customers, flags="--shards 2 --test-clock 2026-09-20")
        self.node.run("archive set first")
        self.push(A, customers=customers)
        self.publish("first")
        self.node.run("archive set second --copy-from first")
        self.push(B, C, customers=customers)

        self.assertRegex(self.erase("lumen"), "Raft log.*backups.*bucket versions")
        wait_until("the erasure is done", lambda: self.node.json("archive show")["pending_erasures"] == 0)
        kept = ["other,ann,1100", "other,bob,900", "third,ann,1100", "third,bob,900"]
        self.assertEqual(self.users("second"), ["lumen,NULL,2000", *kept])

        # The first location still has the properties.
        self.node.run("archive set third")
        self.node.run("archive set third --copy-from first")
        self.assertEqual(self.users("third"), ["lumen,NULL,600", "other,ann,600", "third,ann,600"])
        self.node.run("archive set first --copy-from second")
        self.assertEqual(self.users("first"), ["lumen,NULL,2000", *kept])

    def test_an_erasure_after_a_restore_holds_for_the_copy(self):
        self.start()
        self.node.run("archive set old")
        self.push(A, B)
        self.node.run("customers end lumen")
        self.publish("old")
        self.node.run("cluster backup --to backup")
        before = self.files("old")

        self.restore()
        self.node.run("customers erase lumen")
        self.assertEqual(self.node.json("archive show")["pending_erasures"], 1)
        self.node.run("archive set new --copy-from old")
        self.assertEqual((self.users("new"), self.files("old")), (["lumen,NULL,1500"], before))

    def test_rows_are_published_after_an_hour_and_deleted_once_expired_and_closed(self):
        customers = ["lumen", "slow", "gone"]
        self.start(customers, flags="--shards 2 --test-clock 2026-09-20")
        self.node.run("archive set usage --keep-months 1")
        self.push(A, customers=customers)
        self.node.run("customers end gone")
        self.assertEqual(self.node.json("archive show")["waiting_rows"], 3)
        self.node.run("cluster clock --to 2026-09-20T01:10:00Z")
        wait_until("the rows are published", lambda: self.node.json("archive show")["published_rows"] == 3)

        self.node.run("cluster clock --to 2026-10-31")
        self.push(B, cycle="2026-10")
        self.node.run("cycles close --customer lumen --cycle 2026-09")
        self.node.run("cluster clock --to 2026-11-01T00:10:00Z")
        wait_until("retention waits", lambda: "cycle 2026-09 is not closed for customer 'slow'" in self.warnings())
        wait_until("October is published", lambda: self.totals("usage") == (4, 3 * 600 + 900))

        self.node.run("cycles close --customer slow --cycle 2026-09")
        wait_until("September is deleted", lambda: not (self.folder / "usage/cycle=2026-09").exists())
        self.assertEqual(self.totals("usage"), (1, 900))
        wait_until("the warning ends", lambda: not self.warnings())
