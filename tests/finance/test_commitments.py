"""The burn-down of commitments, the invoice of a shortfall and an early end. Every unit costs 1.00."""

import csv
import io
import json

from harness import wait_until
from shop import ShopTest

CATALOGUE = """\
kind: Catalogue
name: shop
currency: USD
effective: 2026-01
issuer: { name: Example Cloud Ltd, words: { de: { shortfall: Fehlbetrag } } }
meters: [{ id: own, service: own, usage_type: units }, { id: market, service: market, usage_type: units }]
skus:
  - { id: own, match: { service: own }, unit: units, rate: "1" }
  - { id: market, match: { service: market }, unit: units, rate: "1" }
"""

THREE_YEARS = ["1000000", "1500000", "2000000"]


class CommitmentsTest(ShopTest):
    def open(self, now):
        self.shop.set_clock(now)
        self.shop.open(CATALOGUE)
        self.records = 0

    def commit(self, customer, years, bill_to=(), **terms):
        clause = {"id": "edp", "mechanism": "commitment", "years": years, "marketplace": {"service": "market"}} | terms
        cycles = {"first": "2026-01", "close": "manual"}
        documents = [
            {"kind": "Hierarchy", "customer": customer, "catalogue": "shop", "cycles": cycles},
            {"kind": "Contract", "customer": customer, "effective": "2026-01", "clauses": [clause], "bill_to": bill_to},
        ]
        text = "\n---\n".join(map(json.dumps, documents))
        self.shop.run(f"apply -f {self.shop.write('deal.yaml', text)}")

    def use(self, customer, months, **services):
        rows = ["id,account,service,usage_type,quantity,start"]
        for month in months:
            for service, quantity in services.items():
                self.records += 1
                rows.append(f"r{self.records},{customer},{service},units,{quantity},2026-{month:02}-01")
        table = self.shop.write("usage.csv", "\n".join(rows) + "\n")
        self.shop.run(f"usage push -f {table}")

    def close(self, customer, months):
        for month in months:
            self.shop.run(f"cycles close --customer {customer} --cycle 2026-{month:02}")

    def figures(self, customer):
        [row] = self.shop.request(f"GET /v1/customers/{customer}/commitments")["commitments"]
        return [
            row[key]
            for key in ("counted", "remaining", "months_left", "forecast", "forecast_shortfall", "monthly_needed")
        ]

    def invoice(self, customer, bill):
        self.shop.run(f"bills print --customer {customer} --bill {bill} --out {bill}.html")
        return (self.shop.folder / f"{bill}.html").read_text().replace("\xa0", ",")

    def await_text(self, command, text):
        wait_until(f"'{command}' prints '{text}'", lambda: text in self.shop.run(command))

    def alerts(self):
        return [event["data"] for event in self.shop.json("signals list")["events"]]

    def test_the_burn_down_counts_closed_open_and_late_usage(self):
        self.open("2026-05-01T09:00:00")
        self.commit("acme", ["1200000"])
        self.use("acme", range(1, 5), own=60_000, market=40_000)
        expected = ["400000.00", "800000.00", 8, "1020000.00", "180000.00", "82500.00"]
        for month in range(1, 5):
            self.assertEqual(self.figures("acme"), expected)
            self.close("acme", [month])
        self.assertEqual(self.figures("acme"), expected)
        table = " ".join(self.shop.run("commitments list --customer acme").split())
        self.assertIn("acme edp 2027-01-01 8 1200000.00 400000.00 800000.00 1020000.00 180000.00 82500.00 USD", table)

        self.shop.set_clock("2026-05-16T09:00:00")
        self.use("acme", [5], own=30_000, market=20_000)
        self.assertEqual(self.figures("acme"), ["450000.00", "750000.00", *expected[2:]])
        # Late usage makes the average 61,000: 732,000 + 300,000, and (900,000 - 244,000) / 8.
        self.use("acme", [2], own=4_000)
        self.use("acme", [5], own=1_000)
        self.assertEqual(self.figures("acme"), ["455000.00", "745000.00", 8, "1032000.00", "168000.00", "82000.00"])

    def test_a_renewal_takes_over_the_unspent_year(self):
        self.open("2026-08-01T09:00:00")
        self.commit("acme", THREE_YEARS)
        self.use("acme", range(1, 8), own=100_000)
        self.close("acme", range(1, 8))
        old = {"id": "edp", "mechanism": "commitment", "years": THREE_YEARS, "until": "2026-10"}
        new = {"id": "next", "mechanism": "commitment", "years": ["3000000"], "effective": "2026-10", "replaces": "edp"}
        renewal = {"kind": "Contract", "customer": "acme", "effective": "2026-09", "clauses": [old, new]}
        self.shop.run(f"apply -f {self.shop.write('renewal.yaml', json.dumps(renewal))}")
        self.assertEqual(self.figures("acme"), ["700000.00", "300000.00", 2, "900000.00", "0.00", "0.00"])

        self.shop.set_clock("2026-10-03T09:00:00")
        self.use("acme", [10], own=5_000)
        self.assertEqual(self.figures("acme"), ["5000.00", "3295000.00", 12, "", "", "275000.00"])
        self.assertIn("300000.00 USD is carried into this year", self.shop.run("commitments list"))

    def test_all_commitments_are_ranked_by_their_shortfall(self):
        self.open("2026-02-01T09:00:00")
        for customer, monthly in [("met", 100), ("far", 10), ("near", 90)]:
            self.commit(customer, ["1200"])
            self.use(customer, [1], own=monthly)
        self.commit("new", ["1200"], effective="2026-02")
        self.shop.run("customers create none")
        contract = {"name": "deal", "clauses": [{"id": "edp", "mechanism": "commitment", "years": ["600"]}]}
        table = self.shop.write("customers.csv", "customer,contract\nimported,deal\n")
        terms = self.shop.write("template.yaml", json.dumps(contract))
        self.shop.run(f"customers import {table} --contracts {terms} --since 2026-01-01 --close manual")
        expected = [("far", "1080.00"), ("imported", "600.00"), ("near", "120.00"), ("met", "0.00"), ("new", "")]

        listed, token = [], ""
        while token or not listed:
            page = self.shop.request(f"GET /v1/commitments?page_size=2&page_token={token}")
            listed, token = listed + page["commitments"], page["next_page_token"]
        rows = csv.DictReader(io.StringIO(self.shop.run("commitments list --csv")))
        for found in (listed, rows, self.shop.json("commitments list")["commitments"]):
            self.assertEqual([(row["customer"], row["forecast_shortfall"]) for row in found], expected)
        self.assertEqual(self.shop.json("commitments list --limit 1")["total"], 5)
        self.assertEqual(self.shop.json("commitments list --customer none")["commitments"], [])

        token = self.shop.json("token create near --role reader --customer near")["text"]
        paths = ["customers/near/commitments", "customers/far/commitments", "commitments"]
        self.assertEqual([self.shop.call(f"GET /v1/{path}", token)[0] for path in paths], [200, 404, 403])

    def test_a_forecast_shortfall_raises_one_alert_a_month(self):
        self.shop.configure(cycle_interval_ms=20)
        self.open("2026-02-01T09:00:00")
        self.commit("acme", ["1200"])
        self.use("acme", [1], own=100)
        self.shop.run("signals watch behind --customer acme --shortfall 40")
        self.shop.run("signals watch far --customer acme --shortfall 600")

        # No usage arrives. Half of February is gone, and with it 50.
        self.shop.set_clock("2026-02-15T09:00:00")
        wait_until("the alert is raised", self.alerts)
        self.shop.set_clock("2026-02-20T09:00:00")
        self.use("acme", [2], own=20)
        # The average is now 60.
        self.shop.set_clock("2026-03-01T09:00:00")
        wait_until("March has an alert", lambda: len(self.alerts()) > 1)
        found = [[alert[key] for key in ("detector", "watch", "clause", "cycle", "seen")] for alert in self.alerts()]
        expected = [
            ["shortfall", "behind", "edp", "2026-02", "50.00"],
            ["shortfall", "behind", "edp", "2026-03", "480.00"],
        ]
        self.assertEqual(found, expected)

    def test_the_invoice_shows_the_arithmetic_of_a_shortfall(self):
        self.open("2027-01-06T09:00:00")
        self.commit("acme", ["1200000"])
        self.commit("rolls", THREE_YEARS, [{"payer": "rolls", "language": "de"}], rollover="0.10")
        self.use("acme", [1], own=720_000, market=480_000)
        self.use("rolls", [1], own=850_000)
        for customer in ("acme", "rolls"):
            self.close(customer, range(1, 13))

        def last(customer):
            return self.shop.json(f"bills list --customer {customer} --cycle 2026-12")["bills"][-1]["number"]

        arithmetic = (
            "commitment 1,200,000.00 - spend 720,000.00 - marketplace spend 300,000.00 = shortfall 180,000.00 USD"
        )
        self.assertIn(f"2026-01-01 – 2026-12-31, {arithmetic}", self.invoice("acme", last("acme")))
        self.assertIn("- rolled over 100,000.00 = Fehlbetrag 50,000.00 USD", self.invoice("rolls", last("rolls")))
        self.shop.run(f"bills print --customer acme --bill {last('acme')} --out acme.pdf")
        for command in ("show", "explain", "explain --line 1"):
            self.assertIn(
                arithmetic.replace(",", ""), self.shop.run(f"bills {command} --customer acme --cycle 2026-12")
            )
        self.assertNotIn("*/", self.shop.run("bills show --customer rolls --cycle 2026-12"))

        # Late usage corrects a plain shortfall on its own bill, and one with a rollover on a bill for December.
        for customer, cycle in [("acme", "2026-01"), ("rolls", "2026-12")]:
            self.use(customer, [1], own=10_000)
            self.shop.run(f"bills issue --customer {customer} --cycle 2026-01")
            correction = "2026-01 to 2026-12: correction: spend +10000.00, shortfall -10000.00 USD"
            show = f"bills show --customer {customer} --cycle {cycle}"
            self.await_text(show, correction)

    def test_an_early_end_shows_what_is_due_and_waits_for_confirmation(self):
        self.open("2026-10-01T09:00:00")
        for customer in ("closed", "open", "separate", "later"):
            self.commit(customer, THREE_YEARS, own_bill=customer == "separate")
            self.use(customer, range(1, 8), own=100_000)
        self.close("closed", range(1, 10))
        self.close("later", range(1, 10))

        for customer in ("closed", "open", "separate"):
            command = f"customers end {customer} --on 2026-10-01"
            refused = self.shop.attempt(command)
            self.assertEqual(refused.returncode, 1)
            self.assertIn("makes 3800000.00 USD due", refused.stderr)
            self.assertIn("300000.00 for the running year and 3500000.00 for the remaining years", refused.stderr)
            self.assertEqual(self.figures(customer)[2], 3)
            bill = self.shop.json(f"{command} --confirm")["bills"][-1]
            self.assertEqual(bill["payable"], "3800000.00")
            self.assertEqual(self.shop.json(command)["state"], "ended")
            page = self.invoice(customer, bill["number"])
            self.assertIn("2026-01-01 – 2026-09-30, commitment 1,000,000.00 - spend 700,000.00 = shortfall", page)
            self.assertIn("2027-01-01 – 2028-12-31, commitment 3,500,000.00 = remaining years 3,500,000.00 USD", page)

        self.use("open", [2], own=1_000)
        self.shop.run("bills issue --customer open --cycle 2026-02")
        correction = "2026-01 to 2026-09: correction: spend +1000.00, shortfall -1000.00 USD"
        self.await_text("bills show --customer open --cycle 2026-02", correction)

        end = "POST /v1/customers/later/end"
        for body, amount in [({}, "3800000.00"), ({"on": "2027-07-01"}, "3500000.00")]:
            _, problem = self.shop.call(end, self.shop.token, body)
            self.assertEqual(problem["reason"], "CONFIRMATION_REQUIRED")
            self.assertRegex(problem["detail"], f"makes {amount} USD due.* with `confirm`")
        self.assertEqual(self.shop.request(end, {"on": "2199-01-01"})["state"], "scheduled")
        self.assertEqual(self.shop.request(end, {"on": "2026-12-01", "confirm": True})["state"], "scheduled")
        [row] = self.shop.json("commitments list")["commitments"]
        self.assertEqual((row["until"], row["remaining_years"]), ("2026-12-01", "3500000.00"))
        self.assertEqual(self.shop.request(end, {"withdraw": True})["state"], "active")
