"""A shop that sells tokens by model and API key. A million cost 3.00 as input and 15.00 as output."""

import json
import os
import tempfile
import unittest
from itertools import count
from pathlib import Path
from typing import Any

from price_list import Document, customer
from shop import Shop

ACME = "/v1/customers/acme"
MILLION = 1_000_000


def token_sku(name: str, **price: object) -> Document:
    match = {"usage_type": name, "attributes": {"model": "large*"}}
    unit = {"unit": "1M tokens", "convert": {"divide": str(MILLION)}}
    return {"id": name, "name": f"{name.title()} tokens", "match": match} | unit | price


def catalogue(input_price: Document | None = None, **fields: object) -> Document:
    tokens = {"service": "llm", "scale": 0, "bucket": "day", "attributes": ["model", "key"]}
    return {
        "kind": "Catalogue",
        "name": "shop",
        "currency": "EUR",
        "effective": "2026-07",
        "meters": [
            {"id": "input", "usage_type": "input"} | tokens,
            {"id": "output", "usage_type": "output"} | tokens,
            {"id": "storage", "service": "llm", "usage_type": "storage"},
            {"id": "peak", "service": "llm", "usage_type": "peak", "aggregation": "maximum", "bucket": "day"},
        ],
        "skus": [
            token_sku("input", price="input"),
            token_sku("output", rate="15"),
            {"id": "storage", "match": {"usage_type": "storage"}, "unit": "GB", "rate": "0.5"},
            {"id": "peak", "match": {"usage_type": "peak"}, "unit": "sessions", "rate": "2"},
        ],
        "prices": [{"id": "input"} | (input_price or {"model": "per_unit", "rate": "3"})],
    } | fields


def contract(*clauses: Document, **fields: object) -> Document:
    return {"kind": "Contract", "customer": "acme", "effective": "2026-09", "clauses": clauses} | fields


class TokenShopTest(unittest.TestCase):
    """The clock starts on 6 October 2026, and the first cycle of `acme` is September."""

    def open(self, *documents: Document, **cycles: object) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop, self.ids = Shop(Path(os.environ["RECKONER_BINARY"]), folder), count()
        self.enterContext(self.shop)
        acme = customer("acme", cycles={"first": "2026-09", "close": "manual"} | cycles)
        self.shop.open("\n---\n".join(json.dumps(document) for document in (*documents, acme)))

    def use(self, meter: str, start: str, quantity: object, account: str = "acme", **attributes: str) -> None:
        if meter in ("input", "output"):
            attributes = {"model": "large", "key": "a"} | attributes
        record = {"id": str(next(self.ids)), "account": account, "service": "llm", "usage_type": meter}
        line = json.dumps(record | {"quantity": str(quantity), "start": start, "attributes": attributes})
        self.shop.run(f"usage push -f {self.shop.write('usage.jsonl', line)}", (0, 2))

    def close(self, cycle: str = "2026-09") -> Any:
        return self.shop.request(f"POST {ACME}/cycles/{cycle}/close")["bills"]

    def issue(self, cycle: str = "2026-09") -> Any:
        return self.shop.request(f"POST {ACME}/cycles/{cycle}/issue")["bills"]
