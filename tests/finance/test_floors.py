"""Minimums and commitments with their defaults, written as files. Each use is 100 units, and a call costs 3.00."""

import csv
from decimal import Decimal

import focus
from price_list import PriceListTest, catalogue, customer

SUPPORT = {"id": "support", "mechanism": "percent_fee", "percent": "10", "minimum": "40"}
MINIMUM = {"id": "floor", "mechanism": "minimum", "amount": "500"}


def contract(effective, *clauses, name="acme", **fields):
    return {"kind": "Contract", "customer": name, "effective": effective, "clauses": clauses} | fields


def commitment(name, *years, **fields):
    return {"id": name, "mechanism": "commitment", "years": years} | fields


class FloorsTest(PriceListTest):
    def months(self, *months):
        return [self.estimate("acme", f"2026-{month:02}") for month in months]

    def test_new_floors_count_fees_and_are_due_without_usage(self):
        self.apply(customer("acme"), contract("2026-07", SUPPORT, MINIMUM))
        self.apply(contract("2026-09", SUPPORT))
        self.use("acme", "2026-07-05")
        self.assertEqual(self.months(7, 8, 9), ["500.00", "500.00", "40.00"])

    def test_a_clause_keeps_the_terms_that_a_later_version_omits(self):
        self.apply(customer("acme"), contract("2026-07", SUPPORT, MINIMUM | {"counts_fees": False}))
        self.assertIn("`counts_fees` of clause floor", self.apply(contract("2026-08", SUPPORT, MINIMUM)))
        self.apply(contract("2026-09", SUPPORT, MINIMUM | {"id": "new"}))
        self.assertEqual(self.months(8, 9), ["540.00", "500.00"])

    def test_a_shared_minimum_has_the_same_defaults(self):
        shared = {"kind": "SharedContract", "name": "standard", "catalogue": "shop", "effective": "2026-07"}
        shared["clauses"] = [SUPPORT, MINIMUM]
        self.apply(shared, customer("acme"), contract("2026-07", extends="standard"))
        self.assertEqual((self.months(7), self.attempt("diff", shared)[0]), (["500.00"], 0))

    def test_a_true_up_gets_the_best_discount_of_its_scope(self):
        reserved = {"id": "reserved", "mechanism": "usage_commitment", "amount": "1000", "true_up": True}
        off = {"id": "off", "mechanism": "percent", "kind": "attribute", "scope": {"sku": "calls"}, "percent": "20"}
        self.apply(customer("acme"), contract("2026-07", reserved, off))
        self.use("acme", "2026-08-05")
        self.use("acme", "2026-09-05", usage_type="storage")
        # Storage of 100 has no discount, and the other 900 have 20% off.
        self.assertEqual(self.months(7, 8, 9), ["800.00", "800.00", "820.00"])

    def test_a_renewal_names_only_the_commitment_that_it_replaces(self):
        self.apply(customer("acme"), contract("2026-07", commitment("first", "1000", "1500")))
        self.use("acme", "2026-07-05")
        self.close("acme", "2026-07")
        renewal = contract("2026-08", commitment("second", "3000", "4000", replaces="first"), until="2026-10")
        self.apply(renewal)
        self.assertEqual(self.attempt("diff", renewal)[0], 0)
        self.close("acme", "2026-08")
        # The contract ends early, so the 700 that were taken over are due with both years.
        self.assertEqual(self.months(9), ["7700.00"])

    def test_an_order_that_could_bill_twice_is_rejected_with_its_replacement(self):
        stages = ["usage", "prepayment", "fees", "rounding"]
        for document in [contract("2026-07", SUPPORT, stages=stages), catalogue("2026-11", stages=stages)]:
            code, output = self.attempt("apply", customer("acme"), document)
            self.assertEqual(code, 1, output)
            self.assertIn("[usage, fees, prepayment, rounding]", " ".join(output.split()))

    def test_the_spend_agreements_of_the_focus_specification_export_1200(self):
        monthly = MINIMUM | {"amount": "60"}
        prepaid = {"id": "advance", "mechanism": "prepayment", "amount": "1200", "purchase": True}
        scenarios = {"a1": [], "a2": [monthly], "b1": [prepaid], "b2": [monthly, prepaid]}
        self.apply(catalogue("2025-04", calls="0.12", name="focus"))
        for name, clauses in scenarios.items():
            deal = contract("2025-04", commitment("deal", "1200"), *clauses, name=name, until="2026-04")
            self.apply(customer(name, "2025-04", catalogue="focus"), deal)
        costs = {name: [Decimal(0), Decimal(0)] for name in scenarios}
        # The three months with usage cost 48, 120 and 60.
        for month, uses in enumerate([4, 10, 5, *[0] * 9], start=3):
            cycle = f"{2025 + month // 12}-{month % 12 + 1:02}"
            for name in scenarios:
                if uses:
                    self.use(name, *(f"{cycle}-{day:02}" for day in range(1, uses + 1)))
                self.close(name, cycle)
            for row in self.focus_rows(cycle):
                costs[row["BillingAccountId"]][0] += Decimal(row["BilledCost"])
                costs[row["BillingAccountId"]][1] += Decimal(row["EffectiveCost"])
        self.assertEqual(costs, {name: [1200, 1200] for name in scenarios})
        for cycle in ["2025-04", "2026-03"]:
            focus.validate(self.shop.folder / cycle)

    def focus_rows(self, cycle):
        self.shop.run(f"export focus --cycle {cycle} --out {cycle}", (0, 2))
        with (self.shop.folder / cycle / "cost_and_usage.csv").open() as file:
            return list(csv.DictReader(file))
