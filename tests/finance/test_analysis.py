"""Why a bill changed, what each clause saved, and the check before a close. A GPU hour costs 4.00, and 3.80 from June."""

import os
import tempfile
from decimal import Decimal
from pathlib import Path
from uuid import uuid4

from clock_node import SharedClockTest
from harness import Installation

PRICES = """\
kind: Catalogue
name: cloud
currency: USD
effective: 2026-05
meters:
  - { id: gpu, service: gpu, usage_type: gpu, bucket: hour }
  - { id: db, service: db, usage_type: db }
skus:
  - { id: gpu, match: { service: gpu }, unit: hours, rate: "4" }
  - { id: db, match: { service: db }, unit: hours, rate: "1" }
---
kind: Plan
name: reserved
catalogue: cloud
effective: 2026-05-01
fees: [{ id: hours, amount: "24", period: day, per_seat: true }]
reservation: { category: usage, per_hour: "1000", covers: [{ sku: gpu, rate: "1" }] }
"""
DISCOUNT = '{ id: edp, mechanism: percent, kind: cross_service, percent: "10" }'


class Analysis(SharedClockTest):
    """Each test has its own node, whose clock starts on 1 May 2026."""

    @classmethod
    def setUpClass(cls):
        pass

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.node.serve("data", flags="--shards 1 --test-clock 2026-05-01T00:10:00Z")
        self.apply(PRICES)
        self.node.run("catalogue set-price cloud gpu --from 2026-06 --rate 3.80")
        self.token = self.node.json("token create app --role billing,producer,operator,grant")["text"]
        self.path = self.sign_up("acme")

    def apply(self, text):
        (self.folder / "documents.yaml").write_text(text)
        self.node.run("apply -f documents.yaml")

    def agree(self, *clauses):
        self.apply(f"{{ kind: Contract, customer: acme, effective: 2026-05, clauses: [{', '.join(clauses)}] }}")

    def use(self, sku, quantity, day, account="acme"):
        row = {"id": uuid4().hex, "account": account, "service": sku, "usage_type": sku, "quantity": str(quantity)}
        self.request("POST /v1/usage", {"producer": "app", "rows": [row | {"start": f"{day}T00:00:00Z"}]})

    def variance(self, query="cycle=2026-06"):
        (totals,) = self.request(f"GET {self.path}/variance?{query}")["currencies"]
        parts = [(part["cause"], part["subject"], Decimal(part["amount"])) for part in totals["parts"]]
        self.assertEqual(sum(part[2] for part in parts), Decimal(totals["after"]) - Decimal(totals["before"]))
        return Decimal(totals["difference"]), parts

    def savings(self, flags=""):
        rows = self.node.json(f"bills savings --customer acme {flags}")["savings"]
        return [(row["kind"], row["id"], Decimal(row["amount"])) for row in rows]

    def test_the_parts_are_the_same_for_the_estimate_and_the_bill(self):
        self.agree(DISCOUNT, '{ id: start-up, mechanism: credit, amount: "5000", stage: after }')
        self.use("gpu", 10_000, "2026-05-01")
        self.advance("2026-06-20")
        self.use("gpu", 12_000, "2026-06-10")
        self.use("db", 1_000, "2026-06-10")
        parts = [("quantity", "gpu", 8000), ("price", "gpu", -2400), ("new", "db", 1000)]
        expected = (10_940, [*parts, ("discount", "edp", -660), ("credit", "start-up", 5000)])
        self.assertEqual(self.variance(""), expected)
        self.assertIn("2026-05: 31000.00 USD, 2026-06: 41940.00 USD", self.node.run("bills variance --customer acme"))

        self.advance("2026-07-08")
        self.node.run("bills void --customer acme --bill acme-0002 --reason address --confirm")
        self.assertEqual(self.variance(), expected)
        self.assertEqual(self.savings(), [("discount", "edp", 8660), ("credit", "start-up", 5000)])
        self.assertEqual(self.savings("--from 2026-06 --until 2026-06"), [("discount", "edp", 4660)])
        self.assertEqual(self.variance("cycle=2026-05")[0], 31_000)
        self.assertIn(("ended", "db", -1000), self.variance("cycle=2026-07")[1])
        self.assertIn("no payer 'other'", self.rejection(f"GET {self.path}/variance?payer=other"))
        self.assertIn("not a valid period", self.rejection(f"GET {self.path}/savings?from=2026-08"))

        self.token = self.request(f"POST {self.path}/links", {})["path"].partition("#")[2]
        self.assertEqual(self.variance(), expected)

    def test_late_usage_a_credit_note_and_an_exchange_rate_have_their_parts(self):
        rates = '[{ effective: 2026-05-01, rate: "0.9" }, { effective: 2026-06-01, rate: "0.8" }]'
        self.agree(f"{{ id: euro, mechanism: currency, from: USD, to: EUR, rates: {rates} }}")
        self.use("db", 100, "2026-05-01")
        self.advance("2026-06-20")
        self.use("db", 150, "2026-06-10")
        self.advance("2026-07-08")
        self.use("db", 50, "2026-06-11")
        self.node.run("bills refund --customer acme --bill acme-0001 --amount 7 --reason outage")

        # May costs 100 x 0.9 - 7, and June 200 x 0.8.
        self.assertEqual(
            self.variance(), (77, [("quantity", "db", 90), ("credit_note", "", 7), ("exchange_rate", "", -20)])
        )

    def test_a_discount_on_a_reservation_is_saved_once(self):
        self.agree(DISCOUNT)
        self.request(f"POST {self.path}/subscriptions/gpus", {"action": "start", "plan": "reserved"})
        self.use("gpu", 1_500, "2026-05-01")
        self.advance("2026-06-08")

        # The usage costs 6,000 on demand, and the bill is 90% of 744 + 2,000.
        self.assertEqual(self.billed("acme"), [Decimal("2469.60")])
        self.assertEqual(
            self.savings("--until 2026-05"), [("reservation", "gpus", Decimal("3330.40")), ("discount", "edp", 200)]
        )
        self.assertIn(("quantity", "reserved/hours", -24), self.variance()[1])

    def test_the_check_before_a_close_sees_usage_that_a_prepayment_pays(self):
        self.agree('{ id: advance, mechanism: prepayment, amount: "1000000" }')
        self.sign_up("steady")
        self.use("db", 2_000, "2026-05-01")
        self.use("db", 2_000, "2026-05-01", "steady")
        self.advance("2026-07-02")
        self.use("db", 200_000, "2026-06-10")
        self.use("db", 2_020, "2026-06-10", "steady")
        (totals,) = self.node.json("cycles close --all --cycle 2026-06 --dry-run")["currencies"]
        rows = [(row["customer"], row["unbilled"], row["previous_usage"], row["usage"]) for row in totals["changes"]]
        self.assertEqual(rows, [("acme", "0.00", "2000.00", "200000.00"), ("steady", "2020.00", "2000.00", "2020.00")])
