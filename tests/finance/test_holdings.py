"""Calls edit a customer's holdings, and leave its contract's JSON alone."""

import json

from test_books import BooksTest

CUSTOMERS = 60


class TestHoldings(BooksTest):
    def contract_operations(self):
        return sum(self.node.metric("reckoner_contract_operations_total"))

    def call(self, customer, path, body):
        self.request(f"POST /v1/customers/{customer}/{path}", body)

    def make_changes(self, customer):
        self.call(customer, "subscriptions/main", {"action": "change", "seats": "2"})
        self.call(customer, "coupons", {"id": "spring", "percent": "10", "months": 2})
        self.call(customer, "top-ups", {"id": "first", "amount": "50"})
        self.call(customer, "subscriptions/main", {"action": "change", "plan": "year"})

    def test_later_calls_neither_parse_nor_serialise_nor_compile_a_contract(self):
        names = [f"shop{number}" for number in range(CUSTOMERS)]
        for number, name in enumerate(names):
            self.sign_up(name, plan="month", postal_code=str(10_000 + number))
            self.call(name, "credits", {"id": "welcome", "amount": "5"})
        self.advance()
        before = self.contract_operations()
        for name in names:
            self.make_changes(name)
        self.advance()
        self.assertLess(self.contract_operations() - before, 10)

    def test_bills_of_holdings_verify_and_print(self):
        for customer, terms in (("anna", {}), ("bert", {"contract": "gross"})):
            self.sign_up(customer, plan="month", **terms)
            self.make_changes(customer)
            self.use(customer, 1000, "2026-10-01")
        self.advance("2026-11-10")
        self.close("2026-10")
        for customer in ("anna", "bert"):
            self.node.run(f"bills export --customer {customer} --cycle 2026-10 --out {customer}.json")
            self.node.run(f"bills verify {customer}.json")
        self.node.run("export focus --cycle 2026-10 --out focus")

    def test_the_contract_that_calls_have_made_applies_as_unchanged(self):
        self.sign_up("anna", plan="month")
        self.make_changes("anna")
        versions = self.request("GET /v1/customers/anna/documents")["contracts"]
        self.write("anna.json", json.dumps(versions[-1]["document"]))
        self.node.run("apply -f anna.json")
        self.assertEqual(self.request("GET /v1/customers/anna/documents")["contracts"], versions)
