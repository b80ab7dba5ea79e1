"""`simulate --against` for a customer who used 100 calls for 300.00 in each of July, August and September."""

import json

from price_list import PriceListTest, catalogue, customer, plan

MONTHS = ["2026-07", "2026-08", "2026-09"]
QUARTER = "2026-07..2026-09"


def contract(effective, *clauses, name="acme", **fields):
    return {"kind": "Contract", "customer": name, "effective": effective, "clauses": list(clauses)} | fields


def percent(share, **dates):
    return {"id": f"off-{share}", "mechanism": "percent", "kind": "cross_service", "percent": share} | dates


CREDIT = {"id": "migration", "mechanism": "credit", "amount": "400"}


class Quotes(PriceListTest):
    def bill(self, *documents, name="acme", months=MONTHS):
        self.apply(customer(name), *documents)
        self.use(name, *[f"{month}-20" for month in months])
        for month in MONTHS:
            self.close(name, month)

    def quote(self, cycles, *drafts):
        path = self.shop.write("draft.yaml", "\n---\n".join(json.dumps(draft) for draft in drafts))
        done = self.shop.attempt(f"simulate --against {cycles} --customer acme -f {path} -o json")
        self.assertEqual(done.returncode, 0, done.stderr)
        report = json.loads(done.stdout)
        amounts = [float(row["simulated"]) for row in report["cycles"]]
        self.assertEqual(sum(float(row["simulated"]) for row in report["payers"]), sum(amounts))
        return amounts

    def test_a_quote_is_the_bill_of_a_twin_that_has_signed(self):
        bands = [{"up_to": "450", "percent": "0"}, {"percent": "10"}]
        volume = {"id": "v", "mechanism": "volume", "model": "graduated", "period": "contract_year", "bands": bands}
        self.bill()
        for number, (clause, expected) in enumerate(
            [
                (CREDIT, [0, 200, 300]),
                # 10% off the year's spend above 450.
                (volume, [300, 285, 270]),
                ({"id": "setup", "mechanism": "fee", "amount": "50", "once": True}, [350, 300, 300]),
                ({"id": "paid", "mechanism": "prepayment", "amount": "500", "purchase": True}, [500, 100, 300]),
            ]
        ):
            for effective in ("2026-07", "2027-03"):
                self.assertEqual(self.quote(QUARTER, contract(effective, clause)), expected, clause)
            self.assertEqual([self.quote(month, contract("2026-07", clause))[0] for month in MONTHS], expected)

            twin = f"twin{number}"
            self.bill(contract("2026-07", clause, name=twin), name=twin)
            bills = self.shop.request(f"GET /v1/customers/{twin}/bills")["bills"]
            billed = [sum(float(bill["payable"]) for bill in bills if bill["cycle"] == month) for month in MONTHS]
            self.assertEqual(billed, expected)

    def test_the_dates_of_a_later_draft_move_with_it(self):
        self.apply(plan("pro", "2026-07-01", "31"))
        self.bill()
        steps = [percent("10", effective="2027-01", until="2027-02"), percent("20", effective="2027-02")]
        self.assertEqual(self.quote(QUARTER, contract("2027-01", *steps, until="2027-03")), [270, 240, 300])

        # 10 of July's 31 days.
        subscription = {"id": "main", "plan": "pro", "from": "2027-01-22"}
        self.assertEqual(self.quote(QUARTER, contract("2027-01", subscriptions=[subscription])), [310, 331, 331])

        prices = catalogue("2027-01", calls="2", changes=[("2027-02-10", "1")])
        self.assertEqual(self.quote(QUARTER, prices), [200, 100, 100])

    def test_later_plans_and_shared_terms_apply(self):
        shared = {"kind": "SharedContract", "name": "standard", "catalogue": "shop", "effective": "2026-07"}
        self.apply(plan("pro", "2026-07-01", "30"), shared)
        subscriptions = [{"id": "main", "plan": "pro", "from": "2026-07-01"}]
        self.bill(contract("2026-07", extends="standard", subscriptions=subscriptions))
        self.assertEqual(self.quote(QUARTER, plan("pro", "2027-01-01", "40", **{"for": "all"})), [340] * 3)
        draft = shared | {"effective": "2027-01", "clauses": [percent("10", effective="2027-02")]}
        self.assertEqual(self.quote(QUARTER, draft), [330, 297, 297])
        self.assertEqual([self.quote(month, shared | {"clauses": [CREDIT]})[0] for month in MONTHS], [0, 260, 330])

    def test_a_draft_replaces_the_balance_that_real_bills_have_used(self):
        self.bill(contract("2026-07", CREDIT))
        self.assertEqual(self.quote(QUARTER, contract("2026-07", CREDIT)), [0, 200, 300])
        self.assertEqual(self.quote(QUARTER, contract("2026-07", CREDIT | {"amount": "700"})), [0, 0, 200])
        self.assertEqual(self.quote(QUARTER, catalogue(calls="3.5")), [0, 300, 350])

        # A draft keeps the clauses that it omits, as `apply` does.
        renamed = {"kind": "Contract", "customer": "acme", "effective": "2026-07", "name": "Order 2"}
        self.assertEqual(self.quote(QUARTER, renamed), [0, 200, 300])

    def test_a_month_without_usage_counts_too(self):
        self.bill(months=["2026-07", "2026-09"])
        minimum = {"id": "least", "mechanism": "minimum", "amount": "100", "payer": "acme"}
        self.assertEqual(self.quote(QUARTER, contract("2026-07", minimum)), [300, 100, 300])

    def test_a_range_needs_a_customer_and_an_order(self):
        for options, message in [(QUARTER, "needs --customer"), ("2026-09..2026-07", "ends before it starts")]:
            code, output = self.attempt(f"simulate --against {options}", catalogue())
            self.assertNotEqual(code, 0)
            self.assertIn(message, output)
