"""Warnings in `cluster status`, their metrics, and JSON logs."""

import json
import os
import signal
import socket
import tempfile
import time
import unittest
from pathlib import Path

from harness import Installation, free_address, storage_format, wait_until

KINDS = ("payments", "mail", "webhooks", "numbering", "producer")
CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2026-01
issuer: { name: Example Cloud Ltd, payment_days: 0, numbering: { invoices: { pattern: "INV-{n:04}" } } }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
terms: [{ name: standard, retry: [3d] }]
"""


class AlertsTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        (folder / "shop.yaml").write_text(CATALOGUE)

    def dead_address(self) -> str:
        """An address that refuses connections until the test ends."""
        holder, address = self.enterContext(socket.socket()), free_address()
        holder.bind(("127.0.0.1", int(address.split(":")[1])))
        return address

    def sign_up(self) -> None:
        self.node.run("apply -f shop.yaml")
        (self.node.folder / "customers.csv").write_text("customer,name,email\nacme,Acme Ltd,acme@example.com\n")
        self.node.run("customers import customers.csv --since 2026-09-01 --close manual")

    def push(self, producer: str, record: str) -> None:
        rows = f"id,account,service,usage_type,quantity,start\n{record},acme,api,calls,100,2026-09-05\n"
        (self.node.folder / "usage.csv").write_text(rows)
        self.node.run(f"usage push -f usage.csv --producer {producer}")

    def warnings(self) -> dict[str, str]:
        status = self.node.json("cluster status", (0, 3))
        return {warning["kind"]: warning["message"] for warning in status["warnings"] if warning["kind"] in KINDS}

    def test_every_node_reports_stuck_payments_mail_and_webhooks(self) -> None:
        self.node.set_clock("2026-10-06T09:00:00")
        self.node.environment |= {
            "RECKONER_NODE_PAYMENT_PROVIDER": f"http://{self.dead_address()}",
            "RECKONER_NODE_SMTP_SERVER": f"smtp://{self.dead_address()}",
            "RECKONER_NODE_MAIL_FROM": "billing@example.com",
            "RECKONER_NODE_WEBHOOK_NETWORKS": "127.0.0.1/32",
        }
        self.node.serve("one", flags="--shards 1")
        addresses = [self.node.address, free_address()]
        self.node.spawn(f"serve --data-dir two --listen {addresses[1]} --join {addresses[0]}", "two.log")
        self.node.run("cluster status --wait 2")
        self.sign_up()
        self.node.run(f"endpoints put crm --url http://{self.dead_address()}/hook")
        self.node.run("instruments add visa --customer acme --card tok_visa")
        self.push("meter", "one")
        self.node.run("cycles close --all --cycle 2026-09")
        wait_until("a payment has no outcome", lambda: "unknown" in self.node.run("payments list"))
        self.assertEqual(self.warnings(), {})

        # Each step lets the leader ask the provider once more.
        for minute in (10, 20, 30):
            self.node.set_clock(f"2026-10-06T09:{minute}:00")
            time.sleep(2)
        wait_until("all is reported", lambda: len(self.warnings()) == 3)
        ages, token = [], self.node.json("token create monitor --role auditor")["text"]
        for number, address in enumerate(addresses, 1):
            self.node.address = address
            status = self.node.call("GET /v1/cluster", token)[1]
            self.assertEqual(int(status["node"]), number)
            warnings = {warning["kind"]: warning["message"] for warning in status["warnings"]}
            self.assertRegex(warnings["payments"], "unknown outcome: 1, the oldest since 2026-10-06T09:")
            self.assertIn("SMTP server", warnings["mail"])
            self.assertIn("endpoint 'crm'", warnings["webhooks"])
            ages += self.node.metric("reckoner_backlog_age_seconds")
        self.assertEqual(len([age for age in ages if age > 300]), 3)
        self.assertEqual(self.node.json("cluster status --wait 2")["health"], "healthy")

        self.node.run(f"endpoints put crm --url http://{self.dead_address()}/hook --off")
        wait_until("the endpoint is off", lambda: "disabled endpoint 'crm'" in self.warnings().get("webhooks", ""))
        self.node.run("endpoints remove crm")
        wait_until("the warning ends", lambda: self.warnings().keys() == {"payments", "mail"})

    def test_paused_numbering_is_reported(self) -> None:
        process = self.node.serve("data", flags="--shards 1")
        self.sign_up()
        self.node.run("cluster backup --to backup")
        self.node.stop(process)
        self.node.run("node restore --from backup --data-dir restored")
        self.node.serve("restored")
        self.assertIn("numbers resume", self.warnings()["numbering"])
        self.node.run("numbers resume --others-unchanged")
        self.assertNotIn("numbering", self.warnings())

    def test_only_a_regular_producer_is_reported_until_it_is_forgotten(self) -> None:
        self.node.serve("data", flags="--shards 1 --test-clock 2026-09-10T00:00:00Z")
        self.sign_up()
        for hour in range(1, 27):
            self.node.run(f"cluster clock --to 2026-09-{10 + hour // 24}T{hour % 24:02}:00:00Z")
            self.push("hourly", f"hour-{hour}")
            if hour % 24 == 1:
                self.push("nightly", f"night-{hour}")
        self.assertEqual(self.warnings(), {})

        self.node.run("cluster clock --to 2026-09-11T05:00:00Z")
        self.assertRegex(self.warnings()["producer"], r"usage: 1 \('hourly' since 2026-09-11T02:0")
        self.assertIn("warning: regular producers", self.node.attempt("cluster status").stderr)
        [idle] = self.node.metric("reckoner_producer_idle_seconds")
        [idle_max] = self.node.metric("reckoner_producer_idle_max_seconds")
        self.assertEqual((round(idle / 3600), round(idle_max / 3600)), (3, 2))

        self.assertEqual(self.node.json("cluster forget-producer 'hour*'")["producers"], ["hourly"])
        self.assertEqual((self.warnings(), self.node.metric("reckoner_producer_idle_seconds")), ({}, []))

    def test_logs_and_the_fatal_error_are_json(self) -> None:
        self.node.environment["RECKONER_LOG_FORMAT"] = "json"
        node = self.node.serve("data", flags="--shards 1")
        wait_until("the node has logged", lambda: "storage format" in (self.node.folder / "node.log").read_text())
        self.node.stop(node, signal.SIGTERM)
        lines = (self.node.folder / "node.log").read_text().splitlines()
        events = [json.loads(line) for line in lines if not line.startswith(("listening on", "ready on"))]
        switch = ("INFO", storage_format(self.node.folder / "data"))
        self.assertIn(switch, [(event["level"], event.get("format")) for event in events])

        self.node.environment["RECKONER_LOG"] = "off"
        failure = self.node.attempt("serve --config missing.toml")
        self.assertEqual((failure.returncode, json.loads(failure.stderr)["level"]), (1, "ERROR"))
        self.assertIn("missing.toml", json.loads(failure.stderr)["message"])

        self.node.environment["RECKONER_LOG_FORMAT"] = "xml"
        self.assertIn("must be 'text' or 'json'", self.node.attempt("serve --config missing.toml").stderr)
