"""Usage by day, corrections, advance invoices and plan months, all under default settings."""

import json
import os
import tempfile
from decimal import Decimal
from pathlib import Path
from uuid import uuid4

from clock_node import ClockTest
from harness import Installation, wait_until

PRICES = """\
kind: Catalogue
name: app
currency: USD
effective: 2026-01
meters:
  - { id: calls, service: app, usage_type: calls }
  - { id: peak, service: app, usage_type: peak, aggregation: maximum }
  - { id: users, service: app, usage_type: users, aggregation: unique, of: quantity }
  - { id: seats, service: app, usage_type: seats, aggregation: latest }
  - { id: disk, service: app, usage_type: disk, aggregation: time_weighted }
  - { id: seconds, service: app, usage_type: seconds, each_record: { minimum: "30", step: "6" } }
  - { id: graduated, service: app, usage_type: graduated }
  - { id: volume, service: app, usage_type: volume }
  - { id: daily, service: app, usage_type: daily }
skus:
  - { id: calls, match: { usage_type: calls }, unit: calls, rate: "0.10" }
  - { id: peak, match: { usage_type: peak }, unit: servers, rate: "2" }
  - { id: users, match: { usage_type: users }, unit: users, rate: "2" }
  - { id: seats, match: { usage_type: seats }, unit: seats, rate: "2" }
  - { id: disk, match: { usage_type: disk }, unit: GB, rate: "2" }
  - { id: seconds, match: { usage_type: seconds }, unit: seconds, price: seconds }
  - { id: graduated, match: { usage_type: graduated }, unit: units, price: graduated }
  - { id: volume, match: { usage_type: volume }, unit: units, price: volume }
  - { id: daily, match: { usage_type: daily }, unit: units, price: daily }
prices:
  - { id: seconds, model: per_unit, rate: "1", per_record: "5" }
  - id: graduated
    model: graduated
    free_units: "10"
    pool: { period: contract_year }
    tiers: [{ up_to: "100", rate: "1" }, { rate: "0.5" }]
  - { id: volume, model: volume, pool: { period: contract_year }, tiers: [{ up_to: "100", rate: "1" }, { rate: "0.5" }] }
  - { id: daily, model: graduated, pool: { period: day }, tiers: [{ up_to: "100", rate: "1" }, { rate: "0.5" }] }
---
{ kind: Plan, name: list, catalogue: app, effective: 2026-01-01 }
---
kind: Plan
name: triple
catalogue: app
effective: 2026-01-01
prices:
  - { id: calls, model: per_unit, rate: "0.30" }
  - { id: peak, model: per_unit, rate: "6" }
  - { id: users, model: per_unit, rate: "6" }
  - { id: seats, model: per_unit, rate: "6" }
  - { id: disk, model: per_unit, rate: "6" }
---
kind: Plan
name: pro
catalogue: app
effective: 2026-01-01
anchor: start
fees: [{ id: base, amount: "30", period: month, in: advance }]
prices: [{ id: calls, model: graduated, tiers: [{ up_to: "1000", rate: "0" }, { rate: "0.10" }] }]
---
kind: Plan
name: bulk
catalogue: app
effective: 2026-01-01
anchor: start
prices: [{ id: calls, model: volume, tiers: [{ up_to: "1000", rate: "0.10" }, { rate: "0.05" }] }]
---
kind: TaxRates
catalogue: app
effective: 2026-07
rates: [{ name: VAT, percent: "20" }]
"""


class Days(ClockTest):
    """The clock starts on 28 April 2026. April has 30 days."""

    def setUp(self):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.node = self.enterContext(Installation(Path(os.environ["RECKONER_BINARY"]), folder))
        self.node.serve("data", flags="--shards 1 --test-clock 2026-04-28T09:00:00Z")
        (folder / "prices.yaml").write_text(PRICES)
        self.node.run("apply -f prices.yaml")
        self.token = self.node.json("token create app --role billing,producer")["text"]

    def sign_up(self, name, since="2026-04-01", **fields):
        self.request("POST /v1/customers", {"customer": name, "since": since} | fields)

    def push(self, account, meter, quantity, day, **fields):
        """Returns the reason of a rejection, or else nothing."""
        row = {"id": uuid4().hex, "account": account, "service": "app", "usage_type": meter, "quantity": str(quantity)}
        (self.node.folder / "row.jsonl").write_text(json.dumps(row | {"start": f"2026-{day}"} | fields))
        done = self.node.attempt("usage push -f row.jsonl")
        return "" if done.returncode == 0 else done.stdout + done.stderr

    def use(self, account, meter, quantity, day, **fields):
        self.assertEqual(self.push(account, meter, quantity, day, **fields), "")

    def estimate(self, name):
        bills = self.request(f"GET /v1/customers/{name}/estimate?cycle=2026-04")["bills"]
        return sum(Decimal(bill["detail"]["payable"]) for bill in bills)

    def payables(self, name):
        bills = self.request(f"GET /v1/customers/{name}/bills")["bills"]
        return [Decimal(bill["payable"]) for bill in sorted(bills, key=lambda bill: bill["number"])]

    def verify(self, name, cycle):
        self.node.run(f"bills export --customer {name} --cycle {cycle} --out {name}{cycle}.json")
        self.node.run(f"bills verify {name}{cycle}.json")

    def test_a_backdated_change_prices_only_the_usage_from_its_day(self):
        cases = {
            "calls": ([(300, "04-25"), (1000, "04-05")], 100 + 90),
            "peak": ([(100, "04-05"), (120, "04-25"), (90, "04-26")], 100 * 2 + 20 * 6),
            "users": ([(1, "04-25"), (1, "04-05"), (2, "04-06"), (3, "04-25")], 2 * 2 + 6),
            "seats": ([(10, "04-05"), (15, "04-25")], 10 * 2 + 5 * 6),
            "disk": ([(30, "04-01")], 20 * 2 + 10 * 6),
        }
        for meter, (records, _) in cases.items():
            self.sign_up(meter, plan="list")
            for quantity, day in records:
                self.use(meter, meter, quantity, day)
            self.node.run(f"subscriptions change triple --customer {meter} --from 2026-04-21 --settle time")

        costs = self.request("GET /v1/customers/calls/costs?cycle=2026-04&window=day")["rows"]
        self.assertEqual(
            [(row["day"], Decimal(row["subtotal"])) for row in costs], [("2026-04-05", 100), ("2026-04-25", 90)]
        )
        self.advance("2026-05-07")
        for meter, (_, amount) in cases.items():
            self.assertEqual(self.payables(meter), [amount], meter)
            self.verify(meter, "2026-04")

        self.use("calls", "calls", 100, "04-20")
        self.node.run("bills issue --customer calls --cycle 2026-04")
        self.assertEqual(self.payables("calls"), [190, 10])

    def test_an_account_moves_after_its_last_usage(self):
        self.sign_up("old")
        self.sign_up("new", since="2026-04-10")
        self.assertIn("TOO_EARLY", self.push("new", "calls", 100, "04-09"))
        self.node.run("accounts add team --customer old")
        self.use("team", "calls", 100, "04-15T10:00:00Z")
        early = self.node.attempt("accounts move team --to new --at 2026-04-15 --apply")
        self.assertIn("2026-04-16", early.stderr)
        self.sign_up("newer", since="2026-04-25")
        self.assertIn("starts at", self.node.attempt("accounts move team --to newer --at 2026-04-16 --apply").stderr)
        self.node.run("accounts move team --to new --at 2026-04-16 --apply")
        self.use("team", "calls", 300, "04-16")
        self.assertEqual([self.estimate("old"), self.estimate("new")], [10, 30])

    def test_a_correction_replaces_its_record(self):
        self.sign_up("acme")
        self.use("acme", "seconds", 121, "04-05", id="call")
        self.assertEqual(self.estimate("acme"), 126 + 5)
        self.use("acme", "seconds", -1, "04-27", id="fix", corrects="call")
        self.assertEqual(self.estimate("acme"), 120 + 5)
        for quantity, name, reason in [(-121, "call", "TOO_LARGE"), (-1, "other", "NOT_FOUND"), (1, "fix", "INVALID")]:
            self.assertIn(reason, self.push("acme", "seconds", quantity, "04-05", corrects=name))
        self.use("acme", "seconds", -120, "04-05", corrects="call")
        self.assertEqual(self.estimate("acme"), 0)

    def test_retractions_lower_a_peak_and_rearm_an_alert(self):
        self.node.run(f"archive set {self.node.folder / 'archive'}")
        self.sign_up("acme")
        self.node.run("signals watch guard --customer acme --meter calls --limit 1000")
        for name, quantity, day in [("a", 40, "04-10"), ("b", 50, "04-11"), ("c", 5000, "04-11T10:00:00Z")]:
            self.use("acme", "peak", quantity, day, id=name)
        self.use("acme", "calls", 5000, "04-12", id="d")
        self.use("acme", "seconds", 0, "04-12", id="e")

        def alerts():
            return self.node.run("signals list").count("signal.raised")

        wait_until("the alert is raised", lambda: alerts() == 1)
        for name, total in [("d", 5000 * 2 + 5), ("e", 5000 * 2), ("c", 50 * 2), ("b", 40 * 2)]:
            self.node.run(f"usage retract --customer acme --id {name} --apply")
            self.assertEqual(self.estimate("acme"), total)
        self.advance("2026-04-29")
        self.use("acme", "calls", 1400, "04-28")
        wait_until("the alert is raised again", lambda: alerts() == 2)

    def test_a_correction_of_credited_usage_waits_for_a_decision(self):
        self.advance("2026-07-06")
        for name in ("same", "separate"):
            self.sign_up(name, since="2026-07-01")
            self.use(name, "calls", 1000, "07-05", id="a")
        self.advance("2026-08-07")
        for name in ("same", "separate"):
            self.node.run(f"bills refund --customer {name} --bill {name}-0001 --line 1 --amount 60 --reason Miscount")
            self.use(name, "calls", -400, "07-05", corrects="a")
        self.advance("2026-09-07")
        self.assertEqual(self.node.run("work list").count("`credit_notes`"), 2)

        # Of 120 with tax, the credit note returned 60, and the calls were worth 48.
        for name, correction in [("same", 0), ("separate", -48)]:
            self.assertIn("UNBILLABLE", self.node.attempt(f"bills issue --customer {name} --cycle 2026-07").stderr)
            self.node.run(f"bills issue --customer {name} --cycle 2026-07 --credit-notes {name}")
            self.use(name, "calls", 100, "07-06")
            self.node.run(f"bills issue --customer {name} --cycle 2026-07")
            self.assertEqual(self.payables(name), [120, -60, correction, 12])
            self.verify(name, "2026-07")
            self.node.run(f"bills void --customer {name} --bill {name}-0001 --reason Address")
            self.assertEqual(sum(self.payables(name)), 72 + correction)
        self.assertNotIn("unbillable", self.node.run("work list"))

    def test_a_credited_interim_bill_holds_the_close_although_new_usage_outweighs_the_correction(self):
        self.advance("2026-07-06")
        for name in ("same", "separate"):
            self.sign_up(name, since="2026-07-01")
            self.use(name, "calls", 1000, "07-05", id="a")
            self.use(name, "calls", -100, "07-05", corrects="a")
            self.node.run(f"bills issue --customer {name} --cycle 2026-07")
            self.node.run(f"bills refund --customer {name} --bill {name}-0001 --line 1 --amount 60 --reason Miscount")
            self.use(name, "calls", -400, "07-05", corrects="a")
            self.use(name, "calls", 600, "07-05")
        self.advance("2026-08-07")
        self.assertEqual(self.node.run("work list").count("`credit_notes`"), 2)

        # With tax, 900 calls cost 108, the removed calls 48 and the new ones 72.
        for name, second in [("same", 72), ("separate", 24)]:
            self.node.run(f"bills issue --customer {name} --cycle 2026-07 --credit-notes {name}")
            self.advance()
            self.assertEqual(self.payables(name), [108, -60, second])
            self.verify(name, "2026-07")

        # The credit notes have 12 and 60 left. The next correction is worth 24, and the late calls 36.
        self.advance("2026-08-08")
        for name, third in [("same", 24), ("separate", 36)]:
            self.use(name, "calls", -200, "07-05", corrects="a")
            self.use(name, "calls", 300, "07-20")
            self.assertIn("UNBILLABLE", self.node.attempt(f"bills issue --customer {name} --cycle 2026-07").stderr)
            self.node.run(f"bills issue --customer {name} --cycle 2026-07 --credit-notes same")
            self.assertEqual(self.payables(name)[-1], third)
            self.verify(name, "2026-07")

    def test_a_price_with_a_pool_period_changes_from_a_day(self):
        quantities = {"graduated": (60, 80, 20), "volume": (30, 40, 50), "daily": (120, 120, 10)}
        tiers = [{"up_to": "100", "rate": "2"}, {"rate": "1.5"}]
        for name in quantities:
            self.sign_up(name)
            self.request("POST /v1/catalogues/app/price-changes", {"sku": name, "from": "2026-04-29", "tiers": tiers})
        self.advance("2026-05-03")
        for name, parts in quantities.items():
            for quantity, day in zip(parts, ["04-28", "04-29", "05-02"], strict=True):
                self.use(name, name, quantity, day)
        self.advance("2026-06-07")
        self.assertEqual(self.payables("graduated"), [50 * 1 + 50 * 2 + 30 * 1.5, 20 * 1.5])
        self.assertEqual(self.payables("volume"), [30 * 1 + 40 * 2, 30 * 0.5 + 90 * 1.5 - 110])
        self.assertEqual(self.payables("daily"), [100 * 1 + 20 * 0.5 + 100 * 2 + 20 * 1.5, 10 * 2])

        self.use("graduated", "graduated", 20, "04-10")
        self.use("volume", "volume", 20, "04-10")
        for name, year in [("graduated", 70 * 1 + 30 * 2 + 70 * 1.5), ("volume", 50 * 0.5 + 90 * 1.5)]:
            self.node.run(f"bills issue --customer {name} --cycle 2026-04")
            self.advance()
            self.assertEqual(sum(self.payables(name)), year)
            self.verify(name, "2026-05")

    def test_tiers_follow_the_months_of_a_plan(self):
        self.sign_up("aligned", since="2026-04-20", plan="pro")
        self.sign_up("early", since="2026-04-20", plan="pro", day="1")
        self.sign_up("later")
        self.assertIn("day 1", self.node.attempt("subscriptions start bulk --customer later --from 2026-04-20").stderr)
        self.node.run("subscriptions start pro --customer later --from 2026-04-20")
        self.advance()
        names = ("aligned", "early", "later")
        self.assertEqual([self.payables(name) for name in names], [[30]] * 3)

        for day, today in [("04-25", "04-29"), ("05-05", "05-19"), ("05-25", "05-26")]:
            self.advance(f"2026-{today}")
            for name in names[:2] if day == "05-25" else names:
                self.use(name, "calls", 900, day)
        self.advance("2026-06-07")
        self.assertEqual([sum(self.payables(name)) for name in names], [2 * 30 + 80] * 3)

        # April's late calls are free, and take free calls from May.
        self.use("later", "calls", 100, "04-26")
        self.node.run("bills issue --customer later --cycle 2026-04")
        self.assertEqual(sum(self.payables("later")), 2 * 30 + 90)
        self.verify("later", "2026-05")
