"""Costs by day and by dimension, checked against arithmetic and against the bills."""

from decimal import Decimal

import tools
from harness import wait_until
from price_list import plan
from token_shop import ACME, MILLION, TokenShopTest, catalogue, contract

TIERS = {"model": "graduated", "free_units": "10", "tiers": [{"up_to": "10", "rate": "3"}, {"rate": "1"}]}


class Costs(TokenShopTest):
    def reply(self, query="", cycle="2026-09", customer="acme"):
        return self.shop.request(f"GET /v1/customers/{customer}/costs?cycle={cycle}&{query}")

    def rows(self, query, **which):
        """The values of each row up to its quantity, and its cost."""

        def cells(row):
            names = [row[name] for name in ("day", "meter", "sku", "account") if name in row]
            quantity = [row["quantity"]] if "quantity" in row else []
            return (*names, *(attribute["value"] for attribute in row["attributes"]), *quantity, row["cost"])

        return [cells(row) for row in self.reply(query, **which)["rows"]]

    def check_against_bills(self):
        bills = self.shop.request(f"GET {ACME}/estimate?cycle=2026-09")["bills"]
        for issued in self.shop.request(f"GET {ACME}/bills?cycle=2026-09")["bills"]:
            bills += self.shop.request(f"GET {ACME}/bills/{issued['number']}")["bills"]
        lines = [line for bill in bills for line in bill["detail"]["lines"] if line["kind"] == "usage"]
        for query in ("", "window=day&group_by=attribute:key,attribute:model,sku"):
            subtotals = [Decimal(row["subtotal"]) for row in self.reply(query)["rows"]]
            self.assertEqual(sum(subtotals), sum(Decimal(line["amount"]) for line in lines))

    def test_tiers_are_averaged_over_the_days_of_open_and_closed_cycles(self):
        discount = {"id": "partner", "mechanism": "percent", "kind": "cross_service", "percent": "10"}
        self.open(
            catalogue(TIERS), contract(discount, {"id": "gift", "mechanism": "credit", "amount": "5", "stage": "after"})
        )
        self.use("input", "2026-09-03", 10 * MILLION)
        self.use("input", "2026-09-04", 20 * MILLION)
        self.use("input", "2026-09-04", 10 * MILLION, key="b", model="large-2")
        self.use("output", "2026-09-04", MILLION, key="b")

        # 40M input tokens cost 10 × 0 + 10 × 3 + 20 × 1 = 50.00, or 1.25 a million. The discount takes off a tenth.
        by_key = [("2026-09-03", "a", "11.25"), ("2026-09-04", "a", "22.50"), ("2026-09-04", "b", "24.75")]
        self.assertEqual(self.rows("window=day&group_by=attribute:key"), by_key)
        self.assertEqual(
            self.rows("meter=input&group_by=attribute:model"),
            [("large", "30000000", "33.75"), ("large-2", "10000000", "11.25")],
        )
        self.assertEqual(
            self.reply()["rows"], [{"attributes": [], "subtotal": "65.00", "discount": "-6.50", "cost": "58.50"}]
        )
        self.close()
        self.assertEqual(self.rows("window=day&group_by=attribute:key"), by_key)

        # With 30M late tokens, 70M cost 80.00. Sevenths have no exact decimal form.
        self.use("input", "2026-09-30", 30 * MILLION, key="c")
        self.check_against_bills()
        with_late = self.rows("window=day&group_by=attribute:key")
        self.assertEqual(sum(Decimal(row[-1]) for row in with_late), Decimal("85.50"))
        [correction] = self.issue()
        self.shop.run(f"bills void --customer acme --bill {correction['number']} --reason test --confirm")
        self.check_against_bills()
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 1 --reason goodwill")
        self.assertEqual(self.rows("window=day&group_by=attribute:key"), with_late)

        self.shop.set_clock("2027-03-06T09:00:00")
        self.shop.token = ""
        for cycle in ("2026-10", "2026-11", "2026-12", "2027-01"):
            self.close(cycle)
        wait_until("January is closed", lambda: self.reply(cycle="2027-01")["rows"] == [])
        self.assertEqual(self.rows("window=day&group_by=attribute:key"), with_late)

    def test_each_plan_prices_its_own_days(self):
        basic = plan("basic", "2026-07-01", "30", allowances=[{"id": "input", "units": "10"}])
        pro = plan("pro", "2026-07-01", "90", prices=[{"id": "input", "model": "per_unit", "rate": "2"}])
        changes = [{"from": "2026-09-11", "plan": "pro"}]
        subscription = {"id": "main", "plan": "basic", "from": "2026-09-01", "to": "2026-09-21", "changes": changes}
        self.open(catalogue(), basic, pro, contract(subscriptions=[subscription]))
        self.use("input", "2026-09-05", 12 * MILLION)
        self.issue()
        self.use("input", "2026-09-15", 12 * MILLION)
        self.use("input", "2026-09-25", 12 * MILLION)

        # Basic includes 10M, so 2M cost 3.00 each. Then 12M cost 2.00 each, and 12M the list price.
        expected = [("2026-09-05", "6.00"), ("2026-09-15", "24.00"), ("2026-09-25", "36.00")]
        self.assertEqual(self.rows("window=day"), expected)
        self.close()
        self.assertEqual(self.rows("window=day"), expected)
        self.check_against_bills()

    def test_a_dated_price_applies_from_the_customers_own_day(self):
        price = {"model": "per_unit", "rate": "3", "changes": [{"from": "2026-10-01", "rate": "5"}]}
        self.open(catalogue(price), day=15, zone="Asia/Tokyo")
        self.use("input", "2026-09-30T14:00:00Z", MILLION)
        self.use("input", "2026-09-30T16:00:00Z", 2 * MILLION)
        self.assertEqual(self.rows("window=day", cycle=""), [("2026-09-30", "3.00"), ("2026-10-01", "10.00")])
        reply = self.reply(cycle="")
        self.assertEqual(
            [reply[key] for key in ("cycle", "first_day", "last_day")], ["2026-09", "2026-09-15", "2026-10-14"]
        )

    def test_charges_without_a_day_are_not_spread(self):
        self.open(catalogue({"model": "per_unit", "rate": "3", "minimum": "10"}))
        self.use("input", "2026-09-03", MILLION)
        self.use("input", "2026-09-04", 7, model="unlisted")
        self.use("storage", "2026-09-03", 8)
        self.use("peak", "2026-09-03", 4)
        self.use("peak", "2026-09-04", 6)
        self.assertEqual(
            self.rows("window=day&group_by=meter,sku"),
            [
                ("", "input", "input", "0", "7.00"),
                ("2026-09-03", "input", "input", "1000000", "3.00"),
                ("2026-09-03", "peak", "peak", "", "8.00"),
                ("2026-09-03", "storage", "storage", "8", "4.00"),
                ("2026-09-04", "input", "", "7", "0.00"),
                ("2026-09-04", "peak", "peak", "", "4.00"),
            ],
        )
        self.assertEqual(self.reply()["meters_without_days"], [])
        self.check_against_bills()
        [unpriced] = self.shop.request(f"GET {ACME}/estimate?cycle=2026-09")["bills"][0]["detail"]["unpriced"]
        self.assertIn({"name": "model", "value": "unlisted"}, unpriced["attributes"])

    def test_an_imported_customer_has_costs_after_a_bulk_close(self):
        self.open(catalogue())
        self.shop.sign_up("birch")
        self.use("output", "2026-09-03", 2 * MILLION, account="birch")
        expected = [("2026-09-03", "birch", "30.00")]
        self.assertEqual(self.rows("window=day&group_by=account", customer="birch"), expected)
        self.shop.run("cycles close --all --cycle 2026-09")
        self.assertEqual(self.rows("window=day&group_by=account", customer="birch"), expected)
        self.assertEqual(self.rows("window=day", customer="birch", cycle=""), [])

    def test_every_client_reads_the_same_rows(self):
        self.open(catalogue())
        shop, query = self.shop, "window=day&group_by=attribute:model"
        self.use("input", "2026-09-03", MILLION)
        reply = self.reply(query)
        flags = "--customer acme --cycle 2026-09 --window day --group-by attribute:model"
        self.assertEqual(shop.json(f"usage costs {flags}"), reply)
        self.assertRegex(shop.run(f"usage costs {flags}"), r"2026-09-03 +large +3.00 +0.00 +3.00")
        table = shop.request(f"GET {ACME}/costs?cycle=2026-09&{query}&format=csv").splitlines()
        self.assertEqual(table, ["day,attributes.model,subtotal,discount,cost", "2026-09-03,large,3.00,0.00,3.00"])

        with tools.module("reckoner").Reckoner(f"http://{shop.address}", token=shop.token) as client:
            [row] = client.customer("acme").costs("2026-09", window="day", group_by="attribute:model").rows
        self.assertEqual((row.day, row.attributes[0].value, row.cost), ("2026-09-03", "large", Decimal(3)))

        link = shop.run("token link --customer acme").split("#")[1].split()[0]
        self.assertEqual(shop.request(f"GET {ACME}/costs?cycle=2026-09&{query}", token=link), reply)
        shop.sign_up("birch")
        self.assertEqual(shop.call("GET /v1/customers/birch/costs", link)[0], 404)
        for bad, detail in [
            ("window=week", "`day` or `cycle`"),
            ("group_by=model", "attribute:NAME"),
            ("group_by=attribute:colour", "cannot group by 'attribute:colour'"),
            ("meter=tokens", "no meter 'tokens'"),
            ("cycle=2031-01", "is not open"),
        ]:
            status, problem = shop.call(f"GET {ACME}/costs?{bad}", link)
            self.assertIn(status, (400, 409))
            self.assertIn(detail, problem["detail"])
