"""Nodes with a test clock. `ClockTest` has the prices of examples/ai-api, and starts on 15 January 2026."""

import http.client
import json
import os
import tempfile
import unittest
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

from harness import ROOT, Installation

EXAMPLE = ROOT / "examples/ai-api"

SHARED_PRICES = """\
kind: Catalogue
name: app
currency: EUR
effective: 2026-01
issuer: { name: Example Ltd, payment_days: 0 }
self_service: { plans: [free, pro], credits: ["25"], address: true }
terms: [{ name: standard, retry: [3d], steps: [{ id: reminded, after: 2d }] }, { name: manual, collect: false }]
meters:
  - { id: calls, service: api, usage_type: calls, bucket: day }
  - { id: pages, service: api, usage_type: pages, bucket: day }
  - { id: unpriced, service: api, usage_type: unpriced, bucket: day }
skus:
  - { id: calls, match: { usage_type: calls }, unit: calls, rate: "1" }
  - { id: pages, match: { usage_type: pages }, unit: pages, rate: "2" }
---
{ kind: Plan, name: free, catalogue: app, effective: 2026-01-01 }
---
{ kind: Plan, name: prepaid, catalogue: app, effective: 2026-01-01, caps: [{ id: prepaid, unfunded: "0" }] }
---
{ kind: Plan, name: budget, catalogue: app, effective: 2026-01-01, caps: [{ id: budget, spend: "50" }] }
---
kind: Plan
name: pro
catalogue: app
effective: 2026-01-01
fees: [{ id: base, amount: "30", period: month, in: advance }]
"""


class ClockTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.node.environment["RECKONER_NODE_WEBHOOK_NETWORKS"] = "127.0.0.1/32"
        self.process = self.node.serve("data", flags="--shards 2 --test-clock 2026-01-15T09:00:00Z")
        self.node.run(f"apply -f {EXAMPLE}/prices.yaml")
        self.token = self.node.json("token create app --role billing --role producer --lifetime 1h")["text"]

    def send(self, request: str, body: object = None, **headers: str) -> tuple[int, Any, dict[str, str]]:
        """Makes a call such as `GET /v1/me`, and returns the status, the JSON and the headers."""
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"} | headers
        connection = http.client.HTTPConnection(self.node.address, timeout=120)
        try:
            method, path = request.split(" ")
            connection.request(method, path, None if body is None else json.dumps(body), headers)
            response = connection.getresponse()
            return response.status, json.load(response), dict(response.headers)
        finally:
            connection.close()

    def request(self, request: str, body: object = None) -> Any:
        status, reply, _ = self.send(request, body)
        self.assertIn(status, (200, 201), (request, reply))
        return reply

    def advance(self, to: str = "") -> None:
        self.node.run(f"cluster clock --to {to}" if to else "cluster clock --days 0")


class SharedClockTest(ClockTest):
    """One node with `SHARED_PRICES` for all tests of a class. Each test has its own customers, and reads the date."""

    start = "2026-02-01T09:00:00Z"
    node: Installation

    @classmethod
    def setUpClass(cls) -> None:
        folder = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.node = cls.enterClassContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        cls.node.environment["RECKONER_NODE_WEBHOOK_NETWORKS"] = "127.0.0.1/32"
        cls.node.serve("data", flags=f"--shards 2 --test-clock {cls.start}")
        (folder / "prices.yaml").write_text(SHARED_PRICES)
        cls.node.run("apply -f prices.yaml")
        cls.token = cls.node.json("token create app --role billing,producer,operator,grant")["text"]

    def setUp(self) -> None:
        """The class has started the node."""

    def advance(self, to: str = "") -> None:
        """Leaves out the command line, which is slow to start, unless the work outlasts one call."""
        if self.send("POST /v1/test-clock", {"to": to})[0] != 200:
            super().advance(to)

    def now(self) -> str:
        return str(self.request("GET /v1/test-clock")["now"])

    def day(self, ahead: int = 0) -> str:
        return str(date.fromisoformat(self.now()[:10]) + timedelta(ahead))

    def sign_up(self, customer: str, card: str = "", **fields: object) -> str:
        """Returns the customer's path."""
        self.request("POST /v1/customers", {"customer": customer} | fields)
        if card:
            self.add_card(customer, card)
        return f"/v1/customers/{customer}"

    def add_card(self, customer: str, token: str) -> None:
        path = f"/v1/customers/{customer}/payers/{customer}/instruments/{token}"
        self.request(f"PUT {path}", {"kind": "card", "token": token})

    def event(self, account: str, quantity: object, **fields: str) -> dict[str, Any]:
        """An event for the meter `calls`, or for several meters if `quantity` has one number for each."""
        head = {"specversion": "1.0", "source": "gw", "id": uuid4().hex, "type": "calls", "time": self.now()}
        return head | {"subject": account, "data": {"quantity": quantity}} | fields

    def rejection(self, request: str, body: object = None, **headers: str) -> str:
        """Makes a call that must be rejected, and returns the reason and the message."""
        status, problem, _ = self.send(request, body, **headers)
        self.assertEqual(status // 100, 4, (request, problem))
        return f"{problem['reason']}: {problem['detail']}"

    def credit_left(self, customer: str) -> Decimal:
        rows = self.request(f"GET /v1/customers/{customer}/allowance")["allowances"]
        return sum((Decimal(row["left"]) for row in rows if row["kind"] == "prepayment"), Decimal(0))

    def billed(self, customer: str) -> list[Decimal]:
        """The amounts of the customer's bills, oldest first."""
        bills = self.request(f"GET /v1/customers/{customer}/bills")["bills"]
        return [Decimal(bill["payable"]) for bill in sorted(bills, key=lambda bill: bill["number"])]

    def feed(self, customer: str, query: str = "") -> list[Any]:
        return list(self.request(f"GET /v1/customers/{customer}/feed?{query}")["events"])


def choose_card(url: str, token: str) -> int:
    """Submits the form of the sandbox's hosted page, and returns the status."""
    page = urlsplit(url)
    connection = http.client.HTTPConnection(page.netloc, timeout=120)
    try:
        connection.request("POST", page.path, f"token={token}")
        return connection.getresponse().status
    finally:
        connection.close()
