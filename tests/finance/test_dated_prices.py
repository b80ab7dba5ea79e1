"""A price applies from its date to every customer, also before a scheduled catalogue version."""

from price_list import PriceListTest, catalogue, customer, plan, sku, tax


class DatedPricesTest(PriceListTest):
    def setUp(self):
        super().setUp()
        self.apply(customer("early"), customer("late", day=20))

    def test_one_command_reaches_every_billing_day_and_scheduled_versions(self):
        self.apply(catalogue("2026-08", storage="2"), catalogue("2026-09", storage="4"), catalogue("2026-10", "5"))
        self.use("early", "2026-07-05", usage_type="images")
        self.close("early", "2026-07")
        self.assertNotIn(
            "warning", self.shop.attempt("catalogue set-price shop calls --from 2026-08-10 --rate 1").stderr
        )
        self.use("early", "2026-08-09", "2026-08-10", "2026-09-01", "2026-10-01")
        self.use("late", "2026-08-09", "2026-08-10")
        # 100 calls cost 300 before the change and 100 after it. October's version sets its own rate of 5.
        self.assertEqual(
            [self.estimate("early", f"2026-{month:02}") for month in (8, 9, 10)], ["400.00", "100.00", "500.00"]
        )
        self.assertEqual(self.estimate("late", "2026-07"), "400.00")

        versions = self.versions()
        self.shop.run("catalogue set-price shop calls --from 2026-08-10 --rate 1")
        self.shop.run("catalogue set-price shop calls --from 2026-08-11 --rate 9 --dry-run")
        for arguments, message in [
            ("calls --from 2026-07-31 --rate 2", "the earliest possible day is 2026-08-01"),
            ("cals --from 2026-08-10 --rate 2", "has no SKU or price 'cals'"),
            ("calls --from soon --rate 2", "a day such as"),
            ("calls --from 2026-08-10 --tier 10:2 --tier :1", "per_unit"),
        ]:
            self.assertIn(message, self.shop.attempt(f"catalogue set-price shop {arguments}").stderr)
        self.assertEqual(self.versions(), versions)

    def test_a_missing_price_can_still_be_added_after_a_dated_change(self):
        self.use("early", "2026-07-05")
        self.use("early", "2026-07-05", usage_type="images")
        self.close("early", "2026-07")
        changed = catalogue(changes=[("2026-08-10", "1")])
        self.apply(changed)
        self.apply(changed | {"skus": [*changed["skus"], sku("images", rate="0.5")]})
        self.shop.run("bills issue --customer early --cycle 2026-07")
        bills = self.shop.request("GET /v1/customers/early/bills")["bills"]
        self.assertEqual([bill["payable"] for bill in bills], ["300.00", "50.00"])

    def test_apply_warns_of_what_a_change_reprices_misses_or_undoes(self):
        self.use("early", "2026-08-05")
        self.assertEqual(self.apply(catalogue(storage="2")), "")
        self.assertIn("already counted, for SKU calls from cycle 2026-08", self.apply(catalogue(calls="4")))
        cut = [("2026-08-10", "1")]
        warnings = self.apply(catalogue("2026-08", "4", cut))
        self.assertIn("`effective: 2026-07`", warnings)
        self.assertNotIn("already counted", warnings)
        self.assertEqual(self.apply(catalogue("2026-07", "4", cut)), "")
        self.assertIn("undoes the price change of SKU calls on 2026-08-10", self.apply(catalogue("2027-01", "4")))
        self.assertIn(
            "from 2027-01 undoes the new price of SKU storage", self.apply(catalogue("2026-10", "1", storage="7"))
        )

    def test_a_scheduled_version_blocks_neither_prices_nor_plans_nor_taxes(self):
        self.apply(catalogue("2026-11", storage="2"))
        self.apply(plan("team", "2026-10-01", "50"))
        self.apply(tax("2026-10", "10"))
        self.shop.run("catalogue set-price shop calls --from 2026-10 --rate 2")
        self.shop.run("customers create acme --plan team --since 2026-10-01")
        for usage_type in ("calls", "storage"):
            self.use("acme", "2026-10-02", "2026-11-02", usage_type=usage_type)
        # (50 + 200 + 100) x 1.1, and then (50 + 200 + 200) x 1.1.
        self.assertEqual([self.estimate("acme", cycle) for cycle in ("2026-10", "2026-11")], ["385.00", "495.00"])

        versions, more = self.versions(), catalogue("2026-10", "2")
        self.apply(catalogue(), more)
        more["skus"].append(sku("images", rate="1"))
        self.assertIn("lacks the new SKU images", self.attempt("apply", more)[1])
        self.assertEqual(self.versions(), versions)

    def test_a_plan_can_be_sold_from_its_first_day_on_any_billing_day(self):
        self.close("early", "2026-07")
        self.apply(plan("team", "2026-08-10", "31"))
        subscriptions = [{"id": "main", "plan": "team", "from": "2026-08-10"}]
        self.apply({"kind": "Contract", "customer": "late", "effective": "2026-07", "subscriptions": subscriptions})
        # The cycle from 20 July has 31 days, of which 10 are left.
        self.assertEqual(self.estimate("late", "2026-07"), "10.00")
