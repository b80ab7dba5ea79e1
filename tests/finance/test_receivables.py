"""Every bill is in the receivables, also without a collection policy, and says how it was settled."""

from statements import statement, transfer
from test_books import PRICES, BooksTest


class TestWithoutPolicy(BooksTest):
    def setUp(self):
        """Three customers owe 119.00 each."""
        super().setUp()
        self.write(
            "prices.yaml",
            PRICES.replace("terms: [{ name: standard }]\n", "").replace("Kai 1]", "Kai 1]\n  payment: [IBAN 1]"),
        )
        self.node.run("apply -f prices.yaml")
        for customer in ("anna", "bert", "carl"):
            self.sign_up(customer)
            self.use(customer, 1000, "2026-10-01")
        self.advance("2026-11-05")
        self.close("2026-10")

    def status(self, customer):
        bills = self.request(f"GET /v1/customers/{customer}/bills?cycle=2026-10")["bills"]
        return min(bills, key=lambda bill: bill["number"])["payment_status"]

    def printed(self, customer):
        self.node.run(f"bills print --customer {customer} --bill {customer}-0001 --out invoice.html")
        return (self.node.folder / "invoice.html").read_text()

    def test_a_voided_bill_never_reads_as_paid(self):
        self.node.run("payments receive --customer anna --reference a --amount 119")
        self.node.run("bills void --customer anna --bill anna-0001 --reason Address --confirm")
        self.advance("2028-06-01")
        self.assertIn("settled by a credit.", self.printed("anna"))

    def test_a_refund_that_the_bank_books_later_has_an_exchange_difference(self):
        self.write("rates.csv", "day,currency,rate\n2026-10-06,EUR,1.25\n2026-11-04,EUR,1.10\n")
        self.node.run("payments receive --customer anna --reference a --amount 319 --date 2026-10-06")
        self.node.run("payments pay-back --customer anna --reference b --bank")
        (self.node.folder / "bank.xml").write_bytes(statement([transfer("A", -200, "anna-0001")], OPBD=200, CLBD=0))
        self.node.run("bank import bank.xml --new-account")
        balances = self.balances("2026 --currency USD --rates rates.csv")
        self.assertEqual((balances["Assets:Bank"], balances.get("Assets:Clearing:Bank")), ("-250.00", None))

    def test_bills_keep_their_status_after_the_ledger_has_forgotten_them(self):
        self.assertEqual([self.status(name) for name in ("anna", "bert", "carl")], ["open"] * 3)
        self.node.run("payments receive --customer anna --reference a --amount 119")
        self.node.run("bills refund --customer bert --bill bert-0001 --amount 119 --reason outage")
        for day in ("2027-01-05", "2028-06-01"):
            self.advance(day)
            self.assertEqual([self.status(name) for name in ("anna", "bert", "carl")], ["paid", "credited", "overdue"])
            self.assertIn("This invoice has been paid.", self.printed("anna"))
            self.assertIn("settled by a credit.", self.printed("bert"))
            self.assertEqual(
                ["IBAN 1" in self.printed(name) for name in ("anna", "bert", "carl")], [False, False, True]
            )
        self.assertEqual(self.balances("2026")["Assets:Receivable"], "119.00")
        self.assertEqual(self.node.json("work list")["tasks"], [])
