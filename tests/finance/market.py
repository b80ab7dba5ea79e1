"""A marketplace for the tests of sellers. `db` belongs to dbco and `cdn` to cdnco, and every unit costs 1.00 EUR."""

import json
import os
import subprocess
import tempfile
import unittest
from decimal import Decimal
from pathlib import Path
from typing import Any

import tools
from harness import wait_until
from shop import Shop

BUYERS = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2026-01
issuer: { name: Example Cloud Ltd, payment_days: 0 }
services: [{ id: db, name: Fast Database, seller: dbco }, { id: cdn, seller: cdnco }]
meters:
  - { id: calls, service: api, usage_type: calls }
  - { id: queries, service: db, usage_type: queries, scale: 2 }
  - { id: hits, service: cdn, usage_type: hits }
skus:
  - { id: calls, match: { service: api }, unit: calls, rate: "1" }
  - { id: queries, match: { service: db }, unit: queries, rate: "1" }
  - { id: hits, match: { service: cdn }, unit: hits, rate: "1" }
terms: [{ name: standard }]
"""
SELLERS = """\
kind: Catalogue
name: sellers
currency: EUR
effective: 2026-01
issuer: { name: Example Cloud Ltd, payment_days: 0 }
meters:
  - { id: proceeds, service: marketplace, usage_type: proceeds, signed: true, attributes: [offer] }
  - { id: commission, service: marketplace, usage_type: commission, signed: true, attributes: [offer] }
skus:
  - { id: proceeds, match: { usage_type: proceeds }, unit: EUR, price: proceeds }
  - { id: public, match: { usage_type: commission, attributes: { offer: public } }, unit: EUR, rate: "0.20" }
  - { id: large, match: { usage_type: commission, attributes: { offer: large } }, unit: EUR, rate: "0.02" }
prices: [{ id: proceeds, model: dynamic, payout: true }]
terms: [{ name: sellers, credit: pay_out }]
"""
VAT = {"id": "vat", "mechanism": "tax", "rates": [{"name": "VAT", "percent": "19"}]}
COMMISSION_VAT = VAT | {"rates": [{"name": "VAT", "percent": "19", "scope": {"usage_type": "commission"}}]}
USAGE_TYPES = {"api": "calls", "db": "queries", "cdn": "hits"}


class Market(Shop):
    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__(binary, folder)
        self.first_records: dict[tuple[str, str, str], str] = {}

    def apply(self, *documents: object) -> str:
        text = "\n---\n".join(own if isinstance(own, str) else json.dumps(own) for own in documents)
        done = self.attempt(f"apply -f {self.write('documents.yaml', text)}")
        assert done.returncode == 0, done.stderr
        return done.stderr + done.stdout

    def add(self, customer: str, catalogue: str, *clauses: object, **contract: object) -> str:
        cycles = {"first": "2026-09", "close": "manual"}
        return self.apply(
            {"kind": "Hierarchy", "customer": customer, "catalogue": catalogue, "cycles": cycles},
            {"kind": "Contract", "customer": customer, "effective": "2026-09", "clauses": clauses} | contract,
        )

    def add_buyer(self, customer: str, *clauses: object, offer: str = "public", **contract: object) -> str:
        agreements = [{"service": "db", "offer": offer}, {"service": "cdn"}]
        return self.add(customer, "shop", *clauses, agreements=agreements, **contract)

    def use(self, customer: str, cycle: str = "2026-09", **quantities: object) -> None:
        def row(service: str, quantity: object) -> str:
            name = f"{customer}-{cycle}-{service}-{quantity}"
            first = self.first_records.setdefault((customer, cycle, service), name)
            corrected = first if "-" in str(quantity) else ""
            return f"{name},{customer},{service},{USAGE_TYPES[service]},{quantity},{cycle}-05,{corrected}\n"

        rows = "".join(row(*own) for own in quantities.items())
        table = self.write("usage.csv", "id,account,service,usage_type,quantity,start,corrects\n" + rows)
        self.run(f"usage push -f {table}", (0, 2))

    def close(self, customer: str, cycle: str = "2026-09") -> str:
        """Returns the amount of the customer's newest bill."""
        self.run(f"cycles close --customer {customer} --cycle {cycle}", (0, 2))
        return str(self.request(f"GET /v1/customers/{customer}/bills")["bills"][0]["payable"])

    def receive(self, customer: str, amount: str) -> Any:
        reference = f"r{len(self.payer(customer)['payments'])}"
        self.run(f"payments receive --customer {customer} --amount {amount} --reference {reference}")
        return self.await_payment(customer, reference=reference)

    def sales(self, seller: str = "dbco") -> list[tuple[str, str, str]]:
        return [(own["bill"], own["sale"], own["collected"]) for own in self.json(f"sellers sales {seller}")["sales"]]

    def await_proceeds(self, amount: str, seller: str = "dbco", cycle: str = "2026-10") -> None:
        def proceeds() -> Decimal:
            counters = self.request(f"GET /v1/customers/{seller}/counters?cycle={cycle}")["counters"]
            return sum((Decimal(own["quantity"]) for own in counters if own["usage_type"] == "proceeds"), Decimal(0))

        wait_until(f"{seller} has earned {amount} in {cycle}", lambda: proceeds() == Decimal(amount))

    def pay_early(self, seller: str = "dbco") -> None:
        """Issues an interim statement for October."""
        self.run(f"cycles close --customer {seller} --cycle 2026-09")
        self.run(f"bills issue --customer {seller} --cycle 2026-10")


class MarketTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop = Market(Path(os.environ["RECKONER_BINARY"]), folder)
        self.enterContext(self.shop)

    def check_journal(self) -> None:
        """Runs as a subtest, so that the rest of the test still runs without hledger."""
        with self.subTest("hledger"):
            hledger = tools.program("hledger")
            journal = self.shop.run("journal export --from 2026-01-01 --until 2100-01-01 --as hledger")
            subprocess.run([hledger, "check", "-f", self.shop.write("books.journal", journal)], check=True)
