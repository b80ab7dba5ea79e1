"""Credit notes, voids, grants and plan changes through a node, with their invoices and their verification."""

import json
from decimal import Decimal
from xml.etree import ElementTree

from price_list import PriceListTest, catalogue, plan, tax

ISSUER = {"name": "Example GmbH", "address": ["Kai 1"], "country": "DE", "tax_id": "DE123456789"}
RATES = [
    {"name": "EU", "countries": ["FR"], "has_tax_id": True, "percent": "0", "treatment": "reverse_charge"},
    {"name": "VAT", "percent": "20"},
]
TAX_ID = "--tax-id FR40303265045"
ACME = "/v1/customers/acme"


def yearly(name, amount, **fields):
    fees = [{"id": "base", "amount": amount, "period": "year", "in": "advance"}]
    return plan(name, "2026-07-01", amount, anchor="start", fees=fees, **fields)


class OpenItems(PriceListTest):
    def setUp(self):
        super().setUp()
        self.apply(
            catalogue(issuer=ISSUER, terms=[{"name": "standard"}]),
            yearly("year", "365"),
            yearly("large", "730"),
            yearly("trial", "100", trial_days=40),
            plan("paid", "2026-07-01", "31", allowances=[{"id": "calls", "units": "310"}]),
            tax("2026-07", "20", rates=RATES),
        )

    def sign_up(self, options, since="2026-07-01"):
        profile = "--name Acme --address Paris --country FR"
        self.shop.run(f"customers create acme {profile} --close manual --since {since} {options}")

    def payables(self):
        bills = self.shop.request(f"GET {ACME}/bills")["bills"]
        return [bill["payable"] for bill in sorted(bills, key=lambda bill: bill["number"])]

    def e_invoice(self, number):
        """The taxable amounts by category, and the documents that it refers to."""
        self.shop.run(f"bills print --customer acme --bill acme-{number:04} --out {number}.xml")
        root = ElementTree.parse(self.shop.folder / f"{number}.xml").getroot()
        rows = root.findall(".//{*}TaxSubtotal")
        bases = {row.findtext("{*}TaxCategory/{*}ID"): row.findtext("{*}TaxableAmount") for row in rows}
        return bases, [row.text for row in root.findall(".//{*}InvoiceDocumentReference/{*}ID")]

    def verify(self, cycle):
        self.shop.run(f"bills export --customer acme --cycle {cycle} --out {cycle}.json")
        self.shop.run(f"bills verify {cycle}.json")

    def test_a_void_reissues_a_credit_note_under_the_new_tax(self):
        self.sign_up("")
        self.use("acme", "2026-07-05")
        self.close("acme", "2026-07")
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 12 --reason Outage")
        self.shop.request(f"POST {ACME}/payers/acme/receipts", {"reference": "r", "amount": "348", "currency": "EUR"})
        self.shop.run(f"customers update acme {TAX_ID}")
        self.shop.run("bills void --customer acme --bill acme-0001 --reason Tax --confirm")
        self.assertEqual(self.payables(), ["360.00", "-12.00", "-360.00", "12.00", "300.00", "-10.00"])
        self.assertEqual(self.e_invoice(4), ({"S": "10.00"}, ["acme-0002"]))
        self.assertEqual(self.e_invoice(6), ({"AE": "10.00"}, ["acme-0005"]))
        self.assertEqual(self.shop.balance("acme"), Decimal(290 - 348))
        self.verify("2026-07")

    def test_unused_time_keeps_a_rate_of_zero_and_its_credit_note(self):
        self.sign_up(f"--plan year {TAX_ID}")
        self.close("acme", "2026-07")
        self.shop.run("bills refund --customer acme --bill acme-0001 --line 1 --amount 50 --reason Outage")
        change = {"action": "change", "plan": "large", "from": "2026-08-01"}
        self.assertEqual(self.shop.request(f"POST {ACME}/subscriptions/main", change)["due"], "334.00")
        self.close("acme", "2026-08")
        self.assertEqual(self.e_invoice(3), ({"AE": "334.00"}, ["acme-0001"]))
        self.verify("2026-07")
        self.verify("2026-08")

    def test_a_proration_credit_takes_the_tax_of_its_reissued_charge(self):
        self.sign_up("--plan year")
        self.shop.run("subscriptions end --customer acme --from 2026-08-01")
        self.close("acme", "2026-07")
        self.close("acme", "2026-08")
        self.shop.run(f"customers update acme {TAX_ID}")
        self.shop.run("bills void --customer acme --bill acme-0001 --reason Tax --confirm")
        self.shop.await_balance("acme", "31")
        self.assertEqual(self.e_invoice(5)[0], {"S": "334.00", "AE": "-334.00"})

    def test_a_credit_note_verifies_after_another_bill_is_voided(self):
        self.sign_up("--plan year")
        self.shop.run("bills issue --customer acme --cycle 2026-07")
        self.shop.run("subscriptions change large --customer acme --from 2026-07-11")
        self.close("acme", "2026-07")
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 438 --reason Outage", (0, 2))
        self.shop.run("bills void --customer acme --bill acme-0002 --reason Address --confirm")
        self.assertEqual(self.payables(), ["438.00", "426.00", "-12.00", "-426.00", "426.00"])
        self.verify("2026-07")

    def test_a_coupon_returns_one_month_and_names_the_invoice(self):
        self.sign_up("--plan year")
        self.shop.run("bills issue --customer acme --cycle 2026-07")
        self.shop.run("customers coupon acme --id sorry --percent 100 --effective 2026-07")
        self.close("acme", "2026-07")
        self.assertEqual(self.e_invoice(2), ({"S": "30.42"}, ["acme-0001"]))
        self.verify("2026-07")

    def test_a_coupon_leaves_the_later_months_at_their_price(self):
        self.sign_up("--plan year")
        self.shop.run("bills issue --customer acme --cycle 2026-07")
        self.shop.run("customers coupon acme --id sorry --amount 30 --effective 2026-07")
        for cycle in ("2026-07", "2026-08"):
            self.close("acme", cycle)
        rejected = self.shop.attempt("customers coupon acme --id late --percent 10")
        self.assertIn("set `effective` to 2027-07", rejected.stderr)
        late = self.shop.request(f"POST {ACME}/coupons", {"id": "late", "percent": 10, "effective": "2026-10"})
        self.assertIn("before its renewal on 2027-07-01", json.dumps(late["warnings"]))
        self.shop.run("subscriptions end --customer acme --from 2026-09-01")
        self.close("acme", "2026-09")
        # 303 days are left, with 20% of tax.
        self.assertEqual(self.payables(), ["438.00", "-36.00", "-363.60"])
        for cycle in ("2026-07", "2026-09"):
            self.verify(cycle)

    def test_a_correction_and_a_credit_note_show_the_recipient_that_their_tax_is_for(self):
        def recipient(number):
            self.e_invoice(number)
            party = ElementTree.parse(self.shop.folder / f"{number}.xml").find(".//{*}AccountingCustomerParty")
            return party.findtext(".//{*}StreetName"), party.findtext(".//{*}PartyTaxScheme/{*}CompanyID")

        self.sign_up(TAX_ID)
        self.use("acme", "2026-07-05")
        self.close("acme", "2026-07")
        for day, change in (("06", "--address Lyon"), ("07", "--address Bonn --country DE --tax-id DE811907980")):
            self.shop.run(f"customers update acme {change}")
            self.use("acme", f"2026-07-{day}")
            self.shop.run("bills issue --customer acme --cycle 2026-07")
        self.shop.run("bills refund --customer acme --bill acme-0001 --amount 10 --reason Outage")
        self.use("acme", "2026-08-05")
        self.close("acme", "2026-08")
        french = [(street, "FR40303265045") for street in ("Paris", "Lyon", "Lyon", "Lyon")]
        self.assertEqual([recipient(number) for number in range(1, 6)], [*french, ("Bonn", "DE811907980")])

    def test_a_new_tax_rate_has_the_period_of_the_earlier_charges(self):
        self.apply(tax("2026-07", "20"))
        self.sign_up(f"--plan year {TAX_ID}")
        self.shop.run("bills issue --customer acme --cycle 2026-07")
        self.apply(tax("2026-07", "20", rates=RATES))
        self.close("acme", "2026-07")
        self.assertEqual(self.e_invoice(2), ({"S": "365.00", "AE": "-365.00"}, ["acme-0001"]))
        lines = ElementTree.parse(self.shop.folder / "2.xml").findall(".//{*}CreditNoteLine")
        self.assertEqual([line.findtext(".//{*}EndDate") for line in lines], ["2027-06-30"] * 2)

    def test_a_bill_that_rounds_the_tax_of_top_ups_again_corrects_nothing(self):
        # Each top-up has 2.01 of tax, and both together 4.01.
        self.sign_up("", since="2026-10-01")
        for name in "ab":
            self.shop.run(f"customers top-up acme --id {name} --amount 10.03")
        self.use("acme", "2026-10-05")
        self.shop.run("bills issue --customer acme --cycle 2026-10")
        self.assertEqual(self.e_invoice(3), ({"S": "279.94"}, []))

    def test_a_dry_run_uses_the_rest_of_a_credit_once(self):
        self.sign_up("")
        self.shop.run("customers credit acme --id promo --amount 400 --effective 2026-07")
        self.use("acme", "2026-07-05")
        self.close("acme", "2026-07")
        self.shop.run("accounts add acme-eu --customer acme")
        self.use("acme", "2026-07-06", "2026-08-05")
        # August uses the 100 that are left, so the two bills are for 200 and 300, with 20% of tax.
        [planned] = self.shop.json("cycles close --all --cycle 2026-08 --dry-run")["currencies"]
        self.assertEqual((planned["due_at_close"], planned["corrections_at_close"]), ("240.00", "360.00"))
        self.shop.run("cycles close --all --cycle 2026-08")
        self.shop.await_balance("acme", "600")

    def test_a_coupon_waits_for_the_first_charge(self):
        self.sign_up("--plan trial")
        for name, effective in (("early", "2026-07"), ("hi", "first_charge")):
            for verdict in ("changed", "same"):
                coupon = {"id": name, "percent": 50, "months": 6, "effective": effective}
                reply = self.shop.request(f"POST {ACME}/coupons", coupon)
                self.assertEqual((reply["verdict"], reply["effective"], reply["warnings"]), (verdict, "2026-08", []))
        # Half of the year's 100 is covered twice: 100 x 0.75 x 0.75 x 1.2.
        self.assertEqual(self.estimate("acme", "2026-08"), "67.50")

    def test_a_top_up_right_after_a_subscription_does_not_pay_its_fee(self):
        self.sign_up("", since="2026-10-01")
        self.shop.request(f"POST {ACME}/subscriptions/main", {"action": "start", "plan": "year", "at_once": True})
        self.shop.request(f"POST {ACME}/top-ups", {"id": "order", "amount": 25})
        self.shop.request(f"POST {ACME}/subscriptions/next", {"action": "start", "plan": "year", "from": "2026-10-20"})
        self.shop.await_balance("acme", "468")
        [wallet] = self.shop.request(f"GET {ACME}/allowance")["allowances"]
        self.assertEqual(self.payables(), ["438.00", "30.00"])
        self.assertEqual((wallet["left"], wallet["left_at_close"]), ("25.00", "25.00"))

    def test_a_quote_shows_the_usage_that_becomes_chargeable(self):
        # The end lowers the fee to three days, which include 30 of the 100 calls. The others cost 70 x 3.00 x 1.2.
        self.sign_up("--plan paid")
        self.use("acme", "2026-07-02")
        quote = self.shop.request(f"POST {ACME}/subscriptions/main", {"action": "end", "from": "2026-07-04"})
        self.assertEqual(quote["usage_due"], "252.00")

    def test_a_minimum_over_rising_annual_tiers_is_rejected(self):
        self.sign_up("")
        pool = {"split_by": ["payer"], "period": "contract_year"}
        price = {"id": "up", "model": "volume", "pool": pool, "tiers": [{"up_to": "9", "rate": "1"}, {"rate": "2"}]}
        prices = catalogue("2026-11", issuer=ISSUER, terms=[{"name": "standard"}], prices=[price])
        prices["skus"].append({"id": "images", "match": {"usage_type": "images"}, "unit": "images", "price": "up"})
        clauses = [{"id": "floor", "mechanism": "minimum", "amount": "80"}]
        contract = {"kind": "Contract", "customer": "acme", "effective": "2026-11", "clauses": clauses}
        code, output = self.attempt("apply", prices, contract)
        self.assertEqual(code, 1)
        self.assertIn("clause floor covers the annual volume price up", output)

    def test_a_correction_of_credited_usage_is_held(self):
        self.sign_up("")
        self.use("acme", "2026-07-05")
        self.use("acme", "2026-07-06", usage_type="storage")
        self.close("acme", "2026-07")
        self.shop.run("bills refund --customer acme --bill acme-0001 --line 1 --amount 36 --reason Outage")
        for usage_type, day, is_held in [("storage", "2026-07-06", False), ("calls", "2026-07-05", True)]:
            row = {"id": usage_type, "account": "acme", "service": "api", "usage_type": usage_type, "quantity": "-10"}
            rows = json.dumps(row | {"start": day, "corrects": f"acme/{usage_type}/{day}"})
            self.shop.run(f"usage push -f {self.shop.write('less.jsonl', rows)}", (0, 2))
            done = self.shop.attempt("bills issue --customer acme --cycle 2026-07")
            self.assertEqual("has a credit note" in done.stderr, is_held, done.stderr)
        self.shop.run("bills issue --customer acme --cycle 2026-07 --credit-notes separate")
        self.assertEqual(self.payables(), ["480.00", "-36.00", "-12.00", "-36.00"])
