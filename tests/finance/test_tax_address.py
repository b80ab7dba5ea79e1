"""The address that decides a bill's tax: when it is fixed, whose it is, and which tax ids count."""

from test_books import TAX_ID, BooksTest

GROUP = """
{ kind: Hierarchy, customer: group, catalogue: app, payers: [group, berlin], cycles: { first: 2026-10 } }
---
kind: Contract
customer: group
effective: 2026-10
bill_to:
  - { payer: group, name: Group SA, country: FR, tax_id: FR40303265045 }
  - { payer: berlin, name: Group GmbH, country: DE, tax_id: DE811907980 }
"""
ABROAD = f"--name Paris --country FR --tax-id {TAX_ID}"


class TestTaxAddress(BooksTest):
    """A sale in Germany has 19% VAT, and one to a French business has none."""

    def payables(self, customer):
        bills = self.request(f"GET /v1/customers/{customer}/bills")["bills"]
        return [bill["payable"] for bill in sorted(bills, key=lambda bill: bill["number"]) if bill["payable"] != "0.00"]

    def verify(self, customer, cycle):
        self.node.run(f"bills export --customer {customer} --cycle {cycle} --out bills.json")
        self.node.run("bills verify bills.json")

    def test_an_invoice_fixes_the_address_until_it_is_voided(self):
        self.sign_up("anna", plan="year")
        self.node.run(f"customers update anna {ABROAD}")
        self.use("anna", 1000, "2026-10-01")
        self.advance("2026-11-10")
        self.close("2026-10")
        self.assertEqual(self.payables("anna"), ["1428.00", "119.00"])
        self.verify("anna", "2026-10")
        self.node.run("bills void --customer anna --bill anna-0001 --reason Address --confirm")
        self.assertEqual(sum(map(float, self.payables("anna"))), 1300)

    def test_a_cycle_keeps_the_address_that_it_ended_with(self):
        self.sign_up("anna")
        self.use("anna", 1000, "2026-10-01")
        self.advance("2026-11-02")
        self.node.run(f"customers update anna {ABROAD}")
        self.use("anna", 2000, "2026-11-01")
        self.advance("2026-12-10")
        self.close("2026-10", "2026-11")
        self.assertEqual(self.payables("anna"), ["119.00", "200.00"])
        for number, cycle in [(1, "2026-10"), (2, "2026-11")]:
            self.verify("anna", cycle)
            self.node.run(f"bills print --customer anna --bill anna-000{number} --out invoice.html")
            self.assertEqual("Paris" in (self.node.folder / "invoice.html").read_text(), number == 2)

    def test_each_payer_is_taxed_by_its_own_address(self):
        self.write("group.yaml", GROUP)
        self.node.run("apply -f group.yaml")
        self.use("berlin", 1000, "2026-10-01")
        self.use("group", 2000, "2026-10-01")
        self.advance("2026-11-10")
        self.assertEqual(self.payables("group"), ["119.00", "200.00"])
        self.verify("group", "2026-10")

    def test_only_a_vat_id_removes_the_vat(self):
        for customer, tax_id in [("typed", "12345"), ("short", TAX_ID[2:])]:
            self.sign_up(customer, plan="year", country="FR", tax_id=tax_id)
        self.assertEqual([self.payables("typed"), self.payables("short")], [["1428.00"], ["1200.00"]])
