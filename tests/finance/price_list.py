"""A shop whose documents the tests change. A call costs 3.00 and is counted by day, and storage costs 1.00."""

import json
import os
import tempfile
import unittest
from collections.abc import Sequence
from pathlib import Path

from shop import Shop

Document = dict[str, object]


def catalogue(
    effective: str = "2026-07",
    calls: str = "3",
    changes: Sequence[tuple[str, str]] = (),
    storage: str = "1",
    **fields: object,
) -> Document:
    dated = [{"from": day, "rate": rate} for day, rate in changes]
    return {
        "kind": "Catalogue",
        "name": "shop",
        "currency": "EUR",
        "effective": effective,
        "meters": [
            {"id": "calls", "service": "api", "usage_type": "calls", "bucket": "day"},
            {"id": "storage", "service": "api", "usage_type": "storage"},
            {"id": "images", "service": "api", "usage_type": "images"},
        ],
        "skus": [sku("calls", price="calls") if dated else sku("calls", rate=calls), sku("storage", rate=storage)],
        "prices": [{"id": "calls", "model": "per_unit", "rate": calls, "changes": dated}] if dated else [],
    } | fields


def sku(name: str, **price: object) -> Document:
    return {"id": name, "match": {"usage_type": name}, "unit": name} | price


def plan(name: str, effective: str, amount: str, **fields: object) -> Document:
    fees = [{"id": "base", "amount": amount, "period": "month", "in": "arrears"}]
    return {"kind": "Plan", "name": name, "catalogue": "shop", "effective": effective, "fees": fees} | fields


def tax(effective: str, percent: str, **fields: object) -> Document:
    rates = [{"name": "VAT", "percent": percent}]
    return {"kind": "TaxRates", "catalogue": "shop", "effective": effective, "rates": rates} | fields


def customer(name: str, first: str = "2026-07", day: int = 1, **fields: object) -> Document:
    cycles = {"first": first, "close": "manual", "day": day}
    return {"kind": "Hierarchy", "customer": name, "catalogue": "shop", "cycles": cycles} | fields


class PriceListTest(unittest.TestCase):
    """The clock starts on 6 October 2026."""

    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop = Shop(Path(os.environ["RECKONER_BINARY"]), folder)
        self.enterContext(self.shop)
        self.shop.open(json.dumps(catalogue()))
        self.shop.request("GET /v1/catalogues")

    def attempt(self, verb: str, *documents: Document) -> tuple[int, str]:
        text = "\n---\n".join(json.dumps(document) for document in documents)
        done = self.shop.attempt(f"{verb} -f {self.shop.write(f'd{hash(text)}.yaml', text)}")
        return done.returncode, done.stdout + done.stderr

    def apply(self, *documents: Document) -> str:
        """Returns the warnings."""
        code, output = self.attempt("apply", *documents)
        self.assertEqual(code, 0, output)
        return "\n".join(line for line in output.splitlines() if line.startswith("warning:") and "no SKU" not in line)

    def use(self, account: str, *days: str, usage_type: str = "calls") -> None:
        """Counts 100 units on each day."""
        row = {"account": account, "service": "api", "usage_type": usage_type, "quantity": "100"}
        rows = "".join(json.dumps(row | {"id": f"{account}/{usage_type}/{day}", "start": day}) + "\n" for day in days)
        self.shop.run(f"usage push -f {self.shop.write('usage.jsonl', rows)}", (0, 2))

    def estimate(self, name: str, cycle: str) -> object:
        return self.shop.request(f"GET /v1/customers/{name}/estimate?cycle={cycle}")["bills"][0]["detail"]["payable"]

    def close(self, name: str, cycle: str) -> None:
        self.shop.run(f"cycles close --customer {name} --cycle {cycle}", (0, 2))

    def versions(self) -> int:
        return len(self.shop.request("GET /v1/catalogues")["versions"])
