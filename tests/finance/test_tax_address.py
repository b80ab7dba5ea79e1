"""The address that decides a bill's tax: when it is fixed, whose it is, and which tax ids count."""

from datetime import date, timedelta

from test_books import PRICES, TAX_ID, BooksTest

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
DEAL = """
kind: Contract
customer: anna
effective: 2026-10
until: 2026-11
clauses:
  - { id: partner, mechanism: percent, kind: cross_service, percent: "10" }
  - { id: vat, mechanism: tax, rates: [{ name: Reduced, percent: "7" }] }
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

    def close_after(self, month):
        self.advance(str(date.fromisoformat(f"{month}-01") + timedelta(40)))
        self.close(month)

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
        for report in ("invoices 2026", "receivables 2026-11-10"):
            self.assertEqual(
                sorted(self.rows(f"{report} --csv", "payer name")), ["berlin Group GmbH", "group Group SA"]
            )

    def test_an_address_needs_a_country(self):
        for address in ("--address Paris", "--city Paris"):
            self.assertIn("depends on its country", self.node.attempt(f"customers create anna {address}").stderr)
        for country in ("country: FR", "country: DE"):
            self.write("group.yaml", GROUP.replace(country, "address: [Main Street 1]"))
            rejection = self.node.attempt("apply -f group.yaml").stdout
            self.assertIn("depends on its country", " ".join(rejection.split()))

    def test_a_stored_address_without_a_country_holds_its_bill(self):
        catalogue, rates = PRICES.replace("app", "shop").replace("RE-", "R-").replace("GS-", "G-").split("---")[:2]
        self.write("shop.yaml", catalogue)
        self.node.run("apply -f shop.yaml")
        for customer, address in (("anna", "--address Paris"), ("bert", ""), ("carl", "--city Paris")):
            self.node.run(f"customers create {customer} --catalogue shop {address}")
            self.use(customer, 1000, "2026-10-01")
        self.write("rates.yaml", rates.replace("2026-09", "2026-10"))
        self.node.run("apply -f rates.yaml")
        self.advance("2026-11-10")
        self.assertEqual([self.payables(name) for name in ("anna", "bert", "carl")], [[], ["119.00"], []])
        self.assertIn("customer 'anna' depends on its country", " ".join(self.node.attempt("work list").stdout.split()))

        self.node.run(f"customers update anna {ABROAD}")
        self.node.run("customers update carl --country DE")
        self.advance("2026-11-11")
        self.assertEqual([self.payables(name) for name in ("anna", "carl")], [["100.00"], ["119.00"]])
        self.verify("anna", "2026-10")

    def test_credits_count_for_the_vat_id_of_their_invoice(self):
        for customer in ("anna", "bert"):
            self.sign_up(customer, plan="year", name="Paris", country="FR", tax_id=TAX_ID)
        self.close_after("2026-10")
        self.node.run("customers update anna --tax-id FR83404833048")
        self.node.run("bills refund --customer anna --bill anna-0001 --amount 200 --reason Outage")
        self.node.run("customers update bert --tax-id ''")
        self.node.run("subscriptions end --customer bert --from 2026-12-13")
        self.close_after("2026-11")
        self.close_after("2026-12")
        # bert has used 73 of 365 days.
        self.assertEqual(self.rows("reverse-charge 2026 --basis service --csv", "tax_id base"), [f"{TAX_ID} 1240.00"])

    def test_only_a_vat_id_removes_the_vat(self):
        for customer, tax_id in [("typed", "12345"), ("short", TAX_ID[2:])]:
            self.sign_up(customer, plan="year", country="FR", tax_id=tax_id)
        self.assertEqual([self.payables("typed"), self.payables("short")], [["1428.00"], ["1200.00"]])

    def test_a_new_recipient_leaves_an_invoice_of_the_cycle_as_it_is(self):
        self.write("group.yaml", GROUP)
        self.node.run("apply -f group.yaml")
        self.use("berlin", 1000, "2026-10-01")
        self.node.run("bills issue --customer group --cycle 2026-10")
        self.write("moved.yaml", GROUP.split("---")[1].replace("DE, tax_id: DE811907980", f"FR, tax_id: {TAX_ID}"))
        self.node.run("apply -f moved.yaml")
        self.advance("2026-11-02")
        self.use("berlin", 3000, "2026-11-01")
        self.advance("2026-12-10")
        self.assertEqual(self.payables("group"), ["119.00", "300.00"])
        self.verify("group", "2026-10")

    def test_a_bill_of_zero_that_changes_a_tax_has_a_number(self):
        self.sign_up("anna")
        contract = DEAL.replace("mechanism: tax,", "mechanism: tax, included: true,")
        for percent in ("7", "19"):
            self.write("deal.yaml", contract.replace('"7"', f'"{percent}"'))
            self.node.run("apply -f deal.yaml")
            if percent == "7":
                self.use("anna", 1000, "2026-10-01")
            self.node.run("bills issue --customer anna --cycle 2026-10")
        bills = self.request("GET /v1/customers/anna/bills")["bills"]
        numbered = sorted((bill["invoice_number"], bill["payable"]) for bill in bills)
        self.assertEqual(numbered, [("RE-0001", "90.00"), ("RE-0002", "0.00")])

    def test_the_tax_outlasts_its_contract(self):
        self.sign_up("anna")
        self.write("deal.yaml", DEAL)
        self.node.run("apply -f deal.yaml")
        self.use("anna", 1000, "2026-10-01")
        self.advance("2026-11-02")
        self.use("anna", 1000, "2026-11-01")
        self.advance("2026-12-10")
        self.close("2026-10", "2026-11")
        self.assertEqual(self.payables("anna"), ["96.30", "107.00"])
        self.verify("anna", "2026-11")
