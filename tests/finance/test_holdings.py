"""What calls and reads may cost. Calls edit holdings, balances need no bill, and stored bills are not rated again."""

import http.client
import json
import os
from concurrent.futures import ThreadPoolExecutor

from test_books import BooksTest

# The counts do not depend on it. Set RECKONER_CUSTOMERS=10000 for a run of a few minutes.
CUSTOMERS = int(os.environ.get("RECKONER_CUSTOMERS", "200"))
CONNECTIONS = 16


class TestHoldings(BooksTest):
    def contract_operations(self):
        return sum(self.node.metric("reckoner_contract_operations_total"))

    def rating_operations(self, operation):
        (count,) = self.node.metric(f'reckoner_rating_operations_total{{operation="{operation}"}}')
        return count

    def call(self, customer, path, body):
        self.request(f"POST /v1/customers/{customer}/{path}", body)

    def make_changes(self, customer):
        self.call(customer, "subscriptions/main", {"action": "change", "seats": "2"})
        self.call(customer, "coupons", {"id": "spring", "percent": "10", "months": 2})
        self.call(customer, "top-ups", {"id": "first", "amount": "50"})
        self.call(customer, "subscriptions/main", {"action": "change", "plan": "year"})

    def live_through(self, numbers):
        connection = http.client.HTTPConnection(self.node.address)
        headers = {"authorization": f"Bearer {self.token}", "content-type": "application/json"}
        for number in numbers:
            name = f"shop{number}"
            sign_up = {"customer": name, "plan": "month", "country": "DE", "postal_code": str(10_000 + number)}
            for path, body in (
                ("signups", sign_up),
                (f"customers/{name}/subscriptions/main", {"action": "change", "plan": "year"}),
                (f"customers/{name}/credits", {"id": "welcome", "amount": "5"}),
                (f"customers/{name}/top-ups", {"id": "first", "amount": "50"}),
            ):
                connection.request("POST", f"/v1/{path}", json.dumps(body), headers)
                response = connection.getresponse()
                text = response.read()
                self.assertLess(response.status, 300, text)
        connection.close()

    def test_calls_neither_parse_nor_serialise_nor_compile_a_contract(self):
        before = self.contract_operations()
        # Concurrent first calls would each fill the same caches.
        self.live_through([0])
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(self.live_through, (range(1, CUSTOMERS)[lane::CONNECTIONS] for lane in range(CONNECTIONS))))
        self.advance()
        self.assertLess(self.contract_operations() - before, 20)

    def test_a_balance_after_twenty_top_ups_reads_no_bill(self):
        self.sign_up("anna", plan="month")
        for number in range(20):
            self.call("anna", "top-ups", {"id": f"order-{number}", "amount": "50"})
        self.use("anna", 1000, "2026-10-01")
        self.advance()

        def work():
            return self.contract_operations(), *map(self.rating_operations, ("read_bill", "expand_plans"))

        before = work()
        (wallet,) = self.request("GET /v1/customers/anna/allowance")["allowances"]
        self.assertEqual([after - earlier for after, earlier in zip(work(), before, strict=True)], [0, 0, 1])
        # 20 x 50, less 1,000 calls at 0.10. The plan was invoiced before the first top-up.
        self.assertEqual(wallet["left"], "900.00")

    def test_reading_closed_bills_rates_nothing(self):
        rows = "".join(f"shop{number},month,DE,2026-10-01,false\n" for number in range(CUSTOMERS))
        self.write("customers.csv", "customer,plan,country,since,at_once\n" + rows)
        self.node.run("customers import customers.csv")
        self.use("shop7", 1000, "2026-10-01")
        self.advance("2026-11-10")
        self.close("2026-10")
        before = self.rating_operations("rate")
        self.assertGreaterEqual(before, CUSTOMERS)

        # (29.90 + 1,000 x 0.10) x 1.19.
        self.assertIn("154.58", self.node.run("bills show --customer shop7 --cycle 2026-10"))
        self.node.run("bills print --customer shop7 --bill shop7-0001 --out shop7.html")
        self.node.run("export focus --cycle 2026-10 --out focus")
        self.node.run("export hledger --cycle 2026-10 --out journal")
        self.assertEqual(self.rating_operations("rate"), before)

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
