"""Savings plans on a node: the purchase, the bills, the report, FOCUS and the books. An instance costs 1.00 an hour."""

import csv
import io
import os
import tempfile
from collections import defaultdict
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from uuid import uuid4

import focus
from clock_node import SharedClockTest
from harness import Installation

PRICES = """\
kind: Catalogue
name: cloud
currency: USD
effective: 2026-09
meters: [{ id: r5, service: compute, usage_type: r5, bucket: hour }]
skus: [{ id: r5, match: { usage_type: r5 }, unit: Hours, rate: "1" }]
---
kind: Plan
name: year
catalogue: cloud
effective: 2026-09-01
months: 12
fees:
  - { id: upfront, amount: "4380", period: once, per_seat: true }
  - { id: recurring, amount: "12", period: day, per_seat: true }
reservation: { category: spend, per_hour: "1", covers: [{ sku: r5, rate: "0.70" }] }
---
kind: Plan
name: short
catalogue: cloud
effective: 2026-09-01
months: 2
fees:
  - { id: upfront, amount: "1000", period: once, per_seat: true }
  - { id: recurring, amount: "2.40", period: day, per_seat: true }
reservation: { category: usage, per_hour: "1", covers: [{ sku: r5, rate: "1" }] }
---
{ kind: Plan, name: budget, catalogue: cloud, effective: 2026-09-01, caps: [{ id: budget, spend: "3" }] }
"""

CONTRACT = """\
kind: Contract
customer: acme
effective: 2026-09
clauses: [{ id: edp, mechanism: percent, kind: cross_service, percent: "10" }]
"""

# Account b runs two instances for an hour, and a runs one. AWS has covered one of b's, although a is the owner.
OLD_BILL = """\
bill/PayerAccountId,bill/BillingPeriodStartDate,lineItem/UsageAccountId,lineItem/LineItemType,lineItem/UsageStartDate,\
lineItem/ProductCode,lineItem/UsageType,lineItem/UsageAmount,lineItem/UnblendedRate,lineItem/UnblendedCost,\
pricing/publicOnDemandRate,pricing/publicOnDemandCost,lineItem/CurrencyCode
a,2026-09-01T00:00:00Z,a,Usage,2026-09-05T10:00:00Z,EC2,r5,1,1,1,1,1,USD
a,2026-09-01T00:00:00Z,b,Usage,2026-09-05T10:00:00Z,EC2,r5,1,1,1,1,1,USD
"""
COVERED_ROWS = [
    """\
a,2026-09-01T00:00:00Z,b,DiscountedUsage,2026-09-05T10:00:00Z,EC2,r5,1,0,0,1,1,USD
a,2026-09-01T00:00:00Z,a,RIFee,2026-09-01T00:00:00Z,EC2,HeavyUsage:r5,720,0.1,72,,0,USD
""",
    """\
a,2026-09-01T00:00:00Z,b,SavingsPlanCoveredUsage,2026-09-05T10:00:00Z,EC2,r5,1,1,1,1,1,USD
a,2026-09-01T00:00:00Z,b,SavingsPlanNegation,2026-09-05T10:00:00Z,EC2,r5,1,-1,-1,,0,USD
a,2026-09-01T00:00:00Z,a,SavingsPlanRecurringFee,2026-09-01T00:00:00Z,EC2,ComputeSP,720,0.1,72,,0,USD
""",
]
OLD_TERMS = """\
kind: Plan
name: r5
catalogue: old
effective: 2026-09-01
fees: [{ id: hours, amount: "2.40", period: day, per_seat: true, service: EC2 }]
reservation: { category: usage, per_hour: "1", covers: [{ usage_type: r5, rate: "RATE" }] }
---
{ kind: Hierarchy, customer: a, catalogue: old, accounts: [{ id: b }], cycles: { first: 2026-09 } }
---
{ kind: Contract, customer: a, effective: 2026-09, subscriptions: [{ id: r5, plan: r5, from: 2026-09-01 }] }
"""


class Reservations(SharedClockTest):
    """Each test has its own node, whose clock starts with September 2026."""

    @classmethod
    def setUpClass(cls):
        pass

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), self.folder))
        self.node.serve("data", flags="--shards 1 --test-clock 2026-09-01T00:20:00Z")
        self.apply(PRICES)
        self.token = self.node.json("token create app --role billing,producer,operator,grant")["text"]
        self.path = self.sign_up("acme")

    def apply(self, text, exit_code=0):
        (self.folder / "documents.yaml").write_text(text)
        done = self.node.attempt("apply -f documents.yaml")
        self.assertEqual(done.returncode, exit_code, done.stderr)
        return done.stdout + done.stderr

    def buy(self, plan, **fields):
        return self.request(f"POST {self.path}/subscriptions/{plan}", {"action": "start", "plan": plan} | fields)

    def run_instances(self, instances, first_day, hours):
        start = datetime.fromisoformat(first_day).replace(tzinfo=UTC)
        row = {"account": "acme", "service": "compute", "usage_type": "r5", "quantity": str(instances)}
        rows = [
            row | {"id": uuid4().hex, "start": (start + timedelta(hours=hour)).isoformat()} for hour in range(hours)
        ]
        self.request("POST /v1/usage", {"producer": "app", "rows": rows})

    def focus_rows(self, *cycles):
        for cycle in cycles:
            self.node.run(f"export focus --cycle {cycle} --out focus/{cycle}")
            focus.validate(self.folder / "focus" / cycle)
        files = sorted(self.folder.glob("focus/*/cost_and_usage.csv"))
        return [row for file in files for row in csv.DictReader(io.StringIO(file.read_text()))]

    def books(self, cycles):
        credits = defaultdict(Decimal)
        for row in csv.DictReader(io.StringIO(self.node.run(f"books journal {cycles}"))):
            credits[row["account"]] += Decimal(row["credit"] or 0) - Decimal(row["debit"] or 0)
        return credits

    def verify(self, *cycles):
        for cycle in cycles:
            self.node.run(f"bills export --customer acme --cycle {cycle} --out {cycle}.json")
            self.node.run(f"bills verify {cycle}.json")

    def test_a_month_that_uses_half_of_a_savings_plan(self):
        self.assertEqual(Decimal(self.buy("year", seats="2", dry_run=True)["due"]), 8760)
        self.buy("year", seats="2")
        self.advance("2026-09-16")
        self.run_instances(4, "2026-09-01", 360)
        (running,) = self.request(f"GET {self.path}/reservations")["reservations"]
        self.assertEqual((running["budget"], running["used"]), ("722", "720"))
        self.advance("2026-10-08")

        # Each hour covers 2 / 0.70 of the four instances.
        self.assertEqual(self.billed("acme"), [8760, Decimal("1131.43")])
        (row,) = self.node.json("reservations --customer acme --cycle 2026-09")["reservations"]
        figures = [row[name] for name in ("utilisation", "coverage", "covered", "amortised_cost", "saving")]
        self.assertEqual(figures, ["50.00", "71.43", "1028.57", "1440.00", "-411.43"])

        rows = [row for row in self.focus_rows("2026-09") if row["ChargeDescription"] != "Rounding"]
        names = ("ChargeCategory", "PricingCategory", "CommitmentDiscountStatus", "CommitmentDiscountId")
        costs = [[round(Decimal(row[name]), 2) for name in ("BilledCost", "EffectiveCost")] for row in rows]
        self.assertCountEqual(
            [[row[name] for name in names] + cost for row, cost in zip(rows, costs, strict=True)],
            [
                ["Purchase", "Standard", "", "acme/year", 8760, 0],
                ["Purchase", "Standard", "", "acme/year", 720, 0],
                ["Usage", "Committed", "Used", "acme/year", 0, 720],
                ["Usage", "Committed", "Unused", "acme/year", 0, 720],
                ["Usage", "Standard", "", "", Decimal("411.43"), Decimal("411.43")],
            ],
        )
        (used,) = (row for row in rows if row["CommitmentDiscountStatus"] == "Used")
        explained = self.node.run(f"bills explain --customer acme --cycle 2026-09 --line {used['x_Line']}")
        self.assertIn("reservation", explained)
        self.verify("2026-09")

        # The books recognise a twelfth in each month, as for a yearly fee.
        self.assertEqual(self.books("2026-09")["Liabilities:DeferredRevenue"], 8760 - 730)

    def test_effective_cost_adds_up_to_billed_cost_over_a_term(self):
        self.apply(CONTRACT)
        self.advance("2026-09-10T18:30:00Z")
        self.buy("short", seats="3")
        self.advance("2026-09-20")
        self.run_instances(2, "2026-09-10", 100)
        self.node.run("bills issue --customer acme --cycle 2026-09")
        self.advance("2026-10-20")
        self.run_instances(5, "2026-09-12", 30)
        self.run_instances(4, "2026-10-02", 7)
        self.node.run("bills issue --customer acme --cycle 2026-09")
        self.advance("2026-11-08")
        bills = self.request(f"GET {self.path}/bills")["bills"]
        (october,) = (bill for bill in bills if bill["cycle"] == "2026-10")
        self.node.run(f"bills void --customer acme --bill {october['number']} --reason address --confirm")
        self.advance("2026-12-08")

        # The term has 61 days. On demand are 2 x 18 hours before it, 4 x 30 in September and 1 x 7 in October.
        total = (3000 + 3 * Decimal("2.40") * 61 + 36 + 120 + 7) * Decimal("0.9")
        rows = self.focus_rows("2026-09", "2026-10", "2026-11")
        self.assertEqual(sum(self.billed("acme")), total)
        self.assertEqual(
            [sum(Decimal(row[name]) for row in rows) for name in ("BilledCost", "EffectiveCost")], [total] * 2
        )
        of_hours = [Decimal(row["CommitmentDiscountQuantity"]) for row in rows if row["CommitmentDiscountStatus"]]
        self.assertEqual(sum(of_hours), 3 * 24 * 61)
        self.verify("2026-09", "2026-10", "2026-11")

    def test_a_cap_counts_only_usage_on_demand(self):
        self.buy("budget")
        self.buy("short", seats="5")

        def allows(instances):
            event = self.event("acme", instances, type="r5")
            return self.request("POST /v1/authorizations?dry_run=true", event)["allowed"]

        self.assertEqual([allows(8), allows(9)], [True, False])

    def test_a_reservation_takes_no_change(self):
        self.buy("year")
        self.advance("2026-09-03")
        route = f"POST {self.path}/subscriptions/year"
        for change in ({"action": "change", "seats": "2"}, {"action": "pause"}, {"action": "cancel"}):
            self.assertIn("is a reservation, so it cannot be changed", self.rejection(route, change))
        self.assertIn("use another `id`", self.rejection(route, {"action": "start", "plan": "short"}))
        half_past = {"action": "start", "plan": "short", "from": "2026-09-04T10:30:00Z"}
        self.assertIn("whole hours", self.rejection(f"POST {self.path}/subscriptions/more", half_past))
        self.assertIn("set `bucket: hour`", self.apply(PRICES.replace(", bucket: hour", ""), 1))

    def amortised(self, cycle):
        return Decimal(self.request(f"GET {self.path}/reservations?cycle={cycle}")["amortised_cost"])

    def test_a_sale_keeps_its_price_and_can_be_withdrawn_before_it_starts(self):
        self.buy("year", **{"from": "2026-10-15"})
        self.buy("short", **{"from": "2026-10-15"})
        self.request(f"POST {self.path}/subscriptions/short", {"action": "end"})
        self.apply(PRICES.split("---")[1].replace("2026-09-01", "2026-10-01").replace("4380", "6000"))
        self.advance("2026-10-16")
        self.assertEqual(sum(self.billed("acme")), 4380)

    def test_a_purchase_can_be_withdrawn_in_its_first_hour_and_made_again(self):
        self.buy("year", seats="20")
        self.request(f"POST {self.path}/subscriptions/year", {"action": "end"})
        self.buy("year", seats="2")
        self.advance("2026-10-08")
        self.assertEqual((sum(self.billed("acme")), self.amortised("2026-09")), (8760 + 720, 1440))

    def test_an_early_end_amortises_the_rest_in_its_cycle(self):
        self.buy("year")
        self.request(f"POST {self.path}/subscriptions/year", {"action": "end", "from": "2026-10-11"})
        self.advance("2026-11-08")
        self.assertEqual([self.amortised("2026-09"), self.amortised("2026-10")], [360 + 360, 4380 - 360 + 120])

    def test_a_reservation_outlasts_its_owner_but_not_its_contract(self):
        self.sign_up("other")
        self.node.run("accounts add lab --customer acme")
        self.buy("year", account="lab")
        self.assertIn("is a reservation until 2027-09-01", self.apply(CONTRACT + "until: 2027-01\n", 1))
        self.node.run("accounts move lab --to other --at 2026-09-11 --apply")
        self.advance("2026-10-20")
        self.run_instances(1, "2026-10-02", 10)
        self.advance("2026-11-08")
        self.assertEqual(self.billed("acme"), [4380, 12 * 30, 12 * 31])

    def test_a_coupon_takes_off_only_its_months_of_the_upfront_fee(self):
        self.node.run("customers coupon acme --id free --percent 100 --months 1")
        self.buy("year")
        self.advance("2026-11-08")
        self.assertEqual(self.billed("acme"), [4380 - 365, 0, 12 * 31])

    def test_compare_accepts_another_allocation_but_not_another_total(self):
        for number, covered in enumerate(COVERED_ROWS):
            (self.folder / "old.csv").write_text(OLD_BILL + covered)
            self.node.run(f"catalogue import --from cur -f old.csv --name old --effective 2026-09 --out {number}.yaml")
            for rate, exit_code in (("1", 0), ("2", 2)):
                (self.folder / "terms.yaml").write_text(OLD_TERMS.replace("RATE", rate))
                self.node.run(f"compare --theirs old.csv --cycle 2026-09 -f {number}.yaml -f terms.yaml", (exit_code,))
