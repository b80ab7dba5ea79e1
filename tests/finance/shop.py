"""A seller with one node, for the tests of payments and email. A call costs 0.10 EUR, and bills are due at once."""

import os
import tempfile
import unittest
from collections import defaultdict
from decimal import Decimal
from pathlib import Path
from typing import Any

from harness import Installation, wait_until

CATALOGUE = """\
kind: Catalogue
name: shop
currency: EUR
effective: 2026-01
issuer: { name: Example Cloud Ltd, payment_days: 0, payment: ["IBAN IE29AIBK93115212345678"] }
meters: [{ id: calls, service: api, usage_type: calls }]
skus: [{ id: calls, match: { service: api }, unit: calls, rate: "0.10" }]
terms: [{ name: standard, retry: [3d, 15d], steps: [{ id: reminded, after: 4d }, { id: suspended, after: 30d }] }]
"""


class Shop(Installation):
    """Its clock starts on 6 October 2026."""

    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__(binary, folder)
        self.token = ""
        self.set_clock("2026-10-06T09:00:00")

    def write(self, name: str, text: str) -> str:
        path = self.folder / name
        path.write_text(text)
        path.chmod(0o600)
        return str(path)

    def configure(self, **settings: object) -> None:
        self.environment |= {f"RECKONER_NODE_{name.upper()}": str(value) for name, value in settings.items()}

    def open(self, catalogue: str = CATALOGUE) -> None:
        self.serve("data", flags="--shards 2")
        self.run(f"apply -f {self.write('shop.yaml', catalogue)}")

    def sign_up(self, *customers: str) -> None:
        rows = "".join(f"{customer},{customer.title()} Ltd,{customer}@example.com\n" for customer in customers)
        table = self.write("customers.csv", "customer,name,email\n" + rows)
        self.run(f"customers import {table} --since 2026-09-01 --close manual")

    def bill(self, cycle: str, calls: dict[str, int]) -> None:
        rows = "".join(f"{cycle}-{name},{name},api,calls,{count},{cycle}-05\n" for name, count in calls.items())
        table = self.write("usage.csv", "id,account,service,usage_type,quantity,start\n" + rows)
        self.run(f"usage push -f {table}")
        self.run(f"cycles close --all --cycle {cycle}")

    def restore(self, backup: str) -> None:
        """Replaces the running node by one that is restored from a backup."""
        self.stop(self.processes[0])
        self.run(f"node restore --from {backup} --data-dir restored")
        self.serve("restored")
        self.token = ""

    def request(self, request: str, body: object = None, token: str = "") -> Any:
        """An HTTP call that must succeed, by default with a billing token."""
        self.token = self.token or self.json(f"token create t{self.address.split(':')[1]} --role billing")["text"]
        status, answer = self.call(request, token or self.token, body)
        assert status in (200, 201), (request, status, answer)
        return answer

    def payer(self, customer: str) -> Any:
        return self.request(f"GET /v1/customers/{customer}/payers")["payers"][0]

    def balance(self, customer: str) -> Decimal:
        return sum((Decimal(own["balance"]) for own in self.payer(customer)["balances"]), Decimal(0))

    def await_balance(self, customer: str, amount: str) -> None:
        wait_until(f"{customer} owes {amount}", lambda: self.balance(customer) == Decimal(amount))

    def await_payment(self, customer: str, **fields: str) -> Any:
        def found() -> list[Any]:
            return [own for own in self.payer(customer)["payments"] if fields.items() <= own.items()]

        wait_until(f"{customer} has a payment with {fields}", found)
        return found()[0]

    def tasks(self) -> list[tuple[str, str]]:
        return sorted((task["kind"], task["customer"]) for task in self.json("work list", (0, 2))["tasks"])

    def accounts(self) -> dict[str, Decimal]:
        """The balances of the accounting journal that are not zero."""
        totals: dict[str, Decimal] = defaultdict(Decimal)
        for line in self.run("journal export --from 2026-01-01 --until 2100-01-01 --as hledger").splitlines():
            if line.startswith("  ") and not line.strip().startswith(";"):
                account, amount, *_ = line.split()
                totals[account] += Decimal(amount)
        return {account: total for account, total in totals.items() if total}


class ShopTest(unittest.TestCase):
    def setUp(self) -> None:
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.shop = Shop(Path(os.environ["RECKONER_BINARY"]), folder)
        self.enterContext(self.shop)
