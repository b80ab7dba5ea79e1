"""Commands, responses and logs tell the truth about lost bills, broken uploads, timeouts and failed nodes."""

import http.client
import json
import os
import signal
import socket
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import Installation, free_address, wait_until

CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2026-01
issuer: { name: Example Cloud Ltd, numbering: { invoices: { pattern: "INV-{n:04}", first: 100 } } }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
---
{ kind: Hierarchy, customer: written, catalogue: shop, cycles: { first: 2026-09, close: manual }, accounts: [{ id: web }] }
"""
USAGE = """\
id,account,service,usage_type,quantity,start
1,imported,api,calls,100,2026-09-05
2,web,api,calls,200,2026-09-05
"""
CLOSE = "cycles close --all --cycle 2026-09"


class FailuresTest(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.process = self.node.serve("data", flags="--shards 1")
        for name, text in [("shop.yaml", CATALOGUE), ("usage.csv", USAGE), ("customers.csv", "customer\nimported\n")]:
            (self.folder / name).write_text(text)
        self.node.run("apply -f shop.yaml")
        self.node.run("customers import customers.csv --since 2026-09-01 --close manual")
        self.node.run("usage push -f usage.csv")

    def fails(self, line: str, exit_code: int = 1) -> str:
        done = self.node.attempt(line)
        self.assertEqual(done.returncode, exit_code, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def restore(self) -> None:
        self.node.run("cluster backup --to backup")
        self.node.stop(self.process)
        self.node.run("node restore --from backup --data-dir restored")
        self.process = self.node.serve("restored")

    def test_only_an_oversized_upload_gets_status_413(self) -> None:
        token = self.node.json("token create app --role producer")["text"]
        host, port = self.node.address.split(":")
        for framing, body, expected in [
            ("content-length: 100", b'{"producer":', (400, "INCOMPLETE_BODY")),
            ("transfer-encoding: chunked", b'5\r\n{"pro\r\n', (400, "INCOMPLETE_BODY")),
            (f"content-length: {(4 << 20) + 1}", b" " * ((4 << 20) + 1), (413, "BATCH_TOO_LARGE")),
        ]:
            head = f"POST /v1/usage HTTP/1.1\r\nhost: {host}\r\nauthorization: Bearer {token}\r\n{framing}\r\n"
            with socket.create_connection((host, int(port)), timeout=60) as connection:
                connection.sendall(f"{head}content-type: application/json\r\n\r\n".encode() + body)
                if expected[0] == 400:
                    connection.shutdown(socket.SHUT_WR)
                response = http.client.HTTPResponse(connection)
                response.begin()
                self.assertEqual((response.status, json.load(response)["reason"]), expected, framing)

    def test_a_lost_bill_is_neither_counted_as_issued_nor_waited_for(self) -> None:
        self.node.run(CLOSE)
        self.assertEqual(self.node.json(CLOSE)["issued"], 2)
        # A restored node has no log from which it could compute the bills again.
        self.restore()
        self.node.stop(self.process)
        (self.folder / "restored/bills/2026-09.packs").unlink()
        self.node.serve("restored")

        report = self.node.json(CLOSE, (1,))
        self.assertEqual((report["customers"], report["issued"]), (2, 0))
        left = {row["customer"]: row["reason"] for row in report["left"]}
        self.assertEqual(left, {"imported": "BILL_LOST", "written": "BILL_LOST"})
        for customer in left:
            for command in ["show", "explain --line 1"]:
                self.assertIn("BILL_LOST", self.fails(f"bills {command} --customer {customer} --cycle 2026-09"))
            bills = self.node.json(f"bills list --customer {customer}", (3,))["bills"]
            self.assertEqual([bill["status"] for bill in bills], ["lost"])

    def test_a_close_of_all_customers_ends_at_its_timeout_and_resumes(self) -> None:
        self.restore()
        for line in [f"{CLOSE} --timeout 2", f"--timeout 2 {CLOSE}"]:
            self.assertIn("did not finish within 2 s", self.fails(line, 4))
        self.node.run("numbers resume --others-unchanged")
        self.assertEqual(self.node.json(CLOSE)["issued"], 2)

    def test_numbering_does_not_resume_after_a_number_that_is_too_low(self) -> None:
        self.node.run(CLOSE)
        self.assertIn("a bill has INV-0101", self.fails("numbers resume --last INV-0100"))
        self.restore()
        self.assertIn("a bill has INV-0101", self.fails("numbers resume --last INV-0100"))
        self.node.run("numbers resume --last INV-0101")

    def test_numbering_does_not_resume_before_the_start_of_its_series(self) -> None:
        self.restore()
        self.assertIn("starts at INV-0100", self.fails("numbers resume --last INV-0011"))
        self.node.run("numbers resume --last INV-0099")

    def test_a_snapshot_keeps_its_age_across_a_restart(self) -> None:
        self.restore()
        self.node.stop(self.process)
        for manifest in (self.folder / "restored/snapshots").glob("*/*/MANIFEST"):
            os.utime(manifest, (time.time() - 600, time.time() - 600))
        self.node.serve("restored")
        self.assertGreaterEqual(max(self.node.metric("reckoner_group_snapshot_age_seconds")), 600)

    def test_nothing_is_authorized_while_its_usage_would_be_rejected_for_lack_of_memory(self) -> None:
        plan = "kind: Plan, name: capped, catalogue: shop, effective: 2026-01-01, caps: [{ id: limit, spend: '10' }]"
        (self.folder / "plan.yaml").write_text(f"{{ {plan} }}")
        self.node.run("apply -f plan.yaml")
        self.node.run("customers create capped --plan capped")
        token = self.node.json("token create app --role producer")["text"]

        def authorize(name: str) -> tuple[int, dict]:
            event = {"specversion": "1.0", "source": "app", "id": name, "type": "calls", "subject": "capped"}
            event |= {"time": time.strftime("%FT%TZ", time.gmtime()), "data": {"quantity": 100}}
            return self.node.call("POST /v1/authorizations", token, event)

        self.node.stop(self.process)
        self.node.environment["RECKONER_NODE_MEMORY_MAX_BYTES"] = "10000000"
        self.process = self.node.serve("data")
        wait_until("memory is short", lambda: "memory" in self.node.attempt("cluster status").stderr)
        status, problem = authorize("first")
        self.assertIn(status, (503, 504), problem)
        self.assertIn("memory limit", problem["detail"])

        # The rejected call holds nothing, so the whole cap is left.
        self.node.stop(self.process)
        del self.node.environment["RECKONER_NODE_MEMORY_MAX_BYTES"]
        self.node.serve("data")
        self.assertEqual([authorize(name)[1]["allowed"] for name in ["second", "third"]], [True, False])

    def test_overlapping_checks_agree_and_a_failed_node_leads_nothing(self) -> None:
        nodes = {self.node.address: self.process}
        for name in "bc":
            address = free_address()
            line = f"serve --data-dir {name} --listen {address} --join {self.node.address}"
            nodes[address] = self.node.spawn(line, f"{name}.log")
        self.node.run("cluster status --wait 3 --timeout 120")
        with ThreadPoolExecutor(6) as pool:
            for (check,) in pool.map(self.node.json, ["cluster shards check --watch --timeout 120"] * 18):
                self.assertEqual((check["result"], check["silent"]), ("equal", []))

        survivor = next(node["address"] for node in self.node.json("cluster status")["nodes"] if not node["leads"])
        for address in nodes.keys() - {survivor}:
            self.node.stop(nodes[address], signal.SIGKILL)
        status = self.node.json(f"cluster status --endpoint {survivor}", (3, 4))
        self.assertEqual([node["leads"] for node in status["nodes"]], [[], [], []])
