"""Open invoices, ageing and revenue over all customers."""

import csv
import io
from decimal import Decimal

from harness import wait_until
from shop import CATALOGUE, ShopTest

PLAN = """\
---
kind: Plan
name: yearly
catalogue: shop
effective: 2026-01-01
anchor: start
fees: [{ id: base, amount: "1200", period: year, in: advance }]
"""


class ReportsTest(ShopTest):
    def test_open_invoices_are_listed_and_aged(self):
        self.shop.open()
        self.shop.sign_up("acme", "globex", "paid")
        self.shop.run("customers update globex --name '=1+1'")
        self.shop.bill("2026-09", {"acme": 1200, "globex": 800, "paid": 500})
        self.shop.run("payments receive --customer paid --reference cash --amount 60")
        self.shop.run("payments receive --customer acme --reference cash --amount 20")
        self.shop.set_clock("2026-11-10T09:00:00")
        self.shop.bill("2026-10", {"acme": 70})
        old = self.shop.write("old.csv", "customer,name,amount,due\nglobex,RE-17,250,2026-08-11\n")
        self.shop.run(f"payers import -f {old}")
        self.shop.await_balance("acme", "107")

        [euros] = self.shop.request("GET /v1/receivables")["currencies"]
        self.assertEqual([euros[key] for key in ("open", "overdue", "unapplied")], ["437.00", "430.00", "10.00"])
        self.assertEqual([band["amount"] for band in euros["bands"]], ["7.00", "0.00", "180.00", "0.00", "250.00"])
        self.assertEqual(
            [(own["name"], own["overdue"]) for own in euros["debtors"]], [("=1+1", "330.00"), ("Acme Ltd", "100.00")]
        )
        self.assertEqual(self.shop.accounts()["Assets:Receivable"], 427)

        table = self.shop.run("receivables ageing --csv").splitlines()
        self.assertEqual(table[2], "EUR,globex,'=1+1,330.00,330.00,0.00,0.00,80.00,0.00,250.00")

        listed, token = [], ""
        while token or not listed:
            page = self.shop.request(f"GET /v1/receivables/invoices?page_size=1&page_token={token}")
            listed += [(own["number"], own["open"], own["days_overdue"]) for own in page["invoices"]]
            token = page["next_page_token"]
        expected = [("RE-17", "250.00", 91), ("acme-0001", "100.00", 35), ("globex-0001", "80.00", 35)]
        self.assertEqual(listed, [*expected, ("acme-0002", "7.00", 0)])
        rows = list(csv.DictReader(io.StringIO(self.shop.run("receivables list --min-days 36 --csv"))))
        self.assertEqual([(row["bill"], row["name"]) for row in rows], [("RE-17", "'=1+1")])

        bills = [
            self.shop.json(f"bills list --customer {name} --cycle 2026-09")["bills"][0] for name in ("acme", "paid")
        ]
        found = [(bill["due"], bill["payment_status"], bill["unpaid"]) for bill in bills]
        self.assertEqual(found, [("2026-10-06", "overdue", "100.00"), ("2026-10-06", "paid", "0.00")])

    def test_revenue_is_the_same_before_and_after_it_is_added_up(self):
        self.shop.open(CATALOGUE + PLAN)
        self.shop.sign_up("acme")
        self.shop.run("customers create member --plan yearly --since 2026-09-01 --close manual")
        self.shop.run("customers coupon member --id launch --percent 25 --months 12 --effective 2026-09")
        self.shop.bill("2026-09", {"acme": 1200, "member": 300})
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 20 --reason outage")
        self.shop.set_clock("2026-11-02T09:00:00")
        self.shop.run("bills create --customer acme --reference t --line Training 2 40 --service help --tax-percent 19")
        self.shop.bill("2026-10", {"acme": 70})

        def report():
            [euros] = self.shop.request("GET /v1/revenue?from=2026-09&until=2026-11")["currencies"]
            return euros["months"]

        before = report()
        self.assertEqual([own["recurring"] for own in before], ["75.00"] * 3)
        by_service = {}
        for row in (row for month in before for row in month["services"]):
            by_service[row["service"]] = by_service.get(row["service"], 0) + Decimal(row["revenue"])
        self.assertEqual(
            (by_service.pop("api"), by_service.pop("help"), sum(by_service.values())), (Decimal("129.50"), 80, 900)
        )

        [issued] = self.shop.metric("reckoner_bills_issued_total")
        self.shop.set_clock("2026-11-02T10:00:00")
        wait_until("revenue is added up", lambda: self.shop.metric("reckoner_revenue_bills_total") == [issued])
        self.assertEqual(report(), before)

    def test_recurring_revenue_ends_with_a_yearly_plan(self):
        self.shop.open(CATALOGUE + PLAN + PLAN.replace("name: yearly", "name: large").replace("1200", "3600"))
        for name in ("leaves", "grows"):
            self.shop.run(f"customers create {name} --plan yearly --since 2026-09-01 --close manual")
        self.shop.run("cycles close --all --cycle 2026-09")
        self.shop.set_clock("2026-11-11T09:00:00")
        self.shop.run("subscriptions end --customer leaves")
        self.shop.run("subscriptions change large --customer grows")
        self.shop.set_clock("2026-12-02T09:00:00")
        for cycle in ("2026-10", "2026-11"):
            self.shop.run(f"cycles close --all --cycle {cycle}")

        # November has 10 days of both plans at 100 a month, and 20 days of one at 300.
        [euros] = self.shop.request("GET /v1/revenue?from=2026-09&until=2027-02")["currencies"]
        self.assertEqual([own["recurring"] for own in euros["months"]], ["200.00"] * 2 + ["266.67"] + ["300.00"] * 3)
