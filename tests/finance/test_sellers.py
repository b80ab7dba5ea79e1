"""Marketplace sellers earn what their buyers have paid, and are paid it once."""

import csv
import re
from decimal import Decimal
from pathlib import Path

import tools
from harness import free_address, wait_until
from market import BUYERS, COMMISSION_VAT, SELLERS, VAT, MarketTest
from statements import ACCOUNT

IBAN = "DE89370400440532013000"
LIABILITY = "Liabilities:Sellers"
PLANS = """
kind: Plan
name: db-pro
catalogue: shop
effective: 2026-01-01
fees: [{ id: base, service: db, amount: "300", period: month, in: advance }]
discounts: [{ id: launch, percent: "10" }]
---
kind: Plan
name: team
catalogue: shop
effective: 2026-01-01
fees: [{ id: base, amount: "40", period: month, in: advance }]
discounts: [{ id: half, percent: "50" }]
"""
YEARLY = "---".join(
    f"""
kind: Plan
name: {name}
catalogue: shop
effective: 2026-01-01
anchor: start
fees: [{{ id: base, service: db, amount: "{amount}", period: year, in: advance }}]
"""
    for name, amount in [("small", 3650), ("large", 7300)]
)


class SalesTest(MarketTest):
    def setUp(self):
        super().setUp()
        self.shop.open(f"{BUYERS}---{PLANS}---\n{SELLERS}")
        self.shop.add("dbco", "sellers", COMMISSION_VAT)

    def refund(self, bill, flags):
        customer = bill.split("-")[0]
        self.shop.run(f"bills refund --customer {customer} --bill {bill} --reason outage {flags}")

    def payouts(self, name):
        self.shop.run(f"bank file {name} --paybacks --out {name}.xml --creditor Example --iban {ACCOUNT}", (0, 2))
        path = self.shop.folder / f"{name}.xml"
        if not path.exists():
            return []
        sepaxml, xmlschema = tools.module("sepaxml"), tools.module("xmlschema")
        xmlschema.validate(str(path), str(Path(sepaxml.__path__[0]) / "schemas/pain.001.001.09.xsd"))
        return re.findall(r'<InstdAmt Ccy="EUR">([^<]+).*?<IBAN>(\w+)', path.read_text(), re.DOTALL)

    def test_payments_a_refund_and_a_return_reach_two_statements(self):
        shop = self.shop
        shop.run(f"instruments add bank --customer dbco --transfer {IBAN} --holder 'DB Company'")
        shop.add_buyer("acme", VAT)
        shop.use("acme", db=1000, api=500)
        self.assertEqual((shop.close("acme"), shop.sales()), ("1785.00", [("acme-0001", "1000.00", "0.00")]))
        self.assertEqual(shop.accounts()[LIABILITY], -1000)
        shop.receive("acme", "1071")
        self.assertEqual(shop.sales(), [("acme-0001", "1000.00", "600.00")])
        second = shop.receive("acme", "714")
        self.assertEqual(shop.sales(), [("acme-0001", "1000.00", "1000.00")])
        self.refund("acme-0001", "--service db --amount 119")
        self.assertEqual(shop.sales(), [("acme-0001", "900.00", "900.00")])
        shop.await_proceeds("900")

        # -900 + 20% commission + 19% tax on the commission.
        shop.set_clock("2026-11-06T09:00:00")
        shop.run("cycles close --customer dbco --cycle 2026-09")
        self.assertEqual(shop.close("dbco", "2026-10"), "-685.80")
        payout = shop.await_payment("dbco", direction="out", amount="685.80")
        self.assertEqual((self.payouts("first"), self.payouts("second")), ([("685.80", IBAN)], []))
        self.assertIn("<Ustrd>payout dbco-0001<", (shop.folder / "first.xml").read_text())
        shop.run(f"payments report {payout['id']} --customer dbco --outcome received")
        self.assertEqual((shop.balance("dbco"), shop.accounts().get(LIABILITY)), (0, None))

        # The unapplied 119 settle a part: 900 x (1666 - 595) / 1666.
        shop.run(f"payments report {second['id']} --customer acme --outcome returned")
        self.assertEqual(shop.sales(), [("acme-0001", "900.00", "578.57")])
        shop.await_proceeds("-321.43", cycle="2026-11")
        shop.set_clock("2026-12-06T09:00:00")
        self.assertEqual(shop.close("dbco", "2026-11"), "244.93")

        # The buyer pays after all, and the next statement settles the clawback.
        shop.receive("acme", "595")
        shop.await_proceeds("321.43", cycle="2026-12")
        shop.set_clock("2027-01-02T09:00:00")
        self.assertEqual(shop.close("dbco", "2026-12"), "-244.93")
        self.assertEqual((shop.balance("dbco"), shop.balance("acme"), self.payouts("third")), (0, 0, []))
        income = {name: total for name, total in shop.accounts().items() if name.startswith(("Income", LIABILITY))}
        self.assertEqual(income, {"Income:Sales:Api": -500, "Income:Sales:Marketplace": -180})
        self.check_journal()
        for customer, cycle in [("acme", "2026-09"), ("dbco", "2026-11")]:
            shop.run(f"bills export --customer {customer} --cycle {cycle} --out {customer}.json")
            shop.run(f"bills verify {customer}.json")

    def test_a_credit_note_collects_nothing_of_an_unpaid_bill(self):
        cases = {"ours": ("--service api", "1000.00"), "theirs": ("--service db", "0.00")}
        cases |= {"all": ("--amount 1785", "0.00"), "half": ("--amount 892.50", "500.00")}
        for name, (flags, _) in cases.items():
            self.shop.add_buyer(name, VAT)
            self.shop.use(name, db=1000, api=500)
            self.shop.close(name)
            self.refund(f"{name}-0001", flags)
        self.assertEqual(self.shop.sales(), sorted((f"{name}-0001", sale, "0.00") for name, (_, sale) in cases.items()))
        self.shop.receive("ours", "595")
        self.shop.run("payers write-off ours-0001 --customer ours")
        self.assertIn(("ours-0001", "1000.00", "500.00"), self.shop.sales())
        self.shop.await_proceeds("500")
        unknown = self.shop.attempt("bills refund --customer half --bill half-0001 --reason typo --service bd")
        self.assertIn("its services are api, db", unknown.stderr)

    def test_a_sale_that_is_paid_in_thirds_loses_no_cent(self):
        self.shop.add_buyer("acme", {"id": "top", "mechanism": "minimum", "amount": "16.67"})
        self.shop.use("acme", db="33.33", api=1)
        self.assertEqual(self.shop.close("acme"), "50.00")
        for amount, collected in [("16.67", "11.11"), ("16.66", "22.22"), ("16.67", "33.33")]:
            self.shop.receive("acme", amount)
            self.assertEqual(self.shop.sales(), [("acme-0001", "33.33", collected)])

    def test_only_a_private_offer_lowers_a_sale(self):
        shop = self.shop
        discount = {"id": "ten", "mechanism": "percent", "kind": "cross_service", "percent": "10"}
        credit = {"id": "welcome", "mechanism": "credit", "amount": "5000"}
        offer = {"id": "deal", "mechanism": "private_rate", "scope": {"service": "db"}, "rate": "0.80"}
        shop.add_buyer("acme", discount)
        shop.add_buyer("birch", credit)
        shop.add_buyer("cedar", discount, offer, offer="large")
        for name, payable in [("acme", "1450.00"), ("birch", "1000.00"), ("cedar", "1250.00")]:
            shop.use(name, db=1000, api=500)
            self.assertEqual(shop.close(name), payable)
            shop.receive(name, payable)
        self.assertEqual([sale for _, sale, _ in shop.sales()], ["1000.00", "1000.00", "800.00"])
        shop.await_proceeds("2800")
        # The commission is 2,000 x 20% + 800 x 2% = 416, with 79.04 tax.
        shop.pay_early()
        self.assertEqual(shop.balance("dbco"), Decimal("-2304.96"))
        self.assertEqual(shop.tasks(), [("payout", "dbco")])
        self.assertIn("has no effect", shop.add_buyer("dune", credit | {"scope": {"service": "db"}}))

        shop.run("export focus --customer cedar --cycle 2026-09 --out focus")
        with next((shop.folder / "focus").glob("*cost*")).open() as file:
            providers = {(row["ServiceName"], row["ServiceProviderName"]) for row in csv.DictReader(file)}
        self.assertEqual(providers, {("api", "Example Cloud Ltd"), ("Fast Database", "dbco")})

    def test_a_rate_without_a_scope_taxes_only_the_commission(self):
        shop = self.shop
        shop.add("cdnco", "sellers", VAT)
        shop.add_buyer("acme")
        shop.use("acme", cdn=1000)
        shop.receive("acme", shop.close("acme"))
        shop.await_proceeds("1000", "cdnco")
        # -1,000 + 20% commission + 19% tax on the commission.
        self.assertEqual(shop.json("bills estimate --customer cdnco --cycle 2026-10")["bills"][0]["payable"], "-762.00")

    def test_commission_has_tiers_over_the_contract_year(self):
        tiers = [{"up_to": "1000", "rate": "0.20"}, {"rate": "0.10"}]
        clause = {"id": "tiers", "mechanism": "private_rate", "scope": {"sku": "public"}, "period": "contract_year"}
        self.shop.add("cdnco", "sellers", clause | {"tiers": tiers})
        self.shop.add_buyer("acme")
        self.shop.use("acme", cdn=1500, db=7)
        self.shop.receive("acme", self.shop.close("acme"))
        self.shop.await_proceeds("1500", "cdnco")
        self.shop.set_clock("2026-11-06T09:00:00")
        self.shop.run("cycles close --all --cycle 2026-09")
        self.assertEqual(self.shop.close("cdnco", "2026-10"), "-1250.00")

    def test_a_plan_discounts_only_its_owners_charges(self):
        plans = [{"id": plan, "plan": plan, "from": "2026-09-01", "at_once": False} for plan in ("db-pro", "team")]
        with self.assertRaisesRegex(AssertionError, "there is no agreement"):
            self.shop.add("birch", "shop", subscriptions=plans)
        self.shop.add_buyer("acme", subscriptions=plans)
        self.shop.use("acme", db=100, cdn=10, api=60)
        self.shop.close("acme")
        sold = [sum(Decimal(sale) for _, sale, _ in self.shop.sales(seller)) for seller in ("dbco", "cdnco")]
        # The seller takes 10% off 300 + 100, and the operator takes 50% off 40 + 60.
        self.assertEqual((sold, self.shop.balance("acme")), ([360, 10], 420))

    def test_a_bill_in_another_currency_earns_the_catalogues_currency(self):
        rates = [{"effective": "2026-01-01", "rate": "1.25"}]
        self.shop.add_buyer(
            "acme", VAT, {"id": "usd", "mechanism": "currency", "from": "EUR", "to": "USD", "rates": rates}
        )
        self.shop.use("acme", db=1000, api=200)
        self.shop.receive("acme", self.shop.close("acme"))
        self.refund("acme-0001", "--service db --amount 148.75")
        self.assertEqual(self.shop.sales(), [("acme-0001", "900.00", "900.00")])
        self.shop.await_proceeds("900")
        self.shop.pay_early()
        self.assertNotIn(LIABILITY, self.shop.accounts())
        self.check_journal()

    def test_usage_without_an_agreement_is_reported_and_can_be_billed_later(self):
        shop = self.shop
        shop.add("acme", "shop")
        shop.use("acme", db=1000, api=500)
        self.assertEqual((shop.close("acme"), shop.sales(), shop.tasks()), ("500.00", [], [("unpriced", "acme")]))
        self.assertIn("no_agreement", str(shop.json("bills show --customer acme --cycle 2026-09", (0, 2))))
        shop.receive("acme", "500")
        contract = "{ kind: Contract, customer: acme, effective: 2026-09, agreements: [{ service: db }] }"
        shop.run(
            f"bills void --customer acme --bill acme-0001 --reason late -f {shop.write('c.yaml', contract)} --confirm"
        )
        self.assertEqual((shop.sales(), shop.tasks()), ([("acme-0003", "1000.00", "333.33")], []))
        shop.run("bills void --customer acme --bill acme-0003 --reason again --confirm")
        self.assertEqual(shop.sales(), [("acme-0003", "0.00", "0.00"), ("acme-0005", "1000.00", "333.33")])
        shop.await_proceeds("333.33")

    def test_a_total_waits_for_its_seller(self):
        shop = self.shop

        def await_obstacle(text):
            wait_until(text, lambda: text in str(shop.json("work list", (0, 2))))
            self.assertEqual(shop.tasks(), [("seller", "")])

        shop.add("acme", "shop", agreements=[{"service": "cdn", "offer": "partner"}])
        shop.use("acme", cdn=70)
        shop.receive("acme", shop.close("acme"))
        await_obstacle("there is no customer 'cdnco'")
        self.assertEqual(shop.sales("cdnco"), [("acme-0001", "70.00", "70.00")])
        self.assertIn("UNKNOWN_CUSTOMER", shop.attempt("sellers sales cdnko").stderr)
        shop.apply(SELLERS.replace("name: sellers\n", "name: dollars\n").replace("EUR", "USD"))
        shop.add("cdnco", "dollars")
        await_obstacle("is in USD, but the sales are in EUR")
        shop.run("customers delete cdnco")
        shop.add("cdnco", "sellers")
        await_obstacle("no SKU for the commission of offer 'partner'")
        shop.apply(
            SELLERS.replace(
                "prices:",
                '  - { id: partner, match: { usage_type: commission, attributes: { offer: partner } }, unit: EUR, rate: "0" }\nprices:',
            )
        )
        shop.await_proceeds("70", "cdnco")
        wait_until("nothing waits", lambda: not shop.tasks())

    def test_imported_buyers_are_billed_in_bulk_with_late_usage(self):
        shop = self.shop
        template = shop.write("buyer.yaml", "name: buyer\nagreements: [{ service: db }]\n")
        table = shop.write("buyers.csv", "customer,contract\nacme,buyer\nbirch,buyer\ncedar,\n")
        shop.run(f"customers import {table} --contracts {template} --catalogue shop --since 2026-09-01 --close manual")
        for name in ("acme", "birch", "cedar"):
            shop.use(name, db=100, api=100)
        shop.run("cycles close --all --cycle 2026-09", (0, 2))
        shop.receive("acme", "50")
        shop.use("birch", db=30)
        shop.set_clock("2026-11-06T09:00:00")
        shop.run("cycles close --all --cycle 2026-10", (0, 2))
        shop.receive("birch", "230")
        expected = [("acme-0001", "100.00", "25.00"), ("birch-0001", "100.00", "100.00")]
        self.assertEqual(shop.sales(), [*expected, ("birch-0002", "30.00", "30.00")])
        self.assertEqual(shop.tasks(), [("payout", "dbco"), ("unpriced", "cedar")])
        shop.await_proceeds("130", cycle="2026-11")


class CreditsTest(MarketTest):
    """A credit is no payment, and it is borne by the owner of the charge."""

    def setUp(self):
        super().setUp()
        self.shop.open(f"{BUYERS}---{YEARLY}---\n{SELLERS}")
        self.shop.add("dbco", "sellers")

    def correct(self, customer, **quantities):
        self.shop.use(customer, **quantities)
        self.shop.run(f"bills issue --customer {customer} --cycle 2026-09 --credit-notes separate")

    def collected(self):
        return sum(Decimal(collected) for *_, collected in self.shop.sales())

    def test_a_sale_that_is_set_off_waits_for_the_credited_bill(self):
        shop = self.shop
        for name, sale in [("more", 1001), ("less", 400)]:
            shop.add_buyer(name, VAT)
            shop.use(name, api=1000)
            shop.close(name)
            self.correct(name, api=-1000, db=sale)
        self.assertEqual(self.collected(), 0)
        shop.run("payments receive more-0002 --customer more --amount 1.19 --reference small")
        shop.receive("less", "119")
        self.assertEqual(shop.sales(), [("less-0002", "400.00", "100.00"), ("more-0002", "1001.00", "1.00")])
        payment = shop.receive("more", "1190")
        self.assertEqual(self.collected(), 1101)
        shop.run(f"payments report {payment['id']} --customer more --outcome returned")
        self.assertEqual(self.collected(), 101)

        # The bills of later cycles do not matter.
        shop.receive("more", "1190")
        shop.set_clock("2026-11-06T09:00:00")
        shop.use("more", "2026-10", api=500)
        self.assertEqual((shop.close("more", "2026-10"), self.collected()), ("595.00", 1101))

    def test_a_credit_for_our_charges_does_not_pay_an_older_sale(self):
        self.shop.add_buyer("acme")
        self.shop.use("acme", db=100)
        self.shop.close("acme")
        self.correct("acme", api=150)
        self.correct("acme", api=-100)
        self.assertEqual((self.shop.balance("acme"), self.collected()), (150, 0))
        self.shop.receive("acme", "150")
        self.assertEqual(self.collected(), 100)

    def test_an_upgrade_and_an_early_end_collect_nothing(self):
        shop = self.shop
        shop.add_buyer("acme", VAT)
        shop.run("cycles close --customer acme --cycle 2026-09")
        # The year's 4,343.50, then 355 days at 10 more, and in the end ten days at 10 and ten at 20.
        steps = [("06", "start small --at-once", "4343.50"), ("16", "change large", "8568"), ("26", "end", "357")]
        for day, change, balance in steps:
            shop.set_clock(f"2026-10-{day}T10:00:00")
            shop.run(f"subscriptions {change} --customer acme")
            shop.await_balance("acme", balance)
        self.assertEqual(self.collected(), 0)
        shop.receive("acme", "119")
        self.assertEqual(self.collected(), 100)

    def test_a_correction_moves_no_credit_note_to_another_owner(self):
        shop = self.shop
        for name, service in [("ours", "api"), ("theirs", "cdn")]:
            shop.add_buyer(name, VAT)
            shop.use(name, db=1000, **{service: 500})
            shop.receive(name, shop.close(name))
            shop.run(
                f"bills refund --customer {name} --bill {name}-0001 --service {service} --amount 357 --reason outage"
            )
            # Of the 400 that are taken back, 200 are credited already. The next 300 use that credit again.
            self.correct(name, **{service: -400})
            self.assertEqual(shop.balance(name), -595)
            self.correct(name, **{service: 300})
            self.assertEqual(shop.balance(name), -476)
        self.assertEqual(shop.sales(), [(f"{name}-0001", "1000.00", "1000.00") for name in ("ours", "theirs")])
        self.assertEqual(sum(Decimal(own[2]) for own in shop.sales("cdnco")), 100)
        accounts = shop.accounts()
        income = sum(total for name, total in accounts.items() if name.startswith("Income"))
        self.assertEqual((accounts[LIABILITY], income), (-2100, -100))
        self.check_journal()

    def test_a_seller_that_has_ended_is_still_paid(self):
        shop = self.shop
        shop.add_buyer("acme")
        shop.use("acme", db=1000)
        shop.close("acme")
        shop.run("customers end dbco")
        shop.set_clock("2026-11-20T09:00:00")
        shop.receive("acme", "1000")
        shop.await_balance("dbco", "-800")

    def test_a_minimum_is_the_sellers_if_it_is_charged_under_its_service(self):
        minimum = {"id": "floor", "mechanism": "minimum", "amount": "1500", "scope": {"service": "db"}}
        self.assertIn("is your income", self.shop.add_buyer("ours", minimum))
        self.shop.add_buyer("theirs", minimum | {"service": "db"})
        self.shop.add_buyer("capped", minimum | {"mechanism": "maximum", "amount": "700"})
        for name, payable in [("ours", "1500.00"), ("theirs", "1500.00"), ("capped", "700.00")]:
            self.shop.use(name, db=1000)
            self.assertEqual(self.shop.close(name), payable)
        self.assertEqual([sale for _, sale, _ in self.shop.sales()], ["700.00", "1000.00", "1500.00"])

    def test_a_commitment_is_the_sellers_under_its_services_name(self):
        self.shop.add_buyer(
            "acme", {"id": "db", "mechanism": "commitment", "years": ["5000"], "scope": {"service": "db"}}
        )
        self.shop.use("acme", db=1000)
        self.shop.set_clock("2027-09-06T09:00:00")
        self.shop.run("customers end acme --on 2027-09-01")
        self.assertEqual([sale for _, sale, _ in self.shop.sales()], ["1000.00", "4000.00"])

    def test_a_fixed_discount_returns_commission(self):
        discount = {"id": "back", "mechanism": "fixed_discount", "amount": "50", "scope": {"usage_type": "commission"}}
        self.shop.add("cdnco", "sellers", discount)
        self.shop.add_buyer("acme")
        self.shop.use("acme", cdn=1000)
        self.shop.receive("acme", self.shop.close("acme"))
        self.shop.await_proceeds("1000", "cdnco")
        self.shop.pay_early("cdnco")
        self.assertEqual(self.shop.balance("cdnco"), -850)


class ProviderTest(MarketTest):
    def test_a_provider_makes_a_payout_once(self):
        shop, provider = self.shop, free_address()
        shop.spawn(f"sandbox --listen {provider} --book book.jsonl", "sandbox.log")
        shop.configure(payment_provider=f"http://{provider}", webhook_networks="127.0.0.0/8")
        shop.open(f"{BUYERS}---\n{SELLERS}")
        shop.add("dbco", "sellers")
        shop.add_buyer("acme")
        for name in ("acme", "dbco"):
            shop.run(f"instruments add visa --customer {name} --card tok_visa")
        shop.use("acme", db=100)
        shop.close("acme")
        shop.await_proceeds("100")
        shop.pay_early()
        shop.await_payment("dbco", direction="out", amount="80.00", state="paid")
        self.assertEqual((shop.balance("dbco"), len(shop.payer("dbco")["payments"]), shop.tasks()), (0, 1, []))
        self.assertEqual(shop.accounts(), {"Assets:Clearing:Provider": 20, "Income:Sales:Marketplace": -20})
