"""US sales tax, from an imported table of ZIP codes to invoices that verify."""

import csv
import io
import json
from decimal import ROUND_HALF_UP, Decimal

from price_list import PriceListTest, catalogue, plan, tax

HEADER = "State,ZipCode,TaxRegionName,StateRate,EstimatedCountyRate,EstimatedCityRate,EstimatedSpecialRate\r\n"
STATES = ["MA", "NY", "TX", "WA"]
FEE = Decimal(100)


def rates_of(code: int) -> list[Decimal]:
    """The state, county, city and district rate of a generated ZIP code, as fractions."""
    area = code // 20
    return [Decimal(points) / 10_000 for points in (625, area % 5 * 25, area % 7 * 50, area % 3 * 10)]


def table(changed: dict[int, str]) -> str:
    """40,000 codes from 01000 on, as Excel saves them: without leading zeros."""
    rows = []
    for code in range(1_000, 41_000):
        rates = changed.get(code, ",".join(map(str, rates_of(code))))
        rows.append(f"{STATES[(code - 1_000) // 10_000]},{code},AREA {code // 20},{rates}\r\n")
    return HEADER + "".join(rows)


def with_tax(rates: list[Decimal]) -> str:
    return str(FEE + sum((FEE * rate).quantize(Decimal("0.01"), ROUND_HALF_UP) for rate in rates))


class SalesTax(PriceListTest):
    def payables(self, customer: str) -> list[str]:
        bills = self.shop.request(f"GET /v1/customers/{customer}/bills")["bills"]
        return [bill["payable"] for bill in sorted(bills, key=lambda bill: bill["number"])]

    def printed(self, customer: str, number: int) -> str:
        self.shop.run(f"bills print --customer {customer} --bill {customer}-{number:04} --out invoice.html")
        return (self.shop.folder / "invoice.html").read_text()

    def test_imported_rates_follow_the_address(self) -> None:
        shop = self.shop
        self.apply(catalogue(), plan("pro", "2026-07-01", str(FEE)), tax("2026-07", "20"))
        command = f"catalogue import-tax shop -f {shop.write('rates.csv', table({}))} --effective 2026-07 --apply"
        self.assertIn("--rates-as", shop.attempt(command).stderr)
        self.assertIn("look like fractions", shop.attempt(f"{command} --rates-as percent").stderr)
        shop.run(f"{command} --rates-as fraction")

        rows = [
            "customer,country,State,Zip Code,City",
            "boston,US,MA,02134-1001,Boston",
            "austin,US,Texas,25555,Austin",
            "unlisted,US,TX,78701,Austin",
            "paris,FR,,75001,Paris",
        ]
        customers = shop.write("customers.csv", "\n".join(rows) + "\n")
        shop.run(f"customers import {customers} --set plan=pro --since 2026-07-01 --close manual")
        place = "--country US --state WA --postal-code 35000 --city Seattle"
        shop.run(f"customers create seattle --plan pro --since 2026-07-01 --close manual {place}")
        self.assertEqual(shop.request("GET /v1/customers/seattle/profile")["postal_code"], "35000")
        self.assertIn("leading zeros", shop.attempt("customers update boston --postal-code 2134").stderr)

        boston, austin, seattle = (with_tax(rates_of(code)) for code in (2134, 25555, 35000))
        self.assertEqual(self.estimate("boston", "2026-07"), boston)
        shop.run("cycles close --all --cycle 2026-07")
        expected = {"boston": boston, "austin": austin, "seattle": seattle, "unlisted": "106.25", "paris": "120.00"}
        self.assertEqual({name: self.payables(name)[0] for name in expected}, expected)
        self.assertIn("State tax, postal code not listed (US-TX)", self.printed("unlisted", 1))

        # In August one code has a new city tax, and one customer moves there.
        update = shop.write("august.csv", table({25555: "0.0625,0,0.02,0"}))
        shop.run(f"catalogue import-tax shop -f {update} --effective 2026-08 --rates-as fraction --out august.yaml")
        self.assertLess((shop.folder / "august.yaml").stat().st_size, 1_000)
        shop.run("apply -f august.yaml")
        shop.request("PATCH /v1/customers/boston/profile", {"state": "TX", "postal_code": "25555", "city": "Austin"})
        shop.run("cycles close --all --cycle 2026-08")
        self.assertEqual(self.payables("boston"), [boston, "108.25"])
        self.assertEqual(self.payables("seattle"), [seattle, seattle])
        for row in ("State tax (US-MA)", "County tax (US-MA AREA 106)", "District tax (US-MA AREA 106)"):
            self.assertIn(row, self.printed("boston", 1))

        # A void reverses the old taxes, and bills those of the corrected address.
        shop.run("customers update unlisted --postal-code 25555")
        shop.run("bills void --customer unlisted --bill unlisted-0001 --reason Address --confirm")
        self.assertEqual(self.payables("unlisted"), ["106.25", "106.25", "-106.25", austin])
        for customer in ("boston", "unlisted"):
            shop.run(f"bills export --customer {customer} --cycle 2026-07 --out {customer}.json")
            shop.run(f"bills verify {customer}.json")
        self.assertEqual(json.loads((shop.folder / "boston.json").read_text())["basis"]["location"]["state"], "MA")

    def test_an_address_must_decide_the_rate(self) -> None:
        shop, since = self.shop, "--plan pro --since 2026-07-01 --close manual"
        self.apply(catalogue(), plan("pro", "2026-07-01", str(FEE)))
        shop.run(f"customers create early {since} --country US --postal-code 99362")
        rows = (
            "OR,99362,UMATILLA,0,0,0,0\r\nWA,99362,WALLA WALLA,0.065,0,0.026,0\r\nWA,98101,SEATTLE,0.065,0,0.04,0\r\n"
        )
        rates = shop.write("rates.csv", HEADER + rows)
        shop.run(f"catalogue import-tax shop -f {rates} --effective 2026-07 --rates-as fraction --apply")

        for address, part in [("--postal-code 99362", "state"), ("--state WA", "postal code"), ("", "state")]:
            rejected = shop.attempt(f"customers create late {since} --country US {address}")
            self.assertIn(f"depends on its {part}", rejected.stderr)
        shop.run(f"customers create late {since} --country US --postal-code 98101")
        self.assertIn("depends on its state", shop.attempt("customers update late --postal-code 99362").stderr)

        shop.attempt("cycles close --all --cycle 2026-07")
        self.assertEqual((self.payables("early"), self.payables("late")), ([], ["110.50"]))
        self.assertEqual(shop.tasks(), [("unbillable", "early")])
        shop.run("customers update early --state WA")
        shop.run("cycles close --all --cycle 2026-07")
        self.assertEqual((self.payables("early"), shop.tasks()), (["109.10"], []))

    def test_a_proration_credit_is_reported_where_its_charge_was_taxed(self) -> None:
        shop, fees = self.shop, [{"id": "base", "amount": "3650", "period": "year", "in": "advance"}]
        self.apply(catalogue(), plan("year", "2026-07-01", "", fees=fees, anchor="start"))
        rates = shop.write("rates.csv", HEADER + "TX,79703,OAKTON (ELM CO),0,0,0.02,0\r\n")
        shop.run(f"catalogue import-tax shop -f {rates} --effective 2026-07 --rates-as fraction --apply")
        place = "--country US --state TX --postal-code 79703"
        shop.run(f"customers create acme --plan year --since 2026-07-01 --close manual {place}")
        shop.run("cycles close --all --cycle 2026-07")
        shop.run("customers update acme --country FR --state '' --postal-code 75001")
        shop.run("cycles close --all --cycle 2026-08")
        shop.run("subscriptions end --customer acme --from 2026-09-09")
        shop.run("cycles close --all --cycle 2026-09")

        # 70 of the 365 days were used.
        report = csv.DictReader(io.StringIO(shop.run("books tax 2026 --csv")))
        city = [(row["jurisdiction"], row["base"], row["tax"]) for row in report if row["percent"] == "2"]
        self.assertEqual(city, [("US-TX OAKTON (ELM CO)", "700.00", "14.00")])
